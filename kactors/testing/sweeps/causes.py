"""Groups the failing runs of a test by their causes, for all searches that run under pytest."""

from collections.abc import Iterator
from typing import Generic, TypeVar

import attrs

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.plain_text import counted
from kactors.runtime.sim.unhandled import assertion_in
from kactors.runtime.statements import exception_fields

RunT = TypeVar("RunT")


def finding_of(error: BaseException) -> Notice:
    """Return the finding of an exception that has ended a run of a test."""
    error = assertion_in(error) or error
    if error.args and isinstance(error.args[0], Notice):  # one of ours, which knows its cause
        return error.args[0]
    text = ": ".join(filter(None, (type(error).__name__, str(error).strip())))
    return Notice("test-failed", text, **exception_fields(error))


@attrs.define
class Cause(Generic[RunT]):
    """The runs whose findings have one id.

    Attributes:
        finding, run, size: those of the smallest run, or the first of several equally small ones.
    """

    finding: Notice
    run: RunT
    size: int
    count: int = 0


@attrs.define
class Causes(Generic[RunT]):
    """The causes of the failures that a search has found so far."""

    acceptance: Acceptance
    keep_going: bool
    by_id: dict[str, Cause[RunT]] = attrs.field(factory=dict)

    def add(self, finding: Notice, run: RunT, size: int) -> None:
        """Add a failing run, whose size is the number of its faults or delays."""
        cause = self.by_id.setdefault(finding.id, Cause(finding, run, size))
        cause.count += 1
        if size < cause.size:
            cause.finding, cause.run, cause.size = finding, run, size

    @property
    def findings(self) -> list[Notice]:
        """One finding for each cause, accepted or not."""
        return [cause.finding for cause in self.by_id.values()]

    @property
    def new(self) -> list[Cause[RunT]]:
        """The causes that are not accepted, in the order in which they were found."""
        causes = self.by_id.values()
        return [cause for cause in causes if not self.acceptance.accepts(cause.finding)]

    @property
    def ends_search(self) -> bool:
        """Whether no further run is needed."""
        return not self.keep_going and bool(self.new)

    def with_headings(self) -> Iterator[tuple[str, Cause[RunT]]]:
        """Yield each new cause with a line to put above its report, if the search has gone on."""
        causes = self.new
        for number, cause in enumerate(causes, 1):
            heading = f"Cause {number} of {len(causes)}, in {counted(cause.count, 'run')}:\n"
            yield heading if self.keep_going else "", cause
