"""Clients of etcd at a front, in virtual time."""

import pytest

from kactors.etcd.grpc.client import GrpcEtcdClient
from kactors.etcd.grpc.messages import MESSAGES
from kactors.runtime import current_time, move_on_after, sleep
from kactors.transport.grpc import GrpcError, StatusCode
from tests.etcd.grpc.store import Store

Compare, RequestOp = MESSAGES["Compare"], MESSAGES["RequestOp"]
PutRequest, RangeRequest = MESSAGES["PutRequest"], MESSAGES["RangeRequest"]


def test_what_is_put_at_a_follower_is_read_at_every_member() -> None:
    """A follower passes on what only the leader can do."""

    async def story(client: GrpcEtcdClient) -> int:
        answer = await client.put(b"fruit", b"apple", prev_kv=True)
        assert not answer.HasField("prev_kv")
        found = await client.get(b"fruit")
        assert [(kv.key, kv.value, kv.version) for kv in found.kvs] == [(b"fruit", b"apple", 1)]
        await client.delete(b"fruit")
        return found.header.member_id

    with Store(3) as store:
        assert len({store.ask(story, name) for name in store.names}) == 3


def test_a_transaction_says_which_branch_it_took() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        create = {
            "compare": [Compare(key=b"a", target=2, mod_revision=0)],
            "success": [RequestOp(request_put=PutRequest(key=b"a", value=b"1"))],
            "failure": [RequestOp(request_range=RangeRequest(key=b"a"))],
        }
        first, second = await client.txn(**create), await client.txn(**create)
        assert (first.succeeded, second.succeeded) == (True, False)
        assert first.responses[0].response_put.header.revision == 2
        assert second.responses[0].response_range.kvs[0].value == b"1"

    with Store() as store:
        store.ask(story)


@pytest.mark.parametrize(
    ("method", "fields", "code", "text"),
    [
        ("Put", {}, 3, "etcdserver: key is not provided"),
        ("Put", {"key": b"a", "lease": 7}, 5, "etcdserver: requested lease not found"),
        ("Range", {"key": b"a", "revision": 9}, 11, "mvcc: required revision is a future revision"),
        ("Range", {"key": b"a", "sort_order": 9}, 3, "etcdserver: invalid sort option"),
        ("Txn", {"success": [RequestOp()]}, 3, "etcdserver: key not found"),
        ("Compact", {"revision": 9}, 11, "mvcc: required revision is a future revision"),
        ("Put", {"key": b"a", "value": bytes(1_572_865)}, 3, "etcdserver: request is too large"),
    ],
)
def test_refusals_have_the_codes_and_words_of_etcd(
    method: str, fields: dict[str, object], code: int, text: str
) -> None:
    """Clients compare both."""

    async def story(client: GrpcEtcdClient) -> None:
        with pytest.raises(GrpcError) as caught:
            await client.ask("KV", method, **fields)
        assert (caught.value.code, caught.value.text.endswith(text)) == (code, True), caught.value

    with Store() as store:
        store.ask(story)


def test_watches_of_one_call_are_told_apart() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        await client.put(b"a", b"1")
        async with client.watch(b"a", start_revision=1) as watch:
            await watch.create(b"b", watch_id=7)
            await watch.create(b"c", watch_id=7)
            first = [await anext(watch) for _ in range(4)]
            await client.put(b"b", b"2")
            event = await anext(watch)
            assert (event.watch_id, event.events[0].kv.value) == (7, b"2")
            await watch.cancel(7)
            gone = await anext(watch)
            assert (gone.watch_id, gone.canceled) == (7, True)
            await watch.ask_for_progress()
            progress = await anext(watch)
            assert (progress.watch_id, progress.header.revision) == (-1, 3)
        created = [(response.watch_id, response.canceled) for response in first if response.created]
        assert created == [(0, False), (7, False), (-1, True)]
        assert [response.cancel_reason for response in first if response.canceled] == [
            "mvcc: duplicate watch ID provided on the WatchStream"
        ]
        assert [response.events[0].kv.value for response in first if response.events] == [b"1"]

    with Store() as store:
        store.ask(story)


def test_a_watch_of_what_was_compacted_says_from_where_on_one_can_watch() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        for number in range(4):
            await client.put(b"a", b"%d" % number)
        await client.ask("KV", "Compact", revision=4)
        async with client.watch(b"a", start_revision=2) as watch:
            assert (await anext(watch)).created
            last = await anext(watch)
            assert (last.canceled, last.compact_revision) == (True, 4)

    with Store() as store:
        store.ask(story)


def test_large_revisions_come_whole_unless_fragments_are_wanted() -> None:
    """A transaction of a hundred large values is one response, or several that say so."""

    async def story(client: GrpcEtcdClient) -> None:
        async with client.watch(b"a", range_end=b"b") as watch:
            await watch.create(b"a", range_end=b"b", fragment=True)
            await anext(watch)
            await anext(watch)
            puts = [PutRequest(key=b"a%d" % n, value=bytes(14_000)) for n in range(100)]
            await client.txn(success=[RequestOp(request_put=put) for put in puts])
            responses = [await anext(watch)]
            while sum(len(response.events) for response in responses) < 200:
                responses.append(await anext(watch))
            whole = [response for response in responses if response.watch_id == 0]
            assert [(len(response.events), response.fragment) for response in whole] == [
                (100, False)
            ]
            parts = [response for response in responses if response.watch_id == 1]
            assert [part.fragment for part in parts] == [True] * (len(parts) - 1) + [False]

    with Store() as store:
        store.ask(story)


