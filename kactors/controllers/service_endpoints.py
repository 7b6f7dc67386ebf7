"""The endpoints of a Service: the addresses, ports and conditions of its pods.

Source: kubernetes staging/src/k8s.io/endpointslice/utils.go, reconciler.go; pkg/api/v1/pod/util.go
(FindPort); kubernetes staging/src/k8s.io/endpointslice/trigger_time_tracker.go.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    creation_time_of,
    is_being_deleted,
    key_of,
    labels_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.api.service_addresses import canonical_ip
from kactors.api.times import format_time
from kactors.client.indexer import Lister
from kactors.client.workqueue import WorkQueue
from kactors.controllers.pods import is_ready, node_of, ready_changed
from kactors.interpreter import classes

HEADLESS: Final = "service.kubernetes.io/headless"


_ZONE: Final = "topology.kubernetes.io/zone"


PortKey = tuple[str, str, int, str]
"""Name, protocol, number, application protocol."""


@classes.frozen
class Endpoint:
    """One pod of a Service, with its address of one IP family.

    Attributes:
        body: the endpoint as an EndpointSlice has it.
    """

    uid: str
    body: Object


class PodMemo[T]:
    """Results for the pods of one Service, kept until the pod, its node or the Service changes.

    A Service is reconciled several times a second during a rollout, in which few of its pods change
    each time. Objects of informers are never modified, so the same object has the same result.
    """

    def __init__(self) -> None:
        self._service: Object | None = None
        self._known: dict[str, tuple[Object, Object | None, T]] = {}

    def results(
        self,
        service: Object,
        pods: Iterable[tuple[Object, Object | None]],
        compute: Callable[[Object, Object, Object | None], T],
    ) -> list[T]:
        """Return ``compute(service, pod, node)`` for pairs of a pod and its node."""
        before = self._known if service is self._service else {}
        self._service, self._known = service, {}
        results = []
        for pod, node in pods:
            name = pod["metadata"]["name"]
            known = before.get(name)
            if known is None or known[0] is not pod or known[1] is not node:
                known = (pod, node, compute(service, pod, node))
            self._known[name] = known
            results.append(known[2])
        return results


def is_headless(service: Object) -> bool:
    """Return whether a Service is headless, without an address of its own."""
    return bool(field(service, "spec", "clusterIP") == "None")


def have_same_labels(one: Object, other: Object) -> bool:
    """Compare the labels of endpoints; as upstream, the headless label alone causes no update."""
    return {**labels_of(one), HEADLESS: ""} == {**labels_of(other), HEADLESS: ""}


def services_of_pod(pod: Object, services: Iterable[Object]) -> list[Object]:
    """Return the Services of the pod's namespace that select it."""
    labels = labels_of(pod)
    selecting = []
    for service in services:
        selector = field(service, "spec", "selector")
        if selector and LabelSelector.from_labels(selector).matches(labels):
            selecting.append(service)
    return selecting


def uses_pod(pod: Object) -> bool:
    """Return whether a pod can be an endpoint; it may be terminating, but not ended."""
    return not is_terminal(pod) and bool(field(pod, "status", "podIP"))


def _endpoint_facts(pod: Object) -> tuple[object, ...]:
    """Return the mutable parts of a pod on which its endpoints depend."""
    if not uses_pod(pod):
        return ()
    return labels_of(pod), addresses_of(pod), is_ready(pod), is_being_deleted(pod), node_of(pod)


@classes.frozen
class PodChanges:
    """An event handler that queues the Services whose endpoints a change of a pod affects.

    Source: ``podEndpointsChanged`` in kubernetes staging/src/k8s.io/endpointslice/util.
    """

    queue: WorkQueue[str]
    services: Lister
    batch_seconds: float

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Queue the Services of a new pod."""
        del is_in_initial_list
        if uses_pod(obj):
            self._queue_services_of(obj)

    def on_update(self, old: Object, new: Object) -> None:
        """Queue the Services of both states, if they make different endpoints."""
        if _endpoint_facts(old) != _endpoint_facts(new):
            self._queue_services_of(old)
            self._queue_services_of(new)

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Queue the Services of a deleted pod."""
        del final_state_unknown
        self._queue_services_of(obj)

    def _queue_services_of(self, pod: Object) -> None:
        for service in services_of_pod(pod, self.services.list(namespace_of(pod))):
            self.queue.add_after(key_of(service), self.batch_seconds)


def addresses_of(pod: Object) -> list[str]:
    """Return the pod's addresses, the primary one first."""
    listed = [ip["ip"] for ip in field(pod, "status", "podIPs", default=()) if ip.get("ip")]
    primary = field(pod, "status", "podIP")
    return listed or ([primary] if primary else [])


def hostname_of(pod: Object, service: Object) -> str:
    """Return the DNS name of the pod within the Service; empty if there is none."""
    spec: Object = pod.get("spec") or {}
    if spec.get("hostname") and spec.get("subdomain") == name_of(service):
        hostname: str = spec["hostname"]
        return hostname
    return ""


