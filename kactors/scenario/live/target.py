"""A live cluster as the target of faults.

Link faults affect packets if the kernel supports that, and otherwise the messages of components.
"""

from collections import Counter
from collections.abc import Callable, Collection
from functools import partial
from typing import Any

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.cluster.live.control import HostControl
from kactors.cluster.live.desired_faults import DesiredRule
from kactors.cluster.live.machines.link_faults import SwitchRules, has_live_form
from kactors.faults.fault import PEER, FaultyDisk
from kactors.faults.worlds import RealSockets
from kactors.runtime import current_time_ns
from kactors.runtime.clock import NANOSECONDS, Clock
from kactors.runtime.probes import Probes
from kactors.scenario.live.cluster import LiveCluster, MainThread
from kactors.storage.disk_faults import DiskFaults
from kactors.transport.envelope import Address
from kactors.transport.hooks import MessageHooks
from kactors.transport.link import ANY, Hosts, LinkRule, LinkRules


class ClusterTarget(RealSockets):
    """Applies faults to the hosts of a live cluster; see `kactors.faults.fault.FaultTarget`.

    Args:
        nursery: runs scheduled calls.
    """

    probes: Probes | None = None

    def __init__(self, cluster: LiveCluster, nursery: trio.Nursery) -> None:
        self._cluster = cluster
        self._control = cluster.control
        self._call = cluster.main.call
        self._nursery = nursery
        self.hooks = MessageHooks(current_time_ns)
        self.on_actor_started: list[Callable[[Address], None]] = []
        self.on_actor_died: list[Callable[[Address], None]] = []
        machines = self._control.machines
        packets = None if machines is None else SwitchRules(lambda: machines.switch)
        rules: Any = LiveRules(cluster.main, self._control, self.hosts(), packets)
        self.rules: LinkRules = rules

    def hosts(self) -> tuple[str, ...]:
        """Return the names of all hosts."""
        topology = self._cluster.topology
        return (*topology.master_names, *topology.node_names)

    def resolve(self, symbol: str) -> str | None:
        """Return the host that has a role such as ``@leader`` now; None if there is none."""
        observer = self._cluster.observer
        if symbol.startswith(PEER):  # messages are not seen here, so any other master will do
            masters = self._cluster.topology.master_names
            return next((name for name in masters if name != symbol.removeprefix(PEER)), None)
        parts = {
            "@leader": observer.etcd_leader,
            "@scheduler": observer.scheduler_leader,
            "@controllers": observer.controller_manager_leader,
        }
        return parts[symbol]() if symbol in parts else None

    def now_ns(self) -> int:
        """Return the time of the run."""
        return self._cluster.world.now_ns

    def call_at(self, true_ns: int, callback: Callable[[Any], None], argument: Any, /) -> object:
        """Call ``callback(argument)`` at a time of the run."""

        async def later() -> None:
            await trio.sleep(max(0, true_ns - self.now_ns()) / NANOSECONDS)
            callback(argument)

        self._call(self._nursery.start_soon, later)
        return later

    def up(self, host: str) -> bool:
        """Return whether a host is not kept down."""
        return self._control.up(host)

    def incarnation(self, host: str) -> int:
        """Return the number of a host's present life, or of its last one if it is down."""
        return self._control.lives(host)

    def activity(self, host: str) -> int:
        """Return the activity counter of a host, from its latest status."""
        return self._control.activity(host)

    def crash(self, host: str, *, power: bool) -> None:
        """Kill all processes of a host."""
        del power
        self._call(self._control.crash, host)

    def restart(self, host: str) -> None:
        """Restart a host."""
        self._call(self._control.restart, host)

    def pause(self, host: str) -> None:
        """Freeze a host."""
        self._call(self._control.pause, host)

    def stop(self, host: str) -> None:
        """Stop the processes of a host; a real kernel runs on in any pause."""
        self.pause(host)

    def resume(self, host: str) -> None:
        """Resume a paused host."""
        self._call(self._control.resume, host)

    def kill_actor(self, address: Address) -> bool:
        """End an actor as if it had failed; return whether its host was up."""
        kills, name = self._control.desired.kills, f"{address.host}/{address.name}"
        kills[name] = kills.get(name, 0) + 1
        self._call(self._control.desired.changed)
        return self.up(address.host)

    def stop_actor(self, address: Address) -> bool:
        """Kill an actor and keep it down; return True, because only its process knows it."""
        self._call(self._control.desired.set_stopped, f"{address.host}/{address.name}", True)
        return True

    def start_actor(self, address: Address) -> None:
        """Let an actor start that `stop_actor` has kept down."""
        self._call(self._control.desired.set_stopped, f"{address.host}/{address.name}", False)

    def service_of(self, fault: Any) -> Any:
        """Return None, because the services around a live cluster are real."""
        del fault

    def clock(self, host: str) -> Clock:
        """Return the clock of a host's processes; containers use the machine's."""
        return _OrderedClock(self.now_ns, partial(self._jump, host))

    def set_drift(self, host: str, drift_ppm: int) -> None:
        """Change the clock rate of a host's processes."""
        self._control.desired.drifts[host] = drift_ppm
        self._call(self._control.desired.changed)

    def _jump(self, host: str, by_ns: int) -> None:
        jumps = self._control.desired.jumps
        jumps[host] = jumps.get(host, 0) + by_ns
        self._call(self._control.desired.changed)

    def disk(self, host: str) -> FaultyDisk:
        """Return the disk of a host, whose settings are sent to its process."""
        self._call(self._control.desired.changed)  # when the caller has set what it wants
        faults = self._control.desired.disks.setdefault(host, DiskFaults())
        status = self._control.status_of(host)
        return _OrderedDisk(
            faults,
            Counter(status.disks.get(host, {})),
            status.used_bytes.get(host, 0),
            partial(self._control.lose_disk, host),
        )


