"""The vocabulary of validation tables, after upstream's ``+k8s:`` comments.

A table lists rules in the order of upstream's errors. A row names a field and the rules of its
value, which may be rows again. Any function of a value and its path that returns errors is a rule,
too: that is the form for rules that compare fields.

A table is called like such a function. Keyword arguments are *options*, which `using` and `unless`
read at any depth.

Source: kubernetes apimachinery pkg/api/validate.

Example:
    >>> port = table(required("name", DNS_LABEL), optional("weight", minimum(0)))
    >>> for error in items(port)([{"weight": -1}], "ports"):
    ...     print(error)
    ports[0].name: Required value
    ports[0].weight: Invalid value: -1: must be greater than or equal to 0
"""

import operator
import re
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache, partial
from typing import Any, Final, TypeAlias

from kactors.api import field_errors, names
from kactors.api.codec import Memo
from kactors.api.features import VALIDATED_MINOR, validated_with
from kactors.api.field_errors import FieldError, invalid
from kactors.api.objects import Object, field

Check: TypeAlias = Callable[[Any, str], Iterable[FieldError]]
"""A rule or a plain function: returns the errors of a value at a path."""
_Options: TypeAlias = dict[str, Any]
_Apply: TypeAlias = Callable[[Any, str, _Options, list[FieldError]], None]
_Test: TypeAlias = Callable[[Any], object]
_Step: TypeAlias = tuple[str, _Test | None, _Apply]
_MAX_PLANS: Final = 256
_MAX_REMEMBERED: Final = 8192
_SEEN: Final = "values seen in the innermost list"


class Rule:
    """A rule of a value, compiled to a closure.

    Attributes:
        apply: appends the errors of a value to a list, given its path and the options.
        needs: a field without which the rule cannot fail.
        accepts: for the rule of a single value, its test.
        shortcut: for a row with at most one such rule, the field and the test.
        parts: for a table, its rules, which an enclosing table applies itself.

    All but `apply` only save calls: pods, nodes, leases and events are validated very often.
    """

    __slots__ = ("accepts", "apply", "needs", "parts", "shortcut")

    def __init__(self, apply: _Apply, needs: str = "", accepts: _Test | None = None) -> None:
        self.apply = apply
        self.needs = needs
        self.accepts = accepts
        self.shortcut: tuple[str, _Test | None] = ("", None)
        self.parts: Sequence[Rule] = ()

    def __call__(self, value: Any, path: str = "", /, **options: Any) -> list[FieldError]:
        """Return the errors of a value."""
        errors: list[FieldError] = []
        self.apply(value, path, options, errors)
        return errors


def table(*checks: Check) -> Rule:
    """Apply rules in order."""
    rules: list[Rule] = []
    for check in checks:
        rules += (check.parts or [check]) if isinstance(check, Rule) else [using(check)]
    if len(rules) == 1:
        return rules[0]
    has_rows = any(rule.needs for rule in rules)
    # Most fields of most structs are absent, so the rules that apply are looked up by the keys.
    plans: dict[tuple[str, ...], list[_Step]] = {}

    def apply_table(value: Any, path: str, options: _Options, errors: list[FieldError]) -> None:
        keys = tuple(value) if has_rows else ()
        if (steps := plans.get(keys)) is None:
            if len(plans) >= _MAX_PLANS:
                plans.clear()
            steps = plans[keys] = _steps_for_keys(rules, keys)
        for name, accepts, step in steps:
            if accepts is None or not ((inner := value.get(name)) and accepts(inner)):
                step(value, path, options, errors)

    whole = Rule(apply_table)
    whole.parts = rules
    return whole


def _steps_for_keys(rules: Sequence[Rule], keys: tuple[str, ...]) -> list[_Step]:
    return [(*rule.shortcut, rule.apply) for rule in rules if not rule.needs or rule.needs in keys]


def first(*checks: Check) -> Rule:
    """Apply rules in order, and stop after the first that fails."""
    steps = [table(check).apply for check in checks]

    def apply_until_error(
        value: Any, path: str, options: _Options, errors: list[FieldError]
    ) -> None:
        count = len(errors)
        for step in steps:
            step(value, path, options, errors)
            if len(errors) > count:
                return

    return Rule(apply_until_error)


# Rows. They differ in what an absent or empty field means, as the types of Go's fields do.
# ``at`` replaces the field's name in errors, where upstream misspells it or names another field;
# with ``at=""`` errors have the path of the enclosing struct.


