"""Job controller: starts pods, counts how they end, and sets the conditions of the Job."""

from contextlib import suppress
from functools import partial
from typing import ClassVar

from kactors.api.errors import ApiError, Conflict, NotFound
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    finalizers_of,
    is_being_deleted,
    key_of,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    resource_version_of,
    uid_of,
)
from kactors.api.objects import Object, deep_copy, field, put, replaced
from kactors.client.control import (
    EXPECTATIONS_TIMEOUT,
    PodControl,
    UIDTrackingControllerExpectations,
    create_expected,
)
from kactors.client.errors import ClientError, StaleCache
from kactors.client.events import NORMAL, WARNING
from kactors.client.rate_limiter import ItemExponentialFailureRateLimiter, RateLimiter
from kactors.controllers.job.backoff import (
    NO_FAILURES,
    Failures,
    has_limit_per_index,
    next_failure_counts,
)
from kactors.controllers.job.decisions import Plan, is_finished, plan
from kactors.controllers.job.indexes import COMPLETION_INDEX
from kactors.controllers.job.tracking import TRACKING_FINALIZER, is_tracked
from kactors.controllers.object_controller import (
    BEHIND_SECONDS,
    ObjectController,
    OwnWrites,
    adopters,
    candidates,
)
from kactors.controllers.pods import PodExpectations
from kactors.runtime.probes import declare, sometimes

#: Changes of a Job's pods within this time are handled together: ``SyncJobBatchPeriod``.
BATCH_SECONDS = 1.0
MANAGED_BY = "kubernetes.io/job-controller"
INDEX_VARIABLE = "JOB_COMPLETION_INDEX"
MAX_GENERATED_NAME = 58  # five random characters follow
CONTROLLER_UID = "batch.kubernetes.io/controller-uid"

_ORPHANS = "pod:"
_ORPHAN = "job: a pod waits to be counted for a job that is gone"
_STALE = "job: at the beginning of a term the cache was behind"
declare(_ORPHAN, _STALE)


