"""Scenarios in YAML say the same as scenarios in Python."""

import json
import random  # noqa: TID251 - seeded
import re
from pathlib import Path

import attrs
import pytest

import kactors.scenario as names
from kactors.scenario import (
    Always,
    At,
    Bounce,
    Calls,
    Constant,
    Cut,
    Delay,
    Eventually,
    Fault,
    FaultPlan,
    For,
    Loss,
    NoTwoLead,
    Predicate,
    Ready,
    Running,
    Scale,
    Scenario,
    Sent,
    Topology,
    Until,
    When,
    deployment,
    manifests,
    service,
)
from kactors.scenario.errors import BrokenFile
from kactors.scenario.load.kinds import Load
from kactors.scenario.loader import find_files, load
from kactors.scenario.reference import public_subclasses
from kactors.scenario.reference_texts import EXAMPLES
from kactors.scenario.script.steps import ScriptStep
from kactors.scenario.shipped import shipped_scenarios
from kactors.scenario.token import digest_of
from kactors.scenario.yaml_format import (
    NoYamlForm,
    is_scenario_file,
    json_schema,
    scenarios_to_yaml,
)

HEADER = "apiVersion: kactors.dev/v1\nkind: Scenario\n"
BY_HAND = f"""\
# A node is lost while web grows.
{HEADER}topology: {{masters: 1, nodes: 3, kubernetes: 1.30}}
workload:
  - deployment: web
    replicas: 2
  - service: web
calls: web
script:
  - scale: web
    replicas: 3
    at: 5s
faults:
  - bounce: n1
    at: 10s
    for: 1m30s
  - cut: [n2, n3]
    when: {{sent: api.*, source: n2, occurrence: 3}}
    until: 2m
  - loss: {{source: n2, target: "*", probability: 7%, at: 1, for: 2}}
  - delay: [n1, n2, 250ms]
    at: 1s
    for: 1s
goals:
  - always: {{running: web, pods: 1}}
  - always: noTwoLead
    name: one leader
  - eventually: {{ready: web}}
    after: 10s
    within: 1m
"""


def read(text):
    return load(Path("my_test.yaml"), text=text).scenario


def test_short_forms_mean_what_python_says():
    assert repr(read(BY_HAND)) == repr(
        Scenario(
            name="my-test",
            topology=Topology.of(masters=1, nodes=3, kubernetes="1.30"),
            workload=(deployment("web", 2), service("web")),
            calls=(Calls("web"),),
            script=(Scale("web", replicas=3, at_s=5),),
            faults=FaultPlan(
                (
                    Bounce("n1", start=At(10), end=For(90)),
                    Cut("n2", "n3", start=When(Sent("api.*", "n2"), 3), end=Until(120)),
                    Loss("n2", "*", 0.07, start=At(1), end=For(2)),
                    Delay("n1", "n2", Constant(0.25), start=At(1), end=For(1)),
                )
            ),
            goals=(
                Always("always running web, pods 1", Running("web", 1)),
                Always("one leader", NoTwoLead()),
                Eventually("eventually ready web, within 60s, after 10s", Ready("web"), 60, 10),
            ),
        )
    )
    assert load(Path("a.yaml"), text=BY_HAND).summary == "A node is lost while web grows."


@pytest.mark.parametrize("values", ["{replicaCount: 2}", "[replicaCount: 2]"])
def test_a_mapping_of_values_for_a_chart_is_referred_to_their_form(values):
    with pytest.raises(BrokenFile, match=r"set is a mapping: give a list \[KEY=VALUE\], such as"):
        read(f"{HEADER}workload: [{{path: ., set: {values}}}]")


def test_the_description_of_a_replay_file_is_its_failure_without_causes_and_original():
    comment = "# No call was served.\n# Trigger: a crash\n# Original: port.yaml\n"
    loaded = load(Path("small.yaml"), text=f"{comment}{HEADER}replay: {{seed: 0}}")
    assert (loaded.about, loaded.original) == ("No call was served.", "port.yaml")


def test_equal_values_on_one_line_keep_their_own_spelling():
    scenario = read(HEADER + "topology: {pools: {labels: {a: yes, b: true, c: 1.10, d: 1.1}}}")
    labels = dict(scenario.topology.pools[0].labels)
    assert labels == {"a": "yes", "b": "true", "c": "1.10", "d": "1.1"}


