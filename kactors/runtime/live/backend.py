"""Backends: time, tasks, sockets and threads of the event loop, whether asyncio or trio.

Transports, byte streams and the disk are written against `Backend`. Unlike the functions of
`kactors.runtime`, its operations belong to the machine and not to a host: they continue while a
host is paused, ignore the drift of its clock, and need no running world.
"""

import asyncio
import math
import socket
import sys
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from functools import cache
from typing import Any, Protocol

from kactors.runtime.errors import NoRuntimeError
from kactors.runtime.interface import CancelScope, Runtime, Waiter
lazy from kactors.runtime.live.asyncio_backend import backend_of
lazy from kactors.runtime.live.trio_backend import TrioBackend


class SocketWatch(Protocol):
    """Waits for one non-blocking socket; one task may read and another write at the same time.

    If the socket is closed during a wait, the wait ends, and the next system call fails.
    """

    async def receive(self, max_bytes: int) -> bytes:
        """Wait for data and return them; no bytes at the end of the stream."""
        ...

    async def wait_readable(self) -> None:
        """Wait until the socket is readable."""
        ...

    async def wait_writable(self) -> None:
        """Wait until the socket is writable."""
        ...

    def release(self) -> None:
        """Stop watching the socket, which has to happen before other code closes it."""
        ...

    def close(self) -> None:
        """Stop watching the socket, and close it."""
        ...


class Backend(Protocol):
    """Time, tasks, sockets and threads of one event loop."""

    @property
    def runtime(self) -> Runtime:
        """The runtime interface for the hosts on this loop."""
        ...

    def clock(self) -> Callable[[], float]:
        """Return a function that reads the loop's time in seconds, from any thread."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Wait for ``seconds``; with 0, let other tasks run and check for cancellation."""
        ...

    async def checkpoint_if_cancelled(self) -> None:
        """Raise if the task is cancelled."""
        ...

    async def pass_turn(self) -> None:
        """Let other tasks run, without checking for cancellation."""
        ...

    def cancel_scope(self, seconds: float = math.inf, *, shield: bool = False) -> CancelScope:
        """Return a scope that cancels itself after ``seconds``."""
        ...

    def open_nursery(self) -> AbstractAsyncContextManager[Any]:
        """Open a nursery."""
        ...

    def waiter(self) -> Waiter[Any]:
        """Return a new waiter."""
        ...

    async def run_in_thread[T](self, function: Callable[[], T]) -> T:
        """Call a blocking function in a thread; once that has begun, wait even if cancelled."""
        ...

    def release_threads(self) -> None:
        """Let idle threads end, because no world runs on this loop any more."""
        ...

    def watch(self, watched: socket.socket) -> SocketWatch:
        """Take over a non-blocking socket."""
        ...

    async def connect_tcp(self, host: str, port: int) -> socket.socket:
        """Return a connected, non-blocking socket.

        Raises:
            OSError: no address could be reached; its cause is a group with an error for each.
        """
        ...

    async def connect_unix(self, path: str) -> socket.socket:
        """Return a non-blocking socket that is connected to one in the file system."""
        ...

    async def listening_addresses(self, host: str) -> list[str]:
        """Return the IP addresses of ``host``, at which `listen_tcp` would listen."""
        ...

    async def listen_tcp(self, host: str, port: int, backlog: int) -> list[socket.socket]:
        """Return a listening, non-blocking socket for each address of ``host``."""
        ...


def require_host_name(host: str) -> None:
    """Raise `socket.gaierror` for a malformed name, for which Python would raise no `OSError`."""
    try:
        host.encode("idna")
    except UnicodeError as error:
        raise socket.gaierror(socket.EAI_NONAME, f"{host!r} is not a valid host name") from error


def current_backend() -> Backend:
    """Return the backend of the event loop on which the caller runs.

    Raises:
        NoRuntimeError: neither asyncio nor trio is running.
    """
    # A program on asyncio need not have trio. Another thread may be halfway through importing it.
    trio = getattr(sys.modules.get("trio"), "lowlevel", None)
    # In a guest run both are running, and the task decides.
    if not (trio and trio.in_trio_task()) and (loop := asyncio._get_running_loop()) is not None:
        return backend_of(loop)
    if trio and trio.in_trio_run():
        return trio_backend()
    raise NoRuntimeError("no event loop is running: call this within asyncio.run or trio.run")


@cache
def trio_backend() -> Backend:
    """Return the backend of all trio runs."""
    return TrioBackend()


class ParkingLot:
    """A place where tasks wait for news; it can be created before any event loop runs."""

    __slots__ = ("_parked",)

    def __init__(self) -> None:
        self._parked: dict[Waiter[None], None] = {}

    async def park(self) -> None:
        """Wait until the next call of `unpark_all`."""
        parked = current_backend().waiter()
        self._parked[parked] = None
        try:
            await parked.wait()
        finally:
            del self._parked[parked]

    def unpark_all(self) -> None:
        """Wake all waiting tasks."""
        for parked in self._parked:
            parked.wake(None)


class Flag:
    """An event that is set once; unlike `kactors.runtime.Event` it ignores the pauses of hosts."""

    __slots__ = ("_lot", "_set")

    def __init__(self) -> None:
        self._set = False
        self._lot = ParkingLot()

    def is_set(self) -> bool:
        """Return whether `set` was called."""
        return self._set

    def set(self) -> None:
        """Set the flag, and wake all waiting tasks."""
        self._set = True
        self._lot.unpark_all()

    async def wait(self) -> None:
        """Wait until the flag is set."""
        await (current_backend().sleep(0) if self._set else self._lot.park())
