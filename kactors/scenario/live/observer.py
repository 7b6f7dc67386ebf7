"""The state of a live cluster for oracles: stored objects and components.

`LiveTruth` has the interface of `kactors.scenario.runner.ground_truth.GroundTruth`. Watches of the
apiservers update it; other threads may read it.
"""

from collections.abc import Callable, Collection
from functools import partial
from math import inf
from typing import Any, Final

import attrs

from kactors.actors.errors import RequestError
from kactors.actors.requester import HostRequester
from kactors.api.kubelet_requests import GetUsage
from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformerFactory
from kactors.cluster.live.events import Seen
from kactors.cluster.observer import RunningContainer
from kactors.runtime import open_nursery
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.runner.ground_truth import SIGNS_OF_LIFE, Change, Name, StoredObjects
from kactors.transport.envelope import Address

_SYSTEM: Final = "kube-system"
_SCHEDULER: Final = "kube-scheduler"
_CONTROLLERS: Final = "kube-controller-manager"
_ASK_SECONDS: Final = 1.0

#: The resources that goals and oracles read, whatever the scenario names.
_RESOURCES: Final = (
    "configmaps", "cronjobs", "daemonsets", "deployments", "endpointslices", "jobs", "leases",
    "namespaces", "nodes", "persistentvolumeclaims", "pods", "replicasets", "services",
    "statefulsets",
)  # fmt: skip


class LiveTruth(StoredObjects):
    """Watches all objects; see the module.

    Args:
        now_ns: returns the time of the run.
    """

    def __init__(self, now_ns: Callable[[], int]) -> None:
        super().__init__(_RESOURCES, now_ns)

    def objects(self, resource: str) -> dict[Name, Object]:
        """Return the present objects of a resource. Raises: `KeyError`."""
        return self._objects[resource].copy()

    def resources(self) -> tuple[Resource, ...]:
        """Return all watched resources."""
        return tuple(resource for resource in REGISTRY if resource.plural in self._objects)

    async def follow(self, informers: SharedInformerFactory, named: Collection[str] = ()) -> None:
        """Start to watch the usual resources and the named ones; return when they were read."""
        for resource in dict.fromkeys((*_RESOURCES, *named)):
            self._objects[resource], self._changed[resource] = {}, 0
            put = partial(self._record_change, resource)
            changed, gone = partial(self._on_updated, resource), partial(put, is_deleted=True)
            informers.informer(resource).add_handler(
                ResourceEventHandlerFuncs(add=put, update=changed, delete=gone)
            )
        await informers.wait_for_cache_sync()

    def _on_updated(self, resource: str, old: Object, new: Object) -> None:
        if old is not new:  # a new list repeats objects that nobody has written
            self._record_change(resource, new)

    def _record_change(self, resource: str, obj: Object, *, is_deleted: bool = False) -> None:
        name = namespace_of(obj), name_of(obj)
        before, after = self._objects[resource].get(name), None if is_deleted else obj
        if after is None:
            self._objects[resource].pop(name, None)
        else:  # replaced in one step, so that a goal in another thread never misses it
            self._objects[resource][name] = after
        revision = int(obj["metadata"].get("resourceVersion") or 0)
        self.revision = max(self.revision, revision)
        self._changed[resource] += 1
        self.writes += resource not in SIGNS_OF_LIFE
        change = Change(revision, self._now_ns(), resource, *name, before, after)
        for listener in self.on_change:
            listener(change)


@attrs.define
class LiveObserver:
    """The present components; see `kactors.cluster.observer.Observer`.

    Attributes:
        truth: the stored objects.
        now_ns: reads a clock that never jumps.
        is_up: returns whether a host is not kept down.
        seen: the latest known health.
        on_made: never called: actors of other processes cannot be seen.
    """

    truth: LiveTruth
    now_ns: Callable[[], int]
    is_up: Callable[[str], bool]
    seen: Seen = attrs.field(factory=Seen)
    on_made: list[Any] = attrs.field(factory=list)
    _running: dict[str, list[RunningContainer]] = attrs.field(factory=dict)
    _renewed: dict[str, tuple[str, float]] = attrs.field(factory=dict)

    def of_kind(self, kind: type) -> list[Any]:
        """Return an empty list, because actors in other processes are not accessible."""
        del kind
        return []

    def informers(self) -> list[Any]:
        """Return an empty list; see `of_kind`."""
        return []

    def proxy_tables(self) -> dict[str, Any]:
        """Return an empty dictionary; see `of_kind`."""
        return {}

    def apiservers(self) -> list[str]:
        """Return the masters whose apiserver serves."""
        return list(self.seen.apiservers)

    def etcd_leader(self) -> str | None:
        """Return the master with the etcd leader."""
        leader = self.seen.etcd_leader
        return leader if leader and self.is_up(leader) else None

    def scheduler_leader(self) -> str | None:
        """Return the host of the active scheduler, according to its Lease."""
        return self._holder(_SCHEDULER)

    def controller_manager_leader(self) -> str | None:
        """Return the host of the active controller manager, according to its Lease."""
        return self._holder(_CONTROLLERS)

    def _holder(self, name: str) -> str | None:
        """Return the holder of a Lease, unless the Lease has expired or its holder was killed.

        The time is measured by this process's own clock, because the holder's clock may differ.
        """
        lease = self.truth.get("leases", _SYSTEM, name) or {}
        holder, renewed = field(lease, "spec", "holderIdentity"), field(lease, "spec", "renewTime")
        if not holder or not renewed:
            return None
        now_ns = self.now_ns()
        if self._renewed.get(name, ("", 0))[0] != renewed:
            self._renewed[name] = (renewed, now_ns)
        lasts = field(lease, "spec", "leaseDurationSeconds", default=15) * NANOSECONDS
        host = str(holder).partition("/")[0].partition("_")[0]
        return host if now_ns <= self._renewed[name][1] + lasts else None

    def forget(self, host: str) -> None:
        """Record that a host was killed: it runs no containers, and leads only after a renewal."""
        self._running.pop(host, None)
        for name in (_SCHEDULER, _CONTROLLERS):
            if self._holder(name) == host:
                self._renewed[name] = (self._renewed[name][0], -inf)

    def running(self) -> list[RunningContainer]:
        """Return the containers that were running at the last update."""
        # Trio's thread changes the dictionary meanwhile.
        return [container for of_node in self._running.copy().values() for container in of_node]

    async def look(self, requester: HostRequester, nodes: tuple[str, ...]) -> None:
        """Query the running containers of every node; without an answer, keep the last result."""
        # The containers of a pod that was deleted by force run on until their kubelet knows it.
        pods = {known.pod_uid: (known.namespace, known.pod) for known in self.running()}
        pods |= {uid_of(pod): name for name, pod in self.truth.objects("pods").items()}

        async def ask(node: str) -> None:
            kubelet = Address(node, "kubelet")
            try:
                usage = await requester.request(kubelet, GetUsage(), timeout=_ASK_SECONDS)
            except RequestError:
                return
            if not self.is_up(node):  # it was killed while the answer was on its way
                return
            self._running[node] = [
                RunningContainer(
                    node,
                    *pods[container.pod_uid],
                    container.pod_uid,
                    container.container,
                    "",
                    "",
                    0,
                    "",
                )
                for container in usage.containers
                if container.pod_uid in pods
            ]

        async with open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(ask, node)
