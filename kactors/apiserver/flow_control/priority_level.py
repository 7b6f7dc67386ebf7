"""One priority level: a limited number of seats, with fair queues in front.

Theory of operation
===================

While a request is handled it occupies *seats*, one or more depending on its width. If there are not
enough free seats, it waits in a queue. Each *flow* (a user or a namespace, as defined by the
FlowSchema) is assigned a few of the level's queues, by a hash of its name, and its requests join
the shortest of them. A flow that sends too many requests fills only its own queues; another flow
rarely has all of its queues in common with it.

Free seats are given to the queue that has been served least, measured in the time for which
its requests occupied seats. So expensive requests count as much as many cheap ones.

Source: ``staging/src/k8s.io/apiserver/pkg/util/flowcontrol/fairqueuing`` of Kubernetes, simplified:
there, estimates of the time are corrected in a virtual clock.
"""

from collections import deque
from collections.abc import Callable, Sequence
from functools import lru_cache
from hashlib import blake2b
from typing import Final

import attrs

from kactors.runtime import Waiter, waiter

_NEVER: Final = float("inf")


class TooMany(Exception):
    """A request was rejected; the message contains the reason."""


@attrs.frozen(kw_only=True)
class LevelSettings:
    """The settings of a priority level, from its PriorityLevelConfiguration.

    Attributes:
        seats: the number of its own seats.
        lendable: the number of seats that other levels can use while they are free.
        borrowable: the maximum number of seats from other levels.
        queues: the number of queues; 0 to reject requests instead of queuing them.
        hand: the number of queues assigned to each flow.
        length: the maximum number of requests in one queue.
    """

    seats: int
    lendable: int = 0
    borrowable: float = _NEVER
    queues: int = 0
    hand: int = 1
    length: int = 0


@attrs.define(eq=False)
class _Queue:
    """A queue of requests, the oldest first.

    Attributes:
        waiting: the requests with their widths.
        served_s: the total time for which its requests have occupied seats, in seat-seconds.
    """

    waiting: "deque[tuple[Waiter[Ticket | None], int]]" = attrs.field(factory=deque)
    served_s: float = 0.0


@attrs.define(eq=False)
class Ticket:
    """The seats that one request occupies.

    Attributes:
        width: the number of seats.
        since_s: when they were assigned.
    """

    width: int
    since_s: float
    queue: _Queue | None


class PriorityLevel:
    """Limits and queues the requests of one priority level.

    Args:
        settings: the limits, which may be replaced at any time.
        now: reads the host's monotonic clock, in seconds.
        spare: returns the number of seats that can be borrowed from other levels.

    Attributes:
        executing: the number of occupied seats.
        waiting: the number of queued requests.
    """

    def __init__(
        self,
        settings: LevelSettings,
        now: Callable[[], float],
        spare: Callable[["PriorityLevel"], int],
    ) -> None:
        self.settings = settings
        self.executing = 0
        self.waiting = 0
        self._now = now
        self._spare = spare
        self._queues: list[_Queue] = []
        self._progress_s = 0.0  # the `served_s` of the queue whose turn was last

    @property
    def is_full(self) -> bool:
        """True if a new request would be queued or rejected."""
        return bool(self.waiting) or not self._has_room(1)

    @property
    def idle_lendable(self) -> int:
        """The number of free seats that other levels may borrow."""
        settings = self.settings
        return max(0, min(settings.lendable, settings.seats - self.executing))

    @property
    def borrowed(self) -> int:
        """The number of seats borrowed from other levels."""
        return max(0, self.executing - self.settings.seats)

    def _has_room(self, width: int) -> bool:
        if self.executing == 0:
            return True  # however wide: it would wait for ever
        beyond = self.executing + width - self.settings.seats
        if beyond <= 0:
            return True
        return beyond <= self.settings.borrowable and beyond - self.borrowed <= self._spare(self)

    async def enter(self, flow: str, width: int, patience_s: float) -> Ticket:
        """Wait for free seats, and occupy them.

        Args:
            flow: the name of the request's flow.
            width: the number of seats.
            patience_s: the maximum wait, in seconds.

        Raises:
            TooMany: the queue is full, or the wait was too long.
        """
        if not self.waiting and self._has_room(width):
            self.executing += width
            return Ticket(width, self._now(), None)
        settings = self.settings
        if not settings.queues:
            raise TooMany("concurrency-limit")
        while len(self._queues) < settings.queues:
            self._queues.append(_Queue())
        hand = [self._queues[number] for number in dealt(flow, settings.queues, settings.hand)]
        queue = min(hand, key=lambda candidate: len(candidate.waiting))
        if len(queue.waiting) >= settings.length:
            raise TooMany("queue-full")
        if not queue.waiting:
            # What a queue has not used while it was empty is lost: nothing is saved up.
            queue.served_s = max(queue.served_s, self._progress_s)
        turn: tuple[Waiter[Ticket | None], int] = (waiter(), width)
        queue.waiting.append(turn)
        self.waiting += 1
        ticket: Ticket | None = None
        try:
            self.dispatch()
            ticket = await turn[0].wait_for(patience_s, None)
        finally:
            if ticket is None and turn in queue.waiting:
                queue.waiting.remove(turn)
                self.waiting -= 1
        if ticket is None:
            raise TooMany("time-out")
        return ticket

    def leave(self, ticket: Ticket) -> None:
        """Release the seats of a request."""
        self.executing -= ticket.width
        if ticket.queue is not None:
            ticket.queue.served_s += (self._now() - ticket.since_s) * ticket.width
        if self.waiting:
            self.dispatch()

    def dispatch(self) -> None:
        """Assign free seats to queued requests."""
        while self.waiting:
            queue = min(
                (candidate for candidate in self._queues if candidate.waiting), key=_served_seconds
            )
            turn, width = queue.waiting[0]
            if not self._has_room(width):
                return
            queue.waiting.popleft()
            self._progress_s = queue.served_s
            self.waiting -= 1
            if turn.wake(Ticket(width, self._now(), queue)):
                self.executing += width


def _served_seconds(queue: _Queue) -> float:
    return queue.served_s


@lru_cache(maxsize=4096)
def dealt(flow: str, queues: int, hand: int) -> Sequence[int]:
    """Return the queues assigned to a flow, determined by a hash of its name.

    Source: ``util/shufflesharding/dealer.go``.
    """
    rest = int.from_bytes(blake2b(flow.encode(), digest_size=16).digest(), "big")
    cards = list(range(queues))
    drawn = []
    for _ in range(min(hand, queues)):
        rest, number = divmod(rest, len(cards))
        drawn.append(cards.pop(number))
    return tuple(drawn)
