"""The data plane: connections of clients through the Service table and between nodes.

A connection takes the path of its first packet: the table of the client's node, which may be
outdated, selects an endpoint; the packet goes to the host with a route for that address, if the
network delivers it; there, a container may listen on the port. The effects of outdated tables are
counted here.
"""

from collections.abc import Mapping
from ipaddress import ip_network
from typing import Any, Final, Protocol, runtime_checkable

from kactors.actors.errors import RequestError, ResetError
from kactors.actors.request import Request
from kactors.actors.requester import Requester
from kactors.api.service_addresses import canonical_ip, family_of, number_of
from kactors.interpreter import classes
from kactors.node.errors import ConnectionRefused, ConnectionTimedOut
from kactors.node.machine import Life
from kactors.node.proxy.endpoint import Endpoint
from kactors.node.proxy.network_policy import EGRESS
from kactors.node.proxy.obstacle import Obstacle, Stop
from kactors.node.proxy.routing import Destination, Verdict, route
from kactors.runtime import Random, current_time, sleep
from kactors.runtime.probes import declare, sometimes
from kactors.transport.endpoint import join_endpoint
from kactors.transport.envelope import Address
from kactors.transport.streams.sim.pod_links import LinkEnd, PodLinks
from kactors.wire import evolve, message


class Underlay(Protocol):
    """The routes between nodes, for example in a cloud's route table."""

    def host_of(self, ip: str) -> str | None:
        """Return the host that receives packets for ``ip``; ``None`` if there is no route."""
        ...


@runtime_checkable
class Proxying(Protocol):
    """An underlay with proxying load balancers."""

    def balances(self, ip: str) -> bool:
        """Return whether an address is that of a load balancer, in any mode."""
        ...

    def proxied(self, ip: str, port: int, protocol: str) -> tuple[str, int] | None:
        """Return the address and port to which a load balancer forwards; ``None`` for others."""
        ...


class StaticUnderlay:
    """Fixed routes between nodes.

    Args:
        ranges: the hosts by pod CIDR.
    """

    def __init__(
        self, nodes: Mapping[str, str] | None = None, ranges: Mapping[str, str] | None = None
    ) -> None:
        self._nodes = dict(nodes or {})
        self._ranges: dict[tuple[int, int], str] = {}
        self._masks: list[int] = []
        for cidr, host in (ranges or {}).items():
            self.add_range(cidr, host)

    def add_node(self, ip: str, host: str) -> None:
        """Add the route to a node's address."""
        self._nodes[ip] = host

    def add_range(self, cidr: str, host: str) -> None:
        """Add the route to a pod CIDR."""
        network = ip_network(cidr)
        mask = int(network.netmask)
        self._ranges[mask, int(network.network_address)] = host
        if mask not in self._masks:
            self._masks.append(mask)
            self._masks.sort(reverse=True)  # the narrowest range counts

    def remove_range(self, cidr: str) -> None:
        """Remove the route to a pod CIDR; no error if there is none."""
        network = ip_network(cidr)
        self._ranges.pop((int(network.netmask), int(network.network_address)), None)

    def host_of(self, ip: str) -> str | None:
        """See `Underlay.host_of`."""
        host = self._nodes.get(ip)
        if host is not None:
            return host
        number = number_of(ip)
        for mask in self._masks:
            host = self._ranges.get((mask, number & mask))
            if host is not None:
                return host
        return None


Outcome = str
"""``connected``, ``refused`` or ``timed out``."""


@message("node.connected")
class Connected:
    """The result of a connection attempt.

    Attributes:
        outcome: connected, refused or timed out.
        node: the node of the endpoint.
        namespace, pod, pod_uid, container: the container that has answered; empty unless connected.
        program: address of the actor that runs in that container, if one does.
        started_ns, port: the start of that container, and the port at which it listens.
        is_datagram: whether it answers by UDP, so that a lost answer is not repeated.
        service, meant_uid: those of the `Connection` over which it was forwarded, if it was.
        obstacle: why the node has not connected it. A real client would not learn that.
    """

    outcome: Outcome
    node: str
    namespace: str = ""
    pod: str = ""
    pod_uid: str = ""
    container: str = ""
    program: Address | None = None
    started_ns: int = 0
    port: int = 0
    is_datagram: bool = False
    service: str = ""
    meant_uid: str = ""
    obstacle: Obstacle | None = None


