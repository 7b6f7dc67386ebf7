"""Finds the objects that a release names, and that neither it nor the dump of ``--cluster`` has.

The simulation makes up such objects so that the events can run, and thus cannot show that they are
missing. A dump with any object of a kind is taken to have all of the cluster's objects of that
kind. Nothing is known about a kind of which it has none. A PersistentVolume that a PVC names also
counts as missing if it belongs to another PVC, or was released.
"""

from collections.abc import Iterator

from kactors.api.dumps.dump import Dump
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.volume_binding import (
    RELEASED_PHASES,
    class_of,
    default_storage_class,
    names_storage_class,
)
from kactors.console.plain_text import listed
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.inputs.release import Identity, Workload, identity_of
from kactors.resilience.inputs.stand_ins import BUILT_IN, has_valid_name, is_claim_of, needs_of
from kactors.resilience.runs.installation import Installation
from kactors.resilience.terms import Cause, Diagnosis, Severity
from kactors.scenario.stand_ins import is_stand_in


def missing_from_dump(installation: Installation) -> Iterator[Diagnosis]:
    """Yield a diagnosis for each class, PVC or PersistentVolume that the user's cluster lacks."""
    release, dump = installation.release, installation.cluster.dump
    if dump is None:
        return
    inventory = _Inventory(installation, dump)
    for claim in release.of_kind("PersistentVolumeClaim"):
        if not is_stand_in(claim):
            yield from inventory.missing_storage(claim, claim)
    for workload in release.workloads:
        if installation.cluster.fewest_pods(workload):
            yield from inventory.missing_for_pods(workload, workload.label)
    for job in release.jobs:
        yield from inventory.missing_for_pods(job, "")


