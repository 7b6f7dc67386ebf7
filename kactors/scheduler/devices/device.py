"""Devices and pools, parsed from ResourceSlices."""

import re
from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import Any, Final

import attrs
import msgpack

from kactors.api.errors import ExpressionError
from kactors.api.objects import Object
from kactors.api.placement import NodeSelector, selects_device
from kactors.api.quantity import parse_quantity
from kactors.interpreter import classes
from kactors.scheduler.errors import SchedulerError
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.record import record
lazy from kactors.api.expressions import evaluate, read_version

DeviceId = tuple[str, str, str]
"""Driver, pool and name."""


Amounts = Mapping[str, int]
"""Quantities in billionths, by name."""


AttributeValues = frozenset[tuple[str, object]]
"""The values of an attribute, each with its type, such as ``("int", 1)``."""


def amounts_of(quantities: Mapping[str, Any]) -> dict[str, int]:
    """Parse quantities, either plain or in the field ``value`` of an object."""
    return {
        name: parse_quantity(quantity["value"] if isinstance(quantity, dict) else quantity).nanos
        for name, quantity in quantities.items()
    }


@classes.frozen
class DeviceLocation:
    """The nodes from which a device is accessible.

    Attributes:
        node: the only one; empty if there may be several.
        selector: the selector of nodes; None for all.
        nowhere: whether no node is selected.
    """

    node: str = ""
    selector: NodeSelector | None = None
    nowhere: bool = False

    @classmethod
    def of(cls, owner: Object) -> "DeviceLocation":
        """Parse the fields of a slice or of a device."""
        selector = owner.get("nodeSelector")
        if owner.get("nodeName"):
            return cls(owner["nodeName"])
        if selector is not None:
            return cls(selector=NodeSelector.from_object(selector))
        return cls(nowhere=not owner.get("allNodes"))

    def reaches(self, facts: NodeFacts) -> bool:
        """Return whether the device is accessible from a node."""
        if self.node:
            return self.node == facts.name
        if self.selector is not None:
            return self.selector.matches(facts.labels, facts.name)
        return not self.nowhere


@record(eq=False, kw_only=True)
class Device:
    """One device of a ResourceSlice.

    Attributes:
        obj: the object as it stands in the slice.
        kind: equal for devices that no selector can tell apart.
        place: the nodes that can use it.
        taints: the taints of the device, and of rules for it.
        consumes: the amounts that it takes from each set of shared counters.
        capacity: the capacity, if several claims can share it; else None.
        known_values: the attributes that constraints have asked for, by name and expression.
    """

    id: DeviceId
    obj: Object
    kind: bytes
    place: DeviceLocation
    taints: tuple[Object, ...] = ()
    consumes: tuple[tuple[str, Amounts], ...] = ()
    capacity: Amounts | None = None
    known_values: dict[tuple[str, str], AttributeValues] = attrs.field(factory=dict)

    @classmethod
    def of(
        cls, driver: str, pool: str, location: DeviceLocation, device: Object, rules: Any = ()
    ) -> "Device":
        """Parse a device in a ResourceSlice.

        Args:
            location: the nodes of the ResourceSlice.
            device: the entry in the ResourceSlice.
            rules: the DeviceTaintRules of the cluster.
        """
        properties = [device.get("attributes"), device.get("capacity")]
        shared = bool(device.get("allowMultipleAllocations"))
        packed: bytes = msgpack.packb([driver, *properties, shared])
        taints = [*(device.get("taints") or ())]
        if rules:
            identity = {"driver": driver, "pool": pool, "device": device["name"]}
            taints += [rule["spec"]["taint"] for rule in rules if selects_device(rule, identity)]
        consumes = [
            (counter["counterSet"], amounts_of(counter.get("counters") or {}))
            for counter in device.get("consumesCounters") or ()
        ]
        return cls(
            id=(driver, pool, device["name"]),
            obj=device,
            kind=packed,
            place=location,
            taints=tuple(taints),
            consumes=tuple(consumes),
            capacity=amounts_of(device.get("capacity") or {}) if shared else None,
        )


