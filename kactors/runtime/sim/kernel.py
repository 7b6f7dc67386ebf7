"""The simulation kernel: the event loop that runs all tasks of all hosts in virtual time.

Theory of operation
===================

The kernel takes the place of asyncio's or trio's loop, and implements the `Runtime` interface, with
trio's names: *nurseries* own tasks, and *cancel scopes* cancel blocks of code. It never waits for
real time. Every choice follows from the *seed*, so a run can be repeated exactly.

**Time** is an integer number of nanoseconds. *True time* is the kernel's own. Each simulated host
also has a *local* clock, which a fault can make run faster or slower. Once that has happened
(``skewed``), durations are converted between the two.

**Events** are lists ``[true_ns, tie, sequence, callback, argument]``. The loop takes the earliest,
moves the time there, and calls ``callback(argument)``. ``tie`` is the time XOR a random key of the
task that has scheduled the event. So the order of simultaneous events depends on the seed, but
those of one task keep their order, by ``sequence``. The base class `EventQueue` stores the events:
those before ``horizon_ns`` in a heap, and later ones in coarse time slots. A cancelled ("called
off") event stays there, with None as its callback.

**Tasks** are coroutines. A *step* runs one until it yields. A function that waits first arranges
for the wake-up and then yields, so the kernel never interprets what was yielded. The task is then
*parked* on a timer or on a *waiter* (a one-shot future). Tasks that are woken at the present
instant are collected in ``ready``, and run as one *batch*, in an order that follows from the seed.

With the *timing* ``ideal``, all ready tasks run before the next event. With the others, the seed
may let events in between two batches, as on a busy machine; see `kactors.runtime.sim.timing`.

This is the innermost loop of every simulation, so several methods repeat code to save a call.
"""

from __future__ import annotations

import sys
import types
from collections.abc import Awaitable, Callable, Generator
from functools import partial
from heapq import heappop, heappush
from math import floor
from typing import Any
lazy import asyncio

from kactors.interpreter.garbage import rare_collections
from kactors.runtime.batch import Batch
from kactors.runtime.clock import NANOSECONDS, first_ns_at
from kactors.runtime.frames import awaiting, is_users
from kactors.runtime.interface import current
from kactors.runtime.sim.cancel import NEVER, NEVER_SECONDS, SimCancelScope
from kactors.runtime.sim.coroutine_cleanup import clean_up, close_generator
from kactors.runtime.sim.errors import Cancelled, LivelockError, SimulationError
from kactors.runtime.sim.event_queue import SPLIT_FROM, EventQueue
from kactors.runtime.sim.nursery import RUN_ENDS, Owner, SimNursery
from kactors.runtime.sim.one_core import leave_core
from kactors.runtime.sim.task import ARGUMENT, CALLBACK, TIE_FACTOR, TIE_MASK, TRUE_NS, Entry, Task
from kactors.runtime.sim.timing import TimingName
from kactors.runtime.sim.unhandled import UnhandledErrors
from kactors.runtime.sim.user_tasks import USER_HOST, UserNursery
from kactors.runtime.sim.waiter import SimWaiter
from kactors.runtime.sim.watchdog import watchdog
lazy from kactors.runtime.sim.host import SimHost


class _Halt(BaseException):
    """Raised by `Kernel.halt` to leave the event loop."""


