"""Clients that upgrade a connection and do not go on."""

from kactors.actors import System, World
from kactors.apiserver.http.channels import open_channels
from kactors.apiserver.http.port_forward import _Channel
from kactors.runtime import current_time, open_nursery, sleep
from kactors.runtime.sim import run
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import connect, listen

UPGRADE = (
    b"POST /exec HTTP/1.1\r\nhost: a\r\nconnection: Upgrade\r\nupgrade: SPDY/3.1\r\n"
    b"x-stream-protocol-version: v4.channel.k8s.io\r\ncontent-length: 0\r\n\r\n"
)


async def handle(exchange: Exchange) -> Response | None:
    """Wait for the streams of a command that reads."""
    try:
        async with open_nursery() as nursery:
            await open_channels(exchange, nursery, 3)
    except ExceptionGroup as group:
        (problem,) = group.exceptions
        assert "has not opened its streams" in str(problem)
    return None


def test_who_opens_no_streams_is_let_go() -> None:
    async def story(_: System) -> float:
        listener = await listen(80)
        async with open_nursery() as nursery:

            async def accept() -> None:
                stream = await listener.accept()
                await HttpConnection(stream, handle, HttpLimits(), lambda: 0).run()

            nursery.start_soon(accept)
            client = await connect("a", 80)
            await client.send_all(UPGRADE)
            assert (await client.receive_some()).startswith(b"HTTP/1.1 101 ")
            began = current_time()
            while await client.receive_some():
                pass
        return current_time() - began

    with World(seed=1) as world:
        world.add_host("a")
        assert 29 < world.call("a", story) < 31


def test_a_port_that_closes_with_unread_input_does_not_block_its_websocket():
    async def main():
        channel = _Channel(None, 0)
        async with open_nursery() as nursery:
            for _ in range(100):
                nursery.start_soon(channel.take, b"x")
            await sleep(1.0)
            channel.ignore()
        return current_time()

    assert run(main) == 1.0
