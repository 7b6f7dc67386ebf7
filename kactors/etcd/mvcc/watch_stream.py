"""Several watches that share one stream of responses.

Source: ``server/etcdserver/api/v3rpc/watch.go`` of etcd.
"""

from collections.abc import Iterator

from kactors.etcd.errors import Compacted, DuplicateWatchId, EmptyWatchRange
from kactors.etcd.messages.watch import Event, Watch, WatchResponse
from kactors.etcd.mvcc.watchers import Watcher, Watchers

#: Speaks for all watches of a stream, or for one that was not created.
NO_WATCH_ID = -1


class WatchStream:
    """The watches of one stream; call `poll` to get their responses in turn.

    Attributes:
        watches: the watches by ID.
    """

    def __init__(self, watchers: Watchers) -> None:
        self._watchers = watchers
        self.watches: dict[int, Watcher] = {}
        self._next_id = 1

    def create(self, request: Watch) -> WatchResponse:
        """Create a watch; its response has ``created`` set, and ``canceled`` if it failed."""
        header = self._watchers.header(self._watchers.mvcc.revision)
        try:
            name = self._name(request)
            self.watches[name] = self._watchers.create(request, name)
        except (Compacted, DuplicateWatchId, EmptyWatchRange) as problem:
            return WatchResponse(
                header, NO_WATCH_ID, created=True, canceled=True, cancel_reason=str(problem)
            )
        return WatchResponse(header, name, created=True)

    def cancel(self, watch_id: int) -> WatchResponse | None:
        """Cancel a watch; return None if it does not exist."""
        watcher = self.watches.pop(watch_id, None)
        if watcher is None:
            return None
        self._watchers.cancel(watcher)
        header = self._watchers.header(self._watchers.mvcc.revision)
        return WatchResponse(header, watch_id, canceled=True)

    def progress(self) -> WatchResponse | None:
        """Return one progress response for all watches, or None while any of them is behind.

        A watch that begins at a future revision is ignored.
        """
        if not self.synced:
            return None
        reports = [watcher.progress() for watcher in self.watches.values()]
        header = next((response.header for response in reports if response is not None), None)
        return None if header is None else WatchResponse(header, NO_WATCH_ID)

    @property
    def synced(self) -> bool:
        """True if all past events were delivered."""
        return all(watcher.synced for watcher in self.watches.values())

    def poll(self) -> WatchResponse | None:
        """Return the next events of one watch, or None if this step has found none.

        The watches take turns. Call this until the stream is `synced`.
        """
        for name in list(self.watches):
            watcher = self.watches[name]
            if watcher.synced:
                continue
            response = watcher.poll()
            del self.watches[name]
            if not watcher.canceled:
                self.watches[name] = watcher
            return response
        return None

    def close(self) -> None:
        """Cancel all watches."""
        for watcher in self.watches.values():
            self._watchers.cancel(watcher)
        self.watches.clear()

    def _name(self, request: Watch) -> int:
        """Choose the ID of a new watch.

        Raises:
            DuplicateWatchId: the requested ID is in use.
        """
        if request.watch_id in self.watches:
            raise DuplicateWatchId
        if request.watch_id:
            return request.watch_id
        while self._next_id in self.watches:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1


def fragments(
    response: WatchResponse, bytes_max: int, events_max: int | None = None
) -> Iterator[WatchResponse]:
    """Split a response into several within the given limits, each with at least one event.

    All but the last have ``fragment`` set.
    """
    events = response.events
    begin = size = 0
    for index, event in enumerate(events):
        more = _event_bytes(event)
        if index > begin and (size + more > bytes_max or index - begin == events_max):
            yield _response_fragment(response, events[begin:index], is_last=False)
            begin, size = index, 0
        size += more
    yield _response_fragment(response, events[begin:], is_last=True) if begin else response


def _response_fragment(
    response: WatchResponse, events: tuple[Event, ...], *, is_last: bool
) -> WatchResponse:
    return WatchResponse(
        response.header,
        response.watch_id,
        created=response.created,
        canceled=response.canceled and is_last,
        compact_revision=response.compact_revision,
        cancel_reason=response.cancel_reason,
        fragment=not is_last,
        events=events,
    )


def _event_bytes(event: Event) -> int:
    before = event.prev_kv
    size = len(event.kv.key) + len(event.kv.value)
    return size if before is None else size + len(before.key) + len(before.value)
