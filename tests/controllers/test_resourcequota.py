"""Tests of the resource quota controller."""

from typing import Any

import pytest

from kactors.api.objects import Object, replaced
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.api.times import format_time
from kactors.controllers.resourcequota import ResourceQuotaController, calculate_usage
from tests.controllers.cluster import ControlPlane, LifecycleApiServer
from tests.controllers.objects import at, make, pod


def quota(**hard: str) -> Object:
    """Return a quota; in names of arguments ``_`` stands for a dot."""
    limits = {name.replace("_", "."): amount for name, amount in hard.items()}
    return make("v1", "ResourceQuota", "q", spec={"hard": limits})


def asking(name: str, cpu: str, **more: Any) -> Object:
    """Return a pod that requests some of a processor."""
    container = {"name": "a", "image": "i", "resources": {"requests": {"cpu": cpu}}}
    return make("v1", "Pod", name, spec={"containers": [container], "nodeName": "n1"}, **more)


def used(plane: ControlPlane) -> Object:
    """Return what the quota says is used."""
    found: Object = plane.objects("resourcequotas")["default/q"]["status"]["used"]
    return found


def test_a_new_quota_is_filled_without_a_write() -> None:
    with ControlPlane() as plane:
        plane.run(ResourceQuotaController)
        plane.create("pods", asking("a", "600m"))
        plane.create("configmaps", make("v1", "ConfigMap", "c"))
        plane.create("resourcequotas", quota(pods="5", requests_cpu="2", example_com="3"))
        plane.settle()
        assert used(plane) == {"pods": "1", "requests.cpu": "600m"}
        hard = {"configmaps": "9", "count/deployments.apps": "1"}
        plane.set("resourcequotas", "default/q", hard, "spec", "hard")
        plane.settle()
        assert used(plane) == {"configmaps": "1", "count/deployments.apps": "0"}
        assert plane.objects("resourcequotas")["default/q"]["status"]["hard"] == hard


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_what_ends_or_goes_is_given_back(phase: str) -> None:
    """An ended pod still is an object."""
    with ControlPlane() as plane:
        plane.run(ResourceQuotaController)
        plane.create("pods", asking("a", "600m"))
        plane.create("pods", asking("b", "1"))
        plane.create("resourcequotas", quota(**{"pods": "5", "cpu": "2", "count/pods": "9"}))
        plane.settle()
        assert used(plane) == {"count/pods": "2", "cpu": "1600m", "pods": "2"}
        plane.update("pods", "default/a", lambda pod: replaced(pod, phase, "status", "phase"),
                     status=True)  # fmt: skip
        plane.settle()
        assert used(plane) == {"count/pods": "2", "cpu": "1", "pods": "1"}
        plane.delete("pods", "default/b", gracePeriodSeconds=0)
        plane.settle()
        assert used(plane) == {"count/pods": "1", "cpu": "0", "pods": "0"}


def test_the_controllers_own_write_does_not_delay_the_next_count() -> None:
    class DeletesEndedPodFirst(LifecycleApiServer):
        def update(self, request: ApiRequest, obj: Object) -> ApiResponse:
            if obj["status"].get("used") == {"count/pods": "1", "pods": "0"}:
                self.delete(("", "pods", "default", "a"), {"gracePeriodSeconds": 0})
            return super().update(request, obj)

    with ControlPlane(server=DeletesEndedPodFirst) as plane:
        plane.run(ResourceQuotaController)
        plane.create("pods", asking("a", "1"))
        plane.create("resourcequotas", quota(**{"pods": "5", "count/pods": "9"}))
        plane.settle()
        plane.update("pods", "default/a", lambda pod: replaced(pod, "Failed", "status", "phase"),
                     status=True)  # fmt: skip
        plane.settle(0.5)
        assert used(plane) == {"count/pods": "0", "pods": "0"}


def test_a_pod_that_cannot_end_counts_until_its_grace_period_is_over() -> None:
    """Its node is lost: without this its successor could never be created."""
    with ControlPlane() as plane:
        plane.run(ResourceQuotaController)
        plane.create("pods", asking("a", "1"))
        plane.create("resourcequotas", quota(pods="1"))
        plane.settle()
        plane.delete("pods", "default/a", gracePeriodSeconds=30)
        plane.settle(28)
        assert used(plane) == {"pods": "1"}
        plane.settle(5)
        assert used(plane) == {"pods": "0"}


@pytest.mark.slow
def test_everything_is_counted_anew_every_five_minutes() -> None:
    """What was charged for an object that was never written is given back."""
    with ControlPlane() as plane:
        plane.run(ResourceQuotaController)
        plane.create("resourcequotas", quota(configmaps="5"))
        plane.settle()
        wrong = {"hard": {"configmaps": "5"}, "used": {"configmaps": "4"}}
        plane.update("resourcequotas", "default/q", lambda obj: replaced(obj, wrong, "status"),
                     status=True)  # fmt: skip
        plane.settle(200)
        assert used(plane) == {"configmaps": "4"}
        plane.settle(110)
        assert used(plane) == {"configmaps": "0"}


def test_scopes_choose_what_is_counted() -> None:
    """Objects that have no scopes are in none."""
    pods = [asking("a", "2"), asking("b", "1")]
    pods[1] = replaced(pods[1], 60, "spec", "activeDeadlineSeconds")
    scoped = replaced(quota(cpu="9", pods="9", configmaps="9"), ["Terminating"], "spec", "scopes")
    objects = {("", "pods"): pods, ("", "configmaps"): [make("v1", "ConfigMap", "c")]}
    found = calculate_usage(scoped, objects, at(0))
    assert {name: str(amount) for name, amount in found.items()} == {
        "configmaps": "0", "cpu": "1", "pods": "1",
    }  # fmt: skip
    leaving = {"deletionTimestamp": format_time(at(5)), "deletionGracePeriodSeconds": 5}
    gone = replaced(pods[1], leaving, "metadata")
    for seconds, count in ((10, "1"), (10.5, "0")):
        found = calculate_usage(scoped, {("", "pods"): [gone]}, at(seconds))
        assert str(found["pods"]) == count


