"""Routing: the selection of the endpoint for a new connection.

Source: kubernetes pkg/proxy/nftables/README.md, pkg/proxy/iptables/proxier.go (syncProxyRules).
"""

from collections.abc import Iterable
from enum import Enum
from ipaddress import ip_address, ip_network

import attrs

from kactors.api.service_addresses import family_of
from kactors.interpreter import classes
from kactors.node.proxy.endpoint import Endpoint
from kactors.node.proxy.table import ANY_ADDRESS, ServiceTable
from kactors.runtime import Random

# Clients that stay with the endpoint that they got: ``sessionAffinity: ClientIP``.
#
# Source: kubernetes pkg/proxy/iptables/proxier.go (the ``recent`` match), pkg/proxy/nftables.


_SWEEP_AT_LEAST = 1024


@classes.define
class _Stay:
    endpoint: tuple[str, int]
    seen: float
    seconds: float


@classes.define
class AffinityTable:
    """The session affinity of clients, by port of a Service."""

    _stays: dict[tuple[str, str, str, int], _Stay] = attrs.field(factory=dict, init=False)
    _sweep_at: int = attrs.field(default=_SWEEP_AT_LEAST, init=False)

    def __len__(self) -> int:
        """Return the number of entries, including expired ones."""
        return len(self._stays)

    def find(
        self,
        key: tuple[str, str, str, int],
        endpoints: tuple[Endpoint, ...],
        now: float,
    ) -> Endpoint | None:
        """Return the endpoint of a client, unless it has expired or is no longer usable.

        Args:
            key: the uid of the Service, the client's address, the protocol and the port.
            now: the time in seconds.
        """
        stay = self._stays.get(key)
        if stay is None:
            return None
        if now - stay.seen <= stay.seconds:
            for endpoint in endpoints:
                if (endpoint.ip, endpoint.port) == stay.endpoint:
                    return endpoint
        del self._stays[key]
        return None

    def note(
        self, key: tuple[str, str, str, int], endpoint: Endpoint, seconds: float, now: float
    ) -> None:
        """Assign an endpoint to a client for ``seconds`` after its last connection."""
        self._stays[key] = _Stay((endpoint.ip, endpoint.port), now, seconds)
        if len(self._stays) >= self._sweep_at:
            self._drop_expired(now)

    def _drop_expired(self, now: float) -> None:
        over = [key for key, stay in self._stays.items() if now - stay.seen > stay.seconds]
        for key in over:
            del self._stays[key]
        self._sweep_at = max(_SWEEP_AT_LEAST, 2 * len(self._stays))


class Verdict(Enum):
    """The result of a routing decision."""

    ENDPOINT = "endpoint"
    """The connection goes to an endpoint of a Service."""
    DIRECT = "direct"
    """The table has no rule for it: it goes to its original destination."""
    REJECT = "reject"
    """The Service has no endpoints: it is refused at once."""
    DROP = "drop"
    """The Service has endpoints, but none for this node or client: the packet is dropped."""


@classes.frozen
class Destination:
    """The destination of one connection, with the decision.

    Attributes:
        ip, port: the address and port of the destination; empty if the verdict is not to forward.
        service: ``namespace/name`` of the Service, if it was sent to one.
        endpoint: the chosen one.
        masquerade: whether other nodes see this node's address in place of the client's.
        is_guarded: whether it is dropped because the client is outside of the source ranges.
    """

    verdict: Verdict
    ip: str = ""
    port: int = 0
    service: str = ""
    endpoint: Endpoint | None = None
    masquerade: bool = attrs.field(default=False, repr=False)
    is_guarded: bool = attrs.field(default=False, repr=False)


def route(
    table: ServiceTable,
    affinity: AffinityTable,
    random: Random,
    *,
    source_ip: str,
    ip: str,
    port: int,
    protocol: str = "TCP",
    node_ips: tuple[str, ...] = (),
    local_source: bool = True,
    now: float = 0.0,
    tracked: Endpoint | None = None,
) -> Destination:
    """Return the destination of a new connection.

    Args:
        affinity: the session affinity of the node.
        random: chooses among endpoints with equal probability.
        source_ip: the client's address.
        ip: the target address.
        port: the target port.
        protocol: TCP, UDP or SCTP.
        node_ips: the node's own addresses, on which node ports are open.
        local_source: whether the client is on this node, so that the policy Local for external
            traffic does not apply.
        now: the time in seconds, for session affinity.
        tracked: the endpoint of an earlier packet of the same UDP socket. Its entry in conntrack
            lasts until kube-proxy removes the endpoint (``pkg/proxy/conntrack/cleanup.go``).
    """
    entry = table.find((ip, port, protocol))
    if entry is None and ip in node_ips:
        entry = table.find((ANY_ADDRESS[family_of(ip)], port, protocol))
    if entry is None:
        return Destination(Verdict.DIRECT, ip, port)
    rule, external = entry
    if ip in rule.port.guarded_ips and not is_in(source_ip, rule.port.source_ranges):
        return Destination(Verdict.DROP, service=rule.port.service, is_guarded=True)
    categories, wanted = rule.categories, rule.port
    local = wanted.external_local if external else wanted.internal_local
    if external and local_source:
        local = False
    endpoints = categories.local if local else categories.cluster
    if not endpoints:
        verdict = Verdict.DROP if categories.anywhere and local else Verdict.REJECT
        return Destination(verdict, service=wanted.service)
    chosen = tracked if tracked is not None and tracked in endpoints else None
    key = (wanted.uid, source_ip, protocol, wanted.port)
    if wanted.affinity_seconds and chosen is None:
        chosen = affinity.find(key, endpoints, now)
    if chosen is None:
        chosen = endpoints[random.below(len(endpoints))]
    if wanted.affinity_seconds:
        affinity.note(key, chosen, wanted.affinity_seconds, now)
    masquerade = external and not wanted.external_local
    return Destination(Verdict.ENDPOINT, chosen.ip, chosen.port, wanted.service, chosen, masquerade)


def is_in(ip: str, ranges: Iterable[str]) -> bool:
    """Return whether an address is in one of the networks."""
    try:
        address = ip_address(ip)
    except ValueError:  # a client that has gone already
        return False
    return any(address in ip_network(cidr, strict=False) for cidr in ranges)
