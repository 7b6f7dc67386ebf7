"""Answers for additions: how many copies of a pod fit, and where new objects go."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from kactors.api.dumps.errors import WhatIfError
from kactors.api.meta import key_of, name_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.controllers.persistentvolume.ephemeral import ephemeral_claims
from kactors.whatif.additions import extended, read_objects
from kactors.whatif.admission import Admission
from kactors.whatif.assumptions import Assumptions
from kactors.whatif.budgets import owner_kind
from kactors.whatif.reports import FitReport
from kactors.whatif.scheduling import place, released, scheduler_factory, unattempted
from kactors.whatif.selection import find_pod
from kactors.whatif.storage import bound_at_once, with_new_claims
from kactors.whatif.table import Table
from kactors.whatif.trial import Trial
from kactors.whatif.workloads import WORKLOADS, expand, with_defaults
lazy from kactors.whatif.cluster import DumpedCluster

#: Maximum pods that are counted.
_COUNT_MAX: Final = 10_000


def count_fitting(cluster: DumpedCluster, source: str | Path | Object, namespace: str) -> FitReport:
    """Return how many copies fit; see `DumpedCluster.fit`."""
    dump, notes = cluster.dump, []
    if isinstance(source, dict | Path) or Path(source).is_file():
        left_out: Counter[str] = Counter()
        objects = read_objects([source], namespace, left_out)
        asked = [obj for obj in objects if obj["kind"] in WORKLOADS]
        if len(asked) != 1:
            raise WhatIfError(f"{source} has {len(asked)} workloads: give one pod or workload")
        beside = [obj for obj in objects if obj is not asked[0]]
        after = extended(dump, beside, not_used(left_out))
        dump, notes, model = after.dump, list(after.notes), with_defaults(asked[0])
    else:
        model = find_pod(dump, source, namespace)
    assumptions = Assumptions(dump)
    trial = Trial(scheduler_factory(cluster)(dump, assumptions=assumptions))
    if trial.placed_before:
        notes.append(f"{len(trial.placed_before)} pods that were pending are placed first")
    admission = Admission(dump)
    nodes: Counter[str] = Counter()
    reason = ""
    volumes = list(dump.of("PersistentVolume"))
    for obj in _copies(model, assumptions):
        admitted, reason = admission.admit(obj)
        if reason:
            break
        if obj["kind"] == "Pod":
            _, placement = trial.put(with_new_claims(trial.core, assumptions.completed(admitted)))
            if reason := placement.reason:
                break
            nodes[placement.node] += 1
        elif obj["kind"] == "PersistentVolumeClaim":
            for bound in bound_at_once(admitted, dump.of("StorageClass"), volumes):
                trial.core.object_changed(bound["kind"], None, bound)
        else:
            trial.core.object_changed(obj["kind"], None, obj)
    notes += [*assumptions.notes(), *admission.notes()]
    return FitReport(
        key_of(model), nodes.total(), dict(sorted(nodes.items())), reason, tuple(notes)
    )


def _copies(model: Object, assumptions: Assumptions) -> Iterator[Object]:
    """Yield further pods of a workload, or copies of a pod, each after the objects it needs."""
    kind = model["kind"]
    if kind == "DaemonSet":
        raise WhatIfError("a DaemonSet has one pod on each node: give another workload or a pod")
    if kind == "Pod":
        pod = released(assumptions.completed(model))
        if owner_kind(pod) == "StatefulSet":
            volumes = [
                volume
                for volume in pod["spec"].get("volumes") or ()
                if "persistentVolumeClaim" not in volume
            ]
            pod = replaced(pod, volumes, "spec", "volumes")
        for number in range(1, _COUNT_MAX + 1):
            metadata = {**pod["metadata"], "name": f"{name_of(pod)}-copy-{number}"}
            metadata["uid"] = f"{uid_of(pod)}-copy-{number}"
            copy = {**pod, "apiVersion": "v1", "metadata": metadata}
            yield from (*ephemeral_claims(copy), copy)
        return
    count = "parallelism" if kind in {"Job", "CronJob"} else "replicas"
    path = ("spec", "jobTemplate", "spec") if kind == "CronJob" else ("spec",)
    many = replaced(model, field(model, *path) | {count: _COUNT_MAX, "suspend": False}, *path)
    if field(many, *path, "completions") is not None:
        many = replaced(many, _COUNT_MAX, *path, "completions")
    yield from expand(many, ())


def added(cluster: DumpedCluster, sources: Sequence[str | Path | Object], namespace: str) -> Table:
    """Return the placement of added objects; see `DumpedCluster.add`."""
    left_out: Counter[str] = Counter()
    objects = read_objects(sources, namespace, left_out)
    after = extended(cluster.dump, objects, not_used(left_out))
    assumptions = Assumptions(after.dump)
    there = after.dump.of("Pod")
    core = scheduler_factory(cluster)(after.dump, assumptions=assumptions)
    new = {key_of(pod): pod for pod in after.pods}
    nodes = {node["metadata"]["name"] for node in after.dump.nodes}
    rows: dict[str, dict[str, Any]] = {}
    for key, pod in new.items():
        node, reason = pod["spec"].get("nodeName"), after.refused.get(uid_of(pod))
        if reason or (node and node not in nodes):
            reason = reason or f"its spec.nodeName is {node!r}: there is no such node"
            rows[key] = _result_row(key, reason=reason)
            continue
        if node:
            rows[key] = _result_row(key, node)
        core.pod_changed(None, assumptions.completed(pod), 0)
    others: list[dict[str, Any]] = []
    for placement in place(core, {uid_of(pod): assumptions.completed(pod) for pod in there}):
        row = _result_row(placement.pod, placement.node, placement.reason, placement.evicts)
        if placement.pod in new:
            rows[placement.pod] = row
        elif placement.evicted_for and not placement.is_gone:
            others.append(row | {"note": f"evicted for {placement.evicted_for}"})
        elif placement.node:
            others.append(row | {"note": "was pending in the dump"})
    for key, pod in new.items():
        if key not in rows:
            rows[key] = _result_row(key, reason=unattempted(core, pod))
    fitting = sum(bool(row["node"]) for row in rows.values())
    pods = "the pod" if len(rows) == 1 else f"all {len(rows):,} pods"
    if fitting < len(rows):
        pods = f"{fitting:,} of {len(rows):,} pods"
    return Table(
        [*rows.values(), *others],
        notes=[*after.notes, *assumptions.notes()],
        conclusion=f"{pods[0].upper()}{pods[1:]} would get a node." if rows else "",
    )


def _result_row(
    pod: str, node: str = "", reason: str = "", evicts: tuple[str, ...] = ()
) -> dict[str, Any]:
    return {"pod": pod, "node": node, "reason": reason, "evicts": evicts}


def not_used(left_out: Counter[str]) -> list[str]:
    """Return a sentence about ignored objects in manifests."""
    if not left_out:
        return []
    named = ", ".join(f"{count:,} {kind}" for kind, count in sorted(left_out.items()))
    return [f"not used, since scheduling does not depend on them: {named}"]
