"""Structural schemas: the restrictions that make pruning and defaulting possible.

Source: ``pkg/apiserver/schema/{convert,validation,complete}.go`` of k8s.io/apiextensions-apiserver;
``pkg/apis/apiextensions/{types,types_jsonschema}.go`` of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from kactors.api.field_errors import FieldError, forbidden, invalid, required
from kactors.api.formats import MalformedPattern, compile_pattern
from kactors.api.objects import Object

_PRESERVE: Final = "x-kubernetes-preserve-unknown-fields"
_EMBEDDED: Final = "x-kubernetes-embedded-resource"
_INT_OR_STRING: Final = "x-kubernetes-int-or-string"
_TWO_TYPES: Final = [{"type": "integer"}, {"type": "string"}]
_LEVELS: Final = {
    "root": "at the root",
    "item": "for specified array items",
    "field": "for specified object fields",
}


#: The fields forbidden in nested value validations: (name, error).
_NOT_NESTED: Final = (
    ("type", "must be empty to be structural"),
    ("additionalProperties", "must be undefined to be structural"),
    ("default", "must be undefined to be structural"),
    ("title", "must be empty to be structural"),
    ("description", "must be empty to be structural"),
    ("nullable", "must be false to be structural"),
    (_PRESERVE, "must be false to be structural"),
    (_EMBEDDED, "must be false to be structural"),
    (_INT_OR_STRING, "must be false to be structural"),
    ("x-kubernetes-list-map-keys", "must be empty to be structural"),
    ("x-kubernetes-list-type", "must be undefined to be structural"),
    ("x-kubernetes-map-type", "must be undefined to be structural"),
    ("x-kubernetes-validations", "must be empty to be structural"),
)
_UNSUPPORTED: Final = (
    ("id", "id"), ("$schema", "schema"), ("$ref", "$ref"),
    ("patternProperties", "patternProperties"), ("dependencies", "dependencies"),
    ("additionalItems", "additionalItems"), ("definitions", "definitions"),
)  # fmt: skip


def parts_of(schema: Object) -> Iterator[Object]:
    """Yield the schemas directly in a schema."""
    yield from (schema.get("properties") or {}).values()
    for name in ("items", "additionalProperties"):
        value = schema.get(name)
        if isinstance(value, dict):
            yield value
        elif isinstance(value, list):
            yield from value
    for name in ("allOf", "anyOf", "oneOf"):
        yield from schema.get(name) or ()
    if schema.get("not") is not None:
        yield schema["not"]


def schemas_of(spec: Object) -> Iterator[Object]:
    """Yield the schemas of all versions of a definition."""
    for version in spec.get("versions") or ():
        schema = (version.get("schema") or {}).get("openAPIV3Schema")
        if schema is not None:
            yield schema


def holds_anywhere(schema: Object, holds: Callable[[Object], Any]) -> bool:
    """Return whether a condition holds for a schema or for any part of it."""
    return bool(holds(schema)) or any(holds_anywhere(part, holds) for part in parts_of(schema))


def find_unsupported(schema: Object) -> str:
    """Return a feature of a schema that structural schemas cannot have; empty if there is none."""
    for name, shown in _UNSUPPORTED:
        if schema.get(name) not in (None, "", {}, []):
            return f"OpenAPIV3Schema '{shown}' is not supported"
    if isinstance(schema.get("items"), list):
        return "OpenAPIV3Schema 'items' must be a schema, but is an array"
    if schema.get(_PRESERVE) is False:
        return f"internal error: '{_PRESERVE}' must be true or undefined"
    return next(filter(None, map(find_unsupported, parts_of(schema))), "")


def validate_structural(schema: Object, path: str) -> list[FieldError]:
    """Return the errors of a schema that is not structural, in upstream's order."""
    errors = [*_invariant_errors(schema, "root", path), *_completeness(schema, schema, path, path)]
    return sorted(errors, key=str)


