"""The search of a sweep: the core, the other single faults, and then second faults."""

from __future__ import annotations

import os
import pickle
import sys
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import closing
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Final

import attrs

from kactors.console.plain_text import counted, listed
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence
from kactors.forks.forked_process import Death
from kactors.runtime.clock import NANOSECONDS
from kactors.search.runner import Group, Runner
from kactors.testing.sweeps.aims import (
    NEEDS,
    OF_LINKS,
    Aim,
    Targets,
    Trial,
    in_turns,
    recovery_of,
    why_not_offered,
)
from kactors.testing.sweeps.named_faults import missing_kinds, never_started
from kactors.testing.sweeps.order import Order, order_of
from kactors.testing.sweeps.report import Failure, strike_of
from kactors.testing.sweeps.run import LATE_WORK_S, Outcome, Run
from kactors.testing.sweeps.start import Start
from kactors.testing.sweeps.timeline import CLIENT, Event
lazy from kactors.actors import World
lazy from kactors.testing.sweeps.caller import Caller
lazy from kactors.testing.sweeps.swept_test import Test

_LIMITS: Final = "`max_time`, --kactors-max-time or --kactors-runs"
_TOGETHER: Final = 8
_TOGETHER_ON_DASK: Final = 100
"""More runs for each job, because a worker of Dask repeats the setup for it."""

#: The faults of a run, and whether the points of its recovery are wanted.
_Task = tuple[tuple[Aim, ...], bool]


@attrs.frozen(kw_only=True)
class SweepResult:
    """The coverage of a sweep that has passed; ``str`` gives it as a sentence.

    Attributes:
        points: the number of points in the run without faults that any fault fits.
        kinds: the names of the kinds of faults that fit any of them.
        faults, faults_tried: the number of single faults that fit, and of those that were run.
        core, core_tried: the same for those among them that make up the core.
        second_faults, second_faults_tried: the same for faults during a recovery.
        unchecked: the number of runs in which the workload gave up, so that no check was made.
        warnings: the gaps and the warnings about what was not tested.
    """

    points: int
    kinds: tuple[str, ...]
    faults: int
    faults_tried: int
    second_faults: int
    second_faults_tried: int
    unchecked: int
    warnings: tuple[Notice, ...]
    core: int = 0
    core_tried: int = 0

    def __str__(self) -> str:
        if not self.faults:
            return "tried no fault"
        kinds = f"{counted(len(self.kinds), 'kind')} of fault"
        points, runs = counted(self.points, "point"), counted(self.faults, "run")
        all_points = f"all {points}" if self.points > 1 else points
        text = f"tried {all_points} with {kinds} in {runs}"
        if self.faults_tried < self.faults:
            share = f"{self.faults_tried:,} of the {self.faults:,} faults"
            core = "all" if self.core_tried == self.core else f"only {self.core_tried:,} of the"
            text = f"tried {share} that fit {points}, with {core} {self.core:,} of its core"
        if self.second_faults:
            text += f", and {self.second_faults_tried:,} of {self.second_faults:,} second faults"
        if self.unchecked == 1:
            text += "; 1 run was not checked"
        elif self.unchecked:
            text += f"; {self.unchecked:,} runs were not checked"
        return text


class Runs:
    """Makes the runs of a test, each in a fork of its start.

    Args:
        usual: the `Event.likeness` of each point in the run without faults.

    Attributes:
        is_warm: whether the first run without faults has ended.
    """

    def __init__(self, test: Test, usual: frozenset[Hashable] = frozenset()) -> None:
        self.test, self.usual = test, usual
        self.start, self.is_warm = Start(test.new_world), False

    def for_worker(self) -> Callable[[], Runs]:
        """Return a function that creates these runs on a worker of Dask, from the same files."""
        test = import_module("cloudpickle").dumps(self.test)
        return partial(_load_runs, Path.cwd(), sys.path, test, self.usual)

    def warm_up(self) -> None:
        """Load what all runs need."""
        self.start.warm_up(partial(self.brief, ((), False)))
        self.is_warm = True

    def calm(self, look: Callable[[World], Targets]) -> tuple[Targets, Outcome]:
        """Warm up; return the targets that a function finds, and the run without faults."""

        def run(world: World) -> tuple[Targets, Outcome] | KactorsError:
            try:
                targets = look(world)
            except KactorsError as mistake:  # if it were raised, it would get the fork's traceback
                return mistake
            return targets, self.outcome((), world)

        if isinstance(result := self.start.warm_up(run), KactorsError):
            raise result
        self.is_warm = True
        return _alive(result)

    def without_faults(self, delay: float) -> Outcome:
        """Make a run without faults, whose check is put off by some virtual seconds."""
        test = self.test.put_off(delay)
        return _alive(self.start.in_copy(lambda world: Run(test, (), world).outcome()))

    def brief(self, task: _Task, world: World) -> Outcome:
        """Make a run; leave in its outcome only the events that the search needs."""
        aims, wants_recovery = task
        outcome = self.outcome(aims, world)
        recovery = recovery_of(outcome.events, aims[0], self.usual) if wants_recovery else ()
        return attrs.evolve(outcome, events=tuple(recovery), check_events=())

    def outcome(self, aims: tuple[Aim, ...], world: World) -> Outcome:
        """Make a run, and return its outcome with all events."""
        return Run(self.test, aims, world).outcome()


