"""The evidence that a store has failed over, by what its clients saw (see the manual on stores).

A member may pass requests on, so clients cannot always tell which one leads. If they cannot, the
store has to do without each member at some time.
"""

from collections.abc import Collection, Iterator, Sequence
from math import inf
from typing import Final, NamedTuple

from kactors.evidence.verdict import Evidence
from kactors.faults import Bounce, Isolate, Partition, Pause, Reboot, Stop
from kactors.faults.fault import Fault
from kactors.faults.injector import FiredFault
from kactors.testing.stores.schedule import possible_faults
from kactors.testing.stores.store import Store

#: The names of the faults that take a member away, and leave a majority.
_TAKING_AWAY: Final = frozenset({"bounce", "isolate", "partition", "pause", "reboot", "stop"})
#: Clients choose members at random, so only a leader acknowledges this many writes in a row.
_STREAK: Final = 16
_LEADER: Final = "@leader"


class Acknowledgement(NamedTuple):
    """A write that a member has acknowledged, and the leader by ``is_leader``, if there is one."""

    call_ns: int
    return_ns: int
    member: str
    leader: str | None


def done_without(spans: Sequence[FiredFault], writes: Sequence[Acknowledgement]) -> Iterator[str]:
    """Yield the members that were away during a write, and ``@leader`` if one of them had led."""
    for span in spans:
        away = _taken_away(span.fault)
        began_ns, ended_ns = span.began_ns, span.ended_ns or inf
        meanwhile = (one for one in writes if began_ns < one.call_ns and one.return_ns < ended_ns)
        if any(write.member not in away for write in meanwhile):
            yield from away
            if _leader_after([write for write in writes if write.return_ns <= began_ns]) in away:
                yield _LEADER


def _leader_after(writes: Sequence[Acknowledgement]) -> str:
    """Return the member that leads after these writes; empty if clients cannot tell."""
    if writes and writes[-1].leader:
        return writes[-1].leader
    members = {write.member for write in writes[-_STREAK:]}
    return members.pop() if len(writes) >= _STREAK and len(members) == 1 else ""


def _taken_away(fault: Fault) -> tuple[str, ...]:
    """Return the members that a fault stops, or separates from the majority."""
    if isinstance(fault, Partition) and not fault.one_way:
        return min(fault.groups, key=len)
    return (fault.host,) if isinstance(fault, Bounce | Isolate | Pause | Reboot | Stop) else ()


def failover_evidence(store: Store, absent: Collection[str]) -> list[Evidence]:
    """Return the evidence of a hunt, unless the store's members or faults allow no failover.

    Args:
        absent: what `done_without` has yielded in any run.
    """
    faults = (name for family in store.faults for name in possible_faults(store, family))
    if len(store.members) < 2 or _TAKING_AWAY.isdisjoint(faults):
        return []
    observed = _LEADER in absent or all(member in absent for member in store.members)
    lack = (
        "no failover was seen: no write was acknowledged while the leader was known to be away. "
        "Make more runs, let the store fail over within 2 s, or give its client is_leader()"
    )
    return [Evidence("failover-observed", lack, observed, can_be_waived=True)]
