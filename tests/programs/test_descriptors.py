"""Descriptors of the sockets of Python programs: polling, code in C, and forks."""

import asyncio
import ctypes
import errno
import os
import select
import selectors
import socket
import struct
import threading
import time
from contextlib import suppress

import pytest
from OpenSSL import SSL

from kactors.forks.forked_process import in_copy
from kactors.programs.network.lending import call_lending
from kactors.programs.network.sockets import Descriptor
from kactors.system import platforms
from tests.programs.test_datagrams import run_beside
from tests.programs.test_sockets import alone, contexts, pair

pytestmark = [
    pytest.mark.skipif(not platforms.IS_LINUX, reason="they use the options of Linux"),
    # The programs leave their sockets to the collector.
    pytest.mark.filterwarnings("ignore:unclosed:ResourceWarning"),
]


@pytest.mark.parametrize("name", ["SelectSelector", "PollSelector", "EpollSelector"])
def test_a_selector_waits_for_a_socket(name):
    def main():
        client, server = pair()
        threading.Timer(2, server.send, [b"x"]).start()
        with getattr(selectors, name)() as selector:
            selector.register(client, selectors.EVENT_READ)
            return len(selector.select(1)), len(selector.select()), round(time.monotonic())

    assert alone(main) == (0, 1, 2)


def test_an_edge_is_reported_once():
    def main():
        client, server = pair()
        server.send(b"x")
        with select.epoll() as poller:
            poller.register(client, select.EPOLLIN | select.EPOLLET)
            return len(poller.poll(1)), len(poller.poll(1))

    assert alone(main) == (1, 0)


def test_a_file_is_sent_through_the_descriptor(tmp_path):
    data = bytes(range(256)) * 2000
    (tmp_path / "file").write_bytes(data)

    def main():
        client, server = pair()
        with client, (tmp_path / "file").open("rb") as file:
            client.sendfile(file)
        return server.makefile("rb").read()

    assert alone(main) == data


@pytest.mark.slow
def test_a_loop_sends_a_file_without_the_fallback_that_confuses_protocols(tmp_path):
    data = bytes(range(256)) * 20_000
    (tmp_path / "file").write_bytes(data)

    async def main():
        client, server = pair()
        reading = asyncio.to_thread(server.makefile("rb").read, len(data))
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_connection(asyncio.Protocol, sock=client)
        with (tmp_path / "file").open("rb") as file:
            return await asyncio.gather(loop.sendfile(transport, file, fallback=False), reading)

    assert alone(main) == [len(data), data]


def test_a_wrapped_listener_serves_more_over_tls_than_the_buffers_hold():
    (own, trusting), data = contexts(), bytes(range(256)) * 4096

    def server():
        listener = own.wrap_socket(socket.create_server(("", 7)), server_side=True)
        with listener, listener.accept()[0] as connection:
            connection.sendall(data)

    def client():
        with trusting.wrap_socket(socket.socket(), server_hostname="b") as connection:
            connection.connect(("b", 7))
            time.sleep(1)
            return connection.makefile("rb").read()

    assert run_beside(server, client) == data


@pytest.mark.slow
def test_pyopenssl_sends_and_receives_more_than_the_buffers_hold():
    (own, _), data = contexts(), bytes(range(256)) * 4096

    def server():
        listener = own.wrap_socket(socket.create_server(("", 7)), server_side=True)
        with listener, listener.accept()[0] as connection:
            time.sleep(1)
            connection.sendall(connection.makefile("rb").read(len(data)))

    def client():
        connection, answer = SSL.Connection(SSL.Context(SSL.TLS_METHOD), socket.socket()), b""
        connection.connect(("b", 7))
        connection.sendall(data)
        while len(answer) < len(data):
            answer += connection.recv(len(data))
        return answer

    assert run_beside(server, client) == data


@pytest.mark.parametrize(("reads_first", "error"), [(True, errno.EPIPE), (False, errno.ECONNRESET)])
def test_code_in_c_gets_a_reset_only_once(reads_first, error):
    """Newer OpenSSL reads a reset and then writes an alert, within one call."""
    libc = ctypes.CDLL(None, use_errno=True)

    def write(number):
        if reads_first:
            libc.read(number, ctypes.create_string_buffer(1), 1)
        libc.write(number, b"x", 1)
        raise OSError(ctypes.get_errno(), "the write has failed")

    def main():
        client, server = pair()
        server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        server.close()
        time.sleep(1)
        number = client.fileno()
        with pytest.raises(ConnectionError) as caught:
            call_lending(Descriptor.socket_of(client), number, lambda: write(number), None, ())
        return caught.value.errno, client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)

    assert alone(main) == (error, 0)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["tcp", "tls", "udp"])
