"""Both worlds of actors as targets of faults."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any, Final

from kactors.actors.errors import NotRunningError
from kactors.actors.shutdown import SHUTDOWN_SECONDS, shut_down
from kactors.actors.world import World
from kactors.actors.world_host import WorldHost
from kactors.faults.errors import UnsupportedFaultError
from kactors.faults.fault import PEER, Fault, FaultyDisk, Overlaps
from kactors.faults.roles import FOLLOWER, LEADER, ReplicaRoles, check_roles
from kactors.faults.when import Point
from kactors.runtime import current_time_ns, sleep
from kactors.runtime.clock import NANOSECONDS, Clock
from kactors.runtime.probes import Probes
from kactors.storage.sim_disk import SimDisk
from kactors.storage.unreliable_disk import UnreliableDisk
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.transport.hooks import MessageHooks
from kactors.transport.link import LinkRules
from kactors.wire import encode
lazy from kactors.actors.cell import Cell
lazy from kactors.actors.live_world import LiveWorld
lazy from kactors.faults.network import Reset
lazy from kactors.faults.points import Points

#: The time for the requests in flight of each process that a reboot stops.
_DRAIN_SECONDS: Final = 1.0
#: From the kill of a host's processes until the host counts as down.
_CLOSE_NS: Final = 1_000
_REFUSALS: Final[dict[int, Kind]] = {
    Kind.REQUEST: Kind.FAILURE,
    Kind.STREAM_OPEN: Kind.STREAM_BREAK,
}


class WorldTarget(ABC):
    """The common part of both worlds as targets."""

    def __init__(self, world: World | LiveWorld) -> None:
        self._hosts: dict[str, WorldHost] = world.hosts
        self._services = world.services
        self.overlaps: Overlaps = world.services.setdefault(Overlaps, Overlaps())
        self.on_actor_started = world.lives.on_started
        self.on_actor_died = world.lives.on_died
        self.probes: Probes | None = world.probes
        self.on_end = world.on_end
        self.random_faults = world.random_faults
        self._own_roles = world.roles
        self._replicas = replicas = ReplicaRoles(world.hosts)
        self._usual_roles: dict[str, Callable[..., str | None]] = {
            LEADER: replicas.leader,
            FOLLOWER: replicas.follower,
        }

    @property
    def world_hosts(self) -> Mapping[str, WorldHost]:
        """The hosts by name."""
        return self._hosts

    def resolve(self, symbol: str) -> str | None:
        """Return the host that plays a part such as ``@leader`` now, if one does.

        The text after a colon, as in ``@pod:default/app=web``, is passed to the function of the
        role.
        """
        name, colon, argument = symbol.partition(":")
        role = self._own_roles.get(name) or self._usual_roles.get(name)
        if role is None:
            return None
        return role(argument) if colon else role()

    def check_roles(self, fault: Fault) -> None:
        """Raise `UnknownHostError` if a fault names a role that the world does not have."""
        check_roles(fault, self._usual_roles | self._own_roles)

    def hint(self, symbol: str) -> str:
        """Return what to do about a role that no host had, as a clause; it may be empty."""
        return "" if symbol.partition(":")[0] in self._own_roles else self._replicas.hint(symbol)

    def hosts(self) -> tuple[str, ...]:
        """Return the names of all hosts."""
        return tuple(self._hosts)

    def up(self, host: str) -> bool:
        """Return whether a host runs."""
        return self._hosts[host].machine.up

    def incarnation(self, host: str) -> int:
        """Return the number of a host's present incarnation."""
        return self._hosts[host].machine.incarnation

    def activity(self, host: str) -> int:
        """Return the number of messages that a host has sent and received in this incarnation."""
        return self._hosts[host].system.activity

    @abstractmethod
    def crash(self, host: str, *, power: bool) -> None:
        """Crash a host; a power failure also discards what its disk has not synced."""

    def restart(self, host: str) -> None:
        """Restart a host that is down."""
        if not self.up(host):
            self._hosts[host].machine.restart()

    def pause(self, host: str) -> None:
        """Freeze a host."""
        self._hosts[host].machine.pause()

    def stop(self, host: str) -> None:
        """Stop the processes of a host; a real kernel runs on in any pause."""
        self.pause(host)

    def resume(self, host: str) -> None:
        """Resume a paused host; do nothing if it is not paused."""
        self._hosts[host].machine.resume()

    def kill_actor(self, address: Address) -> bool:
        """End an actor as if it had failed; return whether it existed."""
        host = self._hosts.get(address.host)
        cell = None if host is None else host.system.cells.get(address.name)
        if cell is None or cell.actor is None:
            return False
        cell.kill("killed by a fault")
        return True

    def stop_actor(self, address: Address) -> bool:
        """Kill an actor and keep it down, also if its host restarts; return whether it exists."""
        host = self._hosts.get(address.host)
        if host is None or not host.has_actor(address.name):
            return False
        host.keep_down(address.name)
        return True

    def start_actor(self, address: Address) -> None:
        """Let an actor start that `stop_actor` has kept down."""
        if host := self._hosts.get(address.host):
            host.let_start(address.name)

    def service_of(self, fault: object) -> Any:
        """Return the service that a fault concerns; ``None`` if there is none."""
        kinds = type(fault).__mro__
        return next((self._services[kind] for kind in kinds if kind in self._services), None)

    def clock(self, host: str) -> Clock:
        """Return a host's clock, to be read and to jump."""
        return self._hosts[host].machine.clock

    def set_drift(self, host: str, drift_ppm: int) -> None:
        """Set the drift of a host's clock."""
        self._hosts[host].machine.set_drift(drift_ppm)

    def disk(self, host: str) -> FaultyDisk | None:
        """Return a host's disk, if it is one that can fail on command."""
        disk = self._hosts[host].machine.disk
        return disk if isinstance(disk, SimDisk | UnreliableDisk) else None


