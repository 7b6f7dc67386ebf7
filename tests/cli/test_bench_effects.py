"""An option of a replay has its effect or gives a warning, and a baseline is of the same trace."""

import json
import sys
from pathlib import Path

import pytest
import yaml

from tests.bench.objects import node
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

TRACE = "arrival,duration,cpu,gpu,replicas,priority\n0,100,1,0.5,4,low\n1,10,1,1,1,0\n"
ON_NODES = ("--trace=t.csv", "--nodes=4", "--node-size=cpu=8,gpu=8", "--priority=low=0")
FIT, BALANCED, GPU = "NodeResourcesFit", "NodeResourcesBalancedAllocation", "nvidia.com/gpu"
NO_SCORES = {"score": {"disabled": [{"name": "*"}]}}
PLUGIN = """
from kactors.cluster import VectorScorePlugin
class Fill(VectorScorePlugin):
    name = "Fill"
    def score_nodes(self, state, pod, nodes): return nodes.requested("nvidia.com/gpu")
"""


@pytest.fixture(autouse=True)
def _in_folder_with_trace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.delitem(sys.modules, "fill_plugin", raising=False)
    Path("t.csv").write_text(TRACE)
    Path("fill_plugin.py").write_text(PLUGIN)


def configured(*profiles, **settings):
    config = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    Path("c.yaml").write_text(yaml.safe_dump({**config, **settings, "profiles": list(profiles)}))
    return "--scheduler-config=c.yaml"


def most(resource):
    strategy = {"type": "MostAllocated", "resources": [{"name": resource, "weight": 1}]}
    return {"pluginConfig": [{"name": FIT, "args": {"scoringStrategy": strategy}}]}


def balancing(resource):
    return {"pluginConfig": [{"name": BALANCED, "args": {"resources": [{"name": resource}]}}]}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("profile", "option"),
    [({"plugins": NO_SCORES}, "--policy=bin-packing"), (most(GPU), "--share-gpus")],
)
def test_a_policy_that_packs_uses_one_node(profile, option):
    result = run(*ON_NODES, configured(profile), option, "--rounds=4", "--json=-")

    (policy,) = json.loads(result.stdout)["policies"]
    assert policy["summary"]["nodes_used"]["max"] == pytest.approx(1)
    assert "warning: policy" not in result.stderr


@pytest.mark.parametrize("workload", [ON_NODES, ("--nodes=2", "--pods=2")])
def test_a_rate_limit_for_an_executable_gets_a_warning(workload):
    result = run(*workload, configured({}, clientConnection={"qps": 5}))

    assert "clientConnection.qps in c.yaml is ignored" in result.output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("profiles", "options", "warning"),
    [
        ([{**most(GPU), "plugins": NO_SCORES}], (), "its argument scoringStrategy has no effect"),
        ([most(GPU)], ("--policy=bin-packing",), "bin-packing replaces the scoringStrategy"),
        ([most("amd.com/gpu")], (), f"{FIT} scores amd.com/gpu, which no node has"),
        ([balancing("memory")], (), f"{BALANCED} scores memory, which no node has"),
        ([{**balancing("cpu"), "plugins": NO_SCORES}], (), f"{BALANCED} is disabled at score"),
        ([{"schedulerName": "a"}, {"schedulerName": "b"}], (), "only the profile a is used"),
        (
            [{"plugins": {"score": {"disabled": [{"name": "Fill"}]}}}],
            ("--policy=fill_plugin:Fill",),
            "Fill has no effect",
        ),
        ([], ("--policy=fill_plugin:Fill", "--share-gpus"), f"fill_plugin mentions {GPU}"),
        ([], ("--policy=first-ties+random-ties",), "two rules for ties"),
        ([], ("--priority=LS=5",), "--priority LS has no effect"),
        ([], ("--priority=LS=5",), "add --column priority=COLUMN"),
        ([], ("--pods=6",), "--pods has no effect, because the trace has only 5"),
        ([], ("--pods=4", "--speedup=2"), "--speedup has no effect"),
    ],
)
def test_what_cannot_have_an_effect_is_named(profiles, options, warning):
    result = run(*ON_NODES, configured(*profiles), *options)

    is_harmless = any(word in warning for word in ("mentions", "--pods"))
    assert result.exit_code == (0 if is_harmless else 3), result.output
    assert warning in result.stderr
    assert "--priority low" not in result.stderr


def test_sharing_gpus_without_fractions_gives_a_warning():
    Path("t.csv").write_text(TRACE.replace("0.5", "1"))

    assert "--share-gpus shares nothing" in run(*ON_NODES, "--share-gpus").stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("option", "difference"),
    [
        ("--until=50", "--until in seconds: none before, 50 now"),
        ("--node-size=cpu=9,gpu=8", "capacity cpu: 32 before, 36 now"),
        ("--speedup=2", "seconds until the last arrival: 1 before, 0.5 now"),
        ("--share-gpus", "--share-gpus: off before, on now"),
        ("--pods=4", "pods: 5 before, 4 now"),
        ("--priority=low=7", "pods by priority 7: none before, 4 now"),
    ],
)
def test_a_baseline_of_another_experiment_is_refused(option, difference):
    run(*ON_NODES, "--json=old.json")

    result = run(*ON_NODES, option, "--baseline=old.json")

    assert result.exit_code == 2
    assert difference in result.stderr


def test_a_baseline_without_an_overview_opens_and_a_makespan_without_pods_is_not_compared():
    run(*ON_NODES, "--json=old.json")
    old = json.loads(Path("old.json").read_text())
    old["trace"] = {key: old["trace"][key] for key in ("pods", "nodes")}
    Path("old.json").write_text(json.dumps(old))

    result = run(*ON_NODES, "--until=500ms", "--baseline=old.json")

    assert result.exit_code == 3, result.output
    assert "old.json does not record these, so they may differ: --until" in result.stderr
    assert "the makespan is not compared" in result.stderr
    assert "earlier: mean waiting time" in result.stdout
    assert "earlier: makespan" not in result.stdout


def test_added_nodes_do_not_replace_those_of_a_dump_with_the_same_names():
    Path("dump.yaml").write_text(yaml.safe_dump(node("node-0")))

    result = run("--generate=cpu=1", "--pods=1", "--cluster=dump.yaml", "--nodes=2")

    assert "1 pod on 3 nodes" in result.stdout


@pytest.mark.slow
def test_a_table_without_priorities_has_no_remark_about_them():
    pods = ("--generate=priority=choice(1,2,3,4,5,6,7,8,9),cpu=1", "--pods=60", "--nodes=1")

    assert "highest 8 priorities" in run(*pods).stdout
    assert "highest 8 priorities" not in run(*pods, "--inflate=cpu=90%").stdout
