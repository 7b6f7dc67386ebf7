"""Every failure can be understood and replayed, on the command line and under hypothesis."""

import json
import re
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

import attrs
import pytest
from click.testing import CliRunner, Result
from hypothesis import given, settings
from hypothesis.stateful import run_state_machine_as_test

from kactors.cli.main import main
from kactors.testing.raft import (
    PROFILES,
    InvalidSchedule,
    Kind,
    Knobs,
    NotChecked,
    PropertyBroken,
    RaftFault,
    RaftMachine,
    Schedule,
    Scope,
    Target,
    explain,
    hunt,
    nth_schedule,
    raft_schedules,
    run,
    shrink,
    survives,
)
from kactors.testing.raft.adapters.class_adapter import ClassRaft
from kactors.testing.raft.adapters.descriptions import describe_message
from kactors.testing.raft.checks.recovery_phase import RecoveryPhase
from kactors.testing.raft.simulation import world
from kactors.testing.raft.simulation.world import Conduct
from tests.guides.programs import load
from tests.testing.sweeps.test_sweep import called_with

Plain: Any = load("plain_raft").Raft

pytestmark = pytest.mark.usefixtures("jobs_here")


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))


class Unsaved(Plain):  # type: ignore[misc]
    """Never writes to its disk."""

    def save(self) -> None:
        """Save nothing."""


class Uncounted(Plain):  # type: ignore[misc]
    """Never wins an election against others."""

    def on_vote(self, *_: Any) -> None:
        """Count no vote."""


class Forgetful(Plain):  # type: ignore[misc]
    """Forgets its log at a restart."""

    def __init__(self, member: int, peers: list[int], disk: Any, rng: Any) -> None:
        super().__init__(member, peers, disk, rng)
        self.log: list[Any] = []


class Raising(Plain):  # type: ignore[misc]
    """Raises an exception that has a cause."""

    def look_up(self) -> None:
        """Raise the cause."""
        raise KeyError("the cause")

    def on_append(self, *arguments: Any) -> None:
        """Raise once, after the fifth entry has arrived."""
        before = len(self.log)
        super().on_append(*arguments)
        try:
            if before < 5 <= len(self.log):
                self.look_up()
        except KeyError as problem:
            raise ValueError("two\nlines") from problem


class RaisingTwice(Raising):
    """Has a second bug, which the first one hides in every run."""

    def propose(self, command: Any) -> Any:
        """Fail with a longer log."""
        return super().propose(command) and 1 // (len(self.log) < 12)


class Sociable(Plain):  # type: ignore[misc]
    """Cannot work alone."""

    def count_votes(self) -> None:
        """Lead only with the vote of another member."""
        if len(self.votes) > 1:
            super().count_votes()


def kactors(*words: str) -> Result:
    """Run a command; a traceback fails the test."""
    result = CliRunner().invoke(main, words)
    assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
    return result


def hunted(cls: type[Any], *options: str) -> tuple[int, dict[str, Any]]:
    """Return the exit status and the JSON of a hunt."""
    name = f"{__name__}:{cls.__name__}"
    result = kactors("raft", "hunt", "--implementation", name, "--json", "-", *options)
    return result.exit_code, json.loads(result.stdout)


@pytest.mark.reports("raft-violation")
def test_a_failed_first_check_is_an_ordinary_failure() -> None:
    status, body = hunted(Unsaved, "--members", "4:5")

    assert (status, body["verdict"], body["schedules"]) == (1, "violated", 1)
    text = body["explanation"]
    for part in ("in step ", "Knobs(members=4)", "The last events:", "has saved nothing"):
        assert part in text
    assert len(list(Path("replays").glob("raft-failure-*.html"))) == 1
    for command in (f"kactors replay {body['file']}", body["replay"]):
        again = kactors(*shlex.split(command)[1:])
        assert (again.exit_code, again.stdout.splitlines()[0]) == (1, text.splitlines()[0])


def test_a_hunt_can_keep_going_after_a_failed_first_check() -> None:
    _, body = hunted(Unsaved, "--keep-going", "--runs", "2", "--no-shrink")

    assert body["schedules"] == 3
    assert "_check_" in Path(body["file"]).name
    assert not list(Path().rglob("*_-*.json"))


class Fickle(Plain):  # type: ignore[misc]
    """Fails only once in a process, and not in the first checks."""

    has_failed = False

    def on_append(self, sender: int, term: int, *rest: Any) -> None:
        """Raise in the first late term."""
        if term > 4 and not Fickle.has_failed:
            Fickle.has_failed = True
            raise KeyError(term)
        super().on_append(sender, term, *rest)


@pytest.mark.slow
def test_a_failure_that_does_not_repeat_is_reported_as_such() -> None:
    status, body = hunted(Fickle, "--no-shrink")

    assert status == 1
    assert "This failure did not happen again" in body["explanation"]


@pytest.mark.slow
def test_a_cluster_that_commits_nothing_does_not_pass_for_safe() -> None:
    status, body = hunted(Uncounted, "--only", "safety", "--members", "3", "--runs", "2")

    assert (status, body["inconclusive"]) == (
        3,
        "no write was ever committed: check that a leader is elected, and that it accepts commands",
    )


