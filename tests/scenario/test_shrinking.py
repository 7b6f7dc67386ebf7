"""Shrinking: what a failure does not need is left out, and Ctrl-C keeps the smallest run."""

from collections.abc import Callable

import attrs
import pytest

from kactors.scenario import (
    Always,
    ApiClients,
    At,
    Bounce,
    Calls,
    Eventually,
    FaultPlan,
    For,
    NodesReady,
    Pause,
    Ready,
    Scale,
    Scenario,
    Served,
    Topology,
    deployment,
    service,
)
from kactors.scenario.campaigns.shrink import shrink
from kactors.scenario.runner.outcome import Outcome, Violation
from kactors.scenario.why.explanation import Cause, Explanation
from tests.scenario.report.outcomes import VIOLATION, made
from tests.scenario.tiny import tiny

FAULTS = FaultPlan(tuple(Pause("n1", start=At(at_s), end=For(1)) for at_s in range(8)))


def test_an_interrupted_search_keeps_the_smallest_run() -> None:
    """Each smaller one has been told at once, the original first."""
    told: list[tuple[int, int]] = []

    def attempt(scenario: Scenario, seed: int) -> Outcome:
        if told and told[-1][0] <= 4:
            raise KeyboardInterrupt
        failed = (VIOLATION,) if len(scenario.plan) else ()
        return attrs.evolve(made(), scenario=scenario, seed=seed, violations=failed)

    found = shrink(
        tiny(faults=FAULTS),
        1,
        attempt=attempt,
        on_smaller=lambda outcome, runs: told.append((len(outcome.scenario.plan), runs)),
    )

    assert found is not None
    assert not found.complete
    assert len(found.scenario.plan) == told[-1][0] == 4
    assert told[0] == (8, 1)


BOUNCE = Bounce("n2", start=At(1), end=For(1))
WHOLE = Scenario(
    name="whole",
    topology=Topology.of(3, 9),
    workload=(deployment("web", 2), deployment("api", 2), service("web"), service("shop")),
    faults=FaultPlan((BOUNCE, *FAULTS)),
    goals=(
        Always("nodes", NodesReady(1)),
        Always("web is ready", Ready("web")),
        Eventually("api is ready", Ready("api"), after=5),
    ),
    calls=(Calls("shop"), Calls("api")),
    api_clients=ApiClients(2),
)


def goal_fails_if(condition: str) -> Outcome:
    """Return the outcome of a run that violates the second goal, in some words."""
    violation = Violation("goal", "goal: web is ready", condition, 1.0)
    return attrs.evolve(made(), violations=(violation,) if condition else ())


def web_is_ready(scenario: Scenario, seed: int) -> Outcome:
    """Return what would come of a run: the goal needs its Deployment, and no fault at its node."""
    del seed
    names = {obj["metadata"]["name"] for obj in scenario.workload}
    missing = "0 of 2" if BOUNCE in scenario.plan.faults or "web" not in names else ""
    return attrs.evolve(goal_fails_if(missing), scenario=scenario)


def test_everything_that_the_failure_does_not_need_is_left_out() -> None:
    """The Deployment of the goal stays, though the goal fails without it as well."""
    found = shrink(WHOLE, 1, attempt=web_is_ready)

    assert found is not None
    small = found.scenario
    assert [obj["metadata"]["name"] for obj in small.workload] == ["web"]
    assert [goal.name for goal in small.goals] == ["web is ready"]
    assert (small.plan.faults, small.calls, small.api_clients.count) == ((BOUNCE,), (), 0)
    assert (small.topology.masters, small.topology.nodes) == (1, 2)


def test_what_only_the_code_of_a_goal_names_is_kept() -> None:
    """Without it the goal fails even without faults: another failure of the same name."""
    goals = (Always("web is ready", NodesReady(1)),)

    found = shrink(attrs.evolve(WHOLE, goals=goals), 1, attempt=web_is_ready)

    assert found is not None
    assert "web" in {obj["metadata"]["name"] for obj in found.scenario.workload}


