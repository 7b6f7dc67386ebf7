"""Real descriptors for code in C that reads or writes a simulated connection, such as OpenSSL.

For the time of one call, the socket's descriptor is one end of a new pair of local sockets, which
holds what has arrived. Afterwards the bytes that were read and written are booked on the simulated
connection, and the pair is closed. So nothing is left in the kernel that a fork could share.
"""

from __future__ import annotations

import _socket
import errno
import os
import signal
import socket
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any, Final

from kactors.programs.current import outside_of_programs
from kactors.programs.network.socket_rules import system_error
lazy from kactors.programs.network.tcp import TcpSocket

_BYTES: Final = 65_536
_PAIR_BYTES: Final = 100_000
"""Less than kernels allow, so that a call writes the same amount on every machine."""
_REAL: Final[dict[str, Any]] = {"dup2": os.dup2, "dup": os.dup, "close": _socket.close}
"""Stored in a dict, where the patches do not find them."""


def call_lending[T](
    simulated: TcpSocket,
    descriptor: int,
    function: Callable[[], T],
    timeout: float | None,
    again: tuple[type[Exception], ...],
) -> T:
    """Call a function that uses a descriptor, and repeat that as long as it would block.

    Args:
        timeout: that of the socket.
        again: the exceptions by which the function says that it would block.
    """
    blocked: list[Exception] = []
    known = simulated.table.descriptors[descriptor]

    def call() -> T:
        while True:
            if simulated.table.descriptors.get(descriptor) is not known:  # closed during a wait
                raise system_error(errno.EBADF)
            if simulated.connection is None:
                raise system_error(errno.ENOTCONN)
            with closing(_Loan(simulated, descriptor)) as loan:
                try:
                    return function()
                except again as error:
                    blocked[:] = [error]
                except BrokenPipeError:
                    loan.book_reset()  # newer OpenSSL reads it, and then fails to send an alert
                    raise system_error(simulated.take_error() or errno.EPIPE) from None
                except ConnectionResetError:
                    raise system_error(simulated.take_error() or errno.EPIPE) from None
            if not loan.was_too_small:
                raise BlockingIOError

    try:
        return simulated.table.attempt(call, timeout, simulated)
    except BlockingIOError:
        raise blocked.pop() from None
    finally:
        blocked.clear()  # the exception refers to this frame


class _Loan:
    """A pair of sockets in the state of a simulated connection.

    Attributes:
        was_too_small: whether another call might get further at once; known once it is closed.
    """

    def __init__(self, simulated: TcpSocket, descriptor: int) -> None:
        assert simulated.connection is not None, "the caller has checked that"
        self.was_too_small = False
        self._simulated, self._descriptor = simulated, descriptor
        self._endpoint = endpoint = simulated.connection.endpoint
        # Not `socket.socketpair`, whose sockets have the methods that programs get.
        self._outer, self._inner = outer, inner = _socket.socketpair()
        for end in (outer, inner):
            end.setblocking(False)
            end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _PAIR_BYTES)
        self._lent = inner.send(endpoint.peek(_BYTES)) if endpoint.unread else 0
        self._filler = 0
        is_all, room = self._lent == endpoint.unread, simulated.room
        self._resets = is_all and simulated.has_error and not endpoint.ended
        if self._resets:
            outer.send(b"unread data make it a reset")
            inner.close()
        else:
            if is_all and (endpoint.ended or endpoint.error or simulated.shut_read):
                inner.shutdown(socket.SHUT_WR)
            if room < 0:
                outer.shutdown(socket.SHUT_WR)
            elif not room:
                outer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1)
                with suppress(BlockingIOError):
                    while True:
                        self._filler += outer.send(bytes(_BYTES))
        self._mask: Any = None
        if room < 0:
            outside_of_programs(self._hold_sigpipe)
        self._own = _REAL["dup"](descriptor)
        _REAL["dup2"](outer.fileno(), descriptor, inheritable=False)

    def _hold_sigpipe(self) -> None:
        """Keep the signal pending: it is the only trace of a failed write that OpenSSL hides."""
        self._mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGPIPE])

    def _take_sigpipe(self) -> None:
        if signal.SIGPIPE in signal.sigpending():
            signal.sigwait([signal.SIGPIPE])
            self._simulated.take_error()
        signal.pthread_sigmask(signal.SIG_SETMASK, self._mask)

    def book_reset(self) -> None:
        """Clear the error of the connection if the borrower has read that of the pair."""
        if self._resets and not self._outer.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            self._simulated.take_error()

    def close(self) -> None:
        """Give the descriptor its own socket again, and book what has happened."""
        _REAL["dup2"](self._own, self._descriptor, inheritable=False)
        _REAL["close"](self._own)
        if self._mask is not None:
            outside_of_programs(self._take_sigpipe)
        with closing(self._outer), closing(self._inner):
            self.book_reset()
            taken = self._lent and self._lent - len(_drain(self._outer))
            written = b"" if self._resets else _drain(self._inner)[self._filler :]
        if taken:
            self._endpoint.pull(taken)
        if written:
            self._simulated.write(written)
        self.was_too_small = bool(written or (taken and self._endpoint.unread))


def _drain(end: _socket.socket) -> bytes:
    parts = []
    with suppress(BlockingIOError):
        while data := end.recv(_BYTES, socket.MSG_DONTWAIT):  # the borrower may have made it block
            parts.append(data)
    return b"".join(parts)
