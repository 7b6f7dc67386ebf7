"""``kactors bench scheduler``: its table, its JSON, its exit status, and what it survives."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from kactors.bench.notices import invalid_placement
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.results.throughput import Throughput
from kactors.cli.main import main
from tests.bench.objects import written

pytestmark = pytest.mark.usefixtures("young_garbage_only")

CONFIG = """
- name: A
  workloadTemplate:
  - {opcode: createNodes, count: 3}
  - {opcode: createPods, countParam: $pods, collectMetrics: true}
  workloads:
  - {name: small, labels: [short], params: {pods: 4}}
  - {name: large, labels: [performance], threshold: 100, params: {pods: 9}}
"""


def run(*arguments: str) -> Result:
    """Run the command; a traceback fails the test."""
    result = CliRunner().invoke(main, ["bench", "scheduler", *arguments])
    assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
    return result


@pytest.mark.parametrize("meter", ["algorithm", "end-to-end"])
def test_the_json_is_perfdashs(meter: str) -> None:
    """Throughput with its buckets, its duration, latencies under upstream's names, a baseline."""
    result = run("--nodes", "5", "--pods", "8", "--meter", meter, "--json", "-")

    assert result.exit_code == 0, result.output
    found = json.loads(result.stdout)
    assert found["version"] == "v1"
    items = {obj["labels"]["Metric"]: obj for obj in found["dataItems"]}
    throughput = items["SchedulingThroughput"]
    assert set(throughput["data"]) == {"Average", "Perc50", "Perc90", "Perc95", "Perc99"}
    assert throughput["unit"] == "pods/s"
    assert throughput["labels"]["Name"] == "SchedulingBasic/5Nodes_8Pods/namespace-2"
    assert items["scheduler_scheduling_attempt_duration_seconds"]["labels"]["result"] == "scheduled"
    assert items["scheduler_pod_scheduling_sli_duration_seconds"]["unit"] == "ms"
    baseline = "BaselinePlainForm" if meter == "algorithm" else "BaselineEtcdPuts"
    assert items[baseline]["data"]["Average"] > 0


def test_the_text_names_the_workload_and_explains_its_figures() -> None:
    result = run("--nodes", "5", "--pods", "8")

    assert result.exit_code == 0, result.output
    assert "SchedulingBasic/5Nodes_8Pods" in result.stdout
    assert "The plain form is the same scheduler without numpy" in result.stdout


def test_workloads_of_a_file_are_chosen(tmp_path: Path) -> None:
    """By upstream's own filter unless something else is said; by name; by labels."""
    config = str(written(tmp_path, CONFIG))

    def names(*arguments: str) -> list[str]:
        items = json.loads(run("--config", config, "--json", "-", *arguments).stdout)["dataItems"]
        return [
            obj["labels"]["Name"]
            for obj in items
            if obj["labels"]["Metric"] == "SchedulingThroughput"
        ]

    assert names() == ["A/large/namespace-1"]
    assert names("--workload", "A/small") == ["A/small/namespace-1"]
    assert names("--workload", "A") == ["A/small/namespace-1", "A/large/namespace-1"]
    assert names("--label-filter", "-performance") == ["A/small/namespace-1"]


@pytest.mark.slow
def test_upstreams_threshold_is_in_the_data_of_a_whole_control_plane(tmp_path: Path) -> None:
    config = str(written(tmp_path, CONFIG.replace("threshold: 100", "threshold: 100000000")))

    result = run("--config", config, "--meter=end-to-end", "--json", "-")

    assert result.exit_code == 1
    assert json.loads(result.stdout)["dataItems"][0]["data"]["AverageThreshold"] == 100_000_000


