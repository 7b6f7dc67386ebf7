"""``kactors bench scheduler`` shows who waits: by the size, the team and the priority of jobs."""

import csv
import json
import re
from pathlib import Path

import pytest

from kactors.bench.command.trace_figures import VARYING_REASONS, starving_classes
from kactors.bench.traces.results import job_classes
from kactors.bench.traces.results.comparing import Outcome
from tests.bench.traces.helpers import replayed
from tests.bench.traces.samples import SAMPLES, json_lines, philly_jobs
from tests.bench.traces.test_formats import NODES
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

#: The four small jobs fill the node for an hour. The gang then runs for half an hour.
TRACE = """team,arrival,duration,cpu,gpu,replicas,gang_size,priority
web,0,1h,1,2,4,,1
<b>,0,30m,1,4,2,2,0
web,0,100,2.5,0,1,,1
"""
OPTIONS = ("--trace=t.csv", "--nodes=1")


@pytest.fixture(autouse=True)
def _in_folder_with_trace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("t.csv").write_text(TRACE)


def classes(*options):
    (policy,) = json.loads(run(*OPTIONS, *options, "--json=-").stdout)["policies"]
    return {it["name"]: it for it in policy["jobs"]["classes"]}


def starving(*options):
    return [name for name, it in classes(*options).items() if it["starves"]]


def test_each_class_has_its_waits_completion_times_and_slowdown():
    figures = {
        name: (
            it["by"],
            it["arrived"],
            *(it[key]["mean"] for key in ("waiting_s", "completion_s", "bounded_slowdown")),
        )
        for name, it in classes().items()
    }

    assert figures == {
        "3 to 4 cores": ("size", 1, 0, 100, 1),
        "2 GPUs": ("size", 4, 0, 3600, 1),
        "5 to 8 GPUs": ("size", 1, 3600, 5400, 3),
        "team <b>": ("team", 1, 3600, 5400, 3),
        "team web": ("team", 5, 0, 2900, 1),
        "priority 1": ("priority", 5, 0, 2900, 1),
        "priority 0": ("priority", 1, 3600, 5400, 3),
    }


def test_the_table_the_csv_file_and_one_plot_show_the_classes():
    output = " ".join(run(*OPTIONS, "--csv=r.csv", "--report=r.html").stdout.split())

    assert (
        "mean wait by class 3 to 4 cores 0 s 2 GPUs 0 s 5 to 8 GPUs 1.00 h team <b> 1.00 h"
        in output
    )
    assert "10 times that of the others: 5 to 8 GPUs, team <b> and priority 0." in output
    assert "never started by class" not in output
    rows = csv.reader(Path("r.csv").read_text().splitlines())
    assert ["mean completion time by class", "team web", "s", "2900.0"] in rows
    page = Path("r.html").read_text()
    plot = page.partition("Who waits")[2].partition("</section>")[0].partition('class="chart"')[2]
    bars = re.findall(r'd="M([\d.]+) [\d.]+L([\d.]+) ', plot)
    assert [float(end) > float(start) for start, end in bars] == [0, 0, 1, 1, 0, 0, 1]
    assert "team &lt;b&gt;" in plot
    assert "team <b>" not in page


def test_a_class_that_never_starts_starves():
    assert starving("--until=50m") == ["5 to 8 GPUs", "team <b>", "priority 0"]
    assert "never started by class" in run(*OPTIONS, "--until=50m").stdout


def test_a_class_that_arrives_last_and_can_never_start_starves():
    Path("t.csv").write_text("team,arrival,duration,cpu\na,0,10,1\na,1,10,1\nb,20,10,100\n")

    assert starving() == ["65 to 128 cores", "team b"]
    assert "most of them would wait forever" in run(*OPTIONS).stdout


def test_a_job_that_was_preempted_for_good_is_not_said_to_have_never_started():
    Path("t.csv").write_text("arrival,duration,cpu,priority\n0,1h,64,0\n10,,64,1\n")

    assert classes()["priority 0"]["never_started"] == 0
    assert "as most of them would wait forever: priority 0." in run(*OPTIONS).stdout


def test_a_remark_says_so_if_a_starving_size_is_not_compared_with_all_other_jobs():
    rows = "arrival,duration,cpu,gpu,replicas\n0,1h,1,1,4\n1,1h,1,8,1\n"
    remark = "only the other sizes of the same resource"

    Path("t.csv").write_text(rows)
    assert remark not in run(*OPTIONS).stdout

    Path("t.csv").write_text(f"{rows}2,9h,60,0,4\n")
    assert remark in run(*OPTIONS).stdout