@attrs.define
class _OrderedDisk:
    """The disk of a host in another process, according to its latest status."""

    faults: DiskFaults
    felt: Counter[str]
    used_bytes: int
    wipe: Callable[[], None]


class _OrderedClock(Clock):
    """The clock of a host in another process."""

    __slots__ = ("_order_jump",)

    def __init__(self, now_ns: Callable[[], int], order_jump: Callable[[int], None]) -> None:
        super().__init__(now_ns)
        self._order_jump = order_jump

    def jump(self, by_ns: int) -> None:
        """Change the wall clock by ``by_ns``, which may be negative."""
        self._order_jump(by_ns)


@attrs.define
class LiveRules:
    """The link rules of a live cluster; see `kactors.transport.link.LinkRules`.

    Attributes:
        main: the thread in which the control lives.
        control: over the hosts; their processes treat the messages of components.
        hosts: the hosts of the cluster; rules do not affect external clients.
        packets: the rules for packets between the hosts' machines, if they have any.
    """

    main: MainThread
    control: HostControl
    hosts: tuple[str, ...]
    packets: SwitchRules | None

    def set(self, owner: str, source: Hosts, target: Hosts, rule: LinkRule) -> None:
        """Put a rule in force."""
        if self.packets is not None and has_live_form(rule):
            self.packets.set(owner, source, target, rule)
            return
        wanted = DesiredRule(owner, self._host_names(source), self._host_names(target), rule)
        self.control.desired.rules.append(wanted)
        self.main.call(self.control.desired.changed)

    def clear(self, owner: str) -> None:
        """Take back all rules of an owner."""
        desired = self.control.desired
        if desired.rules_of(owner):
            desired.rules = [rule for rule in desired.rules if rule.owner != owner]
            self.main.call(desired.changed)
        elif self.packets is not None:
            self.packets.clear(owner)

    def spare(self, hosts: Collection[str]) -> None:
        """Exempt messages between these hosts from all rules."""
        self.control.desired.spared = tuple(sorted(hosts))
        self.main.call(self.control.desired.changed)
        if self.packets is not None:
            self.packets.spare(hosts)

    def felt(self, owner: str) -> int:
        """Return the number of messages or packets affected by the rules of an owner."""
        packets = 0 if self.packets is None else self.packets.felt(owner)
        return packets + self.control.felt(owner)

    def _host_names(self, hosts: Hosts) -> tuple[str, ...]:
        if hosts == ANY:
            return self.hosts
        return (hosts,) if isinstance(hosts, str) else tuple(sorted(hosts))
