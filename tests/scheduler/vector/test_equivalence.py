"""The vector form and the plain one give the same answers, whatever happens in between."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.scheduler.config import PluginChoice, PointChoice, Profile
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.signature import Signature
from tests.scheduler import making
from tests.scheduler.vector.twins import ALL_STEPS, STEPS, Twins
from tests.seeds import for_seeds, usually


@pytest.mark.slow
@for_seeds(range(usually(6, nightly=12)))
def test_storms(seed: int) -> None:
    """Hundreds of pods of all shapes go to the same nodes, while nodes and pods come and go."""
    twins = Twins(seed, nodes=10 + 3 * seed, ties=seed % 3 > 0)

    for _ in range(150):
        twins.step(twins.chance.choice(STEPS))

    assert twins.placed
    assert twins.vector.counted["vector"] > twins.vector.counted["scalar"]


GPU = [{"name": "cpu", "weight": 2}, {"name": "memory"}, {"name": "example.com/gpu", "weight": 5}]
ZONES_FIRST = {
    "topologyKey": making.ZONE,
    "maxSkew": 2,
    "whenUnsatisfiable": "DoNotSchedule",
}
ADDED = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]}
PROFILES = {
    "packing": Profile(
        plugin_args={
            "NodeResourcesFit": {"scoringStrategy": {"type": "MostAllocated", "resources": GPU}},
            "NodeResourcesBalancedAllocation": {
                "resources": [{"name": request["name"]} for request in GPU]
            },
        }
    ),
    "by a shape": Profile(
        plugin_args={
            "NodeResourcesFit": {
                "scoringStrategy": {
                    "type": "RequestedToCapacityRatio",
                    "resources": GPU,
                    "requestedToCapacityRatio": {
                        "shape": [
                            {"utilization": 10, "score": 0},
                            {"utilization": 60, "score": 10},
                            {"utilization": 100, "score": 3},
                        ]
                    },
                }
            }
        }
    ),
    "other defaults": Profile(
        plugin_args={
            "PodTopologySpread": {"defaultingType": "List", "defaultConstraints": [ZONES_FIRST]},
            "InterPodAffinity": {
                "hardPodAffinityWeight": 7,
                "ignorePreferredTermsOfExistingPods": True,
            },
            "NodeAffinity": {
                "addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": ADDED}
            },
        }
    ),
    "few plugins": Profile(
        points={
            "score": PointChoice(
                disabled=frozenset({"PodTopologySpread", "TaintToleration", "NodeResourcesFit"})
            ),
            "filter": PointChoice(disabled=frozenset({"InterPodAffinity", "NodePorts"})),
        }
    ),
    "a negative weight and another order": Profile(
        points={
            "score": PointChoice(
                enabled=(PluginChoice("NodeAffinity", 3), PluginChoice("NodeResourcesFit", -3))
            ),
            "filter": PointChoice(enabled=(PluginChoice("NodeResourcesFit"),)),
            "preFilter": PointChoice(disabled=frozenset({"NodeAffinity"})),
            "preScore": PointChoice(disabled=frozenset({"NodeAffinity", "DynamicResources"})),
        }
    ),
    "no scores": Profile(points={"score": PointChoice(disabled=frozenset("*"))}),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", PROFILES)
@pytest.mark.parametrize("seed", range(usually(1, nightly=3)))
def test_storms_under_other_profiles(seed: int, name: str) -> None:
    """Arguments and the choice of plugins mean the same to both forms."""
    twins = Twins(seed, nodes=20, profile=PROFILES[name])

    for _ in range(100):
        twins.step(twins.chance.choice(STEPS))

    assert twins.placed
    assert twins.vector.counted["vector"]


def test_filters_for_volumes_can_be_disabled_without_their_pre_filters() -> None:
    disabled = PointChoice(disabled=frozenset({"VolumeBinding", "VolumeZone"}))
    twins = Twins(0, nodes=10, profile=Profile(points={"filter": disabled}), storage=True)

    for _ in range(40):
        twins.step("schedule")

    assert twins.placed


def test_amounts_that_are_too_large() -> None:
    """With a node of 64 TiB or more the plain form answers, whose integers have no end."""
    twins = Twins(0, nodes=0)
    twins.around.add_nodes(making.node("n1"), making.node("n2"))
    twins.schedule(making.info("a"))
    assert twins.vector.counted["scalar"] == 0

    twins.around.cache.update_node(NodeFacts.of(making.node("n1", memory="64Ti")))
    twins.schedule(making.info("b"))

    assert twins.vector.counted["scalar"] == 2


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(2, nightly=6)))
def test_counts_that_live_long(seed: int) -> None:
    """While nodes stay as they are, counts are kept up to date pod by pod, and stay right."""
    twins = Twins(seed, nodes=25)
    for name in twins.names:
        labels = {"disk": "ssd", making.HOSTNAME: name, making.ZONE: twins.chance.choice("abc")}
        node = making.node(name, cpu="32", labels=labels)
        twins.around.cache.update_node(NodeFacts.of(node))

    for _ in range(200):
        twins.step(twins.chance.choice(["schedule"] * 5 + ["remove pod", "terminate pod"]))

    assert len(twins.placed) > 40


def test_terms_of_pods_on_a_node_that_comes_later() -> None:
    """A pod that was on a node before the node was known keeps others away like any other."""
    twins = Twins(0, nodes=0)
    for number in range(6):
        twins.around.add_nodes(making.node(f"n{number}"))

    def apart(app: str) -> dict[str, Any]:
        term = {"topologyKey": making.HOSTNAME, "labelSelector": {"matchLabels": {"app": app}}}
        return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}

    twins.schedule(making.info("a", affinity=apart("a")))
    early = making.info("early", affinity=apart("web"))
    twins.around.cache.add_pod(early.assigned_to("late"))
    twins.around.add_nodes(making.node("late"))

    totals, _ = twins.ranking(twins.vector, making.info("web", labels={"app": "web"}))

    assert "late" not in dict(totals)
    assert len(totals) == 6


PREFERS = [{"weight": 9, "preference": {"matchExpressions": [{"key": "b", "operator": "Exists"}]}}]
CHANGES: dict[str, dict[str, Any]] = {
    "labels": {"labels": {"a": "", "b": "", "disk": "hdd"}},
    "preferred labels": {"labels": {"a": "", "b": "", "disk": "ssd"}},
    "a taint": {"taints": [{"key": "x", "effect": "NoExecute"}]},
    "a soft taint": {"taints": [{"key": "x", "effect": "PreferNoSchedule"}]},
    "a cordon": {"unschedulable": True},
    "less room": {"cpu": "150m"},
    "more room": {"cpu": "64", "memory": "64Gi"},
    "a zone": {"zone": "b"},
}


@pytest.mark.parametrize("change", CHANGES)
def test_changes_of_one_node_are_noticed(change: str) -> None:
    """Cached results of a node do not count once the node has changed."""
    twins = Twins(0, nodes=0)
    node_affinity = {"preferredDuringSchedulingIgnoredDuringExecution": PREFERS}
    spread = {"topologyKey": making.ZONE, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway",
              "labelSelector": {"matchLabels": {"app": "web"}}}  # fmt: skip
    pod = making.info(
        labels={"app": "web"},
        nodeSelector={"disk": "ssd"},
        affinity={"nodeAffinity": node_affinity},
        topologySpreadConstraints=[spread],
    )
    plain: dict[str, Any] = {"labels": {"a": "", "disk": "ssd"}, "zone": "a"}
    for name in ("n1", "n2", "n3"):
        twins.around.add_nodes(making.node(name, **plain))
    twins.around.place("n1", making.info("old", labels={"app": "web"}))
    before = twins.ranking(twins.vector, pod)

    twins.around.cache.update_node(NodeFacts.of(making.node("n2", **plain | CHANGES[change])))

    after = twins.ranking(twins.vector, pod)
    twins.vector.scalar.next_start = twins.plain.next_start = 0
    assert after == twins.ranking(twins.plain, pod)
    assert after != before


def test_images_that_spread() -> None:
    """An image counts for more once another node has it, and on every node that has it."""
    twins = Twins(0, nodes=0)
    pod = PodInfo.of(making.pod("p", image="registry/web:1"))
    size = {"registry/web:1": 800 * 2**20}
    for number in range(6):
        images = size if number < 2 else {}
        twins.around.add_nodes(making.node(f"n{number}", images=images))
    before = twins.ranking(twins.vector, pod)

    twins.around.cache.update_node(NodeFacts.of(making.node("n5", images=size)))

    after = twins.ranking(twins.vector, pod)
    assert after == twins.ranking(twins.plain, pod)
    assert dict(after[0])["n0"] > dict(before[0])["n0"]


def test_reasons_that_are_remembered() -> None:
    """The reasons of refusals follow changes of the nodes, also when nodes come and go."""
    twins = Twins(0, nodes=0)
    cache, pod = twins.around.cache, making.info("large", cpu="3")
    small: dict[str, Any] = {"cpu": "2", "pods": 1}
    for name in ("n1", "n2", "n3"):
        cache.add_node(NodeFacts.of(making.node(name, **small)))
    taint = {"key": "x", "effect": "NoSchedule"}
    steps: list[Callable[[], object]] = [
        lambda: None,
        lambda: twins.around.place("n1", making.info("p")),
        lambda: cache.update_node(NodeFacts.of(making.node("n2", **small, taints=[taint]))),
        lambda: cache.add_node(NodeFacts.of(making.node("n0", **small, unschedulable=True))),
        lambda: cache.remove_node("n3"),
        lambda: cache.remove_pod(making.info("p").uid),
    ]
    said = []

    for step in steps:
        step()
        found = twins.ranking(twins.vector, pod)
        assert found == twins.ranking(twins.plain, pod)
        said.append(found)

    assert all(totals == [] for totals, _ in said)
    assert len({text for _, text in said}) == len(steps)


@pytest.mark.slow
@pytest.mark.parametrize("states", [1, 3, 1000])
def test_states_that_are_remembered(states: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """However few states of a node's resources are remembered, the answers are the same."""
    monkeypatch.setattr(Signature, "STATES_MAX", states)
    twins = Twins(5, nodes=0)
    for number in range(20):
        cpu = ("2", "3")[number % 2]
        twins.around.add_nodes(making.node(f"n{number}", cpu=cpu, memory="2Gi", pods=4))
    pods = [making.pod("small", cpu="100m"), making.pod("large", cpu="700m", memory="300Mi")]

    for number in range(140):
        pod = pods[twins.chance.below(2)]
        metadata = {**pod["metadata"], "name": f"p{number}", "uid": f"p{number}"}
        twins.schedule(PodInfo.of({**pod, "metadata": metadata}))
        if number % 4 == 3 and twins.placed:
            twins.around.cache.remove_pod(twins.placed.pop(0).uid)

    assert twins.placed
    assert twins.failed


