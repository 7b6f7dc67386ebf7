"""Baselines of charts, operators, benchmarks and traces."""

import json

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.operators.results.acceptance import read_baseline as read_campaign
from kactors.resilience.diagnosis.baseline import Baseline
from tests.stored.files import each_stored

pytestmark = pytest.mark.usefixtures("project")


def kactors(arguments, *more):
    result = CliRunner().invoke(main, [*arguments.split(), *map(str, more)])
    assert result.exit_code == 0, result.output
    return result.output


@each_stored("chart.json")
def test_the_baseline_of_a_chart_has_its_findings_and_its_outages(file):
    document = json.loads(file.read_text())
    saved = document["workloads"][0]["events"]
    baseline = Baseline.parse(file.read_bytes(), file.name)
    causes = [cause for _, cause, _ in baseline.findings]
    assert causes == [finding["cause"] for finding in document["findings"]]
    assert "too-few-replicas" in causes
    outages = {event: cell[0] for (_, event), cell in baseline.cells.items()}
    assert outages == {
        "drain": saved["drain"]["outage_s"],
        "drain-all": saved["upgrade"]["outage_s"],
    }


@pytest.mark.slow
@each_stored("chart.json")
def test_an_unchanged_chart_passes_against_its_baseline(file):
    kactors("run web.yaml --event drain --no-fixes --baseline", file)


@each_stored("operator.json")
def test_the_baseline_of_an_operator_has_its_finding(file):
    [[sighting]] = read_campaign(file).failures
    assert (sighting.workload, sighting.pattern) == ("orders-create", "crash")
    assert sighting.damage.endswith("configmaps named orders*")


@each_stored("bench.json")
def test_a_benchmark_is_compared_with_its_baseline(file):
    output = kactors("bench scheduler --nodes 5 --pods 20 --baseline", file)
    assert "SchedulingBasic/5Nodes_20Pods, compared with earlier: " in output


@each_stored("trace.json")
def test_a_trace_is_compared_with_its_baseline(file):
    arguments = "bench scheduler --trace jobs.csv --nodes 1 --node-size cpu=8,memory=8Gi"
    output = " ".join(kactors(f"{arguments} --baseline", file).split())
    assert "mean waiting time: 19.3 before, 19.3 now (the same)" in output
    assert "makespan: 90.0 before, 90.0 now (the same)" in output
