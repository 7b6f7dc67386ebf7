"""The watchers of a resource, indexed by scope.

Each watcher has a *scope*: one object, one namespace, one value of the indexed field (the node of a
pod), or everything. A change is offered only to the watchers in the few scopes that contain it.

Source: ``staging/src/k8s.io/apiserver/pkg/storage/cacher/cacher.go`` of Kubernetes,
`indexedWatchers`.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple, TypeAlias

from kactors.api.requests import WatchEvent
from kactors.apiserver.cache.entry import Change, Entry, Matches
from kactors.runtime import Waiter, waiter


class Scope(NamedTuple):
    """A part of a resource's objects: those with a namespace, a name or an indexed value.

    Attributes:
        namespace: empty for all.
        name: empty for all.
        trigger: the value of the resource's indexed field; None for any.
    """

    namespace: str = ""
    name: str = ""
    trigger: str | None = None

    def holds(self, entry: Entry) -> bool:
        """Return whether the scope contains an object."""
        return (
            (not self.namespace or self.namespace == entry.namespace)
            and (not self.name or self.name == entry.name)
            and (self.trigger is None or self.trigger == entry.trigger)
        )


EVERYTHING: Final = Scope()

Place: TypeAlias = tuple[str, str, str | None]
"""A tuple that equals a `Scope`, and is found in its place: quicker to make."""


class Watcher:
    """One watch, with a queue of events to send.

    Args:
        scope: the objects to watch.
        matches: tests further selectors; None if there are none.
        after: the revision after which changes are reported.
        waiting_max: maximum number of queued events; the watch is closed when it is exceeded.

    Attributes:
        closed: whether the watch was closed.
        too_slow: whether it was closed because its queue was full.
    """

    __slots__ = (
        "_after",
        "_caught_up",
        "_events",
        "_waiter",
        "_waiting_max",
        "closed",
        "matches",
        "scope",
        "too_slow",
    )

    def __init__(
        self, scope: Scope, matches: Matches | None, *, after: int, waiting_max: int
    ) -> None:
        self.scope = scope
        self.matches = matches
        self.closed = False
        self.too_slow = False
        self._after = after
        self._waiting_max = waiting_max
        self._caught_up = 0
        self._events: list[WatchEvent] = []
        self._waiter: Waiter[None] | None = None

    def catch_up(self, change: Change) -> None:
        """Queue a change from before the watch was registered, if it is selected."""
        event = change.seen_by(self.scope.trigger, self.matches)
        if event is not None:
            self._events.append(event)
            # Not counted against the limit, or a long history would close the watch before its
            # reader has begun, and again at each retry.
            self._caught_up += 1

    def offer(self, change: Change) -> None:
        """Queue a change, if it is selected."""
        if change.revision <= self._after or self.closed:
            return
        event = change.seen_by(self.scope.trigger, self.matches)
        if event is None:
            return
        if len(self._events) - self._caught_up >= self._waiting_max:
            # Closed, as upstream's: waiting for one reader would delay all others
            # (https://github.com/kubernetes/kubernetes/issues/24091), and dropping an event would
            # go unnoticed. The client resumes from its last event.
            self.too_slow = True
            self.close()
            return
        self._events.append(event)
        self._wake_reader()

    def take(self) -> list[WatchEvent]:
        """Remove and return the queued events, oldest first."""
        events, self._events = self._events, []
        self._caught_up = 0
        return events

    def close(self) -> None:
        """Accept no further events; queued ones can still be taken."""
        self.closed = True
        self._wake_reader()

    async def wait(self, seconds: float) -> None:
        """Wait until an event is queued or the watch is closed, at most ``seconds``.

        Only one task may wait.
        """
        if self._events or self.closed:
            return
        own_waiter: Waiter[None] = waiter()
        self._waiter = own_waiter
        await own_waiter.wait_for(max(0.0, seconds), None)
        self._waiter = None

    def _wake_reader(self) -> None:
        waiting, self._waiter = self._waiter, None
        if waiting is not None:
            waiting.wake(None)


class Watchers:
    """The watchers of one resource."""

    def __init__(self) -> None:
        self._by_scope: dict[Place, dict[Watcher, None]] = {}
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def add(self, watcher: Watcher) -> None:
        """Register a watcher for future changes."""
        self._by_scope.setdefault(watcher.scope, {})[watcher] = None
        self._count += 1

    def remove(self, watcher: Watcher) -> None:
        """Unregister a watcher; no error if it is not registered."""
        group = self._by_scope.get(watcher.scope)
        if group is not None and watcher in group:
            del group[watcher]
            self._count -= 1
            if not group:
                del self._by_scope[watcher.scope]

    def tell(self, change: Change) -> None:
        """Offer a change to the watchers whose scope contains it."""
        if not self._count:
            return
        for scope in scopes_of(change):
            group = self._by_scope.get(scope)
            if group is not None:
                for watcher in group:
                    watcher.offer(change)

    def close_all(self) -> None:
        """Close all watchers."""
        groups, self._by_scope = self._by_scope, {}
        self._count = 0
        for group in groups.values():
            for watcher in group:
                watcher.close()


def scopes_of(change: Change) -> Sequence[Place]:
    """Return the scopes that contain a changed object, without duplicates."""
    after, before = change.after, change.before
    entry = after if after is not None else before
    assert entry is not None, "a change has an object before it or after it"
    namespace, name, trigger = entry.namespace, entry.name, entry.trigger
    scopes: list[Place] = [EVERYTHING, ("", name, None)]
    if namespace:
        scopes += ((namespace, "", None), (namespace, name, None))
    scopes += _trigger_keys(namespace, trigger)
    # Watchers of the old value have to see the object leave, as a deletion.
    if before is not None and before.trigger != trigger:
        scopes += _trigger_keys(namespace, before.trigger)
    return scopes


def _trigger_keys(namespace: str, trigger: str | None) -> Sequence[Place]:
    if trigger is None:
        return ()
    everywhere = ("", "", trigger)
    return (everywhere, (namespace, "", trigger)) if namespace else (everywhere,)
