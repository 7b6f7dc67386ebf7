"""Finds the rules that were meant for a workload's pods, and whose selectors miss them."""

from difflib import SequenceMatcher
from typing import Final

from kactors.api.labels import LabelSelector
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, deep_copy, field
from kactors.console.plain_text import listed
from kactors.resilience.inputs.release import Release, Workload, usual_key
from kactors.scenario.manifest_files import leaves_of

#: Two words are a slip of each other from this likeness on, as ``web`` and ``wbe`` are.
_ALIKE: Final = 0.6


def own_selector(workload: Workload) -> Object:
    """Return the label selector of a workload's pods."""
    selector = workload.manifest["spec"].get("selector") or workload.pod_labels
    is_plain = workload.kind in {"ReplicationController", "Pod"}
    return {"matchLabels": selector} if is_plain else selector


def meant_budget(release: Release, workload: Workload) -> Object | None:
    """Return the PodDisruptionBudget that covers no pod, and resembles a workload most."""
    owners = (*release.workloads, *release.jobs)
    for budget in release.of_kind("PodDisruptionBudget"):
        labels = field(budget, "spec", "selector", "matchLabels", default={})
        pods = release.custom.of_kind("Pod", namespace_of(budget))
        is_operated = any(pod.is_selected_by(labels) for pod in pods)
        if not is_operated and not any(budget in release.budgets_of(owner) for owner in owners):
            closest = max(release.workloads, key=lambda other: _likeness(budget, other))
            if closest.label == workload.label and _likeness(budget, closest)[0] >= _ALIKE:
                return budget
    return None


def _likeness(budget: Object, workload: Workload) -> tuple[float, float]:
    """Return the likeness of the labels or the names, whichever is greater, and then their sum."""
    wanted = (budget["spec"].get("selector") or {}).get("matchLabels") or {}
    ratios = [_ratio(value, workload.pod_labels.get(key, "")) for key, value in wanted.items()]
    name = name_of(budget).removesuffix("-pdb")
    both = sum(ratios) / max(1, len(ratios)), _ratio(name, name_of(workload.manifest))
    return max(both), sum(both)


def _ratio(one: str, other: str) -> float:
    return SequenceMatcher(None, one, other).ratio()


def budget_miss(budget: Object, workload: Workload) -> str:
    """Return how a PodDisruptionBudget misses the pods of a workload, as a clause."""
    how = miss_of(budget["spec"].get("selector"), workload)
    if namespace_of(budget) != workload.namespace:
        how = f"is in the namespace {namespace_of(budget)}, and {workload.label} is not"
    return f"the PodDisruptionBudget {name_of(budget)} {how}"


def miss_of(selector: Object | None, workload: Workload) -> str:
    """Return the part of a selector that a workload's pods do not meet, as a predicate."""
    if selector is None:
        return f"has no selector, so it does not apply to the pods of {workload.label}"
    labels, wanted = workload.pod_labels, selector.get("matchLabels") or {}
    wrong = [key for key in wanted if labels.get(key) != wanted[key]]
    parts = [f"`{key}: {wanted[key]}`" for key in wrong]
    for rule in selector.get("matchExpressions") or ():
        if not LabelSelector.from_object({"matchExpressions": [rule]}).matches(labels):
            wrong.append(rule["key"])
            words = (rule["key"], rule["operator"], *rule.get("values", ()))
            parts.append(f"`{' '.join(words)}`")
    present = [f"`{key}: {labels[key]}`" for key in wrong if key in labels]
    instead = f"have {listed(present)}" if present else "have no such label"
    return f"selects {listed(parts)}, but the pods of {workload.label} {instead}"


def spreads_over(workload: Workload, key: str) -> bool:
    """Return whether a workload requires or prefers to have its pods in several domains."""
    return any(workload.spreads_over(usual_key(key), required=how) for how in (True, False))


def meant_spreading(release: Release, workload: Workload) -> tuple[str, Object] | None:
    """Return how a rule for keeping pods apart misses them, and the pod's field without the slip.

    An anti-affinity may well be meant for another workload, so it counts only if it selects none,
    and if no other rule keeps the pods apart in the same domains.
    """
    for key, name in (
        ("topologySpreadConstraints", "spread constraint"),
        ("affinity", "anti-affinity"),
    ):
        corrected = deep_copy(workload.spec.get(key))
        others = release.workloads if key == "affinity" else (workload,)
        for path, rule in leaves_of(corrected):
            if isinstance(rule, dict) and "topologyKey" in rule and path[0] != "podAffinity":
                selector = rule.get("labelSelector")
                is_extra = key == "affinity" and spreads_over(workload, rule["topologyKey"])
                if not is_extra and not any(other.is_selected_by(selector) for other in others):
                    rule["labelSelector"] = own_selector(workload)
                    if key == "affinity":
                        corrected = {"podAntiAffinity": corrected["podAntiAffinity"]}
                    else:
                        corrected = [{"$patch": "replace"}, *corrected]
                    text = f"the {name} of {workload.label} {miss_of(selector, workload)}"
                    return text, {key: corrected}
    return None
