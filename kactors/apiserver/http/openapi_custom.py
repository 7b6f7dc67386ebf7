"""OpenAPI schemas of custom resources.

Source: ``pkg/controller/openapi/{builder/builder,v2/conversion}.go`` and
``pkg/apiserver/schema/unfold.go`` of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Callable
from typing import Any, Final

from kactors.api.custom.structural import find_unsupported, validate_structural
from kactors.api.objects import Object
from kactors.api.resource import Resource

_CONVENTIONS: Final = (
    "https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md"
)
_METADATA: Final = f"Standard object's metadata. More info: {_CONVENTIONS}#metadata"
_LIST_METADATA: Final = f"Standard list metadata. More info: {_CONVENTIONS}#types-kinds"
_TYPE: Final[Object] = {
    "apiVersion": {
        "description": (
            "APIVersion defines the versioned schema of this representation of an object. Servers "
            "should convert recognized schemas to the latest internal value, and may reject "
            f"unrecognized values. More info: {_CONVENTIONS}#resources"
        ),
        "type": "string",
    },
    "kind": {
        "description": (
            "Kind is a string value representing the REST resource this object represents. Servers "
            "may infer this from the endpoint the client submits requests to. Cannot be updated. "
            f"In CamelCase. More info: {_CONVENTIONS}#types-kinds"
        ),
        "type": "string",
    },
}
_EMBEDDED_TYPE: Final[Object] = {
    "apiVersion": {
        "description": (
            "apiVersion defines the versioned schema of this representation of an object. More "
            f"info: {_CONVENTIONS}#resources"
        ),
        "type": "string",
    },
    "kind": {
        "description": (
            "kind is a string value representing the type of this object. In CamelCase. More info: "
            f"{_CONVENTIONS}#types-kinds"
        ),
        "type": "string",
    },
}
_PRESERVE: Final = "x-kubernetes-preserve-unknown-fields"
_INT_OR_STRING: Final = "x-kubernetes-int-or-string"
_TWO_TYPES: Final = [{"type": "integer"}, {"type": "string"}]

Refer = Callable[[str, str], Object]
"""Makes a reference to a definition such as ``meta.v1.ObjectMeta``, with a description."""


def object_schema(resource: Resource, root: Object, refer: Refer, *, old: bool) -> Object:
    """Return the OpenAPI schema of a custom kind.

    Args:
        root: its ``openAPIV3Schema``.
        refer: returns a reference to a built-in definition.
        old: whether to generate OpenAPI v2, which has fewer features.
    """
    known = root and not find_unsupported(root) and not validate_structural(root, "")
    if not known or (old and root.get(_PRESERVE)):
        schema: Object = {"type": "object"}
    else:
        schema = _converted(root, refer, old=old)
        properties = schema.get("properties") or {}
        meta = {"metadata": refer("meta.v1.ObjectMeta", _METADATA)}
        schema = {**schema, "properties": {**properties, **meta, **_TYPE}}
    return {**schema, **_kubernetes_extensions(resource, resource.kind)}


def list_schema(resource: Resource, refer: Refer, item: Object) -> Object:
    """Return the OpenAPI schema for lists of a custom kind.

    Args:
        refer: returns a reference to a built-in definition.
        item: a reference to the schema of the kind.
    """
    return {
        "description": f"{resource.list_kind} is a list of {resource.kind}",
        "type": "object",
        "required": ["items"],
        "properties": {
            **_TYPE,
            "items": {
                "description": f"List of {resource.plural}. More info: {_CONVENTIONS}",
                "type": "array",
                "items": item,
            },
            "metadata": refer("meta.v1.ListMeta", _LIST_METADATA),
        },
        **_kubernetes_extensions(resource, resource.list_kind),
    }


def _kubernetes_extensions(resource: Resource, kind: str) -> Object:
    fields = [name for name in resource.field_labels if not name.startswith("metadata.")]
    named = {"group": resource.group, "version": resource.version, "kind": kind}
    extensions: Object = {"x-kubernetes-group-version-kind": [named]}
    if fields:
        extensions["x-kubernetes-selectable-fields"] = [{"fieldPath": name} for name in fields]
    return extensions


def _converted(schema: Object, refer: Refer, *, old: bool) -> Object:
    """Convert a schema, with all nested ones, to a version of OpenAPI."""
    converted = {name: value for name, value in schema.items() if value or _is_number(value)}
    if schema.get("additionalProperties") is False:
        converted["additionalProperties"] = False
    if schema.get("default") is not None and not old:
        converted["default"] = schema["default"]
    if schema.get(_INT_OR_STRING):
        converted = _with_two_types(converted)
    if old:
        converted = _for_v2(converted)
    for name in ("items", "additionalProperties"):
        if isinstance(converted.get(name), dict):
            converted[name] = _converted(converted[name], refer, old=old)
    if "properties" in converted:
        converted["properties"] = {
            name: _converted(inner, refer, old=old)
            for name, inner in converted["properties"].items()
        }
    if converted.get("x-kubernetes-embedded-resource") and not (old and converted.get(_PRESERVE)):
        meta = {"metadata": refer("meta.v1.ObjectMeta", _METADATA)}
        converted["properties"] = {**(converted.get("properties") or {}), **_EMBEDDED_TYPE, **meta}
        required = list(converted.get("required") or ())
        converted["required"] = [
            *required,
            *(n for n in ("kind", "apiVersion") if n not in required),
        ]
    return converted


def _is_number(value: Any) -> bool:
    """Return whether a value is a number, which excludes booleans."""
    return isinstance(value, int | float) and not isinstance(value, bool)


def _with_two_types(schema: Object) -> Object:
    """Return the schema of an int-or-string field in standard OpenAPI."""
    any_of, all_of = schema.get("anyOf"), schema.get("allOf") or []
    if any_of == _TWO_TYPES or (all_of and all_of[0].get("anyOf") == _TWO_TYPES):
        return schema
    if not any_of:
        return {**schema, "anyOf": _TWO_TYPES}
    return {**schema, "allOf": [{"anyOf": _TWO_TYPES}, *all_of]}


def _for_v2(schema: Object) -> Object:
    """Return a schema without the features that OpenAPI v2 lacks."""
    gone = {"allOf", "oneOf", "anyOf", "not", "nullable", "default"}
    converted: dict[str, Any] = {name: value for name, value in schema.items() if name not in gone}
    if schema.get("nullable") or schema.get(_PRESERVE):
        for name in ("items", "properties"):
            converted.pop(name, None)
    if (
        schema.get("nullable")
        or (converted.get("type") == "array" and "items" not in converted)
        or (schema.get(_PRESERVE) and converted.get("type") == "object")
    ):
        converted.pop("type", None)
    others = converted.get("additionalProperties")
    properties = converted.get("properties") or {}
    required = [
        name
        for name in converted.get("required") or ()
        if not properties.get(name, {}).get("nullable")
    ]
    if isinstance(others, dict) and others.get("nullable"):
        required = []
    converted.pop("required", None)
    return {**converted, "required": required} if required else converted
