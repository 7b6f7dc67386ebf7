"""TLS on streams of bytes, in both worlds, with real certificates."""

import ssl
from collections.abc import Callable
from contextlib import aclosing
from typing import Any

import pytest
import trustme

from kactors.runtime import (
    Event,
    cancel_scope,
    checkpoint,
    current_host,
    fail_after,
    move_on_after,
    open_nursery,
    sleep,
)
from kactors.transport.streams import ByteStream, ConnectionReset, StreamClosed, TlsHandshakeFailed
from kactors.transport.streams.live import LiveStream
from tests.transport.streams.conftest import Two
from tests.transport.streams.test_contract import read_all

Run = Callable[[Any], Any]
CA = trustme.CA()
SERVER = CA.issue_cert("server", "127.0.0.1")
REQUIRED = ssl.CERT_REQUIRED
CLIENT = CA.issue_cert("somebody")


def server_context(verify: ssl.VerifyMode = ssl.CERT_NONE) -> ssl.SSLContext:
    """Return what a server that trusts `CA` listens with."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    SERVER.configure_cert(context)
    CA.configure_trust(context)
    context.verify_mode = verify
    context.set_alpn_protocols(["h2", "http/1.1"])
    return context


def client_context(certificate: trustme.LeafCert | None = None) -> ssl.SSLContext:
    """Return what a client that trusts `CA` connects with."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    CA.configure_trust(context)
    if certificate is not None:
        certificate.configure_cert(context)
    context.set_alpn_protocols(["http/1.1", "h2"])
    return context


async def talk(
    two: Two, server: ssl.SSLContext, client: ssl.SSLContext, **options: Any
) -> tuple[ByteStream, ByteStream]:
    """Return both sides of a connection under TLS once each has heard from the other."""
    listener = await two.server.listen(0, tls=server)
    both: list[ByteStream] = []

    async def serve() -> None:
        theirs = await listener.accept()
        both.append(theirs)
        assert await theirs.receive_some() == b"ping"
        await theirs.send_all(b"pong")

    async with open_nursery() as nursery:
        nursery.start_soon(serve)
        ours = await two.client.connect(two.address, listener.port, tls=client, **options)
        await ours.send_all(b"ping")
        assert await ours.receive_some() == b"pong"
    await listener.aclose()
    return ours, both[0]


def test_bytes_travel_under_tls_in_both_directions(run: Run) -> None:
    """ALPN takes the server's first choice; nobody needs a client's certificate."""

    async def main(two: Two) -> None:
        ours, theirs = await talk(two, server_context(), client_context())
        assert ours.alpn == theirs.alpn == "h2"
        assert theirs.certificate is None
        data = bytes(1_000_000)

        async def send() -> None:
            await ours.send_all(data)
            await ours.aclose()

        got = 0
        async with open_nursery() as nursery:
            nursery.start_soon(send)
            while part := await theirs.receive_some():
                got += len(part)
        assert got == len(data)
        await theirs.aclose()

    run(main)


@pytest.mark.parametrize("verify", [ssl.CERT_OPTIONAL, ssl.CERT_REQUIRED])
def test_a_client_shows_its_certificate(run: Run, verify: ssl.VerifyMode) -> None:
    """The server gets it in the form that libraries load."""

    async def main(two: Two) -> None:
        ours, theirs = await talk(two, server_context(verify), client_context(CLIENT))
        pem = CLIENT.cert_chain_pems[0].bytes().decode()
        assert theirs.certificate == ssl.PEM_cert_to_DER_cert(pem)
        await ours.aclose()
        await theirs.aclose()

    run(main)


def test_a_client_does_not_accept_a_server_of_another_name(run: Run) -> None:
    async def main(two: Two) -> None:
        listener = await two.server.listen(0, tls=server_context())

        async def serve() -> None:
            theirs = await listener.accept()
            with pytest.raises(TlsHandshakeFailed, match="certificate"):
                await theirs.receive_some()
            await theirs.aclose()

        async with open_nursery() as nursery:
            nursery.start_soon(serve)
            with pytest.raises(TlsHandshakeFailed, match="certificate is not accepted"):
                await two.client.connect(
                    two.address, listener.port, tls=client_context(), server_name="another"
                )
        await listener.aclose()

    run(main)


def test_a_server_turns_a_client_without_certificate_away(run: Run) -> None:
    """Under TLS 1.3 the client learns of it with its first use of the connection."""

    async def main(two: Two) -> None:
        async with aclosing(await two.server.listen(0, tls=server_context(REQUIRED))) as listener:

            async def serve() -> None:
                async with aclosing(await listener.accept()) as theirs:
                    with pytest.raises(TlsHandshakeFailed, match="did not return a certificate"):
                        await theirs.receive_some()

            async with open_nursery() as nursery:
                nursery.start_soon(serve)
                connecting = two.client.connect(two.address, listener.port, tls=client_context())
                async with aclosing(await connecting) as ours:
                    with pytest.raises(TlsHandshakeFailed, match="certificate required"):
                        await ours.receive_some()

    run(main)


