"""Parsing of the operations in a workload template.

``countParam: $name`` takes the value from the workload's ``params``. The path of a template is
relative to the configuration file or, for older files, to its parent directory.

Source: kubernetes test/integration/scheduler_perf/operations.go and ``scheduler_perf.go``.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, Final

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.times import duration_or_none
from kactors.bench.document import Part
from kactors.bench.operations import (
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
    StopCollecting,
    UpdateAny,
)
from kactors.bench.template import Template, read_template

_read_template = lru_cache(maxsize=256)(read_template)


class Params:
    """The parameters of a workload; records which of them were used."""

    def __init__(self, values: Mapping[str, object]) -> None:
        self._values = values
        self._unused = dict.fromkeys(values)

    @property
    def unused(self) -> tuple[str, ...]:
        """The names of unused parameters."""
        return tuple(self._unused)

    def integer(self, op: Part, name: str, default: int | None = None) -> int:
        """Return an integer field, given directly or as the name of a parameter.

        Raises:
            BrokenConfig: the value is not an integer, or is missing without a default.
        """
        parameter = op.part(f"{name}Param")
        if parameter is None:
            return op.integer(name) if default is None else op.integer(name, default)
        value = self._substitute_parameter(parameter)
        if not isinstance(value, int) or isinstance(value, bool) or value < 0:
            raise parameter.broken(
                f"the parameter {parameter.value!r} is {value!r}: give an integer from 0"
            )
        return value

    def truth(self, op: Part, name: str) -> bool:
        """Return a boolean field, given directly or as the name of a parameter."""
        parameter = op.part(f"{name}Param")
        if parameter is None:
            return op.truth(name)
        value = self._substitute_parameter(parameter)
        if not isinstance(value, bool):
            raise parameter.broken(
                f"the parameter {parameter.value!r} is {value!r}: give true or false"
            )
        return value

    def values(self, op: Part) -> dict[str, Any]:
        """Return ``templateParams``, in which names of parameters are replaced by their values."""
        parameters = op.part("templateParams")
        if parameters is None:
            return {}
        parameters.check_fields("templateParams", parameters.value)
        values = {}
        for name in parameters.value:
            part = parameters.part(name)
            assert part is not None, "a value for a template is null"
            is_name = isinstance(part.value, str) and part.value.startswith("$")
            values[name] = self._substitute_parameter(part) if is_name else part.value
        return values

    def seconds(self, op: Part, name: str) -> float:
        """Return a duration in seconds, given directly or as the name of a parameter."""
        parameter = op.part(f"{name}Param")
        value = op.text(name) if parameter is None else self._substitute_parameter(parameter)
        source = parameter or op.part(name) or op
        text = str(value)
        nanoseconds = duration_or_none(text)
        if nanoseconds is None or nanoseconds < 0:
            raise source.broken(f"{name} is {text!r}: write a duration such as 500ms, 10s or 1m30s")
        return nanoseconds / 1e9

    def _substitute_parameter(self, parameter: Part) -> object:
        text = parameter.value
        if not isinstance(text, str) or not text.startswith("$"):
            raise parameter.broken(f"a parameter is written {text!r}: write $ and its name")
        name = text[1:]
        if name not in self._values:
            raise parameter.broken(
                f"the parameter {name!r} is not among the workload's params "
                f"({', '.join(self._values) or 'none'}): add it there"
            )
        self._unused.pop(name, None)
        return self._values[name]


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
    """Return the template that a field refers to, or None if the field is missing."""
    part = owner.part(field)
    if part is None:
        return None
    return _load_template(part)


def _template_with_params(op: Part, field: str, params: Params) -> Template:
    """Return the template that a field refers to, with its additional parameters."""
    values = params.values(op)
    part = op.part(field)
    if part is None:
        raise op.broken(f"the field {field!r} is missing: write the path of a template")
    template = _load_template(part, check=not values)
    return template.with_values(values) if values else template


def _load_template(part: Part, *, check: bool = True) -> Template:
    if not isinstance(part.value, str):
        raise part.broken(f"found {part.value!r}: write the path of a template")
    folder = part.file.parent
    for base in (folder, folder.parent):
        if (base / part.value).is_file():
            return _read_template(base / part.value, check=check)
    raise part.broken(
        f"there is no template {part.value!r}: it was looked for in {folder} and {folder.parent}"
    )


def _read_create_nodes(op: Part, index: int, params: Params, _: Template | None) -> CreateNodes:
    storage = op.part("nodeAllocatableStrategy")
    more: dict[str, Any] = {}
    if storage is not None:
        storage.check_fields(
            "nodeAllocatableStrategy", {"nodeAllocatable", "csiNodeAllocatable", "migratedPlugins"}
        )
        drivers = storage.value.get("csiNodeAllocatable") or {}
        more = {
            "allocatable": storage.value.get("nodeAllocatable") or {},
            "volumes": {name: driver["count"] for name, driver in drivers.items()},
            "migrated": storage.texts("migratedPlugins"),
        }
    return CreateNodes(
        **more,
        index=index,
        count=params.integer(op, "count"),
        template=find_template(op, "nodeTemplatePath"),
        label=_read_node_label(op),
    )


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
    return CreateNamespaces(
        index=index,
        prefix=op.text("prefix"),
        count=params.integer(op, "count"),
        template=find_template(op, "namespaceTemplatePath"),
    )


def _create_pods(op: Part, index: int, params: Params, default: Template | None) -> CreatePods:
    steady = params.truth(op, "steadyState")
    timed = op.part("duration") is not None or op.part("durationParam") is not None
    seconds = params.seconds(op, "duration") if timed else 0.0
    template = (
        _template_with_params(op, "podTemplatePath", params)
        if op.part("podTemplatePath")
        else default
    )
    factor = params.integer(op, "countMultiplier", 1)
    batch = params.integer(op, "signatureBatchSize", 0)
    del batch  # equal pods are recognised here
    operation = CreatePods(
        index=index,
        count=params.integer(op, "count") * factor,
        namespace=op.text("namespace", f"namespace-{index}"),
        template=template,
        measured=op.truth("collectMetrics"),
        goes_on=op.truth("skipWaitToCompletion"),
        volume=find_template(op, "persistentVolumeTemplatePath"),
        claim=find_template(op, "persistentVolumeClaimTemplatePath"),
        seconds=seconds if steady else 0.0,
    )
    if operation.measured and operation.goes_on:
        raise op.broken(
            "collectMetrics and skipWaitToCompletion exclude each other: leave one of them out"
        )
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
        for number in range(params.integer(op, "count"))
    )


def _selector(op: Part) -> LabelSelector | None:
    """Return the label selector in the field ``labelSelector``, a plain mapping."""
    part = op.part("labelSelector")
    if part is None:
        return None
    part.check_fields("labelSelector", part.value)
    return LabelSelector.from_labels({name: str(value) for name, value in part.value.items()})


def _read_create_any(op: Part, index: int, params: Params, _: Template | None) -> CreateAny:
    return CreateAny(
        index=index,
        template=_template_with_params(op, "templatePath", params),
        namespace=op.text("namespace", ""),
        count=params.integer(op, "count", 1),
    )


def _read_update_any(op: Part, index: int, params: Params, _: Template | None) -> UpdateAny:
    return UpdateAny(
        index=index,
        template=_template_with_params(op, "templatePath", params),
        namespace=op.text("namespace", ""),
        count=params.integer(op, "count", 1),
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


def _read_create_driver(op: Part, index: int, params: Params, _: Template | None) -> CreateDriver:
    return CreateDriver(
        index=index,
        driver=op.text("driverName"),
        nodes=op.text("nodes"),
        devices=params.integer(op, "maxClaimsPerNode"),
    )


def _read_allocate(op: Part, index: int, _: Params, __: Template | None) -> AllocateClaims:
    return AllocateClaims(index=index, namespace=op.text("namespace"))


def _read_barrier(op: Part, index: int, _: Params, __: Template | None) -> Barrier:
    stage = op.text("stageRequirement", "Scheduled")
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
    templates = tuple(map(_load_template, op.parts("templatePaths")))
    if not templates:
        raise op.broken("templatePaths are missing: write at least one")
    milliseconds = op.integer("intervalMilliseconds", 500)
    if not milliseconds:
        raise op.broken("intervalMilliseconds is 0: give at least 1")
    return Churn(
        index=index,
        templates=templates,
        namespace=op.text("namespace", f"namespace-{index}"),
        interval_seconds=milliseconds / 1000,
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
    "stopCollectingMetrics": (_read_stop, frozenset()),
    "updateAny": (_read_update_any, _ANY | {"updatePerSecond", "subresources"}),
}
