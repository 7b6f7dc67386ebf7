"""Executes the runs of a search in worker processes, within its time limit.

A *search* (or *hunt*) runs a simulation many times, with different seeds, to find a failure. The
system that it tests is its *subject*. A command creates one `Runner`, which does the part that all
searches have in common:

* `Runner.make_runs` hands each `Group` of runs to a worker, and passes the results to the caller in
  the order of the runs, so that the report does not depend on the workers' speed. A run whose
  worker dies is tried once more. With ``--resume``, results are also written to a file, the
  *journal*, and runs that it already has are not made again. `_Runs` keeps the books for this.
* `Runner.run_in_copies` is for work that continues from the state of this process: each `Job` runs
  in a fork (a *copy*) of it.
* `Runner.searching` ends the work at the time limit or at Ctrl-C, and records that. A run that was
  cut off after unusually long may be in an endless loop, so it is reported.
* `Runner.judge` gives the verdict for the `Campaign`, the caller's collection of results. Without a
  failure, a search that was interrupted or has lost runs is *inconclusive* instead of passed.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from itertools import count
from math import inf
from pathlib import Path
from threading import active_count  # noqa: TID251 - the threads of the command, outside of all runs
from time import monotonic  # noqa: TID251 - how long a search takes, which no run sees
from typing import Any, Final, NamedTuple

import attrs

from kactors.console.plain_text import listed
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import MORE_TIME, Evidence, Judgement, judge
from kactors.search.dask_workers import SchedulerLost, Workers
from kactors.search.display import Display
from kactors.search.limits import Limits, TimeUp
lazy from kactors.forks.forked_process import Death, in_copies
lazy from kactors.search.campaign import Campaign
lazy from kactors.search.inputs import with_inputs
lazy from kactors.search.journal import Journal
lazy from kactors.search.workers import JobResult, run_series

#: Each core should get at least this many groups, so that all cores finish at about the same time.
_GROUPS_EACH: Final = 4
#: There are two attempts at a run. For each, this ends the message if the run's worker dies.
_AFTER_DEATH: Final = ("and is run once more", "again: this run is missing")
#: A run is overdue once it has taken this many times as long as any finished run of its subject.
_OVERDUE_FACTOR: Final = 5
#: Without a finished run to compare with, a run is suspected to be endless after these seconds.
_FIRST_RUN_S: Final = 30


@attrs.frozen
class Group:
    """Runs that one process executes in sequence, because they share work.

    Attributes:
        name: the name of the runs in messages.
        arguments: the first arguments of the function that makes the runs; the numbers follow.
        numbers: their seeds, or their places in a series.
        unit: the word for a number in messages, such as "seed" or "schedule".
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
        run: called in the copy.
        finish: called in this process with the result of ``run``, or with a `Death` if the copy has
            died.
    """

    name: str
    run: Callable[[], Any]
    finish: Callable[[Any], Any]


class _RunUnderWay(NamedTuple):
    """A run that has begun, with the time of `monotonic` at which it did."""

    subject: str
    began: float


@attrs.define(kw_only=True)
class Runner(Limits):
    """The limits and the workers of a search, and how it has ended.

    Attributes:
        jobs: the number of local worker processes, or a Dask cluster.
        resume: the path of the journal; None if none is kept.
        forks: whether local workers must be forks of this process, which can run closures.
            Otherwise they come from the fork server of `multiprocessing`.
        may_fork: whether to use such forks where that is safe, because they start faster.
        names_uncounted: whether to tell the user which ordinary runs the time limit has cut off.
        strict: whether warnings make the search inconclusive.
        acceptance: the failures and warnings that the user has accepted as known.
        wanted: the number of runs that the user has asked for; None if only the time is limited.
        display: shows progress and messages.
        interrupted: whether Ctrl-C, or the loss of the Dask scheduler, has ended the search.
        out_of_time: whether the time limit has ended it.
        shrinking_cut_short: whether Ctrl-C or the time limit has ended the shrinking of a failure,
            which looks for a simpler run with the same failure.
        lost: the group and the number of each run that has no result because its worker died.
        cut_off: a gap for each run that a limit has ended, and that may be endless.
        skipped: notices about other work that the time limit has prevented.
        campaign: the results so far, for a command that is ended before it has reported them.
        has_stopped: whether the search has stopped at a failure, with runs left.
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
    #: The runs that have begun and not ended, by their names.
    _under_way: dict[str, _RunUnderWay] = attrs.field(factory=dict, init=False)
    #: The line of the user's code at which each overdue run was when it was cut off.
    _lines: dict[str, str] = attrs.field(factory=dict, init=False)
    #: The duration of the longest finished run of each subject.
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
        """Enforce the time limit on the enclosed code, and record if it or Ctrl-C ends the code.

        Neither raises an exception, so that the caller goes on to report the results so far.
        """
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
        """Report the runs that were under way when the time limit came."""
        ordinary_runs = []
        for name, run in self._under_way.items():
            wall_s = self._overdue_s(name)
            if not wall_s:
                ordinary_runs.append(name)
                continue
            line = self._lines.get(name)
            place = f" (in {line})" if line else ""
            text = (
                f"the time limit cut off {name} after {wall_s:.0f} s{place}: "
                f"look for an endless loop, or {MORE_TIME}"
            )
            if run.subject in self._longest_s or wall_s > _FIRST_RUN_S:
                self.cut_off.append(Notice("cut-off", text))
            else:
                # No run of this subject has finished, so its runs may simply be slow.
                self.skipped.append(Notice("cut-off", text, case="limit"))
        if ordinary_runs and self.names_uncounted:
            names = listed(ordinary_runs, 3)
            self.display.say(f"Not counted, because the time limit came first: {names}")

    def _overdue_s(self, name: str) -> float:
        """Return for how long a run has been under way, or 0 if that is not unusually long."""
        run = self._under_way.get(name)
        if run is None:
            return 0
        wall_s = monotonic() - run.began
        longest_s = self._longest_s.get(run.subject, 0)
        # `grace_s` is the time that any run gets to finish after the limit.
        return wall_s if wall_s > max(_OVERDUE_FACTOR * longest_s, self.grace_s) else 0

    def _locate(self, name: str, place: Callable[[], str]) -> None:
        """Note the user's line in a run that may be endless, before its process is killed.

        Args:
            place: asks the run's process for that line, which takes time.
        """
        if self._overdue_s(name) and self.is_late():
            self._lines[name] = place()

    def begin(self, name: str, subject: str = "") -> None:
        """Note that a run begins, so that it can be named if a limit cuts it off.

        Args:
            subject: the same for runs that should take about equally long.
        """
        self._under_way[name] = _RunUnderWay(subject, monotonic())

    def end(self, name: str) -> None:
        """Note that a run has ended."""
        if name in self._under_way:
            subject, began = self._under_way.pop(name)
            self._longest_s[subject] = max(self._longest_s.get(subject, 0), monotonic() - began)

    def run_in_copies(self, jobs: Iterable[Job], processes: int) -> Generator[Job]:
        """Run jobs concurrently; yield each when it is finished.

        A job is taken only when a process is free. Closing the iterator kills those that run.
        """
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

        Args:
            runs: the number of all runs.
            most: the maximum size of a group.

        Raises:
            EngineError: the Dask cluster has no workers.
        """
        cores = self.jobs if isinstance(self.jobs, int) else self.jobs.cores()
        if cores == 1:
            # No other core can be idle, and each further group would repeat the shared work.
            return most
        return max(1, min(most, runs // (_GROUPS_EACH * cores)))

    def make_runs[T](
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
        """Execute runs in the workers until all are done, or ``add``, a limit or Ctrl-C ends them.

        A run whose worker has died is made once more, by itself.

        Args:
            function: yields the results of a group; called with its arguments and its numbers.
            add: takes the result of each run, in their order; returns True if no further is needed.
            kind: the class of the results, for reading them from the journal.
            activity: the description for the progress display.
            total: the number of runs, for the progress display.
            options: the options of the runs as text. Results with other options in the journal are
                ignored.
            results: the number of results that ``function`` yields for each run. The earlier ones
                are preliminary, and go only to ``at_once``.
            preload: modules that the workers need.
            at_once: called with each result as soon as it is known, in any order.

        Raises:
            JournalError: the file of ``resume`` is not a journal.
        """
        journal = None
        if self.resume is not None:
            journal = Journal(self.resume, kind, options, self.display.say)
            # A saved result is valid only while the files that its run has read are unchanged. So
            # each result comes with the list of these inputs.
            function = partial(with_inputs, function)
            # The user's modules are not preloaded, or the files that their imports read would be
            # missing from that list.
            preload = [name for name in preload if name.startswith("kactors.")]
        runs = _Runs(groups, add, at_once, journal, results, self)
        if self.until != inf:
            total = None  # with a time limit, the number of runs is not known in advance
        # A fork is not safe with a journal, because it would not see the inputs that this process
        # has already read. Nor is it with other threads, which may hold a lock during the fork. The
        # thread of the progress bar holds none, and starts only later.
        forks = self.forks or (self.may_fork and journal is None and active_count() == 1)

        def locate(job: int, place: Callable[[], str]) -> None:
            self._locate(runs.name_of(job), place)

        try:
            # The first pass makes all runs, and the second those whose worker has died.
            for after_death in _AFTER_DEATH:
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
                        advance(runs.take(done, after_death), None)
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
            warnings: further gaps and warnings.
            evidence: what the search as a whole needs for a pass.
        """
        # After a failure, it does not matter that further runs were left out.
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
            # An accepted id that has matched nothing may belong to one of the runs that are left.
            reports_unused=not self.has_stopped,
        )

    def missing(self) -> list[Notice]:
        """Return notices about the work that a limit has ended, and about lost runs."""
        warnings = [*self.skipped, *self.cut_off]
        if runs := listed((group.run_name(number) for group, number in self.lost), 3):
            text = (
                f"these runs are missing, because their process died: {runs}. "
                "Repeat one of them alone to see why, or use fewer workers if memory is short "
                "(--jobs)"
            )
            warnings.append(Notice("runs-lost", text))
        return warnings

    def unfinished(self, runs: int) -> tuple[Notice, ...]:
        """Return a warning if the time limit has left fewer runs than were wanted."""
        if self.out_of_time and runs < (self.wanted or 0):
            text = (
                f"the time limit ended the search after {runs:,} of {self.wanted:,} runs: "
                f"{MORE_TIME}, or ask for fewer runs"
            )
            return (Notice("runs-left", text, case="limit"),)
        return ()


