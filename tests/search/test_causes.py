"""A search groups its failures by cause, goes on past accepted ones, and keeps its findings."""

import json
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree as ET

import click
import pytest
from click.testing import CliRunner

from kactors.actors import World
from kactors.cli.common.searching import search_options
from kactors.cli.main import main
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.faults import At, FaultPlan, For, Pause
from kactors.faults.injector import Counts
from kactors.search.campaign import Campaign
from kactors.search.cpu_limit import EndlessLoop
from kactors.search.failure_files import FailureFiles
from kactors.search.journal import Journal
from kactors.search.junit import as_junit
from kactors.search.limits import TimeUp
from kactors.search.overruns import in_time
from kactors.search.python_source import PythonSource
from kactors.search.run_summary import Run, fault_evidence, run_of, run_schedules
from kactors.search.runner import Group, Runner
from kactors.search.subject import Subject
from kactors.search.subject_hunt import SubjectHunt, failures_text, untested_faults

LOST, STALE = "violation:toy:lost", "violation:toy:stale"
SCHEDULES = [("calm",), ("lost", "calm", "calm"), ("lost", "calm"), ("lost", "stale", "calm")]


class Outcome(NamedTuple):
    """The result of a run of `Toy`."""

    schedule: tuple
    violation: object


class Toy(Subject):
    """Each word of a schedule but ``calm`` is a violation."""

    name = "toy"
    parts = (lambda schedule: (schedule, tuple),)

    def draw(self, _seed, number):
        return SCHEDULES[number]

    def run(self, schedule):
        return Outcome(schedule, next((word for word in schedule if word != "calm"), None))

    def further_violations(self, outcome):
        return {word: word for word in outcome.schedule if word not in {"calm", outcome.violation}}


def hunt(folder, *accepted, **options):
    runner = Runner(acceptance=Acceptance.of(accepted), forks=True)
    files = FailureFiles(folder)
    search = SubjectHunt(source=PythonSource(Toy, ()), runner=runner, files=files, **options)
    campaign, failed = search.run(len(SCHEDULES))
    return campaign, failed, runner.judge(campaign)


def press(*_arguments):
    raise KeyboardInterrupt


def campaign_of(*schedules):
    campaign = Campaign()
    for number, schedule in enumerate(schedules):
        campaign.add(run_of(Toy(), number, Toy().run(schedule)))
    return campaign


def test_a_search_that_stops_at_a_failure_does_not_miss_what_is_accepted(tmp_path):
    campaign, failed, judgement = hunt(tmp_path, STALE)

    assert (campaign.runs, failed.schedule, judgement.warnings) == (2, ("lost",), ())
    assert failures_text(campaign) == f"\nTo accept it as known: --accept {LOST}"


def test_each_cause_is_reported_once_with_its_smallest_run(tmp_path):
    campaign, _, _ = hunt(tmp_path, keep_going=True, shrinks=False)

    failures = campaign.as_json(0)["failures"]
    assert [(one["id"], one["seed"], one["seeds"]) for one in failures] == [
        (LOST, 2, [1, 2, 3]),
        (STALE, 3, [3]),
    ]
    assert {Path(one["file"]) for one in failures} == set(tmp_path.glob("*.json"))


def test_among_equally_small_runs_the_first_is_shown():
    (failure,) = campaign_of(("lost 1",), ("lost 2",)).failures.values()

    assert (failure.run.seed, failure.count) == (0, 2)


def test_an_accepted_violation_does_not_hide_a_later_one_of_the_same_run(tmp_path):
    announced = []
    _, failed, judgement = hunt(tmp_path, LOST, on_found=announced.append)

    assert (judgement.findings, judgement.accepted_findings) == (("stale",), ("lost",))
    assert (failed.schedule, [one.number for one in announced]) == (("stale",), [3])
    assert json.loads(failed.file.read_text())["signature"] == "stale"


def test_a_search_with_only_accepted_failures_passes_and_lists_them(tmp_path):
    campaign, failed, judgement = hunt(tmp_path, LOST, STALE, "gone")
    junit = ET.fromstring(as_junit(campaign, judgement=judgement))

    assert (failed, judgement.verdict, junit.get("failures")) == (None, "held", "0")
    assert [case.get("name") for case in junit.find("*[@name='accepted']")] == [LOST, STALE]
    assert [warning.id for warning in judgement.warnings] == ["unused-accept:gone"]
    assert f"Accepted as known: {LOST}" in failures_text(campaign)


