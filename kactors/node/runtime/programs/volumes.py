"""The volumes of pods whose containers are programs, as real folders.

Each lives as long as its kind does. Those of a claim belong to the cluster. Paths of a node and
the folders of its pods are on the node's disk: they outlive a reboot, but not the loss of the
disk. An ``emptyDir`` in memory ends with a reboot, too.
"""

import os
import shutil
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.quantity import value
from kactors.images import Images
from kactors.images.paths import inside
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods import folders
from kactors.node.pods.containers import every_container
from kactors.node.pods.mounts import clean_path, is_read_only, nested_mount_points, part_of_volume
from kactors.node.pods.volumes import is_written_by_cluster
from kactors.node.runtime.cri import VolumeDir
from kactors.node.runtime.programs.container_files import ContainerFiles
from kactors.node.runtime.programs.log import ProgramLog
from kactors.programs.native.container import LimitedMount
from kactors.programs.native.keeper import keeper
from kactors.programs.native.mounts import Mount, Volume

_REASON: Final = "CreateContainerConfigError"
_OPEN: Final = 0o777
#: The folders that a node has before any pod has used a path of it.
_NODE_FOLDERS: Final = ("dev", "etc", "proc", "run", "sys", "tmp", "var/lib", "var/log", "var/run")
#: Source: containerd internal/cri/server/podsandbox/helpers_linux.go (defaultShmSize).
_SHARED_MEMORY_BYTES: Final = 64 << 20
_SHARED_MEMORY: Final = "/dev/shm"  # noqa: S108 - in containers


@attrs.define
class NodeDisk:
    """The files of containers that outlive a reboot of their node.

    Attributes:
        wipes: the number of times that the disk was lost before.
        root: the node's own files, for ``hostPath``.
        pods: the folders of pods, by UID.
        logs: the logs of containers, by the UID of their pod and their ID.
    """

    wipes: int
    root: Volume | None = None
    pods: dict[str, Volume] = attrs.field(factory=dict)
    logs: dict[str, dict[str, ProgramLog]] = attrs.field(factory=dict)

    def remove_pod(self, uid: str) -> None:
        """Delete the folder of a pod, if it has one."""
        if uid in self.pods:
            self.pods.pop(uid).remove()

    def wipe(self) -> None:
        """Delete all folders."""
        for volume in (*self.pods.values(), *([self.root] if self.root else [])):
            volume.remove()


@attrs.frozen
class _Folder:
    """The file or folder of a pod's volume: a path without links in a `Volume`."""

    volume: Volume
    path: str = ""

    @property
    def real(self) -> Path:
        """The folder's path on the real file system."""
        return self.volume.path / self.path

    def change(self, function: Callable[..., object], *args: Any) -> None:
        """Call a function with the folder's path, as a change of the volume."""
        self.volume.change(lambda top: function(top / self.path, *args))


