"""The policies that are compared on a trace: configurations and plugins of our scheduler."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import attrs

from kactors.bench.config import read_scheduler_config
from kactors.bench.errors import BenchError
from kactors.bench.progress import Progress, silent
from kactors.bench.settings import Settings, load_plugin
from kactors.bench.traces.events import Trace
from kactors.bench.traces.replay import Replay
from kactors.scheduler.config import PluginChoice, Profile, SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.errors import SchedulerError

DEFAULT: Final = "default"
BIN_PACKING: Final = "bin-packing"


@attrs.frozen
class Policy:
    """A scheduler to replay a trace with.

    Attributes:
        packs: whether NodeResourcesFit prefers the fullest nodes, by all resources of the trace.
        backlog: whether to leave out attempts that must fail, which can change the order in which
            waiting pods get their nodes; see `Backlog`.
    """

    name: str
    settings: Settings = attrs.field(factory=Settings)
    packs: bool = False
    backlog: bool = True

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
        profiles = tuple(self._adapted(profile, trace) for profile in config.profiles)
        try:
            return SchedulerCore(
                attrs.evolve(config, profiles=profiles, minor=self.settings.minor),
                seed=seed,
                registry=self.settings.registry(),
            )
        except (SchedulerError, TypeError) as problem:  # a plugin may lack an abstract method
            raise BenchError(f"policy {self.name}: {problem}") from problem

    def _adapted(self, profile: Profile, trace: Trace) -> Profile:
        wanted = [plugin.name for plugin in self.settings.plugins]
        wanted += ["GangScheduling"] if trace.has_gangs else []
        enabled = {choice.name for choice in profile.multi_point}
        added = [PluginChoice(name) for name in dict.fromkeys(wanted) if name not in enabled]
        choices = [*profile.multi_point, *added]
        if any(hasattr(plugin, "sort_key") for plugin in self.settings.plugins):
            choices = [choice for choice in choices if choice.name != "PrioritySort"]
        args = dict(profile.plugin_args)
        if self.packs:
            resources = [{"name": name, "weight": 1} for name in trace.resources]
            strategy = {"type": "MostAllocated", "resources": resources}
            fit = args.get("NodeResourcesFit") or {}
            args["NodeResourcesFit"] = {**fit, "scoringStrategy": strategy}
        return attrs.evolve(profile, multi_point=tuple(choices), plugin_args=args)


def read_policies(texts: Sequence[str], base: Settings) -> list[Policy]:
    """Parse policies of the form ``[NAME=]PART[+PART...]``; without any, return the default one.

    A part is ``default``, ``bin-packing``, a KubeSchedulerConfiguration file or ``module:Class``.

    Args:
        base: the configuration and the plugins that all policies begin with.

    Raises:
        BenchError: a part is none of these, or two policies have the same name.
    """
    policies = [_read_policy(text, base) for text in texts or (DEFAULT,)]
    names = [policy.name for policy in policies]
    for name in names:
        if names.count(name) > 1:
            raise BenchError(f"two policies are called {name!r}: name one, as in other={name}")
    return policies


def _read_policy(text: str, base: Settings) -> Policy:
    name, equals, parts = text.partition("=")
    if not equals or Path(text).is_file():
        name = parts = text
    settings, packs = base, False
    for part in [parts] if Path(parts).is_file() else parts.split("+"):
        if part in {DEFAULT, BIN_PACKING}:
            packs |= part == BIN_PACKING
        elif Path(part).is_file():
            settings = attrs.evolve(settings, config=read_scheduler_config(Path(part)))
        elif ":" in part:
            settings = attrs.evolve(settings, plugins=(*settings.plugins, load_plugin(part)))
        else:
            raise BenchError(
                f"the policy {part!r} is unknown: write {DEFAULT}, {BIN_PACKING}, the path of an "
                "existing KubeSchedulerConfiguration, or a plugin as module:Class"
            )
    return Policy(name or parts, settings, packs)
