"""The routing table: the address book's peers, the guests that dialled us, and the way to each."""

from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Final

from kactors.runtime.interface import CancelScope
from kactors.runtime.live.backend import ParkingLot, current_backend
from kactors.runtime.random import Random
from kactors.transport.connection import Connection, SendQueue, Statistics, StreamOptions
from kactors.transport.envelope import Envelope, Kind, LifeOver
from kactors.transport.errors import ConnectionEnded, EndpointChanged, PeerReset, TransportClosed
from kactors.transport.framing import HEADER, FrameDecoder

Serve = Callable[["Peer", str], Awaitable[None]]
"""Connects to a peer at an endpoint and serves the connection to its end.

Calls `Peer.reached` between the two. Raises nothing when there is no connection to be had.
"""


_OUR_DOING: Final[tuple[type[ConnectionEnded], ...]] = (EndpointChanged, TransportClosed)
"""Ends of a connection that do not show the state of the peer."""


class Peer:
    """A host that we dial. Its outbox outlives its connections.

    A connection is opened only when a message waits in the outbox. If the peer has closed a
    connection, a new one is opened at once, to find out whether the peer is still running, because
    requests may wait for its answers. After failures the attempts become less frequent, see
    `StreamOptions`.

    Attributes:
        send_queue: the waiting envelopes.
        connection: the one that serves the outbox now, if there is one.
    """

    def __init__(
        self,
        host: str,
        endpoint: str,
        send_queue: SendQueue,
        *,
        chance: Random,
        options: StreamOptions,
        give_up: Callable[[SendQueue], None],
        news: "Departures",
    ) -> None:
        self.host = host
        self.send_queue = send_queue
        self._endpoint: str | None = endpoint  # None once forgotten
        self.connection: Connection | None = None
        self._chance = chance
        self._options = options
        self._give_up = give_up
        self._news = news
        self._life: int | None = None  # that was reached last, if anything listens
        self._missed = False  # it has ended the connection, and was not dialled since
        self._failures = 0  # dials in a row without success
        self._failed_at = 0.0  # when the last of them has failed
        self._out_of_reach_since: float | None = None
        self._reached_at: float | None = None
        self._lot = ParkingLot()
        self._scope: CancelScope | None = None
        self._pause: CancelScope | None = None
        send_queue.nudge = self._lot.unpark_all

    def move(self, endpoint: str | None) -> None:
        """Dial ``endpoint`` from now on, or never again if it is None; end other connections.

        If the endpoint is None, `run` ends.
        """
        if endpoint == self._endpoint:
            return
        self._endpoint = endpoint
        self._failures = 0
        self._out_of_reach_since = None
        self._missed = False
        if self.connection is not None:
            self.connection.end(
                EndpointChanged(f"the address book now has {self.host!r} at {endpoint!r}")
            )
        elif self._scope is not None:
            self._scope.cancel()

    def heard_from(self, life: int) -> None:
        """Note that an incarnation has dialled us: leave an earlier one, or end the backoff."""
        if self.connection is not None:
            if self.connection.incarnation < life:
                why = PeerReset(f"{self.host!r} has begun another life, and has dialled us")
                self.connection.end(why)
        elif self._reached_at is None:  # else two that hang up on each other would never pause
            self._failures = 0
            if self._pause is not None:
                self._pause.cancel()

    def redial(self) -> None:
        """End the backoff, and a repeated attempt, which may wait for an address that is gone."""
        if self._failures and self.connection is None and self._scope is not None:
            self._failures, self._out_of_reach_since = 0, None
            self._scope.cancel()

    def reached(self, connection: Connection) -> None:
        """Note that the handshake is done and that ``connection`` serves the outbox."""
        self.connection = connection
        self._reached_at = _now()
        self._out_of_reach_since = None
        self._missed = False
        before, self._life = self._life, connection.incarnation
        self._news.reached(self.host, before, self._life)

    def refused(self) -> None:
        """Note that nothing listens at the endpoint."""
        if self._missed and self._life is not None:
            life, self._life, self._missed = self._life, None, False
            self._news.refused(self.host, life)

    async def run(self, serve: Serve) -> None:
        """Keep the peer connected while there is something to send, until it is removed."""
        while (endpoint := self._endpoint) is not None:
            with current_backend().cancel_scope() as self._scope:
                await self._wait_for_work()
                with current_backend().cancel_scope() as self._pause:
                    await current_backend().sleep(self._redial_delay())
                self._reached_at = None
                try:
                    await serve(self, endpoint)
                finally:
                    if self.connection is not None:
                        self._missed = not isinstance(self.connection.why, _OUR_DOING)
                    self.connection = None
                    self.send_queue.nudge = self._lot.unpark_all
                self._update_backoff()

    async def _wait_for_work(self) -> None:
        while len(self.send_queue) == 0 and not self._missed:
            self._out_of_reach_since = None  # the next envelope gets the whole patience
            await self._lot.park()

    def _redial_delay(self) -> float:
        """Return how long to wait before the next dial, in seconds.

        The time since the last attempt counts, even if nothing had to be sent.
        """
        if self._failures == 0:
            return 0.0
        options = self._options
        # The exponent is bounded lest the float overflow; the maximum is long reached then.
        longest = options.backoff_seconds * 2.0 ** min(self._failures - 1, 64)
        pause = min(longest, options.backoff_seconds_max) * (1.0 - 0.5 * self._chance.random())
        return max(0.0, self._failed_at + pause - _now())

    def _update_backoff(self) -> None:
        """Update the backoff after a connection, or an attempt at one, has ended."""
        now = _now()
        reached_at = self._reached_at
        if reached_at is not None:
            lasted = now - reached_at
            if lasted > self._options.backoff_seconds_max:
                self._failures = 0
                return
            if lasted > self._options.backoff_seconds:  # what was before is made good
                self._failures = 0
        self._failures += 1
        self._failed_at = now
        if reached_at is not None:
            return
        if self._out_of_reach_since is None:
            self._out_of_reach_since = now
        elif now - self._out_of_reach_since >= self._options.patience_seconds:
            self._missed = False
            self._give_up(self.send_queue)


