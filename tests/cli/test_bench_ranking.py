"""``kactors bench scheduler`` calls a difference firm only if it survives shifted arrivals."""

import json
import re
from pathlib import Path

import pytest

from kactors.bench.traces.events import SECOND, PodArrival, initial_nodes, make_node
from kactors.bench.traces.generator import generate
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.results.ranking import Pair
from kactors.bench.traces.shifting import shift_limit_ns, shifted
from kactors.bench.traces.simulation.replay import Replay
from tests.bench.test_external import POLLING
from tests.bench.traces.helpers import NODE, replayed
from tests.bench.traces.test_columns import columns
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

#: Spread over four nodes, the small jobs always block the large one.
CLEAR = "arrival,duration,cpu,gpu,replicas\n0,2h,4,1,4\n10m,1h,4,8,1\n"
#: The same happens here, but only because the large job comes a millisecond after the others.
CLOSE = "arrival,duration,cpu,gpu,replicas\n0,2h,4,1,4\n1ms,1h,4,8,1\n5h,1h,4,1,1\n"
LARGE_NODE = make_node("large", (("cpu", 64_000),))
BOTH = ("--trace=t.csv", "--nodes=4", "--policy=default", "--policy=bin-packing")


@pytest.fixture(autouse=True)
def _in_folder_with_trace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("t.csv").write_text(CLEAR)


@pytest.fixture
def replays(monkeypatch):
    started, replay = [], Replay.run
    monkeypatch.setattr(Replay, "run", lambda self: started.append(self) or replay(self))
    return started


def waits(*options):
    """Return the pairs that are compared by the mean wait."""
    pairs = json.loads(run(*options, "--json=-").stdout)["ranking"]["pairs"]
    return [pair for pair in pairs if pair["figure"] == "jobs.waiting_s.mean"]


@pytest.mark.slow
def test_a_difference_that_survives_every_shift_is_firm():
    result = run(*BOTH, "--report=r.html")
    (pair,) = waits(*BOTH)

    assert (pair["verdict"], pair["better"], len(pair["values"])) == ("firm", "bin-packing", 6)
    for text in (result.stdout, Path("r.html").read_text()):
        assert "mean wait of a job: bin-packing is firmly better than default" in text
        assert "jobs never started: a tie" in text


def test_a_difference_that_all_rounds_show_is_a_tie_if_it_depends_on_the_order():
    Path("t.csv").write_text(CLOSE)

    (pair,) = waits(*BOTH, "--rounds=3")

    assert pair["values"][:3] == [[pytest.approx(1200, abs=0.01), 0]] * 3
    assert (pair["verdict"], pair["better"], pair["values"][-1]) == ("tie", None, [0, 0])


def test_shifts_change_no_figure(replays):
    without = columns(*BOTH, "--shifts=0", "--pods-csv=without.csv")
    assert len(replays) == 2

    assert columns(*BOTH, "--shifts=2", "--pods-csv=with.csv") == without
    assert len(replays) == 2 + 6
    assert Path("with.csv").read_text() == Path("without.csv").read_text()


def test_policies_that_tie_are_not_replayed_again(replays):
    (pair,) = waits(*BOTH[:3], "--policy=twin=default")

    assert (pair["verdict"], len(replays)) == ("tie", 2)


@pytest.mark.slow
@pytest.mark.parametrize(
    "trace", [pytest.param(CLEAR, marks=pytest.mark.nightly), CLOSE], ids=["clear", "close"]
)
def test_a_third_policy_changes_no_verdict(trace):
    Path("t.csv").write_text(trace)

    assert waits("--policy=first-ties", *BOTH)[-1:] == waits(*BOTH)


def test_an_interrupt_leaves_the_ranking_open_and_keeps_the_figures(replays, monkeypatch):
    replay = Replay.run

    def interrupted(self):
        if len(replays) == 4:
            raise KeyboardInterrupt
        replay(self)

    monkeypatch.setattr(Replay, "run", interrupted)

    result = run(*BOTH, "--json=r.json")

    written = json.loads(Path("r.json").read_text())
    assert "bin-packing and default are not fully compared" in result.stdout
    assert [policy["complete"] for policy in written["policies"]] == [True, True]
    assert (written["complete"], written["ranking"]["pairs"][0]["verdict"]) == (False, "open")


def test_a_policy_does_not_win_by_leaving_out_the_jobs_that_wait():
    rows = "0,9h,4,1,4\n10m,1h,4,8,4\n30m,10m,4,0,1\n"
    Path("t.csv").write_text(f"arrival,duration,cpu,gpu,replicas\n{rows}")

    pairs = json.loads(run(*BOTH, "--until=5h", "--json=-").stdout)["ranking"]["pairs"]

    assert all(default < packing for default, packing in (it["values"][0] for it in pairs[:3]))
    assert [pair["better"] for pair in pairs] == [None, None, None, "bin-packing"]
    assert [pair["verdict"] for pair in pairs] == ["unranked"] * 3 + ["firm"]


def verdict(figure, first, second):
    """Return the verdict and the obstacle for the results of two replays."""
    pair = Pair(figure, ("first", "second"), needed=1)
    pair.add({"first": first, "second": second})
    return pair.verdict, pair.obstacle


