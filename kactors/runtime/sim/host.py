"""A host of the simulated world."""

from __future__ import annotations

from typing import Any, Final
from zlib import crc32

from kactors.evidence.notice import Notice
from kactors.runtime.clock import NANOSECONDS, Clock
from kactors.runtime.host_state import Hook, HostState
from kactors.runtime.interface import AsyncFunction, current, name_of
from kactors.runtime.random import derive_seed
from kactors.runtime.sim.cancel import SimCancelScope
from kactors.runtime.sim.coroutine_cleanup import clean_up, kill
from kactors.runtime.sim.task import Task
lazy from kactors.runtime.disk import Disk
lazy from kactors.runtime.sim.kernel import Kernel

MASK_31: Final = (1 << 31) - 1
TIE_STREAMS_MAX: Final = 10_000
"""The number of task names that a host remembers before it begins anew."""


class SimHost(HostState):
    """A simulated machine; implements `kactors.runtime.Host`.

    Attributes:
        hostname: the name that its Python programs see; at first its own.
        tasks: the running tasks in the order of their creation.
        on_pause: called before each pause.
        limits_met: the sentences of `report_limit`, in the order of their first report.
        asyncio_process: runs the actors that use asyncio; see `kactors.programs.loops.host_loop`.
        plain_code: has the random numbers of users' other code; see `kactors.programs.plain_code`.
        program_places: the order in which Python programs have first started, for their IDs.
        kernel_runs: while the host is paused, whether only its processes are (see `stop`).
        rests_housekeeping: whether the JVM's own periodic threads may be a second late.
    """

    def __init__(self, kernel: Kernel, name: str, zone: str, clock: Clock, disk: Disk) -> None:
        self.kernel = kernel
        super().__init__(name, zone, disk)
        self.clock = clock
        self.hostname = name
        self.tasks: dict[Task, None] = {}
        self.limits_met: dict[Notice, None] = {}
        self.on_pause: list[Hook] = []
        self.asyncio_process: object | None = None
        self.plain_code: object | None = None
        self.program_places: dict[str, int] = {}
        self.kernel_runs = False
        self.rests_housekeeping = False
        self._held: list[Task] = []
        self._crashed_caller: Task | None = None
        self._ties: dict[str, int] = {}
        self.reseed()
        self._scope = self._fresh_scope()

    def reseed(self) -> None:
        """Use the kernel's seed from now on, if it has changed.

        Existing random streams continue; new ones, and the order of simultaneous events, use the
        new seed.
        """
        self._ties.clear()
        self._tie_seed = derive_seed(self.kernel.seed, "ties", self.name)

    @property
    def seed(self) -> int:
        """The kernel's seed."""
        return self.kernel.seed

    def spawn(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> Task:
        """Start ``async_fn(*args)`` as a root task, which ends with the host.

        An exception of the task ends the whole simulation.
        """
        assert self.up, f"host {self.name!r} is down: restart it before it can run a task"
        before = current.use(self.kernel)  # for functions of the interface, called from outside
        try:
            coroutine = async_fn(*args)
        finally:
            current.use(before)
        return self.kernel.spawn(coroutine, name or name_of(async_fn), self, self._scope, self)

    def child_done(self, task: Task, error: BaseException | None) -> None:
        """End the simulation if a root task has failed, because nothing handles its exception."""
        self._scope.members.pop(task, None)  # type: ignore[union-attr]  # a root scope has members
        if error is not None:
            kernel = self.kernel
            at = f"{kernel.now_ns / NANOSECONDS:.9f} s of a run with seed {kernel.shown_seed}"
            error.add_note(f"raised by {task!r} at {at}")
            task.failure = error
            raise error
        if task is self.kernel.awaited:
            self.kernel.halt()

    def report_limit(self, text: Notice) -> None:
        """Record that something on this host met a limit of the simulation, which may hide a bug.

        The result of the run shows each distinct sentence once, as a gap or a warning.
        """
        self.limits_met[text] = None

    def next_tie_key(self, name: str) -> int:
        """Return the ordering key for the next task with this name.

        Each name has its own sequence (a linear congruential generator), so that an additional
        task does not change the order of tasks with other names.
        """
        ties = self._ties
        state = ties.get(name)
        if state is None:
            if len(ties) >= TIE_STREAMS_MAX:
                ties.clear()
            state = crc32(name.encode()) ^ self._tie_seed
        state = ties[name] = (state * 1103515245 + 12345) & MASK_31
        return state >> 11 | 1

    def start(self) -> None:
        """Run `boot`, if it is set."""
        if self.boot is not None:
            self.spawn(self.boot, name="boot")

    def crash(self) -> None:
        """Discard the host's memory and unsynced data; cleanup code has no effect."""
        if not self.up:
            return
        self.up = False
        self.paused = False
        self._held.clear()
        self._on_resume.clear()
        self._tell("crash")
        for hook in tuple(self.on_crash):
            hook()
        # After the hooks: disk and network must have failed before any `finally` block runs.
        self._end_tasks()

    def close(self) -> None:
        """End all tasks with the world, as in a crash, but without changing the disk."""
        self.up = self.paused = False
        self._held.clear()
        self._on_resume.clear()
        self._end_tasks()
        for hook in self.on_close:
            hook()

    def _end_tasks(self) -> None:
        doomed = tuple(reversed(self.tasks))
        self.tasks.clear()
        kernel = self.kernel
        # All are stopped before any is closed, so that a `finally` block cannot wake another task
        # of the host.
        for task in doomed:
            kill(task)
        for task in doomed:
            if task is kernel.task:  # it is calling us: its coroutine cannot be closed now
                self._crashed_caller = task
                kernel.call_at(kernel.now_ns, clean_up, task)
            else:
                clean_up(task)
        if kernel.awaited in doomed:
            kernel.call_at(kernel.now_ns, _halt_kernel, kernel)

    def is_caller_dead(self) -> bool:
        """Return whether the running task has died in a crash, and runs on or is cleaned up."""
        task = self.kernel.task
        return task is not None and task.done and (not self.up or task is self._crashed_caller)

    def restart(self) -> None:
        """Start the next incarnation, which runs `boot` with the remaining data on the disk."""
        if self.up:
            self.crash()
        self.incarnation += 1
        self.up = True
        self._scope = self._fresh_scope()
        self._tell("restart")
        self.start()

    def pause(self) -> None:
        """Suspend the host's tasks, while its clocks continue."""
        self.kernel_runs = False
        for hook in self.on_pause:
            hook()
        if self.up and not self.paused:
            self.paused = True
            self._tell("pause")
            for task in self.tasks:
                task.stopped = True

    def stop(self) -> None:
        """Suspend the host's tasks, while its kernel accepts connections and buffers data."""
        self.pause()
        self.kernel_runs = True

    def resume(self) -> None:
        """Resume the host's tasks, including those whose timers have expired meanwhile."""
        if self.paused:
            self.paused = False
            self._tell("resume")
            for task in self.tasks:
                task.stopped = False
            if self.kernel_runs:
                self._wake_in_random_order()
                return
            self.kernel.ready.extend(self._held)
            self._held.clear()
            self._call_resumed()

    def _wake_in_random_order(self) -> None:
        """Let the messages that have waited race with the tasks whose timers have expired."""

        async def deliver_messages() -> None:
            self._call_resumed()

        tasks, self._held = self._held, []
        chance = self.random("waking", self.kernel.now_ns)
        chance.shuffle(tasks)
        place = chance.below(len(tasks) + 1)
        self.kernel.ready.extend(tasks[:place])
        self.spawn(deliver_messages, name="waiting messages")
        self.kernel.ready.extend(tasks[place:])

    def hold(self, task: Task) -> None:
        """Postpone a ready task until the host resumes; ignored if the task was killed."""
        if not task.done:
            self._held.append(task)

    def set_drift(self, drift_ppm: int) -> None:
        """Change the rate error of the host's clocks, and adjust its timers."""
        self.kernel.change_clock(self, lambda: self.clock.set_drift(drift_ppm))

    def _fresh_scope(self) -> SimCancelScope:
        scope = SimCancelScope(self.kernel)
        scope.members = {}
        return scope


def _halt_kernel(kernel: Kernel) -> None:
    if kernel.awaited is not None and kernel.awaited.done:  # else an error has ended that run
        kernel.halt()
