"""Scheduler plugins and programs of users in a simulated cluster."""

import inspect
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

import attrs

from kactors.api.objects import Object
from kactors.cluster.errors import InvalidTopology
from kactors.interpreter import classes
lazy from kactors.programs import name_of
lazy from kactors.scheduler.config import PluginChoice, PointChoice, SchedulerConfig
lazy from kactors.scheduler.core import SchedulerCore
lazy from kactors.scheduler.framework.cycle_state import Handle
lazy from kactors.scheduler.framework.plugin import Plugin
lazy from kactors.scheduler.plugins.registry import default_registry


@classes.frozen(repr=False)
class CustomPlugin:
    """A custom scheduler plugin, which is enabled in every profile.

    Attributes:
        factory: the plugin's class, whose constructor takes no arguments or ``(args, handle)``.
        weight: the weight of its score.
        args: the arguments from the configuration.
    """

    factory: Any  # a class below `Plugin`, which is checked
    weight: int = attrs.field(default=1, kw_only=True)
    args: Mapping[str, Any] = attrs.field(factory=dict, kw_only=True)

    def __attrs_post_init__(self) -> None:
        if not (isinstance(self.factory, type) and issubclass(self.factory, Plugin)):
            raise InvalidTopology(
                f"{self.factory!r} is not a plugin: subclass a class of "
                "kactors.scheduler.framework.plugin, such as ScorePlugin"
            )
        if not isinstance(getattr(self.factory, "name", None), str):
            raise InvalidTopology(
                f"the plugin {self.factory.__name__} has no name: give its class one, such as "
                f"name = {self.factory.__name__!r}"
            )

    def __repr__(self) -> str:
        weight = "" if self.weight == 1 else f", weight={self.weight!r}"
        args = f", args={dict(self.args)!r}" if self.args else ""
        return f"CustomPlugin({self.factory.__qualname__}{weight}{args})"

    def make(self, args: Object, handle: Handle) -> Plugin:
        """Create the plugin for one profile."""
        factory: Callable[..., Plugin] = self.factory
        return factory(args, handle) if inspect.signature(factory).parameters else factory()


def custom_plugins(plugins: Iterable[Any]) -> tuple[CustomPlugin, ...]:
    """Convert plugin classes to `CustomPlugin` objects; return others unchanged.

    Raises:
        InvalidTopology: a value is not a plugin.
    """
    return tuple(
        plugin if isinstance(plugin, CustomPlugin) else CustomPlugin(plugin) for plugin in plugins
    )


def scheduler_with(
    plugins: tuple[CustomPlugin, ...], config: SchedulerConfig
) -> tuple[SchedulerConfig, Callable[[SchedulerConfig, int], SchedulerCore]]:
    """Return a scheduler configuration with the plugins enabled, and a factory for its core."""
    if not plugins:
        return config, SchedulerCore.with_seed
    registry = default_registry() | {plugin.factory.name: plugin.make for plugin in plugins}
    choices = tuple(PluginChoice(plugin.factory.name, plugin.weight) for plugin in plugins)
    args = {plugin.factory.name: dict(plugin.args) for plugin in plugins}
    profiles = tuple(
        attrs.evolve(
            profile,
            multi_point=(*profile.multi_point, *choices),
            points={name: _weighted(point, choices) for name, point in profile.points.items()},
            plugin_args={**profile.plugin_args, **args},
        )
        for profile in config.profiles
    )
    return attrs.evolve(config, profiles=profiles), partial(_new_scheduler_core, registry)


def _weighted(point: PointChoice, choices: Iterable[PluginChoice]) -> PointChoice:
    """Keep the weight of a custom plugin that an extension point names without one."""
    custom = {PluginChoice(choice.name): choice for choice in choices}
    return attrs.evolve(point, enabled=tuple(custom.get(named, named) for named in point.enabled))


def _new_scheduler_core(
    registry: Mapping[str, Any], config: SchedulerConfig, seed: int
) -> SchedulerCore:
    return SchedulerCore(config, seed=seed, registry=registry)


@classes.frozen(repr=False)
class CustomProgram:
    """A program on a host of its own.

    Attributes:
        program: a command line such as ``kopf run -A operator.py``, or a function that returns the
            main coroutine.
        name: the name of the program and of its host; by default derived from ``program``.
        restart_after: seconds until the program is restarted after it exits; ``None``
            for no restart.
        pod: ``namespace/name`` of a pod that the program stands for. It starts when the pod does,
            with the service account, and the variables and mounted files of the first
            container. Without a pod it is an administrator.
        aliases: further names of its host, such as ``webhook.default.svc``.
        earlier: the command line of an earlier version, which runs first.
        upgrade_at_s: the scenario time at which ``program`` replaces ``earlier``.
        root: the folder of an unpacked image, whose files the host has instead of the machine's.
        directory: the working directory in that image.
        must_pause: whether it is a violation if the program computes, prints or repeats a call
            without end. That is true of an operator, but not of a load generator.
    """

    program: str | Callable[[], Any]
    name: str = attrs.field(kw_only=True)
    restart_after: float | None = attrs.field(default=1.0, kw_only=True)
    pod: str = attrs.field(default="", kw_only=True)
    aliases: tuple[str, ...] = attrs.field(default=(), kw_only=True)
    earlier: str = attrs.field(default="", kw_only=True)
    upgrade_at_s: float = attrs.field(default=0.0, kw_only=True)
    root: str = attrs.field(default="", kw_only=True)
    directory: str = attrs.field(default="", kw_only=True)
    must_pause: bool = attrs.field(default=False, kw_only=True)

    @name.default
    def _default_name(self) -> str:
        return name_of(self.program)

    def __attrs_post_init__(self) -> None:
        if not (isinstance(self.program, str) or callable(self.program)):
            raise InvalidTopology(
                f"{self.program!r} is not a program: give a command line, or a function that "
                "returns the main coroutine"
            )

    def __repr__(self) -> str:
        options = [f"name={self.name!r}", f"restart_after={self.restart_after!r}"]
        optional = ("pod", "aliases", "earlier", "upgrade_at_s", "root", "directory", "must_pause")
        options += [f"{name}={value!r}" for name in optional if (value := getattr(self, name))]
        return f"CustomProgram({_source_of(self.program)}, {', '.join(options)})"


def _source_of(value: object) -> str:
    """Return a program, or an argument of one, as a scenario file would write it."""
    if not isinstance(value, partial):
        return getattr(value, "__qualname__", None) or repr(value)
    named = (f"{name}={_source_of(argument)}" for name, argument in value.keywords.items())
    return f"partial({', '.join([*map(_source_of, (value.func, *value.args)), *named])})"


def custom_programs(programs: Iterable[Any]) -> tuple[CustomProgram, ...]:
    """Convert programs to `CustomProgram` objects; return existing ones unchanged."""
    if isinstance(programs, str):
        programs = (programs,)
    return tuple(
        program if isinstance(program, CustomProgram) else CustomProgram(program)
        for program in programs
    )
