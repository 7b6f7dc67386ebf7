"""The nftables rules for NetworkPolicies on one node."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.actors import Actor
from kactors.api.labels import LabelSelector
from kactors.api.meta import labels_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.service_addresses import IPV4, IPV6, family_of
from kactors.client.config import ClientConfig
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformer, SharedInformerFactory
from kactors.client.rest import Client
from kactors.cluster.live.errors import LiveClusterError
from kactors.node.machine import NodeMachine
from kactors.node.proxy.network_policy import EGRESS, INGRESS
from kactors.runtime import Event, sleep

POLICY_RULES: Final = "policy-rules"


#: Changes that come together are written together.
_PAUSE_SECONDS: Final = 0.2


class PolicyRules(Actor):
    """Updates the rules after changes of policies, pods and namespaces."""

    def __init__(self, node: str, machine: NodeMachine, config: ClientConfig) -> None:
        self._node = node
        self._machine = machine
        self._config = config
        self._changed = Event()

    async def on_start(self) -> None:
        """Start to watch NetworkPolicies."""
        informers = SharedInformerFactory(Client.connect(self, self._config), self.start_soon)
        self.start_soon(self._follow, informers, name="rules of NetworkPolicies")

    def _watch_resource(self, informers: SharedInformerFactory, resource: str) -> SharedInformer:
        informer = informers.informer(resource)
        informer.add_handler(
            ResourceEventHandlerFuncs(
                add=lambda _: self._changed.set(),
                update=lambda _old, _new: self._changed.set(),
                delete=lambda _: self._changed.set(),
            )
        )
        return informer

    async def _follow(self, informers: SharedInformerFactory) -> None:
        """Rewrite the node's rules whenever policies, pods or namespaces change."""
        policies = self._watch_resource(informers, "networkpolicies")
        await policies.wait_for_sync()
        while not policies.indexer.list():
            await self._changed.wait()
            self._changed = Event()
            await sleep(0)
        pods, namespaces = (
            self._watch_resource(informers, "pods"),
            self._watch_resource(informers, "namespaces"),
        )
        await informers.wait_for_cache_sync()

        def namespace_labels(namespace: str) -> Mapping[str, str]:
            obj: Object | None = namespaces.lister.get(namespace)
            return {} if obj is None else labels_of(obj)

        written: dict[str, str] = {}
        while True:
            for family in map(family_of, self._machine.node_ips):
                text = policy_rules(
                    policies.indexer.list(),
                    pods.indexer.list(),
                    self._node,
                    family,
                    namespace_labels,
                )
                if written.get(family) != text:
                    try:
                        await apply_rules(text)
                        written[family] = text
                    except RulesRefused:
                        self._changed.set()
            await sleep(_PAUSE_SECONDS)
            await self._changed.wait()
            self._changed = Event()


TABLE: Final = "kactors-policies"
_FAMILIES: Final = {IPV4: "ip", IPV6: "ip6"}
_PEERS: Final = {INGRESS: "from", EGRESS: "to"}


#: The packet field with the pod's own address, and with the peer's, by direction.
_OWN: Final = {INGRESS: "daddr", EGRESS: "saddr"}
_OTHER: Final = {INGRESS: "saddr", EGRESS: "daddr"}


Labels = Callable[[str], Mapping[str, str]]


def _ips_of(pod: Object, family: str) -> list[str]:
    """Return a pod's own addresses of one IP family; empty in the host network."""
    if is_terminal(pod):
        return []  # another pod may have them by now
    hosts = {address["ip"] for address in field(pod, "status", "hostIPs", default=())}
    hosts.add(field(pod, "status", "hostIP", default=""))
    own = [address["ip"] for address in field(pod, "status", "podIPs", default=())]
    return [ip for ip in own if ip not in hosts and family_of(ip) == family]


@attrs.frozen
class _PolicyRuleWriter:
    """Generates the rules for one IP family."""

    family: str
    pods: Sequence[Object]
    namespace_labels: Labels

    @property
    def ip(self) -> str:
        """The nftables keyword for this IP family."""
        return _FAMILIES[self.family]

    def rules(self, pod: Object, direction: str, policies: Iterable[Object]) -> Iterator[str]:
        """Yield nftables matches for the connections that a pod's policies allow."""
        for ip in _ips_of(pod, self.family):  # a Service may lead a pod back to itself
            yield f"{self.ip} {_OTHER[direction]} {ip} "
        for policy in policies:
            for rule in field(policy, "spec", direction.lower(), default=()) or ():
                peers, ports = rule.get(_PEERS[direction]) or (), rule.get("ports") or ()
                places = self._peer_matches(direction, policy, peers)
                named = [port for port in ports if isinstance(port.get("port"), str)]
                if direction == EGRESS and named:  # each pod has its own meaning of a name
                    selected = self._peers(policy, peers) if peers else self.pods
                    yield from self._named_port_matches(named, selected)
                    for block in self._block_matches(direction, peers):
                        for match in self._named_port_matches(named, self.pods):
                            yield f"{block}{match}"
                    if not (ports := [port for port in ports if port not in named]):
                        continue
                yield from self._rules_for_ports(places, ports, pod)

    def _named_port_matches(self, ports: Sequence[Object], pods: Iterable[Object]) -> Iterator[str]:
        for pod in pods:
            yield from self._rules_for_ports(self._address_set_match(EGRESS, [pod]), ports, pod)

    def _rules_for_ports(
        self, places: Iterable[str], ports: Sequence[Object], pod: Object
    ) -> Iterator[str]:
        for address_match in places:
            if not ports:
                yield address_match
            for port in ports:
                for text in _port_matches(port, pod):
                    yield f"{address_match}{text}"

    def _peer_matches(
        self, direction: str, policy: Object, peers: Sequence[Object]
    ) -> Iterator[str]:
        """Yield matches for the peers that a policy rule allows."""
        if not peers:
            yield ""
            return
        yield from self._address_set_match(direction, self._peers(policy, peers))
        yield from self._block_matches(direction, peers)

    def _block_matches(self, direction: str, peers: Sequence[Object]) -> Iterator[str]:
        word = f"{self.ip} {_OTHER[direction]}"
        for peer in peers:
            block = peer.get("ipBlock")
            if block is not None and family_of(block["cidr"]) == self.family:
                but = ", ".join(block.get("except") or ())
                yield f"{word} {block['cidr']} " + (f"{word} != {{ {but} }} " if but else "")

    def _address_set_match(self, direction: str, pods: Iterable[Object]) -> Iterator[str]:
        ips = dict.fromkeys(ip for pod in pods for ip in _ips_of(pod, self.family))
        if ips:
            yield f"{self.ip} {_OTHER[direction]} {{ {', '.join(ips)} }} "

    def _peers(self, policy: Object, peers: Sequence[Object]) -> Iterator[Object]:
        """Yield the pods that a policy rule selects."""
        for peer in peers:
            if "ipBlock" in peer:
                continue
            namespace_selector, pod_selector = (
                peer.get("namespaceSelector"),
                peer.get("podSelector"),
            )
            spaces = (
                None
                if namespace_selector is None
                else LabelSelector.from_object(namespace_selector)
            )
            chosen = LabelSelector.from_object(pod_selector or {})
            for pod in self.pods:
                name = namespace_of(pod)
                near = (
                    name == namespace_of(policy)
                    if spaces is None
                    else spaces.matches(self.namespace_labels(name))
                )
                if near and chosen.matches(labels_of(pod)):
                    yield pod


