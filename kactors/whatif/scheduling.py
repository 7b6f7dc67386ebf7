"""Runs the scheduler on a dump of a real cluster, to see where pods would be placed.

A *dump* is the output of ``kubectl get ... -o yaml``; ``kactors whatif`` answers questions about
it. `SchedulerCore` is kactors' port of kube-scheduler, without any I/O. Its caller reports changes
of objects with methods such as ``pod_changed(old, new, now_ns)``, where None stands for an object
that does not exist. Each ``schedule_one`` tries one pod of the queue, and returns a binding or the
*effects* that a real scheduler would request from the API server, such as evictions.

`scheduler_of` fills such a scheduler with a dump. `place` then runs it, and acts as the rest of the
cluster: it deletes preempted pods at once, and recreates those that have a controller.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Final

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.dumps.errors import BadDump
from kactors.api.meta import is_being_deleted, key_of, owner_of_controller, uid_of
from kactors.api.objects import Object, replaced
from kactors.errors import KactorsError
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import EvictPod, PatchPodStatus
from kactors.scheduler.framework.framework import Registry
from kactors.scheduler.schedule_one import SchedulingAttempt
from kactors.whatif.assumptions import Assumptions
from kactors.whatif.storage import free_devices, use_capacity
lazy from kactors.whatif.budgets import is_over
lazy from kactors.whatif.cluster import DumpedCluster

#: `scheduler_of`, with some of its arguments already given.
SchedulerFactory = Callable[..., SchedulerCore]

#: Maximum rounds in which unschedulable pods are retried after others were placed.
_ROUNDS_MAX: Final = 10
#: Parts of the scheduler's messages about obstacles that the placement of another pod may remove.
_REASONS_ABOUT_OTHER_PODS: Final = ("pod affinity rules", "topology spread constraints")


@attrs.frozen
class Placement:
    """The placement of one pod.

    Attributes:
        pod: as ``namespace/name``.
        node: empty if it stays pending.
        reason: why it stays pending, in the scheduler's words.
        evicts: the pods that are preempted to make room for it.
        evicted_for: the pod that has preempted it; empty if none has.
        is_gone: whether it was evicted, and no controller replaces it.
    """

    pod: str
    node: str = ""
    reason: str = ""
    evicts: tuple[str, ...] = ()
    evicted_for: str = ""
    is_gone: bool = False


def scheduler_of(
    dump: Dump,
    config: SchedulerConfig | None = None,
    *,
    registry: Registry | None = None,
    seed: int = 0,
    pods: Iterable[Object] | None = None,
    assumptions: Assumptions | None = None,
) -> SchedulerCore:
    """Return a scheduler with all objects of a dump, and its unscheduled pods in the queue.

    Args:
        config: the configuration; by default upstream's. Extenders are not called.
        registry: the available plugins; the default ones if None.
        seed: the seed for choices among equally good nodes.
        pods: the pods to use instead of those in the dump.
        assumptions: adapts pods that refer to objects which the dump lacks, such as PVCs, and
            collects notes about that for the user.

    Raises:
        BadDump: a node or a pod has an invalid quantity or timestamp.
    """
    if config is not None and config.extenders:
        config = attrs.evolve(config, extenders=())
    core = SchedulerCore(config, registry=registry, seed=seed)
    for kind in ClusterView.KINDS:  # all that plugins read besides nodes and pods, such as PVs
        for obj in dump.of(kind):
            core.object_changed(kind, None, obj)
    assumptions = assumptions or Assumptions(dump)
    assumptions.schedules_groups = any(profile.gangs for profile in core.frameworks.values())
    latest: Object = {}  # the object to name in an error
    nodes = dump.nodes
    try:
        for node in nodes:
            latest = node
            core.node_changed(None, node, 0)
        for pod in dump.of("Pod") if pods is None else pods:
            latest = pod
            core.pod_changed(None, assumptions.completed(pod), 0)
    except KactorsError as problem:
        description = f"{latest.get('kind', 'object').lower()} {key_of(latest)}"
        raise BadDump(
            f"{description} of the dump cannot be used: {problem}; correct it, or remove it from "
            "the dump"
        ) from problem
    return core


def scheduler_factory(cluster: "DumpedCluster") -> SchedulerFactory:
    """Return `scheduler_of` with the configuration, the plugins and the seed of a cluster."""
    return partial(
        scheduler_of, config=cluster.config, registry=cluster.registry, seed=cluster.seed
    )


def released(pod: Object) -> Object:
    """Return a pod as its replacement would be created: without node and status."""
    spec = {key: value for key, value in pod["spec"].items() if key != "nodeName"}
    old_status = pod.get("status") or {}
    status = {"phase": "Pending"}
    if "resourceClaimStatuses" in old_status:  # it names the ResourceClaims made from templates
        status["resourceClaimStatuses"] = old_status["resourceClaimStatuses"]
    metadata = {key: value for key, value in pod["metadata"].items() if key != "deletionTimestamp"}
    return {**pod, "metadata": metadata, "spec": spec, "status": status}


def successor_of(pod: Object) -> Object:
    """Return the replacement of an evicted pod.

    It would get new ephemeral volumes. They are left out, so that the old ones do not tie it to a
    node.
    """
    volumes = [one for one in pod["spec"].get("volumes") or () if one.get("ephemeral") is None]
    return replaced(released(pod), volumes, "spec", "volumes")


def place(core: SchedulerCore, scheduled: dict[str, Object]) -> Iterator[Placement]:
    """Schedule all queued pods, and yield the placement of each; those that stay pending are last.

    A preempted pod is yielded too: with the placement of its replacement, or with ``is_gone`` if it
    has no controller.

    Args:
        core: the result of `scheduler_of`.
        scheduled: the pods that have a node, by uid. Only these are removed when the scheduler
            preempts them. This function keeps the dict up to date.
    """
    now_ns = 0
    # These three are keyed by uid, and name other pods as ``namespace/name``.
    evicts: dict[str, tuple[str, ...]] = {}
    evicted_for: dict[str, str] = {}
    pending: dict[str, tuple[Placement, Object]] = {}
    # Each round empties the active queue. Pods that have failed get another attempt in the next.
    for _ in range(_ROUNDS_MAX):
        made_room = placed = False
        while (attempt := core.schedule_one(now_ns)) is not None:
            uid, key = attempt.pod.uid, attempt.pod.key
            placement = _placement_of(attempt, evicts.get(uid, ()), evicted_for.get(uid, ""))
            if placement.node:
                placed = True
                pending.pop(uid, None)
                scheduled[uid] = replaced(attempt.pod.pod, placement.node, "spec", "nodeName")
                use_capacity(core, attempt)  # as a CSI driver would, after creating its volumes
                yield placement
                continue
            pending[uid] = placement, attempt.pod.pod
            for victim in _take_victims(attempt, scheduled):
                made_room = True
                core.pod_changed(victim, None, now_ns)
                free_devices(core, victim)
                evicts[uid] = (*evicts.get(uid, ()), key_of(victim))
                if is_over(victim):  # it had ended, or its replacement exists already
                    continue
                if owner_of_controller(victim) is None:
                    reason = f"it is evicted for {key}"
                    yield Placement(key_of(victim), reason=reason, evicted_for=key, is_gone=True)
                    continue
                # The replacement keeps the name for the report, but needs another uid.
                successor = replaced(successor_of(victim), f"{uid_of(victim)}+", "metadata", "uid")
                evicted_for[uid_of(successor)] = key
                core.pod_changed(None, successor, now_ns)
        retried = _waiting_for_other_pods(pending.values()) if placed else []
        next_ns = core.next_wake_ns()
        # After a preemption, the scheduler itself retries pods when their backoff is over.
        will_retry = made_room and next_ns is not None
        if not (retried or will_retry):
            break
        now_ns = max(next_ns or 0, now_ns + core.config.pod_max_backoff_ns)
        # No watch tells the scheduler of the new bindings, so it would not retry these pods.
        # Deleting and adding them puts them back into its active queue.
        for pod in retried:
            core.pod_changed(pod, None, now_ns)
            core.pod_changed(None, pod, now_ns)
    yield from (waiting for waiting, _ in pending.values())


def _take_victims(attempt: SchedulingAttempt, scheduled: dict[str, Object]) -> Iterator[Object]:
    """Yield the pods that an attempt preempts, and remove them from ``scheduled``."""
    for effect in attempt.effects:
        if isinstance(effect, EvictPod) and effect.pod.uid in scheduled:
            yield scheduled.pop(effect.pod.uid)


def _waiting_for_other_pods(pending: Iterable[tuple[Placement, Object]]) -> list[Object]:
    """Return those pending pods that may fit once other pods have been placed."""
    return [
        pod
        for placement, pod in pending
        if any(reason in placement.reason for reason in _REASONS_ABOUT_OTHER_PODS)
    ]


def _placement_of(
    attempt: SchedulingAttempt, evicts: tuple[str, ...], evicted_for: str
) -> Placement:
    """Return the result of an attempt: the pod's node, or the reason why it has none."""
    key = attempt.pod.key
    if attempt.binding is not None:
        node = attempt.binding.pod.node_name
        return Placement(key, node=node, evicts=evicts, evicted_for=evicted_for)
    # The scheduler writes its reason into the pod's status, unless it has skipped the pod.
    reasons = (effect.message for effect in attempt.effects if isinstance(effect, PatchPodStatus))
    reason = next(reasons, "it is being deleted")
    return Placement(key, reason=reason, evicts=evicts, evicted_for=evicted_for)


def unattempted(core: SchedulerCore, pod: Object) -> str:
    """Return the reason to show for a pending pod that `place` has not yielded."""
    name = pod["spec"].get("schedulerName") or "default-scheduler"
    if name not in core.frameworks:
        return f"its scheduler {name!r} is not simulated: give its configuration with --config"
    gates = [str(gate.get("name")) for gate in pod["spec"].get("schedulingGates") or ()]
    if gates:
        return f"it waits until its scheduling gates are removed: {', '.join(gates)}"
    return "it is being deleted" if is_being_deleted(pod) else "the scheduler has not tried it yet"
