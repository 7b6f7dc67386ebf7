"""`survives` runs a schedule, and raises an explanation if a property is violated."""

import inspect
import tempfile
import warnings
import zlib
from collections.abc import Iterable
from pathlib import Path

import attrs

from kactors.checking.raft_violations import Violation
from kactors.console.git_ignore import make_ignored_folder
from kactors.console.redaction.files import replace_report
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, Judgement, judge
from kactors.search.signatures import refined
from kactors.testing.raft.adapters.class_adapter import ClassRaft
from kactors.testing.raft.adapters.load import implementation_of
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Implementation, Testable
from kactors.testing.raft.checks.adapter_check import NOT_REPEATABLE
from kactors.testing.raft.errors import HarnessError, Inconclusive, NotChecked
from kactors.testing.raft.report.diagnosis import hint, repetitions
from kactors.testing.raft.report.diagram import draw
from kactors.testing.raft.report.transcript import transcript
from kactors.testing.raft.run import RaftOutcome, run, run_evidence
from kactors.testing.raft.schedules.schedule import Schedule, accepted_ids
from kactors.testing.raft.simulation.recorder import Recorder
from kactors.testing.raft.simulation.world import Conduct
from kactors.testing.sweeps.caller import Caller


class PropertyBroken(AssertionError):
    """A schedule violates a property of Raft: the implementation has a bug.

    Attributes:
        schedule: the schedule that reproduces the violation.
        violation: the violation.
        page: the space-time diagram; ``None`` if it could not be written.
    """

    def __init__(
        self, text: str, schedule: Schedule, violation: Violation, page: Path | None
    ) -> None:
        super().__init__(text)
        self.schedule = schedule
        self.violation = violation
        self.page = page


class NoViolation(HarnessError, AssertionError):
    """A schedule that is to be explained does not fail."""


def survives(
    schedule: Schedule,
    implementation: Testable = OURS,
    *,
    pages: Path | None = None,
    accepted: Iterable[str] = (),
) -> RaftOutcome:
    """Run ``schedule``, and return its outcome; raise `PropertyBroken` on a violation.

    What the run could not check becomes a warning of the category `NotChecked`.

    Args:
        schedule: the faults and settings.
        implementation: an adapter, a plain class, or a module that starts members.
        pages: the directory for the diagram of a failure; by default that for temporary files.
        accepted: ids of findings and warnings to accept, besides those in `Schedule.accepted`.

    Raises:
        PropertyBroken: a property does not hold.
        Inconclusive: the run has ended at a limit, or its history was too hard to check.
    """
    schedule = attrs.evolve(schedule, accepted=(*schedule.accepted, *with_pytests(accepted)))
    outcome = run(schedule, implementation)
    if outcome.violation is not None:
        raise explain(schedule, implementation, pages=pages)
    warn_of(outcome.limits, schedule.accepted)
    require(run_evidence(outcome), schedule.accepted, outcome.accepted_findings)
    return outcome


def with_pytests(accepted: Iterable[str] = ()) -> tuple[str, ...]:
    """Return accepted ids together with those of ``--kactors-accept``, if pytest runs a test."""
    return (*accepted_ids(accepted), *(rule.value for rule in Caller.current().acceptance.rules))


def _judge(coverage: Coverage, accepted: Iterable[str], passed_over: Iterable[Notice]) -> Judgement:
    """Return the verdict of runs without a violation, and let pytest list what is accepted."""
    acceptance = Acceptance.of(with_pytests(accepted))
    judgement = judge(coverage, findings=passed_over, acceptance=acceptance, reports_unused=False)
    Caller.current().on_verdict(attrs.evolve(judgement, reason="", warnings=()))
    return judgement


def require(
    evidence: Iterable[Evidence], accepted: Iterable[str] = (), passed_over: Iterable[Notice] = ()
) -> None:
    """Raise `Inconclusive` if evidence is missing, unless the id of that warning is accepted."""
    judgement = _judge(Coverage().requiring(*evidence), accepted, passed_over)
    if judgement.verdict != "held":
        ids = "".join(f" [{warning.id}]" for warning in judgement.warnings)
        raise Inconclusive(f"the test is inconclusive, because {judgement.reason}{ids}")


def warn_of(limits: Iterable[Notice], accepted: Iterable[str] = ()) -> None:
    """Warn the caller of the calling function of what was not checked, unless it is accepted."""
    for limit in _judge(Coverage(limits=tuple(limits)), accepted, ()).warnings:
        warnings.warn(NotChecked(limit), stacklevel=3)


