"""The decorator `simulate`: a test runs with many seeds, and a failure keeps only its causes."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial, wraps
from types import FrameType
from typing import Any, Final, overload
from unittest import mock

import attrs

from kactors.actors import World
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.faults.checks import is_number
from kactors.plain_text import counted, listed
from kactors.programs.loops.loop import Handle
from kactors.runtime.frames import awaiting, is_users
from kactors.runtime.sim.timing import Purpose, TimingName, timing_named
from kactors.search import Subject, items_of
from kactors.search.overruns import in_time
from kactors.search.pytest_runs import Token
from kactors.search.runner import Runner
from kactors.search.subject_hunt import shrink_in_time
from kactors.testing.sweeps.caller import Caller, replay_evidence, with_note
from kactors.testing.sweeps.calls import (
    GIVEN,
    Call,
    failure_of,
    is_skip,
    refuse_generator,
    run_to_end,
)
from kactors.testing.sweeps.causes import finding_of
from kactors.testing.sweeps.delays import TICKS, Delays
from kactors.testing.sweeps.report import Report
from kactors.testing.sweeps.timeline import CLIENT, Timeline

_SHRINKING_RUNS: Final = 1000
_SHRINKING_S: Final = 20.0
_DELAYS_NAMED: Final = 2
_HAS_STATE: Final = (
    "The same seed does not always have the same result. Does the test keep state from one seed to "
    "the next, in a fixture or in a global variable?"
)
_DELAYS: Final[dict[Purpose, str]] = {
    "turn": "the event loop of {host} was {milliseconds:.3g} ms late",
    "event": "the next event came before the tasks that were ready",
    "timers": "two close timers of {host} fired in one turn",
    "tick": "a message arrived at the other of its two nearest ticks",
    "split": "TCP split a write",
    "thread": "the threads of {host} changed their order",
}


@attrs.frozen
class _Outcome:
    """The result of a run.

    Attributes:
        schedule: has all decisions that were drawn.
        violation: the first error that is not accepted.
        findings: those of the accepted errors before it, and its own.
    """

    schedule: Token
    violation: BaseException | None
    findings: list[Notice]
    warnings: tuple[Notice, ...]


@attrs.frozen
class _Test(Subject[Token, _Outcome]):
    """A test whose schedules are the decisions of its timing."""

    parts = (items_of("kept"),)

    function: Callable[..., Any]
    timing: TimingName
    timeout: float
    caller: Caller

    def draw(self, seed: int, number: int) -> Token:
        """Return the seed of a run, without any decisions."""
        return Token(seed + number)

    def signature(self, outcome: _Outcome) -> str | None:
        """Return the id of the failure's cause."""
        return None if outcome.violation is None else finding_of(outcome.violation).id

    def run(self, schedule: Token) -> _Outcome:
        """Run the test with only the decisions of a schedule."""
        return self.explore(schedule.seed, schedule.kept)

    def explore(self, seed: int, kept: Sequence[str] | None = None) -> _Outcome:
        """Run the test with some decisions of a seed; by default with all."""
        world = World(seed, timing=self.timing)
        return self._outcome(world, Delays(world, kept))

    def explain(self, schedule: Token) -> tuple[_Outcome, Report | None]:
        """Run the test like `run`, and record what it does."""
        world = World(schedule.seed, timing=self.timing)
        kernel, timeline = world.simulation.kernel, Timeline(world)
        causes: dict[int, str] = {}

        def note(purpose: Purpose, number: float) -> None:
            late_ms = (kernel.timing.length_ns(number) or 0) / 1e6
            host = kernel.task.host.name if kernel.task else CLIENT
            text = _DELAYS[purpose].format(milliseconds=late_ms, host=host)
            causes[len(timeline.events)] = text
            timeline.remark(host, text)

        with _steps_recorded(world, timeline):
            outcome = self._outcome(world, Delays(world, schedule.kept, note))
        if (error := outcome.violation) is None:
            return outcome, None
        tick = f"messages arrived together every {kernel.timing.tick_ns / 1e6:g} ms"
        many = [f"there were the {len(causes)} delays that the timeline marks"]
        delays = many if len(causes) > _DELAYS_NAMED else causes.values()
        reasons = listed((*[tick] * (TICKS in schedule.kept), *delays))
        opening = f", {reasons}. Then" if reasons else " and no delay at all,"
        failure = failure_of("test", error, timeline.events, world)
        return outcome, Report(failure, f"With seed {schedule.seed}{opening}", causes)

    def _outcome(self, world: World, delays: Delays) -> _Outcome:
        def run() -> None:
            world.add_host(CLIENT)
            Call(world, "test", self.function).wait(self.timeout).require_success()

        seed = world.seed
        errors, untested = run_to_end(world, run)
        violation, findings = None, []
        for error in errors:
            findings.append(self.caller.scoped(finding_of(error)))
            if is_skip(error) or not self.caller.accepts(findings[-1]):
                violation = error
                break
        return _Outcome(Token(seed, tuple(delays.made)), violation, findings, untested)


