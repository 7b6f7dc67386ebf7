"""Warnings about the parts of a workload that have no effect, known before it runs."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from kactors.api.objects import Object, field
from kactors.bench.notices import (
    assumption,
    distortion,
    doubt,
    needless,
    unmeasured_extra,
)
from kactors.bench.workloads.document import Part
from kactors.bench.workloads.operations import (
    Barrier,
    Churn,
    CreateAny,
    CreateNamespaces,
    CreateNodes,
    CreateObjects,
    CreatePods,
    DeletePods,
    Operation,
    StartProfile,
    UpdateAny,
)
from kactors.evidence.notice import Notice

#: The metrics of upstream's scheduler that results have.
_COLLECTED: Final = (
    "scheduler_pod_scheduling_sli_duration_seconds",
    "scheduler_scheduling_attempt_duration_seconds",
)
#: Fields of a test case that limit the scheduler's requests.
CLIENT_LIMITS: Final = ("schedulerApiClientQPS", "schedulerApiClientBurst")
_UNIQUE_NAMES: Final = "add {{.Index}}, and a prefix for each step"


def sample_objects(operations: Sequence[Operation]) -> Iterator[Object]:
    """Yield the first and the last object of each template, and all existing objects."""
    for operation in operations:
        match operation:
            case CreateAny() | CreateNodes() | CreatePods() | UpdateAny():
                if operation.template is not None and operation.count:
                    for index in (0, operation.count - 1):
                        yield operation.template.object(index, operation.count)
            case Churn(templates=templates):
                yield from (template.object(0, operation.number) for template in templates)
            case CreateObjects(objects=objects):
                yield from objects


def warnings_of_case(case: Part) -> Iterator[Notice]:
    """Yield warnings about the fields of a test case that have no effect.

    Raises:
        BrokenConfig: the configuration of the metrics is malformed.
    """
    if (collector := case.part("metricsCollectorConfig")) is not None:
        collector.check_fields("metricsCollectorConfig", {"metrics"})
        metrics = collector.mapping("metrics")
        if missing := [str(name) for name in metrics if name not in _COLLECTED]:
            yield unmeasured_extra(
                "metrics",
                "these metrics of metricsCollectorConfig are not collected: "
                f"{', '.join(missing)}; remove them, or measure them with upstream's "
                "scheduler_perf",
            )
    for name in CLIENT_LIMITS:
        if case.part(name) is not None:
            yield needless(
                name,
                f"{name} is ignored: the scheduler's requests are not limited, so you can remove "
                "it",
            )


def warnings_of_operations(operations: Sequence[Operation]) -> Iterator[Notice]:
    """Yield warnings about barriers that wait for nothing, repeated names, and profiles."""
    namespaces: set[str] = set()
    names: set[tuple[str, str, str]] = set()
    for operation in operations:
        if isinstance(operation, CreateAny | CreateNodes | CreatePods):
            for obj in islice(sample_objects((operation,)), operation.count):
                name = field(obj, "metadata", "name")
                key = (obj["kind"], getattr(operation, "namespace", ""), str(name))
                if name and key in names:
                    text = f"step {operation.index} repeats the name {name}: {_UNIQUE_NAMES}"
                    yield assumption("repeated-name", text)
                names.add(key)
        match operation:
            case CreateNamespaces(prefix=prefix, count=count):
                namespaces.update(f"{prefix}-{number}" for number in range(count))
            case CreateAny(namespace=namespace) | CreatePods(namespace=namespace):
                namespaces.add(namespace)
            case DeletePods():
                names.clear()
            case Barrier():
                for unknown in (name for name in operation.namespaces if name not in namespaces):
                    text = (
                        f"a barrier names the namespace {unknown}, in which no step creates pods: "
                        "correct the name"
                    )
                    yield distortion(f"barrier-{unknown}", text)
            case StartProfile(file=file):
                yield doubt(
                    "profiling",
                    f"{file} gets the format of Python's pstats, and profiling slows the run "
                    "down: measure the speed in a run without it",
                )
