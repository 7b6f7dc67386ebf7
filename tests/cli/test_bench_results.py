"""The results of a replay: its window, its jobs, recorded waits, older baselines, and plots."""

import csv
import json
import re
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from statistics import fmean

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from kactors.bench.command.line_chart import Axis, time_axis
from kactors.bench.traces.events import PodArrival, make_pod
from kactors.bench.traces.results.job_figures import JobFigures
from tests.cli.test_bench import run
from tests.seeds import usually

pytestmark = pytest.mark.usefixtures("young_garbage_only")

HEADER = "event,name,arrival,duration,cpu,replicas,priority,gang\nadd-node,a,0,,4,,,\n"
COSTS = ("cpu_seconds", "pods_per_cpu_second", "attempt_s", "memory_bytes", "rounds", "summary")


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def bench(trace, *options, status=0):
    """Return the words of the output, the overview, the figures without costs, and the pods."""
    Path("t").write_text(trace)
    done = run("--trace=t", "--json=r.json", "--pods-csv=pods.csv", *options)
    assert done.exit_code == status, done.output
    written = json.loads(Path("r.json").read_text())
    figures = {key: it for key, it in written["policies"][0].items() if key not in COSTS}
    pods = list(csv.DictReader(Path("pods.csv").read_text().splitlines()))
    return " ".join(done.output.split()), written["trace"]["overview"], figures, pods


@pytest.mark.parametrize(
    "more",
    [
        pytest.param("", id="all pods end"),
        pytest.param("pod,q,30,,1,,,\n", id="one never ends"),
        pytest.param("pod,q,30,1,9,,,\n", id="one never fits"),
        pytest.param("pod,q,30,,4,,9,\n", id="a victim never starts again"),
    ],
)
def test_changes_of_nodes_after_the_window_change_no_figure(more):
    trace = f"{HEADER}pod,p,0,100,3,,,\n{more}"

    status = 3 if ",1,9," in more else 0  # A pod that fits on no node is a gap.

    _, overview, figures, pods = bench(trace, status=status)
    text, *late = bench(trace + "add-node,b,5000,,1,,,\ncordon,a,6000,,,,,\n", status=status)

    assert [overview, figures, pods] == late
    assert "leaves out 1 later change of nodes" in text


def test_the_first_pods_have_a_window_of_their_own():
    trace = f"{HEADER}pod,p,0,60,4,,,\nadd-node,b,500,,4,,,\npod,q,600,60,4,,,\n"

    text, overview, figures, _ = bench(trace, "--pods=1")

    assert (figures["window_s"], figures["utilization"]["cpu"], overview["nodes"]) == (60, 1, 1)
    assert "to the end of the last pod" in text


def test_a_late_node_for_which_a_pod_waits_is_part_of_the_window():
    _, overview, figures, _ = bench(
        "event,name,arrival,duration,cpu\npod,p,0,5,1\nadd-node,a,95,,2\n"
    )

    assert (figures["window_s"], figures["utilization"]["cpu"], overview["nodes"]) == (100, 0.5, 1)


@pytest.mark.parametrize("gang", ["", "g"])
def test_pods_start_as_soon_as_an_empty_cluster_gets_a_node(gang):
    rows = f"pod,p,0,50,1,2,,{gang}\nremove-node,a,5,,,,,\nadd-node,b,6,,4,,,\n"

    assert bench(HEADER + rows)[2]["waiting_s"]["max"] == 1


def test_it_does_not_matter_how_long_pods_would_run_after_the_window():
    options = ("--until=100s", "--csv=r.csv", "--report=r.html")
    (text, *long), (_, *endless) = (
        bench(f"{HEADER}pod,p,0,{time},1,,,\npod,q,50,{time},2,,,\n", *options)
        for time in ("9d", "")
    )

    assert long == endless
    assert long[0]["offered_load"]["cpu"] == long[1]["utilization"]["cpu"] == 0.5
    assert "workload,window,s,100.0" in Path("r.csv").read_text()
    assert all("first arrival to --until" in it for it in (text, Path("r.html").read_text()))


JOBS = st.tuples(st.integers(0, 60), st.integers(0, 40), st.integers(1, 5), st.integers(1, 3))


@pytest.mark.slow
@settings(
    max_examples=usually(20, nightly=200),
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture],
)
@given(st.lists(JOBS, max_size=6), st.integers(1, 200), st.none() | st.integers(1, 200))
@example([(1, 30, 3, 3), (2, 0, 1, 1)], 20, 150)
def test_the_figures_follow_from_the_rows_of_the_pods(jobs, added, until):
    rows = "".join(
        f"pod,j{number},{arrival},{duration or ''},{cpu},{count},,g{number}\n"
        for number, (arrival, duration, cpu, count) in enumerate([(0, 5, 1, 1), *jobs])
    )
    options = ["--accept=figures-distorted", *([f"--until={until}s"] if until else [])]

    _, overview, figures, pods = bench(f"{HEADER}{rows}add-node,b,{added},,4,,,\n", *options)

    times = ("arrival_s", "start_s", "end_s")
    window = int(max(float(pod[key] or 0) for pod in pods for key in times))
    window = until if until and not all(pod["end_s"] for pod in pods) else window
    pods = [
        {**pod, **{key: float(pod[key] or "inf") for key in (*times, "cpu_milli")}} for pod in pods
    ]
    assert figures["window_s"] == figures["series"]["end_s"][-1] == window
    assert (overview["pods"], overview["jobs"]) == (len(pods), figures["jobs"]["arrived"])
    assert overview["requests"]["cpu"] == sum(pod["cpu_milli"] for pod in pods) / 1000
    assert_means(figures, pods, [["a", "b"][: 1 + (now >= added)] for now in range(window)])
    assert_jobs(figures["jobs"], pods, window)


