"""HorizontalPodAutoscaler in both versions."""

import json
from typing import Any, Final

from kactors.api.defaults import fill, part
from kactors.api.features import enabled
from kactors.api.kinds.entry import served
from kactors.api.meta import annotations_of
from kactors.api.objects import Object, field
from kactors.api.resource import Conversion
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.autoscaling import (
    validate_autoscaler,
    validate_autoscaler_status,
    validate_autoscaler_update,
)

_CPU_PERCENT = 80
_UP: tuple[Object, ...] = (
    {"type": "Pods", "value": 4, "periodSeconds": 15},
    {"type": "Percent", "value": 100, "periodSeconds": 15},
)
_DOWN: tuple[Object, ...] = ({"type": "Percent", "value": 100, "periodSeconds": 15},)


def cpu_metric(percent: int = _CPU_PERCENT) -> Object:
    """Return the metric for an average CPU utilization."""
    target = {"type": "Utilization", "averageUtilization": percent}
    return {"type": "Resource", "resource": {"name": "cpu", "target": target}}


class HorizontalPodAutoscalerStrategy(Strategy):
    """The rules of HorizontalPodAutoscalers, which adjust replicas to metrics."""

    rules = Rules(validate_autoscaler, validate_autoscaler_update, validate_autoscaler_status)
    has_generation = True
    newer_fields = (("metadata.generation", "HPAGeneration"),)

    def count_generation(self, new: Object, old: Object) -> None:
        """Increment the generation if the spec has changed, in releases that count them."""
        if enabled("HPAGeneration", self.minor):
            super().count_generation(new, old)

    def default(self, obj: Object) -> None:
        """Set one replica as the minimum, 80 % CPU utilization, and the scaling policies."""
        spec = part(obj, "spec")
        fill(spec, minReplicas=1)
        if not spec.get("metrics"):
            spec["metrics"] = [cpu_metric()]
        if (behavior := spec.get("behavior")) is not None:
            for name, policies in (("scaleUp", _UP), ("scaleDown", _DOWN)):
                rules = part(behavior, name)
                fill(rules, selectPolicy="Max")
                if name == "scaleUp":
                    fill(rules, stabilizationWindowSeconds=0)
                if rules.get("policies") is None:
                    rules["policies"] = [dict(policy) for policy in policies]


HORIZONTAL_POD_AUTOSCALER = served(
    "autoscaling/v2 horizontalpodautoscalers",
    HorizontalPodAutoscalerStrategy(),
    short_names=("hpa",),
    categories=("all",),
)


_PREFIX: Final = "autoscaling.alpha.kubernetes.io/"
_SOURCES: Final = {
    "Resource": "resource", "ContainerResource": "containerResource", "Pods": "pods",
    "Object": "object", "External": "external",
}  # fmt: skip


def _cpu_percent(metric: Object, value: str) -> Any:
    """Return the CPU utilization of a metric, for which ``autoscaling/v1`` has fields, or None."""
    is_cpu = metric.get("type") == "Resource" and field(metric, "resource", "name") == "cpu"
    return field(metric, "resource", value, "averageUtilization") if is_cpu else None


def _pop_list(annotations: Object, name: str) -> list[Object]:
    """Remove an annotation, and return its objects; upstream ignores one that it cannot read."""
    try:
        items = json.loads(annotations.pop(_PREFIX + name, "[]"))
    except ValueError:
        return []
    is_readable = isinstance(items, list) and all(isinstance(item, dict) for item in items)
    return items if is_readable else []


def flat_metric(metric: Object, value: str) -> Object:
    """Return a metric in the flat form of ``autoscaling/v1`` and ``v2beta1``.

    Args:
        value: the field with its amounts: ``target`` or ``current``.
    """
    name = _SOURCES.get(metric.get("type", ""))
    if name is None:
        return metric  # the status of a metric that could not be read has no type
    source = dict(metric.get(name) or {})
    amounts = source.pop(value, None) or {}
    identity = source.pop("metric", None) or {}
    if "name" in identity:
        source["metricName"] = identity["name"]
    if "selector" in identity:
        source["metricSelector" if name == "external" else "selector"] = identity["selector"]
    if "describedObject" in source:
        source["target"] = source.pop("describedObject")
    for field_name, amount in amounts.items():
        if field_name != "type":
            source[_flat_name(name, value, field_name)] = amount
    return {"type": metric["type"], name: source}


def _flat_name(source: str, value: str, amount: str) -> str:
    """Return the name of an amount in the flat form, such as ``targetAverageValue``."""
    if (source, amount) == ("object", "averageValue"):
        return amount  # upstream added this one later, without the prefix
    return value + amount[0].upper() + amount[1:]


def nested_metric(metric: Object, value: str) -> Object:
    """Return a metric in the nested form of ``autoscaling/v2``; see `flat_metric`."""
    name = _SOURCES.get(str(metric.get("type")))
    if name is None or not isinstance(metric.get(name), dict | None):
        return metric  # validation names the wrong type
    source = dict(metric.get(name) or {})
    amounts: Object = {}
    for field_name in ("averageUtilization", "averageValue", "value"):
        older = _flat_name(name, value, field_name)
        if older in source:
            amounts[field_name] = source.pop(older)
    kind = next((amount for amount in amounts), "value")
    types = {"averageUtilization": "Utilization", "averageValue": "AverageValue"}
    if value == "target":
        amounts["type"] = types.get(kind, "Value")
    if "target" in source:
        source["describedObject"] = source.pop("target")
    if "metricName" in source:
        identity: Object = {"name": source.pop("metricName")}
        selector = source.pop("metricSelector" if name == "external" else "selector", None)
        source["metric"] = identity if selector is None else {**identity, "selector": selector}
    return {"type": metric["type"], name: {**source, value: amounts}}


