"""Functions on lists, sets, maps, optional values and text.

Source: github.com/google/cel-go ``ext/strings.go`` and ``ext/formatting.go``.
"""

import math
import re
from collections.abc import Callable, Mapping, Sequence
from functools import cmp_to_key
from itertools import pairwise
from typing import Any, Final

from kactors.api.expressions.errors import ExpressionError
from kactors.api.expressions.operators import OPERATORS
from kactors.api.expressions.values import NONE, Duration, Optional, equal, no_overload, type_of
from kactors.api.go_text import quoted

_RANGE_MAX: Final = 1_000_000


def _is_less(left: Any, right: Any) -> bool:
    is_less: bool = OPERATORS["_<_"](left, right)
    return is_less


def _is_sorted(items: list[Any]) -> bool:
    return not any(_is_less(right, left) for left, right in pairwise(items))


def _sum(items: list[Any], zero: Any = 0) -> Any:
    if not items:
        return zero
    total = items[0]
    for item in items[1:]:
        total = OPERATORS["_+_"](total, item)
    return total


def _min_or_max_function(name: str) -> Callable[[list[Any]], Any]:
    def find_extreme(items: list[Any]) -> Any:
        if not items:
            raise ExpressionError(f"{name} called on empty list")
        best = items[0]
        for item in items[1:]:
            if _is_less(item, best) if name == "min" else _is_less(best, item):
                best = item
        return best

    return find_extreme


def _slice(items: list[Any], start: int, end: int) -> list[Any]:
    why = ""
    if start < 0 or end < 0:
        why = "negative indexes not supported"
    elif start > end:
        why = "start index must be less than or equal to end index"
    elif end > len(items):
        why = f"list is length {len(items)}"
    if why:
        raise ExpressionError(f"cannot slice({start}, {end}), {why}")
    return items[start:end]


def _flatten(items: list[Any], depth: int = 1) -> list[Any]:
    if depth < 0:
        raise ExpressionError("level must be non-negative")
    flat: list[Any] = []
    for item in items:
        if isinstance(item, list) and depth:
            flat += _flatten(item, depth - 1)
        else:
            flat.append(item)
    return flat


def _sort(items: list[Any], keys: list[Any] | None = None) -> list[Any]:
    keys = items if keys is None else keys
    if any(type(key) is not type(keys[0]) for key in keys):
        raise ExpressionError("list elements must have the same type")
    order: Any = cmp_to_key(
        lambda first, other: _is_less(other[0], first[0]) - _is_less(first[0], other[0])
    )
    return [item for _, item in sorted(zip(keys, items, strict=True), key=order)]


def _distinct(items: list[Any]) -> list[Any]:
    distinct: list[Any] = []
    plain: set[tuple[type, Any]] = set()
    for item in items:
        if isinstance(item, str):
            if (str, item) in plain:
                continue
            plain.add((str, item))
        elif any(equal(item, other) for other in distinct):
            continue
        distinct.append(item)
    return distinct


def _range(count: int) -> list[int]:
    if count > _RANGE_MAX:
        raise ExpressionError(f"lists.range({count}) is too long: at most {_RANGE_MAX} are made")
    return list(range(count))


def _contains_all(items: Sequence[Any], others: Sequence[Any]) -> bool:
    return all(any(equal(item, other) for item in items) for other in others)


def _optional_value(optional: Any) -> Any:
    if not isinstance(optional, Optional):
        raise no_overload()
    if not optional.present:
        raise ExpressionError("optional.none() dereference")
    return optional.value


def _has_value(optional: Any) -> bool:
    if not isinstance(optional, Optional):
        raise no_overload()
    return optional.present


def _optional_of_non_zero(value: Any) -> Optional:
    zero = value == Duration(0) or (not value and value is not None) or value is None
    return NONE if zero else Optional(value)


def _present_values(items: list[Any]) -> list[Any]:
    return [_optional_value(item) for item in items if _has_value(item)]


