"""Sockets of Python programs, in what `tests.differential.net` cannot compare with real ones."""

import asyncio
import contextlib
import errno
import gc
import mmap
import os
import resource
import select
import signal
import socket
import ssl
import struct
import threading
import time
import tracemalloc

import pytest

from kactors.faults import At, Bounce, For, Kill, Partition, Pause
from kactors.forks.forked_process import in_copy
from kactors.programs import NotSimulated, ProgramError
from kactors.programs.loops.host_loop import run_on_host_loop
from kactors.runtime.sim.errors import DeadlockError
from kactors.system import platforms
from tests.programs.running import catches_a_refusal, run
from tests.programs.test_datagrams import echo, run_beside
from tests.programs.test_network import CA, SERVER, serve

pytestmark = [
    pytest.mark.skipif(not platforms.IS_LINUX, reason="they use the options of Linux"),
    # The programs leave their sockets to the collector.
    pytest.mark.filterwarnings("ignore:unclosed:ResourceWarning"),
]
HERE = "127.0.0.1"


def contexts():
    server, client = (
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER),
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT),
    )
    SERVER.configure_cert(server)
    CA.configure_trust(client)
    return server, client


def alone(function):
    """Return the result of a function that runs as a program."""
    return run_beside(lambda: None, function)


def pair():
    with socket.create_server((HERE, 0)) as listener:
        return socket.create_connection(listener.getsockname()), listener.accept()[0]


def set_keepalive(sock):
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in ("IDLE", 5), ("INTVL", 1), ("CNT", 3):
        sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, f"TCP_KEEP{name}"), value)


# -- asyncio's own code ------------------------------------------------------------------


def test_an_error_of_a_protocol_ends_its_connection(world):
    class Parser(asyncio.Protocol):
        data_received = int

    async def main():
        loop, errors = asyncio.get_running_loop(), []
        loop.set_exception_handler(lambda _, context: errors.append(type(context["exception"])))
        await loop.create_server(Parser, HERE, 7)
        reader, writer = await asyncio.open_connection(HERE, 7)
        writer.write(b"oops")
        return await reader.read(), errors

    assert run(world, main) == (b"", [ValueError])


def test_a_closed_server_waits_for_its_clients(world):
    async def main():
        kept = []
        server = await asyncio.start_server(lambda *ends: kept.append(ends), HERE, 7)
        kept.append(await asyncio.open_connection(HERE, 7))
        await asyncio.sleep(1)
        server.close()
        return (await asyncio.wait([asyncio.create_task(server.wait_closed())], timeout=1))[1]

    assert run(world, main)


@pytest.mark.parametrize("hosts", [None, ["0.0.0.0", "::"]])
def test_a_server_listens_at_both_families_in_a_fixed_order(world, hosts):
    async def main():
        peers = asyncio.Queue()
        server = await asyncio.start_server(lambda _, writer: peers.put_nowait(writer), hosts, 7)
        seen = [sock.getsockname()[0] for sock in server.sockets]
        for address in (HERE, "::1", "a"):
            _, writer = await asyncio.open_connection(address, 7)
            peer = (await peers.get()).get_extra_info("peername")
            assert peer == writer.get_extra_info("sockname")
            seen.append(peer[0])
        return seen

    assert run(world, main) == ["0.0.0.0", "::", HERE, "::1", "172.29.0.1"]


def test_a_loop_opens_no_socket_outside_of_its_program(world):
    async def main():
        loop = asyncio.get_running_loop()
        return loop.create_connection(asyncio.Protocol, HERE, 7)

    with pytest.raises(ProgramError, match="only open sockets while its program runs"):
        run(world, main).send(None)


def test_a_test_can_write_to_the_transport_of_a_program(world):
    ends, heard = [], []

    async def main():
        ends.extend(await asyncio.open_connection("b", 7))
        heard.append(await ends[0].read(5))

    world.hosts["b"].run_program(serve())
    world.hosts["a"].run_program(main)
    world.run_for(1)
    ends[1].write(b"hello")
    world.run_for(1)

    assert heard == [b"hello"]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("is_secured", [False, True])
def test_the_streams_of_a_killed_program_do_not_warn(world, is_secured):
    (own, trusting), kept = contexts() if is_secured else (None, None), []

    async def main():
        kept.extend(await asyncio.open_connection("b", 7, ssl=trusting))
        await asyncio.sleep(9)

    world.hosts["b"].run_program(serve(ssl=own))
    world.hosts["a"].run_program(main)
    world.run_for(1)
    world.crash("a")

    assert kept.pop().is_closing()
    kept.clear()
    gc.collect()


