"""`survives` runs a schedule, and raises an explanation if a property is violated."""

import inspect
import tempfile
import zlib
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

import attrs

from kactors.checking.raft_violations import Violation
from kactors.console.git_ignore import make_ignored_folder
from kactors.console.redaction.files import replace_report
from kactors.evidence.notice import Notice
from kactors.search.signatures import refined
from kactors.testing.raft.adapters.class_adapter import ClassRaft
from kactors.testing.raft.adapters.load import implementation_of
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Implementation, Testable
from kactors.testing.raft.checks.adapter_check import NOT_REPEATABLE
from kactors.testing.raft.errors import HarnessError
from kactors.testing.raft.report.diagnosis import hint, repetitions
from kactors.testing.raft.report.diagram import draw
from kactors.testing.raft.report.transcript import transcript
from kactors.testing.raft.run import RaftOutcome, run, run_evidence
from kactors.testing.raft.schedules.fault_choice import NAMES
from kactors.testing.raft.schedules.schedule import Origin, Schedule
from kactors.testing.raft.simulation.recorder import Recorder
from kactors.testing.raft.simulation.world import Conduct
from kactors.testing.raft.verdict import conclude, with_pytests

_IMPOSSIBLE: Final = "fault-impossible"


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

    Warnings become Python warnings of the category `NotChecked`.

    Args:
        schedule: the faults and settings.
        implementation: an adapter, a plain class, or a module that starts members.
        pages: the directory for the diagram of a failure; by default that for temporary files.
        accepted: the ids to accept, besides those in `Schedule.accepted`.

    Raises:
        PropertyBroken: a property does not hold.
        Inconclusive: the run has a gap, has ended at a limit, or has a history that was too hard
            to check.
    """
    schedule = attrs.evolve(schedule, accepted=(*schedule.accepted, *with_pytests(accepted)))
    outcome = run(schedule, implementation)
    if outcome.violation is not None:
        raise explain(schedule, implementation, pages=pages)
    remarks = (*outcome.limits, *_written_without_effect(outcome))
    conclude(remarks, run_evidence(outcome), schedule.accepted, outcome.accepted_findings)
    return outcome


def _written_without_effect(outcome: RaftOutcome) -> Iterator[Notice]:
    """Yield a gap for each kind of fault that a test lists, and that had no effect."""
    if outcome.schedule.origin is not Origin.WRITTEN or outcome.accepted_findings:
        return  # an accepted finding may have ended the run
    left_out = {limit.fields["fault"] for limit in outcome.limits if limit.code == _IMPOSSIBLE}
    for kind, count in outcome.tally.counts.items():
        if count.armed and not count.felt and kind in NAMES and kind.label not in left_out:
            text = (
                f"the fault {kind.label} had no effect, so it was not tested: "
                "give it another time, target or span, or remove it from the schedule"
            )
            yield Notice("fault-without-effect", text, fault=kind.label)


def explain(
    schedule: Schedule,
    implementation: Testable = OURS,
    *,
    pages: Path | None = None,
    with_limits: bool = True,
) -> PropertyBroken:
    """Repeat a failing schedule; return the exception with an explanation.

    Args:
        with_limits: False leaves the notices about what was not checked to the caller.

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
    limits = [f"{one.kind.title()}: {one.removesuffix('.')}." for one in outcome.limits]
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
    if violation.survived is not None:
        return f"No thread or task of {name} may fail or be stuck."
    kind, colon, detail = invariant.partition(": ")
    return f"{name} violates {kind}: {detail}." if colon else f"{name} violates this rule: {kind}."
