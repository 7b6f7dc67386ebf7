"""Generates schedules in which answers arrive after an election, for Rafts with their own timers.

The scripts of `fault_scripts.delayed_messages` make members campaign by rushing their ticks, and
repeat old messages. Neither works for a member that has its own timers and uses TCP. So these
schedules hold the answers back, and let a member campaign by keeping its leader's messages from it.

As in `schedules.storm`, every choice is a call of `Rng.below`, and 0 is the mildest.
"""

from typing import Final

import attrs

from kactors.testing.raft.adapters.protocol import Capability, Rng
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Kind, Moment, RaftFault, Schedule, Target
from kactors.testing.raft.schedules.storm import random_choice

#: The picks of a clog that hold the messages from its target, and those to it.
_OUTWARD, _INWARD = 0, 1
#: Ways to silence a member whose answers are held. A cut of their link keeps later messages from
#: following them at once, but may outlast the clog, so that TCP has to repeat them, too late.
_SILENCES: Final = (Kind.MUTE, Kind.ISOLATE)
#: Added to the pick of a cut: it only loses the messages from its target.
_ONE_WAY: Final = 8
#: Election timeouts that no script takes, for faults that last until they are healed.
UNTIL_HEALED: Final = 30
#: One of this many aimed storms is only about late answers.
_SHARE: Final = 3


def with_late_answers(
    rng: Rng, schedule: Schedule, capabilities: frozenset[Capability]
) -> Schedule:
    """Return the schedule, or sometimes one with other faults and with settings that suit them."""
    if rng.below(_SHARE) < _SHARE - 1:
        return schedule
    scripts = [_late_acknowledgements, _late_acknowledgements, _late_votes]
    if Capability.READS in capabilities:
        scripts += [_late_confirmations, _late_commit]
    script = random_choice(rng, scripts)
    knobs = Knobs(members=random_choice(rng, (3, 5, 5)), sync_ms=60, load_ms=0, in_order=True)
    if script in (_late_confirmations, _late_commit):
        # With slow syncs, a leader has committed by the time its election counts. Clients only
        # write by themselves, because an earlier read would use up the answers that are held.
        knobs = Knobs(latency_ms=40, load_ms=500, read_thirds=0, in_order=True)
    timeout_ms = knobs.election_ticks * knobs.tick_ms
    return attrs.evolve(
        schedule,
        knobs=knobs,
        faults=tuple(script(rng, knobs.members, timeout_ms)),
        warm_up_ms=timeout_ms,
        wind_down_ms=timeout_ms // 2,
    )


def _late_acknowledgements(rng: Rng, members: int, timeout: int) -> list[RaftFault]:
    """Hold a follower's answers until their leader has lost its office, and then leads again.

    By then the leader reaches one member too few for a quorum, so only the old answers can
    complete it. In a cluster of five, the entries that they acknowledge have been overwritten.
    """
    long, quarter = UNTIL_HEALED * timeout, timeout // 4
    if members == 3:
        return [
            RaftFault(Kind.BURST, pick=1, when=Moment.STEADY),
            *_held_acknowledgements(Target.MOST_BEHIND, timeout),
            RaftFault(Kind.ISOLATE, span_ms=2 * timeout),
            RaftFault(Kind.MUTE, after_ms=2 * timeout, span_ms=long, when=Moment.ELECTION),
            RaftFault(Kind.BURST),
            RaftFault(Kind.HEAL, after_ms=quarter),
        ]
    follower = rng.below(members - 1)
    reached = (follower + 1 + rng.below(members - 2)) % (members - 1)
    unreached = [_ONE_WAY + other for other in range(members - 1) if other != reached]
    silence = 2 * timeout + rng.below(timeout)
    return [
        RaftFault(Kind.ISOLATE_PAIR, span_ms=3 * timeout, pick=follower, when=Moment.STEADY),
        RaftFault(Kind.BURST, pick=1),
        *_held_acknowledgements(Target.MOST_AHEAD, timeout),
        RaftFault(Kind.BURST, after_ms=2 * timeout),
        RaftFault(Kind.BURST, Target.OLD_LEADER, when=Moment.TRUNCATION),
        # It campaigns first, and gets its votes before the others lose their patience.
        RaftFault(Kind.CLOG, Target.OLD_LEADER, 2 * quarter, silence, _INWARD),
        RaftFault(
            Kind.CUT, after_ms=timeout, span_ms=long, pick=unreached[0], when=Moment.ELECTION
        ),
        *(RaftFault(Kind.CUT, span_ms=long, pick=pick) for pick in unreached[1:]),
        RaftFault(Kind.BURST, pick=2),
        RaftFault(Kind.HEAL, after_ms=3 * quarter),
    ]


