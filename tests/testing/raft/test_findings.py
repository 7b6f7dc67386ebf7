"""A Raft's findings have ids, can be accepted, and survive interrupts; passes need evidence."""

from types import SimpleNamespace
from unittest.mock import Mock

import attrs
import pytest

from kactors.checking.raft_violations import Invariant, Violation
from kactors.evidence.acceptance import Acceptance
from kactors.search.campaign import Campaign
from kactors.search.limits import TimeUp
from kactors.search.run_summary import run_of
from kactors.search.runner import Runner
from kactors.testing.raft import (
    OURS,
    Calm,
    Inconclusive,
    Knobs,
    Schedule,
    hunt,
    run,
    survives,
    verdict,
)
from kactors.testing.raft.checks import adapter_check
from kactors.testing.raft.checks.progress_phase import Progress
from kactors.testing.raft.checks.recovery_phase import Goal
from kactors.testing.raft.checks.rules import Rule
from kactors.testing.raft.errors import EndlessMessages, HarnessError
from kactors.testing.raft.report.hunt_report import conclude, states_json
from kactors.testing.raft.simulation.world import Broken, Conduct, World, violation_by
from kactors.testing.raft.source import RaftSource
from kactors.testing.raft.subject import RaftSubject
from kactors.testing.sweeps.caller import Caller
from tests.testing.raft.test_explanations import Raising, RaisingTwice, Unsaved, hunted, kactors
from tests.testing.raft.test_progress_phase import Undeclared

pytestmark = pytest.mark.usefixtures("jobs_here")

SHORT = Schedule(calm=Calm.NONE)
TWO_VOTES = Violation.of(Invariant.VOTE_ONCE, "Member 1 has voted twice.", 1)


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def passed():
    return run(SHORT)


def verdict_of(*outcomes, accepted=(), checks=()):
    campaign = Campaign()
    for number, outcome in enumerate(outcomes):
        campaign.add(run_of(RaftSubject(), number, outcome))
    runner = Runner(acceptance=Acceptance.of(accepted))
    return conclude(RaftSource(), campaign, runner, 1, "", checks)[1]


@pytest.mark.parametrize(
    ("check", "cause", "is_stuck"),
    [
        (Invariant.VOTE_ONCE, "safety:vote-once", False),
        (Goal.READS, "recovery:reads", True),
        (Goal.AGREES, "recovery:agrees", False),
        (Progress.READS, "progress:reads", True),
        (Conduct.MESSAGES_END, "run:messages-end", True),
        (Conduct.SPECIFICATION, "run:specification", False),
        ("liveness of mine", "custom:liveness-of-mine", False),
    ],
)
def test_the_check_decides_the_id_and_whether_a_run_can_go_on(check, cause, is_stuck):
    violation = Violation.of(check, "Any text.", 0)

    assert (violation.finding.id, violation.is_stuck) == (f"raft-violation:{cause}", is_stuck)


def test_an_exception_is_not_the_harnesses_own_by_its_name():
    namesake = type("HarnessError", (Exception,), {})

    assert violation_by(1, HarnessError()).is_misuse
    assert not violation_by(1, namesake()).is_misuse
    assert not violation_by(1, EndlessMessages()).is_misuse


def test_an_accepted_violation_hides_no_other_of_the_same_step():
    world = World(OURS, Knobs(), 1)
    world.acceptance = Acceptance.of([TWO_VOTES.finding.id, "raft-violation:step:terms"])

    for rule in (Rule.TERMS, Rule.LIMITS):
        world.rulebook.report(rule, 1, "is wrong")
    for invariant in (Invariant.VOTE_ONCE, Invariant.ELECTION_SAFETY):
        world.observer.note(invariant, "Member 1 is wrong.", 1)

    with pytest.raises(Broken, match="election safety"):
        world.check()
    assert world.rulebook.broken.finding.id == "raft-violation:step:limits"
    assert (len(world.accepted), world.limits) == (2, {})


def test_a_finding_that_is_accepted_in_a_first_check_is_listed(passed):
    went_on = attrs.evolve(passed, accepted_findings=(TWO_VOTES.finding,))

    judgement = verdict_of(passed, accepted=[TWO_VOTES.finding.id], checks=[went_on])

    assert (judgement.verdict, judgement.accepted_findings) == ("held", went_on.accepted_findings)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*cluster of one member")
def test_the_ids_that_pytest_accepts_reach_the_functions_and_are_listed():
    caller, verdicts = Caller.current(), []
    caller.acceptance = Acceptance.of(["member-stopped", "raft-violation", "of-another-test"])
    caller.on_verdict = verdicts.append

    survives(Schedule(seed=5), Raising)
    assert verdicts[-1].accepted_findings[0].code == "member-stopped"
    assert hunt(0, range(2), Raising).found is None
    assert verdicts[-1].accepted_findings[0].code == "member-stopped"


