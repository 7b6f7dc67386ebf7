"""Prints values as Go's package ``fmt`` does.

Where Go writes a complaint such as ``%!d(string=a)`` into its output, these functions raise
`ValueError`, because no valid object would come of it.
"""

import math
import re
from typing import Any, Final

from kactors.api.go_text import number_text, printed, quoted

_DIRECTIVE: Final = re.compile(
    r"%(?P<flags>[-+# 0]*)(?P<width>\*|\d*)(?:\.(?P<precision>\*|\d*))?"
    r"(?:\[(?P<index>\d+)\])?(?P<verb>.?)",
    re.DOTALL,
)
_WIDTH_MAX: Final = 1_000_000
_TYPES: Final[dict[type, str]] = {
    bool: "bool",
    dict: "map[string]interface {}",
    float: "float64",
    int: "int",
    list: "[]interface {}",
    str: "string",
}
_PREFIXES: Final = {"b": "0b", "o": "0", "x": "0x", "X": "0X"}


def sprint(*values: object) -> str:
    """Join values, with a space between two of which neither is a string."""
    pieces = []
    for index, value in enumerate(values):
        if index and not isinstance(value, str) and not isinstance(values[index - 1], str):
            pieces.append(" ")
        pieces.append(printed(value))
    return "".join(pieces)


def sprintf(pattern: str, *values: Any) -> str:
    """Format values.

    Raises:
        ValueError: the values do not fit the pattern.
    """
    position, is_indexed = 0, False

    def take() -> Any:
        nonlocal position
        if not 0 <= position < len(values):
            raise ValueError("the format needs more values")
        position += 1
        return values[position - 1]

    def size(text: str) -> int:
        number: int = take() if text == "*" else int(text or 0)
        if abs(number) > _WIDTH_MAX:
            raise ValueError("a width or precision is too large")
        return number

    def replace(match: re.Match[str]) -> str:
        nonlocal position, is_indexed
        if match["verb"] == "%":
            return "%"
        width = size(match["width"])
        precision = None if match["precision"] is None else size(match["precision"])
        if match["index"]:
            position, is_indexed = int(match["index"]) - 1, True
        flags = match["flags"] + ("-" if width < 0 else "")
        return _formatted(take(), match["verb"], flags, abs(width), precision)

    text = _DIRECTIVE.sub(replace, pattern)
    if position < len(values) and not is_indexed:
        raise ValueError("the format does not use all values")
    return text


def _formatted(value: Any, verb: str, flags: str, width: int, precision: int | None) -> str:
    def of_item(item: object) -> str:
        return _formatted(item, verb, flags, width, precision)

    if verb == "v" and "#" in flags:
        raise ValueError("%#v is not supported: use JSON")
    sign = ""
    if verb == "T":
        text = _TYPES.get(type(value), "<nil>")
    elif isinstance(value, list):
        return f"[{' '.join(map(of_item, value))}]"
    elif isinstance(value, dict):
        pairs = (f"{of_item(key)}:{of_item(value[key])}" for key in sorted(value, key=str))
        return f"map[{' '.join(pairs)}]"
    elif isinstance(value, str):
        text = _string(value[:precision], verb)
    elif value is None or isinstance(value, bool):
        if verb != "v" and (verb != "t" or value is None):
            raise ValueError(f"%{verb} cannot print {printed(value)}")
        text = printed(value)
    elif verb in {"c", "q", "U"}:
        character = chr(value)
        literal = "'\\''" if character == "'" else f"'{quoted(character)[1:-1]}'"
        text = {"c": character, "q": literal, "U": f"U+{value:04X}"}[verb]
    else:
        sign = _sign_of(value, verb, flags)
        text = _digits(abs(value), verb, flags, precision)
        if isinstance(value, int) and precision is not None and verb not in "eEfFgG":
            flags = flags.replace("0", "")
    if "-" in flags:
        return (sign + text).ljust(width)
    return sign + text.rjust(width - len(sign), "0") if "0" in flags else (sign + text).rjust(width)


def _digits(number: float, verb: str, flags: str, precision: int | None) -> str:
    """Return a number that is not negative, without padding."""
    if isinstance(number, int) and verb in {"v", "d", "b", "o", "O", "x", "X"}:
        digits = format(number, {"v": "d", "O": "o"}.get(verb, verb)).zfill(precision or 0)
        prefix = "0o" if verb == "O" else _PREFIXES.get(verb, "") if "#" in flags else ""
        return prefix + digits
    if verb in {"v", "g", "G"} and precision is None:
        text = number_text(float(number))
        return text.upper() if verb == "G" else text
    if verb not in {"v", "e", "E", "f", "F", "g", "G"}:
        raise ValueError(f"%{verb} cannot print {printed(number)}")
    return format(number, f".{6 if precision is None else precision}{verb.replace('v', 'g')}")


def _string(text: str, verb: str) -> str:
    if verb in {"s", "v"}:
        return text
    if verb in {"x", "X"}:
        return text.encode().hex() if verb == "x" else text.encode().hex().upper()
    if verb != "q":
        raise ValueError(f"%{verb} cannot print a string")
    return quoted(text)


def _sign_of(value: float, verb: str, flags: str) -> str:
    """Return what Go writes before the digits of a number."""
    if math.copysign(1, value) < 0:
        return "-"
    if "+" in flags and verb != "v":
        return "+"
    return " " if " " in flags else ""
