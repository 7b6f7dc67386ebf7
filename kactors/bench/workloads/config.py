"""Parsing of scheduler_perf's configuration files: test cases with their workloads.

Source: kubernetes test/integration/scheduler_perf/scheduler_perf.go.
"""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.objects import Object, field
from kactors.bench.errors import BrokenConfig
from kactors.bench.notices import needless, unmeasured
from kactors.bench.workloads.document import Part, read_document, read_parts
from kactors.bench.workloads.gates import ignored_input, open_gates
from kactors.bench.workloads.operations import (
    CreatePods,
    Operation,
    StartCollecting,
    StopCollecting,
)
from kactors.bench.workloads.params import Params
from kactors.bench.workloads.reading import find_template, read_operations
from kactors.bench.workloads.thresholds import ThresholdSelector
from kactors.bench.workloads.workload_warnings import (
    CLIENT_LIMITS,
    sample_objects,
    warnings_of_case,
    warnings_of_operations,
)
from kactors.evidence.notice import Notice
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.config_documents import NONE_FOUND, configuration_in
from kactors.scheduler.config_warnings import as_kube_scheduler_runs, configuration_warnings
from kactors.scheduler.errors import SchedulerError


@attrs.frozen
class Collected:
    """Selects the measured pods by namespace and label.

    Attributes:
        name: the name of the results.
        selector: the label selector; None for all pods.
    """

    name: str
    namespaces: tuple[str, ...]
    selector: LabelSelector | None = None

    def counts(self, namespace: str, labels: Mapping[str, str] | None = None) -> bool:
        """Return whether a pod is measured."""
        if namespace not in self.namespaces:
            return False
        return self.selector is None or self.selector.matches(labels or {})


_CASE_FIELDS: Final = frozenset(
    {
        "defaultPodTemplatePath",
        "defaultThresholdMetricSelector",
        "featureGates",
        "labels",
        "metricsCollectorConfig",
        "name",
        "schedulerConfigPath",
        "workloadTemplate",
        "workloads",
        *CLIENT_LIMITS,
    }
)
_WORKLOAD_FIELDS: Final = frozenset(
    {"name", "labels", "params", "featureGates", "threshold", "thresholdMetricSelector"}
)


#: Parameters that upstream's own code reads, and no step.
_OF_HOOKS: Final = frozenset({"numNodeDeclaredFeatures"})


@attrs.frozen(kw_only=True)
class Workload:
    """One workload of a test case.

    Attributes:
        case: the name of the test case.
        name: the name of the workload, unique in the test case.
        labels: the labels for selecting workloads, including those of the test case.
        operations: the operations in order.
        threshold: the minimum result in upstream's own runs, in pods per second; None if unknown.
        selector: selects the result that must exceed the threshold.
        gates: the feature gates in the file.
        scheduler: the scheduler's configuration; None for the default one.
        scheduler_file: the file of that configuration, for other schedulers.
        notes: the fields of the file that have no effect.
    """

    case: str
    name: str
    operations: tuple[Operation, ...]
    labels: tuple[str, ...] = ()
    threshold: float | None = None
    selector: ThresholdSelector = attrs.field(factory=ThresholdSelector)
    gates: Mapping[str, bool] = attrs.field(factory=dict)
    scheduler: SchedulerConfig | None = None
    scheduler_file: Path | None = None
    notes: tuple[Notice, ...] = ()

    def warnings(self, opened: frozenset[str] | None = None) -> list[Notice]:
        """Return a sentence for each part that has no effect, with the given or its own gates."""
        opened = open_gates(self.gates) if opened is None else opened
        objects = ignored_input(sample_objects(self.operations), opened)
        return list(
            dict.fromkeys((*self.notes, *warnings_of_operations(self.operations), *objects))
        )

    @property
    def title(self) -> str:
        """The full name, for example ``SchedulingBasic/500Nodes``."""
        return f"{self.case}/{self.name}"

    @property
    def measured(self) -> CreatePods:
        """The operation that creates the measured pods.

        Raises:
            StopIteration: no such operation has ``collectMetrics``.
        """
        return next(
            operation
            for operation in self.operations
            if isinstance(operation, CreatePods) and operation.measured
        )

    @property
    def collected(self) -> Collected:
        """The pods that are measured."""
        for operation in self.operations:
            if isinstance(operation, StartCollecting):
                return Collected(operation.name, operation.namespaces, operation.selector)
        namespace = self.measured.namespace
        return Collected(namespace, (namespace,))

    @property
    def pods(self) -> int:
        """The number of pods that are created and measured."""
        namespaces = self.collected.namespaces
        pods = [operation for operation in self.operations if isinstance(operation, CreatePods)]
        measured = [pod for pod in pods if pod.measured]
        return sum(
            operation.count for operation in measured or pods if operation.namespace in namespaces
        )


