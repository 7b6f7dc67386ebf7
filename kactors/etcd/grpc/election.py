"""The gRPC service Election: leader election, for clients that do not implement it themselves.

Source: ``server/etcdserver/api/v3election`` of etcd.
"""

from collections.abc import Iterable
from typing import Final

from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.messages import MESSAGES, Message, header_of, kv_of
from kactors.etcd.grpc.turns import Turns, only_message, refusal
from kactors.etcd.messages.kv import Header, KeyValue
from kactors.etcd.messages.watch import EventType, Watch
from kactors.transport.grpc import Call, Method, Streaming
from kactors.wire import evolve

_LeaderResponse: Final = MESSAGES["LeaderResponse"]


class _Observer:
    """Sends one client the value of each leader of an election."""

    def __init__(self, turns: Turns, call: Call) -> None:
        self._turns = turns
        self._call = call
        self._sent: KeyValue | None = None

    async def run(self) -> None:
        """Follow one leader after the other until cancelled."""
        while True:
            oldest = await self._turns.oldest()
            if oldest.kvs:
                await self._follow(oldest.header, oldest.kvs[0])
            else:
                await self._follow_next(oldest.header)

    async def _follow_next(self, header: Header) -> None:
        """Wait for the next leader, and follow it."""
        async with self._turns.watch_all(header.revision + 1) as events:
            batch = await events.next()
        for event in batch:
            if event.type is EventType.PUT:
                await self._follow(evolve(header, revision=event.kv.mod_revision), event.kv)
                return

    async def _follow(self, header: Header, kv: KeyValue) -> None:
        """Send the values of one leader until its key is deleted."""
        await self._send_if_newer(header, kv)
        watch = Watch(kv.key, start_revision=header.revision + 1)
        async with self._turns.events(watch) as events:
            while batch := await events.next():
                for event in batch:
                    if event.type is EventType.DELETE:
                        return
                    await self._send_if_newer(
                        evolve(header, revision=event.kv.mod_revision), event.kv
                    )

    async def _send_if_newer(self, header: Header, kv: KeyValue) -> None:
        # The value of a new leader may be older than the last value of the previous one.
        sent = self._sent
        if sent is None or kv.key != sent.key or kv.mod_revision > sent.mod_revision:
            self._sent = kv
            answer = _LeaderResponse(header=header_of(header), kv=kv_of(kv))
            await self._call.send(answer.SerializeToString())


def _require_leader_field(request: Message) -> Message:
    if not request.HasField("leader"):
        raise refusal('"leader" field must be provided')
    return request.leader


def methods(backend: Backend) -> Iterable[tuple[str, Method]]:
    """Return the methods of the service by their paths."""

    async def campaign(call: Call) -> None:
        """Wait until the caller is the leader."""
        request = await only_message(call, MESSAGES["CampaignRequest"])
        turns = Turns(backend, call, request.name)
        lease = await turns.lease(request.lease)
        turn = await turns.take(lease, request.value)
        leader = MESSAGES["LeaderKey"](
            name=request.name, key=turn.key, rev=turn.revision, lease=lease
        )
        answer = MESSAGES["CampaignResponse"](header=header_of(turn.header), leader=leader)
        await call.send(answer.SerializeToString())

    async def proclaim(call: Call) -> None:
        """Change the value of the leader."""
        request = await only_message(call, MESSAGES["ProclaimRequest"])
        leader = _require_leader_field(request)
        turns = Turns(backend, call, leader.name)
        lease = await turns.lease(leader.lease)
        header = await turns.proclaim(leader.key, leader.rev, lease, request.value)
        answer = MESSAGES["ProclaimResponse"](header=header_of(header))
        await call.send(answer.SerializeToString())

    async def resign(call: Call) -> None:
        """Give up leadership; no error if the caller is not the leader."""
        leader = _require_leader_field(await only_message(call, MESSAGES["ResignRequest"]))
        header = await Turns(backend, call, leader.name).resign(leader.key, leader.rev)
        answer = MESSAGES["ResignResponse"](header=header_of(header))
        await call.send(answer.SerializeToString())

    async def leader(call: Call) -> None:
        """Return the leader's key and value."""
        request = await only_message(call, MESSAGES["LeaderRequest"])
        oldest = await Turns(backend, call, request.name).oldest()
        if not oldest.kvs:
            raise refusal("election: no leader")
        answer = _LeaderResponse(header=header_of(oldest.header), kv=kv_of(oldest.kvs[0]))
        await call.send(answer.SerializeToString())

    async def observe(call: Call) -> None:
        """Send the values of all leaders until the client disconnects."""
        request = await only_message(call, MESSAGES["LeaderRequest"])
        call.begin()
        await _Observer(Turns(backend, call, request.name), call).run()

    service = "/v3electionpb.Election"
    yield f"{service}/Campaign", Streaming(campaign)
    yield f"{service}/Proclaim", Streaming(proclaim)
    yield f"{service}/Resign", Streaming(resign)
    yield f"{service}/Leader", Streaming(leader)
    yield f"{service}/Observe", Streaming(observe)
