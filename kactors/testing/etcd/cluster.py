"""The simulated cluster: etcd members and clients, with a `Truth` that checks every step."""

from collections.abc import Sequence
from functools import partial
from typing import ClassVar

from kactors.actors import Address, World
from kactors.etcd.driver.driver import MemberStorage
from kactors.etcd.lease.keeper import ExpiryConfig
from kactors.etcd.mvcc.watchers import WatchLimits
from kactors.etcd.server.applier import Applier
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.member import MEMBER_POLICY, EtcdMember
from kactors.etcd.server.member_base import Parts
from kactors.etcd.server.store import Store
from kactors.raft.messages import Entry
from kactors.runtime.sim.timing import TimingName
from kactors.storage.disk_faults import SsdLatency
from kactors.testing.etcd.knobs import Knobs
from kactors.testing.etcd.schedule import CLIENT_HOST
from kactors.testing.etcd.truth import Truth
from kactors.transport.latency import LAN, Exponential
from kactors.transport.link import same_everywhere

_MS = 1_000_000


class _ObservedApplier(Applier):
    """Reports each applied entry to the `Truth`."""

    def __init__(self, store: Store, name: str, truth: Truth) -> None:
        super().__init__(store)
        self._name = name
        self._truth = truth

    def apply(self, entries: Sequence[Entry]) -> None:
        """Apply committed entries."""
        super().apply(entries)
        self._truth.applied(self._name, entries, self.store)

    def adopt(self, store: Store) -> None:
        """Load a snapshot from the leader."""
        super().adopt(store)
        self._truth.began(self._name, self.store)


class _ObservedMember(EtcdMember):
    """A member whose store is checked after every step."""

    def __init__(self, config: MemberConfig, truth: Truth, limits: WatchLimits) -> None:
        super().__init__(config)
        self._truth = truth
        self._limits = limits

    def _put_together(self, storage: MemberStorage) -> Parts:
        parts = super()._put_together(storage)
        name = self.config.name
        parts.store.watchers.limits = self._limits
        parts.driver.applier = _ObservedApplier(parts.store, name, self._truth)
        self._truth.began(name, parts.store)
        return parts


class Cluster:
    """The members on hosts ``m1``, ``m2``, ..., and the clients on a separate host.

    Attributes:
        world: the world of the members.
        truth: see `Truth`.
        names: the members' hosts.
    """

    #: The requests that take shortcuts; none, because tests of etcd are exact.
    shortcuts: ClassVar[tuple[type, ...]] = ()

    def __init__(self, knobs: Knobs, seed: int, timing: TimingName = "ideal") -> None:
        self.knobs = knobs
        latency = Exponential(knobs.latency_ms / 1000) if knobs.latency_ms else LAN
        sync_ns = knobs.sync_ms * _MS
        disk = SsdLatency(sync_min_ns=sync_ns // 2, sync_extra_ns_mean=sync_ns // 2)
        self.world = World(
            seed,
            timing=timing,
            latency_of=same_everywhere(latency),
            disk_latency=disk if sync_ns else None,
            expect_crashes=True,
            shortcuts=self.shortcuts,
        )
        self.truth = Truth(lambda: self.world.simulation.kernel.now_ns)
        self.names = knobs.member_hosts
        self._members: dict[str, EtcdMember] = {}
        self._old: str | None = None
        self._last: str | None = None
        for name in self.names:
            self._deploy(name)
        self.world.add_host(CLIENT_HOST)
        roles = self.world.roles
        roles["@leader"] = self.leader
        roles["@old"] = lambda: self._old or self.names[0]
        roles["@behind"] = lambda: min(self.names, key=self.truth.applied_index)
        for index in range(len(self.names) - 1):
            roles[f"@f{index + 1}"] = partial(self._follower_name, index)

    def _deploy(self, name: str) -> None:
        """Add the host of a member to the world."""
        knobs = self.knobs
        config = MemberConfig(
            name=name,
            initial=tuple((other, f"actor://{other}/etcd") for other in self.names),
            tick_seconds=knobs.tick_ms / 1000,
            election_ticks=knobs.election_ticks,
            snapshot_entries=knobs.snapshot_entries,
            catch_up_entries=knobs.catch_up_entries,
            snapshot_chunk_bytes=knobs.chunk_bytes,
            segment_bytes=knobs.segment_bytes,
            progress_seconds=knobs.progress_ms / 1000,
            expiry=ExpiryConfig(
                checkpoint_interval_ns=knobs.checkpoint_ms * _MS, drift_ppm_max=knobs.drift_ppm
            ),
        )
        limits = WatchLimits(
            feed_events_max=knobs.feed_events,
            scan_max=knobs.scan_changes,
            response_events_max=knobs.response_events,
        )
        self._start(config, limits)

    def _start(self, config: MemberConfig, limits: WatchLimits) -> None:
        name = config.name

        def make_member() -> EtcdMember:
            member = self._members[name] = _ObservedMember(config, self.truth, limits)
            return member

        self.world.add_host(name).deploy(make_member, "etcd", policy=MEMBER_POLICY)

    # Roles of the members -----------------------------------------------------------------------

    def addresses(self, home: int = 0) -> list[Address]:
        """Return the addresses of all members, or of a single one."""
        names = [self.names[home - 1]] if home else self.names
        return [Address(name, "etcd") for name in names]

    def running(self) -> list[tuple[str, EtcdMember]]:
        """Return the members that have started and are up."""
        hosts = self.world.hosts
        return [
            (name, member)
            for name, member in self._members.items()
            if hosts[name].machine.up and member.raft_status is not None
        ]

    def leader(self) -> str | None:
        """Return the leader of the newest term, if there is one."""
        led: list[tuple[int, str]] = []
        for name, member in self.running():
            status = member.raft_status
            if status is not None and member.leads:
                led.append((status.term, name))
        leader = max(led)[1] if led else None
        if leader is not None and leader != self._last:
            self._old, self._last = self._last, leader
        return leader

    def _follower_name(self, index: int) -> str:
        leader = self.leader() or self._last or self.names[0]
        return [name for name in self.names if name != leader][index]

    def agree(self) -> bool:
        """Return whether all members are running and have applied all entries."""
        applied = [member.store.applied_index for _, member in self.running()]
        return applied.count(self.truth.last_index) == len(self.names)

    def close(self) -> None:
        """End the world."""
        self.world.simulation.close()
