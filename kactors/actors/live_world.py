"""The live world of actors: hosts in real time, on real sockets and files."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from types import TracebackType
from typing import TYPE_CHECKING, Final, Self, TypeVar, TypeVarTuple

from kactors.actors.asyncio_use import with_loop_if_needed
from kactors.actors.cell import LifecycleListeners
from kactors.actors.stream_writer import StreamTiming
from kactors.actors.system import System
from kactors.actors.world_host import Injectable, WorldHost
from kactors.evidence.trace import Level, Recorder
from kactors.runtime import current_time_ns, live
from kactors.runtime import probes as running
from kactors.runtime.interface import name_of
from kactors.runtime.probes import Probes
from kactors.transport.envelope import Transport
from kactors.transport.faulty import FaultyTransport, no_latency
from kactors.transport.hooks import MessageHooks
from kactors.transport.link import LinkRules
from kactors.transport.memory import MemoryHub

if TYPE_CHECKING:
    from kactors.runtime.disk import Disk

InjectorT = TypeVar("InjectorT")
ResultT = TypeVar("ResultT")
ArgsT = TypeVarTuple("ArgsT")

MILLISECOND: Final = 1_000_000

MakeTransport = Callable[[int], Transport]
"""Makes the transport for one life of a host, given its incarnation."""


class LiveWorld:
    """Hosts with actors in this process, in real time; an async context manager.

    It runs on the event loop on which it is entered: asyncio, uvloop or trio.
    Most programs have one host in a process and reach the others over TCP. When the body of the
    ``async with`` block ends, all actors are stopped. If an actor fails by a bug, the body is
    cancelled and the exception is raised.

    Args:
        seed: the seed of the hosts' random numbers; random by default.
        faults: put every transport behind link rules (`rules`), so that fault plans work.
        recorder: keeps a structured trace, if given.
        probes: the `buggify` sites and `sometimes` probes; disabled by default.
        random_faults: whether the injected faults were drawn at random; see `World`.

    Attributes:
        hosts: the hosts by name, in the order in which they were added.
        rules: the rules by which faults affect messages; unused without ``faults``.
        hooks: the hooks for single messages; unused without ``faults``.
        roles: symbolic targets of faults, as in a `World`.
        on_end: called when the world ends, with whether an exception has ended it.
        lives: called when an actor starts or ends.
        given_up: the hosts on which a root supervisor has given up, with the reasons.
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
    ) -> None:
        self.live = live.LiveWorld(seed)
        self.rules = LinkRules(self.live.seed, no_latency()) if faults else None
        self.hooks = MessageHooks(current_time_ns)
        self.recorder = recorder
        self.stream_timing = stream_timing
        self.probes = probes
        self._probes_before: Probes | None = None
        self._hub = MemoryHub()
        self.hosts: dict[str, WorldHost] = {}
        self.roles: dict[str, Callable[..., str | None]] = {}
        self.random_faults = random_faults
        self.on_end: list[Callable[[bool], None]] = []
        self.lives = LifecycleListeners()
        self.given_up: list[tuple[str, str]] = []

    async def __aenter__(self) -> Self:
        await self.live.__aenter__()
        self._probes_before = running.current.use(self.probes)
        return self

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
        finally:
            is_handled = await self.live.__aexit__(exc_type, exc, traceback)
        return is_handled

    def inject(self, faults: Injectable[InjectorT]) -> InjectorT:
        """Inject faults as `World.inject` does; the world must be made with ``faults=True``."""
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
        """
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
            )

        host = self.hosts[name] = WorldHost(
            machine, new_system, self._crash_after_giving_up, self.recorder
        )
        return host

    async def call(
        self, host: str, async_fn: Callable[[System, *ArgsT], Awaitable[ResultT]], *args: *ArgsT
    ) -> ResultT:
        """Run ``async_fn(system, *args)`` on a host until it ends; return its result.

        An exception of the function is raised here, and cancelling the caller cancels the function.
        If the host crashes meanwhile, the result is None.
        """
        live_host = self.hosts[host]
        system = live_host.system
        run = with_loop_if_needed(live_host.machine, async_fn, async_fn, *args)
        results: list[ResultT] = []
        errors: list[Exception] = []

        async def keep_outcome() -> None:
            try:
                results.append(await run(system, *args))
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
        return (
            transport
            if self.rules is None
            else FaultyTransport(transport, self.rules, name, hooks=self.hooks)
        )

    def _crash_after_giving_up(self, host: WorldHost, reason: str) -> None:
        self.given_up.append((host.name, reason))
        if self.recorder is not None:
            self.recorder.record(host.machine, "", "gave-up", Level.EVENT, reason=reason)
        host.machine.crash()
