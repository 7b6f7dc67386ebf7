"""A client leaves no connection open, wherever it is cancelled."""

import pytest

from kactors.runtime import cancel_scope, fail_after, open_nursery
from kactors.transport.http.client import HttpClient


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
