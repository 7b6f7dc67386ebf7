"""A job that a queue has accepted is run, whichever single fault strikes.

Each test sweeps one library, and fails because of a bug that docs/results/found_in_queues.md
describes. It is skipped unless its library is installed.
"""

import time
from pathlib import Path

import pytest

from kactors.testing import add_redis, sweep

#: The virtual seconds that a job may take. Celery looks for unfinished tasks every 100 seconds.
PATIENCE = 300


def sweep_one_job(module_name):
    """Send one job to the worker of the application in this module, under each fault."""
    application = pytest.importorskip(module_name)
    worker = None

    def start(world):
        nonlocal worker
        add_redis(world)
        host = world.add_host("worker")
        folder = Path(__file__).parent
        worker = host.run_program(application.WORKER, directory=folder, restart_after=1)
        world.run_for(5)

    def send_job():
        try:
            application.send(1)
        except Exception:  # noqa: BLE001 - any error tells the sender that the job may be lost
            return False
        return True

    def check(is_accepted):
        if not is_accepted:
            return
        for _ in range(PATIENCE):
            if "job 1 is done" in worker.output:
                return
            time.sleep(1)
        pytest.fail(f"the job was accepted, but has not run after {PATIENCE} seconds")

    sweep(start, send_job, check, core_only=True)


def test_celery():
    """Celery runs the job."""
    sweep_one_job("on_celery")


def test_dramatiq():
    """Dramatiq runs the job."""
    sweep_one_job("on_dramatiq")


def test_taskiq():
    """A worker of taskiq runs the job."""
    sweep_one_job("on_taskiq")


def test_arq():
    """A worker of arq runs the job."""
    sweep_one_job("on_arq")
