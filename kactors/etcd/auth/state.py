"""The replicated state of authentication: users, roles, and whether authentication is enabled.

Source: ``server/auth/store.go`` of etcd.
"""

from collections.abc import Iterable
from typing import Final

import attrs

from kactors.etcd.auth.errors import (
    InvalidAuthManagement,
    PermissionNotGranted,
    RoleEmpty,
    RoleExists,
    RoleNotFound,
    RoleNotGranted,
    RootRoleMissing,
    RootUserMissing,
    UserEmpty,
    UserExists,
    UserNotFound,
)
from kactors.etcd.errors import EtcdError
from kactors.etcd.messages.auth import (
    AuthCommand,
    AuthDisable,
    AuthEnable,
    Permission,
    RoleAdd,
    RoleDelete,
    RoleGrantPermission,
    RoleRevokePermission,
    UserAdd,
    UserChangePassword,
    UserDelete,
    UserGrantRole,
    UserRevokeRole,
)
from kactors.interpreter import classes
from kactors.wire import message

#: The user, and the role, that may do everything.
ROOT: Final = "root"


@message("etcd.user")
class User:
    """A user.

    Attributes:
        hashed: the hashed password, see `kactors.etcd.auth.access`; empty if the user has none.
        roles: the names of the roles, sorted.
    """

    name: str
    hashed: str = ""
    roles: tuple[str, ...] = ()


@message("etcd.role")
class Role:
    """A role with its permissions, sorted by range."""

    name: str
    permissions: tuple[Permission, ...] = ()


@message("etcd.auth_state")
class AuthSnapshot:
    """The content of an `AuthState`, for snapshots."""

    enabled: bool
    revision: int
    secret: bytes
    users: tuple[User, ...]
    roles: tuple[Role, ...]


@classes.define
class AuthState:
    """The users and roles of a cluster.

    Attributes:
        enabled: whether authentication is enabled.
        revision: increases with each change.
        secret: the key that signs tokens.
    """

    enabled: bool = False
    revision: int = 0
    secret: bytes = b""
    users: dict[str, User] = attrs.field(factory=dict)
    roles: dict[str, Role] = attrs.field(factory=dict)

    def snapshot(self) -> AuthSnapshot | None:
        """Return the content for a snapshot; None if there never was a user or role."""
        if not self.revision:
            return None
        return AuthSnapshot(
            self.enabled,
            self.revision,
            self.secret,
            tuple([self.users[name] for name in sorted(self.users)]),
            tuple([self.roles[name] for name in sorted(self.roles)]),
        )

    @classmethod
    def restored(cls, snapshot: AuthSnapshot) -> "AuthState":
        """Return the state from a snapshot."""
        return cls(
            snapshot.enabled,
            snapshot.revision,
            snapshot.secret,
            {user.name: user for user in snapshot.users},
            {role.name: role for role in snapshot.roles},
        )

    def is_root(self, name: str) -> bool:
        """Return whether a user has the role ``root``, which has all rights."""
        user = self.users.get(name)
        return user is not None and ROOT in user.roles

    def permissions_of(self, name: str) -> Iterable[Permission]:
        """Return the permissions of all roles of a user."""
        user = self.users.get(name)
        for role in () if user is None else user.roles:
            if role in self.roles:
                yield from self.roles[role].permissions

    def apply(self, command: AuthCommand) -> None:
        """Execute a change of users or roles.

        Raises:
            EtcdError: the change is invalid, and was not executed.
        """
        match command:
            case AuthEnable():
                self._enable_auth(command)
            case AuthDisable():
                self.enabled = False
            case UserAdd() | UserChangePassword() | UserDelete():
                self._change_user(command)
            case UserGrantRole() | UserRevokeRole():
                self._change_roles(command)
            case RoleAdd() | RoleDelete():
                self._change_role(command)
            case RoleGrantPermission() | RoleRevokePermission():
                self._change_permission(command)
        self.revision += 1

    def _enable_auth(self, command: AuthEnable) -> None:
        if self.enabled:
            return
        if ROOT not in self.users:
            raise RootUserMissing
        if not self.is_root(ROOT):
            raise RootRoleMissing
        self.enabled, self.secret = True, command.secret

    def _change_user(self, command: UserAdd | UserChangePassword | UserDelete) -> None:
        name = command.name
        if isinstance(command, UserAdd):
            problem: EtcdError | None = UserExists() if name in self.users else None
            problem = problem if name else UserEmpty()
            if problem is not None:
                raise problem
            self.users[name] = User(name, command.hashed)
            return
        if self.enabled and name == ROOT and isinstance(command, UserDelete):
            raise InvalidAuthManagement
        user = self._require_user(name)
        if isinstance(command, UserDelete):
            del self.users[name]
        else:
            self.users[name] = User(name, command.hashed, user.roles)

    def _change_roles(self, command: UserGrantRole | UserRevokeRole) -> None:
        name, role = command.name, command.role
        revokes = isinstance(command, UserRevokeRole)
        if revokes and self.enabled and name == role == ROOT:
            raise InvalidAuthManagement
        user = self._require_user(name)
        if revokes and role not in user.roles:
            raise RoleNotGranted
        if not revokes and role != ROOT and role not in self.roles:
            raise RoleNotFound
        roles = {*user.roles} - {role} if revokes else {*user.roles, role}
        self.users[name] = User(name, user.hashed, tuple(sorted(roles)))

    def _change_role(self, command: RoleAdd | RoleDelete) -> None:
        name = command.name
        if isinstance(command, RoleAdd):
            if not name:
                raise RoleEmpty
            if name in self.roles:
                raise RoleExists
            self.roles[name] = Role(name)
            return
        if self.enabled and name == ROOT:
            raise InvalidAuthManagement
        self._require_role(name)
        del self.roles[name]
        for user in [user for user in self.users.values() if name in user.roles]:
            left = tuple([role for role in user.roles if role != name])
            self.users[user.name] = User(user.name, user.hashed, left)

    def _change_permission(self, command: RoleGrantPermission | RoleRevokePermission) -> None:
        role = self._require_role(command.name)
        by_range = {
            (permission.key, permission.range_end): permission for permission in role.permissions
        }
        if isinstance(command, RoleGrantPermission):
            granted = command.permission
            by_range[granted.key, granted.range_end] = granted
        elif by_range.pop((command.key, command.range_end), None) is None:
            raise PermissionNotGranted
        permissions = tuple([by_range[bounds] for bounds in sorted(by_range)])
        self.roles[role.name] = Role(role.name, permissions)

    def _require_user(self, name: str) -> User:
        user = self.users.get(name)
        if user is None:
            raise UserNotFound
        return user

    def _require_role(self, name: str) -> Role:
        role = self.roles.get(name)
        if role is None:
            raise RoleNotFound
        return role
