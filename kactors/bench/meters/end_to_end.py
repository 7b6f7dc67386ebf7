"""The benchmark mode ``end-to-end``: measures the scheduling of pods in a whole control plane.

All components run in one process; see `kactors.bench.meters.cluster`. Real time is measured, while
the delays of churn and sleep operations are virtual.
"""

from collections.abc import Iterable
from functools import partial
from typing import Final

from kactors.actors import System
from kactors.actors.errors import leaves
from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.gated_fields import gated_input
from kactors.api.meta import get_condition, key_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.bench.clock import cpu_ns
from kactors.bench.errors import BenchError, WorkloadRefused
from kactors.bench.meters.cluster import CLIENT, BenchCluster, bench_world
from kactors.bench.meters.pending_pods import Goal, stuck
from kactors.bench.meters.profiling import MeasuredCore
from kactors.bench.meters.steps import WORKERS, Steps, check_controllers
from kactors.bench.progress import Progress
from kactors.bench.results.record import Baseline, WorkloadRecord
from kactors.bench.settings import Settings
from kactors.bench.workloads.config import Workload
from kactors.bench.workloads.gates import open_gates
from kactors.bench.workloads.workload_warnings import sample_objects
from kactors.client.errors import ClientError
from kactors.client.informer import SharedInformerFactory
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import GroupVersionResource
from kactors.runtime import move_on_after, open_nursery, sleep
from kactors.scheduler.config import SchedulerConfig

#: Upstream's timeout for pods to be scheduled, in seconds.
_PATIENCE: Final = 600.0
_BASELINE_PUTS: Final = 2000
_BASELINE_BYTES: Final = 900


class EndToEndRun(Steps):
    """One run of a workload.

    Args:
        record: receives the results.
        progress: called with the progress.
        seed: the seed of the simulated world.
        masters: the number of control plane nodes.
        settings: the scheduler's configuration and plugins.
    """

    def __init__(
        self,
        record: WorkloadRecord,
        progress: Progress,
        *,
        seed: int = 0,
        masters: int = 1,
        settings: Settings | None = None,
    ) -> None:
        super().__init__(record, progress)
        self._seed = seed
        self._masters = masters
        self._settings = settings or Settings()
        self._cores: list[MeasuredCore] = []

    def run(self) -> None:
        """Execute all operations of the workload.

        Raises:
            WorkloadRefused: an apiserver refuses an object.
            Stuck: no pod was scheduled for a long time.
            BenchError: the workload requires a controller that is not available.
        """
        check_controllers(self._record.workload, "end to end")
        _check_objects(self._record.workload)
        with bench_world(self._seed) as world:
            cluster = BenchCluster(world, self._masters, self._seed, self._new_core)
            try:
                world.call(CLIENT, partial(self._main, cluster))
            except ExceptionGroup as group:
                raise next(leaves(group)) from group
            finally:
                # A supervisor restarts the scheduler, which would hide the exception of a plugin.
                for core in self._cores:
                    if core.error is not None:
                        raise core.error

    def _new_core(self, _default: SchedulerConfig, seed: int) -> MeasuredCore:
        self._cores.append(MeasuredCore(self._record, self._watcher, self._settings, seed))
        return self._cores[-1]

    async def _main(self, cluster: BenchCluster, system: System) -> None:
        """Run the workload's operations against the cluster."""
        self._client = await cluster.admin(system)
        self._record.baseline = await _bare_writes(cluster, system)
        async with open_nursery() as nursery:
            informers = SharedInformerFactory(self._client, nursery.start_soon)
            pods = informers.informer("pods")
            self._pods, self._cluster = pods.lister, cluster
            pods.add_handler(self._watcher)
            nodes = informers.informer("nodes")
            await informers.wait_for_cache_sync()
            try:
                await self._run_operations(nursery)
            finally:
                self._record.pods = list(pods.lister.list())
                self._record.nodes = list(nodes.lister.list())
            nursery.cancel_scope.cancel()

    def _client_for(self, obj: Object) -> ResourceClient:
        """Return the client for an object's kind."""
        resource = REGISTRY.of_kind(obj.get("apiVersion") or "v1", obj["kind"])
        return self._client.resource(GroupVersionResource.of(resource))

    async def _store(self, obj: Object) -> None:
        try:
            await self._client_for(obj).create(obj)
        except (ApiError, ClientError) as problem:
            if isinstance(problem, AlreadyExists) and (obj["kind"] == "Namespace" or uid_of(obj)):
                return  # every cluster has some objects of a dump, such as the Service kubernetes
            raise WorkloadRefused(
                f"{obj['kind']} {key_of(obj)} cannot be created: {problem}"
            ) from problem

    async def _remove(self, obj: Object) -> None:
        try:
            options = {"gracePeriodSeconds": 0}
            await self._client_for(obj).delete(name_of(obj), namespace_of(obj), options=options)
        except NotFound:
            return  # evicted meanwhile

    def _pods_in(self, namespace: str) -> Iterable[Object]:
        return self._pods.list(namespace)

    async def _reach(self, goal: Goal) -> None:
        with move_on_after(_PATIENCE):
            await self._watcher.reach(goal)
        if not goal.is_met:
            first = self._pods.get_by_key(next(iter(goal.left))) or {}
            condition = get_condition(first, "PodScheduled") or {}
            state = f"are not scheduled after {_PATIENCE:g} s of virtual time"
            raise stuck(goal.left, state, condition.get("message", ""))

    def _cpu_seconds(self) -> float:
        return cpu_ns() / 1e9

    async def _settle(self) -> None:
        """Begin at once, as upstream's benchmark does."""

    async def _stop(self) -> None:
        scheduler = self._cluster.schedulers[-1]
        while scheduler.recorder.unwritten:
            await sleep(0.001)
        if scheduler.recorder.dropped:
            raise BenchError(f"{scheduler.recorder.dropped} events were never written")
        self._record_cpu_time(self._cpu_seconds())


def _check_objects(workload: Workload) -> None:
    """Check that the API server takes a workload's objects as they are meant.

    Raises:
        BenchError: it does not; the message contains an alternative.
    """
    gates = open_gates(workload.gates)
    for obj in sample_objects(workload.operations):
        claims = field(obj, "spec", "resourceClaims", default=()) if obj["kind"] == "Pod" else ()
        if REGISTRY.find_kind(obj.get("apiVersion") or "v1", obj["kind"]) is None:
            problem = f"does not serve the kind {obj['kind']} in {obj.get('apiVersion')}"
        elif gate := next((gate for _, gate in gated_input(obj) if gate in gates), ""):
            problem = f"cannot turn on the feature gate {gate}"
        elif not obj.get("status") and any(
            "resourceClaimTemplateName" in claim for claim in claims
        ):
            problem = "has no controller that creates ResourceClaims from templates"
        else:
            continue
        raise BenchError(
            f"{workload.title}: the control plane {problem}: measure it with --meter algorithm"
        )


async def _bare_writes(cluster: BenchCluster, system: System) -> Baseline:
    """Measure the throughput of etcd alone as a baseline, with the same number of writers."""
    etcd = cluster.etcd(system)
    body = bytes(_BASELINE_BYTES)
    left = iter(range(_BASELINE_PUTS))

    async def worker() -> None:
        for number in left:
            await etcd.put(b"/bench/%d" % number, body)

    began = cpu_ns()
    async with open_nursery() as nursery:
        for _ in range(WORKERS):
            nursery.start_soon(worker)
    rate = _BASELINE_PUTS * 1e9 / (cpu_ns() - began)
    return Baseline("BaselineEtcdPuts", "bare writes to etcd", rate, "writes/s")
