"""A replicated list. ``python replicas.py FOLDER`` leaves a snapshot, and entries after it."""

import asyncio
import sys
from functools import partial
from pathlib import Path

from kactors.actors import LiveWorld
from kactors.replication import LiveDisk, Replica, ReplicaClient, ReplicaConfig, SnapshotPolicy

VALUES = ["text", b"\x00\xff", 3, 4.5, None, {"key": [1, 2]}, True, -8, "ünï", 10]
CONFIG = ReplicaConfig(election_seconds=0.1, snapshots=SnapshotPolicy(entries=8))


class Journal:
    def __init__(self):
        self.values = []

    def apply(self, value):
        self.values.append(value)

    def query(self, _question):
        return self.values

    def snapshot(self):
        return self.values

    def restore(self, snapshot):
        self.values = snapshot


async def append(folder, values):
    """Append values to the list in a folder, and return the list."""

    async def work(system):
        client = ReplicaClient(system, "journal", ["a"])
        for value in values:
            await client.apply(value)
        return await client.query(None)

    async with LiveWorld() as world:
        host = world.add_host("a", disk=LiveDisk(folder))
        host.deploy(partial(Replica, Journal, ["a"], CONFIG), "journal")
        return await world.call("a", work)


if __name__ == "__main__":
    asyncio.run(append(Path(sys.argv[1]), VALUES))
