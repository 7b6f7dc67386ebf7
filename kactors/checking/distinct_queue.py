"""A fast linearizability check for queues in which every enqueue adds a different element.

Theory of operation
===================

If no element is added twice, each dequeue identifies its enqueue. One pass over the calls and
returns then builds a valid order if there is any, because it pays to keep the queue short:

* A dequeue takes effect as early as possible: once it was called and its element is at the front,
  or the queue is empty if that was its answer.
* An enqueue takes effect as late as possible: when it returns, or when its dequeue does. Those
  elements go before it whose dequeue returns before its own is called, as they have to.

The history is not linearizable if an operation returns that could not take effect by then.

A dequeue without an answer may have taken any element that no other has returned. Such elements
enter the queue as their enqueues return, so the first of them gets the first such dequeue, and so
on. An enqueue without an answer takes effect only if its element was returned.

That takes O(n log n), whereas the search tries each order of all elements that were added at the
same time, until they reach the front.
"""

from collections import deque
from collections.abc import Collection, Mapping, Sequence
from heapq import heappop, heappush

from kactors.checking.distinct import Decision
from kactors.checking.operation import Operation
from kactors.checking.timeline import NEVER, Timeline, timeline


def decide(operations: Sequence[Operation], elements: Mapping[int, object]) -> Decision | None:
    """Check a history of one queue; return None if only the search can.

    Args:
        elements: the element of each enqueue, by its index. All other operations are dequeues.
    """
    time = timeline(operations)
    try:
        enqueue_of = {element: index for index, element in elements.items()}
        # None is also the answer of an empty queue.
        if len(enqueue_of) < len(elements) or None in enqueue_of or time.follows:
            return None
        dequeue_of = _dequeues(operations, time, enqueue_of)
    except TypeError:  # an element or an answer cannot be hashed
        return None
    return _Queue(operations, time, elements, dequeue_of).run()


def _dequeues(
    operations: Sequence[Operation], time: Timeline, enqueue_of: Mapping[object, int]
) -> dict[int, int]:
    """Return the dequeue that takes the element of each enqueue, if there is one."""
    enqueues = set(enqueue_of.values())
    returns = [~event for event in time.events if event < 0]
    dequeue_of: dict[int, int] = {}
    for index in returns:
        if index not in enqueues and operations[index].result in enqueue_of:
            dequeue_of.setdefault(enqueue_of[operations[index].result], index)
    left = [index for index in returns if index in enqueues and index not in dequeue_of]
    calls = [event for event in time.events if event >= 0]
    unanswered = [index for index in calls if index not in enqueues and operations[index].unknown]
    dequeue_of.update(zip(left, unanswered, strict=False))
    return dequeue_of


class _Queue:
    """A queue whose operations take effect as the history goes on; all are given as indices."""

    def __init__(
        self,
        operations: Sequence[Operation],
        time: Timeline,
        enqueues: Collection[int],
        dequeue_of: Mapping[int, int],
    ) -> None:
        self._operations = operations
        self._time = time
        self._enqueues = enqueues
        self._dequeue_of = dequeue_of
        self._enqueue_of = {dequeue: enqueue for enqueue, dequeue in dequeue_of.items()}
        #: The operations that have taken effect, in their order.
        self._placed: dict[int, None] = {}
        #: The enqueues whose elements are in the queue.
        self._contents: deque[int] = deque()
        #: A heap of the enqueues that were called, by the return of their dequeues.
        self._called: list[tuple[int, int]] = []
        #: The dequeues that wait for the queue to be empty.
        self._finding_nothing: list[int] = []

    def run(self) -> Decision:
        """Go through the events until an operation returns that has no place."""
        for position, event in enumerate(self._time.events, start=1):
            if event >= 0:
                self._note_call(event)
            elif ~event in self._enqueues:
                self._enqueue(~event)
            elif ~event in self._enqueue_of:
                enqueue = self._enqueue_of[~event]
                if not self._contents and self._time.call[enqueue] < position:
                    self._enqueue(enqueue)
            self._dequeue_all(position)
            if event < 0 and ~event not in self._placed:
                return Decision(tuple(self._placed), ~event)
        return Decision(tuple(self._placed), None)

    def _note_call(self, index: int) -> None:
        operation = self._operations[index]
        if index in self._dequeue_of:
            heappush(self._called, (self._time.returned[self._dequeue_of[index]], index))
        elif index not in self._enqueues and not operation.unknown and operation.result is None:
            self._finding_nothing.append(index)

    def _enqueue(self, index: int) -> None:
        """Add an element, behind those that have to leave the queue before it can."""
        while self._called and self._called[0][0] < self._earliest_removal(index):
            self._add(heappop(self._called)[1])
        self._add(index)

    def _add(self, enqueue: int) -> None:
        if enqueue not in self._placed:
            self._placed[enqueue] = None
            self._contents.append(enqueue)

    def _dequeue_all(self, position: int) -> None:
        """Let all dequeues take effect that can."""
        while self._contents and self._earliest_removal(self._contents[0]) <= position:
            self._placed[self._dequeue_of[self._contents.popleft()]] = None
        if not self._contents:
            self._placed.update(dict.fromkeys(self._finding_nothing))
            self._finding_nothing.clear()

    def _earliest_removal(self, enqueue: int) -> int:
        """Return the position at which the dequeue of an element is called."""
        dequeue = self._dequeue_of.get(enqueue)
        return NEVER if dequeue is None else self._time.call[dequeue]