def test_the_algorithm_alone_is_never_put_beside_upstreams_threshold(tmp_path: Path) -> None:
    config = str(written(tmp_path, CONFIG.replace("threshold: 100", "threshold: 987654321")))
    data, page = tmp_path / "result.json", tmp_path / "page.html"

    result = run("--config", config, f"--json={data}", f"--report={page}")

    assert result.exit_code == 3, result.output
    assert "the threshold was not checked" in result.stderr
    assert "987654" not in (result.output + data.read_text() + page.read_text()).replace(",", "")


@pytest.mark.reports("threshold-missed")
def test_a_threshold_per_cpu_second_holds_for_the_algorithm_alone(tmp_path: Path) -> None:
    selector = "{name: SchedulingThroughputPerCPUSecond, dataBucket: Average}"
    own = f"threshold: 987654321, thresholdMetricSelector: {selector}"

    result = run("--config", str(written(tmp_path, CONFIG.replace("threshold: 100", own))))

    assert result.exit_code == 1
    assert "has to be above 987,654,321" in result.stderr


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("- name: [", "config.yaml:2: this is not valid YAML"),
        (CONFIG.replace("createNodes", "makeNodes"), "config.yaml:4: the opcode 'makeNodes'"),
        (CONFIG.replace("params: {pods: 9}", "params: {}"), "config.yaml:5: the parameter 'pods'"),
    ],
)
def test_a_broken_file_ends_with_2_and_the_line(tmp_path: Path, text: str, says: str) -> None:
    result = run("--config", str(written(tmp_path, text)))

    assert result.exit_code == 2
    assert says in result.stderr.replace("\n", "")


@pytest.mark.parametrize(
    "arguments",
    [
        ("--workload", "A"),
        ("--plugin", ":Mine"),
        ("--plugin", "./mine.py:Mine"),
        ("--nodes", "3", "--pods", "1000"),
        ("--config", "CONFIG", "--nodes", "3"),
        ("--config", "CONFIG", "--workload", "B"),
    ],
)
def test_what_cannot_be_asked_for_ends_with_2(tmp_path: Path, arguments: tuple[str, ...]) -> None:
    """The message says what to do."""
    config = str(written(tmp_path, CONFIG))

    result = run(*(config if argument == "CONFIG" else argument for argument in arguments))

    assert result.exit_code == 2
    assert "Error: " in result.stderr


def test_a_check_that_objects_ends_with_1(monkeypatch: pytest.MonkeyPatch) -> None:
    """The output names the objection."""
    finding = invalid_placement("capacity", "node n1 holds too much")
    monkeypatch.setattr("kactors.bench.command.workloads.run_workload", lambda *_, **__: [finding])

    result = run("--nodes", "5", "--pods", "8")

    assert result.exit_code == 1
    assert "SchedulingBasic/5Nodes_8Pods: node n1 holds too much" in result.stderr


def test_ctrl_c_leaves_what_is_known_so_far(monkeypatch: pytest.MonkeyPatch) -> None:
    """The pods that were counted until then are in the JSON; the command ends with 3."""

    def interrupted(record: WorkloadRecord, *_: object, **__: object) -> list[str]:
        record.throughput = Throughput(0)
        record.throughput.scheduled(500_000_000)
        raise KeyboardInterrupt

    monkeypatch.setattr("kactors.bench.command.workloads.run_workload", interrupted)

    result = run("--nodes", "5", "--pods", "8", "--json", "-")

    assert result.exit_code == 3
    assert "Interrupted" in result.stderr
    assert json.loads(result.stdout)["dataItems"][0]["data"]["Average"] == 2


