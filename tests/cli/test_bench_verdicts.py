"""The verdict of ``kactors bench scheduler``, and what becomes of its results and its baseline."""

import json
import os
import signal
import sys
from pathlib import Path

import pytest

from kactors.bench.command import workloads
from kactors.bench.command.session import Session
from kactors.bench.notices import regression
from kactors.search.limits import TimeUp
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

WORKLOAD = ("--nodes=2", "--pods=2")
TRACE = ("--nodes=2", "--trace=jobs.csv")
PLUGIN = """from kactors.cluster import ScorePlugin
from kactors.search.limits import TimeUp
class Mine(ScorePlugin):
    name = "Mine"
    def score(self, state, pod, node):
        {}
"""
both = pytest.mark.parametrize("work", [WORKLOAD, TRACE], ids=["workload", "trace"])


@pytest.fixture(autouse=True)
def _in_project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    Path("jobs.csv").write_text("arrival,duration,cpu,gpu,replicas\n0,2h,4,1,2\n9,1h,4,8,1\n")


def plugin(statement: str) -> str:
    Path("own_score.py").write_text(PLUGIN.format(statement))
    return "own_score.py"


def judged(*arguments: str) -> tuple[int, list[str]]:
    """Return the exit status, and the ids of the notices."""
    result = run(*arguments, "--json=-")
    return result.exit_code, [notice["id"] for notice in json.loads(result.stdout)["notices"]]


@pytest.mark.slow
@both
@pytest.mark.parametrize(
    ("ending", "status"), [("KeyboardInterrupt", 3), ("TimeUp", 3), ("KeyError", 1)]
)
@pytest.mark.reports("measurement-finished")
def test_an_incomplete_result_keeps_its_baseline(work, ending, status):
    assert run(*work, "--json=b.json").exit_code == 0
    before = Path("b.json").read_text()

    result = run(*work, "--json=b.json", "--baseline=b.json", "--plugin", plugin(f"raise {ending}"))

    assert result.exit_code == status
    assert Path("b.json").read_text() == before
    assert "the earlier result is kept" in result.stderr


@both
def test_a_signal_after_the_measurement_leaves_its_verdict(work, monkeypatch):
    def conclude(session):
        signal.raise_signal(signal.SIGTERM)
        return session.judgement

    monkeypatch.setattr(Session, "conclude", conclude)

    assert run(*work).exit_code == 0


@pytest.mark.reports("regression")
def test_a_regression_says_how_to_accept_it():
    common = (*TRACE, "--rounds=4", "--json=b.json")
    run(*common, "--policy=p=bin-packing")

    result = run(*common, "--policy=p=default", "--baseline=b.json", "--fail-on-regression")

    assert result.exit_code == 1
    assert "--accept regression:p:mean_waiting_s" in result.stderr
    assert result.stderr.count("with --json and without --baseline, or raise --tolerance") == 1
    assert result.stderr.count("run the command once without --baseline") == 1


@pytest.mark.parametrize("statement", ["1 // 0", "raise SystemExit(0)"])
@pytest.mark.reports("exception")
def test_an_exception_in_a_plugin_keeps_the_results_so_far(statement):
    result = run(*TRACE, "--policy=default", "--policy", plugin(statement), "--json=-")

    assert result.exit_code == 1
    assert json.loads(result.stdout)["policies"][0]["complete"]
    assert "(in own_score.py:6)" in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement", [pytest.param("1 // 0", marks=pytest.mark.nightly), "raise SystemExit(0)"]
)
def test_an_exception_in_a_plugin_of_a_simulated_cluster_has_its_line(statement):
    result = run(*WORKLOAD, "--meter=end-to-end", "--plugin", plugin(statement))

    assert result.exit_code == 1
    assert "(in own_score.py:6)" in result.stderr


@pytest.mark.reports("invalid-placement", "workload-failed")
def test_accepting_a_failure_does_not_make_up_for_the_measurement():
    broken = ("--plugin", plugin("return 101"))

    assert judged(*WORKLOAD, *broken)[0] == judged(*TRACE, *broken)[0] == 1
    assert judged(*WORKLOAD, *broken, "--accept=workload-failed")[0] == 3
    assert judged(*TRACE, *broken, "--accept=invalid-placement")[0] == 3


