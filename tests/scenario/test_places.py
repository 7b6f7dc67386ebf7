"""A step, a fault or a field has the line in which it is written, or none.

In the files below, the expected line ends with ``# here``, or with ``# 1``, ``# 2`` and so on.
"""

from pathlib import Path
from textwrap import dedent

import attrs
import pytest

from kactors.scenario import At, Crash, deployment
from kactors.scenario.loader import load
from kactors.scenario.places import Definition, Position
from kactors.scenario.why.explanation import Cause, Explanation

HEAD = "apiVersion: kactors.dev/v1\nkind: Scenario\ntopology: {masters: 3, nodes: 3}\n"
PYTHON = "from kactors.scenario import *\nfrom kactors.faults import *\n"
TARGET_PORT = ("spec", "ports", 1, "targetPort")
SERVICE = """\
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  ports:
    - {name: a, port: 80, targetPort: 80}
    - name: b
      port: 81
      targetPort: 81  # here
"""
OTHER_SERVICE = SERVICE.replace("web", "db").replace("  # here", "")


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def written(name, *texts):
    path = Path(name)
    path.parent.mkdir(exist_ok=True)
    path.write_text("".join(map(dedent, texts)))
    return path


def scenario_of(*texts):
    return load(written("s.yaml", HEAD, *texts)).scenario


def python_scenario(text):
    return load(written("s.py", PYTHON, text)).scenario


def marked(name, mark="here"):
    lines = Path(name).read_text().splitlines()
    (number,) = (n for n, line in enumerate(lines, 1) if line.endswith(f"# {mark}"))
    return Position(name, number)


def item(text, depth=0):
    margin = " " * depth
    return f"{margin}- " + text.replace("\n", f"\n{margin}  ").rstrip(" ")


def positions_in_run(scenario):
    drawn = scenario.drawn(0)
    return [drawn.places.position(part) for part in (*drawn.faults, *drawn.script)]


MANIFESTS = {
    "one document": SERVICE,
    "several documents": f"{OTHER_SERVICE}---\n# the second\n{SERVICE}---\n",
    "a List": f"apiVersion: v1\nkind: List\nitems:\n{item(OTHER_SERVICE)}{item(SERVICE)}",
    "a List with metadata": f"apiVersion: v1\nkind: List\nmetadata: {{}}\nitems:\n{item(SERVICE)}",
    "a repeated key": SERVICE.replace("kind: Service", "kind: Service\nkind: Service"),
}


@pytest.mark.parametrize("path", ["app", "app/web.yaml"])
@pytest.mark.parametrize("form", MANIFESTS)
def test_a_field_of_a_manifest_has_its_line(form, path):
    written("app/web.yaml", MANIFESTS[form])
    scenario = scenario_of(f"workload: [{path}]")

    assert scenario.places.position(scenario.workload[-1], TARGET_PORT) == marked("app/web.yaml")


def test_a_missing_field_has_the_line_of_the_nearest_key_around_it():
    scenario = scenario_of("workload:\n", item(SERVICE.replace("spec:", "spec:  # 1")))

    position = scenario.places.position(scenario.workload[0], ("spec", "selector", "app"))

    assert position == marked("s.yaml", 1)


def test_an_object_that_a_step_applies_again_has_a_line_in_each_place():
    first, second = (SERVICE.replace("here", mark) for mark in "12")
    scenario = scenario_of(
        f"workload:\n{item(first)}script:\n- at: 5s\n  apply:\n{item(second, 2)}"
    )
    objects = (scenario.workload[0], scenario.script[0].manifests[0])

    positions = [scenario.places.position(obj, TARGET_PORT) for obj in objects]

    assert positions == [marked("s.yaml", 1), marked("s.yaml", 2)]


@pytest.mark.parametrize(
    ("path", "mark"),
    [
        (("spec", "replicas"), 2),
        (("spec", "template", "metadata", "annotations", "behaviour.kactors.dev/up-seconds"), 3),
        (("spec", "template", "spec", "containers", 0, "readinessProbe", "periodSeconds"), 4),
        (("spec", "template", "spec", "containers", 0, "lifecycle", "preStop"), 1),
    ],
)
def test_a_short_form_has_its_fields_under_their_names(path, mark):
    scenario = scenario_of("""
        workload:
          - deployment: web  # 1
            replicas: 2  # 2
            behaviour:
              up-seconds: 3  # 3
            livenessProbe: {tcpSocket: {port: 8080}, periodSeconds: 9}
            readinessProbe:
              tcpSocket: {port: 8080}
              periodSeconds: 9  # 4
    """)

    assert scenario.places.position(scenario.workload[0], path) == marked("s.yaml", mark)


def test_a_field_of_a_patch_is_not_taken_for_another_one_of_its_name():
    scenario = scenario_of("""
        workload: [service: web]
        script:
          - patch:
              name: web
              kind: services
              at: 5s
              patch:
                spec:
                  ports:
                    - {port: 80, targetPort: 80}
                    - {port: 81, targetPort: 81}  # here
    """)

    assert scenario.places.position(scenario.script[0], TARGET_PORT) == marked("s.yaml")


