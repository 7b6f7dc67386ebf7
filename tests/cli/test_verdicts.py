"""No command says "held" about what it has not tested, in any of its formats."""

import json
import shlex
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from kactors.faults import At, FaultPlan, For, Pause, to_yaml
from kactors.search.dask_workers import SchedulerLost
from kactors.search.workers import JobResult
from tests.cli.test_run import FAILING, call
from tests.node.busybox import busybox_root
from tests.scenario.tiny import QUICK_LINES
from tests.search.test_junit import assert_fits_jenkins

LATE = QUICK_LINES.replace("At(2)", "At(90)")
MISSPELT = QUICK_LINES.replace("goals=(", 'goals=(Always("kept", NoPodsDeleted("wbe")),').replace(
    "import At,", "import Always, NoPodsDeleted, At,"
)
CONTAINERS = """
from kactors.images import Image
from kactors.scenario import *

SCENARIO = Scenario(
    name="containers", topology=Topology.of(1, 1, dns_replicas=0, detail="fast"),
    chaos_s=1, come_up_s=15, {}
)
"""
#: Waits for the greeting of a server that never speaks.
WAITING = """
import socket
socket.create_connection(("m1", 6443)).recv(1)
"""
PAGE = Path(__file__).parents[2] / "docs/guides/maelstrom"


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def file(source, name="s.py"):
    Path(name).write_text(source)
    return name


@pytest.mark.slow
@pytest.mark.reports("goal-unmatched")
def test_a_gap_is_directly_below_the_verdict_and_in_every_format():
    formats = ("--json", "r.json", "--junit", "r.xml", "--report", "r.html")

    done = call("run", file(MISSPELT), *formats)

    verdict, warning = done.stdout.splitlines()[:2]
    assert done.exit_code == 3
    assert verdict.startswith("tiny, seed 0: INCONCLUSIVE: there are gaps")
    assert warning.endswith("did you mean `web`? [goal-unmatched:tiny:kept]")
    text = warning.removeprefix("  gap: ").rpartition(" [")[0]
    assert json.loads(Path("r.json").read_text())["warnings"] == [text]
    junit = assert_fits_jenkins(Path("r.xml").read_text())
    assert junit.find(".//skipped").get("message") == f"gap: {text}"
    assert "Gap: the goal" in Path("r.html").read_text()


@pytest.mark.slow
def test_strict_makes_a_warning_inconclusive():
    done = call("run", file(QUICK_LINES), "--accept=fixed", "--strict", "--junit", "r.xml")

    assert done.exit_code == 3
    assert "strict" in ET.parse("r.xml").find(".//error").get("message")


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
@pytest.mark.parametrize("command", [["run"], ["hunt", "--seeds", "0:2"]])
def test_a_fault_after_the_end_of_the_run_is_inconclusive(command):
    done = call(*command, file(LATE), "--json", "-")

    result = json.loads(done.stdout)
    assert (done.exit_code, result["verdict"]) == (3, "inconclusive")
    assert result["inconclusive"] == (
        "none of the faults started: check their starts and targets. A planned fault "
        "needs a `start` before the end of the run, and a host or a pod that exists at "
        "that time; random faults need a longer run"
    )
    assert "it begins at 90 s, but the faults end at 8 s" in result["warnings"][0]


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here", "runs_not_cut_off")
def test_a_time_limit_says_how_many_runs_it_left_out():
    done = call("hunt", file(QUICK_LINES), "--seeds", "0:9", "--max-time", "0.001s")

    assert done.exit_code == 0
    assert done.stdout.splitlines()[1].endswith(
        "ended the search after 1 of 9 runs: "
        "raise --max-time (in pytest, --kactors-max-time), or ask for fewer runs [runs-left]"
    )


def test_a_hunt_that_loses_every_worker_is_inconclusive(monkeypatch):
    def all_die(function, series, *_):
        numbers = range(sum(size for _, size in series))
        yield from (JobResult(number, None, "was killed by SIGKILL") for number in numbers)

    monkeypatch.setattr("kactors.search.runner.run_series", all_die)

    done = call("raft", "hunt", "--runs", "5")

    assert done.exit_code == 3
    assert done.stdout.startswith(
        "INCONCLUSIVE: no run finished, because a process has died or failed (the "
        "warning runs-lost says how): run the command again; if the process was killed "
        "by SIGKILL, free some memory first\n"
    )


def test_a_hunt_that_loses_its_dask_scheduler_reports_the_runs_so_far(monkeypatch):
    def one_run(function, series, *_):
        arguments, _size = next(series)
        yield JobResult(0, next(function(*arguments)))
        raise SchedulerLost("the Dask scheduler has gone away")

    monkeypatch.setattr("kactors.search.runner.run_series", one_run)

    done = call("raft", "hunt", "--runs", "5", "--json", "-")

    assert (done.exit_code, json.loads(done.stdout)["schedules"]) == (3, 1)
    assert "the Dask scheduler has gone away" in done.stderr


