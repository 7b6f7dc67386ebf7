"""The kubelet's HTTPS server at port 10250, with authorization by an apiserver.

A client authenticates with a certificate of the cluster or a token. The kubelet asks an apiserver
to whom the token belongs, and whether that user is allowed to access the node.

Source: kubernetes pkg/kubelet/server/auth.go, cmd/kubelet/app/auth.go.
"""

import ssl
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from kactors.actors import Actor
from kactors.api.objects import Object, field
from kactors.apiserver.authentication.user import ANONYMOUS, User, node_user
from kactors.apiserver.http.containers import Containers
from kactors.apiserver.http.front import ungrouped
from kactors.apiserver.http.kubelet import KubeletFront
from kactors.apiserver.http.requests import (
    bearer_token_in,
    segments_of,
    user_in,
    without_token,
)
from kactors.client.config import ClientConfig
from kactors.client.rest import Client
from kactors.cluster.plan import ActorPlan, Blueprint, HostPlan
from kactors.node.node_status import KUBELET_PORT
from kactors.runtime import current_host
from kactors.transport.http.messages import Request, Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import ByteStream, StreamError, accept_all, network_of

KUBELET_SERVER: Final = "kubelet-https"
_TEXT: Final = "text/plain; charset=utf-8"
_VERBS: Final = {"POST": "create", "GET": "get", "HEAD": "get", "PUT": "update", "PATCH": "patch",
                 "DELETE": "delete"}  # fmt: skip
#: The Node subresources for the kubelet's pages, by the first segment of the path.
_PARTS: Final = {"stats": "stats", "metrics": "metrics", "logs": "log", "checkpoint": "checkpoint",
                 "statusz": "statusz", "flagz": "configz"}  # fmt: skip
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


def kubelet_server(blueprint: Blueprint, plan: HostPlan, tls: ssl.SSLContext) -> ActorPlan:
    """Return the plan of a node's HTTPS server."""
    machine, client = plan.machine, blueprint.client_of(node_user(plan.name))
    assert machine is not None, f"{plan.name} is no node"
    return ActorPlan(KUBELET_SERVER, lambda: KubeletHttps(plan.name, machine.node_ip, client, tls))


class KubeletHttps(Actor):
    """Serves the kubelet's HTTP server on its node, see `KubeletFront`.

    Args:
        address: the address to listen at.
        client: the client for the apiservers, with the node's identity.
        tls: the TLS context of the server, which accepts client certificates.
    """

    def __init__(self, node: str, address: str, client: ClientConfig, tls: ssl.SSLContext) -> None:
        self._node = node
        self._address = address
        self._config = client
        self._tls = tls

    async def on_start(self) -> None:
        """Start to listen; do nothing if another kubelet uses the port."""
        self._client = Client.connect(self, self._config)
        self._front = KubeletFront(Containers(self))
        with suppress(StreamError):
            listener = await network_of(self.host).listen(
                KUBELET_PORT, host=self._address, tls=self._tls
            )
            self.start_soon(accept_all, listener, self._begin, name="accept")

    def _begin(self, stream: ByteStream) -> None:
        """Start a task that serves a new connection."""
        self.start_soon(self._serve, stream, name="request to the kubelet")

    async def _serve(self, stream: ByteStream) -> None:
        """Serve one HTTP connection."""
        wall_ns = current_host().clock.wall_ns
        await HttpConnection(stream, self._handle, HttpLimits(), wall_ns).run()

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
            subresources = ", ".join(attributes["subresource"] for attributes in wanted)
            text = (
                f"Forbidden (user={user.name}, verb={wanted[0]['verb']}, resource=nodes, "
                f"subresource(s)=[{subresources}])\n"
            )
            return Response(403, text.encode(), _TEXT)
        exchange.request = without_token(request)
        return await self._front.serve(exchange, self._node, request.target)

    async def _user_of(self, request: Request, certificate: bytes | None) -> User | None:
        """Return the user of a request; ``None`` if the token is invalid."""
        if certificate is not None and (user := user_in(certificate)) is not None:
            return user
        token = bearer_token_in(request)
        if not token:
            return ANONYMOUS
        status = await self._review("tokenreviews", {"token": token})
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
        """Send a review to an apiserver; return its status."""
        status: Object = (await self._client.resource(kind).create({"spec": spec})).get(
            "status"
        ) or {}
        return status
