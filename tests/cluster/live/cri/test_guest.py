"""A cluster whose containers are run by a runtime that was there before it."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
import trio  # noqa: TID251 - containers are live
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.live.cri.images import busybox_image
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.errors import LiveClusterError
from kactors.cluster.live.machines.containerd import GuestGroups, runtime_process
from kactors.cluster.live.machines.machines import Machines
from kactors.cluster.live.machines.tools import plugin_directory
from kactors.cluster.live.settings import LiveSettings
from tests.cluster.live.cri.conftest import (
    PATIENCE,
    containers_alone,
    state_after,
    state_of_machine,
)
from tests.cluster.live.cri.images import write_busybox

PAUSE = "example.org/pause:1"
CONFIG = """\
version = 2
root = "{root}/root"
state = "/run/containerd"
[grpc]
address = "{root}/s"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{plugins}"
conf_dir = "{root}/cni"
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "native"
"""
BRIDGE = {
    "type": "bridge", "bridge": "cni0", "isGateway": True, "ipMasq": True,
    "ipam": {
        "type": "host-local", "dataDir": "/run/cni", "routes": [{"dst": "0.0.0.0/0"}],
        "ranges": [[{"subnet": "10.88.0.0/16"}]],
    },
}  # fmt: skip
#: What an administrator has, with files that are gone at the end.
SCRIPT = """
set -e
mount -t tmpfs tmpfs /run
mkdir /run/upper /run/work
mount -t overlay -o lowerdir=/var/lib,upperdir=/run/upper,workdir=/run/work overlay /var/lib
ip link set lo up
containerd --config {root}/config.toml >&2 &
until ctr --address {root}/s --namespace k8s.io images import {root}/pause.tar >&2; do
    sleep 0.1
done
echo ready
wait
"""


@contextmanager
def runtime_of_somebody() -> Iterator[Path]:
    """Have a containerd there, in a network of its own; yield its socket."""
    with TemporaryDirectory(prefix="cri") as name:  # short, as the paths of sockets have to be
        root = Path(name)
        (root / "cni").mkdir()
        network = {"cniVersion": "0.4.0", "name": "somebody", "plugins": [BRIDGE]}
        (root / "cni/10-bridge.conflist").write_text(json.dumps(network))
        config = CONFIG.format(root=root, pause=PAUSE, plugins=plugin_directory())
        (root / "config.toml").write_text(config)
        busybox_image(root / "pause.tar", PAUSE, ["/bin/sh", "-c", "sleep 1000000"])
        around = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        with (root / "log").open("wb") as log:
            process = subprocess.Popen(
                [*around, "sh", "-c", SCRIPT.format(root=root)], stdout=subprocess.PIPE, stderr=log
            )
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == b"ready\n", (root / "log").read_text()
            yield root / "s"
        finally:
            process.kill()
            process.communicate()


async def _use(root: Path, socket: Path) -> dict[str, Any]:
    data = DataDirectory(root)
    write_busybox(data.images)
    settings = LiveSettings(
        masters=1, nodes=1, runtime="containerd", cri_socket=str(socket),
        endpoints={"m1": "127.0.0.1:1", "n1": "127.0.0.1:2"},
    )  # fmt: skip
    data.write_settings(settings)
    machines = Machines(data, settings, lambda _: None)
    async with trio.open_nursery() as nursery:
        try:
            await machines.begin(nursery)
            pid = await machines.ensure("n1")
            with trio.fail_after(PATIENCE):
                done = await trio.run_process(
                    [sys.executable, "-m", "tests.cluster.live.cri.guest", str(root), str(pid)],
                    capture_stdout=True,
                )
        finally:
            await machines.end()
    found: dict[str, Any] = json.loads(done.stdout)
    return found


def _state(pid: int) -> list[str]:
    """Return the network and the mounts of a process."""
    around = ["nsenter", f"--target={pid}", "--net", "--", "sh", "-c"]
    script = "nft list tables; ip -o addr show scope global"
    done = subprocess.run([*around, script], capture_output=True, text=True, check=True)
    mounts = [line.split()[4] for line in Path(f"/proc/{pid}/mountinfo").read_text().splitlines()]
    return [line for line in (*done.stdout.splitlines(), *mounts) if "cni0" not in line]


@pytest.mark.nightly
@pytest.mark.containers
@pytest.mark.live
def test_a_runtime_that_is_there_runs_pods_and_is_left_as_it_was(tmp_path: Path) -> None:
    with containers_alone():
        machine = state_of_machine(tmp_path)
        with runtime_of_somebody() as socket:
            pid = runtime_process(str(socket))
            before = _state(pid)
            found = trio.run(_use, tmp_path, socket)
            assert found.pop("ip").startswith("10.88.")
            assert found == {"client": "served", "left": 0}
            assert set(_state(pid)) - set(before) == {"table ip nat"}  # of the bridge's plugin
        assert state_after(tmp_path, machine) == machine


def test_groups_of_a_runtime_go_if_they_came_with_the_cluster(tmp_path: Path) -> None:
    groups = tmp_path / "groups"
    (groups / "cpu/k8s.io").mkdir(parents=True)
    (groups / "memory").mkdir()
    guest = GuestGroups(tmp_path, groups)
    guest.begin()
    (groups / "memory/k8s.io/pod").mkdir(parents=True)
    GuestGroups(tmp_path, groups).begin()  # after a harder end
    assert not guest.end()  # a pod is there
    (groups / "memory/k8s.io/pod").rmdir()
    assert guest.end()
    assert (groups / "cpu/k8s.io").exists()
    assert not (groups / "memory/k8s.io").exists()


def test_a_socket_without_a_runtime_is_named(tmp_path: Path) -> None:
    with pytest.raises(LiveClusterError, match=r"no container runtime answers at .*: No such file"):
        runtime_process(str(tmp_path / "none"))


def test_one_runtime_is_one_node() -> None:
    with pytest.raises(InvalidTopology, match="nodes is 2: give 1"):
        LiveSettings(masters=1, nodes=2, runtime="containerd", cri_socket="/run/crio/crio.sock")


def test_a_socket_is_for_real_containers(tmp_path: Path) -> None:
    (tmp_path / "s").touch()
    options = ["--runtime", "simulated", "--cri-socket", str(tmp_path / "s")]
    result = CliRunner().invoke(main, ["up", *options, "--data", str(tmp_path / "d")])
    assert result.exit_code == 2
    assert "--cri-socket needs --runtime containerd" in result.output
