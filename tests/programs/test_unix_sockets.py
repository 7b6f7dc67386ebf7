"""Socket pairs and Unix sockets of Python programs; `tests.differential.one_host` has more."""

import asyncio
import errno
import os
import select
import socket
import ssl
import tempfile
import threading
import time
from pathlib import Path

import anyio
import pytest
import trustme

from kactors.forks.forked_process import in_copy
from kactors.programs.errors import NotSimulated
from kactors.system import platforms
from tests.programs.running import run
from tests.programs.test_network import echo

PATH = "/run/service"


def serve(path=PATH):
    async def main():
        server = await asyncio.start_unix_server(echo, path)
        await server.serve_forever()

    return main


async def ask(path=PATH):
    reader, writer = await asyncio.open_unix_connection(path)
    writer.write(b"ping")
    writer.write_eof()
    answer = await reader.read()
    writer.close()
    return answer


def error_of(path):
    with socket.socket(socket.AF_UNIX) as sock:
        return sock.connect_ex(path)


def watch_once(end):
    loop = asyncio.get_running_loop()
    loop.add_reader(end, bool)
    loop.remove_reader(end)


def contexts():
    authority, server = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("a").configure_cert(server)
    authority.configure_trust(client := ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    return server, client


@pytest.mark.parametrize("path", [PATH, *["\0service"] * platforms.IS_LINUX])
def test_a_socket_is_reached_by_the_programs_of_its_host_only(world, path):
    world.hosts["a"].run_program(serve(path))
    world.run_for(1)

    assert run(world, lambda: ask(path)) == b"ping"
    with pytest.raises(FileNotFoundError if path == PATH else ConnectionRefusedError):
        run(world, lambda: ask(path), host="b")
    assert not Path(PATH).exists()


def test_the_file_of_a_socket_outlives_it_and_keeps_others_from_its_name(world):
    async def main():
        with socket.socket(socket.AF_UNIX) as sock:
            sock.bind(PATH)
        with socket.socket(socket.AF_UNIX) as sock, pytest.raises(OSError, match="in use"):
            sock.bind(PATH)
        is_socket, stale = Path(PATH).is_socket(), error_of(PATH)
        Path(PATH).unlink()
        return is_socket, stale, error_of(PATH)

    assert run(world, main) == (True, errno.ECONNREFUSED, errno.ENOENT)


@pytest.mark.parametrize("is_socket", [False, True])
def test_a_new_file_with_the_inode_of_a_deleted_one_leads_to_no_socket(world, is_socket):
    async def replace():
        path.unlink()
        with socket.socket(socket.AF_UNIX) as sock:
            sock.bind(str(path)) if is_socket else path.touch()

    async def connect():
        return error_of(str(path))

    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        path = Path(folder, "service")
        for host in "ab":
            world.hosts[host].files.shared.append(folder)
        world.hosts["a"].run_program(serve(path))
        world.run_for(1)

        run(world, replace, host="b")

        assert run(world, connect) == errno.ECONNREFUSED


@pytest.mark.live
def test_a_socket_of_the_machine_is_never_reached(world):
    async def main():
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
            with pytest.raises(ConnectionRefusedError):
                sock.sendto(b"x", f"{folder}/datagrams")
            with pytest.raises(ConnectionRefusedError):
                sock.sendmsg([b"x"], [], 0, f"{folder}/datagrams")
        return error_of(f"{folder}/streams")

    with (
        tempfile.TemporaryDirectory(dir="/tmp") as folder,
        socket.socket(socket.AF_UNIX) as listener,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as receiver,
    ):
        listener.bind(f"{folder}/streams")
        listener.listen()
        receiver.bind(f"{folder}/datagrams")

        assert run(world, main) == errno.ECONNREFUSED


@pytest.mark.live
def test_actors_neither_delete_nor_create_the_files_of_sockets(world):
    async def main(_):
        loop = asyncio.get_running_loop()
        with pytest.raises(NotSimulated, match="use TCP"):
            await asyncio.start_unix_server(echo, path)
        with pytest.raises(NotSimulated, match="use TCP"):
            await loop.create_datagram_endpoint(asyncio.Protocol, str(path), family=socket.AF_UNIX)
        with socket.socket(socket.AF_UNIX) as sock, pytest.raises(NotSimulated, match="use TCP"):
            sock.bind(f"{folder}/new")

    with tempfile.TemporaryDirectory(dir="/tmp") as folder, socket.socket(socket.AF_UNIX) as real:
        real.bind(str(path := Path(folder, "real")))

        world.call("a", main)

        assert list(Path(folder).iterdir()) == [path]


def test_a_client_reads_the_end_when_the_server_is_killed(world):
    async def main():
        reader, writer = await asyncio.open_unix_connection(PATH)
        await asyncio.sleep(1)
        world.simulation.kernel.call_at(0, server.signal, 9)
        try:
            return await reader.read(), error_of(PATH)
        finally:
            writer.close()

    server = world.hosts["a"].run_program(serve())
    world.run_for(1)

    assert run(world, main) == (b"", errno.ECONNREFUSED)


def test_a_server_replaces_the_file_that_it_had_before_a_power_failure(world):
    server = world.hosts["a"].run_program(serve())
    world.run_for(60)  # until the disk has written the name
    world.crash("a")
    world.hosts["a"].machine.restart()
    world.run_for(1)

    assert not any(ending.error for ending in server.exits)
    assert run(world, ask) == b"ping"


def test_a_blocking_client_waits_for_room_in_the_backlog(world):
    def accept_one(listener):
        listener.accept()[0].close()

    async def main():
        one, other, listener = (socket.socket(socket.AF_UNIX) for _ in range(3))
        with one, other, listener:
            listener.bind(PATH)
            listener.listen(0)
            one.connect(PATH)
            threading.Timer(5, accept_one, [listener]).start()
            other.connect(PATH)
            return time.monotonic()

    assert run(world, main) == pytest.approx(5, abs=0.01)


def test_a_writer_waits_until_a_thread_reads_from_the_pair(world):
    def read_late(sock):
        time.sleep(5)
        with sock, sock.makefile("rb") as file:
            return len(file.read())

    async def main():
        one, other = socket.socketpair()
        reading = asyncio.create_task(asyncio.to_thread(read_late, other))
        _, writer = await asyncio.open_connection(sock=one)
        writer.write(bytes(1_000_000))
        await writer.drain()
        drained = time.monotonic()
        writer.close()
        return drained > 5, await reading

    assert run(world, main) == (True, 1_000_000)


def test_streams_over_a_pair_can_start_tls(world):
    server, client = contexts()

    async def main():
        one, other = socket.socketpair()
        accepted = asyncio.Queue()
        reader = asyncio.StreamReader()
        protocol = asyncio.StreamReaderProtocol(reader, lambda _, end: accepted.put_nowait(end))
        await asyncio.get_running_loop().connect_accepted_socket(lambda: protocol, one)
        _, writer = await asyncio.open_connection(sock=other)
        served = await accepted.get()
        await asyncio.gather(
            served.start_tls(server), writer.start_tls(client, server_hostname="a")
        )
        writer.write(b"secret\n")
        line = await reader.readline()
        writer.close()
        served.close()
        await asyncio.gather(writer.wait_closed(), served.wait_closed())
        return line

    assert run(world, main) == b"secret\n"


def test_time_passes_while_both_ends_of_a_tls_pair_wait(world):
    server, client = contexts()

    def wait_in_vain(context, sock, **options):
        sock.settimeout(5)
        with context.wrap_socket(sock, **options) as secured:
            with pytest.raises(TimeoutError):
                secured.recv(1)
            time.sleep(1)

    async def main():
        one, other = socket.socketpair()
        await asyncio.gather(
            asyncio.to_thread(wait_in_vain, server, one, server_side=True),
            asyncio.to_thread(wait_in_vain, client, other, server_hostname="a"),
        )

    run(world, main)


def test_anyio_has_unix_streams_and_datagrams(world):
    async def main():
        async with (
            await anyio.create_unix_listener(PATH, mode=0o600) as listener,
            await anyio.connect_unix(PATH) as client,
            await listener.accept() as served,
            await anyio.create_unix_datagram_socket(local_path="/run/one") as one,
            await anyio.create_connected_unix_datagram_socket(
                "/run/one", local_path="/run/2"
            ) as two,
        ):
            await client.send(b"stream")
            await two.send(b"datagram")
            return await served.receive(), await one.receive()

    assert run(world, main) == (b"stream", (b"datagram", "/run/2"))


@pytest.mark.slow
def test_aiohttp_serves_at_a_unix_socket(world):
    from aiohttp import ClientSession, UnixConnector, web

    async def answer(_):
        return web.Response(text="pong")

    async def main():
        await (runner := web.ServerRunner(web.Server(answer))).setup()
        await web.UnixSite(runner, PATH).start()
        async with ClientSession(connector=UnixConnector(PATH)) as session:
            text = await (await session.get("http://a/")).text()
        await runner.cleanup()
        return text

    assert run(world, main) == "pong"


@pytest.mark.live
def test_the_copies_of_a_run_share_no_unix_socket(world):
    heard = []

    async def client():
        await asyncio.sleep(0.5)
        with socket.socket(socket.AF_UNIX) as sock:
            sock.connect(PATH)
            sock.send(b"before")
            await asyncio.sleep(2)
            heard.extend([sock.recv(9), await ask()])

    def go_on():
        world.run_for(5)
        return heard

    world.hosts["a"].run_program(serve(), name="server")
    world.hosts["a"].run_program(client)
    world.run_for(1)

    assert in_copy(go_on) == in_copy(go_on) == go_on() == [b"before", b"ping"]


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize("clients", [0, 1])
@pytest.mark.parametrize("how", [socket.SHUT_RD, socket.SHUT_WR, socket.SHUT_RDWR])
def test_a_listener_that_is_shut_down_behaves_as_a_real_one(world, how, clients):
    async def work():
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind("")
            listener.listen()
            errors = [error_of(listener.getsockname()) for _ in range(clients)]
            listener.shutdown(how)
            poller = select.poll()
            poller.register(listener, select.POLLIN | select.POLLOUT | select.POLLRDHUP)
            events = [events for _, events in poller.poll(0)]
            return errors, events, error_of(listener.getsockname())

    assert run(world, work) == asyncio.run(work())


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize("size", [0, 2**24])
def test_a_path_that_is_too_long_is_the_first_error_of_a_datagram(world, size):
    async def work():
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.shutdown(socket.SHUT_WR)
            with pytest.raises(OSError, match="too long") as caught:
                sender.sendto(bytes(size), "x" * 200)
            return str(caught.value)

    assert run(world, work) == asyncio.run(work())


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize("is_shut_down", [False, True])
def test_an_end_of_a_pair_keeps_its_shutdown_when_linux_disconnects_it(world, is_shut_down):
    async def work():
        end, other = socket.socketpair(type=socket.SOCK_DGRAM)
        other.close()
        with end:
            if is_shut_down:
                end.shutdown(socket.SHUT_RD)
            with pytest.raises(ConnectionRefusedError):
                end.send(b"x")
            with pytest.raises(BlockingIOError):
                end.recv(1, socket.MSG_DONTWAIT)
            return bool(select.select([end], [], [], 0)[0])

    assert run(world, work) == asyncio.run(work()) == is_shut_down


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize("is_watched", [False, True])
def test_an_end_of_a_pair_has_no_peer_once_linux_has_disconnected_it(world, is_watched):
    async def work():
        end, other = socket.socketpair(type=socket.SOCK_DGRAM)
        other.close()
        with end:
            if is_watched:
                watch_once(end)
            name_before = end.getpeername()
            with pytest.raises(ConnectionRefusedError):
                end.send(b"x")
            with pytest.raises(OSError, match="not connected") as caught:
                end.getpeername()
            return name_before, caught.value.errno

    assert run(world, work) == asyncio.run(work()) == ("", errno.ENOTCONN)


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize("method", ["listen", "accept"])
def test_a_watched_end_of_a_datagram_pair_takes_no_connections(world, method):
    async def work():
        end, other = socket.socketpair(type=socket.SOCK_DGRAM)
        with end, other:
            watch_once(end)
            with pytest.raises(OSError, match="not supported") as caught:
                getattr(end, method)()
            return caught.value.errno

    assert run(world, work) == asyncio.run(work()) == errno.EOPNOTSUPP


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize(
    "open_sockets",
    [
        lambda: socket.socketpair(type=socket.SOCK_DGRAM),
        lambda: [socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)],
        lambda: [socket.socket(socket.AF_INET, socket.SOCK_DGRAM)],
    ],
    ids=["pair", "Unix", "UDP"],
)
def test_accept_with_a_timeout_waits_for_a_datagram_before_it_fails(world, open_sockets):
    async def work():
        sockets = open_sockets()
        watch_once(sockets[0])
        sockets[0].settimeout(0.001)
        with pytest.raises(TimeoutError) as caught:
            sockets[0].accept()
        for sock in sockets:
            sock.close()
        return str(caught.value)

    assert run(world, work) == asyncio.run(work())


