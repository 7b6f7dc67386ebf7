"""The answer comes first, goals are timed from their fault, and one cause is one finding."""

import attrs
import pytest

from kactors.cli.common.scenarios import show
from kactors.scenario import (
    Always,
    At,
    Bounce,
    Eventually,
    FaultPlan,
    For,
    KillActor,
    Leads,
    NodesReady,
    Predicate,
    Running,
    Topology,
)
from kactors.scenario.report import draw
from kactors.scenario.report.answer import (
    answer_of,
    disturbances_of,
    findings_of,
    goal_timing,
    workloads_of,
)
from kactors.scenario.report.axis import Axis
from kactors.scenario.report.series import workload_rows
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.script.administrator import Performed
from tests.scenario.report.outcomes import sample
from tests.scenario.shared_starts import branched
from tests.scenario.tiny import quick, tiny

pytestmark = pytest.mark.slow


@attrs.frozen
class Anything(Predicate):
    """Always holds."""

    def missing(self, view):
        assert view.now_s >= 15, "a user's predicate is not asked before its goal begins"
        return ""


@pytest.fixture(scope="module")
def held():
    return tiny(
        topology=Topology.of(3, 1, dns_replicas=0),
        faults=FaultPlan((Bounce("@leader", start=At(5), end=For(12)),)),
        goals=tuple(
            Eventually(name, predicate, after=15)
            for name, predicate in (
                ("led", Leads("etcd")),
                ("up", NodesReady()),
                ("own", Anything()),
            )
        ),
        chaos_s=18,
    ).run()


@pytest.fixture(scope="module")
def violated():
    goals = (Always("one runs", Running("web", 1)), Always("two run", Running("web", 2)))
    return quick(goals=goals).run(keep_going=True)


def test_a_goal_shows_when_it_really_became_true(held):
    elected_s = next(one.at_s for one in held.timeline.samples if one.at_s > 5 and one.etcd)
    disturbances = disturbances_of(held.timeline)
    assert elected_s < 10
    assert [goal.at_s for goal in held.goals] == [15, 15, 15]
    assert [goal_timing(goal, disturbances) for goal in held.goals] == [
        f"true at {elected_s:g} s, {elected_s - 5:g} s after {disturbances[0].text}",
        "true throughout, until its check at 15 s",
        "true at its first check, at 15 s",
    ]
    assert answer_of(held) == f"All 3 goals held through {disturbances[0].text}."


@pytest.mark.parametrize(("done", "through"), [(True, " through 5 faults and steps"), (False, "")])
def test_goals_hold_through_each_step_that_was_carried_out(held, done, through):
    steps = [Performed("Patch web", at_s, at_s, done, 1) for at_s in (1, 1, 2, 2, 3)]
    timeline = attrs.evolve(held.timeline, faults=[], steps=steps)
    assert answer_of(attrs.evolve(held, timeline=timeline)) == f"All 3 goals held{through}."


def test_goals_that_fail_after_one_fault_are_one_finding(violated):
    assert (
        answer_of(violated) == "After Bounce n1 at 2 s, 2 goals failed: 'one runs' and 'two run'."
    )
    bug = Violation("watch", "watch: gap", "an event was skipped", 3.0)
    with_bug = attrs.evolve(violated, violations=(*violated.violations, bug))
    assert [len(group.violations) for group in findings_of(with_bug)] == [2, 1]
    assert answer_of(with_bug).endswith("(1 more finding below).")


def test_pods_on_a_host_that_is_down_are_not_ready(violated):
    (web,) = workloads_of(violated.timeline.samples)
    assert (web.name, web.ready, web.fewest) == ("Deployment web", 2, 0)
    assert web.down_s >= 3


def test_an_outage_until_the_end_is_as_long_in_the_table_as_in_the_chart():
    counts = [(1, 1), (0, 1), (0, 1), (0, 1)]
    samples = [sample(n, workloads={"Deployment web": pair}) for n, pair in enumerate(counts)]
    assert workloads_of(samples)[0].down_s == 2
    assert "no ready pod for 2 s" in "".join(workload_rows(Axis(0, 3), samples))


def test_a_deleted_workload_has_no_pods_at_the_end():
    (web,) = workloads_of([sample(0, workloads={"Deployment web": (2, 2)}), sample(1)])
    assert (web.ready, web.desired, web.down_s) == (0, 0, 0)


def test_the_page_and_the_terminal_have_the_same_order(violated, capsys):
    page = draw(violated).partition("<body>")[2]
    parts = ('class="answer"', 'class="summary"', "<summary>After", 'id="chart"')
    places = [page.index(part) for part in parts]
    assert places == sorted(places)
    show(violated)
    lines = capsys.readouterr().out.splitlines()
    assert lines[1].strip() == answer_of(violated)
    assert lines[2].split()[:3] == ["no", "one", "runs"]
    assert lines[2].index("broken at") == lines[3].index("broken at")
    assert "2.0 s  one runs: " in lines[4]


def test_a_fault_of_an_actor_is_named_with_the_process_that_it_struck():
    faults = FaultPlan((KillActor("@scheduler/kube-scheduler", start=At(2)),))
    (killed,) = disturbances_of(branched(tiny(faults=faults)).timeline)
    assert killed.text == "KillActor m1/kube-scheduler"
