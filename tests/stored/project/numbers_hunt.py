"""A subject that fails for a schedule with a large number."""

import attrs

from kactors.runtime import stream
from kactors.testing import Subject, items_of


@attrs.frozen
class Schedule:
    numbers: tuple[int, ...]


@attrs.frozen
class Outcome:
    schedule: Schedule
    violation: str | None


class Numbers(Subject[Schedule, Outcome]):
    name = "numbers"
    parts = (items_of("numbers"),)

    def draw(self, seed, number):
        chance = stream(seed, "numbers", number)
        return Schedule(tuple(chance.below(100) for _ in range(5)))

    def run(self, schedule):
        is_large = max(schedule.numbers, default=0) > 50
        return Outcome(schedule, "a number is too large" if is_large else None)

    def signature(self, outcome):
        return outcome.violation
