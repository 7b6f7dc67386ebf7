"""The cluster for a release: one that is sized to fit, or the nodes of the user's own."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, groupby, zip_longest
from math import ceil, log2
from typing import Final

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.meta import labels_of, name_of, namespace_of
from kactors.api.objects import Object, core_object, field
from kactors.api.placement import RequiredNodeAffinity, find_untolerated
from kactors.api.pods import Amounts, amounts_of, is_terminal, total_requests
from kactors.apiserver.admission.node_restriction import is_forbidden_label
from kactors.cluster.topology import NodePool, Topology
from kactors.console.plain_text import counted
from kactors.resilience.inputs.release import HOSTNAME, REQUIRED, ZONE, Release, Workload
from kactors.resilience.runs.static_volumes import static_volumes
from kactors.scenario.manifest_files import leaves_of
from kactors.scheduler.resources import Resources, pod_requests

_ZONES: Final = ("zone-a", "zone-b", "zone-c")
_OS: Final = "kubernetes.io/os"
USUAL_LABELS: Final = {_OS: "linux", "kubernetes.io/arch": "amd64"}
_BETA_LABELS: Final = {f"beta.{key}": key for key in USUAL_LABELS}
_NO_ZONE: Final = "unknown"
SMALLEST_NODE: Final = {"cpu": 4000, "memory": 16 << 30, "ephemeral-storage": 100 << 30}
_PODS_PER_NODE: Final = 110
_NODES_PER_ZONE_MIN: Final = 2
#: Up to this number of replicas, pods that keep to separate nodes can be crowded into one zone.
_CROWDED_MAX: Final = 8
#: Of a dump's nodes of one kind, this many are simulated, unless the release needs more.
_ALIKE_MAX: Final = 6
_NODES_MAX: Final = 48


@attrs.frozen
class Node:
    """A node of the simulated cluster, before it exists."""

    name: str
    labels: dict[str, str]
    pool: NodePool

    @property
    def zone(self) -> str:
        """The zone; nodes without the label count as one."""
        return self.labels.get(ZONE, _NO_ZONE)

    def suits(self, spec: Object) -> bool:
        """Return whether the selectors and the tolerations of a pod spec allow this node."""
        taints = [dict(zip(("key", "value", "effect"), t, strict=True)) for t in self.pool.taints]
        beta = {old: self.labels[key] for old, key in _BETA_LABELS.items()}
        return RequiredNodeAffinity.of_pod({"spec": spec}).matches(
            self.labels | beta, self.name
        ) and not find_untolerated(taints, spec.get("tolerations") or ())


@attrs.frozen
class Cluster:
    """The cluster in which a release is installed.

    Attributes:
        description: its size and origin, as a sentence.
        objects: the StorageClasses and PriorityClasses of the user's cluster, and the static
            PersistentVolumes that the release can use.
        is_given: whether it is the user's own, so that a lack of room is the user's problem.
        dump: all that is known about the user's cluster; None if the cluster is sized to fit.
    """

    topology: Topology
    description: str
    objects: tuple[Object, ...] = ()
    is_given: bool = False
    dump: Dump | None = attrs.field(default=None, repr=False, eq=False)

    @property
    def nodes(self) -> list[Node]:
        """The nodes, in the order of their names."""
        topology = self.topology
        return [
            Node(name, USUAL_LABELS | {HOSTNAME: name} | zone | dict(pool.labels), pool)
            for name, (number, pool) in zip(topology.node_names, topology.each_node(), strict=True)
            for zone in [{ZONE: topology.zone(number)} if pool.default_labels else {}]
        ]

    @property
    def as_registered(self) -> Topology:
        """The topology without the labels that only an administrator may set, such as roles."""
        pools = (
            attrs.evolve(pool, labels={k: v for k, v in pool.labels if not is_forbidden_label(k)})
            for pool in self.topology.pools
        )
        return attrs.evolve(self.topology, pools=tuple(pools))

    def labelled_nodes(self) -> Iterator[Object]:
        """Yield the manifests that add the labels which `as_registered` lacks."""
        for node in self.nodes:
            if labels := {k: v for k, v in node.labels.items() if is_forbidden_label(k)}:
                obj = core_object("Node", node.name)
                obj["metadata"]["labels"] = labels
                yield obj

    def nodes_for(self, workload: Workload) -> list[Node]:
        """Return the nodes on which the pods of a workload may run."""
        spec = with_node_selector(workload.spec)
        return [node for node in self.nodes if node.suits(spec)]

    def fewest_pods(self, workload: Workload) -> int:
        """Return how many pods a workload must have; a DaemonSet may suit no node of the user's."""
        is_idle = self.is_given and workload.kind == "DaemonSet" and not self.nodes_for(workload)
        return 0 if is_idle else workload.replicas


