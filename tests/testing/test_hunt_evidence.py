"""The least that hunts and their runs need for a pass, from results that are given."""

from importlib import import_module
from unittest.mock import Mock

import attrs
import pytest

from kactors.checking.availability import Availability
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import judge
from kactors.faults import At, FaultPlan, For, Stop
from kactors.faults.injector import Counts
from kactors.runtime.statements import exception_fields
from kactors.search.campaign import Campaign
from kactors.search.junit import as_junit
from kactors.search.run_summary import Run, run_of
from kactors.search.runner import Runner
from kactors.testing.maelstrom.cluster import Cluster
from kactors.testing.raft import OURS, Change, Inconclusive
from kactors.testing.raft.checks.adapter_check import hunt_evidence
from kactors.testing.raft.checks.configurations import History
from kactors.testing.raft.checks.progress_phase import _choose_core
from kactors.testing.raft.report import hunt_report
from kactors.testing.raft.source import RaftSource
from kactors.testing.stores.failover import done_without
from tests.search.test_causes import Toy, campaign_of
from tests.testing.maelstrom.test_evidence import PASSED
from tests.testing.stores.test_verdicts import LEADER_AWAY, TAKEOVER, write

PLAN = FaultPlan([Stop("n1", start=At(1), end=For(1))])


@pytest.mark.parametrize("writes", [0, 1])
def test_one_write_is_enough_for_a_raft(writes):
    assert [one.observed for one in hunt_evidence(OURS, Acceptance(), writes)] == [bool(writes)]


@pytest.mark.kubernetes
def test_one_answer_is_enough_for_etcd(monkeypatch):
    subject = import_module("kactors.testing.etcd.subject")
    results = [Mock(found=None, counts={}, answered=count) for count in (1, 0)]
    monkeypatch.setattr(subject, "explore", Mock(side_effect=results))

    assert subject.hunt(0, ()).answered == 1
    with pytest.raises(Inconclusive, match="no request was answered"):
        subject.hunt(0, ())


@pytest.mark.parametrize(
    ("settings", "fired", "status"), [({}, 0, 0), ({"plan": PLAN}, 0, 3), ({"plan": PLAN}, 1, 0)]
)
def test_a_given_fault_of_maelstrom_has_to_start(settings, fired, status):
    outcome = attrs.evolve(
        PASSED,
        settings=attrs.evolve(PASSED.settings, **settings),
        plan=PLAN,
        faults={"Stop": Counts(1, fired, 0)},
    )

    assert judge(outcome.coverage).exit_status == status


@pytest.mark.parametrize(
    ("code", "can_go_on", "ends"),
    [("known", True, False), ("known", False, True), ("new", True, True)],
)
def test_maelstrom_goes_on_only_after_an_accepted_failure_that_allows_it(code, can_go_on, ends):
    cluster = Mock(ended_early=False, over=False, _settings=Mock(accepted=["known"]))

    Cluster.fail(cluster, Notice(code, ""), can_go_on=can_go_on)

    assert (cluster.ended_early, cluster.over) == (ends, ends)


def test_the_latest_write_before_a_fault_names_the_leader():
    writes = [write("m2"), write("m2"), write("m2", leader="m1"), TAKEOVER]

    assert "@leader" in done_without([LEADER_AWAY], writes)


def test_a_run_brings_its_first_new_cause_and_later_ones_refer_to_it():
    campaign = campaign_of()

    added = [campaign.add(run_of(Toy(), seed, Toy().run(("lost", "stale")))) for seed in (0, 1)]

    assert (added[0].run.text, added[0].count, added[1]) == ("lost", 2, None)
    first, second = as_junit(campaign).split("<failure")[1:]
    assert "in the same way" not in first
    assert "lost [violation:toy:lost]\nseed 0 fails in the same way" in second


@pytest.mark.parametrize(
    ("numbers", "out_of_time", "codes"),
    [([-1], False, set()), ([0], True, {"sizes", "too-few-schedules"}), ([0, 1], True, {"sizes"})],
)
def test_a_rafts_hunt_warns_only_of_what_its_schedules_have_left(
    numbers, out_of_time, codes, monkeypatch
):
    monkeypatch.setattr(hunt_report, "HostedRaft", type(OURS))
    monkeypatch.setattr(hunt_report, "_SCHEDULES_MIN", 2)
    monkeypatch.setattr(hunt_report, "untested_sizes", lambda *_: [Notice("sizes", "")])
    campaign = Campaign()
    for number in numbers:
        campaign.add(Run(scenario="", seed=number, signature=""))

    _, judgement = hunt_report.conclude(
        RaftSource(""), campaign, Runner(out_of_time=out_of_time), 2, ""
    )

    assert {one.code for one in judgement.warnings} & {"sizes", "too-few-schedules"} == codes


def test_progress_is_demanded_only_of_a_quorum_that_survives_an_uncommitted_change():
    disk = Mock(last_index=1, commit_index=0, entry=lambda _: (1, Change(removed=(3,))))
    processes = {member: Mock(member=member, storage=disk, up=False) for member in (1, 2, 3)}
    book = Mock(history=History((1, 2, 3), lambda change: change))
    for seed in range(10):
        world = Mock(seed=seed, processes=processes, rulebook=book, knobs=Mock(members=3))

        assert {1, 2} <= {process.member for process in _choose_core(world)}


def test_the_calls_of_all_runs_add_up_and_the_longest_gap_names_its_seed():
    campaign = Campaign()
    for seed in (1, 2):
        row = Availability(
            service="web", calls=5, served=4, longest_gap_s=seed, gap_from="n1", gap_at_s=0
        )
        campaign.add(Run(scenario="shop", seed=seed, signature="", availability=(row,)))

    (total,) = campaign.availability.values()
    assert (total.calls, total.served, total.gap_from) == (10, 8, "n1, seed 2")


def test_an_assertion_within_kactors_is_one_cause_whoever_has_called_it(monkeypatch):
    monkeypatch.setattr(f"{exception_fields.__module__}.is_foreign", lambda _: False)

    def fail():
        raise AssertionError

    with pytest.raises(AssertionError) as first:
        fail()
    with pytest.raises(AssertionError) as second:
        fail()

    assert exception_fields(first.value) == exception_fields(second.value)
