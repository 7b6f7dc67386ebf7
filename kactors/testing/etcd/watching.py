"""The watches of clients, whose events are checked against the log."""

from collections.abc import Iterable, Iterator, Sequence

from kactors.checking.watch import ChangeKind, Event, Response, check_watches
from kactors.checking.watch import Watch as WatchRecord
from kactors.etcd.client.session import Session
from kactors.etcd.client.watch import ClientWatch
from kactors.etcd.messages.kv import KeyValue
from kactors.etcd.messages.watch import Event as MemberEvent
from kactors.etcd.messages.watch import EventType, Watch, WatchResponse
from kactors.testing.etcd.model import Model, within
from kactors.testing.etcd.violation import Promise, Violation


class Watching(ClientWatch):
    """A client's watch that records all events.

    Attributes:
        created_revision: the store's revision when the watch was first created.
    """

    def __init__(self, session: Session, client: str, request: Watch) -> None:
        super().__init__(session, request)
        self.client = client
        self.request = request
        self.created_revision: int | None = None
        self.left = False
        self._responses: list[Response] = []

    def note(self, response: WatchResponse) -> None:
        """Record a response."""
        events = tuple(map(_to_checked_event, response.events))
        revision = response.header.revision
        self._responses.append(Response(revision=revision, events=events, progress=not events))

    def _begin(self, response: WatchResponse) -> None:
        super()._begin(response)
        if self.created_revision is None:
            self.created_revision = response.header.revision

    @property
    def record(self) -> WatchRecord:
        """The record of the watch for the checker."""
        request = self.request
        return WatchRecord(
            client=self.client,
            key=request.key,
            range_end=request.range_end,
            start_revision=request.start_revision,
            created_revision=self.created_revision,
            prev_kv=request.prev_kv,
            no_put=request.no_put,
            no_delete=request.no_delete,
            responses=tuple(self._responses),
        )

    def behind(self, model: Model) -> int | None:
        """Return a revision whose events are missing; None if there is none."""
        seen = (event.revision for response in self._responses for event in response.events)
        last_seen = max(seen, default=0)
        start = self.request.start_revision or (self.created_revision or 0) + 1
        for happened in reversed(model.history):
            if happened.revision <= last_seen or happened.revision < start:
                return None
            if any(self._selects(kv) for kv, _ in happened.changes):
                return happened.revision
        return None

    def _selects(self, kv: KeyValue) -> bool:
        request = self.request
        is_filtered = request.no_put if kv.version else request.no_delete
        return not is_filtered and within(kv.key, request.key, request.range_end)


def watch_violations(model: Model, watches: Iterable[Watching]) -> Iterator[Violation]:
    """Yield the guarantees that watches have violated."""
    events = _expected_events(model)
    records = [watch.record for watch in watches]
    for broken in check_watches(events, records, compacted=model.compacted):
        text = f"In the {broken.watch}: {broken.text}."
        yield Violation(Promise.WATCH, text, broken.guarantee.name)


def _expected_events(model: Model) -> Sequence[Event]:
    return [
        Event(
            revision=happened.revision,
            key=kv.key,
            change=ChangeKind.PUT if kv.version else ChangeKind.DELETE,
            value=kv.value if kv.version else None,
            is_create=kv.version == 1,
            previous=None if before is None else before.value,
        )
        for happened in model.history
        for kv, before in happened.changes
    ]


def _to_checked_event(event: MemberEvent) -> Event:
    put = event.type is EventType.PUT
    return Event(
        revision=event.kv.mod_revision,
        key=event.kv.key,
        change=ChangeKind.PUT if put else ChangeKind.DELETE,
        value=event.kv.value if put else None,
        is_create=event.is_create,
        previous=None if event.prev_kv is None else event.prev_kv.value,
    )
