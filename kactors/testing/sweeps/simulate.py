"""The decorator `simulate`: a test runs with many seeds, and a failure keeps only its causes."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from copy import copy
from functools import partial, wraps
from typing import Any, Final, overload

import attrs

from kactors.actors import World, WorldHost
from kactors.console.plain_text import counted, listed
from kactors.console.search_options import SETTINGS
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.faults.checks import is_number
from kactors.programs.processes.garbage import series_of_worlds
from kactors.runtime.sim.findings import BackgroundError
from kactors.runtime.sim.timing import TOGETHER_NS, Purpose, TimingName, timing_named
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
from kactors.testing.sweeps.steps import steps_recorded
from kactors.testing.sweeps.timeline import CLIENT, Timeline

_SHRINKING_RUNS: Final = 1000
_SHRINKING_S: Final = 20.0
_DELAYS_NAMED: Final = 2
_STALL_PRECISION: Final = 0.02
_USAGE: Final = "give positive numbers for `seeds` and `timeout`, as in @simulate(seeds=500)"
_NOT_SMALLEST: Final = "The reduction has ended early, so the failure may not need all delays."
_HAS_STATE: Final = (
    "The same seed does not always have the same result. Does the test keep state from one seed to "
    "the next, in a fixture, a global variable or a file?"
)
_DELAYS: Final[dict[Purpose, str]] = {
    "turn": "the event loop of {host} was {milliseconds:.3g} ms late",
    "event": "the next event came before the tasks that were ready",
    "timers": "two close timers of {host} fired in one turn",
    "tick": "a message arrived at the other of its two nearest ticks",
    "split": "TCP split a write",
}


@attrs.define
class Settings:
    """The arguments of `simulate`, or of the marker ``kactors_simulate``.

    Attributes:
        call: the run that is under way, if the pytest plugin searches the seeds of a decorated
            test. It runs the fixtures there, too.

    Raises:
        KactorsError: a number is invalid.
        ValueError: the timing is unknown.
    """

    seeds: int = 20
    timing: TimingName = "stalls"
    timeout: float = 3600.0
    replay: str | None = None
    call: Call | None = attrs.field(default=None, init=False)

    def __attrs_post_init__(self) -> None:
        is_positive = all(is_number(limit) and limit > 0 for limit in (self.seeds, self.timeout))
        if not is_positive or self.seeds % 1:
            raise KactorsError(_USAGE)
        timing_named(self.timing)


@attrs.frozen
class SeedOutcome:
    """The result of a run.

    Attributes:
        schedule: has all decisions that were drawn.
        violation: the first error that is not accepted.
        findings: those of the accepted errors before it, and its own.
        stall_ns: the longest time that a turn was given.
        refused_ports, missing_hosts: those of the `TcpStack` of the test's host.
        file_of_process: that of its `HostFiles`.
        has_left_threads: that of its `Call`.
        end_ns: the time at which it has ended, which is not before any reading of a clock.
        makers: for the id of each unhandled error that was made on purpose, its
            `BackgroundError.maker`.
    """

    schedule: Token
    violation: BaseException | None
    findings: list[Notice]
    warnings: tuple[Notice, ...]
    stall_ns: int
    refused_ports: list[int]
    missing_hosts: list[str]
    file_of_process: str
    has_left_threads: bool
    end_ns: int
    makers: dict[str, str]


@attrs.define
class SeededTest(Subject[Token, SeedOutcome]):
    """A test whose schedules are the decisions of its timing.

    Attributes:
        around: returns the context of each run, which lasts beyond the end of its world.
        intended: the ids of the unhandled errors that the test is known to leave on purpose.
    """

    parts = (items_of("kept"),)

    function: Callable[..., Any]
    settings: Settings
    caller: Caller
    around: Callable[[], AbstractContextManager[None]]
    intended: frozenset[str] = attrs.field(default=frozenset(), init=False)

    @property
    def seeds(self) -> range:
        """The seeds of the search."""
        count = self.caller.runs or int(self.settings.seeds)
        return range(self.caller.seed, self.caller.seed + count)

    @property
    def timing(self) -> TimingName:
        """The timing of its worlds."""
        return self.caller.timing or self.settings.timing

    def draw(self, seed: int, number: int) -> Token:
        """Return the seed of a run, without any decisions."""
        return Token(seed + number)

    def signature(self, outcome: SeedOutcome) -> str | None:
        """Return the id of the failure's cause."""
        return None if outcome.violation is None else finding_of(outcome.violation).id

    def run(self, schedule: Token) -> SeedOutcome:
        """Run the test with only the decisions of a schedule."""
        return self.explore(schedule.seed, schedule.kept)

    def explore(
        self, seed: int, kept: Sequence[str] | None = None, longest_ns: int | None = None
    ) -> SeedOutcome:
        """Run the test with some decisions of a seed, by default with all; see `Delays`."""
        world = World(seed, timing=self.timing)
        return self._outcome(world, Delays(world, kept, longest_ns=longest_ns))

    def needed_stall(self, failed: SeedOutcome) -> str:
        """Return a sentence about the shortest stalls with which a run still fails."""
        schedule, passing_ns, failing_ns = failed.schedule, 0, failed.stall_ns

        def fails_with(longest_ns: int) -> bool:
            outcome = self.explore(schedule.seed, schedule.kept, longest_ns)
            return self.signature(outcome) == self.signature(failed)

        if not failing_ns or fails_with(0):
            return ""
        while failing_ns - passing_ns > max(failing_ns * _STALL_PRECISION, TOGETHER_NS):
            middle_ns = (passing_ns + failing_ns) // 2
            if fails_with(middle_ns):
                failing_ns = middle_ns
            else:
                passing_ns = middle_ns
        milliseconds = float(f"{failing_ns / 1e6:.2g}")
        return f"This schedule fails only if a stall lasts about {milliseconds:g} ms or longer."

    def explain(self, schedule: Token, remark: str = "") -> tuple[SeedOutcome, Report | None]:
        """Run the test like `run`, and record what it does."""
        world = World(schedule.seed, timing=self.timing)
        kernel, timeline = world.simulation.kernel, Timeline(world)
        causes: dict[int, str] = {}

        def add_cause(host: str, text: str) -> None:
            causes[len(timeline.events)] = text
            timeline.remark(host, text)

        def note(purpose: Purpose, number: float) -> None:
            late_ms = (kernel.timing.length_ns(number) or 0) / 1e6
            host = kernel.task.host.name if kernel.task else CLIENT
            # Several numbers decide one switch of threads, which is noted where it happens.
            if purpose != "thread" and (purpose != "turn" or late_ms):
                add_cause(host, _DELAYS[purpose].format(milliseconds=late_ms, host=host))

        with steps_recorded(world, timeline, add_cause):
            outcome = self._outcome(world, Delays(world, schedule.kept, note))
        if (error := outcome.violation) is None:
            return outcome, None
        tick = f"messages arrived together every {kernel.timing.tick_ns / 1e6:g} ms"
        many = [f"there were the {len(causes)} delays that the timeline marks"]
        delays = many if len(causes) > _DELAYS_NAMED else causes.values()
        reasons = listed([tick, *delays] if TICKS in schedule.kept else delays)
        opening = f", {reasons}. Then" if reasons else " and no delay at all,"
        failure = failure_of("test", error, timeline.events, world)
        return outcome, Report(failure, f"With seed {schedule.seed}{opening}", causes, remark)

    def _add_client(self, world: World) -> WorldHost:
        return world.add_host(CLIENT)

    def _outcome(self, world: World, delays: Delays) -> SeedOutcome:
        has_left_threads = False

        def run() -> None:
            nonlocal has_left_threads
            call = Call(world, "test", self.function).wait(self.settings.timeout)
            has_left_threads = call.has_left_threads
            call.require_success()

        seed, kernel = world.seed, world.simulation.kernel
        host = self._add_client(world)
        with self.around():
            errors, untested = run_to_end(world, run)
        violation, findings = None, []
        makers = {
            finding_of(error).id: error.maker
            for error in errors
            if isinstance(error, BackgroundError) and error.maker is not None
        }
        for error in errors:
            finding = finding_of(error)
            if finding.id in self.intended:
                untested += (_as_intended(finding),)
                continue
            findings.append(self.caller.scoped(finding))
            if is_skip(error) or not self.caller.accepts(findings[-1]):
                violation = error
                break
        schedule = Token(seed, tuple(delays.made))
        stack = world.network.tcp.stack(CLIENT)
        return SeedOutcome(
            schedule,
            violation,
            findings,
            untested,
            delays.stall_ns,
            sorted(stack.refused_ports),
            sorted(stack.missing_hosts),
            host.files.file_of_process,
            has_left_threads,
            max(kernel.now_ns, kernel.read_ns),
            makers,
        )