@pytest.mark.slow
def test_shrinking_keeps_to_the_sizes_of_the_hunt() -> None:
    five = Schedule(Knobs(members=5), (RaftFault(Kind.BOUNCE_ALL),), seed=1)
    _, body = hunted(Forgetful, "--members", "4:5", "--no-shrink")

    assert shrink(five, Forgetful).knobs.members < 4
    assert shrink(five, Forgetful, scope=Scope(members=(4, 5))).knobs.members == 4
    assert kactors("shrink", body["file"], "--out", "small.json").exit_code == 1
    assert json.loads(Path("small.json").read_text())["schedule"]["knobs"]["members"] == 4


def test_an_exception_is_shown_with_the_frames_of_the_user_and_its_cause() -> None:
    failure = explain(Schedule(seed=1), Raising)

    text = str(failure)
    assert re.match(r"Member \d raised ValueError: two lines \(in \S+\)\.\n", text)
    assert re.findall(r'File ".*", line \d+, in (\w+)', text) == [
        *("on_append", "look_up"),
        *("receive", "on_append"),
    ]
    assert failure.page is not None
    assert "in look_up" in failure.page.read_text()


class Bare:
    """A message with nothing but fields."""

    def __init__(self, **fields: Any) -> None:
        vars(self).update(fields)


class Spoken(Bare):
    """A message with its own text, which fails without words."""

    def __str__(self) -> str:
        return f"in\n{vars(self)['words']}"


class Slotted:
    """A message with slots."""

    __slots__ = ("term", "unset")

    def __init__(self) -> None:
        self.term = 2


@pytest.mark.parametrize(
    ("message", "text"),
    [
        (Spoken(words="words"), "in words"),
        (Spoken(), "Spoken()"),
        (Bare(to="a", entries=[Slotted()]), "Bare(to='a', entries=[Slotted(term=2)])"),
        (("vote", 1, {"entry": Bare()}), "vote 1 {'entry': Bare()}"),
        ("POST /vote", "POST /vote"),
    ],
)
def test_a_message_is_shown_by_its_own_text_or_by_its_fields(message: Any, text: str) -> None:
    assert describe_message(message) == text


@pytest.mark.slow
def test_a_livelock_of_elections_names_the_candidates() -> None:
    text = str(explain(Schedule(Knobs(members=2), seed=1), Uncounted))

    assert re.search(r"Members 1 and 2 campaign in turn: \d\d terms without a leader", text)


@pytest.mark.slow
def test_a_livelock_of_messages_names_the_exchange_of_the_member_that_lags() -> None:
    class Stubborn(Plain):  # type: ignore[misc]
        def on_append(self, sender: int, term: int, *rest: Any) -> None:
            if self.member != 3:
                super().on_append(sender, term, *rest)
                return
            self.wait()
            self.outbox.append((sender, ("appended", term, False, 0)))

    text = str(explain(Schedule(Knobs(load_ms=0), seed=1), Stubborn))

    first = text.partition("What repeats")[2].splitlines()[1]
    assert re.search(r"has sent member 3 .*, and got `appended 1 False 0` \d+ times", first)


@pytest.mark.objects(Conduct.MESSAGES_END)
def test_a_storm_of_messages_ends_its_run(monkeypatch: pytest.MonkeyPatch) -> None:
    class Eager(Plain):  # type: ignore[misc]
        def on_appended(self, *arguments: Any) -> None:
            super().on_appended(*arguments)
            for peer in self.peers:
                self.replicate(peer)

    monkeypatch.setattr(world, "_STORM_MESSAGES", 100)

    text = str(explain(Schedule(seed=1), Eager))

    assert text.startswith("The members sent 100 messages within 0.0")
    assert re.search(r"Member \d has sent member \d .*`append ", text)
    assert survives(Schedule(seed=1), Plain).steps > 200


def test_a_member_that_endlessly_messages_itself_is_told_what_repeats() -> None:
    class Echoing(Plain):  # type: ignore[misc]
        def on_append(self, *_: Any) -> None:
            self.outbox.append((self.member, ("append", self.term)))

    text = str(explain(Schedule(seed=1), Echoing))

    assert re.match(r"Member \d has sent itself 1,000 messages .* was `append 1`\.\n", text)


@pytest.mark.slow
def test_the_option_that_a_report_names_reveals_the_next_failure() -> None:
    _, first = hunted(RaisingTwice, "--no-shrink")
    option = re.search(r"pass --accept (\S+), or accepted=\['\1'\]", first["explanation"])
    assert option is not None

    status, second = hunted(RaisingTwice, "--accept", option[1], "--no-shrink")

    assert (status, second["known"]) == (1, {option[1]: 1})
    assert "ZeroDivisionError" in second["violation"]
    for command in (f"kactors replay {second['file']}", second["replay"]):
        assert "raised ZeroDivisionError" in kactors(*shlex.split(command)[1:]).output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cls", "pattern"),
    [
        (Raising, "member-stopped:ValueError:*"),
        (Unsaved, "raft-violation:safety:*"),
        (Uncounted, "raft-violation:recovery:*"),
    ],
)
def test_a_run_goes_on_after_an_accepted_failure(cls: type[Any], pattern: str) -> None:
    with pytest.raises(PropertyBroken) as failure:
        survives(Schedule(seed=1), cls)

    # Without a leader, the timeout cannot be confirmed.
    outcome = survives(Schedule(seed=1), cls, accepted=[pattern, "election-timeout-uncertain"])

    assert outcome.ignored[failure.value.violation.finding.id] == 1
    assert outcome.virtual_s > 5


