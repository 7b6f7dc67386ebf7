"""The policies that are compared on a trace: configurations and plugins of our scheduler."""

import inspect
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import field, replaced
from kactors.bench.errors import BenchError
from kactors.bench.notices import doubt, omission
from kactors.bench.progress import Progress, silent
from kactors.bench.settings import ReplayPlugin, Settings, load_plugin
from kactors.bench.traces.events import GPU, PodArrival, Trace
from kactors.bench.traces.gpu_sharing import GPU_MILLI, GpuScorePlugin, GpuShare
from kactors.bench.traces.results.overview import Overview
from kactors.bench.traces.simulation.replay import Replay
from kactors.evidence.notice import Notice
from kactors.scheduler.config import PluginChoice, PointChoice, Profile, SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.errors import SchedulerError
from kactors.scheduler.pod_info import PodInfo
lazy from kactors.bench.workloads.config import ignored_settings, read_scheduler_config

DEFAULT: Final = "default"
BIN_PACKING: Final = "bin-packing"
#: The rules for ties, by the part of a policy that selects them.
_TIES: Final = {"random-ties": "random", "first-ties": "first"}
_FIT: Final = "NodeResourcesFit"
#: The paths to the scored resources in the arguments of plugins.
_SCORED: Final = {
    _FIT: ("scoringStrategy", "resources"),
    "NodeResourcesBalancedAllocation": ("resources",),
}


@attrs.frozen
class Policy:
    """A scheduler to replay a trace with.

    Attributes:
        packs: whether NodeResourcesFit prefers the fullest nodes, by all resources of the trace.
        backlog: whether to leave out attempts that must fail, which saves time and keeps the order
            of the waiting pods.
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
    notes: tuple[Notice, ...] = ()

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
            self._adapted(settings.with_plugins(profile, gangs=trace.has_gangs), trace)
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

    def _adapted(self, profile: Profile, trace: Trace) -> Profile:
        """Return a profile that packs if the policy does, and scores GPUs that are shared."""
        args, points = dict(profile.plugin_args), dict(profile.points)
        for name, path in _SCORED.items():
            if trace.shares_gpus and (scored := field(args, name, *path)):
                shared = [{**it, "name": GPU_MILLI} if it["name"] == GPU else it for it in scored]
                args[name] = replaced(args[name], shared, *path)
        if self.packs:
            resources = [{"name": name, "weight": 1} for name in trace.resources]
            strategy = {"type": "MostAllocated", "resources": resources}
            args[_FIT] = {**args.get(_FIT, {}), "scoringStrategy": strategy}
            score = points.get("score", PointChoice())
            if all(choice.name != _FIT for choice in score.enabled):
                fit = PluginChoice(_FIT, profile.weights().get(_FIT, 0))
                points["score"] = attrs.evolve(score, enabled=(*score.enabled, fit))
        return attrs.evolve(profile, plugin_args=args, points=points)


def parts_without_effect(policy: Policy, trace: Trace, totals: Overview) -> Iterator[Notice]:
    """Yield a warning for each part of a policy that cannot have an effect on a trace.

    Raises:
        BenchError: the configuration cannot be used.
    """
    yield from (*policy.notes, *policy.settings.notes)
    frameworks = policy.scheduler(trace).frameworks
    config = policy.settings.config or SchedulerConfig()
    used = frameworks.get(Profile().scheduler_name) or next(iter(frameworks.values()))
    if len(frameworks) > 1:
        text = (
            f"only the profile {used.name} is used, unless a pod names another one; to compare "
            "profiles, give each its own file and --policy"
        )
        yield omission("other-profiles", text)
    args = next(dict(it.plugin_args) for it in config.profiles if it.scheduler_name == used.name)
    scoring = used.plugins.names["score"]
    for name in dict.fromkeys((*args, *(plugin.name for plugin in policy.settings.plugins))):
        if used.plugins.get(name) is None:
            text = (
                f"{name} has no effect, because it is not enabled at any extension point: enable "
                "it under plugins in the profile"
            )
            yield omission(f"plugin-{name}", text)
    for name, path in _SCORED.items():
        if used.plugins.get(name) is None or not field(args, name, path[0]):
            continue
        if name not in scoring:
            text = (
                f"{name} is disabled at score, so its argument {path[0]} has no effect: enable it "
                "there, or remove the argument"
            )
            yield omission(f"score-of-{name}", text)
        elif name == _FIT and policy.packs:
            text = (
                f"{BIN_PACKING} replaces the scoringStrategy of the configuration; leave it out "
                "to use that strategy"
            )
            yield omission("scoring-strategy", text)
        else:
            for given in (resource["name"] for resource in field(args, name, *path) or ()):
                resource = GPU_MILLI if given == GPU and trace.shares_gpus else given
                # Other resources are scored only for the pods that request them.
                is_wanted = totals.requests.get(resource) or resource in {"cpu", "memory"}
                if not (is_wanted and totals.capacity[resource]):
                    text = (
                        f"{name} scores {given}, which no node has or no pod requests: correct "
                        "the name of the resource"
                    )
                    yield omission(f"{name}/{given}", text)
    for plugin in policy.settings.plugins if trace.shares_gpus else ():
        with suppress(OSError, TypeError):  # its source may not be available
            source = Path(inspect.getfile(plugin)).read_text(errors="replace")
            if GPU in source and "GPU_MILLI" not in source and GPU_MILLI not in source:
                yield doubt(
                    f"whole-gpus-in-{plugin.name}",
                    f"the module {plugin.__module__} mentions {GPU}, which no node has with "
                    f"--share-gpus: use {GPU_MILLI}",
                )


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
    if _TIES.keys() <= {*parts.split("+")}:
        note = "it has two rules for ties, of which the last one counts: remove the other"
        notes.append(omission("tie-rule", note))
    for part in [parts] if Path(parts).is_file() else parts.split("+"):
        if part in {DEFAULT, BIN_PACKING}:
            packs |= part == BIN_PACKING
        elif part in _TIES:
            ties = _TIES[part]
        elif Path(part).is_file() and not part.endswith(".py"):
            if settings.config is not None:
                note = (
                    f"{part} replaces the configuration before it; they are not merged, so put "
                    "all settings into one file"
                )
                notes.append(omission("earlier-configuration", note))
            config = read_scheduler_config(Path(part))
            settings = attrs.evolve(settings, config=config, notes=ignored_settings(Path(part)))
        elif ":" in part or part.endswith(".py"):
            settings = attrs.evolve(settings, plugins=(*settings.plugins, load_plugin(part)))
        else:
            raise BenchError(
                f"the policy {part!r} is unknown: write {DEFAULT}, {BIN_PACKING}, "
                f"{', '.join(_TIES)}, the path of an existing KubeSchedulerConfiguration, or a "
                "plugin as FILE.py or module:Class"
            )
    return Policy(name or parts, settings, packs, ties=ties, notes=tuple(notes))
