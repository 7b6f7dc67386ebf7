"""Validation of the defaults in a schema: they must be objects that it allows.

Source: ``pkg/apiserver/schema/defaulting/validation.go`` of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Callable, Iterator
from typing import Any, TypeAlias

from kactors.api.custom.forms import OF_EVERY_OBJECT, EmbeddedCheck, Form
from kactors.api.custom.rules import OldValue, compile_rules
from kactors.api.custom.validation import compile_schema
from kactors.api.errors import BadRequest
from kactors.api.field_errors import FieldError, aggregate, invalid
from kactors.api.objects import Object, deep_copy, same

_EMBEDDED = "x-kubernetes-embedded-resource"
Around: TypeAlias = Callable[[Any], Any]
"""Makes the object around a value, as far as the value needs one."""


def _with_type_meta(value: Any) -> Any:
    return {"kind": "Validation", "apiVersion": "validation/v1", **value}


def _wrap_as_field(around: Around, name: str) -> Around:
    return lambda value: around({name: value})


def _wrap_as_item(around: Around) -> Around:
    return lambda value: around([value])


def validate_defaults(schema: Object, path: str, *, pruned: bool = True) -> Iterator[FieldError]:
    """Yield the errors in the defaults in the schema of a kind.

    Args:
        schema: the schema of whole objects.
        pruned: whether unknown fields in defaults are errors.
    """
    root = {**schema, _EMBEDDED: True}
    yield from _validate_defaults(root, root, path, _with_type_meta, in_meta=False, pruned=pruned)


def _validate_defaults(
    schema: Object, root: Object, path: str, around: Around, *, in_meta: bool, pruned: bool
) -> Iterator[FieldError]:
    if schema.get(_EMBEDDED):
        in_meta, root, around = False, schema, _with_type_meta
    if schema.get("default") is not None:
        here = f"{path}.default"
        if in_meta:
            yield from _faults_in_meta(schema, root, here, around)
        else:
            yield from _default_errors(schema, here, pruned=pruned)
    if isinstance(items := schema.get("items"), dict):
        yield from _validate_defaults(
            items, root, f"{path}.items", _wrap_as_item(around), in_meta=in_meta, pruned=pruned
        )
    for name, inner in (schema.get("properties") or {}).items():
        meta = in_meta or (bool(schema.get(_EMBEDDED)) and name in OF_EVERY_OBJECT)
        inner_path = f"{path}.properties[{name}]"
        yield from _validate_defaults(
            inner, root, inner_path, _wrap_as_field(around, name), in_meta=meta, pruned=pruned
        )


def _faults_in_meta(
    schema: Object, root: Object, path: str, around: Around
) -> Iterator[FieldError]:
    value = schema["default"]
    whole = around(deep_copy(value))
    fault = ""
    try:
        Form(root).prune(whole, "", [])
    except BadRequest as problem:
        fault = str(problem)
    if not fault and (errors := list(EmbeddedCheck({_EMBEDDED: True}).errors(whole))):
        fault = aggregate(errors)
    if fault:
        yield invalid(path, value, f"must result in valid metadata: {fault}")
        return
    yield from _value_errors(schema, value, path)


def _default_errors(schema: Object, path: str, *, pruned: bool) -> Iterator[FieldError]:
    value = schema["default"]
    if pruned and not same(_prune_value(schema, value), value):
        yield invalid(path, value, "must not have unknown fields")
    try:
        Form(schema).prune(value, "", [])
    except BadRequest as problem:
        yield invalid(path, value, str(problem))
        return
    if errors := list(EmbeddedCheck(schema).errors(value, path)):
        yield from errors
        return
    yield from _value_errors(schema, value, path)


def _value_errors(schema: Object, value: Any, path: str) -> Iterator[FieldError]:
    if errors := compile_schema(schema).errors(value, prefix=path):
        yield from errors
        return
    if (rules := compile_rules(schema)) is not None:
        # As an update that changes nothing, and as a new value.
        for old in (OldValue(schema, value, deep_copy(value)), None):
            if broken := rules.errors(value, old, unchanged_counts=True, path=path):
                yield from broken
                return


def _prune_value(schema: Object, value: Any) -> Any:
    return Form({**schema, "nullable": True}).prune(value, "", [], drops_null=False)


def has_unpruned_defaults(schema: Object) -> bool:
    """Return whether a default has fields that its schema does not specify."""
    value = schema.get("default")
    if value is not None and not same(_prune_value(schema, value), value):
        return True
    below = [*(schema.get("properties") or {}).values()]
    below += [
        inner
        for name in ("items", "additionalProperties")
        if isinstance(inner := schema.get(name), dict)
    ]
    return any(map(has_unpruned_defaults, below))
