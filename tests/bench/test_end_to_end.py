"""The meter ``end-to-end``."""

from pathlib import Path

import pytest

from kactors.bench.errors import Stuck, WorkloadRefused
from kactors.bench.meters.end_to_end import EndToEndRun
from kactors.bench.progress import silent
from kactors.bench.results.invariants import violations
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.workloads import making
from kactors.bench.workloads.cases import CASES, workload_of
from kactors.bench.workloads.config import Workload
from kactors.bench.workloads.operations import (
    Churn,
    CreateAny,
    CreateNodes,
    CreateObjects,
    CreatePods,
    DeletePods,
    Sleep,
    StartCollecting,
)
from kactors.bench.workloads.template import Template
from kactors.runtime import current_time_ns
from tests.bench.objects import CHURNED, LARGE, check_whole, pod, with_barriers

pytestmark = pytest.mark.slow

NODE = Template(
    Path("node.yaml"),
    "",
    {"kind": "Node", "metadata": {}, "status": {"capacity": {"cpu": "1", "pods": "1"}}},
)


def run(made: Workload, masters: int = 1) -> WorkloadRecord:
    """Run a workload."""
    record = WorkloadRecord(made, "end-to-end")
    EndToEndRun(record, silent, masters=masters).run()
    return record


@pytest.mark.parametrize("case", CASES)
def test_every_case_is_scheduled_as_it_must_be(case: str) -> None:
    """All measured pods are seen on nodes, and no check objects."""
    record = run(workload_of(case, 6, 6))

    check_whole(record, 6)
    assert record.baseline is not None
    assert len(record.evicted) == (18 if case == "preemption" else 0)


def test_three_masters_are_one_control_plane() -> None:
    """Writes are replicated before they are said to be done."""
    record = run(workload_of("basic", 3, 10), masters=3)

    assert violations(record) == []


def test_every_operation_is_carried_out() -> None:
    """Namespaces, barriers of both stages, sleep, and churn that recreates."""
    operations = (
        *with_barriers(),
        Churn(
            index=6,
            templates=(CHURNED, NODE),
            namespace="x",
            interval_seconds=1.0,
            number=2,
            recreate=True,
        ),
        Sleep(index=7, seconds=3.5),
        CreatePods(index=8, count=2, namespace="c", measured=True),
    )

    record = run(Workload(case="C", name="w", operations=operations))

    bound = [pod["metadata"]["namespace"] for pod in record.pods if pod["spec"].get("nodeName")]
    assert sorted(set(bound) - {"x"}) == ["c", "ns-1"]
    names = [pod["metadata"]["name"] for pod in record.pods]
    assert sum("churned" in name for name in names) <= 1
    assert violations(record) == []


def test_what_an_apiserver_refuses_is_said() -> None:
    """The error names the object and the field."""
    bad = Template(Path("p.yaml"), "", pod("", colour="x") | {"metadata": {"generateName": "Bad_"}})
    operations = (
        CreateNodes(index=0, count=1),
        CreatePods(index=1, count=2, namespace="a", measured=True, template=bad),
    )

    with pytest.raises(
        WorkloadRefused, match=r"Pod a/Bad_1-00000. cannot be created: .*metadata\.name"
    ):
        run(Workload(case="C", name="w", operations=operations))


def test_pods_that_fit_nowhere_do_not_hang_the_run() -> None:
    """After ten minutes of virtual time there is an error that names one of them."""
    operations = (
        CreateNodes(index=0, count=1),
        CreatePods(index=1, count=2, namespace="a", measured=True, template=LARGE),
    )
    record = WorkloadRecord(Workload(case="C", name="w", operations=operations), "end-to-end")

    with pytest.raises(Stuck, match="2 pods are not scheduled after 600 s of virtual time"):
        EndToEndRun(record, silent).run()

    assert not record.complete
    assert len(record.pods) == 2


def test_objects_come_after_their_namespaces_and_a_measurement_needs_no_stop() -> None:
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "c-"}}
    stored = {"uid": "u", "resourceVersion": "7"}
    spec = {"clusterIP": "172.20.0.1", "clusterIPs": ["172.20.0.1"], "ports": [{"port": 443}]}
    dumped = [
        {"kind": "Service", "metadata": {**stored, "name": name, "namespace": space}, "spec": spec}
        for space, name in (("d", "web"), ("default", "kubernetes"))
    ]
    operations = (
        CreateNodes(index=0, count=2),
        CreateObjects(index=1, objects=(*dumped, making.namespace("d"))),
        CreateAny(index=2, template=Template(Path("c.yaml"), "", settings), namespace="b"),
        StartCollecting(index=3, namespaces=("a",)),
        CreateAny(index=4, template=CHURNED, namespace="c", count=3),
        CreatePods(index=5, count=30, namespace="a"),
    )

    record = run(Workload(case="C", name="w", operations=operations))

    check_whole(record, 30)
    assert record.cpu_seconds > 0


def test_deletions_keep_their_rate_although_each_takes_time(monkeypatch) -> None:
    times, remove = [], EndToEndRun._remove

    async def timed_remove(self, obj):
        times.append(current_time_ns())
        await remove(self, obj)

    monkeypatch.setattr(EndToEndRun, "_remove", timed_remove)
    operations = (
        CreateNodes(index=0, count=1),
        CreatePods(index=1, count=6, namespace="a", measured=True),
        DeletePods(index=2, namespace="a", per_second=50),
    )

    run(Workload(case="C", name="w", operations=operations))

    assert times[-1] - times[0] == pytest.approx(100_000_000, rel=0.01)
