"""Decisions of the Job controller: the pods to create and delete, and the status.

Source: kubernetes pkg/controller/job/job_controller.go (syncJob, manageJob).
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final

import attrs

from kactors.api.features import MINOR, enabled
from kactors.api.meta import get_condition, is_being_deleted, uid_of
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.times import format_time, parse_time
from kactors.client.events import NORMAL, WARNING
from kactors.controllers.job.backoff import (
    NO_FAILURES,
    Failures,
    failures_before,
    finished_at,
    has_limit_per_index,
    is_index_failed,
    pause_after,
    pods_to_replace,
)
from kactors.controllers.job.indexes import (
    completion_index,
    first_pending,
    format_indexes,
    match_success_policy,
    parse_indexes,
)
from kactors.controllers.job.pod_failure_policy import match_pod_failure_policy
from kactors.controllers.job.tracking import (
    DELETED,
    account,
    is_failed,
    is_tracked,
    replaces_only_failed,
)
from kactors.controllers.pods import SECOND, is_active, is_ready, progress_of
from kactors.interpreter import classes

PODS_MAX: Final = 500
"""Maximum pods created or deleted in one sync."""

_TERMINAL: Final = {"SuccessCriteriaMet": "Complete", "FailureTarget": "Failed"}


@classes.frozen
class Plan:
    """The next step of a Job; the status must be written first.

    Attributes:
        status: as it should be.
        release: pods whose finalizer may be taken away when the status is written.
        create: the number of pods to create.
        indexes: the completion indexes of the new pods; empty for Jobs without indexes.
        replaces: the failed pods whose places they take, by index.
        delete: pods to stop.
        uncounted: whether these lose their finalizers first, since they have not failed.
        check_in: seconds after which to look again, even if nothing happens.
        notes: type, reason and message of events.
        failures: the failures since the last success, for the next call of `plan`.
    """

    status: Object
    release: tuple[Object, ...] = ()
    create: int = 0
    indexes: tuple[int, ...] = ()
    replaces: dict[int, Object] = attrs.field(factory=dict)
    delete: tuple[Object, ...] = ()
    uncounted: bool = False
    check_in: float | None = None
    notes: tuple[tuple[str, str, str], ...] = ()
    failures: Failures = NO_FAILURES


def is_finished(job: Object) -> bool:
    """Return whether the Job is complete or failed."""
    return any(
        condition.get("type") in {"Complete", "Failed"} and condition.get("status") == "True"
        for condition in field(job, "status", "conditions", default=())
    )


def plan(
    job: Object,
    pods: Sequence[Object],
    now_ns: int,
    *,
    complete: bool = True,
    failures: Failures = NO_FAILURES,
    acts: bool = True,
    failed_to_act: bool = False,
    minor: int = MINOR,
) -> Plan:
    """Return the next actions.

    Args:
        job: the Job, with defaults.
        pods: the pods that it controls.
        now_ns: nanoseconds since 1970.
        complete: see `account`.
        failures: the failures in the last plan.
        acts: whether pods can be created and deleted now; the status assumes that they are.
        failed_to_act: whether that was tried in vain; the Job is suspended or resumed all the same.
        minor: the second number of the release.
    """
    known = failures.with_pods(job, pods)
    step = _Step(job, pods, now_ns, complete=complete, failures=known, acts=acts, minor=minor)
    return attrs.evolve(step.plan(failed_to_act=failed_to_act), failures=known)


def _order(pod: Object) -> tuple[Any, ...]:
    """Return the key by which pods are stopped. Upstream has sorted them by their index before."""
    return progress_of(pod), completion_index(pod) or 0, uid_of(pod)


class _Step:
    def __init__(
        self,
        job: Object,
        pods: Sequence[Object],
        now_ns: int,
        *,
        complete: bool,
        failures: Failures,
        acts: bool,
        minor: int,
    ) -> None:
        self.job = job
        self.minor = minor
        self.spec: Object = job["spec"]
        self.pods = pods
        self.now_ns = now_ns
        self.complete = complete
        self.failures = failures
        self.acts = acts
        self.ending = DELETED if is_being_deleted(job) else ""
        self.account = account(job, pods, complete=complete, ending=self.ending)
        self.active = [pod for pod in pods if is_active(pod)]
        self.terminating = [pod for pod in pods if is_being_deleted(pod) and not is_terminal(pod)]
        self.start: str | None = field(job, "status", "startTime")
        self.conditions: list[Object] = list(field(job, "status", "conditions", default=()))
        self.notes: list[tuple[str, str, str]] = []
        self.failed_indexes: frozenset[int] | None = None
        self.replaced: dict[int, Object] = {}
        if has_limit_per_index(job):
            self._look_at_indexes()

    def _look_at_indexes(self) -> None:
        """Find the permanently failed indexes, and failed pods that need a replacement."""
        known = parse_indexes(field(self.job, "status", "failedIndexes", default=""))
        most = self.completions or 0
        failing = {
            completion_index(pod)
            for pod in self.pods
            if is_tracked(pod) and is_index_failed(self.job, pod)
        }
        failed = {index for index in known | failing if index is not None and index < most}
        self.failed_indexes = frozenset(failed)
        busy = {completion_index(pod) for pod in self.active}
        settled = failed | self.account.completed | {index for index in busy if index is not None}
        self.replaced = pods_to_replace(self.job, self.pods, settled)
        held = {uid_of(pod) for pod in self.replaced.values()}
        self.account = account(
            self.job, self.pods, complete=self.complete, ending=self.ending, held=held
        )

    @property
    def indexed(self) -> bool:
        """True for an Indexed Job."""
        return self.spec.get("completionMode") == "Indexed"

    @property
    def completions(self) -> int | None:
        """The number of pods that must succeed; ``None`` if one is enough."""
        return self.spec.get("completions")

    @property
    def suspended(self) -> bool:
        """True if the Job is suspended."""
        return bool(self.spec.get("suspend"))

    def plan(self, *, failed_to_act: bool) -> Plan:
        """Return the Job's new status, and the pods to create and to delete."""
        if is_finished(self.job):
            # What is left of it are pods that would wait for ever.
            release = tuple(pod for pod in self.pods if is_tracked(pod))
            return Plan(self.job["status"], release)
        if not self.suspended and self.start is None:
            self.start = format_time(self.now_ns)
        target = self._target() if self.acts else None
        if target is not None:
            return self._wind_up(target)
        acts = self.acts and not self.ending
        plan = Plan({})
        if acts and self.suspended:
            plan = Plan({}, delete=self._victims(0), uncounted=True)
        elif acts:
            plan = self._manage()
        if self._is_complete(plan):
            message = "Reached expected number of succeeded pods"
            self._add_condition("SuccessCriteriaMet", "CompletionsReached", message)
            return attrs.evolve(self._wind_up("SuccessCriteriaMet"), uncounted=True)
        if acts or (failed_to_act and not self.ending):
            self._note_suspension_change()
        return attrs.evolve(
            plan,
            status=self._status(plan.create, plan.delete),
            release=self.account.release,
            notes=tuple(self.notes),
        )

    # -- the end -------------------------------------------------------------------------------

    def _target(self) -> str | None:
        """Return ``SuccessCriteriaMet`` or ``FailureTarget`` if the outcome is decided."""
        for kind in _TERMINAL:
            condition = get_condition(self.job, kind)
            if condition is not None and condition.get("status") == "True":
                return kind
        for kind, reason, message in self._outcomes():
            self._add_condition(kind, reason, message)
            return kind
        return None

    def _outcomes(self) -> Iterator[tuple[str, str, str]]:
        """Yield the condition, reason and message of each outcome that is reached, in order."""
        for pod in self.pods:
            if is_failed(pod, self.job):  # even one that the Job itself has stopped
                verdict = match_pod_failure_policy(self.job, pod)
                if verdict.message:
                    yield "FailureTarget", "PodFailurePolicy", verdict.message
        limit: int = self.spec.get("backoffLimit", 6)
        if self.account.total_failed > limit or self._restarted_too_often(limit):
            message = "Job has reached the specified backoff limit"
            yield "FailureTarget", "BackoffLimitExceeded", message
        if self._deadline_in() == 0.0:
            message = "Job was active longer than specified deadline"
            yield "FailureTarget", "DeadlineExceeded", message
        if self.failed_indexes:
            most: int | None = self.spec.get("maxFailedIndexes")
            if most is not None and len(self.failed_indexes) > most:
                message = "Job has exceeded the specified maximal number of failed indexes"
                yield "FailureTarget", "MaxFailedIndexesExceeded", message
            over = len(self.failed_indexes | self.account.completed)
            if over >= (self.completions or 0):
                yield "FailureTarget", "FailedIndexes", "Job has failed indexes"
        if self.indexed and (met := match_success_policy(self.job, self.account.completed)):
            yield "SuccessCriteriaMet", "SuccessPolicy", met

    def _is_complete(self, plan: Plan) -> bool:
        """Return whether enough pods have succeeded, and none stays active."""
        succeeded = self.account.total_succeeded
        enough = succeeded > 0 if self.completions is None else succeeded >= self.completions
        return enough and len(plan.delete) == len(self.active) and not plan.create

    def _wind_up(self, target: str) -> Plan:
        """Delete the active pods; after all are counted, set the final condition."""
        delete = tuple(self.active)
        self.account = account(self.job, self.pods, complete=self.complete, ending=target)
        over = not self.active and not self.terminating and self.account.settled
        if over:
            cause = next(condition for condition in self.conditions if condition["type"] == target)
            self._add_condition(_TERMINAL[target], cause["reason"], cause["message"])
        status = self._status(0, delete)
        if over and target == "SuccessCriteriaMet":
            status["completionTime"] = format_time(self.now_ns)
            if self.completions is not None and status["succeeded"] > self.completions:
                message = "Too many succeeded pods running after completion count reached"
                self.notes.append((WARNING, "TooManySucceededPods", message))
        return Plan(status, self.account.release, delete=delete, notes=tuple(self.notes))

    def _restarted_too_often(self, limit: int) -> bool:
        """Return whether the container restarts exceed the limit.

        Source: ``pastBackoffLimitOnFailure``.
        """
        if field(self.spec, "template", "spec", "restartPolicy") != "OnFailure":
            return False
        restarts = sum(
            status.get("restartCount", 0)
            for pod in self.pods
            if not is_terminal(pod)
            for key in ("containerStatuses", "initContainerStatuses")
            for status in field(pod, "status", key, default=())
        )
        return restarts >= max(limit, 1)

    def _deadline_in(self) -> float | None:
        """Return the seconds until the active deadline; ``None`` if there is none."""
        limit = self.spec.get("activeDeadlineSeconds")
        if limit is None or self.start is None or self.suspended:
            return None
        left: float = limit - (self.now_ns - parse_time(self.start)) / SECOND
        return max(0.0, left)

    # -- on the way ----------------------------------------------------------------------------

    def _manage(self) -> Plan:
        """Return the pods to create or delete; source: ``manageJob``."""
        waits = [wait for wait in (self._deadline_in(),) if wait is not None]
        wanted = self._wanted_active_pods()
        surplus = self._victims(wanted)
        if surplus:
            return Plan({}, delete=surplus, uncounted=True, check_in=min(waits, default=None))
        missing = min(wanted - len(self.active) - self._awaited(), PODS_MAX)
        create = 0
        indexes: tuple[int, ...] = ()
        if missing > 0:
            pause = 0.0
            if not has_limit_per_index(self.job):
                pause = self.failures.pause(self.now_ns)
            if pause <= 0:
                create, indexes, pause = self._parts(missing)
            if pause > 0:
                waits.append(pause)
        return Plan(
            {},
            create=create,
            indexes=indexes,
            replaces=self.replaced,
            check_in=min(waits, default=None),
        )

    def _wanted_active_pods(self) -> int:
        parallelism: int = self.spec.get("parallelism", 1)
        succeeded = self.account.total_succeeded
        if self.completions is None:
            return len(self.active) if succeeded else parallelism
        return max(0, min(self.completions - succeeded, parallelism))

    def _awaited(self) -> int:
        """Return the number of terminating pods that must end before they are replaced."""
        return len(self.terminating) if replaces_only_failed(self.job) else 0

    def _victims(self, wanted: int) -> tuple[Object, ...]:
        """Return the surplus active pods; those without a valid index come first."""
        useless = self._useless()
        uids = {pod["metadata"]["uid"] for pod in useless}
        useful = [pod for pod in self.active if pod["metadata"]["uid"] not in uids]
        surplus = sorted(useful, key=_order)[: len(useful) - wanted] if len(useful) > wanted else []
        return tuple((useless + surplus)[:PODS_MAX])

    def _useless(self) -> list[Object]:
        """Return the active pods without a valid index, and all but the best one of each index."""
        if not self.indexed:
            return []
        by_index: dict[int | None, list[Object]] = {}
        for pod in self.active:
            by_index.setdefault(completion_index(pod), []).append(pod)
        victims = []
        for index, pods in by_index.items():
            if index is None or index >= (self.completions or 0):
                victims += pods
            elif len(pods) > 1:
                victims += sorted(pods, key=_order)[:-1]
        return victims

    def _parts(self, count: int) -> tuple[int, tuple[int, ...], float]:
        """Return how many pods to create, their indexes, and the seconds to wait if it is 0."""
        if not self.indexed:
            return count, (), 0.0
        busy = {completion_index(pod) for pod in self.active}
        if replaces_only_failed(self.job):
            busy |= {completion_index(pod) for pod in self.terminating}
        taken = {index for index in busy if index is not None} | self.account.completed
        taken |= self.failed_indexes or frozenset()
        indexes = first_pending(count, self.completions or 0, taken)
        pauses = {index: self._pause_of(index) for index in indexes}
        ready = tuple(index for index in indexes if pauses[index] <= 0)
        wait = 0.0 if ready else min(pauses.values(), default=0.0)
        return len(ready), ready, wait

    def _pause_of(self, index: int) -> float:
        """Return the rest of an index's backoff.

        Source: ``getRemainingTimePerIndex``.
        """
        last = self.replaced.get(index)
        if last is None:
            return 0.0
        return pause_after(failures_before(last) + 1, finished_at(last), self.now_ns)

    # -- the status ----------------------------------------------------------------------------

    def _note_suspension_change(self) -> None:
        current = get_condition(self.job, "Suspended")
        is_marked = current is not None and current.get("status") == "True"
        if self.suspended and not is_marked:
            self._add_condition("Suspended", "JobSuspended", "Job suspended")
            # Up to 1.35 it stays, so a Job that is resumed after its deadline fails at once.
            if enabled("MutableSchedulingDirectivesForSuspendedJobs", self.minor):
                self.start = None
            self.notes.append((NORMAL, "Suspended", "Job suspended"))
        elif is_marked and not self.suspended:
            self._add_condition("Suspended", "JobResumed", "Job resumed", "False")
            self.notes.append((NORMAL, "Resumed", "Job resumed"))
            self.start = format_time(self.now_ns)

    def _add_condition(self, kind: str, reason: str, message: str, status: str = "True") -> None:
        now = format_time(self.now_ns)
        new_condition = {
            "type": kind,
            "status": status,
            "reason": reason,
            "message": message,
            "lastProbeTime": now,
            "lastTransitionTime": now,
        }
        for index, condition in enumerate(self.conditions):
            if condition.get("type") == kind:
                self.conditions[index] = new_condition
                return
        self.conditions.append(new_condition)

    def _status(self, created: int, deleted: Sequence[Object]) -> Object:
        """Return the status after pods were created and deleted."""
        counted = self.account
        ready = sum(map(is_ready, self.active)) - sum(map(is_ready, deleted))
        status: Object = {
            **(self.job.get("status") or {}),
            "active": len(self.active) + created - len(deleted),
            "ready": ready,
            "terminating": len(self.terminating) + len(deleted),
            "succeeded": counted.succeeded,
            "failed": counted.failed,
            "uncountedTerminatedPods": {
                key: list(uids)
                for key, uids in (
                    ("succeeded", counted.uncounted_succeeded),
                    ("failed", counted.uncounted_failed),
                )
                if uids
            },
        }
        if self.indexed:
            status["completedIndexes"] = format_indexes(counted.completed)
        if self.failed_indexes is not None:
            status["failedIndexes"] = format_indexes(self.failed_indexes)
        status.pop("startTime", None)
        if self.start is not None:
            status["startTime"] = self.start
        if self.conditions:
            status["conditions"] = self.conditions
        return status
