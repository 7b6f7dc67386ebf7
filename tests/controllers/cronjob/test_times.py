"""Tests of which run of a CronJob is due, and when the next one is.

The rules are those of upstream's tests of ``mostRecentScheduleTime`` and
``nextScheduleTimeDuration``.
"""

from typing import Any

import pytest

from kactors.api.cron_schedule import parse_schedule
from kactors.api.objects import Object
from kactors.api.times import format_time, parse_time
from kactors.controllers.cronjob.decisions import SCHEDULED_AT, job_of, next_run_in, plan
from tests.controllers.objects import make

MINUTE = 60
HOUR = 60 * MINUTE
DAY = 24 * HOUR
SECOND_NS = 10**9
TOP_OF_THE_HOUR = parse_time("2016-05-19T10:00:00Z")  # a Thursday
WORKDAYS_AT_HALF_PAST = "30 6-16/4 * * 1-5"
WORKDAYS_AROUND_NOON = "30 10,11,12 * * 1-5"


def moment(seconds: float) -> int:
    """Return the time so many seconds after the top of the hour."""
    return TOP_OF_THE_HOUR + int(seconds * SECOND_NS)


def cron_job(schedule: str, created: float, last: float | None, **spec: Any) -> Object:
    """Return a CronJob with the times of its creation and its last run."""
    template = {"spec": {"template": {"spec": {}}}}
    status = {} if last is None else {"lastScheduleTime": format_time(moment(last))}
    wanted = {"schedule": schedule, "jobTemplate": template, **spec}
    found = make("batch/v1", "CronJob", "tick", spec=wanted, status=status)
    found["metadata"]["creationTimestamp"] = format_time(moment(created))
    return found


@pytest.mark.parametrize(
    ("schedule", "created", "last", "deadline", "now", "due"),
    [
        ("0 * * * *", 0, None, None, 30, None),
        ("0 * * * *", 0, None, None, 61 * MINUTE, 60 * MINUTE),
        ("0 * * * *", 10, None, None, 301 * MINUTE, 300 * MINUTE),
        (WORKDAYS_AT_HALF_PAST, 0, 30 * MINUTE, None, DAY + 31 * MINUTE, DAY + 30 * MINUTE),
        (WORKDAYS_AT_HALF_PAST, 0, 30 * MINUTE, None, 4 * DAY + 31 * MINUTE, 4 * DAY + 30 * MINUTE),
        (WORKDAYS_AROUND_NOON, 0, DAY + 150 * MINUTE, None, DAY + 6 * HOUR + 30 * MINUTE, None),
        ("*/5 * * * *", 0, 30 * MINUTE, None, 31 * MINUTE, None),
        ("*/5 11 * * *", 0, None, None, 119 * MINUTE, 115 * MINUTE),
        ("*/5 11 * * *", 0, None, None, 120 * MINUTE, None),
        (WORKDAYS_AROUND_NOON, 0, 30 * MINUTE, None, DAY + 6 * HOUR + 30 * MINUTE, None),
        ("@every 1h", 0, 1 * MINUTE, None, 7 * DAY, 7 * DAY - 59 * MINUTE),
        ("@every 1h", 0, 1 * MINUTE, 10, 7 * DAY, None),
        ("59 23 31 2 *", 0, None, None, 400 * DAY, None),
        ("0 * * * *", 0, None, 60, 5 * HOUR + 30, 5 * HOUR),
        ("0 * * * *", 0, None, 60, 5 * HOUR + 90, None),
    ],
)
def test_the_latest_run_that_was_missed_is_due(
    schedule: str,
    created: float,
    last: float | None,
    deadline: int | None,
    now: float,
    due: float | None,
) -> None:
    """A deadline hides older runs, and all of an interval that is longer."""
    spec = {} if deadline is None else {"startingDeadlineSeconds": deadline}
    step = plan(
        cron_job(schedule, created, last, **spec), parse_schedule(schedule), (), moment(now)
    )
    found = step.create and step.due
    assert found == (None if due is None else format_time(moment(due)))


def test_a_day_that_no_month_has_is_reported() -> None:
    """Validation lets it pass, as upstream's does."""
    never = "59 23 31 2 *"
    found = plan(cron_job(never, 0, None), parse_schedule(never), (), moment(HOUR))
    assert (found.create, found.check_in, found.reason) == (None, None, "InvalidSchedule")


@pytest.mark.parametrize(
    ("schedule", "last", "now", "expected"),
    [
        (WORKDAYS_AT_HALF_PAST, 30 * MINUTE, DAY + 31 * MINUTE, 4 * HOUR - MINUTE),
        (WORKDAYS_AROUND_NOON, 30 * MINUTE, DAY + 6 * HOUR + 30 * MINUTE, 66 * HOUR),
        ("0 12 * * 4", 2 * HOUR, 19 * DAY + 90 * MINUTE, 48 * HOUR + 30 * MINUTE),
        ("0 12 * * 5", None, 6 * HOUR, 20 * HOUR),
        ("*/1 * * * *", -MINUTE, -1, 1),
        ("@every 3m", -MINUTE, -1, 2 * MINUTE + 1),
        ("@every 1m", -MINUTE, -1, 1),
    ],
)
def test_the_next_run_counts_from_now(
    schedule: str, last: float | None, now: float, expected: float
) -> None:
    """However many were missed; a tenth of a second is added for clocks that differ."""
    found = next_run_in(cron_job(schedule, 0, last), parse_schedule(schedule), moment(now))
    assert found == pytest.approx(expected + 0.1)


@pytest.mark.parametrize(
    ("zone", "shown"),
    [
        (None, "2016-05-19T10:00:00Z"),
        ("UTC", "2016-05-19T10:00:00Z"),
        ("Europe/Rome", "2016-05-19T12:00:00+02:00"),
    ],
)
def test_a_job_says_when_it_was_due_by_the_clocks_of_its_zone(zone: str | None, shown: str) -> None:
    """The rows of ``TestGetJobFromTemplate2``."""
    due = job_of(cron_job("* * * * *", 0, None, timeZone=zone), TOP_OF_THE_HOUR)
    assert due["metadata"]["annotations"] == {SCHEDULED_AT: shown}
