"""The exit statuses of small nodes under `kactors maelstrom`."""

import json
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.faults import At, FaultPlan, For, Kill, Loss, to_yaml
from kactors.runtime import sleep
from kactors.testing.maelstrom.clients import Clients
from kactors.testing.maelstrom.process import why_no_tracer
from tests.testing.maelstrom.test_verdicts import KILL, NODE

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler"),
    pytest.mark.usefixtures("jobs_here"),
]

GOSSIPS = """
if kind == 'echo' and name == 'n0': send('n1', {'type': 'news'})
if kind == 'news': answer = None
"""
GREETS = GOSSIPS.replace("'echo'", "'init'")


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def invoke(options, code=""):
    words = ["maelstrom", "--bin", sys.executable, "--time-limit", "3", "--rate", "20"]
    words += ["--no-shrink", "--json", "-", *options.split()]
    return CliRunner().invoke(main, [*words, "--", "-S", "-c", NODE, code])


def verdict_of(options, code=""):
    """Return the exit status, and the ids of the notices that are not accepted."""
    result = invoke(options, code)
    notices = json.loads(result.stdout)["notices"]
    return result.exit_code, [notice["id"] for notice in notices if not notice["accepted"]]


@pytest.mark.reports("node-not-ready", "operation-never-succeeded", "availability-too-low")
def test_a_node_that_does_not_serve_fails():
    options = "-w g-counter --node-count 1 --availability total --keep-going"

    assert verdict_of(options, "answer = None") == (1, ["node-not-ready:init"])
    status, ids = verdict_of(options, "if kind == 'add': answer = error(11)")
    assert (status, ids[0], ids[-1]) == (1, "operation-never-succeeded:add", "availability-too-low")


@pytest.mark.reports("clients-stalled")
def test_clients_that_get_nowhere_fail(monkeypatch):
    monkeypatch.setattr(Clients, "_run", lambda _: sleep(1000))

    assert verdict_of("-w echo --node-count 1") == (1, ["clients-stalled"])


@pytest.mark.parametrize(
    ("mishap", "options", "status"),
    [
        pytest.param("answer = error(11)", "", 3, marks=pytest.mark.reports("node-not-checked")),
        pytest.param(
            "sys.exit(1)",
            "--accept member-exited",
            0,
            marks=pytest.mark.reports("node-not-checked/excused"),
        ),
    ],
)
def test_a_node_without_a_final_read_is_a_gap_unless_it_may_be_down(mishap, options, status):
    code = f"if name == 'n1' and kind == 'read': {mishap}"

    verdict = verdict_of(f"-w g-counter --node-count 2 --concurrency 1 {options}", code)

    assert verdict == (status, ["node-not-checked"])


@pytest.mark.parametrize(
    ("code", "verdict"), [(GREETS, (3, ["fault-without-effect:Partition"])), (GOSSIPS, (0, []))]
)
def test_each_named_fault_needs_an_effect(code, verdict):
    assert verdict_of("-w echo --node-count 2 --fault partition,pause --runs 1", code) == verdict


def test_further_runs_follow_by_default_if_the_first_misses_a_named_fault():
    early = GOSSIPS.replace("name == 'n0'", "name == 'n0' and count < 7")
    options = "-w echo --node-count 2 --fault partition --seed 1"  # which begins after a second

    assert verdict_of(f"{options} --runs 1", early)[0] == 3
    assert verdict_of(options, early) == (0, [])


@pytest.mark.reports("fault-without-effect/unused")
def test_nodes_that_never_talk_pass_a_partition():
    verdict = verdict_of("-w echo --node-count 2 --fault partition")

    assert verdict == (0, ["fault-without-effect:Partition"])


def test_a_fault_without_a_request_is_a_gap_even_if_the_nodes_never_talk():
    loss = Loss("n0", "n1", 1.0, start=At(0), end=For(0.001))
    Path("plan.yaml").write_text(to_yaml(FaultPlan((KILL, loss))))

    verdict = verdict_of("-w echo --node-count 2 --fault-plan plan.yaml")

    assert verdict == (3, ["fault-without-effect:Loss"])


@pytest.mark.parametrize(
    ("faults", "verdict"),
    [
        ([Kill("n1", start=At(100), end=For(1))], (3, ["fault-without-effect:Kill"])),
        ([Loss("n1", "n2", 1.0, start=At(0), end=For(3))], (3, ["fault-without-effect:Loss"])),
        ([Loss("n1", other, 1.0, start=At(0), end=For(3)) for other in ("n0", "n2")], (0, [])),
    ],
)
def test_each_fault_of_a_plan_needs_an_effect_on_one_of_its_links(faults, verdict):
    Path("plan.yaml").write_text(to_yaml(FaultPlan((KILL, *faults))))

    assert verdict_of("-w echo --node-count 3 --fault-plan plan.yaml", GOSSIPS) == verdict


def test_the_replay_of_a_fixed_failure_passes_although_a_drawn_fault_has_no_effect():
    wrong = "import os\nif kind == 'echo' and 'FIXED' not in os.environ: answer['echo'] = 'x'"
    file = json.loads(
        invoke("-w echo --node-count 2 --fault partition,pause", GREETS + wrong).stdout
    )["file"]

    assert CliRunner().invoke(main, ["replay", file]).exit_code == 1
    assert CliRunner().invoke(main, ["replay", file], env={"FIXED": "1"}).exit_code == 0


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ("--node-count 2 --fault reboot,bridge", "bridge needs 3 nodes, and the cluster has 2"),
        ("--node-count 1 --nemesis packet", "packet needs 2 nodes"),
        ("--nemesis kill --fault-plan plan.yaml", "both choose the faults"),
    ],
)
def test_a_named_fault_that_would_be_left_out_is_a_usage_error(options, problem):
    Path("plan.yaml").write_text(to_yaml(FaultPlan((KILL,))))

    result = invoke(options)

    assert (result.exit_code, problem in result.stderr) == (2, True)
