"""Runs a workload against a cluster in real time, and removes its objects afterwards."""

import asyncio
import secrets  # noqa: TID251 - live-only module
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, TypeVar

import attrs

from kactors.actors import System
from kactors.actors.errors import leaves
from kactors.actors.live_world import LiveWorld
from kactors.api.meta import get_condition, name_of, namespace_of
from kactors.api.objects import Object, field, replaced
from kactors.bench.clock import cpu_ns, wall_ns
from kactors.bench.errors import BenchError, Stuck
from kactors.bench.meters import process_usage
from kactors.bench.meters.adapting import PodAdapter, probe_objects
from kactors.bench.meters.external import (
    DEFAULT_NAME,
    ExternalScheduler,
    MetricsPort,
    takes_no_pods,
)
from kactors.bench.meters.live.api import EVENTS, PODS, Api, Kind
from kactors.bench.meters.live.kubeconfig import Endpoint, Kubeconfig
from kactors.bench.meters.live.metrics import Reading, free_port, histograms_between, read_metrics
from kactors.bench.meters.live.owned import LABEL, LEASES, Creator, remove_labelled
from kactors.bench.meters.live.processes import Child, own_control_plane, scheduler_process
from kactors.bench.meters.live.relay import Relay
from kactors.bench.meters.live.target import LiveTarget
from kactors.bench.meters.pending_pods import Goal
from kactors.bench.meters.steps import Steps, check_controllers
from kactors.bench.notices import doubt, omission, unmeasured
from kactors.bench.progress import Progress
from kactors.bench.results.record import ATTEMPT_LATENCY, SchedulerUsage, WorkloadRecord
from kactors.bench.workloads.config import Workload
from kactors.cluster.live.data_directory import DataDirectory
from kactors.evidence.notice import Notice
from kactors.runtime import Event, Nursery, current_host, move_on_after, open_nursery, sleep
from kactors.transport.streams import network_of

ResultT = TypeVar("ResultT")

#: A run fails after this many seconds in which no pod was scheduled.
_PATIENCE: Final = 60.0
_POLL_SECONDS: Final = 0.1
#: The scheduler has written all its Events when none has come for this many polls.
_QUIET_POLLS: Final = 15
#: The control plane is idle below this share of a core; it gets some seconds to become so.
_IDLE_SHARE: Final = 0.2
_IDLE_POLLS: Final = 20
#: A scheduler of the cluster gets this long to take a pod; Volcano looks once a second.
_RIVAL_SECONDS: Final = 2.5
_METRICS_SECONDS: Final = 20.0
#: Linux reports CPU time in steps of 10 ms, which are 5% of this.
_COARSE_SECONDS: Final = 0.2


def run_live(record: WorkloadRecord, progress: Progress, target: LiveTarget, masters: int) -> None:
    """Run a workload; the record has the results so far even if this is interrupted.

    Raises:
        BenchError: the workload cannot be completed, or its objects cannot be removed.
    """
    check_controllers(record.workload, "in a live measurement")
    record.warnings += _ignored_settings(record.workload, target)
    run, kinds = secrets.token_hex(4), dict[Kind, None]()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory(prefix="kactors-bench-")))
        kubeconfig, pids = target.kubeconfig, list(target.pids)
        if kubeconfig is None:
            data = folder / "cluster"
            plane = own_control_plane(data, masters, with_scheduler=target.scheduler is None)
            pids.append(stack.enter_context(plane).process.pid)
            kubeconfig = Kubeconfig.read(data / "kubeconfig")
        endpoint = kubeconfig.endpoint()
        if target.kubeconfig is not None:
            # In a loop of its own, so that it runs however the first one ends.
            stack.callback(_remove_run, kubeconfig, kinds, run, target)

        async def measure(api: Api) -> None:
            relay = None if target.kubeconfig else Relay(DataDirectory(data), endpoint)

            async def start_scheduler(
                scheduler: ExternalScheduler, port: MetricsPort | None, nursery: Nursery
            ) -> Child:
                file = kubeconfig.file
                if relay is not None:
                    await relay.start(nursery, file := folder / "kubeconfig")
                return stack.enter_context(scheduler_process(scheduler, file, folder, port))

            live = _LiveRun(record, progress, attrs.evolve(target, pids=tuple(pids)), run)
            try:
                await live.run(api, kinds, start_scheduler)
            finally:
                if relay is not None:
                    await relay.aclose()

        _with_api(endpoint, measure)


