"""The tables of etcd's own tests, asked at a follower.

Source: ``tests/common`` of etcd (Apache License 2.0): ``kv_test.go``, ``watch_test.go``,
``txn_test.go``, ``compact_test.go``, ``role_test.go``, ``user_test.go``.
"""

from collections.abc import Iterator
from typing import Any

import pytest

from kactors.etcd.grpc.client import GrpcEtcdClient
from kactors.etcd.grpc.messages import MESSAGES
from kactors.etcd.key_range import prefix_end
from kactors.transport.grpc import GrpcError
from tests.etcd.grpc.store import Store

ALL = {"key": b"\0", "range_end": b"\0"}
KEY, VERSION, CREATE, MOD, VALUE = range(5)
ASCEND, DESCEND = 1, 2
Request: Any = MESSAGES["RequestOp"]
PutRequest: Any = MESSAGES["PutRequest"]
RangeRequest: Any = MESSAGES["RangeRequest"]
Compare: Any = MESSAGES["Compare"]

#: Written in this order from revision 2 on.
PUTS = ["a=aa1", "b=a", "c=ac1", "c=ac2", "c=aac", "foo=bar", "foo/abc=0", "fop=s"]

#: The options of a range; the keys that come, with versions; count, if it is another number.
RANGES: list[tuple[dict[str, Any], str, int | None]] = [
    ({"key": b"a"}, "a1", None),
    ({"key": b"a", "serializable": True}, "a1", None),
    ({"key": b"a", "range_end": b"c"}, "a1 b1", None),
    (ALL, "a1 b1 c3 foo1 foo/abc1 fop1", None),
    ({"key": b"a", "range_end": b"x"}, "a1 b1 c3 foo1 foo/abc1 fop1", None),
    (ALL | {"revision": 4}, "a1 b1 c1", None),
    ({"key": b"a", "count_only": True}, "", 1),
    ({"key": b"foo", "range_end": b"fop"}, "foo1 foo/abc1", None),
    ({"key": b"foo", "range_end": b"\0"}, "foo1 foo/abc1 fop1", None),
    (ALL | {"limit": 2}, "a1 b1", 6),
    (ALL | {"sort_order": ASCEND, "sort_target": MOD}, "a1 b1 c3 foo1 foo/abc1 fop1", None),
    (ALL | {"sort_order": ASCEND, "sort_target": VERSION}, "a1 b1 foo1 foo/abc1 fop1 c3", None),
    (ALL | {"sort_order": ASCEND, "sort_target": KEY, "limit": 2}, "a1 b1", 6),
    (
        {"key": b"b", "range_end": b"z", "sort_order": DESCEND, "sort_target": KEY, "limit": 2},
        "fop1 foo/abc1",
        5,
    ),
    (ALL | {"sort_target": CREATE}, "a1 b1 c3 foo1 foo/abc1 fop1", None),
    (ALL | {"sort_order": DESCEND, "sort_target": CREATE}, "fop1 foo/abc1 foo1 c3 b1 a1", None),
    (ALL | {"sort_order": DESCEND, "sort_target": KEY}, "fop1 foo/abc1 foo1 c3 b1 a1", None),
    (ALL | {"sort_target": VALUE}, "foo/abc1 b1 a1 c3 foo1 fop1", None),
    (ALL | {"sort_order": ASCEND, "sort_target": VALUE}, "foo/abc1 b1 a1 c3 foo1 fop1", None),
    (ALL | {"sort_order": DESCEND, "sort_target": VALUE}, "fop1 foo1 c3 a1 b1 foo/abc1", None),
    (ALL | {"sort_order": DESCEND}, "fop1 foo/abc1 foo1 c3 b1 a1", None),
    ({"key": b"c", "revision": 4}, "c1", None),
    ({"key": b"c", "revision": 5}, "c2", None),
    ({"key": b"c", "revision": 6}, "c3", None),
    ({"key": b"c"}, "c3", None),
    (ALL | {"min_mod_revision": 4, "sort_target": MOD}, "c3 foo1 foo/abc1 fop1", 6),
    (ALL | {"max_mod_revision": 5, "sort_order": DESCEND}, "b1 a1", 6),
    (
        ALL | {"min_create_revision": 4, "sort_order": DESCEND, "sort_target": VERSION},
        "c3 foo1 foo/abc1 fop1",
        6,
    ),
    (
        ALL | {"max_create_revision": 7, "sort_order": DESCEND, "sort_target": VALUE},
        "foo1 c3 a1 b1",
        6,
    ),
]