LIST_FUNCTIONS: Final[Mapping[str, Callable[..., Any]]] = {
    "isSorted": _is_sorted,
    "sum": _sum,
    "min": _min_or_max_function("min"),
    "max": _min_or_max_function("max"),
    "slice": _slice,
    "flatten": _flatten,
    "sort": _sort,
    "@sortByAssociatedKeys": _sort,
    "distinct": _distinct,
    "lists.range": _range,
    "first": lambda items: Optional(items[0]) if items else NONE,
    "last": lambda items: Optional(items[-1]) if items else NONE,
    "sets.contains": _contains_all,
    "sets.equivalent": lambda left, right: (
        _contains_all(left, right) and _contains_all(right, left)
    ),
    "sets.intersects": lambda left, right: any(_contains_all(right, [item]) for item in left),
    "optional.of": Optional,
    "optional.none": lambda: NONE,
    "optional.ofNonZeroValue": _optional_of_non_zero,
    "optional.unwrap": _present_values,
    "unwrapOpt": _present_values,
    "value": _optional_value,
    "hasValue": _has_value,
}


_CLAUSE: Final = re.compile(r"%(?:%|(?:\.(\d+))?([a-zA-Z]))")
_LOWER: Final = {code: code + 32 for code in range(ord("A"), ord("Z") + 1)}
_UPPER: Final = {code + 32: code for code in _LOWER}
_QUOTED: Final = str.maketrans(
    {"\a": "\\a", "\b": "\\b", "\f": "\\f", "\n": "\\n", "\r": "\\r", "\t": "\\t", "\v": "\\v",
     "\\": "\\\\", '"': '\\"'}
)  # fmt: skip


def _out_of_range_error(index: int) -> ExpressionError:
    return ExpressionError(f"index out of range: {index}")


def _char_at(text: str, index: int) -> str:
    if not 0 <= index <= len(text):
        raise _out_of_range_error(index)
    return text[index : index + 1]


def _index_of(value: Any, wanted: Any, offset: int = 0) -> int:
    if isinstance(value, list):
        return next((at for at, item in enumerate(value) if equal(item, wanted)), -1)
    if wanted and offset < 0:
        raise _out_of_range_error(offset)
    return int(value.find(wanted, offset)) if wanted else offset


def _last_index_of(value: Any, wanted: Any, offset: int | None = None) -> int:
    if isinstance(value, list):
        indexes = (at for at in range(len(value) - 1, -1, -1) if equal(value[at], wanted))
        return next(indexes, -1)
    if offset is None:
        return int(value.rfind(wanted))
    if not wanted:
        return offset
    if offset < 0:
        raise _out_of_range_error(offset)
    return -1 if offset >= len(value) else int(value.rfind(wanted, 0, offset + len(wanted)))


def _substring(text: str, start: int, end: int | None = None) -> str:
    if end is not None and start > end:
        raise ExpressionError(f"invalid substring range. start: {start}, end: {end}")
    for index in (start, len(text) if end is None else end):
        if not 0 <= index <= len(text):
            raise _out_of_range_error(index)
    return text[start:end]


def _replace(text: str, old: str, new: str, count: int = -1) -> str:
    return text.replace(old, new, count)


def _split(text: str, separator: str, count: int = -1) -> list[str]:
    if count == 0:
        return []
    if not separator:
        whole = len(text) if count < 0 else min(count - 1, len(text))
        rest = text[whole:]
        return [*text[:whole], rest] if rest else list(text[:whole])
    return text.split(separator, count - 1 if count > 0 else -1)


def _join(items: list[Any], separator: str = "") -> str:
    for item in items:
        if not isinstance(item, str):
            raise ExpressionError(f"join: invalid input: {item}")
    return separator.join(items)


def _format_string(text: str, values: list[Any]) -> str:
    rest = iter(values)
    used = 0

    def write(match: re.Match[str]) -> str:
        """Format the next argument for a clause."""
        nonlocal used
        if match.group() == "%%":
            return "%"
        if used >= len(values):
            raise ExpressionError(f"index {used} out of range")
        used += 1
        precision = int(match[1]) if match[1] else 6
        if precision > 1000:
            raise ExpressionError("precision is too large: at most 1000 digits are written")
        writer = _WRITERS.get(match[2])
        if writer is None:
            why = f'could not parse formatting clause: unrecognized formatting clause "{match[2]}"'
            raise ExpressionError(why)
        return writer(next(rest), precision)

    formatted = _CLAUSE.sub(write, text)
    if used < len(values):
        raise ExpressionError(f"too many arguments supplied to string.format (expected {used})")
    return formatted


