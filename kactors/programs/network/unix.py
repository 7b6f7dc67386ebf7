"""The Unix sockets of Python programs.

Theory of operation
===================

Names and listeners exist only in memory, for each host, so no real socket is ever bound or
connected to a name. The file of a socket is inert, and only identifies it. A connection is a pair
of the kernel, like that of `socket.socketpair`: `connect` puts one end in the place of the
client's descriptor, and queues the other. Such pairs are used without waiting.

Source: ``net/unix/af_unix.c`` of Linux.
"""

from __future__ import annotations

import _socket
import errno
import os
import select
import socket
import stat
from collections import deque
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial, partialmethod
from itertools import count
from typing import Any, Final, Self
from weakref import WeakKeyDictionary, WeakValueDictionary

from kactors.programs.files.open_files import create_socket_file
from kactors.programs.network.channels import note_channel
from kactors.programs.network.options import name_of
from kactors.programs.network.socket_rules import system_error
from kactors.programs.network.sockets import (
    DONT_WAIT,
    PEEK,
    PEER_ENDED,
    Descriptor,
    Socket,
    Sockets,
)
from kactors.programs.patches import file_names
from kactors.programs.patches.file_calls import Call
from kactors.system import platforms

_Real: Final[Any] = _socket.socket
_poll: Final = (select.poll,)  # in a tuple, where the patches do not find it
_BACKLOG: Final = 128
_BACKLOG_MAX: Final = 4096
_DATAGRAMS_MAX: Final = 512
"""``net.unix.max_dgram_qlen``, as systemd sets it."""
_HEADER_BYTES: Final = 32
_POSITIONS_OF_FLAGS: Final = {
    **dict.fromkeys(("send", "recv", "recvfrom"), 1),
    **dict.fromkeys(("sendmsg", "recv_into", "recvfrom_into", "recvmsg_into"), 2),
}
"""The index of the flags among the arguments of each method that takes them."""
_bound: Final[WeakKeyDictionary[object, WeakValueDictionary[object, UnixSocket]]] = (
    WeakKeyDictionary()
)
"""The sockets of each host, by their abstract names or by the identities of their files."""


def _name_of(address: Any) -> str | bytes:
    """Return an address as Python gives it back: a path as text, and an abstract name as bytes."""
    name = os.fsencode(address) if isinstance(address, str) else bytes(memoryview(address))
    is_abstract = platforms.IS_LINUX and name.startswith(b"\0")
    if len(name) > platforms.UNIX_PATH_BYTES_MAX + is_abstract:
        raise OSError("AF_UNIX path too long")
    return name if is_abstract else os.fsdecode(name.partition(b"\0")[0])


def check_own_files(sockets: Sockets, address: str | bytes | os.PathLike[str]) -> None:
    """Refuse a path to actors: all hosts and runs would share its file with the real machine."""
    if sockets.process.files.host is None and isinstance(_name_of(os.fspath(address)), str):
        sockets.refuse("a path, whose file would be a real one for actors: use TCP")


class UnixSocket(Socket):
    """The base class of Unix sockets, which has their names."""

    def __init__(self, table: Sockets, family: int, kind: int) -> None:
        super().__init__(table, family, kind)
        self._kind = kind
        self._name: str | bytes = ""
        self._key: object = None
        self._other: Any = None  # of the same class
        self._of_host = _bound.setdefault(table.process.host, WeakValueDictionary())

    def _key_of(self, name: str | bytes) -> object:
        if isinstance(name, bytes):
            return self._kind, name
        try:
            about = os.stat(name)
        except OSError as error:  # the errors of sockets name no path
            raise (system_error(error.errno) if error.errno else error) from None
        if not stat.S_ISSOCK(about.st_mode):  # it may have the inode of a socket's deleted file
            raise system_error(errno.ECONNREFUSED)
        files = self.table.process.files.host  # its inodes are new in each fork of the run
        return (files and files.content_of(about)) or (about.st_dev, about.st_ino)

    def bind(self, _: Any, address: Any) -> None:
        """Take a name; an empty one asks for any abstract name."""
        name = _name_of(address)
        if self._name:
            if name and isinstance(name, str):  # the errors of the file come first
                self._create_file(name)
                os.unlink(name)
            raise system_error(errno.EINVAL)
        if not name:
            names = (b"\0%05x" % number for number in count())
            name = next(one for one in names if self._key_of(one) not in self._of_host)
        if isinstance(name, str):
            self._create_file(name)
        elif self._key_of(name) in self._of_host:
            raise system_error(errno.EADDRINUSE)
        self._name, self._key = name, self._key_of(name)
        if isinstance(name, str):  # in a shared folder, another host's may have had this inode
            for sockets in _bound.values():
                sockets.pop(self._key, None)
        self._of_host[self._key] = self

    def _create_file(self, path: str) -> None:
        check_own_files(self.table, path)
        files = self.table.process.files
        assert files.host is not None, "that was checked"
        try:
            file_names.create(Call(create_socket_file, files, files.host), path)
        except OSError as error:
            number = errno.EADDRINUSE if error.errno == errno.EEXIST else error.errno
            raise (system_error(number) if number else error) from None

    def _find(self, address: Any) -> Self:
        """Return the socket of this host that has a name."""
        if not (name := _name_of(address)):
            raise system_error(errno.EINVAL)
        other = self._of_host.get(self._key_of(name))
        if other is None:
            raise system_error(errno.ECONNREFUSED)
        if not isinstance(other, type(self)) or other._kind != self._kind:
            raise system_error(errno.EPROTOTYPE)
        return other

    def getsockname(self, _: Any) -> Any:
        """Return the socket's name."""
        return self._name

    def getpeername(self, _: Any) -> Any:
        """Return the name of the other side."""
        if self._other is None:
            raise system_error(errno.ENOTCONN)
        return self._other._name

    def take_error(self) -> int:
        """Return 0: each error is that of a call, or the kernel keeps it."""
        return 0

    def close(self) -> None:
        """Release the name; its file stays."""
        if self._of_host.get(self._key) is self:
            del self._of_host[self._key]
        super().close()


