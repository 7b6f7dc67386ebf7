"""Decisions about unresponsive nodes: conditions, taints and eviction rates.

A heartbeat is a renewed Lease or a new status. Its time is that of the controller's own clock, not
of the node's. After a grace period without one, the node's conditions are set to Unknown. A Lease
counts as renewed only if its time has increased. So a node whose clock was set back counts as
unreachable until it posts a status, as in upstream.

If many nodes of a zone become unreachable at once, the network to the zone has probably failed, not
the nodes: pods are evicted slowly, or not at all. If that is so in all zones, the controller itself
is probably partitioned: no pod is evicted.

Source: kubernetes pkg/controller/nodelifecycle/node_lifecycle_controller.go (tryUpdateNodeHealth,
ComputeZoneState, handleDisruption, doNoScheduleTaintingPass, processTaintBaseEviction) and
scheduler/rate_limited_queue.go.
"""

from collections.abc import Mapping, Sequence
from enum import Enum
from math import inf
from typing import Final

import attrs

from kactors.api.meta import get_condition, labels_of
from kactors.api.objects import Object, field
from kactors.api.placement import NO_EXECUTE, NO_SCHEDULE
from kactors.api.times import format_time
from kactors.interpreter import classes

_NEVER: Final = "Kubelet never posted node status."
_WATCHED: Final = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")


@classes.frozen(kw_only=True)
class Grace:
    """The grace periods of unresponsive nodes, in seconds.

    Attributes:
        startup: the time for a node without any heartbeat yet.
        monitor: the time without a heartbeat after which a node is marked as not ready.
    """

    startup: float = 60.0
    monitor: float = 50.0


@classes.frozen
class NodeHealth:
    """The last observed heartbeat of a node, with its time on the controller's clock.

    Attributes:
        seen_at: when its last sign of life was seen, seconds.
        heartbeat: ``lastHeartbeatTime`` of its Ready condition.
        transition: ``lastTransitionTime`` of that.
        renewed: ``renewTime`` of its Lease.
    """

    seen_at: float
    heartbeat: str | None = None
    transition: str | None = None
    renewed: str | None = None

    def silent_at(self, now: float, grace: Grace) -> bool:
        """Return whether the node has been unresponsive for too long."""
        period = grace.monitor if self.heartbeat or self.renewed else grace.startup
        return now > self.seen_at + period

    def reset(self, now: float) -> "NodeHealth":
        """Return the observation with a new grace period that begins now."""
        return attrs.evolve(self, seen_at=now)


def observe(known: NodeHealth | None, node: Object, lease: Object | None, now: float) -> NodeHealth:
    """Return the updated observation of a node from its conditions and its Lease.

    Args:
        known: the previous observation; ``None`` if there is none.
        node: the node, from the cache.
        lease: the node's Lease, if it has one.
        now: the time on the controller's monotonic clock, in seconds.
    """
    ready = get_condition(node, "Ready") or {}
    heartbeat = ready.get("lastHeartbeatTime")
    transition = ready.get("lastTransitionTime")
    if ready.get("reason") in {"NodeStatusUnknown", "NodeStatusNeverUpdated"} and known:
        # These are our own words, not the node's.
        heartbeat, transition = known.heartbeat, known.transition
    renewed = field(lease, "spec", "renewTime") if lease else None
    if known is not None:
        posted = (heartbeat, transition) != (known.heartbeat, known.transition)
        # Both are written in the same way, so they compare like the times.
        if renewed is None or (known.renewed is not None and renewed <= known.renewed):
            if not posted:
                return known
            renewed = None  # the next time in the Lease counts, whatever it is
    return NodeHealth(now, heartbeat, transition, renewed)


def ready_status(node: Object) -> str:
    """Return the node's Ready status: True, False or Unknown; Unknown if it is missing."""
    condition = get_condition(node, "Ready") or {}
    status: str = condition.get("status", "Unknown")
    return status


def conditions_of_silence(node: Object, now_ns: int) -> list[Object] | None:
    """Return the conditions of an unresponsive node; ``None`` if they are set already."""
    now = format_time(now_ns)
    conditions: list[Object] = []
    missing = dict.fromkeys(_WATCHED)
    for condition in _conditions_of(node):
        kind = condition.get("type", "")
        if kind in _WATCHED and condition.get("status") != "Unknown":
            condition = {
                **condition,
                "status": "Unknown",
                "reason": "NodeStatusUnknown",
                "message": "Kubelet stopped posting node status.",
                "lastTransitionTime": now,
            }
        missing.pop(kind, None)
        conditions.append(condition)
    created = field(node, "metadata", "creationTimestamp", default=now)
    conditions.extend(
        {
            "type": kind,
            "status": "Unknown",
            "reason": "NodeStatusNeverUpdated",
            "message": _NEVER,
            "lastHeartbeatTime": created,
            "lastTransitionTime": now,
        }
        for kind in missing
    )
    return None if conditions == _conditions_of(node) else conditions


