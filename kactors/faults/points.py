"""The points of a simulated world at which a fault can matter: connects, sends, writes and so on.

Each point is announced just before its operation, so that a fault can still prevent it. Between
two points a host changes nothing but its own memory, so these are all the places for a crash.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from kactors.programs.current import current
from kactors.storage.disk_faults import DiskOperation
from kactors.storage.sim_disk import SimDisk
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict
lazy from kactors.actors.world import World
lazy from kactors.actors.world_host import WorldHost
lazy from kactors.transport.streams.sim.endpoint import Endpoint
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack

_OF_DISKS: Final = {
    DiskOperation.CREATE: "write",
    DiskOperation.MAKE_DIRECTORY: "write",
    DiskOperation.WRITE: "write",
    DiskOperation.TRUNCATE: "write",
    DiskOperation.SYNC: "sync",
    DiskOperation.SYNC_DIRECTORY: "sync",
    DiskOperation.RENAME: "rename",
    DiskOperation.DELETE: "delete",
}


class Operation(NamedTuple):
    """Something that a host is about to do, or to receive.

    Attributes:
        kind: one of `kactors.faults.when.OPERATIONS`.
        peer: the host at the other end; empty for an operation of the disk.
        subject: the data, the message of an actor, or the path.
        channel: ``tcp``, ``udp``, ``actor`` or ``disk``.
        endpoint: the host's side of a TCP connection.
    """

    kind: str
    host: str
    peer: str
    subject: bytes | Envelope | str
    channel: str
    endpoint: Endpoint | None = None


class Points:
    """Announces the operations of the hosts of a world.

    Attributes:
        listeners: called with each operation, by the code that makes it.
        due: the actions that listeners want done before the operation goes on.
    """

    def __init__(self, world: World) -> None:
        self._hosts = world.simulation.hosts
        self._kernel = world.simulation.kernel
        self.listeners: list[Callable[[Operation], None]] = []
        self.due: list[Callable[[], None]] = []
        network = world.network
        network.tcp.on_operation.append(self._on_socket)
        network.on_send.append(self._on_send)
        network.on_deliver.append(self._on_deliver)
        world.on_host.append(self._observe_disk)
        for host in world.hosts.values():
            self._observe_disk(host)

    @staticmethod
    def of(world: World) -> Points:
        """Return the points of a world; its operations cost more from now on."""
        points: Points = world.services.get(Points) or Points(world)
        world.services[Points] = points
        return points

    def _observe_disk(self, host: WorldHost) -> None:
        if isinstance(disk := host.machine.disk, SimDisk):
            disk.observers.append(partial(self._on_disk, host.name))

    def _on_socket(
        self, kind: str, stack: TcpStack, peer: TcpStack, data: bytes, endpoint: Endpoint | None
    ) -> None:
        channel = "udp" if endpoint is None else "tcp"
        self._announce(Operation(kind, stack.host_name, peer.host_name, data, channel, endpoint))

    def _on_disk(self, name: str, operation: DiskOperation, path: str) -> None:
        if kind := _OF_DISKS.get(operation):
            self._announce(Operation(kind, name, "", path, "disk"))

    def _on_send(self, envelope: Envelope) -> Verdict:
        source, target = envelope.source.host, envelope.target.host
        operation = Operation("send", source, target, envelope, "actor")
        has_crashed = source != target and self._announce(operation) and not self._hosts[source].up
        return Verdict.DROP if has_crashed else Verdict.PASS

    def _on_deliver(self, envelope: Envelope) -> Verdict:
        source, target = envelope.source.host, envelope.target.host
        if source != target:
            self._announce(Operation("delivery", target, source, envelope, "actor"))
        return Verdict.PASS  # the network looks again whether the host is up

    def _announce(self, operation: Operation) -> bool:
        """Notify the listeners, and do what they want; return whether they wanted anything."""
        host = self._hosts.get(operation.host)
        if host is None or not host.up:
            return False  # its kernel, or the cleanup of its killed programs
        for listener in tuple(self.listeners):
            listener(operation)
        if not self.due:
            return False
        thread = current.thread
        if thread is None or operation.channel == "actor":
            self._act()
        else:  # a thread cannot be killed from within, and would go on with its next writes
            self._kernel.call_at(self._kernel.now_ns, lambda _: self._act(), None)
            if not (thread.ended or thread.process.dead):
                thread.hold_process()
        return True

    def _act(self) -> None:
        while self.due:
            self.due.pop(0)()
