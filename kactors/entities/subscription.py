"""A client's subscription to the events of an entity."""

from collections import deque
from typing import Any, Final, Self

from kactors.entities.calls import Caller
from kactors.entities.messages import FEEDS, Cursor, EntityDeleted, EventsMissed, ReadEvents
from kactors.entities.record import VALUE_LIMITS
from kactors.replication.values import unpack

_POLL_SECONDS: Final = 10.0


class Subscription:
    """Yields the number and the value of each committed event; see `EntityRef.subscribe`.

    It asks for more events only when it has yielded all, and needs no closing. It goes on where it
    was after a cancellation or a `ClusterUnavailable`. Only one task may iterate over it.
    """

    def __init__(self, caller: Caller, key: str, after: int | None, timeout: float) -> None:
        self._caller = caller
        self._key = key
        self._after = after
        self._timeout = timeout
        self._cursor: Cursor | None = None
        self._events: deque[tuple[int, bytes]] = deque()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> tuple[int, Any]:
        while not self._events:
            await self._read()
        number, body = self._events.popleft()
        return number, unpack(body, VALUE_LIMITS, strict=False)

    async def _read(self) -> None:
        after, before = self._after, self._cursor
        # Only the first attempt waits for an event, or a repetition would use up the time.
        cursors = iter([before])

        def request(epoch: int) -> ReadEvents:
            return ReadEvents(self._key, after, next(cursors, None), _POLL_SECONDS, epoch)

        # The host's wait for an event does not count as a delay.
        timeout = self._timeout if before is None else self._timeout + _POLL_SECONDS
        page = await self._caller.repeat(self._key, request, timeout, FEEDS)
        if before is not None and page.cursor.follows_deletion(before):
            raise EntityDeleted(
                f"{self._key} was deleted: subscribe again to follow a new entity with its id"
            )
        first = page.cursor.last - len(page.bodies) + 1
        if after is not None and first != after + 1:
            raise EventsMissed(self._key, after, first)
        self._events.extend(enumerate(page.bodies, first))
        self._after, self._cursor = page.cursor.last, page.cursor
