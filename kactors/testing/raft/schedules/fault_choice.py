"""Schedules with only some kinds of faults, as ``--fault`` selects them."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import attrs

from kactors.evidence.notice import Notice
from kactors.faults.injector import Counts
from kactors.faults.names import UnknownFault, choose_faults
from kactors.faults.vocabulary import VOCABULARY
from kactors.testing.raft.adapters.protocol import Implementation
from kactors.testing.raft.adapters.traits import traits_of
from kactors.testing.raft.schedules.schedule import Calm, Kind, Origin, Schedule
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


def kinds_named(
    names: Sequence[str], implementation: Implementation, sizes: Sequence[int] = ()
) -> tuple[Kind, ...]:
    """Return the kinds that names stand for; a variant can also be named by its own label.

    Args:
        sizes: the cluster sizes that are tested; empty for all.

    Raises:
        UnknownFault: one of the faults cannot be given to the implementation, or cannot affect it.
    """
    kinds = offered_kinds(implementation.capabilities, traits_of(implementation))
    faults = [kind for kind in kinds if kind in NAMES]
    offered = dict.fromkeys((*(NAMES[kind] for kind in faults), *(kind.label for kind in faults)))
    chosen = choose_faults(names, offered, implementation.name)
    for name in chosen:
        variants = [kind for kind in faults if name in {NAMES[kind], kind.label}]
        if not any(can_affect(kind, implementation) for kind in variants):
            reason = _without_effect(implementation)[variants[0]]
            raise UnknownFault(
                f"the fault {name} cannot affect {implementation.name}, because {reason}: "
                "leave it out of --fault"
            )
        known = VOCABULARY.get(NAMES[variants[0]])
        if sizes and known and max(sizes) < known.least_members:
            raise UnknownFault(
                f"the fault {name} needs {known.least_members} members: "
                "raise --members, or leave it out of --fault"
            )
    return tuple(kind for kind in faults if NAMES[kind] in chosen or kind.label in chosen)


def _without_effect(implementation: Implementation) -> Mapping[Kind, str]:
    """Return the kinds of faults that cannot affect an implementation, each with the reason."""
    return getattr(implementation, "without_effect", {})


def can_affect(kind: Kind, implementation: Implementation) -> bool:
    """Return whether a kind of fault can have an effect on an implementation at all."""
    return kind not in _without_effect(implementation)


def untested_named_kinds(named: Sequence[Kind], faults: Mapping[str, Counts]) -> Iterator[Notice]:
    """Yield a gap for each fault that the user has named, and that never had an effect.

    Args:
        faults: the counts of a hunt, by the value of their kind.
    """
    felt = {Kind(value) for value, counts in faults.items() if counts.felt}
    for kind in named:
        variants = {other for other, name in NAMES.items() if name == NAMES.get(kind)} | {kind}
        # A name stands for all its variants, among which the hunt chooses.
        if felt.isdisjoint(variants if variants <= {*named} else {kind}):
            text = (
                f"the fault {kind.label} never had an effect, so it was not tested: "
                "make more runs, or leave it out of the chosen faults"
            )
            yield Notice("fault-without-effect", text, fault=kind.label)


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
    return attrs.evolve(schedule, faults=faults, knobs=knobs, calm=Calm.ALL, origin=Origin.NAMED)
