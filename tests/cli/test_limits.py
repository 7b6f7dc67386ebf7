"""Every search ends at ``--max-time``, wherever the user's code loops forever.

The commands get ten minutes, and their clock jumps by an hour whenever a loop begins. So the limit
comes at the same point on any machine, and no test waits for it.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import attrs
import pytest

from kactors.testing.maelstrom.process import why_no_tracer
from tests.scenario.tiny import QUICK_LINES

pytestmark = [pytest.mark.slow, pytest.mark.live]

GUIDES = Path(__file__).parents[2] / "docs" / "guides"
LAUNCHER = """
import contextlib, os, psutil, time
from kactors.cli import main
from kactors.forks import stack_probe
from kactors.search import limits, overruns, runner, workers

def clock():
    with contextlib.suppress(psutil.Error):  # these programs cannot say that their loop has begun
        for child in psutil.Process().children(recursive=True):
            if any(word in child.cmdline() for word in ("template", os.path.abspath("spin.sh"))):
                if child.cpu_times().user > 0.2:
                    os.makedirs("loops/program", exist_ok=True)
    return time.monotonic() + 3600 * len(os.listdir("loops"))

def begin(self, name, *more, original=runner.Runner.begin, **options):
    original(self, name, *more, **options)
    begun.append(name)

def wait(pipes, original=workers.wait):  # an earlier jump could end the limit and its grace at once
    for name in begun:
        os.makedirs(f"begun/{name}", exist_ok=True)
    return original(pipes)

begun, runner.Runner.begin, workers.wait = [], begin, wait
limits.monotonic = runner.monotonic = clock
stack_probe._ALL_S = stack_probe._ANSWER_S = 100
overruns._STUCK_S = float(os.environ["STUCK_S"])
if overruns._STUCK_S < 60:  # the call of C burns CPU time until it has been seen four times
    overruns._LOOK_S = 0.1
main.main()
"""
#: The beginning of each ``user.py``.
LOOPS = """
import ctypes, itertools, multiprocessing, os, time

def begin():  # with C, because the files of a simulated program are simulated
    ctypes.CDLL(None).mkdtemp(ctypes.create_string_buffer(b"loops/XXXXXX"))

def spin():
    begin()
    while True: pass

def in_c():
    begin(); sum(itertools.repeat(0))

def awaited(name):  # a worker is ahead of the command, which may not have read its last result
    while not os.path.exists(f"begun/{name}"): pass
    return True

def catching():
    begin()
    while True:
        try: time.sleep(1000)
        except BaseException: pass
"""
SUBJECT = """
import attrs
from kactors.testing import Subject, items_of

@attrs.frozen
class Steps:
    names: tuple

@attrs.frozen
class Outcome:
    schedule: Steps
    violation: object

class Toy(Subject):
    name = "toy"
    parts = (items_of("names"),)

    def draw(self, seed, number):
        return Steps((number, "a", "b"))

    def run(self, schedule):
        return Outcome(schedule, {})
"""
GOAL = """
from kactors.scenario import Predicate

class Endless(Predicate):
    def missing(self, view):
        spin()
""" + QUICK_LINES.replace('Ready("web")', "Endless()")
RAFT = """
import plain_raft

class Raft(plain_raft.Raft):
    def propose(self, command):
        if {}: spin()
        return super().propose(command)
"""
HOSTED_RAFT = """
import asyncio

async def start(address, peers, folder):
    begin()
    while True:
        try: await asyncio.sleep(0)
        except KeyboardInterrupt: pass

async def submit(node, key, value): pass
"""
STORE = """
from kactors.testing import Store

class Client:
    def __init__(self, member): pass
    def read(self, key): spin()
    def write(self, key, value): spin()

STORE = Store(members={"m1": "sleep 1000"}, client=Client, start=0.1)
"""
#: It answers the probes until the rollout replaces its pod.
STAND_IN = """
from kactors.cluster import StandIn

class Web(StandIn):
    image = "web"
    pid = os.getpid()

    def answer(self, call):
        return 200 if os.getpid() == self.pid else spin()
"""
DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - {name: web, image: web, ports: [{containerPort: 80}], readinessProbe: {httpGet: {port: 80}}}
"""
#: A template of Helm can only loop through a range; this one has 10 ** 12 rounds.
TEMPLATE = "{{ range until 10000 }}" * 3 + "{{ end }}" * 3
FILES = {
    "web.yaml": DEPLOYMENT,
    "chart/Chart.yaml": "{apiVersion: v2, name: web, version: 1.0.0}",
    "chart/templates/web.yaml": TEMPLATE,
    "spin.sh": "#!/bin/sh\nwhile :; do :; done",
    "lines.sh": '#!/bin/sh\nexec yes \'{"src": "n0", "dest": "c1", "body": {}}\'',
    "line.sh": "#!/bin/sh\nexec cat /dev/zero",
}
AT_ITS_LINE = r" \(in user\.py:\d+\)"
MAELSTROM = "maelstrom -w echo --node-count 1 -j1 --bin"
needs_tracer = pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler")
needs_helm = pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")


