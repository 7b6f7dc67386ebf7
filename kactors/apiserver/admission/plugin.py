"""The interface of admission plugins, and the requests that they receive.

Source: ``staging/src/k8s.io/apiserver/pkg/admission`` of Kubernetes.
"""

import math
from enum import Enum
from typing import ClassVar, Final

import attrs

from kactors.api.errors import Forbidden
from kactors.api.names import is_generated, is_qualified_name
from kactors.api.objects import Object, deep_copy
from kactors.api.resource import Resource
from kactors.api.rest import fill_namespace
from kactors.apiserver.audit.event import Notes
from kactors.apiserver.audit.policy import METADATA
from kactors.apiserver.authentication.user import User
from kactors.apiserver.backend import Backend
from kactors.interpreter import classes

#: The schemas of the subresources whose bodies have a kind of their own.
_BODIES: Final = {
    "binding": "core.v1.Binding",
    "eviction": "policy.v1.Eviction",
    "scale": "autoscaling.v1.Scale",
    "token": "authentication.v1.TokenRequest",
}

# The second pass of the mutating plugins, for those that must see later changes.
#
# If a webhook or a policy has changed an object, all plugins are called once more: those of the
# apiserver itself always, webhooks and policies with ``reinvocationPolicy: IfNeeded`` only if the
# object is not as they have left it, all others never.
#
# Source: ``staging/src/k8s.io/apiserver/pkg/admission/reinvocation.go`` of Kubernetes;
# ``plugin/webhook/mutating/reinvocationcontext.go`` beside it.


@classes.define
class Reinvocation:
    """The record of the first admission pass, which decides on a second one.

    Attributes:
        again: whether this is the second pass.
        changed: whether a webhook or a policy has changed the object.
    """

    again: bool = False
    changed: bool = False
    _left: dict[str, Object] = attrs.field(factory=dict)

    def is_due(self, name: str, obj: Object | None) -> bool:
        """Return whether to call a webhook or a policy in the current pass.

        Args:
            name: the unique name of the webhook or policy.
            obj: the object in its current state.
        """
        return not self.again or (name in self._left and self._left[name] != obj)

    def note(self, name: str, obj: Object | None, *, policy: str, changed: bool) -> None:
        """Record the call of a webhook or a policy.

        Args:
            name: the unique name of the webhook or policy.
            obj: the object after the call.
            policy: the ``reinvocationPolicy``.
            changed: whether the call has changed the object.
        """
        self.changed = self.changed or changed
        if policy == "IfNeeded" and not self.again and obj is not None:
            self._left[name] = deep_copy(obj)


class Operation(Enum):
    """The kind of a request; CONNECT stands for exec, attach, portforward and proxy."""

    CREATE = "CREATE"
    UPDATE = "UPDATE"
    DELETE = "DELETE"
    CONNECT = "CONNECT"


