"""Both forms preempt the same pods, on full nodes of every shape."""

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.api.objects import Object
from kactors.runtime.random import Random, stream
from kactors.scheduler.algorithm import FitError, ScalarAlgorithm
from kactors.scheduler.config import Profile
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import PostFilterResult
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.algorithm import VectorAlgorithm
from tests.scheduler.making import HOSTNAME, ZONE, Surroundings, info, node
from tests.seeds import usually

pytestmark = pytest.mark.slow

APPS = ("web", "db")
GPU = "example.com/gpu"


def some_term(chance: Random) -> Object:
    """Draw a required term of pod affinity."""
    selector = {"matchLabels": {"app": chance.choice(APPS)}}
    return {"topologyKey": chance.choice([HOSTNAME, ZONE]), "labelSelector": selector}


def some_pod(name: str, chance: Random, priority: int) -> PodInfo:
    """Draw a pod that asks for more than room every second time."""
    more: dict[str, Any] = {}
    affinity: Object = {}
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    if chance.chance(0.15):
        affinity["podAntiAffinity"] = {required: [some_term(chance)]}
    if chance.chance(0.1):
        affinity["podAffinity"] = {required: [some_term(chance)]}
    if affinity:
        more["affinity"] = affinity
    if chance.chance(0.15):
        spread = {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", **some_term(chance)}
        more["topologySpreadConstraints"] = [spread]
    if chance.chance(0.15):
        more["ports"] = [{"hostPort": 80 + chance.below(2), "containerPort": 1}]
    requests = {GPU: "1"} if chance.chance(0.2) else {}
    if chance.chance(0.1):
        requests["ephemeral-storage"] = "1Gi"
    started = {"startTime": f"2026-01-01T00:00:0{chance.below(6)}Z"} if chance.chance(0.8) else {}
    if chance.chance(0.05):
        more["metadata"] = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
    return info(
        name,
        cpu=chance.choice([None, "200m", "500m"]),
        memory=chance.choice([None, "200Mi", "500Mi"]),
        labels={"app": chance.choice(APPS), "v": chance.choice("12")},
        priority=priority,
        requests=requests,
        status=started,
        **more,
    )


def some_budget(number: int, chance: Random) -> Object:
    """Draw a disruption budget."""
    labels = {"app": chance.choice(APPS)} if chance.chance(0.7) else {"v": "1"}
    return {
        "metadata": {"name": f"b{number}", "namespace": "default"},
        "spec": {"selector": {"matchLabels": labels}},
        "status": {
            "disruptionsAllowed": chance.below(3),
            "disruptedPods": {f"p{chance.below(9)}": ""} if chance.chance(0.3) else {},
        },
    }


def full_cluster(chance: Random) -> Surroundings:
    """Draw nodes with many pods, some nominated ones, and disruption budgets."""
    around, count = Surroundings(), 2 + chance.below(7)
    more = {GPU: "2", "ephemeral-storage": "3Gi"}
    for number in range(count):
        zone, size = chance.choice("ab"), chance.choice(["1", "1500m"])
        made = node(f"n{number}", cpu=size, memory="1200Mi", pods=6, zone=zone, more=more)
        around.add_nodes(made)
    for number in range(4 * count):
        place = f"n{chance.below(count)}"
        around.place(place, some_pod(f"p{number}", chance, chance.below(4)))
    for number in range(chance.below(3)):
        pod = some_pod(f"w{number}", chance, 2 + chance.below(4))
        around.nominator.nominate(pod, f"n{chance.below(count)}")
    for number in range(chance.below(4)):
        around.view.put("PodDisruptionBudget", some_budget(number, chance))
    return around


def preempt(
    framework: Framework, algorithm: ScalarAlgorithm | VectorAlgorithm, pod: PodInfo, seed: int
) -> tuple[str, PostFilterResult] | None:
    """Return why a pod fits nowhere, and what is done about it; None if it fits."""
    state, snapshot = CycleState(), framework.handle.snapshot
    framework.handle.chance = stream(seed, "preemption")
    try:
        algorithm.rank(framework, state, pod, snapshot)
    except FitError as error:
        return str(error), framework.run_post_filters(state, pod, error.statuses)
    return None


FEW = {"minCandidateNodesPercentage": 0, "minCandidateNodesAbsolute": 2}


@pytest.mark.parametrize("args", [{}, FEW], ids=["all nodes", "until there are two"])
@settings(max_examples=usually(25, nightly=50))
@given(seed=st.integers(0, 2**32))
def test_the_same_choice(args: Object, seed: int) -> None:
    """Candidates, victims, budgets and the order of the nodes are the plain form's."""
    chance = stream(seed, "cluster")
    around = full_cluster(chance)
    framework = around.framework(Profile(plugin_args={"DefaultPreemption": args}))
    vector = VectorAlgorithm(around.cache)
    for number in range(4):
        pod = some_pod(f"new{number}", chance, 1 + chance.below(5))

        expected = preempt(framework, ScalarAlgorithm(), pod, seed)

        assert preempt(framework, vector, pod, seed) == expected
        if expected is not None and expected[1].nominated_node:
            around.nominator.nominate(pod, expected[1].nominated_node)
