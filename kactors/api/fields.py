"""Field selectors: ``status.phase=Running,spec.nodeName!=node-1``.

Source: kubernetes apimachinery pkg/fields/selector.go.
"""

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from itertools import groupby
from operator import attrgetter

import attrs

from kactors.api.errors import MalformedSelector
from kactors.api.objects import Object
from kactors.interpreter import classes

_OPERATOR = re.compile("!=|==?")
#: Maximum length of a cached selector: thousands of longer ones would fill the memory.
_REMEMBERED_MAX = 4096

Getter = Callable[[Object], str]
"""Reads one field of an object as text; a missing field is empty."""


@classes.frozen
class FieldTerm:
    """An exact comparison of a field with a value.

    Attributes:
        field: the path, such as ``spec.nodeName``.
        value: the expected value.
        equal: whether the field must have the value, or must not have it.
    """

    field: str
    value: str
    equal: bool = True

    def __str__(self) -> str:
        escaped = self.value.replace("\\", "\\\\").replace(",", "\\,").replace("=", "\\=")
        return f"{self.field}{'=' if self.equal else '!='}{escaped}"


@classes.frozen
class FieldSelector:
    """A field selector: comparisons that must all be true."""

    terms: tuple[FieldTerm, ...] = ()
    #: For each field, its required values (more than one cannot match) and its forbidden ones.
    _fields: tuple[tuple[str, frozenset[str], frozenset[str]], ...] = attrs.field(
        init=False, eq=False, repr=False
    )

    @_fields.default
    def _terms_by_field(self) -> tuple[tuple[str, frozenset[str], frozenset[str]], ...]:
        by_field = attrgetter("field")
        grouped = []
        for field, terms in groupby(sorted(self.terms, key=by_field), by_field):
            values: tuple[set[str], set[str]] = (set(), set())
            for term in terms:
                values[not term.equal].add(term.value)
            grouped.append((field, frozenset(values[0]), frozenset(values[1])))
        return tuple(grouped)

    @classmethod
    def parse(cls, text: str) -> "FieldSelector":
        r"""Return the selector in ``text``; ``\``, ``,`` and ``=`` in a value are escaped.

        Raises:
            MalformedSelector: ``text`` is malformed.
        """
        return (
            _parse_selector(text)
            if len(text) <= _REMEMBERED_MAX
            else _parse_selector.__wrapped__(text)
        )

    @classmethod
    def of(cls, field: str, value: str) -> "FieldSelector":
        """Return the selector of one field with one value."""
        return cls((FieldTerm(field, value),))

    @property
    def everything(self) -> bool:
        """Return whether the selector matches every object."""
        return not self.terms

    def fields(self) -> tuple[str, ...]:
        """Return the fields that are compared, in their order."""
        return tuple(term.field for term in self.terms)

    def required_value(self, field: str) -> str | None:
        """Return the value that ``field`` must have; ``None`` if it may have several."""
        for term in self.terms:
            if term.field == field and term.equal:
                return term.value
        return None

    def matches(self, fields: Mapping[str, str]) -> bool:
        """Return whether the fields match all terms; a missing field is empty."""
        return self._matches_values(lambda field: fields.get(field, ""))

    def matches_object(self, obj: Object, getters: Mapping[str, Getter]) -> bool:
        """Return whether an object matches, reading only the fields that the selector names."""
        return self._matches_values(lambda field: getters[field](obj))

    def _matches_values(self, value_of: Callable[[str], str]) -> bool:
        for field, equal, unequal in self._fields:
            value = value_of(field)
            if value in unequal or (equal and (len(equal) > 1 or value not in equal)):
                return False
        return True

    def __str__(self) -> str:
        return ",".join(str(term) for term in self.terms)


EVERY_FIELD = FieldSelector()


@lru_cache(maxsize=4096)
def _parse_selector(text: str) -> FieldSelector:
    terms = (_parse_term(part, text) for part in _split(text) if part)
    return FieldSelector(tuple(term for term in terms if term.field or term.value))


def _split(text: str) -> list[str]:
    """Split at the commas that no backslash precedes."""
    if "\\" not in text:
        return text.split(",")
    parts, start, escaped = [], 0, False
    for index, character in enumerate(text):
        if escaped:
            escaped = False
        elif character == "\\":
            escaped = True
        elif character == ",":
            parts.append(text[start:index])
            start = index + 1
    return [*parts, text[start:]]


def _parse_term(part: str, selector: str) -> FieldTerm:
    if (operator := _OPERATOR.search(part)) is not None:
        value = _unescape(part[operator.end() :])
        return FieldTerm(part[: operator.start()], value, equal=operator[0] != "!=")
    raise MalformedSelector(f"invalid selector: '{selector}'; can't understand '{part}'")


def _unescape(value: str) -> str:
    unescaped: list[str] = []
    characters = iter(value)
    for character in characters:
        if character == "\\":
            following = next(characters, "")
            if following not in {"\\", ",", "="} or not following:
                raise MalformedSelector(
                    f"invalid field selector: invalid escape sequence: \\{following}"
                )
            unescaped.append(following)
        elif character in ",=":
            raise MalformedSelector(
                f"invalid field selector: unescaped character in value: {ord(character)}"
            )
        else:
            unescaped.append(character)
    return "".join(unescaped)
