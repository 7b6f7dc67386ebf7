"""Tests of objects as rows of a table, and as their metadata alone."""

import json

import pytest

from kactors.api.codec import encode
from kactors.api.custom.definition import resources_of
from kactors.api.registry import REGISTRY, Registry
from kactors.api.requests import ApiResponse
from kactors.api.resource import Resource
from kactors.apiserver.handlers.served_fields import _served_body
from kactors.apiserver.http.media_types import Form
from kactors.apiserver.http.table import Rows, partial
from kactors.apiserver.http.writing import AnswerOptions, response_of

GENERATION = "deprecated.daemonset.template.generation"


def test_the_metadata_of_a_daemonset_has_no_generation_of_its_template() -> None:
    """The annotation belongs to the whole object; what users add stays, and so does the object."""
    annotations = {GENERATION: "1", "a": "b"}
    found = {"kind": "DaemonSet", "metadata": {"name": "d", "annotations": annotations}}
    assert partial(found, "v1")["metadata"] == {"name": "d", "annotations": {"a": "b"}}
    assert annotations[GENERATION] == "1"
    found["metadata"] = {"name": "d", "annotations": {GENERATION: "1"}}
    assert partial(found, "v1")["metadata"] == {"name": "d"}
    other = {"kind": "ConfigMap", "metadata": {"name": "d", "annotations": {GENERATION: "1"}}}
    assert partial(other, "v1")["metadata"] == other["metadata"]


def test_columns_say_what_they_show() -> None:
    """In upstream's words: mostly those of the field, sometimes the column's own."""

    def said(name: str) -> dict[str, str]:
        columns = Rows(REGISTRY.by_name(name), "v1", "").table([], {}, 0)["columnDefinitions"]
        return {column["name"]: column["description"] for column in columns}

    nodes = said("nodes")
    assert nodes["Roles"] == "The roles of the node"
    assert nodes["Version"] == "Kubelet Version reported by the node."
    assert nodes["Name"].startswith("Name must be unique within a namespace.")
    assert all(text for resource in REGISTRY for name, text in said(resource.plural).items()
               if (resource.plural, name) != ("runtimeclasses", "Handler"))  # fmt: skip


def _custom(**names: str) -> Resource:
    version = {"name": "v1", "served": True, "storage": True}
    spec = {"group": "e.io", "names": names, "versions": [version]}
    return resources_of({"spec": spec, "status": {"acceptedNames": names}})[0]


@pytest.mark.parametrize(
    ("kind", "plural"),
    [("IPAddress", "ipaddresses"), ("Scale", "scales"), ("Pod", "pods"), ("Status", "statuses")],
)
def test_the_table_of_a_custom_kind_does_not_depend_on_its_name(kind: str, plural: str) -> None:
    obj = {"apiVersion": "e.io/v1", "kind": kind, "metadata": {}, "status": {"phase": "Failed"}}
    asked = AnswerOptions(_custom(kind=kind, plural=plural), Form(transform="Table"), {}, 0)
    [row] = json.loads(response_of(ApiResponse(200, encode(obj)), asked).body)["rows"]
    assert len(row["cells"]) == 2
    assert "conditions" not in row


def test_a_custom_kind_has_the_singular_and_list_kind_of_its_definition() -> None:
    resource = _custom(kind="Web", plural="sites", singular="site", listKind="Webs")
    registry = Registry([resource])
    assert registry.by_name("site") is registry.by_name("Web")
    plain, table = (
        json.loads(response_of(ApiResponse(200), AnswerOptions(resource, form, {}, 0)).body)
        for form in (Form(), Form(transform="Table"))
    )
    assert (plain["kind"], table["rows"]) == ("Webs", [])


def test_the_scale_of_a_custom_kind_called_scale_keeps_its_version() -> None:
    body = encode({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {}})
    assert _served_body(_custom(kind="Scale", plural="scales"), body, 1) == body
