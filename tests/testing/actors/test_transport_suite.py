"""Our four transports pass the conformance suite, and broken ones fail it."""

import asyncio
import socket
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.runtime import Host, sleep_forever
from kactors.testing.actors import TransportSuite
from kactors.transport.custom import BaseTransport
from kactors.transport.envelope import Envelope, Transport
from kactors.transport.memory import MemoryHub
from kactors.transport.tcp import TcpTransport
from kactors.transport.unix import UnixTransport
from tests.loops import run_live
from tests.transport.stations import QUICK, tls_of


class TestSim(TransportSuite):
    """The simulated network."""

    def run(self, test: Any) -> None:
        with World(seed=1) as self.world:
            self.machines = {name: self.world.simulation.add_host(name) for name in self.hosts}
            simulation = self.world.simulation
            simulation.run_until_done(simulation.add_host("main").spawn(test))

    def make_host(self, name: str) -> Host:
        return self.machines[name]

    def make_transport(self, host: str, incarnation: int) -> Transport:
        return self.world.network.transport(self.machines[host])


@pytest.mark.live
class OnBothLoops(TransportSuite):
    """Runs each test on trio and on asyncio."""

    @pytest.fixture(autouse=True)
    def choose_loop(self, live_loop: str) -> None:
        self.loop = live_loop


class TestMemory(OnBothLoops):
    """Hosts in one process."""

    @pytest.fixture(autouse=True)
    def make_hub(self) -> None:
        self.hub = MemoryHub()

    def make_transport(self, host: str, incarnation: int) -> Transport:
        return self.hub.transport(host)


class TestUnix(OnBothLoops):
    """Unix sockets."""

    @pytest.fixture(autouse=True)
    def choose_paths(self, tmp_path: Path) -> None:
        self.peers = {name: f"unix:{tmp_path}/{name}" for name in self.hosts}

    def make_transport(self, host: str, incarnation: int) -> Transport:
        return UnixTransport(
            host=host,
            incarnation=incarnation,
            listen=self.peers[host],
            peers=self.peers,
            options=QUICK,
        )


class TestTcpWithTls(OnBothLoops):
    """TCP with mutual TLS."""

    @pytest.fixture(autouse=True)
    def reserve_ports(self) -> Iterator[None]:
        # Bound but not listening: the transport can bind as well, and nobody else gets the port.
        sockets = {name: socket.socket() for name in self.hosts}
        for reserved in sockets.values():
            reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reserved.bind(("127.0.0.1", 0))
        self.peers = {name: f"127.0.0.1:{s.getsockname()[1]}" for name, s in sockets.items()}
        yield
        for reserved in sockets.values():
            reserved.close()

    def make_transport(self, host: str, incarnation: int) -> Transport:
        return TcpTransport(
            host=host,
            incarnation=incarnation,
            listen=self.peers[host],
            peers=self.peers,
            tls=tls_of(host),
            options=QUICK,
        )


class Queues(BaseTransport):
    """A correct transport over a queue for each host."""

    def __init__(self, host: str, queues: dict[str, asyncio.Queue[bytes]]) -> None:
        super().__init__(host)
        self.queues = queues

    async def send_bytes(self, host: str, data: bytes) -> None:
        self.queues[host].put_nowait(data)

    async def receive_bytes(self) -> bytes:
        return await self.queues[self.host].get()


class TestBase(TransportSuite):
    """The base class, with the simplest carrier."""

    kind: type[Queues] = Queues
    queues: Any = None

    def run(self, test: Any) -> None:
        self.queues = defaultdict(asyncio.Queue)
        run_live("asyncio", test, jumping=True)

    def make_transport(self, host: str, incarnation: int) -> Transport:
        return self.kind(host, self.queues)


class Repeats(Queues):
    """Delivers at least once."""

    async def send_bytes(self, host: str, data: bytes) -> None:
        for _ in range(2):
            await super().send_bytes(host, data)


class Reorders(Queues):
    """Delivers the newest message first."""

    async def open(self) -> None:
        self.queues[self.host] = asyncio.LifoQueue()


class LosesLarge(Queues):
    """Has a broker with a limit of one megabyte."""

    async def send_bytes(self, host: str, data: bytes) -> None:
        await super().send_bytes(host, data[: 2**20])


class BlocksAll(Queues):
    """Waits for an absent host with a lock that all targets share."""

    async def open(self) -> None:
        self.lock = asyncio.Lock()
        self.queues[self.host] = asyncio.Queue()

    async def send_bytes(self, host: str, data: bytes) -> None:
        async with self.lock:
            await (super().send_bytes(host, data) if host in self.queues else sleep_forever())


class ForgetsDeadlines(Queues):
    """Changes a field."""

    def send(self, envelope: Envelope) -> None:
        super().send(envelope._replace(deadline_ns=0))


class HasNoDeadlines(Queues):
    """Leaves out a field, whose default then arrives."""

    def send(self, envelope: Envelope) -> None:
        super().send(envelope._replace(deadline_ns=-1))


class ReachesAnyLife(Queues):
    """Leaves out another field."""

    def send(self, envelope: Envelope) -> None:
        super().send(envelope._replace(target_incarnation=0))


class NeverDrains(Queues):
    """Discards its queues when it is closed."""

    async def send_bytes(self, host: str, data: bytes) -> None:
        await asyncio.sleep(0.001)
        await super().send_bytes(host, data)

    async def aclose(self, *, drain_seconds: float = 0.0) -> None:
        await super().aclose()


class LeavesTask(Queues):
    """Starts a task that `aclose` does not end."""

    async def start(self, deliver: Any, nursery: Any) -> None:
        nursery.start_soon(sleep_forever)
        await super().start(deliver, nursery)


class CountsNothing(Queues):
    """Has constant statistics."""

    def statistics(self) -> dict[str, int]:
        return {"sent": 0, "received": 0}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "test", "complaint"),
    [
        (Repeats, "test_a_burst_arrives_once_and_in_order", "got a message twice"),
        (Reorders, "test_a_burst_arrives_once_and_in_order", "overtaken"),
        (LosesLarge, "test_large_payloads_arrive_whole", "1 of 2 messages to b have not arrived"),
        (BlocksAll, "test_unreachable_hosts_hold_up_no_other", "have not arrived"),
        (ForgetsDeadlines, "test_envelopes_arrive_unchanged", "was sent, but"),
        (HasNoDeadlines, "test_envelopes_arrive_unchanged", "was sent, but"),
        (ReachesAnyLife, "test_envelopes_arrive_unchanged", "was sent, but"),
        (NeverDrains, "test_queued_messages_are_sent_before_closing", "have not arrived"),
        (LeavesTask, "test_nothing_is_delivered_within_send", "tasks are left"),
        (CountsNothing, "test_statistics_count_messages", "count as 0 sent"),
        (CountsNothing, "test_a_closed_transport_drops_and_counts", "no counter"),
    ],
)
def test_a_broken_transport_fails(kind: type[Queues], test: str, complaint: str) -> None:
    suite = TestBase()
    suite.kind, suite.patience_seconds = kind, 0.5

    with pytest.raises(AssertionError, match=complaint):
        getattr(suite, test)()
