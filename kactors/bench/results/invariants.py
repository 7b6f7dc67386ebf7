"""Correctness checks of the final pods of a benchmark, independent of its speed.

Each function only reads objects, and returns a description of each violation.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import dropwhile

from kactors.api.labels import LabelSelector
from kactors.api.meta import key_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.placement import RequiredNodeAffinity, find_untolerated, with_spread_label_keys
from kactors.bench.notices import doubt, invalid_placement, unmeasured_extra
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.workloads.operations import (
    Churn,
    CreateAny,
    CreateNodes,
    CreateObjects,
    CreatePods,
    DeletePods,
    Operation,
    UpdateAny,
)
from kactors.bench.workloads.workload_warnings import sample_objects
from kactors.console.plain_text import counted
from kactors.evidence.notice import Notice
from kactors.scheduler.resources import Resources, pod_requests, resources_of

Amounts = Counter[str]


def violations(record: WorkloadRecord) -> list[Notice]:
    """Return descriptions of all violations at the end of a run, and warn of omitted checks."""
    nodes, pods, steps = record.nodes, record.pods, record.workload.operations
    # The pods of a dump were placed in the past, and their rules do not bind them afterwards.
    dumped = (obj for step in steps if isinstance(step, CreateObjects) for obj in step.objects)
    given_keys = {key_of(obj) for obj in dumped if obj["kind"] == "Pod" and _node_of(obj)}
    given = [pod for pod in pods if key_of(pod) in given_keys]
    placed = [pod for pod in pods if key_of(pod) not in given_keys]
    # A text names the amount, so it changes if the scheduler adds to an excess of the dump.
    inherited = dict.fromkeys(over_committed(nodes, given))
    record.warnings += (
        doubt(
            "overfull-dump",
            f"already in the dump: {text}; the scheduler is not to blame, so check that node in "
            "your cluster",
        )
        for text in inherited
    )
    # No kubelet refuses a resize that does not fit, and the scheduler is not to blame for it.
    unresized = [pod for pod in pods if _node_of(pod) not in record.resized]
    excesses = over_committed(nodes, unresized, record.devices)
    problems = {
        "capacity": (text for text in excesses if text not in inherited),
        "affinity": misplaced(nodes, placed),
    }
    if _only_adds_pods(steps):
        problems["spread"] = uneven(nodes, placed, [*given, *record.evicted])
        problems["needless-eviction"] = needless_evictions(nodes, pods, record.evicted)
    elif record.evicted or any(map(_hard_constraints, placed)):
        note = (
            "topology spread and the need for evictions were not checked, because the workload "
            "deletes or changes objects, or adds nodes, after its first pods; use a workload "
            "without such steps to check them"
        )
        record.warnings.append(unmeasured_extra("spread-and-evictions", note))
    if record.complete:
        creations = [step for step in steps if isinstance(step, CreatePods)]
        namespaces = {step.namespace for step in creations}
        there = [pod for pod in pods if namespace_of(pod) in namespaces]
        unwaited = _unwaited_namespaces(steps)
        problems["unscheduled"] = unscheduled(
            pod for pod in there if namespace_of(pod) not in unwaited
        )
        evicted = [pod for pod in record.evicted if namespace_of(pod) in namespaces]
        problems["lost-pods"] = lost(
            sum(step.count for step in creations) - record.deleted, there, evicted
        )
    return [invalid_placement(rule, text) for rule, texts in problems.items() for text in texts]


def _only_adds_pods(operations: Sequence[Operation]) -> bool:
    """Return whether the objects at the end still show why each pod was placed or evicted."""
    return not any(
        isinstance(step, CreateNodes | DeletePods | UpdateAny)
        or _creates(step, "Node")
        or (isinstance(step, Churn) and step.recreate)
        or (isinstance(step, CreatePods) and step.seconds)
        for step in dropwhile(_creates_no_pods, operations)
    )


def _creates_no_pods(step: Operation) -> bool:
    return not (isinstance(step, Churn | CreatePods) or _creates(step, "Pod"))


def _creates(step: Operation, kind: str) -> bool:
    """Return whether a step that can create objects of any kind creates some of this one."""
    objects = sample_objects((step,)) if isinstance(step, Churn | CreateAny) else ()
    return any(obj.get("kind") == kind for obj in objects)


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
    for node in (node for node in nodes if name_of(node) in used):
        name, has = name_of(node), _allocatable_amounts(node)
        for resource, amount in sorted(used.pop(name).items()):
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


def uneven(
    nodes: Sequence[Object], pods: Sequence[Object], others: Sequence[Object] = ()
) -> Iterator[str]:
    """Yield the violated topology spread constraints, except soft ones.

    A pod may exceed the emptiest domain by its constraint's skew, and domains only fill up. So the
    pods with the same rules never exceed it by more, whereas pods without these rules may.

    Args:
        others: the pods that have filled domains, but whose own placement is not judged.
    """
    groups: dict[str, list[Object]] = defaultdict(list)
    for pod in pods:
        if constraints := _hard_constraints(pod):
            rules = [pod["spec"].get(name) for name in ("nodeSelector", "affinity", "tolerations")]
            groups[repr((namespace_of(pod), constraints, rules))].append(pod)
    for group in groups.values():
        namespace = namespace_of(group[0])
        neighbors = [pod for pod in (*pods, *others) if namespace_of(pod) == namespace]
        for constraint in _hard_constraints(group[0]):
            key, skew = constraint["topologyKey"], constraint["maxSkew"]
            selector = LabelSelector.from_object(constraint.get("labelSelector"))
            eligible = _eligible_nodes(nodes, group[0], constraint)
            domains = {name_of(node): labels_of(node)[key] for node in eligible}
            own, counts = (_pods_by_domain(part, selector, domains) for part in (group, neighbors))
            if own and max(own.values()) - min(counts.values()) > skew:
                yield (
                    f"pods of the namespace {namespace} with {str(selector)!r} are spread over "
                    f"{key} as {dict(sorted(counts.items()))}, which exceeds the skew of {skew}"
                )


def _hard_constraints(pod: Object) -> list[Object]:
    spec = with_spread_label_keys(pod["spec"], labels_of(pod))
    constraints = spec.get("topologySpreadConstraints") or ()
    return [entry for entry in constraints if entry["whenUnsatisfiable"] == "DoNotSchedule"]


def _eligible_nodes(nodes: Iterable[Object], pod: Object, constraint: Object) -> Iterator[Object]:
    """Yield the nodes that count for one of a pod's spread constraints."""
    keys = {entry["topologyKey"] for entry in _hard_constraints(pod)}
    wanted, tolerations = RequiredNodeAffinity.of_pod(pod), pod["spec"].get("tolerations") or ()
    ignores_affinity = constraint.get("nodeAffinityPolicy") == "Ignore"
    honors_taints = constraint.get("nodeTaintsPolicy") == "Honor"
    for node in nodes:
        labels, taints = labels_of(node), field(node, "spec", "taints") or ()
        if (
            keys <= labels.keys()
            and (ignores_affinity or wanted.matches(labels, name_of(node)))
            and not (honors_taints and find_untolerated(taints, tolerations))
        ):
            yield node


