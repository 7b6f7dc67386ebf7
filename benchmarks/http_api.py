"""HTTP beside bare trio: CPU time of the server, for clients that keep their connections.

The baseline is the least that trio can do: httptools parses, one buffer is the answer. Ours is
measured twice: the HTTP layer alone, with a handler that answers the same bytes; and an object read
through the front and the apiserver, with authentication, authorisation and the watch cache.

Watches: one change of an object reaches 500 clients. The baseline sends the same bytes to as many
open connections.

The servers run in processes of their own; what they cost is read from ``/proc``.

Run with ``python -m benchmarks.http_api [--quick] [--json]``.
"""

import json
import os
import secrets  # noqa: TID251 - the key of a real port
import socket
import subprocess
import sys
import tempfile
import time  # noqa: TID251 - a benchmark measures the machine, not the simulated world
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

import attrs
import httptools
import trio  # noqa: TID251 - the servers are live

from benchmarks.report import Row, alone, command, compare
from kactors.actors import Address
from kactors.actors.live_world import LiveWorld
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import admin_user
from kactors.apiserver.config import ApiServerConfig
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.http.front import HttpFront
from kactors.apiserver.server import ApiServer
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.member import MEMBER_POLICY, EtcdMember
from kactors.runtime import current_host, live, open_nursery
from kactors.storage.live_disk import LiveDisk
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.memory import MemoryHub
from kactors.transport.streams import network_of

BODY: Final = b"x" * 1024
#: The server has a real port, so the key of its tokens is random. It inherits it in this variable.
_KEY_VARIABLE: Final = "KACTORS_BENCHMARK_KEY"
_KEY: Final = os.environ.get(_KEY_VARIABLE) or str(secrets.randbits(256))
AUTHORITY: Final = TokenAuthority.from_seed(int(_KEY))
TOKEN: Final = AUTHORITY.for_user(admin_user())
MAPS: Final = "/api/v1/namespaces/default/configmaps"
_ANSWER: Final = b"HTTP/1.1 200 OK\r\ncontent-length: 1024\r\n\r\n" + BODY
_TICK: Final = os.sysconf("SC_CLK_TCK")
_PATIENCE: Final = 120.0

# -- servers ----------------------------------------------------------------------------


class _Requests:
    """Counts requests, as the bare server's parser finds them."""

    def __init__(self) -> None:
        self.url = b""
        self.complete = 0

    def on_url(self, url: bytes) -> None:
        self.url = url

    def on_message_complete(self) -> None:
        self.complete += 1


async def bare(port: int) -> None:
    """Serve with trio alone; ``/watch`` keeps a connection, ``/event`` tells all of them."""
    watching: list[trio.SocketStream] = []
    event = json.dumps({"type": "MODIFIED", "object": BODY.decode()}).encode()
    chunk = b"%x\r\n%b\r\n" % (len(event), event)

    async def serve(stream: trio.SocketStream) -> None:
        requests = _Requests()
        parser = httptools.HttpRequestParser(requests)
        while data := await stream.receive_some(65_536):
            parser.feed_data(data)
            while requests.complete:
                requests.complete -= 1
                if requests.url == b"/watch":
                    watching.append(stream)
                    await stream.send_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n")
                    continue
                if requests.url == b"/event":
                    for watcher in watching:
                        await watcher.send_all(chunk)
                await stream.send_all(_ANSWER)

    await trio.serve_tcp(serve, port, host="127.0.0.1")


async def library(port: int) -> None:
    """Serve with the HTTP layer alone."""

    async def answer(_: Exchange) -> Response:
        return Response(200, BODY)

    listener = await network_of(current_host()).listen(port)
    wall_ns = current_host().clock.wall_ns
    async with open_nursery() as nursery:
        while True:
            stream = await listener.accept()
            nursery.start_soon(HttpConnection(stream, answer, HttpLimits(), wall_ns).run)


async def api(port: int) -> None:
    """Serve the API: etcd, an apiserver and its front on one host."""
    etcd = MemberConfig(name="m1", initial=(("m1", "actor://m1/etcd"),))
    server = ApiServerConfig(etcd=(Address("m1", "etcd"),), authority=AUTHORITY)
    front = HttpFrontConfig(apiserver=Address("m1", "apiserver"), authority=AUTHORITY, port=port)
    with tempfile.TemporaryDirectory() as folder, LiveDisk(Path(folder)) as disk:
        async with LiveWorld() as world:
            host = world.add_host("m1", lambda _: MemoryHub().transport("m1"), disk=disk)
            host.deploy(lambda: EtcdMember(etcd), "etcd", policy=MEMBER_POLICY)
            host.deploy(lambda: ApiServer(server), "apiserver")
            host.deploy(lambda: HttpFront(front), "http")
            await trio.sleep_forever()


