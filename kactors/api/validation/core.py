"""Validation of Namespaces, Leases, Events, PriorityClasses and disruption budgets."""

from typing import Final

from kactors.api.field_errors import FieldError, forbidden, invalid
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import (
    LABEL_SELECTOR,
    PREEMPTION_POLICY,
    at_most_hundred_percent,
    int_or_percent,
    validate_label_selector,
)
from kactors.api.validation.metadata import CONDITIONS, FINALIZER, immutable

_HIGHEST_OF_USERS: Final = 1_000_000_000
SYSTEM_PRIORITIES: Final = {
    "system-cluster-critical": 2_000_000_000,
    "system-node-critical": 2_000_001_000,
}
_OF_EVENTS: Final = {
    "involvedObject": "core.ObjectReference",
    "source": "core.EventSource",
    "related": "core.ObjectReference",
}
_KEPT_OF_EVENTS: Final = (
    "involvedObject",
    "reason",
    "message",
    "source",
    "firstTimestamp",
    "lastTimestamp",
    "count",
    "reason",
    "type",
    "eventTime",
    "action",
    "related",
    "reportingComponent",
    "reportingInstance",
)

validate_namespace: Final = k8s.optional(
    "spec", k8s.optional("finalizers", k8s.items(FINALIZER, indexed=False))
)
validate_namespace_update: Final = k8s.update(validate_namespace)


def validate_namespace_status(new: Object, old: Object | None = None) -> list[FieldError]:
    """Return the errors in a Namespace's status, which must be Terminating after deletion."""
    del old
    phase = (new.get("status") or {}).get("phase") or ""
    deleted = bool((new.get("metadata") or {}).get("deletionTimestamp"))
    expected, state = ("Terminating", "not empty") if deleted else ("Active", "empty")
    if phase == expected:
        return []
    detail = f"may only be '{expected}' if `deletionTimestamp` is {state}"
    return [invalid("status.Phase", phase, detail)]


def _check_lease_strategy(strategy: str, path: str) -> list[FieldError]:
    return (k8s.LABEL_KEY if "/" in strategy else k8s.enum("OldestEmulationVersion"))(
        strategy, path
    )


_NO_PREFERRED_HOLDER: Final = k8s.optional(
    "preferredHolder", k8s.forbidden("may only be specified if `strategy` is defined")
)
validate_lease: Final = k8s.optional(
    "spec",
    k8s.pointer("leaseDurationSeconds", k8s.minimum(1, "must be greater than 0")),
    k8s.optional("leaseTransitions", k8s.NON_NEGATIVE),
    k8s.pointer("strategy", _check_lease_strategy, at="strategy.strategy"),
    k8s.having("preferredHolder", k8s.when("strategy", "", _NO_PREFERRED_HOLDER)),
)


def _hiding_value(rule: k8s.Rule) -> k8s.Check:
    """Return a rule whose errors show an empty value, as upstream's for Events do."""
    return lambda value, path: [invalid(path, "", error.detail) for error in rule(value, path)]


def _max_bytes_rule(limit: int) -> k8s.Check:
    detail = f"can have at most {limit} characters"
    return k8s.satisfies(
        lambda text: len(text.encode()) <= limit, lambda path, _: invalid(path, "", detail)
    )


def _check_event_namespace(event: Object, _: str) -> list[FieldError]:
    about = (event.get("involvedObject") or {}).get("namespace") or ""
    namespace = namespace_of(event)
    if event.get("eventTime"):
        fits = about or namespace in {"default", "kube-system"}
    else:
        fits = namespace == about if about else namespace in {"", "default"}
    return (
        []
        if fits
        else [invalid("involvedObject.namespace", about, "does not match event.namespace")]
    )


def _event(controller: str) -> k8s.Rule:
    """Return the rules of an Event; ``controller`` is the name of its author's field in errors."""
    return k8s.table(
        _check_event_namespace,
        k8s.having(
            "eventTime",
            k8s.required("reportingComponent", at=controller),
            k8s.text("reportingComponent", k8s.LABEL_KEY, at=controller),
            k8s.required("reportingInstance", _max_bytes_rule(128)),
            k8s.required("action", _max_bytes_rule(128)),
            k8s.required("reason", _max_bytes_rule(128)),
            k8s.optional("message", _max_bytes_rule(1024)),
        ),
        k8s.struct("metadata", k8s.text("namespace", k8s.DNS_SUBDOMAIN), at=""),
    )


