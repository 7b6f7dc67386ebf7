"""The endpoints in EndpointSlices, as the proxy uses them.

Source: kubernetes pkg/proxy/endpointslicecache.go, pkg/proxy/endpoint.go.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from functools import lru_cache
from operator import is_
from typing import Final

from kactors.api.meta import labels_of, namespace_of
from kactors.api.objects import Object
from kactors.api.service_addresses import canonical_ip
from kactors.interpreter import classes

PROXIED: Final = "!service.kubernetes.io/headless,!service.kubernetes.io/service-proxy-name"
"""Selects the Services that have rules: not the headless ones, nor those of another proxy."""
SERVICE_NAME_LABEL: Final = "kubernetes.io/service-name"


@classes.frozen
class Endpoint:
    """An endpoint of a Service port: an address and a port.

    Attributes:
        ip, port: where.
        node: on which node it is; empty if unknown.
        ready: whether it receives new traffic.
        serving: whether it is ready, regardless of its termination.
        terminating: whether its pod is being deleted.
        zone_hints, node_hints: the zones and nodes whose clients should use it; empty for all.
        pod_uid: the pod that had the address when the slice was written; empty if none is named.
    """

    ip: str
    port: int
    node: str = ""
    ready: bool = True
    serving: bool = True
    terminating: bool = False
    zone_hints: tuple[str, ...] = ()
    node_hints: tuple[str, ...] = ()
    pod_uid: str = ""


def service_key_of(endpoint_slice: Object) -> str:
    """Return ``namespace/name`` of the Service that a slice belongs to; empty if to none."""
    name = labels_of(endpoint_slice).get(SERVICE_NAME_LABEL)
    return f"{namespace_of(endpoint_slice)}/{name}" if name else ""


def slices_of_family(slices: Sequence[Object], family: str) -> Sequence[Object]:
    """Return the slices with addresses of an IP family."""
    if all(endpoint_slice.get("addressType", family) == family for endpoint_slice in slices):
        return slices
    return tuple(
        [
            endpoint_slice
            for endpoint_slice in slices
            if endpoint_slice.get("addressType", family) == family
        ]
    )


#: The latest results of `endpoints_of`, with their slices and ports.
_RECENT: deque[tuple[tuple[Object, ...], tuple[str, str], tuple[Endpoint, ...]]] = deque(maxlen=8)


def endpoints_of(
    slices: Iterable[Object], port_name: str, protocol: str = "TCP"
) -> tuple[Endpoint, ...]:
    """Return the endpoints of one Service port without duplicates, sorted by address.

    An address may occur twice: while its endpoint moves from one slice to another, or if a new pod
    has the address of a terminating one. The endpoint that does not terminate counts, and of
    several such the one in the last slice by name.
    """
    given = tuple(slices)
    # The proxies of a simulated cluster share their slices, so one parses them for all.
    for known, port, parsed in _RECENT:
        if (
            port == (port_name, protocol)
            and len(known) == len(given)
            and all(map(is_, known, given, strict=True))
        ):
            return parsed
    parsed = _parse_slices(given, port_name, protocol)
    _RECENT.appendleft((given, (port_name, protocol), parsed))
    return parsed


def _parse_slices(slices: Iterable[Object], port_name: str, protocol: str) -> tuple[Endpoint, ...]:
    endpoints: dict[tuple[str, int], Endpoint] = {}
    for endpoint_slice in slices:
        for port in endpoint_slice.get("ports") or ():
            same = (port.get("name") or "", port.get("protocol") or "TCP") == (port_name, protocol)
            if same and port.get("port"):
                for item in endpoint_slice.get("endpoints") or ():
                    for ip in map(canonical_ip, (item.get("addresses") or ())[:1]):
                        endpoint = _parse_endpoint(item, ip, port["port"])
                        if (ip, endpoint.port) not in endpoints or not endpoint.terminating:
                            endpoints[ip, endpoint.port] = endpoint
    return tuple(endpoints[key] for key in sorted(endpoints, key=_endpoint_sort_key))


def _parse_endpoint(item: Object, ip: str, port: int) -> Endpoint:
    conditions = item.get("conditions") or {}
    hints = item.get("hints") or {}
    target = item.get("targetRef") or {}
    return Endpoint(
        ip=ip,
        port=port,
        node=item.get("nodeName") or "",
        # Without these conditions an endpoint is ready and serving.
        ready=conditions.get("ready") is not False,
        serving=conditions.get("serving") is not False,
        terminating=bool(conditions.get("terminating")),
        zone_hints=tuple(hint["name"] for hint in hints.get("forZones") or ()),
        node_hints=tuple(hint["name"] for hint in hints.get("forNodes") or ()),
        pod_uid=target.get("uid") or "",
    )


def _endpoint_sort_key(key: tuple[str, int]) -> tuple[tuple[int, str], int]:
    return address_order(key[0]), key[1]


@lru_cache(maxsize=65536)
def address_order(ip: str) -> tuple[int, str]:
    """Return the numeric sorting key of an address."""
    parts = ip.split(".")
    if len(parts) == 4 and all(part.isdigit() for part in parts):
        number = 0
        for part in parts:
            number = number * 256 + int(part)
        return number, ip
    return 1 << 40, ip