def test_a_journal_keeps_the_ids(tmp_path):
    run = run_of(Toy(), 0, Toy().run(("lost 1", "stale")))
    Journal(tmp_path / "runs", type(run), "", print).add((), 0, run, ())

    resumed = Journal(tmp_path / "runs", type(run), "", print).find((), 0)

    assert [failed.finding.id for failed in resumed.by_failure()] == [LOST, STALE]


@pytest.mark.reports("exception")
def test_a_subjects_own_signature_comes_before_the_statement_of_an_exception():
    class Signed(Toy):
        def signature(self, _outcome):
            return "rule 7"

    outcome = Outcome((), ValueError("key 3 is lost"))

    assert Toy().finding(outcome).id == "exception:toy:ValueError:key-is-lost"
    assert Signed().finding(outcome).id == "violation:toy:rule-7"
    assert judge(Coverage(), findings=[Toy().finding(outcome)]).exit_status == 1


@pytest.mark.parametrize(
    ("end", "without_violation"),
    [
        (KeyboardInterrupt, "inconclusive"),
        pytest.param(TimeUp, "held", marks=pytest.mark.reports("cut-off/limit")),
    ],
)
def test_a_violation_survives_the_end_of_its_explanation(end, without_violation):
    runner = Runner()
    with in_time(runner, "the explanation"):
        raise end

    assert runner.judge(campaign_of(("lost",))).verdict == "violated"
    assert runner.judge(campaign_of(("calm",))).verdict == without_violation


def test_a_violation_survives_ctrl_c_while_it_is_announced(tmp_path):
    assert hunt(tmp_path, on_found=press)[2].verdict == "violated"


@pytest.mark.reports("runs-left/limit")
def test_a_search_that_has_runs_left_passes_and_says_so():
    runner = Runner(wanted=2, out_of_time=True)
    judgement = runner.judge(campaign_of(()))

    assert judgement.verdict == "held"
    assert judgement.warnings == (
        (
            "the time limit ended the search after 1 of 2 runs: "
            "raise --max-time (in pytest, --kactors-max-time), or ask for fewer runs"
        ),
    )
    assert not runner.judge(campaign_of((), ())).warnings
    assert not runner.judge(campaign_of(("lost",))).warnings


@pytest.mark.reports("runs-lost")
def test_a_search_that_has_lost_a_run_is_inconclusive():
    judgement = Runner(lost=[(Group("toy", (), (4,)), 4)]).judge(campaign_of(()))

    assert judgement.reason == "a run is missing"
    assert "toy (seed 4)" in judgement.warnings[0]


@pytest.mark.parametrize(
    ("crashes", "verdict"),
    [
        pytest.param(
            Counts(2, 2, 0), "inconclusive", marks=pytest.mark.reports("fault-took-effect")
        ),
        (Counts(2, 1, 1), "held"),
        (Counts(0, 0, 0), "held"),
    ],
)
def test_a_search_that_plans_faults_needs_one_with_an_effect(crashes, verdict):
    evidence = fault_evidence({"Crash": crashes, "Pause": Counts(0, 0, 0)})

    assert Runner().judge(campaign_of(()), evidence=evidence).verdict == verdict


class Injecting(Subject):
    """Injects a fault in the schedule with the number 3, and an empty plan in the others."""

    name = "injecting"

    def draw(self, _seed, number):
        return FaultPlan([Pause("a", start=At(0), end=For(1))] if number == 3 else [])

    def run(self, schedule):
        with World(0) as world:
            world.add_host("a")
            world.inject(schedule)
            world.run_for(2)
        return Outcome(schedule, None)


@pytest.mark.reports("scenario-empty")
def test_a_hunt_has_a_gap_if_all_its_plans_are_empty():
    def warnings_after(runs):
        campaign = Campaign()
        for run in run_schedules(Injecting, (), 0, range(runs)):
            campaign.add(run)
        return [warning.id for warning in Runner().judge(campaign).warnings]

    assert warnings_after(3) == ["scenario-empty:injecting"]
    assert warnings_after(5) == []


def test_each_kind_of_fault_without_an_effect_has_its_own_id():
    warnings = untested_faults(campaign_of(()), ["Cut", "Pause"])

    assert [warning.fields for warning in warnings] == [{"fault": "Cut"}, {"fault": "Pause"}]
    assert not untested_faults(campaign_of(("lost",)), ["Cut"])


