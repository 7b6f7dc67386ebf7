"""The PersistentVolume controller: binds claims to volumes, and reclaims released volumes.

A key with a slash is that of a claim, one without is that of a volume.

Source: kubernetes pkg/controller/volume/persistentvolume/pv_controller.go (syncClaim, syncVolume).
"""

import re
from typing import ClassVar, Final

from kactors.api.errors import NotFound
from kactors.api.meta import (
    annotations_of,
    key_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field, replaced, without
from kactors.api.pods import is_terminal
from kactors.api.volume_binding import (
    BIND_COMPLETED,
    BOUND_BY_CONTROLLER,
    RELEASED_PHASES,
    SELECTED_NODE,
    bound_claim,
    bound_status,
    bound_volume,
    class_of,
    default_storage_class,
    find_volume,
    is_bound_to,
    mismatch,
    names_storage_class,
)
from kactors.client.errors import TerminalError
from kactors.client.events import NORMAL, WARNING
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.controllers.object_controller import ObjectController, OwnWrites
from kactors.controllers.persistentvolume.protection import claims_of_pod
from kactors.controllers.pods import node_of
from kactors.runtime import current_time

NO_PROVISIONER: Final = "kubernetes.io/no-provisioner"
PROVISIONER: Final = "volume.kubernetes.io/storage-provisioner"
_OLD_PROVISIONER: Final = "volume.beta.kubernetes.io/storage-provisioner"
PROVISIONED_BY: Final = "pv.kubernetes.io/provisioned-by"
_CLOSE: Final = 0.01
_NOT_RECYCLED: Final = "VolumeFailedRecycle"
_OF_VOLUME: Final = ("accessModes", "capacity", "currentVolumeAttributesClassName")
_TEMPORARY: Final = re.compile(r"/tmp/.+")  # noqa: S108 - what upstream's deleter accepts


class PersistentVolumeBinder(ObjectController):
    """Binds claims to volumes, and reclaims released volumes.

    All waiting claims are processed again after each period, not when a volume appears.

    Attributes:
        resync_seconds: ``--pvclaimbinder-sync-period``.
    """

    component: ClassVar[str] = "persistentvolume-controller"
    workers: ClassVar[int] = 2
    resync_seconds: ClassVar[float] = 15.0

    def setup(self) -> None:
        """Watch claims, volumes, StorageClasses, and the pods that use claims."""
        self._order = self.random("order of claims")
        self.claims = self.observes("persistentvolumeclaims", self._keys_of_claim).lister
        handler = ResourceEventHandlerFuncs(
            add=self._on_volume, delete=self._on_volume, update=self._on_changed_volume
        )
        volumes = self.follows("persistentvolumes", handler)
        self.volumes, self.volume_writes = volumes.lister, OwnWrites(volumes)
        self.classes = self.observes("storageclasses", lambda _: ()).lister
        self.pods = self.observes("pods", lambda _: ()).lister

    def on_leading(self) -> None:
        """Start the resync period."""
        self._begun = current_time()

    def _until_resync(self) -> float:
        """Return the seconds until the next resync."""
        left = self.resync_seconds - (current_time() - self._begun) % self.resync_seconds
        return left if left > _CLOSE else left + self.resync_seconds

    def _keys_of_claim(self, claim: Object) -> list[str]:
        volume = field(claim, "spec", "volumeName")
        return [key_of(claim), *([volume] if volume else [])]

    def _on_volume(self, volume: Object, delay: float = 0.0) -> None:
        """Queue a volume, and its claim after a delay."""
        self.queue.add(name_of(volume))
        if reference := field(volume, "spec", "claimRef"):
            self.queue.add_after(key_of_claim(reference), delay)

    def _on_changed_volume(self, old: Object, new: Object) -> None:
        self._on_volume(new)
        if field(old, "spec", "claimRef") != field(new, "spec", "claimRef"):
            # Upstream finds the earlier claim only in a resync, so another can take its volume.
            self._on_volume(old, self.resync_seconds)

    async def reconcile(self, key: str) -> float | None:
        """Execute the next step for a claim or a volume."""
        if "/" in key:
            claim = self.claims.get_by_key(key)
            if claim is None:
                return None
            await self._sync_claim(claim)
            # A lost claim gets its volume back if that becomes free.
            is_lost = field(claim, "status", "phase") == "Lost"
            waits = is_lost or BIND_COMPLETED not in annotations_of(claim)
            # Upstream takes the claims from a Go map, so any of them may get a new volume.
            return self._until_resync() + self._order.uniform(0, _CLOSE) if waits else None
        if (volume := self.volumes.get_by_key(key)) is None:
            return None
        if self.volume_writes.behind(key):
            return 1.0
        await self._sync_volume(volume)
        # What is to be emptied may still be in use.
        return self._until_resync() if _reclaim_policy_of(volume) == "Recycle" else None

    # -- claims ------------------------------------------------------------------------------

    async def _sync_claim(self, claim: Object) -> None:
        name = field(claim, "spec", "volumeName")
        volume = self.volumes.get(name) if name else None
        if BIND_COMPLETED in annotations_of(claim):
            await self._sync_bound(claim, volume)
        elif name:
            await self._sync_named(claim, volume)
        else:
            await self._sync_free(claim)

    async def _sync_bound(self, claim: Object, volume: Object | None) -> None:
        if volume is None:
            lost = "its" if field(claim, "spec", "volumeName") else "reference to"
            message = f"Bound claim has lost {lost} PersistentVolume. Data on the volume is lost!"
            await self._mark_lost(claim, "ClaimLost", message)
        elif field(volume, "spec", "claimRef") is None or is_bound_to(volume, claim):
            await self._bind(claim, volume)
        else:
            message = "Two claims are bound to the same volume, this one is bound incorrectly"
            await self._mark_lost(claim, "ClaimMisbound", message)

    async def _sync_named(self, claim: Object, volume: Object | None) -> None:
        """Bind a claim that names its volume."""
        if volume is None:
            await self._mark_pending(claim)
        elif field(volume, "spec", "claimRef") is None:
            if why := mismatch(volume, claim):
                message = f'Cannot bind to requested volume "{name_of(volume)}": {why}'
                self.recorder.event(claim, WARNING, "VolumeMismatch", message)
                await self._mark_pending(claim)
            else:
                await self._bind(claim, volume)
        elif is_bound_to(volume, claim):
            await self._bind(claim, volume)
        else:
            message = f'volume "{name_of(volume)}" already bound to a different claim.'
            self.recorder.event(claim, WARNING, "FailedBinding", message)
            if BOUND_BY_CONTROLLER not in annotations_of(claim):
                await self._mark_pending(claim)

    async def _sync_free(self, claim: Object) -> None:
        """Find or provision a volume for a claim."""
        storage_class = self.classes.get(class_of(claim)) if class_of(claim) else None
        delayed = field(storage_class or {}, "volumeBindingMode") == "WaitForFirstConsumer"
        volume = find_volume(claim, self.volumes.list(), delayed=delayed)
        if volume is not None:
            await self._bind(claim, volume)
            return
        if await self._assign_default_class(claim):
            return
        if delayed and SELECTED_NODE not in annotations_of(claim):
            self._tell_delay(claim)
        elif class_of(claim):
            await self._provision(claim, storage_class)
        else:
            message = "no persistent volumes available for this claim and no storage class is set"
            self.recorder.event(claim, NORMAL, "FailedBinding", message)
        await self._mark_pending(claim)

    async def _assign_default_class(self, claim: Object) -> bool:
        """Set the default StorageClass of a claim without one; return whether one exists.

        The class may be newer than the claim. Source: ``assignDefaultStorageClass``.
        """
        name = None if names_storage_class(claim) else default_storage_class(self.classes.list())
        if name is None:
            return False
        changed = replaced(claim, name, "spec", "storageClassName")
        await self.client.resource("persistentvolumeclaims").update(changed)
        return True

    def _tell_delay(self, claim: Object) -> None:
        """Record why a claim is pending; source: ``emitEventForUnboundDelayBindingClaim``."""
        pods = [
            name_of(pod)
            for pod in self.pods.list(namespace_of(claim))
            if name_of(claim) in claims_of_pod(pod) and not node_of(pod) and not is_terminal(pod)
        ]
        reason, message = "WaitForPodScheduled", f"waiting for pod {''.join(pods)} to be scheduled"
        if len(pods) > 1:
            message = f"waiting for pods {','.join(pods)} to be scheduled"
        elif not pods:
            reason = "WaitForFirstConsumer"
            message = "waiting for first consumer to be created before binding"
        self.recorder.event(claim, NORMAL, reason, message)

    async def _provision(self, claim: Object, storage_class: Object | None) -> None:
        """Request a volume from the provisioner of the StorageClass.

        Source: ``provisionClaim``, ``provisionClaimOperationExternal``.
        """
        if storage_class is None:
            message = f'storageclass.storage.k8s.io "{class_of(claim)}" not found'
            self.recorder.event(claim, WARNING, "ProvisioningFailed", message)
            return
        provisioner = storage_class["provisioner"]
        if provisioner == NO_PROVISIONER:
            message = f"no volume plugin matched name: {provisioner}"
            self.recorder.event(claim, WARNING, "ProvisioningFailed", message)
            return
        if annotations_of(claim).get(PROVISIONER) != provisioner:
            asked = dict.fromkeys((PROVISIONER, _OLD_PROVISIONER), provisioner)
            annotations = {**annotations_of(claim), **asked}
            changed = replaced(claim, annotations, "metadata", "annotations")
            await self.client.resource("persistentvolumeclaims").update(changed)
        message = (
            "Waiting for a volume to be created either by the external provisioner "
            f"'{provisioner}' or manually by the system administrator. If volume creation is "
            "delayed, please verify that the provisioner is running and correctly registered."
        )
        self.recorder.event(claim, NORMAL, "ExternalProvisioning", message)

    async def _bind(self, claim: Object, volume: Object) -> None:
        """Update both objects, the volume first: the volume of a bound claim must exist."""
        volumes = self.client.resource("persistentvolumes")
        claims = self.client.resource("persistentvolumeclaims")
        if (changed := bound_volume(volume, claim)) is not None:
            volume = await volumes.update(changed)
        await self._set_phase(volume, "Bound")
        if (changed := bound_claim(claim, volume)) is not None:
            claim = await claims.update(changed)
        await self.write_status("persistentvolumeclaims", claim, bound_status(claim, volume))

    async def _mark_pending(self, claim: Object) -> None:
        await self.write_status("persistentvolumeclaims", claim, _without_volume(claim, "Pending"))

    async def _mark_lost(self, claim: Object, reason: str, message: str) -> None:
        if field(claim, "status", "phase") != "Lost":
            self.recorder.event(claim, WARNING, reason, message)
        await self.write_status("persistentvolumeclaims", claim, _without_volume(claim, "Lost"))

    # -- volumes -----------------------------------------------------------------------------

    async def _set_phase(self, volume: Object, phase: str, message: str = "") -> Object:
        status = {
            key: text for key, text in (volume.get("status") or {}).items() if key != "message"
        }
        if message:
            status["message"] = message
        written = await self.write_status("persistentvolumes", volume, {**status, "phase": phase})
        if written is not volume:
            self.volume_writes.note(name_of(volume), written)
        return written

    async def _sync_volume(self, volume: Object) -> None:
        reference = field(volume, "spec", "claimRef")
        if reference is None or not reference.get("uid"):
            await self._set_phase(volume, "Available")
            return
        claim = await self._claim_of(reference)
        if claim is None:
            await self._release(volume)
        elif (bound := field(claim, "spec", "volumeName")) == name_of(volume):
            await self._set_phase(volume, "Bound")
        elif not bound:
            self.queue.add(key_of(claim))  # it will find that the volume is its own
            # The claim does not name the volume, so its deletion would go unnoticed.
            self.queue.add_after(name_of(volume), self._until_resync())
        elif PROVISIONED_BY in annotations_of(volume) and _reclaim_policy_of(volume) == "Delete":
            await self._release(volume)  # it was made for a claim that has found another
        else:
            await self._unbind(volume)

    async def _claim_of(self, reference: Object) -> Object | None:
        """Return the claim that a volume refers to, from the cache or else from the apiserver."""
        name, namespace = reference.get("name"), reference.get("namespace")
        if not (name and namespace):
            raise TerminalError("the claimRef has a uid, but lacks a name or a namespace")
        claim = self.claims.get(name, namespace)
        if claim is None or uid_of(claim) != reference["uid"]:
            try:
                claim = await self.client.resource("persistentvolumeclaims").get(name, namespace)
            except NotFound:
                return None
        return claim if uid_of(claim) == reference["uid"] else None

    async def _unbind(self, volume: Object) -> None:
        """Release a volume whose claim is bound to another one; keep a reservation by its user.

        Source: ``unbindVolume``.
        """
        if BOUND_BY_CONTROLLER in annotations_of(volume):
            annotations = {
                key: text
                for key, text in annotations_of(volume).items()
                if key != BOUND_BY_CONTROLLER
            }
            spec = {key: part for key, part in volume["spec"].items() if key != "claimRef"}
            free = replaced({**volume, "spec": spec}, annotations, "metadata", "annotations")
        else:
            free = without(volume, "spec", "claimRef", "uid")
        free = await self.client.resource("persistentvolumes").update(free)
        await self._set_phase(free, "Available")

    async def _release(self, volume: Object) -> None:
        """Release a volume whose claim is gone, and reclaim it."""
        if field(volume, "status", "phase") not in RELEASED_PHASES:
            volume = await self._set_phase(volume, "Released")
        await self._reclaim(volume)

    async def _reclaim(self, volume: Object) -> None:
        """Apply the reclaim policy to a released volume.

        Source: ``reclaimVolume``, ``deleteVolumeOperation``.
        """
        policy, source = _reclaim_policy_of(volume), volume["spec"]
        if policy == "Recycle":
            await self._recycle(volume)
            return
        if policy != "Delete" or PROVISIONED_BY in annotations_of(volume) or "csi" in source:
            return  # it stays, or its provisioner deletes it
        path = field(volume, "spec", "hostPath", "path")
        if path is not None and _TEMPORARY.fullmatch(path):
            await self.client.resource("persistentvolumes").delete(name_of(volume))
            return
        message = (
            f'error getting deleter volume plugin for volume "{name_of(volume)}": '
            f"no {'' if 'local' in source else 'deletable '}volume plugin matched"
        )
        if path is not None:
            message = f"host_path deleter only supports /tmp/.+ but received provided {path}"
        await self._fail(volume, "VolumeFailedDelete", message)

    async def _recycle(self, volume: Object) -> None:
        """Delete the files of a volume to reuse it; source: ``recycleVolumeOperation``."""
        reference = volume["spec"]["claimRef"]
        name, namespace = reference["name"], reference["namespace"]
        users = sorted(
            key_of(pod)
            for pod in self.pods.list(namespace)
            if name in claims_of_pod(pod) and not is_terminal(pod)
        )
        if users and self.claims.get(name, namespace) is None:
            message = f"Volume is used by pods: {','.join(users)}"
            self.recorder.event(volume, NORMAL, _NOT_RECYCLED, message)
        elif volume["spec"].keys() & {"hostPath", "nfs"}:
            self.recorder.event(volume, NORMAL, "VolumeRecycled", "Volume recycled")
            await self._unbind(volume)
        else:
            await self._fail(volume, _NOT_RECYCLED, "No recycler plugin found for the volume!")

    async def _fail(self, volume: Object, reason: str, message: str) -> None:
        """Record once why a volume cannot be reclaimed."""
        if field(volume, "status", "phase") != "Failed":
            self.recorder.event(volume, WARNING, reason, message)
            await self._set_phase(volume, "Failed", message)


def key_of_claim(reference: Object) -> str:
    """Return the key of the claim in a ``claimRef``, all of whose fields are optional."""
    return f"{reference.get('namespace', '')}/{reference.get('name', '')}"


def _without_volume(claim: Object, phase: str) -> Object:
    """Return the status of a claim without a volume; source: ``updateClaimStatus``."""
    status: Object = claim.get("status") or {}
    return {
        **{key: value for key, value in status.items() if key not in _OF_VOLUME},
        "phase": phase,
    }


def _reclaim_policy_of(volume: Object) -> str:
    policy: str = field(volume, "spec", "persistentVolumeReclaimPolicy", default="Retain")
    return policy
