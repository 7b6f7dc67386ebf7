"""Findings, gaps and warnings, each with a text for people and a stable id for programs.

All three are a `Notice`, which has a *code* for what has happened, *fields* for its cause, and a
text. `kactors.evidence.kinds` gives the kind of each code. The code and the values of the fields
form the *id* of a notice, such as ``goal-violated:web-is-up``.

A failure that occurs with many seeds has one cause, so it must have one id, although its texts
differ. Reports group notices by id, and ``--accept ID`` marks a cause as known, so that it does not
fail a command. Users store ids in their files, so codes and fields must not change between
releases. Texts may change. docs/reference/codes.md lists the codes, and ADR 53 has the reasons.
"""

import re
from collections.abc import Callable, Iterable
from functools import partial
from hashlib import sha256
from typing import Any, Final, Self

from kactors.console.redaction.known import redact
from kactors.evidence.kinds import KINDS, Kind

#: An id has only characters that need no quotes in a shell. Colons separate its parts.
_NOT_ALLOWED_IN_ID: Final = re.compile(r"[^A-Za-z0-9_./@=+-]+")
_ID_PART_LENGTH_MAX: Final = 60

# The remaining constants are for `without_details`.
_WORDS_MAX: Final = 14
_SCANNED_LENGTH_MAX: Final = 1000
#: Values in quotes or brackets, and the end of a shortened list ("and 12 more").
_VALUES: Final = re.compile(r"""(?<!\w)b?('[^']*'|"[^"]*")|\[.*\]|\{.*\}|<.*>|and [\d,]+ more""")
#: A word without digits; it may have hyphens and apostrophes inside.
_WORD: Final = re.compile(r"[^\W\d]+(?:['-][^\W\d]+)*")


class Notice(str):
    """A finding, a gap or a warning.

    It is a string, its text, because programs read warnings as strings. The methods of `str` return
    plain strings, so change a text with `reworded`.

    Attributes:
        code: what has happened, such as ``fault-never-started``.
        case: which of its meanings the code has, if they differ in kind. It is no part of the id.
        fields: what tells two causes with this code apart, such as the name of a goal. They never
            hold what differs between the runs of one cause: a seed, a time, a count or a line.

    Example:
        >>> Notice("goal-violated", "at 12 s, no pod was ready", goal="web is up").id
        'goal-violated:web-is-up'
    """

    __slots__ = ("case", "code", "fields")

    code: str
    case: str
    fields: dict[str, str]

    def __new__(cls, code: str, text: str, /, *, case: str = "", **fields: object) -> Self:
        """Create a notice; the values of its fields are converted to strings."""
        notice = super().__new__(cls, text)
        notice.code = code
        notice.case = case
        notice.fields = {name: str(value) for name, value in fields.items()}
        return notice

    def __reduce__(self) -> tuple[Any, ...]:
        # `pickle` and `copy` pass only positional arguments, so the fields are bound beforehand.
        return partial(Notice, case=self.case, **self.fields), (self.code, str(self))

    @property
    def kind(self) -> Kind:
        """``finding``, ``gap`` or ``warning``; a code of your own is a warning."""
        return KINDS.get(f"{self.code}/{self.case}") or KINDS.get(self.code, "warning")

    @property
    def id(self) -> str:
        """The name of the cause for ``--accept``: the code and the redacted fields."""
        return self._id_of(map(redact, self.fields.values()))

    @property
    def plain_id(self) -> str:
        """The id without redaction, which stays the same when one of its words becomes a secret."""
        return self._id_of(self.fields.values())

    def _id_of(self, values: Iterable[str]) -> str:
        parts = [_id_part(value) for value in values]
        # Empty parts at the end are left out, but one stays: `--accept CODE` without a colon would
        # accept every cause with this code, and not only this one.
        while len(parts) > 1 and not parts[-1]:
            parts.pop()
        return ":".join((self.code, *parts))

    @property
    def with_id(self) -> str:
        """The text for people, with the id at the end of its first line."""
        first, newline, details = self.partition("\n")
        return f"{first} [{self.id}]{newline}{details}"

    @property
    def with_kind(self) -> str:
        """The text for people, between the kind and the id."""
        return f"{self.kind}: {self.with_id}"

    def reworded(self, text: str) -> "Notice":
        """Return the same notice with another text."""
        return Notice(self.code, text, case=self.case, **self.fields)

    def in_case(self, case: str) -> "Notice":
        """Return the notice as another case of its code."""
        return Notice(self.code, self, case=case, **self.fields)

    def within(self, **scope: object) -> "Notice":
        """Return the notice with further fields before its own, such as the name of its test."""
        return Notice(self.code, self, case=self.case, **(scope | self.fields))

    def masked(self, mask: Callable[[str], str]) -> "Notice":
        """Return the notice with a function that hides Secrets applied to its text and fields."""
        fields = {name: mask(value) for name, value in self.fields.items()}
        return Notice(self.code, mask(self), case=self.case, **fields)

    def as_json(self) -> dict[str, Any]:
        """Return the notice as it appears in the JSON output of commands."""
        document = {"id": self.id, "code": self.code, "fields": self.fields, "text": str(self)}
        return document | {"case": self.case} if self.case else document

    @classmethod
    def from_json(cls, document: dict[str, Any]) -> "Notice":
        """Return the notice of an object that `as_json` has returned."""
        case = document.get("case", "")
        return Notice(document["code"], document["text"], case=case, **document["fields"])