@pytest.mark.reports("pod-scheduled", "pods-still-wait", "figures-distorted")
def test_a_replay_that_schedules_no_pod_is_inconclusive():
    too_small = (*TRACE, "--node-size=cpu=1", "--accept=missing-evidence:pod-scheduled")
    status, ids = judged(*TRACE, "--node-size=cpu=1")

    assert status == 3
    assert "pods-still-wait:default" in ids
    assert judged(*too_small)[0] == 3
    assert judged(*too_small, "--accept=figures-distorted")[0] == 0


@pytest.mark.parametrize(
    ("options", "status", "notice"),
    [
        pytest.param(
            (*TRACE, "--shifts=2"),
            3,
            "input-without-effect:shifts",
            marks=pytest.mark.reports("input-without-effect"),
        ),
        pytest.param(
            ("--config=metrics.yaml", "--workload=metrics/w"),
            0,
            "not-measured:metrics/w:metrics",
            marks=pytest.mark.reports("not-measured/unasked"),
        ),
        pytest.param(
            ("--nodes=2", "--trace=sacct.txt"),
            0,
            "figures-distorted:unknown-gpus",
            marks=pytest.mark.reports("figures-distorted/slight"),
        ),
    ],
)
def test_only_what_was_asked_for_or_makes_the_figures_wrong_is_a_gap(options, status, notice):
    Path("sacct.txt").write_text("JobID|Submit|Start|Elapsed|NNodes|NCPUS\n1|0|5|01:00|1|1\n")
    steps = [
        {"opcode": "createNodes", "count": 1},
        {"opcode": "createPods", "count": 2, "collectMetrics": True},
    ]
    case = {"name": "metrics", "workloadTemplate": steps, "workloads": [{"name": "w"}]}
    case["metricsCollectorConfig"] = {"metrics": {"scheduler_goroutines": []}}
    Path("metrics.yaml").write_text(json.dumps([case]))

    actual_status, ids = judged(*options)

    assert (actual_status, notice in ids) == (status, True), ids


@pytest.mark.parametrize(
    ("complete_rows", "status"),
    [
        pytest.param(2, 3, marks=pytest.mark.reports("record-skipped")),
        pytest.param(30, 0, marks=pytest.mark.reports("record-skipped/slight")),
    ],
)
def test_a_trace_may_lose_only_a_few_of_its_jobs(complete_rows, status):
    rows = [f"M1,1,j_{number},1,Terminated,10,19,50,1" for number in range(complete_rows)]
    Path("batch_task.csv").write_text("\n".join([*rows, "M1,1,lost,1,Failed,10,9,50,1"]))

    actual_status, ids = judged("--nodes=2", "--trace=batch_task.csv")

    assert (actual_status, "record-skipped:ends-too-early" in ids) == (status, True), ids


@pytest.mark.reports("input-assumed", "input-without-effect/needless")
def test_the_ids_of_notes_name_their_topics():
    Path("jobs.csv").write_text("arrival,cpu,replicas,colour\n0,1,1,red\n1,1,0,red\n")

    assert set(judged(*TRACE, "--pods=9")[1]) == {
        "input-assumed:no-end",
        "input-without-effect:columns-colour",
        "input-without-effect:pods",
        "record-skipped:no-replicas",
    }


@pytest.mark.reports("scheduler-setting-differs", "not-measured")
def test_the_ids_of_warnings_about_a_policy_name_it():
    Path("jobs.csv").write_text("arrival,cpu\n0,1\n")
    Path("own.yaml").write_text(
        "{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration, "
        "profiles: [{pluginConfig: [{name: NodeName, args: {a: 1}}]}]}"
    )
    run(*TRACE, "--json=b.json")

    _, ids = judged(*TRACE, "--policy=p=own.yaml", "--baseline=b.json")

    assert "scheduler-setting-differs:policy-p:NodeName.args" in ids
    assert any(name.startswith("not-measured:p:") for name in ids)


