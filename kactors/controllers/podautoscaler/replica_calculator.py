"""The calculation of replicas from one metric.

Source: kubernetes pkg/controller/podautoscaler/replica_calculator.go, metrics/utilization.go.
"""

from collections.abc import Callable, Mapping, Sequence
from math import ceil
from typing import Final

from kactors.api.meta import get_condition, is_being_deleted, name_of
from kactors.api.objects import Object, field
from kactors.api.pods import total_quantities
from kactors.api.quantity import milli_value
from kactors.api.times import parse_time
from kactors.controllers.errors import ControllerError
from kactors.controllers.pods import SECOND, is_ready, phase_of, ready_changed
from kactors.interpreter import classes

INT32_MAX: Final = 2**31 - 1
CPU_INITIALIZATION_SECONDS: Final = 300
"""``--horizontal-pod-autoscaler-cpu-initialization-period``."""
INITIAL_READINESS_SECONDS: Final = 30
"""``--horizontal-pod-autoscaler-initial-readiness-delay``."""


@classes.frozen
class Tolerances:
    """The relative deviations from the target that cause no scaling."""

    down: float = 0.1
    up: float = 0.1

    def covers(self, ratio: float) -> bool:
        """Return whether a ratio of usage to target is close enough to 1."""
        return 1.0 - self.down <= ratio <= 1.0 + self.up


@classes.frozen
class PodMetric:
    """The value of a metric for one pod.

    Attributes:
        value: the value in thousandths.
        timestamp_ns: the end of the window in which it was taken, since 1970.
        window_ns: the length of that window.
    """

    value: int
    timestamp_ns: int = 0
    window_ns: int = 0


@classes.frozen
class PodsByReadiness:
    """The pods of a target, grouped by how their metrics are used.

    Attributes:
        ready: number of pods whose measurement counts.
        unready: names of those that are pending, or not ready yet.
        missing: names of those without a measurement.
        ignored: names of those that have failed or are being deleted.
    """

    ready: int
    unready: tuple[str, ...]
    missing: tuple[str, ...]
    ignored: tuple[str, ...]


@classes.frozen
class Proposal:
    """The replicas that follow from a metric.

    Attributes:
        replicas: the proposed number of replicas.
        usage: the average of the pods, or the value of the object, in thousandths.
        utilization: the same in per cent of what the pods request, if the target is one.
    """

    replicas: int
    usage: int = 0
    utilization: int | None = None


def group_pods(
    pods: Sequence[Object], metrics: Mapping[str, PodMetric], resource: str, now_ns: int
) -> PodsByReadiness:
    """Group pods by how their metrics are used; ``resource`` is empty for custom metrics."""
    ready = 0
    unready: list[str] = []
    missing: list[str] = []
    ignored: list[str] = []
    for pod in pods:
        name, phase = name_of(pod), phase_of(pod)
        if is_being_deleted(pod) or phase == "Failed":
            ignored.append(name)
        elif phase == "Pending":
            unready.append(name)
        elif name not in metrics:
            missing.append(name)
        elif resource == "cpu" and _is_starting(pod, metrics[name], now_ns):
            unready.append(name)
        else:
            ready += 1
    return PodsByReadiness(ready, tuple(unready), tuple(missing), tuple(ignored))


def _is_starting(pod: Object, metric: PodMetric, now_ns: int) -> bool:
    """Return whether the CPU usage of a pod may be that of its startup, which is ignored."""
    condition, started = get_condition(pod, "Ready"), field(pod, "status", "startTime")
    if condition is None or started is None:
        return True
    unready = condition["status"] == "False"
    changed_ns = ready_changed(pod)
    started_ns = parse_time(started)
    if started_ns + CPU_INITIALIZATION_SECONDS * SECOND > now_ns:
        return unready or metric.timestamp_ns < changed_ns + metric.window_ns
    return unready and started_ns + INITIAL_READINESS_SECONDS * SECOND > changed_ns


def requests_of(pods: Sequence[Object], container: str, resource: str) -> dict[str, int]:
    """Return the requests of pods, or of one container in each, in thousandths.

    Raises:
        MetricsError: a pod has no request for the resource, or the container does not exist.
    """
    return {name_of(pod): _request_of(pod, container, resource) for pod in pods}


def _request_of(pod: Object, container: str, resource: str) -> int:
    spec: Object = pod["spec"]
    if field(spec, "resources", "requests") and not container:
        whole = total_quantities({"spec": spec}, "requests")
        if resource not in whole:
            raise MetricsError(f"missing pod-level request for {resource} in Pod {name_of(pod)}")
        return whole[resource].milli_value()
    sidecars = [
        container
        for container in spec.get("initContainers") or ()
        if container.get("restartPolicy") == "Always"
    ]
    total = 0
    for container_spec in (*spec["containers"], *sidecars):
        if container not in {"", container_spec["name"]}:
            continue
        request = field(container_spec, "resources", "requests", resource)
        if request is None:
            raise MetricsError(
                f"missing request for {resource} in container {container_spec['name']} "
                f"of Pod {name_of(pod)}"
            )
        total += milli_value(request)
        if container:
            return total
    if container:
        raise MetricsError(f"container {container} not found in Pod {name_of(pod)}")
    return total