def assert_means(figures, pods, nodes_by_second):
    seconds = []
    for now, nodes in enumerate(nodes_by_second):
        running = [pod for pod in pods if pod["start_s"] <= now < pod["end_s"]]
        used = [sum(pod["cpu_milli"] for pod in running if pod["node"] == it) for it in nodes]
        free = [4000 - amount for amount in used]
        sizes = [pod["cpu_milli"] for pod in pods if pod["arrival_s"] <= now]
        wasted = fmean(sum(left for left in free if left < size) for size in sizes)
        waiting = sum(pod["arrival_s"] <= now < pod["start_s"] for pod in pods)
        seconds.append(
            (sum(used), sum(free), sum(map(bool, used)), wasted / (sum(free) or 1), waiting)
        )
    used, free, nodes, fragmented, waiting = map(fmean, zip(*seconds, strict=True))
    finished = sum(pod["fate"] == "finished" for pod in pods)
    lengths = [end - start for start, end in pairwise([0, *figures["series"]["end_s"]])]
    assert figures["utilization"]["cpu"] == pytest.approx(used / (used + free))
    assert figures["nodes_used"] == pytest.approx(nodes)
    assert figures["fragmentation"]["cpu"] == pytest.approx(fragmented, abs=0.02)  # it is sampled
    assert figures["finished_per_hour"] == pytest.approx(3600 * finished / len(seconds))
    assert fmean(figures["series"]["pending"], lengths) == pytest.approx(waiting)


def assert_jobs(figures, pods, window):
    jobs = defaultdict(list)
    for pod in pods:
        jobs[pod["job"] or pod["name"]].append(pod)
    lasts = [max(members, key=lambda pod: pod["start_s"]) for members in jobs.values()]
    waits = [pod["start_s"] - pod["arrival_s"] for pod in lasts if pod["node"]]
    slowdowns = [
        max((pod["end_s"] - pod["arrival_s"]) / max(pod["end_s"] - pod["start_s"], 10), 1)
        for pod in lasts
        if pod["end_s"] <= window
    ]
    assert (figures["arrived"], figures["never_started"]) == (len(jobs), len(jobs) - len(waits))
    assert figures["waiting_s"]["mean"] == pytest.approx(fmean(waits))
    assert figures["bounded_slowdown"]["mean"] == pytest.approx(fmean(slowdowns or [0]))
    assert figures["waited_for"] in ({}, {"cpu": 1})


def test_a_wide_job_weighs_as_much_as_a_narrow_one_also_against_a_baseline():
    trace = "arrival,duration,cpu,replicas,gang\n0,98,4,1,\n8,2,1,4,g\n9,1,5,1,\n"
    options = ("--nodes=1", "--node-size=cpu=4", "--accept=figures-distorted:too-much-cpu")
    bench(trace, *options)

    text, _, figures, _ = bench(trace, *options, f"--baseline={Path('r.json').rename('old.json')}")

    assert (figures["jobs"]["waiting_s"]["mean"], figures["waiting_s"]["mean"]) == (45, 72)
    assert [figures["jobs"]["bounded_slowdown"][key] for key in ("p50", "max")] == [1, 9.2]
    assert "jobs arrived 3 finished 2 never started 1" in text
    assert "mean wait of a job: 45.0 before, 45.0 now" in text


#: The third job has no recorded wait, and the last one does not start within 250 s.
SWF = "; MaxProcs: 2\n" + "".join(
    f"{number} {number} {wait} 100 2 -1 -1 2 -1 -1 1 1 1 1 1 1 -1 -1\n"
    for number, wait in enumerate((10, 30, -1, 999), 1)
)


def test_recorded_and_simulated_waits_are_those_of_the_same_jobs():
    text, _, _, pods = bench(SWF, "--until=250s")

    assert "compared 2 never started in the replay 1" in text
    assert "mean, recorded 20.0 s mean, simulated 49.5 s" in text
    assert "cannot be compared" not in text
    assert {pod["recorded_wait_s"] for pod in pods} == {"10.0", "30.0", "", "999.0"}


def test_a_wait_after_a_preemption_is_not_compared_with_the_recorded_one():
    trace = "arrival,duration,cpu,priority,wait\n0,100,4,0,0\n10,50,4,9,0\n"

    jobs = bench(trace, "--nodes=1", "--node-size=cpu=4")[2]["jobs"]

    assert (jobs["waiting_s"]["max"], jobs["bounded_slowdown"]["max"]) == (50, 1.6)
    assert jobs["recorded"]["simulated_waiting_s"] == jobs["recorded"]["waiting_s"]


