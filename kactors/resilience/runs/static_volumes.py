"""The PersistentVolumes of the user's cluster to which the PVCs of a release can bind.

Most PVCs get a new volume from a simulated provisioner. A PVC with an empty ``storageClassName``,
or with a class that has no provisioner, can only bind to a volume that exists already: a static
one. These volumes are copied from the dump of ``--cluster`` into the simulated cluster.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.dumps.dump import Dump
from kactors.api.meta import is_being_deleted, labels_of, name_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.volume_binding import (
    RELEASED_PHASES,
    class_of,
    default_storage_class,
    names_storage_class,
)
from kactors.controllers.persistentvolume.controller import NO_PROVISIONER
from kactors.resilience.inputs.release import identity_of
from kactors.resilience.inputs.stand_ins import is_claim_of
from kactors.resilience.runs.volumes import claims_in, named_volumes

_REQUEST: Final = ("spec", "resources", "requests", "storage")


def static_volumes(dump: Dump, objects: Sequence[Object]) -> list[Object]:
    """Return the static volumes that are free, or reserved for a PVC of some objects.

    The reserved ones come first. None is bound, as the simulated PVCs have other uids.
    """
    classes = _static_classes(dump, objects)
    reserved, free = [], []
    for volume in [*dump.of("PersistentVolume"), *_missing_volumes(dump, objects)]:
        if class_of(volume) not in classes or not _can_bind(volume):
            continue
        holder = field(volume, "spec", "claimRef")
        if not holder:
            free.append(_unbound(volume))
        elif _has_claim(objects, {"kind": "PersistentVolumeClaim", "metadata": holder}):
            reserved.append(_unbound(volume))
    return [*reserved, *free]


def _can_bind(volume: Object) -> bool:
    """Return whether any PVC could get a volume; one that was released needs an administrator."""
    if is_being_deleted(volume) or field(volume, "status", "phase") in RELEASED_PHASES:
        return False
    return bool(field(volume, "spec", "capacity") and field(volume, "spec", "accessModes"))


def _static_classes(dump: Dump, objects: Sequence[Object]) -> set[str]:
    """Return the classes that the PVCs of some objects ask for, and that get no new volumes."""
    own_classes = [obj for obj in objects if obj["kind"] == "StorageClass"]
    classes = [*dump.of("StorageClass"), *own_classes]
    static = {name_of(obj) for obj in classes if obj.get("provisioner") == NO_PROVISIONER} | {""}
    wanted = set()
    for claim in claims_in(objects):
        if names_storage_class(claim):
            wanted.add(class_of(claim))
        elif default := default_storage_class(classes):
            wanted.add(default)
    return wanted & static


def _missing_volumes(dump: Dump, objects: Sequence[Object]) -> list[Object]:
    """Return made-up volumes for the PVCs of some objects that are bound in a dump without any."""
    if dump.of("PersistentVolume"):
        return []
    claims = []
    for claim in dump.of("PersistentVolumeClaim"):
        is_complete = field(claim, "spec", "accessModes") and field(claim, *_REQUEST)
        if is_complete and _has_claim(objects, claim):
            spec = claim["spec"] | {"storageClassName": class_of(claim)}
            claims.append(claim | {"spec": spec})
    return list(named_volumes(claims))


def _has_claim(objects: Sequence[Object], claim: Object) -> bool:
    """Return whether a PVC is among some objects, or belongs to one of their StatefulSets."""
    return any(
        identity_of(obj) == identity_of(claim)
        or (obj["kind"] == "StatefulSet" and is_claim_of(obj, claim))
        for obj in objects
    )


def _unbound(volume: Object) -> Object:
    """Return a volume as an administrator would create it; a reservation has only names."""
    spec: Object = deep_copy(volume["spec"])
    spec["storageClassName"] = class_of(volume)  # which may be in an annotation
    if holder := spec.get("claimRef"):
        spec["claimRef"] = {"namespace": holder.get("namespace"), "name": holder.get("name")}
    metadata = {"name": name_of(volume), "labels": dict(labels_of(volume))}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}