def _invariant_errors(schema: Object, level: str, path: str) -> Iterator[FieldError]:
    kind, others = schema.get("type") or "", schema.get("additionalProperties")
    items, properties = schema.get("items"), schema.get("properties") or {}
    if kind == "array" and items is None:
        yield required(f"{path}.items", "must be specified")
    if isinstance(items, dict):
        yield from _invariant_errors(items, "item", f"{path}.items")
    for name, inner in properties.items():
        yield from _invariant_errors(inner, "field", f"{path}.properties[{name}]")
    if others is not None:
        if level == "root":
            yield forbidden(f"{path}.additionalProperties", "must not be used at the root")
        if isinstance(others, dict):
            yield from _invariant_errors(others, "field", f"{path}.additionalProperties")
    if schema.get(_INT_OR_STRING):
        for name in (_PRESERVE, _EMBEDDED):
            if schema.get(name):
                detail = f"must be false if {_INT_OR_STRING} is true"
                yield invalid(f"{path}.{name}", True, detail)
    yield from _validations(schema, path, root=True)
    yield from _type_errors(schema, level, path)
    yield from _metadata(schema, level, path)
    if schema.get(_EMBEDDED):
        if others is not None:
            detail = f"must not be used if {_EMBEDDED} is set"
            yield forbidden(f"{path}.additionalProperties", detail)
        if not schema.get(_PRESERVE) and not properties:
            detail = f"must not be empty if {_EMBEDDED} is true without {_PRESERVE}"
            yield required(f"{path}.properties", detail)


def _type_errors(schema: Object, level: str, path: str) -> Iterator[FieldError]:
    kind = schema.get("type") or ""
    if schema.get(_EMBEDDED) and kind != "object":
        detail = f"must be object if {_EMBEDDED} is true"
        yield invalid(f"{path}.type", kind, detail) if kind else required(f"{path}.type", detail)
    elif not kind and not schema.get(_INT_OR_STRING) and not schema.get(_PRESERVE):
        yield required(f"{path}.type", f"must not be empty {_LEVELS[level]}")
    if level == "root" and kind not in {"", "object"}:
        yield invalid(f"{path}.type", kind, "must be object at the root")


def _metadata(schema: Object, level: str, path: str) -> Iterator[FieldError]:
    """Yield the errors in the schemas of ``apiVersion``, ``kind`` and ``metadata``."""
    properties = schema.get("properties") or {}
    whole = level == "root" or bool(schema.get(_EMBEDDED))
    for name in ("kind", "apiVersion"):
        if whole and name in properties and properties[name].get("type") != "string":
            kind = properties[name].get("type") or ""
            yield invalid(f"{path}.properties[{name}].type", kind, "must be string")
    meta = properties.get("metadata")
    if meta is None:
        return
    here = f"{path}.properties[metadata]"
    if whole and meta.get("type") != "object":
        yield invalid(f"{here}.type", meta.get("type") or "", "must be object")
    if level == "root":
        left = {
            name: value
            for name, value in meta.items()
            if name not in {"type", "default", "example", "externalDocs"}
            and value not in (None, "", False, [], {})
        }
        if left.get("properties") and set(left["properties"]) <= {"name", "generateName"}:
            del left["properties"]
        if left:
            detail = (
                "must not specify anything other than name and generateName, but metadata is "
                "implicitly specified"
            )
            yield forbidden(here, detail)


def _validations(schema: Object, path: str, *, root: bool) -> Iterator[FieldError]:
    """Yield the errors in the value validations of a schema, and with nested schemas.

    Args:
        root: whether it is no schema for the values of another, where two types are an exception.
    """
    any_of, all_of = schema.get("anyOf") or (), schema.get("allOf") or ()
    if not (root and list(any_of) == _TWO_TYPES):
        for at, branch in enumerate(any_of):
            yield from _nested_errors(branch, f"{path}.anyOf[{at}]")
    for at, branch in enumerate(all_of):
        skips = root and at == 0 and list(branch.get("anyOf") or ()) == _TWO_TYPES
        yield from _nested_errors(branch, f"{path}.allOf[{at}]", skips_types=skips)
    for at, branch in enumerate(schema.get("oneOf") or ()):
        yield from _nested_errors(branch, f"{path}.oneOf[{at}]")
    if schema.get("not") is not None:
        yield from _nested_errors(schema["not"], f"{path}.not")
    if pattern := schema.get("pattern"):
        try:
            compile_pattern(pattern)
        except MalformedPattern as problem:
            detail = f"must be a valid regular expression, but isn't: {problem}"
            yield invalid(f"{path}.pattern", pattern, detail)


