"""Envelopes, and the interface of the transports that carry them."""

from collections.abc import Callable, Set
from enum import IntEnum
from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from kactors.runtime.interface import Nursery


class Address(NamedTuple):
    """The address of an actor: ``host/name``."""

    host: str
    name: str

    def __str__(self) -> str:
        return f"{self.host}/{self.name}"


class Kind(IntEnum):
    """The kind of an envelope; the numbers are part of the wire format."""

    SEND = 0
    REQUEST = 1
    REPLY = 2
    FAILURE = 3
    CANCEL = 4
    STREAM_OPEN = 5
    STREAM_EVENT = 6
    STREAM_END = 7
    STREAM_BREAK = 8
    STREAM_CREDIT = 9
    STREAM_HEARTBEAT = 10
    STREAM_RESEND = 11
    STREAM_LEAVE = 12
    STREAM_CONFIRM = 13


class Envelope(NamedTuple):
    """A message with its sender, receiver and other header fields.

    It is encoded as the msgpack array of its fields, with addresses as arrays.

    Attributes:
        kind: a `Kind`.
        source: the sender's address.
        source_incarnation: the sender's incarnation, which increases with each restart of its host;
            answers to an earlier incarnation are dropped.
        target: the receiver's address.
        target_incarnation: the intended incarnation of the receiver, or 0 for any.
        id: correlates a request with its answer, a stream with its events; 0 for a send.
        number: the sequence number of a stream's event, or the credit granted; 1 for a request that
            a serial actor waits for; else 0.
        deadline_ns: the remaining time of the request at its sending; -1 for no limit.
        payload: an encoded message (`kactors.wire`), or nothing.
    """

    kind: int
    source: Address
    source_incarnation: int
    target: Address
    target_incarnation: int
    id: int
    number: int
    deadline_ns: int
    payload: bytes


Deliver = Callable[[Envelope], None]
"""Takes one envelope that has arrived; never waits, never raises."""


LifeOver = Callable[[str, int, Set[int]], None]
"""Called when a life of a host is over. Takes the host, the incarnation of that life (all earlier
ones are over, too), and the numbers of the requests to the host that have not left yet, or whose
answer is here but not delivered yet. Every other request sent to it so far stays unanswered."""


class Transport(Protocol):
    """Carries the envelopes of one host, at most once each."""

    async def start(self, deliver: Deliver, nursery: "Nursery") -> None:
        """Start listening; pass each arriving envelope to ``deliver``.

        Background tasks belong to ``nursery``, and `aclose` ends them.
        """
        ...

    def send(self, envelope: Envelope) -> None:
        """Queue an envelope for delivery, without waiting.

        If that is impossible (no such host, a full queue, a closed transport), it is dropped and
        counted in `statistics` by reason.
        """
        ...

    def watch_lives(self, tell: LifeOver) -> None:
        """Call ``tell`` when another host's incarnation ends, before later envelopes are sent.

        Transports that cannot detect this never call the function.
        """
        ...

    def statistics(self) -> dict[str, int]:
        """Return counters: ``sent``, ``received``, ``dropped: <reason>``, ``closed: <reason>``."""
        ...

    async def aclose(self, *, drain_seconds: float = 0.0) -> None:
        """Stop listening, send queued envelopes for up to ``drain_seconds``, then close."""
        ...
