"""The counters of `benchmarks.entity_hosts` in casty, which replicates them to memory.

``python -m benchmarks.casty_hosts ENDPOINT SEED`` is one host.
"""

import asyncio
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import cache, partial
from importlib import import_module

import casty

from benchmarks.processes import Cluster, free_endpoints


@dataclass(frozen=True)
class Add(casty.Askable[int]):
    """Adds to a counter; the answer is its new value."""

    amount: int


@casty.actor(initial=0)
async def plain_counter(context: casty.Context[int, Add]) -> None:
    """Count in a variable."""
    total = 0
    async for request in context.inbox:
        total += request.amount
        request.reply_to.tell(total)


@casty.actor(initial=0)
async def replicated_counter(context: casty.Context[int, Add]) -> None:
    """Count in the memory of a majority."""
    async for request in context.inbox:
        await context.state.set(context.state.value + request.amount)
        request.reply_to.tell(context.state.value)


@asynccontextmanager
async def counters(servers: int) -> AsyncIterator[Callable[[str], Awaitable[int]]]:
    """Do the same as `benchmarks.entity_client.counters`."""
    with Cluster() as hosts:
        endpoints = free_endpoints(servers)
        for name, endpoint in zip("abc", endpoints, strict=False):
            hosts.spawn(name, [sys.executable, "-m", __name__, endpoint, endpoints[0]])
            while "ready" not in (log := (hosts.directory / f"{name}.log").read_text()):
                assert hosts.processes[name].poll() is None, log
                await asyncio.sleep(0.05)
        client = casty.Client(seeds=tuple(endpoints)) if servers else casty.ActorSystem()
        async with client as system:
            ref = cache(partial(system.ref, replicated_counter if servers > 1 else plain_counter))
            yield lambda key: ref(key).ask(Add(1))


async def serve(endpoint: str, seed: str) -> None:
    """Be a host until the process is killed."""
    async with casty.ActorSystem(cluster=casty.Cluster(bind=endpoint, seeds=(seed,))):
        print("ready", flush=True)
        await asyncio.Event().wait()


if __name__ == "__main__":
    # casty knows an actor by the name of its module, which must be the same as in the client.
    asyncio.run(import_module(__spec__.name).serve(*sys.argv[1:]))