def test_a_server_reports_a_client_that_speaks_no_tls(run: Run) -> None:
    """The first bytes of the client make no difference."""

    async def main(two: Two) -> None:
        listener = await two.server.listen(0, tls=server_context())
        ours = await two.client.connect(two.address, listener.port)
        await ours.send_all(b"GET / HTTP/1.1\r\n\r\n")
        theirs = await listener.accept()
        with pytest.raises(TlsHandshakeFailed, match="http request"):
            await theirs.receive_some()
        await theirs.aclose()
        await ours.aclose()
        await listener.aclose()

    run(main)


def test_one_half_ends_under_tls_and_the_other_goes_on(run: Run) -> None:
    async def main(two: Two) -> None:
        ours, theirs = await talk(two, server_context(), client_context())
        await ours.send_eof()
        assert await theirs.receive_some() == b""
        await theirs.send_all(b"still here")
        assert await ours.receive_some() == b"still here"
        await ours.aclose()
        await theirs.aclose()

    run(main)


def test_an_invalid_server_name_leaves_no_connection_open(run):
    async def main(two):
        listener = await two.server.listen(0)
        with pytest.raises(ValueError, match="idna"):
            await two.client.connect(
                two.address, listener.port, tls=client_context(), server_name=".server"
            )
        with fail_after(10):
            assert await (await listener.accept()).receive_some() == b""

    run(main)


simulated = pytest.mark.parametrize("world_kind", ["sim"], indirect=True)
on_sockets = pytest.mark.parametrize("world_kind", ["trio", "asyncio"], indirect=True)


@pytest.mark.slow
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize("read_before", [0, 1, 16_384])
def test_a_side_that_has_ended_its_half_reads_all_of_the_other(run, version, read_before):
    async def main(two):
        context = client_context()
        context.maximum_version = version
        ours, theirs = await talk(two, server_context(), context)
        await theirs.send_all(bytes(20_000))
        first = await ours.receive_some(read_before) if read_before else b""
        await ours.send_eof()
        await ours.send_eof()
        assert await theirs.receive_some() == b""
        await theirs.aclose()
        assert len(first + await read_all(ours)) == 20_000

    run(main)


def test_a_client_that_ends_its_half_without_close_notify_gets_its_answer(run):
    async def main(two):
        ours, theirs = await talk(two, server_context(), client_context())
        await ours._raw.send_eof()
        assert await theirs.receive_some() == b""
        await theirs.send_all(b"answer")
        assert await ours.receive_some() == b"answer"

    run(main)


def test_a_client_that_only_sends_closes_without_a_reset(run):
    """A reset would discard the data that have not left the client yet."""

    async def main(two):
        listener, arrived = await two.server.listen(0, tls=server_context()), Event()

        async def upload():
            ours = await two.client.connect(two.address, listener.port, tls=client_context())
            await ours.send_all(b"x")
            await arrived.wait()
            await ours.aclose()

        async with open_nursery() as nursery:
            nursery.start_soon(upload)
            theirs = await listener.accept()
            await theirs.receive_some()
            arrived.set()
        assert await theirs.receive_some() == await theirs._raw.receive_some() == b""

    run(main)


@simulated
@pytest.mark.parametrize("turns", range(12))
def test_a_receiver_does_not_wait_for_the_sender_of_its_own_side(run, turns):
    async def main(two):
        ours, theirs = await talk(two, server_context(), client_context())
        await theirs.send_all(b"stop")
        async with open_nursery() as nursery:
            nursery.start_soon(ours.send_all, bytes(1_000_000))
            for _ in range(turns):
                await checkpoint()
            with fail_after(10):
                assert await ours.receive_some() == b"stop"
            nursery.cancel_scope.cancel()

    run(main)


def test_the_data_of_two_senders_are_not_mixed(run):
    async def main(two):
        ours, theirs = await talk(two, server_context(), client_context())
        data = b""
        async with open_nursery() as nursery:
            for letter in (b"a", b"b"):
                nursery.start_soon(ours.send_all, letter * 100_000)
            while len(data) < 200_000:
                data += await theirs.receive_some()
        assert len(set(data[:100_000])) == 1

    run(main)


@on_sockets
@pytest.mark.parametrize("room", [0, 1, 1000])
def test_bytes_for_which_a_socket_has_no_room_follow_in_order(run, room, monkeypatch):
    data, send_nowait = bytes(range(256)) * 20, LiveStream.send_nowait
    monkeypatch.setattr(
        LiveStream, "send_nowait", lambda stream, records: send_nowait(stream, records[:room])
    )

    async def main(two):
        ours, theirs = await talk(two, server_context(), client_context())
        await ours.send_all(data)
        await ours.send_eof()
        assert await read_all(theirs) == data

    run(main)