@classes.frozen(eq=False, slots=False)
class Pool:
    """The devices of one pool, from the ResourceSlices of its latest generation.

    Attributes:
        devices: the devices in the order of the slices.
        counters: the counters by set, what all devices share.
        complete: whether all slices of the generation have been seen.
    """

    driver: str
    name: str
    devices: tuple[Device, ...]
    counters: Mapping[str, Amounts]
    complete: bool
    _matching: dict[object, frozenset[DeviceId]] = attrs.field(factory=dict, init=False)

    def matching(self, selectors: tuple[tuple[str, str], ...]) -> frozenset[DeviceId]:
        """Return the devices that match all selectors; see `selected`."""
        if selectors not in self._matching:
            devices = (device.id for device in self.devices if selected(device, selectors))
            self._matching[selectors] = frozenset(devices)
        return self._matching[selectors]

    @cached_property
    def likeness(self) -> bytes | None:
        """Equal for pools with equivalent devices; None if these share counters or capacity."""
        if self.counters or any(device.capacity is not None for device in self.devices):
            return None
        devices = [(device.kind, repr(device.taints)) for device in self.devices]
        packed: bytes = msgpack.packb([self.complete, self.has_binding_conditions, devices])
        return packed

    @cached_property
    def rank(self) -> str:
        """The key in the search: by name, and ready devices first. Text sorts fastest."""
        return f"{self.has_binding_conditions:d} {self.driver} {self.name}"

    @cached_property
    def has_groups(self) -> bool:
        """Whether any device names compatibility groups."""
        uses = (use for device in self.devices for use in device.obj.get("consumesCounters") or ())
        return any(use.get("compatibilityGroups") for use in uses)

    @cached_property
    def has_binding_conditions(self) -> bool:
        """Whether any device must be prepared before its pod is bound."""
        return any(device.obj.get("bindingConditions") for device in self.devices)


#: By far the commonest expression.
_OF_DRIVER: Final = re.compile(r'\s*device\.driver\s*==\s*(["\'])([^"\'\\]*)\1\s*')
_KEPT_MAX: Final = 50_000


_answers: dict[tuple[str, bytes], bool] = {}


class SelectorError(SchedulerError):
    """A CEL selector cannot be evaluated for a device."""


def selected(device: Device, selectors: Iterable[tuple[str, str]]) -> bool:
    """Return whether a device matches all selectors, each as its name in errors and its CEL.

    Few expressions meet few kinds of devices, however many devices there are, so answers are kept.

    Source: kubernetes staging/src/k8s.io/dynamic-resource-allocation/cel/compile.go.

    Raises:
        SelectorError: an expression has no answer.
    """
    for name, expression in selectors:
        key = (expression, device.kind)
        answer = _answers.get(key)
        if answer is None:
            if len(_answers) >= _KEPT_MAX:
                _answers.clear()
            answer = _answers[key] = _selector_matches(name, expression, device)
        if not answer:
            return False
    return True


def _selector_matches(name: str, expression: str, device: Device) -> bool:
    simple = _OF_DRIVER.fullmatch(expression)
    if simple is not None:
        return simple[2] == device.id[0]
    try:
        result = evaluate(expression, {"device": _variable(device)})
    except ExpressionError as problem:
        where = f"{name} on device {'/'.join(device.id)}"
        raise SelectorError(f"{where}: CEL runtime error: {problem}") from problem
    if not isinstance(result, bool):
        raise SelectorError(
            f"the selector {expression!r} gives {result!r}: it must be true or false"
        )
    return result


def derived_values(device: Device, name: str, expression: str) -> AttributeValues:
    """Return the values of an attribute that a request computes from the others.

    Raises:
        SelectorError: the expression has no answer.
    """
    try:
        result = evaluate(expression, {"device": _variable(device)})
    except ExpressionError as problem:
        where = f"derived attribute {name} on device {'/'.join(device.id)}"
        raise SelectorError(f"{where}: CEL runtime error: {problem}") from problem
    kinds: dict[type, str] = {bool: "bool", int: "int", str: "string"}
    return frozenset(
        (kinds[type(item)], item) if type(item) in kinds else ("version", str(item))
        for item in (result if isinstance(result, list) else (result,))
    )


class _ByDomain(dict[str, dict[str, Any]]):
    """Attributes or capacities by domain; an unknown domain has none, which is no error."""

    def __missing__(self, _domain: str) -> dict[str, Any]:
        return {}


def _variable(device: Device) -> dict[str, Any]:
    """Return the variable ``device`` for expressions; names without a domain get the driver's."""
    driver = device.id[0]
    attributes, capacity = _ByDomain(), _ByDomain()
    for name, value in (device.obj.get("attributes") or {}).items():
        domain, slash, own = name.rpartition("/")
        for kind, content in value.items():  # one, or none if the API server has dropped it
            attributes.setdefault(domain if slash else driver, {})[own] = _as_cel(kind, content)
    for name, value in (device.obj.get("capacity") or {}).items():
        domain, slash, own = name.rpartition("/")
        amount = parse_quantity(value["value"])
        capacity.setdefault(domain if slash else driver, {})[own] = amount
    return {
        "driver": driver,
        "attributes": attributes,
        "capacity": capacity,
        "allowMultipleAllocations": device.capacity is not None,
    }


def _as_cel(kind: str, content: Any) -> Any:
    if kind == "versions":
        return [read_version(version) for version in content]
    return read_version(content) if kind == "version" else content
