"""Finds the reasons for which a release cannot be upgraded or rolled back, or suffers from it."""

from collections.abc import Iterator, Sequence
from typing import Final

from kactors.api.meta import labels_of, name_of
from kactors.api.objects import Object, deep_copy, field, put
from kactors.console.plain_text import listed
from kactors.resilience.diagnosis.deployers import command_of, rerun_job
from kactors.resilience.diagnosis.upgrade_losses import losses_between, why_recreated
from kactors.resilience.inputs.application import why_not_application
from kactors.resilience.inputs.lifecycle import ROLLBACK, ROLLOUT, UPGRADE
from kactors.resilience.inputs.release import Release, Workload, identity_of, template_of
from kactors.resilience.inputs.rollouts import kind_of
from kactors.resilience.inputs.stand_ins import needs_of
from kactors.resilience.patches import patch_of
from kactors.resilience.runs.trial import Trial
from kactors.resilience.runs.upgrades import REPLACED, Upgrade, upgraded
from kactors.resilience.terms import INSTALL, OF_ROLLOUTS, Cause, Diagnosis, Fix, Severity, as_field
from kactors.scenario.manifest_rendering import Deployer
from kactors.scenario.script.hooks import (
    applier_of,
    has_sync_option,
    is_forced,
    is_recreated,
    is_upgrade_hook,
    phases_of,
)
from kactors.scenario.script.release_client import Failure
from kactors.scenario.stand_ins import is_stand_in

#: The labels that charts conventionally give the version of the chart or of the application.
_VERSIONS: Final = ("helm.sh/chart", "app.kubernetes.io/version", "chart")
#: The fields that cannot change, of the kinds for which the API server names only the whole spec.
_FIXED: Final = {
    "StatefulSet": ("selector", "serviceName", "volumeClaimTemplates", "podManagementPolicy"),
    "PersistentVolumeClaim": ("accessModes", "storageClassName", "volumeMode", "volumeName"),
}
#: The API server names this field of a PVC only if it gets smaller.
_CLAIM_SIZE: Final = "spec.resources.requests.storage"


def diagnose_upgrades(trial: Trial) -> Iterator[Diagnosis]:
    """Yield the diagnoses of all these kinds, in the events that were run."""
    release = trial.installation.release
    for event, failure in trial.failures:
        if failure.reason == "immutable":
            yield _immutable(trial, event, failure)
    events = {INSTALL, *trial.kinds}
    yield from (p for p in trial.installation.lifecycle.diagnoses if p.event in events)
    for workload in release.workloads:
        yield from _no_recovery(trial, workload)
    if ROLLOUT in trial.kinds:
        target = upgraded(trial.installation, ROLLOUT).release
        yield from _version_labels(release)
        yield from _new_secrets(release, target)
        yield from losses_between(release, target, ROLLOUT)
        for workload in release.workloads:
            yield from _reset_replicas(trial, workload)
            impact = trial.row(workload.label).get(ROLLOUT)
            if impact and impact.outage_s and (reason := why_recreated(workload.manifest)):
                title = f"{workload.label} {reason}"
                yield _no_overlap(title, workload.manifest, workload, ROLLOUT)
    if trial.installation.lifecycle.previous is not None:
        upgrade = Upgrade(trial.installation)
        if UPGRADE in trial.kinds:
            yield from losses_between(upgrade.old.release, upgrade.new.release, UPGRADE)
        for old, new in upgrade.pairs:
            yield from _between(trial, upgrade, old, new)
            yield from _leftover_strategy(trial, new) if UPGRADE in trial.kinds else ()


