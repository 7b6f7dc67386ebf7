"""Volumes as real directories: their parts, owners, modes and sizes, and atomic updates.

Source: kubernetes pkg/volume/hostpath, pkg/volume/volume_linux.go (SetVolumeOwnership).
"""

import os
import shutil
import stat
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.api.pods import all_containers, total_quantities
from kactors.api.quantity import value
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.containers import every_container
from kactors.node.pods.security import user_of

_BLOCK: Final = 512
_LINKS_MAX: Final = 40
_REASON: Final = "CreateContainerConfigError"
_GROUP_WRITES: Final = 0o660
_GROUP_ENTERS: Final = 0o2770
_PROVISIONED_BY: Final = "pv.kubernetes.io/provisioned-by"
_ONE_NODE: Final = frozenset({"ReadWriteOnce", "ReadWriteOncePod"})


#: For each hostPath type, its check and the error message.
_CHECKS: Final[Mapping[str, tuple[Callable[[int], bool], str]]] = {
    "Directory": (stat.S_ISDIR, "a directory"),
    "File": (stat.S_ISREG, "a file"),
    "Socket": (stat.S_ISSOCK, "a socket file"),
    "CharDevice": (stat.S_ISCHR, "a character device"),
    "BlockDevice": (stat.S_ISBLK, "a block device"),
}


def volume_group(pod: Object) -> int | None:
    """Return the ``fsGroup`` of a pod, if it has one."""
    group: int | None = field(pod, "spec", "securityContext", "fsGroup")
    return group


def common_user(pod: Object) -> int | None:
    """Return the user ID that all containers of a pod have in common; ``None`` without one."""
    users = {user_of(pod, container) for container in every_container(pod)}
    return users.pop() if len(users) == 1 else None


def _resolved(volume: Path, part: str) -> str | None:
    """Return the path of a part of a volume without links; ``None`` if it leads out of it."""
    left, resolved, links = deque(part.split("/")), list[str](), 0
    while left:
        name = left.popleft()
        if name in {"", "."}:
            continue
        if name == "..":
            if not resolved:
                return None
            resolved.pop()
            continue
        path = volume.joinpath(*resolved, name)
        if not path.is_symlink():
            resolved.append(name)
            continue
        target, links = str(path.readlink()), links + 1
        if target.startswith("/") or links > _LINKS_MAX:
            return None
        left.extendleft(reversed(target.split("/")))
    return "/".join(resolved)


def read_inside(volume: Path, path: str) -> bytes:
    """Return the contents of a file in a volume. Raises: `OSError`."""
    inside = _resolved(volume, path)
    if inside is None:
        raise FileNotFoundError(f"{path} leads out of its volume")
    return (volume / inside).read_bytes()


def resolve_part(volume: Path, part: str, mount: str, container: str) -> str:
    """Return the path of a subdirectory of a volume, resolving links and creating it if missing.

    Args:
        volume: the directory of the volume.
        part: the relative path.
        mount: the name of the volume, for messages.

    Raises:
        ContainerNotStarted: the path leads out of the volume.
    """
    if part.startswith("/"):
        raise ContainerNotStarted(_REASON, f"error SubPath `{part}` must not be an absolute path")
    if ".." in part.split("/"):
        raise ContainerNotStarted(
            _REASON, f"unable to provision SubPath `{part}`: must not contain '..'"
        )
    inside = _resolved(volume, part)
    if inside is None:
        raise _sub_path_error(mount, container)
    parts = inside.split("/") if inside else []
    path = volume.joinpath(*parts)
    if not path.exists():
        mode = volume.stat().st_mode & 0o7777
        for number in range(len(parts)):
            step = volume.joinpath(*parts[: number + 1])
            if not step.exists():
                step.mkdir()
                step.chmod(mode)
    return "/".join(parts)


def _sub_path_error(mount: str, container: str) -> ContainerNotStarted:
    return ContainerNotStarted(
        _REASON, f'failed to prepare subPath for volumeMount "{mount}" of container "{container}"'
    )


def size_of(folder: Path) -> int:
    """Return the size of the files in a directory, ignoring those that disappear."""
    size = 0
    for directory, _, files in os.walk(folder):
        for name in files:
            with suppress(OSError):
                size += Path(directory, name).lstat().st_blocks * _BLOCK
    return size


