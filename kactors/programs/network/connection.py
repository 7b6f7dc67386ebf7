"""Linux's rules for a TCP connection, for Python programs and executables."""

from __future__ import annotations

import errno
from typing import Final, NamedTuple

from kactors.transport.streams.base import ConnectionRefused, ConnectionTimedOut, HostNotFound
from kactors.transport.streams.sim.endpoint import Endpoint, ignore_change
from kactors.transport.streams.sim.keepalive import Keepalive

CONNECT_RETRIES: Final = 6
_NUMBERS: Final = {
    ConnectionRefused: errno.ECONNREFUSED,
    ConnectionTimedOut: errno.ETIMEDOUT,
    HostNotFound: errno.EHOSTUNREACH,
}


class Timeouts(NamedTuple):
    """The options of a socket that end a silent connection.

    Attributes:
        idle: ``TCP_KEEPIDLE``; 0 without ``SO_KEEPALIVE``.
        interval: ``TCP_KEEPINTVL``.
        probes: ``TCP_KEEPCNT``.
        milliseconds: ``TCP_USER_TIMEOUT``.
        retries: ``TCP_SYNCNT``.
    """

    idle: int = 0
    interval: int = 0
    probes: int = 0
    milliseconds: int = 0
    retries: int = CONNECT_RETRIES


class Connection:
    """A program's side of a connection: its send buffer, its timeouts and its end.

    Its user calls `update` after each change of the endpoint.

    Attributes:
        endpoint: its end of the connection in the simulated network.
        unsent: the data that wait for room in the other side's window.
        ending: whether the program has closed the sending direction.
    """

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        self.unsent = endpoint.unsent
        self.ending = False
        self._timeouts = Timeouts()

    @property
    def error_number(self) -> int:
        """The error that has broken the connection; 0 if there is none."""
        endpoint = self.endpoint
        if endpoint.error is None:
            return 0
        is_half_closed = endpoint.ended and not self.ending  # Linux's state CLOSE_WAIT
        return _NUMBERS.get(
            type(endpoint.error), errno.EPIPE if is_half_closed else errno.ECONNRESET
        )

    def send(self, data: bytes) -> None:
        """Send data of the program, after what waits."""
        self.unsent += data
        self.update()

    def end(self) -> None:
        """Close the sending direction, after all data."""
        self.ending = True
        self.update()

    def set_timeouts(self, timeouts: Timeouts) -> None:
        """Apply the program's options for keepalive, unconfirmed data and connecting."""
        endpoint, (idle, interval, probes, milliseconds, retries) = self.endpoint, timeouts
        self._timeouts = timeouts
        endpoint.patience = milliseconds / 1000 or None
        if not endpoint.opened and not milliseconds and retries != CONNECT_RETRIES:
            # Linux doubles the pause after each SYN, beginning with one second.
            endpoint.patience = 2.0 ** (min(retries, 16) + 1) - 1
        endpoint.keepalive = Keepalive(endpoint, idle, interval, probes) if idle else None

    def update(self) -> None:
        """Send what waits, as far as there is room."""
        endpoint = self.endpoint
        if endpoint.patience and endpoint.opened and not self._timeouts.milliseconds:
            endpoint.patience = None  # it was that for connecting
        if self.unsent and endpoint.sending:
            del self.unsent[: endpoint.push(self.unsent)]
        if self.ending and not self.unsent:
            endpoint.end()

    def close(self, *, reset: bool) -> None:
        """Close the connection, with a reset or after all data of the program."""
        if reset and not self.endpoint.finished:
            self.endpoint.abort()
        self.endpoint.changed = self._send_rest
        self._send_rest()

    def _send_rest(self) -> None:
        """Send the remaining data, and then close the connection, as Linux does."""
        endpoint = self.endpoint
        if self.unsent and endpoint.sending and not endpoint.closed and not endpoint.unread:
            del self.unsent[: endpoint.push(self.unsent)]
            if self.unsent:
                return
        endpoint.changed = ignore_change
        endpoint.close()
