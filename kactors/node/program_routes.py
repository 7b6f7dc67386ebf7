"""The routes of real programs to the pods, Services and node ports of a simulated cluster.

A first packet takes the same steps as in `DataPlane.connect`: the Service table of the client's
node, the egress policy, the underlay, the table of the target's node, and the ingress policy. Here
they are one function call, because the segments of the connection cross the links afterwards.
"""

from collections.abc import Callable, Iterable
from functools import cached_property
from itertools import chain
from typing import Final, NamedTuple

from kactors.api.objects import Object
from kactors.api.service_addresses import canonical_ip, family_of
from kactors.node.dns.records import NameServer
from kactors.node.machine import Life
from kactors.node.proxy.dataplane import Connected, DataPlane, Proxying, Underlay
from kactors.node.proxy.network_policy import EGRESS, INGRESS
from kactors.node.proxy.routing import Verdict, route
from kactors.node.proxy.table import ANY_ADDRESS
from kactors.runtime import Host, Random
from kactors.runtime.clock import NANOSECONDS
from kactors.transport.streams.sim.routes import Route
from kactors.transport.streams.sim.tcp_stack import TcpStack
lazy from kactors.node.dns.for_programs import ForwardingServer, NameServers, StoredNames

_DNS_PORT: Final = 53


class _Packet(NamedTuple):
    """A first packet; ``service`` is set when a Service's address has been translated."""

    source: TcpStack
    source_ip: str
    ip: str
    port: int
    protocol: str
    service: str = ""

    def dropped(self, problem: str) -> Route:
        """Return the route of a packet that is dropped."""
        return Route(None, service=self.service, problem=problem)


def _deliver(packet: _Packet, underlay: Underlay) -> Route:
    """Return the route of a packet that leaves its host."""
    network = packet.source.network
    if isinstance(underlay, Proxying) and (proxied := underlay.proxied(*packet[2:5])):
        packet = packet._replace(source_ip=packet.ip, ip=proxied[0], port=proxied[1])
    of_host = network.knows(packet.ip)
    host = network.names.host(packet.ip) if of_host else underlay.host_of(packet.ip)
    if host is None:
        return packet.dropped("no Service has this address and port, and no host the address")
    stack = network.stack(host)
    if isinstance(stack.router, NodeRouter):
        return stack.router.accept(packet)
    if of_host:
        return Route(stack, packet.port, packet.service)
    return packet.dropped(f"the node of {packet.ip}, {host}, is down")


class NodeRouter:
    """The `Router` of one node, for the programs in its pods and on its host.

    Args:
        stack: the network stack of the node.
        life: the state of the node's operating system.
        plane: the network of the node's simulated clients.
        name_servers: the DNS servers in the node's pods, by the ID of their container.
    """

    def __init__(
        self,
        host: Host,
        stack: TcpStack,
        life: Life,
        plane: DataPlane,
        name_servers: dict[str, NameServer],
    ) -> None:
        self._host = host
        self._stack = stack
        self._life = life
        self._plane = plane
        self._name_servers = name_servers

    @cached_property
    def _routing_random(self) -> Random:
        return self._host.random("routes", self._host.incarnation)

    @cached_property
    def _build_name_servers(self) -> "NameServers":
        runtime, network = self._life.runtime, self._stack.network
        return NameServers(runtime, network, self._routing_random, self._name_servers)

    def route(self, source: TcpStack, address: str, port: int, protocol: str) -> Route:
        """See `Router.route`."""
        ip = canonical_ip(address)
        source_ip = self._plane.source_for(source.network.names.address(source.name), ip)
        return self._translate(_Packet(source, source_ip, ip, port, protocol), local=True)

    def count(self, source: TcpStack, chosen: Route) -> None:
        """See `Router.count`; as in the data plane, probes and local connections are left out."""
        if chosen.service or source not in (self._stack, chosen.target):
            self._plane.count(_outcome(source, chosen))

    def _translate(self, packet: _Packet, *, local: bool) -> Route:
        """Return the route by this node's Service table; ``local`` is as in `DataPlane.connect`."""
        life = self._life
        destination = route(
            life.services,
            life.affinity,
            self._routing_random,
            source_ip=packet.source_ip,
            ip=packet.ip,
            port=packet.port,
            protocol=packet.protocol,
            node_ips=self._plane.node_ips,
            local_source=local,
            now=self._host.clock.monotonic_ns() / NANOSECONDS,
        )
        service = destination.service
        if destination.verdict is Verdict.REJECT:
            return Route(packet.source, 0, service, "the Service has no ready endpoints")
        if destination.verdict is Verdict.DROP:
            return Route(None, 0, service, f"the Service drops it at {self._stack.name}")
        packet = packet._replace(ip=destination.ip, port=destination.port, service=service)
        if life.runtime.sandbox_at(packet.source_ip) and not self._policy_permits(EGRESS, packet):
            return packet.dropped(f"a NetworkPolicy forbids {packet.source.name} to connect")
        if packet.ip in self._plane.node_ips or life.runtime.sandbox_at(packet.ip):
            return self.accept(packet)
        if destination.masquerade:
            node_ip = self._plane.source_for(self._plane.node_ips[0], packet.ip)
            packet = packet._replace(source_ip=node_ip)
        return _deliver(packet, self._plane.underlay)

    def accept(self, packet: _Packet) -> Route:
        """Return the route of a packet for one of this node's addresses, or those of its pods."""
        life, node = self._life, self._stack
        own = packet.ip in self._plane.node_ips
        address = ANY_ADDRESS[family_of(packet.ip)] if own else packet.ip
        if not packet.service and life.services.find((address, packet.port, packet.protocol)):
            if not _is_reachable(packet.source, node):
                return packet.dropped(f"{node.name} cannot be reached")
            return self._translate(packet, local=False)
        networks = life.runtime.networks
        sandbox = life.runtime.sandbox_at(packet.ip)
        if own:
            mapped = networks.host_port(packet.ip, packet.port, packet.protocol)
            if mapped is None:
                return Route(networks.node_stack(), packet.port, packet.service)
            sandbox, port = mapped
            packet = packet._replace(ip=sandbox.ip, port=port)
        if sandbox is None:
            return packet.dropped(f"no pod on {node.name} has the address {packet.ip}")
        if packet.source_ip not in self._plane.node_ips and not self._policy_permits(
            INGRESS, packet
        ):
            return packet.dropped(f"a NetworkPolicy forbids connections to pod {sandbox.name}")
        if packet.port == _DNS_PORT:
            self._build_name_servers.listen(sandbox)
        return Route(networks.target(sandbox), packet.port, packet.service)

    def route_to(self, end: Connected) -> Route | None:
        """Return the route to the pod here that has accepted a connection; None if it is gone."""
        runtime = self._life.runtime
        sandboxes = runtime.sandboxes(end.pod_uid)
        return Route(runtime.networks.target(sandboxes[-1]), end.port) if sandboxes else None

    def _policy_permits(self, direction: str, packet: _Packet) -> bool:
        agent = self._life.policies
        if agent is None:
            return True
        ends = (packet.source_ip, packet.ip)
        own_ip, peer_ip = ends if direction == EGRESS else reversed(ends)
        return not agent.forbidding_now(direction, own_ip, peer_ip, packet.port, packet.protocol)

    def lookup(self, source: TcpStack, name: str) -> list[str]:
        """See `Router.lookup`; a running DNS server answers, if possible a reachable one."""
        dns, gateway = self._life.runtime.networks.dns, source.network.router
        if not dns:
            return [] if gateway is None else gateway.lookup(source, name)
        if source.node is not source:
            return []  # a pod that asks the node's resolver has ``dnsPolicy: Default``
        rule, _ = self._life.services.find((dns, _DNS_PORT, "UDP")) or (None, False)
        servers = [
            (endpoint.ip, self._stack.network.stack(host))
            for endpoint in (() if rule is None else rule.categories.cluster)
            if (host := self._plane.underlay.host_of(endpoint.ip))
        ]
        reached = [(ip, node) for ip, node in servers if _is_reachable(self._stack, node)]
        for ip, node in reached or servers:
            if isinstance(node.router, NodeRouter) and (addresses := node.router.ask(ip, name)):
                return addresses
        return []

    @property
    def has_services(self) -> bool:
        """True once kube-proxy has written rules since the node's boot."""
        return bool(self._life.services)

    def ask(self, server_ip: str, name: str) -> list[str]:
        """Return the addresses of a name according to the DNS server in a pod of this node."""
        sandbox = self._life.runtime.sandbox_at(server_ip)
        server = None if sandbox is None else self._build_name_servers.in_pod(sandbox)
        return [] if server is None else server.lookup(name)

    def program_listens(self, pod_uid: str, port: int) -> bool:
        """Return whether a real program listens at a TCP port of a pod on this node."""
        return self._life.runtime.networks.program_listens(pod_uid, port)


