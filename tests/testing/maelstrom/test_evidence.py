"""Tests of the evidence that a program needs in order to pass."""

import sys
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.evidence.verdict import judge
from kactors.faults import At, Bounce, ClockJump, FaultPlan, For, Reboot
from kactors.faults.injector import Counts
from kactors.testing.maelstrom.run import MaelstromOutcome
from kactors.testing.maelstrom.settings import Settings
from tests.testing.maelstrom.test_workloads import CASES, finding

PERIOD = {"start": At(1), "end": For(1)}
PASSED = MaelstromOutcome(
    settings=Settings(workload="echo", command=(), folder=Path()),
    problems=(),
    facts={"requests": 1, "answered": 1},
    events=(),
    plan=FaultPlan(),
    virtual_s=1,
    real_time=False,
)


def test_one_answer_is_enough():
    assert judge(PASSED.coverage).verdict == "held"


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"facts": {"requests": 0, "answered": 0}}, "made no request"),
        ({"facts": {"requests": 1, "answered": 0}}, "no request was answered"),
        ({"undecided": 1}, "too hard"),
        (
            {"is_complete": False},
            (
                "no run has reached its end: fix the failure that ended the runs, even if it is "
                "accepted; to see it in full, run without its --accept"
            ),
        ),
    ],
)
def test_missing_evidence_is_no_pass(change, reason):
    assert reason in judge(attrs.evolve(PASSED, **change).coverage).reason


@pytest.fixture
def command(tmp_path, monkeypatch, jobs_here):
    """Return a function that runs the command, in which each test has the given outcome."""
    monkeypatch.chdir(tmp_path)

    def run(**changes):
        monkeypatch.setattr(
            "kactors.testing.maelstrom.run.run_test",
            lambda settings: attrs.evolve(PASSED, settings=settings, **changes),
        )
        return CliRunner().invoke(main, ["maelstrom", "--bin", sys.executable, "--no-shrink"])

    return run


@pytest.mark.parametrize(
    ("fault", "status", "kind"),
    [
        pytest.param(
            Reboot("n0", **PERIOD),
            0,
            "warning",
            marks=pytest.mark.reports("ran-in-real-time/timing"),
        ),
        pytest.param(
            Bounce("n0", **PERIOD), 3, "gap", marks=pytest.mark.reports("ran-in-real-time")
        ),
        (ClockJump("n0", 5, start=At(1)), 3, "gap"),
    ],
)
def test_a_run_in_real_time_passes_unless_its_faults_need_the_simulation(
    command, fault, status, kind
):
    result = command(real_time=True, plan=FaultPlan((fault,)), faults={fault.kind: Counts(1, 1, 1)})

    assert result.exit_code == status
    assert f"{kind}: the test ran in real time" in result.stdout


@pytest.mark.slow
@pytest.mark.reports(
    "wrong-echo",
    "duplicate-value",
    "wrong-sum",
    "no-final-read",
    "unsent-value",
    "lost-write",
    "unseen-write",
    "inconsistent-offsets",
    "nonmonotonic-send",
    "nonmonotonic-poll",
    "poll-skip",
)
def test_whatever_a_checker_objects_to_fails_the_command(command):
    problems = (one for workload, *lines, _ in CASES for one in finding(workload, *lines).problems)

    for problem in {problem.code: problem for problem in problems}.values():
        assert command(problems=(problem,)).exit_code == 1
