"""Decides at a socket's first use whether it is simulated."""

from __future__ import annotations

import _socket
import errno
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.network.sockets import Descriptor, Socket
from kactors.programs.network.tcp import TcpSocket
from kactors.programs.network.udp import UdpSocket

if TYPE_CHECKING:
    from kactors.programs.processes.process import Process

_Real: Final[Any] = _socket.socket
_KINDS: Final = {_socket.SOCK_STREAM: TcpSocket, _socket.SOCK_DGRAM: UdpSocket}


def is_of_tcp_or_udp(sock: Any) -> bool:
    """Return whether a socket object is of a kind that is simulated."""
    family, kind = _Real.family.__get__(sock), _Real.type.__get__(sock)  # without making enums
    return family in {_socket.AF_INET, _socket.AF_INET6} and kind in _KINDS


def simulate(process: Process, sock: Any, *, holds: bool = True) -> Socket | None:
    """Make a socket of TCP or UDP a simulated one; return None for others, and if it is bound.

    Args:
        holds: whether the socket is closed with this object.
    """
    if not is_of_tcp_or_udp(sock) or _Real.getsockname(sock)[1]:
        return None
    kind = _Real.type.__get__(sock)
    simulated = _KINDS[kind](process.sockets, _Real.family.__get__(sock), kind)
    Descriptor(sock.fileno(), simulated, sock if holds else None)
    return simulated


def simulate_descriptor(process: Process, number: int) -> Socket | None:
    """Return the simulated socket of a descriptor, which may be new; None for any other file."""
    if (descriptor := Descriptor.at(number)) is not None:
        return descriptor.socket
    try:
        sock = _Real(fileno=number)
    except OSError as error:
        if error.errno == errno.EBADF:
            raise
        return None
    try:
        return simulate(process, sock, holds=False)
    finally:
        sock.detach()
