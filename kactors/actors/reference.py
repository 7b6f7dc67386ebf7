"""References to actors, through which code sends messages and requests."""

from collections.abc import Coroutine
from typing import Any, Protocol

import attrs

from kactors.actors.errors import AddressError
from kactors.actors.outgoing import Outgoing
from kactors.actors.request import Request, StreamRequest
from kactors.actors.stream_reader import StreamReader
from kactors.interpreter import classes
from kactors.transport.envelope import Address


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
    """A reference to an actor, with the sender's address for messages and requests.

    Get one from `System.ref` or `Actor.ref`. It refers to a name and not to an instance, so it
    stays valid when the other actor or its host restarts.
    """

    system: SendingSystem = attrs.field(repr=False)
    source: Address
    target: Address

    def send(self, message: object) -> None:
        """Send a one-way message without waiting; it may be dropped silently, as by `Actor.send`.

        Raises:
            EncodeError: the message is not declared with ``@message``, or a field has a bad type.
                It was not sent.
        """
        self.system.outgoing.send(self.source, self.target, message)

    async def enqueue(self, message: object, *, timeout: float | None = None) -> None:
        """Send a one-way message, and wait until the actor's mailbox has taken it.

        Unlike with `send`, a full mailbox makes the sender wait. When this returns, the message has
        not necessarily been handled, and it is still lost if the actor ends first.

        After a timeout or a cancellation the message may or may not be in the mailbox. If it still
        waits for room, it is withdrawn, but the actor's host learns of that as late as the network
        delays messages. So on another host it can enter the mailbox even after this has raised.

        Raises:
            DeadlineExceededError: there was no confirmation within ``timeout``, which is 10 seconds
                by default.
            RequestError: another error of `request`, such as `NoSuchActorError`.
        """
        await self.system.outgoing.enqueue(self.source, self.target, message, timeout)

    def request[AnswerT](
        self, message: Request[AnswerT], *, timeout: float | None = None
    ) -> Coroutine[Any, Any, AnswerT]:
        """Send a request, wait for the response, and return it.

        The request is sent once and never repeated. A `remote_error` of the handler is raised here.
        When the timeout expires or the caller is cancelled, the handler is cancelled too, but it
        may have done any part of its work. `Actor.request` has the details, and describes each
        error.

        Args:
            timeout: the seconds to wait. None means 10 seconds, and ``math.inf`` means no limit.

        Raises:
            NoSuchActorError, NotRunningError, UnhandledError, OverloadedError: the request was not
                executed.
            UnreadableError, MessageTooLargeError, EncodeError: the request was not executed,
                because the message cannot be transferred.
            DeadlineExceededError, LifeOverError: the request may or may not have been executed.
            ActorFailedError, ActorStoppedError, RequestCycleError: the handler may have done any
                part of its work.
            AnswerTooLargeError, AnswerGoneError, UnreadableAnswerError: the request was executed,
                but its response is lost.
            ValueError: ``timeout`` is negative or not a number. Nothing was sent.

        Example:
            >>> from kactors.actors import Actor, DeadlineExceededError, Request, World
            >>> from kactors.actors import message, serves
            >>> from kactors.runtime import sleep
            >>> @message("example.bake")
            ... class Bake(Request[str]):
            ...     seconds: int
            >>> class Oven(Actor):
            ...     @serves
            ...     async def bake(self, request: Bake) -> str:
            ...         print("begun")
            ...         await sleep(request.seconds)
            ...         print("finished")
            ...         return "bread"
            >>> async def order(system):
            ...     try:
            ...         await system.ref("kitchen/oven").request(Bake(60), timeout=5)
            ...     except DeadlineExceededError:
            ...         print("too late")
            >>> with World() as world:
            ...     world.add_host("kitchen").deploy(Oven, "oven")
            ...     world.call("kitchen", order)
            ...     world.run_for(100)
            begun
            too late
        """
        return self.system.outgoing.request(self.source, self.target, message, timeout=timeout)

    def open_stream[EventT](self, message: StreamRequest[EventT]) -> StreamReader[EventT]:
        """Return a stream of events, for ``async with`` and ``async for``; see `StreamReader`.

        The request is sent when the block is entered, and a refusal is raised by the first read.

        Raises:
            MessageTooLargeError, EncodeError: the request cannot be sent.
        """
        return self.system.outgoing.open_stream(self.source, self.target, message)


Target = Address | str | Ref
"""An actor's address, the same as the text ``host/name``, or a reference to it."""
