"""Mounting of PersistentVolumes on one node, with attachment checks and expansion.

Source: kubernetes pkg/kubelet/volumemanager/populator/desired_state_of_world_populator.go
(createVolumeSpec, getPVCExtractPV), pkg/volume/csi/csi_attacher.go (waitForVolumeAttachment),
pkg/volume/util/operationexecutor/operation_generator.go (nodeExpandVolume).
"""

from collections.abc import Callable, Iterator
from fnmatch import fnmatchcase
from typing import Any, Final

from kactors.api.errors import ApiError, Forbidden, NotFound
from kactors.api.meta import is_being_deleted, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.quantity import value
from kactors.api.volume_binding import attached_volume_name, attachment_name
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.faults.services import VolumeFault, VolumeFull, VolumeLost, VolumeReadOnly, VolumeStuck
from kactors.interpreter import classes
from kactors.node.errors import VolumeNotAttached, VolumeNotReady
from kactors.node.runtime.cri import VolumeDir

#: The kinds of faults that `VolumeStore` applies.
VOLUME_FAULTS: Final = (VolumeFull, VolumeLost, VolumeReadOnly, VolumeStuck)


@classes.define
class _Trouble:
    fault: Any
    refused: int  # operations that had failed before
    felt: bool = False


@classes.define
class _Stored:
    """The files of one volume, and the claim that it is bound to."""

    directory: VolumeDir
    claim: str


class VolumeStore:
    """The contents of all PersistentVolumes of a cluster, which its nodes share.

    Faults can be injected into it: it is a `kactors.faults.services.FaultyService`.
    """

    def __init__(self) -> None:
        self._volumes: dict[str, _Stored] = {}
        self._troubles: dict[str, _Trouble] = {}
        self._felt: dict[str, None] = {}  # owners of faults that are over

    def _volumes_matching(self, pattern: str) -> list[_Stored]:
        return [stored for stored in self._volumes.values() if fnmatchcase(stored.claim, pattern)]

    def _refused_count(self, pattern: str) -> int:
        return sum(stored.directory.refused for stored in self._volumes_matching(pattern))

    def directory(self, volume: str, claim: str) -> VolumeDir:
        """Return the directory of a volume, which is created if necessary.

        Args:
            volume: the name of the PersistentVolume.
            claim: the claim, as ``namespace/name``.
        """
        known = self._volumes.get(volume)
        if known is None or known.claim != claim:
            files = {} if known is None else known.directory.files
            known = self._volumes[volume] = _Stored(VolumeDir(files), claim)
            self._apply(claim)
        return known.directory

    def remove(self, volume: str) -> None:
        """Delete a volume with its files; no error if it does not exist."""
        self._volumes.pop(volume, None)

    def is_lost(self, claim: str) -> bool:
        """Return whether a fault makes the volume of a claim unavailable."""
        return self._is_affected_by(claim, VolumeLost)

    def is_stuck(self, claim: str) -> bool:
        """Return whether a fault prevents unmounting the volume of a claim."""
        return self._is_affected_by(claim, VolumeStuck)

    def _is_affected_by(self, claim: str, kind: type[VolumeFault]) -> bool:
        met = [
            trouble
            for trouble in self._troubles.values()
            if isinstance(trouble.fault, kind) and fnmatchcase(claim, trouble.fault.claim)
        ]
        for trouble in met:
            trouble.felt = True
        return bool(met)

    # -- faults --------------------------------------------------------------------------

    def begin_fault(self, owner: str, fault: Any) -> None:
        """Activate a fault."""
        self._troubles[owner] = _Trouble(fault, self._refused_count(fault.claim))
        self._apply(fault.claim)

    def end_fault(self, owner: str) -> None:
        """End a fault; no error if it is not active."""
        if self.felt(owner):
            self._felt[owner] = None
        trouble = self._troubles.pop(owner, None)
        if trouble is not None:
            self._apply(trouble.fault.claim)

    def felt(self, owner: str) -> bool:
        """Return whether a fault has made a difference so far."""
        trouble = self._troubles.get(owner)
        if trouble is None:
            return owner in self._felt
        return trouble.felt or self._refused_count(trouble.fault.claim) > trouble.refused

    def _apply(self, pattern: str) -> None:
        """Apply the active faults to the mounted directories of the matching claims."""
        faults = [trouble.fault for trouble in self._troubles.values()]
        for stored in self._volumes_matching(pattern):
            kinds = {type(fault) for fault in faults if fnmatchcase(stored.claim, fault.claim)}
            stored.directory.lost = VolumeLost in kinds
            stored.directory.read_only = VolumeReadOnly in kinds
            stored.directory.full = VolumeFull in kinds


_ONE_POD: Final = "ReadWriteOncePod"
_RESIZES: Final = ("Resizing", "FileSystemResizePending")


@classes.frozen
class MountedClaim:
    """A volume that a pod has mounted on this node.

    Attributes:
        volume: name of the PersistentVolume.
        attached: its name as an attached volume; empty if it is none.
    """

    volume: str
    attached: str


def claims_of(pod: Object) -> Iterator[tuple[str, str]]:
    """Yield the names of a pod's volumes with a claim, each with the claim's name."""
    for volume in pod["spec"].get("volumes") or ():
        if "persistentVolumeClaim" in volume:
            yield volume["name"], volume["persistentVolumeClaim"]["claimName"]
        elif "ephemeral" in volume:
            yield volume["name"], f"{name_of(pod)}-{volume['name']}"


