"""A function that calls `trio.run` gets virtual time, simulated sockets and the seed's order."""

import sys
import time

import pytest
import sniffio
import trio

from kactors.actors import World

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only epoll is simulated for trio")


async def echo(stream):
    async for data in stream:
        await stream.send_all(data)


async def main(log):
    async def job(number):
        await trio.to_thread.run_sync(time.sleep, 50)
        log.append(number)

    async with trio.open_nursery() as nursery:
        await nursery.start(trio.serve_tcp, echo, 8000)
        async with await trio.open_tcp_stream("localhost", 8000) as stream:
            await stream.send_all(b"x")
            log.append(await stream.receive_some())
        async with trio.open_nursery() as jobs:
            for number in range(5):
                jobs.start_soon(job, number)
        nursery.cancel_scope.cancel()


def log_of(seed, timing):
    log = []
    with World(seed, timing=timing) as world:
        program = world.add_host("a").run_program(lambda: trio.run(main, log))
        world.run_for(100)
        assert 50 < program.exits[0].at < 52
    return tuple(log)


@pytest.mark.parametrize("timing", ["ideal", "stalls"])
def test_the_seed_alone_decides_the_order_of_tasks(timing):
    logs = [log_of(seed, timing) for seed in range(3)]

    assert [log_of(seed, timing) for seed in range(3)] == logs
    assert len(set(logs)) > 1
    assert all(log[0] == b"x" and sorted(log[1:]) == [*range(5)] for log in logs)


def test_a_world_leaves_neither_threads_nor_the_name_of_trio():
    trio.run(trio.sleep, 0)
    log_of(0, "ideal")

    assert sniffio.thread_local.name is None
    assert trio.run(trio.to_thread.run_sync, abs, -1) == 1


def test_each_process_has_a_run_of_its_own():
    with World(0) as world:
        hosts = map(world.add_host, "ab")
        programs = [host.run_program(lambda: trio.run(trio.sleep, 2)) for host in hosts]
        world.run_for(1)
        assert sniffio.thread_local.name is None
        assert trio.run(trio.to_thread.run_sync, abs, -1) == 1
        world.run_for(2)

        assert [program.exits[0].status for program in programs] == [0, 0]