def _port_matches(port: Object, pod: Object) -> list[str]:
    """Return the matches for a port of a rule; any number of a pod's containers may use a name."""
    protocol = port.get("protocol") or "TCP"
    number = port.get("port")
    if isinstance(number, str):
        return [
            f"{protocol.lower()} dport {declared['containerPort']} "
            for container in pod["spec"]["containers"]
            for declared in container.get("ports") or ()
            if declared.get("name") == number and (declared.get("protocol") or "TCP") == protocol
        ]
    if number is None:
        return [f"meta l4proto {protocol.lower()} "]
    last = port.get("endPort")
    return [f"{protocol.lower()} dport {number}{f'-{last}' if last else ''} "]


def _applying_policies(pod: Object, direction: str, policies: Iterable[Object]) -> list[Object]:
    """Return the policies that apply to a pod in one direction."""
    selecting = []
    for policy in policies:
        spec: Object = policy.get("spec") or {}
        kinds = spec.get("policyTypes") or ([INGRESS, EGRESS] if "egress" in spec else [INGRESS])
        chosen = LabelSelector.from_object(spec.get("podSelector") or {})
        same = namespace_of(policy) == namespace_of(pod)
        if same and direction in kinds and chosen.matches(labels_of(pod)):
            selecting.append(policy)
    return selecting


def policy_rules(
    policies: Sequence[Object], pods: Sequence[Object], node: str, family: str, labels: Labels
) -> str:
    """Return the complete rules of a node for one IP family.

    The rules say what `kactors.node.proxy.network_policy.allows` says. Every packet from or to a
    pod passes its node's ``forward`` chain, after a Service's address was replaced. Connections of
    a node with its own pods do not pass it: they are always allowed.

    Source: https://kubernetes.io/docs/concepts/services-networking/network-policies/.

    Args:
        policies: the policies of all namespaces.
        pods: the pods of the whole cluster.
        node: the node of the pods that the rules apply to.
        family: ``IPv4`` or ``IPv6``.
        labels: returns the labels of a namespace.
    """
    writer = _PolicyRuleWriter(family, pods, labels)
    table_name = f"{writer.ip} {TABLE}"
    lines = [f"add table {table_name}", f"delete table {table_name}"]
    chains: dict[str, list[str]] = {}
    jumps = []
    for pod in pods:
        ips = _ips_of(pod, family) if field(pod, "spec", "nodeName") == node else []
        for direction in (EGRESS, INGRESS):
            applying = _applying_policies(pod, direction, policies) if ips else []
            if applying:
                name = f"{direction.lower()}-{ips[0].replace('.', '-').replace(':', '-')}"
                allowed = dict.fromkeys(writer.rules(pod, direction, applying))
                chains[name] = [*(f"{match}return" for match in allowed), "drop"]
                jumps += [f"{writer.ip} {_OWN[direction]} {ip} jump {name}" for ip in ips]
    if not chains:
        return "\n".join(lines) + "\n"
    lines.append(f"add table {table_name}")
    lines += [f"add chain {table_name} {name}" for name in chains]
    lines.append(
        f"add chain {table_name} forward {{ type filter hook forward priority filter + 1; }}"
    )
    chains["forward"] = ["ct state established,related accept", *jumps]
    lines += [
        f"add rule {table_name} {name} {rule}" for name, rules in chains.items() for rule in rules
    ]
    return "\n".join(lines) + "\n"


class RulesRefused(LiveClusterError):
    """The kernel or nft has rejected rules."""


async def apply_rules(text: str) -> None:
    """Apply rules in the network namespace of this process atomically.

    Raises:
        RulesRefused: the kernel refuses the rules; the message contains the first reason.
    """
    done = await trio.run_process(
        ["nft", "-f", "-"], stdin=text.encode(), capture_stderr=True, check=False
    )
    if done.returncode:
        raise RulesRefused(done.stderr.decode(errors="replace").strip().partition("\n")[0])
