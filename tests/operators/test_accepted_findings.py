"""A known or accepted finding of `kactors perturb` hides no other cause in the runs it ends."""

import json
import shlex
from pathlib import Path

import attrs
import pytest

from kactors.faults import At, FaultPlan, For, Pause
from kactors.operators.faults.plans import Planner
from kactors.search.runner import Runner
from tests.operators.test_operators import kactors

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("widgets", "quick_findings", "one_node")]

PANIC = "controller-failure:crash:program-panics-*-nil-*:w-create"
SECOND_PANIC = PANIC.replace("nil", "index")


@pytest.fixture(autouse=True)
def _python_panics(monkeypatch):
    """Let the status of `sys.exit` with a message stand for that of a panic."""
    monkeypatch.setattr("kactors.programs.endings._GO_PANIC", 1)


def perturbed(bugs, *accepted, options=()):
    words = ("--samples=widgets.yaml", "--fault=crash", "--workload=w-create", "-j1", "--json=-")
    accepts = (f"--accept={one}" for one in accepted)
    done = kactors("perturb", f"--program=python widget.py {bugs}", *words, *accepts, *options)
    return json.loads(done.stdout)


def new_failures(result):
    return [failure for failure in result["failures"] if not failure["accepted"]]


def replayed_findings(failure):
    done = kactors(*shlex.split(failure["command"])[1:], "--json=-")
    result = json.loads(done.stdout)
    assert (done.exit_code, result["warnings"]) == (1, [])
    return [one["text"] for one in result["violations"] if one["id"] not in failure["command"]]


def test_without_an_acceptance_a_run_ends_at_its_first_violation():
    (failure,) = perturbed("panic=nil@load remembers")["failures"]

    assert failure["signature"].endswith("runtime error nil")
    assert failure["command"] == f"kactors replay {failure['file']}"


def test_an_accepted_bug_without_other_symptoms_passes_without_a_warning():
    result = perturbed("panic=nil@load", PANIC)

    assert (result["verdict"], result["warnings"]) == ("held", [])
    assert [(one["accepted"], one["runs"]) for one in result["failures"]] == [(True, 1)]


def test_damage_behind_an_accepted_panic_fails_and_replays_even_after_the_last_plan():
    result = perturbed("panic=nil@load remembers", PANIC, options=["--runs=1"])
    (failure,) = new_failures(result)

    assert (result["verdict"], result["runs"], len(result["failures"])) == ("violated", 1, 2)
    assert (failure["object"], "panic:" in str(failure["log"])) == ("Service w", False)
    assert replayed_findings(failure) == [failure["text"]]
    assert failure["command"].split()[-1] in Path(failure["file"]).read_text()
    assert failure["ids"] == perturbed("remembers")["failures"][0]["ids"]


@pytest.mark.nightly
def test_each_accepted_finding_of_a_run_uncovers_the_next():
    bugs = "panic=nil@load panic=index@sum remembers"
    (second,) = new_failures(perturbed(bugs, PANIC))
    assert replayed_findings(second) == [second["text"]]
    assert second["ids"] == perturbed("panic=index@sum")["failures"][0]["ids"]

    (third,) = new_failures(perturbed(bugs, PANIC, SECOND_PANIC))
    assert replayed_findings(third) == [third["text"]]

    result = perturbed(bugs, PANIC, SECOND_PANIC, *third["ids"])
    assert (result["verdict"], result["warnings"], len(result["failures"])) == ("held", [], 3)


@pytest.mark.reports("check-incomplete/accepted")
def test_an_unchanged_operator_passes_its_baseline_with_a_warning_about_what_a_panic_hides():
    Path("known.json").write_text(json.dumps(perturbed("panic=nil@load remembers")))

    result = perturbed("panic=nil@load remembers", options=["--baseline=known.json"])

    warnings = [one["id"] for one in result["notices"] if one["kind"] == "warning"]
    assert (result["verdict"], warnings) == ("held", ["check-incomplete:end-state"])
    assert "both when you write the baseline and when you use it" in result["warnings"][0]


@pytest.mark.nightly
def test_new_damage_behind_a_panic_of_the_baseline_fails_if_the_panic_is_also_accepted():
    Path("known.json").write_text(json.dumps(perturbed("panic=nil@load", PANIC)))

    result = perturbed("panic=nil@load remembers", PANIC, options=["--baseline=known.json"])

    (failure,) = (one for one in result["failures"] if not one["known"])
    assert (result["verdict"], failure["object"]) == ("violated", "Service w")


@pytest.mark.usefixtures("prompt_operator")
@pytest.mark.parametrize(
    ("bugs", "accepted", "warnings"),
    [
        ("remembers expects", "controller-failure:spec:crashes-*", ["check-incomplete:end-state"]),
        pytest.param(
            "remembers", "controller-failure:spec:not-recreated-*", [], marks=pytest.mark.nightly
        ),
    ],
)
def test_an_accepted_finding_that_ends_a_change_of_the_spec_is_a_warning(bugs, accepted, warnings):
    words = ("--samples=widgets.yaml", "--fault=spec", "--workload=deleted", "-j1", "--json=-")
    done = kactors("perturb", f"--program=python widget.py {bugs}", *words, f"--accept={accepted}")
    notices = json.loads(done.stdout)["notices"]

    assert done.exit_code == 0
    assert [one["id"] for one in notices if one["kind"] == "warning"] == warnings


def test_a_limit_before_the_further_run_is_a_warning(monkeypatch):
    monkeypatch.setattr(Runner, "is_late", lambda _: any(Path().glob("replays/*.py")))
    result = perturbed("panic=nil@load remembers", PANIC)

    assert (result["verdict"], len(result["failures"])) == ("held", 1)
    assert "may hide other damage" in result["warnings"][-1]


def test_a_finding_behind_an_accepted_one_loses_the_faults_that_it_does_not_need(monkeypatch):
    def with_a_needless_fault(planner, moment):
        plan = crash_plan(planner, moment)
        pause = Pause(planner.component.host, start=At(0), end=For(0.01))
        return attrs.evolve(plan, plan=FaultPlan((*plan.plan.faults, pause)))

    crash_plan = Planner._crash_plan
    monkeypatch.setattr(Planner, "_crash_plan", with_a_needless_fault)
    (failure,) = new_failures(perturbed("panic=nil@load remembers", PANIC))

    assert (failure["faults"], replayed_findings(failure)) == (1, [failure["text"]])


@pytest.mark.parametrize(
    ("bugs", "accepted"),
    [
        pytest.param(
            "spins", "controller-failure:crash:program-busy-loop*", marks=pytest.mark.nightly
        ),
        ("panic=nil@load panic=nil@sum", PANIC),  # which a replay could not tell apart
    ],
)
def test_a_run_that_cannot_be_checked_beyond_an_accepted_finding_is_a_warning(bugs, accepted):
    result = perturbed(bugs, accepted)

    assert (result["verdict"], len(result["failures"])) == ("held", 1)
    assert ["may hide other damage" in warning for warning in result["warnings"]] == [True]
