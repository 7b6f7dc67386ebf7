"""Findings and warnings as values: a stable code, fields and a text (ADR 53)."""

import re
from collections.abc import Callable, Iterable
from functools import partial
from hashlib import sha256
from typing import Any, Final, Self

#: An id has only characters that need no quotes in a shell. Colons separate its parts.
_UNFIT: Final = re.compile(r"[^A-Za-z0-9_./@=+-]+")
_PART_LENGTH_MAX: Final = 60
_WORDS_MAX: Final = 14
_LENGTH_MAX: Final = 1000
#: Values in quotes or brackets, and the end of a shortened list.
_VALUES: Final = re.compile(r"""(?<!\w)b?('[^']*'|"[^"]*")|\[.*\]|\{.*\}|<.*>|and [\d,]+ more""")
_WORD: Final = re.compile(r"[^\W\d]+(?:['-][^\W\d]+)*")


class Notice(str):
    """A finding or a warning.

    It is a string, its text, because programs read warnings as strings. The methods of `str` return
    plain strings, so change a text with `reworded`.

    Attributes:
        code: the kind of finding or warning, such as ``fault-never-started``.
        fields: what tells two causes with this code apart, such as the name of a goal. They never
            hold what differs between the runs of one cause: a seed, a time, a count or a line.

    Example:
        >>> Notice("goal-violated", "at 12 s, no pod was ready", goal="web is up").id
        'goal-violated:web-is-up'
    """

    __slots__ = ("code", "fields")

    code: str
    fields: dict[str, str]

    def __new__(cls, code: str, text: str, /, **fields: object) -> Self:
        """Create a notice; the values of its fields are converted to strings."""
        notice = super().__new__(cls, text)
        notice.code = code
        notice.fields = {name: str(value) for name, value in fields.items()}
        return notice

    def __reduce__(self) -> tuple[Any, ...]:
        return partial(Notice, **self.fields), (self.code, str(self))

    @property
    def id(self) -> str:
        """The name of the cause for ``--accept``: the code and the values of the fields."""
        parts = [_id_part(value) for value in self.fields.values()]
        # One part stays even if it is empty, because a bare code accepts all of its causes.
        while len(parts) > 1 and not parts[-1]:
            parts.pop()
        return ":".join((self.code, *parts))

    @property
    def with_id(self) -> str:
        """The text for people, with the id at the end of its first line."""
        first, newline, details = self.partition("\n")
        return f"{first} [{self.id}]{newline}{details}"

    def reworded(self, text: str) -> "Notice":
        """Return the same finding or warning with another text."""
        return Notice(self.code, text, **self.fields)

    def within(self, **scope: object) -> "Notice":
        """Return the notice with further fields before its own, such as the name of its test."""
        return Notice(self.code, self, **(scope | self.fields))

    def masked(self, mask: Callable[[str], str]) -> "Notice":
        """Return the notice with a function that hides Secrets applied to its text and fields."""
        fields = {name: mask(value) for name, value in self.fields.items()}
        return Notice(self.code, mask(self), **fields)

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object; see the manual."""
        return {"id": self.id, "code": self.code, "fields": self.fields, "text": str(self)}

    @classmethod
    def from_json(cls, document: dict[str, Any]) -> "Notice":
        """Return the notice of an object that `as_json` has returned."""
        return Notice(document["code"], document["text"], **document["fields"])


def _id_part(value: str) -> str:
    """Return a field's value for an id; a digest stands for whatever has to be left out."""
    part = "-".join(value.split())
    if len(part) <= _PART_LENGTH_MAX and not _UNFIT.search(part):
        return part
    words = "-".join(_UNFIT.sub(" ", value).split())
    return f"{words[:_PART_LENGTH_MAX]}-{short_digest(value)}".lstrip("-")


def short_digest(text: str) -> str:
    """Return six hexadecimal digits that stand for a text in an id."""
    return sha256(text.encode(errors="backslashreplace")).hexdigest()[:6]


def joint_fields(causes: Iterable[dict[str, str]]) -> dict[str, str]:
    """Return the fields for causes that are raised as one, so that no accepted one hides others."""
    first, *others = sorted({tuple(fields.items()) for fields in causes})
    return dict(first, others=short_digest(repr(others))) if others else dict(first)


def as_warning(text: str) -> Notice:
    """Return a warning from users' code, which may be a plain string, as a notice."""
    if isinstance(text, Notice):
        return text
    return Notice("custom-warning", text, message=without_details(text))


def as_finding(text: str, subject: str, signature: str) -> Notice:
    """Return a violation from users' code, which may be a plain string, as a notice."""
    if isinstance(text, Notice):
        return text
    return Notice("violation", text, subject=subject, signature=signature)


def without_details(message: str) -> str:
    """Return the first words of a message, without the names and values that differ between runs.

    Example:
        >>> without_details("order o-17 of 'ann' was charged 2 times: [4, 4]")
        'order of was charged times'
    """
    line = _VALUES.sub(" ", message[:_LENGTH_MAX].strip().partition("\n")[0])
    words = (word.strip(".,:;!?()") for word in line.split())
    return " ".join([word for word in words if _WORD.fullmatch(word)][:_WORDS_MAX])
