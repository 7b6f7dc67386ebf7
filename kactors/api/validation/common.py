"""Checks that many kinds need.

Source: kubernetes pkg/apis/core/validation/validation.go, pkg/apis/apps/validation/validation.go,
apimachinery pkg/apis/meta/v1/validation/validation.go.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from kactors.api.field_errors import FieldError, invalid, required
from kactors.api.names import is_percent, mentioned_pattern
from kactors.api.objects import Object
from kactors.api.quantity import parse_quantity, whole_number
from kactors.api.validation import rules as k8s
from kactors.api.validation.metadata import validate_labels

_HTTP_PATH: Final = r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+"


def faulty(path: str, value: Any, faults: Iterable[str]) -> list[FieldError]:
    """Return each fault of a name as an error."""
    return [invalid(path, value, fault) for fault in faults]


def domain_prefixed_path(text: str, path: str) -> list[FieldError]:
    """Return the errors in a domain-prefixed path such as ``example.com/name``."""
    if not text:
        return [required(path)]
    domain, _, rest = text.partition("/")
    if not domain or not rest:
        return [invalid(path, text, 'must be a domain-prefixed path (such as "acme.io/foo")')]
    errors = k8s.DNS_SUBDOMAIN(domain, path)
    if not re.fullmatch(_HTTP_PATH, rest):
        errors.append(invalid(path, rest, mentioned_pattern("Invalid path", _HTTP_PATH)))
    return errors


def port_name_or_number(value: int | str, path: str) -> list[FieldError]:
    """Return the errors in a port that is given by number or by name."""
    return (k8s.PORT_NAME if isinstance(value, str) else k8s.PORT_NUMBER)(value, path)


def int_or_percent(value: int | str, path: str) -> list[FieldError]:
    """Return the errors in a count that may be a percentage."""
    if isinstance(value, str):
        return faulty(path, value, is_percent(value))
    return k8s.NON_NEGATIVE(value, path)


def at_most_hundred_percent(value: int | str | None, path: str) -> list[FieldError]:
    """Return the fault of a percentage above 100."""
    if isinstance(value, str) and not is_percent(value) and whole_number(value[:-1]) > 100:
        return [invalid(path, value, "must not be greater than 100%")]
    return []


def is_zero(value: int | str | None) -> bool:
    """Return whether a count or percentage is zero; malformed text counts as zero."""
    if not isinstance(value, str):
        return not value
    digits = value if is_percent(value) else value[:-1]
    return not re.fullmatch("[+-]?[0-9]+", digits) or not whole_number(digits)


def shown_map(entries: Mapping[str, str] | None) -> Object | None:
    """Return a map for error messages: sorted, and ``null`` if it is empty."""
    return dict(sorted(entries.items())) if entries else None


def shown_selector(selector: Object | None) -> Object | None:
    """Return a ``LabelSelector`` for error messages."""
    if selector is None:
        return None
    shown: Object = {}
    if labels := selector.get("matchLabels"):
        shown["matchLabels"] = shown_map(labels)
    if expressions := selector.get("matchExpressions"):
        names = ("key", "operator", "values")
        shown["matchExpressions"] = [
            {
                name: expression.get(name) or ""
                for name in names
                if expression.get(name) or name != "values"
            }
            for expression in expressions
        ]
    return shown


def without_backsteps(text: str, path: str) -> list[FieldError]:
    """Return an error if a file path contains ``..``."""
    if ".." in text and ".." in text.split("/"):
        return [invalid(path, text, "must not contain '..'")]
    return []


RELATIVE_PATH: Final = k8s.table(
    k8s.satisfies(lambda text: not text.startswith("/"), "must be a relative path"),
    without_backsteps,
)
PROTOCOL: Final = k8s.enum("SCTP", "TCP", "UDP")
PREEMPTION_POLICY: Final = k8s.first(k8s.not_empty(), k8s.enum("PreemptLowerPriority", "Never"))
POSITIVE_QUANTITY: Final = k8s.satisfies(
    lambda amount: parse_quantity(amount).nanos > 0, "must be greater than zero"
)
NON_NEGATIVE_QUANTITY: Final = k8s.satisfies(
    lambda amount: parse_quantity(amount).nanos >= 0, "must be greater than or equal to 0"
)
TOKEN_LIFETIME: Final = k8s.table(
    k8s.minimum(600, "may not specify a duration less than 10 minutes"),
    k8s.maximum(1 << 32, "may not specify a duration larger than 2^32 seconds"),
)
KIND_AND_NAME: Final = k8s.table(
    k8s.required("kind", k8s.PATH_SEGMENT), k8s.required("name", k8s.PATH_SEGMENT)
)


def wildcard_alone(plural: str) -> k8s.Rule:
    """Return the rule of a list that may contain ``*`` only as its single item."""
    detail = f"if '*' is present, must not specify other {plural}"
    return k8s.satisfies(lambda values: "*" not in values or len(values) == 1, detail)


def selector_operator(*operators: str) -> k8s.Rule:
    """Return the row for the operator of a selector's requirement."""
    return k8s.text("operator", k8s.enum(*operators, detail="not a valid selector operator"))


SET_OPERATORS: Final = ("In", "NotIn", "Exists", "DoesNotExist")
VALUES_OF_OPERATOR: Final = k8s.table(
    k8s.when(
        "operator",
        ("In", "NotIn"),
        k8s.required("values", detail="must be specified when `operator` is 'In' or 'NotIn'"),
    ),
    k8s.when(
        "operator",
        ("Exists", "DoesNotExist"),
        k8s.optional(
            "values",
            k8s.forbidden("may not be specified when `operator` is 'Exists' or 'DoesNotExist'"),
        ),
    ),
)
_REQUIREMENT: Final = k8s.table(
    VALUES_OF_OPERATOR,
    selector_operator(*SET_OPERATORS),
    k8s.text("key", k8s.LABEL_KEY),
    k8s.unless("any_label_value", k8s.items_of("values", k8s.LABEL_VALUE)),
)
LABEL_SELECTOR: Final = k8s.table(
    k8s.optional("matchLabels", validate_labels),
    k8s.items_of("matchExpressions", _REQUIREMENT),
)
"""With the option ``any_label_value``, the values of expressions are not checked."""


def validate_label_selector(selector: Object | None, path: str = "") -> list[FieldError]:
    """Return the errors in a ``LabelSelector``, whatever the options; ``None`` is valid."""
    return LABEL_SELECTOR(selector, path) if selector else []
