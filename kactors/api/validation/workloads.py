"""Validation of workloads: selectors, templates, rolling updates, and counts in a status.

Source: kubernetes pkg/apis/apps/validation/validation.go, ``ValidateReplicaSetStatus``,
``ValidateDeploymentStatus``, ``ValidateStatefulSetStatus``, ``validateDaemonSetStatus``;
pkg/apis/core/validation/validation.go, ``ValidateReplicationControllerStatus``.
"""

import re
from collections.abc import Mapping
from typing import Final

from kactors.api.field_errors import FieldError, forbidden, invalid, not_supported, required
from kactors.api.labels import LabelSelector
from kactors.api.meta import annotations_of
from kactors.api.objects import Object, field
from kactors.api.quantity import whole_number
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import (
    at_most_hundred_percent,
    int_or_percent,
    is_zero,
    shown_map,
    shown_selector,
    validate_label_selector,
)
from kactors.api.validation.metadata import immutable, validate_annotations, validate_labels
from kactors.api.validation.pod_annotations import (
    validate_matching_annotations,
    validate_pod_annotations,
)
from kactors.api.validation.pod_spec import validate_pod_spec

_ROLLBACK: Final = "deprecated.deployment.rollback.to"
_MISMATCH: Final = "`selector` does not match template `labels`"


def labels_of_template(template: Object) -> Mapping[str, str]:
    """Return the labels of the pods of a template."""
    labels: Mapping[str, str] = (template.get("metadata") or {}).get("labels") or {}
    return labels


def selector_unchanged(new: Object, old: Object) -> list[FieldError]:
    """Return an error if the selector has changed, which would orphan pods."""
    after, before = (shown_selector((obj.get("spec") or {}).get("selector")) for obj in (new, old))
    return immutable(after, before, "spec.selector")


def validate_template(template: Object, path: str, old: Object | None = None) -> list[FieldError]:
    """Return the errors in a pod template; tolerated errors of the old one may remain."""
    spec: Object = template.get("spec") or {}
    errors = validate_template_metadata(template, path, old)
    errors += validate_pod_spec(spec, f"{path}.spec", old=None if old is None else old.get("spec"))
    if annotations := (template.get("metadata") or {}).get("annotations"):
        errors += validate_matching_annotations(annotations, spec, f"{path}.spec")
    if spec.get("ephemeralContainers"):
        detail = "ephemeral containers not allowed in pod template"
        errors.append(forbidden(f"{path}.spec.ephemeralContainers", detail))
    return errors


def validate_template_metadata(
    template: Object, path: str, old: Object | None = None
) -> list[FieldError]:
    """Return the errors in the labels and annotations of a pod template."""
    meta: Object = template.get("metadata") or {}
    errors: list[FieldError] = []
    if labels := meta.get("labels"):
        errors += validate_labels(labels, f"{path}.labels")
    if annotations := meta.get("annotations"):
        known = ((old or {}).get("metadata") or {}).get("annotations")
        errors += validate_annotations(annotations, f"{path}.annotations")
        spec: Object = template.get("spec") or {}
        errors += validate_pod_annotations(annotations, spec, path, known)
    return errors


def validate_template_labels(
    selector: Object | None, template: Object, path: str
) -> list[FieldError]:
    """Return an error if a valid selector does not match the labels of the template."""
    labels = labels_of_template(template)
    if selector is not None and LabelSelector.from_object(selector).matches(labels):
        return []
    return [invalid(f"{path}.metadata.labels", shown_map(labels), _MISMATCH)]


def restarting_pods(kind: str) -> k8s.Rule:
    """Return the rules of the template of a workload whose pods run forever."""
    no_deadline = k8s.forbidden(f"activeDeadlineSeconds in {kind} is not Supported")
    return k8s.struct(
        "spec",
        k8s.text("restartPolicy", k8s.enum("Always")),
        k8s.pointer("activeDeadlineSeconds", no_deadline),
    )


def _check_template(template: Object, path: str, old: Object | None) -> list[FieldError]:
    return validate_template(template, path, field(old or {}, "spec", "template"))


def check_selector(spec: Object, kind: str, detail: str) -> tuple[list[FieldError], bool]:
    """Return the errors in the selector of a workload, and whether it is usable.

    Args:
        kind: the kind in lower case.
        detail: the message for an invalid selector.
    """
    selector, path = spec.get("selector"), "spec.selector"
    if selector is None:
        return [required(path)], True
    errors = validate_label_selector(selector, path)
    malformed = bool(errors)
    if not selector.get("matchLabels") and not selector.get("matchExpressions"):
        fault = f"empty selector is invalid for {kind}"
        errors.append(invalid(path, shown_selector(selector), fault))
    if malformed:
        errors.append(invalid(path, shown_selector(selector), detail))
    return errors, not malformed


