"""The record types of a member's write-ahead log, and the replay of a log.

A log has four kinds of records: Raft's hard state (`HARD_STATE`); entries, which replace all
earlier ones from their first index on (`ENTRIES`); the position up to which a snapshot replaces the
entries (`POSITION`); and the number of the member's latest start (`BOOT`). Of all kinds but entries
only the latest record counts, and the log copies it from segment to segment. The log's metadata, a
`LogHead`, names the member, and the state with which the log began.

The tags of the records begin with ``etcd`` for every state machine, because they are part of the
format of stored logs.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from kactors.interpreter import classes
from kactors.raft.configuration import Configuration
from kactors.raft.messages import Entry
from kactors.raft.ready import HardState
from kactors.replication.errors import REPLACE_MEMBER, MemberFailed
from kactors.storage.recovery import Recovery
from kactors.storage.segment import Record
from kactors.wire import decode, encode, evolve, maker, message

HARD_STATE: Final = 1
ENTRIES: Final = 2
POSITION: Final = 3
BOOT: Final = 4
#: The record types of which only the latest counts.
CARRIED: Final = (HARD_STATE, POSITION, BOOT)


@message("etcd.log.position")
class Position:
    """All entries up to ``index`` were removed from the log; ``term`` is that of the last one.

    Attributes:
        replaces: whether a leader's snapshot replaced all entries, including later ones.
    """

    index: int
    term: int
    replaces: bool = False


@message("etcd.log.head")
class LogHead:
    """The metadata at the start of a log; later records may update it.

    Attributes:
        member_id: the ID of the member that owns the log.
        boot: the number of the member's starts; after the loss of a disk, counting begins at a
            random number.
        hard_state: see `HardState`.
        start: the position up to which entries were removed.
    """

    cluster_id: int
    member_id: int
    boot: int
    hard_state: HardState
    start: Position


@message("etcd.log.entries")
class EntryBatch:
    """Several consecutive log entries."""

    entries: tuple[Entry, ...]


_make_batch: Final = maker(EntryBatch)


@message("etcd.log.boot")
class Boot:
    """Records the ``number``-th start of the member."""

    number: int


@message("etcd.snapshot_file")
class SnapshotAt:
    """The metadata of a snapshot file, without size and checksum, which are computed on reading."""

    index: int
    term: int
    configuration: Configuration


class BatchPlace(NamedTuple):
    """The number of the record that contains the entries from ``first_index`` on."""

    first_index: int
    record: int


@classes.frozen
class Replayed:
    """The content of a log.

    Attributes:
        head: the metadata after the last record.
        entries: the entries after ``head.start``.
        numbers: the record that contains each batch of entries.
    """

    head: LogHead
    entries: list[Entry]
    numbers: list[BatchPlace]


def replay(recovery: Recovery) -> Replayed:
    """Return the content of a log, given its records.

    Earlier releases did not write the disk's number into the hard state. For their logs it is the
    number of starts with which the log begins, which is random for a member that has joined.

    Raises:
        MemberFailed: records are missing or have unknown types.
    """
    first = head = _decode_record(recovery.metadata, LogHead)
    entries: list[Entry] = []
    numbers: list[BatchPlace] = []
    for kind, payload in recovery.carried:
        head = _apply_record_to_head(head, kind, payload)
    for number, (kind, payload) in enumerate(recovery.records, recovery.first_number):
        if kind == ENTRIES:
            batch = _decode_record(payload, EntryBatch).entries
            _append_replacing(entries, batch)
            forget_after(numbers, batch[0].index)
            numbers.append(BatchPlace(batch[0].index, number))
            continue
        head = _apply_record_to_head(head, kind, payload)
        if kind == POSITION and head.start.replaces:
            entries.clear()
            numbers.clear()
    if not head.hard_state.disk:
        head = evolve(head, hard_state=evolve(head.hard_state, disk=first.boot))
    gone = head.start.index
    entries = [entry for entry in entries if entry.index > gone]
    if entries and entries[0].index != gone + 1:
        raise MemberFailed(
            f"the log begins with entry {entries[0].index}, but entry {gone + 1} must be there: "
            f"{REPLACE_MEMBER}"
        )
    return Replayed(head, entries, numbers)


def _apply_record_to_head(head: LogHead, kind: int, payload: bytes) -> LogHead:
    match decode(payload):
        case HardState() as hard_state if kind == HARD_STATE:
            return evolve(head, hard_state=hard_state)
        case Position() as position if kind == POSITION:
            return evolve(head, start=position)
        case Boot() as boot if kind == BOOT:
            return evolve(head, boot=boot.number)
        case other:
            raise MemberFailed(
                f"the log has a {type(other).__name__} as a record of type {kind}: check that the "
                "directory does not belong to another program"
            )


def forget_after(numbers: list[BatchPlace], index: int) -> None:
    """Remove the positions of entries that are replaced from ``index`` on."""
    while numbers and numbers[-1].first_index >= index:
        numbers.pop()


def entry_records(entries: Sequence[Entry], bytes_max: int) -> list[tuple[int, Record]]:
    """Pack entries into records; return each record with its first index.

    Args:
        entries: the entries, at least one.
        bytes_max: the maximum size of the data in one record; a single larger entry is allowed.
    """
    records: list[tuple[int, Record]] = []
    begin = size = 0
    for position, entry in enumerate(entries):
        if size and size + len(entry.data) > bytes_max:
            records.append(_entries_record(entries[begin:position]))
            begin, size = position, 0
        size += len(entry.data)
    records.append(_entries_record(entries[begin:]))
    return records


def _entries_record(entries: Sequence[Entry]) -> tuple[int, Record]:
    return entries[0].index, Record(ENTRIES, encode(_make_batch(tuple(entries))))


def _append_replacing(entries: list[Entry], batch: Sequence[Entry]) -> None:
    """Append entries, replacing those from the batch's first index on."""
    first = batch[0].index
    if entries and first <= entries[0].index:
        entries.clear()
    if entries:
        missing = first - entries[-1].index - 1
        if missing > 0:
            raise MemberFailed(
                f"the log goes on with entry {first} after entry {entries[-1].index}: "
                f"{REPLACE_MEMBER}"
            )
        del entries[first - entries[0].index :]
    entries.extend(batch)


def _decode_record[T](payload: bytes, kind: type[T]) -> T:
    record = decode(payload)
    if not isinstance(record, kind):
        raise MemberFailed(
            f"the log holds a {type(record).__name__} where a {kind.__name__} should be: check "
            "that the directory does not belong to another program"
        )
    return record
