"""``kactors raft``: hunts, replays, traces, and what it survives."""

import json
import re
import signal
import subprocess
import sys
from collections.abc import Generator
from itertools import chain, count, islice, repeat
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from click.testing import CliRunner, Result

from kactors.cli.common import progress
from kactors.cli.main import main
from kactors.search import runner
from kactors.search.limits import TimeUp
from kactors.search.workers import JobResult
from kactors.testing.mutants.corpus import load_corpus
from kactors.testing.raft import hunt
from kactors.testing.raft.schedules.schedule import Calm, Kind
from kactors.testing.raft.source import RaftSource
from kactors.testing.raft.subject import RaftSubject, Scope, nth_schedule
from tests.cli.test_mutants import INTERRUPTIBLE
from tests.mutants.planted import raft_mutant

GUIDES = Path(__file__).parents[2] / "docs" / "guides"
MUTANT = load_corpus("tests.mutants").named("vote-for-any-log")
#: Schedules that together do everything that traces have names for.
TRACED = (4, 1)


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path_factory, monkeypatch):
    monkeypatch.chdir(tmp_path_factory.mktemp("work"))


def run(*arguments: str) -> Result:
    """Run the command; a traceback fails the test."""
    result = CliRunner().invoke(main, ["raft", *arguments])
    assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
    return result


@pytest.mark.slow
@pytest.mark.parametrize("aimed", [False, True])
def test_an_odd_number_is_an_aimed_storm_only_if_the_command_says_so(aimed: bool) -> None:
    command = RaftSource("", Scope(aimed=aimed)).command_of(0, 1)

    result = run(*command.split()[2:])

    assert ("--aimed" in command) == aimed
    assert str(nth_schedule(0, 1, scope=Scope(aimed=aimed))) in result.stdout
    assert ("Moment." in result.stdout) == aimed


@pytest.mark.slow
def test_a_hunt_lists_the_states_that_it_never_reached(tmp_path: Path) -> None:
    """They are information, so no warning names them."""
    file = tmp_path / "hunt.json"

    result = run("hunt", "--runs", "2", "--members", "1", "--jobs", "1", "--json", str(file))

    body = json.loads(file.read_text())
    never = body["states_never_reached"]
    assert body["states"]["leader, voter, in the latest term"] == 2
    assert never == [name for name, count in body["states"].items() if not count]
    assert "candidate, incoming voter, several terms behind" in never
    assert f"States reached: {116 - len(never)} of 116. Never reached:" in result.stdout
    assert "\n  candidate, incoming voter: in the latest term, one term behind" in result.stdout
    assert not any("state" in warning for warning in body["warnings"])


@pytest.mark.slow
def test_a_hunt_in_processes_is_the_hunt(tmp_path: Path) -> None:
    """Two workers do what one loop does: the sums and the faults are equal."""
    file = tmp_path / "hunt.json"

    result = run("hunt", "--runs", "16", "--seed", "5", "--jobs", "2", "--json", str(file))

    body, alone = json.loads(file.read_text()), hunt(5, range(16), scope=Scope(aimed=True))
    assert "No violation in 16 schedules." in result.stdout
    assert (body["schedules"], body["violated"], body["violation"]) == (16, 0, None)
    assert (body["steps"], body["acknowledged"]) == (alone.steps, alone.acknowledged)
    assert list(body["faults"]) == [kind.value for kind in Kind]
    assert body["faults"]["isolate"]["felt"] == alone.tally.counts[Kind.ISOLATE].felt
    assert (body["interrupted"], body["lost"], body["explanation"]) == (False, [], None)
    assert body["virtual_h"] > 0.05
    assert body["schedules_per_cpu_s"] > 0
    assert (result.exit_code, body["verdict"]) == (0, "held")


