"""Searches the seeds of a test for a failure, and removes the faults that this does not need.

As in `kactors.operators.campaign`, a run without faults comes first, the faults are aimed at what
it has shown, and each run continues from one started cluster in a copy of the process.
"""

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, suppress
from functools import partial, reduce
from multiprocessing import Pipe
from multiprocessing.connection import Connection, wait
from typing import Final, Protocol

import attrs

from kactors.errors import KactorsError
from kactors.evidence.verdict import Coverage, Evidence, fault_took_effect
from kactors.forks.forked_process import Copy, Death, in_copy
from kactors.interpreter.preloading import import_all
from kactors.operators.scripted.records import Run
from kactors.operators.scripted.schedule import Aim, Replay
from kactors.search import Subject, items_of, shrink_schedule
from kactors.search.overruns import in_time
from kactors.search.runner import Job, Runner
from kactors.testing.sweeps.causes import Causes
lazy from kactors.programs import patches
lazy from kactors.programs.imports.module_space import stock

_SHRINKING_RUNS_MAX: Final = 60
#: Lives of programs in one run that find their modules imported.
_STOCKED: Final = 3
#: After the time limit, a run may go on for this many times as long as that without faults took.
_SLOWER: Final = 5


class TestRun(Protocol):
    """Runs a user's test once. This uses up the cluster, so it is called in a copy."""

    def __call__(self, replay: Replay, *, aim: Aim, with_report: bool = False) -> Run:
        """Return the outcome of a run; ``aim`` is the record of the run without faults."""
        ...


@attrs.frozen
class SearchResult:
    """The result of all seeds.

    Attributes:
        run: the run whose reports stand for the test unless it fails: a skipped one, or the last.
        causes: those of the failures.
        lost: the number of runs that a limit has ended, and that may be endless.
        shrunk: for each new cause, its smallest run, that run once more with its HTML report, and
            the number of runs that it took to make it small.
    """

    run: Run
    causes: Causes
    coverage: Coverage
    lost: int = 0
    shrunk: list[tuple[Run, Run, int]] = attrs.field(factory=list)