def required(name: str, *checks: Check, detail: str = "", at: str | None = None) -> Rule:
    """Check a field that must not be absent, empty or zero (``+k8s:required``)."""
    return _field_rule(name, checks, at, missing=detail)


def required_pointer(name: str, *checks: Check, detail: str = "", at: str | None = None) -> Rule:
    """Check a field that must be present, and may be empty, zero or false."""
    return _field_rule(name, checks, at, missing=detail, even_empty=True)


def optional(name: str, *checks: Check, at: str | None = None) -> Rule:
    """Check a field unless it is absent, empty or zero (``+k8s:optional``)."""
    return _field_rule(name, checks, at)


def pointer(name: str, *checks: Check, at: str | None = None) -> Rule:
    """Check a field if it is present, even if it is empty, zero or false."""
    return _field_rule(name, checks, at, even_empty=True)


def text(name: str, *checks: Check, at: str | None = None) -> Rule:
    """Check a string field; an absent one is checked as an empty string."""
    return _field_rule(name, checks, at, even_empty=True, zero="")


def number(name: str, *checks: Check) -> Rule:
    """Check a numeric field; an absent one is checked as 0."""
    return _field_rule(name, checks, None, even_empty=True, zero=0)


def struct(name: str, *checks: Check, at: str | None = None) -> Rule:
    """Check a struct or map field; an absent one is checked as empty."""
    return _field_rule(name, checks, at, even_empty=True, zero={})


def _field_rule(
    name: str,
    checks: tuple[Check, ...],
    at: str | None,
    *,
    even_empty: bool = False,
    zero: object = None,
    missing: str | None = None,
) -> Rule:
    """Return a row.

    Args:
        even_empty: whether an empty value counts as present.
        zero: the value of an absent field; None if it stays absent.
        missing: the detail of the error for an absent field; None if that is no error.
    """
    rule = table(*checks)
    check = rule.apply
    shown = name if at is None else at
    suffix = f".{shown}" if shown else ""

    def check_field(parent: Object, path: str, options: _Options, errors: list[FieldError]) -> None:
        value = parent.get(name)
        if value is None:
            value = zero
        if value or (even_empty and value is not None):
            check(value, path + suffix if path else shown, options, errors)
        elif missing is not None:
            errors.append(field_errors.required(path + suffix if path else shown, missing))

    row = Rule(check_field, name if zero is None and missing is None else "")
    row.shortcut = name, rule.accepts if checks else bool
    return row


def requires(*fields: str) -> Rule:
    """Abbreviate `required` rows without further rules."""
    return table(*map(required, fields))


def non_negative(*fields: str) -> Rule:
    """Abbreviate `optional` rows with ``minimum(0)``."""
    return table(*[optional(name, NON_NEGATIVE) for name in fields])


# Conditions.


def when(name: str, values: object, *checks: Check, otherwise: Check | None = None) -> Rule:
    """Apply rules to a struct whose field has a value, or one of a tuple; absent counts as ""."""
    choices = values if isinstance(values, tuple) else (values,)
    matching, other = table(*checks).apply, None if otherwise is None else table(otherwise).apply

    def apply_if_matching(
        parent: Object, path: str, options: _Options, errors: list[FieldError]
    ) -> None:
        if parent.get(name, "") in choices:
            matching(parent, path, options, errors)
        elif other is not None:
            other(parent, path, options, errors)

    return Rule(apply_if_matching, "" if other is not None or "" in choices else name)


def having(name: str, *checks: Check) -> Rule:
    """Apply rules to a struct in which a field is present."""
    check = table(*checks).apply

    def apply_if_present(
        parent: Object, path: str, options: _Options, errors: list[FieldError]
    ) -> None:
        if parent.get(name) is not None:
            check(parent, path, options, errors)

    return Rule(apply_if_present, name)


def unless(option: str, *checks: Check) -> Rule:
    """Apply rules unless an option is true, mostly because the old object broke them already."""
    rule = table(*checks)

    def apply_unless_option(
        value: Any, path: str, options: _Options, errors: list[FieldError]
    ) -> None:
        if not options.get(option):
            rule.apply(value, path, options, errors)

    return Rule(apply_unless_option, rule.needs)


