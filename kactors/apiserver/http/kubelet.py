"""A kubelet's own HTTP server, at port 10250 of its node and below ``nodes/NAME/proxy``.

The kubelet makes the pages, see `kactors.node.server`. Logs, commands, attached programs and ports
are connections to containers, with paths and options that differ from those of the API.

Source: kubernetes pkg/kubelet/server/server.go, staging/src/k8s.io/cri-streaming/pkg/streaming.
"""

from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import parse_qs

import attrs
import orjson

from kactors.actors.errors import DeadlineExceededError
from kactors.api.errors import ApiError, Invalid
from kactors.api.kubelet_requests import Execute, GetPage, PagePart
from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.apiserver.http.containers import KUBELET, Containers
from kactors.apiserver.http.requests import segments_of
from kactors.apiserver.subresources.container_streams import check_log_options
from kactors.runtime import move_on_after
from kactors.transport.envelope import Address
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange

Query = Mapping[str, list[str]]

_TEXT: Final = "text/plain; charset=utf-8"
_SECONDS: Final = 5.0
#: Methods by the first segment of a path; all other paths are pages.
_METHODS: Final = {
    "attach": ("GET", "POST"), "containerLogs": ("GET",), "exec": ("GET", "POST"),
    "portForward": ("GET", "POST"), "run": ("POST",),
}  # fmt: skip
_PAGES: Final = ("GET", "HEAD")
#: The kubelet's names of streams, and those of the API.
_STREAMS: Final = {"input": "stdin", "output": "stdout", "error": "stderr", "tty": "tty"}
_STATUSES: Final = ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")


