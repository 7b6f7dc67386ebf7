"""Time, tasks, sockets and threads of an asyncio loop; see `kactors.runtime.live.backend`."""

import asyncio
import errno
import math
import os
import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from contextvars import copy_context
from typing import Any, Final

from kactors.runtime.aio.nursery import AsyncioNursery
from kactors.runtime.aio.runtime import AsyncioRuntime
from kactors.runtime.aio.scope import AsyncioCancelScope
from kactors.runtime.aio.waiter import AsyncioWaiter
from kactors.runtime.live.backend import require_host_name

_THREADS_MAX: Final = 40
_NEXT_ADDRESS_SECONDS: Final = 0.25
"""After this time without a connection, the next address of a name is tried as well (RFC 8305)."""


class AsyncioSocketWatch:
    """Waits for one socket with asyncio; see `SocketWatch`.

    The socket stays registered for reading between two waits, which saves two system calls for
    each message. It is removed when data arrive for which no task waits.
    """

    __slots__ = ("_max_bytes", "_reader", "_registered", "_runtime", "_socket", "_writer")

    def __init__(self, runtime: AsyncioRuntime, watched: socket.socket) -> None:
        self._runtime = runtime
        self._socket = watched
        self._reader: AsyncioWaiter | None = None
        self._writer: AsyncioWaiter | None = None
        self._max_bytes = 0
        self._registered = False

    async def receive(self, max_bytes: int) -> bytes:
        """Wait for data and return them."""
        while True:
            result = await self._read(max_bytes)
            if isinstance(result, OSError):
                raise result
            if result is not None:
                return result
            if self._socket.fileno() < 0:
                raise OSError(errno.EBADF, os.strerror(errno.EBADF))

    async def wait_readable(self) -> None:
        """Wait until the socket is readable."""
        await self._read(0)

    async def _read(self, max_bytes: int) -> bytes | OSError | None:
        if not self._registered:
            if self._socket.fileno() < 0:
                return None
            self._runtime.loop.add_reader(self._socket.fileno(), self._on_readable)
            self._registered = True
        self._max_bytes = max_bytes
        self._reader = AsyncioWaiter(self._runtime)
        try:
            result: bytes | OSError | None = await self._reader.wait()
        finally:
            self._reader = None
        return result

    def _on_readable(self) -> None:
        """Read for the waiting task; otherwise the loop would report the same data again."""
        reader = self._reader
        if reader is None or not reader.expects_value:
            self._unregister()
            return
        try:
            reader.wake(self._socket.recv(self._max_bytes) if self._max_bytes else None)
        except BlockingIOError:
            pass
        except OSError as error:
            reader.wake(error)

    def _unregister(self) -> None:
        if self._registered:
            self._registered = False
            self._runtime.loop.remove_reader(self._socket.fileno())

    async def wait_writable(self) -> None:
        """Wait until the socket is writable."""
        if self._socket.fileno() < 0:
            return
        self._writer = writer = AsyncioWaiter(self._runtime)
        self._runtime.loop.add_writer(self._socket.fileno(), writer.wake, None)
        try:
            await writer.wait()
        finally:
            self._end_writing()

    def _end_writing(self) -> None:
        if self._writer is not None:
            self._writer.wake(None)
            self._writer = None
            self._runtime.loop.remove_writer(self._socket.fileno())

    def release(self) -> None:
        """Stop watching the socket, and leave it open."""
        self._unregister()
        self._end_writing()
        if self._reader is not None:
            self._reader.wake(None)

    def close(self) -> None:
        """Close the socket."""
        self.release()
        self._socket.close()


