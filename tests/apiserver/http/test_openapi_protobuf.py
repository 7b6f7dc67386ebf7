"""Tests of the OpenAPI documents in protobuf, by the fields that clients look for."""

import json

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from kactors.api.custom.definition import resources_of
from kactors.api.registry import REGISTRY
from kactors.apiserver.http.openapi import document, swagger
from kactors.apiserver.http.openapi_protobuf import v2_to_protobuf, v3_to_protobuf

BOX = {
    "spec": {
        "group": "example.com",
        "scope": "Cluster",
        "names": {"kind": "Box", "plural": "boxes"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {}}],
    }
}
#: The way to the parameters of a PATCH, and to the name of a definition: message, field, number.
FIELDS = """
Document paths Paths 8, Document definitions Definitions 9, Paths path NamedPathItem 2*,
NamedPathItem name string 1, NamedPathItem value PathItem 2, PathItem patch Operation 8,
Operation parameters ParametersItem 8*, ParametersItem parameter Parameter 1,
Parameter non_body NonBody 2, NonBody query Query 3, Query name string 4,
Operation extension NamedAny 13*, NamedAny name string 1, NamedAny value Any 2, Any yaml string 2,
Definitions named NamedSchema 1*, NamedSchema name string 1, NamedSchema value Schema 2,
Schema properties Definitions 25, Schema reference string 1, Schema type TypeItem 22,
TypeItem value string 1*
"""


#: The same for version 3.
FIELDS_3 = """
Document openapi string 1, Document paths Paths 4, Document components Components 5,
Paths path NamedPathItem 1*, NamedPathItem name string 1, NamedPathItem value PathItem 2,
PathItem post Operation 6, PathItem patch Operation 10, Operation parameters ParameterItem 6*,
ParameterItem parameter Parameter 1, Parameter name string 1, Parameter schema SchemaItem 10,
Operation body BodyItem 7, BodyItem body Body 1, Body content MediaTypes 2,
MediaTypes named NamedMediaType 1*, NamedMediaType name string 1, NamedMediaType value MediaType 2,
MediaType schema SchemaItem 1, Operation extension NamedAny 13*, NamedAny name string 1,
Components schemas Schemas 1, Schemas named NamedSchema 1*, NamedSchema name string 1,
NamedSchema value SchemaItem 2, SchemaItem schema Schema 1, SchemaItem reference Reference 2,
Reference ref string 1, Schema properties Schemas 31, Schema type string 25,
Schema all SchemaItem 26*
"""


def document_type(fields=FIELDS):
    """Return a class for the part of the message that ``fields`` describes."""
    file = descriptor_pb2.FileDescriptorProto(name="openapi", package="openapi", syntax="proto3")
    messages = {}
    for line in fields.replace("\n", " ").split(","):
        owner, name, kind, number = line.split()
        if owner not in messages:
            messages[owner] = file.message_type.add(name=owner)
        field = messages[owner].field.add(name=name, number=int(number.rstrip("*")))
        field.label = 3 if number.endswith("*") else 1
        field.type = 9 if kind == "string" else 11
        if kind != "string":
            field.type_name = f".openapi.{kind}"
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("openapi.Document"))


def test_kinds_and_their_parameters_are_found() -> None:
    """By the operation that patches them; definitions refer to each other."""
    pods = [REGISTRY.get("", "v1", "pods")]
    made = document_type().FromString(v2_to_protobuf(swagger(pods)))
    (patch,) = [path.value.patch for path in made.paths.path if path.value.patch.parameters]
    names = [parameter.parameter.non_body.query.name for parameter in patch.parameters]
    assert names == ["dryRun", "fieldManager", "fieldValidation"]
    kind = {"group": "", "version": "v1", "kind": "Pod"}
    assert [json.loads(extension.value.yaml) for extension in patch.extension] == [kind]
    schemas = {pair.name: pair.value for pair in made.definitions.named}
    fields = {pair.name: pair.value for pair in schemas["io.k8s.api.core.v1.Pod"].properties.named}
    assert fields["spec"].reference == "#/definitions/io.k8s.api.core.v1.PodSpec"
    assert fields["kind"].type.value == ["string"]


def test_version_3_has_the_same() -> None:
    """References stand where schemas could."""
    resources = [REGISTRY.get("apps", "v1", "deployments"), *resources_of(BOX)]
    found = document_type(FIELDS_3).FromString(v3_to_protobuf(document(resources)))
    assert found.openapi == "3.0.0"
    paths = {pair.name: pair.value for pair in found.paths.path}
    patch = paths["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"].patch
    names = [parameter.parameter.name for parameter in patch.parameters]
    assert names == ["dryRun", "fieldManager", "fieldValidation"]
    assert [extension.name for extension in patch.extension] == ["x-kubernetes-group-version-kind"]
    (json_body, _) = paths["/apis/example.com/v1/boxes"].post.body.body.content.named
    assert json_body.name == "application/json"
    assert json_body.value.schema.reference.ref == "#/components/schemas/com.example.v1.Box"
    schemas = {pair.name: pair.value.schema for pair in found.components.schemas.named}
    deployment = schemas["io.k8s.api.apps.v1.Deployment"]
    fields = {pair.name: pair.value.schema for pair in deployment.properties.named}
    (spec,) = fields["spec"].all
    assert spec.reference.ref == "#/components/schemas/io.k8s.api.apps.v1.DeploymentSpec"
    assert fields["kind"].type == "string"
