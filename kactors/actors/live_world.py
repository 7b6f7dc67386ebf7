"""The live world of actors: hosts in real time, on real sockets and files."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Awaitable, Callable
from inspect import isawaitable
from math import inf
from os import PathLike
from threading import current_thread, main_thread  # noqa: TID251 - live-only module
from types import FrameType, TracebackType
from typing import Any, Final, Self

lazy import trio  # noqa: TID251 - live-only module

from kactors.actors.asyncio_use import with_loop_if_needed
from kactors.actors.cell import LifecycleListeners
from kactors.actors.errors import GaveUpError, PolicyError
from kactors.actors.observation import Observer
from kactors.actors.shutdown import SHUTDOWN_SECONDS, shut_down
from kactors.actors.stream_writer import StreamTiming
from kactors.actors.system import System
from kactors.actors.world_host import Injectable, WorldHost, check_injectable
from kactors.evidence.trace import Level, Recorder
from kactors.programs.errors import report_refusal
from kactors.runtime import cancelled_class, current_effective_deadline, live
from kactors.runtime import probes as running
from kactors.runtime.aio.task import absorb_cancellation
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.host_state import LIVE_HOST
from kactors.runtime.interface import name_of
from kactors.runtime.live.asyncio_backend import AsyncioBackend
from kactors.runtime.probes import Probes
from kactors.transport.envelope import Transport
from kactors.transport.hooks import MessageHooks
from kactors.transport.memory import MemoryHub
lazy from kactors.runtime.disk import Disk
lazy from kactors.transport.faulty import FaultyTransport, no_latency
lazy from kactors.transport.link import LinkRules

MILLISECOND: Final = 1_000_000
_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)

MakeTransport = Callable[[int], Transport]
"""Makes the transport for one life of a host, given its incarnation."""


class LiveWorld:
    """Hosts with actors in this process, in real time; an async context manager.

    It runs on the event loop on which it is entered: asyncio, uvloop or trio.
    Most programs have one host in a process and reach the others over TCP. When the body of the
    ``async with`` block ends, requests from other processes are refused, those in flight are
    finished, and the actors are stopped in the reverse order of their deployment. If an actor fails
    by a bug, or the last host gives up, the body is cancelled and the exception is raised.

    Args:
        seed: the seed of the hosts' random numbers; random by default.
        faults: put every transport behind link rules (`rules`), so that fault plans work.
        recorder: keeps a structured trace, if given.
        probes: the ``buggify`` sites and ``sometimes`` probes; disabled by default.
        random_faults: whether the injected faults were drawn at random; see `World`.
        shutdown_seconds: the time for the orderly end, of which work in flight gets at most half.
            The actors that are left then are cancelled together.
        on_give_up: called with each host that has given up, and the reason; it may be async. It can
            restart the host, or raise an exception to end the block.
        observer: the hook for metrics and traces, around each request and each handler.

    Attributes:
        hosts: the hosts by name, in the order in which they were added.
        rules: the rules by which faults affect messages; unused without ``faults``.
        hooks: the hooks for single messages; unused without ``faults``.
        roles: symbolic targets of faults, as in a `World`.
        on_end: called when the world ends, with whether an exception has ended it.
        lives: called when an actor starts or ends.
        given_up: the hosts on which a root supervisor has given up, with the reasons.

    Raises:
        GaveUpError: every host has given up; raised by the ``async with`` block.
        AssertionError: an assertion in an actor has failed. The block raises it, in an
            `ExceptionGroup` if there are other errors too.
        PolicyError: ``shutdown_seconds`` is negative.

    Example:
        >>> import asyncio
        >>> from kactors.actors import LiveWorld
        >>> async def host_name(system):
        ...     return system.host.name
        >>> async def main():
        ...     async with LiveWorld() as world:
        ...         world.add_host("a")
        ...         return await world.call("a", host_name)
        >>> asyncio.run(main())
        'a'
    """

    def __init__(
        self,
        seed: int | None = None,
        *,
        faults: bool = False,
        recorder: Recorder | None = None,
        stream_timing: StreamTiming | None = None,
        probes: Probes | None = None,
        random_faults: bool = False,
        shutdown_seconds: float = SHUTDOWN_SECONDS,
        on_give_up: Callable[[WorldHost, str], object] | None = None,
        observer: Observer | None = None,
    ) -> None:
        if not shutdown_seconds >= 0:
            raise PolicyError(f"shutdown_seconds is {shutdown_seconds!r}: give at least 0")
        report_refusal("a LiveWorld within a simulation would share its runtime with the simulator")
        self.shutdown_seconds = shutdown_seconds
        self._on_give_up = on_give_up
        self._observer = observer
        self.live = live.LiveHostGroup(seed)
        self.rules = None
        if faults:
            self.rules = LinkRules(self.live.seed, no_latency())
        self.hooks = MessageHooks(lambda: round(self.live.backend.clock()() * NANOSECONDS))
        self.recorder = recorder
        self.stream_timing = stream_timing
        self.probes = probes
        self._probes_before: Probes | None = None
        self._hub = MemoryHub()
        self.hosts: dict[str, WorldHost] = {}
        self.roles: dict[str, Callable[..., str | None]] = {}
        self.services: dict[type, Any] = {}
        self.random_faults = random_faults
        self.on_end: list[Callable[[bool], None]] = []
        self.lives = LifecycleListeners()
        self.given_up: list[tuple[str, str]] = []
        self._has_ended = False

    async def __aenter__(self) -> Self:
        await self.live.__aenter__()
        self._probes_before = running.current.use(self.probes)
        self._keep_ctrl_c_from_actors()
        return self

    def _keep_ctrl_c_from_actors(self) -> None:
        """Let trio give the first Ctrl-C to its main task, as asyncio does, and not to an actor."""
        original: Any = signal.getsignal(signal.SIGINT)

        def restore() -> None:
            if signal.getsignal(signal.SIGINT) is interrupt:
                signal.signal(signal.SIGINT, original)

        def interrupt(number: int, frame: FrameType | None) -> None:
            restore()
            # Without a frame, trio does not raise the exception in the running code.
            original(number, frame if LIVE_HOST.get(None) is None else None)

        is_from_trio = str(getattr(original, "__module__", "")).startswith("trio.")
        if is_from_trio and current_thread() is main_thread():
            signal.signal(signal.SIGINT, interrupt)
            self.live.on_exit.append(restore)

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool | None:
        running.current.use(self._probes_before)
        try:
            for listener in self.on_end:
                listener(exc_type is not None)
            if self.shutdown_seconds and not self.live.nursery.cancel_scope.cancel_called:
                await self._shut_down()
        except BaseException as error:  # the failure of an actor cancels the shutdown, too
            # A cancellation would be swallowed by its scope, and the body's error with it.
            if isinstance(error, Exception) or not isinstance(exc, Exception):
                if not await self.live.__aexit__(type(error), error, error.__traceback__):
                    raise
                return True
        return await self.live.__aexit__(exc_type, exc, traceback)

    async def _shut_down(self) -> None:
        hosts = [
            host for host in self.hosts.values() if host.machine.up and not host.machine.paused
        ]
        await shut_down(hosts, self.shutdown_seconds)

    async def wait_for_signal(self) -> signal.Signals:
        """Wait for SIGTERM or SIGINT, and return it; a second signal has its usual effect.

        On asyncio, this removes what ``loop.add_signal_handler`` has set for these signals.
        """
        if not isinstance(self.live.backend, AsyncioBackend):
            with trio.open_signal_receiver(*_SIGNALS) as signals:
                return signal.Signals(await anext(signals))
        loop = asyncio.get_running_loop()
        arrived: asyncio.Queue[signal.Signals] = asyncio.Queue()
        before = {number: signal.getsignal(number) for number in _SIGNALS}
        for number in _SIGNALS:
            loop.add_signal_handler(number, arrived.put_nowait, number)
        try:
            return await arrived.get()
        finally:
            for number, handler in before.items():
                loop.remove_signal_handler(number)
                # The loop's own handler would now ignore the signal.
                if not str(getattr(handler, "__module__", "")).startswith(("asyncio.", "uvloop.")):
                    signal.signal(number, handler or signal.SIG_DFL)

    def inject[InjectorT](self, faults: Injectable[InjectorT]) -> InjectorT:
        """Inject faults as `World.inject` does; the world must be made with ``faults=True``.

        Raises:
            UnsupportedFaultError: a fault needs ``faults=True``, or cannot be caused in real time.
            UnknownHostError: a fault names a host that has not been added.
        """
        check_injectable(faults)
        return faults.injected_into(self)

    def add_host(
        self,
        name: str,
        make_transport: MakeTransport | None = None,
        *,
        zone: str = "",
        disk: Disk | None = None,
    ) -> WorldHost:
        """Add a host that is up, and whose actors can be reached once its transport listens.

        Args:
            name: the unique name, which is also in the certificate for TLS.
            make_transport: called for each life, with the incarnation. Without it the host reaches
                those hosts of this world that were added in the same way.
            zone: the failure domain it belongs to.
            disk: real files, such as `kactors.storage.live_disk.LiveDisk`.

        Raises:
            ValueError: another host has this name.
            PolicyError: ``disk`` is a path.

        Example:
            >>> import asyncio
            >>> from kactors.actors import LiveWorld
            >>> async def main():
            ...     async with LiveWorld() as world:
            ...         host = world.add_host("a", zone="east")
            ...         return list(world.hosts), host.machine.up
            >>> asyncio.run(main())
            (['a'], True)
        """
        if isinstance(disk, str | PathLike):
            raise PolicyError(f"disk is a path: give kactors.replication.LiveDisk({str(disk)!r})")
        machine = self.live.add_host(name, zone=zone, disk=disk)
        # Other hosts must be able to distinguish this life from that of an earlier process.
        machine.incarnation = machine.clock.wall_ns() // MILLISECOND

        def new_system() -> System:
            transport = (
                self._hub.transport(name)
                if make_transport is None
                else make_transport(machine.incarnation)
            )
            return System(
                machine,
                self._with_fault_rules(name, transport),
                loopback=False,
                timing=self.stream_timing,
                recorder=self.recorder,
                on_life=self.lives.tell,
                observer=self._observer,
            )

        host = self.hosts[name] = WorldHost(
            machine, new_system, self._crash_after_giving_up, self.recorder
        )
        return host

    async def call[*ArgsT, ResultT](
        self, host: str, async_fn: Callable[[System, *ArgsT], Awaitable[ResultT]], *args: *ArgsT
    ) -> ResultT:
        """Run ``async_fn(system, *args)`` on a host until it ends; return its result.

        An exception of the function is raised here, and cancelling the caller cancels the function.
        There is no timeout. If the host crashes meanwhile, the result is None, whereas `World.call`
        raises an error.

        Raises:
            KeyError: there is no such host.

        Example:
            >>> import asyncio
            >>> from kactors.actors import LiveWorld
            >>> async def greet(system, whom):
            ...     return f"{system.host.name} greets {whom}"
            >>> async def main():
            ...     async with LiveWorld() as world:
            ...         world.add_host("a")
            ...         return await world.call("a", greet, "b")
            >>> asyncio.run(main())
            'a greets b'
        """
        live_host = self.hosts[host]
        system = live_host.system
        run = with_loop_if_needed(live_host.machine, async_fn, async_fn, *args)
        results: list[ResultT] = []
        errors: list[Exception] = []

        async def keep_outcome() -> None:
            try:
                try:
                    results.append(await run(system, *args))
                except cancelled_class() as cancellation:
                    if current_effective_deadline() == -inf:
                        raise
                    absorb_cancellation(cancellation)
            except Exception as error:  # noqa: BLE001 - it goes to the caller, whatever it is
                errors.append(error)

        task = live_host.machine.spawn(keep_outcome, name=name_of(async_fn))
        try:
            await task.wait()
        finally:
            task.scope.cancel()
        if errors:
            raise errors.pop()
        return results[0] if results else None  # type: ignore[return-value]  # after a crash

    def _with_fault_rules(self, name: str, transport: Transport) -> Transport:
        if self.rules is None:
            return transport
        return FaultyTransport(transport, self.rules, name, hooks=self.hooks)

    def _crash_after_giving_up(self, host: WorldHost, reason: str) -> None:
        self.given_up.append((host.name, reason))
        if self.recorder is not None:
            self.recorder.record(host.machine, "", "gave-up", Level.EVENT, reason=reason)
        host.machine.crash()
        self.live.nursery.start_soon(self._report_giving_up, host, reason)

    async def _report_giving_up(self, host: WorldHost, reason: str) -> None:
        """Call ``on_give_up``, and end the world if no host is left."""
        if self._on_give_up is not None and isawaitable(result := self._on_give_up(host, reason)):
            await result
        reasons = dict(self.given_up)
        is_empty = all(name in reasons and not one.machine.up for name, one in self.hosts.items())
        if is_empty and not self._has_ended:  # two errors would become an ExceptionGroup
            self._has_ended = True
            raise GaveUpError(f"no host is left: {'; '.join(reasons.values())}")
