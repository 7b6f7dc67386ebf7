"""Runs the plugins of one profile at each extension point.

Source: kubernetes pkg/scheduler/framework/runtime/framework.go.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.scheduler.config import Profile
from kactors.scheduler.effects import Effect
from kactors.scheduler.errors import ConfigurationError, CycleError, UnknownPluginError
from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.framework.expansion import missing_preparations, plugins_at
from kactors.scheduler.framework.plugin import (
    MAX_NODE_SCORE,
    BindPlugin,
    Code,
    FilterPlugin,
    NodeRestriction,
    NodeStatuses,
    PermitPlugin,
    Plugin,
    PostBindPlugin,
    PostFilterPlugin,
    PostFilterResult,
    PreBindPlugin,
    PreEnqueuePlugin,
    PreFilterPlugin,
    PreScorePlugin,
    QueueSortPlugin,
    ReservePlugin,
    ScorePlugin,
    Status,
    Wait,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
lazy from kactors.scheduler.plugins.gang_scheduling import GangScheduling

#: The plugin class of each extension point, by its name in configurations.
EXTENSION_POINTS: Mapping[str, type[Plugin]] = {
    "preEnqueue": PreEnqueuePlugin,
    "queueSort": QueueSortPlugin,
    "preFilter": PreFilterPlugin,
    "filter": FilterPlugin,
    "postFilter": PostFilterPlugin,
    "preScore": PreScorePlugin,
    "score": ScorePlugin,
    "reserve": ReservePlugin,
    "permit": PermitPlugin,
    "preBind": PreBindPlugin,
    "bind": BindPlugin,
    "postBind": PostBindPlugin,
}


class PluginTable:
    """For each extension point its plugins, in the order in which they run.

    Attributes:
        score: the score plugins with their weights.
        names: the names of the enabled plugins, by extension point.
        scores_differed: whether a plugin has ever preferred a node to another, for those that have
            scored several. The vector form records this only for users' plugins.
    """

    def __init__(self, plugins: Mapping[str, Iterable[Plugin]], weights: Mapping[str, int]) -> None:
        """Sort the plugins of a profile by extension points.

        Args:
            plugins: the plugins by extension point; `EXTENSION_POINTS` has their names.
            weights: the weights of the score plugins, by their names; 1 for those that are not
                here.
        """
        at = {point: tuple(plugins.get(point, ())) for point in EXTENSION_POINTS}
        self.names = {point: [plugin.name for plugin in at[point]] for point in at}
        self.pre_enqueue = tuple(
            plugin for plugin in at["preEnqueue"] if isinstance(plugin, PreEnqueuePlugin)
        )
        self.queue_sort = tuple(
            plugin for plugin in at["queueSort"] if isinstance(plugin, QueueSortPlugin)
        )
        self.pre_filter = tuple(
            plugin for plugin in at["preFilter"] if isinstance(plugin, PreFilterPlugin)
        )
        self.filter = tuple(plugin for plugin in at["filter"] if isinstance(plugin, FilterPlugin))
        self.post_filter = tuple(
            plugin for plugin in at["postFilter"] if isinstance(plugin, PostFilterPlugin)
        )
        self.pre_score = tuple(
            plugin for plugin in at["preScore"] if isinstance(plugin, PreScorePlugin)
        )
        self.score = tuple(
            (plugin, weights.get(plugin.name, 1))
            for plugin in at["score"]
            if isinstance(plugin, ScorePlugin)
        )
        self.reserve = tuple(
            plugin for plugin in at["reserve"] if isinstance(plugin, ReservePlugin)
        )
        self.permit = tuple(plugin for plugin in at["permit"] if isinstance(plugin, PermitPlugin))
        self.pre_bind = tuple(
            plugin for plugin in at["preBind"] if isinstance(plugin, PreBindPlugin)
        )
        self.bind = tuple(plugin for plugin in at["bind"] if isinstance(plugin, BindPlugin))
        self.post_bind = tuple(
            plugin for plugin in at["postBind"] if isinstance(plugin, PostBindPlugin)
        )
        self.scores_differed: dict[str, bool] = {}
        self._all = {plugin.name: plugin for chosen in at.values() for plugin in chosen}

    def __iter__(self) -> Iterator[Plugin]:
        """Yield every plugin once, in the order of its first extension point."""
        return iter(self._all.values())

    def get(self, name: str) -> Plugin | None:
        """Return a plugin by its name."""
        return self._all.get(name)

    def record_scores(self, plugin: Plugin, scores: Collection[int]) -> None:
        """Update `scores_differed` with the final scores of the nodes for one pod."""
        if len(scores) > 1 and not self.scores_differed.get(plugin.name):
            self.scores_differed[plugin.name] = len(set(scores)) > 1


@classes.frozen
class PermitDecision:
    """The decision of the Permit plugins.

    Attributes:
        rejected: whether one of them has rejected the pod.
        waits: the timeout of each plugin that returned Wait.
    """

    rejected: Status | None = None
    waits: tuple[tuple[str, int], ...] = ()


_PERMITTED = PermitDecision()
#: The longest time for which a Permit plugin can delay a pod.
_WAIT_NS_MAX = 15 * 60 * 10**9


class Framework:
    """One profile, with its plugins.

    Attributes:
        name: ``schedulerName`` of the pods that it serves.
        plugins: the plugins by extension point.
        handle: gives plugins access to the snapshot and other objects.
        percentage_of_nodes_to_score: None leaves it to the scheduler.
        gangs: the plugin that knows which pods are scheduled together; None if it is off.
    """

    def __init__(
        self,
        name: str,
        plugins: PluginTable,
        handle: Handle,
        *,
        percentage_of_nodes_to_score: int | None = None,
    ) -> None:
        self.name = name
        self.percentage_of_nodes_to_score = percentage_of_nodes_to_score
        self.plugins = plugins
        self.handle = handle
        handle.framework = self
        # Not by its class, which only a profile with this plugin loads.
        gang_plugins: Any = (one for one in plugins.pre_enqueue if hasattr(one, "forms_gangs"))
        self.gangs: GangScheduling | None = next(gang_plugins, None)
        self._always_reserve = tuple(plugin for plugin in plugins.reserve if not plugin.needs_state)
        self._always_pre_bind = tuple(
            plugin for plugin in plugins.pre_bind if not plugin.needs_state
        )

    # -- finding nodes ---------------------------------------------------------------------

    def run_pre_filter(
        self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo]
    ) -> NodeRestriction | Status | None:
        """Run all PreFilter plugins, and combine their restrictions.

        If one of them returns Unschedulable, the others still run, because preemption may help and
        needs their results.
        """
        names: frozenset[str] | None = None
        refusal: Status | None = None
        limiting: list[str] = []
        skipped: list[str] = []
        for plugin in self.plugins.pre_filter:
            answer = plugin.pre_filter(state, pod, nodes)
            if answer is None:
                continue
            if isinstance(answer, NodeRestriction):
                names = answer.names if names is None else names & answer.names
                limiting.append(plugin.name)
                if not names:
                    return _nowhere(limiting)
            elif answer.code is Code.SKIP:
                skipped.append(plugin.name)
            elif answer.code is Code.UNSCHEDULABLE:
                refusal = answer.named(plugin.name)
            elif answer.rejected:
                return answer.named(plugin.name)
            else:
                raise CycleError(f"PreFilter {plugin.name} of {pod.key}: {answer.message}")
        state.skip_filter = frozenset(skipped)
        if refusal is not None:
            return refusal
        return None if names is None else NodeRestriction(names, tuple(sorted(limiting)))

    def run_filters(self, state: CycleState, pod: PodInfo, node: NodeInfo) -> Status | None:
        """Return the first rejection of a node by a Filter plugin."""
        skipped = state.skip_filter
        for plugin in self.plugins.filter:
            if plugin.name in skipped:
                continue
            status = plugin.filter(state, pod, node)
            if status is not None:
                if not status.rejected:
                    raise CycleError(f'running "{plugin.name}" filter plugin: {status.message}')
                return status.named(plugin.name)
        return None

    def rejections(
        self, state: CycleState, pod: PodInfo, node: NodeInfo, only: Collection[str] | None = None
    ) -> Iterator[Status]:
        """Yield the rejections of all Filter plugins, or of some; a cycle ends at the first."""
        for plugin in self.plugins.filter:
            if plugin.name not in state.skip_filter and (only is None or plugin.name in only):
                status = plugin.filter(state, pod, node)
                if status is not None:
                    yield status.named(plugin.name)

    def run_filters_with_nominated_pods(
        self, state: CycleState, pod: PodInfo, node: NodeInfo
    ) -> Status | None:
        """Return the first rejection of a node, with and without the pods nominated to it.

        The pod must fit both with the nominated pods, because they are equally important and will
        probably come, and without them, because they may not come, and then do not satisfy its
        affinity.
        """
        nominated = [
            other
            for other in self.handle.nominator.pods_of(node.name)
            if other.priority >= pod.priority and other.uid != pod.uid
        ]
        if nominated:
            with_them, on_node = state.clone(), node.clone()
            for other in nominated:
                on_node.add(other)
                self.run_add_pod(with_them, pod, other, on_node)
            status = self.run_filters(with_them, pod, on_node)
            if status is not None:
                return status
        return self.run_filters(state, pod, node)

    def run_add_pod(self, state: CycleState, pod: PodInfo, added: PodInfo, node: NodeInfo) -> None:
        """Call AddPod of all PreFilter plugins, to evaluate a node with an additional pod."""
        for plugin in self.plugins.pre_filter:
            if plugin.name not in state.skip_filter:
                plugin.add_pod(state, pod, added, node)

    def run_remove_pod(
        self, state: CycleState, pod: PodInfo, removed: PodInfo, node: NodeInfo
    ) -> None:
        """Call RemovePod of all PreFilter plugins, to evaluate a node without a pod."""
        for plugin in self.plugins.pre_filter:
            if plugin.name not in state.skip_filter:
                plugin.remove_pod(state, pod, removed, node)

    def run_post_filters(
        self, state: CycleState, pod: PodInfo, statuses: NodeStatuses
    ) -> PostFilterResult:
        """Run the PostFilter plugins; return the first result with an effect, or all messages."""
        nominated: str | None = None
        messages: list[str] = []
        for plugin in self.plugins.post_filter:
            answer = plugin.post_filter(state, pod, statuses)
            if isinstance(answer, PostFilterResult):
                if answer.nominated_node or answer.effects:
                    return answer
                nominated = answer.nominated_node if nominated is None else nominated
            elif answer.code is Code.UNSCHEDULABLE_AND_UNRESOLVABLE:
                return PostFilterResult(None, message=answer.message)
            elif not answer.rejected:
                raise CycleError(f"PostFilter {plugin.name} of {pod.key}: {answer.message}")
            if answer.message:
                messages.append(answer.message)
        return PostFilterResult(nominated, message=", ".join(messages))

    # -- choosing one ----------------------------------------------------------------------

    def run_scores(self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo]) -> list[int]:
        """Return the weighted sum of all scores, for each node."""
        by_plugin = self.scores_by_plugin(state, pod, nodes)
        return [sum(scores) for scores in zip(*by_plugin.values(), strict=True)] or [0] * len(nodes)

    def scores_by_plugin(
        self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo]
    ) -> dict[str, list[int]]:
        """Return the weighted scores of each plugin that scores the pod, for each node."""
        self._run_pre_score(state, pod, nodes)
        by_plugin: dict[str, list[int]] = {}
        for plugin, weight in self.plugins.score:
            if plugin.name in state.skip_score:
                continue
            scores = [plugin.score(state, pod, node) for node in nodes]
            scores = plugin.normalize_scores(state, pod, nodes, scores)
            for index, score in enumerate(scores):
                if not 0 <= score <= MAX_NODE_SCORE:
                    raise CycleError(
                        f"Score {plugin.name} of {pod.key}: {score} for node "
                        f"{nodes[index].name}, allowed are 0 to {MAX_NODE_SCORE}"
                    )
            self.plugins.record_scores(plugin, scores)
            by_plugin[plugin.name] = [weight * score for score in scores]
        return by_plugin

    def _run_pre_score(self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo]) -> None:
        skipped: list[str] = []
        for plugin in self.plugins.pre_score:
            status = plugin.pre_score(state, pod, nodes)
            if status is None:
                continue
            if status.code is not Code.SKIP:
                raise CycleError(f"PreScore {plugin.name} of {pod.key}: {status.message}")
            skipped.append(plugin.name)
        state.skip_score = frozenset(skipped)

    # -- keeping it ------------------------------------------------------------------------

    def run_reserve(self, state: CycleState, pod: PodInfo, node: str) -> Status | None:
        """Run the Reserve plugins; return the first rejection."""
        for plugin in self.plugins.reserve if state.written else self._always_reserve:
            status = plugin.reserve(state, pod, node)
            if status is not None:
                return status.named(plugin.name)
        return None

    def run_unreserve(self, state: CycleState, pod: PodInfo, node: str) -> None:
        """Undo `run_reserve`, in the reverse order."""
        for plugin in reversed(self.plugins.reserve):
            plugin.unreserve(state, pod, node)

    def run_permit(self, state: CycleState, pod: PodInfo, node: str) -> PermitDecision:
        """Run the Permit plugins."""
        if not self.plugins.permit:
            return _PERMITTED
        waits: list[tuple[str, int]] = []
        for plugin in self.plugins.permit:
            answer = plugin.permit(state, pod, node)
            if isinstance(answer, Wait):
                waits.append((plugin.name, min(answer.timeout_ns, _WAIT_NS_MAX)))
            elif answer is not None:
                return PermitDecision(rejected=answer.named(plugin.name))
        return PermitDecision(waits=tuple(waits))

    # -- binding ---------------------------------------------------------------------------

    def run_pre_bind(
        self, state: CycleState, pod: PodInfo, node: str
    ) -> tuple[Effect, ...] | Status:
        """Return the effects required before binding, or the first rejection."""
        plugins = self.plugins.pre_bind if state.written else self._always_pre_bind
        if not plugins:
            return ()
        effects: list[Effect] = []
        for plugin in plugins:
            answer = plugin.pre_bind(state, pod, node)
            if isinstance(answer, Status):
                return answer.named(plugin.name)
            effects += answer
        return tuple(effects)

    def run_bind(self, state: CycleState, pod: PodInfo, node: str) -> tuple[Effect, ...] | Status:
        """Return the effects that bind the pod, from the first plugin that does not return Skip."""
        for plugin in self.plugins.bind:
            answer = plugin.bind(state, pod, node)
            if not isinstance(answer, Status):
                return tuple(answer)
            if answer.code is not Code.SKIP:
                return answer.named(plugin.name)
        return Status(Code.ERROR, (f"no plugin of profile {self.name} binds {pod.key}",))

    def run_post_bind(self, state: CycleState, pod: PodInfo, node: str) -> None:
        """Run the PostBind plugins."""
        for plugin in self.plugins.post_bind:
            plugin.post_bind(state, pod, node)


def _nowhere(limiting: Sequence[str]) -> Status:
    """Return the status for a pod whose PreFilter restrictions have no node in common.

    Source: ``RunPreFilterPlugins``.
    """
    if len(limiting) == 1:
        reason = f"node(s) didn't satisfy plugin {limiting[0]}"
    else:
        reason = f"node(s) didn't satisfy plugin(s) [{' '.join(sorted(limiting))}] simultaneously"
    return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (reason,), limiting[-1])


PluginFactory = Callable[[Object, Handle], Plugin]
"""Creates a plugin from its ``args`` and the scheduler's handle."""


