"""Races of real machines happen with some seed, and impossible schedules with none."""

import asyncio
import random  # noqa: TID251 - as in users' programs, which get their host's numbers
from contextlib import suppress
from pathlib import Path

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from kactors import runtime
from kactors.actors import Actor, Request, World, handles, message, serves
from kactors.transport.latency import Constant
from kactors.transport.link import same_everywhere

pytestmark = pytest.mark.slow

exploring = pytest.mark.parametrize("timing", ["varied", "stalls"])


@message("timing.deposit")
class Deposit:
    """Adds a seat."""


@message("timing.seats")
class Seats(Request[int]):
    """Asks for the number of seats."""


@message("timing.buy")
class Buy(Request[int]):
    """Takes a seat, if there is one."""

    buyer: int = 0


class Office(Actor):
    """Has a seat, and awaits a free lock between checking and selling it."""

    async def on_start(self):
        self.seats, self.lock, self.buyers = 1, runtime.Lock(), []

    @handles
    async def deposit(self, _: Deposit):
        self.seats += 1

    @serves
    def count(self, _: Seats) -> int:
        return self.seats

    @serves
    async def buy(self, buy: Buy) -> int:
        self.buyers.append(buy.buyer)
        if self.seats <= 0:
            return -self.buyers.index(buy.buyer)
        async with self.lock:
            self.seats -= 1
        return 1


def results(client, *, server=None, seeds=20, **settings):
    """Return the different results of a client; another host has an office and the server."""
    results = set()
    for seed in range(seeds):
        with World(seed, **settings) as world:
            world.add_host("server").deploy(Office, "office")
            world.add_host("client")
            if server:
                world.call("server", server)
            world.run_for(1)
            results.add(world.call("client", client))
    return results


async def deposit_and_count(system):
    office = system.ref("server/office")
    office.send(Deposit())
    return await office.request(Seats())


async def two_buyers(system):
    office = system.ref("server/office")
    return (await asyncio.gather(office.request(Buy()), office.request(Buy()))).count(1)


async def close_timers(_system):
    async def load():
        await asyncio.gather(asyncio.sleep(0.0102))

    loading = asyncio.create_task(load())
    await asyncio.sleep(0.0105)
    is_loaded = loading.done()
    await loading
    return is_loaded


async def leaking_pool(_system):
    """Return whether a slot is lost, because a waiter is cancelled just after it was given one."""
    free, waiters = 2, []

    async def request():
        nonlocal free
        if free:
            free -= 1
        else:
            waiters.append(asyncio.get_running_loop().create_future())
            await waiters[-1]
        try:
            await asyncio.sleep(random.uniform(0, 0.02))
            await asyncio.sleep(0)
        finally:
            waiters[:] = [waiter for waiter in waiters if not waiter.done()]
            if waiters:
                waiters.pop(0).set_result(None)
            else:
                free += 1

    async def caller():
        for _ in range(10):
            with suppress(TimeoutError):
                async with asyncio.timeout(random.uniform(0.02, 0.1)):
                    await request()

    await asyncio.gather(*(caller() for _ in range(20)))
    return free < 2


@pytest.mark.parametrize(
    ("client", "ideal", "real"),
    [
        (deposit_and_count, 2, 1),
        (two_buyers, 1, 2),
        (close_timers, True, False),
        (leaking_pool, False, True),
    ],
)
def test_a_race_within_a_turn_needs_more_than_the_ideal_timing(client, ideal, real):
    assert results(client) == {ideal, real}
    assert results(client, timing="ideal", seeds=5) == {ideal}


async def measure_first_read(_system):
    async def handle(reader, writer):
        writer.write(await reader.readline())
        writer.write(b"%d\n" % len(await reader.read(65_536)))
        await reader.read()
        writer.close()

    await asyncio.start_server(handle, "0.0.0.0", 7000)


