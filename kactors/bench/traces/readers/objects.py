"""Prepares pods and nodes of a real cluster for a replay."""

from typing import Final

from kactors.api.meta import owner_of_controller
from kactors.api.objects import Object, field
from kactors.bench.notices import needless
from kactors.bench.traces.events import Notes
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.pod_info import PodInfo, volumes_of

#: What parsing raises for an object whose fields have the wrong types or values.
MALFORMED: Final = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)
_SPEC_FIELDS: Final = (
    "affinity",
    "hostNetwork",
    "nodeSelector",
    "overhead",
    "preemptionPolicy",
    "priority",
    "resources",
    "tolerations",
    "topologySpreadConstraints",
)
_CONTAINER_FIELDS: Final = ("name", "image", "ports", "resources", "restartPolicy")


def cause_of(problem: Exception) -> str:
    """Return in words why an object could not be parsed."""
    if isinstance(problem, KeyError):
        return f"the field {problem} is missing"
    if isinstance(problem, AttributeError | TypeError):
        return f"a field has the wrong type ({problem})"
    return str(problem) or "it ends too early"


def belongs_to_node(pod: Object) -> bool:
    """Return whether a pod is static or a DaemonSet's, so that no policy chooses its node."""
    owner = owner_of_controller(pod)
    return owner is not None and owner.get("kind") in {"DaemonSet", "Node"}


def replayed_pod(pod: Object, notes: Notes, line: int = 0) -> Object:
    """Return what the scheduler needs of a pod, without its node.

    Raises:
        KactorsError: a quantity or a selector is malformed; see also `MALFORMED`.
    """
    metadata, given = pod["metadata"], pod["spec"]
    spec = {name: given[name] for name in _SPEC_FIELDS if given.get(name) is not None}
    if "priority" in spec:
        spec["priority"] = int(spec["priority"])
        if (name := given.get("priorityClassName") or "").startswith("system-"):
            spec["priorityClassName"] = name  # an API server gives no other class such a priority
    for part in ("containers", "initContainers"):
        if given.get(part):
            spec[part] = [_container(container) for container in given[part]]
    ignored = {
        "volumes": volumes_of(given, metadata["name"]),
        "resource claims": given.get("resourceClaims"),
        "scheduling gates": given.get("schedulingGates"),
    }
    for part in filter(ignored.get, ignored):
        notes.add(
            needless(
                part,
                f"the {part} of a pod are ignored, so it may be scheduled more easily than in "
                "your cluster; allow for that in the results, as real waits may be longer",
            ),
            line,
        )
    if given.get("schedulingGroup"):
        text = (
            "a pod is scheduled without its group, whose size is unknown: record its PodGroup too"
        )
        notes.assume("no-group", text, line)
    if given.get("priorityClassName") and "priority" not in given:
        text = (
            "a pod has a PriorityClass whose value is unknown, and counts as priority 0: give it "
            "spec.priority"
        )
        notes.assume("priority-class", text, line)
    if given.get("schedulerName", "default-scheduler") != "default-scheduler":
        text = (
            "a pod of another scheduler is scheduled like all others; remove it from the trace "
            "if it should not count"
        )
        notes.assume("one-scheduler", text, line)
    result = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": str(metadata["name"]),
            "namespace": str(metadata.get("namespace") or "default"),
            "labels": dict(metadata.get("labels") or {}),
        },
        "spec": spec,
    }
    int(PodInfo.of(result).priority)  # fails now, with a line, rather than in the replay
    return result


def _container(container: Object) -> Object:
    kept = {name: container[name] for name in _CONTAINER_FIELDS if container.get(name)}
    if limits := field(container, "resources", "limits"):
        # A template does not have this default yet, which the API server gives to pods.
        requests = {**limits, **(container["resources"].get("requests") or {})}
        kept["resources"] = {"limits": limits, "requests": requests}
    return kept


def replayed_node(node: Object) -> Object:
    """Return what the scheduler needs of a node; raises as `replayed_pod` does."""
    metadata, status = node["metadata"], node.get("status") or {}
    amounts = status.get("allocatable") or status.get("capacity") or {}
    result = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": str(metadata["name"]), "labels": dict(metadata.get("labels") or {})},
        "spec": node.get("spec") or {},
        "status": {"capacity": amounts, "allocatable": amounts},
    }
    NodeFacts.of(result)
    return result
