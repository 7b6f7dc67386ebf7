"""The files in a simulated container: mounted ones, and those that it has written."""

from collections.abc import Callable, Iterator, Mapping
from posixpath import normpath

import attrs

from kactors.interpreter import classes
from kactors.node.runtime.cri import VolumeDir


@classes.frozen
class ContainerFiles:
    """Files by absolute path; directories exist if they contain a file.

    Attributes:
        own: the files outside of the volumes, which are removed with the container.
        wrote: called when it has written into a mounted directory.
    """

    mounts: Mapping[str, VolumeDir]
    own: dict[str, bytes] = attrs.field(factory=dict)
    wrote: Callable[[], None] = attrs.field(default=lambda: None, eq=False)

    def _mounted(self, path: str) -> tuple[VolumeDir, str] | None:
        """Return the mount that contains a path, and the relative path; ``None`` without one."""
        for mount_path in sorted(self.mounts, key=len, reverse=True):
            if path == mount_path and "" in self.mounts[mount_path].files:
                return self.mounts[mount_path], ""
            if path.startswith(f"{mount_path}/"):
                return self.mounts[mount_path], path[len(mount_path) + 1 :]
        return None

    def read(self, path: str) -> bytes:
        """Return the contents of a file.

        Raises:
            FileNotFoundError: the file does not exist.
            VolumeFailed: the storage behind it has failed.
        """
        path = normpath(path)
        mount = self._mounted(path)
        if mount is not None:
            mount[0].check(writes=False)
        files: Mapping[str, bytes] = self.own if mount is None else mount[0].files
        name = path if mount is None else mount[1]
        if name not in files:
            raise FileNotFoundError(path)
        return files[name]

    def write(self, path: str, data: bytes) -> None:
        """Write a file. Raises: `VolumeFailed`."""
        path = normpath(path)
        mount = self._mounted(path)
        if mount is None:
            self.own[path] = data
        else:
            mount[0].check(writes=True, grows=True)
            mount[0].files = {**mount[0].files, mount[1]: data}
            self.wrote()

    def remove(self, path: str) -> None:
        """Remove a file. Raises: `FileNotFoundError`, `VolumeFailed`."""
        self.read(path)
        mount = self._mounted(normpath(path))
        if mount is None:
            del self.own[normpath(path)]
        else:
            mount[0].check(writes=True)
            mount[0].files = {
                key: content for key, content in mount[0].files.items() if key != mount[1]
            }

    def below(self, path: str) -> Iterator[str]:
        """Yield the sorted paths of all files below a directory."""
        prefix = normpath(path).rstrip("/") + "/"
        mounted = (
            f"{mount_path}/{name}" if name else mount_path
            for mount_path, volume in self.mounts.items()
            for name in volume.files
        )
        yield from sorted(
            file_path for file_path in {*self.own, *mounted} if file_path.startswith(prefix)
        )

    def is_directory(self, path: str) -> bool:
        """Return whether there is a directory."""
        path = normpath(path)
        if path in self.mounts:
            return "" not in self.mounts[path].files
        return path in {"/", "/tmp"} or any(self.below(path))  # noqa: S108 - the container's
