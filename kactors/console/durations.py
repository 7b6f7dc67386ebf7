"""The durations that users type in options, scenarios and annotations, such as ``1h30m``."""

import re
from contextlib import suppress
from decimal import Context, Decimal
from typing import Final

_SECOND: Final = 10**9
#: The nanoseconds of each unit.
TIME_UNITS: Final = {
    "ns": 1,
    **dict.fromkeys(("us", "\u00b5s", "\u03bcs"), 10**3),
    "ms": 10**6,
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), _SECOND),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60 * _SECOND),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3600 * _SECOND),
    **dict.fromkeys(("d", "day", "days"), 86400 * _SECOND),
}
#: The examples in every error about a duration.
DURATION_EXAMPLES: Final = "90s, 10m or 1h30m"
#: The nanoseconds of larger numbers would overflow a float.
_NUMBER_MAX: Final = 1e290
_NUMBER: Final = r"[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[-+]?\d{1,3})?"
_PART: Final = re.compile(f"({_NUMBER})([a-z\u00b5\u03bc]+|$)")
#: Without its space, "1 30" would be 130 seconds.
_SPLIT_NUMBER: Final = re.compile(r"[\d.]\s+[\d.]")
_CLOCK: Final = re.compile(r"(?:(\d+)(?:-| ?days?,? ?))?(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)")


def parse_seconds(text: str, *, signed: bool = False) -> float | None:
    """Return the seconds of a duration; None if it is malformed, or negative but not ``signed``.

    A duration is a series of numbers with `TIME_UNITS`, of which the last one may be left out for
    seconds, or the reading of a clock. Case and spaces around units do not matter.

    Whole seconds are an int, unless they are written as a float. The printed form of a fault names
    its stream of random numbers, so stored scenarios depend on this.

    Example:
        >>> [parse_seconds(text) for text in ("90", "90.0s", "1 min 30", "500ms", "1d", "0:01:30")]
        [90, 90.0, 90, 0.5, 86400, 90]
    """
    if _SPLIT_NUMBER.search(text):
        return None
    text = "".join(text.lower().split())
    if clock := _CLOCK.fullmatch(text):
        text = "{}d{}h{}m{}s".format(*clock.groups("0"))
    seconds = _plain_seconds(re.sub("(s|secs?|seconds?)$", "", text))
    if seconds is None:
        seconds = _sum_of_parts(text)
    return None if seconds is None or (seconds < 0 and not signed) else seconds


def _plain_seconds(text: str) -> float | None:
    with suppress(ValueError):
        if abs(seconds := float(text)) < _NUMBER_MAX:
            return int(Decimal(text)) if re.fullmatch(r"[-+]?\d+\.?", text) else seconds
    return None


def _sum_of_parts(text: str) -> float | None:
    # As in Go, the first sign belongs to the sum, and parts are cut to whole nanoseconds.
    sign, position = (-1, 1) if re.match(r"-[\d.]", text) else (1, 0)
    total = 0
    while part := _PART.match(text, position):
        unit = TIME_UNITS.get(part[2] or "s")
        if unit is None or abs(float(part[1])) >= _NUMBER_MAX:
            return None
        total += sign * int(Context(prec=28).multiply(Decimal(part[1]), unit))
        position = part.end()
    if not text or position < len(text) or abs(total) >= _NUMBER_MAX * _SECOND:
        return None
    return total / _SECOND if total % _SECOND else total // _SECOND


def duration_pattern() -> str:
    """Return the grammar of `parse_seconds` as a pattern of JSON Schema, which has no flags."""
    units = re.sub(
        "[a-z]", lambda letter: f"[{letter[0]}{letter[0].upper()}]", "|".join(TIME_UNITS)
    )
    number = _NUMBER.replace("e", "[eE]")
    return f"^(?:(?=.)(?:{number} *(?:{units}) *)*(?:{number})?|{_CLOCK.pattern})$"
