"""The interpreter of a process: its threads, its exit functions and its ``Py_FinalizeEx``."""

from __future__ import annotations

import ctypes
import logging
import socket
import sys
import tempfile
import threading
import weakref
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import thread as executors
from contextlib import contextmanager, suppress
from enum import IntEnum
from functools import cache
from importlib import _bootstrap
from inspect import isfunction
from queue import Empty
from types import GeneratorType, ModuleType, NoneType
from typing import Any, Final

from greenlet import GreenletExit

from kactors.programs.current import current
from kactors.programs.files.open_files import temporary_folder
from kactors.programs.processes.background_errors import note_failure, unraisable_hook
from kactors.programs.processes.output import flush_wrappers
from kactors.runtime.frames import calling
from kactors.runtime.mocks import real
from kactors.runtime.sim.unhandled import report_of
lazy from kactors.programs.processes.thread import ProgramThread

ExitFunction = tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]
"""A function with its arguments."""

_PLAIN: Final = frozenset({bool, bytes, float, int, str, ModuleType, NoneType})
_QUEUES: Final[Any] = executors._threads_queues


def _forget_workers() -> None:
    """Keep the real interpreter from joining the workers of a world that was never closed."""
    for thread in [thread for thread in _QUEUES if hasattr(thread, "_is_simulated")]:
        del _QUEUES[thread]


with suppress(RuntimeError):  # if the main thread has ended already
    threading._register_atexit(_forget_workers)  # type: ignore[attr-defined]  # before `atexit`


class Phase(IntEnum):
    """The stage that a process has reached on the way to its exit."""

    RUNNING = 0
    ENDING_THREADS = 1
    MAIN_THREAD_ENDED = 2
    FINALIZING = 3


class Interpreter:
    """The threads and the exit functions of a process.

    Attributes:
        threads: the threads that have not ended, by their `threading.Thread`.
        names: counts the threads and pools that have got a number as their name.
        pools: its own copies of pools of threads that were created outside of the simulation.
        before_threads: the functions of `threading._register_atexit`.
        at_exit: the functions of `atexit.register`.
        finalizers: its objects of the class `weakref.finalize`.
    """

    def __init__(self) -> None:
        self.phase = Phase.RUNNING
        self.threads: dict[Any, ProgramThread] = {}
        self.names: Counter[str] = Counter()
        self.pools: dict[Any, Any] = {}
        self.before_threads: list[Callable[[], Any]] = []
        self.at_exit: list[ExitFunction] = [(logging.shutdown, (), {})]
        self.finalizers: list[weakref.finalize[..., Any]] = []
        self.has_run_finalizers = False

    def forget(self, python: Any) -> None:
        """Forget the `threading.Thread` of a thread that has ended."""
        self.threads.pop(python, None)
        _QUEUES.pop(python, None)
        python._is_stopped = True

    def finish(self, main: ProgramThread) -> None:
        """End in the main thread: wait for threads, call exit functions, and flush files."""
        self.phase, waits_again = Phase.ENDING_THREADS, False
        with _errors_ignored("on threading shutdown"):
            for function in reversed(self.before_threads):
                function()
            self._end_pools(main)
            self.phase = Phase.MAIN_THREAD_ENDED
            for thread in self.threads.values():
                thread.wake()  # it may be joining the main thread
            self._join_threads(main)
            waits_again = True
        self.run_exit_functions()
        while waits_again and (self.at_exit or self._next_thread()):
            self._join_threads(main)
            self.run_exit_functions()
        self.phase = Phase.FINALIZING
        variables = vars(sys.modules["__main__"]) if main.process.is_command else {}
        frames = (frame for thread in self.threads.values() for frame in calling(thread.frame))
        # A daemon thread keeps the variables of its module alive, so their files are never flushed.
        if not any(frame.f_globals is variables for frame in frames):
            _delete_variables(variables)
        flush_wrappers()
        main.process.files.flush(but=variables.values())

    def run_exit_functions(self) -> None:
        """Call the functions of `atexit`, but not those that they register, and forget all."""
        for function, arguments, options in self.at_exit[::-1]:
            with _errors_ignored(f"in atexit callback {getattr(function, '__name__', '')}"):
                function(*arguments, **options)
        self.at_exit.clear()

    def run_finalizers(self) -> None:
        """Call the remaining finalizers; the original would call those of all processes."""
        while self.finalizers:
            finalizer = self.finalizers.pop()
            try:
                finalizer() if finalizer.atexit else finalizer.detach()
            except Exception as error:  # noqa: BLE001 - reported as Python does
                note_failure(error)
                sys.excepthook(*sys.exc_info())
        self.has_run_finalizers = True

    def abandon(self) -> None:
        """Give up the remaining work of a process that has ended.

        A worker of a pool survives the exception that unwinds it, and would take the next job. And
        the real interpreter would wait for it, and call the finalizers, at its own exit.
        """
        for thread in self.threads:
            if (jobs := _QUEUES.pop(thread, None)) is not None:
                with suppress(Empty):
                    while True:
                        jobs.get_nowait()
        for finalizer in self.finalizers:
            finalizer.atexit = False

    def _end_pools(self, main: ProgramThread) -> None:
        """Let the pools finish their jobs; the original would end those of all processes."""
        workers = {python: thread for python, thread in self.threads.items() if python in _QUEUES}
        for python in workers:
            if (pool := python._args[0]()) is not None:
                pool._shutdown = True
            _QUEUES[python].put(None)
        for thread in workers.values():
            thread.join(main, -1)

    def _next_thread(self) -> ProgramThread | None:
        return next((thread for python, thread in self.threads.items() if not python.daemon), None)

    def _join_threads(self, main: ProgramThread) -> None:
        while thread := self._next_thread():
            thread.join(main, -1)


