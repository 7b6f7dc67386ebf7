"""The node agent: registers the kubelet's Node, and keeps its status and its Lease up to date.

Source: kubernetes pkg/kubelet/kubelet_node_status.go,
component-helpers apimachinery/lease/controller.go.
"""

from collections.abc import Callable, Collection, Iterator
from typing import Final, NoReturn

from kactors.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.times import format_micro_time
from kactors.client.errors import ClientError
from kactors.client.events import EventRecorder
from kactors.client.leader_election import LEASES
from kactors.client.rest import Client
from kactors.node.config import KubeletConfig
from kactors.node.node_status import is_news, new_node, node_events, node_status, status_event
from kactors.node.runtime.cri import ContainerRuntime
from kactors.node.timings import FIRST_STATUS
from kactors.runtime import Event, Host, Random, current_time, move_on_after, sleep
from kactors.runtime.clock import NANOSECONDS

LEASE_NAMESPACE: Final = "kube-node-lease"
_RETRY_FIRST: Final = 0.1
_RETRY_LONGEST: Final = 7.0
_RENEWALS: Final = 4
_JITTER: Final = 0.04
_TRIES: Final = 5
"""Immediate attempts for a renewal, or a status report, that fails."""
#: The period at which a kubelet checks its runtime, and the age at which a check no longer counts.
#: Source: ``maxWaitForContainerRuntime``, ``runtimeErrors``.
_RUNTIME_CHECK_SECONDS: Final = 5.0
_STALE_SECONDS: Final = 30.0
#: The share of freezes after which the status is computed before the next check, as recorded.
_STALE_SHARE: Final = 0.4
#: Other labels are set only when the Node is created. Source: ``updateDefaultLabels``.
_RESTORED_LABELS: Final = (
    "kubernetes.io/hostname",
    "kubernetes.io/os",
    "kubernetes.io/arch",
    "topology.kubernetes.io/zone",
    "topology.kubernetes.io/region",
    "node.kubernetes.io/instance-type",
)


