"""A minimal model of a cluster, for benchmarks of the scheduler's core.

The benchmark mode ``algorithm`` has no API server. This module implements the parts of the API
server and the controllers that workloads require: defaults, claims from templates, volume
provisioning and finalizers.
"""

from collections.abc import Callable, Iterator
from typing import Final

from kactors.api.defaults import default_pod, default_pod_resources
from kactors.api.labels import LabelSelector
from kactors.api.meta import annotations_of, finalizers_of, key_of, labels_of
from kactors.api.objects import Object, deep_copy, field, replaced, without
from kactors.api.registry import REGISTRY
from kactors.api.volume_binding import (
    SELECTED_NODE,
    bound_claim,
    bound_volume,
    is_bound_to,
    is_fully_bound,
)
from kactors.scheduler.core import SchedulerCore

#: The metadata that an update cannot change.
_OF_SERVER: Final = frozenset(
    {"creationTimestamp", "deletionTimestamp", "generation", "resourceVersion", "uid"}
)


class ModelCluster:
    """The objects of the cluster by kind and key; the scheduler's core receives all changes.

    Args:
        core: the scheduler's core.
        now_ns: returns the core's virtual time.

    Attributes:
        nodes, pods: the latest objects; pods by UID.
        resized: the nodes on which the workload has resized a pod.
    """

    def __init__(self, core: SchedulerCore, now_ns: Callable[[], int]) -> None:
        self.nodes: dict[str, Object] = {}
        self.pods: dict[str, Object] = {}
        self.resized: set[str] = set()
        self._core = core
        self._now_ns = now_ns
        self._others: dict[str, dict[str, Object]] = {}
        self._last_spec: tuple[Object | None, Object] = None, {}  # as given, and with defaults

    # -- objects of all kinds --------------------------------------------------------------

    def as_created(self, obj: Object) -> Object:
        """Return an object as the API server stores it, for example with limits as requests."""
        if obj["kind"] != "Pod":
            stored: Object = deep_copy(obj)
            if resource := REGISTRY.find_kind(obj.get("apiVersion") or "v1", obj["kind"]):
                resource.strategy.default(stored)
            return stored
        given, metadata = obj.get("spec") or {}, obj["metadata"]
        if given != self._last_spec[0]:  # equal pods share their spec, which saves time and memory
            spec = deep_copy(given)
            default_pod({"spec": spec})
            default_pod_resources(spec, all_limits=True)
            self._last_spec = given, spec
        namespace = metadata.get("namespace") or "default"
        metadata = {**metadata, "namespace": namespace, "uid": f"{namespace}/{metadata['name']}"}
        spec, status = self._last_spec[1], obj.get("status") or {}
        return {**obj, "metadata": metadata, "spec": spec, "status": status}

    def objects(self) -> list[Object]:
        """Return all objects except pending pods; the pods come last."""
        others = (obj for of_kind in self._others.values() for obj in of_kind.values())
        bound = (pod for pod in self.pods.values() if pod["spec"].get("nodeName"))
        return [*self.nodes.values(), *others, *bound]

    def put(self, obj: Object) -> None:
        """Create or replace an object."""
        kind, key = obj["kind"], key_of(obj)
        if kind == "Node":
            before = self.nodes.get(key)
            self.nodes[key] = obj
            self._core.node_changed(before, obj, self._now_ns())
        elif kind == "Pod":
            self.put_pod(obj)
        else:
            if kind == "PodGroup" and field(obj, "spec", "resourceClaims"):
                obj = self._with_claims(obj)
            of_kind = self._others.setdefault(kind, {})
            before = of_kind.get(key)
            if "uid" not in obj["metadata"]:
                obj = replaced(obj, f"{kind}-{key}", "metadata", "uid")
            of_kind[key] = obj
            self._core.object_changed(kind, before, obj, self._now_ns())

    def delete(self, obj: Object) -> None:
        """Delete an object other than a pod; no error if it does not exist."""
        kind, key = obj["kind"], key_of(obj)
        if kind == "Node":
            before = self.nodes.pop(key, None)
            self._core.node_changed(before, None, self._now_ns())
        else:
            before = self._others.get(kind, {}).pop(key, None)
            if before is not None:
                self._core.object_changed(kind, before, None, self._now_ns())

    def find(self, kind: str, key: str) -> Object | None:
        """Return an object, or None if it does not exist."""
        if kind == "Node":
            return self.nodes.get(key)
        return self.pods.get(key) if kind == "Pod" else self._others.get(kind, {}).get(key)

    def of_kind(self, kind: str, namespace: str = "") -> list[Object]:
        """Return all objects of a kind, optionally only those in one namespace."""
        objects = self._others.get(kind, {}).values()
        return [obj for obj in objects if namespace in {"", obj["metadata"].get("namespace", "")}]

    def device_resources(self) -> Iterator[str]:
        """Yield the extended resources that DeviceClasses provide."""
        for device_class in self.of_kind("DeviceClass"):
            yield f"deviceclass.resource.kubernetes.io/{device_class['metadata']['name']}"
            if name := device_class["spec"].get("extendedResourceName"):
                yield name

    def update(self, obj: Object, subresources: tuple[str, ...]) -> bool:
        """Replace an object, but keep fields that others have set; return whether it exists."""
        before = self.find(obj["kind"], key_of(obj))
        if before is None:
            return False
        of_server = {name: before["metadata"][name] for name in _OF_SERVER & {*before["metadata"]}}
        metadata = {**obj["metadata"], **of_server}
        if subresources:
            changed = {**before, **{name: obj[name] for name in subresources if name in obj}}
            if "resize" in subresources:
                changed["spec"] = {**before["spec"], "containers": obj["spec"]["containers"]}
                self.resized.add(field(before, "spec", "nodeName", default=""))
        else:
            changed = {**before, **obj, "metadata": metadata}
            if obj["kind"] == "Pod" and (node := field(before, "spec", "nodeName")):
                changed["spec"] = {**obj["spec"], "nodeName": node}
        self.put(changed)
        return True

    # -- pods ------------------------------------------------------------------------------

    def put_pod(self, pod: Object, now_ns: int | None = None) -> None:
        """Create or replace a pod, including the claims from its templates."""
        uid = pod["metadata"]["uid"]
        before = self.pods.get(uid)
        if before is None and pod["spec"].get("resourceClaims"):
            pod = self._with_claims(pod)
        self.pods[uid] = pod
        self._core.pod_changed(before, pod, self._now_ns() if now_ns is None else now_ns)

    def remove_pod(self, uid: str) -> Object | None:
        """Delete a pod and its generated claims; a pod with a finalizer is kept."""
        pod = self.pods.get(uid)
        if pod is None:
            return None
        if finalizers_of(pod):
            gone = replaced(pod, "2026-01-01T00:00:00Z", "metadata", "deletionTimestamp")
            self.pods[uid] = gone
            self._core.pod_changed(pod, gone, self._now_ns())
            return None
        del self.pods[uid]
        self._core.pod_changed(pod, None, self._now_ns())
        namespace = pod["metadata"].get("namespace", "")
        for claim_status in field(pod, "status", "resourceClaimStatuses", default=()):
            if claim_status in field(
                self._group_of(pod), "status", "resourceClaimStatuses", default=()
            ):
                continue
            claim = self.find("ResourceClaim", f"{namespace}/{claim_status['resourceClaimName']}")
            if claim is not None:
                self.delete(claim)
        return pod

    def select(self, namespace: str, selector: LabelSelector | None) -> Iterator[str]:
        """Yield the UIDs of the pods in a namespace that match a selector."""
        for uid, pod in self.pods.items():
            if pod["metadata"].get("namespace", "") == namespace and (
                selector is None or selector.matches(labels_of(pod))
            ):
                yield uid

    def _group_of(self, pod: Object) -> Object:
        """Return a pod's PodGroup; empty if it has none."""
        name = field(pod, "spec", "schedulingGroup", "podGroupName")
        return self.find("PodGroup", f"{pod['metadata']['namespace']}/{name}") or {}

    def _with_claims(self, pod: Object) -> Object:
        """Create ResourceClaims from the templates of a pod or a PodGroup, as a controller does.

        A pod shares the claims that its group lists in the same words.
        """
        metadata, group = pod["metadata"], self._group_of(pod)
        statuses = []
        for pod_claim in pod["spec"]["resourceClaims"]:
            if pod_claim in field(group, "spec", "resourceClaims", default=()):
                shared = field(group, "status", "resourceClaimStatuses", default=())
                statuses += [status for status in shared if status["name"] == pod_claim["name"]]
                continue
            name = pod_claim.get("resourceClaimTemplateName")
            template = self.find("ResourceClaimTemplate", f"{metadata['namespace']}/{name}")
            if template is None:
                continue
            claim_name = f"{metadata['name']}-{pod_claim['name']}"
            claim: Object = {
                "apiVersion": "resource.k8s.io/v1",
                "kind": "ResourceClaim",
                "metadata": {"name": claim_name, "namespace": metadata["namespace"]},
                "spec": template["spec"]["spec"],
            }
            self.put(claim)
            statuses.append({"name": pod_claim["name"], "resourceClaimName": claim_name})
        return replaced(pod, statuses, "status", "resourceClaimStatuses") if statuses else pod

    # -- volumes ---------------------------------------------------------------------------

    def bind_volumes(self, namespace: str, names: tuple[str, ...]) -> None:
        """Bind claims to volumes, provisioned if necessary, as the volume controllers do."""
        for name in names:
            claim = self.find("PersistentVolumeClaim", f"{namespace}/{name}")
            if claim is None or is_fully_bound(claim):
                continue
            volumes = self._others.get("PersistentVolume", {}).values()
            volume = next((volume for volume in volumes if is_bound_to(volume, claim)), None)
            if volume is None:
                volume = _provisioned_volume(claim)
                self.put(volume)
            bound = bound_claim(claim, volume)
            meant = bound_volume(volume, claim)
            if meant is not None:
                self.put(meant)
            if bound is not None:
                self.put(bound)


def _provisioned_volume(claim: Object) -> Object:
    spec = claim["spec"]
    name = f"pvc-{claim['metadata']['uid']}"
    node = annotations_of(claim).get(SELECTED_NODE, "")
    hosts = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    volume: Object = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": {
            "capacity": {"storage": spec["resources"]["requests"]["storage"]},
            "accessModes": spec["accessModes"],
            "storageClassName": spec.get("storageClassName") or "",
            "csi": {"driver": "provisioned", "volumeHandle": name},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [hosts]}]}},
        },
        "status": {"phase": "Bound"},
    }
    return volume if node else without(volume, "spec", "nodeAffinity")
