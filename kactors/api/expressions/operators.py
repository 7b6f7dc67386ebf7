"""The operators and type conversions of the language.

Source: github.com/google/cel-go ``common/stdlib`` and ``common/types``.
"""

import math
import operator
import re
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta, timezone, tzinfo
from typing import Any, Final
from zoneinfo import ZoneInfo

from kactors.api.errors import MalformedDuration, MalformedTime
from kactors.api.expressions.errors import ExpressionError
from kactors.api.expressions.types import Type
from kactors.api.expressions.values import (
    NONE,
    CorrelatedList,
    Duration,
    Optional,
    SetList,
    Timestamp,
    UInt,
    equal,
    no_overload,
    set_key,
    type_of,
)
from kactors.api.formats import MalformedPattern, matches
from kactors.api.go_text import number_text
from kactors.api.times import parse_duration, parse_time

_INT_MIN, _INT_MAX, _UINT_MAX = -(2**63), 2**63 - 1, 2**64 - 1
_TIME_MIN, _TIME_MAX = -62_135_596_800 * 10**9, 253_402_300_800 * 10**9
_ORDERED: Final = (bool, int, float, str, bytes, Duration, Timestamp)


def _number(value: int, like: Any) -> int:
    """Return ``value`` as the integer type of ``like``; raise an error if it overflows."""
    if isinstance(like, UInt):
        if not 0 <= value <= _UINT_MAX:
            raise ExpressionError("unsigned integer overflow")
        return UInt(value)
    if not _INT_MIN <= value <= _INT_MAX:
        raise ExpressionError("integer overflow")
    return value


def _checked_duration(nanos: int) -> Duration:
    if not _INT_MIN <= nanos <= _INT_MAX:
        raise ExpressionError("integer overflow")
    return Duration(nanos)


def _checked_timestamp(nanos: int) -> Timestamp:
    if not _TIME_MIN <= nanos < _TIME_MAX:
        raise ExpressionError("timestamp overflow")
    return Timestamp(nanos)


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _require_same_number_type(left: Any, right: Any) -> None:
    if type(left) is not type(right) or not _is_number(left):
        raise no_overload()


def _add(left: Any, right: Any) -> Any:
    if isinstance(left, list) and isinstance(right, list):
        return _concatenate_lists(left, right)
    if isinstance(left, Duration | Timestamp) and isinstance(right, Duration | Timestamp):
        if isinstance(left, Duration) and isinstance(right, Duration):
            return _checked_duration(left.nanos + right.nanos)
        if isinstance(left, Duration) or isinstance(right, Duration):
            return _checked_timestamp(left.nanos + right.nanos)
        raise no_overload()
    if type(left) is type(right) and isinstance(left, str | bytes):
        return left + right
    _require_same_number_type(left, right)
    return left + right if isinstance(left, float) else _number(left + right, left)


def _concatenate_lists(left: list[Any], right: list[Any]) -> list[Any]:
    if isinstance(left, SetList):
        return SetList({set_key(item): item for item in (*left, *right)}.values())
    if not isinstance(left, CorrelatedList):
        return [*left, *right]
    items = {left.key_of(item): item for item in left}
    items.update((left.key_of(item), item) for item in right)
    return CorrelatedList(list(items.values()), left.keys)


def _subtract(left: Any, right: Any) -> Any:
    if isinstance(right, Duration):
        if isinstance(left, Timestamp):
            return _checked_timestamp(left.nanos - right.nanos)
        if isinstance(left, Duration):
            return _checked_duration(left.nanos - right.nanos)
    if isinstance(left, Timestamp) and isinstance(right, Timestamp):
        return _checked_duration(left.nanos - right.nanos)
    _require_same_number_type(left, right)
    return left - right if isinstance(left, float) else _number(left - right, left)


def _multiply(left: Any, right: Any) -> Any:
    _require_same_number_type(left, right)
    return left * right if isinstance(left, float) else _number(left * right, left)


def _divide(left: Any, right: Any) -> Any:
    _require_same_number_type(left, right)
    if isinstance(left, float):
        if right:
            return left / right
        sign = math.copysign(1, left) * math.copysign(1, right)
        return math.nan if left == 0 or math.isnan(left) else sign * math.inf
    if not right:
        raise ExpressionError("division by zero")
    quotient = abs(left) // abs(right)
    return _number(quotient if (left < 0) == (right < 0) else -quotient, left)


def _modulo(left: Any, right: Any) -> Any:
    _require_same_number_type(left, right)
    if isinstance(left, float):
        raise no_overload()
    if not right:
        raise ExpressionError("modulus by zero")
    if (left, right) == (_INT_MIN, -1):
        raise ExpressionError("integer overflow")
    rest = abs(left) % abs(right)
    return _number(-rest if left < 0 else rest, left)