def test_a_resumed_hunt_keeps_the_kind_of_each_notice(tmp_path):
    drawn = Notice("fault-never-started", "the storm started no fault", case="drawn")
    coverage = Coverage(untested={"storm": drawn}, limits=(drawn, drawn.in_case("")))
    run = Run(scenario="toy", seed=0, signature="", coverage=coverage)
    Journal(tmp_path / "runs.jsonl", Run, "", print).add((), 0, run, ())

    resumed = Journal(tmp_path / "runs.jsonl", Run, "", print).find((), 0)

    assert [notice.kind for notice in resumed.coverage.warnings] == ["warning", "warning", "gap"]


def test_a_search_whose_runs_all_have_an_accepted_violation_says_so(tmp_path, monkeypatch):
    monkeypatch.setattr(Toy, "draw", lambda *_: ("lost",))
    judgement = hunt(tmp_path, LOST)[2]

    assert judgement.verdict == "held"
    assert [warning.id for warning in judgement.warnings] == ["check-incomplete:after-accepted"]


def test_two_causes_with_one_signature_keep_their_own_files(tmp_path):
    def run(step, seed):
        finding = Notice("step-failed", "", step=step)
        return Run(scenario="shop", seed=seed, signature="step", text=finding, source=step)

    files = FailureFiles(tmp_path)
    files.keep(run("db", 1))
    web, db = files.keep(run("web", 1)), files.keep(run("db", 2))

    assert (web.read_text(), db.read_text()) == ("web", "db")
    assert files.write(run("db", 2)) == db


@pytest.mark.parametrize(
    ("end", "schedule", "status"),
    [
        (KeyboardInterrupt, ("lost",), 1),
        (KeyboardInterrupt, (), 3),
        (TimeUp, ("lost",), 1),
        (TimeUp, (), 3),
        (EndlessLoop, ("lost",), 1),
    ],
)
def test_a_command_that_is_ended_early_reports_its_runs(end, schedule, status):
    @click.command()
    @search_options(1)
    def command(search):
        search.runner.campaign = campaign_of(schedule)
        raise end

    result = CliRunner().invoke(command, ["--json=-"])

    body = json.loads(result.stdout)
    assert (result.exit_code, body["runs"], body["complete"]) == (status, 1, False)
    assert [failure["text"] for failure in body["failures"]] == list(schedule)


def test_a_journals_violation_survives_ctrl_c_while_it_is_repeated(tmp_path, monkeypatch):
    known = Run(scenario="toy", seed=1, signature="lost", text="lost")
    monkeypatch.setattr(Journal, "find", lambda *_: known)
    monkeypatch.setattr(Toy, "run", press)
    runner, files = Runner(resume=tmp_path / "journal", forks=True), FailureFiles(tmp_path)
    search = SubjectHunt(source=PythonSource(Toy), runner=runner, files=files, keep_going=True)

    with pytest.raises(KeyboardInterrupt):
        search.run(1)

    assert runner.judge(runner.campaign).verdict == "violated"


def test_a_shrunk_run_survives_ctrl_c_during_its_explanation(tmp_path, monkeypatch):
    file = hunt(tmp_path, shrinks=False)[1].file
    monkeypatch.setattr(PythonSource, "explain", press)

    result = CliRunner().invoke(main, ["shrink", str(file), "--json=-"])

    assert (result.exit_code, json.loads(result.stdout)["signature"]) == (1, "lost")


@pytest.mark.parametrize(
    ("accepted", "kept"), [([], 1), ([STALE], 1), ([LOST], 2), ([LOST, STALE], 3), (["*"], 3)]
)
def test_a_run_counts_up_to_its_first_new_violation(accepted, kept):
    run = run_of(Toy(), 0, Toy().run(("lost", "stale", "twice")))

    assert len(run.until_it_fails(Acceptance.of(accepted)).by_failure()) == kept


@pytest.mark.kubernetes
def test_a_run_keeps_the_accepted_findings_of_all_its_futures():
    from kactors.scenario.campaigns.seed_runs import _combine_results

    runs = (run_of(Toy(), 0, Toy().run((word,))) for word in ("lost", "calm", "stale", "twice"))

    whole = _combine_results(runs, Acceptance.of([LOST]))

    assert (whole.accepted, whole.text, whole.coverage.runs) == (("lost",), "stale", 1)


def test_a_file_is_not_shrunk_to_another_cause_with_the_same_signature(tmp_path, monkeypatch):
    def finding(_self, outcome):
        return Notice("violation", "lost", alone=str("calm" not in outcome.schedule))

    monkeypatch.setattr(Toy, "finding", finding)
    file = hunt(tmp_path, shrinks=False)[1].file

    result = CliRunner().invoke(main, ["shrink", str(file), "--json=-"])

    assert json.loads(result.stdout)["faults"] == 2
