"""The back-off, sharing and lifetime of connections are those of the real grpcio."""

import pytest

from tests.differential.grpcio import DEFINITIONS
from tests.differential.scripts import runners

pytestmark = [pytest.mark.slow, pytest.mark.live]

CONNECTIONS = r'''
import itertools, statistics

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
    """Return whether the pauses fit; the median ignores single delays of a busy machine."""
    port, times = listen(is_silent)
    options = {f"{name}_reconnect_backoff_ms": value for name, value in options.items()}
    with open_channel(port, **options) as channel:
        code(channel)
        attempts = [times.get(timeout=LONG) for _ in range(len(expected) + 1)]
    pauses = [later - earlier for earlier, later in itertools.pairwise(attempts)]
    ratio = statistics.median(pause / usual for pause, usual in zip(pauses, expected))
    return 0.75 < ratio < 1.3 or pauses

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


@pytest.mark.parametrize(
    "runner", runners(DEFINITIONS + CONNECTIONS, "{}"), ids=lambda runner: runner.__name__
)
def test_the_original_and_the_replacement_connect_alike(runner):
    results = runner(["", *EXPECTED, "os._exit(0)"], 1)

    assert [text for _, text in results[: len(EXPECTED)]] == [
        f"{line} => {value}" for line, value in EXPECTED.items()
    ]
