"""The points of a simulated world at which a fault can matter: connects, sends, writes and so on.

Each point is announced just before its operation, so that a fault can still prevent it. Between
two points a host changes nothing but its own memory, so these are all the places for a crash.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from kactors.programs.current import current
from kactors.runtime.clock import NANOSECONDS
from kactors.storage.disk_faults import DiskOperation
from kactors.storage.sim_disk import SimDisk
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict

if TYPE_CHECKING:
    from kactors.actors.world import World
    from kactors.transport.streams.sim.tcp_stack import TcpStack

_OF_DISKS: Final = {
    DiskOperation.CREATE: "write",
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
    """

    kind: str
    host: str
    peer: str
    subject: bytes | Envelope | str
    channel: str


class Points:
    """Announces the operations of the hosts that a world has at present.

    Attributes:
        listeners: called with each operation, by the code that makes it.
        due: the actions that listeners want done before the operation goes on.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self.listeners: list[Callable[[Operation], None]] = []
        self.due: list[Callable[[], None]] = []
        self._disks: set[str] = set()
        network = world.network
        network.tcp.on_operation.append(self._on_socket)
        network.on_send.append(partial(self._on_message, "send"))
        network.on_deliver.append(partial(self._on_message, "delivery"))

    @staticmethod
    def of(world: World) -> Points:
        """Return the points of a world; its operations cost more from now on."""
        points: Points = world.services.get(Points) or Points(world)
        world.services[Points] = points
        for name, host in world.hosts.items():
            if name not in points._disks and isinstance(disk := host.machine.disk, SimDisk):
                points._disks.add(name)
                disk.observers.append(partial(points._on_disk, name))
        return points

    def _on_socket(
        self, kind: str, stack: TcpStack, peer: TcpStack, data: bytes, channel: str
    ) -> None:
        self._announce(Operation(kind, stack.host_name, peer.host_name, data, channel))

    def _on_disk(self, host: str, operation: DiskOperation, path: str) -> None:
        if kind := _OF_DISKS.get(operation):
            self._announce(Operation(kind, host, "", path, "disk"))

    def _on_message(self, kind: str, envelope: Envelope) -> Verdict:
        source, target = envelope.source.host, envelope.target.host
        if source == target:
            return Verdict.PASS
        host, peer = (source, target) if kind == "send" else (target, source)
        self._announce(Operation(kind, host, peer, envelope, "actor"))
        return Verdict.PASS if self._world.hosts[host].machine.up else Verdict.DROP

    def _announce(self, operation: Operation) -> None:
        host = self._world.simulation.hosts.get(operation.host)
        if host is None or not host.up:
            return  # its kernel, or the cleanup of its killed programs
        for listener in tuple(self.listeners):
            listener(operation)
        actions, self.due = self.due, []
        thread = current.thread
        if not actions or thread is None or operation.channel == "actor":
            _run_all(actions)
            return
        # A thread cannot be killed from within, and would go on with its next writes. So it
        # sleeps for the shortest time, in which the kernel acts.
        kernel = self._world.simulation.kernel
        kernel.call_at(kernel.now_ns, _run_all, actions)
        if thread.is_running_in(thread.process):  # and not in a greenlet of its own
            thread.sleep(1 / NANOSECONDS)


def _run_all(actions: list[Callable[[], None]]) -> None:
    for action in actions:
        action()