@pytest.mark.slow
def test_the_goals_after_a_known_one_are_checked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(RecoveryPhase, "read", lambda _: False)
    monkeypatch.setattr(RecoveryPhase, "terms", lambda self: [self.world.now_ns])

    outcome = run(Schedule(accepted=("raft-violation:recovery:reads",)))

    assert outcome.ignored == {"raft-violation:recovery:reads": 1}
    assert "nobody campaigns" in str(outcome.violation)


def test_a_hunt_in_python_counts_accepted_failures_and_warns_of_unused_ids() -> None:
    accepted = ["member-stopped:ValueError:*", "typo"]
    with called_with(), pytest.warns(NotChecked, match="typo matches no finding"):
        result = hunt(0, range(2), Raising, Scope(members=(3,)), accepted=accepted)

    (finding,) = result.accepted_findings
    assert (result.found, result.ignored) == (None, {finding.id: 2})
    assert [warning.code for warning in result.limits] == ["unused-accept"]


def test_accepted_ids_are_printed_as_python_and_may_not_be_empty() -> None:
    assert "    accepted=('a, b',),\n" in str(Schedule(accepted=("a, b",)))
    with pytest.raises(InvalidSchedule, match="empty"):
        Schedule(accepted=("",))


@pytest.mark.slow
@pytest.mark.reports("single-member-not-tested", "single-member-not-tested/drawn")
def test_a_class_that_cannot_work_alone_gets_larger_clusters_everywhere() -> None:
    def sizes(cls: type[Any]) -> set[int]:
        return {nth_schedule(0, number, cls).knobs.members for number in range(40)}

    assert (1 in sizes(Plain), 1 in sizes(Sociable)) == (True, False)
    with pytest.warns(NotChecked, match="only larger clusters"):
        schedules = raft_schedules(Sociable)

    @settings(PROFILES["quick"], max_examples=15)
    @given(schedules)
    def is_larger(schedule: Schedule) -> None:
        assert schedule.knobs.members > 1

    is_larger()
    assert begun(Sociable, members=1).world.knobs.members > 1
    status, body = hunted(Sociable, "--runs", "1")
    assert (status, "only larger clusters" in " ".join(body["warnings"])) == (0, True)
    assert hunted(Sociable, "--runs", "1", "--members", "1:2")[0] == 3
    assert hunted(Sociable, "--members", "1")[0] == 1


def begun(tested: Any, members: int = 3, **attributes: Any) -> Any:
    """Return a state machine whose cluster runs."""
    machine = type("Machine", (RaftMachine,), {"implementation": tested, **attributes})()
    machine.begin(members=members, batch=1, latency_ms=1, sync_ms=0, pre_vote=True, seed=1)
    return machine


@pytest.mark.slow
def test_the_state_machine_runs_a_plain_class() -> None:
    class Machine(RaftMachine):
        implementation = Plain

    few = settings(PROFILES["quick"], max_examples=3, stateful_step_count=8)
    run_state_machine_as_test(Machine, settings=few)


def test_the_state_machine_explains_a_failure_with_a_schedule_that_repeats_it() -> None:
    machine = begun(Forgetful)
    machine.isolate(Kind.DEAF, Target.MOST_BEHIND, 100, 0)
    machine.wait(500)
    machine.black_out(100, 0)

    with pytest.raises(PropertyBroken, match="The last events:") as failure:
        machine.wait(4000)

    assert run(failure.value.schedule, Forgetful).violation == failure.value.violation
    with pytest.raises(PropertyBroken) as raised:
        begun(Raising)
    assert str(raised.value).count("KeyError: ") == 1
    with called_with():  # or the session would list the accepted finding
        accepting = begun(Raising, accepted=["member-stopped:ValueError:*"])
        accepting.teardown()
    assert accepting.world.accepted


def test_an_implementation_fits_what_is_drawn_and_has_its_own_world() -> None:
    closed: list[world.World] = []

    class Own(world.World):
        def close(self) -> None:
            closed.append(self)

    class Fitting(ClassRaft):
        world_class = Own
        fit: Callable[[Schedule], Schedule] = staticmethod(
            lambda schedule: attrs.evolve(schedule, faults=(), warm_up_ms=2500)
        )

    tested = Fitting(Plain)
    machine = begun(tested)
    machine.black_out(100, 0)
    machine.teardown()

    assert (machine.schedule.faults, machine.schedule.warm_up_ms) == ((), 2500)
    assert closed[-1] is machine.world
    assert {nth_schedule(0, number, tested).faults for number in (-2, 0, 1)} == {()}
