"""Bugs that the harness found in our own core, as the schedules that it made of them.

Each schedule holds today, and breaks the same property when the bug is planted again.
"""

import pytest

from kactors.testing.raft import Kind, Knobs, RaftFault, Schedule, Target, run
from kactors.testing.raft.checks.recovery_phase import Goal
from kactors.testing.raft.checks.rules import Rule
from tests.mutants.planted import raft_mutant

pytestmark = pytest.mark.slow

#: A heartbeat of a leader's former term comes late; its refusal confirms a round of the new term.
LATE_HEARTBEAT = Schedule(
    knobs=Knobs(members=4, heartbeat_ticks=2, check_quorum=False, echo=30, load_ms=500),
    faults=(
        RaftFault(kind=Kind.CHANGE, after_ms=4000),
        RaftFault(kind=Kind.REBOOT, after_ms=600),
        RaftFault(kind=Kind.CLOG, after_ms=6400, span_ms=1000, pick=1),
        RaftFault(kind=Kind.CLOCK_JUMP, target=Target.MOST_AHEAD, after_ms=36, pick=1),
    ),
    warm_up_ms=6000,
    wind_down_ms=15056,
    seed=269860865,
)
#: The power fails between the last chunk of a snapshot and its installation.
WHOLE_SNAPSHOT = Schedule(
    knobs=Knobs(members=1, chunk_bytes=11, sync_ms=300, inflight=256),
    faults=(
        RaftFault(kind=Kind.BURST, after_ms=4400),
        RaftFault(kind=Kind.COMPACT),
        RaftFault(kind=Kind.CHANGE, after_ms=5100),
        RaftFault(kind=Kind.BOUNCE_ALL, after_ms=1675),
    ),
    warm_up_ms=750,
    wind_down_ms=0,
    seed=2277553362,
)
#: A member that lost its disk says that it has recovered, is promoted, and forgets it in a crash.
RECOVERY_FORGOTTEN = Schedule(
    knobs=Knobs(load_ms=1000),
    faults=(
        RaftFault(kind=Kind.BOUNCE_ALL, after_ms=1000),
        RaftFault(kind=Kind.LOSE_DISK, target=Target.ANY, after_ms=1800, span_ms=2400),
        RaftFault(kind=Kind.STALLED_DISK, after_ms=2850, span_ms=1200),
        RaftFault(kind=Kind.STALLED_DISK, target=Target.ANY, after_ms=600, span_ms=2400),
        RaftFault(kind=Kind.LOSE_DISK, after_ms=1500),
        RaftFault(kind=Kind.BOUNCE_ALL),
    ),
    warm_up_ms=900,
    wind_down_ms=0,
    seed=1973149812,
)

#: The chunks of a second snapshot come before the first one is written.
TWO_SNAPSHOTS = Schedule(
    knobs=Knobs(
        append_entries=1024,
        inflight=2,
        chunk_bytes=11,
        chunk_window=1,
        latency_ms=5,
        in_order=True,
        drain_ms=5,
    ),
    faults=(
        RaftFault(kind=Kind.ISOLATE, target=Target.MOST_BEHIND, after_ms=1000, span_ms=500),
        RaftFault(kind=Kind.BURST, pick=1),
        RaftFault(kind=Kind.COMPACT, after_ms=500),
        RaftFault(kind=Kind.CLOG, target=Target.MOST_BEHIND, after_ms=40, span_ms=510, pick=1),
        RaftFault(kind=Kind.BURST, after_ms=180),
        RaftFault(kind=Kind.COMPACT, after_ms=180),
        RaftFault(kind=Kind.REPLAY, target=Target.MOST_BEHIND, after_ms=45, pick=1),
        RaftFault(kind=Kind.REPLAY, target=Target.MOST_BEHIND, after_ms=45, pick=3),
        RaftFault(kind=Kind.REPLAY, target=Target.MOST_BEHIND, after_ms=45, pick=5),
    ),
    warm_up_ms=3000,
    wind_down_ms=500,
    seed=78,
)

FOUND = [
    pytest.param(
        LATE_HEARTBEAT,
        "refusal-confirms-a-round",
        Rule.CONFIRMS_READS.text,
        id="refusal-confirms-a-round",
    ),
    pytest.param(
        WHOLE_SNAPSHOT,
        "whole-snapshot-not-installed",
        Rule.RETRIES.text,
        id="whole-snapshot-not-installed",
    ),
    pytest.param(
        RECOVERY_FORGOTTEN,
        "recovery-announced-before-it-is-durable",
        Goal.SETTLES,
        id="recovery-announced-before-it-is-durable",
    ),
    pytest.param(
        TWO_SNAPSHOTS,
        "chunks-of-two-snapshots-mixed",
        "no member stops by itself: AssertionError",
        id="chunks-of-two-snapshots-mixed",
    ),
]


@pytest.mark.parametrize(("schedule", "mutant", "invariant"), FOUND)
def test_what_was_found_stays_fixed(schedule: Schedule, mutant: str, invariant: str) -> None:
    """The schedule holds; with the bug planted again it does not."""
    assert run(schedule).violation is None

    with raft_mutant(mutant).apply():
        violation = run(schedule).violation

    assert violation is not None
    assert violation.invariant == invariant
