"""A host of the live world."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Any
from weakref import WeakSet

from kactors.runtime.contexts import OWNER
from kactors.runtime.host_state import LIVE_HOST, HostState
from kactors.runtime.interface import AsyncFunction, CancelScope, name_of
from kactors.runtime.live.backend import Flag, ParkingLot, current_backend
from kactors.runtime.live.clock import LiveClock
lazy from kactors.runtime.disk import Disk
lazy from kactors.runtime.live.world import LiveHostGroup

HOST = LIVE_HOST


class LiveTask:
    """A root task of a host.

    Attributes:
        name: the name of the task, for messages.
        done: whether it has ended.
        doomed: whether its host has crashed since it was started.
        value: the result of the task.
    """

    __slots__ = ("done", "doomed", "ended", "host", "name", "scope", "value")

    def __init__(self, name: str, host: LiveHost) -> None:
        self.name = name
        self.host = host
        self.scope = host.world.backend.cancel_scope()
        self.ended = Flag()
        self.done = self.doomed = False
        self.value: Any = None

    def __repr__(self) -> str:
        return f"<task {self.name!r} on {self.host.name}>"

    async def wait(self) -> Any:
        """Wait until the task has ended, and return its result."""
        await self.ended.wait()
        return self.value


class LiveHost(HostState):
    """A `kactors.runtime.Host` in real time; created by `LiveHostGroup.add_host`.

    A crash cancels the host's tasks. Their cleanup code still runs, unlike in the simulated world,
    and can wait behind a new shield. A pause suspends each task at the next call of
    `kactors.runtime` that waits; the code between two such calls continues.

    Attributes:
        tasks: the root tasks of this incarnation.
    """

    def __init__(self, world: LiveHostGroup, name: str, zone: str, clock: LiveClock, disk: Disk):
        super().__init__(name, zone, disk)
        self.world = world
        self.clock: LiveClock = clock
        self.tasks: dict[LiveTask, None] = {}
        self._dying: dict[LiveTask, None] = {}  # doomed tasks that have not ended yet
        self._crashes = 0
        self._held = ParkingLot()
        self._shields: WeakSet[CancelScope] = WeakSet()

    @property
    def seed(self) -> int:
        """The world's seed."""
        return self.world.seed

    def spawn(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> LiveTask:
        """Start ``async_fn(*args)`` as a root task, which ends with the host.

        An exception of the task ends the whole world.

        Raises:
            RuntimeError: the world has ended.
        """
        assert self.up, f"host {self.name!r} is down: restart it before it can run a task"
        task = LiveTask(name or name_of(async_fn), self)
        self.world.nursery.start_soon(self._run, task, async_fn, args, name=task.name)
        self.tasks[task] = None
        return task

    async def _run(self, task: LiveTask, async_fn: AsyncFunction, args: tuple[Any, ...]) -> None:
        """Run a task in its cancel scope, and record its result."""
        HOST.set(self)
        try:
            with task.scope:
                await self.wait_resumed()
                if not task.doomed:
                    task.value = await async_fn(*args)
        except Exception as error:
            if not task.doomed:  # else: a dead host's last words
                error.add_note(f"raised by {task!r}")
                raise
        finally:
            task.done = True
            self.tasks.pop(task, None)
            self._dying.pop(task, None)
            task.ended.set()

    def start(self) -> None:
        """Run `boot`, if it is set, after the tasks of earlier incarnations have ended."""
        if self.boot is not None:
            self.spawn(self._boot, self.boot, tuple(self._dying), name="boot")

    async def _boot(self, boot: AsyncFunction, dying: tuple[LiveTask, ...]) -> None:
        """Wait until the previous incarnation's tasks have ended, then boot."""
        for task in dying:
            await task.ended.wait()
        await boot()

    def note_shield(self, scope: CancelScope) -> None:
        """Let a crash lift a user's shield; those of transports stay, to release their ports."""
        if OWNER.get() is not None:
            self._shields.add(scope)

    def crash(self) -> None:
        """Cancel all tasks, and discard the host's state in memory."""
        if not self.up:
            return
        self.up = False
        self._crashes += 1
        self._on_resume.clear()
        self._unpause()
        self._tell("crash")
        for hook in tuple(self.on_crash):
            hook()
        doomed, self.tasks = self.tasks, {}
        self._dying |= doomed
        for task in reversed(doomed):
            task.doomed = True
            task.scope.cancel()
        for scope in self._shields:
            scope.shield = False

    def restart(self) -> None:
        """Start the next incarnation, which runs `boot` with the remaining data on the disk."""
        if self.up:
            self.crash()
        self.incarnation += 1
        self.up = True
        self._tell("restart")
        self.start()

    def pause(self) -> None:
        """Suspend each task of the host at its next return from the runtime."""
        if self.up and not self.paused:
            self.paused = True
            self._tell("pause")

    def resume(self) -> None:
        """Resume the host's tasks."""
        if self.paused:
            self._unpause()
            self._tell("resume")
            self._call_resumed()

    def set_drift(self, drift_ppm: int) -> None:
        """Change the rate error of the host's clocks.

        Pending sleeps and deadlines are not adjusted.
        """
        self.clock.set_drift(drift_ppm)

    async def wait_resumed(self) -> None:
        """Wait while the host is paused, even if the calling task is cancelled."""
        crashes = self._crashes
        backend = current_backend()
        with backend.cancel_scope(shield=True):
            while self.paused:
                await self._held.park()
        if self._crashes != crashes:  # what was held is dropped
            await backend.checkpoint_if_cancelled()

    def _unpause(self) -> None:
        self.paused = False
        self._held.unpark_all()


async def until_resumed[T](waiting: Awaitable[T]) -> T:
    """Await ``waiting``, and then wait while the task's host is paused, even if cancelled."""
    try:
        return await waiting
    finally:
        host = HOST.get(None)
        if host is not None and host.paused:
            await host.wait_resumed()