def _alive[T](result: T | Death) -> T:
    if isinstance(result, Death):
        raise KactorsError(f"the process of a run {result.why}")
    return result


def _load_runs(directory: Path, path: list[str], test: bytes, usual: frozenset[Hashable]) -> Runs:
    try:
        os.chdir(directory)
        sys.path[:0] = [folder for folder in path if folder not in sys.path]
        runs = Runs(pickle.loads(test), usual)  # noqa: S301 - from the user's own test
    except (OSError, ImportError) as problem:
        raise KactorsError(
            f"a Dask worker cannot load the test ({problem}): it needs the project in {directory}"
        ) from problem
    runs.warm_up()
    return runs


def _run_group(
    make_runs: Callable[[], Runs], tasks: list[_Task], first: int, numbers: Sequence[int]
) -> Iterator[tuple[int, Outcome] | Death]:
    """Yield the number and the outcome of some runs; this is the job of a worker."""
    with closing((runs := make_runs()).start):
        for number in numbers:
            outcome = runs.start.in_copy(partial(runs.brief, tasks[number - first]))
            yield outcome if isinstance(outcome, Death) else (number, outcome)


@attrs.frozen(kw_only=True)
class _Group(Group):
    """Runs that messages name by the value that replays them."""

    token_of: Callable[[int], object]

    def run_name(self, number: int) -> str:
        return f"the run {self.token_of(number)}"


