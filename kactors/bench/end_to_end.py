"""The benchmark mode ``end-to-end``: measures the scheduling of pods in a whole control plane.

All components run in one process; see `kactors.bench.cluster`. Pods are created by as many
concurrent workers as upstream's, and are complete when an informer reports their nodes. Real time
is measured, while the delays of churn and sleep operations are virtual.

Source: kubernetes test/integration/scheduler_perf/executor.go.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator
from functools import partial
from typing import Final

from kactors.actors import System
from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.gated_fields import gated_input
from kactors.api.meta import key_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.bench import making
from kactors.bench.churning import Ticks
from kactors.bench.clock import cpu_ns, wall_ns
from kactors.bench.cluster import CLIENT, BenchCluster, bench_world
from kactors.bench.config import Workload
from kactors.bench.cpu_profile import CpuProfile
from kactors.bench.errors import BenchError, Stuck, WorkloadRefused
from kactors.bench.gates import open_gates
from kactors.bench.operations import (
    AllocateClaims,
    Barrier,
    Churn,
    CreateAny,
    CreateDriver,
    CreateNamespaces,
    CreateNodes,
    CreateObjects,
    CreatePods,
    DeletePods,
    Operation,
    Sleep,
    StartCollecting,
    StartProfile,
    StopCollecting,
    StopProfile,
    UpdateAny,
)
from kactors.bench.pending_pods import PodWatcher
from kactors.bench.profiling import MeasuredCore, watch_plugins
from kactors.bench.progress import Progress
from kactors.bench.record import Baseline, Record
from kactors.bench.settings import Settings
from kactors.bench.throughput import Throughput
from kactors.bench.workload_warnings import sample_objects
from kactors.client.errors import ClientError
from kactors.client.informer import SharedInformerFactory
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import GroupVersionResource
from kactors.client.rest import Client
from kactors.runtime import current_time_ns, move_on_after, open_nursery, sleep, sleep_forever
from kactors.scheduler.config import SchedulerConfig

#: The number of workers with which upstream creates pods.
_WORKERS: Final = 30
#: Upstream's timeout for pods to be scheduled, in seconds.
_PATIENCE: Final = 600.0
_BASELINE_PUTS: Final = 2000
_BASELINE_BYTES: Final = 900
_SETTLE: Final = 1.0
#: Upstream counts the scheduled pods this often, in seconds.
_POLL: Final = 1.0


class EndToEndRun:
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
        record: Record,
        progress: Progress,
        *,
        seed: int = 0,
        masters: int = 1,
        settings: Settings | None = None,
    ) -> None:
        self._record = record
        self._seed = seed
        self._masters = masters
        self._settings = settings or Settings()
        self._began_cpu: int | None = None
        self._watcher = PodWatcher(record, progress, wall_ns)
        self._namespaces: set[str] = set()
        self._cpu_profile = CpuProfile()

    def run(self) -> None:
        """Execute all operations of the workload.

        Raises:
            Refused: an apiserver refuses an object.
            Stuck: no pod was scheduled for a long time.
            BenchError: the workload requires a controller that is not available.
        """
        _check_controllers(self._record.workload)
        _check_objects(self._record.workload)
        with bench_world(self._seed) as world:
            cluster = BenchCluster(world, self._masters, self._seed, self._new_core)
            try:
                world.call(CLIENT, partial(self._main, cluster))
            except ExceptionGroup as group:
                raise _first_problem(group) from group
            finally:
                self._cpu_profile.stop()

    def _new_core(self, config: SchedulerConfig, seed: int) -> MeasuredCore:
        settings, record = self._settings, self._record
        config = settings.config_for(record.workload) or config
        registry = settings.registry()
        core = MeasuredCore(record, wall_ns, config, seed=seed, registry=registry)
        if settings.profile:
            record.profile = watch_plugins(core)
        return core

    async def _main(self, cluster: BenchCluster, system: System) -> None:
        """Run the workload's operations against the cluster."""
        client = await cluster.admin(system)
        self._record.baseline = await _bare_writes(cluster, system)
        async with open_nursery() as nursery:
            informers = SharedInformerFactory(client, nursery.start_soon)
            pods = informers.informer("pods")
            self._pods, self._cluster = pods.lister, cluster
            pods.add_handler(self._watcher)
            nodes = informers.informer("nodes")
            await informers.wait_for_cache_sync()
            try:
                for operation in self._record.workload.operations:
                    if isinstance(operation, Churn):
                        await self._ensure_namespace(client, operation.namespace)
                        nursery.start_soon(self._churn, client, operation)
                    elif isinstance(operation, DeletePods) and operation.goes_on:
                        nursery.start_soon(self._delete_pods, client, operation)
                    else:
                        await self._run_operation(client, operation)
                await sleep(_SETTLE)  # until what was deleted last is seen to be gone
                self._record.complete = True
            finally:
                self._record.pods = list(pods.lister.list())
                self._record.nodes = list(nodes.lister.list())
            nursery.cancel_scope.cancel()

    async def _run_operation(self, client: Client, operation: Operation) -> None:
        match operation:
            case CreateNodes():
                nodes = list(making.nodes(operation))
                await _all(nodes, partial(_create, client))
                storage = (making.storage_node(operation, name_of(node)) for node in nodes)
                await _all((part for part in storage if part), partial(_create, client))
            case CreateNamespaces():
                await _all(making.namespaces(operation), partial(_create, client))
            case CreatePods():
                await self._create_pods(client, operation)
            case Barrier():
                await self._wait(operation)
            case Sleep(seconds=seconds):
                await sleep(seconds)
            case CreateObjects(objects=objects):
                for first in (True, False):  # pods come when everything else is there
                    batch = (obj for obj in objects if (obj["kind"] != "Pod") is first)
                    await _all(batch, partial(self._create, client))
            case CreateAny():
                await _all(making.any_objects(operation), partial(self._create, client))
            case DeletePods():
                await self._delete_pods(client, operation)
            case StartCollecting():
                self._start_collecting()
            case StopCollecting():
                await self._stop()
            case StartProfile() | StopProfile():
                self._cpu_profile.switch(operation)

    async def _delete_pods(self, client: Client, operation: DeletePods) -> None:
        selector = operation.selector
        for pod in list(self._pods.list(operation.namespace)):
            if selector is None or selector.matches(labels_of(pod)):
                self._record.deleted += 1
                await _delete_if_present(client, pod)
                if operation.per_second:
                    await sleep(1 / operation.per_second)

    def _start_collecting(self) -> None:
        self._watcher.collected = self._record.workload.collected
        self._began_cpu = cpu_ns()
        self._record.throughput = Throughput(wall_ns())

    async def _stop(self) -> None:
        """Stop the clock after the scheduler has written all pending updates of pods."""
        scheduler = self._cluster.schedulers[-1]
        while scheduler.recorder.unwritten:
            await sleep(0.001)
        if scheduler.recorder.dropped:
            raise BenchError(f"{scheduler.recorder.dropped} events were never written")
        self._record_cpu_time()

    def _record_cpu_time(self) -> None:
        if self._began_cpu is not None:
            self._record.cpu_seconds = (cpu_ns() - self._began_cpu) / 1e9
            self._began_cpu = self._watcher.collected = None

    async def _create_pods(self, client: Client, operation: CreatePods) -> None:
        await self._ensure_namespace(client, operation.namespace)
        pods = list(making.pods(operation))
        if operation.measured:
            self._start_collecting()
        try:
            await _all(pods, partial(self._create_pod, client))
            await self._wait(operation)
            if not operation.goes_on:
                with move_on_after(_POLL):
                    await self._watcher.wait((operation.namespace,))
                self._watcher.warn_if_pending(operation, [key_of(pod) for pod in pods])
            if operation.measured:
                await self._stop()
        finally:
            if operation.measured:
                self._record_cpu_time()

    async def _create(self, client: Client, obj: Object) -> None:
        """Create an object; for a pod, create its namespace first."""
        if obj["kind"] == "Pod":
            await self._ensure_namespace(client, namespace_of(obj))
            await self._create_pod(client, obj)
        else:
            await _create(client, obj)

    async def _create_pod(self, client: Client, pod: Object) -> None:
        self._watcher.created(key_of(pod), namespace_of(pod), labels_of(pod))
        await _create(client, pod)

    async def _ensure_namespace(self, client: Client, name: str) -> None:
        if name not in self._namespaces:
            self._namespaces.add(name)
            await _create(client, making.namespace(name))

    async def _wait(self, operation: Barrier | CreatePods) -> None:
        for goal in self._watcher.goals(operation):
            with move_on_after(_PATIENCE):
                await self._watcher.reach(goal)
            if not goal.is_met:
                raise Stuck(
                    f"{len(goal.left)} pods are not scheduled after {_PATIENCE:g} s of virtual "
                    f"time, the first of them {next(iter(goal.left))}: make the nodes larger or "
                    "the pods fewer"
                )

    async def _churn(self, client: Client, churn: Churn) -> None:
        """Create and delete the churn's objects at every tick."""
        ticks = Ticks(churn, current_time_ns())
        while ticks.next_ns is not None:
            await sleep(max(ticks.next_ns - current_time_ns(), 0) / 1e9)
            for created, obj in ticks.due(current_time_ns()):
                if created and obj["kind"] == "Pod":
                    await self._create_pod(client, obj)
                elif created:
                    await _create(client, obj)
                else:
                    await _delete_if_present(client, obj)
        await sleep_forever()


