"""The directories for the volumes of pods, and their mounts in containers.

Source: kubernetes pkg/kubelet/kubelet_pods.go (makeMounts), pkg/volume/emptydir,
pkg/volume/hostpath, pkg/volume/volume_linux.go (SetVolumeOwnership).
"""

import json
import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import attrs

from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object, field
from kactors.cluster.live.cri.block_devices import BlockDevices, is_block, path_on_node
from kactors.cluster.live.cri.node_filesystem import CommandFailed, NodeFilesystem
from kactors.node.errors import ContainerNotStarted, SandboxFailed
from kactors.node.pods.containers import every_container
from kactors.node.pods.folders import (
    changes_group_always,
    check_host_path,
    common_user,
    file_modes,
    follows_group,
    give_to_group,
    make_mount_points,
    memory_volume_size,
    read_inside,
    resolve_part,
    size_of,
    volume_group,
    write_atomically,
)
from kactors.node.pods.mounts import (
    is_read_only,
    nested_mount_points,
    part_of_volume,
    recursive_read_only,
)
from kactors.node.pods.volumes import as_mounted, is_written_by_cluster
from kactors.node.runtime.cri import VolumeDir

_VOLUMES: Final = "volumes"
_POD: Final = "pod.json"
_OPEN: Final = 0o777
_CLAIM: Final = "persistentVolumeClaim"
_PROPAGATION: Final = {"HostToContainer": 1, "Bidirectional": 2}
Contents = Mapping[str, Mapping[str, VolumeDir]]


