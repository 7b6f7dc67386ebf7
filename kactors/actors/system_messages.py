"""The messages of the actor named ``system``, which every host has."""

from kactors.actors.request import Request, StreamRequest
from kactors.wire import message


@message("kactors.down")
class Down:
    """The life of a watched actor has ended."""

    reason: str


@message("kactors.watch-actor")
class WatchActor(StreamRequest[Down]):
    """Watch an actor: one event comes when its present life ends."""

    name: str


@message("kactors.actor-report")
class ActorReport:
    """The state of one actor, as part of a `SystemReport`.

    Attributes:
        state: the present state in the life cycle.
        lives: the number of times that an actor with this name was started since the host booted.
        queued: one-way messages that wait.
        serving: requests and streams being served by handlers that wait.
        received: the number of messages received since its last restart, by tag.
        last_failure: the error of its most recent failure; empty if there was none.
        waiting_at: the source line at which each task waits.
    """

    name: str
    state: str
    lives: int
    queued: int
    serving: int
    received: dict[str, int]
    last_failure: str
    waiting_at: tuple[str, ...]


@message("kactors.dead-letter")
class DeadLetter:
    """A message that could not be delivered to an actor.

    Attributes:
        reason: the cause.
        target: the address that it was sent to.
        tag: the tag of the message's class.
    """

    reason: str
    target: str
    tag: str


@message("kactors.system-report")
class SystemReport:
    """The actors of one incarnation of a host, and their message counts.

    Attributes:
        sent: the number of sent messages, requests and stream requests by tag.
        received: the number of received messages, requests and stream requests by tag.
        dead_letters: messages that no actor has taken, by reason.
        latest_dead_letters: the last hundred of them.
        pending: requests of this host that have no answer yet.
        streams: ends of streams that are open.
        transport: the counters of the transport.
    """

    host: str
    incarnation: int
    actors: tuple[ActorReport, ...]
    sent: dict[str, int]
    received: dict[str, int]
    dead_letters: dict[str, int]
    latest_dead_letters: tuple[DeadLetter, ...]
    pending: int
    streams: int
    transport: dict[str, int]


@message("kactors.inspect")
class Inspect(Request[SystemReport]):
    """Ask a host's system for its `SystemReport`."""


@message("kactors.enqueued")
class Enqueued:
    """The message of an `Enqueue` is in its actor's mailbox, or was handled."""


@message("kactors.enqueue")
class Enqueue(Request[Enqueued]):
    """Give an encoded one-way message to an actor, as soon as its mailbox has room."""

    name: str
    payload: bytes


@message("kactors.headers")
class Headers:
    """What an observer passes along with the sender's request of this number."""

    request: int
    values: dict[str, str]


@message("kactors.waiting-request")
class WaitingRequest:
    """An unanswered request, identified by its source, that host's incarnation and its number."""

    source: str
    incarnation: int
    number: int
    target: str


@message("kactors.cycle-probe")
class CycleProbe:
    """Requests of which each cannot be answered before the next; see `kactors.actors.turns`."""

    path: tuple[WaitingRequest, ...]


SYSTEM = "system"
"""The name of the actor that reports on its host."""
