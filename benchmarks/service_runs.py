"""``python service_runs.py CASE RUNS`` prints the CPU time of a start and of a run of services.

It runs in any checkout from 0.3.0 on. Each run has one power failure. See `benchmarks.services`.
"""

import asyncio
import ctypes
import json
import os
import runpy
import shutil
import sys
import warnings
from collections.abc import Callable
from contextlib import ExitStack, closing, redirect_stderr, redirect_stdout
from functools import partial
from importlib.util import find_spec
from itertools import cycle, islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import httpx
import psutil

from kactors.actors import World
from kactors.testing.sweeps.start import Start

_GUIDES: Final = Path(__file__).parents[1] / "docs" / "guides"
_PR_SET_CHILD_SUBREAPER: Final = 36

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


def _start_shop_with_recipes(world: World) -> None:
    """Start the shop as kactors 0.3 can, which migrates in each run."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    server = f"setpriv --reuid=postgres --regid=postgres --init-groups {programs}"
    data, database = "/var/lib/postgresql/data", world.add_host("db")
    database.prepare_disk(f"{server}/initdb --auth=trust --no-sync {data}")
    database.prepare_disk(f"sh -c 'echo host all all all trust >> {data}/pg_hba.conf'")
    database.run_program(f"{server}/postgres -D {data} -h 0.0.0.0")
    options = "--protected-mode no --appendonly yes --appendfsync always --dir /var/lib"
    world.add_host("redis").run_program(f"redis-server {options}")
    world.run_for(1)
    world.add_host("release").run_program("env python manage.py migrate --run-syncdb")
    world.run_for(1)
    world.add_host("web").run_program("env PORT=8000 gunicorn shop.wsgi")
    world.add_host("worker").run_program("env celery -A shop worker --concurrency 1")
    world.run_for(3)


async def _order(_system: object, number: int) -> None:
    """Place an order, and give the worker time for it."""
    await asyncio.sleep(3)
    async with httpx.AsyncClient(verify=False) as http:  # noqa: S501 - there is no TLS
        (await http.post(f"http://web:8000/orders/{number}")).raise_for_status()
    await asyncio.sleep(3)


def _shop(_variant: str) -> Case:
    start = _start_shop_with_recipes
    if find_spec("kactors.testing.servers"):
        start = runpy.run_path("test_orders.py")["start"]

    def setup(world: World) -> None:
        if find_spec("kactors.programs.placement"):  # which a sweep finds out before its runs
            from kactors.programs.placement import real_processes

            real_processes(world).update((("web", "gunicorn"), ("worker", "celery")))
        start(world)
        world.add_host("client")

    def run(world: World, host: str) -> None:
        world.call("client", _order, 1)
        _bounce(world, host)
        world.call("client", _order, 2)

    return setup, run, ("web", "worker", "db", "redis")


def _measure(case: Case, runs: int, stack: ExitStack) -> tuple[float, float]:
    setup, run, hosts = case

    def new_world() -> World:
        world = World(1)
        setup(world)
        return world

    def run_and_end(host: str, world: World) -> None:
        with world:
            run(world, host)

    began, start = _cpu_seconds(), stack.enter_context(closing(Start(new_world)))
    start.warm_up(partial(run_and_end, hosts[0]))
    ready = _cpu_seconds()
    for host in islice(cycle(hosts), runs):
        death = start.in_copy(partial(run_and_end, host))
        assert death is None, death
    return ready - began, (_cpu_seconds() - ready) / runs


def main(name: str, runs: int) -> None:
    """Measure a case such as ``services:wallet`` or ``orders`` in a copy of its folder."""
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
