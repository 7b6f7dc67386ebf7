"""The watch hub: distributes the events of a single watch at the member to the clients' watches.

Theory of operation
===================

A client's watch begins with its own stream from the member, which checks the user's rights and
sends past events. After the watch has caught up it joins the hub, and its own stream ends. For each
event, the hub finds the interested watches by the key, encodes the event once, and sends it without
a task for each watch. All events for one client are sent together.

A watch leaves the hub, and resumes with its own stream after the last revision that it has
sent, if its client reads too slowly, if a revision is too large for one response, or if the
hub's stream ends because the member has lost its leader or has stopped.
"""

from __future__ import annotations

from typing import Final, Protocol

import attrs

from kactors.errors import KactorsError
from kactors.etcd.grpc.messages import MESSAGES, Message, encode_header, kv_of
from kactors.etcd.key_range import FROM_KEY
from kactors.etcd.messages.watch import Event, Watch, WatchProgress, WatchResponse
from kactors.etcd.mvcc.range_index import RangeIndex
from kactors.runtime import Waiter, current_time, waiter
from kactors.runtime.interface import current
from kactors.transport.envelope import Address
from kactors.wire.varint import varint
lazy from kactors.actors.actor import Actor
lazy from kactors.etcd.messages.kv import Header
lazy from kactors.etcd.mvcc.event_buffer import WatchSpec
lazy from kactors.transport.grpc import Call

#: Time for which a hub without watches stays, so that short watches do not restart it.
_LINGER_SECONDS: Final = 5.0
#: A notification that comes a little earlier than the member's own is not put off by an interval.
_NOTIFY_SHARE: Final = 0.9
_WATCH_ID: Final = b"\x10"

_WatchResponse: Final = MESSAGES["WatchResponse"]
_Event: Final = MESSAGES["Event"]


def of_event(event: Event) -> Message:
    """Convert an event."""
    if event.prev_kv is None:
        return _Event(type=event.type, kv=kv_of(event.kv))
    return _Event(type=event.type, kv=kv_of(event.kv), prev_kv=kv_of(event.prev_kv))


def encode_event(event: Event) -> bytes:
    """Encode an event as a part of a response; such parts can be concatenated."""
    data: bytes = _WatchResponse(events=(of_event(event),)).SerializeToString()
    return data


class ProgressAsker(Protocol):
    """Receives the progress of a hub."""

    def hub_progressed(self, hub: WatchHub, header: Header) -> None:
        """Called when all events up to the header's revision were sent."""


@attrs.define(eq=False)
class HubWatch:
    """One client watch in the hub.

    Attributes:
        call: the client's call.
        number: the ID of the watch on its stream.
        spec: the keys and the types of events.
        revision: the revision up to which all events were sent.
        notify: whether to send progress notifications.
        spoke: the time of its latest response.
        left: woken when the watch has left the hub.
        head: the encoded fields after the header in its responses.
    """

    call: Call
    number: int
    spec: WatchSpec
    revision: int
    notify: bool
    spoke: float = attrs.field(factory=current_time)
    left: Waiter[None] = attrs.field(factory=waiter)
    head: bytes = b""

    def __attrs_post_init__(self) -> None:
        self.head = _WATCH_ID + varint(self.number) if self.number else b""


class _Group:
    """The watches with the same `WatchSpec`."""

    __slots__ = ("spec", "watches")

    def __init__(self, spec: WatchSpec) -> None:
        self.spec = spec
        self.watches: dict[HubWatch, None] = {}


