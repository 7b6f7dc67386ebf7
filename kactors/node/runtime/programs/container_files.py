"""The files that the kubelet and the runtime mount in a container, besides the pod's volumes.

Source: kubernetes pkg/kubelet/kubelet_pods.go (makeHostsMount); containerd
internal/cri/server/container_create.go (linuxContainerMounts, volumeMounts).
"""

import os
import shutil
import stat
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.api.quantity import milli_value
from kactors.images import Image
from kactors.images.paths import inside, remove_tree
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.folders import make_folders
from kactors.node.pods.mounts import clean_path
from kactors.node.runtime.behaviour import memory_limit_of
from kactors.programs.native.mounts import Mount, Volume

_CONTROL_FILES: Final = {
    "cgroup.controllers": "cpu memory\n",
    "memory.high": "max\n",
    "memory.swap.max": "0\n",
}


@attrs.frozen
class ContainerFiles:
    """Writes the files for the containers of a pod.

    Attributes:
        folder: the pod's folder on its node.
    """

    pod: Object
    folder: Volume

    def mounts(self, container: Object, image: Image, names: Mapping[str, bytes]) -> list[Mount]:
        """Write the files for a new container; return their mounts, unless volumes take the paths.

        Args:
            names: the contents of ``/etc/hosts`` and the like, by path.

        Raises:
            ContainerNotStarted: the files of a ``VOLUME`` cannot be copied.
        """
        taken = {clean_path(mount["mountPath"]) for mount in container.get("volumeMounts") or ()}
        mounts = [self.write_limits(container), self._message_mount(container)]
        if image.root:
            mounts += self._name_mounts(container, names)
            paths = [path for path in map(clean_path, image.volumes) if path not in {"/", *taken}]
            mounts += self._image_volume_mounts(container, image, list(dict.fromkeys(paths)))
        return [mount for mount in mounts if mount.path not in taken]

    def write_limits(self, container: Object) -> Mount:
        """Write the files in which Java, Go and Node.js look for limits; return their mount."""
        folder = f"{container['name']}.limits"
        memory = memory_limit_of(self.pod, container) or "max"
        path = ("resources", "limits", "cpu")
        cpu = milli_value(field(container, *path) or field(self.pod["spec"], *path) or "0")
        quota = max(1000, cpu * 100) if cpu else "max"
        files = {"memory.max": f"{memory}\n", "cpu.max": f"{quota} 100000\n", **_CONTROL_FILES}
        contents = {f"{folder}/{name}": text.encode() for name, text in files.items()}
        self.folder.change(partial(_write_files, contents))
        return Mount("/sys/fs/cgroup", self.folder, folder, read_only=True)

    def message(self, container: str, size: int) -> bytes:
        """Return the last bytes of a container's termination message."""
        with suppress(OSError), (self.folder.path / f"{container}.message").open("rb") as file:
            file.seek(max(0, file.seek(0, 2) - size))
            return file.read()
        return b""

    def _message_mount(self, container: Object) -> Mount:
        file = f"{container['name']}.message"
        self.folder.change(partial(_make_message_file, file))
        path = container.get("terminationMessagePath") or "/dev/termination-log"
        return Mount(clean_path(path), self.folder, file)

    def _name_mounts(self, container: Object, names: Mapping[str, bytes]) -> Iterator[Mount]:
        """Yield the mounts of the files that all containers of the pod share.

        As mounts they stay visible under a volume at ``/etc``, and cannot be replaced by renaming.
        """
        read_only = bool(field(container, "securityContext", "readOnlyRootFilesystem"))
        self.folder.change(partial(_write_files, {path[1:]: data for path, data in names.items()}))
        for path in names:
            yield Mount(path, self.folder, path[1:], read_only and path != "/etc/hosts")

    def _image_volume_mounts(
        self, container: Object, image: Image, paths: list[str]
    ) -> list[Mount]:
        """Return the mounts of new folders with the image's files at the paths of ``VOLUME``.

        Such a folder hides that part of a claim which is mounted above it, so data written there
        is lost with the container.
        """
        if not paths:
            return []
        folder = f"{container['name']}.image-volumes"
        try:
            self.folder.change(partial(_copy_image_volumes, folder, Path(image.root), paths))
        except OSError as problem:
            text = f"taking runtime copy of volume: {problem}"
            raise ContainerNotStarted("CreateContainerError", text) from problem
        return [Mount(path, self.folder, f"{folder}/{index}") for index, path in enumerate(paths)]


def _write_files(files: Mapping[str, bytes], top: Path) -> None:
    """Write files in place, so that containers which have mounted them see the change."""
    for name, data in files.items():
        make_folders((top / name).parent)
        (top / name).write_bytes(data)
        (top / name).chmod(0o644)


def _make_message_file(name: str, top: Path) -> None:
    (top / name).unlink(missing_ok=True)
    (top / name).touch()
    (top / name).chmod(0o666)


def _copy_image_volumes(folder: str, root: Path, paths: list[str], top: Path) -> None:
    remove_tree(top / folder)  # of the container's earlier instance
    make_folders(top / folder)
    for index, path in enumerate(paths):
        if (content := inside(root, path)).is_dir():
            _copy(content, top / folder / str(index))
        else:
            make_folders(top / folder / str(index))


def _copy(source: Path, target: Path) -> None:
    """Copy a file or folder; `shutil.copytree` keeps no owners, and its order is the disk's."""
    about = source.lstat()
    if stat.S_ISDIR(about.st_mode):
        target.mkdir()
        for entry in sorted(source.iterdir()):
            _copy(entry, target / entry.name)
    elif stat.S_ISFIFO(about.st_mode):
        os.mkfifo(target)
    else:
        shutil.copyfile(source, target, follow_symlinks=False)
    with suppress(OSError):  # an ordinary user may have only one number
        os.lchown(target, about.st_uid, about.st_gid)
    shutil.copystat(source, target, follow_symlinks=False)
