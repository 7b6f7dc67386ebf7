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
from kactors.evidence.verdict import Coverage
from kactors.forks.forked_process import Copy, Death, in_copy
from kactors.operators.scripted.records import Run
from kactors.operators.scripted.schedule import Aim, Replay
from kactors.preloading import import_all
from kactors.search import Subject, items_of, shrink_schedule
from kactors.search.runner import Job, Runner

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
        run: the smallest run that fails; if all held, the last one, with the coverage of all.
        repeated: the failing run once more, with its HTML report.
        shrinking_runs: the number of runs that it took to make the failure small.
    """

    run: Run
    repeated: Run | None = None
    shrinking_runs: int = 0


@attrs.define
class SeedSearch:
    """All runs of one test.

    Attributes:
        runner: has the time limit; the first seed is begun in any case.
        cores: reserves the cores for concurrent runs, and gives their number.
        say: called with the progress, in the process that makes it.
        on_news: called in this process with the progress, and with each failure that is smaller
            than the one before. These are what is known if the search is interrupted.
        faults: the names of the only kinds of faults to inject; empty for all.
        open_ended: only the time is meant to end the search, so no seed is missed.
    """

    test: TestRun
    runner: Runner
    cores: Callable[[], AbstractContextManager[int]]
    say: Callable[[str], None]
    on_news: Callable[[Run | str], None]
    aim: Aim = attrs.Factory(Aim)
    faults: tuple[str, ...] = ()
    open_ended: bool = False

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
        return run

    def search(self, seeds: Sequence[int], faultless: Run) -> SearchResult:
        """Find the first of some seeds that fails, and shrink its faults.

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
                self.on_news(incoming.recv())
        except EOFError:  # the search is over
            pass
        except KeyboardInterrupt:
            copy.kill()
            with suppress(Exception):  # the last message may have been cut off anywhere
                while incoming.poll():
                    self.on_news(incoming.recv())
            raise
        finally:
            incoming.close()
        result = copy.result()
        if isinstance(result, Death):
            raise KactorsError(f"the process that runs the seeds {result.why}")
        return result

    def _search(self, seeds: Sequence[int], faultless: Run, news: Connection) -> SearchResult:
        if "kactors.programs.patches" in sys.modules:
            from kactors.programs import patches
            from kactors.programs.imports.module_space import stock

            patches.install()
            stock(faultless.private, min(_STOCKED, len(seeds)))

        def say(text: str) -> None:
            news.send(text)
            self.say(text)

        failure = self._first_failure(seeds, faultless, say)
        if not failure.signature:
            return SearchResult(failure)
        news.send(failure)
        smallest, tries = self._shrink(failure, news, say)
        say(f"seed {failure.replay.seed} fails; its report is written")
        return SearchResult(smallest, self.run(smallest.replay, with_report=True), tries)

    def _first_failure(
        self, seeds: Sequence[int], faultless: Run, say: Callable[[str], None]
    ) -> Run:
        """Return the first run in the order of the seeds that fails or is skipped, or the last."""
        runner, runs = self.runner, dict[int, Run]()
        runner.wanted = None if self.open_ended else len(seeds)
        final: list[int] = []  # the numbers of the runs after which no further one is needed

        def finish(number: int, result: Run | Death) -> None:
            run = runs[number] = _alive(result, Replay(seeds[number]))
            say(f"{len(runs)}{f' of {runner.wanted}' if runner.wanted else ''} seeds")
            final.extend([number] * bool(run.signature or run.ended))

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
        run = runs[min(final, default=max(runs))] if runs else faultless
        if run.signature:
            return run
        coverages = [runs[number].facts.coverage for number in sorted(runs)] or [Coverage(runs=0)]
        coverage = reduce(Coverage.combined, coverages)
        limits = (*coverage.limits, *(() if final else runner.unfinished(len(runs))))
        coverage = attrs.evolve(coverage, limits=limits)
        if cut_off := runner.cut_off + runner.skipped:
            coverage = attrs.evolve(coverage, idle=cut_off[0])
        elif self.faults and not coverage.faults_started:
            coverage = attrs.evolve(coverage, idle="none of the selected faults has started")
        return attrs.evolve(run, facts=attrs.evolve(run.facts, coverage=coverage))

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
            if run.signature == failed.signature:
                best = run
                news.send(run)
            return run

        with self.runner.searching():
            if (whole := again(failed.schedule)).signature == failed.signature:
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
