"""Entities. ``python accounts.py FOLDER BACKUP`` leaves a snapshot, and entries after it."""

import asyncio
import sys
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from kactors.actors import LiveWorld, Request, message, serves
from kactors.entities import Entity, EntityClient, deploy_entities, record
from kactors.replication import LiveDisk, ReplicaConfig, SnapshotPolicy

CONFIG = ReplicaConfig(election_seconds=0.1, snapshots=SnapshotPolicy(entries=12))
CENTURY_SECONDS = 100 * 365 * 24 * 3600


@message("stored.deposit")
class Deposit(Request[int]):
    amount: int


@dataclass
class Balance:
    amount: int = 0


class Account(Entity[Balance]):
    @serves
    def deposit(self, request: Deposit) -> int:
        if request.amount:
            self.state.amount += request.amount
            self.remind("interest", Deposit(1), CENTURY_SECONDS)
            if request.amount > 1 and hasattr(self, "publish"):  # 0.3.0 has no events
                self.publish(request.amount)
        return self.state.amount


@asynccontextmanager
async def bank(folder):
    async with LiveWorld() as world:
        host = world.add_host("a", disk=LiveDisk(folder))
        deploy_entities(host, [Account], ["a"], replicas=CONFIG)
        yield EntityClient(host.system, ["a"])


async def write(folder, backup):
    async with bank(folder) as client:
        if hasattr(client, "backup"):  # 0.3.0 has no deletions and no backups
            await client.ref(Account, "closed").request(Deposit(5))
            await client.ref(Account, "closed").delete()
            while await client.backup(backup):  # until its row has become the floor
                await asyncio.sleep(0.2)
        for number in range(1, 13):
            await client.ref(Account, f"{number:02}").request(Deposit(number))
        if hasattr(client, "backup"):
            await client.backup(backup)


if __name__ == "__main__":
    record._REMOVAL_MS = 0
    asyncio.run(write(Path(sys.argv[1]), Path(sys.argv[2])))
