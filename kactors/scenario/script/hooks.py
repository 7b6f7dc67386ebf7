"""The annotations by which Helm, Argo CD and Flux order, replace and keep objects.

Argo CD's hooks are expressed in Helm's terms. A sync cannot tell an installation from an upgrade
or a rollback, so a PreSync hook has the phases pre-install, pre-upgrade and pre-rollback.

Source: helm/helm, pkg/release/v1/util/{kind,manifest}_sorter.go; argoproj/gitops-engine,
pkg/sync/hook (``IsHook``, ``Types``, ``DeletePolicies``), pkg/sync/syncwaves (``Wave``) and
pkg/sync/sync_context.go (``applyObject``, ``pruneObject``); fluxcd/kustomize-controller,
internal/controller/kustomization_controller.go (``apply``, ``deleteObjects``).
"""

import re
from collections.abc import Iterable
from typing import Final

from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object
from kactors.scenario.manifest_files import is_generated_hook
from kactors.scenario.manifest_rendering import Deployer

#: Names the tool whose annotations count for an object, unless that is Helm.
DEPLOYER: Final = "kactors.dev/deployer"
HOOK: Final = "helm.sh/hook"
DELETE_POLICY: Final = "helm.sh/hook-delete-policy"
RESOURCE_POLICY: Final = "helm.sh/resource-policy"
WEIGHT: Final = "helm.sh/hook-weight"
SYNC_HOOK: Final = "argocd.argoproj.io/hook"
SYNC_DELETE_POLICY: Final = "argocd.argoproj.io/hook-delete-policy"
SYNC_OPTIONS: Final = "argocd.argoproj.io/sync-options"
SYNC_WAVE: Final = "argocd.argoproj.io/sync-wave"
FLUX_FORCE: Final = "kustomize.toolkit.fluxcd.io/force"
FLUX_PRUNE: Final = "kustomize.toolkit.fluxcd.io/prune"
_FLUX_APPLY: Final = "kustomize.toolkit.fluxcd.io/ssa"
_FLUX_RECONCILE: Final = "kustomize.toolkit.fluxcd.io/reconcile"
#: The label that Flux gives the objects of a chart.
HELM_RELEASE: Final = "helm.toolkit.fluxcd.io/name"
#: The phases of a successful sync in their order, each with its prefix in Helm's terms.
SYNC_PHASES: Final = {"PreSync": "pre", "Sync": "sync", "PostSync": "post"}
_ACTIONS: Final = ("install", "upgrade", "rollback")
_HELM_PHASES: Final = {
    "test", "test-success",
    *(f"{prefix}-{action}" for prefix in ("pre", "post") for action in (*_ACTIONS, "delete")),
}  # fmt: skip
_SYNC_PHASE_OF: Final = {
    "pre-install": "PreSync",
    "pre-upgrade": "PreSync",
    "post-install": "PostSync",
    "post-upgrade": "PostSync",
}
_POLICIES: Final = {
    "BeforeHookCreation": "before-hook-creation",
    "HookSucceeded": "hook-succeeded",
    "HookFailed": "hook-failed",
}
#: Helm's order, but with CRDs first, as for those of the folder ``crds``. Other kinds come last.
_KINDS: Final = (
    "CustomResourceDefinition", "PriorityClass", "Namespace", "NetworkPolicy", "ResourceQuota",
    "LimitRange", "PodSecurityPolicy", "PodDisruptionBudget", "ServiceAccount", "Secret",
    "ConfigMap", "StorageClass", "PersistentVolume", "PersistentVolumeClaim", "ClusterRole",
    "ClusterRoleBinding", "Role", "RoleBinding", "Service", "DaemonSet", "Pod",
    "ReplicationController", "ReplicaSet", "Deployment", "HorizontalPodAutoscaler", "StatefulSet",
    "Job", "CronJob", "IngressClass", "Ingress", "APIService", "MutatingWebhookConfiguration",
    "ValidatingWebhookConfiguration",
)  # fmt: skip


def is_synced(obj: Object) -> bool:
    """Return whether Argo CD deploys an object."""
    return applier_of(obj) is Deployer.ARGO_CD


def helm_release_of(obj: Object) -> str:
    """Return the name of the HelmRelease whose chart has rendered an object; empty if none has."""
    labels = obj["metadata"].get("labels")
    return str(labels.get(HELM_RELEASE, "")) if isinstance(labels, dict) else ""


def applier_of(obj: Object) -> Deployer:
    """Return the tool that writes an object, which is Helm for the charts that Flux deploys."""
    annotations = obj["metadata"].get("annotations")
    deployer = annotations.get(DEPLOYER) if isinstance(annotations, dict) else None
    if deployer == Deployer.FLUX and not helm_release_of(obj):
        return Deployer.FLUX
    return Deployer.ARGO_CD if deployer == Deployer.ARGO_CD else Deployer.HELM


def phases_of(obj: Object) -> list[str]:
    """Return the phases in which an object is a hook; none for an ordinary object.

    An object that its tool skips has the phase ``never``.
    """
    if (applier := applier_of(obj)) is Deployer.HELM:
        phases = [word.lower() for word in _words(obj, HOOK)]
        return phases if _HELM_PHASES.issuperset(phases) else ["never"]
    if applier is Deployer.FLUX or not _is_sync_hook(obj):
        return []
    prefixes = map(SYNC_PHASES.get, sync_phases_of(obj))
    return [f"{prefix}-{action}" for prefix in prefixes for action in _ACTIONS] or ["never"]