class _Inventory:
    """The objects that exist in the user's cluster once the release is installed."""

    def __init__(self, installation: Installation, dump: Dump) -> None:
        self._release = installation.release
        self._dump = dump
        self._of_other_applications = installation.lifecycle.of_peers

    def missing_for_pods(self, owner: Workload, label: str) -> Iterator[Diagnosis]:
        """Yield what the pods of a workload or Job lack; ``label`` is empty for a Job."""
        sets = self._release.of_kind("StatefulSet")
        for need in filter(has_valid_name, needs_of(owner.manifest)):
            is_created = any(is_claim_of(stateful_set, need) for stateful_set in sets)
            if not is_created and self._lacks(identity_of(need)):
                yield _missing(owner.manifest, label, need["kind"], name_of(need), "no pod starts")
        for claim in _first_claims(owner):
            # A StatefulSet adopts a PVC of the release, which is checked by itself.
            if identity_of(claim) not in map(identity_of, self._own("PersistentVolumeClaim")):
                yield from self.missing_storage(claim, owner.manifest, label)

    def missing_storage(
        self, claim: Object, subject: Object, label: str = ""
    ) -> Iterator[Diagnosis]:
        """Yield the reason why a PVC, which ``subject`` is or creates, gets no volume."""
        effect = "the PVC stays Pending, and no pod that uses it starts"
        if volume := claim["spec"].get("volumeName"):
            if self._lacks(("PersistentVolume", "", volume)):
                yield _missing(subject, label, "PersistentVolume", volume, effect)
            elif obstacle := self._obstacle_to_binding(volume, claim):
                remedy = "name a free volume, or remove the claimRef of this one"
                problem = f"{obstacle} in the dump"
                yield _missing(subject, label, "PersistentVolume", volume, effect, remedy, problem)
            return
        classes = self._all("StorageClass")
        if not self._dump.of("StorageClass") or self._has_volume(claim):
            return
        remedy = f"name one of the StorageClasses that exist ({listed(map(name_of, classes))})"
        if not self._dump.of("PersistentVolume"):
            remedy += ", or add the PersistentVolumes to the dump if the PVC binds to a static one"
        name = class_of(claim)
        # The empty class asks for a static volume. None is made up, so the simulation shows a lack.
        if name and self._lacks(("StorageClass", "", name)):
            yield _missing(subject, label, "StorageClass", name, effect, remedy)
        elif not names_storage_class(claim) and not default_storage_class(classes):
            yield Diagnosis(
                Severity.BROKEN,
                Cause.MISSING_OBJECT,
                f"{label or title_of(subject)} needs a default StorageClass, which neither the "
                "release nor the dump has",
                subject,
                workload=label,
                effect=effect,
                remedy=remedy,
                detail="StorageClass",
            )

    def _obstacle_to_binding(self, name: str, claim: Object) -> str:
        """Return why a PVC cannot have the dump's volume of this name; empty if it can."""
        if name in map(name_of, self._own("PersistentVolume")):
            return ""
        volume = next(
            (obj for obj in self._dump.of("PersistentVolume") if name_of(obj) == name), {}
        )
        if (phase := field(volume, "status", "phase")) in RELEASED_PHASES:
            return f"has the phase {phase}"
        # Namespaces are not compared, because a chart may be checked in another one than its own.
        holder = field(volume, "spec", "claimRef", "name")
        if holder and holder != name_of(claim):
            return f"belongs to the PVC {holder}"
        return ""

    def _has_volume(self, claim: Object) -> bool:
        """Return whether a PVC is bound already, or may bind to an existing PersistentVolume."""
        for existing in self._dump.of("PersistentVolumeClaim"):
            if identity_of(existing) == identity_of(claim) and existing["spec"].get("volumeName"):
                return True
        for volume in self._all("PersistentVolume"):
            holder = field(volume, "spec", "claimRef") or {}
            if not holder and class_of(volume) == class_of(claim):
                return True
            if (holder.get("namespace"), holder.get("name")) == identity_of(claim)[1:]:
                return True
        return False

    def _lacks(self, target: Identity) -> bool:
        """Return whether the dump has the kind of an object, but nothing provides the object."""
        kind = target[0]
        if not self._dump.of(kind) or target in BUILT_IN or target in self._of_other_applications:
            return False
        if self._release.custom.may_create(*target):
            return False
        return target not in map(identity_of, self._all(kind))

    def _all(self, kind: str) -> list[Object]:
        return [*self._own(kind), *self._dump.of(kind)]

    def _own(self, kind: str) -> list[Object]:
        objects = (*self._release.objects, *self._release.left_out)
        return [obj for obj in objects if obj["kind"] == kind and not is_stand_in(obj)]


def _first_claims(owner: Workload) -> Iterator[Object]:
    """Yield the PVCs that are created from templates for the first pod of a workload."""
    manifest = owner.manifest
    ordinal = field(manifest, "spec", "ordinals", "start", default=0)
    pod = f"{name_of(manifest)}-{ordinal}"
    templates = {}  # by the name of the PVC
    for volume in owner.spec.get("volumes") or ():
        if template := field(volume, "ephemeral", "volumeClaimTemplate"):
            templates[f"{pod}-{volume['name']}"] = template
    for template in manifest["spec"].get("volumeClaimTemplates") or ():
        templates[f"{name_of(template)}-{pod}"] = template
    for name, template in templates.items():
        place = {"name": name, "namespace": namespace_of(manifest)}
        metadata = (template.get("metadata") or {}) | place
        spec = template.get("spec") or {}
        yield {"kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}


def _missing(
    subject: Object,
    label: str,
    kind: str,
    name: str,
    effect: str,
    remedy: str = "",
    problem: str = "neither the release nor the dump has",
) -> Diagnosis:
    """Return the diagnosis that ``subject`` names an object which it cannot have."""
    return Diagnosis(
        Severity.BROKEN,
        Cause.MISSING_OBJECT,
        f"{label or title_of(subject)} needs {kind} {name}, which {problem}",
        subject,
        workload=label,
        effect=effect,
        remedy=remedy,
        detail=f"{kind}/{name}",
    )