@pytest.mark.slow
@pytest.mark.parametrize("percentage", [20, 60, 100])
def test_windows_around_closed_rows(percentage: int) -> None:
    """Wherever the scan begins, full nodes are passed by, and it stops at the same node."""
    twins = Twins(9, nodes=0, percentage=percentage)
    for number in range(150):
        twins.around.add_nodes(making.node(f"n{number}", pods=(1, 2, 0)[number % 3]))

    for number in range(160):
        twins.schedule(making.info(f"p{number}"))

    assert len(twins.placed) == 150
    assert twins.failed == 10


@pytest.mark.slow
def test_a_scan_that_stops_early() -> None:
    """With more nodes than are wanted, both stop at the same node and go on from there."""
    twins = Twins(3, nodes=130, percentage=20)

    for _ in range(100):
        twins.step("schedule")

    assert len(twins.placed) > 50


@for_seeds(range(usually(4, nightly=10)))
def test_storms_with_volumes_and_devices(seed: int) -> None:
    """Claims, volumes, limits and devices mean the same to both forms, as they come and go."""
    twins = Twins(seed, nodes=6 + seed, storage=True)

    for _ in range(200):
        twins.step(twins.chance.choice(ALL_STEPS))

    assert twins.placed


@settings(max_examples=usually(20, nightly=40))
@given(
    seed=st.integers(0, 2**32),
    nodes=st.integers(0, 12),
    steps=st.lists(st.sampled_from(STEPS), max_size=40),
    ties=st.booleans(),
)
def test_any_course_of_events(seed: int, nodes: int, steps: list[str], ties: bool) -> None:
    """No course of events tells the two forms apart."""
    twins = Twins(seed, nodes=nodes, ties=ties)

    for step in steps:
        twins.step(step)
