"""Says which of two schedulers is better, if the difference survives shifted arrivals."""

from collections.abc import Mapping, Sequence
from math import isclose
from typing import Any, Final

import attrs

#: The figures by which schedulers are ranked; less is better in all of them.
RANKED: Final = (
    "jobs.waiting_s.mean",
    "jobs.bounded_slowdown.mean",
    "makespan_s",
    "jobs.never_started",
)


@attrs.define
class Pair:
    """Two schedulers, compared by one figure. Other schedulers have no part in the verdict.

    Attributes:
        needed: the number of replays that must agree: the rounds, and those that are shifted.
        values: the figure of both in each replay so far; None if no job has contributed to it.
    """

    figure: str
    names: tuple[str, str]
    needed: int
    values: list[tuple[float | None, float | None]] = attrs.field(factory=list)

    def add(self, figures: Mapping[str, Mapping[str, float]]) -> None:
        """Add the figures of one replay, by the names of the schedulers."""
        first, second = (figures[name].get(self.figure) for name in self.names)
        self.values.append((first, second))

    @property
    def leader(self) -> str | None:
        """The one that was better in every replay so far; None if there is none."""
        leaders = {
            None if a is None or b is None or isclose(a, b) else self.names[a > b]
            for a, b in self.values
        }
        return leaders.pop() if len(leaders) == 1 else None

    @property
    def verdict(self) -> str:
        """``firm``, ``tie``, or ``open`` while replays are missing."""
        if self.leader is None:
            return "tie"
        return "firm" if len(self.values) >= self.needed else "open"


@attrs.define
class Ranking:
    """The comparisons of all pairs of schedulers.

    Attributes:
        shifts: the number of replays with shifted arrivals that a firm difference has survived.
        shift_s: the longest delay of a job in these.
    """

    shifts: int
    shift_s: float
    pairs: Sequence[Pair]

    def as_json(self) -> dict[str, Any]:
        """Return the ranking as plain data."""
        pairs = [
            {
                "figure": pair.figure,
                "policies": pair.names,
                "values": pair.values,
                "verdict": pair.verdict,
                "better": pair.leader if pair.verdict == "firm" else None,
            }
            for pair in self.pairs
        ]
        return {"shifts": self.shifts, "shift_s": self.shift_s, "pairs": pairs}