def test_a_stream_that_outlasts_its_loop_ends_with_its_program(world):
    world.hosts["b"].run_program(serve())

    _, writer = run(world, lambda: asyncio.open_connection("b", 7))

    assert writer.is_closing()


def test_the_limit_of_open_files_is_raised_for_many_sockets():
    def main():
        return len([socket.create_server((HERE, 0)) for _ in range(400)])

    def with_few_files():
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, hard))
        return alone(main)

    assert in_copy(with_few_files) == 400


# -- addresses and ports -----------------------------------------------------------------


def test_a_socket_binds_only_the_addresses_of_its_host():
    def main():
        with socket.socket() as sock:
            with pytest.raises(OSError, match="assign requested address"):
                sock.bind(("b", 7))
            sock.bind(("a", 7))
            sock.listen()
            with socket.socket() as client:
                return client.connect_ex((HERE, 7))

    assert alone(main) == errno.ECONNREFUSED


def test_an_address_may_be_abbreviated():
    def main():
        return [socket.create_server((host, 0)).getsockname()[0] for host in ("0", "127.1")]

    assert alone(main) == ["0.0.0.0", HERE]


def test_an_unknown_service_is_not_taken_for_any_port():
    def main():
        with pytest.raises(socket.gaierror, match="htp"):
            socket.getaddrinfo("b", "htp")
        return [socket.getaddrinfo("b", service)[0][4][1] for service in ("http", "7", "")]

    assert alone(main) == [80, 7, 0]


def test_a_socket_of_both_families_shows_ipv4_clients_as_mapped():
    def main():
        options = {"family": socket.AF_INET6, "dualstack_ipv6": True}
        with socket.create_server(("::", 7), **options) as server:
            socket.create_connection((HERE, 7)).close()
            accepted, address = server.accept()
            accepted.close()
            return address[0]

    assert alone(main) == "::ffff:127.0.0.1"


def test_listeners_that_reuse_a_port_share_its_clients_as_far_as_their_backlogs_go():
    def main():
        servers = [socket.create_server((HERE, 7), backlog=0, reuse_port=True) for _ in range(2)]
        clients = [socket.create_connection((HERE, 7), 0.5) for _ in servers]
        time.sleep(0.1)
        with pytest.raises(TimeoutError):
            socket.create_connection((HERE, 7), 0.5)
        ready = select.select(servers, [], [], 0)[0]
        return len(ready), len(clients)

    assert alone(main) == (2, 2)


@pytest.mark.parametrize(
    ("method", "arguments", "options", "refused"),
    [
        ("listen", (), {"size": 1}, True),
        ("bind", (), {"address": (HERE, 0)}, True),
        ("shutdown", (), {"how": socket.SHUT_WR}, True),
        ("send", (b"x",), {"flags": 0}, True),
        ("sendall", (b"x",), {"flags": 0}, True),
        ("recv", (1,), {"flags": 0}, True),
        ("recvfrom", (1,), {"flags": 0}, True),
        ("recv_into", (bytearray(1),), {"flags": 0}, False),
        ("recvfrom_into", (bytearray(1),), {"nbytes": 1}, False),
    ],
)
def test_a_method_takes_keywords_only_if_it_does_in_python(method, arguments, options, refused):
    def refuses(sock):
        sock.setblocking(False)
        try:
            getattr(sock, method)(*arguments, **options)
        except (TypeError, OSError) as error:
            return isinstance(error, TypeError)
        return False

    def main():
        sockets = [socket.socket(), socket.socket(type=socket.SOCK_DGRAM), *socket.socketpair()]
        return [refuses(sock) for sock in sockets]

    with contextlib.closing(socket.SocketType()) as unpatched:
        assert refuses(unpatched) is refused
    assert alone(main) == [refused] * 4


@catches_a_refusal
def test_a_socket_that_the_test_has_bound_is_refused():
    with socket.create_server((HERE, 0)) as real:

        def main():
            with pytest.raises(NotSimulated, match="not bound by this program"):
                real.accept()
            return True

        assert alone(main)


# -- the end of a connection -------------------------------------------------------------


def test_an_answer_is_read_although_a_write_has_drawn_a_reset():
    def main():
        client, server = pair()
        server.sendall(b"bye")
        server.close()
        time.sleep(1)
        client.send(b"ping")
        with pytest.raises(BrokenPipeError):
            client.send(b"ping")
        return client.recv(9), client.recv(9)

    assert alone(main) == (b"bye", b"")


