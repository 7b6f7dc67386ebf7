"""The Ingress controller, a simulated program that serves the IngressClasses naming it.

It writes the address of its own Service into the status of its Ingresses.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from kactors.actors import Actor, serves
from kactors.actors.request import Request
from kactors.api.errors import ApiError
from kactors.api.meta import annotations_of, creation_time_of, key_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.service_addresses import addresses_of
from kactors.api.validation.ingress import INGRESS_CLASS
from kactors.client.config import ClientConfig
from kactors.client.errors import ClientError
from kactors.client.informer import SharedInformerFactory
from kactors.client.rest import Client
from kactors.interpreter import classes
from kactors.node.dns.server import MountedToken
from kactors.node.errors import ConnectionRefused, ConnectionTimedOut
from kactors.node.network import Program, ProgramContext
from kactors.node.proxy.dataplane import Connected
from kactors.node.proxy.endpoint import Endpoint, endpoints_of, service_key_of
from kactors.runtime import sleep
from kactors.transport.envelope import Address
from kactors.wire import evolve, message


@message("ingress.fetched")
class Fetched:
    """The answer to a request.

    Attributes:
        status: as in HTTP: 200, 404 without a rule, 503 or 504 if the Service does not answer.
        service: ``namespace/name`` of the Service.
        ip, port: of the endpoint.
        end: the container that has answered.
    """

    status: int
    service: str = ""
    ip: str = ""
    port: int = 0
    end: Connected | None = None


@message("ingress.fetch")
class Fetch(Request[Fetched]):
    """A simulated HTTP request, with its host and path."""

    host: str
    path: str
    seconds: float


@classes.frozen
class IngressBackend:
    """A port of a Service.

    Attributes:
        port: the number or the name of the port.
    """

    namespace: str
    service: str
    port: int | str


def _service_backend(ingress: Object, backend: Object | None) -> IngressBackend | None:
    service = (backend or {}).get("service")
    if not service:
        return None
    port: Object = service.get("port") or {}
    return IngressBackend(
        namespace_of(ingress), service["name"], port.get("number") or port["name"]
    )


def _host_rank(wanted: str, host: str) -> int:
    """Return how well a host matches: 2 exactly, 1 by wildcard, 0 without a host, -1 not."""
    if not wanted:
        return 0
    if wanted.startswith("*."):
        _, dot, rest = host.partition(".")
        return 1 if dot and rest == wanted[2:] else -1
    return 2 if wanted == host else -1


def _best_host_rank(ingress: Object, host: str) -> int:
    rules = field(ingress, "spec", "rules", default=()) or ()
    return max((_host_rank(rule.get("host") or "", host) for rule in rules), default=0)


def _path_rank(entry: Object, path: str) -> tuple[int, int]:
    """Return the length of a matching path, and whether it is exact; (-1, 0) if none matches."""
    wanted = entry.get("path") or "/"
    if entry.get("pathType") == "Exact":
        return (len(wanted), 1) if wanted == path else (-1, 0)
    prefix = [part for part in wanted.split("/") if part]
    parts = [part for part in path.split("/") if part]
    return (len(wanted.rstrip("/")), 0) if parts[: len(prefix)] == prefix else (-1, 0)


def _matching_backends(
    ingresses: Iterable[Object], host: str, path: str
) -> Iterator[tuple[tuple[int, int, int], IngressBackend]]:
    for ingress in ingresses:
        for rule in field(ingress, "spec", "rules", default=()) or ():
            rank = _host_rank(rule.get("host") or "", host)
            for entry in field(rule, "http", "paths", default=()) or ():
                length, exact = _path_rank(entry, path)
                backend = _service_backend(ingress, entry.get("backend"))
                if rank >= 0 and length >= 0 and backend is not None:
                    yield (rank, length, exact), backend


def find_backend(ingresses: Iterable[Object], host: str, path: str) -> IngressBackend | None:
    """Return the backend for a request; ``None`` if no rule matches and there is no default.

    If several rules match equally well, that of the oldest Ingress counts.

    An exact host comes before a wildcard, and that before none; then the longest path counts, and
    an exact one before a prefix.

    Source: https://kubernetes.io/docs/concepts/services-networking/ingress/ (path types, multiple
    matches, hostname wildcards).

    Args:
        host: the host in the request; a port is ignored.
        path: the path in the request; a query is ignored.
    """
    host, path = host.partition(":")[0].lower(), path.partition("?")[0] or "/"
    ordered = sorted(
        ingresses, key=lambda candidate: (creation_time_of(candidate), key_of(candidate))
    )
    best: tuple[tuple[int, int, int], IngressBackend] | None = None
    for rank, backend in _matching_backends(ordered, host, path):
        if best is None or rank > best[0]:
            best = rank, backend
    if best is not None:
        return best[1]
    # The default backend of the Ingress that has this host comes before those of the others.
    ordered.sort(key=lambda candidate: -_best_host_rank(candidate, host))
    defaults = (
        _service_backend(candidate, field(candidate, "spec", "defaultBackend"))
        for candidate in ordered
    )
    return next((default for default in defaults if default is not None), None)


#: The image by which `kactors.node.network.NodeNetwork` finds the program.
INGRESS_IMAGE: Final = "kactors.dev/ingress"


#: ``spec.controller`` of the classes that it serves.
CONTROLLER: Final = "kactors.dev/ingress"


#: Its own Service, in its own namespace.
SERVICE: Final = "ingress"
_STATUS_SECONDS: Final = 10.0
_HEADLESS: Final = "service.kubernetes.io/headless"
_BY_SERVICE: Final = "service"


class IngressController(Actor):
    """Answers a `Fetch` by a connection to the Service that an Ingress selects.

    Args:
        client: the client for the apiservers.
    """

    def __init__(self, context: ProgramContext, client: ClientConfig) -> None:
        self._context = context
        self._config = client

    async def on_start(self) -> None:
        """Start the informers."""
        client = Client.connect(self, self._config)
        self._resource = client.resource("ingresses")
        self._informers = informers = SharedInformerFactory(client, self.start_soon)
        self._ingresses = informers.informer("ingresses").lister
        self._classes = informers.informer("ingressclasses").lister
        self._services = informers.informer("services").lister
        # Only headless Services wait for these, because a stored role may not allow reading them.
        optional = SharedInformerFactory(client, self.start_soon)
        self._slices = optional.informer(
            "endpointslices", label_selector=_HEADLESS, indexes={_BY_SERVICE: _index_by_service}
        )
        self._random = self.random("endpoints")
        self.start_soon(self._keep_status, name="status")

    def _served(self) -> list[Object]:
        """Return the Ingresses of the classes that name this controller."""
        own_classes = {
            name_of(ingress_class)
            for ingress_class in self._classes.list()
            if field(ingress_class, "spec", "controller") == CONTROLLER
        }
        ingresses = self._ingresses.list()
        return [
            ingress
            for ingress in ingresses
            if field(ingress, "spec", "ingressClassName") in own_classes
            or annotations_of(ingress).get(INGRESS_CLASS) in own_classes
        ]

    @serves
    async def fetch(self, asked: Fetch) -> Fetched:
        """Forward a request to its Service."""
        await self._informers.wait_for_cache_sync()
        backend = find_backend(self._served(), asked.host, asked.path)
        if backend is None:
            return Fetched(404)
        service = self._services.get(backend.service, backend.namespace)
        key, port = f"{backend.namespace}/{backend.service}", _port_of(service, backend)
        if service is None or port is None or not (targets := await self._targets(service, port)):
            return Fetched(503, key)
        target = self._random.choice(targets)
        try:
            connection = await self._context.network.connect(
                target.ip, target.port, source_ip=self._context.ip, seconds=0.8 * asked.seconds
            )
        except ConnectionRefused:
            return Fetched(503, key)
        except ConnectionTimedOut:
            return Fetched(504, key)
        end = evolve(connection.end, meant_uid=target.pod_uid or connection.meant_uid)
        return Fetched(200, key, connection.ip, connection.port, end)

    async def _targets(self, service: Object, port: Object) -> list[Endpoint]:
        """Return the address of a Service, or its ready endpoints if it is headless."""
        if addresses := addresses_of(service):
            return [Endpoint(addresses[0], port["port"])]
        await self._slices.wait_for_sync()
        slices = self._slices.indexer.by_index(_BY_SERVICE, key_of(service))
        endpoints = endpoints_of(slices, port.get("name") or "")
        return [endpoint for endpoint in endpoints if endpoint.ready]

    async def _keep_status(self) -> None:
        """Write the controller's address to the status of its Ingresses."""
        await self._informers.wait_for_cache_sync()
        while True:
            own = self._services.get(SERVICE, self._context.namespace) or {}
            points = _addresses_in_status(own)
            for ingress in self._served():
                if points != _addresses_in_status(ingress):
                    await self._patch_status(ingress, {"loadBalancer": {"ingress": points}})
            await sleep(_STATUS_SECONDS)

    async def _patch_status(self, ingress: Object, status: Object) -> None:
        patch, name = {"status": status}, name_of(ingress)
        try:
            await self._resource.patch(name, patch, namespace_of(ingress), subresource="status")
        except ApiError, ClientError:
            return  # the next turn tries again


def _index_by_service(endpoint_slice: Object) -> tuple[str, ...]:
    return (service_key_of(endpoint_slice),)


def _addresses_in_status(obj: Object) -> list[Object]:
    """Return the addresses of a load balancer, without the field that only Services have."""
    points = field(obj, "status", "loadBalancer", "ingress", default=()) or ()
    return [{key: value for key, value in point.items() if key != "ipMode"} for point in points]


def _port_of(service: Object | None, backend: IngressBackend) -> Object | None:
    ports = field(service or {}, "spec", "ports", default=()) or ()
    return next((port for port in ports if backend.port in {port["port"], port.get("name")}), None)


def ingress_program(replicas: Iterable[Address]) -> Program:
    """Return the Ingress controller as a simulated program.

    Args:
        replicas: the addresses of the apiservers.
    """
    addresses = tuple(replicas)

    def make_actor(context: ProgramContext) -> IngressController:
        config = ClientConfig(replicas=addresses, token=MountedToken(context))
        return IngressController(context, config)

    return make_actor
