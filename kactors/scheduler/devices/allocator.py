"""The allocator: searches one node for devices that satisfy the claims of a pod.

It is a backtracking search. The order of a request's devices does not matter, so they are tried in
the order in which they are offered. Of equivalent devices only one is tried. So this search tries
combinations of kinds of devices, where upstream tries permutations of devices.

Source: kubernetes staging/src/k8s.io/dynamic-resource-allocation/structured/internal/stable
(``Allocate``, ``allocateOne``), internal/experimental/consumable_capacity.go.
"""

from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import Any, Final

from kactors.api.meta import key_of
from kactors.api.objects import Object, field
from kactors.api.placement import find_untolerated
from kactors.scheduler.devices.constraints import attribute_values, is_compatible
from kactors.scheduler.devices.device import Device, DeviceId, Pool, amounts_of, selected
from kactors.scheduler.devices.inventory import Inventory
from kactors.scheduler.errors import SchedulerError
from kactors.scheduler.record import record

#: Maximum devices of a claim.
DEVICES_MAX: Final = 32
#: Maximum devices tried before the search is abandoned.
STEPS_MAX: Final = 200_000
_POOL_ORDER: Final = attrgetter("rank")


class AllocationError(SchedulerError):
    """The search for devices failed: a class or a pool is incomplete, or it took too long."""


@record(eq=False)
class Chosen:
    """A device that was chosen for a request.

    Attributes:
        request: the name of the request, with a slash and the name of the chosen alternative, if
            any.
        admin: whether the request is for administration: others may use the device, too.
        consumed: the used part of a shared device's capacity.
        derived: the attributes that the request computes for constraints.
    """

    request: str
    device: Device
    admin: bool
    consumed: dict[str, int] | None
    tolerations: Sequence[Object]
    derived: Sequence[Object] = ()


@record(eq=False)
class _Request:
    """A device request, or one of its alternatives.

    Attributes:
        claim: the namespace and name of its ResourceClaim.
        parent: the name of the request of which it is an alternative; otherwise empty.
        selectors: the CEL expressions of its class and its own, each after a label for errors.
        count: the number of devices that it needs.
        all_devices: with ``allocationMode: All``, the devices that it must get; otherwise None.
    """

    claim: str
    name: str
    parent: str
    spec: Object
    selectors: tuple[tuple[str, str], ...]
    count: int
    all_devices: tuple[Device, ...] | None


