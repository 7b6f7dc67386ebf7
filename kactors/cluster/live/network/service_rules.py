"""The nftables rules for Services.

Theory of operation
===================

The rules are equivalent to `kactors.node.proxy.routing.route`. Maps lead from an address, a
protocol and a port to the chain of a Service port. That chain selects a random endpoint, whose
chain changes the packet's destination. For session affinity, each endpoint has a set of its
clients, which the kernel updates. So chains and sets keep their names as long as the endpoint
exists, and a transaction replaces only the rules.

Source: kubernetes pkg/proxy/nftables/proxier.go, README.md.
"""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final
from zlib import crc32

import attrs

from kactors.api.service_addresses import IPV4, IPV6, family_of
from kactors.cluster.live.machines.scripts import MTU
from kactors.node.proxy.endpoint import Endpoint
from kactors.node.proxy.table import ServiceRule, ServiceTable

TABLE: Final = "kactors-services"
_FAMILIES: Final = {IPV4: "ip", IPV6: "ip6"}
_ADDRESS: Final = {IPV4: "ipv4_addr", IPV6: "ipv6_addr"}


#: Marks packets whose source is to be the node's own address.
_MARK: Final = "0x4000"


@attrs.frozen
class HostPort:
    """A host port that leads to a pod.

    Attributes:
        host_ip: the address of the node; empty for all.
        ip, target: address of the pod, and the port there.
    """

    port: int
    protocol: str
    host_ip: str
    ip: str
    target: int


@attrs.frozen
class NodeView:
    """The properties of the node for which rules are generated.

    Attributes:
        pods: ranges of its own pods.
        services: the ranges of Services, in which addresses without a rule are refused.
        own: addresses of Services that the node itself serves.
        masquerade: whether Services see the node's address in place of their clients'; needed where
            pods of one node reach each other past its rules.
    """

    pods: Sequence[str] = ()
    services: Sequence[str] = ()
    own: Sequence[str] = ()
    host_ports: Sequence[HostPort] = ()
    masquerade: bool = False


@attrs.frozen
class Rules:
    """The rules for one IP family.

    Attributes:
        text: the text for `nft.apply_rules`.
        names: the names of the chains and sets that it needs, but for the permanent ones.
    """

    text: str
    names: frozenset[tuple[str, str]]


