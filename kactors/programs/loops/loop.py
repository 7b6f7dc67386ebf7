"""The asyncio event loop of a Python program that runs on a simulated host.

Theory of operation
===================

kactors runs unmodified programs in virtual time. Their `asyncio.run` gets a `ProgramLoop` from
`ProgramPolicy`. This is asyncio's own selector loop, with its sockets replaced by the base class
`NetworkLoop`. It runs in a simulated thread (`ProgramThread`), which can block in virtual time;
``current.thread`` is the one that is running, or None in the test's own code. The class changes
four things:

* **Time.** One *turn* is one iteration of the loop. asyncio begins each with a call of its
  selector, which leads to `ProgramLoop.select`. That waits in virtual time, and `LateTurns` lets
  the seed delay some turns, as on a busy machine.
* **Order.** Tasks and futures are normally hashed by their addresses, so the order of a set of them
  differs between runs. Here their hashes are serial numbers, from `ProgramLoop.next_hash`.
* **Errors.** An exception that the program never retrieves from a task is reported to the test,
  through ``process.errors``. asyncio sets ``_log_traceback`` on a task with such an exception, and
  ``process.errors.watch`` then attaches a record of it to the task, as ``_unread``.
* **Kills.** A killed process is *dead*, but its coroutines still exist in this interpreter. They
  are closed in a fixed order, and errors of their cleanup are ignored.

Methods with a leading underscore and without a caller here override private methods of asyncio.
"""

from __future__ import annotations

import asyncio
import ctypes
import math
import warnings
from collections.abc import Callable
from contextvars import Context
from functools import partial
from itertools import count
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.errors import ProgramError
from kactors.programs.loops.late_turns import LateTurns
from kactors.programs.network.network_loop import NetworkLoop
from kactors.programs.processes.clock import read_ns
from kactors.programs.processes.harmless_errors import is_of_network
from kactors.programs.processes.signals import LoopDescriptor
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim.coroutine_cleanup import CLOSINGS_MAX
lazy from kactors.programs.processes.process import Process
lazy from kactors.programs.processes.thread import ProgramThread

_Task: Final[Any] = asyncio.Task
_run_handle: Final = asyncio.Handle._run
_NO_DESCRIPTOR: Final = 2**30
"""A number that no real file descriptor has."""
_TURNS_PER_WAIT: Final = 10
"""A loop that always has work lets virtual time pass after this many turns."""
_TURNS_PER_WAIT_AFTER_SENDING: Final = 100
"""The same if the latest turn may have sent a message, which could overtake the ready callbacks
while time passes."""
_TURN_SECONDS: Final = 0.000_001
"""The virtual time of one turn. Without it, a program that polls for a deadline would not end."""
_BUSY_TURNS: Final = 100
"""With ``Kernel.strict_hosts``, a turn gets `_TURN_SECONDS` longer per this many busy ones."""
_BUSY_TURN_SECONDS_MAX: Final = 0.000_2
"""The limit of that growth. At a microsecond a turn, polling for a second takes real minutes."""


class Handle(asyncio.Handle):
    """A scheduled callback that notices if it is the step in which a task fails.

    This also finds the failures of tasks that were not created by `ProgramLoop.create_task`.
    """

    __slots__ = ()

    def _run(self: Any) -> None:
        # The step of a task is a method that is bound to the task.
        task: Any = getattr(self._callback, "__self__", None)
        _run_handle(self)
        if isinstance(task, _Task) and task._log_traceback:
            self._loop.process.errors.watch(task, task._exception)


