"""The sockets of Python programs, as the kernel would keep them.

Theory of operation
===================

A program's socket object keeps the real socket that it was created with, but that is never bound
or connected: its descriptor only names a `Socket`. All state is in memory, so a fork of the world
has its own, and the machine's buffer sizes do not matter. `kactors.programs.patches.sockets` leads
the object's methods here, and `kactors.programs.network.lending` serves code in C.
"""

from __future__ import annotations

import _socket
import errno
import os
import select
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final, NoReturn
from weakref import WeakSet, ref

from greenlet import GreenletExit

from kactors.evidence.notice import Notice
from kactors.programs.current import current
from kactors.programs.errors import NotSimulated, ProgramError, or_as_executable
from kactors.programs.network.options import Options, name_of
from kactors.programs.network.resolver import internal_address, socket_address
from kactors.programs.network.socket_rules import Address, Claim, SocketRules, system_error
from kactors.system import platforms
from kactors.transport.streams.sim.endpoint import Backlog
from kactors.transport.streams.sim.ports import ANY_V4, ANY_V6, Binding, is_loopback
lazy from kactors.programs.processes.process import Process
lazy from kactors.programs.processes.thread import ProgramThread

READABLE: Final = select.POLLIN | select.POLLHUP | select.POLLERR
WRITABLE: Final = select.POLLOUT | select.POLLERR
"""The events for which `select.select` reports a socket."""
PEER_ENDED: Final[int] = getattr(select, "POLLRDHUP", 0)
DONT_WAIT: Final = int(socket.MSG_DONTWAIT)
PEEK: Final = int(socket.MSG_PEEK)
_KNOWN_FLAGS: Final = int(
    DONT_WAIT
    | PEEK
    | socket.MSG_WAITALL
    | getattr(socket, "MSG_NOSIGNAL", 0)
    | getattr(socket, "MSG_MORE", 0)
)
_ANY: Final = frozenset({ANY_V4, ANY_V6})
_MANY_DESCRIPTORS: Final = 200
_WAITS_PER_PAUSE: Final = 100
_PAUSE_SECONDS: Final = 0.001
_fstat: Final = (os.fstat,)  # in a tuple, where the patches do not find it

_DESCRIPTORS: Final[dict[int, Descriptor]] = {}
"""The descriptors of all programs' sockets; they share the numbers of the real process."""


class Descriptor:
    """A number that stands for a socket, until it is closed or its object is collected.

    Attributes:
        socket: the socket, which duplicates of the descriptor share.
    """

    def __init__(self, number: int, simulated: Socket, holder: Any = None) -> None:
        if (before := _DESCRIPTORS.get(number)) is not None:  # code in C has closed it
            before.close()
        if number >= _MANY_DESCRIPTORS:
            platforms.raise_open_files_limit(2 * number)  # all hosts share one limit
        self.number = number
        self.socket = simulated
        self.hold(holder)
        _DESCRIPTORS[number] = simulated.table.descriptors[number] = self
        simulated.descriptors += 1
        simulated.numbers[number] = None

    def hold(self, holder: Any) -> None:
        """Let a socket object own the descriptor; with None, the program has only its number."""
        self._holder = None if holder is None else ref(holder, lambda _: self.close())
        self._inode = _fstat[0](self.number).st_ino if holder is None else 0

    @property
    def holder(self) -> Any:
        """The socket object, if there is one."""
        return self._holder and self._holder()

    @staticmethod
    def at(number: int) -> Descriptor | None:
        """Return the descriptor of a number, if that stands for a simulated socket."""
        descriptor = _DESCRIPTORS.get(number)
        if descriptor is None or descriptor._holder is not None:
            return descriptor
        with suppress(OSError):
            if _fstat[0](number).st_ino == descriptor._inode:
                return descriptor
        descriptor.close()  # code in C has closed it
        return None

    @staticmethod
    def renew(number: int) -> None:
        """Take note that another socket of the kernel has been put in the place of a number."""
        if (descriptor := _DESCRIPTORS.get(number)) is not None and descriptor._holder is None:
            descriptor.hold(None)

    @staticmethod
    def socket_of(sock: Any) -> Socket | None:
        """Return the simulated socket of a socket object, if it has one."""
        descriptor = _DESCRIPTORS.get(sock.fileno())
        if descriptor is not None and descriptor._holder is None:
            descriptor = Descriptor.at(descriptor.number)
            if descriptor is not None:
                descriptor.hold(sock)
        return None if descriptor is None else descriptor.socket

    def close(self) -> None:
        """Forget the number, and close the socket if no duplicate is left."""
        self._holder = None
        if _DESCRIPTORS.get(self.number) is self:
            del _DESCRIPTORS[self.number], self.socket.table.descriptors[self.number]
            del self.socket.numbers[self.number]
            self.socket.release()


