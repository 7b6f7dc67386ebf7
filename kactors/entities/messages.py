"""The messages and errors between clients, regions and activations."""

from typing import Final, NamedTuple

from kactors.actors.errors import NOT_EXECUTED, RequestError
from kactors.actors.request import Request
from kactors.errors import KactorsError
from kactors.wire import message, remote_error

REGION: Final = "entities"
"""The name of the actor that runs the entities of a host."""

GROUP: Final = "entity-store"
"""The name of the replicas that keep the list of hosts, and by default the entities' records."""

#: The children of a region that are no entities.
DEPARTURE: Final = "departure"
FEEDS: Final = "feeds"
STORE: Final = "store"


class EntityConfigError(KactorsError, ValueError):
    """An entity's class, its id or a setting is invalid."""


@remote_error("entities.failed")
class EntityFailed(KactorsError):
    """An entity could not handle a request. Its state is unchanged, and its host has the traceback.

    Attributes:
        entity: its kind and its id.
        problem: the class and the text of the exception.
    """

    entity: str
    problem: str

    def __str__(self) -> str:
        return f"{self.entity} has failed, and its state is unchanged: {self.problem}"


@remote_error("entities.backlog-full")
class BacklogFull(KactorsError):
    """A message was not posted or sent, because too many earlier ones have not been applied.

    Attributes:
        receiver: the kind and the id of the entity for which it was meant.
        limit: the limit that it would have exceeded.
    """

    receiver: str
    limit: str

    def __str__(self) -> str:
        return (
            f"a message for {self.receiver} exceeds the backlog of {self.limit}: send less, or try "
            "again when the earlier ones are applied"
        )


class EntityDeleted(KactorsError):
    """The entity of a subscription was deleted with its events, or replaced from a backup."""


@remote_error("entities.events-missed")
class EventsMissed(KactorsError):
    """The entity does not have the next event of a subscription.

    Attributes:
        entity: its kind and its id.
        after: the number of the last event that the subscriber has seen.
        first: the number with which a subscription can go on.
    """

    entity: str
    after: int
    first: int

    def __str__(self) -> str:
        problem = f"no longer keeps the events {self.after + 1} to {self.first - 1}"
        if self.first <= self.after:
            problem = f"has no event {self.after}, perhaps because it was deleted or restored"
        return f"{self.entity} {problem}: read its state, and subscribe again"


@message("entities.member")
class Member:
    """A host that runs entities.

    Attributes:
        life: a random number that changes whenever its region restarts.
        kinds: the names of the kinds of entities that it runs.
        address: its endpoint for the transports of others, if they may not know it.
    """

    host: str
    life: int
    kinds: tuple[str, ...]
    address: str | None


@message("entities.view")
class View:
    """The hosts that run entities; ``epoch`` grows with each change."""

    epoch: int
    members: tuple[Member, ...]


@message("entities.deliver")
class Deliver(Request[bytes]):
    """One attempt to have a message handled; the answer is the packed result or exception.

    Attributes:
        body: the encoded message.
        client: a random number that identifies the client.
        stamp: identifies the request among those of the client, and is the same in each attempt.
        oldest: the lowest stamp for which the client still waits at this entity.
        repeated: whether an earlier attempt may have been executed, or may still be, so that this
            one must leave a receipt.
        epoch: that of the view by which the client has chosen the host.
        headers: those of the client's observer.
    """

    body: bytes
    client: int
    stamp: int
    oldest: int
    repeated: bool
    epoch: int
    headers: dict[str, str] | None = None


@message("entities.delete")
class DeleteEntity(Request[None]):
    """The message of `EntityRef.delete`, as ``admit`` and observers see it; it can be posted."""


@message("entities.collected")
class Collected:
    """The answer to `Collect`.

    Attributes:
        post: the id of the last post that the sender can remove, if any.
        error: the packed error if that post was rejected.
        failed_post: the id of the next post, if its handler has failed.
        unreadable: the reason for which the sender's record cannot be decoded, if it cannot.
    """

    post: int | None = None
    error: bytes = b""
    failed_post: int | None = None
    unreadable: str = ""


@message("entities.collect")
class Collect(Request[Collected]):
    """Asks an entity to apply the posts that the one with the key ``sender`` has stored for it.

    Attributes:
        last_attempt_of: the id of a post that is to be rejected if its handler fails again.
        crash: if that post ends each activation, the reason for which it is rejected untried.
    """

    sender: str
    last_attempt_of: int | None
    crash: str
    epoch: int


@message("entities.settle")
class Settle(Request[bool]):
    """Asks an entity to remove the posts that a receiver has `Collected`, and whether it has.

    Attributes:
        is_last_attempt: whether to remove a rejected post even if the entity fails to take it back.
    """

    receiver: str
    post: int | None
    error: bytes
    is_last_attempt: bool
    epoch: int


class Cursor(NamedTuple):
    """The position after the last event of one version of a record, with the fields of that."""

    version: int
    series: int
    last: int
    deleted_ms: int

    def follows_deletion(self, earlier: "Cursor") -> bool:
        """Return whether the entity was deleted since an earlier position."""
        # The time of a deletion is lost with the row, and there is no series without an event.
        has_other_series = earlier.series not in (0, self.series)
        return has_other_series or self.deleted_ms not in (0, earlier.deleted_ms)

    def has_news(self, earlier: "Cursor") -> bool:
        """Return whether a subscriber at an earlier position has anything to learn."""
        return self.last != earlier.last or self.follows_deletion(earlier)


@message("entities.event_page")
class EventPage:
    """The packed events that end at a cursor."""

    cursor: Cursor
    bodies: tuple[bytes, ...]


@message("entities.read_events")
class ReadEvents(Request[EventPage]):
    """Asks for the events of an entity after a number, or else only for the cursor.

    Attributes:
        cursor: that of the last page; without it, the host asks its store and answers at once.
        seconds: the time to wait if there is nothing new since that.
    """

    key: str
    after: int | None
    cursor: Cursor | None
    seconds: float
    epoch: int


@message("entities.await_departure")
class AwaitDeparture(Request[View]):
    """Tells a host the sender's view, and asks for the one in which that host has handed over."""

    view: View


@message("entities.find_lost")
class FindLost(Request[list[int]]):
    """Asks a region which of the sender's requests, by their numbers, its host does not have."""

    numbers: list[int]


@message("entities.remind")
class Remind(Request[bool]):
    """Asks an activation to do the first work that was due at a poll, and whether to go on."""

    polled_ms: int


@remote_error("entities.try-again")
class TryAgain(KactorsError):
    """An attempt has ended without an outcome.

    Attributes:
        in_doubt: whether it may have been committed, or may still be.
        view: the region's view, if by that another host runs the entity.
        horizon: if the stamp was too old for the entity to recognize a repetition, the highest
            stamp that it has forgotten.
    """

    reason: str
    in_doubt: bool = False
    view: View | None = None
    horizon: int | None = None

    def __str__(self) -> str:
        return self.reason

    @classmethod
    def after(cls, error: RequestError) -> "TryAgain":
        """Return the end of an attempt that has got no answer."""
        return cls(str(error), in_doubt=not isinstance(error, NOT_EXECUTED))