def sync_phases_of(obj: Object) -> list[str]:
    """Return the phases of a successful sync in which Argo CD applies an object."""
    if not _is_sync_hook(obj):
        return ["Sync"]
    types = {*_words(obj, SYNC_HOOK)} & {*SYNC_PHASES, "SyncFail", "Skip"}
    types = types or {_SYNC_PHASE_OF.get(word, "") for word in _words(obj, HOOK)}
    return [phase for phase in SYNC_PHASES if phase in types]


def _is_sync_hook(obj: Object) -> bool:
    return bool(_words(obj, SYNC_HOOK)) or _words(obj, HOOK) not in ([], ["crd-install"])


def stays(obj: Object) -> bool:
    """Return whether an object exists after a successful installation."""
    phases = phases_of(obj)
    is_installed = any(phase.endswith("-install") for phase in phases)
    return not phases or (is_installed and not is_deleted_after_success(obj))


def is_upgrade_hook(obj: Object) -> bool:
    """Return whether an object is a hook of each upgrade."""
    return any(phase.endswith("-upgrade") for phase in phases_of(obj))


def never_ends(hook: Object) -> bool:
    """Return whether a hook is a Pod that restarts its containers, so that Helm waits in vain."""
    is_restarted = hook["kind"] == "Pod" and hook["spec"].get("restartPolicy") == "Always"
    return is_restarted and not is_synced(hook)


def _delete_policies(hook: Object) -> list[str]:
    policies = [word.lower() for word in _words(hook, DELETE_POLICY)]
    if is_synced(hook):
        own, helms = _words(hook, SYNC_DELETE_POLICY), _words(hook, DELETE_POLICY)
        policies = [policy for name, policy in _POLICIES.items() if name in own or policy in helms]
    return policies or ["before-hook-creation"]


def is_deleted_after_success(hook: Object) -> bool:
    """Return whether a hook is deleted once its phase, or the whole sync, has succeeded."""
    return "hook-succeeded" in _delete_policies(hook)


def is_deleted_after_failure(hook: Object) -> bool:
    """Return whether a hook is deleted when it, or the sync, has failed."""
    return "hook-failed" in _delete_policies(hook)


def is_replaced(hook: Object) -> bool:
    """Return whether a new hook takes the place of its previous copy.

    A generated name has the same effect: the previous copy is never in the way.
    """
    return "before-hook-creation" in _delete_policies(hook) or is_generated_hook(hook)


def has_sync_option(obj: Object, option: str) -> bool:
    """Return whether Argo CD deploys an object with an option such as ``Replace=true``."""
    return is_synced(obj) and option in _words(obj, SYNC_OPTIONS)


def _has_flux_policy(obj: Object, key: str, value: str) -> bool:
    if applier_of(obj) is not Deployer.FLUX:
        return False
    parts = (obj["metadata"].get("labels") or {}, annotations_of(obj))
    return any(str(part.get(key)).lower() == value for part in parts)


def _is_excluded(obj: Object) -> bool:
    is_disabled = _has_flux_policy(obj, _FLUX_RECONCILE, "disabled")
    return is_disabled or _has_flux_policy(obj, _FLUX_APPLY, "ignore")


def is_never_updated(obj: Object) -> bool:
    """Return whether Flux leaves an object as it is once it exists."""
    return _is_excluded(obj) or _has_flux_policy(obj, _FLUX_APPLY, "ifnotpresent")


def is_forced(obj: Object) -> bool:
    """Return whether an object is deleted and created again if an immutable field changes."""
    return has_sync_option(obj, "Force=true") or _has_flux_policy(obj, FLUX_FORCE, "enabled")


def is_recreated(obj: Object) -> bool:
    """Return whether each sync deletes and creates an object, as ``kubectl replace --force``."""
    is_spared = obj["kind"] in {"Namespace", "CustomResourceDefinition"}
    return has_sync_option(obj, "Replace=true") and is_forced(obj) and not is_spared


def is_kept(obj: Object) -> bool:
    """Return whether an object stays in the cluster when it has left the release."""
    if is_synced(obj):  # Helm's policy counts only when the whole Application is deleted
        return has_sync_option(obj, "Prune=false") or _is_sync_hook(obj)
    if applier_of(obj) is Deployer.FLUX:
        return _has_flux_policy(obj, FLUX_PRUNE, "disabled") or _is_excluded(obj)
    return annotations_of(obj).get(RESOURCE_POLICY) == "keep"


def hooks_in_order(objects: Iterable[Object], phase: str) -> list[Object]:
    """Return the hooks of a phase by their weights, and then by their names and kinds.

    As in Helm's ``execHook``, a hook that lists the phase twice runs twice.
    """
    hooks = (obj for obj in by_kind(objects) for named in phases_of(obj) if named == phase)
    return sorted(hooks, key=lambda hook: (weight_of(hook), name_of(hook)))


def weight_of(obj: Object) -> int:
    """Return the weight of a hook, or the sync wave of an object; 0 if it is no number."""
    keys = (SYNC_WAVE, WEIGHT) if is_synced(obj) else (WEIGHT,)
    texts = (str(annotations_of(obj).get(key)) for key in keys)
    return next((int(text) for text in texts if re.fullmatch(r"[+-]?[0-9]{1,18}", text)), 0)


def by_kind(objects: Iterable[Object]) -> list[Object]:
    """Return objects in the order in which their kinds are installed."""
    ranks = {kind: rank for rank, kind in enumerate(_KINDS)}
    return sorted(objects, key=lambda obj: (ranks.get(obj["kind"], len(ranks)), obj["kind"]))


def _words(obj: Object, key: str) -> list[str]:
    text = annotations_of(obj).get(key)
    return [] if text is None else [word.strip() for word in str(text).split(",")]
