"""A host or a client that runs with release 0.3.0 and with this one: ``NAME DIRECTORY``."""

import asyncio
import json
import logging
import sys
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import kactors
from kactors.actors import LiveWorld, Request, handles, message, serves
from kactors.entities import Entity, EntityClient, PostgresStore, deploy_entities, record
from kactors.replication import LiveDisk, ReplicaConfig, SnapshotPolicy
from kactors.transport import TcpTransport

IDS = [str(number) for number in range(8)]
#: Each reminder takes a commit of its own, so one for each request would fall ever further behind.
REMINDER_STEP = 8


@message("tests.upgrade.add")
class Add(Request[int]):
    """Counts for a client, and may set a reminder; the answer is that client's count."""

    client: str


@message("tests.upgrade.mark")
class Mark:
    """Counts under a name."""

    name: str


@message("tests.upgrade.greet")
class Greet:
    """Posts to another entity and publishes its id, which release 0.3.0 cannot do."""

    other: str


@message("tests.upgrade.get_counts")
class GetCounts(Request[dict[str, int]]):
    """Asks for the counts."""


@dataclass
class Sheet:
    """Counts, by their names."""

    counts: dict[str, int] = field(default_factory=dict)


class Tally(Entity[Sheet]):
    """Counts the requests of each client, their reminders, and the ticks since the first one."""

    @serves
    def add(self, request: Add) -> int:
        if not self.state.counts:
            self.remind("ticks", Mark("ticks"), 1, every=1)
        self.mark(Mark(request.client))
        count = self.state.counts[request.client]
        if count % REMINDER_STEP == 0:
            self.remind(f"{request.client} {count}", Mark("reminders"), 2)
        return count

    @handles
    def mark(self, mark: Mark) -> None:
        self.state.counts[mark.name] = self.state.counts.get(mark.name, 0) + 1

    @handles
    def greet(self, greet: Greet) -> None:
        self.entity(Tally, greet.other).post(Mark("posts"))
        self.publish(greet.other)

    @serves
    def get_counts(self, _: GetCounts) -> dict[str, int]:
        return self.state.counts


async def add_until(signalled, client, name):
    """Add to all entities in rounds, check each answer, and return the number of rounds."""
    rounds = 0
    while not signalled.done():
        rounds += 1
        counts = await asyncio.gather(*(client.ref(Tally, one).request(Add(name)) for one in IDS))
        assert counts == [rounds] * len(IDS), (rounds, counts)
        await asyncio.wait([signalled], timeout=0.1)
    return rounds


async def run(name, directory):
    peers, table = json.loads((directory / "settings.json").read_text())

    def transport(life):
        listen = peers.get(name)
        return TcpTransport(host=name, incarnation=life, listen=listen, peers=peers, tls=None)

    async with LiveWorld() as world:
        signalled = asyncio.create_task(world.wait_for_signal())
        host = world.add_host(name, transport, disk=LiveDisk(directory / name))
        if name in peers:
            store = partial(PostgresStore, *table) if table else None
            replicas = ReplicaConfig(snapshots=SnapshotPolicy(entries=100 if store is None else 6))
            deploy_entities(host, [Tally], peers, store=store, replicas=replicas)
            await signalled
        else:
            rounds = await add_until(signalled, EntityClient(host.system, peers, timeout=120), name)
            (directory / f"{name}.rounds").write_text(str(rounds))


if __name__ == "__main__":
    record._REMOVAL_MS = 0  # the row of a deleted entity goes with its next check
    logging.basicConfig(level="INFO")
    logging.getLogger(__name__).info("runs %s", kactors.__file__)
    asyncio.run(run(sys.argv[1], Path(sys.argv[2])))