@classes.define
class ClaimedVolumes:
    """Mounts and unmounts the PersistentVolumes of the pods on one node.

    Args:
        client: the client for the apiservers.
        store: the contents of the volumes.
        mounted: the machine's mounts by pod UID and claim, which outlast the kubelet.
        report: reports `in_use` in the Node's status.
        attach: whether CSI volumes must be attached by a controller before they are mounted.
    """

    _client: Client
    _store: VolumeStore
    _node: str
    _mounted: dict[str, dict[str, MountedClaim]]
    _report: Callable[[], None]
    _attach: bool

    @property
    def in_use(self) -> tuple[str, ...]:
        """The attached volumes that must not be detached, for ``status.volumesInUse``."""
        names = {mount.attached for mounts in self._mounted.values() for mount in mounts.values()}
        return tuple(sorted(names - {""}))

    async def mount(self, pod: Object) -> dict[str, VolumeDir]:
        """Mount a pod's PersistentVolumes; return the directories by volume name.

        Raises:
            VolumeNotReady: a volume is not bound, not attached, lost, or in use.
        """
        mounts = {}
        for name, claim in claims_of(pod):
            try:
                mounts[name] = await self._mount_claim(pod, claim)
            except NotFound as error:
                raise VolumeNotReady(str(error)) from error
            except (ApiError, ClientError) as error:
                key = f"{namespace_of(pod)}/{claim}"
                mounted = self._mounted.get(uid_of(pod), {}).get(key)
                if mounted is None:
                    raise VolumeNotReady(f"{claim} could not be read: {error}") from error
                mounts[name] = self._store.directory(mounted.volume, key)
        return mounts

    async def _mount_claim(self, pod: Object, name: str) -> VolumeDir:
        namespace, uid = namespace_of(pod), uid_of(pod)
        key = f"{namespace}/{name}"
        claim = await self._client.resource("persistentvolumeclaims").get(name, namespace)
        volume_name: str = field(claim, "spec", "volumeName", default="")
        if not volume_name or field(claim, "status", "phase") != "Bound":
            raise VolumeNotReady(f"error processing PVC {key}: PVC is not bound")
        volume = await self._client.resource("persistentvolumes").get(volume_name)
        if field(volume, "spec", "claimRef", "uid") != uid_of(claim):
            raise VolumeNotReady(f"error processing PVC {key}: PV {volume_name} is not its own")
        one_pod = _ONE_POD in (field(volume, "spec", "accessModes", default=()) or ())
        attached = attached_volume_name(volume) if self._attach else ""
        pod_mounts = self._mounted.setdefault(uid, {})
        if key not in pod_mounts:
            if one_pod and self._is_used_by_another(uid, volume_name):
                raise VolumeNotReady(
                    "volume uses the ReadWriteOncePod access mode and is already in use by "
                    "another pod"
                )
            if attached and not await self._is_attached(volume):
                if await self._requires_attachment(volume):
                    raise VolumeNotAttached(f"{volume_name} is not attached to {self._node} yet")
                attached = ""
            if self._store.is_lost(key):
                raise VolumeNotReady(f"volume {volume_name}: input/output error")
            pod_mounts[key] = MountedClaim(volume_name, attached)
            if attached:
                self._report()
        await self._expand(claim, volume)
        directory = self._store.directory(volume_name, key)
        directory.source = volume
        return directory

    def _is_used_by_another(self, uid: str, volume: str) -> bool:
        return any(
            mount.volume == volume
            for other, mounted in self._mounted.items()
            if other != uid
            for mount in mounted.values()
        )

    async def _is_attached(self, volume: Object) -> bool:
        source = volume["spec"]["csi"]
        name = attachment_name(source["volumeHandle"], source["driver"], self._node)
        try:
            attachment = await self._client.resource("volumeattachments").get(name)
        except NotFound, Forbidden:  # a node may read only the attachments that exist for it
            return False
        return bool(field(attachment, "status", "attached")) and not is_being_deleted(attachment)

    async def _requires_attachment(self, volume: Object) -> bool:
        """Return whether the driver of a volume attaches it; source: ``skipAttach``."""
        try:
            driver = await self._client.resource("csidrivers").get(volume["spec"]["csi"]["driver"])
        except NotFound:
            return True
        return field(driver, "spec", "attachRequired") is not False

    async def _expand(self, claim: Object, volume: Object) -> None:
        """Expand the file system after its volume has grown, and update the claim's capacity."""
        has = field(volume, "spec", "capacity", "storage", default="0")
        known = field(claim, "status", "capacity", "storage", default=has)
        if value(has) <= value(known):
            return
        conditions = [{"$patch": "delete", "type": kind} for kind in _RESIZES]
        status = {
            "capacity": {"storage": has},
            "conditions": conditions,
            "allocatedResources": None,
            "allocatedResourceStatuses": None,
        }
        claims = self._client.resource("persistentvolumeclaims")
        patch = {"status": status}
        await claims.patch(name_of(claim), patch, namespace_of(claim), subresource="status")

    def unmount(self, uid: str) -> bool:
        """Unmount the volumes of a pod; return whether all of them are unmounted."""
        mounted = self._mounted.get(uid, {})
        for key in [key for key in mounted if not self._store.is_stuck(key)]:
            del mounted[key]
        if not mounted:
            self._mounted.pop(uid, None)
        return not mounted
