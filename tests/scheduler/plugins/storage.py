"""Claims, volumes and classes for tables of tests, and what a plugin says about a pod with them."""

from typing import Any

from kactors.api.objects import Object
from kactors.scheduler.config import PluginChoice, Profile
from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import NodeRestriction, Status
from kactors.scheduler.pod_info import PodInfo
from tests.scheduler.making import Surroundings, info

__all__ = ["answers", "binding", "bound", "claim", "csi", "uses", "volume"]


def answers(plugin: str, around: Surroundings, pod: PodInfo) -> dict[str, str] | str:
    """Return what one plugin says about each node: why not, or nothing.

    One text stands for all nodes: the refusal of PreFilter, ``skip``, or the error that ended
    the attempt.
    """
    names = ("PrioritySort", plugin, "DefaultBinder")
    framework = around.framework(Profile(multi_point=tuple(map(PluginChoice, names))))
    nodes = around.cache.snapshot().nodes
    state = CycleState()
    found = framework.run_pre_filter(state, pod, nodes)
    if isinstance(found, Status):
        return found.message
    assert not isinstance(found, NodeRestriction)
    if plugin in state.skip_filter:
        return "skip"
    try:
        refusals = {node.name: framework.run_filters(state, pod, node) for node in nodes}
    except CycleError as problem:
        return str(problem)
    return {name: "" if status is None else status.message for name, status in refusals.items()}


def uses(*claims: str, name: str = "pod", ephemeral: bool = False, **arguments: Any) -> PodInfo:
    """Return a pod that uses claims."""
    if ephemeral:
        volumes: list[Object] = [{"name": claim, "ephemeral": {}} for claim in claims]
    else:
        volumes = [
            {"name": claim, "persistentVolumeClaim": {"claimName": claim}} for claim in claims
        ]
    return info(name, volumes=volumes, **arguments)


def claim(
    name: str,
    *,
    of_class: str | None = "late",
    size: str = "1Gi",
    modes: tuple[str, ...] = ("ReadWriteOnce",),
    annotations: Object | None = None,
    status: Object | None = None,
    metadata: Object | None = None,
    **spec: Any,
) -> Object:
    """Return a claim without a volume."""
    metadata = {"name": name, "namespace": "default", "uid": name, **(metadata or {})}
    if annotations:
        metadata["annotations"] = annotations
    wanted = {"requests": {"storage": size}}
    found = {"accessModes": list(modes), "resources": wanted, **spec}
    if of_class is not None:
        found["storageClassName"] = of_class
    return {"metadata": metadata, "spec": found, "status": status or {}}


def bound(name: str, volume_name: str, **more: Any) -> Object:
    """Return a claim that has its volume."""
    notes = {"pv.kubernetes.io/bind-completed": "yes"}
    return claim(name, annotations=notes, volumeName=volume_name, **more)


def volume(
    name: str,
    *,
    size: str = "1Gi",
    of_class: str = "late",
    labels: dict[str, str] | None = None,
    on: tuple[str, ...] = (),
    phase: str = "Available",
    metadata: Object | None = None,
    **spec: Any,
) -> Object:
    """Return a volume; ``on`` names the hosts that reach it."""
    found: Object = {
        "capacity": {"storage": size},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": of_class,
        **spec,
    }
    if on:
        hosts = {"key": "kubernetes.io/hostname", "operator": "In", "values": list(on)}
        terms = [{"matchExpressions": [hosts]}]
        found["nodeAffinity"] = {"required": {"nodeSelectorTerms": terms}}
    meta = {"name": name, "labels": labels or {}, **(metadata or {})}
    return {"metadata": meta, "spec": found, "status": {"phase": phase}}


def csi(handle: str, driver: str = "disk.example.com") -> Object:
    """Return the source of a volume that a driver attaches."""
    return {"csi": {"driver": driver, "volumeHandle": handle}}


def binding(name: str, mode: str, provisioner: str = "disk.example.com", **more: Any) -> Object:
    """Return a storage class."""
    made = {"metadata": {"name": name}, "provisioner": provisioner, **more}
    return {**made, "volumeBindingMode": mode} if mode else made