@pytest.mark.parametrize(
    ("rows", "cause"),
    [
        ("0,2,4,,,, 1,,1,9Gi,,, 1,,1,9Gi,,,", "cpu, then memory"),
        ("0,2,4,,,, 1,,1,9Gi,,, 1,50,1,9Gi,,,", "cpu, then memory"),
        ("0,,4,,,, 1,,,,,cordon,node-0 2,50,4,,,, 3,,,,,uncordon,node-0", "cordons, then cpu"),
        ("0,10,1,,.6,, 0,10,1,,.6,, 1,,1,,.6,, 2,,2,,,,", "kactors.dev/gpu-milli"),
    ],
)
def test_the_main_cause_agrees_with_the_node_at_the_end_of_the_wait(rows, cause):
    trace = "\n".join(["arrival,end,cpu,memory,gpu,event,name", *rows.split()])
    options = ("--nodes=1", "--node-size=cpu=4,memory=16Gi,gpu=2", "--until=100s", "--share-gpus")

    assert bench(trace, *options)[2]["jobs"]["waited_for"][cause] > 0.9


def test_a_job_whose_other_pods_an_interrupt_has_kept_from_arriving_is_not_finished():
    jobs = JobFigures()
    arrival = PodArrival(0, make_pod("a", {}), job="j", job_size=2)
    jobs.pod_left(arrival, {}, 0, start_ns=0, end_ns=5, requests={"cpu": 1000})

    jobs.finish()

    assert (jobs.result()["arrived"], jobs.result()["finished"]) == (1, 0)


@pytest.mark.parametrize(("option", "value"), [("--speedup", "2"), ("--inflate", "cpu=900%")])
def test_other_times_make_the_recorded_waits_incomparable(option, value):
    assert re.search(f"waits cannot be compared[^.]*because {option}", bench(SWF, option, value)[0])


@pytest.mark.parametrize("limit", [1, 2])
def test_a_wait_for_the_limit_on_pods_is_a_warning(limit):
    text, *_ = bench("duration,cpu\n1,1\n1,1\n", "--nodes=1", f"--node-size=cpu=4,pods={limit}")

    assert ("pods= in --node-size" in text) == (limit == 1)


def test_each_copy_of_an_inflated_gang_is_a_job():
    trace = "cpu,replicas,gang\n1,2,g\n"

    _, _, figures, pods = bench(trace, "--nodes=1", "--node-size=cpu=4", "--inflate=cpu=150%")

    assert len({pod["job"] for pod in pods}) == figures["jobs"]["arrived"] == 3


@pytest.mark.parametrize(
    ("options", "facts", "status"),
    [
        ((), {"jobs": 2, "capacity": {"cpu": 8}}, 3),
        (("--until=5s",), {"offered_load": {"cpu": None}}, 3),
        (("--trace=copy",), {"pods": 4}, 3),
        ((), {"requests": {"cpu": 7}}, 2),
    ],
)
def test_an_older_baseline_may_differ_only_in_facts_that_were_redefined(options, facts, status):
    Path("copy").write_text(f"{HEADER}pod,p,0,10,1,2,,\n")
    bench(f"{HEADER}pod,p,0,10,1,2,,\nadd-node,b,99,,4,,,\n", *options)
    old = json.loads(Path("r.json").read_text())
    del old["trace"]["overview"]["load_span_s"]
    old["trace"]["overview"] |= facts
    Path("old.json").write_text(json.dumps(old))

    result = run("--trace=t", *options, "--baseline=old.json")

    assert (result.exit_code, "an older kactors" in result.stderr) == (status, status == 3)


def test_the_plot_of_an_inflated_workload_shows_the_demands_at_which_policies_can_differ():
    trace = "arrival,duration,gpu\n0,1,1\n1d,1,1\n"

    text, *_ = bench(trace, "--nodes=2", "--inflate=gpu=130%", "--report=r.html")

    page = Path("r.html").read_text()
    labels = re.findall(r"<text[^>]*>([^<]*)", page)
    assert " ".join(labels[2:13]) == "90 100 110 120 130 0 2 4 6 8 10"
    assert "nvidia.com/gpu (%)" in labels
    assert "cpu (%)" not in labels
    assert "offered load" not in page + text


@pytest.mark.parametrize(
    ("axis", "ticks"),
    [
        (Axis("share", 0.07, 0.01).rounded(), "0 1 2 3 4 5 6 7"),
        (Axis("share", 0.0026, 0.01).rounded(), "0 0.05 0.1 0.15 0.2 0.25 0.3"),
        (Axis("pods", 1.5, least=1).rounded(), "0 1 2"),
        (Axis("pods", 8152).rounded(), "0 2,000 4,000 6,000 8,000 10,000"),
        (time_axis("time", 26 * 3600), "0 5 10 15 20 25"),
    ],
)
def test_ticks_are_round(axis, ticks):
    assert " ".join(text for _, text in axis.ticks()) == ticks
