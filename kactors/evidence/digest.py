"""The rolling digest of a run: equal digests mean equal runs.

Every delivered message is one event: time, sequence number, source, target, payload. A
checkpoint every few thousand events narrows a difference down to one interval, which a
second run can then keep and compare event by event: see `kactors.evidence.compare`.
"""

import hashlib
import struct
from typing import NamedTuple

from crc32c import crc32c

from kactors.evidence.errors import WindowError
from kactors.interpreter import classes

Name = tuple[str, str]
"""The source or target of a message: a host and a name on it."""

_HEADER = struct.Struct(">qQIII")
_BATCH = 512
_SIZE = 16
_NAMES_MAX = 2048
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
        self._hash = hashlib.blake2b(digest_size=_SIZE)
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
            brief: whether a long payload enters as its CRC-32C, which takes a tenth of the time of
                hashing it. Not for bytes of programs: all data that ends with its own CRC has the
                same one.
        """
        names = self._names
        try:
            from_number = names[source]
            to_number = names[target]
        except KeyError:
            if len(names) >= _NAMES_MAX:  # or it would keep the name of every actor that has lived
                names.clear()
            from_number = self._number(source)
            to_number = self._number(target)
        pending = self._pending
        pending += (
            _HEADER.pack(time_ns, sequence, from_number, to_number, len(payload)),
            crc32c(payload).to_bytes(4) if brief and len(payload) > _SHORT_BYTES else payload,
        )
        if len(pending) > _BATCH:
            self._hash.update(b"".join(pending))
            pending.clear()
        if self._keep is not None and self._keep[0] <= self._events < self._keep[1]:
            self.kept.append(DigestEvent(time_ns, sequence, source, target, payload))
        self._events = events = self._events + 1
        if not events % self._every:
            self._checkpoints.append(Checkpoint(events, self.hexdigest()))

    def hexdigest(self) -> str:
        """Return the digest of the events so far, as 32 hexadecimal digits."""
        if self._pending:
            self._hash.update(b"".join(self._pending))
            self._pending.clear()
        return self._hash.hexdigest()

    def _number(self, name: Name) -> int:
        """Return the number of an address, which is added to the digest on first use."""
        number = self._names.get(name)
        if number is None:
            number = self._names[name] = len(self._names)
            for part in name:
                text = part.encode()
                self._pending += (len(text).to_bytes(4, "big"), text)
        return number
