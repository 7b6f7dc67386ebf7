"""Finds the reasons for which a release does not install, or fails at its hooks or sync waves."""

from collections.abc import Iterator, Sequence
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.volume_binding import default_storage_class
from kactors.console.plain_text import listed
from kactors.resilience.diagnosis.deployers import (
    annotated,
    command_of,
    earlier_wave,
    hook_name,
    is_later,
    wave_name,
)
from kactors.resilience.inputs.custom_resources import ANY, title_of
from kactors.resilience.inputs.lifecycle import UPGRADE
from kactors.resilience.inputs.program_settings import has_name
from kactors.resilience.inputs.release import Release, Workload, identity_of, template_of
from kactors.resilience.inputs.stand_ins import is_claim_of, needs_of
from kactors.resilience.patches import patch_of
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import (
    INSTALL,
    Cause,
    Diagnosis,
    Fix,
    Severity,
    as_field,
    severity_with_helm,
)
from kactors.scenario.manifest_files import leaves_of, texts_in
from kactors.scenario.manifest_rendering import Deployer
from kactors.scenario.script.hooks import (
    DELETE_POLICY,
    HOOK,
    RESOURCE_POLICY,
    SYNC_HOOK,
    WEIGHT,
    applier_of,
    is_kept,
    is_synced,
    never_ends,
    phases_of,
    stays,
    weight_of,
)
from kactors.scenario.script.release_client import Failure
from kactors.scenario.stand_ins import is_stand_in

#: The fields in which a custom resource names another one, without which it makes nothing.
_PREREQUISITES: Final = ("issuerRef", "secretStoreRef")
_DATABASE_PORTS: Final = (3306, 5432, 6379, 27017)


def diagnose_install(trial: Trial) -> Iterator[Diagnosis]:
    """Yield the failures of Helm, and what would fail only with real programs or clusters."""
    installation = trial.installation
    release, deployer = installation.release, installation.lifecycle.deployer
    for event, subject, text, fix, helm, detail in installation.lifecycle.refusals:
        if event == INSTALL or event in trial.kinds:
            effect = f"{command_of(deployer, 'install' if event == INSTALL else 'upgrade')} fails"
            if helm:
                effect += f" with Helm {helm}"
            if fix:
                effect += f": {fix}"
            severity = severity_with_helm(helm)
            yield Diagnosis(
                severity, Cause.REFUSED, text, subject, event=event, effect=effect, detail=detail
            )
    for event, failure in trial.failures:
        yield from _failed(trial, event, failure)
    for workload in release.workloads:
        yield from _needed_hooks(trial, workload)
    if installation.uses_helm:
        yield from _late_products(release, deployer, INSTALL, ())
        if UPGRADE in trial.kinds and (previous := installation.lifecycle.previous):
            present = (*previous, *installation.lifecycle.previous_given)
            yield from _late_products(release, deployer, UPGRADE, present)
        yield from _late_services(release, deployer)
        yield from _never_ready(release, installation.cluster.objects, deployer)


def _names(objects: list[Object]) -> str:
    return listed(map(title_of, objects))


def _endless(deployer: Deployer) -> str:
    return f"{command_of(deployer, 'install --wait')} never ends"


