"""HTTP, TCP and gRPC probes of real programs, in the simulated and in the live world.

Source: kubernetes pkg/probe/http/http.go, pkg/probe/http/request.go, pkg/probe/tcp/tcp.go,
pkg/probe/grpc/grpc.go, pkg/kubelet/lifecycle/handlers.go.
"""

import ssl
from contextlib import aclosing, suppress
from functools import cache
from typing import Final
from urllib.parse import quote, urljoin, urlsplit

from kactors.api.features import MINOR
from kactors.api.objects import Object
from kactors.node.errors import ProbeErrored
from kactors.node.runtime.addresses import probed_port
from kactors.runtime import Event, TooSlowError, fail_after
from kactors.transport.endpoint import join_endpoint
from kactors.transport.http.client import Answer, HttpClient
from kactors.transport.http.messages import MalformedMessage
from kactors.transport.streams import ConnectionRefused, StreamError, StreamNetwork
lazy from kactors.transport.grpc import GrpcClient, GrpcError

_GOOD: Final = range(200, 400)
_MOVED: Final = (301, 302, 303, 307, 308)
_REDIRECTS_MAX: Final = 10
_HEALTH: Final = "/grpc.health.v1.Health/Check"
_SERVING: Final = b"\x08\x01"
_STATUSES: Final = {b"\x08\x02": "NOT_SERVING", b"\x08\x03": "SERVICE_UNKNOWN"}
_DEFAULT_HEADERS: Final = (
    (b"user-agent", b"kube-probe/1.%d" % MINOR),
    (b"accept", b"*/*"),
    (b"connection", b"close"),
)
#: Characters of a probe's path that are sent as they are.
_IN_TARGETS: Final = "/?&=%:@!$'()*+,;[]"


async def probe_port(
    network: StreamNetwork,
    ip: str,
    ports: tuple[Object, ...],
    probe: Object,
    seconds: float,
    *,
    body_max: float = 10 * 1024,
    answered: Event | None = None,
) -> str:
    """Execute a probe; return its error, or an empty text if it succeeds.

    Args:
        network: the network of the node.
        ip: the address of the pod.
        ports: the ports that the container declares.
        probe: a ``Probe`` that is not a command.
        seconds: the timeout.
        body_max: the number of bytes of an HTTP body that are read; by default the kubelet's.
        answered: is set when the head of the final HTTP response has arrived.

    Raises:
        ProbeErrored: no port has the probe's name, or the body is broken or late.
    """
    port = probed_port(probe, ports)
    if port is None:
        return ""
    request = probe.get("httpGet")
    host = (request or probe.get("tcpSocket") or {}).get("host") or ip
    endpoint = join_endpoint(host, port)
    answered = answered or Event()
    try:
        with fail_after(seconds):
            if request is not None:
                return await _get(network, request, host, port, body_max, answered)
            if "grpc" in probe:
                return await _grpc_health_check(
                    network, probe["grpc"].get("service") or "", host, port
                )
            await (await network.connect(host, port)).aclose()
            return ""
    except TooSlowError:
        problem = f"dial tcp {endpoint}: i/o timeout"
        if answered.is_set():
            problem = "context deadline exceeded"
        elif request is not None:
            problem = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
    except ConnectionRefused:
        problem = f"dial tcp {endpoint}: connect: connection refused"
    except (StreamError, MalformedMessage) as error:
        problem = str(error)
    if answered.is_set():
        raise ProbeErrored(f"the body cannot be read: {problem}")
    return problem if request is None else f"{_request_text(request, endpoint)}: {problem}"


async def call_hook(
    network: StreamNetwork, ip: str, ports: tuple[Object, ...], handler: Object, seconds: float
) -> str:
    """Execute a hook that is not a command; see `probe_port`.

    Unlike a probe, it succeeds with any HTTP status and body, and ``tcpSocket`` always fails.
    """
    if "httpGet" not in handler:
        return "invalid handler"
    request = handler["httpGet"]
    headers = request.get("httpHeaders") or []
    if not any(header["name"].lower() == "user-agent" for header in headers):
        headers = [*headers, {"name": "User-Agent", "value": f"kube-lifecycle/1.{MINOR}"}]
    probe = {"httpGet": {**request, "httpHeaders": headers}}
    answered = Event()
    try:
        error = await probe_port(network, ip, ports, probe, seconds, answered=answered)
    except ProbeErrored as problem:
        error = str(problem)
    return "" if answered.is_set() else error


async def _grpc_health_check(network: StreamNetwork, service: str, ip: str, port: int) -> str:
    stream = await network.connect(ip, port)
    name = service.encode()
    request = b"\x0a" + _encode_varint(len(name)) + name if name else b""
    try:
        async with GrpcClient.connected(stream, authority=join_endpoint(ip, port)) as client:
            answer = await client.call(_HEALTH, request)
    except GrpcError as problem:
        return f"error: health rpc probe failed: {problem}"
    finally:
        await stream.aclose()
    if answer == _SERVING:
        return ""
    return f'service unhealthy (responded with "{_STATUSES.get(answer, "UNKNOWN")}")'


def _encode_varint(number: int) -> bytes:
    return (
        bytes([number])
        if number < 128
        else bytes([number & 127 | 128]) + _encode_varint(number >> 7)
    )


@cache
def _unverified_tls() -> ssl.SSLContext:
    """Return a context that accepts every certificate, as the kubelet's probes do."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


async def _get(
    network: StreamNetwork, request: Object, host: str, port: int, body_max: float, answered: Event
) -> str:
    """Send an HTTP request, and follow redirects on the same host."""
    headers = [
        (header["name"].lower().encode(), header["value"].encode())
        for header in request.get("httpHeaders") or ()
    ]
    headers += [header for header in _DEFAULT_HEADERS if header[0] not in dict(headers)]
    headers = [(name, text) for name, text in headers if text or name not in {b"accept", b"host"}]
    endpoint = join_endpoint(host, port)
    path = quote((request.get("path") or "").removeprefix("/"), _IN_TARGETS)
    url = urlsplit(f"{(request.get('scheme') or 'HTTP').lower()}://{endpoint}/{path}")
    for _ in range(_REDIRECTS_MAX):
        tls = _unverified_tls() if url.scheme == "https" else None
        client = HttpClient(network, host, port, tls=tls)
        target = (url.path or "/") + (f"?{url.query}" if url.query else "")
        async with aclosing(client), client.open("GET", target, headers=headers) as answer:
            status = answer.status
            location = dict(answer.headers).get(b"location", b"").decode("latin-1")
            if status not in _MOVED or not location:
                answered.set()
                await _discard_body(answer, body_max)
                return "" if status in _GOOD else f"HTTP probe failed with statuscode: {status}"
            with suppress(StreamError, MalformedMessage):
                await _discard_body(answer, body_max)
        try:
            url = urlsplit(urljoin(url.geturl(), quote(location, _IN_TARGETS)))
            port = url.port or (443 if url.scheme == "https" else 80)
        except ValueError:
            return (
                f"{_request_text(request, endpoint)}: failed to parse Location header {location!r}"
            )
        if url.hostname != host:
            return ""  # upstream does not follow it, and only warns
    return f"{_request_text(request, endpoint)}: stopped after {_REDIRECTS_MAX} redirects"


async def _discard_body(answer: Answer, bytes_left: float) -> None:
    while bytes_left > 0 and (piece := await answer.read()):
        bytes_left -= len(piece)


def _request_text(request: Object, endpoint: str) -> str:
    scheme = (request.get("scheme") or "HTTP").lower()
    return f'Get "{scheme}://{endpoint}{request.get("path") or "/"}"'
