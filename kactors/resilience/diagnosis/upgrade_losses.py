"""Finds what an upgrade destroys: objects, data, tokens, and items of lists.

Simulated containers would miss none of these, so they are read from the two releases.
"""

from collections import defaultdict
from collections.abc import Iterator
from itertools import product
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.console.plain_text import listed
from kactors.resilience.diagnosis.deployers import keep_annotation
from kactors.resilience.inputs.application import roles_of
from kactors.resilience.inputs.custom_resources import ANY, title_of
from kactors.resilience.inputs.lifecycle import STORES
from kactors.resilience.inputs.program_settings import has_name, repository_of
from kactors.resilience.inputs.release import Identity, Release, Workload, identity_of, template_of
from kactors.resilience.inputs.stand_ins import needs_of, produced_in
from kactors.resilience.runs.upgrades import Objects
from kactors.resilience.terms import (
    OF_ROLLOUTS,
    Cause,
    Diagnosis,
    Severity,
    as_field,
    severity_with_helm,
)
from kactors.scenario.manifest_rendering import Deployer
from kactors.scenario.script.hooks import (
    RESOURCE_POLICY,
    applier_of,
    has_sync_option,
    is_deleted_after_success,
    is_kept,
    is_recreated,
    is_replaced,
    is_synced,
    is_upgrade_hook,
    phases_of,
    stays,
)
from kactors.scenario.stand_ins import is_stand_in

#: The fields with which a new PVC may get existing data.
_DATA_SOURCES: Final = ("volumeName", "selector", "dataSource", "dataSourceRef")
#: The Namespaces whose deletion the API server refuses.
_IMMORTAL: Final = ("default", "kube-system", "kube-public")


def losses_between(old: Release, new: Release, event: str) -> Iterator[Diagnosis]:
    """Yield what is lost in the upgrade from one release to another."""
    after = {identity_of(obj): obj for obj in new.objects if not is_stand_in(obj)}
    gone, produced = {}, produced_in(new.objects)
    for obj in old.objects:
        key, has_data = identity_of(obj), obj["kind"] in STORES
        heir = after.get(key, obj)
        phases = phases_of(heir)
        # Helm deletes after the pre-upgrade hooks, and a claim that comes back has lost its data.
        is_back = {"sync-upgrade", "post-upgrade"} & {*phases} and not has_data
        # It asks the stored object whether to keep it, which such a hook has overwritten by then.
        is_spared = is_kept(obj)
        if "pre-upgrade" in phases and has_data and is_replaced(heir):
            # `_replaced_stores` reports those in use.
            is_needed = any(key in _needs(user) for user in _lasting(new))
            is_spared = is_needed or bool(_passive_contents(new, heir))
        elif "pre-upgrade" in phases:
            is_spared = is_kept(heir) and not is_deleted_after_success(heir)
        is_left = is_stand_in(obj) or phases_of(obj) or is_spared or key in produced
        if (phases or key not in after) and not (is_back or is_left):
            gone[key] = heir
        elif key in after and not phases:
            yield from _duplicate_keys(obj, heir, event)
    yield from _still_needed(new, gone, event)
    yield from _emptied_namespaces(new, gone, event)
    yield from _lost_data(old, new, gone, event)
    yield from _abandoned_claims(old, new, gone, event)
    yield from _taken_volumes(old, new, event)
    yield from _revoked_tokens(new, event)
    yield from _replaced_stores(new, event)


def _lasting(release: Release) -> tuple[Workload, ...]:
    """Return the objects that still make pods after an upgrade."""
    return (*release.workloads, *(job for job in release.jobs if job.kind == "CronJob"))


def _needs(user: Workload) -> list[Identity]:
    """Return the identities of the deletable objects without which a workload has no pods."""
    namespaces = [] if user.namespace in _IMMORTAL else [("Namespace", "", user.namespace)]
    return [*namespaces, *dict.fromkeys(map(identity_of, needs_of(user.manifest)))]


