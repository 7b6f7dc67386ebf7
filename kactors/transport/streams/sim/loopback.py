"""The segments that a host sends to itself without any delay."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

lazy from kactors.transport.sim import EventScheduler


class Loopback:
    """A queue that is emptied at the end of the sender's call, as on Linux.

    A delivery within `send` would let the answer reach a sender that is in the middle of a change.
    What no call has sent, such as the segments of a crashed process, arrives with an event.
    """

    def __init__(self, scheduler: EventScheduler) -> None:
        self._scheduler = scheduler
        self._arrivals: deque[Callable[[], None]] = deque()
        self._event_ns = -1  # not a flag, because the cleanup after a crash discards its events

    def send(self, arrive: Callable[[], None]) -> None:
        """Queue the arrival of a segment."""
        self._arrivals.append(arrive)
        if self._event_ns != self._scheduler.now_ns:
            self._event_ns = self._scheduler.now_ns
            self._scheduler.call_at(self._event_ns, Loopback._on_event, self)

    def deliver(self) -> None:
        """Let all segments arrive, and the answers to them."""
        while self._arrivals:
            self._arrivals.popleft()()

    def _on_event(self) -> None:
        self.deliver()
        self._event_ns = -1
