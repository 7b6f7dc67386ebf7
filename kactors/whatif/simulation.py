"""Simulations of a dumped cluster: losses and drains of nodes.

It runs a `kactors.cluster.simulated.SimulatedCluster` with all its components.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Final

from kactors.api.dumps.dump import Dump
from kactors.api.dumps.errors import WhatIfError
from kactors.api.meta import (
    get_condition,
    is_being_deleted,
    is_true,
    key_of,
    name_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.client.rest import Client
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.errors import NotReady
from kactors.cluster.manifests import apply
from kactors.cluster.simulated import SimulatedCluster
from kactors.controllers.pods import node_of
from kactors.scenario.script.steps import Drain
from kactors.whatif.budgets import belongs_to_node, owner_kind, selects
from kactors.whatif.reports import DrainReport, OutageReport, WorkloadOutage
from kactors.whatif.selection import nodes_of, workload_of
from kactors.whatif.stand_ins import StandIns, stand_ins_of

_SETTLED_WITHIN_S: Final = 600.0
_RECOVERED_WITHIN_S: Final = 900.0
_STEP_S: Final = 5.0
#: The steps of virtual time: a nanosecond.
_CLOCK_STEP_S: Final = 1e-9

Progress = Callable[[str, float], None]
"""Receives the present activity, and the virtual seconds since its beginning."""

_DAYS_MAX: Final = 31


def lose(
    dump: Dump, selector: str, seconds: float, *, seed: int = 0, on_progress: Progress | None = None
) -> OutageReport:
    """Simulate a power failure of nodes, and return its effects on workloads.

    Args:
        selector: selects the nodes; see `nodes_of`.
        seconds: the duration of the failure.
        on_progress: called at intervals.

    Raises:
        WhatIfError: there are no such nodes, or the dump cannot be run.
    """
    if seconds > _DAYS_MAX * 86_400:
        raise WhatIfError(f"the failure lasts more than {_DAYS_MAX} days: give a shorter time")
    lost = nodes_of(dump, selector)
    with _running(dump, seed, on_progress) as (cluster, stand_ins):
        hosts = [stand_ins.names[name] for name in lost]
        before = _ready_pods_by_workload(cluster)
        pods = len(_on_nodes(cluster, hosts))
        waiting = {key_of(pod) for pod in stand_ins.pods if not node_of(pod)}
        start = cluster.world.time
        for host in hosts:
            cluster.world.crash(host)
        watch = _Watch(cluster, before, on_progress)
        watch.run("the nodes are lost", start + seconds)
        unplaced = (pod for pod in cluster.observer.objects("pods") if not node_of(pod))
        pending = {key_of(pod): _pending_reason(pod) for pod in unplaced}
        for host in hosts:
            cluster.world.hosts[host].machine.restart()
        recovered = watch.run("the nodes are back", cluster.world.time + _RECOVERED_WITHIN_S, True)
        return OutageReport(
            nodes=tuple(lost),
            pods=pods,
            workloads=watch.outages(),
            pending={key: reason for key, reason in pending.items() if key not in waiting},
            recovered_s=cluster.world.time - start if recovered else None,
        )


def drain(
    dump: Dump,
    node: str,
    *,
    patience_s: float = 600.0,
    seed: int = 0,
    on_progress: Progress | None = None,
) -> DrainReport:
    """Simulate ``kubectl drain --ignore-daemonsets`` for a node, and return its course.

    Args:
        node: a node, or several, such as a zone, which are drained at once; see `nodes_of`.
        patience_s: the time limit of the drain.
        on_progress: called at intervals.

    Raises:
        WhatIfError: there is no such node, or the dump cannot be run.
    """
    names = nodes_of(dump, node)
    node = names[0] if len(names) == 1 else node
    with _running(dump, seed, on_progress) as (cluster, stand_ins):
        hosts = [stand_ins.names[name] for name in names]
        there = _on_nodes(cluster, hosts)
        known = {uid_of(pod): pod for pod in cluster.observer.objects("pods")}
        start = cluster.world.time
        client = cluster.client()
        for host in hosts:
            cluster.world.hosts[ADMIN_HOST].machine.spawn(
                Drain(host, at_s=0.0).perform, client, name=f"drain {host}"
            )
        blocked: Counter[str] = Counter()
        left = there
        while left and cluster.world.time < start + patience_s:
            cluster.world.run_for(1.0)
            # kubectl does not wait for a successor that tolerates the cordon.
            left = [pod for pod in _on_nodes(cluster, hosts) if uid_of(pod) in known]
            waiting = [pod for pod in left if not is_being_deleted(pod)]
            blocked.update(dict.fromkeys(_blocking_budgets(cluster, waiting), 1))
            if on_progress is not None:
                on_progress(f"{len(left)} pods left on {node}", cluster.world.time - start)
        seconds = None if left else cluster.world.time - start
        cluster.world.run_for(2 * _STEP_S)
        staying = set(map(uid_of, [*left, *cluster.observer.objects("pods")]))
        gone = [pod for uid, pod in known.items() if uid not in staying]
        moves, pending = _successors(cluster, stand_ins, gone, known)
        return DrainReport(
            node=node,
            pods=len(there),
            seconds=seconds,
            blocked=dict(blocked),
            left=tuple(key_of(pod) for pod in left),
            pending=pending,
            moves=moves,
        )


# A dump that runs --------------------------------------------------------------------------------


@contextmanager
def _running(
    dump: Dump, seed: int, on_progress: Progress | None
) -> Iterator[tuple[SimulatedCluster, StandIns]]:
    """Start a simulated copy of a dumped cluster, with its pods on their nodes."""
    stand_ins = stand_ins_of(dump)
    with SimulatedCluster(stand_ins.topology, seed, timing="ideal") as cluster:
        if on_progress is not None:
            on_progress(f"starting {stand_ins.topology.nodes} nodes", 0.0)
        try:
            cluster.wait_until_ready(_SETTLED_WITHIN_S)
        except NotReady as problem:
            raise WhatIfError(f"the simulated cluster does not come up: {problem}") from problem
        cluster.call(lambda client: _apply_stand_ins(client, stand_ins))
        cluster.world.run_for(_STEP_S)  # until each namespace has its service account
        cluster.call(lambda client: apply(client, [*stand_ins.pods, *stand_ins.workloads]))
        until = cluster.world.time + _SETTLED_WITHIN_S
        while cluster.world.time < until:
            pods = cluster.observer.objects("pods")
            waiting = sum(not is_true(pod, "Ready") for pod in pods if node_of(pod))
            if not waiting:
                break
            if on_progress is not None:
                on_progress(f"starting pods, {waiting} to go", cluster.world.time)
            cluster.world.run_for(_STEP_S)
        cluster.world.run_for(_STEP_S)
        yield cluster, stand_ins


async def _apply_stand_ins(client: Client, stand_ins: StandIns) -> None:
    nodes = client.resource("nodes")
    for name, patch in stand_ins.node_patches.items():
        await nodes.patch(name, patch)
    await apply(client, stand_ins.surroundings)


# Looking at it -----------------------------------------------------------------------------------


class _Watch:
    """Records which workloads have too few ready pods, at every step."""

    def __init__(
        self, cluster: SimulatedCluster, before: Mapping[str, int], on_progress: Progress | None
    ) -> None:
        self._cluster = cluster
        self._before = before
        self._on_progress = on_progress
        self._start = cluster.world.time
        self._fewest = dict(before)
        self._seconds: Counter[str] = Counter()

    def run(self, phase: str, until: float, until_recovered: bool = False) -> bool:
        """Run for some time, or until all workloads have recovered; return whether they have."""
        recovered = False
        while not (recovered and until_recovered):
            step = min(_STEP_S, until - self._cluster.world.time)
            if step < _CLOCK_STEP_S:
                break  # what is left is rounding, for which no time passes
            self._cluster.world.run_for(step)
            ready = _ready_pods_by_workload(self._cluster)
            missing = 0
            for workload, count in self._before.items():
                there = ready.get(workload, 0)
                self._fewest[workload] = min(self._fewest[workload], there)
                if there < count:
                    self._seconds[workload] += step  # type: ignore[assignment]
                    missing += count - there
            recovered = not missing
            if self._on_progress is not None:
                text = f"{phase}, {missing} pods missing"
                self._on_progress(text, self._cluster.world.time - self._start)
        return recovered

    def outages(self) -> tuple[WorkloadOutage, ...]:
        """Return the workloads with outages, longest first."""
        outages = [
            WorkloadOutage(workload, self._before[workload], self._fewest[workload], seconds)
            for workload, seconds in self._seconds.items()
        ]
        return tuple(sorted(outages, key=lambda outage: (-outage.seconds, outage.workload)))


def _ready_pods_by_workload(cluster: SimulatedCluster) -> dict[str, int]:
    """Return the number of ready pods of each workload, except for DaemonSets."""
    lost = {
        name_of(node) for node in cluster.observer.objects("nodes") if not is_true(node, "Ready")
    }
    lost |= {
        host for host in cluster.topology.node_names if not cluster.world.hosts[host].machine.up
    }
    counts: Counter[str] = Counter()
    for pod in cluster.observer.objects("pods"):
        if belongs_to_node(pod):
            continue
        works = is_true(pod, "Ready") and node_of(pod) not in lost
        counts[workload_of(pod)] += works
    return dict(counts)


def _on_nodes(cluster: SimulatedCluster, hosts: list[str]) -> list[Object]:
    pods = cluster.observer.objects("pods")
    return [pod for pod in pods if node_of(pod) in hosts and not belongs_to_node(pod)]


def _successors(
    cluster: SimulatedCluster, stand_ins: StandIns, gone: Sequence[Object], known: Container[str]
) -> tuple[dict[str, str], dict[str, str]]:
    """Return the node of each deleted pod's replacement, or why there is none.

    Args:
        cluster: the cluster after the drain.
        stand_ins: maps simulated nodes to those in the dump.
        known: the uids of all pods before the drain.
    """
    names = {host: name for name, host in stand_ins.names.items()}
    created: defaultdict[tuple[str, str], list[Object]] = defaultdict(list)
    for pod in cluster.observer.objects("pods"):
        if uid_of(pod) not in known:
            created[owner_kind(pod), workload_of(pod)].append(pod)
    moves, pending = {}, {}
    for pod in gone:
        successors = created[owner_kind(pod), workload_of(pod)]
        if not successors or owner_of_controller(pod) is None:
            moves[key_of(pod)] = ""
            continue
        same = [successor for successor in successors if name_of(successor) == name_of(pod)]
        successor = (same or successors)[0]
        successors.remove(successor)
        host = node_of(successor)
        moves[key_of(pod)] = names.get(host, host)
        if not host:
            pending[key_of(pod)] = _pending_reason(successor)
    return moves, pending


def _pending_reason(pod: Object) -> str:
    condition = get_condition(pod, "PodScheduled")
    return str(condition.get("message", "")) if condition else "the scheduler has not tried it yet"


def _blocking_budgets(cluster: SimulatedCluster, pods: Sequence[Object]) -> list[str]:
    """Return the budgets that forbid the eviction of one of these pods now."""
    return [
        key_of(budget)
        for budget in cluster.observer.objects("poddisruptionbudgets")
        if not field(budget, "status", "disruptionsAllowed")
        and any(selects(budget, pod) for pod in pods)
    ]
