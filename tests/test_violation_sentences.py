"""The sentence with which each property reports a violation; ``pytest -rP`` prints the table."""

import itertools
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kactors.checking.raft_invariants import RaftObserver
from kactors.checking.raft_view import Ack, Role
from kactors.checking.raft_violations import Invariant, RaftCheck
from kactors.etcd.messages.kv import Put
from kactors.raft.core import Raft
from kactors.testing.etcd.answers import Answers
from kactors.testing.etcd.truth import Truth
from kactors.testing.etcd.violation import Promise
from kactors.testing.etcd.watching import watch_violations
from kactors.testing.etcd.workers import KeptAlive, lease_violations
from kactors.testing.raft import OURS, Calm, Knobs, Members
from kactors.testing.raft.checks import recovery_phase
from kactors.testing.raft.checks.recovery_phase import Goal, RecoveryPhase, run_recovery_phase
from kactors.testing.raft.hosted.promises import Durability
from kactors.testing.raft.simulation.world import Broken, World
from tests.checking.test_raft_invariants import Cluster
from tests.testing.etcd.replicas import Replica
from tests.testing.etcd.test_answers import LIES
from tests.testing.etcd.test_answers import model as log_of_answers
from tests.testing.etcd.test_leases import ended
from tests.testing.etcd.test_watching import BROKEN_WATCHES
from tests.testing.etcd.test_watching import model as log_of_watches
from tests.testing.maelstrom.test_workloads import CASES, finding

pytestmark = pytest.mark.slow


def _members(*logs: list[int], term: int = 1, **last: object) -> Callable[[], RaftObserver]:
    """Return a cluster whose first member takes one more step."""

    def run() -> RaftObserver:
        cluster = Cluster(*logs, term=term)
        cluster.step(1, **last)  # type: ignore[arg-type] # as the rows below have them
        return cluster.observer

    return run


def _lead(change: Callable[[Cluster], None], *logs: list[int]) -> Callable[[], RaftObserver]:
    """Return a cluster whose first member leads, before something happens."""

    def run() -> RaftObserver:
        cluster = Cluster(*logs, term=2)
        cluster.step(1, role=Role.LEADER, commit=len(logs[0]))
        change(cluster)
        return cluster.observer

    return run


def _observe(*calls: Callable[[RaftObserver], None]) -> Callable[[], RaftObserver]:
    def run() -> RaftObserver:
        observer = RaftObserver()
        for call in calls:
            call(observer)
        return observer

    return run


def _shorter(cluster: Cluster) -> None:
    cluster.disks[0].terms.pop()
    cluster.step(1, role=Role.LEADER, commit=1)


def _newer_leader(cluster: Cluster) -> None:
    cluster.disks[2].term = 3
    cluster.step(3, role=Role.LEADER)


def _older(cluster: Cluster) -> None:
    cluster.disks[0].term = 1
    cluster.step(1)


def _vote_twice(cluster: Cluster) -> None:
    for cluster.disks[1].vote in (1, 3):
        cluster.step(2)


#: What breaks each property of Raft.
RAFT = {
    Invariant.ELECTION_SAFETY: _lead(lambda it: it.step(2, role=Role.LEADER), [1], [1]),
    Invariant.LEADER_APPEND_ONLY: _lead(_shorter, [1, 1], [1, 1]),
    Invariant.LOG_MATCHING: _members([1, 3], [2, 3], term=3),
    Invariant.LEADER_COMPLETENESS: _lead(_newer_leader, [1, 1], [1, 1], [1]),
    Invariant.STATE_MACHINE_SAFETY: _members([1], commit=2),
    Invariant.MONOTONE_TERM: _lead(_older, [1], [1]),
    Invariant.MONOTONE_COMMIT: _lead(lambda it: it.step(1, role=Role.LEADER), [1], [1]),
    Invariant.VOTE_ONCE: _lead(_vote_twice, [1], [1]),
    Invariant.PERSISTED_BEFORE_SENT: _lead(
        lambda it: it.observer.sent(2, (Ack(2, 4),), it.disks[1]), [1], [1]
    ),
    Invariant.COMMITTED_ON_QUORUM: _members([1], role=Role.LEADER, commit=1),
    Invariant.LINEARIZABLE_READ: _observe(lambda it: it.answered(1, 3, 4)),
    Invariant.EXACTLY_ONCE: _observe(lambda it: it.applied(1, 5, 4, "")),
    Invariant.SNAPSHOT_IS_STATE: _observe(
        lambda it: it.applied(1, 3, 3, "this"), lambda it: it.restored(2, 3, "that")
    ),
}


