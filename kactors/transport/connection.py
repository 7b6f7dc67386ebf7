"""One established connection: checks and delivers incoming frames, and sends queued ones."""

from collections import Counter, deque
from collections.abc import Callable
from typing import NamedTuple

import attrs
from attrs.validators import gt

from kactors.runtime.interface import current
from kactors.runtime.live.backend import ParkingLot, current_backend
from kactors.transport.channel import Channel, Handshake
from kactors.transport.envelope import Deliver, Envelope
from kactors.transport.errors import (
    ConnectionEnded,
    EndOfStream,
    Goodbye,
    Misconfigured,
    PeerSilent,
    PeerStalled,
    SourceMismatch,
    TargetMismatch,
    TransportClosed,
)
from kactors.transport.framing import FRAME_BYTES_MAX, GOODBYE, PING, PONG, Control
from kactors.transport.losses import LOGGER, log_first_loss

BATCH_BYTES = 256 * 1024
"""The maximum size of one write, unless a single frame is longer."""


class SendQueue:
    """Frames for one peer, first in, first out.

    A frame waits here until the present connection *takes* it. It is *done* when the kernel has
    accepted it, and *lost* if the connection ends before. A quarter of the space is not available
    to frames longer than `BATCH_BYTES`, so that large messages do not exclude heartbeats and
    answers.

    Attributes:
        nudge: called after each frame put; the connection that serves the queue sets it.
    """

    __slots__ = ("_bytes", "_bytes_max", "_frames", "_frames_max", "_taken", "nudge")

    def __init__(self, *, frames_max: int, bytes_max: int) -> None:
        self._frames: deque[bytes] = deque()
        self._frames_max = frames_max
        self._bytes_max = bytes_max
        self._bytes = 0  # of the frames waiting
        self._taken = 0  # frames taken and neither done nor lost yet
        self.nudge: Callable[[], None] = lambda: None

    def __len__(self) -> int:
        """Return the number of queued frames."""
        return len(self._frames)

    @property
    def waiting(self) -> tuple[bytes, ...]:
        """The queued frames, the oldest first."""
        return tuple(self._frames)

    @property
    def pending(self) -> int:
        """The number of frames that are queued or being written."""
        return len(self._frames) + self._taken

    def put(self, frame: bytes) -> bool:
        """Append ``frame`` and start sending; return False, and drop it, if the queue is full."""
        size = self._bytes + len(frame)
        room = self._bytes_max
        if self._frames and len(frame) > BATCH_BYTES:
            # A quarter stays free for small frames, so that large ones cannot crowd out heartbeats.
            room = room // 4 * 3
        if size > room or len(self._frames) >= self._frames_max:
            return False
        self._bytes = size
        self._frames.append(frame)
        self.nudge()
        return True

    def take(self) -> bytes:
        """Remove the oldest frames, together about `BATCH_BYTES`, and return them as one."""
        frames = self._frames
        if self._bytes <= BATCH_BYTES:
            batch = b"".join(frames)
            self._taken += len(frames)
            frames.clear()
        else:
            taken: list[bytes] = []
            size = 0
            while frames and (not taken or size + len(frames[0]) <= BATCH_BYTES):
                size += len(frames[0])
                taken.append(frames.popleft())
            batch = b"".join(taken)
            self._taken += len(taken)
        self._bytes -= len(batch)
        return batch

    def settle(self) -> int:
        """Record that the frames taken last were sent or lost; return their number."""
        settled, self._taken = self._taken, 0
        return settled

    def discard(self) -> int:
        """Drop the frames that wait; return how many there were."""
        count = len(self._frames)
        self._frames.clear()
        self._bytes = 0
        return count


_ENDINGS_KEPT = 64


class Ending(NamedTuple):
    """The end of one connection, or of an attempt at one, with its reason.

    Attributes:
        peer: the host at the other end, or where it was dialled, or ``"?"``.
        reason: the reason as it is counted.
        text: a description with the remedy.
    """

    peer: str
    reason: str
    text: str


class Statistics:
    """Counts by reason, and the latest endings.

    Attributes:
        counts: see `Transport.statistics`.
        endings: the latest, the newest last.
    """

    __slots__ = ("_host", "counts", "endings")

    def __init__(self, host: str = "") -> None:
        self._host = host
        self.counts: Counter[str] = Counter()
        self.endings: deque[Ending] = deque(maxlen=_ENDINGS_KEPT)

    def dropped(self, reason: str, target: str, count: int = 1) -> None:
        """Count envelopes for a host that were dropped, and log the first for each reason."""
        counter = f"dropped: {reason}"
        if count and not self.counts[counter]:
            log_first_loss(self._host, target, reason)
        self.counts[counter] += count

    def closed(self, peer: str, why: ConnectionEnded) -> None:
        """Count the end of a connection whose handshake was done."""
        self._record_ending("closed", peer, why)

    def failed(self, peer: str, why: ConnectionEnded) -> None:
        """Count a connection that ended before its handshake was done."""
        self._record_ending("failed", peer, why)

    def _record_ending(self, ending: str, peer: str, why: ConnectionEnded) -> None:
        counter = f"{ending}: {why.reason}"
        if isinstance(why, Misconfigured) and not self.counts[counter]:
            LOGGER.warning("a connection between %s and %s %s (%s)", self._host, peer, counter, why)
        self.counts[counter] += 1
        self.endings.append(Ending(peer, why.reason, str(why)))


