"""A node and the pods on it.

Source: kubernetes pkg/scheduler/framework/types.go (``NodeInfo``).
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import zip_longest
from typing import Self

from kactors.api.objects import Object
from kactors.api.pods import ANY_ADDRESS, HostPort
from kactors.interpreter import classes
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.resources import Resources, images_of_node, resources_of


@classes.frozen(eq=False, kw_only=True)
class NodeFacts:
    """The fields of a node object that plugins need.

    Attributes:
        node: the object itself.
        name: the name from its metadata.
        labels: the labels from its metadata.
        taints: the taints from its spec.
        unschedulable: cordoned.
        images: sizes in bytes by name.
        features: the optional features that its kubelet declares.
    """

    node: Object
    name: str
    labels: Mapping[str, str]
    taints: tuple[Object, ...]
    unschedulable: bool
    allocatable: Resources
    images: Mapping[str, int]
    features: frozenset[str] = frozenset()

    @classmethod
    def of(cls, node: Object) -> Self:
        """Parse a node object; the default for ``allocatable`` is the capacity."""
        metadata, spec, status = node["metadata"], node.get("spec") or {}, node.get("status") or {}
        return cls(
            node=node,
            name=metadata["name"],
            labels=metadata.get("labels") or {},
            taints=tuple(spec.get("taints") or ()),
            unschedulable=bool(spec.get("unschedulable")),
            allocatable=resources_of(status.get("allocatable") or status.get("capacity") or {}),
            images=images_of_node(status),
            features=frozenset(status.get("declaredFeatures") or ()),
        )

    @property
    def zone(self) -> str:
        """The failure domain by which nodes are interleaved; empty if the node names none.

        Source: kubernetes component-helpers node/topology (``GetZoneKey``).
        """
        get = self.labels.get
        region = get("topology.kubernetes.io/region", "")
        zone = get("topology.kubernetes.io/zone", "")
        region = get("failure-domain.beta.kubernetes.io/region", region)
        zone = get("failure-domain.beta.kubernetes.io/zone", zone)
        return f"{region}:\0:{zone}" if region or zone else ""


class NodeInfo:
    """A node with its pods, and their total requests.

    Attributes:
        facts: the node object; None while only pods of the node are known.
        pods: the pods by uid, in the order of arrival.
        pods_with_affinity: the pods with any term of pod (anti-)affinity.
        pods_with_volumes: the pods with claims or disks.
        cpu_milli, memory_bytes, ephemeral_bytes, scalars: the sums of the pods' requests.
        ports_in_use: the number of uses of each host port's addresses, by protocol and number.
        row: the node's place in the order of the snapshot; -1 outside of it.
        scored_cpu_milli, scored_memory_bytes: the same with defaults for missing requests.
        version: another one whenever the node object or one of its pods has changed.
    """

    __slots__ = (
        "cpu_milli",
        "ephemeral_bytes",
        "facts",
        "memory_bytes",
        "name",
        "pods",
        "pods_with_affinity",
        "pods_with_required_anti_affinity",
        "pods_with_volumes",
        "ports_in_use",
        "row",
        "scalars",
        "scored_cpu_milli",
        "scored_memory_bytes",
        "version",
    )

    def __init__(self, name: str, facts: NodeFacts | None = None) -> None:
        self.name = name
        self.facts = facts
        self.row = -1
        self.version = 0
        self.pods: dict[str, PodInfo] = {}
        self.pods_with_affinity: dict[str, PodInfo] = {}
        self.pods_with_required_anti_affinity: dict[str, PodInfo] = {}
        self.pods_with_volumes: dict[str, PodInfo] = {}
        self.cpu_milli = 0
        self.memory_bytes = 0
        self.ephemeral_bytes = 0
        self.scalars: dict[str, int] = {}
        self.scored_cpu_milli = 0
        self.scored_memory_bytes = 0
        self.ports_in_use: dict[tuple[str, int], dict[str, int]] = {}

    def __repr__(self) -> str:
        return f"NodeInfo({self.name!r}, {len(self.pods)} pods)"

    @property
    def known(self) -> NodeFacts:
        """The node's properties; plugins only receive nodes that have them."""
        assert self.facts is not None, f"node {self.name} has no object"
        return self.facts

    def add(self, pod: PodInfo) -> None:
        """Add a pod."""
        assert pod.uid not in self.pods, f"pod {pod.key} is on node {self.name} already"
        needs = pod.needs
        self.pods[pod.uid] = pod
        if needs.has_affinity:
            self.pods_with_affinity[pod.uid] = pod
        if needs.anti_affinity:
            self.pods_with_required_anti_affinity[pod.uid] = pod
        if pod.volumes is not None:
            self.pods_with_volumes[pod.uid] = pod
        self._add_pod_usage(pod, 1)

    def remove(self, uid: str) -> PodInfo:
        """Remove a pod, and return it.

        Raises:
            KeyError: the pod is not on the node.
        """
        pod = self.pods.pop(uid)
        self.pods_with_affinity.pop(uid, None)
        self.pods_with_required_anti_affinity.pop(uid, None)
        if pod.volumes is not None:
            del self.pods_with_volumes[uid]
        self._add_pod_usage(pod, -1)
        return pod

    def conflicts(self, wanted: Iterable[HostPort]) -> bool:
        """Return whether any of these host ports is in use."""
        used = self.ports_in_use
        for protocol, address, number in wanted:
            addresses = used.get((protocol, number))
            if addresses and (
                address == ANY_ADDRESS or address in addresses or ANY_ADDRESS in addresses
            ):
                return True
        return False

    def ports(self) -> Iterator[HostPort]:
        """Yield the host ports in use."""
        for (protocol, number), addresses in self.ports_in_use.items():
            for address in addresses:
                yield protocol, address, number

    def clone(self) -> "NodeInfo":
        """Return a copy whose pods can be changed independently."""
        other = NodeInfo(self.name, self.facts)
        other.pods = dict(self.pods)
        other.pods_with_affinity = dict(self.pods_with_affinity)
        other.pods_with_required_anti_affinity = dict(self.pods_with_required_anti_affinity)
        other.pods_with_volumes = dict(self.pods_with_volumes)
        other.cpu_milli = self.cpu_milli
        other.memory_bytes = self.memory_bytes
        other.ephemeral_bytes = self.ephemeral_bytes
        other.scalars = dict(self.scalars)
        other.scored_cpu_milli = self.scored_cpu_milli
        other.scored_memory_bytes = self.scored_memory_bytes
        other.ports_in_use = {key: dict(counts) for key, counts in self.ports_in_use.items()}
        return other

    def _add_pod_usage(self, pod: PodInfo, sign: int) -> None:
        needs = pod.needs
        requests = needs.requests
        self.version += 1
        self.cpu_milli += sign * requests.cpu_milli
        self.memory_bytes += sign * requests.memory_bytes
        self.ephemeral_bytes += sign * requests.ephemeral_bytes
        self.scored_cpu_milli += sign * needs.scored_cpu_milli
        self.scored_memory_bytes += sign * needs.scored_memory_bytes
        for name, amount in requests.scalars.items():
            self.scalars[name] = self.scalars.get(name, 0) + sign * amount
        for protocol, address, number in needs.host_ports:
            addresses = self.ports_in_use.setdefault((protocol, number), {})
            uses = addresses.get(address, 0) + sign
            if uses:
                addresses[address] = uses
                continue
            del addresses[address]
            if not addresses:
                del self.ports_in_use[protocol, number]


