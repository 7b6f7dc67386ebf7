"""Access reviews and token reviews, which are answered without being stored.

Source: ``pkg/registry/authorization`` and ``pkg/registry/authentication`` of Kubernetes;
``pkg/apis/authorization/validation/validation.go`` of Kubernetes.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from kactors.api.codec import encode
from kactors.api.errors import BadRequest, Invalid, Unauthorized
from kactors.api.features import MINOR, enabled
from kactors.api.field_errors import NULL, FieldError, forbidden, invalid, required
from kactors.api.fields import FieldSelector, FieldTerm
from kactors.api.names import is_qualified_name
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.api.schema import conform
from kactors.api.times import format_time
from kactors.apiserver.authentication.authenticator import Authenticator
from kactors.apiserver.authentication.user import User
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.authorization.authorizer import Authorizer
from kactors.apiserver.errors import TokenEnded
from kactors.apiserver.handlers.bodies import read_body
from kactors.apiserver.request_info import field_selector_of
from kactors.interpreter import classes

_AUTHORIZATION: Final = "authorization.k8s.io"


@classes.frozen
class Reviews:
    """Handles reviews such as SubjectAccessReview and TokenReview.

    Attributes:
        authenticator: checks tokens.
        authorizer: checks rights.
        wall_ns: reads the host's wall clock.
    """

    authenticator: Authenticator
    authorizer: Authorizer
    wall_ns: Callable[[], int]
    minor: int = MINOR

    async def answer(self, user: User, request: ApiRequest) -> ApiResponse | None:
        """Handle a review; return ``None`` for other requests.

        Raises:
            BadRequest, Invalid: the review is malformed.
        """
        if request.verb != "create" or request.name:
            return None
        resource = REGISTRY.find(request.group, request.version, request.resource)
        if resource is None:
            return None
        ask = _QUESTIONS.get(resource.kind)
        if ask is None or bool(request.namespace) is not resource.namespaced:
            return None
        head = {"kind": resource.kind, "apiVersion": resource.api_version}
        sent = conform(resource.schema, {**read_body(request.body), **head}).obj
        spec: Object = sent.get("spec") or {}
        review: Object = {**head, "metadata": sent.get("metadata") or {}}
        if resource.kind == "SelfSubjectReview":
            review["metadata"] = {"creationTimestamp": format_time(self.wall_ns())}
        else:
            review["spec"] = {} if resource.kind == "SelfSubjectRulesReview" else spec
        sent_to = review["metadata"].get("namespace")
        if request.namespace and sent_to not in {None, "", request.namespace}:
            why = "the namespace of the provided object does not match the namespace sent on the"
            raise BadRequest(f"{why} request")
        review["status"] = await ask(self, user, spec, request.namespace)
        others = review["metadata"].keys() - {"managedFields", "namespace", "creationTimestamp"}
        if others and resource.kind.endswith("SubjectAccessReview"):
            detail = "must be empty except for namespace" if request.namespace else "must be empty"
            _raise_if_invalid([invalid("metadata", review["metadata"], detail)])
        if request.namespace:
            review["metadata"] = {**review["metadata"], "namespace": request.namespace}
        return ApiResponse(201, encode(review))

    # -- users ---------------------------------------------------------------------------

    async def _review_self(self, user: User, _spec: Object, _namespace: str) -> Object:
        return {"userInfo": user.info()}

    async def _review_token(self, _user: User, spec: Object, _namespace: str) -> Object:
        if not spec.get("token"):
            raise BadRequest("token is required for TokenReview in authentication")
        try:
            reviewed, audiences = await self.authenticator.review(
                spec["token"], spec.get("audiences") or ()
            )
        except Unauthorized as refusal:
            why = refusal.__cause__
            reasons = ["invalid bearer token", *([str(why)] if isinstance(why, TokenEnded) else ())]
            return {"user": {}, "error": f"[{', '.join(reasons)}]"}
        return {"authenticated": True, "user": reviewed.info(), "audiences": list(audiences)}

    # -- what ----------------------------------------------------------------------------

    async def _review_own_access(self, user: User, spec: Object, _namespace: str) -> Object:
        _raise_if_invalid([*access_faults(spec, self.minor), *selector_faults(spec)])
        return self._access_status(user, spec)

    async def _access_of(self, _user: User, spec: Object, namespace: str) -> Object:
        """Return the status of a review of another user's rights."""
        faults = access_faults(spec, self.minor)
        if not spec.get("user") and not spec.get("groups"):
            detail = "at least one of user or group must be specified"
            faults.append(invalid("spec.user", "", detail))
        faults += selector_faults(spec)
        resource, path = spec.get("resourceAttributes"), spec.get("nonResourceAttributes")
        if namespace and resource is not None and resource.get("namespace", "") != namespace:
            field_path, detail = (
                "spec.resourceAttributes.namespace",
                "must match metadata.namespace",
            )
            faults.append(invalid(field_path, resource.get("namespace", ""), detail))
        if namespace and path is not None:
            detail = "disallowed on this kind of request"
            faults.append(invalid("spec.nonResourceAttributes", shown_path(path), detail))
        _raise_if_invalid(faults)
        other = User(spec.get("user") or "", tuple(spec.get("groups") or ()), spec.get("uid") or "")
        return self._access_status(other, spec)

    def _access_status(self, user: User, spec: Object) -> Object:
        resource, path = spec.get("resourceAttributes"), spec.get("nonResourceAttributes")
        if resource is not None:
            asked = Attributes(
                user,
                resource.get("verb", ""),
                resource.get("group", ""),
                resource.get("resource", ""),
                resource.get("namespace", ""),
                resource.get("name", ""),
                resource.get("subresource", ""),
                _selected_fields(resource.get("fieldSelector") or {}),
            )
            allowed, reason = self.authorizer.allows(asked), self.authorizer.rbac.reason(asked)
        else:
            assert path is not None, spec  # see `access_faults`
            verb, url = path.get("verb", ""), path.get("path", "")
            allowed = self.authorizer.allows_path(user, verb, url)
            reason = self.authorizer.rbac.reason_for_path(user, verb, url)
        if (
            "system:masters" in user.groups
        ):  # whom another authorizer allows everything, for no reason
            reason = ""
        return {"allowed": allowed, **({"reason": reason} if allowed and reason else {})}

    async def _rules(self, user: User, spec: Object, _namespace: str) -> Object:
        """Return the status of a SelfSubjectRulesReview: the user's rights in a namespace."""
        namespace = spec.get("namespace")
        if not namespace:
            raise BadRequest("no namespace on request")
        rules = [
            {name: rule[name] for name in _PARTS_OF_RULES if rule.get(name)}
            for rule in self.authorizer.rules_for(user, namespace)
        ]
        return {
            "resourceRules": [rule for rule in rules if "nonResourceURLs" not in rule],
            "nonResourceRules": [rule for rule in rules if "nonResourceURLs" in rule],
            "incomplete": False,
        }


