"""The asyncio loop of a simulated host, on which actors run that use asyncio.

Theory of operation
===================

The loop belongs to a simulated process, like that of any Python program: its clocks, random
numbers, threads and sockets are those of the host, and a crash or a pause of the host affects it.
The actors on it are ordinary asyncio tasks with the same `AsyncioRuntime` as in the live world, so
they behave the same in both.

One task of the kernel runs the loop. The rest of the host, such as the delivery of messages, stays
outside. It starts tasks on the loop and wakes them, and it calls plain handlers directly, for
which it installs the globals of the process.
"""

from __future__ import annotations

import asyncio
import gc
import os
import sys
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from contextvars import Context
from functools import lru_cache
from typing import Any, Final, NoReturn

from kactors.programs import patches
from kactors.programs.current import current
from kactors.programs.errors import NotSimulated, ProgramError
from kactors.programs.imports.modules import ModuleGlobals
from kactors.programs.loops.loop import ProgramLoop, ProgramPolicy, ProgramTask
from kactors.programs.processes.background_errors import unraisable_hook
from kactors.programs.processes.clock import SLACK_NS, latest_ns, lead_ns
from kactors.programs.processes.garbage import COLLECT_SECONDS, own_garbage
from kactors.programs.processes.process import Process, ProcessGlobals
from kactors.programs.processes.thread import ProgramThread, swap_running
from kactors.runtime import interface
from kactors.runtime.aio.bridge import run_on_loop
from kactors.runtime.aio.leftovers import note_leftovers
from kactors.runtime.aio.runtime import AsyncioRuntime
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.interface import AsyncFunction
from kactors.runtime.sim import SimHost

_NAME: Final = "actors"
_LIFE: Final = 99
"""Part of the process ID, which must differ from those of the host's programs."""


async def run_on_host_loop(host: SimHost, async_fn: AsyncFunction, *args: Any) -> Any:
    """Run ``async_fn(*args)`` on the host's asyncio loop, which starts at its first use."""
    process = host.asyncio_process
    if not isinstance(process, _ActorProcess) or process.dead:
        patches.install()
        process = host.asyncio_process = _ActorProcess(host)
    if interface.current.runtime is process.runtime:
        return await async_fn(*args)
    try:
        return await run_on_loop(process.runtime, async_fn, *args)
    except GeneratorExit:  # the host has crashed, perhaps before the loop's first turn
        process.kill()
        raise


class _HostLoop(ProgramLoop):
    """A simulated loop that also takes work from code outside of its own thread."""

    def __init__(self, process: _ActorProcess) -> None:
        super().__init__(process)
        self.set_debug(False)  # the debug mode refuses calls from other threads
        self._collect_at = process.monotonic() + COLLECT_SECONDS
        note_leftovers(self)

    def next_hash(self) -> int:
        """Return the hash for a new task or future, whoever creates it."""
        return self.process.next_hash()

    def select(self, timeout: float | None) -> list[Any]:
        """Wait for a timer or an event, and collect garbage at reproducible times."""
        # Not with a timer of its own, which would keep an idle world from coming to rest.
        if (now := self.process.monotonic()) >= self._collect_at:
            self._collect_at = now + COLLECT_SECONDS
            gc.collect()
        return super().select(timeout)

    def _longest_delay(self) -> float:
        # A message calls its plain handler at once, and must not overtake what is ready.
        host = self.process.host
        added_ns = lead_ns(host) + SLACK_NS if host.kernel.strict_hosts else 0
        return (host.kernel.quiet_until_ns() - host.kernel.now_ns - added_ns) / NANOSECONDS

    def _call_soon(self, callback: Any, args: Any, context: Any) -> Any:
        if current.thread is not self._waiting_thread:
            self._write_to_self()
        return super()._call_soon(callback, args, context)

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> Any:  # type: ignore[override]  # any arguments
        """Call a function at a time of the host's monotonic clock."""
        if current.thread is not self._waiting_thread:
            self._write_to_self()
        return super().call_at(when, callback, *args, context=context)


class _RuntimeTask(ProgramTask):
    """A task of the runtime, whose error goes to its nursery or its caller."""

    _unread = None


class _HostRuntime(AsyncioRuntime):
    """The runtime interface on the loop of a simulated host."""

    def __init__(self, process: _ActorProcess) -> None:
        super().__init__(process.loop, follow_hosts=False)
        self.batch = process.host.kernel.batch
        # A timer of our own would make a host seem busy after its last wait has ended.
        self.call_later = self.timers.start_on_loop
        self._process = process

    def new_task(
        self, coroutine: Coroutine[Any, Any, Any], name: str, context: Context
    ) -> asyncio.Task[Any]:
        """Create a task with a reproducible hash."""
        return _RuntimeTask(coroutine, loop=self.loop, name=name, context=context)

    def call[T](self, function: Callable[..., T], *args: Any) -> T:
        """Call a plain function with the clocks, the loop and the other globals of the process."""
        if current.thread is not None and current.thread.process is self._process:
            return super().call(function, *args)
        with self._process.entered():
            return super().call(function, *args)

    def forget_tasks(self) -> None:
        """Drop the tasks of a killed process, whose exceptions would keep its objects alive."""
        self._outermost.children.clear()

    def current_host(self) -> SimHost:
        """Return the host of the loop."""
        return self._process.host

    def current_time_ns(self) -> int:
        """Return the host's monotonic time in nanoseconds."""
        return latest_ns(self._process.host)


