"""The hook for metrics and traces: an observer runs around requests and their handlers."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from copy import copy
from functools import partial
from typing import Any, Final, Literal

import attrs

from kactors.actors.system_messages import SYSTEM, Headers
from kactors.interpreter import classes
from kactors.transport.envelope import Address, Envelope
from kactors.wire import tag_of
lazy from kactors.actors.outgoing import Outgoing

#: Headers whose request is lost or refused are forgotten after this many later ones.
_WAITING_MAX: Final = 20_000


@classes.frozen
class Exchange:
    """One message at one of its ends, as an observer sees it.

    Attributes:
        side: ``client`` around a request, and ``server`` around the handler of any message.
        source: the sender's address.
        target: the receiver's address.
        message: the request or the one-way message.
        headers: what the client's observer puts here before it yields, the server's finds here.
    """

    side: Literal["client", "server"]
    source: Address
    target: Address
    message: object
    headers: dict[str, str] = attrs.field(factory=dict)

    @property
    def tag(self) -> str:
        """The tag of the message's class."""
        return tag_of(type(self.message))


Observer = Callable[[Exchange], AbstractContextManager[object]]
"""Returns a context manager, in which a request is made or a handler runs."""


class Observation:
    """Calls the observer of one host, and carries headers from and to others.

    Headers are a one-way message that precedes their request. So envelopes keep their format, a
    host without an observer serves the request as usual, and faults still see its tag.
    """

    def __init__(self, observer: Observer, outgoing: Outgoing) -> None:
        self.observer = observer
        self._outgoing = outgoing
        self._request = outgoing.request
        self._arrived: OrderedDict[tuple[Address, int], dict[str, str]] = OrderedDict()

    async def request(
        self, source: Address, target: Address, message: Any, *, timeout: float | None = None
    ) -> Any:
        """Do what `Outgoing.request` does, within the observer."""
        exchange = Exchange("client", source, target, message)
        with self.observer(exchange):
            if exchange.headers:
                headers = Headers(self._outgoing.next_number, exchange.headers)
                self._outgoing.send(source, Address(target.host, SYSTEM), headers)
            return await self._request(source, target, message, timeout=timeout)

    def keep(self, headers: Headers, source: Address) -> None:
        """Keep headers until their request is served."""
        self._arrived[source, headers.request] = headers.values
        if len(self._arrived) > _WAITING_MAX:
            self._arrived.popitem(last=False)

    def observed(self, bound: Any, message: object, envelope: Envelope) -> Any:
        """Return a copy of a bound handler that handles one message within the observer."""
        headers = self._arrived.pop((envelope.source, envelope.id), {})
        exchange = Exchange("server", envelope.source, envelope.target, message, headers)
        observed = copy(bound)
        run = self._await_handler if bound.is_async else self._call_handler
        observed.method = partial(run, exchange, bound.method)
        return observed

    def _call_handler(self, exchange: Exchange, method: Callable[..., Any], *args: Any) -> Any:
        with self.observer(exchange):
            return method(*args)

    async def _await_handler(
        self, exchange: Exchange, method: Callable[..., Awaitable[Any]], *args: Any
    ) -> Any:
        with self.observer(exchange):
            return await method(*args)
