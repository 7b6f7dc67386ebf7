"""The status of a pod from what was said before and what the runtime has: upstream's rows.

Source: kubernetes pkg/kubelet/kubelet_pods_test.go (Test_generateAPIPodStatus),
pkg/kubelet/status/status_manager_test.go (TestStatusNormalizationEnforcesMaxBytes,
TestTerminatePod_EnsurePodPhaseIsTerminal, TestPodResizeConditions).

Two kinds of rows differ. Only pods with resources of their own repeat them in their status, where
upstream has the sum over all containers, too. And a pod that is over is reported once, in the form
that upstream gives it in a second step: what waited was lost.
"""

from typing import Any

import attrs
import pytest

from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.node.pods.containers import PodRuntime
from kactors.node.pods.resize import POD, add_allocation
from kactors.node.pods.status import generate_pod_status
from tests.node.objects import EPOCH_NS, container, pod
from tests.node.pods.runtime_view import sandbox, start

TIME = "2024-01-01T00:00:00Z"
STATES: dict[str, Object] = {
    "R": {"running": {"startedAt": TIME}},
    "S": {"terminated": {"exitCode": 0, "reason": "Completed"}},
    "W": {"waiting": {}},
}


def told(phase: str, letters: str, **more: Any) -> Object:
    """Return an earlier status of a pod with the containers a and b."""
    statuses = [
        {"name": name, "state": STATES[letter]} for name, letter in zip("ab", letters, strict=True)
    ]
    return {"phase": phase, "containerStatuses": statuses, **more}


def said(old: Object, runs: str = "", *, policy: str = "Always", **more: Any) -> Object:
    """Return the new status of the pod, of which these containers run."""
    metadata: Object = {"deletionTimestamp": TIME} if more.pop("deleted", False) else {}
    one = pod(containers=[container("a"), container("b")], restartPolicy=policy, metadata=metadata)
    runtime = PodRuntime.of([sandbox()], [start(run) for run in runs])
    return generate_pod_status(
        one, runtime, {}, old=old, now_ns=EPOCH_NS, host_ip="1.2.3.4", **more
    )


@pytest.mark.parametrize(
    ("old", "more", "phase", "restarts"),
    [
        (told("Running", "RR"), {"deleted": True, "over": True}, "Failed", 0),
        (told("Running", "RR"), {"deleted": True}, "Running", 0),
        (told("Running", "RR"), {}, "Running", 1),
        (told("Succeeded", "RR"), {}, "Succeeded", 1),
        (told("Succeeded", "SS"), {"policy": "Never"}, "Succeeded", 0),
        (told("Running", "WW"), {}, "Pending", 0),
    ],
)
def test_the_phase_of_a_pod_whose_containers_are_gone(
    old: Object, more: Object, phase: str, restarts: int
) -> None:
    """What had ended stays so; what ran is started again, unless the pod goes."""
    found = said(old, **more)
    assert found["phase"] == phase
    assert [status["restartCount"] for status in found["containerStatuses"]] == [restarts] * 2
    reason = {"Succeeded": "PodCompleted", "Failed": "PodFailed"}.get(phase)
    if reason:
        assert (get_condition({"status": found}, "Ready") or {})["reason"] == reason


@pytest.mark.parametrize(
    ("old", "runs", "expected"),
    [
        (told("Pending", "WR", reason="Test", message="test"), "b", ("Pending", "Test", "test")),
        (told("Pending", "RR", reason="Test", message="test"), "ab", ("Running", None, None)),
        (told("Succeeded", "RR", reason="Test", message="test"), "", ("Succeeded", "Test", "test")),
    ],
)
def test_a_reason_belongs_to_its_phase(old: Object, runs: str, expected: tuple[Any, ...]) -> None:
    found = said(old, runs)
    assert tuple(found.get(name) for name in ("phase", "reason", "message")) == expected


@pytest.mark.parametrize("phase", ["Pending", "Running", "Succeeded", "Failed", "Unknown", "Other"])
def test_a_pod_that_is_over_has_ended_in_one_way_or_the_other(phase: str) -> None:
    found = said(told(phase, "WW"), over=True)
    assert found["phase"] == ("Succeeded" if phase == "Succeeded" else "Failed")


def test_the_messages_of_many_containers_are_shortened() -> None:
    names = [f"c{number}" for number in range(48)]
    one = pod(containers=[container(name) for name in names], restartPolicy="Never")
    long = [attrs.evolve(start(name, exit_code=1), message="é" * 200) for name in names]
    runtime = PodRuntime.of([sandbox()], long)
    found = generate_pod_status(one, runtime, {}, old={}, now_ns=EPOCH_NS, host_ip="1.2.3.4")
    messages = [status["state"]["terminated"]["message"] for status in found["containerStatuses"]]
    assert set(messages) == {"é" * 128}


GOING, WAITS = ("PodResizeInProgress", None), ("PodResizePending", "Deferred")


@pytest.mark.parametrize(
    "expected", [[], [GOING], [WAITS], [WAITS, GOING], [("PodResizeInProgress", "Error")]]
)
def test_a_resize_may_wait_while_another_is_going_on(expected: list[tuple[str, Any]]) -> None:
    new: Object = {"conditions": [{"type": "PodResizePending", "status": "True"}]}
    reports = {kind: {"reason": reason} if reason else {} for kind, reason in expected}
    add_allocation(new, {"main": {}}, {"main": {}}, reports, {}, TIME)
    assert [
        (condition["type"], condition.get("reason")) for condition in new["conditions"]
    ] == expected


def test_a_pod_shows_its_own_resources() -> None:
    own = {"requests": {"cpu": "300m", "memory": "300Mi"}}
    new: Object = {"conditions": [], "containerStatuses": [{"name": "a", "containerID": "x://a"}]}
    add_allocation(new, {POD: own, "a": {}}, {POD: own}, {}, {}, TIME)
    assert (new["resources"], new["allocatedResources"]) == (own, own["requests"])
    assert new["containerStatuses"][0]["resources"] == {}
