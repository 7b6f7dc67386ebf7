"""Whole clusters under storms: they hold, runs repeat, and planted bugs are found."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import attrs
import pytest

from kactors.faults import At, Bounce, FaultPlan, For, KillActor
from kactors.testing.etcd import (
    EtcdOutcome,
    Knobs,
    Promise,
    Schedule,
    Work,
    Worker,
    hunt,
    nth_schedule,
    run,
    shrink,
)
from kactors.testing.etcd.run import is_due_to_a_fault
from kactors.testing.mutants import Edit, edited
from kactors.testing.mutants.corpus import load_corpus
from tests.seeds import usually

#: The module, whose name the package gives to its function.
MODULE = sys.modules["kactors.testing.etcd.run"]
CORPUS = load_corpus("tests.mutants")
BUSY = Schedule(
    knobs=Knobs(snapshot_entries=20, catch_up_entries=3),
    workers=(
        *(Worker(work, pace_ms=50) for work in Work),
        Worker(Work.READ, home=2),
        Worker(Work.WATCH, pick=8 + 16 + 128 + 4),
    ),
    plan=FaultPlan((
        Bounce("@leader", start=At(1.0), end=For(0.5)),
        KillActor("@f1/etcd", start=At(2.0)),
    )),
    chaos_ms=3000,
    seed=5,
)  # fmt: skip
PROGRAM = """
from tests.testing.etcd.test_run import BUSY
from kactors.testing.etcd import run
print(run(BUSY).digest)
"""


@pytest.fixture(scope="module")
def busy() -> EtcdOutcome:
    """Return the outcome of a run with clients of every sort."""
    return run(BUSY)


def test_clients_of_every_sort_are_served(busy: EtcdOutcome) -> None:
    """Requests, watches, leases and faults all happen, and nothing is wrong."""
    assert busy.violation is None, busy.violation
    assert busy.answered > 50
    assert busy.revisions > 30
    assert busy.responses > 20
    assert busy.leases >= 1
    assert busy.counts["Bounce"].felt == 1
    assert busy.virtual_s > 4


@pytest.mark.slow
def test_a_run_repeats_in_another_process(busy: EtcdOutcome) -> None:
    """With another hash seed, too: the digest covers every message."""
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM],
        env={**os.environ, "PYTHONHASHSEED": "4242"},
        capture_output=True,
        text=True,
        check=True,
    )

    assert done.stdout.strip() == busy.digest


@pytest.mark.slow
def test_seeded_storms() -> None:
    """A hunt on the real code finds nothing, and sums up what it did."""
    storms = usually(20, nightly=100)

    result = hunt(7, range(storms))

    assert result.found is None, result.found
    assert result.schedules == storms
    assert result.virtual_s > 8 * storms
    assert result.answered > 17 * storms
    assert result.responses > 5 * storms
    assert result.leases > storms
    assert sum(count.felt > 0 for count in result.counts.values()) > 15


@pytest.mark.slow
def test_a_planted_bug_is_found_and_made_small() -> None:
    """The trial that finds it is shrunk to a schedule that still does."""
    with CORPUS.named("etcd-group-commit-without-sync").apply():
        found = hunt(3, range(40)).found
        assert found is not None
        smallest = shrink(found, runs_max=25)

    assert found.violation is not None
    assert smallest.violation is not None
    assert smallest.violation.promise == found.violation.promise
    assert len(smallest.schedule.plan.faults) <= len(found.schedule.plan.faults)
    assert run(smallest.schedule).violation is None


def test_a_hunt_ends_with_what_it_finds() -> None:
    with CORPUS.named("etcd-group-commit-without-sync").apply():
        result = hunt(3, range(1000), schedule_of=nth_schedule)

    assert result.found is not None
    assert result.schedules < 100


def test_trials_of_good_code_find_nothing() -> None:
    """The subject of the mutants sees only what is wrong."""
    assert run(nth_schedule(7, 4)).violation is None


@contextmanager
def planted(module_name: str, name: str, before: str, after: str) -> Iterator[None]:
    """Plant a bug."""
    with edited(Edit(module_name, name, before, after))():
        yield


PLAIN = attrs.evolve(
    BUSY, knobs=Knobs(), workers=(Worker(Work.WRITE), Worker(Work.LEASE)), plan=FaultPlan()
)


@pytest.mark.slow
@pytest.mark.objects(Promise.LEASE_LATE)
def test_a_lease_that_never_ends_is_late(monkeypatch: pytest.MonkeyPatch) -> None:
    """A lease must end once no client keeps it alive."""
    monkeypatch.setattr("kactors.etcd.lease.keeper.Expiry.expired", lambda *_, **__: ())

    violation = run(PLAIN).violation

    assert violation is not None
    assert violation.promise is Promise.LEASE_LATE


@pytest.mark.objects(Promise.PROGRESS)
def test_who_never_leads_makes_no_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    """A cluster that nothing disturbs must have a leader soon."""
    monkeypatch.setattr(MODULE, "_START", 2.0)
    monkeypatch.setattr("kactors.testing.etcd.cluster.Cluster.leader", lambda _: None)

    violation = run(PLAIN).violation

    assert violation is not None
    assert violation.promise is Promise.PROGRESS
    assert violation.detail == "no member became leader"


@pytest.mark.objects(Promise.NO_BUG)
def test_an_assertion_of_a_member_is_a_finding() -> None:
    """A member may not end by itself without a fault that is a reason."""
    with planted(
        "kactors.etcd.server.store", "Store._apply_put",
        "return", "assert len(self.mvcc.log) < 9, 'no more'; return",
    ):  # fmt: skip
        violation = run(PLAIN).violation

    assert violation is not None
    assert violation.promise is Promise.NO_BUG


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("0 < revision < self.compacted", "0 < revision <= self.compacted"),
        ("revision > self.read_revision", "revision >= self.read_revision"),
    ],
)
def test_a_refused_read_of_a_revision_that_exists_is_a_finding(before: str, after: str) -> None:
    with planted("kactors.etcd.mvcc.kvstore", "Mvcc.check_readable", before, after):
        violation = run(attrs.evolve(PLAIN, workers=(Worker(Work.COMPACT),))).violation

    assert violation is not None
    assert violation.signature == ("ANSWER", "refused")


@pytest.mark.slow
def test_a_refused_watch_from_the_compact_revision_is_a_finding() -> None:
    before, after = "start < self.mvcc.compacted", "start <= self.mvcc.compacted"
    with planted("kactors.etcd.mvcc.watchers", "Watchers.create", before, after):
        violation = run(attrs.evolve(PLAIN, workers=(Worker(Work.COMPACT),), seed=1)).violation

    assert violation is not None
    assert violation.signature == ("WATCH", "COMPACTED")


def test_a_bug_of_the_harness_is_not_swallowed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every exception is reported with its name."""

    def fail(*_: object) -> None:
        raise RuntimeError("the judge is ill")

    monkeypatch.setattr(MODULE, "lease_violations", fail)

    violation = run(PLAIN).violation

    assert violation is not None
    assert (violation.promise, violation.detail) == (
        Promise.NO_BUG,
        "RuntimeError: the judge is ill",
    )
    assert "the judge is ill" in violation.text


def test_members_with_other_hashes_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    """The last look is at everything that a member has, by its own hash."""
    numbers = iter(range(100))
    monkeypatch.setattr(
        "kactors.etcd.mvcc.Mvcc.hash_from_scratch", lambda _: next(numbers), raising=True
    )

    violation = run(PLAIN).violation

    assert violation is not None
    assert violation.signature == ("ONE_STATE", "hash")


@pytest.mark.parametrize(
    ("cause", "is_excused"), [(OSError(), True), (ValueError("Disk OSError"), False), (None, False)]
)
def test_the_class_of_its_cause_excuses_the_end_of_a_member(cause, is_excused):
    error = RuntimeError("it has given up")
    error.__cause__ = cause

    assert is_due_to_a_fault(ExceptionGroup("all", [KeyError(), error])) == is_excused
