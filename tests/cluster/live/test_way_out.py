"""The proxy through which nodes pull images passes requests on as they were sent."""

import pytest
import trio  # noqa: TID251 - the proxy uses real sockets

from kactors.cluster.live.machines.namespaces import WayOut

pytestmark = pytest.mark.live

HEADERS = "Host: registry\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n"


async def _answer_to(request: str, *, allowed: bool) -> bytes:
    """Send a request through the proxy to a server that echoes all that it receives."""

    async def echo(stream: trio.SocketStream) -> None:
        await stream.send_all(b"".join([data async for data in stream]))

    [listener] = await trio.open_tcp_listeners(0, host="127.0.0.1")
    address = f"127.0.0.1:{listener.socket.getsockname()[1]}"
    client, proxied = map(trio.SocketStream, trio.socket.socketpair())
    async with client, listener, trio.open_nursery() as nursery:
        await nursery.start(trio.serve_listeners, echo, [listener])
        await client.send_all(request.format(address).encode())
        await client.send_eof()
        async with proxied:
            await WayOut(0, lambda _: allowed)._forward(proxied)
        nursery.cancel_scope.cancel()
        with trio.CancelScope(shield=True):
            answer = b"".join([data async for data in client])
    return answer


@pytest.mark.parametrize(
    ("sent", "allowed", "answer"),
    [
        ("POST http://{}/a?b HTTP/1.1\r\n" + HEADERS, True, "POST /a?b HTTP/1.1\r\n" + HEADERS),
        (
            "CONNECT {} HTTP/1.1\r\nHost: registry\r\n\r\nhello",
            True,
            "HTTP/1.1 200 OK\r\n\r\nhello",
        ),
        (
            "CONNECT {} HTTP/1.0\r\n\r\n",
            False,
            "HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n",
        ),
        ("", True, ""),
    ],
    ids=["request", "tunnel", "forbidden", "nothing"],
)
def test_a_request_is_forwarded_if_its_address_is_allowed(sent, allowed, answer):
    assert trio.run(lambda: _answer_to(sent, allowed=allowed)) == answer.encode()
