"""Tests of disruption budgets: how many pods may be disturbed now."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.meta import controller_ref, get_condition, is_true, uid_of
from kactors.api.objects import Object, replaced
from kactors.api.times import format_time
from kactors.controllers.disruption import BudgetStatus, DisruptionController, budget, stale_in
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import T0, at, deployment, make, pod, replica_set


def pdb(status: Object | None = None, **spec: Any) -> Object:
    """Return a budget."""
    wanted = {"selector": {"matchLabels": {"app": "web"}}, **spec}
    return make("policy/v1", "PodDisruptionBudget", "web", spec=wanted, status=status or {})


OWNER = replica_set("web", uid="rs")


def found(pdb: Object, healthy: int, broken: int = 0, scale: int | None = 10,
          now: int = T0) -> BudgetStatus:  # fmt: skip
    """Return the budget for so many pods of one owner."""
    pods = [pod(f"p{number}", ready=number < healthy, owner=OWNER)
            for number in range(healthy + broken)]  # fmt: skip
    return budget(pdb, pods, lambda _: "unknown" if scale is None else ("rs", scale), now)


def test_numbers_and_percentages() -> None:
    """The number of healthy pods needed is counted from the pods or from the expected number."""
    assert found(pdb(minAvailable=7), 10).status["disruptionsAllowed"] == 3
    assert found(pdb(minAvailable="50%"), 8, 2).status["disruptionsAllowed"] == 3
    assert found(pdb(maxUnavailable=1), 10).status["disruptionsAllowed"] == 1
    assert found(pdb(maxUnavailable="25%"), 9).status["disruptionsAllowed"] == 2
    assert found(pdb(maxUnavailable=1), 9).status["disruptionsAllowed"] == 0
    empty = found(pdb(maxUnavailable=1), 0, scale=0).status
    assert (empty["expectedPods"], empty["disruptionsAllowed"]) == (0, 0)


def test_a_budget_without_a_rule_expects_no_pods_and_allows_no_eviction() -> None:
    status = found(pdb(), healthy=2).status
    assert (status["expectedPods"], status["disruptionsAllowed"]) == (0, 0)


def test_what_cannot_be_told_forbids_everything() -> None:
    """Pods whose controller has no scale must not be disturbed under a percentage."""
    unknown = found(pdb(maxUnavailable=1), 10, scale=None)
    assert unknown.problem
    assert unknown.status["disruptionsAllowed"] == 0
    condition = get_condition({"status": unknown.status}, "DisruptionAllowed") or {}
    assert condition["reason"] == "SyncFailed"
    assert found(pdb(minAvailable=1), 10, scale=None).status["disruptionsAllowed"] == 9


def test_granted_evictions_count_until_they_are_seen_or_too_old() -> None:
    """A pod whose eviction was granted is not healthy for two minutes."""
    granted = {"disruptedPods": {"p0": format_time(T0), "gone": format_time(T0)}}
    first = found(pdb(granted, minAvailable=7), 10)
    assert first.status["disruptionsAllowed"] == 2
    assert first.status["disruptedPods"] == {"p0": format_time(T0)}
    assert first.check_in == 120.0
    later = found(pdb(granted, minAvailable=7), 10, now=at(121))
    assert later.status["disruptionsAllowed"] == 3
    assert "disruptedPods" not in later.status


@given(st.integers(0, 10), st.integers(0, 10), st.integers(0, 12))
def test_never_below_the_least(healthy: int, broken: int, least: int) -> None:
    """After all allowed disruptions enough pods are healthy, if enough were before."""
    allowed = found(pdb(minAvailable=least), healthy, broken).status["disruptionsAllowed"]
    assert 0 <= allowed <= healthy
    assert healthy - allowed >= min(least, healthy)


@pytest.mark.parametrize(
    ("limits", "scale", "desired"),
    [
        ({"maxUnavailable": 2}, 7, 5),
        ({"maxUnavailable": 2}, 5, 3),
        ({"maxUnavailable": "30%"}, 7, 4),
        ({"maxUnavailable": "30%"}, 3, 2),
        ({"minAvailable": "20%"}, 10, 2),
        ({"minAvailable": "34%"}, 3, 2),
        ({"minAvailable": "28%"}, 11, 4),
        ({"minAvailable": "28%"}, 22, 7),
    ],
)
def test_the_least_that_must_be_healthy(limits: Object, scale: int, desired: int) -> None:
    """Upstream's rows: both percentages are rounded up."""
    status = found(pdb(**limits), 1, scale=scale).status
    assert (status["desiredHealthy"], status["expectedPods"]) == (desired, scale)


