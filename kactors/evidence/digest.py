"""The digest of a simulated run: a hash that is equal for two runs only if they did the same.

A run with the same seed must repeat exactly, and comparing digests checks that. The simulated
network adds each delivered message to a `Digest` as one *event*: its time, sequence number, source,
target and payload. The time is *true time*, the simulation's own clock, which no fault changes.

Keeping all events would take too much memory. So the digest stores a *checkpoint*, its value so
far, every few thousand events. If two runs differ, their checkpoints show the interval with the
first difference. Both are then run again, and keep the events of only that interval, which
`kactors.evidence.compare` compares one by one.
"""

import hashlib
import struct
from typing import NamedTuple

from crc32c import crc32c

from kactors.evidence.errors import WindowError
from kactors.interpreter import classes

Name = tuple[str, str]
"""The source or target of a message: a host and the name of an actor on it."""

#: An event's time, sequence number, number of the source, number of the target, and payload size.
_HEADER = struct.Struct(">qQIII")
#: The number of byte strings that are collected before they are hashed together.
_PENDING_MAX = 512
_DIGEST_BYTES = 16
#: The number of names at which their table is cleared, so that it does not grow with every actor.
_NAMES_MAX = 2048
#: A payload up to this size is always hashed in full; see ``brief`` in `Digest.add`.
_SHORT_BYTES = 128


class DigestEvent(NamedTuple):
    """A delivered message, as included in the digest.

    Attributes:
        time_ns: the true time.
        sequence: the number of the delivery in the run.
        source: the host and the name of the sender.
        target: the host and the name of the receiver.
    """

    time_ns: int
    sequence: int
    source: Name
    target: Name
    payload: bytes


@classes.frozen
class Checkpoint:
    """The digest after a certain number of events."""

    events: int
    digest: str


class Digest:
    """A rolling hash of all events; adding one takes about half a microsecond.

    Args:
        every: the number of events between two checkpoints.
        keep: the range ``(begin, end)`` of events to store, counted from 0, for the comparison with
            another run.

    Attributes:
        kept: the stored events of that range.

    Raises:
        WindowError: ``every`` is not positive, or ``keep`` ends before it begins.
    """

    __slots__ = (
        "_checkpoints",
        "_events",
        "_every",
        "_hash",
        "_keep",
        "_names",
        "_pending",
        "kept",
    )

    def __init__(self, *, every: int = 4096, keep: tuple[int, int] | None = None) -> None:
        if every < 1:
            raise WindowError(f"a checkpoint every {every} events: the interval must be at least 1")
        if keep is not None and not 0 <= keep[0] <= keep[1]:
            raise WindowError(f"events {keep[0]} to {keep[1]}: ask for 0 <= first <= end")
        self.kept: list[DigestEvent] = []
        self._every = every
        self._keep = keep
        self._events = 0
        self._hash = hashlib.blake2b(digest_size=_DIGEST_BYTES)
        # Headers and payloads that the hash has not seen yet; hashing in batches
        # costs a third of hashing one by one.
        self._pending: list[bytes] = []
        # Names are hashed in full once, and by number from then on.
        self._names: dict[Name, int] = {}
        self._checkpoints: list[Checkpoint] = []

    @property
    def events(self) -> int:
        """The number of events."""
        return self._events

    @property
    def keeping(self) -> bool:
        """True if events are stored, and not only hashed."""
        return self._keep is not None

    @property
    def checkpoints(self) -> tuple[Checkpoint, ...]:
        """The digests after each full interval, in order."""
        return tuple(self._checkpoints)

    def add(
        self,
        time_ns: int,
        sequence: int,
        source: Name,
        target: Name,
        payload: bytes,
        *,
        brief: bool = False,
    ) -> None:
        """Add an event to the digest.

        Args:
            brief: whether to hash only the CRC-32C of a long payload, which is ten times as fast.
                Do not use it for bytes that a program under test has sent. These may end with their
                own CRC, and all such data has the same CRC, so differences would go unnoticed.
        """
        # This runs for every message, so the usual case calls no other method of this class.
        names = self._names
        try:
            from_number = names[source]
            to_number = names[target]
        except KeyError:
            if len(names) >= _NAMES_MAX:
                # Equal runs clear the table at the same event, so their digests stay equal.
                names.clear()
            from_number = self._number(source)
            to_number = self._number(target)
        pending = self._pending
        pending += (  # extends `self._pending` in place
            _HEADER.pack(time_ns, sequence, from_number, to_number, len(payload)),
            crc32c(payload).to_bytes(4) if brief and len(payload) > _SHORT_BYTES else payload,
        )
        if len(pending) > _PENDING_MAX:
            self._hash.update(b"".join(pending))
            pending.clear()
        if self._keep is not None and self._keep[0] <= self._events < self._keep[1]:
            self.kept.append(DigestEvent(time_ns, sequence, source, target, payload))
        self._events = events = self._events + 1
        if events % self._every == 0:
            self._checkpoints.append(Checkpoint(events, self.hexdigest()))

    def hexdigest(self) -> str:
        """Return the digest of the events so far, as 32 hexadecimal digits."""
        if self._pending:
            self._hash.update(b"".join(self._pending))
            self._pending.clear()
        return self._hash.hexdigest()

    def _number(self, name: Name) -> int:
        """Return the number that stands for a name; on first use, add the name to the digest."""
        number = self._names.get(name)
        if number is None:
            number = self._names[name] = len(self._names)
            for part in name:
                text = part.encode()
                # The length keeps ("ab", "c") distinct from ("a", "bc").
                self._pending += (len(text).to_bytes(4, "big"), text)
        return number
