"""The entries of the watch cache: versions of objects, and changes between them."""

from collections.abc import Callable
from functools import lru_cache
from typing import Final, NamedTuple

from kactors.api.codec import decode
from kactors.api.objects import Object
from kactors.api.requests import StoredObject, WatchEvent

ADDED: Final = "ADDED"
MODIFIED: Final = "MODIFIED"
DELETED: Final = "DELETED"
BOOKMARK: Final = "BOOKMARK"
ERROR: Final = "ERROR"


class Entry(NamedTuple):
    """One version of an object in the watch cache.

    Attributes:
        key: the key in etcd.
        namespace: empty for cluster-scoped kinds.
        body: the encoded object, as in etcd.
        revision: the revision at which this version was written.
        lease: the etcd lease after which the object expires; 0 for none.
        trigger: the value of the indexed field; None if the resource has no index.
    """

    key: bytes
    namespace: str
    name: str
    body: bytes
    revision: int
    lease: int = 0
    trigger: str | None = None

    @property
    def object(self) -> Object:
        """The decoded object. It is shared and must not be changed."""
        return decode(self.body, self.revision)

    @property
    def stored(self) -> StoredObject:
        """The object as part of a response."""
        return StoredObject(self.body, self.revision)


Matches = Callable[[Entry], bool]
"""A predicate: whether a watch or a list selects an object."""


class Change:
    """A change of an object, from one version to the next.

    Its latest watch event is kept, because most watchers get the same.

    Attributes:
        after: the new version; None if the object was deleted.
        before: the previous version; None if the object was created.
        at: when the replica received the change, in seconds of its monotonic clock.
    """

    __slots__ = ("_seen", "after", "at", "before", "revision")

    def __init__(self, revision: int, after: Entry | None, before: Entry | None, at: float) -> None:
        self.revision = revision
        self.after = after
        self.before = before
        self.at = at
        self._seen: WatchEvent | None = None

    def seen_by(self, trigger: str | None, matches: Matches | None) -> WatchEvent | None:
        """Return the watch event for a watcher with selectors; None if it selects neither version.

        An object that begins to match is reported as added, one that ceases to match as deleted.

        Args:
            trigger: the selected value of the indexed field; None for any.
            matches: tests the other selectors; None if there are none.
        """
        after, before = self.after, self.before
        if trigger is not None or matches is not None:
            if after is not None and not _is_selected(after, trigger, matches):
                after = None
            if before is not None and not _is_selected(before, trigger, matches):
                before = None
        if after is not None:
            kind, entry = ADDED if before is None else MODIFIED, after
        elif before is not None:
            kind, entry = DELETED, before
        else:
            return None
        seen = self._seen
        if seen is None or seen.type != kind:
            # A deletion has the last state but the revision of the change, because clients resume
            # from the revision of their last event.
            seen = self._seen = _event(kind, entry.body, self.revision)
        return seen


#: Replicas in one process get the same object.
_event: Final = lru_cache(maxsize=256)(WatchEvent)


def _is_selected(entry: Entry, trigger: str | None, matches: Matches | None) -> bool:
    return (trigger is None or entry.trigger == trigger) and (matches is None or matches(entry))
