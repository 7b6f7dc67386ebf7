"""Clients of one member that does not lead: it shows whatever it has acknowledged.

Source: ``server/etcdserver/v3_server.go`` of etcd, which answers a request when the member that
took it has applied it.
"""

from collections.abc import Awaitable, Callable

import pytest

from kactors.etcd.grpc.client import GrpcEtcdClient
from kactors.runtime import move_on_after
from kactors.transport.grpc import GrpcError
from tests.etcd.grpc.store import Store

pytestmark = pytest.mark.slow

ROUNDS = 20

Write = Callable[[GrpcEtcdClient, int], Awaitable[bool]]
"""Writes in round ``n``; returns whether the same member shows it at once."""


async def put(client: GrpcEtcdClient, n: int) -> bool:
    """A put, seen by a read of the member's own state."""
    answer = await client.put(b"k", b"%d" % n)
    found = await client.get(b"k", serializable=True)
    assert answer.header.member_id == found.header.member_id
    return bool(found.kvs[0].value == b"%d" % n)


async def delete(client: GrpcEtcdClient, n: int) -> bool:
    """A deletion."""
    await client.put(b"k%d" % n, b"")
    await client.delete(b"k%d" % n)
    return not (await client.get(b"k%d" % n, serializable=True)).kvs


async def watch(client: GrpcEtcdClient, n: int) -> bool:
    """A watch begins after what was put before it."""
    await client.put(b"k", b"%d" % n)
    async with client.watch(b"k") as watching:
        await anext(watching)
        with move_on_after(0.2) as waited:
            await anext(watching)
        return waited.cancelled_caught


async def compact(client: GrpcEtcdClient, n: int) -> bool:
    """What was compacted cannot be read."""
    del n
    revision = (await client.put(b"k", b"")).header.revision
    await client.ask("KV", "Compact", revision=revision)
    try:
        await client.get(b"k", serializable=True, revision=revision - 1)
    except GrpcError as error:
        return "compacted" in error.text
    return False


async def revoke_lease(client: GrpcEtcdClient, n: int) -> bool:
    """The keys of a lease go with it."""
    await client.ask("Lease", "LeaseGrant", ID=n + 1, TTL=60)
    await client.put(b"leased", b"", lease=n + 1)
    await client.ask("Lease", "LeaseRevoke", ID=n + 1)
    return not (await client.get(b"leased", serializable=True)).kvs


async def add_member(client: GrpcEtcdClient, n: int) -> bool:
    """A member that was added is in the member's own list, and gone once it is removed."""
    url = f"http://x{n}:2380"
    added = await client.ask("Cluster", "MemberAdd", peerURLs=[url], isLearner=True)
    listed = await client.ask("Cluster", "MemberList", linearizable=False)
    await client.ask("Cluster", "MemberRemove", ID=added.member.ID)
    left = await client.ask("Cluster", "MemberList", linearizable=False)
    return (len(listed.members), len(left.members)) == (4, 3)


@pytest.mark.parametrize("write", [put, delete, watch, compact, revoke_lease, add_member])
def test_a_follower_shows_what_it_has_acknowledged(write: Write) -> None:
    async def story(client: GrpcEtcdClient) -> int:
        return sum([not await write(client, n) for n in range(ROUNDS)])

    with Store(3) as store:
        leader = store.wait_for_leader()
        follower = next(name for name in store.names if name != leader)
        assert store.ask(story, follower) == 0


def test_a_revoked_right_reads_no_more() -> None:
    async def story(client: GrpcEtcdClient) -> list[str]:
        await client.put(b"k", b"")
        for user in ("root", "ann"):
            await client.ask("Auth", "UserAdd", name=user, password="x")
            await client.ask("Auth", "RoleAdd", name=user)
            await client.ask("Auth", "UserGrantRole", user=user, role=user)
        permission = {"permType": 0, "key": b"k"}
        await client.ask("Auth", "RoleGrantPermission", name="ann", perm=permission)
        await client.ask("Auth", "AuthEnable")
        told = []
        async with GrpcEtcdClient.connected(follower) as ann:
            for _ in range(ROUNDS):
                await client.log_in("root", "x")
                await ann.log_in("ann", "x")
                await ann.get(b"k", serializable=True)
                await client.ask("Auth", "RoleRevokePermission", role="ann", key=b"k")
                try:
                    await ann.get(b"k", serializable=True)
                except GrpcError as error:
                    told.append(error.text)
                await client.ask("Auth", "RoleGrantPermission", name="ann", perm=permission)
        return told

    with Store(3) as store:
        leader = store.wait_for_leader()
        follower = next(name for name in store.names if name != leader)
        assert store.ask(story, follower) == ["etcdserver: permission denied"] * ROUNDS
