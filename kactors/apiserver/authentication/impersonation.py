"""Impersonation: executes a request as another user, if its sender has the right to.

Each part of the impersonated identity (user, groups, UID, extra) is a resource on which a verb must
be allowed. The verb ``impersonate`` covers all requests. A verb like ``impersonate:user-info`` also
requires a right on the object of the request, like ``impersonate-on:user-info:list``.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/filters/impersonation`` of Kubernetes.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from typing import Final

import attrs

from kactors.api.errors import BadRequest, Forbidden
from kactors.api.field_errors import aggregate
from kactors.api.names import is_dns1123_subdomain
from kactors.api.requests import Impersonation
from kactors.api.validation.common import domain_prefixed_path
from kactors.apiserver.authentication.user import (
    ANONYMOUS,
    AUTHENTICATED,
    NODES,
    SYSTEM_PRIVILEGED,
    UNAUTHENTICATED,
    User,
    account_of,
    service_account_user,
)
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.authorization.authorizer import Authorizer

_VERB: Final = "impersonate"
_GROUP: Final = "authentication.k8s.io"
_NODE: Final = "system:node:"
_NODE_OF_ACCOUNT: Final = "authentication.kubernetes.io/node-name"
#: From this number of groups or extras on, a wildcard permission is checked first.
_MANY: Final = 4


def impersonate(
    authorizer: Authorizer,
    user: User,
    wanted: Impersonation,
    check_request: Callable[[str], None] | None = None,
) -> User:
    """Return the impersonated user, as whom the request continues.

    Args:
        authorizer: checks the rights of ``user``.
        user: the authenticated sender of the request.
        wanted: the identity to impersonate.
        check_request: raises Forbidden unless the user may do what the request does by the verb
            with a prefix such as ``impersonate-on:user-info:``. Without it only users who may
            impersonate in all requests are let through.

    Raises:
        Forbidden: ``user`` has no right to impersonate that user, group, uid or extra.
        BadRequest: the request names no user to impersonate.
    """
    if not wanted.user:
        raise BadRequest(f"requested {_printed(wanted)} without impersonating a user name")
    problem: Forbidden | None = None
    if check_request is not None:
        for mode in _modes(user, wanted):
            try:
                check_request(f"{_VERB}-on:{mode}:")
                return _constrained(authorizer, user, wanted, mode)
            except Forbidden as refusal:
                problem = problem or refusal
    try:
        for asked in _rights(user, wanted):
            authorizer.check(asked)
    except Forbidden as refusal:
        raise (problem or refusal) from None
    return _impersonated(wanted)


def _impersonated(wanted: Impersonation) -> User:
    """Return the impersonated user, including the groups that every such user has."""
    groups = wanted.groups
    account = account_of(wanted.user)
    if account is not None and not groups:
        groups = service_account_user(*account).groups
    if wanted.user == ANONYMOUS.name:
        groups = groups if UNAUTHENTICATED in groups else (*groups, UNAUTHENTICATED)
    elif not {AUTHENTICATED, UNAUTHENTICATED} & set(groups):
        groups = (*groups, AUTHENTICATED)
    return User(wanted.user, groups, wanted.uid, wanted.extra)


def _rights(user: User, wanted: Impersonation) -> Iterator[Attributes]:
    """Yield the rights that impersonation in all requests requires."""
    account = account_of(wanted.user)
    if account is not None:
        namespace, name = account
        yield Attributes(user, _VERB, "", "serviceaccounts", namespace, name)
    else:
        yield Attributes(user, _VERB, "", "users", name=wanted.user)
    if wanted.uid:
        yield Attributes(user, _VERB, _GROUP, "uids", name=wanted.uid)
    for group in wanted.groups:
        yield Attributes(user, _VERB, "", "groups", name=group)
    for key, value in wanted.extra:
        yield Attributes(user, _VERB, _GROUP, "userextras", name=value, subresource=key)


# -- rights for some requests --------------------------------------------------------------------


def _modes(user: User, wanted: Impersonation) -> Iterator[str]:
    """Yield the modes of constrained impersonation that apply to an identity."""
    name_alone = not (wanted.groups or wanted.uid or wanted.extra)
    node = _node_in(wanted.user)
    if node and name_alone:
        if account_of(user.name) and user.extra_values.get(_NODE_OF_ACCOUNT) == [node]:
            yield "associated-node"
        yield "arbitrary-node"
    elif account_of(wanted.user):
        if name_alone:
            yield "serviceaccount"
    elif not node:
        yield "user-info"


def _node_in(name: str) -> str:
    """Return the node name in a kubelet's user name; empty for other users."""
    node = name.removeprefix(_NODE) if name.startswith(_NODE) else ""
    return "" if is_dns1123_subdomain(node) else node


