"""Clients of etcd while members crash, are cut off, or stand still: histories stay linearizable."""

import pytest

from kactors.actors import System
from kactors.checking import Verdict, check
from kactors.etcd.client.recording import History
from kactors.etcd.grpc.client import GrpcEtcdClient
from kactors.etcd.messages.kv import Header, KeyValue, Put, PutResponse, Range, RangeResponse
from kactors.runtime import current_time, open_nursery, sleep
from kactors.transport.grpc import GrpcError
from kactors.transport.streams import StreamError
from tests.etcd.cluster import CLIENT
from tests.etcd.grpc.store import Store
from tests.etcd.test_member_faults import SMALL, STORMS
from tests.seeds import usually

pytestmark = pytest.mark.slow

SECONDS = 16.0


async def put(client: GrpcEtcdClient, key: bytes, value: bytes) -> PutResponse:
    """Put, and answer as our own clients do."""
    answer = await client.put(key, value, timeout=3.0)
    return PutResponse(Header(revision=answer.header.revision))


async def get(client: GrpcEtcdClient, key: bytes) -> RangeResponse:
    """Read, and answer as our own clients do."""
    answer = await client.get(key, timeout=3.0)
    found = tuple(KeyValue(kv.key, value=kv.value) for kv in answer.kvs)
    return RangeResponse(Header(revision=answer.header.revision), found, count=len(found))


async def work(history: History, number: int, names: list[str], end: float) -> None:
    """Put and read a few keys at one member after the other, as each is lost."""
    step = 0
    while current_time() < end:
        step += 1
        member = names[(number + step) % len(names)]
        try:
            async with GrpcEtcdClient.connected(member) as client:
                while current_time() < end:
                    step += 1
                    key, value = b"k%d" % ((number + step) % 3), b"%d-%d" % (number, step)
                    name = f"c{number}-{step}"  # whose outcome is unknown begins anew
                    if step % 3:
                        await history.record(name, Put(key, value), put(client, key, value))
                    else:
                        await history.record(name, Range(key), get(client, key))
                    await sleep(0.05)
        except GrpcError, StreamError:
            await sleep(0.2)


@pytest.mark.parametrize("storm", usually(["leaders crash"], nightly=list(STORMS)))
def test_histories_of_grpc_clients_are_linearizable(storm: str) -> None:
    """A request that a front forwards to the leader, or sends again, happens once at most."""
    history = History()

    async def clients(_system: System) -> None:
        end = current_time() + SECONDS
        async with open_nursery() as nursery:
            for number in range(4):
                nursery.start_soon(work, history, number, store.names, end)

    with Store(3, seed=len(storm), **SMALL) as store:
        store.wait_for_leader()
        store.inject(*STORMS[storm])
        store.world.call(CLIENT, clients)
        assert not [bug for front in store.fronts.values() for bug in front.bugs]
        store.await_agreement()
    answered = [operation for operation in history.operations if operation.return_ns is not None]
    assert len(answered) > 200, len(answered)
    assert check(history.operations).verdict is Verdict.LINEARIZABLE
