"""A run depends on its seed and on nothing else."""

import os
import subprocess
import sys

import pytest

PROGRAM = """
import hashlib
from kactors.runtime import current_host, current_time_ns, move_on_after, open_channel
from kactors.runtime import open_nursery, sleep
from kactors.runtime.sim import Simulation

events = []

def note(*what):
    events.append((current_time_ns(), current_host().name, current_host().incarnation, *what))

async def worker(number, send):
    chance = current_host().random("worker", number)
    while True:
        await sleep(round(chance.exponential(0.01), 3))
        note("worked", number)
        with move_on_after(0.005) as scope:
            await send.send(number)
        note("sent", number, scope.cancelled_caught)

async def boot():
    send, receive = open_channel[int](1)
    async with open_nursery() as nursery:
        for number in range(5):
            nursery.start_soon(worker, number, send, name=f"worker {number}")
        async for item in receive:
            note("received", item)
            await sleep(0.004)

async def trouble(simulation):
    chance = current_host().random("trouble")
    while True:
        await sleep(0.05)
        host = simulation.hosts[chance.choice("abc")]
        chance.choice([host.pause, host.resume, host.restart])()

with Simulation(seed=5) as simulation:
    for name in "abc":
        host = simulation.add_host(name, drift_ppm=100 * ord(name))
        host.boot = boot
        host.start()
    simulation.add_host("trouble").spawn(trouble, simulation)
    simulation.run_for(3.0)

print(len(events), hashlib.sha256(repr(events).encode()).hexdigest())
"""


def digest(hash_seed: str) -> str:
    """Run the program in an interpreter of its own."""
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM],
        env={**os.environ, "PYTHONHASHSEED": hash_seed},
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stderr == ""
    return done.stdout


@pytest.fixture(scope="module")
def first() -> str:
    """The digest of a first run."""
    return digest("0")


def test_something_happens(first: str) -> None:
    """The run that is compared is not an empty one."""
    assert int(first.split(maxsplit=1)[0]) > 500


@pytest.mark.slow
@pytest.mark.parametrize(
    "hash_seed",
    [
        pytest.param("0", marks=pytest.mark.nightly),
        pytest.param("1", marks=pytest.mark.nightly),
        "4242",
    ],
)
def test_hash_randomisation_does_not_leak(first: str, hash_seed: str) -> None:
    """Another interpreter with other string hashes repeats the same run."""
    assert digest(hash_seed) == first
