"""The base of the transports over stream sockets: listening, dialling, serving, closing.

Each host connects to the peers in its address book, and sends messages only over these connections;
over accepted ones it only receives. The exception are clients, which do not listen: a host that is
not in the address book gets its answers over the latest connection that it has opened.
"""

import errno
import socket
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import closing
from contextvars import copy_context
from functools import partial

from kactors.runtime.interface import CancelScope, Nursery
from kactors.runtime.live.backend import Flag, ParkingLot, current_backend
from kactors.runtime.random import stream
from kactors.transport.channel import Channel, Handshake, Hello, ended_by, introduce, welcome
from kactors.transport.connection import Connection, Ending, SendQueue, Statistics, StreamOptions
from kactors.transport.envelope import Deliver, Envelope, Kind, LifeOver
from kactors.transport.errors import (
    ConnectionEnded,
    InvalidEnvelopeError,
    NoListener,
    TooManyConnections,
    Unreachable,
)
from kactors.transport.framing import HEADER, FrameEncoder
from kactors.transport.routes import Departures, Peer, Routes
from kactors.transport.tls import TlsConfig


class StreamTransport(ABC):
    """Carries the envelopes of one host over stream sockets.

    Args:
        host: the host whose envelopes these are.
        incarnation: the host's incarnation, which increases with each restart.
        listen: the endpoint to listen at, or None for a host that only dials.
        peers: the address book, ``{host: endpoint}``.
        tls: the host's TLS, or None for plain connections, on which any program may pose
            as any host.
        options: timeouts and limits.
        seed: the seed from which the jitter of the backoff is drawn.

    Raises:
        EndpointError: an endpoint is not of the form that this transport takes.
    """

    def __init__(
        self,
        *,
        host: str,
        incarnation: int,
        listen: str | None,
        peers: Mapping[str, str],
        tls: TlsConfig | None,
        options: StreamOptions,
        seed: int,
    ) -> None:
        self.host = host
        self.incarnation = incarnation
        if listen is not None:
            self._check(listen)
        self._listen_at = listen
        self._endpoint: str | None = None
        self._tls = tls
        self._options = options
        self._seed = seed
        self._frame_bytes_max = HEADER.size + options.frame_bytes_max
        self._encode = FrameEncoder().encode
        self._statistics = Statistics(host)
        self._routes = Routes(self._new_peer, self._statistics)
        self._departures = Departures(self._routes)
        self._listener = Listener(
            self._accept, connections_max=options.connections_max, statistics=self._statistics
        )
        self._deliver: Deliver | None = None
        self._changed = ParkingLot()  # where draining waits for news
        self._scope: CancelScope  # around all tasks; exists once started
        self._tasks: Nursery | None = None
        self._context = copy_context()  # of the tasks: another host's may call `set_peer`
        self._ended: Flag | None = None  # exists once started; set when no task is left
        for peer, endpoint in peers.items():
            self.set_peer(peer, endpoint)

    # What the kinds of socket differ in.

    @abstractmethod
    def _check(self, endpoint: str) -> None:
        """Raise EndpointError unless ``endpoint`` has the form that this transport takes."""

    @abstractmethod
    async def _listen(self, endpoint: str) -> list[socket.socket]:
        """Return listening sockets; raises EndpointError if the address is not available."""

    @abstractmethod
    async def _connect(self, endpoint: str) -> socket.socket:
        """Return a connected socket; raises OSError if the connection fails."""

    @abstractmethod
    def _tune(self, connected: socket.socket) -> None:
        """Set a new connection's options; raises ConnectionEnded to refuse the peer."""

    @abstractmethod
    def _name(self, listening: socket.socket) -> str:
        """Return the endpoint at which ``listening`` can be dialled."""

    @abstractmethod
    def _unlisten(self, listening: socket.socket) -> None:
        """Close ``listening``, and remove its socket file if it has one."""

    # The interface.

    @property
    def endpoint(self) -> str | None:
        """The endpoint of this host: known once started, with the port really bound."""
        return self._endpoint

    async def start(self, deliver: Deliver, nursery: Nursery) -> None:
        """Start listening; tasks of ``nursery`` pass arriving envelopes to ``deliver``.

        Raises:
            EndpointError: the place to listen at cannot be had.
        """
        assert self._ended is None, "a transport is started once"
        listening = [] if self._listen_at is None else await self._listen(self._listen_at)
        if listening:
            self._endpoint = self._name(listening[0])
        self._deliver = deliver
        self._scope = current_backend().cancel_scope()
        self._ended = Flag()
        nursery.start_soon(self._run, listening, name=f"transport of {self.host}")

    def send(self, envelope: Envelope) -> None:
        """Queue an envelope for delivery, without waiting.

        It is dropped and counted if the target's host is unknown, its frame is too large, the queue
        for the host is full, or the transport is closed.

        Raises:
            InvalidEnvelopeError: a field is out of its range, or the source is another host,
                for which the peer would end the connection; a bug of the caller.
        """
        # The peer would close the connection over a false source, far from the bug.
        if envelope.source.host != self.host:
            raise InvalidEnvelopeError(
                f"{self.host!r} cannot send for {envelope.source.host!r}: each host has its own "
                "transport"
            )
        target = envelope.target.host
        send_queue = self._routes.send_queues.get(target)
        if send_queue is None:
            # A client that has left is no mistake in the addresses, and deserves no warning.
            is_answer = envelope.kind in (Kind.REPLY, Kind.FAILURE)
            reason = "the requester has left" if is_answer else "no such host"
            self._statistics.dropped("closed" if self._routes.closed else reason, target)
            return
        frame = self._encode(envelope)
        if len(frame) > self._frame_bytes_max:
            self._statistics.dropped("frame too large", target)
        elif not send_queue.put(frame):
            self._statistics.dropped("queue full", target)

    def set_peer(self, host: str, endpoint: str | None) -> None:
        """Add or change ``host`` in the address book; None removes it.

        Raises:
            EndpointError: the endpoint is not of the form that this transport takes.
        """
        if endpoint is not None:
            self._check(endpoint)
        new = self._routes.set_peer(host, endpoint)
        if new is not None:
            self._start_peer_task(new)

    def redial(self, host: str) -> None:
        """End the backoff towards a host that is known to be up again."""
        for peer in self._routes.peers():
            if peer.host == host:
                peer.redial()

    def watch_lives(self, tell: LifeOver) -> None:
        """Call ``tell`` when an incarnation of a host in the address book ends.

        This is detected by reconnecting, which happens as soon as a host has closed a connection.
        """
        self._departures.tell = tell

    def statistics(self) -> dict[str, int]:
        """Return the counters of `Transport.statistics`, and the present number of connections.

        In addition to the common keys: ``dialled`` and ``accepted`` connections with a completed
        handshake, ``failed: <reason>`` for others, and the present numbers of ``open`` connections
        and ``pending`` frames.
        """
        counts = {
            "sent": 0,
            "received": 0,
            "open": len(self._routes.connections()),
            "pending": self._routes.pending(),
        }
        return counts | {
            counter: count for counter, count in self._statistics.counts.items() if count
        }

    def endings(self) -> list[Ending]:
        """Return how the latest connections ended, the newest last."""
        return list(self._statistics.endings)

    async def aclose(self, *, drain_seconds: float = 0.0) -> None:
        """Stop listening, send queued envelopes for up to ``drain_seconds``, then close.

        Before a connection is closed, the peer is told to close it, so that no message on its way
        is lost. Further calls do nothing.
        """
        self._routes.close()
        if self._ended is None:
            self._routes.discard()
            return
        self._listener.stop()
        try:
            if drain_seconds > 0:
                with current_backend().cancel_scope(drain_seconds):
                    await self._drain()
        finally:
            self._scope.cancel()
        with current_backend().cancel_scope(shield=True):  # short: the tasks are cancelled
            await self._ended.wait()

    async def _drain(self) -> None:
        """Send goodbyes until no frame is queued and no connection is left."""
        while self._routes.pending() or self._routes.connections():
            # Without any connection, a peer would take this life for over before its last answers.
            peers = self._routes.peers()
            dialling = {peer.host for peer in peers if peer.send_queue and not peer.connection}
            for connection in self._routes.connections():
                if connection.peer not in dialling:
                    connection.say_goodbye()
            await self._changed.park()

    # The tasks.

    async def _run(self, listening: list[socket.socket]) -> None:
        """Accept and serve connections until the transport closes."""
        assert self._ended is not None, "start makes the event"
        try:
            with self._scope:
                async with current_backend().open_nursery() as nursery:
                    self._tasks, self._context = nursery, copy_context()
                    for peer in self._routes.peers():
                        self._start_peer_task(peer)
                    nursery.start_soon(self._beat)
                    try:
                        await self._listener.run(listening, nursery)
                    finally:
                        for listener in listening:
                            self._unlisten(listener)
        finally:
            self._tasks = None
            self._routes.close()
            self._routes.discard()
            self._ended.set()

    async def _beat(self) -> None:
        """Ping silent peers, and end connections to dead ones, on every connection.

        The elapsed time is counted in heartbeats instead of being measured, so that a process that
        was suspended does not consider all its peers silent.
        """
        seconds = self._options.ping_seconds
        while True:
            await current_backend().sleep(seconds)
            for connection in self._routes.connections():
                connection.beat(seconds)

    def _start_peer_task(self, peer: Peer) -> None:
        tasks = self._tasks
        if tasks is not None:
            name = f"{self.host} to {peer.host}"
            self._context.run(lambda: tasks.start_soon(peer.run, self._dial, name=name))

    async def _dial(self, peer: Peer, endpoint: str) -> None:
        """Connect to ``peer`` and serve the connection to its end."""
        try:
            with closing(await self._connect_in_time(endpoint)) as channel:
                handshake = await introduce(
                    channel,
                    Hello(self.host, self.incarnation, peer.host),
                    seconds=self._options.handshake_seconds,
                    frame_bytes_max=self._options.frame_bytes_max,
                )
                connection = self._new_connection(channel, handshake, peer.send_queue)
                peer.reached(connection)
                await self._serve(connection, "dialled")
        except ConnectionEnded as why:
            self._statistics.failed(f"{peer.host} at {endpoint}", why)
            if isinstance(why, NoListener):
                peer.refused()

    async def _connect_in_time(self, endpoint: str) -> Channel:
        seconds = self._options.handshake_seconds
        try:
            with current_backend().cancel_scope(seconds):
                return self._new_channel(await self._connect(endpoint), server_side=False)
        except OSError as error:
            kind = NoListener if _is_refusal(error) else Unreachable
            raise kind(f"nothing can be reached at {endpoint}: {error}") from error
        raise Unreachable(f"nothing answered at {endpoint} within {seconds} s")

    async def _accept(self, accepted: socket.socket) -> None:
        """Run the handshake of an accepted connection, and serve it to its end."""
        try:
            with closing(self._new_channel(accepted, server_side=True)) as channel:
                handshake = await welcome(
                    channel,
                    self.host,
                    self.incarnation,
                    seconds=self._options.handshake_seconds,
                    frame_bytes_max=self._options.frame_bytes_max,
                )
                guest = self._new_connection(channel, handshake, self._new_send_queue())
                self._routes.admit(guest)
                try:
                    await self._serve(guest, "accepted")
                finally:
                    self._routes.dismiss(guest)
                    self._departures.hung_up(guest.peer)
        except ConnectionEnded as why:
            self._statistics.failed("?", why)
        except OSError as error:  # from the options of a socket that is broken already
            self._statistics.failed("?", ended_by(error))

    async def _serve(self, connection: Connection, counter: str) -> None:
        """Run a connection, and record it in the statistics."""
        self._statistics.counts[counter] += 1
        self._changed.unpark_all()
        try:
            await connection.run()
        finally:
            assert connection.why is not None, "run says why before it returns or raises"
            self._statistics.closed(connection.peer, connection.why)
            self._changed.unpark_all()

    # What the tasks work with.

    def _new_channel(self, connected: socket.socket, *, server_side: bool) -> Channel:
        try:
            self._tune(connected)
        except BaseException:
            connected.close()
            raise
        session = None if self._tls is None else self._tls.session(server_side=server_side)
        return Channel(connected, session)

    def _new_connection(
        self, channel: Channel, handshake: Handshake, send_queue: SendQueue
    ) -> Connection:
        assert self._deliver is not None, "connections come after start"
        return Connection(
            channel,
            handshake,
            send_queue,
            host=self.host,
            deliver=self._deliver,
            statistics=self._statistics,
            options=self._options,
        )

    def _new_send_queue(self) -> SendQueue:
        return SendQueue(
            frames_max=self._options.queue_frames_max, bytes_max=self._options.queue_bytes_max
        )

    def _new_peer(self, host: str, endpoint: str) -> Peer:
        return Peer(
            host,
            endpoint,
            self._new_send_queue(),
            chance=stream(self._seed, "reconnect", self.host, self.incarnation, host),
            options=self._options,
            give_up=partial(self._give_up, host),
            news=self._departures,
        )

    def _give_up(self, host: str, send_queue: SendQueue) -> None:
        """Drop the frames for a peer that has been unreachable for too long."""
        self._statistics.dropped("unreachable", host, send_queue.discard())
        self._changed.unpark_all()


