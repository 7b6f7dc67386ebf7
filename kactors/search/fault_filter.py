"""Restricts the schedules of any subject to some kinds of faults, by removing the others."""

from collections.abc import Collection, Iterator, Sequence
from copy import copy
from typing import Any, Final

from kactors.faults.fault import Fault
from kactors.faults.names import choose_faults, name_of
from kactors.search.subject import Subject

#: The number of schedules from which a subject's kinds of faults are learned.
_SAMPLE: Final = 200


def with_only_faults[SubjectT: Subject[Any, Any]](
    subject: SubjectT, names: Sequence[str]
) -> SubjectT:
    """Return a copy of a subject whose schedules have no other faults than those of the names.

    Raises:
        UnknownFault: the subject draws no fault of one of the names.
    """
    drawn = (_faults_in(subject, subject.draw(0, number)) for number in range(_SAMPLE))
    offered = sorted({name_of(type(fault)) for faults in drawn for fault in faults})
    chosen = choose_faults(names, offered, subject.name or "this subject")

    def draw(seed: int, number: int) -> Any:
        schedule = subject.draw(seed, number)
        for parts in subject.parts:
            items, rebuild = parts(schedule)
            schedule = rebuild(tuple(item for item in items if is_wanted(item, chosen)))
        return schedule

    narrowed = copy(subject)
    vars(narrowed)["draw"] = draw  # past __setattr__, because the subject may be frozen
    return narrowed


def is_wanted(item: object, names: Collection[str]) -> bool:
    """Return False for a fault that is not named; the restart after a crash belongs to it."""
    if not isinstance(item, Fault):
        return True
    name = name_of(type(item))
    return name in names or (name == "restart" and "crash" in names)


def _faults_in(subject: Subject[Any, Any], schedule: Any) -> Iterator[Fault]:
    for parts in subject.parts:
        yield from (item for item in parts(schedule)[0] if isinstance(item, Fault))
