"""A sweep and a simulated test, which fail."""

import asyncio
from urllib.request import urlopen

from kactors.testing import simulate, sweep


def start(world):
    world.add_host("m1").run_program("python memory_server.py")


def read():
    try:
        with urlopen("http://m1/keys/x", timeout=3) as answer:
            return answer.read()
    except OSError:
        return None


def check(answer):
    assert answer is not None


def test_a_read_is_answered():
    sweep(start, read, check)


@simulate
async def test_a_sleep_is_punctual():
    loop = asyncio.get_running_loop()
    for _ in range(20):
        began = loop.time()
        await asyncio.sleep(0.01)
        assert loop.time() - began < 0.012
