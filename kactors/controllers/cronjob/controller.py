"""The CronJob controller, which creates and deletes Jobs."""

from typing import ClassVar

import attrs

from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.meta import (
    is_being_deleted,
    is_controlled_by,
    key_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.client.errors import ClientError
from kactors.client.events import NORMAL, WARNING
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.controllers.cronjob.decisions import (
    Note,
    Plan,
    is_unexpected,
    next_run_in,
    observe,
    plan,
    reference_to,
)
from kactors.controllers.job.decisions import is_finished
from kactors.controllers.object_controller import BEHIND_SECONDS, ObjectController, OwnWrites
lazy from kactors.api.cron_schedule import (
    CronSchedule,
    MalformedSchedule,
    UnknownTimeZone,
    parse_schedule,
)


class CronJobController(ObjectController):
    """The CronJob controller: carries out the actions of `plan`.

    Source: kubernetes pkg/controller/cronjob/cronjob_controllerv2.go.
    """

    component: ClassVar[str] = "cronjob-controller"

    def setup(self) -> None:
        """Watch CronJobs and their Jobs."""
        cron_jobs = self.observes("cronjobs", lambda _: ())
        self.cron_jobs = cron_jobs.lister
        jobs = self.owns("jobs", "CronJob")
        self.jobs = jobs.lister
        self.status_writes = OwnWrites(cron_jobs)
        self.job_writes = OwnWrites(jobs)
        self.listen(
            cron_jobs,
            ResourceEventHandlerFuncs(
                add=self._enqueue, delete=self._enqueue, update=self._changed
            ),
        )

    def _enqueue(self, cron_job: Object) -> None:
        self.queue.add(key_of(cron_job))

    def _changed(self, old: Object, new: Object) -> None:
        """Reconcile a changed CronJob now, or at the next run if its schedule has changed.

        Source: ``updateCronJob``.
        """
        keys = ("schedule", "timeZone")
        if all(old["spec"].get(key) == new["spec"].get(key) for key in keys):
            self._enqueue(new)
            return
        try:
            wait = next_run_in(new, _schedule_of(new), self.now_ns())
        except MalformedSchedule:
            self._enqueue(new)
            return
        if wait is not None:
            self.queue.add_after(key_of(new), wait)

    async def reconcile(self, key: str) -> float | None:
        """Create a Job if a run is due; return the seconds until the next one."""
        cron_job = self.cron_jobs.get_by_key(key)
        if cron_job is None:
            return None
        if self.status_writes.behind(key) or self.job_writes.behind(key):
            return BEHIND_SECONDS
        jobs = [*self.jobs.controlled_by(uid_of(cron_job))]
        if any(is_unexpected(cron_job, job) for job in jobs):
            cron_job = await self._latest(cron_job, jobs)
        jobs += await self._not_in_cache(cron_job, jobs)
        try:
            step = plan(cron_job, _schedule_of(cron_job), jobs, self.now_ns())
        except MalformedSchedule as problem:
            step = observe(cron_job, jobs)
            suspended = field(cron_job, "spec", "suspend") and not isinstance(
                problem, UnknownTimeZone
            )
            if not (is_being_deleted(cron_job) or suspended):
                step = attrs.evolve(step, notes=(*step.notes, _schedule_warning(cron_job, problem)))
        await self._execute_plan(key, cron_job, step)
        return step.check_in

    async def _latest(self, cron_job: Object, jobs: list[Object]) -> Object:
        """Return the CronJob as the API server has it, if it names a Job that the cache's lacks.

        After a restart the cache of Jobs may be newer than that of CronJobs.
        """
        try:
            latest = await self.client.resource("cronjobs").get(
                name_of(cron_job), namespace_of(cron_job)
            )
        except NotFound:
            return cron_job
        is_newer = uid_of(latest) == uid_of(cron_job) and any(
            is_unexpected(cron_job, job) and not is_unexpected(latest, job) for job in jobs
        )
        return latest if is_newer else cron_job

    async def _not_in_cache(self, cron_job: Object, jobs: list[Object]) -> list[Object]:
        """Return the active Jobs in the status that are missing from the cache."""
        there = {uid_of(job) for job in jobs}
        fetched = []
        for reference in field(cron_job, "status", "active", default=()):
            if reference.get("uid") in there or "name" not in reference:
                continue
            try:
                job = await self.client.resource("jobs").get(
                    reference["name"], namespace_of(cron_job)
                )
            except NotFound:
                continue
            if uid_of(job) == reference.get("uid"):
                fetched.append(job)
        return fetched

    async def _execute_plan(self, key: str, cron_job: Object, step: Plan) -> None:
        for note in step.notes:
            self.recorder.event(cron_job, note.type, note.reason, note.message)
        jobs = self.client.resource("jobs")
        for old_job in step.delete:
            options = {"preconditions": {"uid": uid_of(old_job)}, "propagationPolicy": "Background"}
            try:
                await jobs.delete(name_of(old_job), namespace_of(old_job), options=options)
            except NotFound:
                continue
            except (ApiError, ClientError) as problem:
                self.recorder.event(cron_job, WARNING, "FailedDelete", f"Deleted job: {problem}")
                if is_finished(old_job):
                    continue  # only a Job that is to be replaced holds up the next one
                raise
            self.recorder.event(
                cron_job, NORMAL, "SuccessfulDelete", f"Deleted job {name_of(old_job)}"
            )
        status = step.status
        if step.create is not None:
            try:
                created = await self._create(key, cron_job, step.create)
            except ApiError, ClientError:
                if status != cron_job.get("status"):  # earlier Jobs may have ended
                    await self.write_status("cronjobs", cron_job, status)
                raise
            if created is not None:
                active = [*status.get("active", ()), reference_to(created)]
                status = {**status, "active": active, "lastScheduleTime": step.due}
        self.status_writes.note(key, await self.write_status("cronjobs", cron_job, status))

    async def _create(self, key: str, cron_job: Object, job: Object) -> Object | None:
        """Create a Job; return it, or the one that an earlier attempt has created."""
        jobs = self.client.resource("jobs")
        try:
            created = await jobs.create(job)
        except AlreadyExists:
            existing = await jobs.get(name_of(job), namespace_of(job))
            self.job_writes.note(key, existing)
            return existing if is_controlled_by(existing, cron_job) else None
        except ApiError as problem:
            if not problem.has_cause("NamespaceTerminating"):
                message = f"Error creating job: {problem}"
                self.recorder.event(cron_job, WARNING, "FailedCreate", message)
            raise
        self.job_writes.note(key, created)
        self.recorder.event(cron_job, NORMAL, "SuccessfulCreate", f"Created job {name_of(job)}")
        return created


def _schedule_of(cron_job: Object) -> "CronSchedule":
    spec: Object = cron_job["spec"]
    return parse_schedule(spec["schedule"], spec.get("timeZone") or "")


def _schedule_warning(cron_job: Object, problem: "MalformedSchedule") -> Note:
    spec: Object = cron_job["spec"]
    if isinstance(problem, UnknownTimeZone):
        zone = spec["timeZone"]
        message = f'invalid timeZone: "{zone}": unknown time zone {zone}'
        return Note(WARNING, "UnknownTimeZone", message)
    message = f'unparseable schedule: "{spec["schedule"]}" : {problem.why}'
    return Note(WARNING, "UnparseableSchedule", message)
