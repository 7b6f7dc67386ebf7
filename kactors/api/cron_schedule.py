"""Cron schedules: a parser of cron's language, and the times that a schedule names.

Five fields (minute, hour, day of month, month, day of week), each a list of numbers, names, ranges
and steps; or one of the macros ``@hourly``, ``@daily``, ``@weekly``, ``@monthly``, ``@yearly``; or
``@every`` and a duration. If both days are restricted, it is enough that one of them matches; ``*``
is no restriction, but ``*/2`` is one. When daylight saving time skips an hour, runs within it are
left out; when it repeats an hour, they happen twice.

Source: github.com/robfig/cron/v3 parser.go, spec.go (Next, dayMatches), which upstream uses.
"""

import re
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from typing import Final
from zoneinfo import ZoneInfo

import attrs

from kactors.api.errors import MalformedDuration
from kactors.api.go_text import quoted
from kactors.api.times import parse_duration
from kactors.errors import KactorsError

SECOND: Final = 10**9
MINUTE: Final = 60 * SECOND

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MACROS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
MONTHS: Final = (
    "jan",
    "feb",
    "mar",
    "apr",
    "may",
    "jun",
    "jul",
    "aug",
    "sep",
    "oct",
    "nov",
    "dec",
)
_DAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
_HORIZON: Final = timedelta(days=5 * 366)
"""A schedule without a run in five years, such as 30 February, has none."""


class MalformedSchedule(KactorsError, ValueError):
    """A text is not a valid cron schedule."""

    def __init__(self, text: str, why: str) -> None:
        self.why = why
        super().__init__(
            f"{text!r} was given as a schedule: {why}; write five fields (minute, hour, day of "
            "month, month, day of week), or one of @yearly, @monthly, @weekly, @daily, @hourly, "
            "@every DURATION"
        )


class UnknownTimeZone(MalformedSchedule):
    """A schedule's time zone is not in the time zone database."""


