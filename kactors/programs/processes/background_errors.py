"""Finds the errors that a process does not handle, in its tasks, futures, callbacks and threads.

Theory of operation
===================

An error of a callback or a thread is lost at once. That of a future is lost when nobody can read it
any more: when the future is freed, or when its process or the world ends. Whichever comes first
reports it with the time of the failure, so the result does not depend on the garbage collector.
Nothing here keeps a future alive, or adds a callback to it, which would change the program's turns.

An error is a finding, unless `harmless_errors` knows it as one that correct programs have. So is a
deadlock of threads, which is looked for when the process or the world ends.
"""

from __future__ import annotations

import asyncio
import gc
import sys
import weakref
from collections.abc import Callable, Iterator
from concurrent import futures
from functools import partial
from types import FrameType
from typing import Any, Final

from greenlet import GreenletExit

from kactors.programs.current import current, outside_of_programs
from kactors.programs.patches.locks import deadlocked
from kactors.programs.processes.harmless_errors import (
    has_ended_handler,
    is_likely_bug,
    is_of_libraries,
    is_of_network,
    will_be_read,
)
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import awaiting, calling, place
from kactors.runtime.sim.unhandled import DEADLOCK, Origin, Unhandled, Unread, assertion_in
lazy from kactors.programs.processes.process import Process

_ENDINGS: Final = (
    asyncio.CancelledError,
    GeneratorExit,
    GreenletExit,
    KeyboardInterrupt,
    SystemExit,
)
_PENDING_NS: Final = 3 * NANOSECONDS
"""For how long an error may wait to be read. Many a server awaits its tasks only at its shutdown.

It is less than the time for which a sweep waits before its check.
"""
_OBSERVER_SECONDS: Final = 0.000_1
"""The time in which a task's error must be read, or else the observer is told."""