def test_what_was_evicted_is_forgotten_when_it_goes_or_stays_too_long() -> None:
    """Upstream's rows of ``DisruptedPods``."""
    now, earlier, long_ago = (format_time(at(seconds)) for seconds in (600, 540, 420))
    granted = {"p1": now, "p2": long_ago, "p3": earlier, "gone": now}
    pods = [pod("p1", ready=True, deleted=True), pod("p2", ready=True), pod("p3", ready=True)]
    status = budget(
        pdb({"disruptedPods": granted}, minAvailable=1), pods, lambda _: "", at(600)
    ).status
    assert status["disruptedPods"] == {"p3": earlier}
    assert (status["disruptionsAllowed"], status["currentHealthy"]) == (0, 1)


def test_the_condition_follows_the_generation() -> None:
    """As upstream's ``SetStatusCondition`` does, which ``ConditionsAreUpToDate`` looks for."""
    first = found(pdb(minAvailable=7), 10).status
    changed = replaced(pdb(first, minAvailable=6), 2, "metadata", "generation")
    later = found(changed, 10, now=at(60)).status
    (condition,) = later["conditions"]
    assert condition["observedGeneration"] == later["observedGeneration"] == 2
    assert condition["lastTransitionTime"] == format_time(T0)


@pytest.mark.parametrize(
    ("change", "left"),
    [
        ({}, 60.0),
        ({"lastTransitionTime": format_time(at(-150))}, 0.0),
        ({"status": "False"}, None),
        ({"reason": "TerminationByKubelet"}, None),
    ],
)
def test_until_when_a_pod_is_a_target(change: Object, left: float | None) -> None:
    """Upstream's rows of ``TestStalePodDisruption``; pods that go or have ended are let be."""
    condition = {"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI",
                 "lastTransitionTime": format_time(at(-60)), **change}  # fmt: skip

    def target(**more: Any) -> Object:
        return replaced(pod(**more), [condition], "status", "conditions")

    assert stale_in(target(), at(0)) == left
    assert stale_in(target(deleted=True), at(0)) is None
    assert stale_in(target(phase="Failed"), at(0)) is None
    assert stale_in(pod(), at(0)) is None


def test_a_pod_that_stays_after_its_eviction() -> None:
    """After two minutes it counts as healthy and loses the condition; events report both."""
    with ControlPlane() as plane:
        plane.run(DisruptionController)
        plane.create("pods", pod("p", labels={"app": "web"}))
        plane.kubelet()
        now = format_time(plane.world.hosts["c"].machine.clock.wall_ns())
        target = {"type": "DisruptionTarget", "status": "True", "lastTransitionTime": now}
        conditions = [*plane.objects("pods")["default/p"]["status"]["conditions"], target]
        plane.update(
            "pods",
            "default/p",
            lambda it: replaced(it, conditions, "status", "conditions"),
            status=True,
        )
        plane.create("poddisruptionbudgets", pdb({"disruptedPods": {"p": now}}, minAvailable=0))
        plane.settle(115.0)
        get = plane.objects
        assert get("poddisruptionbudgets")["default/web"]["status"]["disruptionsAllowed"] == 0
        assert is_true(get("pods")["default/p"], "DisruptionTarget")
        plane.create("poddisruptionbudgets", replaced(pdb(minAvailable=0), "x", "metadata", "name"))
        plane.settle(10.0)
        assert get("poddisruptionbudgets")["default/web"]["status"]["disruptionsAllowed"] == 1
        assert not is_true(get("pods")["default/p"], "DisruptionTarget")
        assert get("pods")["default/p"]["status"]["conditions"][-1]["observedGeneration"] == 1
        reasons = {event["reason"] for event in get("events").values()}
        assert reasons == {"NotDeleted", "MultiplePodDisruptionBudgets"}


def owned(kind: str, version: str, name: str, uid: str) -> Object:
    """Return a pod that something controls."""
    reference = {"apiVersion": version, "kind": kind, "name": name, "uid": uid, "controller": True}
    return replaced(pod("p", ready=True, labels={"app": "web"}), [reference], "metadata",
                    "ownerReferences")  # fmt: skip