def _is_refusal(error: OSError) -> bool:
    """Return whether an attempt to connect has failed because no process listens there."""
    attempts = error.__cause__  # one for each address of a name
    causes = attempts.exceptions if isinstance(attempts, BaseExceptionGroup) else (error,)
    return all(isinstance(cause, ConnectionRefusedError | FileNotFoundError) for cause in causes)


Welcome = Callable[[socket.socket], Awaitable[None]]
"""Serves one accepted connection to its end, and closes it."""


_PAUSE_SECONDS = 0.05
_OUT_OF_RESOURCES = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)


class Listener:
    """Accepts connections on several sockets, up to a maximum number at the same time."""

    def __init__(self, welcome: Welcome, *, connections_max: int, statistics: Statistics) -> None:
        self._welcome = welcome
        self._connections_max = connections_max
        self._statistics = statistics
        self._open = 0
        self._stopped = False
        self._accepting: CancelScope | None = None

    def stop(self) -> None:
        """Accept no further connections; accepted ones stay open."""
        self._stopped = True
        if self._accepting is not None:
            self._accepting.cancel()

    async def run(self, listening: Sequence[socket.socket], connections: Nursery) -> None:
        """Accept until stopped or cancelled; the connections are tasks of ``connections``."""
        if self._stopped:
            return
        with current_backend().cancel_scope() as self._accepting:
            async with current_backend().open_nursery() as nursery:
                for listener in listening:
                    nursery.start_soon(self._accept, listener, connections)

    async def _accept(self, listener: socket.socket, connections: Nursery) -> None:
        """Accept connections, and serve each in a task."""
        watch = current_backend().watch(listener)
        try:
            while True:
                await watch.wait_readable()
                await self._accept_one(listener, connections)
        finally:
            watch.release()

    async def _accept_one(self, listener: socket.socket, connections: Nursery) -> None:
        try:
            accepted, _ = listener.accept()
        except OSError as error:
            await self._pause_after_error(error)
            return
        if self._open >= self._connections_max:
            accepted.close()
            why = f"{self._open} connections are open: raise connections_max or close some"
            self._statistics.failed("?", TooManyConnections(why))
            return
        self._open += 1
        connections.start_soon(self._serve, accepted)

    async def _pause_after_error(self, error: OSError) -> None:
        """Wait a little after an error that would occur again at once."""
        if error.errno in _OUT_OF_RESOURCES:
            self._statistics.counts[f"failed: accept: {errno.errorcode[error.errno]}"] += 1
            await current_backend().sleep(_PAUSE_SECONDS)
        # Anything else concerns a connection that was gone before we got to it.

    async def _serve(self, accepted: socket.socket) -> None:
        """Serve an accepted connection, and count it as closed afterwards."""
        try:
            await self._welcome(accepted)
        finally:
            self._open -= 1
