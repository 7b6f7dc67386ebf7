"""The subresource ``scale`` of workloads.

Source: ``pkg/registry/apps/deployment/storage/storage.go`` of Kubernetes, `ScaleREST`.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

import attrs

from kactors.api.codec import decode, encode
from kactors.api.errors import ApiError, InternalError, Invalid, MalformedSelector
from kactors.api.meta import name_of, resource_version_of, uid_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.patch.apply.managers import Managers, Owned, Path
from kactors.api.patch.apply.merge import described
from kactors.api.resource import Resource, scale_of, set_scale, validate_scale
from kactors.apiserver.registry.field_manager import FieldManager
from kactors.apiserver.registry.guaranteed_update import Written
from kactors.apiserver.registry.object_store import Change, ObjectStore
from kactors.apiserver.registry.served_versions import alone
from kactors.apiserver.registry.write import Write


def read_scale(obj: Object, paths: Sequence[str] = ()) -> bytes:
    """Return the encoded ``Scale`` of an object, in which zero replicas are left out.

    Raises:
        InternalError: a custom object has no replicas.
    """
    if paths and field(obj, *paths[0].split(".")[1:]) is None:
        raise InternalError(f'the spec replicas field "{paths[0]}" does not exist')
    return _encoded_scale(obj, paths)


def _encoded_scale(obj: Object, paths: Sequence[str]) -> bytes:
    return encode(_without_zero(present_scale(obj, paths)))


def _without_zero(scale: Object) -> Object:
    return scale if scale["spec"]["replicas"] else scale | {"spec": {}}


def present_scale(obj: Object, paths: Sequence[str]) -> Object:
    """Return the ``Scale`` of an object."""
    try:
        return scale_of(obj, paths)
    except MalformedSelector:
        # Validation keeps such selectors out; one that is there nevertheless selects nothing.
        return scale_of({**obj, "spec": {**obj["spec"], "selector": None}})


async def update_scale(store: ObjectStore, write: Write, change: Change) -> Written:
    """Update the replicas of an object.

    Args:
        store: writes the object.
        write: the user and the object.
        change: returns the new ``Scale``, given the present one.

    Raises:
        NotFound, Conflict, Invalid, Forbidden: as `ObjectStore.update`.
    """

    def update_managers(live: Object, manager: FieldManager) -> Object:
        scaled = change(live)
        manager.update(scaled, _without_zero(live))
        return scaled

    return await _write_scale(store, write, update_managers)


async def apply_scale(store: ObjectStore, write: Write, config: Object, *, force: bool) -> Written:
    """Apply a ``Scale`` to an object by server-side apply.

    Args:
        store: writes the object.
        write: the user and the object.
        config: the applied ``Scale``.
        force: whether to take over the replicas from another manager.

    Raises:
        NotFound, Conflict, Invalid, Forbidden: as `ObjectStore.update`.
        ApplyConflict: another manager owns the replicas.
    """

    def applied(live: Object, manager: FieldManager) -> Object:
        applied = manager.apply(config, live, force=force)
        if write.resource.structure is not None and applied["spec"] != live["spec"]:
            # So it is upstream: there, custom objects cannot be scaled in this way.
            raise ApiError(
                f"failed to convert new object ({described(config)}) to proper version: request to "
                f"convert CR to an invalid group/version: {SCALE_VERSION}"
            )
        return applied

    return await _write_scale(store, write, applied)


async def _write_scale(
    store: ObjectStore, write: Write, change: Callable[[Object, FieldManager], Object]
) -> Written:
    """Update an object from its changed ``Scale``, including the managed fields."""
    resource, paths = write.requested or write.resource, write.resource.scale_paths

    def place(version: str) -> Path | None:
        """Return the location of the replica count in an API version."""
        form = store.backend.form_in(resource, version)
        return None if form is None else _place(form)

    def scale_object(old: Object | None) -> Object:
        if old is None:
            raise write.not_found()
        owners = Managers.read(old["metadata"].get("managedFields") or ())
        live = present_scale(old, paths)
        if entries := managers_of_scale(owners, place).entries():
            live["metadata"]["managedFields"] = entries
        scales = attrs.evolve(resource, **_SCALE)
        manager = store.field_manager(write)
        scale = change(live, attrs.evolve(manager, resource=scales, versions=alone(scales)))
        if faults := validate_scale(scale):
            raise Invalid("Scale", name_of(old), faults, group="autoscaling")
        new: Object = deep_copy(old)
        meta = new["metadata"]
        # A Scale needs no version, even if its object does.
        version = resource_version_of(scale) or resource_version_of(old)
        meta |= {"uid": uid_of(scale), "resourceVersion": version}
        set_scale(new, scale, paths)
        takers = Managers.read(scale["metadata"].get("managedFields") or ())
        meta.pop("managedFields", None)
        after = managers_of_object(owners, takers, place, resource.api_version)
        if after:
            meta["managedFields"] = after.entries()
        return new

    written = await store.update(write, scale_object)
    obj = await store.from_storage(write, decode(written.body, written.revision))
    return Written(_encoded_scale(obj, paths), written.revision)


def _place(resource: Resource) -> Path:
    """Return the path of the replicas in a resource's objects; empty if they have none."""
    if resource.structure is None:
        return "f:spec", "f:replicas"
    return tuple(f"f:{part}" for path in resource.scale_paths[:1] for part in path.split(".")[1:])


_SCALE: Final[dict[str, Any]] = {
    "kind": "Scale",
    "group": "autoscaling",
    "version": "v1",
    "schema": "autoscaling.v1.Scale",
    "structure": None,
}
"""The attributes of the resource that differ for a ``Scale``."""


SCALE_VERSION: Final = "autoscaling/v1"
_REPLICAS: Final[Path] = ("f:spec", "f:replicas")


Place = Callable[[str], Path | None]
"""Returns where the replicas are in a version: nowhere if that is empty, None if it is unknown."""


def managers_of_scale(owners: Managers, replicas_path: Place) -> Managers:
    """Convert the managers of an object's replicas to those of its ``Scale``."""
    fields = frozenset({_REPLICAS})
    return Managers(
        {
            manager: Owned(fields, SCALE_VERSION, owned.time)
            for manager, owned in owners.items()
            if replicas_path(owned.api_version) in owned.fields
        }
    )


def managers_of_object(
    owners: Managers, takers: Managers, replicas_path: Place, api_version: str
) -> Managers:
    """Merge the managers of a written ``Scale`` into those of its object.

    They are those of the object's own field, which each version of the kind may have elsewhere.

    Source: ``staging/src/k8s.io/apimachinery/pkg/util/managedfields/scalehandler.go`` of
    Kubernetes.

    Args:
        owners: the previous managers of the object; those with an unknown version are dropped.
        takers: the managers of the ``Scale``.
    """
    managers, takers = Managers(), Managers(takers)
    for manager, owned in owners.items():
        replicas = replicas_path(owned.api_version)
        if replicas is None:
            continue
        if replicas not in owned.fields:
            managers[manager] = owned
        elif manager in takers:
            managers[manager] = owned
            del takers[manager]
        elif left := owned.fields - {replicas}:
            managers[manager] = attrs.evolve(owned, fields=left)
    for manager, owned in takers.items():
        replicas = replicas_path(api_version)
        if _REPLICAS in owned.fields and replicas:
            time = owners[manager].time if manager in owners else ""
            managers[manager] = Owned(frozenset({replicas}), api_version, time)
    return managers
