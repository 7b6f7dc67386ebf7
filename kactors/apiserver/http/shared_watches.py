"""Shared watches: events that several clients request are received and encoded only once.

Every client still has its own watch at the apiserver, for authorization, its timeout and the audit
log. But if several clients of one user watch the same objects, all but the first receive the events
from a shared watch. It stores recent events, so that clients with an earlier revision can join.
"""

from collections import Counter, deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import attrs

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestError
from kactors.api.requests import ApiWatch, Impersonation, WatchEvent
from kactors.apiserver.http.writing import json_of
from kactors.runtime import EndOfChannel, Event, Waiter, cancel_scope, waiter
from kactors.transport.envelope import Address
from kactors.transport.http.messages import BodyWriter, chunk_of
from kactors.wire import evolve

#: Events that are remembered for clients that join, and their bytes.
_REMEMBERED: Final = 1000
_REMEMBERED_BYTES: Final = 4 << 20


#: Maximum unsent bytes for a client; a slower one is disconnected.
_WAITING_MAX: Final = 16 << 20


#: Parameters that may differ between clients that share a watch.
_OWN: Final = frozenset(("resourceVersion", "timeoutSeconds", "timeout", "watch"))
_ERROR: Final = "ERROR"


_Key = tuple[str, str, str, str, tuple[tuple[str, str], ...], str, Impersonation | None]


@attrs.define(eq=False)
class _Client:
    """A client of a shared watch.

    Attributes:
        out: the client's connection.
        after: the revision up to which the client has received everything.
        pending: the queued chunks.
        size: their total size in bytes.
        sending: whether the client's task is sending.
        idle: wakes the client's task.
        over: whether the watch has ended.
    """

    out: BodyWriter
    after: int
    pending: list[bytes] = attrs.field(factory=list)
    size: int = 0
    sending: bool = False
    idle: Waiter[None] | None = None
    over: bool = False

    def put(self, chunk: bytes) -> None:
        """Send a chunk immediately if possible, else queue it for the client's task."""
        if self.over:
            return
        if not (self.sending or self.pending):
            sent = self.out.send_nowait(chunk)
            if sent == len(chunk):
                return
            chunk = chunk[sent:]
        self.pending.append(chunk)
        self.size += len(chunk)
        self.over = self.size > _WAITING_MAX
        self.wake()

    def wake(self) -> None:
        """Wake the client's task."""
        if self.idle is not None:
            self.idle.wake(None)
            self.idle = None

    async def run(self) -> None:
        """Send queued chunks until the watch ends."""
        while True:
            while self.pending:
                data, self.pending, self.size = b"".join(self.pending), [], 0
                self.sending = True
                await self.out.send_chunks(data)
                self.sending = False
            if self.over:
                return
            self.idle = waiter()
            await self.idle.wait()


class SharedWatch:
    """A watch whose events go to several clients.

    Args:
        after: the revision after which it receives all events.

    Attributes:
        over: whether the watch has ended.
        scope: the cancel scope of the task that receives the events.
    """

    def __init__(self, after: int) -> None:
        self.over = False
        self._answered = Event()
        self._accepted = False
        self.scope = cancel_scope()
        self._floor = after
        self._latest: deque[tuple[int, bytes]] = deque()
        self._size = 0
        self._clients: dict[_Client, None] = {}

    def reaches(self, revision: int) -> bool:
        """Return whether all events after a revision are stored, so that a client can join."""
        return not self.over and revision >= self._floor

    def accept(self) -> None:
        """Record that the apiserver has accepted the watch."""
        self._accepted = True
        self._answered.set()

    async def accepted(self) -> bool:
        """Wait for the apiserver's response; return whether it has accepted the watch.

        It refuses a watch whose revision is too old. Then each client needs a watch of its own,
        which begins at that client's revision and reports the error.
        """
        await self._answered.wait()
        return self._accepted and not self.over

    async def serve(self, out: BodyWriter, after: int) -> None:
        """Send a client all events after a revision, until the watch ends."""
        if after < self._floor:
            return  # its first events were dropped since it joined, so it has to watch again
        client = _Client(out, after)
        client.pending = [chunk for revision, chunk in self._latest if revision > after]
        client.over = self.over
        self._clients[client] = None
        try:
            await client.run()
        finally:
            del self._clients[client]

    def put(self, event: WatchEvent) -> None:
        """Store an event and send it to the clients that have not received its revision yet."""
        chunk = chunk_of(plain_line(event))
        if event.type == _ERROR:
            for client in self._clients:
                client.put(chunk)
            return
        if event.type != "BOOKMARK":
            self._latest.append((event.revision, chunk))
            self._size += len(chunk)
            while len(self._latest) > _REMEMBERED or self._size > _REMEMBERED_BYTES:
                self._floor, oldest = self._latest.popleft()
                self._size -= len(oldest)
        for client in self._clients:
            if event.revision > client.after:
                client.put(chunk)

    def end(self) -> None:
        """End the watches of all clients, which can resume at their last revision."""
        self.over = True
        self._answered.set()
        for client in self._clients:
            client.over = True
            client.wake()


