"""``kactors hunt``: many seeds in processes of their own."""

import json
import re
import subprocess
import sys
from functools import partial
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from click.testing import CliRunner, Result

from kactors.cli.main import main
from kactors.scenario.campaigns.shrink_file import shrink_file
from tests.cli.test_mutants import INTERRUPTIBLE
from tests.cli.test_run import FAILING
from tests.scenario.tiny import QUICK_LINES
from tests.seeds import usually

#: Kills the process that runs seed 1, the first time.
DEADLY = """
import os, signal
from pathlib import Path
from xml.etree import ElementTree as ET

FLAG = Path(__file__).with_suffix(".flag")
"""
KILL = """
from kactors.scenario import Predicate

class Kill(Predicate):
    def missing(self, view):
        if view.cluster.world.seed == 1 and not FLAG.exists():
            FLAG.touch()
            os.kill(os.getpid(), signal.SIGKILL)
        return ""
"""


def call(*arguments: object) -> Result:
    """Call the command."""
    return CliRunner().invoke(
        main, [str(argument) for argument in arguments], catch_exceptions=False
    )


@pytest.mark.slow
def test_a_hunt_finds_failures_once_each(tmp_path: Path) -> None:
    (tmp_path / "tiny.py").write_text(QUICK_LINES)
    brief = FAILING.replace("For(3)", "For(1)")  # which leaves the shrinking fewer steps
    (tmp_path / "failing.py").write_text(brief.replace('"tiny"', '"failing"'))
    out = tmp_path / "out.json"
    done = call("hunt", tmp_path, "--seeds", "0:2", "--jobs", 2, "--shrink",
                "--replays", tmp_path / "replays", "--json", out,
                "--report", tmp_path / "out.html")  # fmt: skip
    assert done.exit_code == 1
    assert "2 of 4 runs held" in (tmp_path / "out.html").read_text(encoding="utf-8")
    assert done.output.count("violated by failing, seed ") == 1  # as soon as it is known
    assert done.output.count("  saved: ") == 1
    found = json.loads(out.read_text())
    assert (found["runs"], found["held"], found["violated"]) == (4, 2, 2)
    (failure,) = found["failures"]
    assert (failure["scenario"], failure["seed"], failure["runs"]) == ("failing", 0, 2)
    assert failure["signature"] == "goal: all run"
    assert failure["shrunk_faults"] == 1
    assert found["faults"]["Bounce"] == {"armed": 4, "fired": 4, "felt": 4}
    missed = found["probes_never_hit"]
    assert f"probes never hit: {len(missed)}\n  {missed[0]}\n" in done.output
    assert found["complete"]
    file = Path(failure["file"])
    assert sorted(file.parent.glob("[!.]*")) == [file.with_suffix(".html"), file]
    assert "all run: 0 of 2" in file.with_suffix(".html").read_text(encoding="utf-8")
    assert call("replay", file).exit_code == 1


@pytest.mark.slow
def test_a_worker_that_is_killed_costs_a_repetition(tmp_path: Path) -> None:
    text = QUICK_LINES.replace("\nSCENARIO", DEADLY + KILL + "\nSCENARIO").replace(
        'Ready("web")', "Kill()"
    )
    (tmp_path / "deadly.py").write_text(text)
    done = call("hunt", tmp_path, "--seeds", "0:3", "--jobs", 1, "--json", "-")
    assert done.exit_code == 0, done.output
    assert "seed 1, was killed by SIGKILL, and is run once more" in done.stderr
    assert json.loads(done.stdout)["runs"] == 3


#: The second worker presses Ctrl-C for the user.
IMPATIENT = """
import multiprocessing, os, pathlib, signal
parent = multiprocessing.parent_process()
if parent is not None:
    runs = pathlib.Path({runs!r})
    (runs / str(os.getpid())).touch()
    if len(list(runs.iterdir())) == 2:
        os.kill(parent.pid, signal.SIGINT)
"""


