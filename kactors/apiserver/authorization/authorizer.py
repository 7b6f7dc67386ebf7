"""The authorizer: asks the node authorizer, then RBAC; ``system:masters`` may do everything.

Source: upstream's ``--authorization-mode=Node,RBAC``.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.objects import Object
from kactors.api.requests import ApiRequest
from kactors.apiserver.authentication.user import SYSTEM_PRIVILEGED, User
from kactors.apiserver.authorization.attributes import Attributes, path_refusal
from kactors.apiserver.authorization.node import NodeAuthorizer
from kactors.apiserver.authorization.rbac import RbacAuthorizer

_EVERYTHING: Final[Sequence[Object]] = (
    {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]},
    {"verbs": ["*"], "nonResourceURLs": ["*"]},
)


class Authorizer:
    """Decides whether a user may execute a request."""

    def __init__(self, node: NodeAuthorizer, rbac: RbacAuthorizer) -> None:
        self.node = node
        self.rbac = rbac

    def allows(self, asked: Attributes) -> bool:
        """Return whether a request is allowed."""
        return self._decision_and_reason(asked)[0]

    def allows_all(self, user: User, request: ApiRequest) -> bool:
        """Return whether a cached decision allows the request for objects of every name.

        Most requests repeat the verb and resource of an earlier one, and need no further check.
        """
        if SYSTEM_PRIVILEGED in user.groups:
            return True
        resource, subresource = request.resource, request.subresource
        if resource == "namespaces":  # its name may be the namespace of the right
            return False
        full = f"{resource}/{subresource}" if subresource else resource
        return self.rbac.allows_all(user, request.namespace, request.verb, request.group, full)

    def check(self, asked: Attributes) -> None:
        """Raise an error unless a request is allowed.

        Raises:
            Forbidden: the user lacks the right.
        """
        allowed, reason = self._decision_and_reason(asked)
        if not allowed:
            missing = self.rbac.missing_roles(asked.user, asked.namespace)
            raise asked.refusal("\n".join(filter(None, (reason, missing))))

    def check_path(self, user: User, verb: str, path: str) -> None:
        """Raise an error unless a user may access a non-resource path.

        Raises:
            Forbidden: the user lacks the right.
        """
        if not self.allows_path(user, verb, path):
            raise path_refusal(user, verb, path)

    def allows_path(self, user: User, verb: str, path: str) -> bool:
        """Return whether a user may access a non-resource path."""
        return SYSTEM_PRIVILEGED in user.groups or self.rbac.allows_path(user, verb, path)

    def rules_for(self, user: User, namespace: str) -> Sequence[Object]:
        """Return the RBAC rules for a user in a namespace, including cluster-wide ones."""
        if SYSTEM_PRIVILEGED in user.groups:
            return _EVERYTHING
        return self.rbac.rules_for(user, namespace)

    def _decision_and_reason(self, asked: Attributes) -> tuple[bool, str]:
        if SYSTEM_PRIVILEGED in asked.user.groups:
            return True, ""
        allowed, reason = self.node.decide(asked)
        if allowed or self.rbac.allows(asked):
            return True, ""
        return False, reason
