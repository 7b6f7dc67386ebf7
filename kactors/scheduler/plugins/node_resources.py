"""NodeResourcesFit: a pod runs where its requests fit."""

from collections.abc import Callable, Sequence

from kactors.api.objects import Object
from kactors.scheduler.cluster_view import IMPLICIT_CLASS
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import (
    Code,
    FilterPlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeFacts, NodeInfo
from kactors.scheduler.plugins.resource_scores import (
    NO_DEVICES,
    DeviceCounter,
    DeviceCounts,
    scored_resources,
    strategy_of,
    weighted,
)
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.resources import Resources, is_extended


class NodeResourcesFit(FilterPlugin, ScorePlugin):
    """Rejects nodes with insufficient resources; scores by free resources, or as configured.

    Attributes:
        strategy: the strategy from requested and allocatable to a score.
        resources: the resources that determine the score.
        ignored: extended resources that the filter does not look at.
        ignored_groups: the same by the part of the name before the slash.
        counter: counts the devices of extended resources.
    """

    name = "NodeResourcesFit"

    def __init__(
        self,
        args: Object | None = None,
        class_of: Callable[[str], str] | None = None,
        count_devices: Callable[[str, NodeInfo], tuple[int, int]] | None = None,
    ) -> None:
        """Create the plugin with its arguments.

        Args:
            args: the plugin arguments in the configuration.
            class_of: a mapping from extended resources to the device classes that provide them.
                DynamicResources then handles nodes that lack the resource.
            count_devices: returns how many devices of such a resource a node has, and how many of
                them are in use.
        """
        self.counter = (
            DeviceCounter(class_of, count_devices) if class_of and count_devices else NO_DEVICES
        )
        self._class_of = class_of
        args = args or {}
        scoring = args.get("scoringStrategy") or {}
        self.strategy = strategy_of(scoring)
        self.resources = scored_resources(scoring.get("resources"))
        self.ignored = frozenset(args.get("ignoredResources") or ())
        self.ignored_groups = frozenset(args.get("ignoredResourceGroups") or ())

    def ignores(self, resource: str) -> bool:
        """Return whether the filter ignores a resource; it never ignores native ones."""
        if not (self.ignored or self.ignored_groups) or not is_extended(resource):
            return False
        return resource in self.ignored or resource.partition("/")[0] in self.ignored_groups

    def devices(self, pod: PodInfo) -> tuple[str, ...]:
        """Return the requested resources that device classes provide."""
        scalars = pod.needs.requests.scalars
        return tuple(name for name in scalars if self.is_device(name)) if scalars else ()

    def is_device(self, resource: str) -> bool:
        """Return whether a device class provides an extended resource."""
        return self._class_of is not None and bool(self._class_of(resource))

    def filter(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if a resource is insufficient; as unresolvable if it always is."""
        allocatable = node.known.allocatable
        wanted = pod.needs.requests
        reasons: list[str] = []
        hopeless = False
        if len(node.pods) + 1 > allocatable.pods:
            reasons.append("Too many pods")
        if wanted.cpu_milli and wanted.cpu_milli > allocatable.cpu_milli - node.cpu_milli:
            reasons.append("Insufficient cpu")
            hopeless = wanted.cpu_milli > allocatable.cpu_milli
        if (
            wanted.memory_bytes
            and wanted.memory_bytes > allocatable.memory_bytes - node.memory_bytes
        ):
            reasons.append("Insufficient memory")
            hopeless = hopeless or wanted.memory_bytes > allocatable.memory_bytes
        if (
            wanted.ephemeral_bytes
            and wanted.ephemeral_bytes > allocatable.ephemeral_bytes - node.ephemeral_bytes
        ):
            reasons.append("Insufficient ephemeral-storage")
            hopeless = hopeless or wanted.ephemeral_bytes > allocatable.ephemeral_bytes
        for name, amount in wanted.scalars.items():
            there = allocatable.scalars.get(name, 0)
            if (
                amount > there - node.scalars.get(name, 0)
                and not self.ignores(name)
                and (there or not self.is_device(name))
            ):
                reasons.append(f"Insufficient {name}")
                hopeless = hopeless or amount > there
        if not reasons:
            return None
        code = Code.UNSCHEDULABLE_AND_UNRESOLVABLE if hopeless else Code.UNSCHEDULABLE
        return Status(code, tuple(reasons), self.name)

    def score(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return the score of a node, from 0 to 100."""
        return self.score_with(pod, node, self.counter.on_node(pod, node, self.resources))

    def score_with(self, pod: PodInfo, node: NodeInfo, devices: DeviceCounts | None = None) -> int:
        """Return the score of a node, given the counts of its devices."""
        return weighted(pod, node, self.resources, self.strategy, devices)

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to deleted and shrinking pods, and to new and growing nodes."""
        node = ClusterEvent(EventResource.NODE, Action.ADD | Action.UPDATE_NODE_ALLOCATABLE)
        pod = ClusterEvent(EventResource.POD, Action.DELETE | Action.UPDATE_POD_SCALE_DOWN)
        classes = ClusterEvent(EventResource.DEVICE_CLASS, Action.ADD | Action.UPDATE)
        return (
            PluginEvent(pod, _after_pod),
            PluginEvent(node, self._after_node),
            PluginEvent(classes, _after_class),
        )

    def _after_node(self, pod: PodInfo, old: object, new: object) -> Hint:
        """Queue the pod if it would fit on the empty node, and a requested resource has grown."""
        if not isinstance(new, NodeFacts):
            return Hint.SKIP
        wanted, there = pod.needs.requests, new.allocatable
        devices = [name for name in self.devices(pod) if not there.get(name)]
        names = ["cpu", "memory", "ephemeral-storage"]
        names += [name for name in wanted.scalars if name not in devices and not self.ignores(name)]
        if there.pods < 1 or any(wanted.get(name) > there.get(name) for name in names):
            return Hint.SKIP
        if not isinstance(old, NodeFacts):
            return Hint.QUEUE
        before = old.allocatable
        grown = (
            bool(devices)
            or there.pods > before.pods
            or any(wanted.get(name) and there.get(name) > before.get(name) for name in names)
        )
        return Hint.QUEUE if grown else Hint.SKIP


def _after_pod(pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if another one has released a requested resource, or it requests less."""
    if not isinstance(old, PodInfo):
        return Hint.SKIP
    if not isinstance(new, PodInfo):
        return Hint.QUEUE if old.has_place else Hint.SKIP  # it counted, whatever else it had
    if new.uid == pod.uid:
        return Hint.QUEUE
    if not new.node_name:
        return Hint.SKIP
    wanted = pod.needs.requests
    frees = _difference(old.needs.requests, new.needs.requests)
    return Hint.QUEUE if any(wanted.get(name) for name in frees) else Hint.SKIP


def _after_class(pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if a device class now provides a requested resource."""
    if not isinstance(new, dict):
        return Hint.SKIP
    name = new["spec"].get("extendedResourceName")
    names = {name}
    if not isinstance(old, dict):
        names.add(f"{IMPLICIT_CLASS}{new['metadata']['name']}")
    elif (old["spec"].get("extendedResourceName") or "") == (name or ""):
        return Hint.SKIP
    return Hint.QUEUE if names & pod.needs.requests.scalars.keys() else Hint.SKIP


def _difference(old: Resources, new: Resources) -> list[str]:
    """Return the resources whose new amount is smaller."""
    names = ["cpu", "memory", "ephemeral-storage", *old.scalars]
    return [name for name in names if new.get(name) < old.get(name)]
