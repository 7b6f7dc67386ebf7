"""Tests of CronJobs: each run once, and those that were missed."""

from collections.abc import Sequence
from typing import Any

import pytest

from kactors.api.cron_schedule import parse_schedule
from kactors.api.errors import Forbidden
from kactors.api.meta import annotations_of, controller_ref, name_of
from kactors.api.objects import Object, replaced
from kactors.api.times import format_time
from kactors.controllers.cronjob.controller import CronJobController
from kactors.controllers.cronjob.decisions import SCHEDULED_AT, Plan, plan, reference_to
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import at, make


def cron_job(
    schedule: str = "*/5 * * * *", last: str = "", active: Sequence[Object] = (), **spec: Any
) -> Object:
    """Return a CronJob that was made at 22:13:20, and names these Jobs as active."""
    wanted = {
        "schedule": schedule,
        "concurrencyPolicy": "Allow",
        "jobTemplate": {"spec": {"template": {"spec": {}}}},
        **spec,
    }
    status: Object = {"lastScheduleTime": last} if last else {}
    if active:
        status["active"] = [reference_to(job) for job in active]
    return make("batch/v1", "CronJob", "tick", spec=wanted, status=status)


def running(name: str = "tick-1") -> Object:
    """Return a Job that is not over."""
    return make("batch/v1", "Job", name, spec={}, status={})


def ended(number: int, kind: str = "Complete") -> Object:
    """Return a Job that is over."""
    start = f"2023-11-14T21:{number:02}:00Z"
    status = {"conditions": [{"type": kind, "status": "True"}], "startTime": start,
              "completionTime": start}  # fmt: skip
    return make("batch/v1", "Job", f"tick-{number}", spec={}, status=status)


def step(job: Object, seconds: float, *jobs: Object) -> Plan:
    """Return what is done so many seconds after the CronJob was made."""
    return plan(job, parse_schedule(job["spec"]["schedule"]), jobs, at(seconds))


def test_before_and_at_the_time() -> None:
    """Nothing happens before; at 22:15 there is a Job, once."""
    early = step(cron_job(), 60)
    assert early.create is None
    assert early.check_in == 40.1
    due = step(cron_job(), 101)
    assert due.create is not None
    assert annotations_of(due.create)[SCHEDULED_AT] == "2023-11-14T22:15:00Z"
    assert due.due == "2023-11-14T22:15:00Z"
    again = step(cron_job(last="2023-11-14T22:15:00Z"), 102)
    assert again.create is None
    known = make("batch/v1", "Job", name_of(due.create), status={})
    assert step(cron_job(active=[known]), 102, known).create is None


def before(kind: str) -> tuple[Object, ...]:
    """Return the Job of 22:00: still running, over, or none."""
    name = "tick-28333320"
    done = {"conditions": [{"type": "Complete", "status": "True"}]}
    status = {"running": {}, "over": done}.get(kind)
    return () if status is None else (make("batch/v1", "Job", name, spec={}, status=status),)


HOUR = 46 * 60 + 40  # from the creation, at 22:13:20, to 23:00
WEEK = 7 * 24 * 3600


@pytest.mark.parametrize("policy", ["Allow", "Forbid", "Replace"])
@pytest.mark.parametrize("prior", ["none", "over", "running"])
@pytest.mark.parametrize(
    ("seconds", "spec", "starts", "check_in", "many"),
    [
        (HOUR - 60, {}, False, 60.1, False),
        (HOUR + 60, {}, True, 3540.1, False),
        (HOUR + 60, {"suspend": True}, False, None, False),
        (HOUR + 60, {"startingDeadlineSeconds": 10}, False, 3540.1, False),
        (HOUR + 60, {"startingDeadlineSeconds": 10**6}, True, 3540.1, False),
        (HOUR + WEEK, {}, True, 3600.1, True),
        (HOUR + WEEK, {"startingDeadlineSeconds": 10**6}, True, 3600.1, True),
        (HOUR + WEEK, {"startingDeadlineSeconds": 7200}, True, 3600.1, False),
        (HOUR + WEEK, {"startingDeadlineSeconds": 10}, True, 3600.1, False),
    ],
)
def test_a_run_starts_by_time_policy_and_deadline(
    policy: str, prior: str, seconds: int, spec: Object, starts: bool, check_in: float | None,
    many: bool,
) -> None:  # fmt: skip
    """The rows of upstream's ``TestControllerV2SyncCronJob``, for a run at each hour."""
    jobs = before(prior)
    last = "2023-11-14T22:00:00Z" if jobs else ""
    job = cron_job("0 * * * *", last, jobs, concurrencyPolicy=policy, **spec)
    found = step(job, seconds, *jobs)
    blocked = policy == "Forbid" and prior == "running"
    assert (found.create is not None) is (starts and not blocked)
    assert len(found.delete) == (starts and policy == "Replace" and prior == "running")
    assert found.check_in == check_in
    reasons = {note.reason for note in found.notes}
    assert ("TooManyMissedTimes" in reasons) is many


def test_missed_runs() -> None:
    """Of several missed runs only the last is made up for, and only within the deadline."""
    late = step(cron_job(), 3600)
    assert late.create is not None
    assert late.due == "2023-11-14T23:10:00Z"
    assert step(cron_job(startingDeadlineSeconds=600), 3600).create is not None
    assert step(cron_job(startingDeadlineSeconds=60), 3600).create is None


