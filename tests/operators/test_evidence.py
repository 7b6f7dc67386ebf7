"""A campaign passes only if a fault or a change has taken effect, in a run that was judged."""

from collections import deque
from types import SimpleNamespace

import pytest

from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence
from kactors.operators.campaign import _Campaign
from kactors.operators.faults.campaign import FaultCampaign
from kactors.operators.inputs.workloads import Subject, Workload
from kactors.operators.results.findings import Tried
from kactors.operators.results.ledger import Checkpoint, Ledger
from kactors.operators.runs.observation import Observed
from kactors.operators.specs.campaign import SpecCampaign
from kactors.scenario import Apply, Scenario
from kactors.search.runner import Runner


def judgement_after(
    *, plans=1, started=1, changes=0, is_judged=True, evidence=(), idle=(), lost=(), warnings=()
):
    stages, ledger = SimpleNamespace(name="db"), Ledger(*[print] * 5, Checkpoint(), Runner())
    ledger.planned["crash"] = plans
    ledger.lost += lost
    ledger.warnings += warnings
    ledger.tried += [Tried("db-create", "crash", "", is_judged=is_judged)] * plans
    ledger.cover(Coverage(runs=plans, faults_started=started, evidence=evidence))
    specs = SpecCampaign(stages, ledger, ["crash"], print)
    specs.effective = changes
    faults = FaultCampaign(stages, ledger, deque(), ["crash"], 1, specs.add)
    trial = SimpleNamespace(observed=SimpleNamespace(has_pods=False))
    for name in ("db-create", "db-larger"):
        faults.prepared.append(SimpleNamespace(workload=Workload(Scenario(name=name)), trial=trial))
    faults.idle = dict.fromkeys(idle, "it wrote nothing")
    return _Campaign(faults, specs, None, faults.jobs()).result().judgement()


def test_one_fault_or_one_change_is_enough():
    assert judgement_after().verdict == "held"
    assert judgement_after(started=0, is_judged=False, changes=1).verdict == "held"


@pytest.mark.reports("controller-worked", "fault-took-effect", "run-judged")
def test_an_empty_campaign_says_what_it_lacks():
    assert judgement_after(plans=0).reason.startswith("no plan was run, because db did nothing")
    assert judgement_after(started=0).reason == (
        "none of the faults had an effect: check their targets. Select other kinds with --fault"
    )
    assert judgement_after(is_judged=False).reason == (
        "none of the runs with faults was judged, because a limit has ended the command "
        "first: raise --max-time or --runs"
    )


@pytest.mark.reports("workload-not-tested/accepted")
def test_a_workload_that_fails_without_faults_is_a_finding_and_no_further_gap(monkeypatch):
    ledger = Ledger(*[print] * 5, Checkpoint(), Runner())
    faults = FaultCampaign(SimpleNamespace(name="db"), ledger, deque(), [], 1, print)
    workload, failed = Workload(Scenario(name="db-larger")), []
    trial = SimpleNamespace(observed=None, outcome=SimpleNamespace(violations=["panic"]))
    prepared = SimpleNamespace(workload=workload, trial=trial)
    monkeypatch.setattr(FaultCampaign, "_without_faults", lambda *_, **__: prepared)
    monkeypatch.setattr(type(faults.runs), "note_failure_without_faults", failed.append)

    faults._prepare(workload, replicas=False)

    assert failed == [prepared]
    assert judgement_after(warnings=ledger.skipped).exit_status == 0


def test_the_reason_for_unjudged_runs_names_their_cause():
    died = Notice("runs-lost", "crash 1: its process was killed")
    waits = Notice("run-not-judged", "db-create: a run was not judged")

    assert judgement_after(is_judged=False, lost=[died]).reason == (
        "none of the runs with faults was judged, because their processes have died. The first "
        "one: crash 1: its process was killed"
    )
    assert judgement_after(is_judged=False, warnings=[waits]).reason == (
        "none of the runs with faults was judged, because db seems to wait for a database whose "
        "containers are only simulated: give the database's image with --images"
    )


@pytest.mark.parametrize(
    ("campaign", "verdict"),
    [
        pytest.param(
            {"idle": ["db-create"]}, "held", marks=pytest.mark.reports("workload-not-tested/drawn")
        ),
        ({"idle": ["db-create", "db-larger"]}, "inconclusive"),
        ({"idle": ["db-create", "db-larger"], "changes": 1}, "held"),
        ({"evidence": [Evidence("end-reached", "", False)]}, "held"),
        ({"evidence": [Evidence("program-worked", "", False)]}, "inconclusive"),
        ({"evidence": [Evidence("program-worked", "", False)], "changes": 1}, "held"),
    ],
)
def test_the_operator_has_to_work_in_one_workload_or_after_one_change(campaign, verdict):
    assert judgement_after(**campaign).verdict == verdict


@pytest.mark.slow
def test_a_resumed_campaign_has_the_ids_and_the_evidence_of_earlier_runs(tmp_path):
    warning, evidence = Notice("limit", "it was met", name="a"), Evidence("seen", "unseen", False)
    coverage = Coverage(limits=(warning,), untested={"a": warning, "b": None}, evidence=(evidence,))
    Checkpoint(tmp_path / "journal").save("plan", coverage)
    resumed = Checkpoint(tmp_path / "journal").coverage("plan")
    assert resumed == coverage
    assert [one.id for one in resumed.warnings] == ["limit:a", "limit:a"]


@pytest.mark.parametrize(
    ("failed_calls", "status"),
    [
        pytest.param((), 1, marks=pytest.mark.reports("repeated-error")),
        pytest.param(("refused",), 3, marks=pytest.mark.reports("repeated-error/unanswered")),
    ],
)
def test_a_repeated_error_is_one_finding_unless_a_call_explains_it(
    monkeypatch, failed_calls, status
):
    monkeypatch.setattr("kactors.operators.faults.campaign.lasting_error", lambda _: "no login")
    ledger = Ledger(*[print] * 5, Checkpoint(), Runner())
    faults = FaultCampaign(SimpleNamespace(name="db"), ledger, deque(), [], 1, print)
    for workload in ("db-create", "db-larger"):
        observed = SimpleNamespace(calls=(), failed_calls=failed_calls)
        faults._warn(workload, SimpleNamespace(observed=observed, ends=[None]))
    (warning,) = ledger.warnings
    assert warning.startswith("db-create: db repeats an error even without faults")
    assert judgement_after(warnings=[warning]).exit_status == status


@pytest.mark.reports("sample-not-ready")
@pytest.mark.parametrize(("has_pods", "verb"), [(True, "still has"), (False, "keeps")])
def test_a_sample_that_stays_pending_is_a_gap(has_pods, verb):
    sample = {"apiVersion": "a.b/v1", "kind": "Gizmo", "metadata": {"name": "g"}, "spec": {}}
    stored = sample | {"status": {"phase": "Pending"}}
    scenario = Scenario(name="g-create", script=(Apply(sample, at_s=1),), chaos_s=30)
    subject = Subject(sample, stored, (), {}, "gizmos", lambda *_, **__: scenario, bool)
    observed = Observed((), (), (stored,), 0, reads_caches=True, log=(), has_pods=has_pods)
    ledger = Ledger(*[print] * 5, Checkpoint(), Runner())
    specs = SpecCampaign(SimpleNamespace(name="db"), ledger, ["spec"], print)
    specs.add(Workload(scenario, subject=lambda _: subject), observed)
    assert ledger.warnings[0].startswith(f"Gizmo g {verb} the phase Pending")
    assert judgement_after(warnings=ledger.warnings).exit_status == 3
