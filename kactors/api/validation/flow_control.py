"""The rules of FlowSchemas and PriorityLevelConfigurations.

Source: kubernetes pkg/apis/flowcontrol/validation/validation.go.
"""

from collections.abc import Sequence
from math import ceil, log2
from typing import Final

from kactors.api.field_errors import FieldError, forbidden, invalid, not_supported, required
from kactors.api.meta import annotations_of, name_of
from kactors.api.names import is_dns1123_label
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import wildcard_alone
from kactors.api.validation.metadata import validate_conditions

_VERBS: Final = (
    "create",
    "delete",
    "deletecollection",
    "get",
    "list",
    "patch",
    "proxy",
    "update",
    "watch",
)
_MAX_ENTROPY_BITS: Final = 60
_PRESERVED: Final = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares"


def _group_subjects(groups: Sequence[str]) -> list[Object]:
    return [{"kind": "Group", "group": {"name": name}} for name in groups]


def _match_all_rules(groups: Sequence[str]) -> list[Object]:
    resources = {
        "verbs": ["*"],
        "apiGroups": ["*"],
        "resources": ["*"],
        "namespaces": ["*"],
        "clusterScope": True,
    }
    others = {"verbs": ["*"], "nonResourceURLs": ["*"]}
    return [
        {
            "subjects": _group_subjects(groups),
            "resourceRules": [resources],
            "nonResourceRules": [others],
        }
    ]


_FIXED_SCHEMAS: Final = {
    "exempt": {
        "priorityLevelConfiguration": {"name": "exempt"},
        "matchingPrecedence": 1,
        "rules": _match_all_rules(["system:masters"]),
    },
    "catch-all": {
        "priorityLevelConfiguration": {"name": "catch-all"},
        "matchingPrecedence": 10_000,
        "distinguisherMethod": {"type": "ByUser"},
        "rules": _match_all_rules(["system:unauthenticated", "system:authenticated"]),
    },
}
_FIXED_LEVELS: Final = {
    "exempt": {"type": "Exempt"},
    "catch-all": {
        "type": "Limited",
        "limited": {
            "nominalConcurrencyShares": 5,
            "lendablePercent": 0,
            "limitResponse": {"type": "Reject"},
        },
    },
}


def _check_first_precedence(precedence: int, path: str, name: str) -> list[FieldError]:
    detail = "only the schema named 'exempt' may have matchingPrecedence 1"
    return [invalid(path, precedence, detail)] if precedence == 1 and name != "exempt" else []


def _check_distinguisher(method: Object, path: str) -> list[FieldError]:
    if method.get("type") in (valid := ("ByNamespace", "ByUser")):
        return []
    shown = as_internal("flowcontrol.FlowDistinguisherMethod", method)
    return [not_supported(f"{path}.type", shown, valid)]


def _require_rules(rule: Object, path: str) -> list[FieldError]:
    if rule.get("resourceRules") or rule.get("nonResourceRules"):
        return []
    detail = "at least one of resourceRules and nonResourceRules has to be non-empty"
    return [required(path, detail)]


def _check_subject(subject: Object, path: str) -> list[FieldError]:
    kind = subject["kind"]
    name, rule = _SUBJECTS[kind]
    detail = f"{name} is required when subject kind is '{kind}'"
    return k8s.required_pointer(name, rule, detail=detail)(subject, path) + [
        forbidden(f"{path}.{name}", f"{name} is forbidden when subject kind is not '{other}'")
        for other, (name, _) in _SUBJECTS.items()
        if other != kind and name in subject
    ]


def _check_verbs(verbs: Sequence[str], path: str) -> list[FieldError]:
    return [] if "*" in verbs or set(verbs) <= set(_VERBS) else [not_supported(path, verbs, _VERBS)]


def _namespace_faults(name: str) -> list[str]:
    intro = "each member of this list must be '*' or a DNS-1123 label; "
    return [intro + fault for fault in is_dns1123_label(name)]


def _wildcard_or(plural: str, item_rule: k8s.Rule) -> k8s.Check:
    """Return the rule of a list that is ``*`` alone, or else has valid items."""
    alone, listed = wildcard_alone(plural), k8s.items(item_rule)
    return lambda values, path: (alone if "*" in values else listed)(values, path)


