"""`survives` runs a schedule, and raises an explanation if a property is violated."""

import tempfile
import zlib
from pathlib import Path
from typing import Any

from kactors.checking.raft_invariants import Violation
from kactors.safe_output import replace_file
from kactors.testing.raft.diagram import draw
from kactors.testing.raft.load import implementation_of
from kactors.testing.raft.ours import OURS
from kactors.testing.raft.protocol import Implementation
from kactors.testing.raft.recorder import Recorder
from kactors.testing.raft.run import RaftOutcome, run
from kactors.testing.raft.schedule import Schedule
from kactors.testing.raft.transcript import transcript
from kactors.testing.raft.world import STOPPED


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


def survives(
    schedule: Schedule,
    implementation: Implementation | type[Any] = OURS,
    *,
    pages: Path | None = None,
) -> RaftOutcome:
    """Run ``schedule``, and return its outcome; raise `PropertyBroken` on a violation.

    Args:
        schedule: the faults and settings.
        implementation: the Raft to test: an adapter, or a plain class.
        pages: the directory for the diagram of a failure; by default that for temporary files.

    Raises:
        PropertyBroken: a property does not hold.
    """
    outcome = run(schedule, implementation)
    if outcome.violation is not None:
        raise explain(schedule, implementation, pages=pages)
    return outcome


def explain(
    schedule: Schedule,
    implementation: Implementation | type[Any] = OURS,
    *,
    pages: Path | None = None,
) -> PropertyBroken:
    """Repeat a failing schedule; return the exception with an explanation."""
    implementation = implementation_of(implementation)
    recorder = Recorder()
    outcome = run(schedule, implementation, recorder=recorder)
    violation = outcome.violation
    assert violation is not None, f"this schedule breaks nothing:\n{schedule}"
    page: Path | None
    page = (pages or Path(tempfile.gettempdir())) / _file_name(implementation, violation)
    drawing = draw(recorder, implementation, title=str(violation), schedule=str(schedule))
    try:
        page.parent.mkdir(parents=True, exist_ok=True)
        replace_file(page, drawing)
        drawn = f"The whole run is drawn in {page}"
    except OSError as problem:
        # The finding is worth more than its picture.
        drawn = f"The run cannot be drawn in {page.parent}: {problem.strerror}"
        page = None
    text = (
        f"{violation.text}\n"
        f"{headline(implementation.name, violation)} "
        f"It happened after {outcome.virtual_ns / 1e9:.3f} s.\n\n"
        f"The schedule, as Python for a test:\n{schedule}\n"
        f"To run it: {_code_to_reproduce(implementation)}, with names from kactors.testing.raft\n\n"
        f"The last events:\n{transcript(recorder, implementation)}\n\n"
        f"{drawn}"
    )
    return PropertyBroken(text, schedule, violation, page)


def _code_to_reproduce(implementation: Implementation) -> str:
    """Return the Python code that runs a schedule with an implementation."""
    if implementation is OURS:
        return "survives(schedule)"
    cls = getattr(implementation, "made", None)
    return f"survives(schedule, {cls.__name__ if cls else type(implementation).__name__})"


def headline(name: str, violation: Violation) -> str:
    """Return a sentence with the violated property."""
    invariant = violation.invariant
    if invariant.startswith(STOPPED):
        return f"No member of {name} may stop by itself."
    kind, colon, detail = invariant.partition(": ")
    return f"{name} violates {kind}: {detail}." if colon else f"{name} violates this rule: {kind}."


def _file_name(implementation: Implementation, violation: Violation) -> str:
    """Return a file name that is unique for the implementation and the property."""
    mark = zlib.crc32(f"{implementation.name} {violation.invariant}".encode())
    return f"raft-failure-{mark:08x}.html"