def running(*, memory: str = "1Gi", cpu: str = "100m", priority: str = "") -> Object:
    """Return a pod that runs and requests so much."""
    requests = {"cpu": cpu, "memory": memory} if cpu else {}
    container = {"name": "a", "image": "i", "resources": {"requests": requests}}
    spec = {"containers": [container], **({"priorityClassName": priority} if priority else {})}
    return make("v1", "Pod", f"{cpu}-{priority}", spec=spec, status={"phase": "Running"})


FAILED = replaced(running(), "Failed", "status", "phase")
PLAIN = [running(), running(), FAILED]
GREEDY = [running(cpu=""), running(cpu=""), FAILED]
RANKED = [running(cpu="500m", memory="50Gi", priority="high"), running(priority="low"), FAILED]


@pytest.mark.parametrize(
    ("pods", "scope", "cpu", "memory", "count"),
    [
        (PLAIN, "", "200m", "2Gi", 2),
        (PLAIN, "BestEffort", "0", "0", 0), (GREEDY, "BestEffort", "0", "0", 2),
        (PLAIN, "Exists", "0", "0", 0), (RANKED, "Exists", "600m", "51Gi", 2),
        (RANKED, "In high low", "600m", "51Gi", 2), (RANKED, "In high", "500m", "50Gi", 1),
        (RANKED, "In low", "100m", "1Gi", 1), (RANKED, "NotIn high", "100m", "1Gi", 1),
        (RANKED, "In random", "0", "0", 0), (PLAIN, "NotIn random", "200m", "2Gi", 2),
        (PLAIN, "DoesNotExist", "200m", "2Gi", 2),
    ],
)  # fmt: skip
def test_a_quota_counts_what_is_in_its_scopes(
    pods: list[Object], scope: str, cpu: str, memory: str, count: int
) -> None:
    """By quality of service or by priority class; pods that have ended count for nothing.

    Source: kubernetes pkg/controller/resourcequota/resource_quota_controller_test.go
    (TestSyncResourceQuota).
    """
    one = quota(cpu="3", memory="100Gi", pods="5")
    operator, *values = scope.split() or [""]
    if scope == "BestEffort":
        one = replaced(one, [scope], "spec", "scopes")
    elif scope:
        requirement = {"scopeName": "PriorityClass", "operator": operator, "values": values}
        one = replaced(one, [requirement], "spec", "scopeSelector", "matchExpressions")
    found = calculate_usage(one, {("", "pods"): pods}, at(0))
    assert {name: str(amount) for name, amount in found.items()} == {
        "cpu": cpu, "memory": memory, "pods": str(count),
    }  # fmt: skip


def test_new_limits_apply_at_once_although_the_usage_falls() -> None:
    with ControlPlane() as plane:
        plane.run(ResourceQuotaController)
        plane.create("resourcequotas", quota(pods="5"))
        plane.settle()
        charged = {"hard": {"pods": "5"}, "used": {"pods": "4"}}
        plane.update("resourcequotas", "default/q", lambda obj: replaced(obj, charged, "status"),
                     status=True)  # fmt: skip
        plane.set("resourcequotas", "default/q", {"pods": "9"}, "spec", "hard")
        plane.settle(0.5)
        status = plane.objects("resourcequotas")["default/q"]["status"]
        assert status == {"hard": {"pods": "9"}, "used": {"pods": "0"}}


def test_a_changed_status_has_all_amounts_in_the_notation_of_the_objects() -> None:
    status = {"hard": {"cpu": "2k", "pods": "5"}, "used": {"cpu": "1e3", "pods": "0"}}
    with ControlPlane() as plane:
        plane.create("pods", asking("a", "1k"))
        plane.create("resourcequotas", quota(**status["hard"]))
        plane.update("resourcequotas", "default/q", lambda q: q | {"status": status}, status=True)
        plane.run(ResourceQuotaController)
        plane.settle()
        assert used(plane) == {"cpu": "1k", "pods": "1"}


def test_a_smaller_pod_gives_back_only_when_its_node_changes_a_report() -> None:
    def report(cpu: str) -> None:
        status = {"containerStatuses": [{"name": "a", "resources": {"requests": {"cpu": cpu}}}]}
        plane.update("pods", "default/a", lambda pod: pod | {"status": status}, status=True)
        plane.settle()

    with ControlPlane() as plane:
        plane.run(ResourceQuotaController)
        plane.create("pods", asking("a", "3"))
        plane.create("resourcequotas", quota(cpu="5"))
        plane.settle()
        plane.set("pods", "default/a", asking("a", "1")["spec"], "spec")
        report("2")
        assert used(plane) == {"cpu": "3"}
        report("1")
        assert used(plane) == {"cpu": "1"}


def test_a_long_grace_period_does_not_delay_the_periodic_recount() -> None:
    with ControlPlane() as plane:
        plane.create("resourcequotas", quota(pods="5"))
        plane.create("pods", pod("slow", node="n1"))
        plane.delete("pods", "default/slow", gracePeriodSeconds=3600)
        plane.run(ResourceQuotaController)
        plane.settle()
        charged = {"status": {"hard": {"pods": "5"}, "used": {"pods": "2"}}}
        plane.update("resourcequotas", "default/q", lambda obj: obj | charged, status=True)
        plane.settle(310.0)
        assert plane.objects("resourcequotas")["default/q"]["status"]["used"] == {"pods": "1"}