@attrs.define
class SeedSearch:
    """All runs of one test.

    Attributes:
        runner: has the time limit; the first seed is begun in any case.
        cores: reserves the cores for concurrent runs, and gives their number.
        say: called with the progress, in the process that makes it.
        on_news: called in this process with the progress, and with each failing run.
        causes: the failures that this process has heard of, in case the search gets no result.
        faults: the names of the only kinds of faults to inject; empty for all.
        open_ended: only the time is meant to end the search, so no seed is missed.
        wants_faults: whether the seeds are meant to draw faults.
    """

    test: TestRun
    runner: Runner
    cores: Callable[[], AbstractContextManager[int]]
    say: Callable[[str], None]
    on_news: Callable[[Run | str], None]
    causes: Causes
    aim: Aim = attrs.Factory(Aim)
    faults: tuple[str, ...] = ()
    open_ended: bool = False
    wants_faults: bool = False

    def run(self, replay: Replay, *, with_report: bool = False) -> Run:
        """Make one run in a copy of this process.

        Raises:
            KactorsError: the copy has died.
        """
        run = partial(self.test, replay, aim=self.aim, with_report=with_report)
        return _alive(in_copy(run), replay)

    def run_without_faults(self, seed: int = 0) -> Run:
        """Run without random faults, to learn at which events faults can be aimed."""
        self.say("a run without faults")
        began_s = self.runner.wall_s
        run = self.run(Replay(seed, ()))
        self.runner.grace_s += _SLOWER * (self.runner.wall_s - began_s)
        self.aim = run.facts.aim
        self._hear(run)
        return run

    def _add(self, run: Run) -> None:
        for finding in run.findings:
            self.causes.add_failure(finding, run, len(run.facts.faults))

    def _hear(self, news: Run | str) -> None:
        if isinstance(news, Run):
            self._add(news)
        self.on_news(news)

    def search(self, seeds: Sequence[int], faultless: Run) -> SearchResult:
        """Run seeds until a failure ends the search, and shrink a run of each new cause.

        This happens in a copy of the process, so that the patches for programs are installed once
        for all runs, but not in the test framework's own process.

        Raises:
            KactorsError: a copy has died.
        """
        import_all(faultless.modules)
        incoming, outgoing = Pipe(duplex=False)
        copy = Copy(partial(self._search, seeds, faultless, outgoing))
        outgoing.close()
        try:
            while copy.pipe not in wait([incoming, copy.pipe]) or incoming.poll():
                self._hear(incoming.recv())
        except EOFError:  # the search is over
            pass
        except KeyboardInterrupt:
            copy.kill()
            with suppress(Exception):  # the last message may have been cut off anywhere
                while incoming.poll():
                    self._hear(incoming.recv())
            raise
        finally:
            incoming.close()
        result = copy.result()
        if isinstance(result, Death):
            raise KactorsError(f"the process that runs the seeds {result.why}")
        return result

    def _search(self, seeds: Sequence[int], faultless: Run, news: Connection) -> SearchResult:
        if "kactors.programs.patches" in sys.modules:
            patches.install()
            stock(faultless.private, min(_STOCKED, len(seeds)))

        def say(text: str) -> None:
            news.send(text)
            self.say(text)

        runs, runner = self._run_seeds(seeds, news, say), self.runner
        for run in runs:
            self._add(run)
        last = runs[-1] if runs else faultless
        shown = faultless if last.accepted else last
        result = SearchResult(shown, self.causes, self.coverage(runs), len(runner.cut_off))
        for failure in self.causes.new_failures:
            smallest, tries = self._shrink(failure.run.outcome, news, say)
            say(f"seed {smallest.replay.seed} fails; its report is written")
            repeated = smallest
            with in_time(runner, "the report of a failure"):
                repeated = self.run(smallest.replay, with_report=True)
            result.shrunk.append((smallest, repeated, tries))
        return result

    def coverage(self, runs: Sequence[Run]) -> Coverage:
        """Return what the runs of the seeds have tested, with the evidence that a pass needs."""
        runner = self.runner
        coverage = reduce(
            Coverage.combined, [run.facts.coverage for run in runs] or [Coverage(runs=0)]
        )
        limits = (*coverage.limits, *runner.unfinished(len(runs)), *runner.missing())
        coverage = attrs.evolve(coverage, limits=limits)
        if self.faults:
            lack = "none of the selected faults has started (select others with --kactors-fault)"
            coverage = coverage.requiring(
                Evidence("fault-started", lack, coverage.faults_started > 0)
            )
        # The random faults of a seed may well miss, which is fine if only that seed was asked for.
        if coverage.faults_listed and runner.wanted != 1:
            took_effect = any(run.facts.took_effect for run in runs)
            coverage = coverage.requiring(fault_took_effect(observed=took_effect))
        elif self.wants_faults and runner.wanted != 1 and runs:
            lack = "no seed had a fault: run a program in `cluster`, or give the marker storm=None"
            has_started = coverage.faults_started > 0
            coverage = coverage.requiring(
                Evidence("fault-started", lack, has_started, can_be_waived=True)
            )
        return coverage

    def _run_seeds(
        self, seeds: Sequence[int], news: Connection, say: Callable[[str], None]
    ) -> list[Run]:
        """Return the runs in the order of the seeds, up to the first that ends the search."""
        runner, runs = self.runner, dict[int, Run]()
        runner.wanted = None if self.open_ended else len(seeds)
        final: list[int] = []  # the numbers of the runs after which no further one is needed

        def finish(number: int, result: Run | Death) -> None:
            run = runs[number] = _alive(result, Replay(seeds[number]))
            say(f"{len(runs)}{f' of {runner.wanted}' if runner.wanted else ''} seeds")
            if run.signature:
                news.send(run)
            if run.ended or (run.signature and not self.causes.keep_going):
                final.append(number)

        def jobs() -> Iterator[Job]:
            for number, seed in enumerate(seeds):
                runner.out_of_time = runner.is_late()
                if final or (number and runner.out_of_time):
                    return
                run = partial(self.test, Replay(seed, only=self.faults), aim=self.aim)
                yield Job(f"seed {seed}", run, partial(finish, number))

        with (
            self.cores() as processes,
            runner.searching(),
            closing(runner.run_in_copies(jobs(), processes)) as finished,
        ):
            for _ in finished:
                if final and runs.keys() >= set(range(min(final))):  # else an earlier may fail
                    break
        return [runs[number] for number in sorted(runs) if not final or number <= min(final)]

    def _shrink(self, failed: Run, news: Connection, say: Callable[[str], None]) -> tuple[Run, int]:
        """Remove the faults that the failure does not need; return the last run and a count."""
        best, tries = failed, 0

        def again(replay: Replay) -> Run:
            nonlocal best, tries
            tries += 1
            count = len(best.facts.faults)
            faults = f"{count} fault{'' if count == 1 else 's'}"
            say(f"seed {replay.seed} fails with {faults}; shrinking, run {tries}")
            run = self.run(replay)
            if run.violation == failed.violation:
                best = run
                news.send(run)
            return run

        with self.runner.searching():
            if (whole := again(failed.schedule)).violation == failed.violation:
                subject, is_late = _ShrunkTest(again), self.runner.is_late
                shrink_schedule(subject, whole, runs=_SHRINKING_RUNS_MAX, is_late=is_late)
        return best, tries


@attrs.frozen
class _ShrunkTest(Subject[Replay, Run]):
    """A test as a subject of `kactors.search`, which shrinks its faults."""

    _run: Callable[[Replay], Run]

    parts = (items_of("kept"),)

    def draw(self, seed: int, number: int) -> Replay:
        """Return the run of a seed."""
        return Replay(seed + number)

    def run(self, schedule: Replay) -> Run:
        """Execute a run."""
        return self._run(schedule)


def _alive(result: Run | Death, replay: Replay) -> Run:
    if isinstance(result, Death):
        raise KactorsError(f"the process of the run with seed {replay} {result.why}")
    return result
