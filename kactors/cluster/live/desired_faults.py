"""The faults within the processes of a cluster, as the supervisor requests them.

The host's own process carries out faults that the kernel cannot, such as those of a single message,
or of one host in a shared process: see `kactors.faults.worlds.LiveTarget`. As in Kubernetes, the
desired state is sent, not the difference, so it may be repeated, and a restarted process continues
with it. Desired states and their statuses are lines of JSON.
"""

import json
import socket
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.faults.worlds import LiveTarget
from kactors.storage.disk_faults import DiskFaults
from kactors.transport.envelope import Address
from kactors.transport.latency import LATENCIES
from kactors.transport.link import LinkRule

_LATENCIES: Final = {latency.__name__: latency for latency in LATENCIES}


@attrs.frozen
class DesiredRule:
    """A link rule for messages between two sets of hosts.

    Attributes:
        owner: the fault that wants it.
        sources: the senders.
        targets: the receivers.
    """

    owner: str
    sources: tuple[str, ...]
    targets: tuple[str, ...]
    rule: LinkRule

    def as_json(self) -> dict[str, Any]:
        """Return the rule as a JSON object."""
        latency = self.rule.latency
        plain = attrs.asdict(self)
        if latency is not None:
            plain["rule"]["latency"]["kind"] = type(latency).__name__
        return plain

    @classmethod
    def from_json(cls, plain: Mapping[str, Any]) -> "DesiredRule":
        """Return the rule from a JSON object."""
        rule = dict(plain["rule"])
        if rule["latency"] is not None:
            latency = dict(rule["latency"])
            rule["latency"] = _LATENCIES[latency.pop("kind")](**latency)
        sources, targets = tuple(plain["sources"]), tuple(plain["targets"])
        return cls(plain["owner"], sources, targets, LinkRule(**rule))


@attrs.define
class FaultStatus:
    """The status of the faults in one process.

    Attributes:
        felt: the number of messages that have met the rules of an owner.
        activity: a counter for each host that grows with its activity.
        disks: the number of operations that each disk fault has affected, by host.
        used_bytes: the size of the disk of each host.
    """

    felt: dict[str, int] = attrs.field(factory=dict)
    activity: dict[str, int] = attrs.field(factory=dict)
    disks: dict[str, dict[str, int]] = attrs.field(factory=dict)
    used_bytes: dict[str, int] = attrs.field(factory=dict)

    def followed_by(self, later: "FaultStatus") -> "FaultStatus":
        """Merge with a later status, because a restarted process reports only new effects."""
        felt = {owner: max(count, later.felt.get(owner, 0)) for owner, count in self.felt.items()}
        return attrs.evolve(later, felt={**later.felt, **felt})

    def line(self) -> bytes:
        """Return the status as a line of JSON."""
        return json.dumps(attrs.asdict(self)).encode() + b"\n"

    @classmethod
    def read(cls, line: bytes) -> "FaultStatus":
        """Parse a status."""
        return cls(**json.loads(line))


@attrs.define
class DesiredFaults:
    """The active faults, which all processes receive.

    Attributes:
        spared: hosts between which no rule meets a message.
        down: hosts that are kept down in the process that they share with others.
        paused: likewise, that stand still there.
        jumps: the offset of each host's wall clock from that of the machine, in nanoseconds.
        drifts: the drift of each host's clock from that of the machine, in parts per million.
        kills: the number of times that each actor was killed, by address.
        stopped: the addresses of the actors that are kept down.
        on_change: called after each change.
    """

    rules: list[DesiredRule] = attrs.field(factory=list)
    spared: tuple[str, ...] = ()
    down: set[str] = attrs.field(factory=set)
    paused: set[str] = attrs.field(factory=set)
    jumps: dict[str, int] = attrs.field(factory=dict)
    drifts: dict[str, int] = attrs.field(factory=dict)
    kills: dict[str, int] = attrs.field(factory=dict)
    disks: dict[str, DiskFaults] = attrs.field(factory=dict)
    stopped: set[str] = attrs.field(factory=set)
    on_change: list[Callable[[], None]] = attrs.field(factory=list)

    def changed(self) -> None:
        """Notify the listeners of a change."""
        for listener in tuple(self.on_change):
            listener()

    def set_stopped(self, address: str, stopped: bool) -> None:
        """Keep an actor down, or let it start."""
        (self.stopped.add if stopped else self.stopped.discard)(address)
        self.changed()

    def line(self) -> bytes:
        """Return the faults as a line of JSON."""
        plain = {
            "rules": [rule.as_json() for rule in self.rules],
            "spared": self.spared,
            "down": sorted(self.down),
            "paused": sorted(self.paused),
            "jumps": self.jumps,
            "drifts": self.drifts,
            "kills": self.kills,
            "stopped": sorted(self.stopped),
            "disks": {host: disk.settings() for host, disk in self.disks.items()},
        }
        return json.dumps(plain).encode() + b"\n"

    @classmethod
    def read(cls, line: bytes) -> "DesiredFaults":
        """Parse the faults."""
        plain = json.loads(line)
        return cls(
            rules=[DesiredRule.from_json(rule) for rule in plain["rules"]],
            spared=tuple(plain["spared"]),
            down=set(plain["down"]),
            paused=set(plain["paused"]),
            jumps=plain["jumps"],
            drifts=plain["drifts"],
            kills=plain["kills"],
            stopped=set(plain["stopped"]),
            disks={host: DiskFaults(**settings) for host, settings in plain["disks"].items()},
        )

    def rules_of(self, owner: str) -> Sequence[DesiredRule]:
        """Return the rules of one fault."""
        return [rule for rule in self.rules if rule.owner == owner]


