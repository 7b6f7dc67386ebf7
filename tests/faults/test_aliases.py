"""Every name of a host leads to it: in DNS, in addresses of actors and in faults."""

import asyncio
import socket

import pytest

from kactors.actors import RequestError, World
from kactors.faults import At, Cut, Drop, For, Isolate, Messages
from tests.actors.cast import Answer, Ask, serve

NAMES = [
    "DB.internal",
    "db.internal",
    "Db.Internal.",
    "api.example.com",
    "API.example.com.",
    "10.0.0.5",
]


@pytest.fixture
def world():
    with World(1) as world:
        world.add_host("DB.internal", aliases=["api.example.com", "10.0.0.5"])
        world.add_host("client")
        serve(world, at="DB.internal/server")
        yield world


async def ask(system, name):
    return await system.ref(f"{name}/server").request(Ask(1), timeout=1)


@pytest.mark.parametrize("name", NAMES)
def test_a_name_leads_to_its_host(world, name):
    async def resolve(_system):
        await asyncio.sleep(0)
        return socket.gethostbyname(name)

    assert world.call("client", resolve) == "10.0.0.5"
    assert world.call("client", ask, name) == Answer(1)


@pytest.mark.parametrize("name", NAMES[2:4])
@pytest.mark.parametrize(
    "fault",
    [
        Isolate,
        lambda name, **times: Cut("client", name, **times),
        lambda name, **times: Drop(Messages(target=f"{name}/server"), **times),
    ],
)
def test_a_fault_takes_any_name(world, name, fault):
    world.inject(fault(name, start=At(0), end=For(5)))
    world.run_for(0.1)

    with pytest.raises(RequestError):
        world.call("client", ask, "DB.internal")


def test_a_name_belongs_to_one_host(world):
    for name, aliases in (("other", ["db.internal"]), ("api.example.com", [])):
        with pytest.raises(ValueError, match="is a name of DB"):
            world.add_host(name, aliases=aliases)