STEPS = (Scale("api", replicas=3, at_s=1), Scale("web", replicas=3, at_s=2))


def test_the_step_and_the_time_that_a_goal_needs_are_kept() -> None:
    """Without either of them, the goal fails whatever the faults do."""

    def attempt(scenario: Scenario, seed: int) -> Outcome:
        del seed
        is_hopeless = STEPS[1] not in scenario.script or scenario.chaos_s < 100
        missing = "2 of 3" if BOUNCE in scenario.plan.faults or is_hopeless else ""
        return attrs.evolve(goal_fails_if(missing), scenario=scenario)

    found = shrink(attrs.evolve(WHOLE, script=STEPS), 1, attempt=attempt)

    assert found is not None
    assert (found.scenario.script, found.scenario.chaos_s) == (STEPS[1:], WHOLE.chaos_s)


@pytest.mark.parametrize(
    ("without_it", "is_kept"), [("all nodes are ready", True), ("2 of 3", False)]
)
def test_a_fault_that_a_goal_needs_is_kept(without_it: str, is_kept: bool) -> None:
    """Without the fault, or with a shorter one, the goal fails too; but maybe in other words."""
    needed = Bounce("n2", start=At(1), end=For(64))

    def attempt(scenario: Scenario, seed: int) -> Outcome:
        del seed
        missing = "2 of 3" if needed in scenario.plan.faults else without_it
        return attrs.evolve(goal_fails_if(missing), scenario=scenario)

    found = shrink(attrs.evolve(WHOLE, faults=FaultPlan((needed, *FAULTS))), 1, attempt=attempt)

    assert found is not None
    assert found.scenario.plan.faults == (needed,) * is_kept


def test_a_fault_is_kept_without_which_a_late_goal_is_never_met() -> None:
    def attempt(scenario: Scenario, seed: int) -> Outcome:
        del seed
        is_met = BOUNCE in scenario.plan.faults and all(g.within is None for g in scenario.goals)
        return attrs.evolve(goal_fails_if("" if is_met else "2 of 3"), scenario=scenario)

    goals = (Eventually("web is ready", Ready("web"), within=5),)
    found = shrink(attrs.evolve(WHOLE, goals=goals), 1, attempt=attempt)

    assert found is not None
    assert found.scenario.plan.faults == (BOUNCE,)


def kinds_after_shrinking(called: str, blocker_of: Callable[[set[str]], str]) -> list[str]:
    """Shrink a scenario whose goal always fails in the same words, whatever its blocker."""

    def attempt(scenario: Scenario, seed: int) -> Outcome:
        del seed
        blocker = Cause(None, blocker_of({obj["kind"] for obj in scenario.workload}), "field")
        why = Explanation(blockers=(blocker,))
        violation = Violation("goal", "goal: served", "not served", 1.0, explanation=why)
        violations = (violation,) if scenario.goals else ()
        return attrs.evolve(made(), scenario=scenario, violations=violations)

    others = [
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": "settings"}}
        for kind in ("ConfigMap", "Secret")
    ]
    whole = Scenario(
        name="unserved",
        topology=Topology.of(1, 1),
        workload=(service("web"), *others),
        calls=(Calls(called),),
        goals=(Always("served", Served(called)),),
    )
    found = shrink(whole, 1, attempt=attempt)
    assert found is not None
    return [obj["kind"] for obj in found.scenario.workload]


@pytest.mark.parametrize("called", ["web", "web.default", "web.default.svc.cluster.local"])
def test_a_service_is_kept_under_each_name_by_which_it_is_called(called: str) -> None:
    assert kinds_after_shrinking(called, lambda _: "it has no such port") == ["Service"]


def test_an_object_is_kept_without_which_the_same_words_have_another_cause() -> None:
    def blocker_of(kinds: set[str]) -> str:
        return "it has no such port" if "Secret" in kinds else "there is no Secret"

    assert kinds_after_shrinking("web", blocker_of) == ["Service", "Secret"]
