"""Saved failures of scenarios, sessions of ``kactors play``, and fault plans."""

import ast
import re
import sys
from pathlib import Path

import attrs
import pytest

import kactors
from kactors.faults.text import from_json, from_yaml
from kactors.operators.inputs.samples import Samples
from kactors.scenario import (
    Always,
    At,
    Bounce,
    CustomController,
    Cut,
    Eventually,
    FaultPlan,
    For,
    Isolate,
    Ready,
    Storm,
    Topology,
    deployment,
    load_scenario,
)
from kactors.scenario.errors import BrokenFile
from kactors.scenario.loader import load
from kactors.scenario.replay import MARK, replay_source
from tests.stored.files import each_stored, in_project
from tests.stored.project.plans import PLAN

pytestmark = pytest.mark.usefixtures("project")

CUT = Cut("m1", "n1", start=At(1), end=For(1))
BOUNCE = Bounce("n1", start=At(5), end=For(70))
LOADS_YAML = """'About.'

from pathlib import Path

from kactors.scenario.loader import load

SCENARIO = load(Path('one-pod.yaml')).scenario
"""


def saved_faults(file):
    """Return the lines of the plan at the end of a replay file in Python."""
    return re.findall(r"^ {8}(\w+\(.*\)),$", file.read_text().partition(MARK)[2], re.MULTILINE)


def internal_imports(source):
    nodes = ast.walk(ast.parse(source))
    modules = {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
    return {name for name in modules if name.startswith("kactors")} - {*kactors.PUBLIC_MODULES}


@each_stored("scenario.py", "module.py", "scenario.yaml")
def test_the_failure_of_a_scenario_has_its_objects_goals_and_faults(file):
    loaded = load(in_project(file))
    scenario = loaded.scenario
    assert (scenario.name, loaded.seed, scenario.chaos_s) == ("one-pod", 0, 80)
    assert scenario.topology == Topology.of(masters=1, nodes=1)
    assert scenario.workload == (deployment("web", replicas=1),)
    assert scenario.goals == (Always("web is ready", Ready("web")),)
    assert scenario.faults == FaultPlan((BOUNCE,) if file.suffix == ".yaml" else (CUT, BOUNCE))


@each_stored("hunt.py", "shrink.py", "corpus.py")
def test_a_replay_has_the_faults_of_its_end(file):
    loaded = load(in_project(file))
    assert list(map(repr, loaded.scenario.faults)) == saved_faults(file) != []
    assert f"\nBUILD = {loaded.build!r}\nSEED = {loaded.seed}\n" in file.read_text()


@each_stored("hunt.py")
def test_the_storm_at_the_beginning_of_a_replay_keeps_its_patterns(file):
    scenario = load(Path("stormy.py"), text=file.read_text().partition(MARK)[0]).scenario
    assert scenario.faults == Storm(("disk-full", "cut", "pause"), most=4)
    assert scenario.goals == (Eventually("web has two pods", Ready("web", 2), after=15, within=5),)


@pytest.mark.parametrize("key", ["storm", "Storm"])
def test_a_storm_in_yaml_keeps_its_patterns(key):
    text = f"apiVersion: kactors.dev/v1\nkind: Scenario\nfaults:\n- {key}: [read-error, cut-link]"
    assert load(Path("storm.yaml"), text=text).scenario.faults == Storm(("disk-read-error", "cut"))


@pytest.mark.parametrize(
    "code",
    [
        'FAULTS = Storm("power-loss")',
        'É = "é"; FAULTS = kactors.scenario.Storm(most=24, gusts=["power-loss"])',
        'def pick(gusts): return gusts\nFAULTS = Storm(pick(gusts="bounce"))',
        'OWN = {"full-disk": "bounce"}\nFAULTS = Storm(OWN["full-disk"])',
        'make = Storm\ndef Storm(gusts): return make(gusts)\nFAULTS = Storm(gusts="bounce")',
    ],
)
def test_only_the_names_that_are_given_to_a_storm_are_translated(code):
    text = (
        f"import kactors.scenario\nfrom kactors.scenario import Scenario, Storm\n{code}\n"
        'SCENARIO = Scenario(name="storm", faults=FAULTS)'
    )
    assert load(Path("storm.py"), text=text).scenario.faults == Storm("bounce")


def test_a_warning_about_the_source_comes_once_and_names_the_file():
    with pytest.warns(SyntaxWarning) as caught:
        load(Path("odd.py"), text=Path("stormy.py").read_text() + 'DIGIT = "\\d"')
    assert [warning.filename for warning in caught] == ["odd.py"]


@each_stored("module.py")
def test_code_that_is_added_to_a_replay_can_use_its_path(file):
    text = in_project(file).read_text() + 'SEED = int(Path("7").name)'
    assert load(Path("edited.py"), text=text).seed == 7


def test_the_users_own_call_of_the_loader_stays():
    assert load(Path("own.py"), text=LOADS_YAML).source == LOADS_YAML


@each_stored("perturb.py")
def test_the_failure_of_an_operator_has_its_program_sample_and_fault(file):
    loaded = load(in_project(file))
    scenario = loaded.scenario
    assert [one.program for one in scenario.programs] == ["python polling_operator.py"]
    assert "databases.example.com" in [obj["metadata"]["name"] for obj in scenario.workload]
    assert [obj["spec"] for obj in scenario.script[0].manifests] == [{"image": "postgres:17"}]
    [fault] = scenario.faults
    assert [repr(fault)] == saved_faults(file)
    assert loaded.reference


@each_stored("play.py")
def test_a_session_has_its_write_and_its_fault(file):
    scenario = load(in_project(file)).scenario
    [step] = scenario.script
    assert [obj["data"] for obj in step.manifests] == [{"key": "value"}]
    [fault] = scenario.faults
    assert fault == Isolate("n1", start=fault.start, end=For(3))


@each_stored("plan.yaml", "plan.json")
def test_a_plan_has_its_faults(file):
    read = from_yaml if file.suffix == ".yaml" else from_json
    assert read(file.read_text()) == PLAN


@each_stored("perturb.py", "module.py")
def test_a_replay_that_is_saved_again_imports_only_public_modules(file):
    assert internal_imports(file.read_text())
    loaded = load(in_project(file))
    assert not internal_imports(replay_source(loaded, loaded.scenario, 0))
    assert "kactors.operators.snapshots" not in sys.modules


def test_a_replay_that_loads_yaml_opens():
    loaded = load(Path("replay.py"), text=f"{LOADS_YAML}\n\n{MARK}\n")
    assert loaded.scenario == load_scenario("one-pod.yaml")
    assert not internal_imports(loaded.source)


@each_stored("perturb.py", "module.py", "hunt.py")
def test_an_error_in_a_translated_file_has_its_line(file):
    text = in_project(file).read_text() + "1 / 0\n"
    with pytest.raises(BrokenFile, match=rf"broken\.py:{len(text.splitlines())}: ZeroDivision"):
        load(Path("broken.py"), text=text)


def test_new_replays_import_only_public_modules():
    samples = Samples("python polling_operator.py", ("database.yaml",))
    list(samples.workloads())
    for loaded in (*samples.loaded.values(), load(Path("one_pod:SCENARIO"))):
        assert not internal_imports(replay_source(loaded, loaded.scenario, 0))
    loaded = load(Path("one-pod.yaml"))
    only_in_python = attrs.evolve(
        loaded.scenario, controllers=(CustomController(dict, name="own"),)
    )
    source = replay_source(loaded, only_in_python, 0)
    assert "load_scenario(" in source
    assert not internal_imports(source)
