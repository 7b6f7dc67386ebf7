"""The kubelet, which runs the pods that are bound to its node.

The `Kubelet` actor assembles the components below, and makes the decisions that concern several
pods: admission, preemption for critical pods, and the order of resizes.

* Two informers watch the Node and the pods that are bound to it.
* Each pod has a `PodWorker`, a task that mounts its volumes and starts, probes and stops its
  containers. Workers reach the rest of the kubelet through one shared `PodContext`.
* `StatusManager` sends the statuses of pods to the API server.
* `NodeAgent` registers the Node, reports its status and renews its Lease.
* `EvictionManager` evicts pods under memory or disk pressure.
* `ContainerStreams` and `KubeletServer` answer the requests that the API server forwards, such as
  those of ``kubectl logs``. They arrive as messages at the methods marked with `serves` (one
  answer) or `streams` (many).

The containers and mounts are not part of the actor. They belong to the node's operating system
(`NodeMachine`), whose state since the last boot is called a `Life`.

The kubelet imitates the delays of a real one, unless ``config.timing.quick`` is set.

Source: kubernetes pkg/kubelet/kubelet.go.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NoReturn

from kactors.actors import Actor
from kactors.actors.handlers import serves, streams
from kactors.actors.stream_writer import StreamWriter
from kactors.api.errors import ApiError
from kactors.api.kubelet_requests import (
    Answer,
    Attach,
    ContainerLogs,
    ContainerUsage,
    Execute,
    GetAnswer,
    GetPage,
    GetUsage,
    Input,
    Output,
    PagePart,
    PortForward,
    ShutDown,
    ShutDownDone,
    Taken,
    Usage,
)
from kactors.api.meta import annotations_of, creation_time_of, key_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.service_addresses import pod_cidrs_of
from kactors.client.errors import ClientError
from kactors.client.events import WARNING, EventRecorder
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformer, SharedInformerFactory
from kactors.client.rest import Client
from kactors.node.claimed_volumes import ClaimedVolumes
from kactors.node.config import KubeletConfig
from kactors.node.eviction import EvictionManager
from kactors.node.image_gc import PERIOD_SECONDS
from kactors.node.machine import Life, NodeMachine
from kactors.node.node_agent import NodeAgent
from kactors.node.node_status import allocatable_of
from kactors.node.pod_context import PodContext
from kactors.node.pod_worker import PodWorker
from kactors.node.pods.admission import Rejection, admit, missing_for
from kactors.node.pods.pressure import PREEMPTED, admit_under, is_critical, pods_to_preempt
from kactors.node.pods.resize import PendingResize, pending_resize, resize_order
from kactors.node.pods.status import PodFailure
from kactors.node.runtime.behaviour import text_of
from kactors.node.runtime.cri import ContainerStatus
from kactors.node.server import KubeletServer
from kactors.node.shutdown import Shutdown
from kactors.node.static_pods import MIRROR, SOURCE, StaticPods, static_pod
from kactors.node.status_manager import RETRY_SECONDS, StatusManager
from kactors.node.streaming import ContainerStreams
from kactors.node.timings import KUBELET_START, RELIST_SECONDS, Ticker
from kactors.node.volume_manager import VolumeManager
from kactors.runtime import current_time, sleep

#: A response of the kubelet's HTTP server is sent in parts of this size.
_PAGE_PART_BYTES: Final = 256 * 1024
#: The period at which a new kubelet checks whether it knows its Node, before it lists its pods.
#: Source: pkg/kubelet/config/apiserver.go (WaitForAPIServerSyncPeriod).
_NODE_SYNC_SECONDS: Final = 1.0
#: A quantity that is larger than the requests of all pods.
_UNLIMITED: Final = "1P"


class Kubelet(Actor):
    """The kubelet of one node, to be deployed on the node's host.

    It has no state that it could not restore: running containers are in the machine, desired pods
    in the apiservers. So it may be killed at any time; after a restart it adopts the running
    containers.

    Args:
        machine: the state of the node's operating system.

    Attributes:
        informers: the informers of its node and of the node's pods.
        workers: the workers of all known pods by UID, including finished pods that are not deleted
            yet.
    """

    informers: SharedInformerFactory

    def __init__(self, config: KubeletConfig, machine: NodeMachine) -> None:
        self.config = config
        self.workers: dict[str, PodWorker] = {}
        self._machine = machine
        self._life: Life
        self._client: Client
        self._pods: SharedInformer
        self._nodes: SharedInformer | None = None
        self._agent: NodeAgent
        self._statuses: StatusManager
        self._context: PodContext

    async def on_start(self) -> None:
        """Take over the state of the machine, and start the kubelet's tasks."""
        config = self.config
        self._life = life = self._machine.enter(self.host)
        timing = config.timing
        life.runtime.delays.timing = timing
        random = self.host.random("kubelet start", self.host.incarnation)
        # The time at which the kubelet process will have started up.
        began = current_time() + KUBELET_START.draw(random, timing)
        # A real kubelet notices that a container has ended when it next lists all containers.
        # The phase of that loop is random, as is that of the status updates below, so that the
        # nodes do not act in step.
        relists = None if timing.quick else Ticker(RELIST_SECONDS, random.random())
        self._client = client = Client.connect(self, config.client)
        recorder = EventRecorder(client, "kubelet") if config.events else None
        static = tuple(static_pod(manifest, config.node) for manifest in config.static_pods)
        self._static = StaticPods(client, static, self._node)
        self._statuses = StatusManager(
            client,
            self._api_pod_of_uid,
            config.pending_seconds,
            RETRY_SECONDS * random.random(),
            relists,
        )
        self._streams = ContainerStreams(
            life.runtime, self._pod_of_uid, self.host.clock, self._final_containers_of_uid
        )
        self._server = KubeletServer(
            config,
            life,
            self.host.clock,
            self._reported_pods,
            lambda: [(worker.pod, worker.probes) for worker in self.workers.values()],
        )
        self._claimed = ClaimedVolumes(
            client,
            self._machine.store,
            config.node,
            life.claims,
            self._report_node,
            attach=config.controller_attach_detach,
        )
        volumes = VolumeManager(
            client,
            life.volumes,
            self.host.clock,
            config.sync_seconds,
            self._claimed,
            allocatable_of(config),
            None if config.secure_keys else partial(self.random, "pod keys"),
        )
        self._context = PodContext(
            config=config,
            host=self.host,
            runtime=life.runtime,
            volumes=volumes,
            statuses=self._statuses,
            recorder=recorder,
            start_soon=self.start_soon,
            admit=self._admit,
            resize=self._pending_resize_of,
            finished=self._on_worker_finished,
            relists=relists,
            booted_ns=life.runtime.booted_ns,
            began=began,
        )
        self._eviction = EvictionManager(
            config, life, self._context, self._active_pods, self._evict_pod, self._node
        )
        self._shutdown = Shutdown(self._running_workers, self._report_node)
        self._agent = NodeAgent(
            config,
            client,
            life.runtime,
            self.host,
            self._node,
            self._check_node,
            lambda: self._claimed.in_use,
            recorder if config.detailed_events else None,
        )
        if config.pod_cidr:
            life.runtime.set_pod_cidr(config.pod_cidr)
        life.runtime.subscribe(self.after, self._container_ended)
        if recorder is not None:
            self.start_soon(recorder.run, name="events")
        self.start_soon(self._agent.keep_lease, name="lease")
        self.start_soon(self._agent.keep_status, name="node status")
        self.start_soon(self._statuses.run, name="pod statuses")
        self.start_soon(self._collect_images, name="image garbage collection")
        self.informers = SharedInformerFactory(client, self.start_soon)
        self.start_soon(self._register_and_sync, self.informers, static, name="begin")

    async def _register_and_sync(
        self, informers: SharedInformerFactory, static: Sequence[Object]
    ) -> None:
        """Wait for the start of the process, register the node, and start to run pods."""
        name = self.config.node
        began = self._context.began
        quick = self.config.timing.quick
        if not quick:
            await sleep(max(0.0, began - current_time()))
        # Static pods start first, because they must run without an API server.
        for pod in static:
            self._start_worker(PodWorker(self._context, pod))
        await self._agent.register()
        await self._life.runtime.wait_until_listed()
        self._nodes = informers.informer("nodes", field_selector=f"metadata.name={name}")
        self._nodes.add_handler(
            ResourceEventHandlerFuncs(
                add=self._node_changed, update=_with_new_object_only(self._node_changed)
            )
        )
        await self._nodes.wait_for_sync()
        if self.config.static_pods:
            self.start_soon(self._static.run, name="mirror pods")
        if not quick:
            next_check = Ticker(_NODE_SYNC_SECONDS, began).after(current_time())
            await sleep(next_check - current_time())
        self._pods = informers.informer("pods", field_selector=f"spec.nodeName={name}")
        await self._pods.wait_for_sync()
        # The oldest pods are admitted first, so that those that ran before a restart of the kubelet
        # keep their resources.
        for pod in sorted(self._pods.indexer.list(), key=_creation_order):
            self._on_pod_changed(pod)
        self._pods.add_handler(
            ResourceEventHandlerFuncs(
                add=self._on_pod_changed,
                update=_with_new_object_only(self._on_pod_changed),
                delete=self._on_pod_deleted,
            )
        )
        self._clean_up_orphans()

    # -- requests about containers -------------------------------------------------------

    @streams
    async def on_logs(self, request: ContainerLogs, out: StreamWriter[Output]) -> None:
        """Stream the log of a container."""
        await self._streams.logs(request, out)

    @streams
    async def on_execute(self, request: Execute, out: StreamWriter[Output]) -> None:
        """Run a command in a container."""
        await self._streams.execute(request, out)

    @streams
    async def on_attach(self, request: Attach, out: StreamWriter[Output]) -> None:
        """Stream the further output of a container."""
        await self._streams.attach(request, out)

    @streams
    async def on_port_forward(self, request: PortForward, out: StreamWriter[Output]) -> None:
        """Connect a client to a port of a pod."""
        await self._streams.forward(request, out)

    @serves
    async def on_input(self, chunk: Input) -> Taken:
        """Forward input to a command or a port."""
        return await self._streams.take(chunk)

    @serves
    def on_get_answer(self, request: GetAnswer) -> Answer:
        """Return the text with which a simulated container answers HTTP requests."""
        pod = self._pod_of_uid(request.pod_uid)
        return Answer("" if pod is None else text_of(pod, request.container, "answer"))

    @streams
    async def on_get_page(self, request: GetPage, out: StreamWriter[PagePart]) -> None:
        """Send the response of the kubelet's HTTP server for a path, such as ``/metrics``."""
        page = self._server.get(request.path)
        # An empty body still needs one part, which carries the status.
        for start in range(0, max(1, len(page.body)), _PAGE_PART_BYTES):
            part = page.body[start : start + _PAGE_PART_BYTES]
            await out.send(PagePart(part, page.status, page.content_type))

    def _reported_pods(self) -> list[Object]:
        """Return the pods of the node with their latest status."""
        pods = (worker.pod for worker in self.workers.values())
        return [{**pod, "status": self._statuses.get(pod)} for pod in pods]

    @serves
    def on_get_usage(self, _: GetUsage) -> Usage:
        """Return the resources that running containers use."""
        runtime, mirrors = self._life.runtime, self._static.mirrors
        usages = []
        for container in runtime.containers():
            if not container.running:
                continue
            uid = container.pod_uid
            if uid in mirrors:  # The API knows a static pod by the UID of its mirror pod.
                uid = uid_of(mirrors[uid])
            cpu_milli, memory_bytes = runtime.usage(container.id)
            usages.append(ContainerUsage(uid, container.name, cpu_milli, memory_bytes))
        return Usage(tuple(usages))

    @serves
    async def on_shut_down(self, request: ShutDown) -> ShutDownDone:
        """Shut the node down gracefully: terminate all pods, critical ones last."""
        remaining = await self._shutdown.run(request.grace_seconds, request.critical_seconds)
        return ShutDownDone(remaining)

    # -- the node ------------------------------------------------------------------------

    async def _collect_images(self) -> NoReturn:
        while True:
            self._eviction.images.collect()
            await sleep(PERIOD_SECONDS)

    def _check_node(self) -> tuple[str, tuple[str, ...]]:
        """Evict pods if necessary; `NodeAgent` calls this before each report of the Node's status.

        Returns:
            The reason why the node is not ready, if it is shutting down, and its pressure
                conditions.
        """
        self._eviction.look()
        return self._shutdown.problem, self._eviction.conditions

    def _report_node(self) -> None:
        """Make `NodeAgent` check and report the Node's status without waiting for its period."""
        self._agent.look()

    def _running_workers(self) -> list[PodWorker]:
        """Return the workers of the pods that hold resources, including terminating pods."""
        return [
            worker for worker in self.workers.values() if worker.admitted and not worker.finished
        ]

    def _active_pods(self) -> list[Object]:
        """Return the pods that are ranked for eviction.

        These are the admitted pods that are not terminating (`PodWorker.runs_on`), and terminating
        ones while a container runs.
        """
        containers = self._life.runtime.containers
        return [
            worker.pod
            for worker in self._running_workers()
            if worker.runs_on or any(container.running for container in containers(worker.uid))
        ]

    def _evict_pod(self, pod: Object, failure: PodFailure, grace: float) -> None:
        """Record an Event, and terminate a pod as failed within ``grace`` seconds."""
        self._context.tell(pod, WARNING, failure.reason, failure.message)
        self.workers[uid_of(pod)].fail(failure, grace)

    def _node(self) -> Object | None:
        """Return this kubelet's Node from the cache, or None."""
        return None if self._nodes is None else self._nodes.lister.get(self.config.node)

    def _node_changed(self, node: Object) -> None:
        """Give the runtime the pod CIDRs of the Node, unless the configuration sets them."""
        cidr = ",".join(pod_cidrs_of(node))
        if cidr and not self.config.pod_cidr:
            was_ready = self._life.runtime.network_ready
            self._life.runtime.set_pod_cidr(cidr)
            if not was_ready:
                # The node can become Ready, and the pods that wait for its network can start.
                self._report_node()
                for worker in self.workers.values():
                    worker.wake()

    # -- pods ----------------------------------------------------------------------------

    def _pod_of_uid(self, uid: str) -> Object | None:
        """Return a pod of this node, or None; a mirror pod's UID gives its static pod."""
        worker = self.workers.get(self._static.own_uid(uid))
        return None if worker is None else worker.pod

    def _final_containers_of_uid(self, uid: str) -> Sequence[ContainerStatus]:
        """Return the last containers of a pod that has ended but is not deleted yet."""
        worker = self.workers.get(self._static.own_uid(uid))
        return () if worker is None else worker.past

    def _api_pod_of_uid(self, uid: str) -> Object | None:
        """Return a pod as the apiservers know it; for a static pod, its mirror pod."""
        return self._static.mirrors.get(uid) or self._pod_of_uid(uid)

    def _on_pod_changed(self, pod: Object) -> None:
        """Pass a new or changed pod to its worker; start one if needed."""
        if self._static.take(pod):  # A mirror pod has no worker; its static pod has one.
            self._statuses.refresh(pod, annotations_of(pod)[MIRROR])
            return
        worker = self.workers.get(uid_of(pod))
        if worker is None:
            self._start_worker(PodWorker(self._context, pod))
        else:
            worker.update(pod)
            self._statuses.refresh(pod)

    def _start_worker(self, worker: PodWorker) -> None:
        self.workers[worker.uid] = worker
        self.start_soon(worker.run, name=f"pod {key_of(worker.pod)}")

    def _on_pod_deleted(self, pod: Object) -> None:
        """Forget a pod that was removed from the API, after its worker has cleaned up."""
        if self._static.removed(pod):  # The static pod of a deleted mirror pod keeps running.
            return
        uid = uid_of(pod)
        worker = self.workers.get(uid)
        self._statuses.forget(uid)
        if worker is None:
            return
        if worker.finished:
            self._forget_pod(uid)
        else:
            worker.gone()

    def _on_worker_finished(self, uid: str) -> None:
        """React to a worker that has removed its pod's containers and volumes."""
        if SOURCE in annotations_of(self.workers[uid].pod):
            return  # A static pod is never deleted, so its worker is kept.
        current = self._pods.indexer.get(key_of(self.workers[uid].pod))
        # The pod was deleted, and perhaps replaced by another one with the same name.
        if current is None or uid_of(current) != uid:
            self._forget_pod(uid)
        if self._eviction.conditions:
            self._report_node()  # The freed resources may end the pressure.
        for worker in self.workers.values():
            worker.retry_resize()

    def _forget_pod(self, uid: str) -> None:
        del self.workers[uid]
        self._life.runtime.remove_logs(uid)

    def _clean_up_orphans(self) -> None:
        """Remove containers and logs of deleted pods that an earlier run of this kubelet has left.

        Source: ``HandlePodCleanups``, ``evictPodLogsDirectories``.
        """
        # A pod may have mounted its volumes without getting a sandbox.
        # Its namespace and name are unknown then, so the UID stands in for the name.
        names = {uid: ("", uid) for uid in self._life.claims}
        for sandbox in self._life.runtime.sandboxes():
            names[sandbox.pod_uid] = sandbox.namespace, sandbox.name
        for uid, (namespace, name) in names.items():
            if uid in self.workers:
                continue
            # A worker for a minimal pod that is already deleted does the ordinary cleanup.
            metadata = {"name": name, "namespace": namespace, "uid": uid}
            spec: Object = {"containers": [], "terminationGracePeriodSeconds": 1}
            worker = PodWorker(self._context, {"metadata": metadata, "spec": spec})
            worker.gone()
            self._start_worker(worker)
        for uid in self._life.runtime.logged_pods():
            if uid not in self.workers:
                self._life.runtime.remove_logs(uid)

    def _other_allocated_pods(self, pod: Object) -> list[Object]:
        """Return the other pods of the node with their allocated resources."""
        return [other.allocated for other in self._running_workers() if other.uid != uid_of(pod)]

    async def _admit(self, pod: Object) -> Rejection | None:
        """Return the reason to reject a pod; None if it is admitted."""
        rejection = self._shutdown.rejection or admit_under(self._eviction.conditions, pod)
        if rejection is not None:
            return rejection
        node = self._node() or {"metadata": {"name": self.config.node}}
        rejection = self._admission_rejection(pod, node)
        if rejection is not None and rejection.reason == "NodeAffinity":
            # The cached Node may lack a label that the scheduler has seen. A rejection is final, so
            # read the Node again (https://github.com/kubernetes/kubernetes/issues/93338).
            with suppress(ApiError, ClientError):
                node = await self._client.resource("nodes").get(self.config.node)
            rejection = self._admission_rejection(pod, node)
        # The reasons for a lack of resources are OutOfcpu, OutOfmemory, OutOfpods and so on.
        lacks_resources = rejection is not None and rejection.reason.startswith("OutOf")
        if lacks_resources and is_critical(pod) and self._preempt_for(pod):
            return None
        return rejection

    def _admission_rejection(self, pod: Object, node: Object) -> Rejection | None:
        """Return the reason why a pod does not fit on the node without preemption, or None."""
        others, allocatable = self._other_allocated_pods(pod), allocatable_of(self.config)
        check = partial(admit, pod, node, others, features=self._life.runtime.features)
        # Preemption cures only a lack of resources, so other reasons come first for a critical pod.
        if is_critical(pod):
            rejection = check(dict.fromkeys(allocatable, _UNLIMITED))
            if rejection is not None:
                return rejection
        return check(allocatable)

    def _preempt_for(self, pod: Object) -> bool:
        """Preempt less important pods for a critical one; return whether that makes enough room."""
        others = [other.allocated for other in self._running_workers() if other.runs_on]
        missing = missing_for(pod, others, allocatable_of(self.config))
        victims = pods_to_preempt(pod, others, missing)
        for victim in victims:
            grace = field(victim, "spec", "terminationGracePeriodSeconds", default=30)
            self._evict_pod(victim, PREEMPTED, float(grace))
        return bool(victims) or not missing

    def _pending_resize_of(self, pod: Object) -> PendingResize | None:
        """Return the reason why a pod cannot be resized in place yet; None if it can."""
        workers, allocatable = self._running_workers(), allocatable_of(self.config)
        # `worker.pod` is the desired pod, and `worker.allocated` has the resources that the node
        # has granted to it. They are the same object unless a resize is waiting.
        allocated = {worker.uid: worker.allocated for worker in workers}
        resizing = [
            worker.pod
            for worker in workers
            if worker.runs_on and allocated[worker.uid] is not worker.pod
        ]
        resizing.sort(
            key=lambda other: resize_order(
                other, allocated[uid_of(other)], self._statuses.get(other)
            )
        )
        # Count the resizes that have precedence as granted, if they fit.
        for earlier in resizing:
            if uid_of(earlier) == uid_of(pod):
                break
            others = (other for uid, other in allocated.items() if uid != uid_of(earlier))
            if pending_resize(earlier, others, allocatable) is None:
                allocated[uid_of(earlier)] = earlier
        allocated.pop(uid_of(pod), None)
        pending = pending_resize(pod, allocated.values(), allocatable)
        if pending is None:
            # This resize may free resources that another one waits for.
            for worker in workers:
                worker.retry_resize()
        return pending

    def _container_ended(self, pod_uid: str) -> None:
        worker = self.workers.get(pod_uid)
        if worker is not None:
            worker.container_ended()


def _with_new_object_only(function: Callable[[Object], None]) -> Callable[[Object, Object], None]:
    """Return a handler of updates that only receives the new object."""
    return lambda _, new: function(new)


def _creation_order(pod: Object) -> tuple[int, str]:
    return creation_time_of(pod), key_of(pod)
