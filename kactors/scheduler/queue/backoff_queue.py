"""The backoff queue: pods that failed recently and have to wait for a retry.

Source: kubernetes pkg/scheduler/backend/queue/backoff_queue.go.
"""

import heapq
from collections.abc import Callable, Iterator
from typing import Any, Final

from kactors.scheduler.queue.nominator import QueuedPod


class Heap[T]:
    """A priority queue of named items; equal keys keep the order of insertion.

    A removed item is only marked, and stays in the heap until it is at the top, or until most items
    are marked.

    Attributes:
        names: the names of the items; a look at it is faster than a call of a method.
    """

    def __init__(self) -> None:
        self._heap: list[tuple[tuple[Any, ...], int, str]] = []
        self._items: dict[str, tuple[int, T]] = {}
        self.names = self._items.keys()
        self._sequence = 0

    def __len__(self) -> int:
        return len(self._items)

    def __contains__(self, name: object) -> bool:
        return name in self._items

    def __iter__(self) -> Iterator[T]:
        """Yield the items in the order in which they were added."""
        return iter([item for _, item in self._items.values()])

    def get(self, name: str) -> T | None:
        """Return an item; None if it is not there."""
        entry = self._items.get(name)
        return None if entry is None else entry[1]

    def add(self, name: str, key: tuple[Any, ...], item: T) -> None:
        """Add an item, or replace the one of this name."""
        self._sequence += 1
        self._items.pop(name, None)
        self._items[name] = (self._sequence, item)
        heapq.heappush(self._heap, (key, self._sequence, name))

    def remove(self, name: str) -> T | None:
        """Remove an item and return it; None if it is not there."""
        entry = self._items.pop(name, None)
        if entry is None:
            return None
        if len(self._heap) > 16 + 2 * len(self._items):
            self._heap = [entry for entry in self._heap if self._is_live(entry)]
            heapq.heapify(self._heap)
        return entry[1]

    def first_key(self) -> tuple[Any, ...] | None:
        """Return the smallest key."""
        self._drop_stale_entries()
        return self._heap[0][0] if self._heap else None

    def pop(self) -> T | None:
        """Remove and return the item with the smallest key; None if there is none."""
        heap, items = self._heap, self._items
        while heap:
            _, sequence, name = heapq.heappop(heap)
            current = items.get(name)
            if current is not None and current[0] == sequence:
                del items[name]
                return current[1]
        return None

    def _drop_stale_entries(self) -> None:
        while self._heap and not self._is_live(self._heap[0]):
            heapq.heappop(self._heap)

    def _is_live(self, entry: tuple[tuple[Any, ...], int, str]) -> bool:
        current = self._items.get(entry[2])
        return current is not None and current[0] == entry[1]


class BackoffQueue:
    """The pods in backoff, ordered by the second in which it ends, then as in the active queue.

    Pods whose attempts have ended with an error are separate: they are not popped early.

    Attributes:
        names: the pods' uids; a look at it is faster than a call of a method.
    """

    #: Nanoseconds; backoffs that end in the same window end together, so that the more important
    #: pod goes first.
    WINDOW_NS: Final = 1_000_000_000

    def __init__(
        self, initial_ns: int, max_ns: int, sort_key: Callable[[QueuedPod], tuple[Any, ...]]
    ) -> None:
        self._initial_ns = initial_ns
        self._max_ns = max_ns
        self._sort_key = sort_key
        self._pods: Heap[QueuedPod] = Heap()
        self._errors: Heap[QueuedPod] = Heap()
        self._heaps: dict[str, Heap[QueuedPod]] = {}
        self.names = self._heaps.keys()

    def __len__(self) -> int:
        return len(self._heaps)

    def __iter__(self) -> Iterator[QueuedPod]:
        yield from self._pods
        yield from self._errors

    def __contains__(self, uid: object) -> bool:
        return uid in self._heaps

    def get(self, uid: str) -> QueuedPod | None:
        """Return a pod; None if it is not in this queue."""
        heap = self._heaps.get(uid)
        return None if heap is None else heap.get(uid)

    def add(self, queued: QueuedPod) -> None:
        """Add a pod, or replace its state."""
        self.remove(queued.pod.uid)
        heap = self._errors if queued.error_count else self._pods
        self._heaps[queued.pod.uid] = heap
        heap.add(queued.pod.uid, (self._until_ns(queued), *self._sort_key(queued)), queued)

    def remove(self, uid: str) -> QueuedPod | None:
        """Remove a pod and return it; None if it is not in this queue."""
        heap = self._heaps.pop(uid, None)
        return None if heap is None else heap.remove(uid)

    def backs_off(self, queued: QueuedPod, now_ns: int) -> bool:
        """Return whether the backoff of a pod is still running."""
        return self._until_ns(queued) >= self._window_start_ns(now_ns)

    def pop_early(self) -> QueuedPod | None:
        """Return the next pod before its backoff ends, because no other pod is ready."""
        return self._pop_from(self._pods)

    def pop_ready(self, now_ns: int) -> QueuedPod | None:
        """Return a pod whose backoff has ended; None if there is none."""
        for heap in (self._pods, self._errors):
            key = heap.first_key()
            if key is not None and key[0] < self._window_start_ns(now_ns):
                return self._pop_from(heap)
        return None

    def _pop_from(self, heap: Heap[QueuedPod]) -> QueuedPod | None:
        queued = heap.pop()
        if queued is not None:
            del self._heaps[queued.pod.uid]
        return queued

    def next_ready_ns(self) -> int | None:
        """Return when the next backoff ends; None if there is none."""
        keys = [key[0] for heap in (self._pods, self._errors) if (key := heap.first_key())]
        return min(keys) + self.WINDOW_NS if keys else None

    def _until_ns(self, queued: QueuedPod) -> int:
        """Return the end of a pod's backoff, which doubles from 1 s with each failure."""
        if queued.backoff_until_ns is None:
            count = queued.error_count or queued.unschedulable_count
            delay_ns = 0
            if count:
                # Not shifted further than the maximum needs, however often it failed.
                delay_ns = min(self._initial_ns << min(count - 1, 62), self._max_ns)
            queued.backoff_until_ns = self._window_start_ns(queued.timestamp_ns + delay_ns)
            if not delay_ns:
                queued.backoff_until_ns -= self.WINDOW_NS
        return queued.backoff_until_ns

    def _window_start_ns(self, time_ns: int) -> int:
        return time_ns - time_ns % self.WINDOW_NS
