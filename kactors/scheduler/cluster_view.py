"""Objects other than pods and nodes that plugins read.

Source: upstream's listers, as used in kubernetes
pkg/scheduler/framework/plugins/helper/spread.go (``DefaultSelector``).
"""

from collections.abc import Iterator, Mapping
from typing import ClassVar, Final

from kactors.api.labels import NOTHING, LabelSelector
from kactors.api.meta import creation_time_of
from kactors.api.objects import Object
from kactors.api.volume_binding import class_of
from kactors.scheduler.pod_info import PodInfo

#: A resource with this prefix and the name of a device class needs no other announcement.
IMPLICIT_CLASS: Final = "deviceclass.resource.kubernetes.io/"


class ClusterView:
    """The latest known objects of some kinds, and the changes that the scheduler assumes.

    An assumed object replaces the real one until a newer one arrives or the original is restored,
    so that no other pod gets the same volume or device in the meantime.

    Attributes:
        namespace_version: changes whenever a namespace does.
        changes: kind and key of what has changed in kinds of `LOGGED`, for derived data.
        forgotten: the number of times that `changes` was cleared, after which derived data must be
            rebuilt.
    """

    #: The kinds that plugins read.
    KINDS: ClassVar[tuple[str, ...]] = (
        "CSIDriver",
        "CSINode",
        "CSIStorageCapacity",
        "CompositePodGroup",
        "DeviceClass",
        "DeviceTaintRule",
        "Namespace",
        "PersistentVolume",
        "PersistentVolumeClaim",
        "PodDisruptionBudget",
        "PodGroup",
        "ReplicaSet",
        "ReplicationController",
        "ResourceClaim",
        "ResourceSlice",
        "Service",
        "StatefulSet",
        "StorageClass",
        "VolumeAttachment",
    )
    #: Kinds of which every change is noted.
    LOGGED: ClassVar[frozenset[str]] = frozenset(
        {
            "CSIDriver",
            "CSINode",
            "CSIStorageCapacity",
            "DeviceClass",
            "DeviceTaintRule",
            "PersistentVolume",
            "PersistentVolumeClaim",
            "PodDisruptionBudget",
            "ResourceClaim",
            "ResourceSlice",
            "StorageClass",
            "VolumeAttachment",
        }
    )
    #: Maximum length of the list of changes, which is cleared beyond it.
    CHANGES_MAX: ClassVar[int] = 50_000

    def __init__(self) -> None:
        self.namespace_version = 0
        self.changes: list[tuple[str, Object]] = []
        self.forgotten = 0
        self._objects: dict[tuple[str, str], dict[str, Object]] = {}
        self._assumed: dict[tuple[str, str, str], Object] = {}
        self._selectors: dict[tuple[str, tuple[tuple[str, str], ...], str], LabelSelector] = {}
        self._free: dict[str, dict[str, None]] = {}  # names of volumes without a claim, by class
        self._meant_for: dict[tuple[str, str], dict[str, None]] = {}  # by claim
        self._classes: dict[str, dict[str, tuple[int, str]]] = {}  # the newest sorts first
        self._attachments: dict[str, dict[str, Object]] = {}  # by node
        self._attached: dict[str, dict[str, None]] = {}  # nodes by the volume that they have

    def put(self, kind: str, obj: Object) -> None:
        """Add an object, or replace the one of the same name."""
        metadata = obj["metadata"]
        namespace, name = metadata.get("namespace", ""), metadata["name"]
        of_namespace = self._objects.setdefault((kind, namespace), {})
        before = of_namespace.get(name)
        of_namespace[name] = obj
        if self._assumed:
            assumed = self._assumed.get((kind, namespace, name))
            if assumed is not None and _is_newer(obj, assumed):
                del self._assumed[kind, namespace, name]
                if kind == "ResourceClaim" and _awaits_allocation(before, obj, assumed):
                    self._assumed[kind, namespace, name] = {**assumed, "metadata": metadata}
        if kind == "PersistentVolume":
            if before is not None:
                self._sort_volume(before, there=False)
            self._sort_volume(obj, there=True)
        elif kind == "DeviceClass":
            if before is not None:
                self._classes.get(_extended_resource_of(before), {}).pop(name, None)
            if resource := _extended_resource_of(obj):
                self._classes.setdefault(resource, {})[name] = (-creation_time_of(obj), name)
        elif kind == "VolumeAttachment":
            node, volume = _attached_to(obj)
            self._attachments.setdefault(node, {})[name] = obj
            self._attached.setdefault(volume, {})[node] = None
        self._record_change(kind, obj)

    def remove(self, kind: str, obj: Object) -> None:
        """Remove an object; no error if it is unknown."""
        metadata = obj["metadata"]
        namespace, name = metadata.get("namespace", ""), metadata["name"]
        before = self._objects.get((kind, namespace), {}).pop(name, None)
        self._assumed.pop((kind, namespace, name), None)
        if kind == "PersistentVolume" and before is not None:
            self._sort_volume(before, there=False)
        elif kind == "DeviceClass" and before is not None:
            self._classes.get(_extended_resource_of(before), {}).pop(name, None)
        elif kind == "VolumeAttachment" and before is not None:
            node, volume = _attached_to(before)
            self._attachments.get(node, {}).pop(name, None)
            self._attached.get(volume, {}).pop(node, None)
        self._record_change(kind, obj)

    def get(self, kind: str, namespace: str, name: str) -> Object | None:
        """Return one object, with the assumed changes."""
        if self._assumed:
            assumed = self._assumed.get((kind, namespace, name))
            if assumed is not None:
                return assumed
        return self._objects.get((kind, namespace), {}).get(name)

    # -- assuming --------------------------------------------------------------------------

    def assume(self, kind: str, obj: Object) -> None:
        """Use an object in place of the stored one until a newer version is seen."""
        metadata = obj["metadata"]
        self._assumed[kind, metadata.get("namespace", ""), metadata["name"]] = obj
        self._record_change(kind, obj)

    def restore(self, kind: str, namespace: str, name: str) -> None:
        """Undo `assume`; no error if nothing was assumed."""
        assumed = self._assumed.pop((kind, namespace, name), None)
        if assumed is not None:
            known = self._objects.get((kind, namespace), {}).get(name)
            self._record_change(kind, assumed if known is None else known)

    def attachments_to(self, node: str) -> "tuple[Object, ...]":
        """Return the VolumeAttachments of one node."""
        return tuple(self._attachments.get(node, {}).values())

    def nodes_with(self, volume: str) -> "tuple[str, ...]":
        """Return the nodes to which a volume is attached."""
        return tuple(self._attached.get(volume, ()))

    def volumes_for(self, claim: Object) -> "tuple[Object, ...]":
        """Return the volumes of a claim's storage class that are free or meant for the claim.

        They are sorted by name.
        """
        metadata = claim["metadata"]
        meant = self._meant_for.get((metadata.get("namespace", ""), metadata["name"]), {})
        names = {**self._free.get(class_of(claim), {}), **meant}
        volumes = (self.get("PersistentVolume", "", name) for name in sorted(names))
        return tuple(
            volume
            for volume in volumes
            if volume is not None and class_of(volume) == class_of(claim)
        )

    def _sort_volume(self, volume: Object, *, there: bool) -> None:
        """Update the indices of volumes by class and claim."""
        name, claim = volume["metadata"]["name"], volume["spec"].get("claimRef")
        places = []
        if (volume.get("status") or {}).get("phase") == "Available":
            places.append(self._free.setdefault(class_of(volume), {}))
        if claim:
            key = (claim.get("namespace", ""), claim.get("name", ""))
            places.append(self._meant_for.setdefault(key, {}))
        for index in places:
            if there:
                index[name] = None
            else:
                index.pop(name, None)

    def class_of_resource(self, name: str) -> str:
        """Return the device class that provides an extended resource; empty if none does."""
        if name.startswith(IMPLICIT_CLASS):
            class_name = name.removeprefix(IMPLICIT_CLASS)
            return class_name if self.get("DeviceClass", "", class_name) is not None else ""
        return min(classes.values())[1] if (classes := self._classes.get(name)) else ""

    # -- lists -----------------------------------------------------------------------------

    def list(self, kind: str, namespace: str) -> Iterator[Object]:
        """Yield the objects of one kind in one namespace, in the order of their arrival."""
        return iter(self._objects.get((kind, namespace), {}).values())

    def all_of(self, kind: str) -> "tuple[Object, ...]":
        """Return the objects of one kind in all namespaces."""
        return tuple(
            obj
            for (of_kind, _), objects in self._objects.items()
            if of_kind == kind
            for obj in objects.values()
        )

    def namespace_labels(self, name: str) -> Mapping[str, str]:
        """Return the labels of a namespace; none if it is unknown."""
        namespace = self.get("Namespace", "", name)
        return {} if namespace is None else namespace["metadata"].get("labels") or {}

    def default_selector(self, pod: PodInfo) -> LabelSelector:
        """Return the selector for the pods of the same Service or workload.

        It combines the selectors of its Services and its controller, and selects nothing if there
        are none.
        """
        owner = _controller_of(pod.pod)
        key = (pod.namespace, tuple(pod.labels.items()), owner)
        selector = self._selectors.get(key)
        if selector is None:
            if len(self._selectors) >= 10_000:
                self._selectors.clear()
            selector = self._selectors[key] = self._default_selector(pod, owner)
        return selector

    def _default_selector(self, pod: PodInfo, owner: str) -> LabelSelector:
        merged: dict[str, str] = {}
        for service in self.list("Service", pod.namespace):
            selector = service["spec"].get("selector") or {}
            if selector and all(pod.labels.get(key) == selector[key] for key in selector):
                merged.update(selector)
        kind, _, name = owner.partition("/")
        controller = self.get(kind, pod.namespace, name) if owner else None
        selector = {} if controller is None else controller["spec"].get("selector") or {}
        if kind == "ReplicationController":
            merged.update(selector)
            selector = {}
        expressions = [
            *(selector.get("matchExpressions") or ()),
            *(
                {"key": key, "operator": "In", "values": [value]}
                for key, value in (selector.get("matchLabels") or {}).items()
                if merged.get(key) != value
            ),
        ]
        if not merged and not expressions:
            return NOTHING
        return LabelSelector.from_object({"matchLabels": merged, "matchExpressions": expressions})

    def _record_change(self, kind: str, obj: Object) -> None:
        if kind == "Namespace":
            self.namespace_version += 1
        elif kind in _SELECTING:
            self._selectors.clear()
        elif kind in self.LOGGED:
            if len(self.changes) >= self.CHANGES_MAX:
                self.changes.clear()
                self.forgotten += 1
            self.changes.append((kind, obj))


