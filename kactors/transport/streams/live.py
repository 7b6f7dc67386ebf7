"""Streams of the live world: TCP through trio."""

from __future__ import annotations

import errno
import os
import socket
import ssl
from collections.abc import Generator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

import trio  # noqa: TID251 - live-only module

from kactors.runtime.live.host import LiveHost, until_resumed
from kactors.transport.endpoint import join_endpoint
from kactors.transport.streams.base import (
    MAX_BYTES,
    AddressInUse,
    ByteStream,
    ConnectionRefused,
    ConnectionReset,
    ConnectionTimedOut,
    HostNotFound,
    HostUnreachable,
    Listener,
    PortNotAllowed,
    StreamBusy,
    StreamClosed,
    StreamError,
)
from kactors.transport.streams.tls import TlsListener, connect_tls

LOOPBACK: Final = "127.0.0.1"
BACKLOG: Final = 1024
_PAUSE_SECONDS: Final = 0.05
_TROUBLE: Final = (
    trio.ClosedResourceError,
    trio.BusyResourceError,
    trio.BrokenResourceError,
    OSError,
)
_OUT_OF_RESOURCES: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})


class LiveStreamNetwork:
    """The `StreamNetwork` of one live host: this machine's.

    A crash of the host closes the connections of its tasks.
    """

    def __init__(self, host: LiveHost) -> None:
        self._open: dict[trio.abc.AsyncResource, None] = {}
        host.on_crash.append(self._close_all)

    async def connect(
        self,
        host: str,
        port: int,
        *,
        tls: ssl.SSLContext | None = None,
        server_name: str | None = None,
    ) -> ByteStream:
        """Open a connection; see `StreamNetwork.connect`."""
        with _converting_errors(join_endpoint(host, port)):
            connected = await until_resumed(trio.open_tcp_stream(host, port))
        stream = LiveStream(connected, self._open)
        return stream if tls is None else await connect_tls(stream, tls, server_name or host)

    async def listen(
        self, port: int, *, host: str | None = None, tls: ssl.SSLContext | None = None
    ) -> Listener:
        """Start listening; see `StreamNetwork.listen`."""
        host = host or LOOPBACK
        with _converting_errors(join_endpoint(host, port)):
            listeners = await self._listeners(port, host)
        for further in listeners[1:]:  # `localhost` may have several addresses
            await further.aclose()
        listener = LiveListener(listeners[0], self._open)
        return listener if tls is None else TlsListener(listener, tls)

    async def _listeners(self, port: int, host: str) -> Sequence[trio.SocketListener]:
        return await trio.open_tcp_listeners(port, host=host, backlog=BACKLOG)

    async def connect_unix(self, path: str) -> ByteStream:
        """Open a connection to a socket in the file system; see `connect` for the errors."""
        with _converting_errors(path):
            connected = await until_resumed(trio.open_unix_socket(path))
        return LiveStream(connected, self._open)

    def _close_all(self) -> None:
        for resource in tuple(self._open):
            if isinstance(resource, trio.SocketListener | trio.SocketStream):
                resource.socket.close()
        self._open.clear()


class LiveListener:
    """Accepts the connections to one port of this machine."""

    def __init__(
        self, listener: trio.SocketListener, resources: dict[trio.abc.AsyncResource, None]
    ) -> None:
        self._listener = listener
        self._resources = resources
        resources[listener] = None
        self._port: int = listener.socket.getsockname()[1]

    @property
    def port(self) -> int:
        """The bound port."""
        return self._port

    async def accept(self) -> ByteStream:
        """Wait for a connection; see `Listener.accept`."""
        while True:
            try:
                with _converting_errors(f"port {self.port}"):
                    accepted = await until_resumed(self._listener.accept())
                return LiveStream(accepted, self._resources)
            except OSError as error:
                if error.errno not in _OUT_OF_RESOURCES:
                    raise
                await trio.sleep(_PAUSE_SECONDS)  # others will close some

    async def aclose(self) -> None:
        """Stop listening."""
        self._resources.pop(self._listener, None)
        await self._listener.aclose()