def _negate(value: Any) -> Any:
    if isinstance(value, Duration):
        return _checked_duration(-value.nanos)
    if not _is_number(value) or isinstance(value, UInt):
        raise no_overload()
    return -value if isinstance(value, float) else _number(-value, value)


def _not(value: Any) -> bool:
    if not isinstance(value, bool):
        raise no_overload()
    return not value


def _comparison_operator(compare: Callable[[Any, Any], bool]) -> Callable[[Any, Any], bool]:
    def compare_operands(left: Any, right: Any) -> bool:
        numbers = _is_number(left) and _is_number(right)
        if not numbers and (type(left) is not type(right) or not isinstance(left, _ORDERED)):
            raise no_overload()
        if left != left or right != right:  # noqa: PLR0124 - only NaN differs from itself
            raise ExpressionError("NaN values cannot be ordered")
        return compare(left, right)

    return compare_operands


def index(value: Any, key: Any) -> Any:
    """Return an item of a list or map; items of optional values are optional.

    Raises:
        ExpressionError: there is none.
    """
    if isinstance(value, Optional):
        return _optional_index(value, key)
    if isinstance(value, dict):
        try:
            return value[key]
        except KeyError, TypeError:  # lists and maps cannot be keys
            raise ExpressionError(f"no such key: {_as_text(key)}") from None
    if not isinstance(value, list):
        raise no_overload()
    if isinstance(key, float) and key.is_integer():
        key = int(key)
    if not isinstance(key, int) or isinstance(key, bool):
        raise ExpressionError(f"unsupported index value {_as_text(key)} in list")
    if not 0 <= key < len(value):
        raise ExpressionError(f"index out of bounds: {key}")
    return value[key]


def _optional_index(value: Any, key: Any) -> Optional:
    if isinstance(value, Optional):
        if not value.present:
            return NONE
        value = value.value
    if isinstance(value, dict):
        return Optional(value[key]) if _is_member(key, value) else NONE
    if not isinstance(value, list):
        return NONE  # such as ``oldObject``, which is null when an object is created
    if _is_number(key) and key % 1 == 0:
        return Optional(value[int(key)]) if 0 <= key < len(value) else NONE
    raise no_overload()


def _is_member(item: Any, values: Any) -> bool:
    if isinstance(values, dict):
        return not isinstance(item, dict | list) and item in values
    if not isinstance(values, list):
        raise no_overload()
    return any(equal(item, value) for value in values)


