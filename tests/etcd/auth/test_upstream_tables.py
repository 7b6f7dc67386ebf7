"""The tables of etcd's own tests about users, roles and rights.

Source: ``server/auth/store_test.go``, ``server/auth/range_perm_cache_test.go``,
``server/etcdserver/apply/auth_test.go`` and ``tests/common/auth_test.go`` of etcd (Apache License
2.0).
"""

from typing import get_args

import pytest

from kactors.etcd.auth.access import check_access, covers
from kactors.etcd.auth.service import check_permission
from kactors.etcd.auth.state import AuthState, Role, User
from kactors.etcd.errors import EtcdError
from kactors.etcd.key_range import KeyRange
from kactors.etcd.lease import Lessor
from kactors.etcd.messages import (
    Alarm,
    AlarmAction,
    Compact,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Operation,
    Put,
    Range,
    Txn,
)
from kactors.etcd.messages.auth import (
    AuthCommand,
    AuthDisable,
    AuthEnable,
    Permission,
    PermissionType,
    RoleAdd,
    RoleDelete,
    RoleGet,
    RoleGrantPermission,
    RoleList,
    UserAdd,
    UserChangePassword,
    UserDelete,
    UserGet,
    UserGrantRole,
    UserList,
    UserRevokeRole,
)
from kactors.etcd.messages.cluster import MemberList
from kactors.etcd.messages.lease import LeaseLeases, LeaseTimeToLive
from kactors.etcd.messages.maintenance import MoveLeader
from kactors.etcd.server.store import Command, Store

READ, WRITE, READWRITE = PermissionType
DENIED, EMPTY = "permission denied", "user name is empty"

#: Key and range end of a grant; whether it is one.
GRANTS = [
    (b"Keys", b"RangeEnd", True),
    (b"", b"RangeEnd", False),
    (b"Keys", b"", True),
    (b"a", b"a", False),
    (b"b", b"a", False),
    (b"", b"a", False),
    (b"", b"", False),
    (b"", b"\0", False),
    (b"\0", b"", True),
    (b"a", b"\0", True),
    (b"\0", b"\0", True),
]

#: Granted ranges, then the wanted one; a point stands without an end, ``*`` is no bound.
COVERED = [
    ("a-c x-z", "a-z", False),
    ("a-f c-d f-z", "a-z", True),
    ("a-d a-b c-f", "a-f", True),
    ("a-d a-b c-f", "a-*", False),
    ("a-*", "a-*", True),
    ("\0-*", "a-*", True),
    ("\0-*", "\0-*", True),
    ("a-c x-z", "f", False),
    ("a-f c-d f-z", "b", True),
    ("a-d a-b c-f", "d", True),
    ("a-d a-b c-f", "f", False),
    ("a-d a-b c-*", "f", True),
    ("a-d a-b \0-*", "f", True),
]

