"""OpenAPI documents, versions 2 and 3, generated from the registry and the schemas of all kinds.

``kubectl explain`` and client-side validation read them.

Source: ``api/openapi-spec`` of Kubernetes, for the form; https://spec.openapis.org.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

import attrs

from kactors.api.custom.schema import CustomStructure
from kactors.api.features import MINOR
from kactors.api.objects import Object
from kactors.api.registry import describe
from kactors.api.resource import Resource
from kactors.api.schema.types import Field, definition
from kactors.apiserver.http.openapi_custom import list_schema, object_schema
from kactors.apiserver.http.openapi_paths import Schemas, custom_paths

_MACHINERY: Final = "io.k8s.apimachinery.pkg"
#: Packages that are not below ``io.k8s.api``.
_PACKAGES: Final = {
    "meta": f"{_MACHINERY}.apis.meta",
    "apiextensions": "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions",
    "apiregistration": "io.k8s.kube-aggregator.pkg.apis.apiregistration",
}
#: The schemas of types with several representations: (name, schema).
_NAMED: Final[Mapping[str, tuple[str, Object]]] = {
    "q": (
        f"{_MACHINERY}.api.resource.Quantity",
        {"oneOf": [{"type": "string"}, {"type": "number"}]},
    ),
    "x": (
        f"{_MACHINERY}.util.intstr.IntOrString",
        {"format": "int-or-string", "oneOf": [{"type": "integer"}, {"type": "string"}]},
    ),
    "t": (f"{_MACHINERY}.apis.meta.v1.Time", {"type": "string", "format": "date-time"}),
    "u": (f"{_MACHINERY}.apis.meta.v1.MicroTime", {"type": "string", "format": "date-time"}),
    "*": (f"{_MACHINERY}.runtime.RawExtension", {"type": "object"}),
    "json": (f"{_PACKAGES['apiextensions']}.v1.JSON", {"description": "Any JSON value."}),
}
_PLAIN: Final[Mapping[str, Object]] = {
    "s": {"type": "string"},
    "i": {"type": "integer", "format": "int32"},
    "l": {"type": "integer", "format": "int64"},
    "f": {"type": "number", "format": "double"},
    "b": {"type": "boolean"},
    "y": {"type": "string", "format": "byte"},
}
_ENTRY: Final = "meta.v1.ManagedFieldsEntry"
_FIELDS: Final = f"{_MACHINERY}.apis.meta.v1.FieldsV1"
_DEFINITIONS: Final = "#/definitions/"
_METHODS: Final = {"get": "get", "update": "put", "patch": "patch", "delete": "delete"}
_WRITES: Final = ("post", "put", "patch")
_TEXT: Final = {"type": "string"}
_PATCH: Final = f"{_MACHINERY}.apis.meta.v1.Patch"
_QUERY: Final = ("dryRun", "fieldManager", "fieldValidation")


@attrs.define
class Dialect:
    """Generates the schemas of one OpenAPI version, including all referenced schemas.

    Attributes:
        minor: the second number of the release whose fields are described.
        schemas: the generated schemas by name.
    """

    prefix: str
    minor: int = MINOR
    schemas: dict[str, Object] = attrs.field(factory=dict)

    def add(self, name: str, resource: Resource | None = None) -> str:
        """Generate the schema of a definition; return its OpenAPI name."""
        group, _, rest = name.partition(".")
        full = f"{_PACKAGES.get(group, f'io.k8s.api.{group}')}.{rest}"
        if full not in self.schemas:
            schema = self.schemas[full] = {}
            structure = definition(name, self.minor)
            schema |= {
                "description": describe(name),
                "type": "object",
                "properties": {
                    key: self._property_schema(field, describe(name, key), group)
                    for key, field in structure.fields.items()
                },
            }
            if name == _ENTRY:
                self.schemas.setdefault(_FIELDS, {"description": "Fields.", "type": "object"})
                schema["properties"]["fieldsV1"] |= self._schema_reference(_FIELDS)
            if required := [key for key, field in structure.fields.items() if field.required]:
                schema["required"] = required
        if resource is not None:
            self.schemas[full]["x-kubernetes-group-version-kind"] = [kind_of(resource)]
        return full

    def add_resource(self, resource: Resource) -> str:
        """Generate the schema of a resource; return its OpenAPI name."""
        if not isinstance(resource.structure, CustomStructure):
            self.minor = resource.minor
            return self.add(resource.schema, resource)
        start = ".".join((*reversed(resource.group.split(".")), resource.version))
        name = f"{start}.{resource.kind}"
        self.schemas[name] = object_schema(
            resource, resource.structure.root, self._described_reference, old=self._is_old
        )
        self.schemas[f"{start}.{resource.list_kind}"] = list_schema(
            resource, self._described_reference, {"$ref": f"{self.prefix}{name}"}
        )
        return name

    def paths(self, resource: Resource) -> Iterator[tuple[str, Object]]:
        """Yield the paths of a resource with their operations."""
        if not isinstance(resource.structure, CustomStructure):
            yield from _paths(resource, _TEXT if self._is_old else {"schema": _TEXT})
            return
        start = ".".join((*reversed(resource.group.split(".")), resource.version))
        self.schemas.setdefault(_PATCH, {"description": "A patch.", "type": "object"})

        def refer(name: str) -> Object:
            """Return a reference to a schema."""
            return {"$ref": f"{self.prefix}{name}"}

        schemas = Schemas(
            object=refer(f"{start}.{resource.kind}"),
            list=refer(f"{start}.{resource.list_kind}"),
            status=refer(self.add("meta.v1.Status")),
            options=refer(self.add("meta.v1.DeleteOptions")),
            patch=refer(_PATCH),
            scale=refer(self.add("autoscaling.v1.Scale")),
            old=self._is_old,
        )
        yield from custom_paths(resource, schemas)

    @property
    def _is_old(self) -> bool:
        """True for OpenAPI v2."""
        return self.prefix == _DEFINITIONS

    def _described_reference(self, name: str, description: str) -> Object:
        return {"description": description, **self._schema_reference(self.add(name))}

    def _property_schema(self, field: Field, text: str, group: str) -> Object:
        # The free values in a custom schema, such as its default, need not be objects.
        kind = field.type.replace("*", "json") if group == "apiextensions" else field.type
        schema = {"description": text, **self._type_schema(kind)}
        if field.keys == ("=",):
            schema["x-kubernetes-list-type"] = "set"
        elif field.keys and field.keys != ("!",):
            schema["x-kubernetes-list-type"] = "map"
            schema["x-kubernetes-list-map-keys"] = list(field.keys)
        if field.merge_key:
            schema["x-kubernetes-patch-merge-key"] = field.merge_key
        strategy = []
        if field.merge:
            strategy.append("merge")
        if field.retain_keys:
            strategy.append("retainKeys")
        if field.replace:
            strategy.append("replace")
        if strategy:
            schema["x-kubernetes-patch-strategy"] = ",".join(strategy)
        return schema

    def _type_schema(self, kind: str) -> Object:
        match kind[0]:
            case "@":
                return self._schema_reference(self.add(kind[1:]))
            case "[":
                return {"type": "array", "items": self._type_schema(kind[1:])}
            case "{":
                return {"type": "object", "additionalProperties": self._type_schema(kind[1:])}
        if kind in _PLAIN:
            return dict(_PLAIN[kind])
        name, schema = _NAMED[kind]
        if self._is_old and "oneOf" in schema:  # OpenAPI v2 has no alternatives
            schema = {key: value for key, value in schema.items() if key != "oneOf"} | _TEXT
        self.schemas.setdefault(name, schema)
        return self._schema_reference(name)

    def _schema_reference(self, name: str) -> Object:
        reference = {"$ref": f"{self.prefix}{name}"}
        return reference if self._is_old else {"allOf": [reference]}


def kind_of(resource: Resource) -> Object:
    """Return the value of ``x-kubernetes-group-version-kind`` for a resource."""
    return {"group": resource.group, "version": resource.version, "kind": resource.kind}


def _paths(resource: Resource, parameter: Object) -> Iterator[tuple[str, Object]]:
    """Yield the paths of a resource with their operations.

    Args:
        parameter: the schema of a string parameter, which depends on the OpenAPI version.
    """
    root = f"/apis/{resource.group}" if resource.group else "/api"
    within = "/namespaces/{namespace}" if resource.namespaced else ""
    collection = f"{root}/{resource.version}{within}/{resource.plural}"
    verbs = resource.verbs
    on_all = {"get": "list", "post": "create", "delete": "deletecollection"}
    yield (
        collection,
        _path_item(
            resource, [method for method, verb in on_all.items() if verb in verbs], parameter
        ),
    )
    if resource.namespaced and "list" in verbs:  # kubectl 1.27 finds a kind by this path alone
        yield (
            f"{root}/{resource.version}/{resource.plural}",
            _path_item(resource, ["get"], parameter),
        )
    on_one = [method for verb, method in _METHODS.items() if verb in verbs]
    if on_one:
        yield f"{collection}/{{name}}", _path_item(resource, on_one, parameter)


def _path_item(resource: Resource, methods: Iterable[str], parameter: Object) -> Object:
    operations: Object = {}
    for method in methods:
        operations[method] = {
            "x-kubernetes-group-version-kind": kind_of(resource),
            "responses": {"200": {"description": "OK"}},
        }
        if method in _WRITES:
            operations[method]["parameters"] = [
                {"name": name, "in": "query", **parameter} for name in _QUERY
            ]
    return operations


def _document_info() -> Object:
    return {"title": "Kubernetes", "version": "unversioned"}


def document(resources: Iterable[Resource]) -> Object:
    """Return the OpenAPI v3 document for the resources of one group version."""
    dialect = Dialect("#/components/schemas/")
    paths: dict[str, Any] = {}
    for resource in resources:
        dialect.add_resource(resource)
        paths |= dialect.paths(resource)
    return {
        "openapi": "3.0.0",
        "info": _document_info(),
        "paths": paths,
        "components": {"schemas": dialect.schemas},
    }


def swagger(resources: Iterable[Resource]) -> Object:
    """Return the OpenAPI v2 document for all resources."""
    dialect = Dialect(_DEFINITIONS)
    paths: dict[str, Any] = {}
    for resource in resources:
        dialect.add_resource(resource)
        paths |= dialect.paths(resource)
    return {
        "swagger": "2.0",
        "info": _document_info(),
        "paths": paths,
        "definitions": dialect.schemas,
    }