class PodFolders:
    """The volumes of one pod, during one life of its node; each is made at its first use.

    Args:
        host: the node.
        contents: the pod's mounted directories, by the names of its volumes.
        shared: the volumes that belong to no node, by a name of their storage.
        on_change: called when the cluster has changed files.

    Attributes:
        files: the files that its containers get besides volumes.
    """

    def __init__(
        self,
        host: Any,
        pod: Object,
        contents: Mapping[str, VolumeDir],
        disk: NodeDisk,
        shared: dict[str, Volume],
        images: Images,
        on_change: Callable[[], None],
    ) -> None:
        self._host = host
        self._pod = pod
        self._contents = contents
        self._disk = disk
        self._shared = shared
        self._images = images
        self._on_change = on_change
        self._specs = {spec["name"]: spec for spec in pod["spec"].get("volumes") or ()}
        self._folders: dict[str, _Folder] = {}
        uid = pod["metadata"]["uid"]
        if uid not in disk.pods:
            disk.pods[uid] = Volume(host, 0o755)
        self._own = disk.pods[uid]
        self.files = ContainerFiles(pod, self._own)

    # -- for containers ------------------------------------------------------------------

    def mounts(self, container: Object, variables: Mapping[str, str]) -> Iterator[Mount]:
        """Yield the mounts of a container's volumes. Raises: `ContainerNotStarted`."""
        if container.get("volumeDevices"):
            raise ContainerNotStarted(
                _REASON, "a container in virtual time cannot have volumeDevices: use volumeMounts"
            )
        for mount in container.get("volumeMounts") or ():
            spec, path = self._specs[mount["name"]], _mount_path_of(mount)
            part = part_of_volume(mount, variables)
            image = self._images.find(spec["image"]["reference"]) if "image" in spec else None
            if image is not None and image.root:
                if not (source := inside(Path(image.root), part)).exists():
                    text = f'failed to mount image volume: subPath "{part}" does not exist'
                    raise ContainerNotStarted("CreateContainerError", text)
                yield Mount(path, source, read_only=True)
                continue
            try:
                folder = self._ensure_folder(spec)
                if is_written_by_cluster(spec):  # an ephemeral container is not in `_pod` yet
                    containers = (*every_container(self._pod), container)
                    if points := nested_mount_points(containers, spec["name"]):
                        folder.change(folders.make_mount_points, points)
                if part:
                    folder = _part_of(folder, part, mount["name"], container["name"])
            except (OSError, ValueError) as problem:  # the latter for a zero in a path
                text = f'MountVolume.SetUp failed for volume "{spec["name"]}" : {problem}'
                raise ContainerNotStarted(_REASON, text) from problem
            shown = Mount(path, folder.volume, folder.path, is_read_only(mount, spec))
            # Paths of the node may overlap, so they stay on one device.
            device = spec["name"] if folder.volume is self._own else ""
            yield attrs.evolve(shown, device=device, in_memory=_is_tmpfs(spec))

    def limited_mounts(self, container: Object) -> Iterator[LimitedMount]:
        """Yield the mounts that can fail or fill up: claims, and memory with a size."""
        for mount in container.get("volumeMounts") or ():
            spec, content = self._specs[mount["name"]], self._contents[mount["name"]]
            if content.source:
                yield LimitedMount(_mount_path_of(mount), content, _Capacity(content))
            elif is_in_memory(spec) and (size := folders.memory_volume_size(self._pod, spec)):
                yield LimitedMount(_mount_path_of(mount), content, partial(int, size))
        paths = map(_mount_path_of, container.get("volumeMounts") or ())
        if _SHARED_MEMORY not in paths and not self._pod["spec"].get("hostIPC"):
            yield LimitedMount(_SHARED_MEMORY, VolumeDir(), partial(int, _SHARED_MEMORY_BYTES))

    def is_open_to_all(self, name: str) -> bool:
        """Return whether a volume is a CSI volume whose root still has its first mode."""
        if name not in self._folders or not field(self._contents[name].source, "spec", "csi"):
            return False
        about = self._folders[name].real.stat()
        return about.st_mode & 0o7777 == _OPEN and about.st_uid == os.getuid()

    def read(self, name: str, path: str) -> bytes | None:
        """Return a file of a volume; None if no program has used that. Raises: `OSError`."""
        folder = self._folders.get(name)
        return None if folder is None else folders.read_inside(folder.real, path)

    def size_of(self, name: str) -> int:
        """Return the bytes in a volume that a program has mounted."""
        return folders.size_of(self._folders[name].real)

    def sizes(self) -> dict[str, int]:
        """Return the bytes in the pod's ``emptyDir`` volumes that programs use, by name."""
        return {
            name: folders.size_of(folder.real)
            for name, folder in self._folders.items()
            if "emptyDir" in self._specs[name]
        }

    def close(self) -> None:
        """Stop following the files that the cluster writes for this pod."""
        for name in self._folders:
            if not self._contents[name].source:
                self._contents[name].publish = None

    # -- the kinds of volumes ------------------------------------------------------------

    def _ensure_folder(self, spec: Object) -> _Folder:
        if spec["name"] not in self._folders:
            self._folders[spec["name"]] = self._create_folder(spec, self._contents[spec["name"]])
        return self._folders[spec["name"]]

    def _create_folder(self, spec: Object, content: VolumeDir) -> _Folder:
        user, group = folders.common_user(self._pod), folders.volume_group(self._pod)
        if not keeper().has_all_users:
            user = group = None
        own = _Folder(self._own, f"{spec['name']}.volume")
        if modes := folders.file_modes(spec, user, group):
            content.publish = partial(self._publish_files, own, modes)
            own.change(folders.write_atomically, content.files, modes)
            own.change(_set_folder_permissions, group)
            return own
        source = content.source.get("spec") or spec
        if "hostPath" in source:
            return self._host_path_folder(source["hostPath"])
        if "local" in source:
            folder = self._host_path_folder({"path": source["local"]["path"]})
        elif folders.is_nfs(spec, content.source):
            server = source["nfs"]["server"].lower().removesuffix(".")
            folder = self._shared_storage_folder(f"{server}:", content, source["nfs"]["path"])
        elif content.source and "csi" in source:
            storage = f"{source['csi']['driver']}/{source['csi']['volumeHandle']}"
            folder = self._shared_storage_folder(storage, content)
        elif content.source:
            folder = self._shared_storage_folder(name_of(content.source), content)
        else:
            folder = own
            folder.change(_make_folder, is_in_memory(spec))
            _follow(folder, content)
        if group is not None and folders.follows_group(spec, content.source):
            always = folders.changes_group_always(self._pod, spec)
            folder.change(folders.give_to_group, group, always)
        return folder

    def _publish_files(
        self, folder: _Folder, modes: folders.FileModes, files: Mapping[str, bytes]
    ) -> None:
        folder.change(folders.write_atomically, files, modes)
        self._on_change()

    def _shared_storage_folder(self, storage: str, content: VolumeDir, path: str = "") -> _Folder:
        is_new = storage not in self._shared
        if is_new:
            self._shared[storage] = Volume(self._host)
        folder = _folder_in(self._shared[storage], path)
        if not folder.real.exists():
            is_new = True
            folder.change(_make_open_folders)
        _follow(folder, content, copies=is_new)
        return folder

    def _host_path_folder(self, source: Object) -> _Folder:
        if self._disk.root is None:
            self._disk.root = Volume(self._host, 0o755)
            self._disk.root.change(_make_node_folders)
        folder = _folder_in(self._disk.root, source["path"])
        folder.change(_check_node_path, source)
        return folder


