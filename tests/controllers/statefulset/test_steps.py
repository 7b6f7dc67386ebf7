"""The next step of a StatefulSet: the rows of upstream's own tests, one pass each.

A letter stands for a pod, by ordinal: r ready, y ready since a moment, u unready, p pending,
t being deleted, f failed, s succeeded, - missing. Capitals are of the newest revision.

Source: kubernetes pkg/controller/statefulset/stateful_set_control_test.go.
"""

from typing import Any, Final

import pytest

from kactors.api.features import MINOR
from kactors.api.meta import labels_of
from kactors.api.objects import Object, replaced
from kactors.controllers.history import HASH_LABEL, new_revision
from kactors.controllers.statefulset.decisions import Plan, plan
from kactors.controllers.statefulset.identity import new_pod, ordinal_of
from tests.controllers.objects import T0, at, pod
from tests.controllers.statefulset.test_decisions import stateful_set

PHASES: Final = {"p": "Pending", "f": "Failed", "s": "Succeeded"}
NOW: Final = 100.0


def look(
    pods: str,
    *,
    parallel: bool = False,
    update: Object | None = None,
    minor: int = MINOR,
    **spec: Any,
) -> Plan:
    """Return the next step of a set that has these pods."""
    spec.setdefault("replicas", len(pods))
    strategy: Object = {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}
    if update is not None:
        strategy = {"type": "RollingUpdate", "rollingUpdate": update}
    spec.setdefault("updateStrategy", strategy)
    policy = "Parallel" if parallel else "OrderedReady"
    wanted = stateful_set(image="web:2", podManagementPolicy=policy, **spec)
    before = new_revision(stateful_set(image="web:1"), 1)
    newest = new_revision(wanted, 2)
    made = []
    for ordinal, letter in enumerate(pods):
        if letter == "-":
            continue
        state = letter.lower()
        ready_at = NOW - 1 if state == "y" else 0.0
        phase = PHASES.get(state, "Running")
        status = pod(phase=phase, ready=state in "ryt", ready_at=ready_at)["status"]
        one = new_pod(wanted, before if letter == state else newest, ordinal)
        one = {**one, "status": status}
        if state == "t":
            one = replaced(one, "2023-11-14T22:13:20Z", "metadata", "deletionTimestamp")
        made.append(one)
    return plan(wanted, before, newest, made, at(NOW), minor)


def actions(pods: str, **more: Any) -> str:
    """Return the ordinals of the pods that are created and deleted next."""
    step = look(pods, **more)
    created = [f"+{ordinal}" for ordinal, _ in step.create]
    deleted = [f"-{ordinal_of(stateful_set(), pod)}" for pod in step.delete]
    return " ".join([*created, *deleted])


@pytest.mark.parametrize(
    ("pods", "replicas", "expected"),
    [
        ("---", 3, "+0"), ("R--", 3, "+1"), ("U--", 3, ""), ("P--", 3, ""), ("T--", 3, ""),
        ("R-R", 3, "+1"), ("FRR", 3, "-0"), ("SRR", 3, "-0"), ("RFU", 3, "-1"), ("UFR", 3, ""),
        ("TRR", 3, ""), ("YRR", 3, ""), ("RRR", 3, ""),
        ("RRRR", 3, "-3"), ("RRRRR", 3, "-4"), ("RRRRT", 3, ""), ("RRRRU", 3, "-4"),
        ("RRRUR", 3, "-4"), ("RRRUU", 3, ""), ("RRRUT", 3, ""), ("RURR", 3, ""), ("R-RR", 3, "+1"),
        ("RRRF", 3, "-3"), ("RRR", 0, "-2"), ("U", 0, "-0"), ("T", 0, ""),
    ],
)  # fmt: skip
def test_in_order_one_pod_at_a_time(pods: str, replicas: int, expected: str) -> None:
    """Each waits until those below are available; surplus pods go from the highest.

    Of surplus pods that are not available the lowest may go first.
    """
    assert actions(pods, replicas=replicas, minReadySeconds=5) == expected


