"""The rules of ResourceSlices: their devices with attributes, capacities and counters.

Source: kubernetes pkg/apis/resource/validation/validation.go.
"""

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, as_generated, forbidden, invalid, required
from kactors.api.objects import Object
from kactors.api.quantity import parse_quantity, value
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.device_parts import (
    BINDING_CONDITIONS,
    limited,
    map_entries,
    unique_by,
    validate_device_taint,
    validate_pool_name,
    validate_qualified_name,
)
from kactors.api.validation.scheduling import NODE_SELECTOR
from kactors.api.validation.volume_sources import DRIVER_NAME

_MAX_DEVICES, _MAX_ADVANCED = 128, 64
_MAX_ATTRIBUTES, _MAX_VALUES = 32, 48
_MAX_OPTIONS: Final = 10
_NODE_FIELDS: Final = ("nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection")
_VALUE_LISTS: Final = ("ints", "bools", "strings", "versions")
_VALUES: Final = ("int", "bool", "string", "version", *_VALUE_LISTS)
_NUMBER: Final = r"(0|[1-9]\d*)"
_PRE: Final = r"(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)"
_BUILD: Final = "[0-9a-zA-Z-]+"
_SEMVER: Final = (
    rf"(?a){_NUMBER}\.{_NUMBER}\.{_NUMBER}(-{_PRE}(\.{_PRE})*)?(\+{_BUILD}(\.{_BUILD})*)?"
)


