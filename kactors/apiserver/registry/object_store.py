"""Creation and update of objects of any kind; the place to begin in this package.

The API server's handlers authorize a request, describe it in a `Write` (the user, the resource, the
name and the options), and call `ObjectStore.create` or `ObjectStore.update`. Both follow the order
of Kubernetes: defaults, managed fields, mutating admission, validation by the *strategy* of the
kind, validating admission, and finally one transaction in etcd. Deletion is in
`kactors.apiserver.registry.deletion`.

No lock protects an object. The transaction is a *swap* (compare-and-swap), which succeeds only if
the key still has the revision that was read. After a failed swap, an update starts again from the
newer object, so its steps may run several times.

Some writes change further keys in the same transaction. These changes are called *claims*, and are
unrelated to PVCs. There are two sorts:

* A kind's `KindHooks` may take and release keys that must be unique. A Service has one for each of
  its addresses and node ports.
* An object that counts against ResourceQuotas rewrites their usage.

A write without claims can also be *planned*: `ObjectStore.plan` and `ObjectStore.plan_update` do
everything except the swap, so that the caller can send many writes to etcd in one message.

A custom resource (one whose ``resource.structure`` is set) may be stored in another version than
the one requested, and converting it may need a webhook.

Source: ``staging/src/k8s.io/apiserver/pkg/registry/generic/registry/store.go`` of Kubernetes.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final

import attrs

from kactors.api.codec import Memo, decode, encode, hand_over
from kactors.api.errors import (
    AlreadyExists,
    ApiError,
    InternalError,
    RequestEntityTooLarge,
)
from kactors.api.features import enabled
from kactors.api.field_errors import VALIDATION_WARNINGS
from kactors.api.meta import is_being_deleted, name_of, resource_version_of
from kactors.api.names import generate_name
from kactors.api.objects import Object, deep_copy, field, take_field
from kactors.api.patch.apply.managers import Managers
from kactors.api.resource import Conversion, Resource
from kactors.api.rest import (
    before_create,
    before_update,
    fill_name,
    fill_namespace,
    fill_system_fields,
)
from kactors.api.strategy import OWN_PARTS
from kactors.apiserver.admission.chain import AdmissionChain
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation
from kactors.apiserver.authorization.escalation import EscalationCheck
from kactors.apiserver.backend import Backend
from kactors.apiserver.registry.field_manager import FieldManager, differs_in_times
from kactors.apiserver.registry.guaranteed_update import (
    Attempt,
    WriteDecision,
    Written,
    guaranteed_update,
)
from kactors.apiserver.registry.preconditions import (
    check_name,
    check_uid,
    check_unversioned,
    check_version,
    revision_of,
)
from kactors.apiserver.registry.quotas import LimitedResource, QuotaChange, Quotas
from kactors.apiserver.registry.served_versions import NotConverted, ServedVersions, to_served
from kactors.apiserver.registry.write import KindHooks, Write
from kactors.apiserver.storage import NO_CLAIMS, Claims, Planned, Stored, Swapped
from kactors.runtime import Lock, move_on_at
lazy from kactors.api.expressions.values import equal
lazy from kactors.apiserver.converter import Converter

#: The number of generated names that are tried; upstream's ``maxNameGenerationCreateAttempts``.
_NAME_ATTEMPTS: Final = 8
#: etcd's default request limit, minus the overhead of a transaction.
OBJECT_BYTES_MAX: Final = 1_500_000

_INVALID_MANAGED_FIELDS: Final = (
    ".metadata.managedFields was in an invalid state after admission; this could be caused by an "
    "outdated mutating admission controller; please fix your requests: {}"
)

_NO_HOOKS: Final = KindHooks()
#: A failed swap with no existing object and no taken key. For a creation, the only remaining cause
#: is that another write has changed a ResourceQuota.
_QUOTA_CONFLICT: Final = Swapped(0)


Change = Callable[[Object | None], Object]
"""Returns the new object, given the current one or None if there is none.