def _failed(trial: Trial, event: str, failure: Failure) -> Iterator[Diagnosis]:
    release, obj, phase = trial.installation.release, failure.obj, failure.phase
    own = {identity_of(other): other for other in release.objects}
    subject, name = own.get(identity_of(obj), obj), _names([obj])
    deployer, missing = trial.installation.lifecycle.deployer, list(failure.missing)
    hook, is_early = hook_name(obj, phase), bool(missing or failure.missing_keys)
    cause = Cause.HOOK_FAILS if phases_of(obj) else Cause.REFUSED
    outcome = "never gets past that wave" if is_synced(obj) and is_early else "fails"
    effect, fix = f"{command_of(deployer, phase.rpartition('-')[2])} {outcome}", None
    severity = Severity.BROKEN
    if failure.reason == "immutable" or (failure.reason == "not-ready" and not is_early):
        return
    if missing:
        cause = Cause.HOOK_ORDER
        title = f"{hook} needs {_names(missing)}, which does not exist then"
        if all(identity_of(other) in own for other in missing):
            propose = earlier_wave if is_synced(obj) else _earlier
            fix = propose([own[identity_of(other)] for other in missing], subject)
    elif failure.missing_keys:
        cause, (key, source) = Cause.HOOK_ORDER, failure.missing_keys[0]
        title = f"{hook} needs the key {key}, which {_names([source])} gets later"
    elif failure.reason == "exists" and phases_of(obj):
        title = f"{hook} exists already, and its policy does not delete it"
        effect += " with Helm 3"
        if template_of(obj):
            effect += ", and Helm 4 does not run it again"
        else:
            severity = severity_with_helm(3)
        policy = {DELETE_POLICY: "before-hook-creation"}
        fix = Fix("delete the hook before it is created", (annotated(subject, policy),))
    elif failure.reason == "hook" and never_ends(obj):
        title = f"{hook} has the restartPolicy Always, so it never ends"
        change = patch_of(subject, {"spec": {"restartPolicy": "Never"}})
        fix = Fix("set the restartPolicy Never", (change,))
    elif held := trial.held(failure):
        disk, holder = held[0]
        title = (
            f"{hook} mounts {_names([disk])}, which only one node can use, while "
            f"{holder.label} has it"
        )
        effect += " unless the hook happens to get the same node"
    elif not trial.is_at_fault(failure):
        return
    else:
        title = (f"{hook} fails" if phases_of(obj) else f"{name} is refused") + f": {failure.text}"
        if (failure.reason, phase) == ("exists", "rollback"):
            effect, severity = f"{effect} with Helm 3 and 4.0", severity_with_helm(3)
    label = next((w.label for w in release.workloads if w.manifest is subject), "")
    needs = as_field((*map(name_of, missing), *(key for key, _ in failure.missing_keys)))
    yield Diagnosis(
        severity,
        cause,
        title,
        subject,
        workload=label,
        event=event,
        effect=effect,
        fix=fix,
        detail=needs or failure.reason,
    )


def _earlier(missing: list[Object], user: Object) -> Fix:
    """Return the change that makes objects hooks which come before the one that needs them."""
    changes, deleted = [], []
    for obj in missing:
        # Created anew for an upgrade, these would lose their data, or revoke their tokens.
        is_once = obj["kind"] in {"PersistentVolumeClaim", "ServiceAccount"}
        phases = ["pre-install"] if is_once else [*phases_of(obj), *phases_of(user)]
        weight = min(weight_of(user) - 1, weight_of(obj))
        annotations = {HOOK: ",".join(dict.fromkeys(phases)), WEIGHT: str(weight)}
        # An upgrade deletes what has left the ordinary objects, after its first hooks.
        if not phases_of(obj) and "pre-upgrade" in phases:
            annotations[RESOURCE_POLICY] = "keep"
        elif not phases_of(obj) and not is_kept(obj):
            deleted.append(obj)
        changes.append(annotated(obj, annotations))
    caveat = "Helm does not delete hooks when it uninstalls the release."
    if deleted:
        caveat += (
            f" The upgrade of an installed release deletes {_names(deleted)}, unless an earlier "
            "upgrade has added the annotation helm.sh/resource-policy: keep."
        )
    return Fix(f"make {_names(missing)} a hook with a lower weight", tuple(changes), caveat)