@on_sockets
@pytest.mark.parametrize("size", [1, 2_000_000])
def test_a_sender_whose_socket_is_never_full_can_be_cancelled_midway(run, size, monkeypatch):
    sent = []

    class EndlessSocket:
        def send(self, records):
            sent.append(len(records))
            return len(records)

    async def send(stream):
        for _ in range(30):
            await stream.send_all(bytes(size))

    async def main(two):
        ours, _ = await talk(two, server_context(), client_context())
        monkeypatch.setattr(ours._raw, "_socket", EndlessSocket())
        async with open_nursery() as nursery:
            nursery.start_soon(send, ours)
            while not sent:
                await checkpoint()
            nursery.cancel_scope.cancel()
        assert len(sent) < 5

    run(main)


@on_sockets
@pytest.mark.parametrize("crashes", [False, True])
def test_a_paused_host_sends_only_if_it_resumes(run, crashes):
    async def main(two):
        ours, theirs = await talk(two, server_context(), client_context())
        server = current_host().world.hosts["server"]

        async def pause_and_send():
            server.pause()
            await theirs.send_all(b"late")

        server.spawn(pause_and_send)
        with move_on_after(0.05) as waiting:
            await ours.receive_some()
        assert waiting.cancelled_caught
        if crashes:
            server.crash()
        else:
            server.resume()
        assert await ours.receive_some() == (b"" if crashes else b"late")

    run(main)


def test_sending_to_a_side_that_has_closed_ends_in_a_reset(run):
    async def send_for_ever(stream):
        while True:
            await stream.send_all(b"anybody?")

    async def main(two):
        ours, theirs = await talk(two, server_context(), client_context())
        await theirs.aclose()
        with fail_after(10), pytest.raises(ConnectionReset):
            await send_for_ever(ours)

    run(main)


@pytest.mark.parametrize("size", [20_000, 1_000_000])
def test_nothing_follows_a_record_that_was_sent_in_part(run, size):
    async def main(two):
        ours, theirs = await talk(two, server_context(), client_context())
        is_full = False
        while not is_full:
            with move_on_after(0.2) as sending:
                await ours.send_all(bytes(size))
            is_full = sending.cancelled_caught
        async with open_nursery() as nursery:
            nursery.start_soon(read_all, theirs)
            with pytest.raises(ConnectionReset, match="cancelled"):
                await ours.send_all(bytes(20_000))
            await ours.aclose()

    run(main)


@pytest.mark.slow
@simulated
@pytest.mark.parametrize("turns", range(8))
def test_a_handshake_goes_on_after_a_cancelled_receive(run, turns):
    async def main(two):
        listener = await two.server.listen(0, tls=server_context())

        async def greet():
            ours = await two.client.connect(two.address, listener.port, tls=client_context())
            await ours.send_all(b"hello")

        async with open_nursery() as nursery:
            nursery.start_soon(greet)
            theirs = await listener.accept()
            await sleep(1)
            async with open_nursery() as attempt:
                attempt.start_soon(theirs.receive_some)
                for _ in range(turns):
                    await checkpoint()
                attempt.cancel_scope.cancel()
            with fail_after(10):
                assert await theirs.receive_some() == b"hello"

    for seed in range(1, 7):
        run(main, seed)


def test_a_timeout_ends_a_handshake_whose_first_send_waits(run, monkeypatch):
    sent = []

    async def slow_send(_stream, data):
        await sleep(5)
        sent.append(data)

    async def main(two):
        listener = await two.server.listen(0)
        async with aclosing(await two.client.connect(two.address, listener.port)) as plain:
            monkeypatch.setattr(type(plain), "send_all", slow_send)
        monkeypatch.setattr(LiveStream, "send_nowait", lambda _stream, _data: 0)
        with move_on_after(0.1) as scope:
            await two.client.connect(two.address, listener.port, tls=client_context())
        assert scope.cancelled_caught
        assert not sent

    run(main)


def test_decrypted_bytes_are_kept_from_a_cancelled_task_and_after_closing(run):
    async def main(two):
        ours, theirs = await talk(two, server_context(), client_context())
        await theirs.send_all(b"abc")
        await ours.receive_some(1)
        with cancel_scope() as scope:
            scope.cancel()
            await ours.receive_some(1)
        assert await ours.receive_some(1) == b"b"
        await ours.aclose()
        with pytest.raises(StreamClosed):
            await ours.receive_some()

    run(main)


@pytest.mark.parametrize("ending", ["send_eof", "aclose"])
def test_sending_after_the_end_is_the_callers_mistake(run, ending):
    async def main(two):
        ours, _ = await talk(two, server_context(), client_context())
        await getattr(ours, ending)()
        with pytest.raises(StreamClosed):
            await ours.send_all(b"x")

    run(main)
