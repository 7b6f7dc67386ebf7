"""The gRPC service Watch: any number of watches on one stream.

Theory of operation
===================

Each watch has a task, which reads a separate stream from the member until the watch has caught up.
Then `kactors.etcd.grpc.watch_hub` delivers its events, and the task sleeps. If the member loses its
leader, the watch resumes after the last complete revision, unless the client wants to be notified
(``hasleader``). The member may split a response into fragments; they are combined for clients that
did not request fragments.

A client requests the progress of all its watches together. Each watch, or its hub, reports the
revision up to which all events were sent; the response contains the lowest of these. If later
events were sent meanwhile, all are asked again, because clients resume after the reported revision.

Source: ``server/etcdserver/api/v3rpc/watch.go`` of etcd.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from kactors.actors.stream_reader import StreamReader
from kactors.errors import KactorsError
from kactors.etcd.auth.errors import UserEmpty
from kactors.etcd.errors import Code, DuplicateWatchId, EtcdError, NoLeader
from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.messages import MESSAGES, Message, grpc_error, header_of, parse
from kactors.etcd.grpc.watch_hub import HubWatch, WatchHub, of_event
from kactors.etcd.key_range import FROM_KEY, KeyRange
from kactors.etcd.messages.kv import Header
from kactors.etcd.messages.maintenance import Status
from kactors.etcd.messages.watch import Event, Watch, WatchProgress, WatchResponse
from kactors.etcd.mvcc.event_buffer import WatchSpec
from kactors.runtime import (
    CancelScope,
    EndOfChannel,
    Nursery,
    TaskStatus,
    cancel_scope,
    checkpoint,
    open_nursery,
    sleep,
    sleep_forever,
)
from kactors.transport.grpc import Call, Method, Streaming
from kactors.wire import evolve

_NO_WATCH_ID: Final = -1
_NO_PUT, _NO_DELETE = 0, 1
_PAUSE_SECONDS: Final = 0.2
#: etcd's names for authorization errors in the reason of a cancelled watch.
_NAMES_OF_CODES: Final = {
    Code.PERMISSION_DENIED: "PermissionDenied",
    Code.UNAUTHENTICATED: "Unauthenticated",
}

_WatchRequest: Final = MESSAGES["WatchRequest"]
_WatchResponse: Final = MESSAGES["WatchResponse"]


def watch_from(message: Message) -> Watch:
    """Convert a request to create a watch."""
    return Watch(
        message.key,
        message.range_end,
        message.start_revision,
        progress_notify=message.progress_notify,
        no_put=_NO_PUT in message.filters,
        no_delete=_NO_DELETE in message.filters,
        prev_kv=message.prev_kv,
        fragment=True,
        report_synced=True,
    )


def of_watch(response: WatchResponse, watch_id: int) -> Message:
    """Convert a watch response."""
    return _WatchResponse(
        header=header_of(response.header),
        watch_id=watch_id,
        created=response.created,
        canceled=response.canceled,
        compact_revision=response.compact_revision,
        cancel_reason=response.cancel_reason,
        fragment=response.fragment,
        events=map(of_event, response.events),
    )


def encode_events(events: Iterable[Event]) -> bytes:
    """Encode events as a part of a response, which can be combined with other parts."""
    data: bytes = _WatchResponse(events=map(of_event, events)).SerializeToString()
    return data


class _Watches:
    """The watches on one client's stream."""

    def __init__(self, backend: Backend, call: Call, nursery: Nursery) -> None:
        self._nursery = nursery
        self._backend = backend
        self._call = call
        self._scopes: dict[int, CancelScope] = {}
        self._next_id = 0
        self._header = Header()
        #: The watches that a hub serves.
        self._joined: dict[int, HubWatch] = {}
        #: Watches, and hubs, that still have to report their progress.
        self._owed: dict[int | WatchHub, None] = {}
        self._reported: Header | None = None  # the lowest revision so far

    async def serve(self) -> None:
        """Handle the client's requests until it disconnects."""
        status = await self._backend.request(self._call, Status(), forward=False)
        self._header = status.header
        if self.wants_leader and not status.leader:
            raise grpc_error(NoLeader())
        self._call.begin()
        while (data := await self._call.receive()) is not None:
            request = parse(_WatchRequest, data)
            match request.WhichOneof("request_union"):
                case "create_request":
                    create = request.create_request
                    watch_id = self._choose_id(create.watch_id)
                    if watch_id is None:
                        await self._refuse_watch(DuplicateWatchId())
                        continue
                    scope = self._scopes[watch_id] = cancel_scope()
                    if self._owed:
                        self._owed[watch_id] = None
                    await self._nursery.start(self._watch, create, watch_id, scope, name="watch")
                case "cancel_request":
                    await self._cancel_watch(request.cancel_request.watch_id)
                case "progress_request":
                    await self.ask_progress()
        await sleep_forever()  # a client that has no more requests still reads its events

    def _choose_id(self, wanted: int) -> int | None:
        """Return the ID of a new watch; None if the requested one is in use."""
        if wanted:
            return None if wanted in self._scopes else wanted
        while self._next_id in self._scopes:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1

    async def _refuse_watch(self, error: EtcdError, watch_id: int = _NO_WATCH_ID) -> None:
        reason = str(error)
        code = "InvalidArgument" if type(error) is UserEmpty else _NAMES_OF_CODES.get(error.code)
        if code:
            reason = f"rpc error: code = {code} desc = {reason}"  # sic
        is_new = watch_id == _NO_WATCH_ID
        response = WatchResponse(self._header, created=is_new, canceled=True, cancel_reason=reason)
        await self._say(response, watch_id)

    async def _cancel_watch(self, watch_id: int) -> None:
        scope = self._scopes.pop(watch_id, None)
        if scope is not None:
            scope.cancel("the client has cancelled the watch")
            used = [self._backend.hubs[watch.spec.prev_kv] for watch in self._joined.values()]
            hubs = [hub.header for hub in used if hub.header is not None]
            header = max((self._header, *hubs), key=lambda candidate: candidate.revision)
            await self._say(WatchResponse(header, canceled=True), watch_id)
            self.settle(watch_id, None)

    async def _say(
        self, response: WatchResponse, watch_id: int, earlier: Sequence[bytes] = ()
    ) -> None:
        """Send a response; ``earlier`` contains encoded events that precede its own."""
        if response.created or response.header.revision >= self._header.revision:
            self._header = response.header
        data = of_watch(response, watch_id).SerializeToString()
        if earlier:
            await self._call.send_pieces((*earlier, data))
        else:
            await self._call.send(data)

    async def _watch(
        self, create: Message, watch_id: int, scope: CancelScope, *, task_status: TaskStatus
    ) -> None:
        """Run one watch until it ends or is cancelled."""
        watch = _OneWatch(self, create, watch_id, task_status)
        with scope:
            try:
                await watch.run()
            except KactorsError as error:
                if isinstance(error, EtcdError) and not isinstance(error, NoLeader):
                    await self._refuse_watch(error, watch_id if watch.is_created else _NO_WATCH_ID)
                else:  # the member is gone, or its leader
                    status = grpc_error(error)
                    self._call.refuse(status.code, status.text)
                    self._nursery.cancel_scope.cancel("the call has ended")
        if self._scopes.get(watch_id) is scope:
            del self._scopes[watch_id]
            self.settle(watch_id, None)
        watch.started()

    async def deliver(
        self, response: WatchResponse, watch_id: int, earlier: Sequence[bytes] = ()
    ) -> None:
        """Send the events of a watch; for ``earlier`` see `encode_events`."""
        if earlier or not response.is_progress:
            await self._say(response, watch_id, earlier)
        else:
            self.settle(watch_id, response.header)

    async def ask_progress(self) -> None:
        """Request the progress of all watches from their streams and hubs."""
        hubs, joined = self._backend.hubs, self._joined
        places = [hubs[joined[id_].spec.prev_kv] if id_ in joined else id_ for id_ in self._scopes]
        self._owed = dict.fromkeys(places)
        self._reported = None
        for hub in [debt for debt in self._owed if isinstance(debt, WatchHub)]:
            await hub.ask_progress(self)
        if any(isinstance(debt, int) for debt in self._owed):
            await self._backend.request(self._call, WatchProgress(), forward=False)

    def hub_progressed(self, hub: WatchHub, header: Header) -> None:
        """Record the progress of a hub."""
        self.settle(hub, header)

    def settle(self, source: int | WatchHub, header: Header | None) -> None:
        """Record the progress of a watch or a hub, and respond after the last one.

        Args:
            source: the ID of the watch, or the hub.
            header: contains the revision that it has reached; None if it has ended.
        """
        if source not in self._owed:
            return
        del self._owed[source]
        known = self._reported
        if header is not None and (known is None or header.revision < known.revision):
            self._reported = known = header
        if known is None or self._owed:
            return
        sent = [self._header.revision, *(watch.revision for watch in self._joined.values())]
        if known.revision < max(sent):
            self._nursery.start_soon(self.ask_progress, name="progress")
        else:
            self._call.push(of_watch(WatchResponse(known), _NO_WATCH_ID).SerializeToString())

    def join(
        self, request: Watch, watch_id: int, *, notify: bool, caught_up: bool
    ) -> HubWatch | None:
        """Move a watch to its hub; return None if that is not possible now."""
        keys = KeyRange.of(request.key or FROM_KEY, request.range_end)
        spec = WatchSpec(keys, request.no_put, request.no_delete, request.prev_kv)
        hub = self._backend.hubs[request.prev_kv]
        watch = HubWatch(self._call, watch_id, spec, request.start_revision - 1, notify)
        if not hub.join(watch, caught_up=caught_up):
            return None
        self._joined[watch_id] = watch
        if watch_id in self._owed:  # its own stream ends without an answer
            self._nursery.start_soon(self.ask_progress, name="progress")
        return watch

    async def follow_hub(self, watch: HubWatch) -> int:
        """Wait until a watch leaves its hub; return the revision that it has reached."""
        hub = self._backend.hubs[watch.spec.prev_kv]
        try:
            await watch.left.wait()
        finally:
            hub.leave(watch)
            del self._joined[watch.number]
        if self._owed:
            await self.ask_progress()
        await self._call.room()
        return watch.revision

    @property
    def wants_leader(self) -> bool:
        """True if the client wants its watches to end when there is no leader."""
        return self._call.metadata.get("hasleader") == "true"

    def open_stream(self, request: Watch) -> StreamReader[WatchResponse]:
        """Open a watch at the member."""
        return self._backend.open_stream(self._call, request)


