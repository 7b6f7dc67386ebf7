"""The events of the entities that clients follow, served without activating the entities."""

from __future__ import annotations

import sys
from collections import deque
from itertools import islice
from typing import Final

from kactors.actors.actor import Actor
from kactors.actors.handlers import serves
from kactors.actors.mailbox import MailboxPolicy
from kactors.entities.messages import Cursor, EventPage, ReadEvents, TryAgain
from kactors.entities.record import Record
from kactors.runtime import Waiter, sleep, waiter
lazy from kactors.entities.region import Region

_CHECK_SECONDS: Final = 1.0
_FEED_BYTES_MAX: Final = 2 << 20


class Feed:
    """The latest committed events of an entity that this host knows, and those who wait for more.

    In a burst, events leave the record sooner than a subscriber can ask for them. So the feed also
    has those of the last second.

    Attributes:
        cursor: the position after the last event.
        readers: the number of requests that use it.
        was_read: whether one has ended since the last `trim`.
    """

    def __init__(self) -> None:
        self.cursor = Cursor(version=-1, series=0, last=0, deleted_ms=0)
        self.readers = 0
        self.was_read = False
        self._bodies: deque[bytes] = deque()
        self._bytes = 0
        self._stored = self._recent = 0  # the numbers of events in the record, and since a trim
        self._waiters: dict[Waiter[str], None] = {}

    def update(self, version: int, record: Record) -> None:
        """Take the events of a committed record, unless a later one is known."""
        before, events = self.cursor, record.events
        if version <= before.version:
            return
        self.cursor = Cursor(version, events.series, events.last, record.deleted_ms)
        self._stored, bodies = len(events.bodies), events.after(before.last)
        if events.series != before.series or before.last + len(bodies) != events.last:
            self._keep(0)  # after a deletion, a gap or a restore
            bodies = events.bodies
        self._bodies += bodies
        self._bytes += sum(map(len, bodies))
        self._recent += len(bodies)
        self._keep(len(self._bodies))
        if self.cursor.has_news(before):
            self.wake()

    def page(self, after: int | None) -> EventPage:
        """Return the kept events after a number; none without one."""
        missing = 0 if after is None else max(0, self.cursor.last - after)
        return EventPage(self.cursor, tuple(islice(reversed(self._bodies), missing))[::-1])

    def trim(self) -> None:
        """Forget the events that have left the record, and that were known at the last call."""
        self._keep(max(self._stored, self._recent))
        self._recent, self.was_read = 0, False

    def _keep(self, count: int) -> None:
        while len(self._bodies) > count or self._bytes > _FEED_BYTES_MAX:
            self._bytes -= len(self._bodies.popleft())

    def wake(self, problem: str = "") -> None:
        """End all waits, with a `TryAgain` if there is a problem."""
        for waiting in self._waiters:
            waiting.wake(problem)

    async def wait(self, seconds: float) -> None:
        """Wait for a call of `wake`, for some time at most."""
        waiting: Waiter[str] = waiter()
        self._waiters[waiting] = None
        try:
            if problem := await waiting.wait_for(seconds, ""):
                raise TryAgain(problem)
        finally:
            del self._waiters[waiting]


class Feeds(Actor):
    """Answers the requests of subscriptions from the feeds of its region."""

    # A subscription has one request, and one that is refused would only come back.
    mailbox = MailboxPolicy(requests_max=sys.maxsize)

    def __init__(self, region: Region) -> None:
        self._region = region
        region.feeds.clear()  # the tasks of an earlier life have ended

    @serves
    async def read(self, request: ReadEvents) -> EventPage:
        """Return the kept events after a number; wait if there is nothing new since a cursor."""
        region, key, known = self._region, request.key, request.cursor
        region.check_placement(key, request.epoch)
        if (feed := region.feeds.get(key)) is None:
            feed = region.feeds[key] = Feed()
            self.start_soon(self._keep_current, key, feed, name="feed")
        feed.readers += 1
        try:
            if known is None or known.version > feed.cursor.version:
                await self._refresh(key, feed)
            if known is None or not feed.cursor.has_news(known):
                if region.is_leaving:
                    raise TryAgain("it is stopping")
                if known is not None:
                    await feed.wait(request.seconds)
        finally:
            feed.readers -= 1
            feed.was_read = True
        return feed.page(request.after)

    async def _keep_current(self, key: str, feed: Feed) -> None:
        """Look for the commits of other hosts, for as long as the feed is read."""
        await sleep(_CHECK_SECONDS)
        while feed.readers or feed.was_read:
            feed.trim()
            try:
                await self._refresh(key, feed)
            except TryAgain as failure:
                feed.wake(failure.reason)
            await sleep(_CHECK_SECONDS)
        del self._region.feeds[key]

    async def _refresh(self, key: str, feed: Feed) -> None:
        batches = self._region.batches
        if await batches.versions.submit(key) > feed.cursor.version:
            feed.update(*await batches.load(key))
