"""Compares the steps of members with etcd/raft's TLA+ specification."""

from collections.abc import Callable
from typing import Any, Final

import attrs

from kactors.checking.raft_specification import Deviation, Specification
from kactors.checking.raft_violations import Violation
from kactors.raft.trace import TraceEvent, fields_of
from kactors.testing.raft.schedules.schedule import Kind, Schedule
from kactors.testing.raft.simulation.world import Broken, Conduct

#: The features that the specification lacks, or treats as atomic.
_UNKNOWN: Final = {
    Kind.CHANGE: "joint configurations",
    Kind.ANY_CHANGE: "joint configurations",
    Kind.BIT_ROT: "member that loses its disk",
    Kind.DISK_ERROR: "partly written disk",
    Kind.BOUNCE_MAJORITY: "partly written disk",
    Kind.LOSE_DISK: "member that loses its disk",
    Kind.BOUNCE_AT_STEP: "partly written disk",
    Kind.LONG_BOUNCE: "partly written disk",
    Kind.TORN_WRITE: "partly written disk",
}


def compared(
    specification: Specification,
    also: Callable[[Any], None] | None,
    excuses: Callable[[Violation], bool],
) -> Callable[[TraceEvent], None]:
    """Return an observer that ends a run at the first deviation.

    Args:
        also: another observer, which is called first.
        excuses: returns whether a deviation is accepted; the run then goes on without comparison.
    """
    has_deviated = False

    def check_event(event: TraceEvent) -> None:
        nonlocal has_deviated
        if also is not None:
            also(event)
        if has_deviated:
            return
        try:
            specification.step(fields_of(event))
        except Deviation as deviation:
            text, step = str(deviation), deviation.event["name"]
            violation = Violation.of(Conduct.SPECIFICATION, text, event.member, step=step)
            if not excuses(violation):
                raise Broken(violation) from deviation
            has_deviated = True

    return check_event


def with_specification(schedule: Schedule) -> Schedule:
    """Return the schedule without features that the specification lacks."""
    return attrs.evolve(
        schedule,
        knobs=attrs.evolve(schedule.knobs, pre_vote=False, check_quorum=False, lease_reads=False),
        faults=tuple(fault for fault in schedule.faults if fault.kind not in _UNKNOWN),
        specification=True,
    )


def unknown_to_the_specification(schedule: Schedule) -> list[str]:
    """Return the features of ``schedule`` that ``Traceetcdraft.tla`` does not cover."""
    kinds = {fault.kind for fault in schedule.faults}
    features = ["pre-vote"] if schedule.knobs.pre_vote else []
    features += ["check-quorum"] if schedule.knobs.check_quorum else []
    features += (why for kind, why in _UNKNOWN.items() if kind in kinds)
    return list(dict.fromkeys(features))
