"""The upkeep of a member: takes snapshots, truncates the log and removes compacted data."""

from collections.abc import Callable
from typing import Final

from kactors.etcd.driver.driver import Driver
from kactors.etcd.server.snapshot import dump
from kactors.replication.config import SnapshotPolicy
from kactors.replication.snapshots import Snapshotter
from kactors.replication.wakeup import Wakeup
from kactors.runtime import Event, checkpoint, open_nursery

#: Changes that are scrubbed before other tasks have their turn.
SCRUBBED_PER_TURN: Final = 500


class Upkeep:
    """Takes snapshots and removes compacted data in the background of a member.

    Args:
        driver: the Raft driver of the member.
        policy: when to take snapshots.
        log: called with each log message.
    """

    def __init__(self, driver: Driver, policy: SnapshotPolicy, log: Callable[[str], None]) -> None:
        store = self._store = driver.applier.store
        self._snapshots = Snapshotter(
            driver,
            policy,
            dump=lambda: dump(store),
            size=lambda: (len(store.mvcc.log), store.mvcc.size_bytes),
            log=log,
            warn=log,
        )
        self._scrub_due = Wakeup()
        self._scrubbed = Event()

    def follow(self) -> None:
        """Check whether a snapshot or a removal is due after entries were applied; never waits."""
        self._snapshots.follow()
        if not self._store.mvcc.scrubbed:
            self._scrub_due.set()

    async def run(self) -> None:
        """Take snapshots and remove compacted data when due, until cancelled.

        Raises:
            BaseExceptionGroup: writing the log has failed.
        """
        async with open_nursery() as nursery:
            # A task's name decides its order among simultaneous ones, so another name changes all
            # runs.
            nursery.start_soon(self._snapshots.run, name="Upkeep._run_snapshots")
            nursery.start_soon(self._run_scrubbing)

    async def wait_scrubbed(self) -> None:
        """Wait until all compacted data is removed."""
        while not self._store.mvcc.scrubbed:
            self._scrub_due.set()
            await self._scrubbed.wait()

    async def _run_scrubbing(self) -> None:
        while True:
            await self._scrub_due.wait()
            while not self._store.mvcc.scrub(SCRUBBED_PER_TURN):
                await checkpoint()
            done, self._scrubbed = self._scrubbed, Event()
            done.set()

    async def snapshot(self) -> None:
        """Write a snapshot and truncate the log; see `Snapshotter.snapshot`."""
        await self._snapshots.snapshot()
