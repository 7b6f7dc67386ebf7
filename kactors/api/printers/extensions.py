"""Webhooks, policies, certificates, flow control, role bindings and autoscalers, as rows.

Source: kubernetes pkg/printers/internalversion/printers.go.
"""

from typing import Final

from kactors.api.errors import qualified
from kactors.api.meta import get_condition, is_true
from kactors.api.objects import Object, field
from kactors.api.printers.columns import (
    AGE,
    CREATED_AT,
    NAME,
    NONE,
    Cell,
    Column,
    Table,
    Value,
    added_by,
    at,
    human_duration,
    labels_text,
    number,
    since,
    wide,
)
from kactors.api.validation.pod_certificates import outcome_of

_UNSET: Final = "<unset>"


def _length_cell(*path: str) -> Cell:
    return lambda obj, _: len(field(obj, *path, default=()))


def _param_kind_cell(policy: Object, now_ns: int) -> str:
    del now_ns
    kind = field(policy, "spec", "paramKind")
    return _UNSET if kind is None else f"{kind.get('apiVersion', '')}/{kind.get('kind', '')}"


def _param_ref_cell(binding: Object, now_ns: int) -> str:
    del now_ns
    reference = field(binding, "spec", "paramRef")
    if reference is None:
        return _UNSET
    if reference.get("name"):
        return f"{reference.get('namespace') or '*'}/{reference['name']}"
    return _as_go(reference.get("selector") or {})


def _as_go(selector: Object) -> str:
    """Return a label selector as Go prints its structure."""
    labels = "".join(f"{key}: {value}," for key, value in sorted(_match_labels(selector).items()))
    expressions = "".join(
        f"LabelSelectorRequirement{{Key:{expression['key']},Operator:{expression['operator']},"
        f"Values:[{' '.join(expression.get('values') or ())}],}},"
        for expression in selector.get("matchExpressions") or ()
    )
    return (
        f"&LabelSelector{{MatchLabels:map[string]string{{{labels}}},"
        f"MatchExpressions:[]LabelSelectorRequirement{{{expressions}}},}}"
    )


def _match_labels(selector: Object) -> dict[str, str]:
    labels: dict[str, str] = selector.get("matchLabels") or {}
    return labels


def _requested_duration_cell(request: Object, now_ns: int) -> str:
    del now_ns
    seconds = field(request, "spec", "expirationSeconds")
    return NONE if seconds is None else human_duration(seconds * 10**9)


def _state(request: Object, now_ns: int) -> str:
    """Return the state of a CertificateSigningRequest, such as ``Approved,Issued``."""
    del now_ns
    state = "Pending"
    for kind in ("Approved", "Denied"):
        if get_condition(request, kind) is not None:
            state = kind
    if get_condition(request, "Failed") is not None:
        state += ",Failed"
    if field(request, "status", "certificate"):
        state += ",Issued"
    return state


def _missing_level_cell(schema: Object, now_ns: int) -> str:
    del now_ns
    dangling = get_condition(schema, "Dangling")
    return "?" if dangling is None else str(dangling.get("status", "?"))


def _of_level(name: str) -> Cell:
    """Return a cell function for a property of a priority level's queues."""
    return at("spec", "limited", "limitResponse", "queuing", name)


def _shares_cell(level: Object, now_ns: int) -> Value:
    del now_ns
    shares: Value = field(level, "spec", "limited", "nominalConcurrencyShares", default=NONE)
    return shares


def _service_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    service = field(obj, "spec", "service")
    return "Local" if service is None else f"{service.get('namespace')}/{service.get('name')}"


def _available_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    condition = get_condition(obj, "Available")
    if condition is None:
        return "Unknown"
    status = str(condition.get("status"))
    reason = condition.get("reason")
    return f"{status} ({reason})" if reason and status != "True" else status


WEBHOOK_CONFIGURATION: Table = (NAME, number("Webhooks", _length_cell("webhooks")), AGE)


VALIDATING_ADMISSION_POLICY: Table = (
    NAME,
    number("Validations", _length_cell("spec", "validations")),
    Column("ParamKind", _param_kind_cell),
    AGE,
)


