"""Deletion of objects: immediately, after a grace period, or after their finalizers are removed.

An object whose grace period is zero from the beginning is first marked, and then deleted in a
second write. If a grace period is shortened to zero, the object is deleted in one write, where
upstream needs two.

Source: ``staging/src/k8s.io/apiserver/pkg/registry/generic/registry/store.go`` of Kubernetes,
`Delete` and `updateForGracefulDeletionAndFinalizers`; ``pkg/registry/rest/delete.go``,
`BeforeDelete`; ``pkg/registry/core/namespace/storage/storage.go``.
"""

from enum import Enum
from typing import Final

import attrs

from kactors.api.codec import decode
from kactors.api.errors import Conflict, NotFound
from kactors.api.meta import (
    deletion_time_of,
    finalizers_of,
    generation_of,
    is_being_deleted,
    resource_version_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.strategy import GarbageCollection
from kactors.api.times import format_time
from kactors.apiserver.admission.plugin import Operation
from kactors.apiserver.options import DeleteOptions
from kactors.apiserver.registry.guaranteed_update import WriteDecision, Written
from kactors.apiserver.registry.object_store import ObjectStore, encode_checked
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import Stored

#: The finalizer of a CustomResourceDefinition whose objects still exist.
CLEANUP: Final = "customresourcecleanup.apiextensions.k8s.io"
ORPHAN: Final = "orphan"
FOREGROUND: Final = "foregroundDeletion"
_SECOND_NS: Final = 10**9


class _Grace(Enum):
    """The effect of a deletion's grace period on an object."""

    NONE = "the object goes as soon as no finalizer holds it"
    BEGINS = "it has begun, or was shortened"
    PENDING = "it is running, and nothing changes"


async def delete(
    store: ObjectStore, write: Write, options: DeleteOptions, *, admit: bool = True
) -> Written:
    """Delete an object, or mark it for deletion; see `Written.deleted`.

    If the object's kind supports grace periods, but this one is zero, the object is marked first.
    So watchers receive two events, as upstream. Without ``admit``, admission is skipped.

    Raises:
        NotFound: the object does not exist.
        Conflict: a precondition (UID or version) failed.
        Forbidden: admission refuses the deletion.
    """
    now_ns = store.backend.wall_ns()
    write.dry_run = write.dry_run or options.dry_run
    first = await _delete_once(store, write, options, now_ns, admit=admit)
    if first.deleted or write.dry_run or not _goes_at_once(write, first):
        return first
    marked = decode(first.body, first.revision)
    again = attrs.evolve(options, resource_version="", uid=uid_of(marked))
    try:
        return await _delete_once(store, write, again, now_ns, admit=admit)
    except NotFound, Conflict:  # it was removed by another
        return attrs.evolve(first, deleted=True)


def _goes_at_once(write: Write, written: Written) -> bool:
    """Return whether a marked object can be deleted immediately."""
    obj = decode(written.body, written.revision)
    return (
        write.resource.qualified_name != "namespaces"
        and field(obj, "metadata", "deletionGracePeriodSeconds") == 0
        and not finalizers_of(obj)
    )


async def _delete_once(
    store: ObjectStore, write: Write, options: DeleteOptions, now_ns: int, *, admit: bool
) -> Written:
    async def attempt(current: Stored | None) -> WriteDecision:
        """Decide the deletion for the current stored object."""
        if current is None:
            raise write.not_found()
        old = decode(current.body, current.revision)
        check_preconditions(write, old, options)
        if _is_under_way(write, old, options, now_ns):
            return WriteDecision()
        if admit:
            request = write.admission(Operation.DELETE, None, old)
            await store.admission.admit(request)
            await store.admission.validate(request)
        new = _own(old)
        if write.resource.qualified_name == "namespaces":
            return _namespace_outcome(write, new, old, options, now_ns)
        return _decide_deletion(write, new, old, options, now_ns)

    return await store.guaranteed(write, attempt)


def _is_under_way(write: Write, old: Object, options: DeleteOptions, now_ns: int) -> bool:
    """Return whether a deletion only repeats an earlier one; admission does not see it then."""
    if not is_being_deleted(old):
        return False
    if write.resource.qualified_name == "namespaces":
        return bool(field(old, "spec", "finalizers"))
    return _begin_grace(write, _own(old), options, now_ns) is _Grace.PENDING


def _own(old: Object) -> Object:
    """Return a copy of an object whose metadata can be changed."""
    return {**old, "metadata": dict(old["metadata"])}


def check_preconditions(write: Write, old: Object, options: DeleteOptions) -> None:
    """Check the preconditions of a deletion.

    Raises:
        Conflict: the object has another UID or version.
    """
    for label, expected, actual in (
        ("UID", options.uid, uid_of(old)),
        ("ResourceVersion", options.resource_version, resource_version_of(old)),
    ):
        if expected and expected != actual:
            happened = "deleted and then recreated" if label == "UID" else "modified"
            why = (
                f"the {label} in the precondition ({expected}) does not match the {label} "
                f"in record ({actual}). The object might have been {happened}"
            )
            raise Conflict(write.resource.kind, write.name, why, group=write.resource.group)


def _decide_deletion(
    write: Write, new: Object, old: Object, options: DeleteOptions, now_ns: int
) -> WriteDecision:
    if new.get("kind") == "CustomResourceDefinition" and not is_being_deleted(old):
        # Its objects go first.
        new["metadata"]["finalizers"] = [*dict.fromkeys((*finalizers_of(old), CLEANUP))]
        new["metadata"]["deletionTimestamp"] = format_time(now_ns)
        return WriteDecision(encode_checked(new))
    grace = _begin_grace(write, new, options, now_ns)
    finalizers = _set_finalizers(write, new, options)
    if grace is _Grace.NONE and finalizers:
        _mark(new, now_ns)
    waits = grace is _Grace.BEGINS and field(new, "metadata", "deletionGracePeriodSeconds")
    marked = grace is _Grace.BEGINS and not is_being_deleted(old) and not write.dry_run
    if finalizers or waits or marked:
        return WriteDecision() if new == old else WriteDecision(encode_checked(new))
    return WriteDecision(delete=True, answer=encode_checked(new))


def _begin_grace(write: Write, obj: Object, options: DeleteOptions, now_ns: int) -> _Grace:
    """Start or shorten the grace period of an object, if its kind supports one."""
    strategy, meta = write.resource.strategy, obj["metadata"]
    asked = None if options.grace_s is None else _positive(options.grace_s)
    period = strategy.grace_period(obj, asked)
    if period is None:
        return _Grace.NONE
    deletes_at = deletion_time_of(obj)
    if deletes_at is None:
        meta["deletionTimestamp"] = format_time(now_ns + period * _SECOND_NS)
        meta["deletionGracePeriodSeconds"] = period
        _increment_generation(obj)
        return _Grace.BEGINS
    running = _positive(meta.get("deletionGracePeriodSeconds") or 0)
    if not running:
        return _Grace.NONE
    if asked is None or asked >= running:
        return _Grace.PENDING
    shortened = deletes_at + (asked - running) * _SECOND_NS
    if shortened < now_ns:
        shortened, asked = now_ns, min(asked, 1)  # it is over, but what runs must still be told
    meta["deletionTimestamp"] = format_time(shortened)
    meta["deletionGracePeriodSeconds"] = asked
    return _Grace.BEGINS


def _positive(seconds: int) -> int:
    """Return a grace period; a negative one becomes one second."""
    return 1 if seconds < 0 else seconds


def _mark(obj: Object, now_ns: int) -> None:
    """Set the deletion timestamp of an object without a grace period."""
    meta = obj["metadata"]
    deletes_at = deletion_time_of(obj)
    if deletes_at is None:
        _increment_generation(obj)
    if deletes_at is None or deletes_at > now_ns:
        meta["deletionTimestamp"] = format_time(now_ns)
    meta["deletionGracePeriodSeconds"] = 0


def _increment_generation(obj: Object) -> None:
    if generation := generation_of(obj):
        obj["metadata"]["generation"] = generation + 1


def _set_finalizers(write: Write, obj: Object, options: DeleteOptions) -> list[str]:
    """Set the garbage collector's finalizers on an object; return all finalizers."""
    present = list(finalizers_of(obj))
    finalizers = [name for name in present if name not in {ORPHAN, FOREGROUND}]
    wanted = _propagation(write, present, options)
    if wanted == "Orphan":
        finalizers.append(ORPHAN)
    elif wanted == "Foreground":
        finalizers.append(FOREGROUND)
    if sorted(finalizers) == sorted(present):
        return present
    if finalizers:
        obj["metadata"]["finalizers"] = finalizers
    else:
        obj["metadata"].pop("finalizers", None)
    return finalizers


def _propagation(write: Write, present: list[str], options: DeleteOptions) -> str:
    """Return the propagation policy: Orphan, Foreground, or another value for Background."""
    default = write.resource.strategy.garbage_collection
    if default is GarbageCollection.UNSUPPORTED:
        return ""
    if options.orphan_dependents is not None:
        return "Orphan" if options.orphan_dependents else ""
    if options.propagation:
        return options.propagation
    if ORPHAN in present:
        return "Orphan"
    if FOREGROUND in present:
        return "Foreground"
    return str(default.value)


def _namespace_outcome(
    write: Write, new: Object, old: Object, options: DeleteOptions, now_ns: int
) -> WriteDecision:
    """Return the result of deleting a namespace, which must be emptied first.

    Its ``spec.finalizers`` remain until the namespace controller has deleted its contents.
    """
    if not is_being_deleted(new):
        new["metadata"]["deletionTimestamp"] = format_time(now_ns)
        _set_finalizers(write, new, options)
    new["status"] = {**(new.get("status") or {}), "phase": "Terminating"}
    if field(new, "spec", "finalizers") or finalizers_of(new):
        return WriteDecision() if new == old else WriteDecision(encode_checked(new))
    return WriteDecision(delete=True, answer=encode_checked(new))
