"""The ``PodStatus`` of one pod, computed from its containers.

Source: kubernetes pkg/kubelet/kubelet_pods.go (generateAPIPodStatus, getPhase),
pkg/kubelet/status/status_manager.go (mergePodStatus, TerminatePod).
"""

from collections.abc import Mapping, Sequence
from operator import itemgetter

from kactors.api.features import MINOR
from kactors.api.meta import generation_of, get_condition
from kactors.api.objects import Object
from kactors.api.pods import should_restart
from kactors.api.qos import qos_class
from kactors.api.times import format_time
from kactors.interpreter import classes
from kactors.node.pods.admission import Rejection
from kactors.node.pods.conditions import (
    ALL_RESTARTING,
    condition_of,
    observed,
    pod_conditions,
)
from kactors.node.pods.container_status import (
    RESTARTING_ALL,
    Waiting,
    container_status,
    mark_lost,
)
from kactors.node.pods.containers import PodRuntime, is_sidecar, restarts_all
from kactors.node.pods.probes import ProbeResults

TERMINAL = ("Succeeded", "Failed")

STATUSES = ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")
"""The lists of container statuses in a ``PodStatus``."""

DEADLINE_EXCEEDED = "DeadlineExceeded"
DISRUPTION = "DisruptionTarget"
TERMINATED_BY_KUBELET = "TerminationByKubelet"


@classes.frozen
class PodFailure:
    """The reason why a whole pod fails: a rejection, an eviction or its deadline.

    Attributes:
        reason, message: the reason and the message of the pod's status.
        disruption: whether the kubelet terminates the pod because of the node, as in an eviction.
            The pod then gets the condition ``DisruptionTarget``.
    """

    reason: str
    message: str
    disruption: bool = False


def is_terminal(status: Object) -> bool:
    """Return whether a ``PodStatus`` is final."""
    return status.get("phase") in TERMINAL


def pod_phase(
    pod: Object,
    init: Sequence[Object],
    containers: Sequence[Object],
    *,
    initialised: bool = False,
    terminated: bool = False,
) -> str:
    """Return the phase of a pod, which follows from its container statuses.

    Args:
        pod: the pod, of which the spec is used.
        init: the statuses of the init containers, in order.
        initialised: whether a container was started in the present sandbox; after that, a
            restarting sidecar does not make the pod ``Pending``.
        terminated: whether the pod was terminated, so that no container will be started.
    """
    spec = pod["spec"]
    pending = running = False
    for container, status in zip(spec.get("initContainers") or (), init, strict=True):
        termination = _last_termination(status)
        is_running = "running" in status["state"]
        if is_sidecar(container):
            is_starting = is_running and not status.get("started") and not initialised
            never_ran = not is_running and termination is None
            running |= is_running
            pending |= is_starting or never_ran
        elif is_running or termination is None:
            pending = True
        elif termination["exitCode"] != 0 and not _will_restart(pod, container, termination):
            return "Failed"
    stopped = []
    for container, status in zip(spec["containers"], containers, strict=True):
        if "running" in status["state"]:
            running = True
        elif (termination := _last_termination(status)) is None:
            pending = True
        else:
            stopped.append((container, termination))
    if pending:
        return "Failed" if terminated else "Pending"
    if running or (not terminated and any(_will_restart(pod, *pair) for pair in stopped)):
        return "Running"
    codes = [
        (container["state"].get("terminated") or {}).get("exitCode") for container in containers
    ]
    return "Succeeded" if all(code == 0 for code in codes) else "Failed"


def _phase_of(
    pod: Object,
    runtime: PodRuntime,
    init: Sequence[Object],
    containers: Sequence[Object],
    *,
    terminated: bool,
) -> str:
    started = any(runtime.current(container["name"]) for container in pod["spec"]["containers"])
    phase = pod_phase(pod, init, containers, initialised=started, terminated=terminated)
    if phase in TERMINAL and not terminated and restarts_all(pod, runtime) is not None:
        return "Running"  # its containers have ended so that all can start anew
    return phase


