"""The resource limits of containers and sandboxes, by the rows of upstream's tests.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_container_linux_test.go
(TestGenerateLinuxContainerConfigResources, TestCalculateLinuxResources,
TestGetHugepageLimitsFromResources, TestGenerateLinuxContainerResources),
kuberuntime_sandbox_linux_test.go (TestApplySandboxResources), helpers_linux_test.go
(TestSharesToMilliCPU), pkg/kubelet/qos/policy_test.go.

Not here are rows for settings that a kubelet does not have by default: processors for one container
alone, memory quality of service, swap space for containers, and one process at a time that is
killed when memory runs out.
"""

from pathlib import Path

import pytest

from kactors.api.objects import Object
from kactors.cluster.live.cri.resources import (
    Controls,
    container_resources,
    cpu_shares,
    oom_score,
    overhead_resources,
    sandbox_resources,
)

MEBI, GIBI = 1 << 20, 1 << 30
PLAIN, UNIFIED = Controls(), Controls(unified=True)


def resources(text: str) -> Object:
    """Return requests and limits, written ``CPU/MEMORY CPU/MEMORY`` with ``-`` for none."""
    found: Object = {}
    for part, amounts in zip(("requests", "limits"), text.split(), strict=False):
        pairs = zip(("cpu", "memory"), amounts.split("/"), strict=False)
        found[part] = {name: amount for name, amount in pairs if amount != "-"}
    return {part: amounts for part, amounts in found.items() if amounts}


def owner(text: str, **more: object) -> Object:
    """Return a container with resources."""
    return {"name": "foo", "resources": resources(text), **more}


def pod(text: str, *containers: Object, **spec: object) -> Object:
    """Return a pod with resources of its own, if the text is not empty."""
    own = {"resources": resources(text)} if text else {}
    return {"metadata": {}, "spec": {"containers": list(containers), **own, **spec}}


@pytest.mark.parametrize(
    ("container", "whole", "expected"),
    [
        ("1/128Mi 3/256Mi", "", (300_000, 1024, 256)), ("2/128Mi", "", (0, 2048, 0)),
        ("1/128Mi", "- 3/256Mi", (300_000, 1024, 256)), ("1 1", "", (100_000, 1024, 0)),
        ("500m 500m", "2 2", (50_000, 512, 0)), ("1 2", "2 2", (200_000, 1024, 0)),
        ("1/100Mi 1/100Mi", "2 2", (100_000, 1024, 100)), ("", "2 2", (200_000, 2048, 0)),
        ("1 2/128Mi", "", (200_000, 1024, 128)), ("2 8/0", "", (800_000, 2048, 0)),
        ("- 2/0", "", (200_000, 2048, 0)), ("0 2/0", "", (200_000, 2, 0)),
        ("250m/500Mi 500m/750Mi", "", (50_000, 256, 750)), ("", "", (0, 2, 0)),
    ],
)  # fmt: skip
def test_a_container_has_its_own_limits_or_its_pods(
    container: str, whole: str, expected: tuple[int, int, int]
) -> None:
    """Without a request for processors, the limit stands for it."""
    one = owner(container)
    made = container_resources(pod(whole, one), one, UNIFIED)
    assert made.pop("unified") == {"memory.oom.group": "1"}
    assert made == container_resources(pod(whole, one), one, PLAIN)
    quota, shares, memory = expected
    names = ("cpu_quota", "cpu_shares", "memory_limit_in_bytes")
    assert tuple(made.get(name, 0) for name in names) == (quota, shares, memory * MEBI)


def test_a_container_uses_no_swap_space() -> None:
    one = owner("- -/1Gi")
    made = container_resources(pod("", one), one, Controls(swap=True))
    assert made["memory_swap_limit_in_bytes"] == made["memory_limit_in_bytes"] == GIBI
    made = container_resources(pod("", one), one, Controls(unified=True, swap=True))
    assert made["unified"]["memory.swap.max"] == "0"


@pytest.mark.parametrize(
    ("container", "whole", "expected"),
    [
        ({"hugepages-2Mi": "2Mi"}, {}, (2 * MEBI, 0)),
        ({"hugepages-1Gi": "2Gi"}, {}, (0, 2 * GIBI)),
        ({"hugepages-2Mi": "2Mi", "hugepages-1Gi": "2Gi"}, {}, (2 * MEBI, 2 * GIBI)),
        ({}, {"hugepages-2Mi": "2Mi"}, (2 * MEBI, 0)),
        ({}, {"hugepages-1Gi": "2Gi"}, (0, 2 * GIBI)),
        ({"hugepages-2Mi": "2Mi"}, {"hugepages-2Mi": "4Mi"}, (2 * MEBI, 0)), ({}, {}, (0, 0)),
    ],
)  # fmt: skip
def test_huge_pages_are_for_those_who_ask(
    container: Object, whole: Object, expected: tuple[int, int]
) -> None:
    one = {"name": "foo", "resources": {"limits": container}}
    of_pod = pod("", one, resources={"limits": whole})
    made = container_resources(of_pod, one, Controls(page_sizes=(2 * MEBI, GIBI)))
    sizes = zip(("2MB", "1GB"), expected, strict=True)
    assert made["hugepage_limits"] == [{"page_size": size, "limit": most} for size, most in sizes]


