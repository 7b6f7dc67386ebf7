"""Replaces known values in a text, however a program has escaped or encoded them.

Example:
    >>> redactor = Redactor()
    >>> redactor.hide("hunter2", "DB_PASSWORD")
    >>> redactor.mask("login with aHVudGVyMg== failed, and --password=other too")
    'login with <redacted DB_PASSWORD> failed, and --password=<redacted> too'
"""

import json
import re
from base64 import b64encode
from bisect import bisect_left
from collections.abc import Iterator
from html import escape
from string import ascii_lowercase, digits
from typing import Final
from urllib.parse import quote, quote_plus

from kactors.console.redaction.passwords import REDACTED, password_spans, without_passwords

#: In free text, shorter values would match by accident.
LENGTH_MIN: Final = 6
#: Up to this number of spellings, searching a text for each is faster than walking through it.
_FEW: Final = 200
_MASKED: Final = re.compile(r"(<redacted[^<>]*>)")
#: The characters that Go escapes in JSON, and Python does not.
_AS_IN_GO: Final = {ord(letter): f"\\u{ord(letter):04x}" for letter in "<>&\u2028\u2029"}
_IN_NAMES: Final = f"{ascii_lowercase}{digits}-"
_NAME_MAX: Final = 253

type _Replacements = list[tuple[int, int, str]]
"""The start, the end and the new text of parts of a text, in their order."""


class Redactor:
    """Replaces the values that it knows by their names, and other passwords by their syntax.

    Attributes:
        public: names that stay visible even if a secret has the same value, such as ``postgres``.
    """

    def __init__(self) -> None:
        # The name of each spelling of a value, by the spelling's beginning. A regular expression
        # would have to be compiled again for each Secret, and would slow down with their number.
        self._names: dict[str, dict[str, str]] = {}
        self.public: set[str] = set()

    def hide(self, value: str, name: str) -> None:
        """Replace a value by its name from now on, unless it is too short to be recognized."""
        for spelling in _spellings(value) if len(value) >= LENGTH_MIN else ():
            for form in (spelling, spelling.replace("\\", "")):
                if len(form) >= LENGTH_MIN:
                    self._names.setdefault(form[:LENGTH_MIN], {}).setdefault(form, name)

    def mask(self, text: str) -> str:
        """Return a text without the known values, and without other passwords."""
        if replacements := self._known_in(text):
            # A known value may be the word that gives a password away, such as a program's name.
            for start, end in password_spans(text):
                _add_unless_covered(replacements, start, end, REDACTED)
            text = _replaced(text, replacements)
        return without_passwords(text)

    def _known_in(self, text: str) -> _Replacements:
        """Return the places of known values in a text, outside of what is redacted already."""
        replacements: _Replacements = []
        # Each further quoting only adds backslashes, so a search without them finds any depth.
        # The second search is for values that are too short without their own backslashes.
        for ignored in ("\\", "") if "\\" in text else ("",):
            if self._may_have_value(text.replace(ignored, "")):
                offset = 0
                for number, part in enumerate(_MASKED.split(text)):
                    found = () if number % 2 else self._occurrences(part, ignored)
                    for start, end, name in found:
                        mask = f"<redacted {name}>"
                        _add_unless_covered(replacements, offset + start, offset + end, mask)
                    offset += len(part)
        return replacements

    def _may_have_value(self, text: str) -> bool:
        return len(self._names) > _FEW or any(beginning in text for beginning in self._names)

    def _occurrences(self, text: str, ignored: str) -> Iterator[tuple[int, int, str]]:
        """Yield the start, the end and the name of each known value in a text."""
        done, bare = 0, text.replace(ignored, "")
        places = [0, *(end for end, letter in enumerate(text, 1) if letter != ignored)]
        for index, start in enumerate(places):
            names = self._names.get(bare[index : index + LENGTH_MIN])
            if names and start >= done:
                matches = (spelling for spelling in names if bare.startswith(spelling, index))
                longest = max(matches, key=len, default="")
                end = places[index + len(longest)]
                if longest and not self._is_public(text, start, end):
                    yield start, end, names[longest]
                    done = end

    def _is_public(self, text: str, start: int, end: int) -> bool:
        """Return whether a value in a text is a name, or only a part of a name or of a number."""
        value = text[start:end]
        before = text[max(0, start - _NAME_MAX) : start]
        before = before[len(before.rstrip(_IN_NAMES)) :]
        after = text[end : end + _NAME_MAX]
        after = after[: len(after) - len(after.lstrip(_IN_NAMES))]
        if not value.strip(f"{digits}.") and (before[-1:].isdigit() or after[:1].isdigit()):
            return True
        return not self.public.isdisjoint((value, before + value + after))


def _add_unless_covered(replacements: _Replacements, start: int, end: int, mask: str) -> None:
    """Insert a replacement in its order, unless it overlaps another."""
    index = bisect_left(replacements, (start,))
    follows_previous = index == 0 or replacements[index - 1][1] <= start
    precedes_next = index == len(replacements) or end <= replacements[index][0]
    if follows_previous and precedes_next:
        replacements.insert(index, (start, end, mask))


def _replaced(text: str, replacements: _Replacements) -> str:
    pieces, done = list[str](), 0
    for start, end, mask in replacements:
        pieces += (text[done:start], mask)
        done = end
    return "".join((*pieces, text[done:]))


def _spellings(value: str) -> Iterator[str]:
    """Yield a value as programs print it: plain, encoded and escaped."""
    data = value.encode(errors="replace")
    in_json = json.dumps(value)[1:-1]
    yield from (value, repr(value)[1:-1], repr(data)[2:-1], in_json, escape(value))
    yield from (quote(data, safe=""), quote(data), quote_plus(data), b64encode(data).decode())
    for quoted in (value, in_json):  # quoted by Go, or by Python and then by Go
        yield json.dumps(quoted, ensure_ascii=False)[1:-1].translate(_AS_IN_GO)
    # Inside of a longer text in base64, such as USER:PASSWORD, only whole groups recur.
    for offset in range(3):
        groups = data[offset : len(data) - (len(data) - offset) % 3]
        if len(groups) >= LENGTH_MIN:
            yield b64encode(groups).decode()
