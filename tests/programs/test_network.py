"""asyncio on the simulated network does what it does on a real one."""

import asyncio
import socket
import ssl
import time
from typing import Any

import pytest
import trustme

from kactors.actors import World
from kactors.transport.link import LinkRule
from tests.programs.running import run

CA = trustme.CA(key_type=trustme.KeyType.RSA)
SERVER = CA.issue_cert("b", key_type=trustme.KeyType.RSA)


async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Return what comes, until the end."""
    while data := await reader.read(65_536):
        writer.write(data)
        await writer.drain()
    writer.close()


def serve(**options: Any) -> Any:
    """Return a program that listens at port 7."""

    async def main() -> None:
        server = await asyncio.start_server(echo, port=7, **options)
        async with server:
            await server.serve_forever()

    return main


def test_streams_talk(world: World) -> None:
    """More than fits between the two sides at one time, in both directions."""
    data = bytes(range(256)) * 8192  # 2 MiB

    async def main() -> bytes:
        reader, writer = await asyncio.open_connection("b", 7)
        sending = asyncio.create_task(send(writer))
        got = await reader.read(-1)
        await sending
        writer.close()
        await writer.wait_closed()
        return got

    async def send(writer: asyncio.StreamWriter) -> None:
        writer.write(data)
        await writer.drain()
        writer.write_eof()

    world.hosts["b"].run_program(serve())
    assert run(world, main) == data


def test_tls_is_openssl_s(world: World) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    SERVER.configure_cert(context)

    async def main() -> tuple[bytes, Any]:
        trust = ssl.create_default_context()
        CA.configure_trust(trust)
        reader, writer = await asyncio.open_connection("b", 7, ssl=trust)
        writer.write(b"hello")
        got = await reader.readexactly(5)
        names = writer.get_extra_info("peercert")["subjectAltName"]
        writer.close()
        await writer.wait_closed()
        return got, names

    world.hosts["b"].run_program(serve(ssl=context))
    assert run(world, main) == (b"hello", (("DNS", "b"),))


@pytest.mark.parametrize(
    ("host", "port", "error"),
    [("b", 8, ConnectionRefusedError), ("nowhere", 7, socket.gaierror)],
)
def test_connecting_fails_as_it_does_anywhere(
    world: World, host: str, port: int, error: type[OSError]
) -> None:
    async def main() -> int | None:
        with pytest.raises(error) as caught:
            await asyncio.open_connection(host, port)
        return caught.value.errno

    assert run(world, main) is not None


def test_a_reset_connection_is_one_for_asyncio(world: World) -> None:
    """The other host has begun a new life."""

    async def main() -> None:
        reader, writer = await asyncio.open_connection("b", 7)
        world.crash("b")
        world.hosts["b"].machine.restart()
        await asyncio.sleep(1.0)
        writer.write(b"still there?")
        with pytest.raises(ConnectionResetError, match="reset by peer"):
            await reader.read()

    world.hosts["b"].run_program(serve())
    run(world, main)


def test_a_timeout_ends_a_wait_for_a_link_that_is_cut(world: World) -> None:
    async def main() -> float:
        _, writer = await asyncio.open_connection("b", 7)
        world.network.rules.set("cut", "a", "b", LinkRule(cut=True))
        begin = time.monotonic()
        writer.write(bytes(10_000_000))
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(writer.drain(), 30.0)
        writer.transport.abort()
        return time.monotonic() - begin

    world.hosts["b"].run_program(serve())
    assert run(world, main) == pytest.approx(30.0)


def test_a_blocking_function_lets_the_loop_go_on(world: World) -> None:
    async def main() -> list[Any]:
        ticks = []

        async def tick() -> None:
            while True:
                ticks.append(time.monotonic())
                await asyncio.sleep(1.0)

        ticking = asyncio.create_task(tick())
        blocking = [asyncio.to_thread(time.sleep, 3.5) for _ in range(4)]
        await asyncio.gather(*blocking)
        ticking.cancel()
        return ticks

    assert run(world, main) == pytest.approx([0.0, 1.0, 2.0, 3.0], abs=0.01)


def test_an_error_in_a_blocking_function_comes_back(world: World) -> None:
    async def main() -> str:
        with pytest.raises(ZeroDivisionError) as caught:
            await asyncio.to_thread(divmod, 1, 0)
        return str(caught.value)

    assert "zero" in run(world, main)


@pytest.mark.parametrize("method", ["close_clients", "abort_clients"])
def test_a_server_ends_its_connections_and_only_closing_sends_the_rest(world, method):
    size, writers = 8_000_000, []

    async def main():
        server = await asyncio.start_server(lambda _, writer: writers.append(writer), port=80)
        reader, writer = await asyncio.open_connection("a", 80)
        await asyncio.sleep(1)
        writers[0].write(bytes(size))
        server.close()
        getattr(server, method)()
        received = await reader.read()
        await server.wait_closed()
        writer.close()
        return len(received)

    assert (run(world, main) == size) == (method == "close_clients")


def test_a_server_that_is_cancelled_closes_its_connections(world):
    writers = []

    async def main():
        server = await asyncio.start_server(lambda _, writer: writers.append(writer), port=80)
        reader, writer = await asyncio.open_connection("a", 80)
        with pytest.raises(TimeoutError):
            async with server, asyncio.timeout(1):
                await server.serve_forever()
        assert await reader.read() == b""
        writer.close()

    run(world, main)
