"""The verb watch.

A watch begins in one of three ways: with the changes after a revision; with all present objects as
``ADDED`` events (no revision, or 0); or with these and a bookmark that marks their end
(``sendInitialEvents``). If a watch is refused or fails, it ends with an ``ERROR`` event, whose
object is a ``Status``.

Source: ``staging/src/k8s.io/apiserver/pkg/storage/cacher/cache_watcher.go`` of Kubernetes.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from math import exp
from typing import Final, Protocol

from kactors.api.codec import encode
from kactors.api.errors import ApiError, Expired, ServiceUnavailable
from kactors.api.objects import Object
from kactors.api.requests import WatchBatch, WatchEvent
from kactors.api.resource import Resource
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.entry import ADDED, BOOKMARK, ERROR, Entry
from kactors.apiserver.cache.watch_cache import select
from kactors.apiserver.cache.watchers import Watcher
from kactors.apiserver.errors import RevisionGone
from kactors.apiserver.options import ListOptions
from kactors.interpreter import classes
from kactors.runtime import current_time

#: A watch that has lasted for fewer seconds since its first bookmark ends without another.
_SHORT: Final = 2.0
#: Marks the bookmark behind the initial events.
INITIAL_EVENTS_END: Final = "k8s.io/initial-events-end"
_BATCH_EVENTS_MAX: Final = 500
_BATCH_BYTES_MAX: Final = 1 << 20
#: Batches up to these sizes are shared between watchers.
_FEW: Final = 16
_FEW_BYTES: Final = 1 << 18


@classes.frozen
class WatchTimes:
    """The limits of watches.

    Attributes:
        bookmark_seconds: the interval between bookmarks.
        least_seconds: the minimum duration of a watch without ``timeoutSeconds``; the maximum is
            twice as long.
        waiting_max: maximum number of events queued for a slow client; its watch is ended beyond
            that.
    """

    bookmark_seconds: float = 60.0
    least_seconds: float = 1800.0
    waiting_max: int = 10_000


@classes.frozen
class Beginning:
    """The start of a watch: the initial objects, and the watcher for later changes.

    Attributes:
        watcher: receives every change after ``entries``.
        entries: the initial objects, sent as ``ADDED`` events.
        bookmark: the revision of the bookmark after them; 0 for none.
        state: whether ``entries`` are all existing objects.
    """

    watcher: Watcher
    entries: Sequence[Entry]
    bookmark: int
    state: bool = True


class Sink(Protocol):
    """Receives the events of a watch: the client's stream, or a conversion in front of it."""

    async def send(self, batch: WatchBatch, /) -> None:
        """Send a batch of events."""


async def begin(
    backend: Backend, resource: Resource, namespace: str, options: ListOptions, times: WatchTimes
) -> Beginning:
    """Start a watch. The caller must remove the watcher from the cache at the end.

    Raises:
        BadRequest: a selector is malformed.
        Expired: the changes since the revision are no longer available.
        ServiceUnavailable: the cache is not filled, or has lost touch with etcd.
        Timeout: the cache did not reach the revision in time.
    """
    selection = select(resource, namespace, options.labels, options.fields)
    cache = backend.cache_of(resource)
    revision = options.revision
    if revision is None and options.initial_events is not False:
        revision = await backend.storage.current_revision()
    state = options.initial_events or (options.initial_events is None and not options.revision)
    try:
        await backend.wait_for((revision or 0) if state else 0)
    except ServiceUnavailable as problem:
        seconds = retry_after(backend.reflector.lost_seconds)
        raise ServiceUnavailable(
            "the watch cache is being filled", retry_after_s=seconds
        ) from problem
    entries: Sequence[Entry] = ()
    after = backend.reflector.revision if state or not revision else revision
    try:
        watcher = cache.watch(
            selection.scope, selection.matches, after=after, waiting_max=times.waiting_max
        )
    except RevisionGone as gone:
        raise Expired(f"too old resource version: {gone.asked} ({gone.oldest})") from gone
    if state:
        entries = cache.select(selection.scope, selection.matches)
    bookmark = backend.reflector.revision if options.initial_events else 0
    return Beginning(watcher, entries, bookmark, state)


