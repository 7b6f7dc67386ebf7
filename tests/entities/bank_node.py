"""One process of a bank, whose purses count the coins between each other."""

import asyncio
import json
import sys
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from kactors.actors import Request, handles, message, serves
from kactors.entities import Entity, PostgresStore, open_node


@message("tests.bank_node.transfer")
class Transfer:
    """Moves a coin to another purse."""

    receiver: str


@message("tests.bank_node.credit")
class Credit:
    """A coin, with its number among those from its payer to this purse."""

    payer: str
    number: int


@dataclass
class Coins:
    """The numbers of the coins to and from each other purse, and of those out of order."""

    paid: dict[str, int] = field(default_factory=dict)
    received: dict[str, int] = field(default_factory=dict)
    misplaced: int = 0


@message("tests.bank_node.count")
class Count(Request[Coins]):
    """Asks for the state."""


class Purse(Entity[Coins]):
    """Publishes the number of all coins that it has paid."""

    @handles
    def transfer(self, transfer: Transfer) -> None:
        paid = self.state.paid
        paid[transfer.receiver] = paid.get(transfer.receiver, 0) + 1
        self.entity(Purse, transfer.receiver).post(Credit(self.id, paid[transfer.receiver]))
        self.publish(sum(paid.values()))

    @handles
    def credit(self, credit: Credit) -> None:
        received = self.state.received
        received[credit.payer] = received.get(credit.payer, 0) + 1
        self.state.misplaced += received[credit.payer] != credit.number

    @serves
    def count(self, _: Count) -> Coins:
        return self.state


async def serve():
    name, directory = sys.argv[1], Path(sys.argv[2])
    peers, table = json.loads((directory / "settings.json").read_text())
    store = partial(PostgresStore, *table) if table else None
    async with open_node([Purse], name, peers, directory / name, tls=None, store=store) as node:
        signalled = asyncio.create_task(node.wait_for_signal())
        while not (node.is_ready or signalled.done()):
            await asyncio.wait([signalled], timeout=0.05)
        (directory / f"{name}.ready").touch()
        await signalled
