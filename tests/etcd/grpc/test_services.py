"""The answers of the gRPC services to unusual requests, and to those that fail halfway.

Source: ``server/etcdserver/api/v3rpc`` and ``client/v3/concurrency`` of etcd.
"""

from typing import Any

import pytest

from kactors.etcd.grpc.client import GrpcEtcdClient
from kactors.etcd.grpc.maintenance import _encode_status
from kactors.etcd.grpc.turns import Turns, refusal
from kactors.etcd.messages import CompareTarget, Header, Range, StatusResponse
from kactors.etcd.server import kv_service
from kactors.transport.grpc import GrpcError, StatusCode
from tests.etcd.grpc.store import Store


async def enable_authentication(client: GrpcEtcdClient) -> None:
    """Add the user root, and require a login."""
    await client.ask("Auth", "UserAdd", name="root", password="x")
    await client.ask("Auth", "RoleAdd", name="root")
    await client.ask("Auth", "UserGrantRole", user="root", role="root")
    await client.ask("Auth", "AuthEnable")


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("whole_host", [True, False])
def test_a_keep_alive_at_a_follower_survives_the_crash_of_the_leader(
    whole_host: bool, seed: int
) -> None:
    async def story(client: GrpcEtcdClient) -> None:
        granted = await client.ask("Lease", "LeaseGrant", TTL=2)
        if whole_host:
            store.world.crash(leader)
        else:
            store.member(leader).life.system.kill("etcd", "a crash")
        assert (await client.keep_alive_once(granted.ID)).TTL == 2

    with Store(3, seed=seed) as store:
        leader = store.wait_for_leader()
        store.ask(story, next(name for name in store.names if name != leader))


def test_a_snapshot_without_a_login_is_refused_as_by_etcd() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        await enable_authentication(client)
        with pytest.raises(GrpcError, match=r"^etcdserver: user name is empty") as refused:
            await client.ask("Maintenance", "Snapshot")
        assert refused.value.code == StatusCode.INVALID_ARGUMENT

    with Store() as store:
        store.ask(story)


def test_a_watch_that_may_not_resume_is_cancelled_under_its_own_id() -> None:
    """A revision that is too large for the hub makes the watch open a stream again."""

    async def story(client: GrpcEtcdClient) -> None:
        async with client.watch(b"a", range_end=b"c", watch_id=7) as watch:
            await anext(watch)
            await enable_authentication(client)
            await client.log_in("root", "x")
            puts = [{"request_put": {"key": key, "value": bytes(600_000)}} for key in (b"a", b"b")]
            await client.txn(success=puts)
            last = await anext(watch)
        assert (last.watch_id, last.created, last.canceled) == (7, False, True)
        assert last.cancel_reason == (
            "rpc error: code = InvalidArgument desc = etcdserver: user name is empty"
        )

    with Store() as store:
        store.ask(story)


def test_the_operand_of_another_target_counts_as_zero() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        compare = {"key": b"absent", "target": CompareTarget.MOD, "version": 5}
        assert (await client.txn(compare=[compare])).succeeded

    with Store() as store:
        store.ask(story)


@pytest.mark.parametrize(("limit", "more"), [(-1, False), (0, False), (5, True), (6, False)])
def test_a_range_in_pages_has_more_only_if_its_last_page_has(
    limit: int, more: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kv_service, "PAGE_COST_MAX", 1500)

    async def story(client: GrpcEtcdClient) -> None:
        for number in range(6):
            await client.put(b"a%d" % number, b"")
        answer = await client.get(b"a", range_end=b"b", limit=limit)
        assert (len(answer.kvs), answer.more) == (6 - more, more)

    with Store() as store:
        store.ask(story)


def test_the_raft_index_of_a_status_is_the_committed_one() -> None:
    status = StatusResponse(Header(), raft_index=9, raft_committed_index=7)
    assert _encode_status(status).raftIndex == 7


def test_a_lock_whose_last_read_fails_is_not_held(monkeypatch: pytest.MonkeyPatch) -> None:
    ask = Turns.ask

    async def fail_at_the_end(turns: Turns, request: Any) -> Any:
        if request == Range(b"door/2"):
            raise refusal("etcdserver: request timed out")
        return await ask(turns, request)

    monkeypatch.setattr(Turns, "ask", fail_at_the_end)

    async def story(client: GrpcEtcdClient) -> None:
        await client.ask("Lease", "LeaseGrant", ID=1, TTL=2)
        await client.ask("Lease", "LeaseGrant", ID=2, TTL=60)
        await client.ask("Lock", "Lock", name=b"door", lease=1)
        with pytest.raises(GrpcError, match="timed out"):
            await client.ask("Lock", "Lock", name=b"door", lease=2)
        assert not (await client.get(b"door/2")).kvs

    with Store() as store:
        store.ask(story)
