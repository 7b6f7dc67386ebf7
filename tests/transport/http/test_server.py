"""Servers and clients of HTTP, in both worlds."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest

from kactors.runtime import Event, fail_after, sleep
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpLimits, Send
from kactors.transport.streams import ConnectionReset
from tests.transport.http.serving import Served, served
from tests.transport.streams.conftest import Two

Run = Callable[[Any], Any]


async def echo(exchange: Exchange) -> Response:
    """Answer with what was asked."""
    request = exchange.request
    text = f"{request.method} {request.target} {len(request.body)}"
    return Response(413 if request.too_large else 200, text.encode(), "text/plain")


def test_requests_are_answered_in_order_on_one_connection(run: Run) -> None:
    async def main(two: Two) -> None:
        async with served(two, echo) as server:
            answer = await server.say(
                b"GET /a HTTP/1.1\r\n\r\nPOST /b HTTP/1.1\r\ncontent-length: 2\r\n\r\nxy"
                b"GET /c HTTP/1.1\r\nconnection: close\r\n\r\n"
            )
            bodies = [part.partition(b"\r\n\r\n")[2] for part in answer.split(b"HTTP/1.1 ")[1:]]
            assert bodies == [b"GET /a 0", b"POST /b 2", b"GET /c 0"]

    run(main)


def test_an_offer_of_http_2_is_ignored_and_the_body_is_read(run: Run) -> None:
    """Java's client makes the offer with every request in the clear."""
    offer = b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAEA\r\n"

    async def main(two: Two) -> None:
        async with served(two, echo) as server:
            answer = await server.say(
                b"POST /a HTTP/1.1\r\n%bcontent-length: 2\r\n\r\nxy"
                b"PUT /b HTTP/1.1\r\n%btransfer-encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"
                b"GET /c HTTP/1.1\r\n%bconnection: close\r\n\r\n" % (offer, offer, offer)
            )
            bodies = [part.partition(b"\r\n\r\n")[2] for part in answer.split(b"HTTP/1.1 ")[1:]]
            assert bodies == [b"POST /a 2", b"PUT /b 1", b"GET /c 0"]

    run(main)


def test_a_client_keeps_its_connection(run: Run) -> None:
    async def main(two: Two) -> None:
        peers = []

        async def who(exchange: Exchange) -> Response:
            peers.append(exchange.stream.peer)
            closing = ((b"connection", b"close"),) if exchange.request.target == "/last" else ()
            exchange.request.keep_alive = not closing
            return Response(200, b"x" * 100)

        async with served(two, who) as server:
            for target in ("/", "/", "/last", "/"):
                found = await server.client.request("GET", target)
                assert (found.status, len(found.body)) == (200, 100)
        assert peers[0] == peers[1] == peers[2] != peers[3]

    run(main)


def test_a_body_may_come_bit_by_bit(run: Run) -> None:
    async def main(two: Two) -> None:
        async def count(exchange: Exchange) -> Response | None:
            async def produce(send: Send) -> None:
                for number in range(3):
                    await send(b"%d," % number)

            await exchange.respond(200, (), produce)
            return None

        async with served(two, count) as server:
            assert (await server.client.request("GET", "/")).body == b"0,1,2,"
            assert (await server.client.request("GET", "/")).body == b"0,1,2,"
        async with served(two, echo) as server:
            stream = await server.connect()
            await stream.send_all(b"POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc")
            await stream.send_all(b"\r\n2\r\nde\r\n0\r\n\r\n")
            assert (await stream.receive_some()).endswith(b"POST / 5")
            await stream.aclose()

    run(main)


def test_a_body_that_nobody_reads_is_not_made_any_more(run: Run) -> None:
    """The handler ends when the client has gone."""

    async def main(two: Two) -> None:
        ended = Event()

        async def endless(exchange: Exchange) -> None:
            async def produce(send: Send) -> None:
                try:
                    await send(b"a")
                    await sleep(1000)
                finally:
                    ended.set()

            await exchange.respond(200, (), produce)

        async with served(two, endless) as server:
            async with server.client.open("GET", "/") as answer:
                assert await answer.read() == b"a"
            await ended.wait()

    run(main)


