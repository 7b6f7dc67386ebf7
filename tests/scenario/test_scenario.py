"""A scenario is a value that contradicts nobody, least of all itself."""

from typing import Any

import pytest

import kactors.scenario
from kactors.scenario import (
    Always,
    At,
    Bounce,
    Calls,
    Crash,
    Eventually,
    FaultPlan,
    Isolate,
    Not,
    Ready,
    Scale,
    Scenario,
    Storm,
    Topology,
)
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.live.forms import live_scenario
from tests.scenario.tiny import quick, tiny


@pytest.mark.parametrize(
    "scenario",
    [
        tiny(),
        tiny(faults=Storm(("bounce", "cut"), most=3, knobs=False)),
        tiny(script=(Scale("web", replicas=3, at_s=1),), budget="beyond", core="random"),
        tiny(goals=(Always("down", Not(Ready("web", 9)), after=1, until=2),)),
        tiny(topology=Topology.of(3, 4, knobs={"etcd.tick_seconds": 0.05}, cloud=True)),
    ],
)
def test_its_repr_is_its_source(scenario: Scenario) -> None:
    assert eval(repr(scenario), vars(kactors.scenario)) == scenario


@pytest.mark.parametrize(
    ("fields", "problem", "literal"),
    [
        ({"faults": FaultPlan((Crash("n9", start=At(1)),))}, "'n9'.*did you mean", "n9"),
        ({"faults": FaultPlan((Crash("@boss", start=At(1)),))}, "no host has that role", "@boss"),
        (
            {"faults": FaultPlan((Isolate("n1", start=At(1), forever=True),))},
            "never ends.*budget='beyond'",
            "forever",
        ),
        ({"budget": "huge"}, "one of 'recoverable', 'beyond'", "huge"),
        ({"core": "mine"}, "one of 'everything', 'random'", "mine"),
        ({"chaos_s": 0}, "a positive number of seconds", ""),
        ({"script": (Scale("web", replicas=3, at_s=9),)}, "after chaos has ended", ""),
        ({"goals": (Eventually("a", Ready("x")),) * 2}, "two goals are named 'a'", "a"),
        ({"goals": (Ready("x"),)}, "goals has Ready", ""),
        ({"script": ("kubectl",)}, "script has 'kubectl'", ""),
        ({"workload": ("web",)}, "workload has 'web'", ""),
        ({"faults": ()}, "give a FaultPlan or a Storm", ""),
    ],
)
def test_what_cannot_be_is_refused(fields: dict[str, Any], problem: str, literal: str) -> None:
    with pytest.raises(InvalidScenario, match=problem) as refused:
        tiny(**fields)
    assert refused.value.literal == literal


def test_beyond_the_budget_a_fault_may_last_for_ever() -> None:
    """Liveness is not judged then."""
    fault = Isolate("n1", start=At(1), forever=True)
    assert tiny(faults=FaultPlan((fault,)), budget="beyond").plan.faults == (fault,)


@pytest.mark.slow
def test_only_a_storm_is_drawn() -> None:
    """A plan stays what it is; a storm becomes a plan and knobs, the same for the same seed."""
    assert tiny().drawn(3) is not None
    assert tiny().drawn(3) == tiny()
    stormy = tiny(topology=Topology.of(3, 3), faults=Storm(("bounce",)))
    drawn = [stormy.drawn(seed) for seed in range(20)]
    assert drawn == [stormy.drawn(seed) for seed in range(20)]
    assert all(isinstance(fault, Bounce) for scenario in drawn for fault in scenario.plan)
    assert len({repr(scenario) for scenario in drawn}) > 10
    assert any(scenario.topology.knobs for scenario in drawn)


def test_calls_keep_their_protocol_when_they_take_the_port_of_the_service() -> None:
    fitted = Calls("web", protocol="UDP").fitted_to({"spec": {"ports": [{"port": 53}]}})
    assert (fitted.port, fitted.protocol) == (53, "UDP")


def test_the_hosts_of_live_calls_may_be_any_labels() -> None:
    calls = (Calls("web", hosts=("laptop",)),)
    assert live_scenario(tiny(calls=calls), containers=True)[0].calls == calls


@pytest.mark.slow
@pytest.mark.parametrize("host", ["n9", "m1"])
def test_simulated_calls_come_only_from_worker_nodes(host: str) -> None:
    with pytest.raises(InvalidScenario, match=f"cannot come from '{host}'") as refused:
        quick(calls=(Calls("web", hosts=host),)).run()
    assert refused.value.literal == host