class Allocator:
    """A search for devices on one node.

    Args:
        inventory: all devices, and their use by other claims.
        pools: the pools that are accessible from the node.
        class_of: returns a device class by its name.
        reaches: returns whether a device is accessible from the node.
    """

    def __init__(
        self,
        inventory: Inventory,
        pools: Sequence[Pool],
        class_of: Callable[[str], Object | None],
        reaches: Callable[[Device], bool],
    ) -> None:
        self._inventory = inventory
        self._pools = pools
        self._class_of = class_of
        self._reaches = reaches
        self._devices: list[tuple[Pool, Device]] = []
        self._left: dict[tuple[str, str], dict[tuple[str, str], int]] = {}
        self._taken: dict[DeviceId, int] = {}
        self._consumed: dict[DeviceId, dict[str, int]] = {}
        self._steps = 0

    def allocate(self, claims: Sequence[Object]) -> list[list[Chosen]] | None:
        """Return the devices of each claim; None if not all claims can be satisfied.

        Raises:
            AllocationError: a class or a pool is incomplete, or the search took too long.
            SelectorError: a selector has no answer.
        """
        # Devices in use matter only to requests with admin access, or for all devices.
        requests = [request for claim in claims for request in _device_requests(claim)]
        includes_used = any(map(_needs_all_devices, requests))
        in_use = self._inventory.in_use
        self._devices = [
            (pool, device)
            for pool in sorted(self._pools, key=_POOL_ORDER)
            if pool.complete
            for device in pool.devices
            if (includes_used or device.capacity is not None or not in_use(device.id))
            and self._reaches(device)
        ]
        wanted = [
            [self._alternatives_of(claim, request) for request in _device_requests(claim)]
            for claim in claims
        ]
        for claim, alternatives in zip(claims, wanted, strict=True):
            _check_count(claim, alternatives)
        rules = [field(claim, "spec", "devices", "constraints") or () for claim in claims]
        allocations: list[list[Chosen]] = [[] for _ in claims]
        return allocations if self._claim(wanted, rules, allocations, 0) else None

    def _alternatives_of(self, claim: Object, request: Object) -> list[_Request]:
        """Return the alternatives of a request."""
        exactly = request.get("exactly")
        choices = (exactly,) if exactly is not None else request.get("firstAvailable") or ()
        return [
            self._resolve_request(claim, request["name"], choice, alternative=exactly is None)
            for choice in choices
        ]

    def _resolve_request(
        self, claim: Object, name: str, spec: Object, *, alternative: bool
    ) -> _Request:
        class_name = spec.get("deviceClassName") or ""
        device_class = self._class_of(class_name)
        if device_class is None:
            raise AllocationError(
                f"claim {key_of(claim)}, request {name}: could not retrieve device class "
                f'{class_name}: deviceclass.resource.k8s.io "{class_name}" not found'
            )
        owners = {f"class {class_name}": device_class["spec"], f"claim {key_of(claim)}": spec}
        selectors = tuple(
            (f"{owner}: selector #{index}", field(selector, "cel", "expression", default=""))
            for owner, part in owners.items()
            for index, selector in enumerate(part.get("selectors") or ())
        )
        all_devices = None
        count = spec.get("count") or 1
        if spec.get("allocationMode") == "All":
            for pool in self._pools:
                if not pool.complete:
                    raise AllocationError(
                        f"claim {key_of(claim)}, request {name}: asks for all devices, but "
                        f"resource pool {pool.driver}/{pool.name} is currently being updated"
                    )
            all_devices = tuple(
                device
                for _, device in self._devices
                if selected(device, selectors)
                and _is_large_enough(device, spec)
                and (device.capacity is None or self._share(spec, device) is not None)
            )
            count = len(all_devices)
        return _Request(
            claim=key_of(claim),
            name=spec["name"] if alternative else name,
            parent=name if alternative else "",
            spec=spec,
            selectors=selectors,
            count=count,
            all_devices=all_devices,
        )

    # -- the search ------------------------------------------------------------------------

    def _claim(
        self, wanted: Any, rules: Any, allocations: list[list[Chosen]], claim: int, request: int = 0
    ) -> bool:
        """Find devices for a request and all later ones."""
        if claim == len(wanted):
            return True
        if request == len(wanted[claim]):
            return self._claim(wanted, rules, allocations, claim + 1)

        def then() -> bool:
            """Allocate the claim's next request."""
            return self._claim(wanted, rules, allocations, claim, request + 1)

        for choice in wanted[claim][request]:
            allocation = allocations[claim]
            if not choice.count or len(allocation) + choice.count > DEVICES_MAX:
                continue
            if self._devices_of(choice, choice.count, 0, allocation, rules[claim], then):
                return True
        return False

    def _devices_of(
        self,
        wanted: _Request,
        missing: int,
        start: int,
        allocation: list[Chosen],
        rules: Sequence[Object],
        then: Callable[[], bool],
    ) -> bool:
        """Find the remaining devices of a request from a position on, then those of the others."""
        if not missing:
            return then()
        if wanted.all_devices is not None:
            device = wanted.all_devices[len(wanted.all_devices) - missing]
            pool = next(pool for pool, candidate in self._devices if candidate is device)
            if not self._is_free(wanted, device, allocation):
                return False
            if self._take(wanted, pool, device, allocation, rules) is None:
                return False
            if self._devices_of(wanted, missing - 1, 0, allocation, rules, then):
                return True
            self._release_device(pool, allocation.pop())
            return False
        hopeless: set[tuple[bytes, bool]] = set()
        admin = bool(wanted.spec.get("adminAccess"))
        for position in range(start, len(self._devices)):
            pool, device = self._devices[position]
            # What is not shared and has no counters is as good as any of its kind.
            alike = not device.consumes and device.capacity is None and not device.taints
            # With admin access, a device in use is better: it leaves the free ones to others.
            kind = device.kind, admin and self._is_used(device)
            if (alike and kind in hopeless) or not self._is_free(wanted, device, allocation):
                continue
            if not selected(device, wanted.selectors):
                hopeless.add(kind)
                continue
            self._steps += 1
            if self._steps > STEPS_MAX:
                raise AllocationError(
                    f"the search for devices was given up after {STEPS_MAX} steps: ask for fewer "
                    "devices in one claim, or with narrower selectors"
                )
            if self._take(wanted, pool, device, allocation, rules) is None:
                continue
            # Even a shared device is given to one request only once.
            if self._devices_of(wanted, missing - 1, position + 1, allocation, rules, then):
                return True
            self._release_device(pool, allocation.pop())
            if alike:
                hopeless.add(kind)
        return False

    def _is_free(self, wanted: _Request, device: Device, allocation: Sequence[Chosen]) -> bool:
        """Return whether a request may have a device, as far as its other users are concerned."""
        if device.capacity is not None:
            return True
        if wanted.spec.get("adminAccess"):
            return all(other.device is not device for other in allocation)
        return not self._is_used(device)

    def _is_used(self, device: Device) -> bool:
        """Return whether this search or another claim has a device."""
        return device.id in self._taken or self._inventory.in_use(device.id)

    def _take(
        self,
        wanted: _Request,
        pool: Pool,
        device: Device,
        allocation: list[Chosen],
        rules: Sequence[Object],
    ) -> Chosen | None:
        """Allocate a free device; return None if it does not fit, or a constraint forbids it.

        Raises:
            AllocationError: a constraint forbids it, and the request is for all devices.
        """
        admin = bool(wanted.spec.get("adminAccess"))
        tolerations = wanted.spec.get("tolerations") or ()
        consumed: dict[str, int] | None = None
        if not _is_large_enough(device, wanted.spec):
            return None
        if device.capacity is not None:
            consumed = self._share(wanted.spec, device)
            if consumed is None:
                return None
        if find_untolerated(device.taints, tolerations) is not None:
            return None
        name = f"{wanted.parent}/{wanted.name}" if wanted.parent else wanted.name
        derived = wanted.spec.get("derivedAttributes") or ()
        chosen = Chosen(name, device, admin, consumed, tolerations, derived)
        draws = self._draws_on_counters(device)
        if draws and not (self._is_compatible(pool, device) and self._count(pool, device, 1)):
            return None
        if not all(_keeps(rule, chosen, allocation) for rule in rules):
            if wanted.all_devices is not None:
                raise AllocationError(
                    f"claim {wanted.claim}, request {wanted.name}: cannot add device "
                    f"{'/'.join(device.id)} because a claim constraint would not be satisfied"
                )
            if draws:
                self._count(pool, device, -1)
            return None
        self._taken[device.id] = self._taken.get(device.id, 0) + 1
        if consumed is not None:
            total = self._consumed.setdefault(device.id, self._inventory.consumed(device.id))
            for key, amount in consumed.items():
                total[key] = total.get(key, 0) + amount
        allocation.append(chosen)
        return chosen

    def _release_device(self, pool: Pool, chosen: Chosen) -> None:
        device = chosen.device
        self._taken[device.id] -= 1
        if not self._taken[device.id]:
            del self._taken[device.id]
        if self._draws_on_counters(device):
            self._count(pool, device, -1)
        for key, amount in (chosen.consumed or {}).items():
            self._consumed[device.id][key] -= amount

    def _draws_on_counters(self, device: Device) -> bool:
        """Return whether a further user consumes counters; those of a shared device do it once."""
        return bool(device.consumes) and (device.capacity is None or not self._is_used(device))

    def _is_compatible(self, pool: Pool, device: Device) -> bool:
        if not pool.has_groups:
            return True
        others = (other for other in pool.devices if self._is_used(other))
        return is_compatible(device, others)

    def _count(self, pool: Pool, device: Device, sign: int) -> bool:
        """Consume or release shared counters; return False if they are insufficient."""
        key = (pool.driver, pool.name)
        left = self._left.get(key)
        if left is None:
            left = self._left[key] = self._inventory.counters_left(pool)
        amounts = [
            ((group, name), amount)
            for group, counters in device.consumes
            for name, amount in counters.items()
        ]
        if sign > 0 and any(left.get(counter, 0) < amount for counter, amount in amounts):
            return False
        for counter, amount in amounts:
            left[counter] = left.get(counter, 0) - sign * amount
        return True

    def _share(self, spec: Object, device: Device) -> dict[str, int] | None:
        """Return the capacity that a request consumes of a shared device; None if too much."""
        asked = amounts_of(field(spec, "capacity", "requests", default={}))
        used = self._consumed.get(device.id)
        if used is None:
            used = self._inventory.consumed(device.id)
        taken: dict[str, int] = {}
        for name, capacity in (device.capacity or {}).items():
            policy = device.obj["capacity"][name].get("requestPolicy")
            amount = _by_policy(asked.get(name), capacity, policy)
            if amount is None or used.get(name, 0) + amount > capacity:
                return None
            taken[name] = amount
        return taken


