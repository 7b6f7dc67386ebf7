"""The conditions of a pod that the kubelet owns, from its phase and its containers.

Source: kubernetes pkg/kubelet/status/generate.go, pkg/kubelet/kubelet_pods.go
(generateAPIPodStatus).
"""

from collections.abc import Mapping
from typing import Any, Final

from kactors.api.features import enabled
from kactors.api.meta import generation_of, get_condition
from kactors.api.objects import Object
from kactors.api.pods import RESTART_ALL, all_containers, could_restart_all, matching_action
from kactors.node.pods.containers import PodRuntime, is_sidecar

SCHEDULED: Final = "PodScheduled"
ALL_RESTARTING = "AllContainersRestarting"

OWN_CONDITIONS = (
    "PodReadyToStartContainers",
    "Initialized",
    "Ready",
    "ContainersReady",
    SCHEDULED,
    ALL_RESTARTING,
)
"""The types of conditions that the kubelet owns."""

_REASONS: Final = {"Succeeded": "PodCompleted", "Failed": "PodFailed"}


def pod_conditions(
    pod: Object, status: Object, runtime: PodRuntime, old: Object, now: str, minor: int
) -> list[Object]:
    """Return all conditions of a pod: the kubelet's, then those of other components.

    Args:
        status: the status, with phase and container statuses.
        runtime: the pod's sandbox and containers in the runtime.
        old: the previously reported status.
        now: the time, in the format of the API.
        minor: the second number of the cluster's release.
    """
    completed = {"reason": _REASONS["Succeeded"]} if status["phase"] == "Succeeded" else {}
    incomplete = _incomplete(pod, status, old)
    unready = _unready(pod, status)
    gate = {} if unready else _readiness_gate_problem(pod, old)
    sandbox = runtime.sandbox is not None and runtime.sandbox.ready
    no_sandbox = {}
    if not sandbox and enabled("SandboxConditionReason", minor):
        message = "no pod sandbox exists" if runtime.sandbox is None else "pod sandbox is not ready"
        no_sandbox = {"reason": "PodSandboxNotReady", "message": message}
    own_conditions = [
        condition_of("PodReadyToStartContainers", sandbox, no_sandbox, old, now),
        condition_of("Initialized", not incomplete, incomplete or completed, old, now),
        condition_of("Ready", not unready and not gate, unready or gate, old, now),
        condition_of("ContainersReady", not unready, unready, old, now),
        condition_of(SCHEDULED, True, {}, old, now),
    ]
    if could_restart_all(pod):
        restarting, why = _all_restarting(pod, status, runtime, old)
        own_conditions.append(condition_of(ALL_RESTARTING, restarting, why, old, now))
    others = [
        condition
        for condition in old.get("conditions") or ()
        if condition["type"] not in OWN_CONDITIONS
    ]
    return [*(observed(condition, pod) for condition in own_conditions), *others]


def observed(condition: Object, pod: Object) -> Object:
    """Return a condition with the pod's generation."""
    generation = generation_of(pod)
    return {**condition, "observedGeneration": generation} if generation else condition


def _incomplete(pod: Object, status: Object, old: Object) -> Object:
    """Return reason and message if a pod is not initialised; empty if it is.

    Source: ``GeneratePodInitializedCondition``.
    """
    before = get_condition({"status": old}, "Initialized") or {}
    if (
        status["phase"] == "Succeeded"
        or before.get("status") == "True"
        or any(
            "waiting" not in container["state"] or container["lastState"]
            for container in status["containerStatuses"]
        )
    ):
        return {}
    specs, init = pod["spec"].get("initContainers") or (), status.get("initContainerStatuses") or ()
    lacking = [
        container["name"]
        for spec, container in zip(specs, init, strict=True)
        if not (container.get("started") if is_sidecar(spec) else container["ready"])
    ]
    if not lacking:
        return {}
    message = f"containers with incomplete status: [{' '.join(lacking)}]"
    return {"reason": "ContainersNotInitialized", "message": message}


def _unready(pod: Object, status: Object) -> Object:
    """Return reason and message if containers are not ready; empty if all are.

    Source: ``GenerateContainersReadyCondition``.
    """
    if status["phase"] in _REASONS:
        return {"reason": _REASONS[status["phase"]]}
    specs, init = pod["spec"].get("initContainers") or (), status.get("initContainerStatuses") or ()
    sidecars = [container for spec, container in zip(specs, init, strict=True) if is_sidecar(spec)]
    unready = [
        container["name"]
        for container in (*sidecars, *status["containerStatuses"])
        if not container["ready"]
    ]
    if not unready:
        return {}
    message = f"containers with unready status: [{' '.join(unready)}]"
    return {"reason": "ContainersNotReady", "message": message}


def _all_restarting(
    pod: Object, status: Object, runtime: PodRuntime, old: Object
) -> tuple[bool, Object]:
    """Return whether all containers are being restarted, with reason and message."""
    if status["phase"] in _REASONS:
        return False, {"reason": _REASONS[status["phase"]]}
    starts = [
        (container, runtime.latest.get(container["name"])) for container in all_containers(pod)
    ]
    there = [(spec, start) for spec, start in starts if start is not None]
    before = get_condition({"status": old}, ALL_RESTARTING) or {}
    if there and (
        before.get("status") == "True"
        or any(
            not start.running and matching_action(spec, start.exit_code) == RESTART_ALL
            for spec, start in there
        )
    ):
        message = "container exited with restart policy rule"
        return True, {"reason": "RestartAllContainersStarted", "message": message}
    return False, {}


def _readiness_gate_problem(pod: Object, old: Object) -> Object:
    """Return reason and message if a readiness gate is not satisfied; empty if all are."""
    open_gates = []
    for gate in pod["spec"].get("readinessGates") or ():
        kind = gate["conditionType"]
        condition = get_condition({"status": old}, kind)
        if condition is None:
            open_gates.append(
                f'corresponding condition of pod readiness gate "{kind}" does not exist.'
            )
        elif (value := condition.get("status")) != "True":
            open_gates.append(
                f'the status of pod readiness gate "{kind}" is not "True", but {value}'
            )
    if not open_gates:
        return {}
    return {"reason": "ReadinessGatesNotReady", "message": ", ".join(open_gates)}


def condition_of(kind: str, holds: bool, why: Mapping[str, Any], old: Object, now: str) -> Object:
    """Return a condition; its transition time only changes with its status."""
    status = "True" if holds else "False"
    before = get_condition({"status": old}, kind) or {}
    since = before.get("lastTransitionTime") if before.get("status") == status else None
    return {
        "type": kind,
        "status": status,
        "lastTransitionTime": since or now,
        **why,
    }
