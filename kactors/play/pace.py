"""The speed of virtual time, which depends on the real time and on waiting clients.

Theory of operation
===================

A pace determines the virtual time up to which the simulation may run now. At a fixed speed, virtual
time is a linear function of real time; if the simulation is too slow, the function is shifted, so
that the delay never exceeds `_DEBT_S`. A stopped cluster still answers: while a client waits for a
response, time advances in small steps. `IDLE` is the pace for tests: time stands still while a
client is busy, and runs as fast as possible while all clients wait.
"""

from collections.abc import Iterator
from typing import Final

import attrs

from kactors.system import platforms

#: The speed at which time moves only while all clients wait.
IDLE: Final = 0.0
#: Steps in which a stopped or idle cluster answers.
_ANSWER_NS: Final = 1_000_000
#: Real seconds of silence after which a client counts as waiting.
_QUIET_S: Final = 0.05
_DEBT_S: Final = 0.25
_NS: Final = 1e9


@attrs.define
class Pace:
    """The pace of a played cluster.

    Attributes:
        speed: virtual seconds per real second, or `IDLE`.
        stopped: whether time is stopped, except to answer requests.
        until_ns: the time up to which the simulation runs as fast as possible, even if stopped.
        busy: clients are known to compute, though they are silent; None if no command is observed.
    """

    speed: float = 1.0
    stopped: bool = False
    until_ns: int = 0
    busy: bool | None = None
    _anchor_s: float = 0.0
    _anchor_ns: int = 0
    _heard_s: float = 0.0

    def anchor(self, real_s: float, now_ns: int) -> None:
        """Synchronise virtual time with real time from now on."""
        self._anchor_s, self._anchor_ns = real_s, now_ns

    def heard(self, real_s: float) -> None:
        """Record that data were transferred from or to a client."""
        self._heard_s = real_s

    def goal_ns(self, real_s: float, now_ns: int, *, waits: bool, connections: int) -> int:
        """Return the time up to which the simulation may run; ``now_ns`` if it has to wait.

        Args:
            real_s: the real time in seconds.
            now_ns: the present virtual time.
            waits: whether a client is waiting for a response.
            connections: the number of connected clients.
        """
        if now_ns < self.until_ns:
            self.anchor(real_s, now_ns)
            return self.until_ns
        if self.stopped or self.speed == IDLE:
            self.anchor(real_s, now_ns)
            if waits:
                return now_ns + _ANSWER_NS
            quiet = real_s - self._heard_s >= _QUIET_S and not self.busy
            # A script has no connection while it sleeps between two calls of kubectl.
            has_client = connections or (self.busy is not None and self._heard_s)
            if self.stopped or not has_client or not quiet:
                return now_ns
            return now_ns + round(_NS)
        goal = self._anchor_ns + round((real_s - self._anchor_s) * self.speed * _NS)
        if goal - now_ns > _DEBT_S * self.speed * _NS:
            goal = now_ns + round(_DEBT_S * self.speed * _NS)
            self._anchor_s, self._anchor_ns = real_s, goal
        return max(goal, now_ns + _ANSWER_NS if waits else now_ns)


def is_busy(session: int) -> Iterator[bool]:
    """Yield repeatedly whether a process of a session has used the CPU since the last time."""
    before = -1.0
    while True:
        states = [state for state in platforms.all_processes().values() if state.session == session]
        seconds = sum(state.cpu_seconds for state in states)
        yield any(state.is_running for state in states) or seconds != before
        before = seconds
