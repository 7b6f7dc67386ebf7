"""A bank of real processes goes through kills, restarts and a restore under load, in each store."""

import asyncio
import json
import signal
import sys
from collections import Counter
from itertools import cycle, product

import pytest

from benchmarks.processes import Cluster, free_endpoints
from kactors.entities import open_node
from tests.entities.bank_node import Count, Purse, Transfer
from tests.entities.notebooks import MEMBERS
from tests.seeds import usually

pytestmark = [pytest.mark.slow, pytest.mark.live]

IDS = [str(number) for number in range(12)]
PROGRAM = "import asyncio; from tests.entities.bank_node import serve; asyncio.run(serve())"


class Nodes(Cluster):
    """Three members, with the built-in store unless they get a server and a table."""

    def __init__(self, table):
        super().__init__()
        self.peers = dict(zip(MEMBERS, free_endpoints(3, self.ports), strict=True))
        (self.directory / "settings.json").write_text(json.dumps([self.peers, table]))

    async def start(self, *names):
        for name in names:
            self.spawn(name, [sys.executable, "-c", PROGRAM, name, str(self.directory)])
        for name in names:
            while not (sign := self.directory / f"{name}.ready").exists():
                await self.poll()
            sign.unlink()

    async def end(self, name, how):
        self.processes[name].send_signal(how)
        status = await asyncio.to_thread(self.processes[name].wait)
        del self.processes[name]
        return status

    async def poll(self):
        """Let a moment pass, and fail if a process has ended by itself."""
        await asyncio.sleep(0.05)
        for name, process in self.processes.items():
            assert process.poll() is None, self.log(name)

    def log(self, name):
        return (self.directory / f"{name}.log").read_text()


class Load:
    """Transfers between all pairs of purses, and notes the longest wait."""

    def __init__(self, client):
        self.client, self.pairs = client, cycle(product(IDS, IDS))
        self.acknowledged, self.gap, self.is_over = Counter(), 0.0, False
        self.progress = asyncio.Event()

    async def work(self):
        now = asyncio.get_running_loop().time
        while not self.is_over:
            (receiver, payer), began = next(self.pairs), now()
            await self.client.ref(Purse, payer).request(Transfer(receiver), timeout=120)
            self.acknowledged[payer, receiver] += 1
            self.gap = max(self.gap, now() - began)
            self.progress.set()

    async def wait_for_transfers(self):
        """Wait until each pair of purses has had another transfer."""
        before = self.acknowledged.copy()
        while len(self.acknowledged - before) < len(IDS) ** 2:
            self.progress.clear()
            await self.progress.wait()


async def settled_payments(client):
    """Return the coins between each pair, once all that were paid have arrived."""
    while True:
        purses = {one: await client.ref(Purse, one).request(Count(), timeout=120) for one in IDS}
        pairs = list(product(IDS, IDS))
        paid = Counter({(one, other): purses[one].paid.get(other, 0) for one, other in pairs})
        got = Counter({(one, other): purses[other].received.get(one, 0) for one, other in pairs})
        assert not any(purse.misplaced for purse in purses.values())
        assert got <= paid
        if got == paid:
            return paid


async def follow(client, events):
    async for event in client.ref(Purse, "0").subscribe(0, timeout=120):
        events.put_nowait(event)


async def story(table, other_table, backup, hosts):
    """Return the longest wait in a rolling restart, and the number of transfers."""
    with Nodes(table) as nodes:
        await nodes.start(*MEMBERS)
        async with (
            open_node([], "client", nodes.peers, None, tls=None) as client,
            asyncio.TaskGroup() as tasks,
        ):
            load, events = Load(client), asyncio.Queue()
            follower = tasks.create_task(follow(client, events))
            workers = [tasks.create_task(load.work()) for _ in range(16)]
            await load.wait_for_transfers()
            before_backup = load.acknowledged.copy()
            assert await client.backup(backup) == len(IDS)
            gaps, load.gap = [], 0.0
            for how, status in ((signal.SIGTERM, 0), (signal.SIGKILL, -signal.SIGKILL)):
                for name in hosts:
                    assert await nodes.end(name, how) == status, nodes.log(name)
                    await load.wait_for_transfers()
                    await nodes.start(name)
                await load.wait_for_transfers()
                gaps.append(load.gap)
            load.is_over = True
            await asyncio.wait(workers)
            assert await settled_payments(client) == load.acknowledged
            for number in range(1, 1 + sum(load.acknowledged["0", one] for one in IDS)):
                assert await events.get() == (number, number)
            follower.cancel()
    with Nodes(other_table) as nodes:
        await nodes.start(*MEMBERS)
        async with open_node([], "client", nodes.peers, None, tls=None) as client:
            await client.restore(backup)
            assert before_backup <= await settled_payments(client) < load.acknowledged
    return gaps[0], load.acknowledged.total()


@pytest.mark.parametrize(
    "first_store", [pytest.param("built-in", marks=pytest.mark.nightly), "PostgreSQL"]
)
def test_no_coin_is_lost_by_restarts_kills_or_a_move_to_the_other_store(
    first_store, server, tmp_path
):
    tables = [None, (server.dsn, "restored")]
    if first_store == "PostgreSQL":
        tables = [(server.dsn, "original"), None]
    hosts = usually(["a"], nightly=MEMBERS)
    gap, transfers = asyncio.run(asyncio.wait_for(story(*tables, tmp_path / "backup", hosts), 400))
    print(f"{transfers} transfers; the longest wait in the rolling restart was {gap:.2f} s")  # noqa: T201 - it depends on the machine