def test_a_finding_survives_the_round_that_the_time_limit_ends():
    late = "Mine.rounds.add(self); return 1 if len(Mine.rounds) == 1 else self.fail(pod)"
    failure = """
    rounds, pods = set(), set()
    def fail(self, pod):
        self.pods.add(pod.uid)
        if len(self.pods) > 1:
            raise TimeUp
        return 101"""

    status, ids = judged(*TRACE, "--rounds=2", f"--policy=p={plugin(late + failure)}")

    assert (status, ids[0]) == (1, "invalid-placement:p:scheduler-error")


def test_a_regression_survives_the_time_limit(monkeypatch):
    run(*WORKLOAD, "--rounds=4", "--json=b.json")
    choose, measure = workloads._chosen_workloads, workloads._run

    def measure_once(workload, contenders, session, begun):
        if begun:
            raise TimeUp
        measure(workload, contenders, session, begun)

    monkeypatch.setattr(workloads, "_chosen_workloads", lambda options: choose(options) * 2)
    monkeypatch.setattr(workloads, "_run", measure_once)
    monkeypatch.setattr(workloads, "_regressions", lambda *_: [regression("w", "rate", "halved")])

    result = judged(*WORKLOAD, "--rounds=4", "--baseline=b.json", "--fail-on-regression")

    assert result == (1, ["regression:w:rate"])


@pytest.mark.reports("gpu-share-rounded", "records-merged")
def test_a_warning_is_printed_unless_it_is_accepted():
    Path("jobs.csv").write_text("name,arrival,duration,gpu\na,0,5,0.5\n")
    Path("again.csv").write_text(Path("jobs.csv").read_text())

    result = run(*TRACE, "--trace=again.csv", "--accept=records-merged")

    assert result.stderr.count("[gpu-share-rounded]") == 1
    assert "records-merged" not in result.stderr
    assert run(*TRACE, "--trace=again.csv").exit_code == result.exit_code == 0


@pytest.mark.parametrize(
    ("rows", "status"),
    [
        ("add-node,n,0,,4,900000", 2),
        ("add-node,n,0,,4,3", 0),
        ("add-node,n,0,,4,3\nadd-node,m,2,,4,1", 2),
        ("add-node,n,0,,4,3\nremove-node,n-0,1,,,\nadd-node,m,2,,4,1", 0),
    ],
)
def test_the_limit_on_nodes_applies_to_those_of_a_trace(monkeypatch, rows, status):
    monkeypatch.setattr("kactors.bench.traces.window.NODES_MAX", 3)
    Path("jobs.csv").write_text(
        f"event,name,arrival,duration,cpu,replicas\n{rows}\npod,p,0,5,1,1\n"
    )

    result = run("--trace=jobs.csv")

    assert (result.exit_code, "the limit is" in result.stderr) == (status, bool(status))


@both
def test_dev_stdout_gets_one_document_whatever_a_plugin_prints(work):
    talkative = plugin("return print('scoring') or int(node.name[-1])")

    result = run(*work, "--plugin", talkative, "--json=/dev/stdout")

    assert json.loads(result.stdout)["verdict"] == "held"
    assert "scoring" in result.stderr


def test_a_pipe_gets_only_the_last_result():
    reading, writing = os.pipe()
    with os.fdopen(reading) as pipe:
        run(*WORKLOAD, f"--json=/dev/fd/{writing}")
        os.close(writing)

        assert json.load(pipe)["verdict"] == "held"


def test_only_an_inconclusive_replay_prints_its_verdict():
    reason = (
        "no pod was scheduled: check that there are pods, and that they fit on the "
        "nodes. Compare their requests, selectors and tolerations with the nodes of the "
        "workload or the trace"
    )
    assert f"INCONCLUSIVE: {reason}" in run(*TRACE, "--node-size=cpu=1").stderr
    assert "held" not in run(*TRACE).stderr.lower()
