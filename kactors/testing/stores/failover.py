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
from kactors.testing.stores.schedule import Measurements, possible_faults
from kactors.testing.stores.store import Store

#: The names of the faults that take a member away, and leave a majority. The first one that a
#: store has to survive measures its failover; a partition comes last, since clients cross it.
_TAKING_AWAY: Final = ("isolate", "pause", "stop", "bounce", "reboot", "partition")
#: Clients choose members at random, so only a leader acknowledges this many writes in a row.
_STREAK: Final = 16
_LEADER: Final = "@leader"
#: The longest time for which kactors waits for a store to start, or to fail over.
PATIENCE_S: Final = 120.0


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


def fault_of_failover(store: Store) -> str | None:
    """Return the name of a fault that takes a member away; None if the store has no such."""
    faults = [name for family in store.faults for name in possible_faults(store, family)]
    names = (name for name in _TAKING_AWAY if name in faults and len(store.members) > 1)
    return next(names, None)


def failover_evidence(
    store: Store, absent: Collection[str], measurements: Measurements
) -> list[Evidence]:
    """Return the evidence of a hunt, unless the store's members or faults allow no failover.

    Args:
        absent: what `done_without` has yielded in any run.
    """
    if fault_of_failover(store) is None:
        return []
    observed = _LEADER in absent or all(member in absent for member in store.members)
    remedy = (
        "Make more runs or longer ones, and give its client is_leader() if it has none. The "
        "settings are --runs, and `duration` of the Store"
    )
    # A client may follow a redirection to the member that is cut off, so both have to agree.
    if measurements.failover_s is None:
        observed = False
        remedy = (
            f"Before the hunt, it took no write for {PATIENCE_S:g} s after it had lost a member. "
            "Shorten its timeouts, or accept this if it is not meant to fail over"
        )
    lack = (
        "no failover was seen: no write was acknowledged while the leader was known to be away. "
        f"{remedy}"
    )
    return [Evidence("failover-observed", lack, observed, can_be_waived=True)]
