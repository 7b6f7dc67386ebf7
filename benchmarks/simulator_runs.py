"""The programs of `benchmarks.simulators`, and a process that runs them on one simulator.

``python -m benchmarks.simulator_runs SIMULATOR`` reads lines of a program and a number of seeds. It
answers each with the CPU milliseconds of one run, and imports kactors only to measure it.
"""

import asyncio
import gc
import sys
import time  # noqa: TID251 - a benchmark measures the machine
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final, NamedTuple

HOST: Final = "server"
PORT: Final = 7000


class Program(NamedTuple):
    """A client, and perhaps a function that starts a server on another host, at an address."""

    label: str
    client: Callable[[], Awaitable[object]]
    listen: Callable[[str], Awaitable[object]] | None = None


async def _nothing() -> None:
    asyncio.get_running_loop()


async def _switch() -> None:
    async def spin() -> None:
        for _ in range(500):
            await asyncio.sleep(0)

    await asyncio.gather(*(spin() for _ in range(10)))


async def _sleep() -> None:
    for _ in range(500):
        await asyncio.sleep(0.001)


async def _serve_echoes(address: str) -> object:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(asyncio.CancelledError):  # the end of the run
            while line := await reader.readline():
                writer.write(line)
            writer.close()

    return await asyncio.start_server(echo, address, PORT)


async def _ask_for_echoes() -> None:
    reader, writer = await asyncio.open_connection(HOST, PORT)
    for _ in range(200):
        writer.write(b"ping\n")
        assert await reader.readline() == b"ping\n"
    writer.close()


async def _serve_http(address: str) -> object:
    from aiohttp import web

    async def answer(_: object) -> web.Response:
        return web.Response(text="pong")

    return await asyncio.get_running_loop().create_server(web.Server(answer), address, PORT)


async def _request() -> None:
    import aiohttp

    async with aiohttp.ClientSession(f"http://{HOST}:{PORT}") as session:
        for _ in range(20):
            async with session.get("/") as response:
                assert await response.text() == "pong"


PROGRAMS: Final = {
    "empty": Program("an empty run", _nothing),
    "switches": Program("5,000 switches among ten tasks", _switch),
    "sleeps": Program("500 sleeps", _sleep),
    "echoes": Program("200 echoes between two hosts", _ask_for_echoes, _serve_echoes),
    "aiohttp": Program("20 requests with aiohttp", _request, _serve_http),
}


def _on_kactors(program: Program, seeds: int) -> None:
    from kactors.actors import World

    async def on_loop(_: object, function: Any, *arguments: Any) -> None:
        asyncio.get_running_loop()  # only a function that names asyncio gets a loop
        await function(*arguments)

    for seed in range(seeds):
        with World(seed) as world:
            world.add_host("client")
            if program.listen:
                world.add_host(HOST)
                world.call(HOST, on_loop, program.listen, "0.0.0.0")  # noqa: S104 - simulated
            world.call("client", on_loop, program.client)
            if program.listen:
                world.run_for(1)  # until the server's handlers have ended


async def _on_hosts(program: Program, spawn: Callable[[str, Any], Awaitable[object]]) -> None:
    """Run a program in a simulator that has one loop for all hosts."""
    if program.listen:
        await spawn(HOST, program.listen(HOST))
    await spawn("client", program.client())
    if program.listen:
        await asyncio.sleep(1)


def _on_simloop(program: Program, seeds: int) -> None:
    import simloop

    async def main() -> None:
        loop: Any = asyncio.get_running_loop()
        await _on_hosts(program, lambda host, work: loop.net.host(host).create_task(work))

    if failure := simloop.explore(main, range(seeds)):
        raise failure.exception


def _on_simloom(program: Program, seeds: int) -> None:
    import simloom

    async def main(world: Any) -> None:
        await _on_hosts(program, lambda host, work: world.host(host).spawn(work))

    for seed in range(seeds):  # with the options of `simloom.test`
        simloom.run(main, seed=seed, virtual_time=True, seed_randomness=True)


def _on_detangle(program: Program, seeds: int) -> None:
    import detangle

    async def main() -> None:
        await _on_hosts(program, lambda host, work: detangle.spawn(work, host=host))

    detangle.explore(main, runs=seeds, seed=0, shrink=False, database=False)


SIMULATORS: Final = {
    "kactors": _on_kactors,
    "simloop": _on_simloop,
    "simloom": _on_simloom,
    "detangle": _on_detangle,
}


def milliseconds(simulator: str, program: Program, seeds: int) -> float:
    """Return the mean CPU time of a run, and fail unless the client has ended in every run."""
    ended = []

    async def client() -> None:
        ended.append(await program.client())

    gc.freeze()  # two simulators collect all garbage after each run, and so would scan the modules
    began = time.thread_time()
    SIMULATORS[simulator](program._replace(client=client), seeds)
    seconds = time.thread_time() - began
    assert len(ended) == seeds, f"{simulator} has finished {len(ended)} of {seeds} runs"
    return 1000 * seconds / seeds


if __name__ == "__main__":
    for request in sys.stdin:
        name, count = request.split()
        print(milliseconds(sys.argv[1], PROGRAMS[name], int(count)), flush=True)
