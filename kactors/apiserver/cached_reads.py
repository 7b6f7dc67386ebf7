"""The fast path for reading one object from the watch cache.

A request that may have to wait needs a task, which costs more than the whole read. So the client
first sends a `CachedRead`, which is answered without waiting. If that is impossible, the client
sends an `ApiRequest` instead.
"""

from kactors.api.requests import ApiResponse
from kactors.apiserver.api import Api
from kactors.apiserver.audit.policy import NONE, AuditedRequest, Policy
from kactors.apiserver.authentication.user import User
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.filters import Handlers
from kactors.apiserver.flow_control.flow_control import RequestAttributes
from kactors.apiserver.handlers.served_fields import hides_fields
from kactors.apiserver.messages import CachedRead
from kactors.interpreter import classes

#: The response to a read that needs a full `ApiRequest`.
NOT_AT_ONCE = ApiResponse(0)


@classes.frozen
class CachedReads:
    """Answers reads of single objects from the watch cache.

    Attributes:
        audit: the audit policy, or None. Requests to be audited do not use the fast path.
    """

    api: Api
    handlers: Handlers
    audit: Policy | None

    def answer(self, asked: CachedRead) -> ApiResponse:
        """Return the object, or `NOT_AT_ONCE` if the request needs an `ApiRequest`."""
        api = self.api
        backend = api.backend
        user = api.authenticator.known(asked.token)
        if user is None or not backend.reflector.ready:
            return NOT_AT_ONCE
        if (
            self.audit is not None
            and self.audit.rule_for(_audited_request(user, asked)).level != NONE
        ):
            return NOT_AT_ONCE
        control = self.handlers.flow_control
        if control is not None:
            about = RequestAttributes("get", asked.group, asked.resource, asked.namespace)
            level = control.flow_of(user, about).level
            if level is not None and level.is_full:
                return NOT_AT_ONCE
        resource = backend.registry.find(asked.group, asked.version, asked.resource)
        if (
            resource is None
            or not resource.storage_prefix
            or resource.namespaced is not bool(asked.namespace)
            or resource.conversion is not None
            or resource.structure is not None
            or resource.deprecated
            or resource.strategy.deprecation
        ):
            return NOT_AT_ONCE
        namespace = asked.namespace if asked.resource != "namespaces" else asked.name
        right = Attributes(user, "get", asked.group, asked.resource, namespace, asked.name)
        entry = backend.cache_of(resource).get(asked.namespace, asked.name)
        if entry is None or not api.authorizer.allows(right):
            return NOT_AT_ONCE
        response = ApiResponse(200, entry.body, entry.revision)
        return NOT_AT_ONCE if hides_fields(resource, response) else response


def _audited_request(user: User, asked: CachedRead) -> AuditedRequest:
    return AuditedRequest(
        user=user.name,
        groups=user.groups,
        verb="get",
        group=asked.group,
        resource=asked.resource,
        namespace=asked.name if asked.resource == "namespaces" else asked.namespace,
        name=asked.name,
    )
