"""``kactors bench scheduler`` calls a difference firm only if it survives shifted arrivals."""

import json
from pathlib import Path

import pytest

from kactors.bench.traces.events import SECOND, PodArrival, initial_nodes
from kactors.bench.traces.generator import generate
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.results.ranking import Pair
from kactors.bench.traces.shifting import shift_limit_ns, shifted
from kactors.bench.traces.simulation.replay import Replay
from tests.bench.traces.helpers import NODE
from tests.bench.traces.test_columns import columns
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

#: Spread over four nodes, the small jobs always block the large one.
CLEAR = "arrival,duration,cpu,gpu,replicas\n0,2h,4,1,4\n10m,1h,4,8,1\n"
#: The same happens here, but only because the large job comes a millisecond after the others.
CLOSE = "arrival,duration,cpu,gpu,replicas\n0,2h,4,1,4\n1ms,1h,4,8,1\n5h,1h,4,1,1\n"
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
@pytest.mark.parametrize("trace", [CLEAR, CLOSE], ids=["clear", "close"])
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


def test_a_policy_that_starts_no_job_does_not_win_by_its_waits():
    pair = Pair("jobs.waiting_s.mean", ("idle", "busy"), needed=1)

    pair.add(
        {
            "idle": {"jobs.waiting_s.mean": 0.0, "jobs.waiting_s.count": 0},
            "busy": {"jobs.waiting_s.mean": 5.0, "jobs.waiting_s.count": 1},
        }
    )

    assert pair.verdict == "tie"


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
