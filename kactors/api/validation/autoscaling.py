"""The rules of HorizontalPodAutoscalers.

Source: kubernetes pkg/apis/autoscaling/validation/validation.go.
"""

from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, forbidden, required
from kactors.api.objects import Object
from kactors.api.quantity import parse_quantity
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import KIND_AND_NAME, NON_NEGATIVE_QUANTITY
from kactors.api.validation.resources import validate_container_resource

_SOURCE_OF_TYPE: Final = {
    "ContainerResource": "containerResource", "External": "external", "Object": "object",
    "Pods": "pods", "Resource": "resource",
}  # fmt: skip


def validate_autoscaler(autoscaler: Object) -> list[FieldError]:
    """Return the errors in a new HorizontalPodAutoscaler."""
    return _SPEC(autoscaler.get("spec") or {}, "spec")


def validate_autoscaler_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update; an invalid ``apiVersion`` of the target may remain."""
    after: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    target, former = (spec.get("scaleTargetRef") or {} for spec in (after, before))
    metrics = [metric for metric in before.get("metrics") or () if metric.get("type") == "Object"]
    described = [(metric.get("object") or {}).get("describedObject") or {} for metric in metrics]
    return _SPEC(
        after,
        "spec",
        zero_replicas=before.get("minReplicas") == 0,
        same_target=all(
            target.get(name, "") == former.get(name, "") for name in ("apiVersion", "kind")
        ),
        any_described_version=any(map(_VERSION, described)),
    )


validate_autoscaler_status: Final = k8s.status(
    k8s.non_negative("currentReplicas", "desiredReplicas")
)


def _check_min_replicas(least: int, path: str, zero_replicas: bool) -> list[FieldError]:
    may_be_zero = zero_replicas or validated_with("HPAScaleToZero")
    return k8s.minimum(0 if may_be_zero else 1)(least, path)


def _check_replica_range(spec: Object, path: str) -> list[FieldError]:
    rule = k8s.minimum(spec["minReplicas"], "must be greater than or equal to `minReplicas`")
    return rule(spec.get("maxReplicas") or 0, f"{path}.maxReplicas")


def _check_scales_from_zero(spec: Object, path: str) -> list[FieldError]:
    if any(metric.get("type") in {"Object", "External"} for metric in spec.get("metrics") or ()):
        return []
    detail = (
        "must specify at least one Object or External metric to support scaling to zero replicas"
    )
    return [forbidden(f"{path}.metrics", detail)]


def _version_faults(version: str) -> list[str]:
    return [f"unexpected GroupVersion string: {version}"] if version.count("/") > 1 else []


def _check_metric(metric: Object, path: str, any_described_version: bool) -> list[FieldError]:
    kind = metric.get("type") or ""
    errors = [] if kind else [required(f"{path}.type", "must specify a metric source type")]
    unsupported = k8s.enum(*_SOURCE_OF_TYPE)(kind, f"{path}.type")
    errors += unsupported
    present = [name for name in _SOURCES if name in metric]
    for name in present[:1]:
        errors += _SOURCES[name](
            metric[name], f"{path}.{name}", any_described_version=any_described_version
        )
    expected = _SOURCE_OF_TYPE.get(kind, "")
    if expected and expected not in present:
        detail = "must populate information for the given metric source"
        errors.append(required(f"{path}.{expected}", detail))
    errors += unsupported  # upstream says it twice
    if len(present) != 1:
        detail = "must populate the given metric source only"
        errors += [forbidden(f"{path}.{name}", detail) for name in present if name != expected]
    return errors


def _either(name: str, other: str, neither: str, both: str = "") -> k8s.Rule:
    """Require one of two amounts of a target; with a message for ``both``, exactly one."""
    surplus = [k8s.pointer(other, k8s.forbidden(both))] if both else []
    missing = k8s.when(other, "", k8s.required_pointer(name, detail=neither))
    return k8s.table(missing, k8s.having(name, *surplus))


_POSITIVE_AMOUNT: Final = k8s.satisfies(
    lambda amount: parse_quantity(amount).nanos > 0, "must be positive"
)
_TARGET_TYPE: Final = k8s.enum(
    "Utilization",
    "Value",
    "AverageValue",
    detail="must be either Utilization, Value, or AverageValue",
)
_TARGET: Final = k8s.table(
    k8s.required("type", detail="must specify a metric target type"),
    k8s.text("type", _TARGET_TYPE),
    k8s.pointer("value", _POSITIVE_AMOUNT),
    k8s.pointer("averageValue", _POSITIVE_AMOUNT),
    k8s.pointer("averageUtilization", k8s.minimum(1, "must be greater than 0")),
)
_OBJECT_AMOUNT: Final = _either(
    "averageValue", "value", "must set either a target value or averageValue"
)
_EXTERNAL_AMOUNT: Final = _either(
    "averageValue",
    "value",
    "must set either a target value for metric or a per-pod target",
    "may not set both a target value for metric and a per-pod target",
)
_PODS_AMOUNT: Final = k8s.required_pointer(
    "averageValue", detail="must specify a positive target averageValue"
)
_RESOURCE_AMOUNT: Final = _either(
    "averageUtilization",
    "averageValue",
    "must set either a target raw value or a target utilization",
    "may not set both a target raw value and a target utilization",
)
_VERSION: Final = k8s.text("apiVersion", k8s.formatted(_version_faults))
_GROUP: Final = k8s.text(
    "apiVersion",
    k8s.satisfies(lambda text: text.rpartition("/")[0], "apiVersion must specify API group"),
)
_TARGET_VERSION: Final = k8s.when(
    "kind", "ReplicationController", _VERSION, otherwise=k8s.first(_VERSION, _GROUP)
)
_METRIC_NAME: Final = k8s.struct(
    "metric", k8s.required("name", k8s.PATH_SEGMENT, detail="must specify a metric name")
)
_SOURCES: Final = {
    "object": k8s.table(
        k8s.struct("describedObject", KIND_AND_NAME, k8s.unless("any_described_version", _VERSION)),
        _METRIC_NAME,
        k8s.struct("target", _TARGET, _OBJECT_AMOUNT),
    ),
    "external": k8s.table(_METRIC_NAME, k8s.struct("target", _TARGET, _EXTERNAL_AMOUNT)),
    "pods": k8s.table(_METRIC_NAME, k8s.struct("target", _TARGET, _PODS_AMOUNT)),
    "resource": k8s.table(
        k8s.required("name", detail="must specify a resource name"),
        k8s.struct("target", _TARGET, _RESOURCE_AMOUNT),
    ),
    "containerResource": k8s.table(
        k8s.required("name", validate_container_resource, detail="must specify a resource name"),
        k8s.required("container", k8s.DNS_LABEL, detail="must specify a container"),
        k8s.struct("target", _TARGET, _RESOURCE_AMOUNT),
    ),
}
"""In upstream's order: only the first source that is present is checked."""
_SCALING_POLICY: Final = k8s.table(
    k8s.text("type", k8s.enum("Percent", "Pods")),
    k8s.number("value", k8s.POSITIVE),
    k8s.number("periodSeconds", k8s.POSITIVE, k8s.maximum(1800)),
)
_SCALING_RULES: Final = k8s.table(
    k8s.optional(
        "stabilizationWindowSeconds",
        k8s.minimum(0, "must be greater than or equal to zero"),
        k8s.maximum(3600),
    ),
    k8s.pointer("selectPolicy", k8s.enum("Disabled", "Max", "Min")),
    k8s.required("policies", k8s.items(_SCALING_POLICY), detail="must specify at least one Policy"),
    k8s.pointer("tolerance", NON_NEGATIVE_QUANTITY),
)
_SPEC: Final = k8s.table(
    k8s.pointer("minReplicas", k8s.using(_check_min_replicas, "zero_replicas")),
    k8s.generated(
        k8s.required("maxReplicas", k8s.minimum(1), detail="must be set and greater than 0")
    ),
    k8s.having("minReplicas", _check_replica_range),
    k8s.struct("scaleTargetRef", KIND_AND_NAME, k8s.unless("same_target", _TARGET_VERSION)),
    k8s.items_of("metrics", k8s.using(_check_metric, "any_described_version")),
    k8s.when("minReplicas", 0, _check_scales_from_zero),
    k8s.optional(
        "behavior", k8s.pointer("scaleUp", _SCALING_RULES), k8s.pointer("scaleDown", _SCALING_RULES)
    ),
)
