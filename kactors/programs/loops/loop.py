"""asyncio's event loop on a simulated host, with virtual time and the simulated network."""

from __future__ import annotations

import asyncio
import ctypes
import math
import warnings
from collections.abc import Callable
from contextvars import Context
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.current import current
from kactors.programs.errors import ProgramError
from kactors.programs.loops.late_turns import LateTurns
from kactors.programs.network.network_loop import NetworkLoop
from kactors.programs.processes.background_errors import NETWORK_ERRORS
from kactors.programs.processes.clock import read_ns
from kactors.programs.processes.signals import LoopDescriptor
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim.coroutine_cleanup import CLOSINGS_MAX

if TYPE_CHECKING:
    from kactors.programs.processes.process import Process
    from kactors.programs.processes.thread import ProgramThread


_Task: Final[Any] = asyncio.Task
_run_handle: Final = asyncio.Handle._run
_NO_DESCRIPTOR: Final = 2**30
_TURNS: Final = 10
_TURN_SECONDS: Final = 0.000_001
"""The time that a turn of the loop takes: a program that turns until a time comes gets there."""


class Handle(asyncio.Handle):
    """A callback that notices if it is the step in which a task fails, however that was made."""

    __slots__ = ()

    def _run(self: Any) -> None:
        task: Any = getattr(self._callback, "__self__", None)
        _run_handle(self)
        if isinstance(task, _Task) and task._log_traceback:
            self._loop.process.errors.watch(task, task._exception)


class ProgramLoop(NetworkLoop):
    """An event loop of a program; created by the event loop policy.

    It waits in virtual time.
    """

    def __init__(self, process: Process | None = None) -> None:
        if process is None:  # as in `uvloop.Loop()`
            if current.thread is None:
                raise ProgramError(
                    "this loop is for programs on simulated hosts: see `run_program`"
                )
            process = current.thread.process
        super().__init__(process)
        self._clock_resolution = 1e-9
        self._turns = 0
        self._late_turns = LateTurns(self, process.host.kernel)
        self._strand: ProgramThread | None = None  # the thread that has last waited in `select`
        self._signal_handlers: dict[int, asyncio.Handle] = {}
        self._csock = LoopDescriptor(_NO_DESCRIPTOR)
        self._csock.write = self._on_signal
        process.loops.append(self)

    # -- time and turns ------------------------------------------------------------------

    def time(self) -> float:
        """Return the host's monotonic time."""
        if current.thread is None:  # the test, which must not change the run by looking
            return self.process.monotonic()
        return read_ns(self.process.host) / NANOSECONDS

    def select(self, timeout: float | None) -> list[Any]:
        """Wait for a timer or an external event."""
        thread = current.thread
        assert thread is not None, f"{self!r} can only run in the program that has made it"
        if self.process.dead:
            thread.unwind()
        if timeout != 0:
            self._turns = 0
            self._strand = thread
            thread.wait(timeout and timeout + self._late_turns.slack())
        else:
            self._turns += 1
            thread.clear_wake()
            # While time passes, a message of the latest turn could overtake what is ready.
            if self._turns >= (_TURNS * _TURNS if self._late_turns.has_effects() else _TURNS):
                self._turns = 0
                thread.wait(_TURNS * _TURN_SECONDS)
            elif self._late_turns.has_company():
                thread.sleep(0.0)
            elif self.process.observer is not None:
                thread.show()
        if (delay := self._late_turns.next_delay()) and delay < self._longest_delay():
            thread.sleep(delay)
        return []

    def _longest_delay(self) -> float:
        """Return the seconds that the coming turn may be late."""
        return math.inf

    def _close_self_pipe(self) -> None:
        """Do nothing, because other threads wake this one directly."""

    def _write_to_self(self) -> None:
        if self._strand is not None:
            self._strand.wake()

    def _check_closed(self) -> None:
        """Accept work after a kill, because code may retry at once after an error."""
        if self.is_closed() and not self.process.dead:
            raise RuntimeError("Event loop is closed")

    def close_tasks(self, run: Callable[[Callable[[], None]], None]) -> None:
        """Close the remaining coroutines of a killed program, in the order of their creation."""
        for task in sorted(asyncio.all_tasks(self), key=hash):
            run(partial(_close_coroutine, task))
        self._ready.clear()  # type: ignore[attr-defined]  # private
        self._scheduled.clear()  # type: ignore[attr-defined]  # private
        if not self.is_closed() and not self.is_running():
            self.close()

    # -- tasks ---------------------------------------------------------------------------

    def next_hash(self) -> int:
        """Return the hash for a new task or future."""
        return _next_hash()

    def create_task(self, coro: Any, **options: Any) -> Any:
        """Create a task whose hash, and so its order in sets, is reproducible."""
        if (factory := self.get_task_factory()) is not None:
            if factory is not getattr(asyncio, "eager_task_factory", None):
                return self._started(super().create_task(coro, **options))
            options.setdefault("eager_start", True)
        self._check_closed()
        if options.get("name") is None:  # asyncio's own counter goes on from run to run
            (names := self.process.interpreter.names)["task"] += 1
            options["name"] = f"Task-{names['task']}"
        task = ProgramTask(coro, loop=self, **options)
        hash(task)  # numbers it now, which asyncio itself does only before Python 3.14
        return self._started(task)

    # -- errors --------------------------------------------------------------------------

    def _started(self, task: Any) -> Any:
        """Return a new task, which may have failed already if it is eager."""
        if getattr(task, "_log_traceback", False):
            self.process.errors.watch(task, task._exception)
        return task

    def _call_soon(self, callback: Any, args: Any, context: Any) -> Any:
        handle: Any = Handle(callback, args, self, context)
        if handle._source_traceback:
            del handle._source_traceback[-1]
        self._ready.append(handle)  # type: ignore[attr-defined]  # private, so not in the stubs
        return handle

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Report an error, and pass it to the handler."""
        if self.process.dead:
            return  # such as for a failed task that has outlived its process
        self.process.errors.add_from_loop(context, hooked=self.get_exception_handler() is not None)
        if not getattr(getattr(context.get("future"), "_unread", None), "is_dropped", False):
            super().call_exception_handler(context)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Log an error, and report it if the program's handler has raised it or passed it on."""
        errors, error = self.process.errors, context.get("exception")
        if self.get_exception_handler() is not None and isinstance(error, BaseException):
            is_reported = "context" not in context and errors.counts(error, hooked=True)
            if not is_reported:
                errors.add_from_loop(context, hooked=False)
        super().default_exception_handler(context)

    # -- signals -------------------------------------------------------------------------

    def _on_signal(self, data: bytes) -> None:
        if not self.is_closed():
            self.call_soon_threadsafe(self._process_self_data, data, context=Context())  # type: ignore[attr-defined]  # private

    def close(self) -> None:
        """Close the loop, and give its signals their default actions."""
        if self.process.dead:
            self._signal_handlers.clear()
        super().close()
        # The end of the process has to close the tasks and transports that are left.
        has_transports = any(transport._sock for transport in self._transports.values())
        if not (self.process.dead or has_transports or asyncio.all_tasks(self)):
            self.process.loops = [loop for loop in self.process.loops if loop is not self]


