"""The files of a member's log."""

import attrs
import pytest

from kactors.raft import Configuration, Entry, HardState, Ready, SnapshotMetadata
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
