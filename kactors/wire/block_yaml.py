r"""A fast YAML reader for the block style with one value on each line, as programs write it.

`kactors.wire.documents` supports all of YAML. This parser only supports the output of ``kubectl get
-o yaml`` and similar programs, but is several times as fast. For anything unusual or invalid it
raises `UnusualYaml`, and the general parser is used. Both have the same result for all text that
this one accepts.

Example:
    >>> BlockReader().read(["labels:", "  app: web", "ports:", "- 80", "- 443"])
    {'labels': {'app': 'web'}, 'ports': [80, 443]}
"""

import re
from collections.abc import Sequence
from typing import Any, Final

from kactors.errors import KactorsError
from kactors.wire.documents import MalformedDocument, read_documents
from kactors.wire.plain_scalars import Infinite, resolve_plain

#: A key that means itself, unless it is a truth value or null.
_KEY: Final = re.compile(r"[A-Za-z$_][\w$./~-]*")
#: Plain values that begin with these are left to the other reader.
_INDICATORS: Final = frozenset("!&*|>%@`{}[],#?:")
_LITERALS: Final = {"|": "\n", "|-": ""}
_UNUSUAL_BREAK: Final = re.compile("[\r\x85\u2028\u2029]")
_KNOWN_MAX: Final = 100_000


class UnusualYaml(KactorsError, ValueError):
    """The text requires the general YAML reader."""


class BlockReader:
    """Reads documents, and caches the values of scalars."""

    def __init__(self) -> None:
        self._keys: set[str] = set()
        self._scalars: dict[str, Any] = {}
        self._lines: Sequence[str] = ()
        self._at = 0

    def read(self, lines: Sequence[str]) -> Any:
        """Return the value in some lines, which must not end with line breaks.

        Raises:
            UnusualYaml: there is more in it than blocks of simple values.
        """
        if not lines:
            raise UnusualYaml("there are no lines")
        if len(self._scalars) > _KNOWN_MAX:
            self._scalars.clear()
        self._lines, self._at = lines, 0
        try:
            value = self._block(_indentation(lines[0]))
        except RecursionError:
            raise UnusualYaml("values are nested very deep") from None
        if self._at != len(lines):
            raise UnusualYaml(f"line {self._at + 1} stands further to the left")
        return value

    def _block(self, indentation: int) -> Any:
        """Return the mapping or list that begins at the current line."""
        rest = self._lines[self._at][indentation:]
        if rest[:2] == "- ":
            return self._read_sequence(indentation)
        return self._mapping(indentation, rest)

    def _read_sequence(self, indentation: int) -> list[Any]:
        lines, items, inner = self._lines, [], indentation + 2
        while self._at < len(lines):
            line = lines[self._at]
            if line[indentation:inner] != "- " or line[:indentation].strip(" "):
                break
            rest = line[inner:]
            if rest[:1] in {" ", ""} or rest[:2] == "- ":
                raise UnusualYaml(f"line {self._at + 1} has a list in a list")
            if rest[0] not in "\"'{[" and (": " in rest or rest[-1] == ":"):
                items.append(self._mapping(inner, rest))
            else:
                self._at += 1
                items.append(self._value(rest, indentation))
        return items

    def _mapping(self, indentation: int, rest: str) -> dict[str, Any]:
        """Return a mapping, whose first line is ``rest`` if it follows a dash."""
        lines, keys = self._lines, self._keys
        mapping: dict[str, Any] = {}
        while True:
            key, colon, value = rest.partition(": ")
            if not colon:
                if rest[-1:] != ":":
                    raise UnusualYaml(f"line {self._at + 1} has no key")
                key = rest[:-1]
            if key not in keys:
                if not _KEY.fullmatch(key) or not isinstance(_plain_scalar(key), str):
                    raise UnusualYaml(f"line {self._at + 1} has an unusual key")
                keys.add(key)
            if key in mapping:
                raise UnusualYaml(f"line {self._at + 1} has a key for the second time")
            self._at += 1
            mapping[key] = self._value(value, indentation) if colon else self._nested(indentation)
            if self._at == len(lines):
                return mapping
            line = lines[self._at]
            rest = line[indentation:]
            if rest[:1] == " ":
                raise UnusualYaml(f"line {self._at + 1} stands where nothing is expected")
            if rest[:2] == "- " or line[:indentation].strip(" "):
                return mapping

    def _nested(self, indentation: int) -> Any:
        """Return the nested value of a key."""
        if self._at == len(self._lines):
            return None
        line = self._lines[self._at]
        inner = _indentation(line)
        if inner > indentation or (inner == indentation and line[inner : inner + 2] == "- "):
            return self._block(inner)
        return None

    def _value(self, text: str, indentation: int) -> Any:
        """Return the value after a key or dash, including its continuation lines."""
        if self._at < len(self._lines):
            beginning = self._lines[self._at][: indentation + 1]
            if not beginning or beginning.isspace():
                return self._long_value(text, indentation)
        scalars = self._scalars
        if text in scalars:
            return scalars[text]
        value = _scalar(text)
        if not isinstance(value, dict | list):
            scalars[text] = value
        return value

    def _long_value(self, text: str, indentation: int) -> Any:
        """Return a literal or folded value of several lines."""
        first = self._at
        while self._at < len(self._lines):
            beginning = self._lines[self._at][: indentation + 1]
            if beginning and not beginning.isspace():
                break
            self._at += 1
        parts = self._lines[first : self._at]
        if text[:1] in {"'", '"'}:
            return _quoted("\n".join([text, *parts]))
        inner = _indentation(parts[0])
        if inner <= indentation or any(
            part[:inner].strip(" ") or not part[inner:].strip() or _UNUSUAL_BREAK.search(part)
            for part in parts
        ):
            raise UnusualYaml(f"line {first + 1} begins text with unusual spaces")
        if text in _LITERALS:
            return "\n".join([part[inner:] for part in parts]) + _LITERALS[text]
        value = _scalar(" ".join([text.rstrip(" "), *[part.strip(" ") for part in parts]]))
        if not isinstance(value, str):
            raise UnusualYaml("a number goes on in the next line")
        return value


def _indentation(line: str) -> int:
    return len(line) - len(line.lstrip(" "))


def _scalar(text: str) -> Any:
    """Return the value of a plain or quoted scalar."""
    if _UNUSUAL_BREAK.search(text):
        raise UnusualYaml("a value has an unusual line break")
    first = text[:1]
    if first in {"'", '"'}:
        inner = text[1:-1]
        if text[-1] != first or len(text) < 2 or first in inner or "\\" in inner:
            return _quoted(text)
        return inner
    if text == "{}":
        return {}
    if text == "[]":
        return []
    if (
        not text
        or first in _INDICATORS
        or text[:2] == "- "
        or text in {"-", "---", "..."}
        or text != text.strip()
        or " #" in text
        or "\t" in text
        or ": " in text
        or text[-1] == ":"
    ):
        raise UnusualYaml(f"{text[:40]!r} is unusual")
    return _plain_scalar(text)


def _plain_scalar(text: str) -> Any:
    try:
        return resolve_plain(text)
    except Infinite as problem:
        raise UnusualYaml(f"{text!r} is no number") from problem


def _quoted(text: str) -> str:
    """Return the value of a quoted scalar."""
    try:
        values = [document.value for document in read_documents(text)]
    except MalformedDocument as problem:
        raise UnusualYaml(str(problem)) from problem
    if len(values) != 1 or not isinstance(values[0], str):
        raise UnusualYaml(f"{text[:40]!r} is no text alone")
    return values[0]
