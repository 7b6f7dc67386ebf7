"""Limits of numbers, with Go's conversions between integers and floating-point numbers.

Source: k8s.io/kube-openapi ``pkg/validation/validate/{validator,values}.go``.
"""

import math
from collections.abc import Callable, Iterator
from typing import Any, Final

from kactors.api.go_text import printed
from kactors.api.objects import Object

NumberFault = tuple[Any, str]
"""The value to show, and the problem; without a value, the message is the whole error."""

_RANGES: Final = {
    "int32": (-(2**31), 2**31 - 1),
    "int64": (-(2**63), 2**63 - 1),
}
_FLOAT_MAX: Final = 3.4028234663852886e38
_EXACT: Final = 2**53 - 1
_EPSILON: Final = 1e-9


def is_integral(value: float) -> bool:
    """Return whether a floating-point number is an integer, or differs by a rounding error."""
    if math.isnan(value) or math.isinf(value) or abs(value) > _EXACT:
        return False
    whole = math.trunc(value)
    if value == whole:
        return True
    return whole != 0 and abs(value - whole) / (abs(value) + abs(whole)) < _EPSILON


def _range_fault(value: Any, kind: str, form: str, subject: str) -> str:
    """Return the error of a number that is out of the range of its type and format."""
    if kind == "integer":
        low, high = _RANGES[form if form in _RANGES else "int64"]
        fits = (isinstance(value, int) or value.is_integer()) and low <= value <= high
    else:
        fits = form != "float" or abs(value) <= _FLOAT_MAX
    if fits:
        return ""
    named = f"with format {form}" if form else "(default format)"
    return f"{subject} value must be of type {kind or 'number'} {named} in "


def number_checker(schema: Object) -> Callable[[Any, str], Iterator[NumberFault]]:
    """Return a function that yields the errors of a number, given its path."""
    kind = schema.get("type") or ""
    kind = kind if kind in {"integer", "number"} else ""
    form = schema.get("format") or ""
    form = form if form in {"int32", "int64", "float", "double"} and kind else ""
    step, most, least = (schema.get(name) for name in ("multipleOf", "maximum", "minimum"))

    def number_errors(value: Any, path: str) -> Iterator[NumberFault]:
        if fault := _range_fault(value, kind, form, "Checked"):
            yield None, fault + path
        if step is not None:
            yield from _checked(step, "MultipleOf", value, path, _multiple_of_check(step))
        if least is not None:
            compare = _bound_check(least, bool(schema.get("exclusiveMinimum")), upper=False)
            yield from _checked(least, "Minimum boundary", value, path, compare)
        if most is not None:
            compare = _bound_check(most, bool(schema.get("exclusiveMaximum")), upper=True)
            yield from _checked(most, "Maximum boundary", value, path, compare)

    def _checked(
        limit: float, subject: str, value: Any, path: str, compare: Callable[[Any, bool], str]
    ) -> Iterator[NumberFault]:
        """Yield the errors of a value against one limit."""
        fault = _range_fault(float(limit), kind, form, subject)
        if fault:
            yield None, fault + path
        # An integer is compared with an integer, if the limit is of the type.
        if message := compare(value, isinstance(value, int) and not fault):
            yield (
                (value if not message.startswith("factor") else math.trunc(limit)),
                message.format(path),
            )

    return number_errors


def _bound_check(limit: float, exclusive: bool, *, upper: bool) -> Callable[[Any, bool], str]:
    relation = "less than" if upper else "greater than"
    relation += "" if exclusive else " or equal to"

    def compare(value: Any, whole: bool) -> str:
        """Return the error message if the value violates the bound."""
        other = math.trunc(limit) if whole else float(limit)
        beyond = value > other if upper else value < other
        if beyond or (exclusive and value == other):
            return f"{{}} in body should be {relation} {printed(other)}"
        return ""

    return compare


def _multiple_of_check(factor: float) -> Callable[[Any, bool], str]:
    def compare(value: Any, whole: bool) -> str:
        """Return the error message unless the value is a multiple of the factor."""
        step = math.trunc(factor) if whole else float(factor)
        if step <= 0:
            return f"factor MultipleOf declared for {{}} must be positive: {printed(step)}"
        if whole:
            holds = value % step == 0
        else:
            holds = is_integral(1 / step * value if step < 1 else value / step)
        return "" if holds else f"{{}} in body should be a multiple of {printed(step)}"

    return compare
