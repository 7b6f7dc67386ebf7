"""Patches for the end of a simulated process: `atexit`, finalizers, `os._exit` and `os.abort`.

The patches of `io.open` and of asyncio's own loop class belong here because they record what the
process has to flush or close when it ends.
"""

import atexit
import io
import os
import signal
import threading
import weakref
from asyncio.selector_events import BaseSelectorEventLoop
from collections.abc import Callable, Iterator
from functools import partial, wraps
from operator import index
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.files.open_files import ending
from kactors.programs.files.surviving_files import note_open
from kactors.programs.patches.replacing import Replacement, for_programs, replacements_in
from kactors.programs.processes.interpreter import Phase
lazy from kactors.programs.processes.thread import ProgramThread

_OF_THE_INTERPRETER: Final = ("concurrent.futures.process", "multiprocessing.util")
"""Modules that all processes share, and that the exit functions of their import make unusable."""

_open: Final[Any] = io.open
_register: Final[Any] = atexit.register
_register_before_threads: Final[Any] = threading._register_atexit  # type: ignore[attr-defined]  # private
_init_finalizer: Final[Any] = weakref.finalize.__init__
_init_loop: Final[Any] = BaseSelectorEventLoop.__init__


def unless_killed(original: Any, simulated: Callable[..., Any]) -> Any:
    """Dispatch as `for_programs` does, but ignore the finalizers of a process that is killed.

    They run outside of its threads. uvicorn's would install its earlier handlers in the test.
    """
    dispatch = for_programs(original, simulated)

    @wraps(dispatch)
    def dispatch_unless_killed(*arguments: Any, **options: Any) -> Any:
        thread = current.thread
        if ending.files is None or (thread is not None and thread.process.files is ending.files):
            return dispatch(*arguments, **options)
        return signal.SIG_DFL

    return dispatch_unless_killed


def _exit(thread: "ProgramThread", status: int) -> None:
    thread.process.exit(thread, index(status) & 0xFF)


def _abort(thread: "ProgramThread") -> None:
    thread.process.exit(thread, 128 + signal.SIGABRT)


def _at_exit(thread: "ProgramThread", function: Any, /, *arguments: Any, **options: Any) -> Any:
    if not callable(function):
        raise TypeError("the first argument must be callable")
    if getattr(function, "__module__", None) in _OF_THE_INTERPRETER:
        return _register(function, *arguments, **options)
    thread.process.interpreter.at_exit.append((function, arguments, options))
    return function


def _unregister(thread: "ProgramThread", function: Any) -> None:
    known = thread.process.interpreter.at_exit
    known[:] = [entry for entry in known if entry[0] != function]


def _before_threads(thread: "ProgramThread", function: Any, /, *args: Any, **options: Any) -> None:
    interpreter = thread.process.interpreter
    if getattr(function, "__module__", None) in _OF_THE_INTERPRETER:
        _register_before_threads(function, *args, **options)
    elif interpreter.phase is Phase.RUNNING:
        interpreter.before_threads.append(partial(function, *args, **options))
    else:
        raise RuntimeError("can't register atexit after shutdown")


def _new_finalizer(thread: "ProgramThread", finalizer: Any, /, *args: Any, **options: Any) -> None:
    interpreter = thread.process.interpreter
    _init_finalizer(finalizer, *args, **options)
    if interpreter.has_run_finalizers:
        finalizer.detach()
    elif not interpreter.finalizers:
        _at_exit(thread, interpreter.run_finalizers)
    interpreter.finalizers.append(finalizer)


def _new_loop(thread: "ProgramThread", loop: Any, /, *arguments: Any, **options: Any) -> None:
    """Adopt a loop that bypasses the policy, as uvicorn's does, to number and close its tasks."""
    loop.next_hash = thread.process.next_hash
    _init_loop(loop, *arguments, **options)
    thread.process.standard_loops[loop] = None


def _simulated_open(thread: "ProgramThread", file: Any, *rest: Any, **options: Any) -> Any:
    opened = _open(file, *rest, **options)
    if isinstance(file, int):
        return opened
    note_open(thread.process, file, rest[0] if rest else options.get("mode", "r"))
    return thread.process.files.opened(opened)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for exits, exit functions and open files."""
    # The first finalizer registers the exit function for all, which must not be a program's.
    weakref.finalize(replacements, int).detach()
    yield from replacements_in(weakref.finalize, {"__init__": _new_finalizer})
    yield from replacements_in(BaseSelectorEventLoop, {"__init__": _new_loop})
    yield from replacements_in(os, {"_exit": _exit, "abort": _abort}, unless_killed)
    yield from replacements_in(threading, {"_register_atexit": _before_threads})
    yield from replacements_in(
        atexit,
        {
            "register": _at_exit,
            "unregister": _unregister,
            "_clear": lambda thread: thread.process.interpreter.at_exit.clear(),
            "_run_exitfuncs": lambda thread: thread.process.interpreter.run_exit_functions(),
        },
        unless_killed,
    )
    yield from replacements_in(io, {"open": _simulated_open})
