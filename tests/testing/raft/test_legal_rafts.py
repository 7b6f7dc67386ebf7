"""No legal variation of Raft is rejected, and the bugs that resemble one are still found."""

import time  # noqa: TID251 - read by classes under test

import pytest

from kactors.checking.raft_violations import Invariant
from kactors.testing.raft import (
    Calm,
    ClassRaft,
    Kind,
    Knobs,
    RaftFault,
    Schedule,
    Target,
    nth_schedule,
    run,
)
from kactors.testing.raft.adapters.class_adapter import UnknownShape
from kactors.testing.raft.adapters.load import implementation_of
from kactors.testing.raft.checks.adapter_check import check_adapter
from kactors.testing.raft.simulation.clients import Guarantee
from tests.testing.raft import legal_rafts as legal
from tests.testing.raft.few_checks import failed_check
from tests.testing.raft.serving_rafts import Plain, WallTimeouts

FAULTS = (
    RaftFault(Kind.PROPOSE_AND_ISOLATE, span_ms=4000),
    RaftFault(Kind.CLOCK_BACK, after_ms=4500, span_ms=2000, pick=1),
    RaftFault(Kind.BOUNCE_ALL, after_ms=500),
    RaftFault(Kind.CLOCK_JUMP, Target.ANY, after_ms=500),
    RaftFault(Kind.REPLAY, after_ms=3000),
)


@pytest.mark.slow
@pytest.mark.parametrize(
    "raft", legal.LEGAL_RAFTS, ids=lambda raft: getattr(raft, "__name__", None) or raft.name
)
def test_a_legal_raft_passes(raft):
    implementation = implementation_of(raft)

    assert failed_check(implementation) is None
    for seed, calm in enumerate((Calm.ALL, Calm.QUORUM)):
        knobs = Knobs(latency_ms=50, load_ms=500, lease_reads=bool(seed))
        outcome = run(Schedule(knobs=knobs, faults=FAULTS, calm=calm, seed=seed), implementation)
        assert outcome.violation is None
        assert outcome.acknowledged
        assert not outcome.limits


@pytest.mark.slow
def test_a_leader_gets_the_time_to_step_back_through_a_long_log():
    assert run(nth_schedule(69, 74, WallTimeouts), WallTimeouts).violation is None


class _Late(Plain):
    def wait(self):
        self.patience = self.rng.randint(10, 20) * (1 if hasattr(self, "patience") else 23)


class _LatePreVote(_Late, legal.PreVote):
    pass


class _AtOnce(WallTimeouts):
    def wait(self):
        is_first = not hasattr(self, "deadline")
        super().wait()
        self.deadline *= not is_first


class _Comparing(WallTimeouts):
    def tick(self, now):
        self.patience = 2 if now < self.deadline else 0
        Plain.tick(self)

    def wait(self):
        self.deadline = time.time() + self.rng.uniform(0.15, 0.3)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("made", "timeout"),
    [(_Late, 15), (_LatePreVote, 15), (legal.Eager, 225), (_AtOnce, 0.225), (_Comparing, 0.225)],
)
def test_time_is_scaled_to_the_timeout_under_a_leader(made, timeout):
    pace = ClassRaft(made).pace

    assert 10 <= timeout / (pace.step * pace.calls) <= 22


@pytest.mark.slow
def test_a_stated_timeout_counts_and_is_compared_with_the_measured_one():
    assert not ClassRaft(Plain, election_timeout=15).limits
    stated = ClassRaft(Plain, election_timeout=150)

    assert stated.pace.calls == 10
    assert "of 150, but its followers wait for" in run(Schedule(), stated).limits[0]
    with pytest.raises(UnknownShape, match="use a positive number"):
        ClassRaft(Plain, election_timeout=0)


def test_heartbeats_that_are_as_rare_as_elections_are_reported():
    class Rare(Plain):
        def replicate(self, peer):
            if self.patience % 12 == 0:
                super().replicate(peer)

    assert "sends heartbeats only every 12; state the" in ClassRaft(Rare).limits[0]


class _ClearsAnyVote(Plain):
    def on_append(self, *message):
        self.voted_for = None
        super().on_append(*message)


class _AppliesAgain(legal.LiteralCommit):
    def apply(self):
        self.last_applied = self.commit_index


def test_a_vote_for_the_winner_must_not_be_cleared():
    assert run(Schedule(), _ClearsAnyVote).violation.invariant == Invariant.VOTE_ONCE


@pytest.mark.slow
def test_a_commit_index_may_go_back_only_if_nothing_is_applied_again():
    schedule = Schedule(
        knobs=Knobs(members=5, latency_ms=50, sync_ms=5),
        faults=(RaftFault(Kind.BRIDGE, span_ms=1600),),
        warm_up_ms=2400,
        wind_down_ms=13424,
        seed=3468191206,
    )

    assert run(schedule, _AppliesAgain).violation.invariant == Invariant.MONOTONE_COMMIT
    assert run(schedule, legal.LiteralCommit).violation is None


def test_a_committed_entry_in_the_middle_of_a_log_must_not_change():
    class Copying(Plain):
        def tick(self):
            if self.state == "follower" and self.commit_index > 6:
                self.log[2] = self.log[3]
            super().tick()

    assert "replaced the committed entry 3" in run(Schedule(), Copying).violation.text


def test_the_commit_index_of_a_leader_must_not_go_back():
    class Wavering(legal.LiteralCommit):
        def tick(self):
            self.commit_index -= self.state == "leader" and self.commit_index > 2
            super().tick()

    assert run(Schedule(), Wavering).violation.invariant == Invariant.MONOTONE_COMMIT


@pytest.mark.slow
@pytest.mark.parametrize(("answer", "rule"), [(None, None), (True, Guarantee.CONFIRMED_SURVIVES)])
def test_the_first_checks_let_a_follower_lose_a_command_unless_it_confirms_it(answer, rule):
    class Losing(legal.Answering):
        def submit_for(self, command, tell):
            return super().submit_for(command, tell) if self.state == "leader" else tell(answer)

    failed = check_adapter(implementation_of(Losing))

    assert (failed and failed.violation.invariant) == rule