@pytest.mark.reports("run-completed", "history-decided")
def test_each_run_and_each_first_check_has_to_end_and_be_decided(passed):
    for change, reason in (({"unfinished": "no steps"}, "no steps"), ({"undecided": 1}, "hard")):
        lacking = attrs.evolve(passed, **change)

        assert reason in verdict_of(passed, lacking, passed).reason
        assert reason in verdict_of(passed, checks=[lacking]).reason


@pytest.mark.reports("operation-acknowledged")
def test_a_hunt_needs_one_committed_write(passed):
    idle = attrs.evolve(passed, acknowledged=0)

    assert (
        verdict_of(idle).reason == "no write was ever committed: "
        "check that a leader is elected, and that it accepts commands"
    )
    assert verdict_of(idle, attrs.evolve(passed, acknowledged=1)).verdict == "held"


@pytest.mark.reports("calibration-passed")
def test_each_failure_of_the_calibration_has_to_be_accepted():
    raft = SimpleNamespace(violations=[TWO_VOTES, violation_by(1, KeyError())])
    ids = [TWO_VOTES.finding.id]

    verdict.conclude(
        (), adapter_check.hunt_evidence(raft, Acceptance.of([*ids, "member-stopped"]), 1)
    )
    with pytest.raises(
        Inconclusive, match=r"calibration, .* The failure: Member 1 raised KeyError"
    ):
        verdict.conclude((), adapter_check.hunt_evidence(raft, Acceptance.of(ids), 1))


def test_an_undecided_history_passes_in_python_only_if_that_is_accepted(passed, monkeypatch):
    undecided = attrs.evolve(passed, undecided=1)
    monkeypatch.setattr("kactors.testing.raft.survive.run", lambda *_: undecided)

    assert survives(Schedule(accepted=["missing-evidence:history-decided"])) is undecided
    with pytest.raises(Inconclusive, match="too hard"):
        survives(Schedule())


@pytest.mark.slow
@pytest.mark.reports("member-stopped")
def test_an_accepted_failure_is_listed_and_reveals_the_next_one_also_in_replays():
    known = run(Schedule(seed=5), Raising).violation.finding.id

    status, body = hunted(RaisingTwice, "--accept", known, "--no-shrink")

    findings = {one["fields"].get("exception"): one["accepted"] for one in body["notices"]}
    assert (status, findings) == (1, {"ZeroDivisionError": False, "ValueError": True})
    assert "raised ZeroDivisionError" in kactors(*body["replay"].split()[1:], "--no-shrink").output
    assert "raised ZeroDivisionError" in kactors("replay", body["file"]).output
    fixed = f"{Raising.__module__}:Raising"
    assert kactors("replay", body["file"], "--subject", fixed).exit_code == 0
    assert "No violation" in kactors("replay", body["file"], "--accept", "*").output


@pytest.mark.slow
@pytest.mark.parametrize(
    "ending", [KeyboardInterrupt, pytest.param(TimeUp, marks=pytest.mark.nightly)]
)
@pytest.mark.parametrize("phase", ["repetition", "explanation"])
def test_a_violation_survives_the_end_of_a_later_phase(phase, ending, monkeypatch):
    if phase == "repetition":
        recorders = [adapter_check.Recorder(), ending]
        monkeypatch.setattr(adapter_check, "Recorder", Mock(side_effect=recorders))
    else:
        monkeypatch.setattr(RaftSource, "document", Mock(side_effect=ending))

    status, body = hunted(Unsaved, "--members", "3", "--keep-going", "--runs", "1", "--no-shrink")

    assert (status, body["verdict"]) == (1, "violated")
    assert body["file"] in body["explanation"]
    assert body["schedules"] == 1


def test_a_replayed_violation_survives_an_interrupt_of_its_explanation(monkeypatch):
    monkeypatch.setattr(RaftSource, "explain", Mock(side_effect=KeyboardInterrupt))
    words = ["1", "--check", "--members", "3", "--no-shrink"]

    result = kactors("raft", "replay", *words, "--implementation", f"{__name__}:Unsaved")

    assert result.exit_code == 1
    assert "Violated: " in result.stdout


@pytest.mark.parametrize(("raft", "has_meanings"), [(OURS, True), (Undeclared(), False)])
def test_the_states_of_messages_are_expected_only_with_traits(raft, has_meanings, monkeypatch):
    monkeypatch.setattr(f"{conclude.__module__}.load_implementation", lambda _: raft)
    expected = states_json(Campaign(), raft.capabilities, has_meanings=has_meanings)

    body, _ = conclude(RaftSource(""), Campaign(), Runner(), 1, "")

    assert body["states"] == expected["states"]


def test_a_replay_lists_its_accepted_findings_on_standard_error():
    words = ["1", "--check", "--members", "3", "--accept", "*"]

    result = kactors("raft", "replay", *words, "--implementation", f"{__name__}:Unsaved")

    assert "accepted: " in result.stderr