def with_node_selector(spec: Object) -> Object:
    """Return a pod spec that selects its node by label: simulated nodes have other names."""
    if not spec.get("nodeName"):
        return spec
    selector = {**spec.get("nodeSelector", {}), HOSTNAME: spec["nodeName"]}
    return {key: spec[key] for key in spec if key != "nodeName"} | {"nodeSelector": selector}


def sized_for(release: Release) -> Cluster:
    """Return a cluster of three zones in which a lack of room causes no finding.

    Each set of node labels that a workload requires gets a pool of its own, and each host or zone
    that the manifests name exists.
    """
    workloads = (*release.workloads, *release.jobs)
    specs = [with_node_selector(workload.spec) for workload in workloads]
    named = [*specs, *release.of_kind("PersistentVolume"), *release.of_kind("StorageClass")]
    named_zones = list(_named_values(named, ZONE))
    zones = tuple(dict.fromkeys((*named_zones, *_ZONES)))[: max(len({*named_zones}), len(_ZONES))]
    per_zone = _nodes_per_zone(workloads, len(zones))
    capacity = _capacity(workloads, per_zone * (len(zones) - 1))
    # A DaemonSet for special nodes gets some; the others run there too, unless they avoid them.
    label_sets = [labels for labels in map(_required_labels, specs) if labels]
    label_sets = list({tuple(sorted(labels.items())): labels for labels in label_sets}.values())
    ordinary = [spec for spec in specs if not _required_labels(spec)]
    if not label_sets or any(all(_avoids(spec, s) for s in label_sets) for spec in ordinary):
        label_sets.insert(0, {})
    pools = [
        NodePool(name=f"pool-{n}", count=per_zone * len(zones), capacity=capacity, labels=labels)
        for n, labels in enumerate(label_sets, 1)
    ]
    for host in dict.fromkeys(_named_values(named, HOSTNAME)):
        labels = {HOSTNAME: host}
        for spec in (spec for spec in specs if host in _named_values([spec], HOSTNAME)):
            zone = next(_named_values([spec], ZONE), "")
            labels = _required_labels(spec) | ({ZONE: zone} if zone else {}) | labels
        pools.append(NodePool(name=f"host-{len(pools)}", count=1, capacity=capacity, labels=labels))
    topology = Topology(masters=1, pools=tuple(pools), zones=zones, dns_replicas=0)
    return Cluster(topology, f"{topology.nodes} nodes in {len(zones)} zones, sized to fit")


def _nodes_per_zone(workloads: Sequence[Workload], zones: int) -> int:
    """Return enough nodes for a surge and a drain, and for a small workload to fill one zone."""
    pods = sum(workload.replicas for workload in workloads)
    counts = [_NODES_PER_ZONE_MIN, ceil(3 * pods / (_PODS_PER_NODE * zones))]
    for workload in filter(_keeps_apart, workloads):
        allowed = len({*_named_values([workload.spec], ZONE)}) or zones
        counts.append(ceil(1.25 * (workload.replicas + 1) / allowed))
        counts.append(workload.replicas if workload.replicas <= _CROWDED_MAX else 0)
    for workload in workloads:
        # Whether a DaemonSet has more pods than this must not depend on the other workloads.
        path = "spec", "updateStrategy", "rollingUpdate", "maxUnavailable"
        at_once = field(workload.manifest, *path) if workload.kind == "DaemonSet" else None
        if isinstance(at_once, int) and at_once < _NODES_MAX:
            counts.append(ceil((at_once + 1) / zones))
    return max(counts)


def is_too_large_to_crowd(workload: Workload) -> bool:
    """Return whether one zone has room for a workload only if others have enlarged the cluster."""
    return workload.replicas > _CROWDED_MAX and _keeps_apart(workload)


def _keeps_apart(workload: Workload) -> bool:
    """Return whether each replica of a workload needs or prefers a node of its own."""
    ports = [port for c in workload.containers for port in c.get("ports") or ()]
    return workload.kind != "DaemonSet" and (
        any(workload.spreads_over(HOSTNAME, required=required) for required in (True, False))
        or any(port.get("hostPort") for port in ports)
        or bool(workload.spec.get("hostNetwork"))
    )


def _capacity(workloads: Sequence[Workload], surviving_nodes: int) -> dict[str, str]:
    """Return a node on which a small release fits twice, and a large one after a zone's loss."""
    total: Counter[str] = Counter()
    for workload in workloads:
        pods = max(min(workload.replicas, 10), ceil(workload.replicas / surviving_nodes))
        requests = total_requests(workload.spec, _requests_or_limits)
        total.update({key: 2 * pods * n for key, n in requests.items()})
    # With few sizes, the versions of a release can usually share the boot of their cluster.
    room = {
        key: least * 2 ** max(1, ceil(log2(1 + total[key] / least)))
        for key, least in SMALLEST_NODE.items()
    }
    return _offering(room | {key: total[key] for key in total if key not in room})


