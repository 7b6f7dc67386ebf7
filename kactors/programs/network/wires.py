"""Real sockets that carry simulated connections, for code that blocks, polls, or is written in C.

Theory of operation
===================

The file descriptor of a connected socket is one end of a non-blocking pair of local sockets.
`Wire.pump` moves bytes between the other end and the simulated connection. So TLS, `select`, and
file objects of sockets work unchanged. Only blocking calls are replaced: the thread waits in
virtual time until something has happened in the network, and tries again.
"""

from __future__ import annotations

import _socket
import errno
import os
import socket
import ssl
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Final, TypeVar
from weakref import WeakSet

from greenlet import GreenletExit

from kactors.programs.network.datagrams import Datagram, Datagrams, DatagramSocket
from kactors.programs.network.resolver import addresses_of, peer_address, socket_address
from kactors.programs.network.transport import system_error
from kactors.transport.streams.sim.endpoint import Backlog
from kactors.transport.streams.sim.ports import EVERY, LOCAL, Binding, is_loopback

if TYPE_CHECKING:
    from kactors.programs.processes.process import Process
    from kactors.programs.processes.thread import ProgramThread
    from kactors.transport.streams.sim.endpoint import Endpoint

T = TypeVar("T")

_BYTES: Final = 65_536
_DATAGRAM_BYTES_MAX: Final = 65_507
_DATAGRAMS_QUEUED_MAX: Final = 256
"""About as many small datagrams as the default receive buffer of Linux holds."""
_AGAIN: Final = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class _Pair:
    """A local socket pair: one descriptor is the program's, the other one is ours."""

    def __init__(self, process: Process, descriptor: int | None) -> None:
        # Not `socket.socketpair`, whose sockets have the methods that programs get.
        program_end, self.inner = _socket.socketpair()
        self.inner.setblocking(False)
        program_end.setblocking(False)
        if descriptor is None:
            self.descriptor = program_end.detach()
        else:
            self.descriptor = descriptor
            os.dup2(program_end.fileno(), descriptor, inheritable=False)
            program_end.close()
        self.inode = os.fstat(self.descriptor).st_ino
        self.process = process
        process.wires.add(self)

    def pump(self) -> None:
        """Move bytes between our end of the pair and the simulated connection."""

    def close(self) -> None:
        """Close our end."""
        self.inner.close()


class Wire(_Pair):
    """A connected socket.

    Args:
        endpoint: this side of the simulated connection.
        descriptor: the file descriptor of the program's socket; a new one unless given.

    Attributes:
        connecting: whether the program has called `connect`, and no call has returned its result.
    """

    def __init__(self, process: Process, endpoint: Endpoint, descriptor: int | None = None) -> None:
        super().__init__(process, descriptor)
        self.endpoint = endpoint
        self._out, self._in = b"", b""
        self._ended = self._gone = self.connecting = False
        self._filler_bytes = 0
        endpoint.changed = process.wires.changed
        process.owns(endpoint)

    @property
    def names(self) -> tuple[Any, Any]:
        """The addresses of both sides."""
        endpoint = self.endpoint
        names = endpoint.stack.network.names
        local = socket_address(names.address(endpoint.stack.name), endpoint.port)
        remote = peer_address(endpoint)
        return local, remote

    def block_writes(self) -> None:
        """Fill the socket's buffer, so that it polls as writable only once `connect` has ended."""
        with suppress(BlockingIOError):
            while True:
                # Not `os.write`, whose replacement for programs wakes the threads that poll.
                self._filler_bytes += os.writev(self.descriptor, [bytes(_BYTES)])

    def pump(self) -> None:
        """Move bytes in both directions, as far as there is room."""
        self.send()
        self._forward_to_socket()

    def send(self) -> None:
        """Send what the program has written, as far as there is room."""
        endpoint = self.endpoint
        while self._filler_bytes:
            if not endpoint.opened and endpoint.error is None:
                return
            self._filler_bytes -= len(self.inner.recv(self._filler_bytes))
        while not self._gone and endpoint.error is None:
            if not self._out:
                try:
                    self._out = self.inner.recv(_BYTES)
                except BlockingIOError:
                    return
                except OSError:
                    self._out = b""
                if not self._out:  # the program has ended its half, or closed
                    self._gone = True
                    endpoint.end()
                    return
            taken = endpoint.push(self._out)
            self._out = self._out[taken:]
            if self._out:
                return

    def _forward_to_socket(self) -> None:
        endpoint = self.endpoint
        while self._in or endpoint.unread:
            self._in = self._in or endpoint.pull(_BYTES)
            try:
                sent = self.inner.send(self._in)
            except OSError:  # full, or closed
                return
            self._in = self._in[sent:]
        if (endpoint.ended or endpoint.error is not None) and not self._ended:
            self._ended = True
            with suppress(OSError):
                self.inner.shutdown(socket.SHUT_WR)

    def close(self) -> None:
        """Close the connection, after what the program has written."""
        self.send()
        with suppress(OSError):
            while self._out and (data := self.inner.recv(_BYTES)):
                self._out += data
        super().close()
        self.process.disowns(self.endpoint)  # it outlives the process, too
        self._linger()

    def _linger(self) -> None:
        """Send what did not fit into the peer's window before the close, as a kernel does."""
        endpoint = self.endpoint
        if endpoint.sending and not endpoint.unread:
            self._out = self._out[endpoint.push(self._out) :]
            if self._out:
                endpoint.changed = self._linger
                return
        endpoint.close()

    def check(self) -> None:
        """Raise the error that has broken the connection, once all earlier data has been read."""
        if self.endpoint.error is not None and not self._in and not self.endpoint.unread:
            raise system_error(self.endpoint.error)