class NodeAgent:
    """Maintains one Node and its Lease.

    Args:
        client: the client for the apiservers.
        runtime: reports the state of the network, and the images.
        host: the host, with its clock and incarnation.
        known: returns the Node from the kubelet's informer.
        look: called before each report; returns why the node is not ready, and its pressure
            conditions.
        volumes_in_use: returns the attached volumes that must not be detached.
        recorder: writes the Events about the Node, if there are any.

    Attributes:
        node: as it was last seen; ``None`` before it was registered.
    """

    def __init__(
        self,
        config: KubeletConfig,
        client: Client,
        runtime: ContainerRuntime,
        host: Host,
        known: Callable[[], Object | None],
        look: Callable[[], tuple[str, Collection[str]]] = lambda: ("", ()),
        volumes_in_use: Callable[[], Collection[str]] = tuple,
        recorder: EventRecorder | None = None,
    ) -> None:
        self.registered = Event()
        self._config = config
        self._nodes = client.resource("nodes")
        heartbeat = client.impatient(min(config.status_seconds, config.lease_seconds))
        self._statuses = heartbeat.resource("nodes")
        self._leases = heartbeat.resource(LEASES)
        self._runtime = runtime
        self._host = host
        self._known = known
        self._look = look
        self._volumes_in_use = volumes_in_use
        self._recorder = recorder
        self._is_new = False  # this kubelet has created the Node
        self._has_reported = False
        self._unschedulable = False
        self._is_runtime_stale = False
        self._registered: Object | None = None
        self._lease: Object | None = None
        self._reported_at = -1.0e9
        self._in_doubt = False  # the outcome of the last report is unknown
        self._changed = Event()
        self._without_news: tuple[object, ...] = ()  # the inputs of the latest unchanged status

    @property
    def node(self) -> Object | None:
        """The Node as last seen."""
        return self._known() or self._registered

    # -- the Node ------------------------------------------------------------------------

    async def register(self) -> None:
        """Create the Node if it does not exist, with retries."""
        pause = _RETRY_FIRST
        while not self.registered.is_set():
            try:
                await self._register_node()
            except ApiError, ClientError:
                await sleep(pause)
                pause = min(2 * pause, _RETRY_LONGEST)

    async def _register_node(self) -> None:
        wanted = new_node(self._config, self._runtime.node_info)
        try:
            self._registered = await self._nodes.create(wanted)
            self._is_new = True
        except AlreadyExists:
            labels = wanted["metadata"]["labels"]
            restored = {key: labels[key] for key in _RESTORED_LABELS if key in labels}
            own = {"annotations": wanted["metadata"]["annotations"], "labels": restored}
            self._registered = await self._nodes.patch(self._config.node, {"metadata": own})
        self.registered.set()

    def look(self) -> None:
        """Check the node's status immediately."""
        self._changed.set()

    async def keep_status(self) -> NoReturn:
        """Report the node's status after each change, and every few minutes."""
        await self.registered.wait()
        config = self._config
        random = self._host.random("node status", config.node)
        if not config.timing.quick:
            await sleep(FIRST_STATUS.draw(random, config.timing))
        pauses = self._pauses(config.status_seconds, random)
        while True:
            for _ in range(_TRIES):
                try:
                    await self._report()
                except ApiError, ClientError:
                    self._in_doubt = True
                else:
                    break
            due = current_time() + (pause := next(pauses))
            with move_on_after(pause):
                await self._changed.wait()
            self._changed = Event()
            if current_time() - due >= _RUNTIME_CHECK_SECONDS and not config.timing.quick:
                # The checks are computed, so that a healthy node needs no timer for them.
                frozen = self._host.last_pause_ns / NANOSECONDS
                age = frozen + _RUNTIME_CHECK_SECONDS * random.random()
                self._is_runtime_stale = age > _STALE_SECONDS and random.random() < _STALE_SHARE

    async def _report(self) -> None:
        """Report the node's status if it has changed, or if a report is due.

        After a report that was not answered the Node is read first, as upstream does when it tries
        again. So a node that can send but not receive stops reporting. If it still counted as
        ready, the scheduler would assign pods to it, and deleted pods there would never terminate.
        """
        problem, pressure = self._look()  # first, because evictions need no API server
        if self._is_runtime_stale:
            problem, self._is_runtime_stale = "container runtime is down", False
        if self._in_doubt:
            self._registered = await self._statuses.get(self._config.node)
            self._in_doubt, self._reported_at = False, -1.0e9
            node: Object | None = self._registered
        else:
            node = self.node
        before: Object = (node or {}).get("status") or {}
        if self._unschedulable != bool(field(node or {}, "spec", "unschedulable")):
            self._unschedulable = not self._unschedulable
            reason = "NodeNotSchedulable" if self._unschedulable else "NodeSchedulable"
            self._tell(*status_event(self._config.node, reason))
        problem = (
            problem
            if self._runtime.network_ready
            else (
                "container runtime network not ready: NetworkReady=false "
                "reason:NetworkPluginNotReady message:no range of addresses for pods"
            )
        )
        runtime, used = self._runtime, list(self._volumes_in_use())
        images, info = dict(runtime.images()), dict(runtime.node_info)
        inputs = (before, problem, tuple(pressure), used, images, info, runtime.features)
        due = current_time() - self._reported_at >= self._config.report_seconds
        if not due and inputs == self._without_news:
            return
        status = node_status(
            self._config,
            before,
            now_ns=self._host.clock.wall_ns(),
            boot_id=f"{self._host.name}-{self._host.incarnation}",
            problem=problem,
            pressure=pressure,
            images=images,
            info=info,
            features=runtime.features,
        )
        if used or before.get("volumesInUse"):
            status["volumesInUse"] = used
        if not due and not is_news(before, status):
            self._without_news = inputs
            return
        if self._config.second_ip and "addresses" in status:
            # A strategic patch knows addresses by their types: the second would replace the first.
            status["addresses"].append({"$patch": "replace"})
        name, patch = self._config.node, {"status": status}
        self._registered = await self._statuses.patch(name, patch, subresource="status")
        self._reported_at = current_time()
        # After the report, and not before it as upstream: they then need only one request.
        for event in node_events(name, before, status, first=not self._has_reported):
            self._tell(*event)
        self._has_reported = True

    def _tell(self, kind: str, reason: str, message: str) -> None:
        """Record an Event about the Node, whose name stands for its uid, as upstream."""
        if self._recorder is not None:
            metadata = {"name": self._config.node, "uid": self._config.node}
            node = {"apiVersion": "v1", "kind": "Node", "metadata": metadata}
            self._recorder.event(node, kind, reason, message)

    # -- the Lease -----------------------------------------------------------------------

    async def keep_lease(self) -> None:
        """Renew the Lease, four times within its duration.

        Source: ``JitterUntilWithContext`` with ``sync``.
        """
        await self.registered.wait()
        period = self._config.lease_seconds / _RENEWALS
        pauses = self._pauses(period, self._host.random("lease", self._config.node))
        while self._config.node not in self._config.spared_nodes:
            if self._lease is None or not await self._renew():
                created = await self._ensure_lease()
                if not created:
                    await self._renew()
            await sleep(next(pauses))

    def _pauses(self, period: float, random: Random) -> Iterator[float]:
        """Yield the pauses of a periodic loop, with jitter.

        The first one of a new node is cut short. Otherwise all nodes of a simulated cluster would
        be in step, and a fault at a given time would meet the same phase with every seed.
        """
        if self._is_new and not self._config.timing.quick:
            yield period * random.random()
        while True:
            yield period * (1.0 + _JITTER * random.random())

    async def _renew(self) -> bool:
        """Renew the Lease, with immediate retries; return whether that succeeded.

        Source: ``retryUpdateLease``.
        """
        for _ in range(_TRIES):
            assert self._lease is not None, "a Lease is renewed once it is known"
            now = format_micro_time(self._host.clock.wall_ns())
            spec = {**self._lease["spec"], "renewTime": now}
            metadata = self._new_lease(now)["metadata"] | self._lease["metadata"]  # adds an owner
            try:
                self._lease = await self._leases.update(
                    {**self._lease, "metadata": metadata, "spec": spec}
                )
            except Conflict:
                await self._ensure_lease()
            except ApiError, ClientError:
                continue
            else:
                return True
        return False

    async def _ensure_lease(self) -> bool:
        """Read or create the Lease, with retries; return whether it was created.

        Source: ``backoffEnsureLease``.
        """
        pause = _RETRY_FIRST
        while True:
            try:
                self._lease = await self._read_lease()
                if self._lease is not None:
                    return False
                now = format_micro_time(self._host.clock.wall_ns())
                self._lease = await self._leases.create(self._new_lease(now))
            except ApiError, ClientError:
                pause = min(2 * pause, _RETRY_LONGEST)
                await sleep(pause)
            else:
                return True

    async def _read_lease(self) -> Object | None:
        try:
            return await self._leases.get(self._config.node, LEASE_NAMESPACE)
        except NotFound:
            return None

    def _new_lease(self, now: str) -> Object:
        metadata: Object = {"name": self._config.node, "namespace": LEASE_NAMESPACE}
        node = self.node
        if node is not None:
            metadata["ownerReferences"] = [
                {"apiVersion": "v1", "kind": "Node", "name": name_of(node), "uid": uid_of(node)}
            ]
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": metadata,
            "spec": {
                "holderIdentity": self._config.node,
                "leaseDurationSeconds": self._config.lease_seconds,
                "renewTime": now,
            },
        }