def _ignored_settings(workload: Workload, target: LiveTarget) -> Iterator[Notice]:
    if workload.gates:
        text = f"the meter cannot set the cluster's feature gates: {', '.join(workload.gates)}"
        yield omission("feature-gates", text)
    if workload.scheduler_file is not None and target.scheduler is None:
        yield omission(
            "scheduler-configuration",
            f"{workload.scheduler_file.name} is ignored: the cluster's scheduler has its own file",
        )


def remove_leftovers(kubeconfig: Kubeconfig) -> int:
    """Remove the objects of all earlier runs from a cluster; return their number."""

    async def remove(api: Api) -> int:
        return await remove_labelled(api, await api.all_kinds(), LABEL)

    return _with_api(kubeconfig.endpoint(), remove)


def _remove_run(
    kubeconfig: Kubeconfig, kinds: dict[Kind, None], run: str, target: LiveTarget
) -> None:
    if kinds:
        target.say(f"removing the objects with the label {LABEL}={run}")
        try:
            endpoint = kubeconfig.endpoint()  # again, since a plugin's token may have expired
            _with_api(endpoint, lambda api: remove_labelled(api, kinds, f"{LABEL}={run}"))
        except BenchError as problem:
            raise BenchError(
                f"objects remain in the cluster, which --remove-leftovers removes: {problem}"
            ) from problem


def _with_api(endpoint: Endpoint, work: Callable[[Api], Awaitable[ResultT]]) -> ResultT:
    """Run a function with a client, in a new event loop."""

    async def on_host(_system: System) -> ResultT:
        api = Api(network_of(current_host()), endpoint)
        try:
            return await work(api)
        finally:
            await api.aclose()

    async def main() -> ResultT:
        async with LiveWorld() as world:
            world.add_host("meter")
            return await world.call("meter", on_host)

    try:
        return asyncio.run(main())
    except BaseExceptionGroup as group:
        raise next(leaves(group)) from group


