"""The messages about users, roles and permissions."""

from enum import IntEnum
from typing import TypeAlias

from kactors.actors.request import Request
from kactors.etcd.messages.kv import DeleteRange, Header, Put, Txn
from kactors.wire import message


class PermissionType(IntEnum):
    """The type of a permission: read, write or both."""

    READ = 0
    WRITE = 1
    READWRITE = 2


@message("etcd.permission")
class Permission:
    """The right to access the keys of a range; ``key`` and ``range_end`` as in a `Range`."""

    type: PermissionType
    key: bytes
    range_end: bytes = b""


@message("etcd.auth_changed")
class AuthChanged:
    """The response to a change of users, roles or authentication."""

    header: Header


@message("etcd.auth_enable")
class AuthEnable(Request[AuthChanged]):
    """Enable authentication.

    Attributes:
        secret: the key that signs tokens; set by the member that receives the request.
    """

    secret: bytes = b""


@message("etcd.auth_disable")
class AuthDisable(Request[AuthChanged]):
    """Disable authentication, so that every request is allowed."""


@message("etcd.auth_status")
class AuthStatus(Request["AuthStatusResponse"]):
    """Return whether authentication is enabled."""


@message("etcd.auth_status_response")
class AuthStatusResponse:
    """The state of authentication, and the revision of users and roles."""

    header: Header
    enabled: bool
    auth_revision: int


@message("etcd.authenticate")
class Authenticate(Request["AuthenticateResponse"]):
    """Log in, and return a token."""

    name: str
    password: str


@message("etcd.authenticate_response")
class AuthenticateResponse:
    """The token of the logged-in user."""

    header: Header
    token: str


@message("etcd.user_add")
class UserAdd(Request[AuthChanged]):
    """Add a user.

    Attributes:
        password: the password; removed before the request is written to the log.
        no_password: whether the user can authenticate only with a certificate.
        hashed: the hashed password; set by the member that receives the request.
    """

    name: str
    password: str = ""
    no_password: bool = False
    hashed: str = ""


@message("etcd.user_change_password")
class UserChangePassword(Request[AuthChanged]):
    """Change the password of a user; the fields are those of `UserAdd`."""

    name: str
    password: str = ""
    hashed: str = ""


@message("etcd.user_delete")
class UserDelete(Request[AuthChanged]):
    """Delete a user."""

    name: str


@message("etcd.user_grant_role")
class UserGrantRole(Request[AuthChanged]):
    """Grant a role to a user."""

    name: str
    role: str


@message("etcd.user_revoke_role")
class UserRevokeRole(Request[AuthChanged]):
    """Revoke a role from a user."""

    name: str
    role: str


@message("etcd.user_get")
class UserGet(Request["NamesResponse"]):
    """Return the roles of a user."""

    name: str


@message("etcd.user_list")
class UserList(Request["NamesResponse"]):
    """Return the names of all users."""


@message("etcd.role_add")
class RoleAdd(Request[AuthChanged]):
    """Add a role."""

    name: str


@message("etcd.role_delete")
class RoleDelete(Request[AuthChanged]):
    """Delete a role, which is thereby revoked from all users."""

    name: str


@message("etcd.role_grant_permission")
class RoleGrantPermission(Request[AuthChanged]):
    """Grant a permission to a role."""

    name: str
    permission: Permission


@message("etcd.role_revoke_permission")
class RoleRevokePermission(Request[AuthChanged]):
    """Revoke a role's permission, which must have exactly this range."""

    name: str
    key: bytes
    range_end: bytes = b""


@message("etcd.role_get")
class RoleGet(Request["RoleGetResponse"]):
    """Return the permissions of a role."""

    name: str


@message("etcd.role_list")
class RoleList(Request["NamesResponse"]):
    """Return the names of all roles."""


@message("etcd.names_response")
class NamesResponse:
    """The names of users or roles, sorted."""

    header: Header
    names: tuple[str, ...]


@message("etcd.role_get_response")
class RoleGetResponse:
    """The permissions of a role, sorted by range."""

    header: Header
    permissions: tuple[Permission, ...]


#: The commands that are written to the log.
AuthCommand: TypeAlias = (
    AuthEnable
    | AuthDisable
    | UserAdd
    | UserChangePassword
    | UserDelete
    | UserGrantRole
    | UserRevokeRole
    | RoleAdd
    | RoleDelete
    | RoleGrantPermission
    | RoleRevokePermission
)


@message("etcd.log.authorized")
class Authorized:
    """A write with the revision of users and roles at which it was authorized.

    It is executed only if users and roles have not changed since then.
    """

    revision: int
    command: Put | DeleteRange | Txn