class ListeningWire(_Pair):
    """A socket that listens on a port; it is readable while a connection waits to be accepted."""

    def __init__(self, process: Process, port: int, descriptor: int, *, local: bool) -> None:
        super().__init__(process, descriptor)
        self.backlog = Backlog(process.stack, port, local=local)
        self.backlog.changed = process.wires.changed
        process.listens(self.backlog)
        self._accepted: deque[Endpoint] = deque()
        self._is_handed_over = False
        stack = process.stack
        address = "127.0.0.1" if local else stack.network.names.address(stack.name)
        self.names = socket_address(address, self.backlog.port), None

    def pump(self) -> None:
        """Accept new simulated connections; write a byte for each, to make the socket readable."""
        while not self._is_handed_over and (endpoint := self.backlog.next()) is not None:
            self._accepted.append(endpoint)
            self.inner.send(b"+")

    def hand_over(self) -> Backlog:
        """Leave the connections to a server of asyncio, including those that wait already."""
        self._is_handed_over = True
        while self._accepted:
            self.backlog._waiting.appendleft(self._accepted.pop())
        return self.backlog

    def accept(self) -> tuple[int, Any]:
        """Return the descriptor of the next connection, and the address of its other side."""
        if not self._accepted:
            raise BlockingIOError
        os.read(self.descriptor, 1)
        wire = Wire(self.process, self._accepted.popleft())
        return wire.descriptor, wire.names[1]

    def close(self) -> None:
        """Stop listening."""
        self.backlog.close()
        super().close()


class DatagramWire(_Pair):
    """A UDP socket; it is readable while a datagram waits.

    Raises:
        OSError: the port is in use.
    """

    def __init__(self, process: Process, descriptor: int, address: Any) -> None:
        host, stack = address[0], process.stack
        self._datagrams = Datagrams.of(stack.network)
        self._binding = Binding(
            LOCAL if is_loopback(host) else EVERY,
            address[1] or stack.free_port(),
            receiver=DatagramSocket(self._arrive),
        )
        if not self._datagrams.bind(stack, self._binding):
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
        super().__init__(process, descriptor)
        self._host = addresses_of(process, host or "0.0.0.0")[0]  # noqa: S104 - simulated
        self._queue: deque[Datagram] = deque()

    @property
    def names(self) -> tuple[Any, Any]:
        """The socket's address, and that of its peer if it is connected."""
        return socket_address(self._host, self._binding.port), self._binding.peer

    def connect(self, address: Any) -> None:
        """Send to one address by default, and receive only from it."""
        self._binding.peer = addresses_of(self.process, address[0])[0], address[1]

    def send_to(self, data: Any, address: Any = None) -> int:
        """Send a datagram; return its size."""
        address, data = address or self._binding.peer, bytes(data)
        if address is None or len(data) > _DATAGRAM_BYTES_MAX:
            number = errno.EDESTADDRREQ if address is None else errno.EMSGSIZE
            raise OSError(number, os.strerror(number))
        host = addresses_of(self.process, address[0])[0]
        self._datagrams.send(self.process.stack, self._binding.port, host, address[1], data)
        return len(data)

    def _arrive(self, datagram: Datagram) -> None:
        if len(self._queue) < _DATAGRAMS_QUEUED_MAX:
            if not self._queue:
                self.inner.send(b"+")
            self._queue.append(datagram)
            self.process.wires.changed()

    def receive(self, size: int) -> tuple[bytes, Any]:
        """Return the next datagram, cut to a size, and its sender."""
        if not self._queue:
            raise BlockingIOError
        datagram = self._queue.popleft()
        if not self._queue:
            os.read(self.descriptor, 1)
        return datagram.data[:size], socket_address(*datagram.sender)

    def close(self) -> None:
        """Release the port."""
        self._datagrams.unbind(self.process.stack, self._binding)
        super().close()


