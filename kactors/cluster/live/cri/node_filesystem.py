"""The files and mounts of a node, as its container runtime sees them."""

import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.cluster.live.cri.control_groups import PodCgroups
from kactors.cluster.live.errors import LiveClusterError

_LOGS: Final = "logs"
_PODS: Final = "pods"


class CommandFailed(LiveClusterError):
    """A command on the machine has failed."""


@attrs.frozen
class NodeFilesystem:
    """The directories, mounts and commands for a node's containers.

    Attributes:
        pid: the process ID of a process whose mounts the runtime has; 0 if it has the machine's
            own.
        base: the node's directory, as the runtime sees it.
        claimed: the directory of claimed volumes, likewise.
        archives: the directory of archives of images, likewise.
        cgroup: the cgroup under which all control groups of the node are; empty if the runtime
            decides.
    """

    pid: int
    base: str
    claimed: str
    archives: str
    cgroup: str

    def seen(self, path: str) -> Path:
        """Return the path in this process's view for a path in that of the runtime."""
        return Path(f"/proc/{self.pid}/root{path}" if self.pid else path)

    def logs_of(self, namespace: str, name: str, uid: str) -> str:
        """Return the directory of the logs of a pod."""
        return f"{self.base}/{_LOGS}/{namespace}_{name}_{uid}"

    @property
    def groups(self) -> PodCgroups:
        """The cgroups of the node's pods."""
        return PodCgroups(self.cgroup)

    def mounted(self, path: str) -> tuple[str, ...]:
        """Return the mount points at and below a path, latest first."""
        mount_points = []
        with suppress(OSError):
            lines = Path(f"/proc/{self.pid or 'self'}/mountinfo").read_text("utf-8").splitlines()
            mount_points = [line.split(" ")[4] for line in lines]
        return tuple(
            mount_point
            for mount_point in reversed(mount_points)
            if f"{mount_point}/".startswith(f"{path}/")
        )

    @property
    def logs(self) -> str:
        """The directory of all logs."""
        return f"{self.base}/{_LOGS}"

    @property
    def pods(self) -> str:
        """The directory of all pods."""
        return f"{self.base}/{_PODS}"

    async def run(self, *words: str) -> bytes:
        """Run a command in the mount namespace of the runtime; return its output.

        Raises:
            CommandFailed: the command has failed.
        """
        around = ("nsenter", f"--target={self.pid}", "--mount", "--") if self.pid else ()
        done = await trio.run_process(
            [*around, *words],
            capture_stdout=True,
            capture_stderr=True,
            check=False,
            stdin=subprocess.DEVNULL,
        )
        if done.returncode:
            error_text = done.stderr.decode(errors="replace").strip()
            raise CommandFailed(f"{words[0]} has ended with {done.returncode}: {error_text}")
        return done.stdout
