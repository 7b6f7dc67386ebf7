"""Converts a dump to objects that a simulated cluster can run.

Containers keep their names, images, resources and ports. Volumes without a claim, probes,
environment variables and service accounts are left out, because a dump contains neither the
programs nor the secrets.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.meta import labels_of, name_of, namespace_of, owner_of_controller
from kactors.api.objects import Object, deep_copy, field, put
from kactors.api.pods import is_terminal
from kactors.cluster.topology import Topology
from kactors.controllers.daemonset.decisions import target_node
from kactors.resilience.inputs.release import HOSTNAME
from kactors.resilience.runs.sizing import pool_for_node
from kactors.scenario.stand_ins import OWN_CLASSES, OWN_NAMESPACES
from kactors.scheduler.resources import Resources, pod_requests
from kactors.whatif.assumptions import priority_classes, with_priority
from kactors.whatif.budgets import owner_kind

_CONTAINER: Final = ("image", "name", "ports", "resources", "restartPolicy")
#: The image for containers without one, which an edited dump may have.
_IMAGE: Final = {"image": "unknown"}
_SPEC: Final = (
    "affinity", "hostNetwork", "nodeSelector", "overhead", "preemptionPolicy", "priority",
    "priorityClassName", "resources", "restartPolicy", "terminationGracePeriodSeconds",
    "tolerations", "topologySpreadConstraints",
)  # fmt: skip
_NODE_TERMS: Final = (
    "affinity",
    "nodeAffinity",
    "requiredDuringSchedulingIgnoredDuringExecution",
    "nodeSelectorTerms",
)
#: Labels that differ between the pods of one controller: set by name, and by the node's place.
_OF_ONE_POD: Final = (
    "apps.kubernetes.io/pod-index",
    "statefulset.kubernetes.io/pod-name",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
)
#: The label by which a stand-in for a controller finds its pods, whatever labels they have.
_OWNER: Final = "whatif.kactors.dev/owner"


@attrs.frozen
class StandIns:
    """The simulated counterpart of a dump: objects, and pods for each node.

    Attributes:
        names: the names of the simulated nodes, by their names in the dump.
        node_patches: by simulated node: the labels and taints that a pool cannot give.
        surroundings: applied first: namespaces, priority classes, budgets, ...
        pods: created next, on their nodes.
        workloads: applied last: ReplicaSets, StatefulSets and DaemonSets that adopt the pods.
    """

    topology: Topology
    names: Mapping[str, str]
    node_patches: Mapping[str, Object]
    surroundings: Sequence[Object]
    pods: Sequence[Object]
    workloads: Sequence[Object]


def stand_ins_of(dump: Dump) -> StandIns:
    """Return the objects to simulate for a dumped cluster."""
    static = _static_requests(dump)
    shapes = {
        name_of(node): pool_for_node(node, static.get(name_of(node), ())) for node in dump.nodes
    }
    nodes = sorted(dump.nodes, key=lambda node: repr(shapes[name_of(node)]))
    pools = Counter(shapes[name_of(node)] for node in nodes)
    topology = Topology(
        masters=1,
        dns_replicas=0,
        zones=("unknown",),
        pools=tuple(
            attrs.evolve(pool, name=f"pool-{number}", count=count)
            for number, (pool, count) in enumerate(pools.items(), 1)
        ),
    )
    names = {name_of(node): name for node, name in zip(nodes, topology.node_names, strict=True)}
    hostnames: dict[str, str] = {}
    patches: dict[str, Object] = {}
    for node in nodes:
        name = names[name_of(node)]
        hostnames[name] = labels_of(node).get(HOSTNAME, name_of(node))
        patches[name] = {
            "metadata": {"labels": {HOSTNAME: hostnames[name]}},
            "spec": {"unschedulable": bool(field(node, "spec", "unschedulable"))},
        }
    workloads = _Workloads(dump, names, hostnames)
    return StandIns(
        topology=topology,
        names=names,
        node_patches=patches,
        surroundings=list(_surroundings(dump)),
        pods=workloads.pods,
        workloads=list(workloads.owners.values()),
    )


def _static_requests(dump: Dump) -> dict[str, list[Resources]]:
    """Return the requests of the static pods on each node, which only its kubelet knows."""
    by_node: dict[str, list[Resources]] = {}
    for pod in dump.of("Pod"):
        if owner_kind(pod) == "Node" and not is_terminal(pod):
            requests, _, _ = pod_requests(pod["spec"])
            by_node.setdefault(pod["spec"].get("nodeName") or "", []).append(requests)
    return by_node


def _surroundings(dump: Dump) -> Iterator[Object]:
    """Yield namespaces, including those that only pods mention, and objects that affect pods."""
    pods = (namespace_of(pod) for pod in dump.of("Pod"))
    for name in dict.fromkeys([*map(name_of, dump.of("Namespace")), *pods]):
        if name not in OWN_NAMESPACES:
            yield {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    for priority_class in dump.of("PriorityClass"):
        if name_of(priority_class) not in OWN_CLASSES:
            yield _without_server_fields(
                priority_class, "value", "globalDefault", "preemptionPolicy"
            )
    yield from _missing_classes(dump)
    for pdb in dump.of("PodDisruptionBudget"):
        yield _without_server_fields(pdb, "spec")


def _missing_classes(dump: Dump) -> Iterator[Object]:
    """Yield the missing priority classes that pods refer to."""
    known = {*OWN_CLASSES, *map(name_of, dump.of("PriorityClass"))}
    for pod in dump.of("Pod"):
        name = pod["spec"].get("priorityClassName")
        if name and name not in known:
            known.add(name)
            yield {
                "apiVersion": "scheduling.k8s.io/v1",
                "kind": "PriorityClass",
                "metadata": {"name": name},
                "value": pod["spec"].get("priority") or 0,
                "preemptionPolicy": pod["spec"].get("preemptionPolicy") or "PreemptLowerPriority",
            }


def _without_server_fields(obj: Object, *fields: str) -> Object:
    """Return an object without the fields that the apiserver has set."""
    metadata = {
        key: obj["metadata"][key]
        for key in ("name", "namespace", "labels")
        if obj["metadata"].get(key)
    }
    parts = {key: obj[key] for key in fields if key in obj}
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "metadata": metadata} | parts


class _Workloads:
    """Assigns controllers to the pods of a dump, which create equal replacements."""

    def __init__(self, dump: Dump, names: Mapping[str, str], hostnames: Mapping[str, str]) -> None:
        self.pods: list[Object] = []
        self.owners: dict[tuple[str, str, str], Object] = {}
        self._names, self._hostnames = names, hostnames
        self._classes = priority_classes(dump)
        for pod in dump.of("Pod"):
            if not is_terminal(pod):
                self._add_stand_in(pod)

    def _add_stand_in(self, pod: Object) -> None:
        owner = owner_of_controller(pod)
        kind, name = ("", "") if owner is None else (str(owner["kind"]), str(owner["name"]))
        if kind == "Node":
            return  # The kubelet of the dump's node has it from a file.
        stand_in: Object = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": name_of(pod),
                "namespace": namespace_of(pod),
                "labels": dict(labels_of(pod)),
            },
            "spec": self._stand_in_spec(with_priority(pod, self._classes)),
        }
        node = pod["spec"].get("nodeName") or ""
        if node:
            stand_in["spec"]["nodeName"] = self._names.get(node, node)
        if kind and stand_in["spec"].get("restartPolicy", "Always") == "Always":
            self._assign_controller(kind, namespace_of(pod), name, stand_in)
        if kind != "DaemonSet":
            self.pods.append(stand_in)

    def _stand_in_spec(self, pod: Object) -> Object:
        spec = pod["spec"]
        new_spec: Object = deep_copy({key: spec[key] for key in _SPEC if key in spec})
        new_spec["automountServiceAccountToken"] = False
        for field_name in ("initContainers", "containers"):
            if spec.get(field_name):
                new_spec[field_name] = [
                    _IMAGE
                    | {key: deep_copy(container[key]) for key in _CONTAINER if container.get(key)}
                    for container in spec[field_name]
                ]
        for term in field(new_spec, *_NODE_TERMS, default=()):
            for by_name in term.get("matchFields") or ():
                by_name["values"] = [self._names.get(name, name) for name in by_name["values"]]
        return new_spec

    def _assign_controller(self, kind: str, namespace: str, name: str, pod: Object) -> None:
        """Create a controller for the pod, or enlarge an existing one."""
        if kind not in {"DaemonSet", "ReplicaSet", "StatefulSet"}:
            kind = "ReplicaSet"
        key = (kind, namespace, name)
        owner = self.owners.get(key)
        mark = {_OWNER: str(len(self.owners))}
        if owner is not None:
            mark = owner["spec"]["selector"]["matchLabels"]
        pod["metadata"]["labels"] |= mark
        own = pod["metadata"]["labels"]
        if owner is not None:
            shared = owner["spec"]["template"]["metadata"]["labels"]
            for label in [label for label in shared if own.get(label) != shared[label]]:
                del shared[label]
        else:
            labels = {label: value for label, value in own.items() if label not in _OF_ONE_POD}
            template = {"metadata": {"labels": dict(labels)}, "spec": deep_copy(pod["spec"])}
            template["spec"].pop("nodeName", None)
            owner = self.owners[key] = {
                "apiVersion": "apps/v1",
                "kind": kind,
                "metadata": {"name": name, "namespace": namespace, "labels": dict(labels)},
                "spec": {"selector": {"matchLabels": mark}, "template": template},
            }
            if kind == "DaemonSet":  # Each of its pods names only its own node.
                hosts = {"key": HOSTNAME, "operator": "In", "values": []}
                put(template["spec"], [{"matchExpressions": [hosts]}], *_NODE_TERMS)
            else:
                owner["spec"]["replicas"] = 0
            if kind == "StatefulSet":
                # The pods are not of this template's revision, and would be replaced at once.
                owner["spec"] |= {"serviceName": name, "updateStrategy": {"type": "OnDelete"}}
        if kind == "DaemonSet":
            (term,) = field(owner, "spec", "template", "spec", *_NODE_TERMS)
            term["matchExpressions"][0]["values"].append(self._hostnames.get(target_node(pod), ""))
        else:
            owner["spec"]["replicas"] += 1