class Kernel(EventQueue):
    """Runs tasks and events in virtual time; implements `Runtime` for the simulated world.

    Args:
        seed: determines the order of simultaneous events, and all random streams.
        timing: the kinds of races that the seed may explore; see `Timing.name`.
        steps_at_one_instant_max: the maximum number of task steps before virtual time must advance.
        step_seconds_max: the maximum CPU time of one task step.

    Attributes:
        batch: postpones work that several events have in common (`kactors.runtime.batch`). It is
            unrelated to the batches of ready tasks.
        unhandled: the errors that programs have not handled.
        steps: the number of executed steps of ready tasks, without those started by timers.
        ready: the tasks to run next, at the current time.
        awaited: the task whose end stops the run.
        on_return: called at the end of each `run`.
        cancel_scope: creates a cancel scope, see `kactors.runtime.cancel_scope`.
        waiter: creates a waiter, see `kactors.runtime.waiter`.
        strict_hosts: whether Python programs on the hosts see two more details of real machines:
            their clock advances with each reading, and their loopback connections have no latency.
            It is always off with the timings ``ideal`` and ``varied``.
        read_ns: the latest true time that such a reading has returned; it may be after ``now_ns``.
    """

    def __init__(
        self,
        seed: int = 0,
        *,
        timing: TimingName = "ideal",
        steps_at_one_instant_max: int = 1_000_000,
        step_seconds_max: float = 30.0,
        strict_hosts: bool = True,
    ) -> None:
        super().__init__(seed, timing)
        self.batch = Batch()
        self.unhandled = UnhandledErrors()
        has_exact_times = timing in {"ideal", "varied"}
        self.strict_hosts = strict_hosts and not has_exact_times
        self.read_ns = 0
        self.steps = 0
        self.ready: list[Task] = []
        self.awaited: Task | None = None
        self._last_in_batch: Task | None = None  # the last task of the running batch, if any
        self._until_ns = NEVER  # the end of the present `run`
        self._may_skip = False  # whether `skip_wait` is allowed: `run` has no `stop` to check
        # The sequence number of the timer that `skip_wait` has left out, until `_loop` has noticed.
        self._skipped_sequence = 0
        self.on_return: Callable[[], None] | None = None
        self._keeps_order = False  # whether the next batch runs first in, first out
        # The number of batches that were sorted at the instant `_round_at_ns`. It varies the order
        # from one batch to the next.
        self._round = 0
        self._round_at_ns = 0
        self._step = self.step  # bound once: every timer refers to it
        # Partials instead of methods: these are called for nearly every wait, and save a frame.
        self.cancel_scope = partial(SimCancelScope, self)
        self.waiter = partial(SimWaiter, self)
        self._steps_at_one_instant_max = steps_at_one_instant_max
        self._step_seconds_max = step_seconds_max

    # -- tasks --------------------------------------------------------------------------

    def running(self) -> Task:
        """Return the running task.

        Raises:
            SimulationError: no task is running, because the caller is a callback.
        """
        task = self.task
        if task is None:
            raise SimulationError("only a task can await: start one with a host's `spawn`")
        return task

    def spawn(
        self, coroutine: Any, name: str, host: SimHost, scope: SimCancelScope, owner: Owner
    ) -> Task:
        """Create a task for ``coroutine``, which first runs at the current time.

        Args:
            scope: the cancel scope in which the task begins.
            owner: is told when the task ends; usually its nursery.

        Raises:
            TypeError: ``coroutine`` is not a coroutine.
        """
        try:
            task = Task(coroutine, name, host, scope, owner, host.next_tie_key(name))
        except AttributeError:  # It has no method `send`.
            message = f"{name} returned {coroutine!r}: a task has to be an async function"
            raise TypeError(message) from None
        host.tasks[task] = None  # Dictionaries serve as sets with a reproducible order.
        if scope.members is not None:
            scope.members[task] = None
        self.ready.append(task)
        return task

    def cancel_task(self, task: Task) -> None:
        """Raise `Cancelled` in a task if it is suspended; otherwise do nothing."""
        if task.parked:
            if task.waiter is not None:
                task.waiter.give_up()
            task.unpark()
            # Not thrown here: the task would run inside the step of the one that cancels it.
            task.throw_when_resumed(Cancelled())
            self.ready.append(task)

    def step(self, task: Task) -> None:
        """Run a task until it yields or ends; also called by the timer of a sleep."""
        task.entry = None
        if task.stopped:
            # A paused host keeps the task until it resumes, so pausing need not touch the queue.
            task.host.hold(task)
            return
        self.task = task
        try:
            task.send(None)
        except StopIteration as stop:
            self._finish_task(task, stop.value, None)
        # Exceptions such as `KeyboardInterrupt` end the whole run. They are not passed to the
        # owner, because a nursery would wrap them in a group, and wait for its other tasks first.
        except RUN_ENDS as exc:
            task.failure = exc
            if task is self.awaited:
                self.awaited = None  # the error ends the run, not the end of the task
            self._finish_task(task, None, None)
            raise
        except BaseException as exc:  # noqa: BLE001 - whatever a task raises goes to its owner
            self._finish_task(task, None, exc)
        finally:
            self.task = None

    def after_local(self, task: Task, local_ns: int) -> Entry:
        """Schedule the timeout of a wait: wake ``task`` after ``local_ns`` of its host's clock."""
        now = self.now_ns
        true_ns = now + local_ns
        # Zero is not converted: a slow clock shows the same value for several nanoseconds, so the
        # result could lie in the past.
        if self.skewed and local_ns:
            clock = task.host.clock
            true_ns = clock.true_ns_of(clock.local_ns(now) + local_ns)
        self.sequence = sequence = self.sequence + 1
        entry = [true_ns, true_ns ^ task.tie_key, sequence, self._step_after_timeout, task]
        if true_ns < self.horizon_ns:
            heappush(self._heap, entry)
        else:
            self._postpone(entry)
        return entry

    def skip_wait(self, seconds: float) -> bool:
        """Advance the time for the running task if nothing else would happen; return whether so.

        The run goes on exactly as if the task had waited until a timeout. But the task need not
        yield, which is expensive if it runs the thread of a simulated program.
        """
        task, last = self.task, self._last_in_batch
        # No other task may be ready, neither for the next batch nor in the rest of this one.
        if self.ready or task is None or not (last is None or last is task):
            return False
        if not (self._may_skip and 0.0 < seconds < NEVER_SECONDS):
            return False
        true_ns = self.now_ns + (floor(seconds * 1e9 + 0.5) or 1)  # rounded as in `sleep`
        if self.skewed:
            clock = task.host.clock
            true_ns = clock.true_ns_of(clock.local_ns(self.now_ns) + true_ns - self.now_ns)
        if task.stopped or task.scope.cancelled:
            return False
        if not (self.now_ns < true_ns <= self._until_ns and self._is_next(true_ns)):
            return False
        self.now_ns = true_ns
        # The timer would have used a sequence number, and later events must get the same ones.
        self._skipped_sequence = self.sequence = self.sequence + 1
        return True

    def _step_after_timeout(self, task: Task) -> None:
        """Run a task whose wait has timed out."""
        task.entry = None
        task.unpark()
        self.step(task)

    def _finish_task(self, task: Task, value: Any, error: BaseException | None) -> None:
        if not task.done:
            task.done = True
            task.value = value
            task.host.tasks.pop(task, None)
            task.owner.child_done(task, error)

    # -- the loop -----------------------------------------------------------------------

    def run(self, until_ns: int = NEVER, stop: Callable[[], bool] | None = None) -> bool:
        """Run until the true time ``until_ns``, until ``stop()``, or until no event is left.

        ``stop`` is called between events. If ``until_ns`` is reached, the clock is set to it.

        Returns:
            Whether ``stop()`` or ``until_ns`` has ended the run, and not a lack of events.

        Raises:
            BaseException: the exception of a task that belongs to no nursery.
            LivelockError: virtual time did not advance for too many steps.
            NeverAwaitsError: one step of a task took too long.
        """
        assert self.task is None, "a simulation cannot be run from within itself"
        self._until_ns = until_ns
        self._may_skip = stop is None
        self._skipped_sequence = 0
        self._check_pages()  # for speed only: moves new memory to huge pages
        before = current.use(self)
        hooks = sys.get_asyncgen_hooks()
        # Inside trio or asyncio, their hooks would finalize our generators on their own loop.
        sys.set_asyncgen_hooks(firstiter=None, finalizer=partial(close_generator, self))
        try:
            # Garbage is collected less often, for speed. The watchdog ends an endless step.
            with rare_collections(), watchdog(self, self._step_seconds_max):
                return self._loop(until_ns, stop)
        except _Halt:
            return True
        finally:
            sys.set_asyncgen_hooks(*hooks)
            current.use(before)
            leave_core()  # The process may have been pinned to one CPU for this run.
            if self.on_return is not None:
                self.on_return()

    def halt(self) -> None:
        """Stop `run` immediately, from within; other events at the current time remain queued."""
        raise _Halt

    def close(self) -> None:
        """Discard all events, and close the coroutines of killed tasks."""
        self._merge()  # moves the events of all time slots to the heap
        events = tuple(self._heap)
        self._heap.clear()
        self.ready.clear()
        for _, _, _, callback, argument in events:
            if callback is clean_up:
                clean_up(argument)

    def _loop(  # noqa: PLR0912 - a helper would cost a call for each event
        self, until_ns: int, stop: Callable[[], bool] | None
    ) -> bool:
        """Run events until ``until_ns``, or until ``stop`` returns True."""
        heap = self._heap
        now_ns = self.now_ns
        work_at_instant = 0  # the steps and events since the time last moved; detects a livelock
        work_max = self._steps_at_one_instant_max
        timing = self.timing
        # A turn is one batch or one event. Events with a higher sequence number than this are
        # effects of the latest turn, and must not overtake the tasks that it has woken.
        sequence_before_turn = 0
        while True:
            if self._skipped_sequence:  # `skip_wait` has moved the time during the latest step.
                now_ns = self.now_ns
                work_at_instant = 0
                sequence_before_turn = self._skipped_sequence
                self._skipped_sequence = 0
            if stop is not None and stop():
                return True
            # Ideally, ready tasks come before events, also of this instant: a chain of wake-ups is
            # complete before the next message is delivered.
            if not self.ready:
                sequence_before_turn = self.sequence
            elif timing.intensity and self._next_falls_into_turn(
                sequence_before_turn, work_at_instant, until_ns
            ):
                # The seed lets the next event come first. The batch after it is not reordered, so
                # that handlers begin in the order of their messages.
                self._keeps_order = True
            else:
                sequence_before_turn = self.sequence
                work_at_instant += self._run_batch()
                if work_at_instant > work_max:
                    self._raise_livelock(work_at_instant)
                continue
            if not heap and not self._refill():
                return False
            entry = heappop(heap)
            at_ns, _, _, callback, argument = entry
            if callback is None:  # The event was cancelled.
                self.called_off -= 1
                continue
            if at_ns != now_ns:
                if at_ns > until_ns:
                    # Popped and pushed back, once for each run, which saves a look at the heap for
                    # each event.
                    heappush(heap, entry)
                    self.now_ns = until_ns
                    return True
                self.now_ns = now_ns = at_ns
                work_at_instant = 0
                if len(heap) > SPLIT_FROM and self.horizon_ns == NEVER:
                    self._split()  # keeps the heap small, by moving later events to time slots
            else:
                work_at_instant += 1
                if work_at_instant > work_max:
                    self._raise_livelock(work_at_instant, argument)
            callback(argument)

    def _run_batch(self) -> int:
        """Run all ready tasks once, in an order determined by the seed; return their number."""
        # Tasks that this batch wakes go into the next one, so that none can starve the others.
        batch = self.ready
        self.ready = []
        self.steps += len(batch)
        if self._keeps_order:
            self._keeps_order = False
        elif len(batch) > 1:
            if self._round_at_ns != self.now_ns:
                self._round_at_ns, self._round = self.now_ns, 0
            self._round += 1
            # Sorted by keys, not shuffled with a random stream: one more task on another host must
            # not change the order of any two others. Otherwise a failure would disappear when
            # unrelated parts are removed from a test in order to minimize it (ADR 3).
            salt = (self.now_ns + self._round) * TIE_FACTOR & TIE_MASK
            batch.sort(key=lambda task: salt ^ task.tie_key)
        step = self.step
        done = 0
        self._last_in_batch = batch[-1]
        try:
            for task in batch:
                done += 1
                step(task)
        except BaseException:
            # The run may continue after `halt` or an error, and must not lose the rest of the
            # batch.
            self.ready[:0] = batch[done:]
            raise
        finally:
            self._last_in_batch = None
        return done

    def quiet_until_ns(self) -> int:
        """Return the time of the next event that is independent of the running task.

        Code outside of the simulation, such as a traced process, can run until then without
        interruption.
        """
        last = self._last_in_batch
        if self.ready or not (last is None or last is self.task):
            return self.now_ns
        heap = self._heap
        while (heap or self._refill()) and heap[0][CALLBACK] is None:  # it was called off
            heappop(heap)
            self.called_off -= 1
        return min(heap[0][TRUE_NS] if heap else NEVER, self._until_ns)

    def work_done(self) -> int:
        """Return a counter that increases with every task step and every scheduled event."""
        return self.steps + self.sequence

    def _raise_livelock(self, work_at_instant: int, due: object = None) -> None:
        """Raise `LivelockError`, naming a task that is still busy; ``due`` may be one."""
        due_now = (entry[ARGUMENT] for entry in self._heap if entry[TRUE_NS] == self.now_ns)
        tasks = [task for task in (*self.ready, due, *due_now) if isinstance(task, Task)]
        # Tasks that are in the user's own code come first, because they are the likely cause.
        tasks.sort(key=lambda task: not any(map(is_users, awaiting(task.coroutine))))
        name = f"{tasks[0]!r} at {tasks[0].where()}" if tasks else "a task"
        raise LivelockError(self.now_ns, work_at_instant, name, tasks[0].host.name if tasks else "")

    # -- the interface ------------------------------------------------------------------

    @types.coroutine
    def sleep(self, seconds: float) -> Generator[None]:
        """Wait for ``seconds`` of the host's monotonic time."""
        task = self.task or self.running()  # The call is only made in order to raise its error.
        if task.scope.cancelled:
            raise Cancelled
        if task.is_in_program:
            yield from _sleep_in_program(seconds)
            return
        # The rare cases: forever, negative, NaN (for which `not >` is true) and zero.
        if seconds >= NEVER_SECONDS or not seconds > 0.0:
            if seconds >= NEVER_SECONDS:
                yield from SimWaiter(self).wait()  # Nothing wakes it, so it ends only by raising.
            if seconds != 0.0:
                raise ValueError(f"a sleep takes a number of seconds from 0 on, not {seconds!r}")
            # With races, `sleep(0)` must take exactly one turn, as in a real loop. As a timer it
            # could be delayed for many turns.
            if self.timing.intensity:
                self._keeps_order = True  # the tasks that are ready run first, as in asyncio
                yield from self.checkpoint()
                return
        # This rounds with `floor`, because `int` would take three times as long. Any positive sleep
        # takes at least a nanosecond, or a loop that sleeps for the time left until a deadline
        # could repeat forever.
        true_ns = self.now_ns + (floor(seconds * 1e9 + 0.5) or (1 if seconds else 0))
        if self.skewed and seconds:
            clock = task.host.clock
            elapsed = true_ns - self.now_ns
            true_ns = clock.true_ns_of(clock.local_ns(self.now_ns) + elapsed)
        self.sequence = sequence = self.sequence + 1
        # `call_at`, written out: sleeps are the most frequent events.
        task.entry = entry = [
            true_ns,
            true_ns ^ task.tie_key,
            sequence,
            self._step,
            task,
        ]
        if true_ns < self.horizon_ns:
            heappush(self._heap, entry)
        else:
            self._postpone(entry)
        yield

    @types.coroutine
    def sleep_until(self, deadline: float) -> Generator[None]:
        """Wait until the host's monotonic clock shows ``deadline``, in seconds."""
        task = self.running()
        if task.scope.cancelled:
            raise Cancelled
        if task.is_in_program:
            # With NaN as its first argument, `max` returns it, and so it is refused.
            yield from _sleep_in_program(max(deadline - self.current_time(), 0.0))
            return
        if not deadline < NEVER_SECONDS:  # forever, or NaN
            if deadline >= NEVER_SECONDS:
                yield from SimWaiter(self).wait()
            raise ValueError(f"a deadline is a number of seconds, not {deadline!r}")
        due_ns = first_ns_at(deadline) if deadline > 0.0 else 0
        if self.skewed:
            due_ns = task.host.clock.true_ns_of(due_ns)
        task.entry = self.call_at(due_ns, self._step, task)
        yield

    def sleep_forever(self) -> Awaitable[None]:
        """Wait until cancelled."""
        return SimWaiter(self).wait()

    @types.coroutine
    def checkpoint(self) -> Generator[None]:
        """Let other tasks run at the current time, and check for cancellation."""
        task = self.running()
        if task.scope.cancelled:
            raise Cancelled
        self.ready.append(task)
        yield
        if task.scope.cancelled:
            raise Cancelled

    async def checkpoint_if_cancelled(self) -> None:
        """Raise if the task is cancelled; otherwise continue without running other tasks."""
        if self.running().scope.cancelled:
            raise Cancelled

    @types.coroutine
    def cancel_shielded_checkpoint(self) -> Generator[None]:
        """Let other tasks run at the current time, without checking for cancellation."""
        task = self.running()
        if task.done:  # a crashed host's cleanup code does not wait, shielded or not
            raise Cancelled
        self.ready.append(task)
        yield

    @types.coroutine
    def park_shielded(self) -> Generator[None]:
        """Wait until the task is added to ``ready``, even if it is cancelled."""
        yield

    def current_time_ns(self) -> int:
        """Return the monotonic time of the running task's host; outside of tasks, true time."""
        task, now_ns = self.task, self.now_ns
        return task.host.clock.local_ns(now_ns) if self.skewed and task is not None else now_ns

    def current_time(self) -> float:
        """Return `current_time_ns` in seconds."""
        # Written out: a cluster asks for the time more often than it sends messages.
        task, now_ns = self.task, self.now_ns
        if self.skewed and task is not None:
            now_ns = task.host.clock.local_ns(now_ns)
        return now_ns / NANOSECONDS

    def current_effective_deadline(self) -> float:
        """Return the earliest deadline that applies to the running task, in seconds."""
        return self.running().scope.effective_deadline()

    def current_host(self) -> SimHost:
        """Return the running task's host."""
        return self.running().host

    def open_nursery(self) -> SimNursery:
        """Return a new nursery."""
        return SimNursery(self) if USER_HOST.get() is None else UserNursery(self)

    def waiting(self, nursery: Any) -> tuple[str, ...]:
        """Return where the child tasks of a nursery are suspended, one line each, oldest first."""
        return tuple(f"{task.name} at {task.where()}" for task in nursery.members)

    def cancelled_class(self) -> type[BaseException]:
        """Return `Cancelled`."""
        return Cancelled


@types.coroutine
def _sleep_in_program(seconds: float) -> Generator[Any]:
    """Sleep in a task of a program's own asyncio loop.

    That loop would take the kernel's bare ``yield`` for ``sleep(0)``, and let no time pass.
    """
    if not seconds >= 0.0:
        raise ValueError(f"a sleep takes a number of seconds from 0 on, not {seconds!r}")
    yield from asyncio.sleep(seconds).__await__()
