"""One watch: the changes of one resource as they happen, until the stream ends."""

import math
from collections.abc import Callable
from typing import Final, Self

from kactors.actors.errors import NoSuchActorError, NotRunningError, RequestError, StreamBrokenError
from kactors.actors.stream_reader import StreamReader
from kactors.api.codec import decode
from kactors.api.errors import ApiError, from_status
from kactors.api.objects import Object
from kactors.api.requests import ApiWatch, WatchBatch
from kactors.client.balancer import MOMENT, Attempt, ReplicaLiveness
from kactors.client.errors import ConnectionLost, WatchBroken, WatchRefused
from kactors.client.session import Session
from kactors.interpreter import classes
from kactors.runtime import EndOfChannel, current_time
from kactors.wire.construct import maker

ADDED, MODIFIED, DELETED = "ADDED", "MODIFIED", "DELETED"
BOOKMARK, ERROR = "BOOKMARK", "ERROR"


@classes.frozen(weakref_slot=False)
class WatchEvent:
    """One change of an object, as a watch reports it.

    Attributes:
        type: `ADDED`, `MODIFIED`, `DELETED` or `BOOKMARK`.
        object: the object after the change, or before a deletion; a bookmark contains only a
            revision.
    """

    type: str
    object: Object
    revision: int


_make_event: Final = maker(WatchEvent)


class Watch:
    """The events of one watch; ``async with`` opens it, ``async for`` reads it.

    The iteration ends when the apiserver ends the watch; the caller has to resume from the last
    revision.

    Args:
        session: the way to the apiservers.
        on_revision: called with the revision of each batch when it is handed out.
    """

    def __init__(
        self, session: Session, request: ApiWatch, on_revision: Callable[[int], None]
    ) -> None:
        self._session = session
        self._request = request
        self._on_revision = on_revision
        self._stream: StreamReader[WatchBatch] | None = None
        self._attempt: Attempt | None = None
        self._events: list[WatchEvent] = []
        self._error: ApiError | None = None
        self._cut = False

    async def __aenter__(self) -> Self:
        self._attempt = self._session.balancer.begin()
        self._attempt.abandoned()  # a watch may have no events, so silence is no failure
        self._stream = self._session.requester.open_stream(self._attempt.address, self._request)
        await self._stream.__aenter__()
        self._attempt.liveness.join(self)
        return self

    async def __aexit__(self, *problem: object) -> None:
        stream, self._stream = self._stream, None
        if stream is not None and self._attempt is not None:
            self._attempt.liveness.leave(self)
            await stream.__aexit__(None, None, None)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> WatchEvent:
        """Return the next event.

        Raises:
            ApiError: the apiserver has ended the watch with an error; `Expired`, as a rule.
            WatchBroken: the watch was cut off.
        """
        while not self._events:
            batch = await self.receive()
            if batch is None:
                raise StopAsyncIteration
            self._events.extend(batch)
        return self._events.pop(0)

    async def receive(self) -> tuple[WatchEvent, ...] | None:
        """Return the next non-empty batch of events; ``None`` if the watch has ended.

        Do not use it together with ``async for``. It raises the same errors as the iteration.
        """
        assert self._stream is not None, "a watch is used with 'async with'"
        assert self._attempt is not None, "it was opened"
        events: list[WatchEvent] = []
        while not events:
            if self._error is not None:
                raise self._error
            try:
                batch = await self._receive(self._stream, self._attempt.liveness)
            except EndOfChannel:
                return None
            except RequestError as problem:
                raise self._note_failure(self._stream, self._attempt, problem)(
                    f"the watch of {self._request.resource} at {self._attempt.address} was cut "
                    f"off: {problem}; watch again from the last revision"
                ) from problem
            self._attempt.connection.received(self._stream.heard_at)
            for change in batch.events:
                if change.type == ERROR:
                    error = from_status(decode(change.body))
                    if error.code == 503:
                        self._attempt.failed()
                    self._error = error  # the events before it are handed out first
                    break
                obj = decode(change.body, change.revision)
                events.append(_make_event(change.type, obj, change.revision))
        self._on_revision(events[-1].revision)
        return tuple(events)

    def _note_failure(
        self, stream: StreamReader[WatchBatch], attempt: Attempt, problem: RequestError
    ) -> type[WatchBroken]:
        """Tell the balancer that the watch has failed; return the class of the error."""
        balancer = self._session.balancer
        is_silent = self._cut or current_time() - stream.heard_at >= balancer.silence - MOMENT
        if is_silent and stream.was_accepted:
            attempt.connection.was_alive(attempt.sent_at, stream.heard_at)
        attempt.failed(silently=is_silent)
        if is_silent:
            return WatchBroken if attempt.connection.lost_at > current_time() else ConnectionLost
        is_refused = isinstance(problem, NotRunningError | NoSuchActorError)
        return WatchRefused if is_refused else WatchBroken

    async def _receive(
        self, stream: StreamReader[WatchBatch], liveness: ReplicaLiveness
    ) -> WatchBatch:
        """Return the next batch. Raises: `StreamBrokenError`, also if the replica is lost."""
        while not self._cut:
            seconds = liveness.deadline(self)
            if seconds != math.inf:
                seconds = max(0.0, seconds - current_time())
            batch = await stream.receive_within(seconds)
            if batch is not None:
                return batch
            liveness.look()
        raise StreamBrokenError(address=str(stream.target), problem="the replica says nothing")

    # -- called by `ReplicaLiveness` -----------------------------------------------------------

    @property
    def heard_at(self) -> float:
        """The time of the latest message of the watch, by the host's monotonic clock."""
        stream = self._stream
        # A client that is stuck opens its watches again and again, which is no sign of life.
        if stream is None or (self._session.config.client_go and not stream.was_accepted):
            return -math.inf
        return stream.heard_at

    def ask_for_word(self) -> None:
        """Ping the replica, as it has been silent."""
        if self._stream is not None:
            self._stream.ask_for_word(self._record_liveness)

    def _record_liveness(self) -> None:
        if self._stream is not None and self._attempt is not None:
            now, liveness = self._stream.heard_at, self._attempt.liveness
            liveness.answered(now)
            self._stream.move_deadline(liveness.deadline(self) - now)

    def wake(self) -> None:
        """Read the deadline of the connection again."""
        if self._stream is not None:
            self._stream.interrupt()

    def cut(self) -> None:
        """Break the watch, because the replica is lost."""
        self._cut = True
        self.wake()
