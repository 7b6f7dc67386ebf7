"""Shortcuts change nothing: resumed, forked, parallel and replayed runs equal plain ones.

The commands run in processes of their own, because only a new worker sees what modules read.
Cheaper tests cover the details:

* tests/search/test_journal.py lists the kinds of inputs, such as charts, images and new files;
* tests/scenario/test_branches.py compares runs from a shared start with others, event by event;
* tests/cli/test_saved_failures.py replays the failures of the commands that have none here.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.cli.commands import COMMANDS
from tests.cli.test_saved_failures import GUIDES, TRACED
from tests.guides.programs import ROOT
from tests.testing.raft.hosted.variants import MEASURED

pytestmark = [pytest.mark.slow, pytest.mark.live]

#: Fields that measure the work of a search, in which a shared start counts only once.
MEASUREMENTS = re.compile("wall|cpu|per_s|seconds|^ratio$|virtual_s")


class Row(NamedTuple):
    """A search that passes, and edits each of which changes its result in the same way.

    Attributes:
        edits: texts that are appended to files; a name with ``$`` is an environment variable.
    """

    line: str
    files: dict[str, str]
    edits: dict[str, str]
    marks: tuple[pytest.MarkDecorator, ...] = ()


#: Each row starts four or more commands, so the costly and the similar ones run at night.
NIGHTLY = pytest.mark.nightly
NEEDS_HELM = pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")

SWITCH = {"switch.py": "IS_BROKEN = False\n"}
BREAK = {"switch.py": "IS_BROKEN = True\n"}

SUBJECT = """
import os
from types import SimpleNamespace
from kactors.search import Subject

IS_BROKEN = os.getenv("TOY_IS_BROKEN") or os.path.exists("marker")

class Toy(Subject):
    def draw(self, seed, number):
        return number

    def run(self, number):
        # The error of a bare assert, which has no text.
        violation = AssertionError() if IS_BROKEN and number else None
        return SimpleNamespace(schedule=number, violation=violation)
"""
SCENARIO = """
from kactors.scenario import *
from switch import IS_BROKEN

SCENARIO = Scenario(
    name="tiny",
    topology=Topology.of(1, 1, dns_replicas=0, detail="fast"),
    workload=(deployment("web", 1),),
    faults=FaultPlan((ClockJump("n1", 1, start=At(1)),)),
    goals=(Eventually("up", Ready("web", 1 + IS_BROKEN), after=2, within=2),),
    chaos_s=3,
)
"""
YAML_SCENARIO = """apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 1, dns_replicas: 0, detail: fast}
workload: [app]
goals:
  - {eventually: {ready: {name: web, replicas: 1}}, within: 2s}
chaos: 3s
"""
WEB = """apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: "web:1"}]}
"""
RAFT = """
import plain_raft
from switch import IS_BROKEN

class Raft(plain_raft.Raft):
    def wait(self):
        self.patience = self.rng.randint(10, 20) + IS_BROKEN
"""
GLUE = (GUIDES / "tcp_raft_hunt.py").read_text() + MEASURED
STORE = """
import time
from kactors.testing.stores import BrokenPromise, Store
from switch import IS_BROKEN

class Client:
    def __init__(self, member):
        self.began = time.time()
    def read(self, key):
        time.sleep(0.5)
        return VALUES.get(key)
    def write(self, key, value):
        time.sleep(0.5)
        VALUES[key] = value
        if IS_BROKEN and time.time() > self.began + 4:
            raise BrokenPromise("it is too late")

VALUES = {}
STORE = Store(members={"m1": "sleep 1000"}, client=Client, faults=("stop",))
"""
IDS = """#!/usr/bin/env python3
from itertools import count
from node import Node
from switch import IS_BROKEN

node, numbers = Node(), count()

@node.on("generate")
def generate(message):
    return {"type": "generate_ok", "id": 0 if IS_BROKEN else next(numbers)}

node.run()
"""
MUTANTS = """
from switch import IS_BROKEN
from tests.cli.planted.toys import HUNTERS, MUTANTS

HUNTERS = {"second": HUNTERS["blind" if IS_BROKEN else "second"]}
MUTANTS = MUTANTS[:1]
"""
CORPUS = """
import attrs
from switch import IS_BROKEN
from tests.cli.fragile.every_host import PLANTED

PLANTED = (attrs.evolve(PLANTED[0], breaks="goal: other") if IS_BROKEN else PLANTED[0],)
"""
OPERATED = """
import attrs
from switch import IS_BROKEN
from tests.scenario.test_perturbation import SCENARIO, Announcer

class Careful(Announcer):
    async def reconcile(self, key):
        if IS_BROKEN or not (await self.client.resource("secrets").list("default")).items:
            await super().reconcile(key)

