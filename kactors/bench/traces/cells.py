"""Parses the values in traces and options. Each function raises `ValueError` with a remedy."""

import re
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import lru_cache
from math import ceil
from string import ascii_letters
from typing import Final

from kactors.api.cron_schedule import MONTHS
from kactors.api.names import is_qualified_name
from kactors.bench.traces.events import GPU, SECOND
from kactors.console.durations import DURATION_EXAMPLES, parse_seconds

KIB: Final = 2**10
MIB: Final = 2**20
GIB: Final = 2**30
#: Larger times and amounts are mistakes, and would not fit into 64 bits.
_LARGEST: Final = 2**62

_NUMBER: Final = r"[+-]?(?:\d++\.?\d*+|\.\d++)(?:[eE][+-]?\d{1,3})?"
_PLAIN: Final = re.compile(_NUMBER, re.ASCII)
_WITH_UNIT: Final = re.compile(rf"({_NUMBER})\s*+([A-Za-zµ]*)\s*", re.ASCII)
_GROUPED: Final = re.compile(r"[+-]?[1-9]\d{0,2}(?:([ '\u2019,_])\d{3})(?:\1\d{3})*(?:\.\d+)?")
_GROUPED_BY_POINTS: Final = re.compile(r"[+-]?[1-9]\d{0,2}(?:(?:[. ]\d{3})+,\d+|(?:\.\d{3}){2,})")
#: A number whose separator may be that of decimals or of thousands, and its unit.
AMBIGUOUS: Final = re.compile(r"[+-]?[1-9]\d{0,2}[,.]\d{3}( ?[A-Za-zµ]+)?")
_YEAR_FIRST: Final = re.compile(r"(\d{4})([-/.])(\d\d?)\2(\d\d?)")
_DAY_FIRST: Final = re.compile(r"(\d\d?)(?:\.(\d\d?)\.|[ -]([A-Za-z]{3})[a-z]*[ -])(\d{4})")
_SLASHED: Final = re.compile(r"(?<![\w/])(\d\d?)/(\d\d?)/(\d{4})\b")
_DOTTED_TIME: Final = re.compile(r" \d\d?(\.\d\d){1,2}")
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
BYTE_UNITS: Final = {
    "b": 1,
    "bytes": 1,
    **{
        prefix + suffix: base**power
        for power, prefix in enumerate("kmgtp", 1)
        for suffix, base in (("", 1000), ("b", 1000), ("i", KIB), ("ib", KIB))
    },
}


def plain_number(text: str, *, decimal_comma: bool) -> str:
    """Return a number as a spreadsheet formats it in plain form, with any unit that follows it.

    Args:
        decimal_comma: whether the file may come from a place where 0,5 is a half.

    Example:
        >>> [plain_number(text, decimal_comma=True) for text in ("0,5", "1.234,5", "1 200")]
        ['0.5', '1234.5', '1200']
    """
    if decimal_comma and (ambiguous := AMBIGUOUS.fullmatch(text)):
        if ambiguous[1]:
            return text.replace(",", ".")
        raise ValueError(
            f"{text!r} may have decimals or thousands: write it without a separator of thousands, "
            "or with a fourth decimal"
        )
    digits = text.rstrip(f"{ascii_letters}µ ")
    if grouped := _GROUPED.fullmatch(digits):
        return text.replace(grouped[1], "")
    if _GROUPED_BY_POINTS.fullmatch(digits):
        return text.replace(".", "").replace(" ", "").replace(",", ".")
    return text.replace(",", ".") if text.count(",") == 1 else text


def number(text: str) -> Decimal:
    """Return a number without a unit."""
    if not _PLAIN.fullmatch(text):
        raise ValueError(f"{text!r} is not a number")
    return Decimal(text)


def integer(text: str, lowest: int, highest: int) -> int:
    """Return a whole number within limits; it may be written as ``2.0``."""
    value = number(text)
    if value != value.to_integral_value() or not lowest <= value <= highest:
        raise ValueError(f"{text!r} is not a whole number from {lowest:,} to {highest:,}")
    return int(value)


def priority(text: str) -> int:
    """Return a priority, which has 32 bits."""
    return integer(text, -(2**31), 2**31 - 1)


def bounded(value: Decimal, text: str) -> Decimal:
    """Return a time or an amount that is possible; ``text`` stands for it in errors."""
    if value < 0:
        raise ValueError(f"{text!r} is negative")
    if value >= _LARGEST:
        raise ValueError(f"{text!r} is too large: check its unit")
    return value


def duration(text: str, unit_ns: Decimal | int = SECOND) -> int:
    """Return the nanoseconds of a number of units, of ``1h30m``, or of ``01:30:00``."""
    if _PLAIN.fullmatch(text):
        return round(bounded(Decimal(text) * unit_ns, text))
    if (seconds := parse_seconds(text, signed=True)) is None:
        raise ValueError(f"{text!r} is not a duration: write {DURATION_EXAMPLES}")
    return round(bounded(Decimal(repr(seconds)) * SECOND, text))


def is_date(text: str) -> bool:
    """Return whether a time is a date: with its year first, as 31.01.2026, or as 31 Jan 2026."""
    return not text.isdecimal() and bool(_YEAR_FIRST.match(text) or _DAY_FIRST.match(text))


