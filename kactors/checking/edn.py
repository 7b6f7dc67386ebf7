"""A parser for EDN, the data notation of Clojure, in which Jepsen writes its histories.

Keywords become text without their colon, vectors and lists become tuples, sets frozen sets.

Example:
    >>> parse_edn("{:type :ok, :value [[:r 3 nil] [:append 3 1]]}")
    {'type': 'ok', 'value': (('r', 3, None), ('append', 3, 1))}
"""

import re
from math import inf, nan
from typing import Any, Final

from kactors.errors import KactorsError

_SKIPPED: Final = re.compile(r"(?:[\s,]+|;[^\n]*)*")
_ATOM: Final = re.compile(r"\\[^\w\s]|[^\s,;()\[\]{}\"]+")
_STRING: Final = re.compile(r'"((?:[^"\\]|\\.)*)"', re.DOTALL)
_INTEGER: Final = re.compile(r"[-+]?\d+N?")
_CONSTANTS: Final = {
    "nil": None,
    "true": True,
    "false": False,
    "##Inf": inf,
    "##-Inf": -inf,
    "##NaN": nan,
}
_CLOSING: Final = {"(": ")", "[": "]", "{": "}", "#{": "}"}
_ESCAPE: Final = re.compile(r"((?:\\u[0-9a-fA-F]{4})+)|\\(.)")
_ESCAPES: Final = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f"}
_DEPTH_MAX: Final = 100


class MalformedEdn(KactorsError, ValueError):
    """A text is not valid EDN."""


def parse_edn(text: str) -> Any:
    """Parse a text with a single EDN value.

    Raises:
        MalformedEdn: the text is malformed, or contains several values.
    """
    value, end = parse_some_edn(text, 0)
    end = _skip_whitespace(text, end)
    if end < len(text):
        raise MalformedEdn(f"after the value there is {text[end : end + 20]!r}")
    return value


def parse_some_edn(text: str, offset: int) -> tuple[Any, int]:
    """Parse the value that begins at position ``offset``; return it and the position of its end.

    Raises:
        MalformedEdn: there is no valid value.
    """
    return _parse_value(text, offset, 0)


def _skip_whitespace(text: str, offset: int, depth: int = 0) -> int:
    """Return the position after whitespace, comments and discarded values."""
    if depth > _DEPTH_MAX:
        raise MalformedEdn(f"values are nested more than {_DEPTH_MAX} deep")
    while (match := _SKIPPED.match(text, offset)) and text.startswith("#_", match.end()):
        _, offset = _parse_value(text, match.end() + 2, depth + 1)
    return offset if match is None else match.end()


def _unescaped(escape: re.Match[str]) -> str:
    if escape[1]:
        return bytes.fromhex(escape[1].replace("\\u", "")).decode("utf-16-be", "backslashreplace")
    return _ESCAPES.get(escape[2], escape[2])


def _parse_value(text: str, offset: int, depth: int) -> tuple[Any, int]:
    offset = _skip_whitespace(text, offset, depth)
    if offset >= len(text):
        raise MalformedEdn("the text ends too early")
    opening = "#{" if text.startswith("#{", offset) else text[offset]
    if opening in _CLOSING:
        return _parse_collection(text, offset + len(opening), opening, depth)
    if opening == '"':
        match = _STRING.match(text, offset)
        if match is None:
            raise MalformedEdn("a string has no end")
        return _ESCAPE.sub(_unescaped, match[1]), match.end()
    match = _ATOM.match(text, offset)
    if match is None:
        raise MalformedEdn(f"{opening!r} stands where a value is expected")
    if opening == "#" and match[0] not in _CONSTANTS:  # a tag, such as that of a record
        return _parse_value(text, match.end(), depth + 1)
    return _parse_atom(match[0]), match.end()


def _parse_collection(text: str, offset: int, opening: str, depth: int) -> tuple[Any, int]:
    items = []
    while True:
        offset = _skip_whitespace(text, offset, depth)
        if text.startswith(_CLOSING[opening], offset):
            break
        item, offset = _parse_value(text, offset, depth + 1)
        items.append(item)
    if opening == "{":
        if len(items) % 2:
            raise MalformedEdn("a map has a key without a value")
        return dict(zip(map(plain, items[::2]), items[1::2], strict=True)), offset + 1
    return (frozenset(map(plain, items)) if opening == "#{" else tuple(items)), offset + 1


def plain(value: Any) -> Any:
    """Convert a JSON or EDN value to a hashable one: lists become tuples."""
    if isinstance(value, list | tuple):
        return tuple(plain(item) for item in value)
    if isinstance(value, set | frozenset):
        return frozenset(sorted(map(plain, value), key=repr))  # equal sets then have one repr
    if isinstance(value, float) and value.is_integer():
        return int(value)
    if isinstance(value, dict):
        return tuple(sorted(((str(key), plain(item)) for key, item in value.items()), key=repr))
    return value


def _parse_atom(text: str) -> Any:
    if text in _CONSTANTS:
        return _CONSTANTS[text]
    if text[0] == ":":
        return text[1:]
    if _INTEGER.fullmatch(text):
        return int(text.removesuffix("N"))
    try:
        return float(text.removesuffix("M"))
    except ValueError:
        return text.removeprefix("\\")