class JobController(ObjectController):
    """The Job controller: carries out `plan`, first the status, then finalizers, then pods.

    Pods must not be counted based on an outdated status. While a controller manager leads, no other
    one writes the status, so it is enough to wait until the cache contains this controller's own
    writes. At the first reconciliation of each Job, the caches are compared with the apiserver.

    Source: kubernetes pkg/controller/job/job_controller.go, syncJob.
    """

    component: ClassVar[str] = "job-controller"

    def setup(self) -> None:
        """Watch Jobs and their pods."""
        self.pod_control = PodControl(self.client, self.recorder, self.random("pod names"))
        self.jobs_informer = self.reconciles("jobs")
        self.jobs = self.jobs_informer.lister
        self.pods_informer = self.owns("pods", "Job", batch_seconds=BATCH_SECONDS)
        self.observes("pods", lambda pod: adopters(self.jobs, pod), batch_seconds=BATCH_SECONDS)
        self.observes("pods", _orphan)
        self.pods = self.pods_informer.lister
        self.on_leading()
        self.listen(self.pods_informer, PodExpectations(lambda: self.expectations, "Job"))

    def rate_limiter(self) -> RateLimiter[str]:
        """Return a rate limiter from a second to a minute; source: ``DefaultJobApiBackOff``."""
        return ItemExponentialFailureRateLimiter(1.0, 60.0)

    def on_leading(self) -> None:
        """Reset the expectations and the memory of writes."""
        self.expectations = UIDTrackingControllerExpectations()
        self.own_writes = OwnWrites(self.jobs_informer)
        self._sure: dict[str, str] = {}  # uid of each Job that was looked at in this term, by key
        self._failures: dict[str, Failures] = {}  # by the Job's uid
        self._released: dict[str, dict[str, None]] = {}  # uids of pods whose release is unseen

    async def reconcile(self, key: str) -> float | None:
        """Execute the next step of a Job, or release a pod that has lost its Job."""
        if key.startswith(_ORPHANS):
            await self._free_orphan(key.removeprefix(_ORPHANS))
            return None
        job = self.jobs.get_by_key(key)
        if job is None:
            self.expectations.delete_expectations(key)
            self._released.pop(key, None)
            self._failures.pop(self._sure.pop(key, ""), None)
            await self._free_orphans(key)
            return None
        if job["spec"].get("managedBy") not in {None, MANAGED_BY}:
            return None
        if self.own_writes.behind(key):
            # With an old status, finished pods would be counted twice, or replaced.
            raise StaleCache(key)
        if is_finished(job):
            self._failures.pop(uid_of(job), None)
            left = self._without_released(key, [*self.pods.controlled_by(uid_of(job))])
            for pod in filter(is_tracked, left):
                await self._release(pod, key)
            return None
        if self._sure.get(key) != uid_of(job) and not await self._make_sure(key, job):
            return BEHIND_SECONDS
        pods = self._without_released(key, await self._pods_of(job))
        complete = self.pods_informer.revision >= int(resource_version_of(job))
        failures = self._failures.get(uid_of(job), NO_FAILURES)
        satisfied = self.expectations.satisfied_expectations(key)
        decide = partial(plan, complete=complete, failures=failures, minor=self._context.minor)
        step = decide(job, pods, self.now_ns(), acts=satisfied)
        self._failures[uid_of(job)] = step.failures
        problem = await self._manage(key, job, step)
        if problem is not None:
            if step.check_in is not None:  # the deadline may come before the retry
                self.queue.add_after(key, step.check_in)
            # The status is written in spite of the error, but must not count actions that have
            # failed.
            step = decide(job, pods, self.now_ns(), acts=False, failed_to_act=True)
        await self._account(key, job, step, pods, acts=satisfied and problem is None)
        if problem is not None:
            raise problem
        if not satisfied:
            return EXPECTATIONS_TIMEOUT
        unsettled = bool(step.status.get("uncountedTerminatedPods")) and not complete
        return BEHIND_SECONDS if unsettled else step.check_in

    async def _pods_of(self, job: Object) -> list[Object]:
        """Return the pods of a Job, after adopting and releasing some by its selector."""
        if not job["spec"].get("selector"):
            return [*self.pods.controlled_by(uid_of(job))]
        return await self.claim(
            "jobs",
            "pods",
            job,
            LabelSelector.from_object(job["spec"]["selector"]),
            candidates(self.pods, job),
            finalizer=TRACKING_FINALIZER,
        )

    def _without_released(self, key: str, pods: list[Object]) -> list[Object]:
        """Return the pods with their finalizers removed, if the cache does not show that yet.

        The cache may show a Job whose status counts a pod before it shows that pod without its
        finalizer. The pod must not be counted again then. Source: ``finalizerExpectations``.
        """
        released = self._released.get(key, {})
        unseen = {uid_of(pod): None for pod in pods if uid_of(pod) in released and is_tracked(pod)}
        self._released[key] = unseen
        return [_untracked(pod) if uid_of(pod) in unseen else pod for pod in pods]

    async def _make_sure(self, key: str, job: Object) -> bool:
        """Ask the apiserver whether the caches are up to date for this Job and its pods."""
        try:
            latest = await self.client.resource("jobs").get(name_of(job), namespace_of(job))
        except NotFound:
            return False
        manual = job["spec"].get("manualSelector")
        selector = (
            LabelSelector.from_object(job["spec"]["selector"])
            if manual
            else LabelSelector.from_labels({CONTROLLER_UID: uid_of(job)})
        )
        listed = await self.client.resource("pods").list(namespace_of(job), label_selector=selector)
        there = {uid_of(pod) for pod in listed.items}
        same = (
            resource_version_of(latest) == resource_version_of(job)
            and all(self._is_shown(pod) for pod in listed.items)
            and not any(
                is_tracked(pod) and selector.matches(labels_of(pod)) and uid_of(pod) not in there
                for pod in self.pods.controlled_by(uid_of(job))
            )
        )
        if same:
            self._sure[key] = uid_of(job)
        else:
            sometimes(_STALE)
        return same

    def _is_shown(self, pod: Object) -> bool:
        """Return whether the cache shows a pod with its present finalizer."""
        known = self.pods.get_by_key(key_of(pod))
        return (
            known is not None
            and uid_of(known) == uid_of(pod)
            and is_tracked(known) == is_tracked(pod)
        )

    # -- the status and the finalizers -----------------------------------------------------------

    async def _account(
        self, key: str, job: Object, step: Plan, pods: list[Object], *, acts: bool
    ) -> None:
        """Write the status, remove the finalizers of the pods counted in it, and count these.

        Source: ``flushUncountedAndRemoveFinalizers``.
        """
        written = await self._write_status_and_events(key, job, step)
        if not step.release:
            return
        for pod in step.release:
            await self._release(pod, key)
        released = {uid_of(pod) for pod in step.release}
        left = [_untracked(pod) if uid_of(pod) in released else pod for pod in pods]
        counted = plan(
            written,
            left,
            self.now_ns(),
            complete=False,
            failures=step.failures,
            acts=acts,
            minor=self._context.minor,
        )
        await self._write_status_and_events(key, written, counted)

    async def _write_status_and_events(self, key: str, job: Object, step: Plan) -> Object:
        written = await self.write_status("jobs", job, step.status)
        self.own_writes.note(key, written)
        for kind, reason, message in step.notes:
            self.recorder.event(job, kind, reason, message)
        if is_finished(written) and not is_finished(job):
            kind = next(
                condition
                for condition in step.status["conditions"]
                if condition["type"] in {"Complete", "Failed"}
            )
            good = kind["type"] == "Complete"
            reason = "Completed" if good else kind["reason"]
            message = "Job completed" if good else kind["message"]
            self.recorder.event(job, NORMAL if good else WARNING, reason, message)
        return written

    async def _release(self, pod: Object, key: str = "") -> None:
        """Remove the finalizer of a pod; no error if the pod is gone.

        Args:
            key: the key of its Job; empty if the pod is not counted.

        Source: ``removeTrackingFinalizerPatch``.
        """
        finalizers = {"$deleteFromPrimitiveList/finalizers": [TRACKING_FINALIZER]}
        patch = {"metadata": {"uid": uid_of(pod), **finalizers}}
        with suppress(Conflict, NotFound):  # it is gone, and another may have its name
            await self.client.resource("pods").patch(name_of(pod), patch, namespace_of(pod))
        if key:
            self._released.setdefault(key, {})[uid_of(pod)] = None

    async def _free_orphans(self, key: str) -> None:
        """Remove the finalizers of pods that no Job will count.

        Source: ``syncOrphanPod``.
        """
        namespace, _, name = key.rpartition("/")
        for pod in self.pods.list(namespace):
            if not is_tracked(pod):
                continue
            if (owner := owner_of_controller(pod)) is None:  # it may have waited for adoption
                await self._free_orphan(key_of(pod))
            elif owner["kind"] == "Job" and owner["name"] == name:
                sometimes(_ORPHAN)
                await self._release(pod)

    async def _free_orphan(self, key: str) -> None:
        """Remove the finalizer of a pod without a Job; source: ``syncOrphanPod``."""
        pod = self.pods.get_by_key(key)
        if pod is None or not _orphan(pod):
            return
        if adopters(self.jobs, pod, lambda job, _: not (is_being_deleted(job) or is_finished(job))):
            return
        if owner := owner_of_controller(pod):
            # If no Job has taken the name of its owner, `_free_orphans` releases it.
            job = self.jobs.get(owner["name"], namespace_of(pod))
            if owner["kind"] != "Job" or job is None or uid_of(job) == owner["uid"]:
                return
        await self._release(pod)

    # -- pods --------------------------------------------------------------------------------------

    async def _manage(self, key: str, job: Object, step: Plan) -> ApiError | ClientError | None:
        """Create and delete pods; return the first error."""
        control, expectations = self.pod_control, self.expectations
        try:
            if step.delete:
                if step.uncounted:
                    for pod in step.delete:
                        await self._release(pod, key)
                await control.delete_pods(key, expectations, job, step.delete)
            elif step.indexes:
                await self._create_indexed(key, job, step)
            elif step.create:
                template = pod_template(job)
                await control.create_pods(key, expectations, template, job, step.create)
        except (ApiError, ClientError) as problem:
            return problem
        return None

    async def _create_indexed(self, key: str, job: Object, step: Plan) -> None:
        async def create(number: int) -> None:
            index = step.indexes[number]
            template = pod_template(job, index, step.replaces.get(index))
            await self.pod_control.create_pod(template, job, name_prefix(job, index))

        await create_expected(key, self.expectations, len(step.indexes), create)


