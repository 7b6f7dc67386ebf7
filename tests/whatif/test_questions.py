"""Tests of the command line's answers about dumped clusters, with their right values."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner, Result

from kactors.api.dumps.dump import Dump
from kactors.cli.main import main
from kactors.whatif import BadDump, DumpedCluster, WhatIfError, forecast, simulation
from tests.whatif.dumps import budget, node, pod, write_json, write_yaml

Object = dict[str, Any]


def cluster_of(*items: Object) -> DumpedCluster:
    """Return a cluster without a file."""
    dump = Dump()
    for item in items:
        dump.add(item)
    return DumpedCluster(dump)


def ask(*words: str | Path) -> Result:
    """Call ``kactors whatif``."""
    found = CliRunner().invoke(main, ["whatif", *map(str, words)])
    assert found.exit_code == 0, found.output
    return found


def write_manifest(path: Path, *objects: Object) -> Path:
    """Write objects as documents of YAML."""
    path.write_text("---\n".join(map(yaml.safe_dump, objects)), encoding="utf-8")
    return path


def deployment(name: str, replicas: int, cpu: str = "1", **spec: Any) -> Object:
    """Return a Deployment in the namespace ``shop``."""
    labels = {"app": name}
    container = {"name": "main", "image": "app:1", "resources": {"requests": {"cpu": cpu}}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "shop"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels}, "spec": {"containers": [container], **spec},
            },
        },
    }  # fmt: skip


def test_nodes_that_are_added_count(tmp_path: Path) -> None:
    """In the same file or in another one behind ``--add``; DaemonSets use some of their room."""
    daemon_set = {
        **deployment("agent", 0), "kind": "DaemonSet",
        "spec": {**deployment("agent", 0)["spec"], "replicas": None},
    }  # fmt: skip
    dump = write_yaml(tmp_path / "dump", node("n1", cpu="2"), daemon_set)
    new = write_manifest(tmp_path / "new.yaml", deployment("web", 4))
    larger = write_manifest(tmp_path / "node.yaml", node("n2", cpu="3"))

    alone = ask(dump, "--add", new, "--json", "-")
    both = ask(dump, "--add", new, larger, "--json", "-")

    assert [row["node"] for row in json.loads(alone.stdout)] == ["n1", "n1", "", ""]
    places = [row["node"] for row in json.loads(both.stdout)]
    assert sorted(places) == ["n1", "n1", "n2", "n2"]
    assert "Note: 1 pods of DaemonSets run on the new nodes" in both.stderr


def test_what_scheduling_does_not_depend_on_is_named(tmp_path: Path) -> None:
    """Kinds that nobody knows, too: charts have monitors and certificates."""
    monitor = {
        "apiVersion": "monitoring.coreos.com/v1", "kind": "ServiceMonitor",
        "metadata": {"name": "m"},
    }  # fmt: skip
    new = write_manifest(tmp_path / "new.yaml", monitor, deployment("web", 1))

    found = ask(write_yaml(tmp_path / "dump", node("n1")), "--add", new)

    assert "do not depend on them: 1 ServiceMonitor" in found.stderr.replace("does", "do")
    assert "The pod would get a node." in found.stdout


def test_a_volume_goes_where_a_driver_has_capacity() -> None:
    """What one claim takes is not there for the next."""
    driver = {
        "apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": "disks"},
        "spec": {"storageCapacity": True},
    }  # fmt: skip
    of_class = {
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "local"},
        "provisioner": "disks", "volumeBindingMode": "WaitForFirstConsumer",
    }  # fmt: skip
    capacities = [
        {
            "apiVersion": "storage.k8s.io/v1", "kind": "CSIStorageCapacity",
            "metadata": {"name": name, "namespace": "kube-system"}, "storageClassName": "local",
            "capacity": capacity,
            "nodeTopology": {"matchLabels": {"kubernetes.io/hostname": name}},
        }
        for name, capacity in [("n1", "10Gi"), ("n2", "70Gi"), ("n3", "60Gi")]
    ]  # fmt: skip
    claims = [
        {
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": f"data-{number}", "namespace": "shop"},
            "spec": {
                "accessModes": ["ReadWriteOnce"], "storageClassName": "local",
                "resources": {"requests": {"storage": "50Gi"}},
            },
        }
        for number in range(3)
    ]  # fmt: skip
    pods = [
        pod(f"db-{number}", volumes=[
            {"name": "data", "persistentVolumeClaim": {"claimName": f"data-{number}"}}
        ])
        for number in range(3)
    ]  # fmt: skip
    cluster = cluster_of(node("n1"), node("n2"), node("n3"), driver, of_class, *capacities)

    found = cluster.add(*claims, *pods)

    assert sorted(row["node"] for row in found) == ["", "n2", "n3"]
    assert "did not have enough free storage" in found[-1]["reason"]


def test_pods_that_were_pending_and_take_the_room_are_shown() -> None:
    waiting = pod("waiting", owner="other", cpu="2")
    cluster = cluster_of(node("n1", cpu="4"), pod("old", "n1", "old", cpu="1"), waiting)

    found = cluster.add(pod("new", cpu="2"), pod("important", cpu="4", priority=10))

    rows = {row["pod"]: (row["node"], row.get("note")) for row in found}
    assert rows["shop/important"] == ("n1", None)
    assert rows["shop/new"][0] == ""
    assert rows["shop/old"] == ("", "evicted for shop/important")

    found = cluster.add(pod("new", cpu="2"))
    rows = {row["pod"]: (row["node"], row.get("note")) for row in found}
    assert rows == {
        "shop/new": ("", None), "shop/waiting": ("n1", "was pending in the dump"),
    }  # fmt: skip


def test_what_the_apiserver_would_refuse_is_not_placed() -> None:
    """Quotas count the pods in order; limits give requests to those without."""
    quota = {
        "apiVersion": "v1", "kind": "ResourceQuota",
        "metadata": {"name": "team", "namespace": "shop"},
        "spec": {"hard": {"pods": "3"}}, "status": {"used": {"pods": "1"}},
    }  # fmt: skip
    limits = {
        "apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "all", "namespace": "shop"},
        "spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "3"}}]},
    }  # fmt: skip
    new = deployment("web", 3)
    new["spec"]["template"]["spec"]["containers"][0]["resources"] = {}
    cluster = cluster_of(node("n1", cpu="4"), pod("old", "n1"), quota, limits)

    first, second, third = sorted(cluster.add(new), key=lambda row: row["pod"])

    assert (first["node"], second["node"], third["node"]) == ("n1", "", "")
    assert "Insufficient cpu" in second["reason"]
    assert third["reason"] == (
        "it is not created: exceeded quota: team, requested: pods=1, used: pods=3, limited: pods=3"
    )


@pytest.mark.parametrize(
    ("spec", "reason"),
    [
        ({"schedulerName": "volcano"}, "its scheduler 'volcano' is not simulated"),
        ({"schedulingGates": [{"name": "example.com/a"}]}, "its scheduling gates are removed"),
        ({"nodeName": "n9"}, "there is no such node"),
    ],
)
def test_pods_that_no_scheduler_places_say_so(spec: Object, reason: str) -> None:
    (found,) = cluster_of(node("n1")).add(pod("a", **spec))

    assert found["node"] == ""
    assert reason in found["reason"]


def test_a_pod_that_needs_another_one_waits_for_it() -> None:
    """The order in a file does not matter."""
    term = {"labelSelector": {"matchLabels": {"app": "b"}}, "topologyKey": "kubernetes.io/hostname"}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}

    found = cluster_of(node("n1"), node("n2")).add(pod("a", affinity=affinity), pod("b"))

    places = {row["pod"]: row["node"] for row in found}
    assert places["shop/a"] == places["shop/b"] != ""


@pytest.mark.slow
def test_a_drain_names_the_new_node_of_each_pod(tmp_path: Path) -> None:
    """Simulated and computed alike; a pod without a controller is lost."""
    items = [
        node("n1"), node("n2", unschedulable=True), node("n3"), pod("web-0", "n1", "web"),
        pod("alone", "n1"),
    ]  # fmt: skip
    dump = write_json(tmp_path / "dump", *items)

    found = ask(dump, "--drain", "n1")
    computed = cluster_of(*items, pod("web-1", "n3", "web") | {
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}
    }).drain("n1")  # fmt: skip

    assert [line.split() for line in found.stdout.splitlines()[1:]] == [
        ["POD", "GOES", "TO"], ["shop/alone", "-"], ["shop/web-0", "n3"],
    ] or [line.split() for line in found.stdout.splitlines()[1:]] == [
        ["POD", "GOES", "TO"], ["shop/web-0", "n3"], ["shop/alone", "-"],
    ]  # fmt: skip
    assert "no controller recreates shop/alone" in found.stderr
    assert computed.moves == {"shop/web-0": "n3", "shop/alone": ""}


@pytest.mark.slow
@pytest.mark.parametrize("way", [simulation, forecast])
def test_a_zone_is_lost_and_drained_by_its_name(way) -> None:
    nodes = [node("n1", "east"), node("n2", "east"), node("n3", "west")]
    dump = cluster_of(*nodes, pod("web-0", "n1", "web"), pod("db-0", "n2", "db")).dump

    drained = way.drain(dump, "east")

    assert (drained.node, drained.moves) == ("east", {"shop/web-0": "n3", "shop/db-0": "n3"})
    assert way.lose(dump, "east", 10).nodes == ("n1", "n2")


@pytest.mark.slow
def test_a_budget_that_never_allows_an_eviction_says_so(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(DumpedCluster.drain.__kwdefaults__, "patience_s", 17.0)
    items = [node("n1"), node("n2"), pod("db-0", "n1", "db")]

    found = ask(write_yaml(tmp_path / "dump", *items, budget("db", 1)), "--drain", "n1")

    assert "The budget shop/db never allows an eviction (minAvailable: 1)" in found.stdout
    assert "17" not in found.stdout
    assert "allows no eviction for" not in found.stdout


def test_pods_that_are_not_ready_count_against_a_budget() -> None:
    """Two of three are ready, and two must be."""
    unready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}
    pods = [pod(f"web-{number}", f"n{number + 1}", "web") for number in range(3)]
    pods[2]["status"] = unready
    cluster = cluster_of(node("n1"), node("n2"), node("n3"), *pods, budget("web", 2))

    assert cluster.drain("n1").left == ("shop/web-0",)
    assert cluster.drain("n3").left == ()


def test_how_many_more_pods_fit(tmp_path: Path) -> None:
    """Like one of the dump, or like those of a manifest."""
    dump = write_yaml(tmp_path / "dump", node("n1"), node("n2"), pod("web-0", "n1", "web"))
    new = write_manifest(tmp_path / "new.yaml", deployment("api", 1, "2"))

    found = json.loads(ask(dump, "--fit", "web-0", "-n", "shop", "--json", "-").stdout)
    other = ask(dump, "--fit", new).stdout

    assert (found["count"], found["nodes"]) == (7, {"n1": 3, "n2": 4})
    assert "2 Insufficient cpu" in found["reason"]
    assert other.startswith("3 more pods like shop/api would fit.")
    with pytest.raises(WhatIfError, match="one pod on each node"):
        cluster_of(node("n1")).fit({**deployment("a", 1), "kind": "DaemonSet"})


def test_which_nodes_could_be_removed_together(tmp_path: Path) -> None:
    """The emptiest first; what they give up takes the room of the next ones."""
    pods = [pod(f"web-{number}", f"n{number + 1}", "web", cpu="2") for number in range(4)]
    items = [*[node(f"n{number}") for number in range(1, 5)], *pods, pod("alone", "n4")]

    found = json.loads(
        ask(write_yaml(tmp_path / "dump", *items), "--removable", "--json", "-").stdout
    )

    answers = {row["node"]: (row["removable"], row["reason"]) for row in found}
    assert sorted(answer for answer, _ in answers.values()) == ["no", "no", "no", "yes"]
    assert answers["n4"] == ("no", "shop/alone has no controller that would recreate it")
    assert any("fits nowhere else" in reason for _, reason in answers.values())


def test_what_a_descheduler_would_bring(tmp_path: Path) -> None:
    """Three pods on one of two nodes: the first one moves, and then it is even enough."""
    pods = [pod(f"web-{number}", "n1", "web") for number in range(3)]
    dump = write_yaml(tmp_path / "dump", node("n1"), node("n2"), *pods)

    found = json.loads(ask(dump, "--evict", "all", "--json", "-").stdout)

    moved = [pod["pod"] for pod in found["pods"] if pod["node"] != pod["was_on"]]
    assert moved
    assert found["after"]["cpu_deviation"] < found["before"]["cpu_deviation"] == 0.375
    assert ask(dump, "--evict", "shop/web-0").stdout.startswith("1 of 1 evicted pods")


def test_configurations_are_compared_with_units_and_names(tmp_path: Path) -> None:
    """The moved pods stand below the figures."""
    config = tmp_path / "config.yaml"
    config.write_text(
        "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
    )
    pods = [pod(f"web-{number}", "n1", "web") for number in range(2)]

    found = ask(write_yaml(tmp_path / "dump", node("n1"), node("n2"), *pods), "--config", config)

    lines = [line.split() for line in found.stdout.splitlines()]
    assert ["CPU", "requested", "25", "%", "25", "%"] in lines
    assert ["POD", "FROM", "TO"] in lines
    assert any(
        line[0].startswith("shop/web-") and line[1:] == ["n1", "n2"] for line in lines if line
    )


def explained(*items: Object, name: str = "shop/a") -> str:
    """Return the conclusion about a pod."""
    return cluster_of(*items).explain(name).conclusion


def test_an_explanation_ends_with_the_conclusion() -> None:
    """Where the pod would go, or what would have to change."""
    full = pod("full", "n1", cpu="3", priority=5)
    asking = pod("a", cpu="2")
    gpu = {"key": "gpu", "value": "yes", "effect": "NoSchedule"}

    assert explained(node("n1"), pod("a", "n1")) == "shop/a would stay on n1"
    assert explained(node("n1"), node("n2"), full, asking) == "shop/a would go to n2"
    assert "request at most 1 CPU instead of 2 CPU: this is free on n1" in (
        explained(node("n1"), full, asking)
    )
    assert "give it a higher priority: then shop/full would be evicted" in (
        explained(node("n1"), full, asking)
    )
    assert "for which shop/full would be evicted" in (
        explained(node("n1"), full, pod("a", cpu="2", priority=9))
    )
    assert "add a node on which 9 CPU are free" in explained(node("n1"), pod("a", cpu="9"))
    assert "  - uncordon n1" in explained(node("n1", unschedulable=True), pod("a"))
    assert "tolerate the taint gpu=yes:NoSchedule of n1" in explained(
        node("n1", taints=[gpu]), pod("a")
    )
    assert "change the pod's node selector disk=ssd" in (
        explained(node("n1"), pod("a", nodeSelector={"disk": "ssd"}))
    )


def test_the_command_explain_takes_a_namespace(tmp_path: Path) -> None:
    nodes = write_yaml(tmp_path / "nodes", node("n1"))
    twin = pod("web")
    twin["metadata"] |= {"namespace": "other", "uid": "2"}
    pods = write_json(tmp_path / "pods", pod("web"), twin)

    found = CliRunner().invoke(main, ["explain", str(nodes), str(pods), "web", "-n", "other"])

    assert found.stdout.splitlines()[-1] == "other/web would go to n1"


def test_what_a_dump_lacks_is_assumed_and_said() -> None:
    """A pod that has run proves that its volume is there."""
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    running = pod("db-0", "n1", "db", volumes=volumes, priorityClassName="important")

    found = cluster_of(node("n1"), node("n2"), running).drain("n1")

    assert found.moves == {"shop/db-0": "n2"}
    assert list(found.notes) == [
        "not in the dump: 1 pod uses the priority class 'important', assumed to be priority 0",
        (
            "not in the dump: 1 pod uses persistentvolumeclaims or their volumes, assumed to be "
            "reachable from all nodes"
        ),
    ]


def test_an_impossible_quantity_names_its_object() -> None:
    """Dumps are edited by hand, too."""
    with pytest.raises(BadDump, match=r"pod shop/a of the dump cannot be used: .*'lots'"):
        cluster_of(node("n1"), pod("a", cpu="lots")).removable()


def unready(obj: Object, phase: str = "Running") -> Object:
    """Return a pod that is not ready."""
    return obj | {"status": {"phase": phase, "conditions": [{"type": "Ready", "status": "False"}]}}


def test_a_budget_counts_the_replicas_of_a_deployment_once_during_a_rollout() -> None:
    pods = [pod(name, "n1" if name == "a" else "n2", "web-old", "100m") for name in "abc"]
    pods.append(unready(pod("d", "n2", "web-new", "100m")))
    for member, revision in zip(pods, ("old", "old", "old", "new"), strict=True):
        member["metadata"]["labels"] = {"app": "web", "pod-template-hash": revision}
    pdb = budget("web", 0)
    pdb["spec"] = {"maxUnavailable": 1, "selector": pdb["spec"]["selector"]}

    assert cluster_of(node("n1"), node("n2"), *pods, pdb, deployment("web", 3)).drain("n1").seconds


def test_a_budget_whose_pod_is_terminating_allows_evictions_later() -> None:
    pods = [pod(f"db-{number}", f"n{number}", "db") for number in range(3)]
    for member in pods:
        member["metadata"]["ownerReferences"][0]["kind"] = "StatefulSet"
    pods[2]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    cluster = cluster_of(node("n0"), node("n1"), node("n2"), *pods, budget("db", 2))

    assert cluster.drain("n0").never == {}


def test_a_pod_that_its_kubelet_has_not_seen_is_not_ready_for_a_budget() -> None:
    pods = [pod(f"web-{number}", f"n{number}", "web") for number in range(2)]
    pods[1]["status"] = {"phase": "Pending"}
    cluster = cluster_of(node("n0"), node("n1"), *pods, budget("web", 1))

    assert cluster.drain("n0").left == ("shop/web-0",)


def test_no_budget_keeps_a_pending_pod_from_being_evicted() -> None:
    starting = unready(pod("web-0", "n1", "web"), "Pending")

    assert cluster_of(node("n1"), node("n2"), starting, budget("web", 1)).drain("n1").left == ()


def test_a_pod_with_two_budgets_is_never_evicted() -> None:
    second = budget("web", 1) | {"metadata": {"name": "second", "namespace": "shop"}}
    pods = pod("web-0", "n1", "web"), unready(pod("other", "n2")), pod("web-1", "n2", "web")
    cluster = cluster_of(node("n1"), node("n2"), *pods, budget("web", 1), second)

    assert cluster.drain("n1").never["shop/second"] == "shop/web-0 has several budgets"
    assert cluster.removable().conclusion == "no node could be removed"
