"""Live faults of hosts: kills, pauses and disconnects the processes of a cluster."""

from collections.abc import Callable

import attrs

from kactors.cluster.live.child import Child
from kactors.cluster.live.desired_faults import DesiredFaults, FaultStatus
from kactors.cluster.live.machines.machines import Machines
from kactors.cluster.live.settings import NODES_PROCESS


@attrs.define
class HostControl:
    """Controls the hosts of a live cluster; requires trio.

    The kernel kills and suspends hosts with their own process. Nodes that share a process are
    stopped and suspended within it.

    Attributes:
        children: the processes, by host or `NODES_PROCESS`.
        machines: the machines of the hosts, if they have any.
        desired: faults within the processes.
        on_change: called with a host and ``crash``, ``restart``, ``pause`` or ``resume``.
    """

    children: dict[str, Child] = attrs.field(factory=dict)
    machines: Machines | None = None
    desired: DesiredFaults = attrs.field(factory=DesiredFaults)
    on_change: list[Callable[[str, str], None]] = attrs.field(factory=list)
    _paused: set[str] = attrs.field(factory=set)
    _crashes: dict[str, int] = attrs.field(factory=dict)

    def process_of(self, host: str) -> Child | None:
        """Return the process that contains a host."""
        return self.children.get(host) or self.children.get(NODES_PROCESS)

    def up(self, host: str) -> bool:
        """Return whether a host is running, or being started."""
        child = self.process_of(host)
        return host not in self.desired.down and not (child is not None and child.held)

    def paused(self, host: str) -> bool:
        """Return whether a host is paused."""
        return host in self._paused

    def lives(self, host: str) -> int:
        """Return the number of a host's starts."""
        child = self.process_of(host)
        return (0 if child is None else child.starts) + self._crashes.get(host, 0)

    def activity(self, host: str) -> int:
        """Return a counter that grows with the activity of a host."""
        return self.status_of(host).activity.get(host, 0)

    def status_of(self, host: str) -> FaultStatus:
        """Return the latest fault status of a host's process."""
        child = self.process_of(host)
        return FaultStatus() if child is None else child.status

    def felt(self, owner: str) -> int:
        """Return the number of messages that a fault has affected."""
        return sum(child.status.felt.get(owner, 0) for child in self.children.values())

    def crash(self, host: str) -> None:
        """Kill all processes of a host, and do not restart them."""
        self.resume(host)
        if host in self.children:
            self.children[host].hold()
            if self.machines is not None:
                self.machines.kill(host)
        else:
            self.desired.down.add(host)
            self._crashes[host] = self._crashes.get(host, 0) + 1
            self.desired.changed()
        self._notify_listeners(host, "crash")

    def lose_disk(self, host: str) -> None:
        """Delete the disk of a stopped host."""
        self.children[host].lose_disk()

    def restart(self, host: str) -> None:
        """Restart a host that was killed."""
        if self.up(host):
            return
        if host in self.children:
            self.children[host].release()
        else:
            self.desired.down.discard(host)
            self.desired.changed()
        self._notify_listeners(host, "restart")

    def pause(self, host: str) -> None:
        """Pause all processes of a host."""
        if host not in self._paused:
            self._paused.add(host)
            self._set_frozen(host, frozen=True)
            self._notify_listeners(host, "pause")

    def resume(self, host: str) -> None:
        """Resume the processes of a host."""
        if host in self._paused:
            self._paused.discard(host)
            self._set_frozen(host, frozen=False)
            self._notify_listeners(host, "resume")

    def heal(self) -> None:
        """Start all stopped hosts, and resume all paused ones."""
        for host in (*self.children, *sorted(self.desired.down), *sorted(self.desired.paused)):
            self.resume(host)
            self.restart(host)

    def _set_frozen(self, host: str, *, frozen: bool) -> None:
        if host not in self.children:
            (self.desired.paused.add if frozen else self.desired.paused.discard)(host)
            self.desired.changed()
            return
        by_machine = self.machines is not None and self.machines.freeze(host, frozen=frozen)
        self.children[host].freeze(frozen=frozen and not by_machine)

    def _notify_listeners(self, host: str, event: str) -> None:
        for listener in self.on_change:
            listener(host, event)