def _check_controllers(workload: Workload) -> None:
    """Check that a workload does not require missing controllers.

    Raises:
        BenchError: the combination is impossible; the message contains an alternative.
    """
    for operation in workload.operations:
        needs = isinstance(operation, AllocateClaims | CreateDriver | UpdateAny) or (
            isinstance(operation, CreatePods)
            and (operation.claim is not None or operation.seconds > 0)
        )
        if needs:
            raise BenchError(
                f"{workload.title}: {type(operation).__name__} needs claims, devices or changes, "
                "for which there are no controllers end to end: measure it with --meter algorithm"
            )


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
            problem = "has no controller that creates claims from templates"
        else:
            continue
        raise BenchError(
            f"{workload.title}: the control plane {problem}: measure it with --meter algorithm"
        )


def _first_problem(group: ExceptionGroup[Exception]) -> Exception:
    """Return a single exception from a group, whose others usually have the same cause."""
    first = group.exceptions[0]
    return _first_problem(first) if isinstance(first, ExceptionGroup) else first


def _client_for(client: Client, obj: Object) -> ResourceClient:
    """Return the client for an object's kind."""
    resource = REGISTRY.of_kind(obj.get("apiVersion") or "v1", obj["kind"])
    return client.resource(GroupVersionResource.of(resource))


