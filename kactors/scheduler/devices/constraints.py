"""Rules about devices that are allocated together: attributes, and compatibility groups.

Source: kubernetes staging/src/k8s.io/dynamic-resource-allocation/structured/internal/experimental.
"""

from collections.abc import Iterable, Sequence

from kactors.api.objects import Object
from kactors.scheduler.devices.device import AttributeValues, Device, derived_values


def attribute_values(device: Device, name: str, derived: Sequence[Object]) -> AttributeValues:
    """Return the values of an attribute: one, several for a list, or none if it is missing.

    Args:
        derived: the ``derivedAttributes`` of the request, which hide those of the device.

    Raises:
        SelectorError: the expression of a derived attribute has no answer.
    """
    expression = next((rule["expression"] for rule in derived if rule["name"] == name), "")
    values = device.known_values.get((name, expression))
    if values is None:
        values = derived_values(device, name, expression) if expression else _listed(device, name)
        device.known_values[name, expression] = values
    return values


def _listed(device: Device, name: str) -> AttributeValues:
    attributes: Object = device.obj.get("attributes") or {}
    domain, _, own = name.partition("/")
    value = attributes.get(name) or (attributes.get(own) if domain == device.id[0] else None)
    return frozenset(
        (kind.removesuffix("s"), item)
        for kind, content in (value or {}).items()
        for item in (content if isinstance(content, list) else (content,))
    )


def is_compatible(device: Device, others: Iterable[Device]) -> bool:
    """Return whether a device shares a compatibility group with all users of its counter sets.

    Devices without groups count as a group of their own.
    """
    common = _groups_by_counter_set(device)
    for other in others:
        for name, groups in _groups_by_counter_set(other).items():
            if name in common:
                common[name] &= groups
    return all(common.values())


def _groups_by_counter_set(device: Device) -> dict[str, frozenset[str]]:
    return {
        use["counterSet"]: frozenset(use.get("compatibilityGroups") or ("",))
        for use in device.obj.get("consumesCounters") or ()
    }
