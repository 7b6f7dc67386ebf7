"""Calls of our client to our server, in virtual time."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import pytest

from kactors.runtime import current_time, open_channel, open_nursery, sleep, sleep_forever
from kactors.runtime.sim import run
from kactors.transport.grpc import Call, GrpcClient, GrpcError, GrpcServer, StatusCode
from kactors.transport.grpc.call import framed
from kactors.transport.grpc.server import Method, ServerLimits, Streaming, Unary
from kactors.transport.http.messages import Response
from kactors.transport.http2.frames import (
    DATA,
    END_STREAM,
    PREFACE,
    RST_STREAM,
    Http2Limits,
    frame,
    header_frames,
    settings_frame,
)
from kactors.transport.http2.headers import encode_headers
from tests.transport.http2.streams import MemoryStream


async def echo_all(call: Call) -> None:
    """Send every message back."""
    while (message := await call.receive()) is not None:
        await call.send(message)


async def hang(_call: Call) -> None:
    """Never end."""
    await sleep_forever()


def refuse(call: Call, message: bytes) -> None:
    """Refuse with a text that needs escaping."""
    call.refuse(StatusCode.NOT_FOUND, f"no {message.decode()} here: 100 % sure")


def break_down(_call: Call, _message: bytes) -> None:
    """Raise what no method should."""
    raise ZeroDivisionError("a bug")


def stay_silent(_call: Call, _message: bytes) -> None:
    """Leave the client without an answer."""


async def send_from_tasks(call: Call) -> None:
    """Send from several tasks, some of it in pieces."""

    async def send(number: int) -> None:
        for _ in range(4):
            await call.send_pieces([b"%d" % number * 50_000] * 2)
            await call.send(b"%d" % number * 100_000)

    async with open_nursery() as nursery:
        for number in range(3):
            nursery.start_soon(send, number)


METHODS: dict[str, Method] = {
    "/t/Echo": Unary(lambda call, message: call.answer(message)),
    "/t/Refuse": Unary(refuse),
    "/t/Bug": Unary(break_down),
    "/t/Silence": Unary(stay_silent),
    "/t/EchoAll": Streaming(echo_all),
    "/t/Hang": Streaming(hang),
    "/t/Tasks": Streaming(send_from_tasks),
}


class Server:
    """Serves `METHODS` to one client."""

    def __init__(self, **limits: int | Http2Limits) -> None:
        self.bugs: list[Exception] = []
        self.server = GrpcServer(METHODS, limits=ServerLimits(**limits), on_bug=self.bugs.append)
        self.why: str | None = None

    async def serve(self, stream: MemoryStream) -> None:
        """Serve one connection."""
        self.why = await self.server.serve(stream)

    @asynccontextmanager
    async def client(self, piece: int = 1 << 30) -> AsyncIterator[GrpcClient]:
        """Connect; messages are cut into pieces of so many bytes."""
        here, there = MemoryStream.pair(piece)
        async with open_nursery() as nursery:
            nursery.start_soon(self.serve, there)
            async with GrpcClient.connected(here) as client:
                yield client


def with_client(
    work: Callable[[GrpcClient], Awaitable[None]],
    server: Server | None = None,
    piece: int = 1 << 30,
) -> Server:
    """Run a client's work, and return the server that it spoke to."""
    server = server or Server()

    async def main() -> None:
        async with server.client(piece) as client:
            await work(client)

    run(main)
    return server