@pytest.mark.parametrize(
    ("kind", "version", "problem"),
    [
        ("Job", "batch/v1", "jobs.batch does not implement the scale subresource"),
        ("Load", "own.io/v1", 'no matches for kind "Load" in version "own.io/v1"'),
        ("ReplicaSet", "apps/v1", 'found no controllers for pod "p"'),
    ],
)
def test_controllers_without_a_scale(kind: str, version: str, problem: str) -> None:
    with ControlPlane() as plane:
        plane.run(DisruptionController)
        plane.create("pods", owned(kind, version, "x", "u"))
        plane.create("poddisruptionbudgets", pdb(maxUnavailable=1))
        plane.settle()
        status = plane.objects("poddisruptionbudgets")["default/web"]["status"]
        assert status["disruptionsAllowed"] == 0
        (condition,) = status["conditions"]
        assert (condition["reason"], condition["message"]) == ("SyncFailed", problem)


def test_a_replication_controller_has_a_scale() -> None:
    with ControlPlane() as plane:
        plane.run(DisruptionController)
        template = {"metadata": {"labels": {"app": "web"}},
                    "spec": {"containers": [{"name": "main", "image": "web:1"}]}}  # fmt: skip
        spec = {"replicas": 3, "selector": {"app": "web"}, "template": template}
        owner = plane.create(
            "replicationcontrollers", make("v1", "ReplicationController", "web", spec=spec)
        )
        plane.create("pods", owned("ReplicationController", "v1", "web", uid_of(owner)))
        plane.create("poddisruptionbudgets", pdb(minAvailable="34%"))
        plane.settle()
        status = plane.objects("poddisruptionbudgets")["default/web"]["status"]
        assert (status["expectedPods"], status["desiredHealthy"]) == (3, 2)


def test_before_an_apiserver() -> None:
    """The status follows the pods."""
    with ControlPlane() as plane:
        plane.run(DisruptionController)
        owner = plane.create("replicasets", replica_set("web", replicas=3))
        plane.create("poddisruptionbudgets", pdb(maxUnavailable=1))
        for number in range(3):
            plane.create("pods", pod(f"p{number}", owner=owner, labels={"app": "web"}))
        plane.settle()
        status = plane.objects("poddisruptionbudgets")["default/web"]["status"]
        assert (status["expectedPods"], status["disruptionsAllowed"]) == (3, 0)
        plane.kubelet()
        plane.settle()
        status = plane.objects("poddisruptionbudgets")["default/web"]["status"]
        assert (status["currentHealthy"], status["disruptionsAllowed"]) == (3, 1)


def test_a_budget_notices_scaling_and_lost_labels_only_when_one_of_its_pods_changes() -> None:
    def counts() -> tuple[int, int]:
        plane.settle()
        status = plane.objects("poddisruptionbudgets")["default/web"]["status"]
        return status["expectedPods"], status["currentHealthy"]

    with ControlPlane() as plane:
        plane.run(DisruptionController)
        owner = plane.create("replicasets", replica_set("web", replicas=2))
        plane.create("poddisruptionbudgets", pdb(maxUnavailable=1))
        for name in "ab":
            plane.create("pods", pod(name, owner=owner, labels={"app": "web"}))
        plane.kubelet()
        assert counts() == (2, 2)
        plane.set("replicasets", "default/web", 5, "spec", "replicas")
        plane.set("pods", "default/a", "debug", "metadata", "labels", "app")
        assert counts() == (2, 2)
        plane.set("pods", "default/b", "a", "metadata", "labels", "tier")
        assert counts() == (5, 1)


def test_the_owner_of_a_deployment_does_not_decide_its_scale() -> None:
    with ControlPlane() as plane:
        plane.run(DisruptionController)
        owner = plane.create("deployments", deployment("operator", replicas=1))
        for resource, obj in (
            ("deployments", deployment("web", replicas=3)),
            ("replicasets", replica_set("web", replicas=2)),
            ("pods", pod("p", labels={"app": "web"})),
        ):
            references = [controller_ref(owner)]
            owner = plane.create(resource, replaced(obj, references, "metadata", "ownerReferences"))
        plane.create("poddisruptionbudgets", pdb(maxUnavailable=1))
        plane.settle()
        assert plane.objects("poddisruptionbudgets")["default/web"]["status"]["expectedPods"] == 3
