"""The rules of ResourceQuotas and LimitRanges.

Source: kubernetes pkg/apis/core/validation/validation.go: `ValidateResourceQuota`,
`ValidateLimitRange`.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from kactors.api.field_errors import FieldError, forbidden, invalid, required
from kactors.api.objects import Object
from kactors.api.quantity import Quantity, parse_quantity
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import SET_OPERATORS, selector_operator
from kactors.api.validation.resources import (
    is_quota_resource,
    may_be_overcommitted,
    validate_amount,
    validate_container_resource,
    validate_resource_name,
)

_OF_PODS: Final = (
    "pods",
    "cpu",
    "memory",
    "limits.cpu",
    "limits.memory",
    "requests.cpu",
    "requests.memory",
)
_SCOPES: Final[Mapping[str, Sequence[str]]] = {
    "BestEffort": ("pods",),
    "CrossNamespacePodAffinity": _OF_PODS,
    "NotBestEffort": _OF_PODS,
    "NotTerminating": _OF_PODS,
    "PriorityClass": _OF_PODS,
    "Terminating": _OF_PODS,
    "VolumeAttributesClass": ("persistentvolumeclaims", "requests.storage"),
}
"""The resources that each scope is for."""
_WITHOUT_VALUES: Final = (
    "BestEffort",
    "NotBestEffort",
    "Terminating",
    "NotTerminating",
    "CrossNamespacePodAffinity",
)
_CONFLICTS: Final = (("BestEffort", "NotBestEffort"), ("Terminating", "NotTerminating"))
_WHOLE: Final = ("storage", "ephemeral-storage")
_LIMITS: Final = ("Container", "PersistentVolumeClaim", "Pod")


def validate_quota(quota: Object) -> list[FieldError]:
    """Return the errors in the spec of a ResourceQuota."""
    spec: Object = quota.get("spec") or {}
    errors = _check_amounts(spec.get("hard") or {}, "spec.hard")
    scopes: Sequence[str] = spec.get("scopes") or ()
    if scopes:
        errors += _check_scopes(spec, scopes, "spec.scopes")
    if (selector := spec.get("scopeSelector")) is not None:
        errors += _check_scope_selector(spec, selector, "spec.scopeSelector.matchExpressions")
    return errors


def quota_warnings(quota: Object, old: Object | None) -> list[str]:
    """Return warnings about limits that are lower than the requests."""
    hard: Object = (quota.get("spec") or {}).get("hard") or {}
    warnings = []
    for name in () if old is not None else ("cpu", "memory", "storage", "ephemeral-storage"):
        requests = [key for key in (f"requests.{name}", name) if key in hard]
        if f"limits.{name}" not in hard or not requests or requests[0] in _WHOLE:
            continue
        amount, limit = hard[requests[0]], hard[f"limits.{name}"]
        if parse_quantity(limit) < parse_quantity(amount):
            warnings.append(
                f"ResourceQuota {requests[0]} ({amount}) should be less than limits.{name} "
                f"({limit})"
            )
    return warnings


def validate_quota_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a ResourceQuota, whose scopes are immutable."""
    errors = validate_quota(new)
    after: Sequence[str] = (new.get("spec") or {}).get("scopes") or ()
    before: Sequence[str] = (old.get("spec") or {}).get("scopes") or ()
    if sorted({*after}) != sorted({*before}):
        errors.append(invalid("spec.scopes", after or None, "field is immutable"))
    return errors


def _check_amounts(amounts: Mapping[str, str], path: str) -> list[FieldError]:
    errors = []
    for name, text in amounts.items():
        field_path = f"{path}[{name}]"
        errors += validate_resource_name(name, field_path)
        if "/" not in name and not is_quota_resource(name):
            errors.append(invalid(field_path, name, "must be a standard resource for quota"))
        errors += validate_amount(name, text, field_path)
    return errors


validate_quota_status: Final = k8s.status(
    k8s.optional("hard", _check_amounts), k8s.optional("used", _check_amounts)
)


def _is_out_of_scope(scope: str, resource: str) -> bool:
    return is_quota_resource(resource) and resource not in _SCOPES.get(scope, (resource,))


def _check_scopes(spec: Object, scopes: Sequence[str], path: str) -> list[FieldError]:
    errors = []
    for scope in scopes:
        if scope not in _SCOPES:
            errors.append(invalid(path, scopes, "unsupported scope"))
        detail = "unsupported scope applied to resource"
        errors += [
            invalid(path, scopes, detail)
            for name in sorted(spec.get("hard") or ())
            if _is_out_of_scope(scope, name)
        ]
    return errors + _conflict_errors(scopes, scopes, path)


def _conflict_errors(
    scopes: Sequence[str], shown: Sequence[str] | None, path: str
) -> list[FieldError]:
    conflicts = [pair for pair in _CONFLICTS if all(scope in scopes for scope in pair)]
    return [invalid(path, shown, "conflicting scopes") for _ in conflicts]


