"""Tests of daemons: where they belong, and how they are updated."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.meta import labels_of, name_of
from kactors.api.objects import Object
from kactors.controllers.daemonset.decisions import (
    GENERATION,
    GENERATION_LABEL,
    Fitness,
    Plan,
    calculate_status,
    fitness,
    place,
    plan,
    pod_template_for,
    target_node,
    update,
)
from kactors.controllers.history import HASH_LABEL
from tests.controllers.objects import T0, make, node, pod, template

FIT = Fitness(should_run=True, may_stay=True)


def daemon_set(*, surge: int | str = 0, unavailable: int | str = 1, **pod_spec: Any) -> Object:
    """Return a DaemonSet with defaults filled in."""
    body = template()
    body["spec"] |= pod_spec
    rolling = {"maxSurge": surge, "maxUnavailable": unavailable}
    spec = {
        "selector": {"matchLabels": {"app": "web"}},
        "template": body,
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": rolling},
    }
    return make("apps/v1", "DaemonSet", "agent", spec=spec, status={})


def in_affinity(key: str, value: str) -> Object:
    """Return what ties a pod to nodes with this label."""
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}
    required = {"nodeSelectorTerms": [term]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}


def daemon(on: str, digest: str, *, ready: bool = True, **more: Any) -> Object:
    """Return a pod of a daemon."""
    labels = {"app": "web", HASH_LABEL: digest}
    return pod(f"{on}-{digest}", node=on, ready=ready, labels=labels, **more)


def test_where_a_daemon_belongs() -> None:
    """Labels and taints decide; an unwell node keeps its daemons."""
    labelled = node("a", labels={"disk": "ssd"})
    assert fitness(daemon_set(), labelled) == FIT
    picky = daemon_set(nodeSelector={"disk": "ssd"})
    assert fitness(picky, labelled).should_run
    assert fitness(picky, node("b")) == Fitness(should_run=False, may_stay=False)
    assert not fitness(daemon_set(nodeName="a"), node("b")).may_stay

    def tainted(key: str, effect: str) -> Fitness:
        taints = [{"key": key, "effect": effect}]
        return fitness(daemon_set(), node("n", spec={"taints": taints}))

    assert tainted("node.kubernetes.io/unreachable", "NoExecute") == FIT
    assert tainted("node.kubernetes.io/unschedulable", "NoSchedule") == FIT
    assert tainted("own", "NoSchedule") == Fitness(should_run=False, may_stay=True)
    assert tainted("own", "NoExecute") == Fitness(should_run=False, may_stay=False)
    assert tainted("own", "PreferNoSchedule") == FIT


@pytest.mark.parametrize(
    ("pod_spec", "runs"),
    [
        ({}, True), ({"nodeName": "other"}, False), ({"nodeName": "n"}, True),
        ({"nodeSelector": {"type": "production"}}, True), ({"nodeSelector": {"type": "x"}}, False),
        ({"affinity": in_affinity("type", "production")}, True),
        ({"affinity": in_affinity("type", "test")}, False),
    ],
)  # fmt: skip
@pytest.mark.parametrize("unschedulable", [False, True])
def test_what_keeps_a_daemon_from_a_node(
    pod_spec: Object, *, runs: bool, unschedulable: bool
) -> None:
    """Rows of upstream's ``TestNodeShouldRunDaemonPod``; neither room nor ports matter."""
    where = node("n", labels={"type": "production"}, spec={"unschedulable": unschedulable})
    where["status"] = {"allocatable": {"cpu": "100m", "memory": "50M"}}
    greedy = {"name": "main", "resources": {"requests": {"memory": "200M"}}}
    wanted = daemon_set(containers=[greedy], **pod_spec)
    assert fitness(wanted, where) == Fitness(should_run=runs, may_stay=runs)