class Sweep:
    """The trials of a test, and what is known of them.

    Args:
        wants_all: whether faults outside of the core that are left untried give a warning.
        named: the kinds of faults that are a gap if the sweep tries none of them.

    Attributes:
        causes: those of its failures, each with the faults and the failure of one run.
        outputs: the last lines of each program, if the workload has had no success.
    """

    def __init__(
        self,
        runs: Runs,
        runner: Runner,
        caller: Caller,
        *,
        wants_all: bool,
        named: Sequence[str] = (),
    ) -> None:
        self.causes = caller.causes()
        self.outputs: tuple[str, ...] = ()
        self._wants_all, self._named = wants_all, named
        self._runs, self._runner, self._caller, self._most = runs, runner, caller, caller.runs
        self._targets = Targets((), (), (), ())
        self._points: list[Event] = []
        self._order = Order([], [])
        self._singles: list[Trial] = []
        self._seconds: list[Trial] = []
        self._recoveries: list[tuple[Trial, Sequence[Event]]] = []
        self._tried: set[tuple[Aim, ...]] = set()
        self._missed: list[Trial] = []
        self._gave_up: dict[Notice, list[Trial]] = {}
        self._warnings: dict[str, Notice] = {}
        self._unchecked = 0
        self._lack_of_success = ""
        self._left_out: list[Notice] = []
        self._has_begun = False

    def begin(self, targets: Targets, calm: Outcome) -> None:
        """Find the faults that fit the run without faults, unless that has failed."""
        self._add_failures((), calm.all_failures)
        if calm.failures or self.causes.ends_search:
            return
        self._warnings = {warning.id: warning for warning in calm.warnings}
        self._lack_of_success = _lack_of_success(calm)
        if self._caller.judge(Coverage(evidence=self._workload_evidence())).verdict != "held":
            self.outputs = calm.outputs
            return  # the core may take long, and could not make up for that
        check_s = (calm.times.check_end_ns - calm.times.check_begin_ns) / NANOSECONDS
        ahead = self._runs.without_faults(delay=max(LATE_WORK_S, check_s))
        order = order_of(targets, calm, ahead)
        self._add_failures((), ahead.background)
        if ahead.gave_up or ahead.failures:
            # If nothing happens in that time, the check has merely seen something expire.
            has_work = order.has_point_after(calm.times.check_begin_ns)
            if has_work or not ahead.times.check_begin_ns or ahead.has_broken_service:
                self._add_late_work(ahead)
            calm = ahead = self._runs.without_faults(delay=0)
            if calm.failures:  # or the first fault would get the blame
                self._add_failures((), calm.failures)
                return
            order = order_of(targets, calm, ahead)
        self._targets, self._order = targets, order
        self._singles = [*order.core, *order.rest]
        self._points = [event for event in ahead.events if event.kind]
        self._runs.usual = frozenset(point.likeness for point in self._points)
        self._left_out = list(_servers_left_out(ahead, targets))
        self._has_begun = True

    def _add_late_work(self, ahead: Outcome) -> None:
        """Report a run without faults that has not passed with a later check."""
        self._add_failures((), ahead.failures[:1])
        if not ahead.failures:
            text = (
                f"work that begins more than {self._runs.test.settle:g} s after the workload got "
                f"no faults, because the test skips itself with a later check ({ahead.gave_up}): "
                "make the skip independent of the time"
            )
            self._warnings["late-work"] = Notice("late-work-untested", text, case="skipped")

    def try_core(self, *, second_faults: bool) -> None:
        """Run the trials of the core, until a failure ends the search or a limit is met."""
        if not self.causes.ends_search:
            self._try(self._order.core, "faults of the core", wants_recovery=second_faults)

    def try_rest(self, *, second_faults: bool) -> None:
        """Do the same with the other single faults, and then with second faults."""
        if not self.causes.ends_search:
            self._try(self._order.rest, "further faults", wants_recovery=second_faults)
        if self.causes.ends_search or not self._runner.complete or self._runner.out_of_time:
            return
        with self._runner.searching():  # there may be so many that Ctrl-C comes here
            trials = (
                self._targets.trials(points, first.aims) for first, points in self._recoveries
            )
            self._seconds = list(in_turns(trials))
        self._try(self._seconds, "second faults", wants_recovery=False)

    def _try(self, trials: list[Trial], faults: str, *, wants_recovery: bool) -> None:
        runner, runs = self._runner, self._runs
        trials = trials[: None if self._most is None else self._most - len(self._tried)]
        tasks = [(trial.aims, wants_recovery and not trial.round) for trial in trials]
        is_local = isinstance(runner.jobs, int)
        size = runner.group_size(len(tasks), _TOGETHER if is_local else _TOGETHER_ON_DASK)
        make_runs = (lambda: runs) if is_local else runs.for_worker()
        groups = (
            _Group(
                "the sweep",
                (make_runs, part, first),
                tuple(range(first, first + len(part))),
                "run",
                token_of=lambda number: runs.test.token(trials[number].aims),
            )
            for first in range(0, len(tasks), size)
            for part in (tasks[first : first + size],)
        )

        def add(result: tuple[int, Outcome]) -> bool:
            self._add(trials[result[0]], result[1])
            return self.causes.ends_search

        if tasks:
            runner.make_runs(
                _run_group,
                groups,
                add,
                kind=tuple,
                activity=f"trying {len(tasks):,} {faults}",
                total=len(tasks),
            )

    def _add(self, trial: Trial, outcome: Outcome) -> None:
        self._add_failures(trial.aims, outcome.all_failures)
        if not outcome.failures:
            if outcome.missed:
                self._missed.append(trial)
                return
            if outcome.gave_up:
                self._gave_up.setdefault(outcome.gave_up, []).append(trial)
            elif outcome.events:
                self._recoveries.append((trial, outcome.events))
        self._tried.add(trial.aims)
        self._unchecked += not outcome.is_checked
        for warning in outcome.warnings:
            text = f"{warning}\n    {self._example(trial)}"
            self._warnings.setdefault(warning.id, warning.reworded(text))

    def _add_failures(self, aims: tuple[Aim, ...], failures: Sequence[Failure]) -> None:
        for failure in failures:
            if self.causes.ends_search:
                return
            finding = self._caller.scoped(failure.finding)
            # A second fault that fails alone in the same way does not need the first one.
            fields = {name: value for name, value in finding.fields.items() if name != "phase"}
            alone = Notice(finding.code, finding, **fields)
            if any(alone.id == cause for _, cause in self.causes.failures):
                finding = alone
            self.causes.add_failure(finding, (aims, failure), len(aims))
            self._caller.announce(finding, self._runs.test.put_off(failure.delay).token(aims))

    def coverage(self) -> Coverage:
        """Return the warnings, and the evidence that a sweep needs in order to pass."""
        result = self.result()
        if not self._has_begun:
            reason = (
                "the run without faults has not passed: fix its failure even if it is accepted, "
                "or allow more time (`max_time` or --kactors-max-time) if no failure is shown"
            )
        elif not self._points:
            reason = (
                "no fault fits the workload: it has used neither the network nor a disk, so let it "
                "call a service"
            )
        elif not self._singles:
            reason = (
                f"no fault fits the workload: give {self._source_of_kinds} more kinds of faults, "
                f"or the sweep other `hosts` than {CLIENT}"
            )
        else:
            reason = f"the sweep {result}. If a limit has ended it, raise {_LIMITS}"
        lack = f"no fault took effect; {reason}"
        evidence = (
            *self._workload_evidence(),
            # Each fault that strikes prevents or delays the operation at its point.
            Evidence("fault-took-effect", lack, bool(self._tried)),
            check_evidence(was_made=result.unchecked < len(self._tried)),
        )
        return Coverage(limits=result.warnings, evidence=evidence)

    def _workload_evidence(self) -> tuple[Evidence, ...]:
        """Return the evidence that the workload does what it would do on real machines."""
        lack = self._lack_of_success
        # A function cannot get a real process, and may have taken the refusal for a fault.
        warnings = self._warnings.values()
        refusal = next((one for one in warnings if one.fields.get("feature") == "refusal"), "")
        return (
            Evidence("operation-acknowledged", lack, not lack, can_be_waived=True),
            Evidence("nothing-refused", refusal, not refusal, can_be_waived=True),
        )

    def result(self) -> SweepResult:
        """Return what was tested."""
        left = [trial for trial in self._singles if trial.aims not in self._tried]
        return SweepResult(
            points=len({trial.point for trial in self._singles}),
            kinds=tuple(dict.fromkeys(trial.aims[0].class_name for trial in self._singles)),
            faults=len(self._singles),
            faults_tried=len(self._singles) - len(left),
            core=len(self._order.core),
            core_tried=sum(trial.aims in self._tried for trial in self._order.core),
            second_faults=len(self._seconds),
            second_faults_tried=sum(len(aims) > 1 for aims in self._tried),
            unchecked=self._unchecked,
            warnings=(*self._untested(left), *self._warnings.values()),
        )

    @property
    def kinds_tried(self) -> set[str]:
        """The names of the kinds of faults that have struck."""
        return {aim.class_name for aims in self._tried for aim in aims}

    @property
    def _source_of_kinds(self) -> str:
        return "--kactors-fault" if self._caller.faults else "`kinds`"

    def why_untried(self, name: str) -> str:
        """Return why no fault of a kind has struck, and what to change."""
        if name not in self._targets.kinds:
            return why_not_offered(name)
        if any(trial.aims[0].class_name == name for trial in self._singles):
            return f"no run got as far as one, so raise or remove {_LIMITS}"
        return (
            f"it needs {NEEDS[name]}, so let the workload have one, or leave the fault out of "
            f"{self._source_of_kinds}"
        )

    def _untested(self, left: list[Trial]) -> Iterator[Notice]:
        aims = [trial.aims[0] for trial in self._singles]
        struck = {aim.victim for aim in aims} | {aim.peer for aim in aims if aim.fault in OF_LINKS}
        yield from self._left_out
        if self._has_begun:
            for name in missing_kinds(self._named, self.kinds_tried):
                yield never_started(name, self.why_untried(name))
        named = {warning.fields["host"] for warning in self._left_out}
        for host in self._targets.victims:
            if aims and host not in struck and host not in named:
                text = (
                    f"{host} had no part in the workload that a fault fits, and so got none: "
                    "let the workload use it, or leave it out of `hosts`"
                )
                yield Notice("host-without-fault", text, host=host)
        for host in sorted({point.host for point in self._points}.difference(self._targets.hosts)):
            text = f"{host} got no fault, because it was added late: add all hosts in the setup"
            yield Notice("host-without-fault", text, host=host)
        missed = set(self._missed)
        yield from self._runs_left([trial for trial in left if trial not in missed])
        if self._missed:
            yield Notice(
                "run-not-repeated",
                f"{counted(len(self._missed), 'run')} did not repeat the run without faults, so "
                "the fault never came. To find the line of your code that varies, pass a function "
                "that runs the setup and the workload in a World to "
                "`kactors.testing.check_repeatable`",
            )
        for error, trials in self._gave_up.items():
            if error.fields.get("exception") == "none":  # it hangs, so there is no error to catch
                advice = "give its calls a timeout, and let it retry"
            else:
                advice = "let it retry, or catch the error"
            lost = "its rest was not tested" if error.case else "the check was not made"
            yield error.reworded(
                f"the workload gave up ({error}) in {len(trials):,} of the runs, so {lost}: "
                f"{advice}\n    {self._example(trials[0])}"
            )

    def _runs_left(self, left: list[Trial]) -> Iterator[Notice]:
        """Yield a notice if the user's limit has left faults untried; of the core, that is a gap.

        The default limit gives none, or the machine's speed would decide a strict verdict.
        """
        if self._runner.lost and not self._runner.out_of_time:
            return  # they have their own warning
        if of_core := len(set(left).intersection(self._order.core)):
            yield Notice(
                "runs-left",
                f"the core was cut short: {of_core:,} of its {len(self._order.core):,} faults were "
                "not tried, so the result depends on the limit. The core is the first part of a "
                f"sweep, which is the same on each machine: to complete it, remove {_LIMITS}",
                part="core",
            )
        elif left and self._wants_all:
            new = Counter(trial.aims[0].victim for trial in left if not trial.round)
            hosts = listed(f"{count} of {host}" for host, count in new.most_common())
            which = "each repeats one that was tried at the same place in the code"
            which = f"some of them at places that had none ({hosts})" if new else which
            yield Notice(
                "runs-left",
                f"{len(left):,} of {len(self._singles):,} faults were not tried; {which}. "
                "Raise max_time, or shorten the workload",
                case="limit",
            )

    def _example(self, trial: Trial) -> str:
        strike = strike_of(trial.aims[-1], trial.point, self._runs.test.stall)
        token = self._runs.test.token(trial.aims)
        option = f"--kactors-replay={token}" if self._caller.test else f'replay="{token}"'
        return f"For example when {strike}; to replay it, pass {option}"