class WatchHub:
    """Distributes events to all watches of a front end that have caught up.

    Args:
        member: the address of the member on the same host.
        prev_kv: whether events contain the previous version.
        progress_seconds: the interval between progress notifications of an idle watch.

    Attributes:
        header: the header of the member's latest response; all events up to its revision were sent.
    """

    def __init__(
        self, actor: Actor, member: Address, *, prev_kv: bool, progress_seconds: float
    ) -> None:
        self.header: Header | None = None
        self._actor = actor
        self._member = member
        self._prev_kv = prev_kv
        self._notify_seconds = progress_seconds * _NOTIFY_SHARE
        self._revision = 0  # as in the header
        self._runs = False
        self._groups: dict[WatchSpec, _Group] = {}
        self._by_range: RangeIndex[_Group] = RangeIndex()
        self._is_partial = False  # more of the latest response is to come
        self._notified: dict[HubWatch, None] = {}
        self._notify_at = 0.0
        self._askers: dict[ProgressAsker, None] = {}

    def __len__(self) -> int:
        return sum([len(group.watches) for group in self._groups.values()])

    def join(self, watch: HubWatch, *, caught_up: bool) -> bool:
        """Add a watch; return whether that is possible now.

        Args:
            watch: contains the revision that it has reached.
            caught_up: whether the watch has received all past events; if so, it may start the hub.
        """
        if not self._runs:
            if not caught_up:
                return False
            self._runs = True
            self._revision = watch.revision
            self._actor.start_soon(self._run, watch.revision + 1, name="watch hub")
        elif watch.revision < self._revision or self._is_partial:
            return False  # it would miss what the hub has sent
        group = self._groups.get(watch.spec)
        if group is None:
            group = self._groups[watch.spec] = _Group(watch.spec)
            self._by_range.add(watch.spec.keys, group)
        group.watches[watch] = None
        if watch.notify:
            self._notified[watch] = None
            self._notify_at = min(self._notify_at, watch.spoke + self._notify_seconds)
        return True

    def leave(self, watch: HubWatch) -> None:
        """Remove a watch; no error if it has already left."""
        group = self._groups.get(watch.spec)
        if group is None or watch not in group.watches:
            return
        del group.watches[watch]
        self._notified.pop(watch, None)
        if not group.watches:
            del self._groups[watch.spec]
            self._by_range.remove(watch.spec.keys, group)
        watch.revision = max(watch.revision, self._revision)
        watch.left.wake(None)

    async def ask_progress(self, asker: ProgressAsker) -> None:
        """Report the hub's progress to ``asker``, after all earlier events."""
        self._askers[asker] = None
        await self._actor.request(self._member, WatchProgress())

    async def _run(self, revision: int) -> None:
        """Distribute the member's events until its stream ends."""
        everything = Watch(
            FROM_KEY,
            FROM_KEY,
            revision,
            progress_notify=True,
            prev_kv=self._prev_kv,
            fragment=True,
            report_synced=True,
        )
        idle_since = 0.0
        try:
            async with self._actor.open_stream(self._member, everything) as stream:
                async for response in stream:
                    if response.canceled:
                        break
                    if not response.created:
                        self._take(response)
                    if self._groups:
                        idle_since = 0.0
                    elif not idle_since:
                        idle_since = current_time()
                    elif current_time() - idle_since > _LINGER_SECONDS:
                        break
        except KactorsError:
            pass  # the streams of the watches meet the same, and know what to do
        finally:
            self._runs = False
            self._is_partial = False
            self._askers.clear()
            for group in tuple(self._groups.values()):
                for watch in tuple(group.watches):
                    self.leave(watch)

    def _take(self, response: WatchResponse) -> None:
        """Send the events of a response to the interested watches."""
        if response.fragment or self._is_partial:
            self._is_partial = response.fragment
            self._let_go(response.events)
            if response.fragment:
                return
            events: tuple[Event, ...] = ()
        else:
            events = response.events
        header = response.header
        batch = current.runtime.batch
        batch.begin()
        try:
            self._dispatch_events(events, header)
            self.header, self._revision = header, header.revision
            if self._notified and current_time() >= self._notify_at:
                self._notify(header)
            if response.is_progress and self._askers:
                askers, self._askers = self._askers, {}
                for asker in askers:
                    asker.hub_progressed(self, header)
        finally:
            batch.end()

    def _let_go(self, events: tuple[Event, ...]) -> None:
        """Remove watches for which a revision is too large; they read it with their own streams."""
        for event in events:
            kv = event.kv
            for group in self._by_range.at(kv.key):
                if group.spec.wants(kv):
                    for watch in tuple(group.watches):
                        if watch.revision < kv.mod_revision:
                            self.leave(watch)

    def _dispatch_events(self, events: tuple[Event, ...], header: Header) -> None:
        wanted: dict[_Group, list[tuple[int, bytes]]] = {}
        for event in events:
            kv = event.kv
            piece = None
            for group in self._by_range.at(kv.key):
                if group.spec.wants(kv):
                    if piece is None:
                        piece = kv.mod_revision, encode_event(event)
                    wanted.setdefault(group, []).append(piece)
        now, first, revision = current_time(), encode_header(header), header.revision
        for group, pieces in wanted.items():
            begin = pieces[0][0]
            body = pieces[0][1] if len(pieces) == 1 else b"".join([piece for _, piece in pieces])
            for watch in tuple(group.watches):
                data = body
                if watch.revision >= begin:  # its own stream has sent some of these
                    data = b"".join([piece for at, piece in pieces if at > watch.revision])
                if data:
                    watch.spoke = now
                    has_room = watch.call.push(first + watch.head + data)
                    watch.revision = revision
                    if not has_room:
                        self.leave(watch)

    def _notify(self, header: Header) -> None:
        """Send progress notifications to watches without events during the last interval."""
        now = current_time()
        for watch in tuple(self._notified):
            if now - watch.spoke >= self._notify_seconds and header.revision >= watch.revision:
                watch.spoke = now
                if not watch.call.push(encode_header(header) + watch.head):
                    self.leave(watch)
        spoke = [watch.spoke for watch in self._notified]
        self._notify_at = min(spoke, default=now) + self._notify_seconds
