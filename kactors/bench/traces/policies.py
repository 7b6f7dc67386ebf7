"""The policies that are compared on a trace: configurations and plugins of our scheduler."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import attrs

from kactors.bench.config import read_scheduler_config
from kactors.bench.errors import BenchError
from kactors.bench.progress import Progress, silent
from kactors.bench.settings import ReplayPlugin, Settings, load_plugin
from kactors.bench.traces.events import PodArrival, Trace
from kactors.bench.traces.gpu_sharing import GpuScorePlugin, GpuShare
from kactors.bench.traces.replay import Replay
from kactors.scheduler.config import Profile, SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.errors import SchedulerError
from kactors.scheduler.pod_info import PodInfo

DEFAULT: Final = "default"
BIN_PACKING: Final = "bin-packing"
#: The rules for ties, by the part of a policy that selects them.
_TIES: Final = {"random-ties": "random", "first-ties": "first"}


@attrs.frozen
class Policy:
    """A scheduler to replay a trace with.

    Attributes:
        packs: whether NodeResourcesFit prefers the fullest nodes, by all resources of the trace.
        backlog: whether to leave out attempts that must fail, which can change the order in which
            waiting pods get their nodes; see `Backlog`.
        ties: which of several best nodes is chosen: a ``random`` one, as by kube-scheduler, or the
            ``first`` that was looked at; None for the rule of the configuration.
        scheduler_name: the profile that schedules the pods, if the configuration has it.
        notes: warnings about parts that are not used.
    """

    name: str
    settings: Settings = attrs.field(factory=Settings)
    packs: bool = False
    backlog: bool = True
    ties: str | None = None
    scheduler_name: str | None = None
    notes: tuple[str, ...] = ()

    def replay(self, trace: Trace, seed: int = 0, progress: Progress = silent) -> Replay:
        """Prepare a replay of a trace."""
        return Replay(trace, self.scheduler(trace, seed), progress, backlog=self.backlog)

    def scheduler(self, trace: Trace, seed: int = 0) -> SchedulerCore:
        """Return a new scheduler for a trace.

        Raises:
            BenchError: the configuration cannot be used.
        """
        config = self.settings.config or SchedulerConfig()
        if config.extenders:
            raise BenchError(f"policy {self.name}: a replay cannot call extenders: remove them")
        settings = self._settings_for(trace)
        named = [it for it in config.profiles if it.scheduler_name == self.scheduler_name]
        profiles = tuple(
            self._packing(settings.with_plugins(profile, gangs=trace.has_gangs), trace)
            for profile in named or config.profiles
        )
        try:
            config = attrs.evolve(
                config, profiles=profiles, minor=settings.minor, ties=self.ties or config.ties
            )
            core = SchedulerCore(config, seed=seed, registry=settings.registry())
        except (SchedulerError, TypeError) as problem:  # a plugin may lack an abstract method
            raise BenchError(f"policy {self.name}: {problem}") from problem
        for framework in core.frameworks.values():
            share = framework.plugins.get(GpuShare.name)
            for plugin in framework.plugins:
                if isinstance(plugin, GpuScorePlugin) and isinstance(share, GpuShare):
                    plugin.attach_gpus(share)
                if isinstance(plugin, ReplayPlugin):
                    plugin.prepare(_pods(trace), seed)
        return core

    def _settings_for(self, trace: Trace) -> Settings:
        """Return the settings with the plugin that assigns GPUs, if these are shared."""
        plugins = self.settings.plugins
        sharing = [cls.name for cls in dict.fromkeys(plugins) if issubclass(cls, GpuScorePlugin)]
        if sharing and not trace.shares_gpus:
            raise BenchError(f"policy {self.name}: the plugin {sharing[0]} needs --share-gpus")
        if len(sharing) > 1:
            raise BenchError(f"policy {self.name}: {' and '.join(sharing)} assign GPUs: use one")
        if trace.shares_gpus:
            plugins = (GpuShare, *plugins)
        return attrs.evolve(self.settings, plugins=plugins)

    def _packing(self, profile: Profile, trace: Trace) -> Profile:
        args = dict(profile.plugin_args)
        if self.packs:
            resources = [{"name": name, "weight": 1} for name in trace.resources]
            strategy = {"type": "MostAllocated", "resources": resources}
            fit = args.get("NodeResourcesFit") or {}
            args["NodeResourcesFit"] = {**fit, "scoringStrategy": strategy}
        return attrs.evolve(profile, plugin_args=args)


def _pods(trace: Trace) -> Iterator[PodInfo]:
    return (PodInfo.of(event.pod) for event in trace.events() if isinstance(event, PodArrival))


def read_policies(texts: Sequence[str], base: Settings, ties: str | None = None) -> list[Policy]:
    """Parse policies of the form ``[NAME=]PART[+PART...]``; without any, return the default one.

    A part is ``default``, ``bin-packing``, ``random-ties``, ``first-ties``, a
    KubeSchedulerConfiguration file or ``module:Class``.

    Args:
        base: the configuration and the plugins that all policies begin with.
        ties: the rule for ties in policies that do not have their own.

    Raises:
        BenchError: a part is none of these, or two policies have the same name.
    """
    policies = [_read_policy(text, base, ties) for text in texts or (DEFAULT,)]
    names = [policy.name for policy in policies]
    for name in names:
        if names.count(name) > 1:
            raise BenchError(f"two policies are called {name!r}: name one, as in other={name}")
    return policies


def _read_policy(text: str, base: Settings, ties: str | None) -> Policy:
    name, equals, parts = text.partition("=")
    if not equals or Path(text).is_file():
        name = parts = text
    settings, packs, notes = base, False, []
    for part in [parts] if Path(parts).is_file() else parts.split("+"):
        if part in {DEFAULT, BIN_PACKING}:
            packs |= part == BIN_PACKING
        elif part in _TIES:
            ties = _TIES[part]
        elif Path(part).is_file():
            if settings.config is not None:
                notes.append(f"{part} replaces the configuration before it; they are not merged")
            settings = attrs.evolve(settings, config=read_scheduler_config(Path(part)))
        elif ":" in part:
            settings = attrs.evolve(settings, plugins=(*settings.plugins, load_plugin(part)))
        else:
            raise BenchError(
                f"the policy {part!r} is unknown: write {DEFAULT}, {BIN_PACKING}, "
                f"{', '.join(_TIES)}, the path of an existing KubeSchedulerConfiguration, or a "
                "plugin as module:Class"
            )
    return Policy(name or parts, settings, packs, ties=ties, notes=tuple(notes))
