"""The events of a trace, whatever its format. Times are in nanoseconds."""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final, NamedTuple
from zlib import crc32

import attrs

from kactors.api.objects import Object
from kactors.bench.errors import BenchError
from kactors.bench.notices import assumption
from kactors.evidence.notice import Notice

GPU: Final = "nvidia.com/gpu"
#: The label of a node's GPU model, as NVIDIA's GPU feature discovery sets it.
GPU_MODEL: Final = "nvidia.com/gpu.product"
SECOND: Final = 1_000_000_000
#: The time of nodes that exist before the first pod arrives.
START: Final = -(2**62)
#: The `gang_size` of a pod whose gang consists of all pods of the trace that name it.
WHOLE_GANG: Final = -1
#: The number of pods that a kubelet takes by default.
KUBELET_PODS: Final = "110"
#: The annotation that says whether a node's limit on pods is ``given``, or the ``default``.
POD_LIMIT_SOURCE: Final = "kactors.dev/pod-limit"
#: The most nodes that a trace can have at one time.
NODES_MAX: Final = 100_000
#: Real traces lack a few records, as of the jobs that ran while they were exported.
_LOST_SHARE_MAX: Final = 0.05
#: The note on pods that have a `PodArrival.gpu_share`.
ROUNDED_UP: Final = Notice(
    "gpu-share-rounded",
    f"a share of one {GPU} counts as a whole one, as Kubernetes allocates no less; "
    "with --share-gpus such pods share GPUs",
)
#: A long error message keeps so many characters at each end.
_MESSAGE_END: Final = 300
_LABEL_VALUE: Final = re.compile(r"([A-Za-z0-9]([\w.-]{0,61}[A-Za-z0-9])?)?", re.ASCII)

#: Amounts by resource: millicores of CPU, bytes of memory, and pieces of everything else.
Amounts = tuple[tuple[str, int], ...]


class TraceError(BenchError):
    """A trace cannot be read or replayed."""

    def __init__(self, message: str) -> None:
        # Messages quote cells, and a cell may be a whole file whose delimiter was not recognized.
        if len(message) > 2 * _MESSAGE_END:
            message = f"{message[:_MESSAGE_END]} ... {message[-_MESSAGE_END:]}"
        super().__init__(message)


class PodArrival(NamedTuple):
    """A pod is created.

    Attributes:
        pod: the object, without a node. Parts of it are shared, so it must not be changed.
        duration_ns: how long the pod runs once it has a node; None if it does not end by itself.
        lifetime_ns: the time after its arrival at which it is deleted, whether it runs or not.
        gang_size: the number of pods of its ``spec.schedulingGroup`` that must start together.
        gpu_share: the thousandths of one GPU, from 1 to 999, if the trace asks for a fraction of
            a single GPU, and 0 otherwise. The object requests the whole GPU.
        job: a key that only the pods of one job share; empty if the pod is a job by itself.
        job_size: the number of pods that its job has in the trace.
        recorded_wait_ns: how long it waited in the recorded cluster, if the trace says so.
        own_node: whether it must not share a node with another such pod of its gang.
        team: the group of users that has submitted it; if empty, its namespace stands for that.
    """

    at_ns: int
    pod: Object
    duration_ns: int | None = None
    lifetime_ns: int | None = None
    gang_size: int = 0
    gpu_share: int = 0
    job: str = ""
    job_size: int = 1
    recorded_wait_ns: int | None = None
    own_node: bool = False
    team: str = ""


class NodeChange(NamedTuple):
    """A node is added or changed.

    Attributes:
        action: ``put``, ``remove``, ``cordon`` or ``uncordon``.
        node: the object, for ``put``.
        rows: the number of rows of files that it stands for.
    """

    at_ns: int
    name: str
    action: str
    node: Object | None = None
    rows: int = 0


Event = PodArrival | NodeChange


@attrs.define
class RowCount:
    """The number of rows that were read, and of those that are replayed or left out by reason.

    Attributes:
        lost: those of ``left_out`` that would have put load on the cluster.
    """

    read: int = 0
    replayed: int = 0
    left_out: Counter[str] = attrs.field(factory=Counter)
    lost: int = 0

    @property
    def lacks_much(self) -> bool:
        """True if so many rows are lost that the figures describe another trace."""
        return self.lost > _LOST_SHARE_MAX * self.read

    def as_json(self) -> dict[str, object]:
        """Return the counts as the JSON of a replay has them."""
        return {"read": self.read, "replayed": self.replayed, "left_out": dict(self.left_out)}

    def __str__(self) -> str:
        reasons = ", ".join(f"{name}: {count:,}" for name, count in self.left_out.most_common())
        rest = f"; left out: {self.left_out.total():,} ({reasons})" if reasons else ""
        return f"Rows read: {self.read:,}; replayed: {self.replayed:,}{rest}."


@attrs.frozen(kw_only=True)
class Trace:
    """A workload that can be replayed any number of times.

    Attributes:
        events: returns the events in the order of their times, from 0 on.
        pods, nodes: the number of pods, and of nodes that are added until the last pod arrives.
        span_ns: the time of the last arrival.
        until_ns: the time at which a replay stops; None to run until nothing more happens.
        speedup: the factor by which pods arrive faster than they were recorded.
        resources: the resources to measure.
        has_gangs: whether any pod belongs to a gang.
        is_batch: whether it is the log of a batch system, and not one of Kubernetes.
        shares_gpus: whether pods with a `PodArrival.gpu_share` share GPUs.
        notes: what was ignored or assumed, one sentence each.
        formats: each file, with the format in which it was read.
        rows: what became of the rows of all files; None for a generated workload.
    """

    title: str
    events: Callable[[], Iterator[Event]]
    pods: int
    nodes: int
    span_ns: int
    resources: tuple[str, ...]
    until_ns: int | None = None
    speedup: float = 1.0
    has_gangs: bool = False
    is_batch: bool = False
    shares_gpus: bool = False
    notes: tuple[Notice, ...] = ()
    formats: tuple[tuple[str, str], ...] = ()
    rows: RowCount | None = attrs.field(default=None, eq=False)


