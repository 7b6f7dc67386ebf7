"""Sockets of executables behave as on Linux, on one host and between hosts."""

import re
import shlex
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.transport.link import LinkRule
from tests.programs.native.conftest import SOURCES, Compile, Run
from tests.programs.native.sources.socket_facts import FACTS

PRELUDE = """
import errno, os, select, signal, struct, time
from socket import *
def attempt(call, *arguments):
    begun = time.monotonic()
    try: result = call(*arguments)
    except OSError as error: result = errno.errorcode[error.errno]
    print(result, round(time.monotonic() - begun), flush=True)
"""
SILENT_SERVER = "server = create_server(('', 80)); made = server.accept()[0]; time.sleep(9999)"


@pytest.fixture
def world() -> Iterator[World]:
    with World(seed=1) as made:
        for name in "abc":
            made.add_host(name)
        yield made


def start(world: World, host: str, code: str, name: str = "test") -> Any:
    """Start Python as an executable, and let it begin."""
    line = f"env python3 -S -c {shlex.quote(PRELUDE + textwrap.dedent(code))}"
    program = world.hosts[host].run_program(line, name=name, restart_after=None)
    world.run_for(1.0)
    return program


def run_facts() -> tuple[str, bytes]:
    with World(seed=1) as world:
        program = world.add_host("a").run_program(f"env python3 -S {SOURCES / 'socket_facts.py'}")
        world.run_until(lambda: bool(program.exits), timeout=60.0)
        return program.output, program.process.calls


@pytest.fixture(scope="module")
def facts() -> tuple[str, bytes]:
    return run_facts()


@pytest.mark.slow
@pytest.mark.parametrize("name", FACTS)
def test_a_fact_of_linux_holds(facts: tuple[str, bytes], name: str) -> None:
    assert f"holds {name}\n" in facts[0]


@pytest.mark.slow
def test_the_facts_repeat(facts: tuple[str, bytes]) -> None:
    assert run_facts() == facts


def test_a_host_has_interfaces_with_its_address(run: Run, c_program: Compile) -> None:
    program = run(str(c_program("interfaces")))

    assert program.output == "lo 127.0.0.1\neth0 172.29.0.1\nlo ::1\n2 2 one three\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    "question",
    [
        "gethostbyname(gethostname())",
        "getaddrinfo('a', 80, AF_INET)[0][4][0]",
        "udp.connect(('192.0.2.1', 53)) or udp.getsockname()[0]",
        "inet_ntoa(ioctl(udp, 0x8915, b'eth0'.ljust(40, bytes(1)))[20:24])",  # SIOCGIFADDR
        (
            "ioctl(udp, 0x8912, struct.pack('iP', 80, room.buffer_info()[0]))"  # SIOCGIFCONF
            " and inet_ntoa(room[60:64].tobytes())"
        ),
    ],
)
def test_a_program_finds_the_private_address_of_its_host(world: World, question: str) -> None:
    code = "from array import array; from fcntl import ioctl\n"
    code += f"udp, room = socket(type=SOCK_DGRAM), array('B', bytes(80)); print({question})"

    assert start(world, "a", code).output == "172.29.0.1\n"


@pytest.mark.slow
def test_each_address_of_a_port_has_its_listener(world: World) -> None:
    server = """
        own = gethostbyname(gethostname())
        servers = {create_server((address, 80)): address == own for address in (own, '127.0.0.1')}
        while True:
            ready = select.select(servers, [], [])[0][0]
            made, (_, port) = ready.accept()
            made.sendall(b'%r %d' % (servers[ready], port))
    """
    client = "print(create_connection(({!r}, 80), source_address=('', 999)).recv(99))"
    start(world, "b", server)

    assert start(world, "a", client.format("b")).output == "b'True 999'\n"
    assert start(world, "b", client.format("127.0.0.1"), "near").output == "b'False 999'\n"


def test_the_table_of_sockets_has_the_listeners_of_other_programs(world: World) -> None:
    start(world, "a", SILENT_SERVER)
    program = start(world, "a", "print(open('/proc/net/tcp').read().split()[13:16])", "reader")

    assert program.output == "['00000000:0050', '00000000:0000', '0A']\n"


def test_keepalive_ends_a_read_from_a_host_without_power(world: World) -> None:
    start(world, "b", SILENT_SERVER)
    client = """
        made = create_connection(('b', 80))
        made.setsockopt(SOL_SOCKET, SO_KEEPALIVE, 1)
        for name, value in ((TCP_KEEPIDLE, 5), (TCP_KEEPINTVL, 1), (TCP_KEEPCNT, 3)):
            made.setsockopt(IPPROTO_TCP, name, value)
        attempt(made.recv, 9)
    """
    program = start(world, "a", client)
    world.crash("b")
    world.run_for(20.0)

    assert program.output == "ETIMEDOUT 8\n"


@pytest.mark.slow
@pytest.mark.parametrize(("milliseconds", "seconds"), [(5000, 5), (0, 925)])
def test_data_that_do_not_arrive_end_in_a_timeout(
    world: World, milliseconds: int, seconds: int
) -> None:
    start(world, "b", SILENT_SERVER)
    client = f"""
        made = create_connection(('b', 80))
        made.setsockopt(IPPROTO_TCP, TCP_USER_TIMEOUT, {milliseconds})
        time.sleep(2); made.send(b'x'); attempt(made.recv, 9)
    """
    program = start(world, "a", client)
    world.network.rules.set("test", "a", "b", LinkRule(cut=True))
    world.run_for(1000.0)

    assert program.output == f"ETIMEDOUT {seconds}\n"


