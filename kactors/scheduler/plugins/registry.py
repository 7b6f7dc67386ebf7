"""The default plugins by name."""

from functools import partial

from kactors.api.objects import Object
from kactors.scheduler.config_validation import check_arguments
from kactors.scheduler.framework.cycle_state import Handle
from kactors.scheduler.framework.framework import PluginFactory
from kactors.scheduler.framework.plugin import Plugin
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.balanced_allocation import NodeResourcesBalancedAllocation
from kactors.scheduler.plugins.default_preemption import DefaultPreemption
from kactors.scheduler.plugins.dynamic_resources import DynamicResources
from kactors.scheduler.plugins.image_locality import ImageLocality
from kactors.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from kactors.scheduler.plugins.node_affinity import NodeAffinity
from kactors.scheduler.plugins.node_declared_features import NodeDeclaredFeatures
from kactors.scheduler.plugins.node_name import NodeName
from kactors.scheduler.plugins.node_ports import NodePorts
from kactors.scheduler.plugins.node_resources import NodeResourcesFit
from kactors.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kactors.scheduler.plugins.node_volume_limits import NodeVolumeLimits
from kactors.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kactors.scheduler.plugins.queueing import DefaultBinder, PrioritySort, SchedulingGates
from kactors.scheduler.plugins.resource_scores import DeviceCounter
from kactors.scheduler.plugins.taint_toleration import TaintToleration
from kactors.scheduler.plugins.volume_binding import VolumeBinding
from kactors.scheduler.plugins.volume_restrictions import VolumeRestrictions
from kactors.scheduler.plugins.volume_zone import VolumeZone
lazy from kactors.scheduler.plugins.gang_scheduling import GangScheduling


def default_registry() -> dict[str, PluginFactory]:
    """Return the factories of all default plugins by name."""
    plugins: dict[str, PluginFactory] = {
        "DefaultBinder": _simple_factory(DefaultBinder),
        "DefaultPreemption": DefaultPreemption,
        "DynamicResources": lambda args, handle: DynamicResources(handle, args),
        "GangScheduling": _gang_scheduling,
        "ImageLocality": lambda _args, handle: ImageLocality(handle),
        "InterPodAffinity": InterPodAffinity,
        "NodeAffinity": lambda args, _handle: NodeAffinity(args),
        "NodeDeclaredFeatures": _simple_factory(NodeDeclaredFeatures),
        "NodeName": _simple_factory(NodeName),
        "NodePorts": _simple_factory(NodePorts),
        "NodeResourcesBalancedAllocation": lambda args, handle: NodeResourcesBalancedAllocation(
            args,
            handle.minor,
            DeviceCounter(handle.view.class_of_resource, partial(_count_devices, handle)),
        ),
        "NodeResourcesFit": lambda args, handle: NodeResourcesFit(
            args, handle.view.class_of_resource, partial(_count_devices, handle)
        ),
        "NodeUnschedulable": _simple_factory(NodeUnschedulable),
        "NodeVolumeLimits": lambda _args, handle: NodeVolumeLimits(handle),
        "PodTopologySpread": PodTopologySpread,
        "PrioritySort": _simple_factory(PrioritySort),
        "SchedulingGates": _simple_factory(SchedulingGates),
        "TaintToleration": _simple_factory(TaintToleration),
        "VolumeBinding": VolumeBinding,
        "VolumeRestrictions": lambda _args, handle: VolumeRestrictions(handle),
        "VolumeZone": lambda _args, handle: VolumeZone(handle),
    }
    return {name: _checked(name, factory) for name, factory in plugins.items()}


def _gang_scheduling(_args: Object, handle: Handle) -> Plugin:
    """Load the one plugin that the default profile lacks."""
    return GangScheduling(handle)


def _count_devices(handle: Handle, resource: str, node: NodeInfo) -> tuple[int, int]:
    """Ask the profile's DynamicResources, which does not exist yet when plugins are created."""
    plugin = handle.profile.plugins.get(DynamicResources.name)
    return plugin.count_devices(resource, node) if isinstance(plugin, DynamicResources) else (0, 0)


def _checked(name: str, factory: PluginFactory) -> PluginFactory:
    """Return a factory that validates the arguments as upstream does."""

    def validate_and_make(args: Object, handle: Handle) -> Plugin:
        check_arguments(name, args)
        return factory(args, handle)

    return validate_and_make


def _simple_factory(plugin: type[Plugin]) -> PluginFactory:
    """Return a factory for a plugin that needs neither arguments nor the handle."""

    def make_plugin(_args: Object, _handle: Handle) -> Plugin:
        return plugin()

    return make_plugin
