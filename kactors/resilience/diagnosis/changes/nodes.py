"""The nodes that only the new release needs, and those that cannot exist."""

from collections.abc import Iterable, Iterator
from typing import Final

from kactors.api.objects import Object, field
from kactors.api.placement import tolerates
from kactors.api.pods import amounts_of
from kactors.resilience.diagnosis.changes.change import (
    Change,
    NewAssumption,
    container_pairs,
    is_typo,
)
from kactors.resilience.inputs.release import HOSTNAME, REQUIRED, ZONE, Release, Workload
from kactors.resilience.runs.sizing import SMALLEST_NODE, USUAL_LABELS, with_node_selector
from kactors.resilience.terms import Cause
from kactors.scenario.manifest_files import leaves_of

#: The labels that can have only certain values. A kubelet takes the first two from Go's runtime.
_FIXED_VALUES: Final = {
    "kubernetes.io/os": ("linux", "windows"),
    "kubernetes.io/arch": (
        "amd64",
        "arm64",
        "arm",
        "386",
        "ppc64le",
        "s390x",
        "riscv64",
        "loong64",
    ),
}
_WELL_KNOWN: Final = (
    *_FIXED_VALUES,
    HOSTNAME,
    ZONE,
    "topology.kubernetes.io/region",
    "node.kubernetes.io/instance-type",
    "node-role.kubernetes.io/control-plane",
)
#: Only machines for special purposes offer more, in the units of `amounts_of`.
_LARGEST_NODE: Final = {"cpu": 192_000, "memory": 2 << 40, "ephemeral-storage": 64 << 40}
#: An amount that changes by this factor has another unit, as from ``500m`` to ``500``.
_OTHER_UNIT: Final = 500
#: These limits are enough for many programs, so a fall to them may correct a wrong unit.
_USUAL_LIMITS: Final = {"cpu": 100, "memory": 128 << 20, "ephemeral-storage": 128 << 20}

_Labels = dict[str, list[str]]
"""The values that a node may have for each label; none if any will do."""


def assumed_nodes(change: Change) -> Iterator[NewAssumption]:
    """Yield what the pods of the new release ask of nodes, and those of the old one did not."""
    known = _labels_of(change.old)
    resources = {
        name
        for owner in (*change.old.workloads, *change.old.jobs)
        for container in owner.containers
        for name in _requests_of(container)
    }
    for owner in (*change.new.workloads, *change.new.jobs):
        former = change.predecessors.get(owner)
        for key, values in _required_labels(owner).items():
            yield from _of_label(change, owner, key, values, known)
        for before, after in container_pairs(former or owner, owner):
            old = before if former and before else {}
            yield from _of_resources(change, owner, old, after, resources)
        if former:
            yield from _lost_tolerations(change, former, owner)


def _labels_of(release: Release) -> _Labels:
    labels: _Labels = {HOSTNAME: [], ZONE: []}
    labels |= {key: [value] for key, value in USUAL_LABELS.items()}
    for owner in (*release.workloads, *release.jobs):
        for key, values in _required_labels(owner).items():
            labels.setdefault(key, []).extend(values)
    return labels


def _required_labels(owner: Workload) -> _Labels:
    spec = with_node_selector(owner.spec)
    terms = field(spec, "affinity", "nodeAffinity", REQUIRED, "nodeSelectorTerms", default=())
    choices: list[_Labels] = [
        {
            rule["key"]: rule["values"] if rule["operator"] == "In" else []
            for rule in term.get("matchExpressions") or ()
            if rule["operator"] not in {"NotIn", "DoesNotExist"}
        }
        for term in terms
    ]
    # A node without the label of a required spread constraint or affinity gets no pod.
    labels: _Labels = {
        rule["topologyKey"]: []
        for path, rule in leaves_of(spec)
        if isinstance(rule, dict) and "topologyKey" in rule
        if REQUIRED in path or rule.get("whenUnsatisfiable") == "DoNotSchedule"
    }
    for key in choices[0] if choices else ():
        if all(key in choice for choice in choices):  # any one of the terms is enough
            labels[key] = [value for choice in choices for value in choice[key]]
    return labels | {key: [value] for key, value in (spec.get("nodeSelector") or {}).items()}