@attrs.define
class _ServiceRuleWriter:
    """Generates the parts of an nftables table."""

    family: str
    node: NodeView
    sets: dict[str, str] = attrs.field(factory=dict)
    chains: dict[str, list[str]] = attrs.field(factory=dict)
    services: list[str] = attrs.field(factory=list)
    node_ports: list[str] = attrs.field(factory=list)
    refused: list[str] = attrs.field(factory=list)
    refused_ports: list[str] = attrs.field(factory=list)
    guards: list[str] = attrs.field(factory=list)

    @property
    def ip(self) -> str:
        """The word for this family in rules."""
        return _FAMILIES[self.family]

    def add(self, rule: ServiceRule) -> None:
        """Add the rules for one port of a Service."""
        port, categories = rule.port, rule.categories
        protocol = port.protocol.lower()
        name = f"{port.service}/{port.name}/{protocol}".replace("/", "-").replace(".", "-")
        name = f"{name[:60]}-{crc32(f'{port.service}/{port.name}/{protocol}'.encode()):08x}"
        own = f"svc-{name}"
        inside = categories.local if port.internal_local else categories.cluster
        if inside:
            self._choose(own, rule, inside)
        for ip in port.cluster_ips:
            key = f"{ip} . {protocol} . {port.port}"
            if ip in self.node.own:
                continue
            if inside:
                self.services.append(f"{key} : goto {own}")
            else:
                lost = categories.anywhere and port.internal_local
                self.refused.append(f"{key} : {'drop' if lost else 'goto refuse'}")
        if port.external:
            self._add_external(rule, own, name, protocol)

    def _add_external(self, rule: ServiceRule, own: str, name: str, protocol: str) -> None:
        port, categories = rule.port, rule.categories
        outside = categories.local if port.external_local else categories.cluster
        entry = f"ext-{name}"
        lines = []
        if categories.cluster:
            everywhere = own if not port.internal_local else f"all-{name}"
            if port.internal_local:
                self._choose(everywhere, rule, categories.cluster)
            if port.external_local:  # what comes from here may go anywhere, see `route`
                lines += [f"{self.ip} saddr {cidr} goto {everywhere}" for cidr in self._pod_cidrs()]
                lines.append("fib saddr type local jump mark-for-masquerade")
                lines.append(f"fib saddr type local goto {everywhere}")
            else:
                lines += ["jump mark-for-masquerade", f"goto {everywhere}"]
        if port.external_local:
            if outside:
                self._choose(f"local-{name}", rule, outside)
                lines.append(f"goto local-{name}")
            elif categories.anywhere:
                lines.append("drop")
        verdict = "goto refuse"
        if lines:
            self.chains[entry] = lines
            verdict = f"goto {entry}"
        for ip in port.external_ips:
            key = f"{ip} . {protocol} . {port.port}"
            (self.services if lines else self.refused).append(f"{key} : {verdict}")
            if ip in port.guarded_ips:
                ranges = ", ".join(port.source_ranges)
                self.guards.append(
                    f"{self.ip} daddr {ip} {protocol} dport {port.port} "
                    f"{self.ip} saddr != {{ {ranges} }} drop"
                )
        if port.node_port:
            key = f"{protocol} . {port.node_port}"
            (self.node_ports if lines else self.refused_ports).append(f"{key} : {verdict}")

    def _pod_cidrs(self) -> Iterator[str]:
        return (cidr for cidr in self.node.pods if family_of(cidr) == self.family)

    def _choose(self, name: str, rule: ServiceRule, endpoints: Sequence[Endpoint]) -> None:
        """Add a chain that chooses one of several endpoints."""
        port = rule.port
        chosen = [self._endpoint_chain(rule, endpoint) for endpoint in endpoints]
        lines = ["jump mark-for-masquerade"] if self.node.masquerade else []
        if port.affinity_seconds:
            lines += [f"{self.ip} saddr @{chain} goto {chain}" for chain in chosen]
        targets = ", ".join(f"{index} : goto {chain}" for index, chain in enumerate(chosen))
        lines.append(f"numgen random mod {len(chosen)} vmap {{ {targets} }}")
        self.chains[name] = lines

    def _endpoint_chain(self, rule: ServiceRule, endpoint: Endpoint) -> str:
        port = rule.port
        identity = f"{port.service}/{port.name}/{port.protocol}/{port.port}"
        ip = endpoint.ip.replace(".", "-").replace(":", "-")
        name = f"ep-{ip}-{endpoint.port}-{crc32(identity.encode()):08x}"
        lines = [f"{self.ip} saddr {endpoint.ip} jump mark-for-masquerade"]
        if port.affinity_seconds:
            self.sets[name] = (
                f"type {_ADDRESS[self.family]}; flags dynamic,timeout; "
                f"timeout {port.affinity_seconds}s;"
            )
            lines.append(f"update @{name} {{ {self.ip} saddr }}")
        target = f"[{endpoint.ip}]" if ":" in endpoint.ip else endpoint.ip
        lines.append(f"meta l4proto {port.protocol.lower()} dnat to {target}:{endpoint.port}")
        self.chains[name] = lines
        return name

    def host_ports(self) -> list[str]:
        """Return the rules for host ports."""
        lines = []
        for host_port in self.node.host_ports:
            if family_of(host_port.ip) != self.family:
                continue
            target = f"[{host_port.ip}]" if ":" in host_port.ip else host_port.ip
            address_match = f"{self.ip} daddr {host_port.host_ip} " if host_port.host_ip else ""
            port_match = f"{host_port.protocol.lower()} dport {host_port.port}"
            match = f"fib daddr type local {address_match}{port_match}"
            lines += [
                f"{match} {self.ip} saddr {host_port.ip} jump mark-for-masquerade",
                f"{match} fib saddr type local jump mark-for-masquerade",
                f"{match} dnat to {target}:{host_port.target}",
            ]
        return lines


def service_rules(
    table: ServiceTable, node: NodeView, family: str, before: frozenset[tuple[str, str]] | None
) -> Rules:
    """Return the rules of a node for one IP family.

    Args:
        family: ``IPv4`` or ``IPv6``.
        before: the names in the present rules; ``None`` if they are unknown.
    """
    writer = _ServiceRuleWriter(family, node)
    for key in table.services:
        for rule in table.rules_of(key):
            if rule.port.family == family:
                writer.add(rule)
    names = frozenset([("set", name) for name in writer.sets])
    names |= frozenset([("chain", name) for name in writer.chains])
    return Rules(_ruleset_text(writer, names, before), names)


