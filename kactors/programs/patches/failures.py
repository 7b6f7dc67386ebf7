"""Tells a process of the errors in its futures, and of those that the standard library logs."""

import asyncio
import sys
from collections.abc import Callable, Iterator
from concurrent import futures
from functools import wraps
from socketserver import BaseServer
from typing import Any, Final

from kactors.programs.patches.in_place import allow_changes
from kactors.programs.patches.replacing import Replacement, replacements_in
from kactors.programs.processes.harmless_errors import is_of_network
from kactors.runtime.frames import calling
lazy from kactors.programs.processes.thread import ProgramThread

_fail_future: Final = asyncio.Future.set_exception
_fail_job: Final = futures.Future.set_exception
_cancel_job: Final = futures.Future.cancel


def _set_error_of_future(thread: "ProgramThread", future: Any, error: Any, /) -> None:
    _fail_future(future, error)
    # Protocols keep the reason for a lost connection in a future, in case somebody asks.
    if any(frame.f_code.co_name == "connection_lost" for frame in calling(sys._getframe(1))):
        future._unread = None
    thread.process.errors.watch(future, future._exception)


def _set_error_of_job(thread: "ProgramThread", future: Any, exception: Any) -> None:
    # With a callback it is passed on to a task, unless that has given up waiting.
    is_given_up = future._done_callbacks or hasattr(future, "_is_given_up")
    is_excused = is_given_up and is_of_network(exception)
    if isinstance(exception, BaseException) and not (future.done() or is_excused):
        thread.process.errors.watch(future, exception)
    _fail_job(future, exception)


def _give_up_job(_: "ProgramThread", future: Any) -> bool:
    """Cancel a job, as `Executor.map` does with the others after the first error."""
    future._is_given_up = True
    if (unread := getattr(future, "_unread", None)) and is_of_network(unread.error):
        unread.error = None
    return _cancel_job(future)


def _reading(read: Callable[..., Any]) -> Callable[..., Any]:
    """Let a method of an executor's future mark its error as read, also if the test calls it."""

    @wraps(read)
    def read_and_mark(self: Any, *arguments: Any, **options: Any) -> Any:
        try:
            return read(self, *arguments, **options)
        finally:
            if (unread := getattr(self, "_unread", None)) is not None:
                unread.error = None
            del self  # or the traceback would refer to the future, which refers to the error

    return read_and_mark


def _noting(log: Callable[..., None], *, is_of_handler: bool = False) -> Callable[..., None]:
    """Let a function that logs the present exception report it, too."""

    def note_and_log(thread: "ProgramThread", *arguments: Any, **options: Any) -> None:
        if (error := sys.exception()) is not None:
            errors = thread.process.errors
            errors.add(error, case=errors.case_of(error, is_of_handler=is_of_handler))
        log(*arguments, **options)

    return note_and_log


def replacements() -> Iterator[Replacement]:
    """Yield replacements for the methods that set, read or print errors."""
    handle_error = _noting(BaseServer.handle_error, is_of_handler=True)
    yield from replacements_in(BaseServer, {"handle_error": handle_error})
    logger = futures._base.LOGGER  # it gets the errors of a pool's callbacks and initializer
    logs = {name: _noting(getattr(logger, name)) for name in ("exception", "critical")}
    yield from replacements_in(logger, logs)
    allow_changes(asyncio.Future)
    yield from replacements_in(asyncio.Future, {"set_exception": _set_error_of_future})
    yield from replacements_in(
        futures.Future, {"set_exception": _set_error_of_job, "cancel": _give_up_job}
    )
    for name in ("result", "exception", "_get_snapshot"):
        if hasattr(futures.Future, name):
            yield futures.Future, name, _reading(getattr(futures.Future, name))