def first_reads(*writes, **settings):
    async def client(_system):
        reader, writer = await asyncio.open_connection("server", 7000)
        writer.write(b"hello\n")
        await reader.readline()
        for size in writes:
            writer.write(bytes(size))
        size = int(await reader.readline())
        writer.close()
        return size

    return results(client, server=measure_first_read, **settings)


def test_tcp_splits_a_long_write_only_where_a_packet_ends():
    assert {size % 1448 for size in first_reads(50_000) - {50_000}} == {0}
    assert first_reads(1448) == {1448}


def test_tcp_joins_short_writes_and_may_split_one_that_shares_a_packet():
    assert first_reads(1000, 1000, seeds=60) == {1000, 1448, 2000}


@exploring
def test_requests_that_arrive_together_begin_in_their_order(timing):
    async def client(system):
        office = system.ref("server/office")
        await office.request(Buy(-1))
        return tuple(await asyncio.gather(*(office.request(Buy(number)) for number in range(5))))

    assert results(client, timing=timing) == {(-1, -2, -3, -4, -5)}


@exploring
def test_the_ready_queue_of_asyncio_stays_first_in_first_out(timing):
    async def client(system):
        order = []

        async def step(number):
            for _ in range(15):
                order.append(number)
                system.ref("server/office").send(Deposit())
                await asyncio.sleep(0)

        await asyncio.gather(*map(step, range(3)))
        return tuple(order)

    assert results(client, timing=timing) == {(0, 1, 2) * 15}


@pytest.mark.parametrize("sleep", [runtime.sleep, asyncio.sleep], ids=["kernel", "asyncio"])
def test_only_stalls_delay_a_timer_that_has_no_other_within_a_millisecond(sleep):
    async def measure(system, seconds, delays):
        begin = runtime.current_time()
        await sleep(seconds)
        await runtime.checkpoint()
        system.ref("server/office").send(Deposit())
        await runtime.checkpoint()
        delays.append(runtime.current_time() - begin - seconds)

    async def client(system):
        delays = []
        async with runtime.open_nursery() as nursery:
            for milliseconds in range(1, 4):
                nursery.start_soon(measure, system, milliseconds / 1000, delays)
        return max(delays) > 0.000_05

    async def on_loop(system):
        asyncio.get_running_loop()
        return await client(system)

    main = on_loop if sleep is asyncio.sleep else client
    assert results(main) == {False}
    assert results(main, timing="stalls") == {False, True}


def test_latencies_keep_their_mean_and_given_ones_stay_exact():
    async def client(system):
        begin = runtime.current_time()
        for _ in range(500):
            await system.ref("server/office").request(Seats())
        return round(runtime.current_time() - begin, 6)

    (ideal,) = results(client, seeds=1)
    assert all(0.6 * ideal < seconds < 1.5 * ideal for seconds in results(client, seeds=10))
    assert results(client, seeds=10, latency_of=same_everywhere(Constant(0.001))) == {1.0}


@exploring
def test_the_seeds_0_and_1_are_calm_and_a_trace_changes_no_run(timing):
    def digest(seed, **settings):
        with World(seed, **settings) as world:
            world.add_host("server").deploy(Office, "office")
            world.add_host("client")
            world.run_for(1)
            world.call("client", two_buyers)
            return world.digest

    digests = [digest(seed, timing=timing) for seed in range(10)]
    ideal = [digest(seed, timing="ideal") for seed in range(10)]
    assert digests[:2] == ideal[:2]
    assert digests != ideal
    assert digests == [digest(seed, timing=timing, trace=True) for seed in range(10)]


def test_an_unknown_timing_is_refused():
    with pytest.raises(ValueError, match="use one of ideal, varied, stalls"):
        World(timing="busy")


def test_the_example_of_the_manual_runs():
    page = Path(__file__).parents[3] / "docs" / "guides" / "races.md"
    (example,) = Sybil(parsers=[PythonCodeBlockParser()]).parse(page).examples()
    example.evaluate()
