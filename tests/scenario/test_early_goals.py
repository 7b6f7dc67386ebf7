"""A goal that is decided before anything happens gets a warning, whose advice works."""

import re

import pytest

from kactors.evidence.verdict import Coverage
from kactors.scenario import (
    Always,
    At,
    Bounce,
    Calls,
    DeletePods,
    Eventually,
    FaultPlan,
    For,
    Gone,
    NoPodsDeleted,
    Not,
    Ready,
    Running,
    Scale,
    Sent,
    Served,
    Storm,
    Topology,
    When,
)
from kactors.scenario.loader import load
from kactors.scenario.report.answer import answer_of
from tests.scenario.shared_starts import branched
from tests.scenario.tiny import tiny

pytestmark = pytest.mark.slow

UP = Ready("web")
FILE = """
apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 1, dnsReplicas: 0, detail: fast}
workload: [{deployment: web, replicas: 1}]
faults: [{bounce: n1, at: 2s, for: 3s}]
goals: [{eventually: {ready: web}, within: 30s%s}]
chaos: 6s
"""


def early(outcome):
    """Return the names of the goals that a run calls decided too early."""
    return re.findall(r"the goal '(.*)' was decided", "\n".join(outcome.warnings))


def test_only_goals_that_were_over_before_the_fault_are_gaps():
    outcome = branched(
        tiny(
            goals=(
                Eventually("at once", UP),
                Eventually("in the instant of the fault", UP, after=2),
                Always("until the fault", UP, until=2.5),
                Eventually("the crash itself", Not(Running("web", 1)), after=2),
                Eventually("recovery", UP, after=5),
                Always("into the fault", NoPodsDeleted(), until=3),
                Always("throughout", NoPodsDeleted()),
                Always("setup", UP, until=1, baseline=True),
            )
        )
    )

    assert early(outcome) == ["at once", "in the instant of the fault", "until the fault"]
    assert answer_of(outcome) == (
        "All 8 goals held, 4 before and 4 through Bounce n1; "
        "this is inconclusive because of 3 gaps."
    )


def test_the_advice_of_the_gap_removes_it(tmp_path):
    def run(addition):
        path = tmp_path / "scenario.yaml"
        path.write_text(FILE % addition)
        return branched(load(path).scenario)

    outcome = run("")
    (warning,) = outcome.warnings
    advice = re.findall(r"give it `(.*?)`", warning)

    assert answer_of(outcome).startswith("The goal held, but only before Bounce n1 could have an")
    assert advice == ["after: 5s", "baseline: true"]
    assert [run(f", {addition}").warnings for addition in advice] == [(), ()]


def test_the_effect_of_a_step_may_be_checked_before_a_later_fault():
    outcome = branched(
        tiny(
            script=(Scale("web", replicas=3, at_s=1),),
            faults=FaultPlan((Bounce("n1", start=At(12), end=For(1)),)),
            goals=(Eventually("scaled", Ready("web", 3)), Eventually("at once", UP)),
            chaos_s=14,
        )
    )

    assert early(outcome) == ["at once"]
    assert "before the step Scale" in outcome.warnings[0]
    assert "`after: 13s`" in outcome.warnings[0]
    assert "Bounce" not in answer_of(outcome)


@pytest.mark.parametrize(
    "faults",
    [FaultPlan((Bounce("n1", start=When(Sent("*", "n1/*")), end=For(1)),)), Storm()],
    ids=["trigger", "storm"],
)
def test_if_the_seed_chooses_the_time_the_advice_is_the_end_of_all_faults(faults):
    outcome = branched(tiny(faults=faults, goals=(Eventually("at once", UP),), chaos_s=30), seed=1)

    assert early(outcome) == ["at once"]
    assert "`after: 30s`" in "".join(outcome.warnings)


def test_a_fault_that_struck_nobody_is_not_the_first_one():
    faults = (DeletePods("default/app=wbe", start=At(0.5)), Bounce("n1", start=At(4), end=For(1)))
    goals = (Eventually("early", UP, after=2), Eventually("recovery", UP, after=5))
    outcome = branched(tiny(faults=FaultPlan(faults), goals=goals))

    assert early(outcome) == ["early"]
    assert "DeletePods" not in answer_of(outcome)


def test_a_run_without_faults_has_no_warning_and_does_not_hide_that_of_another():
    goals = (Eventually("at once", UP),)
    calm, bounced = branched(tiny(faults=FaultPlan(), goals=goals)), branched(tiny(goals=goals))

    assert calm.warnings == ()
    assert calm.coverage.combined(bounced.coverage).warnings == bounced.warnings != ()
    assert bounced.coverage.combined(Coverage()).warnings == ()


def test_calls_are_served_and_nothing_is_gone_while_the_only_etcd_replays_its_log():
    outcome = tiny(
        faults=FaultPlan((Bounce("m1", start=At(1), end=For(3)),)),
        calls=(Calls("web", period_s=0.02),),
        goals=(
            Always("served", Served("web", share=1.0), until=8),
            Always("there", Not(Gone("deployments", "web", "default"))),
        ),
        topology=Topology.of(1, 1, detail="exact"),
    ).run()

    assert (outcome.verdict, outcome.warnings) == ("held", ())