class BackgroundErrors:
    """Passes the unhandled errors of a process to its simulation.

    Its observer is told earlier, and also of those that the program may yet read or has a hook for.

    Attributes:
        expected: whether the test expects errors, so that none is reported.
    """

    def __init__(self, process: Process) -> None:
        self.process = process
        self.expected = False
        self._all = process.host.kernel.unhandled
        self._all.add_process(self)

    def origin(self) -> Origin:
        """Return the origin of an error that happens now."""
        host = self.process.host
        return Origin(self.process.name, host.name, host.kernel.now_ns, host.kernel.shown_seed)

    def counts(self, error: BaseException, *, hooked: bool = False) -> bool:
        """Return whether an error is worth a report.

        Args:
            hooked: whether it goes to a hook of the program, which excuses all but assertions.
        """
        if self.expected or self.process.dead or isinstance(error, _ENDINGS):
            return False
        return not hooked or assertion_in(error) is not None

    def case_of(self, error: BaseException, *, is_of_handler: bool = False) -> str:
        """Return the `Unhandled.case` of an error that is lost.

        Args:
            is_of_handler: whether it is known to have ended the handler of one connection.
        """
        if not is_of_network(error):
            return ""
        accepted = self.process.sockets.accepted
        if is_of_handler or is_of_libraries(error) or has_ended_handler(error, accepted):
            return "connection"
        return ""

    def add(
        self,
        error: BaseException,
        origin: Origin | None = None,
        *,
        hooked: bool = False,
        case: str = "",
    ) -> None:
        """Report an error that nobody can handle any more."""
        self.tell_observer(error)
        if not self.counts(error, hooked=hooked):
            return
        case = case or self.case_of(error)
        # The lines of the traceback are in real files.
        outside_of_programs(partial(self._all.add, origin or self.origin(), error, case))

    def tell_observer(self, error: BaseException) -> None:
        """Pass an error to the observer of the process, if it has one."""
        if self.process.observer is not None and self.counts(error):
            self.process.observer.failed(error)

    def deadlock(self) -> Unhandled | None:
        """Return the deadlock of the process's threads, if they have one."""
        if self.expected or not (stuck := deadlocked(self.process.threads)):
            return None
        places = outside_of_programs(lambda: [place(calling(thread.frame)) for thread in stuck])
        return Unhandled(DEADLOCK, self.origin(), "\n".join(places), is_assertion=False, fields={})

    def waiting_frames(self) -> Iterator[FrameType]:
        """Yield the frames of all threads and tasks of the process."""
        for thread in self.process.threads:
            yield from calling(thread.frame)
        for loop in self.process.loops:
            for task in asyncio.all_tasks(loop):
                yield from awaiting(task.get_coro())

    def add_of_exit(self, error: BaseException) -> list[Unread]:
        """Report an assertion that ends the main thread, for as long as the result is kept."""
        if self.process.observer is not None or not self.counts(error, hooked=True):
            return []
        if self._all.is_silent:  # a harness reads all exits, and mostly accepts them
            self.add(error)
            return []
        self._all.add_unread(unread := Unread(self.origin(), error))
        return [unread]

    def watch(self, future: Any, error: BaseException) -> None:
        """Begin to watch a future or a task that has just failed."""
        if hasattr(future, "_unread"):
            return
        future._unread = None
        if self.process.observer is not None:
            if not isinstance(future, asyncio.Task):
                return
            # A member often keeps its tasks, and never ends.
            future.get_loop().call_later(_OBSERVER_SECONDS, self._tell_if_unread, future)
        if self.counts(error):
            future._unread = UnreadError(self, future, error)
            self._all.add_unread(future._unread)
            if asyncio.isfuture(future):
                _keep_gather_from_reading(future)

    def _tell_if_unread(self, task: Any) -> None:
        if task._log_traceback:
            self.tell_observer(task._exception)

    def add_from_loop(self, context: dict[str, Any], *, hooked: bool) -> None:
        """Report the error with which the exception handler of a loop is called."""
        future: Any = context.get("future")
        if hasattr(future, "_unread"):
            if future._unread is not None:
                future._unread.report(hooked=hooked)
        elif isinstance(error := context.get("exception"), BaseException):
            # The callback of `asyncio.start_server` names the transport that it then closes.
            case = self.case_of(error, is_of_handler="transport" in context)
            self.add(error, hooked=hooked, case=case)
        elif (task := context.get("task")) is not None and self.process.observer is None:
            name = getattr(task.get_coro(), "__qualname__", "a coroutine")
            lost = f"the task of {name} was destroyed while it was pending: keep a reference to it"
            # A program that has stopped its loop has no more use for the task.
            case = "" if task.get_loop().is_running() else "pending"
            self.add(RuntimeError(lost), hooked=hooked, case=case)

    def end(self) -> None:
        """Report the deadlock and the errors that are unread at the end of the process."""
        self._all.end_process(self)
        for unread in list(self._all.unread.values()):
            if isinstance(unread, UnreadError) and unread.errors is self:
                if unread.is_lost():
                    unread.report(case=unread.case(is_cut_short=True))
                unread.error = None