def _last_termination(status: Object) -> Object | None:
    """Return the last termination state of a stopped container; ``None`` if it never ran."""
    state = status["state"] if "terminated" in status["state"] else status.get("lastState") or {}
    termination: Object | None = state.get("terminated")
    return termination


def _will_restart(pod: Object, container: Object, termination: Object) -> bool:
    return termination.get("reason") == RESTARTING_ALL.reason or should_restart(
        pod, container, termination["exitCode"]
    )


def generate_pod_status(
    pod: Object,
    runtime: PodRuntime,
    probes: ProbeResults,
    *,
    old: Object,
    now_ns: int,
    host_ip: str,
    waiting: Mapping[str, Waiting] | None = None,
    failure: PodFailure | None = None,
    over: bool = False,
    minor: int = MINOR,
) -> Object:
    """Return the ``PodStatus`` of a pod on this node.

    A pod is reported as failed only when none of its containers runs, because its controller may
    then create another one. Source: ``mergePodStatus``.

    Args:
        runtime: the pod's sandbox and containers in the runtime.
        old: the previously reported status, which is never reverted.
        now_ns: the host's wall clock.
        host_ip: the node's address; for dual-stack nodes both, separated by a comma.
        waiting: the reasons why containers are waiting; see `container_status`.
        failure: the reason for a failure of the whole pod, if any.
        over: whether the pod was terminated: no container is running or will be started.
        minor: the second number of the cluster's release.
    """
    init, containers, ephemeral = _container_statuses(pod, runtime, probes, old, waiting or {})
    phase = _phase_of(pod, runtime, init, containers, terminated=over)
    if over:
        mark_lost(init, containers, sidecar_started=_last_sidecar_started(pod, old))
    becomes_terminal = (failure is not None or phase in TERMINAL) and not is_terminal(old)
    # The pod's outcome is decided, but some of its containers still run.
    terminating = becomes_terminal and bool(runtime.running)
    if failure is not None and not (terminating and failure.disruption):
        # Upstream lets the exit codes decide, except after a deadline. Those of simulated
        # containers are only assumed, and must not turn an interrupted Job into a complete one.
        is_real = all(container.is_real for container in runtime.latest.values())
        if phase != "Succeeded" or not is_real or failure.reason == DEADLINE_EXCEEDED:
            phase = "Failed"
    if is_terminal(old):
        phase = old["phase"]  # A terminal phase never changes.
    status: Object = {
        "phase": phase,
        "hostIP": host_ip.partition(",")[0],
        "hostIPs": [{"ip": ip} for ip in host_ip.split(",")],
        "startTime": old.get("startTime") or format_time(now_ns),
        "qosClass": old.get("qosClass") or qos_class(pod),
        "containerStatuses": containers,
    }
    if init:
        status["initContainerStatuses"] = init
    if ephemeral:
        status["ephemeralContainerStatuses"] = sorted(ephemeral, key=itemgetter("name"))
    if generation_of(pod):
        status["observedGeneration"] = generation_of(pod)
    _add_addresses(status, pod, runtime, old)
    if failure is not None and not terminating and phase == "Failed":
        status["reason"], status["message"] = failure.reason, failure.message
    elif old.get("phase") == status["phase"]:
        status.update({name: old[name] for name in ("reason", "message") if name in old})
    status["conditions"] = pod_conditions(pod, status, runtime, old, format_time(now_ns), minor)
    containers.sort(key=itemgetter("name"))  # only now: conditions name them in the spec's order
    # The phase stays until all containers have stopped. The scheduler would give their resources to
    # a pod that this node then rejects (https://github.com/kubernetes/kubernetes/issues/106884).
    if terminating and is_terminal(status):
        status["phase"] = old.get("phase") or "Pending"
    if failure is not None and failure.disruption and not terminating:
        details = {"reason": TERMINATED_BY_KUBELET, "message": failure.message}
        conditions = [
            condition for condition in status["conditions"] if condition["type"] != DISRUPTION
        ]
        condition = condition_of(DISRUPTION, True, details, old, format_time(now_ns))
        status["conditions"] = [*conditions, observed(condition, pod)]
    return status


