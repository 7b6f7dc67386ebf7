"""The watch server of a member: sends events to each client at the client's pace.

A write only marks event buffers (`kactors.etcd.mvcc.watchers`) as changed. A separate task then
wakes the streams that wait for them, a limited number at a time, so that many watches of one key do
not delay the next write.
"""

from typing import Final

from kactors.actors.stream_writer import StreamWriter
from kactors.etcd.errors import NoLeader, TooManyRequests
from kactors.etcd.messages.watch import Watch, WatchResponse
from kactors.etcd.mvcc.event_buffer import EventBuffer
from kactors.etcd.mvcc.watch_stream import fragments
from kactors.etcd.mvcc.watchers import Watcher
from kactors.etcd.server.store import Store
from kactors.replication.wakeup import Wakeup
from kactors.runtime import Waiter, checkpoint, current_time, waiter
from kactors.transport.envelope import Address

#: Streams that are woken before other tasks have their turn.
_WOKEN_PER_TURN: Final = 100
#: A fragment is not made longer than this, unless one event is.
_FRAGMENT_BYTES_MAX: Final = 1 << 20


class _Stream:
    """One watch that is being served.

    Attributes:
        watcher: the watch and its progress.
        waiting: woken when there may be new events.
        progress_wanted: whether the client has requested a progress response.
        ended: whether the member has stopped serving the watch.
    """

    __slots__ = ("ended", "progress_wanted", "waiting", "watcher")

    def __init__(self, watcher: Watcher) -> None:
        self.watcher = watcher
        self.waiting: Waiter[None] | None = None
        self.progress_wanted = False
        self.ended = False

    def wake(self) -> None:
        waiting, self.waiting = self.waiting, None
        if waiting is not None:
            waiting.wake(None)


class WatchServer:
    """Serves the watches of one member.

    Args:
        progress_seconds: the interval between progress notifications.
        events_max: the maximum number of events in one fragment.
        watches_max: the maximum number of concurrent watches.
    """

    def __init__(
        self, store: Store, *, progress_seconds: float, events_max: int, watches_max: int
    ) -> None:
        self._store = store
        self._watchers = store.watchers
        self._progress_seconds = progress_seconds
        self._events_max = events_max
        self._watches_max = watches_max
        self._streams: dict[EventBuffer, dict[_Stream, None]] = {}
        self._readers: dict[Address, dict[_Stream, None]] = {}
        self._touched: dict[EventBuffer, None] = {}
        self._news = Wakeup()

    def __len__(self) -> int:
        return len(self._watchers)

    def follow(self) -> None:
        """Signal that entries were applied; never waits."""
        touched = self._watchers.take_touched()
        if touched:
            self._touched.update(dict.fromkeys(touched))
            self._news.set()

    async def run(self) -> None:
        """Wake streams with new events until cancelled."""
        while True:
            await self._news.wait()
            while self._touched:
                buffer = next(iter(self._touched))
                del self._touched[buffer]
                for count, stream in enumerate(tuple(self._streams.get(buffer, ())), 1):
                    stream.wake()
                    if count % _WOKEN_PER_TURN == 0:
                        await checkpoint()

    def end_all(self) -> None:
        """End all watches, because this member has no leader and receives no events."""
        for streams in tuple(self._streams.values()):
            for stream in tuple(streams):
                stream.ended = True
                stream.wake()

    def want_progress(self, reader: Address) -> None:
        """Send a progress response on every watch of ``reader``, after it has caught up."""
        for stream in self._readers.get(reader, ()):
            stream.progress_wanted = True
            stream.wake()

    async def serve(self, request: Watch, out: StreamWriter[WatchResponse]) -> None:
        """Serve one watch until the client disconnects or its next revision is compacted.

        Raises:
            EmptyWatchRange: the range contains no keys.
            TooManyRequests: the member has the maximum number of watches.
            NoLeader: the member has lost its leader.
            StreamBrokenError: the client has disconnected.
        """
        if len(self) >= self._watches_max:
            raise TooManyRequests
        watcher = self._watchers.create(request, request.watch_id)
        header = self._store.header(self._store.mvcc.revision)
        stream = _Stream(watcher)
        stream.progress_wanted = request.report_synced
        self._streams.setdefault(watcher.buffer, {})[stream] = None
        self._readers.setdefault(out.reader, {})[stream] = None
        try:
            await out.send(WatchResponse(header, watcher.id, created=True))
            await self._deliver_responses(stream, request, out)
        finally:
            self._watchers.cancel(watcher)
            _remove_stream(self._streams, watcher.buffer, stream)
            _remove_stream(self._readers, out.reader, stream)

    async def _deliver_responses(
        self, stream: _Stream, request: Watch, out: StreamWriter[WatchResponse]
    ) -> None:
        watcher = stream.watcher
        spoke = current_time()
        while not watcher.canceled:
            if stream.ended:
                raise NoLeader
            response = watcher.poll()
            # Checked in every round, not only after events: a request for progress that came while
            # the watch was behind must be answered even if no event matches
            # (https://github.com/etcd-io/etcd/issues/17507).
            if response is None and watcher.synced:
                late = current_time() - spoke >= self._progress_seconds
                if stream.progress_wanted or (request.progress_notify and late):
                    stream.progress_wanted = False
                    spoke = current_time()  # also for a future revision, which gets no response
                    response = watcher.progress()
            if response is not None:
                if request.fragment:
                    await self._send_fragments(response, out)
                else:
                    await out.send(response)
                spoke = current_time()
            elif not watcher.synced:
                await checkpoint()
            else:
                await self._wait_for_events(stream, request, spoke)

    async def _send_fragments(
        self, response: WatchResponse, out: StreamWriter[WatchResponse]
    ) -> None:
        for fragment in fragments(response, _FRAGMENT_BYTES_MAX, self._events_max):
            await out.send(fragment)
            if fragment.fragment:
                await checkpoint()  # others have their turn while much is encoded

    async def _wait_for_events(self, stream: _Stream, request: Watch, spoke: float) -> None:
        sleeper: Waiter[None] = waiter()
        stream.waiting = sleeper
        if request.progress_notify:
            due = spoke + self._progress_seconds
            await sleeper.wait_for(max(0.0, due - current_time()) + 1e-6, None)
            stream.waiting = None
        else:
            await sleeper.wait()


def _remove_stream[K](table: dict[K, dict[_Stream, None]], key: K, stream: _Stream) -> None:
    group = table[key]
    del group[stream]
    if not group:
        del table[key]
