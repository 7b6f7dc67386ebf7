"""The HTTP server of the page: files, queries by POST, and changes as server-sent events.

The key in the path excludes other web sites and other users of the machine. The header ``Host`` is
checked, so that other sites cannot use a domain name that resolves to this address.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from importlib import resources
from typing import Any, Final
from urllib.parse import parse_qsl

import orjson
import trio  # noqa: TID251 - live-only module

from kactors.play.errors import CannotPlay
from kactors.runtime import current_host
from kactors.scenario.report.style import CHART_SCRIPT, STYLE
from kactors.transport.http.messages import BodyWriter, Header, Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import ByteStream

_TYPES: Final = {
    "html": "text/html",
    "css": "text/css",
    "js": "text/javascript",
    "svg": "image/svg+xml",
}
_SAFE: Final[tuple[Header, ...]] = (
    (
        b"content-security-policy",
        (
            b"default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; "
            b"connect-src 'self'; img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'"
        ),
    ),
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"no-referrer"),
    (b"cache-control", b"no-store"),
)
_EVENTS: Final = ((b"content-type", b"text/event-stream"), *_SAFE)
#: Messages that a browser may be behind before it has to begin anew.
_BEHIND_MAX: Final = 100

Command = Callable[[str, dict[str, Any]], Awaitable[Any]]


class PageServer:
    """The server of the page.

    Args:
        command: executes a command or query.
    """

    def __init__(self, command: Command) -> None:
        self._command = command
        self._watching: dict[int, trio.MemorySendChannel[bytes]] = {}
        self._count = 0

    def serving(self, key: str, endpoint: str) -> Callable[[ByteStream], Awaitable[None]]:
        """Return a function that serves one connection.

        Args:
            key: the first segment of every path, which protects the page.
        """
        port = endpoint.rpartition(":")[2]
        allowed = {endpoint, f"localhost:{port}"}

        async def serve(stream: ByteStream) -> None:
            async def handle(exchange: Exchange) -> Response | None:
                request = exchange.request
                path, _, query = request.target.partition("?")
                if request.header(b"host") not in allowed or not path.startswith(f"/{key}/"):
                    return _text_response(
                        404, "not found: open the address that `kactors play` printed"
                    )
                return await self._route_request(exchange, path.removeprefix(f"/{key}/"), query)

            wall_ns = current_host().clock.wall_ns
            await HttpConnection(stream, handle, HttpLimits(), wall_ns).run()

        return serve

    async def _route_request(self, exchange: Exchange, path: str, query: str) -> Response | None:
        request = exchange.request
        if path == "changes":
            await exchange.respond(200, _EVENTS, self._watch)
            return None
        if path.startswith("ask/"):
            if request.method != "POST":
                return _text_response(405, "send a POST")
            return await self._run_command(path.removeprefix("ask/"), request.body)
        if path == "report":
            text = await self._command("report", dict(parse_qsl(query)))
            headers = (_SAFE[0][0], _SAFE[0][1].replace(b"'self'", b"'self' 'unsafe-inline'", 1))
            return Response(200, text.encode(), "text/html; charset=utf-8", (headers, *_SAFE[1:]))
        return _page_file(path or "index.html")

    async def _run_command(self, name: str, body: bytes) -> Response:
        try:
            arguments = orjson.loads(body or b"{}")
            if not isinstance(arguments, dict):
                raise CannotPlay("send an object of arguments")  # noqa: TRY301 - one way out
            answer = {"value": await self._command(name, arguments)}
        except orjson.JSONDecodeError as problem:
            answer = {"error": f"malformed JSON: {problem}"}
        except (CannotPlay, TypeError) as problem:
            answer = {"error": str(problem)}
        return Response(200, orjson.dumps(answer), "application/json", _SAFE)

    # -- changes -------------------------------------------------------------------------

    async def _watch(self, out: BodyWriter) -> None:
        """Send the complete state, then each change."""
        self._count = number = self._count + 1
        while True:
            send, receive = trio.open_memory_channel[bytes](_BEHIND_MAX)
            self._watching[number] = send
            try:
                await out(_server_sent_event("whole", await self._command("picture", {})))
                async for data in receive:
                    await out(data)
            except CannotPlay as problem:
                await out(_server_sent_event("failed", {"text": str(problem)}))
                await trio.sleep(1)
            finally:
                self._watching.pop(number, None)

    def tell(self, kind: str, picture: dict[str, Any]) -> None:
        """Send a change to every open page; a slow page gets the complete state again."""
        if not self._watching:
            return
        data = _server_sent_event("whole" if kind == "ready" else "change", picture)
        for number, send in list(self._watching.items()):
            try:
                send.send_nowait(data)
            except trio.WouldBlock:
                self._watching.pop(number)
                send.close()


def _server_sent_event(name: str, value: Any) -> bytes:
    return b"event: %b\ndata: %b\n\n" % (name.encode(), orjson.dumps(value))


def _text_response(status: int, text: str) -> Response:
    return Response(status, text.encode(), "text/plain; charset=utf-8", _SAFE)


def _page_file(name: str) -> Response:
    """Return a file of the page; the chart's style and script are those of the report."""
    if name == "chart.css":
        return Response(200, STYLE.encode(), "text/css; charset=utf-8", _SAFE)
    if name == "chart.js":
        return Response(200, CHART_SCRIPT.encode(), "text/javascript; charset=utf-8", _SAFE)
    file = resources.files("kactors.play").joinpath("page", name)
    kind = _TYPES.get(name.rpartition(".")[2])
    if "/" in name or kind is None or not file.is_file():
        return _text_response(404, "not found")
    return Response(200, file.read_bytes(), f"{kind}; charset=utf-8", _SAFE)
