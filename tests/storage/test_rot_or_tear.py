"""A flipped bit in a synced record is never taken for a torn write, whatever the record holds."""

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from kactors.storage.errors import WalCorruptError
from kactors.storage.recovery import read_log
from kactors.storage.segment import Record
from kactors.storage.sim_disk import SimDisk
from kactors.storage.wal import Wal
from tests.seeds import usually
from tests.storage.driver import drive, immediate
from tests.storage.logs import new_log, reopen

pytestmark = pytest.mark.slow

#: Runs of zeros of any length and alignment, between single bits and other bytes.
PARTS = st.one_of(st.integers(0, 600).map(bytes), st.sampled_from([b"\x01", b"\x80", b"text"]))
RECORDS = st.lists(
    st.lists(PARTS, max_size=4).map(lambda parts: Record(1, b"".join(parts))),
    min_size=1,
    max_size=2,
)


async def make_durable(disk: SimDisk, records: list[Record], way: str) -> None:
    """Write records to a new log, which is not closed."""
    wal = await new_log(disk)
    if way == "write_through":
        wal.write_through(records)
        return
    wal.append(records)
    if way == "sync":
        await wal.sync()
        return
    await wal.flush()
    disk.crash(power=False)
    await Wal.open(disk, "log")


@settings(max_examples=usually(5, nightly=60))
@given(RECORDS, st.sampled_from(["sync", "write_through", "recovery"]))
@example([Record(1, b"page" + bytes(1100))], "sync")
@example([Record(1, b"x" * 496 + b"\x01")], "write_through")  # the only bit of its sector
@example([Record(1, b"x" * 496 + b"\x00")], "recovery")
def test_every_flipped_bit_is_reported(records: list[Record], way: str) -> None:
    disk = SimDisk()
    with immediate():
        drive(make_durable(disk, records, way))
        disk.crash()
        found = drive(read_log(disk, "log"))
        assert found is not None
        assert list(found.records) == records
        (path,) = disk.paths()
        for offset in range(found.segments[0].size, found.tail.records_end):
            for bit in range(8):
                disk.rot(path, offset, bit=bit)
                with pytest.raises(WalCorruptError):
                    drive(read_log(disk, "log"))
                disk.rot(path, offset, bit=bit)


@given(RECORDS, RECORDS, st.integers(0, 1000))
def test_a_torn_write_is_cut_off(synced: list[Record], lost: list[Record], seed: int) -> None:
    disk = SimDisk(seed=seed)
    with immediate():
        wal = drive(new_log(disk, ahead_bytes=4096))
        wal.append(synced)
        drive(wal.sync())
        wal.append(lost)
        drive(wal.flush())
        disk.crash()
        records = list(drive(reopen(disk)).records)
    assert records in [synced + lost[:kept] for kept in range(len(lost) + 1)]


@pytest.mark.usefixtures("at_once")
def test_an_ordinary_record_needs_no_proof() -> None:
    disk = SimDisk()
    drive(make_durable(disk, [Record(1, b"x" * 2000)], "sync"))
    found = drive(read_log(disk, "log"))
    assert found is not None
    assert found.tail.framer.end == found.tail.records_end