def _iso_date(text: str) -> str:
    if parts := _YEAR_FIRST.match(text):
        year, _, month, day = parts.groups()
    else:
        parts = _DAY_FIRST.match(text)
        assert parts is not None, "the text is a date"
        day, month, name, year = parts.groups()
        month = month or MONTHS.index(name.lower()) + 1
    time = text[parts.end() :].removesuffix(" UTC")
    if _DOTTED_TIME.fullmatch(time):  # which Python would take for a fraction of a second
        time = time.replace(".", ":")
    return f"{year}-{month:0>2}-{day:0>2}" + re.sub(r"^ ([0-9]):", r" 0\1:", time)


def moment(text: str, unit_ns: Decimal | int = SECOND) -> int:
    """Return the nanoseconds of a time: a date, in UTC by default, or a `duration`."""
    try:
        if not is_date(text):
            return duration(text, unit_ns)
        date = datetime.fromisoformat(_iso_date(text))
    except ValueError:
        if _PLAIN.fullmatch(text):
            raise
        if re.match(r"\d\d?/\d\d?/\d", text):
            raise ValueError(
                f"in {text!r} the day or the month may come first: write dates as 2026-01-31"
            ) from None
        raise ValueError(
            f"{text!r} is not a time: write seconds, 1h30m, 01:30:00 or 2026-01-31T12:00:00Z"
        ) from None
    since = date.replace(tzinfo=date.tzinfo or UTC) - _EPOCH
    if not 0 <= since.days < 50_000:
        raise ValueError(f"{text!r} is not between the years 1970 and 2100")
    return since // timedelta(microseconds=1) * 1000


def is_in_bytes(resource: str) -> bool:
    """Return whether a resource is measured in bytes."""
    return resource in {"memory", "ephemeral-storage"} or resource.startswith("hugepages-")


def resource_name(text: str) -> str | None:
    """Return the Kubernetes name of a resource; None if the text is none."""
    if text == "gpu":
        return GPU
    known = text in {"cpu", "pods"} or is_in_bytes(text)
    return text if known or re.fullmatch(r"[\w-]+(\.[\w-]+)+/[\w.-]+", text, re.ASCII) else None


@lru_cache(maxsize=4096)
def amount(text: str, resource: str, unit: Decimal | int | None = None) -> Decimal:
    """Return the exact amount of a resource: millicores, bytes or pieces.

    Args:
        unit: what a number without a unit stands for; by default cores, bytes or pieces.
    """
    whole = 1000 if resource == "cpu" else 1
    parts = _WITH_UNIT.fullmatch(text)
    suffix = parts[2] if parts else "?"
    if not suffix:
        factor = whole if unit is None else unit
    elif suffix == "m":
        factor = Decimal(whole) / 1000
    elif resource != "cpu" and suffix.lower() in BYTE_UNITS:
        factor = BYTE_UNITS[suffix.lower()]
    else:
        example = "512Mi or 4Gi" if is_in_bytes(resource) else "2 or 500m"
        raise ValueError(f"{text!r} is not an amount of {resource}: write it as {example}")
    assert parts is not None, "a text without a number has no known suffix"
    value = bounded(Decimal(parts[1]) * factor, text)
    lacks_unit = suffix == "m" or (not suffix and unit is None)
    if is_in_bytes(resource) and lacks_unit and 0 < value < MIB:
        raise ValueError(
            f"{text!r} would be {value:f} bytes: add a unit, as in {parts[1]}Mi or {parts[1]}Gi"
        )
    return value


def whole_amount(text: str, resource: str) -> int:
    """Return an `amount`, rounded up."""
    return ceil(amount(text, resource))


@lru_cache(maxsize=4096)
def pairs(text: str) -> dict[str, str]:
    """Return the pairs of ``a=1,b=2``; semicolons and spaces separate them, too."""
    result = {}
    for part in filter(None, re.split(r"[,;\s]+", "=".join(map(str.strip, text.split("="))))):
        key, equals, value = part.partition("=")
        if not (key and equals):
            raise ValueError(f"{part!r} is not of the form key=value")
        result[key] = value
    return result


def labels(text: str) -> dict[str, str]:
    """Return `pairs` whose keys are those of labels."""
    for key in pairs(text):
        if is_qualified_name(key):
            raise ValueError(f"{key!r} is not the key of a label: write it as example.com/zone")
    return pairs(text)


def day_comes_first(text: str) -> bool | None:
    """Return the order of the first date with slashes that has only one reading, if there is one.

    Example:
        >>> [day_comes_first(text) for text in ("1/2/2026,31/1/2026", "1/31/2026", "1/2/2026")]
        [True, False, None]
    """
    for first, second, _ in _SLASHED.findall(text):
        if max(int(first), int(second)) > len(MONTHS):
            return int(first) > len(MONTHS)
    return None


def year_first(text: str, *, day_first: bool) -> str:
    """Return a date with slashes, such as 31/01/2026, with its year first; others unchanged."""
    return _SLASHED.sub(r"\3-\2-\1" if day_first else r"\3-\1-\2", text, count=1)
