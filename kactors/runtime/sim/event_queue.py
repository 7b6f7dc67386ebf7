"""The event queue of a simulated world, ordered by time.

A large world has thousands of timers for the next seconds and minutes, and many are cancelled
before they are due. In one heap, each message would have to pass a dozen of them, scattered in
memory. So the heap of a large world holds only the events before a *horizon*. Later ones are
appended to the list of their time slot, which becomes the heap when its turn has come.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heapify, heappop, heappush
from typing import Any, Final

from kactors.runtime.random import derive_seed
from kactors.runtime.sim.cancel import NEVER, SimCancelScope
from kactors.runtime.sim.huge_pages import use_huge_pages
from kactors.runtime.sim.task import (
    ARGUMENT,
    CALLBACK,
    SEQUENCE,
    TIE,
    TIE_MASK,
    TRUE_NS,
    Entry,
    Task,
)
from kactors.runtime.sim.timing import TOGETHER_NS, Timing, TimingName
lazy from kactors.runtime.sim.host import SimHost

COMPACT_FROM: Final = 1_000
"""The number of cancelled events at which the queue is cleared of them."""

SPLIT_FROM: Final = 256
"""The size of the heap from which later events are moved to time slots."""

_SLOT_BITS: Final = 27
"""A time slot has two to this power of nanoseconds, which is 134 ms."""

_TIMERS: Final = (Task, SimCancelScope)
"""The arguments of the events that are timers."""

_HUGE_PAGES_EVERY: Final = 3_000
"""The number of events between two checks whether the process should get huge pages."""


class EventQueue:
    """A priority queue of events by true time; the seed determines the order of simultaneous ones.

    Attributes:
        now_ns: the current true time.
        sequence: the number of events scheduled so far.
        called_off: the number of cancelled events that are still in the queue.
        task: the running task, whose key determines the order of simultaneous events that it
            schedules.
        tie_key: the key for events that are scheduled outside of tasks.
        timing: the races that the seed explores.
        skewed: whether any host's clock has a different rate than true time.
        horizon_ns: the heap holds all events before this time, and no others.
        discarding: whether `call_at` returns cancelled events.
    """

    def __init__(self, seed: int, timing: TimingName = "ideal") -> None:
        self.timing = Timing(seed, timing)
        self._use_seed(seed)
        self.now_ns = 0
        self.sequence = 0
        self.called_off = 0
        self.task: Task | None = None
        self.skewed = False
        self.horizon_ns = NEVER
        self.discarding = False
        self._heap: list[Entry] = []
        self._slots: dict[int, list[Entry]] = {}
        self._slot_numbers: list[int] = []  # a heap
        self._postponed = 0  # the number of events in slots
        self._huge_pages_at = _HUGE_PAGES_EVERY

    @property
    def queued(self) -> int:
        """The number of events in the queue, including cancelled ones."""
        return len(self._heap) + self._postponed

    def reseed(self, seed: int) -> None:
        """Use another seed from now on."""
        self.timing.reseed(seed)
        self._use_seed(seed)

    def _use_seed(self, seed: int) -> None:
        self.seed = seed
        self.shown_seed = seed  # for messages; a harness that derives seeds puts the user's here
        self.tie_key = derive_seed(seed, "ties") & TIE_MASK | 1

    def call_at(self, true_ns: int, callback: Callable[[Any], object], argument: Any) -> Entry:
        """Call ``callback(argument)`` at a true time; `call_off` cancels it."""
        if true_ns < self.now_ns:
            true_ns = self.now_ns
        self.sequence = sequence = self.sequence + 1
        entry = [true_ns, true_ns ^ (self.task or self).tie_key, sequence, callback, argument]
        if self.discarding:
            entry[CALLBACK] = entry[ARGUMENT] = None
        elif true_ns < self.horizon_ns:
            heappush(self._heap, entry)
        else:
            self._postpone(entry)
        return entry

    def call_off(self, entry: Entry) -> None:
        """Cancel an event."""
        # The entry stays in the heap, from which only the first can be removed cheaply.
        if entry[CALLBACK] is not None:
            entry[CALLBACK] = entry[ARGUMENT] = None
            self.called_off = called_off = self.called_off + 1
            # Only when they are the majority, so that the cost for each cancelled event stays
            # constant.
            if called_off > COMPACT_FROM and called_off * 2 > len(self._heap) + self._postponed:
                self._compact()

    def call_off_since(self, sequence: int) -> None:
        """Cancel all events that were scheduled after the number ``sequence``."""
        # Nothing in kactors calls this, but `Kernel` is exported, and its users may.
        self._merge()
        for entry in tuple(self._heap):
            if entry[SEQUENCE] > sequence:
                self.call_off(entry)

    def at_local(
        self, host: SimHost, local_ns: int, callback: Callable[[Any], None], argument: Any
    ) -> Entry:
        """Call ``callback(argument)`` when the host's monotonic clock shows ``local_ns``."""
        return self.call_at(host.clock.true_ns_of(local_ns), callback, argument)

    def change_clock(self, host: SimHost, change: Callable[[], None]) -> None:
        """Apply ``change`` to a host's clock, and adjust the host's timers."""
        self._merge()
        clock = host.clock
        timers = [
            (entry, clock.local_ns(entry[TRUE_NS]))
            for entry in self._heap
            # Only timers move. Messages under way keep their arrival, which is in true time.
            if isinstance(entry[ARGUMENT], _TIMERS) and entry[ARGUMENT].host is host
        ]
        change()
        self.skewed = True
        for entry, local_ns in timers:
            before_ns, true_ns = entry[TRUE_NS], max(self.now_ns, clock.true_ns_of(local_ns))
            entry[TRUE_NS] = true_ns
            # The tie is the time XOR the task's key, which the entry does not store.
            entry[TIE] ^= before_ns ^ true_ns
        heapify(self._heap)

    def _next_falls_into_turn(self, known: int, count: int, until_ns: int) -> bool:
        """Decide whether the next event comes before the tasks that are ready.

        Args:
            known: the number of the last event that was scheduled before the turn which has woken
                these tasks. A later one is an effect of that turn, and no real loop would let it
                overtake them.
            count: the number of events and steps at this instant.
            until_ns: the end of the run.
        """
        if not self._heap and not self._refill():
            return False
        entry, now_ns = self._heap[0], self.now_ns
        if entry[CALLBACK] is None:
            return True
        if entry[SEQUENCE] > known:
            return False
        if (turn_ns := self.timing.length_ns(self.timing.number(now_ns, count, "event"))) is None:
            return False
        if entry[TRUE_NS] - now_ns < TOGETHER_NS and not isinstance(entry[ARGUMENT], _TIMERS):
            entry[TRUE_NS] = now_ns  # it stays the first of the heap
        return bool(entry[TRUE_NS] <= min(now_ns + turn_ns, until_ns))

    def _is_next(self, true_ns: int) -> bool:
        """Return whether an event at a time would be the next one, alone and in the same heap."""
        heap = self._heap
        while heap and heap[0][TRUE_NS] <= true_ns:
            if heap[0][CALLBACK] is not None or heap[0][TRUE_NS] == true_ns:
                return False
            heappop(heap)
            self.called_off -= 1
        return true_ns < self.horizon_ns and (len(heap) <= SPLIT_FROM or self.horizon_ns != NEVER)

    def _postpone(self, entry: Entry) -> None:
        """Add an event at or after the horizon to its time slot."""
        number = entry[TRUE_NS] >> _SLOT_BITS
        slot = self._slots.get(number)
        if slot is None:
            self._slots[number] = [entry]
            heappush(self._slot_numbers, number)
        else:
            slot.append(entry)
        self._postponed += 1

    def _split(self) -> None:
        """Set the horizon to the end of the present time slot."""
        self.horizon_ns = horizon_ns = (self.now_ns >> _SLOT_BITS) + 1 << _SLOT_BITS
        for entry in self._heap:
            if entry[TRUE_NS] >= horizon_ns:
                self._postpone(entry)
        # In place: the kernel's loop holds this list in a local variable.
        self._heap[:] = [entry for entry in self._heap if entry[TRUE_NS] < horizon_ns]
        heapify(self._heap)

    def _merge(self) -> None:
        """Move all events to the heap."""
        for slot in self._slots.values():
            self._heap += slot
        heapify(self._heap)
        self._slots.clear()
        self._slot_numbers.clear()
        self._postponed, self.horizon_ns = 0, NEVER

    def _check_pages(self) -> None:
        """Convert new memory to huge pages now and then."""
        if self.sequence >= self._huge_pages_at:
            self._huge_pages_at = self.sequence + _HUGE_PAGES_EVERY
            use_huge_pages()

    def _refill(self) -> bool:
        """Fill the empty heap from the next time slots; return whether any event is left."""
        heap = self._heap
        self._check_pages()
        while not heap:
            if not self._slot_numbers:
                self.horizon_ns = NEVER
                return False
            number = heappop(self._slot_numbers)
            slot = self._slots.pop(number)
            heap += [entry for entry in slot if entry[CALLBACK] is not None]
            self._postponed -= len(slot)
            self.called_off -= len(slot) - len(heap)
            self.horizon_ns = number + 1 << _SLOT_BITS
        heapify(heap)
        return True

    def _compact(self) -> None:
        """Remove cancelled events, which are the majority in the queue."""
        for entries in (self._heap, *self._slots.values()):
            entries[:] = [entry for entry in entries if entry[CALLBACK] is not None]
        heapify(self._heap)
        self._postponed = sum(map(len, self._slots.values()))
        self.called_off = 0
