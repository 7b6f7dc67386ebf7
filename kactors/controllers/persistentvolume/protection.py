"""Protection controllers: delay the deletion of volumes, claims and classes in use.

Source: kubernetes pkg/controller/volume/pvcprotection/pvc_protection_controller.go,
pvprotection/pv_protection_controller.go, vacprotection/vac_protection_controller.go.
"""

from collections.abc import Iterator
from typing import ClassVar, Final

from kactors.api.meta import (
    finalizers_of,
    is_being_deleted,
    is_controlled_by,
    key_of,
    name_of,
    namespace_of,
    with_condition,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.api.times import format_time
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import node_of

CLAIM_FINALIZER: Final = "kubernetes.io/pvc-protection"
VOLUME_FINALIZER: Final = "kubernetes.io/pv-protection"
ATTRIBUTES_FINALIZER: Final = "kubernetes.io/vac-protection"
BY_CLAIM: Final = "claim in use"
_USED: Final[Object] = {
    "type": "Unused",
    "status": "False",
    "reason": "PodUsingPVC",
    "message": "A pod is currently referencing this PVC",
}
_UNUSED: Final[Object] = {
    "type": "Unused",
    "status": "True",
    "reason": "NoPodsUsingPVC",
    "message": "No pods are currently referencing this PVC",
}


def claims_of_pod(pod: Object) -> Iterator[str]:
    """Yield the names of the claims that a pod uses, including those for ephemeral volumes."""
    for volume in field(pod, "spec", "volumes", default=()):
        if name := field(volume, "persistentVolumeClaim", "claimName"):
            yield name
        elif "ephemeral" in volume:
            yield f"{name_of(pod)}-{volume['name']}"


def claim_keys(pod: Object) -> list[str]:
    """Return the keys of the claims that a pod uses, for the index `BY_CLAIM`."""
    return [f"{namespace_of(pod)}/{name}" for name in claims_of_pod(pod)]


def _uses(pod: Object, claim: Object) -> bool:
    """Return whether a pod uses a claim; source: ``podUsesPVC``."""
    # A pod that has ended counts, too, as upstream: it holds its claims until it is deleted.
    if not node_of(pod) or name_of(claim) not in claims_of_pod(pod):
        return False
    named = (
        field(volume, "persistentVolumeClaim", "claimName") for volume in pod["spec"]["volumes"]
    )
    # A pod that is deleted in the foreground waits for its ephemeral claims, so they must go first.
    is_shut_down = field(pod, "metadata", "deletionGracePeriodSeconds") == 0
    return name_of(claim) in named or (is_controlled_by(claim, pod) and not is_shut_down)


class _ProtectionController(ObjectController):
    """Base of the protection controllers, which add and remove a finalizer."""

    resource: ClassVar[str]
    finalizer: ClassVar[str]

    def in_use(self, obj: Object) -> bool:
        """Return whether an object is in use, according to the caches."""
        raise AssertionError(f"{type(self).__name__} does not say whether {key_of(obj)} is in use")

    async def certainly_unused(self, obj: Object) -> bool:
        """Return whether the apiserver confirms that an object is unused."""
        del obj
        return True

    async def protect(self, obj: Object | None) -> None:
        """Add or remove the finalizer of an object."""
        if obj is None:
            return
        before = list(finalizers_of(obj))
        wanted = [finalizer for finalizer in before if finalizer != self.finalizer]
        if not is_being_deleted(obj):
            wanted = before if self.finalizer in before else [*before, self.finalizer]
        elif self.in_use(obj) or not await self.certainly_unused(obj):
            return
        if wanted != before:
            changed = replaced(obj, wanted, "metadata", "finalizers")
            await self.client.resource(self.resource).update(changed)


class ClaimProtectionController(_ProtectionController):
    """Protects claims that pods use."""

    workers: ClassVar[int] = 1

    resource: ClassVar[str] = "persistentvolumeclaims"
    finalizer: ClassVar[str] = CLAIM_FINALIZER

    def setup(self) -> None:
        """Watch claims, and the pods that use them."""
        self.claims = self.reconciles(self.resource).lister
        self.pods = self.observes("pods", claim_keys, indexes={BY_CLAIM: claim_keys}).indexer

    def in_use(self, obj: Object) -> bool:
        """Return whether a pod on a node uses a claim, even if the pod has ended."""
        return any(_uses(pod, obj) for pod in self.pods.by_index(BY_CLAIM, key_of(obj)))

    async def certainly_unused(self, obj: Object) -> bool:
        """List the pods of the namespace, because the cache may lack new ones."""
        listed = await self.client.resource("pods").list(namespace_of(obj))
        return not any(_uses(pod, obj) for pod in listed.items)

    async def reconcile(self, key: str) -> float | None:
        """Add or remove the finalizer of a claim, and report whether it is unused."""
        claim = self.claims.get_by_key(key)
        if claim is not None and self.has_feature("PersistentVolumeClaimUnusedSinceTime"):
            claim = await self._report_use(claim)
        await self.protect(claim)
        return None

    async def _report_use(self, claim: Object) -> Object:
        """Set the condition ``Unused``; return the stored claim."""
        # Before the claim is bound, the write would conflict with those of the binder.
        if is_being_deleted(claim) or field(claim, "status", "phase") != "Bound":
            return claim
        is_used = not all(map(is_terminal, self.pods.by_index(BY_CLAIM, key_of(claim))))
        condition = {**(_USED if is_used else _UNUSED), "lastProbeTime": None}
        condition["lastTransitionTime"] = format_time(self.now_ns())
        conditions = with_condition(claim["status"].get("conditions") or (), condition)
        return await self.write_status(
            self.resource, claim, {**claim["status"], "conditions": conditions}
        )


class VolumeProtectionController(_ProtectionController):
    """Protects volumes that are bound to claims."""

    workers: ClassVar[int] = 1

    resource: ClassVar[str] = "persistentvolumes"
    finalizer: ClassVar[str] = VOLUME_FINALIZER

    def setup(self) -> None:
        """Watch volumes."""
        self.volumes = self.observes(self.resource, lambda obj: (key_of(obj),)).lister

    def in_use(self, obj: Object) -> bool:
        """Return whether a volume is bound."""
        return bool(field(obj, "status", "phase") == "Bound")

    async def reconcile(self, key: str) -> float | None:
        """Add or remove the finalizer of a volume."""
        await self.protect(self.volumes.get_by_key(key))
        return None


def _classes_of(obj: Object) -> Iterator[str]:
    """Yield the present and the requested VolumeAttributesClass of a claim or volume."""
    for path in (
        ("spec", "volumeAttributesClassName"),
        ("status", "currentVolumeAttributesClassName"),
        ("status", "modifyVolumeStatus", "targetVolumeAttributesClassName"),
    ):
        if name := field(obj, *path):
            yield name


class AttributesClassProtectionController(_ProtectionController):
    """Protects VolumeAttributesClasses that claims or volumes use."""

    resource: ClassVar[str] = "volumeattributesclasses"
    finalizer: ClassVar[str] = ATTRIBUTES_FINALIZER

    def setup(self) -> None:
        """Watch VolumeAttributesClasses, claims and volumes."""
        self.classes = self.reconciles(self.resource).lister
        self.users = [
            self.observes(resource, _classes_of).lister
            for resource in ("persistentvolumeclaims", "persistentvolumes")
        ]

    def in_use(self, obj: Object) -> bool:
        """Return whether a claim or a volume uses a class."""
        return any(
            name_of(obj) in _classes_of(user) for lister in self.users for user in lister.list()
        )

    async def reconcile(self, key: str) -> float | None:
        """Add or remove the finalizer of a class."""
        await self.protect(self.classes.get_by_key(key))
        return None