@attrs.define
class SharedWatches:
    """The shared watches of an HTTP front end.

    Attributes:
        actor: opens the watches.
    """

    actor: Actor
    apiserver: Address
    _watches: dict[_Key, SharedWatch] = attrs.field(factory=dict)
    _watching: Counter[_Key] = attrs.field(factory=Counter)

    @contextmanager
    def join(self, watch: ApiWatch) -> Iterator[SharedWatch | None]:
        """Provide the shared watch for a client; None if the client needs its own."""
        revision = watch.query.get("resourceVersion", "")
        if not revision.isdecimal() or revision == "0" or "sendInitialEvents" in watch.query:
            yield None
            return
        key = _key_of(watch)
        self._watching[key] += 1
        try:
            yield self._find_or_start(key, watch, int(revision))
        finally:
            self._watching[key] -= 1
            if not self._watching[key]:
                del self._watching[key]
                if (unused := self._watches.pop(key, None)) is not None:
                    unused.scope.cancel()

    def _find_or_start(self, key: _Key, watch: ApiWatch, revision: int) -> SharedWatch | None:
        shared = self._watches.get(key)
        if shared is not None and not shared.over:
            return shared if shared.reaches(revision) else None
        if self._watching[key] < 2:
            return None
        shared = self._watches[key] = SharedWatch(revision)
        query = {name: text for name, text in watch.query.items() if name not in _OWN}
        asked = evolve(
            watch, query={**query, "resourceVersion": str(revision)}, confirm=True, origin=None
        )
        self.actor.start_soon(self._run, key, shared, asked, name="shared watch")
        return shared

    async def _run(self, key: _Key, shared: SharedWatch, asked: ApiWatch) -> None:
        """Receive the events of a shared watch until it has no clients."""
        try:
            with shared.scope:
                await self._receive_events(shared, asked)
        finally:
            shared.end()
            if self._watches.get(key) is shared:
                del self._watches[key]

    async def _receive_events(self, shared: SharedWatch, asked: ApiWatch) -> None:
        try:
            async with self.actor.open_stream(self.apiserver, asked) as events:
                first = await events.receive()
                if any(event.type == _ERROR for event in first.events):
                    return
                shared.accept()
                while True:
                    for event in (await events.receive()).events:
                        shared.put(event)
        except EndOfChannel, RequestError:
            return


def _key_of(watch: ApiWatch) -> _Key:
    query = sorted((name, text) for name, text in watch.query.items() if name not in _OWN)
    return (
        watch.group,
        watch.version,
        watch.resource,
        watch.namespace,
        tuple(query),
        watch.token,
        watch.impersonation,
    )


def plain_line(event: WatchEvent) -> bytes:
    """Encode a watch event as a line of JSON."""
    obj = json_of(event.body, event.revision)
    return b'{"type":"%b","object":%b}\n' % (event.type.encode(), obj)
