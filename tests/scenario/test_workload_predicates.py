"""Predicates about workloads: reasons to wait, failed rollouts, and workloads of any kind."""

from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scenario import Predicate, Ready, RolloutFailed, Undecided, Waiting
from kactors.scenario.runner.known_objects import KnownObjects


class Truth:
    """Stored objects of the namespace ``default``, by resource."""

    def __init__(self, objects: Mapping[str, list[Object]]) -> None:
        self._objects = objects

    def get(self, resource: str, namespace: str, name: str) -> Object | None:
        """Return one object."""
        found = self.in_namespace(resource, namespace)
        return next((obj for obj in found if obj["metadata"]["name"] == name), None)

    def objects(self, resource: str) -> dict[tuple[str, str], Object]:
        """Return the objects of a resource by namespace and name."""
        return {
            ("default", obj["metadata"]["name"]): obj for obj in self._objects.get(resource, [])
        }

    def in_namespace(self, resource: str, namespace: str) -> list[Object]:
        """Return all objects of a resource."""
        return self._objects.get(resource, []) if namespace == "default" else []


def missing(predicate: Predicate, **objects: list[Object]) -> str:
    """Return what a predicate misses among some objects."""
    view: Any = SimpleNamespace(known=KnownObjects(), truth=Truth(objects), records=None)
    return predicate.missing(view)


def pod(name: str, reason: str = "") -> Object:
    """Return a pod that runs, or waits for a reason."""
    state = {"waiting": {"reason": reason}} if reason else {"running": {}}
    return {"metadata": {"name": name}, "status": {"containerStatuses": [{"state": state}]}}


def rollout(reason: str) -> Object:
    """Return a Deployment with a reason for its progress."""
    condition = {"type": "Progressing", "reason": reason}
    return {"metadata": {"name": "web"}, "status": {"conditions": [condition]}}


def test_pods_that_wait_are_counted_by_their_reason() -> None:
    pods = [pod("web-1", "ImagePullBackOff"), pod("web-2"), pod("api-1", "CrashLoopBackOff")]
    assert missing(Waiting("web", "ImagePullBackOff"), pods=pods) == ""
    text = missing(Waiting("web", "CrashLoopBackOff"), pods=pods)
    assert "wait for CrashLoopBackOff instead of 1; there are pods that wait for Im" in text
    assert "0 pods" in missing(Waiting("web", "ImagePullBackOff"))


@pytest.mark.parametrize(
    ("deployments", "text"),
    [
        ([rollout("ProgressDeadlineExceeded")], ""),
        (
            [rollout("ReplicaSetUpdated")],
            "the rollout of web has not failed: it says ReplicaSetUpdated",
        ),
        ([], "there is no Deployment web with a rollout"),
    ],
)
def test_a_rollout_has_failed_when_its_deadline_has_passed(
    deployments: list[Object], text: str
) -> None:
    assert missing(RolloutFailed("web"), deployments=deployments) == text


def test_a_workload_is_found_whatever_its_kind() -> None:
    name = {"name": "db"}
    stateful = {"metadata": name, "spec": {"replicas": 2}, "status": {"readyReplicas": 2}}
    daemon = {"metadata": name, "status": {"desiredNumberScheduled": 3, "numberReady": 2}}
    assert missing(Ready("db"), statefulsets=[stateful]) == ""
    assert missing(Ready("db"), daemonsets=[daemon]) == "2 of 3 pods of db are ready"
    assert "no workload db" in missing(Ready("db"))
    assert "no StatefulSet db" in missing(Ready("db", kind="statefulsets"), daemonsets=[daemon])


@pytest.mark.parametrize("pods", [0, 1])
def test_a_daemon_set_is_undecided_until_its_controller_has_seen_its_spec(pods):
    def agent(**observed):
        status = {"desiredNumberScheduled": pods, "numberReady": pods, **observed}
        daemon_set = {"metadata": {"name": "agent", "generation": 2}, "status": status}
        return missing(Ready("agent"), daemonsets=[daemon_set])

    assert isinstance(agent(), Undecided)
    assert isinstance(agent(observedGeneration=1), Undecided)
    assert agent(observedGeneration=2) == ""


@pytest.mark.parametrize(("app", "holds"), [("web", True), ("api", False)])
@pytest.mark.parametrize(
    ("kind", "selector"),
    [
        ("Deployment", {"matchExpressions": [{"key": "app", "operator": "In", "values": ["web"]}]}),
        ("ReplicationController", {"app": "web"}),
    ],
)
def test_only_pods_that_match_the_selector_count(kind, selector, app, holds):
    resource = f"{kind.lower()}s"
    web = {"kind": kind, "metadata": {"name": "web"}, "spec": {"selector": selector}}
    ready = {
        "metadata": {"name": "one", "labels": {"app": app}},
        "spec": {"containers": [{"image": "v2"}]},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    }
    text = missing(Ready("web", kind=resource, image="v2"), pods=[ready], **{resource: [web]})
    assert (text == "") is holds
