"""``KubeSchedulerConfiguration``: profiles, plugins and their arguments.

Sources: kubernetes pkg/scheduler/apis/config/types.go, pkg/scheduler/apis/config/v1
(``default_plugins.go``, ``defaults.go``).
"""

from collections.abc import Iterable, Mapping
from typing import Final

import attrs

from kactors.api.features import MINOR
from kactors.api.objects import Object
from kactors.api.times import duration_or_none
from kactors.interpreter import classes
from kactors.scheduler.config_validation import API_VERSION, check_configuration
from kactors.scheduler.errors import ConfigurationError
from kactors.scheduler.extender import Extender
lazy from kactors.scheduler.config_documents import KIND, configuration_in


@classes.frozen
class PluginChoice:
    """A plugin that a profile enables, with its weight.

    Attributes:
        name: the name in the registry.
        weight: the weight of its score; 0 is the default, 1.
    """

    name: str
    weight: int = 0


#: The default plugins that there are here, in upstream's order, with upstream's weights.
DEFAULT_PLUGINS: Final = (
    PluginChoice("SchedulingGates"),
    PluginChoice("PrioritySort"),
    PluginChoice("NodeUnschedulable"),
    PluginChoice("NodeName"),  # 1.37 has it earlier, but no pod in the queue has a `nodeName`
    PluginChoice("TaintToleration", 3),
    PluginChoice("NodeAffinity", 2),
    PluginChoice("NodePorts"),
    PluginChoice("NodeResourcesFit", 1),
    PluginChoice("VolumeRestrictions"),
    PluginChoice("NodeVolumeLimits"),
    PluginChoice("VolumeBinding"),
    PluginChoice("VolumeZone"),
    PluginChoice("PodTopologySpread", 2),
    PluginChoice("InterPodAffinity", 2),
    PluginChoice("DynamicResources", 2),
    PluginChoice("DefaultPreemption"),
    PluginChoice("NodeResourcesBalancedAllocation", 1),
    PluginChoice("ImageLocality", 1),
    PluginChoice("DefaultBinder"),
    PluginChoice("NodeDeclaredFeatures"),
)


@classes.frozen
class PointChoice:
    """The plugins that a profile enables and disables at one extension point.

    Attributes:
        enabled: in this order; those that MultiPoint has too come before its other plugins.
        disabled: the disabled plugins among those of MultiPoint; ``*`` for all.
    """

    enabled: tuple[PluginChoice, ...] = ()
    disabled: frozenset[str] = frozenset()


@classes.frozen(kw_only=True)
class Profile:
    """A scheduling profile, for pods with its scheduler name.

    Attributes:
        scheduler_name: the ``schedulerName`` of the pods that this profile is for.
        multi_point: plugins that are on wherever they can be.
        points: the differences at particular extension points, by their names.
        plugin_args: the plugin arguments by the plugin's name.
        percentage_of_nodes_to_score: None takes the configuration's.
    """

    scheduler_name: str = "default-scheduler"
    multi_point: tuple[PluginChoice, ...] = DEFAULT_PLUGINS
    points: Mapping[str, PointChoice] = attrs.field(factory=dict)
    plugin_args: Mapping[str, Object] = attrs.field(factory=dict)
    percentage_of_nodes_to_score: int | None = None

    def weights(self) -> dict[str, int]:
        """Return the weights of the score plugins, if they are not the default."""
        named = self.points.get("score", PointChoice()).enabled
        # A mention at Score counts even if it has no weight.
        last = {choice.name: choice.weight for choice in (*self.multi_point, *named)}
        return {name: weight for name, weight in last.items() if weight}

    def without_scores(self, names: Iterable[str]) -> "Profile":
        """Return the profile in which some of the plugins of MultiPoint do not score."""
        score = self.points.get("score", PointChoice())
        score = attrs.evolve(score, disabled=score.disabled.union(names))
        return attrs.evolve(self, points={**self.points, "score": score})


