"""A simulated process: one life of a program on a host."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import sys
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from functools import lru_cache
from typing import Any, NoReturn, Protocol
from weakref import WeakKeyDictionary

from kactors.programs.current import current
from kactors.programs.errors import refusal_warning
from kactors.programs.files.open_files import OpenFiles
from kactors.programs.imports.module_space import ModuleSpace, leave
from kactors.programs.imports.modules import ModuleGlobals
from kactors.programs.loops.loop import ProgramLoop, close_standard_loop
from kactors.programs.network.sockets import Sockets
from kactors.programs.patches import library_sockets
from kactors.programs.processes.background_errors import BackgroundErrors
from kactors.programs.processes.clock import latest_ns
from kactors.programs.processes.interpreter import Interpreter
from kactors.programs.processes.preemption import Preemption
from kactors.programs.processes.signals import Signals
from kactors.programs.processes.thread import ProgramThread
from kactors.runtime import sleep
from kactors.runtime.clock import NANOSECONDS
lazy from kactors.programs.processes.output import Output
lazy from kactors.runtime.sim import SimHost
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack


class ProcessObserver(Protocol):
    """A harness that watches a process from within.

    Attributes:
        timer_slack: the seconds that any timer of the process takes at least.
    """

    timer_slack: float

    def exiting(self) -> None:
        """Take note that the running thread ends the process without an exception."""

    def stepped(self) -> None:
        """Look at the process, whose loop has made a step or whose thread waits or ends."""

    def failed(self, error: BaseException) -> None:
        """Take note of an exception that has ended a thread, a task or a callback."""


@lru_cache(maxsize=16)
def _encoded(variables: tuple[tuple[str, str], ...]) -> Mapping[bytes, bytes]:
    """Encode an environment, which is usually the same for all seeds."""
    return {os.fsencode(name): os.fsencode(value) for name, value in variables}


class ProcessGlobals:
    """Global variables of Python that are separate for each process.

    Attributes:
        environ: the environment variables.
        arguments: the value of `sys.argv`.
        policy: the policy that makes event loops.
        modules: variables of shared libraries.
        space: the modules that it imports for itself.
        output: its standard output and error, unless it uses those of the test.
        variables: further variables, each as its owner, its name and the value that is put away.
    """

    def __init__(
        self,
        environ: Mapping[str, str],
        arguments: list[str],
        policy: asyncio.AbstractEventLoopPolicy,
        modules: ModuleGlobals,
        space: ModuleSpace | None = None,
    ) -> None:
        self.environ = dict(_encoded(tuple(environ.items())))
        self.arguments = arguments
        self.policy = policy
        self.modules = modules
        self.space = space or ModuleSpace(shared=True)
        self.output: Output | None = None
        self.variables: list[tuple[Any, str, Any]] = []

    def enter(self) -> tuple[Any, ...]:
        """Install the values of the process; return the previous ones.

        Its modules stay in the table until another process or the test run continues.
        """
        self.space.enter()
        events: Any = asyncio.events
        environ: Any = os.environ
        before = (environ._data, sys.argv, events._event_loop_policy)
        environ._data, sys.argv, events._event_loop_policy = (
            self.environ,
            self.arguments,
            self.policy,
        )
        self._exchange()
        if self.output is not None:
            self.output.enter()
        return before

    def leave(self, before: tuple[Any, ...]) -> None:
        """Restore the previous values, and keep those of the process."""
        events: Any = asyncio.events
        environ: Any = os.environ
        if self.output is not None:
            self.output.leave()
        self._exchange()
        self.arguments, self.policy = sys.argv, events._event_loop_policy
        environ._data, sys.argv, events._event_loop_policy = before

    def _exchange(self) -> None:
        self.modules.exchange()
        for place, (owner, name, value) in enumerate(self.variables):
            if (installed := getattr(owner, name)) is not value:
                self.variables[place] = owner, name, installed
                setattr(owner, name, value)


class Process:
    """A running program, with its threads, connections, loops and clocks.

    Args:
        life: the number of the program's life on this host, from 1.
        own: the global variables of the process.

    Attributes:
        number: the process ID: the same in every run, and different after each restart.
        dead: True if it was killed; then nothing that its code does has an effect.
        holder: the only thread that may run, during its `ProgramThread.hold_process`.
        loops: the event loops that it has created.
        standard_loops: those of `asyncio.SelectorEventLoop`, which are not among ``loops``.
        random: the stream of chance from which all its random numbers come.
        seeds: the stream for the seeds of generators that its code creates; `random` by default.
        signals: its handlers of signals, and the signals that are pending.
        status: the exit status, once it is known.
        received: the signals that it was sent.
        is_command: True if it was given as a command line, and not as a function.
        files: the files that its code has opened.
        sockets: the sockets that its code has opened.
        interpreter: the threads that its code has started, and its exit functions.
        preemption: switches between its threads where they do not wait.
        observer: the harness that watches it, if there is one.
        errors: takes the errors that its code does not handle.
        on_refusal: called in a thread that needs what is not simulated, with the reason.
    """

    def __init__(
        self, host: SimHost, stack: TcpStack, name: str, life: int, own: ProcessGlobals
    ) -> None:
        self.host = host
        self.stack = stack
        self.name = name
        self.life = life
        self.number = 100 * host.incarnation + life
        self.globals = own
        self.dead = False
        self.holder: ProgramThread | None = None
        self.loops: list[ProgramLoop] = []
        self.standard_loops = WeakKeyDictionary[asyncio.AbstractEventLoop, None]()
        self.random = self.seeds = host.random("program", name, life)
        self.signals = Signals(self)
        self.status: int | None = None
        self.received: set[int] = set()
        self.is_command = False
        self.files = OpenFiles()
        self.sockets = Sockets(self)
        self.interpreter = Interpreter()
        self.preemption = Preemption(self)
        host.kernel.on_return = leave
        self._threads: dict[ProgramThread, None] = {}
        self._kill_is_due = False
        self._numbers = 0
        self._hashes = 0
        self.observer: ProcessObserver | None = None
        self.errors = BackgroundErrors(self)
        self.on_refusal: Callable[[str], None] = lambda reason: host.report_limit(
            refusal_warning(name, reason)
        )
        library_sockets.watch(self)

    def __repr__(self) -> str:
        return f"<program {self.name!r} on {self.host.name}, life {self.life}>"

    def monotonic(self) -> float:
        """Return the host's monotonic time in seconds."""
        return latest_ns(self.host) / NANOSECONDS

    def next_hash(self) -> int:
        """Return a reproducible hash for an object that would otherwise use its address."""
        self._hashes += 1
        return self._hashes

    # -- threads -------------------------------------------------------------------------

    async def run(self, function: Callable[[], Any]) -> ProgramThread:
        """Run ``function()`` as a thread of the process; return the thread when it has ended.

        The first one is the main thread, which handles signals.
        """
        return await self._run(ProgramThread(self, function))

    async def _run(self, thread: ProgramThread) -> ProgramThread:
        """Run a thread until it ends, and return it."""
        self._threads[thread] = None
        try:
            await thread.run()
        finally:
            if thread.ended:  # or else `kill` has yet to unwind it
                self._threads.pop(thread, None)
            if self._kill_is_due:
                self.kill()
        return thread

    def start_thread(self, function: Callable[[], Any], python: Any = None) -> ProgramThread:
        """Run ``function()`` in a new thread, from the next turn on.

        Args:
            python: the `threading.Thread` object of the program, if there is one.
        """
        thread = ProgramThread(self, function, python)
        self._threads[thread] = None
        self.host.spawn(self._run_later, thread, name=f"thread of {self.name}")
        self.preemption.started()
        return thread

    def next_thread(self) -> int:
        """Return the number of a new thread."""
        self._numbers += 1
        return self.number if self._numbers == 1 else 1000 * self.number + self._numbers

    @property
    def threads(self) -> list[ProgramThread]:
        """The threads that have not ended."""
        return list(self._threads)

    def sleeping(self) -> list[ProgramThread]:
        """Return the threads that are in `time.sleep` or similar functions."""
        return [thread for thread in self._threads if thread.nap is not None]

    async def _run_later(self, thread: ProgramThread) -> None:
        await sleep(0.0)
        if not self.dead:
            await self._run(thread)

    # -- signals -------------------------------------------------------------------------

    def signal(self, number: int, thread: ProgramThread | None = None) -> None:
        """Send a signal to the process, or to one of its threads; SIGKILL has no handler."""
        self.received.add(number)
        if number == signal.SIGKILL:
            self.status = 128 + number
            self.kill()
        elif not self.dead:
            self.signals.send(number, thread)

    def exit(self, thread: ProgramThread, status: int) -> NoReturn:
        """End the process immediately, from within a thread."""
        if not self.dead:
            self.status = status
            if self.observer is not None:
                self.observer.exiting()
            self.close()
            thread.halt()
        thread.unwind()

    # -- the end -------------------------------------------------------------------------

    def close(self) -> None:
        """Close all resources, as the operating system does at the end of a process."""
        self.errors.end()
        self.dead = True
        self.signals.set_timer(0.0)
        self.interpreter.abandon()
        self.files.lose()
        self.sockets.end()

    def kill(self) -> None:
        """Kill the process, without any effect of its cleanup code."""
        if current.thread in self._threads:
            self._kill_later()
            return
        self._kill_is_due = False
        if not self.dead:
            self.close()
        output = self.globals.output
        with _silence(), self.files.ending(), output.entered() if output else nullcontext():
            for thread in tuple(self._threads):
                thread.kill()
            self._threads.clear()
            self.close_loops()
            for loop in tuple(self.standard_loops):
                close_standard_loop(loop, self._clean_up)
            self.globals.space.end()
            # Later, finalizers would run on the real machine, whenever Python collects. Their
            # thread is never started, because no stack may be left in the middle of a collection.
            outside, current.thread = current.thread, ProgramThread(self, lambda: None)
            try:
                self.signals.handlers.clear()
                self.globals.variables.clear()
                self.interpreter = Interpreter()
                self.globals.space.collect()
            finally:
                current.thread = outside
                library_sockets.end(self)

    def _kill_later(self) -> None:
        """Close the process, and kill it once its own code, which is the caller, has returned."""
        self._kill_is_due = True
        self.close()

    def close_loops(self) -> None:
        """Close the remaining tasks of the killed process."""
        for loop in self.loops:
            loop.close_tasks(self._clean_up)

    def _clean_up(self, function: Callable[[], None]) -> None:
        """Run code of the killed process in a thread, or it would reach the real machine."""
        thread = ProgramThread(self, function)
        thread.run_ahead()
        thread.kill()


@contextmanager
def _silence() -> Iterator[None]:
    """Suppress logs and warnings during the cleanup of a killed process.

    Warning filters need no change, because they are replaced together with the process's modules.
    """
    disabled, hook, show = logging.root.manager.disable, sys.unraisablehook, warnings.showwarning
    # Not by setting the attribute: loggers cache what is enabled, and would stay silent for good.
    logging.disable(logging.CRITICAL)
    sys.unraisablehook = lambda _: None
    warnings.showwarning = lambda *_, **__: None
    try:
        yield
    finally:
        logging.disable(disabled)
        sys.unraisablehook = hook
        warnings.showwarning = show
