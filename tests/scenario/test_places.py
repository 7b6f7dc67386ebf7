"""A step, a fault or a field has the line in which it is written, or none.

In the files below, the expected line ends with ``# here``, or with ``# 1``, ``# 2`` and so on.
"""

import json
import shutil
from pathlib import Path
from textwrap import dedent

import attrs
import pytest

from kactors.scenario import At, Crash, deployment
from kactors.scenario.loader import load
from kactors.scenario.places import Definition, Position
from kactors.scenario.replay import replay_source
from kactors.scenario.replaying import Repetition
from kactors.scenario.report.answer import answer_of
from kactors.scenario.runner.run import run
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


needs_kubectl = pytest.mark.skipif(not shutil.which("kubectl"), reason="needs kubectl")
CONTAINERS = ("spec", "template", "spec", "containers")
REPLICAS = ("spec", "replicas")
WEB = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\n"
BASE = f"""{WEB}spec:
  replicas: 1  # replicas
  template:
    spec:
      containers:
        - name: app  # app
          image: app:1  # image
        - name: proxy
          image: proxy:1
          args: [old]
"""
PATCH = f"""{WEB}spec:
  template:
    spec:
      containers:
        - name: proxy
          image: proxy:2  # image
          args: null  # args
        - name: logs  # logs
          image: logs:1
"""
JSON_PATCH = 'patch: "- {op: replace, path: /spec/replicas, value: 1}"'


def overlay_with(settings):
    written("base/kustomization.yaml", "resources: [web.yaml]\n")
    written("base/web.yaml", OTHER_SERVICE, "---\n", BASE)
    written("prod/kustomization.yaml", "resources: [../base]\n", settings)
    scenario = scenario_of("workload: [prod]")
    (web,) = (obj for obj in scenario.workload if obj["kind"] == "Deployment")
    return web, scenario.places


@pytest.mark.slow
@needs_kubectl
@pytest.mark.parametrize(
    "settings",
    [
        "patches: [path: a.yaml, path: b.yaml]",
        "patches: [path: b.yaml]\npatchesStrategicMerge: [a.yaml]",
    ],
)
def test_a_field_of_a_kustomization_is_in_the_last_patch_that_sets_it_or_in_the_resource(settings):
    written("prod/a.yaml", PATCH.replace("proxy:2", "proxy:3"))
    written("prod/b.yaml", PATCH)
    web, places = overlay_with(f"namespace: shop\n{settings}")
    names = [container["name"] for container in web["spec"]["template"]["spec"]["containers"]]

    def position(container, key):
        return places.position(web, (*CONTAINERS, names.index(container), key))

    assert places.position(web, REPLICAS) == marked("base/web.yaml", "replicas")
    assert position("app", "image") == marked("base/web.yaml", "image")
    assert position("app", "readinessProbe") == marked("base/web.yaml", "app")
    assert position("proxy", "image") == marked("prod/b.yaml", "image")
    assert position("proxy", "args") == marked("prod/b.yaml", "args")
    assert position("logs", "readinessProbe") == marked("prod/a.yaml", "logs")


@pytest.mark.slow
@needs_kubectl
@pytest.mark.parametrize(
    ("settings", "is_certain"),
    [
        ("namePrefix: prod-", False),
        ("replicas: [{name: web, count: 1}]", False),
        (f"patches: [{{target: {{name: 'w.*'}}, {JSON_PATCH}}}]", False),
        (f"patches: [{{target: {{kind: StatefulSet}}, {JSON_PATCH}}}]", True),
        (f"patches: [patch: {json.dumps(WEB + 'spec: {replicas: 1}')}]", False),
        ("images: [{name: app, newTag: '2'}]", True),
    ],
)
def test_a_field_that_a_kustomization_may_write_itself_has_only_that_file(settings, is_certain):
    web, places = overlay_with(settings)

    in_base = marked("base/web.yaml", "replicas")
    expected = in_base if is_certain else Position("prod/kustomization.yaml")
    assert places.position(web, REPLICAS) == expected


def test_a_kustomization_with_a_remote_base_has_only_its_file():
    written("web.yaml", BASE)
    index = written("kustomization.yaml", "resources: [web.yaml, 'https://example.invalid/base']")

    assert Definition(deployment("web", 1), index, 1).position(REPLICAS) == Position(str(index))


@pytest.fixture
def replay_file():
    written("web.yaml", SERVICE)
    faults = "faults:\n- {crash: zone-a, at: 5s}  # here\n"
    loaded = load(written("s.yaml", HEAD, "workload: [web.yaml]\n", faults))
    return written("replays/r.yaml", replay_source(loaded, loaded.scenario.drawn(0), 0))


def test_a_repeated_run_has_the_lines_of_the_users_files(replay_file):
    scenario = Repetition.named(str(replay_file), ()).loaded.scenario

    assert scenario.places.position(scenario.workload[0], TARGET_PORT) == marked("web.yaml")
    assert set(positions_in_run(scenario)) == {marked("s.yaml")}


@pytest.mark.parametrize(
    ("file", "text"), [("web.yaml", SERVICE.replace("81", "82")), ("s.yaml", "{"), ("s.yaml", None)]
)
def test_a_repeated_run_has_its_own_lines_once_the_users_files_differ(replay_file, file, text):
    Path(file).unlink()
    if text:
        written(file, text)

    scenario = Repetition.named(str(replay_file), ()).loaded.scenario

    assert scenario.places.position(scenario.workload[0], TARGET_PORT).file == str(replay_file)


def test_a_step_is_labelled_with_the_other_files_of_its_objects():
    written("web.yaml", SERVICE)
    written("more/db.yaml", OTHER_SERVICE)
    inline = json.dumps(deployment("shop", 1))
    scenario = scenario_of(
        f"script:\n- {{apply: [web.yaml, more], at: 1}}\n- {{apply: [{inline}], at: 2}}\n"
    )

    assert [scenario.places.label(step) for step in scenario.script] == [
        "Apply Service web, Service db from web.yaml and db.yaml",
        "Apply Deployment shop",
    ]


@pytest.mark.slow
def test_the_answer_and_the_explanation_name_the_file_of_a_step_but_its_summary_does_not():
    written("web.yaml", json.dumps(deployment("web", 0)))
    scenario = scenario_of(
        "script: [{apply: web.yaml, at: 1}]\n",
        "goals: [{always: {ready: web, replicas: 1}, after: 3}]\n",
    )

    outcome, _ = run(scenario)

    label = "Apply Deployment web from web.yaml"
    assert answer_of(outcome).startswith(f"After {label} at 1 s: ")
    assert outcome.violations[0].explanation.origins[0].text == f"the step {label} began"
    assert outcome.timeline.steps[0].summary == "Apply Deployment web"