def _offering(room: Amounts) -> dict[str, str]:
    """Return the capacity with which a node has some room for pods."""
    # Huge pages are taken out of the node's memory.
    if pages := sum(room[key] for key in room if key.startswith("hugepages-")):
        room = room | {"memory": room.get("memory", 0) + pages}
    return {key: f"{amount}m" if key == "cpu" else str(amount) for key, amount in room.items()}


def _requests_or_limits(container: Object) -> Amounts:
    """Return the requests of a container in a template, where limits are not yet their default."""
    resources = container.get("resources") or {}
    return amounts_of((resources.get("limits") or {}) | (resources.get("requests") or {}))


def _required_labels(spec: Object) -> dict[str, str]:
    """Return unusual labels with which a node suits a pod spec, apart from its name and zone."""
    labels, rules = {}, _node_rules(spec)
    for key in dict.fromkeys(rule["key"] for rule in rules):
        own = [rule for rule in rules if rule["key"] == key]
        if not _meets(USUAL_LABELS, own):
            values = [value for rule in own for value in rule.get("values") or ()]
            values += [
                str(int(value) + n) for value in values if value.isdecimal() for n in (1, -1)
            ]
            fitting = (value for value in (*values, "true", "other") if _meets({key: value}, own))
            labels[key] = next(fitting, "true")
    return labels


def _node_rules(spec: Object) -> list[Object]:
    """Return what a pod spec demands of a node, apart from its name and zone, as expressions."""
    system = {_OS: spec["os"]["name"]} if spec.get("os") else {}
    selector = system | (spec.get("nodeSelector") or {})
    terms = field(spec, "affinity", "nodeAffinity", REQUIRED, "nodeSelectorTerms", default=[{}])
    rules: list[Object] = [
        {"key": key, "operator": "In", "values": [value]} for key, value in selector.items()
    ]
    rules += terms[0].get("matchExpressions") or ()
    # The node controller keeps the labels of the beta in step with today's.
    rules = [rule | {"key": _BETA_LABELS.get(rule["key"], rule["key"])} for rule in rules]
    return [rule for rule in rules if rule["key"] not in {HOSTNAME, ZONE}]


