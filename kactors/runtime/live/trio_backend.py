"""Time, tasks, sockets and threads of trio; see `kactors.runtime.live.backend`."""

import math
import socket
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from contextvars import copy_context
from typing import Any, Self

import trio  # noqa: TID251 - live-only module

from kactors.runtime.contexts import context_for_child
from kactors.runtime.live.backend import require_host_name
from kactors.runtime.live.runtime import RUNTIME, LiveWaiter


class _MachineNursery:
    """A trio nursery whose tasks do not get the context variables of another host."""

    def __init__(self) -> None:
        self._manager = trio.open_nursery(strict_exception_groups=True)
        self._home = copy_context()

    async def __aenter__(self) -> Self:
        self._nursery = await self._manager.__aenter__()
        return self

    async def __aexit__(self, *error: Any) -> bool | None:
        return await self._manager.__aexit__(*error)

    def start_soon(self, *arguments: Any, name: object = None) -> None:
        """Start a child task."""
        context_for_child(self._home).run(lambda: self._nursery.start_soon(*arguments, name=name))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._nursery, name)


class _MachineWaiter(LiveWaiter):
    """A waiter whose task continues while its host is paused."""

    __slots__ = ()
    wait_for = LiveWaiter._wait_for

    async def wait(self) -> Any:
        """Wait for the value and return it."""
        await self._wait()
        return self._value


class TrioSocketWatch:
    """Waits for one socket with trio; see `SocketWatch`."""

    __slots__ = ("_socket",)

    def __init__(self, watched: socket.socket) -> None:
        self._socket = watched

    async def receive(self, max_bytes: int) -> bytes:
        """Wait for data and return them."""
        while True:
            # Waits first: an attempt to read would be in vain, since earlier data were read.
            try:
                if self._socket.fileno() >= 0:  # `wait_readable`, without its cost for each message
                    await trio.lowlevel.wait_readable(self._socket.fileno())
                return self._socket.recv(max_bytes)
            except BlockingIOError, trio.ClosedResourceError:
                continue

    async def wait_readable(self) -> None:
        """Wait until the socket is readable."""
        if (descriptor := self._socket.fileno()) >= 0:
            with suppress(trio.ClosedResourceError):
                await trio.lowlevel.wait_readable(descriptor)

    async def wait_writable(self) -> None:
        """Wait until the socket is writable."""
        if (descriptor := self._socket.fileno()) >= 0:
            with suppress(trio.ClosedResourceError):
                await trio.lowlevel.wait_writable(descriptor)

    def release(self) -> None:
        """Stop watching the socket, and leave it open."""
        if self._socket.fileno() >= 0 and trio.lowlevel.in_trio_run():
            trio.lowlevel.notify_closing(self._socket)

    def close(self) -> None:
        """Close the socket."""
        self.release()
        self._socket.close()


class TrioBackend:
    """Implements `Backend` for all trio runs."""

    runtime = RUNTIME

    def clock(self) -> Callable[[], float]:
        """Return a function that reads trio's time."""
        return trio.lowlevel.current_clock().current_time

    async def sleep(self, seconds: float) -> None:
        """Wait for ``seconds``."""
        await trio.sleep(seconds)

    async def checkpoint_if_cancelled(self) -> None:
        """Raise if the task is cancelled."""
        await trio.lowlevel.checkpoint_if_cancelled()

    async def pass_turn(self) -> None:
        """Let other tasks run, without checking for cancellation."""
        await trio.lowlevel.cancel_shielded_checkpoint()

    def cancel_scope(self, seconds: float = math.inf, *, shield: bool = False) -> Any:
        """Return a scope that cancels itself after ``seconds``."""
        deadline = seconds if seconds == math.inf else trio.current_time() + seconds
        return trio.CancelScope(deadline=deadline, shield=shield)

    def open_nursery(self) -> AbstractAsyncContextManager[Any]:
        """Open a nursery."""
        return _MachineNursery()

    def waiter(self) -> LiveWaiter:
        """Return a new waiter."""
        return _MachineWaiter()

    async def run_in_thread[T](self, function: Callable[[], T]) -> T:
        """Call a blocking function in a thread."""
        return await trio.to_thread.run_sync(function)

    def release_threads(self) -> None:
        """Do nothing: trio ends idle threads by itself."""

    def watch(self, watched: socket.socket) -> TrioSocketWatch:
        """Take over a non-blocking socket."""
        return TrioSocketWatch(watched)

    async def connect_tcp(self, host: str, port: int) -> socket.socket:
        """Return a connected socket."""
        require_host_name(host)
        return _detach((await trio.open_tcp_stream(host, int(port))).socket)

    async def connect_unix(self, path: str) -> socket.socket:
        """Return a socket that is connected to one in the file system."""
        return _detach((await trio.open_unix_socket(path)).socket)

    async def listening_addresses(self, host: str) -> list[str]:
        """Return the IP addresses of ``host``, at which `listen_tcp` would listen."""
        require_host_name(host)
        entries = await trio.socket.getaddrinfo(
            host, 0, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )
        return [str(address[0]) for *_, address in entries]

    async def listen_tcp(self, host: str, port: int, backlog: int) -> list[socket.socket]:
        """Return a listening socket for each address of ``host``."""
        require_host_name(host)
        listeners = await trio.open_tcp_listeners(int(port), host=host, backlog=backlog)
        return [_detach(listener.socket) for listener in listeners]


def _detach(trio_socket: trio.socket.SocketType) -> socket.socket:
    """Return the plain socket of a trio socket; the caller has to close it."""
    plain = socket.socket(fileno=trio_socket.detach())
    plain.setblocking(False)
    return plain
