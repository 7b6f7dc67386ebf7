"""Delta debugging keeps the property and drops the rest."""

import attrs
import pytest

from kactors.testing.raft import Kind, Knobs, RaftFault, Schedule, Target, hunt, run, shrink
from tests.mutants.planted import raft_mutant


def test_a_schedule_that_holds_stays() -> None:
    schedule = Schedule(faults=(RaftFault(Kind.BOUNCE, after_ms=100),))

    assert shrink(schedule) is schedule


@pytest.mark.slow
def test_what_is_found_is_made_small() -> None:
    """A storm in a large cluster becomes a fault or two in a small one."""
    with raft_mutant("vote-forgotten-at-restart").apply():
        found = hunt(3, range(60)).found
        assert found is not None
        assert found.violation is not None

        smallest = shrink(found.schedule, runs=80)
        violation = run(smallest).violation

    assert violation is not None
    assert violation.invariant == found.violation.invariant
    assert len(smallest.faults) <= 4 < len(found.schedule.faults)


@pytest.mark.slow
def test_what_does_not_matter_goes() -> None:
    """Knobs return to their defaults and superfluous faults vanish."""
    schedule = Schedule(
        Knobs(members=5, latency_ms=50, sync_ms=60, repeat=100, chunk_bytes=5),
        faults=(
            RaftFault(Kind.HEAL, after_ms=100),
            RaftFault(Kind.CLOCK_DRIFT, Target.ANY, after_ms=100, span_ms=100),
            RaftFault(Kind.BOUNCE, Target.LEADER, after_ms=100, pick=7),
        ),
    )
    with raft_mutant("vote-forgotten-at-restart").apply():
        smallest = shrink(schedule)

    assert attrs.evolve(smallest.knobs, members=3) == Knobs()
    assert len(smallest.faults) == 1


def test_the_budget_is_kept() -> None:
    """With one run to spend almost nothing is dropped, and the result still fails."""
    with raft_mutant("half-is-a-majority").apply():
        found = hunt(1, range(20)).found
        assert found is not None

        smallest = shrink(found.schedule, runs=1)

        assert run(smallest).violation is not None
