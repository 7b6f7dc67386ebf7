"""UDP between simulated hosts, and DNS for executables."""

from __future__ import annotations

import ipaddress
import weakref
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final, NamedTuple

import attrs

from kactors.programs.network.name_server import NAMESERVER, answer_to
from kactors.transport.streams.base import HostNotFound
from kactors.transport.streams.sim.ports import EVERY, Binding, is_loopback
lazy from kactors.transport.streams.sim.tcp_stack import TcpNetwork, TcpStack

_KIND: Final = 65
"""The envelope kind under which links draw random numbers for datagrams."""
_DNS: Final = 53
_ANSWER_NS: Final = 200_000
_networks: weakref.WeakKeyDictionary[Any, Datagrams] = weakref.WeakKeyDictionary()


class Datagram(NamedTuple):
    """A UDP packet.

    Attributes:
        hops: the time to live; a multicast with 0 stays on its host.
        loops: whether a multicast also reaches the sender's host.
        prompt: whether it arrives at the sender's host within the call that sends it.
    """

    sender: tuple[str, int]
    target: tuple[str, int]
    data: bytes
    hops: int = 64
    traffic_class: int = 0
    loops: bool = True
    prompt: bool = False


@attrs.define(eq=False)
class DatagramSocket:
    """The receiver behind a UDP port.

    Attributes:
        receive: takes a datagram.
        refused: called when a datagram to the connected peer has found no socket.
        groups: the multicast groups that it has joined.
        prompt: whether it can receive within a call of another program.
    """

    receive: Callable[[Datagram], None]
    refused: Callable[[], None] | None = None
    groups: frozenset[str] = frozenset()
    prompt: bool = False


@lru_cache(maxsize=4096)
def is_multicast(address: str) -> bool:
    """Return whether an IP address is that of a multicast group."""
    return ipaddress.ip_address(address).is_multicast


def is_broadcast(stack: TcpStack, address: str) -> bool:
    """Return whether an address means all hosts; their networks have a prefix of 16 bits."""
    if not address.endswith(".255.255"):
        return False
    own = stack.network.names.address(stack.name).rsplit(".", 2)[0]
    return address.removesuffix(".255.255") in {"255.255", "127.255", own}


