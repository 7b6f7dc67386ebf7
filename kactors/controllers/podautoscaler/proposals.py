"""Proposals: what each metric of an autoscaler asks for, with its status or its problem.

Source: kubernetes pkg/controller/podautoscaler/horizontal.go, computeReplicasForMetric.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from kactors.api.labels import LabelSelector
from kactors.api.objects import Object
from kactors.api.quantity import Format, Quantity, milli_value
from kactors.controllers.fields import selector_text
from kactors.controllers.podautoscaler.metrics import Metrics
from kactors.controllers.podautoscaler.replica_calculator import (
    MetricsError,
    Proposal,
    Tolerances,
    average_replicas,
    group_pods,
    ratio_replicas,
    requests_of,
    usage_replicas,
    utilization_replicas,
)
from kactors.interpreter import classes

_MILLI: Final = 1_000_000


@classes.frozen
class ScaleTarget:
    """The present state of the target of an autoscaler.

    Attributes:
        namespace: the namespace of both.
        pods: the selector of the pods.
        wanted: ``spec.replicas`` of its scale.
        present: ``status.replicas`` of its scale.
        now_ns: nanoseconds since 1970.
        swaps_message: whether errors of object metrics have their words in the order of 1.36.
    """

    namespace: str
    selector: LabelSelector
    pods: Sequence[Object]
    wanted: int
    present: int
    tolerances: Tolerances
    now_ns: int
    swaps_message: bool = False


@classes.frozen
class MetricResult:
    """The result of one metric: replicas, its name in events, and its entry in the status."""

    replicas: int
    name: str
    status: Object


@classes.frozen
class Failed:
    """The error of one metric.

    Attributes:
        reason: the reason of the event and the condition.
        cause: the description of the error.
        message: the same in the summary of all metrics.
    """

    reason: str
    cause: str
    message: str


async def propose(metrics: Metrics, target: ScaleTarget, spec: Object) -> MetricResult | Failed:
    """Return the result for one entry of ``spec.metrics``."""
    kind: str = spec["type"]
    work, reason, described = _SOURCES[kind]
    part: Object = spec[kind[0].lower() + kind[1:]]
    try:
        return await work(metrics, target, part)
    except MetricsError as problem:
        message = f"failed to get {described(part)} value: {problem.context}{problem}"
        return Failed(reason, str(problem), message)


def _quantity_text(thousandths: int, *, binary: bool = False) -> str:
    return str(Quantity(thousandths * _MILLI, Format.BINARY if binary else Format.DECIMAL))


async def _propose_for_resource(
    metrics: Metrics, target: ScaleTarget, part: Object
) -> MetricResult:
    proposal, name, current = await _used(metrics, target, part, "")
    status = {"name": part["name"], "current": current}
    return MetricResult(proposal.replicas, name, {"type": "Resource", "resource": status})


async def _propose_for_container(
    metrics: Metrics, target: ScaleTarget, part: Object
) -> MetricResult:
    proposal, name, current = await _used(metrics, target, part, part["container"])
    name = name.replace(" resource utilization", " container resource utilization")
    status = {"name": part["name"], "container": part["container"], "current": current}
    return MetricResult(
        proposal.replicas, name, {"type": "ContainerResource", "containerResource": status}
    )


async def _used(
    metrics: Metrics, target: ScaleTarget, part: Object, container: str
) -> tuple[Proposal, str, Object]:
    """Return the replicas that follow from the resource usage of pods.

    Source: ``computeStatusForResourceMetricGeneric``.
    """
    resource, wanted = part["name"], part["target"]
    average, share = wanted.get("averageValue"), wanted.get("averageUtilization")
    failure = f"failed to get {resource} {'usage' if average is not None else 'utilization'}"
    try:
        used = await metrics.used(resource, target.namespace, target.selector, container)
    except MetricsError as problem:
        raise MetricsError(
            f"{failure}: unable to get metrics for resource {resource}: {problem}"
        ) from problem
    try:
        _require_pods(target)
        groups = group_pods(target.pods, used, resource, target.now_ns)
        if average is not None:
            goal = milli_value(average)
            proposal = usage_replicas(target.wanted, goal, target.tolerances, used, groups)
        else:
            requests = requests_of(target.pods, container, resource)
            proposal = utilization_replicas(
                target.wanted, share, target.tolerances, used, requests, groups
            )
    except MetricsError as problem:
        raise MetricsError(f"{failure}: {problem}") from problem
    current: Object = {"averageValue": _quantity_text(proposal.usage, binary=resource == "memory")}
    if proposal.utilization is None:
        return proposal, f"{resource} resource", current
    current["averageUtilization"] = proposal.utilization
    return proposal, f"{resource} resource utilization (percentage of request)", current


def _require_pods(target: ScaleTarget) -> None:
    if not target.pods:
        raise MetricsError("no pods returned by selector while calculating replica count")


async def _propose_for_pods(metrics: Metrics, target: ScaleTarget, part: Object) -> MetricResult:
    metric, goal = part["metric"], milli_value(part["target"]["averageValue"])
    try:
        by_pod = metrics.of_pods(metric["name"], target.namespace, target.selector)
    except MetricsError as problem:
        raise MetricsError(f"unable to get metric {metric['name']}: {problem}") from problem
    _require_pods(target)
    groups = group_pods(target.pods, by_pod, "", target.now_ns)
    proposal = usage_replicas(target.wanted, goal, target.tolerances, by_pod, groups)
    status = {"metric": metric, "current": {"averageValue": _quantity_text(proposal.usage)}}
    return MetricResult(
        proposal.replicas, f"pods metric {metric['name']}", {"type": "Pods", "pods": status}
    )


async def _propose_for_object(metrics: Metrics, target: ScaleTarget, part: Object) -> MetricResult:
    metric, described = part["metric"], part["describedObject"]
    # Only for this source does the type choose between the amounts.
    amount = {"Value": "value", "AverageValue": "averageValue"}.get(part["target"]["type"], "")
    if part["target"].get(amount) is None:
        cause = "neither a value target nor an average value target was set"
        raise MetricsError(f"invalid object metric source: {cause}")
    try:
        usage = await metrics.of_object(metric["name"], target.namespace, described)
    except MetricsError as problem:
        kind, name = described["kind"], described["name"]
        subject = f" on {kind} {target.namespace}/{name}: "
        if target.swaps_message:
            subject = f": {kind} on {target.namespace} {name}/"  # kubernetes/kubernetes#139029
        raise MetricsError(
            f"unable to get metric {metric['name']}{subject}{problem}",
            f"failed to get {metric['name']} object metric: " if amount == "averageValue" else "",
        ) from problem
    replicas, current = _shared(target, {amount: part["target"][amount]}, usage)
    name = f"{described['kind']} metric {metric['name']}"
    if "averageValue" in current:
        name = _external_name(metric)
    status = {"metric": metric, "describedObject": described, "current": current}
    return MetricResult(replicas, name, {"type": "Object", "object": status})


async def _propose_for_external(
    metrics: Metrics, target: ScaleTarget, part: Object
) -> MetricResult:
    metric = part["metric"]
    try:
        usage = metrics.external(metric["name"], target.namespace)
    except MetricsError as problem:
        selector = selector_text(metric["selector"]) if metric.get("selector") else "nil"
        kind = "{} external metric" if part["target"].get("averageValue") else "external metric {}"
        raise MetricsError(
            f"unable to get external metric {target.namespace}/{metric['name']}/{selector}: "
            f"{problem}",
            f"failed to get {kind.format(metric['name'])}: ",
        ) from problem
    replicas, current = _shared(target, part["target"], usage)
    status = {"metric": metric, "current": current}
    return MetricResult(replicas, _external_name(metric), {"type": "External", "external": status})


def _external_name(metric: Object) -> str:
    selector = metric.get("selector")
    return f"external metric {metric['name']}({selector_text(selector) if selector else 'nil'})"


def _shared(target: ScaleTarget, wanted: Object, usage: int) -> tuple[int, Object]:
    """Return the replicas for a value that all pods share, and its entry in the status."""
    if (average := wanted.get("averageValue")) is not None:
        proposal = average_replicas(target.present, usage, milli_value(average), target.tolerances)
        # Without replicas the total is reported; upstream divides by zero and reports -2**63.
        return proposal.replicas, {"averageValue": _quantity_text(proposal.usage)}
    ratio = usage / milli_value(wanted["value"])
    replicas = ratio_replicas(target.wanted, ratio, target.tolerances, target.pods)
    return replicas, {"value": _quantity_text(usage)}


_Work = Callable[[Metrics, ScaleTarget, Object], Awaitable[MetricResult]]
_SOURCES: Final[Mapping[str, tuple[_Work, str, Callable[[Object], str]]]] = {
    "Resource": (
        _propose_for_resource, "FailedGetResourceMetric",
        lambda part: f"{part['name']} resource metric"
    ),
    "ContainerResource": (
        _propose_for_container,
        "FailedGetContainerResourceMetric",
        lambda part: f"{part['container']} container metric",
    ),
    "Pods": (_propose_for_pods, "FailedGetPodsMetric", lambda _: "pods metric"),
    "Object": (_propose_for_object, "FailedGetObjectMetric", lambda _: "object metric"),
    "External": (
        _propose_for_external,
        "FailedGetExternalMetric",
        lambda part: f"{part['metric']['name']} external metric",
    ),
}  # fmt: skip
