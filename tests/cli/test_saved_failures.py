"""``kactors replay`` and ``kactors shrink`` take the saved failure of any subject."""

import dataclasses
import json
import re
import shlex
import signal
import sys
from contextlib import ExitStack, redirect_stdout
from enum import Enum
from io import StringIO
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

import attrs
import pytest
from click.testing import CliRunner

from kactors.cli.chaos.subjects import hunt_command
from kactors.cli.main import main
from kactors.faults import At, Bounce, FaultPlan, For
from kactors.forks.forked_process import in_copy
from kactors.scenario.campaigns.verify import Fingerprint
from kactors.scenario.loader import load
from kactors.search.plain_values import as_plain, from_plain_value
from kactors.testing.maelstrom.process import why_no_tracer
from tests.cli.test_run import FAILING
from tests.guides.programs import ROOT
from tests.mutants.planted import raft_mutant

GUIDES = ROOT / "docs" / "guides"
TRACED = pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler")

SUBJECT = """
import attrs
from kactors.faults import At, Bounce, FaultPlan, For, Pause
from kactors.search import Subject, items_of

@attrs.frozen
class Schedule:
    plan: FaultPlan

@attrs.frozen
class Outcome:
    schedule: Schedule
    violation: str | None

class Toy(Subject):
    name = "toy"
    parts = (items_of("plan"),)

    def draw(self, seed, number):
        kinds = (Pause, Bounce if number % 3 == 2 else Pause, Pause)
        faults = (kind("a", start=At(at), end=For(1)) for at, kind in enumerate(kinds))
        return Schedule(FaultPlan(tuple(faults)))

    def run(self, schedule):
        bounced = any(isinstance(fault, Bounce) for fault in schedule.plan)
        return Outcome(schedule, "it has lost its data" if bounced else None)
"""
RAFT = """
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
#: Its client objects after four seconds, which the check without faults does not mind.
STORE = """
import time
from kactors.testing.stores import BrokenPromise, Store

class Client:
    def __init__(self, member):
        self.began = time.time()
    def read(self, key):
        time.sleep(0.001)
    def write(self, key, value):
        time.sleep(0.001)
        if time.time() > self.began + 4:
            raise BrokenPromise("it is too late")

STORE = Store(members={"m1": "sleep 1000"}, client=Client, faults=("slow",))
"""
TEST = """
import pytest
from kactors.scenario import Storm, Topology

SMALL = Topology.of(masters=1, nodes=1, dns_replicas=0, detail="fast")

@pytest.mark.kactors(
    storm=Storm(["bounce"], most=3, knobs=False), seeds=5, chaos=10, topology=SMALL
)
def test_no_host_restarts(cluster):
    cluster.settle()
    assert not cluster.faults.begun()