@attrs.frozen
class Case:
    """A command with the code of ``user.py``, and what it has to say."""

    command: str
    code: str
    message: str
    verdict: str = "inconclusive"
    runs: int | None = None


def case(name: str, *arguments, marks=(), **options):
    return pytest.param(Case(*arguments, **options), id=name, marks=marks)


CASES = [
    case(
        "a scenario's goal", "hunt user.py -j1", GOAL,
        rf"cut off user\.py \(seed 0\) after \d+ s{AT_ITS_LINE}", runs=0,
    ),
    case(
        "an import that catches everything", "hunt user.py", f"catching()\n{SUBJECT.format(None)}",
        f"cut off the command{AT_ITS_LINE}",
    ),
    case(
        "a call of C after other runs", "hunt user.py -j1",
        SUBJECT.format("schedule.names[0] == 2 and awaited('toy (schedule 2)') and in_c() or None"),
        rf"cut off toy \(schedule 2\) after \d+ s{AT_ITS_LINE}", runs=2,
    ),
    case(
        "the shrinking", "hunt user.py -j1",
        SUBJECT.format("'broken' if len(schedule.names) == 3 else spin()"),
        f"cut off a run of the shrinking{AT_ITS_LINE}", "violated",
    ),
    case(
        "the first checks of a Raft", "raft hunt --implementation user:Raft",
        RAFT.format("True"), f"cut off the command{AT_ITS_LINE}", marks=pytest.mark.nightly,
    ),
    case(
        "two runs of a Raft", "raft hunt --implementation user:Raft --members 3 -j2",
        RAFT.format("multiprocessing.parent_process()"), r"cut off Raft \(schedule \d+\) after",
    ),
    case(
        "a Raft that only yields", "raft hunt --implementation user", HOSTED_RAFT,
        "cut off the command",
    ),
    case(
        "a store's client", "store user.py", STORE, f"cut off the command{AT_ITS_LINE}",
        marks=needs_tracer,
    ),
    case(
        "an event of a release", "run web.yaml --images user.py --event rollout -j1", STAND_IN,
        f"the events: the run of .* was cut off{AT_ITS_LINE}",
    ),
    case("a template", "run chart", "", "cut off the rendering", marks=needs_helm),
    case(
        "a node that computes", f"{MAELSTROM} ./spin.sh", "",
        r"cut off echo \(schedule 0\)", marks=needs_tracer,
    ),
    case(
        "a node that prints messages", f"{MAELSTROM} ./lines.sh", "",
        "n0 has (printed|written) more", "violated", marks=needs_tracer,
    ),
    case(
        "a node that never ends its line", f"{MAELSTROM} ./line.sh", "",
        "n0 has (printed|written) more", "violated", marks=needs_tracer,
    ),
]  # fmt: skip


def run(folder: Path, command: str, code: str, stuck_s: str = "inf") -> tuple[int, str]:
    """Return the exit status and the output of a command, once none of its processes is left."""
    for name, text in {**FILES, "user.py": LOOPS + code}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    (folder / "loops").mkdir()
    shutil.copy(GUIDES / "plain_raft.py", folder)
    limit = [] if "--max-time" in command else ["--max-time", "10m"]
    environment = os.environ | {"STUCK_S": stuck_s, "PYTHONHASHSEED": "random"}
    # A limit may interrupt the launcher's clock, which must not count as the user's code.
    launcher = f"exec(compile({LAUNCHER!r}, '<frozen launcher>', 'exec'))"
    # All workers and tracers have this pipe, so it ends only with the last of them.
    done = subprocess.run(
        [sys.executable, "-c", launcher, *command.split(), *limit, "--json", "result.json"],
        cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        timeout=200, check=False,
    )  # fmt: skip
    return done.returncode, " ".join(done.stdout.split())


@pytest.mark.parametrize("endless", CASES)
def test_a_search_ends_and_names_what_was_endless(endless: Case, tmp_path: Path) -> None:
    status, output = run(tmp_path, endless.command, endless.code)

    assert re.search(endless.message, output), output
    assert "Traceback" not in output
    assert status == {"violated": 1, "inconclusive": 3}[endless.verdict]
    result = json.loads((tmp_path / "result.json").read_text())
    assert result["verdict"] == endless.verdict
    assert endless.runs is None or result["runs"] == endless.runs


def test_a_call_of_c_in_the_commands_own_process_is_killed(tmp_path: Path) -> None:
    status, output = run(tmp_path, "hunt user.py", f"in_c()\n{SUBJECT.format(None)}", stuck_s="10")

    assert re.search(r"the time limit has passed, and user\.py:\d+ cannot be interrupted", output)
    assert status == -signal.SIGKILL


def test_without_a_limit_an_endless_try_ends_only_the_shrinking(tmp_path: Path) -> None:
    code = SUBJECT.format("'broken' if len(schedule.names) == 3 else spin()")
    code += "    limit_s = 600 if multiprocessing.parent_process() else 0.5\n"
    status, output = run(tmp_path, "hunt user.py -j1 --max-time 1000h", code)

    assert re.search(f"is there an endless loop\\?{AT_ITS_LINE}, so .* not fully shrunk", output)
    assert status == 1