_SUBJECTS: Final = {
    "ServiceAccount": (
        "serviceAccount",
        k8s.table(
            k8s.when("name", "*", otherwise=k8s.required("name", k8s.DNS_SUBDOMAIN)),
            k8s.required(
                "namespace", k8s.DNS_LABEL, detail="must specify namespace for service account"
            ),
        ),
    ),
    "User": ("user", k8s.required("name")),
    "Group": ("group", k8s.required("name")),
}
"""The field of each kind of subject, and its rules."""
_SUBJECT: Final = k8s.first(k8s.text("kind", k8s.enum(*sorted(_SUBJECTS))), _check_subject)
_RULE_VERBS: Final = k8s.required(
    "verbs", wildcard_alone("verbs"), _check_verbs, detail="verbs must contain at least one value"
)
_AT_LEAST_ONE: Final = "resource rules must supply at least one"
_NO_NAMESPACE: Final = (
    "resource rules that are not cluster scoped must supply at least one namespace"
)
_RESOURCE_RULE: Final = k8s.table(
    _RULE_VERBS,
    k8s.required("apiGroups", wildcard_alone("api groups"), detail=f"{_AT_LEAST_ONE} api group"),
    k8s.required("resources", wildcard_alone("resources"), detail=f"{_AT_LEAST_ONE} resource"),
    k8s.when("clusterScope", True, otherwise=k8s.required("namespaces", detail=_NO_NAMESPACE)),
    k8s.optional("namespaces", _wildcard_or("namespaces", k8s.formatted(_namespace_faults))),
)
_URL: Final = k8s.first(
    k8s.satisfies(bool, "must not be empty"),
    k8s.satisfies(lambda url: url.startswith("/"), "must start with slash"),
    k8s.satisfies(lambda url: " " not in url, "must not contain white-space"),
    k8s.satisfies(lambda url: "//" not in url, "must not contain double slash"),
    k8s.satisfies(
        lambda url: "*" not in url.removesuffix("/*"), "wildcard can only do suffix matching"
    ),
)
_URLS: Final = k8s.required(
    "nonResourceURLs",
    _wildcard_or("non-resource URLs", _URL),
    detail="nonResourceURLs must contain at least one value",
)
_RULE: Final = k8s.table(
    k8s.required(
        "subjects", k8s.items(_SUBJECT), detail="subjects must contain at least one value"
    ),
    _require_rules,
    k8s.items_of("resourceRules", _RESOURCE_RULE),
    k8s.items_of("nonResourceRules", _RULE_VERBS, _URLS),
)
_SCHEMA_SPEC: Final = k8s.table(
    k8s.number(
        "matchingPrecedence",
        k8s.minimum(1, "must be a positive value"),
        k8s.maximum(10_000, "must not be greater than 10000"),
        k8s.using(_check_first_precedence, "name"),
    ),
    k8s.pointer("distinguisherMethod", _check_distinguisher),
    k8s.struct(
        "priorityLevelConfiguration",
        k8s.required("name", k8s.DNS_SUBDOMAIN, detail="must reference a priority level"),
    ),
    k8s.items_of("rules", _RULE),
)


def validate_flow_schema(schema: Object) -> list[FieldError]:
    """Return the errors in a FlowSchema."""
    spec, name = schema.get("spec") or {}, name_of(schema)
    errors = _SCHEMA_SPEC(spec, "spec", name=name)
    if name in _FIXED_SCHEMAS and spec != _FIXED_SCHEMAS[name]:
        shown = as_internal("flowcontrol.FlowSchemaSpec", spec)
        errors.append(invalid("spec", shown, f"spec of '{name}' must equal the fixed value"))
    return errors + validate_conditions(schema, "status.conditions")


