"""Other resources for a pod that runs: whether they fit, and whether containers restart for them.

The rows are those of kubernetes pkg/kubelet/allocation/allocation_manager_test.go
(`TestRetryPendingResizes`) and pkg/kubelet/kuberuntime/kuberuntime_manager_test.go
(`TestComputePodActionsForPodResize`), Apache License 2.0.
"""

import pytest

from kactors.api.objects import Object
from kactors.node.pods.resize import needs_restart, pending_resize, resize_message
from tests.node.objects import container, pod

NODE = {"cpu": "4", "memory": "4Gi"}


def asking(cpu: str, memory: str) -> Object:
    """Return a pod that requests so much."""
    return pod(containers=[container(resources={"requests": {"cpu": cpu, "memory": memory}})])


@pytest.mark.parametrize(
    ("cpu", "memory", "missing"),
    [
        ("500m", "500Mi", ""), ("1500m", "500Mi", ""), ("500m", "1500Mi", ""), ("2m", "1Gi", ""),
        ("2500m", "2500Mi", "cpu, requested: 2500, used: 2000, capacity: 4000"),
        ("500m", "2500Mi", "memory, requested: 2621440000, used: 2147483648, capacity: 4294967296"),
        ("1", "4500Mi", "memory, requested: 4718592000, used: 2147483648, capacity: 4294967296"),
        ("5", "1Gi", "cpu, requested: 5000, used: 2000, capacity: 4000"),
    ],
)  # fmt: skip
def test_what_does_not_fit_is_deferred(cpu: str, memory: str, missing: str) -> None:
    pending = pending_resize(asking(cpu, memory), [asking("1", "1Gi")] * 2, NODE)
    if not missing:
        assert pending is None
    else:
        assert pending is not None
        assert pending.reason == "Deferred"
        assert pending.message == f"Node didn't have enough resource: {missing}"


@pytest.mark.parametrize(
    ("before", "after", "restarts_for", "expected"),
    [
        ("200 200", "200 200", "cpu", False), ("100 100", "200 200", "", False),
        ("100 100", "200 200", "cpu", True), ("100 100", "200 200", "memory", True),
        ("100 100", "100 200", "cpu", False), ("100 100", "200 100", "memory", False),
        ("100 200", "100 100", "memory", True), ("100 200", "100 100", "", False),
    ],
)  # fmt: skip
@pytest.mark.parametrize("kind", ["requests", "limits"])
def test_a_container_restarts_for_the_resource_that_its_policy_names(
    kind: str, before: str, after: str, restarts_for: str, expected: bool
) -> None:
    """If that has changed; be it the request or the limit."""

    def resources(text: str) -> Object:
        cpu, memory = text.split()
        return {kind: {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}}

    policy = [
        {"resourceName": name,
         "restartPolicy": "RestartContainer" if name == restarts_for else "NotRequired"}
        for name in ("cpu", "memory")
    ]  # fmt: skip
    one = container(resources=resources(after), resizePolicy=policy)
    assert needs_restart(one, resources(before)) is expected


def test_events_show_all_that_is_asked_for() -> None:
    """As JSON, with the generation, and with the reason if there is a problem."""
    one = asking("1", "1Gi")
    one["metadata"]["generation"] = 2
    assert resize_message("Pod resize Deferred", one, "Too much.") == (
        'Pod resize Deferred: {"containers":[{"name":"main","resources":{"requests":'
        '{"cpu":"1","memory":"1Gi"}}}],"generation":2,"error":"Too much."}'
    )


def test_a_resource_that_a_pod_does_not_request_never_defers_its_resize() -> None:
    assert pending_resize(pod(), [asking("5", "1Gi")], NODE) is None
