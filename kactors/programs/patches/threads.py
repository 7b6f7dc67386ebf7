"""Threads of programs: one runs at a time, in an order determined by the seed."""

import _thread
import os
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import thread as executors
from contextvars import Context, copy_context
from typing import TYPE_CHECKING, Any, Final

from greenlet import GreenletExit

from kactors.programs.patches.replacing import Replacement, replacements_in
from kactors.runtime.sim.watchdog import Interrupter

if TYPE_CHECKING:
    from kactors.programs.processes.thread import ProgramThread

_CORES: Final = 4
_join: Final[Any] = threading.Thread.join
_is_alive: Final[Any] = threading.Thread.is_alive


def _start_thread(thread: "ProgramThread", new: Any) -> None:
    process = thread.process
    if not getattr(new, "_initialized", False):
        raise RuntimeError("thread.__init__() not called")
    if new in process.own_threads or new._started.is_set():
        raise RuntimeError("threads can only be started once")
    # Only since Python 3.14 can a thread be given a context, or inherit one.
    inherits = getattr(sys.flags, "thread_inherit_context", None)
    context = None if inherits is None else new._context
    if context is None:
        context = copy_context() if inherits else Context()

    def run_thread() -> None:
        try:
            context.run(new.run)
        except GreenletExit:
            raise
        except SystemExit:
            pass
        except BaseException as error:  # reported as Python does
            if error is Interrupter.pending:
                raise
            process.failed(error)
            arguments = threading.ExceptHookArgs([*sys.exc_info(), new])
            threading.excepthook(arguments)

    process.own_threads[new] = process.start_thread(run_thread, lambda _: None, new)
    new._started.set()


def _start_plain_thread(
    thread: "ProgramThread", function: Any, args: Any, kwargs: Any = None
) -> int:
    new = threading.Thread(target=function, args=args, kwargs=kwargs, daemon=True)
    new.start()
    return thread.process.own_threads[new].number


def _join_thread(thread: "ProgramThread", other: Any, timeout: float | None = None) -> None:
    process = thread.process
    if other not in process.own_threads:
        _join(other, timeout)
        return
    if other is thread.python:
        raise RuntimeError("cannot join current thread")
    process.own_threads[other].join(thread, -1 if timeout is None else max(0.0, timeout))


def _is_thread_alive(thread: "ProgramThread", other: Any) -> bool:
    simulated = thread.process.own_threads.get(other)
    return bool(_is_alive(other)) if simulated is None else not simulated.ended


def _get_ident(thread: "ProgramThread") -> int:
    return thread.number


def _current_thread(thread: "ProgramThread") -> Any:
    if thread.python is None:
        if thread.number == thread.process.number:
            thread.python = threading.main_thread()
        else:  # of an executor of the loop
            name = f"asyncio_{thread.number % 1000}"
            thread.python = threading.Thread(name=name, daemon=True)
            thread.process.own_threads[thread.python] = thread
    return thread.python


def _enumerate_threads(thread: "ProgramThread") -> list[Any]:
    own = thread.process.own_threads
    return [
        threading.main_thread(),
        *(real for real, simulated in own.items() if not simulated.ended),
    ]


def _active_count(thread: "ProgramThread") -> int:
    return len(_enumerate_threads(thread))


def _cpu_count(_: "ProgramThread") -> int:
    return _CORES


def end_executors(own: Any) -> None:
    """Stop the threads of executors after their work, as Python does at exit."""
    waiting: Any = executors._threads_queues
    for each_thread, work in tuple(waiting.items()):
        if each_thread in own and not own[each_thread].ended:
            executor = each_thread._args[0]()
            if executor is not None:
                executor._shutdown = True
            work.put(None)


def forget_executors(own: Any) -> None:
    """Remove killed threads of executors, so that Python does not wait for them."""
    waiting: Any = executors._threads_queues
    for each_thread in own:
        waiting.pop(each_thread, None)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for starting and identifying threads."""
    yield from replacements_in(
        threading.Thread,
        {"start": _start_thread, "join": _join_thread, "is_alive": _is_thread_alive},
    )
    yield from replacements_in(
        threading,
        {
            "get_ident": _get_ident,
            "get_native_id": _get_ident,
            "current_thread": _current_thread,
            "enumerate": _enumerate_threads,
            "active_count": _active_count,
        },
    )
    yield from replacements_in(
        _thread, {"start_new_thread": _start_plain_thread, "start_new": _start_plain_thread}
    )
    yield from replacements_in(os, {"cpu_count": _cpu_count, "process_cpu_count": _cpu_count})
