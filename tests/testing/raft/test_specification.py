"""Runs that are compared with the TLA+ specification, step by step."""

from unittest.mock import Mock

import pytest

from kactors.checking.raft_specification import Deviation, Specification
from kactors.testing.mutants import Edit, edited
from kactors.testing.raft import Calm, Kind, Knobs, RaftFault, Schedule, Target, nth_schedule, run
from kactors.testing.raft.checks.specification import with_specification
from kactors.testing.raft.simulation.world import Conduct
from kactors.testing.raft.subject import Scope, hunt
from tests.testing.raft.serving_rafts import Node, adapter


@pytest.mark.slow
def test_the_core_follows_the_specification() -> None:
    found = hunt(0, range(3), scope=Scope(specification=True))

    assert found.found is None
    assert found.schedules == 3


@pytest.mark.objects(Conduct.SPECIFICATION)
def test_a_step_that_is_not_in_it_ends_the_run() -> None:
    """Where it is made: no other member has to be misled first."""
    wrong = Edit(
        "kactors.raft.replication", "is_committable", "return raft.log.term(index) == raft.term",
        "return True",
    )  # fmt: skip
    with edited(wrong)():
        found = hunt(0, range(60), scope=Scope(specification=True)).found

    assert found is not None
    assert found.violation is not None
    assert found.violation.invariant == Conduct.SPECIFICATION
    assert "Commit of member" in found.violation.text


@pytest.mark.slow
def test_a_refusal_that_leaves_before_its_term_is_durable_is_no_deviation():
    faults = (
        RaftFault(Kind.CLOCK_JUMP, Target.ANY, pick=21),
        RaftFault(Kind.PAUSE, Target.ANY, after_ms=8020, span_ms=2000, pick=2),
        RaftFault(Kind.STALLED_DISK, Target.ANY, after_ms=2000, span_ms=23),
        RaftFault(Kind.BURST),
        RaftFault(Kind.REBOOT, after_ms=11),
    )
    knobs = Knobs(members=4, pre_vote=False, check_quorum=False)
    times = {"warm_up_ms": 1000, "wind_down_ms": 0}
    schedule = Schedule(knobs=knobs, faults=faults, seed=1901683861, specification=True, **times)
    assert run(schedule).violation is None


def test_a_run_goes_on_without_comparison_after_an_accepted_deviation(monkeypatch):
    step = Mock(side_effect=Deviation(1, {"name": "Commit", "nid": 1}, "it is too early"))
    monkeypatch.setattr(Specification, "step", step)
    known = "raft-violation:run:specification:Commit"

    outcome = run(with_specification(Schedule(calm=Calm.NONE, accepted=[known])))

    assert [finding.id for finding in outcome.accepted_findings] == [known]
    assert (outcome.violation, step.call_count) == (None, 1)
    assert outcome.acknowledged


def test_a_term_from_the_reply_to_a_snapshot_is_no_deviation():
    assert run(nth_schedule(0, 806, scope=Scope(specification=True))).violation is None


def test_a_raft_that_reports_no_steps_is_said_not_to_be_compared():
    schedule = with_specification(Schedule(calm=Calm.NONE))

    assert not run(schedule).limits
    assert "no step was compared" in run(schedule, adapter(Node)).limits[0]
