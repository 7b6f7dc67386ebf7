"""The benchmark mode ``algorithm``: measures the scheduler's core without a cluster.

It measures everything that the core does with a pod, from the queue to the confirmed binding,
without messages, tasks or storage. When no pod can be scheduled, the core's virtual time is
advanced to the next timer.
"""

import fnmatch
from collections.abc import Iterable
from functools import partial
from typing import Final

import attrs

from kactors.api.errors import MalformedQuantity
from kactors.api.gated_fields import without_gated_fields
from kactors.api.meta import key_of, namespace_of
from kactors.api.objects import Object, field
from kactors.bench.clock import cpu_ns, wall_ns
from kactors.bench.errors import Stuck, WorkloadRefused
from kactors.bench.meters.claim_allocation import allocate_claims
from kactors.bench.meters.cpu_profile import CpuProfile
from kactors.bench.meters.model_cluster import ModelCluster
from kactors.bench.meters.pending_pods import PendingPods, stuck
from kactors.bench.meters.profiling import MeasuredCore
from kactors.bench.notices import omission
from kactors.bench.progress import Progress, silent
from kactors.bench.results.record import Baseline, WorkloadRecord
from kactors.bench.results.throughput import Throughput
from kactors.bench.settings import Settings
from kactors.bench.workloads import making
from kactors.bench.workloads.churning import Paced, Ticks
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
from kactors.runtime.random import stream
from kactors.scheduler.effects import AwaitVolumes, Effect, EvictPod, PatchPodStatus, WriteObject
from kactors.scheduler.schedule_one import SchedulingAttempt

#: Unschedulable pods are flushed every five minutes; pods still pending after two stay so.
_PATIENCE_NS: Final = 700_000_000_000
#: Attempts between two checks of the clock and of background operations.
_TURN: Final = 64
#: Pods with which the plain form is measured; more would take longer than the rest.
_BASELINE_PODS: Final = 20
_OF_DEVICES: Final = ("DeviceClass", "DeviceTaintRule", "ResourceClaim", "ResourceSlice")