@pytest.mark.parametrize("size", [0, 1, 16_384, 65_536, 3_000_000])
@pytest.mark.parametrize("piece", [1 << 30, 1_000])
def test_a_message_of_any_size_comes_back(size: int, piece: int) -> None:
    """However the bytes are cut on their way, and beyond every window."""

    async def work(client: GrpcClient) -> None:
        message = bytes(range(256)) * (size // 256 + 1)
        assert await client.call("/t/Echo", message[:size]) == message[:size]

    server = with_client(work, piece=piece)
    assert (server.bugs, server.why) == ([], "")


def test_a_refusal_carries_its_code_and_its_text() -> None:
    async def work(client: GrpcClient) -> None:
        with pytest.raises(GrpcError, match="no Käse here: 100 % sure") as caught:
            await client.call("/t/Refuse", "Käse".encode())
        assert caught.value.code is StatusCode.NOT_FOUND

    with_client(work)


def test_an_unknown_method_is_unimplemented() -> None:
    async def work(client: GrpcClient) -> None:
        with pytest.raises(GrpcError, match="unknown method Foo for service t") as caught:
            await client.call("/t/Foo", b"")
        assert caught.value.code is StatusCode.UNIMPLEMENTED

    with_client(work)


def test_a_bug_in_a_method_ends_its_call_alone_and_is_reported() -> None:
    """The connection goes on."""

    async def work(client: GrpcClient) -> None:
        with pytest.raises(GrpcError, match="ZeroDivisionError") as caught:
            await client.call("/t/Bug", b"")
        assert caught.value.code is StatusCode.INTERNAL
        assert await client.call("/t/Echo", b"still there") == b"still there"

    assert len(with_client(work).bugs) == 1


def test_a_message_that_is_too_long_is_refused() -> None:
    async def work(client: GrpcClient) -> None:
        with pytest.raises(GrpcError, match=r"larger than max \(1001 vs. 1000\)") as caught:
            await client.call("/t/Echo", bytes(1001))
        assert caught.value.code is StatusCode.RESOURCE_EXHAUSTED

    with_client(work, Server(message_bytes=1000))


@pytest.mark.parametrize("path", ["/t/Silence", "/t/Hang"])
def test_a_call_ends_at_its_deadline_at_both_ends(path: str) -> None:
    """The server keeps the time, too, for clients that are gone or slow."""

    async def work(client: GrpcClient) -> None:
        began = current_time()
        with pytest.raises(GrpcError) as caught:
            await client.call(path, b"", timeout=2.0)
        assert caught.value.code is StatusCode.DEADLINE_EXCEEDED
        assert current_time() - began == pytest.approx(2.0, abs=0.3)
        async with client.open(path, timeout=2.0) as call:  # only the server keeps the time
            await call.send(b"")
            call.end()
            with pytest.raises(GrpcError) as caught:
                await call.receive()
            assert caught.value.code is StatusCode.DEADLINE_EXCEEDED

    with_client(work)


def test_messages_stream_in_both_directions_through_small_windows() -> None:
    async def work(client: GrpcClient) -> None:
        async with client.open("/t/EchoAll") as call:
            for number in range(300):
                await call.send(b"%d" % number * 1000)
                assert await call.receive() == b"%d" % number * 1000
            call.end()
            assert await call.receive() is None

    with_client(work, piece=777)


def test_several_tasks_send_in_one_call() -> None:
    """All of them go on when there is room, and their messages stay whole."""

    async def work(client: GrpcClient) -> None:
        async with client.open("/t/Tasks") as call:
            call.end()
            found = sorted([message async for message in call])
            assert found == sorted(8 * [b"%d" % number * 100_000 for number in range(3)])

    with_client(work, piece=7_777)


def test_a_call_that_is_left_ends_at_the_server_and_the_next_is_served() -> None:
    async def work(client: GrpcClient) -> None:
        for _ in range(20):
            async with client.open("/t/Hang") as call:
                await call.send(b"x")
        await sleep(1.0)
        assert await client.call("/t/Echo", b"x") == b"x"

    assert with_client(work).why == ""


def test_a_client_that_reads_nothing_is_refused_further_answers() -> None:
    """The buffer for its answers is bounded; refusals need no window."""
    answers = bytearray()

    async def main() -> None:
        here, there = MemoryStream.pair()
        server = Server(unread_bytes=100_000)
        async with open_nursery() as nursery:
            nursery.start_soon(server.serve, there)
            await here.send_all(PREFACE + settings_frame({}))
            for number in range(1, 11, 2):
                await here.send_all(
                    header_frames(number, HEADERS, end_stream=False)
                    + b"".join([frame(DATA, 0, number, part) for part in PARTS])
                    + frame(DATA, END_STREAM, number)
                )
            await sleep(1.0)
            answers.extend(here.take())
            await here.aclose()

    run(main)
    assert answers.count(encode_headers([("grpc-status", "8")])) == 2
    assert len(answers) < 70_000


HEADERS = encode_headers(
    [(":method", "POST"), (":path", "/t/Echo"), ("content-type", "application/grpc")]
)
PARTS = [framed(bytes(60_000))[at : at + 16_000] for at in range(0, 60_005, 16_000)]


def headers_frame(name: str, value: str, *, end: bool = False) -> bytes:
    """Return a frame of the first stream with one header."""
    return header_frames(1, encode_headers([(name, value)]), end_stream=end)


HELLO = settings_frame({})
ACCEPTED = HELLO + headers_frame(":status", "200")
SUCCESS = headers_frame("grpc-status", "0", end=True)


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (HELLO, StatusCode.UNAVAILABLE),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", StatusCode.UNAVAILABLE),
        (HELLO + frame(RST_STREAM, 0, 1, b"\0\0\0\2"), StatusCode.INTERNAL),
        (ACCEPTED + frame(DATA, 0, 1, framed(b"ab")[:-1]) + SUCCESS, StatusCode.INTERNAL),
    ],
    ids=["lost", "no HTTP/2", "reset", "half a message"],
)
def test_a_call_that_the_server_breaks_off_has_the_specified_code(data: bytes, code: int) -> None:
    async def main() -> None:
        here, there = MemoryStream.pair()
        async with GrpcClient.connected(here) as client, client.open("/t/Echo") as call:
            await sleep(1.0)
            await there.send_all(data)
            await there.aclose()
            await call.receive()

    with pytest.raises(GrpcError) as caught:
        run(main)
    assert caught.value.code == code


