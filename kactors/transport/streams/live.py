"""Streams of the live world: TCP on asyncio or trio."""

from __future__ import annotations

import errno
import socket
import ssl
from collections.abc import Awaitable, Generator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

from kactors.runtime.contexts import OWNER
from kactors.runtime.live.backend import current_backend
from kactors.runtime.live.host import LiveHost, until_resumed
from kactors.system import platforms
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
_UNSENT_BYTES_MAX: Final = 16 * 1024
"""The kernel takes no more than this beyond what the network can carry, so that senders notice."""
_OUT_OF_RESOURCES: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})


class LiveStreamNetwork:
    """The `StreamNetwork` of one live host: this machine's.

    A crash of the host or the end of its world closes the connections of its tasks.
    """

    def __init__(self, host: LiveHost) -> None:
        self._open: dict[_OpenSocket, None] = {}
        host.on_crash.append(self._close_all)
        host.world.on_exit.append(self._close_all)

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
            stream = await until_resumed(self._stream(current_backend().connect_tcp(host, port)))
        return stream if tls is None else await connect_tls(stream, tls, server_name or host)

    async def listen(
        self, port: int, *, host: str | None = None, tls: ssl.SSLContext | None = None
    ) -> Listener:
        """Start listening; see `StreamNetwork.listen`."""
        host = host or LOOPBACK
        with _converting_errors(join_endpoint(host, port)):
            listeners = await self._listeners(port, host)
        for further in listeners[1:]:  # `localhost` may have several addresses
            further.close()
        listener = LiveListener(listeners[0], self._open)
        if (owner := OWNER.get()) is not None:
            owner.note(listener, LiveListener.close)
        return listener if tls is None else TlsListener(listener, tls)

    async def _listeners(self, port: int, host: str) -> Sequence[socket.socket]:
        return await current_backend().listen_tcp(host, port, BACKLOG)

    async def connect_unix(self, path: str) -> ByteStream:
        """Open a connection to a socket in the file system; see `connect` for the errors."""
        with _converting_errors(path):
            return await until_resumed(self._stream(current_backend().connect_unix(path)))

    async def _stream(self, connecting: Awaitable[socket.socket]) -> LiveStream:
        """Register a socket at once, because a paused host may crash before it resumes."""
        return LiveStream(await connecting, self._open)

    def _close_all(self) -> None:
        for resource in tuple(self._open):
            resource.close()


class _OpenSocket:
    """A socket that is registered with its host's network until it is closed."""

    __slots__ = ("_backend", "_reading", "_resources", "_socket", "_watch")

    def __init__(self, opened: socket.socket, resources: dict[_OpenSocket, None]) -> None:
        opened.setblocking(False)
        self._socket = opened
        self._backend = current_backend()
        self._watch = self._backend.watch(opened)
        self._reading = False
        self._resources = resources
        resources[self] = None

    def close(self) -> None:
        """Close the socket at once."""
        self._resources.pop(self, None)
        self._watch.close()

    async def aclose(self) -> None:
        """Close the socket, even if the task is cancelled."""
        self.close()
        await self._backend.sleep(0)


class LiveListener(_OpenSocket):
    """Accepts the connections to one port of this machine."""

    def __init__(self, listening: socket.socket, resources: dict[_OpenSocket, None]) -> None:
        super().__init__(listening, resources)
        self._port: int = listening.getsockname()[1]

    @property
    def port(self) -> int:
        """The bound port."""
        return self._port

    async def accept(self) -> ByteStream:
        """Wait for a connection; see `Listener.accept`."""
        if self._reading:
            raise _busy_error(f"port {self.port}")
        self._reading = True
        try:
            with _converting_errors(f"port {self.port}"):
                return LiveStream(await self._accept(), self._resources)
        finally:
            self._reading = False

    async def _accept(self) -> socket.socket:
        while True:
            await until_resumed(self._watch.wait_readable())
            try:
                return self._socket.accept()[0]
            except OSError as error:
                if error.errno in (errno.EBADF, errno.EINVAL):
                    raise
                if error.errno in _OUT_OF_RESOURCES:
                    await self._backend.sleep(_PAUSE_SECONDS)  # others will close some
                # Anything else concerns a connection that was gone before it was accepted.


