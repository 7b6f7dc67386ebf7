"""A pod's status in the API after a kubelet has written its own: upstream's rows.

Source: kubernetes pkg/kubelet/status/status_manager_test.go (TestMergePodStatus). A status is made
of containers here, so a row in which a pod "fails" has a reason to: its eviction. Not here are the
rows in which a kubelet changes the conditions of others, which this one never writes.
"""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.api.patch.strategic import apply_strategic_patch
from kactors.node.pods.status import PodFailure, generate_pod_status
from kactors.node.status_manager import said_of
from tests.node.objects import EPOCH_NS, pod
from tests.node.pods.runtime_view import start, view

EVICTED = PodFailure("Evicted", "Was Evicted", disruption=True)
API = ("DisruptionTarget", "True", "EvictionByEvictionAPI")
KUBELET = ("DisruptionTarget", "True", "TerminationByKubelet")
FEATURE = ("example.com/feature", "True", "")


def merged(more: list[tuple[str, str, str]], runs: bool, failure: PodFailure | None) -> Object:
    """Return the status in the API after that of a pod that was running."""
    names = ("type", "status", "reason")
    conditions = [("Ready", "True", ""), ("PodScheduled", "True", ""), *more]
    old: Object = {
        "phase": "Running",
        "reason": "Unknown",
        "message": "Message",
        "conditions": [dict(zip(names, condition, strict=True)) for condition in conditions],
    }
    runtime = view(start("main", exit_code=None if runs else 137))
    given: Any = {"old": old, "now_ns": EPOCH_NS, "host_ip": "1.2.3.4", "failure": failure}
    status = generate_pod_status(pod(), runtime, {}, **given)
    patch = {"status": said_of(old, status)}
    found: Object = apply_strategic_patch({"status": old}, patch, "core.v1.Pod")
    return found["status"]


@pytest.mark.parametrize(
    ("more", "runs", "failure", "phase", "reason", "ready", "disruption"),
    [
        ([], True, None, "Running", "Unknown", "", None),
        ([], False, EVICTED, "Failed", "Evicted", "PodFailed", KUBELET),
        ([], True, EVICTED, "Running", "Unknown", None, None),
        ([KUBELET], True, None, "Running", "Unknown", "", KUBELET),
        ([API], False, EVICTED, "Failed", "Evicted", "PodFailed", KUBELET),
        ([API], True, EVICTED, "Running", "Unknown", None, API),
        ([FEATURE], True, None, "Running", "Unknown", "", None),
        ([FEATURE], False, EVICTED, "Failed", "Evicted", "PodFailed", KUBELET),
    ],
)
def test_what_a_kubelet_says_is_merged(
    more: list[tuple[str, str, str]],
    runs: bool,
    failure: PodFailure | None,
    phase: str,
    reason: str,
    ready: str | None,
    disruption: tuple[str, str, str] | None,
) -> None:
    """A pod fails when its containers have ended, and only then says that its node ended it."""
    status = merged(more, runs, failure)

    assert (status["phase"], status.get("reason", "")) == (phase, reason)
    found = {condition["type"]: condition for condition in status["conditions"]}
    assert found["PodScheduled"]["status"] == "True"
    if ready is not None:
        assert (
            found["Ready"].get("reason", "") == found["ContainersReady"].get("reason", "") == ready
        )
    said = found.get("DisruptionTarget")
    assert (said and (said["type"], said["status"], said["reason"])) == disruption
    assert ("example.com/feature" in found) == (FEATURE in more)
