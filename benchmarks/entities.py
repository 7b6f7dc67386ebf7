"""Memory, activations and requests of entities, beside a bare `Replica`, xoscar and Ray.

Three hosts run in three processes, and the client in a fourth, over TCP on loopback with 256
requests in flight. Rates are per second of real time, and memory is the growth of all servers'
processes. The memory of an entity includes its row in all three replicas. The actors of xoscar and
Ray are counters in other processes, which store nothing; there are no rows for a library that is
not installed. Each actor of Ray is a process, so only eight are started.

The first rows are those of plain idle actors in this process, per second of CPU time.

Run with ``python -m benchmarks.entities [--quick] [--json]``.
"""

import asyncio
import os
import statistics
import time  # noqa: TID251 - a benchmark measures the machine
from collections.abc import Awaitable, Callable, Iterator
from importlib import import_module
from importlib.util import find_spec
from itertools import count
from typing import Any, Final, NamedTuple

import psutil

from benchmarks.entity_failover import in_flight
from benchmarks.entity_hosts import MEMBERS, Add, Counter, EntityHosts, PlainCounter, Postgres
from benchmarks.report import Row, command
from kactors.actors import Actor, LiveWorld
from kactors.entities import EntityClient
from kactors.replication import ReplicaClient

_RAY_ACTORS: Final = 8
_UNITS: Final = {"memory": "KiB", "activations": "1/s", "updates": "1/s"}


class Figures(NamedTuple):
    """The memory of one actor, and the rates of first and of later updates."""

    memory: float
    activations: float
    updates: float


def _memory_kib(processes: list[psutil.Process]) -> float:
    return float(sum(process.memory_full_info().uss for process in processes)) / 1024


async def _rate(request: Callable[[int], Awaitable[object]], requests: int) -> float:
    began = time.perf_counter()
    await in_flight(request, iter(range(requests)))
    return requests / (time.perf_counter() - began)


async def _figures(
    activate: Callable[[int], Awaitable[object]],
    update: Callable[[int], Awaitable[object]],
    actors: int,
    updates: int,
) -> Figures:
    """Measure servers that are children of this process."""
    await activate(-1)
    before = _memory_kib(psutil.Process().children(recursive=True))
    activations = await _rate(activate, actors)
    memory = (_memory_kib(psutil.Process().children(recursive=True)) - before) / actors
    return Figures(memory, activations, await _rate(lambda n: update(n % actors), updates))


async def plain_actors(actors: int) -> list[Row]:
    """Start idle children of one actor, and shut their world down."""
    numbers, started = count(1), asyncio.Event()

    class Child(PlainCounter):
        async def on_start(self) -> None:
            if next(numbers) == actors:
                started.set()

    class Parent(Actor):
        async def on_start(self) -> None:
            for number in range(actors):
                self.spawn(Child, str(number))
                if number % 500 == 0:
                    await asyncio.sleep(0)

    async with LiveWorld(shutdown_seconds=600) as world:
        before, began = _memory_kib([psutil.Process()]), time.process_time()
        world.add_host("a").deploy(Parent, "parent")
        await started.wait()
        starts = actors / (time.process_time() - began)
        memory, began = (_memory_kib([psutil.Process()]) - before) / actors, time.process_time()
    return [
        Row("idle actor: memory", memory, "KiB"),
        Row("idle actor: starts", starts, "1/CPU s"),
        Row("idle actor: stops", actors / (time.process_time() - began), "1/CPU s"),
    ]


async def entities(actors: int, dsn: str | None = None) -> tuple[Figures, float]:
    """Return the figures of entities, and their rate of reads."""
    with EntityHosts(dsn) as hosts:
        async with hosts.client() as system:
            client = EntityClient(system, MEMBERS)

            def add(number: int, amount: int = 1) -> Awaitable[int]:
                return client.ref(Counter, str(number)).request(Add(amount))

            await add(-1)
            await asyncio.sleep(1.5)  # until all hosts have joined, and know that
            return await _figures(add, add, actors, actors), await _rate(
                lambda number: add(number, 0), actors
            )


async def replica(actors: int) -> float:
    """Return the rate of updates of a state machine with as many counters."""
    with EntityHosts(bare=True) as hosts:
        async with hosts.client() as system:
            client = ReplicaClient(system, "counters", MEMBERS)
            await client.apply("first")
            return await _rate(lambda number: client.apply(str(number)), actors)


class _PeerCounter:
    count = 0

    async def add(self, amount: int) -> int:
        self.count += amount
        return self.count


async def xoscar(actors: int) -> Figures:
    """Measure xoscar's actors in a pool of three processes."""
    library = import_module("xoscar")
    counter = type("Counter", (_PeerCounter, library.Actor), {})
    references: dict[int, Any] = {}
    async with await library.create_actor_pool("127.0.0.1", n_process=len(MEMBERS)) as pool:

        async def activate(number: int) -> None:
            strategy = library.allocate_strategy.ProcessIndex(1 + number % len(MEMBERS))
            references[number] = await library.create_actor(
                counter, address=pool.external_address, allocate_strategy=strategy
            )
            await references[number].add(1)

        return await _figures(activate, lambda number: references[number].add(1), actors, actors)


async def ray(actors: int) -> Figures:
    """Measure a few of Ray's actors, with as many updates as the others get."""
    os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
    library = import_module("ray")
    library.init(include_dashboard=False, _node_ip_address="127.0.0.1", logging_level="ERROR")
    counter, references = library.remote(num_cpus=0)(_PeerCounter), {}

    async def activate(number: int) -> None:
        references[number] = counter.remote()
        await references[number].add.remote(1)

    try:
        return await _figures(activate, lambda n: references[n].add.remote(1), _RAY_ACTORS, actors)
    finally:
        library.shutdown()


def rows(quick: bool) -> Iterator[Row]:
    """Measure everything; entities and the bare replica take turns."""
    actors, rounds = (300, 1) if quick else (20_000, 3)
    yield from asyncio.run(plain_actors(5 * actors))
    pairs = [(*asyncio.run(entities(actors)), asyncio.run(replica(actors))) for _ in range(rounds)]
    figures, reads, bare = zip(*pairs, strict=True)
    ours = Figures(*map(statistics.median, zip(*figures, strict=True)))
    ratio = statistics.median(one.updates / rate for one, rate in zip(figures, bare, strict=True))
    yield Row("entity: memory", ours.memory, "KiB")
    yield Row("entity: activations", ours.activations, "1/s")
    yield Row("entity: updates", ours.updates, "1/s", statistics.median(bare), "Replica", ratio)
    yield Row("entity: reads", statistics.median(reads), "1/s")
    if Postgres.programs():
        with Postgres() as server:
            stored, read_rate = asyncio.run(entities(actors, server.dsn))
        yield Row("entity in PostgreSQL: activations", stored.activations, "1/s")
        yield Row("entity in PostgreSQL: updates", stored.updates, "1/s")
        yield Row("entity in PostgreSQL: reads", read_rate, "1/s")
    for peer in (xoscar, ray):
        if find_spec(peer.__name__):
            theirs = asyncio.run(peer(actors))
            for (what, unit), mine, other in zip(_UNITS.items(), ours, theirs, strict=True):
                ratio = other / mine if what == "memory" else mine / other
                yield Row(f"entity: {what}", mine, unit, other, peer.__name__, ratio)


main = command("entities", rows, about=__doc__)

if __name__ == "__main__":
    main()
