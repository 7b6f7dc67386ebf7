"""Decides which plugins of a profile run at each extension point, and in which order.

Source: kubernetes pkg/scheduler/framework/runtime/framework.go (``updatePluginList``,
``expandMultiPointPlugins``), and the interfaces that each of upstream's plugins implements.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NoReturn

from kactors.api.features import enabled
from kactors.scheduler.config import PointChoice, Profile
from kactors.scheduler.errors import ConfigurationError, CycleError
from kactors.scheduler.framework.plugin import FilterPlugin, Plugin, ScorePlugin

#: Whether upstream's plugin has an extension point, where ours differs. Ours have nothing to
#: prepare there, and an empty method would cost a call for each pod.
_UPSTREAM_HAS: Final = {
    ("NodeResourcesFit", "preFilter"): True,
    ("NodeResourcesFit", "preScore"): True,
    ("GangScheduling", "permit"): True,
    ("DynamicResources", "preScore"): False,
}
_RESIZE_PRE_FILTERS: Final = ("NodeName", "NodeUnschedulable", "TaintToleration")
#: The plugins that fail at an extension point unless they have run at an earlier one.
_NEEDS_STATE: Final = {
    ("filter", "preFilter"): (
        "DynamicResources", "InterPodAffinity", "NodeDeclaredFeatures", "NodePorts",
        "NodeResourcesFit", "PodTopologySpread", "VolumeBinding", "VolumeRestrictions",
    ),
    ("score", "preScore"): ("InterPodAffinity", "PodTopologySpread", "TaintToleration"),
}  # fmt: skip


def plugins_at(
    point: str, kind: type[Plugin], profile: Profile, build: Callable[[str], Plugin], minor: int
) -> list[Plugin]:
    """Return the plugins of one extension point, whose base class is ``kind``.

    Raises:
        ConfigurationError: a plugin is enabled twice, or at a point that it does not have.
    """

    def has_point(name: str) -> bool:
        if point == "preFilter" and name in _RESIZE_PRE_FILTERS:
            return isinstance(build(name), kind) or enabled("PreFiltersForResizes", minor)
        return _UPSTREAM_HAS.get((name, point), isinstance(build(name), kind))

    chosen = profile.points.get(point) or PointChoice()
    named = [choice.name for choice in chosen.enabled]
    if wrong := [name for name in named if not has_point(name)]:
        raise ConfigurationError(
            f"{', '.join(wrong)} was enabled at {point}, it does not implement that: "
            f"take it out of profile {profile.scheduler_name}"
        )
    implied = [
        name
        for name in (choice.name for choice in profile.multi_point)
        if (isinstance(build(name), kind) or has_point(name))
        and chosen.disabled.isdisjoint((name, "*"))
    ]
    names = [
        *(name for name in named if name in implied),
        *(name for name in implied if name not in named),
        *(name for name in named if name not in implied),
    ]
    if twice := next((name for name in names if names.count(name) > 1), None):
        raise ConfigurationError(
            f"{twice} was enabled twice at {point if twice in named else 'multiPoint'} of profile "
            f"{profile.scheduler_name}: keep one"
        )
    return [build(name) for name in names]


def check_weights(profile: Profile, build: Callable[[str], Plugin]) -> None:
    """Refuse the negative weights with which upstream's own check for an overflow overflows.

    Raises:
        ConfigurationError: the sum of the weights before a plugin is negative.
    """
    weights, total = profile.weights(), 0
    choices = (*profile.points.get("score", PointChoice()).enabled, *profile.multi_point)
    for name in dict.fromkeys(choice.name for choice in choices):
        if isinstance(build(name), ScorePlugin):
            if total < 0:
                raise ConfigurationError(
                    f"the weights before {name} in profile {profile.scheduler_name} add up to "
                    f"{total}: their sum must not be negative"
                )
            total += weights.get(name, 1)


class Unprepared(FilterPlugin, ScorePlugin):
    """Stands for a plugin that lacks its state: upstream starts with it, and fails for each pod."""

    name = "Unprepared"

    def __init__(self, problem: str) -> None:
        self.problem = problem

    def _fail(self, *_arguments: object) -> NoReturn:
        raise CycleError(self.problem)

    filter = score = _fail


def unprepared_plugins(at: Mapping[str, Sequence[Plugin]]) -> dict[tuple[str, str], Unprepared]:
    """Return a substitute for each plugin that must fail, by its extension point and its name."""
    return {
        (point, plugin.name): Unprepared(
            f"{plugin.name} fails at {point}, as in kube-scheduler, because it is not enabled at "
            f"{earlier}: enable it at both or at neither"
        )
        for (point, earlier), names in _NEEDS_STATE.items()
        for plugin in at[point]
        if plugin.name in names and plugin not in at[earlier]
    }