def _conditions_of(node: Object) -> Sequence[Object]:
    conditions: list[Object] = field(node, "status", "conditions", default=[])
    return conditions


# -- zones -----------------------------------------------------------------------------------------


class ZoneState(Enum):
    """The state of a zone."""

    NORMAL = "Normal"
    PARTIAL_DISRUPTION = "PartialDisruption"
    FULL_DISRUPTION = "FullDisruption"


@classes.frozen(kw_only=True)
class EvictionRates:
    """The eviction rates, in nodes per second, and the thresholds for lower ones.

    Attributes:
        normal: the rate in a healthy zone, and in a completely lost one while others are healthy.
        secondary: the rate in a large, partially disrupted zone.
        large_zone: the number of nodes above which a zone is large.
        unhealthy_share: the share of unhealthy nodes from which a zone is partially disrupted.
    """

    normal: float = 0.1
    secondary: float = 0.01
    large_zone: int = 50
    unhealthy_share: float = 0.55

    def of_zone(self, state: ZoneState, nodes: int) -> float:
        """Return the rate for a zone with this number of nodes, unless all zones are disrupted."""
        if state is not ZoneState.PARTIAL_DISRUPTION:
            return self.normal
        return self.secondary if nodes > self.large_zone else 0.0


def zone_key(node: Object) -> str:
    """Return the name of the failure domain of a node: its region and zone."""
    labels = labels_of(node)
    region = labels.get("topology.kubernetes.io/region", "")
    zone = labels.get("topology.kubernetes.io/zone", "")
    return f"{region}:{zone}" if region or zone else ""


def zone_state(ready: int, unready: int, rates: EvictionRates) -> ZoneState:
    """Return the state of a zone with these numbers of ready and other nodes."""
    if ready == 0 and unready > 0:
        return ZoneState.FULL_DISRUPTION
    if unready > 2 and unready / (ready + unready) >= rates.unhealthy_share:
        return ZoneState.PARTIAL_DISRUPTION
    return ZoneState.NORMAL


class Disruption(Enum):
    """The effects of a change of the zones' states on the eviction rates.

    * NONE: set the rate of each zone by its state.
    * ENTERED: every zone has become fully disrupted: stop, and remove all taints.
    * CONTINUES: every zone is still fully disrupted: remove remaining taints.
    * LEFT: a zone has recovered: ignore earlier observations; then as NONE.
    """

    NONE = "none"
    ENTERED = "entered"
    CONTINUES = "continues"
    LEFT = "left"


def disruption(before: Mapping[str, ZoneState], now: Mapping[str, ZoneState]) -> Disruption:
    """Return the effects of a change of the zones' states.

    A cluster without zones is not disrupted.
    """
    was, is_now = _all_full(before), _all_full(now)
    if is_now:
        return Disruption.CONTINUES if was else Disruption.ENTERED
    return Disruption.LEFT if was else Disruption.NONE


def _all_full(states: Mapping[str, ZoneState]) -> bool:
    return bool(states) and all(state is ZoneState.FULL_DISRUPTION for state in states.values())


# -- taints ----------------------------------------------------------------------------------------


NOT_READY: Final = "node.kubernetes.io/not-ready"
UNREACHABLE: Final = "node.kubernetes.io/unreachable"
UNSCHEDULABLE: Final = "node.kubernetes.io/unschedulable"


_KEYS: Final = {
    ("Ready", "False"): NOT_READY,
    ("Ready", "Unknown"): UNREACHABLE,
    ("MemoryPressure", "True"): "node.kubernetes.io/memory-pressure",
    ("DiskPressure", "True"): "node.kubernetes.io/disk-pressure",
    ("PIDPressure", "True"): "node.kubernetes.io/pid-pressure",
    ("NetworkUnavailable", "True"): "node.kubernetes.io/network-unavailable",
}
_MANAGED: Final = (*_KEYS.values(), UNSCHEDULABLE)
_EVICTING: Final = (NOT_READY, UNREACHABLE)


def taints_of(node: Object) -> list[Object]:
    """Return the taints of a node."""
    taints: list[Object] = field(node, "spec", "taints", default=[])
    return taints


