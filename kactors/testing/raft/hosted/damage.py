"""Aims schedules at a broken promise, to show that it leads to two leaders or to a lost entry."""

from textwrap import indent
from typing import Final

import attrs

from kactors.checking.raft_violations import Invariant
from kactors.testing.raft.hosted.promises import Durability
from kactors.testing.raft.run import RaftOutcome, run
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Calm, Kind, Moment, RaftFault, Schedule, Target
lazy from kactors.testing.raft.hosted.implementation import HostedRaft

#: The schedules that are tried; in about every second, the right member campaigns first.
_TRIES: Final = 12
#: Longer than any of these schedules.
_FOREVER_MS: Final = 20_000
#: What a lost promise is, or leads to, before it does any damage.
_HARMLESS: Final = ("raft-violation:durability:*", "raft-violation:safety:vote-once")
_DAMAGE: Final = (
    Invariant.ELECTION_SAFETY,
    Invariant.LEADER_COMPLETENESS,
    Invariant.STATE_MACHINE_SAFETY,
    Invariant.LOG_MATCHING,
)


def forgetful_election(members: int, seed: int, term_ms: int = 0) -> Schedule:
    """Return a schedule in which the next leader depends on what a bare majority remembers.

    That majority elects the first leader while the others are down. Then all lose power and start
    again, and that leader is isolated.

    Args:
        term_ms: the time for which the first leader commits entries.
    """
    down = [RaftFault(Kind.LONG_BOUNCE, Target.ANY, span_ms=_FOREVER_MS)] * ((members - 1) // 2)
    if term_ms:
        # Some fault has to wait for the election, so that the time counts from there.
        first_term = [
            RaftFault(Kind.BURST, when=Moment.ELECTION),
            RaftFault(Kind.HEAL, after_ms=term_ms),
        ]
    else:
        first_term = [RaftFault(Kind.HEAL, when=Moment.ELECTION)]
    faults = (
        *down,
        *first_term,
        RaftFault(Kind.ISOLATE, span_ms=_FOREVER_MS),
        RaftFault(Kind.DROP),
        RaftFault(Kind.BOUNCE_ALL),
    )
    knobs = Knobs(members=members, load_ms=Knobs().load_ms if term_ms else 0)
    return Schedule(knobs, faults, Calm.NONE, warm_up_ms=0, wind_down_ms=3000, seed=seed)


def consequence(raft: "HostedRaft", outcome: RaftOutcome) -> str:
    """Return a paragraph about the damage that a broken promise does; empty for other failures."""
    if outcome.violation is None or outcome.violation.invariant not in tuple(Durability):
        return ""
    term_ms = 1500 if outcome.violation.invariant == Durability.ENTRY else 0
    for seed in range(1, _TRIES + 1):
        aimed = forgetful_election(max(3, outcome.schedule.knobs.members), seed, term_ms)
        accepted = (*outcome.schedule.accepted, *_HARMLESS)
        aimed = attrs.evolve(raft.fit(aimed), accepted=accepted)
        result = run(aimed, raft)
        # Without a broken promise in that run, the damage would be that of another mistake.
        if (
            (violation := result.violation)
            and violation.invariant in _DAMAGE
            and any(one.fields.get("group") == Durability.group for one in result.accepted_findings)
        ):
            return (
                f"A schedule that is aimed at this shows the damage: {violation.text}\n"
                f"{indent(str(aimed), '    ')}"
            )
    return (
        f"None of {_TRIES} schedules that were aimed at this has shown two leaders or a lost "
        "entry. If the member remembers it elsewhere, name that attribute in the dictionary "
        "STATE of the file that defines start()."
    )