MUTATING_ADMISSION_POLICY: Table = (
    NAME,
    number("Mutations", _length_cell("spec", "mutations")),
    Column("ParamKind", _param_kind_cell),
    AGE,
)


POLICY_BINDING: Table = (
    NAME,
    Column("PolicyName", at("spec", "policyName", default="")),
    Column("ParamRef", _param_ref_cell),
    AGE,
)


CERTIFICATE_SIGNING_REQUEST: Table = (
    NAME,
    AGE,
    Column("SignerName", at("spec", "signerName")),
    Column("Requestor", at("spec", "username", default="")),
    Column("RequestedDuration", _requested_duration_cell),
    Column("Condition", _state),
)


FLOW_SCHEMA: Table = (
    NAME,
    Column("PriorityLevel", at("spec", "priorityLevelConfiguration", "name", default="")),
    Column("MatchingPrecedence", at("spec", "matchingPrecedence", default=0)),
    Column("DistinguisherMethod", at("spec", "distinguisherMethod", "type")),
    AGE,
    Column("MissingPL", _missing_level_cell),
)


PRIORITY_LEVEL: Table = (
    NAME,
    Column("Type", at("spec", "type", default="")),
    Column("NominalConcurrencyShares", _shares_cell),
    Column("Queues", _of_level("queues")),
    Column("HandSize", _of_level("handSize")),
    Column("QueueLengthLimit", _of_level("queueLengthLimit")),
    AGE,
)


API_SERVICE: Table = (
    NAME,
    Column("Service", _service_cell),
    Column("Available", _available_cell),
    AGE,
)


RUNTIME_CLASS: Table = (NAME, Column("Handler", at("handler", default="")), AGE)


def _subjects_cell(kind: str) -> Cell:
    def subjects_cell(obj: Object, now_ns: int) -> str:
        del now_ns
        subjects = (subject for subject in obj.get("subjects") or () if subject["kind"] == kind)
        if kind == "ServiceAccount":
            return ", ".join(
                f"{subject.get('namespace', '')}/{subject['name']}" for subject in subjects
            )
        return ", ".join(subject["name"] for subject in subjects)

    return subjects_cell


def _role_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    role: Object = field(obj, "roleRef", default={})
    return f"{role.get('kind', '')}/{role.get('name', '')}"


BINDING: Table = (
    NAME,
    Column("Role", _role_cell),
    AGE,
    wide("Users", _subjects_cell("User")),
    wide("Groups", _subjects_cell("Group")),
    wide("ServiceAccounts", _subjects_cell("ServiceAccount")),
)


_UNKNOWN: Final = "<unknown>"
_SHOWN_MAX: Final = 2
_SOURCES: Final = {
    "Resource": "resource", "ContainerResource": "containerResource", "Pods": "pods",
    "Object": "object", "External": "external",
}  # fmt: skip


def _amount(value: Object) -> str:
    """Return the target or current value of a metric."""
    if (percent := value.get("averageUtilization")) is not None:
        return f"{percent}%"
    if (average := value.get("averageValue")) is not None:
        return str(average)
    return str(value.get("value", _UNKNOWN))


def _metric(metric: Object, current: Object) -> str:
    """Return a metric as ``current/target``."""
    name = _SOURCES.get(metric["type"], "")
    source: Object = metric.get(name) or {}
    target: Object = source.get("target") or {}
    measured: Object = field(current, name, "current", default={})
    now = _amount({form: value for form, value in measured.items() if form in target})
    text = f"{now}/{_amount(target)}"
    if name in {"external", "object"} and target.get("averageValue") is not None:
        text += " (avg)"
    return f"{source.get('name', '')}: {text}" if name.lower().endswith("resource") else text


def _targets_cell(autoscaler: Object, now_ns: int) -> str:
    del now_ns
    metrics = field(autoscaler, "spec", "metrics", default=())
    measured = field(autoscaler, "status", "currentMetrics", default=())
    shown = [
        _metric(metric, measured[index] if index < len(measured) else {})
        for index, metric in enumerate(metrics[:_SHOWN_MAX])
    ]
    more = f" + {len(metrics) - _SHOWN_MAX} more..." if len(metrics) > _SHOWN_MAX else ""
    return ", ".join(shown) + more if shown else "<none>"


