"""Compares the real runs of a scenario with its simulated runs."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, product
from pathlib import Path
from statistics import median
from typing import Final

import attrs

from kactors.scenario import Scenario
from tools.real_cluster.milestones import Milestone, Run, actions_of
from tools.real_cluster.timeline import read

RECORDINGS: Final = Path(__file__).with_name("recordings")
SEEDS: Final = (0, 10, 20, 30, 40)
_TOLERANCE_S: Final = 2.0
_TOLERANCE_SHARE: Final = 0.1
_FAR_S: Final = 5.0
_FAR_FACTOR: Final = 2


def recorded_runs(name: str, folder: Path = RECORDINGS) -> list[Run]:
    """Return the real runs of a scenario."""
    return [Run(read(file)) for file in sorted(folder.glob(f"{name}.*.jsonl"))]


@attrs.frozen
class Interval:
    """The seconds from one event to another in each run; None where one of them did not happen."""

    event: str
    since: str
    real: tuple[float | None, ...]
    simulated: tuple[float | None, ...]

    @property
    def agrees(self) -> bool:
        """Whether the medians are close, or the real one is within the range of the seeds."""
        real, simulated = _known(self.real), _known(self.simulated)
        if not real or not simulated:
            return False
        middle = median(real)
        is_close = abs(middle - median(simulated)) <= _tolerance(middle)
        return is_close or min(simulated) <= middle <= max(simulated)

    @property
    def is_apart(self) -> bool:
        """Whether no seed comes close to the range of the real runs.

        Medians of a few runs often differ by chance, whereas this points to a mistake of the model.
        """
        real = _known(self.real)
        if not real or not _known(self.simulated):
            return not (None in self.real and None in self.simulated)
        return not any(
            min(real) - _tolerance(min(real)) <= value <= max(real) + _tolerance(max(real))
            for value in _known(self.simulated)
        )

    @property
    def is_far(self) -> bool:
        """Whether each real run differs from each seed by both five seconds and a factor of two."""
        return all(_are_far(*pair) for pair in product(self.real, self.simulated))

    @property
    def is_long(self) -> bool:
        """Whether one side's median exceeds the tolerance; otherwise the sides cannot differ."""
        sides = map(_known, (self.real, self.simulated))
        return any(not values or median(values) > _TOLERANCE_S for values in sides)

    def __str__(self) -> str:
        real, simulated = (
            " ".join("never" if value is None else f"{value:.1f}" for value in values)
            for values in (self.real, self.simulated)
        )
        since = self.since and f", after {self.since}"
        return f"{self.event}{since}: real {real}; simulated {simulated}"


def _tolerance(seconds: float) -> float:
    return max(_TOLERANCE_S, _TOLERANCE_SHARE * seconds)


def _are_far(one: float | None, other: float | None) -> bool:
    if one is None or other is None:
        return one != other
    low, high = sorted((one, other))
    return high - low >= _FAR_S and high >= _FAR_FACTOR * low


def _known(values: Iterable[float | None]) -> list[float]:
    return [value for value in values if value is not None]


def _in_most(groups: Sequence[Iterable[str]]) -> list[str]:
    """Return the items that are in more than half of some groups."""
    counts = Counter(item for group in groups for item in group)
    return [item for item, count in counts.items() if 2 * count > len(groups)]


@attrs.frozen
class Comparison:
    """The real and the simulated runs of one scenario."""

    scenario: Scenario
    real: Sequence[Run]
    simulated: Sequence[Run]

    @property
    def intervals(self) -> list[Interval]:
        """The intervals of each kind of change that happens in most runs of either side.

        Its first occurrence is measured from the latest earlier change of the same object or the
        latest action of the scenario, whichever is later in most runs. If it happens repeatedly,
        the last occurrence that all those runs have is measured from the latest action, so that
        errors which add up are noticed; of the side that has more. An outage also has a size.
        """
        deciding: dict[str, list[list[Milestone]]] = {}
        for runs in self._sides:
            for change in _in_most([run.milestones for run in runs]):
                series = [run.milestones[change] for run in runs if change in run.milestones]
                if min(map(len, series)) > min(map(len, deciding.get(change, [])), default=0):
                    deciding[change] = series
        intervals = [
            self._interval(change, index, series)
            for change, series in deciding.items()
            for index in sorted({0, min(map(len, series)) - 1})
        ]
        return intervals + [self._size(name) for name in dict.fromkeys(chain(*self.outages))]

    def single_runs(self, *, simulated: bool) -> Iterator[Interval]:
        """Yield the intervals of each real run beside each seed, or beside each other real run.

        Medians agree more often than single runs, so only these two measures can be compared.
        """
        for real, other in product(self.real, self.simulated if simulated else self.real):
            if other is not real:
                yield from Comparison(self.scenario, [real], [other]).intervals

    def _size(self, service: str) -> Interval:
        """Return the seconds of a total outage that would lose as many calls as each run has."""
        real, simulated = (
            tuple(
                self.scenario.chaos_s * len(run.lost[service]) / (run.sent[service] or 1)
                for run in runs
            )
            for runs in self._sides
        )
        return Interval(f"the size of the outage of {service}", "", real, simulated)

    @property
    def _sides(self) -> tuple[Sequence[Run], Sequence[Run]]:
        return self.real, self.simulated

    def _interval(self, change: str, index: int, series: Sequence[Sequence[Milestone]]) -> Interval:
        actions = actions_of(self.scenario)

        def origins(milestone: Milestone) -> Mapping[str, float]:
            return {**actions, **({} if index and not milestone.origin else milestone.earlier)}

        def latest_origin(milestone: Milestone) -> str:
            earlier = ((at, name) for name, at in origins(milestone).items() if at <= milestone.at)
            return milestone.origin or max(earlier)[1]

        since = Counter(latest_origin(run[index]) for run in series).most_common(1)[0][0]

        def seconds(run: Run) -> float | None:
            for milestone in run.milestones.get(change, [])[index : index + 1]:
                if since in origins(milestone):
                    return round(milestone.at - origins(milestone)[since], 2)
            return None

        event = f"{change} (number {index + 1})" if index else change
        return Interval(event, since, *(tuple(map(seconds, runs)) for runs in self._sides))

    @property
    def outages(self) -> tuple[list[str], list[str]]:
        """The Services that have an outage in most real runs, and in most simulated ones."""
        real, simulated = (_in_most([run.outages for run in runs]) for runs in self._sides)
        return real, simulated

    def wrong_outages(self) -> Iterator[str]:
        """Yield a sentence for each outage that only one side has."""
        real, simulated = self.outages
        yield from (f"the outage of {name} is missing" for name in real if name not in simulated)
        yield from (f"the outage of {name} is invented" for name in simulated if name not in real)

    def wrong_final_states(self) -> Iterator[str]:
        """Yield a sentence for each real end that no seed has, and if most seeds have none."""
        real, simulated = ([run.final_state for run in runs] for runs in self._sides)
        pairs = [(state, simulated[0]) for state in real if state not in simulated]
        unreal = [state for state in simulated if state not in real]
        if not pairs and 2 * len(unreal) > len(simulated):
            pairs.append((real[0], unreal[0]))
        for one, other in pairs:
            only_real, only_simulated = dict(one - other), dict(other - one)
            yield f"a real run ends with {only_real}, a simulated one with {only_simulated}"

    @property
    def missing_events(self) -> list[str]:
        """The reasons of Events that most real runs have, and no simulated one."""
        simulated = {reason for run in self.simulated for reason in run.reasons}
        return sorted({*_in_most([run.reasons for run in self.real])} - simulated)
