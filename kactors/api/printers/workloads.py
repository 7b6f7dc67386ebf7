"""Pods and the workloads that create them, as rows."""

from collections.abc import Sequence

import attrs

from kactors.api.errors import MalformedSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import get_condition, is_being_deleted, is_true, owner_of_controller
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.printers.columns import (
    AGE,
    NAME,
    NONE,
    Cell,
    Column,
    Table,
    at,
    containers,
    human_duration,
    images,
    joined,
    labels_text,
    number,
    since,
    wide,
)
from kactors.api.times import parse_time

_TEMPLATE = ("spec", "template")
_JOB_TEMPLATE = ("spec", "jobTemplate", "spec", "template")


#: The conditions that determine a Job's printed status, by precedence.
_JOB_CONDITIONS = ("Suspended", "FailureTarget", "SuccessCriteriaMet")


def selector(*path: str) -> Cell:
    """Return a cell function for a label selector; it returns `NONE` if everything is selected."""

    def selector_cell(obj: Object, now_ns: int) -> str:
        del now_ns
        selector = field(obj, *path, default={})
        parts = [
            (key, f"{key}={value}") for key, value in (selector.get("matchLabels") or {}).items()
        ]
        more = {"matchExpressions": selector.get("matchExpressions") or []}
        try:
            expressions = LabelSelector.from_object(more).requirements
        except MalformedSelector:
            return "<error>"
        parts += [(expression.key, str(expression)) for expression in expressions]
        return joined(text for _, text in sorted(parts, key=lambda part: part[0]))

    return selector_cell


def _ratio_cell(part: tuple[str, ...], whole: tuple[str, ...]) -> Cell:
    def ratio_cell(obj: Object, now_ns: int) -> str:
        del now_ns
        return f"{field(obj, *part, default=0)}/{field(obj, *whole, default=0)}"

    return ratio_cell


def _job_status_cell(job: Object, now_ns: int) -> str:
    del now_ns
    for condition in ("Complete", "Failed"):
        if is_true(job, condition):
            return condition
    if is_being_deleted(job):
        return "Terminating"
    return next((condition for condition in _JOB_CONDITIONS if is_true(job, condition)), "Running")


def _completions_cell(job: Object, now_ns: int) -> str:
    del now_ns
    succeeded = field(job, "status", "succeeded", default=0)
    wanted = field(job, "spec", "completions")
    if wanted is not None:
        return f"{succeeded}/{wanted}"
    parallel = field(job, "spec", "parallelism", default=0)
    return f"{succeeded}/1 of {parallel}" if parallel > 1 else f"{succeeded}/1"


def _duration_cell(job: Object, now_ns: int) -> str:
    started = field(job, "status", "startTime")
    if started is None:
        return ""
    completed = field(job, "status", "completionTime")
    end = now_ns if completed is None else parse_time(completed)
    return human_duration(end - parse_time(started))


def _last_schedule_cell(job: Object, now_ns: int) -> str:
    last = field(job, "status", "lastScheduleTime")
    return "<none>" if last is None else since(last, now_ns)


def _suspend_cell(job: Object, now_ns: int) -> str:
    del now_ns
    return str(field(job, "spec", "suspend", default="<unset>"))


def _controller_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    owner = owner_of_controller(obj)
    if owner is None:
        return NONE
    group = owner["apiVersion"].rpartition("/")[0]
    return f"{owner['kind'].lower()}{'.' if group else ''}{group}/{owner['name']}"


#: Columns of all that have a template for pods.
_CONTAINERS: Table = (
    wide("Containers", containers(*_TEMPLATE)),
    wide("Images", images(*_TEMPLATE)),
)
_WIDE: Table = (*_CONTAINERS, wide("Selector", selector("spec", "selector")))
_REPLICAS: Table = (
    number("Desired", at("spec", "replicas", default=0)),
    number("Current", at("status", "replicas", default=0)),
    number("Ready", at("status", "readyReplicas", default=0)),
)


DEPLOYMENT: Table = (
    NAME,
    Column("Ready", _ratio_cell(("status", "readyReplicas"), ("spec", "replicas"))),
    Column("Up-to-date", at("status", "updatedReplicas", default=0)),
    Column("Available", at("status", "availableReplicas", default=0)),
    AGE,
    *_WIDE,
)