def _lack_of_success(calm: Outcome) -> str:
    """Return what the workload has not achieved in the run without faults; empty if nothing."""
    if calm.unreached:
        reasons = {one.target: one.reason for one in calm.refusals if one.caller == CLIENT}
        targets = (
            f"{target} (connection refused: {reasons[target]})" if target in reasons else target
            for target in calm.unreached
        )
        return (
            f"the workload had no success even without faults: it failed with {listed(targets)}. "
            "Check its addresses, and that the setup starts the services"
        )
    if calm.refused_writes:
        return (
            f"{listed(calm.refused_writes)} of the workload was refused even without faults. "
            "Check the paths, the credentials and the bodies of these requests"
        )
    return ""


def _servers_left_out(outcome: Outcome, targets: Targets) -> Iterator[Notice]:
    """Yield the warnings about servers that a run without faults has not reached."""
    refused = set()
    for caller, host, port, target, reason in outcome.refusals:
        is_known = caller == CLIENT and outcome.unreached
        if not is_known and (caller in targets.victims or host in targets.victims):
            refused.add(host)
            text = (
                f"each connection from {caller} to {target} was refused even without faults, so "
                f"the work that needs it got no fault; {reason}. Check the address, and that the "
                "server listens"
            )
            yield Notice("host-without-fault", text, host=host, caller=caller, port=port)
    for host in outcome.unused_servers:
        if host in targets.victims and host not in refused:
            text = (
                f"{host} had no part in the workload: it listens, but nobody has dealt with it "
                "between the setup and the check. "
                "Let the workload use it, or leave it out of `hosts`"
            )
            yield Notice("host-without-fault", text, host=host)


def check_evidence(*, was_made: bool) -> Evidence:
    """Return the evidence that a run with a fault has got as far as its check."""
    lack = (
        "no run with a fault was checked, because the workload gave up or failed: "
        "let it retry, or catch the errors that faults cause"
    )
    return Evidence("check-made", lack, was_made)