def _as_text(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


# -- conversions --------------------------------------------------------------------------------

_WHOLE: Final = re.compile(r"[-+]?[0-9]{1,40}")
_NUMBER: Final = re.compile(
    r"[-+]?(([0-9]++\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?|inf|infinity)|nan", re.IGNORECASE
)


def _conversion_error(value: Any, wanted: str) -> ExpressionError:
    return ExpressionError(f"type conversion error from '{type_of(value).name}' to '{wanted}'")


def _to_int(value: Any) -> int:
    if isinstance(value, bool):
        raise no_overload()
    if isinstance(value, str):
        if not _WHOLE.fullmatch(value) or not _INT_MIN <= int(value) <= _INT_MAX:
            raise _conversion_error(value, "int")
        return int(value)
    if isinstance(value, Duration):
        return value.nanos
    if isinstance(value, Timestamp):
        return value.nanos // 10**9
    if isinstance(value, float):
        if not _INT_MIN < value < _INT_MAX:
            raise ExpressionError("integer overflow")
        return int(value)
    if isinstance(value, int):
        return _number(int(value), 0)
    raise no_overload()


def _to_uint(value: Any) -> UInt:
    if isinstance(value, bool | Duration | Timestamp):
        raise no_overload()
    if isinstance(value, str):
        if not (value.isascii() and value.isdigit()) or int(value) >= 1 << 64:
            raise _conversion_error(value, "uint")
        return UInt(int(value))
    number = math.floor(value) if isinstance(value, float | int) else _to_int(value)
    return UInt(_number(number, UInt()))


def _to_double(value: Any) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        raise no_overload()
    if isinstance(value, str) and not _NUMBER.fullmatch(value):
        raise _conversion_error(value, "double")
    if isinstance(value, str) and value[-1].isdigit() and math.isinf(float(value)):
        raise _conversion_error(value, "double")
    return float(value)


def _to_string(value: Any) -> str:
    if isinstance(value, bytes):
        try:
            return value.decode()
        except UnicodeDecodeError:
            raise ExpressionError("invalid UTF-8 in bytes, cannot convert to string") from None
    if isinstance(value, float):
        return number_text(value)
    if isinstance(value, dict | list | Optional | type(None)):
        raise _conversion_error(value, "string")
    return _as_text(value)


def _to_bool(value: Any) -> bool:
    known = {
        "1": True,
        "t": True,
        "T": True,
        "TRUE": True,
        "true": True,
        "True": True,
        "0": False,
        "f": False,
        "F": False,
        "FALSE": False,
        "false": False,
        "False": False,
    }
    if isinstance(value, bool):
        return value
    if value not in known:
        raise _conversion_error(value, "bool")
    return known[value]


def _to_duration(value: Any) -> Duration:
    if isinstance(value, str):
        try:
            return Duration(parse_duration(value))
        except MalformedDuration:
            raise _conversion_error(value, "google.protobuf.Duration") from None
    return value if isinstance(value, Duration) else _checked_duration(_to_int(value))


def _to_timestamp(value: Any) -> Timestamp:
    if isinstance(value, str):
        try:
            return _checked_timestamp(parse_time(value))
        except MalformedTime:
            raise _conversion_error(value, "google.protobuf.Timestamp") from None
    return value if isinstance(value, Timestamp) else _checked_timestamp(_to_int(value) * 10**9)


def _matches_pattern(text: Any, pattern: Any) -> bool:
    try:
        return matches(pattern, text)
    except MalformedPattern as problem:
        raise ExpressionError(str(problem)) from None


# -- times --------------------------------------------------------------------------------------


def _time_zone(name: str) -> tzinfo:
    hours, colon, minutes = name.partition(":")
    try:
        if not colon:
            return ZoneInfo(name or "UTC")
        offset = int(hours) * 60 + (-int(minutes) if name[0] == "-" else int(minutes))
        return timezone(timedelta(minutes=offset))
    except (ValueError, OSError, KeyError) as problem:
        raise ExpressionError(f"unknown time zone {name}") from problem


def _part(read: Callable[[datetime], int], unit_nanos: int = 0) -> Callable[..., int]:
    """Return a function for a component of a timestamp, or for a duration in a unit."""

    def part(value: Any, zone: str = "UTC") -> int:
        """Return one component of a duration or timestamp."""
        if isinstance(value, Duration) and unit_nanos:
            whole = abs(value.nanos) // unit_nanos
            return -whole if value.nanos < 0 else whole
        if not isinstance(value, Timestamp):
            raise no_overload()
        return read(value.moment.astimezone(_time_zone(zone)))

    return part


def _size_of_value(value: Any) -> int:
    if not isinstance(value, str | bytes | list | dict):
        raise no_overload()
    return len(value)


def _type_of_value(value: Any) -> Type:
    return type_of(value)


OPERATORS: Final[Mapping[str, Callable[..., Any]]] = {
    "_+_": _add,
    "_-_": _subtract,
    "_*_": _multiply,
    "_/_": _divide,
    "_%_": _modulo,
    "-_": _negate,
    "!_": _not,
    "_==_": equal,
    "_!=_": lambda left, right: not equal(left, right),
    "_<_": _comparison_operator(operator.lt),
    "_<=_": _comparison_operator(operator.le),
    "_>_": _comparison_operator(operator.gt),
    "_>=_": _comparison_operator(operator.ge),
    "_[_]": index,
    "_[?_]": _optional_index,
    "_?._": _optional_index,
    "@in": _is_member,
    "size": _size_of_value,
    "type": _type_of_value,
    "dyn": lambda value: value,
    "int": _to_int,
    "uint": _to_uint,
    "double": _to_double,
    "string": _to_string,
    "bool": _to_bool,
    "bytes": lambda value: value.encode() if isinstance(value, str) else value,
    "duration": _to_duration,
    "timestamp": _to_timestamp,
    "contains": lambda text, part: part in text,
    "startsWith": lambda text, part: text.startswith(part),
    "endsWith": lambda text, part: text.endswith(part),
    "matches": _matches_pattern,
    "getFullYear": _part(lambda moment: moment.year),
    "getMonth": _part(lambda moment: moment.month - 1),
    "getDayOfYear": _part(lambda moment: moment.timetuple().tm_yday - 1),
    "getDayOfMonth": _part(lambda moment: moment.day - 1),
    "getDate": _part(lambda moment: moment.day),
    "getDayOfWeek": _part(lambda moment: moment.isoweekday() % 7),
    "getHours": _part(lambda moment: moment.hour, 3600 * 10**9),
    "getMinutes": _part(lambda moment: moment.minute, 60 * 10**9),
    "getSeconds": _part(lambda moment: moment.second, 10**9),
    "getMilliseconds": _part(lambda moment: moment.microsecond // 1000, 10**6),
}
