"""The stored form of an entity: its state, its reminders, and receipts of recent requests.

A receipt lets a repeated request get its first answer. Receipts cannot be kept for ever, so the
record also has a *horizon*: the highest stamp among those that it has dropped. A request at or
below it may be a repetition, and is refused. Stamps come from the clients' clocks only so that this
is rare; whatever they are, no request is applied twice.
"""

from typing import Final, NamedTuple

from kactors.entities.messages import Deliver, TryAgain
from kactors.replication.values import COMMAND_LIMITS
from kactors.wire import REGISTRY, Limits

FORMAT: Final = 1
"""The version of the format of records, which is their first byte, and of the built-in store."""

#: With the older receipts, a state and an answer of this size fit into one command of a replica.
VALUE_LIMITS: Final = Limits(size_bytes=400 << 10)
_RECEIPTS_BYTES_MAX: Final = 128 << 10
_RECEIPT_OVERHEAD_BYTES: Final = 32
_RECEIPT_MICROSECONDS: Final = 300_000_000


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


class Record(NamedTuple):
    """Everything that is stored about an entity; an empty ``state`` stands for its first one."""

    state: bytes
    reminders: dict[str, Reminder]
    receipts: tuple[Receipt, ...] = ()
    horizon: int = 0

    @classmethod
    def decode(cls, data: bytes) -> "Record":
        """Return the record that `encode` has encoded.

        Raises:
            TryAgain: it has a later format, which another host may know.
        """
        if data[0] != FORMAT:
            raise TryAgain(
                f"the entity is stored in format {data[0]}, and this host knows only format "
                f"{FORMAT}: upgrade kactors"
            )
        return REGISTRY.decode_record(data[1:], cls, COMMAND_LIMITS)

    def encode(self) -> bytes:
        """Return the data of the entity's row."""
        return bytes([FORMAT]) + REGISTRY.encode_record(self, COMMAND_LIMITS)

    @property
    def due_ms(self) -> int | None:
        """The time of the earliest reminder, if there is one."""
        return min((reminder.due_ms for reminder in self.reminders.values()), default=None)

    def outcome_of(self, request: Deliver) -> bytes | None:
        """Return the outcome of an earlier attempt; None if none was committed.

        Raises:
            TryAgain: the record has forgotten that.
        """
        horizon = self.horizon
        for receipt in self.receipts:
            if receipt.client == request.client:
                if receipt.stamp == request.stamp:
                    return receipt.outcome
                horizon = max(horizon, receipt.oldest - 1)
        if request.stamp <= horizon:
            raise TryAgain("the entity has forgotten requests of this age", horizon=horizon)
        return None

    def with_receipt(self, request: Deliver, outcome: bytes, now_us: int) -> "Record":
        """Return the record with a further receipt, and without those that are no longer needed."""
        kept = [Receipt(request.client, request.stamp, request.oldest, outcome)]
        # One clock that is far ahead must not expire the receipts of all others.
        expired = min(request.stamp, now_us) - _RECEIPT_MICROSECONDS
        horizon, room = self.horizon, _RECEIPTS_BYTES_MAX
        for receipt in reversed(self.receipts):
            if receipt.client == request.client and receipt.stamp < request.oldest:
                continue  # the new receipt's `oldest` stands for it
            room -= len(receipt.outcome) + _RECEIPT_OVERHEAD_BYTES
            if room < 0 or receipt.stamp < expired:
                horizon = max(horizon, receipt.stamp)
            else:
                kept.append(receipt)
        return Record(self.state, self.reminders, tuple(reversed(kept)), horizon)
