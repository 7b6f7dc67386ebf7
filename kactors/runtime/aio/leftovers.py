"""Ends the asyncio tasks, timers and servers that an actor has started, when its life ends.

asyncio has no owners, but it passes context variables on to whatever some code starts, directly or
through a library. So the methods of the loop that start something are wrapped, and note the result
for the `Owner` in the caller's context. Connections that an actor has opened stay open, because
they may be in a pool that other actors use.
"""

import asyncio
from collections.abc import Callable
from contextvars import Context
from functools import partial
from operator import methodcaller
from typing import Any, Final

from kactors.runtime.aio.task import REPEAT_SECONDS
from kactors.runtime.contexts import OWNER, Owner

_cancel: Final = methodcaller("cancel")
_close: Final = methodcaller("close")


def _cancel_until_done(task: asyncio.Task[Any]) -> None:
    if task.cancel("the life of its actor has ended"):
        # In an empty context, or the end of the next life would cancel the timer.
        timer = task.get_loop().call_later(
            REPEAT_SECONDS, _cancel_until_done, task, context=Context()
        )
        task.add_done_callback(lambda _: timer.cancel())


def _start(end: Any, method: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    """Create a task or a timer."""
    started = method(*args, **options)
    context = options.get("context")
    if (owner := OWNER.get() if context is None else context.get(OWNER)) is not None:
        owner.note(started, end)
    return started


class _Connections:
    """The protocol factory of a server, which closes its connections at the end of a life."""

    def __init__(self, owner: Owner, factory: Callable[[], Any]) -> None:
        self._factory = factory
        self._transports: list[asyncio.BaseTransport] = []
        self._prune_at = 0
        self.closed = False
        # Not for each transport: those of uvloop's TLS cannot be referenced weakly.
        owner.keep(self, _close)

    def __call__(self) -> asyncio.Protocol:
        return _Accepted(self, self._factory())

    def add(self, transport: asyncio.BaseTransport) -> None:
        """Remember a connection, and now and then forget those that have ended."""
        if len(self._transports) >= self._prune_at:
            self._transports = [other for other in self._transports if not other.is_closing()]
            self._prune_at = 2 * len(self._transports)
        self._transports.append(transport)

    def close(self) -> None:
        """Close all connections, after what was written to them has been sent."""
        self.closed = True
        for transport in self._transports:
            if not transport.is_closing():
                transport.close()


class _Accepted(asyncio.Protocol):
    """The first protocol of a server's transport, which hands it to the real one."""

    def __init__(self, connections: _Connections, protocol: Any) -> None:
        self._connections = connections
        self._protocol = protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if self._connections.closed:  # the life has ended during the handshake
            transport.close()
            return
        self._connections.add(transport)
        transport.set_protocol(self._protocol)
        self._protocol.connection_made(transport)


async def _serve(
    method: Callable[..., Any], /, protocol_factory: Any, *args: Any, **options: Any
) -> Any:
    """Create a server."""
    owner = OWNER.get()
    if owner is None:
        return await method(protocol_factory, *args, **options)
    server = await method(_Connections(owner, protocol_factory), *args, **options)
    owner.note(server, _close)
    return server


async def _bind(method: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    """Create an endpoint for datagrams, which listens unless it has a peer."""
    transport, protocol = await method(*args, **options)
    if transport.get_extra_info("peername") is None and (owner := OWNER.get()) is not None:
        owner.note(transport, _close)
    return transport, protocol


def note_leftovers(loop: asyncio.AbstractEventLoop) -> None:
    """Let a loop note what owners start on it from now on."""
    if hasattr(loop, "_kactors_notes"):
        return
    # asyncio's `call_later` calls `call_at`; in uvloop it is the other way round.
    timer = "call_at" if isinstance(loop, asyncio.BaseEventLoop) else "call_later"
    wrappers: dict[str, Callable[..., Any]] = {
        "create_task": partial(_start, _cancel_until_done),
        timer: partial(_start, _cancel),
        "create_server": _serve,
        "create_unix_server": _serve,
        "create_datagram_endpoint": _bind,
    }
    for name, wrapper in wrappers.items():
        setattr(loop, name, partial(wrapper, getattr(loop, name)))
    loop._kactors_notes = True  # type: ignore[attr-defined]  # loops take new attributes