def _device_requests(claim: Object) -> Sequence[Object]:
    requests: Sequence[Object] = (claim["spec"].get("devices") or {}).get("requests") or ()
    return requests


def _check_count(claim: Object, requests: Sequence[Sequence[_Request]]) -> None:
    """Raise `AllocationError` if even the smallest alternatives are too many for one claim."""
    total = 0
    for alternatives in filter(None, requests):
        least = min(alternatives, key=lambda choice: choice.count)
        if total + least.count > DEVICES_MAX:
            raise AllocationError(
                f"claim {key_of(claim)}, request {least.parent or least.name}: adding "
                f"{least.count} devices exceeds the claim limit of {DEVICES_MAX}, with {total} "
                "already accounted for"
            )
        total += least.count


def _is_large_enough(device: Device, request: Object) -> bool:
    """Return whether an unused device has the capacity that a request asks for."""
    asked = field(request, "capacity", "requests")
    if not asked:
        return True
    capacities = amounts_of(device.obj.get("capacity") or {})
    return all(amount <= capacities.get(name, -1) for name, amount in amounts_of(asked).items())


def _needs_all_devices(request: Object) -> bool:
    return any(
        choice.get("adminAccess") or choice.get("allocationMode") == "All"
        for choice in request.get("firstAvailable") or (request.get("exactly") or {},)
    )


