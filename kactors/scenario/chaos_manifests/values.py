"""Parses values in manifests like Go, and defines the errors of manifests."""

import re
from collections.abc import Mapping
from typing import Any, Final

from kactors.api.times import duration_or_none
from kactors.errors import KactorsError

_RATE: Final = re.compile(r"(\d+)\s*([kmgt]?)(bps|bit)", re.IGNORECASE)
_FACTORS: Final = {"": 1, "k": 10**3, "m": 10**6, "g": 10**9, "t": 10**12}


class InvalidManifest(KactorsError, ValueError):
    """A manifest that Chaos Mesh or Litmus would reject, or that has no target here."""


class NoCounterpart(Exception):
    """A valid feature that no fault of this project can reproduce."""


def seconds(value: Any) -> float:
    """Parse a Go duration such as ``1m30s`` or ``-10m``; return seconds."""
    nanoseconds = duration_or_none(str(value).strip())
    if nanoseconds is None:
        raise InvalidManifest(f"{value!r} is not a duration: write 30s, 5m or 1h30m")
    return nanoseconds / 1e9


def whole(value: Any, name: str, least: int = 0) -> int:
    """Parse an integer, which may be a string."""
    text = str(value).strip()
    if isinstance(value, bool) or not re.fullmatch(r"[+-]?[0-9]{1,18}", text) or int(text) < least:
        raise InvalidManifest(f"{name} is {value!r}: give a whole number, {least} or more")
    return int(text)


def percentage(value: Any, name: str) -> float:
    """Parse a percentage such as ``"12.5"``."""
    try:
        share = float(value)
    except TypeError, ValueError:
        share = -1.0
    if not 0 <= share <= 100:
        raise InvalidManifest(f"{name} is {value!r}: give a percentage from 0 to 100")
    return share


def probability(spec: Mapping[str, Any], name: str, default: float = 100.0) -> float:
    """Return the percentage in a field as a probability."""
    value = spec.get(name)
    return percentage(default if value is None else value, name) / 100


def bytes_per_second(value: Any) -> float:
    """Parse a rate such as ``1mbps``; as in ``tc``, bps are bytes per second."""
    match = _RATE.fullmatch(str(value).strip())
    if match is None:
        raise InvalidManifest(f"{value!r} is not a rate: write 100kbps or 1mbit")
    return float(match[1]) * _FACTORS[match[2].lower()] / (8 if match[3].lower() == "bit" else 1)
