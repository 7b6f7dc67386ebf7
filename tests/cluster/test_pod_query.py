"""Pod queries: their text, the pods that they match, and the nodes of these."""

from typing import Any

import pytest

from kactors.cluster.pod_query import PodQuery
from kactors.faults import At, Crash, DeletePods, FaultPlan
from kactors.scenario import Scenario
from kactors.scenario.errors import InvalidScenario


def pod(name: str, node: str, phase: str = "Running", **metadata: Any) -> dict[str, Any]:
    """Return a pod of the Deployment ``web``."""
    owner = {"kind": "ReplicaSet", "name": "web-5d8", "uid": "1", "controller": True}
    return {
        "metadata": {
            "name": name, "namespace": "shop", "ownerReferences": [owner],
            "labels": {"app": "web", "tier": name}, **metadata,
        },
        "spec": {"nodeName": node},
        "status": {"phase": phase},
    }  # fmt: skip


PODS = [
    pod("a", "n2", annotations={"note": "a,b=c&d#e"}),
    pod("b", "n2"),
    pod("c", "n1", "Pending"),
    pod("d", "n3", labels={"app": "db"}),
    pod("e", "", "Pending"),
]
NODES = [{"metadata": {"name": name, "labels": {"zone": name}}} for name in ("n1", "n2", "n3")]
SERVICES = [
    {"metadata": {"name": name, "namespace": "shop"}, "spec": spec}
    for name, spec in (("db", {"selector": {"app": "db"}}), ("outside", {}))
]
OBJECTS = {"pods": PODS, "nodes": NODES, "services": SERVICES}


@pytest.mark.parametrize(
    ("text", "nodes"),
    [
        ("shop/", ["n2", "n1", "n3"]),
        ("default,shop/app=web", ["n2", "n1"]),
        ("default/app=web", []),
        ("shop/app in (db),tier!=a", ["n3"]),
        ("shop/?labels=tier", ["n2", "n1"]),
        ("shop/d,c", ["n1", "n3"]),
        ("*/?any_labels=app=db,tier=c", ["n1", "n3"]),
        ("shop/?services=db,outside", ["n3"]),
        ("shop/?annotations=note=a,b=c%26d%23e", ["n2"]),
        ("shop/?fields=metadata.name=c", ["n1"]),
        ("shop/?phases=Pending", ["n1"]),
        ("shop/?phases=!Running", ["n1"]),
        ("shop/app=web?nodes=n1", ["n1"]),
        ("shop/?node_labels=zone in (n1,n3)", ["n1", "n3"]),
        ("shop/?nodes=n2&node_labels=zone=n3", ["n2", "n3"]),
        ("shop/?owners=deployment/web", ["n2", "n1", "n3"]),
        ("shop/?owners=statefulset", []),
        ("shop/?count=1", ["n2"]),
        ("shop/?percent=51", ["n2", "n1"]),
        ("shop/?percent_floor=70", ["n2"]),
        ("shop/?percent_floor=0", ["n2"]),
    ],
)
def test_a_query_names_the_nodes_of_pods(text: str, nodes: list[str]) -> None:
    """Its text can be written again; pods that wait for a node do not count."""
    query = PodQuery.parse(text)

    assert query.nodes_of(OBJECTS.__getitem__) == nodes
    assert PodQuery.parse(str(query)) == query
    assert str(query) == text


@pytest.mark.parametrize(
    ("condition", "said"),
    [
        ("phase=Running", "'phase' is not a condition"),
        ("count=-1", "give a whole number"),
        ("percent=50%", "give a whole number"),
        ("fields=spec.nodename!=n2", "cannot be selected"),
        ("fields=x", "invalid selector"),
        ("node_labels=((", "expected"),
    ],
)
def test_a_scenario_refuses_a_malformed_condition(condition: str, said: str) -> None:
    query = f"shop/?{condition}"
    for fault in (DeletePods(query, start=At(1)), Crash(f"@pod:{query}#1", start=At(1))):
        with pytest.raises(InvalidScenario, match=said):
            Scenario(name="typo", faults=FaultPlan((fault,)))


def test_a_terminating_pod_does_not_take_the_next_fault() -> None:
    pods = [pod("a", "n1", deletionTimestamp="2025-01-01T00:00:30Z"), pod("b", "n2")]
    assert PodQuery.parse("shop/?count=1").nodes_of(lambda _: pods) == ["n2"]


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_finished_pods_are_chosen_last(phase: str) -> None:
    pods = [pod("a", "n1", phase), pod("b", "n2")]
    assert PodQuery.parse("shop/?count=1").nodes_of(lambda _: pods) == ["n2"]
