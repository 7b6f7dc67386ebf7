"""The benchmark of simulators runs, and says what it has left out."""

import json

import pytest
from click.testing import CliRunner

from benchmarks import simulator_runs, simulators

pytestmark = pytest.mark.slow


def test_kactors_is_measured_alone_if_no_other_simulator_is_installed(monkeypatch):
    installed = {"kactors": True, "aiohttp": True}
    monkeypatch.setattr(simulators, "find_spec", installed.get)

    result = CliRunner().invoke(simulators.main, ["--quick", "--json"], catch_exceptions=False)

    rows = json.loads(result.stdout)["rows"]
    labels = [program.label for program in simulator_runs.PROGRAMS.values()]
    assert [row["what"] for row in rows] == ["the import and a first run", *labels]
    assert all(row["ours"] > 0 and row["ratio"] is None for row in rows)
    assert "detangle is not installed" in result.stderr
