"""The watch cache: the objects of one resource and their recent changes, in memory.

Theory of operation

`WatchCache.replace` sets the state at one revision; `WatchCache.apply` adds every later change in
the order of revisions. So the cache answers without a request to etcd: it contains the
current state, and every change after the *floor*, the revision before the oldest change that is
still stored. A client that requests changes after a revision below the floor has to list again.

Changes are stored for a limited time (`RingLimits.fresh_seconds`), and longer while there are
few.

Source: apiserver pkg/storage/cacher/{watch_cache,watch_cache_history}.go.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from sys import intern
from typing import Final

from sortedcontainers import SortedDict

from kactors.api.codec import decode
from kactors.api.errors import BadRequest, InternalError
from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import labels_of
from kactors.api.objects import Object
from kactors.api.resource import Resource
from kactors.apiserver.cache.entry import Change, Entry, Matches
from kactors.apiserver.cache.watchers import Scope, Watcher, Watchers, scopes_of
from kactors.apiserver.errors import RevisionGone
from kactors.apiserver.storage import Stored, key_of, name_in, namespace_prefix, prefix_of
from kactors.etcd.key_range import prefix_end
from kactors.interpreter import classes
from kactors.wire.sharing import shared

Trigger = Callable[[Object], str]
"""Computes the field by which a resource is indexed."""


@classes.frozen
class RingLimits:
    """The limits on the stored changes of one resource.

    Attributes:
        fresh_seconds: changes younger than this are kept, up to ``most``.
        least: the number of changes that are kept regardless of their age.
        most: the maximum number of changes.
    """

    fresh_seconds: float = 75.0
    least: int = 100
    most: int = 102_400


@lru_cache(maxsize=4096)  # replicas in one process get the same object
def _entry_of(prefix: bytes, item: Stored, trigger: Trigger | None) -> Entry:
    namespace, name = name_in(prefix, item.key)
    body = shared(item.body)
    try:
        value = None if trigger is None else intern(trigger(decode(body, item.revision)))
    except InternalError:  # the replica has to go on, or nobody could delete the corrupt object
        value = ""
    return Entry(item.key, intern(namespace), intern(name), body, item.revision, item.lease, value)


class WatchCache:
    """The objects of one resource and their recent changes.

    Args:
        prefix: the prefix of the resource's keys.
        now: reads the replica's monotonic clock, in seconds.
        trigger: returns the value of the field by which objects are indexed, if there is one.
        limits: the limits on the stored changes.

    Attributes:
        watchers: the open watches, which receive each change.
        floor: all changes after this revision are stored.
        version: increases with every change; equal values mean an equal state.
        empty: whether the cache contains no objects.
        size_bytes: the stored size of all objects.
    """

    def __init__(
        self,
        prefix: bytes,
        now: Callable[[], float],
        *,
        trigger: Trigger | None = None,
        limits: RingLimits = RingLimits(),  # noqa: B008 - it is frozen
    ) -> None:
        self.prefix = prefix
        self.watchers = Watchers()
        self.floor = 0
        self.version = 0
        self.empty = True
        self.size_bytes = 0
        self._now = now
        self._trigger = trigger
        self._limits = limits
        self._entries: SortedDict[bytes, Entry] = SortedDict()
        self._triggered: dict[str, dict[bytes, None]] = {}
        self._ring: deque[Change] = deque()

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def stored_changes(self) -> int:
        """The number of changes that are stored for watches."""
        return len(self._ring)

    def count_in(self, namespace: str) -> int:
        """Return the number of objects in a namespace; of all objects if it is empty."""
        prefix = namespace_prefix(self.prefix, namespace)
        return self._entries.bisect_left(prefix_end(prefix)) - self._entries.bisect_left(prefix)

    # Changes from etcd ------------------------------------------------------------------------

    def replace(self, objects: Iterable[Stored], revision: int) -> None:
        """Replace all objects with the state at ``revision``, and end all watches."""
        # Open watches would miss the changes between the old state and this one.
        self.watchers.close_all()
        self._ring.clear()
        self._triggered.clear()
        self._entries = SortedDict((item.key, self._new_entry(item)) for item in objects)
        for entry in self._entries.values():
            self._index_by_trigger(entry)
        self.empty = not self._entries
        self.size_bytes = sum(len(entry.body) for entry in self._entries.values())
        self.floor = revision
        self.version += 1

    def apply(self, key: bytes, revision: int, written: Stored | None) -> None:
        """Apply one change: ``written`` is the new value, or None if the key was deleted."""
        before = self._entries.pop(key, None) if written is None else self._entries.get(key)
        after = None if written is None else self._new_entry(written)
        if before is None and after is None:
            return  # created and deleted within one revision, or an empty deletion
        self.size_bytes += (len(after.body) if after else 0) - (len(before.body) if before else 0)
        moved = before is None or after is None or before.trigger != after.trigger
        if moved and before is not None and before.trigger is not None:
            group = self._triggered[before.trigger]
            del group[key]
            if not group:
                del self._triggered[before.trigger]
        if after is not None:
            self._entries[key] = after
            if moved:
                self._index_by_trigger(after)
        self.empty = not self._entries
        self.version += 1
        change = Change(revision, after, before, self._now())
        self._append_to_history(change)
        self.watchers.tell(change)

    def _new_entry(self, item: Stored) -> Entry:
        return _entry_of(self.prefix, item, self._trigger)

    def _index_by_trigger(self, entry: Entry) -> None:
        if entry.trigger is not None:
            self._triggered.setdefault(entry.trigger, {})[entry.key] = None

    def _append_to_history(self, change: Change) -> None:
        ring, limits = self._ring, self._limits
        ring.append(change)
        old = change.at - limits.fresh_seconds
        # Trimmed only by a change, as upstream's: a quiet resource keeps its history.
        while len(ring) > limits.most or (len(ring) > limits.least and ring[0].at < old):
            self.floor = ring.popleft().revision

    # Reads ------------------------------------------------------------------------------------

    def get(self, namespace: str, name: str) -> Entry | None:
        """Return an object, or None if it does not exist."""
        return self._entries.get(key_of(self.prefix, namespace, name))

    def select(self, scope: Scope, matches: Matches | None = None) -> list[Entry]:
        """Return the objects in a scope that match, sorted by key."""
        entries = self._entries_in_scope(scope)
        return entries if matches is None else [entry for entry in entries if matches(entry)]

    def _entries_in_scope(self, scope: Scope) -> list[Entry]:
        entries = self._entries
        if scope.trigger is not None:
            keys = sorted(self._triggered.get(scope.trigger, ()))
            return [entries[key] for key in keys if scope.holds(entries[key])]
        if scope.name and (scope.namespace or not self._namespaced):
            entry = self.get(scope.namespace, scope.name)
            return [] if entry is None else [entry]
        if not scope.namespace:
            return [entry for entry in entries.values() if scope.name in {"", entry.name}]
        prefix = namespace_prefix(self.prefix, scope.namespace)
        end = prefix_end(prefix)
        return [entries[key] for key in entries.irange(prefix, end, inclusive=(True, False))]

    @property
    def _namespaced(self) -> bool:
        """Return whether the resource is namespaced, judging by any of its keys."""
        return bool(self._entries) and bool(self._entries.peekitem(0)[1].namespace)

    def watch(
        self,
        scope: Scope,
        matches: Matches | None,
        *,
        after: int,
        waiting_max: int,
    ) -> Watcher:
        """Start a watch for all changes after the revision ``after``.

        Raises:
            RevisionGone: some of these changes are no longer stored.
        """
        if after < self.floor:
            raise RevisionGone(after, self.floor)
        watcher = Watcher(scope, matches, after=after, waiting_max=waiting_max)
        for change in self.since(after):
            if scope in scopes_of(change):
                watcher.catch_up(change)
        self.watchers.add(watcher)
        return watcher

    def since(self, revision: int) -> Iterable[Change]:
        """Return the stored changes after a revision, oldest first."""
        later: list[Change] = []
        # From the end, because most clients resume close to the present.
        for change in reversed(self._ring):
            if change.revision <= revision:
                break
            later.append(change)
        return reversed(later)


@classes.frozen
class Selection:
    """The objects that a list or watch selects by namespace, name, labels and fields.

    Attributes:
        scope: the part of the cache to search.
        matches: tests the selectors that ``scope`` does not cover; None if there are none.
        whole: tests all selectors within a namespace, independent of ``scope``; None if there are
            none.
    """

    scope: Scope
    matches: Matches | None
    whole: Matches | None


def select(
    resource: Resource, namespace: str, labels: LabelSelector, fields: FieldSelector
) -> Selection:
    """Return the selection for label and field selectors in a namespace (empty for all).

    Raises:
        BadRequest: the kind does not support one of the fields.
    """
    check_fields(resource, fields)
    indexed = INDEXED_FIELDS.get((resource.group, resource.plural))
    trigger = None if indexed is None else fields.required_value(indexed)
    name = fields.required_value("metadata.name") if trigger is None else None
    scope_namespace = namespace or fields.required_value("metadata.namespace") or ""
    scope = Scope(scope_namespace, name or "", trigger)
    # Fields that the scope already covers are not compared again for each object.
    implied = {"metadata.name": name, "metadata.namespace": scope_namespace or None}
    if indexed is not None:
        implied[indexed] = trigger
    left = FieldSelector(
        tuple(
            term
            for term in fields.terms
            if not (term.equal and term.value and implied.get(term.field) == term.value)
        )
    )
    return Selection(
        scope,
        _selector_predicate(resource, labels, left),
        _selector_predicate(resource, labels, fields),
    )


def _selector_predicate(
    resource: Resource, labels: LabelSelector, fields: FieldSelector
) -> Matches | None:
    if labels.everything and fields.everything:
        return None
    getters = resource.field_labels
    if labels.everything:
        return lambda entry: fields.matches_object(entry.object, getters)

    def matches_entry(entry: Entry) -> bool:
        obj = entry.object
        return labels.matches(labels_of(obj)) and fields.matches_object(obj, getters)

    return matches_entry


def check_fields(resource: Resource, fields: FieldSelector) -> None:
    """Check that a kind supports all fields of a field selector.

    Raises:
        BadRequest: the resource does not support a field.
    """
    is_custom = resource.structure is not None
    for name in fields.fields():
        has_no_namespace = is_custom and not resource.namespaced and name == "metadata.namespace"
        if has_no_namespace or name not in resource.field_labels:
            # Upstream has one message for kinds with only the default fields, and one for the
            # others.
            if len(resource.field_labels) == 2 and not is_custom:
                known = 'only "metadata.name", "metadata.namespace"'
                raise BadRequest(f'"{name}" is not a known field selector: {known}')
            raise BadRequest(f"field label not supported: {name}")


#: The indexed fields of resources: a list or watch of one value costs only the objects with it.
INDEXED_FIELDS: Final[Mapping[tuple[str, str], str]] = {("", "pods"): "spec.nodeName"}


class Caches:
    """The watch caches of all resources.

    Args:
        now: reads the replica's monotonic clock, in seconds.
        limits: the limits on each cache's stored changes.

    Attributes:
        by_prefix: the caches by the prefix of their keys.
        by_name: the caches by the group and the plural name of their resource.
    """

    def __init__(
        self, resources: Iterable[Resource], now: Callable[[], float], limits: RingLimits
    ) -> None:
        self._now = now
        self._limits = limits
        self.by_prefix: dict[bytes, WatchCache] = {}
        self.by_name: dict[tuple[str, str], WatchCache] = {}
        for resource in resources:
            name = (resource.group, resource.plural)
            field = INDEXED_FIELDS.get(name)
            cache = WatchCache(
                prefix_of(resource),
                now,
                trigger=None if field is None else resource.field_labels[field],
                limits=limits,
            )
            self.by_prefix[cache.prefix] = self.by_name[name] = cache

    def of(self, group: str, plural: str) -> WatchCache:
        """Return the cache of a resource, which must exist."""
        return self.by_name[group, plural]

    def size_of(self, group: str, plural: str) -> int:
        """Return the number of objects of a resource; 0 if the resource does not exist."""
        cache = self.by_name.get((group, plural))
        return 0 if cache is None else len(cache)

    def find(self, group: str, plural: str) -> WatchCache | None:
        """Return the cache of a resource, or None if the resource does not exist."""
        return self.by_name.get((group, plural))

    def add(self, prefix: bytes, revision: int) -> WatchCache:
        """Return the cache for a custom resource's prefix; a new one begins at ``revision``."""
        cache = self.by_prefix.get(prefix)
        if cache is None:
            cache = self.by_prefix[prefix] = WatchCache(prefix, self._now, limits=self._limits)
            group, plural = prefix.decode().split("/")[2:4]
            self.by_name[group, plural] = cache
            cache.replace((), revision)
        return cache

    def close_watches(self) -> None:
        """End all watches, because this replica no longer receives changes from etcd."""
        for cache in self.by_prefix.values():
            cache.watchers.close_all()


class AllocatedKeys:
    """The existing keys with one prefix, as of the last event from etcd; they may be outdated."""

    def __init__(self, prefix: bytes) -> None:
        self.prefix = prefix
        self._keys: dict[bytes, None] = {}

    def __contains__(self, key: bytes) -> bool:
        return key in self._keys

    def replace(self, objects: Iterable[Stored], revision: int) -> None:
        """Replace all keys with the state at ``revision``."""
        del revision
        self._keys = dict.fromkeys(item.key for item in objects)

    def apply(self, key: bytes, revision: int, written: Stored | None) -> None:
        """Apply one change: ``written`` is the new value, or None if the key was deleted."""
        del revision
        if written is None:
            self._keys.pop(key, None)
        else:
            self._keys[key] = None