def _pods_by_domain(
    pods: Iterable[Object], selector: LabelSelector, domains: dict[str, str]
) -> Counter[str]:
    """Count the matching pods; for the scheduler, an empty selector matches none."""
    counts = Counter(dict.fromkeys(domains.values(), 0))
    for pod in () if selector.everything else pods:
        if _node_of(pod) in domains and selector.matches(labels_of(pod)):
            counts[domains[_node_of(pod)]] += 1
    return counts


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
    gone = {_node_of(pod) for pod in evicted if _priority(pod) >= waiting}
    gone -= {_node_of(pod) for pod in (*pods, *evicted) if _needs_more_than_room(pod)}
    for node in nodes:
        name = name_of(node)
        has = _allocatable_amounts(node)
        if name in gone and all(amount <= has[resource] for resource, amount in used[name].items()):
            yield f"node {name} had room for everything, and yet pods were evicted from it"


def _needs_more_than_room(pod: Object) -> bool:
    spec = pod["spec"]
    return bool(
        field(spec, "affinity", "podAntiAffinity")
        or _hard_constraints(pod)
        or spec.get("resourceClaims")
        or any("persistentVolumeClaim" in volume for volume in spec.get("volumes") or ())
        or any(
            port.get("hostPort") for one in spec["containers"] for port in one.get("ports") or ()
        )
    )


def lost(created: int, pods: Sequence[Object], evicted: Sequence[Object]) -> Iterator[str]:
    """Yield a description if pods are missing that were not evicted.

    A node that was full can hold later pods without being over-committed only if others were
    deleted, and each of these must be an eviction.
    """
    if len(pods) + len(evicted) < created:
        yield (
            f"of {counted(created, 'created pod')}, the scheduler has kept {len(pods)} and evicted "
            f"{len(evicted)}: the others are lost"
        )


def _priority(pod: Object) -> int:
    return int(field(pod, "spec", "priority") or 0)


def _node_of(pod: Object) -> str:
    return str(field(pod, "spec", "nodeName") or "")


def _requests_by_node(pods: Iterable[Object]) -> dict[str, Amounts]:
    """Return the total requests of the pods on each node."""
    used: dict[str, Amounts] = defaultdict(Counter)
    for pod in pods:
        if node := _node_of(pod):
            used[node].update(_as_amounts(pod_requests(pod["spec"])[0], pods=1))
    return used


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