def utilization_replicas(
    current: int,
    target: int,
    tolerances: Tolerances,
    metrics: Mapping[str, PodMetric],
    requests: Mapping[str, int],
    groups: PodsByReadiness,
) -> Proposal:
    """Return the replicas for a target utilization in percent of the requests.

    Args:
        current: the present replicas of the target.
        tolerances: the deviations that cause no scaling.
        metrics: the usage by pod name.
        requests: the requests; see `requests_of`.
        groups: the pods; see `group_pods`.

    Raises:
        MetricsError: no pod has a measurement that counts.
    """
    used = _usable_metrics(metrics, groups)
    known = [name for name in used if name in requests]
    if not sum(requests[name] for name in known):
        raise MetricsError("no metrics returned matched known pods")

    def utilization_percent(values: Mapping[str, int]) -> int:
        named = [name for name in values if name in requests]
        asked = sum(requests[name] for name in named)
        if not asked:
            raise MetricsError("no metrics returned matched known pods")
        return sum(values[name] for name in named) * 100 // asked

    def absent(name: str) -> int:
        """Return the usage to assume for a pod without metrics."""
        return requests[name] * max(100, target) // 100

    replicas = _replicas(
        current,
        tolerances,
        used,
        groups,
        lambda values: utilization_percent(values) / target,
        absent,
    )
    average = sum(used[name] for name in known) // len(known)
    return Proposal(replicas, average, utilization_percent(used))


def usage_replicas(
    current: int,
    target: int,
    tolerances: Tolerances,
    metrics: Mapping[str, PodMetric],
    groups: PodsByReadiness,
) -> Proposal:
    """Return the replicas for a target average value per pod, in thousandths.

    Raises:
        MetricsError: no pod has a measurement that counts.
    """
    used = _usable_metrics(metrics, groups)

    def usage_ratio(values: Mapping[str, int]) -> float:
        return sum(values.values()) // len(values) / target

    replicas = _replicas(current, tolerances, used, groups, usage_ratio, lambda _: target)
    return Proposal(replicas, sum(used.values()) // len(used))


def _usable_metrics(metrics: Mapping[str, PodMetric], groups: PodsByReadiness) -> dict[str, int]:
    left_out = {*groups.ignored, *groups.unready}
    used = {name: metric.value for name, metric in metrics.items() if name not in left_out}
    if not used:
        raise MetricsError("did not receive metrics for targeted pods (pods might be unready)")
    return used


def _replicas(
    current: int,
    tolerances: Tolerances,
    used: Mapping[str, int],
    groups: PodsByReadiness,
    ratio_of: Callable[[Mapping[str, int]], float],
    absent: Callable[[str], int],
) -> int:
    """Return the replicas for a usage ratio; pods without metrics dampen the change.

    For an increase they count as idle, for a decrease with the usage ``absent``. If that reverses
    the direction, the number does not change.
    """
    ratio = ratio_of(used)
    growing_unready = bool(groups.unready) and ratio > 1.0
    if not growing_unready and not groups.missing:
        return current if tolerances.covers(ratio) else ceil(ratio * groups.ready)
    values = dict(used)
    if ratio < 1.0:
        values |= {name: absent(name) for name in groups.missing}
    elif ratio > 1.0:
        values |= dict.fromkeys(groups.missing, 0)
    if growing_unready:
        values |= dict.fromkeys(groups.unready, 0)
    damped = ratio_of(values)
    if tolerances.covers(damped) or (ratio < 1.0 < damped) or (damped < 1.0 < ratio):
        return current
    replicas = ceil(damped * len(values))
    turned = (damped < 1.0 and replicas > current) or (damped > 1.0 and replicas < current)
    return current if turned else replicas


def ratio_replicas(
    current: int, ratio: float, tolerances: Tolerances, pods: Sequence[Object]
) -> int:
    """Return the replicas for a ratio that does not depend on pods, such as a queue's length.

    Raises:
        MetricsError: the workload has no pods, although it should.
    """
    if current == 0:
        return ceil(ratio)
    if tolerances.covers(ratio):
        return current
    if not pods:
        raise MetricsError(
            "unable to calculate ready pods: no pods returned by selector while calculating "
            "replica count"
        )
    ready = sum(phase_of(pod) == "Running" and is_ready(pod) for pod in pods)
    return min(ceil(ratio * ready), INT32_MAX)


def average_replicas(current: int, usage: int, target: int, tolerances: Tolerances) -> Proposal:
    """Return the replicas for a total value with a target average per pod."""
    if not current:
        return Proposal(min(ceil(usage / target), INT32_MAX), usage)
    replicas = current
    if not tolerances.covers(usage / (target * current)):
        replicas = min(ceil(usage / target), INT32_MAX)
    return Proposal(replicas, -(-usage // current))


class MetricsError(ControllerError):
    """Metrics are missing or unusable.

    Args:
        context: a prefix for the summary of all metrics.
    """

    def __init__(self, message: str, context: str = "") -> None:
        super().__init__(message)
        self.context = context