class ClusterSnapshot:
    """The nodes in the order in which they are tried.

    Upstream copies the cache before each cycle, because the cache changes while the cycle runs.
    Here nothing waits within a cycle, so the snapshot shares its nodes with the cache and costs
    nothing.

    Source: kubernetes pkg/scheduler/backend/cache/snapshot.go.

    Attributes:
        epoch: grows whenever nodes come or go; rows mean other nodes then.
        nodes: the nodes in order; the row of a node is its index.
    """

    def __init__(self) -> None:
        self.epoch = 0
        self.nodes: list[NodeInfo] = []
        self._by_name: dict[str, NodeInfo] = {}

    def __len__(self) -> int:
        return len(self.nodes)

    def get(self, name: str) -> NodeInfo | None:
        """Return a node; None if it is unknown."""
        return self._by_name.get(name)

    def replace(self, nodes: Iterable[NodeInfo]) -> None:
        """Replace all nodes, in this order."""
        for node in self.nodes:
            node.row = -1
        self.epoch += 1
        self.nodes = list(nodes)
        self._by_name = {node.name: node for node in self.nodes}
        for row, node in enumerate(self.nodes):
            node.row = row


class NodeTree:
    """The node names by zone, from which the order of the nodes is derived.

    Source: kubernetes pkg/scheduler/backend/cache/node_tree.go.
    """

    def __init__(self) -> None:
        self._zones: dict[str, dict[str, None]] = {}

    def add(self, name: str, zone: str) -> None:
        """Add a node."""
        self._zones.setdefault(zone, {})[name] = None

    def remove(self, name: str, zone: str) -> None:
        """Remove a node; a zone without nodes is removed as well."""
        names = self._zones[zone]
        del names[name]
        if not names:
            del self._zones[zone]

    def order(self) -> list[str]:
        """Return all names, taking one from each zone in turn."""
        turns = zip_longest(*self._zones.values())
        return [name for turn in turns for name in turn if name is not None]
