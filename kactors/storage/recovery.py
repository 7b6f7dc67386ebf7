"""Recovery of a log: reads it from its disk, without changing anything.

For a closed segment, the next one records where its last record ends; any other end is corruption.
The last segment ends where no frame can be read. Then either the log simply ends, or the power
failed during a write (a *torn tail*, to be cut), or synced data is lost (*corruption*, to be
reported). These rules distinguish the cases, given that a sector is written whole or not at all and
that unwritten sectors are zeros:

1. A header lies in one sector. If it is neither valid nor all zeros, it has rotted.
2. If it is all zeros, so is the rest of its sector, for nothing follows an unwritten frame.
3. If it is valid and its frame is not, and no later sector of the frame is all zeros, every sector
   was written, and one has rotted (etcd's ``isTornEntry`` asks the same).
4. If any later header survives that records a durable offset beyond the damaged frame, that frame
   had been synced.

So the only damage that looks like a torn tail is damage with no valid data behind it as a proof:
whole sectors of zeros in what the very last sync has covered, or a last file that has lost its
whole end. One flipped bit never does: if a record has a sector that is all zeros, or one bit away
from that, the writer adds the proof of rule 4 before it acknowledges the record.
"""

from kactors.interpreter import classes
from kactors.runtime.disk import SECTOR_BYTES, Disk
from kactors.storage.errors import WalCorruptError, join
from kactors.storage.segment import (
    CUT,
    END,
    HEADER_BYTES,
    SUFFIX,
    TYPE_MAX,
    UNIT_BYTES,
    FrameHeader,
    Framer,
    Record,
    SegmentHeader,
    decode_header,
    parse_name,
    read_frames,
    read_header,
    segment_name,
)


@classes.define
class Scan:
    """The frames of a segment, up to the first that cannot be read.

    Attributes:
        records: the caller's records, without those that the log writes for itself.
        framer: the framer for further frames; its `durable` is the number that the frames prove.
        records_end: the offset behind the last record.
        last_type: the type of the last frame, 0 if there is none.
        cut_end: the end of a torn tail that an earlier recovery has begun to remove.
    """

    records: list[Record]
    framer: Framer
    records_end: int
    last_type: int = 0
    cut_end: int = 0


def scan(data: bytes, header: SegmentHeader, seed: int, upto: int) -> Scan:
    """Read frames until offset ``upto``, or until there is none to be read."""
    framer = Framer(seed, header.chain, header.size, header.size)
    scan = Scan([], framer, header.size)
    add = scan.records.append
    proven = framer.durable
    for type_, payload, end, check, durable in read_frames(
        data, header.size, upto, seed, header.chain
    ):
        if type_ == CUT:
            scan.cut_end = min(durable, upto)
            break
        if type_ <= TYPE_MAX:
            add(Record(type_, payload))
            scan.records_end = end
        scan.last_type = type_
        framer.end = end
        framer.chain = check
        if durable > proven:
            proven = durable
    framer.durable = proven
    return scan


def check_closed(
    path: str, data: bytes, header: SegmentHeader, scanned: Scan, following: SegmentHeader
) -> None:
    """Check that a closed segment leads to the one that follows it.

    Raises:
        WalCorruptError: the segment does not end as a closed one.
    """
    number = header.first + len(scanned.records)
    end = scanned.framer.end
    if end != following.previous:
        raise WalCorruptError(
            path,
            end,
            number=number,
            expected=f"records up to offset {following.previous}",
            found=describe(data, end, scanned.framer.seed),
        )
    if (number, scanned.framer.chain) != (following.first, following.chain):
        raise WalCorruptError(
            path,
            end,
            number=min(number, following.first),
            expected=f"the end before record {following.first}, CRC {following.chain:#010x}",
            found=f"the end before record {number}, CRC {scanned.framer.chain:#010x}",
        )


