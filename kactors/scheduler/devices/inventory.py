"""The inventory of devices: pools from ResourceSlices, and their use by claims.

It is updated from the changes of `ClusterView`, so the cost depends only on these.

Source: kubernetes staging/src/k8s.io/dynamic-resource-allocation/structured/internal
(``GatherPools``), pkg/scheduler/framework/plugins/dynamicresources/allocateddevices.go.
"""

from typing import Any, Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.devices.device import (
    Amounts,
    Device,
    DeviceId,
    DeviceLocation,
    Pool,
    amounts_of,
    selected,
)
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.record import record

PoolKey = tuple[str, str]


@record
class _Held:
    """The part of a device that a claim uses; amounts are only set for shared devices."""

    device: DeviceId
    amounts: Amounts | None


class Inventory:
    """The pools of all devices, and the devices that claims use.

    Attributes:
        touched: since the last call of `take_touched`: names of nodes whose devices have
            changed; the empty name if devices did that several nodes reach.
        answers: the cached results of a node until its devices change, by its name and by the other
            inputs.
    """

    #: Maximum cached answers for each node.
    ANSWERS_MAX: Final = 64

    def __init__(self, view: ClusterView) -> None:
        self.touched: dict[str, None] = {}
        self.answers: dict[str, dict[object, Any]] = {}
        self._view = view
        self._rebuild()

    def _rebuild(self) -> None:
        self._forgotten = self._view.forgotten
        self._position = len(self._view.changes)
        self._slices: dict[PoolKey, dict[str, Object]] = {}
        self._homes: dict[str, PoolKey] = {}
        self._pools: dict[PoolKey, Pool] = {}
        self._of_node: dict[str, dict[PoolKey, None]] = {}
        self._shared: dict[PoolKey, DeviceLocation | None] = {}
        self._places: dict[DeviceLocation | None, dict[PoolKey, None]] = {}
        self._claims: dict[tuple[str, str], tuple[_Held, ...]] = {}
        self._statuses: dict[tuple[str, str], Object | None] = {}
        self._users: dict[DeviceId, list[_Held]] = {}
        self._in_pool: dict[PoolKey, dict[DeviceId, None]] = {}
        self._see("")
        for resource_slice in self._view.all_of("ResourceSlice"):
            self._update_slice(resource_slice)
        for claim in self._view.all_of("ResourceClaim"):
            self._update_claim(claim)

    def refresh(self) -> None:
        """Apply the changes of ResourceSlices and claims since the last call."""
        view = self._view
        if view.forgotten != self._forgotten:
            self._rebuild()
            return
        changes = view.changes
        for position in range(self._position, len(changes)):
            kind, obj = changes[position]
            if kind == "ResourceSlice":
                self._update_slice(obj)
            elif kind == "ResourceClaim":
                self._update_claim(obj)
            elif kind == "DeviceClass":
                self._see("")
            elif kind == "DeviceTaintRule":
                self._pools.clear()
                self._see("")
        self._position = len(changes)

    def take_touched(self) -> dict[str, None]:
        """Return the nodes whose devices have changed since the last call."""
        touched, self.touched = self.touched, {}
        return touched

    # -- pools -----------------------------------------------------------------------------

    def _see(self, node: str) -> None:
        """Record that the devices of a node have changed; an empty name means all nodes."""
        self.touched[node] = None
        if node:
            self.answers.pop(node, None)
        else:
            self.answers.clear()

    def reach(self, node: NodeFacts) -> tuple[str, tuple[object, ...]]:
        """Return a key for the devices that are accessible from a node."""
        if not self._places:
            return node.name if self._of_node.get(node.name) else "", ()
        if None in self._places:  # each device says which nodes reach it, perhaps by their labels
            return node.name, (node,)
        places = tuple(location for location in self._places if location and location.reaches(node))
        return node.name if self._of_node.get(node.name) else "", places

    def likeness(self, node: str) -> object:
        """Return a key that is equal for nodes with equivalent devices.

        None if the devices share counters or capacity, whose usage differs between nodes.
        """
        pools: list[object] = []
        for key in self._of_node.get(node, ()):
            pool = self._cached_pool(key)
            if pool.likeness is None:
                return None
            users = self._users
            pools.append((pool.likeness, *[device.id in users for device in pool.devices]))
        return tuple(pools)

    def pools_for(self, node: NodeFacts) -> list[Pool]:
        """Return the pools that are accessible from a node, its own first."""
        pools = [self._cached_pool(key) for key in self._of_node.get(node.name, ())]
        for location, keys in self._places.items():
            if location is None or location.reaches(node):
                pools += [self._cached_pool(key) for key in keys]
        return pools

    @property
    def has_shared(self) -> bool:
        """Return whether any device may be accessible from several nodes."""
        return bool(self._shared)

    def _update_slice(self, obj: Object) -> None:
        name = name_of(obj)
        known = self._view.get("ResourceSlice", "", name)
        before = self._homes.pop(name, None)
        if before is not None:
            del self._slices[before][name]
            self._renew(before)
        if known is not None:
            spec = known["spec"]
            key = (spec["driver"], spec["pool"]["name"])
            self._homes[name] = key
            self._slices.setdefault(key, {})[name] = known
            self._renew(key)

    def _renew(self, key: PoolKey) -> None:
        """Parse a pool again after a change, and update the index by node."""
        self._pools.pop(key, None)
        specs = [resource_slice["spec"] for resource_slice in self._slices[key].values()]
        nodes = dict.fromkeys(spec.get("nodeName") or "" for spec in specs)
        for name in (
            [name for name, keys in self._of_node.items() if key in keys]
            if (len(nodes) > 1 or not nodes)
            else ()
        ):
            del self._of_node[name][key]
            self._see(name)
        if key in self._shared:
            self._see("")
            before = self._shared.pop(key)
            del self._places[before][key]
            if not self._places[before]:
                del self._places[before]
        if len(nodes) == 1 and "" not in nodes:
            (node,) = nodes
            self._of_node.setdefault(node, {})[key] = None
        elif nodes:
            places = dict.fromkeys(DeviceLocation.of(spec) for spec in specs)
            mixed = len(places) > 1 or any(spec.get("perDeviceNodeSelection") for spec in specs)
            location = None if mixed else next(iter(places))
            self._shared[key] = location
            self._places.setdefault(location, {})[key] = None
        for name in nodes:
            self._see(name)

    def _cached_pool(self, key: PoolKey) -> Pool:
        pool = self._pools.get(key)
        if pool is None:
            pool = self._pools[key] = self._parse_pool(key)
        return pool

    def _parse_pool(self, key: PoolKey) -> Pool:
        driver, name = key
        slices = self._slices.get(key, {})
        newest = max(
            (
                resource_slice["spec"]["pool"].get("generation", 0)
                for resource_slice in slices.values()
            ),
            default=0,
        )
        current = [
            slices[name]["spec"]
            for name in sorted(slices)
            if slices[name]["spec"]["pool"].get("generation", 0) == newest
        ]
        rules = self._view.all_of("DeviceTaintRule")
        devices = []
        for spec in current:
            location = DeviceLocation.of(spec)
            for device in spec.get("devices") or ():
                device_place = (
                    DeviceLocation.of(device) if spec.get("perDeviceNodeSelection") else location
                )
                devices.append(Device.of(driver, name, device_place, device, rules))
        counters = {
            counter["name"]: amounts_of(counter.get("counters") or {})
            for spec in current
            for counter in spec.get("sharedCounters") or ()
        }
        wanted = current[0]["pool"].get("resourceSliceCount", 1) if current else 0
        return Pool(driver, name, tuple(devices), counters, len(current) == wanted)

    # -- what is in use --------------------------------------------------------------------

    def _update_claim(self, obj: Object) -> None:
        key = (namespace_of(obj), name_of(obj))
        claim = self._view.get("ResourceClaim", *key) or {}
        status = claim.get("status")
        if status is self._statuses.get(key):
            return
        if status is None:
            del self._statuses[key]
        else:
            self._statuses[key] = status
        results = field(claim, "status", "allocation", "devices", "results", default=())
        held = tuple(
            _Held(
                (result["driver"], result["pool"], result["device"]),
                amounts_of(result["consumedCapacity"]) if result.get("consumedCapacity") else None,
            )
            for result in results
            if not result.get("adminAccess")
        )
        before = self._claims.get(key, ())
        if held == before:
            return
        for share in before:
            users = self._users[share.device]
            users.remove(share)
            if not users:
                del self._users[share.device]
                self._in_pool[share.device[:2]].pop(share.device, None)
            self._mark_device_changed(share.device)
        for share in held:
            self._users.setdefault(share.device, []).append(share)
            self._in_pool.setdefault(share.device[:2], {})[share.device] = None
            self._mark_device_changed(share.device)
        if held:
            self._claims[key] = held
        else:
            self._claims.pop(key, None)

    def _mark_device_changed(self, device: DeviceId) -> None:
        key = device[:2]
        if key in self._shared:
            self._see("")
            return
        for resource_slice in self._slices.get(key, {}).values():
            self._see(resource_slice["spec"].get("nodeName") or "")
            return

    def in_use(self, device: DeviceId) -> bool:
        """Return whether a claim holds a device."""
        return device in self._users

    def count(self, node: NodeFacts, selectors: tuple[tuple[str, str], ...]) -> tuple[int, int]:
        """Return how many of a node's devices match some selectors, and how many are in use.

        Raises:
            SelectorError: a selector has no answer.
        """
        count = used = 0
        for pool in self.pools_for(node):
            key = (pool.driver, pool.name)
            if key in self._shared:
                reached = (device for device in pool.devices if device.place.reaches(node))
                devices = frozenset(device.id for device in reached if selected(device, selectors))
            else:
                devices = pool.matching(selectors)
            count += len(devices)
            used += len(devices.intersection(self._in_pool.get(key, ())))
        return count, used

    def consumed(self, device: DeviceId) -> dict[str, int]:
        """Return the capacity that claims consume of a shared device."""
        total: dict[str, int] = {}
        for held in self._users.get(device, ()):
            for name, amount in (held.amounts or {}).items():
                total[name] = total.get(name, 0) + amount
        return total

    def counters_left(self, pool: Pool) -> dict[tuple[str, str], int]:
        """Return the remaining amounts of a pool's shared counters, by set and name."""
        left = {
            (group, name): amount
            for group, amounts in pool.counters.items()
            for name, amount in amounts.items()
        }
        used = self._in_pool.get((pool.driver, pool.name), {})
        for device in pool.devices if used and left else ():
            if device.id in used:
                for group, amounts in device.consumes:
                    for name, amount in amounts.items():
                        left[group, name] = left.get((group, name), 0) - amount
        return left