def _still_needed(new: Release, gone: Objects, event: str) -> Iterator[Diagnosis]:
    """Yield the objects that pods of the new release need, and that the upgrade deletes."""
    for user in _lasting(new):
        keys = [key for key in _needs(user) if key in gone]
        sure = [key for key in keys if not _may_come_back(new, *key)]
        if keys := sure or keys:
            names = listed(f"{kind} {name}" for kind, _, name in keys)
            lost, (lost_kind, _, lost_name) = gone[keys[0]], keys[0]
            yield Diagnosis(
                Severity.BROKEN if sure else Severity.ADVICE,
                Cause.DELETED,
                f"the upgrade deletes {names}, which {user.label} still needs",
                lost if phases_of(lost) else user.manifest,
                workload=user.label,
                event=event,
                replaces=OF_ROLLOUTS,
                effect=f"new pods cannot start{'' if sure else ' unless a program makes it again'}:"
                f" {lost_kind} {lost_name} {_why_deleted(lost)}",
                detail=names,
            )


def _passive_contents(release: Release, store: Object) -> list[Object]:
    """Return the objects that go with a Namespace, unless pods that keep running are in it, too."""
    name, in_use = name_of(store), {user.namespace for user in _lasting(release)}
    if store["kind"] != "Namespace" or name in {*_IMMORTAL, *in_use}:
        return []
    return [
        obj
        for obj in release.objects
        if namespace_of(obj) == name and stays(obj) and not is_stand_in(obj)
        if not is_upgrade_hook(obj)
        if not (phases_of(obj) and obj["kind"] in {"Job", "Pod"})  # such a hook has finished
    ]


def _emptied_namespaces(new: Release, gone: Objects, event: str) -> Iterator[Diagnosis]:
    """Yield the deleted Namespaces in which the new release has objects, but no workloads."""
    for store in (obj for obj in gone.values() if obj["kind"] == "Namespace"):
        if contents := _passive_contents(new, store):
            yield Diagnosis(
                Severity.BROKEN,
                Cause.DELETED,
                f"the upgrade deletes {title_of(store)}, and with it "
                f"{listed(map(title_of, contents))}",
                contents[0],
                event=event,
                detail=title_of(store),
                effect=f"all in it is lost: {title_of(store)} {_why_deleted(store)}",
            )


def _may_come_back(release: Release, kind: str, namespace: str, name: str) -> bool:
    """Return whether an operator or a Job may create a deleted Secret or ConfigMap again."""
    jobs = release.jobs if release.permits(f"{kind.lower()}s", "create") else ()
    return kind in {"Secret", "ConfigMap"} and (
        bool(release.custom.named(kind, namespace, name))
        or any(guess.kind == ANY and guess.is_told(name) for guess in release.custom.products)
        or any(has_name(release.settings_of(job), name) for job in jobs)
    )


def _why_deleted(obj: Object) -> str:
    change = "has become a hook" if phases_of(obj) else "is not rendered for the upgrade"
    if "pre-upgrade" not in phases_of(obj):
        return f"{change}, and the installed one lacks the annotation {keep_annotation(obj)}"
    if not is_kept(obj):
        return f"{change}, which lacks the annotation {RESOURCE_POLICY}: keep"
    return change


def _lost_data(old: Release, new: Release, gone: Objects, event: str) -> Iterator[Diagnosis]:
    """Yield the PVCs that the upgrade deletes."""
    used = {key for user in (*old.workloads, *old.jobs) for key in _needs(user)}
    needed = {key for user in _lasting(new) for key in _needs(user)}
    for key, obj in gone.items():
        if obj["kind"] == "PersistentVolumeClaim" and key not in needed:
            # A volume that was made by hand is retained by default.
            is_static = _is_static(name_of(obj), obj["spec"], old)
            yield Diagnosis(
                Severity.BROKEN if key in used and not is_static else Severity.ADVICE,
                Cause.LOST_DATA,
                f"the upgrade deletes the PVC {name_of(obj)}",
                obj,
                event=event,
                effect="its data is lost unless its volume is retained, and a rollback does not "
                "bring it back",
            )


