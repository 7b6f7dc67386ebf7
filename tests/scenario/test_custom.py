"""Users' own controllers and plugins in scenarios: aimed at, stormed, drawn, replayed."""

from pathlib import Path

import pytest

from kactors.scenario import At, Bounce, CustomController, FaultPlan, For, Storm
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import load
from kactors.scenario.replay import replay_source
from kactors.scenario.report import draw
from tests.cluster.test_custom import Labeller
from tests.scenario.tiny import tiny

pytestmark = pytest.mark.slow

SOURCE = '''"""A controller of my own, whose host goes away."""

from kactors.client import Controller
from kactors.scenario import *


class Annotator(Controller):
    """Writes down of each Deployment that it was seen."""

    def setup(self):
        self.deployments = self.reconciles("deployments").lister

    async def reconcile(self, key):
        namespace, name = key.split("/")
        found = self.deployments.get(name, namespace)
        if found and "seen" not in (found["metadata"].get("annotations") or {}):
            patch = {"metadata": {"annotations": {"seen": "yes"}}}
            await self.client.resource("deployments").patch(name, patch, namespace)


class Seen(Predicate):
    """All Deployments were seen."""

    def missing(self, view):
        for (_, name), found in view.truth.objects("deployments").items():
            if "seen" not in (found["metadata"].get("annotations") or {}):
                return f"{name} was not seen"
        return ""


SCENARIO = Scenario(
    name="own-controller",
    topology=Topology.of(1, 1, dns_replicas=0),
    workload=(deployment("web", 1),),
    controllers=(Annotator,),
    script=(Apply(deployment("late", 1), at_s=2),),
    faults=FaultPlan((Bounce("annotator", start=At(1), end=For(5)),)),
    goals=(
        Always("seen before", Seen(), until=1, baseline=True),
        Eventually("seen in the end", Seen(), after=4),
    ),
    chaos_s=8,
    converge_s=60,
)
'''


def test_a_users_controller_takes_part_in_a_run_its_report_and_its_replay(tmp_path: Path) -> None:
    file = tmp_path / "own.py"
    file.write_text(SOURCE)
    loaded = load(file)
    outcome = loaded.scenario.run(seed=3)

    assert outcome.verdict == "held", outcome.violations
    assert outcome.goals[1].at_s is not None
    assert outcome.goals[1].at_s >= 6, "it was away until then"
    assert "annotator" in outcome.timeline.hosts
    assert "annotator" in draw(outcome)
    again = tmp_path / "again.py"
    again.write_text(replay_source(loaded, outcome.scenario, 3))
    assert load(again).scenario.run(seed=3).digest == outcome.digest


def test_storms_hit_users_controllers_and_leave_the_rest_as_it_is() -> None:
    """The faults of the cluster do not depend on the users' controllers."""
    without = tiny(faults=Storm())
    with_one = tiny(faults=Storm(), controllers=(Labeller,))
    hit = 0
    for seed in range(20):
        common = without.drawn(seed).plan
        plan = with_one.drawn(seed).plan
        own = tuple(fault for fault in plan if fault.hosts() == ("labeller",))
        assert FaultPlan(tuple(fault for fault in plan if fault not in own)) == common
        hit += bool(own)
        assert all(fault.start.ns + fault.end.ns <= 8e9 for fault in own)

    assert 8 < hit < 20


def test_a_storm_of_some_faults_has_no_others_for_controllers() -> None:
    scenario = tiny(faults=Storm("pause", knobs=False), controllers=(Labeller,))
    faults = [fault for seed in range(10) for fault in scenario.drawn(seed).plan]

    assert {fault.kind for fault in faults if fault.hosts() == ("labeller",)} == {"Pause"}


def test_a_controller_needs_a_host_of_its_own() -> None:
    with pytest.raises(InvalidScenario, match="an existing host"):
        tiny(controllers=(CustomController(Labeller, name="n1"),))
    with pytest.raises(InvalidScenario, match="no such host"):
        tiny(faults=FaultPlan((Bounce("labeller", start=At(1), end=For(1)),)))