def judge_tail(path: str, data: bytes, header: SegmentHeader, scanned: Scan) -> int:
    """Return the offset at which the invalid bytes after the last frame of a log end.

    If there is none, that is the end of the last frame.

    Raises:
        WalCorruptError: the data after the last valid frame was synced before.
    """
    end = scanned.framer.end
    seed = scanned.framer.seed
    # Files are extended with zeros in advance, so their size does not tell where writes ended.
    debris_end = len(data.rstrip(b"\0"))
    if debris_end <= end:
        return end

    def corruption_error(expected: str) -> WalCorruptError:
        return WalCorruptError(
            path,
            end,
            number=header.first + len(scanned.records),
            expected=expected,
            found=describe(data, end, seed),
        )

    if end + HEADER_BYTES > len(data):
        return debris_end
    if scanned.cut_end:
        return max(scanned.cut_end, debris_end)  # it was judged before the cutting began
    frame = read_header(data, end, seed)
    if frame is None:
        if any(data[end : end + HEADER_BYTES]):
            raise corruption_error("a frame's header")
        if any(data[end : _next_sector_offset(end)]):
            raise corruption_error("a frame's header, as more follows in its sector")
    elif frame.end <= len(data) and not _has_blank_sector(data, end, frame):
        raise corruption_error("the frame that its header describes")
    proof = _later_proof(data, frame.end if frame else end + UNIT_BYTES, debris_end, end, seed)
    if proof is not None:
        raise corruption_error(f"a frame that was synced before offset {proof} was written")
    return debris_end


def describe(data: bytes, offset: int, seed: int) -> str:
    """Describe the bytes at ``offset``, which are no readable frame."""
    if offset + HEADER_BYTES > len(data):
        return f"the end of the file at {len(data)}"
    raw = data[offset : offset + HEADER_BYTES]
    if not any(raw):
        return "zeros"
    frame = read_header(data, offset, seed)
    if frame is None:
        return f"{raw.hex()}, which fails its check"
    if frame.end > len(data):
        return f"a frame of {frame.size} bytes, which the file cuts at {len(data)}"
    return f"a frame of {frame.size} bytes, which fails its CRC"


