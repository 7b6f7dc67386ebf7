"""Validation of affinity, node selectors, taints, tolerations and topology spread constraints.

Source: kubernetes pkg/apis/core/validation/validation.go, ``validateAffinity``,
``ValidateNodeSelector``.
"""

import re
from collections.abc import Sequence
from functools import partial
from typing import Final

import attrs

from kactors.api.field_errors import (
    FieldError,
    duplicate,
    forbidden,
    invalid,
    not_supported,
    required,
)
from kactors.api.names import Faults, is_label_value
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import (
    LABEL_SELECTOR,
    SET_OPERATORS,
    VALUES_OF_OPERATOR,
    faulty,
    selector_operator,
    validate_label_selector,
)

REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_EFFECT: Final = k8s.enum("NoSchedule", "PreferNoSchedule", "NoExecute")


def _joined_value_faults(value: str) -> Faults:
    return (";".join(faults),) if (faults := is_label_value(value)) else ()


def _operator(toleration: Object, path: str, comparing: bool) -> list[FieldError]:
    """Return the errors in operator and value; upstream mostly blames the operator."""
    operator, value = toleration.get("operator") or "", toleration.get("value") or ""
    field_path = f"{path}.operator"
    if operator in {"", "Equal"}:
        return faulty(field_path, value, _joined_value_faults(value))
    if operator == "Exists":
        detail = "value must be empty when `operator` is 'Exists'"
        return [invalid(field_path, value, detail)] if value else []
    if operator not in {"Lt", "Gt"}:
        return [not_supported(field_path, operator, ("Equal", "Exists"))]
    if not comparing:
        return [not_supported(field_path, operator, ("Equal", "Exists", "Lt", "Gt"))]
    if re.fullmatch("0|-?[1-9][0-9]*", value):
        return []
    return [invalid(f"{path}.value", value, "must be a valid decimal integer in canonical form")]


_WITHOUT_KEY: Final = (
    'operator must be Exists when `key` is empty, which means "match all values and all keys"'
)
_WITH_SECONDS: Final = "effect must be 'NoExecute' when `tolerationSeconds` is set"
TOLERATIONS: Final = k8s.items(
    k8s.optional("key", k8s.LABEL_KEY),
    k8s.when("key", "", k8s.text("operator", k8s.enum("Exists", detail=_WITHOUT_KEY))),
    k8s.having(
        "tolerationSeconds", k8s.text("effect", k8s.enum("NoExecute", detail=_WITH_SECONDS))
    ),
    k8s.using(_operator, "comparing_tolerations"),
    k8s.optional("effect", _EFFECT),
)
_TAINT: Final = k8s.table(
    k8s.text("key", k8s.LABEL_KEY),
    k8s.optional("value", k8s.formatted(_joined_value_faults)),
    k8s.required("effect", _EFFECT),
)


def validate_taints(taints: Sequence[Object], path: str) -> list[FieldError]:
    """Return the errors in the taints of a node."""
    errors = []
    seen = []
    for index, taint in enumerate(taints):
        errors += _TAINT(taint, f"{path}[{index}]")
        if (pair := (taint.get("key") or "", taint.get("effect") or "")) in seen:
            error = duplicate(f"{path}[{index}]", as_internal("core.Taint", taint))
            errors.append(
                attrs.evolve(error, detail="taints must be unique by key and effect pair")
            )
        seen.append(pair)
    return errors


def _label_keys(term: Object, path: str) -> list[FieldError]:
    """Return the errors in ``matchLabelKeys`` and ``mismatchLabelKeys``."""
    same: Sequence[str] = term.get("matchLabelKeys") or ()
    other: Sequence[str] = term.get("mismatchLabelKeys") or ()
    if not same and not other:
        return []
    selector, errors = term.get("labelSelector"), []
    for name, keys in (("matchLabelKeys", same), ("mismatchLabelKeys", other)):
        if keys and selector is None:
            detail = "must not be specified when labelSelector is not set"
            errors.append(forbidden(f"{path}.{name}", detail))
        else:
            errors += k8s.items(k8s.LABEL_KEY)(keys, f"{path}.{name}")
    seen = [*((selector or {}).get("matchLabels") or ())]
    for expression in (selector or {}).get("matchExpressions") or ():
        key = expression.get("key") or ""
        if key in same and key in seen:
            detail = "exists in both matchLabelKeys and labelSelector"
            errors.append(invalid(f"{path}[{same.index(key)}]", key, detail))
        seen.append(key)
    detail = "exists in both matchLabelKeys and mismatchLabelKeys"
    return errors + [
        invalid(f"{path}.matchLabelKeys[{index}]", key, detail)
        for index, key in enumerate(same)
        if key in other
    ]