@message("node.connect")
class Connect(Request[Connected]):
    """The first packet of a connection, when it arrives at a node.

    Attributes:
        source_ip: the client's address.
        ip, port, protocol: whereto: a pod of the node, or one of the node's own addresses.
        seconds: the timeout of the client.
        pod_uid, started_ns: the other end, if the connection is established already.
    """

    source_ip: str
    ip: str
    port: int
    protocol: str
    seconds: float
    pod_uid: str = ""
    started_ns: int = 0


NETWORK_ACTOR: Final = "network"
"""The name under which each node's network is reached."""


_POD_NETWORK_FAULT: Final = "packets were lost or delayed in a pod's network"

_MISROUTED = "dataplane: a stale table sent a connection to another pod than was meant"
declare(_MISROUTED)


@classes.frozen
class Connection:
    """An established connection.

    Attributes:
        ip, port: of the endpoint.
        service: ``namespace/name``, if it was made through a Service.
        end: the program or container that has answered.
        misrouted: whether the address now belongs to another pod than in the table.
        resets: the number of `Reset` faults before it was established.
        meant_uid: the pod that the Service's endpoint names; empty if that is unknown.
    """

    ip: str
    port: int
    service: str
    end: Connected
    misrouted: bool = False
    resets: int = 0
    meant_uid: str = ""


@classes.define
class Attempt:
    """The progress of a connection attempt, to explain a failure.

    Attributes:
        addresses: the addresses of the name; empty during the lookup.
        destination: the destination of the latest packet; None before that.
        host: the host for which that packet was intended; empty if there is no route.
        dns_host: the host of the DNS server that has answered, if one has.
        obstacle: what stops the latest packet. It is noted before each wait, because the caller's
            own deadline may end that.
        problem: why a connected pod has not served a page.
    """

    addresses: tuple[str, ...] = ()
    destination: Destination | None = None
    host: str = ""
    dns_host: str = ""
    obstacle: Obstacle | None = None
    problem: str = ""

    def note(self, stop: Stop, **fields: Any) -> None:
        """Record what stops the latest packet, with further fields of its `Obstacle`."""
        assert self.obstacle is not None, "a packet has a destination before it is stopped"
        self.obstacle = evolve(self.obstacle, stop=stop, **fields)

    def note_answer(self, end: Connected) -> None:
        """Record what the latest packet has met on the node to which it was sent."""
        assert self.obstacle is not None, "a packet has a destination before it is answered"
        met, meant_uid = end.obstacle, self.obstacle.pod_uid
        reached_uid = end.pod_uid if met is None else met.pod_uid
        if met is not None and met.is_external:  # on a further hop
            self.obstacle = met
        elif meant_uid and reached_uid not in {"", meant_uid}:
            self.note(Stop.NO_POD)
        elif met is not None:
            uid = meant_uid or reached_uid
            self.note(met.stop, policies=met.policies, containers=met.containers, pod_uid=uid)