async def _create(client: Client, obj: Object) -> None:
    """Create an object; a namespace may exist already."""
    try:
        await _client_for(client, obj).create(obj)
    except AlreadyExists:
        if obj["kind"] != "Namespace":
            raise
    except (ApiError, ClientError) as problem:
        raise WorkloadRefused(
            f"{obj['kind']} {key_of(obj)} cannot be created: {problem}"
        ) from problem


async def _delete_if_present(client: Client, obj: Object) -> None:
    try:
        options = {"gracePeriodSeconds": 0}
        await _client_for(client, obj).delete(name_of(obj), namespace_of(obj), options=options)
    except NotFound:
        return  # evicted meanwhile


async def _all(objects: Iterable[Object], work: Callable[[Object], Awaitable[None]]) -> None:
    """Call a function for each object, with limited concurrency."""
    left: Iterator[Object] = iter(objects)

    async def worker() -> None:
        for obj in left:
            await work(obj)

    async with open_nursery() as nursery:
        for _ in range(_WORKERS):
            nursery.start_soon(worker)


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
        for _ in range(_WORKERS):
            nursery.start_soon(worker)
    rate = _BASELINE_PUTS * 1e9 / (cpu_ns() - began)
    return Baseline("BaselineEtcdPuts", "bare writes to etcd", rate, "writes/s")