#: What is deleted of a, b, c, c/abc and d; what is left.
DELETIONS = [
    (ALL, ""),
    ({"key": b"a", "range_end": b"c"}, "c c/abc d"),
    ({"key": b"c"}, "a b c/abc d"),
    ({"key": b"c", "range_end": b"d"}, "a b d"),
    ({"key": b"c", "range_end": b"\0"}, "a b"),
    ({"key": b"e"}, "a b c c/abc d"),
]

#: What is put, from which revision after the present one what is watched, and the values that come.
WATCHES = [
    ("bar=1 bar=2 bar=3", 2, b"bar", b"", "2 3"),
    ("sample=v", 0, b"sample", b"", "v"),
    ("foo1=1 foo2=2 foo3=3", 0, b"foo", b"fop", "1 2 3"),
    ("key1=1 key3=3 key2=2", 0, b"key", b"key3", "1 2"),
]

#: The service, its method, the fields of the request, and what a refusal says.
REFUSALS: list[tuple[str, dict[str, Any], str]] = [
    ("RoleAdd", {"name": "role"}, ""),
    ("RoleAdd", {"name": "role"}, "etcdserver: role name already exists"),
    ("RoleAdd", {"name": ""}, "etcdserver: role name is empty"),
    ("RoleAdd", {"name": "root"}, ""),
    ("RoleGrantPermission", {"name": "root", "perm": {"permType": 2, "key": b"foo"}}, ""),
    ("RoleGrantPermission", {"name": "role", "perm": {"permType": 0, "key": b"bar"}}, ""),
    ("RoleGrantPermission", {"name": "role", "perm": {"permType": 1, "key": b"bar"}}, ""),
    (
        "RoleGrantPermission",
        {"name": "role", "perm": {"permType": 2, "key": b"bar", "range_end": b"foo"}},
        "",
    ),
    (
        "RoleRevokePermission",
        {"role": "role", "key": b"foo"},
        "etcdserver: permission is not granted to the role",
    ),
    ("RoleRevokePermission", {"role": "role", "key": b"bar", "range_end": b"foo"}, ""),
    ("RoleDelete", {"role": "role"}, ""),
    ("UserAdd", {"name": "", "password": "x"}, "etcdserver: user name is empty"),
    ("UserAdd", {"name": "bare", "options": {"no_password": True}}, ""),
    ("UserAdd", {"name": "empty", "password": ""}, ""),
    ("UserAdd", {"name": "barb", "password": "x"}, ""),
    ("UserAdd", {"name": "barb", "password": "x"}, "etcdserver: user name already exists"),
    ("UserChangePassword", {"name": "barb", "password": "y"}, ""),
    ("UserChangePassword", {"name": "no", "password": "y"}, "etcdserver: user name not found"),
    ("UserDelete", {"name": "barb"}, ""),
    ("UserDelete", {"name": "barb"}, "etcdserver: user name not found"),
]


@pytest.fixture
def store() -> Iterator[Store]:
    """A cluster of three members."""
    with Store(3) as store:
        yield store


def follower_of(store: Store) -> str:
    """Return the name of a member that does not lead."""
    leader = store.wait_for_leader()
    return next(name for name in store.names if name != leader)


async def put_all(client: GrpcEtcdClient, puts: list[str]) -> None:
    """Put ``key=value`` one after the other."""
    for put in puts:
        key, _, value = put.partition("=")
        await client.put(key.encode(), value.encode())


def test_ranges(store: Store) -> None:
    """Order, limits, bounds of revisions; and all of it once more without the values."""

    async def story(client: GrpcEtcdClient) -> None:
        await put_all(client, PUTS)
        for options, wanted, count in RANGES:
            for keys_only in (False, True)[: 2 - options.get("count_only", False)]:
                found = await client.ask("KV", "Range", keys_only=keys_only, **options)
                told = " ".join(f"{kv.key.decode()}{kv.version}" for kv in found.kvs)
                assert told == wanted, options
                assert found.count == (len(found.kvs) if count is None else count), options
                assert found.more == ("limit" in options), options
                assert found.header.revision == 9
                assert all(bool(kv.value) is not keys_only for kv in found.kvs)

    store.ask(story, follower_of(store))


def test_deletions(store: Store) -> None:
    """The number of deleted keys, and what is left."""

    async def story(client: GrpcEtcdClient) -> None:
        for options, wanted in DELETIONS:
            await put_all(client, ["a=", "b=", "c=", "c/abc=", "d="])
            answer = await client.ask("KV", "DeleteRange", **options)
            left = [kv.key.decode() for kv in (await client.ask("KV", "Range", **ALL)).kvs]
            assert (" ".join(left), answer.deleted) == (wanted, 5 - len(left)), options

    store.ask(story, follower_of(store))