def _raft() -> Iterator[tuple[str, str]]:
    assert set(RAFT) == set(Invariant)
    for invariant, run in RAFT.items():
        broken = run().broken
        assert broken is not None, invariant
        assert broken.invariant == invariant
        yield invariant, broken.text


NEWER_TERMS = itertools.count(1)
#: What keeps a healed cluster from each goal.
RECOVERY: dict[Goal, tuple[object, str, Callable[..., object]]] = {
    Goal.SERVES: (RecoveryPhase, "serves", lambda _: False),
    Goal.SETTLES: (RecoveryPhase, "settled", lambda _: False),
    Goal.CONVERGES: (RecoveryPhase, "converged", lambda _: False),
    Goal.READS: (RecoveryPhase, "read", lambda _: False),
    Goal.TRANSFERS: (Raft, "transfer_leadership", lambda *_: None),
    Goal.RESTS: (RecoveryPhase, "terms", lambda _: [next(NEWER_TERMS)]),
    Goal.AGREES: (recovery_phase, "members_of", lambda view: Members((view.role == "leader",))),
}


def _recovery() -> Iterator[tuple[str, str]]:
    assert set(RECOVERY) == set(Goal)
    for goal, broken in RECOVERY.items():
        world = World(OURS, Knobs(load_ms=0), seed=6, liveness=False)
        world.begin()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(*broken)
            with pytest.raises(Broken) as caught:
                run_recovery_phase(world, Calm.ALL)
        assert caught.value.violation.invariant == goal
        yield goal, caught.value.violation.text


def _store() -> Iterator[tuple[str, str]]:
    truth = Truth(lambda: 5)
    one, other = Replica(truth, "m1"), Replica(truth, "m2")
    one.apply(None, Put(b"a", b"1"))
    other.apply(None, Put(b"a", b"2"))
    assert truth.broken is not None
    yield Promise.ONE_LOG, truth.broken.text
    for violation in lease_violations(ended(2_000_000_000), [KeptAlive(1, 3, 5_000_000_000)]):
        yield violation.promise, violation.text
    for asked, _ in LIES:
        answers = Answers(lambda: 0)
        answers.all.extend(asked)
        for violation in answers.violations(log_of_answers()):
            yield violation.promise, violation.text
    for watch, _ in BROKEN_WATCHES:
        for violation in watch_violations(log_of_watches(), [watch]):
            yield violation.promise, violation.text


def _maelstrom() -> Iterator[tuple[str, str]]:
    for workload, lines, last, problem in CASES:
        if problem:
            text = finding(workload, lines, last).problems[0].splitlines()[0]
            yield workload, f"{text[0].upper()}{text[1:].rstrip(':')}."


def test_each_violation_begins_with_a_sentence_about_what_happened() -> None:
    table = [*_raft(), *_recovery(), *_store(), *_maelstrom()]

    for name, text in table:
        print(f"{name}\n    {text}")  # noqa: T201 - the table is for people
        assert text[0].isupper(), text
        assert text.endswith("."), text
        assert not {"None", "()", "[]"} & set(text.split()), text


def test_each_named_check_has_a_test_in_which_it_objects() -> None:
    """The rules of single steps have theirs in ``test_rules.py``, which takes each of them."""
    sources = (file.read_text() for file in Path(__file__).parent.glob("testing/**/test_*.py"))
    markers = re.findall(r"mark\.objects\(([^)]*)\)", "".join(sources))
    marked = set(re.findall(r"[\w.]+", " ".join(markers)))
    in_tables = {*RAFT, *RECOVERY, *dict(_store())}
    groups = {Promise, Durability, *RaftCheck.__subclasses__()}

    others = (check for group in groups for check in group if check not in in_tables)

    assert {f"{type(check).__name__}.{check.name}" for check in others} - marked == set()