@attrs.frozen
class CronSchedule:
    """The times of repeated runs; made by `parse_schedule`.

    Attributes:
        minutes, hours, days, months, weekdays: the selected values; Sunday is 0.
        any_day: whether either the day or the weekday must match, because both are restricted.
        every_s: the interval in seconds of an ``@every`` schedule; 0 for others.
    """

    minutes: frozenset[int] = frozenset()
    hours: frozenset[int] = frozenset()
    days: frozenset[int] = frozenset()
    months: frozenset[int] = frozenset()
    weekdays: frozenset[int] = frozenset()
    any_day: bool = False
    zone: tzinfo = UTC
    every_s: int = 0

    def next_after(self, time_ns: int) -> int | None:
        """Return the first run after a time, both in nanoseconds since 1970; ``None`` for none."""
        if self.every_s:
            return (time_ns // SECOND + self.every_s) * SECOND
        moment = _EPOCH + timedelta(minutes=time_ns // MINUTE + 1)
        end = moment + _HORIZON
        while moment < end:
            later = self._skip(moment)
            if later is None:
                since = moment - _EPOCH
                return (since.days * 86_400 + since.seconds) * SECOND
            moment = later
        return None

    def last_until(self, earliest_ns: int, time_ns: int) -> int | None:
        """Return the last run after ``earliest_ns`` that is not after ``time_ns``."""
        if self.every_s:
            runs = (time_ns // SECOND - earliest_ns // SECOND) // self.every_s
            return (earliest_ns // SECOND + runs * self.every_s) * SECOND if runs > 0 else None
        # Looks back further and further, so that a minutely schedule is not walked through for
        # years, nor a yearly one looked for minute by minute.
        for minutes in (60, 1440, 31 * 1440, 366 * 1440, 10 * 366 * 1440):
            start = max(earliest_ns, time_ns - minutes * MINUTE)
            last, run = None, self.next_after(start)
            while run is not None and run <= time_ns:
                last, run = run, self.next_after(run)
            if last is not None or start == earliest_ns:
                return last
        return None

    def _skip(self, moment: datetime) -> datetime | None:
        """Return a later time before which there is no run; ``None`` if ``moment`` is a run.

        Hours and minutes are added to the absolute time, not to the clock's, so that an hour that
        clocks repeat is passed twice.
        """
        local = moment.astimezone(self.zone)
        if local.month not in self.months:
            return self._midnight_in_utc((local.replace(day=1) + timedelta(days=32)).replace(day=1))
        if not self._is_day(local):
            return self._midnight_in_utc(local + timedelta(days=1))
        if local.hour not in self.hours:
            return moment + timedelta(minutes=60 - local.minute)
        if local.minute not in self.minutes:
            return moment + timedelta(minutes=1)
        return None

    def _midnight_in_utc(self, local: datetime) -> datetime:
        return local.replace(hour=0, minute=0, fold=0).astimezone(UTC)

    def _is_day(self, moment: datetime) -> bool:
        day = moment.day in self.days
        weekday = moment.isoweekday() % 7 in self.weekdays
        return day or weekday if self.any_day else day and weekday


@lru_cache(maxsize=1024)
def parse_schedule(text: str, time_zone: str = "") -> CronSchedule:
    """Return the schedule in ``text``.

    Args:
        text: see the module.
        time_zone: such as ``Europe/Berlin``; UTC by default.

    Raises:
        MalformedSchedule: ``text`` is malformed.
        UnknownTimeZone: there is no such zone.
    """
    try:
        zone: tzinfo = ZoneInfo(time_zone) if time_zone else UTC
    except (ValueError, OSError, KeyError) as problem:
        raise UnknownTimeZone(text, f"there is no time zone {time_zone!r}") from problem
    if text.startswith("@every "):
        return CronSchedule(zone=zone, every_s=_parse_interval(text, text.removeprefix("@every ")))
    if text.startswith("@") and text not in _MACROS:
        raise MalformedSchedule(text, f"unrecognized descriptor: {text}")
    fields = _MACROS.get(text, text).split()
    if len(fields) != 5:
        joined = " ".join(fields)
        raise MalformedSchedule(text, f"expected exactly 5 fields, found {len(fields)}: [{joined}]")
    minutes, _ = _field(text, fields[0], 0, 59)
    hours, _ = _field(text, fields[1], 0, 23)
    days, every_day = _field(text, fields[2], 1, 31)
    months, _ = _field(text, fields[3], 1, 12, MONTHS)
    weekdays, every_weekday = _field(text, fields[4], 0, 6, _DAYS)
    any_day = not every_day and not every_weekday
    return CronSchedule(minutes, hours, days, months, weekdays, any_day, zone)


def _parse_interval(text: str, duration: str) -> int:
    try:
        return max(1, parse_duration(duration) // SECOND)
    except MalformedDuration as problem:
        raise MalformedSchedule(text, f"failed to parse duration {text}: {problem}") from problem


def _field(
    text: str, field: str, first: int, last: int, names: tuple[str, ...] = ()
) -> tuple[frozenset[int], bool]:
    """Return the values of a field, and whether it is a star, which restricts nothing.

    Source: ``getField``, ``getRange``.
    """
    values: list[int] = []
    starred = False
    parts = [part for part in field.split(",") if part]
    if not parts:
        raise MalformedSchedule(text, f"{field!r} names nothing")
    for part in parts:
        span, *steps = part.split("/")
        low, *highs = span.split("-")
        if len(steps) > 1:
            raise MalformedSchedule(text, f"too many slashes: {part}")
        step = _parse_number(text, steps[0]) if steps else 1
        if low in {"*", "?"}:
            start, end = first, last
            starred |= step == 1
        elif len(highs) > 1:
            raise MalformedSchedule(text, f"too many hyphens: {part}")
        else:
            start = _parse_number(text, low, first, names)
            end = _parse_number(text, highs[0], first, names) if highs else start
            if steps and not highs:
                end = last
        if start < first:
            raise MalformedSchedule(
                text, f"beginning of range ({start}) below minimum ({first}): {part}"
            )
        if end > last:
            raise MalformedSchedule(text, f"end of range ({end}) above maximum ({last}): {part}")
        if start > end:
            raise MalformedSchedule(
                text, f"beginning of range ({start}) beyond end of range ({end}): {part}"
            )
        if not step:
            raise MalformedSchedule(text, f"step of range should be a positive number: {part}")
        values.extend(range(start, end + 1, step))
    return frozenset(values), starred


def _parse_number(text: str, word: str, first: int = 0, names: tuple[str, ...] = ()) -> int:
    if word.lower() in names:
        return names.index(word.lower()) + first
    if not re.fullmatch("[+-]?[0-9]{1,18}", word):
        why = "value out of range" if word.isascii() and word.isdigit() else "invalid syntax"
        raise MalformedSchedule(
            text, f"failed to parse int from {word}: strconv.Atoi: parsing {quoted(word)}: {why}"
        )
    if (number := int(word)) < 0:
        raise MalformedSchedule(text, f"negative number ({number}) not allowed: {word}")
    return number
