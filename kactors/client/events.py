"""The event recorder: reports on objects as ``Event`` objects, written in the background.

Source: client-go ``tools/record/event.go``.
"""

from collections import OrderedDict, deque
from collections.abc import Hashable
from typing import Any, Final, NoReturn
from zlib import crc32

import attrs

from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.meta import name_of, namespace_of, object_reference
from kactors.api.objects import Object
from kactors.api.times import format_time
from kactors.client.errors import ClientError
from kactors.client.rate_limiter import BucketRateLimiter
from kactors.client.rest import Client
from kactors.interpreter import classes
from kactors.runtime import Event, current_host, current_time, open_nursery, sleep

# Event correlation: similar events are combined, equal ones counted, floods cut off.
#
# Source: client-go ``tools/record/events_cache.go``; names and numbers are upstream's.


CACHE_ENTRIES: Final = 4096
AGGREGATE_EVENTS: Final = 10
"""Similar events with different messages are aggregated from this number on."""
AGGREGATE_SECONDS: Final = 600.0
SPAM_BURST: Final = 25
SPAM_QPS: Final = 1 / 300
COMBINED: Final = "(combined from similar events): "


class _LruCache[KeyT: Hashable, ValueT]:
    """A mapping of limited size, from which the least recently used entry is removed."""

    def __init__(self, entries: int) -> None:
        self._entries = entries
        self._values: OrderedDict[KeyT, ValueT] = OrderedDict()

    def get(self, key: KeyT) -> ValueT | None:
        value = self._values.get(key)
        if value is not None:
            self._values.move_to_end(key)
        return value

    def put(self, key: KeyT, value: ValueT) -> None:
        self._values[key] = value
        self._values.move_to_end(key)
        if len(self._values) > self._entries:
            self._values.popitem(last=False)


@classes.define
class _Aggregate:
    messages: dict[str, None]
    last_at: float


@classes.frozen
class _Observation:
    count: int
    first_timestamp: str
    name: str


@classes.frozen
class Correlated:
    """The decision about an event.

    Attributes:
        event: the event to store.
        patch: the patch for the stored event; ``None`` for a new one.
    """

    event: Object
    patch: Object | None


class EventCorrelator:
    """Decides whether an event is new, repeats an earlier one, or exceeds the rate limit."""

    def __init__(self) -> None:
        self._aggregates: _LruCache[tuple[Any, ...], _Aggregate] = _LruCache(CACHE_ENTRIES)
        self._observations: _LruCache[tuple[Any, ...], _Observation] = _LruCache(CACHE_ENTRIES)
        self._spam: _LruCache[tuple[Any, ...], BucketRateLimiter] = _LruCache(CACHE_ENTRIES)

    def correlate(self, event: Object) -> Correlated | None:
        """Return the event or patch to write; None if the event is to be dropped."""
        subject = _subject(event)
        event, key = self._aggregate(event, subject)
        result = self._observe(event, key)
        return result if self._spam_limiter((*subject, event["type"])).try_accept() else None

    def _aggregate(self, event: Object, subject: tuple[Any, ...]) -> tuple[Object, tuple[Any, ...]]:
        """Return the event, or one that summarises many similar ones, with its key."""
        now = current_time()
        # What events have in common that may be combined: all but the message.
        key = (*subject, event["type"], event["reason"])
        record = self._aggregates.get(key)
        if record is None or now - record.last_at > AGGREGATE_SECONDS:
            record = _Aggregate({}, now)
        record.messages[event["message"]] = None
        record.last_at = now
        self._aggregates.put(key, record)
        if len(record.messages) < AGGREGATE_EVENTS:
            # What events have in common that are counted as one.
            return event, (*key, event["involvedObject"].get("fieldPath"), event["message"])
        del record.messages[next(iter(record.messages))]
        return {**event, "message": COMBINED + event["message"]}, key

    def _observe(self, event: Object, key: tuple[Any, ...]) -> Correlated:
        """Count an event, and combine it with similar ones."""
        before = self._observations.get(key)
        if before is None:
            name = event["metadata"]["name"]
            self._observations.put(key, _Observation(1, event["firstTimestamp"], name))
            return Correlated(event, None)
        count = before.count + 1
        self._observations.put(key, attrs.evolve(before, count=count))
        patch = {
            "count": count,
            "lastTimestamp": event["lastTimestamp"],
            "message": event["message"],
        }
        known = {
            **event,
            "metadata": {**event["metadata"], "name": before.name},
            "firstTimestamp": before.first_timestamp,
            "count": count,
        }
        return Correlated(known, patch)

    def _spam_limiter(self, subject: tuple[Any, ...]) -> BucketRateLimiter:
        bucket = self._spam.get(subject)
        if bucket is None:
            bucket = BucketRateLimiter(SPAM_QPS, SPAM_BURST)
            self._spam.put(subject, bucket)
        return bucket


def _subject(event: Object) -> tuple[Any, ...]:
    """Return the source and the object of an event, whose events of each type are limited."""
    source: Object = event["source"]
    about: Object = event["involvedObject"]
    return (
        source.get("component"),
        source.get("host"),
        about.get("kind"),
        about.get("namespace"),
        about.get("name"),
        about.get("uid"),
        about.get("apiVersion"),
    )


NORMAL: Final = "Normal"
WARNING: Final = "Warning"


