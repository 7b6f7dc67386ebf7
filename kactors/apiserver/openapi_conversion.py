"""Converts OpenAPI v2 documents of extension servers to v3.

Source: ``pkg/openapiconv/convert.go`` of k8s.io/kube-openapi. References within ``allOf`` and the
like are converted as well, which upstream leaves as they are.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

from kactors.api.objects import Object

_PREFIXES: Final = {
    "#/definitions/": "#/components/schemas/",
    "#/parameters/": "#/components/parameters/",
    "#/responses/": "#/components/responses/",
}
_METHODS: Final = ("get", "put", "post", "delete", "options", "head", "patch")
_OPERATION: Final = ("description", "externalDocs", "tags", "summary", "deprecated", "operationId")
_PARAMETER: Final = ("name", "description", "in", "required", "allowEmptyValue")
_SIMPLE: Final = ("type", "format", "uniqueItems", "items", "enum", "default")
_SECURITY: Final = ("description", "type", "name", "in")


def v2_to_v3(spec: Object) -> Object:
    """Return an OpenAPI v2 document as a v3 document.

    Example:
        >>> v2_to_v3({"swagger": "2.0", "info": {"title": "Tea"}, "definitions": {
        ...     "Pot": {"properties": {"of": {"$ref": "#/definitions/Leaf", "description": "a"}}}}})
        {'openapi': '3.0.0', 'info': {'title': 'Tea'}, 'paths': {}, 'components': {'schemas': \
{'Pot': {'properties': {'of': {'description': 'a', 'allOf': [{'$ref': \
'#/components/schemas/Leaf'}]}}}}}}
    """
    components: Object = {"schemas": _convert_values(spec, "definitions", _schema)}
    if "securityDefinitions" in spec:
        components["securitySchemes"] = _convert_values(
            spec, "securityDefinitions", _convert_security_scheme
        )
    if "responses" in spec:
        produces = spec.get("produces") or ()
        components["responses"] = _convert_values(
            spec, "responses", lambda response: _convert_response(response, produces)
        )
    return {
        "openapi": "3.0.0",
        **_some(spec, ("info", "externalDocs")),
        "paths": _convert_values(spec, "paths", _convert_path_item),
        "components": components,
    }


def _convert_values(owner: Object, name: str, convert: Callable[[Any], Any]) -> Object:
    return {key: convert(value) for key, value in (owner.get(name) or {}).items()}


def _some(value: Object, names: Sequence[str]) -> Object:
    """Return some fields of an object, and its extensions."""
    return {key: item for key, item in value.items() if key in names or key.startswith("x-")}


def _convert_reference(text: str) -> str:
    for old, new in _PREFIXES.items():
        if text.startswith(old):
            return new + text.removeprefix(old)
    return text


def _schema(value: Any) -> Any:
    """Convert a schema; a reference with other fields beside it moves into ``allOf``."""
    if isinstance(value, list):
        return [_schema(item) for item in value]
    if not isinstance(value, dict):
        return value
    schema = dict(value)
    for name in (
        "items",
        "additionalProperties",
        "additionalItems",
        "allOf",
        "anyOf",
        "oneOf",
        "not",
    ):
        if name in schema:
            schema[name] = _schema(schema[name])
    if "properties" in schema:
        schema["properties"] = _convert_values(schema, "properties", _schema)
    if isinstance(schema.get("$ref"), str):
        reference = {"$ref": _convert_reference(schema.pop("$ref"))}
        return {**schema, "allOf": [reference]} if schema else reference
    return schema


def _convert_path_item(value: Object) -> Object:
    path_item = _some(value, ("$ref",))
    path_item |= {
        method: _convert_operation(value[method]) for method in _METHODS if method in value
    }
    if "parameters" in value:
        path_item["parameters"] = [
            _convert_parameter(parameter) for parameter in value["parameters"]
        ]
    return path_item


def _convert_operation(value: Object) -> Object:
    operation = _some(value, _OPERATION)
    others = []
    for parameter in value.get("parameters") or ():
        if parameter.get("in") == "body" and "schema" in parameter:
            operation["requestBody"] = {
                "content": _convert_content(parameter, value.get("consumes") or ())
            }
        else:
            others.append(_convert_parameter(parameter))
    if others:
        operation["parameters"] = others
    produces = value.get("produces") or ()
    operation["responses"] = _convert_values(
        value, "responses", lambda response: _convert_response(response, produces)
    )
    return operation


def _convert_content(value: Object, media_types: Sequence[str]) -> Object:
    return {media_type: {"schema": _schema(value["schema"])} for media_type in media_types}


def _convert_response(value: Any, produces: Sequence[str]) -> Any:
    if not isinstance(value, dict):  # the value of an extension
        return value
    if "$ref" in value:
        return {"$ref": _convert_reference(value["$ref"])}
    response = _some(value, ("description",))
    if "schema" in value:
        response["content"] = _convert_content(value, produces)
    return response


def _convert_parameter(value: Object) -> Object:
    if "$ref" in value:
        return {"$ref": _convert_reference(value["$ref"])}
    schema = value.get("schema") or {name: value[name] for name in _SIMPLE if name in value}
    return {**_some(value, _PARAMETER), "schema": _schema(schema)}


def _convert_security_scheme(value: Object) -> Object:
    scheme = _some(value, _SECURITY)
    if flow := value.get("flow"):
        names = ("authorizationUrl", "tokenUrl", "scopes")
        scheme["flows"] = {flow: {name: value[name] for name in names if name in value}}
    return scheme
