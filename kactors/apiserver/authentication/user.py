"""Users: the identities behind requests.

Source: ``staging/src/k8s.io/apiserver/pkg/authentication/user`` of Kubernetes.
"""

from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.interpreter import classes

SYSTEM_PRIVILEGED: Final = "system:masters"
AUTHENTICATED: Final = "system:authenticated"
UNAUTHENTICATED: Final = "system:unauthenticated"
NODES: Final = "system:nodes"
SERVICE_ACCOUNTS: Final = "system:serviceaccounts"

KUBE_SCHEDULER: Final = "system:kube-scheduler"
KUBE_CONTROLLER_MANAGER: Final = "system:kube-controller-manager"
KUBE_PROXY: Final = "system:kube-proxy"
CLOUD_CONTROLLER_MANAGER: Final = "system:cloud-controller-manager"
APISERVER: Final = "system:apiserver"

_NODE_PREFIX: Final = "system:node:"
_ACCOUNT_PREFIX: Final = "system:serviceaccount:"


@classes.frozen(cache_hash=True)
class User:
    """An authenticated user.

    Attributes:
        name: the user name, for instance ``system:node:n1``.
        groups: the groups, whose rights the user also has.
        uid: the UID of a service account; empty for others.
        extra: further claims of the token, such as the pod that it is bound to.
        constraint: the verb that permits this request in constrained impersonation; else empty.
    """

    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: tuple[tuple[str, str], ...] = ()
    constraint: str = attrs.field(default="", eq=False, repr=False)

    @property
    def extra_values(self) -> dict[str, list[str]]:
        """The ``extra`` claims in the form of a ``UserInfo``, a list of values for each key."""
        extra: dict[str, list[str]] = {}
        for name, value in self.extra:
            extra.setdefault(name, []).append(value)
        return extra

    def info(self) -> Object:
        """Return the user as a ``UserInfo`` of the API."""
        info: Object = {"username": self.name, "groups": list(self.groups)}
        if self.uid:
            info["uid"] = self.uid
        if self.extra:
            info["extra"] = self.extra_values
        return info


ANONYMOUS: Final = User("system:anonymous", (UNAUTHENTICATED,))
#: The apiserver itself, for its own requests.
LOOPBACK: Final = User(APISERVER, (SYSTEM_PRIVILEGED, AUTHENTICATED))


def node_user(node: str) -> User:
    """Return the user of a node's kubelet."""
    return User(_NODE_PREFIX + node, (NODES, AUTHENTICATED))


def node_of(user: User) -> str:
    """Return the name of the node whose kubelet ``user`` is; empty for other users.

    Source: ``pkg/auth/nodeidentifier/default.go`` of Kubernetes.
    """
    if not user.name.startswith(_NODE_PREFIX) or NODES not in user.groups:
        return ""
    return user.name.removeprefix(_NODE_PREFIX)


def component_user(name: str) -> User:
    """Return the user of a control plane component, such as `KUBE_SCHEDULER`."""
    return User(name, (AUTHENTICATED,))


def admin_user(name: str = "kubernetes-admin") -> User:
    """Return a user with all rights, a member of ``system:masters``."""
    return User(name, (SYSTEM_PRIVILEGED, AUTHENTICATED))


def service_account_name(namespace: str, name: str) -> str:
    """Return the user name of a service account."""
    return f"{_ACCOUNT_PREFIX}{namespace}:{name}"


def account_of(name: str) -> tuple[str, str] | None:
    """Return the namespace and name of a service account from its user name; None for others.

    Example:
        >>> account_of("system:serviceaccount:a:b"), account_of("system:serviceaccount:a:b:c")
        (('a', 'b'), None)
    """
    namespace, colon, account = name.removeprefix(_ACCOUNT_PREFIX).partition(":")
    if (
        not name.startswith(_ACCOUNT_PREFIX)
        or not (namespace and colon and account)
        or ":" in account
    ):
        return None
    return namespace, account


def service_account_user(
    namespace: str, name: str, uid: str = "", extra: tuple[tuple[str, str], ...] = ()
) -> User:
    """Return the user of a service account."""
    groups = (SERVICE_ACCOUNTS, f"{SERVICE_ACCOUNTS}:{namespace}", AUTHENTICATED)
    return User(service_account_name(namespace, name), groups, uid, extra)
