"""The script or the pytest test that has started a search: its options, and where results go."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from typing import Final

import attrs

from kactors.console.search_options import RUNNING_TEST
from kactors.console.terminal_text import shell_command
from kactors.errors import KactorsError, UntestedWarning
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice, short_digest
from kactors.evidence.verdict import Coverage, Evidence, Judgement, accept_line, judge
from kactors.runtime.frames import is_users
from kactors.search.display import Display, ScriptDisplay
from kactors.search.pytest_runs import Token, TokenSource, save_files
from kactors.search.replay_file import source_text
from kactors.testing.sweeps.calls import origin_of
from kactors.testing.sweeps.causes import Causes
from kactors.testing.sweeps.named_faults import missing_kinds, never_started
lazy from kactors.runtime.sim.timing import TimingName
lazy from kactors.search.runner import Runner
lazy from kactors.testing.sweeps.report import Report

_HAS_NO_FAULTS: Final = (
    "only sweeps and tests with the marker `kactors` search faults, so run this test without "
    "--kactors-fault"
)


class MissingEvidence(KactorsError):
    """No run of a test has failed, but something that a pass needs is missing."""

    def __init__(self, judgement: Judgement) -> None:
        super().__init__("\n".join((judgement.headline, *judgement.warning_lines())))
        self.judgement = judgement


def replay_evidence(*, has_struck: bool) -> Evidence:
    """Return what a replay needs in order to show that its failure is gone."""
    lack = (
        "the run has passed, but some of its faults never struck, because the code has changed or "
        "the run is of another test: run the test without the replay"
    )
    return Evidence("run-repeated", lack, has_struck)


def with_note(error: BaseException, note: str) -> BaseException:
    """Return a test's own error with a note, and without the frames of the simulation."""
    if isinstance(error, SystemExit):  # which would end a script in silence, perhaps with status 0
        text = f"the test has exited, with {origin_of(error)}"
        error = AssertionError(text).with_traceback(error.__traceback__)
    error.add_note(f"\n{note}")
    return without_own_frames(error)


