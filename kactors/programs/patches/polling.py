"""`select`, `poll` and `epoll` of programs, which know simulated sockets and virtual time."""

import select
import selectors
import socket
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final, Self

from kactors.programs.current import current
from kactors.programs.network.channels import POLLERS
from kactors.programs.network.sockets import READABLE, WRITABLE, Descriptor, Socket
from kactors.programs.patches.replacing import Replacement, replacements_in
lazy from kactors.programs.processes.thread import ProgramThread

_ALWAYS: Final = select.POLLERR | select.POLLHUP
_USUAL: Final = select.POLLIN | select.POLLPRI | select.POLLOUT
_EDGES: Final[int] = getattr(select, "EPOLLET", 0)
_ONCE: Final[int] = getattr(select, "EPOLLONESHOT", 0)
_select, _poll, _epoll = select.select, select.poll, getattr(select, "epoll", None)


def _number_of(file: Any) -> int:
    if not (isinstance(file, int) or hasattr(file, "fileno")):
        raise TypeError("argument must be an int, or have a fileno() method.")
    return file if isinstance(file, int) else int(file.fileno())


def _polled(look: Callable[[], Any], seconds: float | None) -> Any:
    """Call ``look`` until it finds something, or a timeout expires."""
    thread = current.thread
    assert thread is not None, "only programs have these"
    if thread.process.dead:
        thread.unwind()  # a server that has caught the kill would poll its closed socket

    def try_poll() -> Any:
        ready = look()
        if not any(ready):
            raise BlockingIOError
        return ready

    try:
        return thread.process.sockets.attempt(try_poll, seconds, times_out=False)
    except BlockingIOError:
        return look()


@dataclass
class _Interest:
    """The events for which a descriptor is watched, and what was last seen of its socket."""

    mask: int
    socket: Socket | None = None
    changes: int = -1


class _ProgramPoll:
    """A replacement for `select.poll` objects; the real one checks the calls and watches files."""

    _unit = 0.001
    _waiting = 0

    def __init__(self, poller: Any) -> None:
        self._poller = poller
        self._interests: dict[int, _Interest] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._poller, name)

    def register(self, fd: Any, eventmask: int = _USUAL) -> None:
        """Watch a file."""
        self._poller.register(fd, eventmask)
        self._note(_number_of(fd), eventmask)

    def modify(self, fd: Any, eventmask: int) -> None:
        """Watch a file for other events."""
        self._poller.modify(fd, eventmask)
        self._note(_number_of(fd), eventmask)

    def _note(self, number: int, mask: int) -> None:
        descriptor = Descriptor.at(number)
        self._interests[number] = _Interest(
            mask | _ALWAYS, descriptor.socket if descriptor else None
        )

    def unregister(self, fd: Any) -> None:
        """Stop watching a file."""
        self._interests.pop(_number_of(fd), None)
        self._poller.unregister(fd)

    def _events(self, interest: _Interest, simulated: Socket) -> int:
        return simulated.events() & interest.mask

    def _look(self, most: int) -> list[tuple[int, int]]:
        has_files = not all(map(Descriptor.at, self._interests))
        real = dict(self._poller.poll(0)) if has_files else {}
        ready = []
        for number, interest in self._interests.items():
            descriptor = Descriptor.at(number)
            events = self._events(interest, descriptor.socket) if descriptor else real.get(number)
            if events:
                ready.append((number, events))
                if len(ready) == most:
                    for reported, _ in ready:  # so that the others come first in the next call
                        self._interests[reported] = self._interests.pop(reported)
                    break
        return ready

    def poll(self, timeout: float | None = None, maxevents: int = -1) -> Any:
        """Return ready files, waiting up to a timeout."""
        seconds = None if timeout is None or timeout < 0 else timeout * self._unit
        self._waiting += 1
        try:
            return _polled(lambda: self._look(maxevents), seconds)
        finally:
            self._waiting -= 1


class _ProgramEpoll(_ProgramPoll):
    """A replacement for `select.epoll` objects."""

    _unit = 1.0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._poller.close()

    def _note(self, number: int, mask: int) -> None:
        super()._note(number, mask)
        if self._waiting and current.thread is not None:
            current.thread.process.sockets.changed()

    def _events(self, interest: _Interest, simulated: Socket) -> int:
        if interest.socket not in {None, simulated}:  # closing has ended the interest
            return 0
        if interest.mask & _EDGES and interest.changes == simulated.changes:
            return 0
        events, interest.changes = super()._events(interest, simulated), simulated.changes
        if events and interest.mask & _ONCE:
            interest.mask = 0
        return events


def _program_select(
    _: "ProgramThread", r: Any, w: Any, x: Any, timeout: float | None = None
) -> Any:
    groups = [list(group) for group in (r, w, x)]
    if any(_is_closed(one) for group in groups for one in group):
        raise ValueError("file descriptor cannot be a negative integer (-1)")
    if timeout is not None and timeout < 0:
        raise ValueError("timeout must be non-negative")

    def look() -> Any:
        # Linux reports a socket as ready that another thread closes during the wait.
        closed = [[one for one in group if _is_closed(one)] for group in groups]
        if any(closed):
            return (*closed[:2], [])
        files = [[one for one in group if not Descriptor.at(_number_of(one))] for group in groups]
        real = _select(files[0], files[1], files[2], 0) if any(files) else files
        return tuple(
            [one for one in group if one in ready or _events_of(one) & mask]
            for group, ready, mask in zip(groups, real, (READABLE, WRITABLE, 0), strict=True)
        )

    return _polled(look, timeout)


def _events_of(file: Any) -> int:
    descriptor = Descriptor.at(_number_of(file))
    return descriptor.socket.events() if descriptor else 0


def _is_closed(file: Any) -> bool:
    return isinstance(file, socket.socket) and file.fileno() < 0


def _program_epoll(_: "ProgramThread", *args: Any, **options: Any) -> Any:
    assert _epoll is not None, "else it is not replaced"
    POLLERS.add(poller := _ProgramEpoll(_epoll(*args, **options)))
    return poller


def replacements() -> Iterator[Replacement]:
    """Yield replacements for the functions of `select`, also in the classes of `selectors`."""
    waiting: dict[str, Callable[..., Any]] = {
        "select": _program_select,
        "poll": lambda _: _ProgramPoll(_poll()),
        "epoll": _program_epoll,
    }
    for _, name, replacement in replacements_in(select, waiting):
        yield select, name, replacement
        selector = getattr(selectors, f"{name.title()}Selector")
        yield (
            selector,
            "_select" if name == "select" else "_selector_cls",
            staticmethod(replacement),
        )
