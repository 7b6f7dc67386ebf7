"""Decides at a socket's first use whether it is simulated."""

from __future__ import annotations

import _socket
import errno
from typing import Any, Final

from kactors.programs.network.sockets import PEER_ENDED, Descriptor, Socket
from kactors.programs.network.tcp import TcpSocket
from kactors.programs.network.udp import UdpSocket
from kactors.programs.network.unix import DatagramPairEnd, UnixDatagrams, UnixStream, events_of
lazy from kactors.programs.processes.process import Process

_Real: Final[Any] = _socket.socket
_KINDS: Final = {_socket.SOCK_STREAM: TcpSocket, _socket.SOCK_DGRAM: UdpSocket}


def is_of_tcp_or_udp(sock: Any) -> bool:
    """Return whether a socket object is of a kind that is simulated."""
    family, kind = _Real.family.__get__(sock), _Real.type.__get__(sock)  # without making enums
    return family in {_socket.AF_INET, _socket.AF_INET6} and kind in _KINDS


def simulate(process: Process, sock: Any, *, for_loop: bool = False) -> Socket | None:
    """Make a new socket a simulated one; return None if it has an address, or for other kinds.

    Args:
        for_loop: whether a loop is to watch it, which knows only its descriptor.
    """
    family, kind = _Real.family.__get__(sock), _Real.type.__get__(sock)
    simulated: Socket | None = None
    if family == _socket.AF_UNIX:
        simulated = _unix_socket(process, sock, kind, for_loop=for_loop)
    elif is_of_tcp_or_udp(sock) and not _Real.getsockname(sock)[1]:
        simulated = _KINDS[kind](process.sockets, family, kind)
    if simulated is not None:
        Descriptor(sock.fileno(), simulated, None if for_loop else sock)
    return simulated


def _unix_socket(process: Process, sock: Any, kind: int, *, for_loop: bool) -> Socket | None:
    try:
        peer = _Real.getpeername(sock)
    except OSError:
        peer = None
    if peer or _Real.getsockname(sock):
        return None
    if peer is not None:
        if not for_loop:
            return None
        if kind == _socket.SOCK_DGRAM:
            return DatagramPairEnd(process.sockets, sock.family, kind)
        return UnixStream(process.sockets, sock.family, kind, is_pair=True)
    if process.is_command:  # as an executable, it can also reach the sockets of executables
        return None
    if kind != _socket.SOCK_DGRAM:
        return UnixStream(process.sockets, _socket.AF_UNIX, kind)
    datagrams = UnixDatagrams(process.sockets, _socket.AF_UNIX, kind)
    # It may be an end of a pair: Linux disconnects one that sends to a closed peer, and it stays
    # shut down for reading. One that is shut down for writing cannot send, and so stays connected.
    datagrams.shut_read = bool(events_of(sock.fileno()) & PEER_ENDED)
    return datagrams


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
        return simulate(process, sock, for_loop=True)
    finally:
        sock.detach()