def _scale_target_cell(autoscaler: Object, now_ns: int) -> str:
    del now_ns
    target: Object = field(autoscaler, "spec", "scaleTargetRef", default={})
    return f"{target.get('kind', '')}/{target.get('name', '')}"


def _min_replicas_cell(autoscaler: Object, now_ns: int) -> str:
    del now_ns
    return str(field(autoscaler, "spec", "minReplicas", default="<unset>"))


def _used(*, limits: bool) -> Cell:
    """Return a cell function for used and allowed amounts of a quota: its limits, or the rest."""

    def usage_cell(quota: Object, now_ns: int) -> str:
        del now_ns
        used = field(quota, "status", "used", default={})
        hard = field(quota, "status", "hard", default={})
        names = (name for name in sorted(hard) if name.startswith("limits.") == limits)
        return ", ".join(f"{name}: {used.get(name, 0)}/{hard[name]}" for name in names)

    return usage_cell


HORIZONTAL_POD_AUTOSCALER: Table = (
    NAME,
    Column("Reference", _scale_target_cell),
    Column("Targets", _targets_cell),
    Column("MinPods", _min_replicas_cell),
    Column("MaxPods", at("spec", "maxReplicas", default=0)),
    Column("Replicas", at("status", "currentReplicas", default=0)),
    AGE,
)


RESOURCE_QUOTA: Table = (
    NAME,
    Column("Request", _used(limits=False)),
    Column("Limit", _used(limits=True)),
    AGE,
)


def _served_versions_cell(definition: Object, now_ns: int) -> str:
    del now_ns
    versions = field(definition, "spec", "versions", default=())
    names = [
        version["name"] + ("(storage)" if version.get("storage") else "")
        for version in versions
        if version.get("served")
    ]
    return ",".join(sorted(names))


def _migration_status_cell(migration: Object, now_ns: int) -> str:
    del now_ns
    stages = ("Succeeded", "Failed", "Running")
    return next((stage for stage in stages if is_true(migration, stage)), "Unknown")


def _migrated_resource_cell(migration: Object, now_ns: int) -> str:
    del now_ns
    target = field(migration, "spec", "resource", default={})
    return qualified(target.get("resource", ""), target.get("group", ""))


CUSTOM_RESOURCE_DEFINITION: Table = (
    NAME,
    *added_by(
        "DefinitionColumns",
        Column("Scope", at("spec", "scope")),
        Column("Versions", _served_versions_cell),
    ),
    CREATED_AT,
    *added_by(
        "DefinitionColumns",
        wide("Group", at("spec", "group")),
        wide("Kind", at("spec", "names", "kind")),
        wide(
            "ShortNames",
            lambda obj, _: ",".join(field(obj, "spec", "names", "shortNames", default=())),
        ),
        Column(
            "Established", lambda obj, _: is_true(obj, "Established"), type="boolean", wide=True
        ),
    ),
)
CLUSTER_TRUST_BUNDLE: Table = (NAME, Column("SignerName", at("spec", "signerName")))
POD_CERTIFICATE_REQUEST: Table = (
    NAME,
    Column("PodName", at("spec", "podName")),
    Column("ServiceAccountName", at("spec", "serviceAccountName")),
    Column("NodeName", at("spec", "nodeName")),
    Column("SignerName", at("spec", "signerName")),
    Column("State", lambda obj, _: outcome_of(obj) or "Pending"),
    Column(
        "UnverifiedUserAnnotations",
        lambda obj, _: labels_text(field(obj, "spec", "unverifiedUserAnnotations")),
    ),
)
DEVICE_TAINT_RULE: Table = (
    NAME,
    Column("Key", at("spec", "taint", "key")),
    Column("Value", lambda obj, _: field(obj, "spec", "taint", "value", default="")),
    Column("Effect", at("spec", "taint", "effect")),
    Column(
        "TimeAdded", lambda obj, now_ns: since(field(obj, "spec", "taint", "timeAdded"), now_ns)
    ),
    AGE,
)
STORAGE_VERSION_MIGRATION: Table = (
    Column("Name", at("metadata", "name")),
    Column("Resource", _migrated_resource_cell),
    Column("Status", _migration_status_cell),
)