class _KubeletRefused(Exception):
    """A refused request, with the status code and the text of the response."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


@attrs.frozen
class KubeletFront:
    """Forwards the requests of HTTP clients to kubelets.

    Attributes:
        containers: connects clients to containers.
    """

    containers: Containers

    async def serve(self, exchange: Exchange, node: str, target: str) -> Response | None:
        """Serve an authorized request.

        Args:
            exchange: the client's request.
            node: the kubelet's node.
            target: the path on the kubelet, with the query.

        Raises:
            RequestError: the kubelet does not answer.
        """
        segments = segments_of(target.partition("?")[0])
        first = segments[0] if segments else ""
        if exchange.request.method not in _METHODS.get(first, _PAGES):
            return Response(405, b"405: Method Not Allowed", _TEXT)
        if first not in _METHODS:
            return await self._fetch_kubelet_page(node, target)
        query = parse_qs(target.partition("?")[2], keep_blank_values=True)
        try:
            return await self._connect(exchange, node, segments, query)
        except _KubeletRefused as problem:
            return Response(problem.status, str(problem).encode(), _TEXT)
        except ApiError as problem:  # the kubelet answers in plain text
            return Response(problem.code, str(problem).encode(), _TEXT)

    async def _fetch_kubelet_page(self, node: str, target: str) -> Response:
        head, body = PagePart(b""), bytearray()
        kubelet = Address(node, KUBELET)
        with move_on_after(_SECONDS) as patience:
            async with self.containers.actor.open_stream(kubelet, GetPage(target)) as parts:
                async for part in parts:
                    head = part
                    body += part.data
        if patience.cancelled_caught:
            raise DeadlineExceededError(str(kubelet), "kubelet.get_page", _SECONDS)
        return Response(head.status, bytes(body), head.content_type)

    async def _connect(
        self, exchange: Exchange, node: str, segments: Sequence[str], query: Query
    ) -> Response | None:
        """Connect a client to a container, or run a command in it."""
        kind, *rest = segments
        named = 2 if kind == "portForward" else 3  # namespace, pod and container
        if len(rest) == named + 1 and kind != "containerLogs":
            namespace, name, uid, *container = rest
        elif len(rest) == named:
            namespace, name, *container = rest
            uid = ""
        else:
            raise _KubeletRefused(404, "404: Page Not Found")
        options = _options_of(kind, query)
        pod = await self._pod(node, namespace, name)
        if pod is None:
            text = f'pod "{name}" does not exist' if kind == "containerLogs" else ""
            raise _KubeletRefused(404, text or "pod does not exist")
        target = {"node": node, "uid": uid_of(pod), "container": "".join(container)}
        if kind == "portForward":
            if uid not in {"", target["uid"]}:
                raise _KubeletRefused(404, "pod not found")
            return await self.containers.connect(exchange, "portforward", options, target)
        if kind == "containerLogs":
            if not any(spec["name"] == target["container"] for spec in _all_containers(pod)):
                text = f'container "{target["container"]}" not found in pod "{name}"'
                raise _KubeletRefused(404, text)
            return await self.containers.connect(exchange, "log", options, target)
        if uid not in {"", target["uid"]} or target["container"] not in _running(pod):
            text = f'container not found ("{target["container"]}")'
            if kind == "attach":
                text = f"container {target['container']} not found in pod {name}_{namespace}"
            raise _KubeletRefused(500, text)
        if kind == "run":
            return await self._run(target, query.get("cmd", [""])[0].split(" "))
        return await self.containers.connect(exchange, kind, options, target)

    async def _pod(self, node: str, namespace: str, name: str) -> Object | None:
        """Return a pod of a node as its kubelet reports it."""
        pods: list[Object] = orjson.loads((await self._fetch_kubelet_page(node, "/pods")).body)[
            "items"
        ]
        return next((p for p in pods if (namespace_of(p), name_of(p)) == (namespace, name)), None)

    async def _run(self, target: Object, command: list[str]) -> Response:
        """Run a command without input, and respond with its output.

        Source: ``getRun``, ``RunInContainer``.
        """
        asked = Execute(
            self.containers.new_session(),
            target["uid"],
            target["container"],
            tuple(command),
            stdin=False,
        )
        printed, errors, status, problem = bytearray(), bytearray(), 0, ""
        kubelet = Address(target["node"], KUBELET)
        async with self.containers.actor.open_stream(kubelet, asked) as events:
            async for event in events:
                (errors if event.error else printed).extend(event.data)
                status, problem = event.status or status, event.problem or problem
        if status:
            error_text = errors.decode(errors="replace")
            problem = f"command '{' '.join(command)}' exited with {status}: {error_text}"
        if problem:
            raise _KubeletRefused(500, problem)
        return Response(200, bytes(printed + errors))


def _options_of(kind: str, query: Query) -> Query:
    """Return a query whose options have the names of the API.

    Raises:
        _Refused: the request has no options.
    """
    match kind:
        case "containerLogs":
            return _log_options(query)
        case "portForward":
            return {"ports": query.get("port", [])}
        case "run":
            return {}
    flags = {flag for parameter, flag in _STREAMS.items() if query.get(parameter, [""])[0] == "1"}
    if "tty" in flags:
        flags.discard("stderr")
    if not flags - {"tty"}:
        raise _KubeletRefused(400, "you must specify at least 1 of stdin, stdout, stderr")
    command = {"command": query["command"]} if "command" in query else {}
    return {name: ["true"] for name in sorted(flags)} | command


def _log_options(query: Query) -> Query:
    """Return the options of a log, where ``tail`` is another name for ``tailLines``.

    Source: ``getContainerLogs``.
    """
    options = {name: values for name, values in query.items() if name != "tail"}
    if tail := query.get("tail", [""])[0]:
        options["tailLines"] = [tail]
        if tail == "all":
            del options["tailLines"]
    try:
        check_log_options("", {name: values[0] for name, values in options.items()})
    except Invalid:
        raise _KubeletRefused(422, '{"message": "Invalid request."}') from None
    return options


def _all_containers(pod: Object) -> list[Object]:
    parts = ("containers", "initContainers", "ephemeralContainers")
    return [container for part in parts for container in pod["spec"].get(part) or ()]


def _running(pod: Object) -> set[str]:
    """Return the names of the running containers."""
    statuses = [status for part in _STATUSES for status in field(pod, "status", part, default=())]
    return {status["name"] for status in statuses if "running" in status.get("state", {})}