@attrs.frozen(kw_only=True)
class StreamOptions:
    """Timeouts and limits of a socket transport.

    Attributes:
        frame_bytes_max: the maximum size of one envelope on the wire; should be the same on all
            hosts.
        queue_frames_max: frames that may wait for one peer; further ones are dropped.
        queue_bytes_max: bytes that may wait for one peer; further frames are dropped.
        connections_max: connections accepted at one time; further ones are closed at once.
        handshake_seconds: the seconds for connecting, and then again for TLS and hello together.
        ping_seconds: the peer is pinged after a silence of this length.
        silence_seconds: after a silence of this length the connection counts as half-open, and
            after so long without taking a byte the peer counts as stalled.
        backoff_seconds: the first pause between two dials of one peer; each further one
            doubles it, and is then shortened by up to half, at random. A connection that
            lasts longer than this makes the next pause a first one.
        backoff_seconds_max: the longest pause; a connection that lasts longer is a
            success, after which the first dial comes without a pause.
        patience_seconds: how long envelopes wait for a peer that cannot be reached.
            The next dial that fails drops all that waits: an answer from so long ago
            is of no use, and would keep new envelopes out of the queue.

    Raises:
        ValueError: an option is not positive.
    """

    frame_bytes_max: int = attrs.field(default=FRAME_BYTES_MAX, validator=gt(0))
    queue_frames_max: int = attrs.field(default=2**16, validator=gt(0))
    queue_bytes_max: int = attrs.field(default=4 * FRAME_BYTES_MAX, validator=gt(0))
    connections_max: int = attrs.field(default=4096, validator=gt(0))
    handshake_seconds: float = attrs.field(default=5.0, validator=gt(0))
    ping_seconds: float = attrs.field(default=1.0, validator=gt(0))
    silence_seconds: float = attrs.field(default=5.0, validator=gt(0))
    backoff_seconds: float = attrs.field(default=0.05, validator=gt(0))
    backoff_seconds_max: float = attrs.field(default=2.0, validator=gt(0))
    patience_seconds: float = attrs.field(default=5.0, validator=gt(0))


BURST_SECONDS = 100e-6
"""A frame that comes so soon after a write waits for the writer and goes with those that follow it,
and so does the frame after such a burst. One that comes alone goes at once, which spares a task
switch. Frames of one batch (`kactors.runtime.batch`) go together at its end."""