# Python 3.14 deprecates policies, but they remain the only way to choose the loop of `asyncio.run`
# in a program that is not changed.
with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from asyncio import DefaultEventLoopPolicy


class ProgramPolicy(DefaultEventLoopPolicy):
    """The event loop policy of programs, which creates simulated loops."""

    def new_event_loop(self) -> asyncio.AbstractEventLoop:
        """Return a new event loop for the running program."""
        thread = current.thread
        if thread is None:
            raise ProgramError("this policy is for programs on simulated hosts: see `run_program`")
        return ProgramLoop(thread.process)


_outside: Final = count(1)


def _next_hash() -> int:
    thread = current.thread
    return next(_outside) if thread is None else thread.process.next_hash()


class ProgramTask(asyncio.Task[Any]):
    """A task whose error survives its cancellation."""

    def cancel(self, msg: Any = None) -> bool:
        """Cancel the task; if it has failed, keep its error, which asyncio would mark as read."""
        unread = getattr(self, "_unread", None)
        if unread is None or not self._log_traceback or isinstance(unread.error, NETWORK_ERRORS):
            return super().cancel(msg)
        unread.is_dropped = True
        unread.report(hooked=True)  # an assertion, before `gather(return_exceptions=True)` reads it
        return False


def close_standard_loop(loop: Any, run: Callable[[Callable[[], None]], None]) -> None:
    """Close the remaining coroutines that a killed program has on a loop of asyncio's own class."""
    loop._check_closed = loop.call_exception_handler = lambda *_: None  # as in `ProgramLoop`
    for task in sorted(asyncio.all_tasks(loop), key=hash):
        run(partial(_close_coroutine, task))


def _close_coroutine(task: Any) -> None:
    """Close the coroutine of a killed program."""
    task._log_destroy_pending = False
    coroutine = task.get_coro()
    asyncio._set_running_loop(task.get_loop())
    for _ in range(CLOSINGS_MAX):
        try:
            coroutine.close()
        except RuntimeError:
            continue  # it has awaited something
        except BaseException:  # noqa: BLE001 - cleanup of a killed program
            return
        return
    # It catches everything. Python finalizes an object only once, and later it would spin.
    ctypes.pythonapi.PyObject_CallFinalizer(ctypes.py_object(coroutine))
