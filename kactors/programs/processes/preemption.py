"""Switches between the threads of a process where they do not wait, as the seed decides.

Theory of operation
===================

When a thread runs while another one could, it may get a profile function, which counts down a
random number of *points*: places in the user's own code at which CPython can hand over its global
lock. Nothing counts within libraries and imports, whose work differs between the first run and
later ones. At the last point the thread is *parked*.

That begins a *round*, in which the task of the parked thread runs the threads of the process, in a
random order, until none is parked or woken. Their own tasks then go on with the waits that they
have come to. A round is one step of the kernel, so it takes no time, and no plain handler, fault or
invariant meets a thread in the middle of its work.

A thread may spin until a parked one has gone on. So it is *deferred* until no other is parked if it
runs for long, or if it has a loop without any point.
"""

from __future__ import annotations

import dis
import gc
import io
import sys
from collections.abc import Sequence
from functools import lru_cache
from types import CodeType, FrameType
from typing import Any, Final

from kactors.evidence.notice import Notice
from kactors.programs.current import current
from kactors.programs.processes import real_locks
from kactors.programs.processes.blocked import watch
from kactors.runtime.frames import calling, is_users_module
from kactors.runtime.sim.watchdog import Interrupter
lazy from kactors.programs.processes.process import Process
lazy from kactors.programs.processes.thread import ProgramThread

LIKELY_SUBJECTS: Final[set[str]] = set()
"""Installed packages that seem to be under test, although threads do not switch within them."""
_POINTS_MAX: Final = (3, 8, 20, 50, 200)
"""The limits of a countdown, of which each has one: most races are close to a wait."""
_EAGER_COUNTDOWNS: Final = 20
"""At full intensity, a process has so many countdowns before they become ever rarer."""
_RAREST: Final = 0.02
_POINTS_UNTIL_DEFERRED: Final = 1000
_TURNS_MAX: Final = 200
"""Ends a round of threads that wake each other for ever. None is parked in its second half."""

_OPERATIONS: Final = frozenset(
    {
        *("threading", "queue", "socket", "ssl", "logging", "copy", "json", "random"),
        *("concurrent.futures._base", "concurrent.futures.thread"),
    }
)
"""The modules, besides the patches, whose functions the user's code calls alike in every run."""
_PATCHES: Final = ("kactors.programs.patches.", "kactors.programs.network.")
_ENTRIES: Final = ("__enter__", "is_set")
"""The operations whose point is before them; nothing comes between a lock and its ``with``."""
_UNINTERRUPTED: Final = frozenset(
    {"_find_and_load", "__del__", "finalize.__call__", "Signals.handle", "ProgramThread.show"}
    | {"Gate._ask"}  # it is called by a library in C, which may hold its locks
)
_PROFILED: Final = (
    "threads switch only where they wait, because a profiler is running: to find races between "
    "them, run without the profiler"
)
_INSTALLED: Final = (
    "several threads ran code of the installed package {package}, within which they switch only "
    "where they wait: to find its races, set `kactors_packages = {package}` in pytest's settings"
)


class _Collector:
    """Knows whether garbage is being collected, whose lists a switch of stacks would destroy."""

    is_running = False

    @classmethod
    def note(cls, phase: str, _details: object) -> None:
        cls.is_running = phase == "start"


