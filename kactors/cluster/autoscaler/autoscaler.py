"""The cluster autoscaler: adds nodes for unschedulable pods, and removes underused ones.

Every ten seconds the leading replica checks the cluster. If pods fit on no node, not even on one
that is being created, it enlarges a node group. If the pods of a node could run elsewhere for ten
minutes, it drains and deletes the node. A group whose new nodes do not appear is not enlarged for a
while.

Source: kubernetes autoscaler cluster-autoscaler/core/static_autoscaler.go (RunOnce).
"""

from collections.abc import Callable, Sequence, Set
from contextlib import suppress
from functools import partial
from typing import Final

import attrs

from kactors.actors import Actor, Address
from kactors.api.errors import ApiError, NotFound
from kactors.api.meta import (
    annotations_of,
    creation_time_of,
    get_condition,
    is_being_deleted,
    is_true,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.placement import TO_BE_DELETED
from kactors.api.pods import is_terminal
from kactors.client.config import ClientConfig
from kactors.client.errors import ClientError
from kactors.client.events import NORMAL, EventRecorder
from kactors.client.informer import SharedInformerFactory
from kactors.client.leader_election import LeaderElectionConfig, LeaderElector
from kactors.client.rest import Client, retry_on_conflict
from kactors.cloud.messages import CloudCallFailed, NodeGroup
from kactors.cloud.provider import CloudProvider
from kactors.cluster.autoscaler.drainability import (
    DrainContext,
    budgets_of,
    is_daemon_pod,
    pods_to_move,
)
from kactors.cluster.autoscaler.scaling import (
    ClusterModel,
    GroupBackoff,
    best_growth,
    removable,
    template_node,
)
from kactors.runtime import Nursery, current_time, open_nursery, sleep

#: The kinds that the scheduler's filters read besides nodes and pods.
_OTHERS: Final = {
    "PersistentVolume": "persistentvolumes",
    "PersistentVolumeClaim": "persistentvolumeclaims",
    "StorageClass": "storageclasses",
    "Namespace": "namespaces",
}
#: The controllers of pods.
_OWNERS: Final = {
    "DaemonSet": "daemonsets",
    "Job": "jobs",
    "ReplicaSet": "replicasets",
    "ReplicationController": "replicationcontrollers",
    "StatefulSet": "statefulsets",
}
#: A drain may take this much longer than the grace period of its pods.
_HEADROOM_SECONDS: Final = 30.0
#: The pause after a node is tainted, and between two looks at its pods.
_DRAIN_STEP_SECONDS: Final = 5.0
_EVICTION_SECONDS: Final = 120.0
_EVICT_DAEMON: Final = "cluster-autoscaler.kubernetes.io/enable-ds-eviction"
_SECOND: Final = 10**9
EXPENDABLE_PRIORITY: Final = -10
"""Pods below make no group grow, and keep no node."""
AFTER_FAILURE_SECONDS: Final = 180.0
UNREADY_NODES_MAX: Final = 3
UNREADY_SHARE_MAX: Final = 0.45
"""The autoscaler stops if more nodes, and a larger share of them, are unready."""


@attrs.frozen(kw_only=True)
class AutoscalerConfig:
    """The configuration of a cluster autoscaler; times in seconds, defaults are upstream's.

    Attributes:
        client: how to reach the apiservers.
        api: address of the cloud's API.
        election: the Lease for leader election.
        scan_seconds: the interval between two checks of the cluster.
        utilization: nodes that are used more than this stay.
        unneeded_seconds: the time for which a node must be unneeded before it is removed.
        unready_seconds: the same for a node that is not ready, as when its kubelet is silent.
        after_growth_seconds: the time after a growth during which no node is removed.
        provision_seconds: a group whose new nodes take longer has failed.
        drain_seconds: the longest grace period in a drain, which fails soon after that time.
    """

    client: ClientConfig
    api: Address
    election: LeaderElectionConfig = attrs.field(
        factory=lambda: LeaderElectionConfig(name="cluster-autoscaler")
    )
    scan_seconds: float = 10.0
    utilization: float = 0.5
    unneeded_seconds: float = 600.0
    unready_seconds: float = 1200.0
    after_growth_seconds: float = 600.0
    provision_seconds: float = 900.0
    drain_seconds: float = 600.0


class ClusterAutoscaler(Actor):
    """One replica of the cluster autoscaler; the leader acts.

    Attributes:
        leading: whether it decides.
        backoff: groups that have failed.
    """

    def __init__(self, config: AutoscalerConfig) -> None:
        self.leading = False
        self.backoff = GroupBackoff()
        self._config = config
        self._requested: dict[str, float] = {}  # instances that are on their way, and since when
        self._unneeded: dict[str, float] = {}
        self._grown_at = -1.0e9
        self._paused_until = 0.0  # after a node could not be removed
        self._is_removing = False

    async def on_start(self) -> None:
        """Start the leader election."""
        self._client = client = Client.connect(self, self._config.client)
        self._provider = CloudProvider(self, self._config.api)
        self._recorder = EventRecorder(client, "cluster-autoscaler")
        informers = SharedInformerFactory(client, self.start_soon)
        self._pods = informers.informer("pods").indexer
        self._nodes = informers.informer("nodes").indexer
        self._budgets = informers.informer("poddisruptionbudgets").indexer
        self._owners = {kind: informers.informer(name).lister for kind, name in _OWNERS.items()}
        self._others = {kind: informers.informer(name).indexer for kind, name in _OTHERS.items()}
        identity = f"{self.host.name}_{self.host.incarnation}.{self.life.number}"
        elector = LeaderElector(client, self._config.election, identity)
        self.start_soon(self._recorder.run, name="events")
        self.start_soon(self._run, informers, elector, name="election")

    async def _run(self, informers: SharedInformerFactory, elector: LeaderElector) -> None:
        """Wait for the caches, then stand for election again and again."""
        await informers.wait_for_cache_sync()
        while True:
            await elector.run(self._lead)

    async def _lead(self) -> None:
        """Scale the cluster periodically while leading."""
        self.leading = True
        self._is_removing, self._unneeded = False, {}  # another replica may have led meanwhile
        try:
            async with open_nursery() as removals:
                for node in filter(_is_to_be_deleted, self._nodes.list()):
                    removals.start_soon(self._give_back, name_of(node))
                while True:
                    with suppress(ApiError, ClientError):  # the next look finds what is left to do
                        await self._scale_once(removals)
                    await sleep(self._config.scan_seconds)
        finally:
            self.leading = False

    # -- the cluster ---------------------------------------------------------------------

    def _pods_of(self, node: str) -> list[Object]:
        return [pod for pod in self._counted_pods() if field(pod, "spec", "nodeName") == node]

    def _counted_pods(self) -> list[Object]:
        """Return the pods that matter for scaling: not ended, and above the priority cutoff."""
        return [
            pod
            for pod in self._pods.list()
            if not is_terminal(pod) and (field(pod, "spec", "priority") or 0) >= EXPENDABLE_PRIORITY
        ]

    def _build_cluster_model(
        self, coming: Sequence[Object] = (), placed: Sequence[tuple[Object, str]] = ()
    ) -> ClusterModel:
        replaced = {name_of(node) for node in coming}
        nodes = [
            node
            for node in self._nodes.list()
            if not _is_to_be_deleted(node) and name_of(node) not in replaced
        ]
        others = {kind: indexer.list() for kind, indexer in self._others.items()}
        pods = [  # a node that is coming gets its daemons from the model
            pod
            for pod in self._counted_pods()
            if not (pod["spec"].get("nodeName") in replaced and is_daemon_pod(pod))
        ]
        model = ClusterModel(nodes, pods, others, self._owners["DaemonSet"].list())
        for node in coming:
            model.add_node(node)
        for pod, name in placed:
            model.put(pod, name)
        return model

    async def _scale_once(self, removals: Nursery) -> None:
        was_removing = self._is_removing  # then the sizes of the groups may be outdated
        groups = await self._provider.node_groups()
        coming = await self._starting_nodes(groups)
        if not self._is_healthy():
            self._unneeded.clear()
            return
        waiting = [pod for pod in self._counted_pods() if _is_unschedulable(pod)]
        if waiting:
            model = self._build_cluster_model(coming)
            places = [(pod, model.place(pod)) for pod in waiting]
            placed = [(pod, name) for pod, name in places if name]
            left = [pod for pod, name in places if not name]
            new_model = partial(self._build_cluster_model, coming, placed)
            if left and await self._grow(groups, left, new_model):
                return
        due = self._node_to_remove(groups, {name_of(node) for node in coming})
        if due is not None and not was_removing:
            self._is_removing = True
            removals.start_soon(self._remove, due)

    def _is_healthy(self) -> bool:
        """Return whether few enough nodes have failed to continue scaling."""
        nodes = self._nodes.list()
        failed = sum(not is_true(node, "Ready") and not self._is_starting(node) for node in nodes)
        return failed <= UNREADY_NODES_MAX or failed <= UNREADY_SHARE_MAX * len(nodes)

    def _is_starting(self, node: Object) -> bool:
        return (
            creation_time_of(node) + self._config.provision_seconds * _SECOND
            > self.host.clock.wall_ns()
        )

    async def _starting_nodes(self, groups: Sequence[NodeGroup]) -> list[Object]:
        """Return the expected Nodes of instances that are starting.

        Machines that did not become nodes in time are deleted, down to the group's minimum size,
        and the group is not enlarged for a while.
        """
        now, coming = current_time(), []
        nodes = {name_of(node): node for node in self._nodes.list()}
        for group in groups:
            late = []
            for name in group.instances:
                node = nodes.get(name)
                if node is not None and (is_true(node, "Ready") or not self._is_starting(node)):
                    self._requested.pop(name, None)
                elif now - self._requested.setdefault(name, now) < self._config.provision_seconds:
                    coming.append(template_node(group, name))
                elif node is None:
                    late.append(name)
            if late:
                if not self.backoff.holds(group.name, now):
                    self.backoff.fail(group.name, now)
                spare = len(group.instances) - group.least
                if spare > 0:
                    await self._provider.delete_instances(tuple(late[:spare]))
        there = {name for group in groups for name in group.instances}
        self._requested = {name: at for name, at in self._requested.items() if name in there}
        return coming

    # -- growing -------------------------------------------------------------------------

    async def _grow(
        self, groups: Sequence[NodeGroup], pods: list[Object], new_model: Callable[[], ClusterModel]
    ) -> bool:
        """Enlarge the best group for unschedulable pods; return whether one was enlarged."""
        now = current_time()
        able = [
            group
            for group in groups
            if len(group.instances) < group.most and not self.backoff.holds(group.name, now)
        ]
        growth = best_growth(new_model, able, pods)
        if growth is None:
            return False
        group, before = growth.group, len(growth.group.instances)
        try:
            await self._provider.grow(group.name, growth.count)
        except CloudCallFailed:
            self.backoff.fail(group.name, now)
            return False
        self._grown_at = now
        after = before + growth.count
        message = (
            f"pod triggered scale-up: [{{{group.name} {before}->{after} (max: {group.most})}}]"
        )
        for pod in pods:
            if uid_of(pod) in growth.pods:
                self._recorder.event(pod, NORMAL, "TriggeredScaleUp", message)
        return True

    # -- shrinking -----------------------------------------------------------------------

    def _drain_context(self) -> DrainContext:
        def find_owner(kind: str, namespace: str, name: str) -> Object | None:
            return self._owners[kind].get(name, namespace)

        return DrainContext(self.host.clock.wall_ns(), budgets_of(self._budgets.list()), find_owner)

    def _node_to_remove(self, groups: Sequence[NodeGroup], coming: Set[str]) -> Object | None:
        """Return a node that was unneeded, or unready, for long enough."""
        config, now = self._config, current_time()
        nodes = {name_of(node): node for node in self._nodes.list() if not _is_to_be_deleted(node)}
        spare = {group.name: len(group.instances) - group.least for group in groups}
        group_of = {name: group.name for group in groups for name in group.instances}
        candidates = [
            node
            for name, node in sorted(nodes.items())
            if spare.get(group_of.get(name, ""), 0) > 0 and name not in coming
        ]
        takes_pods = [name for name, node in nodes.items() if is_true(node, "Ready")]
        unneeded = removable(
            self._build_cluster_model,
            candidates,
            self._pods_of,
            takes_pods,
            config.utilization,
            self._drain_context(),
        )
        self._unneeded = {name: self._unneeded.get(name, now) for name in unneeded}
        if now - self._grown_at < config.after_growth_seconds or now < self._paused_until:
            return None
        for name, since in self._unneeded.items():
            ready = is_true(nodes[name], "Ready")
            if now - since < (config.unneeded_seconds if ready else config.unready_seconds):
                continue
            if not pods_to_move(self._pods_of(name), self._drain_context()).awaited:
                return nodes[name]
        return None

    async def _remove(self, node: Object) -> None:
        """Drain a node and delete its instance; if that fails, make it schedulable again."""
        name, is_gone = name_of(node), False
        with suppress(ApiError, ClientError):
            await retry_on_conflict(partial(self._set_deletion_taint, name, there=True))
            await sleep(_DRAIN_STEP_SECONDS)  # pods may have been on their way to the node
            if await self._drain(name):
                await self._provider.delete_instances((name,))
                is_gone = True
        if is_gone:
            self._recorder.event(node, NORMAL, "ScaleDown", "node removed by cluster autoscaler")
        else:
            self._paused_until = current_time() + AFTER_FAILURE_SECONDS
            await self._give_back(name)
        self._is_removing = False

    async def _give_back(self, node: str) -> None:
        while True:
            with suppress(ApiError, ClientError):
                with suppress(NotFound):
                    await self._set_deletion_taint(node, there=False)
                return
            await sleep(self._config.scan_seconds)

    async def _drain(self, node: str) -> bool:
        """Evict the pods that a node has now; return whether they have ended in time."""
        move = pods_to_move(self._pods_of(node), self._drain_context())
        if move.obstacle or move.awaited:
            return False
        by_default = "true" if move.evicted else "false"
        for pod in move.daemons:  # which are not waited for
            if annotations_of(pod).get(_EVICT_DAEMON, by_default) == "true":
                await self._evict_pod(pod)
        leaving = {uid_of(pod) for pod in move.evicted}
        began = evicted_at = current_time()
        while left := [pod for pod in self._pods_of(node) if uid_of(pod) in leaving]:
            if running := [pod for pod in left if not is_being_deleted(pod)]:
                if (evicted_at := current_time()) - began >= _EVICTION_SECONDS:
                    return False
                for pod in running:
                    await self._evict_pod(pod)
            elif current_time() - evicted_at >= self._config.drain_seconds + _HEADROOM_SECONDS:
                return False
            await sleep(_DRAIN_STEP_SECONDS)
        return True

    async def _evict_pod(self, pod: Object) -> None:
        grace = field(pod, "spec", "terminationGracePeriodSeconds", default=30)
        options = {"gracePeriodSeconds": int(min(grace, self._config.drain_seconds))}
        with suppress(ApiError, ClientError):  # gone, or its budget does not allow it yet
            await self._client.resource("pods").evict(
                name_of(pod), namespace_of(pod), options=options
            )

    async def _set_deletion_taint(self, name: str, *, there: bool) -> None:
        nodes = self._client.resource("nodes")
        node = await nodes.get(name)
        taints = [
            taint
            for taint in field(node, "spec", "taints", default=()) or ()
            if taint["key"] != TO_BE_DELETED
        ]
        if there:
            taints.append({"key": TO_BE_DELETED, "effect": "NoSchedule"})
        if there != _is_to_be_deleted(node):
            spec = {**node["spec"], "taints": taints, "unschedulable": there}
            await nodes.update({**node, "spec": spec})


def _is_to_be_deleted(node: Object) -> bool:
    taints = field(node, "spec", "taints", default=()) or ()
    return any(taint["key"] == TO_BE_DELETED for taint in taints)


def _is_unschedulable(pod: Object) -> bool:
    node = field(pod, "spec", "nodeName") or field(pod, "status", "nominatedNodeName")
    if node or is_being_deleted(pod):
        return False
    condition = get_condition(pod, "PodScheduled") or {}
    return condition.get("status") == "False" and condition.get("reason") == "Unschedulable"
