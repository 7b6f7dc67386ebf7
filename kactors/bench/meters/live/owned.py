"""Creates the objects of a measurement with a label, and removes those that have it."""

from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import Final

import orjson

from kactors.api.meta import labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.bench.errors import BenchError, WorkloadRefused
from kactors.bench.meters.adapting import OPEN_QUEUE, VOLCANO, VOLCANO_QUEUE, PodAdapter
from kactors.bench.meters.live.api import EVENTS, NAMESPACES, NODES, PODS, Api, Kind, Refused
from kactors.bench.meters.steps import WORKERS
from kactors.bench.workloads import making
from kactors.controllers.object_controller import parallelize
from kactors.runtime import Event, current_time, sleep

#: The label of every object that the meter creates, and the taint of its nodes. The value is that
#: of one run.
LABEL: Final = "kactors.dev/bench"
LEASES: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
_NOT_READY: Final = "node.kubernetes.io/not-ready"
#: No kubelet reports for the nodes, so a controller manager soon taints them.
_TOLERATIONS: Final = [
    {"key": key, "operator": "Exists"}
    for key in (LABEL, _NOT_READY, "node.kubernetes.io/unreachable")
]
_PASSES: Final = 10
_NAMESPACE_SECONDS: Final = 120.0


class Creator:
    """Creates the objects of one run.

    Args:
        run: the value of the label.
        kinds: receives each kind before an object of it is created.
    """

    def __init__(self, api: Api, run: str, adapter: PodAdapter, kinds: dict[Kind, None]) -> None:
        self._api = api
        self._run = run
        self._adapter = adapter
        self._kinds = kinds
        self._is_shared = False
        self._nodes: set[str] = set()
        self._ensured: dict[tuple[str, str, str], Event] = {}

    async def look_at_cluster(self) -> bool:
        """Return whether the cluster is in use; then our pods and nodes keep to each other.

        The selector and the taint for this cost the scheduler time, so an empty cluster gets none.
        """
        self._is_shared = bool(
            await self._api.count(NODES.path())
            or await self._api.count(PODS.path())
            or await self._api.get(f"{LEASES}/kube-controller-manager")
        )
        return self._is_shared

    async def create(self, obj: Object) -> None:
        """Create an object, and before a pod what that needs.

        Raises:
            BenchError: the server refuses the object, or it exists.
        """
        if obj["kind"] == "Namespace":
            await self.ensure(obj)
        elif obj["kind"] == "Node":
            await self._create_node(obj)
        elif obj["kind"] == "Pod":
            await self._create_pod(obj)
        else:
            await self._post(obj)

    async def ensure(self, obj: Object) -> None:
        """Create an object unless it exists; then it gets no label, and is not removed."""
        key = (obj["kind"], namespace_of(obj), name_of(obj))
        if key in self._ensured:
            await self._ensured[key].wait()
            return
        done = self._ensured[key] = Event()
        await self._post(obj, may_exist=True)
        done.set()

    async def open_queue(self) -> None:
        """Open Volcano's default queue, if it exists and no controller has given it a state."""
        if self._adapter.group_version == VOLCANO:
            path = (await self._api.kind_of(VOLCANO_QUEUE)).path_of(VOLCANO_QUEUE)
            if (queue := await self._api.get(path)) and not field(queue, "status", "state"):
                await self._api.send("PATCH", f"{path}/status", OPEN_QUEUE)

    async def delete(self, obj: Object) -> None:
        """Delete an object of this run, if it still exists."""
        path = (await self._api.kind_of(obj)).path_of(obj)
        stored = obj if field(obj, "metadata", "uid") else await self._api.get(path)
        if stored and labels_of(stored).get(LABEL) == self._run:
            await _delete(self._api, path, stored)

    async def _post(self, obj: Object, *, may_exist: bool = False) -> bytes:
        kind = await self._api.kind_of(obj)
        namespace = (namespace_of(obj) or "default") if kind.namespaced else ""
        if namespace:
            await self.ensure(making.namespace(namespace))
        self._kinds[kind] = None
        metadata = {**obj["metadata"], "labels": {**labels_of(obj), LABEL: self._run}}
        try:
            return await self._api.send("POST", kind.path(namespace), {**obj, "metadata": metadata})
        except Refused as refusal:
            if refusal.status != HTTPStatus.CONFLICT:
                raise
            if may_exist:
                return b""
            raise WorkloadRefused(
                f"{obj['kind']} {name_of(obj)} exists already: if an earlier run has left it, add "
                "--remove-leftovers"
            ) from refusal

    async def _create_node(self, node: Object) -> None:
        spec = node.get("spec") or {}
        taints = list(spec.get("taints") or ())
        if self._is_shared:
            taints.append({"key": LABEL, "value": self._run, "effect": "NoSchedule"})
        stored = await self._post({**node, "spec": {**spec, "taints": taints}})
        self._nodes.add(name_of(node))
        if _NOT_READY.encode() in stored and not self._is_shared:
            # Admission has added this taint, and no controller is there to remove it.
            await self._api.send("PATCH", NODES.path_of(node), {"spec": {"taints": taints or None}})

    async def _create_pod(self, pod: Object) -> None:
        pod, needed = self._adapter.adapted(pod)
        spec = pod["spec"]
        if spec.get("nodeName") and spec["nodeName"] not in self._nodes:
            raise WorkloadRefused(
                f"pod {name_of(pod)} names the node {spec['nodeName']}, which the workload has not "
                "created"
            )
        # Otherwise admission would add a volume in some clusters, and not in others.
        spec.setdefault("automountServiceAccountToken", False)
        if self._is_shared:
            spec["nodeSelector"] = {**(spec.get("nodeSelector") or {}), LABEL: self._run}
            spec["tolerations"] = [*(spec.get("tolerations") or ()), *_TOLERATIONS]
        account = {"name": "default", "namespace": namespace_of(pod)}
        for obj in ({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account}, *needed):
            await self.ensure(obj)
        await self._post(pod)


