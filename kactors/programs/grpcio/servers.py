"""The ports and the connections of a server, and its two ways to stop."""

from __future__ import annotations

import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final

from kactors.programs.grpcio.calls import ServerCall
from kactors.programs.grpcio.engine import Action, Engine, Link, Queue
from kactors.programs.grpcio.settings import address_text, read_options, read_target, refuse
from kactors.programs.network.resolver import resolve
from kactors.programs.network.tcp import TcpSocket
from kactors.transport.grpc.status import StatusCode
from kactors.transport.http2.headers import Headers
from kactors.transport.http2.stream import Stream
from kactors.transport.streams.sim.ports import ANY_V4, ANY_V6

_PENDING_CALLS_MAX: Final = 1000
_USER_TIMEOUT_MS: Final = struct.pack("i", 20_000)


class Server:
    """A server that passes each new call to a function.

    Attributes:
        queue: the queue that gets its events, in the blocking interface.
    """

    def __init__(self, engine: Engine, options: Any, on_call: Callable[[ServerCall], None]) -> None:
        self.engine = engine
        self.queue: Queue | None = None
        self._options = read_options(engine, options)
        self._on_call = on_call
        self._listeners: dict[socket.socket, TcpSocket] = {}
        self._links: dict[Link, dict[ServerCall, None]] = {}
        self._call_count = 0
        self._on_stopped: Action | None = None

    def add_port(self, address: bytes, credentials: object = None) -> int:
        """Listen at an address; return the port, or 0 if that has failed."""
        process = self.engine.process
        if credentials is not None:
            refuse(process, "gRPC's `add_secure_port`", "use `add_insecure_port`")
        host, port = read_target(self.engine, address.decode())[0]
        try:
            # Either wildcard stands for both families.
            infos = resolve(process, ANY_V6 if host == ANY_V4 else host or "?", port)
        except socket.gaierror:
            return 0
        for family, *_, own in infos:
            sock, simulated = self.engine.open_socket(family)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            shares_port = bool(self._options["grpc.so_reuseport"])
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, shares_port)
            simulated.options.values["TCP_USER_TIMEOUT"] = _USER_TIMEOUT_MS  # macOS cannot set it
            with suppress(OSError, OverflowError):
                sock.bind(own)
                sock.listen(socket.SOMAXCONN)
                self._listeners[sock] = simulated
                return simulated.own[1]
            sock.close()
        return 0

    def start(self) -> None:
        """Begin to accept connections."""
        for simulated in self._listeners.values():
            simulated.watchers[lambda _: self.engine.soon(self._accept, self.queue)] = None
        self._accept()

    def _accept(self) -> None:
        for listener, simulated in self._listeners.items():
            while simulated.events():
                sock, address = simulated.accept(listener)
                self._add_link(sock, address_text(address))

    def _add_link(self, sock: socket.socket, peer: str) -> None:
        def begin_call(stream: Stream, headers: Headers) -> ServerCall:
            call = ServerCall(self.engine, self._options, link, stream, headers)
            call.peer, calls[call] = peer, None
            call.watchers.append(partial(self._forget_if_over, calls, call))
            self._call_count += 1
            # Computing takes no virtual time, so any of them might really still be in the queue.
            if self._call_count > _PENDING_CALLS_MAX:
                self.engine.warn_of_missing(
                    "grpc-pending-calls",
                    f"serves more than {_PENDING_CALLS_MAX:,} calls at once",
                    "may cancel some",
                )
            self._on_call(call)
            return call

        link = Link(self.engine, sock, self._on_change, begin_call)
        calls = self._links[link] = {}
        link.queue = self.queue
        link.read()

    def _on_change(self, link: Link) -> None:
        if link.problem:
            del self._links[link]
            self._check_stopped()

    def _check_stopped(self) -> None:
        if self._on_stopped is not None and not self._links:
            on_stopped, self._on_stopped = self._on_stopped, None
            on_stopped()

    def stop(self, on_stopped: Action) -> None:
        """Take no more calls, and call a function when the present ones are over."""
        while self._listeners:
            sock, simulated = self._listeners.popitem()
            simulated.watchers.clear()
            sock.close()
        for link in self._links:
            link.drain()
        self._on_stopped = on_stopped
        self._check_stopped()
        self.engine.flush()

    def cancel_calls(self) -> None:
        """End all calls and connections at once."""
        for link, calls in tuple(self._links.items()):
            for call in tuple(calls):
                call.cancel(StatusCode.UNAVAILABLE, "Cancelling all calls")
            link.close("Cancelling all calls")

    def _forget_if_over(self, calls: dict[ServerCall, None], call: ServerCall) -> bool:
        if call.status is not None:
            del calls[call]
            self._call_count -= 1
        return call.status is not None
