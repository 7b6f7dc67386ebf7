"""The runner of searches: it shares runs among workers, resumes them, and ends in time."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from itertools import count
from math import inf
from pathlib import Path
from threading import active_count  # noqa: TID251 - the threads of the command, outside of all runs
from time import monotonic  # noqa: TID251 - how long a search takes, which no run sees
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

import attrs

from kactors.console.plain_text import listed
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Evidence, Judgement, judge
from kactors.search.dask_workers import SchedulerLost, Workers
from kactors.search.display import Display
from kactors.search.limits import Limits, TimeUp

if TYPE_CHECKING:
    from kactors.forks.forked_process import Death
    from kactors.search.campaign import Campaign
    from kactors.search.journal import Journal
    from kactors.search.workers import JobResult

T = TypeVar("T")

#: Minimum groups of runs for each core.
_GROUPS_EACH: Final = 4
#: The messages for a run whose worker has died, the first and the second time.
_DEATHS: Final = ("and is run once more", "again: this run is missing")
#: A run that a limit ends may be endless if it has taken this many times as long as any other.
_OVERDUE: Final = 5
#: The same in seconds for the first run of a subject, which may just be slower than the others.
_FIRST_RUN_S: Final = 30


@attrs.frozen
class Group:
    """Runs that one process executes in sequence, because they share work.

    Attributes:
        name: the name of the runs in messages.
        arguments: of the function that makes them, before the numbers.
        numbers: their seeds, or their places in a series.
        unit: the meaning of the numbers.
    """

    name: str
    arguments: tuple[Any, ...]
    numbers: tuple[int, ...]
    unit: str = "seed"

    def run_name(self, number: int) -> str:
        """Return the name of one run in messages."""
        return f"{self.name} ({self.unit} {number})"


@attrs.frozen
class Job:
    """Work for a copy of this process, which continues from this one's state.

    Attributes:
        name: names the run in messages.
        finish: takes the result of ``run``, or the `Death` of the copy.
    """

    name: str
    run: Callable[[], Any]
    finish: Callable[[Any], Any]


@attrs.define(kw_only=True)
class Runner(Limits):
    """The limits and the workers of a search, and how it has ended.

    Attributes:
        resume: the file with finished runs; None if none is kept.
        forks: whether local workers are forks of this process, which can run closures.
        may_fork: whether they may be, which saves the imports of a fork server.
        names_uncounted: whether a message names the ordinary runs that a limit has cut off.
        strict: whether warnings make the search inconclusive.
        wanted: the number of runs that the user has asked for; None if only the time is limited.
        interrupted, out_of_time: why it has ended early, if it has.
        shrinking_cut_short: whether Ctrl-C or the time limit has ended the shrinking of a schedule.
        lost: the runs whose workers have died.
        cut_off: sentences about the runs that a limit has ended, and that may be endless.
        skipped: sentences about other work that the time limit has prevented.
        campaign: the results so far, for a command that is ended before it has reported them.
        has_stopped: whether it has ended at a failure, with runs left.
    """

    jobs: Workers = 1
    resume: Path | None = None
    forks: bool = False
    may_fork: bool = False
    names_uncounted: bool = True
    strict: bool = False
    acceptance: Acceptance = attrs.field(factory=Acceptance)
    wanted: int | None = None
    display: Display = attrs.field(factory=Display)
    interrupted: bool = False
    out_of_time: bool = False
    shrinking_cut_short: bool = False
    lost: list[tuple[Group, int]] = attrs.field(factory=list)
    cut_off: list[Notice] = attrs.field(factory=list)
    skipped: list[Notice] = attrs.field(factory=list)
    campaign: Campaign | None = None
    has_stopped: bool = False
    _under_way: dict[str, tuple[str, float]] = attrs.field(factory=dict, init=False)
    _lines: dict[str, str] = attrs.field(factory=dict, init=False)
    _longest_s: dict[str, float] = attrs.field(factory=dict, init=False)
    _began: float = attrs.field(factory=monotonic, init=False)

    @property
    def wall_s(self) -> float:
        """The time since the search has begun."""
        return monotonic() - self._began

    @property
    def complete(self) -> bool:
        """False if it was interrupted, or runs are missing."""
        return not (self.interrupted or self.lost or self.cut_off)

    @contextmanager
    def searching(self) -> Iterator[None]:
        """Return a context that a limit or Ctrl-C ends without an exception; see `enforced`."""
        try:
            with self.enforced():
                yield
        except TimeUp:
            self.out_of_time = True
        except KeyboardInterrupt:
            self.interrupted = True
            self.display.say_interrupted()
        finally:
            if self.out_of_time:
                self._note_cut_off()
            self._under_way.clear()

    def _note_cut_off(self) -> None:
        """Name the runs that a limit has ended; only those that may be endless are warnings."""
        usual = []
        for name, (subject, _) in self._under_way.items():
            if wall_s := self._overdue_s(name):
                line = self._lines.get(name)
                place = f" (in {line})" if line else ""
                is_suspect = subject in self._longest_s or wall_s > _FIRST_RUN_S
                texts = self.cut_off if is_suspect else self.skipped
                text = f"the time limit cut off {name} after {wall_s:.0f} s{place}"
                texts.append(Notice("cut-off", text))
            else:
                usual.append(name)
        if usual and self.names_uncounted:
            self.display.say(f"Not counted, because the time limit came first: {listed(usual, 3)}")

    def _overdue_s(self, name: str) -> float:
        """Return for how long a run has been under way, or 0 if that is not unusual."""
        subject, began = self._under_way.get(name, ("", inf))
        wall_s, usual_s = monotonic() - began, self._longest_s.get(subject, 0)
        return wall_s if wall_s > max(_OVERDUE * usual_s, self.grace_s) else 0

    def _locate(self, name: str, place: Callable[[], str]) -> None:
        """Note the user's line in a run that may be endless, before its process is killed."""
        if self._overdue_s(name) and self.is_late():
            self._lines[name] = place()

    def begin(self, name: str, subject: str = "") -> None:
        """Note that a run begins, so that it can be named if a limit cuts it off.

        Args:
            subject: the same for runs that should take about equally long.
        """
        self._under_way[name] = subject, monotonic()

    def end(self, name: str) -> None:
        """Note that a run has ended."""
        if name in self._under_way:
            subject, began = self._under_way.pop(name)
            self._longest_s[subject] = max(self._longest_s.get(subject, 0), monotonic() - began)

    def run_in_copies(self, jobs: Iterable[Job], processes: int) -> Generator[Job]:
        """Run jobs concurrently; yield each when it is finished.

        A job is taken only when a process is free. Closing the iterator kills those that run.
        """
        from kactors.forks.forked_process import in_copies

        begun: dict[int, Job] = {}

        def functions() -> Iterator[Callable[[], Any]]:
            for number, job in enumerate(jobs):
                begun[number] = job
                self.begin(job.name)
                yield job.run

        def locate(number: int, place: Callable[[], str]) -> None:
            self._locate(begun[number].name, place)

        with closing(in_copies(functions(), processes, locate)) as results:
            for number, result in results:
                job = begun.pop(number)
                self.end(job.name)
                job.finish(result)
                yield job

    def group_size(self, runs: int, most: int) -> int:
        """Return the number of runs for each process, so that no core idles long at the end.

        Raises:
            EngineError: the Dask cluster has no workers.
        """
        cores = self.jobs if isinstance(self.jobs, int) else self.jobs.cores()
        if cores == 1:  # no other core waits, and each further group starts its cluster again
            return most
        return max(1, min(most, runs // (_GROUPS_EACH * cores)))

    def make_runs(
        self,
        function: Callable[..., Iterable[T | Death]],
        groups: Iterable[Group],
        add: Callable[[T], object],
        *,
        kind: type[T],
        activity: str = "running schedules",
        total: int | None = None,
        options: str = "",
        results: int = 1,
        preload: Sequence[str] = (),
        at_once: Callable[[Group, T], object] = lambda _group, _result: None,
    ) -> None:
        """Execute runs in the workers until all are done, one suffices, time is up, or Ctrl-C.

        A run whose worker has died is made once more, by itself.

        Args:
            function: yields the results of a group; called with its arguments and its numbers.
            add: takes the result of each run, in their order; returns True if no further is needed.
            kind: the class of the results.
            activity: the description for the progress display.
            options: the options of the runs; earlier results with other options are ignored.
            results: the number of results of each run, of which the last one counts.
            preload: modules that the workers need.
            at_once: called with each result as soon as it is known.

        Raises:
            JournalError: the file of ``resume`` is not a journal.
        """
        from kactors.search.workers import run_series  # a single run needs no multiprocessing

        journal = None
        if self.resume is not None:
            from kactors.search.inputs import with_inputs
            from kactors.search.journal import Journal  # cattrs takes long to import

            journal = Journal(self.resume, kind, options, self.display.say)
            function = partial(with_inputs, function)
            # Only a worker sees what the user's modules read when they are imported.
            preload = [name for name in preload if name.startswith("kactors.")]
        runs = _Runs(groups, add, at_once, journal, results, self)
        total = total if self.until == inf else None
        # A journal must see all that its runs read, and a thread may hold a lock during a fork.
        # That of the progress bar does not, and starts only later.
        forks = self.forks or (self.may_fork and journal is None and active_count() == 1)

        def locate(job: int, place: Callable[[], str]) -> None:
            self._locate(runs.name_of(job), place)

        try:
            for then in _DEATHS:
                if self._must_end():
                    return
                with (
                    self.searching(),
                    self.display.progress(activity, total) as advance,
                    closing(
                        run_series(function, runs.series(), self.jobs, preload, locate, forks)
                    ) as outcomes,
                ):
                    for done in outcomes:
                        advance(runs.take(done, then), None)
                        self.out_of_time = self.is_late()
                        if runs.ended or self._must_end():
                            return
                total = len(runs.lost)
                if not total:
                    return
        except SchedulerLost as problem:
            self.interrupted = True
            self.display.say(f"Error: {problem}. With --resume, a later hunt continues.")
            self.display.say_interrupted()
        finally:
            runs.add_rest()
            self.lost += runs.lost.values()

    def _must_end(self) -> bool:
        return self.interrupted or self.out_of_time

    def judge(
        self, campaign: Campaign, warnings: Sequence[Notice] = (), evidence: Sequence[Evidence] = ()
    ) -> Judgement:
        """Return the verdict of the search.

        Args:
            warnings: further parts that were not tested.
            evidence: what the search as a whole needs for a pass.
        """
        has_failed = not all(map(self.acceptance.accepts, campaign.findings))
        unfinished = () if has_failed else self.unfinished(campaign.runs)
        return judge(
            {name: part.requiring(*evidence) for name, part in campaign.coverage.items()},
            findings=campaign.findings,
            warnings=(*self.missing(), *unfinished, *warnings),
            acceptance=self.acceptance,
            interrupted=self.interrupted,
            lost=len(self.lost) + len(self.cut_off),
            strict=self.strict,
            reports_unused=not self.has_stopped,
        )

    def missing(self) -> list[Notice]:
        """Return warnings about the work that a limit has ended, and about lost runs."""
        warnings = [*self.skipped, *self.cut_off]
        if runs := listed((group.run_name(number) for group, number in self.lost), 3):
            text = f"these runs are missing, because their process died: {runs}"
            warnings.append(Notice("runs-lost", text))
        return warnings

    def unfinished(self, runs: int) -> tuple[Notice, ...]:
        """Return a warning if the time limit has left fewer runs than were wanted."""
        if self.out_of_time and runs < (self.wanted or 0):
            text = f"the time limit ended the search after {runs:,} of {self.wanted:,} runs"
            return (Notice("runs-left", text),)
        return ()


class _Runs(Generic[T]):
    """The runs of a command: those that are left, and results that wait for earlier ones.

    Attributes:
        ended: no further run is needed.
        lost: those whose worker has died, by their names, until they have a result.
    """

    def __init__(
        self,
        groups: Iterable[Group],
        add: Callable[[T], object],
        at_once: Callable[[Group, T], object],
        journal: Journal[T] | None,
        results: int,
        runner: Runner,
    ) -> None:
        self.ended = False
        self.lost: dict[str, tuple[Group, int]] = {}
        self._groups = groups
        self._add = add
        self._at_once = at_once
        self._journal = journal
        self._results = results
        self._runner = runner
        self._begun: dict[int, tuple[int, Group, int]] = {}
        self._early: dict[int, T | None] = {}
        self._places = 0
        self._known = 0
        self._expected = 0

    def series(self) -> Iterator[tuple[tuple[Any, ...], int]]:
        """Yield the arguments for each group, with its number of results.

        Runs that the journal has are left out. The second time, those are yielded that were lost,
        each by itself.
        """
        groups, self._groups = self._groups, ()
        for group, number in self.lost.values():
            groups = (*groups, attrs.evolve(group, numbers=(number,)))
        jobs = count()
        for group in groups:
            left = []
            for number in group.numbers:
                known = (
                    None if self._journal is None else self._journal.find(group.arguments, number)
                )
                if known is None:
                    left.append(number)
                    self._begun[next(jobs)] = self._places, group, number
                else:
                    self._at_once(group, known)
                    self._known += 1
                    self._early[self._places] = known
                self._places += 1
            if left:
                self._runner.begin(group.run_name(left[0]), group.name)
                yield (*group.arguments, tuple(left)), self._results * len(left)

    def name_of(self, job: int) -> str:
        """Return the name of the run to which a job of `series` belongs; empty if it has ended."""
        begun = self._begun.get(job // self._results)
        return begun[1].run_name(begun[2]) if begun else ""

    def take(self, done: JobResult[Any], then: str) -> int:
        """Handle a result or the death of a worker.

        Return how many runs are done since the last time.
        """
        run, step = divmod(done.number, self._results)
        index, group, number = self._begun[run]
        is_last = step == self._results - 1
        known, self._known = self._known, 0
        result = done.result
        if result is not None:
            result, inputs = (result, ()) if self._journal is None else result
            if is_last:  # before it is announced, which is when a user may press Ctrl-C
                self._early[index] = result
                self.lost.pop(group.run_name(number), None)
            self._at_once(group, result)
            if is_last and self._journal is not None:
                self._journal.add(group.arguments, number, result, inputs)
        elif is_last:
            self.lost[group.run_name(number)] = group, number
            worker = f"the worker on {group.name}, {group.unit} {number},"
            self._runner.display.say(f"{worker} {done.death}, {then}")
        if is_last:
            del self._begun[run]
            self._runner.end(group.run_name(number))
            if (following := self._begun.get(run + 1)) and following[1] is group:
                self._runner.begin(group.run_name(following[2]), group.name)
            self._early[index] = result
            self._add_ready()
        return known + is_last

    def _add_ready(self) -> None:
        while self._expected in self._early and not self.ended:
            result = self._early.pop(self._expected)
            self._expected += 1
            self.ended = result is not None and self._add(result) is True

    def add_rest(self) -> None:
        """Add the results that wait for earlier ones which will never arrive."""
        for index in sorted(self._early):
            self._expected = index
            self._add_ready()
