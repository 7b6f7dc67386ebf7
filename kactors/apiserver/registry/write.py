"""The parameters of a write, and the additional behaviour of its kind."""

import math
from typing import Final

import attrs

from kactors.api.errors import Conflict, NotFound
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.api.resource import Resource
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation
from kactors.apiserver.audit.event import Notes
from kactors.apiserver.authentication.user import User
from kactors.apiserver.registry.served_versions import Converted
from kactors.apiserver.storage import NO_CLAIMS, Claims, key_of, prefix_of
from kactors.interpreter import classes

_REPEATED_OWNERS: Final = (
    ".metadata.ownerReferences contains duplicate entries{}; API server dedups owner references in "
    "1.20+, and may reject such requests as early as 1.24; please fix your requests; duplicate "
    "UID(s) observed: {}"
)


@classes.define
class Write:
    """The parameters of a write.

    Attributes:
        user: the authenticated user.
        namespace: empty for cluster-scoped kinds.
        name: the name of the object; empty if it is still to be generated.
        subresource: empty for the object itself.
        dry_run: whether to validate the write without storing it.
        is_patch: whether the new state is a patched copy of the present one, and so has its name
            and UID.
        manager: the name of the field manager in the request; may be empty.
        is_apply: whether this is a server-side apply, which has already updated the managed fields.
        warnings: a list to which warnings for the client are added.
        taken: keys that could not be allocated because they exist; extended by each attempt.
        retried: whether a conflict with another write has occurred.
        requested: the resource in the version of the client's request, if that is another one.
        options: the request's options as admission webhooks receive them, without a kind.
        notes: the annotations of its audit events; None if it is not audited.
        converted: a cache of objects converted by webhooks.
        ends_at: the time limit of the request, on the monotonic clock.
        known_valid: an object that needs no validation when it is created, unless admission has
            changed it.
    """

    user: User
    resource: Resource
    namespace: str = ""
    name: str = ""
    subresource: str = ""
    dry_run: bool = False
    is_patch: bool = False
    manager: str = ""
    is_apply: bool = False
    warnings: list[str] = attrs.field(factory=list)
    taken: dict[bytes, None] = attrs.field(factory=dict)
    retried: bool = False
    requested: Resource | None = None
    options: Object = attrs.field(factory=dict)
    notes: Notes | None = None
    converted: Converted = attrs.field(factory=dict)
    ends_at: float = math.inf
    known_valid: Object | None = None

    @property
    def key(self) -> bytes:
        """The key of the object."""
        return key_of(prefix_of(self.resource), self.namespace, self.name)

    def admission(
        self, operation: Operation, new: Object | None, old: Object | None
    ) -> AdmissionRequest:
        """Return the admission request for this write."""
        return AdmissionRequest(
            operation,
            self.user,
            self.resource,
            self.namespace,
            self.name or ("" if new is None else name_of(new)),
            self.subresource,
            new,
            old,
            self.dry_run,
            self.warnings,
            requested=self.requested or self.resource,
            options={
                "kind": f"{operation.value.capitalize()}Options",
                "apiVersion": "meta.k8s.io/v1",
                **self.options,
            },
            notes=self.notes,
            ends_at=self.ends_at,
        )

    def not_found(self) -> NotFound:
        """Return the error for a missing object."""
        return NotFound(self.resource.plural, self.name, group=self.resource.group)

    def conflict(self, *why: str) -> Conflict:
        """Return the error for a failed precondition."""
        return Conflict(self.resource.plural, self.name, *why, group=self.resource.group)

    def drop_repeated_owners(self, obj: Object, *, admitted: bool = False) -> None:
        """Remove duplicate owner references, and add a warning.

        Source: ``endpoints/handlers/rest.go``, `dedupOwnerReferences`.

        Args:
            obj: the object to write.
            admitted: whether this is called after admission, which changes the warning.
        """
        references = obj["metadata"].get("ownerReferences") or ()
        if len(references) < 2:
            return
        unique: list[Object] = []
        repeated = []
        for reference in references:
            if reference in unique:
                repeated.append(str(reference.get("uid", "")))
            else:
                unique.append(reference)
        if repeated:
            obj["metadata"]["ownerReferences"] = unique
            when = " after mutating admission happens" if admitted else ""
            text = _REPEATED_OWNERS.format(when, ", ".join(repeated))
            if text not in self.warnings:
                self.warnings.append(text)


class KindHooks:
    """The additional behaviour of one kind's writes; the base class has none.

    Attributes:
        has_claims: whether objects of the kind have additional keys in etcd.
    """

    has_claims = False

    async def check(self, write: Write, new: Object, old: Object | None) -> None:
        """Refuse an object for reasons that admission and validation do not cover.

        Args:
            write: the parameters of the write.
            new: the new state, after mutating admission.
            old: the present state; None for a new object.
        """

    def complete(self, write: Write, new: Object, old: Object | None) -> None:
        """Add fields that the cluster allocates to a valid object, which is modified."""

    def claims(self, write: Write, old: Object | None, new: Object | None) -> Claims:
        """Return the additional keys to create and delete when ``new`` replaces ``old``."""
        del write, old, new
        return NO_CLAIMS

    async def lease(self) -> int:
        """Return the etcd lease with which an object expires; 0 for none."""
        return 0