def pod_reference(pod: Object) -> Object:
    """Return the reference to a pod in an endpoint."""
    return {
        "kind": "Pod",
        "namespace": namespace_of(pod),
        "name": name_of(pod),
        "uid": uid_of(pod),
    }


def endpoint_of(pod: Object, node: Object | None, service: Object, address: str) -> Endpoint:
    """Return the endpoint for one address of a pod."""
    serving = is_ready(pod)
    terminating = is_being_deleted(pod)
    anyway = bool(field(service, "spec", "publishNotReadyAddresses"))
    body: Object = {
        "addresses": [canonical_ip(address)],
        "conditions": {
            "ready": anyway or (serving and not terminating),
            "serving": serving,
            "terminating": terminating,
        },
        "targetRef": pod_reference(pod),
    }
    if name := node_of(pod):
        body["nodeName"] = name
    zone = labels_of(node).get(_ZONE) if node else None
    if zone:
        body["zone"] = zone
    if hostname := hostname_of(pod, service):
        body["hostname"] = hostname
    hints = _hints(field(service, "spec", "trafficDistribution"), name, zone)
    if hints and body["conditions"]["ready"]:
        body["hints"] = hints
    return Endpoint(uid_of(pod), body)


def _hints(distribution: str | None, node: str, zone: str | None) -> Object:
    """Return the hints for the zones and nodes whose clients should prefer an endpoint.

    Source: ``ReconcileHints`` in kubernetes staging/src/k8s.io/endpointslice/trafficdist.
    """
    hints: Object = {}
    if zone and distribution in {"PreferClose", "PreferSameZone", "PreferSameNode"}:
        hints["forZones"] = [{"name": zone}]
    if node and distribution == "PreferSameNode":
        hints["forNodes"] = [{"name": node}]
    return hints


def container_port(pod: Object, service_port: Object) -> int | None:
    """Return the container port for a port of a Service; ``None`` if the pod lacks it.

    ``None`` if the pod has no container port with that name.
    """
    target = service_port.get("targetPort")
    if isinstance(target, int) and target:
        return target
    if not target:
        number: int = service_port["port"]
        return number
    protocol = service_port.get("protocol") or "TCP"
    spec: Object = pod.get("spec") or {}
    sidecars = (
        container
        for container in spec.get("initContainers") or ()
        if container.get("restartPolicy") == "Always"
    )
    for container in (*(spec.get("containers") or ()), *sidecars):
        for port in container.get("ports") or ():
            if port.get("name") == target and (port.get("protocol") or "TCP") == protocol:
                port_number: int = port["containerPort"]
                return port_number
    return None


def service_ports(service: Object) -> Sequence[Object]:
    """Return the ports of a Service."""
    ports: Sequence[Object] = field(service, "spec", "ports", default=())
    return ports


def endpoint_ports(service: Object, pod: Object) -> tuple[PortKey, ...]:
    """Return the ports of an endpoint, in a form that can be compared."""
    ports: list[PortKey] = []
    for port in service_ports(service):
        number = container_port(pod, port)
        if number is not None:
            protocol = port.get("protocol") or "TCP"
            name, application = port.get("name") or "", port.get("appProtocol") or ""
            ports.append((name, protocol, number, application))
    return tuple(sorted(ports, key=str))


LAST_CHANGE: Final = "endpoints.kubernetes.io/last-change-trigger-time"


@classes.frozen
class _Seen:
    service_ns: int
    pods_ns: dict[str, int]
    memo: PodMemo[tuple[str, int]]


def _pod_trigger_time(_service: Object, pod: Object, _node: Object | None) -> tuple[str, int]:
    return name_of(pod), ready_changed(pod)


class TriggerTimes:
    """The times of changes to Services and their pods, for the trigger time annotation."""

    def __init__(self) -> None:
        self._seen: dict[str, _Seen] = {}

    def forget(self, key: str) -> None:
        """Remove a deleted Service."""
        self._seen.pop(key, None)

    def note(self, key: str, service: Object, pods: Iterable[Object]) -> str:
        """Return the time of the first change since the last call; empty if there is none."""
        before = self._seen.get(key)
        created_ns = creation_time_of(service)
        memo = PodMemo[tuple[str, int]]() if before is None else before.memo
        times = memo.results(service, [(pod, None) for pod in pods], _pod_trigger_time)
        pods_ns = {name: at for name, at in times if at}
        self._seen[key] = _Seen(created_ns, pods_ns, memo)
        if before is None:
            return format_time(created_ns)
        changed = [at for name, at in pods_ns.items() if at > before.pods_ns.get(name, 0)]
        if created_ns > before.service_ns:
            changed.append(created_ns)
        return format_time(min(changed)) if changed else ""


def with_trigger_time(obj: Object, time: str) -> Object:
    """Return an object with the trigger time annotation; an empty time removes it."""
    annotations = {name: text for name, text in annotations_of(obj).items() if name != LAST_CHANGE}
    if time:
        annotations[LAST_CHANGE] = time
    elif LAST_CHANGE not in annotations_of(obj):
        return obj
    return replaced(obj, annotations, "metadata", "annotations")
