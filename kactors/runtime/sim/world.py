"""The simulated world: a kernel and its hosts, from one seed."""

from __future__ import annotations

import weakref
from collections.abc import Awaitable, Callable, Iterator
from types import FrameType
from typing import Any, Self

from kactors.evidence.notice import Notice
from kactors.runtime.clock import NANOSECONDS, Clock
from kactors.runtime.disk import Disk, NoDisk
from kactors.runtime.frames import awaiting, is_users, place
from kactors.runtime.sim.cancel import NEVER, NEVER_SECONDS, CrashedScope
from kactors.runtime.sim.errors import DeadlockError, SimulationError
from kactors.runtime.sim.host import SimHost
from kactors.runtime.sim.kernel import Kernel
from kactors.runtime.sim.task import Task

EPOCH_NS = 1_767_225_600 * NANOSECONDS
"""The wall-clock time at the beginning of a run: 2026-01-01T00:00:00Z."""


class Simulation:
    """A group of hosts in virtual time, whose behaviour is determined by ``seed``.

    A context manager that closes. A simulation that is never closed stays in memory: Python
    must not collect the tasks that wait in it, for that would run their cleanup code at any
    time, even in the midst of another simulation.

    Example:
        >>> with Simulation(seed=1) as simulation:
        ...     host = simulation.add_host("a")
        ...     simulation.run_for(5.0)
        ...     simulation.time
        5.0
    """

    def __init__(self, seed: int = 0, **limits: Any) -> None:
        self.kernel = Kernel(seed, **limits)
        self.unhandled = self.kernel.unhandled
        self.hosts: dict[str, SimHost] = {}
        self._limits_read: set[Notice] = set()
        self._finalizer = weakref.finalize(self, _close_world, self.kernel, self.hosts)

    @property
    def seed(self) -> int:
        """The seed, which can be changed by `reseed`."""
        return self.kernel.seed

    def reseed(self, seed: int) -> None:
        """Use another seed from now on; see `kactors.actors.World.reseed`."""
        self.kernel.reseed(seed)
        for host in self.hosts.values():
            host.reseed()

    @property
    def time(self) -> float:
        """The true time in seconds since the start of the simulation."""
        return self.kernel.now_ns / NANOSECONDS

    @property
    def limits_met(self) -> list[Notice]:
        """The limits that any host has met (see `SimHost.report_limit`), and unhandled errors.

        A world does not warn of the hosts' limits that were read here.
        """
        self._limits_read.update(self.unread_limits())
        limits = {text: None for host in self.hosts.values() for text in host.limits_met}
        return [*limits, *(error.notice for error in self.unhandled.so_far())]

    def unread_limits(self) -> list[Notice]:
        """Return the limits of the hosts that `limits_met` has not shown to anybody."""
        limits = (limit for host in self.hosts.values() for limit in host.limits_met)
        return [limit for limit in limits if limit not in self._limits_read]

    def add_host(
        self,
        name: str,
        *,
        zone: str = "",
        disk: Disk | None = None,
        wall_offset_ns: int = EPOCH_NS,
        drift_ppm: int = 0,
    ) -> SimHost:
        """Add a host, which is running but has no tasks yet.

        Raises:
            ValueError: a host with this name exists.
        """
        if name in self.hosts:
            raise ValueError(f"a host named {name!r} is there already: names are unique")
        kernel = self.kernel
        clock = Clock(lambda: kernel.now_ns, offset_ns=wall_offset_ns, drift_ppm=drift_ppm)
        host = SimHost(kernel, name, zone, clock, disk or NoDisk())
        kernel.skewed |= clock.skewed
        self.hosts[name] = host
        return host

    def run_for(self, seconds: float) -> None:
        """Run for ``seconds`` of virtual time."""
        self._run(seconds, None)

    def _run(self, seconds: float | None, condition: Callable[[], bool] | None) -> None:
        if seconds is None or seconds >= NEVER_SECONDS:
            self.kernel.run(NEVER, condition)
            return
        until = self.kernel.now_ns + max(0, round(seconds * NANOSECONDS))
        if not self.kernel.run(until, condition):  # the clock has stopped at the last event
            self.kernel.now_ns = until

    def run_until(self, condition: Callable[[], bool], *, timeout: float | None = None) -> bool:
        """Run until ``condition()`` is true; return whether it is.

        Args:
            condition: called between events; must not change anything.
            timeout: the maximum duration in seconds of true time.
        """
        self._run(timeout, condition)
        return condition()

    def run_until_quiescent(self) -> None:
        """Run until no event is left; tasks that still wait then would wait forever."""
        self.kernel.run()

    def run_until_done(self, task: Any) -> Any:
        """Run until a task has ended, and return its result.

        Raises:
            DeadlockError: no event is left, and the task has not ended.
            SimulationError: the task was killed because its host has crashed.
            BaseException: the exception of the task or of another root task.
        """
        if not task.done:
            self.kernel.awaited = task
            try:
                self.kernel.run()
            finally:
                self.kernel.awaited = None
        if not task.done:
            raise DeadlockError(self.kernel.now_ns, *self._waiting())
        if isinstance(task.scope, CrashedScope):
            raise SimulationError(
                f"{task!r} is awaited, but has died with its host: run it on a host that "
                "the faults leave up"
            )
        if task.failure is not None:
            raise task.failure
        return task.value

    def close(self) -> None:
        """End all tasks, without any effect of their cleanup code on disks."""
        self._finalizer()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def waiting(self) -> list[str]:
        """Return where each task is suspended, one line each; the user's come first."""
        users, others = self._waiting()
        return users + others

    def _waiting(self) -> tuple[list[str], list[str]]:
        """Return the lines of the tasks that wait in the user's code, and of the others."""
        users: list[str] = []
        others: list[str] = []
        for host in self.hosts.values():
            for task in host.tasks:
                for name, frames in _stacks_of(task):
                    line = f"{host.name}{' (paused)' if host.paused else ''}: {name} at "
                    (users if any(map(is_users, frames)) else others).append(line + place(frames))
        return users, others


def _stacks_of(task: Task) -> Iterator[tuple[str, list[FrameType]]]:
    """Yield the name and the frames of a task, and of the thread and asyncio tasks that it runs."""
    frames = list(awaiting(task.coroutine))
    for frame in frames:
        # A thread of `kactors.programs`, which is a layer above.
        stacks = getattr(type(owner := frame.f_locals.get("self")), "waiting_stacks", None)
        if stacks is not None:
            yield from stacks(owner, task.name)
            return
    yield task.name, frames


def _close_world(kernel: Kernel, hosts: dict[str, SimHost]) -> None:
    for host in hosts.values():
        host.close()
    kernel.close()


def run[*ArgsT, ResultT](
    async_fn: Callable[[*ArgsT], Awaitable[ResultT]], *args: *ArgsT, seed: int = 0, **limits: Any
) -> ResultT:
    """Run ``async_fn(*args)`` on the only host of a simulated world; return its result.

    Raises:
        DeadlockError: all tasks wait forever; the error lists where.
        BaseException: the exception of ``async_fn``.
    """
    with Simulation(seed, **limits) as simulation:
        host = simulation.add_host("main")
        result: ResultT = simulation.run_until_done(host.spawn(async_fn, *args))
    return result
