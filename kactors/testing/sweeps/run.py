"""Makes one run of a sweep: the workload with its faults, the recovery, and the check.

A *sweep* tests the user's services in a *world*, a deterministic simulation of hosts and their
network. The user's `Test` has a *workload*, which uses the services from the host `CLIENT`, and a
*check*, which asserts what must hold afterwards. The sweep first runs them without faults, and
records each *point* at which a fault can matter, such as a send or a write to disk. It then repeats
the run for each `Aim`: one fault at one point. A run may have a second aim, whose point lies in the
recovery from the first. A fault *strikes* when its point comes.

`Run` makes one of these runs, in three steps:

1. It calls the workload. A fault may make the workload raise an exception or wait forever. That is
   not a failure: the workload has *given up*. A check that needs its result is then left out,
   which is a gap. A failed assertion is always a failure.
2. It waits until all faults have struck and ended, and the hosts have recovered.
3. It calls the check.

The run without faults also observes whom the workload and the hosts contact. If the workload
reaches no service, because of a wrong address for example, every check would pass without testing
anything.

Three durations of the `Test` are used here, all in virtual seconds: ``stall`` is the length of a
pause or of a network fault, ``settle`` the quiet time before the check, and ``timeout`` the limit
for the workload and for the check.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from inspect import signature
from typing import Any, Final, NamedTuple

import attrs

from kactors.actors import World
from kactors.evidence.notice import Notice
from kactors.faults import FaultPlan
from kactors.faults.points import Operation, Points
from kactors.programs.endings import last_lines
from kactors.programs.errors import ProgramError
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.random import derive_seed
from kactors.runtime.sim.findings import BackgroundError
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
from kactors.testing.sweeps.report import Failure, report_of
from kactors.testing.sweeps.timeline import CLIENT, Event, Timeline
lazy from kactors.faults.injector import Injector
lazy from kactors.programs.lives import Lives
lazy from kactors.testing.sweeps.swept_test import Test

#: Services may do work long after the workload, on a timer. A sweep looks for the points of such
#: work for at least these virtual seconds.
LATE_WORK_S: Final = 60.0
#: The virtual seconds between two looks at whether the hosts have recovered.
_POLL_S: Final = 0.5
#: A program that fails at its start this often, and for longer than a stall, will never run again.
_FAILED_STARTS_MAX: Final = 10
#: Without faults, failures within these seconds of each other also count as failed starts, because
#: some programs, such as Celery, run for a while before they give up.
_CRASH_LOOP_S: Final = 10.0
_OF_SERVICES: Final = ("program-exited", "unhandled-error")
_IDLE: Final = (
    "the workload has not tried to reach any service, so the faults struck only what the hosts do "
    "by themselves: check its addresses and the errors that it catches, or give it the parameter "
    "`world` if the hosts need no client"
)


class Times(NamedTuple):
    """The virtual times at which the parts of a run have begun and ended; 0 if not reached."""

    workload_end_ns: int = 0
    check_begin_ns: int = 0
    check_end_ns: int = 0


@attrs.frozen
class Outcome:
    """The result of a run.

    Attributes:
        failures: one for each cause; the first has ended the run.
        background: the failures that have not ended it, such as the deadlock of a service.
        has_broken_service: whether a program has died, or has failed an assertion.
        gave_up: the reason for which the workload has given up or the test has skipped itself.
        missed: whether the point of a fault never came.
        warnings: the parts that the run has not tested.
        events: the events before the check.
        is_checked: whether the run has got as far as its check, or the test has none.
        unreached: the targets that the workload has tried, if it has reached none of them. Only a
            run without faults has this field and the next four.
        refused_writes: the methods of HTTP that write, and with which it has had no success.
        outputs: with either of these, the last lines of each program, which may say why.
        refusals: the ports of hosts that have refused all connections of a caller.
        unused_servers: the hosts that listen, but that nobody has contacted.
        check_events: the events from the beginning of the check on.
    """

    failures: tuple[Failure, ...] = ()
    background: tuple[Failure, ...] = ()
    has_broken_service: bool = False
    gave_up: Notice | None = None
    missed: bool = False
    warnings: tuple[Notice, ...] = ()
    events: tuple[Event, ...] = ()
    is_checked: bool = True
    unreached: tuple[str, ...] = ()
    refused_writes: tuple[str, ...] = ()
    outputs: tuple[str, ...] = ()
    refusals: tuple[Refusal, ...] = ()
    unused_servers: tuple[str, ...] = ()
    check_events: tuple[Event, ...] = ()
    times: Times = attrs.field(factory=Times)

    @property
    def all_failures(self) -> tuple[Failure, ...]:
        """Its failures, and then those in the background."""
        return (*self.failures, *self.background)


class Run:
    """A run of a test with some faults.

    Args:
        aims: the faults with their points; empty for the run without faults.
        world: a world in which the test's setup has started the services. The run closes it.

    Attributes:
        errors: the exceptions of its failures and then of those in the background, or of a skip.
    """

    def __init__(self, test: Test, aims: tuple[Aim, ...], world: World) -> None:
        self.errors: list[BaseException] = []
        self._test, self._aims, self._world = test, aims, world
        self._timeline = Timeline(world)
        self._injector: Injector | None = None
        self._programs = programs_of(world)
        # The aims whose point has come, and the time of the latest one.
        self._struck: list[Aim] = []
        self._struck_at = 0.0
        # The times of each program's consecutive failed starts. `Lives` is a program across its
        # restarts.
        self._failed_starts: dict[Lives, list[float]] = {}
        # Has the keys "workload" and "check" once these were called; None means no error.
        self._error_by_part: dict[str, BaseException | None] = {}
        self._gave_up: Notice | None = None
        # The number of events before the check; None until the run gets there.
        self._events_before_check: int | None = None
        # The fields of `Times`, in their order, as far as the run has got.
        self._times: list[int] = []
        self._observers = None if aims else (Attempts(world), Contacts(world))

    def outcome(self) -> Outcome:
        """Make the run, and return its result.

        Raises:
            KactorsError: the world cannot have these faults.
            NeedsProcess: a program has turned out to need a real process, so the sweep has to begin
                again with one.
        """
        self._inject()
        self.errors, untested = run_to_end(self._world, self._run)
        self._test.require_no_further_process(self._world)
        events = tuple(self._timeline.events)
        failures, background = [], []
        is_skipped = has_broken_service = False
        for error in self.errors:
            if is_skip(error):
                self._gave_up, is_skipped = _giving_up(error), True
                continue
            failure = failure_of(self._part_that_raised(error), error, events, self._world)
            failure = attrs.evolve(failure, delay=self._test.delay)
            if isinstance(error, BackgroundError):  # one cause, whichever fault leads to it
                background.append(failure)
            elif not is_skipped:
                failures.append(self._with_cause(failure))
                has_broken_service |= failure.finding.code in _OF_SERVICES
        missed = len(self._struck) < len(self._aims)
        before = events[: self._events_before_check]
        if self._test.check is None:
            is_checked = not self._gave_up
        else:
            is_checked = "check" in self._error_by_part and not is_skipped
        if self._gave_up and is_checked:
            self._gave_up = self._gave_up.in_case("checked")
        unreached: tuple[str, ...] = ()
        refused_writes: tuple[str, ...] = ()
        refusals: tuple[Refusal, ...] = ()
        unused_servers: tuple[str, ...] = ()
        if self._observers is not None:
            attempts, contacts = self._observers
            unreached, refusals = attempts.unreached(), contacts.refusals
            refused_writes = attempts.refused_writes()
            # A workload that takes the world can start programs on other hosts instead of calling
            # them, so it need not contact anybody.
            if "world" not in signature(self._test.workload).parameters:
                if attempts.is_idle:
                    untested += (Notice("workload-idle", _IDLE),)
                elif not unreached:  # otherwise one message covers all servers
                    unused_servers = contacts.unused_servers
        suspects = self._programs if unreached or refused_writes else ()
        return Outcome(
            failures=tuple(failures),
            background=tuple(background),
            has_broken_service=has_broken_service,
            gave_up=self._gave_up,
            missed=missed,
            warnings=untested,
            events=before,
            is_checked=is_checked,
            unreached=unreached,
            refused_writes=refused_writes,
            outputs=tuple(filter(None, map(last_lines, suspects))),
            refusals=refusals,
            unused_servers=unused_servers,
            check_events=events[len(before) :],
            times=Times(*self._times),
        )

    def _part_that_raised(self, error: BaseException) -> str:
        """Return "workload" or "check", or "test" for an error from elsewhere in the world."""
        for part, raised in self._error_by_part.items():
            if raised is error:
                return part
        return "test"

    def _with_cause(self, failure: Failure) -> Failure:
        """Name the last fault as the cause of a failure, since the run without it has passed.

        The fields of the finding make up its id, by which failures are grouped and accepted.
        """
        if self._test.delay:
            return _of_later_check(failure, self._test)
        if self._gave_up and "check" in self._error_by_part:
            remark = f"The workload had given up ({self._gave_up}), which the check must allow for."
            failure = attrs.evolve(failure, message=f"{failure.message}\n{remark}")
        fields = dict(failure.finding.fields)
        if self._struck:
            aim = self._struck[-1]
            point = next(event for event in failure.events if aim.is_at(event))
            fields |= aim.cause_at(point)
        if len(self._struck) > 1:  # any of many first faults may lead to the same recovery
            fields["phase"] = "recovery"
        if self._test.number > 1:  # one pytest test can make several sweeps
            fields["sweep"] = f"sweep-{self._test.number}"
        text = report_of(failure, self._struck, self._test.stall).headline
        return attrs.evolve(failure, finding=Notice(failure.finding.code, text, **fields))

    def _inject(self) -> None:
        """Give the faults to the world, where each waits for its point."""
        if not self._aims:
            return
        Points.of(self._world).listeners.append(self._note_strike)
        try:
            faults = (fault for aim in self._aims for fault in aim.faults(self._test.stall))
            self._injector = self._world.inject(FaultPlan(tuple(faults)))
        except BaseException as error:
            # `run_to_end`, which closes the world otherwise, will not be called.
            self._world.__exit__(type(error), error)
            raise

    def _run(self) -> None:
        """Call the workload, wait for the recovery, and call the check; raise their failures."""
        test = self._test
        for program in self._programs:
            program.on_exit.append(partial(self._count_failed_start, program))
        # Each fault may hold the workload up for one stall, which does not count for its timeout.
        workload = self._call("workload", test.workload, extension=test.stall * len(self._aims))
        if not workload.is_done and self._aims and self._waits_on_dead_connection():
            reason = "no timeout: it seems to wait on a connection whose other side is gone"
            self._gave_up = Notice("workload-gave-up", reason, exception="none")
        elif workload.error and self._aims and not _is_failure(workload.error):
            self._gave_up = _giving_up(workload.error)
        else:
            workload.require_success()
        self._note_time()
        self._settle()
        self._note_time()
        self._events_before_check = len(self._timeline.events)
        for observer in self._observers or ():
            observer.stop()
        if self._injector is not None:
            self._injector.heal()
        # The check may have a parameter of any name for the workload's result.
        if test.check is not None and not (self._gave_up and wanted_parameters(test.check)):
            arguments = dict.fromkeys(wanted_parameters(test.check), workload.result)
            check = self._call("check", partial(test.check, **arguments))
            check.require_success()
            if _is_false(check.result):
                raise AssertionError(f"the check has returned {check.result!r}")
        self._note_time()
        # Writes by code in C are not points, so no kill has come between them. Warn about those.
        for aim in self._struck:
            host = self._world.hosts[aim.victim]
            if aim.fault == "kill" and host.programs:
                host.files.report_writes_without_points()

    def _note_time(self) -> None:
        self._times.append(self._world.simulation.kernel.now_ns)

    def _call(self, part: str, function: Callable[..., Any], extension: float = 0.0) -> Call:
        """Run the workload or the check, until it ends or its timeout and extension are over."""
        self._timeline.remark(CLIENT, f"begins the {part}")
        call = Call(self._world, part, function).wait(self._test.timeout, extension)
        if call.is_done:
            ending = " with an error" if call.error else ""
            self._timeline.remark(CLIENT, f"ends the {part}{ending}")
        self._error_by_part[part] = call.error
        return call

    def _note_strike(self, _: Operation) -> None:
        """Note the faults that strike now; called at each point, which is the latest event."""
        for aim in self._aims:
            if self._events_before_check is None and aim.is_at(self._timeline.events[-1]):
                self._struck.append(aim)
                self._struck_at = self._world.time
                disk = self._world.hosts[aim.victim].machine.disk
                if isinstance(disk, SimDisk):
                    # A "bounce" is a power failure that loses all unsynced data. Its variant
                    # "bounce-partly" keeps a random part.
                    disk.faults.loses_all_unsynced = aim.fault == "bounce"
                # Otherwise each power failure would draw the same losses of unsynced data.
                self._world.reseed(derive_seed(self._test.seed, *map(str, self._struck)))
                # Messages still name the seed of the test, with which the run can be repeated.
                self._world.simulation.kernel.shown_seed = self._test.seed

    def _count_failed_start(self, program: Lives) -> None:
        """End the run if a program is in a crash loop; called whenever the program exits."""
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

    def _waits_on_dead_connection(self) -> bool:
        """Return whether the client waits on a dead connection, and neither polls nor retries."""
        endpoints = self._world.network.tcp.stack(CLIENT).endpoints
        events = self._timeline.events
        # A delivery is something that happens to the client, not something that it does.
        last_action_ns = max(
            event.at_ns for event in events if event.host == CLIENT and event.kind != "delivery"
        )
        is_silent = self._world.time - last_action_ns / NANOSECONDS > self._test.stall
        return is_silent and any(not end.closed and not end.peer.sending for end in endpoints)

    def _settle(self) -> None:
        """Run until all faults have struck and ended, and it has been quiet for `Test.settle`."""
        world, test = self._world, self._test
        # The latest time at which a fault was seen, and at which a fault or a recovery was seen.
        faults_end = calm_since = world.time + test.delay
        while (
            world.time < calm_since + test.settle
            or self._has_faults()
            or self._awaits_fault(faults_end)
        ):
            world.run_for(_POLL_S)
            # A fault without a duration, such as a TCP reset, is over before any poll sees it.
            faults_end = max(faults_end, self._struck_at)
            if self._has_faults():
                faults_end = world.time
            if self._struck and self._is_recovering():
                # A recovery that never ends must not put off the check forever.
                calm_since = min(world.time, faults_end + test.timeout)
            calm_since = max(calm_since, faults_end)

    def _awaits_fault(self, since: float) -> bool:
        """Return whether a fault has yet to strike, and its point may still come in late work."""
        latest = since + max(LATE_WORK_S, self._test.timeout) + self._test.settle
        return len(self._struck) < len(self._aims) and self._world.time < latest


def _of_later_check(failure: Failure, test: Test) -> Failure:
    """Return the failure of a run whose check was put off; it has passed with the usual one."""
    advice = (
        f"Work that begins more than {test.settle:g} s after the workload got no faults: fix that "
        "work, or let the check allow for it."
    )
    text = f"the test fails without any fault if its check comes {test.delay:g} s later. {advice}"
    finding = Notice("late-work-untested", text)
    return attrs.evolve(failure, finding=finding, message=f"{failure.message}\n{advice}")


def _giving_up(error: BaseException) -> Notice:
    """Return the notice of an error that has ended the workload; it says where it arose."""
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
    last_exit = program.unnoticed  # None if the test has caused the exit, or has looked at it
    has_failed = last_exit is not None and bool(last_exit.status)
    return has_failed and program.restarts and not program.may_fail


def _end_run(program: Lives) -> None:
    """End the run with an error, to which the world adds the program's output when it closes.

    The *kernel*, the simulation's event loop, calls this, so that no program can catch the error.
    """
    raise ProgramError(f"{program.name} on {program.host.name} fails at each start")
