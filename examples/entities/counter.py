"""One process of a replicated counter. Run it three times, with the arguments a, b and c."""

import asyncio
import sys

from kactors.actors import Request, message, serves
from kactors.entities import Entity, open_node

PEERS = {"a": "127.0.0.1:7001", "b": "127.0.0.1:7002", "c": "127.0.0.1:7003"}


@message("counter.add")
class Add(Request[int]):
    amount: int


class Counter(Entity[int]):
    @serves
    def add(self, request: Add) -> int:
        self.state += request.amount
        return self.state


async def main(name: str) -> None:
    async with open_node([Counter], name, PEERS, f"data/{name}", tls=None) as node:
        print(await node.ref(Counter, "starts").request(Add(1)), flush=True)
        await node.wait_for_signal()


asyncio.run(main(sys.argv[1]))