def _add_addresses(status: Object, pod: Object, runtime: PodRuntime, old: Object) -> None:
    if runtime.sandbox is not None:
        ips = runtime.sandbox.ips
        status["podIP"], status["podIPs"] = ips[0], [{"ip": ip} for ip in ips]
    elif pod["spec"].get("hostNetwork"):
        status["podIP"], status["podIPs"] = status["hostIP"], status["hostIPs"]
    # A finished pod keeps its last address in the status, as upstream's does, though the address
    # may be reused.
    elif is_terminal(status) and old.get("podIP"):
        status["podIP"], status["podIPs"] = old["podIP"], old["podIPs"]


def _last_sidecar_started(pod: Object, old: Object) -> bool | None:
    """Return whether the last init container had started; None unless it is a sidecar."""
    specs = pod["spec"].get("initContainers") or ()
    if not specs or not is_sidecar(specs[-1]):
        return None
    return any(status.get("started") for status in (old.get("initContainerStatuses") or [])[-1:])


def _container_statuses(
    pod: Object,
    runtime: PodRuntime,
    probes: ProbeResults,
    old: Object,
    waiting: Mapping[str, Waiting],
) -> tuple[list[Object], list[Object], list[Object]]:
    """Return the statuses of init containers, containers and ephemeral containers."""
    spec = pod["spec"]
    reasons = dict(waiting)
    # The empty name holds the reason for containers that have none of their own.
    reasons.setdefault(
        "", Waiting("PodInitializing" if spec.get("initContainers") else "ContainerCreating")
    )
    if (get_condition({"status": old}, ALL_RESTARTING) or {}).get("status") == "True":
        reasons[""] = RESTARTING_ALL
    previous: dict[str, Object] = {
        container["name"]: container for name in STATUSES for container in old.get(name) or ()
    }
    init, containers = (
        [
            container_status(pod, container, runtime, probes, previous, reasons)
            for container in spec.get(field) or ()
        ]
        for field in ("initContainers", "containers")
    )
    for init_spec, init_status in zip(spec.get("initContainers") or (), init, strict=True):
        if not is_sidecar(init_spec):
            termination = init_status["state"].get("terminated") or {}
            init_status["ready"] = termination.get("exitCode") == 0
    ephemeral = [
        _ephemeral_status(pod, container, runtime, previous, reasons)
        for container in spec.get("ephemeralContainers") or ()
    ]
    return init, containers, ephemeral


def rejected_pod_status(pod: Object, rejection: Rejection, old: Object, now_ns: int) -> Object:
    """Return the ``PodStatus`` of a rejected pod, which has no containers, addresses or conditions.

    Source: kubernetes pkg/kubelet/kubelet.go (rejectPod), status/status_manager.go
    (mergePodStatus).
    """
    return {
        "phase": "Failed",
        "reason": rejection.reason,
        "message": f"Pod was rejected: {rejection.message}",
        "startTime": old.get("startTime") or format_time(now_ns),
        "qosClass": qos_class(pod),
        "conditions": [],
    }


def _ephemeral_status(
    pod: Object,
    container: Object,
    runtime: PodRuntime,
    before: Mapping[str, Object],
    waiting: Mapping[str, Waiting],
) -> Object:
    """Return the status of an ephemeral container, which is never restarted or ready."""
    once = {**container, "restartPolicy": "Never"}
    status = container_status(pod, once, runtime, {}, before, waiting)
    del status["started"]
    return {**status, "ready": False}