_SELECTING: Final = frozenset(("ReplicaSet", "ReplicationController", "Service", "StatefulSet"))


def _attached_to(attachment: Object) -> tuple[str, str]:
    """Return node and volume of a VolumeAttachment."""
    spec = attachment["spec"]
    return spec.get("nodeName") or "", (spec.get("source") or {}).get("persistentVolumeName") or ""


def _extended_resource_of(device_class: Object) -> str:
    resource_name: str = device_class["spec"].get("extendedResourceName") or ""
    return resource_name


def _is_newer(obj: Object, assumed: Object) -> bool:
    """Return whether an object is newer than the assumed one; True if that is unknown."""
    first = str(obj["metadata"].get("resourceVersion") or "")
    second = str(assumed["metadata"].get("resourceVersion") or "")
    return not (first.isdigit() and second.isdigit()) or int(first) > int(second)


def _awaits_allocation(before: Object | None, claim: Object, assumed: Object) -> bool:
    """Return whether a claim has just got its finalizer, which is written before its devices."""
    if (claim.get("status") or {}).get("allocation") is not None:
        return False
    had = None if before is None else before["metadata"].get("finalizers")
    return bool(had != claim["metadata"].get("finalizers") == assumed["metadata"].get("finalizers"))


def _controller_of(pod: Object) -> str:
    """Return kind and name of a pod's controller as one text; empty if it has none."""
    for owner in pod["metadata"].get("ownerReferences") or ():
        if owner.get("controller"):
            return f"{owner['kind']}/{owner['name']}"
    return ""
