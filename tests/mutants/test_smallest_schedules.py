"""The smallest schedules that show bugs of transfers, members and logs that part.

Each holds as the code is, and breaks the promise that is named with the bug planted.
"""

import pytest

from kactors.testing.mutants.corpus import load_corpus
from kactors.testing.raft import Calm, Kind, Knobs, RaftFault, Schedule, Target, run

pytestmark = pytest.mark.slow

CORPUS = load_corpus("tests.mutants")
#: A leader hands over and is cut off; it is asked to read before it hears of its successor.
READ_AFTER_TRANSFER = Schedule(
    knobs=Knobs(lease_reads=True),
    faults=(
        RaftFault(Kind.TRANSFER, after_ms=600),
        RaftFault(Kind.ISOLATE, span_ms=6),
        RaftFault(Kind.BURST, after_ms=7),
    ),
    calm=Calm.NONE,
    warm_up_ms=750,
    wind_down_ms=0,
    seed=1,
)
#: The same, but its heir stands still until it has given up.
READ_AFTER_GIVING_UP = Schedule(
    knobs=Knobs(lease_reads=True, latency_ms=50, load_ms=0),
    faults=(
        RaftFault(Kind.PAUSE, Target.ANY, after_ms=1000, span_ms=1315, pick=8),
        RaftFault(Kind.TRANSFER, Target.ANY, pick=8),
        RaftFault(Kind.ISOLATE, after_ms=1300, span_ms=1000),
        RaftFault(Kind.BURST, after_ms=700),
    ),
    calm=Calm.NONE,
    wind_down_ms=0,
    seed=5,
)
#: A leader is left with a learner.
LEFT_WITH_A_LEARNER = Schedule(
    knobs=Knobs(check_quorum=False),
    faults=(
        RaftFault(Kind.CHANGE),
        RaftFault(Kind.ISOLATE_PAIR, after_ms=1066, span_ms=2000, pick=104),
    ),
    calm=Calm.NONE,
    warm_up_ms=750,
    wind_down_ms=3975,
)
#: A learner takes the place of a voter, in a configuration that stays joint.
JOINT = Schedule(
    faults=(RaftFault(Kind.CHANGE, after_ms=1000), RaftFault(Kind.CHANGE, after_ms=500, pick=21)),
    wind_down_ms=2100,
    seed=7,
)
#: An heir opens a term that nobody else hears of.
UNHEARD_TERM = Schedule(
    faults=(
        RaftFault(Kind.MUTE, Target.ANY, after_ms=500, span_ms=3, pick=2),
        RaftFault(Kind.TRANSFER, Target.ANY, pick=2),
    ),
    warm_up_ms=750,
)
#: A leader's change is lost with it.
LOST_CHANGE = Schedule(
    faults=(RaftFault(Kind.ISOLATE, after_ms=600, span_ms=1000), RaftFault(Kind.CHANGE)),
    warm_up_ms=750,
)
#: Of three members the leader is gone; one of the others has the longer log, one the newer.
LOGS_THAT_PART = Schedule(
    knobs=Knobs(load_ms=500),
    faults=(RaftFault(Kind.PROPOSE_AND_ISOLATE, span_ms=5000, pick=1),),
    calm=Calm.MAJORITY,
    wind_down_ms=3250,
    seed=2,
)
#: Nothing happens, but that a voter is down in the end.
ONE_IS_GONE = Schedule(calm=Calm.MAJORITY, warm_up_ms=750, wind_down_ms=0)


@pytest.mark.parametrize(
    ("mutant", "schedule", "broken"),
    [
        ("lease-outlives-a-transfer", READ_AFTER_TRANSFER, "a read sees all"),
        ("lease-returns-with-an-aborted-transfer", READ_AFTER_GIVING_UP, "a read sees all"),
        ("learners-confirm-reads", LEFT_WITH_A_LEARNER, "a read sees all"),
        ("joint-commits-by-the-new-half", JOINT, "a leader commits its own entries"),
        ("leader-of-an-older-term-not-answered", UNHEARD_TERM, "liveness: "),
        ("changes-outlive-truncation", LOST_CHANGE, ""),
        ("vote-refused-to-a-newer-but-shorter-log", LOGS_THAT_PART, "liveness: "),
        ("transfer-never-given-up", ONE_IS_GONE, "liveness: "),
    ],
)
def test_a_schedule_shows_only_the_bug(mutant: str, schedule: Schedule, broken: str) -> None:
    assert run(schedule).violation is None

    with CORPUS.named(mutant).apply():
        violation = run(schedule).violation

    assert violation is not None
    assert violation.invariant.startswith(broken)