def _ruleset_text(
    writer: _ServiceRuleWriter,
    names: frozenset[tuple[str, str]],
    before: frozenset[tuple[str, str]] | None,
) -> str:
    ip, address = writer.ip, _ADDRESS[writer.family]
    table_name = f"{ip} {TABLE}"
    location = f"type {address} . inet_proto . inet_service : verdict;"
    port = "type inet_proto . inet_service : verdict;"
    maps = {
        "services": (location, writer.services),
        "node-ports": (port, writer.node_ports),
        "refused": (location, writer.refused),
        "refused-ports": (port, writer.refused_ports),
    }
    lines = [f"add table {table_name}"]
    if before is None:
        lines += [f"delete table {table_name}", f"add table {table_name}"]
    lines += [f"add map {table_name} {name} {{ {kind} }}" for name, (kind, _) in maps.items()]
    lines += [f"flush map {table_name} {name}" for name in maps]
    lines.append(f"flush table {table_name}")
    gone = sorted((before or frozenset()) - names)  # chains before the sets that they use
    lines += [f"delete {kind} {table_name} {name}" for kind, name in gone]
    lines += [f"add set {table_name} {name} {{ {kind} }}" for name, kind in writer.sets.items()]
    chains = {**_permanent_chains(writer), **writer.chains}
    lines += [f"add chain {table_name} {name}" for name in chains if name not in _HOOKS]
    lines += [f"add chain {table_name} {name} {{ {hook} }}" for name, hook in _HOOKS.items()]
    for name, (_, items) in maps.items():
        if items:
            lines.append(f"add element {table_name} {name} {{ {', '.join(items)} }}")
    lines += [
        f"add rule {table_name} {name} {rule}" for name, rules in chains.items() for rule in rules
    ]
    return "\n".join(lines) + "\n"


_HOOKS: Final = {
    "guard": "type filter hook prerouting priority -110;",
    "prerouting": "type nat hook prerouting priority dstnat;",
    "output": "type nat hook output priority -100;",
    "postrouting": "type nat hook postrouting priority srcnat;",
    "refuse-input": "type filter hook input priority filter;",
    "refuse-forward": "type filter hook forward priority filter;",
    "refuse-output": "type filter hook output priority filter;",
}


def _permanent_chains(writer: _ServiceRuleWriter) -> dict[str, list[str]]:
    """Return the chains that do not depend on Services."""
    ip = writer.ip
    find = [
        f"{ip} daddr . meta l4proto . th dport vmap @services",
        "fib daddr type local meta l4proto . th dport vmap @node-ports",
        *writer.host_ports(),
    ]
    ranges = [cidr for cidr in writer.node.services if family_of(cidr) == writer.family]
    spared = [
        f"{ip} daddr {address} return"
        for address in writer.node.own
        if family_of(address) == writer.family
    ]
    refused = [
        "ct state established,related return",
        f"{ip} daddr . meta l4proto . th dport vmap @refused",
        "fib daddr type local meta l4proto . th dport vmap @refused-ports",
        *spared,
        *(f"{ip} daddr {cidr} goto refuse" for cidr in ranges),
    ]
    return {
        "mark-for-masquerade": [f"meta mark set meta mark or {_MARK}"],
        "refuse": ["reject"],
        "find": find,
        "refused": refused,
        "guard": writer.guards,
        "prerouting": ["jump find"],
        "output": ["jump find"],
        "postrouting": [
            f"meta mark and {_MARK} != 0 meta mark set meta mark xor {_MARK} masquerade",
        ],
        "refuse-input": ["jump refused"],
        "refuse-forward": ["jump refused"],
        "refuse-output": ["jump refused"],
    }


_FILE: Final = "10-kactors.conflist"
_STATE: Final = "/run/cni"


def write_ranges(directory: Path, cidr: str) -> None:
    """Write the pod CIDRs to the configuration of the network plugin.

    With a route for each pod, everything between two pods passes the rules of their nodes, also if
    both are on one node; behind a bridge it would not.

    Args:
        directory: the configuration directory of the runtime.
        cidr: the range, or two ranges separated by a comma for both IP families.
    """
    ranges = cidr.split(",")
    anywhere = [{"dst": "::/0" if family_of(cidr) == IPV6 else "0.0.0.0/0"} for cidr in ranges]
    plugin = {
        "type": "ptp",
        "ipMasq": False,
        "mtu": MTU,
        "ipam": {
            "type": "host-local",
            "ranges": [[{"subnet": cidr}] for cidr in ranges],
            "routes": anywhere,
            "dataDir": _STATE,
        },
    }
    text = json.dumps({"cniVersion": "0.4.0", "name": "kactors", "plugins": [plugin]}, indent=2)
    directory.mkdir(parents=True, exist_ok=True)
    fresh = directory / f"{_FILE}.new"
    fresh.write_text(text, "utf-8")
    fresh.replace(directory / _FILE)
