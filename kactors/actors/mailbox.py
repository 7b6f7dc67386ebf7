"""The mailbox of an actor: a bounded queue of one-way messages."""

from collections import deque
from collections.abc import Callable, Iterator
from enum import Enum
from math import inf
from typing import Any, Final

import attrs

from kactors.actors.errors import MailboxFullError
from kactors.actors.supervision import at_least
from kactors.interpreter import classes
from kactors.runtime import Waiter, waiter


class WhenFull(Enum):
    """The treatment of a message that arrives at a full mailbox."""

    DROP_NEWEST = "drop newest"
    """The message is dropped and becomes a dead letter."""

    DROP_OLDEST = "drop oldest"
    """The message that has waited longest is dropped to make room."""

    FAIL = "fail"
    """The actor fails: for actors to which a lost message does more harm than a restart."""


@classes.frozen
class MailboxPolicy:
    """The capacity of a mailbox, and the treatment of messages beyond it.

    Attributes:
        capacity: the maximum number of waiting messages.
        when_full: the treatment of further messages.
        requests_max: the maximum number of requests and streams that are served at the same time;
            further ones are refused with `OverloadedError`.
        ordered: whether a request or a stream waits in the mailbox until the one-way messages that
            have arrived before it are handled.

    Raises:
        PolicyError: a number is less than 1.
    """

    capacity: int = attrs.field(default=10_000, validator=at_least(1))
    when_full: WhenFull = attrs.field(default=WhenFull.DROP_NEWEST, converter=WhenFull)
    requests_max: int = attrs.field(default=10_000, validator=at_least(1))
    ordered: bool = False


#: The items of a mailbox in which nothing had to wait yet; an empty queue takes 760 bytes.
_NOTHING: Final[deque[Any]] = deque(maxlen=0)


class Mailbox[T]:
    """A bounded queue for one reader; when it is full, the policy applies and nothing waits.

    Attributes:
        idle: whether the reader only waits for the next item.
    """

    __slots__ = ("_items", "_overflown", "_policy", "_reader", "_room", "closed", "idle")

    def __init__(self, policy: MailboxPolicy) -> None:
        self._policy = policy
        self._items: deque[T] = _NOTHING
        self._reader: Waiter[None] | None = None
        self._room: deque[Waiter[None]] = _NOTHING
        self._overflown = False
        self.closed = False
        self.idle = False

    def __len__(self) -> int:
        return len(self._items)

    def __iter__(self) -> Iterator[T]:
        return iter(self._items)

    @property
    def is_full(self) -> bool:
        """True if the policy applies to a further item."""
        return len(self._items) >= self._policy.capacity

    async def wait_for_room(self) -> None:
        """Wait until there has been room for this caller, or until all items are discarded."""
        if self._room is _NOTHING:
            self._room = deque()
        self._room.append(room := waiter())
        await room.wait()

    def offer_room(self) -> None:
        """Wake the sender that has waited longest, unless the mailbox is full."""
        while self._room and not self.is_full and not self._room.popleft().wake(None):
            pass  # that sender has given up

    def put(self, item: T) -> T | None:
        """Add an item; return the one that had to be dropped for it, if any."""
        dropped: T | None = None
        if len(self._items) >= self._policy.capacity:
            match self._policy.when_full:
                case WhenFull.DROP_NEWEST:
                    return item
                case WhenFull.DROP_OLDEST:
                    dropped = self._items.popleft()
                case WhenFull.FAIL:
                    self._overflown = True
                    self.interrupt()
                    return item
        if self._items is _NOTHING:
            self._items = deque()
        self._items.append(item)
        self.interrupt()
        return dropped

    def discard_oldest(self, is_obsolete: Callable[[T], bool]) -> list[T]:
        """Remove and return the oldest items, up to the first that is not obsolete."""
        obsolete = []
        while self._items and is_obsolete(self._items[0]):
            obsolete.append(self._items.popleft())
        return obsolete

    def close(self) -> None:
        """Make `take` return None from now on, even if messages are queued."""
        self.closed = True
        self.interrupt()

    def drain(self) -> list[T]:
        """Return the messages that were never taken."""
        left = list(self._items)
        self._items.clear()
        while self._room:
            self._room.popleft().wake(None)
        return left

    async def take(self, seconds: float = inf) -> T | None:
        """Return the item that has waited longest.

        Returns:
            None if the mailbox is closed, after ``seconds``, and after `interrupt`.

        Raises:
            MailboxFullError: the mailbox has overflown and its policy is to fail.
        """
        if not (self._items or self.closed or self._overflown):
            reader = self._reader = waiter()
            self.idle = True
            try:
                await (reader.wait() if seconds == inf else reader.wait_for(seconds, None))
            finally:
                self.idle, self._reader = False, None
        if self.closed:
            return None
        if self._overflown:
            raise MailboxFullError(
                f"{self._policy.capacity} messages wait already: raise the capacity, or drop "
                "messages instead"
            )
        if not self._items:
            return None
        item = self._items.popleft()
        if self._room:
            self.offer_room()
        return item

    async def wait(self) -> None:
        """Wait until `interrupt` is called."""
        reader = self._reader = waiter()
        await reader.wait()

    def rest(self) -> None:
        """Give up the empty queue, and count as idle although no reader waits."""
        self._items, self.idle = _NOTHING, True

    def interrupt(self) -> None:
        """Wake the reader."""
        self.idle = False
        if self._reader is not None:
            self._reader.wake(None)
            self._reader = None
