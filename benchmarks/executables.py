"""Executables in virtual time: three members of etcd, idle and with clients, and Redis.

What is measured is CPU time, of all processes, without that of the start.
"""

import asyncio
import os
import shutil
from collections.abc import Iterable

from benchmarks.report import Row, command
from kactors.actors import World
from kactors.testing.stores.ready_made import READY_MADE

START_SECONDS = 8.0


def rows(quick: bool) -> Iterable[Row]:
    """Measure everything; with shorter runs if ``quick``."""
    # Two runs are subtracted, and the cost of their starts varies as much as 6 seconds cost.
    span = 30.0 if quick else 60.0
    for label, clients in (("idle", 0), ("three clients, ten writes a second", 3)):
        begun = cpu_seconds(START_SECONDS, clients)
        speed = span / max(cpu_seconds(START_SECONDS + span, clients) - begun, 0.01)
        yield Row(
            what=f"three members of etcd, {label}",
            ours=speed,
            unit="virtual s/CPU s",
            baseline=1.0,
            baseline_name="real time",
            ratio=speed,
        )
    if shutil.which("redis-server") and shutil.which("redis-cli"):
        count = 1000 if quick else 5000
        seconds = (redis_seconds(count + 1) - redis_seconds(1)) * 1000 / count
        yield Row(what="1,000 requests from redis-cli to Redis", ours=seconds, unit="CPU s")


def redis_seconds(requests: int) -> float:
    """Return the CPU time of a run in which one host sends requests to Redis on another."""
    before = sum(os.times()[:4])
    with World(seed=1) as world:
        world.add_host("redis").run_program("redis-server --protected-mode no --save ''")
        world.run_for(1.0)
        line = f"sh -c 'redis-cli -h redis -r {requests} set key value >/dev/null'"
        client = world.add_host("client").run_program(line)
        world.run_until(lambda: bool(client.exits), timeout=60.0)
        if [ended.status for ended in client.exits] != [0]:
            raise RuntimeError(f"redis-cli has not succeeded: {client.output}")
    return sum(os.times()[:4]) - before


def cpu_seconds(virtual_seconds: float, clients: int) -> float:
    """Return the CPU time of a run of etcd, with its processes."""
    before = sum(os.times()[:4])
    with World(seed=1) as world:
        for name, lines in READY_MADE["etcd"].members.items():
            world.add_host(name).run_program(lines[0])
        for number in range(clients):
            world.add_host(f"client-{number}").run_program(write)
        world.run_for(virtual_seconds)
    return sum(os.times()[:4]) - before


async def write() -> None:
    """Write to a member of etcd ten times in three seconds."""
    await asyncio.sleep(5.0)
    client = READY_MADE["etcd"].client("m1")
    for number in range(1_000_000):
        client.write("key", str(number))
        await asyncio.sleep(0.3)


main = command("executables", rows, about=__doc__)

if __name__ == "__main__":
    main()
