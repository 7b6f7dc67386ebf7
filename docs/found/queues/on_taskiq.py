"""One job on taskiq, with the broker that it recommends for durability."""

import asyncio
import os

from taskiq_redis import RedisStreamBroker

WORKER = "taskiq worker on_taskiq:broker --workers 1"

broker = RedisStreamBroker(
    os.environ.get("REDIS_URL", "redis://redis"),
    idle_timeout=10_000,  # milliseconds
    unacknowledged_lock_timeout=10,
)


@broker.task
async def slow_job(number):
    """Work for a second, and say so."""
    await asyncio.sleep(1)
    print(f"job {number} is done", flush=True)


def send(number):
    """Queue a job."""
    asyncio.run(_send(number))


async def _send(number):
    await broker.startup()
    await slow_job.kiq(number)
    await broker.shutdown()
