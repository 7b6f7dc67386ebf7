"""The backoff of Jobs after failures, and the indexes that have failed for good.

Source: kubernetes pkg/controller/job/backoff_utils.go.
"""

from collections.abc import Iterable, Sequence, Set
from typing import Final

from kactors.api.meta import annotations_of, get_condition, uid_of
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.times import parse_time
from kactors.controllers.job.indexes import completion_index
from kactors.controllers.job.pod_failure_policy import match_pod_failure_policy
from kactors.controllers.job.tracking import is_failed, is_tracked
from kactors.controllers.pods import SECOND, phase_of
from kactors.interpreter import classes

FIRST: Final = 10.0
LONGEST: Final = 600.0


@classes.frozen
class Failures:
    """The recent failures of a Job, which are remembered after their pods are deleted.

    Attributes:
        count: the number of failures.
        last_ns: when the last one was.
        counted: uids of the pods that have been looked at, as long as they are there.

    Source: ``backoffRecord``.
    """

    count: int = 0
    last_ns: int = 0
    counted: frozenset[str] = frozenset()

    def with_pods(self, job: Object | None, pods: Sequence[Object]) -> "Failures":
        """Return the failures including those of pods that have ended since.

        Pods that the Job itself has stopped do not count as failed; they no longer have its
        finalizer.

        Source: ``newBackoffRecord``.
        """
        counted = {uid_of(pod) for pod in pods if uid_of(pod) in self.counted}
        count, last = self.count, self.last_ns
        ended = [
            pod
            for pod in pods
            if uid_of(pod) not in counted
            and is_tracked(pod)
            and (is_terminal(pod) or is_failed(pod, job))
        ]
        for at, success in sorted(
            (finished_at(pod), phase_of(pod) == "Succeeded") for pod in ended
        ):
            count = 0 if success else count + 1
            last = at
        return Failures(count, last, frozenset(counted.union(map(uid_of, ended))))

    def pause(self, now_ns: int) -> float:
        """Return the seconds until the next pod may be created.

        Ten seconds after the first failure, and twice as long after each further one.
        """
        return pause_after(self.count, self.last_ns, now_ns)


NO_FAILURES: Final = Failures()


def backoff_seconds(pods: Sequence[Object], now_ns: int) -> float:
    """Return the seconds until the next pod may be created, computed from these pods alone."""
    return NO_FAILURES.with_pods(None, pods).pause(now_ns)


def pause_after(failures: int, last_ns: int, now_ns: int) -> float:
    """Return the remaining backoff after a number of failures, the last at ``last_ns``."""
    if not failures:
        return 0.0
    pause: float = min(FIRST * 2.0 ** min(failures - 1, 16), LONGEST)
    return max(0.0, pause - (now_ns - last_ns) / SECOND)


def finished_at(pod: Object) -> int:
    """Return the time at which a pod ended.

    That is the first known of: the end of its last container, including sidecars; the time at which
    it was no longer ready; the request for its deletion; its creation.
    """
    end = ("state", "terminated", "finishedAt")
    ends = [field(status, *end) for status in field(pod, "status", "containerStatuses", default=())]
    if not all(ends):
        ends = []  # sidecars count even if the other containers never ran
    initial = field(pod, "spec", "initContainers", default=())
    sidecars = {spec["name"] for spec in initial if spec.get("restartPolicy") == "Always"}
    statuses = field(pod, "status", "initContainerStatuses", default=())
    ends += [field(status, *end) for status in statuses if status["name"] in sidecars]
    if ends and all(ends):
        return max(map(parse_time, ends))
    ready = get_condition(pod, "Ready") or {}
    if ready.get("status") == "False" and ready.get("lastTransitionTime"):
        return parse_time(ready["lastTransitionTime"])
    metadata: Object = pod["metadata"]
    if deleted := metadata.get("deletionTimestamp"):
        return parse_time(deleted) - (metadata.get("deletionGracePeriodSeconds") or 0) * SECOND
    created = metadata.get("creationTimestamp")
    return parse_time(created) if created else 0


_COUNTED: Final = "batch.kubernetes.io/job-index-failure-count"
_IGNORED: Final = "batch.kubernetes.io/job-index-ignored-failure-count"
_INT32_MAX: Final = 2**31 - 1


def has_limit_per_index(job: Object) -> bool:
    """Return whether failures are limited per index."""
    return job["spec"].get("backoffLimitPerIndex") is not None


def _annotated_count(pod: Object, key: str) -> int:
    text = annotations_of(pod).get(key, "")
    number = int(text) if text.isascii() and text.isdigit() and len(text) < 11 else 0
    return number if number <= _INT32_MAX else 0


def failures_before(pod: Object) -> int:
    """Return the number of earlier failures of the same index, including ignored ones.

    With ``spec.backoffLimitPerIndex`` each pod carries the number of failures before it. So the
    last failed pod of an index keeps its finalizer until another has taken its place.

    Source: kubernetes pkg/controller/job/indexed_job_utils.go (calculateFailedIndexes,
    getPodsWithDelayedDeletionPerIndex, getNewIndexFailureCounts).
    """
    return _annotated_count(pod, _COUNTED) + _annotated_count(pod, _IGNORED)


def is_index_failed(job: Object, pod: Object) -> bool:
    """Return whether the failure of this pod makes its index fail permanently."""
    if not is_failed(pod, job):
        return False
    verdict = match_pod_failure_policy(job, pod)
    if verdict.action == "FailIndex":
        return True
    limit: int = job["spec"]["backoffLimitPerIndex"]
    return verdict.counts and _annotated_count(pod, _COUNTED) >= limit


def pods_to_replace(job: Object, pods: Iterable[Object], settled: Set[int]) -> dict[int, Object]:
    """Return the last failed pod of each index that needs a replacement.

    Args:
        pods: all pods of the Job.
        settled: the indexes that have succeeded, have failed for good, or have an active pod.
    """
    by_index: dict[int, Object] = {}
    for pod in pods:
        index = completion_index(pod)
        if index is None or index in settled or not is_tracked(pod) or not is_failed(pod, job):
            continue
        if index >= (job["spec"].get("completions") or 0):
            continue
        other = by_index.get(index)
        if other is None or (failures_before(other), finished_at(other)) <= (
            failures_before(pod),
            finished_at(pod),
        ):
            by_index[index] = pod
    return by_index


def next_failure_counts(job: Object, replaced: Object | None) -> dict[str, str]:
    """Return the annotations with the failure counts for the replacement of a failed pod."""
    if replaced is None:
        return {_COUNTED: "0"}
    counted, ignored = _annotated_count(replaced, _COUNTED), _annotated_count(replaced, _IGNORED)
    if match_pod_failure_policy(job, replaced).counts:
        counted += 1
    else:
        ignored += 1
    return {_COUNTED: str(counted), **({_IGNORED: str(ignored)} if ignored else {})}
