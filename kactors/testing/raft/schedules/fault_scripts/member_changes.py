"""Fault scripts in which members join, leave, and lose what they had written."""

from typing import Final

from kactors.testing.raft.adapters.protocol import Rng
from kactors.testing.raft.schedules.fault_scripts.fault_script import fault_script
from kactors.testing.raft.schedules.schedule import Kind, RaftFault, Target

#: An odd pick that counts out the last of any number of members up to eight.
_NEWEST: Final = 839
#: A change in which learners take the place of a voter, and which stays joint until it is left.
_JOINT: Final = 5 + 8 * 2
#: Added to the pick of a replay: the latest message comes first.
_BACKWARDS: Final = 24


@fault_script(Kind.CHANGE)
def changes_of_members_and_leaders(rng: Rng, timeout: int) -> list[RaftFault]:
    """Change members during leader changes: add and promote one, and remove another."""
    style = 8 * rng.below(3)
    faults = [
        RaftFault(Kind.CHANGE, after_ms=timeout, pick=style),
        RaftFault(Kind.CHANGE, after_ms=timeout, pick=(1, 5, 6)[rng.below(3)] + style),
    ]
    for _ in range(1 + rng.below(3)):
        faults.append(
            RaftFault(
                (Kind.ISOLATE, Kind.LONG_BOUNCE, Kind.PARTITION, Kind.BOUNCE_ALL)[rng.below(4)],
                Target.LEADER,
                rng.below(timeout + 1),
                timeout * (1 + rng.below(3)),
                rng.below(8),
            )
        )
        faults.append(
            RaftFault(Kind.CHANGE, after_ms=rng.below(timeout + 1), pick=2 + rng.below(6) + style)
        )
    return faults


