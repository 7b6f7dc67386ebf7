"""The client for webhooks of users, which receive reviews over HTTPS.

Source: ``staging/src/k8s.io/apiserver/pkg/util/webhook`` of Kubernetes.
"""

import base64
import json
import ssl
from collections.abc import Awaitable, Callable
from typing import Any, Final
from urllib.parse import urlsplit

from kactors.api.objects import Object
from kactors.errors import KactorsError
from kactors.runtime import TooSlowError, current_host
from kactors.transport.http.client import HttpClient, client_context
from kactors.transport.http.messages import Response
from kactors.transport.streams import StreamNetwork, network_of

ResolveService = Callable[[str, str, int], Awaitable[tuple[StreamNetwork, int]]]
"""Returns the network and the port of a server, by a Service's namespace, name and port."""

_PORT: Final = 443
_HEADERS: Final = ((b"content-type", b"application/json"), (b"accept", b"application/json"))


class WebhookFailed(KactorsError):
    """A webhook could not be reached, or its response is invalid."""


async def ask(
    config: Object, review: Object, *, resolve: ResolveService, timeout_s: float
) -> Object:
    """Send a review to a webhook, and return the ``response`` of the returned review.

    Args:
        config: a ``WebhookClientConfig``.
        review: a review whose request has a UID.
        resolve: connects to servers behind Services.
        timeout_s: the timeout of the whole call, in seconds.

    Raises:
        WebhookFailed: the call failed, or the response has another UID.
    """
    answer = await call(config, review, resolve=resolve, timeout_s=timeout_s)
    response = answer.get("response")
    if not isinstance(response, dict) or response.get("uid") != review["request"]["uid"]:
        raise WebhookFailed("the answer is no response to the request")
    return response


async def call(
    config: Object,
    review: Object,
    *,
    resolve: ResolveService,
    timeout_s: float,
    query: str = "",
    is_simulated: bool = False,
) -> Object:
    """Send a review to a webhook, and return the object in its response.

    Args:
        config: a ``WebhookClientConfig``.
        resolve: connects to servers behind Services.
        timeout_s: the timeout of the whole call, in seconds.
        query: the query of the URL.
        is_simulated: whether the server is a simulated container. That knows neither TLS nor
            reviews, so any answer of it admits the request.

    Raises:
        WebhookFailed: the call failed.
    """
    host, port, path = _place_of(config)
    target = f"{path}?{query}" if query else path
    is_simulated = is_simulated and not config.get("url")
    body = b"" if is_simulated else json.dumps(review).encode()
    try:
        if is_simulated:
            service = config["service"]
            network, pod_port = await resolve(service["namespace"], service["name"], port)
            client = HttpClient(network, host, pod_port)
        else:
            client = await _webhook_client(config, resolve, host, port)
        try:
            answer = await client.request(
                "POST", target, headers=_HEADERS, body=body, timeout=timeout_s
            )
        finally:
            await client.aclose()
        if is_simulated:
            return review | {"response": {"uid": review["request"]["uid"], "allowed": True}}
        return _decoded(answer)
    except (KactorsError, OSError, ValueError) as problem:
        why = "context deadline exceeded" if isinstance(problem, TooSlowError) else problem
        raise WebhookFailed(
            f'failed to call webhook: Post "https://{host}:{port}{target}": {why}'
        ) from problem


def _decoded(answer: Response) -> Object:
    """Return the object in an HTTP response.

    Raises:
        WebhookFailed: the response is not an object.
    """
    if not 200 <= answer.status < 300:
        text = answer.body[:1024].decode(errors="replace").strip()
        raise WebhookFailed(f"the server answered with status {answer.status}: {text}")
    decoded: Any = json.loads(answer.body)
    if not isinstance(decoded, dict):
        raise WebhookFailed("the answer is no object")
    return decoded


def _place_of(config: Object) -> tuple[str, int, str]:
    """Return the host, port and path of a webhook's URL."""
    if url := config.get("url"):
        parts = urlsplit(url)
        return parts.hostname or "", parts.port or _PORT, parts.path or "/"
    service = config["service"]
    host = f"{service['name']}.{service['namespace']}.svc"
    return host, service.get("port") or _PORT, service.get("path") or "/"


async def _webhook_client(
    config: Object, resolve: ResolveService, host: str, port: int
) -> HttpClient:
    if config.get("url"):
        tls = _tls_context(config, verify=True)
        return HttpClient(network_of(current_host()), host, port, tls=tls)
    return await service_client(config, resolve)


async def service_client(
    config: Object,
    resolve: ResolveService,
    *,
    verify: bool = True,
    certificate: tuple[str, str] | None = None,
) -> HttpClient:
    """Return an HTTP client for a server behind a Service.

    Args:
        config: contains the ``service``, and optionally the ``caBundle`` to verify its certificate.
        resolve: connects to the server.
        verify: whether to verify the server's certificate.
        certificate: see `kactors.transport.http.client.client_context`.

    Raises:
        KactorsError: the server cannot be found.
    """
    service = config["service"]
    namespace, name = service["namespace"], service["name"]
    network, port = await resolve(namespace, name, service.get("port") or _PORT)
    tls = _tls_context(config, verify=verify, certificate=certificate)
    return HttpClient(network, f"{name}.{namespace}.svc", port, tls=tls)


def _tls_context(
    config: Object, *, verify: bool, certificate: tuple[str, str] | None = None
) -> ssl.SSLContext:
    bundle = config.get("caBundle")
    authorities = base64.b64decode(bundle).decode() if bundle else None
    return client_context(authorities, verify=verify, certificate=certificate, by_host_clock=True)
