"""Tables of upstream's own tests of preemption, for both forms.

Source: kubernetes pkg/scheduler/framework/plugins/defaultpreemption/default_preemption_test.go
(``TestDryRunPreemption``, ``TestSelectBestCandidate``, ``TestPodEligibleToPreemptOthers``) and
pkg/scheduler/framework/preemption/preemption_test.go (``TestFilterVictimsWithPDBViolation``),
Apache License 2.0. Rows about fake plugins, groups of pods and upstream's random numbers are left
out.
"""

from typing import Any

from kactors.api.objects import Object
from kactors.scheduler.algorithm import FitError, ScalarAlgorithm
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import PostFilterResult
from kactors.scheduler.plugins.default_preemption import DefaultPreemption
from kactors.scheduler.plugins.victims import split_by_budgets
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.algorithm import VectorAlgorithm
from tests.scheduler.making import Surroundings, info, node

PRIORITIES = {"n": -100, "l": 0, "m": 100, "h": 1000, "v": 10_000}
SIZES = {"1": "100", "2": "200", "3": "300", "5": "500"}

#: The pod, the pods of each node, and the nodes that upstream chooses one of. A pod is its priority
#: (negative, low, medium, high, very high), its size, and when it has started.
BEST = {
    "both will do": ("h3", ["m30", "m30"], "12"),
    "the lowest highest priority": ("h5", ["m20 m30", "m20 l20", "l20 l20"], "3"),
    "then the smallest sum": ("h5", ["m20 m30", "m30 l20", "m20 m20"], "2"),
    "then the fewest pods": ("h5", ["m10 n10 m10 n10", "m30 n20", "m20 n10 l10"], "2"),
    "the sum of adjusted priorities": ("h5", ["m10 n10 n10", "m30 n20", "m20 n10 l10"], "2"),
    "all at once": (
        "v5", ["m10 l10 l10", "h30", "m10 l10 l10 l20", "m20 m10 m10 n10"], "1",
    ),
    "the latest start": ("h5", ["m22 m22", "m23 m23", "m21 m21"], "2"),
    "the latest first start": ("h5", ["m24 m22", "m25 m21", "m23 m26"], "3"),
    "of the most important pods": ("h5", ["l24 m22", "m26 l21", "l23 m25"], "2"),
}  # fmt: skip


#: As above, with the disruptions that a budget for all pods allows, and a pod whose eviction it
#: has noted; and for each node where preemption helps its victims, and how many break the budget.
DRY_RUN: dict[str, tuple[str, list[str], tuple[int, str] | None, dict[str, tuple[str, int]]]] = {
    "both nodes": ("h3", ["m3", "m3"], None, {"1": ("1.1", 0), "2": ("2.1", 0)}),
    "others are more important": ("l3", ["m3", "m3"], None, {}),
    "a small one stays": ("h3", ["l1 m3", "m3"], None, {"1": ("1.2", 0), "2": ("2.1", 0)}),
    "mixed priorities": ("h3", ["m1 l1 m2 h1", "h3"], None, {"1": ("1.2 1.3", 0)}),
    "the later one goes": ("h3", ["l15 l14 m23 h12", "h31"], None, {"1": ("1.1 1.3", 0)}),
    "one breaks the budget": ("h5", ["m2 m2"], (1, ""), {"1": ("1.1 1.2", 1)}),
    "another is evicted": ("h5", ["m2 m2"], (1, "2"), {"1": ("1.1 1.2", 1)}),
    "one of them is evicted": ("h5", ["m2 m2"], (1, "1.2"), {"1": ("1.1 1.2", 0)}),
    "one of three is evicted": ("h5", ["m2 m2 m2"], (1, "1.3"), {"1": ("1.1 1.2 1.3", 1)}),
}


def made(name: str, text: str, **more: Any) -> PodInfo:
    """Return a pod from the table."""
    size = SIZES[text[1]]
    status = {"startTime": f"1970-01-01T00:00:0{text[2]}Z"} if text[2:] else {}
    return info(
        name, cpu=f"{size}m", memory=size, priority=PRIORITIES[text[0]], status=status, **more
    )


def preempt(around: Surroundings, pod: PodInfo, *, vector: bool) -> PostFilterResult:
    """Return what one of the two forms does about a pod that fits nowhere."""
    framework, state = around.framework(), CycleState()
    algorithm = VectorAlgorithm(around.cache) if vector else ScalarAlgorithm()
    try:
        algorithm.schedule(framework, state, pod, around.cache.snapshot())
    except FitError as error:
        return framework.run_post_filters(state, pod, error.statuses)
    raise AssertionError("the pod fits")


def cluster(nodes: list[str], **more: Any) -> Surroundings:
    """Return the nodes of a row."""
    around = Surroundings()
    for number, pods in enumerate(nodes, 1):
        around.add_nodes(node(f"{number}", cpu="500m", memory="500"))
        for index, text in enumerate(pods.split(), 1):
            around.place(f"{number}", made(f"{number}.{index}", text, **more))
    return around


def test_select_best_candidate() -> None:
    """The node is one of those that upstream accepts."""
    found, wanted = {}, {}
    for name, (pod, nodes, expected) in BEST.items():
        for vector in (False, True):
            place = preempt(cluster(nodes), made("pod", pod), vector=vector).nominated_node
            found[name, vector], wanted[name, vector] = place in expected, True

    assert found == wanted


def budget(allowed: int, evicted: str = "", **labels: str) -> Object:
    """Return a disruption budget."""
    return {
        "metadata": {"name": "-".join(labels) or "b", "namespace": "default"},
        "spec": {"selector": {"matchLabels": labels}},
        "status": {
            "disruptionsAllowed": allowed,
            "disruptedPods": {evicted: ""} if evicted else {},
        },
    }


