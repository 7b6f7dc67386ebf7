"""The outcome of a scenario needs a fault with an effect, unless it tests something else."""

from types import SimpleNamespace

import attrs
import pytest

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.verdict import Coverage
from kactors.scenario.runner.outcome import Outcome, Violation
from kactors.scenario.runner.timeline import FaultSpan


def blank(kind, /, **values):
    required = [field.name for field in attrs.fields(kind) if field.default is attrs.NOTHING]
    return kind(**dict.fromkeys(required, ()) | values)


def outcome_of(*, listed=2, is_random=False, steps=(), load=(), **effect):
    faults = [blank(FaultSpan), blank(FaultSpan, **effect)]
    return blank(
        Outcome,
        scenario=SimpleNamespace(name="shop", load=load),
        timeline=SimpleNamespace(steps=steps, faults=faults),
        coverage=Coverage(faults_listed=listed, faults_started=listed, random_faults=is_random),
    )


@pytest.mark.parametrize(
    ("facts", "verdict"),
    [
        ({}, "inconclusive"),
        ({"felt": True}, "held"),
        ({"stops_host": True}, "held"),
        ({"listed": 0}, "held"),
        ({"is_random": True}, "held"),
        ({"steps": ["drain"]}, "held"),
        ({"load": ["writers"]}, "held"),
    ],
)
def test_only_a_run_that_nothing_has_disturbed_is_inconclusive(facts, verdict):
    assert outcome_of(**facts).verdict == verdict


@pytest.mark.parametrize(
    ("accepted", "verdict", "new"),
    [
        ("goal-violated:shop:up", "violated", ["jobs"]),
        ("invariant-violated:shop:jobs:too-early", "violated", ["goal"]),
        ("*", "inconclusive", []),
    ],
)
def test_only_a_new_violation_outweighs_an_interrupt(accepted, verdict, new):
    violations = Violation("goal", "goal: up", "", 0), Violation("jobs", "jobs: too early", "", 0)
    outcome = attrs.evolve(
        outcome_of(), violations=violations, acceptance=Acceptance.of([accepted]), interrupted=True
    )

    assert (outcome.verdict, [one.by for one in outcome.new_violations]) == (verdict, new)
