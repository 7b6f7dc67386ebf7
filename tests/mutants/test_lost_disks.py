"""Schedules in which a leader gets acknowledgements of a disk that is lost by then."""

import pytest

from kactors.checking.raft_violations import Invariant
from kactors.testing.mutants.corpus import load_corpus
from kactors.testing.raft import Kind, Knobs, RaftFault, Schedule, Target, run

CORPUS = load_corpus("tests.mutants")
#: Counts out the last member, here the learner.
LEARNER = 839


def lost_disk(inflight: int) -> Schedule:
    """A learner loses its disk and recovers; its earlier acknowledgements arrive again."""
    return Schedule(
        knobs=Knobs(latency_ms=50, inflight=inflight, load_ms=0, in_order=True),
        faults=(
            RaftFault(Kind.CHANGE),
            RaftFault(Kind.STALLED_DISK, Target.ANY, after_ms=2000, span_ms=1600, pick=1),
            RaftFault(Kind.STALLED_DISK, Target.ANY, span_ms=1600, pick=2),
            RaftFault(Kind.BURST, pick=3),
            RaftFault(Kind.LOSE_DISK, Target.ANY, after_ms=1000, span_ms=1, pick=LEARNER),
            RaftFault(Kind.DEAF, Target.ANY, after_ms=900, span_ms=1000, pick=LEARNER),
            RaftFault(Kind.REPLAY, Target.MOST_BEHIND, after_ms=900, pick=25),
        ),
        warm_up_ms=3000,
        wind_down_ms=2000,
        seed=1,
    )


def lost_promotion() -> Schedule:
    """A learner loses its disk before its promotion is committed, and recovers before it, too."""
    return Schedule(
        knobs=Knobs(
            members=2, latency_ms=10, inflight=1, load_ms=0, in_order=True, heartbeat_ticks=2
        ),
        faults=(
            RaftFault(Kind.CHANGE),
            RaftFault(Kind.STALLED_DISK, Target.MOST_BEHIND, after_ms=2000, span_ms=487),
            RaftFault(Kind.CHANGE, pick=1),
            RaftFault(Kind.BURST, pick=3),
            RaftFault(Kind.MUTE, Target.ANY, after_ms=415, span_ms=15, pick=LEARNER),
            RaftFault(Kind.LOSE_DISK, Target.ANY, span_ms=1, pick=LEARNER),
        ),
        seed=176,
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "inflight"),
    [("words-of-a-lost-disk-counted", 16), ("recovered-disk-looks-like-the-first", 2)],
)
def test_a_member_is_not_said_to_have_what_its_lost_disk_had(mutant: str, inflight: int) -> None:
    """It would be sent a commit index beyond its log, and stop."""
    schedule = lost_disk(inflight)
    assert run(schedule).violation is None

    with CORPUS.named(mutant).apply():
        violation = run(schedule).violation

    assert violation is not None
    assert violation.invariant == "no member stops by itself: LogLost"


def test_a_member_recovers_only_when_the_leader_knows_its_disk() -> None:
    """Else one voter alone has an entry that is committed among three."""
    schedule = lost_promotion()
    assert run(schedule).violation is None

    with CORPUS.named("recovery-with-an-unknown-disk").apply():
        violation = run(schedule).violation

    assert violation is not None
    assert violation.invariant == Invariant.COMMITTED_ON_QUORUM
