"""Access control: the rights that each request requires, and the checks of passwords and tokens.

Source: ``server/etcdserver/apply/apply_auth.go`` and ``server/auth/range_perm_cache.go`` of etcd.
"""

import hashlib
import hmac
from base64 import urlsafe_b64decode, urlsafe_b64encode
from binascii import Error as Base64Error
from collections.abc import Iterable
from typing import Final, get_args

from kactors.etcd.auth.errors import AuthFailed, InvalidAuthToken, NoPasswordUser, UserEmpty
from kactors.etcd.auth.state import AuthState, User
from kactors.etcd.errors import PermissionDenied
from kactors.etcd.key_range import KeyRange
from kactors.etcd.lease.lessor import Lessor
from kactors.etcd.messages.auth import (
    AuthCommand,
    AuthStatus,
    PermissionType,
    RoleGet,
    RoleList,
    UserGet,
    UserList,
)
from kactors.etcd.messages.cluster import (
    MemberAdd,
    MemberList,
    MemberPromote,
    MemberRemove,
    MemberUpdate,
)
from kactors.etcd.messages.kv import Compact, DeleteRange, Put, Range, Txn
from kactors.etcd.messages.lease import (
    LeaseGrant,
    LeaseKeepAlive,
    LeaseLeases,
    LeaseRevoke,
    LeaseTimeToLive,
)
from kactors.etcd.messages.maintenance import (
    Alarm,
    AlarmAction,
    Defragment,
    Hash,
    HashKV,
    MoveLeader,
    Snapshot,
)
from kactors.etcd.messages.watch import Watch

#: Requests for administrators alone.
_FOR_ROOT: Final = (
    *get_args(AuthCommand),
    AuthStatus,
    RoleList,
    UserList,
    MemberAdd,
    MemberRemove,
    MemberUpdate,
    MemberPromote,
    Compact,
    Defragment,
    Hash,
    HashKV,
    MoveLeader,
    Snapshot,
)
_ABOUT_KEYS: Final = (Range, Put, DeleteRange, Txn, Watch)
_ABOUT_LEASES: Final = (LeaseRevoke, LeaseKeepAlive, LeaseTimeToLive, LeaseLeases)


#: Requests for all who have logged in; of alarms, the question which there are.
_FOR_USERS: Final = (LeaseGrant, MemberList, Alarm)
_NEEDING_RIGHTS: Final = (
    *_ABOUT_KEYS,
    *_ABOUT_LEASES,
    *_FOR_USERS,
    *_FOR_ROOT,
    UserGet,
    RoleGet,
)
_READ: Final = (PermissionType.READ, PermissionType.READWRITE)
_WRITE: Final = (PermissionType.WRITE, PermissionType.READWRITE)


def needs_rights(request: object) -> bool:
    """Return whether a request requires any rights."""
    return isinstance(request, _NEEDING_RIGHTS)


def check_access(auth: AuthState, leases: Lessor, user: str, request: object) -> None:
    """Check whether a user may execute a request.

    Args:
        auth: the users and roles; authentication must be enabled.
        leases: the leases, because revoking one deletes its keys.
        user: the name of the user; empty if the client is not logged in.

    Raises:
        UserEmpty: the client must log in first.
        PermissionDenied: the user lacks a right.
    """
    if isinstance(request, _ABOUT_KEYS):
        _Access(auth, leases, user).check(request)
    elif isinstance(request, _ABOUT_LEASES):
        _Access(auth, leases, user).check_leases(request)
    elif isinstance(request, UserGet) and request.name == user:
        return
    elif isinstance(request, RoleGet) and user in auth.users:
        if request.name not in auth.users[user].roles and not auth.is_root(user):
            raise PermissionDenied
    elif needs_rights(request):
        if not user:
            raise UserEmpty
        if not (_is_for_users(request) or auth.is_root(user)):
            raise PermissionDenied


def _is_for_users(request: object) -> bool:
    if isinstance(request, Alarm):
        return request.action is AlarmAction.GET
    return isinstance(request, _FOR_USERS)


