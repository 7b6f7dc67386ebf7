"""The base class for transports over a message broker, ZeroMQ or any other carrier of bytes."""

from abc import ABC, abstractmethod
from collections import Counter, deque
from typing import Final

from kactors.runtime import (
    CancelScope,
    Event,
    Nursery,
    TaskStatus,
    checkpoint,
    move_on_after,
    open_nursery,
    sleep,
)
from kactors.transport.envelope import Deliver, Envelope, LifeOver
from kactors.transport.errors import ConnectionEnded
from kactors.transport.framing import FrameDecoder, FrameEncoder
from kactors.transport.losses import LOGGER

_CLOSE_SECONDS: Final = 5.0
_FIRST_PAUSE_SECONDS: Final = 0.05
_PAUSE_SECONDS_MAX: Final = 2.0


class BaseTransport(ABC):
    """A `kactors.transport.envelope.Transport` for which a subclass only has to move bytes.

    The subclass defines `send_bytes` and `receive_bytes`, and usually `open` and `close`. This
    class encodes and validates envelopes, keeps a bounded queue for each target so that a slow host
    holds up no other, sends what is queued before it closes, and counts and logs what is lost.

    Args:
        host: the name of the host whose envelopes these are.
        queue_max: the number of envelopes that may wait for one target; further ones are dropped.
        queue_bytes_max: the same limit in bytes.
    """

    def __init__(
        self, host: str, *, queue_max: int = 65_536, queue_bytes_max: int = 64 * 2**20
    ) -> None:
        self.host = host
        self.__queue_max = queue_max
        self.__queue_bytes_max = queue_bytes_max
        # The names are private, so that they cannot collide with those of a subclass.
        self.__queues: dict[str, deque[bytes]] = {}
        self.__queued_bytes: Counter[str] = Counter()
        self.__counts: Counter[str] = Counter(sent=0, received=0)
        self.__encode = FrameEncoder().encode
        self.__decoder = FrameDecoder()
        self.__tasks: Nursery | None = None
        self.__scope: CancelScope | None = None
        self.__closed = False
        self.__drained = Event()
        self.__ended = Event()

    # -- for subclasses -----------------------------------------------------------------

    async def open(self) -> None:  # noqa: B027 - a subclass need not define it
        """Connect or bind, so that messages for this host arrive; an exception ends the world."""

    @abstractmethod
    async def send_bytes(self, host: str, data: bytes) -> None:
        """Send one message to a host, at most once; it may wait.

        Calls for one host are made one after the other, and those for different hosts concurrently.
        If it raises an exception, the message is counted as dropped and is not sent again.
        """

    @abstractmethod
    async def receive_bytes(self) -> bytes:
        """Wait for the next message for this host, and return the data that were sent.

        If it raises an exception, that is logged, and it is called again after a growing pause.
        """

    async def close(self) -> None:  # noqa: B027 - as above
        """Release what `open` has acquired, within five seconds; no other method is running."""

    # -- the interface of transports ----------------------------------------------------

    async def start(self, deliver: Deliver, nursery: Nursery) -> None:
        """Open the transport, and pass arriving envelopes to ``deliver``."""
        await self.open()
        await nursery.start(self.__run, deliver, name=f"transport of {self.host}")

    def send(self, envelope: Envelope) -> None:
        """Queue an envelope; it is dropped if its queue is full or the transport is closed."""
        if self.__closed:
            self.__counts["dropped: closed"] += 1
            return
        target, data = envelope.target.host, self.__encode(envelope)
        queue = self.__queues.get(target)
        if queue is None:
            queue = self.__queues[target] = deque()
            if self.__tasks is not None:
                self.__tasks.start_soon(self.__send_queued, target)
        elif (
            len(queue) >= self.__queue_max
            or self.__queued_bytes[target] + len(data) > self.__queue_bytes_max
        ):
            self.__drop("queue full", f"the queue for {target!r} is full")
            return
        queue.append(data)
        self.__queued_bytes[target] += len(data)

    def watch_lives(self, tell: LifeOver) -> None:  # noqa: B027 - as above
        """Do nothing: requests to a host that has ended wait until their deadlines."""

    def statistics(self) -> dict[str, int]:
        """Return counters: ``sent``, ``received``, ``dropped: <reason>``, ``failed: receive``."""
        return dict(self.__counts)

    async def aclose(self, *, drain_seconds: float = 0.0) -> None:
        """Send queued envelopes for up to ``drain_seconds``, then close; idempotent."""
        self.__closed = True
        if self.__scope is None:
            self.__discard_queued()
            return
        try:
            if self.__queues:
                with move_on_after(drain_seconds):
                    await self.__drained.wait()
        finally:
            self.__scope.cancel()
        await self.__ended.wait()

    # -- the tasks ----------------------------------------------------------------------

    async def __run(self, deliver: Deliver, *, task_status: TaskStatus) -> None:
        try:
            async with open_nursery() as tasks:
                self.__tasks, self.__scope = tasks, tasks.cancel_scope
                for target in self.__queues:
                    tasks.start_soon(self.__send_queued, target)
                task_status.started()
                await self.__receive(deliver)
        finally:
            self.__tasks, self.__closed = None, True
            self.__discard_queued()
            try:
                with move_on_after(_CLOSE_SECONDS, shield=True):
                    await self.close()
            except Exception:  # noqa: BLE001 - the carrier's, whatever it is
                LOGGER.exception("the transport of %s has failed to close", self.host)
            finally:
                self.__ended.set()

    def __discard_queued(self) -> None:
        if unsent := sum(map(len, self.__queues.values())):
            self.__counts["dropped: closed"] += unsent
        self.__queues.clear()

    async def __send_queued(self, target: str) -> None:
        """Send the messages for one target until none is left."""
        queue = self.__queues[target]
        while queue:
            try:
                await self.send_bytes(target, queue[0])
                self.__counts["sent"] += 1
            except Exception as error:  # noqa: BLE001 - the carrier's, whatever they are
                self.__drop(type(error).__name__, f"sending to {target!r} has failed", error)
            self.__queued_bytes[target] -= len(queue.popleft())
        del self.__queues[target], self.__queued_bytes[target]
        if self.__closed and not self.__queues:
            self.__drained.set()

    async def __receive(self, deliver: Deliver) -> None:
        pause = _FIRST_PAUSE_SECONDS
        while True:
            try:
                data = await self.receive_bytes()
            except Exception as error:  # noqa: BLE001 - as above
                self.__count_and_log("failed: receive", "receiving has failed", error)
                await sleep(pause)
                pause = min(2 * pause, _PAUSE_SECONDS_MAX)
                continue
            pause = _FIRST_PAUSE_SECONDS
            if (envelope := self.__decode(data)) is not None:
                self.__counts["received"] += 1
                deliver(envelope)
            await checkpoint()  # a carrier with a backlog may never wait by itself

    def __decode(self, data: bytes) -> Envelope | None:
        """Return the envelope in a message; None if it is to be dropped."""
        try:
            self.__decoder.feed(bytes(memoryview(data)))
            envelope = self.__decoder.next_frame()
        except ConnectionEnded, TypeError:
            envelope = None
        if not isinstance(envelope, Envelope) or self.__decoder.held_bytes:
            self.__decoder = FrameDecoder()
            self.__drop("malformed", f"a message is not one whole envelope: {data!r:.60}")
            return None
        if envelope.target.host != self.host:
            self.__drop("for another host", f"a message for {envelope.target} has arrived here")
            return None
        return envelope

    def __drop(self, reason: str, problem: str, error: Exception | None = None) -> None:
        self.__count_and_log(f"dropped: {reason}", problem, error)

    def __count_and_log(self, counter: str, problem: str, error: Exception | None) -> None:
        """Count a problem, and log its first, second, fourth, eighth and so on occurrence."""
        count = self.__counts[counter] = self.__counts[counter] + 1
        if count.bit_count() == 1:
            LOGGER.warning(
                "transport of %s: %s (%s, %d so far)",
                *(self.host, problem, counter, count),
                exc_info=error if count == 1 else None,
            )
