"""The UDP sockets of Python programs."""

from __future__ import annotations

import errno
import select
import socket
from _socket import inet_ntop  # an import of PySyncObj replaces that of `socket` with a broken one
from collections import deque
from typing import Any, Final

from kactors.programs.network.datagrams import Datagram, DatagramSocket, is_broadcast, is_multicast
from kactors.programs.network.resolver import socket_address
from kactors.programs.network.socket_rules import Address, system_error
from kactors.programs.network.sockets import DONT_WAIT, PEEK, Socket, Sockets
lazy from kactors.transport.streams.sim.ports import Binding

_BYTES_MAX: Final = 65_507
_BYTES_MAX_V6: Final = 65_527
_OVERHEAD: Final = 832
"""The least number of bytes that Linux counts for a datagram in the receive buffer."""
_MEMBERSHIPS: Final = {
    (socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP): (socket.AF_INET, 4, True),
    (socket.IPPROTO_IP, socket.IP_DROP_MEMBERSHIP): (socket.AF_INET, 4, False),
    (socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP): (socket.AF_INET6, 16, True),
    (socket.IPPROTO_IPV6, socket.IPV6_LEAVE_GROUP): (socket.AF_INET6, 16, False),
}
"""The family and the size of the group's address, and whether the socket joins the group."""


class UdpSocket(Socket):
    """A socket for datagrams; it takes a port at the latest when it sends or connects."""

    datagrams = True

    def __init__(self, table: Sockets, family: int, kind: int) -> None:
        super().__init__(table, family, kind)
        self._receiver = DatagramSocket(self._arrive, self._refuse, prompt=True)
        self._queue: deque[Datagram] = deque()
        self._queued = self._error = 0

    def _bind(self, own: Address) -> Binding[Any]:
        binding = super()._bind(own)
        binding.receiver = self._receiver
        return binding

    def _arrive(self, datagram: Datagram) -> None:
        if self._queued < self.options["SO_RCVBUF"]:
            self._queued += max(len(datagram.data), _OVERHEAD)
            self._queue.append(datagram)
            self.table.has_talked = True
            self.changed()

    def _refuse(self) -> None:
        self._error = errno.ECONNREFUSED
        self.changed()

    def take_error(self) -> int:
        """Return the error that no call has reported yet, and forget it; 0 if there is none."""
        number, self._error = self._error, 0
        return number

    def events(self) -> int:
        """Return the events that `poll` would report."""
        events = self._events_of_shutdown(reading=self.shut_read, writing=self.shut_write)
        if self._queue:
            events |= select.POLLIN
        if self._error:
            events |= select.POLLERR
        return events | select.POLLOUT

    def setsockopt(self, sock: Any, level: int, option: int, value: Any, *size: int) -> None:
        """Set an option, or join or leave a multicast group."""
        if (level, option) not in _MEMBERSHIPS:
            super().setsockopt(sock, level, option, value, *size)
            return
        family, length, joins = _MEMBERSHIPS[level, option]
        if isinstance(value, int) or len(value) <= length:
            raise system_error(errno.EINVAL)
        group, groups = inet_ntop(family, bytes(value[:length])), self._receiver.groups
        if not is_multicast(group):
            raise system_error(errno.EINVAL)
        if not joins and group not in groups:
            raise system_error(errno.EADDRNOTAVAIL)
        self._receiver.groups = groups | {group} if joins else groups - {group}

    def _route(self, address: Any, call: str) -> tuple[str, Address]:
        if self.binding is None:
            self._bind(self.own)
        source, target = super()._route(address, call)
        if is_broadcast(self.rules.stack, target[0]):
            if not self.options["SO_BROADCAST"]:
                raise system_error(errno.EACCES)
        elif not is_multicast(target[0]):
            self._check_source(source, target[0])
        return source, target

    def connect(self, _: Any, address: Any) -> None:
        """Send to one address by default, and receive only from it."""
        source, self.peer = self._route(address, "connect")
        assert self.binding is not None, "the route has bound it"
        self.binding.peer, self.own = self.peer, (source, self.own[1])

    def _send_to(self, sock: Any, data: Any, address: Any, flags: int = 0) -> int:
        """Send a datagram; return its size."""
        data = bytes(memoryview(data))
        return self._blocking(sock, lambda: self._send(data, address), flags, sends=True)

    def _send(self, data: bytes, address: Any) -> int:
        if address is not None:
            source, target = self._route(address, "sendto")
        elif self.peer is not None:
            source, target = self.own[0], self.peer
        else:
            raise system_error(errno.EMSGSIZE if len(data) > 0xFFFF else errno.EDESTADDRREQ)
        is_v6, own = ":" in target[0], (source, self.own[1])
        if len(data) > (_BYTES_MAX_V6 if is_v6 else _BYTES_MAX):
            raise system_error(errno.EMSGSIZE)
        if not target[1]:
            raise system_error(errno.EINVAL)
        self._raise_error()
        if self.shut_write:
            raise system_error(errno.EPIPE)
        datagram = Datagram(own, target, data)
        self.table.has_talked = True
        if is_multicast(target[0]):
            hops = self.options["IPV6_MULTICAST_HOPS" if is_v6 else "IP_MULTICAST_TTL"]
            loops = self.options["IPV6_MULTICAST_LOOP" if is_v6 else "IP_MULTICAST_LOOP"]
            datagram = datagram._replace(hops=hops, loops=bool(loops))
        elif self.rules.is_prompt(self.rules.stack.datagram_ports, own, target):
            datagram = datagram._replace(prompt=True)
        elif target == self.peer and self.rules.datagrams.carrier is None:
            try:
                self.rules.local_receiver(own, target)
            except ConnectionRefusedError:
                self._refuse()
                return len(data)
        self.rules.datagrams.transmit(self.rules.stack, datagram)
        return len(data)

    def recvfrom(self, sock: Any, size: int, flags: int = 0) -> tuple[bytes, Any]:
        """Return the next datagram, cut to a size, and its sender."""
        if size < 0:
            raise ValueError("negative buffersize in recv")
        began_blocking = sock.gettimeout() is None

        def receive() -> tuple[bytes, Any]:
            self._raise_error()
            if not self._queue:
                blocks = began_blocking or sock.gettimeout() is None
                if self.shut_read and blocks and not flags & DONT_WAIT:
                    return b"", None
                raise system_error(errno.EAGAIN)
            datagram = self._queue[0]
            if not flags & PEEK:
                self._queued -= max(len(self._queue.popleft().data), _OVERHEAD)
            return datagram.data[:size], socket_address(*datagram.sender, self.family)

        return self._blocking(sock, receive, flags)
