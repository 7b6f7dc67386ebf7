"""The authentication service of one member: identifies users, and checks their rights.

The source address of a request identifies its user. The gRPC front end (`kactors.etcd.grpc.front`)
sends each client's requests under a name created by `asker_name`. For all other clients, the user
has the name of the client's host, which its certificate proves. Members, and all actors on their
hosts, have all rights, because they are part of the cluster.
"""

import secrets  # noqa: TID251 - only on live hosts
from typing import Final

from kactors.actors.handlers import serves
from kactors.etcd.auth.access import (
    SALT_BYTES,
    SECRET_BYTES,
    check_access,
    check_password,
    hash_password,
    make_token,
    needs_rights,
    user_of_token,
)
from kactors.etcd.auth.errors import (
    AuthNotEnabled,
    InvalidAuthManagement,
    RoleNotFound,
    UserNotFound,
)
from kactors.etcd.auth.state import ROOT, AuthState
from kactors.etcd.errors import NoLeader
from kactors.etcd.key_range import FROM_KEY, KeyRange
from kactors.etcd.messages.auth import (
    AuthChanged,
    AuthCommand,
    AuthDisable,
    AuthEnable,
    Authenticate,
    AuthenticateResponse,
    Authorized,
    AuthStatus,
    AuthStatusResponse,
    NamesResponse,
    Permission,
    PermissionType,
    RoleAdd,
    RoleDelete,
    RoleGet,
    RoleGetResponse,
    RoleGrantPermission,
    RoleList,
    RoleRevokePermission,
    UserAdd,
    UserChangePassword,
    UserDelete,
    UserGet,
    UserGrantRole,
    UserList,
    UserRevokeRole,
)
from kactors.etcd.messages.cluster import MemberList
from kactors.etcd.messages.kv import DeleteRange, Header, Put, Range, Txn
from kactors.etcd.messages.lease import LeaseLeases
from kactors.etcd.messages.maintenance import Alarm, AlarmAction, Defragment, Hash, HashKV, Snapshot
from kactors.etcd.messages.watch import Watch
from kactors.etcd.server.member_base import MemberBase
from kactors.etcd.server.store import Command
from kactors.etcd.server.txn import is_serializable
from kactors.runtime.clock import NANOSECONDS
from kactors.transport.envelope import Address
from kactors.wire import evolve

_BY_TOKEN: Final = "/token/"  # noqa: S105 - marks one
_BY_NAME: Final = "/user/"

#: The implicit permission of the role ``root``.
EVERYTHING: Final = Permission(PermissionType.READWRITE, b"", FROM_KEY)


def asker_name(front: str, *, user: str, token: str) -> str:
    """Return the sender name for the requests of a front end's client.

    Args:
        front: the name of the front end's actor.
        user: the common name in the client's certificate, if any.
        token: the client's token, if it has logged in; takes precedence over ``user``.
    """
    return f"{front}{_BY_TOKEN}{token}" if token else f"{front}{_BY_NAME}{user}"