def _immutable(trial: Trial, event: str, failure: Failure) -> Diagnosis:
    installation, key = trial.installation, identity_of(failure.obj)
    release, kind = installation.release, failure.obj["kind"]
    subject = next((obj for obj in release.objects if identity_of(obj) == key), failure.obj)
    old = next((o for o in installation.lifecycle.previous or () if identity_of(o) == key), None)
    fields = list(dict.fromkeys(failure.fields))
    if kind in _FIXED and "spec" in fields and failure.old is not None:
        # The simulated objects have other StorageClasses.
        pair = (old, subject) if old and event != ROLLOUT else (failure.old, failure.obj)
        differing = [n for n in _FIXED[kind] if pair[0]["spec"].get(n) != pair[1]["spec"].get(n)]
        fields = [f"spec.{name}" for name in differing] or fields
    verb = "rollback" if event == ROLLBACK else "upgrade"
    title = f"the {verb} {_forbidden_change(f'{kind} {key[2]}', fields)}"
    if has_sync_option(subject, "Replace=true"):
        title += ": Replace=true also drops the values that the cluster has set"
    elif event == ROLLOUT:
        title += ": the chart renders it differently each time"
    effect = f"{command_of(installation.lifecycle.deployer, verb)} fails halfway"
    fix, severity = None, Severity.BROKEN
    workload = next((w for w in release.workloads if w.manifest is subject), None)
    if kind == "Job":
        fix = rerun_job(subject)
        if "ttlSecondsAfterFinished" in subject["spec"]:
            effect, severity = f"{effect} while the finished Job still exists", Severity.ADVICE
    elif old is not None and event == UPGRADE:
        fix = _kept(subject, old, fields)
        had_no_class = fields == ["spec.storageClassName"] and "storageClassName" not in old["spec"]
        if had_no_class and subject["spec"].get("storageClassName"):
            effect, severity = f"{effect} unless that is the default class", Severity.ADVICE
        if fields == ["spec.volumeName"] and not old["spec"].get("volumeName"):
            volumes = map(name_of, release.of_kind("PersistentVolume"))
            if subject["spec"].get("volumeName") not in {None, "", *volumes}:
                effect, severity = f"{effect} unless it is bound to that volume", Severity.ADVICE
        if workload and (left := _leaving(release, workload, old)):
            if services := [name_of(obj) for obj in left if obj["kind"] == "Service"]:
                effect += (
                    f", and Service {listed(services)} selects none of the running pods until "
                    "somebody steps in"
                )
            if fix and "spec.selector" in fields:
                fix = _with_selectors(fix, left, installation.lifecycle.previous or ())
    label = workload.label if workload else ""
    return Diagnosis(
        severity,
        Cause.IMMUTABLE,
        title,
        subject,
        workload=label,
        event=event,
        effect=effect,
        fix=fix,
        replaces=OF_ROLLOUTS,
        detail=as_field(fields),
    )


def _forbidden_change(name: str, fields: list[str]) -> str:
    """Return a predicate that says which fields of an object change, and why they must not."""
    immutable = [path for path in fields if path != _CLAIM_SIZE]
    clauses = []
    if immutable:
        clauses.append(f"changes {listed(immutable)} of {name}, which is immutable")
    if _CLAIM_SIZE in fields:
        clauses.append(f"lowers {_CLAIM_SIZE} of {name}, which can only grow")
    return ", and ".join(clauses)


def _kept(new: Object, old: Object, fields: list[str]) -> Fix | None:
    """Return the change that leaves fields as they are in the old release."""
    patch: Object = {}
    for path in (name.split("[")[0].split(".") for name in fields):
        if path[-1] in {"spec", "data"} or field(old, *path) == field(new, *path):
            return None  # a patch would show a whole object, or the values of a Secret
        value = deep_copy(field(old, *path))
        if isinstance(value, dict) and field(new, *path) is not None:
            value["$patch"] = "replace"  # with this directive, an absent map would stay absent
        put(patch, value, *path)
    if "spec.selector" in fields and template_of(new):
        labels = field(old, "spec", "selector", "matchLabels", default={})
        put(patch, labels, "spec", "template", "metadata", "labels")
    caveat = "Otherwise delete the object with --cascade=orphan before the upgrade."
    summary = f"keep {listed(fields)} as in the old release"
    return Fix(summary, (patch_of(new, patch),), caveat if template_of(new) else "")


def _leaving(release: Release, workload: Workload, old: Object) -> list[Object]:
    """Return the Services and budgets that select the new pods of a workload, and not the old."""
    before = Release((old,))
    services = release.of_kind("Service")
    return [
        *(s for s in services if workload in release.behind(s) and not before.behind(s)),
        *(
            budget
            for budget in release.budgets_of(workload)
            if not Workload("", old).is_selected_by(budget["spec"]["selector"])
        ),
    ]


