"""The sockets of simulated connections, for programs."""

import os
import socket
import struct
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.errors import NotSimulated
from kactors.programs.network.resolver import family_of

if TYPE_CHECKING:
    from kactors.transport.streams.sim.endpoint import Endpoint


class _Descriptors:
    """Two shared pipes: one that is never readable, and one that always is.

    Before libraries reuse an idle connection, they check its file descriptor: if it is readable,
    the other side has closed the connection.
    """

    def __init__(self) -> None:
        self._quiet: tuple[int, int] | None = None
        self._ended: int | None = None

    @property
    def quiet(self) -> int:
        """A descriptor that is never readable."""
        if self._quiet is None:
            self._quiet = os.pipe()
        return self._quiet[0]

    @property
    def ended(self) -> int:
        """A descriptor that is always readable."""
        if self._ended is None:
            self._ended, other = os.pipe()
            os.close(other)
        return self._ended


_descriptors: Final = _Descriptors()


LINGER: Final = socket.SOL_SOCKET, socket.SO_LINGER
_LINGER_VALUE: Final = struct.Struct("ii")


def linger_of(sock: Any) -> bytes:
    """Return the option ``SO_LINGER`` of a socket."""
    return bytes(sock.getsockopt(*LINGER, _LINGER_VALUE.size))


def resets(linger: bytes) -> bool:
    """Return whether a value of ``SO_LINGER`` makes `close` reset the connection."""
    is_on, seconds = _LINGER_VALUE.unpack_from(linger)
    return bool(is_on and not seconds)


class SimulatedSocket:
    """A connected or listening socket without I/O, for libraries that inspect it.

    Args:
        address: the local address.
        peer: the remote address; None if the socket is listening.
    """

    type = socket.SOCK_STREAM
    proto = socket.IPPROTO_TCP
    linger = bytes(_LINGER_VALUE.size)

    def __init__(
        self,
        address: tuple[Any, ...],
        peer: tuple[Any, ...] | None = None,
        endpoint: "Endpoint | None" = None,
    ) -> None:
        self.family = family_of(address[0])
        self._address = address
        self._peer = peer
        self._endpoint = endpoint

    def __repr__(self) -> str:
        return f"<simulated socket {self._address} - {self._peer}>"

    def fileno(self) -> int:
        """Return a real descriptor, which is readable if there are data."""
        endpoint = self._endpoint
        if endpoint is None:
            return _descriptors.quiet
        if endpoint.closed:
            return -1
        if endpoint.unread or endpoint.ended or endpoint.error is not None:
            return _descriptors.ended
        return _descriptors.quiet

    def getsockname(self) -> tuple[Any, ...]:
        """Return the local address."""
        return self._address

    def getpeername(self) -> tuple[Any, ...]:
        """Return the address of the other side."""
        if self._peer is None:
            raise OSError("a listening socket has no peer")
        return self._peer

    def setsockopt(self, level: int, option: int, value: Any, *_: Any) -> None:
        """Keep only ``SO_LINGER``: data is sent at once, and addresses are always reusable."""
        if (level, option) == LINGER:
            self.linger = bytes(value)

    def getsockopt(self, *_: Any) -> int:
        """Return 0, which means no error."""
        return 0

    def setblocking(self, _: bool) -> None:
        """Do nothing."""

    def gettimeout(self) -> float:
        """Return 0: it does not block."""
        return 0.0

    def close(self) -> None:
        """Do nothing: the transport closes."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        raise NotSimulated(f"a simulated socket has no {name}: use the transport that it is of")