def test_watches(store: Store) -> None:
    """From a revision on, of a key, a prefix or a range; opened before the puts, and after them."""

    async def story(client: GrpcEtcdClient) -> None:
        for puts, offset, key, end, wanted in WATCHES:
            now = (await client.get(b"x")).header.revision
            options = {"range_end": end, "start_revision": now + max(1, offset)}
            async with client.watch(key, **options) as early:
                await put_all(client, puts.split())
                async with client.watch(key, **options) as late:
                    for watch in (early, late):
                        values: list[str] = []
                        while len(values) < len(wanted.split()):
                            events = (await anext(watch)).events
                            values += [event.kv.value.decode() for event in events]
                        assert " ".join(values) == wanted

    store.ask(story, follower_of(store))


def test_transactions_and_compactions(store: Store) -> None:
    """Each branch answers what it did; what was compacted is refused."""

    async def story(client: GrpcEtcdClient) -> None:
        await put_all(client, ["key1=value1", "key2=value2"])
        get = [Request(request_range=RangeRequest(key=key)) for key in (b"key1", b"key2")]
        put = Request(request_put=PutRequest(key=b'"a b"', value=b"\x23"))
        equal, less, unequal = 0, 2, 3
        rows = [
            ([(b"key1", unequal, VALUE - 1, b"value2"), (b"key2", unequal, 3, b"value1")], get, 1),
            ([(b"key1", equal, 0, 1), (b"key2", equal, 0, 1)], [*get, put], 1),
            ([(b'"a b"', equal, 0, 1)], [put], 1),
            ([(b"key", less, 0, 0)], [put], 0),
            ([(b"key1", unequal, 3, b"value1")], [put], 0),
        ]
        fields = ("version", "create_revision", "mod_revision", "value")
        for conditions, operations, succeeds in rows:
            compare = [
                Compare(key=key, result=result, target=target, **{fields[target]: operand})
                for key, result, target, operand in conditions
            ]
            answer = await client.txn(compare=compare, success=operations, failure=[put])
            assert answer.succeeded == bool(succeeds), conditions
            assert len(answer.responses) == (len(operations) if succeeds else 1)
        for physical in (False, True):
            revision = (await client.put(b"key1", b"")).header.revision
            await client.ask("KV", "Compact", revision=revision, physical=physical)
            for method, options in (
                ("Range", {"key": b"key1", "revision": revision - 1}),
                ("Compact", {"revision": revision - 2}),
            ):
                with pytest.raises(GrpcError, match="required revision has been compacted"):
                    await client.ask("KV", method, **options)

    store.ask(story, follower_of(store))


@pytest.mark.slow
def test_users_and_roles(store: Store) -> None:
    async def story(client: GrpcEtcdClient) -> None:
        for method, fields, wanted in REFUSALS:
            told = ""
            try:
                await client.ask("Auth", method, **fields)
            except GrpcError as error:
                told = error.text
            assert told == wanted, (method, fields)

    store.ask(story, follower_of(store))


def test_hashes_agree_after_compactions(store: Store) -> None:
    """On all members, whether the compact revision is a deletion or lies between two."""
    assert prefix_end(b"key") == b"kez"

    async def fill(client: GrpcEtcdClient) -> tuple[list[int], int]:
        deleted = []
        for _ in range(4):
            await put_all(client, ["key0=1", "key1=1", "key0=2"])
            deleted.append((await client.delete(b"key0")).header.revision)
        return deleted, (await client.put(b"key1", b"")).header.revision

    follower = follower_of(store)
    deleted, last = store.ask(fill, follower)
    for revision in (deleted[0], (deleted[1] + deleted[2]) // 2, last):

        async def compact(client: GrpcEtcdClient, revision: int = revision) -> None:
            await client.ask("KV", "Compact", revision=revision, physical=True)

        async def hashes(client: GrpcEtcdClient, revision: int = revision) -> list[tuple[int, int]]:
            answers = [
                await client.ask("Maintenance", "HashKV", revision=number)
                for number in range(revision, last + 1)
            ]
            return [(answer.hash, answer.compact_revision) for answer in answers]

        store.ask(compact, follower)
        store.await_agreement()
        first, *others = [store.ask(hashes, name) for name in store.names]
        assert all(other == first for other in others), revision
