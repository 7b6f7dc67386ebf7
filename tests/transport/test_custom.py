"""The base of users' transports survives the errors of its carrier, and reports them."""

from typing import Any

import pytest

from kactors.actors import LiveWorld
from kactors.runtime import current_time, open_nursery, sleep, sleep_forever
from kactors.transport.custom import BaseTransport
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.transport.framing import PING, FrameEncoder
from tests.loops import run_live


def envelope(target: str) -> Envelope:
    return Envelope(Kind.SEND, Address("a", "x"), 1, Address(target, "y"), 0, 0, 0, -1, b"")


class Scripted(BaseTransport):
    """Receives what it is given, and reaches only the host ``b``."""

    def __init__(self, *arriving: Any) -> None:
        super().__init__("a", queue_max=3)
        self.arriving = list(arriving)

    async def send_bytes(self, host: str, data: bytes) -> None:
        await {"b": sleep, "stuck": lambda _: sleep_forever()}[host](0)

    async def receive_bytes(self) -> bytes:
        if not self.arriving:
            await sleep_forever()
        if isinstance(item := self.arriving.pop(0), Exception):
            raise item
        return item

    async def close(self) -> None:
        raise OSError("already gone")


def run(loop: str, transport: BaseTransport) -> list[Envelope]:
    delivered: list[Envelope] = []

    async def main() -> None:
        async with open_nursery() as nursery:
            await transport.start(delivered.append, nursery)
            await sleep(10)
            await transport.aclose(drain_seconds=1)

    run_live(loop, main, jumping=True)
    return delivered


def test_what_is_no_envelope_for_this_host_is_dropped(
    live_loop: str, caplog: pytest.LogCaptureFixture
) -> None:
    good, elsewhere = (FrameEncoder().encode(envelope(host)) for host in "ab")
    garbage = (b"", b"hello world", good[:-1], good + good, PING, "text", None, 5)
    transport = Scripted(*garbage, elsewhere, OSError("broker down"), bytearray(good))

    assert run(live_loop, transport) == [envelope("a")]
    assert transport.statistics() == {
        "sent": 0,
        "received": 1,
        "dropped: malformed": len(garbage),
        "dropped: for another host": 1,
        "failed: receive": 1,
    }
    assert caplog.text.count("not one whole envelope") == 4
    assert "broker down" in caplog.text
    assert "failed to close" in caplog.text


def test_what_cannot_be_sent_is_counted(live_loop: str) -> None:
    transport = Scripted()
    for host in ("b", "unknown", *["stuck"] * 5):
        transport.send(envelope(host))

    run(live_loop, transport)

    assert transport.statistics() == {
        "sent": 1,
        "received": 0,
        "dropped: KeyError": 1,
        "dropped: queue full": 2,
        "dropped: closed": 3,
    }


def test_closing_before_the_start_counts_what_was_queued(live_loop: str) -> None:
    transport = Scripted()
    transport.send(envelope("b"))

    run_live(live_loop, transport.aclose)

    assert transport.statistics()["dropped: closed"] == 1


def test_a_world_ends_while_a_transport_waits_for_its_broker(live_loop: str) -> None:
    class Waiting(Scripted):
        async def open(self) -> None:
            await sleep(3600)

    async def main() -> float:
        began = current_time()
        async with LiveWorld() as world:
            world.add_host("a", lambda _: Waiting())
            await sleep(10)
        return current_time() - began

    assert run_live(live_loop, main, jumping=True) < 12
