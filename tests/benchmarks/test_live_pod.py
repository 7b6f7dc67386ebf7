"""The account of a pod's CPU time in a live control plane."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

import kactors
from benchmarks import live_pod, work_sampler


def test_all_files_that_the_sampler_names_exist():
    package = Path(kactors.__file__).parent

    for beginnings in work_sampler._WORK.values():
        for beginning in beginnings:
            assert any(package.glob(f"{beginning}*")), beginning


@pytest.mark.live
@pytest.mark.slow
def test_most_of_the_cost_of_a_pod_is_charged_to_kinds_of_work(monkeypatch):
    monkeypatch.setattr("kactors.bench.run.missed_thresholds", lambda *_: ["a slow machine"])

    result = CliRunner().invoke(live_pod.main, ["--quick", "--json"])

    assert result.exit_code == 0, result.output
    costs = {row["what"]: row["ours"] for row in json.loads(result.output)["rows"]}
    whole = costs.pop("all")
    assert whole == pytest.approx(sum(costs.values()))
    assert costs["HTTP and TLS"] > 0
    assert costs["the event loop"] < whole / 2
