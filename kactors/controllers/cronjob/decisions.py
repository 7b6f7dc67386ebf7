"""Decisions of the CronJob controller: Jobs to start and to delete, and the status.

Source: kubernetes pkg/controller/cronjob/cronjob_controllerv2.go (syncCronJob,
cleanupFinishedJobs), utils.go.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Final
from zoneinfo import ZoneInfo

import attrs

from kactors.api.meta import (
    api_version_of,
    controller_ref,
    creation_time_of,
    is_being_deleted,
    is_true,
    kind_of,
    name_of,
    namespace_of,
    resource_version_of,
    uid_of,
)
from kactors.api.objects import Object, deep_copy, field
from kactors.api.times import format_time, parse_time
from kactors.client.events import NORMAL, WARNING
from kactors.controllers.job.decisions import is_finished
from kactors.controllers.pods import SECOND
from kactors.interpreter import classes
lazy from kactors.api.cron_schedule import MINUTE, CronSchedule

_MANY: Final = 100
_TOO_MANY: Final = (
    "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew"
)
_NO_RUN: Final = "time difference between two schedules is less than 1 second"
SCHEDULED_AT: Final = "batch.kubernetes.io/cronjob-scheduled-timestamp"


@classes.frozen
class Note:
    """An event to record: its type, reason and message."""

    type: str
    reason: str
    message: str


@classes.frozen
class Plan:
    """The actions for a CronJob.

    Attributes:
        status: as it should be when all is done.
        create: the Job whose time has come.
        due: the scheduled time, for ``lastScheduleTime``.
        delete: Jobs that make room for it, or that are beyond the limits of the history.
        check_in: seconds until the next run.
        notes: events about observed Jobs, and about runs that do not start.
    """

    status: Object
    create: Object | None = None
    due: str = ""
    delete: tuple[Object, ...] = ()
    check_in: float | None = None
    notes: tuple[Note, ...] = ()

    @property
    def reason(self) -> str:
        """The reason of the last event; empty if there is none."""
        return self.notes[-1].reason if self.notes else ""

    @property
    def message(self) -> str:
        """The message of the last event; empty if there is none."""
        return self.notes[-1].message if self.notes else ""


def job_of(cron_job: Object, scheduled_ns: int) -> Object:
    """Return the Job for one run, named after its time, so that no run happens twice."""
    template: Object = field(cron_job, "spec", "jobTemplate", default={})
    metadata = deep_copy(template.get("metadata") or {})
    annotations = {
        **(metadata.get("annotations") or {}),
        SCHEDULED_AT: _in_its_zone(cron_job, scheduled_ns),
    }
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "name": f"{name_of(cron_job)}-{scheduled_ns // MINUTE}",
            "namespace": namespace_of(cron_job),
            "labels": metadata.get("labels") or {},
            "annotations": annotations,
            "ownerReferences": [controller_ref(cron_job)],
        },
        "spec": deep_copy(template.get("spec") or {}),
    }


def _in_its_zone(cron_job: Object, time_ns: int) -> str:
    """Convert a time to the CronJob's time zone."""
    zone = field(cron_job, "spec", "timeZone")
    moment = datetime.fromtimestamp(time_ns // SECOND, ZoneInfo(zone) if zone else UTC)
    return moment.isoformat().replace("+00:00", "Z")


def plan(cron_job: Object, schedule: "CronSchedule", jobs: Sequence[Object], now_ns: int) -> Plan:
    """Return the actions that are due.

    Args:
        cron_job: the CronJob.
        schedule: the parsed schedule.
        jobs: the Jobs that it controls, and those in its status.
        now_ns: nanoseconds since 1970.
    """
    known = observe(cron_job, jobs)
    if is_being_deleted(cron_job) or field(cron_job, "spec", "suspend"):
        return known
    check_in = next_run_in(cron_job, schedule, now_ns)
    quiet = attrs.evolve(known, check_in=check_in)
    if check_in is None:
        message = f"invalid schedule: {cron_job['spec']['schedule']} : {_NO_RUN}"
        return attrs.evolve(quiet, notes=(*quiet.notes, Note(WARNING, "InvalidSchedule", message)))
    due, missed = _due(cron_job, schedule, now_ns)
    if due is None:
        return quiet
    if missed > _MANY:
        note = Note(WARNING, "TooManyMissedTimes", _TOO_MANY)
        quiet = attrs.evolve(quiet, notes=(*quiet.notes, note))

    job = job_of(cron_job, due)
    started = [reference.get("name", "") for reference in quiet.status.get("active", ())]
    last = field(cron_job, "status", "lastScheduleTime")
    if name_of(job) in started or (last and parse_time(last) == due):
        return quiet
    policy = field(cron_job, "spec", "concurrencyPolicy", default="Allow")
    if policy == "Forbid" and started:
        message = (
            "Not starting job because prior execution is running and concurrency policy is Forbid"
        )
        return attrs.evolve(quiet, notes=(*quiet.notes, Note(NORMAL, "JobAlreadyActive", message)))
    if policy == "Replace" and started:
        active = {reference.get("uid", "") for reference in quiet.status["active"]}
        replaced = tuple(job for job in jobs if uid_of(job) in active)
        status = {key: value for key, value in quiet.status.items() if key != "active"}
        quiet = attrs.evolve(quiet, status=status, delete=(*quiet.delete, *replaced))
    return attrs.evolve(quiet, create=job, due=format_time(due))


def observe(cron_job: Object, jobs: Sequence[Object]) -> Plan:
    """Return the updated status and the old Jobs to delete, without starting a Job.

    Only Jobs that the status names as active count as runs. Other Jobs that the CronJob controls,
    such as those that ``kubectl create job --from`` creates, are ignored.
    """
    delete = _jobs_beyond_history_limits(cron_job, jobs)
    notes = tuple(_seen(cron_job, jobs, deleted={uid_of(job) for job in delete}))
    return Plan(_compute_status(cron_job, jobs), delete=delete, notes=notes)


def next_run_in(cron_job: Object, schedule: "CronSchedule", now_ns: int) -> float | None:
    """Return the seconds until the next run; ``None`` if there is none.

    An interval of ``@every`` begins at the last scheduled run, whether or not that was started.

    Source: ``nextScheduleTimeDuration``.
    """
    earliest = _last_schedule_ns(cron_job)
    following = schedule.next_after(schedule.last_until(earliest, now_ns) or earliest)
    if following is not None and following <= now_ns:  # the clock was behind the last run
        following = schedule.next_after(now_ns)
    return None if following is None else (following - now_ns) / SECOND + 0.1


def _last_schedule_ns(cron_job: Object) -> int:
    last = field(cron_job, "status", "lastScheduleTime")
    return parse_time(last) if last else creation_time_of(cron_job)


def _due(cron_job: Object, schedule: "CronSchedule", now_ns: int) -> tuple[int | None, int]:
    """Return the latest due run that was not started, and an estimate of the missed runs.

    As upstream, it takes all intervals to be as long as the first, and searches only the last two.
    So no run is due in a longer gap of the schedule, such as the night of ``*/5 9-17 * * *``.

    Source: ``mostRecentScheduleTime``.
    """
    first = schedule.next_after(_earliest(cron_job, now_ns))
    if first is None or first > now_ns:
        return None, 0
    second = schedule.next_after(first)
    if second is None or second > now_ns:
        return first, 0
    missed = (now_ns - first) // (second - first) + 1
    return schedule.last_until(first + (missed - 2) * (second - first), now_ns), missed


def _earliest(cron_job: Object, now_ns: int) -> int:
    """Return the time since which missed runs are considered.

    As upstream's, it is where ``@every`` counts from: with a deadline that is shorter than its
    interval, no run is ever due.
    """
    earliest = _last_schedule_ns(cron_job)
    deadline = field(cron_job, "spec", "startingDeadlineSeconds")
    if deadline is not None:
        earliest = max(earliest, now_ns - deadline * SECOND)
    return earliest


def reference_to(job: Object) -> Object:
    """Return the reference to an active Job for the status."""
    return {
        "apiVersion": api_version_of(job) or "batch/v1",
        "kind": kind_of(job) or "Job",
        "name": name_of(job),
        "namespace": namespace_of(job),
        "uid": uid_of(job),
        "resourceVersion": resource_version_of(job),
    }


def is_unexpected(cron_job: Object, job: Object) -> bool:
    """Return whether a Job runs although the status does not name it."""
    listed = {
        reference.get("uid", "") for reference in field(cron_job, "status", "active", default=())
    }
    return uid_of(job) not in listed and not is_finished(job)


def _seen(cron_job: Object, jobs: Sequence[Object], deleted: set[str]) -> Iterator[Note]:
    """Yield events about Jobs that have finished, disappeared, or are not in the status."""
    listed = {
        reference.get("uid", ""): reference.get("name", "")
        for reference in field(cron_job, "status", "active", default=())
        if reference.get("uid") not in deleted  # upstream takes these off the list before it looks
    }
    for job in jobs:
        known = uid_of(job) in listed
        if is_finished(job) and known:
            kind = "Complete" if is_true(job, "Complete") else "Failed"
            message = f"Saw completed job: {name_of(job)}, condition: {kind}"
            yield Note(NORMAL, "SawCompletedJob", message)
        elif not is_finished(job) and not known:
            message = f"Saw a job that the controller did not create or forgot: {name_of(job)}"
            yield Note(WARNING, "UnexpectedJob", message)
    there = {uid_of(job) for job in jobs}
    for uid, name in listed.items():
        if uid not in there:
            yield Note(NORMAL, "MissingJob", f"Active job went missing: {name}")


def _compute_status(cron_job: Object, jobs: Sequence[Object]) -> Object:
    status: Object = {**(cron_job.get("status") or {})}
    running = {uid_of(job) for job in jobs if not is_finished(job)}
    active = [
        reference
        for reference in status.pop("active", None) or ()
        if reference.get("uid", "") in running
    ]
    if active:
        status["active"] = active
    ends = [status.get("lastSuccessfulTime"), *(_completed_at(job) for job in jobs)]
    times = [end for end in ends if end]
    if times:
        status["lastSuccessfulTime"] = max(times)
    return status


def _completed_at(job: Object) -> str | None:
    return field(job, "status", "completionTime") if is_true(job, "Complete") else None


def _age(job: Object) -> tuple[bool, str, str]:
    """Return the sorting key of a Job by start time; source: ``byJobStartTime``."""
    start = field(job, "status", "startTime", default="")
    return not start, start, name_of(job)


def _jobs_beyond_history_limits(cron_job: Object, jobs: Sequence[Object]) -> tuple[Object, ...]:
    surplus: list[Object] = []
    for kind, key, default in (
        ("Complete", "successfulJobsHistoryLimit", 3),
        ("Failed", "failedJobsHistoryLimit", 1),
    ):
        limit: int = field(cron_job, "spec", key, default=default)
        ended = [job for job in jobs if is_finished(job) and is_true(job, kind)]
        ended.sort(key=_age)
        surplus.extend(ended[: max(0, len(ended) - limit)])
    return tuple(surplus)
