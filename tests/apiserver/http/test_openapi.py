"""Custom kinds are described as a kube-apiserver describes them.

Each line of ``cases/openapi.jsonl`` has the schema of a field and what a kube-apiserver publishes
of it in OpenAPI v3 and v2; the first line names the source and its licence.
"""

import json
from pathlib import Path

from kactors.api.custom.definition import resources_of
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.apiserver.http.openapi import document, swagger
from kactors.apiserver.http.openapi_documents import OpenApiDocuments

FIELDS = [
    json.loads(line)
    for line in (Path(__file__).parent / "cases/openapi.jsonl").read_text("utf-8").splitlines()[1:]
]
NAME = "com.example.stable.v1.Web"


def resources(root: Object, **version: object) -> tuple[Resource, ...]:
    """Return the resources of a definition with one version."""
    names = {"plural": "webs", "singular": "web", "kind": "Web", "listKind": "WebList"}
    whole = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": root}}
    spec = {"group": "stable.example.com", "scope": "Namespaced", "names": names}
    return resources_of(
        {"spec": {**spec, "versions": [{**whole, **version}]}, "status": {"acceptedNames": names}}
    )


def without_place(value: object) -> object:
    """Return a schema whose references do not say where the definitions are."""
    text = json.dumps(value)
    return json.loads(text.replace("#/components/schemas/", "#/").replace("#/definitions/", "#/"))


def test_schemas_of_custom_kinds() -> None:
    """Every schema of a field is published as upstream does, in both versions of OpenAPI."""
    fields = {f"f{at}": case["schema"] for at, case in enumerate(FIELDS)}
    made = resources({"type": "object", "properties": fields})
    new = document(made)["components"]["schemas"][NAME]["properties"]
    old = swagger(made)["definitions"][NAME]["properties"]
    for at, case in enumerate(FIELDS):
        assert without_place(new[f"f{at}"]) == case["v3"], case["schema"]
        assert without_place(old[f"f{at}"]) == case["v2"], case["schema"]


def test_operations_on_custom_kinds() -> None:
    """Each path has upstream's operations, and its answers are schemas that the document has."""
    scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    made = resources({"type": "object"}, subresources={"status": {}, "scale": scale})
    found = document(made)
    root = "/apis/stable.example.com/v1"
    one = f"{root}/namespaces/{{namespace}}/webs/{{name}}"
    assert {
        (path, method): operation["operationId"]
        for path, operations in found["paths"].items()
        for method, operation in operations.items()
        if method != "parameters"
    } == {
        (f"{root}/webs", "get"): "listStableExampleComV1WebForAllNamespaces",
        (one[:-7], "get"): "listStableExampleComV1NamespacedWeb",
        (one[:-7], "post"): "createStableExampleComV1NamespacedWeb",
        (one[:-7], "delete"): "deleteStableExampleComV1CollectionNamespacedWeb",
        (one, "get"): "readStableExampleComV1NamespacedWeb",
        (one, "put"): "replaceStableExampleComV1NamespacedWeb",
        (one, "delete"): "deleteStableExampleComV1NamespacedWeb",
        (one, "patch"): "patchStableExampleComV1NamespacedWeb",
        **{
            (f"{one}/{name.lower()}", method): f"{verb}StableExampleComV1NamespacedWeb{name}"
            for name in ("Scale", "Status")
            for method, verb in (("get", "read"), ("put", "replace"), ("patch", "patch"))
        },
    }
    schemas = found["components"]["schemas"]
    for place in json.dumps(found["paths"]).split('"$ref": "')[1:]:
        assert place.partition('"')[0].removeprefix("#/components/schemas/") in schemas


def test_the_url_of_a_document_changes_with_subresources_and_selectable_fields() -> None:
    root = {"type": "object", "properties": {"a": {"type": "string"}}}
    versions = ({}, {"subresources": {"status": {}}}, {"selectableFields": [{"jsonPath": ".a"}]})
    indexes = {str(OpenApiDocuments().index(resources(root, **more), {})) for more in versions}
    assert len(indexes) == len(versions)


def test_a_closed_object_is_published_as_closed() -> None:
    closed = {"type": "object", "additionalProperties": False}
    made = resources({"type": "object", "properties": {"a": closed}})
    assert document(made)["components"]["schemas"][NAME]["properties"]["a"] == closed


def test_v2_has_quantities_as_strings_and_defaults_of_any_type() -> None:
    found = swagger(REGISTRY.served())["definitions"]
    assert found["io.k8s.apimachinery.pkg.api.resource.Quantity"] == {"type": "string"}
    schema = found["io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps"]
    assert "type" not in found[schema["properties"]["default"]["$ref"].rpartition("/")[2]]