#: The user, what is asked, and the refusal; ``reader`` and ``writer`` have ``key`` to ``rangeEnd``.
REQUESTS: list[tuple[str, object, str]] = [
    ("reader", Put(b""), DENIED),
    ("writer", Put(b"key", b"1", prev_kv=True), DENIED),
    ("writer", Put(b"key", b"1"), ""),
    ("root", Put(b"key", b"1", prev_kv=True), ""),
    ("writer", Range(b""), DENIED),
    ("reader", Range(b"rangeEnd_outside"), DENIED),
    ("reader", Range(b"key", b"rangeEnd"), ""),
    ("reader", DeleteRange(b""), DENIED),
    ("writer", DeleteRange(b"rangeEnd_outside"), DENIED),
    ("writer", DeleteRange(b"key", b"rangeEnd", prev_kv=True), DENIED),
    ("writer", DeleteRange(b"key", b"rangeEnd"), ""),
    ("root", DeleteRange(b"key", b"rangeEnd", prev_kv=True), ""),
    ("writer", Txn((Compare(b"key", CompareTarget.VERSION, CompareResult.EQUAL, 0),)), DENIED),
    ("reader", Txn(success=(Put(b"key"),)), DENIED),
    ("root", Txn(success=(Put(b"key"),)), ""),
    ("writer", UserGet("reader"), DENIED),
    ("writer", UserGet("writer"), ""),
    ("root", UserGet("writer"), ""),
    ("writer", RoleGet("reader"), DENIED),
    ("writer", RoleGet("writer"), ""),
    ("root", RoleGet("writer"), ""),
    ("writer", LeaseGrant(10), ""),
    ("", LeaseGrant(10), EMPTY),
    ("", LeaseRevoke(1), EMPTY),
    ("", LeaseKeepAlive(1), EMPTY),
    ("", LeaseTimeToLive(1), EMPTY),
    ("", LeaseLeases(), EMPTY),
    ("reader", LeaseLeases(), ""),
    ("reader", MemberList(), ""),
    ("", MemberList(), EMPTY),
    ("writer", Compact(1), DENIED),
    ("root", Compact(1), ""),
    ("", Alarm(AlarmAction.GET), EMPTY),
    ("reader", Alarm(AlarmAction.GET), ""),
    ("reader", Alarm(AlarmAction.DEACTIVATE), DENIED),
    ("root", Alarm(AlarmAction.DEACTIVATE), ""),
    ("reader", MoveLeader(1), DENIED),
    ("", UserList(), EMPTY),
    ("reader", UserList(), DENIED),
    ("reader", RoleList(), DENIED),
    ("root", RoleList(), ""),
]

#: What a user with ``foo`` to ``zoo`` may do in a transaction, and what not.
IN: tuple[Operation, ...] = (
    Range(b"foo", b"zoo"),
    Put(b"foo"),
    DeleteRange(b"foo", b"zoo", prev_kv=True),
)
OUT: tuple[Operation, ...] = (
    Range(b"boo", b"zoo"),
    Put(b"boo"),
    DeleteRange(b"boo", b"zoo", prev_kv=True),
    DeleteRange(b"boo", b"zoo"),
)

#: One after the other; ``root`` and its role are there, and authentication is enabled.
CHANGES: list[tuple[AuthCommand, str]] = [
    (RoleAdd("role-test"), ""),
    (UserAdd("foo", hashed="x"), ""),
    (UserAdd("foo", hashed="x"), "user name already exists"),
    (UserAdd("", hashed="x"), "user name is empty"),
    (UserChangePassword("foo", hashed="y"), ""),
    (UserChangePassword("foo-test", hashed="y"), "user name not found"),
    (RoleAdd(""), "role name is empty"),
    (UserGrantRole("foo", "role-test"), ""),
    (UserGrantRole("foo-test", "role-test"), "user name not found"),
    (UserRevokeRole("foo", "role-test"), ""),
    (UserRevokeRole("foo", "role-test"), "role is not granted to the user"),
    (RoleDelete("role-test"), ""),
    (RoleDelete("role-test"), "role name not found"),
    (UserDelete("foo"), ""),
    (UserDelete("foo"), "user name not found"),
    (UserDelete("root"), "invalid auth management"),
    (AuthEnable(), ""),
    (AuthDisable(), ""),
    (AuthDisable(), ""),
    (UserDelete("root"), ""),
]


def state(**ranges: tuple[PermissionType, bytes, bytes]) -> AuthState:
    """Return a state with ``root``, and a user with a role of its own name for each range."""
    roles = {name: Role(name, (Permission(*given),)) for name, given in ranges.items()}
    users = {name: User(name, "x", (name,)) for name in ("root", *ranges)}
    return AuthState(enabled=True, revision=1, users=users, roles={"root": Role("root"), **roles})


def refusal(auth: AuthState, leases: Lessor, user: str, request: object) -> str:
    """Return why a request is refused; nothing if it is not."""
    try:
        check_access(auth, leases, user, request)
    except EtcdError as error:
        return error.text
    return ""