def test_a_call_that_gets_an_http_error_frees_its_stream() -> None:
    async def main() -> None:
        here, there = MemoryStream.pair()
        async with GrpcClient.connected(here) as client, client.open("/t/Echo") as call:
            await there.send_all(HELLO + headers_frame(":status", "500"))
            with pytest.raises(GrpcError, match="HTTP 500"):
                await call.receive()
            assert not call.stream.is_open

    run(main)


def test_a_client_may_cancel_any_number_of_answered_calls() -> None:
    """That is how watches and the renewals of leases end."""

    async def work(client: GrpcClient) -> None:
        for _ in range(20):
            async with client.open("/t/EchoAll") as call:
                await call.send(b"x")
                assert await call.receive() == b"x"

    assert with_client(work, Server(http2=Http2Limits(resets=2))).why == ""


def test_answered_messages_do_not_raise_the_limit_of_held_bytes() -> None:
    async def work(client: GrpcClient) -> None:
        for _ in range(5):
            async with client.open("/t/Echo") as call:
                data = framed(bytes(900))
                call.stream.send_data(data[:-1])
                client._connection.write(frame(DATA, END_STREAM, call.stream.id, data[-1:]))
                await call.receive()
        with pytest.raises(GrpcError, match="too much is sent"):
            await client.call("/t/Echo", bytes(2000))

    with_client(work, Server(held_bytes=1000))


@pytest.mark.parametrize("data", [framed(bytes(11)), framed(b"ab")[:-1]])
def test_an_invalid_message_ends_the_call_and_its_method(data: bytes) -> None:
    ended = []

    async def serve(call: Call) -> None:
        try:
            await echo_all(call)
        finally:
            ended.append(call)

    async def work(client: GrpcClient) -> None:
        async with client.open("/t/Serve") as call:
            call.stream.send_data(data)
            call.end()
            with pytest.raises(GrpcError, match="message"):
                await call.receive()
        await sleep(1.0)
        assert len(ended) == 1

    server = Server(message_bytes=10)
    server.server.methods = {"/t/Serve": Streaming(serve)}
    with_client(work, server)


def test_a_timeout_may_be_infinite() -> None:
    async def work(client: GrpcClient) -> None:
        assert await client.call("/t/Echo", b"x", timeout=float("inf")) == b"x"

    with_client(work)


def narrow_pair() -> tuple[MemoryStream, MemoryStream]:
    """Return the ends of a connection whose senders wait for the readers."""
    there, here = open_channel[bytes](1), open_channel[bytes](1)
    return MemoryStream(there[0], here[1], 1000), MemoryStream(here[0], there[1], 1000)


def test_large_calls_at_once_do_not_stop_both_ends_from_reading(monkeypatch) -> None:
    monkeypatch.setattr("kactors.transport.http2.carrier._UNSENT_BYTES_MAX", 1000)
    answers = []

    async def ask(client: GrpcClient) -> None:
        for _ in range(3):
            answer = await client.call("/t/Echo", bytes(20_000), timeout=5.0)
            answers.append(answer)

    async def main() -> None:
        here, there = narrow_pair()
        async with open_nursery() as nursery:
            nursery.start_soon(Server().serve, there)
            async with GrpcClient.connected(here) as client, open_nursery() as calls:
                for _ in range(8):
                    calls.start_soon(ask, client)

    run(main)
    assert answers == 24 * [bytes(20_000)]


def test_a_connection_ends_when_its_client_leaves_much_unread(monkeypatch) -> None:
    monkeypatch.setattr("kactors.transport.http2.carrier._UNSENT_BYTES_MAX", 1000)
    server = Server()

    async def main() -> None:
        here, there = narrow_pair()
        async with open_nursery() as nursery:
            nursery.start_soon(server.serve, there)
            await here.send_all(PREFACE + HELLO)
            await here.send_all(header_frames(1, HEADERS, end_stream=False))
            await here.send_all(frame(DATA, END_STREAM, 1, framed(bytes(9000))))
            await sleep(1.0)
            await here.aclose()

    run(main)
    assert server.why == ""


@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_a_page_has_a_body_unless_only_its_head_is_asked_for(method: str) -> None:
    async def page(_method: str, _path: str) -> Response:
        return Response(200, b"healthy")

    async def main() -> bytes:
        here, there = MemoryStream.pair()
        async with open_nursery() as nursery:
            nursery.start_soon(GrpcServer({}, on_bug=print, pages=page).serve, there)
            await here.send_all(PREFACE + HELLO + headers_frame(":method", method, end=True))
            await sleep(1.0)
            await here.send_eof()
        return here.take()

    assert (b"healthy" in run(main)) == (method == "GET")
