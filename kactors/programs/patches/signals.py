"""Signals of programs, which affect only the simulated process.

The functions of the module `_signal` are replaced, so those of `signal` still convert the numbers.
"""

import _signal  # type: ignore[import-not-found]  # it has no stubs
import _thread
import errno
import os
import signal
from collections.abc import Iterable, Iterator
from operator import index
from typing import Any, Final

from kactors.programs.errors import NotSimulated, or_as_executable
from kactors.programs.patches.exits import unless_killed
from kactors.programs.patches.identity import knowing_number
from kactors.programs.patches.replacing import Replacement, replacements_in
from kactors.programs.processes.signals import LoopDescriptor
lazy from kactors.programs.processes.thread import ProgramThread

_VALID: Final = frozenset(map(int, signal.valid_signals()))
_CATCHABLE: Final = _VALID - {signal.SIGKILL, signal.SIGSTOP}


def _invalid(kind: type[OSError] = OSError) -> OSError:
    return kind(errno.EINVAL, os.strerror(errno.EINVAL))


def _in_range(number: int) -> int:
    if not 0 < index(number) < signal.NSIG:
        raise ValueError("signal number out of range")
    return index(number)


def _set_of(numbers: Iterable[int]) -> frozenset[int]:
    return _VALID.intersection([_in_range(number) for number in numbers])


def _require_main(thread: "ProgramThread", name: str) -> None:
    if not thread.is_main:
        raise ValueError(f"{name} only works in main thread of the main interpreter")


# -- handlers ------------------------------------------------------------------------------


def _set_handler(thread: "ProgramThread", number: int, handler: Any) -> Any:
    _require_main(thread, "signal")
    before = _get_handler(thread, number)
    if not callable(handler):
        if handler not in (signal.SIG_DFL, signal.SIG_IGN):
            raise TypeError(
                "signal handler must be signal.SIG_IGN, signal.SIG_DFL, or a callable object"
            )
        handler = signal.Handlers(handler)
    _allow_restarts(thread, number, False)
    thread.process.signals.handle(thread)
    thread.process.signals.set_handler(number, handler)
    return before


def _get_handler(thread: "ProgramThread", number: int) -> Any:
    default = signal.SIG_DFL if _in_range(number) in _VALID else None
    return thread.process.signals.handlers.get(number, default)


def _allow_restarts(_: "ProgramThread", number: int, _flag: int) -> None:
    """Only check the number, as Python itself repeats the calls that a signal has interrupted."""
    if _in_range(number) not in _CATCHABLE:
        raise _invalid()


def _set_wakeup(thread: "ProgramThread", descriptor: int, /, **_options: bool) -> int:
    _require_main(thread, "set_wakeup_fd")
    is_real = descriptor != -1 and not isinstance(descriptor, LoopDescriptor)
    if is_real and os.get_blocking(index(descriptor)):
        raise ValueError(f"the fd {descriptor} must be in non-blocking mode")
    signals = thread.process.signals
    before, signals.wakeup = signals.wakeup, descriptor
    return before


# -- sending -------------------------------------------------------------------------------


def _send(thread: "ProgramThread", number: int, target: "ProgramThread | None") -> None:
    if not 0 <= index(number) < signal.NSIG:
        raise _invalid()
    process = thread.process
    if number == signal.SIGKILL:  # a thread cannot be unwound from within
        process.received.add(number)
        process.exit(thread, 128 + number)
    if number:
        process.signal(number, target)
    process.signals.handle(thread)


def _kill(thread: "ProgramThread", target: int, number: int) -> None:
    is_own = index(target) in {0, thread.process.number}
    if not is_own and number == 0:  # it asks whether the process of a PID file is alive
        of_host = (other for other in knowing_number if other.host is thread.process.host)
        if target not in {1, *(other.number for other in of_host if not other.dead)}:
            raise OSError(errno.ESRCH, os.strerror(errno.ESRCH))
    elif not is_own:
        raise NotSimulated(
            f"{thread.process!r} signals process {target}: a program can only signal itself; call "
            f"`Program.signal` in the test{or_as_executable(thread.process)}"
        )
    _send(thread, number, None)


def _kill_thread(thread: "ProgramThread", ident: int, number: int) -> None:
    for target in thread.process.threads:
        if target.number == index(ident):
            _send(thread, number, target)


