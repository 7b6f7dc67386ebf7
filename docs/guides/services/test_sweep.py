import contextlib

import httpx

from kactors.testing import sweep


def start(world):
    wallet = world.add_host("wallet", aliases=["wallet.internal"])
    wallet.run_program("uvicorn wallet:app --host 0.0.0.0")
    world.add_host("tickets").run_program("python tickets.py")


async def buy_tickets():
    bought = []
    async with httpx.AsyncClient(timeout=30) as http:
        for ticket in range(3):
            with contextlib.suppress(httpx.HTTPError):
                (await http.post(f"http://tickets:8080/tickets/{ticket}")).raise_for_status()
                bought.append(ticket)
    return bought


def check_charges(bought):
    charged = httpx.get("http://wallet:8000/charges").json()
    assert len(charged) == len(set(charged))
    assert set(bought) <= set(charged)


def test_each_ticket_is_charged_once():
    sweep(start, buy_tickets, check_charges)