def without_own_frames(error: BaseException) -> BaseException:
    """Return an error whose traceback begins in the user's code, and has no frame of kactors."""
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
        scope: the fields that name the test in the ids of its findings and warnings.
        runs, seed, max_time_s, faults, jobs, replays: see `kactors.console.search_options`.
        timing: that of ``--kactors-timing``.
        is_simulated: whether ``--kactors-simulate`` is given.
        is_strict: whether ``--kactors-strict`` is given.
        replay: the text of a `Token`, if only that run is wanted.
        sweeps: the number of those that it has begun.
        awaits_replay: whether all of them were left out, because the replay is of a later one.
        kinds_tried: the names of the kinds of faults that have struck in its sweeps.
        why_untried: for the other `faults`, what its latest sweep advises.
        on_search: called when a search or a replay begins, which uses the options.
        on_found: called at once with each finding that is not accepted.
        on_verdict: called with the findings of each search.
        on_interrupt: called if a failure is raised in the place of `KeyboardInterrupt`.
    """

    test: str = ""
    scope: dict[str, str] = attrs.field(factory=dict)
    runs: int | None = None
    seed: int = 0
    max_time_s: float | None = None
    faults: tuple[str, ...] = ()
    jobs: int | None = None
    replays: Path = Path(".kactors")
    timing: TimingName | None = None
    is_simulated: bool = False
    is_strict: bool = False
    replay: str | None = None
    display: Display = attrs.field(factory=ScriptDisplay)
    acceptance: Acceptance = attrs.field(factory=Acceptance)
    keep_going: bool = False
    sweeps: int = 0
    awaits_replay: bool = False
    kinds_tried: set[str] = attrs.field(factory=set)
    why_untried: dict[str, str] = attrs.field(factory=dict)
    on_search: Callable[[], object] = lambda: None
    on_found: Callable[[Notice], object] = lambda _: None
    on_verdict: Callable[[Judgement], object] = lambda _: None
    on_interrupt: Callable[[], object] = lambda: None

    @staticmethod
    def current() -> Caller:
        """Return the running test, or else a caller with the defaults."""
        caller: Caller = RUNNING_TEST.get(Caller)()
        return caller

    def causes(self) -> Causes:
        """Return an empty collection for the failures of a search."""
        return Causes(acceptance=self.acceptance, keep_going=self.keep_going)

    def scoped(self, notice: Notice) -> Notice:
        """Return a finding or a warning with an id that names this test."""
        return notice.within(**self.scope)

    def accepts(self, finding: Notice) -> bool:
        """Return whether a finding of this test is accepted as known."""
        return self.acceptance.accepts(self.scoped(finding))

    def announce(self, finding: Notice, token: object) -> None:
        """Pass a failure to the session, in case the search does not get to report it."""
        if not self.accepts(finding):
            text = f"{finding}\nAgain:  {self.command(token)}"
            self.on_found(self.scoped(finding).reworded(text))

    def judge(
        self,
        coverage: Coverage,
        findings: Iterable[Notice] = (),
        *,
        interrupted: bool = False,
        lost: int = 0,
        strict: bool = False,
    ) -> Judgement:
        """Return the verdict of a search."""
        return judge(
            {"/".join(self.scope.values()): attrs.evolve(coverage, untested={}, limits=())},
            findings=map(self.scoped, findings),
            warnings=map(self.scoped, coverage.warnings),
            acceptance=self.acceptance,
            interrupted=interrupted,
            lost=lost,
            strict=strict,
            reports_unused=False,
        )

    def conclude(
        self, runner: Runner, summary: str, coverage: Coverage, findings: Iterable[Notice] = ()
    ) -> Judgement:
        """Show what a search has tested, and return the verdict of its runs: held or violated.

        Its gaps and warnings become an `UntestedWarning`, which tests can filter or expect, and
        which the pytest plugin judges.

        Raises:
            KeyboardInterrupt: it was interrupted before it had found a failure.
            MissingEvidence: evidence is missing, or a run has died or seems to be endless.
        """
        __tracebackhide__ = True
        coverage = attrs.evolve(coverage, limits=(*coverage.limits, *runner.missing()))
        lost = len(runner.lost) + len(runner.cut_off)
        verdict_of = partial(
            self.judge, findings=tuple(findings), interrupted=runner.interrupted, lost=lost
        )
        judgement = verdict_of(attrs.evolve(coverage, untested={}, limits=()))
        if self.keep_going or not judgement.findings:
            self.display.say(summary)
        if judgement.verdict == "inconclusive":
            if runner.interrupted:
                raise KeyboardInterrupt(summary)
            raise MissingEvidence(verdict_of(coverage))
        if judgement.verdict == "held":
            for warning in coverage.warnings:
                warnings.warn(warning, UntestedWarning, stacklevel=3)
        self.on_verdict(attrs.evolve(judgement, warnings=()))
        if runner.interrupted:
            self.on_interrupt()
        return judgement

    def note_kinds(self, tried: Iterable[str], why_untried: Callable[[str], str]) -> None:
        """Record the kinds of faults that a sweep has tried, and its advice for the others."""
        self.kinds_tried.update(tried)
        self.why_untried.update((name, why_untried(name)) for name in self.faults)

    def fault_gaps(self) -> tuple[Notice, ...]:
        """Return a gap for each of the `faults` that no search of the test has had so far."""
        return tuple(
            never_started(name, self.why_untried.get(name, _HAS_NO_FAULTS))
            for name in missing_kinds(self.faults, self.kinds_tried)
        )

    def finish(self) -> None:
        """Report what the options ask for, and none of the searches of the test has done.

        Raises:
            MissingEvidence: the test has ended without the sweep of the replay.
        """
        __tracebackhide__ = True
        if self.awaits_replay:
            raise MissingEvidence(
                self.judge(Coverage(evidence=(replay_evidence(has_struck=False),)))
            )
        if not self.replay:
            for gap in self.fault_gaps():
                warnings.warn(gap, UntestedWarning, stacklevel=1)

    def annotated(
        self, error: BaseException, name: str, token: Token, report: Report, heading: str = ""
    ) -> BaseException:
        """Return a test's own error, with its report as a note."""
        files = self.save(name, token, report)
        return with_note(error, f"{heading}{report.text(with_message=False)}\n\n{files}")

    def save(self, name: str, token: Token, report: Report) -> str:
        """Write the files of a failure; return lines that name them, and the way to repeat it.

        Args:
            name: names the files if there is no test.
        """
        if not self.test:
            files = save_files(self.replays, name, "", report.page())
            return "\n".join((*files, f'Again:  pass replay="{token}"'))
        finding = self.scoped(report.failure.finding)
        replay = source_text(self._source, token, report.failure.origin, report.text())
        return self.save_cause(finding, token, replay, report.page(self.accept_line(finding)))

    def save_cause(self, finding: Notice, token: object, replay: str, page: str) -> str:
        """Do the same as `save` under pytest, with the contents of the replay file and the page."""
        name = f"{self.test}-{short_digest(finding.id)}" if self.keep_going else self.test
        files = save_files(self.replays, name, replay, page)
        return "\n".join((*files, f"Again:  {self.command(token)}", self.accept_line(finding)))

    def command(self, token: object) -> str:
        """Return the shell command that repeats a run."""
        options = self._source.options
        return shell_command("pytest", self.test, *options, f"--kactors-replay={token}")

    @property
    def _source(self) -> TokenSource:
        return TokenSource(self.test, timing=self.timing, is_simulated=self.is_simulated)

    def accept_line(self, finding: Notice) -> str:
        """Return the line with the id of a finding; empty for a script, which has no options."""
        return accept_line(finding, "--kactors-accept") if self.test else ""
