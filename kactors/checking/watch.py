"""The watch checker: compares recorded watch responses with the events that have really happened.

`check_watches` checks the guarantees in etcd's documentation (learning/api_guarantees)
and three more about the contents of events. Its reference is the list of all changes, from
which `true_events` derives the expected events.

Source: ``tests/robustness/validate/watch.go`` of etcd, which has to reconstruct the changes from
the watches themselves.
"""

import enum
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence

import attrs


class Guarantee(enum.StrEnum):
    """The guarantees of a watch, named as in etcd's documentation."""

    ORDERED = "events are ordered by revision"
    UNIQUE = "an event never appears twice"
    ATOMIC = "the events of one revision come in one list"
    RELIABLE = "no event between two delivered ones is missing, none is invented"
    RESUMABLE = "a watch begins with the first event at or after its start revision"
    BOOKMARKABLE = "a progress notification comes after all events up to its revision"
    PREV_KV = "the previous value is the one that was replaced"
    IS_CREATE = "an event says rightly whether it created the key"
    FILTER = "only events of the watched keys and types are delivered"


class ChangeKind(enum.StrEnum):
    """The kind of a change of a key."""

    PUT = "put"
    DELETE = "delete"


@attrs.frozen(kw_only=True)
class Event:
    """One change of a key, as it happened or as a watch has reported it.

    Attributes:
        revision: the revision of the change; changes of one transaction have the same one.
        change: the kind of the change.
        value: the new value; None for a deletion.
        is_create: whether the change has created the key.
        previous: the previous value; None if there was none, or if the watch did not request it.
    """

    revision: int
    key: bytes
    change: ChangeKind
    value: bytes | None = None
    is_create: bool = False
    previous: bytes | None = None

    def __str__(self) -> str:
        value = "" if self.value is None else f" = {self.value!r}"
        return f"{self.change} {self.key!r}{value} at revision {self.revision}"


@attrs.frozen(kw_only=True)
class Response:
    """One response of a watch.

    Attributes:
        revision: the store's revision in the header.
        events: the reported events.
        progress: whether it is a progress notification, which has no events.
        more: whether it is a fragment that the next response continues.
    """

    revision: int
    events: tuple[Event, ...] = ()
    progress: bool = False
    more: bool = False


@attrs.frozen(kw_only=True)
class Watch:
    """A recorded watch with its request and all responses.

    Attributes:
        key: the first key, or the only one.
        range_end: the key after the last; empty for a single key, a zero byte for no limit.
        start_revision: the requested first revision; 0 for the next one.
        created_revision: the store's revision when the watch was created, which matters if the
            start revision is 0. If it is None, the watch is checked from its first event on.
        prev_kv: whether previous values were requested.
        no_put: whether puts were excluded.
        no_delete: whether deletions were excluded.
        responses: the responses in the order of their arrival.
    """

    client: str
    key: bytes
    range_end: bytes = b""
    start_revision: int = 0
    created_revision: int | None = None
    prev_kv: bool = False
    no_put: bool = False
    no_delete: bool = False
    responses: tuple[Response, ...] = ()

    def wants(self, event: Event) -> bool:
        """Return whether the watch should report the event, regardless of its start revision."""
        if (self.no_put, self.no_delete)[event.change is ChangeKind.DELETE]:
            return False
        if not self.range_end:
            return event.key == self.key
        return self.key <= event.key and (self.range_end == b"\0" or event.key < self.range_end)

    def __str__(self) -> str:
        end = f" .. {self.range_end!r}" if self.range_end else ""
        return f"watch of {self.client} on {self.key!r}{end} from revision {self.start_revision}"


@attrs.frozen(kw_only=True)
class Broken:
    """A violated guarantee.

    Attributes:
        response: the index of the response concerned.
        text: a description.
    """

    guarantee: Guarantee
    watch: Watch
    response: int
    text: str

    def __str__(self) -> str:
        return f"{self.guarantee}: {self.watch}, response {self.response}: {self.text}"


def true_events(changes: Iterable[tuple[int, bytes, bytes | None]]) -> list[Event]:
    """Return the expected events for changes: ``(revision, key, new value or None)``.

    Deleting a key that does not exist causes no event.
    """
    store: dict[bytes, bytes] = {}
    events = []
    for revision, key, value in changes:
        previous = store.get(key)
        if value is not None:
            store[key] = value
        elif store.pop(key, None) is None:
            continue
        events.append(
            Event(
                revision=revision,
                key=key,
                change=ChangeKind.DELETE if value is None else ChangeKind.PUT,
                value=value,
                is_create=value is not None and previous is None,
                previous=previous,
            )
        )
    return events


def check_watches(
    events: Sequence[Event], watches: Iterable[Watch], *, compacted: int = 0
) -> list[Broken]:
    """Return all violated guarantees; empty if there are none.

    Args:
        events: all events by revision, with previous values; see `true_events`.
        watches: the recorded watches.
        compacted: the highest revision that was compacted. Events up to this revision may lack
            the previous value.
    """
    truth = _Truth(events, compacted)
    return [broken for watch in watches for broken in truth.check(watch)]


