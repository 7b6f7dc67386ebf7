"""The stored form of an entity: its state, reminders, posts, events, and receipts of requests.

A receipt lets a repeated request get its first answer. Receipts cannot be kept for ever, so the
record also has a *horizon*: the highest stamp among those that it has dropped. A request at or
below it may be a repetition, and is refused. Stamps come from the clients' clocks only so that this
is rare; whatever they are, no request is applied twice.

A stored record in format 1 ends after the horizon, and its other fields have their defaults.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from kactors.entities.messages import Deliver, TryAgain
from kactors.replication.values import COMMAND_LIMITS
from kactors.wire import REGISTRY, Limits
from kactors.wire.encoding import pack
from kactors.wire.errors import EncodeError, WireError

FORMAT: Final = 2
"""The version of the format of records, which is their first byte."""

#: With the older receipts, a state and an answer of this size fit into one command of a replica.
VALUE_LIMITS: Final = Limits(size_bytes=400 << 10)
_RECEIPTS_BYTES_MAX: Final = 128 << 10
_RECEIPT_OVERHEAD_BYTES: Final = 32
_RECEIPT_MICROSECONDS: Final = 300_000_000
MARKS_BYTES_MAX: Final = 32 << 10
_ITEM_OVERHEAD_BYTES: Final = 20
#: The room for all but the marks and the older receipts.
_CONTENT_BYTES_MAX: Final = 832 << 10
#: A record with posts is due so long after each write, in case its host has failed.
_CHECK_MS: Final = 3000
#: A removed row's horizon applies to all new entities, so it should be older than any request.
_REMOVAL_MS: Final = _RECEIPT_MICROSECONDS // 1000


class Reminder(NamedTuple):
    """An encoded message that is due at a wall time, and again after ``every_ms`` if not 0."""

    due_ms: int
    every_ms: int
    body: bytes


class Receipt(NamedTuple):
    """The packed outcome of a request, with the fields of its `Deliver`."""

    client: int
    stamp: int
    oldest: int
    outcome: bytes


class Post(NamedTuple):
    """An encoded message in an outbox, with a random id."""

    id: int
    body: bytes


class Mark(NamedTuple):
    """The id of the last post of a sender that was applied, or rejected with a packed error."""

    post: int
    error: bytes


class Events(NamedTuple):
    """The latest packed events, and the number of the last one.

    Attributes:
        series: a random number that tells them from the events before a deletion; 0 without any.
    """

    series: int = 0
    last: int = 0
    bodies: tuple[bytes, ...] = ()

    def after(self, number: int) -> tuple[bytes, ...]:
        """Return the kept events that follow a number."""
        return self.bodies[number - self.last :] if number < self.last else ()


class Record(NamedTuple):
    """Everything that is stored about an entity. Its dictionaries are replaced, never changed.

    Attributes:
        state: the encoded state; empty for the first one.
        outbox: the posts that wait, by the keys of their receivers.
        marks: the marks by the keys of their senders; see `kactors.entities.posts`.
        deleted_ms: the wall time of the last deletion; 0 if none is known.
        check_ms: the wall time at which a host looks after the posts, or removes the row.
    """

    state: bytes
    reminders: dict[str, Reminder]
    receipts: tuple[Receipt, ...] = ()
    horizon: int = 0
    outbox: dict[str, tuple[Post, ...]] = {}  # noqa: RUF012 - it is never changed
    marks: dict[str, Mark] = {}  # noqa: RUF012 - it is never changed
    events: Events = Events()
    deleted_ms: int = 0
    check_ms: int | None = None

    @classmethod
    def decode(cls, data: bytes) -> "Record":
        """Return the record that `encode` has encoded; an empty one for no data.

        Raises:
            TryAgain: it is damaged, or has a later format, which another host may know.
        """
        if not data:
            return NO_RECORD
        if not 1 <= data[0] <= FORMAT:
            raise TryAgain(
                f"the entity is stored in format {data[0]}, and this host knows only those up to "
                f"{FORMAT}: upgrade kactors"
            )
        try:
            return REGISTRY.decode_record(data[1:], cls, COMMAND_LIMITS)
        except WireError as error:
            raise TryAgain(f"the stored record is damaged: {error}") from None

    def encode(self) -> bytes:
        """Return the data of the entity's row."""
        return FORMAT.to_bytes() + pack(self)

    def floor_data(self) -> bytes:
        """Return the `blank` record as data for the floor of a store.

        A store keeps the bytewise greatest data, which has the highest horizon only if all have the
        same format. So this is always format 1, as in the floors that are stored.
        """
        return b"\x01" + pack((b"", {}, (), self.blank().horizon))

    @property
    def exists(self) -> bool:
        """True if the entity has stored a state, a reminder or an event since its last deletion."""
        return bool(self.state or self.reminders or self.events.last)

    @property
    def is_deleted(self) -> bool:
        """True if the entity was deleted, and has stored nothing since."""
        return self.deleted_ms != 0 and not self.exists

    @property
    def due_ms(self) -> int | None:
        """The time of the earliest reminder or of the check, if there is one."""
        if not self.reminders:
            return self.check_ms
        due_ms = min(reminder.due_ms for reminder in self.reminders.values())
        return due_ms if self.check_ms is None else min(due_ms, self.check_ms)

    @property
    def outbox_bytes(self) -> int:
        """An upper bound for the encoded size of the outbox."""
        return sum(posts_bytes(receiver, posts) for receiver, posts in self.outbox.items())

    @property
    def marks_bytes(self) -> int:
        """An upper bound for the encoded size of the marks."""
        marks = self.marks.items()
        return sum(len(sender) + len(mark.error) + _ITEM_OVERHEAD_BYTES for sender, mark in marks)

    def check_size(self, outcome: bytes) -> None:
        """Raise `EncodeError` if the record might not fit into a row with a further receipt."""
        if not (self.outbox or self.marks or self.events.last):
            return  # the limits of the parts are enough
        last_outcome = self.receipts[-1].outcome if self.receipts else b""
        size = len(self.state) + len(pack(self.reminders)) + max(len(outcome), len(last_outcome))
        size += self.outbox_bytes + sum(map(len, self.events.bodies))
        if size > _CONTENT_BYTES_MAX:
            raise EncodeError(
                f"the state, the reminders, the posts, the events and the last answer have {size} "
                f"bytes together: keep them below {_CONTENT_BYTES_MAX}"
            )

    def with_check(self, wall_ms: Callable[[], int], *, is_delayed: bool = False) -> "Record":
        """Return the record with the time at which a host has to look after it next.

        Args:
            is_delayed: whether its posts or its removal have outlasted a check. Frequent checks of
                all such records would keep an overloaded system from catching up.
        """
        check_ms = None
        if self.outbox:
            check_ms = wall_ms() + (10 * _CHECK_MS if is_delayed else _CHECK_MS)
        elif self.is_deleted:
            since_ms = wall_ms() if is_delayed else self.deleted_ms
            check_ms = max(since_ms + _REMOVAL_MS, wall_ms() + _CHECK_MS)
        return self if check_ms == self.check_ms else self._replace(check_ms=check_ms)

    def blank(self) -> "Record":
        """Return an empty record that refuses all requests that this one has handled."""
        stamps = [receipt.stamp for receipt in self.receipts]
        return Record(b"", {}, horizon=max([self.horizon, *stamps]))

    def deleted(self, now_ms: int) -> "Record":
        """Return what remains of a deleted entity until its row is removed."""
        return NO_RECORD._replace(
            # The time also bars requests that their clients gave up before they arrived.
            horizon=max(self.blank().horizon, now_ms * 1000),
            outbox=self.outbox,
            marks=self.marks,
            deleted_ms=max(now_ms, self.deleted_ms + 1),
        )

    def outcome_of(self, request: Deliver) -> bytes | None:
        """Return the outcome of an earlier attempt; None if none was committed.

        Raises:
            TryAgain: the record has forgotten that.
        """
        horizon, client, stamp = self.horizon, request.client, request.stamp
        for its_client, its_stamp, oldest, outcome in self.receipts:
            if its_client == client:
                if its_stamp == stamp:
                    return outcome
                horizon = max(horizon, oldest - 1)
        if stamp <= horizon:
            raise TryAgain("the entity has forgotten requests of this age", horizon=horizon)
        return None

    def with_receipt(self, request: Deliver, outcome: bytes) -> "Record":
        """Return the record with a further receipt; it has to be `pruned` before it is stored."""
        receipt = Receipt(request.client, request.stamp, request.oldest, outcome)
        return Record(self.state, self.reminders, (*self.receipts, receipt), *self[3:])

    def pruned(self, now_us: int) -> "Record":
        """Return the record without the receipts that are no longer needed, or have no room."""
        if len(self.receipts) < 2:
            return self
        *earlier, last = self.receipts
        kept, oldest = [last], {last.client: last.oldest}
        # One clock that is far ahead must not expire the receipts of all others.
        expired = min(last.stamp, now_us) - _RECEIPT_MICROSECONDS
        horizon, room = self.horizon, _RECEIPTS_BYTES_MAX
        for receipt in reversed(earlier):
            if receipt.stamp < oldest.setdefault(receipt.client, receipt.oldest):
                continue  # the `oldest` of the client's last receipt stands for it
            room -= len(receipt.outcome) + _RECEIPT_OVERHEAD_BYTES
            if room < 0 or receipt.stamp < expired:
                horizon = max(horizon, receipt.stamp)
            else:
                kept.append(receipt)
        return Record(self.state, self.reminders, tuple(reversed(kept)), horizon, *self[4:])


NO_RECORD: Final = Record(b"", {})
"""The record of an entity that was never written."""


def posts_bytes(receiver: str, posts: tuple[Post, ...]) -> int:
    """Return an upper bound for the encoded size of the posts for one receiver."""
    if not posts:
        return 0
    return len(receiver) + sum(len(post.body) + _ITEM_OVERHEAD_BYTES for post in posts)
