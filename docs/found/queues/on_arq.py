"""One job on arq."""

import asyncio
import os

from arq import create_pool
from arq.connections import RedisSettings

WORKER = "arq on_arq.WorkerSettings"
REDIS = RedisSettings.from_dsn(os.environ.get("REDIS_URL", "redis://redis"))


async def slow_job(_context, number):
    """Work for a second, and say so."""
    await asyncio.sleep(1)
    print(f"job {number} is done", flush=True)


class WorkerSettings:
    """The configuration of arq's worker."""

    functions = (slow_job,)
    redis_settings = REDIS
    job_timeout = 60


def send(number):
    """Queue a job. It gets a random id, so it cannot be a duplicate."""
    asyncio.run(_send(number))


async def _send(number):
    pool = await create_pool(REDIS)
    job = await pool.enqueue_job("slow_job", number)
    print(f"enqueue_job returned {job}")
    await pool.aclose()
