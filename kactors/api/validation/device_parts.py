"""The validation rules that ResourceClaims and ResourceSlices share.

Source: kubernetes pkg/apis/resource/validation/validation.go.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.expressions.admission import TooExpensive, find_device_fault
from kactors.api.field_errors import FieldError, duplicate, forbidden, invalid, required, too_long
from kactors.api.names import is_c_identifier, is_dns1123_subdomain
from kactors.api.objects import Object
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import faulty
from kactors.api.validation.metadata import CONDITIONS
from kactors.api.validation.volume_sources import DRIVER_NAME

_LONGEST_POOL: Final = 253
_LONGEST_IDENTIFIER: Final = 32
_LONGEST_EXPRESSION: Final = 10 * 1024


def limited(most: int, *checks: k8s.Check, key: k8s.Check | None = None) -> k8s.Rule:
    """Return the rules of a list, as upstream's ``validateSlice`` and ``validateSet``.

    A list that is too long is not examined further; duplicates come after all other errors.

    Args:
        key: the rule that finds duplicates.
    """
    duplicates = [] if key is None else [k8s.items(key)]
    return k8s.first(k8s.max_items(most), k8s.table(k8s.items(*checks), *duplicates))


def unique_by(name: str) -> k8s.Rule:
    """Return the rule that a field tells the items of a list apart (``+k8s:unique=map``)."""
    rule = k8s.text(name, k8s.unique(), at="")

    def check_item(item: Object, path: str, options: Object, errors: list[FieldError]) -> None:
        repeated: list[FieldError] = []
        rule.apply(item, path, options, repeated)
        errors += [duplicate(path, item) for _ in repeated]

    return k8s.generated(k8s.Rule(check_item), former=rule)


def map_entries(key_rule: k8s.Check, value_rule: k8s.Check) -> k8s.Check:
    """Return the rules of a map; the errors of keys have the path of the map."""
    return lambda entries, path: [
        error
        for key, value in entries.items()
        for error in (*key_rule(key, path), *value_rule(value, f"{path}[{key}]"))
    ]


def validate_pool_name(name: str, path: str) -> list[FieldError]:
    """Return the errors in a pool name, which consists of subdomains separated by slashes."""
    if not name:
        return [required(path)]
    errors = [too_long(path, _LONGEST_POOL)] if len(name) > _LONGEST_POOL else []
    for part in name.split("/"):
        errors += faulty(path, part, is_dns1123_subdomain(part))
    return errors


def validate_qualified_name(name: str, path: str) -> list[FieldError]:
    """Return the errors in an attribute name, such as ``example.com/model``."""
    domain, slash, rest = name.partition("/")
    if "/" in rest:
        return []
    errors = []
    if slash:
        empty = invalid(path, "", "the domain must not be empty")
        errors += DRIVER_NAME(domain, path) if domain else [empty]
        if not rest:
            return [*errors, invalid(path, "", "the name must not be empty")]
    identifier = rest if slash else domain
    if len(identifier) > _LONGEST_IDENTIFIER:
        errors.append(too_long(path, _LONGEST_IDENTIFIER))
    return errors + faulty(path, identifier, is_c_identifier(identifier))


def _check_expression(expression: str, path: str) -> list[FieldError]:
    try:
        fault = find_device_fault(expression)
    except TooExpensive as problem:
        return [forbidden(path, str(problem))]
    return [invalid(path, expression, fault)] if fault else []


_CEL: Final = k8s.text(
    "expression", k8s.first(k8s.max_bytes(_LONGEST_EXPRESSION), _check_expression)
)
SELECTORS: Final = k8s.optional("selectors", limited(32, k8s.required_pointer("cel", _CEL)))
_EFFECT: Final = k8s.enum("NoExecute", "NoSchedule", "None")
validate_device_taint: Final = k8s.table(
    k8s.text("key", k8s.LABEL_KEY),
    k8s.optional("value", k8s.LABEL_VALUE),
    k8s.required("effect", _EFFECT),
)
_TAINTED_DEVICES: Final = k8s.table(
    k8s.pointer("driver", k8s.first(k8s.not_empty(), DRIVER_NAME)),
    k8s.pointer("pool", validate_pool_name),
    k8s.pointer("device", k8s.DNS_LABEL),
)
validate_taint_rule: Final = k8s.struct(
    "spec",
    k8s.optional("deviceSelector", _TAINTED_DEVICES),
    k8s.struct("taint", validate_device_taint),
)
validate_taint_rule_status: Final = k8s.status(
    k8s.optional("conditions", CONDITIONS, k8s.max_items(8))
)
DEVICE_TOLERATION: Final = k8s.table(
    k8s.generated(
        k8s.optional("key", k8s.LABEL_KEY), k8s.required("operator", k8s.enum("Equal", "Exists"))
    ),
    k8s.when("operator", "Equal", k8s.optional("value", k8s.LABEL_VALUE)),
    k8s.when(
        "operator",
        "Exists",
        k8s.optional("value", k8s.rejected("must be empty for operator `Exists`")),
    ),
    k8s.optional("effect", k8s.generated(_EFFECT)),
)


def _check_paired_conditions(device: Object, path: str) -> list[FieldError]:
    wanted, failures = "bindingConditions", "bindingFailureConditions"
    conditions: Sequence[str] = device.get(wanted) or ()
    others: Sequence[str] = device.get(failures) or ()
    disjoint = k8s.satisfies(
        lambda other: other not in conditions, f"{failures} must not overlap with {wanted}"
    )
    errors = k8s.items(k8s.unique(), disjoint)(others, f"{path}.{failures}")
    if bool(conditions) != bool(others):
        missing, present = (failures, wanted) if conditions else (wanted, failures)
        errors.append(
            invalid(f"{path}.{missing}", None, f"{missing} are required to use {present}")
        )
    return errors


BINDING_CONDITIONS: Final = k8s.table(
    k8s.optional("bindingConditions", limited(4, k8s.LABEL_KEY)),
    k8s.optional("bindingFailureConditions", limited(4, k8s.LABEL_KEY)),
    k8s.items_of("bindingConditions", k8s.unique()),
    _check_paired_conditions,
)
