"""Connections to containers: forwards logs, exec, attach and port-forward to the kubelet.

The apiserver has already authorized the request and located the container.

Source: ``staging/src/k8s.io/apimachinery/pkg/util/proxy`` and ``pkg/registry/core/pod/rest`` of
Kubernetes.
"""

from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import parse_qs

import attrs

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestError
from kactors.actors.stream_reader import StreamReader
from kactors.api.errors import BadRequest, InternalError
from kactors.api.kubelet_requests import INPUT_BYTES, Attach, ContainerLogs, Execute, Input, Output
from kactors.api.objects import Object
from kactors.api.times import parse_time
from kactors.apiserver.http.channels import (
    ERROR,
    RESIZE,
    STDERR,
    STDIN,
    STDOUT,
    Channels,
    open_channels,
)
from kactors.apiserver.http.port_forward import forward_ports
from kactors.apiserver.http.proxying import proxied
from kactors.apiserver.http.requests import ResourcePath
from kactors.apiserver.http.watch import send_stream
from kactors.apiserver.options import is_true
from kactors.runtime import EndOfChannel, open_nursery
from kactors.transport.envelope import Address
from kactors.transport.http.messages import Request, Response
from kactors.transport.http.server import Exchange, Send
from kactors.transport.http.websocket import is_websocket

#: Subresources of pods that lead here.
CONNECTIONS: Final = ("attach", "exec", "log", "portforward")
#: The actor on a node that serves these requests.
KUBELET: Final = "kubelet"
_NUMBERS: Final = {"stdout": STDOUT, "stderr": STDERR, "error": ERROR}
_SECOND: Final = 10**9
_TEXT: Final = (b"content-type", b"text/plain; charset=utf-8")


@attrs.define
class Containers:
    """Forwards connections to the kubelets.

    Attributes:
        actor: sends the requests.
    """

    actor: Actor
    _sessions: int = 0

    async def serve(
        self, exchange: Exchange, subresource: str, pod_location: Object
    ) -> Response | None:
        """Connect a client to a container.

        Args:
            exchange: the client's request.
            subresource: one of `CONNECTIONS`.
            pod_location: the location from the apiserver: node, UID and container.

        Raises:
            RequestError: the kubelet does not answer.
            BadRequest: the request is malformed, or refers to something that does not exist.
        """
        query = parse_qs(exchange.request.target.partition("?")[2], keep_blank_values=True)
        return await self.connect(exchange, subresource, query, pod_location)

    async def connect(
        self,
        exchange: Exchange,
        subresource: str,
        query: Mapping[str, list[str]],
        pod_location: Object,
    ) -> Response | None:
        """Connect a client to a container, as `serve`, with the options in ``query``."""
        if subresource == "log":
            if not pod_location["node"]:
                return Response(204, content_type="")
            return await self._logs(exchange, query, pod_location)
        if not exchange.request.upgrade:
            raise BadRequest("Upgrade request required")
        kubelet = Address(pod_location["node"], KUBELET)
        if subresource == "portforward":
            ports = query.get("ports", ())
            return await forward_ports(
                self.actor, self.new_session, exchange, kubelet, pod_location["uid"], ports
            )
        return await self._serve_exec_or_attach(exchange, subresource, query, pod_location)

    async def proxied(self, exchange: Exchange | Request, pod_location: Object) -> Response:
        """Forward a request to a pod, and return the response.

        Args:
            exchange: the client's exchange, or only its request.
            pod_location: the location from the apiserver.

        Raises:
            RequestError, ServiceUnavailable: there is no response.
        """
        kubelet = Address(pod_location["node"], KUBELET)
        return await proxied(self.actor, self.new_session, exchange, kubelet, pod_location)

    def new_session(self) -> str:
        """Return a session name that is unique on all kubelets."""
        self._sessions += 1
        return f"{self.actor.address}/{self.actor.life.number}/{self._sessions}"

    # -- logs ------------------------------------------------------------------------------

    async def _logs(
        self, exchange: Exchange, query: Mapping[str, list[str]], target: Object
    ) -> Response | None:
        """Stream a container's log from its kubelet."""
        asked = _log_options(query, target, self.actor.host.clock.wall_ns())
        kubelet = Address(target["node"], KUBELET)
        async with self.actor.open_stream(kubelet, asked) as events:
            try:
                first = await events.receive()
            except EndOfChannel:
                return Response(200, b"", _TEXT[1].decode())
            if first.problem:
                raise BadRequest(first.problem)

            async def produce(send: Send) -> None:
                """Send the log as the response's body."""
                event = first
                try:
                    while True:
                        if event.data:
                            await send(event.data)
                        event = await events.receive()
                except EndOfChannel, RequestError:
                    return

            if is_websocket(exchange.request):
                await send_stream(exchange, produce)
            else:
                await exchange.respond(200, (_TEXT,), produce)
        return None

    # -- commands --------------------------------------------------------------------------

    async def _serve_exec_or_attach(
        self, exchange: Exchange, subresource: str, query: Mapping[str, list[str]], target: Object
    ) -> Response | None:
        session = self.new_session()
        asked: Execute | Attach = Attach(session, target["uid"], target["container"])
        if subresource == "exec":
            command = tuple(query.get("command", ()))
            if not command:
                raise BadRequest("you must specify at least 1 command for the container")
            typed = _query_flag(query, "stdin")
            asked = Execute(
                session,
                target["uid"],
                target["container"],
                command,
                stdin=typed,
                tty=_query_flag(query, "tty"),
            )
        flags = [name for name in ("stdin", "stdout", "stderr", "tty") if _query_flag(query, name)]
        wanted = 1 + len(flags)  # the last one is for errors; tty stands for resize
        if {"stderr", "tty"} <= set(flags):
            wanted -= 1
        async with open_nursery() as nursery:
            channels = await open_channels(exchange, nursery, wanted)
            if channels is None:
                raise BadRequest("unable to upgrade: none of the offered protocols is known")
            first = next((name for name in ("stdout", "stderr") if name in flags), "error")
            await channels.begin(_NUMBERS[first])
            async with self.actor.open_stream(Address(target["node"], KUBELET), asked) as events:
                nursery.start_soon(self._type, channels, Address(target["node"], KUBELET), asked)
                await _print(channels, events, flags)
            await channels.close()
            nursery.cancel_scope.cancel()
        return None

    async def _type(self, channels: Channels, kubelet: Address, asked: Execute | Attach) -> None:
        """Forward the client's input to a command."""
        session = asked.session
        while (received := await channels.receive()) is not None:
            channel, data = received
            if channel == STDIN:
                for start in range(0, max(1, len(data)), INPUT_BYTES):  # empty data is the end
                    piece = Input(session, data[start : start + INPUT_BYTES])
                    await self.actor.request(kubelet, piece, timeout=60.0)
            elif channel == RESIZE and data:
                await self.actor.request(kubelet, Input(session, data, resize=True), timeout=60.0)
        # Before v5, a client can end a command's input only by leaving. The input of an attached
        # container outlasts its clients.
        if isinstance(asked, Execute) and asked.stdin:
            await self.actor.request(kubelet, Input(session, b""), timeout=60.0)


