"""Generates short schedules about changes of the leader, for Rafts with their own timers.

The messages and the disks of such a Raft are not read, so a mistake shows only by its damage. That
often needs several leaders in a row, each lost within a round trip of its election or its commit.

As in `schedules.storm`, every choice is a call of `Rng.below`, and 0 is the mildest.
"""

from typing import Final

import attrs

from kactors.testing.raft.adapters.protocol import Rng
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.late_answers import UNTIL_HEALED
from kactors.testing.raft.schedules.schedule import Calm, Kind, Moment, RaftFault, Schedule, Target
from kactors.testing.raft.schedules.storm import random_choice

#: The pick of a clog that holds the messages from and to its target.
_BOTH_WAYS: Final = 2


def with_succession(rng: Rng, schedule: Schedule) -> Schedule:
    """Return the schedule with other faults, and with settings that suit them."""
    knobs = Knobs(
        members=random_choice(rng, (3, 3, 3, 5)),
        # An election counts after the winner's sync, when its first messages are still under way.
        latency_ms=40,
        load_ms=0,
        repeat=random_choice(rng, (0, 0, 300)),
    )
    timeout_ms = knobs.election_ticks * knobs.tick_ms
    script = random_choice(rng, (_lost_leaders, _lost_leaders, _stalled_disks, _rivals))
    return attrs.evolve(
        schedule,
        knobs=knobs,
        faults=tuple(script(rng, knobs.members, timeout_ms)),
        calm=random_choice(rng, (Calm.ALL, Calm.MAJORITY, Calm.MAJORITY, Calm.QUIET)),
        warm_up_ms=timeout_ms,
        wind_down_ms=random_choice(rng, (0, timeout_ms // 2)),
    )


def _lost_leaders(rng: Rng, members: int, timeout: int) -> list[RaftFault]:
    """Isolate one leader after the other with entries of its own, and let the previous one back."""
    long = UNTIL_HEALED * timeout
    faults: list[RaftFault] = []
    moment = Moment.STEADY
    for _ in range(2 + rng.below(3)):
        isolation = random_choice(rng, (Kind.ISOLATE, Kind.ISOLATE_PAIR)[: members // 2])
        faults += [
            RaftFault(Kind.DROP, when=moment),
            RaftFault(Kind.HEAL),
            RaftFault(isolation, span_ms=long, pick=rng.below(members - 1)),
        ]
        writes = RaftFault(Kind.BURST, pick=rng.below(2))
        if rng.below(3):
            faults.append(writes)
        moment = random_choice(rng, (Moment.ELECTION, Moment.COMMIT))
    last = random_choice(rng, (Kind.BURST, Kind.BURST, Kind.BOUNCE_ALL))
    return [*faults, RaftFault(last, when=Moment.ELECTION)]


def _stalled_disks(rng: Rng, members: int, timeout: int) -> list[RaftFault]:
    """Stall a disk of a bare quorum during a commit or an election, and then cut the power."""
    long = UNTIL_HEALED * timeout
    faults = [RaftFault(Kind.BURST, when=Moment.STEADY), RaftFault(Kind.HEAL, when=Moment.STEADY)]
    is_election = rng.below(2) == 1
    minority = [RaftFault(Kind.LONG_BOUNCE, Target.MOST_BEHIND, span_ms=long)] * (
        (members - 1) // 2
    )
    if is_election:  # the leader is among those that are down
        minority[-1] = RaftFault(Kind.LONG_BOUNCE, span_ms=long)
    target = Target.MOST_AHEAD if is_election or rng.below(2) else Target.LEADER
    when = Moment.CAMPAIGN if is_election else None
    return [
        *faults,
        *minority,
        RaftFault(Kind.STALLED_DISK, target, span_ms=timeout // 5, when=when),
        RaftFault(Kind.BURST),
        RaftFault(Kind.BOUNCE_ALL, after_ms=timeout // 6),
        # The members show what they have kept before those that were down can replace it.
        RaftFault(Kind.HEAL, after_ms=timeout if is_election else 2 * timeout),
    ]


def _rivals(rng: Rng, members: int, timeout: int) -> list[RaftFault]:
    """Hold all messages until several members campaign, and then perhaps divide the voters."""
    long = UNTIL_HEALED * timeout
    targets = (Target.LEADER, Target.MOST_BEHIND, *[Target.ANY] * (members if members > 3 else 0))
    faults = [RaftFault(Kind.BURST, when=Moment.STEADY)]
    faults += (
        RaftFault(Kind.CLOG, target, span_ms=long, pick=_BOTH_WAYS + 3 * place)
        for place, target in enumerate(targets)
    )
    # A candidate refuses these writes, so they only serve to wait for its campaign.
    faults += [RaftFault(Kind.BURST, Target.INVOLVED, when=Moment.CAMPAIGN)] * (1 + rng.below(2))
    division = random_choice(rng, (Kind.HEAL, Kind.PARTITION, Kind.BRIDGE))
    return [
        *faults,
        RaftFault(Kind.HEAL, when=Moment.CAMPAIGN),
        RaftFault(division, span_ms=long, pick=rng.below(24)),
        RaftFault(Kind.BURST, after_ms=2 * timeout),
    ]
