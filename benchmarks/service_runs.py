"""``python service_runs.py CASE RUNS`` prints the CPU time of a start and of a run of services.

It runs in any checkout: with `Start` where that exists, and otherwise with a new world for each
run, as an example of hypothesis has. Each run has one power failure. See `benchmarks.services`.
"""

import asyncio
import ctypes
import json
import os
import runpy
import shutil
import subprocess
import sys
import warnings
from collections.abc import Callable
from contextlib import ExitStack, closing, redirect_stderr, redirect_stdout, suppress
from functools import partial
from importlib.util import find_spec
from itertools import cycle, islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import httpx
import psutil

from kactors.actors import World

_GUIDES: Final = Path(__file__).parents[1] / "docs" / "guides"
_PR_SET_CHILD_SUBREAPER: Final = 36
_ORDERS: Final = 10

Case = tuple[Callable[[World], None], Callable[[World, str], None], tuple[str, ...]]
"""A setup, a run in which a given host loses power, and the hosts that take turns at that."""


def _cpu_seconds() -> float:
    """Return the CPU time of this process and of all that it has ever started."""
    this = psutil.Process()
    processes = this, *this.children(recursive=True)
    return float(sum(sum(process.cpu_times()[:4]) for process in processes))


def _bounce(world: World, host: str) -> None:
    world.crash(host)
    world.hosts[host].machine.restart()


def _tickets(host: str) -> Case:
    guide = runpy.run_path("test_tickets.py")

    def start(world: World) -> None:
        guide["start"](world)
        world.run_for(0.1)

    def run(world: World, host: str) -> None:
        _bounce(world, host)
        world.call("client", guide["buy_tickets"])
        assert world.call("client", guide["charges"]) == list(range(8)), "the run went wrong"

    return start, run, (host,)


async def _order(_system: object, orders: range) -> None:
    """Place orders, and wait until all are shipped."""
    async with (
        asyncio.timeout(120),
        httpx.AsyncClient(base_url="http://api:8000", timeout=2) as http,
    ):

        async def ask(method: str, path: str) -> Any:
            while True:
                await asyncio.sleep(0.5)
                with suppress(httpx.HTTPError):
                    return (await http.request(method, path)).raise_for_status().json()

        for order in orders:
            await ask("PUT", f"/orders/{order}")
        while not all((await ask("GET", "/orders")).values()):
            pass


def _shop(database: str) -> Case:
    """Return the shop, whose database is ``prepared``, made by ``initdb``, or in a ``folder``."""
    os.environ["FIXED"] = "yes"
    shop = runpy.run_path("shop.py")
    prefix, data = f"{shop['AS_POSTGRES']} {shop['BIN']}", shop["DATA"]
    create = f"{prefix}initdb --auth=trust {data}; echo host all all all trust >>{data}/pg_hba.conf"

    def start_postgres(host: Any) -> None:
        serve = f"{prefix}postgres -h 0.0.0.0 -D"
        script = f"sh -c 'if [ ! -d {data} ]; then {create}; sync; fi; exec {serve} {data}'"
        host.run_program(script if database == "initdb" else f"{serve} pgdata")

    def run(world: World, host: str) -> None:
        world.call("client", _order, range(2))
        _bounce(world, host)
        world.call("client", _order, range(2, _ORDERS))

    if database == "folder":
        from kactors.programs.native import disk_of

        with World() as world:
            host: Any = world.add_host("db")
            program = host.run_program(f"sh -c '{create}'")
            world.run_until(lambda: bool(program.exits))
            subprocess.run(["cp", "-a", f"{disk_of(host.machine)}{data}", "pgdata"], check=True)  # noqa: S603, S607 - it keeps the owner
    if database != "prepared":
        shop["start"].__globals__["start_postgres"] = start_postgres
    return shop["start"], run, ("api", "worker", "db", "redis")


def _measure(case: Case, runs: int, stack: ExitStack) -> tuple[float, float]:
    setup, run, hosts = case

    def new_world() -> World:
        world = World(1)
        setup(world)
        return world

    def run_and_end(host: str, world: World) -> None:
        with world:
            run(world, host)

    def in_new_world(function: Callable[[World], None]) -> object:
        function(new_world())
        return None

    began, first, execute = _cpu_seconds(), in_new_world, in_new_world
    if find_spec("kactors.testing.sweeps"):
        from kactors.testing.sweeps.start import Start

        start: Any = stack.enter_context(closing(Start(new_world)))
        first, execute = start.warm_up, start.in_copy
    first(partial(run_and_end, hosts[0]))
    ready = _cpu_seconds()
    for host in islice(cycle(hosts), runs):
        death = execute(partial(run_and_end, host))
        assert death is None, death
    return ready - began, (_cpu_seconds() - ready) / runs


def main(name: str, runs: int) -> None:
    """Measure a case such as ``services:wallet`` or ``orders:prepared`` in a copy of its folder."""
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # so that orphans are counted
    warnings.simplefilter("ignore")
    guide, _, variant = name.partition(":")
    with TemporaryDirectory() as folder, ExitStack() as stack:
        os.chdir(shutil.copytree(_GUIDES / guide, Path(folder, guide)))
        nowhere = stack.enter_context(Path(os.devnull).open("w"))
        with redirect_stdout(nowhere), redirect_stderr(nowhere):
            seconds = _measure((_shop if guide == "orders" else _tickets)(variant), runs, stack)
    print(json.dumps(seconds))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
