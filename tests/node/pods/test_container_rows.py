"""Failures, back-off and remains of containers, by the rows of upstream's tests.

Source: kubernetes pkg/kubelet/kuberuntime/helpers_test.go (TestIsInitContainerFailed,
TestGetBackoffKey, TestPodSandboxByCreatedThenID), kuberuntime_gc_test.go (TestSandboxGC).

Rows about containers that run or whose state is unknown are not here: what runs has not ended, and
a state that the runtime does not know never reaches these functions. A pod that has ended keeps no
container, only logs; so there are no rows for terminated pods, nor for limits on old containers,
which a kubelet with default settings does not have.
"""

from typing import Any

import attrs
import pytest

from kactors.api.objects import deep_copy
from kactors.node.pods.backoff import backoff_key
from kactors.node.pods.containers import PodRuntime, init_container_failed, unused_sandboxes
from tests.node.objects import container, pod
from tests.node.pods.runtime_view import sandbox, start

RESOURCES = {"requests": {"cpu": "100m", "memory": "100Mi"}, "limits": {"cpu": "200m"}}


@pytest.mark.parametrize(
    ("exit_code", "reason", "failed"),
    [(1, "Error", True), (0, "OOMKilled", True), (0, "Completed", False)],
)
def test_whether_an_init_container_has_failed(exit_code: int, reason: str, failed: bool) -> None:
    ended = attrs.evolve(start("init", exit_code=exit_code), reason=reason)
    assert init_container_failed(ended) == failed


@pytest.mark.parametrize("resources", [{}, RESOURCES])
def test_another_image_or_other_resources_begin_without_a_back_off(
    resources: dict[str, Any],
) -> None:
    one = pod(containers=[container(resources=resources), container("second")])
    first, second = one["spec"]["containers"]
    key = backoff_key(one, first)

    unrelated = deep_copy(one)
    unrelated["spec"]["activeDeadlineSeconds"] = 1
    assert backoff_key(unrelated, first) == key
    more = {**resources, "requests": {**resources.get("requests", {}), "cpu": "150m"}}
    others = (second, {**first, "image": "foo/image:v2"}, {**first, "resources": more})
    assert key not in {backoff_key(one, other) for other in others}
    assert backoff_key(pod("other"), first) != key


@pytest.mark.parametrize(
    ("ready", "used", "removed"),
    [
        ([True], [], []),
        ([False], [], []),
        ([False, False], [], [0]),
        ([False, False], [0], []),
        ([False], [0], []),
        ([False, True], [], [0]),
        ([False, False], [1], [0]),
        ([True, True], [], []),
    ],
)
def test_replaced_sandboxes_go_with_their_last_container(
    ready: list[bool], used: list[int], removed: list[int]
) -> None:
    """The place in a list is the attempt; the last one is the newest."""
    sandboxes = [sandbox(attempt, ready=is_ready) for attempt, is_ready in enumerate(ready)]
    left = [
        attrs.evolve(start("main", exit_code=0), sandbox_id=f"sandbox-{number}") for number in used
    ]
    found = unused_sandboxes(sandboxes, left)
    assert [status.attempt for status in found] == removed


def test_the_newest_sandbox_has_the_highest_attempt_whatever_the_clock_says() -> None:
    later = attrs.evolve(sandbox(1), created_ns=0)
    assert PodRuntime.of([later, sandbox(0)], []).sandbox == later
