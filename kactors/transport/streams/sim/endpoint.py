"""One side of a simulated connection, as the operating system keeps it."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from kactors.transport.streams.base import (
    AddressInUse,
    ConnectionRefused,
    ConnectionReset,
    ConnectionTimedOut,
    StreamError,
)
from kactors.transport.streams.sim.flow import Segment, SegmentFlow, SegmentKind
from kactors.transport.streams.sim.ports import EVERY, LOCAL, Binding
lazy from kactors.transport.streams.sim.keepalive import Keepalive
lazy from kactors.transport.streams.sim.routes import Route
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack

SEGMENT_BYTES: Final = 65_536
"""The largest segment: many packets, as network cards take them at one time."""


WINDOW_BYTES: Final = 262_144
"""The most that may be on its way or unread in one direction of a connection."""


def ignore_change() -> None:
    """Do nothing: the default callback for changes of the connection's state."""


class Endpoint:
    """A socket: what has arrived, how much may be sent, and how it ended.

    It never waits, but calls `changed` after each event. `kactors.transport.streams.sim` implements
    the interface of streams with it, and simulated programs implement sockets.

    Args:
        stack: the host's part of the network.
        connection: the number of the connection, which is unique in the world.

    Attributes:
        peer: the other side.
        opened: whether the connection is established.
        ended: whether the other side has ended its half.
        closed: whether the program on this side has closed.
        shut_read: whether it has said that it reads no more.
        error: why the connection broke, if it did.
        room: the number of bytes that may be sent now.
        unread: the number of bytes that have arrived and were not taken.
        changed: called after each change of these.
        unsent: the data of a program that wait for room.
        sending: whether this side's segments are sent again if they get lost.
        prompt: whether the connection that this side has dialed uses `TcpStack.loopback`.
        opaque: whether the bytes are encrypted, and so differ from run to run.
        dialed: the address and port to which this side has connected, such as a Service's.
        route: the latest route of this side's first segment.
        address: the address of this side, if its program has chosen one.
        flow: the segments of this side.
        patience: the seconds for which segments may fail to arrive; None for the defaults.
        keepalive: probes the other side while the connection is idle.
        heard_ns: the true time of the latest sign of life from the other side.
        urgent: the number of received bytes up to and with the latest urgent one (``MSG_OOB``).
    """

    def __init__(self, stack: TcpStack, port: int, connection: int) -> None:
        self.stack = stack
        self.port = port
        self.connection = connection
        self.peer: Endpoint
        self.opened = self.ended = self.closed = False
        self.sent_end = self.shut_read = False
        self.sending = True
        self.prompt = False
        self.opaque = False
        self.dialed: tuple[str, int] | None = None
        self.route: Route | None = None
        self.address = ""
        self.patience: float | None = None
        self.keepalive: Keepalive | None = None
        self.heard_ns = self.urgent = 0
        self.error: StreamError | None = None
        self.room = self._window = WINDOW_BYTES
        self.unread = 0
        self.unsent = bytearray()
        self.changed: Callable[[], None] = ignore_change
        self._received: deque[bytes] = deque()
        self._read = 0  # bytes taken since the last window update to the other side
        self.flow: SegmentFlow

    def join(self, peer: Endpoint) -> None:
        """Pair this endpoint with ``peer`` as the two sides of a connection."""
        self.peer, peer.peer = peer, self
        self.flow, peer.flow = SegmentFlow(self, peer), SegmentFlow(peer, self)

    def __str__(self) -> str:
        return f"{self.stack.name}:{self.port}"

    @property
    def target(self) -> str:
        """The other side, as errors name it: by the dialed address if that leads to no host."""
        if self.dialed is None or self.route is None or not self.route.problem:
            return str(self.peer)
        return f"{self.dialed[0]}:{self.dialed[1]} ({self.route.problem})"

    @property
    def connecting(self) -> bool:
        """True if this side has requested the connection, and waits for the answer."""
        return self.dialed is not None and self.sending and not self.opened

    @property
    def finished(self) -> bool:
        """True if both sides have ended their halves, so that closing resets nothing."""
        return self.ended and self.sent_end

    @property
    def retrying(self) -> bool:
        """True if data of either side were lost and will be sent again."""
        return self.flow.failing or self.peer.flow.failing

    @property
    def resending(self) -> bool:
        """True if data of this side were lost and will be sent again."""
        return self.flow.failing

    @property
    def failing_since_ns(self) -> int | None:
        """True time since which data of one side fail to arrive; None if they arrive."""
        since = (self.flow.failing_since_ns, self.peer.flow.failing_since_ns)
        return min((time_ns for time_ns in since if time_ns is not None), default=None)

    # -- the program's side --------------------------------------------------------------

    def connect(self) -> None:
        """Request the connection from the other side."""
        self.stack.endpoints[self] = None
        if not self.stack.network.on_operation or self.survives("connect"):
            self.flow.send(SegmentKind.CONNECT)

    def connect_anew(self, target: TcpStack, port: int) -> None:
        """Repeat an unanswered request to a side that knows nothing of the earlier ones."""
        self.flow.stop()
        self.join(Endpoint(target, port, self.connection))
        self.connect()

    def survives(self, operation: str, data: bytes = b"") -> bool:
        """Call the hooks before an operation; return False if they have ended this side."""
        before = self.sending, self.closed
        for hook in self.stack.network.on_operation:
            hook(operation, self.stack, self.peer.stack, data, self)
        return before == (self.sending, self.closed)

    def push(self, data: bytes | bytearray | memoryview) -> int:
        """Send as much of ``data`` as the window permits; return how much that was."""
        is_hooked = self.stack.network.on_operation and data and self.room > 0
        if is_hooked and not self.survives("send", bytes(data[: self.room])):
            return len(data)
        size = max(0, min(len(data), self.room))
        if size and (on_send := self.stack.network.on_send) is not None:
            on_send(self.stack, self.peer.stack)
        if 0 < size == len(data) <= SEGMENT_BYTES:  # the usual case
            self.flow.send_data(bytes(data))
        else:
            view = memoryview(data)
            for begin in range(0, size, SEGMENT_BYTES):
                self.flow.send_data(bytes(view[begin : min(begin + SEGMENT_BYTES, size)]))
        self.room -= size
        return size

    def peek(self, max_bytes: int) -> bytes:
        """Return up to ``max_bytes`` that have arrived, without taking them."""
        parts = []
        for part in self._received:
            parts.append(part[:max_bytes])
            if (max_bytes := max_bytes - len(part)) <= 0:
                break
        return b"".join(parts)

    def pull(self, max_bytes: int) -> bytes:
        """Return up to ``max_bytes`` that have arrived; empty if there are none."""
        received = self._received
        if not received:
            return b""
        data = received.popleft()
        if len(data) < max_bytes and received:
            parts, size = [data], len(data)
            while received and size < max_bytes:
                parts.append(received.popleft())
                size += len(parts[-1])
            data = b"".join(parts)
        if len(data) > max_bytes:
            received.appendleft(data[max_bytes:])
            data = data[:max_bytes]
        self.unread -= len(data)
        self._give_credit(len(data))
        return data

    def resize_window(self, size: int) -> None:
        """Set the most that may be on its way to this side or unread (``SO_RCVBUF``)."""
        growth, self._window = size - self._window, size
        self.peer.room += min(growth, 0)
        self._give_credit(max(growth, 0))

    def _give_credit(self, size: int) -> None:
        self._read += size
        if self._read >= self._window // 2 and not self.ended and self.sending:
            self.flow.send(SegmentKind.WINDOW, credit=self._read)
            self._read = 0

    def end(self) -> None:
        """End the sending direction; the peer reads the end of the stream."""
        if not self.sent_end and self.sending:
            self.sent_end = True
            self.flow.send(SegmentKind.END)

    def close(self) -> None:
        """Close as Linux does: in order, or with a reset if there are unread bytes."""
        if self.closed:
            return
        if self.error is None and (not self.opened or self.retrying):
            self.stack.network.failed(self)
        elif self.error is None:
            for hook in self.stack.network.on_close:
                hook(self)
        self.closed = True
        if not self.opened:
            self.abandon()
        elif self.unread and self.sending and not self.finished:
            self.abort()
        else:
            # Linux sends the buffer of a killed process. With room, a hook is preventing this send.
            if self.unsent and self.sending and self.room <= 0:
                self.flow.send_data(bytes(self.unsent))
                self.unsent.clear()
            self.end()
        self._received.clear()
        self.unread = 0
        self._remove_if_finished()

    def abort(self, cause: Segment | None = None) -> None:
        """End the connection at once, and notify the other side; see `SegmentFlow.reset`."""
        if self.sending:
            self.abandon()
            self.flow.reset(cause)

    def abandon(self) -> None:
        """Forget the connection, as a host that loses power does: the other side is not told."""
        self.sending = False
        self.flow.stop()
        self.stack.endpoints.pop(self, None)
        if self.peer.keepalive is not None:
            self.peer.keepalive.resume()
        # A sender with a full window has nothing on its way that could draw a reset. Linux probes
        # such a window periodically; only a probe from now on can have an effect.
        if self.peer.sending and self.peer.room <= 0:
            self.peer.flow.send(SegmentKind.PROBE)

    def _remove_if_finished(self) -> None:
        if self.closed and self.ended and self.peer.ended:
            self.stack.endpoints.pop(self, None)

    # -- the network's side --------------------------------------------------------------

    def take(self, segment: Segment) -> bool:
        """Receive the next segment of the other side; return whether there is room for it."""
        kind = segment.kind
        if kind is SegmentKind.CONNECT:
            return self._on_connect(segment)
        match kind:
            case SegmentKind.DATA if self.closed:
                self.abort(segment)
            case SegmentKind.DATA if self.shut_read and self.sent_end:
                self.on_reset()
                self.flow.reset(segment)
            case SegmentKind.DATA:
                self._received.append(segment.data)
                self.unread += len(segment.data)
            case SegmentKind.WINDOW:
                self.room += segment.credit
            case SegmentKind.END:
                self.ended = True
                self._remove_if_finished()
                self.peer._remove_if_finished()
            case SegmentKind.ACCEPT:
                self.opened = True
                self.flow.send(SegmentKind.CONFIRM)
            case SegmentKind.CONFIRM:
                self.opened = True
                self.stack.welcome(self)
        self.changed()
        return True

    def _on_connect(self, segment: Segment) -> bool:
        listener = self.stack.listener_for(self)
        if listener is None:
            self.sending = False
            self.flow.reset(segment)
            return True
        if listener.full:
            return False
        self.stack.endpoints[self] = None
        self.flow.send(SegmentKind.ACCEPT)
        return True

    def on_reset(self) -> None:
        """Handle a reset: the other side has no such connection."""
        if self.sending:
            there = f"{self.stack.name} -> {self.target}"
            if self.opened:
                self._fail_with(
                    ConnectionReset(f"{there}: the other side has reset the connection")
                )
            else:
                self._fail_with(
                    ConnectionRefused(f"{there}: nothing listens there; start it first")
                )

    def on_give_up(self, seconds: float) -> None:
        """Handle a timeout: sent segments do not arrive."""
        there = f"{self.stack.name} -> {self.target}"
        self._fail_with(ConnectionTimedOut(f"{there}: no answer for {seconds:.0f} s"))

    def _fail_with(self, error: StreamError) -> None:
        self.error = error
        self.stack.network.failed(self)
        self.abandon()
        self.changed()


