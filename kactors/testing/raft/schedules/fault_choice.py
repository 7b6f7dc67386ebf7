"""Schedules with only some kinds of faults, as ``--fault`` selects them."""

from collections.abc import Mapping, Sequence
from typing import Final

import attrs

from kactors.faults.names import choose_faults
from kactors.testing.raft.adapters.protocol import Implementation
from kactors.testing.raft.adapters.traits import traits_of
from kactors.testing.raft.schedules.schedule import Calm, Kind, Schedule
from kactors.testing.raft.schedules.storm import offered_kinds

#: The steps of a schedule that are requests of clients and operators, or repairs. They stay.
OPERATIONS: Final = (
    Kind.CHANGE, Kind.ANY_CHANGE, Kind.TRANSFER, Kind.ANY_TRANSFER, Kind.COMPACT, Kind.BURST,
    Kind.READS, Kind.BATCH, Kind.HINT, Kind.HEAL,
)  # fmt: skip
#: Kinds that are variants of a fault, with its name.
_VARIANTS: Final = {
    Kind.LONG_BOUNCE: "bounce",
    Kind.BOUNCE_AT_STEP: "bounce",
    Kind.ISOLATE_PAIR: "isolate",
    Kind.PROPOSE_AND_ISOLATE: "isolate",
    Kind.REPLAY: "duplicate",
}
#: For each kind of fault, its name in `kactors.faults.names`.
NAMES: Final[Mapping[Kind, str]] = {
    kind: _VARIANTS.get(kind, kind.label) for kind in Kind if kind not in OPERATIONS
}


def kinds_named(names: Sequence[str], implementation: Implementation) -> tuple[Kind, ...]:
    """Return the kinds that names stand for; a variant can also be named by its own label.

    Raises:
        UnknownFault: the implementation cannot be given one of the faults.
    """
    kinds = offered_kinds(implementation.capabilities, traits_of(implementation))
    faults = [kind for kind in kinds if kind in NAMES]
    offered = dict.fromkeys((*(NAMES[kind] for kind in faults), *(kind.label for kind in faults)))
    chosen = choose_faults(names, offered, implementation.name)
    return tuple(kind for kind in faults if NAMES[kind] in chosen or kind.label in chosen)


def with_only_kinds(schedule: Schedule, kinds: Sequence[Kind]) -> Schedule:
    """Return a schedule in which every other fault is replaced by one of the kinds.

    Removing the others would leave most schedules empty. The replacements keep their times and
    targets, and so stay aimed at the same moments.
    """
    faults = tuple(
        fault
        if fault.kind in kinds or fault.kind in OPERATIONS
        else attrs.evolve(fault, kind=kinds[(schedule.seed + place) % len(kinds)])
        for place, fault in enumerate(schedule.faults)
    )
    knobs = schedule.knobs
    if Kind.LOSS not in kinds:
        knobs = attrs.evolve(knobs, loss=0, damps_storms=False)
    if Kind.DUPLICATE not in kinds:
        knobs = attrs.evolve(knobs, repeat=0, echo=0)
    # The other ways to end a run keep some members broken, by faults of their own.
    return attrs.evolve(schedule, faults=faults, knobs=knobs, calm=Calm.ALL)