class ProgramLoop(NetworkLoop):
    """An event loop of a program; created by the event loop policy.

    It waits in virtual time.
    """

    def __init__(self, process: Process | None = None) -> None:
        if process is None:  # The program calls `uvloop.Loop()`, which this class replaces.
            if current.thread is None:
                raise ProgramError(
                    "this loop is for programs on simulated hosts: see `run_program`"
                )
            process = current.thread.process
        super().__init__(process)
        self._clock_resolution = 1e-9
        self._turns = 0  # turns since `select` last waited
        self._busy_turns = 0  # earlier turns since the loop last had nothing to do
        self._late_turns = LateTurns(self, process.host.kernel)
        self._waiting_thread: ProgramThread | None = None  # the last one to wait in `select`
        self._signal_handlers: dict[int, asyncio.Handle] = {}
        # asyncio passes this socket to `signal.set_wakeup_fd`. Here a signal calls `_on_signal`.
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
        """Begin a turn: wait for a timer or an external event, unless callbacks are ready.

        Args:
            timeout: the seconds until the next timer; None without timers; 0 if there is work.

        Returns:
            No events, because simulated sockets schedule their callbacks themselves.
        """
        thread = current.thread
        assert thread is not None, f"{self!r} can only run in the program that has made it"
        if self.process.dead:
            thread.unwind()  # raises, and so ends the thread
        if timeout != 0:
            self._turns = self._busy_turns = 0
            self._waiting_thread = thread
            if timeout is not None:
                timeout += self._late_turns.slack()  # so that close timers fire in the same turn
            thread.wait(timeout)
        else:
            self._turns += 1
            thread.clear_wake()
            may_have_sent = self._late_turns.has_effects()
            if self._turns >= (_TURNS_PER_WAIT_AFTER_SENDING if may_have_sent else _TURNS_PER_WAIT):
                self._busy_turns += self._turns
                self._turns = 0
                thread.wait(_TURNS_PER_WAIT * self._turn_seconds())
            elif self._late_turns.has_company():
                thread.sleep(0.0)  # Other events are due now, and a real loop would poll for them.
            elif self.process.observer is not None:
                thread.show()  # A test harness checks the program's state between turns.
        delay = self._late_turns.next_delay()
        if delay and delay < self._longest_delay():
            thread.sleep(delay)
        return []

    def _turn_seconds(self) -> float:
        """Return the virtual time that is charged for one turn of a busy loop."""
        if not self.process.host.kernel.strict_hosts:
            return _TURN_SECONDS
        return min(_TURN_SECONDS * (1 + self._busy_turns // _BUSY_TURNS), _BUSY_TURN_SECONDS_MAX)

    def _longest_delay(self) -> float:
        """Return the seconds that the coming turn may be late; a subclass limits them."""
        return math.inf

    def _close_self_pipe(self) -> None:
        """Do nothing, because other threads wake this one directly."""

    def _write_to_self(self) -> None:
        """Wake the loop, for `call_soon_threadsafe`."""
        if self._waiting_thread is not None:
            self._waiting_thread.wake()

    def _check_closed(self) -> None:
        """Accept work after a kill, because code may retry at once after an error."""
        if self._closed and not self.process.dead:  # type: ignore[attr-defined]  # as in asyncio
            raise RuntimeError("Event loop is closed")

    def close_tasks(self, run: Callable[[Callable[[], None]], None]) -> None:
        """Close the remaining coroutines of a killed program, in the order of their creation.

        Args:
            run: calls a function in a thread of the program, so that it stays in the simulation.
        """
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
            # asyncio's eager factory is imitated below. The program's own factories are used.
            if factory is not asyncio.eager_task_factory:
                return self._started(super().create_task(coro, **options))
            options.setdefault("eager_start", True)
        self._check_closed()
        if options.get("name") is None:  # asyncio's own counter goes on from run to run
            counters = self.process.interpreter.names
            counters["task"] += 1
            options["name"] = f"Task-{counters['task']}"
        task = ProgramTask(coro, loop=self, **options)
        # The first call of `hash` assigns the serial number.
        hash(task)
        return self._started(task)

    # -- errors --------------------------------------------------------------------------

    def _started(self, task: Any) -> Any:
        """Return a new task, which may have failed already if it is eager."""
        if getattr(task, "_log_traceback", False):
            self.process.errors.watch(task, task._exception)
        return task

    def _call_soon(self, callback: Any, args: Any, context: Any) -> Any:
        """Do the same as asyncio, but with the class `Handle` of this module."""
        handle: Any = Handle(callback, args, self, context)
        if handle._source_traceback:
            del handle._source_traceback[-1]
        self._ready.append(handle)  # type: ignore[attr-defined]  # private, so not in the stubs
        return handle

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Report an error, and pass it to the handler."""
        if self.process.dead:
            return  # such as for a failed task that has outlived its process
        has_own_handler = self.get_exception_handler() is not None
        self.process.errors.add_from_loop(context, hooked=has_own_handler)
        # A "dropped" error is one that plain asyncio would never have logged, so the program's
        # handler must not see it; see `ProgramTask.cancel`.
        unread = getattr(context.get("future"), "_unread", None)
        if not getattr(unread, "is_dropped", False):
            super().call_exception_handler(context)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Log an error, and report it if the program's handler has raised it or passed it on."""
        errors, error = self.process.errors, context.get("exception")
        if self.get_exception_handler() is not None and isinstance(error, BaseException):
            # asyncio adds the key "context" if the handler itself has raised the error. Otherwise
            # `call_exception_handler` has reported it, if it counts despite a handler ("hooked").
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


_hashes_outside_of_programs: Final = count(1)


def _next_hash() -> int:
    """Return the next serial number of the running process, or of the code outside of programs."""
    thread = current.thread
    return next(_hashes_outside_of_programs) if thread is None else thread.process.next_hash()


class ProgramTask(asyncio.Task[Any]):
    """A task whose error survives its cancellation."""

    def cancel(self, msg: Any = None) -> bool:
        """Cancel the task; if it has failed, keep its error, which asyncio would mark as read."""
        unread = getattr(self, "_unread", None)
        # Network errors are expected under faults, so a program may discard them in this way.
        if unread is None or not self._log_traceback or is_of_network(unread.error):
            return super().cancel(msg)
        unread.is_dropped = True
        # A failed assertion is reported even so. That must happen now, because the usual next step,
        # `gather(return_exceptions=True)`, marks the error as read.
        unread.report(hooked=True)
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
            continue  # Its cleanup has awaited something, so it is closed again from there.
        except BaseException:  # noqa: BLE001 - cleanup of a killed program
            return
        return
    # The coroutine catches every attempt to close it. Python finalizes an object only once, so this
    # is done now: if the garbage collector did it later, the coroutine could loop forever.
    ctypes.pythonapi.PyObject_CallFinalizer(ctypes.py_object(coroutine))
