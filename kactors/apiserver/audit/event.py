"""Audit events, in the format ``audit.k8s.io/v1``.

Source: ``staging/src/k8s.io/apiserver/pkg/apis/audit/v1/types.go`` of Kubernetes, `Event`.
"""

from contextlib import suppress
from typing import Any, Final
from urllib.parse import urlencode

import attrs

from kactors.api.codec import decode, decode_patch
from kactors.api.errors import BadRequest
from kactors.api.objects import Object, field
from kactors.api.registry import RELEASE
from kactors.api.requests import ApiRequest, ApiResponse, ApiWatch
from kactors.api.times import format_micro_time
from kactors.apiserver.audit.policy import LEVELS, METADATA, REQUEST, REQUEST_RESPONSE
from kactors.apiserver.authentication.user import User, account_of
from kactors.apiserver.messages import CheckPath
from kactors.apiserver.registry.field_manager import manager_of
from kactors.apiserver.request_info import attributes_of
from kactors.interpreter import classes

Asked = ApiRequest | ApiWatch | CheckPath


def uri_of(request: Asked) -> str:
    """Return the path and the query of a request, as in an HTTP request line."""
    if isinstance(request, CheckPath):
        return request.path
    parts = ["apis", request.group] if request.group else ["api"]
    parts.append(request.version)
    if request.namespace:
        parts += ["namespaces", request.namespace]
    parts.append(request.resource)
    if isinstance(request, ApiRequest):
        parts += [part for part in (request.name, request.subresource) if part]
    query = f"?{urlencode(request.query)}" if request.query else ""
    return f"/{'/'.join(parts)}{query}"


@classes.define(kw_only=True)
class AuditRecord:
    """The audit record of one request; each of its stages is one event.

    Attributes:
        number: the ``auditID``, which all events of the request share.
        level: the level of detail, an index of `LEVELS`.
        verb: the verb, as used in authorization.
        user: the authenticated user.
        impersonated: the impersonated user, or None.
        received_ns: when the request was received, in nanoseconds since 1970.
        annotations: the annotations that components have added.
        omit_managed_fields: whether to remove ``managedFields`` from recorded bodies.
    """

    number: str
    level: int
    request: Asked
    verb: str
    user: User
    impersonated: User | None
    received_ns: int
    annotations: dict[str, str] = attrs.field(factory=dict)
    omit_managed_fields: bool = False

    def event(self, stage: str, now_ns: int, response: ApiResponse | None) -> Object:
        """Return the event of a stage."""
        request, origin, sent = self.request, self.request.origin, self._sent()
        event: Object = {
            "kind": "Event",
            "apiVersion": "audit.k8s.io/v1",
            "level": LEVELS[self.level],
            "auditID": self.number,
            "stage": stage,
            "requestURI": uri_of(request),
            "verb": self.verb,
            "user": self.user.info() if self.user.name else {},
        }
        if self.impersonated is not None:
            event["impersonatedUser"] = self.impersonated.info()
            if self.impersonated.constraint:
                constraint = self.impersonated.constraint
                event["authenticationMetadata"] = {"impersonationConstraint": constraint}
        if origin is not None:
            event["sourceIPs"] = [origin.address]
            event["userAgent"] = origin.user_agent
        elif self.user.name.startswith("system:"):
            event["userAgent"] = _agent_of(self.user)
        if not isinstance(request, CheckPath):
            event["objectRef"] = self._object_reference(request, sent)
        if response is not None:
            event["responseStatus"] = _response_status(response)
        event |= self._logged_bodies(sent, response)
        event["requestReceivedTimestamp"] = format_micro_time(self.received_ns)
        event["stageTimestamp"] = format_micro_time(now_ns)
        if self.annotations:
            event["annotations"] = dict(sorted(self.annotations.items()))
        return event

    def _sent(self) -> Any:
        """Return the body of the request; None until it is authorized, when upstream reads it."""
        request, is_allowed = self.request, self.annotations.get(DECISION) == "allow"
        if is_allowed and isinstance(request, ApiRequest) and request.body:
            with suppress(BadRequest):  # then the request is refused, too
                return decode_patch(request.body)
        return None

    def _object_reference(self, request: ApiRequest | ApiWatch, sent: Any) -> Object:
        asked = attributes_of(self.user, self.verb, request)
        obj = sent if self.verb in {"create", "update"} else {}
        reference = {
            "resource": request.resource,
            "namespace": asked.namespace,
            "name": asked.name or field(obj, "metadata", "name"),
            "uid": field(obj, "metadata", "uid"),
            "apiGroup": request.group,
            "apiVersion": request.version,
            "resourceVersion": field(obj, "metadata", "resourceVersion"),
            "subresource": asked.subresource,
        }
        return {key: text for key, text in reference.items() if text and isinstance(text, str)}

    def _logged_bodies(self, sent: Any, response: ApiResponse | None) -> Object:
        bodies: Object = {}
        if self.level >= REQUEST and sent is not None:
            bodies["requestObject"] = self._filter_managed_fields(sent)
        if self.level >= REQUEST_RESPONSE and response is not None:
            if response.body:
                bodies["responseObject"] = self._filter_managed_fields(
                    decode(response.body, response.revision)
                )
            elif response.items:
                bodies["responseObject"] = self._list_object(response)
        return bodies

    def _list_object(self, response: ApiResponse) -> Object:
        items = [
            self._filter_managed_fields(decode(item.body, item.revision)) for item in response.items
        ]
        first = items[0]
        return {
            "kind": f"{first.get('kind', '')}List",
            "apiVersion": first.get("apiVersion", ""),
            "metadata": {"resourceVersion": str(response.revision)},
            "items": items,
        }

    def _filter_managed_fields(self, body: Any) -> Any:
        if not self.omit_managed_fields or field(body, "metadata", "managedFields") is None:
            return body
        metadata = {key: value for key, value in body["metadata"].items() if key != "managedFields"}
        return {**body, "metadata": metadata}


def _agent_of(component: User) -> str:
    """Return the user agent of a built-in component, whose messages carry none."""
    agent = f"{manager_of(component)}/v{RELEASE} (linux/amd64) kubernetes/kactors"
    return f"{agent}/{component.name}" if account_of(component.name) else agent


def _response_status(response: ApiResponse) -> Object:
    if response.code < 400 or not response.body:  # an extension server's answer is not read
        return {"metadata": {}, "code": response.code}
    status = decode(response.body)
    keys = ("metadata", "status", "message", "reason", "details", "code")
    return {key: status[key] for key in keys if key in status}


#: The annotation with the authorization decision: ``allow`` or ``forbid``.
DECISION: Final = "authorization.k8s.io/decision"


@classes.define
class Notes:
    """The audit annotations of one request.

    Source: ``staging/src/k8s.io/apiserver/pkg/audit/context.go`` of Kubernetes,
    `AddAuditAnnotation`.

    Attributes:
        level: the level at which the request is recorded, an index of `LEVELS`.
        texts: the annotations by name.
    """

    level: int = METADATA
    texts: dict[str, str] = attrs.field(factory=dict)

    def add(self, name: str, text: str, level: int = METADATA) -> None:
        """Add an annotation, unless one with that name exists.

        Args:
            name: the annotation's name, with a domain as its prefix.
            level: the lowest audit level that includes the annotation.
        """
        if self.level >= level:
            self.texts.setdefault(name, text)
