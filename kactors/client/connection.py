"""The health check of client-go's connection to an apiserver.

A program has one HTTP/2 connection, over which all its requests and watches go. If the host at the
other end fails without a word, the program notices nothing at first. It pings after 30 s without a
frame, and gives the connection up if the ping is unanswered for 15 s. Only then does it connect
again, and reach another replica. So a kubelet is blind for up to 45 s after the loss of a master.

The pings are computed instead of sent: a watch has signs of life of its own, and the last of them
tells which ping was the last to be answered.

Source: apimachinery ``pkg/util/net/http.go``, `readIdleTimeoutSeconds` and `pingTimeoutSeconds`.
"""

from math import inf
from typing import Final

_IDLE_SECONDS: Final = 30.0
_PING_TIMEOUT_SECONDS: Final = 15.0


class Connection:
    """The time until which a client keeps its connection to one replica.

    Attributes:
        lost_at: when the connection is given up unless something more arrives.
    """

    __slots__ = ("_frame_at", "_is_stalled", "lost_at")

    def __init__(self) -> None:
        self.lost_at = self._frame_at = -inf
        self._is_stalled = False

    def answered(self, now: float) -> None:
        """Record the answer to a request."""
        self._is_stalled = False
        self.received(now)

    def received(self, now: float) -> None:
        """Record an event of a watch."""
        if not self._is_stalled:
            self._frame_at = now
            self.lost_at = now + _IDLE_SECONDS + _PING_TIMEOUT_SECONDS

    def was_alive(self, since: float, until: float) -> None:
        """Record the period in which a watch was open and had signs of life."""
        if not self._is_stalled:
            frame_at = max(self._frame_at, since)
            pings = max(0.0, until - frame_at) // _IDLE_SECONDS
            self.received(frame_at + pings * _IDLE_SECONDS)

    def stall(self) -> None:
        """Record an unanswered request, after which watches do not keep the connection alive.

        A fault can drop requests and spare events, which is impossible within one TCP connection.
        """
        self._is_stalled = True

    def close(self) -> None:
        """Record that the other end has refused, reset or failed."""
        self.lost_at = self._frame_at = -inf
        self._is_stalled = False