class _PendingRun(NamedTuple):
    """A run that was handed to a worker.

    Attributes:
        position: its place in the order in which results are passed to ``add``.
        number: its seed, or its place in a series.
    """

    position: int
    group: Group
    number: int


class _Runs[T]:
    """The bookkeeping of one call of `Runner.make_runs`, which also describes the arguments.

    `series` hands out the runs, and `take` receives their results. Workers finish in any order, so
    a result waits here until all earlier ones have been passed to ``add``.

    `run_series` numbers the results that it expects from 0 in each pass, and calls each a *job*.
    Every run has ``results`` consecutive jobs, so a division gives the index of a job's run.

    Attributes:
        ended: whether ``add`` has said that no further run is needed.
        lost: the runs whose worker has died, by their names, until they have a result.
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
        # The runs that workers have and that have not ended, by their index in this pass.
        self._pending: dict[int, _PendingRun] = {}
        # The results that wait for earlier ones, by their position; None if the worker died.
        self._waiting_results: dict[int, T | None] = {}
        self._next_position = 0
        self._next_position_to_add = 0
        # The number of runs that were found in the journal, and not yet counted as progress.
        self._uncounted_from_journal = 0

    def series(self) -> Iterator[tuple[tuple[Any, ...], int]]:
        """Yield the arguments for each group, with its number of results.

        Runs that the journal has are left out. The first call yields all groups. The second yields
        the lost runs, each by itself, so that a run that kills its worker takes no others with it.
        """
        groups, self._groups = self._groups, ()
        for group, number in self.lost.values():
            groups = (*groups, attrs.evolve(group, numbers=(number,)))
        run_indexes = count()
        for group in groups:
            numbers_to_run = []
            for number in group.numbers:
                saved = None
                if self._journal is not None:
                    saved = self._journal.find(group.arguments, number)
                if saved is None:
                    numbers_to_run.append(number)
                    self._pending[next(run_indexes)] = _PendingRun(
                        self._next_position, group, number
                    )
                else:
                    self._at_once(group, saved)
                    self._uncounted_from_journal += 1
                    self._waiting_results[self._next_position] = saved
                self._next_position += 1
            if numbers_to_run:
                # A group is taken from here only when a worker is free, so its first run begins
                # now.
                self._runner.begin(group.run_name(numbers_to_run[0]), group.name)
                arguments = (*group.arguments, tuple(numbers_to_run))
                yield arguments, self._results * len(numbers_to_run)

    def name_of(self, job: int) -> str:
        """Return the name of the run to which a job belongs; empty if the run has ended."""
        run = self._pending.get(job // self._results)
        return run.group.run_name(run.number) if run else ""

    def take(self, done: JobResult[Any], after_death: str) -> int:
        """Handle a result or the death of a worker; return the number of runs that are newly done.

        Args:
            after_death: the end of the message if the worker has died.
        """
        run_index, result_index = divmod(done.number, self._results)
        position, group, number = self._pending[run_index]
        is_final = result_index == self._results - 1
        newly_done, self._uncounted_from_journal = self._uncounted_from_journal, 0
        result = done.result
        if result is not None:
            inputs = ()
            if self._journal is not None:
                result, inputs = result  # the pair that `with_inputs` has made
            if is_final:
                # Store the result before `at_once` shows it, which is when a user may press Ctrl-C.
                self._waiting_results[position] = result
                self.lost.pop(group.run_name(number), None)
            self._at_once(group, result)
            if is_final and self._journal is not None:
                self._journal.add(group.arguments, number, result, inputs)
        elif is_final:
            self.lost[group.run_name(number)] = group, number
            worker = f"the worker on {group.name}, {group.unit} {number},"
            self._runner.display.say(f"{worker} {done.death}, {after_death}")
        if is_final:
            del self._pending[run_index]
            self._runner.end(group.run_name(number))
            # The worker goes on with the next run of its group, if there is one.
            following = self._pending.get(run_index + 1)
            if following is not None and following.group is group:
                self._runner.begin(group.run_name(following.number), group.name)
            self._waiting_results[position] = result
            self._add_ready()
            newly_done += 1
        return newly_done

    def _add_ready(self) -> None:
        """Pass results to ``add`` in order, up to the first one that has not arrived."""
        while self._next_position_to_add in self._waiting_results and not self.ended:
            result = self._waiting_results.pop(self._next_position_to_add)
            self._next_position_to_add += 1
            self.ended = result is not None and self._add(result) is True

    def add_rest(self) -> None:
        """Add the results that wait for earlier ones which will never arrive."""
        for position in sorted(self._waiting_results):
            self._next_position_to_add = position
            self._add_ready()
