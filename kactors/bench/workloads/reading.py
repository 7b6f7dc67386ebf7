"""Parsing of the operations in a workload template.

``countParam: $name`` takes the value from the workload's ``params``. The path of a template is
relative to the configuration file or, for older files, to its parent directory.

Source: kubernetes test/integration/scheduler_perf/operations.go and ``scheduler_perf.go``.
"""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.labels import LabelSelector
from kactors.bench.workloads.document import Part
from kactors.bench.workloads.operations import (
    AllocateClaims,
    Barrier,
    Churn,
    CreateAny,
    CreateDriver,
    CreateNamespaces,
    CreateNodes,
    CreatePods,
    DeletePods,
    NodeLabel,
    Operation,
    Sleep,
    StartCollecting,
    StartProfile,
    StopCollecting,
    StopProfile,
    UpdateAny,
)
from kactors.bench.workloads.params import Params
from kactors.bench.workloads.template import Template, read_template, with_texts


def read_operations(
    op: Part, index: int, params: Params, default_pod: Template | None
) -> tuple[Operation, ...]:
    """Parse one item of a workload template.

    Raises:
        BrokenConfig: the operation is malformed or not supported.
    """
    if not isinstance(op.value, dict):
        raise op.broken(f"a step is {op.value!r}: write a mapping with an opcode")
    code = op.text("opcode")
    if code not in _READERS:
        raise op.broken(f"the opcode {code!r} is not known here: use {', '.join(sorted(_READERS))}")
    reader, fields = _READERS[code]
    op.check_fields(code, {"opcode", *fields})
    operations = reader(op, index, params, default_pod)
    return operations if isinstance(operations, tuple) else (operations,)


def find_template(owner: Part, field: str) -> Template | None:
    """Return the template that a field refers to, or None if the field is missing.

    Its actions have not been tried yet; see `Template.with_values`.
    """
    part = owner.part(field)
    return None if part is None else read_template(part.file_beside("template"))


_NODES_MAX: Final = 100_000
_OBJECTS_MAX: Final = 1_000_000


def _limited(op: Part, count: int, most: int, noun: str) -> int:
    if count > most:
        raise op.broken(f"this creates {count:,} {noun}, and the limit is {most:,}: give fewer")
    return count


def _ready(
    op: Part, template: Template | None, kind: str, values: Mapping[str, object], count: int
) -> Template | None:
    template = template and template.with_values(values, count)
    if template and count and template.object(0, count)["kind"] != kind:
        raise op.broken(f"the object in {template.file.name} is not a {kind}: name another file")
    return template


def _read_create_nodes(op: Part, index: int, params: Params, _: Template | None) -> CreateNodes:
    storage = op.part("nodeAllocatableStrategy")
    more: dict[str, Any] = {}
    if storage is not None:
        storage.check_fields(
            "nodeAllocatableStrategy", {"nodeAllocatable", "csiNodeAllocatable", "migratedPlugins"}
        )
        more = {
            "allocatable": storage.mapping("nodeAllocatable"),
            "volumes": _volume_limits(storage),
            "migrated": storage.texts("migratedPlugins"),
        }
    count = _limited(op, params.integer(op, "count"), _NODES_MAX, "nodes")
    template = _ready(op, find_template(op, "nodeTemplatePath"), "Node", params.values(op), count)
    label = _read_node_label(op)
    return CreateNodes(**more, index=index, count=count, template=template, label=label)


def _volume_limits(storage: Part) -> dict[str, int]:
    drivers = storage.part("csiNodeAllocatable") or storage
    limits = {}
    for name in storage.mapping("csiNodeAllocatable"):
        if (driver := drivers.part(name)) is not None:
            driver.check_fields(f"the driver {name}", {"count"})
            limits[name] = driver.integer("count")
    return limits


def _read_node_label(op: Part) -> NodeLabel | None:
    turns, unique = op.part("labelNodePrepareStrategy"), op.part("uniqueNodeLabelStrategy")
    if turns is not None and unique is not None:
        raise unique.broken("nodes are labelled in two ways: keep one of the strategies")
    if unique is not None:
        unique.check_fields("uniqueNodeLabelStrategy", {"labelKey"})
        return NodeLabel(unique.text("labelKey"))
    if turns is None:
        return None
    turns.check_fields("labelNodePrepareStrategy", {"labelKey", "labelValues"})
    values = turns.texts("labelValues")
    if not values:
        raise turns.broken("labelValues are missing: write at least one")
    return NodeLabel(turns.text("labelKey"), values)


def _read_create_namespaces(
    op: Part, index: int, params: Params, _: Template | None
) -> CreateNamespaces:
    count = _limited(op, params.integer(op, "count"), _OBJECTS_MAX, "namespaces")
    template = _ready(op, find_template(op, "namespaceTemplatePath"), "Namespace", {}, count)
    return CreateNamespaces(index=index, prefix=op.text("prefix"), count=count, template=template)