def since(feature: str, new: Check, former: Check | None = None) -> Rule:
    """Apply a rule in releases with a feature of `kactors.api.features`, and another before."""
    rules = (table() if former is None else table(former)).apply, table(new).apply

    def apply(value: Any, path: str, options: _Options, errors: list[FieldError]) -> None:
        rules[validated_with(feature)](value, path, options, errors)

    return Rule(apply)


def generated(*checks: Check, former: Check | None = None) -> Rule:
    """Apply rules that upstream generates from its comments since ``DeclarativeMessages``.

    Their errors follow all others, and have no detail for a missing or forbidden field and no value
    for an immutable one.

    Args:
        former: the rule of earlier releases, if it differs in more than that.
    """
    rule = table(*checks)

    def apply(value: Any, path: str, options: _Options, errors: list[FieldError]) -> None:
        count = len(errors)
        rule.apply(value, path, options, errors)
        errors[count:] = map(field_errors.as_generated, errors[count:])

    return since("DeclarativeMessages", Rule(apply), former or rule)


def using(function: Callable[..., Iterable[FieldError]], *wanted: str) -> Rule:
    """Call a function with the value, its path and the named options; None for a missing one."""

    def call_without_options(value: Any, path: str, _: _Options, errors: list[FieldError]) -> None:
        errors += function(value, path)

    def call_with_options(
        value: Any, path: str, options: _Options, errors: list[FieldError]
    ) -> None:
        errors += function(value, path, *map(options.get, wanted))

    return Rule(call_with_options if wanted else call_without_options)


def remembered(*checks: Check, wanted: Sequence[str] = ()) -> Rule:
    """Skip a value that was valid before; the rules may use no options but the ``wanted`` ones."""
    check = table(*checks).apply
    valid = Memo[bool](_MAX_REMEMBERED)

    def check_if_new(value: Any, path: str, options: _Options, errors: list[FieldError]) -> None:
        key = valid.key_of((value, VALIDATED_MINOR.get(), *map(options.get, wanted)))
        if not valid.get(key):
            count = len(errors)
            check(value, path, options, errors)
            if len(errors) == count:
                valid.put(key, True)

    return Rule(check_if_new)


# Lists.


def items(*checks: Check, indexed: bool = True) -> Rule:
    """Check the items of a list (``+k8s:eachVal``); some of upstream's errors have no index."""
    check = table(*checks).apply

    def check_items(
        values: list[Any], path: str, options: _Options, errors: list[FieldError]
    ) -> None:
        outer, options[_SEEN] = options.get(_SEEN), set()
        for index, value in enumerate(values):
            check(value, f"{path}[{index}]" if indexed else path, options, errors)
        options[_SEEN] = outer

    return Rule(check_items)


def items_of(name: str, *checks: Check) -> Rule:
    """Abbreviate the `optional` row of a list with rules for its `items`."""
    return optional(name, items(*checks))


def unique(detail: str = "") -> Rule:
    """Refuse a value that this rule saw in an earlier item of the list (``+k8s:unique``).

    The error is a duplicate, or with a ``detail`` an invalid value.
    """

    def check_unique(value: Any, path: str, options: _Options, errors: list[FieldError]) -> None:
        if (check_unique, value) not in options[_SEEN]:
            options[_SEEN].add((check_unique, value))
        elif detail:
            errors.append(invalid(path, value, detail))
        else:
            errors.append(field_errors.duplicate(path, value))

    return Rule(check_unique)


def max_items(limit: int, detail: str = "") -> Rule:
    """Limit the length of a list or map (``+k8s:maxItems``)."""
    return satisfies(
        lambda values: len(values) <= limit,
        detail or (lambda path, values: field_errors.too_many(path, len(values), limit)),
    )


# Single values. With a ``detail``, the error is an invalid value with this text.


def satisfies(test: _Test, error: str | Callable[[str, Any], FieldError]) -> Rule:
    """Refuse a value for which a test is false, with a detail or a function of path and value."""

    def check_predicate(value: Any, path: str, _: _Options, errors: list[FieldError]) -> None:
        if not test(value):
            errors.append(
                invalid(path, value, error) if isinstance(error, str) else error(path, value)
            )

    return Rule(check_predicate, accepts=test)


def enum(*values: str, detail: str = "") -> Rule:
    """Allow only these values (``+k8s:enum``); the error lists them in this order."""
    return satisfies(
        values.__contains__,
        detail or (lambda path, value: field_errors.not_supported(path, value, values)),
    )


