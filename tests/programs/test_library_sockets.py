"""No library in C reaches the real network unnoticed, and all of them work outside of programs."""

import asyncio
import ctypes
import importlib
import shutil
import socket
import struct
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.errors import UntestedWarning
from kactors.programs.errors import NotSimulated
from kactors.programs.patches import linking
from tests.programs.running import run
from tests.programs.test_mocks import in_new_process

pytestmark = [pytest.mark.slow, pytest.mark.live]

CLIENT = r"""
#include <arpa/inet.h>
#include <linux/netlink.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

int greet(int port, int how) {
    struct sockaddr_in to = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
    struct iovec text = {"hello", 5};
    struct msghdr message = {.msg_name = &to, .msg_namelen = sizeof to, &text, 1};
    struct addrinfo *found, numeric = {.ai_flags = AI_NUMERICHOST};
    int own = socket(AF_INET, SOCK_DGRAM, 0);
    int result = how == 0 ? connect(own, (void *)&to, sizeof to) || send(own, "hello", 5, 0) < 0
        : how == 1 ? sendto(own, "hello", 5, 0, (void *)&to, sizeof to) < 0
        : how == 2 ? sendmsg(own, &message, 0) < 0
        : how == 3 ? bind(own, (void *)&to, sizeof to)
        : getaddrinfo("127.0.0.1", 0, &numeric, &found);
    close(own);
    return result;
}

static void *work(void *port) { return (void *)(long)greet((long)port, 0); }

int greet_in_thread(long port) {
    pthread_t thread;
    return pthread_create(&thread, 0, work, (void *)port) || pthread_join(thread, 0);
}

int look_around(void) {
    struct sockaddr_nl kernel = {AF_NETLINK};
    int pair[2], own = socket(AF_NETLINK, SOCK_RAW, 0);
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    int failed = bind(own, (void *)&kernel, sizeof kernel) || sendto(*pair, "x", 1, 0, 0, 0) < 0;
    return failed | close(own) | close(pair[0]) | close(pair[1]) | close(socket(AF_INET, 1, 0));
}

int look_around_alone(void) {
    static pthread_mutex_t lock;
    return pthread_mutex_trylock(&lock) ?: look_around() | pthread_mutex_unlock(&lock);
}

int look_around_after_ctrl_c(void) { return raise(SIGINT) | look_around(); }
"""
CALLS = ("connect", "sendto", "sendmsg", "bind", "getaddrinfo")


@pytest.fixture(params=["-Wl,-z,lazy", "-fno-plt -Wl,-z,relro,-z,now"])
def client(request: pytest.FixtureRequest, tmp_path: Path) -> str:
    """Return the path of a library that is not loaded yet."""
    if not linking.IS_AVAILABLE or not shutil.which("cc"):
        pytest.skip("needs Linux and a C compiler")
    path = str(tmp_path / "libclient.so")
    command = ["cc", "-shared", "-fPIC", *request.param.split(), "-o", path, "-xc", "-"]
    subprocess.run(command, input=CLIENT, text=True, check=True)
    return path


@pytest.fixture
def server() -> Iterator[socket.socket]:
    """Return a real socket, which does not wait."""
    with socket.socket(type=socket.SOCK_DGRAM) as made:
        made.bind(("127.0.0.1", 0))
        made.setblocking(False)
        yield made


def refusal_of(call: Any) -> str:
    """Return the refusal that a program gets for a call."""

    async def main() -> None:
        call()

    world = World(seed=1)
    world.add_host("a")
    with pytest.raises(NotSimulated) as caught, world:
        run(world, main)
    return str(caught.value)


@pytest.mark.parametrize("is_loaded", [False, True])
def test_each_call_that_names_a_peer_is_refused(
    client: str, server: socket.socket, is_loaded: bool
) -> None:
    port = server.getsockname()[1]
    greet = ctypes.CDLL(client).greet if is_loaded else lambda *a: ctypes.CDLL(client).greet(*a)
    for how, name in enumerate(CALLS):
        refusal = refusal_of(lambda how=how: greet(port, how))
        assert f"calls `{name}` in C through libclient.so" in refusal
    with pytest.raises(BlockingIOError):
        server.recv(10)


def test_the_c_library_is_watched_through_ctypes_and_cffi(
    client: str, server: socket.socket
) -> None:
    port, ffi = server.getsockname()[1], pytest.importorskip("cffi").FFI()
    ffi.cdef("int greet(int, int);")
    address = struct.pack("H", socket.AF_INET) + struct.pack(">H4B8x", port, 127, 0, 0, 1)
    assert "libclient.so" in refusal_of(lambda: ffi.dlopen(client).greet(port, 0))
    assert "ctypes or cffi" in refusal_of(lambda: ctypes.CDLL(None).connect(-1, address, 16))


def test_a_library_that_stays_on_the_machine_gives_no_alarm(world: World, client: str) -> None:
    async def main() -> int:
        return int(ctypes.CDLL(client).look_around())

    assert run(world, main) == 0