"""
PLAN = (
    "faults:\n- {kind: Isolate, host: n0, start: {at: 1}, end: {for: 2}}\n"
    "- {kind: Pause, host: n1, start: {at: 1}, end: {for: 0.1}}\n"
)


def call(*words):
    return CliRunner().invoke(main, list(map(str, words)), catch_exceptions=False)


def search(line, **files):
    """Write files, run a search without shrinking, and return its output."""
    for name, text in files.items():
        Path(name.replace("_dot_", ".")).write_text(text)
    result = call(*shlex.split(line))
    assert result.exit_code == (0 if line.startswith("mutants") else 1), result.output
    return result.stdout


def of_a_scenario(request):
    return search("hunt failing.py --runs 1", failing_dot_py=FAILING)


def of_an_operator(request):
    line = "perturb news.py --controller announcer --fault stale --jobs 1"
    return search(line, news_dot_py="from tests.scenario.test_perturbation import SCENARIO")


def of_a_test(request):
    Path("test_hosts.py").write_text(TEST)
    # The replay and the shrinking start pytest, too.
    monkeypatch = request.getfixturevalue("monkeypatch")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p kactors.pytest_plugin")
    options = ["-q", "--capture=sys", "--kactors-jobs=1"]
    options += ["--kactors-fault=bounce", "--kactors-runs=4", "--kactors-seed=1"]

    def run_pytest():
        with redirect_stdout(StringIO()) as output:
            pytest.main(options)
        return output.getvalue()

    return in_copy(run_pytest)  # which has imported kactors already


def of_our_raft(request):
    request.getfixturevalue("stack").enter_context(raft_mutant("vote-forgotten-at-restart").apply())
    return search("raft hunt --no-shrink --fault reboot")


def of_another_raft(request):
    request.getfixturevalue("monkeypatch").syspath_prepend(GUIDES)
    line = "raft hunt --implementation saved_raft:Mine --no-shrink --members 3"
    return search(line, saved_raft_dot_py=RAFT)


def of_a_store(request):
    return search("store late.py --no-shrink", late_dot_py=STORE)


def of_a_maelstrom_program(request):
    program = GUIDES / "maelstrom" / "broadcast.py"
    line = f"maelstrom -w broadcast --bin {program} --node-count 2 --time-limit 3 --rate 10"
    return search(f"{line} --fault-plan plan.yaml --no-shrink", plan_dot_yaml=PLAN)


def of_a_mutant(request):
    return search("mutants --only vote-forgotten-at-restart --tries 1 --no-shrink --fault reboot")


def of_a_subject(request):
    return search("hunt toy_saved.py --no-shrink", toy_saved_dot_py=SUBJECT)


@pytest.fixture
def stack():
    with ExitStack() as contexts:
        yield contexts


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch, jobs_here):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [str(ROOT), *filter(None, sys.path)])


@pytest.mark.slow
@pytest.mark.parametrize(
    "fail",
    [
        of_a_scenario,
        pytest.param(of_an_operator, marks=pytest.mark.nightly),
        of_a_test,
        of_our_raft,
        of_another_raft,
        pytest.param(of_a_store, marks=TRACED),
        pytest.param(of_a_maelstrom_program, marks=TRACED),
        of_a_mutant,
        of_a_subject,
    ],
)
def test_a_saved_failure_is_replayed_and_shrunk_by_the_same_commands(fail, request):
    output = fail(request)
    printed = re.search(r"kactors replay (\S+\.(?:json|py|yaml))", output)
    assert printed, output

    again = call("replay", printed[1], "--json=-")
    shrunk = call("shrink", printed[1], "--runs=2", "--json=-", "--report=report.html")
    smaller = json.loads(shrunk.stdout)

    assert (again.exit_code, json.loads(again.stdout)["verdict"]) == (1, "violated")
    assert not any(
        "differs from the saved one" in warning for warning in json.loads(again.stdout)["warnings"]
    )
    assert (shrunk.exit_code, smaller["runs"] <= 2) == (1, True)
    assert Path(smaller["file"]).read_text() == smaller["source"]
    assert "<html" in Path("report.html").read_text()


def test_a_shrunk_file_replays_from_another_directory_and_against_a_fix(tmp_path, monkeypatch):
    search("hunt toy_moved.py --no-shrink", toy_moved_dot_py=SUBJECT)
    Path("toy_fixed.py").write_text(SUBJECT.replace("if bounced", "if False"))
    smaller = json.loads(call("shrink", "replays/toy_0_2.json", "--json=-").stdout)
    monkeypatch.chdir("replays")

    again = call("replay", "toy_0_2_shrunk.json")
    fixed = call("replay", "toy_0_2.json", "--subject", f"{tmp_path}/toy_fixed.py:Toy")

    assert (smaller["faults"], smaller["complete"]) == (1, True)
    assert (again.exit_code, "Pause" in again.stdout) == (1, False)
    assert (fixed.exit_code, fixed.stdout.splitlines()[0]) == (0, "No violation.")


@TRACED
def test_the_file_of_a_store_that_does_not_name_it_is_replayed():
    """The first replay files had the store only in their own name."""
    Path("late.py").write_text(STORE)
    text = json.dumps({"seed": 1, "clients": 1, "seconds": 15.0, "faults": {"faults": []}})
    for name in ("late_1.json", "renamed.json"):
        Path(name).write_text(text)

    assert call("replay", "late_1.json").exit_code == 1
    assert "give it with --subject STORE" in call("replay", "renamed.json").stderr
    assert call("replay", "renamed.json", "--subject=late.py").exit_code == 1


def test_the_text_that_earlier_releases_saved_of_a_raft_failure_is_replayed():
    text = (
        "The schedule, as Python for a test:\nSchedule(\n    knobs=Knobs(members=2),\n"
        "    faults=(\n        Fault(kind=Kind.CRASH, after_ms=10),\n    ),\n)\n\n"
        "The whole schedule again: kactors raft replay 7 --seed 0\n"
    )
    Path("raft-failure-1.txt").write_text(text)
    Path("raft-failure-2.txt").write_text(text.replace("Knobs(", "print("))

    result = call("replay", "raft-failure-1.txt")

    assert (result.exit_code, "Kind.REBOOT, after_ms=10" in result.stdout) == (0, True)
    assert "is not the text of a Raft failure" in call("shrink", "raft-failure-2.txt").stderr


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"subject": "paxos"}, "this version of kactors knows only raft"),
        ({"subject": "raft", "version": 2}, "has the format version 2"),
        ({"subject": "raft"}, "it lacks 'implementation'"),
        ({"subject": "raft", "implementation": "gone:Raft"}, "there is no module 'gone'"),
        ({"subject": "raft", "implementation": "", "schedule": {"faults": 5}}, "not a valid"),
        (
            {"subject": "raft", "implementation": "", "schedule": {"knobs": {"members": 0}}},
            "[1, 7]",
        ),
        ({"subject": "maelstrom", "settings": {"workload": "echo", "command": []}}, "not a valid"),
        ({"subject": "store", "store": "gone.py"}, "not a replay file of a store"),
        ({"subject": "python", "make": "gone.py:Toy"}, "there is no file 'gone.py'"),
        ({"subject": "pytest", "test": "gone.py::test"}, "there is no file 'gone.py'"),
    ],
)
@pytest.mark.parametrize("command", ["replay", "shrink"])
def test_a_damaged_file_is_refused_with_its_reason(command, fields, message):
    Path("failure.json").write_text(json.dumps(fields))

    result = call(command, "failure.json")

    assert result.exit_code == 2
    assert message in result.stderr


class _Colour(Enum):
    RED = "red"


class _Pair(NamedTuple):
    left: int
    right: bytes


@dataclasses.dataclass(frozen=True)
class _Inner:
    names: frozenset[str]


@attrs.frozen
class _Outer:
    _parts: tuple[object, ...]


def test_a_schedule_of_any_classes_of_data_is_stored():
    home = sys.modules[__name__]
    plan = FaultPlan((Bounce("a", start=At(1), end=For(1)),))
    value = _Outer(
        (_Colour.RED, _Pair(1, b"\xff"), _Inner(frozenset("ab")), {1: [None]}, plan, Path("x"))
    )

    assert from_plain_value(json.loads(json.dumps(as_plain(value, home))), home) == value
    with pytest.raises(TypeError, match="not a data class"):
        as_plain(_Outer((object(),)), home)
    with pytest.raises(TypeError, match="not a data class"):
        from_plain_value({"class": "io:StringIO", "fields": {}}, home)


def test_a_shrinking_that_finds_no_failure_replaces_the_earlier_result():
    search("hunt toy_mended.py --no-shrink", toy_mended_dot_py=SUBJECT)
    Path("toy_whole.py").write_text(SUBJECT.replace("if bounced", "if False"))
    call("shrink", "replays/toy_0_2.json", "--json=result.json")
    earlier = json.loads(Path("result.json").read_text())

    done = call("shrink", "replays/toy_0_2.json", "--json=result.json", "--subject=toy_whole.py")

    result = json.loads(Path("result.json").read_text())
    assert (done.exit_code, result["signature"], result["file"]) == (0, "", None)
    assert result.keys() == earlier.keys()


@pytest.mark.slow
def test_a_run_that_only_python_can_express_is_not_saved_as_yaml():
    Path("failing.py").write_text(FAILING)

    done = call("shrink", "failing.py", "--seed=1", "--runs=1", "--out=small.yaml")

    assert "cannot be written as YAML" in done.stderr
    assert call(*shlex.split(done.stdout.splitlines()[-1])[1:]).exit_code == 1


@pytest.mark.slow
def test_the_file_of_runs_that_differ_has_the_program_of_the_command_line(monkeypatch):
    runs = [Fingerprint(9, digest, (), "held", ()) for digest in "abc"]
    monkeypatch.setattr(
        "kactors.scenario.campaigns.verify.fingerprints",
        lambda _path, _seed, ways, *_, **__: runs[: len(ways)],
    )
    Path("failing.py").write_text(FAILING)
    Path("shuffled.py").touch()

    done = call("verify", "failing.py", "--program", "python shuffled.py")

    assert "the first one\n  saved: replays/tiny_0_not_repeatable.py" in done.stderr
    (saved,) = load(Path("replays/tiny_0_not_repeatable.py")).scenario.programs
    assert saved.program == "python shuffled.py"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_the_interrupted_command_of_a_script_is_inconclusive(number, request):
    # A shell's background job begins with Ctrl-C ignored.
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, before))
    subject = SimpleNamespace(name="toy", run=None, draw=lambda *_: signal.raise_signal(number))

    done = CliRunner().invoke(hunt_command(lambda: subject), ["--replay", "1"])

    assert done.exit_code == 3
