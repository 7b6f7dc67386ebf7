"""The pipes, socket pairs and epoll objects of programs, which a fork of the run must not share.

They are the kernel's own, because code in C may use them. So they are emptied before a fork, and
afterwards each side gets new ones, with the same descriptors and the same content.
"""

from __future__ import annotations

import _socket
import fcntl
import os
import select
import stat
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import Any, Final
from weakref import WeakKeyDictionary, WeakSet

from kactors.programs.current import outside_of_programs
from kactors.programs.files.open_files import open_descriptors
from kactors.programs.network.sockets import Descriptor
from kactors.system.platforms import IS_LINUX, epoll_interests
lazy from kactors.programs.processes.process import Process
lazy from kactors.runtime.sim import SimHost

Opener = Callable[[], Sequence[int]]
"""Returns the descriptors of the two ends of a new pipe or pair."""
_End = tuple[int, int, int]
"""A device, an inode and a mode of access; on Linux both ends of a pipe have the same inode."""
_Table = dict[tuple[_End, ...], Opener]
_Content = list[bytes | None]
"""The messages at an end, and then None if no more can come."""

POLLERS: Final[WeakSet[Any]] = WeakSet()
"""The epoll objects of programs."""
_BYTES: Final = 1 << 20
_channels: Final[WeakKeyDictionary[SimHost, _Table]] = WeakKeyDictionary()
_renewals: Final[list[Callable[[], None]]] = []


def note_channel(process: Process, numbers: Sequence[int], opener: Opener) -> None:
    """Take note of a new pipe or pair, an end of which may outlive the process."""
    _channels.setdefault(process.host, {})[tuple(map(_end_of, numbers))] = opener


def _end_of(number: int) -> _End:
    status = os.fstat(number)
    return status.st_dev, status.st_ino, fcntl.fcntl(number, fcntl.F_GETFL) & os.O_ACCMODE


def _empty_all() -> None:
    tables = [table for host, table in _channels.items() if table and host.up]
    numbers: defaultdict[_End, list[int]] = defaultdict(list)
    for number in open_descriptors() if tables else ():
        with suppress(OSError):  # a real thread has closed it
            numbers[_end_of(number)].append(number)
    for table in tables:
        for ends, opener in table.items():
            if any(descriptors := [numbers[end] for end in ends]):
                contents = [_empty(some[0]) if some else [] for some in descriptors]
                _renewals.append(partial(_renew_channel, table, opener, descriptors, contents))
        table.clear()
    for number in [poller.fileno() for poller in POLLERS if not poller.closed]:
        _renewals.append(partial(_renew_poller, number, epoll_interests(number)))


def _socket_at(number: int) -> closing[_socket.socket]:
    """Do without `os.dup`, whose result would count as a descriptor of the program."""
    return closing(_socket.socket(fileno=fcntl.fcntl(number, fcntl.F_DUPFD_CLOEXEC, 0)))


def _empty(number: int) -> _Content:
    """Take the messages that wait at an end."""
    messages: _Content = []
    blocks, has_datagrams = os.get_blocking(number), False
    if stat.S_ISSOCK(os.fstat(number).st_mode):
        with _socket_at(number) as sock:
            has_datagrams = sock.type == _socket.SOCK_DGRAM
            if sock.type == _socket.SOCK_SEQPACKET:  # its end looks like an empty message
                (poller := select.poll()).register(number, vars(select)["POLLRDHUP"])
                has_datagrams = not poller.poll(0)
    os.set_blocking(number, False)
    with suppress(OSError):  # nothing is left, or this end only writes
        while (message := os.read(number, _BYTES)) or has_datagrams:
            messages.append(message)
        messages.append(None)
    os.set_blocking(number, blocks)
    return messages


def _fill(sender: int, messages: _Content, *, is_open: bool) -> None:
    with ExitStack() as stack:
        if messages and stat.S_ISSOCK(os.fstat(sender).st_mode):
            sock = stack.enter_context(_socket_at(sender))
            if is_open and None in messages:
                stack.callback(sock.shutdown, _socket.SHUT_WR)
            if IS_LINUX:  # what a pair takes depends on the sizes of the writes
                option = _socket.SOL_SOCKET, _socket.SO_SNDBUF
                size = sock.getsockopt(*option) // 2
                stack.callback(lambda: sock.setsockopt(*option, size))
                sock.setsockopt(*option, _BYTES)
        os.set_blocking(sender, False)
        for message in messages:
            if message is not None and os.write(sender, message) < len(message):
                raise BufferError("a fork has lost data of a program's enlarged pipe or pair")


def _renew_channel(
    table: _Table, opener: Opener, descriptors: list[list[int]], contents: list[_Content]
) -> None:
    new = opener()
    for sender, messages in zip(reversed(new), contents, strict=True):
        _fill(sender, messages, is_open=all(descriptors))
    table[tuple(map(_end_of, new))] = opener
    for number, old in zip(new, descriptors, strict=True):
        for target in old:
            os.set_blocking(number, os.get_blocking(target))
            os.dup2(number, target, os.get_inheritable(target))
            Descriptor.renew(target)
        os.close(number)


def _renew_poller(number: int, interests: list[tuple[int, int]]) -> None:
    with vars(select)["epoll"]() as poller:
        for watched, mask in interests:
            with suppress(OSError):  # only a duplicate of it is open
                poller.register(watched, mask)
        os.dup2(poller.fileno(), number, inheritable=False)


def _renew_all() -> None:
    with ExitStack() as stack:  # so that one failure does not leave the others empty
        while _renewals:
            stack.callback(_renewals.pop())


os.register_at_fork(
    before=partial(outside_of_programs, _empty_all),
    after_in_parent=partial(outside_of_programs, _renew_all),
    after_in_child=partial(outside_of_programs, _renew_all),
)