@lru_cache(maxsize=1)
def _without_proxies(variables: tuple[tuple[bytes, bytes], ...]) -> Mapping[str, str]:
    """Decode the environment; a proxy of this machine does not exist on the simulated network."""
    kept = (variable for variable in variables if not variable[0].lower().endswith(b"_proxy"))
    return {os.fsdecode(name): os.fsdecode(value) for name, value in kept}


class _ActorGlobals(ProcessGlobals):
    """The globals of the actors' process, which include the current runtime.

    Attributes:
        depth: how many times they are installed; more than 0 while code of the process runs.
    """

    def __init__(self) -> None:
        environ = _without_proxies(tuple(vars(os.environ)["_data"].items()))
        modules = ModuleGlobals(environ, script=False)
        super().__init__(environ, list(sys.argv), ProgramPolicy(), modules)
        self.variables.append((sys, "unraisablehook", unraisable_hook()))
        self.runtime: AsyncioRuntime
        self.depth = 0

    def enter(self) -> tuple[Any, ...]:
        """Install the values of the process; return the previous ones."""
        self.depth += 1
        return super().enter(), interface.current.use(self.runtime)

    def leave(self, before: tuple[Any, ...]) -> None:
        """Restore the previous values."""
        self.depth -= 1
        interface.current.use(before[1])
        super().leave(before[0])


class _DirectCall(ProgramThread):
    """Stands for the loop's thread while a plain handler is called from outside of it."""

    def ask_time(self) -> None:
        """Do nothing: time cannot pass during a plain handler."""

    def _switch_to_scheduler(self, seconds: float | None, *, ignores_wake: bool) -> NoReturn:
        del seconds, ignores_wake
        raise NotSimulated(
            "a plain handler cannot block in the simulated world: make it `async def`, and await "
            "the asynchronous form of the call or `asyncio.to_thread`"
        )


class _ActorProcess(Process):
    """The process of one incarnation of a host that runs its asyncio loop."""

    def __init__(self, host: SimHost) -> None:
        network: Any = host.network
        self._own = _ActorGlobals()
        super().__init__(host, network.stack, _NAME, _LIFE, self._own)
        # Libraries such as tempfile create a generator in the first run of a test process only.
        self.seeds = host.random("seeds of", _NAME)
        self.loop = _HostLoop(self)
        self.runtime = self._own.runtime = _HostRuntime(self)
        self._loop_thread = ProgramThread(self, self.loop.run_forever)
        self._direct_call = _DirectCall(self, lambda: None)
        self._direct_call.number = self._loop_thread.number
        self._killed = False
        self._until_killed = ExitStack()
        self._until_killed.enter_context(own_garbage())
        self._driver = host.spawn(self._run_loop, name="asyncio")

    async def _run_loop(self) -> NoReturn:
        """Run the loop until the host crashes.

        Raises:
            BaseException: what has ended the loop, such as `SystemExit`; it ends the simulation.
        """
        try:
            thread = await self._run(self._loop_thread)
        finally:
            self.kill()
        if not self.host.up or self._driver.done:  # an actor on the loop has crashed its own host
            await interface.current.runtime.sleep_forever()
        raise thread.error or ProgramError(
            f"an actor on {self.host.name} has stopped the event loop, which all actors of the "
            "host share: stop the actor with `self.stop()` instead"
        )

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Let the calling code run as part of the process."""
        kernel = self.host.kernel
        task, thread = kernel.task, current.thread
        before = self.globals.enter()
        kernel.task, current.thread = self._driver, self._direct_call
        current.turn += 1
        running = swap_running(self.loop, asyncio.current_task(self.loop))
        try:
            yield
        finally:
            swap_running(*running)
            kernel.task, current.thread = task, thread
            self.globals.leave(before)

    def close(self) -> None:
        """Close all resources; from now on every wait of the runtime raises."""
        self.runtime.dead = True
        super().close()

    def kill(self) -> None:
        """Kill the process, without any effect of its cleanup code."""
        if self._own.depth:
            self._kill_later()
        elif not self._killed:
            self._killed = True
            self._until_killed.callback(self._forget)
            with self._until_killed:
                super().kill()

    def close_loops(self) -> None:
        """Close the tasks within the process, or their cleanup would use the caller's loop."""
        with self.entered():
            for loop in self.loops:
                loop.close_tasks(lambda close: close())
        self.runtime.forget_tasks()

    def _forget(self) -> None:
        if self.host.asyncio_process is self:
            self.host.asyncio_process = None