def test_the_test_uses_a_library_beside_a_program_and_after_it(
    client: str, server: socket.socket
) -> None:
    library, port = ctypes.CDLL(client), server.getsockname()[1]
    with World(seed=1) as world:
        world.add_host("a").run_program(lambda: asyncio.sleep(100))
        world.run_for(1.0)
        assert (library.greet(port, 0), server.recv(10)) == (0, b"hello")
    assert (library.greet_in_thread(port), server.recv(10)) == (0, b"hello")
    with World(seed=1) as world:
        world.add_host("a").run_program(lambda: asyncio.sleep(0))
        world.run_for(1.0)


@pytest.mark.parametrize("lifetime", [0, 100])
def test_a_thread_of_a_library_gives_a_warning_even_if_its_caller_holds_the_gil(
    client: str, server: socket.socket, lifetime: float
) -> None:
    port = server.getsockname()[1]

    async def main() -> None:
        ctypes.PyDLL(client).greet_in_thread(port)
        await asyncio.sleep(lifetime)

    world = World(seed=1)
    world.add_host("a").run_program(main)
    with pytest.warns(UntestedWarning, match="A thread of libclient.so"), world:
        world.run_for(1.0)


def test_no_thread_is_preempted_within_a_library(client: str) -> None:
    look_around_alone, results = ctypes.CDLL(client).look_around_alone, []

    def work() -> None:
        for _ in range(10):
            results.append(look_around_alone())  # noqa: PERF401 - the threads share the list

    def main() -> None:
        for _ in range(3):
            threading.Thread(target=work).start()
        work()

    for seed in range(20):
        with World(seed) as world:
            world.add_host("a").run_program(main)
            world.run_for(1.0)
    assert set(results) == {0}


BESIDE_A_PROGRAM = """
import asyncio, ctypes, _ctypes, signal, subprocess
from kactors.actors import World

(path,), result = arguments, 0
world = World(1)
world.add_host("a").run_program(lambda: asyncio.sleep(100))
world.run_for(1)
"""
HAZARDS = {
    "ctrl-c": """
signal.signal(signal.SIGINT, signal.default_int_handler)
result = ctypes.CDLL(path).look_around_after_ctrl_c()
""",
    "another file": """
for call in ["connect(-1, 0, 0) + 1"] * 3 + ["getppid() <= 0"]:
    code = f"int connect(int, long, int), getppid(); int f() {{ return {call}; }}"
    subprocess.run(["cc", "-w", "-shared", "-fPIC", "-o", path, "-xc", "-"], input=code.encode())
    library = ctypes.CDLL(path)
    result |= library.f()
    _ctypes.dlclose(library._handle)
""",
}


@pytest.mark.parametrize("hazard", HAZARDS)
def test_a_library_survives_beside_a_program(client: str, hazard: str) -> None:
    assert in_new_process(BESIDE_A_PROGRAM + HAZARDS[hazard], client) == 0


def test_a_refused_redirection_gives_a_warning(
    client: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise PermissionError

    async def main() -> int:
        monkeypatch.setattr(linking.Gate, "put_into", refuse)
        return int(ctypes.CDLL(client).look_around())

    world = World(seed=1)
    world.add_host("a")
    with pytest.warns(UntestedWarning, match="unnoticed"), world:
        assert run(world, main) == 0


def test_the_real_core_of_grpcio_gives_no_warning(recwarn: pytest.WarningsRecorder) -> None:
    grpc = pytest.importorskip("grpc")
    with (
        World(seed=1) as world,
        socket.create_server(("127.0.0.1", 0)) as listener,
        grpc.insecure_channel(f"127.0.0.1:{listener.getsockname()[1]}") as channel,
    ):
        world.add_host("a").run_program(lambda: asyncio.sleep(100))
        world.run_for(1.0)
        call = channel.unary_unary("/s/m").future(b"")
        listener.accept()[0].close()
        call.cancel()
    assert not [one for one in recwarn if one.category is UntestedWarning]


def test_pycares_gets_simulated_answers(
    world: World, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A stand-in, because an installed aiodns would become the resolver of all tests of aiohttp."""
    (tmp_path / "pycares.py").write_text("class Channel:\n def __init__(self, timeout): pass\n")
    monkeypatch.syspath_prepend(tmp_path)
    answers: list[Any] = []

    async def main() -> str:
        channel = importlib.import_module("pycares").Channel(timeout=1)
        for name in ("b", "nowhere"):
            channel.getaddrinfo(name, 80, callback=lambda *answer: answers.append(answer))
        return socket.gethostbyname("b")

    address = run(world, main)
    assert [node.addr for node in answers[0][0].nodes] == [(address.encode(), 80)]
    assert answers[1] == (None, 4)
    channel = sys.modules.pop("pycares").Channel
    assert type(channel(timeout=1)) is channel
    assert "uses `query`" in refusal_of(lambda: channel().query("b", 33))
    own = ["127.0.0.1"]
    assert "of its own" in refusal_of(lambda: channel(servers=own).getaddrinfo("b", 80, print))