class UnreadError(Unread):
    """The error of a future, which only that future refers to.

    Attributes:
        is_dropped: whether asyncio would not log it, because of `asyncio.gather` or `cancel`.
    """

    def __init__(self, errors: BackgroundErrors, future: Any, error: BaseException) -> None:
        super().__init__(errors.origin(), error)
        self.errors = errors
        self.is_dropped = False
        self._future = weakref.ref(future)
        self._loop = future.get_loop() if asyncio.isfuture(future) else None

    def __del__(self) -> None:
        if self._loop is None:  # asyncio's futures call their loop's exception handler instead
            self.report()

    def report(self, *, hooked: bool = False, case: str = "") -> None:
        """Report the error, at most once."""
        if self.error is not None and self.errors.counts(self.error, hooked=hooked):
            error, self.error = self.error, None
            self.errors.add(error, self.origin, case=case)

    def is_lost(self) -> bool:
        """Return whether the error is unhandled if the process ends now."""
        future = self._future()
        if self.error is None or not getattr(future, "_log_traceback", True):
            return False
        hooked = self._loop is not None and self._loop.get_exception_handler() is not None
        is_bug = is_likely_bug(self.error)  # and the wait for the others may never end
        is_expected = self._is_on_its_way(future) or (not is_bug and _is_in_awaited_group(future))
        return self.errors.counts(self.error, hooked=hooked or is_expected)

    def case(self, *, is_cut_short: bool = False) -> str:
        """Return the `Unhandled.case` that the error has if the process ends now.

        Args:
            is_cut_short: whether it ends before the world, perhaps while a fault holds it up.
        """
        if self.error is None:
            return ""
        is_recent = self.errors.origin().at_ns - self.origin.at_ns < _PENDING_NS
        may_wait = is_recent or (is_cut_short and not is_likely_bug(self.error))
        future = self._future()
        if may_wait and future is not None and will_be_read(future, self.errors.waiting_frames()):
            return "pending"
        return self.errors.case_of(self.error)

    def _is_on_its_way(self, future: Any) -> bool:
        """Return whether asyncio is about to hand the error to a task that waits for it."""
        loops: list[Any] = self.errors.process.loops
        return any(
            isinstance(getattr(handle._callback, "__self__", None), asyncio.Task)
            or str(getattr(handle._callback, "__module__", "")).startswith("asyncio.")
            for loop in loops
            for handle in loop._ready
            if any(argument is future for argument in handle._args or ())
        )


def _is_in_awaited_group(future: Any) -> bool:
    """Return whether the program waits for another future of the same collection.

    It will then read this one later, as after `asyncio.wait` or in a loop over its tasks.
    """
    holders = [] if future is None else gc.get_referrers(future)
    groups = (group for group in holders if type(group) in {dict, list, set, tuple})
    return any(_is_awaited(other) for group in groups for other in group)


def _is_awaited(future: Any) -> bool:
    if issubclass(type(future), futures.Future):
        is_pending = future._state in {"PENDING", "RUNNING"}  # `done` would take its lock
        return is_pending and bool(future._waiters or future._condition._waiters)
    return issubclass(type(future), asyncio.Future) and bool(future._callbacks)


def _keep_gather_from_reading(future: Any) -> None:
    """Wrap the callback of `asyncio.gather`, which marks all errors after the first as read."""
    for handle in reversed(future.get_loop()._ready):  # the future's callbacks are the last ones
        if not handle._args or handle._args[0] is not future:
            break
        if getattr(handle._callback, "__qualname__", "") == "gather.<locals>._done_callback":
            handle._callback = partial(_pass_to_gather, handle._callback)
            handle._callback.__module__ = "asyncio.tasks"


def _pass_to_gather(callback: Any, future: Any) -> None:
    outer = callback.__closure__[callback.__code__.co_freevars.index("outer")].cell_contents
    # Whoever has handled the first error would have handled another one of its class.
    error, first = future._exception, getattr(outer, "_exception", None)
    is_alike = is_of_network(error) or isinstance(error, type(first))
    is_usual = is_alike and assertion_in(error) is None
    if outer is None or not outer.done() or is_usual:
        callback(future)
    else:
        future._unread.is_dropped = True


def note_failure(error: BaseException) -> None:
    """Report an error of the running thread, which Python merely prints."""
    if current.thread is not None:
        current.thread.process.errors.add(error)


def unraisable_hook() -> Callable[[Any], None]:
    """Return a process's `sys.unraisablehook`, which gets the errors of ``__del__``."""
    outer = sys.unraisablehook

    def note_and_print(unraisable: Any) -> None:
        if current.thread is None or not current.thread.process.dead:
            # A warning is an exception only by the filters of the test.
            if not isinstance(unraisable.exc_value, Warning | None):
                note_failure(unraisable.exc_value)
            outer(unraisable)

    return note_and_print
