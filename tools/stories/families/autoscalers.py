"""Stories of HorizontalPodAutoscalers, with external metrics and custom metrics of pods."""

from typing import Any

from kactors.api.objects import Object
from kactors.controllers.podautoscaler.metrics import METRIC
from tools.stories.actions import (
    LONG,
    Steps,
    advance,
    apply,
    every,
    kubelet,
    node,
    patch,
    pod_spec,
    scale,
    workload_spec,
)
from tools.stories.dice import Dice


def _rules(dice: Dice) -> Object:
    """Return rules for one direction, whose windows are empty or longer than a story."""
    limits = dice.one({"Pods": 100}, {"Pods": 2}, {"Percent": 50}, {"Pods": 1, "Percent": 100})
    return {
        "stabilizationWindowSeconds": dice.weighted((5, 0), (1, 3600)),
        "policies": [
            {"type": unit, "value": value, "periodSeconds": 1800} for unit, value in limits.items()
        ],
        **dice.some(0.25, selectPolicy=dice.one("Min", "Min", "Disabled")),
    }


def _metrics(dice: Dice) -> Any:
    average = {"type": "AverageValue", "averageValue": dice.one("10", "15")}
    target = dice.one(average, average, {"type": "Value", "value": "20"})
    external = {"type": "External", "external": {"metric": {"name": "queue"}, "target": target}}
    of_pods = {"type": "Pods", "pods": {"metric": {"name": "load"}, "target": average}}
    return dice.one([external], [external], [of_pods], [external, of_pods])


def autoscaler(dice: Dice) -> Steps:
    """Metrics rise, fall and vanish, while the limits of an autoscaler and its target change."""

    def measured(metric: str, *values: str | None) -> Object:
        return {"annotations": {METRIC + metric: dice.one(*values)}}

    def bounds() -> Object:
        return {"minReplicas": dice.one(1, 1, 2, 3), "maxReplicas": dice.one(3, 5, 6)}

    metrics, workload = _metrics(dice), workload_spec(pod_spec(), replicas=dice.one(1, 2, 4))
    # A ReplicaSet would choose by chance between pods with different loads.
    if has_loads := metrics[-1]["type"] == "Pods":
        resource, kind = "statefulsets", "StatefulSet"
        workload["podManagementPolicy"] = "Parallel"
        workload["template"]["metadata"] |= dice.one({}, measured("load", "5", "10", "15"))
    else:
        resource, kind = "deployments", "Deployment"
        workload["progressDeadlineSeconds"] = LONG
    spec = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": kind, "name": "web"},
        "metrics": metrics,
        "behavior": {"scaleUp": _rules(dice), "scaleDown": _rules(dice)},
    }
    yield [node(0), patch("namespaces", "$NS", metadata=measured("queue", "20", "30"))]
    yield apply(resource, spec=workload)
    yield advance()
    yield apply("horizontalpodautoscalers", spec=spec | bounds())
    while True:
        queue = measured("queue", "0", "9", "21", "32", "45", "200", None)
        load = measured("load", "0", "4", "10500m", "25", "60", None)
        is_external = metrics[0]["type"] == "External"
        yield dice.weighted(
            (6 if is_external else 0, patch("namespaces", "$NS", metadata=queue)),
            (6 if has_loads else 0, patch("pods", dice.pick("live"), metadata=load)),
            # One pod at a time, because the autoscaler could look between two reports.
            (3, kubelet("ready", dice.pick("unready"))),
            (1, kubelet("gone", every("leaving"))),
            (1, kubelet("unready", dice.pick("live"))),
            (2, patch("horizontalpodautoscalers", spec=bounds())),
            (1, scale(resource, dice.one(0, 1, 4, 7))),
        )
