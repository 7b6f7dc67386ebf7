"""The kubelet: runs the pods that are bound to its node.

Source: kubernetes pkg/kubelet/kubelet.go.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import takewhile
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

#: Bytes of a page that are sent at a time.
_PIECE: Final = 256 * 1024
#: The period at which a new kubelet checks whether it knows its Node, before it lists its pods.
#: Source: pkg/kubelet/config/apiserver.go (WaitForAPIServerSyncPeriod).
_NODE_SYNC_SECONDS: Final = 1.0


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
        life.runtime.delays.timing = timing = config.timing
        random = self.host.random("kubelet start", self.host.incarnation)
        began = current_time() + KUBELET_START.draw(random, timing)
        # Real loops drift, so that their ticks are unrelated to those of other nodes.
        relists = None if timing.quick else Ticker(RELIST_SECONDS, random.random())
        self._client = client = Client.connect(self, config.client)
        recorder = EventRecorder(client, "kubelet") if config.events else None
        static = tuple(static_pod(manifest, config.node) for manifest in config.static_pods)
        self._static = StaticPods(client, static, self._node)
        self._statuses = StatusManager(
            client, self._in_api, config.pending_seconds, RETRY_SECONDS * random.random(), relists
        )
        self._streams = ContainerStreams(
            life.runtime, self._pod_of_uid, self.host.clock, self._past_of_uid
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
            self._look,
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
        self.start_soon(self._begin, self.informers, static, name="begin")

    async def _begin(self, informers: SharedInformerFactory, static: Sequence[Object]) -> None:
        """Wait for the start of the process, register the node, and start to run pods."""
        name, began, quick = self.config.node, self._context.began, self.config.timing.quick
        if not quick:
            await sleep(max(0.0, began - current_time()))
        for pod in static:
            self._begin_worker(PodWorker(self._context, pod))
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
            await sleep(Ticker(_NODE_SYNC_SECONDS, began).after(current_time()) - current_time())
        self._pods = informers.informer("pods", field_selector=f"spec.nodeName={name}")
        await self._pods.wait_for_sync()
        # The oldest first: pods that ran before a restart keep their resources.
        for pod in sorted(self._pods.indexer.list(), key=_creation_order):
            self._take(pod)
        self._pods.add_handler(
            ResourceEventHandlerFuncs(
                add=self._take,
                update=_with_new_object_only(self._take),
                delete=self._on_pod_deleted,
            )
        )
        self._end_orphans()

    # -- requests about containers -------------------------------------------------------

    @streams
    async def on_logs(self, asked: ContainerLogs, out: StreamWriter[Output]) -> None:
        """Stream the log of a container."""
        await self._streams.logs(asked, out)

    @streams
    async def on_execute(self, asked: Execute, out: StreamWriter[Output]) -> None:
        """Run a command in a container."""
        await self._streams.execute(asked, out)

    @streams
    async def on_attach(self, asked: Attach, out: StreamWriter[Output]) -> None:
        """Stream the further output of a container."""
        await self._streams.attach(asked, out)

    @streams
    async def on_port_forward(self, asked: PortForward, out: StreamWriter[Output]) -> None:
        """Connect a client to a port of a pod."""
        await self._streams.forward(asked, out)

    @serves
    async def on_input(self, chunk: Input) -> Taken:
        """Forward input to a command or a port."""
        return await self._streams.take(chunk)

    @serves
    def on_get_answer(self, asked: GetAnswer) -> Answer:
        """Return the HTTP answer of a simulated container."""
        pod = self._pod_of_uid(asked.pod_uid)
        return Answer("" if pod is None else text_of(pod, asked.container, "answer"))

    @streams
    async def on_get_page(self, asked: GetPage, out: StreamWriter[PagePart]) -> None:
        """Send a page of the kubelet's HTTP server."""
        page = self._server.get(asked.path)
        for start in range(0, max(1, len(page.body)), _PIECE):
            part = page.body[start : start + _PIECE]
            await out.send(PagePart(part, page.status, page.content_type))

    def _reported_pods(self) -> list[Object]:
        """Return the pods of the node with their latest status."""
        pods = (worker.pod for worker in self.workers.values())
        return [{**pod, "status": self._statuses.get(pod)} for pod in pods]

    @serves
    def on_get_usage(self, _: GetUsage) -> Usage:
        """Return the resources that running containers use."""
        runtime, mirrors = self._life.runtime, self._static.mirrors
        return Usage(
            tuple(
                ContainerUsage(
                    uid_of(mirrors[usage.pod_uid]) if usage.pod_uid in mirrors else usage.pod_uid,
                    usage.name,
                    *runtime.usage(usage.id),
                )
                for usage in runtime.containers()
                if usage.running
            )
        )

    @serves
    async def on_shut_down(self, asked: ShutDown) -> ShutDownDone:
        """Terminate all pods, critical ones last."""
        left = await self._shutdown.run(asked.grace_seconds, asked.critical_seconds)
        return ShutDownDone(left)

    # -- the node ------------------------------------------------------------------------

    async def _collect_images(self) -> NoReturn:
        while True:
            self._eviction.images.collect()
            await sleep(PERIOD_SECONDS)

    def _look(self) -> tuple[str, tuple[str, ...]]:
        """Check the resources; return why the node is not ready, and its pressure conditions."""
        self._eviction.look()
        return self._shutdown.problem, self._eviction.conditions

    def _report_node(self) -> None:
        self._agent.look()

    def _running_workers(self) -> list[PodWorker]:
        return [
            worker for worker in self.workers.values() if worker.admitted and not worker.finished
        ]

    def _active_pods(self) -> list[Object]:
        """Return the pods that are ranked for eviction, including those that are still stopping."""
        containers = self._life.runtime.containers
        return [
            worker.pod
            for worker in self._running_workers()
            if worker.runs_on or any(container.running for container in containers(worker.uid))
        ]

    def _evict_pod(self, pod: Object, failure: PodFailure, grace: float) -> None:
        self._context.tell(pod, WARNING, failure.reason, failure.message)
        self.workers[uid_of(pod)].fail(failure, grace)

    def _node(self) -> Object | None:
        """Return this kubelet's Node from the cache, or None."""
        return None if self._nodes is None else self._nodes.lister.get(self.config.node)

    def _node_changed(self, node: Object) -> None:
        cidr = ",".join(pod_cidrs_of(node))
        if cidr and not self.config.pod_cidr:
            ready = self._life.runtime.network_ready
            self._life.runtime.set_pod_cidr(cidr)
            if not ready:
                self._agent.look()
                for worker in self.workers.values():
                    worker.wake()

    # -- pods ----------------------------------------------------------------------------

    def _pod_of_uid(self, uid: str) -> Object | None:
        worker = self.workers.get(self._static.own_uid(uid))
        return None if worker is None else worker.pod

    def _past_of_uid(self, uid: str) -> Sequence[ContainerStatus]:
        worker = self.workers.get(self._static.own_uid(uid))
        return () if worker is None else worker.past

    def _in_api(self, uid: str) -> Object | None:
        """Return a pod as the apiservers know it; for a static pod, its mirror pod."""
        return self._static.mirrors.get(uid) or self._pod_of_uid(uid)

    def _take(self, pod: Object) -> None:
        """Pass a new or changed pod to its worker; start one if needed."""
        if self._static.take(pod):
            self._statuses.refresh(pod, annotations_of(pod)[MIRROR])
            return
        worker = self.workers.get(uid_of(pod))
        if worker is None:
            self._begin_worker(PodWorker(self._context, pod))
        else:
            worker.update(pod)
            self._statuses.refresh(pod)

    def _begin_worker(self, worker: PodWorker) -> None:
        self.workers[worker.uid] = worker
        self.start_soon(worker.run, name=f"pod {key_of(worker.pod)}")

    def _on_pod_deleted(self, pod: Object) -> None:
        if self._static.removed(pod):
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
        if SOURCE in annotations_of(self.workers[uid].pod):
            return  # a static pod that has ended stays so
        there = self._pods.indexer.get(key_of(self.workers[uid].pod))
        if there is None or uid_of(there) != uid:  # gone, or a namesake has its place
            self._forget_pod(uid)
        if self._eviction.conditions:
            self._agent.look()
        for worker in self.workers.values():
            worker.room()

    def _forget_pod(self, uid: str) -> None:
        del self.workers[uid]
        self._life.runtime.remove_logs(uid)

    def _end_orphans(self) -> None:
        """Remove containers and logs of deleted pods that an earlier run of this kubelet has left.

        Source: ``HandlePodCleanups``, ``evictPodLogsDirectories``.
        """
        # A pod may have mounted its volumes without getting a sandbox.
        names = {uid: ("", uid) for uid in self._life.claims}
        for sandbox in self._life.runtime.sandboxes():
            names[sandbox.pod_uid] = sandbox.namespace, sandbox.name
        for uid, (namespace, name) in names.items():
            if uid in self.workers:
                continue
            metadata = {"name": name, "namespace": namespace, "uid": uid}
            spec: Object = {"containers": [], "terminationGracePeriodSeconds": 1}
            worker = PodWorker(self._context, {"metadata": metadata, "spec": spec})
            worker.gone()
            self._begin_worker(worker)
        for uid in self._life.runtime.logged_pods():
            if uid not in self.workers:
                self._life.runtime.remove_logs(uid)

    def _others(self, pod: Object) -> list[Object]:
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
            # A label may be newer than what has been seen of the node. The pod would fail for
            # nothing (https://github.com/kubernetes/kubernetes/issues/93338).
            with suppress(ApiError, ClientError):
                node = await self._client.resource("nodes").get(self.config.node)
            rejection = self._admission_rejection(pod, node)
        if rejection is None or not rejection.reason.startswith("OutOf") or not is_critical(pod):
            return rejection
        return None if self._make_room(pod) else rejection

    def _admission_rejection(self, pod: Object, node: Object) -> Rejection | None:
        others, allocatable = self._others(pod), allocatable_of(self.config)
        check = partial(admit, pod, node, others, features=self._life.runtime.features)
        # Preemption cures only a lack of resources, so other reasons come first for a critical pod.
        if is_critical(pod) and (rejection := check(dict.fromkeys(allocatable, "1P"))):
            return rejection
        return check(allocatable)

    def _make_room(self, pod: Object) -> bool:
        """Preempt less important pods for a critical one; return whether that makes enough room."""
        others = [other.allocated for other in self._running_workers() if other.runs_on]
        missing = missing_for(pod, others, allocatable_of(self.config))
        victims = pods_to_preempt(pod, others, missing)
        for victim in victims:
            grace = field(victim, "spec", "terminationGracePeriodSeconds", default=30)
            self._evict_pod(victim, PREEMPTED, float(grace))
        return bool(victims) or not missing

    def _pending_resize_of(self, pod: Object) -> PendingResize | None:
        """Return why a pod cannot be resized now, after the resizes that come before its own."""
        workers, allocatable = self._running_workers(), allocatable_of(self.config)
        pods = {worker.uid: worker.allocated for worker in workers}
        waiting = [one.pod for one in workers if one.runs_on and pods[one.uid] is not one.pod]
        waiting.sort(key=lambda one: resize_order(one, pods[uid_of(one)], self._statuses.get(one)))
        for earlier in takewhile(lambda one: uid_of(one) != uid_of(pod), waiting):
            others = (other for uid, other in pods.items() if uid != uid_of(earlier))
            if pending_resize(earlier, others, allocatable) is None:
                pods[uid_of(earlier)] = earlier
        pods.pop(uid_of(pod), None)
        pending = pending_resize(pod, pods.values(), allocatable)
        if pending is None:
            for worker in workers:
                worker.room()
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
