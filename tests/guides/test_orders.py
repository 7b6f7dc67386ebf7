"""The recipes for PostgreSQL and Redis keep data in a power failure, and the shop has its bug."""

import asyncio
import runpy
import shutil
import sys

import httpx
import pytest

from kactors.actors import World
from kactors.programs.native import NativeUnavailable, check_available
from tests.guides.programs import GUIDES
from tests.testing.sweeps.test_sweep import called_with

pytestmark = pytest.mark.slow


@pytest.fixture
def shop(monkeypatch):
    pytest.importorskip("arq")
    monkeypatch.chdir(GUIDES / "orders")
    shop = runpy.run_path("shop.py")
    if not (shutil.which(f"{shop['BIN']}postgres") and shutil.which("redis-server")):
        pytest.skip("apt-get install postgresql redis-server")
    try:
        check_available(images=True)
    except NativeUnavailable as reason:
        pytest.skip(str(reason))
    return shop


async def ask(_system, method, path):
    await asyncio.sleep(3)
    async with httpx.AsyncClient() as http:
        return (await http.request(method, f"http://api:8000{path}")).raise_for_status().json()


def test_an_order_and_its_job_survive_a_power_failure_of_all_servers(shop):
    with World(seed=1) as world:
        shop["start"](world)
        world.crash("worker")
        world.call("client", ask, "PUT", "/orders/7")
        for name in ("db", "redis", "api"):
            world.crash(name)
        for name in ("db", "redis", "api", "worker"):
            world.hosts[name].machine.restart()
            world.run_for(1)

        assert world.call("client", ask, "GET", "/orders") == {"7": True}


@pytest.mark.usefixtures("shop")
def test_a_sweep_finds_an_order_that_never_ships(monkeypatch, tmp_path):
    monkeypatch.syspath_prepend(GUIDES / "orders")
    monkeypatch.delenv("FIXED", raising=False)
    test = runpy.run_path("test_orders.py")["test_every_order_ships"]
    del sys.modules["shop"]

    with (
        called_with(replays=tmp_path, max_time_s=3600),
        pytest.raises(AssertionError, match="the check failed, with AssertionError at test_orders"),
    ):
        test()