def without_timeout(sock: Any, call: Callable[[], Any], *, blocks: bool = False) -> Any:
    """Call a function in C that would wait in real time, as long as the socket's timeout says.

    Args:
        blocks: whether the socket is in blocking mode meanwhile; the call must then end at once.
    """
    timeout = sock.gettimeout()
    sock.setblocking(blocks)
    try:
        return call()
    finally:
        sock.settimeout(timeout)


def read_unless_waiting(number: int, read: Callable[..., Any]) -> Any:
    """Read from a blocking end of a pair; raise `BlockingIOError` where the read would wait.

    Args:
        read: reads in the mode that its argument ``blocks`` names.
    """
    try:
        return read(blocks=False)
    except BlockingIOError:
        if not events_of(number) & PEER_ENDED:
            raise
    # Linux reports the shutdown of a datagram socket only to a blocking read, which ends at once.
    # The mode is forced, because another thread may have set a timeout since the read began.
    return read(blocks=True)


def announce_use(sockets: Sockets, simulated: Socket | None) -> None:
    """Wake those who may wait for an end of a pair of the kernel, which has just been used."""
    if isinstance(simulated, UnixStream) and not simulated.is_pair:
        simulated.changed()
    else:
        sockets.changed()


def call_on_pair(sockets: Sockets, name: str, sock: Any, *arguments: Any, **options: Any) -> Any:
    """Call a method of an end of a pair of the kernel, and wait in virtual time if it blocks."""
    if name == "sendall":
        rest = memoryview(arguments[0]).cast("B")
        while rest := rest[call_on_pair(sockets, "send", sock, rest, *arguments[1:]) :]:
            pass
        return None
    if name == "sendto" or (name == "sendmsg" and any(arguments[3:])):
        # The kernel may look it up on the real machine, as Linux does for `SOCK_RAW`.
        sockets.refuse("an address for a stream or an end of a pair: use `send`")
    call = partial(getattr(_Real, name), sock, *arguments, **options)
    flags, position = options.get("flags", 0), _POSITIONS_OF_FLAGS.get(name)
    if position is not None and position < len(arguments):
        flags = arguments[position]
    timeout = (sock.gettimeout() or 0) if flags & DONT_WAIT else sock.gettimeout()
    call_at_once = partial(without_timeout, sock, call)

    def try_call() -> Any:
        # A call with a timeout polls first, and then uses the mode that the socket has.
        blocks = timeout is None or sock.gettimeout() is None
        if blocks and name.startswith("recv"):
            return read_unless_waiting(sock.fileno(), call_at_once)
        return call_at_once()

    result = sockets.attempt(try_call, timeout)
    announce_use(sockets, Descriptor.socket_of(sock))
    return result


def events_of(number: int) -> int:
    """Return the events that the kernel reports for a descriptor."""
    poller = _poll[0]()
    poller.register(number, select.POLLIN | select.POLLOUT | PEER_ENDED)
    return sum(events for _, events in poller.poll(0))