class SimTarget(WorldTarget):
    """The simulated world; every fault is possible here."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._world = world
        self.rules: LinkRules = world.network.rules
        self.hooks: MessageHooks = world.network
        self._usual_roles[PEER.removesuffix(":")] = self._last_sender_to

    def check_fault(self, fault: Any) -> None:
        """Raise `UnsupportedFaultError` if the world's level of detail cannot express a fault."""
        for check in self._world.fault_checks:
            check(fault)

    def _last_sender_to(self, host: str) -> str | None:
        """Return the other host whose actors have most recently sent a message to a host."""
        arrivals = [
            (link.horizon_ns, link.source)
            for link in self.rules.links()
            if link.target == host != link.source and link.horizon_ns >= 0
        ]
        return max(arrivals)[1] if arrivals else None

    def stop(self, host: str) -> None:
        """Stop the processes of a host, while its kernel accepts connections and buffers data."""
        self._world.simulation.hosts[host].stop()

    def now_ns(self) -> int:
        """Return true time."""
        return self._world.simulation.kernel.now_ns

    def call_at(self, true_ns: int, callback: Callable[[Any], None], argument: Any, /) -> object:
        """Call ``callback(argument)`` at an instant of true time."""
        return self._world.simulation.kernel.call_at(true_ns, callback, argument)

    def activity(self, host: str) -> int:
        """Count a host's messages in this incarnation, and all packets that it has received."""
        stack = self._world.network.tcp.stack(host)
        return super().activity(host) + stack.segments + stack.datagrams

    def crash(self, host: str, *, power: bool) -> None:
        """Crash a host; a power failure also discards what its disk has not synced."""
        self._world.crash(host, power=power)

    def reset(self, ones: Collection[str], others: Collection[str]) -> bool:
        """Reset the TCP connections between groups of hosts; return whether there were any."""
        endpoints = [
            endpoint
            for node in map(self._world.network.tcp.stack, ones)
            for stack in (node, *node.pods)
            for endpoint in stack.endpoints
            if node.host_name != endpoint.peer.stack.host_name in others
            and (endpoint.opened or endpoint.peer.opened)
        ]
        for endpoint in endpoints:
            endpoint.on_reset()
            endpoint.peer.on_reset()
        return self._reset_messages(ones, others) or bool(endpoints)

    def _reset_messages(self, ones: Collection[str], others: Collection[str]) -> bool:
        """Do the same to the requests, streams and calls of a cluster."""
        flows, tcp = self._world.network.flows, self._world.network.tcp
        if flows is None:
            return False
        tcp.resets.append((frozenset(ones), frozenset(others)))
        up = {name: host for name, host in self._world.hosts.items() if host.machine.up}
        had_connections = any(
            tcp.was_reset(*pair, -1) and {*pair} <= up.keys() for pair in tcp.kept_alive
        )
        for name, host in up.items():
            is_parted = partial(tcp.was_reset, name, since=-1)
            had_connections |= flows.reset(name, is_parted)
            had_connections |= host.system.streams.on_reset(is_parted)
            had_connections |= host.system.outgoing.on_reset(is_parted)
        return had_connections

    def points(self) -> Points:
        """Return the source of the trigger `Point`."""
        return Points.of(self._world)

    def shut_down(self, host: str, limit_ns: int, is_down: Callable[[], None]) -> bool:
        """Stop a host's programs, its actors, and then the host; return False if none need it.

        Args:
            limit_ns: how long the programs may take; those that still run then are killed.
            is_down: called at the end, unless something else has brought the host down before.
        """
        programs, life = self._hosts[host].programs, self.incarnation(host)
        kernel = self._world.simulation.kernel

        def go_down(_: object = None) -> None:
            kernel.call_off(limit)
            if self.up(host) and self.incarnation(host) == life:
                self.crash(host, power=False)
                for program in programs:
                    program.sync()
                is_down()

        async def stop_processes() -> None:
            if self._hosts[host].needs_shutdown():
                await shut_down([self._hosts[host]], SHUTDOWN_SECONDS)
            # The last first, so that a scheduler still has its API server, and that its etcd.
            for cell in reversed(self._processes(host)):
                cell.dismiss(_DRAIN_SECONDS)
                await cell.wait_until_ended()
            kernel.call_at(0, go_down, None)

        def after_programs(_: object = None) -> None:
            if self.incarnation(host) != life or any(program.has_process for program in programs):
                return
            if self._processes(host) or self._hosts[host].needs_shutdown():
                self._hosts[host].machine.spawn(stop_processes)
            else:
                go_down()

        if not (programs or self._processes(host) or self._hosts[host].needs_shutdown()):
            return False
        limit = kernel.call_at(kernel.now_ns + limit_ns, go_down, None)
        for program in programs:
            program.stop(partial(kernel.call_at, 0, after_programs, None))
        after_programs()
        return True

    def kill_processes(self, host: str, is_down: Callable[[], None]) -> bool:
        """Kill a host's processes, and then the host; return False if it has no processes.

        In the moment between, their streams and requests break, as a kernel closes connections.
        """
        cells, life = self._processes(host), self.incarnation(host)

        def go_down(_: object) -> None:
            if self.up(host) and self.incarnation(host) == life:
                self.crash(host, power=False)
                self.refuse_requests(host)
                is_down()

        for cell in cells:
            cell.put_down("killed by a fault")
            cell.dismiss(0.0)
        if cells:
            self.call_at(self.now_ns() + _CLOSE_NS, go_down, None)
        return bool(cells)

    def refuse_requests(self, host: str) -> None:
        """Answer for the killed processes of a host, as a kernel does at closed ports."""
        if self.up(host) or not self._hosts[host].system.processes:
            return
        network, life = self._world.network, self.incarnation(host)
        transport = network.transport(self._world.simulation.hosts[host])

        def refuse(request: Envelope) -> None:
            kind, asker, its_life, target, _, number, *_ = request
            if answer := _REFUSALS.get(kind):
                error = encode(NotRunningError(str(target), "killed"))
                transport.send(
                    Envelope(answer, target, life, asker, its_life, number, 0, -1, error)
                )

        network.port(host).refuse = refuse

    def _processes(self, host: str) -> list[Cell]:
        """Return the actors of `WorldHost.deploy_process`, unless the host is down or paused."""
        system = self._hosts[host].system
        if system.is_down or self._hosts[host].machine.paused:
            return []
        return [system.cells[name] for name in system.processes if name in system.cells]


