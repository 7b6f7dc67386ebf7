"""Hunts bugs in the replicated counter with random faults: ``kactors hunt counter_hunt.py``.

The guide is `protocols.md`.
"""

import attrs
from replicated_counter import REPLICAS, Report, simulate

from kactors.faults import At, Bounce, Fault, FaultPlan, For, Isolate, Loss
from kactors.runtime import Random, stream
from kactors.testing import Subject, items_of, milder


@attrs.frozen
class Schedule:
    """All that decides a run."""

    seed: int
    plan: FaultPlan


@attrs.frozen
class Outcome:
    """What has come of a run."""

    schedule: Schedule
    report: Report

    @property
    def violation(self) -> str | None:
        """The first problem, None if there is none."""
        return next(iter(self.report.problems), None)


def _draw_fault(chance: Random) -> Fault:
    replica, when = chance.choice(REPLICAS), {"start": At(chance.below(6)), "end": For(2)}
    kinds = (Isolate(replica, **when), Bounce(replica, **when), Loss("*", "*", 0.3, **when))
    return chance.choice(kinds)


class CounterSubject(Subject[Schedule, Outcome]):
    """The counter, its faults, and the promise that each increment counts once."""

    name = "the counter"
    parts = (items_of("plan"),)
    simpler = (milder("plan"),)

    def draw(self, seed: int, number: int) -> Schedule:
        """Return a seed of its own and a few faults."""
        chance = stream(seed, "counter", number)
        faults = tuple(_draw_fault(chance) for _ in range(1 + chance.below(8)))
        return Schedule(chance.below(1 << 32), FaultPlan(faults))

    def run(self, schedule: Schedule) -> Outcome:
        """Run the replicas and the visitor."""
        report, _ = simulate(schedule.seed, plan=schedule.plan, increments=60)
        return Outcome(schedule, report)

    def signature(self, outcome: Outcome) -> str | None:
        """Numbers may change while faults are left out: any wrong count is the same failure."""
        return "wrong count" if outcome.violation else None
