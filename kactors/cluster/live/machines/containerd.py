"""The containerd of a node: its configuration and the pause image."""

import json
import shutil
import socket
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final

from kactors.actors import Actor
from kactors.cluster.live.cri.images import busybox_image
from kactors.cluster.live.cri.runtime import CriRuntime
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.errors import LiveClusterError
from kactors.cluster.live.machines.tools import plugin_directory
from kactors.cluster.live.network.policies import TABLE as POLICIES
from kactors.cluster.live.network.policies import RulesRefused, apply_rules
from kactors.cluster.live.network.service_rules import TABLE as SERVICES
from kactors.node.machine import NodeMachine
from kactors.system import platforms

PAUSE: Final = "kactors.dev/pause:1"


#: A path within the node's machine, like all paths here.
SOCKET: Final = "/run/containerd/containerd.sock"
_PAUSE_SCRIPT: Final = "trap 'exit 0' TERM; while :; do sleep 1000000 & wait $!; done"
_CONFIG: Final = """\
version = 2
root = "/run/node/containerd"
state = "/run/containerd"
disabled_plugins = [
  "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs",
  "io.containerd.internal.v1.opt", "io.containerd.internal.v1.restart",
]
[grpc]
address = "{socket}"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
netns_mounts_under_state_dir = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{plugins}"
conf_dir = "/run/node/cni"
[plugins."io.containerd.grpc.v1.cri".registry]
config_path = "/run/node/registries"
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "{snapshotter}"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
Root = "/run/runc"
"""


#: File systems on which overlays cannot be.
_NO_OVERLAYS: Final = ("overlayfs", "nfs", "fuseblk", "tmpfs")


def prepare_directories(data: DataDirectory, node: str) -> Path:
    """Create the directories that every runtime needs; return that of the node."""
    directory = data.node(node)
    for folder in (directory, data.volumes, data.images):
        folder.mkdir(parents=True, exist_ok=True)
    return directory


def prepare_node(data: DataDirectory, node: str) -> Path:
    """Write the configuration of a node's containerd; return the node's directory.

    Raises:
        LiveClusterError: a program or kernel feature that the node requires is missing.
    """
    directory = prepare_directories(data, node)
    for folder in (directory / "cni", directory / "registries"):
        folder.mkdir(exist_ok=True)
    archive = data.images / "pause.tar"
    if not archive.exists():
        busybox_image(archive, PAUSE, ["/bin/sh", "-c", _PAUSE_SCRIPT])
    config = _CONFIG.format(
        socket=SOCKET,
        pause=PAUSE,
        plugins=plugin_directory(),
        snapshotter=_choose_snapshotter(directory),
    )
    (directory / "containerd.toml").write_text(config, "utf-8")
    return directory


def _choose_snapshotter(directory: Path) -> str:
    stat = shutil.which("stat")
    if stat is None:
        raise LiveClusterError("there is no program stat: install coreutils")
    kind = subprocess.run(  # noqa: S603 - its own arguments
        [stat, "-f", "-c", "%T", str(directory)], capture_output=True, text=True, check=True
    ).stdout.strip()
    return "native" if kind in _NO_OVERLAYS else "overlayfs"


#: The node that a runtime has which is there already.
GUEST: Final = "n1"
_GROUPS: Final = Path("/sys/fs/cgroup")


class GuestGroups:
    """The cgroups that a shared containerd creates and does not remove.

    Args:
        directory: the directory that records which cgroups were missing, even over several starts.
        groups: the root of all cgroups.
    """

    def __init__(self, directory: Path, groups: Path = _GROUPS) -> None:
        self._note = directory / "groups.json"
        self._groups = groups

    def begin(self) -> None:
        """Record which cgroups are missing, unless an earlier start has done so."""
        if not self._note.exists():
            tops = [self._groups, *self._groups.glob("*/")]
            missing = [str(top / "k8s.io") for top in tops if not (top / "k8s.io").exists()]
            self._note.write_text(json.dumps(missing), "utf-8")

    def end(self) -> bool:
        """Remove the recorded cgroups; return whether all are removed or used by others."""
        groups = []
        with suppress(OSError, ValueError):
            groups = [Path(path) for path in json.loads(self._note.read_text("utf-8"))]
        for group in groups:
            with suppress(OSError):
                group.rmdir()
        if any(path.exists() for path in groups):
            return False
        self._note.unlink(missing_ok=True)
        return True


def runtime_process(path: str) -> int:
    """Return the process that listens at a Unix socket.

    Everything is done where the runtime lives, in its mounts and its network, which may be the
    machine's own. The cluster brings a device with the node's addresses, rules of its own tables,
    and pods; it changes nothing else there, and takes all of that away when it ends. After a harder
    end the device goes by itself, and the next start finds the pods and replaces the rules.

    Raises:
        LiveClusterError: no such process exists, or it is invisible to this one.
    """
    with socket.socket(socket.AF_UNIX) as asking:
        try:
            asking.connect(path)
        except OSError as problem:
            raise LiveClusterError(
                f"no container runtime answers at {path}: {problem.strerror}; start the runtime, "
                "or give the path of its socket with --cri-socket"
            ) from problem
        pid = platforms.peer_credentials(asking)[0]
    if not pid:
        raise LiveClusterError(
            f"the container runtime at {path} is in a container: run kactors in the same one"
        )
    return pid


TIDYING: Final = "tidying"


async def remove_rules() -> None:
    """Remove the cluster's nftables rules from the network of this process."""
    for family in ("ip", "ip6"):
        for table in (SERVICES, POLICIES):
            table_name = f"table {family} {table}"
            try:
                await apply_rules(f"add {table_name}\ndelete {table_name}\n")
            except RulesRefused:
                continue  # a kernel without this family has none


class Tidying(Actor):
    """Removes the rules and pods of a node when it is stopped."""

    def __init__(self, machine: NodeMachine) -> None:
        self._machine = machine

    async def on_start(self) -> None:
        """Remember the node's runtime."""
        self._runtime = self._machine.enter(self.host).runtime

    async def on_stop(self) -> None:
        """Remove the cluster's pods and rules from the machine."""
        assert isinstance(self._runtime, CriRuntime), "it is for real containers"
        await remove_rules()
        await self._runtime.remove_all()
