"""The back-off, sharing and lifetime of connections are those of the real grpcio.

The original runs as an executable on a simulated host, so that its times are virtual, too.
"""

import logging
import sys

import pytest

from tests.differential.grpcio import DEFINITIONS

pytestmark = pytest.mark.slow

CONNECTIONS = r'''
import itertools

def open_channel(port, prefix="", api=grpc, **options):
    named = [(f"grpc.{name}", value) for name, value in options.items()]
    named.append(("grpc.enable_http_proxy", 0))
    return api.insecure_channel(f"{prefix}127.0.0.1:{port}", named)

def code(channel):
    return channel.unary_unary("/S/unary_unary").future(b"", LONG).code().name

def listen(is_silent=False):
    """Return a port that never speaks gRPC, and a queue with the time of each connection."""
    listener, times, held = socket.create_server(("127.0.0.1", 0)), queue.Queue(), []
    def accept():
        while True:
            sock = listener.accept()[0]
            times.put(time.monotonic())
            held.append(sock) if is_silent else sock.close()
    threading.Thread(target=accept, daemon=True).start()
    return listener.getsockname()[1], times

def backs_off(expected, is_silent=False, **options):
    """Return whether all pauses are as expected, apart from their jitter."""
    port, times = listen(is_silent)
    options = {f"{name}_reconnect_backoff_ms": value for name, value in options.items()}
    with open_channel(port, **options) as channel:
        code(channel)
        attempts = [times.get(timeout=LONG) for _ in range(len(expected) + 1)]
    pauses = [later - earlier for earlier, later in itertools.pairwise(attempts)]
    return all(0.75 < pause / usual < 1.3 for pause, usual in zip(pauses, expected)) or pauses

def shares(prefix="", **options):
    """Return whether a second channel joins the back-off of the first, or connects itself."""
    port, times = listen()
    options["initial_reconnect_backoff_ms"] = 60_000
    with (
        open_channel(port, initial_reconnect_backoff_ms=60_000) as first,
        open_channel(port, prefix, **options) as second,
    ):
        return code(first), code(first), code(second), times.qsize() == 1

def outlives_its_channel():
    start("blocking", "127.0.0.1", False, [])
    async def ask():
        call = open_channel(port, api=grpc.aio).unary_unary("/S/unary_unary")(b"x", timeout=LONG)
        return await call
    return run(ask())
port = 0
'''
FAILED = ("UNAVAILABLE",) * 3
EXPECTED = {
    "backs_off([0.1, 0.16, 0.256, 0.41, 0.655], initial=100)": True,
    "backs_off([0.2] * 5, max=200)": True,
    "backs_off([0.1] * 9, initial=10, max=10)": True,
    "backs_off([0.3] * 3, is_silent=True, min=300, max=100)": True,
    "backs_off([0.3] * 3, is_silent=True, min=100, max=300)": True,
    "shares()": (*FAILED, True),
    "shares('dns:///')": (*FAILED, True),
    "shares('ipv4:')": (*FAILED, False),
    "shares(max_send_message_length=-1)": (*FAILED, False),
    "shares(use_local_subchannel_pool=1)": (*FAILED, False),
    "outlives_its_channel()": b"x",
}


@pytest.mark.parametrize("is_original", [True, False])
def test_the_original_and_the_replacement_connect_alike(world, tmp_path, request, is_original):
    request.addfinalizer(lambda: logging.disable(logging.NOTSET))  # the script turns logging off
    if is_original:
        request.getfixturevalue("tracer")
    steps = [f"print('=>', {line}, flush=True)" for line in EXPECTED]
    lines = ["import os, sys, threading, time", DEFINITIONS, CONNECTIONS, *steps, "os._exit(0)"]
    (script := tmp_path / "script.py").write_text("\n".join(lines))
    python = f"env {sys.executable}" if is_original else "python"

    program = world.hosts["a"].run_program(f"{python} {script}", may_exit=True)
    world.run_until(lambda: bool(program.exits), timeout=60)

    results = [line for line in program.output.splitlines() if line.startswith("=>")]
    assert results == [f"=> {value}" for value in EXPECTED.values()]
