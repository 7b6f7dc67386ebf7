"""Admission plugins for PersistentVolumes and PersistentVolumeClaims."""

from collections.abc import Mapping
from typing import ClassVar, Final

from kactors.api.meta import annotations_of, finalizers_of
from kactors.api.objects import Object, field
from kactors.api.quantity import parse_quantity
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin

_CLASS: Final = "volume.beta.kubernetes.io/storage-class"


class PersistentVolumeClaimResize(Plugin):
    """Refuses to enlarge a claim unless its StorageClass permits it.

    Source: ``plugin/pkg/admission/storage/persistentvolume/resize`` of Kubernetes.
    """

    operations: ClassVar[tuple[Operation, ...]] = (Operation.UPDATE,)
    resources = frozenset({"persistentvolumeclaims"})

    async def validate(self, request: AdmissionRequest) -> None:
        """Check a claim whose requested size grows.

        Raises:
            Forbidden: the claim is not bound, or its class does not allow expansion.
        """
        after, before = _requested_storage(request.new), _requested_storage(request.existing)
        if not before or not after or not parse_quantity(before) < parse_quantity(after):
            return
        if field(request.existing, "status", "phase") != "Bound":
            raise request.refusal("Only bound persistent volume claims can be expanded")
        name = _class_of(request.existing)
        if name != _class_of(request.new):
            name = ""
        resource = self.backend.registry.get("storage.k8s.io", "v1", "storageclasses")
        storage_class = await self.backend.find(resource, "", name) if name else None
        if storage_class is None or not storage_class.get("allowVolumeExpansion"):
            raise request.refusal(
                "only dynamically provisioned pvc can be resized and the storageclass that "
                "provisions the pvc must support resize"
            )


def _class_of(claim: Object) -> str:
    """Return the StorageClass of a claim; a legacy annotation takes precedence."""
    class_name: str = (
        annotations_of(claim).get(_CLASS) or field(claim, "spec", "storageClassName") or ""
    )
    return class_name


def _requested_storage(claim: Object) -> str:
    size: str = field(claim, "spec", "resources", "requests", "storage", default="")
    return size


_FINALIZERS: Final[Mapping[str, str]] = {
    "persistentvolumeclaims": "kubernetes.io/pvc-protection",
    "persistentvolumes": "kubernetes.io/pv-protection",
    "volumeattributesclasses.storage.k8s.io": "kubernetes.io/vac-protection",
}


class StorageObjectInUseProtection(Plugin):
    """Adds finalizers that prevent the deletion of volumes and claims in use.

    Source: ``plugin/pkg/admission/storage/storageobjectinuseprotection`` of Kubernetes.
    """

    resources = frozenset(_FINALIZERS)

    async def admit(self, request: AdmissionRequest) -> None:
        """Add the finalizer, which a controller removes when the object is unused."""
        finalizer = _FINALIZERS[request.resource.qualified_name]
        present = finalizers_of(request.new)
        if finalizer not in present:
            request.new["metadata"]["finalizers"] = [*present, finalizer]
