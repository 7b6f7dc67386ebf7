"""The settings of a run that are not faults: cluster size, timeouts, network, disks."""

from typing import Any

import attrs

from kactors.testing.raft.errors import InvalidSchedule


def short_repr(value: Any) -> str:
    """Return the constructor call of an attrs object, without default values."""
    parts = []
    for field in attrs.fields(type(value)):
        field_value = getattr(value, field.name)
        default = field.default
        if isinstance(default, attrs.Factory):  # type: ignore[arg-type]  # stubs: a function
            default = default.factory()
        if field.repr and field_value != default:
            parts.append(f"{field.name}={field_value!r}")
    return f"{type(value).__name__}({', '.join(parts)})"


@attrs.frozen(kw_only=True, repr=False)
class Knobs:
    """The settings of a run; schedules shrink to the defaults, which are the mildest.

    The implementation gets the settings of members, and uses those that it supports.

    Attributes:
        members: the number of initial voters.
        tick_ms: the time between two ticks of a clock without faults.
        chunk_window: like the other settings of members, described in `kactors.raft.Config`.
        snapshot_every: entries applied between two snapshots of a member, 0 for none.
        snapshot_keep: the number of entries that compaction keeps.
        durable_state: state machines keep their state on disk, atomically with its index.
        latency_ms: the typical one-way delay; single messages take up to sixteen times longer.
        in_order: links keep messages in order.
        loss, repeat, echo: how many messages per thousand are lost, duplicated, and delivered again
            seconds later.
        sync_ms: the time that a disk needs to make a write durable.
        drain_ms: the maximum time for which the driver collects events.
        apply_ms: the delay of the state machine.
        load_ms: the time between two client requests; 0 for no clients.
        payload_bytes: size of a command.
        forward: members pass proposals on to their leader; a repeated message then repeats
            the command.
        apply_early: the driver applies committed entries without waiting for the disk, if the
            implementation allows that.
        read_thirds: the share of reads among the clients' requests, from 0 to 3 thirds.
        ask_any: clients ask any member, instead of mostly the leader.
        pending_reads: the maximum number of reads that wait at one member.
        damps_storms: a link between hosts loses some datagrams while it carries very many.
    """

    members: int = 3
    tick_ms: int = 100
    election_ticks: int = 10
    heartbeat_ticks: int = 1
    pre_vote: bool = True
    check_quorum: bool = True
    lease_reads: bool = False
    append_entries: int = 1
    append_bytes: int = 1 << 20
    inflight: int = 16
    inflight_bytes: int = 1 << 20
    uncommitted_bytes: int = 1 << 20
    applying_bytes: int = 1 << 20
    chunk_bytes: int = 1 << 18
    chunk_window: int = 8
    snapshot_every: int = 0
    snapshot_keep: int = 0
    durable_state: bool = False
    latency_ms: int = 1
    in_order: bool = False
    loss: int = 0
    repeat: int = 0
    echo: int = 0
    sync_ms: int = 0
    drain_ms: int = 0
    apply_ms: int = 0
    load_ms: int = 200
    payload_bytes: int = 0
    forward: bool = False
    apply_early: bool = False
    read_thirds: int = 1
    ask_any: bool = False
    pending_reads: int = 16_384
    damps_storms: bool = False

    def __attrs_post_init__(self) -> None:
        if not 1 <= self.members <= 7:
            raise InvalidSchedule(f"members is {self.members}, it must be in [1, 7]")
        if not 1 <= self.heartbeat_ticks < self.election_ticks:
            raise InvalidSchedule(
                f"heartbeat_ticks is {self.heartbeat_ticks}, it must be at least 1 and below "
                f"election_ticks, {self.election_ticks}"
            )
        if self.lease_reads and not self.check_quorum:
            raise InvalidSchedule("lease_reads needs check_quorum: nothing else keeps the lease")
        if self.tick_ms < 1:
            raise InvalidSchedule(f"tick_ms is {self.tick_ms}, it must be at least 1")

    def __repr__(self) -> str:
        return short_repr(self)
