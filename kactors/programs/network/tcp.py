"""The TCP sockets of Python programs.

Source: ``tcp_recvmsg``, ``tcp_sendmsg`` and ``tcp_poll`` in Linux's ``net/ipv4/tcp.c``.
"""

from __future__ import annotations

import errno
import select
import socket
from typing import Any, Final

from kactors.programs.network.connection import Connection
from kactors.programs.network.resolver import socket_address
from kactors.programs.network.socket_rules import system_error
from kactors.programs.network.sockets import DONT_WAIT, PEEK, Descriptor, Socket
from kactors.transport.streams.sim.endpoint import Backlog, Endpoint, ignore_change

_BACKLOG: Final = 128
_BACKLOG_MAX: Final = 4096
_WAIT_ALL: Final = int(socket.MSG_WAITALL)
_LOOPBACK_BUFFER: Final = 2_626_560
"""The send buffer that Linux gives to connections on the loopback interface."""


class TcpSocket(Socket):
    """A socket that listens, is connected, or is neither yet.

    Attributes:
        connection: its connection, once it has asked for one or was accepted.
        backlog: the connections that wait, if it listens.
    """

    connection: Connection | None = None
    backlog: Backlog | None = None
    _capacity = 0
    _is_connecting = False  # no call of `connect` has returned the result yet
    _is_error_taken = False

    def _adopt(self, endpoint: Endpoint) -> Connection:
        connection = self.connection = Connection(endpoint)
        self._is_error_taken = self.shut_read = self.shut_write = False
        endpoint.changed = self._on_change
        self._apply_options()
        return connection

    def _on_change(self) -> None:
        assert self.connection is not None, "its endpoint has called"
        self.connection.update()
        self.table.has_talked |= bool(self.connection.endpoint.unread)
        if self._is_connecting:  # until it is open, the other side may still be replaced
            self._apply_window(self.connection.endpoint)
        self.changed()

    def _apply_options(self) -> None:
        if (connection := self.connection) is None:
            return
        endpoint = connection.endpoint
        is_roomy = endpoint.peer.stack is endpoint.stack and "SO_SNDBUF" not in self.options.values
        self._capacity = _LOOPBACK_BUFFER if is_roomy else self.options["SO_SNDBUF"]
        if self.options.values:
            connection.set_timeouts(self.options.timeouts)
            self._apply_window(endpoint)

    def _apply_window(self, endpoint: Endpoint) -> None:
        if endpoint.opened and "SO_RCVBUF" in self.options.values:
            endpoint.resize_window(self.options["SO_RCVBUF"])

    def setsockopt(self, sock: Any, level: int, option: int, value: Any, *size: int) -> None:
        """Set an option, also for the present connection."""
        super().setsockopt(sock, level, option, value, *size)
        if (level, option) != (socket.IPPROTO_TCP, socket.TCP_NODELAY):  # which every client sets
            self._apply_options()

    @property
    def has_error(self) -> bool:
        """True if the connection has failed, and no call has reported that."""
        connection = self.connection
        return bool(connection and connection.endpoint.error and not self._is_error_taken)

    def take_error(self) -> int:
        """Return the error that no call has reported yet, and forget it; 0 if there is none."""
        if self.connection is None or not self.has_error:
            return 0
        self._is_error_taken = True
        return self.connection.error_number

    def events(self) -> int:
        """Return the events that `poll` would report."""
        connection = self.connection
        if connection is None:
            if self.backlog is not None:
                return select.POLLIN if self.backlog.waiting else 0
            shut = self._events_of_shutdown(reading=self.shut_read, writing=True)
            return select.POLLOUT | select.POLLHUP | shut
        endpoint = connection.endpoint
        if endpoint.error is not None:
            shut = self._events_of_shutdown(reading=True, writing=True)
            if self.has_error:
                return select.POLLOUT | select.POLLERR | shut
            return select.POLLOUT | shut
        events = select.POLLIN if endpoint.unread else 0
        # A third of the buffer has to be free.
        if self.shut_write or (
            endpoint.opened and 3 * len(connection.unsent) <= 2 * self._capacity
        ):
            events |= select.POLLOUT
        if endpoint.ended or self.shut_read:
            events |= self._events_of_shutdown(reading=True, writing=self.shut_write)
        return events

    def close(self) -> None:
        """Close the connection or stop listening."""
        self._disconnect(reset=self.options.resets)
        super().close()

    def _disconnect(self, *, reset: bool) -> None:
        if self.connection is not None:
            self.rules.close(self.connection, reset=reset)
        if self.backlog is not None:
            self.backlog.changed = ignore_change
            self._unbind()
        self.connection = self.backlog = self.peer = None
        self._is_connecting = False
        if self.binding is None:
            self.own = self._unbound
        self.rules.stack.loopback.deliver()

    # -- connecting ----------------------------------------------------------------------

    def bind(self, sock: Any, address: Any) -> None:
        """Take an address and a port."""
        if self._is_open:
            raise system_error(errno.EINVAL)
        super().bind(sock, address)

    def listen(self, _: Any, size: int = _BACKLOG) -> None:
        """Begin to take connections."""
        if self.connection is not None:
            raise system_error(errno.EINVAL)
        binding, size = self.binding or self._bind(self.own), max(0, min(size, _BACKLOG_MAX))
        self.backlog = self.rules.listen(binding, self._claim(self.own), size)
        self.backlog.changed, self.backlog.prompt = self._on_arrival, True

    def _on_arrival(self) -> None:
        self.table.has_talked = True
        self.changed()

    def accept(self, sock: Any) -> tuple[socket.socket, Any]:
        """Return the next connection, and the address of its other side."""
        return self._blocking(sock, lambda: self._accept(sock.proto))

    def _accept(self, protocol: int) -> tuple[socket.socket, Any]:
        if self.backlog is None:
            raise system_error(errno.EINVAL)
        if not self.backlog.waiting:
            raise system_error(errno.EAGAIN)
        # Before the connection is taken, because there may be no descriptor left.
        accepted = socket.socket(self.family, socket.SOCK_STREAM, protocol)
        endpoint = self.backlog.next()
        assert endpoint is not None, "one was waiting"
        simulated = TcpSocket(self.table, self.family, socket.SOCK_STREAM)
        simulated.options.values.update(self.options.values)
        simulated.own, simulated.peer = self.rules.addresses_of_incoming(endpoint)
        simulated._adopt(endpoint)
        Descriptor(accepted.fileno(), simulated, accepted)
        self.table.accepted.add(accepted)
        return accepted, socket_address(*simulated.peer, self.family)

    def connect(self, sock: Any, address: Any) -> None:
        """Connect; a program that does not block calls this again to learn the result."""
        source, target = self._route(address, "connect")
        waiting = errno.EALREADY
        if not self._is_connecting:
            if self.connection is not None or self.backlog is not None:
                raise system_error(errno.EISCONN)
            self._check_source(source, target[0])
            own = source, self.own[1] if self.binding else 0
            prompt = self.rules.is_prompt(self.rules.stack.ports, own, target)
            endpoint = self.rules.dial(own, target, prompt=prompt)
            self.own, self.peer = (source, endpoint.port), target
            self._is_connecting, waiting = True, errno.EINPROGRESS
            self._adopt(endpoint)
            self.changed()
            self.rules.stack.loopback.deliver()
            if sock.gettimeout() == 0:  # even if the answer has come already
                raise system_error(waiting)

        def check_opened() -> None:
            endpoint = self.connection and self.connection.endpoint
            if endpoint and not endpoint.opened and endpoint.error is None:
                raise system_error(waiting)

        if sock.gettimeout() and waiting == errno.EINPROGRESS:
            # With a timeout Python polls and reads SO_ERROR, so the next call has a result, too.
            self.table.attempt(check_opened, sock.gettimeout(), self)
            self._raise_error()
            return
        if sock.gettimeout() is None:
            self._blocking(sock, check_opened, sends=True)
        check_opened()
        if not self._is_open:
            number = self.take_error() or errno.ECONNABORTED
            self._disconnect(reset=True)
            raise system_error(number)
        self._is_connecting = False

    @property
    def _is_open(self) -> bool:
        endpoint = self.connection and self.connection.endpoint
        return bool(endpoint and endpoint.opened and not (endpoint.error or endpoint.finished))

    def getpeername(self, sock: Any) -> Any:
        """Return the address of the other side, as long as the connection is open."""
        if not self._is_open:
            raise system_error(errno.ENOTCONN)
        return super().getpeername(sock)

    def shutdown(self, sock: Any, how: int) -> None:
        """End one direction or both; a socket that listens or connects stops doing so."""
        connection, was_open = self.connection, self._is_open
        is_opening = connection and not (connection.endpoint.opened or connection.endpoint.error)
        if is_opening or self.backlog is not None:
            if is_opening or how != socket.SHUT_WR:
                self._disconnect(reset=True)
                self.changed()
            return
        super().shutdown(sock, how)
        if connection is None or not was_open:
            raise system_error(errno.ENOTCONN)
        connection.endpoint.shut_read = self.shut_read
        if self.shut_write:
            connection.end()
            self.rules.stack.loopback.deliver()

    # -- data ----------------------------------------------------------------------------

    @property
    def room(self) -> int:
        """The number of bytes that `write` would take; -1 if it would fail."""
        connection = self.connection
        if connection is None or self.shut_write or connection.endpoint.error is not None:
            return -1
        if not connection.endpoint.opened:
            return 0
        return max(0, self._capacity - len(connection.unsent) + max(0, connection.endpoint.room))

    def write(self, data: bytes) -> None:
        """Send data, whether there is room or not."""
        assert self.connection is not None, "there was room"
        self.table.has_talked = True
        endpoint = self.connection.endpoint
        self.connection.send(data)
        self.rules.stack.loopback.deliver()
        if endpoint.ended and endpoint.peer.closed and endpoint.peer.stack is endpoint.stack:
            endpoint.on_reset()  # on one host, that arrives before the call returns

    def _send(self, sock: Any, data: Any, flags: int, *, is_all: bool = False) -> int:
        """Send data; the timeout of the socket is for all of them."""
        is_patient = sock.gettimeout() is None and not self.options.seconds("SO_SNDTIMEO")
        whole, sent = is_all or (is_patient and not flags & DONT_WAIT), 0

        def send_more() -> None:
            nonlocal sent
            if (room := self.room) < 0:
                if sent and not is_all:
                    return  # the next call gets the error
                raise system_error(self.take_error() or errno.EPIPE)
            if piece := bytes(view[sent : sent + room]):
                sent += len(piece)
                self.write(piece)
            if sent < len(view) and (whole or not sent):
                raise system_error(errno.EAGAIN)

        with memoryview(data) as buffer, buffer.cast("B") as view:
            self._blocking(sock, send_more, flags, sends=True)
        return sent

    def send(self, sock: Any, data: Any, flags: int = 0) -> int:
        """Send data; as on Linux, a socket without a timeout waits until it has taken all."""
        if type(data) is bytes and not flags and 0 < len(data) <= self.room:  # the usual case
            self.write(data)
            return len(data)
        return self._send(sock, data, flags)

    def _send_to(self, sock: Any, data: Any, _: Any, flags: int = 0) -> int:
        """Send data; a connection ignores the address."""
        return self.send(sock, data, flags)

    def _joined(self, sock: Any, buffers: Any) -> bytes:
        """Leave out what cannot be sent, because a transport offers all its data each time."""
        if sock.gettimeout() != 0:
            return b"".join(buffers)
        parts, left = [], max(self.room, 1)
        for buffer in buffers:
            parts.append(memoryview(buffer).cast("B")[:left])
            if not (left := left - len(parts[-1])):
                break
        return b"".join(parts)

    def sendall(self, sock: Any, data: Any, flags: int = 0) -> None:
        """Send all data."""
        self._send(sock, data, flags, is_all=True)

    def read(self, size: int, flags: int = 0) -> bytes:
        """Return what has arrived, without waiting; nothing at the end."""
        if self.connection is None:
            if self.shut_read:
                return b""
            raise system_error(errno.ENOTCONN)
        endpoint = self.connection.endpoint
        if endpoint.unread:
            data = endpoint.peek(size) if flags & PEEK else endpoint.pull(size)
            self.rules.stack.loopback.deliver()
            return data
        if not endpoint.ended:
            self._raise_error()
            if endpoint.error is None and not self.shut_read:
                raise system_error(errno.EAGAIN)
        return b""

    def recv(self, sock: Any, size: int, flags: int = 0) -> bytes:
        """Return data."""
        if size > 0 and not flags and sock.gettimeout() == 0:  # as event loops call it
            return self.read(size)
        return super().recv(sock, size, flags)

    def recvfrom(self, sock: Any, size: int, flags: int = 0) -> tuple[bytes, None]:
        """Return data; a connection names no sender."""
        if size < 0:
            raise ValueError("negative buffersize in recv")
        if not size:
            return b"", None
        data = self._blocking(sock, lambda: self.read(size, flags), flags)
        if flags & (_WAIT_ALL | PEEK | DONT_WAIT) == _WAIT_ALL and sock.gettimeout() is None:
            while 0 < len(data) < size and (more := self._read_on(sock, size - len(data))):
                data += more
        return data, None

    def _read_on(self, sock: Any, size: int) -> bytes:
        """Wait for further data; an error is left for the next call."""
        try:
            return self._blocking(sock, lambda: self.read(size))
        except OSError as error:
            if not error.errno:  # a signal's handler has raised it
                raise
            self._is_error_taken = False
            return b""
