"""A scheduler with the state of a dumped cluster.

This uses `kactors.scheduler`, with its queue, preemption and messages. Pods that it evicts are
deleted at once, and those with a controller are created again.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Final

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
from kactors.whatif.budgets import is_over
from kactors.whatif.storage import free_devices, use_capacity

if TYPE_CHECKING:
    from kactors.whatif.cluster import DumpedCluster

SchedulerFactory = Callable[..., SchedulerCore]

#: Maximum rounds in which unschedulable pods are retried after others were placed.
_ROUNDS_MAX: Final = 10
#: Reasons that another pod's place can remove.
_OF_OTHER_PODS: Final = ("pod affinity rules", "topology spread constraints")


@attrs.frozen
class Placement:
    """The placement of one pod.

    Attributes:
        pod: as ``namespace/name``.
        node: empty if it stays pending.
        reason: why it stays pending, in the scheduler's words.
        evicts: pods that are evicted to make room for it.
        evicted_for: the pod for which it was evicted before, if it was.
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
        assumptions: completes the pods of the dump.

    Raises:
        BadDump: a node or a pod has a quantity or a time that is none.
    """
    if config is not None and config.extenders:
        config = attrs.evolve(config, extenders=())
    core = SchedulerCore(config, registry=registry, seed=seed)
    for kind in ClusterView.KINDS:
        for obj in dump.of(kind):
            core.object_changed(kind, None, obj)
    assumptions = assumptions or Assumptions(dump)
    assumptions.schedules_groups = any(profile.gangs for profile in core.frameworks.values())
    latest: Object = {}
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
        raise BadDump(f"{description} of the dump cannot be used: {problem}") from problem
    return core


def scheduler_factory(cluster: "DumpedCluster") -> SchedulerFactory:
    """Return `scheduler_of` with the configuration, the plugins and the seed of a cluster."""
    return partial(
        scheduler_of, config=cluster.config, registry=cluster.registry, seed=cluster.seed
    )


def released(pod: Object) -> Object:
    """Return a pod as its replacement would be created: without node and status."""
    spec = {key: value for key, value in pod["spec"].items() if key != "nodeName"}
    status = pod.get("status") or {}
    new_status = {key: status[key] for key in ("resourceClaimStatuses",) if key in status}
    metadata = {key: value for key, value in pod["metadata"].items() if key != "deletionTimestamp"}
    return {**pod, "metadata": metadata, "spec": spec, "status": {"phase": "Pending", **new_status}}


def successor_of(pod: Object) -> Object:
    """Return the replacement of an evicted pod, whose new ephemeral volumes may be on any node."""
    volumes = [one for one in pod["spec"].get("volumes") or () if one.get("ephemeral") is None]
    return replaced(released(pod), volumes, "spec", "volumes")


def place(core: SchedulerCore, there: dict[str, Object]) -> Iterator[Placement]:
    """Yield the placement of every queued pod.

    An evicted pod is yielded again with its new node, or without one if no controller creates it
    again.

    Args:
        core: the result of `scheduler_of`.
        there: the scheduled pods by uid, to find preempted ones; it is kept up to date.
    """
    now_ns = 0
    evicts: dict[str, tuple[str, ...]] = {}
    evicted_for: dict[str, str] = {}
    pending: dict[str, tuple[Placement, Object]] = {}
    for _ in range(_ROUNDS_MAX):
        made_room = placed = False
        while (attempt := core.schedule_one(now_ns)) is not None:
            uid, key = attempt.pod.uid, attempt.pod.key
            placement = _placement_of(attempt, evicts.get(uid, ()), evicted_for.get(uid, ""))
            if placement.node:
                placed = True
                pending.pop(uid, None)
                there[uid] = replaced(attempt.pod.pod, placement.node, "spec", "nodeName")
                use_capacity(core, attempt)
                yield placement
                continue
            pending[uid] = placement, attempt.pod.pod
            victims = [effect.pod.uid for effect in attempt.effects if isinstance(effect, EvictPod)]
            for victim in (there.pop(victim) for victim in victims if victim in there):
                made_room = True
                core.pod_changed(victim, None, now_ns)
                free_devices(core, victim)
                evicts[uid] = (*evicts.get(uid, ()), key_of(victim))
                if is_over(victim):
                    continue
                if owner_of_controller(victim) is None:
                    reason = f"it is evicted for {key}"
                    yield Placement(key_of(victim), reason=reason, evicted_for=key, is_gone=True)
                    continue
                successor = replaced(successor_of(victim), f"{uid_of(victim)}+", "metadata", "uid")
                evicted_for[uid_of(successor)] = key
                core.pod_changed(None, successor, now_ns)
        again = [
            pod
            for waiting, pod in pending.values()
            if placed and any(reason in waiting.reason for reason in _OF_OTHER_PODS)
        ]
        next_ns = core.next_wake_ns()
        if not again and (not made_room or next_ns is None):
            break
        now_ns = max(next_ns or 0, now_ns + core.config.pod_max_backoff_ns)
        for pod in again:
            core.pod_changed(pod, None, now_ns)
            core.pod_changed(None, pod, now_ns)
    yield from (waiting for waiting, _ in pending.values())


def _placement_of(
    attempt: SchedulingAttempt, evicts: tuple[str, ...], evicted_for: str
) -> Placement:
    if attempt.binding is not None:
        return Placement(attempt.pod.key, attempt.binding.pod.node_name, "", evicts, evicted_for)
    reasons = (effect.message for effect in attempt.effects if isinstance(effect, PatchPodStatus))
    return Placement(attempt.pod.key, "", next(reasons, "it is being deleted"), evicts, evicted_for)


def unattempted(core: SchedulerCore, pod: Object) -> str:
    """Return why a scheduler would not try to schedule a pod; empty if it would."""
    name = pod["spec"].get("schedulerName") or "default-scheduler"
    if name not in core.frameworks:
        return f"its scheduler {name!r} is not simulated: give its configuration with --config"
    gates = [str(gate.get("name")) for gate in pod["spec"].get("schedulingGates") or ()]
    if gates:
        return f"it waits until its scheduling gates are removed: {', '.join(gates)}"
    return "it is being deleted" if is_being_deleted(pod) else "the scheduler has not tried it yet"