class _OneWatch:
    """One watch of a client, which may use several streams of the member in succession."""

    def __init__(
        self, watches: _Watches, create: Message, watch_id: int, status: TaskStatus
    ) -> None:
        self._watches = watches
        self._request = watch_from(create)
        self._fragment: bool = create.fragment
        self._id = watch_id
        self._status: TaskStatus | None = status
        self._earlier: list[bytes] = []  # events of a response that is not complete
        self._in_hub: HubWatch | None = None

    @property
    def is_created(self) -> bool:
        """True if the client was told the ID of the watch."""
        return self._status is None

    def started(self) -> None:
        """Signal that the watch is created, so that the client's next request can be handled."""
        status, self._status = self._status, None
        if status is not None:
            status.started()

    async def run(self) -> None:
        """Deliver events until the watch ends."""
        while True:
            stream = self._watches.open_stream(self._request)
            try:
                async with stream:
                    while await self._take(await stream.receive()):
                        pass
            except EndOfChannel:
                return
            except NoLeader:
                if self._watches.wants_leader or not self.is_created:
                    raise
                self._earlier.clear()
                await sleep(_PAUSE_SECONDS)
            else:
                watch, self._in_hub = self._in_hub, None
                if watch is None:
                    return
                self._resume_after(await self._watches.follow_hub(watch))

    async def _take(self, response: WatchResponse) -> bool:
        """Deliver one response; return whether more can follow."""
        if response.created:
            if self.is_created:
                return True  # it goes on
            if not self._request.start_revision:
                self._resume_after(response.header.revision)
        elif not response.fragment:
            self._resume_after(response.header.revision)
        if response.fragment and not self._fragment:
            self._earlier.append(encode_events(response.events))
            await checkpoint()
            return True
        earlier, self._earlier = self._earlier, []
        await self._watches.deliver(response, self._id, earlier)
        self.started()
        if response.canceled:
            return False
        if not (response.created or response.fragment):
            request, notify = self._request, self._request.progress_notify
            self._in_hub = self._watches.join(
                request, self._id, notify=notify, caught_up=response.is_progress
            )
        return self._in_hub is None

    def _resume_after(self, revision: int) -> None:
        if revision >= self._request.start_revision:
            self._request = evolve(self._request, start_revision=revision + 1)


def methods(backend: Backend) -> Iterable[tuple[str, Method]]:
    """Return the methods of the service by their paths."""

    async def watch(call: Call) -> None:
        async with open_nursery() as nursery:
            await _Watches(backend, call, nursery).serve()

    yield "/etcdserverpb.Watch/Watch", Streaming(watch)