class Preemption:
    """Decides where the threads of a process are interrupted, and which one runs then.

    Attributes:
        has_threads: True once the process has started a second thread.
        has_ended: True if the main thread has ended in a round, so that no other may go on.
    """

    def __init__(self, process: Process) -> None:
        self.has_threads = self.has_ended = False
        self._process = process
        self._kernel = process.host.kernel
        watch()  # it keeps two locks
        self._held_by_others = real_locks.held()
        self._parked: list[ProgramThread] = []
        self._deferred: list[ProgramThread] = []
        self._holder: ProgramThread | None = None  # it waits with a real lock, in this round
        self._urgent: ProgramThread | None = None  # the holder, or one for which it waits
        self._counted: ProgramThread | None = None
        self._skipped: FrameType | None = None
        self._line = self._parked  # which the counted thread joins
        self._points = self._turns = self._draws = self._salt = 0
        self._drawn_ns = self._drawn_turn = -1
        self._countdowns = 0.0
        self._first_callers: dict[str, int] = {}  # of `LIKELY_SUBJECTS`

    # -- the code's side -----------------------------------------------------------------

    def started(self) -> None:
        """Take note of a new thread."""
        if not self.has_threads:
            self.has_threads = True
            self._salt = self._process.host.random("switches").getrandbits(48)
        self.consider()

    def woken(self, thread: ProgramThread) -> None:
        """Take note that a thread can go on."""
        running = current.thread
        if thread is self._urgent and running is not None and running.is_running_in(self._process):
            self._park(running, self._parked)  # before it comes to the real lock
        else:
            self.consider()

    def consider(self) -> None:
        """Perhaps begin a countdown for the running thread, if another one could run."""
        thread, process = current.thread, self._process
        if self._counted is not None or thread is None or not thread.is_running_in(process):
            return
        if self._draws_countdown(thread):
            self._points = int(self._draw() * self._choose(_POINTS_MAX))
            self._line = self._parked
        elif self._parked:
            self._points, self._line = _POINTS_UNTIL_DEFERRED, self._deferred
        else:
            return
        if sys.getprofile() is not None:
            process.host.report_limit(Notice("not-simulated", _PROFILED, feature="preemption"))
            return
        if _Collector.note not in gc.callbacks:
            gc.callbacks.append(_Collector.note)
        self._counted = thread
        sys.setprofile(self._on_event)

    def _draws_countdown(self, thread: ProgramThread) -> bool:
        """Decide about a countdown, once in each turn in which another thread can run."""
        intensity = self._kernel.timing.intensity
        if not intensity or self._drawn_turn == current.turn or self._is_winding_up():
            return False
        eagerness = (_EAGER_COUNTDOWNS / (self._countdowns + 1)) ** 2
        if self._draw() >= intensity * max(eagerness, _RAREST):
            self._drawn_turn = current.turn
            return False
        threads = self._process.threads
        if not any(other.can_run for other in threads if other is not thread):
            self._countdowns += len(threads) / 1000  # the search has its cost, too
            return False
        self._drawn_turn = current.turn
        self._countdowns += 1
        return True

    def stop(self) -> None:
        """End the countdown, if there is one."""
        if self._counted is not None:
            self._counted = self._skipped = None
            if sys.getprofile() == self._on_event:
                sys.setprofile(None)

    def waits(self, thread: ProgramThread) -> None:
        """Take note that the running thread begins to wait."""
        self.stop()
        if self._turns and self._holder is None and self._is_real_lock_held():
            self._holder = thread

    def may_wait(self, thread: ProgramThread) -> bool:
        """Return whether other threads can run at the place where the running one is."""
        return (
            thread.is_running_in(self._process)
            and not self._is_real_lock_held()
            and not any(map(_is_uninterrupted, calling(sys._getframe())))
        )

    def is_unsettled(self) -> bool:
        """Return whether a thread other than the running one may be in the middle of its work."""
        others = (*self._parked, *self._deferred, *self._woken()) if self._turns else ()
        return any(other is not current.thread for other in others)

    def _on_event(self, frame: FrameType, event: str, _argument: object) -> None:
        if self._skipped is not None:
            if frame is self._skipped and event == "return":
                self._skipped = None
            return
        thread = self._counted
        if LIKELY_SUBJECTS and event == "call" and thread is not None:
            self._note_call(thread, str(frame.f_globals.get("__name__")).partition(".")[0])
        if not _is_point(frame, event) or thread is None or thread is not current.thread:
            return
        if (outermost := next(filter(_is_uninterrupted, calling(frame)), None)) is not None:
            self._skipped = None if outermost is frame and event == "return" else outermost
            return
        may_spin = bool(self._parked) and event == "call" and _may_spin(frame)
        if self._points and not may_spin:
            self._points -= 1
        elif _Collector.is_running or self._is_real_lock_held():
            self.stop()
            self._drawn_turn = -1
            self.consider()
        else:
            # Python traces nothing while this function runs, which would include the other threads.
            sys.call_tracing(self._park, (thread, self._deferred if may_spin else self._line))

    def _note_call(self, thread: ProgramThread, package: str) -> None:
        """Report a limit once two threads have run a likely subject while others could run."""
        if package in LIKELY_SUBJECTS and (
            self._first_callers.setdefault(package, thread.number) != thread.number
        ):
            text = _INSTALLED.format(package=package)
            # No gap, because the package may just as well be a mere tool of the test.
            limit = Notice("not-simulated", text, case="assumed", feature="preemption", of=package)
            self._process.host.report_limit(limit)

    def _park(self, thread: ProgramThread, line: list[ProgramThread]) -> None:
        self.stop()
        if not self._process.dead:
            line.append(thread)
            thread.give_way()

    def _is_winding_up(self) -> bool:
        """Return whether the parked threads have to go on, in their order."""
        return bool(self._deferred or self._holder) or self._turns > _TURNS_MAX // 2

    def _is_real_lock_held(self) -> bool:
        return not real_locks.held() <= self._held_by_others

    def _draw(self) -> float:
        now_ns = self._kernel.now_ns
        self._draws = self._draws + 1 if now_ns == self._drawn_ns else 0
        self._drawn_ns = now_ns
        return self._kernel.timing.number(now_ns, self._salt + self._draws, "thread")

    def _choose[T](self, options: Sequence[T]) -> T:
        return options[int(self._draw() * len(options))]

    # -- the task's side -----------------------------------------------------------------

    def finish_round(self, latest: ProgramThread) -> None:
        """Run the round that the thread ``latest`` has begun if it was parked."""
        process = self._process
        try:
            while not (process.dead or process.signals.stopped or Interrupter.pending):
                if process.holder is not None or (thread := self._next_after(latest)) is None:
                    break
                for line in (self._parked, self._deferred):
                    if thread in line:
                        line.remove(thread)
                if thread is self._holder:
                    self._holder = None
                self._turns += 1
                (latest := thread).run_ahead()
                if thread.is_main and thread.ended:
                    self.has_ended = True
                    break
            if self._turns and process.dead:
                process.kill()  # the task of the thread that has ended it may not have begun
        finally:
            self._parked.clear()
            self._deferred.clear()
            self._turns, self._holder, self._urgent = 0, None, None

    def _next_after(self, latest: ProgramThread) -> ProgramThread | None:
        """Return the next thread of the round; None at its end."""
        if (needed := self._needed_by_holder()) is not None:
            return needed
        if not (line := self._parked or self._deferred):
            # Not those whose time has come: threads that sleep for no time would never finish.
            woken = self._woken() if 0 < self._turns < _TURNS_MAX else ()
            return self._choose(woken) if woken else None
        if self._is_winding_up():
            return line[0]
        able = [one for one in self._process.threads if one.can_run and one is not latest]
        thread = self._choose(able or line)
        return line[0] if any(map(_may_spin, calling(thread.frame))) else thread

    def _needed_by_holder(self) -> ProgramThread | None:
        """Return the thread that must go on before any other comes to the holder's real lock."""
        thread, self._urgent = self._holder, None
        if self._turns < _TURNS_MAX:
            for _ in self._process.threads:
                if thread is None or thread.can_run:
                    return thread
                self._urgent = thread
                thread = None if thread.wanted is None else thread.wanted.promise_to(thread)
        return None

    def _woken(self) -> list[ProgramThread]:
        return [thread for thread in self._process.threads if thread.is_woken]


