"""The accounting of a Job's pods, which counts each one exactly once by means of finalizers.

The pods of a Job have a finalizer, so that none can disappear before it is counted. Counting takes
three steps, each of which can be repeated: the uid is added to the status as *uncounted*; the
finalizer is removed; then, in one write, the uid is removed from the status and the count
increased. With completion indexes the first step is unnecessary, because an index cannot be counted
twice.

Source: kubernetes pkg/controller/job/job_controller.go: trackJobStatusAndRemoveFinalizers,
cleanUncountedPodsWithoutFinalizers; KEP-2307.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from kactors.api.meta import finalizers_of, is_being_deleted, uid_of
from kactors.api.objects import Object, field
from kactors.controllers.job.indexes import completion_index, parse_indexes
from kactors.controllers.job.pod_failure_policy import match_pod_failure_policy
from kactors.controllers.pods import phase_of
from kactors.interpreter import classes

TRACKING_FINALIZER: Final = "batch.kubernetes.io/job-tracking"


DELETED: Final = "Deleted"
"""The Job itself is being deleted."""


UNCOUNTED_MAX: Final = 500
"""Maximum uncounted uids in a status."""


def is_tracked(pod: Object) -> bool:
    """Return whether the pod has the finalizer of pods that are not counted yet."""
    return TRACKING_FINALIZER in finalizers_of(pod)


def replaces_only_failed(job: Object) -> bool:
    """Return whether terminating pods are only replaced after they have failed.

    Source: ``onlyReplaceFailedPods``.
    """
    spec: Object = job["spec"]
    return spec.get("podReplacementPolicy") == "Failed" or bool(spec.get("podFailurePolicy"))


def is_failed(pod: Object, job: Object | None = None) -> bool:
    """Return whether a pod counts as failed.

    So is a pod that is being deleted and has not succeeded, unless the Job waits until it has
    ended.
    """
    if phase_of(pod) == "Failed":
        return True
    if job is not None and replaces_only_failed(job):
        return False
    return is_being_deleted(pod) and phase_of(pod) != "Succeeded"


@classes.frozen
class Account:
    """The counts of a Job's pods.

    Attributes:
        succeeded, failed: counted for good.
        uncounted_succeeded, uncounted_failed: uids of pods that will be.
        held_failed: the number of failed pods that are not counted yet, because they must be
            replaced first.
        completed: indexes that are done.
        release: pods whose finalizer may be taken away once this is written.
    """

    succeeded: int
    failed: int
    uncounted_succeeded: tuple[str, ...]
    uncounted_failed: tuple[str, ...]
    held_failed: int = 0
    completed: frozenset[int] = frozenset()
    release: tuple[Object, ...] = ()

    @property
    def total_succeeded(self) -> int:
        """The number of pods, or indexes, that have succeeded."""
        return self.succeeded + len(self.uncounted_succeeded)

    @property
    def total_failed(self) -> int:
        """The number of pods that have failed."""
        return self.failed + len(self.uncounted_failed) + self.held_failed

    @property
    def settled(self) -> bool:
        """Return whether all pods are counted."""
        return not self.release and not self.uncounted_succeeded and not self.uncounted_failed


def account(
    job: Object,
    pods: Sequence[Object],
    *,
    complete: bool,
    ending: str = "",
    held: Collection[str] = (),
) -> Account:
    """Return the updated counts of a Job.

    Args:
        job: the Job as last written.
        pods: the pods that it controls, from the cache.
        complete: whether the cache certainly contains every pod that existed when the Job was
            written; otherwise a missing pod does not count as deleted.
        ending: ``FailureTarget`` or ``SuccessCriteriaMet`` if the outcome is decided, or `DELETED`;
            then all pods are released, and count as failed if the Job has failed.
        held: the uids of failed pods that keep their finalizers for now.
    """
    status: Object = job.get("status") or {}
    uncounted: Mapping[str, Sequence[str]] = status.get("uncountedTerminatedPods") or {}
    untracked = {uid_of(pod) for pod in pods if not is_tracked(pod)}
    tracked = {uid_of(pod) for pod in pods if is_tracked(pod)}

    def gone(uid: str) -> bool:
        """Return whether a pod no longer has the tracking finalizer."""
        return uid in untracked or (complete and uid not in tracked)

    noted_succeeded: Sequence[str] = uncounted.get("succeeded") or ()
    noted_failed: Sequence[str] = uncounted.get("failed") or ()
    succeeded = [uid for uid in noted_succeeded if not gone(uid)]
    failed = [uid for uid in noted_failed if not gone(uid)]
    counted: int = status.get("succeeded") or 0
    lost: int = status.get("failed") or 0
    counted += len(noted_succeeded) - len(succeeded)
    lost += len(noted_failed) - len(failed)
    indexed = field(job, "spec", "completionMode") == "Indexed"
    completions: int = field(job, "spec", "completions") or 0
    completed = {
        index
        for index in parse_indexes(status.get("completedIndexes") or "")
        if index < completions
    }
    release: list[Object] = []
    waiting = 0
    for pod in pods:
        uid = uid_of(pod)
        if not is_tracked(pod):
            continue
        index = completion_index(pod)
        valid = not indexed or (index is not None and index < completions)
        if uid in succeeded or uid in failed:
            release.append(pod)
        elif phase_of(pod) == "Succeeded" and indexed:
            if valid and index is not None:
                completed.add(index)
            release.append(pod)
        elif len(succeeded) + len(failed) >= UNCOUNTED_MAX:
            continue
        elif phase_of(pod) == "Succeeded":
            succeeded.append(uid)
            release.append(pod)
        elif is_failed(pod, job) or ending == "FailureTarget":
            counts = valid and match_pod_failure_policy(job, pod).counts
            if uid in held and not ending:
                waiting += counts
                continue
            if counts:
                failed.append(uid)
            release.append(pod)
        elif ending:
            release.append(pod)
    return Account(
        succeeded=len(completed) if indexed else counted,
        failed=lost,
        uncounted_succeeded=tuple(succeeded),
        uncounted_failed=tuple(failed),
        held_failed=waiting,
        completed=frozenset(completed),
        release=tuple(release),
    )