class AlgorithmRun:
    """One run of a workload.

    Args:
        record: receives the results.
        progress: called with the progress.
        seed: the seed of the scheduler's random decisions.
        vector: the implementation of the algorithm; see `kactors.scheduler.vector`.
        settings: the scheduler's configuration and plugins.

    Attributes:
        model: the objects of the cluster.
    """

    def __init__(
        self,
        record: WorkloadRecord,
        progress: Progress,
        *,
        seed: int = 0,
        vector: bool = True,
        settings: Settings | None = None,
    ) -> None:
        self._record = record
        self._progress = progress
        settings = settings or Settings()
        self._pending = PendingPods(record, self._now_ns)
        self._core = MeasuredCore(record, self._pending, settings, seed, vector=vector)
        self.model = ModelCluster(self._core, self._now_ns)
        self._chance = stream(seed, "claims")
        self._ticks: list[Ticks] = []
        self._paced: list[Paced] = []
        self._skipped_ns = 0
        self._reasons: dict[str, str] = {}  # why each pod was not scheduled
        self._gates = settings.open_gates(record.workload)
        self._cpu_profile = CpuProfile()
        self._began_cpu: int | None = None

    def run(self) -> None:
        """Execute all operations of the workload.

        Raises:
            Stuck: pods cannot be scheduled, and nothing will change that.
            WorkloadRefused: an object has a malformed quantity.
        """
        try:
            for operation in self._record.workload.operations:
                self._run_operation(operation)
            self._record.complete = True
        except MalformedQuantity as problem:
            raise WorkloadRefused(f"an object cannot be created: {problem}") from problem
        finally:
            self._stop_collecting()
            self._record.nodes = list(self.model.nodes.values())
            self._record.pods = list(self.model.pods.values())
            self._record.resized = frozenset(self.model.resized)
            self._record.devices = frozenset(self.model.device_resources())
            self._cpu_profile.stop()

    def _run_operation(self, operation: Operation) -> None:
        match operation:
            case CreateNodes():
                self._create_nodes(operation)
            case CreateNamespaces():
                for namespace in making.namespaces(operation):
                    self._create_object(namespace)
            case CreatePods():
                self._create_pods(operation)
            case Barrier():
                self._wait(operation)
            case Churn():
                self._ticks.append(Ticks(operation, self._now_ns()))
            case Sleep(seconds=seconds):
                self._sleep(seconds)
            case StartCollecting():
                self._start_collecting()
            case StopCollecting():
                self._stop_collecting()
            case StartProfile() | StopProfile():
                self._cpu_profile.switch(operation)
            case _:
                self._do_to_objects(operation)

    def _create_nodes(self, operation: CreateNodes) -> None:
        for node in making.nodes(operation):
            self.model.put(node)
            storage = making.storage_node(operation, node["metadata"]["name"])
            if storage is not None:
                self.model.put(storage)

    def _do_to_objects(self, operation: Operation) -> None:
        """Create, update or delete objects other than pods and nodes."""
        model = self.model
        match operation:
            case CreateAny():
                for obj in making.any_objects(operation):
                    self._create_object(obj)
            case CreateObjects(objects=objects):
                for new_object in objects:
                    self._create_object(new_object)
            case CreateDriver(nodes=pattern):
                for name in fnmatch.filter(model.nodes, pattern):
                    model.put(making.device_slice(operation, name))
            case AllocateClaims(namespace=namespace):
                claims = model.of_kind("ResourceClaim", namespace)
                others = [obj for kind in _OF_DEVICES for obj in model.of_kind(kind)]
                for claim in allocate_claims(claims, others, model.nodes.values(), self._chance):
                    model.put(claim)
            case UpdateAny():
                steps = (
                    partial(self._update, operation, obj) for obj in making.any_objects(operation)
                )
                self._pace(Paced(steps, operation.per_second, self._now_ns()), goes_on=False)
            case DeletePods():
                uids = model.select(operation.namespace, operation.selector)
                deletions = [partial(self._delete_pod, uid) for uid in uids]
                paced = Paced(deletions, operation.per_second, self._now_ns())
                self._pace(paced, goes_on=operation.goes_on)

    def _update(self, operation: UpdateAny, obj: Object) -> None:
        if not self.model.update(self.model.as_created(obj), operation.subresources):
            text = (
                f"step {operation.index} updates missing objects: create them in an earlier step, "
                "or correct the names"
            )
            self._record.warnings.append(omission("update-of-missing", text))

    def _sleep(self, seconds: float) -> None:
        """Let the scheduler and the background operations work for a time."""
        alarm = Paced((), 0, self._now_ns() + int(seconds * 1e9))
        self._paced.append(alarm)
        while alarm.next_ns is not None:
            if not self._schedule_some():
                self._skip_idle_time()
            self._beside()

    def _pace(self, paced: Paced, *, goes_on: bool) -> None:
        """Start an operation with a limited rate; wait for its end unless it ``goes_on``."""
        self._paced.append(paced)
        while not goes_on and paced.next_ns is not None:
            self._beside()
            if not self._schedule_some() and paced.next_ns is not None:
                self._skipped_ns += max(paced.next_ns - self._now_ns(), 0)

    # -- pods ------------------------------------------------------------------------------

    def _create_pods(self, operation: CreatePods) -> None:
        # Building the objects is not measured.
        pods = [self.model.as_created(pod) for pod in making.pods(operation)]
        volumes = [making.volume_and_claim(operation, pod) for pod in pods]
        keys = [pod["metadata"]["uid"] for pod in pods]
        self._ensure_namespace(operation.namespace)
        if operation.measured:
            self._start_collecting()
        for pod, storage in zip(pods, volumes, strict=True):
            self._create_pod(pod, storage or ())
        if operation.seconds:
            self._keep_steady(operation, keys)
        else:
            self._wait(operation)
        if not operation.seconds and not operation.goes_on:
            # Upstream looks only once a second, so the scheduler usually gets to these, too.
            while any(self._pending.is_left(key, attempted=True) for key in reversed(keys)):
                if not self._schedule_some():
                    break
            self._pending.warn_if_pending(operation, keys)
        if operation.measured:
            self._stop_collecting()

    def _keep_steady(self, operation: CreatePods, keys: list[str]) -> None:
        """Replace each pod by a new one as soon as it is scheduled, for the operation's duration.

        Raises:
            Stuck: not a single pod was scheduled.
        """
        places = {key: (number, 0) for number, key in enumerate(keys)}
        until_ns, replaced = self._now_ns() + int(operation.seconds * 1e9), 0
        while keys and (self._now_ns() < until_ns or not replaced):
            self._beside()
            attempt = self._core.schedule_one(self._now_ns())
            if attempt is not None:
                self._apply_attempt(attempt)
                uid = attempt.pod.uid
                if uid in places and not self._pending.is_left(uid):
                    number, turn = places.pop(uid)
                    self._remove_pod(uid)
                    pod = self.model.as_created(making.pod(operation, number, turn + 1))
                    self._create_pod(pod, making.volume_and_claim(operation, pod) or ())
                    places[pod["metadata"]["uid"]] = number, turn + 1
                    replaced += 1
                    continue
            can_go_on = attempt is not None or self._skip_idle_time()
            if not replaced and (not can_go_on or self._now_ns() >= until_ns):
                raise self._stuck(keys)
            if not can_go_on:
                return

    def _start_collecting(self) -> None:
        self._pending.collected = self._record.workload.collected
        self._began_cpu = cpu_ns()
        self._record.throughput = Throughput(wall_ns())

    def _stop_collecting(self) -> None:
        if self._began_cpu is not None and self._record.throughput is not None:
            self._record.cpu_seconds = (cpu_ns() - self._began_cpu) / 1e9
            self._began_cpu = self._pending.collected = None
            self._progress(self._record.throughput.count)

    def _create_object(self, obj: Object) -> None:
        obj = self.model.as_created(obj)
        self._ensure_namespace(namespace_of(obj))
        if obj["kind"] == "Pod":
            self._create_pod(obj)
        else:
            self.model.put(without_gated_fields(obj, self._gates))

    def _ensure_namespace(self, name: str) -> None:
        if name and self.model.find("Namespace", name) is None:
            self._create_object(making.namespace(name))

    def _create_pod(self, pod: Object, storage: Iterable[Object] = ()) -> None:
        for obj in storage:
            self.model.put(obj)
        metadata, spec, now_ns = pod["metadata"], pod["spec"], self._now_ns()
        uid, has_node = metadata["uid"], bool(spec.get("nodeName"))
        self._pending.created(
            uid, metadata["namespace"], metadata.get("labels"), now_ns, has_node=has_node
        )
        if spec.get("schedulingGates"):  # the API server gives it the condition of an attempt
            self._pending.tried(uid)
        self.model.put_pod(pod, now_ns)

    def _delete_pod(self, uid: str) -> None:
        if self._remove_pod(uid) is not None:
            self._record.deleted += 1

    def _remove_pod(self, uid: str) -> Object | None:
        self._pending.removed(uid)
        self._reasons.pop(uid, None)
        return self.model.remove_pod(uid)

    def _beside(self) -> None:
        """Execute due steps of background operations, and end the waits of Permit plugins."""
        now_ns = self._now_ns()
        for attempt in self._core.cycles.expire(now_ns):
            self._apply_attempt(attempt)
        for ticks in self._ticks:
            for created, obj in ticks.due(now_ns):
                if created:
                    self._create_object(obj)
                elif obj["kind"] == "Pod":
                    self._remove_pod(key_of(obj))
                else:
                    self.model.delete(obj)
        for paced in self._paced:
            paced.work(now_ns)

    # -- time and scheduling ---------------------------------------------------------------

    def _now_ns(self) -> int:
        return wall_ns() + self._skipped_ns

    def _wait(self, operation: Barrier | CreatePods) -> None:
        """Schedule until an operation's wait is over.

        Raises:
            Stuck: no further pod that counts was scheduled for a long time.
        """
        for goal in self._pending.goals(operation):
            # Churn is no progress, although it never stops binding pods.
            most, progress_ns = len(goal.reached), self._now_ns()
            while not goal.is_met:
                self._beside()
                is_idle = not any((self._schedule_some(), goal.is_met))
                can_go_on = not is_idle or self._skip_idle_time()
                if len(goal.reached) > most:
                    most, progress_ns = len(goal.reached), self._now_ns()
                if not can_go_on or self._now_ns() - progress_ns > _PATIENCE_NS:
                    raise self._stuck(list(goal.left))

    def _skip_idle_time(self) -> bool:
        """Advance the virtual time to the next timer; return False if there is none."""
        timers = (
            self._core.next_wake_ns(),
            *(schedule.next_ns for schedule in self._ticks),
            *(schedule.next_ns for schedule in self._paced),
        )
        wake_ns = min((time for time in timers if time is not None), default=None)
        if wake_ns is None:
            return False
        self._skipped_ns += max(wake_ns - self._now_ns(), 0)
        return True

    def _stuck(self, keys: list[str]) -> Stuck:
        return stuck(keys, "fit nowhere", self._reasons.get(keys[0], ""))

    def _schedule_some(self) -> bool:
        """Schedule some pods; return False if none was ready."""
        tried = False
        for _ in range(_TURN):
            attempt = self._core.schedule_one(self._now_ns())
            if attempt is None:
                break
            tried = True
            self._apply_attempt(attempt)
        if self._record.throughput is not None:
            self._progress(self._record.throughput.count)
        return tried

    def _apply_attempt(self, attempt: SchedulingAttempt) -> None:
        uid = attempt.pod.uid
        self._pending.tried(uid)
        binding = attempt.binding
        if binding is not None and not binding.waits_for:
            if len(binding.effects) > 1:
                self._write(binding.effects)
            self._core.cycles.bound(binding)
            pod = self.model.pods[uid]
            bound = {**pod, "spec": {**pod["spec"], "nodeName": binding.pod.node_name}}
            self.model.put_pod(bound, self._now_ns())
            self._pending.bound(uid, skipped_ns=self._skipped_ns)
        for effect in attempt.effects:
            if isinstance(effect, EvictPod):
                victim = self._remove_pod(effect.pod.uid)
                if victim is not None and field(victim, "spec", "nodeName"):
                    self._record.evicted.append(victim)
            elif isinstance(effect, WriteObject):
                self._write((effect,))
            elif isinstance(effect, PatchPodStatus) and effect.reason:
                self._reasons[uid] = effect.message

    def _write(self, effects: Iterable[Effect]) -> None:
        """Apply the changes that the scheduler writes before binding a pod."""
        last = None  # what is written in two parts, status and all else, changes once here
        for effect in effects:
            if isinstance(effect, WriteObject):
                if effect.obj is not last:
                    last = effect.obj
                    self.model.put(last if "kind" in last else {**last, "kind": effect.kind})
            elif isinstance(effect, AwaitVolumes):
                self.model.bind_volumes(effect.pod.namespace, effect.claims)


