"""The HTTP client: its connections, and the responses that it accepts."""

import pytest

from kactors.runtime import cancel_scope, current_host, fail_after, open_nursery
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import MalformedMessage, Response
from kactors.transport.streams import StreamBroken
from tests.transport.http.serving import served


@pytest.mark.parametrize("cancelled", ["request", "aclose"])
def test_kept_alive_connections_are_closed_after_a_cancellation(run, cancelled):
    async def main(two):
        listener = await two.server.listen(0)
        client = HttpClient(two.client, two.address, listener.port)
        async with open_nursery() as nursery:
            for _ in range(2):
                nursery.start_soon(client.request, "GET", "/")
            streams = [await listener.accept() for _ in range(2)]
            for stream in streams:
                request = b""
                while not request.endswith(b"\r\n\r\n"):
                    request += await stream.receive_some()
                await stream.send_all(b"HTTP/1.1 204 No Content\r\n\r\n")

        with cancel_scope() as scope:
            scope.cancel()
            await (client.request("GET", "/") if cancelled == "request" else client.aclose())
        if cancelled == "request":
            await client.aclose()

        with fail_after(30):
            assert [await stream.receive_some() for stream in streams] == [b"", b""]

    run(main)


async def upgraded_with(two, data):
    """Return what follows the upgrade at a server that sends these bytes, and then closes."""
    listener = await two.server.listen(0)

    async def serve():
        stream = await listener.accept()
        await stream.receive_some()
        await stream.send_all(data)
        await stream.aclose()

    current_host().spawn(serve)
    try:
        stream = await HttpClient(two.client, two.address, listener.port).upgrade("/", "SPDY", ())
    finally:
        await listener.aclose()
    rest = b""
    while more := await stream.receive_some():
        rest += more
    await stream.aclose()
    return rest


def test_an_upgrade_keeps_the_bytes_that_arrive_with_its_response(run):
    async def main(two):
        head = b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY\r\n\r\n"
        assert await upgraded_with(two, head + b"\x80frame") == b"\x80frame"

    run(main)


def test_a_refused_upgrade_names_the_status_and_the_reason(run):
    async def main(two):
        with pytest.raises(MalformedMessage, match="status 403: gone"):
            await upgraded_with(two, b"HTTP/1.1 403 Forbidden\r\nContent-Length: 4\r\n\r\ngone")

    run(main)


async def answered_with(two, data, method="GET"):
    """Return the response of a server that sends these bytes, and then closes."""
    listener = await two.server.listen(0)

    async def serve():
        stream = await listener.accept()
        await stream.receive_some()
        await stream.send_all(data)
        await stream.aclose()

    client = HttpClient(two.client, two.address, listener.port)
    current_host().spawn(serve)
    try:
        return await client.request(method, "/")
    finally:
        await client.aclose()
        await listener.aclose()


OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"transfer-encoding: chunked\r\n\r\n2\r\nok\r\n"


@pytest.mark.parametrize("data", [OK + b"content-length: 3\r\n\r\nok", CHUNKED])
def test_a_body_that_is_cut_short_is_an_error(run, data):
    async def main(two):
        with pytest.raises(StreamBroken, match="in the middle of its answer"):
            await answered_with(two, data)

    run(main)


@pytest.mark.parametrize(
    ("method", "data", "body"),
    [
        ("GET", OK + b"\r\nok", b"ok"),
        ("GET", b"HTTP/1.1 200 OK\n\nok", b"ok"),
        ("GET", b"HTTP/1.1 200 OK\nContent-Length: 2\n\nok\n", b"ok"),
        ("GET", b"HTTP/1.1 103 Early Hints\r\nlink: a\r\n\r\n" + OK + b"\r\nok", b"ok"),
        ("GET", CHUNKED + b"0\r\nlink: a\r\n\r\n", b"ok"),
        ("GET", OK + b"content-length: 2\r\n\r\nokay", b"ok"),
        ("GET", OK + b"content-length: 2\r\n\r\nokHTTP/1.1 500 No\r\nlink: a\r\n\r\nno", b"ok"),
        ("GET", CHUNKED.replace(OK, OK + b"content-length: 9\r\n") + b"0\r\n\r\n", b"ok"),
        ("HEAD", OK + b"content-length: 2\r\n\r\nok", b""),
    ],
)
def test_only_the_first_final_response_counts_whatever_its_line_ends(run, method, data, body):
    response = run(lambda two: answered_with(two, data, method))

    assert (response.status, response.body) == (200, body)
    assert b"link" not in dict(response.headers)


def test_a_line_break_in_a_value_adds_no_header(run):
    async def repeat(exchange):
        return Response(200, exchange.request.header(b"user").encode())

    async def main(two):
        async with served(two, repeat) as server:
            return await server.client.request("GET", "/", headers=[(b"user", b"a\r\ngroup: b")])

    assert run(main).body == b"a  group: b"