# The next test sends SIGINT.
@pytest.mark.slow
@pytest.mark.parametrize("signal", usually(["SIGTERM"], nightly=["SIGINT", "SIGTERM"]))
def test_an_interrupt_leaves_what_is_known(tmp_path: Path, signal: str) -> None:
    """Ctrl-C or SIGTERM ends the hunt with 1 and a partial result."""
    runs = tmp_path / "runs"
    runs.mkdir()
    (tmp_path / "tiny.py").write_text(
        QUICK_LINES + IMPATIENT.format(runs=str(runs)).replace("SIGINT", signal)
    )
    out = tmp_path / "out.json"
    done = subprocess.run(
        [sys.executable, "-c", INTERRUPTIBLE, "hunt", str(tmp_path / "tiny.py"), "--runs",
         "100000", "--jobs", "1", "--json", str(out)],
        check=False, capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 3, done.stderr
    assert "Interrupted: the result below" in done.stderr
    found = json.loads(out.read_text())
    assert not found["complete"]
    assert found["runs"] >= 1
    assert found["violated"] == 0


@pytest.mark.slow
def test_an_interrupt_loses_no_failure(tmp_path: Path) -> None:
    """A failure is on the disk before the hunt ends, and in its result."""
    runs = tmp_path / "runs"
    runs.mkdir()
    (tmp_path / "failing.py").write_text(FAILING + IMPATIENT.format(runs=str(runs)))
    done = subprocess.run(
        [sys.executable, "-c", INTERRUPTIBLE, "hunt", str(tmp_path / "failing.py"), "--runs",
         "100000", "--jobs", "1", "--shrink", "--replays", str(tmp_path / "replays")],
        check=False, capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 1, done.stderr
    assert "saved: " in done.stderr.partition("Interrupted: ")[0]
    (replay,) = (tmp_path / "replays").glob("*.py")
    assert f"kactors replay {replay}" in done.stdout


@pytest.mark.parametrize("seeds", ["3:3", "5:1", "a:b", "", "4"])
def test_seeds_are_a_range(tmp_path: Path, seeds: str) -> None:
    done = call("hunt", tmp_path, "--seeds", seeds)
    assert done.exit_code == 2
    assert "is not a range A:B with A below B" in " ".join(done.output.split())


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_a_hunt_counts_runs_and_starts_of_clusters(tmp_path: Path) -> None:
    """A number of runs is spread over starts; a range shares one. Runs can go on when violated."""
    (tmp_path / "failing.py").write_text(FAILING)
    common = ("hunt", tmp_path / "failing.py", "--jobs", 1, "--replays", tmp_path / "replays")

    spread = call(*common, "--runs", 2, "--keep-going", "--json", tmp_path / "out.json")
    found = json.loads((tmp_path / "out.json").read_text())
    alike = call(*common, "--seeds", "0:2")

    assert "2 runs: 0 held, 2 violated\n2 of 2 cluster boots led to a violation" in spread.stdout
    assert (found["runs"], found["starts"], found["starts_held"]) == (2, 2, 0)
    assert found["failures"][0]["starts"] == 2
    assert found["scenarios"]["tiny"]["virtual_s"] > json_virtual_s(alike)
    assert "1 of 1 cluster boot led to a violation" in alike.stdout
    assert "seed 0, 2 runs from 1 cluster boot: goal: all run" in alike.stdout


def json_virtual_s(done: Result) -> float:
    """Return how long the runs of a hunt were, from its last line."""
    return float(done.stdout.splitlines()[-1].partition(" virtual s")[0])


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_a_directory_that_cannot_be_written_costs_the_files_alone(
    tmp_path: Path, monkeypatch
) -> None:
    """The result is on the terminal, with a command that repeats the run."""
    briefly = partial(shrink_file, runs_max=2)
    monkeypatch.setattr("kactors.cli.chaos.shrink.shrink_file", briefly)
    (tmp_path / "failing.py").write_text(FAILING)
    (tmp_path / "file").write_text("")
    nowhere = tmp_path / "file" / "x"

    done = call("hunt", tmp_path / "failing.py", "--runs", 1, "--jobs", 1, "--replays", nowhere,
                "--resume", nowhere, "--report", nowhere, "--junit", nowhere, "--json", nowhere,
                "--shrink")  # fmt: skip

    assert done.exit_code == 1
    assert "1 run: 0 held, 1 violated" in done.stdout
    token = re.search(r"kactors replay (kactors-1:\S+)", done.stdout)
    assert token is not None
    assert token[1] in done.stderr  # that of the run which was found, and not of the smaller one
    assert f"Error: cannot write '{nowhere}': " in done.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_a_scenario_that_cannot_be_shrunk_keeps_the_results_of_its_hunt(tmp_path: Path) -> None:
    local = """
from kactors.scenario import Clients
def make():
    def shopper(history):
        pass
    return shopper
"""
    text = FAILING.replace("chaos_s=", "clients=(Clients(make()),), chaos_s=")
    (tmp_path / "failing.py").write_text(local + text)

    done = call("hunt", tmp_path / "failing.py", "--runs", 1, "--jobs", 1, "--replays",
                tmp_path / "replays", "--shrink")  # fmt: skip

    assert done.exit_code == 1
    assert "1 run: 0 held, 1 violated" in done.stdout
    assert "not all failures were shrunk" in done.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here", "runs_not_cut_off")
def test_shrinking_does_not_begin_after_the_time_limit(tmp_path: Path) -> None:
    (tmp_path / "failing.py").write_text(FAILING)

    done = call("hunt", tmp_path / "failing.py", "--jobs", 1, "--replays", tmp_path / "replays",
                "--max-time", "0.001s", "--shrink")  # fmt: skip

    assert "1 run: 0 held, 1 violated" in done.stdout
    assert "The time limit ended the shrinking" in done.stderr


@pytest.mark.slow
def test_shrinking_ends_at_its_time_with_the_smallest_run_so_far(tmp_path: Path) -> None:
    (tmp_path / "failing.py").write_text(FAILING)

    smallest = shrink_file(str(tmp_path / "failing.py"), until=0)

    assert smallest is not None
    assert not smallest.complete


def test_broken_files_are_found_before_the_hunt(tmp_path: Path) -> None:
    (tmp_path / "a.py").write_text(QUICK_LINES)
    (tmp_path / "b.py").write_text("SCENARIO = 3\n")
    done = call("hunt", tmp_path)
    assert done.exit_code == 2
    assert "b.py: SCENARIO is not a Scenario" in done.output


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_a_hunt_goes_on_where_an_earlier_one_ended(tmp_path: Path) -> None:
    """Finished runs are not repeated, but for those of a scenario that has changed."""
    file, notes = tmp_path / "tiny.py", tmp_path / "runs.jsonl"
    file.write_text(QUICK_LINES)
    common = ("--jobs", 1, "--replays", tmp_path / "replays", "--resume", notes)
    call("hunt", file, "--seeds", "0:2", *common)

    with notes.open("a", encoding="utf-8") as half_a_line:
        half_a_line.write('{"of": "')
    again = call("hunt", file, "--seeds", "0:2", *common)

    assert again.exit_code == 0
    assert "2 runs: 2 held" in again.output
    assert len(notes.read_text(encoding="utf-8").splitlines()) == 3
    file.write_text(QUICK_LINES + "\n# another text\n")
    assert call("hunt", file, "--seeds", "0:1", *common).exit_code == 0
    assert len(notes.read_text(encoding="utf-8").splitlines()) == 4


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here", "runs_not_cut_off")
def test_a_time_limit_ends_a_hunt(tmp_path: Path) -> None:
    (tmp_path / "tiny.py").write_text(QUICK_LINES)

    done = call("hunt", tmp_path / "tiny.py", "--max-time", "1 moment", "--jobs", 1, "--json", "-")

    assert done.exit_code == 2
    assert "write 90s, 10m or 1h30m" in done.output
    done = call("hunt", tmp_path / "tiny.py", "--max-time", "0.1s", "--jobs", 1)
    assert done.exit_code == 0
    assert "1 run: 1 held" in done.output


@pytest.mark.usefixtures("jobs_here")
def test_continuous_integration_can_read_the_runs(tmp_path: Path) -> None:
    (tmp_path / "failing.py").write_text(FAILING)
    out = tmp_path / "junit.xml"

    call("hunt", tmp_path / "failing.py", "--seeds", "0:2", "--jobs", 1, "--junit", out,
         "--replays", tmp_path)  # fmt: skip

    suite = ET.parse(out).getroot()[0]
    assert (suite.get("tests"), suite.get("failures")) == ("2", "2")
    assert [case.get("name") for case in suite] == ["seed 0", "seed 1"]
    assert "kactors replay" in str(suite[0][0].text)


@pytest.mark.slow
def test_files_whose_scenarios_share_a_name_are_told_apart(tmp_path: Path) -> None:
    failing, passing, out = tmp_path / "a.py", tmp_path / "b.py", tmp_path / "out.json"
    failing.write_text(FAILING)
    passing.write_text(QUICK_LINES)

    call("hunt", failing, passing, failing, "--seeds", "0:1", "--jobs", 1,
         "--replays", tmp_path / "replays", "--json", out)  # fmt: skip

    found = json.loads(out.read_text())
    held = {name: (row["held"], row["runs"]) for name, row in found["scenarios"].items()}
    assert held == {f"tiny ({failing})": (0, 1), f"tiny ({passing})": (1, 1)}
    assert str(failing) in found["failures"][0]["commands"]["0"]


#: Nothing creates the pod again, which only the comparison of the ends notices.
BARE_POD = """
from kactors.scenario import At, DeletePods, FaultPlan, Scenario, Topology

POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "bare", "labels": {"app": "bare"}},
    "spec": {"containers": [{"name": "c", "image": "c:1"}]},
}
SCENARIO = Scenario(
    name="bare",
    topology=Topology.of(1, 1, dns_replicas=0, detail="fast"),
    workload=(POD,),
    faults=FaultPlan((DeletePods("default/app=bare", start=At(1)),)),
    chaos_s=2,
    converge_s=30,
)
"""


@pytest.mark.slow
def test_the_token_of_an_end_that_differs_repeats_the_comparison(tmp_path: Path) -> None:
    path, out = tmp_path / "bare.py", tmp_path / "out.json"
    path.write_text(BARE_POD)
    call("hunt", path, "--reference", "--seeds", "0:1", "--jobs", 1,
         "--replays", tmp_path / "replays", "--json", out)  # fmt: skip
    (failure,) = json.loads(out.read_text())["failures"]
    assert failure["signature"].startswith("end state: ")

    assert call("replay", failure["replay"], "--scenarios", path).exit_code == 1
