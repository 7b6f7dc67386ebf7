"""The messages and errors between clients, regions and activations."""

from typing import Final

from kactors.actors.errors import NOT_EXECUTED, RequestError
from kactors.actors.request import Request
from kactors.errors import KactorsError
from kactors.wire import message, remote_error

REGION: Final = "entities"
"""The name of the actor that runs the entities of a host."""

GROUP: Final = "entity-store"
"""The name of the replicas that keep the list of hosts, and by default the entities' records."""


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
        repeated: whether an earlier attempt may have been executed, or may still be.
        epoch: that of the view by which the client has chosen the host.
    """

    body: bytes
    client: int
    stamp: int
    oldest: int
    repeated: bool
    epoch: int


@message("entities.find_lost")
class FindLost(Request[list[int]]):
    """Asks a region which of the sender's requests, by their numbers, its host does not have."""

    numbers: list[int]


@message("entities.remind")
class Remind(Request[bool]):
    """Asks an activation to handle a reminder that was due at a poll, and whether to go on."""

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
