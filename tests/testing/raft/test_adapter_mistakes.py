"""Adapters that lack something or break their contract are told so."""

from typing import Any

import pytest

from kactors.testing.raft import Inconclusive, Kind, Knobs, RaftFault, Schedule, run, survives
from kactors.testing.raft.checks.adapter_check import BrokenImplementation, check_adapter
from kactors.testing.raft.simulation.recorder import Recorder
from tests.guides.programs import load

MINIMAL = load("minimal_raft")
RAFT = MINIMAL.MinimalRaft()


def test_a_disk_without_an_attribute_is_a_failure_of_its_member(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delattr(MINIMAL.Disk, "snapshot")

    assert "has no attribute 'snapshot'" in str(run(Schedule(), RAFT).violation)


def test_a_disk_that_raises_in_a_crash_fails_a_run_that_shows_this_fault(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    write = MINIMAL.Disk.write

    def write_one_entry(disk: Any, record: Any) -> None:
        if disk.log:
            raise OSError("full")
        write(disk, record)

    monkeypatch.setattr(MINIMAL.Disk, "write", write_one_entry)
    faults, recorder = (RaftFault(Kind.BURST), RaftFault(Kind.BOUNCE)), Recorder()

    outcome = run(Schedule(Knobs(load_ms=0, sync_ms=50), faults), RAFT, recorder=recorder)

    assert "raised OSError: full" in str(outcome.violation)
    assert outcome.tally.counts[Kind.BOUNCE].fired == 1
    assert recorder.happenings[-2].detail == repr(faults[1])


def test_an_adapter_is_told_that_its_own_entries_need_empty_data(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    propose = MINIMAL.Node.propose
    monkeypatch.setattr(MINIMAL.Node, "propose", lambda node, data: propose(node, data or b"noop"))

    with pytest.raises(BrokenImplementation, match=r"b'noop'.* or empty for an entry of the Raft"):
        check_adapter(RAFT)


@pytest.mark.parametrize("kind", [Kind.LOSE_DISK, Kind.COMPACT, Kind.ANY_TRANSFER, Kind.HINT])
@pytest.mark.reports("fault-impossible")
def test_a_fault_that_an_adapter_cannot_be_given_is_a_gap(kind: Kind) -> None:
    with pytest.raises(Inconclusive, match=f"{kind.label} was left out of the schedule"):
        survives(Schedule(faults=(RaftFault(kind),), warm_up_ms=0), RAFT)
