"""Hostile requests to a server on loopback harm no other client."""

import random  # noqa: TID251 - seeded here; the server is a live one
from collections.abc import Awaitable, Callable

import pytest
import trio  # noqa: TID251 - real sockets

from kactors.runtime import current_host, live, open_nursery
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.http.websocket import accept_websocket
from kactors.transport.streams import network_of

pytestmark = [pytest.mark.slow, pytest.mark.live]

LIMITS = HttpLimits(
    head_bytes=4000, body_bytes=50_000, idle_seconds=2, head_seconds=1, body_seconds=1
)
GOOD = b"GET /api/v1/pods?limit=5 HTTP/1.1\r\nhost: a\r\naccept: */*\r\ncontent-length: 0\r\n\r\n"
UPGRADE = (
    b"GET /exec HTTP/1.1\r\nhost: a\r\nconnection: Upgrade\r\nupgrade: websocket\r\n"
    b"sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\nsec-websocket-version: 13\r\n\r\n"
)


async def answer(exchange: Exchange) -> Response | None:
    """Answer, or speak over a WebSocket as long as the client does."""
    if exchange.request.upgrade:
        socket = await accept_websocket(exchange, "")
        while (message := await socket.receive()) is not None:
            await socket.send(message)
        return None
    return Response(413 if exchange.request.too_large else 200, b"ok")


def serve(story: Callable[[int], Awaitable[None]]) -> None:
    """Run ``story(port)`` beside a server; fail if that does not end."""

    async def main() -> None:
        host = current_host()
        listener = await network_of(host).listen(0)

        async def accept() -> None:
            while True:
                stream = await listener.accept()
                connection = HttpConnection(stream, answer, LIMITS, host.clock.wall_ns)
                nursery.start_soon(connection.run)

        async with open_nursery() as nursery:
            nursery.start_soon(accept)
            with trio.fail_after(200):
                await story(listener.port)
            nursery.cancel_scope.cancel()
        await listener.aclose()

    live.run(main)


async def exchange(port: int, data: bytes) -> bytes:
    """Send bytes to our own server, and return the beginning of what it says."""
    stream = await trio.open_tcp_stream("127.0.0.1", port)
    async with stream:
        try:
            await stream.send_all(data)
            await stream.send_eof()
            return bytes(await stream.receive_some(65_536))
        except trio.BrokenResourceError, OSError:
            return b""


async def honest(port: int) -> None:
    """See to it that whoever asks properly is answered."""
    assert (await exchange(port, GOOD)).startswith(b"HTTP/1.1 200 OK")


def spoilt(chance: random.Random) -> bytes:
    """Return a request with some bytes changed, cut, repeated or added."""
    data = bytearray(GOOD if chance.random() < 0.8 else UPGRADE)
    for _ in range(chance.randint(1, 6)):
        place = chance.randrange(len(data))
        match chance.randrange(4):
            case 0:
                data[place] = chance.randrange(256)
            case 1:
                del data[place : place + chance.randint(1, 9)]
            case 2:
                data[place:place] = data[: chance.randint(1, 30)]
            case 3:
                data[place:place] = chance.randbytes(chance.randint(1, 20))
        data = data or bytearray(b"\n")
    return bytes(data)


def test_spoilt_requests_harm_only_their_senders() -> None:
    """A thousand of them, from one seed."""

    async def story(port: int) -> None:
        chance = random.Random(1)
        for number in range(1000):
            said = await exchange(port, spoilt(chance))
            assert said == b"" or said.startswith(b"HTTP/1.1 ")
            if number % 100 == 0:
                await honest(port)

    serve(story)


def test_who_does_not_finish_is_let_go() -> None:
    """Slow heads, bodies that never end, upgrades without a frame: others are served meanwhile."""

    async def story(port: int) -> None:
        lost = 0

        async def hang(data: bytes) -> None:
            nonlocal lost
            stream = await trio.open_tcp_stream("127.0.0.1", port)
            async with stream:
                await stream.send_all(data)
                while await stream.receive_some(65_536):
                    pass
                lost += 1

        endless = b"POST / HTTP/1.1\r\ncontent-length: 40000\r\n\r\nabc"
        async with trio.open_nursery() as nursery:
            for _ in range(50):
                nursery.start_soon(hang, GOOD[:-2])
                nursery.start_soon(hang, endless)
            for _ in range(5):
                await honest(port)
            upgraded = await trio.open_tcp_stream("127.0.0.1", port)
            await upgraded.send_all(UPGRADE)
            assert b"101" in await upgraded.receive_some(65_536)
            await honest(port)
            await upgraded.aclose()
        assert lost == 100

    serve(story)


def test_bodies_that_are_too_large_are_refused() -> None:
    async def story(port: int) -> None:
        body = b"x" * 200_000
        known = b"POST / HTTP/1.1\r\ncontent-length: 200000\r\n\r\n" + body
        chunked = b"POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n30d40\r\n" + body
        for data in (known, chunked):
            assert (await exchange(port, data)).startswith(b"HTTP/1.1 413 ")
        await honest(port)

    serve(story)
