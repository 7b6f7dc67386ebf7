"""The delays and the other events that may come between two turns of an asyncio loop."""

from __future__ import annotations

import asyncio
import math
from typing import Any, Final

from kactors.programs.processes.clock import SLACK_NS
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim.timing import TOGETHER_NS
lazy from kactors.runtime.sim import Kernel

_RESOLUTION_SECONDS: Final = 0.000_99
"""A real loop waits for whole milliseconds, so timers that are closer often fire in one turn."""

_SLACK_SECONDS: Final = SLACK_NS / NANOSECONDS

_MEETING_CHANCE: Final = 0.3
"""Low enough for a timer to meet any of the first few steps that another one has caused."""


class LateTurns:
    """Draws how late each turn of a loop begins; see `kactors.runtime.sim.timing`."""

    def __init__(self, loop: asyncio.BaseEventLoop, kernel: Kernel) -> None:
        self._loop: Any = loop
        self._kernel = kernel
        self._draws = 0
        self._sequence = 0  # the kernel's, when the latest turn began

    def has_company(self) -> bool:
        """Return whether something else is due now, which a real loop would poll for."""
        kernel = self._kernel
        return bool(kernel.timing.intensity) and (
            kernel.quiet_until_ns() - kernel.now_ns < TOGETHER_NS
        )

    def has_effects(self) -> bool:
        """Return whether the latest turn may have sent a message that arrives without latency."""
        return bool(self._kernel.timing.intensity) and self._kernel.sequence != self._sequence

    def slack(self) -> float:
        """Return how much longer the loop waits, so that equal sleeps end in the same turn."""
        heap = self._loop._scheduled
        if not self._kernel.strict_hosts or self._loop.process.preemption.has_threads:
            return 0.0  # with threads, each wait has the slack
        is_close = any(timer.when() < heap[0].when() + _SLACK_SECONDS for timer in heap[1:3])
        return _SLACK_SECONDS if is_close else 0.0

    def next_delay(self) -> float:
        """Return the seconds by which the coming turn is late."""
        timing, now_ns = self._kernel.timing, self._kernel.now_ns
        if not timing.intensity:
            return 0.0
        self._draws += 2
        self._sequence = self._kernel.sequence
        delay = (timing.length_ns(timing.number(now_ns, self._draws, "turn")) or 0) / NANOSECONDS
        if not self._loop._scheduled:
            return delay
        # Without stalls, a turn is late only to meet a close timer. All others are exactly on time.
        now = self._loop.process.monotonic()
        gap = self._next_timer(now + self._loop._clock_resolution) - now
        if (
            gap < _RESOLUTION_SECONDS
            and timing.number(now_ns, self._draws + 1, "timers") < _MEETING_CHANCE
        ):
            return float(max(delay, gap))
        return delay

    def _next_timer(self, now: float) -> float:
        """Return the time of the first timer that is not yet due, if it is close."""
        heap, first, unseen = self._loop._scheduled, math.inf, [0]
        while unseen:
            index = unseen.pop()
            if index < len(heap) and (when := heap[index].when()) < now + _RESOLUTION_SECONDS:
                if when > now and not heap[index].cancelled():
                    first = min(first, when)
                else:
                    unseen += (2 * index + 1, 2 * index + 2)
        return first
