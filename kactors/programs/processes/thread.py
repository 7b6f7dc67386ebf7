"""A thread of a simulated Python program: blocking code that waits in virtual time.

Theory of operation
===================

kactors runs unmodified Python programs on simulated hosts, all in one real thread. The simulation's
event loop (the *kernel*) can only run coroutines, called *tasks*. So each thread of a program has
two sides, which are the two halves of `ProgramThread`:

* The *code's side* is a greenlet, a call stack of its own that can be suspended anywhere. It runs
  the program. Patched functions such as `time.sleep` and `Lock.acquire`, and the selector of its
  asyncio loop, call `ProgramThread.wait` or `ProgramThread.sleep`, which switch to the task.
* The *task's side*, `ProgramThread.run`, then waits in virtual time, and switches back.

So whatever affects a task of the host also affects the program: a crash, a pause, a clock that
drifts. Global state of Python that belongs to a process or a thread is replaced at each switch. If
nothing else in the simulation happens during a wait, the thread advances the time without a switch.

Computing takes no virtual time, so a loop that polls the clock would never end.
`ProgramThread.ask_time` counts the readings, and lets some time pass after many of them.

A thread is killed by *unwinding* it: `GreenletExit` is raised where it waits. If its code keeps
catching that, the thread is *abandoned*, and is never switched to again.

Two other parts of a process appear here. Its *preemption* (`kactors.programs.processes.preemption`)
also switches between threads where they do not wait, in order to find races. Its *observer* is an
optional test harness that checks the program's state whenever a thread waits.
"""

from __future__ import annotations

import asyncio
import signal
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, Final, NoReturn, TypeGuard

from greenlet import GreenletExit, getcurrent, greenlet

from kactors.programs.current import current
from kactors.programs.processes.blocked import watch
from kactors.programs.processes.clock import SLACK_NS, lead_ns, read_ns
from kactors.runtime import Waiter, sleep, waiter
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import awaiting, calling, is_from_below_python, raising_module
from kactors.runtime.sim.watchdog import Interrupter
lazy from kactors.programs.patches.locks import ProgramLock
lazy from kactors.programs.processes.process import Process

_NO_HOOKS: Any = (None, None)
_NO_SIGNALS: Final[frozenset[int]] = frozenset()
_READINGS_MAX: Final = 10_000
"""The number of clock readings at one instant after which a thread has to let time pass."""
_READINGS_PER_EMPTY_SLEEP: Final = 10
"""A ``sleep(0)`` counts as this many further readings."""
_UNWINDINGS_MAX: Final = 1000
"""A killed thread that has caught `GreenletExit` this many times is abandoned."""
_ABANDONED: Final[list[greenlet]] = []
"""The greenlets of abandoned threads. They and their worlds stay in memory, because the garbage
collector would resume them with another `GreenletExit`.
"""
_SLOWDOWN_MAX: Final = 256
"""The largest factor by which readings become slower while a thread keeps polling the clock."""
_READING_SECONDS: Final = 0.000_000_1
"""The virtual time that is charged for one reading of the clock."""
_OVERSLEEP_SECONDS: Final = 0.000_001
"""The time by which a thread of a process with an observer oversleeps, as every real one does.

Otherwise ``time() > deadline`` would be false after a wait for that deadline, and the program would
spin. An event loop adds a delay of its own.
"""

Running = tuple["asyncio.AbstractEventLoop | None", "asyncio.Task[Any] | None"]
"""The running event loop, and its current task."""


def swap_running(loop: asyncio.AbstractEventLoop | None, task: asyncio.Task[Any] | None) -> Running:
    """Make a loop and its task the running ones; return those that were.

    Python keeps the current task for each real thread, which all simulated threads share.
    """
    loop_before, task_before = asyncio._get_running_loop(), None
    tasks: Any = asyncio.tasks
    if loop_before is not None:
        task_before = tasks._swap_current_task(loop_before, None)
    asyncio._set_running_loop(loop)
    if task is not None:
        tasks._swap_current_task(loop, task)
    return loop_before, task_before


