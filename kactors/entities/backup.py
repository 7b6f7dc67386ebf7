"""Backups of all entities: their file, and how a client writes and restores it.

After a line with the format's version, the file has blocks: a length of four bytes, a MessagePack
map from keys to records, and the SHA-256 of the previous checksum and that map. The first block has
the floor, and the last one is empty.
"""

import os
import re
from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import IO, Final

import msgpack

from kactors.actors.logs import LOGGER
from kactors.actors.reference import Ref
from kactors.console.safe_output import is_stream
from kactors.entities.messages import TryAgain
from kactors.entities.record import FORMAT, Record
from kactors.entities.replicated_store import Restore
from kactors.entities.store import FLOOR_KEY, Row, pages_of
from kactors.entities.store_access import Export, StoreHosts
from kactors.entities.views import Views
from kactors.errors import KactorsError
from kactors.replication.errors import ClusterUnavailable, OutcomeUnknown
from kactors.runtime import move_on_after
from kactors.storage.user_files import replacing, unblocked

_TITLE: Final = b"kactors entities backup "
_HEADER: Final = _TITLE + b"1\n"
_LENGTH_BYTES: Final = 4
_BLOCK_BYTES_MAX: Final = 2 << 20
_KEY: Final = re.compile(r"[^:\x00]+:[!-~]*")

#: The rows of a block, each with its decoded record, or None if that is damaged.
_Rows = dict[Row, Record | None]


class BackupError(KactorsError):
    """A file is not a complete backup, or the store cannot take it."""


async def back_up(views: Views, path: str | os.PathLike[str], timeout: float) -> int:
    """Write all rows to a file, and return their number; see `EntityClient.backup`."""
    async with replacing(_regular_file(path), is_simulated=views.system.is_simulated) as file:
        return await StoreHosts(views, timeout).call(partial(_download, views, file))


async def restore(views: Views, path: str | os.PathLike[str], timeout: float) -> int:
    """Fill an empty store from a file; return the number of rows. See `EntityClient.restore`."""
    with _regular_file(path).open("rb") as file:
        checksums = [checksum async for checksum, _ in _blocks(views, file)]
        try:
            return await _upload(views, file, checksums, StoreHosts(views, timeout))
        except ClusterUnavailable as error:
            raise OutcomeUnknown(f"{error} Restore the same file again.") from None


def _regular_file(path: str | os.PathLike[str]) -> Path:
    if is_stream(Path(path)):
        raise BackupError(f"{path} is a folder, a pipe or a device: name a regular file")
    file = Path(os.path.realpath(path))
    file.parent.stat()  # or the error for a missing folder would name a temporary file
    return file


async def _download(views: Views, file: IO[bytes], access: Ref, seconds: float) -> int:
    """Write the file from its start, with the rows from one host."""
    file.seek(0)
    file.write(_HEADER)
    checksum, count = b"", 0
    async with access.open_stream(Export()) as pages:
        while True:
            with move_on_after(seconds) as waiting:
                page = await anext(pages, None)
            if waiting.cancelled_caught:
                raise TryAgain(f"it has sent nothing for {seconds:.3g} s")
            rows = {} if page is None else page.rows
            if not checksum and list(rows) != [FLOOR_KEY]:
                raise BackupError("the store's export must first pass on the floor, by itself")
            checksum = await unblocked(
                _write_block, file, checksum, rows, is_simulated=views.system.is_simulated
            )
            count += len(rows)
            if page is None:
                file.truncate()  # an earlier attempt may have written more
                return count - 1  # without the floor


def _write_block(file: IO[bytes], previous: bytes, rows: dict[str, bytes]) -> bytes:
    body = msgpack.packb(rows)
    checksum = sha256(previous + body).digest()
    file.write(len(body).to_bytes(_LENGTH_BYTES) + body + checksum)
    return checksum


