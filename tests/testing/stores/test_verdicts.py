"""A store passes only with evidence, and an accepted failure hides no other."""

import json
from functools import partial
from unittest.mock import Mock

import attrs
import pytest
from click.testing import CliRunner

from kactors.actors import World
from kactors.checking import check
from kactors.cli.main import main
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.faults import At, For, Partition, StalledDisk, Stop
from kactors.faults.injector import FiredFault
from kactors.faults.worlds import SimTarget
from kactors.programs.network.datagrams import Datagrams
from kactors.search.campaign import Campaign
from kactors.search.limits import TimeUp
from kactors.search.run_summary import Run
from kactors.testing.evidence import add_by_signature, history_limits
from kactors.testing.stores.failover import Acknowledgement, done_without, failover_evidence
from kactors.testing.stores.report import hunt_evidence
from kactors.testing.stores.run import WRITE_AFTER, WRITE_IN, StoreSubject
from kactors.testing.stores.schedule import Measurements
from kactors.testing.stores.store import Store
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


def write(member, call=1, answer=2, leader=""):
    return Acknowledgement(call * SECOND, answer * SECOND, member, leader)


def store_of(members, *faults):
    return Store(members=dict.fromkeys(members, "sleep 1"), client=lambda _: None, faults=faults)


LEADER_AWAY = during(Stop, "m1", 2, 6)
TAKEOVER = write("m2", 3, 4)


@pytest.mark.parametrize(
    ("span", "later", "absent"),
    [
        (LEADER_AWAY, TAKEOVER, ["m1", "@leader"]),
        (LEADER_AWAY, write("m2", 3, 6), []),
        (LEADER_AWAY, write("m2", 2, 4), []),
        (during(Stop, "m1", 2, None), TAKEOVER, ["m1", "@leader"]),
        (during(Stop, "m3", 2, 6), TAKEOVER, ["m3"]),
        (during(Partition, HALVES, 2, 6), TAKEOVER, ["m1", "@leader"]),
        (during(Partition, HALVES, 2, 6), write("m1", 3, 4), []),
        (during(Partition, HALVES, 2, 6, one_way=True), TAKEOVER, []),
        (during(StalledDisk, "m1", 2, 6), TAKEOVER, []),
    ],
)
def test_a_store_does_without_a_member_that_is_away_during_a_whole_write(span, later, absent):
    earlier = [write("m3", 0, 1, leader="m3"), write("m2", leader="m1")]

    assert list(done_without([span], [*earlier, later])) == absent


@pytest.mark.parametrize(
    ("members", "is_known"),
    [
        ([], False),
        (["m1"] * 15, False),
        (["m1"] * 16, True),
        (["m2"] + ["m1"] * 15, False),
        (["m2"] + ["m1"] * 16, True),
    ],
)
def test_a_member_that_may_have_forwarded_writes_is_not_taken_for_the_leader(members, is_known):
    assert ("@leader" in done_without([LEADER_AWAY], [*map(write, members), TAKEOVER])) == is_known


@pytest.mark.parametrize(
    ("members", "fault", "absent", "observed"),
    [
        (["m1", "m2"], "stop", ["m1", "@leader"], [True]),
        (["m1", "m2"], "stop", ["m1", "m2"], [True]),
        (["m1", "m2"], "stop", ["m1"], [False]),
        (["m1", "m2"], "power", [], [False]),
        (["m1", "m2"], "clock", [], []),
        (["m1"], "stop", [], []),
    ],
)
def test_a_store_has_to_do_without_its_leader_or_each_member(members, fault, absent, observed):
    evidence = failover_evidence(store_of(members, fault), absent, Measurements(failover_s=1.0))

    assert [one.observed for one in evidence] == observed


def test_a_failover_that_the_measurement_has_not_seen_does_not_count():
    (evidence,) = failover_evidence(store_of(["m1", "m2"], "stop"), ["@leader"], Measurements())

    assert not evidence.observed
    assert "accept this if it is not meant to fail over" in evidence.lack


@pytest.mark.parametrize("code", ["not-linearizable", "isolation-anomaly"])
def test_a_history_with_an_accepted_violation_gets_a_warning(code):
    other = Notice("member-exited", "it has exited")

    assert len(history_limits([other, Notice(code, "it is wrong")])) == 1
    assert history_limits([other]) == []


