"""The findings and the warnings that a user has accepted with ``--accept`` or its aliases."""

from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from shlex import quote
from typing import Final, Literal, Self

from kactors.console.search_options import AcceptFile
from kactors.evidence.notice import Notice
from kactors.interpreter import classes

Kind = Literal["finding", "warning"]


@classes.frozen
class Rule:
    """One value of ``--accept``: an id, a pattern of ids with ``*``, or a code.

    Attributes:
        origin: the option that has given it, or its file and line.
    """

    value: str
    origin: str = "--accept"

    #: The kind of notice that it is meant to match, for the warning that it does not.
    noun = "finding or warning"

    def matches(self, notice: Notice, kind: Kind) -> bool:
        """Return whether this accepts a finding or a warning."""
        del kind
        return self.value == notice.code or fnmatchcase(notice.id, self.value)


@classes.frozen
class WarningText(Rule):
    """One value of ``--accept-warning``: a part of the text of warnings."""

    origin: str = "--accept-warning"
    noun = "warning"

    def matches(self, notice: Notice, kind: Kind) -> bool:
        """Return whether a warning has this text."""
        if notice.code == "unused-accept":  # which quotes this very text
            return False
        return kind == "warning" and bool(self.value.strip()) and has_text(notice, self.value)


@classes.frozen
class Acceptance:
    """All that a user has accepted."""

    rules: tuple[Rule, ...] = ()

    @classmethod
    def of(cls, ids: Iterable[str] = (), files: Iterable[AcceptFile] = ()) -> Self:
        """Return the rules of ``--accept`` and ``--accept-file``."""
        entries = [Rule(value, origin) for file in files for value, origin in file.entries]
        return cls((*map(Rule, ids), *entries))

    def plus(self, rules: Iterable[Rule]) -> Self:
        """Return an acceptance with further rules."""
        return type(self)((*self.rules, *rules))

    def accepts(self, notice: Notice, kind: Kind = "finding") -> bool:
        """Return whether any rule accepts a finding or a warning."""
        return any(rule.matches(notice, kind) for rule in self.rules)

    def unused(self, findings: Sequence[Notice], warnings: Sequence[Notice]) -> list[Notice]:
        """Return a warning for each rule that matches none of the findings and the warnings."""
        unused = []
        for rule in self.rules:
            # Its own warning would otherwise be the only one that such a rule accepts.
            if rule.value.startswith("unused-accept"):
                continue
            if any(rule.matches(finding, "finding") for finding in findings):
                continue
            if not any(rule.matches(warning, "warning") for warning in warnings):
                given = f"{rule.origin} {quote(rule.value)}"
                text = f"{given} matches no {rule.noun}; correct or remove it"
                unused.append(Notice("unused-accept", text, value=rule.value))
        return unused


NOTHING_ACCEPTED: Final = Acceptance()


def has_text(message: str, text: str) -> bool:
    """Return whether a message contains a text in any case, however a terminal has wrapped it."""
    return " ".join(text.casefold().split()) in " ".join(message.casefold().split())
