"""One run of a sweep: the workload with its faults, the recovery, and the check."""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import attrs

from kactors.actors import World
from kactors.errors import UntestedWarning
from kactors.faults import FaultPlan
from kactors.faults.points import Operation, Points
from kactors.programs.errors import ProgramError
from kactors.runtime.random import derive_seed
from kactors.runtime.sim.unhandled import assertion_in
from kactors.search.pytest_runs import Token
from kactors.testing.sweeps.calls import (
    CLIENT,
    Call,
    is_of_test,
    message_of,
    origin_of,
    wanted_parameters,
)
from kactors.testing.sweeps.report import Failure
from kactors.testing.sweeps.timeline import Event, Timeline

if TYPE_CHECKING:
    from kactors.faults.injector import Injector
    from kactors.programs.lives import Lives
    from kactors.testing.sweeps.aims import Aim

_START_S: Final = 1.0
"""The time that services get to start after the setup."""
_LOOK_S: Final = 0.5
_FAILED_STARTS_MAX: Final = 10
"""A program that fails at its start so often, while no fault lasts, will never run again."""


@attrs.frozen
class Test:
    """The functions and the times of a sweep; see `kactors.testing.sweep`."""

    __test__ = False

    setup: Callable[[World], object]
    workload: Callable[..., Any]
    check: Callable[..., Any] | None
    seed: int
    stall: float
    settle: float
    timeout: float

    @property
    def name(self) -> str:
        """The name of its files outside of pytest."""
        return getattr(self.workload, "__name__", "sweep")

    def token(self, aims: tuple[Aim, ...]) -> Token:
        """Return the name by which a run is replayed."""
        return Token(self.seed, tuple(map(str, aims)))

    def new_world(self) -> World:
        """Return a world after the setup."""
        world = World(self.seed)
        try:
            self.setup(world)
            if CLIENT not in world.hosts:
                world.add_host(CLIENT)
            world.run_for(_START_S)
        except BaseException as error:
            world.__exit__(type(error), error)
            raise
        return world


@attrs.frozen
class Outcome:
    """The result of a run.

    Attributes:
        events: those before the check, if they were asked for.
        gave_up: the error with which the workload has ended, so that nothing was checked.
        missed: whether the point of a fault never came.
    """

    failure: Failure | None = None
    gave_up: str = ""
    missed: bool = False
    warnings: tuple[str, ...] = ()
    events: tuple[Event, ...] = ()


class Run:
    """A run of a test with some faults, in a world that it ends.

    Attributes:
        error: the exception of a failure.
    """

    def __init__(self, test: Test, aims: tuple[Aim, ...], world: World) -> None:
        self.error: BaseException | None = None
        self._test, self._aims, self._world = test, aims, world
        self._timeline = Timeline(world)
        self._injector: Injector | None = None
        self._struck: list[Aim] = []
        self._programs = [one for host in world.hosts.values() for one in host.programs]
        self._failed_starts: Counter[Lives] = Counter()
        self._errors: dict[str, BaseException | None] = {}
        self._gave_up = ""
        self._checked_from: int | None = None

    def outcome(self) -> Outcome:
        """Make the run, and return its result."""
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always", UntestedWarning)
            try:
                with self._world:
                    self._run()
            except BaseException as error:
                if not is_of_test(error):
                    raise
                self.error = error
        events = tuple(self._timeline.events)
        texts = [str(one.message) for one in caught if one.category is UntestedWarning]
        return Outcome(
            None if self.error is None else self._failure(self.error, events),
            self._gave_up,
            len(self._struck) < len(self._aims),
            (*texts, *self._limits()),
            events[: self._checked_from],
        )

    def _limits(self) -> list[str]:
        return [text for host in self._world.simulation.hosts.values() for text in host.limits_met]

    def _failure(self, error: BaseException, events: tuple[Event, ...]) -> Failure:
        logs = {f"{one.name} on {one.host.name}": one.output for one in self._programs}
        part = next((part for part, its in self._errors.items() if its is error), "test")
        return Failure(f"the {part} failed", origin_of(error), message_of(error), events, logs)

    def _run(self) -> None:
        test, world = self._test, self._world
        for program in self._programs:
            program.on_exit.append(partial(self._count_failed_start, program))
        if self._aims:
            Points.of(world).listeners.append(self._note_strike)
            faults = (fault for aim in self._aims for fault in aim.faults(test.stall))
            self._injector = world.inject(FaultPlan(tuple(faults)))
        workload = self._call("workload", test.workload)
        if not workload.is_done and self._aims and self._waits_for_the_dead():
            self._gave_up = "no timeout: it waits on a connection whose other side is gone"
        elif workload.error and self._aims and assertion_in(workload.error) is None:
            self._gave_up = origin_of(workload.error)
        else:
            workload.require_success()
        self._settle()
        self._checked_from = len(self._timeline.events)
        if self._injector is not None:
            self._injector.heal()
        if test.check is not None and not self._gave_up:
            result = dict.fromkeys(wanted_parameters(test.check), workload.result)
            self._call("check", test.check, **result).require_success()

    def _call(self, part: str, function: Callable[..., Any], **arguments: Any) -> Call:
        self._timeline.remark(CLIENT, f"begins the {part}")
        call = Call(self._world, part, function, **arguments).wait(self._test.timeout)
        if call.is_done:
            self._timeline.remark(CLIENT, f"ends the {part}{' with an error' * bool(call.error)}")
        self._errors[part] = call.error
        return call

    def _note_strike(self, _: Operation) -> None:
        for aim in self._aims:
            if aim.is_at(self._timeline.events[-1]):
                self._struck.append(aim)
                # Otherwise each power failure would draw the same losses of unsynced data.
                self._world.reseed(derive_seed(self._test.seed, *map(str, self._struck)))

    def _count_failed_start(self, program: Lives) -> None:
        end = program.unnoticed
        if end is None or not end.status or not program.ended_at_start or program.may_fail:
            self._failed_starts[program] = 0
        elif not self._has_faults():
            self._failed_starts[program] += 1
            if self._failed_starts[program] >= _FAILED_STARTS_MAX:
                self._world.simulation.kernel.call_at(0, _end_run, program)

    def _has_faults(self) -> bool:
        """Return whether a fault lasts, or a host has yet to shut down for one."""
        return bool(self._injector and self._injector.active()) or any(
            program.is_stopping for program in self._programs
        )

    def _is_recovering(self) -> bool:
        """Return whether TCP still repeats lost data, or a program still fails at its start."""
        stack = self._world.network.tcp.stack
        return any(
            endpoint.resending for host in self._world.hosts for endpoint in stack(host).endpoints
        ) or any(
            program.restarts and program.unnoticed and self._failed_starts[program]
            for program in self._programs
        )

    def _waits_for_the_dead(self) -> bool:
        endpoints = self._world.network.tcp.stack(CLIENT).endpoints
        return any(not (endpoint.peer.sending or endpoint.closed) for endpoint in endpoints)

    def _settle(self) -> None:
        """Run until the hosts have been left in peace for `Test.settle` seconds."""
        world, test = self._world, self._test
        calm_since, latest = world.time, world.time + test.timeout
        while world.time < min(calm_since + test.settle, latest) or self._has_faults():
            world.run_for(_LOOK_S)
            if self._has_faults() or (self._struck and self._is_recovering()):
                calm_since = world.time


def _end_run(program: Lives) -> None:
    """Raise an error from the kernel, to which the end of the world adds the program's output."""
    raise ProgramError(f"{program.name} on {program.host.name} fails at each start")