def _selected_fields(selector: Object) -> FieldSelector:
    """Return a review's field selector, without requirements that a request cannot express."""
    terms = tuple(
        FieldTerm(term["key"], term["values"][0], term["operator"] == "In")
        for term in selector.get("requirements") or ()
        if term.get("operator") in {"In", "NotIn"} and len(term["values"]) == 1
    )
    return FieldSelector(terms) if terms else field_selector_of(selector.get("rawSelector") or "")


def _raise_if_invalid(faults: Sequence[FieldError]) -> None:
    if faults:
        raise Invalid("", "", faults, group=_AUTHORIZATION)


#: In upstream's order.
_PARTS_OF_RULES: Final = ("verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs")
_QUESTIONS: Final = {
    "SelfSubjectReview": Reviews._review_self,
    "TokenReview": Reviews._review_token,
    "SelfSubjectAccessReview": Reviews._review_own_access,
    "SubjectAccessReview": Reviews._access_of,
    "LocalSubjectAccessReview": Reviews._access_of,
    "SelfSubjectRulesReview": Reviews._rules,
}


def shown_path(path: Object) -> Object:
    """Return non-resource attributes in the format of error messages."""
    return {"Path": path.get("path", ""), "Verb": path.get("verb", "")}


def access_faults(spec: Object, minor: int) -> list[FieldError]:
    """Return errors unless a review has exactly one of resource and non-resource attributes."""
    resource, path = spec.get("resourceAttributes"), spec.get("nonResourceAttributes")
    exactly_one = "exactly one of nonResourceAttributes or resourceAttributes must be specified"
    if resource is not None and path is not None:
        if enabled("DeclarativeMessages", minor):
            return [invalid("spec", shown_path(path), exactly_one)]
        detail = "cannot be specified in combination with resourceAttributes"
        return [invalid("spec.nonResourceAttributes", shown_path(path), detail)]
    if resource is None and path is None:
        return [invalid("spec.resourceAttributes", NULL, exactly_one)]
    return []


def selector_faults(spec: Object) -> Iterator[FieldError]:
    """Yield errors in the selectors of a review."""
    resource = spec.get("resourceAttributes") or {}
    for name in ("fieldSelector", "labelSelector"):
        selector, path = resource.get(name), f"spec.resourceAttributes.{name}"
        if selector is None:
            continue
        raw, requirements = selector.get("rawSelector"), selector.get("requirements")
        if raw and requirements:
            detail = "may not specified at the same time as requirements"
            yield invalid(f"{path}.rawSelector", raw, detail)
        if not raw and not requirements:
            detail = f"when {path} is specified, requirements or rawSelector is required"
            yield required(f"{path}.requirements", detail)
        for index, requirement in enumerate(requirements or ()):
            yield from _requirement_errors(requirement, f"{path}.requirements[{index}]", name)


def _requirement_errors(requirement: Object, path: str, name: str) -> Iterator[FieldError]:
    operator, key = requirement.get("operator", ""), requirement.get("key", "")
    values = requirement.get("values")
    if operator in {"In", "NotIn"} and not values:
        yield required(f"{path}.values", "must be specified when `operator` is 'In' or 'NotIn'")
    if operator in {"Exists", "DoesNotExist"} and values:
        detail = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
        yield forbidden(f"{path}.values", detail)
    if name == "labelSelector":
        for fault in is_qualified_name(key):
            yield invalid(f"{path}.key", key, fault)
    elif not key:
        yield required(f"{path}.key", "must be specified")