class _SocketDefaults:
    """Presents a setting that Python keeps in C as a variable."""

    timeout = property(
        lambda _: socket.getdefaulttimeout(), lambda _, seconds: socket.setdefaulttimeout(seconds)
    )


def _new_logger(name: str) -> logging.Logger:
    """Return a logger that is new to a process, though ``dictConfig`` may have found another's."""
    logger = logging.Manager.getLogger(logging.root.manager, name)
    logger.disabled = False
    return logger


def own_variables(
    environment: Mapping[str, str], *, is_command: bool
) -> list[tuple[Any, str, Any]]:
    """Return the hooks and settings that a program begins with, with their places."""
    handlers: list[Any] = []
    of_command: list[tuple[Any, str, Any]] = [
        (_bootstrap, "_module_locks", {}),
        (logging, "_logRecordFactory", logging.getLogRecordFactory()),
        (logging.root.manager, "getLogger", cache(_new_logger)),
    ]
    return [
        *(of_command if is_command else ()),
        (_SocketDefaults(), "timeout", socket.getdefaulttimeout()),
        (sys, "stdin", sys.stdin),
        (sys, "excepthook", sys.__excepthook__),
        (sys, "unraisablehook", unraisable_hook()),
        (real(threading), "excepthook", threading.excepthook),
        (real(tempfile), "tempdir", None if environment.get("TMPDIR") else temporary_folder()),
        (logging, "_handlerList", handlers),
        (logging.shutdown, "__defaults__", (handlers,)),
    ]


def _delete_variables(variables: dict[str, Any]) -> None:
    """Finalize the objects of a module, while what they may need is still there."""
    kinds = {name: type(value) for name, value in variables.items() if not name.startswith("__")}
    names = [name for name in kinds if isfunction(getattr(kinds[name], "__del__", None))]
    others = [name for name in reversed(kinds) if not callable(variables[name])]
    for name in names:
        if kinds[name].__module__ == "__main__":  # in place, because they may use each other
            ctypes.pythonapi.PyObject_CallFinalizer(ctypes.py_object(variables.get(name)))
    names += [name for name in others if kinds[name] is GeneratorType]
    names += [name for name in others if kinds[name].__module__ == "__main__"]
    names += [name for name in others if kinds[name] in {dict, list, set, tuple}]
    for name in names + [name for name in others if kinds[name] not in _PLAIN]:
        variables.pop(name, None)


@contextmanager
def _errors_ignored(where: str) -> Iterator[None]:
    """Print an exception and go on, even after `SystemExit`."""
    try:
        yield
    except GreenletExit:
        raise
    except BaseException as error:
        if current.thread is None or current.thread.ends_the_run(error):
            raise
        note_failure(error)
        sys.stderr.write(f"Exception ignored {where}:\n{report_of(error)}")