class Connection:
    """Serves one channel whose handshake is done.

    The first reason for its end counts. The task that detects one calls `end`.

    Attributes:
        peer: the host at the other end.
        incarnation: the number of the peer's life.
        send_queue: the frames to send.
        why: the reason for its end, or None while it is open.
    """

    def __init__(
        self,
        channel: Channel,
        handshake: Handshake,
        send_queue: SendQueue,
        *,
        host: str,
        deliver: Deliver,
        statistics: Statistics,
        options: StreamOptions,
    ) -> None:
        self.peer = handshake.hello.host
        self.incarnation = handshake.hello.incarnation
        self.send_queue = send_queue
        self.why: ConnectionEnded | None = None
        self._channel = channel
        self._decoder = handshake.decoder
        self._host = host
        self._deliver = deliver
        self._counts, self._dropped = statistics.counts, statistics.dropped
        self._options = options
        self._backend = current_backend()
        self._now = self._backend.clock()
        self._scope = self._backend.cancel_scope()
        # Control frames that go before the outbox's; flags, so that no peer can pile them up.
        self._ping_due = self._pong_due = self._goodbye_due = False
        self._goodbye_said = False
        self._writer_lot = ParkingLot()
        self._writer_awake = True  # so that it needs no nudge; False only while it is parked
        self._wrote_at = 0.0  # when a nudge last wrote by itself
        self._had_burst = False  # whether the writer found several frames when it last woke up
        self._at_end = False  # of the open batch, something is to be written
        # For `beat`: what has changed since the last one?
        self._heard = True
        self._silent_seconds = 0.0
        self._written_bytes = 0
        self._stalled_seconds = 0.0

    async def run(self) -> ConnectionEnded:
        """Serve until the connection ends; return why it did."""
        self.send_queue.nudge = self._ensure_sending
        try:
            with self._scope:
                async with self._backend.open_nursery() as nursery:
                    nursery.start_soon(self._write_loop)
                    await self._read_loop()
        finally:
            self.end(TransportClosed("this side closed the connection"))
            self._dropped("connection lost", self.peer, self.send_queue.settle())
        assert self.why is not None, "end was called above at the latest"
        return self.why

    def end(self, why: ConnectionEnded) -> None:
        """End the connection, unless it has ended already."""
        if self.why is None:
            self.why = why
            self._scope.cancel()

    def beat(self, seconds: float) -> None:
        """Advance the heartbeat by ``seconds``: ping a silent peer, disconnect a dead one."""
        if self._heard:
            self._heard = False
            self._silent_seconds = 0.0
            if self._decoder.held_bytes:  # the peer's pings cannot pass a frame that has begun
                self._pong_due = True
        else:
            was_pinged = self._silent_seconds > 0
            self._silent_seconds += seconds
            if was_pinged and self._silent_seconds >= self._options.silence_seconds:
                self.end(PeerSilent(f"heard nothing for {self._silent_seconds} s, despite pings"))
                return
            self._ping_due = True
        if self._channel.blocked and self._channel.written_bytes == self._written_bytes:
            self._stalled_seconds += seconds
            if self._stalled_seconds >= self._options.silence_seconds:
                self.end(PeerStalled(f"the peer took no byte for {self._stalled_seconds} s"))
                return
        else:
            self._stalled_seconds = 0.0
        self._written_bytes = self._channel.written_bytes
        if self._ping_due or self._pong_due:
            self._ensure_sending()

    def say_goodbye(self) -> None:
        """Send a goodbye after all queued frames; the peer then closes the connection.

        Nothing is sent if this was called before.
        """
        self._goodbye_due = not self._goodbye_said
        self._ensure_sending()

    def _ensure_sending(self) -> None:
        """Make sure that queued frames are sent."""
        if self._writer_awake or self._at_end:
            return
        batch = current.runtime.batch
        if batch.depth:
            self._at_end = True
            batch.at_end(self._write_batch)
            return
        is_alone = not self._had_burst and self._now() - self._wrote_at >= BURST_SECONDS
        if is_alone and self._write_some():
            self._wrote_at = self._now()  # only now: the write itself may take longer than a burst
        else:
            self._wake_writer()

    def _write_batch(self) -> None:
        """Write all frames of a batch that has ended."""
        self._at_end = False
        if not (self._writer_awake or self._write_some()):
            self._wake_writer()

    def _wake_writer(self) -> None:
        self._writer_awake = True
        self._writer_lot.unpark_all()

    async def _write_loop(self) -> None:
        while True:
            while not self._write_some():
                await self._channel.wait_writable()
            self._writer_awake = False
            await self._writer_lot.park()
            self._had_burst = len(self.send_queue) > 1

    def _write_some(self) -> bool:
        """Write queued frames; return False when the socket's buffer is full."""
        if self.why is not None:
            return True  # they are left to the next connection
        channel, send_queue = self._channel, self.send_queue
        try:
            while channel.flush():
                self._counts["sent"] += send_queue.settle()
                data = self._take_control_frames() + send_queue.take()
                if self._goodbye_due and len(send_queue) == 0:
                    self._goodbye_due, self._goodbye_said = False, True
                    data += GOODBYE
                if not data:
                    return True
                channel.push(data)
        except ConnectionEnded:
            return True  # the reader meets the end, too, after it has delivered what has arrived
        return False

    def _take_control_frames(self) -> bytes:
        frames = b""
        if self._ping_due:
            self._ping_due = False
            frames += PING
        if self._pong_due:
            self._pong_due = False
            frames += PONG
        return frames

    async def _read_loop(self) -> None:
        try:
            while True:
                self._read_frames()
                self._decoder.feed(await self._channel.receive())
                self._heard = True
        except EndOfStream as why:
            # A goodbye is answered by a close.
            self.end(Goodbye(f"{self.peer!r} has closed as asked") if self._goodbye_said else why)
        except ConnectionEnded as why:
            self.end(why)

    def _read_frames(self) -> None:
        """Deliver the decoded frames; raise `ConnectionEnded` if one ends the connection."""
        next_frame, peer, host = self._decoder.next_frame, self.peer, self._host
        while (frame := next_frame()) is not None:
            if not isinstance(frame, Envelope):  # a test for an enumeration is slow
                if frame is Control.PING:
                    self._pong_due = True
                    self._ensure_sending()
                elif frame is Control.GOODBYE:
                    raise Goodbye(f"{peer!r} is closing")
                continue
            if frame.source.host != peer:
                raise SourceMismatch(
                    f"a frame from {peer!r} claims to come from {frame.source.host!r}"
                )
            if frame.target.host != host:
                raise TargetMismatch(
                    f"a frame from {peer!r} is meant for {frame.target.host!r}, this is {host!r}"
                )
            self._counts["received"] += 1
            self._deliver(frame)