def test_a_signal_or_a_timeout_ends_connect(world: World) -> None:
    world.crash("b")
    client = """
        def ring(*_): raise InterruptedError(errno.EINTR, '')
        signal.signal(signal.SIGALRM, ring); signal.alarm(5)
        attempt(socket().connect, ('b', 80))
        made = socket(); made.setsockopt(SOL_SOCKET, SO_SNDTIMEO, struct.pack('ll', 2, 0))
        attempt(made.connect, ('b', 80)); print(made.getsockname()[1] > 0)
        made = socket(); made.setsockopt(IPPROTO_TCP, TCP_SYNCNT, 2)
        attempt(made.connect, ('b', 80))
    """
    program = start(world, "a", client)
    world.run_for(20.0)

    assert program.output == "EINTR 5\nEINPROGRESS 2\nTrue\nETIMEDOUT 7\n"


@pytest.mark.slow
def test_urgent_data_and_resets_cross_the_network(world: World) -> None:
    server = """
        made = create_server(('', 80)).accept()[0]
        select.select([], [], [made]); print(made.recv(1, MSG_OOB), made.recv(1))
        made.close()
    """
    client = (
        "made = create_connection(('b', 80)); made.send(b'ab!', MSG_OOB); attempt(made.recv, 9)"
    )
    serving, asking = start(world, "b", server), start(world, "a", client)

    assert (serving.output, asking.output) == ("b'!' b'a'\n", "ECONNRESET 0\n")


@pytest.mark.slow
def test_a_socket_that_another_host_has_refused_can_take_a_port(world: World) -> None:
    client = """
        first, second = socket(), socket()
        first.connect_ex(('b', 9)); first.bind(('', 5000)); print(first.getsockname()[1])
        second.connect_ex(('b', 9)); attempt(second.listen)
    """

    assert start(world, "a", client).output == "5000\nNone 0\n"


@pytest.mark.slow
def test_much_data_arrive_from_another_host_after_shutdown_of_reading(world: World) -> None:
    start(world, "b", "create_server(('', 80)).accept()[0].sendall(bytes(2_000_000))")
    client = """
        made, size = create_connection(('b', 80)), 0
        made.shutdown(SHUT_RD)
        for _ in range(20): time.sleep(0.1); size += len(made.recv(2_000_000, MSG_WAITALL))
        print(size)
    """
    program = start(world, "a", client)
    world.run_for(2.0)

    assert program.output == "2000000\n"


@pytest.mark.slow
@pytest.mark.parametrize("command", ["env python3 -S", "python3"])
def test_both_kinds_of_programs_are_warned_of_the_same_options(
    world: World, tmp_path: Path, command: str
) -> None:
    code = """
        made = socket()
        made.setsockopt(IPPROTO_TCP, TCP_NODELAY, 1)
        made.setsockopt(IPPROTO_IP, 11, 1)  # IP_RECVERR
        made.setsockopt(IPPROTO_IP, IP_TOS, 16)
        made.setsockopt(SOL_SOCKET, SO_KEEPALIVE, 1)
        made.setsockopt(IPPROTO_TCP, TCP_DEFER_ACCEPT, 0)
        made.setsockopt(IPPROTO_TCP, TCP_CORK, 1)
        made.setsockopt(SOL_SOCKET, SO_LINGER, struct.pack('ii', 1, 5))
        made.setsockopt(SOL_SOCKET, SO_BINDTODEVICE, b'lo')
        made.close()
    """
    (tmp_path / "options.py").write_text(PRELUDE + textwrap.dedent(code))
    world.hosts["a"].run_program(f"{command} {tmp_path / 'options.py'}", restart_after=None)
    world.run_for(1.0)

    warned = re.findall(r"socket option (\w+)", " ".join(world.simulation.limits_met))
    assert warned == ["TCP_CORK", "SO_LINGER", "SO_BINDTODEVICE"]


def test_a_writer_waits_for_a_reader_on_another_host(world: World) -> None:
    start(world, "b", SILENT_SERVER)
    client = """
        made, size = create_connection(('b', 80)), 0
        made.setblocking(False)
        while select.select([], [made], [], 0.5)[1]: size += made.send(bytes(50_000))
        print(size)
    """

    assert 400_000 < int(start(world, "a", client).output) < 1_500_000


def test_a_full_backlog_holds_clients_of_other_hosts(world: World) -> None:
    server = "server = create_server(('', 80), backlog=0); time.sleep(3); kept = server.accept()"
    client = "made = create_connection(('b', 80)); attempt(socket().connect, ('b', 80))"
    start(world, "b", f"{server}; time.sleep(99)")
    program = start(world, "a", client.replace("; ", "; time.sleep(0.1); "))
    world.run_for(10.0)

    assert program.output == "None 3\n"


def test_datagrams_reach_groups_and_are_refused_by_other_hosts(world: World) -> None:
    member = """
        made = socket(AF_INET, SOCK_DGRAM); made.bind(('', 5353))
        if gethostname() == 'b':
            made.setsockopt(IPPROTO_IP, IP_ADD_MEMBERSHIP, inet_aton('224.0.0.251') + bytes(4))
        while True: print(made.recv(99), flush=True)
    """
    sender = """
        made = socket(AF_INET, SOCK_DGRAM); made.setsockopt(SOL_SOCKET, SO_BROADCAST, 1)
        made.sendto(b'group', ('224.0.0.251', 5353)); time.sleep(0.1)
        made.sendto(b'all', ('255.255.255.255', 5353))
        made.connect(('b', 9)); made.send(b'x'); attempt(made.recv, 9)
        print(made.getsockname()[0] == gethostbyname('a'))
    """
    members = [start(world, host, member) for host in "bc"]

    assert start(world, "a", sender).output == "ECONNREFUSED 0\nTrue\n"
    assert [program.output for program in members] == ["b'group'\nb'all'\n", "b'all'\n"]