REPLICATION_CONTROLLER: Table = (
    NAME,
    *_REPLICAS,
    AGE,
    *_CONTAINERS,
    wide("Selector", lambda obj, _: labels_text(field(obj, "spec", "selector"))),
)


POD_TEMPLATE: Table = (
    NAME,
    Column("Containers", containers("template")),
    Column("Images", images("template")),
    Column("Pod Labels", lambda obj, _: labels_text(field(obj, "template", "metadata", "labels"))),
)


REPLICA_SET: Table = (
    NAME,
    *_REPLICAS,
    AGE,
    *_WIDE,
)


STATEFUL_SET: Table = (
    NAME,
    Column("Ready", _ratio_cell(("status", "readyReplicas"), ("spec", "replicas"))),
    AGE,
    *_CONTAINERS,
)


DAEMON_SET: Table = (
    NAME,
    number("Desired", at("status", "desiredNumberScheduled", default=0)),
    number("Current", at("status", "currentNumberScheduled", default=0)),
    number("Ready", at("status", "numberReady", default=0)),
    number("Up-to-date", at("status", "updatedNumberScheduled", default=0)),
    number("Available", at("status", "numberAvailable", default=0)),
    Column(
        "Node Selector",
        lambda obj, _: labels_text(field(obj, "spec", "template", "spec", "nodeSelector")),
    ),
    AGE,
    *_WIDE,
)


CONTROLLER_REVISION: Table = (
    NAME,
    Column("Controller", _controller_cell),
    Column("Revision", at("revision", default=0)),
    AGE,
)


JOB: Table = (
    NAME,
    Column("Status", _job_status_cell),
    Column("Completions", _completions_cell),
    Column("Duration", _duration_cell),
    AGE,
    *_WIDE,
)


CRON_JOB: Table = (
    NAME,
    Column("Schedule", at("spec", "schedule")),
    Column("Timezone", at("spec", "timeZone")),
    Column("Suspend", _suspend_cell, type="boolean"),
    number("Active", lambda obj, _: len(field(obj, "status", "active", default=()))),
    Column("Last Schedule", _last_schedule_cell),
    AGE,
    wide("Containers", containers(*_JOB_TEMPLATE)),
    wide("Images", images(*_JOB_TEMPLATE)),
    wide("Selector", selector("spec", "jobTemplate", "spec", "selector")),
)


SCALE: Table = (
    attrs.evolve(NAME, format=""),
    number("Desired", at("spec", "replicas", default=0)),
    number("Available", at("status", "replicas", default=0)),
    AGE,
)
"""Of the subresource, whatever it scales."""


_ENDED = {"Succeeded": "The pod has completed successfully.", "Failed": "The pod failed."}


def row_conditions(obj: Object) -> list[Object]:
    """Return the conditions of a table row, which mark pods that have ended.

    Source: kubernetes pkg/printers/internalversion/printers.go, ``printPod``.
    """
    phase = field(obj, "status", "phase")
    if obj.get("kind") != "Pod" or phase not in _ENDED:
        return []
    return [{"type": "Completed", "status": "True", "reason": phase, "message": _ENDED[phase]}]


@attrs.define
class _Summary:
    """The summary of a pod in one line.

    Attributes:
        reason: the state in one word.
        ready, total: the numbers of ready and of all containers.
        restarts: the restarts of containers.
        restarted: the time of the failure before the latest restart; empty without restarts.
    """

    reason: str
    total: int
    ready: int = 0
    restarts: int = 0
    restarted: str = ""

    def count(self, status: Object) -> None:
        """Add the restarts of a container."""
        self.restarts += status.get("restartCount") or 0
        finished = field(status, "lastState", "terminated", "finishedAt", default="")
        self.restarted = max(self.restarted, finished)