def test_the_copies_of_a_run_share_no_socket(world, kind):
    (own, trusting), heard = contexts(), []

    def server():
        if kind == "udp":
            sock = socket.socket(type=socket.SOCK_DGRAM)
            sock.connect(("a", 7))
        else:
            sock = socket.create_server(("", 7)).accept()[0]
        sock = own.wrap_socket(sock, server_side=True) if kind == "tls" else sock
        for _ in range(2):
            time.sleep(3)
            sock.send(b"event")

    def client():
        time.sleep(1)
        if kind == "udp":
            sock = socket.socket(type=socket.SOCK_DGRAM)
            sock.bind(("", 7))
        else:
            sock = socket.create_connection(("b", 7))
        sock = trusting.wrap_socket(sock, server_hostname="b") if kind == "tls" else sock
        time.sleep(5)  # the first event waits at the fork
        heard.append(sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE))
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        heard.extend(sock.recv(5) for _ in range(2))

    def go_on(*, kills=False):
        if kills:
            program.signal(9)
        world.run_for(20)
        return heard

    program = world.hosts["b"].run_program(server, may_fail=True)
    world.hosts["a"].run_program(client, may_fail=True)
    world.run_for(5)
    before, faulty, after = in_copy(go_on), in_copy(lambda: go_on(kills=True)), in_copy(go_on)

    assert before == after == [0, b"event", b"event"] != faulty


@pytest.mark.parametrize("kind", ["pair", "pipe"])
def test_the_copies_of_a_run_share_no_pair_pipe_or_epoll(world, kind):
    heard = []

    def main():
        ends = os.pipe() if kind == "pipe" else [end.detach() for end in socket.socketpair()]
        reading, writing = ends
        os.write(writing, b"before")
        with select.epoll() as poller:
            poller.register(reading, select.EPOLLIN)
            time.sleep(2)
            for _ in range(2):
                heard.extend(os.read(reading, 9) for _ in poller.poll(1))
                os.write(writing, b"after")
            poller.unregister(reading)
        os.close(writing)
        heard.extend(os.read(reading, 9) for _ in range(2))
        os.close(reading)

    def go_on():
        world.run_for(5)
        return heard

    world.hosts["a"].run_program(main)
    world.run_for(1)

    assert in_copy(go_on) == in_copy(go_on) == go_on() == [b"before", b"after", b"after", b""]


def test_a_pair_stays_half_closed_and_keeps_its_timeout_in_a_copy(world):
    heard = []

    def main():
        one, other = socket.socketpair()
        with one, other:
            one.sendall(b"last")
            one.shutdown(socket.SHUT_WR)
            one.setblocking(False)
            time.sleep(2)
            heard.extend([other.recv(9), other.recv(9), other.send(b"x"), one.recv(9)])
            heard.append(os.get_blocking(one.fileno()))

    world.hosts["a"].run_program(main)
    world.run_for(1)

    assert in_copy(lambda: (world.run_for(5), heard)[1]) == [b"last", b"", 1, b"x", False]


@pytest.mark.parametrize(
    ("kind", "size"),
    [(socket.SOCK_STREAM, 32_768), (socket.SOCK_DGRAM, 0), (socket.SOCK_SEQPACKET, 0)],
)
def test_a_full_pair_keeps_its_messages_at_a_fork(world, kind, size):
    sent, heard = [], []

    def main():
        one, other = socket.socketpair(type=kind | socket.SOCK_NONBLOCK)
        with one, other:
            with suppress(BlockingIOError):
                while True:
                    sent.append(one.send(bytes(size)))
            time.sleep(2)
            heard.extend(len(other.recv(32_768)) for _ in sent)
            one.send(b"still open")

    world.hosts["a"].run_program(main)
    world.run_for(1)
    in_copy(list)
    world.run_for(5)

    assert heard == sent != []