class LiveStream:
    """A TCP connection of this machine; see `ByteStream`."""

    __slots__ = ("_resources", "_stream", "peer")

    certificate: bytes | None = None
    alpn: str | None = None

    def __init__(
        self, stream: trio.SocketStream, resources: dict[trio.abc.AsyncResource, None]
    ) -> None:
        self._stream = stream
        self._resources = resources
        resources[stream] = None
        self.peer = _peer_address_text(stream.socket)

    def __repr__(self) -> str:
        return f"<stream to {self.peer}>"

    async def do_handshake(self) -> None:
        """Do nothing: there is no TLS."""
        await trio.lowlevel.checkpoint()

    async def send_all(self, data: bytes) -> None:
        """Send ``data``; see `ByteStream.send_all`."""
        try:  # what `_converting_errors` does, without its cost for each piece
            await until_resumed(self._stream.send_all(data))
        except _TROUBLE:
            with _converting_errors(self.peer):
                raise

    def send_nowait(self, data: bytes) -> int:
        """Send as many bytes as possible without waiting; return their number.

        This is only allowed while no task is sending. `send_all` reports errors.
        """
        try:
            return os.write(self._stream.socket.fileno(), data)
        except OSError:
            return 0

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Return what has arrived; see `ByteStream.receive_some`."""
        most, descriptor = max_bytes or MAX_BYTES, self._stream.socket.fileno()
        try:
            if descriptor >= 0:
                # trio would try to read first, in vain: what had come was read before.
                await until_resumed(trio.lowlevel.wait_readable(descriptor))
                if self._stream.socket.fileno() == descriptor:
                    with suppress(BlockingIOError):
                        return os.read(descriptor, most)
            return bytes(await until_resumed(self._stream.receive_some(most)))
        except _TROUBLE:
            with _converting_errors(self.peer):
                raise

    async def send_eof(self) -> None:
        """End the sending direction; the peer reads the end of the stream."""
        with _converting_errors(self.peer):
            await self._stream.send_eof()

    async def aclose(self) -> None:
        """Close; see `ByteStream.aclose`."""
        self._resources.pop(self._stream, None)
        await self._stream.aclose()


def _peer_address_text(connected: trio.socket.SocketType) -> str:
    try:
        if connected.family == socket.AF_UNIX:
            return str(connected.getpeername())
        host, port = connected.getpeername()[:2]
    except OSError:  # it is gone already
        return "a peer that has gone"
    return join_endpoint(host, port)


@contextmanager
def _converting_errors(peer: str) -> Generator[None]:
    """Convert errors of trio and the system to those of `kactors.transport.streams`."""
    try:
        yield
    except trio.ClosedResourceError as error:
        raise StreamClosed(f"{peer}: this side was closed") from error
    except trio.BusyResourceError as error:
        raise StreamBusy(f"{peer}: another task does the same; let one do so") from error
    except trio.BrokenResourceError as error:
        raise _convert_error(error.__cause__, peer) from error
    except OSError as error:
        if error.errno in _OUT_OF_RESOURCES:
            raise
        raise _convert_error(error, peer) from error


def _convert_error(error: BaseException | None, peer: str) -> StreamError:
    """Convert an error of the system; of several attempts, the first one counts."""
    while isinstance(error, OSError) and error.errno is None and error.__cause__ is not None:
        error = error.__cause__
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    if isinstance(error, socket.gaierror):
        return HostNotFound(f"{peer}: the name does not resolve ({error.strerror}); check it")
    match error.errno if isinstance(error, OSError) else None:
        case errno.ECONNREFUSED:
            return ConnectionRefused(f"{peer}: nothing listens there; start it first")
        case errno.ETIMEDOUT:
            return ConnectionTimedOut(f"{peer}: no answer")
        case errno.EADDRINUSE:
            return AddressInUse(
                f"something listens at {peer} already: end it, or take another port"
            )
        case errno.EADDRNOTAVAIL:
            return HostNotFound(f"{peer} is no address of this machine: give one, or none")
        case errno.EACCES | errno.EPERM:
            return PortNotAllowed(f"{peer}: this user may not listen there; take a port from 1024")
        case errno.EHOSTUNREACH | errno.ENETUNREACH:
            return HostUnreachable(f"{peer}: there is no way to this address")
    return ConnectionReset(f"{peer}: the connection was reset")
