"""The times at which Linux repeats a lost packet, for traffic that is not simulated as bytes."""

from collections.abc import Iterator
from itertools import repeat
from typing import Final

from kactors.runtime.clock import NANOSECONDS
from kactors.transport.link import Link
from kactors.transport.streams.sim.flow import (
    CONNECT_RETRY_SECONDS,
    RETRY_SECONDS,
    RETRY_SECONDS_MAX,
)

#: The default of ``net.ipv4.tcp_syn_linear_timeouts``.
_LINEAR_SYNS: Final = 4
#: Linux adds the round trip to its least timeout, and rounds timers up. This measured excess
#: doubles with each pause, and decides whether a repetition comes before the end of a long cut.
_EXCESS_SECONDS: Final = 0.011


def pauses_ns(*, is_syn: bool = False) -> Iterator[int]:
    """Yield the pauses between the transmissions of a packet that is lost again and again.

    The first repetition of data is a tail loss probe, which does not double the pause.
    """
    seconds = CONNECT_RETRY_SECONDS if is_syn else RETRY_SECONDS + _EXCESS_SECONDS
    yield from repeat(round(seconds * NANOSECONDS), _LINEAR_SYNS if is_syn else 1)
    while True:
        yield round(seconds * NANOSECONDS)
        seconds = min(2 * seconds, RETRY_SECONDS_MAX)


def transit_ns(link: Link, now_ns: int, kind: int, size: int = 0) -> int | None:
    """Draw the time that one packet takes, without regard to a clog; None if it is lost."""
    delays = link.judge(now_ns, kind, size, through_clog=True, ordered=False)
    return delays[0] if delays else None  # the receiver discards copies


def delivery_ns(link: Link, now_ns: int, kind: int, size: int, limit_ns: int) -> int | None:
    """Draw the time that a packet takes with its repetitions, if the rules stay as they are.

    Returns:
        None if all are lost that are sent within the limit.
    """
    waited_ns, pauses = 0, pauses_ns()
    while (delay_ns := transit_ns(link, now_ns, kind, size)) is None:
        waited_ns += next(pauses)
        if waited_ns >= limit_ns or link.is_cut:
            return None
    return waited_ns + delay_ns