@pytest.mark.parametrize(
    ("pods", "replicas", "expected"),
    [
        ("---", 3, "+0 +1 +2"), ("U--", 3, "+1 +2"), ("FR-", 3, "+2 -0"), ("TRR", 3, ""),
        ("RRRRR", 2, "-4 -3 -2"), ("RRRUT", 2, "-3 -2"), ("-RRR", 3, "+0 -3"),
        ("RRR", 0, "-2 -1 -0"),
    ],
)  # fmt: skip
def test_in_parallel_all_at_once(pods: str, replicas: int, expected: str) -> None:
    assert actions(pods, replicas=replicas, parallel=True) == expected


@pytest.mark.parametrize(
    ("pods", "partition", "expected"),
    [
        ("rrr", 0, "-2"), ("rrR", 0, "-1"), ("rRR", 0, "-0"), ("RRR", 0, ""), ("rrU", 0, ""),
        ("rrT", 0, ""), ("rrY", 0, ""), ("rr-", 0, "+2"), ("rru", 0, ""), ("urr", 0, ""),
        ("rrr", 2, "-2"), ("rrR", 2, ""), ("rrR", 1, "-1"), ("rrr", 3, ""), ("rrr", 9, ""),
    ],
)  # fmt: skip
def test_an_update_in_order(pods: str, partition: int, expected: str) -> None:
    """From the highest to the partition; one pod that is not available holds it up."""
    assert actions(pods, update={"partition": partition}, minReadySeconds=5) == expected


@pytest.mark.parametrize(
    ("pods", "replicas", "expected"),
    [
        ("rrr", 3, "-2"), ("rru", 3, "-2"), ("urr", 3, "-2"), ("rrU", 3, ""), ("rrt", 3, ""),
        ("rr-", 3, "+2"), ("r-r", 3, "+1 -2"), ("rrrr", 3, "-3 -2"), ("rrf", 3, "-2"),
    ],
)  # fmt: skip
def test_an_update_in_parallel_goes_one_by_one_too(pods: str, replicas: int, expected: str) -> None:
    """In 1.36, which has no `maxUnavailable`."""
    assert actions(pods, replicas=replicas, parallel=True, minor=36) == expected


@pytest.mark.parametrize(
    ("pods", "partition", "most", "expected"),
    [
        ("u", 0, 1, "-0"), ("rru", 0, 1, "-2"), ("rrruu", 0, 2, "-4 -3"), ("rrt", 0, 1, ""),
        ("rrrut", 0, 3, "-3 -2"), ("rrrtu", 0, 3, "-4 -2"), ("rry", 0, 1, "-2"),
        ("rrrru", 2, 1, "-4"), ("rrurr", 2, 1, "-2"), ("rurrr", 2, 1, ""),
        ("rrruu", 3, 2, "-4 -3"), ("rurru", 3, 2, "-4"), ("uurr", 0, 2, "-1 -0"),
        ("uurrr", 0, 3, "-1 -0 -4"), ("rrrrr", 0, 2, "-4 -3"), ("rrrRU", 0, 2, "-2"),
        ("rrrUU", 0, 2, ""), ("rrrr-", 0, 2, "+4 -3"),
    ],
)  # fmt: skip
def test_a_parallel_update_replaces_what_is_unavailable_first(
    pods: str, partition: int, most: int, expected: str
) -> None:
    """What is available goes only as far as ``maxUnavailable`` has any left."""
    update = {"partition": partition, "maxUnavailable": most}
    assert actions(pods, update=update, parallel=True, minReadySeconds=5) == expected


