"""Carries out the operations of a workload against an API server, simulated or live.

Pods are created by as many concurrent workers as upstream's, and are complete when a watch reports
their nodes.

Source: kubernetes test/integration/scheduler_perf/executor.go.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import Final

from kactors.api.meta import key_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, without
from kactors.bench.clock import wall_ns
from kactors.bench.errors import BenchError
from kactors.bench.meters.cpu_profile import CpuProfile
from kactors.bench.meters.pending_pods import Goal, PodWatcher
from kactors.bench.progress import Progress
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.results.throughput import Throughput
from kactors.bench.workloads import making
from kactors.bench.workloads.churning import Ticks
from kactors.bench.workloads.config import Workload
from kactors.bench.workloads.operations import (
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
from kactors.controllers.object_controller import parallelize
from kactors.runtime import Nursery, current_time_ns, move_on_after, sleep

#: The number of workers with which upstream creates pods.
WORKERS: Final = 30
_SETTLE: Final = 1.0
#: Upstream counts the scheduled pods this often, in seconds.
_POLL: Final = 1.0
#: Of existing objects, namespaces are created first, then all others, and pods last.
_TURNS: Final = {"Namespace": 0, "Pod": 2}


class Steps(ABC):
    """One run of a workload; a subclass talks to the API server, and feeds ``_watcher``.

    Args:
        record: receives the results.
        progress: called with the progress.
    """

    def __init__(self, record: WorkloadRecord, progress: Progress) -> None:
        self._record = record
        self._watcher = PodWatcher(record, progress, wall_ns)
        self._began_cpu: float | None = None
        self._namespaces: set[str] = set()
        self._cpu_profile = CpuProfile()

    @abstractmethod
    async def _store(self, obj: Object) -> None:
        """Create an object; a namespace, or an object with a UID, may exist already."""

    @abstractmethod
    async def _remove(self, obj: Object) -> None:
        """Delete an object at once, if it exists."""

    @abstractmethod
    def _pods_in(self, namespace: str) -> Iterable[Object]:
        """Return the pods of a namespace, as far as they are known."""

    @abstractmethod
    async def _reach(self, goal: Goal) -> None:
        """Wait until a goal is met, or raise `Stuck`."""

    @abstractmethod
    def _cpu_seconds(self) -> float:
        """Return the CPU time that the control plane has used so far."""

    @abstractmethod
    async def _settle(self) -> None:
        """Prepare for the measurement."""

    @abstractmethod
    async def _stop(self) -> None:
        """Call `_record_cpu_time` when the scheduler has written its Events."""

    async def _run_operations(self, nursery: Nursery) -> None:
        """Execute all operations; those that go on meanwhile get tasks in the nursery."""
        try:
            for operation in self._record.workload.operations:
                if isinstance(operation, Churn):
                    nursery.start_soon(self._churn, operation)
                elif isinstance(operation, DeletePods) and operation.goes_on:
                    nursery.start_soon(self._delete_pods, operation)
                else:
                    await self._run_operation(operation)
            if self._began_cpu is not None:  # the workload has no stopCollectingMetrics
                await self._stop()
            await sleep(_SETTLE)  # until what was deleted last is seen to be gone
            self._record.complete = True
        finally:
            self._record_cpu_time(self._cpu_seconds())
            self._cpu_profile.stop()

    async def _run_operation(self, operation: Operation) -> None:
        match operation:
            case CreateNodes():
                nodes = list(making.nodes(operation))
                await parallelize(WORKERS, nodes, self._store)
                storage = (making.storage_node(operation, name_of(node)) for node in nodes)
                await parallelize(WORKERS, (part for part in storage if part), self._store)
            case CreateNamespaces():
                await parallelize(WORKERS, making.namespaces(operation), self._store)
            case CreatePods():
                await self._create_pods(operation)
            case Barrier():
                await self._wait(operation)
            case Sleep(seconds=seconds):
                await sleep(seconds)
            case CreateObjects(objects=objects):
                for turn in range(3):
                    batch = (obj for obj in objects if _TURNS.get(obj["kind"], 1) == turn)
                    await parallelize(WORKERS, map(_as_new, batch), self._create)
            case CreateAny():
                await parallelize(WORKERS, making.any_objects(operation), self._create)
            case DeletePods():
                await self._delete_pods(operation)
            case StartCollecting():
                await self._start_collecting()
            case StopCollecting():
                await self._stop()
            case StartProfile() | StopProfile():
                self._cpu_profile.switch(operation)

    async def _delete_pods(self, operation: DeletePods) -> None:
        selector = operation.selector
        interval_ns = 1e9 / operation.per_second if operation.per_second else 0
        for pod in list(self._pods_in(operation.namespace)):
            if selector is None or selector.matches(labels_of(pod)):
                self._record.deleted += 1
                next_ns = current_time_ns() + interval_ns
                await self._remove(pod)
                await sleep(max(next_ns - current_time_ns(), 0) / 1e9)

    async def _start_collecting(self) -> None:
        await self._settle()
        self._watcher.collected = self._record.workload.collected
        self._began_cpu = self._cpu_seconds()
        self._record.throughput = Throughput(wall_ns())

    def _record_cpu_time(self, ended: float) -> None:
        if self._began_cpu is not None:
            self._record.cpu_seconds = ended - self._began_cpu
            self._began_cpu = self._watcher.collected = None

    async def _create_pods(self, operation: CreatePods) -> None:
        await self._ensure_namespace(operation.namespace)
        pods = list(making.pods(operation))
        if operation.measured:
            await self._start_collecting()
        await parallelize(WORKERS, pods, self._create)
        await self._wait(operation)
        if not operation.goes_on:
            with move_on_after(_POLL):
                await self._watcher.wait((operation.namespace,))
            self._watcher.warn_if_pending(operation, [key_of(pod) for pod in pods])
        if operation.measured:
            await self._stop()

    async def _create(self, obj: Object) -> None:
        """Create an object, and its namespace first."""
        await self._ensure_namespace(namespace_of(obj))
        if obj["kind"] == "Pod":
            self._watcher.created(key_of(obj), namespace_of(obj), labels_of(obj))
        await self._store(obj)

    async def _ensure_namespace(self, name: str) -> None:
        if name and name not in self._namespaces:
            await self._store(making.namespace(name))
            self._namespaces.add(name)  # not earlier, or other workers would overtake it

    async def _wait(self, operation: Barrier | CreatePods) -> None:
        for goal in self._watcher.goals(operation):
            await self._reach(goal)

    async def _churn(self, churn: Churn) -> None:
        """Create and delete the churn's objects at every tick."""
        ticks = Ticks(churn, current_time_ns())
        while ticks.next_ns is not None:
            await sleep(max(ticks.next_ns - current_time_ns(), 0) / 1e9)
            for created, obj in ticks.due(current_time_ns()):
                await (self._create if created else self._remove)(obj)


def _as_new(obj: Object) -> Object:
    """Return an object of another cluster without its version and its Service addresses."""
    for path in (("metadata", "resourceVersion"), ("spec", "clusterIP"), ("spec", "clusterIPs")):
        obj = without(obj, *path)
    return obj


def check_controllers(workload: Workload, place: str) -> None:
    """Check that a workload does not require missing controllers.

    Args:
        place: where they are missing, such as ``end to end``.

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
                f"{workload.title}: {type(operation).__name__} needs ResourceClaims, devices or "
                f"changes, for which there are no controllers {place}: measure it with --meter "
                "algorithm"
            )