@attrs.define
class PodVolumes:
    """The volumes of the pods of one node.

    Attributes:
        contents: the files that the cluster provides, by pod UID and volume name.
    """

    filesystem: NodeFilesystem
    contents: Contents = attrs.field(factory=dict)
    _pods: dict[str, Object] = attrs.field(factory=dict)
    _claimed: dict[str, dict[str, Object]] = attrs.field(factory=dict)  # of each pod, by name
    _devices: BlockDevices = attrs.field(init=False)
    _written: dict[tuple[str, str], Mapping[str, bytes]] = attrs.field(factory=dict)

    def __attrs_post_init__(self) -> None:
        """Create the manager of block devices."""
        self._devices = BlockDevices(self.filesystem)

    def directory(self, uid: str) -> str:
        """Return the directory of a pod in the runtime's view."""
        return f"{self.filesystem.pods}/{uid}"

    def adopt(self, uid: str) -> None:
        """Take over the volumes of a pod from an earlier run of the kubelet."""
        if uid not in self._pods:
            with suppress(OSError, ValueError):
                text = self.filesystem.seen(f"{self.directory(uid)}/{_POD}").read_text("utf-8")
                self._pods[uid] = json.loads(text)

    # -- before the sandbox --------------------------------------------------------------

    async def prepare(self, pod: Object) -> None:
        """Create the directories of a pod.

        Raises:
            SandboxFailed: a volume cannot be prepared.
        """
        uid = uid_of(pod)
        own = self.filesystem.seen(self.directory(uid))
        own.mkdir(parents=True, exist_ok=True)
        record = {"metadata": {"uid": uid}, "spec": pod["spec"]}
        (own / _POD).write_text(json.dumps(record), "utf-8")
        self._pods[uid] = pod
        used = as_mounted(pod)["spec"]["volumes"]
        for volume in pod["spec"].get("volumes") or ():
            if volume not in used and ("hostPath" in volume or _is_claimed(volume)):
                continue  # other kinds cannot be missing, and an ephemeral container may want them
            try:
                await self._create_volume(pod, volume)
            except (OSError, CommandFailed) as problem:
                raise SandboxFailed(f"volume {volume['name']}: {problem}") from problem
        self.refresh(uid)

    async def _create_volume(self, pod: Object, volume: Object) -> None:
        if "hostPath" in volume:
            check_host_path(self.filesystem.seen(volume["hostPath"]["path"]), volume["hostPath"])
            return
        source = self._source(uid_of(pod), volume)
        if source:
            self._claimed.setdefault(uid_of(pod), {})[name_of(source)] = source
            await self._devices.prepare(source)
            if is_block(source):
                return
        path = self.path(uid_of(pod), volume)
        seen_path = self.filesystem.seen(path)
        new = not seen_path.exists()
        seen_path.mkdir(parents=True, exist_ok=True)
        if "image" in volume or is_written_by_cluster(volume):
            return
        if new:
            seen_path.chmod(_OPEN)
        empty = volume.get("emptyDir")
        # A reboot leaves the directory, but not what was mounted on it.
        mounted = seen_path.stat().st_dev != seen_path.parent.stat().st_dev
        if not mounted and empty is not None and empty.get("medium") == "Memory":
            await self._mount_tmpfs(path, memory_volume_size(pod, volume))
        group = volume_group(pod)
        if group is not None and follows_group(volume, source):
            give_to_group(self.filesystem.seen(path), group, changes_group_always(pod, volume))

    async def _mount_tmpfs(self, path: str, size: int) -> None:
        options = "mode=1777" + (f",size={size}" if size else "")
        await self.filesystem.run("mount", "-t", "tmpfs", "-o", options, "tmpfs", path)

    def path(self, uid: str, volume: Object) -> str:
        """Return the directory of a volume in the runtime's view."""
        if "hostPath" in volume:
            return str(volume["hostPath"]["path"])
        if _is_claimed(volume):
            source = self._source(uid, volume)
            name = field(source, "metadata", "name", default="") or volume["name"]
            path = self._devices.mount_point(source) or path_on_node(source)
            return path or f"{self.filesystem.claimed}/{name}"
        return f"{self.directory(uid)}/{_VOLUMES}/{volume['name']}"

    def read(self, pod: Object, name: str, path: str) -> bytes:
        """Return the contents of a file in a volume. Raises: `OSError`."""
        for volume in pod["spec"].get("volumes") or ():
            if volume["name"] == name:
                return read_inside(self.filesystem.seen(self.path(uid_of(pod), volume)), path)
        raise FileNotFoundError(f"there is no volume {name}")

    def _source(self, uid: str, volume: Object) -> Object:
        """Return the PersistentVolume of a pod's volume; empty if it has none."""
        content = self.contents.get(uid, {}).get(volume["name"]) if _is_claimed(volume) else None
        return {} if content is None else content.source

    # -- while it runs -------------------------------------------------------------------

    def refresh(self, only: str = "") -> None:
        """Update the files of ConfigMaps, Secrets and tokens, for one pod or all."""
        for uid in (only,) if only else tuple(self._pods):
            pod, contents = self._pods.get(uid), self.contents.get(uid, {})
            for volume in (pod or {"spec": {}})["spec"].get("volumes") or ():
                content = contents.get(volume["name"])
                if pod is None or content is None:
                    continue
                key, files = (uid, volume["name"]), content.files
                if self._written.get(key) is files:
                    continue
                modes = file_modes(volume, common_user(pod), volume_group(pod))
                if modes is not None and self._written.get(key) != files:
                    write_atomically(self.filesystem.seen(self.path(uid, volume)), files, modes)
                self._written[key] = files

    def mounts(
        self,
        pod: Object,
        container: Object,
        environment: Mapping[str, str],
        *,
        recursive: bool = False,
    ) -> list[dict[str, Any]]:
        """Return the mounts of a container.

        Args:
            recursive: whether the runtime supports recursive read-only mounts.

        Raises:
            ContainerNotStarted: a volume, or a part of it, cannot be mounted.
        """
        volumes = {declared["name"]: declared for declared in pod["spec"].get("volumes") or ()}
        mounts = []
        for mount in container.get("volumeMounts") or ():
            volume = volumes.get(mount["name"])
            if volume is None:
                purpose = f'to mount into container "{container["name"]}"'
                text = f'cannot find volume "{mount["name"]}" {purpose}'
                raise ContainerNotStarted("CreateContainerConfigError", text)
            path = self.path(uid_of(pod), volume)
            if is_written_by_cluster(volume):
                points = nested_mount_points(every_container(pod), volume["name"])
                make_mount_points(self.filesystem.seen(path), points)
            part = part_of_volume(mount, environment)
            if part:
                # Resolved here, because a link in the volume could lead the runtime to any file of
                # the node.
                inside = resolve_part(
                    self.filesystem.seen(path), part, mount["name"], container["name"]
                )
                path = f"{path}/{inside}".rstrip("/")
            mounts.append(
                {
                    "container_path": _as_absolute(mount["mountPath"]),
                    "host_path": path,
                    "readonly": is_read_only(mount, volume),
                    "propagation": _PROPAGATION.get(mount.get("mountPropagation") or "", 0),
                    "recursive_read_only": recursive_read_only(mount, supported=recursive),
                }
            )
        return mounts

    async def devices(self, pod: Object, container: Object) -> list[dict[str, Any]]:
        """Return the block devices of a container.

        Raises:
            ContainerNotStarted: a volume is not a block device.
            CommandFailed, OSError: a device cannot be made.
        """
        volumes = {declared["name"]: declared for declared in pod["spec"].get("volumes") or ()}
        devices = []
        for device in container.get("volumeDevices") or ():
            volume = volumes.get(device["name"]) or device
            source = self._source(uid_of(pod), volume)
            if not is_block(source):
                text = (
                    f"{device['name']} has volumeMode Filesystem, but is specified in volumeDevices"
                )
                raise ContainerNotStarted("CreateContainerConfigError", text)
            await self._devices.prepare(source)  # an earlier life of the kubelet may have begun
            devices.append(
                {
                    "container_path": device["devicePath"],
                    "host_path": self._devices.device(source),
                    "permissions": "r" if field(volume, _CLAIM, "readOnly") else "mrw",
                }
            )
        return devices

    def sizes(self) -> dict[str, dict[str, int]]:
        """Return the bytes written by containers, by pod uid and volume name.

        It reads directories, and may be called in a thread.
        """
        return {
            uid: {
                volume["name"]: size_of(self.filesystem.seen(self.path(uid, volume)))
                for volume in pod["spec"].get("volumes") or ()
                if "emptyDir" in volume
            }
            for uid, pod in tuple(self._pods.items())
        }

    def pod_of(self, uid: str) -> Object:
        """Return the pod with this uid; for an unknown one, a pod without containers."""
        return self._pods.get(uid, {"spec": {"containers": ()}})

    def ports_of(self, uid: str, container: str = "") -> tuple[Object, ...]:
        """Return the ports that a container declares, or those of all containers."""
        all_containers = every_container(self.pod_of(uid))
        containers = (spec for spec in all_containers if container in {"", spec["name"]})
        return tuple([port for spec in containers for port in spec.get("ports") or ()])

    def file(self, pod: Object, name: str, text: str = "", mode: int = 0o644) -> str:
        """Write a file to the directory of a pod; return its path in the runtime's view."""
        path = f"{self.directory(uid_of(pod))}/{name}"
        seen_path = self.filesystem.seen(path)
        seen_path.parent.mkdir(parents=True, exist_ok=True)
        seen_path.write_text(text, "utf-8")
        seen_path.chmod(mode)
        return path

    # -- the end -------------------------------------------------------------------------

    async def remove(self, uid: str) -> None:
        """Delete the directories of a removed pod, except for PersistentVolumes."""
        self._pods.pop(uid, None)
        for name, source in self._claimed.pop(uid, {}).items():
            if not any(name in others for others in self._claimed.values()):
                await self._devices.release(source)
        for key in [key for key in self._written if key[0] == uid]:
            del self._written[key]
        for path in self.filesystem.mounted(self.directory(uid)):
            with suppress(CommandFailed):
                await self.filesystem.run("umount", "--lazy", path)
        shutil.rmtree(self.filesystem.seen(self.directory(uid)), ignore_errors=True)

    def known(self) -> Sequence[str]:
        """Return the uids of all pods with a directory."""
        with suppress(OSError):
            return sorted(
                folder.name for folder in self.filesystem.seen(self.filesystem.pods).iterdir()
            )
        return ()


def _is_claimed(volume: Object) -> bool:
    return _CLAIM in volume or "ephemeral" in volume


def _as_absolute(path: str) -> str:
    return path if path.startswith("/") else f"/{path}"
