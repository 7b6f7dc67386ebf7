"""The volume mounts of containers: which part of a volume, how it is protected, and its status.

Source: kubernetes pkg/kubelet/kubelet_pods.go (makeMounts, resolveRecursiveReadOnly),
pkg/kubelet/container/helpers.go (ExpandContainerVolumeMounts).
"""

import posixpath
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from kactors.api.objects import Object
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.environment import expand, names_in
from kactors.node.pods.volumes import is_written_by_cluster
from kactors.node.runtime.cri import SubPath, VolumeDir

_REASON: Final = "CreateContainerConfigError"


def clean_path(path: str) -> str:
    """Return the absolute form of a path in a container.

    Example:
        >>> clean_path("etc//nginx/./certs/")
        '/etc/nginx/certs'
    """
    return posixpath.normpath(f"/{path.lstrip('/')}")


def nested_mount_points(containers: Iterable[Object], volume: str) -> list[str]:
    """Return the paths in a volume at which containers mount other volumes.

    Source: kubernetes pkg/volume/util/nested_volumes.go.
    """
    points: dict[str, None] = {}
    for container in containers:
        mounts = container.get("volumeMounts") or ()
        names = {clean_path(mount["mountPath"]): mount["name"] for mount in mounts}
        for path in names:
            parents = (other for other in names if path.startswith(f"{other}/"))
            parent = max(parents, key=len, default="")
            if names.get(parent) == volume:
                points[path.removeprefix(f"{parent}/")] = None
    return list(points)


def part_of_volume(mount: Object, environment: Mapping[str, str]) -> str:
    """Return the subPath of a mount; empty for the whole volume.

    Args:
        mount: the container's ``volumeMounts`` entry.
        environment: the environment variables of the container.

    Raises:
        ContainerNotStarted: ``subPathExpr`` refers to a variable without a value.
    """
    text = mount.get("subPathExpr")
    if not text:
        return mount.get("subPath") or ""
    missing = sorted({name for name in names_in(text) if not environment.get(name)})
    if missing:
        raise ContainerNotStarted(_REASON, f"missing value for {', '.join(missing)}")
    return expand(text, environment)


def mounts_of(
    pod: Object, container: Object, volumes: Mapping[str, VolumeDir], environment: Mapping[str, str]
) -> dict[str, VolumeDir]:
    """Return the directories of a container by mount path.

    Args:
        volumes: the mounted directories by volume name.
        environment: see `part_of_volume`.

    Raises:
        ContainerNotStarted: see `part_of_volume`.
    """
    mounts = {}
    for mount in container.get("volumeMounts") or ():
        volume = volumes.get(mount["name"])
        if volume is not None:
            if part := part_of_volume(mount, environment):
                volume = SubPath(volume, part)
                spec = next(
                    spec for spec in pod["spec"]["volumes"] if spec["name"] == mount["name"]
                )
                if is_written_by_cluster(spec):  # an update makes new files, and these stay mounted
                    volume = VolumeDir(volume.files)
            mounts[mount["mountPath"].rstrip("/")] = volume
    return mounts


def is_read_only(mount: Object, volume: Object) -> bool:
    """Return whether a mount refuses writes, by its own field or by that of the pod's volume."""
    sources = (source for source in volume.values() if isinstance(source, Mapping))
    fixed = "image" in volume or is_written_by_cluster(volume)
    return fixed or any(owner.get("readOnly") for owner in (mount, *sources))


def recursive_read_only(mount: Object, *, supported: bool) -> bool:
    """Return whether mounts below a read-only volume are read-only, too.

    Args:
        mount: the container's ``volumeMounts`` entry.
        supported: whether the container runtime can do it.

    Raises:
        ContainerNotStarted: the container asks for it, and cannot have it.
    """
    mode, propagation = mount.get("recursiveReadOnly"), mount.get("mountPropagation")
    if mode in {None, "Disabled"}:
        return False
    problem = ""
    if not mount.get("readOnly"):
        problem = "it is not read-only"
    elif propagation not in {None, "None"}:
        problem = f'it is not compatible with propagation "{propagation}"'
    elif mode == "Enabled" and not supported:
        problem = "it is not supported by the runtime"
    if problem:
        raise ContainerNotStarted(
            _REASON,
            "failed to resolve recursive read-only mode: "
            f'volume "{mount["name"]}" requested recursive read-only mode, but {problem}',
        )
    return supported


def mount_statuses(container: Object, *, supported: bool) -> list[Object]:
    """Return the mounted volumes of a container for its status.

    Args:
        supported: see `recursive_read_only`.
    """
    statuses = []
    for mount in container.get("volumeMounts") or ():
        status = {"name": mount["name"], "mountPath": mount["mountPath"]}
        if mount.get("readOnly"):
            recursive = False
            with suppress(ContainerNotStarted):
                recursive = recursive_read_only(mount, supported=supported)
            status |= {
                "readOnly": True,
                "recursiveReadOnly": "Enabled" if recursive else "Disabled",
            }
        statuses.append(status)
    return statuses
