"""The live world: hosts in real time, on asyncio or trio."""

from __future__ import annotations

import asyncio
import secrets  # noqa: TID251 - live-only module: the seed comes from the machine
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from types import TracebackType
from typing import Any, Final, Self

lazy import trio  # noqa: TID251 - live-only module

from kactors.runtime.disk import Disk, NoDisk
from kactors.runtime.errors import raise_as_it_was
from kactors.runtime.interface import AsyncFunction, Runtime, RuntimeChoice, current
from kactors.runtime.live.asyncio_backend import AsyncioBackend
from kactors.runtime.live.backend import Backend, current_backend
from kactors.runtime.live.clock import LiveClock
from kactors.runtime.live.host import LiveHost
lazy from kactors.runtime.live.guest import GUEST_LOOP


class _BackendsInUse:
    """Keeps the current runtime that of the running live worlds, which may be on several loops."""

    def __init__(self) -> None:
        self._backends: list[Backend] = []
        self._before: Runtime = current.runtime

    def add(self, backend: Backend) -> None:
        """Record one more user of a backend."""
        if not self._backends:
            self._before = current.runtime
        self._backends.append(backend)
        self._choose()

    def remove(self, backend: Backend) -> None:
        """Record that a user of a backend has ended."""
        self._backends.remove(backend)
        if backend not in self._backends:
            backend.release_threads()
        self._choose()

    def _choose(self) -> None:
        backends = self._backends
        if not backends:
            current.use(self._before)
        elif backends.count(backends[0]) == len(backends):
            current.use(backends[0].runtime)
        else:
            current.use(RuntimeChoice(lambda: current_backend().runtime))


IN_USE: Final = _BackendsInUse()


class LiveHostGroup:
    """A group of hosts in real time; an async context manager on asyncio or trio.

    When its body ends, all tasks are cancelled. If a root task of a host fails, the
    body is cancelled and the exception is raised; several exceptions are raised as a group.

    Args:
        seed: the seed of the hosts' random streams; random by default.

    Attributes:
        nursery: contains the hosts' root tasks.
        backend: the event loop that the world runs on.
        guest_loop: the asyncio loop, if the world runs on trio as its guest.
        on_exit: called when the world and all its tasks have ended.
    """

    def __init__(self, seed: int | None = None) -> None:
        self.seed = secrets.randbits(64) if seed is None else seed
        self.hosts: dict[str, LiveHost] = {}
        self.nursery: Any
        self.backend: Backend
        self.guest_loop: asyncio.AbstractEventLoop | None = None
        self.on_exit: list[Callable[[], None]] = []
        self._manager: AbstractAsyncContextManager[Any]

    def add_host(
        self, name: str, *, zone: str = "", disk: Disk | None = None, drift_ppm: int = 0
    ) -> LiveHost:
        """Add a host, which is running but has no tasks yet.

        Raises:
            ValueError: a host with this name exists.
        """
        if name in self.hosts:
            raise ValueError(f"a host named {name!r} is there already: names are unique")
        host = LiveHost(self, name, zone, LiveClock(drift_ppm=drift_ppm), disk or NoDisk())
        self.hosts[name] = host
        return host

    async def __aenter__(self) -> Self:
        self.backend = current_backend()
        if not isinstance(self.backend, AsyncioBackend):
            self.guest_loop = GUEST_LOOP.get()
        self._manager = self.backend.open_nursery()
        self.nursery = await self._manager.__aenter__()
        IN_USE.add(self.backend)
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool | None:
        self.nursery.cancel_scope.cancel()
        for host in self.hosts.values():
            host._unpause()  # a pause holds even cancelled tasks
        try:
            return await self._manager.__aexit__(exc_type, exc, traceback)
        except BaseExceptionGroup as group:
            if len(group.exceptions) > 1:
                raise
            raise_as_it_was(group.exceptions[0])
        finally:
            for hook in self.on_exit:
                hook()
            IN_USE.remove(self.backend)


def run[*ArgsT, ResultT](
    async_fn: Callable[[*ArgsT], Awaitable[ResultT]],
    *args: *ArgsT,
    host: str = "main",
    disk: Disk | None = None,
    seed: int | None = None,
    clock: trio.abc.Clock | None = None,
) -> ResultT:
    """Run ``async_fn(*args)`` on the first host of a live world, on trio; return its result.

    Args:
        async_fn: the main function. Further hosts can be added to ``current_host().world``.
        host: the name of the first host.
        seed: the seed of the hosts' random streams; random by default.
        clock: the clock of the trio run; by default that of the machine.

    Raises:
        BaseException: the exception of ``async_fn`` or of another root task.
    """
    result: ResultT = trio.run(run_on_first_host, async_fn, args, host, disk, seed, clock=clock)
    return result


async def run_on_first_host(
    async_fn: AsyncFunction,
    args: tuple[Any, ...],
    host: str,
    disk: Disk | None,
    seed: int | None,
) -> Any:
    """Do the same as `run`, but on the running event loop, of asyncio or of trio."""
    async with LiveHostGroup(seed) as world:
        return await world.add_host(host, disk=disk).spawn(async_fn, *args).wait()