def resource_slice_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return a warning about a driver that is not in lower case."""
    del old
    name = (obj.get("spec") or {}).get("driver") or ""
    if name == name.lower():
        return []
    detail = f'driver names should be lowercase; "{name}" contains uppercase characters'
    return [f"spec.driver: {detail}"]


def _one_node_field(holder: Object, path: str, missing: str, surplus: str) -> list[FieldError]:
    """Return an error unless exactly one field selects the nodes of a slice or device."""
    chosen = [f"`{name}`" for name in _NODE_FIELDS if holder.get(name) or holder.get(name) == {}]
    if not chosen:
        return [required(path, missing)]
    return [invalid(path, f"{{{', '.join(chosen)}}}", surplus)] if len(chosen) > 1 else []


def _node_field_rules(empty_name: str) -> k8s.Rule:
    is_true = k8s.satisfies(bool, "must be either unset or set to true")
    return k8s.table(
        k8s.pointer("nodeName", k8s.first(k8s.satisfies(bool, empty_name), k8s.DNS_SUBDOMAIN)),
        k8s.pointer("nodeSelector", NODE_SELECTOR),
        k8s.pointer("allNodes", is_true),
        k8s.pointer("perDeviceNodeSelection", is_true),
    )


def _check_one_term(selector: Object, path: str) -> list[FieldError]:
    terms = selector.get("nodeSelectorTerms")
    if len(terms or ()) == 1:
        return []
    shown = terms and [as_internal("core.NodeSelectorTerm", term) for term in terms]
    return [invalid(f"{path}.nodeSelectorTerms", shown, "must have exactly one node selector term")]


def _check_devices_or_counters(spec: Object, path: str) -> list[FieldError]:
    if "devices" not in spec or "sharedCounters" not in spec:
        return []
    return [invalid(path, "", "only one of `sharedCounters` or `devices` is allowed")]


def _check_devices(spec: Object, path: str, old: Object | None) -> list[FieldError]:
    devices, path = spec["devices"], f"{path}.devices"
    advanced = any(device.get("taints") or device.get("consumesCounters") for device in devices)
    if errors := k8s.max_items(_MAX_ADVANCED if advanced else _MAX_DEVICES)(devices, path):
        return errors
    old_devices = ((old or {}).get("spec") or {}).get("devices") or ()
    old_taints = {device.get("name"): device.get("taints") for device in old_devices}
    for index, device in enumerate(devices):
        errors += _DEVICE(
            device,
            f"{path}[{index}]",
            shared=device.get("allowMultipleAllocations"),
            same_taints=old_taints.get(device.get("name")) == device.get("taints"),
            per_device=spec.get("perDeviceNodeSelection"),
        )
    return errors + k8s.items(k8s.text("name", k8s.unique(), at=""))(devices, path)


def _check_totals(device: Object, path: str) -> list[FieldError]:
    errors = []
    attributes, capacity = device.get("attributes") or {}, device.get("capacity") or {}
    if (count := len(attributes) + len(capacity)) > _MAX_ATTRIBUTES:
        detail = f"the total number of attributes and capacities must not exceed {_MAX_ATTRIBUTES}"
        errors.append(invalid(path, count, detail))
    if (count := sum(map(_count_values, attributes.values()))) > _MAX_VALUES:
        detail = f"the total number of attribute values must not exceed {_MAX_VALUES}"
        errors.append(invalid(path, count, detail))
    return errors


def _count_values(attribute: Object) -> int:
    return sum(len(attribute.get(name) or ()) for name in _VALUE_LISTS) or 1


def _check_nodes_of_device(device: Object, path: str, per_device: bool) -> list[FieldError]:
    when = "`perDeviceNodeSelection` is set to true in the ResourceSlice spec"
    if not per_device:
        detail = f"`nodeName`, `nodeSelector` and `allNodes` can only be set if {when}"
        return [invalid(path, None, detail)] if any(name in device for name in _NODE_FIELDS) else []
    detail = f"exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when {when}"
    return _DEVICE_NODES(device, path) + _one_node_field(device, path, detail, detail)


def _check_one_value(attribute: Object, path: str) -> list[FieldError]:
    if len(attribute) == 1:
        return []
    if validated_with("DeclarativeMessages"):
        chosen = ", ".join(name for name in _VALUES if name in attribute)
        choices = ", ".join(f"`{name}`" for name in _VALUES)
        detail = f"must specify {'exactly ' if chosen else ''}one of: {choices}"
        return [as_generated(invalid(path, chosen and f"{{{chosen}}}", detail))]
    shown = as_internal("resource.DeviceAttribute", attribute) if attribute else ""
    return [invalid(path, shown, "exactly one value must be specified")]


def _check_capacities(capacities: Object, path: str, shared: bool) -> Iterable[FieldError]:
    return map_entries(validate_qualified_name, partial(_capacity, shared=shared))(capacities, path)


def _capacity(capacity: Object, path: str, shared: bool) -> list[FieldError]:
    """Return the errors in the request policy of a device's capacity."""
    policy, path = capacity.get("requestPolicy"), f"{path}.requestPolicy"
    if policy is None:
        return []
    if not shared:
        return [forbidden(path, "allowMultipleAllocations must be true")]
    values, scope, default = (
        policy.get("validValues") or (),
        policy.get("validRange"),
        policy.get("default"),
    )
    if values and scope is not None:
        detail = (
            'exactly one policy can be specified, cannot specify "validValues" and "validRange" at '
            "the same time"
        )
        return [forbidden(path, detail)]
    most = capacity.get("value") or "0"
    for name, policy_part, check in (
        ("validValues", values, _check_valid_values),
        ("validRange", scope, _check_valid_range),
    ):
        if not policy_part and policy_part != {}:
            continue
        if default is None:
            return [required(f"{path}.default", f"required when {name} is defined")]
        return check(policy_part, default, most, f"{path}.{name}")
    return []


def _check_valid_values(
    options: Sequence[str], default: str, most: str, path: str
) -> list[FieldError]:
    amounts = [parse_quantity(option) for option in options]
    detail = "values must be sorted in ascending order"
    errors = [
        invalid(f"{path}[{index + 1}]", options[index + 1], detail)
        for index in range(len(options) - 1)
        if amounts[index + 1] < amounts[index]
    ]
    fits = k8s.satisfies(
        lambda option: parse_quantity(option) <= parse_quantity(most),
        f"option is larger than capacity value: {most}",
    )
    errors += limited(_MAX_OPTIONS, fits)(options, path)
    if len(options) <= _MAX_OPTIONS:
        errors += k8s.items(k8s.unique())([str(value(option)) for option in options], path)
    if parse_quantity(default) not in amounts:
        detail = "default value is not valid according to the requestPolicy"
        errors.append(invalid(path, default, detail))
    return errors


