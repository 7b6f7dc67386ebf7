"""References to actors, through which code sends messages and requests."""

from collections.abc import Coroutine
from typing import Any, Protocol, TypeVar

import attrs

from kactors.actors.errors import AddressError
from kactors.actors.outgoing import Outgoing
from kactors.actors.request import Request, StreamRequest
from kactors.actors.stream_reader import StreamReader
from kactors.interpreter import classes
from kactors.transport.envelope import Address

AnswerT = TypeVar("AnswerT")
EventT = TypeVar("EventT")


class SendingSystem(Protocol):
    """The protocol of a sender: the actor system of a host, or the life of an actor."""

    outgoing: Outgoing


def parse_address(text: str) -> Address:
    """Read ``host/name``; the name may contain further slashes.

    Raises:
        AddressError: a part is missing.
    """
    host, slash, name = text.partition("/")
    if not (host and slash and name):
        raise AddressError(f"{text!r} is not an address: write it as host/name")
    return Address(host, name)


def as_address(target: "Target") -> Address:
    """Return the address of a target in any of its forms.

    Raises:
        AddressError: it has none of them.
    """
    match target:
        case str():
            return parse_address(target)
        case Ref():
            return target.target
        case (str(host), str(name)):
            return Address(host, name)
    raise AddressError(f"{target!r} is not an address: pass 'host/name', an Address or a Ref")


@classes.frozen
class Ref:
    """A reference to an actor, with the sender's address for messages and requests."""

    system: SendingSystem = attrs.field(repr=False)
    source: Address
    target: Address

    def send(self, message: object) -> None:
        """Send a one-way message, which is delivered at most once."""
        self.system.outgoing.send(self.source, self.target, message)

    async def enqueue(self, message: object, *, timeout: float | None = None) -> None:
        """Send a one-way message, and wait until the actor's mailbox has taken it.

        Unlike with `send`, a full mailbox makes the sender wait. Errors and the timeout are those
        of `request`.
        """
        await self.system.outgoing.enqueue(self.source, self.target, message, timeout)

    def request(
        self, message: Request[AnswerT], *, timeout: float | None = None
    ) -> Coroutine[Any, Any, AnswerT]:
        """Send a request and wait for the response; see `Outgoing.request`."""
        return self.system.outgoing.request(self.source, self.target, message, timeout=timeout)

    def open_stream(self, message: StreamRequest[EventT]) -> StreamReader[EventT]:
        """Open a stream; use the result with ``async with`` and ``async for``."""
        return self.system.outgoing.open_stream(self.source, self.target, message)


Target = Address | str | Ref
"""An actor's address, the same as the text ``host/name``, or a reference to it."""
