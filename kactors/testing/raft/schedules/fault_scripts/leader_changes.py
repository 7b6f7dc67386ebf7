"""Fault scripts in which leaders are elected and lost."""

from typing import Final

from kactors.testing.raft.adapters.protocol import Rng
from kactors.testing.raft.schedules.fault_scripts.fault_script import fault_script
from kactors.testing.raft.schedules.schedule import Kind, RaftFault, Target


@fault_script(Kind.PROPOSE_AND_ISOLATE)
def figure_8(rng: Rng, timeout: int) -> list[RaftFault]:
    """Change leaders repeatedly, each with entries on few members (paper, Figure 8).

    Entries of the first leader reach one other member, those of the second none. Then the first
    leads again, replicates its old entries, and crashes again before it has replicated entries of
    its new term.
    """
    tenth = max(1, timeout // 10)
    pick = rng.below(4)
    return [
        RaftFault(
            Kind.ISOLATE_PAIR, Target.LEADER, timeout, timeout * 2 + rng.below(timeout), pick
        ),
        RaftFault(Kind.BURST, Target.LEADER, pick=rng.below(2)),
        RaftFault(
            Kind.PROPOSE_AND_ISOLATE,
            Target.LEADER,
            timeout * 3 // 2 + rng.below(timeout),
            timeout * (2 + rng.below(2)),
            rng.below(4),
        ),
        RaftFault(Kind.CLOCK_JUMP, Target.OLD_LEADER, tenth + rng.below(timeout), pick=1),
        RaftFault(
            (Kind.PROPOSE_AND_ISOLATE, Kind.ISOLATE, Kind.LONG_BOUNCE)[rng.below(3)],
            Target.LEADER,
            rng.below(4 * tenth),
            timeout * 3,
            rng.below(4),
        ),
    ]


@fault_script(Kind.PROPOSE_AND_ISOLATE)
def leaders_lost_in_a_row(rng: Rng, timeout: int) -> list[RaftFault]:
    """Stop several leaders in a row, each with an entry that no other member has."""
    return [
        RaftFault(
            (Kind.PROPOSE_AND_ISOLATE, Kind.ISOLATE_PAIR, Kind.LONG_BOUNCE)[rng.below(3)],
            Target.LEADER,
            timeout * (1 + rng.below(3)) + rng.below(timeout),
            timeout * (2 + rng.below(3)),
            rng.below(12),
        )
        for _ in range(2 + rng.below(4))
    ]


@fault_script(Kind.PROPOSE_AND_ISOLATE)
def return_of_a_former_leader(rng: Rng, timeout: int) -> list[RaftFault]:
    """Disconnect a leader with a long log, and reconnect it under a new leader."""
    return [
        RaftFault(
            Kind.PROPOSE_AND_ISOLATE, Target.LEADER, timeout, timeout * (3 + rng.below(3)), 3
        ),
        RaftFault(Kind.BURST, Target.OLD_LEADER, timeout // 4, pick=rng.below(3)),
        RaftFault(
            (Kind.ISOLATE, Kind.LONG_BOUNCE)[rng.below(2)],
            Target.LEADER,
            timeout * (1 + rng.below(3)),
            timeout * (1 + rng.below(3)),
            rng.below(4),
        ),
    ]


@fault_script(Kind.TRANSFER, leases=True)
def transfer_and_isolation(rng: Rng, timeout: int) -> list[RaftFault]:
    """Disconnect a leader during its transfer of leadership, while clients read.

    Either the request to campaign arrives at once, or it waits at a paused member until the leader
    has given up the transfer, or the new leader begins a term of which no other member learns.
    """
    faults: list[RaftFault] = []
    for _ in range(1 + rng.below(3)):
        heir = rng.below(12)
        way = rng.below(4)
        if way == 1:
            faults += [
                RaftFault(Kind.MUTE, Target.ANY, 2 * timeout, 2 * timeout, heir),
                RaftFault(Kind.TRANSFER, Target.ANY, pick=heir),
            ]
            continue
        late_ms = timeout + rng.below(timeout // 2 + 1) if way == 2 else 0
        if late_ms:
            faults += [
                RaftFault(Kind.PAUSE, Target.ANY, 2 * timeout, late_ms + 1, heir),
                RaftFault(Kind.TRANSFER, Target.ANY, pick=heir),
            ]
        else:
            faults.append(RaftFault(Kind.TRANSFER, Target.ANY, 2 * timeout, pick=heir))
        faults.append(RaftFault(Kind.ISOLATE, Target.LEADER, late_ms, 2 * timeout))
        faults += 7 * [RaftFault(Kind.BURST, Target.LEADER, max(1, timeout // 8))]
    return faults


LEADER_CHANGES: Final = (
    figure_8,
    leaders_lost_in_a_row,
    return_of_a_former_leader,
    transfer_and_isolation,
)
