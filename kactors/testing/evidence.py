"""The evidence and the findings that the tests of Rafts, stores and Maelstrom's programs share."""

from collections.abc import Iterable
from typing import Any

from kactors.checking.linearizability import UNDECIDED
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Evidence
from kactors.search.signatures import refined
lazy from kactors.search.campaign import Campaign
lazy from kactors.search.subject_hunt import untested_faults


class AcceptingOutcome:
    """The base of outcomes with ``findings``, whose ``schedule`` has the ids that it accepts."""

    @property
    def accepted_findings(self: Any) -> tuple[Notice, ...]:
        """The violations that the schedule accepts."""
        return tuple(filter(Acceptance.of(self.schedule.accepted).accepts, self.findings))

    @property
    def new_findings(self: Any) -> list[Notice]:
        """The other violations."""
        # Two findings may have the same text, and so be equal, although their ids differ.
        accepts = Acceptance.of(self.schedule.accepted).accepts
        return [finding for finding in self.findings if not accepts(finding)]


def history_decided(undecided: int) -> Evidence:
    """Return the evidence that no part of a run's history was too hard to check."""
    is_decided = undecided == 0
    return Evidence("history-decided", UNDECIDED, is_decided, in_every_run=True, can_be_waived=True)


def history_limits(accepted: Iterable[Notice]) -> list[Notice]:
    """Return a warning if an accepted finding keeps a checker from judging all of a history."""
    checks = {finding.fields.get("check", finding.code) for finding in accepted}
    if not checks & {"linearizable", "not-linearizable", "isolation-anomaly"}:
        return []
    text = (
        "a history with an accepted violation cannot be checked in full, so it may have others: "
        "fix the accepted one to get the full check"
    )
    return [Notice("history-partly-checked", text)]


def named_without_effect(name: str, kind: str, *, case: str = "") -> Notice:
    """Return the gap of a fault that the user has named, with the class of which it consists."""
    text = (
        f"the fault {name} never had an effect, so it was not tested: "
        "make more or longer runs, or leave it out"
    )
    return Notice("fault-without-effect", text, case=case, fault=kind)


def drawn_without_effect(campaign: "Campaign") -> list[Notice]:
    """Return a warning for each class of faults without an effect, unless the runs report it."""
    reported = {remark.id for tested in campaign.coverage.values() for remark in tested.warnings}
    return [warning for warning in untested_faults(campaign) if warning.id not in reported]


def add_by_signature(findings: dict[str, Notice], signature: str, finding: Notice) -> None:
    """Keep the first finding with a signature; another cause gets a longer one, so it stays."""
    if findings.setdefault(signature, finding).id != finding.id:
        findings.setdefault(refined(signature, finding.id), finding)
