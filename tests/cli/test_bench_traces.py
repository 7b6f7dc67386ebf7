"""``kactors bench scheduler`` on traces, and its check for regressions."""

import csv
import json
import sys
from pathlib import Path
from statistics import fmean, stdev

import pytest
import yaml

from kactors.bench import GPU_MILLI, Policy, Settings, load_trace
from kactors.bench.traces.simulation.player import Player
from kactors.scheduler.config import SchedulerConfig
from tests.bench.traces.helpers import NODE
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

TRACE = "arrival,duration,cpu,gpu,replicas,priority\n0,100,1,1,4,low\n1,10,1,4,1,0\n"
ON_NODES = ("--trace=t.csv", "--nodes=4", "--node-size=cpu=8,gpu=4", "--priority=Low=0")
PLUGIN = """
from kactors.scheduler.framework.plugin import ScorePlugin
class Fullest(ScorePlugin):
    name = "Fullest"
    def score(self, state, pod, node, /): return 100 * bool(node.pods)
"""


@pytest.fixture(autouse=True)
def _in_folder_with_trace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    Path("t.csv").write_text(TRACE)
    Path("fullest_plugin.py").write_text(PLUGIN)


@pytest.mark.slow
def test_policies_are_compared_in_all_formats():
    hostile = "+<b>[/x]\x1b[2J"
    policies = ("default", f"{hostile}=bin-packing", "fullest_plugin:Fullest")
    files = ("--json=r.json", "--csv=r.csv", "--report=r.html")

    result = run(*ON_NODES, *files, *(f"--policy={policy}" for policy in policies))

    assert result.exit_code == 0, result.output
    assert "max 1.65 min 0 s 0 s" in " ".join(result.stdout.split())
    assert "\x1b" not in result.stdout
    written = json.loads(Path("r.json").read_text())
    assert [policy["waiting_s"]["max"] for policy in written["policies"]] == [99, 0, 0]
    assert all(policy["memory_bytes"] > 0 for policy in written["policies"])
    header, *rows = csv.reader(Path("r.csv").read_text().splitlines())
    assert header[4] == f"'{hostile}"
    assert ["waiting time", "max", "s", "99.0", "0.0", "0.0"] in rows
    page = Path("r.html").read_text()
    assert "+&lt;b&gt;" in page
    assert "+<b>" not in page
    # The counts, the requested resources, the classes of jobs, and the legends.
    assert page.count('class="line c2"') == 3 + 2 * 2 + 2 + 4


def test_a_generated_workload_runs_on_the_nodes_of_a_file():
    Path("nodes.csv").write_text("node,cpu,memory,count\nsmall,2,8Gi,3\n")

    result = run("--generate=rate=1/h", "--trace=nodes.csv", "--pods=20", "--json=-")

    written = json.loads(result.stdout)
    assert (written["trace"]["nodes"], written["policies"][0]["pods"]["finished"]) == (3, 20)


def test_a_makespan_says_how_many_pods_it_leaves_out():
    assert "leaves out 1 unfinished pod." in run(*ON_NODES, "--until=105s").stdout
    assert "unfinished" not in run(*ON_NODES).stdout


def test_the_output_for_a_batch_log_explains_the_waits_of_wide_jobs():
    Path("log").write_text("JobID|Submit|Start|Elapsed|NNodes|NCPUS\n1|0|5|01:00|4|4\n")

    output = " ".join(run("--trace=log", "--nodes=1").output.split())

    assert "gap: the whole cluster is too small for 1 gang," in output
    assert "4 pods on 1 node " in output
    assert "no reservations (backfill)" in output
    assert "1 node(s) had a pod of this job" in output


def test_a_replay_can_stop_early():
    (policy,) = json.loads(run(*ON_NODES, "--until=50s", "--json=-").stdout)["policies"]

    assert (policy["pods"]["running"], policy["never_scheduled"]) == (4, 1)
    assert (policy["series"]["end_s"][-1], policy["utilization"]["nvidia.com/gpu"]) == (
        50,
        pytest.approx(0.25),
    )
    assert "--until stops the replay earlier" in run(*ON_NODES).stdout


def test_an_interrupt_keeps_the_results(monkeypatch):
    advance = Player.advance

    def interrupted(player, now_ns):
        if now_ns == 110 * 10**9:  # only the default policy takes so long
            raise KeyboardInterrupt
        advance(player, now_ns)

    monkeypatch.setattr(Player, "advance", interrupted)

    result = run(*ON_NODES, "--policy=bin-packing", "--policy=default", "--json=r.json")

    assert result.exit_code == 3
    assert "default (interrupted)" in result.stdout
    policies = json.loads(Path("r.json").read_text())["policies"]
    assert [(one["complete"], one["pods"]["finished"]) for one in policies] == [
        (True, 5),
        (False, 4),
    ]