class Wires:
    """The simulated sockets of a process."""

    def __init__(self) -> None:
        self._wires: dict[int, Any] = {}
        self._waiting: dict[ProgramThread, None] = {}
        self._sockets: WeakSet[Any] = WeakSet()

    def of(self, sock: Any) -> None:
        """Remember a socket object, to close it at the end of the process."""
        self._sockets.add(sock)

    def of_datagrams(self, process: Process, sock: Any, address: Any = ("", 0)) -> DatagramWire:
        """Return the wire of a UDP socket, which is bound first if it has none."""
        wire: DatagramWire | None = self.find(sock.fileno())
        self.of(sock)
        return wire or DatagramWire(process, sock.fileno(), address)

    def add(self, wire: Any) -> None:
        """Register a simulated socket under its descriptor."""
        before = self._wires.pop(wire.descriptor, None)
        if before is not None:  # it was closed without a word, by the garbage collection
            before.close()
        self._wires[wire.descriptor] = wire

    def find(self, descriptor: int) -> Any:
        """Return the simulated socket of a descriptor, or ``None``."""
        wire = self._wires.get(descriptor)
        if wire is not None and os.fstat(descriptor).st_ino != wire.inode:
            del self._wires[descriptor]
            wire.close()
            return None
        return wire

    def closed(self, descriptor: int) -> None:
        """Close our side of a socket that the program has closed."""
        wire = self._wires.pop(descriptor, None)
        if wire is not None:
            wire.close()

    def changed(self) -> None:
        """Wake the threads that wait for a socket."""
        for thread in self._waiting:
            thread.wake()

    @contextmanager
    def waking(self, thread: Any) -> Iterator[None]:
        """Wake a thread whenever a socket changes."""
        self._waiting[thread] = None
        try:
            yield
        finally:
            self._waiting.pop(thread, None)

    def pump(self) -> None:
        """Move bytes on all sockets."""
        for wire in tuple(self._wires.values()):
            wire.pump()

    def end(self) -> None:
        """Forget all sockets, without closing their connections: the process does that."""
        for wire in self._wires.values():
            (wire if isinstance(wire, DatagramWire) else wire.inner).close()
        self._wires.clear()
        for sock in tuple(self._sockets):
            _socket.socket.close(sock)

    def attempt(
        self, thread: ProgramThread, wire: Any, action: Callable[[], T], timeout: float | None
    ) -> T:
        """Call a socket function, retrying in virtual time while it would block.

        Raises:
            TimeoutError: the timeout has expired.
            BlockingIOError: the call would block, and ``timeout`` is 0.
        """
        process = thread.process
        if process.dead:
            raise GreenletExit  # a server that has caught the kill would poll its closed socket
        deadline = None if timeout is None else process.monotonic() + timeout
        with self.waking(thread):
            while True:
                wire.pump()
                try:
                    result = action()
                except _AGAIN as blocked:
                    if isinstance(blocked, ssl.SSLError):
                        wire.send()  # TLS has written, too, such as its part of the handshake
                    if timeout == 0:
                        raise
                else:
                    wire.pump()
                    return result
                left = None if deadline is None else deadline - process.monotonic()
                if left is not None and left <= 0:
                    raise TimeoutError("timed out")
                thread.wait(left)
