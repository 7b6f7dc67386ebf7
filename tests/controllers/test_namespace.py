"""Tests of namespaces that are emptied."""

import pytest

from kactors.api.errors import ApiError, Conflict, MethodNotAllowed, NotFound
from kactors.api.meta import get_condition
from kactors.api.objects import Object, replaced
from kactors.api.requests import ApiRequest
from kactors.api.times import format_time
from kactors.controllers.namespace import Content, NamespaceController, conditions_of, grace_left
from kactors.controllers.serviceaccount import ServiceAccountController
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import T0, at, make, pod

TYPES = ["NamespaceDeletionDiscoveryFailure", "NamespaceDeletionGroupVersionParsingFailure",
         "NamespaceDeletionContentFailure", "NamespaceContentRemaining",
         "NamespaceFinalizersRemaining"]  # fmt: skip


def namespace(name: str, *finalizers: str) -> Object:
    """Return a namespace."""
    spec = {"finalizers": ["kubernetes", *finalizers]}
    return make("v1", "Namespace", name, namespace=None, spec=spec,
                status={"phase": "Active"})  # fmt: skip


def config_map(name: str, namespace: str = "a", *finalizers: str) -> Object:
    """Return something that a namespace holds."""
    made = make("v1", "ConfigMap", name, namespace=namespace, data={})
    made["metadata"]["finalizers"] = list(finalizers)
    return made


def test_a_namespace_goes_with_all_it_holds() -> None:
    """Five seconds later; everything in it is deleted, and others keep theirs."""
    with ControlPlane() as plane:
        plane.run(NamespaceController, ServiceAccountController)
        for name in ("a", "b"):
            plane.create("namespaces", namespace(name))
            plane.create("configmaps", config_map("x", name))
        plane.settle()
        assert plane.names("serviceaccounts", "a") == ["default"]
        plane.delete("namespaces", "a")
        plane.settle(4.0)
        assert plane.names("configmaps", "a") == ["x"]
        plane.settle(2.0)
        assert list(plane.objects("namespaces")) == ["b"]
        assert list(plane.objects("configmaps")) == ["b/x"]
        assert list(plane.objects("serviceaccounts")) == ["b/default"]


def test_only_its_own_finalizer_is_removed() -> None:
    """A namespace with another one stays, empty; upstream's ``TestFinalizeNamespaceFunc``."""
    with ControlPlane() as plane:
        plane.run(NamespaceController)
        plane.create("namespaces", namespace("a", "other"))
        plane.create("configmaps", config_map("x"))
        plane.delete("namespaces", "a")
        plane.settle(6.0)
        assert plane.names("configmaps", "a") == []
        assert plane.objects("namespaces")["a"]["spec"]["finalizers"] == ["other"]


def test_pods_go_before_anything_else() -> None:
    """While one is there, a config map stays; the next look is after half of the estimate."""
    with ControlPlane() as plane:
        plane.run(NamespaceController)
        plane.create("namespaces", namespace("a"))
        plane.create("configmaps", config_map("x"))
        running = pod("p", namespace="a", node="n1", spec={"terminationGracePeriodSeconds": 20})
        plane.create("pods", running)
        plane.delete("namespaces", "a")
        plane.settle(6.0)
        found = plane.objects("namespaces")["a"]
        assert found["status"]["phase"] == "Terminating"
        remaining = get_condition(found, "NamespaceContentRemaining") or {}
        assert (
            remaining["message"] == "Some resources are remaining: pods. has 1 resource instances"
        )
        plane.kubelet()
        plane.settle(2.0)
        assert (plane.names("pods", "a"), plane.names("configmaps", "a")) == ([], ["x"])
        plane.settle(10.0)
        assert plane.objects("namespaces") == {}


def test_what_cannot_be_deleted_at_once_is_deleted_one_by_one() -> None:
    """A kind whose definition is gone meanwhile holds up nothing, and a conflict passes.

    Upstream's ``TestDeleteEncounters404``, ``TestRetryOnConflictError``.
    """
    with ControlPlane() as plane:
        plane.run(NamespaceController)
        plane.create("namespaces", namespace("a"))
        for name in ("x", "y"):
            plane.create("configmaps", config_map(name))
        conflicts = [Conflict("namespaces", "a")] * 2

        def trouble(request: ApiRequest) -> ApiError | None:
            if request.verb == "deletecollection" and request.resource == "configmaps":
                return MethodNotAllowed("configmaps", "deletecollection")
            if request.resource == "jobs" and request.namespace == "a":
                return NotFound("jobs", "")
            if request.subresource in {"status", "finalize"} and conflicts:
                return conflicts.pop()
            return None

        (server,) = plane.servers.values()
        server.before = trouble
        plane.delete("namespaces", "a")
        plane.settle(7.0)
        assert not conflicts
        assert plane.objects("configmaps") == plane.objects("namespaces") == {}


