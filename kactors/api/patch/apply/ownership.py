"""Ownership of fields: the managers of an object after an update or an apply.

A manager that changes a field by an update becomes its only owner. A manager that applies a
configuration owns the fields in it, together with other managers that have applied the same values.
A change of a field that another manager owns is a conflict, unless it is forced. A field that a
manager has applied before and now leaves out is removed, if no other manager owns it.

Source: structured-merge-diff ``merge/update.go``; kubernetes
staging/src/k8s.io/apimachinery/pkg/util/managedfields/internal.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache
from typing import Final

import attrs

from kactors.api.errors import ApiError, Cause, StatusDetails
from kactors.api.objects import Object, same
from kactors.api.patch.apply.compare import FieldDifferences, compare, fields_in
from kactors.api.patch.apply.managers import (
    APPLIED,
    UPDATED,
    Fields,
    Manager,
    Managers,
    MissingVersion,
    OneForm,
    Owned,
    Path,
    Versions,
    order_of,
    print_path,
    with_named,
)
from kactors.api.patch.apply.merge import merge, without_fields
from kactors.api.patch.apply.shapes import Shape
from kactors.interpreter import classes

BEFORE_FIRST_APPLY: Final = "before-first-apply"
"""The manager of fields whose owner is unknown when an object is first applied."""


#: Managers that update; when there are more, the oldest become one.
_UPDATERS_MAX: Final = 10
_ANCIENT: Final = "ancient-changes"


#: Fields that the apiserver itself sees to.
_OWNERLESS: Final[Fields] = frozenset(
    {
        ("f:apiVersion",),
        ("f:kind",),
        ("f:metadata",),
        *(
            ("f:metadata", f"f:{name}")
            for name in ("name", "namespace", "creationTimestamp", "selfLink", "uid", "clusterName",
                         "generation", "managedFields", "resourceVersion")
        ),
    }
)  # fmt: skip


class ApplyConflict(ApiError):
    """409: an applied configuration changes fields that other managers own."""

    code, reason = 409, "Conflict"

    def __init__(self, conflicts: Sequence[tuple[Manager, Path]]) -> None:
        causes = tuple(
            Cause("FieldManagerConflict", f"conflict with {manager}", print_path(path))
            for manager, path in conflicts
        )
        super().__init__(_conflict_message(conflicts), StatusDetails(causes=causes))


def _identifier_order(manager: Manager) -> tuple[str, ...]:
    """Sort like upstream's JSON identifiers, where a subresource precedes the closing brace."""
    return manager.name, manager.operation, manager.api_version, manager.subresource or "}"


def _conflict_message(conflicts: Sequence[tuple[Manager, Path]]) -> str:
    if len(conflicts) == 1:
        ((manager, path),) = conflicts
        return f"Apply failed with 1 conflict: conflict with {manager}: {print_path(path)}"
    lines: dict[str, list[str]] = {}
    for manager, path in conflicts:
        lines.setdefault(str(manager), []).append(f"- {print_path(path)}")
    sentences = [line for name in lines for line in (f"conflicts with {name}:", *lines[name])]
    text = "\n".join(sentences)
    return f"Apply failed with {len(conflicts)} conflicts: {text}"


@classes.frozen
class Writer:
    """The author of a write, with the fields that it can change.

    Attributes:
        name: the name of the manager.
        subresource: the subresource through which it writes; empty for the object itself.
        parts: the top-level fields that the write can change, regardless of ``resets``; None for no
            such limit.
        resets: the fields that it cannot change, including nested ones.
        resets_other_versions: whether managers of other versions keep these fields, too.
        leaves_nulls: whether the maps and lists that an apply empties become null.
    """

    name: str
    api_version: str
    subresource: str
    time: str
    parts: tuple[str, ...] | None = None
    resets: tuple[Path, ...] = attrs.field(default=(("f:status",),), kw_only=True)
    resets_other_versions: bool = attrs.field(default=True, kw_only=True)
    leaves_nulls: bool = attrs.field(default=False, kw_only=True)

    def owns(self, path: Path) -> bool:
        """Return whether this write gives the field an owner."""
        return path not in _OWNERLESS and self.reaches(path)

    def reaches(self, path: Path) -> bool:
        """Return whether the write can change a field."""
        if self.parts is not None:
            return path[0] in self.parts
        return not any(path[: len(reset)] == reset for reset in self.resets)

    def manager(self, operation: str) -> Manager:
        """Return the manager that is recorded for an operation."""
        version = self.api_version if operation == UPDATED else ""
        return Manager(operation, self.name, version, self.subresource)


