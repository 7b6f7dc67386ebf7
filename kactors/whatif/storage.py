"""Claims of volumes and devices: their binding and release, and the capacity of storage drivers.

In a cluster, controllers and drivers do this between two attempts of the scheduler.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from kactors.api.dumps.dump import Dump
from kactors.api.labels import LabelSelector
from kactors.api.meta import annotations_of, key_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import used_claims
from kactors.api.quantity import value
from kactors.api.volume_binding import (
    SELECTED_NODE,
    bound_claim,
    bound_volume,
    class_of,
    find_volume,
)
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.devices.claims import deallocated
from kactors.scheduler.effects import WriteObject
from kactors.scheduler.plugins.volume_binding import has_provisioner, size_of
from kactors.scheduler.schedule_one import SchedulingAttempt
lazy from kactors.whatif.budgets import owner_kind

_DELAYED: Final = "WaitForFirstConsumer"


def bound_at_once(
    claim: Object, classes: Iterable[Object], volumes: list[Object]
) -> Iterator[Object]:
    """Yield a new claim, with its volume if it is bound before a pod uses it.

    Args:
        classes: the storage classes.
        volumes: the existing volumes; the one for the claim is updated or added.
    """
    of_class: Object = next((obj for obj in classes if name_of(obj) == class_of(claim)), {})
    named, volume = claim["spec"].get("volumeName"), None
    if named:
        volume = find_volume(claim, (one for one in volumes if name_of(one) == named))
    elif of_class.get("volumeBindingMode") != _DELAYED:
        volume = find_volume(claim, volumes)
        if volume is None and has_provisioner(of_class):
            volumes.append(volume := _made_for(claim, of_class))
    if volume is None:
        yield claim
        return
    volumes.remove(volume)
    volume = replaced(bound_volume(volume, claim) or volume, {"phase": "Bound"}, "status")
    volumes.append(volume)
    yield volume
    yield bound_claim(claim, volume) or claim


def _made_for(claim: Object, of_class: Object) -> Object:
    """Return a provisioned volume, accessible from the nodes that the class permits."""
    spec = claim["spec"]
    volume_spec: Object = {
        "accessModes": spec.get("accessModes") or ["ReadWriteOnce"],
        "capacity": dict(field(spec, "resources", "requests", default={})),
        "storageClassName": name_of(of_class),
        "volumeMode": spec.get("volumeMode") or "Filesystem",
    }
    terms = [
        {
            "matchExpressions": [
                {"key": expression["key"], "operator": "In", "values": expression["values"]}
                for expression in topology.get("matchLabelExpressions") or ()
            ]
        }
        for topology in of_class.get("allowedTopologies") or ()
    ]
    if terms:
        volume_spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": terms}}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": f"new:{key_of(claim)}"},
        "spec": volume_spec,
    }


def pods_with_attached_disks(dump: Dump, pods: Iterable[Object]) -> set[str]:
    """Return the pods with a CSI volume that can be attached to only one node at a time."""
    attaches = {name_of(one): one["spec"].get("attachRequired") for one in dump.of("CSIDriver")}
    disks = {
        name_of(volume)
        for volume in dump.of("PersistentVolume")
        if (csi := volume["spec"].get("csi")) and attaches.get(csi.get("driver")) is not False
        if {"ReadOnlyMany", "ReadWriteMany"}.isdisjoint(volume["spec"].get("accessModes") or ())
    }
    claims = dump.of("PersistentVolumeClaim")
    bound = {key_of(claim) for claim in claims if claim["spec"].get("volumeName") in disks}
    return {
        key_of(pod)
        for pod in pods
        for volume in pod["spec"].get("volumes") or ()
        if f"{namespace_of(pod)}/{field(volume, 'persistentVolumeClaim', 'claimName')}" in bound
    }


def free_devices(core: SchedulerCore, pod: Object) -> list[Object]:
    """End a pod's reservations, and deallocate unused claims; return its claims as they were."""
    used = (core.view.get("ResourceClaim", namespace_of(pod), name) for name in used_claims(pod))
    claims = [claim for claim in used if claim and field(claim, "status", "reservedFor")]
    for claim in claims:
        users = [user for user in claim["status"]["reservedFor"] if user.get("uid") != uid_of(pod)]
        freed = replaced(claim, users, "status", "reservedFor") if users else deallocated(claim)
        core.view.remove("ResourceClaim", claim)  # or an assumed version would hide the change
        core.object_changed("ResourceClaim", claim, freed)
    return claims


def with_new_claims(core: SchedulerCore, pod: Object) -> Object:
    """Return a pod with unallocated copies of its generated ResourceClaims, which are added."""
    statuses = [dict(one) for one in field(pod, "status", "resourceClaimStatuses", default=())]
    for status in statuses:
        old = core.view.get("ResourceClaim", namespace_of(pod), status.get("resourceClaimName", ""))
        if old and owner_kind(old) == "Pod":
            name = status["resourceClaimName"] = f"{uid_of(pod)}-{status['name']}"
            core.view.put("ResourceClaim", replaced(deallocated(old), name, "metadata", "name"))
    return replaced(pod, statuses, "status", "resourceClaimStatuses")


def use_capacity(core: SchedulerCore, attempt: SchedulingAttempt) -> None:
    """Subtract the volumes of a scheduled pod from the reported capacity."""
    if attempt.binding is None:
        return
    for effect in attempt.binding.effects:
        if not isinstance(effect, WriteObject) or effect.kind != "PersistentVolumeClaim":
            continue
        node = annotations_of(effect.obj).get(SELECTED_NODE)
        if node:
            _consume_capacity(core, effect.obj, node)


def _consume_capacity(core: SchedulerCore, claim: Object, node: str) -> None:
    size = size_of(claim)
    info = core.cache.snapshot().get(node)
    if info is None or not size:
        return
    for old in tuple(core.view.all_of("CSIStorageCapacity")):
        topology = old.get("nodeTopology")
        if (
            old.get("storageClassName") == class_of(claim)
            and topology is not None
            and old.get("capacity") is not None
            and LabelSelector.from_object(topology).matches(info.known.labels)
        ):
            left = max(0, value(old["capacity"]) - size)
            new = {**old, "capacity": str(left)}
            if "maximumVolumeSize" in old:
                new["maximumVolumeSize"] = str(min(left, value(old["maximumVolumeSize"])))
            core.object_changed("CSIStorageCapacity", old, new)
            return
