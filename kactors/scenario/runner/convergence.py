"""Convergence: whether all objects match their specs, and nothing changes any more.

Only hosts of the core count. The others may stay broken: their nodes remain lost, and so do the
pods on them until they are deleted.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from kactors.api.meta import (
    generation_of,
    is_being_deleted,
    is_controlled_by,
    is_true,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal, workload_of
from kactors.api.service_addresses import IPV4, family_of
from kactors.cluster.custom_controllers import controller_hosts
from kactors.cluster.detail import masters_among
from kactors.cluster.readiness import takes_pods
from kactors.controllers.service_endpoints import addresses_of
from kactors.faults.fault import Fault
from kactors.faults.when import At, For, Until
from kactors.node.proxy.endpoint import SERVICE_NAME_LABEL
from kactors.runtime.random import stream
from kactors.scenario.assertions.cluster_predicates import Pending
from kactors.scenario.assertions.goals import Always, Goal
from kactors.scenario.assertions.predicates import AllOf, Predicate
from kactors.scenario.runner.ground_truth import GroundTruth
from kactors.scenario.runner.view import View
from kactors.scenario.scenario import Scenario
from kactors.scenario.zones import initial_plan
lazy from kactors.faults.disk import LoseDisk, StalledDisk

#: Probability with which each further master belongs to a random core.
_MORE = 0.3


class Awaited(NamedTuple):
    """A condition that the cluster does not satisfy yet.

    Attributes:
        what: the kind of condition without names, which is part of the failure's signature.
        text: the condition, for people.
        obj: the pod or workload that is awaited, if it is one: the records may tell why.
        is_update: whether a workload has all its pods ready, but some at an old template.
    """

    what: str
    text: str
    obj: Object | None = None
    is_update: bool = False

    @property
    def workload(self) -> str:
        """The awaited workload, or that of the awaited pod, whose own name differs by seed."""
        if self.obj is None:
            return ""
        if "containers" in self.obj.get("spec", ()):
            return workload_of(self.obj)
        return f"{namespace_of(self.obj)}/{name_of(self.obj)}"


def unsettled(view: View, goals: Iterable[Goal] = ()) -> Iterator[Awaited]:
    """Yield the conditions for a settled cluster that are not satisfied yet.

    Args:
        goals: the scenario's goals, which may expect pods to stay pending.
    """
    core = dict.fromkeys(view.core)
    yield from unready(view)
    lasting = (goal for goal in goals if isinstance(goal, Always) and goal.until is None)
    excused = {uid for goal in lasting for uid in _expected_pending(view, goal.predicate)}
    for awaited in (*_awaited_workloads(view, core), *_awaited_pods(view, core)):
        if awaited.obj is None or uid_of(awaited.obj) not in excused:
            yield awaited
    yield from _awaited_containers(view, core, excused)
    yield from _awaited_endpoints(view)


def _expected_pending(view: View, predicate: Predicate) -> Iterator[str]:
    """Yield the uids of the pods that a predicate needs to be pending, and of their workloads."""
    for part in predicate.predicates if isinstance(predicate, AllOf) else ():
        yield from _expected_pending(view, part)
    for pod in predicate.pending_pods(view) if isinstance(predicate, Pending) else ():
        owner = owner_of_controller(pod) or {}
        yield from (uid_of(pod), owner.get("uid", ""))
        if owner.get("kind") == "ReplicaSet":
            replica_set = view.truth.get("replicasets", namespace_of(pod), owner["name"])
            yield (owner_of_controller(replica_set or {}) or {}).get("uid", "")


def unready(view: View) -> Iterator[Awaited]:
    """Yield the missing leaders, apiservers and nodes."""
    hosts = view.cluster.world.hosts
    for name in view.core:
        machine = hosts[name].machine
        if not machine.up or machine.paused:
            yield Awaited("hosts", f"host {name} is {'paused' if machine.up else 'down'}")
    serving = view.cluster.observer.apiservers()
    for name in view.cluster.topology.master_names:
        if name in view.core and name not in serving:
            yield Awaited("apiservers", f"the apiserver on {name} does not serve")
    for part in ("etcd", "scheduler", "controllers"):
        if view.leader(part) is None:
            yield Awaited(f"leader of {part}", f"{part} has no leader")
    nodes, initial = view.truth.objects("nodes"), set(view.cluster.topology.node_names)
    for name in view.core:
        node = nodes.get(("", name))
        if (name in initial or node is not None) and not takes_pods(node or {}):
            yield Awaited("nodes", f"node {name} is not ready")


def _awaited_workloads(view: View, core: Collection[str]) -> Iterator[Awaited]:
    lost = sum(name not in core for _, name in view.truth.objects("nodes"))
    pods, sets = (view.truth.objects(resource).values() for resource in ("pods", "replicasets"))
    for resource in ("deployments", "statefulsets", "replicasets", "daemonsets", "jobs"):
        for obj in view.truth.objects(resource).values():
            problem = _status_lag(resource, obj, lost)
            owners = [obj] if resource in {"statefulsets", "jobs"} else []
            if problem and field(obj, "spec", "strategy", "type") == "Recreate":
                old_sets = (old for old in sets if not field(old, "spec", "replicas"))
                owners = [old for old in old_sets if is_controlled_by(old, obj)]
            if problem and not any(held_up(owner, pods, core) for owner in owners):
                text = f"{resource}/{name_of(obj)}: {problem}"
                yield Awaited(resource, text, obj, isinstance(problem, _NotUpdated))


def held_up(owner: Object, pods: Iterable[Object], core: Collection[str]) -> bool:
    """Return whether a workload cannot converge because of a pod outside of the core.

    Such a pod stays until an administrator confirms that its node is gone. A StatefulSet must not
    replace it, because there could be two pods with one name; pods with higher ordinals wait. A Job
    is not over until all its pods have ended, nor is the old ReplicaSet of a ``Recreate`` rollout.
    """
    return any(
        is_controlled_by(pod, owner)
        and (owner.get("kind") not in {"Job", "ReplicaSet"} or not is_terminal(pod))
        and field(pod, "spec", "nodeName", default="") not in ("", *core)
        for pod in pods
    )


class _NotUpdated(str):
    """The lag of a workload that only has pods left to replace."""

    __slots__ = ()


def _status_lag(resource: str, obj: Object, lost_nodes: int) -> str:
    """Return the difference between an object's status and its spec; empty if there is none."""
    if is_being_deleted(obj):
        return "it is being deleted"
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    if resource == "jobs":
        over = is_true(obj, "Complete") or is_true(obj, "Failed") or is_true(obj, "Suspended")
        return "" if over else "it is not over"
    if status.get("observedGeneration", 0) < generation_of(obj):
        return "its controller has not seen it"
    is_manual = field(spec, "updateStrategy", "type") == "OnDelete"
    if resource == "daemonsets":
        wanted = status.get("desiredNumberScheduled", 0)
        ready, updated = status.get("numberReady", 0), status.get("updatedNumberScheduled", 0)
        if ready < wanted - lost_nodes:
            return f"{ready} of {wanted} pods are ready"
        # The pod of a lost node uses up maxUnavailable, which stops the rollout.
        is_done = updated >= wanted or lost_nodes or is_manual
        return "" if is_done else f"{updated} of {wanted} pods are updated"
    wanted = spec.get("replicas", 1)
    # Pods that the spec keeps at an old template are not awaited, unless an operator replaces them.
    kept = field(spec, "updateStrategy", "rollingUpdate", "partition", default=0)
    if is_manual or spec.get("paused") or resource == "replicasets":
        kept = wanted
    to_update = wanted if owner_of_controller(obj) and resource != "replicasets" else wanted - kept
    for name in ("replicas", "readyReplicas"):
        count = status.get(name, 0)
        if count < wanted or (count > wanted and not spec.get("paused")):  # which keeps its surge
            return f"{name} is {count}, {wanted} are wanted"
    if (updated := status.get("updatedReplicas", 0)) < to_update:
        return _NotUpdated(f"updatedReplicas is {updated}, {to_update} are wanted")
    return ""