class Notes:
    """Notes on ignored or assumed input in one file, with the first line of each kind.

    Attributes:
        format: the format in which the file is read.
        index: the place of the file among those of its trace.
        rows: the count of rows, which the files of a trace share.
    """

    def __init__(self, file: str, index: int = 0, rows: RowCount | None = None) -> None:
        self.rows = rows or RowCount()
        self.index = index
        self.format = ""
        self._file = file
        self._counts: dict[Notice, tuple[int, int]] = {}

    def add(self, note: Notice, line: int = 0) -> None:
        """Count a case; ``line`` is 0 if the file has no lines, or if it concerns all of them."""
        count, first = self._counts.get(note, (0, line))
        self._counts[note] = count + 1, min(first, line)

    def assume(self, topic: str, text: str, line: int = 0) -> None:
        """Count a case of missing or ambiguous input."""
        self.add(assumption(topic, text), line)

    def skip(self, topic: str, text: str, line: int = 0, rows: int = 1) -> None:
        """Count a record that puts no load on the cluster, with the rows that it stands for."""
        self.rows.left_out[topic] += rows
        self.add(Notice("record-skipped", text, case="slight", topic=topic), line)

    def lose(self, topic: str, text: str, line: int = 0, rows: int = 1) -> None:
        """Count a record that belongs into the trace, but is too incomplete to be replayed."""
        self.rows.left_out[topic] += rows
        self.rows.lost += rows
        self.add(Notice("record-skipped", text, topic=topic), line)

    def __iter__(self) -> Iterator[Notice]:
        """Yield one sentence for each kind."""
        for note, (count, line) in self._counts.items():
            places = [f"{count:,} times"] if count > 1 else []
            if line:
                places.append(f"first in line {line}" if count > 1 else f"line {line}")
            where = f" ({', '.join(places)})" if places else ""
            counted = note.reworded(f"{self._file}: {note}{where}")
            is_slight = note.code == "record-skipped" and not self.rows.lacks_much
            yield counted.in_case("slight") if is_slight else counted


@lru_cache(maxsize=4096)
def valid_name(text: str, form: re.Pattern[str] = _LABEL_VALUE) -> str:
    """Return a text if it has a form, by default that of a label's value, or else a substitute.

    Example:
        >>> valid_name("V100"), valid_name("A100 80GB")[:10]
        ('V100', 'a100-80gb-')
    """
    if form.fullmatch(text):
        return text
    letters = re.sub(r"[^a-z0-9]+", "-", text.lower())[:50].strip("-") or "x"
    return f"{letters}-{crc32(text.encode(errors='replace')):08x}"


def _valid_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return labels that Kubernetes accepts; equal values get equal substitutes."""
    return {key: valid_name(value) for key, value in labels.items()}


def _quantities(amounts: Amounts) -> dict[str, str]:
    return {name: f"{amount}m" if name == "cpu" else str(amount) for name, amount in amounts}


@lru_cache(maxsize=4096)
def pod_spec(
    requests: Amounts, priority: int = 0, selector: tuple[tuple[str, tuple[str, ...]], ...] = ()
) -> Object:
    """Return the spec of a pod with one container.

    Args:
        selector: labels that its node must have, each with the values that are allowed.
    """
    quantities = _quantities(tuple(pair for pair in requests if pair[1]))
    # The API server requires that extended resources have limits.
    limits = {name: quantity for name, quantity in quantities.items() if "/" in name}
    container = {
        "name": "main",
        "image": "trace",
        "resources": {"requests": quantities, "limits": limits},
    }
    spec: Object = {"containers": [container], "priority": priority}
    if selector:
        terms = [
            {"key": key, "operator": "In", "values": [*map(valid_name, values)]}
            for key, values in selector
        ]
        required = {"nodeSelectorTerms": [{"matchExpressions": terms}]}
        spec["affinity"] = {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}
        }
    return spec


def make_pod(
    name: str,
    spec: Object,
    *,
    namespace: str = "default",
    labels: Mapping[str, str] | None = None,
    gang: str = "",
) -> Object:
    """Return a pod object."""
    metadata: Object = {"name": name, "namespace": namespace}
    if labels:
        metadata["labels"] = _valid_labels(labels)
    if gang:
        spec = {**spec, "schedulingGroup": {"podGroupName": gang}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def gang_of(pod: Object) -> tuple[str, str]:
    """Return the namespace and the name of the gang of a pod that has one."""
    return pod["metadata"]["namespace"], pod["spec"]["schedulingGroup"]["podGroupName"]


def make_node(name: str, capacity: Amounts, labels: Mapping[str, str] | None = None) -> Object:
    """Return a node object; by default it takes 110 pods, or any number of batch jobs."""
    quantities = {"pods": KUBELET_PODS, **_quantities(capacity)}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": _valid_labels({"kubernetes.io/hostname": name, **(labels or {})}),
            "annotations": {POD_LIMIT_SOURCE: "given" if "pods" in dict(capacity) else "default"},
        },
        "spec": {},
        "status": {"capacity": quantities, "allocatable": quantities},
    }


def initial_nodes(nodes: Sequence[Object]) -> list[NodeChange]:
    """Return the events for nodes that exist from the start."""
    return [NodeChange(START, node["metadata"]["name"], "put", node) for node in nodes]