def _is_ctrl_c(error: BaseException | None) -> TypeGuard[KeyboardInterrupt]:
    """Return whether an exception stems from a real signal, and not from a program's ``raise``."""
    return isinstance(error, KeyboardInterrupt) and (
        is_from_below_python(error)
        # The signal handlers of these two raise it from Python code.
        or raising_module(error).startswith(("kactors.", "trio."))
        or _is_ctrl_c(error.__context__)
    )


class ProgramThread:
    """A simulated thread, which runs ``function()`` for a process.

    Attributes:
        process: the process that it belongs to.
        error: the exception that the function raised.
        python: the `threading.Thread`, if there is one.
        number: identifies it in the process; that of the main thread is the process's.
        blocked: the signals that it blocks.
        awaited: the signals for which it waits in `signal.sigwait`.
        handled: the number of signals with a handler that were delivered to it.
        wanted: the lock for which it waits.
        gives_up: whether that wait has a timeout.
        nap: a unique object for the present `sleep`, or `wait_until` with a timeout; else None. By
            it, a harness can tell whether the thread is still in the same wait.
        until: the end of that wait, in seconds of the host's monotonic time.
    """

    def __init__(self, process: Process, function: Callable[[], Any], python: Any = None) -> None:
        self.process = process
        self.python = python
        self.number = process.next_thread()
        self._joining: list[ProgramThread] = []  # the threads that wait for the end of this one
        self.error: BaseException | None = None
        self._function = function
        self._greenlet = greenlet(self._run_function)
        # The greenlet to resume. It differs if the program waits inside a greenlet of its own.
        self._innermost = self._greenlet
        self._waiter: Waiter[None] | None = None  # the one-shot future for which the task waits
        self._woken = False  # whether `wake` was called, and no wait has consumed that yet
        self._ignores_wake = False  # true in a `sleep`, which only `interrupt` ends early
        self._clock_readings = 0  # since the time last moved
        self._busy_rounds = 0  # the number of times in a row that `ask_time` had to sleep
        self._interruptions = 0
        self._unwindings = 0
        self.handled = 0
        self.blocked = self.awaited = _NO_SIGNALS
        self._code_has_ended = False  # set slightly before the greenlet is dead
        self._is_abandoned = False
        self.until = 0.0
        self.nap: object = None
        self.wanted: ProgramLock | None = None
        self.gives_up = False
        # The thread's own values of two global states, while it is switched out.
        self._running: Running = (None, None)
        self._asyncgen_hooks = _NO_HOOKS
        # The latest wait: its limit in seconds, its start, and by how much it may end early.
        self._timeout: float | None = 0.0
        self._since_ns = 0
        self._slack_ns = 0
        self._is_ahead = False  # whether `run_ahead` has already run the code up to that wait

    def _run_function(self) -> None:
        """Run the thread's function; this is the body of the greenlet."""
        try:
            if self.process.preemption.has_threads:
                self.process.preemption.consider()  # may plan a switch to another thread
            self._function()
            if not self.process.dead:
                self.show()
        except GreenletExit:
            pass
        except BaseException as error:  # noqa: BLE001 - whoever waits for the result decides
            self.error = error
        finally:
            self._code_has_ended = True
            self.process.preemption.stop()
            for thread in self._joining:
                thread.wake()

    @property
    def is_main(self) -> bool:
        """True for the first thread of a process, which calls the handlers of signals."""
        return self.number == self.process.number

    @property
    def waits_since_ns(self) -> int:
        """The host's monotonic time at which its latest wait has begun."""
        return self._since_ns

    @property
    def ended(self) -> bool:
        """True if the code has ended."""
        return self._code_has_ended

    @property
    def is_woken(self) -> bool:
        """True if `wake` has ended its wait."""
        return self._woken and not self._ignores_wake and not self._code_has_ended

    @property
    def can_run(self) -> bool:
        """True if it has no reason to wait any longer."""
        if self._code_has_ended or self._timeout is None:
            return self.is_woken
        waited_ns = self.process.host.clock.monotonic_ns() - self._since_ns + self._slack_ns
        # Half a nanosecond allows for the rounding of the timeout.
        is_due = not self._timeout or 0 < waited_ns > self._timeout * NANOSECONDS - 0.5
        return is_due or self.is_woken

    def is_running_in(self, process: Process) -> bool:
        """Return whether the caller is the code of this thread, and it belongs to a process."""
        return (
            self.process is process and self._greenlet is getcurrent() and not self._code_has_ended
        )

    def join(self, thread: ProgramThread, timeout: float) -> None:
        """Wait in another thread until this one ends; forever if ``timeout`` is negative."""
        self._joining.append(thread)
        try:
            thread.wait_until(lambda: self._code_has_ended, timeout)
        finally:
            self._joining.remove(thread)

    # -- the task's side -----------------------------------------------------------------

    async def run(self) -> None:
        """Run the code until it returns; kill it if this coroutine is cancelled or closed."""
        process, preemption = self.process, self.process.preemption
        try:
            while not self._is_finished():
                # The thread must not run while its process is stopped (SIGSTOP), while another
                # thread is in `hold_process`, or after the main thread has ended.
                if (
                    process.signals.stopped
                    or process.holder not in (None, self)
                    or (preemption.has_ended and not process.dead)
                ):
                    self._waiter = waiter()
                    await self._waiter.wait()
                    continue
                seconds = self._next_wait()
                # An exception that ends the whole run, such as that of the watchdog for endless
                # loops, is raised in the program's code, which may have caught it.
                if Interrupter.pending is not None:
                    raise Interrupter.pending
                if self._is_finished() or process.dead:
                    break
                if self._ignores_wake and not seconds:
                    await sleep(0.0)
                elif self._ignores_wake or not self._woken:
                    self._waiter = waiter()
                    if seconds is None:
                        await self._waiter.wait()
                    else:
                        await self._waiter.wait_for(seconds, None)
                    self._waiter = None
        finally:
            self._waiter = None
            if not self._is_finished():
                process.kill()
        if self.error is not None and self.ends_the_run(self.error):
            raise self.error

    def _next_wait(self) -> float | None:
        """Run the code until it waits; return for how many seconds, or ``None`` for no limit."""
        if not self._is_ahead:
            self._switch()
            if self.process.preemption.has_threads:
                self.process.preemption.finish_round(self)
        self._is_ahead = False
        return self._timeout

    def run_ahead(self) -> None:
        """Run the code from any task until it waits, and leave that wait to its own task.

        Preemption uses this to interleave several threads within one step of the kernel.
        """
        self._is_ahead = True
        self._switch()
        if self._waiter is not None:
            self._waiter.wake(None)

    def ends_the_run(self, error: BaseException) -> bool:
        """Return whether an exception is meant for the simulation, and not for the program."""
        return error is Interrupter.pending or (
            _is_ctrl_c(error) and signal.SIGINT not in self.process.received
        )

    def _is_finished(self) -> bool:
        """Return whether the greenlet will never run again."""
        return self._greenlet.dead or self._is_abandoned

    def kill(self) -> None:
        """Unwind the thread by raising an exception where it waits, after its process has died."""
        # If the program waits in a greenlet of its own, `_switch` unwinds the thread's greenlet
        # first. That one would otherwise take the end of the inner one for a normal return.
        while not (self._is_abandoned or (self._is_finished() and self._innermost.dead)):
            self._switch(GreenletExit())
        self.interrupt()

    def _switch(self, error: BaseException | None = None) -> None:
        """Install the thread's global state, run its code until it waits, and restore the state.

        Args:
            error: an exception to raise in the code, instead of resuming it normally.
        """
        process = self.process
        outside = current.thread
        if outside is None:
            watch()  # detects code that blocks the real thread, in a call that is not simulated
        hooks = sys.get_asyncgen_hooks()
        outer_globals = process.globals.enter()
        current.thread = self
        current.turn += 1
        running = swap_running(*self._running)
        sys.set_asyncgen_hooks(*self._asyncgen_hooks)
        self._greenlet.parent = getcurrent()
        # One thread may switch to another within the same task, which is then marked already.
        task = process.host.kernel.task
        marked = None if task is None or task.is_in_program else task
        if marked is not None:
            marked.is_in_program = True
        try:
            if error is None:
                self._innermost.switch()
            elif self._is_finished():
                self._innermost.throw(error)
            else:
                self._greenlet.throw(error)
        finally:
            if marked is not None:
                marked.is_in_program = False
            self._running = swap_running(*running)
            self._asyncgen_hooks = sys.get_asyncgen_hooks()
            sys.set_asyncgen_hooks(*hooks)
            current.thread = outside
            process.globals.leave(outer_globals)

    @property
    def frame(self) -> FrameType | None:
        """The innermost frame of the code, while it waits."""
        frame: FrameType | None = self._innermost.gr_frame
        return frame

    def waiting_stacks(self, name: str) -> Iterator[tuple[str, list[FrameType]]]:
        """Yield where the thread waits, and each task of its loop, for the report of a deadlock."""
        yield name, calling(self.frame)
        if (loop := self._running[0]) is not None:
            for task in sorted(asyncio.all_tasks(loop), key=hash):
                yield task.get_name(), list(awaiting(task.get_coro()))

    # -- the code's side -----------------------------------------------------------------

    def wait(self, seconds: float | None) -> None:
        """Wait until `wake` is called, or until the timeout."""
        self._switch_to_scheduler(seconds, ignores_wake=False)
        self._woken = False

    def wait_until(self, condition: Callable[[], bool], timeout: float) -> bool:
        """Wait until ``condition()`` holds, checked after each `wake`; return whether it does.

        Args:
            condition: the test. It may have an effect when it succeeds, such as acquiring a lock.
            timeout: the maximum time in seconds; negative for no limit.
        """
        deadline = None if timeout < 0 else self.process.monotonic() + timeout
        if deadline is not None:
            self.until, self.nap = deadline, object()
        try:
            while not condition():
                left = None if deadline is None else deadline - self.process.monotonic()
                if left is not None and left <= 0:
                    return False
                self.wait(left)
            return True
        finally:
            self.nap = None

    def sleep(self, seconds: float) -> None:
        """Let virtual time pass."""
        if not seconds:  # a loop that only gives way must not stop the time
            self._clock_readings += _READINGS_PER_EMPTY_SLEEP
            self.ask_time()
        until = self.process.monotonic() + seconds
        try:
            while True:
                self.until = until
                self.nap = object()
                interruptions_before = self._interruptions
                self._switch_to_scheduler(seconds, ignores_wake=True)
                seconds = until - self.process.monotonic()
                # After a signal handler has run, the sleep continues, as `time.sleep` does.
                if self._interruptions == interruptions_before or seconds <= 0:
                    break
        finally:
            self.nap = None

    def halt(self) -> None:
        """Wait to be unwound with the other threads, after this one has ended the process."""
        if current.thread is self and not self._is_finished():
            self.process.preemption.stop()
            self._switch_out()

    def unwind(self) -> NoReturn:
        """Raise in a thread of a dead process; never return if its code keeps catching that."""
        self._unwindings += 1
        if self._unwindings > _UNWINDINGS_MAX and self._greenlet:
            self._code_has_ended = self._is_abandoned = True
            self.process.preemption.stop()
            _ABANDONED.extend((self._greenlet, getcurrent()))
            self._switch_out()
        raise GreenletExit

    def show(self) -> None:
        """Let the observer look at the process, unless it would see a thread's work half done."""
        if self.process.observer is not None and not self.process.preemption.is_unsettled():
            self.process.observer.stepped()

    def give_way(self) -> None:
        """Let other threads run, for no time; a call of `wake` is kept for the next wait."""
        self._suspend(0.0, ignores_wake=True)

    def hold_process(self) -> None:
        """Wait for the shortest time, and let no other thread of the process run before this one.

        This gives a fault the chance to strike at this very place. The caller may hold a lock in C,
        such as that of a buffered file, which cannot tell simulated threads apart, so no other may
        run. The hold ends before signal handlers run, which may wait.
        """
        process = self.process
        process.preemption.stop()
        process.holder = self
        self._timeout = 1 / NANOSECONDS
        self._ignores_wake = True
        try:
            self._switch_out()
        finally:
            process.holder = None
            for other in process.threads:
                if other is not self:
                    other.interrupt()  # as SIGCONT does
        if process.dead:
            raise GreenletExit
        process.signals.handle(self)

    def _switch_out(self) -> None:
        """Return to the task, also from a greenlet of the program, as SQLAlchemy makes them."""
        parent = self._greenlet.parent
        assert parent is not None, "a greenlet that runs was switched to from another one"
        self._innermost = getcurrent()
        parent.switch()
        self._innermost = self._greenlet

    def _switch_to_scheduler(self, seconds: float | None, *, ignores_wake: bool) -> None:
        """Adjust the length of a wait to what a real machine would do, and then wait."""
        process = self.process
        if process.dead:
            self.unwind()
        if process.observer is not None:
            self.show()
            if seconds is not None:
                seconds = max(seconds, process.observer.timer_slack)
                if seconds and asyncio._get_running_loop() is None:
                    seconds += _OVERSLEEP_SECONDS
        if seconds and process.host.kernel.strict_hosts:
            # On a "strict" host, each reading of the clock advances it a little, ahead of the
            # kernel's time. The wait must begin at the latest reading, so that lead is added.
            read_ns(process.host)  # so that the next equal wait ends later
            self._slack_ns = SLACK_NS if process.preemption.has_threads else 0
            seconds += (lead_ns(process.host) + self._slack_ns) / NANOSECONDS
        if process.preemption.has_threads:
            process.preemption.waits(self)
        self._suspend(seconds, ignores_wake=ignores_wake)

    def _suspend(self, seconds: float | None, *, ignores_wake: bool) -> None:
        """Wait, and then handle what has happened meanwhile: a kill, or signals."""
        process = self.process
        self._timeout, self._ignores_wake = seconds, ignores_wake
        self._since_ns = before_ns = process.host.clock.monotonic_ns()
        if (
            seconds
            and (ignores_wake or not self._woken)
            and not (self._is_ahead or process.signals.stopped or Interrupter.pending)
            and process.host.kernel.skip_wait(seconds)
        ):
            current.turn += 1  # The time has passed without a switch, but it counts as one.
        else:
            self._switch_out()
        if process.dead:
            raise GreenletExit
        # Only a wait that took time resets the counts. Threads that pass work to each other until a
        # deadline wait often, but for no time, and would never reach that deadline.
        if process.host.clock.monotonic_ns() != before_ns:
            self._clock_readings = self._busy_rounds = 0
        process.signals.handle(self)
        if process.preemption.has_threads:
            process.preemption.consider()

    def ask_time(self) -> None:
        """Count a clock reading; after many at one instant, advance the time a little."""
        self._clock_readings += 1
        if self._clock_readings >= _READINGS_MAX and not self.process.dead:
            # The sleeps grow, or a loop that polls would need real hours for a timeout of a minute.
            rounds = self._busy_rounds + 1
            self.sleep(_READINGS_MAX * _READING_SECONDS * min(rounds, _SLOWDOWN_MAX))
            self._busy_rounds = rounds

    def clear_wake(self) -> None:
        """Discard earlier calls of `wake`; called before checking a condition."""
        self._woken = False

    def interrupt(self) -> None:
        """End the present wait, whatever it is for, so that signal handlers run."""
        self._interruptions += 1
        self._ignores_wake = False
        self.wake()

    def wake(self) -> None:
        """End the present wait, or the next one if the code is not waiting."""
        self._woken = True
        if self._waiter is not None and not self._ignores_wake:
            self._waiter.wake(None)
        if self.process.preemption.has_threads:
            self.process.preemption.woken(self)