def test_a_zone_has_the_hosts_of_the_topology_however_that_is_spelled():
    body = "topology: {nodes: 14}\nfaults: {cutZone: zone-a, at: 1, for: 1}"
    assert read(HEADER + body.replace("topology", "Topology")) == read(HEADER + body)


def scenario_with(value):
    """Return a scenario that contains a value of the reference; None if it takes Python code."""
    if isinstance(value, Predicate):
        value = Always("goal", value)
    if isinstance(value, names.NodePool):
        value = Topology(pools=(value,))
    if isinstance(value, (names.Constant, names.Uniform, names.Bimodal, names.LogNormal)):
        value = Delay("m1", "m2", value, start=At(1), end=For(1))
    if isinstance(value, Fault):
        value = (value,)
    if isinstance(value, tuple):
        value = FaultPlan(value)
    single = {Topology: "topology", (FaultPlan, names.Storm): "faults"}
    single[names.ApiClients] = "api_clients"
    several = {(Always, Eventually): "goals", ScriptStep: "script", Calls: "calls", Load: "load"}
    several[names.CustomProgram] = "programs"
    fields = {name: value for kind, name in single.items() if isinstance(value, kind)}
    fields |= {name: (value,) for kind, name in several.items() if isinstance(value, kind)}
    return Scenario(name="example", **fields) if fields else None


def example_scenarios():
    code = ("Clients", "CustomController", "CustomPlugin")
    values = {
        name: eval(text, dict(vars(names))) for name, text in EXAMPLES.items() if name not in code
    }
    return {name: made for name, value in values.items() if (made := scenario_with(value))}


def test_every_exported_goal_condition_step_and_fault_survives_a_round_trip():
    examples = example_scenarios()
    kinds = public_subclasses(Always, Eventually, Predicate, ScriptStep, Load, *names.FAULTS)
    assert {name for name, _ in kinds} <= examples.keys()
    for name, scenario in examples.items():
        assert repr(read(scenarios_to_yaml(scenario))) == repr(scenario), name


@pytest.mark.slow
def test_shipped_scenarios_without_python_code_keep_their_digest():
    only_python = []
    for name, path in shipped_scenarios().items():
        scenario = load(path).scenario
        try:
            text = scenarios_to_yaml(scenario)
        except NoYamlForm:
            only_python.append(name)
            assert re.search(
                r"^(class|def|async def|from \w+ import)", path.read_text(), re.MULTILINE
            )
        else:
            assert digest_of(read(text)) == digest_of(scenario), name
    assert len(only_python) < len(shipped_scenarios()) / 4, only_python


@pytest.mark.slow
def test_the_plans_of_storms_keep_their_digest():
    storm = load(shipped_scenarios()["storm"]).scenario
    for seed in range(12):
        drawn = storm.drawn(seed)
        again = read(scenarios_to_yaml(drawn))
        assert repr(again.faults) == repr(drawn.faults)
        assert digest_of(again) == digest_of(drawn)


def test_a_fault_of_all_messages_survives_a_round_trip():
    scenario = read(HEADER + "faults: {drop: '*', at: 1s, for: 1s}")
    assert read(scenarios_to_yaml(scenario)) == scenario


def test_text_that_looks_like_another_value_stays_text():
    data = {text: text for text in ("y", "no", "1e3", "0o7", "010", "", "a\n---\nb\n", "\u2028")}
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": data}
    scenario = Scenario(name="1.0", workload=(config,))
    assert read(scenarios_to_yaml(scenario)) == scenario


def test_manifests_are_found_beside_the_file_and_written_as_their_path(tmp_path):
    (tmp_path / "app.yaml").write_text(json.dumps(deployment("web", 2)))
    objects = manifests(tmp_path / "app.yaml")
    first = Scenario(name="first", workload=(*objects, service("web")))
    second = attrs.evolve(first, name="second", chaos_s=30)
    text = scenarios_to_yaml([first, second], references=[("app.yaml", objects)])
    assert "Deployment" not in text
    (tmp_path / "events.yaml").write_text(text)
    assert [load(path).scenario for path in find_files([tmp_path])] == [first, second]
    assert is_scenario_file(tmp_path / "events.yaml:second")
    assert not is_scenario_file(tmp_path / "app.yaml")
    with pytest.raises(BrokenFile, match=r"has 2 scenarios: choose one of .*events.yaml:first"):
        load(tmp_path / "events.yaml")