async def _upload(views: Views, file: IO[bytes], checksums: list[bytes], hosts: StoreHosts) -> int:
    floor, count, expected = None, 0, iter(checksums)
    now_us = views.system.host.clock.wall_ns() // 1000
    async with aclosing(_blocks(views, file)) as blocks:
        async for checksum, rows in blocks:
            if checksum != next(expected):
                raise BackupError(
                    f"{file.name} has changed while it was being restored: restore a copy that "
                    "nothing writes to, into an empty store"
                )
            if checksum == checksums[0]:
                # The time is above the versions of any activation, even if the table was emptied.
                [floor] = [row._replace(version=now_us) for row in rows]
                continue
            renewed = [_with_new_series(row, record, now_us) for row, record in rows.items()]
            for page in pages_of(renewed) if rows else [renewed]:
                step = Restore(checksums[-1].hex(), floor, tuple(page))
                was_marked = await hosts.call(partial(_take_step, step))
                # The last step finds no mark if it is repeated because its answer was lost.
                if not was_marked and (page or not count):
                    raise BackupError(
                        "the store already has entities, or a part of another backup: restore into "
                        "hosts with new folders, or into a new table"
                    )
                floor, count = None, count + len(page)
    return count


async def _take_step(step: Restore, access: Ref, seconds: float) -> bool:
    return await access.request(step, timeout=seconds)


def _with_new_series(row: Row, record: Record | None, now_us: int) -> Row:
    """Let subscribers notice that the numbers of the events since the backup are used again."""
    if record is None:
        LOGGER.warning("the record of %s was damaged before the backup, and stays so", row.key)
    if record is None or not record.events.series:
        return row
    events = record.events._replace(series=record.events.series ^ now_us)
    return row._replace(data=record._replace(events=events).encode())


async def _blocks(views: Views, file: IO[bytes]) -> AsyncGenerator[tuple[bytes, _Rows]]:
    """Check a file from its start, and yield the checksum and the rows of each block."""
    file.seek(0)
    if (header := file.readline(2 * len(_HEADER))) != _HEADER:
        if later := re.fullmatch(_TITLE + rb"(\d+)\n", header):
            raise BackupError(f"{file.name} is in format {int(later[1])}: upgrade kactors")
        raise BackupError(
            f"{file.name} is not a backup of entities, or was compressed or converted: give the "
            "file as EntityClient.backup wrote it"
        )
    checksum, is_last = b"", False
    while not is_last:
        offset, is_first = file.tell(), not checksum
        try:
            checksum, body = await unblocked(
                _read_block, file, checksum, is_simulated=views.system.is_simulated
            )
            rows = _rows_in(body, is_first=is_first)
        except (ValueError, KactorsError) as error:
            raise BackupError(f"{file.name} cannot be read from byte {offset}: {error}") from None
        if (is_last := not rows) and file.read(1):
            raise BackupError(
                f"{file.name} has further bytes after the end of the backup: use an intact copy"
            )
        yield checksum, rows


def _read_block(file: IO[bytes], previous: bytes) -> tuple[bytes, bytes]:
    body = file.read(min(int.from_bytes(file.read(_LENGTH_BYTES)), _BLOCK_BYTES_MAX))
    checksum = sha256(previous + body).digest()
    if file.read(len(checksum)) != checksum:
        raise BackupError("it is damaged or cut off")
    return checksum, body


def _rows_in(body: bytes, *, is_first: bool) -> _Rows:
    block = msgpack.unpackb(body)
    rows: _Rows = {}
    if not isinstance(block, dict) or (is_first and list(block) != [FLOOR_KEY]):
        raise BackupError("the block has a wrong shape")
    for key, data in block.items():
        is_entity = isinstance(key, str) and _KEY.fullmatch(key) and data
        if not (isinstance(data, bytes) and (is_first or is_entity)):
            raise BackupError(f"{key!r:.100} is not the row of an entity")
        try:
            record = Record.decode(data)
            rows[Row(key, 0, data, record.due_ms)] = record
        except TryAgain:
            if is_first or data[0] > FORMAT:
                raise
            rows[Row(key, 0, data)] = None  # one entity must not spoil all backups of its store
    return rows
