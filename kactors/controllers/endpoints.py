"""The Endpoints controller: lists all addresses of a Service in one object.

Source: kubernetes pkg/controller/endpoint/endpoints_controller.go; kubernetes
pkg/api/v1/endpoints/util.go (RepackSubsets), pkg/controller/endpoint/endpoints_controller.go
(truncateEndpoints).
"""

from collections.abc import Iterable, Sequence
from math import ceil
from typing import ClassVar, Final

from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    key_of,
    labels_of,
    name_of,
    namespace_of,
)
from kactors.api.objects import Object, field
from kactors.api.service_addresses import family_of
from kactors.client.errors import ClientError
from kactors.client.events import WARNING
from kactors.client.workqueue import WorkQueue
from kactors.controllers.object_controller import MAX_RETRIES, ObjectController, OwnWrites
from kactors.controllers.pods import is_ready, node_of
from kactors.controllers.service_endpoints import (
    HEADLESS,
    PodChanges,
    PodMemo,
    PortKey,
    TriggerTimes,
    addresses_of,
    endpoint_ports,
    have_same_labels,
    hostname_of,
    is_headless,
    pod_reference,
    service_ports,
    uses_pod,
    with_trigger_time,
)
from kactors.interpreter import classes

BEHIND_SECONDS: Final = 0.1
"""The delay before another look if the cache does not show the last write."""
OVER_CAPACITY: Final = "endpoints.kubernetes.io/over-capacity"
MANAGED_BY: Final = "endpoints.kubernetes.io/managed-by"
MANAGER: Final = "endpoint-controller"
LEADER: Final = "control-plane.alpha.kubernetes.io/leader"


def endpoints_of(
    service: Object, pods: Iterable[Object], memo: "PodMemo[ServicePod | None] | None" = None
) -> Object:
    """Return the Endpoints of a Service.

    Args:
        service: a Service with a selector.
        pods: the pods that it selects. Terminating pods are omitted, unless the Service publishes
            addresses that are not ready.
        memo: keeps the addresses for the next call; then they must not be modified.
    """
    backends = (memo or PodMemo()).results(service, [(pod, None) for pod in pods], _backend)
    subsets = pack([backend for backend in backends if backend is not None])
    fewer = truncate(subsets)
    labels = {key: value for key, value in labels_of(service).items() if key != HEADLESS}
    if is_headless(service):
        labels[HEADLESS] = ""
    metadata: Object = {
        "name": name_of(service),
        "namespace": namespace_of(service),
        "labels": {**labels, MANAGED_BY: MANAGER},
    }
    if fewer is not None:
        metadata["annotations"] = {OVER_CAPACITY: "truncated"}
    return {
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": metadata,
        "subsets": subsets if fewer is None else fewer,
    }


def _backend(service: Object, pod: Object, _node: Object | None) -> "ServicePod | None":
    """Return the address and the ports of a pod; None if the Service does not use it."""
    anyway = bool(field(service, "spec", "publishNotReadyAddresses"))
    if not uses_pod(pod) or (is_being_deleted(pod) and not anyway):
        return None
    address = address_of(pod, service)
    ports = endpoint_ports(service, pod)
    without_ports = is_headless(service) and not service_ports(service)
    if address is None or not (ports or without_ports):
        return None
    return ServicePod(address, anyway or is_ready(pod), ports)


def address_of(pod: Object, service: Object) -> Object | None:
    """Return the pod's address of the Service's primary IP family; ``None`` if it has none.

    Source: ``podToEndpointAddressForService``.
    """
    addresses = addresses_of(pod)
    families = field(service, "spec", "ipFamilies", default=())
    cluster_ip = field(service, "spec", "clusterIP")
    if families:
        family = families[0]
    else:
        family = family_of(addresses[0] if cluster_ip in {None, "", "None"} else cluster_ip)
    ip = next((address for address in addresses if family_of(address) == family), None)
    if ip is None:
        return None
    address: Object = {"ip": ip, "targetRef": pod_reference(pod)}
    if node := node_of(pod):
        address["nodeName"] = node
    if hostname := hostname_of(pod, service):
        address["hostname"] = hostname
    return address


class EndpointsController(ObjectController):
    """Writes the Endpoints of each Service that has a selector.

    Changes by others stay until the Service or one of its pods changes.
    """

    component: ClassVar[str] = "endpoint-controller"
    max_retries: ClassVar[int | None] = MAX_RETRIES
    #: As for slices: upstream's ``--endpoint-updates-batch-period``.
    batch_seconds: ClassVar[float] = 0.0

    def setup(self) -> None:
        """Watch Services, the pods that they select, and Endpoints."""
        self.triggers = TriggerTimes()
        self._memos: dict[str, PodMemo[ServicePod | None]] = {}
        self.services = self.reconciles("services").lister
        changes = PodChanges(self.queue, self.services, self.batch_seconds)
        self.pods = self.follows("pods", changes).lister
        endpoints = self.observes("endpoints", lambda _: ())
        self.endpoints = endpoints.lister
        self.own_writes = OwnWrites(endpoints)
        self.listen(endpoints, _Missing(self.queue, self.own_writes))

    async def reconcile(self, key: str) -> float | None:
        """Reconcile the Endpoints of a Service; source: ``syncService``."""
        namespace, _, name = key.rpartition("/")
        service = self.services.get_by_key(key)
        if service is None:
            self.triggers.forget(key)
            self._memos.pop(key, None)
            try:
                await self.client.resource("endpoints").delete(name, namespace)
            except NotFound:
                return None
            return None
        selector = field(service, "spec", "selector")
        if not selector or field(service, "spec", "type") == "ExternalName":
            return None
        if self.own_writes.behind(key):
            return BEHIND_SECONDS
        pods = self.pods.list(namespace, LabelSelector.from_labels(selector))
        time = self.triggers.note(key, service, pods)
        known = self.endpoints.get_by_key(key)
        wanted = endpoints_of(service, pods, self._memos.setdefault(key, PodMemo()))
        changed = wanted if known is None else _changed(known, wanted)
        if changed is not None:
            await self._write_endpoints(key, with_trigger_time(changed, time), new=known is None)
        return None

    async def _write_endpoints(self, key: str, endpoints: Object, *, new: bool) -> None:
        client = self.client.resource("endpoints")
        try:
            written = await (client.create(endpoints) if new else client.update(endpoints))
        except (ApiError, ClientError) as problem:
            if new and isinstance(problem, ApiError) and problem.has_cause("NamespaceTerminating"):
                return
            if isinstance(problem, AlreadyExists):
                raise  # the cache is behind
            reason, action = (
                ("FailedToCreateEndpoint", "create endpoint for service")
                if new
                else ("FailedToUpdateEndpoint", "update endpoint")
            )
            self.recorder.event(endpoints, WARNING, reason, f"Failed to {action} {key}: {problem}")
            raise
        self.own_writes.note(key, written)


