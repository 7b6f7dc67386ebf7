"""The evidence that a store has failed over, by what its clients saw (see the manual on stores).

A member may pass requests on, so clients cannot always tell which one leads. The store therefore
has to do without the member that seemed to lead, and without each that was away on its own.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from kactors.evidence.verdict import Evidence
from kactors.faults import Bounce, Isolate, Partition, Pause, Reboot, Stop
from kactors.faults.fault import Fault
from kactors.faults.injector import FiredFault

#: No store is expected to fail over during a shorter fault.
_ABSENCE_MIN_NS: Final = 2 * 10**9
_LEADER: Final = "its leader"


class Acknowledgement(NamedTuple):
    """A write that a member has acknowledged, and the member that seemed to lead after it."""

    call_ns: int
    return_ns: int
    member: str
    leader: str


def _wanted(member: str) -> str:
    return f"the store should work without {member}"


def _observed(member: str) -> str:
    return f"the store has worked without {member}"


def failover_probes(
    spans: Sequence[FiredFault], writes: Sequence[Acknowledgement], end_ns: int
) -> Iterator[str]:
    """Yield the probes of a run for `failover_evidence`; its clients have stopped at ``end_ns``."""
    for span in spans:
        away = _taken_away(span.fault)
        began_ns, ended_ns = span.began_ns, min(span.ended_ns or end_ns, end_ns)
        others = [
            other.began_ns
            for other in spans
            if other is not span
            if other.began_ns < ended_ns and began_ns < (other.ended_ns or end_ns)
        ]
        # Faults that begin together strike a majority, which no store can do without.
        if away and ended_ns - began_ns >= _ABSENCE_MIN_NS and began_ns not in others:
            yield _wanted(_LEADER)
            if not others:
                yield from map(_wanted, away)
        meanwhile = (one for one in writes if began_ns < one.call_ns and one.return_ns < ended_ns)
        if any(write.member not in away for write in meanwhile):
            yield from map(_observed, away)
            leaders = [write.leader for write in writes if write.return_ns <= began_ns]
            if leaders and leaders[-1] in away:
                yield _observed(_LEADER)


def _taken_away(fault: Fault) -> tuple[str, ...]:
    """Return the members that a fault stops, or separates from the majority."""
    if isinstance(fault, Partition) and not fault.one_way:
        return min(fault.groups, key=len)
    return (fault.host,) if isinstance(fault, Bounce | Isolate | Pause | Reboot | Stop) else ()


def failover_evidence(members: Collection[str], probes: Mapping[str, int]) -> list[Evidence]:
    """Return the evidence of a hunt; none if there is one member, or no fault took one away."""
    wanted = [member for member in (*members, _LEADER) if _wanted(member) in probes]
    if len(members) < 2 or not wanted:
        return []
    missing = next((member for member in wanted if _observed(member) not in probes), "")
    lack = (
        "no failover was seen: the store never acknowledged a write while "
        f"{missing} was away. Let it fail over within 2 s, or make more runs"
    )
    return [Evidence("failover-observed", lack, not missing, can_be_waived=True)]
