"""Detects programs that block in real time: on a lock, a pipe or a real socket.

Such a call stops the whole simulation, and the kernel's watchdog, which measures CPU time, does not
notice it. So another thread checks the state of the main thread, as the operating system reports
it. It uses no function that is patched for programs, because Python would attribute the call to the
program. It ends before a fork, because a process with several threads should not be copied.
"""

import _thread
import os
import signal
from collections.abc import Callable, Mapping
from types import FrameType
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.errors import NotSimulated, or_as_executable
from kactors.programs.files.open_files import on_machine
from kactors.programs.plain_code import DEBUGGERS
from kactors.programs.processes.real_locks import acquire_real
from kactors.runtime.frames import calling, place
from kactors.system import platforms

_LOOK_SECONDS: Final = 0.25
_LOOKS: Final = 20
"""Consecutive checks that must find the program asleep; together they take five seconds."""

_SIGNAL: Final = signal.SIGURG
_ORIGINALS: Final[dict[str, Any]] = {
    "kill": signal.pthread_kill,
    "native_id": _thread.get_native_id,
}
"""Stored in a dict, where the patches do not find them."""


class _Watch:
    """The state of the thread that detects blocked programs."""

    def __init__(self) -> None:
        self.running = False
        self.blocked = -1
        self.native_id = 0
        self.stop = _thread.allocate_lock()
        self.ended = _thread.allocate_lock()

    def look_on(self, is_asleep: Callable[[], bool], main: int, running: Mapping[str, Any]) -> None:
        """Watch the main thread for blocking calls until the lock `stop` is released."""
        self.native_id = _ORIGINALS["native_id"]()
        turn, asleep = -1, 0
        while not acquire_real(self.stop, True, _LOOK_SECONDS):
            if running.get("thread") is None or running["turn"] != turn:
                turn, asleep = running.get("turn", -1), 0
                continue
            asleep = asleep + 1 if is_asleep() else 0
            if asleep >= _LOOKS:
                self.blocked, asleep = turn, 0
                _ORIGINALS["kill"](main, _SIGNAL)
        self.ended.release()

    def end(self) -> None:
        """Stop the thread before a fork; the next running program starts another."""
        if self.running:
            self.stop.release()
            acquire_real(self.ended)
            platforms.wait_for_end_of_thread(self.native_id)
            self.running = False


_WATCH: Final = _Watch()


def watch() -> None:
    """Start the thread, if this is the main thread and it is not running."""
    if not _WATCH.running:
        with on_machine():  # during a kill, its calls would count as a finalizer's, and be ignored
            _start_watching()


def _start_watching() -> None:
    try:
        signal.signal(_SIGNAL, _interrupt)
    except ValueError:  # no signals are delivered here
        return
    acquire_real(_WATCH.stop, False)
    acquire_real(_WATCH.ended, False)
    _WATCH.running = True
    is_asleep = platforms.sleep_detector(_thread.get_native_id())
    _thread.start_new_thread(_WATCH.look_on, (is_asleep, _thread.get_ident(), vars(current)))


def _interrupt(_: int, frame: FrameType | None) -> None:
    """Raise an error at the place where the program is blocked."""
    thread: Any = current.thread
    if thread is None or current.turn != _WATCH.blocked:
        return
    modules = (str(caller.f_globals.get("__name__")) for caller in calling(frame))
    if any(module == "pdb" or module.startswith(DEBUGGERS) for module in modules):
        return
    raise NotSimulated(
        f"{thread.process!r} has waited for five real seconds in {place(calling(frame))}\n"
        "It waits for something outside of the simulated world, in which nothing else can happen "
        "meanwhile: wait with asyncio, or with threading's locks, conditions and queues, which "
        f"take virtual time{or_as_executable(thread.process)}"
    )


os.register_at_fork(before=_WATCH.end)
