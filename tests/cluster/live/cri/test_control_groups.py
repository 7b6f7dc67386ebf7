"""The limits of pods as a whole, and the files in which a kernel has them.

The rows are those of upstream's ``TestResourceConfigForPod`` (Apache License 2.0) for kubelets
whose settings are the default ones, without devices that bring resources.

Source: kubernetes pkg/kubelet/cm/helpers_linux_test.go.
"""

from pathlib import Path
from typing import Final

import pytest

from kactors.api.objects import Object
from kactors.cluster.live.cri.control_groups import PodCgroups, PodLimits, killed_for_memory
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.machines import machines
from kactors.cluster.live.settings import LiveSettings

MEBI: Final = 1 << 20


def resources(text: str) -> Object:
    """Return requests and limits, written ``CPU/MEMORY CPU/MEMORY`` with ``-`` for none."""
    found: Object = {}
    for name, amounts in zip(("requests", "limits"), text.split(), strict=False):
        if amounts != "-":
            cpu, _, memory = amounts.partition("/")
            found[name] = {"cpu": cpu, "memory": memory}
    return found


def pod(whole: str, containers: list[str], init: list[str]) -> Object:
    """Return a pod with resources of its own, and those of its containers."""
    spec = {
        part: [{"name": f"{part}-{number}", "resources": resources(text)}
               for number, text in enumerate(texts)]
        for part, texts in (("containers", containers), ("initContainers", init))
    }  # fmt: skip
    return {"metadata": {}, "spec": {**spec, **({"resources": resources(whole)} if whole else {})}}


@pytest.mark.parametrize(
    ("whole", "containers", "init", "expected"),
    [
        ("", [""], [], (2, 0, 0)),
        ("", ["100m/100Mi"], [], (102, 0, 0)),
        ("", ["100m/100Mi 200m/200Mi"], [], (102, 20_000, 200)),
        ("", ["100m/100Mi 200m/200Mi", "100m/100Mi"], [], (204, 0, 0)),
        ("", ["100m/100Mi 100m/100Mi"], [], (102, 10_000, 100)),
        ("", ["100m/100m 100m/100Mi", "100m/100m"], ["100m/100m 100m/100Mi", "100m/100m"],
         (204, 0, 0)),
        ("- -", [""], [], (2, 0, 0)),
        ("100m/100Mi", [""], [], (102, 0, 0)),
        ("100m/100Mi", ["10m/50Mi"], [], (102, 0, 0)),
        ("100m/100Mi 200m/200Mi", [""], [], (102, 20_000, 200)),
        ("100m/100Mi 200m/200Mi", ["10m/50Mi 50m/100Mi"], [], (102, 20_000, 200)),
        ("200m/300Mi", ["200m/200Mi 200m/200Mi"], [], (204, 20_000, 200)),
        ("100m/100Mi 100m/100Mi", [""], [], (102, 10_000, 100)),
        ("100m/100Mi 100m/100Mi", ["10m/50Mi 50m/100Mi"], [], (102, 10_000, 100)),
        ("100m/100Mi 100m/100Mi", ["10m/50Mi 50m/50Mi"], ["10m/50Mi 50m/50Mi"],
         (102, 10_000, 100)),
    ],
)  # fmt: skip
def test_a_pod_has_upstreams_limits(
    whole: str, containers: list[str], init: list[str], expected: tuple[int, int, int]
) -> None:
    """Shares of the processor always, limits where all containers or the pod itself have them."""
    found = PodLimits.of(pod(whole, containers, init))
    assert (found.shares, found.quota, found.memory) == (*expected[:2], expected[2] * MEBI)


def test_limits_are_written_for_both_versions_of_control_groups(tmp_path: Path) -> None:
    """The group of a pod that is gone is removed, unless something is in it."""
    limited = pod("100m/100Mi 200m/200Mi", [""], [])
    first, second = (PodCgroups("/nodes/n1", tmp_path / name) for name in ("v1", "v2"))
    for name in ("v1/cpu", "v1/memory", "v2"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "v2/cgroup.controllers").write_text("cpu memory")
    for groups in (first, second):
        groups.write(limited, "a")

    own = tmp_path / "v1/cpu/nodes/n1/poda"
    assert (own / "cpu.shares").read_text() == "102"
    assert (own / "cpu.cfs_quota_us").read_text() == "20000"
    limit = tmp_path / "v1/memory/nodes/n1/poda/memory.limit_in_bytes"
    assert limit.read_text() == str(200 * MEBI)
    own = tmp_path / "v2/nodes/n1/poda"
    files = {file.name: file.read_text() for file in own.iterdir()}
    assert files == {
        "cpu.weight": "4",
        "cpu.max": "20000 100000",
        "memory.max": str(200 * MEBI),
    }
    for limit_file in own.iterdir():
        limit_file.unlink()
    second.remove("a")
    assert not own.exists()


def test_the_kernels_log_says_whom_it_killed_for_memory(tmp_path: Path) -> None:
    log = tmp_path / "kmsg"
    log.write_text(
        "6,1,2,-;eth0: link of container-b is up\n"
        "6,3,4,-;oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),cpuset=container-a,"
        "oom_memcg=/nodes/n1/pod1,task_memcg=/nodes/n1/pod1/container-a,task=dd,pid=7,uid=0\n"
    )
    assert killed_for_memory("container-a", log)
    assert not killed_for_memory("container-b", log)
    assert not killed_for_memory("container-a", tmp_path / "missing")


@pytest.mark.parametrize("top", ["memory/kactors-1", "kactors-1"])
def test_groups_of_both_versions_are_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, top: str
) -> None:
    monkeypatch.setattr(machines, "_CGROUP_ROOT", tmp_path)
    (tmp_path / top / "n1").mkdir(parents=True)
    assert machines.remove_groups("/kactors-1")
    assert not (tmp_path / top).exists()


def test_a_pause_freezes_the_pods_in_version_2(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machines, "_CGROUP_ROOT", tmp_path)
    data = DataDirectory(tmp_path)
    state = Path(f"{tmp_path}{data.groups}/n1/cgroup.freeze")
    state.parent.mkdir(parents=True)
    state.touch()
    made = machines.Machines(data, LiveSettings(), lambda _: None)
    for frozen, written in ((True, "1"), (False, "0")):
        assert not made.freeze("n1", frozen=frozen)  # the host's own process still needs a signal
        assert state.read_text() == written