@pytest.mark.usefixtures("jobs_here")
def test_faults_that_were_never_felt_are_named() -> None:
    """A hunt that tested nothing of a kind does not pass for one that did."""
    result = run("hunt", "--runs", "1", "--strict")

    assert result.exit_code == 3
    assert "never had an effect, so it was not tested: " in result.stdout.splitlines()[1]
    assert "not counting setup, shrinking and explanations" in result.stdout


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_a_plain_class_is_not_warned_of_torn_writes_that_it_cannot_have(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(sys, "path", [*sys.path, str(GUIDES)])

    result = run("hunt", "--implementation", "plain_raft:Raft", "--runs", "30", "--json", "-")

    body = json.loads(result.stdout)
    assert "torn-write" in body["never_felt"]
    assert "torn-write" not in " ".join(body["warnings"])


@pytest.mark.slow
def test_another_raft_is_hunted_and_replayed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = """
from minimal_raft import MinimalRaft, Node


class Forgetful(Node):
    def __init__(self, seat):
        super().__init__(seat)
        self.vote = None


class Mine(MinimalRaft):
    name = "mine"

    def start(self, seat):
        return Forgetful(seat)
"""
    (tmp_path / "raft_of_mine.py").write_text(source)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path, str(GUIDES)])
    mine = ("--implementation", "raft_of_mine:Mine")

    result = run("hunt", "--runs", "400", "--jobs", "1", *mine)

    assert result.exit_code == 1
    assert "then forgot its vote" in result.stdout.splitlines()[0]
    assert "mine violates this rule: a member votes for one candidate" in result.stdout
    command = re.search(r"kactors raft (replay \d+ --implementation raft_of_mine:Mine --check.*)",
                        result.stdout)  # fmt: skip
    assert command is not None
    again = run(*command[1].split())
    assert "mine violates this rule: a member votes for one candidate" in again.stdout
    (page,), (text,) = tmp_path.glob("replays/*.html"), tmp_path.glob("replays/*.txt")
    assert page.stem == text.stem
    assert command[0] in text.read_text()


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("nothing", "write MODULE:NAME"),
        ("no_such_module:Raft", "there is no module 'no_such_module'"),
        ("json:JSONDecoder", "inherit from kactors.testing.raft.Adapter"),
    ],
)
def test_what_is_no_raft_is_refused(name: str, problem: str) -> None:
    result = run("hunt", "--implementation", name)
    assert result.exit_code == 2
    assert problem in " ".join(result.stderr.split())


@pytest.mark.usefixtures("jobs_here")
def test_what_a_hunt_finds_is_explained(tmp_path: Path) -> None:
    """Shrunk schedule, transcript and page; the JSON holds the same text, alone on stdout."""
    with raft_mutant("vote-forgotten-at-restart").apply():  # it needs few faults
        result = run("hunt", "--runs=400", "--fault=reboot", f"--replays={tmp_path}", "--json=-")

    body = json.loads(result.stdout)
    assert result.exit_code == 1
    assert body["violated"] == 1
    assert body["schedules"] < 400
    assert "The schedule, as Python for a test:\nSchedule(" in body["explanation"]
    (page,) = tmp_path.glob("*.html")
    assert str(page) in body["explanation"]


@pytest.mark.slow
def test_an_interrupted_hunt_reports_what_it_has(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Ctrl-C leaves the sums of what was run; an incomplete hunt is inconclusive."""
    file = tmp_path / "hunt.json"

    def interrupted(function: Any, series: Any, *_: Any) -> Generator[JobResult[Any]]:
        arguments, _size = next(series)
        for number, result in enumerate(islice(function(*arguments), 3)):
            yield JobResult(number, result)
        raise KeyboardInterrupt

    monkeypatch.setattr("kactors.search.runner.run_series", interrupted)
    result = run("hunt", "--runs", "500", "--json", str(file))

    assert result.exit_code == 3
    assert "Interrupted: the result below" in result.stderr
    assert result.stdout.startswith("INCONCLUSIVE: it was interrupted")
    body = json.loads(file.read_text())
    assert (body["interrupted"], body["schedules"]) == (True, 3)


@pytest.mark.usefixtures("jobs_here")
def test_a_failure_is_on_disk_before_it_is_shrunk(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Ctrl-C while it is shrunk loses nothing: the schedule, its page and its command are there."""

    def interrupted(*_: Any) -> None:
        (text,) = tmp_path.glob("*.txt")
        assert "Schedule(" in text.read_text()
        assert "kactors raft replay" in text.read_text()
        assert len(list(tmp_path.glob("*.html"))) == 1
        raise KeyboardInterrupt

    monkeypatch.setattr(RaftSubject, "quicker", interrupted)
    with MUTANT.apply():
        result = run("hunt", "--runs", "400", "--replays", str(tmp_path))

    assert result.exit_code == 1
    assert "Interrupted: the schedule below is not fully shrunk." in result.stderr
    assert "Schedule(" in result.stdout


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_the_first_explanation_is_shown_if_the_last_is_cut_off(monkeypatch):
    monkeypatch.setattr(RaftSource, "document", Mock(side_effect=["The first one.", TimeUp()]))
    answers = chain([False] * 3, repeat(True))  # the limit passes after three attempts to shrink
    monkeypatch.setattr(runner.Runner, "is_late", lambda _: next(answers))
    with MUTANT.apply():
        result = run("hunt", "--max-time", "1h")

    assert "Before shrinking:\nThe first one." in result.stdout


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_shrinking_shows_its_progress_and_ends_at_the_time_limit(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    answers = chain([False] * 3, repeat(True))  # the limit passes after three attempts
    monkeypatch.setattr(runner.Runner, "is_late", lambda _: next(answers))
    monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=count(step=60).__next__))
    with MUTANT.apply():
        result = run("hunt", "--max-time", "1h", "--replays", str(tmp_path))

    assert 0 < len(re.findall(r"shrinking the schedule: .*faults left", result.stderr)) <= 4
    assert "The time limit has passed: the schedule below is not fully shrunk." in result.stderr
    assert "Schedule(" in result.stdout