def _taken_volumes(old: Release, new: Release, event: str) -> Iterator[Diagnosis]:
    """Yield the new PVCs that name the volume of an old one, whose claimRef outlives it."""
    claims = old.of_kind("PersistentVolumeClaim")
    existing = set(map(identity_of, claims))
    holders = {claim["spec"].get("volumeName"): name_of(claim) for claim in claims}
    assigned = {name_of(v) for v in new.of_kind("PersistentVolume") if v["spec"].get("claimRef")}
    for claim, user in product(new.of_kind("PersistentVolumeClaim"), new.workloads):
        key, volume = identity_of(claim), claim["spec"].get("volumeName")
        is_taken = volume and volume in holders and volume not in assigned
        if is_taken and key not in existing and key in _needs(user):
            yield Diagnosis(
                Severity.BROKEN,
                Cause.NEVER_READY,
                f"the new PVC {name_of(claim)} names the volume {volume}, which stays reserved for "
                f"the old PVC {holders[volume]}",
                claim,
                workload=user.label,
                event=event,
                replaces=OF_ROLLOUTS,
                effect="new pods cannot start until somebody removes the claimRef of the volume",
            )


def _is_static(name: str, spec: Object, release: Release) -> bool:
    """Return whether a PVC may be meant for a volume that was made by hand."""
    classes = {
        volume["spec"].get("storageClassName", "")
        for volume in release.of_kind("PersistentVolume")
        if field(volume, "spec", "claimRef", "name") in {None, name}
    }
    return bool(spec.get("volumeName")) or spec.get("storageClassName", "") in classes


def _abandoned_claims(old: Release, new: Release, gone: Objects, event: str) -> Iterator[Diagnosis]:
    """Yield the workloads that get empty volumes in place of PVCs which the upgrade leaves."""
    existing = {*map(identity_of, old.objects), *_mounted_claims(old)}
    # Deleted claims are reported as such, and whatever still mounts one may copy its data.
    excused = {*gone, *_mounted_claims(new)}
    new_names = {
        name_of(w.manifest) for w in new.workloads if identity_of(w.manifest) not in existing
    }
    for before, heir in product(old.workloads, new.workloads):
        key, heir_key = identity_of(before.manifest), identity_of(heir.manifest)
        is_alike = repository_of(heir.containers[0]) == repository_of(before.containers[0])
        # After a move to another namespace, several workloads with one image keep their names.
        is_meant = key[2] == heir_key[2] or key[2] not in new_names
        is_successor = key in gone and is_alike and is_meant and heir_key not in existing
        # The API server refuses other claim templates in the same StatefulSet.
        is_same = (
            key == heir_key
            and _claim_templates_of(before).keys() == _claim_templates_of(heir).keys()
        )
        if not (is_successor or is_same):
            continue
        unused = {v: claim for v, claim in _claims_of(before).items() if claim not in excused}
        empty = dict(_empty_volumes(heir, new, existing))
        added = {v for v, c in _claims_of(heir).items() if c not in _claims_of(before).values()}
        losses = []
        for path, volume, others in _common_mounts(before, heir):
            if volume in unused and others <= empty.keys():
                _, _, claim_name = unused[volume]
                text = f"gets a new volume at {path} in place of the PVC {claim_name}"
                losses.append((all(empty[other] for other in others), text))
        adds_only_empty_claims = added and added <= empty.keys()
        if adds_only_empty_claims and unused.keys() & _claim_templates_of(before):
            place = ""
            if before.namespace != heir.namespace:
                place = f" of the namespace {before.namespace}"
            text = f"replaces StatefulSet {before.label}{place}, and gets other PVCs"
            losses.insert(0, (all(empty[volume] for volume in added), text))
        if losses:
            is_sure, text = max(losses, key=lambda loss: loss[0])
            yield Diagnosis(
                Severity.BROKEN if is_sure else Severity.ADVICE,
                Cause.LOST_DATA,
                f"{heir.label} {text}",
                heir.manifest,
                workload=heir.label,
                event=event,
                detail=as_field(unused),
                effect="its pods start with empty disks, while the old PVCs stay unused"
                if is_sure
                else "its pods lack their data, unless a PV of the release has it",
            )