BACKLOG: Final = 1024


class Backlog:
    """The queue of a listening port.

    Args:
        port: the port, 0 for any free one; or the binding of a socket that has its port already.

    Attributes:
        port: the listening port.
        local: whether only the host itself may connect.
        size: the number of connections that may wait.
        prompt: whether its owner can handle segments within a call of another program.
        held: the number of connections that wait elsewhere, having been taken with `next`.
        changed: called when a connection has come.

    Raises:
        AddressInUse: another socket has the port.
    """

    def __init__(
        self, stack: TcpStack, port: int | Binding[Backlog], *, local: bool = False
    ) -> None:
        if isinstance(port, int):
            port = Binding(LOCAL if local else EVERY, port or stack.free_port(), reuse_address=True)
        if not stack.ports.add(port):
            raise AddressInUse(
                f"something listens at {stack.name}:{port.port} already: "
                "close it, or take another port"
            )
        port.listens, port.receiver = True, self
        self.local = local
        self.size = BACKLOG
        self.held = 0
        self.prompt = False
        self.changed: Callable[[], None] = ignore_change
        self.stack = stack
        self.port = port.port
        self._binding = port
        self._waiting: deque[Endpoint] = deque()

    @property
    def waiting(self) -> int:
        """The number of connections that `next` has for the taking."""
        return len(self._waiting)

    @property
    def full(self) -> bool:
        """True if further connections have to wait."""
        return len(self._waiting) + self.held >= self.size

    def add(self, endpoint: Endpoint) -> None:
        """Queue an established connection."""
        self._waiting.append(endpoint)
        self.changed()

    def next(self) -> Endpoint | None:
        """Remove and return the connection that has waited longest, if there is one."""
        return self._waiting.popleft() if self._waiting else None

    def close(self) -> None:
        """Stop listening; connections that were not accepted are reset."""
        self.stack.ports.remove(self._binding)
        while self._waiting:
            self._waiting.popleft().abort()
