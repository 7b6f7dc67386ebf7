"""The attributes of a request, and the checks that its verb fits its path.

Source: apiserver pkg/endpoints/request/requestinfo.go, pkg/endpoints/installer.go.
"""

from typing import Final

from kactors.api.errors import (
    MalformedSelector,
)
from kactors.api.fields import EVERY_FIELD, FieldSelector
from kactors.api.requests import (
    ApiRequest,
    ApiWatch,
)
from kactors.api.resource import Resource
from kactors.apiserver.authentication.user import User
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.errors import UnknownMethod, UnknownPath

_ON_COLLECTIONS: Final = ("list", "create", "deletecollection", "watch")


def attributes_of(user: User, verb: str, request: ApiRequest | ApiWatch) -> Attributes:
    """Return the attributes of a request that authorization decides on."""
    name = request.name if isinstance(request, ApiRequest) else ""
    subresource = request.subresource if isinstance(request, ApiRequest) else ""
    fields = EVERY_FIELD
    namespace = request.namespace
    if not request.group and request.resource == "namespaces":
        namespace = name  # rights in a namespace may be rights on it
    if verb in {"list", "watch", "deletecollection"}:
        fields = field_selector_of(request.query.get("fieldSelector", ""))
        if verb != "deletecollection":
            # The right to read one object includes lists with a field selector for its name.
            name = name or fields.required_value("metadata.name") or ""
    return Attributes(
        user, verb, request.group, request.resource, namespace, name, subresource, fields
    )


def field_selector_of(text: str) -> FieldSelector:
    """Return the field selector that authorization considers."""
    try:
        return FieldSelector.parse(text)
    except MalformedSelector:
        return EVERY_FIELD  # it is refused after the user is known to have the right at all


def check_verb(resource: Resource, verb: str, subresource: str = "") -> None:
    """Check that a resource has a subresource, and that it supports a verb.

    Raises:
        UnknownPath, UnknownMethod: it does not.
    """
    allowed = resource.verbs
    if subresource:
        declared = resource.subresource(subresource)
        if declared is None:
            raise UnknownPath
        allowed = declared.verbs
    if verb not in allowed:
        raise UnknownMethod


def check_target(resource: Resource, request: ApiRequest) -> None:
    """Check that a request has a namespace and a name exactly where its verb needs them.

    Raises:
        UnknownPath, UnknownMethod: the path does not fit the verb.
    """
    verb, subresource = request.verb, request.subresource
    if resource.namespaced and not request.namespace:
        # Across namespaces there are collections, and they can only be read.
        if request.name or subresource:
            raise UnknownPath
        if verb != "list":
            raise UnknownMethod
    on_one = bool(subresource) or verb not in _ON_COLLECTIONS
    if on_one != bool(request.name):
        # For the other verbs the path distinguishes one object from a collection.
        raise UnknownMethod if verb in {"create", "update", "patch"} else UnknownPath
