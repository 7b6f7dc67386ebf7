"""Connections to nodes, pods and Services: locates the target of exec, logs, proxy and others."""

from collections.abc import Iterator
from typing import Final

from kactors.api.codec import encode
from kactors.api.errors import BadRequest, NotFound, ServiceUnavailable
from kactors.api.meta import labels_of, name_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.requests import ApiResponse
from kactors.api.resource import Resource
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watchers import Scope
from kactors.apiserver.handlers.get import read

# Locates the port behind a pod or a Service, to which the apiserver passes requests on.
#
# Source: ``pkg/registry/core/pod/strategy.go`` and ``pkg/registry/core/service/storage/storage.go``
# of Kubernetes, `ResourceLocation`.

#: Kinds with a subresource ``proxy``.
PROXIED: Final = ("Node", "Pod", "Service")
_SCHEMES: Final = ("", "http", "https")
_SERVICE_NAME: Final = "kubernetes.io/service-name"


async def locate(backend: Backend, resource: Resource, namespace: str, named: str) -> ApiResponse:
    """Return the target of a proxy request: node, pod UID, port and whether it uses TLS.

    For a node, the response has only its name.

    Args:
        backend: provides the objects.
        resource: nodes, pods or services.
        named: ``name``, ``name:port`` or ``scheme:name:port``.

    Raises:
        BadRequest: ``named`` is malformed, or the port does not exist.
        NotFound: the object does not exist.
        ServiceUnavailable: the Service has no ready pod.
    """
    scheme, name, port = _split(named)
    if resource.kind == "Node":
        node = name_of((await read(backend, resource, "", name)).object)
        return ApiResponse(200, encode({"node": node}))
    if resource.kind == "Service":
        target = await behind_service(backend, namespace, name, port)
    else:
        pod = (await read(backend, resource, namespace, name)).object
        number = int(port) if port.isdecimal() else _first_port(pod)
        target = {"node": field(pod, "spec", "nodeName", default=""), "uid": uid_of(pod)}
        target["port"] = number
    if not target["node"]:
        raise BadRequest("address not allowed")
    return ApiResponse(200, encode({**target, "tls": scheme == "https"}))


def _split(named: str) -> tuple[str, str, str]:
    """Split ``scheme:name:port``; missing parts are empty."""
    parts = named.split(":")
    if len(parts) == 1:
        return "", named, ""
    scheme, name, port = ("", *parts) if len(parts) == 2 else (*parts, "", "", "")[:3]
    if len(parts) > 3 or scheme not in _SCHEMES or not name:
        raise BadRequest(f'invalid request "{named}": give NAME, NAME:PORT or SCHEME:NAME:PORT')
    return scheme, name, port


def _first_port(pod: Object) -> int:
    """Return the first port that a pod declares, or 80."""
    for container in field(pod, "spec", "containers", default=()):
        for port in container.get("ports") or ():
            return int(port["containerPort"])
    return 80


async def behind_service(backend: Backend, namespace: str, name: str, wanted: str) -> Object:
    """Return the node, UID and port of a ready pod behind a Service.

    Args:
        backend: provides the objects.
        wanted: the name or number of the Service's port; empty for the first.

    Raises:
        BadRequest: the Service does not have this port.
        NotFound: the Service does not exist.
        ServiceUnavailable: the Service has no ready pod.
    """
    service = await backend.find(REGISTRY.get("", "v1", "services"), namespace, name)
    if service is None:
        raise NotFound("services", name)
    ports = field(service, "spec", "ports", default=()) or ()
    chosen = [port for port in ports if wanted in {port.get("name") or "", str(port["port"])}] or (
        ports[:1] if not wanted else []
    )
    if not chosen:
        raise BadRequest(f'service "{name}" has no port "{wanted}"')
    port_name = chosen[0].get("name") or ""
    endpoints = list(_endpoints(backend, namespace, name, port_name))
    if not endpoints:
        raise ServiceUnavailable(f'no endpoints available for service "{name}"')
    return endpoints[backend.chance.below(len(endpoints))]


def _endpoints(backend: Backend, namespace: str, service: str, port: str) -> Iterator[Object]:
    """Yield the ready pods behind a port of a Service."""
    slices = backend.caches.of("discovery.k8s.io", "endpointslices")
    for entry in slices.select(Scope(namespace)):
        if labels_of(entry.object).get(_SERVICE_NAME) != service:
            continue
        numbers = [
            entry_port["port"]
            for entry_port in entry.object.get("ports") or ()
            if (entry_port.get("name") or "") == port and entry_port.get("port")
        ]
        for endpoint in entry.object.get("endpoints") or ():
            target = endpoint.get("targetRef") or {}
            ready = field(endpoint, "conditions", "ready") is not False
            if numbers and ready and target.get("kind") == "Pod" and target.get("uid"):
                node = endpoint.get("nodeName", "")
                yield {"node": node, "uid": target["uid"], "port": numbers[0]}
