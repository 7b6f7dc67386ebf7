"""No library in C reaches the real network unnoticed, and all of them work outside of programs."""

import asyncio
import ctypes
import importlib
import shutil
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.errors import UntestedWarning
from kactors.programs.errors import NotSimulated
from kactors.programs.patches import linking
from tests.programs.running import run

pytestmark = [pytest.mark.slow, pytest.mark.live]

CLIENT = r"""
#include <arpa/inet.h>
#include <linux/netlink.h>
#include <netdb.h>
#include <pthread.h>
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
