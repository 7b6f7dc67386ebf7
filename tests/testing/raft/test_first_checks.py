"""The choice of the first checks, their repetition, and what the specification lacks."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kactors.testing.raft import OURS, Calm, Kind, Knobs, RaftFault, Schedule
from kactors.testing.raft.checks import adapter_check
from kactors.testing.raft.checks.specification import compared, unknown_to_the_specification


@pytest.mark.parametrize(
    ("check", "purpose"),
    [
        (Schedule(), "3 members, no faults"),
        (Schedule(Knobs(members=5), calm=Calm.MAJORITY), "5 members, a minority stays down"),
    ],
)
def test_a_check_without_faults_says_how_it_ends(check, purpose):
    assert adapter_check.purpose_of(check) == purpose


def test_an_implementation_may_add_checks():
    own = SimpleNamespace(further_checks=lambda knobs: [knobs.members])

    assert adapter_check.checks_of(own, (4,)) == (*adapter_check.first_checks((4,)), 4)
    assert adapter_check.checks_of(OURS) == adapter_check.first_checks()


@pytest.mark.parametrize(
    ("is_able", "sizes", "working"),
    [
        (True, (1, 3), (1, 3)),
        (False, (1, 2, 3), (2, 3)),
        (False, (1,), (1,)),
        (False, (3, 5), (3, 5)),
    ],
)
def test_a_single_member_is_left_out_if_it_cannot_elect_and_others_remain(
    is_able, sizes, working, monkeypatch
):
    monkeypatch.setattr(adapter_check, "elects_alone", lambda _: is_able)
    tested = SimpleNamespace(name="toy")

    assert adapter_check.working_sizes(tested, sizes) == working
    assert len(adapter_check.untested_sizes(tested, sizes)) == (working != sizes)


def test_the_first_check_and_a_failing_one_are_repeated(monkeypatch):
    failed = SimpleNamespace(violation=SimpleNamespace(is_misuse=False), digest=0)
    passed = SimpleNamespace(violation=None, digest=0)
    run, told = Mock(side_effect=lambda name, *_, **__: failed if name == "c" else passed), []
    monkeypatch.setattr(adapter_check, "run", run)

    assert adapter_check.check_adapter(OURS, "abcd", told.append) is failed
    assert "".join(asked.args[0] for asked in run.call_args_list) == "aabcc"
    assert told == [passed, passed, failed]


def test_runs_that_differ_are_refused_with_their_first_different_event(monkeypatch):
    runs = iter(["one", "two"])

    def run(*_, recorder):
        name = next(runs)
        recorder.sent(0, 1, 2, 1, name)
        recorder.event(0, 1, "fault", "the same")
        recorder.event(0, 1, "fault", name)
        return SimpleNamespace(violation=None, digest=name)

    monkeypatch.setattr(adapter_check, "run", run)

    with pytest.raises(
        adapter_check.BrokenImplementation, match=r"first run: .*one\n  second run: .*two$"
    ):
        adapter_check.check_adapter(OURS, [Schedule()])


@pytest.mark.parametrize(
    ("knobs", "kinds", "features"),
    [
        ({"pre_vote": False}, [Kind.BOUNCE], ["check-quorum"]),
        (
            {"check_quorum": False},
            [Kind.CHANGE, Kind.ANY_CHANGE],
            ["pre-vote", "joint configurations"],
        ),
    ],
)
def test_each_feature_that_the_specification_lacks_is_named_once(knobs, kinds, features):
    schedule = Schedule(Knobs(**knobs), tuple(map(RaftFault, kinds)))

    assert unknown_to_the_specification(schedule) == features


def test_another_observer_gets_the_steps_that_are_compared(monkeypatch):
    monkeypatch.setattr("kactors.testing.raft.checks.specification.fields_of", str)
    seen = []

    compared(Mock(), seen.append, bool)("step")

    assert seen == ["step"]
