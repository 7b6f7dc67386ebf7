"""The pages of a kubelet: usage, metrics and logs of what runs on its node."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from kactors.node.server import Page
from tests.node.cluster import NodeCluster
from tests.node.objects import container

pytestmark = pytest.mark.own_copy

SAID = {"pull-seconds": "1", "up-seconds": "0.1", "cpu-milli": "500", "memory-bytes": "1000000",
        "log": 'a "line"', "stop-seconds": "0.1"}  # fmt: skip


@pytest.fixture(scope="module")
def cluster() -> Iterator[NodeCluster]:
    """Give a node with one pod that runs."""
    with NodeCluster() as made:
        made.run_pod(
            behaviour=SAID, containers=[container(readinessProbe={"httpGet": {"port": 80}})]
        )
        made.until_ready("web")
        yield made


def get(cluster: NodeCluster, path: str) -> Page:
    """Return a page."""
    kubelet: Any = cluster.kubelets["n1"]
    page: Page = kubelet._server.get(path)
    return page


def samples(cluster: NodeCluster, path: str) -> dict[str, float]:
    """Return metrics by name and labels."""
    lines = get(cluster, path).body.decode().splitlines()
    pairs = (line.rpartition(" ") for line in lines if not line.startswith("#"))
    return {name: float(number) for name, _, number in pairs}


def test_the_summary_has_node_pods_and_containers(cluster: NodeCluster) -> None:
    """What is used of processor, memory and disk, and what is left."""
    summary = json.loads(get(cluster, "/stats/summary").body)
    (pod,), node = summary["pods"], summary["node"]
    (main,) = pod["containers"]
    assert main["memory"]["workingSetBytes"] == pod["memory"]["workingSetBytes"] == 1_000_000
    assert main["cpu"]["usageNanoCores"] == node["cpu"]["usageNanoCores"] == 500_000_000
    assert node["fs"]["availableBytes"] + node["fs"]["usedBytes"] == node["fs"]["capacityBytes"]
    assert node["runtime"]["imageFs"]["usedBytes"] > 0
    assert {"volume", "ephemeral-storage", "podRef", "startTime"} <= pod.keys()


def test_counters_never_fall(cluster: NodeCluster) -> None:
    """Not even when a container starts anew: its own begins at zero, its pod's goes on."""
    before = samples(cluster, "metrics/resource")
    (main,) = cluster.containers()
    cluster.world.run_for(10)
    between = samples(cluster, "metrics/resource")
    cluster.life().runtime.kill_container(main.id)
    cluster.world.run_for(20)
    after = samples(cluster, "metrics/resource")
    for name in ('pod_cpu_usage_seconds_total{namespace="default",pod="web"}',
                 "node_cpu_usage_seconds_total"):  # fmt: skip
        assert before[name] + 4.9 < between[name] < after[name]


def test_logs_are_files_in_directories(cluster: NodeCluster) -> None:
    """As below ``/var/log`` of a node; what is not there is not found."""
    path, page = "logs/", get(cluster, "logs/")
    for _ in range(4):
        assert page.content_type.startswith("text/html")
        path += page.body.decode().partition('href="')[2].partition('"')[0]
        page = get(cluster, path)
    assert path.endswith(".log")
    assert page.body.endswith(b' stdout F a "line"\n')
    for missing in ("logs/pods/other", "logs/../etc", "nothing"):
        assert get(cluster, missing).status == 404


def test_the_kubelet_tells_of_itself(cluster: NodeCluster) -> None:
    own = samples(cluster, "metrics")
    assert own['kubelet_node_name{node="n1"}'] == own["kubelet_running_pods"] == 1
    assert json.loads(get(cluster, "configz").body)["kubeletconfig"]["port"] == 10250
    labels = {name.partition("{")[0] for name in samples(cluster, "metrics/cadvisor")}
    assert {"container_cpu_usage_seconds_total", "machine_memory_bytes"} <= labels


def test_probes_are_counted(cluster: NodeCluster) -> None:
    cluster.world.run_for(60)
    counted = {
        name: number
        for name, number in samples(cluster, "metrics/probes").items()
        if 'pod="web"' in name
    }
    labels = 'container="main",namespace="default",pod="web",probe_type="Readiness"'
    total = counted[f"prober_probe_duration_seconds_count{{{labels}}}"]
    assert total >= 6
    assert counted[f'prober_probe_duration_seconds_bucket{{{labels},le="+Inf"}}'] == total
    (result,) = (name for name in counted if name.startswith("prober_probe_total"))
    assert result.endswith(',result="successful"}')
    assert counted[result] == total
