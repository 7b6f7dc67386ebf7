"""A failure tells everything: the property, the schedule, what was said, and a drawing."""

from functools import partial
from pathlib import Path

import pytest

import kactors.testing.raft
from kactors.testing.raft import (
    ClassRaft,
    Inconclusive,
    Kind,
    Knobs,
    PropertyBroken,
    RaftFault,
    Schedule,
    Scope,
    Target,
    explain,
    hunt,
    run,
    survives,
)
from kactors.testing.raft.simulation.recorder import Recorder
from kactors.testing.raft.survive import _code_to_reproduce
from tests.mutants.planted import raft_mutant
from tests.testing.raft.serving_rafts import Node, adapter
from tests.testing.raft.student_raft import Truncating

FAULTY = Schedule(
    faults=(
        RaftFault(Kind.ISOLATE, Target.LEADER, after_ms=500, span_ms=1500),
        RaftFault(Kind.LONG_BOUNCE, Target.LAST_VOTER, after_ms=2500, span_ms=500),
    ),
    seed=3,
)


def test_what_survives_is_returned() -> None:
    """An outcome says what was done."""
    outcome = survives(FAULTY)

    assert outcome.violation is None
    assert outcome.tally.counts[Kind.ISOLATE].felt == 1


def test_a_failure_explains_itself(tmp_path: Path) -> None:
    """The message holds the property, Python to paste, the last messages, and the page."""
    with (
        raft_mutant("vote-forgotten-at-restart").apply(),
        pytest.raises(PropertyBroken) as caught,
    ):
        survives(FAULTY, pages=tmp_path)

    text = str(caught.value)
    assert "a member votes for one candidate in a term" in text
    assert "RaftFault(kind=Kind.ISOLATE, after_ms=500, span_ms=1500)" in text
    assert "RequestVote term=" in text
    assert str(caught.value.page) in text
    start = text.index("Schedule(")
    pasted = text[start : text.index("\nTo run it: survives(schedule), ")]
    assert eval(pasted, vars(kactors.testing.raft)) == FAULTY


@pytest.mark.slow
@pytest.mark.parametrize(
    ("make", "code"),
    [
        (
            lambda: ClassRaft(Truncating, election_timeout=0.6),
            "ClassRaft(Truncating, election_timeout=0.6, reads=True)",
        ),
        (
            lambda: ClassRaft(partial(Truncating)),
            "ClassRaft(..., election_timeout=None, reads=True)",
        ),
        (lambda: adapter(Node, __init__=lambda _self, _bug="": None), "Node(...)"),
    ],
)
def test_the_printed_call_does_not_drop_the_arguments_of_an_implementation(make, code):
    assert _code_to_reproduce(make()) == f"survives(schedule, {code})"


def test_the_page_draws_every_member(tmp_path: Path) -> None:
    """One lane for each, votes, the faults, the violation, and nothing from elsewhere."""
    with raft_mutant("vote-forgotten-at-restart").apply():
        broken = explain(FAULTY, pages=tmp_path)

    assert broken.page is not None
    page = broken.page.read_text(encoding="utf-8")
    assert all(f"member {member}</text>" in page for member in (1, 2, 3))
    assert 'class="vote"' in page
    assert "long-bounce</text>" in page
    assert "line class=violation" in page
    assert f"text-anchor=end>{broken.violation.invariant}</text>" in page
    assert "prefers-color-scheme: dark" in page
    assert "<script" not in page
    assert "http" not in page


def test_nothing_to_explain_is_said() -> None:
    """The error of `explain` says that the schedule breaks nothing."""
    with pytest.raises(AssertionError, match="breaks nothing"):
        explain(FAULTY)


def test_a_recorder_forgets_the_oldest() -> None:
    """Memory is bounded, and what was dropped is counted."""
    recorder = Recorder(limit=50)

    run(FAULTY, recorder=recorder)

    assert len(recorder.happenings) == 50
    assert recorder.dropped > 100


def test_a_hunt_that_commits_no_write_is_inconclusive():
    class Idle(Node):
        def tick(self):
            pass

    with pytest.raises(Inconclusive, match="no write was ever committed"):
        hunt(1, range(1), adapter(Idle), Scope(members=(3,), safety_only=True))


def test_exceptions_from_two_places_are_drawn_in_two_files(tmp_path):
    class Raising(Node):
        def tick(self):
            if self.knobs.members == 3:
                raise ValueError
            raise ValueError

    raft = adapter(Raising)
    for members in (3, 5):
        explain(Schedule(Knobs(members=members)), raft, pages=tmp_path)

    assert len(list(tmp_path.iterdir())) == 2
