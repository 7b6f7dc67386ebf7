"""The service Auth: users, roles and tokens."""

from collections.abc import Callable, Iterable
from typing import Any, Final

from kactors.etcd.auth.errors import PermissionNotGiven
from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.kv import unary
from kactors.etcd.grpc.messages import MESSAGES, Message, grpc_error, header_of
from kactors.etcd.messages import auth
from kactors.transport.grpc import GrpcError, Method, StatusCode

_Permission: Final = MESSAGES["Permission"]


def _grant_from(message: Message) -> auth.RoleGrantPermission:
    if not message.HasField("perm"):
        raise grpc_error(PermissionNotGiven())
    requested = message.perm
    try:
        kind = auth.PermissionType(requested.permType)
    except ValueError as problem:
        raise GrpcError(StatusCode.INVALID_ARGUMENT, f"etcdserver: {problem}") from problem
    permission = auth.Permission(kind, requested.key, requested.range_end)
    return auth.RoleGrantPermission(message.name, permission)


def _header_encoder(name: str) -> Callable[[Any], Message]:
    kind = MESSAGES[f"{name}Response"]
    return lambda answer: kind(header=header_of(answer.header))


def _names_encoder(name: str, field: str) -> Callable[[Any], Message]:
    kind = MESSAGES[f"{name}Response"]
    return lambda answer: kind(header=header_of(answer.header), **{field: answer.names})


def _encode_status(answer: auth.AuthStatusResponse) -> Message:
    return MESSAGES["AuthStatusResponse"](
        header=header_of(answer.header), enabled=answer.enabled, authRevision=answer.auth_revision
    )


def _encode_authenticate(answer: auth.AuthenticateResponse) -> Message:
    return MESSAGES["AuthenticateResponse"](header=header_of(answer.header), token=answer.token)


def _encode_role(answer: auth.RoleGetResponse) -> Message:
    permissions = [
        _Permission(permType=permission.type, key=permission.key, range_end=permission.range_end)
        for permission in answer.permissions
    ]
    return MESSAGES["AuthRoleGetResponse"](header=header_of(answer.header), perm=permissions)


def _user_add_from(message: Message) -> auth.UserAdd:
    return auth.UserAdd(message.name, message.password, message.options.no_password)


def methods(backend: Backend) -> Iterable[tuple[str, Method]]:
    """Return the methods of the service by their paths."""
    changes: dict[str, Callable[[Message], Any]] = {
        "AuthEnable": lambda _: auth.AuthEnable(),
        "AuthDisable": lambda _: auth.AuthDisable(),
        "UserAdd": _user_add_from,
        "UserDelete": lambda request: auth.UserDelete(request.name),
        "UserChangePassword": lambda request: auth.UserChangePassword(
            request.name, request.password
        ),
        "UserGrantRole": lambda request: auth.UserGrantRole(request.user, request.role),
        "UserRevokeRole": lambda request: auth.UserRevokeRole(request.name, request.role),
        "RoleAdd": lambda request: auth.RoleAdd(request.name),
        "RoleDelete": lambda request: auth.RoleDelete(request.role),
        "RoleGrantPermission": _grant_from,
        "RoleRevokePermission": lambda request: auth.RoleRevokePermission(
            request.role, request.key, request.range_end
        ),
    }
    questions: dict[str, tuple[Callable[[Message], Any], Callable[[Any], Message]]] = {
        "AuthStatus": (lambda _: auth.AuthStatus(), _encode_status),
        "Authenticate": (
            lambda request: auth.Authenticate(request.name, request.password),
            _encode_authenticate,
        ),
        "UserGet": (
            lambda request: auth.UserGet(request.name),
            _names_encoder("AuthUserGet", "roles"),
        ),
        "UserList": (lambda _: auth.UserList(), _names_encoder("AuthUserList", "users")),
        "RoleGet": (lambda request: auth.RoleGet(request.role), _encode_role),
        "RoleList": (lambda _: auth.RoleList(), _names_encoder("AuthRoleList", "roles")),
    }
    for method, read in changes.items():
        name = message_name(method)
        yield f"/etcdserverpb.Auth/{method}", unary(backend, name, read, _header_encoder(name))
    for method, (read, write) in questions.items():
        yield f"/etcdserverpb.Auth/{method}", unary(backend, message_name(method), read, write)


def message_name(method: str) -> str:
    """Return the common name of a method's messages, without ``Request``."""
    return method if method.startswith("Auth") else f"Auth{method}"
