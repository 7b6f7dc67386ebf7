"""Correctness checks of the final pods of a benchmark, independent of its speed.

Each function only reads objects, and returns a description of each violation.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence

from kactors.api.labels import LabelSelector
from kactors.api.meta import key_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.placement import RequiredNodeAffinity
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.workloads.operations import Churn, CreatePods, Operation
from kactors.scheduler.resources import Resources, pod_requests, resources_of

Amounts = Counter[str]


def violations(record: WorkloadRecord) -> list[str]:
    """Return descriptions of all violations at the end of a run."""
    nodes, pods = record.nodes, record.pods
    # No kubelet refuses a resize that does not fit, and the scheduler is not to blame for it.
    unresized = [pod for pod in pods if _node_of(pod) not in record.resized]
    problems = [
        *over_committed(nodes, unresized, record.devices),
        *misplaced(nodes, pods),
        *uneven(nodes, pods),
        *needless_evictions(nodes, pods, record.evicted),
    ]
    if record.complete:
        operations = [
            operation
            for operation in record.workload.operations
            if isinstance(operation, CreatePods)
        ]
        namespaces = dict.fromkeys(operation.namespace for operation in operations)
        there = [pod for pod in pods if namespace_of(pod) in namespaces]
        unwaited = _unwaited_namespaces(record.workload.operations)
        problems += unscheduled(pod for pod in there if namespace_of(pod) not in unwaited)
        evicted = [pod for pod in record.evicted if namespace_of(pod) in namespaces]
        created = sum(operation.count for operation in operations) - record.deleted
        problems += lost(created, there, evicted)
    return problems


def _unwaited_namespaces(operations: Sequence[Operation]) -> set[str]:
    """Return the namespaces in which pods may still be pending at the end of a run.

    An operation waits for a number of pods, which those of other operations help to reach.
    """
    seen: set[str] = set()
    unwaited: set[str] = set()
    for operation in operations:
        if isinstance(operation, Churn):
            unwaited.add(operation.namespace)
        elif isinstance(operation, CreatePods):
            if operation.goes_on or operation.seconds or operation.namespace in seen:
                unwaited.add(operation.namespace)
            seen.add(operation.namespace)
    return unwaited


def unscheduled(waited_for: Iterable[Object]) -> Iterator[str]:
    """Yield the pods without a node although a barrier has waited for them."""
    for pod in waited_for:
        if not _node_of(pod):
            yield f"pod {key_of(pod)} has no node"


def over_committed(
    nodes: Iterable[Object], pods: Iterable[Object], devices: Container[str] = ()
) -> Iterator[str]:
    """Yield the nodes whose pods request more resources than the node has.

    Args:
        devices: extended resources provided by DeviceClasses, which are counted as devices instead.
    """
    used = _requests_by_node(pods)
    for node in nodes:
        name = name_of(node)
        has = _allocatable_amounts(node)
        for resource, amount in sorted(used.pop(name, Counter()).items()):
            if amount > has[resource] and resource not in devices:
                yield f"node {name} has {has[resource]} of {resource}, its pods ask for {amount}"
    for name in sorted(used):
        yield f"{used[name]['pods']} pods are on the node {name}, which does not exist"


def misplaced(nodes: Iterable[Object], pods: Iterable[Object]) -> Iterator[str]:
    """Yield the pods on nodes that their node affinity or node selector excludes."""
    labels = {name_of(node): labels_of(node) for node in nodes}
    for pod in pods:
        node = _node_of(pod)
        if node in labels and not RequiredNodeAffinity.of_pod(pod).matches(labels[node], node):
            yield f"pod {key_of(pod)} is on the node {node}, which its affinity excludes"


def uneven(nodes: Sequence[Object], pods: Sequence[Object]) -> Iterator[str]:
    """Yield the violated topology spread constraints, except soft ones.

    This is reliable only if no pod was deleted: each pod was allowed to exceed the emptiest domain
    by the constraint's skew, and domains can then never become emptier.
    """
    for (namespace, key, skew, selector_text), pod in _constraints(pods).items():
        wanted = RequiredNodeAffinity.of_pod(pod)
        domains = {
            name_of(node): labels_of(node)[key]
            for node in nodes
            if key in labels_of(node) and wanted.matches(labels_of(node), name_of(node))
        }
        selector = LabelSelector.parse(selector_text)
        counts = Counter(dict.fromkeys(domains.values(), 0))
        for other in pods:
            node = _node_of(other)
            same = namespace_of(other) == namespace and selector.matches(labels_of(other))
            if same and node in domains:
                counts[domains[node]] += 1
        if counts and max(counts.values()) - min(counts.values()) > skew:
            yield (
                f"pods of the namespace {namespace} with {selector_text!r} are spread over {key} "
                f"as {dict(sorted(counts.items()))}, which exceeds the skew of {skew}"
            )


def _constraints(pods: Iterable[Object]) -> dict[tuple[str, str, int, str], Object]:
    """Return the hard topology spread constraints, each with one of its pods."""
    by_key: dict[tuple[str, str, int, str], Object] = {}
    for pod in pods:
        for constraint in pod["spec"].get("topologySpreadConstraints") or ():
            if constraint["whenUnsatisfiable"] == "DoNotSchedule":
                selector = str(LabelSelector.from_object(constraint.get("labelSelector")))
                key = (
                    namespace_of(pod),
                    constraint["topologyKey"],
                    constraint["maxSkew"],
                    selector,
                )
                by_key.setdefault(key, pod)
    return by_key


def needless_evictions(
    nodes: Iterable[Object], pods: Iterable[Object], evicted: Sequence[Object]
) -> Iterator[str]:
    """Yield the nodes with evictions although all of their pods would have fitted."""
    if not evicted:
        return
    pods = list(pods)
    used = _requests_by_node((*pods, *evicted))
    # A run may end between an eviction and the binding of the pod that needed the room.
    waiting = max((_priority(pod) for pod in pods if not _node_of(pod)), default=-math.inf)
    gone = dict.fromkeys(_node_of(pod) for pod in evicted if _priority(pod) >= waiting)
    for node in nodes:
        name = name_of(node)
        has = _allocatable_amounts(node)
        if name in gone and all(amount <= has[resource] for resource, amount in used[name].items()):
            yield f"node {name} had room for everything, and yet pods were evicted from it"


def lost(created: int, pods: Sequence[Object], evicted: Sequence[Object]) -> Iterator[str]:
    """Yield a description if pods are missing that were not evicted.

    A node that was full can hold later pods without being over-committed only if others were
    deleted, and each of these must be an eviction.
    """
    if len(pods) + len(evicted) < created:
        yield (
            f"{created} pods were created, {len(pods)} are there and {len(evicted)} were evicted: "
            "the others are lost"
        )


def _priority(pod: Object) -> int:
    return int(field(pod, "spec", "priority") or 0)


def _node_of(pod: Object) -> str:
    node_name: str = field(pod, "spec", "nodeName") or ""
    return node_name


def _requests_by_node(pods: Iterable[Object]) -> dict[str, Amounts]:
    """Return the total requests of the pods on each node."""
    used: dict[str, Amounts] = defaultdict(Counter)
    for pod in pods:
        if node := _node_of(pod):
            used[node].update(_requested_amounts(pod))
    return used


def _requested_amounts(pod: Object) -> Amounts:
    return _as_amounts(pod_requests(pod["spec"])[0], pods=1)


def _allocatable_amounts(node: Object) -> Amounts:
    status = node.get("status") or {}
    allocatable = resources_of(status.get("allocatable") or status.get("capacity") or {})
    return _as_amounts(allocatable, pods=allocatable.pods)


def _as_amounts(resources: Resources, *, pods: int) -> Amounts:
    return Counter(
        {
            "cpu (milli)": resources.cpu_milli,
            "memory": resources.memory_bytes,
            "ephemeral-storage": resources.ephemeral_bytes,
            "pods": pods,
            **resources.scalars,
        }
    )
