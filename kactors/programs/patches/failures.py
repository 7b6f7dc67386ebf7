"""Tells a process of the errors in its futures, and in the handlers of `socketserver`."""

import asyncio
import sys
from collections.abc import Callable, Iterator
from concurrent import futures
from functools import wraps
from socketserver import BaseServer
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.patches.in_place import allow_changes
from kactors.programs.patches.replacing import Replacement, replacements_in
from kactors.programs.processes.background_errors import NETWORK_ERRORS, note_failure
from kactors.runtime.frames import calling

if TYPE_CHECKING:
    from kactors.programs.processes.thread import ProgramThread

_fail_future: Final = asyncio.Future.set_exception
_fail_job: Final = futures.Future.set_exception
_print_error: Final = BaseServer.handle_error


def _set_error_of_future(thread: "ProgramThread", future: Any, error: Any, /) -> None:
    _fail_future(future, error)
    # Protocols keep the reason for a lost connection in a future, in case somebody asks.
    if any(frame.f_code.co_name == "connection_lost" for frame in calling(sys._getframe(1))):
        future._unread = None
    thread.process.errors.watch(future, future._exception)


def _set_error_of_job(thread: "ProgramThread", future: Any, exception: Any) -> None:
    # With a callback it is passed on to a task, unless that has given up waiting.
    is_excused = future._done_callbacks and isinstance(exception, NETWORK_ERRORS)
    if isinstance(exception, BaseException) and not (future.done() or is_excused):
        thread.process.errors.watch(future, exception)
    _fail_job(future, exception)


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


def _handle_error(_: "ProgramThread", server: Any, request: Any, client_address: Any) -> None:
    if (error := sys.exception()) is not None:
        note_failure(error)
    _print_error(server, request, client_address)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for the methods that set, read or print errors."""
    yield from replacements_in(BaseServer, {"handle_error": _handle_error})
    allow_changes(asyncio.Future)
    yield from replacements_in(asyncio.Future, {"set_exception": _set_error_of_future})
    yield from replacements_in(futures.Future, {"set_exception": _set_error_of_job})
    for name in ("result", "exception", "_get_snapshot"):
        if hasattr(futures.Future, name):
            yield futures.Future, name, _reading(getattr(futures.Future, name))
