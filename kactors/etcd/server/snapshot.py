"""Encoding and decoding of a store's snapshots.

Theory of operation
===================

A snapshot is a sequence of frames: a length in four bytes, then one message. `SnapshotBegin` comes
first, then `SnapshotAuth` and `SnapshotLeases`, then `SnapshotVersions` with the versions of keys,
and last `SnapshotEnd` with a checksum, which proves that it is complete. Its content depends on
the applied index alone, not on what a member has scrubbed: members at the same index
write the same bytes, so that a transfer that began with one member can go on with another.

Versions come in two groups. First the versions that were live at the compact revision and written
before it, sorted by key: they cannot be derived from the log. Then every change from the compact
revision on, in order: the log itself, from which the histories of keys follow.

`dump` collects references to all versions at once and encodes them on demand, so the store may
change meanwhile.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from crc32c import crc32c

from kactors.etcd.auth.state import AuthSnapshot, AuthState
from kactors.etcd.lease.lessor import Lease
from kactors.etcd.messages.cluster import Member
from kactors.etcd.messages.kv import KeyValue
from kactors.etcd.messages.maintenance import ActiveAlarm
from kactors.etcd.server.alarms import Alarms
from kactors.etcd.server.membership import Membership
from kactors.etcd.server.store import Store
from kactors.replication.errors import SnapshotMalformed
from kactors.wire import WireError, decode, encode, message

#: About how many bytes one frame carries; one version may be more.
FRAME_BYTES: Final = 256 * 1024
_FORMAT: Final = 1
_LENGTH_BYTES: Final = 4
_LENGTH_MAX: Final = 16 * 1024 * 1024
_LEASES_PER_FRAME: Final = 4096


@message("etcd.snapshot_begin")
class SnapshotBegin:
    """The first message: the state except keys and leases; see `Store` and `Mvcc`."""

    format: int
    applied_index: int
    applied_term: int
    revision: int
    compacted: int
    alarms: tuple[ActiveAlarm, ...]
    members: tuple[Member, ...]
    removed: tuple[int, ...]


@message("etcd.snapshot_leases")
class SnapshotLeases:
    """The leases, each with its ID, time to live and remaining time."""

    leases: tuple[tuple[int, int, int], ...]


@message("etcd.snapshot_versions")
class SnapshotVersions:
    """Versions of keys, from the first group (``oldest``) or from the log."""

    versions: tuple[KeyValue, ...]
    oldest: bool


@message("etcd.snapshot_auth")
class SnapshotAuth:
    """Users and roles; omitted if the store never had any."""

    state: AuthSnapshot


@message("etcd.snapshot_end")
class SnapshotEnd:
    """The last message: the CRC32C checksum of all previous frames, including their lengths."""

    checksum: int


# Writing ------------------------------------------------------------------------------------


def dump(store: Store) -> Iterator[bytes]:
    """Return a snapshot of ``store`` in its present state, in pieces.

    The bytes are the same on every member with the same applied index; the boundaries between
    pieces have no meaning.
    """
    mvcc = store.mvcc
    begin = SnapshotBegin(
        _FORMAT,
        store.applied_index,
        store.applied_term,
        mvcc.revision,
        mvcc.compacted,
        store.alarms.active,
        store.membership.members,
        store.membership.removed,
    )
    leases = [(lease.id, lease.ttl, lease.remaining_ttl) for lease in store.lessor]
    log = [change.kv for change in mvcc.log[mvcc.position(mvcc.compacted) :]]
    return _encode_frames(begin, store.auth.snapshot(), leases, mvcc.oldest(), log)


def _encode_frames(
    begin: SnapshotBegin,
    auth: AuthSnapshot | None,
    leases: list[tuple[int, int, int]],
    oldest: list[KeyValue],
    log: list[KeyValue],
) -> Iterator[bytes]:
    checksum = 0
    for part in _snapshot_parts(begin, auth, leases, oldest, log):
        frame = _with_length_prefix(part)
        checksum = crc32c(frame, checksum)
        yield frame
    yield _with_length_prefix(SnapshotEnd(checksum))


def _snapshot_parts(
    begin: SnapshotBegin,
    auth: AuthSnapshot | None,
    leases: list[tuple[int, int, int]],
    oldest: list[KeyValue],
    log: list[KeyValue],
) -> Iterator[object]:
    yield begin
    if auth is not None:
        yield SnapshotAuth(auth)
    for start in range(0, len(leases), _LEASES_PER_FRAME):
        yield SnapshotLeases(tuple(leases[start : start + _LEASES_PER_FRAME]))
    for lot in (oldest, log):
        for versions in _split_by_size(lot):
            yield SnapshotVersions(versions, oldest=lot is oldest)


def _split_by_size(versions: Iterable[KeyValue]) -> Iterator[tuple[KeyValue, ...]]:
    portion: list[KeyValue] = []
    size = 0
    for kv in versions:
        portion.append(kv)
        size += len(kv.key) + len(kv.value) + 32
        if size >= FRAME_BYTES:
            yield tuple(portion)
            portion, size = [], 0
    if portion:
        yield tuple(portion)


def _with_length_prefix(part: object) -> bytes:
    """Encode a part of a snapshot, with its length in front."""
    data = encode(part)
    return len(data).to_bytes(_LENGTH_BYTES, "big") + data


# Reading ------------------------------------------------------------------------------------


def load(pieces: Iterable[bytes]) -> Store:
    """Decode a snapshot, for `Store.adopt`.

    Args:
        pieces: the bytes, split at any positions.

    Raises:
        SnapshotMalformed: the snapshot is malformed or incomplete.
    """
    reader = SnapshotDecoder()
    for piece in pieces:
        reader.feed(piece)
    return reader.finish()


class SnapshotDecoder:
    """An incremental decoder for a snapshot that is being received."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._checksum = 0
        self._begin: SnapshotBegin | None = None
        self._auth = AuthState()
        self._leases: list[tuple[int, int, int]] = []
        self._oldest: list[KeyValue] = []
        self._log: list[KeyValue] = []
        self._whole = False

    def feed(self, data: bytes) -> None:
        """Decode the next bytes.

        Raises:
            SnapshotMalformed: the bytes are malformed.
        """
        self._buffer += data
        while len(self._buffer) >= _LENGTH_BYTES:
            length = int.from_bytes(self._buffer[:_LENGTH_BYTES], "big")
            if length > _LENGTH_MAX:
                raise SnapshotMalformed(f"a frame of {length} bytes is no part of a snapshot")
            end = _LENGTH_BYTES + length
            if len(self._buffer) < end:
                return
            frame = bytes(self._buffer[:end])
            del self._buffer[:end]
            self._take(frame)

    def finish(self) -> Store:
        """Return the decoded store, for `Store.adopt`, after all bytes were passed to `feed`.

        Raises:
            SnapshotMalformed: the snapshot is incomplete or inconsistent.
        """
        if not self._whole or self._begin is None or self._buffer:
            raise SnapshotMalformed("the snapshot ends before its last frame: fetch the rest")
        begin = self._begin
        if begin.format != _FORMAT:
            raise SnapshotMalformed(
                f"the snapshot has format {begin.format}, this program reads {_FORMAT}: update it"
            )
        _check_versions(begin, self._oldest, self._log)
        store = Store()
        store.applied_index, store.applied_term = begin.applied_index, begin.applied_term
        store.alarms = Alarms(begin.alarms)
        store.auth = self._auth
        store.membership = Membership(begin.members, begin.removed)
        store.mvcc.restore(begin.revision, begin.compacted, self._oldest, self._log)
        store.watchers.replace(store.mvcc)
        for name, ttl, remaining_ttl in self._leases:
            store.lessor.add(Lease(name, ttl, remaining_ttl))
        for kv in store.mvcc.index.lived_at(begin.revision):
            if kv.lease:
                lease = store.lessor.get(kv.lease)
                if lease is None:
                    raise SnapshotMalformed(f"key {kv.key!r} hangs on lease {kv.lease}, not in it")
                lease.keys[kv.key] = None
        return store

    def _take(self, frame: bytes) -> None:
        """Decode one frame, and add its content to the state."""
        try:
            part = decode(frame[_LENGTH_BYTES:])
        except WireError as problem:
            raise SnapshotMalformed(f"a frame of the snapshot cannot be read: {problem}") from None
        if self._whole or (self._begin is None) is not isinstance(part, SnapshotBegin):
            raise SnapshotMalformed(f"a {type(part).__name__} is out of place in a snapshot")
        match part:
            case SnapshotBegin():
                self._begin = part
            case SnapshotAuth():
                self._auth = AuthState.restored(part.state)
            case SnapshotLeases():
                self._leases += part.leases
            case SnapshotVersions():
                (self._oldest if part.oldest else self._log).extend(part.versions)
            case SnapshotEnd():
                if part.checksum != self._checksum:
                    raise SnapshotMalformed("the checksum of the snapshot is wrong: fetch it again")
                self._whole = True
            case _:
                raise SnapshotMalformed(f"a {type(part).__name__} is no part of a snapshot")
        self._checksum = crc32c(frame, self._checksum)


def _check_versions(begin: SnapshotBegin, oldest: list[KeyValue], log: list[KeyValue]) -> None:
    """Check that the versions of a snapshot are consistent.

    Raises:
        SnapshotMalformed: the versions are inconsistent.
    """
    newest: dict[bytes, KeyValue] = {}
    for kv in oldest:
        if kv.key in newest or not (kv.version and kv.mod_revision < begin.compacted):
            raise SnapshotMalformed(f"{kv} cannot be what lived at {begin.compacted}")
        newest[kv.key] = kv
    last = max(begin.compacted, 1)
    for kv in log:
        before = newest.get(kv.key)
        if kv.mod_revision == begin.compacted:
            follows = before is None
        elif before is None or not before.version:
            follows = kv.version == 1
        else:
            follows = kv.version in (0, before.version + 1)
        is_new = before is None or before.mod_revision < kv.mod_revision
        if not (follows and is_new and last <= kv.mod_revision <= begin.revision):
            raise SnapshotMalformed(f"{kv} cannot follow {before} at revision {last}")
        last = kv.mod_revision
        newest[kv.key] = kv