def _is_point(frame: FrameType, event: str) -> bool:
    """Return whether an event of a profile function is a place for a switch."""
    if event in {"c_call", "c_exception"}:
        return False
    if event == "c_return":
        return _is_users(frame)
    if event == "call":
        return _is_users(frame) or (frame.f_code.co_name in _ENTRIES and _is_operation(frame))
    return _is_operation(frame) and _ends_like_call(frame.f_code)


def _is_users(frame: FrameType) -> bool:
    return _is_users_file(frame.f_globals.get("__name__"), frame.f_globals.get("__file__"))


@lru_cache(maxsize=1024)
def _is_users_file(module: object, file: object) -> bool:
    # Generated code without a file, such as that of a named tuple, may be a library's.
    has_source = file is not None or module == "__main__"
    return has_source and is_users_module({"__name__": module, "__file__": file})


def _is_operation(frame: FrameType) -> bool:
    """Return whether the user's code has called a patch, or a function of `_OPERATIONS`."""
    module = str(frame.f_globals.get("__name__"))
    is_known = module in _OPERATIONS or module.startswith(_PATCHES)
    return is_known and frame.f_back is not None and _is_users(frame.f_back)


@lru_cache(maxsize=1024)
def _ends_like_call(code: CodeType) -> bool:
    """Return whether a function is more than a getter, or an imitation of an operator in C."""
    if code.co_name.startswith("_hash") or code.co_name.endswith("__"):
        return code.co_name == "__exit__"
    return any("CALL" in instruction.opname for instruction in dis.get_instructions(code))


def _may_spin(frame: FrameType) -> bool:
    return _is_users(frame) and _has_loop_without_calls(frame.f_code)


@lru_cache(maxsize=1024)
def _has_loop_without_calls(code: CodeType) -> bool:
    """Return whether a function has a ``while`` loop in which a profile function sees nothing."""
    latest = -1
    for instruction in dis.get_instructions(code):
        if any(word in instruction.opname for word in ("CALL", "FOR_ITER", "YIELD")):
            latest = instruction.offset
        elif "BACKWARD" in instruction.opname and instruction.argval > latest:
            return True
    return False


def _is_uninterrupted(frame: FrameType) -> bool:
    """Return whether no switch may happen within a call, however deep."""
    code = frame.f_code
    # The buffer around a raw stream holds a lock in C; `RawMethod` patches the streams of files.
    if code.co_qualname.startswith("RawMethod."):
        return True
    if code.co_name in {"readinto", "write"}:
        owner: Any = frame.f_globals.get(code.co_qualname.partition(".")[0])
        return io.RawIOBase in getattr(owner, "__mro__", ())
    return code.co_name in _UNINTERRUPTED or code.co_qualname in _UNINTERRUPTED