def _constrained(authorizer: Authorizer, user: User, wanted: Impersonation, mode: str) -> User:
    """Return the impersonated user of a request that uses constrained impersonation.

    Raises:
        Forbidden: ``user`` may not impersonate a part of the identity.
    """
    verb = f"{_VERB}:{mode}"

    def asked(resource: str, name: str, namespace: str = "", subresource: str = "") -> Attributes:
        """Return the attributes of an impersonation check."""
        return Attributes(user, verb, _GROUP, resource, namespace, name, subresource)

    account, node = account_of(wanted.user), _node_in(wanted.user)
    if node:
        authorizer.check(asked("nodes", "*" if mode == "associated-node" else node))
        wanted_groups: tuple[str, ...] = (NODES,)
    elif account is not None:
        authorizer.check(asked("serviceaccounts", account[1], account[0]))
        wanted_groups = ()
    else:
        authorizer.check(asked("users", wanted.user))
        wanted_groups = wanted.groups
    if wanted.uid:
        authorizer.check(asked("uids", wanted.uid))
    _check_groups(authorizer, wanted.groups, lambda name: asked("groups", name))
    _check_extra(
        authorizer, wanted.extra, lambda key, name: asked("userextras", name, subresource=key)
    )
    impersonated = _impersonated(
        Impersonation(wanted.user, wanted_groups, wanted.uid, wanted.extra)
    )
    return attrs.evolve(impersonated, constraint=verb)


def _check_groups(
    authorizer: Authorizer, groups: Sequence[str], asked: Callable[[str], Attributes]
) -> None:
    for name, shown in (("", "empty string"), (SYSTEM_PRIVILEGED, SYSTEM_PRIVILEGED)):
        if name in groups:
            raise asked(name).refusal(f"impersonating the {shown} group is not allowed")
    if len(groups) >= _MANY and authorizer.allows(asked("*")):
        return
    for group in groups:
        authorizer.check(asked(group))


def _check_extra(
    authorizer: Authorizer,
    extra: Sequence[tuple[str, str]],
    asked: Callable[[str, str], Attributes],
) -> None:
    for key, value in extra:
        if fault := _fault_of(key, value):
            raise asked("", "").refusal(fault)
    if len(extra) >= _MANY and authorizer.allows(asked("*", "*")):
        return
    for key, value in extra:
        authorizer.check(asked(key, value))


def _fault_of(key: str, value: str) -> str:
    """Return why an extra field cannot be impersonated; empty if it can."""
    if not key:
        return "impersonating the empty string key in extra is not allowed"
    if faults := domain_prefixed_path(key, "extra.key"):
        return f"impersonating an invalid key in extra is not allowed: {aggregate(faults)}"
    if key != key.lower():
        return f"impersonating a non-lowercase key in extra is not allowed: {json.dumps(key)}"
    return "" if value else "impersonating the empty string value in extra is not allowed"


def _printed(wanted: Impersonation) -> str:
    """Return an identity in the format of upstream's error message."""
    extra: dict[str, list[str]] = {}
    for key, value in wanted.extra:
        extra.setdefault(key, []).append(value)
    lists = ", ".join(f"{json.dumps(key)}:{_go_list(extra[key])}" for key in sorted(extra))
    return (
        f'&user.DefaultInfo{{Name:"", UID:{json.dumps(wanted.uid)}, '
        f"Groups:{_go_list(wanted.groups)}, "
        f"Extra:map[string][]string{f'{{{lists}}}' if extra else '(nil)'}}}"
    )


def _go_list(texts: Sequence[str]) -> str:
    if not texts:
        return "[]string(nil)"
    return f"[]string{{{', '.join(map(json.dumps, texts))}}}"