@pytest.mark.parametrize("method", ["connect", "connect_ex"])
def test_a_new_peer_for_a_watched_end_of_a_datagram_pair_is_refused(world, method):
    async def work():
        end, other = socket.socketpair(type=socket.SOCK_DGRAM)
        with end, other, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as receiver:
            receiver.bind(PATH)
            watch_once(end)
            getattr(end, method)(PATH)

    with pytest.raises(NotSimulated, match="a new peer for an end of a pair"):
        run(world, work)


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize(
    ("family", "address"), [(socket.AF_UNIX, ""), (socket.AF_INET, ("127.0.0.1", 0))]
)
def test_only_a_call_that_would_wait_sees_the_shutdown_of_a_datagram_socket(world, family, address):
    async def work():
        with socket.socket(family, socket.SOCK_DGRAM) as sock:
            sock.bind(address)
            sock.connect(sock.getsockname())
            sock.shutdown(socket.SHUT_RD)
            with pytest.raises(BlockingIOError):
                sock.recv(1, socket.MSG_DONTWAIT)
            return sock.recv(1)

    assert run(world, work) == asyncio.run(work()) == b""


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize("later_timeout", [None, 0, 3])
@pytest.mark.parametrize(
    "read",
    [
        lambda end: end.recv(1),
        lambda end: end.recv_into(bytearray(1)),
        lambda end: os.read(end.fileno(), 1),
        lambda end: os.readv(end.fileno(), [bytearray(1)]),
    ],
    ids=["recv", "recv_into", "read", "readv"],
)
def test_a_shutdown_ends_a_blocking_read_of_a_datagram_pair(world, read, later_timeout):
    def shut_down(end):
        end.settimeout(later_timeout)
        end.shutdown(socket.SHUT_RD)

    async def work():
        end, other = socket.socketpair(type=socket.SOCK_DGRAM)
        with end, other:
            # The functions of `os` wait in virtual time only for an end that a loop has watched.
            watch_once(end)
            threading.Timer(0.1, shut_down, [end]).start()
            return read(end)

    # There is no real run to compare with, because its timer could fire before the read begins.
    assert run(world, work) in {b"", 0}


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
def test_a_shutdown_ends_a_read_of_a_datagram_pair_that_has_become_blocking(world):
    def shut_down(end):
        end.settimeout(None)
        end.shutdown(socket.SHUT_RD)

    async def work():
        end, other = socket.socketpair(type=socket.SOCK_DGRAM)
        with end, other:
            end.settimeout(3)
            threading.Timer(0.1, shut_down, [end]).start()
            return end.recv(1)

    assert run(world, work) == b""


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize(
    ("family", "kind", "address", "expected"),
    [
        (socket.AF_UNIX, socket.SOCK_DGRAM, "", b""),
        (socket.AF_INET, socket.SOCK_DGRAM, ("127.0.0.1", 0), b""),
        (socket.AF_UNIX, socket.SOCK_STREAM, "", errno.EINVAL),
    ],
    ids=["recv of Unix", "recv of UDP", "accept"],
)
@pytest.mark.parametrize("timeouts", [(None, 3), (3, None)], ids=str)
def test_a_shutdown_ends_a_call_that_began_blocking_or_has_become_so(
    world, family, kind, address, expected, timeouts
):
    first_timeout, later_timeout = timeouts

    def shut_down(sock):
        sock.settimeout(later_timeout)
        sock.shutdown(socket.SHUT_RD)

    async def work():
        with socket.socket(family, kind) as sock:
            sock.bind(address)
            sock.settimeout(first_timeout)
            threading.Timer(0.1, shut_down, [sock]).start()
            if kind == socket.SOCK_DGRAM:
                sock.connect(sock.getsockname())
                return sock.recv(1)
            sock.listen()
            with pytest.raises(OSError, match="Invalid argument") as caught:
                sock.accept()
            return caught.value.errno

    assert run(world, work) == expected


@pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does")
@pytest.mark.parametrize(
    "call",
    [
        lambda end: end.recv(1, socket.MSG_DONTWAIT),
        lambda end: end.recvfrom(1, socket.MSG_DONTWAIT),
        lambda end: end.recv_into(bytearray(1), 1, socket.MSG_DONTWAIT),
        lambda end: end.recv_into(bytearray(1), flags=socket.MSG_DONTWAIT),
        lambda end: end.recvfrom_into(bytearray(1), 1, socket.MSG_DONTWAIT),
        lambda end: end.recvmsg_into([bytearray(1)], 0, socket.MSG_DONTWAIT),
        lambda end: [end.send(bytes(65536), socket.MSG_DONTWAIT) for _ in range(1000)],
        lambda end: [end.sendmsg([bytes(65536)], [], socket.MSG_DONTWAIT) for _ in range(1000)],
    ],
    ids=[
        *("recv", "recvfrom", "recv_into", "recv_into by keyword", "recvfrom_into", "recvmsg_into"),
        *("send", "sendmsg"),
    ],
)
def test_no_call_on_a_pair_waits_with_the_flag_that_forbids_it(world, call):
    async def work():
        end, other = socket.socketpair()
        with end, other, pytest.raises(BlockingIOError) as caught:
            call(end)
        return caught.value.errno

    assert run(world, work) == asyncio.run(work())


@pytest.mark.parametrize("timeout", [None, 0, 1])
def test_connect_ex_raises_for_a_path_that_is_too_long(world, timeout):
    async def work():
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(timeout)
            with pytest.raises(OSError, match="too long") as caught:
                client.connect_ex("x" * 200)
            return str(caught.value)

    assert run(world, work) == asyncio.run(work())


@pytest.mark.parametrize(
    ("family", "kind"),
    [
        (socket.AF_UNIX, socket.SOCK_DGRAM),
        (socket.AF_INET, socket.SOCK_DGRAM),
        (socket.AF_INET, socket.SOCK_STREAM),
    ],
)
def test_none_is_not_an_address_for_sendto(world, family, kind):
    async def work():
        with socket.socket(family, kind) as sender, pytest.raises(TypeError) as caught:
            sender.sendto(b"a", None)
        return caught.type

    assert run(world, work) == asyncio.run(work())
