"""Validation rules of custom objects (``x-kubernetes-validations``), for each value of a schema.

Source: ``pkg/apiserver/schema/cel/validation.go`` of k8s.io/apiextensions-apiserver.
"""

import base64
import json
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, TypeAlias

from kactors.api.custom.paths import find_field
from kactors.api.custom.rule_compiler import RULES, CompiledRule, compile_rule
from kactors.api.custom.rule_types import declare, escaped, structures_in, with_type_and_meta
from kactors.api.errors import MalformedDuration, MalformedTime
from kactors.api.expressions import ExpressionError
from kactors.api.expressions.evaluator import PER_CALL, CostLimitExceeded, Run, Step
from kactors.api.expressions.types import Declared
from kactors.api.expressions.values import (
    NONE,
    CorrelatedList,
    Duration,
    Optional,
    SetList,
    Timestamp,
)
from kactors.api.features import validated_with
from kactors.api.field_errors import (
    OMITTED,
    VALIDATION_WARNINGS,
    FieldError,
    FieldErrorType,
    invalid,
)
from kactors.api.formats import parse_openapi_duration
from kactors.api.objects import Object, same
from kactors.api.times import parse_time

# Values as rules see them: times are times, and bytes are bytes, where the schema says so. A
# malformed text, which may be older than its format, stays a text and fails only where it is used.
#
# Source: kubernetes staging/src/k8s.io/apiserver/pkg/cel/common/valuesunstructured.go.


Convert: TypeAlias = Callable[[Any], Any]


def _identity(value: Any) -> Any:
    return value


def converter(schema: Object) -> Convert:
    """Return a function that converts a JSON value to one for rules; None if nothing changes."""
    return _cel_converter(schema) or _identity


def _cel_converter(schema: Object) -> Convert | None:
    if schema.get("x-kubernetes-int-or-string"):
        return None
    kind = schema.get("type")
    if kind == "string":
        return _TEXTS.get(schema.get("format") or "")
    if kind == "number":
        return _to_double
    if kind == "array":
        return _list_converter(schema)
    return _object_converter(schema) if kind == "object" else None


def _to_double(value: Any) -> Any:
    return float(value) if value.__class__ is int else value


def _to_bytes(value: Any) -> Any:
    try:
        # Since Python 3.15, `urlsafe_b64decode` needs no padding, and warns of `+` and `/`.
        return base64.b64decode(value.replace("-", "+").replace("_", "/"))
    except ValueError, TypeError, AttributeError:
        return value


def _date_to_timestamp(value: Any) -> Any:
    return _to_timestamp(f"{value}T00:00:00Z")


def _to_timestamp(value: Any) -> Any:
    try:
        return Timestamp(parse_time(value))
    except MalformedTime, TypeError:
        return value


def _to_duration(value: Any) -> Any:
    try:
        return Duration(parse_openapi_duration(value))
    except MalformedDuration, TypeError:
        return value


_TEXTS: dict[str, Convert] = {
    "byte": _to_bytes,
    "date": _date_to_timestamp,
    "date-time": _to_timestamp,
    "duration": _to_duration,
}


def _list_converter(schema: Object) -> Convert | None:
    items = schema.get("items")
    inner = _cel_converter(items) if isinstance(items, dict) else None
    kind = schema.get("x-kubernetes-list-type")
    keys = tuple(escaped(key) or key for key in schema.get("x-kubernetes-list-map-keys") or ())
    if inner is None and kind not in {"set", "map"}:
        return None

    def convert_list(value: Any) -> Any:
        if not isinstance(value, list):
            return value
        converted = (
            value if inner is None else [None if item is None else inner(item) for item in value]
        )
        if kind == "set":
            return SetList(converted)
        return CorrelatedList(converted, keys) if kind == "map" else converted

    return convert_list