def _check_valid_range(scope: Object, default: str, whole: str, path: str) -> list[FieldError]:
    least, most, step = (scope.get(name) for name in ("min", "max", "step"))
    if least is None:
        return [required(f"{path}.min", "required when validRange is defined")]
    amount = parse_quantity
    rules = [
        (
            amount(whole) < amount(least),
            "min",
            least,
            f"min is larger than capacity value: {whole}",
        ),
        (amount(default) < amount(least), "min", default, f"default is less than min: {least}"),
    ]
    if most is not None:
        rules += [
            (amount(most) < amount(least), "max", least, f"min is larger than max: {most}"),
            (
                amount(whole) < amount(most),
                "max",
                most,
                f"max is larger than capacity value: {whole}",
            ),
            (amount(most) < amount(default), "max", default, f"default is more than max: {most}"),
        ]
    errors = [
        invalid(f"{path}.{name}", shown, detail) for broken, name, shown, detail in rules if broken
    ]
    if step is None:
        return errors
    if not value(step):  # upstream divides by zero here
        return [*errors, invalid(f"{path}.step", step, "must be greater than zero")]
    added = value(least) + value(step)
    if added > value(whole):
        detail = f"one step {added} is larger than capacity value: {whole}"
        errors.append(invalid(f"{path}.step", step, detail))
    detail = f"value is not a multiple of a given step ({step}) from ({least})"
    amounts = [amount for amount in (default, most) if amount is not None]
    uneven = [amount for amount in amounts if (value(amount) - value(least)) % value(step)]
    return errors + [invalid(f"{path}.step", amount, detail) for amount in uneven]


_STRING: Final = k8s.max_bytes(64)
_VERSION: Final = k8s.table(
    k8s.pattern(_SEMVER, "must be a string compatible with semver.org spec 2.0.0"), _STRING
)
_ATTRIBUTE: Final = k8s.table(
    k8s.pointer("string", _STRING),
    k8s.pointer("version", _VERSION),
    k8s.items_of("strings", _STRING),
    k8s.items_of("versions", _VERSION),
    _check_one_value,
)
_COUNTERS: Final = k8s.required(
    "counters", k8s.first(k8s.max_items(32), k8s.items(k8s.DNS_LABEL, indexed=False))
)
_CONSUMPTION: Final = k8s.table(k8s.required("counterSet", k8s.DNS_LABEL), _COUNTERS)
_COUNTER_SET: Final = k8s.table(k8s.required("name", k8s.DNS_LABEL), _COUNTERS)
_DEVICE_NODES: Final = _node_field_rules("must not be empty")
_DEVICE: Final = k8s.table(
    k8s.text("name", k8s.DNS_LABEL),
    _check_totals,
    k8s.optional("attributes", map_entries(validate_qualified_name, _ATTRIBUTE)),
    k8s.optional("capacity", k8s.using(_check_capacities, "shared")),
    k8s.unless("same_taints", k8s.optional("taints", limited(16, validate_device_taint))),
    k8s.optional("consumesCounters", limited(2, _CONSUMPTION, key=unique_by("counterSet"))),
    k8s.using(_check_nodes_of_device, "per_device"),
    BINDING_CONDITIONS,
)
_POOL: Final = k8s.table(
    k8s.required("name", validate_pool_name),
    k8s.number("resourceSliceCount", k8s.POSITIVE),
    k8s.optional("generation", k8s.minimum(0, "must be greater than or equal to zero")),
)
_IDENTITY: Final = k8s.struct(
    "spec", k8s.required("driver", DRIVER_NAME), k8s.struct("pool", _POOL)
)
_ONE_FIELD: Final = f"exactly one of {', '.join(f'`{name}`' for name in _NODE_FIELDS)} is required"
_CONTENT: Final = k8s.struct(
    "spec",
    _node_field_rules("must be either unset or set to a non-empty string"),
    k8s.pointer("nodeSelector", _check_one_term),
    partial(
        _one_node_field, missing=_ONE_FIELD, surplus=f"{_ONE_FIELD}, but multiple fields are set"
    ),
    _check_devices_or_counters,
    k8s.having("devices", k8s.using(_check_devices, "old")),
    k8s.optional("sharedCounters", limited(8, _COUNTER_SET, key=unique_by("name"))),
)
validate_resource_slice: Final = k8s.table(_IDENTITY, _CONTENT)
validate_resource_slice_update: Final = k8s.update(
    _IDENTITY,
    k8s.immutable("spec.pool.name", lambda name: name or ""),
    k8s.immutable("spec.driver"),
    k8s.immutable("spec.nodeName"),
    _CONTENT,
)