class _LiveRun(Steps):
    """The steps of a workload, as requests to an API server."""

    def __init__(
        self, record: WorkloadRecord, progress: Progress, target: LiveTarget, run: str
    ) -> None:
        super().__init__(record, progress)
        self._target = target
        self._run = run
        self._pods: dict[str, Object] = {}
        self._nodes: dict[str, Object] = {}
        self._pids = set(target.pids)
        self._events_before = self._meter_began_ns = 0
        self._scheduler_pids: set[int] = set()
        self._scheduler_began = 0.0
        self._metrics_port: MetricsPort | None = None
        self._metrics_before: Reading | None = None

    async def run(
        self,
        api: Api,
        kinds: dict[Kind, None],
        start_scheduler: Callable[
            [ExternalScheduler, MetricsPort | None, Nursery], Awaitable[Child]
        ],
    ) -> None:
        """Prepare the cluster, and execute all operations of the workload."""
        target = self._target
        adapter = PodAdapter(target.scheduler_name, target.manifests, f"kactors-bench-{self._run}")
        self._api, self._creator = api, Creator(api, self._run, adapter, kinds)
        await self._check_cluster()
        first = ("CustomResourceDefinition", "Namespace")
        for obj in sorted(target.manifests, key=lambda obj: obj["kind"] not in first):
            await self._creator.ensure(obj)
        node, pod = probe_objects(f"kactors-bench-{self._run}")
        await self._creator.create(node)
        await self._creator.create(pod)
        if target.scheduler is not None and target.kubeconfig is not None:
            await self._check_for_rival(pod)
        async with open_nursery() as nursery:
            child = None
            if target.scheduler is not None:
                self._metrics_port = target.scheduler.metrics_port(free_port())
                child = await start_scheduler(target.scheduler, self._metrics_port, nursery)
                nursery.start_soon(self._guard, child)
            await self._await_first_binding(pod, child)
            await self._creator.delete(pod)
            await self._creator.delete(node)
            if child is not None:
                self._scheduler_pids = process_usage.with_descendants([child.process.pid])
            self._pids = process_usage.with_descendants(self._pids) | self._scheduler_pids
            listed = Event()
            selector = f"{LABEL}={self._run}"
            nursery.start_soon(
                api.follow, PODS.path(), selector, self._pods, self._watcher, listed.set
            )
            await listed.wait()
            try:
                await self._run_operations(nursery)
            finally:
                self._record.pods = list(self._pods.values())
                self._record.nodes = list(self._nodes.values())
            nursery.cancel_scope.cancel()

    async def _check_cluster(self) -> None:
        target = self._target
        if (
            target.scheduler is not None
            and target.scheduler_name == DEFAULT_NAME
            and await self._api.get(f"{LEASES}/kube-scheduler")
        ):
            raise self._rival("holds the Lease kube-scheduler")
        if await self._creator.look_at_cluster():
            text = (
                "the cluster has other nodes, pods or controllers, so the measured pods got a node "
                "selector and tolerations, which take the scheduler some time"
            )
            self._record.warnings.append(doubt("shared-cluster", text))

    async def _check_for_rival(self, probe: Object) -> None:
        """Refuse a cluster in which the probe is scheduled before the executable has started."""
        with move_on_after(_RIVAL_SECONDS):
            while not (field(probe, "spec", "nodeName") or get_condition(probe, "PodScheduled")):
                await self._creator.open_queue()
                await sleep(_POLL_SECONDS)
                probe = await self._api.get(PODS.path_of(probe)) or probe
            raise self._rival(f"takes pods with the schedulerName {self._target.scheduler_name}")

    def _rival(self, evidence: str) -> BenchError:
        assert self._target.scheduler is not None, "only an executable can have a rival"
        return BenchError(
            f"the cluster has a scheduler that {evidence}, and {self._target.scheduler.name} would "
            "compete with it: give its profile another schedulerName"
        )

    async def _guard(self, child: Child) -> None:
        """End the run when the scheduler's process ends."""
        while (status := child.process.poll()) is None:
            await sleep(5 * _POLL_SECONDS)
        assert self._target.scheduler is not None, "only another scheduler has a process"
        raise self._target.scheduler.ended(status, child.output)

    async def _await_first_binding(self, pod: Object, child: Child | None) -> None:
        """Wait until a pod that is not part of the workload has a node."""
        with move_on_after(_PATIENCE):
            while not field(pod, "spec", "nodeName"):
                await self._creator.open_queue()
                await sleep(_POLL_SECONDS)
                pod = await self._api.get(PODS.path_of(pod)) or pod
        if not field(pod, "spec", "nodeName"):
            output = "" if child is None else child.output
            raise takes_no_pods(self._target.scheduler_name, _PATIENCE, pod, output)

    async def _store(self, obj: Object) -> None:
        await self._creator.create(obj)
        if obj["kind"] == "Node":
            self._nodes[name_of(obj)] = replaced(obj, self._run, "metadata", "labels", LABEL)

    async def _remove(self, obj: Object) -> None:
        await self._creator.delete({"kind": "Pod", **obj})  # the items of a list have no kind
        if obj.get("kind") == "Node":
            self._nodes.pop(name_of(obj), None)

    def _pods_in(self, namespace: str) -> Iterable[Object]:
        return [pod for pod in self._pods.values() if namespace_of(pod) == namespace]

    async def _reach(self, goal: Goal) -> None:
        while not goal.is_met:
            before = len(goal.left)
            with move_on_after(_PATIENCE) as timeout:
                await self._watcher.reach(goal)
            if timeout.cancelled_caught and len(goal.left) == before:
                pod = self._pods.get(next(iter(goal.left)), {})
                reason = (get_condition(pod, "PodScheduled") or {}).get("message")
                raise Stuck(
                    f"no pod was scheduled for {_PATIENCE:g} s, and {before:,} still wait; the "
                    f"first is {next(iter(goal.left))}: {reason or 'the scheduler gives no reason'}"
                )

    def _cpu_seconds(self) -> float:
        return process_usage.cpu_seconds(self._pids)

    async def _count_events(self) -> int:
        namespaces = self._record.workload.collected.namespaces
        return sum([await self._api.count(EVENTS.path(name)) for name in namespaces])

    async def _settle(self) -> None:
        """Wait until the work for the earlier steps is done."""
        for _ in range(_IDLE_POLLS):
            before = self._cpu_seconds()
            await sleep(5 * _POLL_SECONDS)
            if self._cpu_seconds() - before < 5 * _POLL_SECONDS * _IDLE_SHARE:
                break
        self._events_before = await self._count_events()
        await self._await_metrics()
        self._metrics_before = await self._read_metrics()
        self._scheduler_began = process_usage.cpu_seconds(self._scheduler_pids)
        self._meter_began_ns = cpu_ns()

    async def _await_metrics(self) -> None:
        """Wait until the executable listens; a rival may have bound the first pod before that."""
        with move_on_after(_METRICS_SECONDS):
            while self._metrics_port is not None and self._target.kubeconfig is not None:
                with suppress(BenchError):
                    await read_metrics(self._metrics_port)
                    return
                await sleep(_POLL_SECONDS)

    async def _read_metrics(self) -> Reading | None:
        """Return the executable's histograms; warn if there are none."""
        scheduler, port = self._target.scheduler, self._metrics_port
        if scheduler is None:
            return None
        reason = "its flags do not let it serve /metrics on 127.0.0.1"
        if port is not None:
            try:
                reading = await read_metrics(port)
            except BenchError as problem:
                reason = str(problem)
            else:
                if reading[0]:
                    return reading
                reason = "/metrics has no histograms that begin with scheduler_ or volcano_"
        text = f"the scheduler's own latencies are unknown: {reason}"
        self._record.warnings.append(unmeasured("own-latencies", text))
        return None

    async def _record_scheduler(self, cpu_seconds: float, pods: int) -> None:
        """Record the executable's share of the measurement.

        Raises:
            BenchError: another scheduler has bound some of the pods.
        """
        memory = process_usage.peak_memory(self._scheduler_pids)
        before = self._metrics_before
        after = before and await self._read_metrics()
        histograms = histograms_between(before, after) if before and after else {}
        self._record.scheduler = SchedulerUsage(cpu_seconds, memory, histograms)
        if cpu_seconds < _COARSE_SECONDS:
            text = (
                f"the scheduler has used less than {_COARSE_SECONDS:g} s of CPU time, which is too "
                "little to measure well: use more pods"
            )
            self._record.warnings.append(doubt("little-cpu-time", text))
        if self._target.kubeconfig is not None and after and ATTEMPT_LATENCY in after[0]:
            own = histograms[ATTEMPT_LATENCY].count if ATTEMPT_LATENCY in histograms else 0
            if own < pods:
                raise self._rival(f"has bound {pods - own:,} of the {pods:,} measured pods")

    async def _stop(self) -> None:
        """Stop the clocks at the last Event, since a scheduler may put off writing them."""
        record, throughput = self._record, self._record.throughput
        if throughput is None:
            return
        record.meter_cpu_seconds = (cpu_ns() - self._meter_began_ns) / 1e9
        count, quiet, ended_ns, ended_cpu, ended_own = -1, 0, 0, 0.0, 0.0
        while quiet < _QUIET_POLLS:
            now_ns, now_cpu, quiet = wall_ns(), self._cpu_seconds(), quiet + 1
            now_own = process_usage.cpu_seconds(self._scheduler_pids)
            if (latest := await self._count_events() - self._events_before) > count:
                # The scheduler may have written the Events while they were counted.
                ended_own = process_usage.cpu_seconds(self._scheduler_pids)
                count, quiet, ended_ns = latest, 0, now_ns
                ended_cpu = now_cpu + ended_own - now_own
            await sleep(_POLL_SECONDS)
        self._record_cpu_time(ended_cpu)
        record.events = count
        record.seconds_with_events = (ended_ns - throughput.began_ns) / 1e9
        if count < throughput.count:
            text = f"only {count:,} Events were written for {throughput.count:,} pods"
            record.warnings.append(doubt("missing-events", text))
        if self._target.scheduler is not None:
            await self._record_scheduler(ended_own - self._scheduler_began, throughput.count)
