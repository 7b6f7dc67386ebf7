"""The posts, the events and the deletion that a running handler has asked for."""

from typing import Final

from kactors.entities.messages import BacklogFull
from kactors.entities.record import Events, Post, Record, posts_bytes
from kactors.runtime import Random

_RECEIVER_POSTS_MAX: Final = 1000
#: One receiver that is down must leave room for the others.
_RECEIVER_BYTES_MAX: Final = 64 << 10
_OUTBOX_BYTES_MAX: Final = 256 << 10
_EVENTS_MAX: Final = 1000
_EVENTS_BYTES_MAX: Final = 128 << 10


class Draft:
    """The record that a handler builds, which is discarded if the handler fails.

    Attributes:
        deletes: whether the entity is to be deleted.
    """

    def __init__(self, record: Record, random: Random) -> None:
        self.record = record
        self.deletes = False
        self._published = 0
        self._random = random
        self._outbox_bytes: int | None = None

    def post(self, receiver: str, body: bytes) -> None:
        """Add an encoded message to the outbox; raise `BacklogFull` if there is no room."""
        outbox = self.record.outbox
        earlier = outbox.get(receiver, ())
        posts = (*earlier, Post(self._random.getrandbits(63), body))
        if self._outbox_bytes is None:
            self._outbox_bytes = self.record.outbox_bytes
        size = posts_bytes(receiver, posts)
        total = self._outbox_bytes + size - posts_bytes(receiver, earlier)
        if len(posts) > _RECEIVER_POSTS_MAX:
            raise BacklogFull(receiver, f"{_RECEIVER_POSTS_MAX} messages for one receiver")
        if earlier and size > _RECEIVER_BYTES_MAX:
            raise BacklogFull(receiver, f"{_RECEIVER_BYTES_MAX >> 10} KiB for one receiver")
        if total > _OUTBOX_BYTES_MAX:
            raise BacklogFull(receiver, f"{_OUTBOX_BYTES_MAX >> 10} KiB for all receivers")
        self._outbox_bytes = total
        self.record = self.record._replace(outbox={**outbox, receiver: posts})

    def publish(self, body: bytes) -> int:
        """Add a packed event, drop the oldest ones beyond the limits, and return its number.

        Raises:
            ValueError: the handler's own events exceed the limits, so nobody could get them all.
        """
        events = self.record.events
        bodies = (*events.bodies, body)[-_EVENTS_MAX:]
        size, dropped = sum(map(len, bodies)), 0
        while size > _EVENTS_BYTES_MAX:
            size -= len(bodies[dropped])
            dropped += 1
        if len(bodies) - dropped <= self._published:
            raise ValueError(
                f"a handler can publish {_EVENTS_MAX} events of {_EVENTS_BYTES_MAX >> 10} KiB "
                "together: publish less, and let subscribers ask for the rest"
            )
        self._published += 1
        series = events.series or self._random.getrandbits(63)
        self.record = self.record._replace(events=Events(series, events.last + 1, bodies[dropped:]))
        return events.last + 1
