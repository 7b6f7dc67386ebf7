"""The directories of containers that are processes, and of their volumes.

A process uses the machine's file system, so a volume is not at the path that the pod specifies, but
in another directory. In the container's command, arguments and variables the path is replaced
wherever it is at the beginning of a word or after shell punctuation.
"""

import re
import shutil
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.cluster.live.containers.process import LogFile
from kactors.console.safe_output import replace_file
from kactors.node.pods.mounts import part_of_volume
from kactors.node.runtime.cri import VolumeDir

#: The directory that replaces the node's file system for hostPath volumes.
_OF_NODE: Final = "host-path"
_BEFORE: Final = r"(?:(?<=^)|(?<=[\s=:,'\"<>|&;(]))"
_AFTER: Final = r"(?=$|[/\s:,'\"<>|&;)])"


def pod_directory(root: Path, pod: Object) -> Path:
    """Return the directory of a pod below that of its node."""
    return root / f"{namespace_of(pod)}_{name_of(pod)}_{uid_of(pod)[:8]}"


def remove_all_but(directory: Path, kept_name: str) -> None:
    """Delete all of a directory but ``kept_name``; without a name, delete the directory too."""
    if not kept_name:
        shutil.rmtree(directory, ignore_errors=True)
        return
    with suppress(FileNotFoundError):
        for entry in [*directory.iterdir()]:
            if entry.is_dir() and not entry.is_symlink():
                if entry.name != kept_name:
                    shutil.rmtree(entry, ignore_errors=True)
            else:
                entry.unlink(missing_ok=True)


@attrs.define
class Mounts:
    """The directories for the volumes of one container.

    Attributes:
        places: directories by the paths that the pod names.
        contents: the files that the cluster provides, by mount path.
    """

    places: Mapping[str, Path]
    contents: Mapping[str, VolumeDir]
    _written: dict[str, Mapping[str, bytes]] = attrs.field(factory=dict)

    @classmethod
    def of(
        cls,
        pod: Object,
        container: Object,
        contents: Mapping[str, VolumeDir],
        own: Path,
        claims_root: Path,
        variables: Mapping[str, str] | None = None,
    ) -> "Mounts":
        """Return the mounts of a container.

        Args:
            container: the container's entry in the pod's spec.
            contents: the contents of files by path.
            own: the directory of the pod.
            claims_root: the directory of volumes that outlive pods.
            variables: the environment variables, for ``subPathExpr``.
        """
        claims = {
            volume["name"]: volume["persistentVolumeClaim"]["claimName"]
            for volume in pod["spec"].get("volumes") or ()
            if "persistentVolumeClaim" in volume
        }
        of_node = {
            volume["name"]: volume["hostPath"]["path"].strip("/")
            for volume in pod["spec"].get("volumes") or ()
            if "hostPath" in volume
        }
        places = {}
        for mount in container.get("volumeMounts") or ():
            name, path = mount["name"], mount["mountPath"].rstrip("/")
            if path in contents:
                volume_path = own / "volumes" / name
                if name in claims:
                    volume_path = claims_root / f"{namespace_of(pod)}_{claims[name]}"
                    if contents[path].source:
                        _bind(volume_path, name_of(contents[path].source))
                elif name in of_node:
                    volume_path = own.parent / _OF_NODE / of_node[name]
                places[path] = volume_path / part_of_volume(mount, variables or {}).strip("/")
                one_file = "" in contents[path].files or places[path].is_file()
                (volume_path if one_file else places[path]).mkdir(parents=True, exist_ok=True)
        _link_nested(places, own)
        return cls(places, contents)

    def with_file(self, path: str | None, host_path: Path) -> "Mounts":
        """Return the mounts with the file for the termination message."""
        return attrs.evolve(self, places={**self.places, path or DEFAULT_PATH: host_path})

    def refresh(self) -> None:
        """Update files after changes of ConfigMaps, Secrets and tokens."""
        for path, volume in self.contents.items():
            before, files = self._written.get(path, {}), volume.files
            if files == before or path not in self.places:
                continue
            for name in before.keys() - files.keys():
                _path_in_volume(self.places[path], name).unlink(missing_ok=True)
            for name, data in files.items():
                if before.get(name) != data:
                    target = _path_in_volume(self.places[path], name)
                    target.parent.mkdir(parents=True, exist_ok=True)
                    fresh = target.with_name(f".{target.name}.new")
                    fresh.write_bytes(data)
                    fresh.replace(target)
            self._written[path] = files

    def translate(self, text: str) -> str:
        """Replace the paths of volumes in a text by their directories."""
        # A directory may itself be below a mount path, such as /tmp, and must then stay as it is.
        places = {str(place): place for place in self.places.values()} | dict(self.places)
        paths = "|".join(map(re.escape, sorted(places, key=len, reverse=True)))
        pattern = f"{_BEFORE}(?:{paths}){_AFTER}"
        return re.sub(pattern, lambda found: str(places[found[0]]), text) if places else text

    def translate_command(self, handler: Object) -> Object:
        """Return a probe or hook whose command uses the directories of volumes."""
        command = (handler.get("exec") or {}).get("command")
        if not command:
            return handler
        return {**handler, "exec": {"command": [self.translate(word) for word in command]}}


def _bind(directory: Path, volume: str) -> None:
    """Give a claim's directory the files of its volume; those of an earlier one are set aside."""
    directory.parent.mkdir(parents=True, exist_ok=True)
    record = directory.with_name(f".{directory.name}")
    earlier = record.read_text("utf-8") if record.exists() else ""
    # In this order, the next call completes the work of a process that was killed at any step.
    if earlier != volume:
        if earlier and directory.exists():
            directory.rename(f"{directory}_{earlier}")
        replace_file(record, volume)
    if not directory.exists():
        with suppress(FileNotFoundError):  # the volume is new
            Path(f"{directory}_{volume}").rename(directory)


def _link_nested(places: Mapping[str, Path], own: Path) -> None:
    """Show volumes that are mounted below one of the pod's own volumes as links in that one."""
    for path, place in places.items():
        parent = max(
            (other for other in places if path.startswith(f"{other}/")), key=len, default=""
        )
        if parent and places[parent].is_relative_to(own):
            link = places[parent] / path.removeprefix(f"{parent}/")
            with suppress(FileExistsError):  # of an earlier container
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(place)


def _path_in_volume(directory: Path, name: str) -> Path:
    """Return the path of a file in a volume, or of a single mounted file."""
    return directory / name if name else directory


DEFAULT_PATH: Final = "/dev/termination-log"
_FILE_BYTES: Final = 4096
_LOG_BYTES: Final = 2048
_LOG_LINES: Final = 80


@attrs.frozen
class TerminationMessage:
    """The termination message of one container instance, from a file or its log.

    Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_container.go, `getTerminationMessage`.

    Attributes:
        file: the path to which the container writes.
        from_log: whether the end of the log is the message of a container that failed and has
            written none.
    """

    file: Path
    log: LogFile
    from_log: bool

    @classmethod
    def of(cls, container: Object, file: Path, log: LogFile) -> "TerminationMessage":
        """Create the file for a termination message."""
        file.write_bytes(b"")
        policy = container.get("terminationMessagePolicy")
        return cls(file, log, policy == "FallbackToLogsOnError")

    def read(self, exit_code: int) -> str:
        """Return the termination message of an ended container."""
        data = b""
        with suppress(OSError):
            data = self.file.read_bytes()[-_FILE_BYTES:]
        if not data and self.from_log and exit_code:
            data = self.log.tail(_LOG_LINES)[-_LOG_BYTES:]
        return data.decode("utf-8", "replace")
