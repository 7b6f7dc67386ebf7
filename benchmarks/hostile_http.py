"""A million malformed requests against an apiserver's HTTP front, with honest clients beside them.

The server is our own, in a process of its own, and listens on loopback. Hostile clients send
requests in batches: paths, queries, bodies and tokens that make no sense, and at the end of most
batches bytes that are no HTTP at all. Half of the writes have the administrator's token, so that
nothing but their form speaks against them. Others open connections and do not go on: in the middle
of a head, of a body, or after an upgrade. Meanwhile honest clients read an object over connections
that they keep. In the end must hold:

* every honest request was answered with 200, over the connection on which it was sent;
* whatever the hostile ones got back is HTTP;
* the server has the descriptors that it had before, once it has given up on the slow ones.

Run with ``python -m benchmarks.hostile_http [--requests N] [--seed N] [--json]``; it exits with 1
when something did not hold, and says what.
"""

import json
import random  # noqa: TID251 - seeded here; the server is a live one
import statistics
import sys
import time  # noqa: TID251 - a benchmark measures the machine, not the simulated world
from collections import Counter
from pathlib import Path
from typing import Final

import attrs
import click
import trio  # noqa: TID251 - real sockets
from rich.console import Console

from benchmarks.http_api import MAPS, TOKEN, Server, read_answer, request, running
from benchmarks.report import Report, Row, machine

ATTACKERS: Final = 8
HONEST: Final = 2
#: Connections of each kind that do not go on.
STUCK: Final = 20
BATCH: Final = 50
PAUSE_SECONDS: Final = 0.005
PATIENCE_SECONDS: Final = 120.0
#: So many requests are one line of progress.
_REPORTED: Final = 50_000
#: Between two looks of a hostile client at what has come: a look costs it more than an answer.
_GATHER_SECONDS: Final = 0.03

