"""The range index: finds all watched ranges that contain a key.

Nearly all watched ranges are single keys or prefixes. They are found by looking up the key and its
prefixes, one for each length that occurs: usually two or three. Ranges of any other form are in an
interval tree. So the cost of a lookup depends neither on the number of ranges nor on that of the
keys.
"""

from operator import attrgetter
from typing import Final

from kactors.etcd.key_range import FROM_KEY, KeyRange, prefix_end
from kactors.etcd.messages.kv import (
    Header,
    KeyValue,
    Range,
    RangeResponse,
    SortOrder,
    SortTarget,
)
from kactors.etcd.mvcc.interval_tree import IntervalTree
from kactors.etcd.mvcc.kvstore import Mvcc


class RangeIndex[V]:
    """A mapping from key ranges to values, in which a range can have several values."""

    def __init__(self) -> None:
        # A dict without values is an ordered set.
        self._ranges: dict[KeyRange, dict[V, None]] = {}
        self._keys: dict[bytes, dict[V, None]] = {}
        #: length -> the prefixes of that length; the shortest first.
        self._prefixes: dict[int, dict[bytes, dict[V, None]]] = {}
        self._others: IntervalTree[dict[V, None]] = IntervalTree()

    def __len__(self) -> int:
        """Return the number of different ranges."""
        return len(self._ranges)

    def add(self, keys: KeyRange, value: V) -> None:
        """Add a value to a range."""
        values = self._ranges.get(keys)
        if values is None:
            values = self._ranges[keys] = {}
            self._add_range(keys, values)
        values[value] = None

    def remove(self, keys: KeyRange, value: V) -> None:
        """Remove a value from a range.

        Raises:
            KeyError: the range does not have this value.
        """
        values = self._ranges[keys]
        del values[value]
        if not values:
            del self._ranges[keys]
            self._remove_range(keys)

    def at(self, key: bytes) -> list[V]:
        """Return the values of all ranges that contain ``key``, in a deterministic order."""
        matching = list(self._keys.get(key, ()))
        for length, prefixes in self._prefixes.items():
            if length > len(key):
                break
            values = prefixes.get(key[:length])
            if values is not None:
                matching += values
        if self._others:
            for values in self._others.stab(key):
                matching += values
        return matching

    def _add_range(self, keys: KeyRange, values: dict[V, None]) -> None:
        prefix = _prefix(keys)
        if keys.single:
            self._keys[keys.start] = values
        elif prefix is None:
            self._others.add(keys.start, keys.end, values)
        else:
            if len(prefix) not in self._prefixes:
                self._prefixes[len(prefix)] = {}
                self._prefixes = dict(sorted(self._prefixes.items()))
            self._prefixes[len(prefix)][prefix] = values

    def _remove_range(self, keys: KeyRange) -> None:
        prefix = _prefix(keys)
        if keys.single:
            del self._keys[keys.start]
        elif prefix is None:
            self._others.remove(keys.start, keys.end)
        else:
            of_length = self._prefixes[len(prefix)]
            del of_length[prefix]
            if not of_length:
                del self._prefixes[len(prefix)]


def _prefix(keys: KeyRange) -> bytes | None:
    """Return the prefix that defines a range, or None if the range is not defined by one.

    The range from a zero byte on contains all keys, because no key is empty.
    """
    if keys.start == b"\0" and keys.end is None:
        return b""
    end = prefix_end(keys.start)
    return keys.start if keys.end == (None if end == FROM_KEY else end) else None


_FIELDS: Final = {
    SortTarget.KEY: attrgetter("key"),
    SortTarget.VERSION: attrgetter("version"),
    SortTarget.CREATE: attrgetter("create_revision"),
    SortTarget.MOD: attrgetter("mod_revision"),
    SortTarget.VALUE: attrgetter("value"),
}


def read_range(mvcc: Mvcc, request: Range, header: Header) -> RangeResponse:
    """Execute a `Range` request; ``header`` is the header of the response.

    Source: ``server/etcdserver/txn/range.go`` of etcd.

    Raises:
        FutureRevision, Compacted: the revision is not readable.
    """
    keys = KeyRange.of(request.key, request.range_end)
    revision = request.revision
    count = mvcc.count(keys, revision=revision)
    if request.count_only:
        return RangeResponse(header, (), more=False, count=count)
    # As in etcd, a sort target without an order sorts only the keys that were read for the limit.
    is_sorted = request.sort_order is not SortOrder.NONE and not _by_key(request)
    is_whole = is_sorted or _has_revision_bounds(request)
    limit = 0 if is_whole or request.limit <= 0 else request.limit + 1
    kvs = mvcc.range(keys, revision=revision, limit=limit)
    if _has_revision_bounds(request):
        kvs = [kv for kv in kvs if _within_bounds(request, kv)]
    if not _by_key(request):
        is_down = request.sort_order is SortOrder.DESCEND
        kvs.sort(key=_FIELDS[request.sort_target], reverse=is_down)
    more = 0 < request.limit < len(kvs)
    if more:
        del kvs[request.limit :]
    if request.keys_only:
        kvs = [kv._replace(value=b"") for kv in kvs]
    return RangeResponse(header, tuple(kvs), more=more, count=count)


def _by_key(request: Range) -> bool:
    """True if the result is sorted by key in ascending order, as the index is."""
    return request.sort_target is SortTarget.KEY and request.sort_order is not SortOrder.DESCEND


def _has_revision_bounds(request: Range) -> bool:
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def _within_bounds(request: Range, kv: KeyValue) -> bool:
    return (
        (not request.max_mod_revision or kv.mod_revision <= request.max_mod_revision)
        and (not request.min_mod_revision or kv.mod_revision >= request.min_mod_revision)
        and (not request.max_create_revision or kv.create_revision <= request.max_create_revision)
        and (not request.min_create_revision or kv.create_revision >= request.min_create_revision)
    )