@pytest.mark.slow
@pytest.mark.live
def test_ctrl_c_ends_a_hunt_in_processes(tmp_path: Path) -> None:
    """The workers end with it, and it says how far it came."""
    file = tmp_path / "hunt.json"
    command = [sys.executable, "-c", INTERRUPTIBLE, "raft", "hunt", "--jobs", "1"]
    with subprocess.Popen(
        [*command, "--runs", "100000", "--json", str(file)],
        stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
    ) as hunting:  # fmt: skip
        assert hunting.stderr is not None
        assert hunting.stderr.readline().startswith("running schedules: ")
        hunting.send_signal(signal.SIGINT)
        said, _ = hunting.communicate()

    assert hunting.returncode == 3
    assert said.startswith("INCONCLUSIVE: it was interrupted")
    assert json.loads(file.read_text())["interrupted"] is True


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here", "runs_not_cut_off")
def test_a_time_limit_ends_a_hunt() -> None:
    """The number of schedules is no limit then."""
    result = run("hunt", "--max-time", "0.1s", "--members", "3", "--only", "safety")

    assert result.stdout.startswith("The time limit ended the hunt after ")


def test_a_scope_restricts_schedules() -> None:
    """Sizes that are not asked for become others; the rest of the schedule stays."""
    scope = Scope((3, 4, 5), safety_only=True)

    limited = [nth_schedule(0, number, scope=scope) for number in range(60)]

    assert {schedule.knobs.members for schedule in limited} == {3, 4, 5}
    assert {schedule.calm for schedule in limited} == {Calm.NONE}
    assert [schedule.faults for schedule in limited] == [
        nth_schedule(0, n).faults for n in range(60)
    ]


@pytest.mark.parametrize("members", ["0", "3:8", "5:3", "three", "3:", ":3"])
def test_other_sizes_are_refused(members: str) -> None:
    """The message says what can be given."""
    result = run("hunt", "--members", members)

    assert (result.exit_code, "MIN:MAX, from 1 to 7" in result.stderr) == (2, True)


def test_a_worker_that_is_killed_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    """The work of that worker is lost and must be run again; the rest counts."""

    def some_die(function: Any, series: Any, *_: Any) -> Generator[JobResult[Any]]:
        numbers = count()
        for arguments, _size in series:
            for place in arguments[-1]:
                if place in {0, 1}:
                    yield JobResult(next(numbers), None, "was killed by SIGKILL")
                else:
                    (result,) = function(*arguments[:-1], (place,))
                    yield JobResult(next(numbers), result)

    monkeypatch.setattr("kactors.search.runner.run_series", some_die)
    result = run("hunt", "--runs", "4", "--jobs", "1")

    assert result.exit_code == 3
    death = "the worker on kactors.raft, schedule 1, was killed by SIGKILL, "
    assert f"{death}and is run once more" in result.stderr
    assert f"{death}again: this run is missing" in result.stderr
    assert result.stdout.startswith("INCONCLUSIVE: 2 runs are missing\n  gap: these runs are")


@pytest.mark.usefixtures("jobs_here")
def test_a_file_that_cannot_be_written_costs_the_file_and_not_the_result(tmp_path: Path) -> None:
    """Hours of work should not end there."""
    file = str(tmp_path / "nowhere" / "hunt.json")
    result = run("hunt", "--runs", "1", "--jobs", "1", "--json", file)

    assert result.stdout.startswith("No violation in 1 schedule.")
    assert "there is no directory" in " ".join(result.stderr.split())


def test_a_schedule_that_holds_is_shown() -> None:
    """Replaying tells the schedule as Python, and how long it ran."""
    result = run("replay", "3", "--seed", "5")

    assert result.exit_code == 0
    assert result.stdout.startswith("No violation in ")
    assert "\nSchedule(" in result.stdout


def test_a_schedule_that_fails_is_explained(tmp_path: Path) -> None:
    """Replaying finds what the hunt found; unshrunk if so asked."""
    with MUTANT.apply():
        found = hunt(0, range(400))
        result = run(
            "replay", str(found.schedules - 1), "--no-shrink", "--pages", str(tmp_path)
        )  # fmt: skip

    assert found.found is not None
    assert result.exit_code == 1
    assert found.found.violation is not None
    assert found.found.violation.text in result.stdout
    assert str(found.found.schedule) in result.stdout
    assert len(list(tmp_path.glob("*.html"))) == 1


