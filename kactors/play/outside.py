"""Simulated clients that represent external connections, on the administrator's host."""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final, Literal

import attrs

from kactors.apiserver.server import ApiServer
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.simulated import SimulatedCluster
from kactors.etcd.server.member_base import MemberBase
from kactors.play.conversation import Conversation
from kactors.play.futures import PLAYED_PORT
from kactors.runtime import Waiter, current_host, open_nursery, waiter
from kactors.transport.http.messages import Request
from kactors.transport.streams import ByteStream, StreamError, network_of

#: Time after the client's last bytes in which a non-HTTP connection is expected to reply.
_REPLY_NS: Final = 300_000_000

Answered = Callable[[Request, int], None]
Emit = Callable[[int, bytes | None], None]
"""Takes the bytes that go to the client of a connection; ``None`` is its end."""


class Outside:
    """All external connections.

    Args:
        answered: called with each request and the status code of its response.
    """

    def __init__(self, cluster: SimulatedCluster, emit: Emit, answered: Answered) -> None:
        self._cluster = cluster
        self._emit = emit
        self._answered = answered
        self._connections: dict[int, _Connection] = {}

    def __len__(self) -> int:
        return len(self._connections)

    def open(self, number: int) -> None:
        """Connect a new client to a healthy apiserver."""
        machine = self._cluster.world.hosts[ADMIN_HOST].machine
        connection = _Connection(
            self._healthy_master(number), partial(self._send_to_client, number), self._answered
        )
        self._connections[number] = connection
        machine.spawn(connection.run, name=f"client {number}")

    def data(self, number: int, data: bytes, now_ns: int) -> None:
        """Forward data of a client; ignored if its connection has ended."""
        if (connection := self._connections.get(number)) is not None:
            connection.feed(data, now_ns)

    def end(self, number: int) -> None:
        """End a connection that its client has closed."""
        if (connection := self._connections.pop(number, None)) is not None:
            connection.end()

    def end_all(self) -> None:
        """End every connection."""
        for number in tuple(self._connections):
            self.end(number)

    def waits(self, now_ns: int) -> bool:
        """Return whether a client is waiting for a quick response."""
        return any(connection.waits(now_ns) for connection in self._connections.values())

    def _send_to_client(self, number: int, data: bytes | None) -> None:
        if number in self._connections:
            if data is None:
                del self._connections[number]
            self._emit(number, data)

    def _healthy_master(self, number: int) -> str:
        """Return a master whose apiserver responds and whose etcd member knows a leader."""
        observer = self._cluster.observer
        with_leader = {
            host
            for host, member in observer.of_kind(MemberBase)
            if (status := member.raft_status) is not None and status.leader
        }
        serving = [host for host, replica in observer.of_kind(ApiServer) if replica.ready]
        masters = self._cluster.topology.master_names
        good = [host for host in masters if host in serving and host in with_leader]
        choice = good or serving or masters
        return choice[number % len(choice)]


class _Connection:
    """One connection to an apiserver."""

    def __init__(
        self, master: str, send: Callable[[bytes | None], None], answered: Answered
    ) -> None:
        self._master = master
        self._send = send
        self._conversation = Conversation(answered)
        self._pieces: deque[bytes | None] = deque()
        self._waiter: Waiter[None] | None = None
        self._heard_ns = 0

    def waits(self, now_ns: int) -> bool:
        """Return whether the client is waiting for a response."""
        if self._conversation.upgraded:
            return now_ns - self._heard_ns < _REPLY_NS
        return self._conversation.waits

    def feed(self, data: bytes, now_ns: int) -> None:
        """Pass the client's data to the simulated apiserver."""
        self._heard_ns = now_ns
        self._conversation.sent(data)
        self._enqueue_piece(data)

    def end(self) -> None:
        """Mark the end of the client's data."""
        self._enqueue_piece(None)

    def _enqueue_piece(self, piece: bytes | None) -> None:
        self._pieces.append(piece)
        if self._waiter is not None:
            self._waiter.wake(None)

    async def run(self) -> None:
        """Forward bytes in both directions until either side closes the connection."""
        try:
            stream = await network_of(current_host()).connect(self._master, PLAYED_PORT)
        except StreamError:
            self._send(None)
            return
        async with open_nursery() as nursery:

            async def forward() -> None:
                await self._forward(stream)
                nursery.cancel_scope.cancel()

            nursery.start_soon(forward)
            try:
                while data := await stream.receive_some():
                    self._conversation.received(data)
                    self._send(data)
            except StreamError:
                pass
            nursery.cancel_scope.cancel()
        self._send(None)
        await stream.aclose()

    async def _forward(self, stream: ByteStream) -> None:
        """Forward the client's bytes until it closes the connection."""
        try:
            while True:
                while self._pieces:
                    piece = self._pieces.popleft()
                    if piece is None:
                        return
                    await stream.send_all(piece)
                self._waiter = waiter()
                try:
                    await self._waiter.wait()
                finally:
                    self._waiter = None
        except StreamError:
            return


Kind = Literal["open", "data", "end", "fault", "heal", "incident", "rewind"]


@attrs.frozen
class Input:
    """An external input with its virtual time.

    Attributes:
        at_ns: true time of the simulation.
        kind: ``open``, ``data`` and ``end`` of a connection; ``fault`` and ``heal``;
            ``incident``: one begins; ``rewind``: time was taken back to here, and every connection
            has ended.
        connection: the number of the connection, if it is about one.
        data: the bytes that came.
        text: the text of a fault, or the name of an incident.
    """

    at_ns: int
    kind: Kind
    connection: int = 0
    data: bytes = b""
    text: str = ""