def _next_sector_offset(offset: int) -> int:
    return (offset // SECTOR_BYTES + 1) * SECTOR_BYTES


def _has_blank_sector(data: bytes, offset: int, frame: FrameHeader) -> bool:
    """Return whether a sector of the frame behind its header's holds nothing but zeros."""
    for begin in range(_next_sector_offset(offset), frame.end, SECTOR_BYTES):
        if not any(data[begin : min(begin + SECTOR_BYTES, frame.end)]):
            return True
    return False


def _later_proof(data: bytes, begin: int, end: int, doubtful: int, seed: int) -> int | None:
    """Return the offset of a valid header that proves ``doubtful`` durable, or ``None``."""
    for sector in range(begin // SECTOR_BYTES * SECTOR_BYTES, end, SECTOR_BYTES):
        if not any(data[sector : sector + SECTOR_BYTES]):
            continue
        upto = min(sector + SECTOR_BYTES, len(data)) - HEADER_BYTES
        for offset in range(max(begin, sector), upto + 1, UNIT_BYTES):
            frame = read_header(data, offset, seed)
            if frame is not None and doubtful < frame.durable <= offset:
                return offset
    return None


@classes.frozen(kw_only=True)
class Recovery:
    """The contents of a log when it was opened.

    Attributes:
        created: the log is new; there was none.
        records: the records in order. All of them are durable now, also those that had not been
            acknowledged before the crash.
        first_number: the number of the first record, or of the next one if there are no records.
        metadata: the caller's metadata, as it was when the log was created.
        carried: the records of types that are carried over, the latest records before the
            first.
        cut_bytes: the size of the torn tail that was cut off; nothing in it had been
            acknowledged.
    """

    created: bool = False
    records: tuple[Record, ...] = ()
    first_number: int = 1
    metadata: bytes = b""
    carried: tuple[Record, ...] = ()
    cut_bytes: int = 0


@classes.frozen(kw_only=True)
class FoundLog:
    """A log as it was read from the disk.

    Attributes:
        segments: every segment's header, the oldest first.
        records: the records of all segments, in order.
        tail: the frames of the last segment.
        tail_data: the content of the last segment's file.
        debris_end: the end of a torn write after the last frame.
    """

    segments: tuple[SegmentHeader, ...]
    records: tuple[Record, ...]
    tail: Scan
    tail_data: bytes
    debris_end: int

    @property
    def torn_bytes(self) -> int:
        """The size of the torn write; 0 if the last recovery has left nothing but its note."""
        end = self.tail.framer.end
        if self.tail.cut_end and not any(self.tail_data[end + HEADER_BYTES : self.debris_end]):
            return 0
        return self.debris_end - end


async def read_log(disk: Disk, directory: str) -> FoundLog | None:
    """Read the log in ``directory``; None if there is none. Changes nothing.

    Raises:
        WalCorruptError: something that was synced is missing or damaged.
        OSError: the disk could not read.
    """
    names = [name for name in await disk.list(directory) if name.endswith(SUFFIX)]
    if not names:
        return None
    _check_names(directory, names)
    segments: list[SegmentHeader] = []
    records: list[Record] = []
    last: _Segment | None = None
    for name in names:
        segment = await _read_segment(disk, join(directory, name))
        segments.append(segment.header)
        if last is not None:
            # Only now is it known where the segment before should have ended.
            following = segment.header
            _check_same_log(segment, last)
            whole = scan(last.data, last.header, last.seed, min(following.previous, last.size))
            check_closed(last.path, last.data, last.header, whole, following)
            records += whole.records
        last = segment
    assert last is not None, "there is at least one segment"
    tail = scan(last.data, last.header, last.seed, last.size)
    debris_end = judge_tail(last.path, last.data, last.header, tail)
    if tail.last_type == END:
        raise WalCorruptError(
            last.path,
            tail.framer.end,
            number=last.header.first + len(tail.records),
            expected=f"segment {last.header.sequence + 1}, which its last frame announces",
            found="no such file",
        )
    return FoundLog(
        segments=tuple(segments),
        records=(*records, *tail.records),
        tail=tail,
        tail_data=last.data,
        debris_end=debris_end,
    )


@classes.frozen
class _Segment:
    """The contents of a segment's file."""

    path: str
    data: bytes
    header: SegmentHeader
    seed: int

    @property
    def size(self) -> int:
        return len(self.data)


async def _read_segment(disk: Disk, path: str) -> _Segment:
    async with await disk.open(path) as file:
        data = await file.read(0, file.size)
    return _Segment(path, data, *decode_header(path, data))


def _check_same_log(segment: _Segment, before: _Segment) -> None:
    """Check that two segments have the same metadata.

    Raises:
        WalCorruptError: the segments belong to different logs.
    """
    if segment.header.metadata != before.header.metadata:
        raise WalCorruptError(
            segment.path,
            0,
            number=segment.header.first,
            expected=f"the metadata {before.header.metadata!r}",
            found=repr(segment.header.metadata),
        )


def _check_names(directory: str, names: list[str]) -> None:
    """Check that the files are segments, and that none is missing between them.

    Raises:
        WalCorruptError: the names of the segments are not consecutive.
    """
    expected = None
    for name in names:
        parsed = parse_name(name)
        if parsed is None:
            raise WalCorruptError(
                join(directory, name),
                0,
                number=0,
                expected=f"a name such as {segment_name(1, 1)!r}",
                found=repr(name),
            )
        sequence, first = parsed
        if expected is not None and sequence != expected:
            raise WalCorruptError(
                join(directory, name),
                0,
                number=first,
                expected=f"segment {expected} before it",
                found="no such file",
            )
        expected = sequence + 1