def test_a_page_that_cannot_be_written_does_not_lose_the_finding(tmp_path: Path) -> None:
    """The schedule is what matters; that the page is missing is said."""
    in_the_way = tmp_path / "file"
    in_the_way.write_text("not a directory")

    with MUTANT.apply():
        number = hunt(0, range(400)).schedules - 1
        result = run("replay", str(number), "--no-shrink", "--pages", str(in_the_way / "pages"))

    assert result.exit_code == 1
    assert "Schedule(" in result.stdout
    assert f"The run cannot be drawn in {in_the_way / 'pages'}" in result.stdout


def test_missing_directories_are_made(tmp_path: Path) -> None:
    """A page goes where it was asked to go."""
    with MUTANT.apply():
        number = hunt(0, range(400)).schedules - 1
        run("replay", str(number), "--no-shrink", "--pages", str(tmp_path / "new" / "pages"))

    assert len(list((tmp_path / "new" / "pages").glob("*.html"))) == 1


@pytest.mark.slow
def test_an_empty_trace_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(GUIDES)

    result = run("replay", "1", "--check", "--implementation=plain_raft:Raft", "--trace=trace")

    assert "the trace is empty, because Raft has reported no step" in result.stderr


#: What ``Traceetcdraft.tla`` distinguishes, and the fields that it and ``state_trace.go`` name.
EVENTS = {
    *("InitState", "BecomeFollower", "BecomeCandidate", "BecomeLeader", "Ready", "Commit"),
    *("Replicate", "ChangeConf", "ApplyConfChange"),
    *(
        f"{what}{kind}{end}"
        for what in ("Send", "Receive")
        for kind in ("AppendEntries", "RequestVote")
        for end in ("Request", "Response")
    ),
}
TYPES = {
    "AppendEntriesRequest": {"MsgApp", "MsgHeartbeat", "MsgSnap"},
    "AppendEntriesResponse": {"MsgAppResp", "MsgHeartbeatResp"},
    "RequestVoteRequest": {"MsgVote"},
    "RequestVoteResponse": {"MsgVoteResp"},
}
FIELDS = {"name", "nid", "state", "role", "log", "conf"}
MESSAGE = {
    *("type", "term", "from", "to", "entries", "logTerm", "index", "commit", "vote", "reject"),
    "rejectHint",
}


def trace_of(tmp_path: Path, number: int) -> list[dict[str, Any]]:
    """Replay a schedule and read its trace."""
    file = tmp_path / f"{number}.ndjson"
    result = run("replay", str(number), "--trace", str(file))
    assert result.exit_code == 0, result.output
    lines = [json.loads(line) for line in file.read_text().splitlines()]
    assert all(set(line) == {"tag", "event"} and line["tag"] == "trace" for line in lines)
    return [line["event"] for line in lines]


@pytest.mark.slow
def test_a_trace_has_the_names_and_fields_of_the_specification(tmp_path: Path) -> None:
    """Every event, message and field that it may ask for is there, and nothing else."""
    events = [event for number in TRACED for event in trace_of(tmp_path, number)]

    assert {event["name"] for event in events} == EVENTS
    assert {event["role"] for event in events} == {
        "StateFollower",
        "StateCandidate",
        "StateLeader",
    }
    for event in events:
        assert set(event) - {"msg", "prop"} == FIELDS
        assert set(event["state"]) == {"term", "vote", "commit"}
        assert [type(part) for part in event["conf"]] == [list, list]
        kind = event["name"].removeprefix("Send").removeprefix("Receive")
        assert ("msg" in event) == (kind in TYPES)
        if "msg" in event:
            assert set(event["msg"]) == MESSAGE
            assert event["msg"]["type"] in TYPES[kind]
            end = "from" if event["name"].startswith("Send") else "to"
            assert event["msg"][end] == event["nid"]
    assert {event["msg"]["type"] for event in events if "msg" in event} == set.union(
        *TYPES.values()
    )


@pytest.mark.slow
def test_a_trace_keeps_the_order_of_causes(tmp_path: Path) -> None:
    """Every received message was sent before, and every member begins with its initial state."""
    sent: set[str] = set()
    begun: set[str] = set()
    for event in trace_of(tmp_path, TRACED[0]):
        if event["name"] == "InitState":
            begun.add(event["nid"])
        assert event["nid"] in begun
        message = json.dumps(event.get("msg"))
        if event["name"].startswith("Send"):
            sent.add(message)
        elif event["name"].startswith("Receive"):
            assert message in sent


@pytest.mark.slow
def test_what_the_specification_does_not_know_is_said(tmp_path: Path) -> None:
    """A trace that TLC must refuse is no surprise."""
    result = run("replay", str(TRACED[0]), "--trace", str(tmp_path / "trace.ndjson"))

    assert "the trace specification does not support: " in result.stderr