class UnixStream(UnixSocket):
    """A socket that listens, is connected or is neither yet, or an end of a `socketpair`."""

    def __init__(self, table: Sockets, family: int, kind: int, *, is_pair: bool = False) -> None:
        super().__init__(table, family, kind)
        self.is_pair = is_pair
        self._backlog: deque[tuple[UnixStream, Any]] | None = None
        self._backlog_size = 0
        self._settings: list[tuple[Any, ...]] = []
        self._clients: dict[Sockets, None] = {}  # that wait for room in the backlog
        if is_pair:
            table.pairs[self] = None

    def changed(self) -> None:
        """Let those who wait look at this socket again, and at its other side."""
        super().changed()
        if self._other is not None:
            Socket.changed(self._other)
        while self._clients:
            self._clients.popitem()[0].changed()

    def events(self) -> int:
        """Return the events that `poll` would report."""
        if self._backlog is None:
            return events_of(next(iter(self.numbers))) if self.numbers else 0
        # The kernel's socket does not listen, so its events would be those of an unconnected one.
        events = self._events_of_shutdown(reading=self.shut_read, writing=self.shut_write)
        return events | select.POLLIN if self._backlog else events

    def close(self) -> None:
        """Stop listening; connections that were not accepted are reset."""
        self.table.pairs.pop(self, None)
        waiting, self._backlog = self._backlog or (), None
        for simulated, end in waiting:
            with closing(end), suppress(OSError):
                for number in simulated._other.numbers:
                    os.write(number, b"unread data make it a reset")
            simulated.changed()
        super().close()

    def listen(self, _: Any, size: int = _BACKLOG, /) -> None:
        """Begin to take connections."""
        if not self._name or self._other is not None or self.is_pair:
            raise system_error(errno.EINVAL)
        self._backlog = self._backlog or deque()
        self._backlog_size = max(0, min(size, _BACKLOG_MAX)) + 1
        self.changed()

    def accept(self, sock: Any) -> tuple[socket.socket, Any]:
        """Return the next connection, and the name of its other side."""
        began_blocking = sock.gettimeout() is None

        def take() -> tuple[socket.socket, Any]:
            if not self._backlog:
                # A call with a timeout polls first, and then uses the mode that the socket has.
                blocks = began_blocking or sock.gettimeout() is None
                is_over = self._backlog is None or (self.shut_read and blocks)
                raise system_error(errno.EINVAL if is_over else errno.EAGAIN)
            simulated, end = self._backlog.popleft()
            accepted = socket.socket(self.family, self._kind, 0, end.detach())
            Descriptor(accepted.fileno(), simulated, accepted)
            self.table.accepted.add(accepted)
            self.changed()
            return accepted, simulated.getpeername(accepted)

        return self._blocking(sock, take)

    def connect(self, sock: Any, address: Any) -> None:
        """Connect at once; only a socket without a timeout waits for room in the backlog."""
        self.table.attempt(lambda: self._connect(address), None if sock.gettimeout() is None else 0)
        sock.settimeout(sock.gettimeout())  # for the new descriptor

    def _connect(self, address: Any) -> None:
        listener = self._find(address)
        if listener._backlog is None or listener.shut_read:
            raise system_error(errno.ECONNREFUSED)
        if len(listener._backlog) >= listener._backlog_size:
            listener._clients[self.table] = None
            raise system_error(errno.EAGAIN)
        if self._backlog is not None or self._other is not None or self.is_pair:
            raise system_error(errno.EISCONN if self._backlog is None else errno.EINVAL)
        open_pair = partial(_socket.socketpair, self.family, self._kind)
        own, other = open_pair()
        numbers = own.fileno(), other.fileno()
        note_channel(self.table.process, numbers, lambda: [end.detach() for end in open_pair()])
        with closing(own):
            for setting in self._settings:
                own.setsockopt(*setting)
            for number in self.numbers:
                os.dup2(own.fileno(), number, inheritable=False)
                Descriptor.renew(number)
        accepted = self._other = type(self)(listener.table, self.family, self._kind)
        accepted._name, accepted._other = listener._name, self
        listener._backlog.append((accepted, other))
        listener.changed()
        self.changed()

    def getpeername(self, sock: Any) -> Any:
        """Return the name of the other side."""
        return "" if self.is_pair else super().getpeername(sock)

    def setsockopt(self, sock: Any, *setting: Any) -> None:
        """Set an option, also for a later connection."""
        _Real.setsockopt(sock, *setting)
        if self._other is None:
            self._settings.append(setting)
        if (name := name_of(*setting[:2])) in {"SO_RCVTIMEO", "SO_SNDTIMEO"}:
            self.rules.report_ignored_option(name)  # because the kernel never waits

    def getsockopt(self, sock: Any, level: int, option: int, size: int = 0) -> Any:
        """Return an option."""
        if (level, option) == (socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
            listens = int(self._backlog is not None)
            return listens.to_bytes(4, "little")[:size] if size else listens
        return _Real.getsockopt(sock, level, option, size)

    def shutdown(self, sock: Any, how: int) -> None:
        """End one direction or both; a socket that listens then refuses connections."""
        self._in_kernel("shutdown", sock, how)
        self.shut_read |= how != socket.SHUT_WR
        self.shut_write |= how != socket.SHUT_RD
        if self._backlog is not None:  # only a listener's events depend on these flags
            self.changed()

    def _in_kernel(self, name: str, sock: Any, *arguments: Any, **options: Any) -> Any:
        call = partial(call_on_pair, self.table, name, sock, *arguments, **options)
        if self._backlog is not None and name != "shutdown":  # with a timeout, Python polls first
            return self._blocking(sock, call, sends=name.startswith("send"))
        return call()


for _method in (
    *("send", "sendall", "sendto", "sendmsg"),
    *("recv", "recv_into", "recvfrom", "recvfrom_into", "recvmsg_into"),
):
    setattr(UnixStream, _method, partialmethod(UnixStream._in_kernel, _method))


class DatagramPairEnd(UnixStream):
    """An end of a `socketpair` for datagrams; as with a stream, its data are in the kernel."""

    listen = Socket.listen
    accept = Socket.accept

    def __init__(self, table: Sockets, family: int, kind: int) -> None:
        super().__init__(table, family, kind, is_pair=True)

    def connect(self, _: Any, __: Any) -> None:
        """Refuse, because the kernel cannot reach the names of simulated hosts."""
        self.table.refuse("a new peer for an end of a pair: connect a new socket instead")

    def getpeername(self, sock: Any) -> Any:
        """Ask the kernel, which disconnects an end that sends to a closed peer."""
        return _Real.getpeername(sock)


class UnixDatagrams(UnixSocket):
    """A socket for datagrams, which are never lost: the sender waits for room instead."""

    datagrams = True

    def __init__(self, table: Sockets, family: int, kind: int) -> None:
        super().__init__(table, family, kind)
        self._queue: deque[tuple[bytes, Any]] = deque()
        self._senders: dict[Socket, None] = {}  # that wait for room

    def changed(self) -> None:
        """Let those who wait look at this socket again, and at those that send to it."""
        super().changed()
        while self._senders:
            Socket.changed(self._senders.popitem()[0])

    def _has_room_for(self, sender: Socket) -> bool:
        if is_full := self.descriptors and len(self._queue) > _DATAGRAMS_MAX:
            self._senders[sender] = None
        return not is_full

    def events(self) -> int:
        """Return the events that `poll` would report."""
        events = self._events_of_shutdown(reading=self.shut_read, writing=self.shut_write)
        if self._other is None or self._other._has_room_for(self):
            events |= select.POLLOUT
        if self._queue:
            events |= select.POLLIN
        return events

    def _permitted(self, receiver: Self) -> Self:
        if receiver._other not in {None, self}:
            raise system_error(errno.EPERM)
        return receiver

    def connect(self, _: Any, address: Any) -> None:
        """Send to one socket by default, and receive only from it."""
        before, self._other = self._other, self._permitted(self._find(address))
        if before not in {None, self._other}:
            self._queue.clear()

    def shutdown(self, sock: Any, how: int) -> None:
        """End one direction or both, whether the socket is connected or not."""
        try:
            super().shutdown(sock, how)
        except OSError as error:
            if error.errno != errno.ENOTCONN:
                raise

    def _send_to(self, sock: Any, data: Any, address: Any, flags: int = 0) -> int:
        """Send a datagram; return its size."""
        data = bytes(memoryview(data))
        if address is not None:  # Python's errors come before those of the kernel
            address = _name_of(address)
        return self._blocking(sock, lambda: self._send(data, address), flags, sends=True)

    def _send(self, data: bytes, address: Any) -> int:
        if len(data) > self.options["SO_SNDBUF"] - _HEADER_BYTES:
            raise system_error(errno.EMSGSIZE)
        if address is None and self._other is None:
            raise system_error(errno.ENOTCONN)
        if self.shut_write:
            raise system_error(errno.EPIPE)
        receiver = self._other if address is None and self._other else self._find(address)
        if not self._permitted(receiver).descriptors:
            self._other = None
            self._queue.clear()
            raise system_error(errno.ECONNREFUSED)
        if receiver.shut_read:
            raise system_error(errno.EPIPE)
        if not receiver._has_room_for(self):
            raise system_error(errno.EAGAIN)
        receiver._queue.append((data, self._name or None))
        receiver.changed()
        return len(data)

    def recvfrom(self, sock: Any, size: int, flags: int = 0) -> tuple[bytes, Any]:
        """Return the next datagram, cut to a size, and its sender."""
        if size < 0:
            raise ValueError("negative buffersize in recv")
        began_blocking = sock.gettimeout() is None

        def receive() -> tuple[bytes, Any]:
            if not self._queue:
                blocks = began_blocking or sock.gettimeout() is None
                if self.shut_read and blocks and not flags & DONT_WAIT:
                    return b"", None
                raise system_error(errno.EAGAIN)
            data, sender = self._queue[0] if flags & PEEK else self._queue.popleft()
            self.changed()
            return data[:size], sender

        return self._blocking(sock, receive, flags)