@fault_script(Kind.CHANGE)
def promotion_that_a_learner_misses(rng: Rng, timeout: int) -> list[RaftFault]:
    """Promote a learner that does not receive this entry, and stop the leader."""
    return [
        RaftFault(Kind.CHANGE, after_ms=timeout, pick=0),
        RaftFault(
            (Kind.ISOLATE, Kind.CUT)[rng.below(2)],
            Target.LEADER,
            timeout,
            timeout,
            rng.below(4),
        ),
        RaftFault(Kind.CHANGE, pick=1),
        RaftFault(
            (Kind.REBOOT, Kind.LONG_BOUNCE, Kind.BOUNCE_ALL)[rng.below(3)],
            Target.LEADER,
            1 + rng.below(timeout // 2),
            timeout // 2,
        ),
    ]


@fault_script(Kind.CHANGE)
def leader_with_learners_only(rng: Rng, timeout: int) -> list[RaftFault]:
    """Connect a leader only to a learner while voters elect another one and clients read.

    Learners must not count for commits, reads, leases, or the check of the quorum. In a variant the
    learner already votes, but only in one half of a joint configuration.
    """
    promotion = [RaftFault(Kind.CHANGE, after_ms=timeout, pick=_JOINT)] if rng.below(3) == 2 else []
    return [
        RaftFault(Kind.CHANGE, after_ms=timeout),
        *promotion,
        RaftFault(
            Kind.ISOLATE_PAIR, Target.LEADER, 2 * timeout + rng.below(timeout), 4 * timeout, _NEWEST
        ),
        *(8 * [RaftFault(Kind.BURST, Target.LEADER, max(1, timeout * 3 // 8))]),
    ]


@fault_script(Kind.LOSE_DISK)
def recovery_lost_in_a_power_failure(rng: Rng, timeout: int) -> list[RaftFault]:
    """Cut the power of a recovered member before its promotion is durable.

    The leader's disk is slow while the member is demoted, so that the member has the entry before
    it is committed; then the member's own disk is slow.
    """
    pick = rng.below(7)
    readmitted_ms = timeout + 1000
    early_ms = 100 + rng.below(300)
    return [
        RaftFault(Kind.LOSE_DISK, Target.ANY, timeout, timeout, pick),
        RaftFault(Kind.STALLED_DISK, Target.LEADER, readmitted_ms - early_ms, 1200),
        RaftFault(
            Kind.STALLED_DISK, Target.ANY, early_ms + rng.below(1000), 4000 + 2 * timeout, pick
        ),
        RaftFault(
            (Kind.BOUNCE, Kind.LONG_BOUNCE)[rng.below(2)],
            Target.ANY,
            1500 + rng.below(2000),
            timeout,
            pick,
        ),
    ]


@fault_script(Kind.BOUNCE, leases=True)
def lease_forgotten_at_a_restart(rng: Rng, timeout: int) -> list[RaftFault]:
    """Restart a member that protects a leader's lease, and has lost its latest entries.

    So it votes for a candidate that cannot reach the leader, while the partitioned leader still
    serves reads.
    """
    tenth = max(1, timeout // 10)
    faults: list[RaftFault] = []
    for _ in range(1 + rng.below(4)):
        tenths = 3 + rng.below(7)
        faults += [
            RaftFault(Kind.CUT, Target.LEADER, 2 * timeout, 2 * timeout, 1),
            RaftFault(Kind.STALLED_DISK, Target.MOST_AHEAD, span_ms=tenths * tenth),
            RaftFault(Kind.ISOLATE, Target.LEADER, tenths * tenth - 1, 2 * timeout),
            RaftFault(Kind.BOUNCE, Target.MOST_AHEAD),
            RaftFault(Kind.BURST, Target.LEADER, (11 - tenths) * tenth),
        ]
        faults += 5 * [RaftFault(Kind.BURST, Target.LEADER, tenth)]
    return faults


@fault_script(Kind.LOSE_DISK)
def acknowledgements_of_a_lost_disk(rng: Rng, timeout: int) -> list[RaftFault]:
    """Deliver old acknowledgements of a learner after it has lost its disk and recovered.

    Two disks are slow until it is back, so that it had acknowledged entries that were not committed
    yet, and recovers without them. While it receives nothing, no newer reply corrects the leader.
    """
    half = timeout // 2
    slow = rng.below(3)
    stalled_ms = timeout * 3 // 2 + rng.below(half)
    faults = [
        RaftFault(Kind.CHANGE, after_ms=timeout),
        RaftFault(Kind.STALLED_DISK, Target.ANY, 2 * timeout, stalled_ms, slow),
        RaftFault(Kind.STALLED_DISK, Target.ANY, span_ms=stalled_ms, pick=slow + 1),
        RaftFault(Kind.BURST, Target.LEADER, pick=3),
        RaftFault(Kind.LOSE_DISK, Target.ANY, timeout, 1, _NEWEST),
    ]
    for count in range(2 + rng.below(3)):
        faults += [
            RaftFault(
                Kind.DEAF,
                Target.ANY,
                1 + rng.below(half) + (0 if count else half),
                half + 1,
                _NEWEST,
            ),
            RaftFault(
                Kind.REPLAY, Target.MOST_BEHIND, half, pick=_BACKWARDS + 1 + 2 * rng.below(3)
            ),
        ]
    return faults


@fault_script(Kind.LOSE_DISK)
def disk_lost_during_a_promotion(rng: Rng, timeout: int) -> list[RaftFault]:
    """Delete the disk of a learner after it has acknowledged its own promotion.

    The voters' disks are slow, so that the promotion waits. Messages to the leader are held and
    delivered in reverse: the learner's request for a read index, the commit, the first reply with
    its new disk.
    """
    lost_ms, written_ms = 50 + rng.below(150), 50 + rng.below(100)
    held_ms = 200 + rng.below(100)
    before_ms = timeout // 4 + rng.below(timeout // 2)
    stalled_ms = before_ms + held_ms - written_ms
    return [
        RaftFault(Kind.CHANGE, after_ms=timeout),
        *_stalled_voters(2 * timeout, stalled_ms),
        RaftFault(Kind.CHANGE, pick=1),
        RaftFault(Kind.BURST, pick=3),
        RaftFault(Kind.CLOG, Target.LEADER, before_ms, held_ms, 4),
        RaftFault(Kind.LOSE_DISK, Target.ANY, held_ms - lost_ms, 1, _NEWEST),
        *_stalled_voters(lost_ms, timeout),
    ]


def _stalled_voters(after_ms: int, span_ms: int) -> list[RaftFault]:
    """Return faults that slow down three disks, leaving some members unaffected."""
    return [
        RaftFault(Kind.STALLED_DISK, Target.ANY, 0 if count else after_ms, span_ms, pick)
        for count, pick in enumerate((0, 1, 18))
    ]


MEMBER_CHANGES: Final = (
    changes_of_members_and_leaders,
    promotion_that_a_learner_misses,
    leader_with_learners_only,
    recovery_lost_in_a_power_failure,
    acknowledgements_of_a_lost_disk,
    disk_lost_during_a_promotion,
    lease_forgotten_at_a_restart,
)
