"""A hunt shows each different failure with its runs, and any of them can be opened."""

import json
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.checking.search import SearchBudget
from kactors.cli.main import main
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.scenario.runner.component_failures import bug_of

SHOP = """
import random
from kactors.checking import Get, Put
from kactors.scenario import Clients, FaultPlan, Scenario, Topology

def customer(history):
    order = f"order-{random.randrange(1000)}"
BODY

SCENARIO = Scenario(
    name="shop", topology=Topology.of(masters=1, nodes=0, dns_replicas=0, detail="fast"),
    clients=[Clients(customer)], faults=FaultPlan(()), chaos_s=1,
)
"""
ALWAYS_LOST_AND_SELDOM_DOUBLE = """
    for key, answer in ((order, None), ("bill", random.choice(["once", "twice"]))):
        with history.operation(Put(key, "once")):
            pass
        with history.operation(Get(key)) as read:
            read.result = answer
"""
TWO_ASSERTIONS = """
    assert random.random() < 0.5, f"{order} is wrong"
    assert not order, f"{order} is wrong"
"""
SUBJECT = """
import attrs
from kactors.testing import Subject

@attrs.frozen
class Schedule:
    number: int

@attrs.frozen
class Outcome:
    schedule: Schedule
    violation: str | None

class Machine(Subject[Schedule, Outcome]):
    name = "machine"

    def draw(self, seed, number):
        return Schedule(number)

    def run(self, schedule):
        number = schedule.number
        common = "broken: common" if number % 2 else None
        return Outcome(schedule, "broken: rare" if number == 4 else common)
"""
NOT_LINEARIZABLE = "linearizability: the history of the application is not linearizable"
LOST, DOUBLE = (
    f"{NOT_LINEARIZABLE}: {symptom}"
    for symptom in ("a lost write", "a read of a value that nobody wrote")
)


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def failing(command):
    result = CliRunner().invoke(main, shlex.split(command.removeprefix("kactors ")))
    assert result.exit_code == 1, result.output
    return result.output


def hunt(source, options):
    Path("my $shop.py").write_text(source)
    text = failing(f"hunt 'my $shop.py' -j 1 --json hunt.json {options}")
    failures = json.loads(Path("hunt.json").read_text())["failures"]
    return text, {failure["signature"]: failure for failure in failures}


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
@pytest.mark.reports("invariant-violated")
def test_a_failure_in_every_run_does_not_hide_a_rare_one():
    source = SHOP.replace("BODY", ALWAYS_LOST_AND_SELDOM_DOUBLE)
    text, failures = hunt(source, "--seeds 0:6 --report hunt.html --shrink")
    assert list(failures) == [LOST, DOUBLE]
    assert failures[LOST]["seeds"] == list(range(6))
    double = failures[DOUBLE]
    assert 1 < double["runs"] == len(double["seeds"]) < 6
    assert f"seeds: {', '.join(map(str, double['seeds']))}\n" in text
    other = double["commands"][str(double["seeds"][1])]
    assert other in text
    assert f"seed {double['seeds'][1]}  kactors hunt" in Path("hunt.html").read_text()
    assert "was told 'twice'" in failing(double["command"])
    assert DOUBLE in CliRunner().invoke(main, ["shrink", double["file"], "--runs=2"]).output
    assert DOUBLE in failing(other)


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_two_assertions_of_a_client_are_two_failures_whatever_their_values():
    _, failures = hunt(SHOP.replace("BODY", TWO_ASSERTIONS), "--seeds 0:6")
    assert sorted(failures) == [
        f"client: customer raised AssertionError: line {line} of customer: is wrong"
        for line in (4, 5)
    ]


def test_the_hunt_in_a_subject_can_go_on_after_its_first_failure():
    assert list(hunt(SUBJECT, "--runs 6")[1]) == ["broken: common"]
    text, failures = hunt(SUBJECT, "--runs 6 --keep-going")
    seeds = {signature: failure["seeds"] for signature, failure in failures.items()}
    assert seeds == {"broken: common": [1, 3, 5], "broken: rare": [4]}
    assert "schedule 1, 3 runs: broken: common" in text
    assert "broken: rare" in failing(failures["broken: rare"]["command"])
    assert "number=5" in failing(failures["broken: common"]["commands"]["5"])


@pytest.mark.parametrize(
    ("saved", "differs"),
    [
        ("broken: common", False),
        pytest.param("broken: rare", True, marks=pytest.mark.reports("other-failure")),
    ],
)
def test_a_replay_warns_only_of_a_failure_with_another_signature(saved, differs):
    file = Path(hunt(SUBJECT, "--runs 2")[1]["broken: common"]["file"])
    file.write_text(json.dumps(json.loads(file.read_text()) | {"signature": saved}))
    assert ("differs from the saved one" in failing(f"replay {file} --json r.json")) is differs
    others = json.loads(Path("r.json").read_text())["notices"][1:]
    assert judge(Coverage(), warnings=map(Notice.from_json, others)).exit_status == 0


def test_crashes_of_different_components_are_different_failures():
    def autoscaler():
        raise AssertionError

    def operator():
        raise AssertionError

    signatures = set()
    for component in (autoscaler, autoscaler, operator):
        with pytest.raises(AssertionError) as raised:
            SearchBudget(1024, stop=component).spend()  # any function of kactors that calls it
        signatures.add(bug_of(raised.value).signature)
    assert len(signatures) == 2
