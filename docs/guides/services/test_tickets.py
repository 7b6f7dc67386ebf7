import asyncio

import httpx
from hypothesis import given

from kactors.actors import World
from kactors.faults import Cut, Pause
from kactors.testing import fault_plans, seeds, simulation_settings


def start(world):
    wallet = world.add_host("wallet", aliases=["wallet.internal"])
    wallet.run_program("uvicorn wallet:app --host 0.0.0.0 --log-level warning")
    world.add_host("tickets").run_program("python tickets.py")
    world.add_host("client")
    world.wait_for_port("tickets", 8080)


async def buy_tickets(_system):
    async with httpx.AsyncClient(timeout=30) as http:
        for ticket in range(8):
            await asyncio.sleep(0.5)
            await http.post(f"http://tickets:8080/tickets/{ticket}")


async def charges(_system):
    await asyncio.sleep(5)  # until the faults are over
    async with httpx.AsyncClient() as http:
        return (await http.get("http://wallet:8000/charges")).json()


@simulation_settings(max_examples=20)
@given(seeds(), fault_plans(["tickets", "wallet"], seconds=4, kinds=[Cut, Pause]))
def test_no_ticket_is_charged_twice(seed, plan):
    with World(seed) as world:
        start(world)
        world.inject(plan)
        world.call("client", buy_tickets)
        charged = world.call("client", charges)
        assert len(charged) == len(set(charged))


@simulation_settings(max_examples=10)
@given(seeds())
def test_charges_survive_a_power_failure(seed):
    with World(seed) as world:
        start(world)
        world.call("client", buy_tickets)
        world.crash("wallet")
        world.hosts["wallet"].machine.restart()
        assert world.call("client", charges) == list(range(8))