def _needed_hooks(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    """Yield what a workload needs, and is deleted before it starts or made when it is ready."""
    release, label = trial.installation.release, workload.label
    if phases_of(workload.manifest) or not workload.replicas:
        return
    needed = set(map(identity_of, needs_of(workload.manifest)))
    objects = [obj for obj in release.objects if identity_of(obj) in needed]
    early = [job for job in release.jobs if not is_later(job.manifest, workload.manifest)]
    late = [job for job in release.jobs if is_later(job.manifest, workload.manifest)]
    of_others = "\n".join((*map(release.settings_of, early), *texts_in(list(release.left_out))))
    commands = [[c.get("command"), c.get("args")] for c in workload.spec.get("initContainers", ())]
    waiting = "\n".join(texts_in(commands))
    reasons = [
        (obj, f"needs {_names([obj])}, which is a post-install hook")
        for obj in objects
        # A sync has failed at such an object, which is reported.
        if is_later(obj, workload.manifest) and not is_synced(workload.manifest)
    ]
    for job in late:
        name = hook_name(job.manifest, "post-install")
        used = set(map(identity_of, needs_of(job.manifest)))
        if job.kind != "CronJob" and has_name(waiting, job.label):
            reasons.append((job.manifest, f"waits for {name}"))
        reasons += [
            (job.manifest, f"needs {_names([obj])}, which only {name} makes")
            for obj in objects
            if is_stand_in(obj)
            and identity_of(obj) not in used
            and release.permits(f"{obj['kind'].lower()}s", "create")
            and has_name(release.settings_of(job), name_of(obj))
            and not has_name(of_others, name_of(obj))
        ]
    for subject, reason in reasons[:1]:
        yield Diagnosis(
            Severity.BROKEN,
            Cause.HOOK_ORDER,
            f"{label} {reason}",
            subject,
            workload=label,
            effect=f"{_endless(trial.installation.lifecycle.deployer)}, as that "
            f"{'hook' if phases_of(subject) else 'Job'} runs only when all pods are ready",
            detail=name_of(subject),
        )
    gone = [obj for obj in objects if not stays(obj)]
    # A pod that has started in time lacks the object when it is replaced.
    events = [
        event for event, impact in trial.row(label).items() if impact.unending or impact.stuck
    ]
    for event in ([INSTALL] if label in trial.down else events) if gone else ():
        title = f"{label} needs {_names(gone)}, a hook that does not exist after the installation"
        keys = (HOOK, SYNC_HOOK) if is_synced(workload.manifest) else (HOOK,)
        changes = tuple(annotated(obj, dict.fromkeys(keys)) for obj in gone)
        yield Diagnosis(
            Severity.BROKEN,
            Cause.HOOK_ORDER,
            title,
            gone[0],
            workload=label,
            event=event,
            fix=Fix("make it an ordinary object", changes),
        )


def _late_products(
    release: Release, deployer: Deployer, event: str, present: Sequence[Object]
) -> Iterator[Diagnosis]:
    """Yield the pods that need the product of a custom resource which is created after them.

    The simulation cannot show this, because stand-ins exist from the beginning.

    Args:
        present: the objects that exist before the event.
    """
    action, known = "install" if event == INSTALL else "upgrade", set(map(identity_of, present))
    stand_ins = {identity_of(obj) for obj in release.objects if is_stand_in(obj)} - known
    for user in (*release.workloads, *release.jobs):
        obj = user.manifest
        if user.kind == "CronJob" or obj["spec"].get("replicas") == 0:
            continue
        # Of hooks, Helm waits only for Jobs and pods. Of ordinary Jobs, it waits for none.
        if not is_synced(obj) and (user.kind in {"Job", "Pod"}) != bool(phases_of(obj)):
            continue
        for need in (need for need in needs_of(obj) if identity_of(need) in stand_ins):
            products = release.custom.named(*identity_of(need))
            late = [
                [
                    maker
                    for maker in _makers_of(product.owner, release)
                    if identity_of(maker) not in known and is_later(maker, obj, action)
                ]
                for product in products
            ]
            if not all(late) or all(product.name != name_of(need) for product in products):
                continue
            maker, name = late[0][0], _names([obj])
            verb = "makes" if maker is products[0].owner else "makes possible"
            title = f"needs {_names([need])}, which {_names([maker])} {verb} only"
            if is_synced(obj):
                title = f"{name} in {wave_name(obj)} {title} in {wave_name(maker)}"
                sync = "first sync" if event == INSTALL else "sync"
                effect = f"Argo CD's {sync} never gets past that wave"
            else:
                phase = next((p for p in phases_of(obj) if p.endswith(action)), "")
                title = f"{hook_name(obj, phase) if phase else name} {title} after it"
                effect = f"{command_of(deployer, action)} fails" if phase else _endless(deployer)
            yield Diagnosis(
                Severity.BROKEN,
                Cause.HOOK_ORDER,
                title,
                obj,
                event=event,
                workload=user.label if user in release.workloads else "",
                effect=effect,
                detail=name_of(need),
            )


def _makers_of(owner: Object, release: Release) -> Iterator[Object]:
    """Yield a custom resource, and those of the release that it needs, such as an Issuer."""
    yield owner
    for key in _PREREQUISITES:
        kind, name = (field(owner, "spec", key, part) for part in ("kind", "name"))
        kind = kind or key[0].upper() + key[1:].removesuffix("Ref")
        for obj, _ in release.custom.entries:
            is_near = obj["kind"].startswith("Cluster") or namespace_of(obj) == namespace_of(owner)
            if (obj["kind"], name_of(obj)) == (kind, name) and is_near:
                yield obj


def _late_services(release: Release, deployer: Deployer) -> Iterator[Diagnosis]:
    """Yield the hooks that are told the address of a store which is installed after them."""
    stores = [
        port.service
        for port in release.ports
        if not phases_of(port.service)
        and (port.port["port"] in _DATABASE_PORTS or port.workloads[0].kind == "StatefulSet")
    ]
    for job in release.jobs:
        named = [store for store in stores if has_name(release.settings_of(job), name_of(store))]
        named = [store for store in named if is_later(store, job.manifest)]
        if named and job.kind != "CronJob":
            yield Diagnosis(
                Severity.ADVICE,
                Cause.HOOK_ORDER,
                f"{hook_name(job.manifest, 'pre-install')} names {_names(named[:1])}, which "
                f"{deployer} installs only after it",
                job.manifest,
                effect=f"{command_of(deployer, 'install')} fails if the hook connects to it",
                detail=name_of(named[0]),
            )


def _never_ready(
    release: Release, of_cluster: tuple[Object, ...], deployer: Deployer
) -> Iterator[Diagnosis]:
    """Yield the objects other than workloads for which ``--wait`` or a sync wave waits in vain."""
    is_sync = deployer is Deployer.ARGO_CD
    for job in release.jobs:
        is_helm = applier_of(job.manifest) is Deployer.HELM
        if job.kind == "Pod" and not phases_of(job.manifest) and is_helm:
            change = annotated(job.manifest, {HOOK: "post-install,post-upgrade"})
            yield Diagnosis(
                severity_with_helm(3),
                Cause.NEVER_READY,
                f"Pod {job.label} runs to completion and is no hook, so it does not stay ready",
                job.manifest,
                effect=f"{_endless(deployer)} with Helm 3",
                fix=Fix("make it a hook", (change,)),
            )
    users = [
        obj
        for obj in release.objects
        if template_of(obj)
        and obj["kind"] != "CronJob"
        and obj["spec"].get("replicas") != 0
        and (is_sync or not phases_of(obj) or "pre-install" in phases_of(obj))
    ]
    needs = [(obj, set(map(identity_of, needs_of(obj)))) for obj in users]
    owners = [product.owner for product in release.custom.products if product.kind in {"Pod", ANY}]
    # A route or a monitor often has the name of the application, as its claim does.
    named = "\n".join(
        text
        for obj, _ in release.custom.entries
        for path, text in leaves_of(obj.get("spec"))
        if isinstance(text, str) and (obj in owners or "pvc" in str(path).lower())
    )
    classes = [obj for obj in (*release.objects, *of_cluster) if obj["kind"] == "StorageClass"]
    for claim in release.of_kind("PersistentVolumeClaim"):
        wanted = claim["spec"].get("storageClassName")
        name = wanted or default_storage_class(classes)
        known = next((c for c in classes if name_of(c) == name), None)
        has_volume = any(
            (volume["spec"].get("storageClassName") or "") in {wanted or "", name}
            or field(volume, "spec", "claimRef", "name") == name_of(claim)
            for volume in release.of_kind("PersistentVolume")
        )
        is_bound = has_volume or wanted == "" or claim["spec"].get("volumeName")
        consumers = [obj for obj, needed in needs if identity_of(claim) in needed]
        is_awaited = not phases_of(claim) and applier_of(claim) is Deployer.HELM
        if is_sync:
            others = filter(is_synced, (*release.objects, *release.left_out))
            is_awaited = bool(phases_of(claim)) or any(is_later(obj, claim) for obj in others)
        is_used = any(not is_later(obj, claim) for obj in consumers)
        is_used = is_used or has_name(named, name_of(claim))
        is_adopted = any(is_claim_of(owner, claim) for owner in release.of_kind("StatefulSet"))
        if is_bound or is_used or is_adopted or not is_awaited or is_stand_in(claim):
            continue
        if known is None or known.get("volumeBindingMode") == "WaitForFirstConsumer":
            condition = "" if known else " if its StorageClass waits for the first consumer"
            scope = f"up to {wave_name(claim)}" if is_sync else "of the installation"
            yield Diagnosis(
                Severity.BROKEN if known else Severity.ADVICE,
                Cause.NEVER_READY,
                f"no pod {scope} uses {_names([claim])}, so it is not bound",
                claim,
                effect=_endless(deployer) + condition,
            )