@pytest.mark.parametrize(
    ("body", "line", "problem"),
    [
        ("fault: []", 3, "has no field 'fault': did you mean 'faults'?"),
        ("faults:\n- {partition: [[[m1], [n1]]], at: 1, for: 1}", 4, "remove a pair of brackets"),
        ("steps: []", 3, "did you mean 'script'?"),
        ("faults:\n- bonce: n1\n  at: 1s", 4, "no fault 'bonce': did you mean 'bounce'?"),
        ("faults:\n- bounce: n1\n  at: 1s", 4, "has no end: add 'for: 30s'"),
        ("faults:\n- bounce: n1\n  for: 1s", 4, "bounce needs 'at'"),
        ("faults:\n- bounce: n1\n  at: 1s\n  duration: 3s", 6, "did you mean 'for'?"),
        ("faults:\n- bounce: n1\n  at: soon", 5, "at is 'soon': give a duration"),
        ("faults:\n- at: 1s\n  crash: n11", 5, "this fault names 'n11'"),
        ("faults:\n- crash: n1\n  pause: n2\n  at: 1s", 5, "are two faults"),
        ("faults:\n- loss: [n1, n2, 10]\n  at: 1\n  for: 1", 4, "give a percentage"),
        ("faults:\n- pause: n1\n  at: 1\n  forever: true", 6, "'budget: beyond'"),
        ("script:\n- cordon: n1\n  at: 1s\n- drain: n1\n  at: 5m", 6, "give a longer chaos"),
        ("goals:\n- always:\n    readyy: web", 5, "no condition 'readyy': did you mean 'ready'?"),
        ("goals:\n- always: {running: web}", 4, "running needs 'pods'"),
        ("topology:\n  nodes: 3\n  masters: 9", 5, "masters is 9: give 1 to 7"),
        ("topology:\n  nodes: 3\n  pools: []", 5, "'nodes' and 'pools': keep one"),
        ("workload:\n- nowhere.yaml", 4, "nowhere.yaml"),
        ("chaos: 0s", 3, "chaos is 0: give a positive number of seconds"),
        ("clients: [a]", 3, "write this scenario as a Python file"),
        ("goals: [\n", 5, "ends too early"),
        ("---\napiVersion: v1\nkind: Pod", 4, "this is a Pod, not a scenario"),
    ],
)
def test_an_error_names_the_line_and_the_fix(body, line, problem):
    with pytest.raises(BrokenFile) as caught:
        read(HEADER + body + "\n")
    assert problem in caught.value.problem
    assert caught.value.line == line


@pytest.mark.slow
def test_damaged_files_give_a_scenario_or_an_error_with_a_line():
    chance = random.Random(7)
    texts = [BY_HAND] * 40 + [scenarios_to_yaml(one) for one in example_scenarios().values()]
    junk = [
        "",
        "[]",
        "{}",
        "[[1]]",
        "-1",
        "1e99",
        "x",
        "true",
        "{a: b}",
        "[a, b]",
        "0",
        "'*'",
        "9h",
    ]
    errors = 0
    for _ in range(1500):
        parts = re.split(r"([\w.%*/@-]+)", chance.choice(texts))
        for _ in range(chance.randint(1, 2)):
            parts[chance.randrange(9, len(parts), 2)] = chance.choice(junk + parts[1::2])
        try:
            read("".join(parts))
        except BrokenFile as problem:
            errors += 1
            assert problem.line, problem  # noqa: PT017 - most texts raise, but not all
    assert 500 < errors < 1500


def test_the_schema_in_the_repository_is_current():
    stored = Path(__file__).parents[2] / "docs" / "scenario.schema.json"
    assert stored.read_text() == json_schema(), (
        "run: kactors list schema > docs/scenario.schema.json"
    )


def test_a_scenario_with_python_code_is_told_to_stay_in_python():
    with pytest.raises(NoYamlForm, match=r": keep the scenario 'own' in Python, or remove that"):
        scenarios_to_yaml(Scenario(name="own", programs=[lambda: None]))
