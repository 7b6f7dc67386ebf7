"""The simulation kernel: an event queue in virtual time, and the scheduler of tasks.

Theory of operation
===================

Time is an integer number of nanoseconds. An event is ``[true_ns, tie, sequence, callback,
argument]``; the loop takes the earliest, moves time there and calls it. A callback either
delivers something or steps a task: runs its coroutine until it yields. A primitive of the
interface arranges for the wake-up first and yields then, so the kernel never interprets what was
yielded. Tasks woken at this instant are collected in ``ready`` and run as one batch, in an
order that follows from the seed (see `TIE_MASK`). Ties between events of the heap are decided
the same way; events that one task schedules for one instant keep their order.

With ideal timing, all ready tasks run before the next event. Otherwise the seed may let events in
between two batches; see `kactors.runtime.sim.timing`.
"""

from __future__ import annotations

import sys
import types
from collections.abc import Awaitable, Callable, Generator
from functools import partial
from heapq import heappop, heappush
from math import floor
from typing import TYPE_CHECKING, Any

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

if TYPE_CHECKING:
    from kactors.runtime.sim.host import SimHost


class _Halt(BaseException):
    """Raised by `Kernel.halt` to leave the event loop."""


class Kernel(EventQueue):
    """Runs tasks and events in virtual time; implements `Runtime` for the simulated world.

    Args:
        seed: determines the order of simultaneous events, and all random streams.
        timing: see `Timing.name`.
        steps_at_one_instant_max: the maximum number of task steps before virtual time must advance.
        step_seconds_max: the maximum CPU time of one task step.

    Attributes:
        batch: see `kactors.runtime.batch`.
        unhandled: the errors that programs have not handled.
        steps: the number of executed steps of ready tasks, without those started by timers.
        ready: the tasks to run next, at the current time.
        awaited: the task whose end stops the run.
        on_return: called at the end of each `run`.
        cancel_scope: creates a cancel scope, see `kactors.runtime.cancel_scope`.
        waiter: creates a waiter, see `kactors.runtime.waiter`.
        strict_hosts: whether the clocks of Python programs advance with each reading, and their
            loopback takes no time. It needs a timing with stalls. Harnesses whose stored replays
            rely on the contrary pass False.
        read_ns: the true time that the latest of these readings has shown.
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
        self._last_in_batch: Task | None = None
        self._until_ns = NEVER
        self._may_skip = False  # no condition has to be checked between events
        self._skipped = 0  # the number of the event that the running step has last skipped
        self.on_return: Callable[[], None] | None = None
        self._keeps_order = False  # whether the next batch runs first in, first out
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

        Raises:
            TypeError: ``coroutine`` is not a coroutine.
        """
        try:
            task = Task(coroutine, name, host, scope, owner, host.next_tie_key(name))
        except AttributeError:
            wrong = f"{name} returned {coroutine!r}: a task has to be an async function"
            raise TypeError(wrong) from None
        host.tasks[task] = None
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
        # Not passed to the owner: a nursery would group an interrupt and wait for its other tasks
        # first.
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
        """Run ``task`` after ``local_ns`` of its host's monotonic time."""
        now = self.now_ns
        true_ns = now + local_ns
        if self.skewed and local_ns:  # a slow clock may have shown its present time before now
            clock = task.host.clock
            true_ns = clock.true_ns_of(clock.local_ns(now) + local_ns)
        self.sequence = sequence = self.sequence + 1
        entry = [true_ns, true_ns ^ task.tie_key, sequence, self._late, task]
        if true_ns < self.horizon_ns:
            heappush(self._heap, entry)
        else:
            self._postpone(entry)
        return entry

    def skip_wait(self, seconds: float) -> bool:
        """Advance the time for the running task if nothing else would happen; return whether so.

        The run goes on exactly as if the task had waited in vain for a waiter, but it need not
        yield, which is expensive for the thread of a program.
        """
        task, last = self.task, self._last_in_batch
        if self.ready or task is None or not (last is None or last is task):
            return False
        if not (self._may_skip and 0.0 < seconds < NEVER_SECONDS):
            return False
        true_ns = self.now_ns + (floor(seconds * 1e9 + 0.5) or 1)
        if self.skewed:
            clock = task.host.clock
            true_ns = clock.true_ns_of(clock.local_ns(self.now_ns) + true_ns - self.now_ns)
        if task.stopped or task.scope.cancelled:
            return False
        if not (self.now_ns < true_ns <= self._until_ns and self._is_next(true_ns)):
            return False
        self.now_ns = true_ns
        self._skipped = self.sequence = self.sequence + 1
        return True

    def _late(self, task: Task) -> None:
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
            BaseException: the exception of a root task.
            LivelockError: virtual time did not advance for too many steps.
            NeverAwaitsError: one step of a task took too long.
        """
        assert self.task is None, "a simulation cannot be run from within itself"
        self._until_ns, self._may_skip, self._skipped = until_ns, stop is None, 0
        self._check_pages()
        before = current.use(self)
        hooks = sys.get_asyncgen_hooks()
        # Inside trio or asyncio, their hooks would finalize our generators on their own loop.
        sys.set_asyncgen_hooks(firstiter=None, finalizer=partial(close_generator, self))
        try:
            with rare_collections(), watchdog(self, self._step_seconds_max):
                return self._loop(until_ns, stop)
        except _Halt:
            return True
        finally:
            sys.set_asyncgen_hooks(*hooks)
            current.use(before)
            leave_core()
            if self.on_return is not None:
                self.on_return()

    def halt(self) -> None:
        """Stop `run` immediately, from within; other events at the current time remain queued."""
        raise _Halt

    def close(self) -> None:
        """Discard all events, and close the coroutines of killed tasks."""
        self._merge()
        events, self._heap[:] = tuple(self._heap), ()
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
        repeated = 0  # what was done since time moved
        repeated_max = self._steps_at_one_instant_max
        timing, known = self.timing, 0  # the last event scheduled before the latest turn began
        while True:
            if self._skipped:
                now_ns, repeated, known, self._skipped = self.now_ns, 0, self._skipped, 0
            if stop is not None and stop():
                return True
            # Ideally, ready tasks come before events, also of this instant: a chain of wake-ups is
            # complete before the next message is delivered.
            if not self.ready:
                known = self.sequence
            elif timing.intensity and self._next_falls_into_turn(known, repeated, until_ns):
                self._keeps_order = True  # so that handlers begin in the order of their messages
            else:
                known = self.sequence
                repeated += self._run_batch()
                if repeated > repeated_max:
                    self._raise_livelock(repeated)
                continue
            if not heap and not self._refill():
                return False
            entry = heappop(heap)
            at_ns, _, _, callback, argument = entry
            if callback is None:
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
                repeated = 0
                if len(heap) > SPLIT_FROM and self.horizon_ns == NEVER:
                    self._split()
            else:
                repeated += 1
                if repeated > repeated_max:
                    self._raise_livelock(repeated, argument)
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
            # not change the order of these two, or shrinking would lose its failure (ADR 3).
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

    def _raise_livelock(self, repeated: int, due: object = None) -> None:
        due_now = (entry[ARGUMENT] for entry in self._heap if entry[TRUE_NS] == self.now_ns)
        tasks = [task for task in (*self.ready, due, *due_now) if isinstance(task, Task)]
        tasks.sort(key=lambda task: not any(map(is_users, awaiting(task.coroutine))))
        name = f"{tasks[0]!r} at {tasks[0].where()}" if tasks else "a task"
        raise LivelockError(self.now_ns, repeated, name, tasks[0].host.name if tasks else "")

    # -- the interface ------------------------------------------------------------------

    @types.coroutine
    def sleep(self, seconds: float) -> Generator[None, None, None]:
        """Wait for ``seconds`` of the host's monotonic time."""
        task = self.task or self.running()
        if task.scope.cancelled:
            raise Cancelled
        # `not >` also catches NaN.
        if seconds >= NEVER_SECONDS or not seconds > 0.0:
            if seconds >= NEVER_SECONDS:
                yield from SimWaiter(self).wait()
            if seconds != 0.0:
                raise ValueError(f"a sleep takes a number of seconds from 0 on, not {seconds!r}")
            if self.timing.intensity:  # real loops take one turn; a timer may wait for many
                self._keeps_order = True  # the tasks that are ready run first, as in asyncio
                yield from self.checkpoint()
                return
        # `floor`, because int() would take three times as long. And time always moves: a loop that
        # sleeps for what is left until a float, and is left with less than a nanosecond, must end.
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
    def sleep_until(self, deadline: float) -> Generator[None, None, None]:
        """Wait until the host's monotonic clock shows ``deadline``, in seconds."""
        task = self.running()
        if task.scope.cancelled:
            raise Cancelled
        if not deadline < NEVER_SECONDS:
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
    def checkpoint(self) -> Generator[None, None, None]:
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
    def cancel_shielded_checkpoint(self) -> Generator[None, None, None]:
        """Let other tasks run at the current time, without checking for cancellation."""
        task = self.running()
        if task.done:  # a crashed host's cleanup code does not wait, shielded or not
            raise Cancelled
        self.ready.append(task)
        yield

    @types.coroutine
    def park_shielded(self) -> Generator[None, None, None]:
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
