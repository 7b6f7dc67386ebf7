"""Public reports of wrong or surprising behaviour of etcd, each played as it was reported."""

from collections.abc import Awaitable

import pytest

from kactors.etcd.grpc.client import GrpcEtcdClient, WatchStream
from kactors.runtime import move_on_after, sleep
from kactors.transport.grpc import GrpcError
from tests.etcd.grpc.store import Store

Seen = list[tuple[int, bytes, int]]


async def events(watch: WatchStream, seconds: float = 1.0) -> Seen:
    """Return revision, key and type of the events that come within some time."""
    found: Seen = []
    with move_on_after(seconds):
        async for response in watch:
            found += [
                (event.kv.mod_revision, event.kv.key, event.type) for event in response.events
            ]
    return found


def test_a_watch_of_the_future_stays_there_after_a_progress_request() -> None:
    """etcd#20221: after a progress notification it delivered what lay before its revision."""

    async def story(client: GrpcEtcdClient) -> Seen:
        async with client.watch(b"k", start_revision=8, progress_notify=True) as watch:
            for number in range(9):
                await client.put(b"k", b"")
                if number % 2:
                    await watch.ask_for_progress()
                await sleep(0.01)
            return await events(watch)

    with Store(progress_seconds=1.0) as store:
        assert store.ask(story) == [(8, b"k", 0), (9, b"k", 0), (10, b"k", 0)]


def test_a_compaction_at_a_deletion_keeps_its_event() -> None:
    """etcd#18089, etcd#19179: a watch from the compact revision missed the deletion at it."""

    async def story(client: GrpcEtcdClient) -> Seen:
        for key in (b"a", b"b", b"c"):
            await client.put(key, b"1")
        revision = (await client.delete(b"a")).header.revision
        await client.ask("KV", "Compact", revision=revision, physical=True)
        async with client.watch(b"a", range_end=b"z", start_revision=revision) as watch:
            await client.put(b"d", b"1")
            return await events(watch)

    with Store() as store:
        assert store.ask(story) == [(5, b"a", 1), (6, b"d", 0)]


def test_watches_that_begin_at_a_high_rate_miss_nothing() -> None:
    """etcd#20655: events between two revisions were dropped."""

    async def story(client: GrpcEtcdClient) -> list[Seen]:
        async with client.watch(b"k", start_revision=2) as watch:
            for number in range(1, 60):
                await watch.create(b"k", start_revision=number + 2, watch_id=number)
                await client.put(b"k", b"")
            found: dict[int, Seen] = {}
            with move_on_after(2.0):
                async for response in watch:
                    found.setdefault(response.watch_id, []).extend(
                        (event.kv.mod_revision, event.kv.key, event.type)
                        for event in response.events
                    )
            return [found.get(number, []) for number in range(60)]

    with Store() as store:
        for number, found in enumerate(store.ask(story)):
            first = max(2, number + 2)
            assert found == [(revision, b"k", 0) for revision in range(first, 61)], number


@pytest.mark.slow
def test_a_lease_that_was_revoked_cannot_be_renewed() -> None:
    """etcd#20615: success was answered for a lease that was gone."""

    async def story(client: GrpcEtcdClient) -> list[int]:
        times = []
        for number in range(1, 20):
            await client.ask("Lease", "LeaseGrant", ID=number, TTL=60)
            times.append((await client.keep_alive_once(number)).TTL)
            await client.ask("Lease", "LeaseRevoke", ID=number)
            times.append((await client.keep_alive_once(number)).TTL)
        return times

    with Store(3) as store:
        for name in store.names:
            assert store.ask(story, name) == [60, 0] * 19


def test_a_new_leader_gives_leases_their_whole_time_again() -> None:
    """etcd#20273: the remaining time went up; as upstream, so that no key goes early."""

    async def grant(client: GrpcEtcdClient) -> None:
        await client.ask("Lease", "LeaseGrant", ID=1, TTL=60)

    async def left(client: GrpcEtcdClient) -> int:
        return int((await client.ask("Lease", "LeaseTimeToLive", ID=1)).TTL)

    with Store(3) as store:
        store.ask(grant)
        store.world.run_for(40.0)
        leader = store.wait_for_leader()
        other = next(name for name in store.names if name != leader)
        assert store.ask(left, other) < 25
        store.world.hosts[leader].machine.crash()
        store.world.run_for(5.0)
        assert store.ask(left, other) > 50


async def refusal(work: Awaitable[object]) -> str:
    """Return why a call was refused; empty if it was not."""
    try:
        await work
    except GrpcError as error:
        return error.text
    return ""


def test_a_watch_from_a_negative_revision_is_refused() -> None:
    """etcd#20707: before the first compaction it was accepted, and read what there never was."""

    async def story(client: GrpcEtcdClient) -> tuple[bool, int, str]:
        async with client.watch(b"k", start_revision=-1) as watch:
            answer = await anext(watch)
            return answer.canceled, answer.watch_id, answer.cancel_reason

    with Store() as store:
        gone = "etcdserver: mvcc: required revision has been compacted"
        assert store.ask(story) == (True, -1, gone)


def test_a_learner_with_a_new_address_is_still_one() -> None:
    """etcd#21694: the list forgot it, so it could not be promoted, and a second one was let in."""

    async def story(client: GrpcEtcdClient) -> tuple[list[str], str]:
        first = await client.ask("Cluster", "MemberAdd", peerURLs=["http://x1:1"], isLearner=True)
        await client.ask("Cluster", "MemberUpdate", ID=first.member.ID, peerURLs=["http://x2:1"])
        members = (await client.ask("Cluster", "MemberList")).members
        second = client.ask("Cluster", "MemberAdd", peerURLs=["http://x3:1"], isLearner=True)
        return [
            url for member in members if member.isLearner for url in member.peerURLs
        ], await refusal(second)

    with Store(3) as store:
        urls, told = store.ask(story)
        assert urls == ["http://x2:1"]
        assert told == "etcdserver: too many learner members in cluster"


def test_a_transaction_that_reads_what_is_gone_changes_nothing() -> None:
    """etcd#21432: members that had compacted differently kept different keys of it."""

    async def story(client: GrpcEtcdClient) -> tuple[list[str], int]:
        for _ in range(5):
            await client.put(b"k", b"")
        await client.ask("KV", "Compact", revision=4)
        put = {"request_put": {"key": b"new"}}
        told = []
        for revision in (2, 99):
            read = {"request_range": {"key": b"k", "revision": revision}}
            told.append(await refusal(client.txn(success=[put, read])))
            told.append(
                await refusal(client.txn(success=[put, {"request_txn": {"success": [read]}}]))
            )
        return told, len((await client.get(b"new")).kvs)

    with Store(3) as store:
        gone = "etcdserver: mvcc: required revision has been compacted"
        ahead = "etcdserver: mvcc: required revision is a future revision"
        assert store.ask(story) == ([gone, gone, ahead, ahead], 0)
        store.await_agreement()
