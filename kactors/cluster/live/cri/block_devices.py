"""Block devices of volumes, mounted as a file system or passed to pods directly.

If the path of a volume is a device, it is formatted at its first use, and mounted once for all pods
of the node. Volumes that the cluster has created are directories; if a pod requests one as a
device, it is a file with a loop device.

Source: kubernetes pkg/volume/local/local.go, pkg/volume/util/volumepathhandler.
"""

from contextlib import suppress
from typing import Final

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.quantity import value
from kactors.cluster.live.cri.node_filesystem import CommandFailed, NodeFilesystem

_FILE_SYSTEM: Final = "ext4"


def is_block(volume: Object) -> bool:
    """Return whether a PersistentVolume has the mode Block."""
    return bool(field(volume, "spec", "volumeMode") == "Block")


def path_on_node(volume: Object) -> str:
    """Return the local path of a PersistentVolume; empty if it has none."""
    for kind in ("hostPath", "local"):
        if path := field(volume, "spec", kind, "path"):
            return str(path)
    return ""


@attrs.define
class BlockDevices:
    """The block devices behind the volumes of one node."""

    filesystem: NodeFilesystem
    _loops: dict[str, str] = attrs.field(factory=dict, init=False)  # devices by volume

    def mount_point(self, volume: Object) -> str:
        """Return the mount point of a volume's device; empty if it has no file system."""
        path = path_on_node(volume)
        if not path or is_block(volume) or not self.filesystem.seen(path).is_block_device():
            return ""
        return f"{self.filesystem.base}/devices/{name_of(volume)}"

    def device(self, volume: Object) -> str:
        """Return the device of a volume for pods; empty if there is none."""
        return self._loops.get(name_of(volume)) or path_on_node(volume)

    async def prepare(self, volume: Object) -> None:
        """Create or attach a volume's device. Raises: `CommandFailed`, `OSError`."""
        if is_block(volume) and not path_on_node(volume):
            await self._attach_loop_device(volume)
        elif point := self.mount_point(volume):
            await self._mount_device(volume, path_on_node(volume), point)

    async def _attach_loop_device(self, volume: Object) -> None:
        name = name_of(volume)
        if name in self._loops:
            return
        file = f"{self.filesystem.claimed}/{name}.device"
        with self.filesystem.seen(file).open("ab") as image:
            image.truncate(value(field(volume, "spec", "capacity", "storage", default="0")))
        known = (await self.filesystem.run("losetup", "--associated", file)).decode()
        if not known:
            known = (await self.filesystem.run("losetup", "--find", "--show", file)).decode()
        self._loops[name] = known.partition(":")[0].strip()

    async def _mount_device(self, volume: Object, device: str, point: str) -> None:
        if point in self.filesystem.mounted(point):
            return
        kind = field(volume, "spec", "local", "fsType") or _FILE_SYSTEM
        try:
            await self.filesystem.run("blkid", device)
        except CommandFailed:  # nothing is on it
            await self.filesystem.run(f"mkfs.{kind}", "-q", device)
        self.filesystem.seen(point).mkdir(parents=True, exist_ok=True)
        await self.filesystem.run("mount", device, point)

    async def release(self, volume: Object) -> None:
        """Undo `prepare` when no pod of the node uses the volume."""
        loop = self._loops.pop(name_of(volume), "")
        with suppress(CommandFailed):
            if loop:
                await self.filesystem.run("losetup", "--detach", loop)
            elif (point := self.mount_point(volume)) in self.filesystem.mounted(point or "/none"):
                await self.filesystem.run("umount", point)
