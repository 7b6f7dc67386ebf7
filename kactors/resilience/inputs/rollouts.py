"""The Deployment that is simulated in place of an Argo Rollout, and the way back for patches.

Source: argo-rollouts pkg/apis/rollouts/v1alpha1/types.go, rollout/templateref.go and
utils/defaults/defaults.go.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, deep_copy, field, put
from kactors.api.patch.strategic import apply_strategic_patch
from kactors.api.registry import REGISTRY
from kactors.resilience.patches import Change, patch_of
from kactors.scenario.errors import InvalidScenario

#: The annotation of a Deployment that stands for the Rollout with its name.
_MARK: Final = "kactors.dev/rollout"
#: Its value if the user also has a Deployment with that name, which holds the pod template.
_BESIDE: Final = "beside-deployment"
_STRATEGY_FIELDS: Final = {
    "blueGreen": """
        abortScaleDownDelaySeconds activeMetadata activeService antiAffinity autoPromotionEnabled
        autoPromotionSeconds maxUnavailable postPromotionAnalysis prePromotionAnalysis
        previewMetadata previewReplicaCount previewService scaleDownDelayRevisionLimit
        scaleDownDelaySeconds
    """,
    "canary": """
        abortScaleDownDelaySeconds analysis antiAffinity canaryMetadata canaryService
        dynamicStableScale maxSurge maxUnavailable minPodsPerReplicaSet pingPong
        replicaProgressThreshold scaleDownDelayRevisionLimit scaleDownDelaySeconds stableMetadata
        stableService steps trafficRouting
    """,
}
_OWN_FIELDS: Final = (
    "strategy",
    "workloadRef",
    "rollbackWindow",
    "progressDeadlineAbort",
    "restartAt",
    "analysis",
)
#: The kinds that a ``workloadRef`` may name, with the paths of their templates.
_TEMPLATES: Final = {
    "Deployment": ("spec", "template"),
    "ReplicaSet": ("spec", "template"),
    "PodTemplate": ("template",),
}
_HASHES: Final = ("pod-template-hash", "rollouts-pod-template-hash")
_KINDS: Final = ("Deployment", "Rollout")


def is_rollout(obj: Object) -> bool:
    """Return whether an object is an Argo Rollout."""
    return bool(obj["kind"] == "Rollout" and obj["apiVersion"].startswith("argoproj.io/"))


def kind_of(obj: Object) -> str:
    """Return the kind of an object as the user has written it."""
    return "Rollout" if field(obj, "metadata", "annotations", _MARK) else str(obj["kind"])


def is_other_object(old: Object, new: Object) -> bool:
    """Return whether two Deployments of one name stand for a Deployment and a Rollout."""
    marks = {field(obj, "metadata", "annotations", _MARK) for obj in (old, new)}
    return marks == {None, "true"}


def unknown_strategy_fields(rollout: Object) -> Iterator[str]:
    """Yield the paths of the fields that the strategy of a Rollout does not have."""
    for name, settings in rollout["spec"]["strategy"].items():
        if name not in _STRATEGY_FIELDS:
            yield f"spec.strategy.{name}"
        elif isinstance(settings, dict):
            known = _STRATEGY_FIELDS[name].split()
            yield from (f"spec.strategy.{name}.{key}" for key in settings if key not in known)


def _reference_of(rollout: Object) -> Object | None:
    """Return the heading of the object that has the pod template of a Rollout, if another has."""
    if not isinstance(reference := field(rollout, "spec", "workloadRef"), dict):
        return None
    metadata = {"name": reference.get("name"), "namespace": namespace_of(rollout)}
    return {key: str(reference.get(key)) for key in ("apiVersion", "kind")} | {"metadata": metadata}


def holder_of(rollout: Object, objects: Iterable[Object]) -> Object | None:
    """Return the object with the pod template of a Rollout; None if that is not among some."""
    if (reference := _reference_of(rollout)) is None:
        return rollout
    wanted = reference["kind"], namespace_of(reference), reference["metadata"]["name"]
    candidates = (obj for obj in objects if obj["kind"] in _TEMPLATES)
    return next((o for o in candidates if (o["kind"], namespace_of(o), name_of(o)) == wanted), None)


def is_retired(holder: Object, rollout: Object) -> bool:
    """Return whether the workload that a Rollout refers to has no pods once that is healthy."""
    policy = field(rollout, "spec", "workloadRef", "scaleDown")
    is_idle = holder is not rollout and field(holder, "spec", "replicas") == 0
    return is_idle or str(policy) in {"onsuccess", "progressively"}


def as_deployment(rollout: Object, holder: Object) -> Object:
    """Return the Deployment with the pods of a Rollout, which is yet to be validated.

    Raises:
        InvalidScenario: the controller of Rollouts would refuse it.
    """
    title = f"Rollout {name_of(rollout)} is invalid"
    canary, blue_green = (field(rollout, "spec", "strategy", k) for k in ("canary", "blueGreen"))
    if isinstance(canary, dict) == isinstance(blue_green, dict):
        raise InvalidScenario(f"{title}: give spec.strategy either canary or blueGreen")
    spec = {key: value for key, value in rollout["spec"].items() if key not in _OWN_FIELDS}
    if holder is not rollout:
        if field(spec, "template", "spec", "containers"):
            raise InvalidScenario(f"{title}: with spec.workloadRef, leave out spec.template")
        spec["template"] = field(holder, *_TEMPLATES[holder["kind"]])
        spec["selector"] = spec.get("selector") or field(holder, "spec", "selector")
    limits = {"maxSurge": "100%", "maxUnavailable": 0}
    if _has_limits(rollout):
        limits = {key: _limit(canary[key]) for key in limits if key in canary}
    spec = _with_other_hash(spec) | {"strategy": {"type": "RollingUpdate", "rollingUpdate": limits}}
    metadata = deep_copy(rollout["metadata"])
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}
    stable = field(rollout, "spec", "strategy", "canary", "stableMetadata", "labels")
    active = field(rollout, "spec", "strategy", "blueGreen", "activeMetadata", "labels")
    labels = field(spec, "template", "metadata", "labels")
    if isinstance(labels, dict) and isinstance(stable or active, dict):
        labels.update(stable or active)
    if isinstance(annotations := metadata.get("annotations") or {}, dict):
        is_beside = (holder["kind"], name_of(holder)) == ("Deployment", name_of(rollout))
        metadata["annotations"] = annotations | {_MARK: _BESIDE if is_beside else "true"}
    return deployment


def _limit(value: Any) -> Any:
    """Return a limit for a Deployment; the controller reads a number in quotes as a percentage."""
    return f"{value}%" if isinstance(value, str) and value.isdecimal() else value


def _has_limits(rollout: Object) -> bool:
    """Return whether pods are replaced within limits; otherwise the old ones stay to the end."""
    canary = field(rollout, "spec", "strategy", "canary")
    return isinstance(canary, dict) and not canary.get("trafficRouting")


def _swapped(value: Any, pair: tuple[str, str]) -> Any:
    return pair[1 - pair.index(value)] if value in pair else value


def _with_other_hash(value: Any, key: str = "") -> Any:
    """Return a copy in which rules tell revisions apart by the label of the other controller."""
    if isinstance(value, dict):
        return {name: _with_other_hash(member, name) for name, member in value.items()}
    if isinstance(value, list):
        return [_with_other_hash(item, key) for item in value]
    return _swapped(value, _HASHES) if key in {"matchLabelKeys", "mismatchLabelKeys"} else value


def retarget(autoscaler: Object, objects: Iterable[Object]) -> None:
    """Let an autoscaler scale the Deployment for a Rollout if, and only if, it names that."""
    target = autoscaler["spec"]["scaleTargetRef"]
    wanted = "Rollout", namespace_of(autoscaler), target["name"]
    if any((kind_of(obj), namespace_of(obj), name_of(obj)) == wanted for obj in objects):
        target.update(apiVersion="apps/v1", kind=_swapped(target["kind"], _KINDS))


def target_of(patch: Object, rollout: Object) -> Object:
    """Return the object to edit for a patch of the Deployment; for that itself, the Rollout."""
    is_of_pods = field(patch, "spec", "template") and kind_of(patch) == "Deployment"
    return (is_of_pods and _reference_of(rollout)) or rollout


def redirected(change: Change, rollout: Object) -> Change:
    """Return a patch of the Deployment as one of the user's object.

    Raises:
        InvalidScenario: a Rollout has no such setting.
    """
    target, spec = target_of(change.document, rollout), change.document.get("spec", {})
    document = change.document | patch_of(target, {}).document
    document["metadata"] = change.document["metadata"] | document["metadata"]
    if spec:
        document["spec"] = spec = _with_other_hash(spec)
    if strategy := spec.pop("strategy", None):
        if not (strategy.get("rollingUpdate") and _has_limits(rollout)):
            raise InvalidScenario(f"Rollout {name_of(rollout)} has no such strategy")
        put(spec, strategy["rollingUpdate"], "strategy", "canary")
    if target["kind"] == "PodTemplate":
        document["template"] = document.pop("spec")["template"]
    elif target is rollout and "template" in spec:
        before, patch = ({"spec": {"template": s["template"]}} for s in (rollout["spec"], spec))
        after = apply_strategic_patch(before, patch, REGISTRY.by_name("deployments").schema)
        spec["template"] = _with_whole_lists(spec["template"], after["spec"]["template"])
    return Change("patch", document, effect=change)


def _with_whole_lists(patch: Any, result: Any) -> Any:
    """Return a strategic patch as a merge patch: no tool merges the lists of a custom resource."""
    if not isinstance(patch, dict) or not isinstance(result, dict):
        return result
    return {k: _with_whole_lists(v, result.get(k)) for k, v in patch.items() if k[:1] != "$"}
