"""The etcd reflector: keeps all watch caches of one replica up to date.

Theory of operation
===================

The reflector lists all objects at one revision, in pages, and then watches *all* keys from there.
Because no key is left out, the watch delivers every revision of the store, and the replica knows
its position without further requests: once `EtcdReflector.revision` has reached the revision that a
quorum has just returned, every cache is as recent as etcd was then. If the watched member fails,
the watch continues with another one. If etcd has compacted the next revisions, the reflector lists
all objects again, and every client's watch is restarted.

After `_PING_SECONDS` without a message the member is pinged, and after `_SILENCE_SECONDS` the watch
moves to another member. If no member serves a watch for `_LOST_SECONDS`, because they are
partitioned from this host or from each other, the replica is not *ready*: it ends the watches that
it serves, so that its clients resume them at another replica instead of missing events. Once a
member is reachable again, the replica resumes at its last revision.

Upstream has a list and a watch for each resource
(``staging/src/k8s.io/apiserver/pkg/storage/cacher``), and requests progress events on idle watches.
It also ends its clients' watches when it loses etcd (``clientv3.WithRequireLeader``, keep-alive of
30 and 10 s, ``Cacher.terminateAllWatchers``). Before that, watches could hang for ever
(https://github.com/kubernetes/kubernetes/issues/89488).
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from heapq import heappop, heappush
from typing import Final, Protocol

from kactors.actors.errors import RequestError
from kactors.apiserver.errors import CacheNotFresh, RevisionGone
from kactors.apiserver.storage import ROOT, Storage, Stored, stored
from kactors.etcd.client.watch import ClientWatch
from kactors.etcd.client_errors import ClusterUnavailable
from kactors.etcd.errors import EtcdError
from kactors.etcd.messages import Event, EventType, Watch
from kactors.runtime import CancelScope, Waiter, cancel_scope, current_time, sleep, waiter

#: Objects per page of the list: etcd's response has to fit into a frame.
_PAGE: Final = 500
_PAUSE_SECONDS: Final = 0.2
#: Minimum time between two checks of whether a member is behind.
_TRUST_SECONDS: Final = 5.0
#: Silence after which a member is pinged.
_PING_SECONDS: Final = 5.0
#: Silence after which the watch moves to another member.
_SILENCE_SECONDS: Final = 10.0
#: Time without a working watch after which the caches count as outdated.
_LOST_SECONDS: Final = 20.0
_LOOK_SECONDS: Final = 1.0
_ALL_KEYS: Final = (b"", b"\0")


class Follower(Protocol):
    """Receives the changes of all keys with one prefix; see `WatchCache` and `AllocatedKeys`."""

    def replace(self, objects: Iterable[Stored], revision: int) -> None:
        """Replace all objects with the state at ``revision``."""

    def apply(self, key: bytes, revision: int, written: Stored | None) -> None:
        """Apply one change: ``written`` is the new value, or None if the key was deleted."""


def _ignore(_prefix: bytes, _revision: int) -> None:
    """Do nothing; the default of an optional callback."""


class EtcdReflector:
    """Lists and watches all keys of etcd, and distributes the changes to the watch caches.

    Args:
        storage: the client for reading etcd.
        caches: the followers by key prefix; extended while running.
        meet: called with an unknown prefix and a revision; returns a new follower for it, or None
            to ignore its keys.
        log: called with each log message.
        on_lost: called when the connection to etcd is lost.

    Attributes:
        revision: the last revision that all caches contain.
        lists: the number of times that all objects were listed.
    """

    def __init__(
        self,
        storage: Storage,
        caches: dict[bytes, Follower],
        *,
        meet: Callable[[bytes, int], Follower | None] = _ignore,
        log: Callable[[str], None],
        on_lost: Callable[[], None],
    ) -> None:
        self.revision = 0
        self.lists = 0
        self._whole = False
        self._lost = self._has_ended_watches = False
        self._in_touch_at = 0.0
        self._storage = storage
        self._caches = caches
        self._meet = meet
        self._log = log
        self._on_lost = on_lost
        self._waiting: list[tuple[int, int, Waiter[bool]]] = []
        self._waits = 0
        self._watching: CancelScope | None = None
        self._watch: ClientWatch | None = None
        self._trusted_until = 0.0

    @property
    def ready(self) -> bool:
        """Return whether the caches are filled, have no gap, and are connected to etcd."""
        return self._whole and not self._lost

    @property
    def lost_seconds(self) -> float:
        """The time since the last contact with etcd, if the caches count as outdated; else 0."""
        return current_time() - self._in_touch_at if self._lost else 0.0

    async def run(self) -> None:
        """Keep the caches up to date until cancelled."""
        while True:
            try:
                await self._list_all()
                await self._follow()
            except (ClusterUnavailable, EtcdError, RevisionGone, RequestError) as problem:
                self._log(f"the watch cache begins anew: {problem}")
            await sleep(_PAUSE_SECONDS)

    async def wait_for(self, revision: int, seconds: float) -> None:
        """Wait until the caches have reached ``revision``.

        Raises:
            CacheNotFresh: the caches have not reached the revision within ``seconds``.
        """
        if self.ready and self.revision >= revision:
            return
        self._waits += 1
        own_waiter: Waiter[bool] = waiter()
        heappush(self._waiting, (revision, self._waits, own_waiter))
        if not await own_waiter.wait_for(seconds, False):
            # The revision usually comes from a quorum, so the watched member may be the one that is
            # behind.
            self._suspect()
            raise CacheNotFresh(revision, self.revision)

    async def wait_until_ready(self) -> None:
        """Wait until all objects were listed for the first time."""
        while not self.ready:
            with suppress(CacheNotFresh):
                await self.wait_for(0, 10 * _TRUST_SECONDS)

    # Listing ----------------------------------------------------------------------------------

    async def _list_all(self) -> None:
        by_prefix: dict[bytes, list[Stored]] = {prefix: [] for prefix in self._caches}
        revision, start = 0, b""
        while True:
            page = await self._storage.page(ROOT, start=start, limit=_PAGE, revision=revision)
            # Later pages are read at the revision of the first, so that together they are one
            # state.
            revision = page.revision
            for item in page.items:
                prefix = self._prefix_of(item.key)
                if self.follower(prefix, revision) is not None:
                    by_prefix.setdefault(prefix, []).append(item)
            if not page.more:
                break
            start = page.items[-1].key + b"\0"
        for prefix, items in by_prefix.items():
            self._caches[prefix].replace(items, revision)
        self._whole = True
        self.lists += 1
        self._record_contact()
        self._advance(revision)

    def follower(self, prefix: bytes, revision: int) -> Follower | None:
        """Return the follower of a prefix, or None if its keys are ignored.

        A new follower begins at ``revision``.
        """
        cache = self._caches.get(prefix)
        if cache is None and (cache := self._meet(prefix, revision)) is not None:
            self._caches[prefix] = cache
        return cache

    def _prefix_of(self, key: bytes) -> bytes:
        """Return the prefix of a key's resource, which may be unknown."""
        parts = key.split(b"/", 4)
        if len(parts) < 4:
            return b""
        core = b"/".join(parts[:3]) + b"/"
        return core if core in self._caches else b"/".join(parts[:4]) + b"/"

    # Watching ---------------------------------------------------------------------------------

    async def _follow(self) -> None:
        """Watch all keys and apply their changes, until the watch fails with a gap."""
        key, range_end = _ALL_KEYS
        while True:
            # One watch for all keys, where upstream has one for each resource: all caches are then
            # at one revision, and the cache of a quiet resource never lags behind.
            request = Watch(key, range_end, self.revision + 1, fragment=True)
            self._watch = watch = self._storage.etcd.watch(request)
            if self._storage.channels:
                watch.on_attempt = self._storage.channels.note
            try:
                with cancel_scope() as self._watching:
                    async with watch:
                        async for response in watch:
                            for event in response.events:
                                self._apply(event)
                            # After all events of the response: a read that waits for this revision
                            # must find the whole transaction.
                            self._advance(response.header.revision)
            except EtcdError:
                self._whole = False
                raise
            finally:
                self._watch = self._watching = None

    def _apply(self, event: Event) -> None:
        """Apply an event of etcd to the cache of its resource."""
        kv = event.kv
        prefix = self._prefix_of(kv.key)
        # A new cache begins one revision earlier, so that its watches include this event.
        cache = self.follower(prefix, kv.mod_revision - 1)
        if cache is not None:
            written = stored(kv) if event.type is EventType.PUT else None
            cache.apply(kv.key, kv.mod_revision, written)

    def _advance(self, revision: int) -> None:
        """Raise the revision, and wake the reads that wait for it."""
        self.revision = max(self.revision, revision)
        while self._waiting and self._waiting[0][0] <= self.revision:
            heappop(self._waiting)[2].wake(True)

    def _suspect(self) -> None:
        """Move the watch to another member, because the present one lags behind the quorum."""
        if self._suspicious():
            self._go_elsewhere("the member that is watched is behind")

    def _go_elsewhere(self, why: str) -> None:
        """Continue an open watch with another member."""
        if self._watch is not None and self._watching is not None:
            self._watch.turn_away()
            self._watching.cancel(why)

    def _suspicious(self) -> bool:
        """Return whether enough time has passed to suspect the watched member again."""
        now = current_time()
        if now < self._trusted_until:
            return False
        self._trusted_until = now + _TRUST_SECONDS
        return True

    # Contact with etcd ------------------------------------------------------------------------

    async def look_after(self) -> None:
        """Detect a silent member, or the loss of all members, until cancelled."""
        while True:
            await sleep(_LOOK_SECONDS)
            now, watch = current_time(), self._watch
            if watch is not None:
                quiet = now - watch.heard_at
                if quiet >= _SILENCE_SECONDS or watch.is_member_off:
                    self._go_elsewhere("the member that is watched says nothing")
                elif quiet >= _PING_SECONDS:
                    watch.ask_for_word()
                # A member without a leader answers, too, and ends the watch at its next tick.
                elif watch.heard_at > watch.asked_at and now - watch.asked_at >= _LOOK_SECONDS:
                    self._record_contact()
            if self._whole and not self._lost and now - self._in_touch_at >= _LOST_SECONDS:
                self._lost = True
                self._log(f"no member of etcd has served a watch for {_LOST_SECONDS:g} s")
            if self._lost and not self._has_ended_watches:
                # While all members are down, upstream's client retries, and no watch notices.
                channels = self._storage.channels
                if channels is None or now - channels.refused_at >= _LOST_SECONDS:
                    self._has_ended_watches = True
                    self._on_lost()

    def _record_contact(self) -> None:
        self._in_touch_at = current_time()
        if self._lost:
            self._lost = self._has_ended_watches = False
            self._log("the watch cache goes on where it was")
            self._advance(self.revision)