def updated(
    shape: Shape,
    old: Object,
    new: Object,
    managers: Managers,
    writer: Writer,
    *,
    versions: Versions | None = None,
) -> Managers:
    """Return the managers after an update; the given ones may be changed.

    Args:
        old: the object as it was; for a new one, an object without fields.
        managers: the managers before the update.
        writer: the author of the update, in whose version both are.
        versions: the versions of the kind; by default, all are the same.
    """
    changes = _Changes(versions or OneForm(shape), old, new, writer)
    own_changes = changes.of(writer.api_version)
    me = writer.manager(UPDATED)
    changes.take_from(managers, me)
    before = managers.get(me)
    if taken := own_changes.added | own_changes.modified:
        fields = frozenset(taken)
        if before is not None:
            fields |= before.fields - own_changes.removed
        managers[me] = Owned(fields, writer.api_version, writer.time)
    elif before is not None:
        managers.take(frozenset(own_changes.removed), [me])
    _cap(managers)
    return managers


@contextmanager
def _failing(action: str) -> Iterator[None]:
    """Prefix the message of an error in the context with the operation that failed."""
    try:
        yield
    except ApiError as error:
        raise ApiError(f"{action}: {error}") from error


class _Changes:
    """The differences between two states of an object, in the version of each manager."""

    def __init__(self, versions: Versions, old: Object, new: Object, writer: Writer) -> None:
        self._versions, self._writer = versions, writer
        self._old, self._new = old, new
        self._comparisons: dict[str, FieldDifferences] = {}

    def of(self, version: str) -> FieldDifferences:
        """Return the differences in a version. Raises: MissingVersion."""
        if version not in self._comparisons:
            old, new, now = self._old, self._new, self._writer.api_version
            if version != now:
                with _failing("failed to convert old object"):
                    old = self._versions.convert(old, now, version)
                with _failing("failed to convert new object"):
                    new = self._versions.convert(new, now, version)
            comparison = compare(self._versions.shape(version), old, new)
            writer = attrs.evolve(self._writer, api_version=version)
            if version != now and not writer.resets_other_versions:
                writer = attrs.evolve(writer, resets=())
            comparison.keep(writer.owns)
            self._comparisons[version] = comparison
        return self._comparisons[version]

    def conflicts(self, managers: Managers, me: Manager) -> Iterator[tuple[Manager, Fields]]:
        """Yield the other managers whose fields have changed, with those fields."""
        for manager, owned in managers.items():
            if manager == me:
                continue
            with suppress(MissingVersion):
                changes = self.of(owned.api_version)
                if shared := owned.fields & (changes.added | changes.modified):
                    yield manager, shared

    def take_from(self, managers: Managers, me: Manager) -> None:
        """Remove the changed fields from the other managers; drop managers of missing versions."""
        for manager, owned in tuple(managers.items()):
            if manager == me:
                continue
            try:
                changes = self.of(owned.api_version)
            except MissingVersion:
                del managers[manager]
                continue
            managers.take(changes.everything, [manager])


def _cap(managers: Managers) -> None:
    """Merge the oldest update managers of each API version if there are too many.

    Source: ``managedfields/internal/capmanagers.go``.
    """
    updaters = [manager for manager in managers if manager.operation == UPDATED]
    left = len(updaters)
    updaters.sort(key=lambda manager: (managers[manager].time, manager))
    first: dict[str, Manager] = {}
    for updater in updaters:
        if left <= _UPDATERS_MAX:
            return
        version = managers[updater].api_version
        if version not in first:
            first[version] = updater
            continue
        older, newer = managers.pop(first[version]), managers.pop(updater)
        first[version] = Manager(UPDATED, _ANCIENT, version, "")
        managers[first[version]] = attrs.evolve(newer, fields=older.fields | newer.fields)
        left -= 1


def applied(
    shape: Shape,
    live: Object,
    config: Object,
    managers: Managers,
    writer: Writer,
    *,
    force: bool,
    allowed: Fields = frozenset(),
    versions: Versions | None = None,
) -> tuple[Object, Managers]:
    """Apply a configuration to an object; return the new object and its managers.

    Args:
        live: the object as it is; for a new one, an object without fields.
        managers: the managers before; may be changed.
        writer: the author, in whose version all are.
        force: take over fields that others own.
        allowed: fields that may be taken over in any case.
        versions: the versions of the kind; by default, all are the same.

    Raises:
        ApplyConflict: the configuration changes fields of others.
    """
    versions, me = versions or OneForm(shape), writer.manager(APPLIED)
    # Upstream first reads the object in each manager's version, to look for changes of the schema.
    for owned in managers.values():
        if owned.api_version != writer.api_version:
            with suppress(MissingVersion):
                versions.convert(live, writer.api_version, owned.api_version)
    before = managers.get(me)
    merged = merge(shape, live, config)
    everything = frozenset(filter(writer.reaches, fields_in(shape, config)))
    managers[me] = Owned(everything, writer.api_version, writer.time)
    if before is not None and before.fields:
        with _failing("failed to prune fields"):
            merged = pruned(versions, merged, before, managers, writer)
    applied_fields = frozenset(filter(writer.owns, everything))
    changes = _Changes(versions, live, merged, writer)
    conflicts = [
        (manager, path)
        for manager, shared in changes.conflicts(managers, me)
        for path in sorted(shared - allowed, key=order_of)
    ]
    if conflicts and not force:
        raise ApplyConflict(sorted(conflicts, key=lambda conflict: _identifier_order(conflict[0])))
    changes.take_from(managers, me)
    if not applied_fields:
        del managers[me]
    else:
        # Whoever applies what is there already has not written.
        unwritten = "" if before is None else before.time
        time = unwritten if same(merged, live) else writer.time
        managers[me] = Owned(applied_fields, writer.api_version, time)
    return merged, managers


