"""Clusters that lack zones, labels, nodes, pods or requests get an answer or a plain error."""

import json

import pytest
from click.testing import CliRunner

from kactors.cli.main import main

ROOM = {"cpu": "4", "memory": "8Gi", "pods": "110"}
OWNER = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "name": "web",
    "uid": "1",
    "controller": True,
}
SELECTOR = {"matchLabels": {"app": "web"}}
ZONE = "topology.kubernetes.io/zone"


def node(name, labels=None, **more):
    metadata = {"name": name, **({"labels": labels} if labels else {})}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, **more}


def nodes(**room):
    return [node(name, status={"allocatable": ROOM | room}) for name in "ab"]


def pod(name, cpu="1", **spec):
    container = {"name": "web", "image": "web:1"}
    if cpu:
        container["resources"] = {"requests": {"cpu": cpu}}
    metadata = {"name": name, "labels": {"app": "web"}, "ownerReferences": [OWNER]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {"containers": [container], **spec},
    }


def pods(**spec):
    return [pod("p", nodeName="a", **spec), pod("q", nodeName="b", **spec), pod("r", **spec)]


def spread(key):
    return [
        {"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": when, "labelSelector": SELECTOR}
        for when in ("DoNotSchedule", "ScheduleAnyway")
    ]


def affinity(key):
    term = {"topologyKey": key, "labelSelector": SELECTOR}
    rules = {
        "requiredDuringSchedulingIgnoredDuringExecution": [term],
        "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": term}],
    }
    return {"podAntiAffinity": rules}


CLUSTERS = {
    "no labels": [*nodes(), *pods()],
    "one zone label": [node("a", {ZONE: "z"}, status={"allocatable": ROOM}), nodes()[1], *pods()],
    "empty zone": [node("a", {ZONE: ""}, status={"allocatable": ROOM}), nodes()[1], *pods()],
    "no nodes": pods(),
    "no pods": nodes(),
    "one node": [nodes()[0], *pods()],
    "no status": [node("a"), node("b"), *pods()],
    "nothing allocatable": [*nodes(cpu="0", memory="0", pods="0"), *pods()],
    "no requests": [*nodes(), *pods(cpu="")],
    "only pending pods": [*nodes(), pod("p"), pod("q", cpu="9")],
    "spread without zones": [*nodes(), *pods(topologySpreadConstraints=spread(ZONE))],
    "spread without a key": [*nodes(), *pods(topologySpreadConstraints=spread(""))],
    "affinity without zones": [*nodes(), *pods(affinity=affinity(ZONE))],
    "affinity without a key": [*nodes(), *pods(affinity=affinity(""))],
}
COMMANDS = [
    "whatif dump.json --config config.yaml",
    "whatif dump.json --config config.yaml --against config.yaml",
    "whatif dump.json --evict all",
    "whatif dump.json --add new.json",
    "whatif dump.json --fit new.json",
    "whatif dump.json --fit p",
    "whatif dump.json --removable",
    "whatif dump.json --load",
    "bench scheduler --cluster dump.json --pods 3",
    "bench scheduler --cluster dump.json --pods 3 --case spread",
    "bench scheduler --cluster dump.json --pods 3 --case preemption",
]


@pytest.fixture
def invoke(tmp_path, monkeypatch, young_garbage_only):
    monkeypatch.chdir(tmp_path)
    header = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
    (tmp_path / "config.yaml").write_text(header)
    gangs = "profiles: [{plugins: {multiPoint: {enabled: [{name: GangScheduling}]}}}]"
    (tmp_path / "gangs.yaml").write_text(header + gangs)

    def run(command, cluster, new=None):
        for name, items in (("dump.json", cluster), ("new.json", new or [pod("new")])):
            (tmp_path / name).write_text(json.dumps({"kind": "List", "items": items}))
        return CliRunner().invoke(main, command.split(), catch_exceptions=False)

    return run


@pytest.mark.slow
@pytest.mark.parametrize("name", CLUSTERS)
def test_every_question_has_an_answer_or_an_error(invoke, name):
    for command in COMMANDS:
        result = invoke(command, CLUSTERS[name])

        assert "Traceback" not in result.output, command
        assert result.stdout if result.exit_code == 0 else result.stderr, command


def test_configurations_are_compared_on_a_cluster_without_zones(invoke):
    assert invoke("whatif dump.json --config config.yaml", CLUSTERS["no labels"]).exit_code == 0


def test_the_benchmark_counts_the_pods_on_a_node_that_the_dump_lacks(invoke):
    result = invoke("bench scheduler --cluster dump.json --pods 1", CLUSTERS["one node"])

    assert "1 pods are on the node b, which does not exist" in result.stderr


def test_a_pod_group_is_placed_as_a_whole_or_with_a_note(invoke):
    group = {
        "apiVersion": "scheduling.k8s.io/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": "train"},
        "spec": {"schedulingPolicy": {"gang": {"minCount": 3}}},
    }
    job = [group, *(pod(name, "3", schedulingGroup={"podGroupName": "train"}) for name in "xyz")]

    default = invoke("whatif dump.json --add new.json", nodes(), job)
    gangs = invoke("whatif dump.json --config gangs.yaml --add new.json", nodes(), job)

    assert "2 of 3 pods" in default.stdout
    assert "pod group default/train are placed one by one" in default.stderr
    assert "0 of 3 pods" in gangs.stdout
    assert "one by one" not in gangs.stderr