def test_concurrency() -> None:
    """Allow starts another, Forbid waits, Replace deletes what runs."""
    job = running()
    assert step(cron_job(active=[job]), 101, job).create is not None
    forbid = step(cron_job(active=[job], concurrencyPolicy="Forbid"), 101, job)
    assert (forbid.create, forbid.reason) == (None, "JobAlreadyActive")
    replace = step(cron_job(active=[job], concurrencyPolicy="Replace"), 101, job)
    assert replace.create is not None
    assert [name_of(job) for job in replace.delete] == ["tick-1"]
    assert [reference["name"] for reference in forbid.status["active"]] == ["tick-1"]


@pytest.mark.parametrize("policy", ["Forbid", "Replace"])
def test_a_job_that_was_made_by_hand_goes_its_own_way(policy: str) -> None:
    """It is reported, hinders no run, is not replaced, and is not taken into the status."""
    found = step(cron_job(concurrencyPolicy=policy), 101, running("by-hand"))
    assert found.create is not None
    assert (found.delete, found.reason) == ((), "UnexpectedJob")
    assert "active" not in found.status


EVERY_ROWS = [  # minutes: since the creation, since the last run; then what is expected
    (1, None, {}, False, "none", 59),
    (60, None, {}, True, "none", 60),
    (60 + 11 / 60, None, {"startingDeadlineSeconds": 10}, False, "none", 60 - 11 / 60),
    (60 + 9 / 60, None, {"startingDeadlineSeconds": 10**6}, True, "none", 60 - 9 / 60),
    (61, 1, {}, False, "over", 59),
    (121, 61, {}, True, "over", 59),
    (120 + 11 / 60, 60 + 11 / 60, {"startingDeadlineSeconds": 10}, False, "over", 60 - 11 / 60),
    (61, 1, {}, False, "running", 59),
    (122, 62, {}, True, "running", 58),
    (120 + 9 / 60, 60 + 9 / 60, {"startingDeadlineSeconds": 10**6}, True, "running", 60 - 9 / 60),
]


@pytest.mark.parametrize(("age", "since", "spec", "starts", "prior", "check_in"), EVERY_ROWS)
def test_intervals_start_runs_as_upstreams(
    age: float, since: float | None, spec: Object, starts: bool, prior: str, check_in: float
) -> None:
    """The rows of ``TestControllerV2SyncCronJob`` with the schedule ``@every 1h``."""
    jobs = before(prior)
    last = "" if since is None else format_time(at(round(60 * (age - since))))
    running_jobs = jobs if prior == "running" else ()
    found = step(cron_job("@every 1h", last, running_jobs, **spec), round(60 * age), *jobs)
    assert (found.create is not None) is starts
    assert found.check_in == pytest.approx(60 * check_in + 0.1)


def test_suspended() -> None:
    """A suspended CronJob starts nothing."""
    assert step(cron_job(suspend=True), 101).create is None


def test_history() -> None:
    jobs = [*(ended(number) for number in range(5)), ended(8, "Failed"), ended(9, "Failed")]
    found = step(cron_job(), 1, *jobs)
    assert [name_of(job) for job in found.delete] == ["tick-0", "tick-1", "tick-8"]
    assert found.status["lastSuccessfulTime"] == "2023-11-14T21:04:00Z"


def test_jobs_that_never_started_are_the_youngest() -> None:
    """The rows of upstream's ``TestByJobStartTime``: by start, then by name."""
    never = replaced(ended(7), "", "status", "startTime")
    found = step(cron_job(successfulJobsHistoryLimit=2), 1, never, ended(2), ended(1), ended(2))
    assert [name_of(job) for job in found.delete] == ["tick-1", "tick-2"]


@pytest.mark.slow
def test_before_an_apiserver() -> None:
    """Over an hour there is a Job every five minutes, each once, also after a restart."""
    with ControlPlane() as plane:
        plane.run(CronJobController)
        plane.create("cronjobs", cron_job())
        plane.create("cronjobs", replaced(cron_job("never"), "wrong", "metadata", "name"))
        for _ in range(12):
            plane.settle(300.0)
            plane.world.hosts["kcm"].machine.crash()
            plane.world.hosts["kcm"].machine.restart()
        plane.settle(5.0)
        times = [annotations_of(obj)[SCHEDULED_AT] for obj in plane.objects("jobs").values()]
        assert len(times) == len(set(times)) == 12
        reasons = {obj["reason"] for obj in plane.objects("events").values()}
        assert "UnparseableSchedule" in reasons


def test_a_job_that_is_deleted_as_soon_as_it_ends_is_not_reported_as_missing() -> None:
    done = ended(1)
    made = step(cron_job(active=[done], successfulJobsHistoryLimit=0), 60, done)
    assert (made.delete, made.notes) == ((done,), ())
    assert step(cron_job(active=[done]), 60).reason == "MissingJob"


@pytest.mark.parametrize(("verb", "active"), [("create", 0), ("delete", 1)])
def test_a_refused_write_holds_up_neither_the_status_nor_other_jobs(verb: str, active: int) -> None:
    refusal = Forbidden("jobs", "", "denied")
    with ControlPlane() as plane:
        late = cron_job("0 0 1 1 *", "2000-01-01T00:00:00Z", successfulJobsHistoryLimit=0)
        owner = controller_ref(plane.create("cronjobs", late))
        plane.create("jobs", replaced(ended(1), [owner], "metadata", "ownerReferences"))
        plane.all[0].before = lambda request: (
            refusal if (request.verb, request.resource) == (verb, "jobs") else None
        )
        plane.run(CronJobController)
        plane.settle()
        status = plane.objects("cronjobs")["default/tick"]["status"]
        assert "lastSuccessfulTime" in status
        assert len(status.get("active", ())) == active
        reasons = {event["reason"] for event in plane.objects("events").values()}
        assert f"Failed{verb.title()}" in reasons
