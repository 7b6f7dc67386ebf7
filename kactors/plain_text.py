"""Plain text that users read and type: lists of names, and durations."""

import math
import re
from collections.abc import Iterable
from typing import Final

_PART: Final = re.compile(r"(\d+(?:\.\d+)?)([smhd]|$)")
_SECONDS: Final = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}


def listed(names: Iterable[object], most: int = 4) -> str:
    """Return names as a list in a sentence, without repetitions; those beyond ``most`` are counted.

    Example:
        >>> listed("aba"), listed("abcde", most=3)
        ('a and b', 'a, b, c and 2 more')
    """
    unique = list(dict.fromkeys(map(str, names)))
    if len(unique) > most:
        unique[most:] = [f"{len(unique) - most} more"]
    return " and ".join(filter(None, (", ".join(unique[:-1]), *unique[-1:])))


def parse_seconds(text: str) -> float | None:
    """Return the seconds of a duration; None if it is malformed.

    Example:
        >>> [parse_seconds(text) for text in ("90", "90s", "1h30m", "soon")]
        [90.0, 90.0, 5400.0, None]
    """
    parts = _PART.findall(text)
    if parts and "".join(map("".join, parts)) == text:
        return sum(float(number) * _SECONDS[unit] for number, unit in parts)
    try:  # other forms of a number, such as .5 or 1e3
        seconds = float(text)
    except ValueError:
        return None
    return seconds if 0 <= seconds < math.inf else None