@classes.frozen(kw_only=True)
class SchedulerConfig:
    """A scheduler's configuration; times in nanoseconds.

    Attributes:
        profiles: at least one; all share one queue.
        percentage_of_nodes_to_score: the percentage of nodes to score; with 0 it depends on the
            number of nodes.
        pod_initial_backoff_ns, pod_max_backoff_ns: the first and the longest delay before a pod is
            tried again.
        unschedulable_flush_ns: the maximum time of an unschedulable pod without another attempt.
        extenders: programs outside that have a say.
        ties: the choice among several best nodes: the ``first`` in the order of the scan, or a
            ``random`` one.
        unscored: the plugins whose scores count in no profile, separated by spaces.
        minor: the second number of the cluster's release.
    """

    profiles: tuple[Profile, ...] = (Profile(),)
    percentage_of_nodes_to_score: int = 0
    pod_initial_backoff_ns: int = 1_000_000_000
    pod_max_backoff_ns: int = 10_000_000_000
    unschedulable_flush_ns: int = 300_000_000_000
    ties: str = "random"
    extenders: tuple[Extender, ...] = ()
    unscored: str = ""
    minor: int = MINOR

    def __attrs_post_init__(self) -> None:
        """Check the constraints that the types do not express."""
        names = [profile.scheduler_name for profile in self.profiles]
        if not names or len(dict.fromkeys(names)) != len(names):
            raise ConfigurationError(
                f"profiles are named {names}: there must be one, and no name twice"
            )
        if self.ties not in {"first", "random"}:
            raise ConfigurationError(f"ties is {self.ties!r}: use 'first' or 'random'")

    @classmethod
    def from_object(cls, config: Object) -> "SchedulerConfig":
        """Read a ``KubeSchedulerConfiguration`` of ``kubescheduler.config.k8s.io/v1``.

        It may be inside a ConfigMap, or in a List.

        Raises:
            ConfigurationError: the kind or version is wrong, or a setting is not supported.
        """
        config = configuration_in([config]) or config
        wanted = (API_VERSION, KIND)
        actual = (config.get("apiVersion"), config.get("kind"))
        if actual != wanted:
            raise ConfigurationError(f"a configuration was {actual}: use {wanted}")
        check_configuration(config)
        profiles = tuple(_parse_profile(profile) for profile in config.get("profiles") or ())
        for profile in profiles:
            _check_weights(profile)
        return cls(
            profiles=profiles or (Profile(),),
            percentage_of_nodes_to_score=config.get("percentageOfNodesToScore") or 0,
            pod_initial_backoff_ns=(config.get("podInitialBackoffSeconds") or 1) * 1_000_000_000,
            pod_max_backoff_ns=(config.get("podMaxBackoffSeconds") or 10) * 1_000_000_000,
            extenders=tuple(
                _parse_extender(extender) for extender in config.get("extenders") or ()
            ),
        )


def _check_weights(profile: Profile) -> None:
    """Refuse the negative weights with which upstream's own check for an overflow overflows."""
    unscored = {choice.name for choice in DEFAULT_PLUGINS if not choice.weight} - {"VolumeBinding"}
    weights, total = profile.weights(), 0
    choices = (*profile.points.get("score", PointChoice()).enabled, *profile.multi_point)
    for name in dict.fromkeys(choice.name for choice in choices if choice.name not in unscored):
        if total < 0:
            raise ConfigurationError(
                f"the weights before {name} in profile {profile.scheduler_name} add up to "
                f"{total}: their sum must not be negative"
            )
        total += weights.get(name, 1)


def _parse_extender(extender: Object) -> Extender:
    managed = extender.get("managedResources") or ()
    url: str = extender["urlPrefix"]
    # Stricter than upstream's ``makeTransport``, which verifies nothing without a CA.
    secure = extender.get("enableHTTPS") or url.startswith("https:")
    return Extender(
        url_prefix=url.rstrip("/"),
        filter_verb=extender.get("filterVerb") or "",
        preempt_verb=extender.get("preemptVerb") or "",
        prioritize_verb=extender.get("prioritizeVerb") or "",
        bind_verb=extender.get("bindVerb") or "",
        weight=extender.get("weight") or 1,
        timeout=(duration_or_none(extender.get("httpTimeout") or "5s") or 0) / 1e9 or 5.0,
        names_only=bool(extender.get("nodeCacheCapable")),
        managed=tuple(resource["name"] for resource in managed),
        ignored=tuple(
            resource["name"] for resource in managed if resource.get("ignoredByScheduler")
        ),
        ignorable=bool(extender.get("ignorable")),
        tls=(extender.get("tlsConfig") or {}) if secure else None,
    )


def _parse_profile(profile: Object) -> Profile:
    plugins = profile.get("plugins") or {}
    multi = _parse_extension_point(plugins.get("multiPoint") or {})
    own = {choice.name: choice for choice in multi.enabled}
    # A default plugin that is named again keeps its place and takes the new weight.
    inherited = tuple(
        own.pop(choice.name, choice)
        for choice in DEFAULT_PLUGINS
        if not multi.disabled & {choice.name, "*"}
    )
    return Profile(
        scheduler_name=profile.get("schedulerName") or "default-scheduler",
        multi_point=(*inherited, *own.values()),
        points={
            name: _parse_extension_point(chosen or {})
            for name, chosen in plugins.items()
            if name != "multiPoint"
        },
        plugin_args={
            entry["name"]: entry.get("args") or {} for entry in profile.get("pluginConfig") or ()
        },
        percentage_of_nodes_to_score=profile.get("percentageOfNodesToScore"),
    )


def _parse_extension_point(chosen: Object) -> PointChoice:
    return PointChoice(
        enabled=tuple(
            PluginChoice(plugin["name"], plugin.get("weight") or 0)
            for plugin in chosen.get("enabled") or ()
        ),
        disabled=frozenset(_plugin_names(chosen.get("disabled") or ())),
    )


def _plugin_names(plugins: Iterable[Object]) -> Iterable[str]:
    return (plugin["name"] for plugin in plugins)