def _check_scope_selector(spec: Object, selector: Object, path: str) -> list[FieldError]:
    errors = []
    expressions = selector.get("matchExpressions") or ()
    for expression in expressions:
        scope, operator = expression.get("scopeName") or "", expression.get("operator") or ""
        if scope not in _SCOPES:
            errors.append(invalid(f"{path}.scopeName", scope, "unsupported scope"))
        for name in sorted(spec.get("hard") or ()):
            if _is_out_of_scope(scope, name):
                shown = as_internal("core.ScopeSelector", selector)
                errors.append(invalid(path, shown, "unsupported scope applied to resource"))
        if scope in _WITHOUT_VALUES and operator != "Exists":
            detail = (
                "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, "
                "ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, "
                "ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
            )
            errors.append(invalid(f"{path}.operator", operator, detail))
        errors += _VALUES(expression, path)
    names = [expression.get("scopeName") or "" for expression in expressions]
    return errors + _conflict_errors(names, spec.get("scopes"), path)


_SOME_VALUE: Final = k8s.required(
    "values",
    detail="must be at least one value when `operator` is 'In' or 'NotIn' for scope selector",
)
_NO_VALUE: Final = k8s.rejected(
    "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
)
_VALUES: Final = k8s.table(
    selector_operator(*SET_OPERATORS),
    k8s.when("operator", ("In", "NotIn"), _SOME_VALUE),
    k8s.when("operator", ("Exists", "DoesNotExist"), k8s.optional("values", _NO_VALUE)),
)


def _check_limit(limit: Object, path: str) -> list[FieldError]:
    kind = limit.get("type")
    check: Callable[[str, str], list[FieldError]] = (
        validate_container_resource if kind in {"Pod", "Container"} else validate_resource_name
    )
    errors = []
    amounts: dict[str, dict[str, Quantity]] = {}
    for name in ("max", "min", "default", "defaultRequest", "maxLimitRequestRatio"):
        quantities = limit.get(name) or {}
        if kind == "Pod" and name.startswith("default"):
            detail = "may not be specified when `type` is 'Pod'"
            errors += [forbidden(f"{path}.{name}", detail)] if quantities else []
            quantities = {}
        for resource in quantities:
            errors += check(resource, f"{path}.{name}[{resource}]")
        amounts[name] = {resource: parse_quantity(text) for resource, text in quantities.items()}
        bounded = any("storage" in (limit.get(bound) or {}) for bound in ("min", "max"))
        if name == "defaultRequest" and kind == "PersistentVolumeClaim" and not bounded:
            detail = "either minimum or maximum storage value is required, but neither was provided"
            errors.append(required(f"{path}.limits", detail))
    for resource in dict.fromkeys(key for quantities in amounts.values() for key in quantities):
        values = {name: quantities.get(resource) for name, quantities in amounts.items()}
        errors += _check_order(values, resource, path)
        errors += _check_ratio(values, resource, path)
        default, request = values["default"], values["defaultRequest"]
        if default and request and default != request and not may_be_overcommitted(resource):
            detail = (
                f"default value {default} must equal to defaultRequest value {request} in "
                f"{resource}"
            )
            errors.append(invalid(f"{path}.defaultRequest[{resource}]", str(request), detail))
    return errors


_LIMIT_TYPE: Final = k8s.first(
    k8s.LABEL_KEY,
    k8s.satisfies(
        lambda kind: "/" in kind or kind in _LIMITS,
        "must be a standard limit type or fully qualified",
    ),
)
validate_limit_range: Final = k8s.optional(
    "spec", k8s.items_of("limits", k8s.text("type", _LIMIT_TYPE, k8s.unique()), _check_limit)
)
_SHOWN: Final = {
    "min": "min value",
    "max": "max value",
    "default": "default value",
    "defaultRequest": "default request value",
}
_ORDER: Final = (
    ("min", "max", "min", "min"),
    ("min", "defaultRequest", "defaultRequest", "defaultRequest"),
    ("defaultRequest", "max", "defaultRequest", "defaultRequest"),
    ("defaultRequest", "default", "defaultRequest", "defaultRequest"),
    ("min", "default", "default", "min"),
    ("default", "max", "default", "max"),
)
"""Pairs of limits in ascending order, the field to blame otherwise, and the value to show."""


def _check_order(
    values: Mapping[str, Quantity | None], resource: str, path: str
) -> list[FieldError]:
    errors = []
    for low, high, field, shown in _ORDER:
        less, more = values[low], values[high]
        if less is None or more is None or less <= more:
            continue
        name = "default limit value" if (low, high) == _ORDER[3][:2] else _SHOWN[high]
        detail = f"{_SHOWN[low]} {less} is greater than {name} {more}"
        errors.append(invalid(f"{path}.{field}[{resource}]", str(values[shown]), detail))
    return errors


def _check_ratio(
    values: Mapping[str, Quantity | None], resource: str, path: str
) -> list[FieldError]:
    ratio, least, most = values["maxLimitRequestRatio"], values["min"], values["max"]
    if ratio is None:
        return []
    field_path = f"{path}.maxLimitRequestRatio[{resource}]"
    errors = []
    if ratio.nanos < 10**9:
        errors.append(invalid(field_path, str(ratio), f"ratio {ratio} is less than 1"))
    if least is not None and most is not None:
        low, high = least.milli_value(), most.milli_value()
        possible = high / low if low else float("inf") if high else float("nan")
        if ratio.milli_value() / 1000 > possible:
            shown = f"{possible:f}".replace("inf", "+Inf")
            detail = f"ratio {ratio} is greater than max/min = {shown}"
            errors.append(invalid(field_path, str(ratio), detail))
    return errors
