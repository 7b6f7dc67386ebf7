"""The engine: hunts, sums and smallest schedules of any subject."""

from contextlib import nullcontext

import attrs
import pytest

from kactors.faults import At, Crash, FaultPlan, For, Pause
from kactors.search import Hunt, Subject, explore, items_of, milder, plainer, shrink_schedule
from kactors.testing.mutants import Mutant
from kactors.testing.mutants.grading import hunt_mutant


@attrs.frozen
class Schedule:
    """Numbers that are added up, and a seed."""

    numbers: tuple[int, ...]
    seed: int = 0


@attrs.frozen
class Broken:
    """A sum that is too large."""

    invariant: str


@attrs.frozen
class Outcome:
    """The sum, and what is wrong with it."""

    schedule: Schedule
    total: int
    kinds: dict[str, int]
    violation: Broken | None


@attrs.define
class Sums(Hunt[Outcome]):
    """What is summed up over all runs."""

    total: int = 0
    kinds: dict[str, int] = attrs.field(factory=dict)


class Adder(Subject[Schedule, Outcome]):
    """An addition that must stay below a limit."""

    parts = (items_of("numbers"),)
    simpler = (lambda schedule: [attrs.evolve(schedule, seed=0)],)

    def __init__(self) -> None:
        self.runs = 0

    def draw(self, seed: int, number: int) -> Schedule:
        """Return as many numbers as the place in the series says."""
        return Schedule(tuple(range(number + 1)), seed)

    def run(self, schedule: Schedule) -> Outcome:
        """Add up."""
        self.runs += 1
        total = sum(schedule.numbers)
        kind = "odd" if total % 2 else "even"
        return Outcome(schedule, total, {kind: 1}, Broken("below 10") if total >= 10 else None)


def test_shrinking_ends_when_it_stops_gaining() -> None:
    """Each smaller seed fails, too, but makes the schedule no easier to read."""

    class Tireless(Adder):
        simpler = (lambda schedule: [attrs.evolve(schedule, seed=max(0, schedule.seed - 1))],)

    class Impatient(Tireless):
        patience = 20

    tireless, impatient = Tireless(), Impatient()
    failure = Adder().run(Schedule((1, 2, 10), seed=500))

    assert shrink_schedule(tireless, failure)[0] == Schedule((10,))
    assert shrink_schedule(impatient, failure)[0].numbers == (10,)
    assert impatient.runs < 30
    assert tireless.runs > 500


def test_a_hunt_ends_with_the_first_failure_and_sums_up_all_runs() -> None:
    result = explore(Adder(), 7, range(100), Sums())

    assert result.found is not None
    assert result.found.schedule == Schedule((0, 1, 2, 3, 4), seed=7)
    assert (result.schedules, result.total) == (5, 0 + 1 + 3 + 6 + 10)
    assert result.kinds == {"even": 3, "odd": 2}


def test_parts_of_a_hunt_add_up_to_the_whole() -> None:
    whole, first, second = (
        explore(Adder(), 7, numbers, Sums()) for numbers in (range(5), range(2), range(2, 5))
    )

    first.merge(second)

    assert first == whole


def test_what_fails_becomes_small_and_fails_in_the_same_way() -> None:
    adder = Adder()
    seen: list[Schedule] = []

    smallest, outcome = shrink_schedule(
        adder, adder.run(Schedule((1, 7, 0, 2, 9, 5), seed=3)), progress=seen.append
    )

    assert smallest == outcome.schedule
    assert smallest.seed == 0
    assert sum(smallest.numbers) >= 10 > sum(smallest.numbers[1:])
    assert len(seen) == adder.runs - 1


def test_shrinking_ends_when_it_is_late() -> None:
    adder = Adder()

    shrink_schedule(adder, adder.run(Schedule(tuple(range(50)))), is_late=lambda: adder.runs >= 3)

    assert adder.runs == 3


def test_runs_are_limited_and_what_holds_cannot_shrink() -> None:
    adder = Adder()
    large = Schedule(tuple(range(50)))

    shrink_schedule(adder, adder.run(large), runs=3)

    assert adder.runs <= 4
    with pytest.raises(AssertionError, match="did not fail"):
        shrink_schedule(adder, adder.run(Schedule(())))


def test_planted_bugs_are_hunted_with_any_subject() -> None:
    none = Mutant(name="none", number=1, source="", invariant="", apply=nullcontext)

    first, last = hunt_mutant(none, Adder(), seed=7, budget_s=10.0, shrinks=True)

    assert first.found is not None
    assert (first.found.invariant, first.trials, first.shrunk) == ("below 10", 5, "")
    assert last.shrunk_faults is not None
    assert last.shrunk_faults <= 4


@attrs.frozen
class Settings:
    """Two settings, which go only together."""

    large: int = 0
    larger: int = 1

    def __attrs_post_init__(self) -> None:
        if self.larger <= self.large:
            raise ValueError(self)


@attrs.frozen
class Plan:
    """A schedule of settings and faults."""

    settings: Settings
    plan: FaultPlan


def test_usual_fields_of_schedules_need_no_code_to_become_smaller() -> None:
    """Faults are left out or last half as long, and settings get their defaults."""
    first, second = (Crash(name, start=At(1)) for name in ("a", "b"))
    crashes = FaultPlan((first, second))
    schedule = Plan(Settings(5, 9), crashes)
    items, with_only = items_of("plan")(schedule)
    pause = Plan(Settings(), FaultPlan((Pause("a", start=At(1), end=For(4)),)))

    assert with_only(tuple(items[:1])) == Plan(
        Settings(5, 9), FaultPlan((Crash("a", start=At(1)),))
    )
    assert list(plainer("settings")(schedule)) == [Plan(Settings(0, 9), crashes)]
    assert [schedule.plan.faults[0].end for schedule in milder("plan")(pause)] == [For(2)]
