"""The ``authorizer`` of expressions: webhooks and policies ask what a user may do.

For instance ``authorizer.group('apps').resource('deployments').check('create').allowed()``.

Source: ``staging/src/k8s.io/apiserver/pkg/cel/library/authz.go`` of Kubernetes.
"""

from contextlib import suppress
from typing import Any

import attrs

from kactors.api.errors import MalformedSelector
from kactors.api.expressions import ExpressionError
from kactors.api.fields import FieldSelector
from kactors.api.names import is_dns1123_label, is_dns1123_subdomain
from kactors.apiserver.admission.plugin import AdmissionRequest
from kactors.apiserver.authentication.user import AUTHENTICATED, User, service_account_user
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.authorization.authorizer import Authorizer


def rights_of(authorizer: Authorizer, request: AdmissionRequest) -> dict[str, Any]:
    """Return the variables with which expressions check the rights of the request's user."""
    resource = request.requested
    asked = Attributes(
        request.user,
        "",
        resource.group,
        resource.plural,
        request.shown_namespace,
        request.name,
        request.subresource,
    )
    return {
        "authorizer": _Rights(authorizer, request.user),
        "authorizer.requestResource": _ResourceCheck(authorizer, asked),
    }


@attrs.frozen(eq=False)
class _Decision:
    is_allowed: bool
    why: str

    def allowed(self) -> bool:
        return self.is_allowed

    def reason(self) -> str:
        return self.why

    def errored(self) -> bool:
        return False

    def error(self) -> str:
        return ""


@attrs.frozen(eq=False)
class _PathCheck:
    authorizer: Authorizer
    user: User
    asked: str

    def check(self, verb: str) -> _Decision:
        allowed = self.authorizer.allows_path(self.user, verb, self.asked)
        why = self.authorizer.rbac.reason_for_path(self.user, verb, self.asked) if allowed else ""
        return _Decision(allowed, why)


@attrs.frozen(eq=False)
class _ResourceCheck:
    authorizer: Authorizer
    asked: Attributes

    def _with_attributes(self, **changes: Any) -> "_ResourceCheck":
        return attrs.evolve(self, asked=attrs.evolve(self.asked, **changes))

    def subresource(self, name: str) -> "_ResourceCheck":
        return self._with_attributes(subresource=name)

    def namespace(self, name: str) -> "_ResourceCheck":
        return self._with_attributes(namespace=name)

    def name(self, name: str) -> "_ResourceCheck":
        return self._with_attributes(name=name)

    def fieldSelector(self, text: str) -> "_ResourceCheck":  # noqa: N802 - as expressions name it
        with suppress(MalformedSelector):
            return self._with_attributes(fields=FieldSelector.parse(text))
        return self

    def labelSelector(self, text: str) -> "_ResourceCheck":  # noqa: ARG002, N802 - no rule has labels
        return self

    def check(self, verb: str) -> _Decision:
        asked = attrs.evolve(self.asked, verb=verb)
        allowed = self.authorizer.allows(asked)
        return _Decision(allowed, self.authorizer.rbac.reason(asked) if allowed else "")


@attrs.frozen(eq=False)
class _GroupCheck:
    authorizer: Authorizer
    user: User
    asked: str

    def resource(self, name: str) -> _ResourceCheck:
        if not name.strip():
            raise ExpressionError("resource must not be empty")
        return _ResourceCheck(self.authorizer, Attributes(self.user, "", self.asked, name))


@attrs.frozen(eq=False)
class _Rights:
    authorizer: Authorizer
    user: User

    def path(self, path: str) -> _PathCheck:
        if not path.strip():
            raise ExpressionError("path must not be empty")
        return _PathCheck(self.authorizer, self.user, path)

    def group(self, name: str) -> _GroupCheck:
        return _GroupCheck(self.authorizer, self.user, name)

    def serviceAccount(self, namespace: str, name: str) -> "_Rights":  # noqa: N802 - as above
        if is_dns1123_subdomain(name):
            raise ExpressionError("Invalid service account name")
        if is_dns1123_label(namespace):
            raise ExpressionError("Invalid service account namespace")
        user = service_account_user(namespace, name)
        groups = tuple(group for group in user.groups if group != AUTHENTICATED)
        return _Rights(self.authorizer, attrs.evolve(user, groups=groups))
