"""Volumes as real directories: their parts, owners, modes and sizes, and atomic updates.

Source: kubernetes pkg/volume/hostpath, pkg/volume/volume_linux.go (SetVolumeOwnership).
"""

import os
import shutil
import stat
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.containers import every_container
from kactors.node.pods.security import user_of

_BLOCK: Final = 512
_LINKS_MAX: Final = 40
_REASON: Final = "CreateContainerConfigError"
_GROUP_WRITES: Final = 0o660
_GROUP_ENTERS: Final = 0o2770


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
        path.mkdir(parents=True)
    if kind == "FileOrCreate" and not path.exists():
        path.touch()
    check = _CHECKS.get(kind.removesuffix("OrCreate"))
    if check is not None and not (path.exists() and check[0](path.stat().st_mode)):
        raise OSError(f"hostPath type check failed: {source['path']} is not {check[1]}")


def give_to_group(folder: Path, group: int) -> None:
    """Change the group of a volume's files to ``fsGroup``, unless that is done already."""
    if folder.stat().st_gid == group and folder.stat().st_mode & stat.S_ISGID:
        return
    for directory, _, files in os.walk(folder, topdown=False):
        for name in files:
            path = Path(directory, name)
            if not path.is_symlink():
                os.chown(path, -1, group)
                path.chmod(path.stat().st_mode | _GROUP_WRITES)
        os.chown(directory, -1, group)
        Path(directory).chmod(Path(directory).stat().st_mode | _GROUP_ENTERS)


_DATA: Final = "..data"
_DEFAULT: Final = 0o644
_SECRET: Final = 0o600
_DIRECTORY: Final = 0o755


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
    """

    default: int = _DEFAULT
    special: Mapping[str, int] = attrs.field(factory=dict)
    user: int = -1
    group: int = -1


def file_modes(volume: Object, user: int | None, group: int | None) -> FileModes | None:
    """Return the permissions for files that the cluster writes; ``None`` for other volumes.

    Args:
        volume: the volume's entry in the pod's spec.
        user: the user ID that all containers of the pod have in common, if any.
        group: the ``fsGroup`` of the pod, if it has one.
    """
    kind = next((kind for kind in ("projected", "configMap", "secret", "downwardAPI")
                 if kind in volume), None)  # fmt: skip
    if kind is None:
        return None
    source = volume[kind]
    special: dict[str, int] = {}
    for part in source.get("sources") or () if kind == "projected" else (volume,):
        for name in ("configMap", "secret", "downwardAPI"):
            for item in (part.get(name) or {}).get("items") or ():
                if item.get("mode") is not None:
                    special[item["path"]] = item["mode"]
        token = part.get("serviceAccountToken")
        if token and (user is not None or group is not None):
            special[token["path"]] = _SECRET
    default = source.get("defaultMode")
    return FileModes(
        _DEFAULT if default is None else default,
        special,
        -1 if user is None or kind != "projected" else user,
        -1 if group is None else group,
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
        mode = modes.special.get(name, modes.default)
        if modes.group >= 0:
            os.chown(path, modes.user, modes.group)
            mode |= _GROUP_READS
        elif modes.user >= 0:
            os.chown(path, modes.user, -1)
        path.chmod(mode)
    link = directory / f"{_DATA}_tmp"
    link.unlink(missing_ok=True)
    link.symlink_to(fresh.name)
    link.replace(directory / _DATA)
    wanted = {name.partition("/")[0] for name in files}
    for name in sorted(wanted):
        if not (directory / name).is_symlink():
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
