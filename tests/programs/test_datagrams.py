"""Python programs use UDP, and asyncio's methods for sockets, on the simulated network."""

import asyncio
import select
import socket
import threading

import pytest

from kactors.actors import World
from kactors.faults import At, For, Partition


def echo():
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("", 9))
        while True:
            data, sender = server.recvfrom(100)
            server.sendto(data.upper(), sender)


def run_beside(server, client, fault=None):
    """Run a server on the host b and a client on a; return the client's result."""
    results = []

    def main():
        result = client()
        results.append(asyncio.run(result) if asyncio.iscoroutine(result) else result)

    with World() as world:
        world.add_host("b").run_program(server)
        world.run_for(0.1)
        world.add_host("a").run_program(main)
        if fault:
            world.inject(fault)
        world.run_for(5)
    return results[0]


def ask():
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.connect(("b", 9))
        client.send(b"one")
        client.send(b"two")
        try:
            return sorted([client.recv(100), client.recv(2)], key=len)
        except TimeoutError:
            return None


def test_datagrams_keep_their_boundaries_and_are_cut_to_the_size_of_a_read():
    assert run_beside(echo, ask) in ([b"TW", b"ONE"], [b"ON", b"TWO"])


def test_a_partition_loses_datagrams():
    assert run_beside(echo, ask, Partition([["a"], ["b"]], start=At(0), end=For(4))) is None


def test_a_datagram_endpoint_of_asyncio_gets_its_answer():
    async def client():
        answer = asyncio.get_running_loop().create_future()

        class Client(asyncio.DatagramProtocol):
            def datagram_received(self, data, sender):
                answer.set_result((data, sender[1]))

        transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            Client, remote_addr=("b", 9)
        )
        transport.sendto(b"hello")
        try:
            return await answer
        finally:
            transport.close()

    assert run_beside(echo, client) == (b"HELLO", 9)


def test_a_datagram_that_is_too_large_and_a_port_in_use_are_errors():
    def client():
        with (
            socket.socket(type=socket.SOCK_DGRAM) as one,
            socket.socket(type=socket.SOCK_DGRAM) as two,
        ):
            one.bind(("", 5))
            with pytest.raises(OSError, match="in use"):
                two.bind(("", 5))
            with pytest.raises(OSError, match="too long"):
                one.sendto(bytes(70_000), ("b", 9))
        return True

    assert run_beside(echo, client)


def test_a_loop_accepts_sends_and_receives_with_plain_sockets():
    async def server():
        loop = asyncio.get_running_loop()
        with socket.create_server(("", 9)) as listener:
            listener.setblocking(False)
            connection, _ = await loop.sock_accept(listener)
            with connection:
                await loop.sock_sendall(connection, 100_000 * await loop.sock_recv(connection, 9))

    async def client():
        loop, received = asyncio.get_running_loop(), b""
        with socket.socket() as connection:
            connection.setblocking(False)
            await loop.sock_connect(connection, ("b", 9))
            await loop.sock_sendall(connection, b"hello")
            while data := await loop.sock_recv(connection, 4096):
                received += data
        return received

    assert run_beside(server, client) == 100_000 * b"hello"


def test_select_returns_a_socket_that_another_thread_closes_meanwhile():
    def client():
        waiting = socket.socket(type=socket.SOCK_DGRAM)
        waiting.bind(("", 5))
        threading.Timer(0.5, waiting.close).start()
        is_returned = select.select([waiting], [], [], 2)[0] == [waiting]
        with pytest.raises(ValueError, match="negative"):
            select.select([waiting], [], [], 2)
        return is_returned

    assert run_beside(echo, client)


def test_an_empty_buffer_takes_no_datagram():
    def client():
        with socket.socket(type=socket.SOCK_DGRAM) as own:
            own.bind(("", 5))
            own.sendto(b"kept", ("127.0.0.1", 5))
            return own.recv_into(bytearray()), own.recv(9)

    assert run_beside(echo, client) == (0, b"kept")


def test_gethostbyname_takes_an_empty_name_but_no_ipv6():
    def client():
        with pytest.raises(socket.gaierror):
            socket.gethostbyname("::1")
        return socket.gethostbyname("")

    assert run_beside(echo, client) == "0.0.0.0"