class Sockets:
    """The sockets of a process, and the threads that wait for them.

    Attributes:
        descriptors: those that are open, in the order of their creation.
        pairs: the ends of `socket.socketpair` that loops have watched.
        accepted: those that ``accept`` has returned.
        has_talked: whether it has sent data, or data or a connection has arrived.
    """

    def __init__(self, process: Process) -> None:
        self.process = process
        self.rules = SocketRules(process.host, process.stack, self._report_limit)
        self.descriptors: dict[int, Descriptor] = {}
        self.pairs: dict[Socket, None] = {}
        self.accepted: WeakSet[socket.socket] = WeakSet()
        self.has_talked = False
        self._waiting: dict[ProgramThread, Socket | None] = {}
        self._instant_ns = self._waits_at_instant = 0

    def _report_limit(self, predicate: Notice) -> None:
        host, name = self.process.host, self.process.name
        text, fields = f"{name} on {host.name} {predicate}", predicate.fields | {"of": name}
        host.report_limit(Notice(predicate.code, text, case=predicate.case, **fields))

    def refuse(self, feature: str) -> NoReturn:
        """Raise the error for a feature of sockets that is not simulated."""
        process = self.process
        raise NotSimulated(f"{process!r} uses a socket with {feature}{or_as_executable(process)}")

    @property
    def local_ports(self) -> list[int]:
        """The ports at which the process listens for its own host alone."""
        bindings = (descriptor.socket.binding for descriptor in self.descriptors.values())
        backlogs = (binding.receiver for binding in bindings if binding is not None)
        return sorted({one.port for one in backlogs if isinstance(one, Backlog) and one.local})

    def changed(self, simulated: Socket | None = None) -> None:
        """Wake the threads that wait for a socket, and those that wait for any change."""
        # Copies, because the thread may switch within `wake`.
        for thread, awaited in tuple(self._waiting.items()) if self._waiting else ():
            if awaited is None or awaited is simulated:
                thread.wake()
        for pair in tuple(self.pairs) if simulated is None else ():
            pair.changed()

    def attempt[T](
        self,
        action: Callable[[], T],
        timeout: float | None,
        awaited: Socket | None = None,
        *,
        times_out: bool = True,
    ) -> T:
        """Call a function, and again after each change as long as it raises `BlockingIOError`.

        Args:
            awaited: the only socket whose changes matter, if there is one.
            times_out: with False, the timeout raises the function's `BlockingIOError`. Callers must
                not catch `TimeoutError`, because the handlers of alarms often raise that.

        Raises:
            TimeoutError: the timeout has expired.
            BlockingIOError: the call would block, and ``timeout`` is 0.
        """
        deadline = left = None
        while True:
            try:
                return action()
            except BlockingIOError:
                if timeout is not None:
                    now = self.process.monotonic()
                    deadline = now + timeout if deadline is None else deadline
                    if (left := deadline - now) <= 0:
                        if timeout and times_out:
                            raise TimeoutError("timed out") from None
                        raise
            self._wait(left, awaited)

    def _wait(self, seconds: float | None, awaited: Socket | None) -> None:
        thread = current.thread
        if thread is None:
            raise ProgramError(f"only {self.process!r} can wait for its socket: let it do that")
        if self._has_stopped_time():
            thread.sleep(_PAUSE_SECONDS)
            return
        self._waiting[thread] = awaited
        try:
            thread.wait(seconds)
        finally:
            del self._waiting[thread]

    def _has_stopped_time(self) -> bool:
        """Count a wait; threads that answer each other at once would never let a timer fire."""
        kernel = self.process.host.kernel
        if kernel.now_ns != self._instant_ns:
            self._instant_ns, self._waits_at_instant = kernel.now_ns, 0
        self._waits_at_instant += 1
        return kernel.strict_hosts and self._waits_at_instant >= _WAITS_PER_PAUSE

    def end(self) -> None:
        """Close all sockets, as the operating system does at the end of a process."""
        for loop in self.process.loops:
            loop.forget_transports()
        for descriptor in tuple(self.descriptors.values()):
            holder = descriptor.holder
            descriptor.close()
            if holder is not None:
                with suppress(OSError):  # it was closed by its number
                    _socket.socket.close(holder)