def _held_acknowledgements(follower: Target, timeout: int) -> list[RaftFault]:
    """Let a follower get entries, and then hold its answers and keep all news from it.

    A clog also holds the handshakes of TCP, so it begins once the entries have reached the kernel.
    Until then the follower is stopped, so that it cannot answer.
    """
    long, quarter = UNTIL_HEALED * timeout, timeout // 4
    return [
        RaftFault(Kind.STOP, Target.MOST_AHEAD, 2 * quarter, quarter + 1),
        RaftFault(Kind.BURST),
        RaftFault(Kind.CLOG, follower, quarter, long, _OUTWARD),
        RaftFault(Kind.DEAF, follower, span_ms=long),
    ]


def _late_votes(rng: Rng, _members: int, timeout: int) -> list[RaftFault]:
    """Hold the votes for a candidate until it campaigns in a term that another member has won."""
    long, quarter = UNTIL_HEALED * timeout, timeout // 4
    # Either at once, or when connections are open and the voters are writing to their disks.
    delay = random_choice(rng, (0, timeout // 100, timeout // 50))
    # It may have begun that campaign before the other member has won.
    next_campaign = random_choice(rng, (Moment.CAMPAIGN, Moment.CAMPAIGN, None))
    return [
        RaftFault(Kind.ISOLATE, span_ms=long, when=Moment.STEADY),
        RaftFault(Kind.HEAL, when=Moment.CAMPAIGN),
        RaftFault(Kind.CLOG, Target.INVOLVED, delay, long, _INWARD),
        RaftFault(random_choice(rng, _SILENCES), Target.INVOLVED, quarter, long),
        RaftFault(Kind.BURST, when=Moment.ELECTION),
        RaftFault(Kind.HEAL, when=next_campaign),
    ]


def _late_confirmations(rng: Rng, _members: int, timeout: int) -> list[RaftFault]:
    """Hold the answers to a leader until its successor has committed, and clients read from it."""
    long, quarter = UNTIL_HEALED * timeout, timeout // 4
    # A leader that is stopped sends nothing new, so the held answers are those to its last request.
    stop = [RaftFault(Kind.STOP, span_ms=4 * timeout)] if rng.below(2) else []
    is_second_term = rng.below(2) == 1
    faults = [
        RaftFault(Kind.BURST, when=Moment.STEADY),
        *(_reelection(timeout) if is_second_term else ()),
        RaftFault(Kind.CLOG, after_ms=quarter, span_ms=long, pick=_INWARD),
        # Its followers answer a read, or the repeated requests of its first term.
        RaftFault(Kind.REPLAY if is_second_term else Kind.READS, pick=int(is_second_term)),
        RaftFault(random_choice(rng, _SILENCES), after_ms=timeout // 20, span_ms=long),
        *stop,
        RaftFault(Kind.READS, after_ms=15 * quarter, pick=2),
    ]
    repetition = RaftFault(Kind.REPLAY, Target.OLD_LEADER, pick=2 * rng.below(3))
    if is_second_term:
        faults.append(repetition)
    return [*faults, RaftFault(Kind.HEAL, after_ms=quarter + timeout // 50)]


def _reelection(timeout: int) -> list[RaftFault]:
    """Restart a leader that alone has the latest entries, while one other member can vote."""
    return [
        *[RaftFault(Kind.READS, after_ms=timeout // 10, pick=2)] * 4,
        RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, span_ms=UNTIL_HEALED * timeout),
        RaftFault(Kind.PROPOSE_AND_ISOLATE, span_ms=timeout // 2),
        RaftFault(Kind.REBOOT, after_ms=timeout // 4),
        RaftFault(Kind.HEAL, after_ms=timeout, when=Moment.ELECTION),
    ]


def _late_commit(rng: Rng, _members: int, timeout: int) -> list[RaftFault]:
    """Keep the news of a commit from the followers, and read as soon as one of them leads."""
    return [
        RaftFault(Kind.BURST, pick=rng.below(2), when=Moment.STEADY),
        RaftFault(Kind.ISOLATE, span_ms=4 * timeout, when=Moment.COMMIT),
        RaftFault(Kind.DROP),
        # It then hears from its followers long before it can commit an entry of its own.
        RaftFault(Kind.STALLED_DISK, span_ms=timeout, when=Moment.ELECTION),
        RaftFault(Kind.READS, pick=2),
    ]