def _by_policy(asked: int | None, capacity: int, policy: Object | None) -> int | None:
    """Return the amount that a request consumes; None if the request policy forbids it."""
    if policy is None:
        return capacity if asked is None else asked
    if asked is None:
        default = policy.get("default")
        return capacity if default is None else amounts_of({"": default})[""]
    valid = policy.get("validRange")
    if valid is not None:
        bounds = amounts_of(valid)
        least, step = bounds.get("min", 0), bounds.get("step", 0)
        amount = max(asked, least)
        if step:
            amount = least + -(-(amount - least) // step) * step
        return None if "max" in bounds and amount > bounds["max"] else amount
    values = policy.get("validValues") or ()
    if values:
        large = [
            amount
            for amount in sorted(amounts_of({str(v): v for v in values}).values())
            if amount >= asked
        ]
        return large[0] if large else None
    return asked


def _keeps(rule: Object, chosen: Chosen, allocation: Sequence[Chosen]) -> bool:
    """Return whether a device satisfies a constraint together with the claim's other devices."""
    requests = rule.get("requests") or ()

    def concerned(choice: Chosen) -> bool:
        """Return whether a constraint applies to a choice."""
        return (
            not requests or choice.request in requests or choice.request.split("/")[0] in requests
        )

    if not concerned(chosen):
        return True
    equal = rule.get("matchAttribute")
    name = equal or rule.get("distinctAttribute")
    if not name:
        raise AllocationError("a constraint has neither matchAttribute nor distinctAttribute")
    values = attribute_values(chosen.device, name, chosen.derived)
    others = [
        attribute_values(choice.device, name, choice.derived)
        for choice in allocation
        if concerned(choice)
    ]
    if equal:
        return bool(values.intersection(*others))
    return bool(values) and all(values.isdisjoint(other) for other in others)
