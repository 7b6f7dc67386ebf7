"""The speed, the state and the changes of a played cluster, as users type and read them."""

from collections.abc import Iterable, Iterator
from typing import Any


def speed_of(text: str) -> float:
    """Parse a speed: a positive number, or ``idle``, which becomes 0.

    Raises:
        ValueError: the text is neither a positive number nor ``idle``.
    """
    if text == "idle":
        return 0.0
    try:
        factor = float(text.removesuffix("x"))
    except ValueError:
        factor = 0.0
    if not 0.001 <= factor <= 100_000:
        raise ValueError(f"{text!r} is not a speed: write a number such as 10, or idle")
    return factor


def clock_of(seconds: float) -> str:
    """Return seconds in the format ``1:02:03``."""
    whole = int(seconds)
    return f"{whole // 3600}:{whole // 60 % 60:02}:{whole % 60:02}"


def line_of(status: dict[str, Any]) -> str:
    """Return the state of a cluster as one line."""
    speed = "idle" if not status["speed"] else f"{status['speed']:g}x"
    pace = "stopped" if status["stopped"] else speed
    leader = status["leaders"][0]
    parts = [clock_of(status["now_s"]), pace, f"etcd leader {leader or 'none'}"]
    if faults := status["faults"]:
        parts.append(f"{len(faults)} {'fault' if len(faults) == 1 else 'faults'} active")
    if status.get("ended"):
        parts.append(f"ended: {status['ended']}")
    return " · ".join(filter(None, [*parts, status.get("note")]))


def change_line(change: dict[str, Any]) -> str:
    """Return a change as one line."""
    name = f"{change['namespace']}/{change['name']}".lstrip("/")
    by = f" by {change['who']}" if change["who"] else ""
    paths: Iterable[str] = change["paths"]
    return f"{change['at_s']:.3f} s  {change['resource']} {name} {change['what']}{by}" + "".join(
        f"\n    {path}" for path in paths
    )


def incident_lines(report: dict[str, Any]) -> Iterator[str]:
    """Yield whether an incident is fixed, and if so, its cause and remedy."""
    state = "fixed" if report["mended"] else "not fixed yet"
    yield f"{state}; users were affected for {report['felt_s']} s"
    if report["mended"]:
        yield from (report["cause"], f"Fastest remedy: {report['remedy']}")
