"""Invariants at the end: each check objects to what is wrong, and to nothing else."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import attrs
import pytest

from kactors.api.objects import Object
from kactors.bench.results.invariants import (
    lost,
    misplaced,
    needless_evictions,
    over_committed,
    uneven,
    unscheduled,
    violations,
)
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.workloads.operations import (
    Churn,
    CreateAny,
    CreateNodes,
    CreateObjects,
    CreatePods,
    DeletePods,
    Operation,
)
from kactors.bench.workloads.template import Template
from tests.bench.objects import ZONE, node, pod, workload

SPREAD: Sequence[Any] = [
    {
        "maxSkew": 1,
        "topologyKey": ZONE,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"color": "blue"}},
    }
]


def test_over_commitment_is_seen() -> None:
    """Four cores hold four pods of one core, not five."""
    pods = [pod(f"p{number}", "n1") for number in range(5)]

    assert list(over_committed([node("n1")], pods[:4])) == []
    (problem,) = over_committed([node("n1")], pods)
    assert problem == "node n1 has 4000 of cpu (milli), its pods ask for 5000"


def test_a_pod_on_no_node_of_ours_is_seen() -> None:
    """The scheduler may have bound it to one that was deleted."""
    (problem,) = over_committed([node("n1")], [pod("p", "gone")])

    assert "does not exist" in problem


def test_a_pod_where_it_may_not_be_is_seen() -> None:
    nodes = [node("n1", zone="a"), node("n2", zone="b")]

    assert list(misplaced(nodes, [pod("p", "n1", nodeSelector={ZONE: "a"})])) == []
    (problem,) = misplaced(nodes, [pod("p", "n2", nodeSelector={ZONE: "a"})])
    assert problem == "pod default/p is on the node n2, which its affinity excludes"


def test_uneven_domains_are_seen() -> None:
    """Two pods in one zone and none in the other exceed a skew of 1; an empty zone counts."""
    nodes = [node("n1", zone="a"), node("n2", zone="b")]
    pods = [pod(f"p{number}", "n1", topologySpreadConstraints=SPREAD) for number in range(2)]

    assert list(uneven(nodes, pods[:1])) == []
    (problem,) = uneven(nodes, pods)
    assert "{'a': 2, 'b': 0}" in problem
    assert "exceeds the skew of 1" in problem


def test_pods_of_others_do_not_count_for_the_spread() -> None:
    nodes = [node("n1", zone="a"), node("n2", zone="b")]
    other = pod("other", "n1")
    other["metadata"]["labels"] = {}

    assert list(uneven(nodes, [pod("p", "n1", topologySpreadConstraints=SPREAD), other])) == []


@pytest.mark.parametrize(
    ("change", "spec", "is_uneven"),
    [
        ({}, {}, True),
        ({"nodeTaintsPolicy": "Honor"}, {}, False),
        ({"nodeTaintsPolicy": "Honor"}, {"tolerations": [{"operator": "Exists"}]}, True),
        ({}, {"nodeSelector": {ZONE: "a"}}, False),
        ({"nodeAffinityPolicy": "Ignore"}, {"nodeSelector": {ZONE: "a"}}, True),
        ({"matchLabelKeys": ["version"]}, {}, False),
        ({"labelSelector": {}}, {}, False),
        ({"labelSelector": None}, {}, False),
    ],
)
def test_a_constraint_chooses_the_nodes_and_pods_that_count(
    change: Object, spec: Object, *, is_uneven: bool
) -> None:
    nodes = [node("n1", zone="a"), node("n2", zone="b")]
    nodes[1]["spec"] = {"taints": [{"key": "reserved", "effect": "NoSchedule"}]}
    pods = [
        pod(name, "n1", topologySpreadConstraints=[SPREAD[0] | change], **spec) for name in "pq"
    ]
    for one in pods:
        one["metadata"]["labels"]["version"] = one["metadata"]["name"]

    assert bool(list(uneven(nodes, pods))) is is_uneven


def test_a_node_without_the_key_of_another_constraint_is_no_domain() -> None:
    nodes = [node("n1", zone="a"), node("n2", zone="b")]
    nodes[0]["metadata"]["labels"]["rack"] = "1"
    both = [*SPREAD, SPREAD[0] | {"topologyKey": "rack"}]
    pods = [pod(name, "n1", topologySpreadConstraints=both) for name in "pq"]

    assert list(uneven(nodes, pods)) == []


def test_pods_without_the_constraint_may_crowd_a_domain() -> None:
    nodes = [node("n1", zone="a"), node("n2", zone="b")]
    pods = [*(pod(name, "n1") for name in "abc"), pod("p", "n2", topologySpreadConstraints=SPREAD)]

    assert list(uneven(nodes, pods)) == []


APART = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": ZONE}]}


@pytest.mark.parametrize(
    "spec",
    [
        {"containers": [{"name": "main", "ports": [{"containerPort": 80, "hostPort": 80}]}]},
        {"affinity": {"podAntiAffinity": APART}},
        {"topologySpreadConstraints": SPREAD},
        {"resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}]},
        {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]},
    ],
)
def test_an_eviction_may_have_another_reason_than_room(spec: Object) -> None:
    assert not list(needless_evictions([node("n1")], [pod("p", "n1", **spec)], [pod("gone", "n1")]))


def test_needless_evictions_are_seen() -> None:
    """An eviction is needless if there is room for all pods."""
    gone = [pod("gone", "n1")]

    (problem,) = needless_evictions([node("n1")], [pod("p", "n1")], gone)
    assert "had room for everything" in problem
    assert list(needless_evictions([node("n1")], [pod("p", "n1", cpu="4")], gone)) == []


def test_pods_that_are_gone_without_eviction_are_seen() -> None:
    pods = [pod("p", "n1")]

    (problem,) = lost(3, pods, [pod("gone", "n1")])
    assert "the others are lost" in problem
    assert list(lost(2, pods, [pod("gone", "n1")])) == []


def test_pods_without_nodes_are_seen() -> None:
    assert list(unscheduled([pod("p", "n1"), pod("q")])) == ["pod default/q has no node"]
    assert list(unscheduled([pod("p", "n1")])) == []


def recorded(pods: list[Object], *, complete: bool) -> WorkloadRecord:
    """Return the record of a run that ended with these pods."""
    record = WorkloadRecord(workload(nodes=1, pods=2), "algorithm", complete=complete)
    record.nodes, record.pods = [node("n1")], pods
    return record


def test_the_scheduler_is_not_blamed_for_the_state_of_a_dump() -> None:
    nodes = [node("n1", zone="a"), node("n2", zone="b")]
    pods = [pod(name, "n1", cpu="3", topologySpreadConstraints=SPREAD) for name in "pq"]
    pods += [pod("orphan", "gone"), pod("relabelled", "n1", nodeSelector={ZONE: "old"})]
    dumped = attrs.evolve(workload(), operations=(CreateObjects(index=0, objects=(*nodes, *pods)),))

    assert violations(WorkloadRecord(dumped, "algorithm", nodes=nodes, pods=pods)) == []
    worse = WorkloadRecord(dumped, "algorithm", nodes=nodes, pods=[*pods, pod("new", "n1")])
    assert violations(worse) == ["node n1 has 4000 of cpu (milli), its pods ask for 8000"]


NODE, POD = (Template(Path("t.yaml"), "", obj) for obj in (node("n"), pod("p")))


@pytest.mark.parametrize(
    ("step", "is_checked"),
    [
        (Churn(index=2, templates=(), namespace="other"), True),
        (Churn(index=2, templates=(), namespace="other", recreate=True), False),
        (CreateNodes(index=2, count=1), False),
        (CreateAny(index=2, template=NODE), False),
        (CreateAny(index=2, template=POD), True),
        (Churn(index=2, templates=(NODE,), namespace="other"), False),
        (CreatePods(index=2, count=1, namespace="other", seconds=1.0), False),
        (DeletePods(index=2, namespace="default"), False),
    ],
)
def test_checks_that_a_later_step_spoils_give_way_to_a_warning(
    step: Operation, *, is_checked: bool
) -> None:
    steps = (*workload().operations, step)
    record = WorkloadRecord(attrs.evolve(workload(), operations=steps), "algorithm")
    record.nodes = [node(zone, zone=zone) for zone in "abc"]
    record.pods = [pod(name, "a", topologySpreadConstraints=SPREAD) for name in "pq"]
    record.evicted = [pod("gone", "b")]

    assert (len(violations(record)), len(record.warnings)) == ((2, 0) if is_checked else (0, 1))


def test_the_first_pods_may_come_from_a_step_for_any_kind() -> None:
    steps = (CreateAny(index=0, template=POD), CreateNodes(index=1, count=1))
    record = WorkloadRecord(attrs.evolve(workload(), operations=steps), "algorithm")
    record.nodes = [node(zone, zone=zone) for zone in "ab"]
    record.pods = [pod(name, "a", topologySpreadConstraints=SPREAD) for name in "pq"]

    assert (violations(record), len(record.warnings)) == ([], 1)


def test_everything_is_looked_at() -> None:
    """A pod that is missing counts only if the run came to its end; over-commitment always."""
    assert violations(recorded([pod("p", "n1")], complete=False)) == []
    assert violations(recorded([pod("p", "n1")], complete=True)) != []
    assert violations(recorded([pod("p", "n1"), pod("q")], complete=True)) != []
    assert violations(recorded([pod("p", "n1", cpu="5")], complete=False)) != []
    assert violations(recorded([pod("p", "n1"), pod("q", "n1")], complete=True)) == []
