"""The observer, which reads the state of a simulated cluster's actors directly.

Oracles and tests use it, and so do faults that are aimed at roles such as the leader. It sends no
message, so it never influences the cluster.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple, cast

from kactors.actors import Actor, World
from kactors.api.codec import decode
from kactors.api.meta import labels_of, uid_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.registry import REGISTRY
from kactors.api.requests import ApiRequest
from kactors.apiserver.server import ApiServer
from kactors.apiserver.storage import key_of, namespace_prefix, prefix_of
from kactors.client.informer import HasInformers, SharedInformerFactory
from kactors.cluster.errors import NotReady
from kactors.cluster.plan import ActorPlan
from kactors.cluster.pod_query import PodQuery
from kactors.etcd.errors import EtcdError
from kactors.etcd.key_range import KeyRange, prefix_end
from kactors.etcd.server.member_base import MemberBase
from kactors.etcd.server.store import Store
from kactors.node.machine import Life, NodeMachine
from kactors.node.proxy.dataplane import Connection
from kactors.node.proxy.table import ServiceTable
from kactors.node.runtime.cri import ContainerStatus


class RunningContainer(NamedTuple):
    """A running container on a node, whatever the apiservers know.

    Attributes:
        id: the ID from the runtime, which is unique on its node until the node reboots.
        attempt: the number of its earlier starts in the pod.
    """

    node: str
    namespace: str
    pod: str
    pod_uid: str
    name: str
    image: str
    id: str
    attempt: int
    ip: str


class _CommittedState:
    """Follows the members of etcd, and keeps the store that has applied the most.

    The stores of the running members are not enough: after a restart they are empty or old until
    the log is replayed, although nothing is lost. So a store is kept beyond its member's crash,
    until another one passes it, or until a leader shows that the data is really gone.
    """

    def __init__(self) -> None:
        self.store: Store | None = None
        #: By host: the position that was committed when the host's present member was created.
        self._committed_at_start: dict[str, tuple[int, int]] = {}

    def follow(self, host: str, actor: Actor) -> None:
        """Follow a new actor, if it is a member of etcd."""
        if not isinstance(actor, MemberBase):
            return
        self._committed_at_start[host] = _position(self.store)
        actor.on_applied.append(partial(self._compare, host, actor))
        with suppress(EtcdError):  # Only with the detail `fast` does it have a store already.
            self._compare(host, actor, actor.store)

    def _compare(self, host: str, member: MemberBase, store: Store) -> None:
        if store is self.store:
            return
        position = _position(store)
        if position > _position(self.store):
            self.store = store
        elif member.leads and position < self._committed_at_start.get(host, position):
            # A leader that has applied an entry of its own term has all that was committed before
            # its election. If it has less, the disks were wiped, and its store replaces ours.
            status = member.raft_status
            if status is not None and status.term == store.applied_term:
                self.store = store
                self._committed_at_start.clear()


def _position(store: Store | None) -> tuple[int, int]:
    """Return the term and the index of the last entry that a store has applied."""
    return (-1, -1) if store is None else (store.applied_term, store.applied_index)


class Observer:
    """Gives tests and checkers access to all actors and node machines.

    Attributes:
        on_made: called with each actor when it is made, before it starts, and with its host.
        on_request: called with the owner of a fault, and each of its requests.
        on_kill: called with the owner of a fault, and each container that it ends.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self._actors: dict[tuple[str, str], Actor] = {}
        #: The latest life of each actor, by its name and its host.
        self._replicas: dict[str, dict[str, Actor]] = {}
        #: The actors of each requested class, until another actor is made.
        self._kinds: dict[type[Actor], list[tuple[str, str, Any]]] = {}
        self._machines: dict[str, NodeMachine] = {}
        self._committed = _CommittedState()
        self.on_made: list[Callable[[str, Actor], None]] = [self._committed.follow]
        self.on_request: list[Callable[[str, ApiRequest], None]] = []
        self.on_kill: list[Callable[[str, ContainerStatus], None]] = []

    def note_request(self, owner: str, request: ApiRequest) -> None:
        """Pass a request, and the owner of the fault that has sent it, to the listeners."""
        for listener in self.on_request:
            listener(owner, request)

    def observed(self, host: str, plan: ActorPlan) -> Callable[[], Actor]:
        """Wrap the factory of a plan, so that the observer knows each actor."""

        def factory() -> Actor:
            """Create the actor, and register it for observation."""
            actor = self._actors[host, plan.name] = plan.factory()
            self._replicas.setdefault(plan.name, {})[host] = actor
            self._kinds.clear()
            for listener in self.on_made:
                listener(host, actor)
            return actor

        return factory

    def add_machine(self, host: str, machine: NodeMachine) -> None:
        """Add a node's machine."""
        self._machines[host] = machine

    def machine(self, host: str) -> NodeMachine:
        """Return a node's machine. Raises: `KeyError`, if the host is not a node."""
        return self._machines[host]

    # -- actors and leaders --------------------------------------------------------------

    def of_kind[ActorT: Actor](self, kind: type[ActorT]) -> list[tuple[str, ActorT]]:
        """Return all actors of a class that are not down, with their hosts."""
        known: list[tuple[str, str, ActorT]] | None = self._kinds.get(kind)
        if known is None:
            known = self._kinds[kind] = [
                (host, name, actor)
                for (host, name), actor in self._actors.items()
                if isinstance(actor, kind)
            ]
        return [(host, actor) for host, name, actor in known if self._is_running(host, name)]

    def _is_running(self, host: str, name: str) -> bool:
        """Return whether the host of an actor is up, and the actor does not wait to be started."""
        world_host = self._world.hosts[host]
        cell = world_host.system.cells.get(name)
        return world_host.machine.up and (cell is None or cell.life is not None)

    def informers(self) -> Iterator[tuple[str, str, SharedInformerFactory]]:
        """Yield the host, name and informers of each component that has informers."""
        for (host, name), actor in self._actors.items():
            # `isinstance` with the protocol does the same test, but takes ten times as long.
            if hasattr(actor, "informers") and self._is_running(host, name):
                yield host, name, cast("HasInformers", actor).informers

    def apiservers(self) -> list[str]:
        """Return the hosts whose apiserver is up and answers requests."""
        return [host for host, replica in self.of_kind(ApiServer) if replica.ready]

    def etcd_leader(self) -> str | None:
        """Return the host of the etcd leader in the latest term."""
        leaders = [
            (status.term, host)
            for host, member in self.of_kind(MemberBase)
            if (status := member.raft_status) is not None and member.leads
        ]
        return max(leaders)[1] if leaders else None

    def scheduler_leader(self) -> str | None:
        """Return the host of the active scheduler."""
        return self._leader("kube-scheduler")

    def controller_manager_leader(self) -> str | None:
        """Return the host of the active controller manager."""
        return self._leader("kube-controller-manager")

    def _leader(self, name: str) -> str | None:
        """Return the host of a component's active replica; a paused leader is ignored."""
        hosts = self._world.hosts
        replicas: dict[str, Any] = self._replicas.get(name, {})
        leading = [
            host
            for host, replica in replicas.items()
            if self._is_running(host, name) and replica.leading
        ]
        unpaused = [host for host in leading if not hosts[host].machine.paused]
        return next(iter(unpaused or leading), None)

    def lease_holder(self, name: str) -> str | None:
        """Return the holder of a Lease of ``kube-system``; None if there is none."""
        try:
            lease = self._shared_object("leases", name, "kube-system")
        except NotReady:
            return None
        return None if lease is None else str(field(lease, "spec", "holderIdentity", default=""))

    # -- stored objects ------------------------------------------------------------------

    def store(self) -> Store:
        """Return the store with everything that etcd has committed so far.

        While members are down, replay their logs or lag, it is the last one that had it all.

        Raises:
            NotReady: no member of etcd has ever opened its disk.
        """
        if self._committed.store is None:
            raise NotReady("no member of etcd has started: the stored objects are unknown")
        return self._committed.store

    def objects(self, resource: str, namespace: str = "") -> list[Object]:
        """Return all stored objects of a resource, sorted by key.

        The objects are shared with the cluster: change only copies, or the result of `object`.

        Args:
            resource: the plural name, such as ``pods``.
            namespace: the namespace; all by default.

        Raises:
            NotReady: as `store`.
            UnknownKind: the registry has no such resource.
        """
        prefix = namespace_prefix(prefix_of(REGISTRY.by_name(resource)), namespace)
        page = self.store().mvcc.range(KeyRange.of(prefix, prefix_end(prefix)))
        return [decode(kv.value, kv.mod_revision) for kv in page]

    def object(self, resource: str, name: str, namespace: str = "") -> Object | None:
        """Return a stored object; ``None`` if it does not exist. Raises: as `objects`."""
        obj = self._shared_object(resource, name, namespace)
        return None if obj is None else deep_copy(obj)

    def _shared_object(self, resource: str, name: str, namespace: str) -> Object | None:
        """Return a stored object without copying it; it must not be changed."""
        key = key_of(prefix_of(REGISTRY.by_name(resource)), namespace, name)
        kv = self.store().mvcc.get(key)
        return None if kv is None else decode(kv.value, kv.mod_revision)

    def is_behind(self, connection: Connection) -> bool:
        """Return whether the pod that has answered is an endpoint of the Service, or selected.

        A pod that has left the Service still counts while a node's outdated table names it. A pod
        that has only reused the address of such an endpoint counts if the Service selects it.
        """
        end = connection.end  # the container or program that has answered
        endpoint_uid = connection.meant_uid  # the pod that the endpoint names, if that is known
        if endpoint_uid == end.pod_uid or not connection.service:
            return not connection.misrouted
        address_was_reused = bool(endpoint_uid) or connection.misrouted
        try:
            pod = self._shared_object("pods", end.pod, end.namespace)
            namespace, _, name = connection.service.rpartition("/")
            service = self._shared_object("services", name, namespace)
        except NotReady:
            return not address_was_reused
        if service is None or pod is None or uid_of(pod) != end.pod_uid:
            return False
        selector = field(service, "spec", "selector", default={})
        if address_was_reused and (not selector or end.namespace != namespace):
            return False
        labels = labels_of(pod)
        return all(labels.get(key) == value for key, value in selector.items())

    # -- nodes ---------------------------------------------------------------------------

    def lives(self) -> Iterator[tuple[str, Life]]:
        """Yield the running nodes, each with the state of its machine."""
        for name in self._machines:
            if (life := self.life_of(name)) is not None:
                yield name, life

    def life_of(self, node: str) -> Life | None:
        """Return the state of a node's machine; None unless the node is running."""
        if node not in self._machines:
            return None
        host = self._world.hosts[node].machine
        return self._machines[node].life_in(host.incarnation) if host.up else None

    def running(self) -> list[RunningContainer]:
        """Return every running container on a running node."""
        running = []
        for node, life in self.lives():
            sandboxes = {sandbox.id: sandbox for sandbox in life.runtime.sandboxes()}
            for container in life.runtime.containers():
                if container.running:
                    sandbox = sandboxes[container.sandbox_id]
                    running.append(
                        RunningContainer(
                            node=node,
                            namespace=sandbox.namespace,
                            pod=sandbox.name,
                            pod_uid=container.pod_uid,
                            name=container.name,
                            image=container.image,
                            id=container.id,
                            attempt=container.attempt,
                            ip=sandbox.ip,
                        )
                    )
        return running

    def node_of_pod(self, selector: str) -> str | None:
        """Return a node with a selected pod; None if there is none.

        Args:
            selector: a `PodQuery`, such as ``NAMESPACE/NAME`` or ``NAMESPACE/KEY=VALUE,...``, and
                ``#`` with a number if it is not the first of the nodes with such pods.
        """
        query, _, position = selector.partition("#")
        try:
            nodes = PodQuery.parse(query).nodes_of(self.objects)
        except NotReady:
            return None
        index = int(position or 0)
        known = [name for name in nodes if name in self._machines]
        return known[index] if index < len(known) else None

    def proxy_tables(self) -> dict[str, ServiceTable]:
        """Return the Service table of each running node."""
        return {node: life.services for node, life in self.lives()}
