"""The ``live`` meter of ``kactors bench``: runs a workload against a real API server.

A *workload* is a test case in the format of Kubernetes' scheduler_perf, which creates nodes and
pods. The meter measures in real time how fast they are scheduled, and writes the results into a
`WorkloadRecord`. The `LiveTarget` makes two independent choices:

- The cluster is the user's if there is a kubeconfig. Otherwise kactors starts its own control
  plane in a child process.
- The scheduler is an *external* one, whose executable the meter starts, or else the cluster's own.

`run_live` starts and stops the processes. `_LiveRun` first creates a *probe*, one node and one pod,
to see that the scheduler works. Then its base class `Steps` executes the workload's operations.

In the user's cluster, another scheduler might take the pods that are meant for the external one.
Such a *rival* would falsify the results, so the meter looks for it before and after the
measurement. All objects get a label with a random id of the run, by which they are removed.
"""

import asyncio
import secrets  # noqa: TID251 - live-only module
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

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
from kactors.bench.notices import doubt, needless, omission, unmeasured_extra
from kactors.bench.progress import Progress
from kactors.bench.results.record import ATTEMPT_LATENCY, SchedulerUsage, WorkloadRecord
from kactors.bench.workloads.config import Workload
from kactors.cluster.live.data_directory import DataDirectory
from kactors.evidence.notice import Notice
from kactors.runtime import Event, Nursery, current_host, move_on_after, open_nursery, sleep
from kactors.transport.streams import network_of

#: A run fails after this many seconds in which no pod was scheduled.
_STUCK_SECONDS: Final = 60.0
_POLL_SECONDS: Final = 0.1
_SLOW_POLL_SECONDS: Final = 0.5
#: The scheduler has written all its Events when none has come for this many polls.
_QUIET_POLLS: Final = 15
#: The control plane is idle below this share of a core. It gets this many slow polls to become so.
_IDLE_SHARE: Final = 0.2
_IDLE_POLLS: Final = 20
#: A rival gets this long to take the probe; Volcano looks for pods once a second.
_RIVAL_SECONDS: Final = 2.5
#: An external scheduler gets this long to serve ``/metrics``.
_METRICS_SECONDS: Final = 20.0
#: Less CPU time than this cannot be measured well: Linux reports it in steps of 10 ms, or 5%.
_COARSE_SECONDS: Final = 0.2


def run_live(record: WorkloadRecord, progress: Progress, target: LiveTarget, masters: int) -> None:
    """Run a workload; the record has the results so far even if this is interrupted.

    Args:
        masters: the number of control plane nodes, if kactors starts the control plane.

    Raises:
        BenchError: the workload cannot be completed, or its objects cannot be removed.
    """
    check_controllers(record.workload, "in a live measurement")
    record.warnings += _ignored_settings(record.workload, target)
    run_id = secrets.token_hex(4)
    # An ordered set of the kinds of objects that were created, and so have to be removed.
    kinds: dict[Kind, None] = {}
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
            # The removal gets its own event loop, so that it also runs after an error or Ctrl-C.
            stack.callback(_remove_run, kubeconfig, kinds, run_id, target)

        async def measure(api: Api) -> None:
            # kactors' API server speaks only HTTP/1.1, over which a scheduler would spend much of
            # its CPU time on TLS handshakes. So it connects through a relay that offers HTTP/2.
            relay = None if target.kubeconfig else Relay(DataDirectory(data), endpoint)

            async def start_scheduler(
                scheduler: ExternalScheduler, port: MetricsPort | None, nursery: Nursery
            ) -> Child:
                file = kubeconfig.file
                if relay is not None:
                    file = folder / "kubeconfig"  # the relay writes it, with its own address
                    await relay.start(nursery, file)
                return stack.enter_context(scheduler_process(scheduler, file, folder, port))

            live = _LiveRun(record, progress, attrs.evolve(target, pids=tuple(pids)), run_id)
            try:
                await live.run(api, kinds, start_scheduler)
            finally:
                if relay is not None:
                    await relay.aclose()

        _with_api(endpoint, measure)


