"""Changes that go through a subresource of their own, and the status of Jobs."""

from typing import Any

import pytest

from kactors.api.errors import Invalid
from kactors.api.objects import Object, deep_copy
from kactors.api.registry import REGISTRY
from kactors.api.rest import before_update
from tests.api.kinds.objects import changed, created

NOW = "2020-01-01T00:00:00Z"


def updated(old: Object, subresource: str, *changes: tuple[str, Any]) -> Object:
    """Return what an update through a subresource makes of an object.

    Raises:
        Invalid: it is refused.
    """
    new = changed(old, *changes)
    resource = REGISTRY.of_object(old)
    if subresource == "status":
        before_update(resource, new, old, status=True, now=NOW)
    else:
        before_update(resource, new, old, subresource=subresource, now=NOW)
    return new


def running() -> Object:
    """Return a pod that asks for a CPU."""
    return created("Pod", ("spec.containers.0.resources", {"requests": {"cpu": "1"}}))


def test_resizing_changes_resources_alone() -> None:
    """The rest of what was sent is as if it had not been; the generation counts."""
    old = running()
    kept = deep_copy(old)
    new = updated(old, "resize", ("spec.containers.0.resources.requests.cpu", "2"),
                  ("spec.containers.0.image", "other"))  # fmt: skip
    assert new == changed(old, ("spec.containers.0.resources.requests.cpu", "2"),
                          ("metadata.generation", 2))  # fmt: skip
    assert old == kept


@pytest.mark.parametrize(
    ("path", "value", "message"),
    [
        ("limits", {"cpu": "1", "memory": "1Gi"}, "Pod QOS Class may not change"),
        ("requests", {"cpu": "1", "ephemeral-storage": "1Gi"}, "only cpu and memory resources"),
        ("limits", {"cpu": "500m"}, "must be less than or equal to cpu limit of 500m"),
    ],
)
def test_what_no_resize_may_do(path: str, value: Object, message: str) -> None:
    """The class of service stays, and so do resources other than CPU and memory."""
    changes = [(f"spec.containers.0.resources.{path}", value)]
    if "QOS" in message:
        changes.append(("spec.containers.0.resources.requests", value))
    with pytest.raises(Invalid, match=message):
        updated(running(), "resize", *changes)


DEBUGGER = {"name": "debugger", "image": "sh", "imagePullPolicy": "Always",
            "terminationMessagePolicy": "File"}  # fmt: skip


def test_ephemeral_containers_are_added_and_stay() -> None:
    pod = updated(created("Pod"), "ephemeralcontainers", ("spec.ephemeralContainers", [DEBUGGER]))
    assert pod["spec"]["ephemeralContainers"] == [DEBUGGER]
    for containers, message in (
        ([], 'existing ephemeral containers "debugger" may not be removed'),
        ([{**DEBUGGER, "image": "x"}], 'containers "debugger" may not be changed'),
        ([DEBUGGER, {**DEBUGGER, "name": "c"}], r"spec.ephemeralContainers\[1\].name: Duplicate"),
        ([DEBUGGER, {"name": "b", "image": "i", "ports": [{"containerPort": 1}]}], "cannot be set"),
        ([DEBUGGER, {"name": "b", "image": "i", "targetContainerName": "z"}], "Not found"),
    ):
        with pytest.raises(Invalid, match=message):
            updated(pod, "ephemeralcontainers", ("spec.ephemeralContainers", containers))


def condition(kind: str) -> Object:
    """Return a condition that is true."""
    return {"type": kind, "status": "True"}


def test_a_job_ends_in_order_and_once() -> None:
    """Its status says first that the outcome is certain, then that it has ended, and when."""
    job = created("Job")
    done = ("status", {"conditions": [condition("Complete")]})
    with pytest.raises(Invalid, match="completionTime is required for Complete jobs") as caught:
        updated(job, "status", done)
    assert "without the SuccessCriteriaMet=true condition" in str(caught.value)
    job = updated(job, "status", ("status", {"startTime": NOW, "active": 1}))
    both = [condition("SuccessCriteriaMet"), condition("Complete")]
    complete = {"startTime": NOW, "completionTime": NOW, "succeeded": 1, "conditions": both}
    job = updated(job, "status", ("status", complete))
    for status, message in (
        ({**complete, "conditions": []}, "cannot disable the terminal Complete=True condition"),
        ({**complete, "conditions": [*both, condition("Failed")]}, "Complete=True and Failed=true"),
        ({**complete, "startTime": "2020-01-02T00:00:00Z"}, "field is immutable for unsuspended"),
        ({**complete, "active": -1}, "must be greater than or equal to 0"),
    ):
        with pytest.raises(Invalid, match=message):
            updated(job, "status", ("status", status))


def test_a_job_begins_anew_when_it_is_resumed() -> None:
    suspended = {"startTime": NOW, "conditions": [condition("Suspended")]}
    job = updated(created("Job"), "status", ("status", suspended))
    later = {"startTime": "2030-01-02T00:00:00Z"}
    with pytest.raises(Invalid, match="field is immutable for unsuspended job once set"):
        updated(job, "status", ("status", {**suspended, **later}))
    resumed = [{"type": "Suspended", "status": "False"}]
    job = updated(job, "status", ("status", {**later, "conditions": resumed}))
    assert job["status"]["startTime"] == later["startTime"]


def test_a_signing_request_is_approved_or_denied() -> None:
    request = created("CertificateSigningRequest")
    change = ("status", {"conditions": [condition("Approved")], "certificate": "eA=="})
    approved = updated(request, "approval", change)
    assert approved["status"] == {
        "conditions": [{**condition("Approved"), "lastUpdateTime": NOW, "lastTransitionTime": NOW}]
    }
    both = [condition("Approved"), condition("Denied")]
    with pytest.raises(Invalid, match="at most one of"):
        updated(approved, "approval", ("status.conditions", both))
    with pytest.raises(Invalid, match='may not remove a condition of type "Approved"'):
        updated(approved, "approval", ("status.conditions", []))
    with pytest.raises(Invalid, match="must contain at least one CERTIFICATE PEM block"):
        updated(approved, "status", ("status.certificate", "eA=="))


def test_volumes_note_when_their_phase_changed() -> None:
    """An update that leaves the phase leaves the time."""
    volume = created("PersistentVolume")
    bound = updated(volume, "status", ("status.phase", "Bound"))
    assert bound["status"]["lastPhaseTransitionTime"] == NOW
    again = changed(bound, ("status.message", "m"))
    before_update(REGISTRY.of_object(bound), again, bound, status=True, now="later")
    assert again["status"]["lastPhaseTransitionTime"] == NOW


def test_only_an_approval_changes_the_decision_on_a_signing_request() -> None:
    request = created("CertificateSigningRequest")
    assert updated(request, "approval")["status"] == {}
    approved = updated(request, "approval", ("status", {"conditions": [condition("Approved")]}))
    change = ("status.conditions.0.lastTransitionTime", "2001-01-01T00:00:00Z")
    assert updated(approved, "status", change, ("status.conditions.0.reason", "x")) == approved
    assert updated(approved, "approval", change) == changed(approved, change)


def test_a_restored_daemon_set_keeps_its_template_generation() -> None:
    annotations = {"deprecated.daemonset.template.generation": "5"}
    restored = created("DaemonSet", ("metadata.annotations", dict(annotations)))
    new = updated(restored, "status", ("metadata.annotations", {}))
    assert new["metadata"]["annotations"] == annotations
