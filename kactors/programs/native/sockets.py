"""The sockets of an executable in the simulated network: its ports, connections and datagrams."""

from __future__ import annotations

import errno
from collections.abc import Callable
from enum import IntEnum
from functools import partial
from itertools import islice
from struct import Struct
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from kactors.programs.native.addresses import ADDRESS_SIZE, Address, pack_address, unpack_address
from kactors.programs.native.connections import Connection
from kactors.programs.native.supervisor import FromTracer, Message, ToTracer
from kactors.programs.network.datagrams import (
    Datagram,
    Datagrams,
    DatagramSocket,
    is_broadcast,
    is_multicast,
)
from kactors.transport.streams.base import AddressInUse
from kactors.transport.streams.sim.endpoint import Backlog
from kactors.transport.streams.sim.ports import ANY_V4, ANY_V6, EVERY, LOCAL, Binding, is_loopback

if TYPE_CHECKING:
    from kactors.programs.native.supervisor import Supervisor
    from kactors.runtime.sim import SimHost
    from kactors.transport.streams.sim.endpoint import Endpoint
    from kactors.transport.streams.sim.tcp_stack import TcpStack

_DETAILS: Final = Struct("<i5?")
_HOPS: Final = Struct("<BB?x")
"""Follows the two addresses in ``struct datagram``."""
_PORT_BITS: Final = 16
_TIME_WAIT_NS: Final = 60_000_000_000
_time_wait: WeakKeyDictionary[TcpStack, dict[tuple[int, int], int]] = WeakKeyDictionary()
"""The time until which Linux would keep a port busy, by the host's incarnation and the port."""


class Question(IntEnum):
    """A question of the tracer about a port; ``enum question`` in ``sockets.h``."""

    BIND = 0
    LISTEN = 1
    CONNECT = 2
    ASSOCIATE = 3
    DELIVER = 4
    DESCRIBE = 5


class _Details(NamedTuple):
    """The socket that a question concerns; see ``ask_about`` in ``connections.c``."""

    own: Address
    peer: Address
    backlog: int
    datagrams: bool
    reuse_address: bool
    reuse_port: bool
    only_v6: bool
    free_bind: bool