@contextmanager
def _steps_recorded(world: World, timeline: Timeline) -> Iterator[None]:
    """Add each step of an asyncio task to a timeline, with the line at which it has stopped."""
    run, kernel = Handle._run, world.simulation.kernel
    expire = vars(asyncio.Timeout)["_on_timeout"]

    def run_and_record(self: Any) -> None:
        task = getattr(self._callback, "__self__", None)
        run(self)
        if isinstance(task, asyncio.Task):
            if frames := [*filter(is_users, awaiting(task.get_coro()))]:
                record(task.get_name(), frames)
            elif task.done() and not _is_of_loop(task):
                record(f"{task.get_name()} {_ending_of(task)}")

    def expire_and_record(self: Any) -> None:
        record(f"the timeout of {self._task.get_name()}")
        expire(self)

    def record(subject: str, frames: Sequence[FrameType] = ()) -> None:
        timeline.add_step(kernel.running().host.name, subject, frames)

    # Only for this run: a hook would cost each callback of all others.
    with (
        mock.patch.object(Handle, "_run", run_and_record),
        mock.patch.object(asyncio.Timeout, "_on_timeout", expire_and_record),
    ):
        yield


def _is_of_loop(task: Any) -> bool:
    """Return whether a task is one with which `asyncio.run` shuts its loop down."""
    return getattr(task.get_coro(), "__qualname__", "").startswith("BaseEventLoop.")


def _ending_of(task: Any) -> str:
    if task.cancelled():
        return "up to its cancellation"
    error = task._exception  # `exception` would mark it as read
    return "up to its end" if error is None else f"until it raised {type(error).__name__}"


@overload
def simulate(test: Callable[..., Any], /) -> Callable[..., None]: ...
@overload
def simulate(
    *, seeds: int = ..., timing: TimingName = ..., timeout: float = ..., replay: str | None = ...
) -> Callable[[Callable[..., Any]], Callable[..., None]]: ...
def simulate(
    test: Callable[..., Any] | None = None,
    /,
    *,
    seeds: int = 100,
    timing: TimingName = "stalls",
    timeout: float = 3600.0,
    replay: str | None = None,
) -> Any:
    """Run an ``async def`` test in virtual time, with the races of many seeds; a decorator.

    The test runs on the host ``client`` of a new `World` each time. It gets that ``world`` and the
    host's actor ``system`` if it has parameters with these names; pytest's fixtures are the same
    for all seeds. A failure is reduced to the delays that it needs; see docs/guides/races.md.

    Args:
        seeds: their number; ``--kactors-runs`` wins.
        timing: that of the world.
        timeout: the virtual seconds after which the test has failed.
        replay: makes only the run that a failure has named.

    Raises:
        KactorsError: an argument is invalid.
        ValueError: the timing is unknown.
    """
    if test is None:
        return partial(simulate, seeds=seeds, timing=timing, timeout=timeout, replay=replay)
    is_positive = all(is_number(limit) and limit > 0 for limit in (seeds, timeout))
    if not is_positive or seeds % 1 or not callable(test):
        raise KactorsError("write @simulate, or give positive numbers as in @simulate(seeds=500)")
    timing_named(timing)
    refuse_generator("test", test)

    @wraps(test)
    def searching(*arguments: Any, **named: Any) -> None:
        __tracebackhide__ = True
        caller = Caller.current()
        subject = _Test(partial(test, *arguments, **named), timing, timeout, caller)
        if text := replay or caller.replay:
            _replay(subject, Token.parse(text), caller, test.__name__)
        elif (error := _search(subject, caller, caller.runs or seeds, test.__name__)) is not None:
            raise error

    signature = inspect.signature(test)
    fixtures = [parameter for name, parameter in signature.parameters.items() if name not in GIVEN]
    searching.__signature__ = signature.replace(parameters=fixtures)  # type: ignore[attr-defined]  # for pytest
    return searching


