"""100,000 counters on three live hosts go through a crash, a pause, restarts and a fourth host.

All counters are first activated. Then 256 tasks add one to random counters, each as soon as its
last request is answered, while the events happen one after another. At the end every counter is
read, and must equal the number of acknowledged additions. The *gap* of an event is the longest time
that any request has waited. It runs with the built-in store, and with PostgreSQL if installed.

Run with ``python -m benchmarks.entity_failover [--quick] [--json]``.
"""

import asyncio
import random  # noqa: TID251 - the load on real processes
import signal
import time  # noqa: TID251 - a benchmark measures the machine
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from typing import Final

from benchmarks.entity_hosts import MEMBERS, Add, Counter, EntityHosts, Postgres
from benchmarks.report import Row, command
from kactors.entities import EntityClient

IN_FLIGHT: Final = 256


class Load:
    """Adds to counters, and checks every answer.

    Attributes:
        counts: the number of acknowledged additions of each counter.
        gap: the longest time for which a request has waited, since it was last reset.
    """

    def __init__(self, client: EntityClient, entities: int) -> None:
        self._client = client
        self._begun = [0] * entities
        self.counts = [0] * entities
        self.gap = 0.0

    async def add(self, number: int, amount: int = 1) -> None:
        """Add to a counter; raise `AssertionError` if an addition was lost or applied twice."""
        least, began = self.counts[number] + amount, time.monotonic()
        self._begun[number] += amount
        count = await self._client.ref(Counter, str(number)).request(Add(amount))
        self.counts[number] += amount
        self.gap = max(self.gap, time.monotonic() - began)
        most = self._begun[number]
        assert least <= count <= most, f"counter {number} is {count}, not {least} to {most}"


async def in_flight(request: Callable[[int], Awaitable[object]], numbers: Iterator[int]) -> None:
    """Make a request for each number, `IN_FLIGHT` at a time."""

    async def work() -> None:
        for number in numbers:
            await request(number)

    async with asyncio.TaskGroup() as tasks:
        for _ in range(IN_FLIGHT):
            tasks.create_task(work())


async def events(hosts: EntityHosts, seconds: float) -> AsyncIterator[str]:
    """Cause one event after another, and yield its name once the hosts have had time to recover."""

    async def end(name: str, how: signal.Signals) -> None:
        hosts.processes[name].send_signal(how)
        status = await asyncio.to_thread(hosts.processes[name].wait)
        assert how != signal.SIGTERM or not status, (hosts.directory / f"{name}.log").read_text()

    await asyncio.sleep(seconds)
    yield "no event"
    for name in MEMBERS:  # one of them is the leader
        await end(name, signal.SIGKILL)
        await asyncio.sleep(seconds)
        hosts.start(name)
        await asyncio.sleep(seconds)
    yield "kill -9 of each host"
    for name in MEMBERS:
        for how in (signal.SIGSTOP, signal.SIGCONT):
            hosts.processes[name].send_signal(how)
            await asyncio.sleep(seconds)
    yield "SIGSTOP of each host"
    for name in MEMBERS:
        await hosts.wait_for_start(name)
        await end(name, signal.SIGTERM)
        hosts.start(name)
        await asyncio.sleep(seconds)
    yield "a rolling restart"
    hosts.start("d")
    await asyncio.sleep(seconds)
    yield "a fourth host"
    assert all(process.poll() is None for process in hosts.processes.values())


async def trial(store: str, dsn: str | None, entities: int, seconds: float) -> list[Row]:
    """Run the events under load with one store; return the gaps."""
    rows: list[Row] = []
    is_over = False

    def random_numbers() -> Iterator[int]:
        while not is_over:
            yield random.randrange(entities)  # noqa: S311 - no secret

    with EntityHosts(dsn) as hosts:
        async with hosts.client() as system:
            load = Load(EntityClient(system, MEMBERS, timeout=120), entities)
            await in_flight(load.add, iter(range(entities)))
            load.gap = 0.0
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(in_flight(load.add, random_numbers()))
                async for event in events(hosts, seconds):
                    rows.append(Row(f"{store}: longest gap, {event}", load.gap, "s"))
                    load.gap = 0.0
                is_over = True
            rows.append(Row(f"{store}: longest gap, at the end", load.gap, "s"))
            await in_flight(partial(load.add, amount=0), iter(range(entities)))
    return [*rows, Row(f"{store}: acknowledged and found once", sum(load.counts), "additions")]


def rows(quick: bool) -> Iterator[Row]:
    """Run the trial with each store."""
    size = (1000, 1.0) if quick else (100_000, 7.0)
    yield from asyncio.run(trial("built-in store", None, *size))
    if Postgres.programs():
        with Postgres() as server:
            yield from asyncio.run(trial("PostgreSQL", server.dsn, *size))


main = command("entity_failover", rows, about=__doc__)

if __name__ == "__main__":
    main()