def _raise_signal(thread: "ProgramThread", number: int) -> None:
    _send(thread, number, thread)


def _interrupt_main(thread: "ProgramThread", number: int = signal.SIGINT) -> None:
    if callable(_get_handler(thread, number)):
        thread.process.received.add(number)
        thread.process.signals.note(number)
        thread.process.signals.handle(thread)


# -- blocking and waiting ------------------------------------------------------------------


def _set_mask(thread: "ProgramThread", how: int, numbers: Iterable[int]) -> set[int]:
    before, given = thread.blocked, _set_of(numbers)
    masks: dict[int, frozenset[int]] = {
        signal.SIG_BLOCK: before | given,
        signal.SIG_UNBLOCK: before - given,
        signal.SIG_SETMASK: given,
    }
    if index(how) not in masks:
        raise _invalid()
    thread.process.signals.set_mask(thread, masks[how])
    thread.process.signals.handle(thread)
    return set(before)


def _pending(thread: "ProgramThread") -> set[int]:
    return thread.process.signals.pending(thread)


def _wait(thread: "ProgramThread", numbers: Iterable[int], timeout: float = -1) -> int:
    signals, wanted = thread.process.signals, _set_of(numbers) & _CATCHABLE
    before, thread.awaited = thread.awaited, wanted
    try:
        thread.wait_until(lambda: bool(wanted & signals.pending(thread)), timeout)
    finally:
        thread.awaited = before
    return signals.take(thread, wanted)


def _wait_for_details(thread: "ProgramThread", numbers: Iterable[int], timeout: float = -1) -> Any:
    number = _wait(thread, numbers, timeout)
    details = (number, 0, 0, thread.process.number, os.getuid(), 0, 0)
    return _signal.struct_siginfo(details) if number else None


def _wait_with_timeout(thread: "ProgramThread", numbers: Iterable[int], timeout: float) -> Any:
    if timeout < 0:
        raise ValueError("timeout must be non-negative")
    return _wait_for_details(thread, numbers, timeout)


def _pause(thread: "ProgramThread") -> None:
    before = thread.handled
    thread.wait_until(lambda: thread.handled != before, -1)


# -- timers --------------------------------------------------------------------------------


def _get_timer(thread: "ProgramThread", which: int) -> tuple[float, float]:
    if index(which) not in {signal.ITIMER_REAL, signal.ITIMER_VIRTUAL, signal.ITIMER_PROF}:
        raise _invalid(signal.ItimerError)
    return thread.process.signals.timer() if which == signal.ITIMER_REAL else (0.0, 0.0)


def _set_timer(
    thread: "ProgramThread", which: int, seconds: float, interval: float = 0.0
) -> tuple[float, float]:
    before = _get_timer(thread, which)
    if min(seconds, interval) < 0:
        raise _invalid(signal.ItimerError)
    if which == signal.ITIMER_REAL:
        thread.process.signals.set_timer(seconds, interval)
    elif seconds:
        raise NotSimulated(
            f"{thread.process!r} sets a timer of CPU time, but computing takes no virtual time: "
            f"use ITIMER_REAL{or_as_executable(thread.process)}"
        )
    return before


def _alarm(thread: "ProgramThread", seconds: int) -> int:
    left, _ = _set_timer(thread, signal.ITIMER_REAL, index(seconds) % 2**32)
    return max(int(left + 0.5), 1) if left else 0


def replacements() -> Iterator[Replacement]:
    """Yield replacements for signals."""
    yield from replacements_in(
        _signal,
        {
            "signal": _set_handler,
            "getsignal": _get_handler,
            "siginterrupt": _allow_restarts,
            "set_wakeup_fd": _set_wakeup,
            "raise_signal": _raise_signal,
            "pthread_kill": _kill_thread,
            "pthread_sigmask": _set_mask,
            "sigpending": _pending,
            "sigwait": _wait,
            "sigwaitinfo": _wait_for_details,
            "sigtimedwait": _wait_with_timeout,
            "pause": _pause,
            "alarm": _alarm,
            "getitimer": _get_timer,
            "setitimer": _set_timer,
        },
        unless_killed,
    )
    yield from replacements_in(os, {"kill": _kill, "killpg": _kill}, unless_killed)
    yield from replacements_in(_thread, {"interrupt_main": _interrupt_main}, unless_killed)
