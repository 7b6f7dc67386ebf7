"""The words, the order of objects and the fixes that depend on the tool which deploys a release."""

from collections.abc import Sequence

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.console.plain_text import listed
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.patches import Change, patch_of
from kactors.resilience.terms import Fix
from kactors.scenario.manifest_rendering import Deployer
from kactors.scenario.script.hooks import (
    FLUX_FORCE,
    FLUX_PRUNE,
    HOOK,
    RESOURCE_POLICY,
    SYNC_DELETE_POLICY,
    SYNC_HOOK,
    SYNC_OPTIONS,
    SYNC_WAVE,
    applier_of,
    helm_release_of,
    is_synced,
    phases_of,
    sync_phases_of,
    weight_of,
)
from kactors.scenario.script.sync import waves_of


def command_of(deployer: Deployer, arguments: str) -> str:
    """Return a command of Helm, such as ``helm upgrade``, or its counterpart in another tool."""
    others = {Deployer.ARGO_CD: "Argo CD's sync", Deployer.FLUX: "Flux's reconciliation"}
    return others.get(deployer, f"helm {arguments}")


def wave_name(obj: Object) -> str:
    """Return the first wave of an object in words, such as ``PreSync wave -1``."""
    return f"{sync_phases_of(obj)[0]} wave {weight_of(obj)}".removeprefix("Sync ")


def hook_name(obj: Object, phase: str) -> str:
    """Return the name of a hook with one of Helm's phases, or of a synced object with its wave."""
    name = title_of(obj)
    return f"{name} in {wave_name(obj)}" if is_synced(obj) else f"the {phase} hook {name}"


def is_later(obj: Object, other: Object, action: str = "install") -> bool:
    """Return whether an ``install`` or ``upgrade`` creates an object only after another is done."""
    if is_synced(other):
        return waves_of(obj)[:1] > waves_of(other)[:1]
    if helm_release_of(obj) != helm_release_of(other):
        return False
    place, other_place = _place_in(action, obj), _place_in(action, other)
    return bool(place and other_place) and place > other_place


def _place_in(action: str, obj: Object) -> tuple[int, int, str] | tuple[()]:
    """Return the first place of an object in Helm's order; none for a hook that is not run."""
    phases = phases_of(obj) or [action]
    for step, phase in enumerate((f"pre-{action}", action, f"post-{action}")):
        if phase in phases:
            return (step, weight_of(obj), name_of(obj)) if phases_of(obj) else (step, 0, "")
    return ()


def keep_annotation(obj: Object) -> str:
    """Return the annotation that keeps an object in the cluster when it has left the release."""
    if is_synced(obj):
        return f"{SYNC_OPTIONS}: Prune=false"
    if applier_of(obj) is Deployer.FLUX:
        return f"{FLUX_PRUNE}: disabled"
    return f"{RESOURCE_POLICY}: keep"


def annotated(obj: Object, annotations: Object) -> Change:
    """Return the patch that sets annotations, and removes those whose value is None."""
    change = patch_of(obj, {})
    change.document["metadata"]["annotations"] = annotations
    return change


def rerun_job(job: Object) -> Fix:
    """Return the change with which an upgrade replaces a Job instead of patching it."""
    if applier_of(job) is Deployer.FLUX:
        return Fix("let Flux create the Job anew", (annotated(job, {FLUX_FORCE: "enabled"}),))
    if is_synced(job):
        hook = {SYNC_HOOK: ",".join(sync_phases_of(job)), SYNC_DELETE_POLICY: "BeforeHookCreation"}
        return Fix("make the Job a hook that each sync creates anew", (annotated(job, hook),))
    change = annotated(job, {HOOK: "post-install,post-upgrade"})
    return Fix("make the Job a hook, which Helm creates anew", (change,))


def earlier_wave(missing: Sequence[Object], user: Object) -> Fix | None:
    """Return the change that applies ordinary objects no later than one that needs them."""
    if any(map(phases_of, missing)):
        return None
    # As PreSync hooks they would be created anew in each sync, and lose their data or tokens.
    is_early = sync_phases_of(user)[0] == "PreSync"
    wave = min(weight_of(user), -1) if is_early else weight_of(user)
    changes = [annotated(obj, {SYNC_WAVE: str(min(wave, weight_of(obj)))}) for obj in missing]
    summary = f"apply {listed(map(title_of, missing))} by wave {wave}"
    if is_early:
        changes.append(annotated(user, {SYNC_HOOK: "Sync", SYNC_WAVE: str(wave)}))
        summary += f", and make {title_of(user)} a Sync hook of that wave"
    return Fix(summary, tuple(changes))
