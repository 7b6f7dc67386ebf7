"""Additions to a dumped cluster: nodes, workloads, and the objects that pods depend on."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from pathlib import Path

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.dumps.errors import WhatIfError
from kactors.api.dumps.kinds import CLUSTER_WIDE, is_known, modernised, qualified_kind
from kactors.api.errors import ApiError
from kactors.api.manifest_folders import folder_contents, warn_ignored
from kactors.api.manifests import MalformedManifest, manifest_entries
from kactors.api.meta import key_of, labels_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.api.patch.three_way import last_applied
from kactors.api.pod_counts import PODS_MAX, initial_pods
from kactors.api.redaction import Redactor
from kactors.api.registry import REGISTRY
from kactors.api.schema.conform import conform
from kactors.resilience.inputs.release import HOSTNAME
from kactors.whatif.admission import Admission
from kactors.whatif.budgets import owner_kind
from kactors.whatif.storage import bound_at_once
from kactors.whatif.workloads import WORKLOADS, expand, with_defaults


@attrs.frozen
class Extended:
    """A dumped cluster with added objects.

    Attributes:
        dump: the cluster with all of them, but for the new pods.
        pods: the new pods, as the apiserver would store them.
        refused: why the apiserver would refuse some of them, by uid.
        notes: the ignored fields and the assumptions.
    """

    dump: Dump
    pods: tuple[Object, ...]
    refused: dict[str, str]
    notes: tuple[str, ...]


# Reading ------------------------------------------------------------------------------------------


def read_objects(
    sources: Iterable[str | Path | Object], namespace: str, left_out: Counter[str]
) -> list[Object]:
    """Return the objects in files and those given directly, all but workloads with defaults.

    Args:
        sources: the files, folders or objects.
        namespace: the namespace of objects that do not specify one.
        left_out: counts ignored objects by kind.

    Raises:
        WhatIfError: an object is none that the apiserver would accept.
    """
    by_key: dict[tuple[str, str, str], Object] = {}
    for source in sources:
        pairs = [("", source)] if isinstance(source, dict) else _objects_of(Path(source))
        for location, obj in pairs:
            kind = obj["kind"]
            if not is_known(obj.get("apiVersion"), kind):
                left_out[qualified_kind(obj.get("apiVersion"), kind)] += 1
                continue
            obj = modernised(obj)
            if kind not in CLUSTER_WIDE and not namespace_of(obj):
                obj = replaced(obj, namespace or "default", "metadata", "namespace")
            if location:
                _check_acceptable(location, obj)
            if kind not in WORKLOADS and REGISTRY.find_kind(str(obj.get("apiVersion") or ""), kind):
                obj = with_defaults(obj)
            if kind == "Node":  # Every kubelet sets this label.
                obj = replaced(obj, {HOSTNAME: name_of(obj)} | labels_of(obj), "metadata", "labels")
            by_key[kind, namespace_of(obj), name_of(obj)] = obj
    return list(by_key.values())


def _objects_of(path: Path) -> Iterator[tuple[str, Object]]:
    if path.is_dir():
        contents = folder_contents(path)
        if contents.unreadable:
            raise WhatIfError(f"{contents.unreadable[0]} cannot be read: correct or remove it")
        warn_ignored(path, contents.ignored)
        for file in contents.manifests:
            yield from _objects_of(file)
        return
    # The kinds that only the scheduler knows need no apiVersion.
    entries = manifest_entries(path.read_bytes(), str(path), required=("kind", "metadata.name"))
    try:
        for obj, line in entries:
            if not name_of(obj):
                raise WhatIfError(
                    f"{path}:{line}: give this {obj['kind']} a name, not generateName"
                )
            yield f"{path}:{line}", obj
    except MalformedManifest as problem:
        raise WhatIfError(str(problem)) from problem


def _check_acceptable(location: str, obj: Object) -> None:
    """Raise an error if an apiserver would reject an object.

    Raises:
        WhatIfError: a field is unknown, missing or wrong.
    """
    resource = REGISTRY.find_kind(str(obj.get("apiVersion") or ""), obj["kind"])
    if resource is None:
        if obj.get("apiVersion"):
            return  # a kind that only the scheduler knows
        raise WhatIfError(
            f"{location}: {obj['kind']} {name_of(obj)} has no apiVersion: give it one"
        )
    try:
        conformed = conform(resource.schema, obj)
        faults = [f'unknown field "{path}"' for path in conformed.unknown]
        faults += map(str, resource.strategy.validate(with_defaults(obj)))
    except ApiError as problem:
        faults = [str(problem)]
    if faults:
        group = f".{resource.group}" if resource.group else ""
        label = f"{resource.kind.lower()}{group}/{name_of(obj)}"
        raise WhatIfError(f"{location}: {label}: {Redactor(obj).mask('; '.join(faults))}")


# Adding -------------------------------------------------------------------------------------------


def extended(dump: Dump, objects: Sequence[Object], notes: Iterable[str] = ()) -> Extended:
    """Return a cluster with added objects, which replace existing ones of the same name.

    The existing pods of the same workload are removed. New nodes get the pods of the dump's
    DaemonSets.

    Raises:
        WhatIfError: the objects ask for more pods than a cluster can have.
    """
    objects = [_as_applied(obj, dump) if obj["kind"] in WORKLOADS else obj for obj in objects]
    workloads = (obj for obj in objects if obj["kind"] in WORKLOADS)
    if (total := sum(initial_pods(obj, len(dump.of("Node"))) for obj in workloads)) > PODS_MAX:
        raise WhatIfError(
            f"the new workloads ask for {total:,} pods, and the limit is {PODS_MAX:,}: give fewer "
            "replicas, or ask with --fit how many have room"
        )
    all_notes = list(notes)
    staying, leaving = _without_predecessors(dump, objects)
    merged = _merged(dump, objects) | {"Pod": staying}
    after = attrs.evolve(dump, objects=merged)
    nodes = [obj for obj in objects if obj["kind"] == "Node"]
    known_nodes = set(map(name_of, dump.of("Node")))
    new_nodes = [node for node in nodes if name_of(node) not in known_nodes]
    all_notes += [
        f"node {name_of(node)} has no status.allocatable: no pod fits there"
        for node in nodes
        if not field(node, "status", "allocatable") and not field(node, "status", "capacity")
    ]
    if new_nodes and not dump.of("DaemonSet") and "DaemonSet" in map(owner_kind, staying):
        all_notes.append("not in the dump: DaemonSets, whose pods would take room on the new nodes")
    unchanged = [obj for obj in after.of("DaemonSet") if obj not in objects]
    if daemons := list(_daemon_pods(unchanged, new_nodes)):
        staying += daemons
        all_notes.append(f"{len(daemons)} pods of DaemonSets run on the new nodes")
    admission = Admission(after, leaving)
    known_claims = {key_of(claim) for claim in dump.of("PersistentVolumeClaim")}
    pods: list[Object] = []
    refused: dict[str, str] = {}
    for obj in objects:
        if obj["kind"] not in WORKLOADS and obj["kind"] != "PersistentVolumeClaim":
            continue
        expanded = expand(obj, after.nodes) if obj["kind"] in WORKLOADS else [obj]
        for new_object in expanded:
            if new_object["kind"] == "PersistentVolumeClaim" and key_of(new_object) in known_claims:
                continue  # It stays as it is, with its volume.
            new_object, problem = admission.admit(new_object)
            if new_object["kind"] == "Pod":
                pods.append(new_object)
                if problem:
                    refused[uid_of(new_object)] = f"it is not created: {problem}"
            elif problem:
                all_notes.append(
                    f"{new_object['kind']} {name_of(new_object)} is not created: {problem}"
                )
            else:
                if new_object["kind"] == "PersistentVolumeClaim":
                    volumes = merged.setdefault("PersistentVolume", [])
                    *_, new_object = bound_at_once(new_object, after.of("StorageClass"), volumes)
                merged.setdefault(new_object["kind"], []).append(new_object)
    all_notes += admission.notes()
    return Extended(after, tuple(pods), refused, tuple(all_notes))


def _merged(dump: Dump, objects: Sequence[Object]) -> dict[str, list[Object]]:
    """Return the objects of a dump with added ones, except for those that need admission."""
    by_kind = {kind: {key_of(obj): obj for obj in there} for kind, there in dump.objects.items()}
    for obj in objects:
        there = by_kind.setdefault(obj["kind"], {})
        if obj["kind"] == "PersistentVolume" and key_of(obj) not in there:
            obj = replaced(obj, "Available", "status", "phase")  # as its controller would mark it
        if obj["kind"] not in {"Pod", "PersistentVolumeClaim"}:
            there[key_of(obj)] = obj
    return {kind: list(there.values()) for kind, there in by_kind.items()}


def _as_applied(workload: Object, dump: Dump) -> Object:
    """Return a workload with its defaults, and the replicas that ``kubectl apply`` leaves."""
    for old in dump.of(workload["kind"]) if field(workload, "spec", "replicas") is None else ():
        if key_of(old) == key_of(workload) and "replicas" in old["spec"]:
            if field(last_applied(old) or {}, "spec", "replicas") is not None:
                break  # The field is deleted, and gets its default.
            workload = replaced(workload, old["spec"]["replicas"], "spec", "replicas")
    return with_defaults(workload)


def _daemon_pods(daemon_sets: Iterable[Object], nodes: Sequence[Object]) -> Iterator[Object]:
    """Yield the pods of DaemonSets on new nodes."""
    for daemon_set, node in product(daemon_sets, nodes):
        for obj in expand(daemon_set, [node]) if daemon_set["spec"].get("template") else ():
            if obj["kind"] == "Pod":
                yield replaced(obj, name_of(node), "spec", "nodeName")


def _without_predecessors(
    dump: Dump, objects: Sequence[Object]
) -> tuple[list[Object], list[Object]]:
    """Return the pods that remain, and those whose workload is replaced."""
    keys = {(obj["kind"], namespace_of(obj), name_of(obj)) for obj in objects}
    deployments = {
        (namespace_of(replica_set), name_of(replica_set)): owner.get("name")
        for replica_set in dump.of("ReplicaSet")
        for owner in replica_set["metadata"].get("ownerReferences") or ()
        if owner.get("kind") == "Deployment"
    }
    staying: list[Object] = []
    leaving: list[Object] = []
    for pod in dump.of("Pod"):
        (leaving if _owners(pod, deployments) & keys else staying).append(pod)
    return staying, leaving


def _owners(
    pod: Object, deployments: dict[tuple[str, str], str | None]
) -> set[tuple[str, str, str]]:
    """Return a pod's owners: itself, its controller, and the controller's controller."""
    namespace = namespace_of(pod)
    owners = {("Pod", namespace, name_of(pod))}
    for owner in pod["metadata"].get("ownerReferences") or ():
        kind, name = str(owner.get("kind")), str(owner.get("name"))
        owners.add((kind, namespace, name))
        if kind == "ReplicaSet":
            parent = deployments.get((namespace, name))
            owners.add(("Deployment", namespace, parent or name.rpartition("-")[0]))
    return owners
