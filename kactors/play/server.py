"""The server of a played cluster: HTTPS for kubectl, a web page, and a socket for commands."""

from __future__ import annotations

import json
import math
import secrets  # noqa: TID251 - live-only module: a key for the page
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final
from urllib.parse import quote

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import admin_user
from kactors.cluster.live import identities
from kactors.cluster.live.identities import https_context, kubeconfig
from kactors.cluster.live.settings import free_endpoints
from kactors.console.safe_output import replace_file
from kactors.play.directory import PlayDirectory, connected
from kactors.play.errors import CannotPlay
from kactors.play.frames import Frame
from kactors.play.incidents import incident_numbered
from kactors.play.page_server import PageServer
from kactors.play.snapshots import Worlds
from kactors.runtime import current_host
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.runner.run_environment import beginning_of
from kactors.system import platforms
from kactors.transport.ca import CA_CERTIFICATE
from kactors.transport.endpoint import split_endpoint
from kactors.transport.streams import ByteStream, Listener, StreamError, network_of

_READ: Final = 65_536
_LINE_MAX: Final = 1 << 20
_MODE: Final = 0o600
#: Maximum unread pieces before a client is disconnected.
_UNREAD_MAX: Final = 20_000


@attrs.frozen
class Opened:
    """The addresses of a server.

    Attributes:
        kubeconfig: the file for kubectl.
        page: the URL of the page.
    """

    kubeconfig: str
    page: str