def check_host_path(path: Path, source: Object) -> None:
    """Raise an error if a ``hostPath`` does not have the required type. Raises: `OSError`."""
    kind = source.get("type") or ""
    if kind == "DirectoryOrCreate" and not path.exists():
        make_folders(path)
    if kind == "FileOrCreate" and not path.exists():
        path.touch()
        path.chmod(_DEFAULT)
    check = _CHECKS.get(kind.removesuffix("OrCreate"))
    if check is not None and not (path.exists() and check[0](path.stat().st_mode)):
        raise OSError(f"hostPath type check failed: {source['path']} is not {check[1]}")


def make_folders(path: Path) -> None:
    """Make a folder and its parents, if they are missing, with the mode 0755 whatever the umask."""
    if not path.exists():
        make_folders(path.parent)
        path.mkdir()
        path.chmod(_DIRECTORY)


def make_mount_points(volume: Path, points: Iterable[str]) -> None:
    """Make folders in a volume that the cluster writes; containers mount it read-only.

    As upstream, they are folders even for mounts of single files, which then fail.
    """
    for point in points:
        top = volume / point.partition("/")[0]
        if top.is_symlink():
            top.unlink()
        make_folders(volume / point)


def memory_volume_size(pod: Object, volume: Object) -> int:
    """Return the bytes of an ``emptyDir`` in memory: at most the pod's limit; 0 for no limit.

    Source: kubernetes pkg/volume/emptydir/empty_dir.go (calculateEmptyDirMemorySize).
    """
    sizes = [value(volume["emptyDir"].get("sizeLimit") or "0")]
    path = ("resources", "limits", "memory")
    if field(pod["spec"], *path) or all(field(spec, *path) for spec in all_containers(pod)):
        sizes.append(total_quantities(pod, "limits")["memory"].nanos // 10**9)
    return min((size for size in sizes if size > 0), default=0)


def is_nfs(volume: Object, persistent: Object) -> bool:
    """Return whether a volume is on NFS; see `follows_group` for the arguments.

    The simulated driver also writes ``nfs`` into volumes whose provisioner is no valid name of a
    CSI driver, such as those of the default class. These stand for disks.
    """
    annotations = field(persistent, "metadata", "annotations") or {}
    return "nfs" in (persistent.get("spec") or volume) and _PROVISIONED_BY not in annotations


def follows_group(volume: Object, persistent: Object) -> bool:
    """Return whether ``fsGroup`` changes the files of a volume that containers write.

    A driver is taken to have the default ``fsGroupPolicy``, which leaves out volumes that
    several nodes share.

    Args:
        volume: the volume's entry in the pod's spec.
        persistent: its PersistentVolume; empty if it has none.
    """
    source = persistent.get("spec") or volume
    if "hostPath" in source or "image" in source or is_nfs(volume, persistent):
        return False
    if (
        persistent
        and "local" not in source
        and _ONE_NODE.isdisjoint(source.get("accessModes") or ())
    ):
        return False
    return not field(volume, "persistentVolumeClaim", "readOnly")


def changes_group_always(pod: Object, volume: Object) -> bool:
    """Return whether ``fsGroup`` is applied at each mount, even if the volume's root has it."""
    policy = field(pod, "spec", "securityContext", "fsGroupChangePolicy")
    return policy != "OnRootMismatch" and "emptyDir" not in volume


def give_to_group(folder: Path, group: int, always: bool) -> None:
    """Give all files of a volume to ``fsGroup``, and let that group read and write them.

    Args:
        always: whether to do so even if the volume's root has that group and its permissions.
    """
    top = folder.stat()
    if not always and top.st_gid == group and top.st_mode & _GROUP_ENTERS == _GROUP_ENTERS:
        return
    for directory, names, files in os.walk(folder, topdown=False):
        for path in (Path(directory, name) for name in (*names, *files)):
            with suppress(FileNotFoundError):  # another pod may be using the volume
                _give_file_to_group(path, path.lstat().st_mode, group)
    _give_file_to_group(folder, top.st_mode, group)  # last, so an interrupted change is repeated


def _give_file_to_group(path: Path, mode: int, group: int) -> None:
    """Change the group, and then the mode, from which that removes the set-user-ID bit."""
    os.chown(path, -1, group, follow_symlinks=stat.S_ISDIR(mode))
    if not stat.S_ISLNK(mode):
        path.chmod(mode | (_GROUP_ENTERS if stat.S_ISDIR(mode) else _GROUP_WRITES))


_DATA: Final = "..data"
_DEFAULT: Final = 0o644
_SECRET: Final = 0o600
_DIRECTORY: Final = 0o755
_CREDENTIAL_PATHS: Final = ("path", "credentialBundlePath", "keyPath", "certificateChainPath")


#: With a group of the pod's volumes, the group may read files and enter directories.
_GROUP_READS: Final = 0o440
_GROUP_ENTERS_READING: Final = 0o2550


@attrs.frozen
class FileModes:
    """The permissions and the owner of a volume's files.

    Attributes:
        default: the mode of most files.
        special: the modes of particular files by path.
        user, group: the owner; -1 for root.
        credentials: the only files that belong to `user`: tokens, certificates and their keys.
    """

    default: int = _DEFAULT
    special: Mapping[str, int] = attrs.field(factory=dict)
    user: int = -1
    group: int = -1
    credentials: tuple[str, ...] = ()

    def of(self, path: str) -> int:
        """Return the permissions of a file."""
        mode = self.special.get(path, self.default)
        return mode | _GROUP_READS if self.group >= 0 else mode


def file_modes(volume: Object, user: int | None, group: int | None) -> FileModes | None:
    """Return the permissions for files that the cluster writes; ``None`` for other volumes.

    Args:
        volume: the volume's entry in the pod's spec.
        user: the user ID that all containers of the pod have in common, if any.
        group: the ``fsGroup`` of the pod, if it has one.
    """
    kind = next(
        (kind for kind in ("projected", "configMap", "secret", "downwardAPI") if kind in volume),
        None,
    )
    if kind is None:
        return None
    source = volume[kind]
    special: dict[str, int] = {}
    credentials: list[str] = []
    for part in source.get("sources") or () if kind == "projected" else (volume,):
        for name in ("configMap", "secret", "downwardAPI"):
            for item in (part.get(name) or {}).get("items") or ():
                if item.get("mode") is not None:
                    special[item["path"]] = item["mode"]
        for name in ("serviceAccountToken", "clusterTrustBundle", "podCertificate"):
            credentials += filter(None, map((part.get(name) or {}).get, _CREDENTIAL_PATHS))
    if user is not None or group is not None:
        special |= dict.fromkeys(credentials, _SECRET)
    default = source.get("defaultMode")
    return FileModes(
        _DEFAULT if default is None else default,
        special,
        -1 if user is None or kind != "projected" else user,
        -1 if group is None else group,
        tuple(credentials),
    )


def write_atomically(directory: Path, files: Mapping[str, bytes], modes: FileModes) -> None:
    """Replace the contents of a directory by these files atomically.

    ``..data`` leads to a directory with the present files, and each name of a file leads through
    it. So one rename replaces everything.

    Source: kubernetes pkg/volume/util/atomic_writer.go, pkg/volume/volume_linux.go.
    """
    directory.mkdir(parents=True, exist_ok=True)
    before = ""
    with suppress(OSError):
        before = str((directory / _DATA).readlink())
    number = int(before.removeprefix("..") or 0) + 1
    fresh = directory / f"..{number}"
    shutil.rmtree(fresh, ignore_errors=True)
    _make_directory(fresh, modes)
    for name, data in files.items():
        path = fresh / name
        for parent in reversed(path.relative_to(fresh).parents[:-1]):
            if not (fresh / parent).exists():
                _make_directory(fresh / parent, modes)
        path.write_bytes(data)
        user = modes.user if name in modes.credentials else -1
        if max(user, modes.group) >= 0:
            os.chown(path, user, modes.group)
        path.chmod(modes.of(name))
    link = directory / f"{_DATA}_tmp"
    link.unlink(missing_ok=True)
    link.symlink_to(fresh.name)
    link.replace(directory / _DATA)
    wanted = {name.partition("/")[0] for name in files}
    for name in sorted(wanted):
        if not os.path.lexists(directory / name):  # a mount point hides a file with its name
            (directory / name).symlink_to(f"{_DATA}/{name}")
    for entry in list(directory.iterdir()):
        if entry.is_symlink() and entry.name not in {_DATA, *wanted}:
            entry.unlink()
    if before:
        shutil.rmtree(directory / before, ignore_errors=True)


def _make_directory(directory: Path, modes: FileModes) -> None:
    directory.mkdir()
    if modes.group >= 0:
        os.chown(directory, -1, modes.group)
        directory.chmod(_DIRECTORY | _GROUP_ENTERS_READING)
    else:
        directory.chmod(_DIRECTORY)
