"""Draws the hosts, times and parameters of fault patterns from one random stream."""

from collections.abc import Callable, Sequence

import attrs

from kactors.cluster.topology import Topology
from kactors.faults.fault import Fault
from kactors.faults.when import At, Until
from kactors.runtime.random import Random
from kactors.scenario.storms.fault_budget import FaultBudget

__all__ = ["Draw", "FaultPattern"]


@attrs.frozen
class Draw:
    """The random stream of a fault pattern, with the hosts that it may affect.

    Attributes:
        chance: the storm's stream.
        budget: permits the loss of masters.
        chaos_s: when chaos ends; faults may outlast it, and are then healed, or not.
        begin_s: after which faults begin.
    """

    chance: Random
    topology: Topology
    budget: FaultBudget
    chaos_s: float
    begin_s: float = 0.0

    def pick[T](self, items: Sequence[T]) -> T:
        """Return a random item."""
        return items[self.chance.below(len(items))]

    def start(self) -> float:
        """Return a random start time."""
        share = self.chance.random()
        return milliseconds(self.begin_s + share * (self.chaos_s - self.begin_s))

    def length(self) -> float:
        """Return a random duration, mostly short and sometimes very long.

        Source: FoundationDB's clogs have a tail of 10 exp(-10 u) seconds.
        """
        match self.chance.below(4):
            case 0:
                return milliseconds(0.05 + 10.0 * 10.0 ** (-4.0 * self.chance.random()))
            case 1 | 2:
                return milliseconds(1.0 + 9.0 * self.chance.random())
            case _:
                return milliseconds(10.0 + 40.0 * self.chance.random())

    def span(self) -> tuple[At, Until]:
        """Return a random start and end."""
        begin = self.start()
        return period(begin, begin + self.length())

    def span_of_chaos(self) -> tuple[At, Until]:
        """Return a random start and end, both within the chaos phase.

        This is for faults that other hosts cannot notice: if one never ended, components would rely
        on the faulty host for ever.
        """
        begin, end = self.span()
        return period(begin.seconds, min(end.seconds, self.chaos_s))

    def master(self) -> str:
        """Return a random master, often by a role such as ``@leader``."""
        return self.pick((*self.topology.master_names, "@leader"))

    def host(self) -> str:
        """Return a random master or node, with equal probability."""
        nodes = self.topology.node_names
        return self.pick(nodes) if nodes and self.chance.below(2) else self.named_master()

    def named_master(self) -> str:
        """Return the name of a random master."""
        return self.pick(self.topology.master_names)

    def probability(self) -> float:
        """Return a random probability, mostly small."""
        return self.pick((0.01, 0.05, 0.1, 0.3, 0.5))


FaultPattern = Callable[[Draw], tuple[Fault, ...]]
"""Draws faults; none if the cluster has no place for them."""


def period(begin_s: float, end_s: float) -> tuple[At, Until]:
    """Return a start and an end in milliseconds, which differ even at the very end of chaos."""
    begin = At(milliseconds(begin_s))
    return begin, Until(milliseconds(max(end_s, begin.seconds + 0.001)))


def milliseconds(seconds: float) -> float:
    """Return seconds, rounded to readable values."""
    return round(seconds, 3)
