"""The exit statuses of the gaps and warnings of Rafts without I/O."""

import json
import warnings

import pytest

from kactors.testing.raft import (
    Calm,
    ClassRaft,
    Inconclusive,
    Kind,
    Knobs,
    NotChecked,
    RaftFault,
    Schedule,
    Scope,
    hunt,
    survives,
)
from tests.testing.raft import student_raft
from tests.testing.raft.test_answers import answering
from tests.testing.raft.test_explanations import Plain, kactors

pytest_plugins = ["pytester"]
pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("jobs_here")]

HUNT = ("raft", "hunt", "--implementation", f"{__name__}:Plain")
SHORT = Schedule(calm=Calm.NONE)


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def hunted(*options):
    """Return the exit status and the JSON of a hunt in the guide's class."""
    result = kactors(*HUNT, "--json", "-", *options)
    return result.exit_code, json.loads(result.stdout)


def verdict_of(schedule, raft):
    """Return the exit status that `survives` stands for, with the ids of its gaps or warnings."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", NotChecked)
        try:
            survives(schedule, raft)
        except Inconclusive as inconclusive:
            return 3, [gap.id for gap in inconclusive.judgement.gaps]
    return 0, [warning.message.args[0].id for warning in caught]


class RareHeartbeats(Plain):
    """Sends heartbeats about as rarely as it campaigns."""

    def replicate(self, peer):
        if self.patience % 12 == 0:
            super().replicate(peer)


class IgnoresItsArgument(student_raft.Elapsing):
    """No experiment can tell what the argument of its tick means."""

    def onTimer(self, dt):  # noqa: N802 - as students write it
        del dt
        return super().onTimer(5)


@pytest.mark.reports("election-timeout-uncertain", "election-timeout-uncertain/stated")
def test_a_doubtful_timeout_is_a_gap_until_the_right_one_is_stated():
    ids = ["election-timeout-uncertain"]

    assert verdict_of(SHORT, RareHeartbeats) == (3, ids)
    assert verdict_of(SHORT, ClassRaft(RareHeartbeats, election_timeout=15)) == (0, ids)
    assert verdict_of(SHORT, ClassRaft(RareHeartbeats, election_timeout=150)) == (3, ids)


@pytest.mark.reports("tick-guessed")
def test_a_guess_about_the_argument_of_tick_is_a_warning_if_the_timers_fit_it():
    assert verdict_of(SHORT, IgnoresItsArgument) == (0, ["tick-guessed"])


@pytest.mark.reports("answers-not-checked")
def test_answers_that_are_not_understood_are_a_gap():
    assert verdict_of(SHORT, answering(0.5, by_future=True)) == (3, ["answers-not-checked:write"])
    assert verdict_of(SHORT, answering(None, by_future=True)) == (0, [])


@pytest.mark.reports("specification-not-compared")
def test_a_specification_without_steps_is_a_gap():
    status, body = hunted("--spec", "--runs", "1", "--members", "3")

    assert (status, body["notices"][0]["id"]) == (3, "specification-not-compared")


@pytest.mark.parametrize(
    ("members", "verdict"), [(1, (3, ["fault-without-effect:loss"])), (3, (0, []))]
)
def test_each_fault_of_a_written_schedule_needs_an_effect(members, verdict):
    faults = (RaftFault(Kind.REBOOT), RaftFault(Kind.LOSS, after_ms=3000, span_ms=3000))

    assert verdict_of(Schedule(Knobs(members=members), faults), Plain) == verdict


def test_only_a_fault_that_the_user_has_named_needs_an_effect_in_a_hunt():
    def kinds_of_loss(*options):
        status, body = hunted("--runs", "12", "--members", "1", *options)
        return status, [one["kind"] for one in body["notices"] if one["id"].endswith(":loss")]

    assert kinds_of_loss() == (0, ["warning"])
    assert kinds_of_loss("--fault", "loss,bounce") == (3, ["gap"])
    assert kinds_of_loss("--fault", "bounce") == (0, [])
    with pytest.raises(Inconclusive, match="fault-without-effect:loss"):
        hunt(0, range(3), Plain, Scope(members=(1,), faults=(Kind.LOSS, Kind.REBOOT)))


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        (["--fault", "reboot,torn-write"], "torn-write cannot affect"),
        (["--fault", "bridge", "--members", "1:2"], "bridge needs 3 members"),
    ],
)
def test_a_named_fault_that_is_impossible_is_a_usage_error(options, problem):
    result = kactors(*HUNT, *options)

    assert (result.exit_code, problem in result.stderr) == (2, True)


@pytest.mark.parametrize(
    ("timeout", "options", "status"), [(None, [], 3), (15, [], 0), (15, ["--kactors-strict"], 3)]
)
def test_pytest_exits_with_the_status_of_the_kind(pytester, timeout, options, status):
    pytester.makepyfile(f"""
        from {__name__} import SHORT, ClassRaft, RareHeartbeats, survives

        def test_it():
            survives(SHORT, ClassRaft(RareHeartbeats, election_timeout={timeout}))
    """)

    assert pytester.runpytest("-Wignore", *options).ret == status
