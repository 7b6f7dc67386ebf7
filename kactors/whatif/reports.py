"""The reports about losses and drains of nodes, about evictions, and about load."""

from collections.abc import Mapping

import attrs


@attrs.frozen
class WorkloadOutage:
    """A workload with fewer ready pods than before.

    Attributes:
        workload: as ``namespace/name``.
        pods: the number of pods that were ready before.
        fewest: ready pods at the worst moment.
        seconds: the time during which there were fewer than before.
    """

    workload: str
    pods: int
    fewest: int
    seconds: float


@attrs.frozen
class OutageReport:
    """The effects of a loss of nodes.

    Attributes:
        nodes: the lost nodes.
        pods: the pods on the lost nodes.
        workloads: those that had fewer ready pods, the longest first.
        pending: pods that had no place at the end of the loss, with the scheduler's reason.
        recovered_s: until all was as before, from the beginning of the loss; None if it was not.
        notes: the assumptions.
    """

    nodes: tuple[str, ...]
    pods: int
    workloads: tuple[WorkloadOutage, ...]
    pending: Mapping[str, str]
    recovered_s: float | None
    notes: tuple[str, ...] = ()


@attrs.frozen
class DrainReport:
    """The course of ``kubectl drain``.

    Attributes:
        node: the drained node; for several, the zone or label that selected them.
        pods: the pods of the node, except for those of DaemonSets.
        seconds: until it was empty; None if it was not.
        blocked: for how many seconds a budget kept pods from being evicted, by its
            ``namespace/name``.
        left: pods that are still there.
        pending: evicted pods whose successors found no place, with the scheduler's reason.
        moves: the node on which the successor of each evicted or preempted pod runs; empty if it
            has none.
        never: of the budgets in ``blocked``, those that allow no eviction even when all pods are
            ready, with what they demand.
        notes: the required options of ``kubectl drain``, and the assumptions.
    """

    node: str
    pods: int
    seconds: float | None
    blocked: Mapping[str, float]
    left: tuple[str, ...]
    pending: Mapping[str, str]
    moves: Mapping[str, str] = attrs.field(factory=dict)
    never: Mapping[str, str] = attrs.field(factory=dict)
    notes: tuple[str, ...] = ()


@attrs.frozen
class FitReport:
    """The number of copies of a pod that fit.

    Attributes:
        pod: the pod or workload, as ``namespace/name``.
        count: the number of further pods that fit without evictions.
        nodes: the number of these pods on each node.
        reason: why the next one does not, in the scheduler's words; empty if the count was ended.
        notes: the ignored fields and the assumptions.
    """

    pod: str
    count: int
    nodes: Mapping[str, int]
    reason: str
    notes: tuple[str, ...] = ()


@attrs.frozen
class EvictedPod:
    """A pod that a descheduler evicts.

    Attributes:
        pod: as ``namespace/name``.
        node: the node of its replacement; empty if none fits.
        reason: why it finds none, or cannot be evicted.
    """

    pod: str
    was_on: str
    node: str
    reason: str = ""


@attrs.frozen
class EvictionReport:
    """The result of evicting some pods.

    Attributes:
        pods: the evicted ones, in their order.
        before, after: figures of the cluster; see `kactors.whatif.comparison.Arrangement`.
        notes: the assumptions.
    """

    pods: tuple[EvictedPod, ...]
    before: Mapping[str, float]
    after: Mapping[str, float]
    notes: tuple[str, ...] = ()


@attrs.frozen
class Consumer:
    """A part of the work of the control plane.

    Attributes:
        per_second: how often it is done in the whole cluster.
        cores: the cores that it keeps busy on all masters together.
        share: its share of all work, from 0 to 1.
    """

    name: str
    per_second: float
    cores: float
    share: float


@attrs.frozen
class LoadCase:
    """The load of the control plane at one size of the cluster.

    Attributes:
        case: ``today``, or the size that is ten times as large.
        agents: the pods of DaemonSets that have service accounts.
        cores: the busy cores of all masters together.
        cpu_share: their share of all cores; above 1 if there are too few.
        cpu_share_one_lost: the same with one master less; None if there is only one.
        memory_gib: the memory that each master uses.
        restart_memory_gib: the same if all informers of all pods list them at once.
        verdict: ``holds``, or the worst problem.
    """

    case: str
    nodes: int
    pods: int
    agents: int
    cores: float
    cpu_share: float
    cpu_share_one_lost: float | None
    memory_gib: float
    restart_memory_gib: float
    verdict: str


@attrs.frozen
class Headroom:
    """The further load that the control plane can take; each figure alone uses it up.

    Attributes:
        lists_per_second: lists of all pods, as JSON from the cache.
        concurrent_lists: such lists at the same time at one master, before its memory runs out.
        agent_period_s: the shortest period in which an agent on every node may list all pods; None
            if no CPU time is left.
        pods_per_second: pods that are replaced, if clients' rate limits allow it.
    """

    lists_per_second: float
    concurrent_lists: int
    agent_period_s: float | None
    pods_per_second: float


@attrs.frozen
class LoadReport:
    """The load of the control plane.

    Attributes:
        cores, memory_gib: the size of each master.
        consumers: the parts of today's work, the largest first.
        cases: today's load, and that with ten times the nodes, the pods and the agents.
        apiserver_cores: the cores that today's work keeps busy in API servers, by the costs.
        measured_apiserver_cores: the same by the metrics; None without them.
        notes: the assumptions.
    """

    masters: int
    cores: float
    memory_gib: float
    consumers: tuple[Consumer, ...]
    cases: tuple[LoadCase, ...]
    headroom: Headroom
    apiserver_cores: float
    measured_apiserver_cores: float | None
    notes: tuple[str, ...] = ()
