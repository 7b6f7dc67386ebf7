"""The envelope in which a message travels between actors, and the interface of transports.

An *actor* is a named object on a *host* (a machine or a process), and communicates only by
messages. The actor system of the host encodes each message, puts it into an `Envelope`, and hands
that to the host's `Transport`. A transport knows nothing about the contents. There is one for the
simulated network, and there are others for TCP and Unix sockets.

Actors communicate in three ways, which `Kind` distinguishes: a one-way message; a request with one
response; and a *stream*, in which a writer sends numbered events to the reader that has opened it.

The time from a start of a host to its crash or shutdown is one *life*. Lives are numbered, and that
number is the host's *incarnation*. Envelopes carry it, so that a restarted host does not mistake a
response to its previous life for the response to a new request.
"""

from collections.abc import Callable, Set
from enum import IntEnum
from typing import NamedTuple, Protocol

lazy from kactors.runtime.interface import Nursery


class Address(NamedTuple):
    """The address of an actor: ``host/name``.

    It names an actor and not one instance of it, so it stays valid when the actor restarts.
    Creating one checks nothing: neither the host nor the actor needs to exist.

    Example:
        >>> from kactors.actors import Address
        >>> address = Address("bank", "account")
        >>> address.host, str(address)
        ('bank', 'bank/account')
    """

    host: str
    name: str

    def __str__(self) -> str:
        return f"{self.host}/{self.name}"


class Kind(IntEnum):
    """The kind of an envelope; the numbers are part of the wire format."""

    SEND = 0  # a one-way message

    REQUEST = 1
    REPLY = 2  # the response to a request
    FAILURE = 3  # an error in place of the response
    CANCEL = 4  # the caller has stopped waiting

    # `kactors.actors.stream_writer` explains the protocol of streams.
    STREAM_OPEN = 5
    STREAM_EVENT = 6
    STREAM_END = 7  # the stream has ended normally
    STREAM_BREAK = 8  # the stream has ended with an error
    STREAM_CREDIT = 9  # flow control: the reader allows events up to a number
    STREAM_HEARTBEAT = 10  # the writer is alive, and tells the number of its last event
    STREAM_RESEND = 11  # the reader has missed events
    STREAM_LEAVE = 12  # the reader has stopped reading
    STREAM_CONFIRM = 13  # the reader has received the end or the error


class Envelope(NamedTuple):
    """A message with its sender, receiver and other header fields.

    It is encoded as the msgpack array of its fields, with addresses as arrays.

    Attributes:
        kind: the value of a `Kind`.
        source: the sender's address.
        source_incarnation: the sender's incarnation, which increases with each restart of its host;
            answers to an earlier incarnation are dropped.
        target: the receiver's address.
        target_incarnation: the intended incarnation of the receiver, or 0 for any.
        id: correlates a request with its answer, a stream with its events; 0 for a send.
        number: depends on the kind. For a stream, it is the sequence number of an event, or the
            credit granted. For a request, it is 1 if a serial actor (which handles one message at a
            time) waits for it, so that deadlocks can be detected. Otherwise it is 0.
        deadline_ns: the time that a request has left when it is sent; -1 for no limit. It is a
            duration, because the clocks of hosts differ.
        payload: an encoded message (`kactors.wire`), or empty.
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
"""A callback for the end of another host's life, so that requests to it can fail without a timeout.

Its arguments are:

1. the name of that host;
2. the incarnation that has ended; all earlier ones have ended, too;
3. the ids of the requests to that host that may still succeed, because they have not been sent yet,
   or because their response has arrived and waits to be delivered.

Every other request that was sent to that host so far will never get a response.
"""


class Transport(Protocol):
    """Carries the envelopes of one host, at most once each."""

    async def start(self, deliver: Deliver, nursery: "Nursery") -> None:
        """Start listening; pass each arriving envelope to ``deliver``.

        Background tasks run in ``nursery`` (a task group, as in trio), and `aclose` ends them.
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
