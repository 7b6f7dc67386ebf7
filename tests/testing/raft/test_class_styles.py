"""Rafts in the styles of students: each is tested as it is, or refused with what to change."""

import threading  # noqa: TID251 - what is refused
import time  # noqa: TID251 - what is refused
from typing import Any

import pytest

from kactors.programs.patches.replacing import install
from kactors.testing.raft import PropertyBroken, explain, hunt, survives
from kactors.testing.raft.adapters.class_adapter import ClassRaft, UnknownShape
from tests.testing.raft import student_raft
from tests.testing.raft.few_checks import failed_check
from tests.testing.raft.student_raft import RaftServer


@pytest.mark.slow
@pytest.mark.parametrize(
    ("style", "step"),
    [
        ("RaftServer", 0.005),
        ("InMilliseconds", 5),
        ("Configured", 0.005),
        ("Elapsing", 5),
        ("Watching", 0.005),
        ("Dispatched", 0.005),
        pytest.param("Answering", 0.005, marks=pytest.mark.nightly),
        pytest.param("Awaiting", 0.005, marks=pytest.mark.nightly),
        ("RawNode", 0.005),
    ],
)
def test_a_correct_raft_holds_in_its_own_style_and_unit_of_time(style: str, step: float) -> None:
    implementation = ClassRaft(getattr(student_raft, style))

    assert implementation.pace.step == step
    assert failed_check(implementation) is None
    result = hunt(1, range(3), implementation)
    assert result.found is None, result.found
    assert result.acknowledged > 20


@pytest.mark.slow
def test_a_log_that_gets_shorter_is_found_and_shown() -> None:
    """The first line of the failure needs no knowledge of the harness."""
    implementation = ClassRaft(student_raft.Truncating)
    found = hunt(1, range(40), implementation).found

    assert found is not None
    first, *others = str(explain(found.schedule, implementation)).splitlines()
    assert first.startswith("Member ")
    assert "committed entry" in first
    assert first.endswith(" is needed.")
    assert any(" removes entr" in line and line.endswith(" from its log") for line in others)
    assert any(line.startswith("To run it: survives(schedule, Truncating)") for line in others)
    with pytest.raises(PropertyBroken, match="is needed"):
        survives(found.schedule, student_raft.Truncating)


class _Threaded(RaftServer):
    def restartTimer(self) -> None:  # noqa: N802 - as students write it
        threading.Timer(0.1, self.onTimer).start()


class _Sleeping(RaftServer):
    def onTimer(self, now: float) -> None:  # noqa: N802 - as students write it
        time.sleep(0.1)


class _Waiting(RaftServer):
    async def onTimer(self, now: float) -> None:  # noqa: N802 - as students write it
        import asyncio

        await asyncio.sleep(0.1)


class _Itself(threading.Thread):
    pass


class _Renamed:
    def tick(self) -> None: ...
    def receive(self, message: Any) -> None: ...
    def fromClient(self, command: Any) -> None: ...  # noqa: N802 - as students write it


class _Calls:
    def tick(self) -> None: ...
    def propose(self, command: Any) -> None: ...
    def RequestVote(self, term: int, candidate: int) -> None: ...  # noqa: N802 - the paper's
    def AppendEntries(self, term: int, leader: int) -> None: ...  # noqa: N802 - the paper's


@pytest.mark.parametrize(
    ("made", "sentence"),
    [
        (_Threaded, "cannot start threads or timers: send heartbeats and begin elections in tick"),
        (_Sleeping, "a member cannot sleep: return from each method at once"),
        (_Waiting, "waits for asyncio, but no event loop runs: let each method return at once"),
        (_Itself, "is a thread: remove this base class"),
        (_Renamed, "has no method like propose; found fromClient. Rename"),
        (_Calls, "add receive(sender, message), which calls them and sends the answer"),
    ],
)
def test_what_cannot_be_driven_is_refused_with_what_to_do(made: Any, sentence: str) -> None:
    with pytest.raises(UnknownShape) as refused:
        ClassRaft(made)

    assert sentence in str(refused.value)


def test_the_clock_is_that_of_the_machine_while_no_member_runs() -> None:
    """A module under test may also hold other programs."""
    ClassRaft(student_raft.Watching)

    assert abs(student_raft.time.monotonic() - time.monotonic()) < 60


def test_the_clock_is_found_beside_simulated_programs() -> None:
    """These replace functions of the library, too."""
    install()

    assert ClassRaft(student_raft.Watching).pace.step == 0.005


def _with_parameter(base: Any, name: str) -> type:
    """Return a subclass whose method for the time has another name for its parameter."""
    tick = eval(f"lambda self, {name}: plain(self, {name})", {"plain": base.onTimer})
    return type("Renamed", (base,), {"onTimer": tick})


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        pytest.param("dt_ms", marks=pytest.mark.nightly),
        pytest.param("elapsed_s", marks=pytest.mark.nightly),
        "now",
        "x",
    ],
)
@pytest.mark.parametrize("style", ["Elapsing", "InMilliseconds"])
def test_the_argument_of_tick_means_what_it_does_whatever_its_name(style: str, name: str) -> None:
    plain = ClassRaft(getattr(student_raft, style))

    renamed = ClassRaft(_with_parameter(plain.made, name))

    assert renamed.pace == plain.pace
    assert renamed.pace.source.name == ("ELAPSED" if style == "Elapsing" else "NOW")
    assert f"{plain.pace.source}; election timeout about" in renamed.summary
    assert "term in currentTerm" in renamed.summary
    assert renamed.limits == []


@pytest.mark.slow
def test_a_meaning_that_no_experiment_confirms_is_named() -> None:
    class Counting(student_raft.Elapsing):
        def onTimer(self, dt: float) -> Any:  # noqa: N802 - as students write it
            del dt
            return super().onTimer(5)

    assert "no experiment" in ClassRaft(Counting, election_timeout=225).limits[0]