def _claim_templates_of(user: Workload) -> dict[str, Object]:
    return {name_of(c): c for c in user.manifest["spec"].get("volumeClaimTemplates") or ()}


def _claims_of(user: Workload) -> dict[str, Identity]:
    """Return the PVCs of a workload's first pod, by the names of their volumes."""
    names = {
        volume["name"]: field(volume, "persistentVolumeClaim", "claimName")
        for volume in user.spec.get("volumes") or ()
    }
    names |= {
        volume: f"{volume}-{name_of(user.manifest)}-0" for volume in _claim_templates_of(user)
    }
    return {v: ("PersistentVolumeClaim", user.namespace, name) for v, name in names.items() if name}


def _mounted_claims(release: Release) -> list[Identity]:
    return [key for w in (*release.workloads, *release.jobs) for key in _claims_of(w).values()]


def _empty_volumes(
    user: Workload, release: Release, existing: set[Identity]
) -> Iterator[tuple[str, bool]]:
    """Yield the volumes that a workload's first pod gets without data, and whether that is sure."""
    own = {identity_of(obj): obj for obj in release.objects if not is_stand_in(obj)}
    claims = _claims_of(user)
    for name, key in claims.items():
        # A StatefulSet adopts a claim that has the name which it would give to one.
        claim = own.get(key) or _claim_templates_of(user).get(name)
        if claim and key not in existing and not any(map(claim["spec"].get, _DATA_SOURCES)):
            _, _, claim_name = key
            yield name, not _is_static(claim_name, claim["spec"], release)
    for volume in user.spec.get("volumes") or ():
        spec = field(volume, "ephemeral", "volumeClaimTemplate", "spec")
        is_empty = not any(map(spec.get, _DATA_SOURCES)) if spec else "emptyDir" in volume
        if is_empty and volume["name"] not in claims:
            yield volume["name"], True


def _common_mounts(old: Workload, new: Workload) -> Iterator[tuple[str, str, set[str]]]:
    """Yield each path that a container mounts in both versions, with the old and new volumes."""
    for container in old.containers:
        heirs = _heirs_of(container, old, new)
        new_mounts = [mount for heir in heirs for mount in heir.get("volumeMounts") or ()]
        for mount in container.get("volumeMounts") or ():
            path = mount["mountPath"].rstrip("/")
            if others := {m["name"] for m in new_mounts if m["mountPath"].rstrip("/") == path}:
                yield mount["mountPath"], mount["name"], others


def _heirs_of(container: Object, old: Workload, new: Workload) -> list[Object]:
    """Return the containers that may be the new version of one, which may have been renamed."""
    if len(old.containers) == len(new.containers) == 1:
        return new.containers
    names, image = {c["name"] for c in old.containers}, repository_of(container)
    return [c for c in new.containers if c["name"] == container["name"]] or [
        c for c in new.containers if c["name"] not in names and repository_of(c) == image
    ]