class _Capacity:
    """Returns the size of a PersistentVolume, which is parsed again only after a change."""

    def __init__(self, content: VolumeDir) -> None:
        self._content = content
        self._source: Object | None = None
        self._bytes = 0

    def __call__(self) -> int:
        if self._source is not self._content.source:
            self._source = self._content.source
            self._bytes = value(field(self._source, "spec", "capacity", "storage", default="0"))
        return self._bytes


def _folder_in(volume: Volume, path: str) -> _Folder:
    resolved = str(inside(volume.path, path).relative_to(volume.path))
    return _Folder(volume, "" if resolved == "." else resolved)


def _mount_path_of(mount: Object) -> str:
    return clean_path(mount["mountPath"])


def is_in_memory(spec: Object) -> bool:
    """Return whether a volume is an ``emptyDir`` in memory."""
    return bool(field(spec, "emptyDir", "medium") == "Memory")


def _is_tmpfs(spec: Object) -> bool:
    """Return whether the kubelet keeps a volume in memory; a ConfigMap is on the node's disk."""
    is_confidential = any(kind in spec for kind in ("secret", "projected", "downwardAPI"))
    return is_confidential or field(spec, "emptyDir", "medium") == "Memory"


def _part_of(folder: _Folder, part: str, volume: str, container: str) -> _Folder:
    """Return the ``subPath`` of a volume, which is made if it is missing."""

    def make_part(top: Path) -> None:
        with suppress(ContainerNotStarted):  # raised below: this may run in another process
            folders.resolve_part(top, part, volume, container)

    folder.change(make_part)
    resolved = folders.resolve_part(folder.real, part, volume, container)
    return _Folder(folder.volume, f"{folder.path}/{resolved}".strip("/"))


def _follow(folder: _Folder, content: VolumeDir, *, copies: bool = True) -> None:
    """Make the files that simulated containers write to a volume visible to programs."""
    if copies and content.files:
        folder.change(_write_changes, {}, content.files)
    content.publish = lambda files: folder.change(_write_changes, content.files, files)


def _write_changes(top: Path, before: Mapping[str, bytes], after: Mapping[str, bytes]) -> None:
    for name in {**before, **after}:
        with suppress(OSError):  # a program has put something else there
            file = inside(top, name)
            if before.get(name) != after.get(name):
                file.unlink(missing_ok=True)
                if name in after:
                    file.parent.mkdir(parents=True, exist_ok=True)
                    file.write_bytes(after[name])


def _make_folder(folder: Path, in_memory: bool) -> None:
    if in_memory:  # it may be from the node's life before
        shutil.rmtree(folder, ignore_errors=True)
    if not folder.exists():
        folder.mkdir()
        folder.chmod(0o1000 | _OPEN if in_memory else _OPEN)


def _make_open_folders(folder: Path) -> None:
    if not folder.exists():
        _make_open_folders(folder.parent)
        _make_folder(folder, in_memory=False)


def _set_folder_permissions(folder: Path, group: int | None) -> None:
    folder.chmod(_OPEN if group is None else 0o2000 | _OPEN)
    if group is not None:
        shutil.chown(folder, group=group)


def _make_node_folders(root: Path) -> None:
    for name in _NODE_FOLDERS:
        folders.make_folders(root / name)
    (root / "tmp").chmod(0o1777)


def _check_node_path(path: Path, source: Object) -> None:
    folders.check_host_path(path, source)
    folders.make_folders(path)  # without a type, a runtime makes a folder