@attrs.define
class FaultApplier:
    """Applies the requested faults to the hosts of one process.

    Attributes:
        keep_down: ends a host's life until `start_again` is called with it.
    """

    target: LiveTarget
    keep_down: Callable[[str], None]
    start_again: Callable[[str], None]
    _now: DesiredFaults = attrs.field(factory=DesiredFaults)
    _owners: dict[str, None] = attrs.field(factory=dict)
    _first: bool = True

    def apply(self, line: bytes) -> bytes:
        """Apply a line with faults; return the line with their status."""
        desired = DesiredFaults.read(line)
        self._set_rules(desired)
        self._set_hosts(desired)
        self._set_actors(desired)
        self._set_clocks(desired)
        self._set_disks(desired)
        for address, count in desired.kills.items():
            # What was ended in a former life of this process is not ended again.
            if count != self._now.kills.get(address) and not self._first:
                host, _, name = address.partition("/")
                self.target.kill_actor(Address(host, name))
        self._owners |= dict.fromkeys(rule.owner for rule in desired.rules)
        self._now, self._first = desired, False
        felt = {owner: self.target.rules.felt(owner) for owner in self._owners}
        hosts = self.target.hosts()
        disks = {host: disk for host in hosts if (disk := self.target.disk(host)) is not None}
        return FaultStatus(
            felt,
            {host: self.target.activity(host) for host in hosts},
            {host: dict(disk.felt) for host, disk in disks.items()},
            {host: disk.used_bytes for host, disk in disks.items()},
        ).line()

    def _set_rules(self, desired: DesiredFaults) -> None:
        rules = self.target.rules
        if desired.spared != self._now.spared:
            rules.spare(desired.spared)
        for owner in dict.fromkeys(rule.owner for rule in (*self._now.rules, *desired.rules)):
            wanted = desired.rules_of(owner)
            if wanted != self._now.rules_of(owner):
                rules.clear(owner)
                for desired_rule in wanted:
                    rules.set(owner, desired_rule.sources, desired_rule.targets, desired_rule.rule)

    def _set_hosts(self, desired: DesiredFaults) -> None:
        for host in self.target.hosts():
            if host in desired.paused - self._now.paused:
                self.target.pause(host)
            if host in self._now.paused - desired.paused:
                self.target.resume(host)
            if host in desired.down - self._now.down:
                self.keep_down(host)
            if host in self._now.down - desired.down:
                self.start_again(host)

    def _set_actors(self, desired: DesiredFaults) -> None:
        for address in sorted(desired.stopped ^ self._now.stopped):
            host, _, name = address.partition("/")
            stops = address in desired.stopped
            (self.target.stop_actor if stops else self.target.start_actor)(Address(host, name))

    def _set_disks(self, desired: DesiredFaults) -> None:
        for host, wanted in desired.disks.items():
            disk = self.target.disk(host) if host in self.target.hosts() else None
            if disk is not None:
                disk.faults.become(wanted)

    def _set_clocks(self, desired: DesiredFaults) -> None:
        for host in self.target.hosts():
            by_ns = desired.jumps.get(host, 0) - self._now.jumps.get(host, 0)
            if by_ns:
                self.target.clock(host).jump(by_ns)
            drift_ppm = desired.drifts.get(host, 0)
            if drift_ppm != self._now.drifts.get(host, 0):
                self.target.set_drift(host, drift_ppm)


_AGAIN_SECONDS: Final = 1.0


@attrs.define
class FaultChannel:
    """The supervisor's connection to a process: sends faults, and receives their status.

    The process has one end as its standard input. Desired faults go one way, their status the
    other: see `desired_faults`. When the supervisor ends, however that happens, the process reads
    the end of its input and ends as well.

    Attributes:
        desired: the faults of the process; ``None`` if it has no faults.
        status: the latest.
    """

    desired: DesiredFaults | None
    status: FaultStatus = attrs.field(factory=FaultStatus)
    _news: trio.Event = attrs.field(factory=trio.Event)

    def __attrs_post_init__(self) -> None:
        if self.desired is not None:
            self.desired.on_change.append(lambda: self._news.set())  # noqa: PLW0108 - it changes

    async def run(self, end: socket.socket) -> None:
        """Send the faults at the start, after each change, and once a second."""
        stream = trio.SocketStream(trio.socket.from_stdlib_socket(end))
        if self.desired is None:
            await trio.sleep_forever()
        try:
            while True:
                self._news = trio.Event()
                await stream.send_all(self.desired.line())
                line = b""
                while not line.endswith(b"\n"):
                    data = await stream.receive_some()
                    if not data:
                        return
                    line += data
                self.status = self.status.followed_by(FaultStatus.read(line))
                with trio.move_on_after(_AGAIN_SECONDS):
                    await self._news.wait()
        except trio.BrokenResourceError:
            return  # the process has ended


async def until_end_of_input(descriptor: int, apply: Callable[[bytes], bytes] | None) -> None:
    """Read standard input until its end, and apply the faults that arrive."""
    async with trio.lowlevel.FdStream(descriptor) as stream:
        rest = b""
        while data := await stream.receive_some():
            if apply is not None:
                *lines, rest = (rest + data).split(b"\n")
                for line in lines:
                    await stream.send_all(apply(line))
