"""The queue between events and reconcilers.

Theory of operation
===================

An item is *dirty* from being added until a worker takes it, and *processing* from then until `done`
is called. Adding a dirty item has no effect; an item that is added while it is processing is queued
again when it is done. So the queue is

* *fair*: items are processed in the order in which they were added;
* *stingy*: an item that is added several times before a worker takes it is processed once;
* *exclusive*: no item is processed by two workers at the same time;
* *reliable*: an item that is added while it is processed is processed again.

Delayed items need no task: a worker in `get` waits at most until the next of them is due.

Source: client-go ``util/workqueue/queue.go``, ``delaying_queue.go``, ``rate_limiting_queue.go``.
"""

from collections import deque
from collections.abc import Hashable
from heapq import heappop, heappush

from kactors.client.errors import ShutDown
from kactors.client.rate_limiter import RateLimiter
from kactors.interpreter import classes
from kactors.runtime import Waiter, checkpoint, current_time_ns, waiter
from kactors.runtime.clock import NANOSECONDS


@classes.frozen
class WorkQueueStatistics:
    """Statistics of a queue; all except the first three are cumulative.

    Attributes:
        depth: items that are ready to be taken.
        delayed: items that become ready later.
        processing: items that were taken and are not done.
        adds: items that became ready, without merged ones.
        retries: calls of `WorkQueue.add_rate_limited`.
    """

    depth: int
    delayed: int
    processing: int
    adds: int
    retries: int


class WorkQueue[ItemT: Hashable]:
    """A queue of items to be worked on; see the module for its guarantees.

    Args:
        rate_limiter: returns the delays of `add_rate_limited`.
        name: the name that messages show.
    """

    def __init__(self, rate_limiter: RateLimiter[ItemT], *, name: str = "") -> None:
        self.name = name
        self._rate_limiter = rate_limiter
        self._queue: deque[ItemT] = deque()
        # Both are dicts because their order, where it shows, is that of insertion.
        self._dirty: dict[ItemT, None] = {}
        self._processing: dict[ItemT, None] = {}
        # A heap of (due, in nanoseconds; number; item); some entries are outdated.
        self._delayed: list[tuple[int, int, ItemT]] = []
        self._due: dict[ItemT, tuple[int, int]] = {}  # the entry of each item that counts
        self._entries = 0
        self._waiting: dict[Waiter[None], None] = {}
        self._drained: dict[Waiter[None], None] = {}
        self._shutting_down = False
        self._adds = 0
        self._retries = 0

    def __len__(self) -> int:
        """Return how many items are ready to be taken."""
        self._move_due()
        return len(self._queue)

    @property
    def statistics(self) -> WorkQueueStatistics:
        """The statistics of the queue."""
        depth = len(self)
        return WorkQueueStatistics(
            depth, len(self._due), len(self._processing), self._adds, self._retries
        )

    @property
    def shutting_down(self) -> bool:
        """Return whether `shut_down` was called."""
        return self._shutting_down

    # -- in ----------------------------------------------------------------------------------

    def add(self, item: ItemT) -> None:
        """Add the item; do nothing if it is queued already."""
        if self._shutting_down or item in self._dirty:
            return
        self._dirty[item] = None
        self._adds += 1
        if item not in self._processing:
            self._queue.append(item)
            self._wake_one()

    def add_after(self, item: ItemT, seconds: float) -> None:
        """Add the item after a delay; if it is delayed already, the earlier time counts."""
        if self._shutting_down:
            return
        if seconds <= 0:
            self.add(item)
            return
        # Never now: a wait that ends early by a float's rounding error would repeat for ever.
        due = current_time_ns() + max(1, round(seconds * NANOSECONDS))
        known = self._due.get(item)
        if known is not None and known[0] <= due:
            return
        self._entries += 1
        self._due[item] = (due, self._entries)
        heappush(self._delayed, (due, self._entries, item))
        self._wake_one()

    def add_rate_limited(self, item: ItemT, *, at_least: float = 0.0) -> None:
        """Add the item after the delay of its rate limiter, because it has failed.

        Args:
            at_least: seconds of the shortest delay.
        """
        self._retries += 1
        self.add_after(item, max(at_least, self._rate_limiter.when(item)))

    def forget(self, item: ItemT) -> None:
        """Reset the item's failures, because it has succeeded or was given up."""
        self._rate_limiter.forget(item)

    def num_requeues(self, item: ItemT) -> int:
        """Return how often the item has failed since it was forgotten."""
        return self._rate_limiter.num_requeues(item)

    # -- out ---------------------------------------------------------------------------------

    async def get(self) -> ItemT:
        """Wait for the next item and return it; call `done` after processing it.

        Raises:
            ShutDown: the queue is shut down and empty.
        """
        await checkpoint()
        while True:
            next_due = self._move_due()
            if self._queue:
                item = self._queue.popleft()
                del self._dirty[item]
                self._processing[item] = None
                if self._queue:
                    self._wake_one()
                return item
            if self._shutting_down:
                raise ShutDown(f"the work queue {self.name!r} is shut down: stop taking items")
            await self._wait_for_key(next_due)

    async def _wait_for_key(self, until_ns: int | None) -> None:
        own_waiter: Waiter[None] = waiter()
        self._waiting[own_waiter] = None
        woken = False
        try:
            if until_ns is None:
                await own_waiter.wait()
            else:
                # Time may have passed since the queue was looked at: what is due needs no wait.
                await own_waiter.wait_for(max(0, until_ns - current_time_ns()) / NANOSECONDS, None)
            woken = True
        finally:
            if self._waiting.pop(own_waiter, self) is self and not woken:
                self._wake_one()  # it was meant for a worker that is not cancelled

    def done(self, item: ItemT) -> None:
        """Mark the item, as taken with `get`, as done, whether the work succeeded or failed.

        Raises:
            KeyError: the item is not being worked on.
        """
        del self._processing[item]
        if item in self._dirty:
            self._queue.append(item)
            self._wake_one()
        elif self._shutting_down and not self._processing and not self._queue:
            self._wake_drained()

    # -- the end -----------------------------------------------------------------------------

    def shut_down(self) -> None:
        """Accept no further items; ready items are still handed out, delayed ones are not."""
        self._move_due()
        self._shutting_down = True
        self._delayed.clear()
        self._due.clear()
        while self._waiting:
            self._wake_one()
        if not self._queue and not self._processing:
            self._wake_drained()

    async def shut_down_with_drain(self) -> None:
        """Shut down, and wait until all items that were handed out are done."""
        self.shut_down()
        if self._queue or self._processing:
            own_waiter: Waiter[None] = waiter()
            self._drained[own_waiter] = None
            try:
                await own_waiter.wait()
            finally:
                self._drained.pop(own_waiter, None)

    # -- inside ------------------------------------------------------------------------------

    def _move_due(self) -> int | None:
        """Queue the delayed items that are due; return when the next one is, in nanoseconds."""
        while self._delayed:
            due, entry, item = self._delayed[0]
            if self._due.get(item) != (due, entry):
                heappop(self._delayed)  # an earlier time was set since
                continue
            if due > current_time_ns():
                return due
            heappop(self._delayed)
            del self._due[item]
            self.add(item)
        return None

    def _wake_one(self) -> None:
        for waiting in self._waiting:
            del self._waiting[waiting]
            waiting.wake(None)
            return

    def _wake_drained(self) -> None:
        drained, self._drained = self._drained, {}
        for waiting in drained:
            waiting.wake(None)
