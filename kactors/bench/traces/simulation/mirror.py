"""Writes the nodes and pods of a trace to an API server, where another scheduler finds them."""

import re
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.meta import key_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.times import format_time
from kactors.bench.errors import WorkloadRefused
from kactors.bench.meters.adapting import OPEN_QUEUE, VOLCANO, VOLCANO_QUEUE, PodAdapter
from kactors.bench.traces.events import valid_name
from kactors.bench.workloads import making
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import MERGE_PATCH, GroupVersionResource
from kactors.client.rest import Client
from kactors.runtime import current_time_ns, sleep

POD_PREFIX: Final = "pod-"
#: Each kind reaches a scheduler through a watch of its own. After this time in seconds it has seen
#: an object, so that a pod cannot overtake its node.
_WATCH_SECONDS: Final = 0.002
_DNS_LABEL: Final = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_NODE_NAME: Final = re.compile(r"(?=.{1,63}$)[a-z0-9]+([.-][a-z0-9]+)*")
_READY: Final = ({"type": "Ready", "status": "True"},)


class Mirror:
    """A player's `Cluster`, which queues the changes until `flush` writes them in order.

    Args:
        set_clocks: sets the wall clocks of the cluster to the time of the trace, and returns it.

    Attributes:
        nodes: the names of the nodes in the trace, by their names in the API.
        waiting: the names in the trace of the pods without a node, by the player's UIDs.
        before_next_pod: called once, when the scheduler has seen all that precedes the next pod.
    """

    def __init__(self, client: Client, adapter: PodAdapter, set_clocks: Callable[[], int]) -> None:
        self.nodes: dict[str, str] = {}
        self.waiting: dict[str, str] = {}
        self.before_next_pod: Callable[[], None] | None = None
        self._client = client
        self._adapter = adapter
        self._set_clocks = set_clocks
        self._writes: deque[Callable[[], Awaitable[None]]] = deque()
        self._plurals: dict[tuple[str, str], str] = {}
        self._gang_sizes: dict[str, int] = {}
        self._existing: set[tuple[str, str]] = set()  # namespaces, classes and groups
        self._owned: dict[str, list[Object]] = {}  # each pod, with a group that is its alone
        self._unwritten_nodes: set[str] = set()
        self._last_kind = ""
        # On the scheduler's own clock: when each waiting pod came, and when room may have come.
        self._arrivals_ns: dict[str, int] = {}
        self._last_change_ns = 0

    async def install(self, manifests: Iterable[Object]) -> None:
        """Create a scheduler's own objects, CRDs and namespaces first."""
        first = ("CustomResourceDefinition", "Namespace")
        for obj in sorted(manifests, key=lambda obj: obj["kind"] not in first):
            await self._ensure(obj)
            if obj["kind"] == "CustomResourceDefinition":
                spec = obj["spec"]
                self._plurals[spec["group"], spec["names"]["kind"]] = spec["names"]["plural"]
                await sleep(0.1)  # until it is established

    async def open_queue(self) -> None:
        """Open Volcano's default queue, if there is one."""
        if self._adapter.group_version == VOLCANO:
            await self._patch(VOLCANO_QUEUE, OPEN_QUEUE, "status")

    async def flush(self) -> bool:
        """Write all changes; return whether there were any.

        Raises:
            WorkloadRefused: the API server rejects an object.
        """
        had_writes = bool(self._writes)
        while self._writes:
            await self._writes.popleft()()
        self._unwritten_nodes.clear()
        return had_writes

    def longest_unchanged_wait_ns(self) -> int:
        """Return how long a pod has waited at most since a bound pod ended or a node changed."""
        now_ns = current_time_ns()
        first_arrival_ns = next(iter(self._arrivals_ns.values()), now_ns)
        return now_ns - max(first_arrival_ns, self._last_change_ns)

    def put(self, obj: Object) -> None:
        """Queue the creation of an object, or the change of a Node or a PodGroup."""
        if obj["kind"] == "Pod":
            self._put_pod(obj)
        elif obj["kind"] == "Node":
            self._last_change_ns = current_time_ns()
            node = _api_node(obj)
            write = self._replace_node if name_of(node) in self.nodes else self._create
            self.nodes[name_of(node)] = name_of(obj)
            self._unwritten_nodes.add(name_of(node))
            self._writes.append(partial(write, node))
        else:
            group, size = self._api_group(obj), obj["spec"]["schedulingPolicy"]["gang"]["minCount"]
            if key_of(group) in self._gang_sizes and self._adapter.group_version:
                self._writes.append(partial(self._patch, group, {"spec": {"minMember": size}}))
            self._gang_sizes[key_of(group)] = size

    def delete(self, obj: Object) -> None:
        """Queue the deletion of an object."""
        if obj["kind"] == "Pod":
            uid = obj["metadata"]["uid"]
            if uid in self.waiting:
                del self.waiting[uid], self._arrivals_ns[uid]
            else:
                self._last_change_ns = current_time_ns()
            doomed = self._owned.pop(uid)
        elif obj["kind"] == "Node":
            doomed = [node := _api_node(obj)]
            del self.nodes[name_of(node)]
            if name_of(node) not in self._unwritten_nodes:
                # Before its pods, or the scheduler would give their room to others.
                self._writes.appendleft(partial(self._delete, doomed.pop()))
        else:
            group = self._api_group(obj)
            del self._gang_sizes[key_of(group)]
            doomed = [group] if self._adapter.group_version else []
        self._writes.extend(partial(self._delete, part) for part in doomed)

    def started(self, uid: str) -> None:
        """Report a bound pod as running, as its kubelet would.

        Preemption prefers the victims that have started last, and Volcano takes only running ones.
        """
        del self.waiting[uid], self._arrivals_ns[uid]
        status = {"phase": "Running", "startTime": format_time(self._set_clocks())}
        self._writes.append(partial(self._patch, self._owned[uid][0], {"status": status}, "status"))

    def _put_pod(self, obj: Object) -> None:
        uid, namespace = obj["metadata"]["uid"], valid_name(namespace_of(obj), _DNS_LABEL)
        metadata = {"name": f"{POD_PREFIX}{uid}", "namespace": namespace, "labels": labels_of(obj)}
        # Without a kubelet, a victim of preemption would never finish terminating.
        spec = {**obj["spec"], "terminationGracePeriodSeconds": 0}
        gang_size = 0
        if gang := field(spec, "schedulingGroup", "podGroupName"):
            spec["schedulingGroup"] = {"podGroupName": valid_name(gang, _DNS_LABEL)}
            gang_size = self._gang_sizes[f"{namespace}/{valid_name(gang, _DNS_LABEL)}"]
        pod, needed = self._adapter.adapted({**obj, "metadata": metadata, "spec": spec}, gang_size)
        self.waiting[uid] = name_of(obj)
        self._arrivals_ns[uid] = current_time_ns()
        self._owned[uid] = [pod, *(part for part in needed if not gang and namespace_of(part))]
        self._writes.extend(partial(self._ensure, part) for part in needed)
        self._writes.append(partial(self._create, pod))

    def _api_group(self, group: Object) -> Object:
        names = (valid_name(name, _DNS_LABEL) for name in (namespace_of(group), name_of(group)))
        return self._adapter.group(*names)

    def _resource(self, obj: Object) -> ResourceClient:
        group, _, version = obj["apiVersion"].rpartition("/")
        plural = self._plurals.get((group, obj["kind"]))
        if plural is None:
            resource = REGISTRY.find_kind(obj["apiVersion"], obj["kind"])
            if resource is None:
                raise WorkloadRefused(
                    f"the kind {obj['kind']} of {obj['apiVersion']} is unknown: add its CRD to "
                    "--scheduler-manifests"
                )
            plural = resource.plural
        return self._client.resource(GroupVersionResource(group, version, plural))

    async def _before_write(self, obj: Object) -> None:
        if obj["kind"] != self._last_kind:
            self._last_kind = obj["kind"]
            await sleep(_WATCH_SECONDS)
        if obj["kind"] == "Pod" and self.before_next_pod is not None:
            self.before_next_pod()
            self.before_next_pod = None
        self._set_clocks()  # the API server stamps the object, and writing takes no time in a trace

    async def _ensure(self, obj: Object) -> None:
        if (obj["kind"], key_of(obj)) not in self._existing:
            self._existing.add((obj["kind"], key_of(obj)))
            await self._create(obj)

    async def _create(self, obj: Object) -> None:
        if namespace_of(obj):
            await self._ensure(making.namespace(namespace_of(obj)))
        await self._before_write(obj)
        try:
            with suppress(AlreadyExists):  # such as the namespace "default"
                await self._resource(obj).create(obj)
        except ApiError as problem:
            name = self.waiting.get(name_of(obj).removeprefix(POD_PREFIX), name_of(obj))
            raise WorkloadRefused(f"{obj['kind']} {name} cannot be created: {problem}") from problem

    async def _replace_node(self, node: Object) -> None:
        await self._before_write(node)
        await self._resource(node).update(node)
        await self._resource(node).update_status(node)

    async def _patch(self, obj: Object, patch: Object, subresource: str = "") -> None:
        with suppress(NotFound):  # such as a pod that the scheduler has evicted meanwhile
            await self._resource(obj).patch(
                name_of(obj),
                patch,
                namespace_of(obj),
                content_type=MERGE_PATCH,
                subresource=subresource,
            )

    async def _delete(self, obj: Object) -> None:
        self._existing.discard((obj["kind"], key_of(obj)))
        await self._before_write(obj)
        with suppress(NotFound):  # a victim of preemption is gone already
            await self._resource(obj).delete(name_of(obj), namespace_of(obj))


def _api_node(node: Object) -> Object:
    """Return a node that is ready, and has a name that the API accepts."""
    metadata = {"name": valid_name(name_of(node), _NODE_NAME), "labels": labels_of(node)}
    return {**node, "metadata": metadata, "status": {**node["status"], "conditions": [*_READY]}}
