"""Tests of the pause after failures: the rules are those of upstream's tests."""

import pytest

from kactors.api.objects import Object, field, replaced
from kactors.api.times import format_time
from kactors.controllers.job.backoff import Failures, backoff_seconds, finished_at, pause_after
from kactors.controllers.job.tracking import TRACKING_FINALIZER
from tests.controllers.objects import at, pod

NOW = 100


def container(ended: float | None) -> Object:
    """Return the status of a container that runs, or has ended then."""
    if ended is None:
        return {"name": "main", "state": {"running": {}}}
    return {"name": "main", "state": {"terminated": {"finishedAt": format_time(at(ended))}}}


def ended_pod(phase: str, ended: float) -> Object:
    """Return a pod that has ended then."""
    made = replaced(pod(phase=phase), [TRACKING_FINALIZER], "metadata", "finalizers")
    return replaced(made, [container(ended)], "status", "containerStatuses")


@pytest.mark.parametrize(
    ("succeeded", "failed", "pause"),
    [
        ([], [], 0),
        ([], [100], 10),
        ([], [100, 99], 20),
        ([100], [98, 99], 0),
        ([98], [100, 96, 97, 99], 20),
        ([100], [100], 0),
        ([100], [], 0),
    ],
)
def test_failures_since_the_last_success_count(
    succeeded: list[float], failed: list[float], pause: float
) -> None:
    """Of a failure and a success at the same time the success is the later."""
    pods = [ended_pod("Succeeded", index) for index in succeeded]
    pods += [ended_pod("Failed", index) for index in failed]
    assert backoff_seconds(pods, at(NOW)) == pause


def test_failures_outlive_their_pods() -> None:
    """Each pod counts once, also if it is gone when the next one is due; a success resets all."""
    first, second = ended_pod("Failed", 98), ended_pod("Failed", 100)
    known = Failures().with_pods(None, [first]).with_pods(None, [first]).with_pods(None, [])
    assert known.pause(at(NOW)) == 8
    assert known.with_pods(None, [second]).pause(at(NOW)) == 20
    assert known.with_pods(None, [ended_pod("Succeeded", 99)]).pause(at(NOW)) == 0


def test_what_the_job_has_stopped_is_no_failure() -> None:
    """Such a pod has lost its finalizer before it ends."""
    stopped = replaced(ended_pod("Failed", 100), [], "metadata", "finalizers")
    assert backoff_seconds([stopped], at(NOW)) == 0


@pytest.mark.parametrize(
    ("failures", "later", "pause"),
    [(0, 0, 0), (1, 0, 10), (1, 1, 9), (1, 10, 0), (1, 11, 0), (3, 0, 40), (6, 0, 320),
     (7, 0, 600), (5000, 0, 600)],
)  # fmt: skip
def test_the_pause_doubles_up_to_ten_minutes(failures: int, later: float, pause: float) -> None:
    assert pause_after(failures, at(NOW), at(NOW + later)) == pause


@pytest.mark.parametrize(
    ("containers", "init", "facts", "expected"),
    [
        ([99, 100, 98], [], {}, 100),
        ([98], [100], {}, 100),  # a sidecar ends after the others
        ([None], [100], {"ready": ("False", 70)}, 100),
        ([99, None, 98], [], {"deleted": 100}, 100),
        ([None], [], {"deleted": 100, "grace": 30}, 70),
        ([None], [], {"ready": ("False", 100)}, 100),
        ([None], [], {"ready": ("True", 70), "deleted": 100}, 100),
        ([None], [], {}, 0),
    ],
)
def test_the_time_at_which_a_pod_ended(
    containers: list[float | None], init: list[float | None], facts: Object, expected: float
) -> None:
    """The surest sign counts: containers, readiness, deletion, creation."""
    sidecars = [{"name": "main", "restartPolicy": "Always"}]
    ended = replaced(pod(phase="Failed"), sidecars, "spec", "initContainers")
    status: Object = {
        "phase": "Failed",
        "containerStatuses": [container(state) for state in containers],
        "initContainerStatuses": [container(state) for state in init],
    }
    if "ready" in facts:
        value, since = facts["ready"]
        status["conditions"] = [
            {"type": "Ready", "status": value, "lastTransitionTime": format_time(at(since))}
        ]
    ended = replaced(ended, status, "status")
    if "deleted" in facts:
        ended = replaced(ended, format_time(at(facts["deleted"])), "metadata", "deletionTimestamp")
        ended = replaced(ended, facts.get("grace", 0), "metadata", "deletionGracePeriodSeconds")
    assert field(ended, "metadata", "creationTimestamp") == format_time(at(0))
    assert finished_at(ended) == at(expected)