def _awaited_pods(view: View, core: Collection[str]) -> Iterator[Awaited]:
    for pod in view.truth.objects("pods").values():
        node = field(pod, "spec", "nodeName", default="")
        if node and node not in core:
            continue
        phase = field(pod, "status", "phase", default="Pending")
        if is_being_deleted(pod):
            yield Awaited("pods that go", f"pod {name_of(pod)} is being deleted")
        elif not is_terminal(pod) and not (phase == "Running" and is_true(pod, "Ready")):
            owner = owner_of_controller(pod)
            if node or owner is None or owner.get("kind") != "DaemonSet":
                state = "running and not ready" if phase == "Running" else phase.lower()
                yield Awaited("pods", f"pod {name_of(pod)} is {state}", pod)


def _awaited_containers(view: View, core: Collection[str], excused: set[str]) -> Iterator[Awaited]:
    """Yield containers without a stored pod, and pods without a running container."""
    pods = view.truth.objects("pods")
    wanted = {
        uid_of(pod): name
        for (_, name), pod in pods.items()
        if field(pod, "status", "phase") == "Running" and field(pod, "spec", "nodeName") in core
    }
    running = [container for container in view.running if container.node in core]
    for container in running:
        if container.pod_uid not in wanted and container.pod_uid not in excused:
            text = f"a container of {container.pod} still runs on {container.node}"
            yield Awaited("containers that go", text)
    seen = {container.pod_uid for container in running}
    for uid, name in wanted.items():
        if uid not in seen:
            yield Awaited("containers", f"nothing runs of pod {name}")