def _nested_errors(schema: Object, path: str, *, skips_types: bool = False) -> Iterator[FieldError]:
    own = {**schema, "anyOf": None} if skips_types else schema
    yield from _validations(own, path, root=False)
    if isinstance(schema.get("items"), dict):
        yield from _nested_errors(schema["items"], f"{path}.items")
    for name, inner in (schema.get("properties") or {}).items():
        yield from _nested_errors(inner, f"{path}.properties[{name}]")
    for name, detail in _NOT_NESTED:
        if schema.get(name) not in ((None,) if name == "default" else (None, "", False, [])):
            yield forbidden(f"{path}.{name}", detail)
    if "metadata" in (schema.get("properties") or {}):
        yield forbidden(f"{path}.properties[metadata]", "must not be specified in a nested context")


def _completeness(
    checks: Object, schema: Any, path: str, checks_path: str, *, nested: bool = False
) -> Iterator[FieldError]:
    """Yield the fields that are validated in ``allOf`` and the like, but not specified."""
    if not isinstance(schema, dict):
        yield required(path, f"because it is defined in {checks_path}")
        return
    if checks.get("not") is not None:
        yield from _completeness(checks["not"], schema, path, f"{checks_path}.not", nested=True)
    for name in ("allOf", "anyOf", "oneOf"):
        for at, branch in enumerate(checks.get(name) or ()):
            here = f"{checks_path}.{name}[{at}]"
            yield from _completeness(branch, schema, path, here, nested=True)
    if not nested:
        return
    if checks.get("items") is not None:
        yield from _completeness(
            checks["items"],
            schema.get("items"),
            f"{path}.items",
            f"{checks_path}.items",
            nested=True,
        )
    properties = schema.get("properties") or {}
    for name, inner in (checks.get("properties") or {}).items():
        step = f".properties[{name}]"
        yield from _completeness(
            inner, properties.get(name), path + step, checks_path + step, nested=True
        )


#: The fields of a schema in upstream's order, each with its zero value.
_SCHEMA_FIELDS: Final[Mapping[str, Any]] = {
    "ID": "", "Schema": "", "Ref": None, "Description": "", "Type": "", "Nullable": False,
    "Format": "", "Title": "", "Default": None, "Maximum": None, "ExclusiveMaximum": False,
    "Minimum": None, "ExclusiveMinimum": False, "MaxLength": None, "MinLength": None,
    "Pattern": "", "MaxItems": None, "MinItems": None, "UniqueItems": False, "MultipleOf": None,
    "Enum": None, "MaxProperties": None, "MinProperties": None, "Required": None, "Items": None,
    "AllOf": None, "OneOf": None, "AnyOf": None, "Not": None, "Properties": None,
    "AdditionalProperties": None, "PatternProperties": None, "Dependencies": None,
    "AdditionalItems": None, "Definitions": None, "ExternalDocs": None, "Example": None,
    "XPreserveUnknownFields": None, "XEmbeddedResource": False, "XIntOrString": False,
    "XListMapKeys": None, "XListType": None, "XMapType": None, "XValidations": None,
}  # fmt: skip
_RULE_FIELDS: Final[Mapping[str, Any]] = {
    "Rule": "", "Message": "", "MessageExpression": "", "Reason": None, "FieldPath": "",
    "OptionalOldSelf": None,
}  # fmt: skip
_COLUMN_FIELDS: Final[Mapping[str, Any]] = {
    "Name": "",
    "Type": "",
    "Format": "",
    "Description": "",
    "Priority": 0,
    "JSONPath": "",
}
_SCALE_FIELDS: Final[Mapping[str, Any]] = {
    "SpecReplicasPath": "",
    "StatusReplicasPath": "",
    "LabelSelectorPath": None,
}
_JSON_NAMES: Final = {
    "ID": "id", "Schema": "$schema", "Ref": "$ref", "JSONPath": "jsonPath",
    "XPreserveUnknownFields": "x-kubernetes-preserve-unknown-fields",
    "XEmbeddedResource": "x-kubernetes-embedded-resource",
    "XIntOrString": "x-kubernetes-int-or-string", "XListMapKeys": "x-kubernetes-list-map-keys",
    "XListType": "x-kubernetes-list-type", "XMapType": "x-kubernetes-map-type",
    "XValidations": "x-kubernetes-validations",
}  # fmt: skip
_SCHEMAS: Final = ("AllOf", "OneOf", "AnyOf")
_MAPS: Final = ("Properties", "PatternProperties", "Definitions")
_OR_BOOLEAN: Final = ("AdditionalProperties", "AdditionalItems")


