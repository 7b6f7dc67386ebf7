"""Times and durations in objects, as Go reads and writes them.

Times are RFC 3339 text in UTC, converted to and from integer nanoseconds since 1970; durations are
text like ``1h30m``.

Source: kubernetes apimachinery pkg/apis/meta/v1/time.go, micro_time.go; Go's ``time.Parse``,
``time.ParseDuration`` and ``time.Duration.String``.
"""

import re
from functools import lru_cache
from typing import Final

from kactors.api.errors import MalformedDuration, MalformedTime
from kactors.api.quantity import whole_number

_SECOND: Final = 10**9
_DAY: Final = 86_400
_ERA_DAYS: Final = 146_097  # 400 years
_TO_1970: Final = 719_468  # from 1 March of the year 0
_LONGEST: Final = 2**63
_TEXT: Final = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)T(\d\d?):(\d\d):(\d\d)(?:[.,](\d+))?(?:Z|([+-])(\d\d):(\d\d))", re.ASCII
)
_PART: Final = re.compile(r"(\d*)(\.?)(\d*)([^0-9.]*)", re.ASCII)
_UNITS: Final = {
    "ns": 1,
    "us": 10**3,
    "\u00b5s": 10**3,
    "\u03bcs": 10**3,
    "ms": 10**6,
    "s": _SECOND,
    "m": 60 * _SECOND,
    "h": 3600 * _SECOND,
}


def _days_of(year: int, month: int, day: int) -> int:
    """Return the days from 1970 to a date of the proleptic Gregorian calendar."""
    years = year - (month <= 2)
    era, in_era = divmod(years, 400)
    in_year = (153 * ((month + 9) % 12) + 2) // 5 + day - 1
    return era * _ERA_DAYS + in_era * 365 + in_era // 4 - in_era // 100 + in_year - _TO_1970


def _date_of(days: int) -> tuple[int, int, int]:
    """Return year, month and day; see `_days_of`."""
    era, in_era = divmod(days + _TO_1970, _ERA_DAYS)
    years = (in_era - in_era // 1460 + in_era // 36_524 - in_era // 146_096) // 365
    in_year = in_era - (365 * years + years // 4 - years // 100)
    month = (5 * in_year + 2) // 153
    day = in_year - (153 * month + 2) // 5 + 1
    month = month + 3 if month < 10 else month - 9
    return era * 400 + years + (month <= 2), month, day


@lru_cache(maxsize=4096)
def _seconds_text(seconds: int) -> str:
    days, rest = divmod(seconds, _DAY)
    year, month, day = _date_of(days)
    clock = f"{rest // 3600:02d}:{rest // 60 % 60:02d}:{rest % 60:02d}"
    return f"{year:04d}-{month:02d}-{day:02d}T{clock}"


def format_time(time_ns: int) -> str:
    """Return a ``Time``, cut to whole seconds: ``2006-01-02T15:04:05Z``."""
    return _seconds_text(time_ns // _SECOND) + "Z"


def format_micro_time(time_ns: int) -> str:
    """Return a ``MicroTime``, cut to microseconds: ``2006-01-02T15:04:05.000000Z``."""
    seconds, rest = divmod(time_ns, _SECOND)
    return f"{_seconds_text(seconds)}.{rest // 1000:06d}Z"


@lru_cache(maxsize=16384)
def parse_time(text: str) -> int:
    """Return the nanoseconds since 1970 of a ``Time`` or ``MicroTime``.

    Raises:
        MalformedTime: ``text`` is malformed.
    """
    match = _TEXT.fullmatch(text)
    if match is None:
        raise MalformedTime(text)
    *numbers, fraction, sign, ahead_hours, ahead_minutes = match.groups()
    year, month, day, hour, minute, second = map(int, numbers)
    days = _days_of(year, month, day)
    if _date_of(days) != (year, month, day) or hour > 23 or minute > 59 or second > 59:
        raise MalformedTime(text)
    seconds = days * _DAY + hour * 3600 + minute * 60 + second
    if sign:
        if int(ahead_hours) > 24 or int(ahead_minutes) > 60:
            raise MalformedTime(text)
        ahead = (int(ahead_hours) * 60 + int(ahead_minutes)) * 60
        seconds += -ahead if sign == "+" else ahead
    nanos = int((fraction or "0").ljust(9, "0")[:9])
    return seconds * _SECOND + nanos


@lru_cache(maxsize=4096)
def parse_duration(text: str) -> int:
    """Return the nanoseconds of a duration such as ``1h30m``, ``-1.5s`` or ``0``.

    Raises:
        MalformedDuration: ``text`` is malformed, or longer than 292 years.
    """
    negative = text[:1] == "-"
    rest = text[1:] if text[:1] in {"-", "+"} else text
    if rest == "0":
        return 0
    total, position = 0, 0
    while position < len(rest) or not rest:
        match = _PART.match(rest, position)
        if match is None or not (match[1] or match[3]):
            raise MalformedDuration(f'time: invalid duration "{text}"')
        whole, _, fraction, unit = match.groups()
        if not unit:
            raise MalformedDuration(f'time: missing unit in duration "{text}"')
        if unit not in _UNITS:
            raise MalformedDuration(f'time: unknown unit "{unit}" in duration "{text}"')
        total += whole_number(whole or "0") * _UNITS[unit]
        if fraction:
            total += int(fraction[:18]) * _UNITS[unit] // 10 ** len(fraction[:18])
        if total > _LONGEST - (not negative):
            raise MalformedDuration(f'time: invalid duration "{text}"')
        position = match.end()
    return -total if negative else total


def duration_or_none(text: str) -> int | None:
    """Return the nanoseconds of a duration, or None if `parse_duration` refuses it."""
    try:
        return parse_duration(text)
    except MalformedDuration:
        return None


def format_duration(nanos: int) -> str:
    """Return a duration as Go writes it.

    Example:
        >>> format_duration(5400 * 10**9), format_duration(1_500_000)
        ('1h30m0s', '1.5ms')
    """
    sign, nanos = ("-", -nanos) if nanos < 0 else ("", nanos)
    if nanos < _SECOND:
        unit = next(name for name in ("ms", "us", "ns") if nanos >= _UNITS[name] or name == "ns")
        if not nanos:
            return "0s"
        return f"{sign}{_decimal_text(nanos, _UNITS[unit])}{unit.replace('u', chr(0xB5))}"
    minutes, rest = divmod(nanos, _UNITS["m"])
    text = f"{_decimal_text(rest, _SECOND)}s"
    if minutes:
        hours, minutes = divmod(minutes, 60)
        text = f"{hours}h{minutes}m{text}" if hours else f"{minutes}m{text}"
    return sign + text


def _decimal_text(nanos: int, unit: int) -> str:
    whole, rest = divmod(nanos, unit)
    digits = str(rest).zfill(len(str(unit)) - 1).rstrip("0") if rest else ""
    return f"{whole}.{digits}" if digits else str(whole)