The result must not be shared with other code, because the store modifies it.
"""


class ObjectStore:
    """Creates and updates objects: validation, admission, managed fields and storage.

    Args:
        backend: provides storage and the watch caches.
        admission: the chain of admission plugins.
        escalation: refuses roles and bindings that grant more than their author has.
        hooks: the additional behaviour of single kinds, by group and plural name.
        manage_fields: whether all new objects have ``metadata.managedFields``; otherwise only those
            whose request names a field manager.
        limited: the resources that require a quota, see `Quotas`.
    """

    def __init__(
        self,
        backend: Backend,
        admission: AdmissionChain,
        escalation: EscalationCheck,
        hooks: Mapping[tuple[str, str], KindHooks],
        *,
        manage_fields: bool = False,
        limited: Sequence[LimitedResource] = (),
    ) -> None:
        self.backend = backend
        self.admission = admission
        self._escalation = escalation
        self._hooks = hooks
        self._quotas = Quotas(backend, limited)
        self._quota_locks: dict[str, Lock] = {}  # by namespace, while they are in use
        self._manage_fields = manage_fields

    def field_manager(self, write: Write) -> FieldManager:
        """Return the field manager for a write."""
        requested = write.requested or write.resource
        return FieldManager(
            requested,
            write.subresource,
            write.manager,
            write.user,
            self.backend.now(),
            self._manage_fields,
            ServedVersions(
                write.resource, partial(self.backend.form_in, requested), write.converted
            ),
        )

    def _converter(self, resource: Resource, conversion: Conversion) -> "Converter":
        return Converter(resource, conversion, self.backend.uid, self.backend.resolve_service)

    async def from_storage(self, write: Write, obj: Object) -> Object:
        """Return a stored object as a write sees it, which differs only for custom objects."""
        resource = write.resource
        if resource.conversion is None:
            return to_served(resource, obj)
        return (await self._converter(resource, resource.conversion).from_stored([obj]))[0]

    async def _with_conversions[T](self, write: Write, work: Callable[[], T]) -> T:
        """Call ``work``, and repeat it after each conversion that it needs from a webhook.

        ``work`` is synchronous and cannot call a webhook itself. It raises `NotConverted` instead,
        and finds the result in ``write.converted`` when it is called again.

        Raises:
            InternalError: a conversion webhook failed.
        """
        while True:
            try:
                return work()
            except NotConverted as missing:
                converter = self._converter(missing.form, missing.conversion)
                (converted,) = await converter.reviewed([missing.obj], missing.version)
                write.converted[Memo.key_of(missing.obj), missing.version] = converted

    async def _record_managers(self, write: Write, new: Object, old: Object | None) -> None:
        """Update an object's managed fields; most objects of controllers have none."""
        if write.is_apply or write.subresource == "scale":
            return  # The handlers of these requests have updated the managed fields already.
        if old is None:
            managed = bool(write.manager) or self._manage_fields
        else:
            managed = "managedFields" in old["metadata"]
        if managed or "managedFields" in new["metadata"]:
            manager = self.field_manager(write)
            try:
                await self._with_conversions(write, partial(manager.update, new, old))
            except ApiError:
                # As in Kubernetes, the write goes on, with the old managed fields or with none.
                keeps = enabled("KeepManagersOnFailure", write.resource.minor)
                before = old["metadata"] if old and keeps else {}
                take_field(new["metadata"], before, "managedFields")

    async def _admit(self, write: Write, request: AdmissionRequest) -> None:
        """Call the mutating admission plugins, and discard invalid changes of managed fields.

        Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/fieldmanager/admission.go``.
        """
        assert request.object is not None, "a creation or an update has an object"
        before = request.object["metadata"].get("managedFields")
        await self.admission.admit(request)
        meta = request.object["metadata"]
        entries = meta.get("managedFields")
        if not entries or entries == before:
            return
        try:
            Managers.decode(entries)
        except ValueError as problem:
            meta.pop("managedFields")
            if before:
                meta["managedFields"] = before
            write.warnings.append(_INVALID_MANAGED_FIELDS.format(problem))

    # Creating ---------------------------------------------------------------------------------

    async def create(self, write: Write, obj: Object) -> Written:
        """Create an object. The given object is modified, and must not be changed afterwards.

        Raises:
            AlreadyExists: an object with this name exists.
            Invalid, Forbidden, BadRequest: validation or admission refuses the object.
        """
        # A new object must not have a resourceVersion. That is checked later, because Kubernetes
        # reports errors of admission and validation first.
        sent_version = resource_version_of(obj)
        request, name_is_generated = await self._prepare_new(write, obj)
        write.name = name_of(obj)
        lease = await self._lease(write)
        # Generated names collide from some thousand objects on, and clients do not expect that
        # (https://github.com/kubernetes/kubernetes/issues/115489).
        names_left = _NAME_ATTEMPTS if name_is_generated else 1
        while True:
            complete = await self._complete(write, request, obj)
            body = _encode(write, complete)
            check_unversioned(sent_version)
            claims = await self._claims(write, None, body)
            swapped = await self.backend.storage.swap(
                write.key, 0, body, lease=lease, claims=claims, dry_run=write.dry_run
            )
            if claims.rewrite and swapped == _QUOTA_CONFLICT:
                swapped = await self._create_under_quota_lock(write, body, lease)
            if swapped.revision:  # success
                hand_over(complete, body)  # saves the watch cache from decoding the body again
                return Written(body, 0 if write.dry_run else swapped.revision, created=True)
            if swapped.current is not None:  # The name is taken.
                names_left -= 1
                if not names_left:
                    raise _already_exists(write, swapped.current)
                request.name = write.name = obj["metadata"]["name"] = generate_name(
                    obj["metadata"]["generateName"], self.backend.chance.below
                )
            # The next attempt avoids the addresses and ports that turned out to be taken.
            write.taken.update(dict.fromkeys(swapped.taken))
            write.retried = True

    async def _create_under_quota_lock(self, write: Write, body: bytes, lease: int) -> Swapped:
        """Store an admitted object after a conflict about a quota, one object at a time.

        Of the writes that compete for a quota only one can win, so retrying all at once would have
        a quadratic cost.
        """
        lock = self._quota_locks.setdefault(write.namespace, Lock())
        with move_on_at(write.ends_at) as waiting:
            await lock.acquire()
        if waiting.cancelled_caught:
            raise InternalError("resource quota evaluation timed out")
        try:
            write.retried = True
            swapped = _QUOTA_CONFLICT
            while swapped == _QUOTA_CONFLICT:
                claims = await self._claims(write, None, body)
                swapped = await self.backend.storage.swap(
                    write.key, 0, body, lease=lease, claims=claims, dry_run=write.dry_run
                )
            return swapped
        finally:
            lock.release()
            if not lock.locked():
                self._quota_locks.pop(write.namespace, None)

    async def plan(self, write: Write, obj: Object) -> Planned | None:
        """Return the write that `create` would make; ``None`` if it involves other keys.

        Raises: as `create`.
        """
        if not self._has_no_claims(write):
            return None
        version = resource_version_of(obj)
        request, _ = await self._prepare_new(write, obj)
        write.name = name_of(obj)
        body = _encode(write, await self._complete(write, request, obj))
        check_unversioned(version)
        return Planned(write.key, 0, body, await self._lease(write))

    async def plan_update(self, write: Write, attempt: Attempt) -> Planned | None:
        """Return the first write of `guaranteed`; ``None`` if it involves other keys.

        Raises: as ``attempt``.
        """
        current = self._cached(write)
        if current is None or not self._has_no_claims(write):
            return None
        outcome = await attempt(current)
        if outcome.body is None:
            return None
        return Planned(write.key, current.revision, outcome.body, outcome.lease)

    def _has_no_claims(self, write: Write) -> bool:
        """Return whether a write changes no other keys than that of its object."""
        has_quota = self._quotas.count(write.resource, write.namespace)
        return not (has_quota or write.dry_run or self._hooks_of(write).has_claims)

    async def _prepare_new(self, write: Write, obj: Object) -> tuple[AdmissionRequest, bool]:
        """Default, mutate, name and validate a new object in place.

        Returns:
            The request for validating admission, and whether the name was generated.
        """
        resource, backend = write.resource, self.backend
        fill_namespace(resource, obj, write.namespace)
        resource.strategy.default(obj)
        write.drop_repeated_owners(obj)
        await self._record_managers(write, obj, None)
        request = write.admission(Operation.CREATE, obj, None)
        await self._admit(write, request)
        write.drop_repeated_owners(obj, admitted=True)
        await self._escalation.check(write, obj, None)
        # The built-in RBAC objects need no validation, unless admission has changed them.
        is_valid = obj == write.known_valid
        # After mutating admission, as upstream: a webhook sees no generated name, and may still
        # change the prefix.
        generated = fill_name(obj, backend.chance.below)
        fill_system_fields(obj, uid=backend.uid(), now_ns=backend.wall_ns())
        user = write.user
        resource.strategy.set_requester(
            obj, {"username": user.name, "uid": user.uid, "groups": list(user.groups)}
        )
        await self._hooks_of(write).check(write, obj, None)
        write.warnings += dict.fromkeys(before_create(resource, obj, is_valid=is_valid))
        request.name = name_of(obj)
        return request, generated

    async def _complete(self, write: Write, request: AdmissionRequest, new: Object) -> Object:
        """Allocate addresses and ports, run validating admission, and return the stored form."""
        hooks = self._hooks_of(write)
        if hooks.has_claims and not write.subresource:
            # The allocation may fail, so the next attempt must start from the original object.
            new = deep_copy(new)
            hooks.complete(write, new, request.old)
        request.object = new
        await self.admission.validate(request)
        resource = write.resource
        # An object that this update deletes is not stored, and so needs no conversion.
        if resource.conversion is None or (request.old and may_go(new, request.old)):
            return new
        return await self._converter(resource, resource.conversion).to_stored(new)

    def _hooks_of(self, write: Write) -> KindHooks:
        """Return the additional behaviour of the object's kind."""
        return self._hooks.get((write.resource.group, write.resource.plural), _NO_HOOKS)

    async def _claims(self, write: Write, before: bytes | None, after: bytes | None) -> Claims:
        """Return the additional keys to create and delete when an object changes."""
        hooks = self._hooks_of(write)
        has_quota = self._quotas.count(write.resource, write.namespace)
        if not (hooks.has_claims or has_quota):
            return NO_CLAIMS
        old = None if before is None else decode(before)
        new = None if after is None else decode(after)
        claims = hooks.claims(write, old, new)
        if has_quota:
            change = QuotaChange(write.resource, write.namespace, old, new, write.subresource)
            quotas = await self._quotas.charge(change, again=write.retried)
            if quotas:
                claims = claims._replace(rewrite=quotas)
        return claims

    async def _lease(self, write: Write) -> int:
        """Return the etcd lease for a written object; 0 for none."""
        return 0 if write.dry_run else await self._hooks_of(write).lease()

    # Updating ---------------------------------------------------------------------------------

    async def update(
        self,
        write: Write,
        change: Change,
        *,
        check_create: Callable[[], None] | None = None,
    ) -> Written:
        """Update an object, or its status if that is the subresource of ``write``.

        Args:
            write: the user, the object and its key.
            change: returns the new object; may be called several times.
            check_create: raises an error if the user may not create a missing object; None skips
                the check.

        Raises:
            NotFound: the object does not exist, and updates cannot create objects of its kind.
            Conflict: the object has another UID or version than requested.
            Invalid, Forbidden, BadRequest: validation or admission refuses the change.
        """

        async def attempt(current: Stored | None) -> WriteDecision:
            """Decide the update for the current stored object."""
            if current is None:
                may_create = write.is_apply or write.resource.strategy.allow_create_on_update
                if check_create is None or not may_create:
                    raise write.not_found()
                check_create()
                new = await self._with_conversions(write, partial(change, None))
                self._check_identity(write, new)
                check_uid(write, new, {})
                request, _ = await self._prepare_new(write, new)
                body = _encode(write, await self._complete(write, request, new))
                return WriteDecision(body, lease=await self._lease(write))
            old = stored = decode(current.body, current.revision)
            # The change applies to the requested version of a custom resource. Whether anything has
            # changed is decided in the stored version.
            if write.resource.structure is not None:
                old = await self.from_storage(write, stored)
            new = await self._with_conversions(write, partial(change, old))
            new = await self._prepare_update(write, new, old)
            return await self.outcome(write, new, stored, current.lease)

        return await self.guaranteed(write, attempt)

    def _cached(self, write: Write) -> Stored | None:
        """Return the cached object, or None if it is not in the cache."""
        if not self.backend.reflector.ready:
            return None
        entry = self.backend.cache_of(write.resource).get(write.namespace, write.name)
        if entry is None:
            return None
        return Stored(entry.key, entry.body, entry.revision, entry.lease)

    async def guaranteed(self, write: Write, attempt: Attempt) -> Written:
        """Update an object by compare-and-swap, with retries; see `guaranteed_update`.

        The first attempt uses the cached object, which saves a read of etcd.

        Args:
            attempt: decides what to write, given the stored object.
        """
        suggestion = self._cached(write)

        async def attempt_with_claims(current: Stored | None) -> WriteDecision:
            outcome = await attempt(current)
            if outcome.body is None and not outcome.delete:
                return outcome
            before = None if current is None else current.body
            after = None if outcome.delete else outcome.body
            claims = await self._claims(write, before, after)
            write.retried = True  # Any further attempt is the result of a conflict.
            return attrs.evolve(outcome, claims=claims)

        has_quota = self._quotas.count(write.resource, write.namespace)
        has_claims = has_quota or self._hooks_of(write).has_claims
        return await guaranteed_update(
            self.backend.storage,
            write.key,
            attempt_with_claims if has_claims else attempt,
            suggestion=suggestion,
            taken=write.taken,
            dry_run=write.dry_run,
        )

    async def _prepare_update(self, write: Write, new: Object, old: Object) -> Object:
        """Default, admit and validate a changed object; return it in its stored form."""
        self._check_identity(write, new)
        check_uid(write, new, old)
        if revision_of(new) > revision_of(old):
            # `old` may come from a cache that is behind the client. The conflict makes
            # `guaranteed_update` read etcd, before admission has seen an outdated object.
            raise write.conflict()
        write.resource.strategy.default(new)
        if not write.is_patch:
            write.drop_repeated_owners(new)
        await self._record_managers(write, new, old)
        request = write.admission(Operation.UPDATE, new, old)
        await self._admit(write, request)
        write.drop_repeated_owners(new, admitted=True)
        # After mutating admission, so that it checks the rules that will be stored.
        await self._escalation.check(write, new, old)
        check_version(write, new, old)
        status = write.subresource == "status"
        # Subresources such as `resize` and `finalize` have their own rules in the strategy.
        part = write.subresource if write.subresource in OWN_PARTS else ""
        now = self.backend.now()
        await self._hooks_of(write).check(write, new, old)
        # Validators add their warnings to the list in this context variable.
        token = VALIDATION_WARNINGS.set(write.warnings)
        try:
            warnings = before_update(
                write.resource, new, old, status=status, subresource=part, now=now
            )
        finally:
            VALIDATION_WARNINGS.reset(token)
        write.warnings[:] = dict.fromkeys((*write.warnings, *warnings))  # without duplicates
        return await self._complete(write, request, new)

    async def outcome(
        self, write: Write, new: Object, old: Object, lease: int = 0
    ) -> WriteDecision:
        """Decide whether to write an updated object, delete it, or leave it unchanged.

        Args:
            lease: the etcd lease of the stored object, which it keeps unless its kind gives it a
                new one. Only Events have leases, by which they expire.
        """
        new["metadata"]["resourceVersion"] = resource_version_of(old)
        if may_go(new, old):
            return WriteDecision(delete=True, answer=encode_checked(new))
        # A change of nothing but the timestamps in the managed fields does not count.
        if (new == old or differs_in_times(new, old)) and not _status_is_retyped(write, new, old):
            return WriteDecision()  # Nothing is written, so the resourceVersion stays the same.
        return WriteDecision(_encode(write, new), lease=await self._lease(write) or lease)

    def _check_identity(self, write: Write, new: Object) -> None:
        """Check that an object has the name and namespace of the request's path.

        Raises:
            BadRequest: the name or the namespace differs.
        """
        fill_namespace(write.resource, new, write.namespace)
        if not write.is_patch:  # else validation reports that the name cannot change
            check_name(new, write.name)