def shown_versions(versions: Sequence[Object], common: Collection[str]) -> list[Object]:
    """Return versions for error messages: without the parts that are the same in all of them."""
    return [
        {
            "Name": version.get("name") or "",
            "Served": bool(version.get("served")),
            "Storage": bool(version.get("storage")),
            "Deprecated": bool(version.get("deprecated")),
            "DeprecationWarning": version.get("deprecationWarning"),
            **{
                name: None if part in common or not version.get(part) else show(version[part])
                for name, part, show in _PARTS
            },
        }
        for version in versions
    ]


def shown_rule(rule: Object) -> Object:
    """Return a validation rule for error messages."""
    return _as_go_fields(rule, _RULE_FIELDS)


def _as_go_fields(value: Object, known: Mapping[str, Any]) -> Object:
    shown = {}
    for name, unset in known.items():
        field_value = value.get(_JSON_NAMES.get(name) or name[0].lower() + name[1:])
        shown[name] = unset if field_value is None else field_value
    return shown


def _as_go_validation(value: Object) -> Object:
    schema = value.get("openAPIV3Schema")
    return {"OpenAPIV3Schema": None if schema is None else _as_go_schema(schema)}


def _as_go_schema(schema: Object) -> Object:
    shown = _as_go_fields(schema, _SCHEMA_FIELDS)
    for name in _SCHEMAS:
        if shown[name] is not None:
            shown[name] = [_as_go_schema(child) for child in shown[name]]
    for name in _MAPS:
        if shown[name] is not None:
            shown[name] = {key: _as_go_schema(child) for key, child in sorted(shown[name].items())}
    for name in _OR_BOOLEAN:
        if isinstance(shown[name], dict):
            shown[name] = {"Allows": True, "Schema": _as_go_schema(shown[name])}
        elif shown[name] is not None:
            shown[name] = {"Allows": shown[name], "Schema": None}
    if shown["Not"] is not None:
        shown["Not"] = _as_go_schema(shown["Not"])
    items = shown["Items"]
    if isinstance(items, dict):
        shown["Items"] = {"Schema": _as_go_schema(items), "JSONSchemas": None}
    elif items is not None:
        shown["Items"] = {"Schema": None, "JSONSchemas": [_as_go_schema(item) for item in items]}
    if shown["XValidations"] is not None:
        shown["XValidations"] = [shown_rule(rule) for rule in shown["XValidations"]]
    return shown


def _as_go_subresources(value: Object) -> Object:
    scale = value.get("scale")
    return {
        "Status": value.get("status"),
        "Scale": None if scale is None else _as_go_fields(scale, _SCALE_FIELDS),
    }


def _as_go_columns(value: Sequence[Object]) -> list[Object]:
    return [_as_go_fields(column, _COLUMN_FIELDS) for column in value]


def _as_go_selectable_fields(value: Sequence[Object]) -> list[Object]:
    return [{"JSONPath": field.get("jsonPath") or ""} for field in value]


_PARTS: Final[Any] = (
    ("Schema", "schema", _as_go_validation),
    ("Subresources", "subresources", _as_go_subresources),
    ("AdditionalPrinterColumns", "additionalPrinterColumns", _as_go_columns),
    ("SelectableFields", "selectableFields", _as_go_selectable_fields),
)