def first_apply(
    shape: Shape, live: Object, writer: Writer, nothing: Object | None = None
) -> Managers:
    """Return the managers of an object at its first apply, if it has none yet.

    Args:
        writer: the author of the apply.
        nothing: an empty object of the kind.
    """
    nothing = {"metadata": {}} if nothing is None else nothing
    author = attrs.evolve(writer, name=BEFORE_FIRST_APPLY, subresource="")
    return updated(shape, nothing, live, Managers(), author)


def pruned(
    versions: Versions, merged: Object, last: Owned, managers: Managers, writer: Writer
) -> Object:
    """Return an object without fields that the manager no longer applies and nobody owns.

    What another manager owns, and what the manager has never applied, stays.

    Source: structured-merge-diff ``merge/update.go``, `prune`.

    Args:
        versions: the versions of its kind.
        merged: the object with the new configuration.
        last: the fields that the manager owned before.
        managers: the managers with what it owns by the new configuration.
    """
    version, then, nulls = writer.api_version, last.api_version, writer.leaves_nulls
    try:
        with _failing("failed to convert merged object to last applied version"):
            merged = versions.convert(merged, version, then)
    except MissingVersion:
        return merged
    shape = versions.shape(then)
    applied = with_named(last.fields, shape)
    with _failing("failed add back owned items"):
        left = without_fields(shape, merged, applied, nulls=nulls)
        left = _with_owned(versions, merged, left, managers, then, nulls=nulls)
    gone = _structure(shape, merged) - _structure(shape, left)
    return versions.convert(
        without_fields(shape, merged, gone & applied, nulls=nulls), then, version
    )


def _with_owned(
    versions: Versions,
    merged: Object,
    left: Object,
    managers: Managers,
    version: str,
    *,
    nulls: bool,
) -> Object:
    """Return an object after pruning, with the fields restored that other managers own.

    The version of both objects comes first, because other versions may need the fields that this
    restores.
    """
    owned: dict[str, Fields] = {version: frozenset()}
    for manager in managers.values():
        owned[manager.api_version] = owned.get(manager.api_version, frozenset()) | manager.fields
    now = version
    for other, fields in owned.items():
        try:
            with _failing(f"failed to convert merged object at version {other}"):
                merged = versions.convert(merged, now, other)
            left = versions.convert(left, now, other)
        except MissingVersion:
            continue
        now, shape = other, versions.shape(other)
        unowned = _structure(shape, merged) - _structure(shape, left) - with_named(fields, shape)
        left = without_fields(shape, merged, unowned, nulls=nulls)
    return versions.convert(left, now, version)


def _structure(shape: Shape, obj: Object) -> Fields:
    """Return the fields of an object, and the structures that contain them."""
    return with_named(fields_in(shape, obj), shape)


def reconciled(versions: Versions, managers: Managers) -> Managers:
    """Return the managers of an object, adapted to the present schema of its kind.

    Source: structured-merge-diff ``typed/reconcile_schema.go``.

    Args:
        versions: the versions of the kind; managers with another version are left out.
        managers: the managers as they were written.
    """
    updated = Managers()
    for manager, owned in managers.items():
        with suppress(MissingVersion):
            fields = _truncate_at_atomic(versions.shape(owned.api_version), owned.fields)
            updated[manager] = (
                owned if fields is owned.fields else attrs.evolve(owned, fields=fields)
            )
    return updated


@lru_cache(maxsize=4096)
def _truncate_at_atomic(shape: Shape, fields: Fields) -> Fields:
    shortened = frozenset(path[: _depth(shape, path)] for path in fields)
    return fields if shortened == fields else shortened


def _depth(shape: Shape, path: Path) -> int:
    """Return the length of the path's prefix that leads to an atomic value."""
    here: Shape | None = shape
    for depth, element in enumerate(path):
        if here is None or not here.holds:
            break
        if here.atomic and here.holds in {"list", "map"}:
            return depth
        here = here.child(element[2:]) if element.startswith("f:") else here.item
    return len(path)