class Routes:
    """The outboxes of all hosts that can be reached.

    Attributes:
        send_queues: the send queues by host, for senders. The address book's way goes before that
            of a guest, a newer guest's before an older one's. Empty once closed.
        closed: whether all ways are closed.
    """

    __slots__ = ("_guests", "_new_peer", "_peers", "_statistics", "closed", "send_queues")

    def __init__(self, new_peer: Callable[[str, str], Peer], statistics: Statistics) -> None:
        self._new_peer = new_peer
        self._statistics = statistics
        self._peers: dict[str, Peer] = {}
        self._guests: dict[Connection, None] = {}  # a dict, for its order
        self.send_queues: dict[str, SendQueue] = {}
        self.closed = False

    def peers(self) -> list[Peer]:
        """Return the address book's peers."""
        return list(self._peers.values())

    def connections(self) -> list[Connection]:
        """Return the connections that are open, dialled and accepted."""
        dialled = (peer.connection for peer in self._peers.values())
        return [connection for connection in (*dialled, *self._guests) if connection is not None]

    def hears(self, host: str, life: int) -> bool:
        """Return whether ``host`` has an open connection from this or an earlier incarnation."""
        return any(guest.peer == host and guest.incarnation <= life for guest in self._guests)

    def waiting(self, host: str) -> tuple[bytes, ...]:
        """Return the frames that are queued for ``host``."""
        send_queue = self.send_queues.get(host)
        return () if send_queue is None else send_queue.waiting

    def pending(self) -> int:
        """Return the number of frames that are queued or being written."""
        return sum(send_queue.pending for send_queue in self._all_send_queues())

    def set_peer(self, host: str, endpoint: str | None) -> Peer | None:
        """Add, change or remove ``host`` in the address book; return the peer if it is new."""
        peer = self._peers.get(host)
        if peer is not None:
            peer.move(endpoint)
            if endpoint is None:
                del self._peers[host]
                self._statistics.dropped("no such host", host, peer.send_queue.discard())
                self._add_route(host)
            return None
        if endpoint is None or self.closed:
            return None
        peer = self._peers[host] = self._new_peer(host, endpoint)
        self._add_route(host)
        return peer

    def admit(self, guest: Connection) -> None:
        """Add an accepted connection; end those to earlier incarnations of its host."""
        if guest.peer in self._peers:
            self._peers[guest.peer].heard_from(guest.incarnation)
        self._guests[guest] = None
        self._add_route(guest.peer)

    def dismiss(self, guest: Connection) -> None:
        """Remove an accepted connection; the frames queued for it are lost."""
        del self._guests[guest]
        self._add_route(guest.peer)
        self._statistics.dropped("connection lost", guest.peer, guest.send_queue.discard())

    def close(self) -> None:
        """Refuse new frames; queued ones may still be sent."""
        self.closed = True
        self.send_queues.clear()

    def discard(self) -> None:
        """Drop all envelopes that wait for any peer."""
        for send_queue in self._all_send_queues():
            self._statistics.dropped("closed", "its peers", send_queue.discard())

    def _all_send_queues(self) -> Iterator[SendQueue]:
        for peer in self._peers.values():
            yield peer.send_queue
        for guest in self._guests:
            yield guest.send_queue

    def _add_route(self, host: str) -> None:
        """Enter the way to ``host`` in the table, if there is one."""
        self.send_queues.pop(host, None)
        if self.closed:
            return
        if host in self._peers:
            self.send_queues[host] = self._peers[host].send_queue
            return
        for guest in reversed(self._guests):
            if guest.peer == host:
                self.send_queues[host] = guest.send_queue
                return