def _untracked(pod: Object) -> Object:
    """Return a pod without the Job tracking finalizer."""
    remaining = [finalizer for finalizer in finalizers_of(pod) if finalizer != TRACKING_FINALIZER]
    return replaced(pod, remaining, "metadata", "finalizers")


def _orphan(pod: Object) -> tuple[str, ...]:
    """Return the queue key of a pod with the finalizer that may have lost its Job."""
    waits = is_tracked(pod) and (is_being_deleted(pod) or owner_of_controller(pod) is None)
    return (_ORPHANS + key_of(pod),) if waits else ()


def name_prefix(job: Object, index: int) -> str:
    """Return the prefix of the names of an index's pods; source: ``podGenerateNameWithIndex``."""
    end = f"-{index}-"
    return name_of(job)[: MAX_GENERATED_NAME - len(end)] + end


def pod_template(job: Object, index: int | None = None, replaced: Object | None = None) -> Object:
    """Return the template of a Job's pods, with the finalizer, the labels and the index.

    Args:
        index: the completion index; None for a Job without indexes.
        replaced: the failed pod that is replaced, if failures are limited per index.
    """
    template: Object = deep_copy(job["spec"]["template"])
    if not job["spec"].get("manualSelector"):
        labels = {
            "job-name": name_of(job),
            "batch.kubernetes.io/job-name": name_of(job),
            "controller-uid": uid_of(job),
            CONTROLLER_UID: uid_of(job),
        }
        put(template, {**labels_of(template), **labels}, "metadata", "labels")
    finalizers = field(template, "metadata", "finalizers", default=[])
    put(template, [*dict.fromkeys([*finalizers, TRACKING_FINALIZER])], "metadata", "finalizers")
    if index is None:
        return template
    annotations = {**annotations_of(template), COMPLETION_INDEX: str(index)}
    if has_limit_per_index(job):
        annotations |= next_failure_counts(job, replaced)
    put(template, annotations, "metadata", "annotations")
    put(template, {**labels_of(template), COMPLETION_INDEX: str(index)}, "metadata", "labels")
    spec: Object = template["spec"]
    spec["hostname"] = f"{name_of(job)}-{index}"
    source = {
        "fieldRef": {"apiVersion": "v1", "fieldPath": f"metadata.labels['{COMPLETION_INDEX}']"}
    }
    variable = {"name": INDEX_VARIABLE, "valueFrom": source}
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        known = container.get("env") or []
        if all(variable["name"] != INDEX_VARIABLE for variable in known):
            container["env"] = [*known, variable]
    return template