def _status_is_retyped(write: Write, new: Object, old: Object) -> bool:
    """Return whether a custom status has a change that ``==`` misses, such as 0 to ``false``."""
    if write.resource.structure is None:
        return False
    return not equal(new.get("status"), old.get("status"))


def _already_exists(write: Write, current: Stored) -> AlreadyExists:
    """Return the error for an existing name; it can be retried if the object is being deleted."""
    error = AlreadyExists(write.resource.plural, write.name, group=write.resource.group)
    if is_being_deleted(decode(current.body)):
        error.message = f"object is being deleted: {error.message}"
    return error


def may_go(new: Object, old: Object) -> bool:
    """Return whether an update removes the last obstacle to an object's deletion.

    Source: `ShouldDeleteDuringUpdate`, and `ShouldDeleteNamespaceDuringUpdate` of
    ``pkg/registry/core/namespace/storage``.
    """
    if not is_being_deleted(old) or field(new, "metadata", "finalizers"):
        return False
    if new.get("kind") == "Namespace" and field(new, "spec", "finalizers"):
        return False
    return not field(old, "metadata", "deletionGracePeriodSeconds")


def _encode(write: Write, obj: Object) -> bytes:
    """Encode an object; omit its managed fields if it would otherwise be too large.

    A server-side apply requires the managed fields. Source:
    ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/{create,update,patch}.go``,
    `isTooLargeError`.

    Raises:
        RequestEntityTooLarge: the object exceeds etcd's limit.
    """
    try:
        return encode_checked(obj)
    except RequestEntityTooLarge:
        if write.is_apply or "managedFields" not in obj["metadata"]:
            raise
    del obj["metadata"]["managedFields"]
    return encode_checked(obj)


def encode_checked(obj: Object) -> bytes:
    """Encode an object.

    Raises:
        RequestEntityTooLarge: the object exceeds etcd's limit.
    """
    body = encode(obj, conformed=True)
    if len(body) > OBJECT_BYTES_MAX:
        raise RequestEntityTooLarge(f"limit is {OBJECT_BYTES_MAX}, the object has {len(body)}")
    return body