class DataPlane:
    """The network of one node, for the clients on it.

    Args:
        second_ip: the address of the other IP family, if the node has one.
        life: the state of the node's operating system.
        requester: sends packets to the networks of other nodes.
        underlay: the routes between nodes.
        random: chooses among endpoints.
    """

    def __init__(
        self,
        *,
        node: str,
        node_ip: str,
        life: Life,
        requester: Requester,
        underlay: Underlay,
        random: Random,
        second_ip: str = "",
    ) -> None:
        self.node = node
        self.node_ips = (node_ip, second_ip) if second_ip else (node_ip,)
        self._life = life
        self._requester = requester
        self.underlay = underlay
        self._proxying = underlay if isinstance(underlay, Proxying) else None
        self._random = random
        self._tcp = life.runtime.networks.tcp

    @property
    def families(self) -> tuple[str, ...]:
        """Return the IP families of the node, the primary one first."""
        return tuple(map(family_of, self.node_ips))

    async def connect(
        self,
        ip: str,
        port: int,
        *,
        source_ip: str = "",
        protocol: str = "TCP",
        seconds: float = 1.0,
        local: bool = True,
        attempt: Attempt | None = None,
        tracked: Endpoint | None = None,
    ) -> Connection:
        """Connect to the address of a Service, a pod or a node.

        Args:
            ip: the target address.
            port: the target port.
            source_ip: the client's address; by default the node's own. For dual-stack clients, the
                address of the target's IP family is used.
            protocol: TCP, UDP or SCTP.
            seconds: the timeout.
            local: whether the client is on this node; otherwise the connection has arrived from
                outside.
            attempt: records the progress of the connection.
            tracked: see `route`.

        Raises:
            ConnectionRefused: the connection was refused.
            ConnectionTimedOut: no answer came.
        """
        ip = canonical_ip(ip)
        source_ip = self.source_for(source_ip or self.node_ips[0], ip)
        until = current_time() + seconds
        destination = route(
            self._life.services,
            self._life.affinity,
            self._random,
            source_ip=source_ip,
            ip=ip,
            port=port,
            protocol=protocol,
            node_ips=self.node_ips,
            local_source=local,
            now=current_time(),
            tracked=tracked,
        )
        attempt = attempt or Attempt()
        self._begin_hop(attempt, destination, source_ip, protocol, is_external=not local)
        endpoint = join_endpoint(ip, port)
        match destination.verdict:
            case Verdict.REJECT:
                attempt.note(Stop.NO_ENDPOINT)
                self.count("refused")
                raise ConnectionRefused(f"{endpoint}: {destination.service} has no endpoints")
            case Verdict.DROP:
                is_guarded = destination.is_guarded
                attempt.note(Stop.SOURCE_RANGES if is_guarded else Stop.NO_LOCAL_ENDPOINT)
                return await self._time_out(endpoint, "the Service drops it at this node", until)
        sent = Connect(source_ip, destination.ip, destination.port, protocol, seconds)
        if policies := await self._forbidding_policies(sent):
            # Network plugins drop such packets, so the client times out instead of being refused.
            attempt.note(Stop.EGRESS_POLICY, policies=policies)
            return await self._time_out(endpoint, "a NetworkPolicy forbids it", until)
        end = await self._deliver(sent, attempt, masquerade=destination.masquerade)
        if end is None or end.outcome == "timed out":
            target = join_endpoint(destination.ip, destination.port)
            return await self._time_out(endpoint, f"{target} does not answer", until)
        links = self._life.runtime.networks.faulty_links if local else None
        if links is not None and not await self._passes(links, sent, end, until, attempt):
            return await self._time_out(endpoint, _POD_NETWORK_FAULT, until)
        if end.outcome != "connected":
            self.count("refused")
            if end.obstacle is not None and end.obstacle.stop is Stop.RESET:
                raise ConnectionRefused(f"{endpoint}: the connection was reset")
            end_point = join_endpoint(destination.ip, destination.port)
            raise ConnectionRefused(f"{endpoint}: nothing listens on {end_point}")
        return self._build_connection(destination, end)

    def _begin_hop(
        self,
        attempt: Attempt,
        destination: Destination,
        source_ip: str,
        protocol: str,
        *,
        is_external: bool,
    ) -> None:
        """Record the destination of a packet, for which no route has been found yet."""
        client, meant = self._life.runtime.sandbox_at(source_ip), destination.endpoint
        attempt.destination, attempt.host = destination, ""
        attempt.obstacle = Obstacle(
            Stop.NO_ROUTE,
            self.node,
            ip=destination.ip,
            port=destination.port,
            protocol=protocol,
            service=destination.service,
            is_external=is_external,
            pod_uid="" if meant is None else meant.pod_uid,
            client_uid="" if client is None else client.pod_uid,
        )

    async def is_open(
        self, connection: Connection, source_ip: str, seconds: float, attempt: Attempt
    ) -> bool:
        """Use an established connection; return False if it has been closed or reset.

        Its packets follow conntrack, so neither Services nor NetworkPolicies are consulted.

        Raises:
            ConnectionTimedOut: no answer came.
        """
        ip, port, until = connection.ip, connection.port, current_time() + seconds
        server = connection.end
        if self._tcp is not None:
            if self._tcp.was_reset(self.node, server.node, connection.resets):
                return False
            self._tcp.kept_alive.add((self.node, server.node))
        sent = Connect(
            source_ip, ip, server.port, "TCP", seconds, server.pod_uid, server.started_ns
        )
        attempt.addresses = (ip,)
        destination = Destination(Verdict.DIRECT, ip, port, connection.service)
        self._begin_hop(attempt, destination, source_ip, "TCP", is_external=False)
        attempt.note(Stop.NO_ROUTE, pod_uid=server.pod_uid)
        end = await self._send_to(server.node, sent, attempt)
        links = self._life.runtime.networks.faulty_links
        if end.outcome == "refused":
            attempt.addresses, attempt.destination, attempt.host = (), None, ""
            attempt.obstacle = None
            return False
        target, problem = join_endpoint(ip, port), _POD_NETWORK_FAULT
        if end.outcome == "timed out":
            problem = f"{target} does not answer on an open connection"
        elif links is None or await self._passes(links, sent, end, until, attempt):
            return True
        await self._time_out(target, problem, until)
        return False

    def source_for(self, source_ip: str, ip: str) -> str:
        """Return the client's address in the IP family of ``ip``."""
        family = family_of(ip)
        if family_of(source_ip) == family:
            return source_ip
        sandbox = self._life.runtime.sandbox_at(source_ip)
        own = self.node_ips if sandbox is None else sandbox.ips
        return next((address for address in own if family_of(address) == family), source_ip)

    async def _forbidding_policies(self, sent: Connect) -> tuple[str, ...]:
        """Return the NetworkPolicies that forbid an outgoing connection of a pod on this node."""
        agent = self._life.policies
        if agent is None or self._life.runtime.sandbox_at(sent.source_ip) is None:
            return ()
        port = sent.port, sent.protocol
        return await agent.forbidding(EGRESS, sent.source_ip, sent.ip, *port)

    async def _passes(
        self, links: PodLinks, sent: Connect, end: Connected, until: float, attempt: Attempt
    ) -> bool:
        """Return whether a connection gets through the faults of its pods' networks in time."""
        sandbox = self._life.runtime.sandbox_at(sent.source_ip)
        client = LinkEnd(self.node, "" if sandbox is None else sandbox.pod_uid)
        server = LinkEnd(end.node, end.pod_uid)
        is_tcp = sent.protocol != "UDP"
        earlier = attempt.obstacle
        attempt.note(Stop.POD_NETWORK, pod_uid=end.pod_uid)
        handshake = is_tcp and not sent.pod_uid
        has_passed = await links.exchange(client, server, until, handshake=handshake, retry=is_tcp)
        if has_passed:
            attempt.obstacle = earlier
        return has_passed

    def _build_connection(self, destination: Destination, end: Connected) -> Connection:
        meant = "" if destination.endpoint is None else destination.endpoint.pod_uid
        misrouted = bool(meant) and meant != end.pod_uid
        self.count("misrouted" if misrouted else "connected")
        if misrouted:
            sometimes(_MISROUTED)
        resets = 0 if self._tcp is None else len(self._tcp.resets)
        service, meant = destination.service or end.service, meant or end.meant_uid
        return Connection(destination.ip, destination.port, service, end, misrouted, resets, meant)

    async def _time_out(self, endpoint: str, why: str, until: float) -> Connection:
        """Wait until the deadline, then raise `ConnectionTimedOut`."""
        await sleep(max(0.0, until - current_time()))  # without an answer a client waits
        self.count("timed out")
        raise ConnectionTimedOut(f"{endpoint}: {why}")

    def count(self, outcome: str) -> None:
        """Count a connection by its outcome."""
        counts = self._life.counts
        counts[outcome] = counts.get(outcome, 0) + 1

    async def _deliver(
        self, sent: Connect, attempt: Attempt, *, masquerade: bool
    ) -> Connected | None:
        """Send a first packet to its destination; return ``None`` if there is no route."""
        if self._proxying is not None:
            proxied = self._proxying.proxied(sent.ip, sent.port, sent.protocol)
            if proxied is not None:
                ip, port = proxied
                sent = evolve(sent, source_ip=sent.ip, ip=ip, port=port)
        if sent.ip in self.node_ips or self._life.runtime.sandbox_at(sent.ip) is not None:
            host: str | None = self.node
        else:
            host = self.underlay.host_of(sent.ip)
            if masquerade:
                sent = evolve(sent, source_ip=self.source_for(self.node_ips[0], sent.ip))
        return None if host is None else await self._send_to(host, sent, attempt)

    async def _send_to(self, host: str, sent: Connect, attempt: Attempt) -> Connected:
        attempt.host = host
        attempt.note(Stop.NO_ANSWER, host=host)
        # Through the node's own network, too: it has the programs in its containers.
        target = Address(host, NETWORK_ACTOR)
        try:
            end = await self._requester.request(target, sent, timeout=sent.seconds)
        except ResetError:
            if sent.protocol == "UDP":  # which has no connection to lose
                return await self._send_to(host, sent, attempt)
            end = Connected("refused", host, obstacle=Obstacle(Stop.RESET, self.node))
        except RequestError:
            return Connected("timed out", host)
        attempt.note_answer(end)
        return end
