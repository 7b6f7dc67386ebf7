"""The number of pods that a manifest asks for, by which commands refuse absurd sizes at once."""

from typing import Any, Final

from kactors.api.objects import Object

PODS_MAX: Final = 150_000
"""The most pods that Kubernetes supports in one cluster."""

_REPLICATED: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")


def initial_pods(obj: Object, nodes: int = 1) -> int:
    """Return the number of pods that an object wants to run at the same time, from the start.

    The object need not be valid: a count that is not a number has its default.

    Example:
        >>> initial_pods({"kind": "Job", "spec": {"parallelism": 50, "completions": 3}})
        3
    """
    kind, spec = obj.get("kind"), obj.get("spec")
    if not isinstance(spec, dict) or (kind in ("Job", "CronJob") and spec.get("suspend")):
        return 0
    if kind == "CronJob" and isinstance(template := spec.get("jobTemplate"), dict):
        return initial_pods({**template, "kind": "Job"})
    if kind == "Job":
        parallelism = _count(spec.get("parallelism"), 1)
        return min(parallelism, _count(spec.get("completions"), parallelism))
    if kind == "HorizontalPodAutoscaler":
        return _count(spec.get("minReplicas"), 1)
    if kind in _REPLICATED:
        return _count(spec.get("replicas"), 1)
    return nodes if kind == "DaemonSet" else int(kind == "Pod")


def _count(value: Any, default: int) -> int:
    # Counts have 32 bits. Larger ones are limited, so that messages can print their sum.
    return int(min(value, 2**63)) if isinstance(value, int | float) and value >= 0 else default