def _summarize_pod(pod: Object) -> _Summary:
    status: Object = pod.get("status") or {}
    spec: Object = pod.get("spec") or {}
    sidecars = [
        container["name"]
        for container in spec.get("initContainers") or ()
        if container.get("restartPolicy") == "Always"
    ]
    total = len(spec.get("containers") or ()) + len(sidecars)
    summary = _Summary(status.get("reason") or status.get("phase") or "Unknown", total)
    scheduled = get_condition(pod, "PodScheduled")
    if scheduled is not None and scheduled.get("reason") == "SchedulingGated":
        summary.reason = "SchedulingGated"
    initializing = _look_at_init_containers(summary, pod, sidecars)
    if not initializing or is_true(pod, "Initialized"):
        _summarize_containers(summary, pod)
    if is_being_deleted(pod):
        if status.get("reason") == "NodeLost":
            summary.reason = "Unknown"
        elif not is_terminal(pod):
            summary.reason = "Terminating"
    return summary


def _look_at_init_containers(summary: _Summary, pod: Object, sidecars: Sequence[str]) -> bool:
    """Find the first unfinished init container and describe it; return whether there is one."""
    statuses = field(pod, "status", "initContainerStatuses", default=())
    before = _Summary("", 0)
    for index, status in enumerate(statuses):
        sidecar = status["name"] in sidecars
        (summary if sidecar else before).count(status)
        state: Object = status.get("state") or {}
        terminated, waiting = state.get("terminated"), state.get("waiting") or {}
        if terminated is not None and not terminated.get("exitCode"):
            continue
        if sidecar and status.get("started"):
            summary.ready += bool(status.get("ready"))
            continue
        if terminated is not None:
            summary.reason = f"Init:{_termination_reason(terminated)}"
        elif waiting.get("reason") and waiting["reason"] != "PodInitializing":
            summary.reason = f"Init:{waiting['reason']}"
        else:
            summary.reason = f"Init:{index}/{len(field(pod, 'spec', 'initContainers', default=()))}"
        if not is_true(pod, "Initialized"):
            summary.restarts += before.restarts
            summary.restarted = max(summary.restarted, before.restarted)
        return True
    return False


def _summarize_containers(summary: _Summary, pod: Object) -> None:
    runs, failure = False, ""
    for status in reversed(field(pod, "status", "containerStatuses", default=[])):
        summary.count(status)
        state: Object = status.get("state") or {}
        if reason := field(state, "waiting", "reason", default=""):
            summary.reason = reason
        elif (terminated := state.get("terminated")) is not None:
            summary.reason = _termination_reason(terminated)
            failure = summary.reason if terminated.get("exitCode") else failure
        elif status.get("ready") and state.get("running") is not None:
            runs = True
            summary.ready += 1
    if summary.reason == "Completed":
        if runs and is_true(pod, "Ready"):
            summary.reason = "Running"
        else:
            summary.reason = failure or ("NotReady" if runs else summary.reason)


def _termination_reason(terminated: Object) -> str:
    if reason := terminated.get("reason"):
        return str(reason)
    if signal := terminated.get("signal"):
        return f"Signal:{signal}"
    return f"ExitCode:{terminated.get('exitCode', 0)}"


def _ready_cell(pod: Object, now_ns: int) -> str:
    del now_ns
    summary = _summarize_pod(pod)
    return f"{summary.ready}/{summary.total}"


def _pod_status_cell(pod: Object, now_ns: int) -> str:
    del now_ns
    return _summarize_pod(pod).reason


def _restarts_cell(pod: Object, now_ns: int) -> str:
    summary = _summarize_pod(pod)
    if not summary.restarts or not summary.restarted:
        return str(summary.restarts)
    return f"{summary.restarts} ({since(summary.restarted, now_ns)} ago)"


def _readiness_gates_cell(pod: Object, now_ns: int) -> str:
    del now_ns
    gates = field(pod, "spec", "readinessGates", default=())
    if not gates:
        return NONE
    return f"{sum(is_true(pod, gate['conditionType']) for gate in gates)}/{len(gates)}"


def _ip_cell(pod: Object, now_ns: int) -> str:
    del now_ns
    addresses = field(pod, "status", "podIPs", default=())
    address = addresses[0].get("ip") if addresses else field(pod, "status", "podIP")
    return address or NONE


POD: Table = (
    NAME,
    Column("Ready", _ready_cell),
    Column("Status", _pod_status_cell),
    Column("Restarts", _restarts_cell),
    AGE,
    wide("IP", _ip_cell),
    wide("Node", at("spec", "nodeName")),
    wide("Nominated Node", at("status", "nominatedNodeName")),
    wide("Readiness Gates", _readiness_gates_cell),
)
