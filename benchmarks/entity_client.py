"""The client process of `benchmarks.entity_costs`, which starts its own servers.

``python -m benchmarks.entity_client LIBRARY SERVERS`` reads lines with a number of counters, and of
requests for each caller. For each line it prints the CPU microseconds of one request.
"""

import asyncio
import sys
import time  # noqa: TID251 - a benchmark measures the machine
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from functools import cache, partial
from importlib import import_module
from typing import Final

import psutil

from benchmarks.entity_hosts import MEMBERS, Add, Counter, EntityHosts, PlainCounter
from kactors.actors import LiveWorld, RequestError
from kactors.entities import EntityClient

CALLERS: Final = 64


@asynccontextmanager
async def counters(servers: int) -> AsyncIterator[Callable[[str], Awaitable[int]]]:
    """Yield a function that adds one to a counter: here, in one server, or replicated in three."""
    if not servers:
        async with LiveWorld() as world:
            host = world.add_host("a")
            host.deploy(PlainCounter, "counter")
            counter = host.system.ref("a/counter")
            yield lambda _key: counter.request(Add(1))
        return
    with EntityHosts(plain=servers == 1) as hosts:
        async with hosts.client() as system:
            if servers > 1:
                ref = cache(partial(EntityClient(system, MEMBERS, timeout=300).ref, Counter))
                yield lambda key: ref(key).request(Add(1))
                return
            counter = system.ref("a/counter")
            while hosts.processes["a"].poll() is None:
                with suppress(RequestError):  # until the server has started
                    await counter.request(Add(0), timeout=1)
                    break
            yield lambda _key: counter.request(Add(1))


async def measure(library: str, servers: int) -> None:
    """Answer the lines of the standard input, and check that every request has counted once."""
    start = counters if library == "kactors" else import_module("benchmarks.casty_hosts").counters
    async with start(servers) as add:
        processes = psutil.Process().children()
        totals: defaultdict[str, int] = defaultdict(int)

        def cpu_seconds() -> float:
            return time.process_time() + sum(sum(one.cpu_times()[:2]) for one in processes)

        async def call(key: str, requests: int) -> None:
            for _ in range(requests):
                await add(key)
            totals[key] += requests

        while line := await asyncio.to_thread(sys.stdin.readline):
            keys, requests = map(int, line.split())
            before = cpu_seconds()
            await asyncio.gather(*(call(str(one % keys), requests) for one in range(CALLERS)))
            print((cpu_seconds() - before) / CALLERS / requests * 1e6, flush=True)
        assert totals == {key: await add(key) - 1 for key in totals}


if __name__ == "__main__":
    asyncio.run(measure(sys.argv[1], int(sys.argv[2])))