@pytest.mark.parametrize(
    ("last", "options"),
    [("b,20,10,64", ["--until=30s"]), ("b,20,10,100\nb,21,10,128\nb,22,10,1\nb,23,10,1", [])],
    ids=["cut off", "only half of them"],
)
def test_a_team_does_not_starve_just_because_some_of_its_jobs_still_wait(last, options):
    Path("t.csv").write_text(f"team,arrival,duration,cpu\na,0,60,1\n{last}\n")

    team = classes(*options)["team b"]

    assert team["never_started"]
    assert not team["starves"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "rows",
    ["0,100,1,1,8\n1,10,1,8,1", "0,1h,1,8,9\n0,1h,1,4,9\n0,1h,1,0,5", "0,1h,1,8,9"],
    ids=["a short wait", "all jobs with GPUs wait", "only one class"],
)
def test_waits_that_are_short_or_shared_are_no_starvation(rows):
    Path("t.csv").write_text(f"arrival,duration,cpu,gpu,replicas\n{rows}\n")

    assert starving() == []
    assert any(it["waiting_s"]["max"] for it in classes().values())


def test_a_higher_median_alone_is_no_starvation():
    rows = "a,0,1h,64,1\nb,1,1h,64,1\na,2,1h,64,1\na,9h,1,1,3\n"
    Path("t.csv").write_text(f"team,arrival,duration,cpu,replicas\n{rows}a,3,1,64,1\n")

    found = classes()

    assert (found["team a"]["waiting_s"]["p50"], found["team b"]["waiting_s"]["max"]) == (0, 3599)
    assert not found["team b"]["starves"]


def test_a_class_that_starves_does_not_hide_another():
    rows = "a,0,2h,8,8\nb,1,9h,64,1\nc,2,1h,64,3\n"
    Path("t.csv").write_text(f"team,arrival,duration,cpu,replicas\n{rows}")

    assert [name for name in starving() if "team" in name] == ["team b", "team c"]


def test_the_table_has_the_median_by_which_a_class_starves():
    rows = "a,0,2h,8,8\nb,1,9h,64,1\nc,2,1h,64,3\n"
    Path("t.csv").write_text(f"team,arrival,duration,cpu,replicas\n{rows}")

    output = " ".join(run(*OPTIONS).stdout.split())

    assert "median of team b 2.00 h median without team b 0 s" in output
    assert "their median wait is at least 10 times that of the others: team b." in output


def test_the_table_has_the_waits_by_which_jobs_that_never_started_starve():
    output = " ".join(run(*OPTIONS, "--until=50m").stdout.split())

    assert "mean of 5 to 8 GPUs 50.0 min mean without 5 to 8 GPUs 0 s" in output
    assert 'count under "jobs waited for" and "waits of starving classes"' in output


@pytest.mark.parametrize(
    ("rows", "notes"),
    [
        ("0,1h,1,2,4\n0,1h,1,8,1", ["starves; 1 of 1 never started"]),
        ("0,20m,1,4,7\n0,1m,1,0,3", ["starves; 1 of 7 never started"]),
        ("0,1h,1,2,4\n49m,1h,1,2,1\n0,1m,1,0,1", ["1 of 5 never started"]),
    ],
    ids=["none started", "some started", "no starvation"],
)
def test_the_plot_marks_starving_classes_and_jobs_that_never_started(rows, notes):
    Path("t.csv").write_text(f"arrival,duration,cpu,gpu,replicas\n{rows}\n")

    run(*OPTIONS, "--until=50m", "--report=r.html")

    assert re.findall(r'class="note[^>]*>([^<]*)', Path("r.html").read_text()) == notes


def test_columns_with_the_same_starving_classes_share_a_remark():
    output = run(*OPTIONS, "--policy=default", "--policy=bin-packing").stdout

    assert re.findall("Under (.*), these jobs starve", output) == ["default and bin-packing"]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.nightly)])
def test_a_class_that_starves_only_in_some_rounds_is_named_so(seed):
    # The large job needs node-0, and the small one goes to either node.
    Path("n.csv").write_text("node,cpu,gpu\nnode-0,8,8\nnode-1,8,1\n")
    Path("t.csv").write_text("arrival,duration,cpu,gpu\n0,1h,1,1\n1,1h,1,8\n")
    options = ("--trace=t.csv", "--trace=n.csv", f"--seed={seed}", "--rounds=8", "--report=r.html")

    assert "these jobs starve in some rounds: 5 to 8 GPUs." in run(*options).stdout
    assert ">starves in some rounds<" in Path("r.html").read_text()