@attrs.frozen
class LabelFilter:
    """Selects workloads by label: ``performance,-short`` requires the first label, not the second.

    Source: kubernetes test/integration/scheduler_perf/label_selector.go.
    """

    required: frozenset[str] = frozenset()
    forbidden: frozenset[str] = frozenset()

    @classmethod
    def parse(cls, text: str) -> "LabelFilter":
        """Parse a comma-separated list: ``x`` or ``+x`` requires a label, ``-x`` excludes it."""
        words = [word.strip() for word in text.split(",") if word.strip()]
        return cls(
            frozenset(word.removeprefix("+") for word in words if not word.startswith("-")),
            frozenset(word[1:] for word in words if word.startswith("-")),
        )

    def __call__(self, labels: Iterable[str]) -> bool:
        """Return whether a workload with these labels is selected."""
        present = frozenset(labels)
        return self.required <= present and not self.forbidden & present


@attrs.frozen
class WorkloadEntry:
    """A workload in a configuration file, whose operations are not parsed yet.

    Attributes:
        case, name, labels: see `Workload`.
    """

    case: str
    name: str
    labels: tuple[str, ...]
    _of_case: Part
    _workload: Part

    @property
    def title(self) -> str:
        """The full name, for example ``SchedulingBasic/500Nodes``."""
        return f"{self.case}/{self.name}"

    @property
    def threshold(self) -> float | None:
        """The minimum result in upstream's own runs, in pods per second; None if unknown."""
        return _read_threshold(self._workload)

    def read(self) -> Workload:
        """Parse the workload.

        Raises:
            BrokenConfig: the workload, or a template that it uses, is invalid.
        """
        case, workload = self._of_case, self._workload
        case.check_fields("a test case", _CASE_FIELDS)
        workload.check_fields("a workload", _WORKLOAD_FIELDS)
        params = Params(workload.mapping("params"))
        gates = {**_feature_gates(case), **_feature_gates(workload)}
        notes = list(warnings_of_case(case))
        operations = _read_operations(case, params, notes)
        notes += [
            needless(
                f"parameter-{name}",
                f"the parameter {name} is ignored: only Go code in upstream's tests reads it, so "
                "you can remove it",
            )
            for name in params.unused
        ]
        unused = [name for name in params.unused if name not in _OF_HOOKS]
        if unused:
            raise (workload.part("params") or workload).broken(
                f"the parameters {', '.join(unused)} are not used: remove them"
            )
        topics = workload.part("threshold")
        if topics and isinstance(topics.value, dict) and self.threshold is None:
            text = (
                "the threshold was not checked: it has no topic for the file's folder; add one, "
                "or give the threshold as a single number"
            )
            notes.append(unmeasured("threshold-topic", text))
        selector = ThresholdSelector.of(workload, case, notes)
        scheduler_part = case.part("schedulerConfigPath")
        scheduler_file = scheduler_part.file_beside("file") if scheduler_part else None
        return Workload(
            case=self.case,
            name=self.name,
            labels=self.labels,
            operations=operations,
            threshold=self.threshold,
            selector=selector,
            gates=gates,
            scheduler=None if scheduler_file is None else read_scheduler_config(scheduler_file),
            scheduler_file=scheduler_file,
            notes=tuple(notes),
        )


def read_entries(file: Path) -> list[WorkloadEntry]:
    """Return the workloads of all test cases, without parsing their operations.

    Raises:
        BrokenConfig: the file is not a list of test cases with workloads, or names are not unique.
    """
    entries: list[WorkloadEntry] = []
    for case in _test_cases(file):
        name = case.text("name")
        workloads = case.parts("workloads")
        if not workloads:
            raise case.broken(f"the case {name!r} has no workloads: write at least one")
        seen: dict[str, int] = {}
        for workload in workloads:
            if not isinstance(workload.value, dict) or workload.part("name") is None:
                workload.check_fields("a workload", _WORKLOAD_FIELDS)
            own = workload.text("name")
            if own in seen:
                raise workload.broken(
                    f"the workload {own!r} is also defined in line {seen[own]}: rename one"
                )
            seen[own] = workload.line
            labels = (*case.texts("labels"), *workload.texts("labels"))
            entries.append(WorkloadEntry(name, own, labels, case, workload))
    return entries


def read_config(file: Path) -> list[Workload]:
    """Parse all workloads of all test cases.

    Raises:
        BrokenConfig: the file, or a template that it uses, is invalid.
    """
    return [entry.read() for entry in read_entries(file)]


def _test_cases(file: Path) -> Iterator[Part]:
    """Yield the test cases, whose names must be unique."""
    document = read_document(file)
    cases = list(document.items()) if document.value is not None else []
    if not cases:
        raise document.broken("there is no test case: write a list of them")
    names: dict[str, int] = {}
    for case in cases:
        if not isinstance(case.value, dict):
            raise case.broken(f"a test case is {case.value!r}: write a mapping of fields")
        name = case.text("name")
        if name in names:
            raise case.broken(
                f"the case {name!r} is also defined in line {names[name]}: rename one"
            )
        names[name] = case.line
        yield case


