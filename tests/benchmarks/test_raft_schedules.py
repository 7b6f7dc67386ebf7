"""The benchmark of Raft schedules runs, and measures all its rows."""

import json

import pytest
from click.testing import CliRunner

from benchmarks.raft_schedules import VIRTUAL_S, main
from tests.seeds import usually


@pytest.mark.slow
def test_three_rows_are_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    """Both sorts of schedules against the budget, and the plain ones without checking."""
    monkeypatch.setattr("benchmarks.raft_schedules.VIRTUAL_S", usually(5, nightly=VIRTUAL_S))

    result = CliRunner().invoke(main, ["--quick", "--json"])

    assert result.exit_code == 0, result.output
    report = json.loads(result.output)
    assert report["benchmark"] == "raft_schedules"
    assert [(row["what"], row["baseline_name"], row["unit"]) for row in report["rows"]] == [
        ("plain, 5 faults", "budget", "schedules/s"),
        ("as the hunt draws them", "budget", "schedules/s"),
        ("plain, 5 faults", "without checking", "schedules/s"),
    ]
