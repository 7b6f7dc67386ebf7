"""Generated stories, and their comparison with the recordings of a real control plane."""

import json
import subprocess
import sys
from copy import deepcopy

import pytest
from click.testing import CliRunner

from tests.seeds import usually
from tools.stories import actions
from tools.stories.__main__ import main
from tools.stories.comparison import compare
from tools.stories.dice import Dice, Sources
from tools.stories.families import FAMILIES, family_of, generate
from tools.stories.families.objects import read_manifests
from tools.stories.options import with_option
from tools.stories.recordings import RECORDINGS, Recording, recorded_names
from tools.stories.sandbox import groups_of
from tools.stories.shrinking import shrink
from tools.stories.simulated import simulate

STORY = [
    [actions.node(0)],
    [actions.apply("deployments", spec=actions.workload_spec(actions.pod_spec(), replicas=2))],
    actions.advance(),
]
#: A recorded story of each kind. The nightly run compares all.
ONE_OF_EACH_KIND = (
    "apply109", "autoscaler112", "crd114", "crd9001", "cronjob124", "daemonset102", "deployment0",
    "endpoints127", "job103", "manifest11", "outage115", "owners108", "quota106", "scheduling105",
    "schema110", "statefulset1", "volumes13",
)  # fmt: skip


@pytest.fixture(scope="module")
def trace():
    return simulate(STORY, "1.34.3", 99, len(STORY))


def planted(trace, resource="deployments", part="status", step=1, **fields):
    """Return a trace in which one object of a step has other fields."""
    trace = deepcopy(trace)
    changes = trace[step]["changes"]
    next(obj for key, obj in changes.items() if key.startswith(resource))[part].update(fields)
    return trace


def run(folder, *arguments):
    return CliRunner().invoke(main, [*arguments, "--recordings", str(folder)])


@pytest.mark.slow
@pytest.mark.parametrize("name", usually(ONE_OF_EACH_KIND, nightly=recorded_names(RECORDINGS)))
def test_a_recorded_story_agrees_in_all_its_steps(name):
    result = compare(Recording.read(RECORDINGS, name), simulations=8)
    assert result.agrees, result.error or "\n".join(map(str, result.differences))
    assert result.compared == result.steps


def test_every_family_has_a_recording():
    assert set(map(family_of, recorded_names(RECORDINGS))) >= set(FAMILIES)


@pytest.mark.parametrize(
    ("counts", "verdict"),
    [
        ([2], "same"),
        ([7], "unconfirmed"),
        ([7, 8], "unconfirmed"),
        ([7, 7], "differs"),
        ([7, 2], "chance"),
    ],
)
def test_a_planted_difference_counts_if_the_real_runs_agree_on_it(trace, counts, verdict):
    traces = [planted(trace, updatedReplicas=count) for count in counts]
    result = compare(Recording("web", STORY, traces), simulations=1)
    assert result.verdict == verdict
    expected = [] if 2 in counts else ["deployments/web/1 status.updatedReplicas: 7 | 2"]
    assert list(map(str, result.differences)) == expected


def test_a_difference_by_chance_does_not_hide_a_later_one_in_the_same_field(trace):
    late = planted(trace, step=2, updatedReplicas=7)
    result = compare(Recording("web", STORY, [planted(late, updatedReplicas=7), late]), 1)
    assert [difference.step for difference in result.confirmed] == [2]


def test_a_lasting_difference_is_reported_once(trace):
    lasting = planted(planted(trace, updatedReplicas=7), step=2, updatedReplicas=7)
    result = compare(Recording("web", STORY, [lasting]), 1)
    assert [difference.step for difference in result.differences] == [1]


@pytest.mark.slow
def test_runs_that_part_in_different_ways_do_not_excuse_each_other(trace):
    traces = [planted(trace, kind, "spec", replicas=5) for kind in ("deployments", "replicasets")]
    assert compare(Recording("web", STORY, traces), 1).verdict == "unconfirmed"


@pytest.mark.parametrize("steps", [0, 2])
def test_a_story_does_not_agree_if_only_the_simulation_comes_to_rest(trace, steps):
    result = compare(Recording("web", STORY, [trace[:steps]]), 1)
    assert (result.verdict, result.agrees) == ("incomplete", False)


@pytest.mark.slow
def test_a_difference_between_simulations_is_by_chance():
    story = [
        [actions.node(0), actions.node(1, zone="b")],
        [actions.create("pods", "web", spec=actions.pod_spec(is_bound=False))],
    ]
    recordings = (
        Recording("tie", story, [simulate(story, "1.34.3", seed, 2)]) for seed in range(1, 12)
    )
    verdicts = (compare(recording, simulations=12).verdict for recording in recordings)
    assert next(verdict for verdict in verdicts if verdict != "same") == "chance"