def explain(
    schedule: Schedule,
    implementation: Testable = OURS,
    *,
    pages: Path | None = None,
    with_limits: bool = True,
) -> PropertyBroken:
    """Repeat a failing schedule; return the exception with an explanation.

    Args:
        with_limits: False leaves the warnings about what was not checked to the caller.

    Raises:
        NoViolation: the schedule does not fail.
    """
    implementation = implementation_of(implementation)
    recorder = getattr(implementation, "recorder_class", Recorder)()
    outcome = run(schedule, implementation, recorder=recorder)
    violation = outcome.violation
    if violation is None:
        raise NoViolation(
            f"this schedule breaks nothing. If it did before, {NOT_REPEATABLE}.\n{schedule}"
        )
    diagnose = getattr(implementation, "diagnose", None)
    cause, damage = ("", "") if diagnose is None else diagnose(recorder, outcome)
    details = _details(recorder, implementation, outcome, violation, has_cause=bool(cause))
    if damage:
        details.append(damage)
    opening = f"{cause}\n\n" if cause else ""
    limits = [f"Warning: {sentence.removesuffix('.')}." for sentence in outcome.limits]
    # Each failure that a hunt tells apart has its own file.
    signature = refined(violation.invariant, violation.place)
    mark = zlib.crc32(f"{implementation.name} {signature}".encode())
    page: Path | None
    page = (pages or Path(tempfile.gettempdir())) / f"raft-failure-{mark:08x}.html"
    drawing = draw(
        recorder,
        implementation,
        title=str(violation),
        schedule=str(schedule),
        details=[cause, *details, *limits] if cause else [*details, *limits],
    )
    try:
        make_ignored_folder(page.parent)
        replace_report(page, drawing)
        drawn = f"The whole run is drawn in {page}"
    except OSError as problem:
        # The finding is worth more than its picture.
        drawn = f"The run cannot be drawn in {page.parent}: {problem.strerror}"
        page = None
    if with_limits:
        details += limits
    paragraphs = "".join(f"{paragraph}\n\n" for paragraph in details)
    text = (
        f"{opening}{violation.text}\n"
        f"{headline(implementation.name, violation)} "
        f"It happened after {outcome.virtual_ns / 1e9:.3f} s, in step {outcome.steps:,}.\n\n"
        f"{paragraphs}"
        f"The schedule, as Python for a test:\n{schedule}\n"
        f"To run it: {_code_to_reproduce(implementation)}, with names from kactors.testing.raft\n\n"
        f"The last events:\n{transcript(recorder, implementation)}\n\n"
        f"To look for other failures, pass --accept {violation.finding.id}, "
        f"or accepted=[{violation.finding.id!r}] in Python.\n"
        f"{drawn}"
    )
    return PropertyBroken(text, schedule, violation, page)


def _details(
    recorder: Recorder,
    implementation: Implementation,
    outcome: RaftOutcome,
    violation: Violation,
    *,
    has_cause: bool,
) -> list[str]:
    """Return the paragraphs that help to understand a violation."""
    stuck = violation.is_stuck
    is_idle = stuck and violation.invariant != Conduct.MESSAGES_END
    likely = hint(recorder, outcome.schedule, implementation, is_stuck=is_idle)
    paragraphs = (
        recorder.traceback,
        *recorder.remarks(is_stuck=stuck),
        repetitions(recorder, implementation) if stuck else "",
        f"Hint: {likely}" if likely and not (recorder.traceback or has_cause) else "",
    )
    return list(filter(None, paragraphs))


def _code_to_reproduce(implementation: Implementation) -> str:
    """Return the Python code that runs a schedule with an implementation."""
    if implementation is OURS:
        return "survives(schedule)"
    if hasattr(implementation, "world_class"):  # its name is that of the user's module
        return f"survives(schedule, {implementation.name})"
    if isinstance(implementation, ClassRaft):
        return f"survives(schedule, {implementation.expression})"
    # A class would be called without arguments, and so give another implementation.
    cls = type(implementation)
    arguments = "(...)" if inspect.signature(cls).parameters else ""
    return f"survives(schedule, {cls.__name__}{arguments})"


def headline(name: str, violation: Violation) -> str:
    """Return a sentence with the violated property."""
    invariant = violation.invariant
    if violation.is_exception:
        return f"No member of {name} may stop by itself."
    kind, colon, detail = invariant.partition(": ")
    return f"{name} violates {kind}: {detail}." if colon else f"{name} violates this rule: {kind}."
