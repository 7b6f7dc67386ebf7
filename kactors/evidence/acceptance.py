"""The findings and the warnings that a user has accepted by their ids, as with ``--accept``."""

from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from shlex import quote
from typing import Final, Self

from kactors.console.search_options import AcceptFile
from kactors.evidence.notice import Notice
from kactors.interpreter import classes

_UNUSED: Final = "unused-accept"


@classes.frozen
class Rule:
    """One value of ``--accept``: an id, a pattern of ids with ``*``, or a code.

    Attributes:
        origin: the option that has given it, or its file and line.
    """

    value: str
    origin: str = "--accept"

    def matches(self, notice: Notice) -> bool:
        """Return whether this accepts a finding or a warning."""
        if notice.code == _UNUSED and notice.fields["value"] == self.value:
            # That id quotes this value, so `*port*` would hide that it matches nothing else.
            return fnmatchcase(notice.code, self.value)
        ids = (notice.id, notice.plain_id)
        return self.value == notice.code or any(fnmatchcase(one, self.value) for one in ids)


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

    def accepts(self, notice: Notice) -> bool:
        """Return whether any rule accepts a finding or a warning."""
        return any(rule.matches(notice) for rule in self.rules)

    def unused(self, findings: Sequence[Notice], warnings: Sequence[Notice]) -> list[Notice]:
        """Return a warning for each rule that matches none of the findings and the warnings."""
        unused = []
        for rule in self.rules:
            # Its own warning would otherwise be the only one that such a rule accepts.
            if rule.value.startswith(_UNUSED):
                continue
            if not any(map(rule.matches, (*findings, *warnings))):
                given = f"{rule.origin} {quote(rule.value)}"
                text = f"{given} matches no finding or warning; correct or remove it"
                unused.append(Notice("unused-accept", text, value=rule.value))
        return unused


NOTHING_ACCEPTED: Final = Acceptance()
