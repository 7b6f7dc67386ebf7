"""Requests of kubectl as steps of a scenario."""

import json
from typing import Any

import attrs
import pytest

from kactors.play.requests_done import AnsweredRequest, steps_of
from kactors.scenario import (
    Apply,
    Cordon,
    Delete,
    Drain,
    Patch,
    Scale,
    Scenario,
    Uncordon,
)
from kactors.transport.http.messages import Request

APPS = "/apis/apps/v1/namespaces/default/deployments"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
POD: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "a", "uid": "1", "resourceVersion": "7"},
    "spec": {"containers": []},
    "status": {"phase": "Running"},
}


def done(
    method: str, path: str, body: Any = None, kind: str = "", node: str = ""
) -> AnsweredRequest:
    data = b"" if body is None else json.dumps(body).encode()
    headers = ((b"content-type", kind.encode() or b"application/json"),)
    return AnsweredRequest(5.0, Request(method, path, headers, data), 200, node)


@pytest.mark.parametrize(
    ("request_", "step"),
    [
        (
            done("PATCH", f"{APPS}/web/scale", {"spec": {"replicas": 5}}, MERGE),
            Scale("web", replicas=5, at_s=5.0),
        ),
        (
            done("PATCH", "/api/v1/nodes/n1", {"spec": {"unschedulable": True}}, STRATEGIC),
            Cordon("n1", at_s=5.0),
        ),
        (
            done("PATCH", "/api/v1/nodes/n1", {"spec": {"unschedulable": None}}, STRATEGIC),
            Uncordon("n1", at_s=5.0),
        ),
        (
            done("PATCH", f"{APPS}/web", {"spec": {"paused": True}}, MERGE),
            Patch("web", patch={"spec": {"paused": True}}, content_type=MERGE, at_s=5.0),
        ),
        (
            done("DELETE", f"{APPS}/web?x=1", {"propagationPolicy": "Orphan"}),
            Delete("web", propagation="Orphan", at_s=5.0),
        ),
        (
            done("DELETE", "/apis/batch.volcano.sh/v1/namespaces/default/jobs/a"),
            Delete("a", kind="jobs.batch.volcano.sh", at_s=5.0),
        ),
        (
            done("POST", "/api/v1/namespaces/shop/pods", POD),
            Apply(
                {
                    "apiVersion": "v1",
                    "kind": "Pod",
                    "metadata": {"name": "a", "namespace": "shop"},
                    "spec": {"containers": []},
                },
                at_s=5.0,
            ),
        ),
    ],
)
def test_a_write_is_a_step(request_: AnsweredRequest, step: object) -> None:
    assert steps_of([request_]) == ([step], [])


def test_a_rollout_that_is_undone_is_a_json_patch() -> None:
    """Which scenarios take as any other step."""
    kind = "application/json-patch+json"
    undo = [{"op": "replace", "path": "/spec/template", "value": {}}]

    steps, _ = steps_of([done("PATCH", f"{APPS}/web", undo, kind)])

    assert steps == [Patch("web", patch=undo, content_type=kind, at_s=5.0)]
    assert Scenario(name="undone", script=steps).script == tuple(steps)


def test_evictions_after_a_cordon_are_a_drain() -> None:
    """Names of pods mean nothing in another run."""
    evictions = [
        done("POST", f"/api/v1/namespaces/default/pods/{name}/eviction", {}, node="n1")
        for name in "ab"
    ]
    cordon = done("PATCH", "/api/v1/nodes/n1", {"spec": {"unschedulable": True}}, STRATEGIC)

    assert steps_of([cordon, *evictions]) == ([Drain("n1", at_s=5.0)], [])


def test_signs_of_life_are_left_out_and_what_no_step_does_is_told() -> None:
    lease = done("PUT", "/apis/coordination.k8s.io/v1/namespaces/x/leases/a", {})
    many = done("DELETE", "/api/v1/namespaces/default/pods")

    assert steps_of([lease, many]) == ([], ["5.0 s: DELETE /api/v1/namespaces/default/pods"])


def test_an_earlier_cordon_and_a_second_drain_are_kept() -> None:
    eviction = done("POST", "/api/v1/namespaces/default/pods/a/eviction", {}, node="n1")
    cordon, uncordon = (
        done("PATCH", "/api/v1/nodes/n1", {"spec": {"unschedulable": value}}, STRATEGIC)
        for value in (True, None)
    )
    requests = {5: cordon, 60: eviction, 70: uncordon, 80: cordon, 80.5: eviction}

    steps, _ = steps_of(attrs.evolve(request, at_s=at_s) for at_s, request in requests.items())

    assert steps == [
        Cordon("n1", at_s=5),
        Drain("n1", at_s=60),
        Uncordon("n1", at_s=70),
        Drain("n1", at_s=80.5),
    ]
