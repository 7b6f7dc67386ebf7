"""The meter ``algorithm``."""

from pathlib import Path

import pytest

from kactors.api.objects import Object
from kactors.bench.errors import Stuck
from kactors.bench.meters.algorithm import AlgorithmRun, plain_form
from kactors.bench.progress import silent
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.settings import Settings
from kactors.bench.workloads.cases import CASES, workload_of
from kactors.bench.workloads.config import Workload
from kactors.bench.workloads.operations import (
    AllocateClaims,
    Churn,
    CreateAny,
    CreateDriver,
    CreateNodes,
    CreatePods,
    DeletePods,
    Operation,
    Sleep,
    UpdateAny,
)
from kactors.bench.workloads.template import Template
from kactors.scheduler.framework.plugin import PermitPlugin, PreFilterPlugin, Wait
from tests.bench.objects import CHURNED, LARGE, check_whole, node, pod, with_barriers, workload


def run(made: Workload, seed: int = 0) -> WorkloadRecord:
    """Run a workload."""
    record = WorkloadRecord(made, "algorithm")
    AlgorithmRun(record, silent, seed=seed).run()
    return record


@pytest.mark.parametrize("case", CASES)
def test_every_case_is_scheduled_as_it_must_be(case: str) -> None:
    """All measured pods are on nodes, and no check objects."""
    record = run(workload_of(case, 12, 12))

    check_whole(record, 12)
    assert record.attempts["scheduled"].count == 12


def test_preemption_preempts() -> None:
    """Three pods have to leave for each that comes, and each comes after an attempt that failed."""
    record = run(workload_of("preemption", 10, 10))

    assert len(record.evicted) == 30
    assert record.attempts["unschedulable"].count >= 10


def test_one_seed_gives_one_placement() -> None:
    """The machine's speed has no part in it."""
    first, second, other = (
        {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in run(made, seed).pods}
        for made in [workload_of("basic", 30, 60)]
        for seed in (1, 1, 2)
    )

    assert first == second
    assert first != other


def test_pods_that_fit_nowhere_do_not_hang_the_run() -> None:
    """There is an error that names one of them, and the rest is known."""
    operations = (
        CreateNodes(index=0, count=2),
        CreatePods(index=1, count=3, namespace="a", measured=True, template=LARGE),
    )
    record = WorkloadRecord(Workload(case="C", name="w", operations=operations), "algorithm")

    with pytest.raises(Stuck, match="3 pods fit nowhere, the first of them a/big-1-000000"):
        AlgorithmRun(record, silent).run()

    assert not record.complete
    assert len(record.nodes) == 2


def test_barriers_wait_for_pods_that_nobody_waited_for() -> None:
    """Until they have nodes; or, if that is asked, until they were tried."""
    measured = CreatePods(index=6, count=1, namespace="c", measured=True)
    operations = (*with_barriers(), measured)

    record = run(Workload(case="C", name="w", operations=operations))

    bound = {pod["metadata"]["namespace"] for pod in record.pods if "nodeName" in pod["spec"]}
    assert bound == {"ns-1", "c"}


def test_earlier_pods_of_the_measured_namespace_count_when_they_get_nodes() -> None:
    operations = (
        CreateNodes(index=0, count=2),
        CreatePods(index=1, count=2, namespace="a", goes_on=True),
        CreatePods(index=2, count=3, namespace="a", measured=True),
    )

    record = run(Workload(case="C", name="w", operations=operations))

    assert record.throughput is not None
    assert record.throughput.count == record.waits.count == 5


def test_churn_goes_on_while_others_sleep() -> None:
    """Sleeping costs nothing: the core's time moves on."""
    operations = (
        CreateNodes(index=0, count=2),
        Churn(index=1, templates=(CHURNED,), namespace="x", interval_seconds=10.0, number=3),
        Sleep(index=2, seconds=100),
        CreatePods(index=3, count=1, namespace="c", measured=True),
    )

    record = run(Workload(case="C", name="w", operations=operations))

    assert len(record.pods) == 4


