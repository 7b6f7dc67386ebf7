"""The node lifecycle controller, which taints nodes at a limited rate.

Three activities run in parallel: all nodes are checked together every five seconds; taints that
prevent new pods follow the conditions of each node at once; taints that evict pods are added at the
rate that the node's zone allows.
"""

from collections.abc import Callable, Container
from contextlib import suppress
from functools import partial
from math import inf
from typing import ClassVar, Final

from kactors.api.errors import ApiError, NotFound
from kactors.api.meta import get_condition, labels_of, name_of
from kactors.api.objects import Object, replaced
from kactors.api.times import format_time
from kactors.client.errors import ClientError
from kactors.client.events import NORMAL, WARNING
from kactors.client.indexer import BY_NODE, index_by_node
from kactors.client.rest import retry_on_conflict
from kactors.controllers.node_lifecycle.decisions import (
    Disruption,
    EvictionRates,
    Grace,
    NodeHealth,
    RateLimitedQueue,
    ZoneState,
    adding,
    conditions_of_silence,
    disruption,
    no_execute_key,
    observe,
    ready_status,
    removing,
    sends_away,
    taints_of,
    with_no_execute,
    with_no_schedule,
    zone_key,
    zone_state,
)
from kactors.controllers.object_controller import ObjectController, parallelize
from kactors.controllers.pods import is_ready
from kactors.runtime import Event, current_time, move_on_after, open_nursery, sleep
from kactors.runtime.probes import declare, sometimes

Change = Callable[[Object], list[Object] | None]
"""Returns the taints that a node should have; ``None`` if it has them."""

EVICTION_PERIOD: Final = 0.1
"""Seconds between two passes over the nodes whose pods are to go; upstream's constant."""
_PASS_SECONDS: Final = 0.001
"""The least time that a look at all nodes takes. Without it, ten periods would be exactly the grace
period and not exceed it, and a silent node would be noticed one period later than by upstream."""
UPDATE_WORKERS: Final = 8
"""Nodes that are checked concurrently; upstream's ``nodeUpdateWorkerSize``."""
#: Older manifests select nodes by these. Source: ``labelReconcileInfo`` of upstream.
_OLDER_LABELS: Final = (
    ("beta.kubernetes.io/os", "kubernetes.io/os"),
    ("beta.kubernetes.io/arch", "kubernetes.io/arch"),
)
LEASE_NAMESPACE: Final = "kube-node-lease"
EXCLUDED: Final = "node.kubernetes.io/exclude-disruption"
"""The label of nodes that do not count when the state of their zone is judged."""

_ALL_DISRUPTED = "node lifecycle: every zone is fully disrupted"
_ZONE_DISRUPTED = "node lifecycle: a zone is partially disrupted"
_SILENT = "node lifecycle: a node is silent"
declare(_ALL_DISRUPTED, _ZONE_DISRUPTED, _SILENT)


