"""The StorageClasses and PersistentVolumes that the PVCs of a release expect in a cluster."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.api.volume_binding import class_of
from kactors.api.volume_binding import default_storage_class as default_class_of
from kactors.cluster.builtin_manifests import default_storage_class, zonal_disks
from kactors.console.plain_text import listed
from kactors.controllers.persistentvolume.provisioner import provisioned_volume
from kactors.resilience.inputs.release import is_shared, template_of
from kactors.scenario.manifest_files import leaves_of

#: The StorageClass for ReadWriteMany volumes.
SHARED_CLASS: Final = "shared-files"
#: Names of classes whose volumes are not attached to a node, and so never block a rollout.
_DIRECTORIES: Final = re.compile(
    r"local|host-?path|nfs|smb|cifs|\befs\b|cephfs|filesystem|azurefile|filestore"
)


def storage_for(objects: list[Object]) -> list[Object]:
    """Return the storage that the objects lack, and give shared PVCs a class that suits them."""
    classes = [obj | {"allowVolumeExpansion": True} for obj in _storage_classes(objects)]
    return [*classes, *named_volumes([*classes, *objects])]


def storage_assumptions(objects: list[Object]) -> Iterator[str]:
    """Yield sentences about the storage that the objects lack, for people."""
    names = _named_classes(objects)
    if disks := [name for name in names if not _DIRECTORIES.search(name)]:
        yield f"These StorageClasses have disks that attach to one node: {listed(disks)}."
    has_default = default_class_of(_of_kind(objects, "StorageClass"))
    specs = [claim["spec"] for claim in claims_in(objects) if not is_shared(claim)]
    if not has_default and any("storageClassName" not in spec for spec in specs):
        yield "The default StorageClass has disks that attach to one node; --cluster gives yours."
    if others := [name for name in names if name not in disks]:
        yield (
            "Judging by their names, these StorageClasses have directories, which any node can "
            f"use here: {listed(others)}."
        )
    if volumes := list(map(name_of, named_volumes(objects))):
        yield f"These PersistentVolumes exist, though the manifests lack them: {listed(volumes)}."


def _known_classes(objects: list[Object]) -> set[str]:
    """Return the classes that the objects define, or for which they have volumes."""
    static = map(class_of, _of_kind(objects, "PersistentVolume"))
    return {*map(name_of, _of_kind(objects, "StorageClass")), *static, ""}


def _named_classes(objects: list[Object]) -> list[str]:
    """Return the unknown classes of the PVCs that only one node can use."""
    claims, known = [c for c in claims_in(objects) if not is_shared(c)], _known_classes(objects)
    return [name for name in dict.fromkeys(map(class_of, claims)) if name not in known]


def _storage_classes(objects: list[Object]) -> Iterator[Object]:
    known, named, shared = _known_classes(objects), _named_classes(objects), [SHARED_CLASS]
    default = default_class_of(_of_kind(objects, "StorageClass")) or name_of(zonal_disks())
    has_volumes = default in map(class_of, _of_kind(objects, "PersistentVolume"))
    for claim in filter(is_shared, claims_in(objects)):
        name = claim["spec"].get("storageClassName")
        if name == default and not has_volumes:  # as a chart may have copied it from `lookup`
            name = None
        if name not in known:
            # Each name gets its own class, so that an upgrade cannot change it unnoticed.
            name = SHARED_CLASS if name in {None, SHARED_CLASS} else f"{SHARED_CLASS}-{name}"
            claim["spec"]["storageClassName"] = name
            shared.append(name)
    if not default_class_of(_of_kind(objects, "StorageClass")):
        named = [name for name in named if name != "zonal"]
        yield zonal_disks()
    shared += filter(_DIRECTORIES.search, named)
    yield from (zonal_disks(name, default=False) for name in named if name not in shared)
    for name in dict.fromkeys(name for name in shared if name not in known):
        yield default_storage_class(name) | {"metadata": {"name": name}}


def named_volumes(objects: list[Object]) -> Iterator[Object]:
    """Yield a volume for each ``volumeName`` that the objects lack."""
    present = set(map(name_of, _of_kind(objects, "PersistentVolume")))
    classes = {name_of(obj): obj for obj in _of_kind(objects, "StorageClass")}
    for claim in claims_in(objects):
        if (name := claim["spec"].get("volumeName")) and name not in present:
            present.add(name)
            wanted = claim["spec"].get("storageClassName", default_class_of([*classes.values()]))
            storage_class = classes.get(wanted) or default_storage_class(wanted)
            volume = provisioned_volume(claim | {"metadata": {"uid": name}}, storage_class)
            del volume["spec"]["claimRef"]
            volume["spec"]["persistentVolumeReclaimPolicy"] = "Retain"
            if namespace := namespace_of(claim):  # or another PVC could take it first
                volume["spec"]["claimRef"] = {"namespace": namespace, "name": name_of(claim)}
            yield volume | {"metadata": {"name": name}}


def _of_kind(objects: Sequence[Object], kind: str) -> list[Object]:
    return [obj for obj in objects if obj["kind"] == kind]


def claims_in(objects: Sequence[Object]) -> list[Object]:
    """Return the PVCs among objects, and the templates of PVCs in them."""
    claims = _of_kind(objects, "PersistentVolumeClaim")
    workloads = [obj for obj in objects if template_of(obj) is not None]
    for path, member in leaves_of(workloads):
        if "volumeClaimTemplates" in path[-2:-1] or path[-1] == "volumeClaimTemplate":
            claims.append(member)
    return claims
