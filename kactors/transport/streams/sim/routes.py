"""Routes of connections and datagrams: the addresses of a cluster's pods and Services.

In a world without a cluster every address belongs to a host. In a cluster a `Router` translates
the address of the first packet, or drops the packet, as the kernel of a node does.
"""

from __future__ import annotations

from typing import Final, NamedTuple, Protocol

from kactors.runtime.clock import NANOSECONDS
from kactors.transport.streams.sim.flow import CONNECT_GIVE_UP_SECONDS, CONNECT_RETRY_SECONDS
lazy from kactors.transport.streams.sim.endpoint import Endpoint
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack


class Route(NamedTuple):
    """The destination of a first packet.

    Attributes:
        target: the host or pod that receives it; None if it is dropped.
        port: the port at the target; 0 if the connection is refused.
        service: ``namespace/name`` of the Service whose address was translated, if any.
        problem: the reason why the packet is dropped or refused.
    """

    target: TcpStack | None
    port: int = 0
    service: str = ""
    problem: str = ""


class Router(Protocol):
    """The routes and names of a cluster, as one of its hosts sees them."""

    def route(self, source: TcpStack, address: str, port: int, protocol: str) -> Route:
        """Return the destination of the first packet to an address."""
        ...

    def count(self, source: TcpStack, chosen: Route) -> None:
        """Count a new connection by the outcome that its route has at present."""
        ...

    def lookup(self, source: TcpStack, name: str) -> list[str]:
        """Return the addresses of a name in the cluster's DNS; empty if it has none."""
        ...


def dial(source: TcpStack, address: str, port: int, route: Route | None = None) -> Endpoint:
    """Open a connection to an address or a name, by ``route`` if given; return the client's end.

    Raises:
        HostNotFound: the name is unknown.
    """
    route = route or source.route(address, port)
    if source.node.router is not None:
        source.node.router.count(source, route)
    if route.target is not None:
        if route.target.host is None:
            source.missing_hosts.add(address)
        endpoint = source.network.open(source, route.target, route.port)
    else:
        endpoint = source.network.open(source, source.network.nowhere, port, sends=False)
        _route_again_later(endpoint, 0.0)
    endpoint.dialed, endpoint.route = (address, port), route
    return endpoint


def _route_again_later(endpoint: Endpoint, waited: float) -> None:
    scheduler = endpoint.stack.network.scheduler
    until = min(2 * waited + CONNECT_RETRY_SECONDS, endpoint.patience or CONNECT_GIVE_UP_SECONDS)
    due_ns = scheduler.now_ns + round((until - waited) * NANOSECONDS)
    scheduler.call_at(due_ns, _route_again, (endpoint, until))


def _route_again(waiting: tuple[Endpoint, float]) -> None:
    """Repeat a first packet that was dropped: the tables and policies may have changed."""
    endpoint, waited = waiting
    if not endpoint.sending or endpoint.dialed is None:
        return
    if waited >= (endpoint.patience or CONNECT_GIVE_UP_SECONDS):
        endpoint.on_give_up(waited)
        return
    endpoint.route = route = endpoint.stack.route(*endpoint.dialed)
    if route.target is None:
        _route_again_later(endpoint, waited)
    else:
        endpoint.connect_anew(route.target, route.port)


#: Source: ``nf_conntrack_udp_timeout`` of Linux.
_TRACKED_NS: Final = 30 * NANOSECONDS
_SWEEP_AT_LEAST: Final = 1024


class Delivery(NamedTuple):
    """The destination of a datagram, and its sender as the receiver sees it."""

    target: TcpStack
    port: int
    sender_address: str
    sender_port: int


class DatagramRoutes:
    """Connection tracking for UDP.

    Datagrams between two sockets keep the route of the first one. Replies pass NetworkPolicies,
    and seem to come from the address to which the request was sent.
    """

    def __init__(self) -> None:
        self._tracked: dict[tuple[str, int, str, int], tuple[Delivery, int]] = {}
        self._sweep_at = _SWEEP_AT_LEAST

    def delivery(
        self, source: TcpStack, source_port: int, address: str, port: int
    ) -> Delivery | None:
        """Return where a datagram goes; None if it is dropped.

        Raises:
            HostNotFound: the name is unknown.
        """
        now_ns = source.network.scheduler.now_ns
        key = source.name, source_port, address, port
        delivery, until_ns = self._tracked.get(key, (None, 0))
        # kube-proxy deletes the entries of endpoints that are gone.
        if delivery is None or until_ns < now_ns or not delivery.target.answers:
            route = source.route(address, port, "UDP")
            if route.target is None or not route.port:
                return None
            local = route.target is source and not route.service
            sender = "127.0.0.1" if local else source.network.names.address(source.name)
            delivery = Delivery(route.target, route.port, sender, source_port)
            if local or source.network.router is None:
                return delivery
        until_ns = now_ns + _TRACKED_NS
        reply_key = delivery.target.name, delivery.port, *delivery[2:]
        self._tracked[key] = delivery, until_ns
        self._tracked[reply_key] = Delivery(source, source_port, address, port), until_ns
        if len(self._tracked) >= self._sweep_at:
            self._tracked = {
                key: (delivery, ends_ns)
                for key, (delivery, ends_ns) in self._tracked.items()
                if ends_ns >= now_ns
            }
            self._sweep_at = max(_SWEEP_AT_LEAST, 2 * len(self._tracked))
        return delivery
