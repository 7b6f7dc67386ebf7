"""The attack on the HTTP front, in short; and that it would notice."""

import os

import pytest
import trio  # noqa: TID251 - real sockets

from benchmarks.hostile_http import Attack, Findings, attack, report
from benchmarks.http_api import Server

pytestmark = pytest.mark.live


@pytest.mark.slow
def test_honest_clients_are_served_throughout() -> None:
    """Beside malformed requests and connections that do not go on."""
    findings = attack(400, seed=1)
    assert findings.problems == []
    assert findings.requests >= 400
    assert findings.answers["400"] > 0
    assert findings.latencies_ms
    assert report(findings).as_json()["benchmark"] == "hostile_http"


def test_a_server_that_drops_clients_is_found_out() -> None:
    async def rude(stream: trio.SocketStream) -> None:
        await stream.receive_some(1 << 16)
        await stream.send_all(b"go away")

    async def main() -> Findings:
        (listener,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
        port = listener.socket.getsockname()[1]
        async with trio.open_nursery() as nursery:
            nursery.start_soon(trio.serve_listeners, rude, [listener])
            findings = await Attack(Server(port, os.getpid()), 100, 1).run()
            nursery.cancel_scope.cancel()
        return findings

    problems = set(trio.run(main).problems)
    assert "an honest client lost its connection" in problems
    assert "an answer begins with b'go away'" in problems
