"""Says which of two schedulers is better, if the difference survives shifted arrivals."""

from collections.abc import Iterator, Mapping, Sequence
from functools import reduce
from itertools import permutations
from math import isclose
from operator import getitem
from typing import Any, Final

import attrs

#: The figures by which schedulers are ranked, in all of which less is better. Each has the number
#: of jobs or pods that it covers, and the words for that, with a place for "fewer" or "no".
RANKED: Final = {
    "jobs.waiting_s.mean": ("jobs.waiting_s.count", "started {} jobs"),
    "jobs.bounded_slowdown.mean": ("jobs.finished", "finished {} jobs"),
    "makespan_s": ("pods.finished", "finished {} pods"),
    "jobs.never_started": ("jobs.arrived", "received {} jobs"),
}
#: The result of one replay, by the name of the scheduler.
_Results = Mapping[str, Mapping[str, Any]]


def _value(result: Mapping[str, Any], figure: str) -> Any:
    return reduce(getitem, figure.split("."), result)


def _splits_gangs(result: Mapping[str, Any]) -> bool:
    return any(note.id == "input-without-effect:gangs" for note in result["notes"])


@attrs.define
class Pair:
    """Two schedulers, compared by one figure. Other schedulers have no part in the verdict.

    Attributes:
        needed: the number of replays that must agree: the rounds, and those that are shifted.
        has_limit: whether the replays end at ``--until``.
        values: the figure of both in each replay so far.
    """

    figure: str
    names: tuple[str, str]
    needed: int
    has_limit: bool = False
    values: list[tuple[float, float]] = attrs.field(factory=list)
    _obstacles: list[str | None] = attrs.field(init=False, factory=list)
    _winners: set[str | None] = attrs.field(init=False, factory=set)

    def add(self, results: _Results) -> None:
        """Add the results of one replay."""
        first, second = (float(_value(results[name], self.figure)) for name in self.names)
        self.values.append((first, second))
        better = None if isclose(first, second) else self.names[1 if second < first else 0]
        self._obstacles.append(next(self._find_obstacles(results, better), None))
        self._winners.add(None if self.obstacle else better)

    def _find_obstacles(self, results: _Results, better: str | None) -> Iterator[str]:
        """Yield the reasons why the two did different work, so that the figure says nothing."""
        for name, other in permutations(self.names):
            if _splits_gangs(results[name]) and not _splits_gangs(results[other]):
                yield f"{name} scheduled gangs pod by pod"
            if results[name]["problems"]:
                yield f"{name} has invalid results"
        covered, words = RANKED[self.figure]
        if not any(_value(results[name], covered) for name in self.names):
            yield f"both {words.format('no')}"
        for name, other in permutations(self.names):
            if better == other:  # it is worse even with the advantage of less work
                continue
            pods = results[name]["pods"]
            if self.figure == "makespan_s" and self.has_limit and pods["running"] + pods["pending"]:
                yield "--until left pods unfinished"
            # A scheduler must not win or tie by never starting the jobs that would wait longest.
            if _value(results[name], covered) < _value(results[other], covered):
                yield f"{name} {words.format('fewer')}"

    @property
    def obstacle(self) -> str | None:
        """Why the figures of some replay cannot be compared; None if all can."""
        first = next(filter(None, self._obstacles), None)
        # The table shows only means, and no shifted replay, so it might seem to contradict this.
        return f"{first} in at least one replay" if len(set(self._obstacles)) > 1 else first

    @property
    def leader(self) -> str | None:
        """The one that was better in every replay so far; None if there is none."""
        return next(iter(self._winners)) if len(self._winners) == 1 else None

    @property
    def verdict(self) -> str:
        """``firm``, ``tie``, ``unranked``, or ``open`` while replays are missing."""
        if self.obstacle:
            return "unranked"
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
                "obstacle": pair.obstacle,
            }
            for pair in self.pairs
        ]
        return {"shifts": self.shifts, "shift_s": self.shift_s, "pairs": pairs}
