"""The attach/detach controller: attaches volumes to the nodes whose pods use them.

A volume is detached from a node when no pod there needs it and the node has unmounted it. A node
that is not ready cannot report that: its volumes are detached after six minutes, or at once if it
has the taint out-of-service. A healthy node keeps mounted volumes as long as necessary. A deleted
node counts as not ready, with the mounts that it last reported.

Source: kubernetes pkg/controller/volume/attachdetach/reconciler/reconciler.go, util/util.go; the
attacher of pkg/volume/csi; external-attacher.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import ClassVar, Final

from kactors.api.errors import AlreadyExists, NotFound
from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    is_true,
    key_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.volume_binding import attached_volume_name, attachment_name, class_of
from kactors.client.events import NORMAL, WARNING
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.console.durations import parse_seconds
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.persistentvolume.controller import key_of_claim
from kactors.controllers.persistentvolume.protection import claims_of_pod
from kactors.controllers.pod_garbage_collector import OUT_OF_SERVICE
from kactors.controllers.pods import node_of
from kactors.runtime import current_time, sleep

ATTACHMENTS: Final = "volumeattachments"
ATTACH_SECONDS: Final = "behaviour.kactors.dev/attach-seconds"
#: ``maxWaitForUnmountDuration``.
UNMOUNT_SECONDS: Final = 360.0
_BY_CLAIM: Final = "claim"
_BY_VOLUME: Final = "volume"
_BUSY_SECONDS: Final = 5.0


def attachment(volume: Object, node: str) -> Object:
    """Return the VolumeAttachment for a volume and a node, with a name derived from both."""
    driver, handle = volume["spec"]["csi"]["driver"], volume["spec"]["csi"]["volumeHandle"]
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "metadata": {"name": attachment_name(handle, driver, node)},
        "spec": {
            "attacher": driver,
            "nodeName": node,
            "source": {"persistentVolumeName": name_of(volume)},
        },
    }


def may_be_shared(volume: Object) -> bool:
    """Return whether several nodes may have a volume; source: ``IsMultiAttachAllowed``."""
    modes = field(volume, "spec", "accessModes", default=())
    return not modes or bool({"ReadWriteMany", "ReadOnlyMany"} & set(modes))


def needs_volumes(pod: Object) -> bool:
    """Return whether a pod needs its volumes attached.

    A pod that is being deleted needs them until its containers have stopped. Source:
    ``DetermineVolumeAction``, ``IsPodTerminated``.
    """
    if not node_of(pod) or is_terminal(pod):
        return False
    return not is_being_deleted(pod) or any(
        "running" in (status.get("state") or {})
        for key in ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
        for status in field(pod, "status", key, default=())
    )


def may_detach(node: Object | None, volume: str, seconds: float) -> bool:
    """Return whether a volume that no pod of a node uses may be detached.

    Args:
        node: the node; ``None`` if nothing is known of it.
        volume: the name of the volume in ``status.volumesInUse``.
        seconds: the time since the last pod with the volume has ended there.
    """
    if node is None:
        return True
    taints = field(node, "spec", "taints", default=())
    if any(taint.get("key") == OUT_OF_SERVICE for taint in taints):
        return True
    mounted = volume in field(node, "status", "volumesInUse", default=())
    return not mounted or (seconds > UNMOUNT_SECONDS and not is_true(node, "Ready"))


def _volume_of(volume_attachment: Object) -> tuple[str, ...]:
    name = field(volume_attachment, "spec", "source", "persistentVolumeName")
    return (name,) if name else ()


def _claims_of(pod: Object) -> tuple[str, ...]:
    """Return the keys of the claims of a pod that has a node."""
    if not needs_volumes(pod):
        return ()
    return tuple([f"{namespace_of(pod)}/{name}" for name in claims_of_pod(pod)])


def _is_attachment_of(volume_attachment: Object, volume: Object) -> bool:
    """Return whether an attachment has the name that this controller would give it."""
    driver, handle = (field(volume, "spec", "csi", key) for key in ("driver", "volumeHandle"))
    return name_of(volume_attachment) == attachment_name(
        handle, driver, field(volume_attachment, "spec", "nodeName")
    )


class AttachDetachController(ObjectController):
    """Attaches and detaches CSI volumes, by the name of the PersistentVolume.

    Attachments that other clients have created are not changed, as in upstream.
    """

    component: ClassVar[str] = "attachdetach-controller"

    def setup(self) -> None:
        """Watch pods with claims, volumes, VolumeAttachments, nodes and CSIDrivers."""
        self.claims = self.observes("persistentvolumeclaims", self._volume_keys_of_claim).lister
        self.volumes = self.observes("persistentvolumes", lambda obj: (name_of(obj),)).lister
        self.pods = self.observes(
            "pods", self._volume_keys_of_pod, indexes={_BY_CLAIM: _claims_of}
        ).indexer
        attachments = self.observes(ATTACHMENTS, _volume_of, indexes={_BY_VOLUME: _volume_of})
        self.attachments = attachments.indexer
        self._held: dict[str, dict[str, None]] = {}  # volumes that wait for a change of a node
        self._deleted: dict[str, Object] = {}  # what is left of nodes that had mounts
        self.follows("nodes", ResourceEventHandlerFuncs(delete=self._remember_mounts))
        self.nodes = self.observes("nodes", lambda node: self._held.pop(name_of(node), ())).lister
        self.drivers = self.observes("csidrivers", self._volume_keys_of_driver).lister
        self._attached: dict[str, Object] = {}  # volumes with attachments, by name
        self._requested: dict[str, str] = {}  # the attachment of a volume, until it is cached
        self._unused_since: dict[str, float] = {}
        self._refused: dict[str, set[str]] = {}  # nodes by the volume that they cannot have

    def _remember_mounts(self, node: Object) -> None:
        """Keep the mounts of a deleted node, but not its health; source: ``nodeDelete``."""
        self._deleted.pop(name_of(node), None)
        if mounts := field(node, "status", "volumesInUse"):
            self._deleted[name_of(node)] = {"status": {"volumesInUse": mounts}}

    def _volume_keys_of_driver(self, driver: Object) -> list[str]:
        return [
            name_of(volume)
            for volume in self.volumes.list()
            if field(volume, "spec", "csi", "driver") == name_of(driver)
        ]

    def _volume_keys_of_claim(self, claim: Object) -> tuple[str, ...]:
        name = field(claim, "spec", "volumeName")
        return (name,) if name else ()

    def _volume_keys_of_pod(self, pod: Object) -> list[str]:
        claims = (self.claims.get_by_key(key) for key in _claims_of(pod))
        return [
            name
            for claim in claims
            if claim is not None
            for name in self._volume_keys_of_claim(claim)
        ]

    async def reconcile(self, key: str) -> float | None:
        """Attach a volume to the nodes that need it, and detach it from others."""
        if await self._cache_lacks_attachment(key):
            return _BUSY_SECONDS  # the volume looks free, and a second node would get it
        volume = self.volumes.get(key)
        attachments = self._own_attachments(key, volume)
        users = self._pods_using(volume)
        in_use = "" if volume is None else attached_volume_name(volume)
        leaving = [attachment for attachment in attachments if is_being_deleted(attachment)]
        present = [attachment for attachment in attachments if not is_being_deleted(attachment)]
        wait = await self._detach(present, {node_of(pod) for pod in users}, in_use, leaving)
        if volume is None or field(volume, "spec", "csi") is None:
            return wait
        nodes = {attachment["spec"]["nodeName"]: attachment for attachment in attachments}
        refused: set[str] = set()
        for pod in users:
            node = node_of(pod)
            if node in nodes:
                continue
            if nodes and not may_be_shared(volume):
                wait = min(wait or _BUSY_SECONDS, _BUSY_SECONDS)
                if leaving:
                    continue  # it is free in a moment
                if node not in self._refused.get(key, ()):
                    self._refuse(pod, volume, users, nodes)
                refused.add(node)
                continue
            new_attachment = attachment(volume, node)
            nodes[node] = new_attachment
            if not may_be_shared(volume):
                self._requested[key] = name_of(new_attachment)
            try:
                await self.client.resource(ATTACHMENTS).create(new_attachment)
            except AlreadyExists:
                wait = _BUSY_SECONDS  # it is on its way out, or the cache is behind
                continue
            message = f'AttachVolume.Attach succeeded for volume "{key}" '
            self.recorder.event(pod, NORMAL, "SuccessfulAttachVolume", message)
        self._refused.pop(key, None)
        if refused:
            self._refused[key] = refused
        return wait

    async def _cache_lacks_attachment(self, key: str) -> bool:
        """Return whether the attachment that was last requested exists, but is not cached yet."""
        name = self._requested.get(key)
        if name is not None and self.attachments.get(name) is None:
            with suppress(NotFound):
                await self.client.resource(ATTACHMENTS).get(name)
                return True
        self._requested.pop(key, None)
        return False

    def _own_attachments(self, key: str, volume: Object | None) -> list[Object]:
        """Return the VolumeAttachments of a volume that this controller has created."""
        last = self._attached.get(key) if volume is None else volume
        attachments = [
            volume_attachment
            for volume_attachment in self.attachments.by_index(_BY_VOLUME, key)
            if last is not None and _is_attachment_of(volume_attachment, last)
        ]
        if last is not None and attachments:
            self._attached[key] = last
        else:
            self._attached.pop(key, None)
        return attachments

    def _pods_using(self, volume: Object | None) -> list[Object]:
        """Return the pods that need a volume attached; source: ``skipAttach``."""
        reference = field(volume or {}, "spec", "claimRef")
        driver = self.drivers.get(field(volume or {}, "spec", "csi", "driver", default=""))
        if reference is None or field(driver or {}, "spec", "attachRequired") is False:
            return []
        key = key_of_claim(reference)
        claim = self.claims.get_by_key(key)
        if volume and claim and field(claim, "spec", "volumeName") != name_of(volume):
            return []  # a retained volume still names its claim, which may have been created anew
        return sorted(self.pods.by_index(_BY_CLAIM, key), key=key_of)

    def _refuse(
        self, pod: Object, volume: Object, users: Sequence[Object], nodes: dict[str, Object]
    ) -> None:
        """Record that the volume is attached elsewhere; source: ``reportMultiAttachError``."""
        others = [name_of(user) for user in users if node_of(user) in nodes]
        message = (
            f"Volume is already used by pod(s) {', '.join(others)}"
            if others
            else "Volume is already exclusively attached to one node and can't be attached to "
            "another"
        )
        text = f'Multi-Attach error for volume "{name_of(volume)}" {message}'
        self.recorder.event(pod, WARNING, "FailedAttachVolume", text)

    async def _detach(
        self, present: Sequence[Object], wanted: set[str], in_use: str, leaving: list[Object]
    ) -> float | None:
        """Detach a volume from nodes that do not need it; return when to look again.

        Args:
            present: the existing VolumeAttachments.
            wanted: the nodes whose pods need the volume.
            in_use: the volume's name in ``status.volumesInUse``.
            leaving: a list to which the deleted attachments are added.
        """
        waits = []
        for volume_attachment in present:
            name, node = name_of(volume_attachment), volume_attachment["spec"]["nodeName"]
            uid = uid_of(volume_attachment)
            if node in wanted:
                self._unused_since.pop(uid, None)
                continue
            since = self._unused_since.setdefault(uid, current_time())
            waited = current_time() - since
            if (known := self.nodes.get(node)) is not None:
                self._held.setdefault(node, {}).update(dict.fromkeys(_volume_of(volume_attachment)))
            if not (
                may_detach(known or self._deleted.get(node), in_use, waited)
                and may_detach(await self._read_node(node), in_use, waited)
            ):
                waits.append(_BUSY_SECONDS)
                continue
            options = {"preconditions": {"uid": uid}}
            leaving.append(volume_attachment)
            with suppress(NotFound):
                await self.client.resource(ATTACHMENTS).delete(name, options=options)
            self._unused_since.pop(uid, None)
        return min(waits, default=None)

    async def _read_node(self, name: str) -> Object | None:
        """Read a node from the apiserver, because the cache may lack its latest mounts.

        Source: ``verifyVolumeIsSafeToDetach``.
        """
        try:
            return await self.client.resource("nodes").get(name)
        except NotFound:
            return None


class SimulatedAttacher(ObjectController):
    """A replacement for the CSI attacher: each attachment takes half a second."""

    workers: ClassVar[int] = 10

    def setup(self) -> None:
        """Watch VolumeAttachments, volumes and StorageClasses."""
        self.attachments = self.reconciles(ATTACHMENTS).lister
        self.volumes = self.observes("persistentvolumes", lambda _: ()).lister
        self.classes = self.observes("storageclasses", lambda _: ()).lister

    async def reconcile(self, key: str) -> float | None:
        """Mark a VolumeAttachment as attached."""
        volume_attachment = self.attachments.get(key)
        if (
            volume_attachment is None
            or is_being_deleted(volume_attachment)
            or field(volume_attachment, "status", "attached")
        ):
            return None
        volume = self.volumes.get(next(iter(_volume_of(volume_attachment)), ""))
        storage_class = None if volume is None else self.classes.get(class_of(volume))
        seconds = parse_seconds(annotations_of(storage_class or {}).get(ATTACH_SECONDS, ""))
        await sleep(0.5 if seconds is None else seconds)
        try:
            await self.write_status(ATTACHMENTS, volume_attachment, {"attached": True})
        except NotFound:
            return None
        return None