class Sockets:
    """The TCP and UDP sockets of an executable, which the tracer knows by numbers.

    Args:
        host: the host, or the node of a container.
        stack: the network stack of the host.
        supervisor: the tracer of the program.
        wake: called when there are events for the program.
        report_limit: see `NativeProcess.report_limit`.

    Attributes:
        handlers: the functions for the tracer's messages about traffic, by their kinds. They take
            the number of a socket, a detail and data.
    """

    def __init__(
        self,
        host: SimHost,
        stack: TcpStack,
        supervisor: Supervisor,
        wake: Callable[[], None],
        report_limit: Callable[[str], None],
    ) -> None:
        self._host = host
        self._report_limit = report_limit
        self._stack = stack
        self._supervisor = supervisor
        self._wake = wake
        self._datagrams = Datagrams.of(stack.network)
        self._bindings: dict[int, Binding[Any]] = {}
        self._numbers: dict[Backlog | DatagramSocket, int] = {}
        self._connections: dict[int, Connection] = {}
        self._unaccepted: dict[int, Backlog] = {}
        self._changed: dict[Connection | Backlog, None] = {}
        self._incoming = 0
        self.handlers: dict[int, Callable[[int, int, bytes], None]] = {
            FromTracer.SENT: self._on_send,
            FromTracer.ENDED: self._on_shutdown,
            FromTracer.FULL: partial(self._set_full, full=True),
            FromTracer.DRAINED: partial(self._set_full, full=False),
            FromTracer.TIMEOUTS: self._set_timeouts,
            FromTracer.ACCEPTED: self._on_accept,
            FromTracer.CONNECT: self._on_connect,
            FromTracer.CLOSED: self._on_close,
            FromTracer.SEND_TO: self._send_datagram,
            FromTracer.GROUPS: self._set_multicast_groups,
        }
        self._groups: dict[int, frozenset[str]] = {}  # of sockets that are not bound yet

    def _on_change(self, subject: Connection | Backlog) -> None:
        self._changed[subject] = None
        self._wake()

    def carry(self) -> None:
        """Forward the events of connections and listeners to the program."""
        changed, self._changed = self._changed, {}
        for subject in changed:
            if isinstance(subject, Connection):
                subject.carry()
            elif subject in self._numbers:
                self._announce_incoming(subject)

    def end(self) -> None:
        """Close all sockets after the end of the process."""
        for number in tuple(self._bindings):
            self._unbind(number)
        for connection in self._connections.values():
            self._close(connection, reset=not connection.taken)
        self._connections.clear()

    # -- ports ---------------------------------------------------------------------------

    def answer(self, message: Message) -> None:
        """Answer a request about a port at once, without waiting for the end of the turn."""
        kind, number, question, data = message
        if kind == FromTracer.UNBIND:
            self._unbind(number)
            return
        addresses = unpack_address(data), unpack_address(data, 1)
        details = _Details(*addresses, *_DETAILS.unpack_from(data, 2 * ADDRESS_SIZE))
        try:
            result = self._answer_question(question, number, details)
        except AddressInUse:
            result = -errno.EADDRINUSE
        self._supervisor.answer(result)

    def _answer_question(self, question: int, number: int, details: _Details) -> int:
        match question:
            case Question.BIND:
                return self._bind(number, details)
            case Question.LISTEN:
                return self._handle_listen(number, details)
            case Question.CONNECT:
                return self._find_listener(details)
            case Question.ASSOCIATE:
                return self._associate(number, details)
            case Question.DELIVER:
                return self._find_receiver(details)
            case _:
                return self._describe_other(number, datagrams=details.datagrams)

    def _bind(self, number: int, details: _Details) -> int:
        """Reserve a port; return it, or a negative error number."""
        stack, (address, port) = self._stack, details.own
        if number in self._connections:  # it is connecting, and asks for its port
            return self._connections[number].endpoint.port
        if not (details.free_bind or address in {ANY_V4, ANY_V6} or self._may_bind(details)):
            return -errno.EADDRNOTAVAIL
        binding: Binding[Any] = Binding(
            EVERY if address == ANY_V6 and not details.only_v6 else address,
            port or stack.free_port(),
            details.reuse_address,
            details.reuse_port,
        )
        if not (
            self._datagrams.bind(stack, binding) if details.datagrams else stack.ports.add(binding)
        ):
            return -errno.EADDRINUSE
        if details.datagrams:
            binding.receiver = DatagramSocket(
                partial(self._receive_datagram, number),
                partial(self._refuse_datagram, number),
                self._groups.pop(number, frozenset()),
            )
            self._numbers[binding.receiver] = number
        elif port and not (details.reuse_address or details.reuse_port):
            self._check_time_wait(port)
        self._bindings[number] = binding
        return binding.port

    def _may_bind(self, details: _Details) -> bool:
        address = details.own[0]
        if details.datagrams and (is_multicast(address) or is_broadcast(self._stack, address)):
            return True
        return self._stack.owns(address)

    def _binding_of(self, number: int, details: _Details) -> Binding[Any] | int:
        """Return the binding of a socket, which is bound if need be; or a negative error number."""
        if number not in self._bindings and (error := self._bind(number, details)) < 0:
            return error
        return self._bindings[number]

    def _unbind(self, number: int) -> None:
        binding = self._bindings.pop(number, None)
        if binding is None:
            return
        receiver: Backlog | DatagramSocket | None = binding.receiver
        if receiver is None:
            self._stack.ports.remove(binding)
            return
        del self._numbers[receiver]
        if isinstance(receiver, DatagramSocket):
            self._datagrams.unbind(self._stack, binding)
        else:
            receiver.close()

    def _handle_listen(self, number: int, details: _Details) -> int:
        binding = self._binding_of(number, details)
        if isinstance(binding, int):
            return binding
        if binding.receiver is None:
            binding.reuse_address, binding.reuse_port = details.reuse_address, details.reuse_port
            backlog = Backlog(self._stack, binding, local=is_loopback(binding.address))
            backlog.changed = partial(self._on_change, backlog)
            self._numbers[backlog] = number
            binding.receiver = backlog
        binding.receiver.size = details.backlog + 1  # as on Linux
        return binding.port

    def _find_listener(self, details: _Details) -> int:
        """Return the program's own listener for a connection to its host, with the client's port.

        The result is 0 if the connection has to cross the simulated network.
        """
        port = details.own[1] or self._stack.free_port()
        # The port of a simulated container has an object that only looks like a `Backlog`.
        backlog: object = self._stack.listener_at(*details.peer, port)
        if backlog is None:  # other addresses of a node may lead to a Service
            return -errno.ECONNREFUSED if is_loopback(details.peer[0]) else 0
        number = self._numbers.get(backlog) if isinstance(backlog, Backlog) else None
        return 0 if number is None else number << _PORT_BITS | port

    def _find_receiver(self, details: _Details) -> int:
        """Return the program's own socket for a datagram to its host; 0 if it is another's."""
        receiver = self._stack.datagram_ports.find(*details.peer, details.own)
        if receiver is None:
            return -errno.ECONNREFUSED if is_loopback(details.peer[0]) else 0
        return self._numbers.get(receiver, 0)

    def _describe_other(self, index: int, *, datagrams: bool) -> int:
        """Return the port and address type of another program's listener; 0 after the last.

        ``take_description`` in ``socket_tables.c`` has the meaning of the bits.
        """
        ports = self._stack.datagram_ports if datagrams else self._stack.ports
        others = (port for port in ports if port.receiver and port.receiver not in self._numbers)
        binding = next(islice(others, index, None), None)
        if binding is None:
            return 0
        address = binding.address
        is_host = not is_loopback(address) and address not in {EVERY, ANY_V4, ANY_V6}
        kind = (address == EVERY or ":" in address) | is_loopback(address) << 1 | is_host << 2
        return kind << _PORT_BITS | binding.port

    def _associate(self, number: int, details: _Details) -> int:
        """Connect a UDP socket, or disconnect it; return its port."""
        if details.peer[0] != ANY_V6 and not self._may_have_route(details.peer[0]):
            return -errno.ENETUNREACH
        binding = self._binding_of(number, details)
        if isinstance(binding, int):
            return binding
        binding.peer = None if details.peer[0] == ANY_V6 else details.peer
        return binding.port

    def _may_have_route(self, address: str) -> bool:
        """Return False if an IPv4-only host addresses an unknown IPv6 address."""
        stack, network = self._stack, self._stack.network
        if ":" not in address or is_loopback(address) or is_multicast(address):
            return True
        routed = stack.node.router is not None or network.router is not None
        return routed or network.knows(address) or ":" in network.names.address(stack.name)

    # -- connections ---------------------------------------------------------------------

    def _add_connection(self, number: int, endpoint: Endpoint, *, taken: bool) -> None:
        self._connections[number] = Connection(
            self._supervisor, self._on_change, number, endpoint, taken=taken
        )

    def _on_connect(self, number: int, _: int, data: bytes) -> None:
        own, (address, port) = unpack_address(data), unpack_address(data, 1)
        if not self._may_have_route(address):
            self._fail_to_connect(number, errno.ENETUNREACH, data)
            return
        try:
            endpoint = self._stack.dial(LOCAL if is_loopback(address) else address, port)
        except AddressInUse:
            self._fail_to_connect(number, errno.EADDRNOTAVAIL, data)
            return
        endpoint.dialed, endpoint.address = (address, port), own[0]
        binding = self._bindings.get(number)
        endpoint.port = own[1] or (binding.port if binding else endpoint.port)
        self._add_connection(number, endpoint, taken=True)

    def _fail_to_connect(self, number: int, error: int, addresses: bytes) -> None:
        self._supervisor.tell(ToTracer.OPENED, number, error, addresses)
        self._wake()

    def _announce_incoming(self, backlog: Backlog) -> None:
        names = self._stack.network.names
        while (endpoint := backlog.next()) is not None:
            self._incoming -= 1
            self._add_connection(self._incoming, endpoint, taken=False)
            self._unaccepted[self._incoming] = backlog
            backlog.held += 1
            client, own = endpoint.peer, self._stack.address_for(endpoint)
            own = "127.0.0.1" if own in {EVERY, LOCAL} else own
            peer = client.address or (own if is_loopback(own) else names.address(client.stack.name))
            addresses = pack_address(own, endpoint.port) + pack_address(peer, client.port)
            self._supervisor.tell(
                ToTracer.INCOMING, self._numbers[backlog], self._incoming, addresses
            )
            self._connections[self._incoming].carry()

    def _leave_backlog(self, number: int) -> None:
        if (backlog := self._unaccepted.pop(number, None)) is not None:
            backlog.held -= 1

    def _on_accept(self, number: int, _: int, __: bytes) -> None:
        self._leave_backlog(number)
        if (connection := self._connections.get(number)) is not None:
            connection.taken = True
            endpoint = connection.endpoint
            if endpoint.unread or endpoint.ended or endpoint.error is not None:
                connection.changed()

    def _on_send(self, number: int, details: int, data: bytes) -> None:
        if (connection := self._connections.get(number)) is not None:
            connection.send(data, details)

    def _on_shutdown(self, number: int, _: int, __: bytes) -> None:
        if (connection := self._connections.get(number)) is not None:
            connection.end()

    def _set_full(self, number: int, _: int, __: bytes, *, full: bool) -> None:
        if (connection := self._connections.get(number)) is not None:
            connection.full = full
            if not full:
                connection.changed()

    def _set_timeouts(self, number: int, _: int, data: bytes) -> None:
        if (connection := self._connections.get(number)) is not None:
            connection.set_timeouts(data)

    def _on_close(self, number: int, resets: int, _: bytes) -> None:
        self._leave_backlog(number)
        if (connection := self._connections.pop(number, None)) is not None:
            self._changed.pop(connection, None)
            self._close(connection, reset=bool(resets))

    def _close(self, connection: Connection, *, reset: bool) -> None:
        endpoint, is_accepted = connection.endpoint, connection.number < 0
        if is_accepted and not (reset or endpoint.ended or endpoint.error):  # it closes first
            ports = _time_wait.setdefault(self._stack, {})
            ports[self._host.incarnation, endpoint.port] = self._host.kernel.now_ns + _TIME_WAIT_NS
        connection.close(reset=reset)

    def _check_time_wait(self, port: int) -> None:
        """Warn if Linux would refuse a port to a socket without ``SO_REUSEADDR``."""
        busy_until_ns = _time_wait.get(self._stack, {}).get((self._host.incarnation, port), 0)
        if self._host.kernel.now_ns < busy_until_ns:
            self._report_limit(
                f"bound port {port} without SO_REUSEADDR just after closing connections on it; "
                'there is no TIME_WAIT here, which hides Linux\'s "Address already in use".'
            )

    # -- datagrams -----------------------------------------------------------------------

    def _send_datagram(self, _: int, __: int, data: bytes) -> None:
        content = data[2 * ADDRESS_SIZE + _HOPS.size :]
        details = _HOPS.unpack_from(data, 2 * ADDRESS_SIZE)
        datagram = Datagram(unpack_address(data), unpack_address(data, 1), content, *details)
        self._datagrams.transmit(self._stack, datagram)

    def _receive_datagram(self, number: int, datagram: Datagram) -> None:
        header = pack_address(*datagram.sender) + pack_address(*datagram.target)
        details = _HOPS.pack(datagram.hops, datagram.traffic_class, datagram.loops)
        self._supervisor.tell(ToTracer.DATAGRAM, number, 0, header + details + datagram.data)
        self._wake()

    def _refuse_datagram(self, number: int) -> None:
        self._supervisor.tell(ToTracer.RESET, number, errno.ECONNREFUSED)
        self._wake()

    def _set_multicast_groups(self, number: int, _: int, data: bytes) -> None:
        """Set the multicast groups of a socket."""
        count = len(data) // ADDRESS_SIZE
        groups = frozenset(unpack_address(data, index)[0] for index in range(count))
        binding = self._bindings.get(number)
        if binding is None or binding.receiver is None:
            self._groups[number] = groups
        else:
            binding.receiver.groups = groups
