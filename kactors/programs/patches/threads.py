"""Threads of programs: one runs at a time, in an order determined by the seed."""

import _thread
import os
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import Context, copy_context
from typing import Any, Final

from greenlet import GreenletExit

from kactors.programs.patches import thread_locals
from kactors.programs.patches.exits import unless_killed
from kactors.programs.patches.locks import is_real_queue
from kactors.programs.patches.replacing import Replacement, for_programs, replacements_in
from kactors.programs.processes.interpreter import Phase
from kactors.runtime.sim.watchdog import Interrupter
lazy from kactors.programs.processes.thread import ProgramThread

_CORES: Final = 4

_Thread: Final[Any] = threading.Thread
_Pool: Final[Any] = ThreadPoolExecutor
_join, _is_alive = _Thread.join, _Thread.is_alive
_print_error: Final = threading.__excepthook__
_submit, _shut_down = _Pool.submit, _Pool.shutdown


def _start_thread(thread: "ProgramThread", new: Any, *, waits: bool = True) -> None:
    process = thread.process
    if not getattr(new, "_initialized", False):
        raise RuntimeError("thread.__init__() not called")
    if new._started.is_set():
        raise RuntimeError("threads can only be started once")
    if process.interpreter.phase >= Phase.FINALIZING:
        raise RuntimeError("can't create new thread at interpreter shutdown")
    context = new._context
    if context is None:
        context = copy_context() if sys.flags.thread_inherit_context else Context()

    # CPython waits for the new thread, which then usually goes on first.
    is_awaited = waits and process.host.kernel.strict_hosts and process.preemption.may_wait(thread)

    def run_thread() -> None:
        nonlocal is_awaited
        if is_awaited:
            is_awaited = False
            thread.wake()
        try:
            context.run(new.run)
        except GreenletExit:
            raise
        except BaseException as error:  # reported as Python does
            if error is Interrupter.pending:
                raise
            if not isinstance(error, SystemExit):
                hooked = threading.excepthook is not _print_error and not _is_hook_of_test()
                process.errors.add(error, hooked=hooked)
            elif _is_hook_of_test():
                return
            new._invoke_excepthook(new)
        finally:
            process.interpreter.forget(new)

    started = process.interpreter.threads[new] = process.start_thread(run_thread, new)
    started.blocked = thread.blocked
    new._ident = new._native_id = started.number
    new._is_simulated, new._copies_of_locals = True, {}
    new._started.set()
    if is_awaited:
        thread.wait_until(lambda: not is_awaited, -1)


def _is_hook_of_test() -> bool:
    """Return whether pytest gets the errors of threads; it takes `SystemExit` for one."""
    hook = getattr(threading.excepthook, "func", threading.excepthook)
    return str(getattr(hook, "__module__", "")).startswith("_pytest")


def _start_plain_thread(
    thread: "ProgramThread", function: Any, args: Any, kwargs: Any = None
) -> int:
    new = threading.Thread(target=function, args=args, kwargs=kwargs, name="Dummy", daemon=True)
    _start_thread(thread, new, waits=False)  # unlike `threading`
    return thread.process.interpreter.threads.pop(new).number  # `threading` does not list it


def _join_thread(thread: "ProgramThread", other: Any, timeout: float | None = None) -> None:
    if other is _current_thread(thread):
        raise RuntimeError("cannot join current thread")
    seconds = -1 if timeout is None else max(0.0, timeout)
    if other is threading.main_thread():
        thread.wait_until(lambda: not _is_thread_alive(thread, other), seconds)
    elif simulated := thread.process.interpreter.threads.get(other):
        simulated.join(thread, seconds)
    elif not hasattr(other, "_is_simulated"):
        _join(other, timeout)


def _is_thread_alive(thread: "ProgramThread", other: Any) -> bool:
    interpreter = thread.process.interpreter
    if other is threading.main_thread():
        return interpreter.phase < Phase.MAIN_THREAD_ENDED
    return other in interpreter.threads if hasattr(other, "_is_simulated") else _is_alive(other)


def _get_ident(thread: "ProgramThread") -> int:
    return thread.number


def _ident_of(thread: "ProgramThread", other: Any) -> Any:
    return thread.process.number if other is threading.main_thread() else other._ident


def _current_thread(thread: "ProgramThread") -> Any:
    # The real object, because modules that were imported outside have set its local variables.
    if thread.python is None and thread.is_main:
        thread.python = threading.main_thread()
    elif thread.python is None:  # a harness has started it
        thread.python = threading.Thread(name=f"Dummy-{thread.number % 1000}", daemon=True)
    return thread.python


def _enumerate_threads(thread: "ProgramThread") -> list[Any]:
    return [threading.main_thread(), *thread.process.interpreter.threads]


def _active_count(thread: "ProgramThread") -> int:
    return len(_enumerate_threads(thread))


def _next_number(thread: "ProgramThread", kind: str = "thread") -> int:
    names = thread.process.interpreter.names
    names[kind] += 1
    return names[kind]


def _cpu_count(_: "ProgramThread") -> int:
    return _CORES


def _own_pool(thread: "ProgramThread", pool: Any) -> Any:
    """Return a pool, or a copy if it was created outside, where it would block for real."""
    if not is_real_queue(pool._work_queue) or pool._shutdown:
        return pool
    pools = thread.process.interpreter.pools
    if pool not in pools:
        pools[pool] = ThreadPoolExecutor(pool._max_workers, pool._thread_name_prefix)
        # This holds the initializer and its arguments.
        vars(pools[pool])["_create_worker_context"] = pool._create_worker_context
    return pools[pool]


def _submit_job(thread: "ProgramThread", pool: Any, /, *arguments: Any, **options: Any) -> Any:
    if thread.process.dead or thread.process.interpreter.phase is not Phase.RUNNING:
        raise RuntimeError("cannot schedule new futures after interpreter shutdown")
    return _submit(_own_pool(thread, pool), *arguments, **options)


def _shut_down_pool(thread: "ProgramThread", pool: Any, *arguments: Any, **options: Any) -> None:
    _shut_down(_own_pool(thread, pool), *arguments, **options)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for starting and identifying threads."""
    yield from replacements_in(_Thread, {"start": _start_thread}, unless_killed)
    yield from replacements_in(_Thread, {"join": _join_thread, "is_alive": _is_thread_alive})
    for name in ("ident", "native_id"):
        yield _Thread, name, property(for_programs(getattr(_Thread, name).fget, _ident_of))
    yield from replacements_in(
        threading,
        {
            "get_ident": _get_ident,
            "get_native_id": _get_ident,
            "current_thread": _current_thread,
            "enumerate": _enumerate_threads,
            "active_count": _active_count,
            "_counter": _next_number,
        },
    )
    plain_starts = dict.fromkeys(("start_new_thread", "start_new"), _start_plain_thread)
    yield from replacements_in(_thread, plain_starts, unless_killed)
    yield from replacements_in(_Pool, {"submit": _submit_job}, unless_killed)
    yield from replacements_in(_Pool, {"shutdown": _shut_down_pool})
    counter = for_programs(_Pool._counter, lambda thread: _next_number(thread, "pool") - 1)
    yield _Pool, "_counter", staticmethod(counter)
    yield from replacements_in(os, {"cpu_count": _cpu_count, "process_cpu_count": _cpu_count})
    yield from replacements_in(os, {"sched_getaffinity": lambda *_: set(range(_CORES))})
    yield from thread_locals.replacements()
