"""A machine with containerd for all tests of containers, and what was found in it."""

import fcntl
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import gettempdir
from typing import Any, Final

import pytest
import trio  # noqa: TID251 - containers are live

from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.machines.machines import Machines
from kactors.cluster.live.settings import LiveSettings
from tests.cluster.live.cri.images import write_busybox

#: Seconds that a busy machine may need for all pods together.
PATIENCE = 240.0
#: Directories of container runtimes and their plugins.
_PLACES: Final = ("/run/containerd", "/run/netns", "/var/lib/containerd", "/var/lib/cni")
_GROUPS: Final = Path("/sys/fs/cgroup")


def state_of_machine(root: Path) -> dict[str, Any]:
    """Return what the containers of the cluster in a directory could leave on the machine."""
    rules = subprocess.run(["nft", "list", "ruleset"], capture_output=True, text=True, check=True)
    links = subprocess.run(["ip", "-o", "link"], capture_output=True, text=True, check=True)
    return {
        "rules": rules.stdout,
        "links": [line.partition(" mtu")[0] for line in links.stdout.splitlines()],
        "mounts": Path("/proc/self/mountinfo").read_text().count("\n"),
        "groups": sorted(map(str, _GROUPS.glob(f"*{DataDirectory(root).groups}"))),
        "shared groups": sorted(
            str(group) for group in _GROUPS.glob("*/k8s.io") if not _in_use(group)
        ),
        "runtimes": sum(_is_left(process) for process in Path("/proc").glob("[0-9]*")),
        "places": [path for path in _PLACES if Path(path).exists()],
    }


def state_after(root: Path, before: dict[str, Any]) -> dict[str, Any]:
    """Return the state of the machine, as soon as it is what it was before.

    The kernel removes the networks and mounts of ended processes when it has time. After two
    minutes what is still there was left behind.
    """

    async def look() -> dict[str, Any]:
        with trio.move_on_after(120):
            while state_of_machine(root) != before:
                await trio.sleep(0.1)
        return state_of_machine(root)

    return trio.run(look)


def _in_use(group: Path) -> bool:
    """Return whether a control group has processes: then it is of a cluster that runs."""
    with suppress(OSError):  # it is going away
        return any(file.read_text() for file in group.rglob("cgroup.procs"))
    return True


def _is_left(process: Path) -> bool:
    """Return whether a process is a container runtime that no other cluster has."""
    with suppress(OSError):
        if not (process / "comm").read_text().startswith("containerd"):
            return False
        while process.name not in {"1", str(os.getpid())}:
            if b"python" in (process / "cmdline").read_bytes():  # a supervisor that runs
                return False
            parent = (process / "stat").read_text().rpartition(")")[2].split()[1]
            process = process.with_name(parent)
        return True
    return False


@contextmanager
def containers_alone() -> Iterator[None]:
    """Run no other test with containers meanwhile: what one leaves behind would be another's."""
    with Path(gettempdir(), "kactors-containers.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


async def _look(root: Path, program: str) -> dict[str, Any]:
    data = DataDirectory(root)
    write_busybox(data.images)
    endpoints = {"m1": "127.0.0.1:1", "n1": "127.0.0.1:2"}
    settings = LiveSettings(masters=1, nodes=1, runtime="containerd", endpoints=endpoints)
    machines = Machines(data, settings, lambda _: None)
    async with trio.open_nursery() as nursery:
        try:
            await machines.begin(nursery)
            pid = await machines.ensure("n1")
            with trio.fail_after(PATIENCE):
                done = await trio.run_process(
                    [sys.executable, "-m", program, str(root), str(pid)],
                    capture_stdout=True,
                )
        finally:
            await machines.end()
    found: dict[str, Any] = json.loads(done.stdout)
    return found


def facts_of(name: str, factory: pytest.TempPathFactory) -> dict[str, Any]:
    """Return what a program in a node's machine has found, and the state of the machine around it.

    It runs once for all tests, whichever worker has them.
    """
    root = factory.getbasetemp()
    shared = (root.parent if "PYTEST_XDIST_WORKER" in os.environ else root) / f"{name}.json"
    with containers_alone():
        if not shared.exists():
            data = factory.mktemp(name)
            before = state_of_machine(data)
            found = trio.run(_look, data, f"tests.cluster.live.cri.{name}")
            after = state_after(data, before)
            shared.write_text(json.dumps({**found, "before": before, "after": after}))
    known: dict[str, Any] = json.loads(shared.read_text())
    return known


@pytest.fixture(scope="session")
def facts(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    """What `inside` has found."""
    return facts_of("inside", tmp_path_factory)


@pytest.fixture(scope="session")
def whole(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    """What `whole` has found."""
    return facts_of("whole", tmp_path_factory)