def test_the_page_of_an_interrupted_run_says_so(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(*_: object, **__: object) -> list[str]:
        raise KeyboardInterrupt

    monkeypatch.setattr("kactors.bench.command.workloads.run_workload", interrupted)

    assert "○ inconclusive" in run("--report=-").stdout


def test_json_on_standard_output_does_not_hide_the_comparison(tmp_path: Path) -> None:
    options = ("--nodes=1", "--pods=1")
    run(*options, f"--json={tmp_path}/old.json")

    result = run(*options, f"--baseline={tmp_path}/old.json", "--json=-")
    assert "compared with earlier" in result.stderr


def test_results_are_on_disk_after_each_workload(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The second workload finds the result of the first in the file."""
    result = tmp_path / "result.json"
    kept = []

    def measured(record: WorkloadRecord, *_: object, **__: object) -> list[str]:
        kept.append(result.exists() and "A/small" in result.read_text())
        record.throughput = Throughput(0)
        record.throughput.scheduled(500_000_000)
        return []

    monkeypatch.setattr("kactors.bench.command.workloads.run_workload", measured)
    config = str(written(tmp_path, CONFIG))

    run("--config", config, "--workload", "A", "--json", str(result))

    assert kept == [False, True]


def test_workloads_are_listed_with_their_labels(tmp_path: Path) -> None:
    """And are not judged: one that is broken does not matter until it is asked for."""
    config = str(written(tmp_path, CONFIG.replace("params: {pods: 9}", "params: {}")))

    result = run("--config", config, "--list")

    assert result.exit_code == 0, result.output
    assert "A/small" in result.stdout
    assert "A/large" in result.stdout
    assert run("--config", config, "--workload", "A/small").exit_code == 0


@pytest.mark.slow
def test_a_baseline_of_a_workload_with_the_same_name_and_another_size_is_refused(
    tmp_path: Path,
) -> None:
    old, config = tmp_path / "old.json", tmp_path / "config.yaml"
    config.write_text(CONFIG)
    run(f"--config={config}", f"--json={old}")
    config.write_text(CONFIG.replace("pods: 9", "pods: 7"))

    result = run(f"--config={config}", f"--baseline={old}")

    assert result.exit_code == 2
    assert "A/large pods: 9 before, 7 now" in result.stderr


def test_rounds_are_compared_with_earlier_ones(tmp_path: Path) -> None:
    old, page = tmp_path / "old.json", tmp_path / "page.html"
    size = ("--nodes", "3", "--pods", "4")
    assert run(*size, "--rounds", "4", "--json", str(old)).exit_code == 0

    more = ("--rounds", "4", "--baseline", str(old), "--profile", "--report", str(page))
    result = run(*size, *more)

    assert result.exit_code == 0, result.output
    assert "compared" in result.stdout
    assert "time in plugins" in result.stdout
    assert "--profile slows down the run" in result.stderr
    drawn = page.read_text()
    assert "compared with earlier rounds" in drawn
    assert "NodeResourcesFit" in drawn


PLUGIN = """
from kactors.scheduler.framework.plugin import FilterPlugin
from kactors.scheduler.framework.plugin import Code, Status

class OnlyFirst(FilterPlugin):
    name = "OnlyFirst"

    def filter(self, state, pod, node, /):
        if node.name == "mine":
            return None
        return Status(Code.UNSCHEDULABLE, ("not the first",), self.name)
"""
NODE = {"cpu": "8", "memory": "64Gi", "pods": "100"}


def test_a_dumped_cluster_with_a_plugin_of_ones_own(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    nodes = [
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name},
         "status": {"allocatable": NODE, "capacity": NODE}}
        for name in ("mine", "yours")
    ]  # fmt: skip
    dump = tmp_path / "dump.json"
    dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": nodes}))
    (tmp_path / "my_bench_plugin.py").write_text(PLUGIN)
    monkeypatch.syspath_prepend(tmp_path)
    seen: list[WorkloadRecord] = []
    monkeypatch.setattr(
        "kactors.bench.command.workloads.WorkloadRecord",
        lambda *parts: seen.append(WorkloadRecord(*parts)) or seen[-1],
    )

    plugin = ("--plugin", "my_bench_plugin:OnlyFirst")
    result = run("--cluster", str(dump), "--pods", "5", *plugin)

    assert result.exit_code == 0, result.output
    assert [pod["spec"]["nodeName"] for pod in seen[0].pods] == ["mine"] * 5
