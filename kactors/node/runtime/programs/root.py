"""The root file system of a container, and the commands that run on this machine's files."""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import attrs

from kactors.api.objects import Object, field
from kactors.images import Image
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.environment import expand
from kactors.programs.errors import ProgramError
from kactors.programs.native.disk import HostFolder
from kactors.programs.native.installation import Installation
from kactors.programs.native.launch import Launch
from kactors.programs.native.machine_disk import HOME, machine_folder
from kactors.programs.native.mounts import Mount
from kactors.programs.native.sandbox import Sandbox


def make_root(
    host: Any,
    sandbox: Sandbox,
    image: Image,
    container: Object,
    launch: Launch,
    mounts: Iterable[Mount],
    files: Mapping[str, bytes],
) -> tuple[HostFolder, Launch]:
    """Return the root folder of a container, and its command with paths inside it.

    Args:
        container: its entry in the pod's spec.
        mounts: its volumes, in any order.
        files: contents by absolute path, such as that of ``/etc/hosts``, for a command of this
            machine; an image has them among its mounts.

    Raises:
        ContainerNotStarted: a mount is impossible, or this machine lacks the command.
    """
    read_only = bool(field(container, "securityContext", "readOnlyRootFilesystem"))
    shown = list(mounts)
    try:
        if not image.root:
            return _on_machine(host, sandbox, image, container, launch, shown, files)
        root = Path(image.root)
        return HostFolder(host, sandbox, root, _sorted(shown), read_only=read_only), launch
    except OSError as problem:
        text = f'error mounting to rootfs at "{problem.filename}": {problem.strerror}'
        raise ContainerNotStarted("RunContainerError", text) from problem
    except ProgramError as problem:
        raise ContainerNotStarted("RunContainerError", str(problem)) from problem


def _sorted(mounts: Iterable[Mount]) -> list[Mount]:
    """Return mounts with parents first."""
    return sorted(mounts, key=lambda mount: mount.path.count("/"))


def _on_machine(
    host: Any,
    sandbox: Sandbox,
    image: Image,
    container: Object,
    launch: Launch,
    mounts: list[Mount],
    files: Mapping[str, bytes],
) -> tuple[HostFolder, Launch]:
    """Return the files and the command for an entry of a file that maps images to commands."""
    ports = container.get("ports") or [{"containerPort": image.port}]
    # As in live clusters, where each pod has a loopback address of its own.
    variables = {"HOST": "0.0.0.0", "PORT": str(ports[0]["containerPort"])}  # noqa: S104 - in the pod
    variables |= {name: text for name, text in launch.environment.items() if name != "PATH"}
    start = Path(image.directory) if image.directory else Path.cwd()
    words = [expand(word, variables) for word in launch.words]
    if "/" in words[0] and (start / words[0]).is_file():
        words[0] = str(start / words[0])
    installation = Installation(words, container["name"], variables, start)
    folder = machine_folder(host, sandbox, "127.0.0.1", start)
    try:
        for path, content in files.items():
            folder.write(path, content)
        for mount in (*(Mount(*shown) for shown in installation.shown.items()), *_sorted(mounts)):
            folder.mount(mount)
        for directory in installation.directories:
            folder.make_directory(directory)
    except OSError:
        folder.remove()
        raise
    return folder, attrs.evolve(
        launch,
        words=installation.words,
        environment=installation.environment,
        directory=container.get("workingDir") or HOME,
    )