@attrs.frozen
class Server:
    """A server that runs.

    Attributes:
        port: where it listens.
        pid: its process.
    """

    port: int
    pid: int

    @property
    def cpu_s(self) -> float:
        """The processor time that it has used."""
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / _TICK

    @property
    def resident_mib(self) -> float:
        """The memory that it occupies."""
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE") / 2**20

    def connect(self) -> socket.socket:
        """Return a connection."""
        connection = socket.create_connection(("127.0.0.1", self.port), timeout=_PATIENCE)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return connection

    def ask(self, method: str, path: str, body: Any = None) -> tuple[int, bytes]:
        """Ask once; return the status and the body."""
        data = b"" if body is None else json.dumps(body).encode()
        with self.connect() as connection:
            connection.sendall(request(method, path, data))
            return read_answer(connection)


@contextmanager
def running(kind: str) -> Iterator[Server]:
    """Run a server until the body ends."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    itself = [sys.executable, "-m", "benchmarks.http_api", kind, str(port)]
    variables = {**os.environ, _KEY_VARIABLE: _KEY}
    process = subprocess.Popen(itself, env=variables)  # noqa: S603 - this very file
    server = Server(port, process.pid)
    until = time.monotonic() + _PATIENCE
    try:
        while True:
            try:
                if server.ask("GET", "/readyz")[0] == 200:
                    break
            except OSError:
                pass
            assert time.monotonic() < until, f"{kind} does not come up"
            time.sleep(0.1)
        yield server
    finally:
        process.kill()
        process.wait()


# -- clients ----------------------------------------------------------------------------


def request(method: str, path: str, body: bytes = b"") -> bytes:
    """Return the bytes of a request."""
    lines = (
        f"{method} {path} HTTP/1.1",
        "host: localhost",
        "user-agent: benchmark/1",
        "accept: application/json",
        "content-type: application/merge-patch+json" if method == "PATCH" else "accept-language: x",
        f"authorization: Bearer {TOKEN}",
        f"content-length: {len(body)}",
    )
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


def read_answer(connection: socket.socket) -> tuple[int, bytes]:
    """Return the status and the body of the next answer."""
    data = b""
    while b"\r\n\r\n" not in data:
        data += connection.recv(1 << 20)
    head, _, body = data.partition(b"\r\n\r\n")
    lines = head.lower().split(b"\r\n")
    length = next(int(line[15:]) for line in lines if line.startswith(b"content-length:"))
    parts, size = [body], len(body)
    while size < length:
        parts.append(connection.recv(1 << 20))
        size += len(parts[-1])
    return int(head.split(b" ")[1]), b"".join(parts)


def cost_of_gets(server: Server, path: str, count: int) -> float:
    """Return the microseconds of processor time that one GET costs, over 16 connections."""
    connections = [server.connect() for _ in range(16)]
    asked = request("GET", path)
    for connection in connections:
        connection.sendall(asked)
        assert read_answer(connection)[0] == 200, f"{path} cannot be read"
    before = server.cpu_s
    for _ in range(count // 16):
        for connection in connections:
            connection.sendall(asked)
        for connection in connections:
            read_answer(connection)
    cost = 1e6 * (server.cpu_s - before) / (count // 16 * 16)
    for connection in connections:
        connection.close()
    return cost


class Watchers:
    """Clients that watch, and what makes something happen."""

    def __init__(self, server: Server, path: str, count: int) -> None:
        self._server = server
        self._connections = [server.connect() for _ in range(count)]
        for connection in self._connections:
            connection.sendall(request("GET", path))
            while b"\r\n\r\n" not in connection.recv(65_536, socket.MSG_PEEK):
                pass
            connection.recv(65_536)
        self._number = 0

    def cost(self, method: str, path: str, events: int) -> float:
        """Return the microseconds of processor time for one event to one watcher."""
        before = self._server.cpu_s
        for _ in range(events):
            self._number += 1
            body = {"metadata": {"labels": {"n": str(self._number)}}}
            assert self._server.ask(method, path, body)[0] == 200
            for connection in self._connections:
                while not connection.recv(65_536).endswith(b"\r\n"):
                    pass
        return 1e6 * (self._server.cpu_s - before) / (events * len(self._connections))


def rows(quick: bool) -> Iterable[Row]:
    """Measure all."""
    count, rounds = (1_000, 1) if quick else (10_000, 5)
    watchers, events = (50, 4) if quick else (500, 10)
    objects = 500 if quick else 10_000
    with ExitStack() as stack:
        baseline, layer, front = (
            stack.enter_context(running(kind)) for kind in ("bare", "library", "api")
        )
        data = {"x": "x" * 780}
        assert front.ask("POST", MAPS, {"metadata": {"name": "a"}, "data": data})[0] == 201
        map_path = f"{MAPS}/a"
        for label, server, path in (
            ("GET of 1 KB, the HTTP layer", layer, "/"),
            ("GET of 1 KB, the API", front, f"{map_path}?resourceVersion=0"),
        ):
            yield compare(
                label,
                lambda server=server, path=path: cost_of_gets(server, path, count),  # type: ignore[misc]
                lambda: cost_of_gets(baseline, "/", count),
                unit="us CPU/request",
                baseline_name="bare trio",
                rounds=rounds,
            )
        revision = json.loads(front.ask("GET", map_path)[1])["metadata"]["resourceVersion"]
        ours = Watchers(front, f"{MAPS}?watch=true&resourceVersion={revision}", watchers)
        theirs = Watchers(baseline, "/watch", watchers)
        yield compare(
            f"an event to {watchers} watchers",
            lambda: ours.cost("PATCH", map_path, events),
            lambda: theirs.cost("GET", "/event", events),
            unit="us CPU/watcher",
            baseline_name="bare trio",
            rounds=rounds,
        )
        yield from _lists(front, objects)
        yield from _many(front, 1_000 if quick else 100_000)


def _lists(front: Server, count: int) -> Iterable[Row]:
    """Measure a list of many pods."""
    pods = "/api/v1/namespaces/default/pods"
    account = {"metadata": {"name": "default"}}
    front.ask("POST", "/api/v1/namespaces/default/serviceaccounts", account)
    spec = {"containers": [{"name": "a", "image": "a"}]}
    with front.connect() as connection:
        for number in range(count):
            pod = {"metadata": {"name": f"p{number}"}, "spec": spec}
            connection.sendall(request("POST", pods, json.dumps(pod).encode()))
            assert read_answer(connection)[0] == 201

    def cost() -> float:
        before = front.cpu_s
        status, body = front.ask("GET", f"{pods}?resourceVersion=0")
        assert status == 200
        assert json.loads(body)["items"]
        return 1e3 * (front.cpu_s - before)

    yield alone(f"list of {count} pods", cost, unit="ms CPU", rounds=3)


def _many(front: Server, count: int) -> Iterable[Row]:
    """Measure what many objects cost: their creation, their memory, and a list in pages."""
    secrets = "/api/v1/namespaces/default/secrets"
    data = {"x": "eHh4" * 180}
    before, memory = front.cpu_s, front.resident_mib
    connections = [front.connect() for _ in range(16)]
    for first in range(0, count, len(connections)):
        for number, connection in enumerate(connections, first):
            secret = {"metadata": {"name": f"s{number}"}, "data": data}
            connection.sendall(request("POST", secrets, json.dumps(secret).encode()))
        for connection in connections:
            assert read_answer(connection)[0] == 201
    for connection in connections:
        connection.close()
    name = f"{count:,} objects of 1 KB"
    yield Row(f"{name}, creation", 1e6 * (front.cpu_s - before) / count, "us CPU/object")
    yield Row(f"{name}, memory", 1024 * (front.resident_mib - memory) / count, "KiB/object")
    before, page = front.cpu_s, ""
    while True:
        listing = json.loads(front.ask("GET", f"{secrets}?limit=500{page}")[1])
        if not (token := listing["metadata"].get("continue")):
            break
        page = f"&continue={token}"
    yield Row(f"{name}, list in pages", 1e6 * (front.cpu_s - before) / count, "us CPU/object")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["bare", port]:
            trio.run(bare, int(port))
        case ["library", port]:
            live.run(library, int(port))
        case ["api", port]:
            trio.run(api, int(port))
        case _:
            command("http_api", rows, about=__doc__)()