def test_a_machine_says_what_it_can_limit(tmp_path: Path) -> None:
    pages, first, second = (tmp_path / name for name in ("pages", "v1", "v2"))
    for folder in ("pages/hugepages-2048kB", "v1/memory", "v1/hugetlb", "v2/system.slice"):
        (tmp_path / folder).mkdir(parents=True)
    (first / "memory/memory.memsw.limit_in_bytes").touch()
    assert Controls.of(first, pages) == Controls(swap=True, page_sizes=(2 * MEBI,))
    (second / "cgroup.controllers").write_text("cpu memory")
    assert Controls.of(second, pages) == UNIFIED
    (second / "cgroup.controllers").write_text("cpu hugetlb memory")
    (second / "system.slice/memory.swap.max").touch()
    assert Controls.of(second, pages) == Controls(True, True, (2 * MEBI,))


@pytest.mark.parametrize("controls", [PLAIN, UNIFIED])
def test_a_sandbox_has_the_size_of_its_containers(controls: Controls) -> None:
    more = {"unified": {"memory.oom.group": "1"}} if controls.unified else {}
    larger = pod("", owner("2/128Mi 4/256Mi"), overhead={"cpu": "1", "memory": "128Mi"})
    assert sandbox_resources(larger, controls) == {
        "cpu_period": 100_000, "cpu_quota": 400_000, "cpu_shares": 2048,
        "memory_limit_in_bytes": 256 * MEBI, **more,
    }  # fmt: skip
    assert overhead_resources(larger, controls) == {
        "cpu_period": 100_000, "cpu_quota": 100_000, "cpu_shares": 1024,
        "memory_limit_in_bytes": 128 * MEBI, **more,
    }  # fmt: skip
    plain = pod("", owner("-/128Mi -/256Mi"))
    assert sandbox_resources(plain, controls) == {
        "cpu_period": 100_000, "cpu_shares": 2, "memory_limit_in_bytes": 256 * MEBI, **more,
    }  # fmt: skip
    assert overhead_resources(plain, controls) == {}


def test_shares_of_the_processor() -> None:
    known = {0: 2, 1: 2, 2: 2, 3: 3, 4: 4, 32: 32, 64: 65, 100: 102, 250: 256, 500: 512,
             1000: 1024, 1500: 1536, 2000: 2048}  # fmt: skip
    assert {milli: cpu_shares(milli) for milli in known} == known


CAPACITY = 8_000_000_000
SIDECAR = {"restartPolicy": "Always"}
EIGHTH = "-/1G -/1001M"


@pytest.mark.parametrize(
    ("pod_object", "memory", "scores"),
    [
        (pod("", owner("- 10")), CAPACITY, [999]),
        (pod("", owner("0 -/10G")), CAPACITY, [999]),
        (pod("", owner("- -/0")), CAPACITY, [1000]),
        (pod("", owner("")), CAPACITY, [1000]),
        (pod("", owner("5m/10G 5m/10G")), 123_456_789, [-997]),
        (pod("", owner("5m/4G -/10G")), CAPACITY, [500]),
        (pod("", owner("5m/7999999999")), CAPACITY, [3]),
        (pod("", owner(""), priority=2 * 10**9, priorityClassName="system-cluster-critical"),
         CAPACITY, [1000]),
        (pod("", owner(""), priority=2 * 10**9 + 1000, priorityClassName="system-node-critical"),
         CAPACITY, [-997]),
        (pod("", owner(EIGHTH), initContainers=[owner(EIGHTH)]), CAPACITY, [875, 875]),
        (pod("", owner(EIGHTH), initContainers=[owner(EIGHTH), owner("-/400M", **SIDECAR)]),
         CAPACITY, [875, 875, 875]),
        (pod("", owner(EIGHTH), initContainers=[owner(EIGHTH), owner("-/4G", **SIDECAR)]),
         CAPACITY, [875, 500, 875]),
        (pod("5m/2G 5m/2G", owner(""), owner("")), CAPACITY // 2, [-997, -997]),
        (pod("5m/2G -/3G", owner(""), owner("")), CAPACITY // 2, [750, 750]),
        (pod("5m/2G -/3G", owner("-/1G"), owner("-/1G")), CAPACITY // 2, [750, 750]),
        (pod("5m/2G -/3G", owner("-/1G"), owner("")), CAPACITY // 2, [625, 875]),
        (pod("5m/2G -/3G", owner(""), initContainers=[owner("", **SIDECAR)]),
         CAPACITY // 2, [750, 750]),
        (pod("5m/2G -/3G", owner("-/1G"), owner("-/500M"),
             initContainers=[owner("-/200M", **SIDECAR)]), CAPACITY // 2, [850, 725, 850]),
    ],
)  # fmt: skip
def test_who_is_killed_first_when_a_machine_runs_out_of_memory(
    pod_object: Object, memory: int, scores: list[int]
) -> None:
    """Init containers are first in the lists."""
    every = [*pod_object["spec"].get("initContainers", ()), *pod_object["spec"]["containers"]]
    assert [oom_score(pod_object, container, memory) for container in every] == scores
