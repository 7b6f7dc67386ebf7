"""Tests of questions to a dumped cluster."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from kactors.api.dumps.dump import Dump
from kactors.cli.main import main
from kactors.cluster import SimulatedCluster, Topology
from kactors.scenario import deployment
from kactors.scheduler.config import Profile, SchedulerConfig
from kactors.whatif import DumpedCluster, UnknownObject, WhatIfError, forecast, load
from tests.whatif.dumps import budget, node, pod, write_yaml


def cluster_of(*items: dict[str, Any], **more: Any) -> DumpedCluster:
    """Return a cluster without a file."""
    dump = Dump()
    for item in items:
        dump.add(item)
    return DumpedCluster(dump, **more)


def asking(cpu: str, workload: dict[str, Any], namespace: str = "default") -> dict[str, Any]:
    """Return a workload whose containers request CPU."""
    (container,) = workload["spec"]["template"]["spec"]["containers"]
    container["resources"] = {"requests": {"cpu": cpu}}
    workload["metadata"]["namespace"] = namespace
    return workload


def test_new_pods_go_where_there_is_room() -> None:
    cluster = cluster_of(node("n1"), node("n2"), pod("old", "n1", cpu="3"))

    found = cluster.add(pod("a", cpu="3"), pod("b", cpu="3"))

    assert [(row["pod"], row["node"]) for row in found] == [("shop/a", "n2"), ("shop/b", "")]
    assert "2 Insufficient cpu" in found[1]["reason"]
    assert str(found).startswith("POD      NODE   REASON")


def test_a_manifest_without_a_namespace_means_the_default_one() -> None:
    there = pod("old", "n1", cpu="3")
    there["metadata"]["namespace"] = "default"
    cluster = cluster_of(node("n1"), there)
    new = pod("old", cpu="4")
    del new["metadata"]["namespace"]

    (found,) = cluster.add(new)

    assert (found["pod"], found["node"]) == ("default/old", "n1")


def test_an_important_pod_evicts_others() -> None:
    cluster = cluster_of(node("n1"), pod("old", "n1", cpu="3", priority=0))

    (found,) = cluster.add(pod("new", cpu="3", priority=10))

    assert (found["node"], found["evicts"]) == ("n1", ("shop/old",))


def test_a_workload_that_is_there_is_replaced() -> None:
    cluster = cluster_of(node("n1"), pod("web-7d9-x", "n1", "web-7d9", cpu="3"))

    found = cluster.add(asking("1", deployment("web", 3), "shop"))

    assert [row["node"] for row in found] == ["n1"] * 3


@pytest.mark.slow
def test_the_answer_is_what_a_cluster_then_does() -> None:
    """Nodes with the same load are equally good, so their names are not compared."""
    with SimulatedCluster(Topology.of(1, 4, dns_replicas=0), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.apply(asking("2", deployment("old", 3)))
        cluster.world.run_for(10)
        there = cluster.observer.objects("nodes") + cluster.observer.objects("pods")
        kinds = ["Node"] * 4 + ["Pod"] * 3
        dump = cluster_of(*({"kind": kind, **obj} for kind, obj in zip(kinds, there, strict=True)))
        new = asking("1", deployment("new", 5))
        foretold = [row["node"] for row in dump.add(new)]
        cluster.apply(new)
        cluster.world.run_for(10)
        pods = cluster.observer.objects("pods")

    old, places = (
        [pod["spec"]["nodeName"] for pod in pods if pod["metadata"]["name"].startswith(name)]
        for name in ("old", "new")
    )

    def loads(nodes: list[str]) -> list[tuple[int, int]]:
        return sorted((old.count(name), nodes.count(name)) for name in {*old, *nodes})

    assert len(places) == 5
    assert loads(places) == loads(foretold)


def test_every_node_is_explained() -> None:
    """The best one first; then those that are refused, with the filter that does it."""
    cluster = cluster_of(
        node("full", cpu="1"), node("n1"), node("cordoned", unschedulable=True),
        pod("web-7", "n1", cpu="2"), pod("other", "full", cpu="1"),
    )  # fmt: skip

    found = cluster.explain("pod/web-7")

    assert [(row["node"], row["refused_by"]) for row in found] == [
        ("n1", ""), ("full", "NodeResourcesFit"), ("cordoned", "NodeUnschedulable"),
    ]  # fmt: skip
    assert found[0]["here"] == "*"
    assert found[0]["total"] == sum(value for name, value in found[0].items() if name[0].isupper())


def test_a_pod_is_named_without_doubt() -> None:
    twin = pod("web")
    twin["metadata"] |= {"namespace": "other", "uid": "2"}
    cluster = cluster_of(node("n1"), pod("web"), twin)

    assert cluster.explain("shop/web")
    with pytest.raises(UnknownObject, match="give one of shop/web, other/web"):
        cluster.explain("web")
    with pytest.raises(UnknownObject, match="no pod 'shop/wob'"):
        cluster.explain("shop/wob")


def test_configurations_are_compared_by_figures() -> None:
    pods = [pod(f"web-{number}", f"n{number % 4 + 1}", "web") for number in range(8)]
    cluster = cluster_of(*[node(f"n{number}") for number in range(1, 5)], *pods)
    strategy = {
        "type": "MostAllocated",
        "resources": [{"name": "cpu", "weight": 1}],
    }
    arguments = {"NodeResourcesFit": {"scoringStrategy": strategy}}
    weights = Profile(plugin_args=arguments).multi_point
    packing = Profile(
        plugin_args=arguments,
        multi_point=tuple(
            choice
            for choice in weights
            if choice.name not in {"PodTopologySpread", "NodeResourcesBalancedAllocation"}
        ),
    )

    found = {
        row["figure"]: (row["against"], row["config"])
        for row in cluster.compare(SchedulerConfig(profiles=(packing,)))
    }

    assert found["nodes with pods"] == (4, 2)
    assert found["CPU requested"] == (0.5, 0.5)
    assert found["pods on another node"][1] >= 4
    assert found["pending pods"] == (0, 0)


def test_a_misspelt_field_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "new.yaml"
    path.write_text("apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {container: []}\n")

    with pytest.raises(WhatIfError, match=r'unknown field "spec\.container"'):
        cluster_of(node("n1")).add(path)


@pytest.mark.slow
def test_a_lost_zone_is_replaced_when_its_pods_are_given_up(tmp_path: Path) -> None:
    """That is 350 s after the last heartbeat, which is up to 10 s older than the loss."""
    pods = [pod(f"web-{number}", f"n{number % 2 + 1}", "web") for number in range(2)]
    path = write_yaml(tmp_path / "a.yaml", node("n1", "a"), node("n2", "b"), *pods)

    found = load(path).lose("zone=a", 400)

    assert (found.nodes, found.pods) == (("n1",), 1)
    (outage,) = found.workloads
    assert (outage.workload, outage.pods, outage.fewest) == ("shop/web", 2, 1)
    assert 340 <= outage.seconds <= 365
    assert found.recovered_s is not None
    with pytest.raises(UnknownObject, match="its values are a, b"):
        load(path).lose("zone=c", 600)


@pytest.mark.slow
@pytest.mark.parametrize("zones", ["ab", pytest.param("aab", marks=pytest.mark.nightly)])
def test_what_is_computed_for_large_clusters_is_what_a_simulation_shows(zones: str) -> None:
    """The same pods, within seconds."""
    nodes = [node(f"n{number}", zone) for number, zone in enumerate(zones, 1)]
    pods = [pod(f"web-{number}", f"n{number % len(zones) + 1}", "web") for number in range(4)]
    cluster = cluster_of(*nodes, *pods, budget("web", 3))

    lost, computed = cluster.lose("zone=b", 400), forecast.lose(cluster.dump, "zone=b", 400)

    assert computed.nodes == lost.nodes
    assert computed.pods == lost.pods
    for mine, theirs in zip(computed.workloads, lost.workloads, strict=True):
        assert (mine.workload, mine.pods, mine.fewest) == (
            theirs.workload, theirs.pods, theirs.fewest
        )  # fmt: skip
        assert mine.seconds == pytest.approx(theirs.seconds, abs=20)
    drained, foretold = cluster.drain("n1"), forecast.drain(cluster.dump, "n1")
    assert foretold.pods == drained.pods
    assert max([*foretold.blocked.values(), *drained.blocked.values()], default=0) <= 5
    assert foretold.seconds == pytest.approx(drained.seconds, abs=20)


@pytest.mark.slow
def test_pods_of_one_controller_may_have_labels_of_their_own(tmp_path: Path) -> None:
    """Binding gives a pod the zone of its node as a label; operators number their pods."""
    pods = [pod(f"web-{number}", f"n{number % 2 + 1}", "web") for number in range(4)]
    for number, manifest in enumerate(pods):
        manifest["metadata"]["labels"] |= {
            "topology.kubernetes.io/zone": "ab"[number % 2], "example.org/number": str(number),
        }  # fmt: skip
    path = write_yaml(tmp_path / "a.yaml", node("n1", "a"), node("n2", "b"), *pods)

    found = load(path).drain("n1", patience_s=60)

    assert (found.pods, found.left, found.pending) == (2, (), {})


@pytest.mark.slow
def test_a_budget_that_blocks_a_drain_is_named(tmp_path: Path) -> None:
    """The other pod goes."""
    items = [node("n1"), node("n2"), pod("web-0", "n1", "web"), pod("db-0", "n1", "db")]
    path = write_yaml(tmp_path / "a.yaml", *items, budget("db", 1))

    found = load(path).drain("n1", patience_s=60)

    assert (found.pods, found.left, found.seconds) == (2, ("shop/db-0",), None)
    assert found.blocked["shop/db"] > 50


def test_of_many_workloads_the_command_prints_the_worst(tmp_path: Path) -> None:
    """The others are counted; a program gets them all."""
    nodes = [node(f"n{number}", "ab"[number % 2]) for number in range(202)]
    pods = [pod(f"web{number}-0", f"n{2 * number}", f"web{number}") for number in range(60)]
    file = str(write_yaml(tmp_path / "a.yaml", *nodes, *pods))

    printed = CliRunner().invoke(main, ["whatif", file, "--lose", "zone=a"]).stdout.splitlines()
    whole = CliRunner().invoke(main, ["whatif", file, "--lose", "zone=a", "--json", "-"]).stdout

    assert sum(line.startswith("shop/web") for line in printed) == 40
    assert "... and 20 more: --json writes all" in printed
    assert len(json.loads(whole)["workloads"]) == 60
