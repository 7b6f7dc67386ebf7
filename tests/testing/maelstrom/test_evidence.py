"""Tests of the evidence that a program needs in order to pass."""

import sys
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.evidence.verdict import judge
from kactors.faults import FaultPlan
from kactors.testing.maelstrom.run import MaelstromOutcome
from kactors.testing.maelstrom.settings import Settings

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


@pytest.mark.parametrize(
    ("nemesis", "ids"),
    [
        (("bridge",), ["fault-impossible:bridge"]),
        (("bridge", "kill"), ["fault-impossible:bridge", "fault-never-started:nemesis"]),
    ],
)
def test_more_time_is_advised_only_if_a_fault_has_enough_nodes(nemesis, ids):
    settings = attrs.evolve(PASSED.settings, node_count=2, nemesis=nemesis)

    warnings = attrs.evolve(PASSED, settings=settings).coverage.warnings

    assert [warning.id for warning in warnings] == ids
    assert "needs 3 nodes and the cluster has 2" in warnings[0]


@pytest.mark.reports("ran-in-real-time")
@pytest.mark.usefixtures("jobs_here")
def test_a_run_in_real_time_passes_with_a_warning(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(
        "kactors.testing.maelstrom.run.run_test",
        lambda settings: attrs.evolve(PASSED, settings=settings, real_time=True),
    )

    result = CliRunner().invoke(main, ["maelstrom", "--bin", sys.executable])

    assert result.exit_code == 0
    assert "[ran-in-real-time]" in result.stdout