class Socket:
    """The base class of TCP, UDP and Unix sockets.

    Methods with the names of `socket.socket` take the socket object, for its timeout.

    Attributes:
        descriptors: the number of descriptors that stand for it, and of calls that block on it.
        numbers: those of the descriptors.
        is_pair: whether it is an end of a `socket.socketpair`, which can change unnoticed.
        binding: its claim to a port.
        own: its address, with the port 0 until it has one.
        peer: the address to which it is connected.
        changes: counts its events.
        watchers: called with the socket after each event.
    """

    datagrams = False
    is_pair = False

    def __init__(self, table: Sockets, family: int, kind: int) -> None:
        if table.process.dead:
            if current.thread is not None:
                current.thread.unwind()
            raise GreenletExit
        self.table = table
        self.rules = table.rules
        self.family = family
        self.options = Options(family, kind)
        self.descriptors = self.changes = 0
        self.numbers: dict[int, None] = {}
        self.binding: Binding[Any] | None = None
        self._unbound: Address = (ANY_V6 if family == socket.AF_INET6 else ANY_V4, 0)
        self.own = self._unbound
        self.peer: Address | None = None
        self.watchers: dict[Callable[[Socket], None], None] = {}
        self.shut_read = self.shut_write = False

    def changed(self) -> None:
        """Let those who wait look at this socket again."""
        self.changes += 1
        for watcher in tuple(self.watchers):
            watcher(self)
        self.table.changed(self)

    def events(self) -> int:
        """Return the events that `poll` would report."""
        raise NotImplementedError

    def take_error(self) -> int:
        """Return the error that no call has reported yet, and forget it; 0 if there is none."""
        raise NotImplementedError

    def release(self) -> None:
        """Close the socket, unless a descriptor or a call is left."""
        self.descriptors -= 1
        if not self.descriptors:
            self.close()

    def close(self) -> None:
        """Release the port."""
        self._unbind()
        self.watchers.clear()
        self.changed()

    def _unbind(self) -> None:
        if self.binding is not None:
            self.rules.unbind(self.binding)
            self.binding = None

    def _raise_error(self) -> None:
        if number := self.take_error():
            raise system_error(number)

    def _blocking[T](
        self, sock: Any, action: Callable[[], T], flags: int = 0, *, sends: bool = False
    ) -> T:
        """Call a function, and repeat that as long as the socket object would block."""
        if flags & ~_KNOWN_FLAGS:
            self.table.refuse(f"{socket.MsgFlag(flags)!r}: leave it out")
        timeout = sock.gettimeout()
        if timeout == 0 or (timeout is None and flags & DONT_WAIT):
            return action()

        def poll_first() -> T:  # as Python does
            if not self.descriptors:
                raise system_error(errno.EBADF)
            if not self.events() & (WRITABLE | select.POLLHUP if sends else READABLE):
                raise BlockingIOError
            return action()

        if timeout is not None:
            return self.table.attempt(poll_first, timeout, self)
        timeout = self.options.seconds("SO_SNDTIMEO" if sends else "SO_RCVTIMEO")
        self.descriptors += 1  # as on Linux, another thread's `close` does not end the call
        try:
            return self.table.attempt(action, timeout, self, times_out=False)
        finally:
            self.release()

    # -- addresses -----------------------------------------------------------------------

    def _claim(self, own: Address) -> Claim:
        names = "SO_REUSEADDR", "SO_REUSEPORT", "IPV6_V6ONLY", "IP_FREEBIND"
        return Claim(own, self.datagrams, *(bool(self.options[name]) for name in names))

    def _bind(self, own: Address) -> Binding[Any]:
        self.binding = self.rules.bind(self._claim(own))
        self.own = own[0], self.binding.port
        return self.binding

    def _route(self, address: Any, call: str) -> tuple[str, Address]:
        """Return the source and the target of the packets to an address of the program."""
        host, port = internal_address(self.table.process, self.family, address, call)
        if host in _ANY:
            host = "::1" if host == ANY_V6 else "127.0.0.1"
        if ":" not in host and self.options["IPV6_V6ONLY"]:
            raise system_error(errno.ENETUNREACH)
        self.rules.check_route(host)
        source = self.own[0] if self.binding is not None else ANY_V4
        if source in _ANY or not self.rules.stack.owns(source):  # the latter for a group
            source = self.rules.source_for(host)
        return source, (host, port)

    def _check_source(self, source: str, target: str) -> None:
        if is_loopback(source) and not self.rules.stack.owns(target):
            raise system_error(errno.EINVAL)

    def bind(self, _: Any, address: Any) -> None:
        """Take an address and a port."""
        own = internal_address(self.table.process, self.family, address, "bind")
        if self.binding is not None:
            raise system_error(errno.EINVAL)
        self._bind(own)

    def getsockname(self, _: Any) -> Any:
        """Return the socket's address."""
        return socket_address(*self.own, self.family)

    def getpeername(self, _: Any) -> Any:
        """Return the address of the other side."""
        if self.peer is None:
            raise system_error(errno.ENOTCONN)
        return socket_address(*self.peer, self.family)

    def connect(self, sock: Any, address: Any) -> None:
        """Connect to an address."""
        raise NotImplementedError

    def connect_ex(self, sock: Any, address: Any) -> int:
        """Connect; return an error instead of raising it."""
        try:
            self.connect(sock, address)
        except OSError as error:
            if error.errno and not isinstance(error, socket.gaierror):
                return error.errno
            if isinstance(error, TimeoutError) and sock.gettimeout():
                return errno.EAGAIN
            raise  # an error of the resolver, of Python's checks or of a signal's handler
        return 0

    def listen(self, _: Any, __: int = 0) -> None:
        """Fail, unless the socket is one for streams."""
        raise system_error(errno.EOPNOTSUPP)

    def accept(self, sock: Any) -> Any:
        """Fail, unless the socket is one for streams; with a timeout, Python polls first."""

        def fail() -> NoReturn:
            raise system_error(errno.EOPNOTSUPP)

        return self._blocking(sock, fail)

    def shutdown(self, _: Any, how: int) -> None:
        """End one direction or both."""
        if how not in {socket.SHUT_RD, socket.SHUT_WR, socket.SHUT_RDWR}:
            raise system_error(errno.EINVAL)
        self.shut_read |= how != socket.SHUT_WR
        self.shut_write |= how != socket.SHUT_RD
        self.changed()
        if self.peer is None:
            raise system_error(errno.ENOTCONN)

    def _events_of_shutdown(self, *, reading: bool, writing: bool) -> int:
        if not reading:
            return 0
        events = select.POLLIN | PEER_ENDED
        return events | select.POLLHUP if writing else events

    # -- options -------------------------------------------------------------------------

    def setsockopt(self, _: Any, level: int, option: int, value: Any, *size: int) -> None:
        """Set an option, with a warning if it has no effect."""
        if not self.options.set(level, option, value, *size):
            self.rules.report_ignored_option(name_of(level, option))

    def getsockopt(self, _: Any, level: int, option: int, size: int = 0) -> int | bytes:
        """Return an option."""
        if (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR):
            number = self.take_error()
        elif (level, option) == (socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
            number = int(self.binding is not None and self.binding.listens)
        else:
            return self.options.get(level, option, size)
        return number.to_bytes(4, "little")[:size] if size else number

    # -- data ----------------------------------------------------------------------------

    def send(self, sock: Any, data: Any, flags: int = 0) -> int:
        """Send to the peer; return the number of bytes."""
        return self._send_to(sock, data, None, flags)

    def sendto(self, sock: Any, data: Any, *flags_and_address: Any) -> int:
        """Send to an address; return the number of bytes."""
        *flags, address = flags_and_address
        if address is None:
            raise TypeError("sendto(): the address must not be None")
        return self._send_to(sock, data, address, *flags)

    def _send_to(self, sock: Any, data: Any, address: Any, flags: int = 0) -> int:
        """Send to an address, or to the peer if the address is None."""
        raise NotImplementedError

    def sendall(self, sock: Any, data: Any, flags: int = 0) -> None:
        """Send all data."""
        self.send(sock, data, flags)

    def sendmsg(
        self, sock: Any, buffers: Any, ancillary: Any = (), flags: int = 0, address: Any = None
    ) -> int:
        """Send several buffers, as transports do."""
        if ancillary:
            self.table.refuse("ancillary data: use `sendto`")
        return self._send_to(sock, self._joined(sock, buffers), address, flags)

    def _joined(self, _: Any, buffers: Any) -> bytes:
        return b"".join(buffers)

    def recvmsg_into(self, *_: Any) -> NoReturn:
        """Refuse, as `recvmsg` does."""
        self.table.refuse("ancillary data: use `recv_into` or `recvfrom_into`")

    def recvfrom(self, sock: Any, size: int, flags: int = 0) -> tuple[bytes, Any]:
        """Return data and their sender."""
        raise NotImplementedError

    def recv(self, sock: Any, size: int, flags: int = 0) -> bytes:
        """Return data."""
        return self.recvfrom(sock, size, flags)[0] if size else b""

    def recvfrom_into(self, sock: Any, buffer: Any, nbytes: int = 0, flags: int = 0) -> Any:
        """Receive into a buffer; return the number of bytes and their sender."""
        with memoryview(buffer) as whole, whole.cast("B") as view:
            if view.readonly:
                raise TypeError("recv_into() argument 'buffer' must be read-write")
            if nbytes > len(view):
                raise ValueError("buffer too small for requested bytes")
            data, sender = self.recvfrom(sock, nbytes or len(view), flags)
            view[: len(data)] = data
        return len(data), sender

    def recv_into(self, sock: Any, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        """Receive into a buffer; return the number of bytes."""
        if not (nbytes or memoryview(buffer).nbytes):
            return 0
        return int(self.recvfrom_into(sock, buffer, nbytes, flags)[0])