def test_a_group_that_cannot_be_asked_holds_up_the_namespace() -> None:
    """What its server has is unknown; the rest is deleted."""
    with ControlPlane() as plane:
        plane.run(NamespaceController)
        spec = {"group": "metrics.k8s.io", "version": "v1beta1", "service": {"name": "metrics"}}
        service = make("apiregistration.k8s.io/v1", "APIService", "v1beta1.metrics.k8s.io",
                       namespace=None, spec=spec)  # fmt: skip
        plane.create("apiservices", service)
        plane.create("namespaces", namespace("a"))
        plane.create("configmaps", config_map("x"))
        plane.delete("namespaces", "a")
        plane.settle(30.0)
        assert plane.names("configmaps", "a") == []
        problem = get_condition(plane.objects("namespaces")["a"], TYPES[0]) or {}
        assert problem["reason"] == "DiscoveryFailed"
        assert problem["message"].startswith("Discovery failed for some groups, 1 failing: ")
        conditions = [{"type": "Available", "status": "True"}]
        plane.update(
            "apiservices",
            "v1beta1.metrics.k8s.io",
            lambda it: replaced(it, conditions, "status", "conditions"),
            status=True,
        )
        plane.settle(60.0)
        assert plane.objects("namespaces") == {}


@pytest.mark.parametrize(
    ("pods", "seconds_ago", "left"),
    [
        ([], 0, 0),
        ([("Running", 30), ("Pending", 45)], 0, 45),
        ([("Running", 30), ("Succeeded", 100), ("Failed", 100)], 10, 30),
        ([("Running", 30)], 30, 0),
    ],
)
def test_pods_have_their_grace_period(
    pods: list[tuple[str, int]], seconds_ago: int, left: int
) -> None:
    """The longest of those that have not ended; nothing once it is over."""
    found = [
        pod(phase=phase, spec={"terminationGracePeriodSeconds": grace}) for phase, grace in pods
    ]
    assert grace_left(found, T0, at(seconds_ago)) == left


ROWS = [
    (Content({}, {}), {}),
    (Content({"pods.": 2, "secrets.": 0}, {}, ["refused", "and gone"]),
     {"NamespaceDeletionContentFailure":
      "Failed to delete all resource types, 2 remaining: and gone, refused",
      "NamespaceContentRemaining": "Some resources are remaining: pods. has 2 resource instances"}),
    (Content({"jobs.batch": 1, "deployments.apps": 5}, {"keep": 6, "hold": 5}),
     {"NamespaceContentRemaining": "Some resources are remaining: deployments.apps has 5 resource "
      "instances, jobs.batch has 1 resource instances",
      "NamespaceFinalizersRemaining": "Some content in the namespace has finalizers remaining: "
      "hold in 5 resource instances, keep in 6 resource instances"}),
    (Content({}, {}, undiscovered=["a/v1: down", "b/v1: down"]),
     {"NamespaceDeletionDiscoveryFailure": "Discovery failed for some groups, 2 failing: unable to "
      "retrieve the complete list of server APIs: a/v1: down, b/v1: down"}),
]  # fmt: skip


@pytest.mark.parametrize(("content", "problems"), ROWS)
def test_conditions_name_what_is_left(content: Content, problems: dict[str, str]) -> None:
    """There are five of them in a fixed order; those without a problem are false."""
    found = conditions_of(namespace("a"), content, T0)
    assert [condition["type"] for condition in found] == TYPES
    assert {
        condition["type"]: condition["message"]
        for condition in found
        if condition["status"] == "True"
    } == problems
    assert content.gone == (not problems)


def test_a_condition_changes_in_its_place() -> None:
    """Its message is always the latest; its time is that of the last change of its status."""
    found = namespace("a")
    for seconds, count in ((0, 2), (5, 1), (9, 0)):
        conditions = conditions_of(found, Content({"pods.": count}, {}), at(seconds))
        found = replaced(found, conditions, "status", "conditions")
        assert [condition["type"] for condition in conditions] == TYPES
        remaining = get_condition(found, "NamespaceContentRemaining") or {}
        assert remaining["lastTransitionTime"] == format_time(at(9 if seconds == 9 else 0))
        assert (f"has {count} " in remaining["message"]) == (count > 0)


def test_default_accounts_come_back() -> None:
    """A default account that is deleted is created again."""
    with ControlPlane() as plane:
        plane.run(ServiceAccountController)
        plane.create("namespaces", namespace("a"))
        plane.settle()
        plane.delete("serviceaccounts", "a/default")
        plane.settle()
        assert plane.names("serviceaccounts", "a") == ["default"]
