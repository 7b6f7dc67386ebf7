"""Signals and exit functions of programs, which affect only the simulated process."""

import atexit
import io
import os
import signal
from collections.abc import Callable, Iterator
from functools import partial, wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.errors import NotSimulated
from kactors.programs.files.open_files import ending
from kactors.programs.files.surviving_files import note_open
from kactors.programs.patches.in_place import copy_of
from kactors.programs.patches.replacing import Replacement, for_programs, replacements_in

if TYPE_CHECKING:
    from kactors.programs.processes.thread import ProgramThread


def _set_signal_handler(thread: "ProgramThread", signalnum: int, handler: Any) -> Any:
    before = _get_signal_handler(thread, signalnum)
    thread.process.handlers[signalnum] = handler
    return before


def _get_signal_handler(thread: "ProgramThread", signalnum: int) -> Any:
    default = signal.default_int_handler if signalnum == signal.SIGINT else signal.SIG_DFL
    return thread.process.handlers.get(signalnum, default)


def _simulated_kill(thread: "ProgramThread", target: int, number: int) -> None:
    if target not in {0, thread.process.number}:
        raise NotSimulated(
            f"{thread.process!r} signals process {target}: a program can only signal itself"
        )
    _raise_signal(thread, number)


def _kill_thread(thread: "ProgramThread", _thread: int, number: int) -> None:
    _raise_signal(thread, number)


def _raise_signal(thread: "ProgramThread", number: int) -> None:
    if number == signal.SIGKILL:  # a thread cannot be unwound from within
        thread.process.received.add(number)
        thread.process.exit(128 + number)
    thread.process.signal(number)
    thread.process.handle_signals(thread)


def _exit(thread: "ProgramThread", status: int) -> None:
    """End the simulated process with a status, as ``os._exit``."""
    thread.process.exit(status)


def _simulated_abort(thread: "ProgramThread") -> None:
    thread.process.exit(128 + signal.SIGABRT)


def _refuse_timer(thread: "ProgramThread", *_: Any) -> Any:
    raise NotSimulated(
        f"{thread.process!r} sets a timer for a signal: use `loop.call_later`, or run the program "
        "as an executable, as in `env python3 service.py`"
    )


def _no_descriptor(_strand: "ProgramThread", *_arguments: Any, **_options: Any) -> int:
    return -1


_open: Final[Any] = io.open


def _simulated_open(thread: "ProgramThread", file: Any, *rest: Any, **options: Any) -> Any:
    opened = _open(thread.process.files.real(file), *rest, **options)
    if isinstance(file, int):
        return opened
    note_open(thread.process, file, rest[0] if rest else options.get("mode", "r"))
    return thread.process.files.opened(opened)


def _at_real_path(original: Any) -> Callable[..., Any]:
    def call_at_real_path(thread: "ProgramThread", path: Any, *rest: Any, **options: Any) -> Any:
        return original(thread.process.files.real(path), *rest, **options)

    return call_at_real_path


def _register_at_exit(
    thread: "ProgramThread", function: Callable[..., Any], *args: Any, **kw: Any
) -> Any:
    thread.process.at_exit.append(partial(function, *args, **kw))
    return function


def _unregister_at_exit(thread: "ProgramThread", function: Callable[..., Any]) -> None:
    known = thread.process.at_exit
    known[:] = [handler for handler in known if getattr(handler, "func", None) != function]


def _unless_killed(original: Any, simulated: Callable[..., Any]) -> Any:
    """Dispatch as `for_programs` does, but ignore the finalizers of a process that is killed.

    They run outside of its threads. uvicorn's would install its earlier handlers in the test.
    """
    original = copy_of(original)

    @wraps(original)
    def outside(*arguments: Any, **options: Any) -> Any:
        return original(*arguments, **options) if ending.files is None else signal.SIG_DFL

    return for_programs(outside, simulated)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for signals, open files and exit functions."""
    yield from replacements_in(
        signal,
        {
            "signal": _set_signal_handler,
            "getsignal": _get_signal_handler,
            "raise_signal": _raise_signal,
            "pthread_kill": _kill_thread,
            "set_wakeup_fd": _no_descriptor,
            "siginterrupt": _no_descriptor,
            "alarm": _refuse_timer,
            "setitimer": _refuse_timer,
        },
        _unless_killed,
    )
    yield from replacements_in(
        os,
        {
            "kill": _simulated_kill,
            "killpg": _simulated_kill,
            "_exit": _exit,
            "abort": _simulated_abort,
        },
        _unless_killed,
    )
    yield from replacements_in(io, {"open": _simulated_open})
    looks = {name: _at_real_path(getattr(os.path, name)) for name in ("exists", "isfile")}
    yield from replacements_in(os.path, looks)
    yield from replacements_in(Path, {"stat": _at_real_path(Path.stat)})
    yield from replacements_in(
        atexit, {"register": _register_at_exit, "unregister": _unregister_at_exit}
    )