def _meets(labels: dict[str, str], rules: list[Object]) -> bool:
    affinity = {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": rules}]}}}
    pod = {"spec": {"affinity": affinity} if rules else {}}
    return RequiredNodeAffinity.of_pod(pod).matches(labels, "")


def _avoids(spec: Object, labels: dict[str, str]) -> bool:
    """Return whether an ordinary pod cannot run on a node with some unusual labels."""
    return _OS in labels or not _meets(USUAL_LABELS | labels, _node_rules(spec))


def _named_values(objects: Iterable[Object], key: str) -> Iterator[str]:
    """Yield the values of a node label that selectors and affinities in objects ask for."""
    for path, member in leaves_of(list(objects)):
        if path[-2:] == ("nodeSelector", key):
            yield member
        elif isinstance(member, dict) and member.get("key") == key:
            yield from member.get("values", ()) if member.get("operator", "In") == "In" else ()


def like_dump(dump: Dump, release: Release, previous: Sequence[Object] = ()) -> Cluster:
    """Return a cluster with the nodes of a dump, less the room that other pods take on them.

    Args:
        previous: the objects of an old release, which is installed in the same cluster.

    Raises:
        BadDump: the dump has no nodes.
    """
    others: dict[str, list[Resources]] = {}
    for pod in dump.of("Pod"):
        is_replaced = any(_is_pod_of(workload, pod) for workload in release.workloads)
        if not is_replaced and not is_terminal(pod):
            requests, _, _ = pod_requests(pod["spec"])
            others.setdefault(pod["spec"].get("nodeName") or "", []).append(requests)
    usable = [node for node in dump.nodes if not field(node, "spec", "unschedulable")] or dump.nodes
    nodes = []
    for node in usable:
        name, labels = name_of(node), {HOSTNAME: name_of(node)} | labels_of(node)
        pool = pool_for_node(node, others.get(name, ()))
        nodes.append(Node(name, USUAL_LABELS | labels, attrs.evolve(pool, labels=labels)))
    sizes = {name_of(node): _room_of(node) for node in usable}
    volumes = static_volumes(dump, [*release.objects, *previous])
    chosen = nodes
    if len(nodes) > _NODES_MAX:
        chosen = _with_nodes_of(volumes, _sample(nodes, sizes, release), nodes)
    pools = [
        attrs.evolve(node.pool, name=f"node-{number}", default_labels=False)
        for number, node in enumerate(chosen)
    ]
    zones = {node.zone for node in chosen}
    topology = Topology(masters=1, pools=tuple(pools), zones=(_NO_ZONE,), dns_replicas=0)
    count = f"{len(chosen)} of the {len(dump.nodes)}" if len(chosen) < len(dump.nodes) else "the"
    text = f"{count} nodes of the dump, as n1 to n{len(chosen)}, in {counted(len(zones), 'zone')}"
    classes = (*dump.of("StorageClass"), *dump.of("PriorityClass"))
    own = tuple(obj for obj in classes if not name_of(obj).startswith("system-"))
    return Cluster(topology, text, (*own, *volumes), is_given=True, dump=dump)


def _with_nodes_of(
    volumes: Sequence[Object], sample: Sequence[Node], nodes: Sequence[Node]
) -> list[Node]:
    """Return a sample of some nodes, and further ones so that local volumes can be reached."""
    chosen = list(sample)
    for volume in volumes[:_NODES_MAX]:  # a cluster may have free volumes on each of its nodes
        if required := field(volume, "spec", "nodeAffinity", "required"):
            pod = {"spec": {"affinity": {"nodeAffinity": {REQUIRED: required}}}}
            affinity = RequiredNodeAffinity.of_pod(pod)
            fitting = [node for node in nodes if affinity.matches(node.labels, node.name)]
            if not any(node in fitting for node in chosen):
                chosen += fitting[:1]
    return chosen


def _is_pod_of(workload: Workload, pod: Object) -> bool:
    selector = field(workload.manifest, "spec", "selector", "matchLabels")
    is_near = workload.namespace == namespace_of(pod)
    return is_near and bool(selector) and selector.items() <= labels_of(pod).items()


def _sample(nodes: Sequence[Node], sizes: Mapping[str, Amounts], release: Release) -> list[Node]:
    """Return the emptiest nodes of each kind, and more until the release fits twice.

    Nodes are of one kind if they have the same zone and size, and suit the same workloads.
    """
    specs = {w: with_node_selector(w.spec) for w in (*release.workloads, *release.jobs)}
    free = {node.name: Counter(amounts_of(dict(node.pool.capacity))) for node in nodes}

    def shape(node: Node) -> str:
        # Machines of one type differ by a few pages of memory.
        size = sorted(f"{name}={amount:.1e}" for name, amount in sizes[node.name].items())
        return repr((node.zone, size, list(map(node.suits, specs.values()))))

    def load(node: Node) -> float:
        """Return the share that other pods take of the scarcest resource."""
        return 1 - min(
            (free[node.name][k] / n for k, n in sizes[node.name].items() if n), default=1
        )

    groups = [sorted(g, key=load) for _, g in groupby(sorted(nodes, key=shape), shape)]
    per_group = min(_ALIKE_MAX, max(1, _NODES_MAX // len(groups)))
    chosen = {node.name for group in groups for node in group[:per_group]}
    for workload, spec in specs.items():
        requests = total_requests(spec, _requests_or_limits) | {"pods": 1}
        pods = 2 * workload.replicas
        most = 1 if _keeps_apart(workload) else pods
        for node in filter(None, chain(*zip_longest(*groups))):
            count = min(pods, most, *(free[node.name][k] // n for k, n in requests.items() if n))
            if count and node.suits(spec):
                chosen.add(node.name)
                free[node.name].subtract({key: count * n for key, n in requests.items()})
                pods -= count
    return [node for node in chain(*groups) if node.name in chosen]


def _room_of(node: Object) -> Amounts:
    status = node.get("status") or {}
    return amounts_of(status.get("allocatable") or status.get("capacity") or {})


def pool_for_node(node: Object, static: Sequence[Resources]) -> NodePool:
    """Return a pool of one node like that of a dump, less the room of pods that do not run here."""
    room = {
        name: max(0, amount - sum(1 if name == "pods" else pod.get(name) for pod in static))
        for name, amount in _room_of(node).items()
    }
    taints: Sequence[Object] = field(node, "spec", "taints", default=())
    own = [taint for taint in taints if not str(taint.get("key")).startswith("node.kubernetes.io/")]
    return NodePool(
        name="pool",
        count=1,
        capacity=_offering(room),
        labels={key: value for key, value in labels_of(node).items() if key != HOSTNAME},
        taints=tuple((taint["key"], taint.get("value") or "", taint["effect"]) for taint in own),
    )