def _awaited_endpoints(view: View) -> Iterator[Awaited]:
    """Yield the Services whose endpoints are not exactly their ready pods."""
    listed: dict[tuple[str, str], set[str]] = {}
    for (namespace, _), piece in view.truth.objects("endpointslices").items():
        ready = listed.setdefault((namespace, labels_of(piece).get(SERVICE_NAME_LABEL, "")), set())
        ready.update(*(endpoint["addresses"] for endpoint in ready_endpoints([piece])))
    for namespace, name, service_object in services_with_pods(view.truth):
        pods = ready_pods(view.truth, service_object)
        endpoints = listed.get((namespace, name), set())
        if endpoints != pods.keys():
            text = f"service {name} has {len(endpoints)} ready endpoints for {len(pods)} ready pods"
            yield Awaited("endpoints", text)


def core_of(scenario: Scenario, seed: int) -> tuple[str, ...]:
    """Return the core hosts: all, or a quorum of masters and at least half of the nodes.

    A master that has lost its disk has no vote until it is added to etcd again. So the core has a
    quorum without such masters; if that is impossible, it contains all of them.

    A master whose disk still hangs is healed, too. As in etcd, its member keeps watches open
    without events, so an API server of the core could stay outdated forever.

    Source: TigerBeetle's VOPR, which heals a random view-change quorum and no more.
    """
    topology = scenario.topology
    masters, nodes = topology.master_names, topology.node_names
    if scenario.core == "everything":
        return scenario.hosts
    chance = stream(seed, "core", scenario.name)
    plan = initial_plan(scenario)
    emptied = [fault.host for fault in plan if isinstance(fault, LoseDisk)]
    stalls = (fault for fault in plan if isinstance(fault, StalledDisk))
    hanging = [fault.host for fault in stalls if not _is_over(fault, scenario.chaos_s)]
    sound = [name for name in masters if name not in masters_among(emptied, masters)]
    quorum = len(masters) // 2 + 1
    if len(sound) < quorum:
        return scenario.hosts
    chosen_masters = chance.sample(sound, quorum)
    chosen_masters += [name for name in masters if chance.chance(_MORE)]
    chosen_masters += masters_among(hanging, masters)
    half = (len(nodes) + 1) // 2
    chosen_nodes = chance.sample(nodes, chance.randint(half, len(nodes)))
    chosen = (*chosen_masters, *chosen_nodes, *controller_hosts(scenario.controllers))
    chosen = (*chosen, *(program.name for program in scenario.programs))
    return tuple(name for name in scenario.hosts if name in chosen)


def _is_over(fault: Fault, at_s: float) -> bool:
    """Return whether a fault is certain to have ended before a time."""
    if isinstance(fault.start, At) and isinstance(fault.end, For):
        return fault.start.seconds + fault.end.seconds < at_s
    return isinstance(fault.end, Until) and fault.end.seconds < at_s


def services_with_pods(truth: GroundTruth) -> Iterator[tuple[str, str, Object]]:
    """Yield the namespace, the name and the object of each Service whose selector is in effect."""
    for (namespace, name), service in truth.objects("services").items():
        if field(service, "spec", "selector") and service["spec"].get("type") != "ExternalName":
            yield namespace, name, service


def ready_pods(truth: GroundTruth, service: Object) -> dict[str, str]:
    """Return the uids of the pods that a Service must list as ready, by address."""
    spec = service["spec"]
    families = spec.get("ipFamilies") or (IPV4,)
    lists_all = spec.get("publishNotReadyAddresses")
    return {
        address: uid_of(pod)
        for pod in truth.in_namespace("pods", namespace_of(service))
        if spec["selector"].items() <= labels_of(pod).items()
        and not is_terminal(pod)
        and (lists_all or (is_true(pod, "Ready") and not is_being_deleted(pod)))
        for address in addresses_of(pod)
        if family_of(address) in families
    }


def ready_endpoints(slices: Iterable[Object]) -> Iterator[Object]:
    """Yield the endpoints in slices that accept new connections."""
    for endpoint_slice in slices:
        for endpoint in endpoint_slice.get("endpoints") or ():
            if field(endpoint, "conditions", "ready", default=True):
                yield endpoint