@classes.frozen
class _Missing:
    """Queues deleted Endpoints, and at the start all: their Services may have been deleted."""

    queue: WorkQueue[str]
    own_writes: OwnWrites

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Queue Endpoints of the first list; source: ``checkLeftoverEndpoints``."""
        if is_in_initial_list and LEADER not in annotations_of(obj):
            self.queue.add(key_of(obj))

    def on_update(self, old: Object, new: Object) -> None:
        """Queue Endpoints whose next write has waited for the cache to show the last one."""
        del old
        if self.own_writes.is_waiting(key_of(new)):
            self.queue.add(key_of(new))

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Queue deleted Endpoints; source: ``onEndpointsDelete``."""
        del final_state_unknown
        self.queue.add(key_of(obj))


def _changed(known: Object, wanted: Object) -> Object | None:
    """Return ``known`` with the contents of ``wanted``; ``None`` if nothing changes."""
    annotations = {
        key: value for key, value in annotations_of(known).items() if key != OVER_CAPACITY
    } | annotations_of(wanted)
    same = (
        (known.get("subsets") or []) == wanted["subsets"]
        and have_same_labels(known, wanted)
        and annotations_of(known) == annotations
    )
    if same:
        return None
    metadata = {**known["metadata"], "labels": labels_of(wanted), "annotations": annotations}
    return {**known, "metadata": metadata, "subsets": wanted["subsets"]}


ADDRESSES_MAX: Final = 1000


@classes.frozen
class ServicePod:
    """One pod behind a Service.

    Attributes:
        address: as Endpoints have it.
        ready: whether it is among the addresses that are used.
        ports: under which it serves; none for a headless Service without ports.
    """

    address: Object
    ready: bool
    ports: tuple[PortKey, ...]


def pack(backends: Iterable[ServicePod]) -> list[Object]:
    """Return the subsets of Endpoints; addresses with the same ports share one."""
    ordered = sorted(
        backends, key=lambda member: (member.address["ip"], member.address["targetRef"]["uid"])
    )
    serving: dict[PortKey | None, list[int]] = {}
    for index, address in enumerate(ordered):
        for port in dict.fromkeys(address.ports) or (None,):
            serving.setdefault(port, []).append(index)
    ports_of: dict[tuple[int, ...], list[PortKey]] = {}
    for port, indexes in serving.items():
        ports = ports_of.setdefault(tuple(indexes), [])
        if port is not None:
            ports.append(port)
    subsets = [
        _endpoint_subset([ordered[index] for index in indexes], sorted(ports))
        for indexes, ports in ports_of.items()
    ]
    return sorted(subsets, key=lambda subset: str(subset.get("ports")))


def _endpoint_subset(backends: Sequence[ServicePod], ports: Iterable[PortKey]) -> Object:
    subset: Object = {}
    if ready := [backend.address for backend in backends if backend.ready]:
        subset["addresses"] = ready
    if unready := [backend.address for backend in backends if not backend.ready]:
        subset["notReadyAddresses"] = unready
    if described := [_endpoint_port(port) for port in ports]:
        subset["ports"] = described
    return subset


def _endpoint_port(key: PortKey) -> Object:
    name, protocol, number, application = key
    port: Object = {"port": number, "protocol": protocol}
    if name:
        port["name"] = name
    if application:
        port["appProtocol"] = application
    return port


def truncate(subsets: Sequence[Object]) -> list[Object] | None:
    """Return the subsets, cut to a thousand addresses; ``None`` if they have no more.

    Ready addresses take precedence. Each subset keeps the same share, rounded up; the last one may
    get less.
    """
    ready, unready = (
        sum(len(subset.get(key, ())) for subset in subsets)
        for key in ("addresses", "notReadyAddresses")
    )
    if ready + unready <= ADDRESSES_MAX:
        return None
    if ready > ADDRESSES_MAX:
        subsets = [{**subset, "notReadyAddresses": []} for subset in subsets]
        return _truncate_proportionally(subsets, "addresses", ready, ADDRESSES_MAX)
    return _truncate_proportionally(subsets, "notReadyAddresses", unready, ADDRESSES_MAX - ready)


def _truncate_proportionally(
    subsets: Iterable[Object], key: str, total: int, room: int
) -> list[Object]:
    left, shortened = room, []
    for subset in subsets:
        addresses = subset.get(key, ())
        fitting = addresses[: min(left, ceil(len(addresses) / total * room))]
        left -= len(fitting)
        shortened.append({name: value for name, value in {**subset, key: fitting}.items() if value})
    return shortened