@pytest.mark.slow
def test_the_report_groups_differences_and_counts_what_was_not_compared(trace, tmp_path):
    parting = planted(trace, "replicasets", "spec", replicas=5)
    Recording("deployment0", STORY, [parting, parting]).write(tmp_path)
    Recording("statefulset1", STORY, [parting]).write(tmp_path)
    Recording("daemonset2", STORY, [trace[:2]]).write(tmp_path)
    text = run(tmp_path, "compare")
    assert text.exit_code == 1
    assert "replicasets spec.replicas: deployment0@1 statefulset1@1?" in text.stdout
    summary = json.loads(run(tmp_path, "compare", "--seeds", "0", "4", "--json").stdout)
    assert summary["steps"] == {"compared": 6, "after_parting": 2, "not_at_rest": 1}
    assert summary["not_recorded"] == ["job3"]
    Recording("job3", STORY, [trace]).write(tmp_path)
    assert run(tmp_path, "compare", "job").exit_code == 0
    assert "!     spec.replicas: 5 | 2" in run(tmp_path, "show", "deployment0").stdout


def test_a_story_that_cannot_be_simulated_has_failed(trace):
    result = compare(Recording("web", [[actions.delete("gadgets")]], [trace[:1]]))
    assert not result.agrees
    assert "gadgets" in result.error


def test_a_damaged_recording_is_named(tmp_path):
    (tmp_path / "job3.json.gz").write_text("half")
    result = run(tmp_path, "compare")
    assert result.exit_code == 2
    assert "job3.json.gz" in result.output


def test_shrinking_keeps_what_is_needed_and_one_of_two_alternatives():
    def step(name, **data):
        return [actions.create("configmaps", name, data=data)]

    def check(stories):
        return ["cause" in text and "trigger" in text for text in map(str, stories)]

    story = [
        [actions.node(0)],
        step("a", x="1"),
        step("b", cause="1", x="1"),
        step("c", trigger="1"),
        step("d", trigger="1"),
    ]
    assert shrink(story, check, with_fields=True) == [story[0], step("b", cause="1"), story[3]]


@pytest.mark.parametrize("family", FAMILIES)
def test_a_seed_decides_its_story(family):
    first, other, again = (generate(f"{family}{seed}", Sources({})) for seed in (1, 2, 1))
    assert first == again != other


def test_only_stories_with_the_same_outages_share_a_control_plane():
    names = "job1", "outage1", "job2", "outage2", "job3"
    groups = groups_of({name: generate(name, Sources({})) for name in names}, 2)
    assert list(map(list, groups)) == [["outage1", "outage2"], ["job1", "job3"], ["job2"]]


def test_an_option_comes_with_the_required_fields_and_is_never_gated():
    properties = {
        "policy": {"type": "string", "enum": ["Never"]},
        "waitSeconds": {"type": "integer"},
        "new": {"type": "boolean", "description": "This is an alpha field."},
    }
    dice = Dice("any", Sources({"Spec": {"properties": properties, "required": ["policy"]}}))
    drawn = {json.dumps(with_option(dice, "Spec", {})) for _ in range(30)}
    assert drawn == {'{"policy": "Never"}', '{"policy": "Never", "waitSeconds": 9000}'}


def test_stories_draw_from_the_manifests_of_served_kinds(tmp_path, capsys):
    for kind in ("Secret", "Shirt"):
        (tmp_path / f"{kind}.yaml").write_text(
            f"apiVersion: v1\nkind: {kind}\nmetadata: {{name: a}}"
        )
    served = [{"group": "", "version": "v1", "kind": "Secret"}]
    manifests = read_manifests(tmp_path, {"Secret": {"x-kubernetes-group-version-kind": served}})
    assert "1 objects without a name or a served kind" in capsys.readouterr().err
    assert generate("manifest1", Sources({}, manifests))[1][0]["on"] == "secrets"


@pytest.mark.slow
def test_a_real_control_plane_refuses_to_start_without_namespaces(tmp_path):
    command = [sys.executable, "-m", "tools.stories.sandbox", "net:[0]", tmp_path, tmp_path]
    ended = subprocess.run(command, cwd=RECORDINGS.parents[2], capture_output=True, check=False)
    assert b"must have namespaces of its own" in ended.stderr


@pytest.mark.slow
def test_a_simulated_step_lasts_until_an_evicted_daemon_has_filled_its_node():
    taint = {"key": "team", "effect": "NoExecute"}
    pod = actions.pod_spec(is_bound=False, tolerations=[taint | {"tolerationSeconds": 0}])
    surge = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    story = [
        [actions.node(0), actions.patch("nodes", "$NS-node0", spec={"taints": [taint]})],
        [actions.apply("daemonsets", spec=actions.workload_spec(pod, updateStrategy=surge))],
    ]
    changes = simulate(story, "1.34.3", 0, 2)[1]["changes"]
    assert sum(key.startswith("pods/") for key in changes) == 111