def _create_pods(op: Part, index: int, params: Params, default: Template | None) -> CreatePods:
    steady = params.truth(op, "steadyState")
    timed = op.part("duration") is not None or op.part("durationParam") is not None
    seconds = params.seconds(op, "duration") if timed else 0.0
    count = params.integer(op, "count") * params.integer(op, "countMultiplier", 1)
    count = _limited(op, count, _OBJECTS_MAX, "pods")
    template = find_template(op, "podTemplatePath") or default
    operation = CreatePods(
        index=index,
        count=count,
        namespace=op.text("namespace", f"namespace-{index}"),
        template=_ready(op, template, "Pod", params.values(op), count),
        measured=op.truth("collectMetrics"),
        goes_on=op.truth("skipWaitToCompletion"),
        volume=find_template(op, "persistentVolumeTemplatePath"),
        claim=find_template(op, "persistentVolumeClaimTemplatePath"),
        seconds=seconds if steady else 0.0,
        batch_size=params.integer(op, "signatureBatchSize", 0),
    )
    if operation.measured and operation.goes_on:
        raise op.broken(
            "collectMetrics and skipWaitToCompletion exclude each other: leave one of them out"
        )
    if operation.seconds and operation.goes_on:
        raise op.broken(
            "steadyState and skipWaitToCompletion exclude each other: leave one of them out"
        )
    if operation.claim is not None and operation.volume is None:
        raise op.broken("persistentVolumeTemplatePath is missing: each PVC needs a volume")
    return operation


def _create_pod_sets(
    op: Part, index: int, params: Params, default: Template | None
) -> tuple[CreatePods, ...]:
    """Return an operation for each of the numbered namespaces."""
    inner = op.part("createPodsOp")
    if inner is None:
        raise op.broken("createPodsOp is missing: write a createPods step")
    inner.check_fields("createPodsOp", {"opcode", *_PODS})
    prefix = op.text("namespacePrefix")
    pods = _create_pods(inner, index, params, default)
    return tuple(
        attrs.evolve(pods, namespace=f"{prefix}-{number}")
        for number in range(_limited(op, params.integer(op, "count"), _OBJECTS_MAX, "sets of pods"))
    )


def _selector(op: Part) -> LabelSelector | None:
    """Return the label selector in the field ``labelSelector``, a plain mapping."""
    labels = {name: str(with_texts(it, "s")) for name, it in op.mapping("labelSelector").items()}
    return LabelSelector.from_labels(labels) if labels else None


def _read_create_any(op: Part, index: int, params: Params, _: Template | None) -> CreateAny:
    template = find_template(op, "templatePath")
    if template is None:
        raise op.broken("the field 'templatePath' is missing: write the path of a template")
    count = _limited(op, params.integer(op, "count", 1), _OBJECTS_MAX, "objects")
    template = template.with_values(params.values(op), count)
    namespace = op.text("namespace", "")
    return CreateAny(index=index, template=template, namespace=namespace, count=count)


def _read_update_any(op: Part, index: int, params: Params, _: Template | None) -> UpdateAny:
    return UpdateAny(
        **attrs.asdict(_read_create_any(op, index, params, None), recurse=False),
        per_second=op.integer("updatePerSecond", 0),
        subresources=op.texts("subresources"),
    )


def _read_delete_pods(op: Part, index: int, _: Params, __: Template | None) -> DeletePods:
    return DeletePods(
        index=index,
        namespace=op.text("namespace"),
        selector=_selector(op),
        per_second=op.integer("deletePodsPerSecond", 0),
        goes_on=op.truth("skipWaitToCompletion"),
    )


def _read_start(op: Part, index: int, _: Params, __: Template | None) -> StartCollecting:
    namespaces = op.texts("namespaces")
    if not namespaces:
        raise op.broken("namespaces are missing: write whose pods are measured")
    name = op.text("name", namespaces[0])
    return StartCollecting(index=index, namespaces=namespaces, name=name, selector=_selector(op))


def _read_stop(_op: Part, index: int, _: Params, __: Template | None) -> StopCollecting:
    return StopCollecting(index=index)


def _read_profile(
    op: Part, index: int, _: Params, __: Template | None
) -> StartProfile | StopProfile:
    if op.text("type").upper() != "CPU":
        raise op.broken(f"type is {op.text('type')!r}: write CPU")
    if op.text("opcode") == "stopCollectingProfile":
        return StopProfile(index=index)
    return StartProfile(index=index, file=Path(op.text("filePath")))


