"""Draws faults of chosen kinds, as Jepsen's combined nemesis does."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import combinations
from typing import Final

from kactors.faults import (
    At,
    ClockDrift,
    ClockJump,
    Delay,
    Duplicate,
    FaultPlan,
    For,
    Kill,
    Loss,
    Partition,
    Pause,
    Reorder,
)
from kactors.faults.fault import Fault
from kactors.faults.vocabulary import VOCABULARY, draw_named_fault
from kactors.runtime import Random, stream
from kactors.transport.latency import Exponential

Draw = Callable[[Random, Sequence[str], At, For], Sequence[Fault]]


def _partition(chance: Random, nodes: Sequence[str], start: At, end: For) -> list[Fault]:
    """Return a random partition: one isolated node, two halves, or overlapping majorities."""
    mixed = list(nodes)
    chance.shuffle(mixed)
    if len(mixed) < 2:
        return []
    shape = chance.below(3)
    if shape == 2 and len(mixed) >= 5:  # a ring in which each node reaches its neighbours
        reach = (len(mixed) + 2) // 4  # the least with which it reaches a majority
        return [
            Partition(((mixed[index],), (mixed[other],)), start=start, end=end)
            for index in range(len(mixed))
            for other in range(index)
            if min(index - other, len(mixed) - index + other) > reach
        ]
    size = 1 if shape == 0 else len(mixed) // 2
    return [Partition((tuple(mixed[:size]), tuple(mixed[size:])), start=start, end=end)]


def _draw_clock_fault(chance: Random, nodes: Sequence[str], start: At, end: For) -> list[Fault]:
    name = nodes[chance.below(len(nodes))]
    if chance.chance(0.5):
        return [ClockJump(name, chance.uniform(-60.0, 60.0) or 1.0, start=start)]
    return [ClockDrift(name, chance.randint(1, 400_000), start=start, end=end)]


#: Faults of one link, for its two ends and a period.
_PACKET_FAULTS: Final[Mapping[str, Callable[..., Fault]]] = {
    "loss": lambda *link, **period: Loss(link[0], link[1], 0.3, **period),
    "duplicate": lambda *link, **period: Duplicate(link[0], link[1], 0.3, spread=0.5, **period),
    "reorder": lambda *link, **period: Reorder(link[0], link[1], 0.3, spread=0.5, **period),
    "delay": lambda *link, **period: Delay(link[0], link[1], Exponential(0.2), **period),
}


def _packet(
    names: Sequence[str], chance: Random, nodes: Sequence[str], start: At, end: For
) -> list[Fault]:
    """Return one of the named faults of packets, for all links between nodes."""
    fault_of = _PACKET_FAULTS[names[chance.below(len(names))]]
    return [fault_of(*link, start=start, end=end) for link in combinations(nodes, 2)]


def _strike_nodes(
    kind: Callable[..., Fault], chance: Random, nodes: Sequence[str], start: At, end: For
) -> list[Fault]:
    """Return a fault for each of a random selection: one node, a minority, a majority or all."""
    mixed = list(nodes)
    chance.shuffle(mixed)
    size = (1, len(mixed) // 2 + 1, max(1, (len(mixed) - 1) // 2), len(mixed))[chance.below(4)]
    return [kind(node, start=start, end=end) for node in sorted(mixed[:size])]


def _draw_named(
    name: str, chance: Random, nodes: Sequence[str], start: At, end: For
) -> Sequence[Fault]:
    return draw_named_fault(name, chance, nodes, start.seconds, end.seconds, victim=nodes[-1])


FAULTS: Final[Mapping[str, Draw]] = {
    **{name: partial(_draw_named, name) for name in VOCABULARY},
    "partition": _partition,
    "pause": partial(_strike_nodes, Pause),
    **{name: partial(_packet, (name,)) for name in ("loss", "duplicate", "reorder")},
}
"""The faults by their names; partitions and pauses have the shapes that they have in Jepsen."""

NEMESES: Final[Mapping[str, Draw]] = {
    **FAULTS,
    "kill": partial(_strike_nodes, Kill),
    "clock": _draw_clock_fault,
    "packet": partial(_packet, tuple(_PACKET_FAULTS)),
}
"""The faults, and the further names that Maelstrom's ``--nemesis`` has."""


def least_nodes(kind: str) -> int:
    """Return the size of the smallest cluster in which one of `NEMESES` is possible."""
    if kind in VOCABULARY:
        return VOCABULARY[kind].least_members
    return 2 if kind in {*_PACKET_FAULTS, "packet"} else 1


def draw_faults(
    kinds: Sequence[str], nodes: Sequence[str], seed: int, seconds: float, interval: float
) -> FaultPlan:
    """Return random faults of some kinds; the arguments are those of `draw_strikes`."""
    strikes = draw_strikes(kinds, nodes, seed, seconds, interval)
    return FaultPlan(tuple(fault for _, faults in strikes for fault in faults))


def draw_strikes(
    kinds: Sequence[str], nodes: Sequence[str], seed: int, seconds: float, interval: float
) -> Iterator[tuple[str, Sequence[Fault]]]:
    """Yield the faults that belong together, such as the links of a partition, with their kind.

    Args:
        kinds: the names of the kinds in `NEMESES`.
        seed: the seed of the faults; each kind has its own random stream.
        seconds: the duration of the fault phase.
        interval: the mean duration of faults, and of the pauses between them.
    """
    for kind in kinds:
        chance = stream(seed, "nemesis", kind)
        # Even a short test gets each kind, early enough to have an effect.
        time = min(2 * interval, seconds / 2) * chance.random()
        while time < seconds:
            length = max(0.001, 2 * interval * chance.random())
            end = For(round(min(length, seconds - time + 0.001), 3))
            yield kind, NEMESES[kind](chance, nodes, At(round(time, 3)), end)
            time += length + 2 * interval * chance.random()