def _check_event_type(kind: str, path: str) -> list[FieldError]:
    return (
        [] if kind in {"Normal", "Warning"} else [invalid(path, "", f"has invalid value: {kind}")]
    )


validate_event: Final = _event("reportingComponent")
_NEW_EVENT: Final = _event("reportingController")
_SERIES: Final = k8s.pointer(
    "series",
    k8s.number("count", _hiding_value(k8s.minimum(2, "should be at least 2"))),
    k8s.required("lastObservedTime"),
)
_UNSET: Final = _hiding_value(k8s.rejected("needs to be unset"))
validate_new_event: Final = k8s.table(
    _NEW_EVENT,
    _SERIES,
    k8s.required("eventTime"),
    k8s.text("type", _check_event_type),
    k8s.optional("firstTimestamp", _UNSET),
    k8s.optional("lastTimestamp", _UNSET),
    k8s.optional("count", _UNSET),
    k8s.optional("source", _UNSET),
)
"""The rules of ``events.k8s.io/v1``, for an Event in the form of ``v1``."""


def validate_new_event_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of an Event in its newer version: the series may grow."""
    errors = _NEW_EVENT(new)
    if new.get("series") != old.get("series"):
        errors += _SERIES(new)
    for name in _KEPT_OF_EVENTS:
        after, before = new.get(name), old.get(name)
        if (after or None) == (before or None):
            continue
        if name in _OF_EVENTS:
            after = as_internal(_OF_EVENTS[name], after or {})
        path = "reportingController" if name == "reportingComponent" else name
        errors += immutable(after, before, path)
    return errors


def _check_priority(priority: Object, _: str) -> list[FieldError]:
    name, value = name_of(priority), priority.get("value") or 0
    if name.startswith("system-"):
        fault = _system_class(name, value, bool(priority.get("globalDefault")))
        detail = "priority class names with 'system-' prefix are reserved for system use only."
        return [forbidden("metadata.name", f"{detail} error: {fault}")] if fault else []
    detail = f"maximum allowed value of a user defined priority is {_HIGHEST_OF_USERS}"
    return [forbidden("value", detail)] if value > _HIGHEST_OF_USERS else []


validate_priority_class: Final = k8s.table(
    _check_priority, k8s.pointer("preemptionPolicy", PREEMPTION_POLICY)
)


def _system_class(name: str, value: int, is_default: bool) -> str:
    """Return why a class is not one of the built-in classes; empty if it is."""
    if name not in SYSTEM_PRIORITIES:
        return f"{name} is not a known system priority class"
    if value != SYSTEM_PRIORITIES[name]:
        return f"value of {name} PriorityClass must be {SYSTEM_PRIORITIES[name]}"
    return f"globalDefault of {name} PriorityClass must be false" if is_default else ""


def validate_priority_class_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a PriorityClass."""
    errors = []
    if (new.get("value") or 0) != (old.get("value") or 0):
        errors.append(forbidden("value", "may not be changed in an update."))
    name = "preemptionPolicy"
    return errors + immutable(new.get(name), old.get(name), name)


def _check_one_bound(spec: Object, path: str) -> list[FieldError]:
    if "minAvailable" not in spec or "maxUnavailable" not in spec:
        return []
    shown = as_internal("policy.PodDisruptionBudgetSpec", spec)
    return [invalid(path, shown, "minAvailable and maxUnavailable cannot be both set")]


validate_budget: Final = k8s.struct(
    "spec",
    _check_one_bound,
    k8s.pointer("minAvailable", int_or_percent, at_most_hundred_percent),
    k8s.pointer("maxUnavailable", int_or_percent, at_most_hundred_percent),
    k8s.optional("selector", LABEL_SELECTOR),
    k8s.pointer("unhealthyPodEvictionPolicy", k8s.enum("AlwaysAllow", "IfHealthyBudget")),
)


def validate_budget_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a PodDisruptionBudget."""
    was_invalid = bool(validate_label_selector(field(old, "spec", "selector")))
    return validate_budget(new, any_label_value=was_invalid)


validate_budget_status: Final = k8s.status(
    k8s.optional("conditions", CONDITIONS),
    k8s.non_negative("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"),
)
