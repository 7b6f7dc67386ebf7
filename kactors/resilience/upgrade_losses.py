"""Finds what an upgrade destroys: objects, data, tokens, and items of lists.

Simulated containers would miss none of these, so they are read from the two releases.
"""

import re
from collections import defaultdict
from collections.abc import Iterator

from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object, field
from kactors.plain_text import listed
from kactors.resilience.intake import needs_of
from kactors.resilience.lifecycle import UPGRADE
from kactors.resilience.problems import OF_ROLLOUTS, Cause, Problem, Severity, severity_with_helm
from kactors.resilience.program_settings import repository_of
from kactors.resilience.references import roles_of
from kactors.resilience.release import Release, Workload, identity_of, is_stand_in, template_of
from kactors.resilience.upgrades import Objects, is_upgrade_hook
from kactors.scenario.manifest_files import texts_in
from kactors.scenario.script.helm import is_replaced, phases_of


def losses_between(old: Release, new: Release) -> Iterator[Problem]:
    """Yield what is lost in the upgrade from one release to another."""
    after = {identity_of(obj): obj for obj in new.objects if not is_stand_in(obj)}
    gone = {}
    for obj in old.objects:
        key, policy = identity_of(obj), annotations_of(obj).get("helm.sh/resource-policy")
        phases = phases_of(after.get(key, obj))
        # Helm deletes after the pre-upgrade hooks, and a claim that comes back has lost its data.
        is_back = "post-upgrade" in phases and obj["kind"] != "PersistentVolumeClaim"
        is_left = is_stand_in(obj) or phases_of(obj) or policy == "keep"
        if (phases or key not in after) and not (is_back or is_left):
            gone[key] = after.get(key, obj)
        elif key in after and not phases:
            yield from _duplicate_keys(obj, after[key])
    yield from _still_needed(new, gone)
    yield from _lost_data(old, new, gone)


def _lasting(release: Release) -> tuple[Workload, ...]:
    """Return the objects that still make pods after an upgrade."""
    return (*release.workloads, *(job for job in release.jobs if job.kind == "CronJob"))


def _still_needed(new: Release, gone: Objects) -> Iterator[Problem]:
    """Yield the objects that pods of the new release need, and that the upgrade deletes."""
    makers = {*texts_in(list(new.left_out))}
    if new.permits("secrets", "create") or new.permits("configmaps", "create"):
        makers |= {word for job in new.jobs for word in re.split(r"[^\w.-]", new.settings_of(job))}
    for user in _lasting(new):
        keys = [
            key for key in dict.fromkeys(map(identity_of, needs_of(user.manifest))) if key in gone
        ]
        sure = [k for k in keys if k[0] not in {"Secret", "ConfigMap"} or k[2] not in makers]
        if keys := sure or keys:
            names = listed(f"{kind} {name}" for kind, _, name in keys)
            is_hook = bool(phases_of(gone[keys[0]]))
            why = "has become a hook" if is_hook else "is no longer in the release"
            yield Problem(
                Severity.BROKEN if sure else Severity.ADVICE, Cause.DELETED,
                f"the upgrade deletes {names}, which {user.label} still needs",
                gone[keys[0]] if is_hook else user.manifest,
                workload=user.label, event=UPGRADE, replaces=OF_ROLLOUTS,
                effect=f"new pods cannot start{'' if sure else ' unless a program makes it again'}:"
                f" {keys[0][0]} {keys[0][2]} {why}, and the installed one lacks the annotation "
                "helm.sh/resource-policy: keep",
            )  # fmt: skip


def _lost_data(old: Release, new: Release, gone: Objects) -> Iterator[Problem]:
    """Yield the PVCs that the upgrade deletes, and those that a new StatefulSet does not get."""
    used, needed = (
        {identity_of(need) for user in users for need in needs_of(user.manifest)}
        for users in ((*old.workloads, *old.jobs), _lasting(new))
    )
    classes = {pv["spec"].get("storageClassName", "") for pv in old.of_kind("PersistentVolume")}
    for key, obj in gone.items():
        if obj["kind"] == "PersistentVolumeClaim" and key not in needed:
            # A volume that was made by hand is retained by default.
            spec = obj["spec"]
            is_static = spec.get("volumeName") or spec.get("storageClassName", "") in classes
            yield Problem(
                Severity.BROKEN if key in used and not is_static else Severity.ADVICE,
                Cause.LOST_DATA, f"the upgrade deletes the PVC {name_of(obj)}",
                obj, event=UPGRADE,
                effect="its data is lost unless its volume is retained, and a rollback does not "
                "bring it back",
            )  # fmt: skip
    installed = set(map(identity_of, old.objects))
    for before in old.workloads:
        if identity_of(before.manifest) in gone and before.manifest["spec"].get(
            "volumeClaimTemplates"
        ):
            for heir in new.workloads:
                is_alike = repository_of(heir.containers[0]) == repository_of(before.containers[0])
                has_disks = heir.manifest["spec"].get("volumeClaimTemplates")
                if is_alike and has_disks and identity_of(heir.manifest) not in installed:
                    yield Problem(
                        Severity.BROKEN, Cause.LOST_DATA,
                        f"{heir.label} replaces StatefulSet {before.label}, and gets other PVCs",
                        heir.manifest, workload=heir.label, event=UPGRADE,
                        effect="its pods start with empty disks, while the old PVCs stay unused",
                    )  # fmt: skip


def _duplicate_keys(old: Object, new: Object) -> Iterator[Problem]:
    """Yield the items of lists that a three-way merge confuses, such as 53/TCP and 53/UDP.

    Source: kubernetes apimachinery pkg/util/strategicpatch/patch.go, ``diffListsOfMaps``.
    """
    after = _items_by_key(new)
    for key, items in _items_by_key(old).items():
        if after.get(key, items) != items and (items[1:] or after[key][1:]):
            yield Problem(
                severity_with_helm(3) if new["kind"] == "Service" else Severity.ADVICE,
                Cause.DUPLICATE_KEY,
                f"the upgrade changes one of several entries for {key} in {new['kind']} "
                f"{name_of(new)}",
                new, event=UPGRADE,
                effect="Helm 3 cannot tell them apart, and may change or remove the wrong one, "
                "which the table does not show",
            )  # fmt: skip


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


def revoked_tokens(release: Release, event: str) -> Iterator[Problem]:
    """Yield the ServiceAccounts that each upgrade creates anew, though running pods have roles."""
    for account in filter(is_upgrade_hook, release.of_kind("ServiceAccount")):
        users = [
            user
            for user in (*release.workloads, *release.jobs)
            if identity_of(account) in map(identity_of, needs_of(user.manifest))
        ]
        # The roles may be meant only for a Job with the same account.
        is_shared = any(user in release.jobs for user in users)
        for user in (user for user in users if user in release.workloads):
            has_token = (account | user.spec).get("automountServiceAccountToken") is not False
            is_revoked = has_token and is_replaced(account) and not phases_of(user.manifest)
            if is_revoked and roles_of(release, user):
                yield Problem(
                    Severity.ADVICE if is_shared else Severity.OUTAGE, Cause.REVOKED_TOKEN,
                    f"the ServiceAccount of {user.label} is a hook, which each upgrade deletes and "
                    "creates again",
                    account, workload=user.label, event=event,
                    effect="the API server refuses its running pods until they get new tokens",
                )  # fmt: skip
