"""The multi-version store: every change has a revision, and earlier revisions remain readable.

The revision increases with each transaction that changes something; an empty store has revision 1.
All changes of a transaction have the same revision, and the order of `Mvcc.log`. Writes cannot
fail, because the caller has validated them.

The log contains every change since the compact revision, for watches that have fallen behind and
for counting keys at earlier revisions. The index contains all readable versions. Compaction takes
effect immediately (`compact`), and the data is removed later in small steps (`scrub`).

Source: ``server/storage/mvcc/kvstore.go`` and ``kvstore_txn.go`` of etcd.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from hashlib import blake2b
from struct import Struct
from typing import Final, NamedTuple

from kactors.etcd.errors import Compacted, FutureRevision
from kactors.etcd.key_range import KeyRange
from kactors.etcd.messages.kv import KeyValue
from kactors.etcd.mvcc.key_index import KeyIndex
from kactors.wire.sharing import first_equal, shared

#: Approximate memory of a version beside its key and value: index, log and objects.
VERSION_OVERHEAD_BYTES = 256
_MASK = (1 << 64) - 1


# Makes a named tuple of a tuple of its fields, twice as fast as the class itself.
_new: Final = tuple.__new__


class Change(NamedTuple):
    """One change of a key.

    Attributes:
        kv: the new version; its version number is 0 for a deletion.
        previous: the replaced version; None if the key did not exist, or if that version was
            compacted before the store was restored.
    """

    kv: KeyValue
    previous: KeyValue | None


class Mvcc:
    """A store of keys with their versions and a log of changes.

    Attributes:
        revision: the revision of the last committed change.
        compacted: the compact revision, which is the oldest readable one; 0 if nothing was
            compacted.
        size_bytes: the size of all data, including compacted data that is not removed yet.
        log: the changes sorted by revision, from ``compacted`` or earlier on; read only.
    """

    def __init__(self) -> None:
        self.index = KeyIndex()
        self.revision = 1
        self.compacted = 0
        self.size_bytes = 0
        self._peak_bytes = 0
        self.log: list[Change] = []
        self._committed = 0
        #: how many entries of the log are counted in ``_hash``, and how many are scrubbed.
        self._hashed = 0
        self._scrubbed = 0
        self._hash = 0

    @property
    def file_bytes(self) -> int:
        """The size that etcd's file would have: it reuses freed pages, and never returns them."""
        return max(self._peak_bytes, self.size_bytes)

    def defragment(self) -> None:
        """Shrink `file_bytes` to the size of the data."""
        self._peak_bytes = 0

    # Writing ----------------------------------------------------------------------------------

    def put(self, key: bytes, value: bytes, lease: int = 0) -> Change:
        """Write a key at the next revision.

        It is visible immediately, and permanent after `commit`.
        """
        value = shared(value)
        revision = self.revision + 1
        before = self.index.newest(key)
        created, version = (
            (revision, 1) if before is None else (before.create_revision, before.version + 1)
        )
        return self._append_version(_new(KeyValue, (key, created, revision, version, value, lease)))

    def delete(self, keys: KeyRange) -> list[Change]:
        """Delete the existing keys of a range at the next revision; see `put`."""
        revision = self.revision + 1
        doomed = list(self.index.live_keys(keys))
        return [self._append_version(KeyValue(key, 0, revision)) for key in doomed]

    def _append_version(self, kv: KeyValue) -> Change:
        kv = first_equal(kv)  # the members of one process apply the same, one soon after the other
        change: Change = first_equal(_new(Change, (kv, self.index.append(kv))))
        self.log.append(change)
        self.size_bytes += VERSION_OVERHEAD_BYTES + len(kv.key) + len(kv.value)
        return change

    def commit(self) -> Sequence[Change]:
        """End the transaction and return its changes; without any, the revision stays the same."""
        changes = self.log[self._committed :]
        if changes:
            self.revision += 1
            self._committed = len(self.log)
        return changes

    # Reading ----------------------------------------------------------------------------------

    @property
    def read_revision(self) -> int:
        """The revision for reading the latest state, including the current transaction."""
        return self.revision + (len(self.log) > self._committed)

    def get(self, key: bytes) -> KeyValue | None:
        """Return the latest version of a key, or None if it does not exist."""
        return self.index.newest(key)

    def check_readable(self, revision: int) -> None:
        """Raise an error unless a revision is readable; 0 or less means the latest.

        Raises:
            FutureRevision: the revision does not exist yet.
            Compacted: the revision was compacted.
        """
        if revision > self.read_revision:
            raise FutureRevision(self.read_revision)
        if 0 < revision < self.compacted:
            raise Compacted(self.compacted)

    def range(self, keys: KeyRange, *, revision: int = 0, limit: int = 0) -> list[KeyValue]:
        """Return the versions of the keys in a range, sorted by key.

        Args:
            revision: the revision to read; 0 or less for the latest.
            limit: the maximum number of keys; 0 for no limit.

        Raises:
            FutureRevision, Compacted: as `check_readable`.
        """
        self.check_readable(revision)
        if revision <= 0 or revision == self.read_revision:
            return self.index.newest_in(keys, limit)
        return self.index.in_at(keys, revision, limit)

    def count(self, keys: KeyRange, *, revision: int = 0) -> int:
        """Count the keys of a range at a revision.

        The present number is corrected by the changes since then, unless there are more changes
        than keys in the range.

        Raises:
            FutureRevision, Compacted: as `check_readable`.
        """
        self.check_readable(revision)
        if revision <= 0 or revision == self.read_revision:
            return self.index.count(keys)
        since = self.position(revision + 1)
        if len(self.log) - since > self.index.known_count(keys):
            return len(self.index.in_at(keys, revision, 0))
        changed = [change.kv.key for change in self.log[since:]]
        return self.index.count_at(keys, revision, changed)

    def position(self, revision: int) -> int:
        """Return the position in the log of the first change at or after ``revision``."""
        log = self.log
        if len(log) > 1 and log[-2][0].mod_revision < revision <= log[-1][0].mod_revision:
            return len(log) - 1  # those who follow the store mostly ask for its latest change
        return bisect_left(log, revision, key=_mod_revision_of)

    # Compaction -------------------------------------------------------------------------------

    def compact(self, revision: int) -> None:
        """Make all versions replaced or deleted before ``revision`` unreadable.

        `scrub` removes them later.

        Raises:
            Compacted: the revision was already compacted.
            FutureRevision: the revision does not exist yet.
        """
        if revision <= self.compacted:
            raise Compacted(self.compacted)
        if revision > self.revision:
            raise FutureRevision(self.revision)
        self.compacted = revision

    @property
    def scrubbed(self) -> bool:
        """True if all compacted data was removed."""
        # Scrubbing never goes beyond the compact revision, so the next change decides.
        log, position = self.log, self._scrubbed
        return position == len(log) or log[position].kv.mod_revision > self.compacted

    def scrub(self, most: int) -> bool:
        """Process up to ``most`` compacted changes, and remove the versions that they replaced.

        The next call continues where this one has stopped, also after another compaction.

        Returns:
            Whether all compacted data was removed.
        """
        self._peak_bytes = self.file_bytes
        end = self._position_after_compaction()
        begin = self._scrubbed
        stop = min(end, begin + most)
        for position in range(begin, stop):
            kv = self.log[position].kv
            if position >= self._hashed:
                self._hash += hash_of(kv)
                self._hashed = position + 1
            for gone in self.index.forget_before(kv):
                self._hash -= hash_of(gone)
                self.size_bytes -= _version_bytes(gone)
        self._hash &= _MASK
        self._scrubbed = stop
        self._drop(min(stop, self.position(self.compacted)))
        return stop == end

    def _position_after_compaction(self) -> int:
        return self.position(self.compacted + 1)

    def _drop(self, count: int) -> None:
        """Remove the oldest changes; those *at* the compact revision remain for watches."""
        del self.log[:count]
        self._committed -= count
        self._hashed -= count
        self._scrubbed -= count

    # Restoring --------------------------------------------------------------------------------

    def oldest(self) -> list[KeyValue]:
        """Return the versions at the compact revision that are not in the log, sorted by key."""
        lived = self.index.lived_at(self.compacted)
        return [kv for kv in lived if kv.mod_revision < self.compacted]

    def restore(
        self, revision: int, compacted: int, oldest: Iterable[KeyValue], log: Iterable[KeyValue]
    ) -> None:
        """Fill an empty store with the content of another one.

        Args:
            revision: the revision of the other store.
            compacted: the compact revision.
            oldest: the result of its `oldest`.
            log: the versions of its log, from the compact revision on.
        """
        assert self.revision == 1, "only an empty store can be filled"
        assert not self.log, "only an empty store can be filled"
        self.revision = revision
        self.compacted = compacted
        for kv in oldest:
            self._add_restored_version(kv)
        for kv in log:
            if kv.mod_revision > compacted:
                self._append_version(kv)
                continue
            # At the compact revision the log is all that is left of a deletion.
            if kv.version:
                self._add_restored_version(kv)
            self.log.append(Change(kv, None))
            self._hashed = self._scrubbed = len(self.log)
        self._committed = len(self.log)

    def _add_restored_version(self, kv: KeyValue) -> None:
        self.index.adopt(kv)
        self.size_bytes += _version_bytes(kv)
        self._hash = (self._hash + hash_of(kv)) & _MASK

    # Hashing ----------------------------------------------------------------------------------

    def hash_at(self, revision: int = 0) -> int:
        """Return a hash of all uncompacted versions up to ``revision``; 0 for the latest.

        The result does not depend on the progress of `scrub`, because all compacted data is removed
        first. Otherwise the cost is proportional to the changes since the last call.

        Raises:
            FutureRevision, Compacted: as `check_readable`.
        """
        self.check_readable(revision)
        self.scrub(len(self.log))
        last = self.position((revision if revision > 0 else self.revision) + 1)
        for change in self.log[self._hashed : last]:
            self._hash += hash_of(change.kv)
        newer = sum(hash_of(change.kv) for change in self.log[last : self._hashed])
        self._hashed = max(self._hashed, last)
        self._hash &= _MASK
        return (self._hash - newer) & _MASK

    def hash_from_scratch(self) -> int:
        """Compute the hash of the latest revision from all versions, to verify `hash_at`."""
        self.scrub(len(self.log))
        histories = self.index.histories.values()
        return sum(hash_of(kv) for history in histories for kv in history) & _MASK


def _mod_revision_of(change: Change) -> int:
    return change.kv.mod_revision


def _version_bytes(kv: KeyValue) -> int:
    return VERSION_OVERHEAD_BYTES + len(kv.key) + len(kv.value)


_NUMBERS = Struct(">QQQQI")
_CRC_MASK = 2**64 - 1


def hash_of(kv: KeyValue) -> int:
    """Return a 64-bit hash of one version, the same in every process and release.

    The hash of a store is the sum of these modulo 2**64, so that versions can be added and
    removed individually, in any order.
    """
    lease = kv.lease & _CRC_MASK  # which may be negative
    numbers = _NUMBERS.pack(kv.create_revision, kv.mod_revision, kv.version, lease, len(kv.key))
    return int.from_bytes(blake2b(numbers + kv.key + kv.value, digest_size=8).digest(), "big")