@pytest.mark.slow
def test_what_is_no_http_is_refused(run: Run) -> None:
    """With a word, and the connection ends; others are served on."""

    async def main(two: Two) -> None:
        async with served(two, echo) as server:
            for data, status in (
                (b"hello\r\n\r\n", b"400"),
                (b"GET / HTTP/9.9\r\n\r\n", b"400"),
                (b"GET / HTTP/1.1\r\nno colon\r\n\r\n", b"400"),
                (b"POST / HTTP/1.1\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab", b"400"),
                (b"POST / HTTP/1.1\r\ncontent-length: -1\r\n\r\n", b"400"),
                (b"GET / HTTP/1.1\r\na: " + b"b" * 3000, b"431"),
                (b"GET /" + b"b" * 3000, b"431"),
                (b"POST / HTTP/1.1\r\ncontent-length: 20000\r\n\r\n" + b"b" * 20_000, b"413"),
            ):
                answer = await server.say(data)
                assert answer.split(b" ")[1] == status, data[:60]
            assert (await server.client.request("GET", "/")).status == 200

    run(main)


@pytest.mark.slow
def test_who_takes_too_long_is_cut_off(run: Run) -> None:
    """In the middle of a head, of a body, and before anything was said."""

    async def main(two: Two) -> None:
        async with served(two, echo) as server:
            for data in (b"", b"GET / HT", b"POST / HTTP/1.1\r\ncontent-length: 9\r\n\r\nab"):
                assert await server.say(data) == b""

    run(main)


def test_a_client_may_wait_for_a_word_before_its_body(run: Run) -> None:
    async def main(two: Two) -> None:
        async with served(two, echo) as server:
            stream = await server.connect()
            await stream.send_all(
                b"POST / HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n"
            )
            assert await stream.receive_some() == b"HTTP/1.1 100 Continue\r\n\r\n"
            await stream.send_all(b"ab")
            assert (await stream.receive_some()).endswith(b"POST / 2")
            await stream.aclose()

    run(main)


def test_a_text_of_a_user_adds_no_header(run: Run) -> None:
    """Line ends in values become spaces."""

    async def main(two: Two) -> None:
        async def answer(_: Exchange) -> Response:
            return Response(200, headers=((b"warning", b"a\r\nset-cookie: b"),))

        async with served(two, answer) as server:
            found = await server.client.request("GET", "/")
            assert dict(found.headers)[b"warning"] == b"a  set-cookie: b"
            assert b"set-cookie" not in dict(found.headers)

    run(main)


def test_a_server_answers_head_without_a_body(run: Run) -> None:
    async def main(two: Two) -> None:
        async with served(two, echo) as server:
            assert isinstance(server, Served)
            assert (await server.client.request("HEAD", "/")).body == b""
            assert (await server.client.request("GET", "/")).body == b"GET / 0"

    run(main)


async def in_parts(exchange: Exchange) -> None:
    """Send a body in parts; at ``/bug``, fail before its end."""

    async def produce(send: Send) -> None:
        for part in (b"a", b"", b"b"):
            await send(part)
        if exchange.request.target == "/bug":
            raise ZeroDivisionError
        if exchange.request.target == "/reset":
            raise ConnectionReset("the client has gone")

    with suppress(ZeroDivisionError):  # as the API server does, after it has logged the error
        await exchange.respond(200, (), produce)


@pytest.mark.parametrize(
    ("head", "body"),
    [
        (b"GET / HTTP/1.1\r\nconnection: close", b"1\r\na\r\n1\r\nb\r\n0\r\n\r\n"),
        (b"HEAD / HTTP/1.1\r\nconnection: close", b""),
        (b"GET / HTTP/1.0", b"ab"),
        (b"GET /bug HTTP/1.1", b"1\r\na\r\n1\r\nb\r\n"),
        (b"GET /reset HTTP/1.1", b"1\r\na\r\n1\r\nb\r\n"),
    ],
)
def test_a_last_or_failed_body_in_parts_ends_the_connection(
    run: Run, head: bytes, body: bytes
) -> None:
    async def main(two: Two) -> bytes:
        async with served(two, in_parts, HttpLimits()) as server:
            with fail_after(30):
                return await server.say(head + b"\r\n\r\n")

    assert run(main).partition(b"\r\n\r\n")[2] == body


def test_a_pipelined_request_may_continue_after_the_answer_before_it(run: Run) -> None:
    async def main(two: Two) -> bytes:
        async with served(two, echo, HttpLimits(body_seconds=0.05)) as server:
            return await server.say(
                b"GET / HTTP/1.1\r\n\r\n"
                b"POST / HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n"
            )

    assert run(main).endswith(b"GET / 0HTTP/1.1 100 Continue\r\n\r\n")
