"""Requester: the interface of everything that can send requests to actors."""

from collections.abc import Awaitable
from typing import Any, Protocol

from kactors.actors.reference import Target
from kactors.actors.request import Request, StreamRequest
from kactors.actors.stream_reader import StreamReader
from kactors.actors.system import System
from kactors.runtime.random import Random
from kactors.transport.envelope import Address


class HostRequester:
    """Sends requests in the name of a whole host: in tests and in commands.

    Args:
        system: the actor system of the host.
        name: gives each requester on a host its own random number generator.
    """

    def __init__(self, system: System, name: str = "client") -> None:
        self._system = system
        self._name = name

    def request[AnswerT](
        self, target: Target, message: Request[AnswerT], *, timeout: float | None = None
    ) -> Awaitable[AnswerT]:
        """Send a request and wait for the response."""
        return self._system.ref(target).request(message, timeout=timeout)

    def open_stream(self, target: Target, message: StreamRequest[Any]) -> StreamReader[Any]:
        """Open a stream."""
        return self._system.ref(target).open_stream(message)

    def random(self, *key: str | int) -> Random:
        """Return a new random stream for ``key``."""
        return self._system.host.random("asker", self._name, *key)


class Requester(Protocol):
    """Sends requests and opens streams: an `Actor`, or a `HostRequester`."""

    def request[AnswerT](
        self, target: Address, message: Request[AnswerT], *, timeout: float | None = None
    ) -> Awaitable[AnswerT]:
        """Send a request and wait for its answer."""
        ...

    def open_stream(self, target: Address, message: StreamRequest[Any]) -> StreamReader[Any]:
        """Open a stream."""
        ...

    def random(self, *key: str | int) -> Random:
        """Return a random stream that is specific to this requester."""
        ...