@pytest.mark.slow
def test_longer_waits_fail_only_with_the_option():
    run(*ON_NODES, "--policy=bin-packing", "--rounds=4", "--json=old.json")
    compared = (*ON_NODES, "--rounds=4", "--baseline=old.json")
    # No speed is worse by more than 100 %, so a busy machine cannot fail this.
    checked = (*compared, "--fail-on-regression", "--tolerance=100")

    worse = run(*checked)

    assert worse.exit_code == 1
    assert "regression: default: mean waiting time: 0.0 before, 19.8 now (worse)" in worse.stderr
    assert run(*compared).exit_code == 0
    assert run(*checked, "--policy=bin-packing").exit_code == 0


@pytest.mark.slow
@pytest.mark.parametrize(("rate", "status"), [(1e12, 1), (1e-3, 0)])
def test_a_slower_workload_fails_only_with_the_option(rate, status):
    small = ("--nodes=3", "--pods=4", "--rounds=4")
    earlier = json.loads(run(*small, "--json=-").stdout)
    for item in earlier["dataItems"]:
        item["data"] = {f"Round{number}": rate * number for number in range(1, 5)}
    Path("old.json").write_text(json.dumps(earlier))

    assert run(*small, "--baseline=old.json", "--fail-on-regression").exit_code == status
    tolerant = run(*small, "--baseline=old.json", "--fail-on-regression", "--tolerance=100")
    assert tolerant.exit_code == 0
    assert run(*small, "--baseline=old.json").exit_code == 0


@pytest.mark.slow
@pytest.mark.parametrize("workload", [ON_NODES, ("--nodes=3", "--pods=4")])
def test_a_check_that_could_not_fail_is_refused(workload):
    run(*workload, "--json=old.json")

    result = run(*workload, "--baseline=old.json", "--fail-on-regression")

    assert result.exit_code == 2
    assert "use --rounds 4 for both" in result.stderr


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--trace=t.csv", "--priority=low=0"), "there are no nodes"),
        (("--trace=t.csv", "--nodes=1"), "t.csv:2: column priority"),
        ((*ON_NODES, "--policy=best"), "'best' is unknown"),
        ((*ON_NODES, "--policy=default", "--policy=default"), "two policies"),
        ((*ON_NODES, "--case=basic"), "--case cannot be combined"),
        ((*ON_NODES, "--baseline=t.csv"), "is not what"),
        (("--generate=", "--node-size=cores=1"), "'cores' is not a resource"),
        (("--policy=default",), "--policy needs --trace"),
        (("--fail-on-regression",), "needs --baseline"),
    ],
)
def test_mistakes_are_usage_errors(arguments, message):
    result = run(*arguments)

    assert result.exit_code == 2
    assert message in result.stderr


@pytest.mark.slow
def test_two_halves_run_on_one_gpu_only_if_it_is_shared():
    header = (
        "name,cpu_milli,memory_mib,num_gpu,gpu_milli,creation_time,deletion_time,scheduled_time"
    )
    Path("t.csv").write_text(f"{header}\na,1000,1024,1,500,0,100,0\nb,1000,1024,1,500,0,100,0\n")
    options = ("--trace=t.csv", "--nodes=1", "--node-size=cpu=8,memory=8Gi,gpu=1", "--json=-")

    results = [run(*options), run(*options, "--share-gpus")]

    assert [json.loads(it.stdout)["policies"][0]["waiting_s"]["max"] for it in results] == [100, 0]
    assert ["counts as a whole one" in result.stderr for result in results] == [True, False]


def test_every_figure_has_its_rounds_its_mean_and_its_spread():
    workload = ("--generate=rate=8/m,gpu=choice(0.3,0.5,2)", "--pods=30", "--nodes=2", "--rounds=3")
    files = ("--json=r.json", "--csv=r.csv", "--report=r.html", "--pods-csv=pods.csv")

    result = run(*workload, "--share-gpus", "--inflate=gpu=110%", *files)

    (policy,) = json.loads(Path("r.json").read_text())["policies"]
    allocated = [0.0] * 3
    for pod in csv.DictReader(Path("pods.csv").read_text().splitlines()):
        allocated[int(pod["seed"])] += bool(pod["node"]) * int(pod[GPU_MILLI]) / 16_000
    mean, deviation = fmean(allocated), stdev(allocated)
    figure = f"final_utilization.{GPU_MILLI}"
    assert [values[figure] for values in policy["rounds"]] == pytest.approx(allocated)
    assert {f"utilization.{GPU_MILLI}", "fragmentation.cpu"} <= policy["rounds"][2].keys()
    assert policy["summary"][figure]["stdev"] == pytest.approx(deviation)
    assert f"{100 * mean:.2f} ± {100 * deviation:.2f} %" in result.stdout
    row = next(it for it in csv.reader(Path("r.csv").read_text().splitlines()) if GPU_MILLI in it)
    assert [float(cell) for cell in row[3:]] == pytest.approx([mean, deviation])
    assert "that is not allocated" in Path("r.html").read_text()
    assert "still wait" not in result.stderr


