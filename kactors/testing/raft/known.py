"""Known failures: ``--known`` and ``known=`` accept findings by a part of their text."""

from collections.abc import Iterable

from kactors.checking.raft_violations import Violation
from kactors.evidence.acceptance import Acceptance, Kind, Rule, has_text
from kactors.evidence.notice import Notice
from kactors.interpreter import classes
from kactors.search.signatures import refined


@classes.frozen
class KnownText(Rule):
    """One value of ``--known``: a part of the `summary_of` a violation."""

    origin: str = "--known"
    noun = "failure"

    def matches(self, notice: Notice, kind: Kind) -> bool:
        """Return whether the summary of a violation has this text."""
        return kind == "finding" and has_text(notice, self.value)


def acceptance_of(accepted: Iterable[str], known: Iterable[str]) -> Acceptance:
    """Return the acceptance of some ids and texts."""
    return Acceptance.of(accepted).plus(map(KnownText, known))


def summary_of(violation: Violation) -> Notice:
    """Return a finding that has only the rule, or the name, place and message of the exception."""
    text = refined(violation.invariant, violation.place)
    if violation.is_exception:
        text += f" {violation.text}"
    return violation.finding.reworded(text)