SCENARIO = attrs.evolve(SCENARIO, controllers=(Careful,))
"""


def guide(*names):
    return {Path(name).name: (GUIDES / name).read_text() for name in names}


ROWS = {
    "subject": Row(
        "hunt toy.py --runs 2", {"toy.py": SUBJECT}, {"$TOY_IS_BROKEN": "1", "marker": ""}
    ),
    # One worker forks both runs from one cluster, and two workers start a cluster each.
    "scenario": Row("hunt tiny.py --seeds 1:3", {"tiny.py": SCENARIO, **SWITCH}, BREAK),
    "manifests": Row(
        "hunt tiny.yaml --seeds 1:2",
        {"tiny.yaml": YAML_SCENARIO, "app/web.yaml": WEB},
        {"app/web.yaml": "  replicas: 0\n"},
        (NIGHTLY,),
    ),
    "chart": Row(
        "hunt tiny.yaml --seeds 1:2",
        {
            "tiny.yaml": YAML_SCENARIO,
            "app/Chart.yaml": "{apiVersion: v2, name: app, version: 1.0.0}",
            "app/templates/web.yaml": WEB + "  replicas: {{ ternary 1 0 (not .Values.down) }}",
        },
        {"app/values.yaml": "down: true"},
        (NIGHTLY, NEEDS_HELM),
    ),
    # These edits change only the timing, since the checks before a hunt would find most bugs.
    "raft": Row(
        "raft hunt --implementation mine:Raft --members 3 --runs 2 --fault reboot",
        {"mine.py": RAFT, **guide("plain_raft.py"), **SWITCH},
        BREAK,
    ),
    "hosted raft": Row(
        "raft hunt --implementation mine --members 3 --runs 1 --fault reboot",
        {"mine.py": GLUE, **guide("tcp_raft.py")},
        {"tcp_raft.py": "TIMEOUT = 0.45"},
        (NIGHTLY,),
    ),
    "store": Row(
        "store mine.py --runs 2 --no-shrink --accept missing-evidence",
        {"mine.py": STORE, **SWITCH}, BREAK, (TRACED,)
    ),
    "maelstrom": Row(
        "maelstrom -w unique-ids --bin ./ids.py --node-count 1 --time-limit 1 --runs 2 --no-shrink",
        {"ids.py": IDS, **guide("maelstrom/node.py"), **SWITCH},
        BREAK,
        (TRACED,),
    ),
    "mutants": Row(
        "mutants --corpus bugs --tries 2 --runs 2",
        {"bugs/__init__.py": "", "bugs/toys.py": MUTANTS, **SWITCH},
        BREAK,
        (NIGHTLY,),
    ),
    "corpus": Row(
        "corpus --corpus bugs --seeds 1:2 --no-shrink",
        {"bugs/__init__.py": "", "bugs/hosts.py": CORPUS, **SWITCH},
        BREAK,
        (NIGHTLY,),
    ),
    "perturb": Row(
        "perturb news.py --controller careful --fault stale",
        {"news.py": OPERATED, **SWITCH},
        BREAK,
        (NIGHTLY,),
    ),
    "release": Row(
        "run web.yaml --event rollout --event drain",
        {"web.yaml": WEB},
        {},
        (NIGHTLY,),
    ),
}  # fmt: skip


def command_of(row):
    return next(name for name in COMMANDS if row.line.startswith(f"{name} "))


def options_of(name):
    return {spelling for option in COMMANDS[name].params for spelling in option.opts}


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        with (folder / name).open("a") as file:
            file.write(text)
        (folder / name).chmod(0o755)


def without_measurements(value):
    if isinstance(value, dict):
        names = (name for name in value if not MEASUREMENTS.search(name))
        return {name: without_measurements(value[name]) for name in names}
    return list(map(without_measurements, value)) if isinstance(value, list) else value


def result_of(folder, line, variables=()):
    """Return the exit status and the JSON of a command, and its messages."""
    done = subprocess.run(
        [sys.executable, "-m", "kactors", *shlex.split(line), "--json=-"],
        cwd=folder, env={**os.environ, "PYTHONPATH": str(ROOT), **dict(variables)},
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert done.stdout, done.stderr
    return (done.returncode, without_measurements(json.loads(done.stdout))), done.stderr


@pytest.mark.parametrize(
    "row", [pytest.param(row, id=name, marks=row.marks) for name, row in ROWS.items()]
)
def test_shortcuts_give_the_result_of_a_plain_run(row, tmp_path):
    folder, backup = tmp_path / "project", tmp_path / "backup"
    write(folder, row.files)
    plain, journal = f"{row.line} --jobs 1", folder / "runs.jsonl"
    if "--resume" not in options_of(command_of(row)):
        assert result_of(folder, f"{row.line} --jobs 2")[0] == result_of(folder, plain)[0]
        return
    quick = f"{row.line} --jobs 2 --resume {journal.name}"

    passed, messages = result_of(folder, quick)
    assert passed[0] == 0, (passed, messages)
    recorded = journal.read_text()
    resumed, messages = result_of(folder, quick)
    assert (resumed, journal.read_text()) == (passed, recorded), messages
    assert "are skipped" in messages

    folder.rename(backup)
    changed = None
    for name, text in row.edits.items():
        shutil.rmtree(folder, ignore_errors=True)
        shutil.copytree(backup, folder)
        variables = {name[1:]: text} if name.startswith("$") else {}
        write(folder, {} if variables else {name: text})
        resumed, messages = result_of(folder, quick, variables)
        changed = changed or result_of(folder, plain, variables)[0]
        assert resumed == changed != passed, f"after an edit of {name}: {messages}"
        assert "are made again" in messages

    for failure in changed[1].get("failures", ())[:1]:
        assert result_of(folder, quick, variables)[0] == changed
        (status, replayed), _ = result_of(folder, f"replay {failure['file']}", variables)
        assert status == 1
        assert failure["text"] in json.dumps(replayed)
        assert not any("differs" in warning for warning in replayed["warnings"])


def test_every_command_with_a_shortcut_has_a_row():
    with_shortcuts = {name for name in COMMANDS if options_of(name) & {"--resume", "--jobs"}}
    resumed = {command_of(row) for row in ROWS.values() if row.edits}

    assert with_shortcuts == set(map(command_of, ROWS.values()))
    assert resumed == {name for name in COMMANDS if "--resume" in options_of(name)}
