"""The files of a member's log."""

import attrs
import pytest

from kactors.raft import Configuration, Entry, HardState, Ready, SnapshotMetadata
from kactors.raft.ready import Chunk
from kactors.replication.log_records import ENTRIES, EntryBatch, Position
from kactors.replication.state import StateStorage
from kactors.replication.storage import WAL_DIRECTORY
from kactors.storage.recovery import read_log
from kactors.storage.sim_disk import SimDisk
from kactors.wire import decode
from tests.replication.test_log_records import HEAD
from tests.storage.driver import drive, immediate


@pytest.mark.parametrize("restarts", [False, True])
def test_compaction_deletes_exactly_the_segments_of_the_removed_entries(restarts) -> None:
    disk, options = SimDisk(), {"segment_bytes": 1024, "preallocate": False}
    head = attrs.evolve(HEAD, hard_state=HardState(), start=Position(0, 0))

    async def first_stored_entry() -> int:
        await StateStorage.create(disk, head, None, **options)
        storage = await StateStorage.open(disk, **options)
        for index in range(1, 9):  # each of these fills a segment
            entries = (Entry(index, index, bytes(1024)),)
            state = HardState(term=index, commit_index=index)
            await storage.write([Ready(index, state, entries, must_sync=True)])
        if restarts:
            await storage.close()
            storage = await StateStorage.open(disk, **options)
        await storage.compact(SnapshotMetadata(5, 5, Configuration((2,))), keep=0)
        records = (await read_log(disk, WAL_DIRECTORY)).records
        first = next(record for record in records if record.type == ENTRIES)
        return decode(first.payload, EntryBatch).entries[0].index

    with immediate():
        assert drive(first_stored_entry()) == 6


OPTIONS = {"segment_bytes": 1024, "preallocate": False}
SNAPSHOT = SnapshotMetadata(5, 1, Configuration((2,)))


async def filled_storage(disk: SimDisk) -> StateStorage:
    """Return a storage with eight entries, each of which fills a segment."""
    head = attrs.evolve(HEAD, hard_state=HardState(), start=Position(0, 0))
    await StateStorage.create(disk, head, None, **OPTIONS)
    storage = await StateStorage.open(disk, **OPTIONS)
    for index in range(1, 9):
        await storage.write([Ready(index, None, (Entry(index, 1, bytes(1024)),), must_sync=True)])
    return storage


def test_compaction_keeps_entries_whose_replacement_is_not_durable() -> None:
    async def stored_batches() -> int:
        disk = SimDisk()
        storage = await filled_storage(disk)
        sync = storage.wal.sync

        async def sync_and_be_overtaken() -> None:
            await sync()
            await storage.write([Ready(9, None, (Entry(6, 2, b""),))])

        storage.wal.sync = sync_and_be_overtaken
        await storage.compact(SNAPSHOT, keep=0)
        records = (await read_log(disk, WAL_DIRECTORY)).records
        return sum(record.type == ENTRIES for record in records)

    with immediate():
        assert drive(stored_batches()) == 3


def test_an_abandoned_transfer_gives_way_to_the_members_own_snapshot() -> None:
    async def pieces():
        yield b"own"

    async def stored() -> bytes | None:
        storage = await filled_storage(SimDisk())
        await storage.write([Ready(9, chunks=(Chunk(SNAPSHOT, 0, b"half"),))])
        await storage.save_snapshot(SNAPSHOT, pieces())
        return await storage.read_snapshot(5, 0, 3)

    with immediate():
        assert drive(stored()) == b"own"


def test_a_transfer_that_does_not_fit_leaves_no_file() -> None:
    disk = SimDisk()
    with immediate():
        storage = drive(filled_storage(disk))
        paths = disk.paths()
        disk.faults.capacity_bytes = disk.used_bytes + 10_000
        with pytest.raises(OSError, match="No space"):
            drive(storage.write([Ready(9, chunks=(Chunk(SNAPSHOT, 0, bytes(1 << 20)),))]))
    assert disk.paths() == paths


def test_a_snapshot_that_is_deleted_while_it_is_opened_is_unavailable(monkeypatch) -> None:
    async def existed(*_: object) -> bool:
        return True

    with immediate():
        storage = drive(filled_storage(SimDisk()))
        monkeypatch.setattr(SimDisk, "exists", existed)
        assert drive(storage.read_snapshot(5, 0, 3)) is None


def test_a_log_whose_creation_was_interrupted_does_not_exist() -> None:
    disk = SimDisk()
    disk.faults.capacity_bytes = 1
    with immediate():
        with pytest.raises(OSError, match="No space"):
            drive(StateStorage.create(disk, HEAD, None, **OPTIONS))
        assert disk.paths()
        assert not drive(StateStorage.exists(disk))
        disk.faults.heal()
        drive(StateStorage.create(disk, HEAD, None, **OPTIONS))
        assert drive(StateStorage.exists(disk))
