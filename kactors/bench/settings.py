"""The settings of the measured scheduler: its configuration and additional plugins."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from inspect import signature
from typing import Any

import attrs

from kactors.api.features import MINOR
from kactors.bench.errors import BenchError
from kactors.bench.workloads.gates import open_gates
from kactors.evidence.notice import Notice
from kactors.scheduler.config import PluginChoice, PointChoice, Profile, SchedulerConfig
from kactors.scheduler.framework.cycle_state import Handle
from kactors.scheduler.framework.framework import EXTENSION_POINTS, Registry
from kactors.scheduler.framework.plugin import Plugin
from kactors.scheduler.plugins.gang_scheduling import GangScheduling
from kactors.scheduler.plugins.registry import default_registry
from kactors.search.user_code import CannotLoad, load, subclass_of
lazy from kactors.bench.meters.live.target import LiveTarget
lazy from kactors.bench.workloads.config import Workload
lazy from kactors.scheduler.pod_info import PodInfo


class ReplayPlugin(Plugin):
    """A plugin that needs to know the workload or the seed of a replay."""

    def prepare(self, pods: Iterable[PodInfo], seed: int, /) -> None:
        """Look at all pods of the trace before the replay; ``seed`` is that of the round."""


def load_plugin(text: str) -> type[Plugin]:
    """Import the plugin class ``FILE.py``, ``FILE.py:Class`` or ``module:Class``.

    Raises:
        BenchError: the class does not exist, or is not a plugin.
    """
    try:
        attribute = load(text, "plugin, such as a ScorePlugin", subclass_of(Plugin))
    except CannotLoad as problem:
        raise BenchError(f"the plugin {text!r} cannot be imported: {problem}") from problem
    if not (isinstance(attribute, type) and issubclass(attribute, Plugin)):
        raise BenchError(f"{text!r} is not a plugin: inherit from kactors.cluster.ScorePlugin")
    if not isinstance(getattr(attribute, "name", None), str):
        name = attribute.__name__
        raise BenchError(f"the plugin {text!r} has no name: add name = {name!r} to its class")
    return attribute


@attrs.frozen(kw_only=True)
class Settings:
    """The settings of the measured scheduler.

    Attributes:
        config: replaces the workload's configuration; None to use that.
        notes: warnings about the file of that configuration.
        plugins: additional plugins, enabled in every profile.
        profile: whether to measure the time of each plugin.
        minor: the second number of the release whose scheduler a trace is replayed with.
        target: the cluster and the scheduler of the meter ``live``.
    """

    config: SchedulerConfig | None = None
    notes: tuple[Notice, ...] = ()
    plugins: Sequence[type[Plugin]] = ()
    profile: bool = False
    minor: int = MINOR
    target: LiveTarget | None = None

    def config_for(self, workload: Workload) -> SchedulerConfig | None:
        """Return the configuration for a workload, or None for the default one.

        Raises:
            BenchError: a plugin is only for replays.
        """
        for plugin in self.plugins:
            if issubclass(plugin, ReplayPlugin):
                raise BenchError(f"the plugin {plugin.name} needs --trace or --generate")
        config = self.config or workload.scheduler
        gangs = bool(workload.gates.get("GenericWorkload")) and not _has_gangs(config)
        if not gangs and not self.plugins:
            return config
        config = config or SchedulerConfig()
        profiles = tuple(self.with_plugins(profile, gangs=gangs) for profile in config.profiles)
        return attrs.evolve(config, profiles=profiles)

    def with_plugins(self, profile: Profile, *, gangs: bool) -> Profile:
        """Return a profile with the additional plugins, and with GangScheduling if asked for."""
        wanted = [GangScheduling.name] if gangs else []
        wanted += [plugin.name for plugin in self.plugins]
        enabled = {choice.name for choice in profile.multi_point}
        added = [PluginChoice(name) for name in dict.fromkeys(wanted) if name not in enabled]
        points = {name: self._at_point(name, profile) for name in profile.points}
        return attrs.evolve(profile, multi_point=(*profile.multi_point, *added), points=points)

    def _at_point(self, name: str, profile: Profile) -> PointChoice:
        """Keep the additional plugins at an extension point that disables ``*``."""
        point = profile.points[name]
        named = point.disabled | {choice.name for choice in point.enabled}
        kept = [
            PluginChoice(plugin.name, profile.weights().get(plugin.name, 0))
            for plugin in dict.fromkeys(self.plugins)
            if "*" in named
            and plugin.name not in named
            and issubclass(plugin, EXTENSION_POINTS.get(name, ()))
        ]
        return attrs.evolve(point, enabled=(*point.enabled, *kept))

    def open_gates(self, workload: Workload) -> frozenset[str]:
        """Return the optional features that are on; a profile can turn on pod groups, too."""
        has_gangs = _has_gangs(self.config_for(workload))
        return open_gates({**workload.gates, "GenericWorkload": has_gangs})

    def registry(self) -> Registry:
        """Return the available plugins.

        Raises:
            BenchError: two plugins have the same name.
        """
        names = [plugin.name for plugin in dict.fromkeys(self.plugins)]
        if twice := next((name for name in names if names.count(name) > 1), None):
            raise BenchError(f"two plugins are called {twice!r}: give each class its own name")
        added = {plugin.name: partial(_make_plugin, plugin) for plugin in self.plugins}
        return {**default_registry(), **added}


def _has_gangs(config: SchedulerConfig | None) -> bool:
    return config is not None and any(
        plugin.name == GangScheduling.name
        for profile in config.profiles
        for plugin in profile.multi_point
    )


def _make_plugin(plugin: Callable[..., Plugin], args: Any, handle: Handle) -> Plugin:
    """Create a plugin whose class takes either no arguments, or its own and the `Handle`."""
    try:
        signature(plugin).bind(args, handle)
    except TypeError:
        return plugin()
    return plugin(args, handle)