class AsyncioBackend:
    """Implements `Backend` for one asyncio loop; see `backend_of`."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.runtime = AsyncioRuntime(loop)
        self._machine = AsyncioRuntime(loop, follow_hosts=False)
        # Not the loop's default executor: an fsync must not queue behind users' `to_thread` calls.
        self._threads: ThreadPoolExecutor | None = None

    def clock(self) -> Callable[[], float]:
        """Return a function that reads the loop's time."""
        return self._machine.now

    async def sleep(self, seconds: float) -> None:
        """Wait for ``seconds``."""
        await self._machine.sleep(seconds)

    async def checkpoint_if_cancelled(self) -> None:
        """Raise if the task is cancelled."""
        self._machine.state().check()

    async def pass_turn(self) -> None:
        """Let other tasks run, without checking for cancellation."""
        await self._machine.cancel_shielded_checkpoint()

    def cancel_scope(
        self, seconds: float = math.inf, *, shield: bool = False
    ) -> AsyncioCancelScope:
        """Return a scope that cancels itself after ``seconds``."""
        return self._machine.cancel_scope(deadline=self._machine.now() + seconds, shield=shield)

    def open_nursery(self) -> AsyncioNursery:
        """Open a nursery."""
        return AsyncioNursery(self._machine)

    def waiter(self) -> AsyncioWaiter:
        """Return a new waiter."""
        return AsyncioWaiter(self._machine)

    async def run_in_thread[T](self, function: Callable[[], T]) -> T:
        """Call a blocking function in a thread."""
        state = self._machine.state()
        state.check()
        if self._threads is None:
            self._threads = ThreadPoolExecutor(_THREADS_MAX, thread_name_prefix="kactors")
        future = self._machine.loop.run_in_executor(self._threads, copy_context().run, function)
        await state.wait_uninterruptibly(future)
        result: T = future.result()
        return result

    def release_threads(self) -> None:
        """Let idle threads end."""
        if self._threads is not None:
            self._threads.shutdown(wait=False)
            self._threads = None

    def watch(self, watched: socket.socket) -> AsyncioSocketWatch:
        """Take over a non-blocking socket."""
        return AsyncioSocketWatch(self._machine, watched)

    async def connect_tcp(self, host: str, port: int) -> socket.socket:
        """Return a socket that is connected to the first address of ``host`` that answers."""
        addresses = await self._resolve(host, port, 0)
        connected: list[socket.socket] = []
        errors: list[OSError] = []

        async def attempt(family: int, address: Any, failed: AsyncioWaiter) -> None:
            try:
                connected.append(await self._connect(family, address))
                attempts.cancel_scope.cancel("one address has answered")
            except OSError as error:
                errors.append(error)
                failed.wake(None)

        try:
            async with self.open_nursery() as attempts:
                for family, address in addresses:
                    failed = self.waiter()
                    attempts.start_soon(attempt, family, address, failed)
                    await failed.wait_for(_NEXT_ADDRESS_SECONDS, None)
            if connected:
                return connected.pop(0)
        finally:
            for surplus in connected:
                surplus.close()
        failures = ExceptionGroup("the attempts to connect", errors)
        raise OSError(f"all attempts to connect to {host}:{port} failed") from failures

    async def connect_unix(self, path: str) -> socket.socket:
        """Return a socket that is connected to one in the file system."""
        return await self._connect(socket.AF_UNIX, path)

    async def _connect(self, family: int, address: Any) -> socket.socket:
        connecting = socket.socket(family, socket.SOCK_STREAM)
        watch = self.watch(connecting)
        with ExitStack() as unless_connected:
            unless_connected.callback(watch.close)
            connecting.setblocking(False)
            number = connecting.connect_ex(address)
            if number == errno.EINPROGRESS:
                await watch.wait_writable()
                number = connecting.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            if number:
                raise OSError(number, f"cannot connect to {address!r}: {os.strerror(number)}")
            unless_connected.pop_all()
        return connecting

    async def listening_addresses(self, host: str) -> list[str]:
        """Return the IP addresses of ``host``, at which `listen_tcp` would listen."""
        return [address[0] for _, address in await self._resolve(host, 0, socket.AI_PASSIVE)]

    async def listen_tcp(self, host: str, port: int, backlog: int) -> list[socket.socket]:
        """Return a listening socket for each address of ``host``."""
        addresses = await self._resolve(host, port, socket.AI_PASSIVE)
        supported = [
            (family, address)
            for family, address in addresses
            if family != socket.AF_INET6 or socket.has_dualstack_ipv6()
        ]
        with ExitStack() as opened:
            listeners = [
                opened.enter_context(socket.create_server(address, family=family, backlog=backlog))
                for family, address in supported or addresses
            ]
            opened.pop_all()
        for listener in listeners:
            listener.setblocking(False)
        return listeners

    async def _resolve(self, host: str, port: int, flags: int) -> list[tuple[int, Any]]:
        """Return the families and addresses of a host; a numeric one needs no thread."""
        self._machine.state().check()
        require_host_name(host)
        kind = socket.SOCK_STREAM
        entries: Any
        try:
            entries = socket.getaddrinfo(host, port, type=kind, flags=flags | socket.AI_NUMERICHOST)
        except socket.gaierror:
            entries = await self._machine.loop.getaddrinfo(host, port, type=kind, flags=flags)
        return list(dict.fromkeys((family, address) for family, *_, address in entries))


def backend_of(loop: asyncio.AbstractEventLoop) -> AsyncioBackend:
    """Return the one backend of a loop."""
    # An attribute of the loop: a weak dictionary would keep the loop alive through its value.
    backend: AsyncioBackend | None = getattr(loop, "_kactors_backend", None)
    if backend is None:
        backend = loop._kactors_backend = AsyncioBackend(loop)  # type: ignore[attr-defined]  # a new attribute
    return backend
