"""Rights at the members of a cluster, in virtual time."""

import pytest

from kactors.etcd.auth.errors import UserEmpty
from kactors.etcd.client import EtcdClient
from kactors.etcd.errors import EtcdError, PermissionDenied
from kactors.etcd.grpc.client import GrpcEtcdClient
from kactors.etcd.grpc.messages import MESSAGES
from kactors.etcd.messages import Put, Txn
from kactors.transport.grpc import GrpcError, StatusCode
from tests.etcd.grpc.store import Store

Permission = MESSAGES["Permission"]


async def set_up(client: GrpcEtcdClient) -> None:
    """Add ``root``, and ``alice``, who may read and write what begins with an a; then begin."""
    await client.ask("Auth", "UserAdd", name="root", password="r")
    await client.ask("Auth", "UserGrantRole", user="root", role="root")
    await client.ask("Auth", "RoleAdd", name="a-keeper")
    everything = Permission(permType=2, key=b"a", range_end=b"b")
    await client.ask("Auth", "RoleGrantPermission", name="a-keeper", perm=everything)
    await client.ask("Auth", "UserAdd", name="alice", password="s")
    await client.ask("Auth", "UserGrantRole", user="alice", role="a-keeper")
    await client.ask("Auth", "AuthEnable")


async def refused(client: GrpcEtcdClient, *what: str, **fields: object) -> tuple[int, str]:
    """Return with which code and words something is refused."""
    with pytest.raises(GrpcError) as caught:
        await client.ask(*what, **fields)
    return int(caught.value.code), caught.value.text


DENIED = (7, "etcdserver: permission denied")


@pytest.mark.slow
def test_users_may_do_what_their_roles_allow_at_every_member() -> None:
    """Leaders and followers agree; a revoked right is gone at once, everywhere."""

    async def as_alice(client: GrpcEtcdClient) -> None:
        nobody = (3, "etcdserver: user name is empty")
        assert await refused(client, "KV", "Put", key=b"a1") == nobody
        await client.log_in("alice", "s")
        await client.put(b"a1", b"1", prev_kv=True)
        assert (await client.get(b"a", range_end=b"b")).count == 1
        assert await refused(client, "KV", "Put", key=b"b1") == DENIED
        assert await refused(client, "KV", "Range", key=b"a", range_end=b"\0") == DENIED
        write = MESSAGES["RequestOp"](request_put=MESSAGES["PutRequest"](key=b"b1"))
        assert await refused(client, "KV", "Txn", failure=[write]) == DENIED
        assert await refused(client, "Auth", "UserList") == DENIED
        assert await refused(client, "Maintenance", "Defragment") == DENIED
        assert list((await client.ask("Auth", "UserGet", name="alice")).roles) == ["a-keeper"]
        async with client.watch(b"b") as watch:
            response = await anext(watch)
            assert (response.canceled, "permission denied" in response.cancel_reason) == (
                True,
                True,
            )

    async def revoke(client: GrpcEtcdClient) -> None:
        await client.log_in("root", "r")
        await client.ask("Auth", "UserRevokeRole", name="alice", role="a-keeper")

    async def as_alice_without(client: GrpcEtcdClient) -> None:
        await client.log_in("alice", "s")
        assert await refused(client, "KV", "Range", key=b"a1") == DENIED
        assert await refused(client, "KV", "Put", key=b"a1") == DENIED

    with Store(3) as store:
        store.ask(set_up)
        for name in store.names:
            store.ask(as_alice, name)
        store.ask(revoke, "m2")
        for name in store.names:
            store.ask(as_alice_without, name)


@pytest.mark.slow
def test_a_password_that_has_changed_ends_the_tokens_of_its_user() -> None:
    """Clients are told to log in again."""

    async def story(client: GrpcEtcdClient) -> None:
        await set_up(client)
        await client.log_in("alice", "s")
        async with GrpcEtcdClient.connected("m1") as root:
            await root.log_in("root", "r")
            await root.ask("Auth", "UserChangePassword", name="alice", password="t")
        code, text = await refused(client, "KV", "Range", key=b"a1")
        assert (code, text) == (StatusCode.UNAUTHENTICATED, "etcdserver: invalid auth token")
        with pytest.raises(GrpcError, match="authentication failed"):
            await client.log_in("alice", "s")
        await client.log_in("alice", "t")
        await client.get(b"a1")

    with Store() as store:
        store.ask(story)


def test_our_own_clients_are_users_by_the_names_of_their_hosts() -> None:
    """The cluster's own hosts go on as they were."""

    async def add_client(client: GrpcEtcdClient) -> None:
        await client.log_in("root", "r")
        await client.ask("Auth", "UserAdd", name="client", options={"no_password": True})
        await client.ask("Auth", "UserGrantRole", user="client", role="a-keeper")

    async def write(client: EtcdClient, key: bytes) -> EtcdError | None:
        try:
            await client.put(key, b"1")
        except EtcdError as error:
            return error
        return None

    async def write_together(client: EtcdClient, *keys: bytes) -> EtcdError | None:
        try:
            await client.txns([Txn(success=(Put(key),)) for key in keys])
        except EtcdError as error:
            return error
        return None

    with Store(3) as store:
        store.ask(set_up)
        assert isinstance(store.run(write, b"a1"), PermissionDenied)
        store.ask(add_client)
        assert store.run(write, b"a1") is None
        assert isinstance(store.run(write, b"b1"), PermissionDenied)
        assert not isinstance(store.run(write, b"b1"), UserEmpty)
        assert store.run(write_together, b"a1", b"a2") is None
        assert isinstance(store.run(write_together, b"a1", b"b1"), PermissionDenied)


@pytest.mark.slow
def test_rights_outlive_snapshots_and_restarts() -> None:
    async def fill(client: GrpcEtcdClient) -> None:
        await set_up(client)
        await client.log_in("alice", "s")
        for number in range(60):
            await client.put(b"a%d" % number, b"1")

    async def check(client: GrpcEtcdClient) -> None:
        await client.log_in("alice", "s")
        assert await refused(client, "KV", "Put", key=b"b1") == DENIED

    with Store(3, snapshot_entries=20, catch_up_entries=0) as store:
        store.wait_for_leader()
        store.world.crash("m3")
        store.ask(fill)
        store.world.hosts["m3"].machine.restart()
        store.await_agreement()
        for name in ("m1", "m2"):
            store.world.crash(name)
            store.world.hosts[name].machine.restart()
        store.await_agreement()
        for name in store.names:
            store.ask(check, name)


def test_a_user_without_a_password_does_not_get_one_by_a_change() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        await client.ask("Auth", "UserAdd", name="bob", options={"no_password": True})
        await client.ask("Auth", "UserChangePassword", name="bob", password="t")
        await set_up(client)
        with pytest.raises(GrpcError, match="no password user"):
            await client.log_in("bob", "t")

    with Store() as store:
        store.ask(story)


@pytest.mark.parametrize("scheme", ["", "Bearer "])
def test_a_token_may_come_in_the_authorization_header(scheme: str) -> None:
    async def story(client: GrpcEtcdClient) -> None:
        await set_up(client)
        answer = await client.ask("Auth", "Authenticate", name="alice", password="s")
        client._metadata = (("authorization", scheme + answer.token),)
        await client.put(b"a1", b"1")

    with Store() as store:
        store.ask(story)


def test_every_member_lists_alarms_only_after_a_login() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        assert await refused(client, "Maintenance", "Alarm") == (3, str(UserEmpty()))

    with Store(3) as store:
        store.ask(set_up)
        store.await_agreement()
        for name in store.names:
            store.ask(story, name)