def test_each_pod_has_a_row():
    Path("t.csv").write_text(
        "name,arrival,duration,cpu,priority\n=a,0,10,8,0\nb,4,2,8,1\nc,5,1,9,0\n"
    )

    run("--trace=t.csv", "--nodes=1", "--node-size=cpu=8", "--pods-csv=pods.csv")

    assert Path("pods.csv").read_text().splitlines()[1:] == [
        "default,0,default,b,,1,finished,node-0,0,4.0,4.0,6.0,0.0,8000,0,,",
        "default,0,default,'=a,,0,finished,node-0,1,0.0,6.0,16.0,2.0,8000,0,,",
        "default,0,default,c,,0,pending,,0,5.0,,,,9000,0,,",
    ]


def test_the_rule_for_ties_is_applied_and_told():
    Path("t.csv").write_text("arrival,duration,cpu\n" + "".join(f"{at}0,1,1\n" for at in range(9)))
    policies = ("--policy=default", "--policy=random-ties")

    result = run("--trace=t.csv", "--nodes=9", "--ties=first", *policies, "--pods-csv=pods.csv")

    rows = list(csv.DictReader(Path("pods.csv").read_text().splitlines()))
    assert {row["node"] for row in rows[:9]} == {"node-0"} != {row["node"] for row in rows[9:]}
    assert "the first one was chosen by: default." in result.stdout
    assert "a random one was chosen by: random-ties." in result.stdout


def test_a_plugin_scores_even_if_the_configuration_disables_all_scores():
    config = Path(__file__).parents[2] / "examples" / "gpu_sharing" / "own_scores.yaml"

    result = run(*ON_NODES, f"--policy={config}+fullest_plugin:Fullest", "--json=-")

    assert json.loads(result.stdout)["policies"][0]["waiting_s"]["max"] == 0


@pytest.mark.slow
def test_a_round_that_is_interrupted_counts_for_no_policy():
    Path("stop_plugin.py").write_text(
        "from kactors.bench import ReplayPlugin\nfrom fullest_plugin import Fullest\n"
        "class Stop(Fullest, ReplayPlugin):\n"
        "    def prepare(self, pods, seed):\n        if seed == 2: raise KeyboardInterrupt\n"
    )
    options = ("--policy=default", "--policy=stop_plugin:Stop", "--rounds=4", "--pods-csv=pods.csv")

    result = run(*ON_NODES, *options, "--json=-")

    assert [len(policy["rounds"]) for policy in json.loads(result.stdout)["policies"]] == [2, 2]
    rows = csv.DictReader(Path("pods.csv").read_text().splitlines())
    assert {row["seed"] for row in rows} == {"0", "1"}


def test_an_inflated_workload_is_compared_with_a_baseline_of_other_seeds():
    workload = (*ON_NODES, "--inflate=gpu=150%")
    run(*workload, "--json=old.json")

    other_seed = run(*workload, "--seed=5", "--baseline=old.json")
    other_demand = run(*workload, "--inflate=gpu=140%", "--baseline=old.json")

    assert "nvidia.com/gpu allocated at the end, in percent: 100.0 before" in other_seed.stdout
    assert "--inflate: gpu=150% before, gpu=140% now" in other_demand.stderr


PROFILES = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles: [{schedulerName: default-scheduler}, {schedulerName: packer}]
"""


def test_a_configuration_that_is_replaced_is_a_warning():
    Path("a.yaml").write_text(PROFILES)

    result = run(*ON_NODES, "--scheduler-config=a.yaml", "--policy=default", "--policy=a.yaml")

    assert result.stderr.count("they are not merged") == 1
    assert "policy a.yaml: a.yaml replaces" in result.stderr


def test_a_policy_has_only_the_profile_of_the_scheduler_name():
    config = SchedulerConfig.from_object(yaml.safe_load(PROFILES))
    policy = Policy("two", Settings(config=config), scheduler_name="packer")

    with load_trace([Path("t.csv")], nodes=[NODE], priorities={"low": 0}) as trace:
        assert list(policy.scheduler(trace).frameworks) == ["packer"]


def test_times_that_nothing_has_taken_are_not_shown_as_zero():
    result = run("--trace=t.csv", "--nodes=1", "--node-size=cpu=100m", "--priority=low=0")

    assert "makespan - " in " ".join(result.stdout.split())
    assert "waiting time mean - " in " ".join(result.stdout.split())