@pytest.mark.parametrize(
    ("key", "first", "second"),
    [
        ("faults", "crash: n1", "crash: n2"),
        ("faults", "crash: zone-a", "crash: zone-b"),
        ("faults", "crash: [n1, n2]", "crash: '@leader'"),
        ("faults", "isolate: zone-a, for: 1s", "partition: [[n1], [n2]], for: 1s"),
        ("faults", "stopActor: kubelet, for: 1s", "stopActor: '@leader', for: 1s"),
        ("faults", "deletePods: web", "deletePods: app=db"),
        ("script", "drain: zone-a", "drain: zone-b"),
    ],
)
def test_faults_and_steps_of_one_time_have_their_own_lines(key, first, second):
    scenario = scenario_of(f"""
        workload: [deployment: web, deployment: db]
        budget: beyond
        {key}:
          - {{{first}, at: 5s}}  # 1
          - {{{second}, at: 5s}}  # 2
    """)

    assert set(positions_in_run(scenario)) == {marked("s.yaml", 1), marked("s.yaml", 2)}


def test_a_step_keeps_its_line_when_its_role_becomes_a_host():
    scenario = scenario_of("""
        workload: [deployment: web]
        script:
          - {drain: "@pod:web", at: 5s}  # here
          - {drain: n2, at: 9s}
    """)

    resolved = attrs.evolve(scenario.script[0], node="n2")

    assert scenario.places.position(resolved) == marked("s.yaml")


def test_each_scenario_of_a_file_has_its_own_lines():
    fault = "faults: [{crash: n1, at: 5s}]"
    written("s.yaml", f"{HEAD}name: a\n{fault}\n---\n{HEAD}name: b\n{fault}  # here\n")

    assert positions_in_run(load(Path("s.yaml:b")).scenario) == [marked("s.yaml")]


def test_a_replay_file_has_its_own_lines():
    scenario = scenario_of("replay: {seed: 7}\nfaults:\n- {crash: n1, at: 5s}  # here\n")

    assert positions_in_run(scenario) == [marked("s.yaml")]


@pytest.mark.parametrize(
    "text",
    [
        'kind: Deployment\nmetadata: {name: "{{ .Release.Name }}"}\nspec: {replicas: 1}\n',
        "{{- if .Values.web }}\nkind: Deployment\n",
        "resources: [web.yaml]\nreplicas: [{name: db, count: 1}]\n",
    ],
)
def test_an_object_of_a_template_or_a_kustomization_has_only_a_file(text):
    definition = Definition(deployment("web", 1), written("web.yaml", text), 1)

    position = definition.position(("spec", "replicas"))

    explanation = Explanation(blockers=(Cause(None, "too few", "field", None, *position),))
    assert [*explanation.lines()] == ["Blocker: too few (web.yaml)"]


def test_faults_and_steps_in_python_have_the_lines_of_their_calls():
    scenario = python_scenario("""
        SCENARIO = Scenario(
            name="s",
            topology=Topology.of(3, 3),
            budget="beyond",
            faults=FaultPlan((
                Isolate("zone-a", start=At(5), end=For(1)),  # 1
                Partition((("n1",), ("n2",)), start=At(5), end=For(1)),  # 2
            )),
            script=(
                Drain("zone-a", at_s=5),  # 3
                Drain("n2", at_s=5),  # 4
            ),
        )
    """)

    assert positions_in_run(scenario) == [marked("s.py", mark) for mark in range(1, 5)]


def test_a_fault_that_is_not_written_in_python_has_no_line():
    scenario = python_scenario("""
        from kactors.scenario import Crash as Loss
        unused = Crash("n2", start=At(5))
        SCENARIO = Scenario(name="s", faults=FaultPlan((Loss("n1", start=At(5)),)))
    """)

    assert positions_in_run(scenario) == [Position()]
    assert scenario.places.position(Crash("n2", start=At(9))) == Position()


def test_an_object_in_python_is_not_taken_for_one_that_mentions_it():
    scenario = python_scenario("""
        name = "db"
        reference = {"kind": "Deployment", "name": "db"}
        web = deployment(
            "web",
            replicas=2,  # here
            nodeSelector={"near": "db"},
        )
        SCENARIO = Scenario(name="s", workload=(web, deployment(name, 1)))
    """)

    positions = [scenario.places.position(obj, ("spec", "replicas")) for obj in scenario.workload]

    assert positions == [marked("s.py"), Position()]


def test_a_manifest_that_python_reads_has_its_lines():
    written("web.yaml", SERVICE)
    scenario = python_scenario('SCENARIO = Scenario(name="s", workload=manifests("web.yaml"))')

    assert scenario.places.position(scenario.workload[0], TARGET_PORT) == marked("web.yaml")
