"""Validation of custom objects by their schema, which is compiled once.

A value that an update does not change is accepted even if the schema no longer allows it.

Source: k8s.io/kube-openapi ``pkg/validation/validate``; ``pkg/apiserver/validation`` of
k8s.io/apiextensions-apiserver.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final, TypeAlias

import attrs

from kactors.api.custom.numbers import is_integral, number_checker
from kactors.api.custom.rules import OldValue
from kactors.api.field_errors import (
    FieldError,
    FieldErrorType,
    invalid,
    not_supported,
    required,
    too_long,
    too_many,
    type_invalid,
)
from kactors.api.formats import FORMATS, MalformedPattern, is_known, matches
from kactors.api.go_text import json_text, printed, quoted
from kactors.api.objects import Object

_INT32_MAX: Final = 2**31 - 1

Place: TypeAlias = "tuple[Place, str | int] | None"
"""Path of a value: the path of its parent, and its name or index there."""


def text_of(location: Place) -> str:
    """Return a path within an object as messages show it."""
    parts: list[str] = []
    while location is not None:
        location, name = location
        parts.append(f"[{name}]" if isinstance(name, int) else f".{name}")
    return "".join(reversed(parts)).removeprefix(".")


@attrs.define
class Result:
    """The errors found in a value.

    Attributes:
        errors: the errors by their messages, as none is reported twice.
        count: the number of checks that took place; of several schemas none of which fits, the one
            with most
            of them is reported.
    """

    errors: dict[str, FieldError] = attrs.field(factory=dict)
    count: int = 0

    def add(self, message: str, error: FieldError) -> None:
        """Add the error of a value that the schema does not allow."""
        self.errors.setdefault(message, error)

    def merge(self, other: "Result") -> None:
        """Add the faults of a part, or of another schema."""
        for message, error in other.errors.items():
            self.errors.setdefault(message, error)
        self.count += other.count


_KINDS: Final = {
    str: "string",
    bool: "boolean",
    float: "number",
    list: "array",
    dict: "object",
    type(None): "null",
}


def _json_type_of(value: Any) -> str:
    kind = _KINDS.get(value.__class__)
    if kind is None:
        kind = "integer" if -(2**63) <= value < 2**63 else "number"
    return kind


Check: TypeAlias = Callable[[Any, Place, Result], None]


class Validator:
    """Validates values against one schema."""

    __slots__ = (
        "_by_kind",
        "_choices",
        "_enum",
        "_format",
        "_items",
        "_nullable",
        "_others",
        "_properties",
        "_required",
        "_schema",
        "_types",
        "schema",
    )

    def __init__(self, schema: Object) -> None:
        self.schema = schema
        kind = schema.get("type") or ""
        self._types: tuple[str, ...] = (kind,) if kind else ()
        if schema.get("x-kubernetes-int-or-string"):
            self._types = ("integer", "string")
        form = schema.get("format") or ""
        self._format = form if form and is_known(form, "" if len(self._types) > 1 else kind) else ""
        self._nullable = bool(schema.get("nullable"))
        self._enum = schema.get("enum") or ()
        self._required = tuple(schema.get("required") or ())
        properties = schema.get("properties") or {}
        self._properties = {name: Validator(inner) for name, inner in properties.items()}
        others = schema.get("additionalProperties")
        self._others = Validator(others) if isinstance(others, dict) else others
        items = schema.get("items")
        self._items = Validator(items) if isinstance(items, dict) else None
        self._choices = _compile_choices(schema)
        text, number = _text_checks(schema, self._format), number_checker(schema)

        def check_number(value: Any, location: Place, result: Result) -> None:
            for shown, detail in number(value, text_of(location)):
                path = "<nil>" if shown is None else text_of(location)
                result.add(detail, invalid(path, "" if shown is None else shown, detail))
            result.count += 1

        self._by_kind: dict[str, Check] = {
            "string": text,
            "integer": check_number,
            "number": check_number,
        }

    def errors(self, value: Any, old: OldValue | None = None, prefix: str = "") -> list[FieldError]:
        """Return the errors in a value.

        Args:
            value: the new value.
            old: the old object; None if the object is created.
            prefix: the prefix of the fields' paths, which messages leave out.
        """
        result = Result()
        self.check(value, None, result, old)
        errors = list(result.errors.values())
        return [_with_path_prefix(prefix, error) for error in errors] if prefix else errors

    def check(self, value: Any, location: Place, result: Result, old: OldValue | None) -> None:
        """Add the errors of a value to a result, except for those that the old value has."""
        if old is None:
            self._check_value(value, location, result, None)
            return
        own_result = Result()
        self._check_value(value, location, own_result, old)
        if own_result.errors and old.is_equal:
            result.count += own_result.count
        else:
            result.merge(own_result)

    def _check_value(
        self, value: Any, location: Place, result: Result, old: OldValue | None
    ) -> None:
        if value is None:
            self._check_type(value, location, result)
            self._check_enum(value, location, result)
            return
        if self._types or self._format:
            self._check_type(value, location, result)
        if self._choices is not None:
            self._choices(value, location, result, old)
        result.count += 3
        kind = _json_type_of(value)
        if kind in self._by_kind:
            self._by_kind[kind](value, location, result)
        elif kind == "array":
            self._check_list(value, location, result, old)
        elif kind == "object":
            self._check_fields(value, location, result, old)
        self._check_enum(value, location, result)

    def _check_type(self, value: Any, location: Place, result: Result) -> None:
        kind, types = _json_type_of(value), self._types
        if kind == "null":
            if types and not self._nullable:
                self._add_type_error(",".join(types), kind, location, result)
            return
        fits = kind in types or (kind == "integer" and "number" in types)
        if not fits and kind == "number" and "integer" in types:
            fits = is_integral(float(value))
        if self._format and not fits:
            if kind not in {"string", "array"}:
                form = {"integer": "int64", "number": "float64"}.get(kind, "")
                self._add_type_error(self._format, form, location, result)
                return
            if not {"integer", "number"} & set(types):
                return
        if not fits:
            self._add_type_error(",".join(types), kind, location, result)
            return
        result.count += 1

    def _add_type_error(self, wanted: str, actual: str, location: Place, result: Result) -> None:
        path = text_of(location)
        detail = f"{path} in body must be of type {wanted}: {quoted(actual)}"
        result.add(detail, type_invalid(path, actual, detail))

    def _check_enum(self, value: Any, location: Place, result: Result) -> None:
        if self._enum and not any(_is_same(value, choice) for choice in self._enum):
            path = text_of(location)
            shown = [
                choice if isinstance(choice, str) else json_text(choice, sort_keys=True)
                for choice in self._enum
            ]
            message = f"{path} in body should be one of {shown}"
            result.add(message, not_supported(path, value, shown))

    def _check_list(
        self, value: list[Any], location: Place, result: Result, old: OldValue | None
    ) -> None:
        if self._items is not None:
            for at, item in enumerate(value):
                self._items.check(item, (location, at), result, None if old is None else old.at(at))
        least, most = self.schema.get("minItems"), self.schema.get("maxItems")
        if least is not None and len(value) < least:
            path = text_of(location)
            detail = f"{path} in body should have at least {least} items"
            result.add(detail, invalid(path, len(value), detail))
        if most is not None and len(value) > most:
            path = text_of(location)
            message = f"{path} in body should have at most {most} items"
            result.add(message, too_many(path, len(value), most))
        result.count += 1

    def _check_fields(
        self, value: Object, location: Place, result: Result, old: OldValue | None
    ) -> None:
        least, most = self.schema.get("minProperties"), self.schema.get("maxProperties")
        if least is not None and len(value) < least:
            path = text_of(location)
            detail = f"{path} in body should have at least {least} properties"
            result.add(detail, invalid(path, len(value), detail))
        if most is not None and len(value) > most:
            path = text_of(location)
            message = f"{path} in body should have at most {most} properties"
            result.add(message, too_many(path, len(value), most))
        for name, item in value.items():
            inner = self._properties.get(name)
            if inner is None:
                inner = self._others
                if not isinstance(inner, Validator):
                    if inner is False:
                        self._add_forbidden_property(name, location, result)
                    continue
            is_type = location is None and name in {"kind", "apiVersion"}
            earlier = None if old is None or is_type else old.of(name)
            inner.check(item, (location, name), result, earlier)
        for name in self._required:
            if name not in value:
                path = text_of((location, name))
                result.add(f"{path} in body is required", required(path))

    def _add_forbidden_property(self, name: str, location: Place, result: Result) -> None:
        path = text_of(location)
        detail = f"{path}.{name} in body is a forbidden property"
        result.add(detail, invalid(path, name, detail))


def compile_schema(schema: Object) -> Validator:
    """Return the checks of a schema and of all in it."""
    return Validator(schema)


def _with_path_prefix(prefix: str, error: FieldError) -> FieldError:
    if error.field == "<nil>":
        return attrs.evolve(error, field=prefix)
    path = error.field if error.field[:1] in {"", "["} else f".{error.field}"
    return attrs.evolve(error, field=prefix + path)


def _is_same(value: Any, other: Any) -> bool:
    """Return whether two values are equal; ``true`` is not 1."""
    return bool(value == other) and isinstance(value, bool) == isinstance(other, bool)


def _text_checks(schema: Object, form: str) -> Check:
    longest, shortest = schema.get("maxLength"), schema.get("minLength")
    pattern = schema.get("pattern") or ""
    holds = FORMATS.get(form.replace("-", "")) if form else None

    def check_text(value: Any, location: Place, result: Result) -> None:
        if longest is not None and len(value) > longest:
            path = text_of(location)
            message = f"{path} in body should be at most {longest} chars long"
            result.add(message, too_long(path, longest))
        elif shortest is not None and len(value) < shortest:
            path = text_of(location)
            detail = f"{path} in body should be at least {shortest} chars long"
            result.add(detail, invalid(path, value, detail))
        elif pattern and (fault := _unlike(pattern, value)):
            path = text_of(location)
            detail = f"{path} in body should match '{fault}'"
            result.add(detail, invalid(path, value, detail))
        if holds is not None:
            result.count += 1
            if not holds(value):
                path = text_of(location)
                detail = f"{path} in body must be of type {form}: {quoted(value)}"
                result.add(detail, type_invalid(path, value, detail))

    return check_text


def _unlike(pattern: str, value: str) -> str:
    """Return the pattern, with its own error if it is invalid, unless a text matches it."""
    try:
        return "" if matches(pattern, value) else pattern
    except MalformedPattern as problem:
        return f"{pattern}, but pattern is invalid: {problem}"


# -- several schemas for one value ----------------------------------------------------------------

Choices: TypeAlias = Callable[[Any, Place, Result, OldValue | None], None]


def _compile_choices(schema: Object) -> Choices | None:
    """Compile ``anyOf``, ``oneOf``, ``allOf`` and ``not``; return None if there are none."""
    any_of, one_of, all_of = (
        [Validator(branch) for branch in schema.get(name) or ()]
        for name in ("anyOf", "oneOf", "allOf")
    )
    refused = Validator(schema["not"]) if schema.get("not") is not None else None
    if not (any_of or one_of or all_of or refused):
        return None

    def check_choices(value: Any, location: Place, result: Result, old: OldValue | None) -> None:
        def judged(choices: Sequence[Validator]) -> Iterator[Result]:
            """Yield the result of validating the value against each schema."""
            for choice in choices:
                branch_result = Result()
                choice.check(value, location, branch_result, old)
                yield branch_result

        if any_of:
            _merge_any_of(judged(any_of), location, result)
        if one_of:
            _merge_one_of(judged(one_of), location, result)
        if all_of:
            _merge_all_of(list(judged(all_of)), location, result)
        if refused is not None and not next(judged([refused])).errors:
            _add_error(result, location, "must not validate the schema (not)")
        result.count += 1

    return check_choices


def _add_error(result: Result, location: Place, message: str) -> None:
    detail = f"{quoted(text_of(location))} {message}"
    result.add(detail, invalid("<nil>", "", detail))


def _merge_any_of(branches: Iterator[Result], location: Place, result: Result) -> None:
    best: Result | None = None
    for branch in branches:
        if not branch.errors:
            result.merge(branch)
            return
        if best is None or branch.count > best.count:
            best = branch
    _add_error(result, location, "must validate at least one schema (anyOf)")
    if best is not None:
        result.merge(best)


def _merge_one_of(branches: Iterator[Result], location: Place, result: Result) -> None:
    valid: list[Result] = []
    best: Result | None = None
    for branch in branches:
        if not branch.errors:
            valid.append(branch)
            best = None
        elif not valid and (best is None or branch.count > best.count):
            best = branch
    if len(valid) == 1:
        result.merge(valid[0])
        return
    many = f"Found {len(valid)} valid alternatives" if valid else "Found none valid"
    _add_error(result, location, f"must validate one and only one schema (oneOf). {many}")
    if best is not None:
        result.merge(best)


def _merge_all_of(branches: list[Result], location: Place, result: Result) -> None:
    for branch in branches:
        result.merge(branch)
    valid = sum(not branch.errors for branch in branches)
    if valid != len(branches):
        none = "" if valid else ". None validated"
        _add_error(result, location, f"must validate all the schemas (allOf){none}")


# -- replicas -------------------------------------------------------------------------------------


def validate_replicas(obj: Object, paths: Sequence[str]) -> Iterator[FieldError]:
    """Yield the errors in the replicas and the selector that the subresource ``scale`` reads.

    Source: ``pkg/registry/customresource/validator.go``, `ValidateScaleSpec` and others.

    Args:
        obj: a custom object.
        paths: the paths of the desired replicas, the actual replicas and the selector; each may be
            empty.
    """
    for at, path in enumerate(paths):
        if not path:
            continue
        value: Any = obj
        names = path.split(".")[1:]
        for depth, name in enumerate(names):
            if value is None:
                break
            if not isinstance(value, dict):
                accessor = "." + ".".join(names[: depth + 1])
                yield _accessor_error(path, accessor, value, "map[string]interface{}", at)
                break
            if name not in value:
                break
            value = value[name]
        else:
            yield from _replica_faults(path, value, at)


def _replica_faults(path: str, value: Any, at: int) -> Iterator[FieldError]:
    wanted = "string" if at == 2 else "int64"
    if _go_type(value) != wanted:
        yield _accessor_error(path, path, value, wanted, at)
    elif at < 2 and value < 0:
        yield invalid(path, value, "should be a non-negative integer")
    elif at < 2 and value > _INT32_MAX:
        yield invalid(path, value, f"should be less than or equal to {_INT32_MAX}")


def _accessor_error(path: str, accessor: str, value: Any, wanted: str, at: int) -> FieldError:
    detail = f"{accessor} accessor error: {printed(value)} is of the type {_go_type(value)}"
    return invalid(path, "" if at == 2 else 0, f"{detail}, expected {wanted}")


def _go_type(value: Any) -> str:
    names = {
        str: "string",
        bool: "bool",
        int: "int64",
        float: "float64",
        list: "[]interface {}",
        dict: "map[string]interface {}",
    }
    return names.get(type(value), "<nil>")


BLOCKING: Final = frozenset(
    {
        FieldErrorType.REQUIRED,
        FieldErrorType.NOT_SUPPORTED,
        FieldErrorType.TOO_LONG,
        FieldErrorType.TOO_MANY,
        FieldErrorType.TYPE_INVALID,
    }
)
"""Errors after which rules are not evaluated."""