@pytest.mark.parametrize(
    ("pods", "partition", "most", "expected"),
    [
        ("u", 0, 1, ""), ("rru", 0, 1, ""), ("rrrru", 0, 2, ""), ("rrt", 0, 1, ""),
        ("rry", 0, 1, ""), ("rrrut", 0, 3, ""), ("rrrrr", 0, 2, "-4 -3"), ("rrrrR", 0, 2, "-3 -2"),
        ("rrrrr", 4, 2, "-4"), ("rrrRU", 0, 2, ""),
    ],
)  # fmt: skip
def test_an_update_in_order_replaces_several_at_once_when_all_are_available(
    pods: str, partition: int, most: int, expected: str
) -> None:
    """A pod that is not available holds it up, even one of the old revision."""
    update = {"partition": partition, "maxUnavailable": most}
    assert actions(pods, update=update, minReadySeconds=5) == expected


@pytest.mark.parametrize(
    ("pods", "start", "expected"),
    [("--", 2, "+2"), ("--R-", 2, "+3"), ("RRR", 1, "+3"), ("RRRR", 1, "-0"), ("-RRR", 1, "")],
)
def test_pods_are_counted_from_the_start_ordinal(pods: str, start: int, expected: str) -> None:
    assert actions(pods, replicas=3, ordinals={"start": start}) == expected


@pytest.mark.parametrize(
    ("strategy", "newest"),
    [
        ({"type": "OnDelete"}, True),
        ({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}, True),
        ({"type": "RollingUpdate", "rollingUpdate": {"partition": 2}}, True),
        ({"type": "RollingUpdate", "rollingUpdate": {"partition": 3}}, False),
    ],
)
def test_a_pod_comes_back_in_the_revision_that_its_ordinal_has(
    strategy: Object, *, newest: bool
) -> None:
    """Below the partition the old one; an update on deletion gives every pod the new one."""
    ((ordinal, revision),) = look("rr-", updateStrategy=strategy).create
    made = new_pod(stateful_set(), revision, ordinal)
    image = made["spec"]["containers"][0]["image"]
    assert (ordinal, image) == (2, "web:2" if newest else "web:1")
    assert labels_of(made)[HASH_LABEL] == revision["metadata"]["name"]
    assert actions("rrr", updateStrategy={"type": "OnDelete"}) == ""


@pytest.mark.parametrize(
    ("pods", "counts", "complete"),
    [
        ("rrr", (3, 3, 3, 2, 0), False), ("RRR", (3, 3, 3, 3, 3), True),
        ("rrR", (3, 3, 3, 1, 1), False), ("rrT", (3, 3, 3, 2, 0), False),
        ("RRU", (3, 2, 2, 0, 3), False), ("RRY", (3, 3, 2, 3, 3), True),
        ("RR-", (2, 2, 2, 0, 2), False), ("RRP", (3, 2, 2, 0, 3), False),
    ],
)  # fmt: skip
def test_the_status_counts_pods(pods: str, counts: tuple[int, ...], *, complete: bool) -> None:
    """Total, ready, available, of the old revision, of the new; ready ones complete an update.

    A pod that this step deletes for the update no longer counts as old.
    """
    status = look(pods, replicas=3, minReadySeconds=5).status
    names = ("replicas", "readyReplicas", "availableReplicas", "currentReplicas", "updatedReplicas")
    assert tuple(status[name] for name in names) == counts
    assert (status["currentRevision"] == status["updateRevision"]) is complete


def test_an_update_on_deletion_is_complete_once_all_pods_are_new() -> None:
    status = look("RRR", replicas=3, updateStrategy={"type": "OnDelete"}).status
    assert (status["updatedReplicas"], status["currentReplicas"]) == (3, 3)
    assert status["currentRevision"] == status["updateRevision"]


def test_a_set_that_is_being_deleted_changes_no_pod() -> None:
    """The garbage collector deletes its pods, or leaves them as orphans."""
    wanted = replaced(stateful_set(), "2023-11-14T22:13:20Z", "metadata", "deletionTimestamp")
    revision = new_revision(wanted, 1)
    step = plan(wanted, revision, revision, [], T0)
    assert (step.create, step.delete) == ((), ())
