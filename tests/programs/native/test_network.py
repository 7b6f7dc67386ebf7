"""The sockets of an executable are those of the simulated network."""

import errno
import shlex
from pathlib import Path

import pytest

from kactors.actors import World
from tests.programs.native.conftest import Compile, Run

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def server(go_program: Compile) -> str:
    return str(go_program("server"))


def test_a_program_in_go_serves_and_asks(run: Run, server: str) -> None:
    """Names, ports, refusals, silence and children are as on any host."""
    program = run(server)

    said = program.output.splitlines()
    assert said[0] == "again: listen tcp :8080: bind: address already in use"
    assert said[1].count(" after ") == 20
    assert said[2].endswith("connect: connection refused")
    assert said[3].endswith("no such host")
    assert said[4] == "dial tcp 192.0.2.1:80: i/o timeout"
    assert said[5:] == ["a child, said", "<nil>", "an hour later"]
    assert program.exits[0].status == 0
    assert program.process.unheld == []


def test_a_run_in_go_repeats(run: Run, server: str) -> None:
    first, again = run(server), run(server)

    assert again.output == first.output
    assert again.process.calls == first.process.calls


def test_writes_in_go_arrive_whole(run: Run, go_program: Compile) -> None:
    program = run(str(go_program("writes")))

    first, *errors = program.output.splitlines()
    assert first == "true true"
    assert [line.endswith("write: broken pipe") for line in errors] == [True, True]


def test_a_signal_reaches_the_program(server: str) -> None:
    with World(seed=1) as world:
        program = world.add_host("a").run_program(server)
        world.add_host("b")
        world.run_for(200.0)
        program.signal()
        world.run_for(1.0)

        assert program.output.endswith("stopped\n")
        assert program.exits[0].status == 0


def test_local_sockets_are_the_hosts_own(run: Run) -> None:
    """A path is one of its disk, and never one of the machine."""
    code = (
        "import os, socket, threading; path = '/tmp/native-test.sock'\n"
        "with socket.socket(socket.AF_UNIX) as client: print(client.connect_ex('/run/none'))\n"
        "with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:\n"
        "    server.bind(path); server.listen()\n"
        "    threading.Timer(5.0, lambda: (client.connect(path), client.sendall(b'x'))).start()\n"
        "    print(server.accept()[0].recv(1), os.path.exists(path))"
    )

    program = run(f"env python3 -c {shlex.quote(code)}", name="local")

    assert program.output == f"{errno.ENOENT}\nb'x' True\n"
    assert program.exits[0].at > 5.0
    assert not Path("/tmp/native-test.sock").exists()


def test_programs_of_a_host_meet_at_a_local_socket() -> None:
    """Each answer comes as soon as the other program has taken its turn."""
    server = (
        "import socket\n"
        "with socket.socket(socket.AF_UNIX) as server:\n"
        "    server.bind('/run/meet'); server.listen(); made = server.accept()[0]\n"
        "    while data := made.recv(9): made.sendall(data + b'!')"
    )
    client = (
        "import socket, time; time.sleep(5); made = socket.socket(socket.AF_UNIX)\n"
        "made.connect('/run/meet')\n"
        "for word in (b'one', b'two'): made.sendall(word); print(made.recv(9)); time.sleep(1)"
    )
    with World(seed=1) as world:
        host = world.add_host("a")
        serving = host.run_program(f"env python3 -c {shlex.quote(server)}", name="server")
        asking = host.run_program(f"env python3 -c {shlex.quote(client)}", name="client")
        world.run_for(20.0)

    assert asking.output == "b'one!'\nb'two!'\n"
    assert 7.0 < asking.exits[0].at < 7.1
    assert serving.exits[0].status == 0


def test_blocking_writes_arrive_at_once() -> None:
    """Small ones are answered without further events; one larger than the window waits."""
    server = (
        "import socket, time\n"
        "with socket.create_server(('', 80)) as server: made = server.accept()[0]\n"
        "for _ in range(50): made.sendall(made.recv(9))\n"
        "time.sleep(5); size = 0\n"
        "while data := made.recv(1 << 20): size += len(data)\n"
        "print(size)"
    )
    client = (
        "import socket, time; made = socket.create_connection(('server', 80))\n"
        "for _ in range(50): made.sendall(b'x'); made.recv(9)\n"
        "print(time.monotonic() < 1010); made.sendall(bytes(3_000_000)); made.close()"
    )
    with World(seed=1) as world:
        serving, asking = [
            world.add_host(name).run_program(f"env python3 -c {shlex.quote(code)}", name=name)
            for name, code in (
                ("server", server),
                ("client", f"import time; time.sleep(1)\n{client}"),
            )
        ]
        world.run_for(60.0)

    assert asking.output == "True\n"
    assert serving.output == "3000000\n"