class Departures:
    """Tracks the incarnations of other hosts that have ended.

    A life is over for this host once none of its messages can arrive. Two facts prove that, found
    by dialling again after a connection was lost:

    * a later life answers;
    * nothing listens there, and every connection by which that life has sent messages to this
      host has ended, too: until then its last messages may still have been on their way.

    A connection that breaks is no proof, nor is silence: the same life may answer when it is
    dialled again, and may have carried out earlier requests, or may still do so.

    Args:
        routes: the connections to other hosts.

    Attributes:
        tell: called with each life that is over.
    """

    __slots__ = ("_gone", "_routes", "tell")

    def __init__(self, routes: Routes) -> None:
        self.tell: LifeOver | None = None
        self._routes = routes
        self._gone: dict[str, int] = {}  # lives without a listener, whose messages may still arrive

    def reached(self, host: str, before: int | None, now: int) -> None:
        """Record that ``host`` has answered as incarnation ``now``, after ``before``."""
        before = self._gone.pop(host, before)
        if before is not None and before < now:
            self._report_life_ended(host, before)

    def refused(self, host: str, life: int) -> None:
        """Record that an incarnation of ``host`` has disconnected and no longer listens."""
        self._gone[host] = life
        self.hung_up(host)

    def hung_up(self, host: str) -> None:
        """Record that a connection from ``host`` has ended, and so perhaps its incarnation."""
        life = self._gone.get(host)
        if life is not None and not self._routes.hears(host, life):
            del self._gone[host]
            self._report_life_ended(host, life)

    def _report_life_ended(self, host: str, life: int) -> None:
        if self.tell is not None:
            self.tell(host, life, requests_in(self._routes.waiting(host)))


def requests_in(frames: Iterable[bytes]) -> frozenset[int]:
    """Return the IDs of the requests among frames that this host has encoded."""
    numbers = []
    for frame in frames:
        decoder = FrameDecoder(frame_bytes_max=len(frame) - HEADER.size)
        decoder.feed(frame)
        envelope = decoder.next_frame()
        assert isinstance(envelope, Envelope), "what waits for a host was encoded as an envelope"
        if envelope.kind == Kind.REQUEST:
            numbers.append(envelope.id)
    return frozenset(numbers)


def _now() -> float:
    return current_backend().clock()()
