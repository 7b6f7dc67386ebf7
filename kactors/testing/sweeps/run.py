"""One run of a sweep: the workload with its faults, the recovery, and the check."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from inspect import signature
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import attrs

from kactors.actors import World
from kactors.evidence.notice import Notice
from kactors.faults import FaultPlan
from kactors.faults.points import Operation, Points
from kactors.programs.endings import last_lines
from kactors.programs.errors import ProgramError
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.random import derive_seed
from kactors.runtime.sim.unhandled import assertion_in
from kactors.runtime.statements import exception_fields
from kactors.storage.sim_disk import SimDisk
from kactors.testing.sweeps.aims import Aim
from kactors.testing.sweeps.attempts import Attempts, Contacts, Refusal
from kactors.testing.sweeps.calls import (
    Call,
    failure_of,
    is_skip,
    origin_of,
    programs_of,
    run_to_end,
    wanted_parameters,
)
from kactors.testing.sweeps.report import report_of
from kactors.testing.sweeps.timeline import CLIENT, Event, Timeline

if TYPE_CHECKING:
    from kactors.faults.injector import Injector
    from kactors.programs.lives import Lives
    from kactors.testing.sweeps.report import Failure
    from kactors.testing.sweeps.swept_test import Test

#: The least virtual time in which work that comes after `Test.settle` is looked for.
LATE_WORK_S: Final = 60.0
_LOOK_S: Final = 0.5
_FAILED_STARTS_MAX: Final = 10
"""A program that fails at its start so often, and for longer than a stall, will never run again."""
_CRASH_LOOP_S: Final = 10.0
"""Without faults, failures this close together count as such: Celery takes a second to give up."""
_IDLE: Final = (
    "the workload has not tried to reach any service, so the faults struck only what the hosts do "
    "by themselves: check its addresses, and the errors that it catches"
)


class Times(NamedTuple):
    """The virtual times at which the parts of a run have begun and ended."""

    workload_end_ns: int = 0
    check_begin_ns: int = 0
    check_end_ns: int = 0


@attrs.frozen
class Outcome:
    """The result of a run.

    Attributes:
        failures: one for each cause; the first has ended the run.
        is_checked: whether it has got as far as its check, if there is one.
        events: those before the check, if they were asked for.
        gave_up: the error with which the workload has ended, or a skip; nothing was checked.
        missed: whether the point of a fault never came.
        check_events: those of the check, under the same condition.
        unreached: the targets of a workload without faults, if it has reached none of them.
        outputs: in that case the last lines of each program, which may say why.
        refusals, unused_servers: those of the `Contacts` in a run without faults.
    """

    failures: tuple[Failure, ...] = ()
    gave_up: Notice | None = None
    missed: bool = False
    warnings: tuple[Notice, ...] = ()
    events: tuple[Event, ...] = ()
    is_checked: bool = True
    unreached: tuple[str, ...] = ()
    outputs: tuple[str, ...] = ()
    refusals: tuple[Refusal, ...] = ()
    unused_servers: tuple[str, ...] = ()
    check_events: tuple[Event, ...] = ()
    times: Times = attrs.field(factory=Times)


class Run:
    """A run of a test with some faults, in a world that it ends.

    Args:
        delay: the virtual seconds by which the check is put off, to see the work that comes later.

    Attributes:
        errors: the exceptions of its failures, or that of a skip.
    """

    def __init__(self, test: Test, aims: tuple[Aim, ...], world: World, delay: float = 0.0) -> None:
        self.errors: list[BaseException] = []
        self._test, self._aims, self._world, self._delay = test, aims, world, delay
        self._timeline = Timeline(world)
        self._injector: Injector | None = None
        self._struck: list[Aim] = []
        self._programs = programs_of(world)
        self._struck_at = 0.0
        self._failed_starts: dict[Lives, list[float]] = {}
        self._errors: dict[str, BaseException | None] = {}
        self._gave_up: Notice | None = None
        self._checked_from: int | None = None
        self._times: list[int] = []
        self._observers = None if aims else (Attempts(world), Contacts(world))

    def outcome(self) -> Outcome:
        """Make the run, and return its result.

        Raises:
            KactorsError: the world cannot have these faults.
            NeedsProcess: the sweep has to begin again.
        """
        self._inject()
        self.errors, untested = run_to_end(self._world, self._run)
        self._test.require_no_further_process(self._world)
        events, failures = tuple(self._timeline.events), []
        for error in self.errors:
            if is_skip(error):
                self._gave_up = _giving_up(error)
                break
            part = next((part for part, raised in self._errors.items() if raised is error), "test")
            failures.append(self._with_cause(failure_of(part, error, events, self._world)))
        for host, reason in self._world.given_up:  # nobody sees the log of a fork
            text = f"{host} went down, because its supervisor has given up:\n    {reason}"
            untested += (Notice("supervisor-gave-up", text, host=host),)
        missed = len(self._struck) < len(self._aims)
        before = events[: self._checked_from]
        is_checked = not self._gave_up and (self._test.check is None or "check" in self._errors)
        unreached: tuple[str, ...] = ()
        refusals: tuple[Refusal, ...] = ()
        unused_servers: tuple[str, ...] = ()
        if self._observers is not None:
            attempts, contacts = self._observers
            unreached, refusals = attempts.unreached(), contacts.refusals
            # With the world, a workload can start programs on other hosts instead of calling them.
            if "world" not in signature(self._test.workload).parameters:
                if attempts.is_idle:
                    untested += (Notice("workload-idle", _IDLE),)
                elif not unreached:  # or there is a message for all servers already
                    unused_servers = contacts.unused_servers
        return Outcome(
            failures=tuple(failures),
            gave_up=self._gave_up,
            missed=missed,
            warnings=untested,
            events=before,
            is_checked=is_checked,
            unreached=unreached,
            outputs=tuple(filter(None, map(last_lines, self._programs))) if unreached else (),
            refusals=refusals,
            unused_servers=unused_servers,
            check_events=events[len(before) :],
            times=Times(*self._times),
        )

    def _with_cause(self, failure: Failure) -> Failure:
        """Add the last fault to a failure's finding; the run without that fault has passed."""
        fields = dict(failure.finding.fields)
        if self._struck:
            aim = self._struck[-1]
            fields |= aim.cause_at(next(filter(aim.is_at, failure.events)))
        if len(self._struck) > 1:  # any of many first faults may lead to the same recovery
            fields["phase"] = "recovery"
        if self._test.number > 1:
            fields["sweep"] = f"sweep-{self._test.number}"
        text = report_of(failure, self._struck, self._test.stall).headline
        return attrs.evolve(failure, finding=Notice(failure.finding.code, text, **fields))

    def _inject(self) -> None:
        if not self._aims:
            return
        Points.of(self._world).listeners.append(self._note_strike)
        try:
            faults = (fault for aim in self._aims for fault in aim.faults(self._test.stall))
            self._injector = self._world.inject(FaultPlan(tuple(faults)))
        except BaseException as error:
            self._world.__exit__(type(error), error)
            raise

    def _run(self) -> None:
        test = self._test
        for program in self._programs:
            program.on_exit.append(partial(self._count_failed_start, program))
        workload = self._call("workload", test.workload, test.stall * len(self._aims))
        if not workload.is_done and self._aims and self._waits_for_the_dead():
            reason = "no timeout: it seems to wait on a connection whose other side is gone"
            self._gave_up = Notice("workload-gave-up", reason, exception="none")
        elif workload.error and self._aims and not _is_failure(workload.error):
            self._gave_up = _giving_up(workload.error)
        else:
            workload.require_success()
        self._note_time()
        self._settle()
        self._note_time()
        self._checked_from = len(self._timeline.events)
        for observer in self._observers or ():
            observer.stop()
        if self._injector is not None:
            self._injector.heal()
        if test.check is not None and not self._gave_up:
            result = dict.fromkeys(wanted_parameters(test.check), workload.result)
            check = self._call("check", partial(test.check, **result))
            check.require_success()
            if _is_false(check.result):
                raise AssertionError(f"the check has returned {check.result!r}")
        self._note_time()
        for aim in self._struck:
            if aim.fault == "kill" and (host := self._world.hosts[aim.victim]).programs:
                host.files.report_writes_without_points()

    def _note_time(self) -> None:
        self._times.append(self._world.simulation.kernel.now_ns)

    def _call(self, part: str, function: Callable[..., Any], extension: float = 0.0) -> Call:
        self._timeline.remark(CLIENT, f"begins the {part}")
        call = Call(self._world, part, function).wait(self._test.timeout, extension)
        if call.is_done:
            ending = " with an error" if call.error else ""
            self._timeline.remark(CLIENT, f"ends the {part}{ending}")
        self._errors[part] = call.error
        return call

    def _note_strike(self, _: Operation) -> None:
        for aim in self._aims:
            if self._checked_from is None and aim.is_at(self._timeline.events[-1]):
                self._struck.append(aim)
                self._struck_at = self._world.time
                if isinstance(disk := self._world.hosts[aim.victim].machine.disk, SimDisk):
                    disk.faults.loses_all_unsynced = aim.fault == "bounce"
                # Otherwise each power failure would draw the same losses of unsynced data.
                self._world.reseed(derive_seed(self._test.seed, *map(str, self._struck)))
                self._world.simulation.kernel.shown_seed = self._test.seed

    def _count_failed_start(self, program: Lives) -> None:
        times = self._failed_starts.setdefault(program, [])
        is_soon = not times or self._world.time - times[-1] < _CRASH_LOOP_S
        is_at_start = program.ended_at_start or (is_soon and not self._aims)
        if not _awaits_restart(program) or not is_at_start or self._has_faults():
            times.clear()
            return
        times.append(self._world.time)
        # It may need a service that is slow to recover, or the end of a lease.
        if len(times) >= _FAILED_STARTS_MAX and times[-1] - times[0] > self._test.stall:
            self._world.simulation.kernel.call_at(0, _end_run, program)

    def _has_faults(self) -> bool:
        """Return whether a fault lasts, or a host has yet to shut down for one."""
        return bool(self._injector and self._injector.active()) or any(
            host.is_shutting_down() for host in self._world.hosts.values()
        )

    def _is_recovering(self) -> bool:
        """Return whether TCP still repeats lost data, or a program has yet to start again."""
        stack = self._world.network.tcp.stack
        return any(
            endpoint.resending for host in self._world.hosts for endpoint in stack(host).endpoints
        ) or any(map(_awaits_restart, self._programs))

    def _waits_for_the_dead(self) -> bool:
        """Return whether the client has a dead connection, and neither polls nor retries."""
        endpoints = self._world.network.tcp.stack(CLIENT).endpoints
        events = self._timeline.events
        last_ns = max(own.at_ns for own in events if own.host == CLIENT and own.kind != "delivery")
        is_silent = self._world.time - last_ns / NANOSECONDS > self._test.stall
        return is_silent and any(not (end.peer.sending or end.closed) for end in endpoints)

    def _settle(self) -> None:
        """Run until all faults have come, and the hosts were left in peace for `Test.settle`."""
        world, test = self._world, self._test
        calm_since = faults_end = world.time + self._delay
        while (
            world.time < calm_since + test.settle or self._has_faults() or self._awaits(faults_end)
        ):
            world.run_for(_LOOK_S)
            # A reset is over before any look.
            faults_end = world.time if self._has_faults() else max(faults_end, self._struck_at)
            if self._struck and self._is_recovering():
                calm_since = min(world.time, faults_end + test.timeout)
            calm_since = max(calm_since, faults_end)

    def _awaits(self, since: float) -> bool:
        """Return whether a fault has yet to strike, and its point may still come in late work."""
        latest = since + max(LATE_WORK_S, self._test.timeout) + self._test.settle
        return len(self._struck) < len(self._aims) and self._world.time < latest


def _giving_up(error: BaseException) -> Notice:
    """Return the warning about an error that has prevented the check; its text is the origin."""
    return Notice("workload-gave-up", origin_of(error), **exception_fields(error))


def _is_failure(error: BaseException) -> bool:
    """Return whether an error of the workload fails the test even though there was a fault."""
    return isinstance(error, SystemExit) or assertion_in(error) is not None


def _is_false(result: Any) -> bool:
    """Return whether a check's result is false but not None, or an array with a false element."""
    if hasattr(result, "__array__"):
        return not result.__array__().all()
    return result is not None and not result


def _awaits_restart(program: Lives) -> bool:
    """Return whether a program is down after an unexpected failure, and will start again."""
    end = program.unnoticed
    return program.restarts and not program.may_fail and end is not None and bool(end.status)


def _end_run(program: Lives) -> None:
    """Raise an error from the kernel, to which the end of the world adds the program's output."""
    raise ProgramError(f"{program.name} on {program.host.name} fails at each start")
