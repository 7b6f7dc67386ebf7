"""The live comparison of executables, with made-up measurements: order, verdicts and layout."""

import json
import re
from itertools import count
from pathlib import Path

import pytest

from kactors.bench.results.histogram import Histogram
from kactors.bench.results.record import ALGORITHM_LATENCY, SchedulerUsage
from kactors.bench.results.throughput import Throughput
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

#: The CPU seconds of each executable for 100 pods, which take ten seconds.
COSTS = {"old": 1.0, "same": 1.0, "slow": 1.2, "busy": 9.0}


@pytest.fixture
def order(monkeypatch, tmp_path):
    """Replace the measurement by one on a machine that gets slower; return the order of runs."""
    names, clock = [], count()

    def measure(record, *_, settings, **__):
        names.append(name := settings.target.scheduler.name)
        own = COSTS[name] * 1.02 ** next(clock)
        record.throughput, choosing = Throughput(0), Histogram()
        for pod in range(1, 101):
            record.throughput.scheduled(pod * 100_000_000)
            record.waits.observe(5.49)
            choosing.observe(own / 200)
        record.scheduler = SchedulerUsage(own, 50 << 20, {ALGORITHM_LATENCY: choosing})
        record.cpu_seconds, record.meter_cpu_seconds = own + 8.5, 1.0
        record.seconds_with_events, record.complete = 10.0, True
        return []

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("kactors.bench.command.workloads.run_workload", measure)
    return names


def compare(names, *options):
    """Return the result of the command, with its text as one line."""
    result = run(*(f"--scheduler={name}=true" for name in names), "--rounds=4", *options)
    return result, " ".join(result.output.split())


def items(metric):
    found = json.loads(Path("r.json").read_text())["dataItems"]
    return {
        item["labels"]["scheduler"]: item["data"]
        for item in found
        if item["labels"]["Metric"] == metric
    }


def test_alternating_rounds_tell_a_dearer_executable_from_a_machine_that_slows_down(order):
    _, text = compare(["old", "slow", "same"], "--json=r.json", "--report=r.html")

    assert order == ["old", "slow", "same", "same", "slow", "old"] * 2
    assert "slow compared with old: own CPU time per pod: 1.20 times as much (95%" in text
    assert "same compared with old: own CPU time per pod: no difference beyond noise" in text
    ratios = items("SchedulerCPUTimePerPodRatio")
    assert ratios["slow"]["Low"] < 1.2 < ratios["slow"]["High"]
    assert (ratios["slow"]["Significant"], ratios["same"]["Significant"]) == (1, 0)
    assert "1.20 times as much" in Path("r.html").read_text()


def test_one_round_gives_no_verdict_but_the_number_of_rounds_to_use(order):
    _, text = compare(["old", "slow"], "--rounds=1")

    assert "this may be noise" in text
    assert "use --rounds 6" in text


@pytest.mark.parametrize(("name", "part"), [("old", "ControlPlane"), ("busy", "Scheduler")])
def test_the_control_plane_is_named_if_it_was_the_bottleneck(order, name, part):
    _, text = compare([name], "--json=r.json")

    assert items("Bottleneck") == {name: {part: 4}}
    assert ("The control plane was the bottleneck in 4 of 4 runs" in text) == (name == "old")


def test_every_figure_has_its_spread_and_the_text_fits_into_80_columns(order):
    result, _ = compare(COSTS, "--json=r.json")

    assert max(map(len, result.stdout.splitlines())) <= 80
    assert "SchedulingBasic/500Nodes_1000Pods" in result.stdout
    assert re.search(r"choosing a node, mean +\d\.\d\d ± 0\.\d\d ms", result.stdout)
    assert items("CPUTime")["old"]["SchedulerStdDev"] > 0


def test_the_page_has_plain_numbers_and_a_legend_only_for_what_it_draws(order):
    compare(["old"], "--report=r.html")

    chart, _, legend = Path("r.html").read_text().partition('class="legend"')
    assert not re.search(r"\de[+-]\d+ ", chart.partition("</style>")[2])
    assert re.findall(r'<i class="(\w+)"', legend) == ["p50", "p99"]


@pytest.mark.parametrize(("options", "status"), [((), 0), (("--fail-on-regression",), 3)])
def test_a_check_against_a_baseline_without_cpu_times_is_a_gap(order, options, status):
    compare(["same"], "--json=r.json")
    file = Path("r.json")
    file.write_text(file.read_text().replace("SchedulerCPUTimePerPod", "Unknown"))

    result, text = compare(["same"], "--baseline=r.json", *options)

    assert result.exit_code == status
    assert "the baseline lacks the scheduler's own CPU time" in text


def test_more_cpu_time_than_in_the_baseline_is_a_regression_at_the_same_rate(order, monkeypatch):
    compare(["old", "same"], "--json=r.json")
    monkeypatch.setitem(COSTS, "same", 2.0)

    result, text = compare(["same"], "--baseline=r.json", "--fail-on-regression")

    assert result.exit_code == 1
    assert re.search(r"regression: \S+ with same: own CPU time per pod", text)


def test_a_baseline_of_the_algorithm_alone_is_not_compared_with_an_executable(order):
    labels = {"Name": "SchedulingBasic/500Nodes_1000Pods/namespace-2", "meter": "algorithm"}
    labels["Metric"] = "SchedulingThroughputPerCPUSecond"
    item = {"labels": labels, "data": {"Average": 20_000}}
    Path("r.json").write_text(json.dumps({"dataItems": [item]}))

    _, text = compare(["old"], "--baseline=r.json")

    assert "not comparable, because the baseline is of --meter algorithm" in text