def test_a_send_that_a_reset_interrupts_returns_what_it_has_sent():
    def main():
        client, server = pair()
        threading.Timer(1, server.close).start()
        sent = client.send(bytes(4_000_000))
        with pytest.raises(ConnectionResetError):
            client.send(b"x")
        return sent

    assert 0 < alone(main) < 4_000_000


def test_the_send_buffer_of_a_killed_program_is_delivered(world):
    def send_and_idle():
        sock, _ = socket.create_server(("", 7)).accept()
        sock.sendall(bytes(400_000))
        time.sleep(9)

    async def read_late():
        await asyncio.sleep(0.1)
        sock = socket.create_connection(("b", 7))
        await asyncio.sleep(2)
        return len(sock.makefile("rb").read())

    world.hosts["b"].run_program(send_and_idle)
    world.inject(Kill("b", start=At(1), forever=True))
    assert run(world, read_late) == 400_000


def test_a_connection_ends_with_its_last_descriptor():
    def main():
        client, server = pair()
        copy = socket.socket(fileno=os.dup(server.fileno()))
        del server
        number = copy.detach()
        os.write(number, b"one")
        time.sleep(1)
        threading.Timer(1, os.close, [number]).start()
        return client.recv(9, socket.MSG_WAITALL | socket.MSG_NOSIGNAL), round(time.monotonic())

    assert alone(main) == (b"one", 2)


@pytest.mark.parametrize("call", ["accept", "recv"])
def test_a_call_that_blocks_keeps_its_socket_open_while_another_thread_closes_it(call):
    def main():
        listener, (client, server) = socket.create_server((HERE, 7)), pair()
        sock = listener if call == "accept" else server
        threading.Timer(1, sock.close).start()
        threading.Timer(2, socket.create_connection, [(HERE, 7)]).start()
        threading.Timer(2, client.send, [b"x"]).start()
        result = sock.accept()[1][0] if call == "accept" else sock.recv(1) + client.recv(1)
        return result, round(time.monotonic())

    assert alone(main) == (HERE if call == "accept" else b"x", 2)


@pytest.mark.parametrize("is_early", [False, True])
@pytest.mark.parametrize(
    ("fault", "error", "seconds"),
    [
        (Bounce("b", start=At(102), end=For(1)), ConnectionResetError, 105),
        (Partition([["a"], ["b"]], start=At(102), end=For(50)), TimeoutError, 108),
        (Pause("b", start=At(102), end=For(50)), TimeoutError, 108),
    ],
)
def test_keepalive_ends_a_half_open_connection(world, is_early, fault, error, seconds):
    async def main():
        sock = socket.socket()
        if is_early:
            set_keepalive(sock)
        sock.connect(("b", 7))
        reader, writer = await asyncio.open_connection(sock=sock)
        if not is_early:
            set_keepalive(writer.get_extra_info("socket"))
        with pytest.raises(error):
            await reader.read()
        return time.monotonic()

    world.hosts["b"].run_program(serve())
    world.inject(fault)
    assert run(world, main, seconds=200) == pytest.approx(seconds, abs=0.1)


def test_keepalive_lets_an_idle_world_come_to_rest(world):
    async def main():
        client, _server = pair()
        set_keepalive(client)
        await asyncio.Event().wait()

    with pytest.raises(DeadlockError):
        world.call("a", lambda _: run_on_host_loop(world.hosts["a"].machine, main))


def test_a_user_timeout_ends_a_connection_whose_data_do_not_arrive(world):
    async def main():
        with socket.create_connection(("b", 7)) as sock:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 3000)
            world.crash("b")
            sock.send(b"x")
            with pytest.raises(TimeoutError, match="Connection timed out"):
                sock.recv(1)
        return time.monotonic()

    world.hosts["b"].run_program(serve())
    assert run(world, main) == pytest.approx(3, abs=0.1)


# -- options -----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("level", "name", "value", "warns"),
    [
        (socket.IPPROTO_TCP, "TCP_NODELAY", 1, False),
        (socket.IPPROTO_TCP, "TCP_CORK", 0, False),
        (socket.IPPROTO_TCP, "TCP_CORK", 1, True),
        (socket.SOL_SOCKET, "SO_RCVLOWAT", 10, True),
        (socket.SOL_SOCKET, "SO_LINGER", struct.pack("ii", 1, 0), False),
        (socket.SOL_SOCKET, "SO_LINGER", struct.pack("ii", 1, 5), True),
    ],
)
def test_an_option_without_effect_is_a_warning(world, level, name, value, warns):
    async def main():
        with socket.socket() as sock:
            sock.setsockopt(level, getattr(socket, name), value)

    run(world, main)
    assert [name in text for text in world.simulation.limits_met] == [True] * warns