class PlayServer:
    """Serves a simulated cluster to external clients.

    Args:
        place: the directory for the kubeconfig.
        seed: the seed of the cluster, from which its tokens are derived.
        log: called with each log message.
    """

    def __init__(self, directory: PlayDirectory, seed: int, log: Callable[[str], None]) -> None:
        self._directory = directory
        self._log = log
        self._clients: dict[int, trio.MemorySendChannel[bytes]] = {}
        self._opened = 0
        self._last_message = ""
        self._token = TokenAuthority.from_seed(beginning_of(seed)).for_user(admin_user())
        self.worlds = Worlds(self._handle_frame)
        self._page = PageServer(self.command)
        directory.make()
        self._check_free()
        self._sockets = [self._listen_at(path) for path in (directory.world, directory.control)]

    def _check_free(self) -> None:
        """Raise an error if another server uses the directory."""
        try:
            connected(self._directory.control).close()
        except OSError:
            return
        raise CannotPlay(
            f"a `kactors play` session is already running in {str(self._directory.root)!r}: end "
            "it, or give another directory with --data"
        )

    @staticmethod
    def _listen_at(path: Any) -> socket.socket:
        path.unlink(missing_ok=True)
        listener = socket.socket(socket.AF_UNIX)
        with platforms.unix_address(path) as address:
            listener.bind(address)
        path.chmod(_MODE)
        listener.listen(128)
        return listener

    def leave_to_parent(self) -> None:
        """Close this process's copies of the sockets, which would keep the parent's open."""
        for listener in self._sockets:
            listener.close()

    async def run(
        self, opened: Callable[[Opened], None], until: Callable[[], Awaitable[Any]]
    ) -> None:
        """Serve until ``until`` returns."""
        directory = self._directory
        api, page = free_endpoints(2, str(directory.root))
        identities.ensure(directory.pki, (), now=datetime.now(UTC))  # noqa: TID251 - live only
        authority = (directory.pki / CA_CERTIFICATE).read_bytes()
        text = kubeconfig({"play": api}, authority, self._token, user=admin_user().name)
        key = secrets.token_urlsafe(12)
        page_url = f"http://{page}/{key}/"
        network = network_of(current_host())
        address, port = split_endpoint(api)
        https = await network.listen(port, host=address, tls=https_context(directory.pki))
        address, port = split_endpoint(page)
        http = await network.listen(port, host=address)
        replace_file(directory.kubeconfig, text, mode=_MODE)
        replace_file(directory.page, page_url, mode=_MODE)
        world, control = (
            trio.SocketListener(trio.socket.from_stdlib_socket(listener))
            for listener in self._sockets
        )
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(trio.serve_listeners, self.worlds.serve, [world])
                nursery.start_soon(trio.serve_listeners, self._obey, [control])
                nursery.start_soon(self.worlds.send_all)
                nursery.start_soon(self._accept, https, self._serve)
                nursery.start_soon(self._accept, http, self._page.serving(key, page))
                opened(Opened(str(directory.kubeconfig), page_url))
                await until()
                nursery.cancel_scope.cancel()
        finally:
            for path in (directory.control, directory.world, directory.page):
                path.unlink(missing_ok=True)

    @staticmethod
    async def _accept(listener: Listener, serve: Callable[[ByteStream], Awaitable[None]]) -> None:
        """Accept connections forever, and serve each in a task."""
        async with trio.open_nursery() as nursery:
            while True:
                nursery.start_soon(serve, await listener.accept())

    # -- clients of the API --------------------------------------------------------------

    async def _serve(self, stream: ByteStream) -> None:
        """Forward data between a client and the simulation."""
        self._opened = number = self._opened + 1
        send, receive = trio.open_memory_channel[bytes](_UNREAD_MAX)
        begun = False
        try:
            async with trio.open_nursery() as nursery:

                async def answer() -> None:
                    with suppress(StreamError):
                        async for data in receive:
                            await stream.send_all(data)
                    nursery.cancel_scope.cancel()

                with suppress(StreamError):
                    while data := await stream.receive_some(_READ):
                        if not begun:
                            begun = True
                            self._clients[number] = send
                            nursery.start_soon(answer)
                            self.worlds.send({"kind": "open", "connection": number})
                        self.worlds.send({"kind": "data", "connection": number, "data": data})
                nursery.cancel_scope.cancel()
        finally:
            if self._clients.pop(number, None) is not None:
                self.worlds.send({"kind": "end", "connection": number})
            with trio.move_on_after(1, shield=True), suppress(StreamError):
                await stream.aclose()

    def _handle_frame(self, frame: Frame) -> None:
        """Handle a message of the simulation."""
        match frame["kind"]:
            case "data":
                client = self._clients.get(frame["connection"])
                if client is not None:
                    try:
                        client.send_nowait(frame["data"])
                    except trio.WouldBlock:
                        self._close_client(frame["connection"])
                    except trio.BrokenResourceError:
                        pass
            case "end":
                self._close_client(frame["connection"])
            case "starting":
                if frame["text"] != self._last_message:
                    self._last_message = frame["text"]
                    self._log(self._last_message)
            case "tick" | "ready":
                self._page.tell(frame["kind"], frame["picture"])

    def _close_client(self, number: int) -> None:
        client = self._clients.pop(number, None)
        if client is not None:
            client.close()

    # -- commands ------------------------------------------------------------------------

    async def _obey(self, stream: trio.SocketStream) -> None:
        """Execute one command from the local socket: a line of JSON in each direction."""
        line = bytearray()
        with suppress(trio.BrokenResourceError):
            while not line.endswith(b"\n") and len(line) < _LINE_MAX:
                data = await stream.receive_some()
                if not data:
                    return
                line += data
            try:
                asked = json.loads(line)
                answer = {"value": await self.command(asked["name"], asked.get("arguments") or {})}
            except (ValueError, KeyError, TypeError) as problem:
                answer = {"error": f"malformed command: {problem!r}"}
            except CannotPlay as problem:
                answer = {"error": str(problem)}
            await stream.send_all(json.dumps(answer).encode() + b"\n")

    async def command(self, name: str, arguments: dict[str, Any]) -> Any:
        """Execute a command; return its answer.

        Raises:
            CannotPlay: the command cannot be executed.
        """
        match name:
            case "back":
                return await self._rewind(**arguments)
            case "rehearse":
                incident = incident_numbered(str(arguments.get("number", "0")))
                await self._rewind(to_s=0.0)
                await self.worlds.ask("rehearse", {"name": incident.name})
                return incident.symptom
            case "logs":
                return await self._logs(**arguments)
            case "points":
                return [[snapshot.at_s, snapshot.pid] for snapshot in self.worlds.snapshots]
            case _:
                return await self.worlds.ask(name, arguments)

    async def _logs(self, name: str, namespace: str = "default", lines: int = 500) -> str:
        """Return the last lines of a pod's log, requested from an apiserver."""
        path = f"/api/v1/namespaces/{quote(namespace)}/pods/{quote(name)}/log"
        request = (
            f"GET {path}?tailLines={int(lines)} HTTP/1.0\r\nhost: play\r\n"
            f"user-agent: page\r\nauthorization: Bearer {self._token}\r\n\r\n"
        )
        self._opened = number = self._opened + 1
        send, receive = trio.open_memory_channel[bytes](_UNREAD_MAX)
        self._clients[number] = send
        self.worlds.send({"kind": "open", "connection": number})
        self.worlds.send({"kind": "data", "connection": number, "data": request.encode()})
        answer = b"".join([data async for data in receive])
        return answer.partition(b"\r\n\r\n")[2].decode("utf-8", "replace")

    async def _rewind(self, seconds: float | None = None, to_s: float | None = None) -> Any:
        """Set the time back, by a number of seconds or to a given time."""
        worlds = self.worlds
        await worlds.ready.wait()
        now_ns = int(worlds.now.get("now_ns", 0))
        if to_s is None:
            wanted = -1.0 if seconds is None else seconds
        else:
            wanted = float(worlds.now.get("now_s", 0.0)) - to_s
        if not math.isfinite(wanted) or wanted < 0:
            raise CannotPlay("say how far to go back, such as 5m")
        to_ns = now_ns - round(wanted * NANOSECONDS)
        if to_s is not None and worlds.begins is not None:
            begins = worlds.begins  # its instant is exact, what people are shown is rounded
            to_ns = begins.at_ns + round(max(to_s - begins.at_s, 0.0) * NANOSECONDS)
        for number in tuple(self._clients):
            self._close_client(number)
        await worlds.back(to_ns)
        return await worlds.ask("status", {}) | {"digest_there": worlds.now.get("digest", "")}