def _ignored_settings(workload: Workload, target: LiveTarget) -> Iterator[Notice]:
    """Yield a warning for each setting of the workload that cannot be applied to a live cluster."""
    if workload.gates:
        text = (
            f"the meter cannot set the cluster's feature gates: {', '.join(workload.gates)}; set "
            "them in the cluster and the scheduler yourself"
        )
        yield needless("feature-gates", text)
    if workload.scheduler_file is not None and target.scheduler is None:
        yield omission(
            "scheduler-configuration",
            f"{workload.scheduler_file.name} is ignored: the cluster's scheduler has its own file; "
            "use --scheduler to start one with this file",
        )


def remove_leftovers(kubeconfig: Kubeconfig) -> int:
    """Remove the objects of all earlier runs from a cluster; return their number."""

    async def remove(api: Api) -> int:
        return await remove_labelled(api, await api.all_kinds(), LABEL)

    return _with_api(kubeconfig.endpoint(), remove)


def _remove_run(
    kubeconfig: Kubeconfig, kinds: dict[Kind, None], run_id: str, target: LiveTarget
) -> None:
    """Remove the objects of one run from the user's cluster."""
    if kinds:
        target.say(f"removing the objects with the label {LABEL}={run_id}")
        try:
            endpoint = kubeconfig.endpoint()  # again, since a plugin's token may have expired
            _with_api(endpoint, lambda api: remove_labelled(api, kinds, f"{LABEL}={run_id}"))
        except BenchError as problem:
            raise BenchError(
                f"objects remain in the cluster, which --remove-leftovers removes: {problem}"
            ) from problem


def _with_api[ResultT](endpoint: Endpoint, work: Callable[[Api], Awaitable[ResultT]]) -> ResultT:
    """Run a function with a client of the API server, in a new event loop.

    The client is written for kactors' runtime, in which all code runs on a named host. A
    `LiveWorld` provides such a host with the real clock and the real network.
    """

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
        raise next(leaves(group)) from group  # callers expect a plain `BenchError`


