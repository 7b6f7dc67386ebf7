"""The server of ``kactors play``, which connects real clients to a simulated cluster.

The cluster runs in another process (`kactors.play.world_process`), which keeps forks of itself as
snapshots in order to go back in time. `Worlds` represents these processes here. It exchanges
*frames* with them, which are dicts with a ``kind``. This server has no state of the cluster. It
listens at four places:

- An HTTPS port for kubectl and other API clients. The server only terminates TLS, and relays the
  bytes of each connection to a simulated API server, in frames that carry the connection's number.
- An HTTP port for the web page, which `PageServer` serves.
- The Unix socket ``control``, for commands such as ``kactors play stop``.
- The Unix socket ``world``, to which the simulation and its snapshots connect.

The sockets, the kubeconfig and the certificates are in a `PlayDirectory`.
"""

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
from kactors.system import platforms
from kactors.transport.ca import CA_CERTIFICATE
from kactors.transport.endpoint import split_endpoint
from kactors.transport.http.client import ResponseParser
from kactors.transport.http.messages import encode_head
from kactors.transport.streams import ByteStream, Listener, StreamError, network_of

_READ_BYTES: Final = 65_536
#: The maximum length of a command on the control socket.
_LINE_MAX: Final = 1 << 20
#: The sockets, the kubeconfig and the page's URL each give full control of the cluster.
_OWNER_ONLY: Final = 0o600
#: A client is disconnected if it leaves this many chunks of data unread.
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
        directory: the directory for the kubeconfig and the sockets.
        authority: signs the tokens that the simulated API servers accept.
        log: called with each log message.
    """

    def __init__(
        self, directory: PlayDirectory, authority: TokenAuthority, log: Callable[[str], None]
    ) -> None:
        self._directory = directory
        self._log = log
        # The queue of data for each API client, by the number of its connection.
        self._clients: dict[int, trio.MemorySendChannel[bytes]] = {}
        self._last_connection = 0
        self._last_progress = ""
        self._token = authority.for_user(admin_user())
        self.worlds = Worlds(self._handle_frame)
        self._page = PageServer(self.command)
        directory.make()
        self._check_free()
        # The sockets listen before the simulation is forked, so that it can connect at once.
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
        path.chmod(_OWNER_ONLY)
        listener.listen(128)
        return listener

    def leave_to_parent(self) -> None:
        """Close the listening sockets in a fork, where they would outlive the server."""
        for listener in self._sockets:
            listener.close()

    async def run(
        self, opened: Callable[[Opened], None], until: Callable[[], Awaitable[Any]]
    ) -> None:
        """Serve all clients.

        Args:
            opened: called with the addresses as soon as the server listens.
            until: awaited while the server runs; the server stops when it returns.
        """
        directory = self._directory
        api_endpoint, page_endpoint = free_endpoints(2, str(directory.root))
        # Create the CA and the server's certificate, unless an earlier session has left them.
        identities.ensure(directory.pki, (), now=datetime.now(UTC))  # noqa: TID251 - live only
        authority = (directory.pki / CA_CERTIFICATE).read_bytes()
        config = kubeconfig({"play": api_endpoint}, authority, self._token, user=admin_user().name)
        # The page has no login. The secret in its URL keeps other users and web sites out.
        key = secrets.token_urlsafe(12)
        page_url = f"http://{page_endpoint}/{key}/"
        network = network_of(current_host())
        address, port = split_endpoint(api_endpoint)
        https = await network.listen(port, host=address, tls=https_context(directory.pki))
        address, port = split_endpoint(page_endpoint)
        http = await network.listen(port, host=address)
        replace_file(directory.kubeconfig, config, mode=_OWNER_ONLY)
        replace_file(directory.page, page_url, mode=_OWNER_ONLY)
        world, control = (
            trio.SocketListener(trio.socket.from_stdlib_socket(listener))
            for listener in self._sockets
        )
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(trio.serve_listeners, self.worlds.serve, [world])
                nursery.start_soon(trio.serve_listeners, self._serve_command, [control])
                nursery.start_soon(self.worlds.send_all)
                nursery.start_soon(self._accept, https, self._serve_api_client)
                nursery.start_soon(self._accept, http, self._page.serving(key, page_endpoint))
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

    def _new_connection_number(self) -> int:
        self._last_connection += 1
        return self._last_connection

    async def _serve_api_client(self, stream: ByteStream) -> None:
        """Forward data between a client and the simulation, until either closes the connection."""
        number = self._new_connection_number()
        send, receive = trio.open_memory_channel[bytes](_UNREAD_MAX)
        is_announced = False
        try:
            async with trio.open_nursery() as nursery:

                async def forward_responses() -> None:
                    with suppress(StreamError):
                        async for data in receive:
                            await stream.send_all(data)
                    nursery.cancel_scope.cancel()

                with suppress(StreamError):
                    while data := await stream.receive_some(_READ_BYTES):
                        # The simulation learns of a connection only with its first data, so not
                        # of those whose TLS handshake fails.
                        if not is_announced:
                            is_announced = True
                            self._clients[number] = send
                            nursery.start_soon(forward_responses)
                            self.worlds.send({"kind": "open", "connection": number})
                        self.worlds.send({"kind": "data", "connection": number, "data": data})
                nursery.cancel_scope.cancel()
        finally:
            if self._clients.pop(number, None) is not None:
                self.worlds.send({"kind": "end", "connection": number})
            with trio.move_on_after(1, shield=True), suppress(StreamError):
                await stream.aclose()

    def _handle_frame(self, frame: Frame) -> None:
        """Handle a frame of the simulation that is not the answer to a command."""
        match frame["kind"]:
            case "data":
                client = self._clients.get(frame["connection"])
                if client is not None:
                    try:
                        client.send_nowait(frame["data"])
                    except trio.WouldBlock:
                        self._close_client(frame["connection"])
                    except trio.BrokenResourceError:
                        pass  # the client is gone
            case "end":
                self._close_client(frame["connection"])
            case "starting":
                if frame["text"] != self._last_progress:
                    self._last_progress = frame["text"]
                    self._log(self._last_progress)
            case "tick" | "ready":  # the picture is the state of the cluster that the page shows
                self._page.tell(frame["kind"], frame["picture"])

    def _close_client(self, number: int) -> None:
        """Close a client's queue; its connection ends when the queued data has been sent."""
        client = self._clients.pop(number, None)
        if client is not None:
            client.close()

    # -- commands ------------------------------------------------------------------------

    async def _serve_command(self, stream: trio.SocketStream) -> None:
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
        """Execute a command from the control socket or the page; return its answer.

        Most commands are passed on to the simulation. The others need the snapshots or a client.

        Raises:
            CannotPlay: the command cannot be executed.
        """
        match name:
            case "back":
                return await self._rewind(**arguments)
            case "rehearse":  # start a training incident in the cluster as it was at first
                incident = incident_numbered(str(arguments.get("number", "0")))
                await self._rewind(to_s=0.0)
                await self.worlds.ask("rehearse", {"name": incident.name})
                return incident.symptom
            case "logs":
                return await self._logs(**arguments)
            case "points":  # the time and the process id of each snapshot
                return [[snapshot.at_s, snapshot.pid] for snapshot in self.worlds.snapshots]
            case _:
                return await self.worlds.ask(name, arguments)

    async def _logs(self, name: str, namespace: str = "default", lines: int = 500) -> str:
        """Return the last lines of a pod's log, requested from an apiserver."""
        path = f"/api/v1/namespaces/{quote(namespace)}/pods/{quote(name)}/log"
        token = f"Bearer {self._token}".encode()
        request = encode_head(
            f"GET {path}?tailLines={int(lines)} HTTP/1.0".encode(),
            [(b"host", b"play"), (b"user-agent", b"page"), (b"authorization", token)],
        )
        # The server acts as an API client itself. With HTTP/1.0, the body ends with the connection.
        number = self._new_connection_number()
        send, receive = trio.open_memory_channel[bytes](_UNREAD_MAX)
        self._clients[number] = send
        self.worlds.send({"kind": "open", "connection": number})
        self.worlds.send({"kind": "data", "connection": number, "data": request})
        response = ResponseParser()
        async for data in receive:
            response.feed(data)
        return b"".join(response.pieces).decode("utf-8", "replace")

    async def _rewind(self, seconds: float | None = None, to_s: float | None = None) -> Any:
        """Set the time back; return the status of the cluster at that time.

        Args:
            seconds: how far to go back.
            to_s: the time to go back to instead, in seconds since the cluster was ready.
        """
        worlds = self.worlds
        await worlds.ready.wait()
        # `worlds.now` is the simulation's last report, and so the time that the user has seen.
        now_ns = int(worlds.now.get("now_ns", 0))
        if to_s is not None:
            seconds = float(worlds.now.get("now_s", 0.0)) - to_s
        if seconds is None or not math.isfinite(seconds) or seconds < 0:
            raise CannotPlay("say how far to go back, such as 5m")
        to_ns = now_ns - round(seconds * NANOSECONDS)
        first_snapshot = worlds.begins
        if to_s is not None and first_snapshot is not None:
            # ``now_s`` is rounded for display, so count from the exact time of the first snapshot.
            since_first_s = max(to_s - first_snapshot.at_s, 0.0)
            to_ns = first_snapshot.at_ns + round(since_first_s * NANOSECONDS)
        # The open connections do not exist at the earlier time.
        for number in tuple(self._clients):
            self._close_client(number)
        await worlds.back(to_ns)
        # ``digest_there`` is the hash of all messages up to that time, which shows an exact replay.
        return await worlds.ask("status", {}) | {"digest_there": worlds.now.get("digest", "")}
