"""Connects the stand-ins of images to the ports and probes of simulated containers."""

import json
import ssl
from collections.abc import Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from datetime import UTC, datetime
from functools import cache, partial
from inspect import isawaitable
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from kactors.api.behaviour_annotations import PREFIX
from kactors.api.meta import annotations_of, owner_of_controller
from kactors.api.objects import Object
from kactors.images import HttpCall, StandIn
from kactors.node.runtime.addresses import describe_failure
from kactors.node.runtime.shell import Terminal
from kactors.runtime import move_on_after
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import ByteStream, StreamError
from kactors.transport.streams.tls import OptionalTlsStream, repeatable_server_context

_OK: Final = 200
_BAD_REQUEST: Final = 400
_NOT_FOUND: Final = 404


class RunningStandIns:
    """The stand-ins of one cluster, each with a function that tells whether its container runs."""

    def __init__(self) -> None:
        self._members: dict[type[StandIn], list[tuple[StandIn, Callable[[], bool]]]] = {}

    def start(
        self,
        kind: type[StandIn],
        pod: Object,
        ip: str,
        environment: Mapping[str, str],
        runs: Callable[[], bool],
    ) -> StandIn:
        """Return the stand-in of a container that has just started."""
        stand_in = kind(pod, ip, environment, partial(self._running, kind))
        self._members.setdefault(kind, []).append((stand_in, runs))
        return stand_in

    def _running(self, kind: type[StandIn]) -> list[StandIn]:
        self._members[kind] = [(stand_in, runs) for stand_in, runs in self._members[kind] if runs()]
        return [stand_in for stand_in, _ in self._members[kind]]


def as_server(pod: Object, container: str) -> Object:
    """Return a pod whose container does not end by itself, unless it is a Job's or is told to."""
    annotations, key = annotations_of(pod), f"{PREFIX}run-seconds"
    if key in annotations or (owner_of_controller(pod) or {}).get("kind") == "Job":
        return pod
    metadata = {**pod["metadata"], "annotations": {f"{key}.{container}": "never", **annotations}}
    return {**pod, "metadata": metadata}


async def response_of(stand_in: StandIn, call: HttpCall) -> Response:
    """Return a stand-in's answer as a response; one that speaks no HTTP passes all probes."""
    answer = _OK if type(stand_in).answer is StandIn.answer else stand_in.answer(call)
    if isawaitable(answer):
        answer = await answer
    if answer is None or isinstance(answer, int):
        return Response(answer or _NOT_FOUND, b"", "")
    status, body = answer if isinstance(answer, tuple) else (_OK, answer)
    if isinstance(body, str):
        return Response(status, body.encode(), "text/plain; charset=utf-8")
    return Response(status, json.dumps(body).encode())


async def result_of(stand_in: StandIn, command: Sequence[str]) -> tuple[int, str] | None:
    """Return the exit status and the output of a command; None if the stand-in has no answer."""
    answer = stand_in.execute(list(command))
    if isawaitable(answer):
        answer = await answer
    if answer is None or isinstance(answer, tuple):
        return answer
    return (answer, "") if isinstance(answer, int) else (0, str(answer))


async def execute(stand_in: StandIn, command: Sequence[str], terminal: Terminal) -> int | None:
    """Let a stand-in answer a command; the output of one that fails goes to standard error."""
    if (result := await result_of(stand_in, command)) is None:
        return None
    status, output = result
    if output:
        await terminal.write(output.encode(), error=bool(status))
    return status


async def probe_error(stand_in: StandIn, probe: Object, port: int) -> str:
    """Return the error of an HTTP or exec probe; empty if it succeeds or is of another kind."""
    with move_on_after(float(probe.get("timeoutSeconds") or 1)):
        return await _ask(stand_in, probe, port)
    probed = None if "exec" in probe else port
    return describe_failure(probe, stand_in.ip, probed, hangs=True, listens=True)


async def _ask(stand_in: StandIn, probe: Object, port: int) -> str:
    if "exec" in probe:
        status, output = await result_of(stand_in, probe["exec"].get("command") or ()) or (0, "")
        return (output or f"command terminated with exit code {status}") if status else ""
    if "httpGet" not in probe:
        return ""
    call = HttpCall("GET", probe["httpGet"].get("path") or "/", port)
    status = (await response_of(stand_in, call)).status
    return f"HTTP probe failed with statuscode: {status}" if status >= _BAD_REQUEST else ""


async def serve(
    stand_in: StandIn, port: int, wall_ns: Callable[[], int], stream: ByteStream
) -> None:
    """Answer the requests of one connection, under TLS if the client begins a handshake."""
    stream = OptionalTlsStream(stream, _tls_context)
    if type(stand_in).serve is not StandIn.serve:
        async with aclosing(stream):
            with suppress(StreamError):  # the client has gone
                await stand_in.serve(stream)
        return

    async def handle(exchange: Exchange) -> Response:
        request = exchange.request
        call = HttpCall(request.method, request.target, port, request.body)
        return await response_of(stand_in, call)

    await HttpConnection(stream, handle, HttpLimits(), wall_ns).run()


@cache
def _tls_context() -> ssl.SSLContext:
    """Return a context with a self-signed certificate, for clients that do not verify it."""
    key = Ed25519PrivateKey.from_private_bytes(bytes(32))
    name = x509.Name.from_rfc4514_string("CN=stand-in")
    certificate = x509.CertificateBuilder(
        issuer_name=name,
        subject_name=name,
        public_key=key.public_key(),
        serial_number=1,
        not_valid_before=datetime(2000, 1, 1, tzinfo=UTC),
        not_valid_after=datetime(2100, 1, 1, tzinfo=UTC),
    ).sign(key, None)
    secret = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return repeatable_server_context(secret + certificate.public_bytes(Encoding.PEM))
