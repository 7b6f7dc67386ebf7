"""Fault scripts in which messages arrive late, twice, or after a restart.

Each function draws a list of faults, given the election timeout in milliseconds. The arguments of a
`RaftFault` are its kind, its target, the time since the previous fault, its duration, and ``pick``.
That number selects the variant of a fault by its remainders, and the member for `Target.ANY`.
"""

from typing import Final

from kactors.testing.raft.adapters.protocol import Rng
from kactors.testing.raft.schedules.fault_scripts.fault_script import fault_script
from kactors.testing.raft.schedules.schedule import Kind, RaftFault, Target

#: The ``pick`` with which a clog holds the messages to a member, and a clock jumps by two election
#: timeouts.
_HOLD_INCOMING: Final = 1
#: A clog has three directions and a clock jump two lengths, so adding this to a ``pick`` changes
#: neither.
_SAME_VARIANT: Final = 6


@fault_script(Kind.CLOG)
def messages_of_a_former_leader(rng: Rng, timeout: int) -> list[RaftFault]:
    """Delay a leader's messages until there is a new leader."""
    return [
        RaftFault(
            Kind.CLOG, Target.LEADER, timeout // 2, timeout * (2 + rng.below(4)), rng.below(6)
        ),
        RaftFault(Kind.BURST, Target.LEADER, rng.below(timeout // 2 + 1), pick=rng.below(2)),
        RaftFault(
            Kind.ISOLATE, Target.LEADER, rng.below(timeout + 1), timeout * (1 + rng.below(4))
        ),
    ]


@fault_script(Kind.MUTE)
def late_votes(rng: Rng, timeout: int) -> list[RaftFault]:
    """Deliver the votes for one campaign during the candidate's next one."""
    # The faults share one pick, so that they strike the same member, the candidate. Which one that
    # is varies, as far as the size of the cluster allows, while the variants stay the same.
    pick = _HOLD_INCOMING + _SAME_VARIANT * rng.below(4)
    return [
        RaftFault(Kind.CLOG, Target.ANY, timeout, timeout, pick),
        RaftFault(Kind.CLOCK_JUMP, Target.ANY, pick=pick),
        RaftFault(Kind.MUTE, Target.ANY, rng.below(timeout // 4 + 1), 2 * timeout, pick),
        RaftFault(Kind.CLOCK_JUMP, Target.ANY, rng.below(timeout // 4 + 1), pick=pick),
        RaftFault(Kind.CLOCK_JUMP, Target.ANY, rng.below(timeout + 1), pick=pick + 2),
    ]


@fault_script(Kind.REPLAY)
def old_acknowledgements(rng: Rng, timeout: int) -> list[RaftFault]:
    """Deliver acknowledgements of a leader's first term when it leads again."""
    return [
        RaftFault(Kind.ISOLATE_PAIR, Target.LEADER, timeout, 2 * timeout, rng.below(4)),
        RaftFault(Kind.BURST, Target.LEADER, pick=1 + rng.below(2)),
        RaftFault(
            (Kind.CLOCK_JUMP, Kind.TRANSFER)[rng.below(2)],
            Target.OLD_LEADER,
            timeout * (3 + rng.below(2)),
            pick=1,
        ),
        RaftFault(
            Kind.ISOLATE, Target.LEADER, timeout // 10 + rng.below(timeout // 2 + 1), timeout
        ),
        RaftFault(Kind.BURST, Target.LEADER, pick=2),
        RaftFault(Kind.REPLAY, Target.LEADER, 1, pick=2 * rng.below(3)),
        RaftFault(Kind.REPLAY, Target.OLD_LEADER, timeout // 10, pick=2 * rng.below(3)),
    ]


@fault_script(Kind.CLOG)
def messages_of_an_earlier_start(rng: Rng, timeout: int) -> list[RaftFault]:
    """Deliver responses to a leader's messages after its restart and re-election.

    The responses are held until another member leads and the old leader gets requests for reads.
    """
    quarter = max(1, timeout // 4)
    tenth = max(1, timeout // 10)
    return [
        RaftFault((Kind.BOUNCE, Kind.REBOOT)[rng.below(2)], Target.LEADER, 4 * timeout, tenth),
        RaftFault(
            (Kind.TRANSFER, Kind.CLOCK_JUMP)[rng.below(2)],
            Target.OLD_LEADER,
            timeout * 3 // 2 + rng.below(timeout),
            pick=1,
        ),
        RaftFault(
            Kind.CLOG,
            Target.LEADER,
            quarter + rng.below(2 * quarter),
            3 * quarter + rng.below(timeout),
            1,
        ),
        RaftFault(Kind.REPLAY, Target.LEADER, pick=1 + 2 * rng.below(3)),
        RaftFault(Kind.MUTE, Target.LEADER, tenth + rng.below(quarter), 4 * timeout),
        RaftFault(Kind.CLOCK_JUMP, Target.MOST_BEHIND, rng.below(tenth + 1), pick=1),
        RaftFault(Kind.CLOCK_JUMP, Target.MOST_AHEAD, rng.below(tenth + 1), pick=1),
        RaftFault(Kind.BURST, Target.LEADER, quarter // 2 + rng.below(quarter)),
        RaftFault(Kind.BURST, Target.LEADER, quarter // 2),
    ]


@fault_script(Kind.CLOG, leases=True)
def late_confirmations_of_reads(rng: Rng, timeout: int) -> list[RaftFault]:
    """Deliver old acknowledgements to a disconnected leader while clients read.

    The followers' election timeouts begin when they send the confirmations, but the leader's lease
    when it requests them.
    """
    tenth = max(1, timeout // 10)
    faults: list[RaftFault] = []
    for _ in range(1 + rng.below(3)):
        faults += [
            RaftFault(Kind.CLOG, Target.LEADER, 2 * timeout, timeout - rng.below(2 * tenth), 1),
            RaftFault(Kind.ISOLATE, Target.LEADER, tenth + rng.below(tenth), 2 * timeout),
            RaftFault(Kind.BURST, Target.LEADER, timeout + rng.below(2 * tenth)),
        ]
        faults += 6 * [RaftFault(Kind.BURST, Target.LEADER, max(1, timeout // 16))]
    return faults


@fault_script(Kind.COMPACT)
def two_snapshots(rng: Rng, timeout: int) -> list[RaftFault]:
    """Deliver the end of one snapshot together with the beginning of the next.

    Messages to it are held. Old replies then make its leader send the snapshot again, which a newer
    one has replaced by then.
    """
    faults = [
        RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, timeout, timeout // 2),
        RaftFault(Kind.BURST, pick=1),
        RaftFault(Kind.COMPACT, after_ms=timeout // 2),
    ]
    for _ in range(3 + rng.below(4)):
        third_ms = 60 + 40 * rng.below(5)
        faults += [
            RaftFault(Kind.CLOG, Target.MOST_BEHIND, 1 + rng.below(50), 2 * third_ms + 150, 1),
            RaftFault(Kind.BURST, after_ms=third_ms),
            RaftFault(Kind.COMPACT, after_ms=third_ms),
        ]
        faults += [RaftFault(Kind.REPLAY, Target.MOST_BEHIND, 45, pick=pick) for pick in (1, 3, 5)]
    return faults


DELAYED_MESSAGES: Final = (
    messages_of_a_former_leader,
    late_votes,
    old_acknowledgements,
    messages_of_an_earlier_start,
    late_confirmations_of_reads,
    two_snapshots,
)