def _is_reachable(source: TcpStack, target: TcpStack) -> bool:
    rules = source.network.rules
    ends = source.host_name, target.host_name
    return not (target.paused or rules.link(*ends).silent or rules.link(*reversed(ends)).silent)


def _outcome(source: TcpStack, chosen: Route) -> str:
    """Return the outcome of a connection, as the counts of the data plane name it."""
    if chosen.target is None or not (
        chosen.target.answers and _is_reachable(source, chosen.target)
    ):
        return "timed out"
    return "connected" if chosen.target.listener(chosen.port, source) else "refused"


class Gateway:
    """The `Router` of hosts outside of the cluster, such as those of operators and clients.

    Packets for pods, nodes and load balancers go there directly. Cluster IPs and names are resolved
    by the first node that the host reaches.

    Args:
        nodes: returns the stacks of the cluster's nodes.
        stored: returns the objects of a resource in a namespace, if the cluster has no DNS servers.
        random: shuffles the addresses of a name.
    """

    def __init__(
        self,
        nodes: Callable[[], Iterable[TcpStack]],
        underlay: Underlay,
        stored: Callable[[str, str], Iterable[Object]] | None,
        random: Random,
    ) -> None:
        self._nodes = nodes
        self._underlay = underlay
        self._stored = stored
        self._random = random

    def route(self, source: TcpStack, address: str, port: int, protocol: str) -> Route:
        """See `Router.route`."""
        ip = address if source.network.knows(address) else canonical_ip(address)
        packet = _Packet(source, source.network.names.address(source.name), ip, port, protocol)
        direct = _deliver(packet, self._underlay)
        if direct.target or (isinstance(self._underlay, Proxying) and self._underlay.balances(ip)):
            return direct
        if self._underlay.host_of(ip) is None:
            for node in self._nodes():
                if node.router is not None and _is_reachable(source, node):
                    return node.router.route(source, ip, port, protocol)
        return direct

    def count(self, source: TcpStack, chosen: Route) -> None:
        """Do nothing: only nodes count connections."""

    def lookup(self, source: TcpStack, name: str) -> list[str]:
        """See `Router.lookup`."""
        if self._stored is not None:
            server = ForwardingServer(StoredNames(self._stored), source.network, self._random)
            return server.lookup(name)
        # A host that reaches no node still gets addresses, so that its connections time out.
        reached = (node for node in self._nodes() if _is_reachable(source, node))
        for node in chain(reached, self._nodes()):
            if isinstance(node.router, NodeRouter) and node.router.has_services:
                return node.router.lookup(source, name)
        return []