def candidates(around: Surroundings, pod: PodInfo) -> dict[str, tuple[str, int]]:
    """Return the nodes where preemption helps, with the victims."""
    framework, state = around.framework(), CycleState()
    plugin = framework.plugins.get(DefaultPreemption.name)
    assert isinstance(plugin, DefaultPreemption)
    try:
        ScalarAlgorithm().schedule(framework, state, pod, around.cache.snapshot())
    except FitError as error:
        found = plugin.find(state, pod, error.statuses)
        return {
            candidate.node: (
                " ".join(sorted(victim.name for victim in candidate.victims.pods)),
                candidate.victims.violations,
            )
            for candidate in (found if isinstance(found, list) else ())
        }
    raise AssertionError("the pod fits")


def test_dry_run_preemption() -> None:
    """The victims on each node, and the budgets that they break."""
    found = {}
    for name, (pod, nodes, allowed, _) in DRY_RUN.items():
        around = cluster(nodes, labels={"app": "foo"})
        if allowed is not None:
            around.view.put("PodDisruptionBudget", budget(*allowed, app="foo"))
        found[name] = candidates(around, made("pod", pod))
        best = preempt(around, made("pod", pod), vector=True).nominated_node
        assert best in found[name] or (not best and not found[name])

    assert found == {name: row[3] for name, row in DRY_RUN.items()}


EXISTS = {"matchExpressions": [{"key": "foo", "operator": "Exists"}]}


def test_dry_run_with_other_constraints() -> None:
    """Pods that keep others away go; of pods in a crowded zone the least important one goes."""
    foo = {"labels": {"foo": ""}}
    apart = {"topologyKey": "hostname", "labelSelector": EXISTS}
    away = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}
    around = Surroundings()
    for name in ("1", "2"):
        labels = {"hostname": name}
        around.add_nodes(node(name, cpu="500m", memory="500", labels=labels))
    around.place("1", made("1.1", "l1", affinity=away, **foo), made("1.2", "m1"), made("1.3", "h1"))
    around.place("2", made("2.1", "h2"), made("2.2", "h3"))
    assert candidates(around, made("pod", "h1", **foo)) == {"1": ("1.1", 0)}

    around = Surroundings()
    for name, zone in (("a", "1"), ("b", "1"), ("x", "2")):
        around.add_nodes(node(name, labels={"hostname": name, "zone": zone}))
    placed = {"a1": "m", "a2": "l", "b1": "l", "x1": "h", "x2": "h"}
    for name, priority in placed.items():
        around.place(name[0], made(name, f"{priority}1", **foo))
    even = [
        {"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule",
         "labelSelector": EXISTS}
        for key in ("zone", "hostname")
    ]  # fmt: skip
    pod = made("pod", "h1", topologySpreadConstraints=even, **foo)
    assert candidates(around, pod) == {"a": ("a2", 0), "b": ("b1", 0)}
    assert preempt(around, pod, vector=True).nominated_node in {"a", "b"}


def test_filter_victims_with_pdb_violation() -> None:
    """Which evictions break a budget, one after the other."""
    foo, tier = {"app": "foo"}, {"app": "foo", "tier": "backend"}
    rows: dict[str, tuple[list[dict[str, str]], list[Object], str]] = {
        "nothing": ([], [], ""),
        "another app": ([foo], [budget(0, app="bar")], ""),
        "one is allowed": ([foo], [budget(1, app="foo")], ""),
        "none is allowed": ([foo], [budget(0, app="foo")], "0"),
        "the second of two": ([foo, foo], [budget(1, app="foo")], "1"),
        "evicted already": ([foo], [budget(0, "0", app="foo")], ""),
        "an empty selector": ([foo], [budget(0)], ""),
        "two budgets": ([tier], [budget(1, app="foo"), budget(0, tier="backend")], "0"),
    }
    found = {}
    for name, (pods, budgets, _) in rows.items():
        made_pods = [info(f"{number}", labels=labels) for number, labels in enumerate(pods)]
        found[name] = "".join(pod.name for pod in split_by_budgets(made_pods, budgets)[0])

    assert found == {name: row[2] for name, row in rows.items()}


VICTIM = {"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}
TAINT = {"key": "x", "effect": "NoSchedule"}


def test_pod_eligible_to_preempt_others() -> None:
    """Not while a victim on the nominated node is going, and never if the policy says so."""
    ending: Object = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
    nominated = {"status": {"nominatedNodeName": "n"}}
    rows: dict[str, tuple[Object, list[Object], list[Object], bool]] = {
        "refused for good where it is nominated": (nominated, [], [TAINT], True),
        "not nominated": ({}, [], [], True),
        "never": ({"preemptionPolicy": "Never"}, [], [], False),
        "its victim is going": (nominated, [VICTIM], [], False),
        "another pod is going": (nominated, [], [], True),
    }
    found = {}
    for name, (more, conditions, taints, _) in rows.items():
        around = Surroundings()
        around.add_nodes(node("n", cpu="1", taints=taints))
        status = {"conditions": conditions}
        around.place("n", info("old", cpu="1", metadata=ending, status=status))
        for vector in (False, True):
            pod = info("pod", cpu="1", priority=1000, **more)
            message = preempt(around, pod, vector=vector).message
            found[name, vector] = "not eligible" not in message

    assert found == {
        (name, vector): row[3] for name, row in rows.items() for vector in (False, True)
    }