def find_scheduler_config(file: Path) -> Object | None:
    """Return the ``KubeSchedulerConfiguration`` of a file or its ConfigMaps, if there is one.

    Raises:
        BrokenConfig: the file is malformed, or has several.
    """
    try:
        return configuration_in(part.value for part in read_parts(file))
    except SchedulerError as problem:
        raise BrokenConfig(file, 1, str(problem)) from problem


def read_scheduler_config(file: Path) -> SchedulerConfig:
    """Parse the ``KubeSchedulerConfiguration`` of a file.

    Raises:
        BrokenConfig: there is none, or it is invalid.
    """
    if (config := find_scheduler_config(file)) is None:
        raise BrokenConfig(file, 1, NONE_FOUND)
    try:
        return as_kube_scheduler_runs(config)
    except SchedulerError as problem:
        raise BrokenConfig(file, 1, str(problem)) from problem


def ignored_settings(file: Path) -> tuple[Notice, ...]:
    """Return the warnings about a valid configuration, such as settings that are ignored."""
    config = find_scheduler_config(file) or {}
    notes = (note.reworded(f"{file.name}: {note}") for note in configuration_warnings(config))
    return tuple(notes) + tuple(
        needless(
            path[-1],
            f"{'.'.join(path)} in {file.name} is ignored: it applies only to a --scheduler "
            "executable; give one, or remove the setting",
        )
        for path in (("parallelism",), ("clientConnection", "qps"), ("clientConnection", "burst"))
        if field(config, *path)
    )


def workload_with_params(file: Path, name: str, params: Mapping[str, int]) -> Workload:
    """Return a workload of a test case, with the file's threshold for that number of nodes."""
    case = next(case for case in _test_cases(file) if case.text("name") == name)
    title = f"{params['initNodes']}Nodes_{params['measurePods']}Pods"
    by_nodes = {part.mapping("params")["initNodes"]: part for part in case.parts("workloads")}
    same_size = by_nodes.get(params["initNodes"])
    threshold = None if same_size is None else _read_threshold(same_size)
    operations = _read_operations(case, Params(params), [])
    return Workload(case=name, name=title, operations=operations, threshold=threshold)


def _read_operations(case: Part, params: Params, notes: list[Notice]) -> tuple[Operation, ...]:
    default_pod = find_template(case, "defaultPodTemplatePath")
    operations: list[Operation] = []
    for step in case.parts("workloadTemplate"):  # each set of pods has a number, as upstream
        operations += read_operations(step, len(operations), params, default_pod)
    measurements = _measurements(case, operations)
    if len(measurements) > 1:
        text = (
            f"of its {len(measurements)} measurements only the last is taken: put the others into "
            "workloads of their own"
        )
        notes.append(unmeasured("earlier-measurements", text))
    return tuple(
        attrs.evolve(operation, measured=False)
        if isinstance(operation, CreatePods) and number < measurements[-1]
        else operation
        for number, operation in enumerate(operations)
        if number >= measurements[-1] or not isinstance(operation, StartCollecting | StopCollecting)
    )


def _measurements(case: Part, operations: Iterable[Operation]) -> list[int]:
    """Return the positions of the operations that begin a measurement.

    Raises:
        BrokenConfig: there is none, or measurements overlap.
    """
    positions, is_open = [], False
    for number, operation in enumerate(operations):
        starts = isinstance(operation, StartCollecting)
        if starts or (isinstance(operation, CreatePods) and operation.measured):
            if is_open:
                raise case.broken("two measurements overlap: put a stopCollectingMetrics between")
            positions.append(number)
            is_open = starts
        elif isinstance(operation, StopCollecting):
            is_open = False
    if not positions:
        raise case.broken(
            "0 steps of its workloadTemplate measure: add a createPods with collectMetrics, or a "
            "startCollectingMetrics"
        )
    return positions


def _feature_gates(owner: Part) -> dict[str, bool]:
    """Return the feature gates of a test case or a workload."""
    gates = owner.part("featureGates") or owner
    return {name: gates.truth(name) for name in owner.mapping("featureGates")}


def _read_threshold(workload: Part) -> float | None:
    threshold = workload.part("threshold")
    if threshold is None or not threshold.value:
        return None
    value = threshold.value
    if isinstance(value, dict):  # by topic, which is the folder of the file
        folders = threshold.file.resolve().parent.parts
        topics = (mark.join(folders[-depth:]) for depth in (3, 2, 1) for mark in "_/")
        value = next((value[topic] for topic in topics if topic in value), 0)
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise threshold.broken(f"the threshold is {value!r}: write pods per second, as a number")
    return float(value) or None