def _object_converter(schema: Object) -> Convert | None:
    if schema.get("x-kubernetes-embedded-resource"):
        schema = with_type_and_meta(schema)
    others = schema.get("additionalProperties")
    if isinstance(others, dict):
        return _map_converter(_cel_converter(others))
    fields = {}
    for name, inner in (schema.get("properties") or {}).items():
        spelled, convert = escaped(name) or name, _cel_converter(inner)
        if spelled != name or convert is not None or inner.get("nullable"):
            fields[name] = (spelled, convert)
    if not fields:
        return None

    def convert_fields(value: Any) -> Any:
        if not isinstance(value, dict):
            return value
        converted: Object = {}
        for name, item in value.items():
            spelled, inner = fields.get(name, (name, None))
            if item is None:  # rules cannot select it, but it counts when objects are compared
                converted[f"null {name}"] = None
            else:
                converted[spelled] = item if inner is None else inner(item)
        return converted

    return convert_fields


def _map_converter(inner: Convert | None) -> Convert | None:
    if inner is None:
        return None

    def convert_map(value: Any) -> Any:
        if not isinstance(value, dict):
            return value
        return {key: None if item is None else inner(item) for key, item in value.items()}

    return convert_map


def key_of(item: Any, keys: tuple[str, ...]) -> str | None:
    """Return the key that identifies an item of a list; None if there is none."""
    if not isinstance(item, dict):
        return None
    return json.dumps([item.get(key) for key in keys], sort_keys=True)


class OldValue:
    """A value in an update, with the old value that it corresponds to.

    Fields are found by their names, items of lists of type ``map`` by their keys, others not at
    all.

    Source: kubernetes staging/src/k8s.io/apiserver/pkg/cel/common/{equality,maplist}.go.
    """

    __slots__ = ("_by_key", "_equal", "_schema", "new", "old")

    def __init__(self, schema: Object, new: Any, old: Any) -> None:
        self._schema = schema
        self.new = new
        self.old = old
        self._equal: bool | None = None
        self._by_key: dict[str | None, Any] | None = None

    @property
    def is_equal(self) -> bool:
        """True if the value is the same as before the update."""
        if self._equal is None:
            self._equal = self._compare()
        return self._equal

    def _compare(self) -> bool:
        """Compare corresponding parts; as upstream, a field without a schema counts as changed."""
        new, old = self.new, self.old
        parts: Iterator[OldValue | None]
        if type(new) is not type(old):
            return False
        if isinstance(new, dict):
            parts = map(self.of, new)
        elif isinstance(new, list) and self._schema.get("x-kubernetes-list-type") == "map":
            parts = map(self.at, range(len(new)))
        else:
            return same(new, old)
        return len(new) == len(old) and all(part and part.is_equal for part in parts)

    def of(self, name: str) -> "OldValue | None":
        """Return the field of this name; None if it was not there."""
        if not isinstance(self.old, dict) or name not in self.old:
            return None
        inner = (self._schema.get("properties") or {}).get(name)
        if inner is None:
            inner = self._schema.get("additionalProperties")
        if not isinstance(inner, dict):
            return None
        return OldValue(inner, self.new.get(name), self.old[name])

    def at(self, index: int) -> "OldValue | None":
        """Return the item at an index of the new list; None if its old item is unknown."""
        schema = self._schema
        if schema.get("x-kubernetes-list-type") != "map" or not isinstance(self.old, list):
            return None
        keys = tuple(schema.get("x-kubernetes-list-map-keys") or ())
        if self._by_key is None:
            self._by_key = {key_of(item, keys): item for item in reversed(self.old)}
        old_item = self._by_key.get(key_of(self.new[index], keys))
        return None if old_item is None else OldValue(schema["items"], self.new[index], old_item)


BUDGET: Final = 10_000_000
"""The cost that all rules for one object may have together."""
_TYPE_META: Final = frozenset({"apiVersion", "kind"})
_ROOT: Final = "<nil>"  # the path of the whole object in errors
_MESSAGE_BYTES: Final = 5 * 1024
_OUT_OF_BUDGET: Final = (
    "validation failed due to running out of cost budget, no further validation rules will be run"
)
Structures: TypeAlias = Mapping[str, Declared]


class OutOfBudget(Exception):
    """The evaluation of the rules has exceeded its cost limit."""

    def __init__(self, error: FieldError) -> None:
        super().__init__(str(error))
        self.error = error


