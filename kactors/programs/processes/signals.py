"""The signals of a simulated process: what Linux does with them, and what Python does then.

Linux hands a signal to a thread that does not block it, and keeps it pending if there is none.
Python's handler in C only notes it, and writes its number to the wake-up descriptor. The main
thread calls the program's handler as soon as it runs.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Any, Final

from kactors.programs.processes.clock import latest_ns
from kactors.runtime import Waiter, waiter
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import calling
lazy from kactors.programs.processes.process import Process
lazy from kactors.programs.processes.thread import ProgramThread

_HARMLESS: Final = frozenset({signal.SIGCHLD, signal.SIGCONT, signal.SIGURG, signal.SIGWINCH})
"""Signals that do nothing unless they are handled."""
_STOPPING: Final = frozenset({signal.SIGSTOP, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU})
_FIRST_QUEUED: Final = 32
"""Real-time signals can be pending several times."""


class LoopDescriptor(int):
    """Stands for the socket by which signals wake an event loop, and for its descriptor."""

    write: Callable[[bytes], object]

    def fileno(self) -> int:
        """Return the descriptor."""
        return self


class Signals:
    """The handlers, the pending signals and the timer of a process.

    Attributes:
        handlers: functions, `signal.SIG_DFL` or `signal.SIG_IGN`, by number.
        wakeup: the descriptor of `signal.set_wakeup_fd`.
        stopped: True between SIGSTOP and SIGCONT.
    """

    def __init__(self, process: Process) -> None:
        self.handlers: dict[int, Any] = {
            signal.SIGINT: signal.default_int_handler,
            signal.SIGPIPE: signal.SIG_IGN,
            signal.SIGXFSZ: signal.SIG_IGN,
        }
        self.wakeup = -1
        self.stopped = False
        self._process = process
        self._pending: list[tuple[int, ProgramThread | None]] = []
        self._noted: set[int] = set()
        self._fatal = 0
        self._due_ns = self._interval_ns = 0
        self._has_timer_task = False
        self._waiter: Waiter[None] | None = None

    # -- Linux ---------------------------------------------------------------------------

    def set_handler(self, number: int, handler: Any) -> None:
        """Install a handler; a pending signal that is now ignored is dropped."""
        self.handlers[number] = handler
        if self._is_ignored(number):
            self._drop({number})

    def send(self, number: int, thread: ProgramThread | None = None) -> None:
        """Send a signal other than SIGKILL to the process, or to one of its threads."""
        threads = self._process.threads
        if number == signal.SIGCONT:
            self._drop(_STOPPING)
            if self.stopped:
                self.stopped = False
                for other in threads:
                    other.interrupt()
        elif number in _STOPPING:
            self._drop({signal.SIGCONT})
        candidates = threads if thread is None else [thread]
        taker = next((other for other in candidates if number not in other.blocked), None)
        if taker is not None and number not in taker.awaited:
            self._deliver(number, taker)
        elif number >= _FIRST_QUEUED or (number, thread) not in self._pending:
            self._pending.append((number, thread))
            for other in candidates:
                if number in other.awaited:
                    other.wake()

    def pending(self, thread: ProgramThread) -> set[int]:
        """Return the signals that wait for a thread to unblock them."""
        return {number for number, target in self._pending if target in {None, thread}}

    def take(self, thread: ProgramThread, numbers: Collection[int]) -> int:
        """Remove the first pending signal among ``numbers`` and return it; 0 if there is none."""
        for target in (thread, None):
            for number in sorted(numbers):
                if (number, target) in self._pending:
                    self._pending.remove((number, target))
                    return number
        return 0

    def set_mask(self, thread: ProgramThread, blocked: Collection[int]) -> None:
        """Set the signals that a thread blocks, and deliver those that have waited for it."""
        thread.blocked = frozenset(blocked) - {signal.SIGKILL, signal.SIGSTOP}
        while number := self.take(thread, self.pending(thread) - thread.blocked):
            self._deliver(number, thread)

    def _drop(self, numbers: Collection[int]) -> None:
        self._pending = [entry for entry in self._pending if entry[0] not in numbers]

    def _is_ignored(self, number: int) -> bool:
        handler = self.handlers.get(number, signal.SIG_DFL)
        return handler is signal.SIG_IGN or (handler is signal.SIG_DFL and number in _HARMLESS)

    def _deliver(self, number: int, thread: ProgramThread) -> None:
        if self._is_ignored(number):
            return
        if callable(self.handlers.get(number)):
            self.note(number)
            thread.handled += 1
        elif number in _STOPPING:
            self.stopped = True
        else:
            self._fatal = self._fatal or number
        thread.interrupt()

    # -- Python --------------------------------------------------------------------------

    def note(self, number: int) -> None:
        """Let the main thread call a handler when it runs, which does not wake that thread."""
        self._noted.add(number)
        if isinstance(self.wakeup, LoopDescriptor):
            self.wakeup.write(bytes([number]))
        elif self.wakeup >= 0:
            with suppress(OSError):  # it is full, so its reader wakes anyway
                os.write(self.wakeup, bytes([number]))
            self._process.sockets.changed()

    def handle(self, thread: ProgramThread) -> None:
        """Let delivered signals take effect in the running thread."""
        if self.stopped:
            thread.sleep(0.0)  # it does not return before SIGCONT
        if self._fatal:
            self._process.exit(thread, 128 + self._fatal)
        while self._noted and thread.is_main:
            self._noted.remove(number := min(self._noted))
            if callable(handler := self.handlers.get(number)):
                if handler is signal.default_int_handler:  # or it would look like a real Ctrl-C
                    self._process.received.add(signal.SIGINT)
                # Not this frame, which would refer to itself and keep its callers' variables.
                frames = reversed(calling(sys._getframe(1)))
                own = (
                    f for f in frames if not str(f.f_globals.get("__name__")).startswith("kactors.")
                )
                handler(int(number), next(own, None))

    # -- the timer -----------------------------------------------------------------------

    def timer(self) -> tuple[float, float]:
        """Return the seconds until the next SIGALRM, and between the later ones."""
        left_ns = self._due_ns and max(self._due_ns - latest_ns(self._process.host), 1000)
        return left_ns / NANOSECONDS, self._interval_ns / NANOSECONDS

    def set_timer(self, seconds: float, interval: float = 0.0) -> None:
        """Send SIGALRM after some seconds and then at an interval; 0 means never."""
        host = self._process.host
        self._due_ns = latest_ns(host) + round(seconds * NANOSECONDS) if seconds else 0
        self._interval_ns = round(interval * NANOSECONDS) if seconds else 0
        if self._waiter is not None:
            self._waiter.wake(None)
        elif seconds and not self._has_timer_task:
            self._has_timer_task = True
            host.spawn(self._run_timer, name=f"timer of {self._process.name}")

    async def _run_timer(self) -> None:
        while self._due_ns:
            left_ns = self._due_ns - self._process.host.clock.monotonic_ns()
            if left_ns > 0:
                self._waiter = waiter()
                await self._waiter.wait_for(left_ns / NANOSECONDS, None)
                self._waiter = None
            else:
                every_ns = self._interval_ns  # ticks that a pause has swallowed are skipped
                self._due_ns = every_ns and self._due_ns + (-left_ns // every_ns + 1) * every_ns
                self._process.signal(signal.SIGALRM)
        self._has_timer_task = False