async def remove_labelled(api: Api, kinds: Iterable[Kind], selector: str) -> int:
    """Remove the objects of some kinds that a selector matches; return their number.

    Raises:
        BenchError: the server refuses, or objects remain.
    """
    # Pods go first, since they would be tried again without their nodes, and CRDs last.
    ordered = sorted(
        (kind for kind in kinds if kind != NAMESPACES),
        key=lambda kind: (kind != PODS, not kind.namespaced, "apiextensions" in kind.base),
    )
    removed: set[str] = set()
    # A request that was under way at an interrupt can take effect after the first pass.
    for _ in range(_PASSES):
        left = 0
        for kind in ordered:
            objects = await api.objects(kind.path(), selector)
            await parallelize(WORKERS, objects, partial(_remove, api, kind))
            removed.update(obj["metadata"]["uid"] for obj in objects)
            left += len(objects)
        if not left:
            return len(removed) + await _remove_namespaces(api, selector)
        await sleep(0.2)
    raise BenchError(
        f"objects with the label {selector} remain after {_PASSES} attempts: look for finalizers "
        "that hold them"
    )


async def _remove(api: Api, kind: Kind, obj: Object) -> None:
    metadata = obj["metadata"]
    if metadata.get("deletionTimestamp") and metadata.get("finalizers"):
        # No controller has removed them since the last pass; those of a template have none at all.
        patch = {"metadata": {"uid": metadata["uid"], "finalizers": None}}
        with suppress(Refused):  # it has gone meanwhile, or the next pass finds it
            await api.send("PATCH", kind.path_of(obj), patch)
    await _delete(api, kind.path_of(obj), obj)


async def _delete(api: Api, path: str, obj: Object) -> bytes:
    options = {"gracePeriodSeconds": 0, "preconditions": {"uid": obj["metadata"]["uid"]}}
    try:
        return await api.send("DELETE", path, options)
    except Refused as refusal:
        if refusal.status not in {HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT}:
            raise
        return b""


async def _remove_namespaces(api: Api, selector: str) -> int:
    namespaces = await api.objects(NAMESPACES.path(), selector)
    for namespace in namespaces:
        path = NAMESPACES.path_of(namespace)
        # A controller manager has created this in the namespace, and will also empty it.
        has_controller = await api.get(f"{path}/configmaps/kube-root-ca.crt")
        terminating = await _delete(api, path, namespace)
        if terminating and not has_controller:
            # Do the controller's work: only the scheduler's Events are left in the namespace.
            events = await api.objects(EVENTS.path(name_of(namespace)))
            await parallelize(WORKERS, events, partial(_remove, api, EVENTS))
            finalized = {**orjson.loads(terminating), "spec": {"finalizers": []}}
            with suppress(Refused):  # a controller was there after all, and faster
                await api.send("PUT", f"{path}/finalize", finalized)
            await _delete(api, path, namespace)
    deadline = current_time() + _NAMESPACE_SECONDS
    while left := await api.objects(NAMESPACES.path(), selector):
        if current_time() > deadline:
            raise BenchError(
                f"the namespace {name_of(left[0])} is still terminating: wait until it is gone, "
                "and run the command again"
            )
        await sleep(0.5)
    return len(namespaces)