QUEUE_MAX: Final = 1000
"""The default maximum of events that wait to be written; further ones are dropped."""
TOGETHER_MAX: Final = 16
"""The maximum of new events in one request."""
TRIES_MAX: Final = 12
TRY_SECONDS: Final = 10.0


class EventRecorder:
    """Writes events; recording never waits and never fails.

    The events of one object are written one after the other, in order. New events of one namespace
    that wait at the same time are sent in one request.

    Args:
        client: writes the events; not a guarded one, because events are true under any leader.
        component: the source of the events, such as ``replicaset-controller``.
        writers: the number of requests that are sent at the same time, those of a namespace in
            turn.
        waiting_max: the number of events that may wait to be written; further ones are dropped.

    Attributes:
        dropped: the number of lost events: there were too many, or no apiserver responded.
        unwritten: the number of events that wait or are being written.
    """

    def __init__(
        self, client: Client, component: str, *, writers: int = 1, waiting_max: int = QUEUE_MAX
    ) -> None:
        self.dropped = 0
        self.unwritten = 0
        self._events = client.resource("events")
        self._component = component
        self._divert = client.session.config.divert_events
        self._on_event = client.session.config.on_event
        self._random = client.session.requester.random("events", component)
        self._correlator = EventCorrelator()
        self._waiting_max = waiting_max
        self._waiting: list[deque[Object]] = [deque() for _ in range(writers)]
        self._more = [Event() for _ in range(writers)]
        self._last_ns = 0

    def event(self, about: Object, type: str, reason: str, message: str) -> None:  # noqa: A002 - upstream's name
        """Record an event about an object.

        Args:
            about: the object; it must have ``kind`` and ``apiVersion``.
            type: `NORMAL` or `WARNING`.
            reason: the reason, as one word in camel case.
            message: a sentence, for people.
        """
        if self._divert is not None:
            self._divert(self._build_event(about, type, reason, message))
            return
        if self.unwritten >= self._waiting_max:
            self.dropped += 1
            return
        self.unwritten += 1
        writers = len(self._waiting)
        writer = crc32(namespace_of(about).encode()) % writers if writers > 1 else 0
        self._waiting[writer].append(self._build_event(about, type, reason, message))
        self._more[writer].set()

    async def run(self) -> NoReturn:
        """Write the recorded events until cancelled."""
        async with open_nursery() as nursery:
            for writer in range(1, len(self._waiting)):
                nursery.start_soon(self._write_all, writer, name=f"writer {writer}")
            await self._write_all(0)

    async def _write_all(self, writer: int) -> NoReturn:
        """Write the events that are queued for one writer."""
        waiting = self._waiting[writer]
        while True:
            await self._more[writer].wait()
            self._more[writer] = Event()
            while waiting:
                count = len(waiting)
                events = self._next(waiting)
                count -= len(waiting)
                if len(events) > 1:
                    events = await self._write_together(events)
                for correlated in events:
                    await self._record(correlated)
                self.unwritten -= count

    def _next(self, waiting: deque[Object]) -> list[Correlated]:
        """Remove the next batch of events: new ones of one namespace, or a single other one."""
        batch: list[Correlated] = []
        namespace = namespace_of(waiting[0])
        while waiting and len(batch) < TOGETHER_MAX and namespace_of(waiting[0]) == namespace:
            correlated = self._correlator.correlate(waiting.popleft())
            if correlated is None:
                continue
            batch.append(correlated)
            if correlated.patch is not None:
                break  # it may be about one of those before it
        return batch

    def _build_event(self, about: Object, kind: str, reason: str, message: str) -> Object:
        wall_ns = current_host().clock.wall_ns()
        # The time makes the name unique, so no two may have the same.
        self._last_ns = max(wall_ns, self._last_ns + 1)
        now = format_time(wall_ns)
        namespace = namespace_of(about) or "default"
        name = f"{name_of(about)}.{self._last_ns:x}"
        event = {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": namespace},
            "involvedObject": object_reference(about),
            "reason": reason,
            "message": message,
            "source": {"component": self._component, "host": current_host().name},
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
            "type": kind,
            "reportingComponent": self._component,
            "reportingInstance": current_host().name,
        }
        if self._on_event is not None:
            self._on_event(event)
        return event

    async def _write_together(self, events: list[Correlated]) -> list[Correlated]:
        """Create the new events with one request; return those that remain to be written."""
        new = [queued for queued in events if queued.patch is None]
        try:
            refusals = await self._events.create_all([queued.event for queued in new])
        except ApiError, ClientError:
            return events
        refused = [queued for queued, refusal in zip(new, refusals, strict=True) if refusal]
        return refused + events[len(new) :]

    async def _record(self, correlated: Correlated) -> None:
        """Write one event, and retry while the apiservers are unavailable."""
        for number in range(TRIES_MAX):
            if number:
                # The first pause is random, so that not all recorders retry at the same time.
                share = self._random.random() if number == 1 else 1.0
                await sleep(TRY_SECONDS * share)
            try:
                await self._write_event(correlated)
            except AlreadyExists:
                return  # written before, without an answer
            except ApiError:
                break  # refused: the same would be refused again
            except ClientError:
                continue
            else:
                return
        self.dropped += 1

    async def _write_event(self, correlated: Correlated) -> None:
        event = correlated.event
        if correlated.patch is not None:
            try:
                await self._events.patch(name_of(event), correlated.patch, namespace_of(event))
            except NotFound:
                pass  # its time to live was over: it begins anew, under its old name
            else:
                return
        await self._events.create_all([event])
