"""The oracle for apiservers: watches deliver every change in order and exactly once."""

from bisect import bisect_right
from collections import deque
from operator import itemgetter
from typing import ClassVar, Final

from kactors.api.registry import REGISTRY
from kactors.apiserver.cache.entry import Change as Remembered
from kactors.apiserver.cache.watchers import Scope
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.ground_truth import Change
lazy from kactors.apiserver.cache.watch_cache import WatchCache
lazy from kactors.apiserver.server import ApiServer
lazy from kactors.apiserver.storage import key_of, prefix_of
lazy from kactors.scenario.why.objects import thing

_ALL: Final = Scope()
#: Writes within this time before the end may not have reached a cache yet.
_ON_ITS_WAY_NS: Final = 2 * 10**9

_Told = tuple[int, bytes, bool]
"""Revision, key, and whether there is an object afterwards."""


class WatchCaches(Oracle):
    """Watches of API servers deliver every change once and in order.

    Watches are served from these stored changes, and resume with them. These are the guarantees
    Ordered, Unique, Atomic, Reliable and Resumable of etcd's watch, between etcd and the apiservers
    (``tests/robustness/validate/watch.go``). Catches etcd#17529 and #15402 (skipped events),
    etcd#15271 (a watch that goes back in time).
    """

    name: ClassVar[str] = "watch caches"

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self._prefixes = {resource.plural: prefix_of(resource) for resource in REGISTRY}
        self._history: dict[str, list[_Told]] = {plural: [] for plural in self._prefixes}
        #: (replica, resource) -> how many changes it had been given, and up to which revision.
        self._checked: dict[tuple[str, str], tuple[object, int, int]] = {}
        self._latest: deque[Change] = deque()
        scene.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        if change.resource not in self._prefixes:
            return  # custom resources have caches of their own, which are not compared
        key = key_of(self._prefixes[change.resource], change.namespace, change.name)
        event = (change.revision, key, change.after is not None)
        self._history[change.resource].append(event)
        self._latest.append(change)
        while self._latest[0].at_ns < change.at_ns - _ON_ITS_WAY_NS:
            self._latest.popleft()

    def look(self) -> None:
        """Compare the events that each replica has received since the last check with the truth."""
        for host, replica in self.scene.cluster.observer.of_kind(ApiServer):
            if replica.ready:
                for resource in REGISTRY:
                    cache = replica.backend.cache_of(resource)
                    self._compare_with_history(host, resource.plural, cache)

    def _compare_with_history(self, host: str, plural: str, cache: WatchCache) -> None:
        cache_key = (host, plural)
        known, version, seen = self._checked.get(cache_key, (None, -1, 0))
        if known is cache and cache.version == version:
            return
        since = max(cache.floor, seen if known is cache else 0)
        reported = [_event_of(event) for event in cache.since(since)]
        last = reported[-1][0] if reported else since
        history = self._history[plural]
        begin = bisect_right(history, since, key=itemgetter(0))
        happened = history[begin : bisect_right(history, last, key=itemgetter(0))]
        # What began and ended within one revision may be left out; nothing here does that.
        if reported != happened:
            self.object_to(
                "a watch cache differs from what happened",
                f"The apiserver on {host} {_first_difference(plural, reported, happened)}; clients "
                "that watch must get every change once, in order",
            )
        self._checked[cache_key] = (cache, cache.version, last)

    def waits(self) -> bool:
        """Return whether a replica is outdated, as after a disconnection of its etcd member."""
        return bool(self._stale_replica_text())

    def finish(self, *, converged: bool) -> None:
        """Compare the caches of core replicas with the stored objects."""
        self.look()
        behind = self._stale_replica_text() if converged else ""
        if behind:
            self.object_to("a watch cache is behind for good", behind)

    def _stale_replica_text(self) -> str:
        """Return the first difference between a core replica and the store; empty without one."""
        for host, replica in self.scene.cluster.observer.of_kind(ApiServer):
            if not replica.ready or host not in self.scene.core:
                continue
            for resource in REGISTRY:
                late = self._missing_change_text(
                    replica.backend.cache_of(resource), resource.plural
                )
                if late:
                    return (
                        f"The apiserver on {host} answers with outdated data: {late} more than "
                        f"{_ON_ITS_WAY_NS / 1e9:g} s ago"
                    )
        return ""

    def _missing_change_text(self, cache: WatchCache, plural: str) -> str:
        """Return a change that a cache lacks, ignoring very recent ones; empty if there is none."""
        since_ns = self.scene.now_ns - _ON_ITS_WAY_NS
        fresh = {
            (change.namespace, change.name)
            for change in self._latest
            if change.resource == plural and change.at_ns >= since_ns
        }
        held = {(stored.namespace, stored.name): stored.revision for stored in cache.select(_ALL)}
        stored = {
            name: int(obj["metadata"]["resourceVersion"])
            for name, obj in self.scene.truth.objects(plural).items()
        }
        for name in (*held, *stored):
            cached, true = held.get(name), stored.get(name)
            if cached != true and name not in fresh:
                has = f"it has revision {cached} of" if cached else "it does not know"
                done = f"revision {true} was stored" if true else "it was deleted"
                return f"{has} {thing(plural, *name)}, and {done}"
        return ""


def _event_of(change: Remembered) -> _Told:
    entry = change.after or change.before
    assert entry is not None, "a change of nothing"
    return change.revision, entry.key, change.after is not None


def _first_difference(plural: str, reported: list[_Told], happened: list[_Told]) -> str:
    for reported_event, true in zip(reported, happened, strict=False):
        if reported_event[0] > true[0]:
            return f"missed that {_describe_change(plural, true)}"
        if reported_event != true:
            return (
                f"reports that {_describe_change(plural, reported_event)}, when "
                f"{_describe_change(plural, true)} came next"
            )
    if len(reported) < len(happened):
        return f"missed that {_describe_change(plural, happened[len(reported)])}"
    return f"reports that {_describe_change(plural, reported[len(happened)])}, which never happened"


def _describe_change(plural: str, event: _Told) -> str:
    """Return a change for messages."""
    revision, key, exists = event
    parts = key.decode(errors="replace").rsplit("/", 2)[-2:]
    namespace = parts[0] if parts[0] != plural else ""
    verb = "written" if exists else "deleted"
    return f"{thing(plural, namespace, parts[-1])} was {verb} at revision {revision}"