class Datagrams:
    """All UDP sockets of a simulated world."""

    def __init__(self, network: TcpNetwork) -> None:
        # Weak, or this value of `_networks` would keep its own key alive.
        self._network = weakref.proxy(network)
        self._hosts_at: dict[int, dict[str, None]] = {}  # by port, for multicasts and broadcasts
        self._carrier: Callable[[], Callable[[TcpStack, Datagram], None] | None] = lambda: None

    @property
    def carrier(self) -> Callable[[TcpStack, Datagram], None] | None:
        """The method of a harness that takes each datagram instead of the links."""
        return self._carrier()

    @carrier.setter
    def carrier(self, method: Callable[[TcpStack, Datagram], None]) -> None:
        self._carrier = weakref.WeakMethod(method)  # the harness leads to the network, too

    @staticmethod
    def of(network: TcpNetwork) -> Datagrams:
        """Return the datagrams of a world's network."""
        if network not in _networks:
            _networks[network] = Datagrams(network)
        return _networks[network]

    def bind(self, stack: TcpStack, binding: Binding[DatagramSocket]) -> bool:
        """Give a socket its port; return False if that is in use."""
        if not stack.datagram_ports.add(binding):
            return False
        if stack.node is stack:
            self._hosts_at.setdefault(binding.port, {})[stack.name] = None
        return True

    def unbind(self, stack: TcpStack, binding: Binding[DatagramSocket]) -> None:
        """Release the port of a socket."""
        stack.datagram_ports.remove(binding)
        if binding.port not in stack.datagram_ports and binding.port in self._hosts_at:
            self._hosts_at[binding.port].pop(stack.name, None)
            if not self._hosts_at[binding.port]:
                del self._hosts_at[binding.port]

    def open(self, stack: TcpStack, port: int, receive: Callable[[str, int, bytes], None]) -> bool:
        """Receive the sender's address, its port and the data of each datagram to a port.

        Returns:
            False if the port is in use.
        """
        receiver = DatagramSocket(lambda datagram: receive(*datagram.sender, datagram.data))
        return self.bind(stack, Binding(EVERY, port, receiver=receiver))

    def close(self, stack: TcpStack, port: int) -> None:
        """Close all sockets at a port."""
        for binding in stack.datagram_ports.at(port):
            self.unbind(stack, binding)

    def send(self, source: TcpStack, port: int, address: str, to: int, data: bytes) -> None:
        """Send data from a port of a host to an address and a port."""
        own = address if is_loopback(address) else self._network.names.address(source.name)
        self.transmit(source, Datagram((own, port), (address, to), data))

    def transmit(self, source: TcpStack, datagram: Datagram) -> None:
        """Send a datagram, which may be lost according to the link rules."""
        address, port = datagram.target
        if self.carrier is not None:
            self.carrier(source, datagram)
        elif address == NAMESERVER and port == _DNS:
            self._answer_dns_query(source, datagram)
        elif is_multicast(address) or is_broadcast(source, address):
            for target in self._neighbours(source, datagram):
                self._send_over_link(
                    source, target, len(datagram.data), self._deliver_multicast, (target, datagram)
                )
        elif is_loopback(address):
            self._send_to(source, source, datagram, datagram)
        else:
            self._route_datagram(source, datagram)

    def _answer_dns_query(self, source: TcpStack, query: Datagram) -> None:
        if answer := answer_to(query.data, lambda name: _addresses(source, name)):
            reply, scheduler = Datagram(query.target, query.sender, answer), self._network.scheduler
            scheduler.call_at(
                scheduler.now_ns + _ANSWER_NS, self._deliver_datagram, (source, reply, None)
            )

    def _route_datagram(self, source: TcpStack, sent: Datagram) -> None:
        try:
            delivery = self._network.datagram_routes.delivery(source, sent.sender[1], *sent.target)
        except HostNotFound:
            return
        if delivery is None:
            return
        target, address = delivery.target, sent.target[0]
        sender = delivery.sender_address, delivery.sender_port
        if is_loopback(sender[0]) or sender[0] == self._network.names.address(source.name):
            sender = sent.sender[0], sender[1]  # not translated
        if not target.owns(address):
            address = self._network.names.known_address(target.name)
        arriving = sent._replace(sender=sender, target=(address, delivery.port))
        self._send_to(source, target, sent, arriving)

    def _send_to(
        self, source: TcpStack, target: TcpStack, sent: Datagram, arriving: Datagram
    ) -> None:
        was_up = source.node.host is None or source.node.host.up
        for hook in self._network.on_operation:
            hook("send", source, target, sent.data, None)
        if was_up and source.node.host is not None and not source.node.host.up:
            return
        arrival = target, arriving, (source, sent)
        if sent.prompt:
            self._deliver_datagram(arrival)
        else:
            self._send_over_link(source, target, len(sent.data), self._deliver_datagram, arrival)

    def _neighbours(self, source: TcpStack, datagram: Datagram) -> list[TcpStack]:
        """Return the hosts that a multicast or broadcast reaches; a pod's reaches only the pod."""
        own = [source] if datagram.loops else []
        if source.node is not source or not datagram.hops or is_loopback(datagram.sender[0]):
            return own
        names = self._hosts_at.get(datagram.target[1], ())
        return own + [self._network.stack(name) for name in names if name != source.name]

    def _send_over_link(
        self,
        source: TcpStack,
        target: TcpStack,
        size: int,
        arrive: Callable[[Any], None],
        argument: object,
    ) -> None:
        scheduler = self._network.scheduler
        link = self._network.rules.link(source.host_name, target.host_name)
        delays = link.judge(scheduler.now_ns, _KIND, size, ordered=False)
        if (pod_links := self._network.pod_links).active:
            delays = pod_links.added_to(delays, source.link_end, target.link_end, size)
        for delay_ns in delays:
            if delay_ns >= 0:  # what a clogged link would hold is lost: nobody keeps datagrams
                scheduler.call_at(scheduler.now_ns + delay_ns, arrive, argument)

    def _deliver_datagram(
        self, arrival: tuple[TcpStack, Datagram, tuple[TcpStack, Datagram] | None]
    ) -> None:
        target, datagram, origin = arrival
        if origin is not None and not target.paused:
            for hook in self._network.on_operation:
                hook("delivery", target, origin[0], datagram.data, None)
        if not target.answers or target.paused:
            return
        receiver = target.datagram_ports.find(*datagram.target, datagram.sender)
        if receiver is not None:
            target.datagrams += 1
            receiver.receive(datagram)
        elif origin is not None and datagram.prompt:
            _report_refusal(origin)
        elif origin is not None:  # ICMP: port unreachable
            self._send_over_link(target, origin[0], 0, _report_refusal, origin)

    def _deliver_multicast(self, arrival: tuple[TcpStack, Datagram]) -> None:
        """Deliver a multicast or broadcast to all matching sockets of a host."""
        target, datagram = arrival
        address, port = datagram.target
        if not target.answers or target.paused:
            return
        bindings = target.datagram_ports.receivers(address, port, datagram.sender)
        receivers = [binding.receiver for binding in bindings if binding.receiver]
        # As on Linux, one socket's membership counts for the others of its host.
        if not is_multicast(address) or any(address in receiver.groups for receiver in receivers):
            for receiver in receivers:
                target.datagrams += 1
                receiver.receive(datagram)


def _report_refusal(origin: tuple[TcpStack, Datagram]) -> None:
    source, sent = origin
    for binding in source.datagram_ports.at(sent.sender[1]):
        if binding.peer == sent.target and binding.receiver and binding.receiver.refused:
            binding.receiver.refused()


def _addresses(stack: TcpStack, name: str) -> list[str]:
    """Return the addresses of a name on a host; empty if it does not exist."""
    for candidate in dict.fromkeys((name, name.removesuffix(".cluster.local"))):
        with suppress(HostNotFound):
            return stack.addresses_of(candidate)
    return []
