"""A store passes only with evidence, and an accepted failure hides no other."""

import json
from functools import partial
from unittest.mock import Mock

import attrs
import pytest
from click.testing import CliRunner

from kactors.checking import check
from kactors.cli.main import main
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.faults import At, For, Partition, StalledDisk, Stop
from kactors.faults.injector import FiredFault
from kactors.search.campaign import Campaign, Run
from kactors.search.limits import TimeUp
from kactors.testing.evidence import add_by_signature
from kactors.testing.stores.failover import Acknowledgement, failover_evidence, failover_probes
from kactors.testing.stores.report import hunt_evidence
from kactors.testing.stores.run import ANSWERS_MIN
from tests.testing.stores.test_operations import in_memory, schedule
from tests.testing.stores.test_single_runs import STORE

SECOND = 10**9
HALVES = (("m2", "m3"), ("m1",))
TWO_PROMISES = """values[key] = value
        if value.endswith(".2"):
            raise BrokenPromise("it is gone")
        if value.endswith(".20"):
            raise BrokenPromise("it is gone")"""


def during(kind, target, start, end, **options):
    fault = kind(target, start=At(start), end=For(1), **options)
    return FiredFault(fault, round(start * SECOND), end and round(end * SECOND), felt=True)


def write(member, call, answer):
    return Acknowledgement(call * SECOND, answer * SECOND, member, leader=member)


LEADER_AWAY = during(Stop, "m1", 2, 6)


@pytest.mark.parametrize(
    ("spans", "writes", "observed"),
    [
        pytest.param([LEADER_AWAY], [write("m2", 3, 4)], [True], id="another member takes over"),
        pytest.param([LEADER_AWAY], [write("m2", 3, 6)], [False], id="answered too late"),
        pytest.param([LEADER_AWAY], [write("m2", 2, 4)], [False], id="asked too early"),
        pytest.param([during(Partition, HALVES, 2, 6)], [write("m2", 3, 4)], [True], id="majority"),
        pytest.param(
            [during(Partition, HALVES, 2, 6)], [write("m1", 3, 4)], [False], id="minority"
        ),
        pytest.param([during(Stop, "m2", 2, 6)], [write("m1", 3, 4)], [False], id="a follower"),
        pytest.param(
            [LEADER_AWAY, during(Stop, "m3", 6, 9)],
            [write("m2", 3, 4)],
            [False],
            id="a hidden leader",
        ),
        pytest.param(
            [LEADER_AWAY, during(Stop, "m3", 5, 9)], [write("m2", 3, 4)], [True], id="two are away"
        ),
        pytest.param([during(Stop, "m1", 8, None)], [], [False], id="two seconds"),
        pytest.param([during(Stop, "m1", 8.1, 15)], [], [], id="the clients stop"),
        pytest.param([LEADER_AWAY, during(Stop, "m2", 2, 6)], [], [], id="a majority is away"),
        pytest.param([during(Partition, HALVES, 2, 6, one_way=True)], [], [], id="one way"),
        pytest.param([during(StalledDisk, "m1", 2, 6)], [], [], id="nobody is away"),
    ],
)
def test_a_failover_is_a_write_while_the_leader_is_away(spans, writes, observed):
    earlier = [write("m3", 0, 1), write("m1", 1, 2)]
    probes = dict.fromkeys(failover_probes(spans, [*earlier, *writes], 10 * SECOND), 1)

    assert [one.observed for one in failover_evidence(["m1", "m3"], probes)] == observed
    assert failover_evidence(["m1"], probes) == []


@pytest.mark.reports("enough-answers", "failover-observed")
def test_a_hunt_needs_answers_and_a_failover_of_which_only_the_second_can_be_waived():
    probes = dict.fromkeys(failover_probes([LEADER_AWAY], [], 10 * SECOND), 1)

    def reason(answered, *accepted):
        campaign = Campaign(probes=probes)
        for seed in range(2):
            campaign.add(Run(scenario="", seed=seed, signature="", sums={"answered": answered}))
        coverage = Coverage().requiring(*hunt_evidence(["m1", "m2"], campaign))
        return judge(coverage, acceptance=Acceptance.of(accepted)).reason

    assert "too few requests" in reason(ANSWERS_MIN - 1, "*")
    assert "no failover was seen" in reason(ANSWERS_MIN)
    assert not reason(ANSWERS_MIN, "missing-evidence:failover-observed")


def test_a_run_needs_a_decided_history_and_an_acknowledged_write(monkeypatch):
    undecided = attrs.evolve(check([]), undecided=1)
    monkeypatch.setattr("kactors.testing.stores.run.check_history", lambda _: undecided)

    outcome = in_memory()[0].run(schedule())

    decided = attrs.evolve(outcome, undecided=0)
    reads = tuple(operation for operation in outcome.history if operation.result)
    assert "too hard to check" in judge(outcome.coverage).reason
    assert judge(decided.coverage).verdict == "held"
    assert "no write" in judge(attrs.evolve(decided, history=reads).coverage).reason


def test_two_causes_with_one_signature_are_both_kept():
    findings = {}
    for status, text in ((1, "first"), (1, "again"), (2, "other")):
        add_by_signature(findings, "exit", Notice("member-exited", text, status=status))

    assert findings == {"exit": "first", "exit: member-exited:2": "other"}


@pytest.fixture
def store(tmp_path, monkeypatch, jobs_here):
    monkeypatch.chdir(tmp_path)

    def run(replacements, *options):
        source = "from kactors.testing import BrokenPromise" + STORE.format(seconds=0)
        for old, new in replacements.items():
            source = source.replace(old, new)
        (tmp_path / "store.py").write_text(source)
        result = CliRunner().invoke(main, ["store", "store.py", "--json", "-", *options])
        return result.exit_code, json.loads(result.stdout)

    return run


@pytest.mark.slow
def test_a_store_whose_backup_never_takes_over_is_inconclusive(store):
    with_backup = {
        '"m1": "sleep 1000"': '"m1": "sleep 1000", "m2": "sleep 1000"',
        "member):": "member):\n        if member == 'm2': raise Refused",
    }

    status, body = store(with_backup, "--runs", "1", "--fault", "stop", "--accept=*took-effect")

    assert status == 3
    assert body["inconclusive"].startswith("no failover was seen")


@pytest.mark.slow
@pytest.mark.reports("promise-broken")
def test_a_run_goes_on_after_an_accepted_promise(store):
    run = partial(store, {"values[key] = value": TWO_PROMISES, "cut": "stop"}, "--no-faults")
    (first,) = run()[1]["notices"]

    status, body = run("--accept", first["id"])

    second, accepted = body["notices"]
    assert (status, body["violation"], accepted["id"]) == (1, second["text"], first["id"])
    status, body = run("--accept", first["id"], "--accept", second["id"])
    assert (status, body["violation"], len(body["notices"])) == (0, None, 2)


@pytest.mark.slow
@pytest.mark.parametrize("ending", [KeyboardInterrupt, TimeUp])
def test_a_violation_without_faults_survives_the_end_of_the_hunt(store, monkeypatch, ending):
    monkeypatch.setattr("kactors.search.runner.run_series", Mock(side_effect=ending))

    status, body = store({"values[key] = value": TWO_PROMISES})

    assert (status, body["promise"], body["faults"]) == (1, "client", [])