def retry_after(lost_seconds: float) -> int:
    """Return the pause that a watch is asked to make after the caches were outdated for a time.

    Example:
        >>> [retry_after(seconds) for seconds in (0, 30, 86_400)]
        [1, 6, 30]

    Source: apiserver ``pkg/storage/cacher/util.go``, `calculateRetryAfterForUnreadyCache`.
    """
    return min(30, int(exp(0.06 * min(lost_seconds, 60.0))))


async def serve(
    backend: Backend,
    resource: Resource,
    beginning: Beginning,
    options: ListOptions,
    times: WatchTimes,
    out: Sink,
) -> None:
    """Send the events of a watch until its timeout, or until the replica loses etcd.

    Raises:
        StreamBrokenError: the client has disconnected.
    """
    watcher = beginning.watcher
    begun = current_time()
    ends = begun + lifetime_of(backend, options, times)
    for batch in _batches(WatchEvent(ADDED, e.body, e.revision) for e in beginning.entries):
        await out.send(batch)
    if beginning.bookmark:
        await out.send(WatchBatch((_bookmark_event(resource, beginning.bookmark, initial=True),)))
    mark = current_time() + times.bookmark_seconds
    while True:
        events = watcher.take()
        # Most watchers of a resource get the same few events, whose batch is then encoded once.
        if 0 < len(events) <= _FEW and sum([len(event.body) for event in events]) <= _FEW_BYTES:
            await out.send(_shared_batch(tuple(events)))
        elif events:
            for batch in _batches(events):
                await out.send(batch)
        # Only after its events: a closed watcher still delivers what it has queued.
        elif watcher.closed:
            return
        elif (now := current_time()) >= min(mark, ends):
            # At `reflector.revision` the watcher has been offered everything, and nothing waits.
            if options.bookmarks and not (beginning.bookmark and now < begun + _SHORT):
                await out.send(WatchBatch((_bookmark_event(resource, backend.reflector.revision),)))
            if now >= ends:
                return
            mark = now + times.bookmark_seconds
        else:
            await watcher.wait((min(mark, ends) if options.bookmarks else ends) - now)


def lifetime_of(backend: Backend, options: ListOptions, times: WatchTimes) -> float:
    """Return the duration of a watch, in seconds."""
    if options.timeout_s:
        return options.timeout_s
    return times.least_seconds * (1.0 + backend.chance.random())


@lru_cache(maxsize=64)
def _shared_batch(events: tuple[WatchEvent, ...]) -> WatchBatch:
    """Return the same object to all watchers of these changes, so that it is encoded once."""
    return WatchBatch(events)


def _batches(events: Iterable[WatchEvent]) -> Iterator[WatchBatch]:
    """Group events into batches that fit into one message."""
    batch: list[WatchEvent] = []
    size = 0
    for event in events:
        if batch and (size + len(event.body) > _BATCH_BYTES_MAX or len(batch) >= _BATCH_EVENTS_MAX):
            yield WatchBatch(tuple(batch))
            batch, size = [], 0
        batch.append(event)
        size += len(event.body)
    if batch:
        yield WatchBatch(tuple(batch))


def _bookmark_event(resource: Resource, revision: int, *, initial: bool = False) -> WatchEvent:
    metadata: Object = {}
    if initial:
        metadata["annotations"] = {INITIAL_EVENTS_END: "true"}
    body: Object = {
        "kind": resource.kind,
        "apiVersion": resource.api_version,
        "metadata": metadata,
    }
    return WatchEvent(BOOKMARK, encode(body), revision)


def failure(problem: ApiError) -> WatchBatch:
    """Return the ``ERROR`` event that ends a failed watch."""
    return WatchBatch((WatchEvent(ERROR, encode(problem.status()), 0),))
