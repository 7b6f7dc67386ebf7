"""A client's subscription to the events of an entity."""

import re
from collections import deque
from typing import Any, Final, Self

from kactors.entities.calls import Caller
from kactors.entities.messages import (
    FEEDS,
    Cursor,
    EntityConfigError,
    EntityDeleted,
    EventsMissed,
    ReadEvents,
)
from kactors.entities.record import VALUE_LIMITS
from kactors.replication.values import unpack

_POLL_SECONDS: Final = 10.0
_POSITION: Final = re.compile(r"([0-9]{1,19})-([0-9a-f]+)")


class Subscription:
    """Yields the number and the value of each committed event; see `EntityRef.subscribe`.

    It asks for more events only when it has yielded all, and needs no closing. It goes on where it
    was after a cancellation or a `ClusterUnavailable`. Only one task may iterate over it.
    """

    def __init__(self, caller: Caller, key: str, after: int | str | None, timeout: float) -> None:
        self._series = 0
        if isinstance(after, str) and (position := _POSITION.fullmatch(after)):
            after, self._series = int(position[1]), int(position[2], 16)
        if not (after is None or (type(after) is int and 0 <= after < 1 << 63)):
            raise EntityConfigError(
                f"after is {after!r}: give the number of an event, 0, or a subscription's position"
            )
        self._caller = caller
        self._key = key
        self._after = after
        self._timeout = timeout
        self._cursor: Cursor | None = None
        self._events: deque[tuple[int, bytes]] = deque()

    @property
    def position(self) -> str | None:
        """The ``after`` with which another subscription goes on behind the last yielded event.

        Unlike a number, it also tells whether the entity was deleted or restored in between.
        """
        if self._after is None:
            return None
        return f"{self._after - len(self._events)}-{self._series:x}"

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
        has_other_series = self._series not in (0, page.cursor.series)
        if has_other_series or (before is not None and page.cursor.follows_deletion(before)):
            cause = "was deleted, or replaced from a backup"
            if before is None:
                cause += ", or the position is that of another entity"
            raise EntityDeleted(f"{self._key} {cause}: read its state, and subscribe again")
        first = page.cursor.last - len(page.bodies) + 1
        if after is not None and first != after + 1:
            raise EventsMissed(self._key, after, first)
        self._events.extend(enumerate(page.bodies, first))
        self._after, self._series, self._cursor = page.cursor.last, page.cursor.series, page.cursor