def _search(test: _Test, caller: Caller, seeds: int, name: str) -> BaseException | None:
    """Run the seeds; return the error with which the test fails or is skipped."""
    __tracebackhide__ = True
    runner, done = Runner(display=caller.display, wanted=seeds), 0
    runner.limit(caller.max_time_s)
    causes = caller.causes()
    passed: list[int] = []
    untested: dict[str, Notice] = {}
    with runner.searching(), caller.display.progress("trying seeds", seeds) as advance:
        while done < seeds and not runner.out_of_time and not causes.ends_search:
            seed = caller.seed + done
            runner.begin(f"seed {seed}")
            outcome = test.explore(seed)
            runner.end(f"seed {seed}")
            if not outcome.findings:
                passed.append(seed)
            elif not is_skip(outcome.violation):
                for finding in outcome.findings:
                    causes.add_failure(finding, outcome, len(outcome.schedule.kept))
                    caller.announce(finding, outcome.schedule)
            elif not causes.new_failures:
                return outcome.violation
            for warning in outcome.warnings:
                untested.setdefault(warning.id, warning)
            done, runner.out_of_time = done + 1, runner.is_late()
            advance(1, None)
    errors = [
        _reduced(test, failed, runner, name, heading, controls=passed[:1])
        for heading, failed in causes.with_headings()
    ]
    summary = "1 seed has passed." if done == 1 else f"{done:,} seeds have passed."
    if len(passed) < done:
        summary = f"{len(passed):,} of {counted(done, 'seed')} passed."
    coverage = Coverage(runs=done, limits=(*runner.unfinished(done), *untested.values()))
    if not caller.conclude(runner, summary, coverage, causes.findings).findings:
        return None
    return errors[0] if len(errors) == 1 else BaseExceptionGroup("the test has failed", errors)


def _reduced(
    test: _Test, failed: _Outcome, runner: Runner, name: str, heading: str, *, controls: list[int]
) -> BaseException:
    """Return the error of the smallest schedule with its report, or else the first error.

    Args:
        controls: seeds that have passed, and must pass again unless the test keeps state.
    """
    caller, has_state = test.caller, False
    if not runner.interrupted:
        with in_time(runner, "the reduction of a failure"):
            has_state = any(test.explore(seed).violation for seed in controls)
    if not has_state and not runner.interrupted:
        shrinking = Runner(display=caller.display, until=runner.until)
        shrinking.limit(_SHRINKING_S)
        schedule, _ = shrink_in_time(shrinking, test, failed, _SHRINKING_RUNS)
        runner.interrupted = shrinking.shrinking_cut_short and not shrinking.is_late()
        with in_time(runner, "the report of a failure"):
            outcome, report = test.explain(schedule)
            has_state = test.signature(outcome) != test.signature(failed)
            if not has_state and outcome.violation is not None and report is not None:
                return caller.annotated(outcome.violation, name, schedule, report, heading)
    assert failed.violation is not None, "it has failed"
    remark = _HAS_STATE if has_state else "The search was ended before its report was written."
    note = f"{heading}This was seed {failed.schedule.seed}. {remark}"
    return with_note(failed.violation, f"{note}\n{caller.accept_line(failed.findings[-1])}")


def _replay(test: _Test, schedule: Token, caller: Caller, name: str) -> None:
    """Run one schedule, and raise its error with the report."""
    __tracebackhide__ = True
    outcome, report = test.explain(schedule)
    if (error := outcome.violation) is not None and is_skip(error):
        raise error
    evidence = replay_evidence(has_struck=set(schedule.kept) <= set(outcome.schedule.kept))
    coverage = Coverage(limits=outcome.warnings, evidence=(evidence,))
    caller.conclude(Runner(), f"Only the run {schedule} was made.", coverage, outcome.findings)
    if error is not None and report is not None:
        raise caller.annotated(error, name, schedule, report)
