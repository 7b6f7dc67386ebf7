"""The script or the pytest test that has started a search: its options, and where results go."""

from __future__ import annotations

import warnings
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

import attrs

from kactors.errors import KactorsError, UntestedWarning
from kactors.runtime.frames import is_users
from kactors.safe_output import shell_command
from kactors.search.display import Display
from kactors.search.pytest_runs import NEVER_STRUCK, Token, TokenSource, save_files
from kactors.search.replay_file import source_text
from kactors.search_options import RUNNING_TEST

if TYPE_CHECKING:
    from kactors.search.runner import Runner
    from kactors.testing.sweeps.report import Report


def never_struck() -> KactorsError:
    """Return the error for a replay that has passed without some of its faults or delays."""
    return KactorsError(
        f"the run has passed, but some of its {NEVER_STRUCK}, because the code has changed or the "
        "run is of another test: run the test without the replay"
    )


def with_note(error: BaseException, note: str) -> BaseException:
    """Return a test's own error with a note, and without the frames of the simulation."""
    error.add_note(f"\n{note}")
    first = error.__traceback__
    while first is not None and not is_users(first.tb_frame):
        first = first.tb_next
    step = first
    while step is not None and (inner := step.tb_next) is not None:
        if str(inner.tb_frame.f_globals.get("__name__")).startswith("kactors."):
            step.tb_next = inner.tb_next
        else:
            step = inner
    return error.with_traceback(first)


@attrs.define(kw_only=True)
class Caller:
    """The caller of a search; the pytest plugin gives one with the options of its command line.

    Attributes:
        test: the node ID of the test; empty for a script.
        runs, seed, max_time_s, faults, jobs, replays: see `kactors.search_options`.
        replay: the text of a `Token`, if only that run is wanted.
        sweeps: the number of those that it has begun.
    """

    test: str = ""
    runs: int | None = None
    seed: int = 0
    max_time_s: float | None = None
    faults: tuple[str, ...] = ()
    jobs: int | None = None
    replays: Path = Path(".kactors")
    replay: str | None = None
    display: Display = attrs.field(factory=Display)
    sweeps: int = 0

    @staticmethod
    def current() -> Caller:
        """Return the running test, or else a caller with the defaults."""
        caller: Caller = RUNNING_TEST.get(Caller)()
        return caller

    def passed(self, coverage: str, untested: Iterable[str]) -> None:
        """Show what a search without a failure has tested, and warn of the rest."""
        if coverage:
            self.display.say(coverage)
        for text in untested:
            warnings.warn(text, UntestedWarning, stacklevel=4)

    def conclude(self, runner: Runner, coverage: str, untested: Iterable[str]) -> None:
        """Do the same as `passed` after a search, and raise if that has not come to its end.

        Raises:
            KeyboardInterrupt: it was interrupted.
            KactorsError: a run has no result, because it has died or seems to be endless.
        """
        __tracebackhide__ = True
        self.passed(coverage, (*untested, *runner.skipped))
        if runner.interrupted:
            raise KeyboardInterrupt(coverage)
        if not runner.complete:
            raise KactorsError(f"the test is inconclusive: {'; '.join(runner.missing())}")

    def annotated(
        self, error: BaseException, name: str, token: Token, report: Report
    ) -> BaseException:
        """Return a test's own error, with its report as a note."""
        files = self.save(name, token, report)
        return with_note(error, f"{report.text(with_message=False)}\n\n{files}")

    def save(self, name: str, token: Token, report: Report) -> str:
        """Write the files of a failure; return lines that name them, and the way to repeat it.

        Args:
            name: names the files if there is no test.
        """
        text, replay = report.text(), ""
        again = f'pass replay="{token}"'
        if self.test:
            replay = source_text(TokenSource(self.test), token, report.failure.origin, text)
            again = shell_command("pytest", self.test, f"--kactors-replay={token}")
        files = save_files(self.replays, self.test or name, replay, report.page())
        return "\n".join((*files, f"Again:  {again}"))