async def _print(channels: Channels, events: StreamReader[Output], flags: Sequence[str]) -> None:
    """Forward the requested output of a command to the client, followed by its result."""
    status: Object = {"metadata": {}, "status": "Success"}
    try:
        async for event in events:
            name = "stderr" if event.error and "tty" not in flags else "stdout"
            if event.data and name in flags:
                await channels.send(_NUMBERS[name], event.data)
            if event.problem or event.status:
                status = _failure(event)
    except RequestError as problem:
        status = InternalError(f"the kubelet does not answer: {problem}").status()
    await channels.report(status)


def _failure(event: Output) -> Object:
    """Return the ``Status`` of a failed command."""
    if event.status is None:
        return InternalError(event.problem).status()
    message = event.problem or (
        f"command terminated with non-zero exit code: exit status {event.status}"
    )
    return {
        "metadata": {},
        "status": "Failure",
        "message": message,
        "reason": "NonZeroExitCode",
        "details": {"causes": [{"reason": "ExitCode", "message": str(event.status)}]},
    }


def _query_flag(query: Mapping[str, list[str]], name: str) -> bool:
    return is_true({key: values[0] for key, values in query.items()}, name)


def _log_options(query: Mapping[str, list[str]], target: Object, now_ns: int) -> ContainerLogs:
    """Parse the log options in a query.

    Raises:
        BadRequest: a number or a time is malformed.
    """

    def integer_option(name: str) -> int | None:
        text = query.get(name, [""])[0]
        if not text:
            return None
        try:
            return int(text)
        except ValueError:
            raise BadRequest(f'{name}: "{text}" is no number') from None

    since_ns = 0
    seconds = integer_option("sinceSeconds")
    if seconds is not None:
        since_ns = now_ns - seconds * _SECOND
    elif moment := query.get("sinceTime", [""])[0]:
        try:
            since_ns = parse_time(moment)
        except ValueError as problem:
            raise BadRequest(f"sinceTime: {problem}") from problem
    return ContainerLogs(
        target["uid"],
        target["container"],
        follow=_query_flag(query, "follow"),
        previous=_query_flag(query, "previous"),
        tail_lines=integer_option("tailLines"),
        since_ns=since_ns,
        timestamps=_query_flag(query, "timestamps"),
        limit_bytes=integer_option("limitBytes") or 0,
    )


# The options of connections to pods, nodes and Services, as admission webhooks see them.
#
# Source: ``staging/src/k8s.io/api/core/v1/types.go`` of Kubernetes, `PodExecOptions` and those
# after it; ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/rest.go``, `ConnectResource`.
_STREAMS: Final = ("stdin", "stdout", "stderr", "tty")
_KINDS: Final = {
    ("pods", "attach"): "PodAttachOptions",
    ("pods", "exec"): "PodExecOptions",
    ("pods", "portforward"): "PodPortForwardOptions",
    ("nodes", "proxy"): "NodeProxyOptions",
    ("pods", "proxy"): "PodProxyOptions",
    ("services", "proxy"): "ServiceProxyOptions",
}


def connect_options(target: ResourcePath, request: Request) -> Object | None:
    """Return the options of a connection request; None for other requests."""
    kind = _KINDS.get((target.resource, target.subresource)) if not target.group else None
    if kind is None:
        return None
    options: Object = {"kind": kind, "apiVersion": "v1"}
    query = parse_qs(request.target.partition("?")[2], keep_blank_values=True)
    first = {name: values[0] for name, values in query.items()}
    match target.subresource:
        case "proxy":
            options |= {"path": target.rest} if target.rest else {}
        case "portforward":
            ports = [port for listed in query.get("ports", ()) for port in listed.split(",")]
            if numbers := [int(port) for port in ports if port.isascii() and port.isdecimal()]:
                options["ports"] = numbers
        case _:
            options |= {name: True for name in _STREAMS if is_true(first, name)}
            if first.get("container"):
                options["container"] = first["container"]
            if target.subresource == "exec":
                options["command"] = query.get("command")
    return options
