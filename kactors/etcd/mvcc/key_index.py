"""The key index: all keys of the store, with the versions of each.

The history of a key is a list of its versions, sorted by revision. A deletion is a version with the
number 0. The next put creates the key again, with the version number 1. A key has at most one
version at each revision.

One sorted list contains the existing keys, another one all keys with a history. So reads of the
present state skip deleted keys, and counting a range takes only two lookups.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import islice
from operator import attrgetter

from sortedcontainers import SortedList

from kactors.etcd.key_range import KeyRange
from kactors.etcd.messages.kv import KeyValue

_mod_revision = attrgetter("mod_revision")


class KeyIndex:
    """The keys of a store and their histories.

    Attributes:
        histories: the versions of each key, the oldest first; never empty.
    """

    def __init__(self) -> None:
        self.histories: dict[bytes, list[KeyValue]] = {}
        self._known: SortedList[bytes] = SortedList()
        self._live: SortedList[bytes] = SortedList()

    def newest(self, key: bytes) -> KeyValue | None:
        """Return the latest version of ``key``, or None if it does not exist."""
        history = self.histories.get(key)
        if history is None or not history[-1].version:
            return None
        return history[-1]

    def at(self, key: bytes, revision: int) -> KeyValue | None:
        """Return the version of ``key`` at ``revision``, or None if it did not exist then."""
        history = self.histories.get(key)
        if history is None:
            return None
        version = history[-1]
        if version.mod_revision > revision:
            position = bisect_right(history, revision, key=_mod_revision)
            if not position:
                return None
            version = history[position - 1]
        return version if version.version else None

    def append(self, version: KeyValue) -> KeyValue | None:
        """Add a new version; return the existing one that it replaces, or None."""
        key = version.key
        history = self.histories.get(key)
        if history is None:
            assert version.version == 1, f"{key!r} has no history that {version} could follow"
            self.histories[key] = [version]
            self._known.add(key)
            self._live.add(key)
            return None
        previous = history[-1]
        assert previous.mod_revision < version.mod_revision, f"{version} after {previous}"
        history.append(version)
        if not version.version:
            self._live.remove(key)
        elif not previous.version:
            self._live.add(key)
        return previous if previous.version else None

    def adopt(self, version: KeyValue) -> None:
        """Add the oldest remaining version of a key, with which its history begins."""
        assert version.key not in self.histories, f"{version} is not the oldest"
        self.histories[version.key] = [version]
        self._known.add(version.key)
        if version.version:
            self._live.add(version.key)

    def forget_before(self, version: KeyValue) -> list[KeyValue]:
        """Remove and return the versions replaced by ``version``, and itself if a deletion."""
        history = self.histories.get(version.key)
        if history is None:
            return []
        position = bisect_right(history, version.mod_revision, key=_mod_revision)
        if version.version:
            position -= 1
        if position <= 0:
            return []
        gone = history[:position]
        del history[:position]
        if not history:
            del self.histories[version.key]
            self._known.remove(version.key)
        return gone

    def lived_at(self, revision: int) -> list[KeyValue]:
        """Return all versions that existed at ``revision``, sorted by key."""
        kvs = []
        for key in self._known:
            kv = self.histories[key][0]
            if len(self.histories[key]) > 1:
                version = self.at(key, revision)
                if version is None:
                    continue
                kv = version
            if kv.version and kv.mod_revision <= revision:
                kvs.append(kv)
        return kvs

    # Ranges ----------------------------------------------------------------------------------

    def live_keys(self, keys: KeyRange) -> Iterator[bytes]:
        """Yield the existing keys of a range, sorted."""
        if keys.single:
            return iter(() if self.newest(keys.start) is None else (keys.start,))
        return _keys_in_range(self._live, keys)

    def count(self, keys: KeyRange) -> int:
        """Count the existing keys of a range."""
        if keys.single:
            return int(self.newest(keys.start) is not None)
        return _count_in_range(self._live, keys)

    def newest_in(self, keys: KeyRange, limit: int) -> list[KeyValue]:
        """Return the latest versions in a range, sorted by key; ``limit`` 0 for no limit."""
        histories = self.histories
        return [histories[key][-1] for key in _limited(self.live_keys(keys), limit)]

    def in_at(self, keys: KeyRange, revision: int, limit: int) -> list[KeyValue]:
        """Return the versions in a range at ``revision``, sorted; ``limit`` 0 for no limit."""
        versions = (self.at(key, revision) for key in _keys_in_range(self._known, keys))
        return list(_limited((version for version in versions if version is not None), limit))

    def count_at(self, keys: KeyRange, revision: int, changed: Iterable[bytes]) -> int:
        """Count the keys that existed at ``revision``, given those ``changed`` since then."""
        change = 0
        for key in dict.fromkeys(changed):
            if key in keys:
                lived = self.at(key, revision) is not None
                change += lived - (self.newest(key) is not None)
        return self.count(keys) + change

    def known_count(self, keys: KeyRange) -> int:
        """Count the keys of a range that have a history, including deleted ones."""
        return _count_in_range(self._known, keys)


def _keys_in_range(names: "SortedList[bytes]", keys: KeyRange) -> Iterator[bytes]:
    if keys.empty:
        return iter(())
    return names.irange(keys.start, keys.end, inclusive=(True, False))


def _count_in_range(names: "SortedList[bytes]", keys: KeyRange) -> int:
    if keys.empty:
        return 0
    end = len(names) if keys.end is None else names.bisect_left(keys.end)
    return end - names.bisect_left(keys.start)


def _limited[T](items: Iterable[T], limit: int) -> Iterable[T]:
    return islice(items, limit) if limit > 0 else items