def _repeated_later(constraint: Object, path: str, later: Sequence[Object]) -> list[FieldError]:
    """Return an error if a later constraint is the same; upstream blames the earlier one."""
    names = ("topologyKey", "whenUnsatisfiable")
    pair, *others = ([other.get(name) or "" for name in names] for other in (constraint, *later))
    error = duplicate(f"{path}.{{{', '.join(names)}}}", f"{{{', '.join(pair)}}}")
    return [error] if pair in others else []


def _check_min_domains(constraint: Object, path: str) -> list[FieldError]:
    if (action := constraint.get("whenUnsatisfiable") or "") == "DoNotSchedule":
        return []
    detail = f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}"
    return [invalid(f"{path}.minDomains", constraint["minDomains"], detail)]


_CONSTRAINT: Final = k8s.table(
    k8s.number("maxSkew", k8s.POSITIVE),
    k8s.required("topologyKey", detail="can not be empty"),
    k8s.text("whenUnsatisfiable", k8s.enum("DoNotSchedule", "ScheduleAnyway")),
    k8s.using(_repeated_later, "later"),
    k8s.pointer("minDomains", k8s.POSITIVE),
    k8s.having("minDomains", _check_min_domains),
    k8s.pointer("nodeAffinityPolicy", k8s.enum("Honor", "Ignore")),
    k8s.pointer("nodeTaintsPolicy", k8s.enum("Honor", "Ignore")),
    _label_keys,
    k8s.unless("any_selector", k8s.optional("labelSelector", validate_label_selector)),
)


def validate_topology_spread(
    constraints: Sequence[Object], path: str, any_selector: bool
) -> list[FieldError]:
    """Return the errors in the topology spread constraints of a pod."""
    errors = []
    for index, constraint in enumerate(constraints):
        later = constraints[index + 1 :]
        errors += _CONSTRAINT(
            constraint, f"{path}[{index}]", later=later, any_selector=any_selector
        )
    return errors


def _single_value_rule(detail: str) -> k8s.Check:
    return lambda requirement, path: (
        [] if len(requirement.get("values") or ()) == 1 else [required(f"{path}.values", detail)]
    )


_NODE_EXPRESSION: Final = k8s.table(
    VALUES_OF_OPERATOR,
    k8s.when(
        "operator",
        ("Gt", "Lt"),
        _single_value_rule("must be specified single value when `operator` is 'Lt' or 'Gt'"),
    ),
    selector_operator(*SET_OPERATORS, "Gt", "Lt"),
    k8s.text("key", k8s.LABEL_KEY),
    k8s.unless("any_node_value", k8s.items_of("values", k8s.LABEL_VALUE)),
)
_ONE_NODE: Final = (
    "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
)
_NODE_FIELD: Final = k8s.table(
    k8s.first(selector_operator("In", "NotIn"), _single_value_rule(_ONE_NODE)),
    k8s.first(
        k8s.text("key", k8s.enum("metadata.name", detail="not a valid field selector key")),
        k8s.items_of("values", k8s.DNS_SUBDOMAIN),
    ),
)
_NODE_TERM: Final = k8s.table(
    k8s.items_of("matchExpressions", _NODE_EXPRESSION),
    k8s.items_of("matchFields", _NODE_FIELD),
)
NODE_SELECTOR: Final = k8s.required(
    "nodeSelectorTerms", k8s.items(_NODE_TERM), detail="must have at least one node selector term"
)
"""With the option ``any_node_value``, the values of expressions are not checked."""


def has_bad_value(selector: Object) -> bool:
    """Return whether a ``NodeSelector`` contains an invalid label value."""
    return len(NODE_SELECTOR(selector)) > len(NODE_SELECTOR(selector, any_node_value=True))


_WEIGHT: Final = k8s.number("weight", k8s.between(1, 100, "must be in the range 1-100"))
_PREFERENCE: Final = k8s.struct("preference", partial(_NODE_TERM, any_node_value=True))
_POD_TERM: Final = k8s.table(
    k8s.optional("labelSelector", LABEL_SELECTOR),
    k8s.optional("namespaceSelector", LABEL_SELECTOR),
    k8s.optional("namespaces", k8s.items(k8s.DNS_LABEL, indexed=False), at="namespace"),
    _label_keys,
    k8s.required("topologyKey", detail="can not be empty"),
    k8s.text("topologyKey", k8s.LABEL_KEY),
)
_POD_AFFINITY: Final = k8s.table(
    k8s.items_of(REQUIRED, _POD_TERM),
    k8s.items_of(PREFERRED, _WEIGHT, k8s.struct("podAffinityTerm", _POD_TERM)),
)
AFFINITY: Final = k8s.table(
    k8s.optional(
        "nodeAffinity",
        k8s.pointer(REQUIRED, NODE_SELECTOR),
        k8s.items_of(PREFERRED, _WEIGHT, _PREFERENCE),
    ),
    k8s.optional("podAffinity", _POD_AFFINITY),
    k8s.optional("podAntiAffinity", _POD_AFFINITY),
)