class RuleCheck:
    """The validation rules for the values of a schema, and for all their parts.

    Args:
        declared: the type of the values in rules.
        structures: the types in `declared`.
        is_object: whether they are whole objects.
    """

    __slots__ = ("_convert", "_items", "_others", "_own", "_properties", "_schema", "concerns")

    def __init__(
        self, schema: Object, declared: Declared, structures: Structures, *, is_object: bool
    ) -> None:
        self._schema = schema
        rules = schema.get(RULES) or ()
        self._own = [compile_rule(rule, declared, structures) for rule in rules]
        self._convert: Convert | None = None
        if self._own:
            self._convert = converter(with_type_and_meta(schema) if is_object else schema)
        self._properties = {}
        for name, inner in (schema.get("properties") or {}).items():
            if check := compile_rules(inner):
                self._properties[name] = check
        others, items = schema.get("additionalProperties"), schema.get("items")
        self._others = compile_rules(others) if isinstance(others, dict) else None
        self._items = compile_rules(items) if isinstance(items, dict) else None
        self.concerns = bool(self._own or self._properties or self._others or self._items)

    def errors(
        self,
        value: Any,
        old: OldValue | None = None,
        *,
        unchanged_counts: bool = False,
        path: str = "",
    ) -> list[FieldError]:
        """Return the rules that a value violates, within the cost limit.

        Args:
            value: the new value.
            old: the old object; None if the object is created.
            unchanged_counts: whether unchanged values are checked, too.
        """
        errors: list[FieldError] = []
        account = _Account(unchanged_counts=unchanged_counts)
        try:
            for error in self._errors(value, old, path, account):
                errors.append(error)  # noqa: PERF402 - what came before the end counts
        except OutOfBudget as problem:
            errors.append(problem.error)
        return errors

    def _errors(
        self,
        value: Any,
        old: OldValue | None,
        path: str,
        account: "_Account",
        around: OldValue | None = None,
    ) -> Iterator[FieldError]:
        """Yield the violated rules; ``around`` is the nearest part whose old value is known."""
        if value is None:
            return
        whole, around = around is None, old or around
        if self._own and self._convert is not None:
            yield from self._evaluate_rules(value, old, path or _ROOT, account, around)
        if isinstance(value, list) and self._items is not None:
            for at, item in enumerate(value):
                earlier = None if old is None else old.at(at)
                yield from self._items._errors(item, earlier, f"{path}[{at}]", account, around)
        elif isinstance(value, dict):
            for name, item in value.items():
                inner = self._properties.get(name)
                here = f"{path}.{name}" if path else name
                if inner is None and self._others is not None:
                    inner, here = self._others, f"{path}[{name}]"
                if inner is None:
                    continue
                if whole and name in _TYPE_META:  # which may be another version's in the old object
                    yield from inner._errors(item, None, here, account)
                else:
                    earlier = None if old is None else old.of(name)
                    yield from inner._errors(item, earlier, here, account, around)

    def _evaluate_rules(
        self,
        value: Any,
        old: OldValue | None,
        path: str,
        account: "_Account",
        around: OldValue | None,
    ) -> Iterator[FieldError]:
        assert self._convert is not None
        kind = self._schema.get("type") or ""
        seen = self._convert(value)
        before = None if old is None or old.old is None else self._convert(old.old)
        for rule in self._own:
            if account.left < 0:
                return
            if rule.fault:
                yield invalid(path, kind, f"rule compile error: {rule.fault}")
                continue
            if rule.step is None or (rule.uses_old and before is None and not rule.old_is_optional):
                continue
            variables = {"self": seen, "oldSelf": before}
            if rule.old_is_optional:
                variables["oldSelf"] = NONE if before is None else Optional(before)
            try:
                if account.evaluate(rule.step, variables, path, kind) is True:
                    continue
            except ExpressionError as problem:
                yield _evaluation_error(rule.source, problem, path, kind)
                continue
            if rule.uses_old or account.unchanged_counts or not (around and around.is_equal):
                yield self._violation_error(rule, variables, value, path, account)
            elif (warnings := VALIDATION_WARNINGS.get()) is not None:  # it was so before
                try:
                    error = self._violation_error(rule, variables, value, path, account)
                except OutOfBudget as problem:
                    error, account.left = problem.error, -1
                warnings.append(str(error))

    def _violation_error(
        self,
        rule: CompiledRule,
        variables: Mapping[str, Any],
        value: Any,
        path: str,
        account: "_Account",
    ) -> FieldError:
        source = rule.source
        message = ""
        if rule.message is not None:
            message = account.message(rule.message, variables, path, self._schema.get("type") or "")
        detail = (
            message or (source.get("message") or "").strip() or f"failed rule: {_rule_text(source)}"
        )
        shown = OMITTED if isinstance(value, dict | list) else value
        if not validated_with("RuleErrorsShowValues"):
            shown = self._schema.get("type", "")
        error_path = path
        if field_path := source.get("fieldPath"):
            field = find_field(field_path, self._schema)
            error_path = f"{path}{field.path}".removeprefix(f"{_ROOT}.")
        reason = FieldErrorType(source.get("reason") or FieldErrorType.INVALID.value)
        if reason in {FieldErrorType.REQUIRED, FieldErrorType.FORBIDDEN}:
            shown = ""
        if reason is FieldErrorType.DUPLICATE:
            return FieldError(reason, error_path, shown)
        return FieldError(reason, error_path, shown, detail)


