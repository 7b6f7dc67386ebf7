"""The resolution of YAML's plain scalars: numbers, booleans, null, or strings.

The result is that of Go's parser, which kubectl uses: ``0644`` is octal, ``yes`` is true, and a
number that is too large, such as ``123e4567``, is text.

Source: go.yaml.in/yaml/v2 resolve.go; sigs.k8s.io/yaml yaml.go for keys.
"""

import re
import struct
from collections.abc import Mapping
from math import inf, isinf
from typing import Any, Final

import attrs

from kactors.errors import KactorsError
from kactors.interpreter import classes

_CONSTANTS: Final[dict[str, Any]] = {
    **dict.fromkeys(
        ("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True
    ),
    **dict.fromkeys(
        ("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"), False
    ),
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
}
_INFINITE: Final = {
    **dict.fromkeys((".nan", ".NaN", ".NAN"), ".nan"),
    **dict.fromkeys((".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF"), ".inf"),
    **dict.fromkeys(("-.inf", "-.Inf", "-.INF"), "-.inf"),
}
_INTEGER: Final = re.compile(
    r"([-+]?)(?:0[xX]([0-9a-fA-F]+)|0[bB]([01]+)|0[oO]?([0-7]+)|(0|[1-9][0-9]*))", re.ASCII
)


#: Go tries the digits of a binary number alone, too, and these may have a sign.
_SIGNED_BINARY: Final = re.compile(r"0b([-+][01]+)")
_FLOAT: Final = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_FRACTION: Final = re.compile(r"\.[0-9]+(_[0-9]+)*([eE][-+]?[0-9]+(_[0-9]+)*)?")
_DIGITS_MAX: Final = 20
_NUMBERS: Final = frozenset("+-0123456789")


class Infinite(ValueError):
    """A value is infinite or NaN, which JSON does not support."""


def resolve_plain(text: str) -> Any:
    """Return the value of a plain scalar.

    Raises:
        Infinite: ``.inf``, ``.nan`` and their like.

    Example:
        >>> [resolve_plain(text) for text in ("0644", "yes", "12:30", "1e3", "123e4567")]
        [420, True, '12:30', 1000, '123e4567']
    """
    if text in _CONSTANTS:
        return _CONSTANTS[text]
    first = text[0]
    if first == ".":
        if text in _INFINITE:
            raise Infinite(text)
        return _number(float(text), text) if _FRACTION.fullmatch(text) else text
    if first not in _NUMBERS:
        return text
    if text in _INFINITE:
        raise Infinite(text)
    digits = text.replace("_", "")
    if match := _INTEGER.fullmatch(digits):
        number = _integer(*match.groups())
        if number is not None:
            return number
    if _FLOAT.fullmatch(digits):
        return _number(float(digits), text)
    if match := _SIGNED_BINARY.fullmatch(digits):
        number = int(match[1], 2)
        return number if -(2**63) <= number < 2**63 else text
    return text


def _integer(sign: str, *digits: str | None) -> int | float | None:
    """Return an integer; a float if it exceeds 63 bits, None if Go has no suitable type."""
    if len(digits[-1] or "") > _DIGITS_MAX:
        return None
    number = next(
        int(group, base) for group, base in zip(digits, (16, 2, 8, 10), strict=True) if group
    )
    if sign == "-":
        return -number if number <= 2**63 else None
    if number < 2**63:
        return number
    return float(number) if number < 2**64 and not sign else None


def _number(value: float, text: str) -> int | float | str:
    """Return the value of a float after a conversion to JSON; the text if it is too large."""
    if isinf(value):
        return text
    return int(value) if value.is_integer() and abs(value) < 2**63 else value


def resolve_tagged(tag: str, text: str) -> Any:
    """Return the value of a scalar with a standard tag such as ``!!int``.

    Raises:
        Infinite: as `resolve_plain` does.
        ValueError: the text does not match the tag.
    """
    if tag == "timestamp":
        return text
    value = resolve_plain(text)
    right = {
        "int": isinstance(value, int) and not isinstance(value, bool),
        "float": isinstance(value, int | float) and not isinstance(value, bool),
        "bool": isinstance(value, bool),
        "null": value is None,
    }
    if not right.get(tag, True):
        raise ValueError(f"the value is not of the type !!{tag}")
    return value


def key_text(text: str) -> str:
    """Return a key as Go's tools convert it: ``0x10`` becomes ``16``.

    Raises:
        ValueError: the key is null.
    """
    if text in _INFINITE:
        return _INFINITE[text]
    value = resolve_plain(text)
    if value is None:
        raise ValueError("a key is null")
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str):
        return value
    is_float = isinstance(value, float) or not _INTEGER.fullmatch(text.replace("_", ""))
    return _short_float(float(value)) if is_float else str(value)


def _short_float(value: float) -> str:
    """Return a 32-bit float with the fewest digits that identify it."""
    try:
        (short,) = struct.unpack("f", struct.pack("f", value))
    except OverflowError:
        short = inf if value > 0 else -inf
    if isinf(short):
        return ".inf" if short > 0 else "-.inf"
    digits = next(
        text
        for precision in range(9)
        if struct.unpack("f", struct.pack("f", float(text := f"{short:.{precision}e}")))[0] == short
    )
    mantissa, _, exponent = digits.partition("e")
    if -4 <= int(exponent) < 6:
        places = max(0, len(mantissa.partition(".")[2]) - int(exponent))
        return f"{float(digits):.{places}f}"
    return f"{mantissa}e{int(exponent):+03d}"


DEPTH_MAX: Final = 100
VALUES_MAX: Final = 500_000
"""The maximum number of values that aliases may add to a file."""


Path = tuple[str | int, ...]
"""The path of a value: keys and indices, from the root on."""


class MalformedDocument(KactorsError, ValueError):
    """A text is not valid YAML or JSON.

    Attributes:
        problem: the description of the error, with a remedy and the column, if that is known. It
            never quotes a value, which may be a secret.
        line: where, from 1.
    """

    def __init__(self, problem: str, line: int = 1, column: int = 0) -> None:
        problem += f" (column {column})" if column else ""
        super().__init__(f"line {line}: {problem}")
        self.problem = problem
        self.line = line


@classes.frozen
class Document:
    """One document of a file.

    Attributes:
        value: mappings with text as keys, lists, text, numbers, truth values, None.
        line: the number of its first line, from 1.
        lines: the line of each value, or of its key; only for YAML.
        aliased: the number of values that aliases have added to it.
    """

    value: Any
    line: int = 1
    lines: Mapping[Path, int] = attrs.field(factory=dict, repr=False)
    aliased: int = attrs.field(default=0, repr=False, eq=False)