def _format_as_string(value: Any, precision: int = 0) -> str:
    del precision
    if isinstance(value, list):
        return f"[{', '.join(map(_format_as_literal, value))}]"
    if isinstance(value, dict):
        entries = sorted(
            (_format_as_literal(key), _format_as_literal(item)) for key, item in value.items()
        )
        return f"{{{', '.join(f'{key}:{item}' for key, item in entries)}}}"
    if value is None:
        return "null"
    if isinstance(value, bytes):
        return value.decode("utf-8", "replace")
    text: str = OPERATORS["string"](value)
    return text


def _format_as_literal(value: Any) -> str:
    """Return a part of a list or map as an expression would spell it."""
    text, kind = _format_as_string(value), type_of(value).kind
    if kind in {"duration", "timestamp"}:
        return f'{kind}("{text}")'
    if kind in {"string", "bytes"}:
        return quoted(text) if kind == "string" else f"b{quoted(text)}"
    return f"{value:f}" if kind == "double" else text


def _is_whole(value: Any) -> bool:
    return isinstance(value, int) and not isinstance(value, bool)


def _clause_type_error(clause: str, wanted: str, value: Any) -> ExpressionError:
    type_name = type_of(value).name
    return ExpressionError(
        f"error during formatting: {clause} clause can only be used on {wanted}, "
        f"was given {type_name}"
    )


def _format_decimal(value: Any, precision: int) -> str:
    del precision
    if isinstance(value, float) and not math.isfinite(value):
        return _format_as_string(value)
    if not _is_whole(value):
        raise _clause_type_error("decimal", "integers", value)
    return str(int(value))


_RAISED: Final = str.maketrans("-0123456789", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹")


def _float_formatter(kind: str) -> Callable[[Any, int], str]:
    def format_float(value: Any, precision: int) -> str:
        if isinstance(value, str) and value in {"NaN", "Infinity", "-Infinity"}:
            return value
        if not isinstance(value, float):
            clause = "fixed-point" if kind == "f" else "scientific"
            raise _clause_type_error(clause, "doubles", value)
        written = f"{value:,.{precision}{kind}}"
        if kind == "f" or "e" not in written:
            return written
        digits, _, power = written.partition("e")
        return f"{digits}\u00d710{power.removeprefix('+').translate(_RAISED)}"

    return format_float


def _radix_formatter(kind: str) -> Callable[[Any, int], str]:
    def format_in_radix(value: Any, precision: int) -> str:
        del precision
        if kind == "b" and isinstance(value, bool):
            return str(int(value))
        if kind in "xX" and isinstance(value, str | bytes):
            digits = (value.encode() if isinstance(value, str) else value).hex()
            return digits.upper() if kind == "X" else digits
        if not _is_whole(value):
            names = {"b": "binary", "o": "octal"}
            raise _clause_type_error(names.get(kind, "hex"), "integers", value)
        return format(int(value), kind)

    return format_in_radix


_WRITERS: Final[Mapping[str, Callable[[Any, int], str]]] = {
    "s": _format_as_string,
    "d": _format_decimal,
    "f": _float_formatter("f"),
    "e": _float_formatter("e"),
    "b": _radix_formatter("b"),
    "o": _radix_formatter("o"),
    "x": _radix_formatter("x"),
    "X": _radix_formatter("X"),
}


def _reverse(value: Any) -> Any:
    if not isinstance(value, list):
        raise no_overload()
    return value[::-1]


TEXT_FUNCTIONS: Final[Mapping[str, Callable[..., Any]]] = {
    "charAt": _char_at,
    "indexOf": _index_of,
    "lastIndexOf": _last_index_of,
    "substring": _substring,
    "replace": _replace,
    "split": _split,
    "join": _join,
    "format": _format_string,
    "reverse": _reverse,
    "trim": lambda text: text.strip(),
    "lowerAscii": lambda text: text.translate(_LOWER),
    "upperAscii": lambda text: text.translate(_UPPER),
    "strings.quote": lambda text: f'"{text.translate(_QUOTED)}"',
}