class LiveStream(_OpenSocket):
    """A TCP connection of this machine; see `ByteStream`."""

    __slots__ = ("_sending", "_sent_eof", "peer")

    certificate: bytes | None = None
    alpn: str | None = None

    def __init__(self, connected: socket.socket, resources: dict[_OpenSocket, None]) -> None:
        super().__init__(connected, resources)
        self._sending = self._sent_eof = False
        self.peer = _peer_address_text(connected)
        with suppress(OSError):  # unix sockets have no options of TCP
            connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connected.setsockopt(socket.IPPROTO_TCP, platforms.TCP_NOTSENT_LOWAT, _UNSENT_BYTES_MAX)

    def __repr__(self) -> str:
        return f"<stream to {self.peer}>"

    async def do_handshake(self) -> None:
        """Do nothing: there is no TLS."""
        await self._backend.sleep(0)

    async def send_all(self, data: bytes) -> None:
        """Send ``data``; see `ByteStream.send_all`."""
        if self._sending:
            raise _busy_error(self.peer)
        if self._sent_eof:
            raise StreamClosed(f"{self.peer}: this side was closed")
        try:  # what `_converting_errors` does, without its cost for each piece
            await until_resumed(self._send_all(memoryview(data)))
        except OSError:
            with _converting_errors(self.peer):
                raise

    async def _send_all(self, unsent: memoryview) -> None:
        await self._backend.checkpoint_if_cancelled()
        while True:
            try:
                unsent = unsent[self._socket.send(unsent) :]
            except BlockingIOError:
                self._sending = True  # as in simulation, only a sender that waits is in the way
                try:
                    await self._watch.wait_writable()
                finally:
                    self._sending = False
            if not unsent:
                break
        await self._backend.pass_turn()

    def send_nowait(self, data: bytes) -> int:
        """Send as many bytes as possible without waiting; return their number.

        This is only allowed while no task is sending. `send_all` reports errors.
        """
        try:
            return self._socket.send(data)
        except OSError:
            return 0

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Return what has arrived; see `ByteStream.receive_some`."""
        if max_bytes is not None and max_bytes < 0:
            raise ValueError(f"max_bytes is a number from 1 on, not {max_bytes!r}")
        if self._reading:
            raise _busy_error(self.peer)
        self._reading = True
        try:
            return await until_resumed(self._watch.receive(max_bytes or MAX_BYTES))
        except OSError:
            with _converting_errors(self.peer):
                raise
        finally:
            self._reading = False

    async def send_eof(self) -> None:
        """End the sending direction; the peer reads the end of the stream."""
        if self._sending:
            raise _busy_error(self.peer)
        await self._backend.sleep(0)
        if not self._sent_eof:
            with _converting_errors(self.peer):
                self._socket.shutdown(socket.SHUT_WR)
            self._sent_eof = True


def _busy_error(peer: str) -> StreamBusy:
    return StreamBusy(f"{peer}: another task does the same; let one do so")


def _peer_address_text(connected: socket.socket) -> str:
    try:
        if connected.family == socket.AF_UNIX:
            return str(connected.getpeername())
        host, port = connected.getpeername()[:2]
    except OSError:  # it is gone already
        return "a peer that has gone"
    return join_endpoint(host, port)


@contextmanager
def _converting_errors(peer: str) -> Generator[None]:
    """Convert errors of the system to those of `kactors.transport.streams`."""
    try:
        yield
    except OSError as error:
        if error.errno == errno.EBADF:
            raise StreamClosed(f"{peer}: this side was closed") from error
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
        case errno.ECONNREFUSED | errno.ENOENT:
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
            return PortNotAllowed(
                f"{peer}: this user may not use this address; to listen, take a port from 1024"
            )
        case errno.EHOSTUNREACH | errno.ENETUNREACH:
            return HostUnreachable(f"{peer}: there is no way to this address")
    return ConnectionReset(f"{peer}: the connection was reset")