def keys_of(text: str) -> KeyRange:
    """Return the range that ``a-b`` stands for, or the point ``a``."""
    start, _, end = text.partition("-")
    return KeyRange.of(start.encode(), b"\0" if end == "*" else end.encode())


def test_a_permission_has_a_key_and_a_range() -> None:
    for key, end, valid in GRANTS:
        if valid:
            check_permission(Permission(READWRITE, key, end))
            continue
        with pytest.raises(EtcdError, match="invalid auth management"):
            check_permission(Permission(READWRITE, key, end))


def test_ranges_cover_keys_together() -> None:
    """Whether they touch, overlap or leave a gap."""
    for granted, wanted, covered in COVERED:
        assert covers(map(keys_of, granted.split(" ")), keys_of(wanted)) == covered, granted


def test_requests_need_rights() -> None:
    """To read what is returned, and to write what is changed; those of administrators need root."""
    limits = (b"key", b"rangeEnd")
    auth = state(reader=(READ, *limits), writer=(WRITE, *limits))
    for user, request, wanted in REQUESTS:
        assert refusal(auth, Lessor(), user, request) == wanted, (user, request)
    for command in get_args(AuthCommand):
        request = object.__new__(command)
        assert refusal(auth, Lessor(), "reader", request) == DENIED, command
        assert refusal(auth, Lessor(), "root", request) == "", command


def test_every_branch_of_a_transaction_needs_rights() -> None:
    auth = state(foo=(READWRITE, b"foo", b"zoo"))
    for key, wanted in ((b"foo", ""), (b"boo", DENIED)):
        compare = Compare(key, CompareTarget.VERSION, CompareResult.EQUAL, 0, b"zoo")
        assert refusal(auth, Lessor(), "foo", Txn((compare,))) == wanted
    for operations, wanted in ((IN, ""), (OUT, DENIED)):
        for operation in operations:
            nested = Txn(failure=(operation,))
            for one in (operation, nested, Txn(success=(nested,))):
                assert refusal(auth, Lessor(), "foo", Txn((), (one,), IN)) == wanted, one
                assert refusal(auth, Lessor(), "foo", Txn((), IN, (one,))) == wanted, one


def test_a_lease_needs_the_right_to_write_all_of_its_keys() -> None:
    store = Store()
    auth = state(writer=(WRITE, b"key", b"rangeEnd"))
    requests = (Put(b"key", b"1", lease=1), LeaseRevoke(1))
    steps: list[tuple[Command, str]] = [
        (LeaseGrant(60, 1), ""),
        (Put(b"key", lease=1), ""),
        (Put(b"rangeEnd_outside", lease=1), DENIED),
    ]
    for index, (command, wanted) in enumerate(steps):
        store.apply(index + 1, 1, command)
        for request in (*requests, LeaseKeepAlive(1)):
            assert refusal(auth, store.lessor, "writer", request) == wanted
            assert refusal(auth, store.lessor, "root", request) == ""


def test_changes_of_users_and_roles() -> None:
    auth = state()
    for command, wanted in CHANGES:
        before, told = auth.revision, ""
        try:
            auth.apply(command)
        except EtcdError as error:
            told = error.text
        assert told == wanted, command
        assert not told or auth.revision == before, command


def test_the_roles_of_a_user_are_sorted() -> None:
    auth = state()
    auth.apply(UserAdd("user"))
    for role in ("role1", "role2", "abc", "xyz", "role3"):
        auth.apply(RoleAdd(role))
        auth.apply(UserGrantRole("user", role))
    assert auth.users["user"].roles == ("abc", "role1", "role2", "role3", "xyz")
    auth.apply(RoleGrantPermission("abc", Permission(READ, b"a")))
    assert [permission.key for permission in auth.permissions_of("user")] == [b"a"]
