"""The upkeep of a member: takes snapshots, truncates the log and removes compacted data."""

from collections.abc import AsyncIterator, Callable, Iterable
from typing import Final

from kactors.etcd.driver.driver import Driver
from kactors.etcd.server.snapshot import dump
from kactors.etcd.wakeup import Wakeup
from kactors.raft.messages import entry_bytes
from kactors.runtime import Event, checkpoint, open_nursery

#: Changes that are scrubbed before other tasks have their turn.
SCRUBBED_PER_TURN: Final = 500
#: Minimum changes or bytes between snapshots, as a divisor of the store's size.
_SHARE: Final = 4


class Upkeep:
    """Takes snapshots and removes compacted data in the background of a member.

    Args:
        driver: the Raft driver of the member.
        snapshot_entries, snapshot_bytes: the number and size of applied entries between two
            snapshots; whichever is reached first.
        catch_up_entries, catch_up_bytes: the maximum number and size of entries kept after a
            snapshot.
        log: called with each log message.
    """

    def __init__(
        self,
        driver: Driver,
        *,
        snapshot_entries: int,
        snapshot_bytes: int,
        catch_up_entries: int,
        catch_up_bytes: int,
        log: Callable[[str], None],
    ) -> None:
        self._driver = driver
        self._store = driver.applier.store
        self._snapshot_entries = snapshot_entries
        self._snapshot_bytes = snapshot_bytes
        self._catch_up_entries = catch_up_entries
        self._catch_up_bytes = catch_up_bytes
        self._log = log
        self._next_snapshot = driver.storage.log.snapshot.index + snapshot_entries
        self._next_bytes = snapshot_bytes
        self._snapshot_due = Wakeup()
        self._scrub_due = Wakeup()
        self._scrubbed = Event()

    def follow(self) -> None:
        """Check whether a snapshot or a removal is due after entries were applied; never waits."""
        if self._is_due():
            self._snapshot_due.set()
        if not self._store.mvcc.scrubbed:
            self._scrub_due.set()

    async def run(self) -> None:
        """Take snapshots and remove compacted data when due, until cancelled.

        Raises:
            BaseExceptionGroup: writing the log has failed.
        """
        async with open_nursery() as nursery:
            nursery.start_soon(self._run_snapshots)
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

    async def _run_snapshots(self) -> None:
        while True:
            await self._snapshot_due.wait()
            if self._is_due():
                await self.snapshot()
                self._wait_for_next()

    def _is_due(self) -> bool:
        return (
            self._store.applied_index >= self._next_snapshot
            or self._driver.applier.applied_bytes >= self._next_bytes
        )

    def _wait_for_next(self) -> None:
        """Compute when the next snapshot is due.

        A snapshot contains the whole state. The larger that is, the longer the interval, so that
        the cost of snapshots is never more than a few times that of the entries themselves.
        """
        mvcc = self._store.mvcc
        entries = max(self._snapshot_entries, len(mvcc.log) // _SHARE)
        size = max(self._snapshot_bytes, mvcc.size_bytes // _SHARE)
        self._next_snapshot = self._store.applied_index + entries
        self._next_bytes = self._driver.applier.applied_bytes + size

    def _kept_behind(self, index: int) -> int:
        """Return how many entries up to ``index`` to keep for members that lag slightly."""
        log = self._driver.storage.log
        size = retained = 0
        while retained < self._catch_up_entries and index - retained >= log.first_index:
            (entry,) = log.entries(index - retained, index - retained + 1)
            size += entry_bytes(entry)
            if size > self._catch_up_bytes:
                break
            retained += 1
        return retained

    async def snapshot(self) -> None:
        """Write a snapshot and truncate the log.

        If the disk has no space for it, the member continues and the log grows. The next
        attempt follows after the usual number of entries.

        Raises:
            WalBrokenError: writing the log has failed.
        """
        raft, storage = self._driver.raft, self._driver.storage
        metadata = raft.snapshot_metadata(self._store.applied_index)
        if metadata is None or metadata.index <= storage.log.snapshot.index:
            return
        pieces = _unhurried(dump(self._store))
        try:
            saved = await storage.save_snapshot(metadata, pieces)
        except OSError as problem:
            self._log(f"the snapshot at {metadata.index} could not be written: {problem}")
            return
        await storage.compact(saved, keep=self._kept_behind(saved.index))
        self._log(f"snapshot at {saved.index}, {saved.size_bytes} bytes")


async def _unhurried(pieces: Iterable[bytes]) -> AsyncIterator[bytes]:
    """Yield pieces, and let other tasks run between them."""
    for piece in pieces:
        yield piece
        await checkpoint()
