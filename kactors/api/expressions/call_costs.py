"""The estimated costs of function calls.

Source: kubernetes staging/src/k8s.io/apiserver/pkg/cel/library/cost.go, `EstimateCallCost`;
github.com/google/cel-go ``checker/cost.go``, ``ext/lists.go`` and ``ext/sets.go``.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple, TypeAlias

from kactors.api.expressions.nodes import Literal, Node
from kactors.api.expressions.types import Type

# Sizes and costs that are estimated: whole numbers of 64 bits that stay at their maximum.
#
# Source: github.com/google/cel-go ``checker/cost.go`` and ``common/cost.go``.


MOST: Final = 2**64 - 1
BYTE: Final = 0.1
"""The cost of reading one character."""
PATTERN: Final = 0.25
"""The cost of one character of a regular expression."""
LIST, MAP, STRUCT = 10, 30, 40


def added(*costs: int) -> int:
    """Return a sum, limited to the greatest integer."""
    return min(sum(costs), MOST)


def scaled(size: int, factor: float) -> int:
    """Return a size times a factor, rounded up."""
    if size > 0 < factor and size > MOST / factor:
        return MOST
    return min(math.ceil(size * factor), MOST)


class Size(NamedTuple):
    """The minimum and the maximum size of a value."""

    least: int
    most: int

    def plus(self, other: "Size") -> "Size":
        """Return the size of two concatenated values."""
        return Size(added(self.least, other.least), added(self.most, other.most))

    def times(self, other: "Size") -> "Size":
        """Return the size of a value that is repeated so often."""
        return Size(min(self.least * other.least, MOST), min(self.most * other.most, MOST))

    def union(self, other: "Size") -> "Size":
        """Return the size of a value that is one of two."""
        return Size(min(self.least, other.least), max(self.most, other.most))


UNKNOWN: Final = Size(0, MOST)


_FORMAT_PATTERN: Final = 128


class Operand(NamedTuple):
    """An operand of a call.

    Attributes:
        node: the syntax tree of the operand.
        item: the size of its items, if it is a list whose items have one.
    """

    node: Node
    type: Type
    size: Size
    item: Size = UNKNOWN


class Estimate(NamedTuple):
    """The maximum cost of a call without its operands, and the size of its result."""

    cost: int
    size: Size | None = None


Estimator: TypeAlias = Callable[[Sequence[Operand]], Estimate]


def _read(factor: float = 1, *, keeps_size: bool = False) -> Estimator:
    """Return the estimator for calls that traverse their first operand."""

    def estimate_traversal(operands: Sequence[Operand]) -> Estimate:
        size = operands[0].size
        return Estimate(scaled(size.most, BYTE * factor), size if keeps_size else None)

    return estimate_traversal


def _estimate_list_scan(operands: Sequence[Operand]) -> Estimate:
    of, size = operands[0].type, operands[0].size
    if not of.parameters:
        return Estimate(scaled(size.most, BYTE))
    item_cost = 1
    if of.parameters[0].kind in {"string", "bytes"}:
        item_cost = added(1, scaled(operands[0].item.most, BYTE))
    return Estimate(min(size.most * item_cost, MOST))


def _estimate_replace(operands: Sequence[Operand]) -> Estimate:
    size, old, new = (operand.size for operand in operands[:3])
    most = least = 0
    if old.least == 0:
        most = added(min(added(size.most, 1) * new.most, MOST), size.most)
    elif new.most <= old.least:
        most = size.most
    else:
        most = min(math.ceil(size.most / old.least) * new.most, MOST)
    if old.most == 0:
        least = added(min(added(size.least, 1) * new.least, MOST), size.least)
    elif old.most <= new.least:
        least = size.least
    else:
        least = min(math.ceil(size.least / old.most) * new.least, MOST)
    return Estimate(scaled(size.most, 2 * BYTE), Size(least, most))


def _whole(operand: Operand, default: int) -> int:
    """Return the operand if it is a constant integer, else the default."""
    value = operand.node.value if isinstance(operand.node, Literal) else None
    return max(value, 0) if type(value) is int else default


def _estimate_split(operands: Sequence[Operand]) -> Estimate:
    most = operands[0].size.most
    if len(operands) > 2:
        most = _whole(operands[2], most)
    return Estimate(scaled(operands[0].size.most, 2 * BYTE), Size(0, most))


def _estimate_join(operands: Sequence[Operand]) -> Estimate:
    count = operands[0].size
    size = count.times(operands[0].item)
    if len(operands) > 1:
        between = Size(max(count.least - 1, 0), max(count.most - 1, 0))
        size = size.plus(operands[1].size.times(between))
    return Estimate(scaled(size.most, BYTE), size)


def _estimate_regex_search(operands: Sequence[Operand]) -> Estimate:
    text = scaled(added(operands[0].size.most, 1), BYTE)
    cost = min(text * scaled(operands[1].size.most, PATTERN), MOST)
    return Estimate(cost, Size(0, operands[0].size.most))


def _estimate_matches(operands: Sequence[Operand]) -> Estimate:
    return Estimate(_estimate_regex_search(operands).cost)


def _ip_contains_estimator(parsed: str, base: int) -> Estimator:
    def estimate_contains(operands: Sequence[Operand]) -> Estimate:
        cost = base
        if operands[1].type.name == parsed:
            cost = added(cost, scaled(operands[1].size.most, BYTE))
        return Estimate(cost)

    return estimate_contains


def _estimate_ip(operands: Sequence[Operand]) -> Estimate:
    if operands[0].type.name == "net.CIDR":
        return Estimate(1)
    return Estimate(scaled(operands[0].size.most, BYTE))


def _estimate_format_validation(operands: Sequence[Operand]) -> Estimate:
    text = scaled(operands[1].size.most, BYTE)
    return Estimate(scaled(text, _FORMAT_PATTERN * PATTERN))


def _estimate_selector(operands: Sequence[Operand]) -> Estimate:
    size = operands[1].size.most
    requirements = scaled(scaled(size, 0.5), LIST + STRUCT)
    return Estimate(added(LIST, scaled(size, BYTE), requirements))


def _estimate_new_list(factor: float, size: Size) -> Estimate:
    return Estimate(added(scaled(size.most, factor), 1, LIST), size)


def _estimate_slice(operands: Sequence[Operand]) -> Estimate:
    start, end = _whole(operands[1], 0), _whole(operands[2], operands[0].size.most)
    length = (end - start) % 2**64
    return _estimate_new_list(1, Size(length, length))


def _estimate_flatten(operands: Sequence[Operand]) -> Estimate:
    return _estimate_new_list(
        _whole(operands[1], MOST) if len(operands) > 1 else 1, operands[0].size
    )


def _estimate_range(operands: Sequence[Operand]) -> Estimate:
    length = _whole(operands[0], MOST)
    return _estimate_new_list(1, Size(length, length))


def _estimate_sort(operands: Sequence[Operand]) -> Estimate:
    keys = operands[-1]
    of = keys.type.parameters[0].kind if keys.type.parameters else ""
    factor = 2 + BYTE if of in {"string", "bytes"} else 2
    return _estimate_new_list(factor, keys.size.times(keys.size))


def _set_estimator(factor: float) -> Estimator:
    def estimate_set_call(operands: Sequence[Operand]) -> Estimate:
        size = operands[0].size.times(operands[1].size)
        return Estimate(added(scaled(size.most, factor), 1))

    return estimate_set_call


def _estimate_contains(operands: Sequence[Operand]) -> Estimate:
    text, part = (scaled(operand.size.most, BYTE) for operand in operands)
    return Estimate(min(text * part, MOST))


def _estimate_affix(operands: Sequence[Operand]) -> Estimate:
    return Estimate(scaled(operands[1].size.most, BYTE))


def _estimate_equality(operands: Sequence[Operand]) -> Estimate:
    first, other = operands
    if first.type == other.type and first.type.kind == "opaque":
        if first.type.name == "kubernetes.NamedFormat":
            return Estimate(scaled(64, BYTE))
        if first.type.name not in {"optional_type", "kubernetes.URL"}:
            return Estimate(1)
    return _estimate_inequality(operands)


def _estimate_inequality(operands: Sequence[Operand]) -> Estimate:
    return Estimate(scaled(min(operand.size.most for operand in operands), BYTE))


def _estimate_ordering(operands: Sequence[Operand]) -> Estimate:
    kinds = {operand.type.kind for operand in operands}
    if not kinds & {"string", "bytes", "dyn"}:
        return Estimate(1)
    cost = scaled(min(operand.size.most for operand in operands), BYTE)
    return Estimate(max(1, cost) if "dyn" in kinds else cost)


def _estimate_addition(operands: Sequence[Operand]) -> Estimate:
    size = operands[0].size.plus(operands[1].size)
    kinds = {operands[0].type.kind, operands[1].type.kind}
    if kinds & {"list"}:
        return Estimate(1, size)
    if kinds & {"string", "bytes"}:
        return Estimate(scaled(size.most, BYTE), size)
    if kinds == {"dyn"}:
        return Estimate(max(1, scaled(size.most, BYTE)), size)
    return Estimate(1)


def _estimate_membership(operands: Sequence[Operand]) -> Estimate:
    return Estimate(1 if operands[1].type.kind == "map" else operands[1].size.most)


def _estimate_conversion(operands: Sequence[Operand]) -> Estimate:
    size = operands[0].size
    if operands[0].type.kind == "string":
        return Estimate(scaled(size.most, BYTE), Size(size.least, min(size.most * 4, MOST)))
    return Estimate(1)


def _to_string(operands: Sequence[Operand]) -> Estimate:
    size = operands[0].size
    if operands[0].type.kind in {"bytes", "dyn"}:
        return Estimate(max(1, scaled(size.most, BYTE)), Size(size.least // 4, size.most))
    return Estimate(1)


def _constant_estimator(cost: int) -> Estimator:
    return lambda operands: Estimate(cost)  # noqa: ARG005 - common signature


#: Cost estimators by function; other functions cost 1.
CALLS: Final[Mapping[str, Estimator]] = {
    "check": _constant_estimator(350_000),
    "fieldSelector": _estimate_selector,
    "labelSelector": _estimate_selector,
    **dict.fromkeys(
        ("isSorted", "sum", "max", "min", "indexOf", "lastIndexOf"), _estimate_list_scan
    ),
    **dict.fromkeys(
        ("url", "jsonpatch.escapeKey", "lowerAscii", "upperAscii", "substring", "trim"),
        _read(keeps_size=True),
    ),
    "replace": _estimate_replace,
    "split": _estimate_split,
    "join": _estimate_join,
    "find": _estimate_regex_search,
    "findAll": _estimate_regex_search,
    "matches": _estimate_matches,
    **dict.fromkeys(
        ("cidr", "isIP", "isCIDR", "quantity", "isQuantity", "semver", "isSemver", "format"),
        _read(),
    ),
    "ip": _estimate_ip,
    "ip.isCanonical": _read(2),
    "containsIP": _ip_contains_estimator("string", 4),
    "containsCIDR": _ip_contains_estimator("string", 7),
    "validate": _estimate_format_validation,
    "slice": _estimate_slice,
    "flatten": _estimate_flatten,
    "lists.range": _estimate_range,
    "reverse": lambda operands: _estimate_new_list(1, operands[0].size),
    "distinct": lambda operands: _estimate_new_list(2, operands[0].size.times(operands[0].size)),
    "sort": _estimate_sort,
    "@sortByAssociatedKeys": _estimate_sort,
    "sets.contains": _set_estimator(1),
    "sets.intersects": _set_estimator(1),
    "sets.equivalent": _set_estimator(2),
    "contains": _estimate_contains,
    "startsWith": _estimate_affix,
    "endsWith": _estimate_affix,
    "_==_": _estimate_equality,
    "_!=_": _estimate_inequality,
    **dict.fromkeys(("_<_", "_<=_", "_>_", "_>=_"), _estimate_ordering),
    "_+_": _estimate_addition,
    "@in": _estimate_membership,
    "bytes": _estimate_conversion,
    "string": _to_string,
    "strings.quote": lambda operands: Estimate(
        scaled(operands[0].size.most, BYTE),
        Size(operands[0].size.least + 2, min(operands[0].size.most * 2 + 2, MOST)),
    ),
}