@classes.define
class AdmissionRequest:
    """A request that passes through the admission plugins.

    Attributes:
        operation: create, update, delete or connect.
        user: the authenticated user.
        resource: the resource, in the version of the objects in this request.
        namespace: empty for cluster-scoped kinds.
        name: the object's name; empty if it is still to be generated.
        subresource: empty for the object itself.
        object: the new state of the object, which mutating plugins may change; None for a deletion.
        old: the present state of the object; None for a creation.
        warnings: a list to which plugins add warnings for the client.
        requested: the resource in the version that the client has used.
        options: the request's options, such as ``CreateOptions``; None for connections.
        notes: the annotations of its audit events; None if it is not audited.
        ends_at: the time by which all webhooks must have answered, on the monotonic clock.
    """

    operation: Operation
    user: User
    resource: Resource
    namespace: str = ""
    name: str = ""
    subresource: str = ""
    object: Object | None = None
    old: Object | None = None
    dry_run: bool = False
    warnings: list[str] = attrs.field(factory=list)
    _reinvocation: Reinvocation | None = None
    requested: Resource = attrs.field()
    options: Object | None = None
    notes: Notes | None = None
    ends_at: float = math.inf

    @requested.default
    def _default_requested_resource(self) -> Resource:
        return self.resource

    def is_on(self, group: str, resource: str, subresource: str = "") -> bool:
        """Return whether the request is for this resource and subresource."""
        asked = self.resource
        return asked.plural == resource and asked.group == group and self.subresource == subresource

    @property
    def new(self) -> Object:
        """The new state of the object, which must exist: not for deletions."""
        assert self.object is not None, f"{self.operation} has an object"
        return self.object

    @property
    def existing(self) -> Object:
        """The present state of the object, which must exist: not for creations."""
        assert self.old is not None, f"{self.operation} has an old object"
        return self.old

    @property
    def body(self) -> Resource:
        """The resource, with the schema of the object that webhooks and policies receive."""
        if schema := _BODIES.get(self.subresource):
            return attrs.evolve(self.resource, schema=schema, structure=None)
        return self.resource

    @property
    def shown_namespace(self) -> str:
        """The namespace for webhooks and policies; that of a Namespace object is its own name."""
        return self.namespace or (self.name if self.resource.kind == "Namespace" else "")

    @property
    def reinvocation(self) -> Reinvocation:
        """The record of the first pass, which decides on a second one."""
        if self._reinvocation is None:
            self._reinvocation = Reinvocation()
        return self._reinvocation

    def begin_again(self) -> bool:
        """Start the second pass of the mutating plugins; return whether it is necessary."""
        if self._reinvocation is None or not self._reinvocation.changed:
            return False
        self._reinvocation.again = True
        return True

    def note(self, name: str, text: str, level: int = METADATA) -> None:
        """Add an annotation to the request's audit events; see `Notes.add`.

        A name without a valid domain prefix is ignored.
        """
        if self.notes is not None and "/" in name and not is_qualified_name(name):
            self.notes.add(name, text, level)

    def replace(self, replacement: Object) -> None:
        """Replace the object with a new state, and set the defaults of its kind."""
        obj = self.new
        obj.clear()
        obj.update(replacement)
        if obj.get("kind") == self.resource.kind:
            fill_namespace(self.resource, obj, self.namespace)
            self.resource.strategy.default(obj)

    def refusal(self, why: str) -> Forbidden:
        """Return the error for a refused request."""
        return Forbidden(self.resource.plural, self._shown_name(), why, group=self.resource.group)

    def _shown_name(self) -> str:
        """Return the object's name for error messages, or the ``generateName`` of a new object.

        The ``generateName`` is also shown if a client has generated the name from it to make the
        request repeatable. Source: ``extractResourceName`` in ``errors.go``.
        """
        metadata = (self.object or {}).get("metadata") or {}
        begin: str = metadata.get("generateName") or ""
        fresh = self.operation is Operation.CREATE and begin and not metadata.get("uid")
        if fresh and is_generated(self.name or begin, begin):
            return begin
        return self.name or metadata.get("name") or "Unknown"


class Plugin:
    """Base of the admission plugins; accepts every request unchanged.

    Args:
        backend: gives access to other objects.

    Attributes:
        operations: the operations for which the plugin is called.
        resources: the resources for which the plugin is called, such as ``pods``, ``pods/binding``
            or ``deployments.apps``; empty for all.
        configured_by: group and plural of the objects that configure the plugin. It is not called
            while there are none.
    """

    operations: ClassVar[tuple[Operation, ...]] = (Operation.CREATE,)
    resources: ClassVar[frozenset[str]] = frozenset()
    configured_by: ClassVar[tuple[str, str] | None] = None

    def __init__(self, backend: Backend) -> None:
        self.backend = backend

    async def admit(self, request: AdmissionRequest) -> None:
        """Change the object of a request, or refuse the request.

        Raises:
            ApiError: the request is refused.
        """

    async def validate(self, request: AdmissionRequest) -> None:
        """Check the object after all plugins have changed it.

        Raises:
            ApiError: the request is refused.
        """

    async def find(self, resource: str, namespace: str, name: str) -> Object | None:
        """Return an object of the core group, or None if it does not exist."""
        core_resource = self.backend.registry.get("", "v1", resource)
        return await self.backend.find(core_resource, namespace, name)