def _with_selectors(fix: Fix, objects: list[Object], old: Sequence[Object]) -> Fix | None:
    """Return a fix that also keeps the selectors of some objects; None if one is new."""
    before, changes = {identity_of(obj): obj for obj in old}, list(fix.changes)
    for obj in objects:
        selector = field(before.get(identity_of(obj), {}), "spec", "selector")
        if not selector or selector == obj["spec"]["selector"]:
            return None
        if obj["kind"] == "Service":  # that of a budget is replaced as a whole
            selector = dict.fromkeys(obj["spec"]["selector"]) | selector
        changes.append(patch_of(obj, {"spec": {"selector": deep_copy(selector)}}))
    names = listed(f"{obj['kind']} {name_of(obj)}" for obj in objects)
    return Fix(f"{fix.summary}, also in {names}", tuple(changes), fix.caveat)


def _version_labels(release: Release) -> Iterator[Diagnosis]:
    """Yield the versions in fields that the next version cannot change, or not without a gap."""
    owners = {w.label: w.manifest for w in release.workloads if w.kind != "Pod"}
    for label, obj in owners.items():
        claims = obj["spec"].get("volumeClaimTemplates") or ()
        places = {"selector": field(obj, "spec", "selector", "matchLabels", default={})}
        places["volumeClaimTemplates"] = {k: v for c in claims for k, v in labels_of(c).items()}
        for place, labels in places.items():
            is_sure, key = _version_in(labels)
            if key and not (phases_of(obj) or is_forced(obj)) and labels[key] not in name_of(obj):
                yield Diagnosis(
                    Severity.BROKEN if is_sure else Severity.ADVICE,
                    Cause.VERSION_LABEL,
                    f"the immutable {place} of {label} has the label {key}",
                    obj,
                    workload=label,
                    event=ROLLOUT,
                    effect="the upgrade to any version with another value fails",
                    detail=key,
                )
    for job in release.jobs:
        is_sure, key = _version_in(job.pod_labels)
        spec = job.manifest["spec"]
        is_kept = not phases_of(job.manifest) and "ttlSecondsAfterFinished" not in spec
        if is_sure and is_kept and job.kind == "Job" and not is_forced(job.manifest):
            yield Diagnosis(
                Severity.ADVICE,
                Cause.VERSION_LABEL,
                f"the immutable template of Job {job.label} has the label {key}",
                job.manifest,
                event=ROLLOUT,
                effect="the upgrade to another version fails, unless the Job gets another name",
                detail=key,
            )
    for service in {port.host: port.service for port in release.ports}.values():
        is_sure, key = _version_in(service["spec"]["selector"])
        if is_sure:
            selector = service["spec"]["selector"]
            keys = [name for name in _VERSIONS if _version_in({name: selector.get(name, "")})[0]]
            change = patch_of(service, {"spec": {"selector": dict.fromkeys(keys)}})
            fix = Fix(f"do not select {listed(keys)}", (change,))
            yield Diagnosis(
                Severity.OUTAGE,
                Cause.VERSION_LABEL,
                f"Service {name_of(service)} selects the label {key}",
                service,
                event=ROLLOUT,
                fix=fix if selector.keys() - keys else None,
                effect="an upgrade to another version leaves it no pod until a new one is ready",
                detail=key,
            )


def _version_in(labels: dict[str, str]) -> tuple[bool, str]:
    """Return whether a label surely changes with the version, and its key; empty if none may."""
    keys = [key for key in (*_VERSIONS, "version") if any(map(str.isdigit, labels.get(key, "")))]
    # A service mesh tells workloads apart by labels such as "version: v1", which never change.
    keys = [key for key in keys if "." in labels[key] or labels[key].isdigit() or "/" in key]
    return (keys[0] in _VERSIONS, keys[0]) if keys else (False, "")