class _Access:
    """The rights of one user on keys."""

    def __init__(self, auth: AuthState, leases: Lessor, user: str) -> None:
        self._auth = auth
        self._leases = leases
        self._user = user

    def check(self, request: object) -> None:
        """Raise an error unless the user has the permissions for a request."""
        match request:
            case Range():
                self._require_permission(_READ, request.key, request.range_end)
            case Watch():
                self._require_permission(_READ, request.key or b"\0", request.range_end)
            case Put():
                self._require_permission(_WRITE, request.key)
                if request.prev_kv:
                    self._require_permission(_READ, request.key)
                self._need_lease(request.lease)
            case DeleteRange():
                self._require_permission(_WRITE, request.key, request.range_end)
                if request.prev_kv:
                    self._require_permission(_READ, request.key, request.range_end)
            case Txn():
                for compare in request.compare:
                    self._require_permission(_READ, compare.key, compare.range_end)
                for operation in (*request.success, *request.failure):
                    self.check(operation)

    def check_leases(self, request: object) -> None:
        if not self._user:
            raise UserEmpty
        match request:
            case LeaseRevoke() | LeaseKeepAlive():
                self._need_lease(request.id)
            case LeaseTimeToLive() if request.keys:
                self._require_lease_keys(request.id)
            case LeaseLeases():
                for lease in self._leases:
                    self._require_lease_keys(lease.id)

    def _keys_of(self, lease: int) -> Iterable[bytes]:
        lease_keys = self._leases.get(lease) if lease else None
        return () if lease_keys is None else tuple(lease_keys.keys)

    def _require_lease_keys(self, lease: int) -> None:
        for key in self._keys_of(lease):
            self._require_permission(_READ, key)

    def _need_lease(self, lease: int) -> None:
        """Require the right to write all keys of a lease, because its end deletes them."""
        for key in self._keys_of(lease):
            self._require_permission(_WRITE, key)

    def _require_permission(
        self, types: Iterable[PermissionType], key: bytes, range_end: bytes = b""
    ) -> None:
        if not self._user:
            raise UserEmpty
        if self._auth.is_root(self._user):
            return
        granted = [
            KeyRange.of(permission.key, permission.range_end)
            for permission in self._auth.permissions_of(self._user)
            if permission.type in types
        ]
        if not covers(granted, KeyRange.of(key, range_end)):
            raise PermissionDenied


def covers(granted: Iterable[KeyRange], wanted: KeyRange) -> bool:
    """Return whether several ranges together contain another range."""
    reached = wanted.start
    for granted_range in sorted(granted, key=lambda keys: keys.start):
        if granted_range.start > reached:
            break
        if granted_range.end is None:
            return True
        reached = max(reached, granted_range.end)
        if wanted.end is not None and reached >= wanted.end:
            return True
    return False


SALT_BYTES: Final = 16
SECRET_BYTES: Final = 32
TOKEN_SECONDS: Final = 24 * 3600


#: scrypt's cost: some 10 ms, and 4 MiB.
_COST: Final = 2**12


def hash_password(password: str, salt: bytes) -> str:
    """Return the salted hash of a password."""
    digest = hashlib.scrypt(password.encode(), salt=salt, n=_COST, r=8, p=1, dklen=32)
    return f"{salt.hex()}:{digest.hex()}"


def check_password(auth: AuthState, name: str, password: str) -> User:
    """Return the user with this name and password.

    Raises:
        AuthFailed, NoPasswordUser: the name or password is wrong, or the user has no password.
    """
    user = auth.users.get(name)
    if user is None:
        raise AuthFailed
    if not user.hashed:
        raise NoPasswordUser
    salt = bytes.fromhex(user.hashed.partition(":")[0])
    if not hmac.compare_digest(hash_password(password, salt), user.hashed):
        raise AuthFailed
    return user


def make_token(auth: AuthState, user: User, now: float) -> str:
    """Return a new token for a user.

    A token names its user and its end, and is signed with a secret of the cluster and with what is
    kept of the user's password. So every member can read it, also after a restart, and it ends with
    the password. (etcd's simple tokens are known to one member's memory alone.)
    """
    name = urlsafe_b64encode(user.name.encode()).decode()
    until = int(now) + TOKEN_SECONDS
    return f"{name}.{until}.{_token_signature(auth, user, until)}"


def user_of_token(auth: AuthState, token: str, now: float) -> str:
    """Return the user that a token was issued for.

    Raises:
        InvalidAuthToken: the token is malformed or has expired.
    """
    name, _, rest = token.partition(".")
    until, _, signature = rest.partition(".")
    try:
        user = auth.users.get(urlsafe_b64decode(name).decode())
        end = int(until)
    except (Base64Error, ValueError) as problem:
        raise InvalidAuthToken from problem
    if (
        user is None
        or end < now
        or not hmac.compare_digest(signature.encode(), _token_signature(auth, user, end).encode())
    ):
        raise InvalidAuthToken
    return user.name


def _token_signature(auth: AuthState, user: User, until: int) -> str:
    text = f"{user.name}\0{until}\0{user.hashed}"
    return hmac.new(auth.secret, text.encode(), hashlib.sha256).hexdigest()