def test_pods_are_tied_to_their_nodes() -> None:
    """A pod that is not bound yet says which node it is for; other requirements go."""
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
        {"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]}}  # fmt: skip
    made = pod_template_for(daemon_set(affinity={"nodeAffinity": required}), "n7", {"x": "y"})
    assert target_node({"spec": made["spec"]}) == "n7"
    assert labels_of(made) == {"app": "web", "x": "y"}
    (term,) = made["spec"]["affinity"]["nodeAffinity"][
        "requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]  # fmt: skip
    assert term == {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n7"]}]}
    assert target_node(pod()) == ""


def coming(to: str, digest: str) -> Object:
    """Return a pod of a daemon that no scheduler has bound yet."""
    made = daemon(to, digest, ready=False)
    bound = pod_template_for(daemon_set(), to, {})
    return made | {"spec": bound["spec"]}


def test_one_pod_on_each_node() -> None:
    """Missing ones come; those too many, and on unfit nodes, go; so do ones that have ended."""
    away = Fitness(should_run=False, may_stay=False)
    nodes = {"a": FIT, "b": FIT, "c": away, "d": FIT, "e": FIT}
    first = daemon("b", "new", created=1)
    twin = pod("b-twin", node="b", labels={HASH_LABEL: "new"}, created=2)
    unfit = daemon("c", "new")
    failed, done = daemon("d", "new", phase="Failed"), daemon("e", "new", phase="Succeeded")
    step = place(daemon_set(), "new", nodes, [twin, first, unfit, failed, done], T0)
    assert step == Plan(("a",), (twin, unfit), (failed, done))
    assert step.failed == (failed,)


def test_places_come_before_updates() -> None:
    old = daemon("a", "old")
    assert plan(daemon_set(), "new", {"a": FIT, "b": FIT}, [old], T0) == Plan(("b",))
    assert plan(daemon_set(), "new", {"a": FIT}, [old], T0) == Plan((), (old,))


def test_pods_for_nodes_that_are_gone() -> None:
    """Only those that never got there are deleted; the others are the pod collector's."""
    adopted = pod("for no node in particular")
    lost, unbound = daemon("gone", "new"), coming("gone", "new")
    assert place(daemon_set(), "new", {}, [lost, unbound, adopted], T0) == Plan((), (unbound,))


@pytest.mark.parametrize(
    ("old", "new", "created", "gone"),
    [
        (None, None, 1, []),
        ("ready", None, 0, []),
        ("ready", "unready", 0, []),
        ("ready", "ready", 0, ["n-old"]),
        ("unready", "unready", 0, ["n-old"]),
        ("unready", "ready", 0, ["n-old"]),
        ("failed", None, 1, []),
        (None, "failed", 1, []),
        ("ready", "failed", 0, []),
    ],
)
def test_an_old_and_a_new_pod_on_a_node(
    old: str | None, new: str | None, created: int, gone: list[str]
) -> None:
    """Upstream's rows of ``TestSurgePreservesOldReadyWithUnsatisfiedMinReady`` and its siblings."""
    pods = [
        daemon("n", digest, ready=state == "ready",
               phase="Failed" if state == "failed" else "Running")
        for digest, state in (("old", old), ("new", new)) if state is not None
    ]  # fmt: skip
    step = place(daemon_set(surge=1, unavailable=0), "new", {"n": FIT}, pods, T0)
    assert (len(step.create), [name_of(pod) for pod in step.delete]) == (created, gone)
    assert len(step.ended) == (old == "failed") + (new == "failed")


@given(
    states=st.lists(st.sampled_from(["old ready", "old", "new ready", "new"]), max_size=8),
    most=st.integers(1, 4),
)
def test_updates_in_place_keep_enough_available(states: list[str], most: int) -> None:
    """Available pods are deleted only while no more than the allowed number are unavailable."""
    nodes = {f"n{number}": FIT for number, _ in enumerate(states)}
    pods = [
        daemon(f"n{number}", state.split()[0], ready="ready" in state)
        for number, state in enumerate(states)
    ]
    step = update(daemon_set(unavailable=most), "new", nodes, pods, T0)
    broken = sum("ready" not in state for state in states)
    working = [pod for pod in step.delete if pod["status"]["conditions"][0]["status"] == "True"]
    assert len(working) <= max(0, most - broken)
    assert all(labels_of(pod)[HASH_LABEL] == "old" for pod in step.delete)
    useless = [pod for pod, state in zip(pods, states, strict=True) if state == "old"]
    assert all(pod in step.delete for pod in useless)
    if "old ready" in states and broken < most:
        assert working


@pytest.mark.parametrize(
    ("surge", "unavailable", "created", "deleted"),
    [
        (0, 1, 0, 1),
        (0, 0, 0, 1),  # nothing could move otherwise
        ("0%", "0%", 0, 1),
        (0, "50%", 0, 1),
        (0, "51%", 0, 2),
        ("50%", 0, 1, 0),
        ("100%", 0, 2, 0),
    ],
)
def test_how_many_are_updated_at_once(
    surge: int | str, unavailable: int | str, created: int, deleted: int
) -> None:
    """Upstream's rows of ``updatedDesiredNodeCounts`` for two nodes: shares are rounded up."""
    old = [daemon("a", "old"), daemon("b", "old")]
    updating = daemon_set(surge=surge, unavailable=unavailable)
    step = update(updating, "new", {"a": FIT, "b": FIT}, old, T0)
    assert (len(step.create), len(step.delete)) == (created, deleted)


def test_updates_with_surge_bring_the_new_before_the_old_goes() -> None:
    """So many come at a time, and beside old ones that do not work at once."""
    surging = daemon_set(surge=1, unavailable=0)
    nodes = {"a": FIT, "b": FIT}
    old = [daemon("a", "old"), daemon("b", "old")]
    assert update(surging, "new", nodes, old, T0) == Plan(("a",))
    begun = daemon("a", "new", ready=False)
    assert update(surging, "new", nodes, [*old, begun], T0) == Plan()
    broken = daemon("b", "old", ready=False)
    assert update(surging, "new", nodes, [old[0], begun, broken], T0) == Plan(("b",))


def test_updates_where_a_taint_keeps_new_pods_away() -> None:
    """The old pod goes in its turn; with surge, once enough others are available."""
    nodes = {"a": Fitness(should_run=False, may_stay=True), "b": FIT}
    old, new = daemon("a", "old"), daemon("b", "new")
    surging = daemon_set(surge=1, unavailable=0)
    assert update(daemon_set(), "new", nodes, [old, new], T0) == Plan((), (old,))
    assert update(surging, "new", nodes, [old, new], T0) == Plan((), (old,))
    waiting = [old, daemon("b", "new", ready=False)]
    assert update(surging, "new", nodes, waiting, T0) == Plan()
    broken = daemon("a", "old", ready=False)
    assert update(surging, "new", nodes, [broken, waiting[1]], T0) == Plan((), (broken,))


def test_the_status() -> None:
    """The status has the numbers of desired, current, ready, updated and misscheduled pods."""
    nodes = {"a": FIT, "b": FIT, "c": Fitness(should_run=False, may_stay=True)}
    pods = [daemon("a", "new"), daemon("c", "old")]
    assert calculate_status(daemon_set(), "new", nodes, pods, T0) == {
        "observedGeneration": 1,
        "desiredNumberScheduled": 2,
        "currentNumberScheduled": 1,
        "numberMisscheduled": 1,
        "numberReady": 1,
        "numberAvailable": 1,
        "numberUnavailable": 1,
        "updatedNumberScheduled": 1,
    }


@pytest.mark.parametrize(("operator", "limits"), [("Exists", [None]), ("Equal", [30, None])])
def test_a_toleration_of_an_unreachable_node_loses_its_limit(operator: str, limits: list) -> None:
    key = "node.kubernetes.io/unreachable"
    limited = {"key": key, "operator": operator, "effect": "NoExecute", "tolerationSeconds": 30}
    made = pod_template_for(daemon_set(tolerations=[limited]), "n1", {})["spec"]["tolerations"]
    assert [one.get("tolerationSeconds") for one in made if one["key"] == key] == limits


@pytest.mark.parametrize(("generation", "updated"), [("1", 1), ("2", 0)])
def test_a_pod_of_the_same_generation_counts_as_updated(generation: str, updated: int) -> None:
    wanted, orphan = daemon_set(), daemon("a", "old")
    wanted["metadata"]["annotations"] = {GENERATION: generation}
    orphan["metadata"]["labels"][GENERATION_LABEL] = "1"
    state = wanted, "new", {"a": FIT}, [orphan], T0
    assert calculate_status(*state)["updatedNumberScheduled"] == updated
    assert len(plan(*state).delete) == 1 - updated


def test_a_change_to_on_delete_ends_a_surge() -> None:
    wanted, pods = daemon_set(surge=1), [daemon("a", "old"), daemon("a", "young", ready=False)]
    assert not plan(wanted, "young", {"a": FIT}, pods, T0).delete
    wanted["spec"]["updateStrategy"]["type"] = "OnDelete"
    assert plan(wanted, "young", {"a": FIT}, pods, T0).delete == (pods[1],)


TAINTED = Fitness(should_run=False, may_stay=True)


@pytest.mark.parametrize(("unavailable", "deleted"), [("50%", 0), (1, 1)])
def test_a_percentage_of_no_suitable_nodes_allows_no_update(
    unavailable: int | str, deleted: int
) -> None:
    agent = daemon_set(unavailable=unavailable)
    assert len(update(agent, "new", {"a": TAINTED}, [daemon("a", "old")], T0).delete) == deleted


def test_an_update_may_begin_on_a_tainted_node() -> None:
    pods = [daemon("a", "old"), daemon("b", "old")]
    assert update(daemon_set(), "new", {"a": TAINTED, "b": FIT}, pods, T0).delete == (pods[0],)