def validate_flow_schema_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in the status of a FlowSchema or PriorityLevelConfiguration."""
    del old
    return validate_conditions(new, "status.conditions")


def _check_hand_size(queuing: Object, path: str) -> list[FieldError]:
    queues, hand = queuing.get("queues") or 0, queuing["handSize"]
    if hand > queues:
        detail = f"should not be greater than queues ({queues})"
    elif ceil(log2(queues) * hand) > _MAX_ENTROPY_BITS:
        detail = (
            f"required entropy bits of deckSize {queues} and handSize {hand} should not be greater "
            f"than {_MAX_ENTROPY_BITS}"
        )
    else:
        return []
    return [invalid(f"{path}.handSize", hand, detail)]


_POSITIVE: Final = k8s.minimum(1, "must be positive")


def _type(*choices: str) -> k8s.Rule:
    known = k8s.enum(*choices)
    return k8s.generated(k8s.required("type", known), former=k8s.text("type", known))


def _member(name: str, rule: k8s.Rule, missing: str) -> k8s.Rule:
    """Return the rules of a field that the struct's type requires."""
    return k8s.table(
        k8s.generated(k8s.required_pointer(name, detail=missing)), k8s.pointer(name, rule)
    )


def _no_member(name: str, detail: str) -> k8s.Rule:
    """Return the rule of a field that the struct's type forbids."""
    return k8s.pointer(name, k8s.generated(k8s.forbidden(detail)))


_QUEUING: Final = k8s.table(
    k8s.number("queueLengthLimit", _POSITIVE),
    k8s.number("queues", _POSITIVE, k8s.maximum(10_000_000, "must not be greater than 10000000")),
    k8s.first(k8s.number("handSize", _POSITIVE), _check_hand_size),
)
_IF_QUEUE: Final = "if limited.limitResponse.type is"
_LIMIT_RESPONSE: Final = k8s.table(
    _type("Queue", "Reject"),
    k8s.when(
        "type", "Queue", _member("queuing", _QUEUING, f"must not be empty {_IF_QUEUE} Limited")
    ),
    k8s.when("type", "Reject", _no_member("queuing", f"must be nil {_IF_QUEUE} not Limited")),
)
_SHARES: Final = k8s.optional(
    "nominalConcurrencyShares", k8s.minimum(0, "must be a non-negative integer")
)
_LENDABLE: Final = k8s.optional("lendablePercent", k8s.between(0, 100))
_LIMITED: Final = k8s.table(
    _SHARES,
    k8s.struct("limitResponse", _LIMIT_RESPONSE),
    _LENDABLE,
    k8s.optional(
        "borrowingLimitPercent", k8s.minimum(0, "if specified, must be a non-negative integer")
    ),
)
_LEVEL_SPEC: Final = k8s.table(
    _type("Exempt", "Limited"),
    k8s.when(
        "type",
        "Exempt",
        _no_member("limited", "must be nil if the type is not Limited"),
        k8s.optional("exempt", _SHARES, _LENDABLE),
    ),
    k8s.when(
        "type",
        "Limited",
        _no_member("exempt", "must be nil if the type is Limited"),
        _member("limited", _LIMITED, "must not be empty when type is Limited"),
    ),
)


def validate_priority_level(level: Object) -> list[FieldError]:
    """Return the errors in a PriorityLevelConfiguration."""
    spec, name = level.get("spec") or {}, name_of(level)
    errors = []
    if _PRESERVED in annotations_of(level):
        detail = f"annotation '{_PRESERVED}' is forbidden"
        errors.append(forbidden("metadata.annotations", detail))
    if (name == "exempt") != (spec.get("type") == "Exempt"):
        detail = "must be 'Exempt' if and only if `name` is 'exempt'"
        errors.append(invalid("spec.type", spec.get("type") or "", detail))
    errors += _LEVEL_SPEC(spec, "spec")
    fixed = _FIXED_LEVELS.get(name)
    compared = {key: value for key, value in spec.items() if name != "exempt" or key != "exempt"}
    if fixed is not None and compared != fixed:
        shown = as_internal("flowcontrol.PriorityLevelConfigurationSpec", spec)
        but = " except the 'spec.exempt' field" if name == "exempt" else ""
        errors.append(invalid("spec", shown, f"spec of '{name}'{but} must equal the fixed value"))
    return errors + validate_conditions(level, "status.conditions")
