"""References to actors, through which code sends messages and requests."""

from collections.abc import Coroutine
from typing import Any, Protocol, TypeVar

import attrs

from kactors.actors.errors import AddressError
from kactors.actors.outgoing import Outgoing
from kactors.actors.request import Request, StreamRequest
from kactors.actors.stream_reader import StreamReader
from kactors.transport.envelope import Address

AnswerT = TypeVar("AnswerT")
EventT = TypeVar("EventT")


class SendingSystem(Protocol):
    """The protocol of a system that sends; `kactors.actors.system.System` implements it."""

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


@attrs.frozen
class Ref:
    """A reference to an actor, with the sender's address for messages and requests."""

    system: SendingSystem = attrs.field(repr=False)
    source: Address
    target: Address

    def send(self, message: object) -> None:
        """Send a one-way message, which is delivered at most once."""
        self.system.outgoing.send(self.source, self.target, message)

    def request(
        self, message: Request[AnswerT], *, timeout: float | None = None
    ) -> Coroutine[Any, Any, AnswerT]:
        """Send a request and wait for the response; see `Outgoing.request`."""
        return self.system.outgoing.request(self.source, self.target, message, timeout=timeout)

    def open_stream(self, message: StreamRequest[EventT]) -> StreamReader[EventT]:
        """Open a stream; use the result with ``async with`` and ``async for``."""
        return self.system.outgoing.open_stream(self.source, self.target, message)