@pytest.mark.slow
def test_a_large_deletion_is_answered_and_watched_with_what_was_there() -> None:
    """The answer is one message; fragments of a watch count the deleted values, too."""
    count, size = 120, 30_000

    async def story(client: GrpcEtcdClient) -> None:
        for number in range(count):
            await client.put(b"a%03d" % number, b"%d" % number * size)
        async with client.watch(b"a", range_end=b"b", prev_kv=True) as watch:
            await watch.create(b"a", range_end=b"b", prev_kv=True, fragment=True)
            await anext(watch)
            await anext(watch)
            deleted = await client.ask("KV", "DeleteRange", key=b"a", range_end=b"b", prev_kv=True)
            events: dict[int, list[bytes]] = {0: [], 1: []}
            while sum(map(len, events.values())) < 2 * count:
                response = await anext(watch)
                found = [event.prev_kv.value for event in response.events]
                events[response.watch_id] += found
                assert response.watch_id == 0 or sum(map(len, found)) <= 1 << 20
        values = [b"%d" % number * size for number in range(count)]
        assert deleted.deleted == count
        assert [kv.value for kv in deleted.prev_kvs] == values
        assert events == {0: values, 1: values}

    with Store() as store:
        store.ask(story)


def test_a_lease_is_kept_alive_and_takes_its_keys_along() -> None:
    """One that is not there has no time to live, and that is no error."""

    async def story(client: GrpcEtcdClient) -> None:
        lease = (await client.ask("Lease", "LeaseGrant", TTL=3)).ID
        await client.put(b"a", b"1", lease=lease)
        for _ in range(4):
            assert (await client.keep_alive_once(lease)).TTL == 3
            await sleep(2)
        assert (await client.keep_alive_once(4711)).TTL == 0
        assert (await client.get(b"a")).count == 1
        await sleep(10)
        assert (await client.get(b"a")).count == 0
        assert (await client.ask("Lease", "LeaseTimeToLive", ID=lease)).TTL == -1

    with Store() as store:
        store.ask(story)


@pytest.mark.slow
def test_without_a_quorum_a_write_ends_when_etcd_would_end_it() -> None:
    """After seven seconds, as unavailable; a client that requires a leader hears of it."""

    async def story(client: GrpcEtcdClient) -> None:
        began = current_time()
        with pytest.raises(GrpcError, match="etcdserver: request timed out") as caught:
            await client.put(b"a", b"1")
        assert caught.value.code is StatusCode.UNAVAILABLE
        assert 7 <= current_time() - began < 8

    async def watching(client: GrpcEtcdClient) -> None:
        async with client.watch(b"a", require_leader=True) as watch:
            with pytest.raises(GrpcError, match="etcdserver: no leader"):
                await anext(watch)
        async with client.watch(b"a") as watch:
            await anext(watch)
            with move_on_after(30):
                await anext(watch)
                pytest.fail("nothing happened, and yet there is a response")

    with Store(3) as store:
        leader = store.wait_for_leader()
        follower = next(name for name in store.names if name != leader)
        for name in store.names:
            if name != follower:
                store.world.crash(name)
        store.ask_without_leader(story, follower)
        store.ask_without_leader(watching, follower)


def test_the_same_seed_makes_the_same_run() -> None:
    """Down to every byte on the wire."""

    async def story(client: GrpcEtcdClient) -> None:
        for number in range(20):
            await client.put(b"a%d" % number, bytes(number))

    def digest() -> str:
        with Store(3, seed=5) as store:
            store.ask(story)
            return str(store.world.digest)

    assert digest() == digest()


@pytest.mark.slow
def test_a_range_of_thirty_megabytes_is_answered() -> None:
    """In one message, as by etcd, while others are served."""

    async def story(client: GrpcEtcdClient) -> None:
        for number in range(24):
            await client.put(b"large%02d" % number, bytes([number]) * 1_300_000)
        found = await client.get(b"large", range_end=b"largf")
        assert [len(kv.value) for kv in found.kvs] == [1_300_000] * 24
        deleted = await client.delete(b"large", range_end=b"largf", prev_kv=True)
        assert sum(len(kv.value) for kv in deleted.prev_kvs) == 24 * 1_300_000

    with Store() as store:
        store.ask(story)
        assert store.world.hosts["m1"].system.failures == 0


def test_a_range_beyond_what_a_member_sends_at_once_arrives_in_one_answer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """As of one revision, whatever its size; one that is sorted otherwise is refused."""
    for name in ("RANGE_COST_MAX", "PAGE_COST_MAX"):
        monkeypatch.setattr(f"kactors.etcd.server.kv_service.{name}", 100_000)

    async def story(client: GrpcEtcdClient) -> None:
        for number in range(60):
            await client.put(b"large/%02d" % number, bytes([number]) * 5_000)
        whole = await client.get(b"large/", range_end=b"large0")
        assert [kv.value[0] for kv in whole.kvs] == list(range(60))
        assert (whole.count, whole.more, whole.header.revision) == (60, False, 61)
        some = await client.get(b"large/", range_end=b"large0", limit=50)
        assert (len(some.kvs), some.count, some.more) == (50, 60, True)
        with pytest.raises(GrpcError, match="trying to send message larger than max") as caught:
            await client.get(b"large/", range_end=b"large0", sort_order=2)
        assert caught.value.code == StatusCode.RESOURCE_EXHAUSTED

    with Store(3) as store:
        store.ask(story)