Registry = Mapping[str, PluginFactory]


def build_framework(profile: Profile, registry: Registry, handle: Handle) -> Framework:
    """Create the plugins of a profile, and assign them to their extension points.

    Sources: kubernetes pkg/scheduler/framework/runtime/framework.go (``NewFramework``, MultiPoint),
    pkg/scheduler/apis/config/v1/default_plugins.go.

    Raises:
        UnknownPluginError: the profile names a plugin that the registry does not have.
        ConfigurationError: the enabled plugins are not sufficient for scheduling.
    """
    built: dict[str, Plugin] = {}

    def plugin(name: str) -> Plugin:
        if name not in built:
            if name not in registry:
                raise UnknownPluginError(name, sorted(registry))
            built[name] = registry[name](profile.plugin_args.get(name) or {}, handle)
        return built[name]

    for choice in profile.multi_point:  # an unknown one is an error even if it runs nowhere
        plugin(choice.name)
    at_point = {
        point: plugins_at(point, kind, profile, plugin, handle.minor)
        for point, kind in EXTENSION_POINTS.items()
    }
    for point, name in missing_preparations(profile):
        at_point[point].append(plugin(name))
    # Upstream refuses two, but a plugin that is added to the default ones can only mean to sort.
    sorters = [plugin for plugin in at_point["queueSort"] if plugin.name != "PrioritySort"]
    if len(sorters) > 1:
        raise ConfigurationError(
            f"{' and '.join(plugin.name for plugin in sorters)} sort the queue of profile "
            f"{profile.scheduler_name}: enable only one"
        )
    at_point["queueSort"] = sorters or at_point["queueSort"]
    # Likewise a binder is meant to bind, but upstream never gets past DefaultBinder.
    at_point["bind"].sort(key=lambda binder: binder.name == "DefaultBinder")
    for point in ("queueSort", "bind"):
        if not at_point[point]:
            raise ConfigurationError(
                f"profile {profile.scheduler_name} has no plugin at {point}: enable one"
            )
    return Framework(
        profile.scheduler_name,
        PluginTable(at_point, profile.weights()),
        handle,
        percentage_of_nodes_to_score=profile.percentage_of_nodes_to_score,
    )
