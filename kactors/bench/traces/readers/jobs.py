"""Fits jobs and nodes to each other: divides large jobs, and lifts limits that nobody stated."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from math import ceil
from typing import Final

from kactors.api.objects import Object, field
from kactors.bench.notices import needless
from kactors.bench.traces.events import (
    KUBELET_PODS,
    POD_LIMIT_SOURCE,
    Amounts,
    NodeChange,
    TraceError,
)
from kactors.bench.traces.submissions import CORE, Entry, Submission, with_requests
from kactors.bench.traces.window import amounts_of
from kactors.evidence.notice import Notice
from kactors.scheduler.node_info import NodeFacts

#: The most pods or nodes that one row may stand for.
PODS_MAX: Final = 1_000_000
_LIFTED: Final = needless(
    "pod-limit",
    f"the nodes' limit of {KUBELET_PODS} pods is Kubernetes' default, and does not apply to batch "
    "jobs; set another with pods= in --node-size if you need one",
)


def size_of(node: Object) -> Amounts:
    """Return the capacity of a node."""
    return amounts_of(NodeFacts.of(node).allocatable)


class Machine:
    """The nodes of a trace, as far as they decide which pods a job has.

    Args:
        sizes: the capacities that nodes have at any time.
        stated: the nodes that the header of a log states, the smallest last, if those are used.
        is_batch: whether the jobs are those of a batch system.

    Attributes:
        notes: the warnings about the nodes.
    """

    def __init__(
        self, sizes: Iterable[Amounts], stated: Sequence[Object], *, is_batch: bool
    ) -> None:
        self.notes: set[Notice] = set()
        self._all_sizes = list(sizes)
        self._stated = stated
        self._is_batch = is_batch
        # Later nodes count only if no earlier one will do, as they may be beyond the window.
        self._names: set[str] = set()
        self._sizes: Counter[Amounts] = Counter()
        self._usual: dict[tuple[str, ...], dict[str, int]] = {}

    def fitted(self, entries: Iterable[Entry]) -> Iterator[Entry]:
        """Yield sorted entries, each submission with its number of pods.

        Raises:
            TraceError: a job would have too many pods.
        """
        for entry in entries:
            if isinstance(entry, NodeChange):
                yield entry._replace(node=entry.node and self._added(entry.name, entry.node))
            else:
                job = self._without_unknown_memory(entry) if self._is_batch else entry
                yield job if job.replicas else self._divided(job)

    def _added(self, name: str, node: Object) -> Object:
        self._sizes[size_of(node)] += name not in self._names
        self._names.add(name)
        self._usual.clear()
        amounts = field(node, "status", "allocatable", default={})
        source = field(node, "metadata", "annotations", POD_LIMIT_SOURCE)
        if not self._is_batch or source == "given" or str(amounts.get("pods")) != KUBELET_PODS:
            return node
        if source is None:
            self.notes.add(_LIFTED)
        amounts = {**amounts, "pods": str(PODS_MAX)}
        return {**node, "status": {**node["status"], "capacity": amounts, "allocatable": amounts}}

    def _usual_node(self, names: tuple[str, ...]) -> dict[str, int]:
        """Return the most common capacity that has some resources; empty if there is none."""
        if names not in self._usual:
            common = (size for size, _ in self._sizes.most_common())
            nodes = map(dict, (*map(size_of, self._stated[-1:]), *common, *self._all_sizes))
            self._usual[names] = next((node for node in nodes if node.keys() >= {*names}), {})
        return self._usual[names]

    def _without_unknown_memory(self, job: Submission) -> Submission:
        is_known = any("memory" in dict(size) for size in self._sizes or self._all_sizes)
        if is_known or not dict(job.requests).get("memory"):
            return job
        requests = tuple(pair for pair in job.requests if pair[0] != "memory")
        arrival = job.arrival._replace(pod=with_requests(job.arrival.pod, requests))
        job = job._replace(arrival=arrival, requests=requests)
        text = (
            "the memory of a job is ignored, because that of the nodes is not given: add memory= "
            "to --node-size, or to the list of nodes"
        )
        return job.noted(needless("job-memory", text))

    def _divided(self, job: Submission) -> Submission:
        """Return a job as the fewest pods that fit on the usual node."""
        requests = {name: amount for name, amount in job.requests if amount}
        count = _pods_needed(requests, self._usual_node(tuple(requests)))
        # The widest jobs also need the extra processor that some of the stated nodes have.
        count = min(count, len(self._stated) or count)
        if count == 1:
            return job._replace(replicas=1)
        if count > PODS_MAX:
            raise TraceError(
                f"the job {job.arrival.pod['metadata']['name']} would need {count:,} nodes: check "
                "the units of its requests, and the size of the nodes"
            )
        arrival = job.arrival._replace(gang_size=count, gpu_share=0)
        return job._replace(arrival=arrival, replicas=count, totals=tuple(requests))


def _pods_needed(requests: dict[str, int], node: dict[str, int]) -> int:
    if not node or all(amount <= node[name] for name, amount in requests.items()):
        return 1
    # Pods get whole cores, so a fraction of a core on a node is of no use.
    room = {**node, "cpu": node.get("cpu", 0) // CORE * CORE or node.get("cpu", 0)}
    count = max(-(-amount // room[name]) for name, amount in requests.items())
    # A process cannot be divided, so a job has no more pods than processors.
    return min(count, ceil(requests["cpu"] / CORE)) if "cpu" in requests else count