def with_no_schedule(node: Object, now_ns: int) -> list[Object] | None:
    """Return the taints with NoSchedule taints for the node's conditions; ``None`` if unchanged."""
    wanted = [
        _KEYS[condition["type"], condition["status"]]
        for condition in field(node, "status", "conditions", default=())
        if (condition.get("type"), condition.get("status")) in _KEYS
    ]
    if field(node, "spec", "unschedulable"):
        wanted.append(UNSCHEDULABLE)
    return _merge_taints(taints_of(node), NO_SCHEDULE, _MANAGED, wanted, now_ns)


def no_execute_key(ready: str) -> str | None:
    """Return the key of the NoExecute taint for a Ready status; ``None`` if it needs none."""
    return {"False": NOT_READY, "Unknown": UNREACHABLE}.get(ready)


def sends_away(node: Object) -> bool:
    """Return whether the node has a NoExecute taint because it is not ready."""
    return any(
        taint.get("effect") == NO_EXECUTE and taint.get("key") in _EVICTING
        for taint in taints_of(node)
    )


def with_no_execute(node: Object, key: str | None, now_ns: int) -> list[Object] | None:
    """Return the taints with ``key`` as the only NoExecute one; ``None`` if unchanged.

    ``None`` if the node has these taints already.
    """
    return _merge_taints(taints_of(node), NO_EXECUTE, _EVICTING, [key] if key else [], now_ns)


def adding(taints: list[Object], wanted: list[Object]) -> list[Object] | None:
    """Return ``taints`` with the missing wanted ones; ``None`` if none is missing."""
    new = [taint for taint in wanted if taint not in taints]
    return [*taints, *new] if new else None


def removing(taints: list[Object], wanted: list[Object]) -> list[Object] | None:
    """Return ``taints`` without unwanted ones; ``None`` if there are none."""
    remaining = [taint for taint in taints if taint in wanted]
    return remaining if len(remaining) < len(taints) else None


def _merge_taints(
    taints: Sequence[Object],
    effect: str,
    managed: Sequence[str],
    wanted: Sequence[str],
    now_ns: int,
) -> list[Object] | None:
    remaining = [
        taint
        for taint in taints
        if taint.get("effect") != effect
        or taint.get("key") not in managed
        or taint["key"] in wanted
    ]
    present = {taint["key"] for taint in remaining if taint.get("effect") == effect}
    added = [
        {"key": key, "effect": effect, "timeAdded": format_time(now_ns)}
        for key in wanted
        if key not in present
    ]
    return None if len(remaining) == len(taints) and not added else [*remaining, *added]


# -- the order of evictions ------------------------------------------------------------------------


class RateLimitedQueue:
    """A queue of names that limits how many are taken per second.

    Each item is returned once until it is removed; the caller passes the time.

    Args:
        rate: the names per second; 0 blocks the queue.
    """

    def __init__(self, rate: float) -> None:
        self._rate = rate
        self._free_at = -inf  # when the next name may be taken
        self._waiting: dict[str, None] = {}
        self._taken: dict[str, None] = {}

    def __len__(self) -> int:
        """Return the number of waiting names."""
        return len(self._waiting)

    @property
    def rate(self) -> float:
        """The names per second."""
        return self._rate

    def set_rate(self, rate: float, now: float) -> None:
        """Change the rate, which also applies to names taken recently.

        A queue that was blocked waits for one whole interval. Source: ``SwapLimiter``.
        """
        if rate == self._rate:
            return
        if rate and (self._free_at > now or not self._rate):
            self._free_at = now + 1 / rate
        self._rate = rate

    def add(self, name: str) -> bool:
        """Add a name; return False, without an effect, if it is waiting or was taken."""
        if name in self._waiting or name in self._taken:
            return False
        self._waiting[name] = None
        return True

    def remove(self, name: str) -> None:
        """Remove a name, so that it can be added again."""
        self._waiting.pop(name, None)
        self._taken.pop(name, None)

    def retry(self, name: str) -> None:
        """Add a name again that was taken without success, at the end of the queue."""
        if name in self._taken:
            del self._taken[name]
            self._waiting[name] = None

    def next_at(self) -> float:
        """Return the time at which `take` will return a name; infinity if it will not."""
        return self._free_at if self._waiting and self._rate else inf

    def take(self, now: float) -> str | None:
        """Return the next name; ``None`` if there is none, or the rate does not permit it yet."""
        if self.next_at() > now:
            return None
        name = next(iter(self._waiting))
        del self._waiting[name]
        self._taken[name] = None
        self._free_at = now + 1 / self._rate
        return name
