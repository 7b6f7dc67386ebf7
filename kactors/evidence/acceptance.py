"""The findings and the warnings that a user has accepted with ``--accept`` or its aliases."""

from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase
from shlex import quote
from typing import Final, Literal, Self

from kactors import classes
from kactors.evidence.notice import Notice
from kactors.search_options import AcceptFile

Kind = Literal["finding", "warning"]


@classes.frozen
class Rule:
    """One value of ``--accept``: an id, a pattern of ids with ``*``, or a code.

    Attributes:
        origin: the option that has given it, or its file and line.
    """

    value: str
    origin: str = "--accept"

    #: What it is meant to match, for the warning that it does not.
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
                text = f"{rule.origin} {quote(rule.value)} matches no {rule.noun}"
                unused.append(Notice("unused-accept", text, value=rule.value))
        return unused


NOTHING_ACCEPTED: Final = Acceptance()


def has_text(message: str, text: str) -> bool:
    """Return whether a message contains a text in any case, however a terminal has wrapped it."""
    return " ".join(text.casefold().split()) in " ".join(message.casefold().split())


# TRANSITION: everything below goes when its last caller has.
from collections.abc import Mapping

#: The name of a workload, which is empty for any, and a cause.
Scope = tuple[str, str]


def parse_scope(text: str, causes: Sequence[str], error: type[Exception]) -> Scope:
    """Return the scope of ``[NAME:]CAUSE``; raise ``error`` if there is no such cause."""
    name, _, cause = map(str.strip, text.rpartition(":"))
    if cause not in causes:
        raise error(
            f"--accept {text}: there is no cause {cause!r}; give one of "
            f"{', '.join(get_close_matches(cause, causes) or causes)}, or accept a warning with "
            "--accept-warning"
        )
    return name, cause


def accepted_scopes(findings: set[Scope], scopes: dict[str, Scope]) -> tuple[set[Scope], list[str]]:
    """Return the findings that ``--accept`` accepts, and a warning about each unused text."""
    matches = {text: {f for f in findings if s in {f, ("", f[1])}} for text, s in scopes.items()}
    return set[Scope]().union(*matches.values()), unmatched("--accept", matches, "finding")


def accepted_warnings(warnings: Sequence[str], texts: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the warnings that ``--accept-warning`` accepts, and one about each unused text."""
    matches = {text: [w for w in warnings if text.strip() and has_text(w, text)] for text in texts}
    accepted = [w for w in warnings if any(w in matched for matched in matches.values())]
    return accepted, unmatched("--accept-warning", matches, "warning")


def unmatched(option: str, matches: Mapping[str, object], noun: str) -> list[str]:
    """Return a warning for each value of an option that has no matches."""
    return [f"{option} {quote(text)} matches no {noun}" for text in matches if not matches[text]]
