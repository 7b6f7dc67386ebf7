"""The attributes of a request that decide about its authorization.

Source: ``staging/src/k8s.io/apiserver/pkg/authorization/authorizer`` of Kubernetes, `Attributes`.
"""

from html import escape

from kactors.api.errors import Forbidden
from kactors.api.fields import EVERY_FIELD, FieldSelector
from kactors.api.go_text import quoted
from kactors.apiserver.authentication.user import User
from kactors.interpreter import classes


@classes.frozen
class Attributes:
    """The user, the verb and the objects of a request.

    Attributes:
        user: the authenticated user.
        verb: get, list, watch, create, update, patch, delete or deletecollection; or one of the
            verbs that exist for rules only, such as ``escalate``.
        group: empty for the core group.
        resource: the plural name of the resource.
        namespace: empty for all namespaces, and for cluster-scoped kinds.
        name: empty for all objects.
        subresource: empty for the object itself.
        fields: the field selector of a list or a watch.
    """

    user: User
    verb: str
    group: str
    resource: str
    namespace: str = ""
    name: str = ""
    subresource: str = ""
    fields: FieldSelector = EVERY_FIELD

    @property
    def full_resource(self) -> str:
        """The resource as named in RBAC rules, for instance ``pods/status``."""
        return f"{self.resource}/{self.subresource}" if self.subresource else self.resource

    def refusal(self, reason: str = "") -> Forbidden:
        """Return the error for a user without the right.

        Source: ``responsewriters/errors.go``, `ForbiddenMessage`.
        """
        scope = "at the cluster scope"
        if self.namespace:
            scope = f"in the namespace {quoted(self.namespace)}"
        message = _escaped(
            f"User {quoted(self.user.name)} cannot {self.verb} resource "
            f"{quoted(self.full_resource)} in API group {quoted(self.group)} {scope}"
        )
        message = f"{message}: {reason}" if reason else message
        return Forbidden(self.resource, self.name, message, group=self.group)


def path_refusal(user: User, verb: str, path: str) -> Forbidden:
    """Return the error for a user without the right to a non-resource path."""
    text = f"User {quoted(user.name)} cannot {verb} path {quoted(path)}"
    return Forbidden("", "", _escaped(text))


def _escaped(text: str) -> str:
    """Escape HTML characters, except quotes, in text from a client."""
    return escape(text, quote=False)