class AuthService(MemberBase):
    """Handles requests about users and roles, and checks the rights for all other requests."""

    _draws = 0

    def admit(self, request: object, sender: Address) -> None:
        """Check whether a client may execute a request.

        Raises:
            EtcdError: the client may not; the class gives the reason.
        """
        parts = self._parts
        if parts is None or not parts.store.auth.revision:
            return
        if parts.driver.leads():
            raft = parts.driver.raft
            if raft.log.applied_index < raft.opening_index and self.user_of(sender) is not None:
                raise NoLeader  # a change of rights may not be applied here yet
            self.check_rights(request, sender)
        elif _is_served_at_once(request):
            self.check_rights(request, sender)

    def check_rights(self, request: object, sender: Address) -> None:
        """Check a client's rights, according to the state that this member has applied.

        A read that waits until this member is up to date is checked again afterwards.

        Raises:
            EtcdError: the client may not execute the request; the class gives the reason.
        """
        store = self.store
        auth = store.auth
        if not (auth.enabled and needs_rights(request)):
            return
        user = self.user_of(sender)
        if user is not None:
            name = user_of_token(auth, user[1:], self._wall_seconds()) if user[:1] == "/" else user
            check_access(auth, store.lessor, name, request)

    def entered_for(self, source: Address, command: Command) -> Command:
        """Return a user's write with the revision of the rights that permitted it."""
        auth = self.store.auth
        if (
            auth.enabled
            and isinstance(command, Put | DeleteRange | Txn)
            and self.user_of(source) is not None
        ):
            return Authorized(auth.revision, command)
        return command

    def user_of(self, sender: Address) -> str | None:
        """Return the user of a sender, or ``/`` and a token; None for parts of the cluster."""
        host, name = sender
        if host != self.host.name and not self._is_member(host):
            return host
        _, mark, token = name.partition(_BY_TOKEN)
        if mark:
            return f"/{token}"
        _, mark, user = name.partition(_BY_NAME)
        return user if mark else None

    def _is_member(self, host: str) -> bool:
        raise NotImplementedError

    def _wall_seconds(self) -> float:
        return self.host.clock.wall_ns() / NANOSECONDS

    def _drawn(self, size: int) -> bytes:
        """Return random bytes: unpredictable in the live world, repeatable in a simulated one."""
        if not self.life.system.is_simulated:  # a live world has a seed, too, which may be known
            return secrets.token_bytes(size)
        raft = self.parts.driver.raft
        self._draws += 1
        return self.random("auth", raft.term, raft.log.last_index, self._draws).randbytes(size)

    def _response_header(self) -> Header:
        return self.store.header(self.store.mvcc.revision)

    async def _read_auth_state(self, request: object, sender: Address) -> AuthState:
        await self.parts.driver.read_barrier()
        self.check_rights(request, sender)
        return self.store.auth

    async def _propose_auth_change(self, command: AuthCommand) -> AuthChanged:
        answer = await self.write(command)
        assert isinstance(answer, AuthChanged), f"{answer} answers {command}"
        return answer

    @serves
    async def auth_change(
        self,
        request: AuthDisable
        | UserDelete
        | UserGrantRole
        | UserRevokeRole
        | RoleAdd
        | RoleDelete
        | RoleGrantPermission
        | RoleRevokePermission,
    ) -> AuthChanged:
        """Execute a change of users or roles."""
        if isinstance(request, RoleGrantPermission):
            check_permission(request.permission)
        return await self._propose_auth_change(request)

    @serves
    async def auth_enable(self, _request: AuthEnable) -> AuthChanged:
        """Enable authentication."""
        return await self._propose_auth_change(AuthEnable(self._drawn(SECRET_BYTES)))

    @serves
    async def user_password(self, request: UserAdd | UserChangePassword) -> AuthChanged:
        """Add a user or change a password; only its hash is written to the log."""
        if isinstance(request, UserAdd):
            without = request.no_password
        else:
            user = self.store.auth.users.get(request.name)
            without = user is not None and not user.hashed
        hashed = "" if without else hash_password(request.password, self._drawn(SALT_BYTES))
        return await self._propose_auth_change(evolve(request, password="", hashed=hashed))

    @serves
    async def authenticate(self, request: Authenticate, sender: Address) -> AuthenticateResponse:
        """Log a user in, and return a token."""
        auth = await self._read_auth_state(request, sender)
        if not auth.enabled:
            raise AuthNotEnabled
        user = check_password(auth, request.name, request.password)
        return AuthenticateResponse(
            self._response_header(), make_token(auth, user, self._wall_seconds())
        )

    @serves
    async def auth_status(self, request: AuthStatus, sender: Address) -> AuthStatusResponse:
        """Return whether authentication is enabled."""
        auth = await self._read_auth_state(request, sender)
        return AuthStatusResponse(self._response_header(), auth.enabled, auth.revision)

    @serves
    async def user_list(self, request: UserList, sender: Address) -> NamesResponse:
        """Return all users."""
        auth = await self._read_auth_state(request, sender)
        return NamesResponse(self._response_header(), tuple(sorted(auth.users)))

    @serves
    async def role_list(self, request: RoleList, sender: Address) -> NamesResponse:
        """Return all roles."""
        auth = await self._read_auth_state(request, sender)
        return NamesResponse(self._response_header(), tuple(sorted(auth.roles)))

    @serves
    async def user_get(self, request: UserGet, sender: Address) -> NamesResponse:
        """Return the roles of a user."""
        user = (await self._read_auth_state(request, sender)).users.get(request.name)
        if user is None:
            raise UserNotFound
        return NamesResponse(self._response_header(), user.roles)

    @serves
    async def role_get(self, request: RoleGet, sender: Address) -> RoleGetResponse:
        """Return the permissions of a role."""
        role = (await self._read_auth_state(request, sender)).roles.get(request.name)
        if role is None:
            raise RoleNotFound
        permissions = (EVERYTHING,) if role.name == ROOT else role.permissions
        return RoleGetResponse(self._response_header(), permissions)


def check_permission(permission: Permission) -> None:
    """Check that a permission has a valid range.

    Raises:
        InvalidAuthManagement: the key or the range is empty.
    """
    if not permission.key or KeyRange.of(permission.key, permission.range_end).empty:
        raise InvalidAuthManagement


def _is_served_at_once(request: object) -> bool:
    """Return whether a member answers a request from its own state, without the leader."""
    match request:
        case Range() | Txn():
            return is_serializable(request)
        case Alarm():
            return request.action is AlarmAction.GET
        case Watch() | Defragment() | Hash() | HashKV() | Snapshot() | MemberList() | LeaseLeases():
            return True
        case _:
            return False
