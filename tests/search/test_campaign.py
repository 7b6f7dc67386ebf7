"""A campaign adds up its runs, and lists the seeds of each failure."""

import pytest

from kactors.evidence.notice import Notice, joint_fields
from kactors.faults.injector import Counts
from kactors.search.campaign import Campaign, Failure
from kactors.search.run_summary import Run
from kactors.testing.evidence import add_by_signature

KNOWN = Notice("violation", "known")


def run_of(seed, signature, **fields):
    return Run(scenario="a", seed=seed, signature=signature, **fields)


def campaign_of(*runs, **options):
    campaign = Campaign(**options)
    for run in runs:
        campaign.add(run)
    return campaign


def test_the_counts_of_runs_add_up():
    counts = {"faults": {"kill": Counts(1, 0, 0)}, "probes": {"p": 2}, "sums": {"s": 3}}

    campaign = campaign_of(
        *(run_of(seed, "lost", accepted=(KNOWN,), **counts) for seed in (1, 2, 3)), alike=2
    )

    (failure,) = campaign.failures.values()
    assert (campaign.faults["kill"].armed, campaign.probes, campaign.sums) == (
        3,
        {"p": 6},
        {"s": 9},
    )
    assert (failure.seeds, failure.starts, campaign.passed_over) == ([1, 2, 3], {0, 1}, [KNOWN] * 3)


@pytest.mark.parametrize(
    ("started", "ids"), [([0, 0], ["fault-never-started:leader"]), ([1, 0], [])]
)
def test_a_role_is_untested_if_no_run_has_struck_it(started, ids):
    campaign = campaign_of(*(run_of(0, "", roles={"leader": count}) for count in started))

    assert [warning.id for warning in campaign.coverage["a"].warnings] == ids


@pytest.mark.parametrize(
    ("details", "lines"),
    [
        ([], []),
        ([("fast", "")], ["runs by detail: 1 fast; 0 exact"]),
        (
            [("exact", "of etcd"), ("fast", "")],
            ["runs by detail: 1 exact; 1 fast", "1 exact because of etcd"],
        ),
    ],
)
def test_the_runs_are_counted_by_their_detail(details, lines):
    runs = (run_of(0, "", detail=detail, exact_because=why) for detail, why in details)

    assert [*campaign_of(*runs).detail_lines()] == lines


TWENTY = f"seeds: {', '.join(map(str, range(20)))}"


@pytest.mark.parametrize(
    ("count", "commands", "lines"),
    [
        (1, {0: "zero"}, []),
        (2, {0: "zero", 1: "one"}, ["seeds: 0, 1", "to open another seed, such as 1: one"]),
        (20, {}, [TWENTY]),
        (21, {}, [f"{TWENTY} and 1 more (all of them with --report or --json)"]),
    ],
)
def test_twenty_seeds_of_a_failure_are_shown(count, commands, lines):
    failure = Failure(run_of(0, "lost"), seeds=[*range(count)], commands=commands)

    assert [*failure.other_runs("seed")] == lines


@pytest.mark.parametrize(("replay", "again"), [("", ""), ("it.json", "kactors replay it.json")])
def test_only_a_failure_with_a_file_can_be_replayed(replay, again):
    assert Failure(run_of(0, "lost", replay=replay)).again == again


@pytest.mark.parametrize(("names", "causes"), [("aa", 1), ("ab", 2)])
def test_a_cause_does_not_hide_another_with_its_signature_or_in_its_group(names, causes):
    findings = {}
    for name in names:
        add_by_signature(findings, "lost", Notice("violation", "", name=name))

    assert len(findings) == causes
    assert (joint_fields({"name": name} for name in names) == {"name": "a"}) == (causes == 1)