class _LiveRun(Steps):
    """One run of a workload, whose operations become requests to an API server.

    `Steps` executes the operations. It calls `_store`, `_remove`, `_pods_in` and `_reach` for them,
    `_settle` just before the measured pods are created, and `_stop` when these are scheduled.
    """

    def __init__(
        self, record: WorkloadRecord, progress: Progress, target: LiveTarget, run_id: str
    ) -> None:
        super().__init__(record, progress)
        self._target = target
        self._run_id = run_id
        self._pods: dict[str, Object] = {}  # a watch keeps them up to date
        self._nodes: dict[str, Object] = {}
        # All processes whose CPU time is measured, and those of the external scheduler among them.
        self._pids = set(target.pids)
        self._scheduler_pids: set[int] = set()
        self._metrics_port: MetricsPort | None = None
        # The counters at the beginning of the measurement, which `_settle` reads.
        self._events_before = 0
        self._meter_cpu_before_ns = 0
        self._scheduler_cpu_before = 0.0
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
        # The adapter gives pods the schedulerName, PriorityClasses and PodGroups that they need.
        adapter = PodAdapter(
            target.scheduler_name, target.manifests, f"kactors-bench-{self._run_id}"
        )
        self._api, self._creator = api, Creator(api, self._run_id, adapter, kinds)
        await self._check_cluster()
        first_kinds = ("CustomResourceDefinition", "Namespace")  # other objects depend on these
        for obj in sorted(target.manifests, key=lambda obj: obj["kind"] not in first_kinds):
            await self._creator.ensure(obj)
        node, pod = probe_objects(f"kactors-bench-{self._run_id}")
        await self._creator.create(node)
        await self._creator.create(pod)
        if target.scheduler is not None and target.kubeconfig is not None:
            await self._check_for_rival(pod)
        async with open_nursery() as nursery:
            child = None
            if target.scheduler is not None:
                self._metrics_port = target.scheduler.metrics_port(free_port())
                child = await start_scheduler(target.scheduler, self._metrics_port, nursery)
                nursery.start_soon(self._fail_if_scheduler_exits, child)
            await self._await_first_binding(pod, child)
            await self._creator.delete(pod)
            await self._creator.delete(node)
            if child is not None:
                self._scheduler_pids = process_usage.with_descendants([child.process.pid])
            self._pids = process_usage.with_descendants(self._pids) | self._scheduler_pids
            # Watch the pods of this run, and wait for the initial list.
            listed = Event()
            selector = f"{LABEL}={self._run_id}"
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
        """Refuse a cluster whose kube-scheduler would be a rival; warn if the cluster is in use."""
        target = self._target
        if (
            target.scheduler is not None
            and target.scheduler_name == DEFAULT_NAME
            and await self._api.get(f"{LEASES}/kube-scheduler")
        ):
            raise self._rival_error("holds the Lease kube-scheduler")
        if await self._creator.look_at_cluster():
            text = (
                "the cluster has other nodes, pods or controllers, so the measured pods got a node "
                "selector and tolerations, which take the scheduler some time: use an empty "
                "cluster for exact figures"
            )
            self._record.warnings.append(doubt("shared-cluster", text))

    async def _check_for_rival(self, probe: Object) -> None:
        """Refuse a cluster in which the probe is scheduled before the executable has started."""
        with move_on_after(_RIVAL_SECONDS):  # the timeout is the good case
            while not (field(probe, "spec", "nodeName") or get_condition(probe, "PodScheduled")):
                await self._creator.open_queue()  # Volcano takes no pods while its queue is closed
                await sleep(_POLL_SECONDS)
                probe = await self._api.get(PODS.path_of(probe)) or probe
            raise self._rival_error(
                f"takes pods with the schedulerName {self._target.scheduler_name}"
            )

    def _rival_error(self, evidence: str) -> BenchError:
        assert self._target.scheduler is not None, "only an executable can have a rival"
        return BenchError(
            f"the cluster has a scheduler that {evidence}, and {self._target.scheduler.name} would "
            "compete with it: give its profile another schedulerName"
        )

    async def _fail_if_scheduler_exits(self, child: Child) -> None:
        """End the run when the scheduler's process ends."""
        while (status := child.process.poll()) is None:
            await sleep(_SLOW_POLL_SECONDS)
        assert self._target.scheduler is not None, "only another scheduler has a process"
        raise self._target.scheduler.ended(status, child.output)

    async def _await_first_binding(self, pod: Object, child: Child | None) -> None:
        """Wait until the scheduler has bound the probe, which shows that it is ready."""
        with move_on_after(_STUCK_SECONDS):
            while not field(pod, "spec", "nodeName"):
                await self._creator.open_queue()
                await sleep(_POLL_SECONDS)
                pod = await self._api.get(PODS.path_of(pod)) or pod
        if not field(pod, "spec", "nodeName"):
            output = "" if child is None else child.output
            raise takes_no_pods(self._target.scheduler_name, _STUCK_SECONDS, pod, output)

    async def _store(self, obj: Object) -> None:
        await self._creator.create(obj)
        if obj["kind"] == "Node":
            self._nodes[name_of(obj)] = replaced(obj, self._run_id, "metadata", "labels", LABEL)

    async def _remove(self, obj: Object) -> None:
        await self._creator.delete({"kind": "Pod", **obj})  # the items of a list have no kind
        if obj.get("kind") == "Node":
            self._nodes.pop(name_of(obj), None)

    def _pods_in(self, namespace: str) -> Iterable[Object]:
        return [pod for pod in self._pods.values() if namespace_of(pod) == namespace]

    async def _reach(self, goal: Goal) -> None:
        """Wait until enough pods are scheduled; ``goal.left`` has those that are still pending."""
        while not goal.is_met:
            before = len(goal.left)
            with move_on_after(_STUCK_SECONDS) as timeout:
                await self._watcher.reach(goal)
            if timeout.cancelled_caught and len(goal.left) == before:
                first_key = next(iter(goal.left))
                pod = self._pods.get(first_key, {})
                reason = (get_condition(pod, "PodScheduled") or {}).get("message")
                raise Stuck(
                    f"no pod was scheduled for {_STUCK_SECONDS:g} s, and {before:,} still wait; "
                    f"the first is {first_key}: {reason or 'the scheduler gives no reason'}"
                )

    def _cpu_seconds(self) -> float:
        return process_usage.cpu_seconds(self._pids)

    async def _count_events(self) -> int:
        namespaces = self._record.workload.collected.namespaces
        return sum([await self._api.count(EVENTS.path(name)) for name in namespaces])

    async def _settle(self) -> None:
        """Wait until the cluster is idle after the earlier operations, and read all counters."""
        for _ in range(_IDLE_POLLS):
            before = self._cpu_seconds()
            await sleep(_SLOW_POLL_SECONDS)
            if self._cpu_seconds() - before < _SLOW_POLL_SECONDS * _IDLE_SHARE:
                break
        self._events_before = await self._count_events()
        await self._await_metrics()
        self._metrics_before = await self._read_metrics()
        self._scheduler_cpu_before = process_usage.cpu_seconds(self._scheduler_pids)
        self._meter_cpu_before_ns = cpu_ns()

    async def _await_metrics(self) -> None:
        """Wait until the external scheduler serves its metrics.

        In the user's cluster, the bound probe does not prove that: a rival may have bound it.
        """
        with move_on_after(_METRICS_SECONDS):
            while self._metrics_port is not None and self._target.kubeconfig is not None:
                with suppress(BenchError):
                    await read_metrics(self._metrics_port)
                    return
                await sleep(_POLL_SECONDS)

    async def _read_metrics(self) -> Reading | None:
        """Return the external scheduler's histograms; warn and return None if there are none."""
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
                buckets, _sums = reading
                if buckets:
                    return reading
                reason = "/metrics has no histograms that begin with scheduler_ or volcano_"
        text = (
            f"the scheduler's own latencies are unknown: {reason}; to get them, let it serve its "
            "metrics as kube-scheduler or Volcano does"
        )
        self._record.warnings.append(unmeasured_extra("own-latencies", text))
        return None

    async def _record_scheduler(self, cpu_seconds: float, pods: int) -> None:
        """Record the CPU time, the memory and the latencies of the external scheduler.

        Raises:
            BenchError: another scheduler has bound some of the pods.
        """
        memory = process_usage.peak_memory(self._scheduler_pids)
        before = self._metrics_before
        after = await self._read_metrics() if before else None
        histograms = histograms_between(before, after) if before and after else {}
        self._record.scheduler = SchedulerUsage(cpu_seconds, memory, histograms)
        if cpu_seconds < _COARSE_SECONDS:
            text = (
                f"the scheduler has used less than {_COARSE_SECONDS:g} s of CPU time, which is too "
                "little to measure well: use more pods"
            )
            self._record.warnings.append(doubt("little-cpu-time", text))
        if self._target.kubeconfig is None or not after:
            return
        # If the scheduler counts fewer successful attempts than there are pods, it has a rival.
        buckets, _sums = after
        if ATTEMPT_LATENCY in buckets:
            own = histograms[ATTEMPT_LATENCY].count if ATTEMPT_LATENCY in histograms else 0
            if own < pods:
                raise self._rival_error(f"has bound {pods - own:,} of the {pods:,} measured pods")

    async def _stop(self) -> None:
        """End the measurement at the scheduler's last Event.

        A scheduler writes an Event for each pod, but may do so long after the binding. That work
        belongs to its cost. So the clocks are read at each poll, and the readings count that were
        taken when the number of Events last grew.
        """
        record, throughput = self._record, self._record.throughput
        if throughput is None:
            return
        record.meter_cpu_seconds = (cpu_ns() - self._meter_cpu_before_ns) / 1e9
        count = -1  # so that the first poll takes a reading even without any Event
        quiet_polls = 0
        ended_ns = 0
        ended_cpu = ended_scheduler_cpu = 0.0
        while quiet_polls < _QUIET_POLLS:
            quiet_polls += 1
            now_ns, now_cpu = wall_ns(), self._cpu_seconds()
            now_scheduler_cpu = process_usage.cpu_seconds(self._scheduler_pids)
            latest_count = await self._count_events() - self._events_before
            if latest_count > count:
                count, quiet_polls, ended_ns = latest_count, 0, now_ns
                # The API server's time for the counting is left out. The scheduler's is added,
                # since it may have written these Events while they were counted.
                ended_scheduler_cpu = process_usage.cpu_seconds(self._scheduler_pids)
                ended_cpu = now_cpu + ended_scheduler_cpu - now_scheduler_cpu
            await sleep(_POLL_SECONDS)
        self._record_cpu_time(ended_cpu)
        record.events = count
        record.seconds_with_events = (ended_ns - throughput.began_ns) / 1e9
        if count < throughput.count:
            text = (
                f"only {count:,} Events were written for {throughput.count:,} pods, so the "
                "scheduler has saved some work: allow for that when you compare it with others"
            )
            record.warnings.append(doubt("missing-events", text))
        if self._target.scheduler is not None:
            await self._record_scheduler(
                ended_scheduler_cpu - self._scheduler_cpu_before, throughput.count
            )