def _as_intended(finding: Notice) -> Notice:
    """Return the finding of an unhandled error as a warning, with other advice in its last line."""
    report = finding.rpartition("\n")[0]
    advice = (
        "The test has this error even without any delay. If it means to, let it read the error."
    )
    return finding.reworded(f"{report}\n    {advice}").in_case("intended")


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

    The test runs with its fixtures on the host ``client`` of a new `World` each time. It gets that
    ``world`` and the host's actor ``system`` if it has parameters with these names. A failure is
    reduced to the delays that it needs; see docs/guides/races.md.

    If a run fails, the decorated test raises that run's own exception, with the seed in its report.
    A run that exceeds ``timeout`` fails with an error that lists the waiting tasks.

    Args:
        seeds: their number; ``--kactors-runs`` wins.
        timing: that of the world; ``--kactors-timing`` wins.
        timeout: the virtual seconds after which the test has failed.
        replay: makes only the run that a failure has named.

    Raises:
        KactorsError: an argument is invalid.
        ValueError: the timing is unknown.

    Example:
        pytest calls such a test itself. The ten minutes take no real time.

        >>> import asyncio
        >>> from kactors.testing import simulate
        >>> @simulate(seeds=3)
        ... async def test_the_shorter_wait_ends_first():
        ...     slow = asyncio.create_task(asyncio.sleep(600))
        ...     await asyncio.sleep(60)
        ...     assert not slow.done()
        ...     await slow
        >>> test_the_shorter_wait_ends_first()
    """
    if test is None:
        return partial(simulate, seeds=seeds, timing=timing, timeout=timeout, replay=replay)
    if not callable(test):
        raise KactorsError(_USAGE)
    settings = Settings(seeds, timing, timeout, replay)
    refuse_generator("test", test)

    @wraps(test)
    def searching(*arguments: Any, **named: Any) -> None:
        __tracebackhide__ = True
        function = partial(test, *arguments, **named)
        if settings.call is not None:
            settings.call.nest(function)
            return
        search_seeds(SeededTest(function, settings, Caller.current(), nullcontext), test.__name__)

    signature = inspect.signature(test)
    fixtures = [parameter for name, parameter in signature.parameters.items() if name not in GIVEN]
    searching.__signature__ = signature.replace(parameters=fixtures)  # type: ignore[attr-defined]  # for pytest
    vars(searching)[SETTINGS] = settings
    return searching


def search_seeds(test: SeededTest, name: str) -> None:
    """Run the seeds of a test or its replay, and raise the error with which it ends."""
    __tracebackhide__ = True
    test.caller.on_search()
    if text := test.settings.replay or test.caller.replay:
        _replay(test, Token.parse(text), name)
        return
    with series_of_worlds():
        error = _search(test, name)
    if error is not None:
        raise error


def _search(test: SeededTest, name: str) -> BaseException | None:
    """Run the seeds; return the error with which the test fails or is skipped."""
    __tracebackhide__ = True
    caller, seeds = test.caller, test.seeds
    runner, done = Runner(display=caller.display, wanted=len(seeds)), 0
    runner.limit(caller.max_time_s)
    causes = caller.causes()
    passed: list[int] = []
    skipped: list[SeedOutcome] = []
    untested: dict[str, Notice] = {}
    with runner.searching(), caller.display.progress("trying seeds", len(seeds)) as advance:
        while done < len(seeds) and not runner.out_of_time and not causes.ends_search:
            seed = seeds[done]
            runner.begin(f"seed {seed}")
            outcome = test.explore(seed)
            if not done and is_skip(outcome.violation):
                plain = test.explore(seed, kept=())
                if is_skip(plain.violation):
                    return outcome.violation  # which no delay has caused, so a real run skips too
                outcome = outcome if plain.violation is None else plain
            runner.end(f"seed {seed}")
            if not outcome.findings:
                passed.append(seed)
            elif not is_skip(outcome.violation):
                for finding in outcome.findings:
                    causes.add_failure(finding, outcome, len(outcome.schedule.kept))
                    caller.announce(finding, outcome.schedule)
            else:
                skipped.append(outcome)
            for warning in outcome.warnings:
                untested.setdefault(warning.id, warning)
            done, runner.out_of_time = done + 1, runner.is_late()
            advance(1, None)
    if skipped and len(skipped) == done and runner.complete:
        return skipped[-1].violation
    errors = [
        _reduced(test, failed, runner, name, heading, controls=passed[:1])
        for heading, failed in causes.with_headings()
    ]
    summary = "1 seed has passed." if done == 1 else f"{done:,} seeds have passed."
    if len(passed) < done:
        summary = f"{len(passed):,} of {counted(done, 'seed')} passed."
    limits = (*runner.unfinished(done), *_skips_warning(skipped, done), *untested.values())
    coverage = Coverage(runs=done, limits=limits)
    if not caller.conclude(runner, summary, coverage, causes.findings).findings:
        return None
    return errors[0] if len(errors) == 1 else BaseExceptionGroup("the test has failed", errors)


def _skips_warning(skipped: list[SeedOutcome], runs: int) -> Iterator[Notice]:
    """Yield a warning if some seeds have ended the test without a verdict."""
    if skipped:
        text = (
            f"the test has skipped itself with {len(skipped):,} of {counted(runs, 'seed')}, so "
            f"their schedules were not checked; the first one is seed {skipped[0].schedule.seed}. "
            "Make the skip independent of the timing"
        )
        yield Notice("seeds-skipped", text)


def _reduced(
    test: SeededTest,
    failed: SeedOutcome,
    runner: Runner,
    name: str,
    heading: str,
    *,
    controls: list[int],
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
        display = copy(caller.display)
        vars(display)["say"] = lambda _text: None  # the report says what has ended the reduction
        shrinking = Runner(display=display, until=runner.until)
        shrinking.limit(_SHRINKING_S)
        schedule, smallest = shrink_in_time(shrinking, test, failed, _SHRINKING_RUNS)
        runner.interrupted = shrinking.shrinking_cut_short and not shrinking.is_late()
        with in_time(runner, "the report of a failure"):
            remark = _NOT_SMALLEST if shrinking.shrinking_cut_short else test.needed_stall(smallest)
            outcome, report = test.explain(schedule, remark)
            has_state = test.signature(outcome) != test.signature(failed)
            if not has_state and outcome.violation is not None and report is not None:
                return caller.annotated(outcome.violation, name, schedule, report, heading)
    assert failed.violation is not None, "it has failed"
    remark = _HAS_STATE if has_state else "The search was ended before its report was written."
    note = f"{heading}This was seed {failed.schedule.seed}. {remark}"
    return with_note(failed.violation, f"{note}\n{caller.accept_line(failed.findings[-1])}")


def _replay(test: SeededTest, schedule: Token, name: str) -> None:
    """Run one schedule, and raise its error with the report."""
    __tracebackhide__ = True
    caller = test.caller
    outcome, report = test.explain(schedule)
    if (error := outcome.violation) is not None and is_skip(error):
        raise error
    evidence = replay_evidence(has_struck=set(schedule.kept) <= set(outcome.schedule.kept))
    coverage = Coverage(limits=outcome.warnings, evidence=(evidence,))
    caller.conclude(Runner(), f"Only the run {schedule} was made.", coverage, outcome.findings)
    if error is not None and report is not None:
        raise caller.annotated(error, name, schedule, report)
