"""Fault scripts in which disks write late, in part, or never."""

from typing import Final

from kactors.testing.raft.adapters.protocol import Rng
from kactors.testing.raft.schedules.fault_scripts.fault_script import fault_script
from kactors.testing.raft.schedules.schedule import Kind, RaftFault, Target


@fault_script(Kind.STALLED_DISK)
def slow_disk_during_elections(rng: Rng, timeout: int) -> list[RaftFault]:
    """Slow down a disk while leaders change."""
    return [
        RaftFault(
            Kind.STALLED_DISK,
            (Target.MOST_AHEAD, Target.LEADER, Target.ANY)[rng.below(3)],
            timeout // 2,
            timeout * (2 + rng.below(5)),
            rng.below(5),
        ),
        RaftFault(
            Kind.PROPOSE_AND_ISOLATE,
            Target.LEADER,
            rng.below(timeout + 1),
            timeout * (1 + rng.below(3)),
            rng.below(4),
        ),
        RaftFault(
            (Kind.ISOLATE, Kind.LONG_BOUNCE)[rng.below(2)],
            Target.LEADER,
            timeout * (1 + rng.below(2)),
            timeout * (1 + rng.below(3)),
        ),
    ]


@fault_script(Kind.BOUNCE)
def restart_after_a_vote(rng: Rng, timeout: int) -> list[RaftFault]:
    """Restart a voter right after its vote, while the candidate is disconnected."""
    return [
        RaftFault(Kind.ISOLATE, Target.LEADER, timeout, 2 * timeout),
        RaftFault(Kind.CLOCK_JUMP, Target.ANY, rng.below(timeout // 2 + 1), pick=rng.below(5)),
        RaftFault(Kind.BOUNCE, Target.LAST_VOTER, rng.below(timeout // 5 + 1)),
        RaftFault(Kind.CLOCK_JUMP, Target.ANY, rng.below(timeout // 10 + 1), pick=rng.below(5)),
        RaftFault(Kind.BOUNCE, Target.LAST_VOTER, rng.below(timeout // 5 + 1)),
    ]


@fault_script(Kind.BOUNCE_ALL)
def power_failure_everywhere(rng: Rng, timeout: int) -> list[RaftFault]:
    """Cut the power of all members while one of them is behind."""
    return [
        RaftFault(
            Kind.ISOLATE,
            (Target.MOST_BEHIND, Target.LEADER)[rng.below(2)],
            timeout,
            timeout * (1 + rng.below(4)),
        ),
        RaftFault(Kind.BURST, Target.LEADER, timeout, pick=rng.below(3)),
        RaftFault(
            Kind.BOUNCE_ALL, after_ms=rng.below(timeout + 1), span_ms=timeout, pick=rng.below(8)
        ),
    ]


@fault_script(Kind.COMPACT)
def member_that_needs_a_snapshot(rng: Rng, timeout: int) -> list[RaftFault]:
    """Disconnect a member until it needs a snapshot, and again during the transfer."""
    return [
        RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, timeout, timeout * (2 + rng.below(3))),
        RaftFault(Kind.BURST, Target.LEADER, timeout, pick=rng.below(3)),
        RaftFault(Kind.COMPACT, Target.LEADER, timeout, pick=rng.below(3)),
        RaftFault(
            (Kind.BURST, Kind.COMPACT)[rng.below(2)], Target.LEADER, rng.below(2 * timeout + 1)
        ),
        RaftFault(Kind.COMPACT, Target.LEADER, rng.below(timeout + 1), pick=rng.below(3)),
        # What it gets comes twice, or the power fails while it gets it.
        RaftFault(
            (Kind.REPLAY, Kind.LONG_BOUNCE, Kind.TORN_WRITE)[rng.below(3)],
            Target.MOST_BEHIND,
            rng.below(2 * timeout + 1),
            timeout * (1 + rng.below(3)),
            rng.below(12),
        ),
    ]


@fault_script(Kind.STALLED_DISK)
def torn_write_of_a_former_leader(rng: Rng, timeout: int) -> list[RaftFault]:
    """Cut the power of a former leader while it writes the entries that it has missed."""
    return [
        RaftFault(Kind.PROPOSE_AND_ISOLATE, Target.LEADER, timeout, 3 * timeout, 3),
        RaftFault(Kind.BURST, Target.LEADER, timeout * 5 // 2, pick=rng.below(2)),
        RaftFault(Kind.STALLED_DISK, Target.OLD_LEADER, timeout // 2 - 1, timeout),
        RaftFault(
            (Kind.LONG_BOUNCE, Kind.BOUNCE_AT_STEP)[rng.below(2)],
            Target.OLD_LEADER,
            rng.below(timeout // 2 + 1),
            timeout // 2,
            rng.below(12),
        ),
    ]


DISK_FAULTS: Final = (
    slow_disk_during_elections,
    restart_after_a_vote,
    power_failure_everywhere,
    member_that_needs_a_snapshot,
    torn_write_of_a_former_leader,
)
