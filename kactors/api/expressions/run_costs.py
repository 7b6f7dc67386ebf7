"""The costs of calls that depend on the operands.

Source: kubernetes staging/src/k8s.io/apiserver/pkg/cel/library/cost.go, `CallCost`;
github.com/google/cel-go ``interpreter/runtimecost.go``.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, TypeAlias

from kactors.api.expressions.call_costs import BYTE, LIST, PATTERN, STRUCT
from kactors.api.expressions.values import Format, size_of

RunCost: TypeAlias = Callable[[Sequence[Any], Any], int]
"""Returns the cost of a call with these operands and this result."""


def _scan_cost(factor: float = 1) -> RunCost:
    return lambda values, result: math.ceil(size_of(values[0]) * factor * BYTE)  # noqa: ARG005 - common signature


def _traversal_cost(value: Any) -> int:
    if isinstance(value, str | bytes):
        return int(len(value) * BYTE)
    if isinstance(value, list):
        return sum(map(_traversal_cost, value))
    if isinstance(value, dict):
        return sum(_traversal_cost(key) + _traversal_cost(item) for key, item in value.items())
    return 1


def _regex_search_cost(values: Sequence[Any], result: Any) -> int:
    del result
    text = math.ceil((1 + size_of(values[0])) * BYTE)
    return text * math.ceil(size_of(values[1]) * PATTERN)


def _format_validation_cost(values: Sequence[Any], result: Any) -> int:
    del result
    kind = values[0]
    size = kind.regexp_size if isinstance(kind, Format) else 1
    return math.ceil((1 + size_of(values[1])) * BYTE) * math.ceil(size * PATTERN)


def _contains_cost(values: Sequence[Any], result: Any) -> int:
    del result
    text, part = (math.ceil(size_of(value) * BYTE) for value in values)
    return text * part


def _equality_cost(values: Sequence[Any], result: Any) -> int:
    del result
    return math.ceil(min(map(size_of, values)) * BYTE)


def _ordering_cost(values: Sequence[Any], result: Any) -> int:
    return _equality_cost(values, result) if isinstance(values[0], str | bytes) else 1


def _addition_cost(values: Sequence[Any], result: Any) -> int:
    return math.ceil(size_of(result) * BYTE) if isinstance(values[0], str | bytes) else 1


def _membership_cost(values: Sequence[Any], result: Any) -> int:
    del result
    return size_of(values[1]) if isinstance(values[1], list) else 1


def _cidr_contains_cost(extra: int) -> RunCost:
    def contains_cost(values: Sequence[Any], result: Any) -> int:
        del result
        size = size_of(values[0])
        base = math.ceil(2 * size * BYTE) + (math.ceil(size * BYTE) + extra if extra else 0)
        return base + (math.ceil(len(values[1]) * BYTE) if isinstance(values[1], str) else 0)

    return contains_cost


def _converted(values: Sequence[Any], result: Any) -> int:
    """Return the cost of a conversion, which depends on the size only between text and bytes."""
    return math.ceil(size_of(values[0]) * BYTE) if type(values[0]) is not type(result) else 1


def _selector_cost(values: Sequence[Any], result: Any) -> int:
    del result
    size = size_of(values[1])
    return LIST + math.ceil(size * BYTE) + math.ceil(size / 2) * (LIST + STRUCT)


def _new_list_cost(values: Sequence[Any], result: Any) -> int:
    del values
    return size_of(result) + 1 + LIST


def _quadratic_cost(values: Sequence[Any], result: Any) -> int:
    del result
    items = values[-1]
    factor = 2 + BYTE if items and isinstance(items[0], str | bytes) else 2
    return int(len(items) ** 2 * factor) + 1 + LIST


def _set_cost(factor: int) -> RunCost:
    return lambda values, result: 1 + len(values[0]) * len(values[1]) * factor  # noqa: ARG005 - common signature


#: Run-time costs by function; other functions cost 1.
RUN_COSTS: Final[Mapping[str, RunCost]] = {
    "check": lambda values, result: 350_000,  # noqa: ARG005 - common signature
    "fieldSelector": _selector_cost,
    "labelSelector": _selector_cost,
    **dict.fromkeys(
        ("isSorted", "sum", "max", "min", "indexOf", "lastIndexOf"),
        lambda values, result: _traversal_cost(values[0]),  # noqa: ARG005 - common signature
    ),
    **dict.fromkeys(
        (
            "url",
            "lowerAscii",
            "upperAscii",
            "substring",
            "trim",
            "jsonpatch.escapeKey",
            "cidr",
            "isIP",
            "isCIDR",
            "quantity",
            "isQuantity",
            "semver",
            "isSemver",
            "startsWith",
            "endsWith",
            "strings.quote",
            "format",
        ),
        _scan_cost(),
    ),
    **dict.fromkeys(("replace", "split", "ip.isCanonical"), _scan_cost(2)),
    "ip": lambda values, result: (  # noqa: ARG005 - common signature
        math.ceil(len(values[0]) * BYTE) if isinstance(values[0], str) else 1
    ),
    "join": lambda values, result: math.ceil(size_of(result) * 2 * BYTE),  # noqa: ARG005 - common signature
    **dict.fromkeys(("find", "findAll", "matches"), _regex_search_cost),
    "validate": _format_validation_cost,
    "contains": _contains_cost,
    "containsIP": _cidr_contains_cost(0),
    "containsCIDR": _cidr_contains_cost(1),
    **dict.fromkeys(("_==_", "_!=_"), _equality_cost),
    **dict.fromkeys(("_<_", "_<=_", "_>_", "_>=_"), _ordering_cost),
    "_+_": _addition_cost,
    "@in": _membership_cost,
    "bytes": _converted,
    "slice": _new_list_cost,
    "flatten": _new_list_cost,
    "lists.range": _new_list_cost,
    "reverse": _new_list_cost,
    **dict.fromkeys(("distinct", "sort", "@sortByAssociatedKeys"), _quadratic_cost),
    "sets.contains": _set_cost(1),
    "sets.intersects": _set_cost(1),
    "sets.equivalent": _set_cost(2),
}
