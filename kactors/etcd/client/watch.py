"""A watch that resumes at its revision when the member that serves it fails."""

from collections.abc import Callable
from contextlib import AsyncExitStack
from typing import Self

from kactors.actors.errors import NoSuchActorError, NotRunningError, RequestError
from kactors.actors.stream_reader import StreamReader
from kactors.etcd.client.session import Session
from kactors.etcd.errors import Compacted, NoLeader, Stopped, TooManyRequests, WatchCanceled
from kactors.etcd.messages.watch import Event, Watch, WatchResponse
from kactors.runtime import EndOfChannel, current_time, sleep
from kactors.transport.envelope import Address
from kactors.wire import evolve

_PAUSE_SECONDS = 0.1


class ClientWatch:
    """A watch that delivers each response once, in the order of revisions.

    Use it with ``async with`` and ``async for``. Fragments are combined, so that each response is
    complete up to its revision. If the stream breaks, the watch resumes after the last complete
    response.

    Attributes:
        next_revision: all events before it were delivered; 0 until the watch has started.
        resumed: the number of times that the watch has changed to another stream.
        asked_at: when the present stream was requested, in seconds of the host's monotonic clock;
            before that, when the watch was created.
        on_attempt: called with a member, and whether its process was down, when a stream opens
            or breaks.
    """

    def __init__(self, session: Session, request: Watch) -> None:
        self._session = session
        self._request = request
        self.next_revision = request.start_revision
        self.resumed = 0
        self.on_attempt: Callable[[Address, bool], None] = lambda _member, _has_refused: None
        self.asked_at = current_time()
        self._stack = AsyncExitStack()
        self._stream: StreamReader[WatchResponse] | None = None
        self._fragments: list[Event] = []

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self._stream = None
        await self._stack.aclose()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> WatchResponse:
        """Return the next response that contains events or reports progress.

        Raises:
            Compacted: the next events were compacted: read the keys again, and watch from there.
            WatchCanceled: the member has ended the watch for another reason.
            EtcdError: the cluster refuses the watch.
        """
        while True:
            response = await self._receive()
            if response is None:
                continue
            if response.canceled:
                if response.compact_revision:
                    raise Compacted(response.compact_revision)
                raise WatchCanceled
            if response.created:
                self._begin(response)
                continue
            if response.fragment:
                self._fragments += response.events
                continue
            self.next_revision = max(self.next_revision, response.header.revision + 1)
            if not self._fragments:
                return response
            events, self._fragments = (*self._fragments, *response.events), []
            return evolve(response, events=events)

    @property
    def heard_at(self) -> float:
        """Time of the present member's last message; `asked_at` before the first one."""
        return self.asked_at if self._stream is None else self._stream.heard_at

    def ask_for_word(self) -> None:
        """Request a progress message from the present member, which updates `heard_at`."""
        if self._stream is not None:
            self._stream.ask_for_word()

    @property
    def is_member_off(self) -> bool:
        """True if the host of the present member is known to be off."""
        return self._stream is not None and self._session.is_off(self._stream.target)

    def turn_away(self) -> None:
        """Avoid the present member for a while; call this before leaving the watch."""
        if self._stream is not None:
            self._session.turn_away(self._stream.target, silent=True)

    def _begin(self, response: WatchResponse) -> None:
        """Take the start revision from the first response, unless it is known."""
        if not self.next_revision:
            self.next_revision = response.header.revision + 1

    async def _receive(self) -> WatchResponse | None:
        """Return the next response; None if the stream has broken and must be reopened."""
        stream = self._stream
        if stream is None:
            stream = self._stream = await self._open()
        try:
            response = await stream.receive()
        except (RequestError, EndOfChannel, NoLeader, Stopped, TooManyRequests) as problem:
            self.on_attempt(stream.target, isinstance(problem, NoSuchActorError | NotRunningError))
            self._session.turn_away(stream.target, silent=True)
            self._stream = None
            self._fragments = []
            self.resumed += 1
            await self._stack.aclose()
            await sleep(_PAUSE_SECONDS)
            return None
        if response.created or response.canceled:
            self.on_attempt(stream.target, False)
        return response

    async def _open(self) -> StreamReader[WatchResponse]:
        """Open the watch stream at the next revision."""
        request = evolve(self._request, start_revision=self.next_revision, fragment=True)
        self.asked_at = current_time()
        self._stack = AsyncExitStack()
        return await self._stack.enter_async_context(
            self._session.open_stream(self._session.endpoint(), request)
        )
