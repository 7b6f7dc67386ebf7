"""One job on Dramatiq, which looks for the messages of dead workers as often as it can."""

import os
import time

import dramatiq
from dramatiq.brokers.redis import RedisBroker

WORKER = "dramatiq on_dramatiq --processes 1 --threads 1"

broker = RedisBroker(
    url=os.environ.get("REDIS_URL", "redis://redis"),
    heartbeat_timeout=10_000,  # milliseconds
    maintenance_chance=1_000_000,  # of a million commands
)
dramatiq.set_broker(broker)


@dramatiq.actor
def slow_job(number):
    """Work for a second, and say so."""
    time.sleep(1)
    print(f"job {number} is done", flush=True)


def send(number):
    """Queue a job."""
    slow_job.send(number)
