"""The Service table of one node: rules by address and port.

The table belongs to the node's kernel: kube-proxy writes it, and it stays unchanged while
kube-proxy is down. A rule is computed at its first use, so the change of a slice without traffic
costs almost nothing.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

import attrs

from kactors.api.meta import key_of, uid_of
from kactors.api.objects import Object
from kactors.api.service_addresses import IPV4, IPV6, canonical_ip, family_of
from kactors.interpreter import classes
from kactors.node.proxy.endpoint import Endpoint, endpoints_of

# Services as a proxy sees them: one `ServicePort` for each of their ports.
#
# Source: kubernetes pkg/proxy/serviceport.go.


DEFAULT_AFFINITY_SECONDS: Final = 10800


@classes.frozen
class ServicePort:
    """One port of one Service.

    Attributes:
        service: ``namespace/name``.
        uid: the UID of the Service, which differs after it is created again.
        name: the name of the port; may be empty.
        protocol: TCP, UDP or SCTP.
        port: the port on the Service's addresses.
        node_port: the port on every node; 0 for none.
        cluster_ips: addresses inside the cluster.
        external_ips: further addresses, of load balancers too.
        guarded_ips: those of them that only clients in `source_ranges` may use.
        source_ranges: see there; ``loadBalancerSourceRanges`` of this family.
        affinity_seconds: the duration of the session affinity; 0 without one.
        internal_local, external_local: whether the policy for traffic is Local.
        health_check_node_port: the port for load balancers' health checks of local endpoints; 0 for
            none.
        family: the IP family of its addresses and endpoints.
    """

    service: str
    uid: str
    name: str
    protocol: str
    port: int
    node_port: int = 0
    cluster_ips: tuple[str, ...] = ()
    external_ips: tuple[str, ...] = ()
    affinity_seconds: int = 0
    internal_local: bool = False
    external_local: bool = False
    health_check_node_port: int = 0
    family: str = IPV4
    guarded_ips: tuple[str, ...] = ()
    source_ranges: tuple[str, ...] = ()

    @property
    def external(self) -> bool:
        """Return whether the port accepts external traffic."""
        return bool(self.node_port or self.external_ips)

    @property
    def uses_cluster_endpoints(self) -> bool:
        """Return whether some traffic may be sent to endpoints on all nodes.

        Traffic from a node itself to an external address may use them, whatever the policy.
        """
        return not self.internal_local or self.external

    @property
    def uses_local_endpoints(self) -> bool:
        """Return whether some traffic must stay on its node."""
        return self.internal_local or (self.external and self.external_local)


def service_ports(service: Object) -> tuple[ServicePort, ...]:
    """Return the ports of a Service; empty for a headless or ExternalName Service.

    A port of a dual-stack Service is returned once for each address family, because the endpoints
    differ.
    """
    spec = service.get("spec") or {}
    cluster_ip = spec.get("clusterIP")
    if not cluster_ip or cluster_ip == "None" or spec.get("type") == "ExternalName":
        return ()
    ingress = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    balancers = [
        entry["ip"] for entry in ingress if entry.get("ip") and entry.get("ipMode") != "Proxy"
    ]
    external = [*(spec.get("externalIPs") or ()), *balancers]
    allowed = [cidr.strip() for cidr in spec.get("loadBalancerSourceRanges") or ()]
    seconds = 0
    if spec.get("sessionAffinity") == "ClientIP":
        client = (spec.get("sessionAffinityConfig") or {}).get("clientIP") or {}
        seconds = client.get("timeoutSeconds") or DEFAULT_AFFINITY_SECONDS
    return tuple(
        ServicePort(
            service=key_of(service),
            uid=uid_of(service),
            name=port.get("name") or "",
            protocol=port.get("protocol") or "TCP",
            port=port["port"],
            node_port=port.get("nodePort") or 0,
            cluster_ips=(canonical_ip(address),),
            external_ips=_addresses_of_family(external, family),
            affinity_seconds=seconds,
            internal_local=spec.get("internalTrafficPolicy") == "Local",
            external_local=spec.get("externalTrafficPolicy") == "Local",
            health_check_node_port=spec.get("healthCheckNodePort") or 0,
            family=family,
            guarded_ips=_addresses_of_family(balancers, family) if ranges else (),
            source_ranges=ranges,
        )
        for address in spec.get("clusterIPs") or (cluster_ip,)
        for family in (family_of(address),)
        for ranges in (tuple([cidr for cidr in allowed if family_of(cidr) == family]),)
        for port in spec.get("ports") or ()
    )


def _addresses_of_family(addresses: Iterable[str], family: str) -> tuple[str, ...]:
    return tuple([canonical_ip(address) for address in addresses if family_of(address) == family])


_Wanted = Callable[[Endpoint], bool]


@classes.frozen
class Categories:
    """The endpoints of one Service port, grouped by their use on one node.

    Attributes:
        cluster: the endpoints for traffic that can leave the node.
        local: the endpoints for traffic that must stay on the node.
        anywhere: whether usable endpoints exist for other nodes, so that traffic is dropped and not
            refused.
    """

    cluster: tuple[Endpoint, ...] = ()
    local: tuple[Endpoint, ...] = ()
    anywhere: bool = False


def categorize_endpoints(
    endpoints: Sequence[Endpoint], port: ServicePort, node: str, zone: str
) -> Categories:
    """Group the endpoints of ``port`` for the proxy on ``node`` in ``zone``.

    *Usable* are ready endpoints; where there are none, those that serve still while they terminate,
    so that a rollout on a single pod loses no connection.

    Source: kubernetes pkg/proxy/topology.go (CategorizeEndpoints).
    """
    cluster: tuple[Endpoint, ...] = ()
    local: tuple[Endpoint, ...] = ()
    if port.uses_cluster_endpoints:
        near = _topology_filter(endpoints, node, zone)
        cluster = tuple(endpoint for endpoint in endpoints if endpoint.ready and near(endpoint))
        if not cluster:
            cluster = tuple(
                endpoint for endpoint in endpoints if _serves_while_terminating(endpoint)
            )
    anywhere = bool(cluster)
    if port.uses_local_endpoints:
        anywhere = anywhere or any(
            endpoint.ready or _serves_while_terminating(endpoint) for endpoint in endpoints
        )
        local_endpoints = [endpoint for endpoint in endpoints if endpoint.node == node]
        local = tuple(endpoint for endpoint in local_endpoints if endpoint.ready)
        if not local:
            local = tuple(
                endpoint for endpoint in local_endpoints if _serves_while_terminating(endpoint)
            )
    return Categories(cluster, local, anywhere)


def _serves_while_terminating(endpoint: Endpoint) -> bool:
    return endpoint.serving and endpoint.terminating and not endpoint.ready


def _topology_filter(endpoints: Sequence[Endpoint], node: str, zone: str) -> _Wanted:
    """Return a filter that accepts the endpoints which topology hints assign to this node.

    Hints are used only if every ready endpoint has them and one of them is for this node or zone;
    otherwise all endpoints are used.
    """
    ready = [endpoint for endpoint in endpoints if endpoint.ready]
    for_node = [node in endpoint.node_hints for endpoint in ready]
    if any(for_node) and all(endpoint.node_hints for endpoint in ready):
        return lambda endpoint: node in endpoint.node_hints
    for_zone = [zone in endpoint.zone_hints for endpoint in ready]
    if any(for_zone) and all(endpoint.zone_hints for endpoint in ready):
        return lambda endpoint: zone in endpoint.zone_hints
    return lambda _: True


Location = tuple[str, int, str]
"""Address (one of `ANY_ADDRESS`: any of the node's own), port, protocol."""


ANY_ADDRESS: Final = {IPV4: "", IPV6: "::"}
"""The node's own addresses, by their family."""


@classes.define(eq=False)
class ServiceRule:
    """The rule for traffic to one port of one Service.

    Attributes:
        slices: the EndpointSlices of the Service, by name.
        node, zone: the name and the zone of the node with the table.
    """

    port: ServicePort
    slices: Sequence[Object]
    node: str
    zone: str
    _categories: Categories | None = attrs.field(default=None, init=False)

    @property
    def categories(self) -> Categories:
        """The endpoints, grouped by their use on this node."""
        if self._categories is None:
            endpoints = endpoints_of(self.slices, self.port.name, self.port.protocol)
            self._categories = categorize_endpoints(endpoints, self.port, self.node, self.zone)
        return self._categories


@classes.define
class ServiceTable:
    """Rules by address and port; see the module.

    Attributes:
        changes: the number of Services that were added or removed so far.
        node_leaves: the node is about to be deleted: load balancers should send nothing new.
        known: the Services that kube-proxy has seen, by key, even if their rules are still to come.
    """

    changes: int = 0
    node_leaves: bool = False
    known: Mapping[str, Object] = attrs.field(factory=dict, init=False, repr=False)
    _rules: dict[Location, tuple[ServiceRule, bool]] = attrs.field(factory=dict, init=False)
    _of_service: dict[str, tuple[ServiceRule, ...]] = attrs.field(factory=dict, init=False)

    def __len__(self) -> int:
        """Return the number of Services with rules."""
        return len(self._of_service)

    @property
    def services(self) -> tuple[str, ...]:
        """The keys of the Services with rules, in the order in which they were added."""
        return tuple(self._of_service)

    def rules_of(self, service: str) -> tuple[ServiceRule, ...]:
        """Return the rules of one Service."""
        return self._of_service.get(service, ())

    def local_endpoints(self, service: str) -> int:
        """Return the number of ready endpoint addresses on this node.

        Source: kubernetes pkg/proxy/endpointschangetracker.go (LocalReadyEndpoints).
        """
        return len(
            {
                endpoint.ip
                for rule in self.rules_of(service)
                for endpoint in endpoints_of(rule.slices, rule.port.name, rule.port.protocol)
                if endpoint.ready and endpoint.node == rule.node
            }
        )

    def replace(self, service: str, rules: Sequence[ServiceRule]) -> None:
        """Replace the rules of a Service; an empty list removes it."""
        before = self._of_service.pop(service, ())
        if not (before or rules):
            return
        self.changes += 1
        for rule in before:
            for location, _ in _frontends_of(rule.port):
                if self._rules.get(location, (None,))[0] is rule:
                    del self._rules[location]
        for rule in rules:
            for location, external in _frontends_of(rule.port):
                self._rules[location] = (rule, external)
        if rules:
            self._of_service[service] = tuple(rules)

    def find(self, location: Location) -> tuple[ServiceRule, bool] | None:
        """Return the rule for an address and port, and whether it is for external traffic."""
        return self._rules.get(location)

    def locations(self) -> Mapping[Location, tuple[ServiceRule, bool]]:
        """Return all rules, which must not be changed."""
        return self._rules


def _frontends_of(port: ServicePort) -> list[tuple[Location, bool]]:
    locations = [((ip, port.port, port.protocol), False) for ip in port.cluster_ips]
    locations += [((ip, port.port, port.protocol), True) for ip in port.external_ips]
    if port.node_port:
        locations.append(((ANY_ADDRESS[port.family], port.node_port, port.protocol), True))
    return locations
