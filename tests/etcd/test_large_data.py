"""Large backlogs, answers and events: the cluster goes on serving, and no member ends."""

import os
from collections.abc import Callable
from typing import Any

import pytest

from kactors.actors import AnswerTooLargeError
from kactors.etcd.client import EtcdClient
from kactors.etcd.messages import Range, Txn, Watch
from kactors.etcd.server import kv_service
from kactors.faults import At, For, Isolate
from kactors.runtime import open_nursery
from tests.etcd.cluster import Cluster

pytestmark = pytest.mark.slow

MB = 1_000_000
#: Of a megabyte each: more than one envelope holds (8 MiB).
MANY = int(os.environ.get("KACTORS_LARGE_MB", "12"))


async def fill(client: EtcdClient, count: int = MANY, size: int = MB) -> None:
    """Put so many values of so many bytes."""
    for number in range(count):
        await client.put(b"large/%04d" % number, bytes([number % 256]) * size)


def assert_all_live(cluster: Cluster) -> None:
    """Check that no member has ended, and that all of them hold the same."""
    assert cluster.world.given_up == []
    cluster.await_agreement()


def test_a_member_that_was_away_gets_the_log_in_pieces() -> None:
    """The leader that sends 12 MB to it stays the leader."""
    with Cluster(3, seed=1) as cluster:
        leader = cluster.wait_for_leader()
        away = next(name for name in cluster.names if name != leader)
        cluster.inject(Isolate(away, start=At(0), end=For(20)))
        cluster.run(fill)
        cluster.world.run_for(25)
        assert_all_live(cluster)
        assert cluster.leader() == leader


def test_a_new_member_gets_what_was_written_before_it_came() -> None:
    """From the log, or from a snapshot if the log is too short."""
    with Cluster(3, seed=2, snapshot_bytes=4 * MB, catch_up_bytes=2 * MB) as cluster:
        cluster.wait_for_leader()
        cluster.run(fill)

        async def add(client: EtcdClient) -> None:
            await client.member_add("actor://m4/etcd")

        cluster.run(add)
        cluster.add("m4")
        assert_all_live(cluster)


def test_the_log_that_a_member_keeps_is_bounded_in_bytes() -> None:
    """A few large values are reason enough for a snapshot."""
    with Cluster(1, seed=3, snapshot_bytes=4 * MB, catch_up_bytes=2 * MB) as cluster:
        cluster.wait_for_leader()
        cluster.run(fill, 30)
        cluster.world.run_for(1)
        status = cluster.member("m1").raft_status
        assert status is not None
        assert status.last_index - status.first_index < 16


Ask = Callable[[EtcdClient], Any]


async def read_all(client: EtcdClient) -> int:
    """Read all in one range."""
    return len((await client.range(Range(b"large/", b"large0"))).kvs)


async def read_in_txn(client: EtcdClient) -> int:
    """Read all in one transaction."""
    answer = await client.txn(Txn((), (Range(b"large/", b"large0"),), ()))
    return len(answer.responses[0].kvs)


async def delete_all(client: EtcdClient) -> int:
    """Delete all, and ask what was there."""
    return len((await client.delete(b"large/", b"large0", prev_kv=True)).prev_kvs)


@pytest.mark.parametrize("ask", [read_all, read_in_txn, delete_all])
def test_an_answer_beyond_one_envelope_arrives(ask: Ask) -> None:
    """The member that sends it lives."""
    with Cluster(3, seed=4) as cluster:
        cluster.wait_for_leader()
        cluster.run(fill)
        assert cluster.run(ask) == MANY
        assert_all_live(cluster)


@pytest.mark.parametrize("fragment", [False, True])
def test_a_watch_gets_a_revision_beyond_one_envelope(fragment: bool) -> None:
    """All events of one deletion, with what was there, in one response."""
    with Cluster(3, seed=5) as cluster:
        cluster.wait_for_leader()
        cluster.run(fill)

        async def story(client: EtcdClient) -> tuple[int, int]:
            revision = (await client.delete(b"large/", b"large0")).header.revision
            request = Watch(b"large/", b"large0", revision, prev_kv=True, fragment=fragment)
            async with client.watch(request) as watch:
                response = await anext(watch)
            assert response.header.revision == revision
            assert sum(len(event.prev_kv.value) for event in response.events) == MANY * MB
            return len(response.events), watch.resumed

        assert cluster.run(story) == (MANY, 0)
        assert_all_live(cluster)


@pytest.mark.parametrize("limit", [0, pytest.param(11, marks=pytest.mark.nightly), 3])
def test_a_range_beyond_all_bounds_is_read_in_pages(
    limit: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As of one revision, whatever is written meanwhile; other readers are told to ask for less."""
    monkeypatch.setattr(kv_service, "PAGE_COST_MAX", 200_000)
    with Cluster(3, seed=6) as cluster:
        cluster.wait_for_leader()

        async def story(client: EtcdClient) -> tuple[int, bool, int]:
            await fill(client, 60, 5_000)
            with pytest.raises(AnswerTooLargeError, match="ask for less"):
                await client.session.read(Range(b"large/", b"large0"))
            async with open_nursery() as nursery:
                nursery.start_soon(fill, client, 90, 10)
                answer = await client.range(Range(b"large/", b"large0", limit))
            assert {len(kv.value) for kv in answer.kvs} <= {5_000, 10}
            assert max(kv.mod_revision for kv in answer.kvs) <= answer.header.revision
            return len(answer.kvs), answer.more, answer.count

        kvs, more, count = cluster.run(story)
        assert kvs == (limit or count)
        assert more == bool(limit)