class _Account:
    """Adds up the cost of all rules for one object."""

    def __init__(self, *, unchanged_counts: bool) -> None:
        self.left = BUDGET
        self.unchanged_counts = unchanged_counts

    def evaluate(self, step: Step, variables: Mapping[str, Any], path: str, kind: str) -> Any:
        run = Run(variables, PER_CALL)
        try:
            return step(run)
        finally:
            self.left -= run.cost
            if self.left < 0:
                raise OutOfBudget(invalid(path, kind, _OUT_OF_BUDGET))

    def message(self, step: Step, variables: Mapping[str, Any], path: str, kind: str) -> str:
        """Return the result of a message expression; empty if it is not a valid message."""
        try:
            result = self.evaluate(step, variables, path, kind)
        except CostLimitExceeded:
            why = "no further validation rules will be run due to call cost exceeds limit"
            raise OutOfBudget(invalid(path, kind, f"{why} for messageExpression")) from None
        except ExpressionError:
            return ""
        text = result.strip() if isinstance(result, str) else ""
        return "" if "\n" in text or len(text.encode()) > _MESSAGE_BYTES else text


def _rule_text(rule: Object) -> str:
    return str(rule.get("message") or rule.get("rule") or "").strip()


def _evaluation_error(rule: Object, problem: ExpressionError, path: str, kind: str) -> FieldError:
    message = str(problem)
    if message.startswith("no such overload"):
        why = "call arguments did not match a supported operator, function or macro signature"
        return invalid(path, kind, f"'{message}': {why} for rule: {_rule_text(rule)}")
    if isinstance(problem, CostLimitExceeded):
        why = "no further validation rules will be run due to call cost exceeds limit"
        raise OutOfBudget(invalid(path, kind, f"'{message}': {why} for rule: {_rule_text(rule)}"))
    return invalid(path, kind, f"{message} evaluating rule: {_rule_text(rule)}")


def compile_rules(schema: Object, *, is_object: bool = False) -> RuleCheck | None:
    """Return the rules for the values of a schema; None if there are none.

    Args:
        is_object: whether they are whole objects.
    """
    if not schema.get("type") and not schema.get("x-kubernetes-int-or-string"):
        return None  # upstream also skips the rules of all its parts
    is_object = is_object or bool(schema.get("x-kubernetes-embedded-resource"))
    declared = declare(schema, is_object=is_object) if schema.get(RULES) else Declared()
    if declared is None:
        return None
    structures = structures_in(declared)
    check = RuleCheck(schema, declared, structures, is_object=is_object)
    return check if check.concerns else None
