"""The plugins of a profile that have a vector form."""

from collections.abc import Sequence

import attrs

from kactors.scheduler.framework.framework import Framework, PluginTable
from kactors.scheduler.framework.plugin import FilterPlugin, Plugin, PreFilterPlugin
from kactors.scheduler.plugins.balanced_allocation import NodeResourcesBalancedAllocation
from kactors.scheduler.plugins.dynamic_resources import DynamicResources
from kactors.scheduler.plugins.image_locality import ImageLocality
from kactors.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from kactors.scheduler.plugins.node_affinity import NodeAffinity
from kactors.scheduler.plugins.node_declared_features import NodeDeclaredFeatures
from kactors.scheduler.plugins.node_name import NodeName
from kactors.scheduler.plugins.node_ports import NodePorts
from kactors.scheduler.plugins.node_resources import NodeResourcesFit
from kactors.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kactors.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kactors.scheduler.plugins.taint_toleration import TaintToleration
from kactors.scheduler.vector.demands import DEMANDING
from kactors.scheduler.vector.user_plugins import UserPlugins

_LATE = (*DEMANDING, InterPodAffinity, PodTopologySpread)

_KNOWN = (
    *DEMANDING,
    ImageLocality,
    InterPodAffinity,
    NodeAffinity,
    NodeDeclaredFeatures,
    NodeName,
    NodePorts,
    NodeResourcesBalancedAllocation,
    NodeResourcesFit,
    NodeUnschedulable,
    PodTopologySpread,
    TaintToleration,
)


@attrs.frozen(eq=False, kw_only=True)
class VectorProfile:
    """The plugins of a profile by type, for the vector form; None for disabled ones.

    Attributes:
        fit_filter, ...: filters.
        fit_score, ...: scores with their weights.
        demanding: filters for volumes and devices.
        devices: the one of them that allocates devices.
        devices_score: the weight of its score; 0 if that is disabled.
        scored: names of the resources that scores look at.
        alone: filters that look at the pod and the node alone, in their order.
        late: filters that look at more, in their order.
        ordered: whether all of the former come first; the first objection is then found in parts.
            Users' filters must be the last for that.
        reordered: whether the filters for ports and resources have left their default place among
            those that read only the node object.
        users: the plugins that are not built in; None without any.
    """

    cordon_filter: NodeUnschedulable | None
    taint_filter: TaintToleration | None
    affinity_filter: NodeAffinity | None
    features_filter: NodeDeclaredFeatures | None = None
    ports_filter: NodePorts | None
    fit_filter: NodeResourcesFit | None
    spread_filter: PodTopologySpread | None
    pods_filter: InterPodAffinity | None
    taint_score: int
    affinity_score: tuple[NodeAffinity, int] | None
    fit_score: tuple[NodeResourcesFit, int] | None
    spread_score: tuple[PodTopologySpread, int] | None
    pods_score: tuple[InterPodAffinity, int] | None
    balance_score: tuple[NodeResourcesBalancedAllocation, int] | None
    image_score: tuple[ImageLocality, int] | None
    any_score: bool
    demanding: tuple[PreFilterPlugin, ...]
    scored: frozenset[str]
    devices: DynamicResources | None = None
    devices_score: int = 0
    alone: tuple[FilterPlugin, ...] = ()
    late: tuple[FilterPlugin, ...] = ()
    ordered: bool = True
    reordered: bool = False
    users: UserPlugins | None = None

    @property
    def pods_plugin(self) -> InterPodAffinity | None:
        """The InterPodAffinity plugin, if any of its extension points is enabled."""
        return self.pods_filter or (self.pods_score[0] if self.pods_score else None)

    @classmethod
    def of(cls, framework: Framework) -> "VectorProfile | None":
        """Return the vector form of a profile; None if it alters a built-in plugin."""
        table = framework.plugins
        involved: list[Plugin] = [
            *table.filter,
            *table.pre_filter,
            *table.pre_score,
            *(plugin for plugin, _ in table.score),
        ]
        if any(_is_users(plugin) and isinstance(plugin, _KNOWN) for plugin in involved):
            return None
        if _is_partial(table):
            return None
        built_in = [plugin for plugin in table.filter if not _is_users(plugin)]

        def find_filter[P: Plugin](kind: type[P]) -> P | None:
            return next((plugin for plugin in table.filter if isinstance(plugin, kind)), None)

        def find_scorer[P: Plugin](kind: type[P]) -> tuple[P, int] | None:
            scorers = (
                (plugin, weight) for plugin, weight in table.score if isinstance(plugin, kind)
            )
            return next(scorers, None)

        taints, fit = find_scorer(TaintToleration), find_scorer(NodeResourcesFit)
        balance = find_scorer(NodeResourcesBalancedAllocation)
        devices = find_scorer(DynamicResources)
        resources = (*(fit[0].resources if fit else ()), *(balance[0].resources if balance else ()))
        return cls(
            cordon_filter=find_filter(NodeUnschedulable),
            taint_filter=find_filter(TaintToleration),
            affinity_filter=find_filter(NodeAffinity),
            features_filter=find_filter(NodeDeclaredFeatures),
            ports_filter=find_filter(NodePorts),
            fit_filter=find_filter(NodeResourcesFit),
            spread_filter=find_filter(PodTopologySpread),
            pods_filter=find_filter(InterPodAffinity),
            taint_score=taints[1] if taints else 0,
            affinity_score=find_scorer(NodeAffinity),
            fit_score=fit,
            spread_score=find_scorer(PodTopologySpread),
            pods_score=find_scorer(InterPodAffinity),
            balance_score=balance,
            image_score=find_scorer(ImageLocality),
            any_score=bool(table.score),
            demanding=tuple(plugin for plugin in table.pre_filter if isinstance(plugin, DEMANDING)),
            scored=frozenset(resource.name for resource in resources),
            devices=next(
                (plugin for plugin in table.pre_filter if isinstance(plugin, DynamicResources)),
                None,
            ),
            devices_score=devices[1] if devices else 0,
            alone=tuple(plugin for plugin in built_in if not isinstance(plugin, _LATE)),
            late=tuple(
                plugin
                for plugin in table.filter
                if isinstance(plugin, (*_LATE, NodeDeclaredFeatures))
            ),
            ordered=_is_ordered(built_in) and list(table.filter[: len(built_in)]) == built_in,
            reordered=_is_reordered(built_in),
            users=UserPlugins.of(table, _is_users) if any(map(_is_users, involved)) else None,
        )


def _is_users(plugin: Plugin) -> bool:
    return type(plugin) not in _KNOWN


def _is_partial(table: PluginTable) -> bool:
    """Return whether a plugin lacks an extension point that its vector form takes for granted."""
    names = table.names
    return any(
        kind.name in {*names["filter"]} - {*names["preFilter"]} for kind in DEMANDING
    ) or NodeResourcesBalancedAllocation.name in {*names["score"]} - {*names["preScore"]}


def _is_reordered(filters: Sequence[FilterPlugin]) -> bool:
    stages = {NodePorts.name: 1, NodeResourcesFit.name: 1, NodeDeclaredFeatures.name: 2}
    order = [stages.get(plugin.name, 0) for plugin in filters if not isinstance(plugin, _LATE)]
    return order != sorted(order)


def _is_ordered(filters: Sequence[FilterPlugin]) -> bool:
    """Return whether filters that only depend on the node come first."""
    about = [
        isinstance(plugin, _LATE) for plugin in filters if type(plugin) is not NodeDeclaredFeatures
    ]
    return about == sorted(about)
