"""The services Lock and Election, in virtual time; the expected words are etcd's 3.4.23."""

import itertools
from collections.abc import Awaitable, Callable

import pytest

from kactors.etcd.grpc.client import GrpcEtcdClient
from kactors.etcd.grpc.messages import MESSAGES
from kactors.runtime import current_time, fail_after, open_nursery, sleep
from kactors.transport.grpc import GrpcError, StatusCode
from tests.etcd.grpc.store import Store

LeaderKey, LeaderResponse = MESSAGES["LeaderKey"], MESSAGES["LeaderResponse"]


def test_a_lock_is_had_by_one_after_the_other() -> None:
    """In the order of their calls; a lease may be the caller's own."""

    async def story(client: GrpcEtcdClient) -> None:
        held: list[tuple[str, float]] = []

        async def work(name: str, lease: int) -> None:
            await client.ask("Lease", "LeaseGrant", ID=lease, TTL=60)
            answer = await client.ask("Lock", "Lock", name=b"door", lease=lease)
            assert answer.key == b"door/%x" % lease
            again = await client.ask("Lock", "Lock", name=b"door", lease=lease)
            assert again.key == answer.key
            held.append((name, current_time()))
            await sleep(1.0)
            await client.ask("Lock", "Unlock", key=answer.key)

        async with open_nursery() as nursery:
            for number, name in enumerate(("first", "second", "third"), 77):
                nursery.start_soon(work, name, number)
                await sleep(0.1)
        assert [name for name, _ in held] == ["first", "second", "third"]
        gaps = [after[1] - before[1] for before, after in itertools.pairwise(held)]
        assert all(1.0 <= gap < 1.2 for gap in gaps), gaps

    with Store(3) as store:
        store.ask(story)


def test_a_client_that_waits_no_more_leaves_no_key_behind() -> None:
    """Otherwise the lock would be nobody's until its lease ends."""

    async def story(client: GrpcEtcdClient) -> None:
        first = await client.ask("Lock", "Lock", name=b"door")
        lease = (await client.get(first.key)).kvs[0].lease
        assert (await client.ask("Lease", "LeaseTimeToLive", ID=lease)).grantedTTL == 60
        with pytest.raises(GrpcError):
            await client.ask("Lock", "Lock", name=b"door", timeout=1.0)
        await sleep(0.5)
        assert [kv.key for kv in (await client.get(b"door/", range_end=b"door0")).kvs] == [
            first.key
        ]

    with Store() as store:
        store.ask(story)


def test_who_observes_an_election_sees_every_leader() -> None:
    """The next candidate leads when the lease of the first has ended."""

    async def story(client: GrpcEtcdClient) -> None:
        seen: list[bytes] = []

        async def observe() -> None:
            async with client.open("Election", "Observe") as call:
                await call.send(MESSAGES["LeaderRequest"](name=b"e").SerializeToString())
                while len(seen) < 3:
                    seen.append(LeaderResponse.FromString(await call.receive() or b"").kv.value)

        with fail_after(60.0):
            await lead(client, observe)
        assert seen == [b"a", b"b", b"c"]
        with pytest.raises(GrpcError, match="election: no leader"):
            await client.ask("Election", "Leader", name=b"e")

    async def lead(client: GrpcEtcdClient, observe: Callable[[], Awaitable[None]]) -> None:
        async with open_nursery() as nursery:
            nursery.start_soon(observe)
            await sleep(0.1)
            await client.ask("Lease", "LeaseGrant", ID=77, TTL=10)
            won = await client.ask("Election", "Campaign", name=b"e", lease=77, value=b"a")
            assert won.leader == LeaderKey(
                name=b"e", key=b"e/4d", rev=won.header.revision, lease=77
            )
            await client.ask("Election", "Proclaim", leader=won.leader, value=b"b")
            assert (await client.ask("Election", "Leader", name=b"e")).kv.value == b"b"
            second = await client.ask("Election", "Campaign", name=b"e", value=b"c")
            with pytest.raises(GrpcError, match="election: not leader"):
                await client.ask("Election", "Proclaim", leader=won.leader, value=b"late")
            await client.ask("Election", "Resign", leader=won.leader)  # harmless
            await client.ask("Election", "Resign", leader=second.leader)

    with Store(3) as store:
        store.ask(story)


@pytest.mark.parametrize(
    ("service", "method", "fields", "text"),
    [
        ("Lock", "Lock", {"lease": 12345}, "etcdserver: requested lease not found"),
        ("Election", "Campaign", {"lease": 999}, "etcdserver: requested lease not found"),
        ("Election", "Proclaim", {}, '"leader" field must be provided'),
        ("Election", "Resign", {}, '"leader" field must be provided'),
    ],
)
def test_refusals_have_no_code_but_the_words_of_etcd(
    service: str, method: str, fields: dict[str, int], text: str
) -> None:
    """The services are clients of the store for etcd, and pass on what these were told."""

    async def story(client: GrpcEtcdClient) -> None:
        with pytest.raises(GrpcError) as caught:
            await client.ask(service, method, **fields)
        assert (caught.value.code, caught.value.text) == (StatusCode.UNKNOWN, text)

    with Store() as store:
        store.ask(story)


def test_an_observer_sees_a_leader_that_campaigned_before_the_last_proclamation() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        first = (await client.ask("Election", "Campaign", name=b"e", value=b"a")).leader
        await client.put(b"e/next", b"c")
        await client.ask("Election", "Proclaim", leader=first, value=b"b")
        async with client.open("Election", "Observe") as call:
            await call.send(MESSAGES["LeaderRequest"](name=b"e").SerializeToString())
            assert LeaderResponse.FromString(await call.receive() or b"").kv.value == b"b"
            await client.ask("Election", "Resign", leader=first)
            with fail_after(10.0):
                assert LeaderResponse.FromString(await call.receive() or b"").kv.value == b"c"

    with Store() as store:
        store.ask(story)
