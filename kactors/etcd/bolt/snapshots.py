"""Snapshots as etcd's file: every version of every key, leases, and the compacted revision.

Users and roles are left out, because etcd could not read what is kept of their passwords;
members, because a cluster that begins with a snapshot has others.

Source: ``server/storage/schema`` and ``server/storage/mvcc/revision.go`` of etcd.
"""

from collections.abc import AsyncIterator, Iterable, Iterator
from struct import Struct
from typing import Final

from kactors.etcd.bolt.file import BoltFile, Item
from kactors.etcd.messages.kv import KeyValue
from kactors.etcd.server.store import Store
from kactors.runtime import checkpoint
from kactors.wire.varint import varint

_REVISION: Final = Struct(">qcq")
_TOMBSTONE: Final = b"t"
_PIECE_BYTES: Final = 64 * 1024
_PAGES_PER_TURN: Final = 16
_I64: Final = Struct(">q")


def etcd_file(store: Store) -> BoltFile:
    """Return a store's present state as an etcd database file.

    The store may be changed while the file is written.
    """
    mvcc = store.mvcc
    oldest = sorted(mvcc.oldest(), key=lambda kv: (kv.mod_revision, kv.key))
    log = [change.kv for change in mvcc.log[mvcc.position(mvcc.compacted) :]]
    compacted = mvcc.compacted
    leases = [(lease.id, lease.ttl, lease.remaining_ttl) for lease in store.lessor]

    def versions() -> Iterator[Item]:
        """Yield the items of the key bucket."""
        yield from _key_bucket_items(oldest)
        yield from _key_bucket_items(log)

    def meta() -> Iterable[Item]:
        """Return the items of the meta bucket."""
        if not compacted:
            return ()
        revision = _revision_key(compacted, 0)
        return ((b"finishedCompactRev", revision), (b"scheduledCompactRev", revision))

    def leased() -> Iterable[Item]:
        """Return the items of the lease bucket."""
        return sorted(
            (_I64.pack(name), _encode_varint_fields((1, name), (2, ttl), (3, remaining)))
            for name, ttl, remaining in leases
        )

    return BoltFile({b"key": versions, b"meta": meta, b"lease": leased})


async def etcd_file_pieces(store: Store) -> AsyncIterator[tuple[int, bytes]]:
    """Yield a store's database file in pieces, each with the number of remaining bytes."""
    file = etcd_file(store)
    for count, _ in enumerate(file.plan()):
        if not count % _PAGES_PER_TURN:
            await checkpoint()
    left = file.size_bytes
    pages: list[bytes] = []
    size = 0
    for page in file.write():
        pages.append(page)
        size += len(page)
        left -= len(page)
        if size >= _PIECE_BYTES or not left:
            yield left, b"".join(pages)
            pages.clear()
            size = 0
            await checkpoint()


def _key_bucket_items(versions: Iterable[KeyValue]) -> Iterator[Item]:
    revision = sub_revision = 0
    for kv in versions:
        sub_revision = sub_revision + 1 if kv.mod_revision == revision else 0
        revision = kv.mod_revision
        name = _revision_key(revision, sub_revision)
        if kv.version:
            yield name, _encode_key_value(kv)
        else:
            yield name + _TOMBSTONE, b"\x0a" + varint(len(kv.key)) + kv.key


def _revision_key(main: int, sub: int) -> bytes:
    return _REVISION.pack(main, b"_", sub)


def _encode_key_value(kv: KeyValue) -> bytes:
    """Encode a version of a key as protobuf, like `kactors.etcd.grpc.messages.kv_of`."""
    key, create_revision, mod_revision, version, value, lease = kv
    parts = [b"\x0a", varint(len(key)), key]
    parts.append(_encode_varint_fields((2, create_revision), (3, mod_revision), (4, version)))
    if value:
        parts += (b"\x2a", varint(len(value)), value)
    parts.append(_encode_varint_fields((6, lease)))
    return b"".join(parts)


def _encode_varint_fields(*fields: tuple[int, int]) -> bytes:
    return b"".join([bytes([number << 3]) + varint(value) for number, value in fields if value])