def test_the_plain_form_is_measured_with_few_pods() -> None:
    assert plain_form(workload(nodes=5, pods=1000)) is not None
    operations = (CreatePods(index=0, count=1, namespace="a", measured=True),)
    assert plain_form(Workload(case="C", name="w", operations=operations)) is None


def template(obj: Object) -> Template:
    return Template(Path("t.yaml"), "", obj)


def runner(
    *steps: Operation, settings: Settings | None = None
) -> tuple[AlgorithmRun, WorkloadRecord]:
    record = WorkloadRecord(Workload(case="C", name="w", operations=steps), "algorithm")
    return AlgorithmRun(record, silent, settings=settings), record


def test_the_plain_form_finds_the_cluster_as_full_as_the_measured_pods_do() -> None:
    attempts: list[str] = []

    class Observer(PreFilterPlugin):
        name = "Observer"

        def pre_filter(self, _state, pod, *_):
            attempts.append(pod.namespace)

    plain_form(workload_of("preemption", 25, 1), settings=Settings(plugins=(Observer,)))

    assert attempts.count("namespace-2") == 2, "one attempt preempts, and the next one succeeds"


def test_the_wait_of_a_permit_plugin_ends() -> None:
    class Delay(PermitPlugin):
        name = "Delay"

        def permit(self, _state, _pod, _node, /):
            return Wait(1_000_000_000)

    algorithm, _ = runner(*workload(pods=1).operations, settings=Settings(plugins=(Delay,)))

    with pytest.raises(Stuck, match="timeout after waiting at plugin Delay"):
        algorithm.run()


def test_only_the_measured_step_counts_for_attempts_and_plugins() -> None:
    algorithm, record = runner(
        CreateNodes(index=0, count=2),
        CreatePods(index=1, count=4, namespace="a"),
        CreatePods(index=2, count=3, namespace="b", measured=True),
        CreatePods(index=3, count=5, namespace="c"),
        settings=Settings(profile=True),
    )

    algorithm.run()

    assert record.attempts["scheduled"].count == 3
    assert record.profile is not None
    assert [calls for point, _, calls, _ in record.profile.rows() if point == "bind"] == [3]


def test_skipping_a_deleted_pod_is_no_attempt() -> None:
    kept = template(pod("") | {"metadata": {"finalizers": ["a.io/b"]}})
    algorithm, record = runner(
        CreateNodes(index=0, count=2),
        CreatePods(index=1, count=2, namespace="a", template=kept, goes_on=True),
        DeletePods(index=2, namespace="a", goes_on=True),
        CreatePods(index=3, count=3, namespace="b", measured=True),
    )

    algorithm.run()

    assert list(record.attempts) == ["scheduled"]


def test_an_updated_node_has_what_its_template_makes_allocatable() -> None:
    algorithm, record = runner(
        CreateAny(index=0, template=template(node("n", cpu="0"))),
        UpdateAny(index=1, template=template(node("n", cpu="4"))),
        CreatePods(index=2, count=1, namespace="a", measured=True),
    )

    algorithm.run()

    check_whole(record, 1)


def test_claims_get_free_devices_all_over_the_cluster() -> None:
    version = {"apiVersion": "resource.k8s.io/v1"}
    device_class = {**version, "kind": "DeviceClass", "metadata": {"name": "c"}, "spec": {}}
    requests = [{"name": "r", "exactly": {"deviceClassName": "c"}}]
    claim = template(
        {**version, "kind": "ResourceClaim", "spec": {"devices": {"requests": requests}}}
    )
    algorithm, _ = runner(
        CreateNodes(index=0, count=3),
        CreateDriver(index=1, driver="d.io", nodes="*", devices=20),
        CreateAny(index=2, template=template(device_class)),
        CreateAny(index=3, template=claim, namespace="a", count=10),
        AllocateClaims(index=4, namespace="a"),
        CreateAny(index=5, template=claim, namespace="b", count=10),
        AllocateClaims(index=6, namespace="b"),
    )

    algorithm.run()

    claims = algorithm.model.of_kind("ResourceClaim")
    results = [one["status"]["allocation"]["devices"]["results"][0] for one in claims]
    assert len({(result["pool"], result["device"]) for result in results}) == 20
    assert len({result["pool"] for result in results}) == 3