_TEMPLATE: Final = k8s.using(_check_template, "old")
_REPLICA_SET_TEMPLATE: Final = k8s.struct("template", _TEMPLATE, restarting_pods("ReplicaSet"))


def _selected_template(spec: Object, path: str, old: Object | None) -> list[FieldError]:
    """Return the errors in the selector and template of a ReplicaSet or Deployment."""
    errors, usable = check_selector(spec, "deployment", "invalid label selector")
    if not usable:
        return errors
    template: Object = spec.get("template") or {}
    errors += validate_template_labels(spec.get("selector"), template, "spec.template")
    return errors + _REPLICA_SET_TEMPLATE(spec, path, old=old)


validate_replica_set: Final = k8s.struct(
    "spec", k8s.non_negative("replicas", "minReadySeconds"), k8s.using(_selected_template, "old")
)
validate_replica_set_update: Final = k8s.update(
    validate_replica_set, k8s.compared(selector_unchanged)
)


def _strategy_type(struct: str, *kinds: str) -> k8s.Check:
    """Return the rule of a strategy's type, whose error shows the whole struct."""
    return lambda strategy, path: (
        []
        if strategy.get("type") in kinds
        else [not_supported(path, as_internal(struct, strategy), kinds)]
    )


def _check_deployment_progresses(rolling: Object, path: str) -> list[FieldError]:
    unavailable = rolling.get("maxUnavailable")
    if not is_zero(unavailable) or not is_zero(rolling.get("maxSurge")):
        return []
    return [invalid(f"{path}.maxUnavailable", unavailable, "may not be 0 when `maxSurge` is 0")]


def _rollback(deployment: Object, _: str) -> list[FieldError]:
    """Check the annotation that upstream's internal form has as a field of the spec."""
    revision = annotations_of(deployment).get(_ROLLBACK) or ""
    if not re.fullmatch("-[0-9]+", revision):
        return []
    return k8s.NON_NEGATIVE(whole_number(revision), "spec.rollback.version")


def _check_progress_deadline(spec: Object, path: str) -> list[FieldError]:
    if (deadline := spec["progressDeadlineSeconds"]) > (spec.get("minReadySeconds") or 0):
        return []
    detail = "must be greater than minReadySeconds"
    return [invalid(f"{path}.progressDeadlineSeconds", deadline, detail)]


_ROLLING_DEPLOYMENT: Final = k8s.table(
    k8s.pointer("maxUnavailable", int_or_percent),
    k8s.pointer("maxSurge", int_or_percent),
    _check_deployment_progresses,
    k8s.pointer("maxUnavailable", at_most_hundred_percent),
)
_NOT_ROLLING: Final = k8s.forbidden("may not be specified when strategy `type` is 'Recreate'")
_DEPLOYMENT_STRATEGY: Final = k8s.table(
    _strategy_type("apps.DeploymentStrategy", "Recreate", "RollingUpdate"),
    k8s.when("type", "Recreate", k8s.pointer("rollingUpdate", _NOT_ROLLING)),
    k8s.when("type", "RollingUpdate", k8s.struct("rollingUpdate", _ROLLING_DEPLOYMENT)),
)
validate_deployment: Final = k8s.table(
    k8s.struct(
        "spec",
        k8s.non_negative("replicas"),
        k8s.using(_selected_template, "old"),
        k8s.struct("strategy", _DEPLOYMENT_STRATEGY),
        k8s.non_negative("minReadySeconds", "revisionHistoryLimit"),
    ),
    _rollback,
    k8s.struct(
        "spec",
        k8s.non_negative("progressDeadlineSeconds"),
        k8s.having("progressDeadlineSeconds", _check_progress_deadline),
    ),
)
validate_deployment_update: Final = k8s.update(
    validate_deployment, k8s.compared(selector_unchanged)
)


def _check_daemon_selector(spec: Object, path: str) -> list[FieldError]:
    selector, template = spec.get("selector"), spec.get("template") or {}
    errors = validate_label_selector(selector, f"{path}.selector")
    if not errors:
        errors += validate_template_labels(selector, template, f"{path}.template")
    if selector is not None and not any(selector.values()):
        detail = "empty selector is invalid for daemonset"
        errors.append(invalid(f"{path}.selector", shown_selector(selector), detail))
    return errors


def _check_surge_or_unavailable(rolling: Object, path: str) -> list[FieldError]:
    surge, unavailable = rolling.get("maxSurge"), rolling.get("maxUnavailable")
    if is_zero(unavailable) != is_zero(surge):
        return []
    if is_zero(surge):
        return [required(f"{path}.maxUnavailable", "cannot be 0 when maxSurge is 0")]
    return [invalid(f"{path}.maxSurge", surge, "may not be set when maxUnavailable is non-zero")]