def _of_label(
    change: Change, owner: Workload, key: str, values: list[str], known: _Labels
) -> Iterator[NewAssumption]:
    usual = key.removeprefix("beta.")
    seen = known.get(key, known.get(usual))
    if seen is not None and (not values or {*values} & {*seen}):
        return
    label = f"{key}={' or '.join(values)}" if values else key
    allowed, former = _FIXED_VALUES.get(usual), change.predecessors.get(owner)
    others = [] if seen is not None or key in _WELL_KNOWN else [*known, *_WELL_KNOWN]
    was_linux = former and "windows" not in _required_labels(former).get(key, ())
    if allowed and values and {*allowed}.isdisjoint(values):
        why, remedy = "no node has that value", f"use {allowed[0]}, or another real value"
    elif was_linux and allowed and values == ["windows"] and _images(former) == _images(owner):
        why, remedy = "its images ran on Linux", "select nodes with Linux"
    elif meant := _meant([key], others):
        why, remedy = f"the known label is {meant}", f"use the label {meant}"
    elif len(values) == 1 and key != HOSTNAME and (meant := _meant(values, seen or ())):
        why, remedy = f"the old release ran on nodes with {meant}", f"use the value {meant}"
    else:
        yield NewAssumption(f"there are nodes with the label {label}")
        return
    yield _unschedulable(change, owner, f"a node with the label {label}, but {why}", remedy, key)


def _images(owner: Workload | None) -> list[str]:
    return [container["image"] for container in owner.containers] if owner else []


def _meant(names: Iterable[str], known: Iterable[str]) -> str:
    """Return the known name of which one of some names is a misspelling; empty if there is none."""
    return next((other for other in known for name in names if is_typo(name, other)), "")


def _requests_of(container: Object) -> Object:
    resources = container.get("resources") or {}
    return dict((resources.get("limits") or {}) | (resources.get("requests") or {}))


def _of_resources(
    change: Change, owner: Workload, before: Object, after: Object, known: set[str]
) -> Iterator[NewAssumption]:
    old, new = _requests_of(before), _requests_of(after)
    old_amounts = amounts_of(old)
    for name, amount in amounts_of(new).items():
        earlier, need = old_amounts.get(name, 0), f"a node with room for {name}: {new[name]}"
        if amount <= max(earlier, SMALLEST_NODE.get(name, 0)):
            continue
        if name in SMALLEST_NODE and 0 < earlier <= amount / _OTHER_UNIT:
            why = f"{need}, where {old[name]} was enough"
            yield _unschedulable(change, owner, why, "correct the unit", name)
        elif earlier <= _LARGEST_NODE.get(name, amount) < amount:
            why = f"{need}, which no usual machine has"
            yield _unschedulable(change, owner, why, "correct the amount or its unit", name)
        elif name not in known and (meant := _meant([name], sorted(known))):
            why = f"{need}, but the old release asked for {meant}"
            yield _unschedulable(change, owner, why, f"ask for {meant}", name)
        else:
            yield NewAssumption(f"{owner.label} gets {need}")
    old, new = (field(one, "resources", "limits", default={}) for one in (before, after))
    for name, amount in amounts_of(new).items():
        is_small = 0 < amount < _USUAL_LIMITS.get(name, 0)
        if is_small and amount <= amounts_of(old).get(name, 0) / _OTHER_UNIT:
            yield change.mistake(
                Cause.CONTAINER_CONFIG,
                owner.manifest,
                f"container {after['name']} of {owner.label} now has a {name} limit of "
                f"{new[name]}, where it had {old[name]}",
                effect="the program cannot work with so little",
                remedy="correct the unit",
                detail=f"{after['name']}/{name}",
            )


def _lost_tolerations(change: Change, old: Workload, new: Workload) -> Iterator[NewAssumption]:
    """Yield the taints of a node pool that a workload still selects, and no longer tolerates."""
    before, after = _required_labels(old), _required_labels(new)
    kept = {key: values for key, values in after.items() if before.get(key) == values}
    words = {*kept, *(value for values in kept.values() for value in values)} - {"true", "linux"}
    for toleration in old.spec.get("tolerations") or ():
        key, value = toleration.get("key"), toleration.get("value")
        effect = toleration.get("effect") or "NoSchedule"
        if not key or words.isdisjoint(filter(None, (key, value))) or effect == "PreferNoSchedule":
            continue
        tolerations = new.spec.get("tolerations") or ()
        # A toleration of any value does not show which value the taint has.
        values = [value] if value else [other.get("value") for other in tolerations]
        taints = [{"key": key, "value": text or "", "effect": effect} for text in values]
        if not any(tolerates(other, taint) for other in tolerations for taint in taints):
            why = f"the same nodes as before, but no longer tolerates their taint {key}"
            yield _unschedulable(change, new, why, "restore that toleration", key)


def _unschedulable(
    change: Change, owner: Workload, need: str, remedy: str, detail: str
) -> NewAssumption:
    return change.mistake(
        Cause.DOES_NOT_START,
        owner.manifest,
        f"{owner.label} needs {need}",
        effect="its pods stay pending",
        remedy=remedy,
        detail=detail,
    )
