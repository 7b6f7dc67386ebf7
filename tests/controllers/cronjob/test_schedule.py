"""Tests of schedules in cron's language."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.cron_schedule import MalformedSchedule, parse_schedule
from kactors.api.times import format_time, parse_time


def after(schedule: str, time: str, zone: str = "") -> str | None:
    """Return the first run after a time."""
    found = parse_schedule(schedule, zone).next_after(parse_time(time))
    return None if found is None else format_time(found)


@pytest.mark.parametrize(
    ("schedule", "time", "expected"),
    [
        ("* * * * *", "2026-01-01T00:00:30Z", "2026-01-01T00:01:00Z"),
        ("*/15 * * * *", "2026-01-01T00:15:00Z", "2026-01-01T00:30:00Z"),
        ("5/20 * * * *", "2026-01-01T00:30:00Z", "2026-01-01T00:45:00Z"),
        ("30 4 * * MON-FRI", "2026-01-02T12:00:00Z", "2026-01-05T04:30:00Z"),
        ("0 0 13 * 5", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"),
        ("0 0 13 * ?", "2026-01-01T00:00:00Z", "2026-01-13T00:00:00Z"),
        ("0 0 * * SUN", "2026-01-01T00:00:00Z", "2026-01-04T00:00:00Z"),
        ("0 0 * * 5/2", "2026-01-03T00:00:00Z", "2026-01-09T00:00:00Z"),
        ("0 0 */2 * 1", "2026-01-01T00:00:00Z", "2026-01-03T00:00:00Z"),
        ("0 0 */2 * 1", "2026-01-11T00:00:00Z", "2026-01-12T00:00:00Z"),
        ("0 0 */1 * 1", "2026-01-01T00:00:00Z", "2026-01-05T00:00:00Z"),
        ("0 12 29 feb *", "2026-01-01T00:00:00Z", "2028-02-29T12:00:00Z"),
        ("0 0 30 2 *", "2026-01-01T00:00:00Z", None),
        ("0 0 31 1,12 *", "2026-02-01T00:00:00Z", "2026-12-31T00:00:00Z"),
        ("1,,30, * * * *", "2026-01-01T00:01:00Z", "2026-01-01T00:30:00Z"),
        ("0 *-5 * * *", "2026-01-01T07:00:00Z", "2026-01-01T08:00:00Z"),
        ("@hourly", "2026-01-01T00:00:00Z", "2026-01-01T01:00:00Z"),
        ("@yearly", "2026-01-01T00:00:00Z", "2027-01-01T00:00:00Z"),
        ("@every 0s", "2026-01-01T00:00:10Z", "2026-01-01T00:00:11Z"),
        ("+5 * * * *", "2026-01-01T00:00:10Z", "2026-01-01T00:05:00Z"),
        ("@every 1h30m", "2026-01-01T00:00:10Z", "2026-01-01T01:30:10Z"),
    ],
)
def test_next(schedule: str, time: str, expected: str | None) -> None:
    """The next run is the first minute that all fields allow."""
    assert after(schedule, time) == expected


@pytest.mark.parametrize(
    ("schedule", "zone", "time", "expected"),
    [
        # An hour that a zone leaves out has no runs.
        ("30 2 * * *", "Europe/Berlin", "2026-03-28T02:00:00Z", "2026-03-30T00:30:00Z"),
        # One that it repeats has them twice.
        ("30 2 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", "2026-10-25T00:30:00Z"),
        ("30 2 * * *", "Europe/Berlin", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"),
        ("30 2 * * *", "Europe/Berlin", "2026-10-25T01:30:00Z", "2026-10-26T01:30:00Z"),
        ("30 1 4 11 *", "America/New_York", "2012-11-04T05:45:00Z", "2012-11-04T06:30:00Z"),
        ("30 2 11 3 *", "America/New_York", "2012-03-11T05:00:00Z", "2013-03-11T06:30:00Z"),
        # A day may begin at one o'clock.
        ("0 * * * *", "America/Sao_Paulo", "2018-11-04T02:30:00Z", "2018-11-04T03:00:00Z"),
        ("15 1 4 * *", "America/Sao_Paulo", "2018-11-02T00:00:00Z", "2018-11-04T03:15:00Z"),
    ],
)
def test_clocks_that_are_put_forward_and_back(
    schedule: str, zone: str, time: str, expected: str
) -> None:
    """Runs follow what the zone's clocks show, as in upstream's library."""
    assert after(schedule, time, zone) == expected


@pytest.mark.parametrize(
    "text", ["", "* * * *", "60 * * * *", "* * 0 * *", "a * * * *", "5-1 * * * *", "*/0 * * * *",
             "@every  1m", "@every soon", "@sometimes", "* * * 13 *", "-1 * * * *",
             "0 0 * * 7", "* * * * 5-7", "*/x * * * *", ", * * * *", "1-2-3 * * * *",
             "*/2/3 * * * *"],
)  # fmt: skip
def test_what_is_no_schedule(text: str) -> None:
    """Nonsense is refused, with what was given."""
    with pytest.raises(MalformedSchedule, match="was given as a schedule"):
        parse_schedule(text)


def test_no_such_zone() -> None:
    """An unknown time zone is refused."""
    with pytest.raises(MalformedSchedule, match="no time zone"):
        parse_schedule("* * * * *", "Nowhere/At_All")


@pytest.mark.slow
@given(
    minute=st.sets(st.integers(0, 59), min_size=1, max_size=3),
    hour=st.sets(st.integers(0, 23), min_size=1, max_size=3),
    weekday=st.sets(st.integers(0, 6), min_size=1, max_size=3),
    start=st.integers(0, 10**9),
)
def test_a_run_is_the_first_that_matches(
    minute: set[int], hour: set[int], weekday: set[int], start: int
) -> None:
    """A run matches every field, and no minute before it does."""
    fields = [",".join(map(str, sorted(values))) for values in (minute, hour, weekday)]
    schedule = parse_schedule(f"{fields[0]} {fields[1]} * * {fields[2]}")

    def matches(moment: datetime) -> bool:
        return (moment.minute in minute and moment.hour in hour
                and moment.isoweekday() % 7 in weekday)  # fmt: skip

    found = schedule.next_after(start * 10**9)
    assert found is not None
    moment = datetime.fromtimestamp(start - start % 60, UTC) + timedelta(minutes=1)
    while not matches(moment):
        moment += timedelta(minutes=1)
    assert moment.timestamp() * 10**9 == found
    assert schedule.last_until(start * 10**9, found) == found
    assert schedule.last_until(start * 10**9, found - 1) is None


def test_the_last_run() -> None:
    """Long after many runs the last of them is found."""
    minutely = parse_schedule("* * * * *")
    now = parse_time("2026-01-01T00:00:30Z")
    assert minutely.last_until(0, now) == now - 30 * 10**9
    yearly = parse_schedule("@yearly")
    assert yearly.last_until(0, now) == now - 30 * 10**9


def test_intervals_count_from_the_beginning_that_is_given() -> None:
    """The last run of ``@every`` is a whole number of intervals after it."""
    every = parse_schedule("@every 10m")
    start = parse_time("2026-01-01T00:03:00Z")
    now = parse_time("2026-01-01T05:00:00Z")
    assert every.last_until(start, now) == parse_time("2026-01-01T04:53:00Z")
    assert every.last_until(start, start + 599 * 10**9) is None
