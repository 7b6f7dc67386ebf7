"""Says which of two schedulers is better, if the difference survives shifted arrivals."""

from collections.abc import Mapping, Sequence
from math import isclose
from typing import Any, Final

import attrs

#: The figures by which schedulers are ranked, in all of which less is better, each with the number
#: of jobs or pods that it covers.
RANKED: Final = {
    "jobs.waiting_s.mean": "jobs.waiting_s.count",
    "jobs.bounded_slowdown.mean": "jobs.finished",
    "makespan_s": "pods.finished",
    "jobs.never_started": "jobs.arrived",
}


@attrs.define
class Pair:
    """Two schedulers, compared by one figure. Other schedulers have no part in the verdict.

    Attributes:
        needed: the number of replays that must agree: the rounds, and those that are shifted.
        values: the figure of both in each replay so far.
    """

    figure: str
    names: tuple[str, str]
    needed: int
    values: list[tuple[float, float]] = attrs.field(factory=list)
    _winners: set[str | None] = attrs.field(init=False, factory=set)

    def add(self, figures: Mapping[str, Mapping[str, float]]) -> None:
        """Add the figures of one replay, by the names of the schedulers."""
        first, second = (figures[name][self.figure] for name in self.names)
        self.values.append((first, second))
        better, worse = self.names if first < second else reversed(self.names)
        # A scheduler must not win by never starting the jobs that would wait longest.
        covered = RANKED[self.figure]
        is_fair = figures[better][covered] >= figures[worse][covered]
        self._winners.add(better if is_fair and not isclose(first, second) else None)

    @property
    def leader(self) -> str | None:
        """The one that was better in every replay so far; None if there is none."""
        return next(iter(self._winners)) if len(self._winners) == 1 else None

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