def _read_create_driver(op: Part, index: int, params: Params, _: Template | None) -> CreateDriver:
    return CreateDriver(
        index=index,
        driver=op.text("driverName"),
        nodes=op.text("nodes"),
        devices=params.integer(op, "maxClaimsPerNode"),
    )


def _read_allocate(op: Part, index: int, _: Params, __: Template | None) -> AllocateClaims:
    return AllocateClaims(index=index, namespace=op.text("namespace", ""))


def _read_barrier(op: Part, index: int, _: Params, __: Template | None) -> Barrier:
    stage = op.text("stageRequirement", "") or "Scheduled"
    if stage not in {"Scheduled", "Attempted"}:
        raise op.broken(f"stageRequirement is {stage!r}: write Scheduled or Attempted")
    return Barrier(
        index=index,
        namespaces=op.texts("namespaces"),
        attempted=stage == "Attempted",
        selector=_selector(op),
    )


def _read_churn(op: Part, index: int, _: Params, __: Template | None) -> Churn:
    mode, number = op.text("mode"), op.integer("number", 0)
    if mode not in {"create", "recreate"}:
        raise op.broken(f"mode is {mode!r}: write create or recreate")
    if mode == "recreate" and not number:
        raise op.broken("number is missing: say how many ticks create before as many delete")
    templates = tuple(read_template(it.file_beside("template")) for it in op.parts("templatePaths"))
    if not templates:
        raise op.broken("templatePaths are missing: write at least one")
    return Churn(
        index=index,
        templates=templates,
        namespace=op.text("namespace", f"namespace-{index}"),
        interval_seconds=(op.integer("intervalMilliseconds", 0) or 500) / 1000,
        number=number,
        recreate=mode == "recreate",
    )


def _read_sleep(op: Part, index: int, params: Params, _: Template | None) -> Sleep:
    return Sleep(index=index, seconds=params.seconds(op, "duration"))


_Reader = Callable[[Part, int, Params, Template | None], Operation | tuple[Operation, ...]]
_PODS: Final = frozenset(
    {
        "collectMetrics",
        "count",
        "countMultiplier",
        "countMultiplierParam",
        "countParam",
        "duration",
        "durationParam",
        "namespace",
        "persistentVolumeClaimTemplatePath",
        "persistentVolumeTemplatePath",
        "podTemplatePath",
        "signatureBatchSize",
        "signatureBatchSizeParam",
        "skipWaitToCompletion",
        "steadyState",
        "steadyStateParam",
        "templateParams",
    }
)
_ANY: Final = frozenset({"templatePath", "namespace", "count", "countParam", "templateParams"})
_READERS: Final[Mapping[str, tuple[_Reader, frozenset[str]]]] = {
    "allocResourceClaims": (_read_allocate, frozenset({"namespace"})),
    "barrier": (_read_barrier, frozenset({"namespaces", "stageRequirement", "labelSelector"})),
    "churn": (
        _read_churn,
        frozenset({"mode", "number", "intervalMilliseconds", "namespace", "templatePaths"}),
    ),
    "createAny": (_read_create_any, _ANY),
    "createCompositePodGroups": (_read_create_any, _ANY),
    "createNamespaces": (
        _read_create_namespaces,
        frozenset({"prefix", "count", "countParam", "namespaceTemplatePath"}),
    ),
    "createNodes": (
        _read_create_nodes,
        frozenset(
            {
                "count",
                "countParam",
                "nodeAllocatableStrategy",
                "nodeTemplatePath",
                "labelNodePrepareStrategy",
                "templateParams",
                "uniqueNodeLabelStrategy",
            }
        ),
    ),
    "createPodGroups": (_read_create_any, _ANY),
    "createPodSets": (
        _create_pod_sets,
        frozenset({"count", "countParam", "namespacePrefix", "createPodsOp"}),
    ),
    "createPods": (_create_pods, _PODS),
    "createResourceClaims": (_read_create_any, _ANY),
    "createResourceDriver": (
        _read_create_driver,
        frozenset({"driverName", "nodes", "maxClaimsPerNode", "maxClaimsPerNodeParam"}),
    ),
    "deletePods": (
        _read_delete_pods,
        frozenset({"namespace", "labelSelector", "deletePodsPerSecond", "skipWaitToCompletion"}),
    ),
    "sleep": (_read_sleep, frozenset({"duration", "durationParam"})),
    "startCollectingMetrics": (_read_start, frozenset({"name", "namespaces", "labelSelector"})),
    "startCollectingProfile": (_read_profile, frozenset({"type", "filePath"})),
    "stopCollectingMetrics": (_read_stop, frozenset()),
    "stopCollectingProfile": (_read_profile, frozenset({"type"})),
    "updateAny": (_read_update_any, _ANY | {"updatePerSecond", "subresources"}),
}