def _new_secrets(release: Release, target: Release) -> Iterator[Diagnosis]:
    """Yield the Secrets that each upgrade fills anew, though pods or disks keep the old values."""
    after = {identity_of(obj): obj for obj in target.objects}
    for secret in release.of_kind("Secret"):
        other = after.get(identity_of(secret), secret)
        if all(secret.get(part) == other.get(part) for part in ("data", "stringData")):
            continue
        if is_stand_in(other) or (phases_of(secret) and not is_upgrade_hook(secret)):
            continue
        users = [
            w.label
            for w in release.workloads
            if identity_of(secret) in map(identity_of, needs_of(w.manifest))
            and template_of(after.get(identity_of(w.manifest), secret)) == template_of(w.manifest)
        ]
        if users:
            yield Diagnosis(
                Severity.ADVICE,
                Cause.NEW_SECRET,
                f"each upgrade gives Secret {name_of(secret)} new random values",
                secret,
                event=ROLLOUT,
                effect=f"it does not restart {listed(users)}, whose pods may keep the old ones",
            )


def _reset_replicas(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    replicas, autoscaler = workload.manifest["spec"].get("replicas"), workload.autoscaler
    if autoscaler is None or not replicas or phases_of(workload.manifest):
        return
    if replicas == workload.replicas == autoscaler["spec"]["maxReplicas"]:
        return
    impact = trial.row(workload.label).get(ROLLOUT)
    effect, is_lower = "an upgrade under load takes away the pods that were added", False
    if impact is not None and replicas < workload.replicas:
        least = min(second.serving for second in impact.seconds)
        effect, is_lower = f"the serving pods drop from {workload.replicas} to {least}", True
    is_lower = is_lower and not why_not_application(trial.installation.release, workload)
    change = patch_of(workload.manifest, {"spec": {"replicas": None}})
    if applier_of(workload.manifest) is Deployer.HELM:
        effect += "; Helm 4 may fail with a conflict instead"
    caveat = "The upgrade that removes the field scales to one pod for a moment."
    yield Diagnosis(
        Severity.OUTAGE if is_lower else Severity.ADVICE,
        Cause.REPLICAS_RESET,
        f"each upgrade resets {workload.label} to replicas: {replicas}, against its autoscaler",
        workload.manifest,
        workload=workload.label,
        event=ROLLOUT,
        effect=effect,
        fix=Fix("leave replicas to the autoscaler", (change,), caveat),
    )


def _no_recovery(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    impact = trial.row(workload.label).get("bad-rollout")
    if impact is None or not impact.stays_broken:
        return
    change = patch_of(workload.manifest, {"spec": {"podManagementPolicy": "Parallel"}})
    caveat = (
        "Its pods then start at the same time. The field is immutable, so an installed StatefulSet "
        "must be deleted with --cascade=orphan first."
    )
    previous = map(identity_of, trial.installation.lifecycle.previous or ())
    is_installed = identity_of(workload.manifest) in previous
    yield Diagnosis(
        Severity.BROKEN,
        Cause.NO_RECOVERY,
        f"{workload.label} is an OrderedReady StatefulSet, so a rollback does not replace a pod "
        "that is not ready",
        workload.manifest,
        workload=workload.label,
        event="bad-rollout",
        effect="the pod keeps the bad version until somebody deletes it",
        fix=None if is_installed else Fix("manage its pods in parallel", (change,), caveat),
    )


def _no_overlap(title: str, subject: Object, workload: Workload, event: str) -> Diagnosis:
    return Diagnosis(
        Severity.OUTAGE,
        Cause.NO_OVERLAP,
        title,
        subject,
        workload=workload.label,
        event=event,
        replaces=(*OF_ROLLOUTS, Cause.STOPS_TOO_EARLY),
    )


def _between(trial: Trial, upgrade: Upgrade, old: Workload, new: Workload) -> Iterator[Diagnosis]:
    """Yield what happens to a workload because its two versions differ."""
    row, label = trial.row(new.label), new.label
    refused = [(e, identity_of(f.obj)) for e, f in trial.failures if f.reason == "immutable"]
    old_ports, new_ports = (
        {
            port.address: (port.service["spec"]["selector"], port.target)
            for port in side.release.ports
        }
        for side in (upgrade.old, upgrade.new)
    )
    changed = [key for key, route in old_ports.items() if new_ports.get(key, route) != route]
    for event in (event for event in (UPGRADE, ROLLBACK) if event in row):
        impact = row[event]
        is_replaced = identity_of(old.manifest) != identity_of(new.manifest)
        before, after = (old, upgrade.new) if event == UPGRADE else (new, upgrade.old)
        has_ports = before.containers[0].get("ports")
        switched = [
            port.service
            for port in after.release.ports_of(new if event == UPGRADE else old)
            if port.address in changed
            if not port.service["spec"]["selector"].items() <= before.pod_labels.items()
            or (has_ports and not before.container_at(port.target, port.protocol))
        ]
        is_slow = impact.stuck or impact.outage_s or "starting" in impact.failures
        if is_replaced and (impact.outage_s or impact.lost):
            title = (
                f"{kind_of(new.manifest)} {label} replaces {kind_of(old.manifest)} "
                f"{old.label.removesuffix(REPLACED)}, and "
                f"{trial.installation.lifecycle.deployer} deletes the one before the other is ready"
            )
            yield _no_overlap(title, new.manifest, new, event)
        elif impact.outage_s and _is_replaced_by_force(old, new):
            title = f"{label} is replaced by force, which deletes its pods before others are ready"
            yield _no_overlap(title, new.manifest, new, event)
        elif switched and impact.lost:
            if (event, identity_of(new.manifest)) in refused and impact.unending:
                continue  # no gap, but a part of the failed upgrade
            title = (
                f"the selector or the port of Service {name_of(switched[0])} changes, so it leaves "
                f"the running pods of {label} before others are ready"
            )
            yield _no_overlap(title, switched[0], new, event)
        elif event == UPGRADE and "stopping" in impact.failures and _stop_of(old) != _stop_of(new):
            title = f"the old pods of {label} stop while they still get calls"
            yield _of_old(title, new, event, (Cause.STOPS_TOO_EARLY,))
        elif event == ROLLBACK and is_slow and _start_of(old) != _start_of(new):
            title = f"a rollback brings back the old strategy, replicas or probes of {label}"
            yield _of_old(title, new, event, OF_ROLLOUTS)
    had = old.manifest["spec"].get("replicas", 1)
    if UPGRADE in row and new.autoscaler and "replicas" not in new.manifest["spec"] and had > 1:
        yield Diagnosis(
            Severity.ADVICE,
            Cause.REPLICAS_RESET,
            f"the upgrade removes the replicas of {label}, which resets them from {had} to 1",
            new.manifest,
            workload=label,
            event=UPGRADE,
            effect="one pod is left until the autoscaler notices",
            detail="removed",
        )


def _is_replaced_by_force(old: Workload, new: Workload) -> bool:
    before, after = old.manifest["spec"], new.manifest["spec"]
    is_changed = any(before.get(key) != after.get(key) for key in _FIXED["StatefulSet"])
    return is_recreated(new.manifest) or (is_forced(new.manifest) and is_changed)


def _leftover_strategy(trial: Trial, new: Workload) -> Iterator[Diagnosis]:
    """Yield the change to Recreate, for which server-side apply keeps defaults that nobody owns."""
    had_defaults = any(
        field(old, "spec", "strategy", "type") != "Recreate"
        and not field(old, "spec", "strategy", "rollingUpdate")
        for old in trial.installation.lifecycle.previous_given
        if identity_of(old) == identity_of(new.manifest)
    )
    has_recreate = field(new.manifest, "spec", "strategy", "type") == "Recreate"
    if had_defaults and has_recreate and applier_of(new.manifest) is Deployer.HELM:
        yield Diagnosis(
            Severity.ADVICE,
            Cause.REFUSED,
            f"the upgrade changes the strategy of {new.label} to Recreate",
            new.manifest,
            workload=new.label,
            event=UPGRADE,
            effect="if Helm 4 has installed the old release, it fails without --server-side=false",
            detail="strategy",
        )


def _of_old(title: str, new: Workload, event: str, replaces: tuple[Cause, ...]) -> Diagnosis:
    return Diagnosis(
        Severity.ADVICE,
        Cause.OLD_RELEASE,
        title,
        new.manifest,
        workload=new.label,
        event=event,
        replaces=replaces,
    )


def _stop_of(workload: Workload) -> list[object]:
    hooks = [container.get("lifecycle") for container in workload.containers]
    return [*hooks, workload.spec.get("terminationGracePeriodSeconds")]


def _start_of(workload: Workload) -> list[object]:
    spec = workload.manifest["spec"]
    probes = [bool(container.get("readinessProbe")) for container in workload.containers]
    return [*probes, workload.replicas, spec.get("strategy"), spec.get("updateStrategy")]
