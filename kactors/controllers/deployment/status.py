"""The status of a Deployment: counts and conditions.

Source: kubernetes pkg/controller/deployment/progress.go, sync.go (calculateStatus),
util/deployment_util.go (DeploymentComplete, DeploymentProgressing, DeploymentTimedOut).
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.meta import generation_of, get_condition, name_of
from kactors.api.objects import Object, field
from kactors.api.times import format_time, parse_time
from kactors.controllers.deployment.rolling import Limits
from kactors.controllers.fields import set_condition, without_condition
from kactors.controllers.pods import SECOND

NEW_SET_AVAILABLE: Final = "NewReplicaSetAvailable"
NEW_SET_CREATED: Final = "NewReplicaSetCreated"
NEW_SET_FOUND: Final = "FoundNewReplicaSet"
SET_REFUSED: Final = "ReplicaSetCreateError"
SET_UPDATED: Final = "ReplicaSetUpdated"
TIMED_OUT: Final = "ProgressDeadlineExceeded"
PAUSED: Final = "DeploymentPaused"
RESUMED: Final = "DeploymentResumed"

_NO_DEADLINE: Final = 2**31 - 1


def _sum_status_field(sets: Sequence[Object], key: str) -> int:
    return sum(field(replica_set, "status", key, default=0) for replica_set in sets)


def calculate_status(
    deployment: Object, sets: Sequence[Object], new: Object | None, limits: Limits, now_ns: int
) -> Object:
    """Return the status without the condition Progressing, which remains unchanged.

    Args:
        sets: all ReplicaSets of the Deployment.
        new: the ReplicaSet with the present template.
        limits: see `limits_of`.
        now_ns: nanoseconds since 1970.
    """
    available = _sum_status_field(sets, "availableReplicas")
    asked = sum(field(replica_set, "spec", "replicas", default=1) for replica_set in sets)
    status: Object = {
        "observedGeneration": generation_of(deployment),
        "replicas": _sum_status_field(sets, "replicas"),
        "updatedReplicas": _sum_status_field([new] if new else [], "replicas"),
        "readyReplicas": _sum_status_field(sets, "readyReplicas"),
        "availableReplicas": available,
        "unavailableReplicas": max(0, asked - available),
        "terminatingReplicas": _sum_status_field(sets, "terminatingReplicas"),
    }
    collisions = field(deployment, "status", "collisionCount")
    if collisions is not None:
        status["collisionCount"] = collisions
    enough = available >= limits.least_available
    word = "has" if enough else "does not have"
    reason = "MinimumReplicasAvailable" if enough else "MinimumReplicasUnavailable"
    condition = _new_condition(
        "Available",
        "True" if enough else "False",
        reason,
        f"Deployment {word} minimum availability.",
        now_ns,
    )
    conditions = field(deployment, "status", "conditions", default=())
    status["conditions"] = set_condition(conditions, condition)
    return status


def _new_condition(kind: str, status: str, reason: str, message: str, now_ns: int) -> Object:
    now = format_time(now_ns)
    return {
        "type": kind,
        "status": status,
        "reason": reason,
        "message": message,
        "lastUpdateTime": now,
        "lastTransitionTime": now,
    }


def has_deadline(deployment: Object) -> bool:
    """Return whether the Deployment has a progress deadline."""
    deadline = field(deployment, "spec", "progressDeadlineSeconds")
    return deadline is not None and deadline != _NO_DEADLINE


def is_complete(deployment: Object, status: Object) -> bool:
    """Return whether all pods have the newest template and are available."""
    desired: int = field(deployment, "spec", "replicas", default=1)
    return bool(
        status.get("updatedReplicas", 0) == desired
        and status.get("replicas", 0) == desired
        and status.get("availableReplicas", 0) == desired
        and status.get("observedGeneration", 0) >= generation_of(deployment)
    )


def is_progressing(deployment: Object, status: Object) -> bool:
    """Return whether the new status shows progress compared to the old one."""
    old: Object = deployment.get("status") or {}

    def count_in(of: Object, key: str) -> int:
        number: int = of.get(key) or 0
        return number

    def outdated_count(of: Object) -> int:
        return count_in(of, "replicas") - count_in(of, "updatedReplicas")

    return outdated_count(status) < outdated_count(old) or any(
        count_in(status, key) > count_in(old, key)
        for key in ("updatedReplicas", "readyReplicas", "availableReplicas")
    )


def _deadline_ns(deployment: Object, condition: Object) -> int:
    seconds: int = field(deployment, "spec", "progressDeadlineSeconds", default=0)
    since = condition.get("lastUpdateTime") or condition.get("lastTransitionTime")
    return (parse_time(since) if since else 0) + seconds * SECOND


def has_timed_out(deployment: Object, status: Object, now_ns: int) -> bool:
    """Return whether the progress deadline has passed."""
    condition = get_condition({"status": status}, "Progressing")
    if condition is None or condition.get("reason") == NEW_SET_AVAILABLE:
        return False
    if condition.get("reason") == TIMED_OUT:
        return True
    return _deadline_ns(deployment, condition) < now_ns


def rollout_status(
    deployment: Object, sets: Sequence[Object], new: Object | None, status: Object, now_ns: int
) -> Object:
    """Return ``status`` with the conditions Progressing and ReplicaFailure."""
    conditions: list[Object] = status["conditions"]
    current = get_condition(deployment, "Progressing")
    if not has_deadline(deployment):
        conditions = without_condition(conditions, "Progressing")
    elif not (
        status["replicas"] == status["updatedReplicas"]
        and current is not None
        and current.get("reason") == NEW_SET_AVAILABLE
    ):
        conditions = _with_progress_condition(deployment, new, status, current, now_ns)
    newest_first = ([new] if new else []) + list(sets)
    for replica_set in newest_first:
        if failure := get_condition(replica_set, "ReplicaFailure"):
            since = failure.get("lastTransitionTime")
            copied = {**failure, "lastUpdateTime": since} if since else failure
            return {**status, "conditions": set_condition(conditions, copied)}
    return {**status, "conditions": without_condition(conditions, "ReplicaFailure")}


def _with_progress_condition(
    deployment: Object, new: Object | None, status: Object, current: Object | None, now_ns: int
) -> list[Object]:
    subject = f'ReplicaSet "{name_of(new)}"' if new else f'Deployment "{name_of(deployment)}"'
    conditions: list[Object] = status["conditions"]

    def progress_condition(value: str, reason: str, message: str) -> Object:
        return _new_condition("Progressing", value, reason, f"{subject} {message}", now_ns)

    if is_complete(deployment, status):
        done = progress_condition("True", NEW_SET_AVAILABLE, "has successfully progressed.")
        return set_condition(conditions, done)
    if is_progressing(deployment, status):
        going = progress_condition("True", SET_UPDATED, "is progressing.")
        # Every step forward is noted, also if it was for the same reason as the one before.
        since = current.get("lastTransitionTime") if current is not None else None
        if since and current is not None and current.get("status") == "True":
            going["lastTransitionTime"] = since
        return [*without_condition(conditions, "Progressing"), going]
    if has_timed_out(deployment, status, now_ns):
        late = progress_condition("False", TIMED_OUT, "has timed out progressing.")
        return set_condition(conditions, late)
    return conditions


def set_created(
    deployment: Object, conditions: Sequence[Object], new: Object, now_ns: int
) -> list[Object]:
    """Return the conditions after the new ReplicaSet was created."""
    if not has_deadline(deployment):
        return list(conditions)
    message = f'Created new replica set "{name_of(new)}"'
    return set_condition(
        conditions, _new_condition("Progressing", "True", NEW_SET_CREATED, message, now_ns)
    )


def refused_status(deployment: Object, message: str, now_ns: int) -> Object:
    """Return the status after the new ReplicaSet could not be created."""
    status: Object = deployment.get("status") or {}
    if not has_deadline(deployment):
        return status
    refused = _new_condition("Progressing", "False", SET_REFUSED, message, now_ns)
    return {**status, "conditions": set_condition(status.get("conditions") or (), refused)}


def set_found(
    deployment: Object, conditions: Sequence[Object], new: Object, now_ns: int
) -> list[Object]:
    """Return the conditions after the new ReplicaSet was found, if none of them mentions it."""
    known = any(condition.get("type") == "Progressing" for condition in conditions)
    if known or not has_deadline(deployment):
        return list(conditions)
    message = f'Found new replica set "{name_of(new)}"'
    return [*conditions, _new_condition("Progressing", "True", NEW_SET_FOUND, message, now_ns)]


def paused_conditions(deployment: Object, now_ns: int) -> list[Object] | None:
    """Return the conditions after the Deployment was paused or resumed; ``None`` if unchanged.

    Time that a Deployment spends paused does not count towards its deadline.
    """
    if not has_deadline(deployment):
        return None
    current = get_condition(deployment, "Progressing")
    reason = current.get("reason") if current else None
    paused = bool(field(deployment, "spec", "paused"))
    if reason == TIMED_OUT or paused == (reason == PAUSED):
        return None
    word, reason = ("paused", PAUSED) if paused else ("resumed", RESUMED)
    condition = _new_condition("Progressing", "Unknown", reason, f"Deployment is {word}", now_ns)
    return set_condition(field(deployment, "status", "conditions", default=()), condition)


def progress_check_in(deployment: Object, status: Object, now_ns: int) -> float | None:
    """Return the seconds until the progress deadline; ``None`` if there is none."""
    condition = get_condition({"status": status}, "Progressing")
    if condition is None or not has_deadline(deployment) or is_complete(deployment, status):
        return None
    if condition.get("reason") in {TIMED_OUT, PAUSED, NEW_SET_AVAILABLE}:
        return None
    # Times are cut to seconds; one more makes sure that it is late enough.
    return max(0, _deadline_ns(deployment, condition) - now_ns) / SECOND + 1.0