def plain_form(
    workload: Workload, *, seed: int = 0, settings: Settings | None = None
) -> Baseline | None:
    """Measure some pods of a workload without the vector implementation, as a baseline.

    They find the cluster as the earlier steps leave it, so that they preempt if the others do.
    Returns None if they cannot be scheduled, or need objects other than pods and nodes.
    """
    simple = (CreateNamespaces, CreateNodes, CreateObjects, CreatePods)
    steps = workload.operations
    measured = next(
        (step for step in steps if isinstance(step, CreatePods) and step.measured), None
    )
    if measured is None or not all(isinstance(step, simple) for step in steps):
        return None
    few = attrs.evolve(measured, count=min(measured.count, _BASELINE_PODS), seconds=0.0)
    setup = WorkloadRecord(attrs.evolve(workload, operations=steps[: steps.index(measured)]), "")
    record = WorkloadRecord(attrs.evolve(workload, operations=(few,)), "plain form")
    plain = AlgorithmRun(record, silent, seed=seed, vector=False, settings=settings)
    try:
        (run := AlgorithmRun(setup, silent, seed=seed, settings=settings)).run()
        for obj in run.model.objects():
            plain.model.put(obj)
        plain.run()
    except Stuck:
        return None
    return Baseline("BaselinePlainForm", "plain form", record.pods_per_cpu_second)