def test_a_class_that_starves_in_every_round_does_so_even_if_the_reasons_differ():
    rounds = [
        {"name": "team a", "arrived": 1, "starves": True, "starvation": {"reasons": [reason]}}
        for reason in ("mean", "p50")
    ]
    outcome = Outcome("default", [{"jobs": {"classes": [it]}} for it in rounds])

    assert starving_classes(outcome) == {VARYING_REASONS: ["team a"]}


def test_teams_are_sorted_by_their_numbers():
    Path("t.csv").write_text("team,arrival,duration,cpu\n22,0,1,1\n4,0,1,1\n1,0,1,1\n")

    assert [name for name in classes() if "team" in name] == ["team 1", "team 4", "team 22"]


def test_jobs_without_gpus_in_a_trace_without_cores_are_named_by_both():
    Path("t.csv").write_text("arrival,duration,gpu\n0,1,1\n0,1,0\n")

    assert [*classes()][:2] == ["no cores or GPUs", "1 GPU"]


def test_the_output_stays_short_if_many_teams_starve():
    rows = "".join(f"t{number},1,1,1,1\n" for number in range(20))
    Path("t.csv").write_text(f"team,arrival,duration,cpu,replicas\nbig,0,1h,1,64\n{rows}")

    output = run(*OPTIONS).stdout

    assert len(starving()) == 20
    assert len({*re.findall(r"team t\d+", output)}) == 8
    assert " and 12 more." in output


def test_the_name_of_a_team_stays_in_its_line():
    Path("t.csv").write_text('team,arrival,duration,cpu\n"a\nb\x1b[2J",0,1,1\nc,0,1,1\n')

    assert "  team a b\\x1b[2J " in run(*OPTIONS).stdout


def test_control_characters_in_a_team_reach_no_file_and_shift_no_column():
    Path("t.csv").write_text("team,arrival,duration,cpu\na\x07\u202e,0,1h,64\nb,0,1h,64\n")

    output = run(*OPTIONS, "--csv=r.csv", "--report=r.html").stdout

    assert len({len(line) for line in output.splitlines() if line.startswith("  team ")}) == 1
    for file in ("r.csv", "r.html"):
        assert "team a\\x07\\u202e" in Path(file).read_text()


def test_tables_show_the_largest_teams_and_those_that_starve(monkeypatch):
    monkeypatch.setattr(job_classes, "_CLASSES_MAX", 11)
    rows = "".join(f"t{number:02},0,{3600 + number},1,{13 - number}\n" for number in range(10))
    late = "late,1,1,64,1\nx,2,1,64,1\ny,3,1,64,1\n"
    Path("t.csv").write_text(f"namespace,arrival,duration,cpu,replicas\n{rows}{late}")

    output = run("--trace=t.csv", "--nodes=2", "--node-size=cpu=64").stdout

    shown = dict.fromkeys(re.findall(r"^  ((?:any other )?team.*?)  ", output, re.MULTILINE))
    assert [*shown] == ["team late", *(f"team t0{number}" for number in range(8)), "any other team"]
    assert "Smaller teams or priorities are left out" in output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("contents", "team"),
    [
        (SAMPLES["swf"].files, "1"),
        (SAMPLES["helios"].files, "vcCd"),
        (SAMPLES["acme-seren"].files, "u1"),
        (SAMPLES["google-2011"].files, "dXNlcg=="),
        ([json_lines({**job, "vc": "ee9e8c"} for job in philly_jobs())], "ee9e8c"),
        (["JobID|User|Account|Submit|Elapsed|NCPUS\n1|ann|physics|0|01:00|1\n"], "physics"),
        (["JobID|User|Submit|Elapsed|NCPUS\n1|ann|0|01:00|1\n"], "ann"),
        ([SAMPLES["alibaba-2026"].files[0].replace("gpu_model", "organization")], "A10"),
    ],
    ids=["swf", "helios", "acme", "google", "philly", "account", "user", "alibaba"],
)
def test_the_team_comes_from_the_trace(tmp_path, contents, team):
    jobs = replayed(tmp_path, *map(str.encode, contents), nodes=NODES)["jobs"]

    teams = {it["name"]: it["arrived"] for it in jobs["classes"] if it["by"] == "team"}
    assert teams == {f"team {team}": jobs["arrived"]}