@pytest.mark.slow
def test_accepted_reads_do_not_hide_a_wrong_cas():
    values, reads = {}, []

    class Forgetful:
        def __init__(self, member):
            pass

        def read(self, key):
            reads.append(key)
            return "garbage" if len(reads) < 6 else values.get(key)

        def write(self, key, value):
            values[key] = value

        def cas(self, key, expected, new):
            return False

    subject = StoreSubject(Store(members={"m1": "sleep 1000"}, client=Forgetful))

    longer = attrs.evolve(schedule(), seconds=8.0)
    outcome = subject.run(subject.accepting(longer, ["not-linearizable:a-read-*"]))

    assert outcome.new_findings[0].id == "not-linearizable:a-cas-that-wrongly-failed"
    assert "history-partly-checked" in [warning.code for warning in outcome.coverage.warnings]


ALL_PROBES = ("@leader", *map(WRITE_AFTER.format, ("stop", "power")), WRITE_IN.format("registers"))


@pytest.mark.parametrize(
    ("served", "missing", "lack", "can_be_waived"),
    [
        pytest.param(
            9, None, "too few requests", False, marks=pytest.mark.reports("enough-answers")
        ),
        pytest.param(
            11,
            "@leader",
            "no failover was seen",
            True,
            marks=pytest.mark.reports("failover-observed"),
        ),
        pytest.param(
            11,
            WRITE_AFTER.format("power"),
            "faults: power.",
            True,
            marks=pytest.mark.reports("write-after-each-fault"),
        ),
        pytest.param(
            11,
            WRITE_IN.format("registers"),
            ": registers.",
            True,
            marks=pytest.mark.reports("write-in-each-workload"),
        ),
        (11, None, "", True),
    ],
)
def test_a_hunt_needs_answers_a_failover_and_writes_after_each_kind_of_fault(
    served, missing, lack, can_be_waived
):
    campaign, store = Campaign(), store_of(["m1", "m2"], "stop", "power")
    probes = {probe: 1 for probe in ALL_PROBES if probe != missing}
    sums = {"served": served, "requests": 70}
    campaign.add(Run(scenario="", seed=0, signature="", sums=sums, probes=probes))

    coverage = Coverage().requiring(*hunt_evidence(store, campaign, Measurements(failover_s=1.0)))

    reason = judge(coverage).reason
    assert lack in reason
    assert bool(reason) == bool(lack)
    assert (judge(coverage, acceptance=Acceptance.of(["*"])).verdict == "held") == can_be_waived


def test_a_run_needs_a_decided_history_and_an_acknowledged_write(monkeypatch):
    undecided = attrs.evolve(check([]), undecided=1)
    monkeypatch.setattr("kactors.testing.stores.registers.check_history", lambda _, **__: undecided)

    outcome = in_memory()[0].run(schedule())

    decided = attrs.evolve(outcome, undecided=0)
    assert "too hard to check" in judge(outcome.coverage).reason
    assert judge(decided.coverage).verdict == "held"
    assert "no write" in judge(attrs.evolve(decided, acknowledged=0).coverage).reason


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
        return result.exit_code, json.loads(result.stdout) if result.stdout else result.stderr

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
    run = partial(store, {"values[key] = value": TWO_PROMISES, "network": "stop"}, "--no-faults")
    (first,) = run()[1]["notices"]

    status, body = run("--accept", first["id"])

    second, accepted = body["notices"]
    assert (status, body["violation"], accepted["id"]) == (1, second["text"], first["id"])
    replay = CliRunner().invoke(main, ["replay", body["file"], "--json", "-"])
    assert (replay.exit_code, json.loads(replay.stdout)["text"]) == (1, second["text"])
    status, body = run("--accept", first["id"], "--accept", second["id"])
    assert (status, body["violation"], len(body["notices"])) == (0, None, 2)


@pytest.mark.slow
@pytest.mark.parametrize(
    "ending", [pytest.param(KeyboardInterrupt, marks=pytest.mark.nightly), TimeUp]
)
def test_a_violation_without_faults_survives_the_end_of_the_hunt(store, monkeypatch, ending):
    monkeypatch.setattr("kactors.search.runner.run_series", Mock(side_effect=ending))

    status, errors = store({"values[key] = value": TWO_PROMISES}, "--keep-going")

    assert status == 2
    assert "it is gone [promise-broken:" in errors


@pytest.mark.parametrize("is_broadcast", [False, True])
def test_a_member_that_only_receives_datagrams_is_active(is_broadcast):
    with World(0) as world:
        network = world.network.tcp
        member, client = (network.stack(world.add_host(name).name) for name in ("m1", "client"))
        address = "255.255.255.255" if is_broadcast else network.names.address("m1")
        Datagrams.of(network).open(member, 7000, Mock())

        Datagrams.of(network).send(client, 7001, address, 7000, b"read")
        world.run_for(1)

        assert [SimTarget(world).activity(name) for name in ("m1", "client")] == [1, 0]
