"""The cache of rejections changes no decision and no message."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.api.objects import Object
from kactors.runtime.random import Random, stream
from kactors.scheduler.algorithm import ScalarAlgorithm
from kactors.scheduler.config import Profile
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import EvictPod
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector import algorithm
from kactors.scheduler.vector.algorithm import VectorAlgorithm
from tests.scheduler.making import Surroundings, info, node, pod
from tests.scheduler.vector.test_preemption import GPU, preempt, some_budget, some_pod

NODES = 24


def some_node(name: str, chance: Random) -> Object:
    """Draw a node that two pods of `resident` nearly fill."""
    cordoned, size = chance.chance(0.1), chance.choice(["900m", "1", "1200m"])
    return node(name, cpu=size, pods=4, zone="a", unschedulable=cordoned, more={GPU: "3"})


def resident(name: str, chance: Random) -> PodInfo:
    """Draw a possible victim, from few kinds, so that every step of the comparison decides."""
    second = chance.below(30)
    return info(
        name,
        cpu=chance.choice(["300m", "400m"]),
        priority=chance.choice([-5, 0, 0, 0, 3]),
        labels={"app": "web"},
        requests={GPU: "1"},
        status={"startTime": f"2026-01-01T00:00:{second:02}Z"} if second else {},
    )


def change_something(around: Surroundings, name: str, chance: Random) -> None:
    """Let a node, its pods or its nominations change, or seldom something beyond one node."""
    place, cache = chance.choice(around.cache.snapshot().nodes), around.cache
    there = [*place.pods.values()]
    match chance.below(16):
        case 0 | 1:
            cache.update_node(NodeFacts.of(some_node(place.name, chance)))
        case 2 | 3 | 4 if there:
            old, status = there[0], resident(name, chance).pod["status"]
            cache.add_pod(PodInfo.of({**old.pod, "status": status}, old).assigned_to(place.name))
        case 5 if there:
            cache.remove_pod(there[0].uid)
        case 6 | 7 | 8:
            for nominated in [*around.nominator.pods_of(place.name)]:
                around.nominator.withdraw(nominated.uid)
        case 9:
            around.nominator.nominate(some_pod(name, chance, chance.below(6)), place.name)
        case 10 if chance.chance(0.2):
            around.view.put("PodDisruptionBudget", some_budget(0, chance))
        case 11 if chance.chance(0.2):
            cache.remove_node(place.name)
        case _:
            around.place(place.name, some_pod(name, chance, chance.below(4)))


@pytest.mark.slow
@settings(max_examples=15)
@given(seed=st.integers(0, 2**32), enough=st.sampled_from([1, 5, 100]))
def test_equal_pods_preempt_as_in_the_plain_form(seed: int, enough: int) -> None:
    """Nodes, pods, start times, nominations and budgets change between the attempts."""
    chance, around = stream(seed, "cluster"), Surroundings()
    for number in range(NODES):
        around.add_nodes(some_node(f"n{number}", chance))
        around.place(f"n{number}", *(resident(f"r{number}-{i}", chance) for i in range(2)))
    args = {"minCandidateNodesPercentage": 0, "minCandidateNodesAbsolute": enough}
    framework = around.framework(Profile(plugin_args={"DefaultPreemption": args}))
    vector = VectorAlgorithm(around.cache)
    kinds = (("700m", "0", 2), ("100m", "2", 4), ("1", "1", 5))
    for number in range(30):
        cpu, gpus, priority = chance.choice(kinds)
        pod = info(f"p{number}", cpu=cpu, requests={GPU: gpus}, priority=priority)

        expected = preempt(framework, ScalarAlgorithm(), pod, number)

        assert preempt(framework, vector, pod, number) == expected
        if expected is not None and expected[1].nominated_node:
            around.nominator.nominate(pod, expected[1].nominated_node)
            for effect in expected[1].effects:
                if isinstance(effect, EvictPod) and chance.chance(0.7):
                    around.cache.remove_pod(effect.pod.uid)
        change_something(around, f"c{number}", chance)


def test_only_the_first_of_equal_pods_examines_all_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    """The others use its rejections, and each still finds a node of its own."""
    around, examined, find = Surroundings(), [], algorithm.find_refusals
    monkeypatch.setattr(
        algorithm, "find_refusals", lambda *given: examined.append(given[2].name) or find(*given)
    )
    for number in range(NODES):
        around.add_nodes(node(f"n{number}", cpu="1"))
        around.place(f"n{number}", info(f"r{number}", cpu="1"))
    framework, vector = around.framework(), VectorAlgorithm(around.cache)

    for number in range(NODES):
        pod = info(f"p{number}", cpu="1", priority=1)
        result = preempt(framework, vector, pod, number)
        assert result is not None
        around.nominator.nominate(pod, result[1].nominated_node)

    assert examined == ["p0"]
    assert len([*around.nominator.nodes()]) == NODES


def node_for(scheduler: SchedulerCore, obj: Object) -> str:
    """Schedule a pod, and delete it if it fits nowhere."""
    scheduler.pod_changed(None, obj, 0)
    binding = scheduler.schedule_one(0).binding
    if binding is None:
        scheduler.pod_changed(obj, None, 0)
    return binding.pod.node_name if binding else ""


def test_both_forms_search_from_the_same_node_after_a_failure_in_a_smaller_cluster() -> None:
    nodes, chosen = [node(f"n{number}") for number in range(200)], set()
    for scheduler in (SchedulerCore(vector=False), SchedulerCore()):
        for obj in nodes:
            scheduler.node_changed(None, obj, 0)
        node_for(scheduler, pod("first", cpu="1"))
        for obj in nodes[90:]:
            scheduler.node_changed(obj, None, 0)
        node_for(scheduler, pod("large", cpu="99"))
        for obj in nodes[90:]:
            scheduler.node_changed(None, obj, 0)
        chosen.add(node_for(scheduler, pod("last", cpu="1")))

    assert len(chosen) == 1


def test_a_new_node_does_not_inherit_the_answer_about_the_devices_of_its_row() -> None:
    scheduler = SchedulerCore()
    scheduler.object_changed("DeviceClass", None, {"metadata": {"name": "c"}, "spec": {}})

    def add_node(name: str, size: str) -> None:
        device = {"name": "g", "allowMultipleAllocations": True, "capacity": {"m": {"value": size}}}
        pool = {"name": name, "generation": 1, "resourceSliceCount": 1}
        spec = {"driver": "d", "nodeName": name, "pool": pool, "devices": [device]}
        scheduler.node_changed(None, node(name), 0)
        scheduler.object_changed("ResourceSlice", None, {"metadata": {"name": name}, "spec": spec})

    def claim(name: str, size: str) -> str:
        choice = {"name": "a", "deviceClassName": "c", "capacity": {"requests": {"m": size}}}
        spec = {"devices": {"requests": [{"name": "r", "firstAvailable": [choice]}]}}
        metadata = {"name": name, "namespace": "default", "uid": name}
        scheduler.object_changed("ResourceClaim", None, {"metadata": metadata, "spec": spec})
        claims = [{"name": "g", "resourceClaimName": name}]
        return node_for(scheduler, pod(name, resourceClaims=claims))

    for name in "abcde":
        add_node(name, "4")
    assert claim("large", "99") == ""
    scheduler.node_changed(node("a"), None, 0)
    add_node("f", "80")

    assert claim("small", "40") == "f"