class _Truth:
    def __init__(self, events: Sequence[Event], compacted: int) -> None:
        self.events = events
        self.compacted = compacted
        self.revisions = [event.revision for event in events]
        self.by_name: Mapping[tuple[int, bytes], Event] = {
            (event.revision, event.key): event for event in events
        }

    def check(self, watch: Watch) -> Iterator[Broken]:
        """Yield the guarantees that a watch has broken."""
        yield from _check_ordered(watch)
        yield from _check_unique(watch)
        yield from _check_atomic(watch)
        yield from self._contents(watch)
        yield from self._check_reliable_and_resumable(watch)
        yield from self._check_bookmarkable(watch)

    def _wanted(self, watch: Watch, first: int, last: int) -> Iterator[Event]:
        """Yield the events that the watch should report for the revisions ``first .. last``."""
        begin, end = bisect_left(self.revisions, first), bisect_right(self.revisions, last)
        return filter(watch.wants, self.events[begin:end])

    def _contents(self, watch: Watch) -> Iterator[Broken]:
        """Check the guarantees Reliable (no invented events), Filter, PrevKV and IsCreate."""
        for number, event in _delivered_events(watch):
            if not watch.wants(event):
                yield _broken_guarantee(Guarantee.FILTER, watch, number, f"delivered {event}")
            true = self.by_name.get((event.revision, event.key))
            if true is None or (true.change, true.value) != (event.change, event.value):
                happened = "nothing like it happened" if true is None else f"the truth is {true}"
                yield _broken_guarantee(
                    Guarantee.RELIABLE, watch, number, f"delivered {event}, but {happened}"
                )
                continue
            if event.is_create is not true.is_create:
                verb = "creates" if event.is_create else "does not create"
                yield _broken_guarantee(
                    Guarantee.IS_CREATE, watch, number, f"{event} {verb} the key"
                )
            excused = not watch.prev_kv or event.revision <= self.compacted
            if event.previous != true.previous and not (excused and event.previous is None):
                text = f"{event} replaced {true.previous!r}, but it says {event.previous!r}"
                yield _broken_guarantee(Guarantee.PREV_KV, watch, number, text)

    def _check_reliable_and_resumable(self, watch: Watch) -> Iterator[Broken]:
        delivered = list(_delivered_events(watch))
        if not delivered:
            return
        names = {(event.revision, event.key) for _, event in delivered}
        first = min(event.revision for _, event in delivered)
        last = max(event.revision for _, event in delivered)
        start = _first_revision(watch)
        number = delivered[0][0]
        if start is not None:
            if first < start:
                text = f"delivered {delivered[0][1]}, which is before revision {start}"
                yield _broken_guarantee(Guarantee.RESUMABLE, watch, number, text)
            skipped = next(self._wanted(watch, start, first - 1), None)
            if skipped is not None:
                text = f"began with {delivered[0][1]}, but before it there was {skipped}"
                yield _broken_guarantee(Guarantee.RESUMABLE, watch, number, text)
        if watch.responses[-1].more:
            last -= 1  # the rest of this revision was still to come
        for event in self._wanted(watch, first, last):
            if (event.revision, event.key) not in names:
                number = next(n for n, later in delivered if later.revision >= event.revision)
                yield _broken_guarantee(
                    Guarantee.RELIABLE, watch, number, f"{event} is missing before it"
                )

    def _check_bookmarkable(self, watch: Watch) -> Iterator[Broken]:
        bookmark, judged = 0, _first_revision(watch)
        names: set[tuple[int, bytes]] = set()
        for number, response in enumerate(watch.responses):
            for event in response.events:
                names.add((event.revision, event.key))
                if event.revision <= bookmark:
                    text = f"{event} came after progress up to revision {bookmark}"
                    yield _broken_guarantee(Guarantee.BOOKMARKABLE, watch, number, text)
            if not response.progress:
                continue
            bookmark = max(bookmark, response.revision)
            if judged is not None:
                for event in self._wanted(watch, judged, bookmark):
                    if (event.revision, event.key) not in names:
                        text = f"progress up to revision {bookmark} without {event}"
                        yield _broken_guarantee(Guarantee.BOOKMARKABLE, watch, number, text)
                judged = max(judged, bookmark + 1)


def _first_revision(watch: Watch) -> int | None:
    """Return the first revision that the watch should report; None if unknown."""
    if watch.start_revision:
        return watch.start_revision
    return None if watch.created_revision is None else watch.created_revision + 1


def _delivered_events(watch: Watch) -> Iterator[tuple[int, Event]]:
    for number, response in enumerate(watch.responses):
        for event in response.events:
            yield number, event


def _check_ordered(watch: Watch) -> Iterator[Broken]:
    last = 0
    for number, event in _delivered_events(watch):
        if event.revision < last:
            yield _broken_guarantee(
                Guarantee.ORDERED, watch, number, f"{event} came after an event of revision {last}"
            )
        last = max(last, event.revision)


def _check_unique(watch: Watch) -> Iterator[Broken]:
    seen: dict[tuple[int, bytes], int] = {}
    for number, event in _delivered_events(watch):
        name = (event.revision, event.key)
        if name in seen:
            text = f"{event} was already in response {seen[name]}"
            yield _broken_guarantee(Guarantee.UNIQUE, watch, number, text)
        seen.setdefault(name, number)


def _check_atomic(watch: Watch) -> Iterator[Broken]:
    last, more = 0, False
    for number, response in enumerate(watch.responses):
        if response.events:
            if response.events[0].revision == last and not more:
                text = f"revision {last} is split between this response and the one before"
                yield _broken_guarantee(Guarantee.ATOMIC, watch, number, text)
            last, more = response.events[-1].revision, response.more


def _broken_guarantee(guarantee: Guarantee, watch: Watch, response: int, text: str) -> Broken:
    return Broken(guarantee=guarantee, watch=watch, response=response, text=text)
