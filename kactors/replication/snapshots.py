"""Taking snapshots of a state machine in the background, and truncating the log behind them."""

from collections.abc import AsyncIterator, Callable, Iterable
from typing import Any, Final

from kactors.raft.messages import entry_bytes
from kactors.replication.config import SnapshotPolicy
from kactors.replication.driver import Driver
from kactors.replication.errors import SnapshotFailed
from kactors.replication.wakeup import Wakeup
from kactors.runtime import checkpoint, sleep

#: Minimum entries or bytes between snapshots, as a divisor of the state's size.
_SHARE: Final = 4


class Snapshotter:
    """Takes the snapshots of one member.

    Args:
        driver: the member's driver.
        policy: when to take snapshots.
        dump: captures the state at once, and returns its encoded form in pieces.
        size: returns the number of items in the state, and its size in bytes.
        log: called with a message for each snapshot.
        warn: called with a message for each snapshot that could not be written.
    """

    def __init__(
        self,
        driver: Driver[Any, Any, Any],
        policy: SnapshotPolicy,
        *,
        dump: Callable[[], Iterable[bytes]],
        size: Callable[[], tuple[int, int]],
        log: Callable[[str], None],
        warn: Callable[[str], None],
    ) -> None:
        self._driver = driver
        self._store = driver.applier.store
        self._policy = policy
        self._dump = dump
        self._size = size
        self._log = log
        self._warn = warn
        self._next_index = driver.storage.log.snapshot.index + policy.entries
        self._next_bytes = policy.size_bytes
        self._replaced_index = 0
        self._is_writing = False
        self._due = Wakeup()

    def follow(self) -> None:
        """Check whether a snapshot is due after entries were applied; never waits."""
        storage = self._driver.storage
        if self._replaced_index < storage.unreadable_index == storage.log.snapshot.index:
            index = self._replaced_index = storage.unreadable_index
            self._warn(f"the snapshot at {index} is damaged or missing, and will be replaced")
            self._next_index = index + 1
        if self._is_due():
            self._due.set()

    async def run(self) -> None:
        """Take snapshots when they are due, until cancelled.

        Raises:
            WalBrokenError: writing the log has failed.
        """
        with self._driver.until_closed():
            while True:
                await self._due.wait()
                if self._is_due():
                    await self.snapshot()
                    self._schedule_next()

    def _is_due(self) -> bool:
        return (
            self._store.applied_index >= self._next_index
            or self._driver.applier.applied_bytes >= self._next_bytes
        )

    def _schedule_next(self) -> None:
        """Compute when the next snapshot is due.

        A snapshot contains the whole state. The larger that is, the longer the interval, so that
        the cost of snapshots is never more than a few times that of the entries themselves.
        """
        items, size_bytes = self._size()
        self._next_index = self._store.applied_index + max(self._policy.entries, items // _SHARE)
        self._next_bytes = self._driver.applier.applied_bytes + max(
            self._policy.size_bytes, size_bytes // _SHARE
        )

    def _kept_behind(self, index: int) -> int:
        """Return how many entries up to ``index`` to keep for members that lag slightly."""
        log = self._driver.storage.log
        size = retained = 0
        while retained < self._policy.catch_up_entries and index - retained >= log.first_index:
            (entry,) = log.entries(index - retained, index - retained + 1)
            size += entry_bytes(entry)
            if size > self._policy.catch_up_bytes:
                break
            retained += 1
        return retained

    async def snapshot(self) -> None:
        """Write a snapshot and truncate the log.

        If the disk has no space for it, or the state cannot be encoded, the member continues and
        the log grows. The next attempt follows after the usual number of entries.

        Raises:
            WalBrokenError: writing the log has failed.
        """
        while self._is_writing:  # the checkpoint of a lock would change the order of all runs
            await sleep(self._driver.tick_seconds)
        self._is_writing = True
        try:
            await self._write()
        finally:
            self._is_writing = False

    async def _write(self) -> None:
        raft, storage = self._driver.raft, self._driver.storage
        metadata = raft.snapshot_metadata(self._store.applied_index)
        if metadata is None or metadata.index <= storage.log.snapshot.index:
            # This deletes older snapshots, or those from a leader would pile up.
            await storage.compact(storage.log.snapshot, keep=storage.log.snapshot.index)
            return
        try:
            saved = await storage.save_snapshot(metadata, _unhurried(self._dump()))
        except (OSError, SnapshotFailed) as problem:
            self._warn(f"the snapshot at {metadata.index} could not be written: {problem}")
            return
        await storage.compact(saved, keep=self._kept_behind(saved.index))
        self._log(f"snapshot at {saved.index}, {saved.size_bytes} bytes")


async def _unhurried(pieces: Iterable[bytes]) -> AsyncIterator[bytes]:
    """Yield pieces, and let other tasks run between them."""
    for piece in pieces:
        yield piece
        await checkpoint()