@pytest.mark.parametrize("rows", ["0,1h,1,2", "0,1h,64,2"], ids=["no waits", "a wait"])
def test_a_policy_that_starts_no_job_neither_wins_nor_ties_by_its_waits(tmp_path, rows):
    header = "arrival,duration,cpu,replicas\n"
    idle = replayed(tmp_path, f"{header}0,1h,65,2\n".encode(), nodes=[LARGE_NODE])
    busy = replayed(tmp_path, f"{header}{rows}\n".encode(), nodes=[LARGE_NODE])

    assert verdict("jobs.waiting_s.mean", idle, busy) == ("unranked", "first started fewer jobs")
    assert verdict("jobs.never_started", idle, busy) == ("firm", None)


def test_an_obstacle_that_not_every_replay_has_is_not_stated_of_all(tmp_path):
    idle, busy = (
        replayed(tmp_path, f"arrival,duration,cpu\n0,1h,{cores}\n".encode(), nodes=[LARGE_NODE])
        for cores in (65, 1)
    )
    pair = Pair("jobs.waiting_s.mean", ("first", "second"), needed=2)

    pair.add({"first": busy, "second": busy})
    pair.add({"first": idle, "second": busy})

    assert pair.obstacle == "first started fewer jobs in at least one replay"


def test_figures_that_neither_column_has_are_no_tie():
    Path("t.csv").write_text("arrival,duration,cpu\n0,1h,65\n")

    output = run(*BOTH).stdout

    assert "mean wait of a job: no ranking, because both started no jobs" in output
    assert "jobs never started: a tie" in output


def test_a_policy_does_not_win_by_overfilling_nodes():
    profile = {"plugins": {"multiPoint": {"disabled": [{"name": "NodeResourcesFit"}]}}}
    kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    Path("c.yaml").write_text(json.dumps({**kind, "profiles": [profile]}))

    output = run(*BOTH, "--policy=blind=c.yaml").stdout

    assert (
        "mean wait of a job: bin-packing is firmly better than default; no ranking of default "
        "against blind and bin-packing against blind, because blind has invalid results\n"
    ) in output


@pytest.mark.slow
def test_an_executable_that_splits_gangs_is_not_ranked_against_a_policy():
    Path("t.csv").write_text("arrival,duration,cpu,replicas,gang_size\n0,10,1,2,2\n")
    options = ("--trace=t.csv", "--nodes=1", "--policy=default", f"--scheduler=other={POLLING}")

    output = run(*options, "--json=r.json").stdout

    pairs = json.loads(Path("r.json").read_text())["ranking"]["pairs"]
    assert {(it["verdict"], it["better"], len(it["values"])) for it in pairs} == {
        ("unranked", None, 1)
    }
    assert output.count(": no ranking, because other scheduled gangs pod by pod") == 4


@pytest.mark.slow
def test_a_makespan_that_until_has_cut_short_is_not_ranked():
    Path("t.csv").write_text(f"{CLEAR}0,9h,1,0,1\n")

    assert "makespan: no ranking, because --until left pods" in run(*BOTH, "--until=5h").stdout
    assert "makespan: a tie" in run(*BOTH, "--until=10h").stdout


@pytest.mark.slow
def test_a_tie_in_the_mean_wait_points_to_the_classes_that_differ():
    assert "Despite a tie" not in run(*BOTH).stdout
    assert "Despite a tie" not in run(*BOTH[:3], "--policy=twin=default").stdout

    Path("t.csv").write_text(CLOSE)

    assert "in one column, which may be chance: 5 to 8 GPUs.\n" in run(*BOTH).stdout


def test_cpu_times_are_compared_in_one_remark_and_only_over_several_rounds():
    options = (*BOTH, "--policy=first-ties", "--shifts=0")

    assert "compared with default" not in run(*options).stdout
    lines = run(*options, "--rounds=2").stdout.splitlines()

    (line,) = [line for line in lines if "compared with default" in line]
    assert re.fullmatch("CPU time compared with default: bin-packing, .+; first-ties, .+", line)


def test_shifts_without_a_ranking_are_a_warning_or_refused():
    assert "--shifts has no effect" in run(*BOTH[:3], "--shifts=2").stderr
    assert run(*BOTH, "--shifts=2", "--inflate=gpu=90%").exit_code == 2


def test_a_shift_keeps_every_pod_and_every_gang_together_and_the_events_in_order():
    trace = generate("gang=choice(1,3)", 60, initial_nodes([NODE]), until_ns=20 * SECOND)

    events = list(shifted(trace, 3 * SECOND, seed=1).events())

    before, after = (
        {it.pod["metadata"]["name"]: it for it in some if isinstance(it, PodArrival)}
        for some in (trace.events(), events)
    )
    assert [*after] != [*before]
    assert all(0 <= after[name].at_ns - pod.at_ns < 3 * SECOND for name, pod in before.items())
    assert [it.at_ns for it in events] == sorted(min(it.at_ns, 20 * SECOND) for it in events)
    gangs = {(pod.job, pod.at_ns) for pod in after.values() if pod.job}
    assert len(gangs) == len(dict(gangs)) > 1


@pytest.mark.parametrize(
    ("rows", "seconds"), [("0,9h\n30,9h", 30), ("0,100\n30d,100", 10), ("0,9h\n0,9h", 0.001)]
)
def test_a_shift_is_small_beside_the_gaps_and_the_durations(rows, seconds):
    Path("t.csv").write_text("arrival,duration,cpu\n" + rows.replace("\n", ",1\n") + ",1\n")

    with load_trace([Path("t.csv")], nodes=[NODE]) as trace:
        assert shift_limit_ns(trace, 2) / SECOND == pytest.approx(seconds, rel=0.01)
