"""A run goes on after an accepted violation, and still has to earn its pass."""

import json
import shlex
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.evidence.acceptance import Acceptance
from kactors.faults import At, Cut, FaultPlan, For
from kactors.scenario import Scenario, Topology, deployment
from kactors.scenario.oracles.end_state import SameEnd
from kactors.scenario.oracles.linearizability import Linearizability
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.run import Options, prepare, run

pytestmark = pytest.mark.slow

TWO_GOALS = """
from kactors.scenario import *

SCENARIO = Scenario(
    name="shop", topology=Topology.of(masters=1, nodes=0, dns_replicas=0, detail="fast"), chaos_s=5,
    goals=(Always("early", Running("web", 1)), Always("late", Running("db", 1), after=3)),
)
"""
TWO_STUCK = """
from kactors.scenario import *

SCENARIO = Scenario(
    name="shop", topology=Topology.of(masters=1, nodes=0, dns_replicas=0, detail="fast"),
    script=[Apply(deployment(name, replicas=1), at_s=0) for name in ("db", "web")],
    chaos_s=1, converge_s=10,
)
"""
EARLY, LATE = "goal-violated:shop:early", "goal-violated:shop:late"
SMALL = Scenario(
    name="small", topology=Topology.of(masters=1, nodes=2, dns_replicas=0, detail="fast"), chaos_s=2
)


def invoke(line):
    result = CliRunner().invoke(main, [*shlex.split(line), "--json=out.json"])
    body = json.loads(Path("out.json").read_text())
    findings = {one["id"]: one["accepted"] for one in body["notices"] if one["kind"] == "finding"}
    return result.exit_code, findings, body


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("shop.py").write_text(TWO_GOALS)
    Path("known.txt").write_text(f"{EARLY}  # there is no node\n")


@pytest.mark.reports("goal-violated")
@pytest.mark.parametrize("line", ["run shop.py", "hunt shop.py --runs=2 -j1", "replay shop.py"])
def test_accepting_the_first_violation_reveals_the_second(line):
    assert invoke(line)[:2] == (1, {EARLY: False})
    assert invoke(f"{line} --accept-file=known.txt")[:2] == (1, {EARLY: True, LATE: False})
    assert invoke(f"{line} --accept-file=known.txt --accept={LATE} --accept=goal-unmatched")[0] == 0


def test_the_printed_command_gets_past_the_accepted_violation():
    command = invoke(f"run shop.py --accept={EARLY}")[2]["replay_command"]

    assert invoke(command.removeprefix("kactors "))[:2] == (1, {EARLY: True, LATE: False})


def test_a_violation_survives_a_run_that_is_cut_off_afterwards():
    cut_off = "\nclass Stop(Predicate):\n    def missing(self, view): raise KeyboardInterrupt\n"
    source = TWO_GOALS.replace("import *\n", f"import *\n{cut_off}")
    Path("shop.py").write_text(source.replace('Running("db", 1)', "Stop()"))

    assert invoke("run shop.py --keep-going")[:2] == (1, {EARLY: False})


@pytest.mark.reports("cut-off")
def test_a_run_that_its_time_limit_ends_is_inconclusive():
    status, _, body = invoke("run shop.py --max-time=0")

    assert (status, [notice["code"] for notice in body["notices"]]) == (3, ["cut-off"])


@pytest.mark.reports("not-settled", "end-reached")
def test_a_workload_that_never_comes_up_hides_no_other_and_allows_no_pass():
    huge = {"resources": {"requests": {"cpu": "999"}}}
    workload = [deployment(name, replicas=1, container=huge) for name in ("db", "web")]
    scenario = attrs.evolve(SMALL, workload=workload, come_up_s=30)

    def judgement(pattern):
        return run(scenario, 0, Options(acceptance=Acceptance.of([pattern])))[0].judgement

    (finding,) = judgement("not-settled:*/db").findings
    assert finding.id.endswith("default/web")
    assert judgement("not-settled").reason == (
        "no run got to its final checks: fix the failure that ended the runs, even if "
        "it is accepted; to see it in full, run without its --accept"
    )


def test_a_scenario_whose_only_fault_has_no_effect_is_inconclusive():
    faults = FaultPlan((Cut("n1", "n2", start=At(0), end=For(1)),))
    outcome = attrs.evolve(SMALL, faults=faults).run()
    waived = Acceptance.of(["missing-evidence:small:fault-took-effect", "fault-without-effect"])

    assert outcome.judgement.reason == (
        "none of the faults had an effect: check their targets. Aim them at hosts or "
        "pods that are busy at that time, or lengthen them"
    )
    assert attrs.evolve(outcome, acceptance=waived).verdict == "held"


def test_only_a_new_violation_is_announced_and_saved():
    result = CliRunner().invoke(main, ["run", "shop.py", "--keep-going", f"--accept={EARLY}"])

    assert "s: late: " in result.stderr
    assert [file.name for file in Path("replays").glob("*.py")] == ["shop_0_goal_late.py"]


@pytest.mark.usefixtures("jobs_here")
def test_a_cause_behind_an_accepted_one_with_its_signature_is_shrunk_and_replayed():
    Path("shop.py").write_text(TWO_STUCK)

    body = invoke("hunt shop.py --runs=1 -j1 --shrink --accept=not-settled:*/web")[2]

    (new,) = (failure for failure in body["failures"] if not failure["accepted"])
    assert "check-incomplete:settled-cluster" in [notice["id"] for notice in body["notices"]]
    for command in (new["command"], new["commands"]["0"]):
        assert new["id"] in invoke(command.removeprefix("kactors "))[1]


def test_a_check_that_ends_at_an_accepted_violation_says_so():
    options = Options(acceptance=Acceptance.of(["*:known"]))
    with prepare(SMALL, 0, options) as environment:
        for by in (Linearizability.name, SameEnd.name, "jobs"):
            for invariant in ("known", "new"):
                environment.object_to(Violation(by, f"{by}: {invariant}", "", 0))
        checks = [warning.fields["check"] for warning in environment.limits_met]

    assert checks == [Linearizability.name, SameEnd.name]