class RealSockets:
    """The part of a target that refuses what needs simulated sockets and disks."""

    def check_fault(self, fault: Any) -> None:
        """Raise `UnsupportedFaultError` for `Reset` and `Point`, before any fault has begun."""
        if isinstance(fault, Reset):
            self.reset((), ())
        if any(isinstance(part, Point) for part in fault.triggers()):
            self.points()

    def reset(self, ones: Collection[str], others: Collection[str]) -> bool:
        """Raise `UnsupportedFaultError`."""
        del ones, others
        raise UnsupportedFaultError(
            "only a simulation has the fault Reset: use Cut or Kill, or a simulated World"
        )

    def points(self) -> Points:
        """Raise `UnsupportedFaultError`."""
        raise UnsupportedFaultError(
            "only a simulation has the trigger Point: use Sent or At, or a simulated World"
        )


class LiveTarget(RealSockets, WorldTarget):
    """The live world: faults of links, hosts, actors and clocks, but not of real disks.

    A crash ends a host's actors within this process, but not the machine.

    Raises:
        UnsupportedFaultError: the world was made without ``faults=True``.
    """

    def __init__(self, world: LiveWorld) -> None:
        super().__init__(world)
        if world.rules is None:
            raise UnsupportedFaultError(
                "this live world has no rules for its links: create it with LiveWorld(faults=True)"
            )
        self._world = world
        self.rules: LinkRules = world.rules
        self.hooks: MessageHooks = world.hooks

    def now_ns(self) -> int:
        """Return the machine's monotonic time."""
        return current_time_ns()

    def call_at(self, true_ns: int, callback: Callable[[Any], None], argument: Any, /) -> object:
        """Call ``callback(argument)`` at an instant of the machine's monotonic time."""

        async def later() -> None:
            """Sleep until the time, then call the callback."""
            await sleep(max(0, true_ns - current_time_ns()) / NANOSECONDS)
            callback(argument)

        self._world.live.nursery.start_soon(later)
        return later

    def shut_down(self, host: str, limit_ns: int, is_down: Callable[[], None]) -> bool:
        """Stop a host's actors, and then the host; see `SimTarget.shut_down`."""
        world_host, life = self._hosts[host], self.incarnation(host)

        def go_down(_: object) -> None:
            if self.up(host) and self.incarnation(host) == life:
                self.crash(host, power=False)
                is_down()

        async def stop_actors() -> None:
            await shut_down([world_host], self._world.shutdown_seconds)
            self.call_at(0, go_down, None)

        if not world_host.needs_shutdown():
            return False
        self.call_at(self.now_ns() + limit_ns, go_down, None)
        world_host.machine.spawn(stop_actors)
        return True

    def crash(self, host: str, *, power: bool) -> None:
        """Crash a host of this process."""
        del power
        self._hosts[host].machine.crash()