def _duplicate_keys(old: Object, new: Object, event: str) -> Iterator[Diagnosis]:
    """Yield the items of lists that a three-way merge confuses, such as 53/TCP and 53/UDP.

    Source: kubernetes apimachinery pkg/util/strategicpatch/patch.go, ``diffListsOfMaps``.
    """
    is_applied = applier_of(new) is Deployer.FLUX or has_sync_option(new, "ServerSideApply=true")
    if is_applied or has_sync_option(new, "Replace=true"):
        return
    after = _items_by_key(new)
    tool, helm = ("Argo CD's client-side apply", 0) if is_synced(new) else ("Helm 3", 3)
    for key, items in _items_by_key(old).items():
        if after.get(key, items) != items and (items[1:] or after[key][1:]):
            # The removal of a Service's last entry was seen to work.
            is_sure = new["kind"] == "Service" and after[key] != items[:-1]
            yield Diagnosis(
                severity_with_helm(helm) if is_sure else Severity.ADVICE,
                Cause.DUPLICATE_KEY,
                f"the upgrade changes one of several entries for {key} in {new['kind']} "
                f"{name_of(new)}",
                new,
                event=event,
                effect=f"{tool} cannot tell them apart, and may change or remove the wrong one, "
                "which the table does not show",
                detail=str(key),
            )


def _items_by_key(obj: Object) -> dict[str, list[Object]]:
    """Return the ports and variables of an object by their merge keys, in words."""
    items = defaultdict(list)
    for port in field(obj, "spec", "ports", default=()) if obj["kind"] == "Service" else ():
        items[f"the port {port['port']}"].append(port)
    for container in field(template_of(obj) or {}, "spec", "containers", default=()):
        for part, noun, key in (("ports", "port", "containerPort"), ("env", "variable", "name")):
            for item in container.get(part) or ():
                items[f"the {noun} {item[key]} of container {container['name']}"].append(item)
    return items


def why_recreated(obj: Object) -> str:
    """Return why each upgrade creates an object anew, as a predicate; empty if it does not."""
    if is_recreated(obj):
        return "has Replace=true and Force=true, so each sync deletes and creates it again"
    if is_upgrade_hook(obj) and is_replaced(obj):
        return "is a hook, which each upgrade deletes and creates again"
    return ""


def _replaced_stores(release: Release, event: str) -> Iterator[Diagnosis]:
    """Yield the PVCs and Namespaces in use that each upgrade creates anew."""
    for obj in release.objects:
        if obj["kind"] in STORES and (reason := why_recreated(obj)):
            if contents := _passive_contents(release, obj):
                yield Diagnosis(
                    Severity.BROKEN,
                    Cause.LOST_DATA,
                    f"{title_of(obj)}, which holds {listed(map(title_of, contents))}, {reason}",
                    obj,
                    event=event,
                    effect="all that it contains is lost",
                )
            for user in (user for user in _lasting(release) if identity_of(obj) in _needs(user)):
                yield Diagnosis(
                    Severity.BROKEN,
                    Cause.LOST_DATA,
                    f"{obj['kind']} {name_of(obj)} of {user.label} {reason}",
                    obj,
                    workload=user.label,
                    event=event,
                    replaces=OF_ROLLOUTS,
                    effect="all that it contains is lost",
                )


def _revoked_tokens(release: Release, event: str) -> Iterator[Diagnosis]:
    """Yield the ServiceAccounts that each upgrade creates anew, though running pods have roles."""
    for account in filter(is_upgrade_hook, release.of_kind("ServiceAccount")):
        # The roles may be meant only for a Job with the same account.
        is_shared = any(identity_of(account) in _needs(job) for job in release.jobs)
        for user in (user for user in release.workloads if identity_of(account) in _needs(user)):
            has_token = (account | user.spec).get("automountServiceAccountToken") is not False
            is_revoked = has_token and is_replaced(account) and not phases_of(user.manifest)
            if is_revoked and roles_of(release, user):
                yield Diagnosis(
                    Severity.ADVICE if is_shared else Severity.OUTAGE,
                    Cause.REVOKED_TOKEN,
                    f"the ServiceAccount of {user.label} is a hook, which each upgrade deletes and "
                    "creates again",
                    account,
                    workload=user.label,
                    event=event,
                    effect="the API server refuses its running pods until they get new tokens",
                )
