"""The EndpointSlices of a Service, computed with as few changes as possible.

Theory of operation
===================

Endpoints with the same ports and the same family of addresses share slices. For each such group,
existing slices keep the endpoints that are still desired, with their changes, and lose the others.
New endpoints are added to slices that change anyway, the fullest first. If more remain than fit
into one slice, new full slices are created. The rest is added to the fullest slice with enough
room, or else to a new one. Slices without endpoints are deleted, or reused instead of creating new
ones. Endpoints are never moved from one slice to another: half-empty slices cost less than their
rewriting.

Source: kubernetes staging/src/k8s.io/endpointslice/reconciler.go (reconcileByAddressType,
reconcileByPortMapping, finalize).
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from kactors.api.meta import (
    annotations_of,
    controller_ref,
    is_being_deleted,
    is_controlled_by,
    labels_of,
    name_of,
    namespace_of,
)
from kactors.api.objects import Object, field
from kactors.api.service_addresses import IPV4, IPV6, family_of
from kactors.controllers.pods import node_of
from kactors.controllers.service_endpoints import (
    HEADLESS,
    Endpoint,
    PodMemo,
    PortKey,
    addresses_of,
    endpoint_of,
    endpoint_ports,
    have_same_labels,
    is_headless,
    uses_pod,
)
from kactors.interpreter import classes

SERVICE_NAME: Final = "kubernetes.io/service-name"
MANAGED_BY: Final = "endpointslice.kubernetes.io/managed-by"
CONTROLLER: Final = "endpointslice-controller.k8s.io"
MAX_ENDPOINTS: Final = 100

Group = tuple[str, tuple[PortKey, ...]]
"""Family of addresses (``IPv4`` or ``IPv6``), and ports."""


@classes.frozen
class Changes:
    """The slices to create, update and delete."""

    create: tuple[Object, ...] = ()
    update: tuple[Object, ...] = ()
    delete: tuple[Object, ...] = ()

    def of_family(self, family: str) -> "Changes":
        """Return the changes of slices with one IP family."""
        parts = (of_family(part, family) for part in (self.create, self.update, self.delete))
        return Changes(*parts)

    def plus(self, other: "Changes") -> "Changes":
        """Return the sum of two sets of changes."""
        return Changes(
            self.create + other.create, self.update + other.update, self.delete + other.delete
        )


def of_family(slices: Iterable[Object], family: str) -> tuple[Object, ...]:
    """Return the slices with one IP family."""
    return tuple(
        [endpoint_slice for endpoint_slice in slices if endpoint_slice["addressType"] == family]
    )


def families(service: Object) -> Sequence[str]:
    """Return the IP families of a Service.

    Source: kubernetes staging/src/k8s.io/endpointslice/utils.go (getAddressTypesForService).
    """
    spec: Object = service.get("spec") or {}
    families: Sequence[str] | None = spec.get("ipFamilies")
    address = spec.get("clusterIP") or ""
    return families or ((IPV4, IPV6) if address == "None" else (family_of(address),))


EndpointMemo = PodMemo[list[tuple[Group, Endpoint]]]


def desired(
    service: Object,
    pods: Iterable[Object],
    node_named: Callable[[str], Object | None],
    memo: EndpointMemo | None = None,
) -> dict[Group, list[Endpoint]]:
    """Return the endpoints that a Service should have.

    Args:
        service: a Service with a selector.
        pods: the pods that it selects. Pods on missing nodes are omitted, unless the Service
            publishes addresses that are not ready.
        memo: keeps the endpoints for the next call; then they must not be modified.
    """
    wanted: dict[Group, list[Endpoint]] = {}
    placed = [(pod, node_named(node_of(pod))) for pod in pods]
    for endpoints in (memo or EndpointMemo()).results(service, placed, _endpoints_of):
        for group, endpoint in endpoints:
            wanted.setdefault(group, []).append(endpoint)
    return wanted


def _endpoints_of(
    service: Object, pod: Object, node: Object | None
) -> list[tuple[Group, Endpoint]]:
    """Return a pod's endpoint for each IP family of the Service in which it has an address."""
    anyway = bool(field(service, "spec", "publishNotReadyAddresses"))
    if not uses_pod(pod) or (node is None and not anyway):
        return []
    ports = endpoint_ports(service, pod)
    endpoints = []
    for family in families(service):
        for address in addresses_of(pod):
            if (":" in address) == (family == "IPv6"):
                endpoints.append(((family, ports), endpoint_of(pod, node, service, address)))
                break
    return endpoints


def identity(endpoint: Object) -> str:
    """Return the identity of an endpoint: its pod's uid, or else its address."""
    key: str = (endpoint.get("targetRef") or {}).get("uid") or endpoint["addresses"][0]
    return key


