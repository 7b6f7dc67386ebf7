"""The sockets of an executable in the simulated network: its ports, connections and datagrams."""

from __future__ import annotations

import errno
from collections.abc import Callable
from enum import IntEnum
from functools import partial
from itertools import islice
from struct import Struct
from typing import Any, Final, NamedTuple

from kactors.evidence.notice import Notice
from kactors.programs.native.addresses import ADDRESS_SIZE, pack_address, unpack_address
from kactors.programs.native.connections import TracedConnection
from kactors.programs.native.supervisor import FromTracer, Message, ToTracer
from kactors.programs.network.datagrams import Datagram, DatagramSocket
from kactors.programs.network.options import HARMLESS, name_of
from kactors.programs.network.socket_rules import Address, Claim, SocketRules
from kactors.transport.streams.sim.endpoint import Backlog, Endpoint
from kactors.transport.streams.sim.ports import ANY_V4, ANY_V6, EVERY, Binding, is_loopback
lazy from kactors.programs.native.supervisor import Supervisor
lazy from kactors.runtime.sim import SimHost
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack

_DETAILS: Final = Struct("<i5?")
_HOPS: Final = Struct("<BB?x")
"""Follows the two addresses in ``struct datagram``."""
_PORT_BITS: Final = 16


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

    claim: Claim
    peer: Address
    backlog: int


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
            the number of a socket (or the level of an option), a detail and data.
    """

    def __init__(
        self,
        host: SimHost,
        stack: TcpStack,
        supervisor: Supervisor,
        wake: Callable[[], None],
        report_limit: Callable[[Notice], None],
    ) -> None:
        self._rules = SocketRules(host, stack, report_limit)
        self._stack = stack
        self._supervisor = supervisor
        self._wake = wake
        self._bindings: dict[int, Binding[Any]] = {}
        self._numbers: dict[Backlog | DatagramSocket, int] = {}
        self._connections: dict[int, TracedConnection] = {}
        self._unaccepted: dict[int, Backlog] = {}
        self._changed: dict[TracedConnection | Backlog, None] = {}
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
            FromTracer.IGNORED_OPTION: self._report_option,
        }
        self._groups: dict[int, frozenset[str]] = {}  # of sockets that are not bound yet

    def _on_change(self, subject: TracedConnection | Backlog) -> None:
        self._changed[subject] = None
        self._wake()

    def carry(self) -> None:
        """Forward the events of connections and listeners to the program."""
        changed, self._changed = self._changed, {}
        for subject in changed:
            if isinstance(subject, TracedConnection):
                subject.carry()
            elif subject in self._numbers:
                self._announce_incoming(subject)

    def end(self) -> None:
        """Close all sockets after the end of the process."""
        for number in tuple(self._bindings):
            self._unbind(number)
        for connection in self._connections.values():
            self._rules.close(connection, reset=not connection.taken)
        self._connections.clear()

    def _report_option(self, level: int, option: int, _: bytes) -> None:
        if (name := name_of(level, option)) not in HARMLESS:
            self._rules.report_ignored_option(name)

    # -- ports ---------------------------------------------------------------------------

    def answer(self, message: Message) -> None:
        """Answer a request about a port at once, without waiting for the end of the turn."""
        kind, number, question, data = message
        if kind == FromTracer.UNBIND:
            self._unbind(number)
            return
        backlog, *options = _DETAILS.unpack_from(data, 2 * ADDRESS_SIZE)
        details = _Details(Claim(unpack_address(data), *options), unpack_address(data, 1), backlog)
        try:
            result = self._answer_question(question, number, details)
        except OSError as error:
            result = -(error.errno or errno.EIO)
        self._supervisor.answer(result)

    def _answer_question(self, question: int, number: int, details: _Details) -> int:
        match question:
            case Question.BIND:
                return self._port_in_use(number, details.claim) or self._bind(number, details.claim)
            case Question.LISTEN:
                return self._handle_listen(number, details)
            case Question.CONNECT:
                return self._find_listener(details)
            case Question.ASSOCIATE:
                return self._associate(number, details)
            case Question.DELIVER:
                return self._numbers.get(
                    self._rules.local_receiver(details.claim.own, details.peer), 0
                )
            case _:
                return self._describe_other(number, datagrams=details.claim.datagrams)

    def _port_in_use(self, number: int, claim: Claim) -> int:
        """Return the port of a socket that is connecting and asks for it; else 0."""
        # A connection that has failed is still here, until the end of the program's turn.
        connection = self._connections.get(number)
        if connection is None or connection.endpoint.error is not None or claim.own[1]:
            return 0
        return connection.endpoint.port

    def _bind(self, number: int, claim: Claim) -> int:
        """Reserve a port, and return it."""
        binding = self._bindings[number] = self._rules.bind(claim)
        if claim.datagrams:
            binding.receiver = DatagramSocket(
                partial(self._receive_datagram, number),
                partial(self._refuse_datagram, number),
                self._groups.pop(number, frozenset()),
            )
            self._numbers[binding.receiver] = number
        return binding.port

    def _binding_of(self, number: int, claim: Claim) -> Binding[Any]:
        """Return the binding of a socket, which is bound if need be."""
        if number not in self._bindings:
            self._bind(number, claim)
        return self._bindings[number]

    def _unbind(self, number: int) -> None:
        if (binding := self._bindings.pop(number, None)) is not None:
            if binding.receiver is not None:
                del self._numbers[binding.receiver]
            self._rules.unbind(binding)

    def _handle_listen(self, number: int, details: _Details) -> int:
        binding = self._binding_of(number, details.claim)
        backlog = self._rules.listen(binding, details.claim, details.backlog)
        backlog.changed = partial(self._on_change, backlog)
        self._numbers[backlog] = number
        return binding.port

    def _find_listener(self, details: _Details) -> int:
        """Return the program's own listener for a connection to its host, with the client's port.

        The result is 0 if the connection has to cross the simulated network.
        """
        port = details.claim.own[1] or self._rules.free_port()
        # The port of a simulated container has an object that only looks like a `Backlog`.
        backlog: object = self._stack.listener_at(*details.peer, port)
        if backlog is None:  # other addresses of a node may lead to a Service
            return -errno.ECONNREFUSED if is_loopback(details.peer[0]) else 0
        number = self._numbers.get(backlog) if isinstance(backlog, Backlog) else None
        return 0 if number is None else number << _PORT_BITS | port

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
        if details.peer[0] != ANY_V6:
            self._rules.check_route(details.peer[0])
        binding = self._binding_of(number, details.claim)
        binding.peer = None if details.peer[0] == ANY_V6 else details.peer
        return binding.port

    # -- connections ---------------------------------------------------------------------

    def _add_connection(self, number: int, endpoint: Endpoint, *, taken: bool) -> None:
        self._connections[number] = TracedConnection(
            self._supervisor, self._on_change, number, endpoint, taken=taken
        )

    def _on_connect(self, number: int, _: int, data: bytes) -> None:
        (address, port), binding = unpack_address(data), self._bindings.get(number)
        own = address, port or (binding.port if binding else 0)
        try:
            endpoint = self._rules.dial(own, unpack_address(data, 1))
        except OSError as error:
            self._supervisor.tell(ToTracer.OPENED, number, error.errno or errno.EIO, data)
            self._wake()
        else:
            self._add_connection(number, endpoint, taken=True)

    def _announce_incoming(self, backlog: Backlog) -> None:
        while (endpoint := backlog.next()) is not None:
            self._incoming -= 1
            self._add_connection(self._incoming, endpoint, taken=False)
            self._unaccepted[self._incoming] = backlog
            backlog.held += 1
            own, peer = self._rules.addresses_of_incoming(endpoint)
            addresses = pack_address(*own) + pack_address(*peer)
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
            connection.take_data(data, details)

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
            connection.take_timeouts(data)

    def _on_close(self, number: int, resets: int, _: bytes) -> None:
        self._leave_backlog(number)
        if (connection := self._connections.pop(number, None)) is not None:
            self._changed.pop(connection, None)
            self._rules.close(connection, reset=bool(resets))

    # -- datagrams -----------------------------------------------------------------------

    def _send_datagram(self, _: int, __: int, data: bytes) -> None:
        content = data[2 * ADDRESS_SIZE + _HOPS.size :]
        details = _HOPS.unpack_from(data, 2 * ADDRESS_SIZE)
        datagram = Datagram(unpack_address(data), unpack_address(data, 1), content, *details)
        self._rules.datagrams.transmit(self._stack, datagram)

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