def to_older(obj: Object) -> Object:
    """Return the ``autoscaling/v1`` form of a HorizontalPodAutoscaler.

    What the older version has no field for travels in annotations, as JSON.

    Source: kubernetes pkg/apis/autoscaling/v1/conversion.go, pkg/apis/autoscaling/annotations.go.
    """
    spec, status = dict(obj.get("spec") or {}), dict(obj.get("status") or {})
    metrics, current = [], status.pop("currentMetrics", None) or ()
    for metric in spec.pop("metrics", ()):
        if (percent := _cpu_percent(metric, "target")) is None:
            metrics.append(metric)
        else:
            spec.setdefault("targetCPUUtilizationPercentage", percent)
    for metric in current:
        if (used := _cpu_percent(metric, "current")) is not None:
            status["currentCPUUtilizationPercentage"] = used
    status.setdefault("currentReplicas", 0)
    status.setdefault("desiredReplicas", 0)
    annotated = {
        "metrics": [flat_metric(metric, "target") for metric in metrics],
        "behavior": _internal(spec.pop("behavior", None)),
        "conditions": status.pop("conditions", None),
        "current-metrics": [flat_metric(metric, "current") for metric in current],
    }
    annotations = dict(annotations_of(obj))
    for name, value in annotated.items():
        if value:
            annotations[_PREFIX + name] = json.dumps(value, separators=(",", ":"))
    return _converted_autoscaler(obj, "autoscaling/v1", annotations, spec, status)


def to_newer(obj: Object) -> Object:
    """Return the ``autoscaling/v2`` form of a HorizontalPodAutoscaler."""
    spec, status = dict(obj.get("spec") or {}), dict(obj.get("status") or {})
    annotations = dict(annotations_of(obj))
    metrics = [nested_metric(metric, "target") for metric in _pop_list(annotations, "metrics")]
    current = [
        nested_metric(metric, "current") for metric in _pop_list(annotations, "current-metrics")
    ]
    percent = spec.pop("targetCPUUtilizationPercentage", None)
    if percent is not None:
        metrics.append(cpu_metric(percent))
    if not metrics:  # the older version's default, which it does not write down
        metrics = [cpu_metric()]
    used = status.pop("currentCPUUtilizationPercentage", None)
    if used is not None and not current:
        cpu = {"name": "cpu", "current": {"averageUtilization": used}}
        current.append({"type": "Resource", "resource": cpu})
    spec["metrics"] = metrics
    if behavior := behavior_from_annotation(annotations):
        spec["behavior"] = behavior
    if conditions := _pop_list(annotations, "conditions"):
        status["conditions"] = conditions
    status["currentMetrics"] = current or None
    return _converted_autoscaler(obj, "autoscaling/v2", annotations, spec, status)


def behavior_to_annotation(behavior: Object) -> dict[str, str]:
    """Return the annotation in which older versions keep the scaling behaviour."""
    return {f"{_PREFIX}behavior": json.dumps(_internal(behavior), separators=(",", ":"))}


def behavior_from_annotation(annotations: Object) -> Object | None:
    """Remove the annotation with the scaling behaviour, and return that behaviour."""
    try:
        behavior = _external(json.loads(annotations.pop(f"{_PREFIX}behavior", "null")))
    except ValueError:
        return None
    return behavior if isinstance(behavior, dict) else None


def _internal(behavior: Object | None) -> Object | None:
    """Return the scaling behaviour in upstream's internal form, which annotations contain."""
    if not behavior:
        return None
    return {
        upper: _internal_rules(behavior[lower]) if behavior.get(lower) else None
        for upper, lower in (("ScaleUp", "scaleUp"), ("ScaleDown", "scaleDown"))
    }


def _internal_rules(rules: Object) -> Object:
    policies = [
        {upper: policy.get(lower) for upper, lower in _OF_POLICIES}
        for policy in rules.get("policies") or ()
    ]
    return {
        "StabilizationWindowSeconds": rules.get("stabilizationWindowSeconds"),
        "SelectPolicy": rules.get("selectPolicy"),
        "Policies": policies or None,
        "Tolerance": rules.get("tolerance"),
    }


_OF_POLICIES: Final = (("Type", "type"), ("Value", "value"), ("PeriodSeconds", "periodSeconds"))


def _external(value: Any) -> Any:
    """Return the scaling behaviour in its external form, from either form."""
    if isinstance(value, dict):
        return {
            f"{name[:1].lower()}{name[1:]}": _external(item)
            for name, item in value.items()
            if item is not None
        }
    return [_external(item) for item in value] if isinstance(value, list) else value


def _converted_autoscaler(
    obj: Object, api_version: str, annotations: Object, spec: Object, status: Object
) -> Object:
    meta = {key: value for key, value in obj["metadata"].items() if key != "annotations"}
    if annotations:
        meta["annotations"] = annotations
    converted = {**obj, "apiVersion": api_version, "metadata": meta, "spec": spec}
    return {**converted, "status": status} if status else converted


HORIZONTAL_POD_AUTOSCALER_V1 = served(
    "autoscaling/v1 horizontalpodautoscalers",
    HORIZONTAL_POD_AUTOSCALER.strategy,
    short_names=("hpa",),
    categories=("all",),
    conversion=Conversion(HORIZONTAL_POD_AUTOSCALER, to_newer, to_older),
)