_METHODS: Final = ("GET", "GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "HEAD")
_WRITES: Final = ("POST", "PUT", "PATCH")
_PATHS: Final = (
    "/", "//", "/api", "/api/v1", "/api/v9/pods", "/apis/nothing/v1/x", "/api/v1/pods/%ff%00",
    "/api/v1/namespaces//pods", "/api/v1/namespaces/a/pods/b/c/d/e", "/api/v1/watch", "/%2e%2e/x",
    "/api/v1/namespaces/default/configmaps", "/openapi/v3/nothing", "/version/../version",
    "/apis/apps/v1/namespaces/default/deployments/" + "x" * 2000,
)  # fmt: skip
_QUERIES: Final = (
    "", "?limit=-1", "?limit=99999999999999999999", "?continue=!!!", "?resourceVersion=x",
    "?labelSelector=a%3D%3D%3Db", "?fieldSelector=%00", "?watch=maybe", "?&&&=&", "?dryRun=Some",
    "?timeoutSeconds=-5&watch=1&resourceVersion=1", "?a=" + "b" * 3000,
)  # fmt: skip
_BODIES: Final = (
    b"", b"{", b"[]", b"null", b"\xff\xfe", b'{"a":' * 500, b'{"metadata":{"name":"../x"}}',
    b'{"kind":"Pod","apiVersion":"v1"}', b'{"metadata":7}', b"k8s\x00\xff\xff", b"a: &a [*a]",
)  # fmt: skip
_TYPES: Final = (
    "application/json",
    "application/yaml",
    "application/vnd.kubernetes.protobuf",
    "text/html",
    "application/apply-patch+yaml",
    "application/json-patch+json",
    "",
)
_BROKEN: Final = (
    b"",
    b"\r\n\r\n\r\n",
    b"GET\r\n\r\n",
    b"\x16\x03\x01\x02\x00",
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n",
    b"GET / HTTP/1.1\r\ncontent-length: -1\r\n\r\n",
    b"POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\nzz\r\n",
    b"GET / HTTP/1.1\r\n: x\r\n\r\n",
    b"GET / HTTP/9.9\r\n\r\n",
)
_UPGRADE: Final = (
    b"GET /api/v1/namespaces/default/pods/x/exec?command=a HTTP/1.1\r\nhost: a\r\n"
    b"connection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n"
    b"sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
)
#: Clients that begin and do not go on.
_UNFINISHED: Final = (
    b"GET /api/v1/pods HTTP/1.1\r\nhost: a\r\nx-slow: ",
    b"POST /api/v1/pods HTTP/1.1\r\nhost: a\r\ncontent-length: 1000000\r\n\r\n{",
    _UPGRADE,
)


def draw_request(chance: random.Random) -> bytes:
    """Return a request that a parser takes and that makes no sense; watches end at once."""
    method, body = chance.choice(_METHODS), chance.choice(_BODIES)
    token = chance.choice(("", "Bearer x.y.z", "Basic YTpi", "Bearer " + "z" * 500))
    if method == "GET":
        body = b""
    elif method in _WRITES and chance.random() < 0.5:
        token = f"Bearer {TOKEN}"
    lines = [
        f"{method} {chance.choice(_PATHS)}{chance.choice(_QUERIES)} HTTP/1.1",
        "host: localhost",
        f"content-type: {chance.choice(_TYPES)}",
        f"authorization: {token}",
        f"accept: {chance.choice(('*/*', 'text/html', 'application/json;as=Table;v=v1;g=x', ''))}",
        f"content-length: {len(body)}",
    ]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


def draw_batch(chance: random.Random) -> bytes:
    """Return what a hostile client sends over one connection."""
    data = b"".join(draw_request(chance) for _ in range(BATCH - 1))
    return data + chance.choice(_BROKEN) + chance.randbytes(chance.randint(0, 40))


@attrs.define
class Findings:
    """The outcome of an attack.

    Attributes:
        requests: that were sent.
        answers: by status.
        latencies_ms: of the honest clients.
        problems: what did not hold; empty if all is well.
        cpu_s: that the server and its clients have used.
        descriptors, resident_mib: of the server, before and after.
    """

    requests: int = 0
    seconds: float = 0.0
    answers: Counter[str] = attrs.field(factory=Counter)
    latencies_ms: list[float] = attrs.field(factory=list)
    problems: list[str] = attrs.field(factory=list)
    cpu_s: tuple[float, float] = (0.0, 0.0)
    descriptors: tuple[int, int] = (0, 0)
    resident_mib: tuple[float, float] = (0.0, 0.0)


@attrs.define
class Attack:
    """One attack on one server.

    Attributes:
        server: see there.
        count: of requests.
        seed: from which they are drawn.
    """

    server: Server
    count: int
    seed: int
    findings: Findings = attrs.field(factory=Findings)

    async def run(self) -> Findings:
        """Attack, with honest clients beside."""
        descriptors, resident = self._size()
        began = trio.current_time()
        used = self.server.cpu_s, time.process_time()
        async with trio.open_nursery() as beside:
            judged = [trio.Event() for _ in range(HONEST)]
            for served in judged:
                beside.start_soon(self._be_honest, served)
            for data in _UNFINISHED * STUCK:
                beside.start_soon(self._get_stuck, data)
            async with trio.open_nursery() as attackers:
                for number in range(ATTACKERS):
                    chance = random.Random(self.seed + number)  # noqa: S311 - no secrets
                    attackers.start_soon(self._attack, chance)
            for served in judged:  # a short attack may be over before they are served
                await served.wait()
            beside.cancel_scope.cancel()
        findings = self.findings
        findings.seconds = trio.current_time() - began
        findings.cpu_s = self.server.cpu_s - used[0], time.process_time() - used[1]
        with trio.move_on_after(PATIENCE_SECONDS):
            while self._size()[0] > descriptors:
                await trio.sleep(0.2)
        after = self._size()
        findings.descriptors = descriptors, after[0]
        findings.resident_mib = resident, after[1]
        if after[0] > descriptors:
            findings.problems.append(f"descriptors grew from {descriptors} to {after[0]}")
        return findings

    def _size(self) -> tuple[int, float]:
        """Return the server's descriptors and its memory."""
        descriptors = Path(f"/proc/{self.server.pid}/fd")
        return len(list(descriptors.iterdir())), self.server.resident_mib

    async def _connect(self) -> trio.SocketStream:
        return await trio.open_tcp_stream("127.0.0.1", self.server.port)

    async def _attack(self, chance: random.Random) -> None:
        """Send batches until there were enough requests."""
        while self.findings.requests < self.count:
            self.findings.requests += BATCH
            if self.findings.requests % _REPORTED == 0:
                click.echo(f"{self.findings.requests:,} of {self.count:,} requests", err=True)
            data = draw_batch(chance)
            async with await self._connect() as stream, trio.open_nursery() as nursery:
                nursery.start_soon(self._send, stream, data)
                await self._read(stream)

    @staticmethod
    async def _send(stream: trio.SocketStream, data: bytes) -> None:
        try:
            await stream.send_all(data)
            await stream.send_eof()
        except trio.BrokenResourceError, trio.ClosedResourceError:
            pass  # it has had enough

    async def _read(self, stream: trio.SocketStream) -> None:
        """Count the answers by status, until the server ends the connection."""
        rest, first = b"", True
        try:
            while data := await stream.receive_some(1 << 16):
                if first and not data.startswith(b"HTTP/1.1 "):
                    self.findings.problems.append(f"an answer begins with {data[:20]!r}")
                first = False
                *lines, rest = (rest + data).split(b"\r\n")
                for line in lines:
                    if (start := line.find(b"HTTP/1.1 ")) >= 0:
                        self.findings.answers[line[start + 9 : start + 12].decode()] += 1
                await trio.sleep(_GATHER_SECONDS)
        except trio.BrokenResourceError:
            pass

    async def _get_stuck(self, data: bytes) -> None:
        """Begin, and do not go on; begin anew when the server has given up."""
        while True:
            async with await self._connect() as stream:
                try:
                    await stream.send_all(data)
                    while await stream.receive_some(1 << 16):
                        pass
                except trio.BrokenResourceError:
                    pass
            await trio.sleep(1)

    async def _be_honest(self, judged: trio.Event) -> None:
        """Read an object again and again over one connection; set ``judged`` after the first."""
        asked = request("GET", f"{MAPS}/a?resourceVersion=0")
        async with await self._connect() as stream:
            while answer := await self._ask(stream, asked):
                if not answer.startswith(b"HTTP/1.1 200 "):
                    self.findings.problems.append(f"an honest client was told {answer[:60]!r}")
                judged.set()
                await trio.sleep(PAUSE_SECONDS)
        self.findings.problems.append("an honest client lost its connection")
        judged.set()

    async def _ask(self, stream: trio.SocketStream, asked: bytes) -> bytes:
        """Return the answer to a request; nothing if the server has hung up."""
        began, answer = trio.current_time(), b""
        try:
            await stream.send_all(asked)
            while not answer.endswith(b"}\n"):
                data = await stream.receive_some(1 << 16)
                if not data:
                    return b""
                answer += data
        except trio.BrokenResourceError:
            return b""
        self.findings.latencies_ms.append(1e3 * (trio.current_time() - began))
        return answer


def attack(count: int, seed: int) -> Findings:
    """Start a server, attack it, and return what was found."""
    began = time.monotonic()
    with running("api") as server:
        config_map = {"metadata": {"name": "a"}, "data": {"x": "x" * 780}}
        assert server.ask("POST", MAPS, config_map)[0] == 201, "the server does not serve"
        with server.connect() as connection:  # honest clients may be first to be served
            connection.sendall(request("GET", f"{MAPS}/a?resourceVersion=0"))
            assert read_answer(connection)[0] == 200, "the server does not serve"
        config_map = Attack(server, count, seed)
        try:
            trio.run(config_map.run)
        except KeyboardInterrupt:  # what was found until then counts
            config_map.findings.seconds = time.monotonic() - began
        return config_map.findings


def report(findings: Findings) -> Report:
    """Return the findings in the form of the benchmarks."""
    cuts = statistics.quantiles(findings.latencies_ms, n=1000, method="inclusive")
    rows = [
        Row("malformed requests", findings.requests, "requests"),
        Row("time", findings.seconds, "s"),
        Row("rate", findings.requests / findings.seconds, "requests/s"),
        Row("processor time of the server", findings.cpu_s[0], "s"),
        Row("processor time of the clients", findings.cpu_s[1], "s"),
        Row("honest requests", len(findings.latencies_ms), "requests"),
        Row("honest request, median", cuts[499], "ms"),
        Row("honest request, 99th percentile", cuts[989], "ms"),
        Row("honest request, longest", max(findings.latencies_ms), "ms"),
        Row("descriptors before", findings.descriptors[0], "files"),
        Row("descriptors after", findings.descriptors[1], "files"),
        Row("memory before", findings.resident_mib[0], "MiB"),
        Row("memory after", findings.resident_mib[1], "MiB"),
    ]
    rows += [Row(f"answers {code}", n, "answers") for code, n in sorted(findings.answers.items())]
    rows.append(Row("problems", len(findings.problems), "problems"))
    return Report("hostile_http", machine(), rows)


@click.command(name="hostile_http", help=__doc__)
@click.option("--requests", default=1_000_000, show_default=True, help="How many to send at least.")
@click.option("--seed", default=0, show_default=True, help="From which they are drawn.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def main(*, requests: int, seed: int, as_json: bool) -> None:
    """Attack, report, and exit with 1 when something did not hold."""
    findings = attack(requests, seed)
    summary = report(findings)
    if as_json:
        click.echo(json.dumps(summary.as_json(), indent=2))
    else:
        Console().print(summary.as_table())
    for problem in findings.problems[:20]:
        click.echo(problem, err=True)
    if findings.problems:
        sys.exit(1)


if __name__ == "__main__":
    main()
