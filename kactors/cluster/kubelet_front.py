"""The kubelet's HTTPS server at port 10250, with authorization by an apiserver.

A client authenticates with a certificate of the cluster or a token. The kubelet asks an apiserver
to whom the token belongs, and whether that user is allowed to access the node.

Source: kubernetes pkg/kubelet/server/auth.go, cmd/kubelet/app/auth.go.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kactors.actors import Actor
from kactors.api.errors import ApiError
from kactors.api.objects import Object, field
from kactors.apiserver.authentication.user import ANONYMOUS, User, node_user
from kactors.apiserver.http.containers import Containers
from kactors.apiserver.http.kubelet import KubeletFront
from kactors.apiserver.http.requests import (
    bearer_token_in,
    segments_of,
    user_in,
    without_token,
)
from kactors.client.config import ClientConfig
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.cluster.http_front import serving_context
from kactors.cluster.plan import Blueprint
from kactors.errors import ungrouped
from kactors.node.runtime.pod_networks import Accept
from kactors.runtime import current_time
from kactors.transport.http.messages import Request, Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import ByteStream, StreamError
from kactors.transport.streams.tls import TlsStream

#: For so long a kubelet trusts a review, so that scrapes outlast a short outage of the apiservers.
_REVIEW_SECONDS: Final = {"tokenreviews": 120.0, "subjectaccessreviews": 300.0}
_TEXT: Final = "text/plain; charset=utf-8"
_VERBS: Final = {
    "POST": "create",
    "GET": "get",
    "HEAD": "get",
    "PUT": "update",
    "PATCH": "patch",
    "DELETE": "delete",
}
#: The Node subresources for the kubelet's pages, by the first segment of the path.
_PARTS: Final = {
    "stats": "stats",
    "metrics": "metrics",
    "logs": "log",
    "checkpoint": "checkpoint",
    "statusz": "statusz",
    "flagz": "configz",
}
#: The same for pages that the permission ``nodes/proxy`` also grants.
_FINE: Final = {"pods": "pods", "runningpods": "pods", "healthz": "healthz", "configz": "configz"}


def attributes_of(request: Request, node: str) -> tuple[Object, ...]:
    """Return the permissions of which a request to a kubelet requires any one.

    Source: ``GetRequestAttributes``.
    """
    first = next(iter(segments_of(request.target.partition("?")[0])), "")
    parts = (_PARTS[first],) if first in _PARTS else (*filter(None, [_FINE.get(first)]), "proxy")
    verb = _VERBS.get(request.method, "")
    return tuple(
        {"verb": verb, "version": "v1", "resource": "nodes", "subresource": part, "name": node}
        for part in parts
    )


class KubeletHttps:
    """Serves the connections to one kubelet, see `KubeletFront`.

    Args:
        actor: an actor on the node, which sends the requests to the kubelet and the apiservers.
        client: the client for the apiservers, with the node's identity.
    """

    def __init__(self, actor: Actor, node: str, client: ClientConfig) -> None:
        self._actor = actor
        self._node = node
        self._client = Client.connect(actor, client)
        self._front = KubeletFront(Containers(actor))
        self._reviews: dict[str, tuple[float, Object]] = {}  # with the end of their validity

    def accept(self, stream: ByteStream) -> None:
        """Start a task that serves a new connection, which is under TLS."""
        wall_ns = self._actor.host.clock.wall_ns
        connection = HttpConnection(stream, self._handle, HttpLimits(), wall_ns)
        self._actor.start_soon(connection.run, name="request to the kubelet")

    async def _handle(self, exchange: Exchange) -> Response | None:
        """Answer a request; an unexpected exception fails only this request."""
        try:
            return await self._answer_request(exchange)
        except Exception as group:  # noqa: BLE001 - see above
            problem = ungrouped(group)
            if isinstance(problem, StreamError):
                raise problem from None  # the client has gone
            if exchange.answered:
                return None
            return Response(500, f"Internal Error: {problem}\n".encode(), _TEXT)

    async def _answer_request(self, exchange: Exchange) -> Response | None:
        request = exchange.request
        user = await self._user_of(request, exchange.stream.certificate)
        if user is None:
            return Response(401, b"Unauthorized", _TEXT)
        wanted = attributes_of(request, self._node)
        if not await self._is_allowed(user, wanted):
            subresources = " ".join(attributes["subresource"] for attributes in wanted)
            text = (
                f"Forbidden (user={user.name}, verb={wanted[0]['verb']}, resource=nodes, "
                f"subresource(s)=[{subresources}])\n"
            )
            return Response(403, text.encode(), _TEXT)
        exchange.request = without_token(request)
        return await self._front.serve(exchange, self._node, request.target)

    async def _user_of(self, request: Request, certificate: bytes | None) -> User | None:
        """Return the user of a request; ``None`` if the token is invalid or cannot be checked."""
        if certificate is not None and (user := user_in(certificate)) is not None:
            return user
        token = bearer_token_in(request)
        if not token:
            return ANONYMOUS
        try:
            status = await self._review("tokenreviews", {"token": token})
        except ApiError, ClientError:
            return None
        if not status.get("authenticated"):
            return None
        name: str = field(status, "user", "username", default="")
        return User(name, tuple(field(status, "user", "groups", default=()) or ()))

    async def _is_allowed(self, user: User, wanted: tuple[Object, ...]) -> bool:
        for attributes in wanted:
            spec = {"user": user.name, "groups": [*user.groups], "resourceAttributes": attributes}
            if (await self._review("subjectaccessreviews", spec)).get("allowed"):
                return True
        return False

    async def _review(self, kind: str, spec: Mapping[str, object]) -> Object:
        """Return the status of a review by an apiserver; a positive one is kept for a while."""
        key, now = repr(spec), current_time()
        self._reviews = {other: kept for other, kept in self._reviews.items() if kept[0] > now}
        if key in self._reviews:
            return self._reviews[key][1]
        review = await self._client.resource(kind).create({"spec": spec})
        status: Object = review.get("status") or {}
        if status.get("authenticated") or status.get("allowed"):
            self._reviews[key] = now + _REVIEW_SECONDS[kind], status
        return status


def simulated_server(blueprint: Blueprint, node: str, ips: Sequence[str], actor: Actor) -> Accept:
    """Return the function that serves a simulated node's connections at the kubelet's port.

    The cluster's authority signs its certificate, as with ``serverTLSBootstrap``.
    """
    assert blueprint.signing is not None, "simulated clusters have an authority"
    tls = serving_context(blueprint.signing, 0, ips, name=node_user(node).name, dns_names=(node,))
    server = KubeletHttps(actor, node, blueprint.client_of(node_user(node)))
    return lambda stream: server.accept(TlsStream(stream, tls))
