"""The functions that templates can call: Go's own, and those that scheduler_perf adds.

A function raises `TypeError`, `ValueError` or `ArithmeticError` where Go's returns an error.

Source: kubernetes test/integration/scheduler_perf/operations.go (``getTemplateFuncs``).
"""

import json
import math
import operator
from collections.abc import Callable, Mapping
from typing import Any, Final
from urllib.parse import quote_plus

from kactors.api.go_text import printed
from kactors.bench.workloads.go_template.formatting import sprint, sprintf

_HTML: Final = str.maketrans(
    {"<": "&lt;", ">": "&gt;", "&": "&amp;", "'": "&#39;", '"': "&#34;", "\0": "\ufffd"}
)


def _family(value: object) -> type:
    """Return the type for comparisons, in which integers and floats are one."""
    return float if type(value) is int else type(value)


def _equal(first: object, *others: object) -> bool:
    if not others:
        raise TypeError
    for other in others:
        is_comparable = _family(first) is _family(other) and not isinstance(first, list | dict)
        if not is_comparable and first is not None and other is not None:
            raise TypeError
        if first == other:
            return True
    return False


def _ordering(compare: Callable[[Any, Any], bool]) -> Callable[[object, object], bool]:
    def ordered(left: object, right: object) -> bool:
        if _family(left) is not _family(right) or _family(left) not in {float, str}:
            raise TypeError
        return compare(left, right)

    return ordered


def _as_sequence(value: Any) -> Any:
    """Return a string as its bytes, which Go counts and indexes."""
    return value.encode() if isinstance(value, str) else value


def _index(container: Any, *keys: Any) -> object:
    for key in keys:
        if isinstance(container, dict):
            container = container.get(key)
            continue
        items = _as_sequence(container)
        if not 0 <= key < len(items):
            raise ValueError("the index is out of range")
        container = items[key]
    return container


def _slice(sequence: Any, start: int = 0, *ends: int) -> object:
    items = _as_sequence(sequence)
    if not isinstance(items, bytes | list) or len(ends) > (2 if isinstance(items, list) else 1):
        raise TypeError
    bounds = [0, start, *ends, len(items)]
    if bounds != sorted(bounds):
        raise ValueError("the indexes are out of range")
    part = items[start : bounds[2]]
    return part.decode(errors="replace") if isinstance(part, bytes) else part


def _to_escape(values: tuple[object, ...]) -> str:
    return sprint(*("<no value>" if value is None else value for value in values))


def _javascript(*values: object) -> str:
    def escaped(character: str) -> str:
        if character in "\\'\"":
            return f"\\{character}"
        is_plain = character not in "<>&=" and (character.isprintable() or character == "\x7f")
        return character if is_plain else f"\\u{ord(character):04X}"

    return "".join(map(escaped, _to_escape(values)))


def _needs_arguments(*_values: object) -> object:
    """Stand in for ``and`` and ``or``, which `Execution` evaluates, and for ``call``.

    YAML has no functions, so ``call`` cannot succeed.
    """
    raise TypeError


def _convertible(value: Any) -> Any:
    if _family(value) not in {float, str}:
        raise TypeError
    return value


def _float(value: object) -> float:
    return float(_convertible(value))


def _json(value: object) -> str:
    return json.dumps(_for_json(value), ensure_ascii=False, separators=(",", ":"), sort_keys=True)


def _for_json(value: object) -> object:
    """Return a value in which whole numbers are integers, as Go writes them."""
    if isinstance(value, dict):
        return {str(key): _for_json(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_for_json(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _truncated(function: Callable[..., float]) -> Callable[..., int]:
    return lambda *numbers: int(function(*numbers))


def _of_floats(function: Callable[[float, float], float]) -> Callable[[object, object], float]:
    return lambda left, right: function(_float(left), _float(right))


_ARITHMETIC: Final[Mapping[str, Callable[..., float]]] = {
    "Add": lambda *numbers: sum(map(_float, numbers), 0.0),
    "Divide": _of_floats(operator.truediv),
    "Multiply": lambda *numbers: math.prod(map(_float, numbers), start=1.0),
    "Subtract": _of_floats(operator.sub),
}


def _remainder(left: object, right: object) -> int:
    """Return the remainder with the sign of the dividend, as Go does."""
    dividend, divisor = int(_float(left)), int(_float(right))
    return abs(dividend) % abs(divisor) * (-1 if dividend < 0 else 1)


FUNCTIONS: Final[Mapping[str, Callable[..., Any]]] = {
    "and": _needs_arguments,
    "call": _needs_arguments,
    "eq": _equal,
    "ge": _ordering(operator.ge),
    "gt": _ordering(operator.gt),
    "html": lambda *values: _to_escape(values).translate(_HTML),
    "index": _index,
    "js": _javascript,
    "le": _ordering(operator.le),
    "len": lambda value: len(_as_sequence(value)),
    "lt": _ordering(operator.lt),
    "ne": lambda left, right: not _equal(left, right),
    "not": operator.not_,
    "or": _needs_arguments,
    "print": sprint,
    "printf": sprintf,
    "println": lambda *values: " ".join(map(printed, values)) + "\n",
    "slice": _slice,
    "urlquery": lambda *values: quote_plus(_to_escape(values)),
    "Int": lambda value: int(_convertible(value)),
    "JSON": _json,
    "Mod": _remainder,
    **{f"{name}Float": function for name, function in _ARITHMETIC.items()},
    **{f"{name}Int": _truncated(function) for name, function in _ARITHMETIC.items()},
}
