"""Assumptions about objects that a dump lacks, with notes for the user.

A running pod proves that its volumes, devices and priority class exist, even if the dump lacks
them. Without these assumptions its successors would wait for them for ever.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from kactors.api.dumps.dump import Dump
from kactors.api.meta import key_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import claim_names
from kactors.api.validation.core import SYSTEM_PRIORITIES
from kactors.console.plain_text import listed
from kactors.scheduler.pod_groups import group_named_by


class Assumptions:
    """Completes the pods of a dump.

    Attributes:
        schedules_groups: whether the scheduler places the pods of a group together.
    """

    def __init__(self, dump: Dump) -> None:
        self._classes = priority_classes(dump)
        volumes = {"", *map(name_of, dump.of("PersistentVolume"))}
        self._claims = {
            key_of(claim)
            for claim in dump.of("PersistentVolumeClaim")
            if field(claim, "spec", "volumeName", default="") in volumes
        }
        has_devices = dump.of("ResourceSlice") and dump.of("DeviceClass")
        self._devices = {key_of(claim) for claim in dump.of("ResourceClaim") if has_devices}
        self._missing: defaultdict[str, set[str]] = defaultdict(set)
        self._groups: dict[str, None] = {}
        self.schedules_groups = False

    def completed(self, pod: Object) -> Object:
        """Return a pod with its priority, and without references to missing objects."""
        if group := group_named_by(pod["spec"], labels_of(pod)):
            self._groups[f"{namespace_of(pod)}/{group}"] = None
        name = field(pod, "spec", "priorityClassName")
        is_known = name in self._classes or name in SYSTEM_PRIORITIES
        if name and not is_known and "priority" not in pod["spec"]:
            self._missing[f"the priority class {name!r}, assumed to be priority 0"].add(key_of(pod))
        pod = with_priority(pod, self._classes)
        if not pod["spec"].get("nodeName"):
            return pod
        return self._without_devices(self._without_volumes(pod))

    def _without_volumes(self, pod: Object) -> Object:
        volumes = pod["spec"].get("volumes") or ()
        present = [volume for volume in volumes if self._volume_exists(pod, volume)]
        if len(present) == len(volumes):
            return pod
        kinds = "persistentvolumeclaims or their volumes"
        self._missing[f"{kinds}, assumed to be reachable from all nodes"].add(key_of(pod))
        return replaced(pod, present, "spec", "volumes")

    def _volume_exists(self, pod: Object, volume: Object) -> bool:
        claim = field(volume, "persistentVolumeClaim", "claimName")
        if volume.get("ephemeral") is not None:
            claim = f"{name_of(pod)}-{volume.get('name')}"
        return claim is None or f"{namespace_of(pod)}/{claim}" in self._claims

    def _without_devices(self, pod: Object) -> Object:
        claims = pod["spec"].get("resourceClaims")
        if not claims:
            return pod
        names = [dict(claim_names(pod)).get(claim.get("name")) for claim in claims]
        if all(name and f"{namespace_of(pod)}/{name}" in self._devices for name in names):
            return pod
        kinds = "resourceclaims, resourceslices or deviceclasses"
        self._missing[f"{kinds}, assumed to be available on all nodes"].add(key_of(pod))
        return replaced(pod, [], "spec", "resourceClaims")

    def notes(self) -> Iterator[str]:
        """Yield a sentence for each kind of missing object, and for ignored pod groups."""
        if self._groups and not self.schedules_groups:
            yield (
                f"the pods of the pod group {listed(self._groups, 1)} are placed one by one, as "
                "without the feature gate GenericWorkload: to place all or none, enable the plugin "
                "GangScheduling with --config"
            )
        for description, users in self._missing.items():
            pods = "1 pod uses" if len(users) == 1 else f"{len(users):,} pods use"
            yield f"not in the dump: {pods} {description}"


def priority_classes(dump: Dump) -> dict[str, Object]:
    """Return the priority classes of a dump by name."""
    return {name_of(obj): obj for obj in dump.of("PriorityClass")}


def with_priority(pod: Object, classes: Mapping[str, Object]) -> Object:
    """Return a pod with the priority of its class, as admission sets it."""
    spec = pod["spec"]
    if "priority" in spec:
        return pod
    name = spec.get("priorityClassName") or ""
    chosen = classes.get(name)
    if chosen is None and name in SYSTEM_PRIORITIES:
        chosen = {"value": SYSTEM_PRIORITIES[name]}
    if chosen is None and not name:
        defaults = (obj for obj in classes.values() if obj.get("globalDefault"))
        chosen = min(defaults, key=lambda obj: obj.get("value", 0), default=None)
    if chosen is None:
        return pod
    policy = chosen.get("preemptionPolicy") or "PreemptLowerPriority"
    return replaced(
        pod, {**spec, "priority": chosen.get("value", 0), "preemptionPolicy": policy}, "spec"
    )
