"""The load of a dumped cluster's control plane, guessed and from metrics."""

import gzip
import json

import pytest
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.api.dumps.dump import Dump
from kactors.cli.main import main
from kactors.whatif import DumpedCluster, WhatIfError

#: An API server of 100 s with two cores: 200 lists that have returned 5,000 pods each.
METRICS = """\
# TYPE apiserver_request_total counter
apiserver_request_total{code="200",group="",resource="pods",scope="cluster",verb="LIST"} 200
apiserver_request_total{code="429",group="",resource="pods",scope="cluster",verb="LIST"} 1000
apiserver_request_total{code="200",group="coordination.k8s.io",resource="leases",verb="PUT"} 1e+03
apiserver_cache_list_returned_objects_total{group="",resource="pods"} 1e+06
apiserver_watch_events_total{group="",resource="pods",version="v1"} 50000
apiserver_storage_objects{resource="pods"} 5000
apiserver_resource_objects{group="",resource="pods"} 5000
go_cpu_classes_total_cpu_seconds_total 200
go_sched_gomaxprocs_threads 2
process_cpu_seconds_total 70
"""


def objects(nodes=100, pods=5000, *, masters=1):
    for number in range(nodes):
        labels = {"node-role.kubernetes.io/control-plane": ""} if number < masters else {}
        metadata = {"name": f"n{number}", "labels": labels}
        status = {"capacity": {"cpu": "2", "memory": "8Gi"}}
        yield {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}
    for number in range(pods):
        owner = {"kind": "DaemonSet" if number < nodes else "Job", "name": "a", "controller": True}
        metadata = {"name": f"p{number}", "ownerReferences": [owner]}
        spec = {"nodeName": "n0", "serviceAccountName": "agent"}
        yield {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def cluster_of(items) -> DumpedCluster:
    dump = Dump()
    for item in items:
        dump.add(item)
    return DumpedCluster(dump)


@pytest.fixture(scope="module")
def prod() -> DumpedCluster:
    return cluster_of(objects())


@pytest.fixture(scope="module")
def report_of(prod, tmp_path_factory):
    folder = tmp_path_factory.mktemp("metrics")

    def report_of(*texts, **options):
        files = [folder / f"metrics{number}.txt" for number in range(len(texts))]
        for file, text in zip(files, texts, strict=True):
            file.write_bytes(text if isinstance(text, bytes) else text.encode())
        return prod.control_plane_load(*files, **options)

    return report_of


def cores_of(report) -> dict[str, float]:
    return {consumer.name: round(consumer.cores, 3) for consumer in report.consumers}


def test_two_cores_bear_seven_lists_of_5000_pods_a_second(prod) -> None:
    report = prod.control_plane_load()

    assert (report.masters, report.cores, report.memory_gib) == (1, 2, 8)
    assert report.consumers[0].name == "Leases of kubelets"
    assert report.headroom.lists_per_second == pytest.approx(7.3, abs=0.2)
    assert report.headroom.agent_period_s == pytest.approx(100 / 7.3, rel=0.03)


def test_ten_times_the_agents_do_not_fit_into_memory_at_once(prod) -> None:
    cases = {case.case: case for case in prod.control_plane_load().cases}

    assert (cases["today"].agents, cases["today"].verdict) == (100, "holds")
    assert cases["10 x agents"].verdict == "out of memory if all informers list at once"
    assert cases["10 x nodes"].cores > 5 * cases["today"].cores


def test_masters_that_the_dump_lacks_are_assumed_or_given() -> None:
    managed = cluster_of(objects(2, 0, masters=0))

    assumed = managed.control_plane_load()
    told = managed.control_plane_load(masters=2, cores=4, memory_gib=16)

    assert (assumed.masters, "shows no masters" in assumed.notes[0]) == (3, True)
    assert (told.masters, "shows no masters" in told.notes[0]) == (2, False)


def test_metrics_give_the_rates(report_of) -> None:
    report = report_of(METRICS)

    assert cores_of(report) == {
        "list pods": 0.532,
        "watch pods": 0.02,
        "update leases": 0.019,
        "idle servers": 0.009,
        "refused requests": 0.003,
    }
    assert report.measured_apiserver_cores == pytest.approx(0.7)
    assert [(case.pods, case.verdict) for case in report.cases[:3:2]] == [
        (5000, "holds"),
        (50_000, "overloaded"),
    ]


def test_the_loss_of_a_master_is_calculated(report_of) -> None:
    today = report_of(METRICS, masters=3, cores=0.8).cases[0]

    assert today.cpu_share == pytest.approx(0.74, abs=0.01)
    assert today.verdict == "overloaded if a master is lost"


def federated(text: str) -> str:
    """Return the metrics of two equal servers with timestamps, as Prometheus has them."""
    lines = [line for line in text.splitlines() if line.startswith(("apiserver", "process"))]
    samples = [line.rsplit(" ", 1) for line in (*lines, "process_start_time_seconds 1000")]
    return "".join(
        f'{name.partition("{")[0]}{{instance="{server}",{name.partition("{")[2] or "}"} {value}'
        " 1100000\n"
        for name, value in samples
        for server in "ab"
    )


@pytest.mark.parametrize(
    "text",
    [
        METRICS.replace("\n", "\r\n").encode("utf-16"),
        gzip.compress(METRICS.encode()),
        METRICS.replace('total{group="",resource="pods"}', 'total{resource_prefix="/pods"}'),
        METRICS.replace('resource="pods",version="v1"', 'kind="Pod"'),
        METRICS.replace("apiserver_cache_list", "unknown"),
        federated(METRICS),
    ],
    ids=["utf-16", "gzip", "prefixes", "kinds", "no counts of lists", "federated"],
)
def test_other_forms_of_metrics_give_the_same(report_of, text) -> None:
    assert cores_of(report_of(text)) == cores_of(report_of(METRICS))


def test_two_files_give_the_rates_between_them(report_of) -> None:
    later = METRICS.replace("} 1e+03", "} 6e+03").replace("total 200", "total 220")

    for report in (report_of(METRICS, later), report_of(later, METRICS)):
        assert cores_of(report) == {"update leases": 0.95, "idle servers": 0.009}


def test_a_given_period_replaces_an_unknown_one(report_of) -> None:
    without = METRICS.replace("go_", "no_")

    with pytest.raises(WhatIfError, match="--metrics-period"):
        report_of(without)
    assert cores_of(report_of(without, period_s=100)) == cores_of(report_of(METRICS))


@pytest.mark.parametrize(
    ("texts", "message"),
    [
        (["<html>Forbidden</html>"], "has no apiserver_request_total"),
        ([METRICS[:100]], "metrics0.txt:2: this is not a sample"),
        ([METRICS.replace("} 1000", "} NaN")], "metrics0.txt:3: the value is nan"),
        ([METRICS, METRICS], "between the two files"),
        (
            [METRICS, METRICS.replace(" 200\n", " 900\n").replace("total 70", "total 1")],
            "different API servers",
        ),
    ],
)
def test_useless_metrics_are_refused_with_the_reason(report_of, texts, message) -> None:
    with pytest.raises(WhatIfError, match=message):
        report_of(*texts)


@pytest.mark.slow
@settings(max_examples=60, deadline=None, derandomize=True)
@given(st.integers(0, len(METRICS)), st.integers(0, 9), st.text('{}",= \\\n0-e.#x', max_size=4))
def test_damaged_metrics_end_in_an_answer_or_in_an_error(report_of, at, cut, text) -> None:
    try:
        report = report_of(METRICS[:at] + text + METRICS[at + cut :])
    except WhatIfError:
        return
    assert all(consumer.cores > 0 for consumer in report.consumers)


def test_the_command_prints_tables_and_writes_json(tmp_path) -> None:
    dump, metrics, answer = (tmp_path / name for name in ("prod.json", "m.txt", "answer.json"))
    dump.write_text(json.dumps({"kind": "List", "items": list(objects(3, 9))}))
    metrics.write_text(METRICS)
    words = ["whatif", str(dump), "--metrics", str(metrics), "--json", str(answer)]

    done = CliRunner().invoke(main, [*words, "--load"])

    assert done.exit_code == 0, done.output
    assert "0.58 cores are busy (29%)" in done.output
    assert json.loads(answer.read_text())["consumers"][0]["name"] == "list pods"
    assert "need --load" in CliRunner().invoke(main, [*words, "--removable"]).output
