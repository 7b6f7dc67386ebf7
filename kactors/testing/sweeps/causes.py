"""The findings of a test's exceptions, and the campaign of a search under pytest."""

from collections.abc import Iterator
from itertools import takewhile
from typing import Any

from kactors.console.plain_text import counted, listed
from kactors.evidence.notice import Notice
from kactors.interpreter import classes
from kactors.runtime.sim.unhandled import assertion_in
from kactors.runtime.statements import exception_fields
from kactors.search.campaign import Campaign
from kactors.search.run_summary import Run


def finding_of(error: BaseException) -> Notice:
    """Return the finding of an exception that has ended a run of a test."""
    error = assertion_in(error) or parts_of(error)[0]
    if error.args and isinstance(error.args[0], Notice):  # one of ours, which knows its cause
        return error.args[0]
    text = ": ".join(filter(None, (type(error).__name__, str(error).strip())))
    return Notice("test-failed", text, **exception_fields(error))


def parts_of(error: BaseException) -> list[BaseException]:
    """Return the exceptions in a group and its subgroups, or else the exception itself."""
    if isinstance(error, BaseExceptionGroup):
        return [part for member in error.exceptions for part in parts_of(member)]
    return [error]


@classes.define
class Causes(Campaign):
    """A campaign of only the failing runs of one test."""

    keep_going: bool = False

    def add_failure(self, finding: Notice, outcome: object, size: int) -> None:
        """Add a failing run, whose size is the number of its faults or delays."""
        self.add(
            Run(
                scenario="",
                seed=0,
                signature=finding.id,
                text=finding,
                size=(size,),
                outcome=outcome,
            )
        )

    @property
    def ends_search(self) -> bool:
        """True if no further run is needed."""
        return not self.keep_going and bool(self.new_failures)

    def with_headings(self) -> Iterator[tuple[str, Any]]:
        """Yield a heading and the smallest outcome of each cause that is not accepted."""
        causes = self.new_failures
        for number, cause in enumerate(causes, 1):
            heading = f"Cause {number} of {len(causes)}, in {counted(cause.count, 'run')}:\n"
            yield heading if self.keep_going else "", cause.run.outcome

    def summaries(self) -> Iterator[str]:
        """Yield a paragraph for each statement of a sweep that has failed for several causes."""
        numbers: dict[str, list[str]] = {}
        for number, cause in enumerate(self.new_failures, 1):
            finding = cause.run.finding
            statement = dict(takewhile(lambda field: field[0] != "fault", finding.fields.items()))
            numbers.setdefault(Notice(finding.code, "", **statement).id, []).append(str(number))
        for statement_id, causes in numbers.items():
            if len(causes) > 1:
                yield (
                    f"The causes {listed(causes, len(causes))} fail in the same way, so they may "
                    f"be one bug. This id accepts whatever fails so:\n    {statement_id}:*"
                )
