"""The verdict of the harness's Python functions, as exceptions and Python warnings."""

import warnings
from collections.abc import Iterable

import attrs

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, judge
from kactors.testing.raft.errors import HarnessError, NotChecked
from kactors.testing.raft.schedules.schedule import accepted_ids
from kactors.testing.sweeps.caller import Caller, MissingEvidence


class Inconclusive(HarnessError, MissingEvidence):
    """A test has not passed, because evidence is missing or there is a gap in what it tested."""


def with_pytests(accepted: Iterable[str] = ()) -> tuple[str, ...]:
    """Return accepted ids together with those of ``--kactors-accept``, if pytest runs a test."""
    return (*accepted_ids(accepted), *(rule.value for rule in Caller.current().acceptance.rules))


def conclude(
    remarks: Iterable[Notice],
    evidence: Iterable[Evidence] = (),
    accepted: Iterable[str] = (),
    findings: Iterable[Notice] = (),
) -> None:
    """Judge some runs, and give their warnings to the caller of the calling function.

    Args:
        findings: their violations. The calling function reports those that are not accepted.

    Raises:
        Inconclusive: all findings are accepted, but evidence is missing or there is a gap.
    """
    __tracebackhide__ = True
    caller = Caller.current()
    judgement = judge(
        Coverage(limits=tuple(remarks)).requiring(*evidence),
        findings=findings,
        acceptance=Acceptance.of(with_pytests(accepted)),
        strict=caller.is_strict,
        reports_unused=False,
    )
    if judgement.verdict == "inconclusive":
        raise Inconclusive(judgement)
    # So that pytest lists what is accepted.
    caller.on_verdict(attrs.evolve(judgement, verdict="held", warnings=(), findings=()))
    for remark in judgement.warnings:
        if remark.code != "missing-evidence":  # which is to be expected after a violation
            warnings.warn(NotChecked(remark), stacklevel=3)