def plan(
    service: Object,
    wanted: Mapping[Group, Sequence[Endpoint]],
    existing: Sequence[Object],
    max_endpoints: int = MAX_ENDPOINTS,
    metadata: Object | None = None,
    *,
    placeholders: bool = True,
    identify: Callable[[Object], str] = identity,
) -> Changes:
    """Return the changes that give the slices the desired endpoints.

    Args:
        service: the Service, or the Endpoints if they are mirrored.
        wanted: the desired endpoints; see `desired`.
        existing: all slices of the Service that this controller manages. Slices of an earlier
            Service with the same name are deleted.
        max_endpoints: the maximum number of endpoints in a slice.
        metadata: the labels and annotations of the slices; by default derived from the Service.
        placeholders: whether to create an empty slice for an IP family without endpoints.
        identify: returns the `Endpoint.uid` of an endpoint in a slice.
    """
    metadata = metadata or {"labels": _slice_labels(service)}
    groups: dict[Group, list[Object]] = {}
    others: list[Object] = []
    for endpoint_slice in existing:
        is_owned = is_controlled_by(endpoint_slice, service)
        (groups.setdefault(_family_and_ports(endpoint_slice), []) if is_owned else others).append(
            endpoint_slice
        )
    wanted = {group: wanted.get(group, ()) for group in (*groups, *wanted)}
    create: list[Object] = []
    update: list[Object] = []
    delete: list[Object] = []
    for group, endpoints in wanted.items():
        pieces = _fill(groups.get(group, ()), endpoints, max_endpoints, identify)
        for old, bodies in pieces:
            piece = _new_slice(service, group, bodies, metadata)
            if old is None:
                create.append(piece)
            elif not bodies:
                delete.append(old)
            elif changed := _changed(old, piece):
                update.append(changed)
    if placeholders:
        # As upstream, an empty slice of an earlier Service serves too, and keeps its owners.
        _keep_placeholders(service, wanted, create, delete or others, metadata)
    _recycle(create, update, delete)
    if is_being_deleted(service):
        create.clear()  # the garbage collector takes what is there
    return Changes(tuple(create), tuple(update), (*delete, *others))


def _fill(
    slices: Sequence[Object],
    endpoints: Sequence[Endpoint],
    most: int,
    identify: Callable[[Object], str],
) -> Iterator[tuple[Object | None, list[Object]]]:
    """Yield each slice with its new endpoints; ``None`` stands for a new slice."""
    left = {endpoint.uid: endpoint.body for endpoint in endpoints}
    remaining: list[tuple[Object, list[Object], bool]] = []
    for old in slices:
        before: list[Object] = old.get("endpoints") or []
        bodies = []
        for endpoint in before:
            body = left.pop(identify(endpoint), None)
            if body is not None:
                bodies.append(body)
        remaining.append((old, bodies, bodies != before))
    rest = list(left.values())
    changing = [bodies for _, bodies, changed in remaining if changed and bodies]
    for bodies in sorted(changing, key=len, reverse=True):
        room = max(0, most - len(bodies))
        bodies.extend(rest[:room])
        rest = rest[room:]
    new = []
    while len(rest) >= most:
        new.append(rest[:most])
        rest = rest[most:]
    fitting = [
        bodies
        for _, bodies, changed in remaining
        if not changed and bodies and len(bodies) + len(rest) <= most
    ]
    if rest and fitting:
        max(fitting, key=len).extend(rest)
    elif rest:
        new.append(rest)
    for old, bodies, _ in remaining:
        yield old, bodies
    for bodies in new:
        yield None, bodies


def _keep_placeholders(
    service: Object,
    wanted: Mapping[Group, Sequence[Endpoint]],
    create: list[Object],
    delete: list[Object],
    metadata: Object,
) -> None:
    """Keep or create an empty slice for each IP family without endpoints."""
    for family in families(service):
        if any(endpoints for group, endpoints in wanted.items() if group[0] == family):
            continue
        placeholder = _new_slice(service, (family, ()), [], metadata)
        for index, old in enumerate(delete):
            if _changed(old, placeholder) is None:
                del delete[index]
                break
        else:
            create.append(placeholder)


def _recycle(create: list[Object], update: list[Object], delete: list[Object]) -> None:
    """Update slices that would be deleted instead of creating new ones."""
    for old in tuple(delete):
        for piece in create:
            if piece["addressType"] == old["addressType"]:
                create.remove(piece)
                delete.remove(old)
                if changed := _changed(old, piece):
                    update.append(changed)
                break


def _slice_labels(service: Object) -> dict[str, str]:
    labels = {key: value for key, value in labels_of(service).items() if key != HEADLESS}
    if is_headless(service):
        labels[HEADLESS] = ""
    return {**labels, SERVICE_NAME: name_of(service), MANAGED_BY: CONTROLLER}


def _new_slice(
    service: Object, group: Group, endpoints: Sequence[Object], metadata: Object
) -> Object:
    family, ports = group
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "generateName": f"{name_of(service)}-",
            "namespace": namespace_of(service),
            **metadata,
            "ownerReferences": [controller_ref(service)],
        },
        "addressType": family,
        "endpoints": list(endpoints),
        "ports": [_endpoint_port(port) for port in ports],
    }


def _endpoint_port(key: PortKey) -> Object:
    name, protocol, number, application = key
    port: Object = {"name": name, "protocol": protocol, "port": number}
    return {**port, "appProtocol": application} if application else port


def _family_and_ports(endpoint_slice: Object) -> Group:
    ports = [
        (
            port.get("name") or "",
            port.get("protocol") or "TCP",
            port.get("port") or 0,
            port.get("appProtocol") or "",
        )
        for port in endpoint_slice.get("ports") or ()
    ]
    return endpoint_slice.get("addressType") or "IPv4", tuple(sorted(ports, key=str))


def _changed(old: Object, piece: Object) -> Object | None:
    """Return ``old`` with the contents of ``piece``; ``None`` if nothing changes.

    Existing annotations are kept, unless ``piece`` has annotations, or explicitly none.
    """
    wanted = piece["metadata"].get("annotations")
    annotations = annotations_of(old) if wanted is None else wanted
    same = (
        (old.get("endpoints") or []) == piece["endpoints"]
        and _family_and_ports(old) == _family_and_ports(piece)
        and have_same_labels(old, piece)
        and annotations == annotations_of(old)
    )
    if same:
        return None
    metadata = {**old["metadata"], "labels": labels_of(piece)}
    if annotations or annotations_of(old):
        metadata["annotations"] = annotations
    return {**old, "metadata": metadata, "endpoints": piece["endpoints"], "ports": piece["ports"]}
