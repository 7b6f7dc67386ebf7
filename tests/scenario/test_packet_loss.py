"""A run says when it treats lost packets differently from Linux."""

import pytest

from kactors.faults import At, Duplicate, FaultPlan, For, Loss, Reorder
from kactors.scenario.live.forms import live_scenario
from tests.scenario.shared_starts import branched
from tests.scenario.tiny import quick


def scenario_with(kind, probability):
    return quick(faults=FaultPlan((kind("m1", "n1", probability, start=At(1), end=For(2)),)))


@pytest.mark.slow
@pytest.mark.parametrize(("probability", "warns"), [(0.1, False), (0.2, True), (1, False)])
def test_a_simulated_run_warns_of_heavy_loss(probability, warns):
    limits = branched(scenario_with(Loss, probability)).coverage.limits
    assert ("real connections stall" in "".join(limits)) == warns


@pytest.mark.parametrize("kind", [Loss, Duplicate, Reorder])
def test_a_live_run_without_machines_says_that_faults_affect_whole_messages(kind):
    scenario, left_out = live_scenario(scenario_with(kind, 0.1), containers=False)
    assert len(scenario.plan) == 1
    assert left_out[0].startswith(f"the exact effect of {kind.__name__}(")
    assert "whole messages" in left_out[0]
