"""Storms: everything occurs, nothing that is not offered, and zero is mild."""

from collections import Counter

import attrs
from hypothesis import HealthCheck, given, settings

from kactors.testing.raft import (
    AIMED,
    OURS,
    Capability,
    Kind,
    Knobs,
    Moment,
    Schedule,
    Target,
    aimed_storm,
    nth_schedule,
    storm,
)
from kactors.testing.raft.schedules.dice import Dice
from kactors.testing.raft.schedules.fault_scripts import FAULT_SCRIPTS
from kactors.testing.raft.schedules.strategies import raft_schedules


@attrs.frozen
class Mildest:
    """An `Rng` that always draws 0."""

    def below(self, bound: int) -> int:
        """Draw."""
        assert bound > 0
        return 0


def many(capabilities: frozenset[Capability]) -> list[Schedule]:
    """Return two hundred storms."""
    return [storm(Dice(5, number), capabilities) for number in range(200)]


def test_every_kind_and_target_occurs() -> None:
    """A series of storms leaves no kind of fault out."""
    faults = [
        fault for number in range(200) for fault in nth_schedule(5, number, scope=AIMED).faults
    ]

    assert {fault.kind for fault in faults} == set(Kind)
    assert {fault.target for fault in faults} == set(Target)
    assert {fault.when for fault in faults} == {None, *Moment}


def test_aimed_storms_ask_only_for_what_is_offered() -> None:
    kinds = {
        fault.kind
        for number in range(200)
        for fault in aimed_storm(Dice(5, number), frozenset()).faults
    }

    assert {Kind.STOP, Kind.BOUNCE_MAJORITY, Kind.CLOCK_BACK, Kind.DISK_ERROR} <= kinds
    assert not kinds & {Kind.CHANGE, Kind.ANY_CHANGE, Kind.TRANSFER, Kind.HINT, Kind.BATCH}


def test_lengths_are_drawn_first() -> None:
    """No faults, few and many are all common."""
    lengths = Counter(min(len(schedule.faults) // 5, 12) for schedule in many(OURS.capabilities))

    assert lengths[0] > 10
    assert lengths[1] > 20
    assert lengths[12] > 20


def test_what_is_not_offered_is_not_asked_for() -> None:
    """A Raft without extras is not asked to change members, hand over or compact."""
    for schedule in many(frozenset()):
        kinds = {fault.kind for fault in schedule.faults}

        assert not kinds & {Kind.LOSE_DISK, Kind.CHANGE, Kind.TRANSFER, Kind.COMPACT}
        assert not schedule.knobs.lease_reads
        assert not schedule.knobs.snapshot_every


def test_zero_is_the_mildest() -> None:
    """Draws of zeros give a healthy cluster of three without faults."""
    schedule = storm(Mildest(), OURS.capabilities)

    knobs = Knobs(members=3, append_entries=1, inflight=4)
    assert schedule == Schedule(knobs=knobs, warm_up_ms=3000, wind_down_ms=1000)


def test_fault_scripts_contain_the_kinds_that_they_name() -> None:
    for script in FAULT_SCRIPTS:
        steps = script.steps(Dice(1), 1000)

        assert script.kinds <= {fault.kind for fault in steps}, script.name
        assert all(fault.after_ms >= 0 and fault.span_ms >= 0 for fault in steps)


@settings(max_examples=20, deadline=None, database=None, suppress_health_check=list(HealthCheck))
@given(raft_schedules())
def test_hypothesis_draws_the_same_storms(schedule: Schedule) -> None:
    """The strategy makes schedules that can be run."""
    assert 1 <= schedule.knobs.members <= 7
    assert schedule.chaos_ms > 0 or schedule.faults
