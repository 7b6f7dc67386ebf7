"""The watches of one member of a shared store, which see only what that member has learned."""

from kactors.actors.stream_writer import StreamWriter
from kactors.cluster.fast_etcd.quorum import Seat
from kactors.etcd.errors import NoLeader, TooManyRequests
from kactors.etcd.messages.watch import Watch, WatchResponse
from kactors.etcd.mvcc.watchers import Watcher
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.store import Store
from kactors.runtime import Waiter, waiter
from kactors.transport.envelope import Address
from kactors.wire import evolve


class _Stream:
    """One watch that is being served.

    Attributes:
        idle: the waiter of its task while that has nothing to send.
        unsent: a response for which the reader had no room.
    """

    __slots__ = ("ended", "idle", "out", "progress_wanted", "unsent", "watcher")

    def __init__(self, watcher: Watcher, out: StreamWriter[WatchResponse]) -> None:
        self.watcher = watcher
        self.out = out
        self.idle: Waiter[bool] | None = None
        self.unsent: WatchResponse | None = None
        self.progress_wanted = False
        self.ended = False

    def wake(self) -> None:
        idle, self.idle = self.idle, None
        if idle is not None:
            idle.wake(True)


class LaggingWatches:
    """Serves watches up to the revision of a `Seat`; otherwise like `WatchServer`."""

    def __init__(self, store: Store, seat: Seat, config: MemberConfig) -> None:
        self._store = store
        self._seat = seat
        self._config = config
        self._streams: dict[_Stream, None] = {}

    def __len__(self) -> int:
        return len(self._streams)

    def follow(self) -> None:
        """Send the events up to the member's revision; a task is woken only if it has to wait."""
        revision = self._seat.revision
        for stream in self._streams:
            watcher = stream.watcher
            if stream.idle is not None and watcher.next_revision <= revision:
                response = watcher.poll(revision)
                if response is not None and not stream.out.try_send(response):
                    stream.unsent = response
                if stream.unsent or watcher.canceled or watcher.next_revision <= revision:
                    stream.wake()

    def end_all(self) -> None:
        """End all watches, because this member has no leader and receives no events."""
        for stream in self._streams:
            stream.ended = True
            stream.wake()

    def want_progress(self, reader: Address) -> None:
        """Send a progress response on every watch of ``reader``, after it has caught up."""
        for stream in self._streams:
            if stream.out.reader == reader:
                stream.progress_wanted = True
                stream.wake()

    async def serve(self, request: Watch, out: StreamWriter[WatchResponse]) -> None:
        """Serve one watch; raises as `WatchServer.serve`."""
        if len(self) >= self._config.watches_max:
            raise TooManyRequests
        store, revision = self._store, self._seat.revision
        if not request.start_revision:
            request = evolve(request, start_revision=revision + 1)
        stream = _Stream(store.watchers.create(request, request.watch_id), out)
        stream.progress_wanted = request.report_synced
        self._streams[stream] = None
        try:
            await out.send(WatchResponse(store.header(revision), request.watch_id, created=True))
            await self._send_responses(stream, request)
        finally:
            store.watchers.cancel(stream.watcher)
            del self._streams[stream]

    async def _send_responses(self, stream: _Stream, request: Watch) -> None:
        watcher = stream.watcher
        while stream.unsent or not watcher.canceled:
            if stream.ended:
                raise NoLeader
            revision = self._seat.revision
            response, stream.unsent = stream.unsent, None
            if response is None and watcher.next_revision <= revision:
                response = watcher.poll(revision)
            elif response is None and stream.progress_wanted:
                stream.progress_wanted = False
                if watcher.next_revision == revision + 1:  # a watch of the future gets none
                    response = WatchResponse(self._store.header(revision), watcher.id)
            elif response is None:
                idle = stream.idle = waiter()
                if not request.progress_notify:
                    await idle.wait()
                elif not await idle.wait_for(self._config.progress_seconds, False):
                    stream.idle, stream.progress_wanted = None, True
            if response is not None:
                await stream.out.send(response)