@pytest.mark.slow
def test_the_command_in_junit_repeats_the_failure():
    call("run", file(FAILING, "my file.py"), "--junit", "r.xml")
    command = ET.parse("r.xml").find(".//failure").text.splitlines()[-1]

    assert call(*shlex.split(command)[1:]).exit_code == 1


@pytest.mark.slow
def test_perturb_counts_the_plans_that_its_budget_left_out(monkeypatch):
    now = [0.0]
    monkeypatch.setattr("kactors.search.limits.monotonic", lambda: now[0])
    after_plan = "kactors.operators.command._Progress.after_plan"
    monkeypatch.setattr(after_plan, lambda *_: now.__setitem__(0, 3601))
    options = ("--controller", "kubelet", "--max-time", "1h", "-j", "1", "--json", "-")
    scaled = QUICK_LINES.replace("chaos_s", "script=[Scale('web', replicas=3, at_s=1)], chaos_s")

    done = call("perturb", file(scaled.replace("import At,", "import Scale, At,")), *options)

    result = json.loads(done.stdout)
    assert (done.exit_code, result["runs"], result["complete"]) == (0, 1, False)
    warning = f"only 1 of {result['plans']} plans were run; raise --max-time or --runs"
    assert result["warnings"] == [warning]


@pytest.mark.slow
def test_perturb_of_a_program_that_hangs_is_inconclusive():
    program = f"python {file(WAITING, 'waiting.py')}"

    done = call("perturb", file(QUICK_LINES), "--program", program, "--fault", "crash", "-j", "1")

    assert done.exit_code == 3, done.output
    assert "INCONCLUSIVE: waiting wrote nothing" in done.stdout


def test_maelstrom_without_a_started_fault_is_inconclusive():
    plan = to_yaml(FaultPlan((Pause("n0", start=At(900), end=For(1)),)))
    options = ("--time-limit", "1", "--node-count", "1", "--fault-plan", file(plan, "late.yaml"))

    done = call("maelstrom", "-w", "unique-ids", "--bin", PAGE / "ids.py", *options, "-j", "1")

    assert done.exit_code == 3
    assert done.stdout.splitlines()[0] == (
        "INCONCLUSIVE: none of the faults started: check their starts and targets. A planned fault "
        "needs a `start` before the end of the run, and a host or a pod that exists at that time; "
        "random faults need a longer run"
    )


@pytest.fixture
def busybox(tmp_path):
    return busybox_root(tmp_path / "busybox")


@pytest.mark.slow
@pytest.mark.usefixtures("busybox")
@pytest.mark.parametrize(
    "others", [pytest.param((), marks=pytest.mark.reports("image-used")), ("db:1=busybox",)]
)
@pytest.mark.reports("image-unused")
def test_an_image_that_no_pod_used_is_named_beside_the_simulated_one(others):
    fields = f"""images={["localhost/web:1=busybox", *others]}, workload=[
        deployment("web", 1, image="web:1", container={{"command": ["false"]}}),
        deployment("db", 1, image="db:1", container={{"command": ["sleep", "999"]}}),
        autoscaler("db", 1, 2),
    ]"""

    done = call("run", file(CONTAINERS.format(fields)))

    assert done.exit_code == 3
    assert "`localhost/web:1` was given, but no pod used it; `web:1` was simulated" in done.stdout
    assert ("HorizontalPodAutoscaler default/db sees the CPU" in done.stdout) == bool(others)


@pytest.mark.slow
@pytest.mark.usefixtures("busybox")
def test_the_last_words_of_a_container_are_in_every_format_without_control_characters():
    fields = r"""images=[Image(names=["web"], root="busybox")], workload=[
        deployment("web", 1, image="web", container={
            "command": ["sh", "-c", r"printf 'FATAL: %s\033]0;title\007\n' $((6*7)); exit 3"],
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "readinessProbe": {"tcpSocket": {"port": 80}},
        })
    ]"""
    formats = ("--json", "r.json", "--report", "r.html", "--logs", "logs", "--why", "web")

    done = call("run", file(CONTAINERS.format(fields)), *formats)

    assert "\x1b" not in done.output
    (log,), (replay,) = Path("logs").glob("*.log"), Path("replays").glob("*.py")
    for text in (done.stdout, Path("r.html").read_text(), log.read_text(), replay.read_text()):
        assert r"FATAL: 42\x1b]0;title\x07" in text
    (tail,) = json.loads(Path("r.json").read_text())["violations"][0]["logs"]
    assert tail["lines"][-1]["text"] == "FATAL: 42\x1b]0;title\x07"
    assert call("replay", replay).exit_code == 1
