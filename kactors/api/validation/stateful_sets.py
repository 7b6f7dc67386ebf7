"""The rules of StatefulSets and ControllerRevisions.

Source: kubernetes pkg/apis/apps/validation/validation.go.
"""

from functools import partial
from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, forbidden, invalid, required
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import (
    at_most_hundred_percent,
    int_or_percent,
    is_zero,
    shown_selector,
)
from kactors.api.validation.persistent_volume_claims import CLAIM_SPEC
from kactors.api.validation.workloads import (
    check_selector,
    restarting_pods,
    validate_template,
    validate_template_labels,
    validate_template_metadata,
)

_TEMPLATE: Final = "spec.template"
_MUTABLE: Final = (
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
)
_IMMUTABLE: Final = k8s.update(
    k8s.immutable("spec.selector", shown_selector),
    k8s.immutable("spec.volumeClaimTemplates"),
    k8s.immutable("spec.serviceName", lambda name: name or ""),
    k8s.immutable("spec.podManagementPolicy"),
)


def validate_stateful_set(stateful: Object) -> list[FieldError]:
    """Return the errors in a new StatefulSet."""
    return _SPEC(stateful.get("spec") or {}, "spec")


def validate_stateful_set_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an updated StatefulSet: identities and claims are immutable."""
    after: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    validate = partial(_SPEC, is_update=True, old_template=before.get("template"))
    errors = validate(after, "spec")
    if errors and validate(before, "spec"):
        errors = validate(after, "spec", any_template=True)
    if validated_with("DeclarativeMessages"):
        return errors + _IMMUTABLE(new, old)
    names = [name for name in {**before, **after} if name not in _MUTABLE]
    if any((after.get(name) or None) != (before.get(name) or None) for name in names):
        detail = (
            "updates to statefulset spec for fields other than 'replicas', 'ordinals', "
            "'template', 'updateStrategy', 'revisionHistoryLimit', "
            "'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
        )
        errors.append(forbidden("spec", detail))
    return errors


def _check_selected_template(
    spec: Object, _: str, old_template: Object | None, any_template: bool
) -> list[FieldError]:
    errors, usable = check_selector(spec, "statefulset", "")
    if not usable:
        return errors
    template = _completed_template(spec)
    errors += validate_template_labels(spec.get("selector"), template, _TEMPLATE)
    if not any_template:
        errors += validate_template(template, _TEMPLATE, old_template)
    return errors + validate_template_metadata(template, _TEMPLATE, old_template)


def _completed_template(spec: Object) -> Object:
    """Return the template with the volumes of its pods, and without the names that they get."""
    template: Object = spec.get("template") or {}
    pod = {
        name: value
        for name, value in (template.get("spec") or {}).items()
        if name not in {"hostname", "subdomain"}
    }
    claims = [
        (claim.get("metadata") or {}).get("name") or ""
        for claim in spec.get("volumeClaimTemplates") or ()
    ]
    if claims:
        volumes = [
            {"name": name, "persistentVolumeClaim": {"claimName": name}}
            for name in dict.fromkeys(claims)
        ]
        others = [other for other in pod.get("volumes") or () if other.get("name") not in claims]
        pod["volumes"] = volumes + others
    return {**template, "spec": pod}


def _check_strategy_type(strategy: Object, path: str) -> list[FieldError]:
    kind, rolling = strategy.get("type"), strategy.get("rollingUpdate")
    if kind not in {"OnDelete", "RollingUpdate"}:
        shown = as_internal("apps.StatefulSetUpdateStrategy", strategy)
        return [invalid(path, shown, "must be 'RollingUpdate' or 'OnDelete'")]
    if kind == "OnDelete" and rolling is not None:
        shown = as_internal("apps.RollingUpdateStatefulSetStrategy", rolling)
        detail = "only allowed for updateStrategy 'RollingUpdate'"
        return [invalid(f"{path}.rollingUpdate", shown, detail)]
    return []


_NOT_ZERO: Final = k8s.satisfies(lambda amount: not is_zero(amount), "cannot be 0")
_ROLLING_UPDATE: Final = k8s.optional(
    "rollingUpdate",
    k8s.non_negative("partition"),
    k8s.pointer("maxUnavailable", int_or_percent, _NOT_ZERO, at_most_hundred_percent),
)
_MANAGEMENT: Final = k8s.enum(
    "OrderedReady", "Parallel", detail="must be 'OrderedReady' or 'Parallel'"
)
_SPEC: Final = k8s.table(
    k8s.text("podManagementPolicy", _MANAGEMENT),
    k8s.struct("updateStrategy", k8s.first(_check_strategy_type, _ROLLING_UPDATE)),
    k8s.optional(
        "persistentVolumeClaimRetentionPolicy",
        k8s.text("whenDeleted", k8s.enum("Retain", "Delete")),
        k8s.text("whenScaled", k8s.enum("Retain", "Delete")),
    ),
    # Immutable fields are not checked again: older StatefulSets may have errors in them.
    k8s.unless("is_update", k8s.items_of("volumeClaimTemplates", k8s.struct("spec", CLAIM_SPEC))),
    k8s.non_negative("replicas", "minReadySeconds"),
    k8s.optional("ordinals", k8s.non_negative("start")),
    k8s.unless("is_update", k8s.optional("serviceName", k8s.DNS_LABEL)),
    k8s.using(_check_selected_template, "old_template", "any_template"),
    k8s.struct("template", restarting_pods("StatefulSet")),
)


def _check_revision_data(data: object, path: str) -> list[FieldError]:
    return [] if isinstance(data, dict) else [required(path, "data must be a valid JSON object")]


validate_controller_revision: Final = k8s.table(
    k8s.non_negative("revision"),
    k8s.required_pointer("data", _check_revision_data, detail="data is mandatory"),
)
validate_controller_revision_update: Final = k8s.update(
    k8s.non_negative("revision"), k8s.immutable("data")
)