def minimum(limit: int, detail: str = "") -> Rule:
    """Refuse a smaller number (``+k8s:minimum``)."""
    return satisfies(
        partial(operator.le, limit), detail or f"must be greater than or equal to {limit}"
    )


def maximum(limit: int, detail: str = "") -> Rule:
    """Refuse a larger number (``+k8s:maximum``)."""
    return satisfies(
        partial(operator.ge, limit), detail or f"must be less than or equal to {limit}"
    )


def between(low: int, high: int, detail: str = "") -> Rule:
    """Refuse a number outside of a range that includes both ends."""
    detail = detail or f"must be between {low} and {high}, inclusive"
    return satisfies(lambda value: low <= value <= high, detail)


def max_length(limit: int, detail: str = "") -> Rule:
    """Limit the characters of a string (``+k8s:maxLength``)."""
    return satisfies(
        lambda value: len(value) <= limit,
        detail or (lambda path, _: field_errors.too_long(path, limit)),
    )


def max_bytes(limit: int, detail: str = "") -> Rule:
    """Limit the bytes of a string (``+k8s:maxBytes``)."""
    return satisfies(
        lambda value: len(value.encode()) <= limit,
        detail or (lambda path, _: field_errors.too_long(path, limit)),
    )


def pattern(expression: str, detail: str) -> Rule:
    """Refuse a string that a regular expression does not match; it is compiled on first use."""
    return formatted(lambda value: () if re.fullmatch(expression, value) else (detail,))


def not_empty(detail: str = "") -> Rule:
    """Report an empty list item or `pointer` as a missing value."""
    return satisfies(bool, lambda path, _: field_errors.required(path, detail))


def forbidden(detail: str) -> Rule:
    """Refuse every value as forbidden (``+k8s:forbidden``)."""
    return satisfies(lambda _: False, lambda path, _: field_errors.forbidden(path, detail))


def rejected(detail: str) -> Rule:
    """Refuse every value as invalid; unlike `forbidden`, the error shows the value."""
    return satisfies(lambda _: False, detail)


def formatted(find_faults: Callable[[Any], Iterable[str]]) -> Rule:
    """Report each fault that a function of `kactors.api.names` finds (``+k8s:format``)."""
    accepts = lru_cache(maxsize=4096)(lambda value: not find_faults(value))

    def check_format(value: Any, path: str, _: _Options, errors: list[FieldError]) -> None:
        if not accepts(value):
            errors += [invalid(path, value, fault) for fault in find_faults(value)]

    return Rule(check_format, accepts=accepts)


DNS_LABEL: Final = formatted(names.is_dns1123_label)
DNS_SUBDOMAIN: Final = formatted(names.is_dns1123_subdomain)
LABEL_KEY: Final = formatted(names.is_qualified_name)
LABEL_VALUE: Final = formatted(names.is_label_value)
PATH_SEGMENT: Final = formatted(names.is_path_segment_name)
PORT_NAME: Final = formatted(names.is_port_name)
PORT_NUMBER: Final = formatted(names.is_port_number)
NON_NEGATIVE: Final = minimum(0)
POSITIVE: Final = minimum(1, "must be greater than zero")


# Updates. Their rules apply to the whole object.


def update(*checks: Check) -> Callable[[Object, Object], list[FieldError]]:
    """Return a function of the new and the old object; the old one is the option ``old``."""
    rule = table(*checks)
    return lambda new, old: rule(new, old=old)


def status(*checks: Check) -> Callable[[Object, Object], list[FieldError]]:
    """Abbreviate an `update` whose rules apply to the struct ``status``."""
    return update(struct("status", *checks))


def compared(function: Callable[[Object, Object], Iterable[FieldError]]) -> Rule:
    """Call a function with the new and the old object."""
    return using(lambda new, _, old: function(new, old), "old")


def immutable(path: str, shown: Callable[[Any], Any] | None = None) -> Rule:
    """Refuse a change of the field at a dotted path (``+k8s:immutable``); empty equals absent.

    Args:
        shown: converts the new value for the error.
    """
    keys = path.split(".")

    def changes(new: Object, old: Object) -> list[FieldError]:
        """Return an error if the field has changed."""
        value = field(new, *keys)
        if (value or None) == (field(old, *keys) or None):
            return []
        return [field_errors.immutable_field(path, value if shown is None else shown(value))]

    return compared(changes)