def _id_part(value: str) -> str:
    """Return a field's value as a part of an id, with hyphens instead of spaces.

    If characters have to be left out, a hash is appended, so that different values stay distinct.
    """
    part = "-".join(value.split())
    if len(part) <= _ID_PART_LENGTH_MAX and not _NOT_ALLOWED_IN_ID.search(part):
        return part
    words = "-".join(_NOT_ALLOWED_IN_ID.sub(" ", value).split())
    return f"{words[:_ID_PART_LENGTH_MAX]}-{short_digest(value)}".lstrip("-")


def short_digest(text: str) -> str:
    """Return six hexadecimal digits that stand for a text in an id."""
    return sha256(text.encode(errors="backslashreplace")).hexdigest()[:6]


def joint_fields(causes: Iterable[dict[str, str]]) -> dict[str, str]:
    """Return the fields of one notice that reports several causes, given the fields of each.

    These are the fields of the first cause in sorted order, and a hash of the other causes. Without
    that hash, accepting the first cause would also hide the others.
    """
    first, *others = sorted({tuple(fields.items()) for fields in causes})
    joint = dict(first)
    if others:
        joint["others"] = short_digest(repr(others))
    return joint


def as_warning(text: str) -> Notice:
    """Return a warning from users' code, which may be a plain string, as a notice."""
    if isinstance(text, Notice):
        return text
    return Notice("custom-warning", text, message=without_details(text))


def as_finding(text: str, subject: str, signature: str) -> Notice:
    """Return a violation from users' code, which may be a plain string, as a notice.

    Args:
        text: the description of the violation.
        subject: the name of the thing that was checked.
        signature: a short text that is the same for all violations with this cause.
    """
    if isinstance(text, Notice):
        return text
    return Notice("violation", text, subject=subject, signature=signature)


def without_details(message: str) -> str:
    """Return the first words of a message, without the names and values that differ between runs.

    Example:
        >>> without_details("order o-17 of 'ann' was charged 2 times: [4, 4]")
        'order of was charged times'
    """
    first_line = message[:_SCANNED_LENGTH_MAX].strip().partition("\n")[0]
    tokens = [token.strip(".,:;!?()") for token in _VALUES.sub(" ", first_line).split()]
    words = [token for token in tokens if _WORD.fullmatch(token)]
    return " ".join(words[:_WORDS_MAX])
