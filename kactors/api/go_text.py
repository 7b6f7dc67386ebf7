"""Values in messages, as Go prints them with ``%v``."""

import json
import math
import re
from decimal import Decimal
from typing import Any, Final

HEAD_TYPE: Final = (
    r'struct { APIVersion string "json:\"apiVersion,omitempty\""; '
    r'Kind string "json:\"kind,omitempty\"" }'
)
"""The type as which the kind and the version of an object are read."""


_UNSAFE_IN_HTML: Final = {ord(letter): f"\\u{ord(letter):04x}" for letter in "<>&\u2028\u2029"}
_ESCAPES: Final = dict(zip("\a\b\f\n\r\t\v", "abfnrtv", strict=True))


_NO_VALUE: Final = "looking for beginning of value"
_NO_KEY: Final = "looking for beginning of object key string"
_WHERE: Final = {
    "after document": "after top-level value",
    "expected ':'": "after object key",
    "expected ',' or '}'": "after object key:value pair",
    "expected ',' or ']'": "after array element",
    "expected a string key": _NO_KEY,
    "control character": "in string literal",
    "escaped sequence": "in string escape code",
}
"""Descriptions of a place by Go's reader of JSON, by the messages of ``orjson``."""


def printed(value: Any) -> str:
    """Return a value of JSON as Go prints it.

    Example:
        >>> printed({"b": [1, None], "a": True})
        'map[a:true b:[1 <nil>]]'
    """
    if isinstance(value, dict):
        return f"map[{' '.join(f'{key}:{printed(value[key])}' for key in sorted(value, key=str))}]"
    if isinstance(value, list):
        return f"[{' '.join(map(printed, value))}]"
    if value is None:
        return "<nil>"
    if isinstance(value, float):
        return number_text(value)
    return str(value).lower() if isinstance(value, bool) else str(value)


def literal(value: Any) -> str:
    """Return a value of JSON as Go's verb ``%#v`` prints it.

    Example:
        >>> literal({"b": None, "a": ["x", 1.5]})
        'map[string]interface {}{"a":[]interface {}{"x", 1.5}, "b":interface {}(nil)}'
    """
    if isinstance(value, dict):
        fields = (f"{quoted(key)}:{literal(value[key])}" for key in sorted(value))
        return f"map[string]interface {{}}{{{', '.join(fields)}}}"
    if isinstance(value, list):
        return f"[]interface {{}}{{{', '.join(map(literal, value))}}}"
    if value is None:
        return "interface {}(nil)"
    return quoted(value) if isinstance(value, str) else printed(value)


def json_text(value: Any, *, sort_keys: bool = False) -> str:
    r"""Return a value as Go writes it in JSON: without spaces, and safe within HTML.

    Args:
        sort_keys: sort keys as Go does with maps; fields of structures keep their order.

    Example:
        >>> print(json_text({"a": ["<b>", 1]}))
        {"a":["\u003cb\u003e",1]}
    """
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"), sort_keys=sort_keys)
    return text.translate(_UNSAFE_IN_HTML)


def json_fault(problem: json.JSONDecodeError) -> str:
    """Return the error message of Go's JSON parser for an error of ``orjson``."""
    text, position, why = problem.doc, problem.pos, problem.msg
    if position >= len(text.rstrip()) or "end of data" in why:
        return "unexpected end of JSON input"
    if literal := re.search("expected '(true|false|null)'", why):
        word = literal[1]
        known = max(size for size in range(len(word)) if text.startswith(word[:size], position))
        character = text[position + known :][:1] or " "
        return f"invalid character {character!r} in literal {word} (expecting {word[known]!r})"
    if "trailing comma" in why:
        character = text[position + 1 :].lstrip()[:1]
        return f"invalid character {character!r} {_NO_KEY if character == '}' else _NO_VALUE}"
    character = text[position + 1 if "escaped sequence" in why else position]
    after = next((words for begin, words in _WHERE.items() if begin in why), _NO_VALUE)
    return f"invalid character {character!r} {after}"


def number_text(value: float) -> str:
    """Return a floating-point number as Go prints it, with as many digits as it needs.

    Example:
        >>> number_text(1.0), number_text(0.1), number_text(1e21), number_text(1e-7)
        ('1', '0.1', '1e+21', '1e-07')
    """
    if not math.isfinite(value):
        return "NaN" if math.isnan(value) else f"{value:+}".replace("inf", "Inf")
    if not value or 1e-4 <= abs(value) < 1e6:
        return repr(value).removesuffix(".0")
    digits, _, exponent = f"{Decimal(repr(value)).normalize():e}".partition("e")
    return f"{digits}e{int(exponent):+03}"


def quoted(text: str) -> str:
    r"""Return a text as Go's ``%q`` prints it.

    Example:
        >>> print(quoted('a "b"\x07\x01'))
        "a \"b\"\a\x01"
    """
    if text.isprintable():
        return json.dumps(text, ensure_ascii=False)
    return f'"{"".join(map(_escape_character, text))}"'


def _escape_character(letter: str) -> str:
    if letter in _ESCAPES:
        return f"\\{_ESCAPES[letter]}"
    if letter.isprintable():
        return json.dumps(letter, ensure_ascii=False)[1:-1]
    code = ord(letter)
    return (
        f"\\x{code:02x}"
        if code < 0x80
        else f"\\u{code:04x}"
        if code < 1 << 16
        else f"\\U{code:08x}"
    )
