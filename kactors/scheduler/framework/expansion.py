"""Decides which plugins of a profile run at each extension point, and in which order.

Source: kubernetes pkg/scheduler/framework/runtime/framework.go (``updatePluginList``,
``expandMultiPointPlugins``), and the interfaces that each of upstream's plugins implements.
"""

from collections.abc import Callable
from typing import Final

from kactors.api.features import enabled
from kactors.scheduler.config import PointChoice, Profile
from kactors.scheduler.errors import ConfigurationError
from kactors.scheduler.framework.plugin import Plugin

#: The extension points that only upstream's plugins have. Ours have nothing to do there, and an
#: empty method would cost a call for each pod.
_ONLY_UPSTREAM: Final = (
    ("NodeResourcesFit", "preFilter"),
    ("NodeResourcesFit", "preScore"),
    ("GangScheduling", "permit"),
)
_RESIZE_PRE_FILTERS: Final = ("NodeName", "NodeUnschedulable", "TaintToleration")
#: The plugins of upstream that fail at an extension point unless they have run at an earlier one.
_NEEDS_STATE: Final = {
    ("filter", "preFilter"): (
        "DynamicResources",
        "InterPodAffinity",
        "NodeDeclaredFeatures",
        "NodePorts",
        "NodeResourcesFit",
        "PodTopologySpread",
        "VolumeBinding",
        "VolumeRestrictions",
    ),
    ("score", "preScore"): ("InterPodAffinity", "PodTopologySpread", "TaintToleration"),
}


def plugins_at(
    point: str, kind: type[Plugin], profile: Profile, build: Callable[[str], Plugin], minor: int
) -> list[Plugin]:
    """Return the plugins of one extension point, whose base class is ``kind``.

    Raises:
        ConfigurationError: a plugin is enabled at a point that it does not have.
    """

    def has_point(name: str) -> bool:
        if point == "preFilter" and name in _RESIZE_PRE_FILTERS:
            return isinstance(build(name), kind) or enabled("PreFiltersForResizes", minor)
        return isinstance(build(name), kind) or (name, point) in _ONLY_UPSTREAM

    chosen = profile.points.get(point) or PointChoice()
    if wrong := [choice.name for choice in chosen.enabled if not has_point(choice.name)]:
        raise ConfigurationError(
            f"{', '.join(wrong)} was enabled at {point}, it does not implement that: "
            f"take it out of profile {profile.scheduler_name}"
        )
    return [build(name) for name in names_at(point, profile) if has_point(name)]


def names_at(point: str, profile: Profile) -> list[str]:
    """Return in upstream's order the plugins that run at an extension point if they have it."""
    chosen = profile.points.get(point) or PointChoice()
    named = [choice.name for choice in chosen.enabled]
    implied = [
        choice.name
        for choice in profile.multi_point
        if chosen.disabled.isdisjoint((choice.name, "*"))
    ]
    # Of several mentions, the first decides the place.
    return [*dict.fromkeys((*(name for name in named if name in implied), *implied, *named))]


def missing_preparations(profile: Profile) -> list[tuple[str, str]]:
    """Return each extension point and plugin that a later point needs, but that is not enabled."""
    at = {point: names_at(point, profile) for points in _NEEDS_STATE for point in points}
    return [
        (earlier, name)
        for (point, earlier), names in _NEEDS_STATE.items()
        for name in names
        if name in at[point] and name not in at[earlier]
    ]