_ROLLING_DAEMON_SET: Final = k8s.table(
    k8s.pointer("maxUnavailable", int_or_percent),
    k8s.pointer("maxSurge", int_or_percent),
    k8s.pointer("maxUnavailable", at_most_hundred_percent),
    k8s.pointer("maxSurge", at_most_hundred_percent),
    _check_surge_or_unavailable,
)
_DAEMON_SET_STRATEGY: Final = k8s.table(
    _strategy_type("apps.DaemonSetUpdateStrategy", "RollingUpdate", "OnDelete"),
    k8s.when("type", "RollingUpdate", k8s.required_pointer("rollingUpdate", _ROLLING_DAEMON_SET)),
)
validate_daemon_set: Final = k8s.struct(
    "spec",
    _check_daemon_selector,
    k8s.struct("template", _TEMPLATE, restarting_pods("DaemonSet")),
    k8s.non_negative("minReadySeconds"),
    k8s.struct("updateStrategy", _DAEMON_SET_STRATEGY),
    k8s.non_negative("revisionHistoryLimit"),
)
validate_daemon_set_update: Final = k8s.update(
    k8s.compared(selector_unchanged), validate_daemon_set
)


def _check_controller_labels(spec: Object, path: str) -> list[FieldError]:
    labels = labels_of_template(spec["template"])
    if all(labels.get(key) == value for key, value in (spec.get("selector") or {}).items()):
        return []
    return [invalid(f"{path}.template.metadata.labels", shown_map(labels), _MISMATCH)]


validate_replication_controller_create: Final = k8s.struct(
    "spec",
    k8s.non_negative("minReadySeconds"),
    k8s.required("selector"),
    k8s.non_negative("replicas"),
    k8s.having("template", _check_controller_labels),
    k8s.required_pointer("template", _TEMPLATE, restarting_pods("ReplicationController")),
)
validate_replication_controller_update: Final = k8s.update(validate_replication_controller_create)


def validate_pod_template(template: Object) -> list[FieldError]:
    """Return the errors in a PodTemplate."""
    return validate_template(template.get("template") or {}, "template")


def validate_pod_template_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a PodTemplate."""
    return validate_template(new.get("template") or {}, "template", old.get("template") or {})


def _within_replicas(*names: str, ready: str = "readyReplicas") -> k8s.Check:
    """Return the rule that counts do not exceed the total; errors call the ready ones ``ready``."""

    def check_counts(status: Object, path: str) -> list[FieldError]:
        errors = [
            invalid(f"{path}.{name}", count, "cannot be greater than status.replicas")
            for name in names
            if (count := status.get(name) or 0) > (status.get("replicas") or 0)
        ]
        available = status.get("availableReplicas") or 0
        if available > (status.get("readyReplicas") or 0):
            detail = f"cannot be greater than {ready}"
            errors.append(invalid(f"{path}.availableReplicas", available, detail))
        return errors

    return check_counts


def _check_collisions(status: Object, path: str, old: Object) -> list[FieldError]:
    count, known = status.get("collisionCount"), field(old, "status", "collisionCount")
    if known is None or (count is not None and count >= known):
        return []
    return [invalid(f"{path}.collisionCount", count or 0, "cannot be decremented")]


validate_replica_set_status: Final = k8s.status(
    k8s.non_negative("replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas"),
    k8s.non_negative("observedGeneration", "terminatingReplicas"),
    _within_replicas("fullyLabeledReplicas", "readyReplicas", "availableReplicas"),
)
validate_deployment_status: Final = k8s.status(
    k8s.non_negative("observedGeneration", "replicas", "updatedReplicas", "readyReplicas"),
    k8s.non_negative("availableReplicas", "unavailableReplicas", "terminatingReplicas"),
    k8s.non_negative("collisionCount"),
    _within_replicas("updatedReplicas", "readyReplicas", "availableReplicas"),
    k8s.using(_check_collisions, "old"),
)
_OF_STATEFUL_SETS: Final = (
    "readyReplicas",
    "currentReplicas",
    "updatedReplicas",
    "availableReplicas",
)
validate_stateful_set_status: Final = k8s.status(
    k8s.non_negative("replicas", *_OF_STATEFUL_SETS, "observedGeneration", "collisionCount"),
    _within_replicas(*_OF_STATEFUL_SETS, ready="status.readyReplicas"),
    k8s.using(_check_collisions, "old"),
)
validate_daemon_set_status: Final = k8s.status(
    k8s.non_negative("currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled"),
    k8s.non_negative("numberReady", "observedGeneration", "updatedNumberScheduled"),
    k8s.non_negative("numberAvailable", "numberUnavailable", "collisionCount"),
    k8s.using(_check_collisions, "old"),
)