def test_a_new_socket_has_the_same_options_on_every_machine():
    def main():
        return socket.socket().getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF)

    assert alone(main) == 212_992


def test_sendmsg_copies_no_more_than_the_socket_can_take():
    def main():
        client, server = pair()
        client.setblocking(False)
        with mmap.mmap(-1, 1 << 26) as large:
            tracemalloc.start()
            sent = client.sendmsg([b"head", large])
            peak = tracemalloc.get_traced_memory()[1]
            tracemalloc.stop()
        return peak < 5 * sent, server.recv(5, socket.MSG_WAITALL)

    assert alone(main) == (True, b"head\0")


def test_small_buffers_fill_sooner_and_a_timeout_of_the_kernel_ends_the_wait():
    def main():
        client, server = pair()
        client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 1, 0))
        sent = client.send(bytes(100_000))
        with pytest.raises(BlockingIOError):
            client.send(b"x")
        return sent, round(time.monotonic())

    assert alone(main) == (16_384, 1)


# -- datagrams ---------------------------------------------------------------------------


@pytest.mark.parametrize("host", [HERE, "b"])
def test_a_connected_socket_learns_once_that_its_datagram_was_refused(host):
    def main():
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.connect((host, 9))
            sock.send(b"one")
            time.sleep(0 if host == HERE else 1)
            with pytest.raises(ConnectionRefusedError):
                sock.send(b"two")
            return sock.send(b"three")

    assert alone(main) == 5


def test_a_loop_watches_a_socket_that_has_no_port_yet():
    async def main():
        loop = asyncio.get_running_loop()
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.setblocking(False)
            is_readable = asyncio.Event()
            loop.add_reader(sock, is_readable.set)
            sock.sendto(b"hello", ("b", 9))
            await is_readable.wait()
            loop.remove_reader(sock)
            return sock.recv(9)

    assert run_beside(echo, main) == b"HELLO"


def test_a_multicast_reaches_a_member_and_a_broadcast_needs_its_option():
    def member():
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.bind(("", 9))
            request = socket.inet_aton("239.1.1.1") + bytes(4)
            sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, request)
            sock.sendto(*sock.recvfrom(9))

    def main():
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            with pytest.raises(PermissionError):
                sock.sendto(b"all", ("<broadcast>", 9))
            sock.sendto(b"group", ("239.1.1.1", 9))
            return sock.recv(9)

    assert run_beside(member, main) == b"group"


# -- interruptions and names -------------------------------------------------------------


@pytest.mark.parametrize(
    "wait",
    [
        lambda sock, _: (sock.recv(1), sock.recv(1)),
        lambda sock, _: sock.recv(2, socket.MSG_WAITALL),
        lambda sock, _: select.select([], [], [sock]),
        lambda _, full: socket.socket().connect_ex(full),
    ],
)
def test_the_timeout_error_of_an_alarm_ends_a_wait(wait):
    def ring(*_):
        raise TimeoutError("alarm")

    def main():
        (near, far), listener = pair(), socket.create_server((HERE, 7), backlog=0)
        far.send(b"x")
        signal.signal(signal.SIGALRM, ring)
        signal.alarm(2)
        with listener, socket.create_connection((HERE, 7)):
            time.sleep(1)
            with pytest.raises(TimeoutError) as caught:
                wait(near, (HERE, 7))
        return str(caught.value)

    assert alone(main) == "alarm"


def test_a_loop_cannot_watch_a_closed_socket(world):
    async def main():
        with socket.socket() as sock:
            number = sock.fileno()
        asyncio.get_running_loop().add_reader(number, print)

    with pytest.raises(OSError, match="Bad file descriptor"):
        run(world, main)


def test_lookups_follow_their_flags(world):
    async def main():
        with pytest.raises(socket.gaierror):
            socket.getaddrinfo("a", 7, flags=socket.AI_NUMERICHOST)
        (info,) = socket.getaddrinfo("a", 7, proto=socket.IPPROTO_UDP, flags=socket.AI_CANONNAME)
        query = info[4], socket.NI_NUMERICHOST
        names = socket.getnameinfo(*query), await asyncio.get_running_loop().getnameinfo(*query)
        assert set(names) == {(info[4][0], "7")}
        return info[1], info[3], socket.gethostbyname("LOCALHOST")

    assert run(world, main) == (socket.SOCK_DGRAM, "a", HERE)