class NodeLifecycleController(ObjectController):
    """Monitors all nodes; see the module.

    Attributes:
        grace: the time after which silent nodes count as lost.
        monitor_period: seconds between two looks at all nodes; upstream's
            ``--node-monitor-period``.
        spared_nodes: the nodes that count as alive without heartbeats.
        zones: the state of each zone.

    Source: kubernetes pkg/controller/nodelifecycle/node_lifecycle_controller.go.
    """

    component: ClassVar[str] = "node-controller"
    workers: ClassVar[int] = 8
    grace: ClassVar[Grace] = Grace()
    rates: ClassVar[EvictionRates] = EvictionRates()
    monitor_period: ClassVar[float] = 5.0
    spared_nodes: ClassVar[Container[str]] = ()

    def setup(self) -> None:
        """Watch nodes, their Leases and their pods."""
        self.nodes = self.reconciles("nodes").lister
        leases = self.observes("leases", _no_keys, LEASE_NAMESPACE)
        self.leases = leases.lister
        self.pods = self.observes("pods", _no_keys, indexes={BY_NODE: index_by_node}).lister

    def _reset(self) -> None:
        """Reset all observations, because those of an earlier term are outdated."""
        self.zones: dict[str, ZoneState] = {}
        self._health: dict[str, NodeHealth] = {}
        self._unmarked: set[str] = set()  # nodes whose pods may still be marked as ready
        self._known: dict[str, Object] = {}
        self._queues: dict[str, RateLimitedQueue] = {}
        self._queued = Event()

    async def _work(self) -> None:
        """Run the workers, the health monitor and the eviction loop."""
        self._reset()
        async with open_nursery() as nursery:
            nursery.start_soon(super()._work, name="workers")
            nursery.start_soon(self._monitor, name="monitor")
            nursery.start_soon(self._send_away, name="send pods away")

    # -- taints that keep new pods away ----------------------------------------------------------

    async def reconcile(self, key: str) -> float | None:
        """Update a node's NoSchedule taints from its conditions, and its deprecated labels."""
        node = self.nodes.get_by_key(key)
        if node is None:
            return None
        older = {
            name: labels_of(node)[new] for name, new in _OLDER_LABELS if new in labels_of(node)
        }
        if not older.items() <= labels_of(node).items():
            node = replaced(node, {**labels_of(node), **older}, "metadata", "labels")
            node = await self.client.resource("nodes").update(node)
        await self._set_taints(node, lambda stored: with_no_schedule(stored, self.now_ns()))
        return None

    async def _set_taints(self, node: Object, change: Change) -> None:
        """Change a node's taints; additions and removals are separate writes.

        Source: ``SwapNodeControllerTaint`` in pkg/controller/util/node/controller_utils.go.
        """
        wanted = change(node)
        if wanted is None:
            return
        for part in (adding, removing):
            if part(taints_of(node), wanted) is not None:
                await retry_on_conflict(partial(self._set_some, name_of(node), change, part))

    async def _set_some(
        self,
        name: str,
        change: Change,
        part: Callable[[list[Object], list[Object]], list[Object] | None],
    ) -> None:
        nodes = self.client.resource("nodes")
        stored = await nodes.get(name)
        wanted = change(stored)
        taints = None if wanted is None else part(taints_of(stored), wanted)
        if taints is not None:
            await nodes.update(replaced(stored, taints, "spec", "taints"))

    # -- the look at all nodes -------------------------------------------------------------------

    async def _monitor(self) -> None:
        """Check the health of all nodes periodically."""
        while True:
            await self._look()
            await sleep(_PASS_SECONDS + self.monitor_period)

    async def _look(self) -> None:
        """Check every node once.

        Source: ``monitorNodeHealth``.
        """
        nodes = list(self.nodes.list())
        present = {name_of(node) for node in nodes}
        for index, node in enumerate(nodes):
            if (name := name_of(node)) not in self._known:
                self._known[name] = node
                self._record_node_event(
                    node, "RegisteredNode", f"Registered Node {name} in Controller"
                )
                nodes[index] = await self._take_over(node)
        for name in [name for name in self._known if name not in present]:
            self._record_node_event(
                self._known.pop(name), "RemovingNode", f"Removing Node {name} from Controller"
            )
        for name in [name for name in self._health if name not in present]:
            self._forget_node(name)
        counts = {zone_key(node): [0, 0] for node in nodes if EXCLUDED not in labels_of(node)}

        async def look_at(node: Object) -> None:
            try:
                now_ready = await self._look_at(node)
            except ApiError, ClientError:
                now_ready = ready_status(node)  # the next check will find it
            if EXCLUDED not in labels_of(node):
                counts[zone_key(node)][now_ready != "True"] += 1

        await parallelize(UPDATE_WORKERS, nodes, look_at)
        await self._handle_disruption(counts)

    def _record_node_event(self, node: Object, reason: str, change: str) -> None:
        self.recorder.event(node, NORMAL, reason, f"Node {name_of(node)} event: {change}")

    async def _look_at(self, node: Object) -> str:
        """Check one node; return its updated ready status."""
        name, now = name_of(node), current_time()
        if name in self.spared_nodes:
            return ready_status(node)
        lease = self.leases.get(name, LEASE_NAMESPACE)
        health = self._health[name] = observe(self._health.get(name), node, lease, now)
        before = ready_status(node)
        is_doubted = before != "Unknown" and health.silent_at(now, self.grace)
        if is_doubted and self.has_feature("NodeControllerLeaseCircuitBreaker"):
            # It may be the cache of Leases that is behind, not the node.
            with suppress(NotFound):
                lease = await self.client.resource("leases").get(name, LEASE_NAMESPACE)
                health = self._health[name] = observe(health, node, lease, now)
        if health.silent_at(now, self.grace):
            conditions = conditions_of_silence(node, self.now_ns())
            if conditions is not None:
                sometimes(_SILENT)
                updated = replaced(node, conditions, "status", "conditions")
                node = await self.client.resource("nodes").update_status(updated)
        after = ready_status(node)
        if after == "True":
            self._unmarked.discard(name)
            await self._mark_reachable(node)
            return after
        if get_condition(node, "Ready") is None:
            return after  # a new node has time to send its first status
        await self._unreachable(node)
        if before == "True":
            message = f"Node {name} status is now: NodeNotReady"
            self.recorder.event(node, NORMAL, "NodeNotReady", message)
            self._unmarked.add(name)
        if name in self._unmarked and await self._mark_pods_not_ready(name):
            self._unmarked.discard(name)
        return after

    async def _take_over(self, node: Object) -> Object:
        """Begin to monitor a node that was not seen in this term; return the updated node.

        The taints of unreachable nodes are removed and added again at the rate that the zone
        allows. So after a change of leaders pods are evicted later, as by upstream.
        """
        if not sends_away(node):
            return node
        await self._try_reachable(node)
        taints = with_no_execute(node, None, self.now_ns())
        return node if taints is None else replaced(node, taints, "spec", "taints")

    async def _mark_reachable(self, node: Object) -> None:
        name = name_of(node)
        for queue in self._queues.values():
            queue.remove(name)
        await self._set_taints(node, lambda stored: with_no_execute(stored, None, self.now_ns()))

    async def _try_reachable(self, node: Object) -> None:
        with suppress(ApiError, ClientError):  # until the next look
            await self._mark_reachable(node)

    async def _unreachable(self, node: Object) -> None:
        """Queue the node for a NoExecute taint; if it has one for another reason, replace that.

        Source: ``processTaintBaseEviction``.
        """
        if self._with_eviction_taint(node) is None:
            return
        if sends_away(node):
            await self._set_taints(node, self._with_eviction_taint)
            return
        zone = zone_key(node)
        queue = self._queues.setdefault(zone, RateLimitedQueue(self._eviction_rate_of(zone, 0)))
        if queue.add(name_of(node)):
            self._wake_tainter()  # as upstream's, it does not wait for the new state of the zone

    def _with_eviction_taint(self, node: Object) -> list[Object] | None:
        return with_no_execute(node, no_execute_key(ready_status(node)), self.now_ns())

    def _forget_node(self, name: str) -> None:
        del self._health[name]
        self._unmarked.discard(name)
        for queue in self._queues.values():
            queue.remove(name)

    def _pods_on(self, name: str) -> tuple[Object, ...]:
        return self.pods.indexer.by_index(BY_NODE, name)

    async def _mark_pods_not_ready(self, name: str) -> bool:
        """Set the condition Ready of the node's pods to False; return whether that succeeded.

        The order is random, as in upstream, which iterates over a Go map.

        Source: ``MarkPodsNotReady`` in pkg/controller/util/node/controller_utils.go.
        """
        pods, all_marked = self.client.resource("pods"), True
        node_pods = self._pods_on(name)
        for pod in self.random("order of pods", name).sample(node_pods, len(node_pods)):
            if not is_ready(pod):
                continue
            now = format_time(self.now_ns())
            conditions = [
                {**condition, "status": "False", "lastTransitionTime": now}
                if condition.get("type") == "Ready"
                else condition
                for condition in pod["status"]["conditions"]
            ]
            try:
                await pods.update_status(replaced(pod, conditions, "status", "conditions"))
            except NotFound:
                continue
            except ApiError:
                all_marked = False  # the next look will find it
            self.recorder.event(pod, WARNING, "NodeNotReady", "Node is not ready")
        return all_marked

    # -- zones -----------------------------------------------------------------------------------

    def _eviction_rate_of(self, zone: str, nodes: int) -> float:
        state = self.zones.get(zone, ZoneState.NORMAL)
        if disruption({}, self.zones) is Disruption.ENTERED:
            return 0.0
        return self.rates.of_zone(state, nodes)

    async def _handle_disruption(self, counts: dict[str, list[int]]) -> None:
        """Set the eviction rates according to the states of the zones.

        Source: ``handleDisruption``.
        """
        before = self.zones
        self.zones = {
            zone: zone_state(ready, unready, self.rates)
            for zone, (ready, unready) in counts.items()
        }
        sometimes(_ZONE_DISRUPTED, ZoneState.PARTIAL_DISRUPTION in self.zones.values())
        now = current_time()
        change = disruption(before, self.zones)
        if change in {Disruption.ENTERED, Disruption.CONTINUES}:
            sometimes(_ALL_DISRUPTED)
            await parallelize(UPDATE_WORKERS, self.nodes.list(), self._try_reachable)
        elif change is Disruption.LEFT:
            self._health = {name: health.reset(now) for name, health in self._health.items()}
        for zone, numbers in counts.items():
            queue = self._queues.setdefault(zone, RateLimitedQueue(self.rates.normal))
            queue.set_rate(self._eviction_rate_of(zone, sum(numbers)), now)
        self._wake_tainter()

    def _wake_tainter(self) -> None:
        queued, self._queued = self._queued, Event()
        queued.set()

    # -- taints that send pods away --------------------------------------------------------------

    async def _send_away(self) -> None:
        """Taint the queued nodes, at the rate of each zone.

        Source: ``doNoExecuteTaintingPass``.
        """
        began = current_time()
        while True:
            await sleep(EVICTION_PERIOD - (current_time() - began) % EVICTION_PERIOD)
            queued = self._queued
            for queue in list(self._queues.values()):
                while (name := queue.take(current_time())) is not None:
                    await self._taint(queue, name)
            next_at = min((queue.next_at() for queue in self._queues.values()), default=inf)
            with move_on_after(max(0.0, next_at - current_time())):
                await queued.wait()

    async def _taint(self, queue: RateLimitedQueue, name: str) -> None:
        """Taint one node, if it is still not ready."""
        node = self.nodes.get(name)
        try:
            if node is not None:
                await self._set_taints(node, self._with_eviction_taint)
        except NotFound:
            queue.remove(name)
        except ApiError, ClientError:
            queue.retry(name)
        else:
            queue.remove(name)  # should the taint get lost, it comes back in turn


def _no_keys(_: Object) -> tuple[str, ...]:
    return ()
