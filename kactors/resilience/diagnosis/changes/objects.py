"""The objects and keys that only the new release expects to exist, and its dangling references."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cached_property
from pathlib import PurePosixPath
from typing import Final, NamedTuple

import attrs

from kactors.api.meta import namespace_of
from kactors.api.objects import Object
from kactors.resilience.diagnosis.changes.change import Change, NewAssumption, is_typo
from kactors.resilience.diagnosis.references import is_alike, settings_of_creators
from kactors.resilience.inputs.application import accounts_in
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.inputs.program_settings import has_name
from kactors.resilience.inputs.release import Identity, Release, Workload, identity_of
from kactors.resilience.inputs.resource_table import values_at
from kactors.resilience.inputs.stand_ins import BUILT_IN, is_claim_of, needs_of
from kactors.resilience.terms import Cause
from kactors.scenario.manifest_files import keys_of
from kactors.scenario.script.hooks import is_kept
from kactors.scenario.stand_ins import is_stand_in, references_in, stand_in

#: The further fields that name an object, by the kind that has them and the kind that they name.
_FIELDS: Final = {
    "Ingress": {"Secret": "spec.tls.secretName", "IngressClass": "spec.ingressClassName"},
    "PersistentVolumeClaim": {"StorageClass": "spec.storageClassName"},
    "ServiceAccount": {"Secret": "imagePullSecrets.name"},
    "StatefulSet": {"StorageClass": "spec.volumeClaimTemplates.spec.storageClassName"},
}
_CLUSTER_SCOPED: Final = ("ClusterRole", "IngressClass", "StorageClass")
_CAUSES: Final = {
    "HorizontalPodAutoscaler": Cause.AUTOSCALER_IDLE,
    "RoleBinding": Cause.PERMISSIONS,
    "ClusterRoleBinding": Cause.PERMISSIONS,
}


class Reference(NamedTuple):
    """A place in which one object names another one.

    Attributes:
        is_need: whether no pod starts without it.
    """

    holder: Object
    target: Identity
    keys: tuple[str, ...] = ()
    is_need: bool = False
    is_optional: bool = False


def cause_of(reference: Reference) -> Cause:
    """Return the cause of the finding that a reference dangles."""
    if reference.target[0] == "Service":
        return Cause.BACKEND
    return _CAUSES.get(reference.holder["kind"], Cause.MISSING_OBJECT)


def _references_of(release: Release) -> Iterator[Reference]:
    for owner in (*release.workloads, *release.jobs):
        yield from _of_pods(owner)
    for backend in release.backends:
        if not backend.is_guess and backend.port != "use-annotation":
            yield Reference(backend.caller, ("Service", backend.namespace, backend.name))
    for obj in release.objects:
        namespace = namespace_of(obj)
        names = [
            (kind, name)
            for kind, path in _FIELDS.get(obj["kind"], {}).items()
            for name in values_at(obj, path)
        ]
        names += [(o["kind"], o["name"]) for o in values_at(obj, "spec.scaleTargetRef", "roleRef")]
        for kind, name in names:
            if name:
                yield Reference(obj, (kind, "" if kind in _CLUSTER_SCOPED else namespace, name))
        for account in accounts_in(obj):
            yield Reference(obj, ("ServiceAccount", *account))
        if namespace and not is_stand_in(obj):
            yield Reference(obj, ("Namespace", "", namespace), is_need=True)


def _of_pods(owner: Workload) -> Iterator[Reference]:
    holder, spec, namespace = owner.manifest, owner.spec, owner.namespace
    for need in needs_of(holder):
        yield Reference(holder, identity_of(need), tuple(keys_of(need)), is_need=True)
    for kind, name, keys in references_in(spec, optional=True):
        yield Reference(holder, (kind, namespace, name), tuple(keys), is_optional=True)
    for name in filter(None, values_at(spec, "imagePullSecrets.name")):
        yield Reference(holder, ("Secret", namespace, name))
    # A subPath names a key, unless the volume gives the files other names.
    for volume in spec.get("volumes") or ():
        files = tuple(
            file
            for mount in values_at(spec, "containers.volumeMounts", "initContainers.volumeMounts")
            if mount["name"] == volume["name"]
            for file in PurePosixPath(mount.get("subPath") or "").parts[:1]
        )
        if files and not any(values_at(volume, "projected", "configMap.items", "secret.items")):
            for kind, name, _ in references_in(volume):
                yield Reference(holder, (kind, namespace, name), files, is_need=True)


@attrs.frozen(eq=False, slots=False)
class Side:
    """One of the releases of a change, with its references."""

    release: Release

    @cached_property
    def references(self) -> list[Reference]:
        """All places in which it names an object."""
        return list(_references_of(self.release))

    @cached_property
    def own(self) -> dict[Identity, Object]:
        """The objects in its manifests."""
        objects = (*self.release.left_out, *self.release.objects)
        return {identity_of(obj): obj for obj in objects if not is_stand_in(obj)}

    @cached_property
    def used(self) -> dict[Identity, set[str]]:
        """The keys that are used of each object that is named."""
        used: dict[Identity, set[str]] = {}
        for reference in self.references:
            used.setdefault(reference.target, set()).update(reference.keys)
        return used

    @cached_property
    def targets(self) -> defaultdict[Identity, Counter[Identity]]:
        """How often each object names each other one."""
        targets: defaultdict[Identity, Counter[Identity]] = defaultdict(Counter)
        for reference in self.references:
            targets[identity_of(reference.holder)][reference.target] += 1
        return targets

    @cached_property
    def outside(self) -> set[Identity]:
        """The objects that are named, and that something else has to provide."""
        return {target for target in self.used if not self.provides(target)}

    @cached_property
    def _stateful_sets(self) -> list[Object]:
        return self.release.of_kind("StatefulSet")

    @cached_property
    def _creators_settings(self) -> str:
        return settings_of_creators(self.release)

    def provides(self, target: Identity) -> bool:
        """Return whether an object is in the release or in every cluster, or is made for it."""
        release, (kind, namespace, name) = self.release, target
        claim = stand_in(kind, name, namespace)
        return bool(
            target in self.own
            or target in BUILT_IN
            or (kind, name) == ("ServiceAccount", "default")
            or release.custom.may_create(*target)
            or any(is_claim_of(owner, claim) for owner in self._stateful_sets)
            or (kind in {"Secret", "ConfigMap"} and has_name(self._creators_settings, name))
        )


def assumed_objects(change: Change) -> Iterator[NewAssumption]:
    """Yield the objects and keys that the new release lacks, and that the old one did not."""
    old, new = Side(change.old), Side(change.new)
    installation = change.installation
    of_cluster = {*map(identity_of, installation.cluster.objects), *installation.lifecycle.of_peers}
    for reference in new.references:
        target = reference.target
        was_outside = target in old.outside
        if target in new.outside and not (was_outside or target in of_cluster):
            yield from _of_object(change, old, new, reference)
        elif was_outside or target in new.own:
            yield from _of_keys(change, old, new, reference)


def _of_object(
    change: Change, old: Side, new: Side, reference: Reference
) -> Iterator[NewAssumption]:
    holder, target = reference.holder, reference.target
    kind, _, name = target
    if target in old.own and not is_kept(old.own[target]):
        is_lasting = holder["kind"] not in {"Job", "Pod"}
        was_named = target in old.targets[change.former_identity(holder)]
        if reference.is_optional or (reference.is_need and is_lasting and was_named):
            return  # `upgrade_losses` reports what the upgrade takes from running workloads
        why, remedy = "which the change removes", "keep that object, or remove the reference"
    elif not reference.is_optional and (products := change.old.custom.named(*target)):
        maker = title_of(products[0].owner)
        why = f"which {maker} no longer creates"
        remedy = f"let {maker} create it, or change the reference"
    elif meant := _meant_object(change, old, new, reference):
        why = f"which the release lacks, although {meant[2]} exists"
        remedy = f"name the {kind} {meant[2]}"
        if meant[2] == name:
            why, remedy = f"which is in {meant[1]}", "put both objects into one namespace"
    else:
        if kind == "Namespace":
            yield NewAssumption(f"Namespace {name} exists, or the deployer creates it")
        elif not reference.is_optional:
            yield NewAssumption(f"{kind} {name} exists, although the release lacks it")
        return
    yield change.mistake(
        cause_of(reference),
        holder,
        f"{title_of(holder)} now refers to {kind} {name}, {why}",
        effect="no pod starts" if reference.is_need else "the reference leads nowhere",
        remedy=remedy,
        detail=f"{kind}/{name}",
    )


def _meant_object(change: Change, old: Side, new: Side, reference: Reference) -> Identity | None:
    """Return the object that a dangling reference is meant for; None if it may lead outside."""
    kind, namespace, name = reference.target
    before = old.targets[change.former_identity(reference.holder)]
    dropped = [t for t in before - new.targets[identity_of(reference.holder)] if t[0] == kind]
    own = [identity for identity in new.own if identity[0] == kind]
    for other in (*own, *(target for target in dropped if target not in old.own)):
        if is_typo(name, other[2]) and other[1] == namespace:
            return other
    if reference.is_optional:
        return None
    for other in own:
        is_similar = other[1] == namespace and is_alike(name, other[2])
        is_unused = other not in new.used
        has_moved = other[2] == name and (is_unused or other in dropped)
        is_left_behind = other in dropped and (is_similar or is_unused)
        is_renamed_apart = other not in old.own and is_similar and is_unused
        if has_moved or is_left_behind or is_renamed_apart:
            return other
    return None


def _of_keys(change: Change, old: Side, new: Side, reference: Reference) -> Iterator[NewAssumption]:
    holder, target = reference.holder, reference.target
    kind, _, name = target
    is_own, used = target in new.own, old.used.get(target, set())
    # The old release has shown which keys an object outside of it has.
    present = keys_of(new.own[target]) if is_own else sorted(used)
    defined = keys_of(old.own.get(target, {}))
    # A program may fill an object that has never had keys.
    if not (present or defined) or change.new.custom.named(*target):
        return
    earlier = used if target in old.outside else defined
    for key in reference.keys:
        was_lacking = key in used and (reference.is_optional or key not in earlier)
        if key in present or was_lacking:
            continue
        candidates = present if is_own else [k for k in present if k not in new.used[target]]
        if meant := next((other for other in candidates if is_typo(key, other)), ""):
            why, remedy = f"which has {meant}", f"use the key {meant}"
        elif is_own and not reference.is_optional:
            why, remedy = "which lacks it", "add that key, or use one that exists"
        else:
            if not (is_own or reference.is_optional):
                yield NewAssumption(f"{kind} {name}, which the release lacks, has the key {key}")
            continue
        yield change.mistake(
            Cause.CONTAINER_CONFIG,
            holder,
            f"{title_of(holder)} now needs the key {key} of {kind} {name}, {why}",
            effect="its pods do not get that setting",
            remedy=remedy,
            detail=f"{name}/{key}",
        )
