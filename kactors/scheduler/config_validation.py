"""Validation of a scheduler's configuration, with upstream's error messages.

Sources: kubernetes pkg/scheduler/apis/config/validation/validation.go,
validation_pluginargs.go; pkg/scheduler/framework/runtime/framework.go.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from kactors.api.field_errors import (
    FieldError,
    duplicate,
    forbidden,
    invalid,
    not_supported,
    required,
)
from kactors.api.names import is_qualified_name
from kactors.api.objects import Object, field
from kactors.api.placement import PreferredSchedulingTerms, RequiredNodeAffinity
from kactors.api.times import duration_or_none
from kactors.scheduler.config_fields import ARGUMENTS, CONFIGURATION
from kactors.scheduler.errors import ConfigurationError
from kactors.scheduler.resources import is_extended

API_VERSION: Final = "kubescheduler.config.k8s.io/v1"
FIT: Final = "NodeResourcesFit"
_REMOVED: Final = ("AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits")
_STRATEGIES: Final = ("LeastAllocated", "MostAllocated", "RequestedToCapacityRatio")


def check_configuration(config: Object) -> None:
    """Raise an error if a ``KubeSchedulerConfiguration`` is invalid.

    Raises:
        ConfigurationError: the configuration is invalid; the message contains all errors.
    """
    _raise_if_invalid(CONFIGURATION("", config))
    _raise_if_invalid(_configuration_faults(config))
    for profile_index, profile in enumerate(config.get("profiles") or ()):
        seen: dict[str, None] = {}
        for index, entry in enumerate(profile.get("pluginConfig") or ()):
            path = f"profiles[{profile_index}].pluginConfig[{index}]"
            if entry["name"] in seen:
                raise ConfigurationError(f"{path}: a second one for {entry['name']}: keep one")
            seen[entry["name"]] = None
            # Upstream checks the values for this one plugin only when it creates it.
            values = entry["name"] != FIT or _enables_fit(profile)
            check_arguments(entry["name"], entry.get("args"), f"{path}.args", values=values)


def check_arguments(
    plugin: str, args: Object | None, path: str = "", *, values: bool = True
) -> None:
    """Raise an error if the arguments of a default plugin are invalid; others check their own.

    Args:
        values: False to check only the names and the types of the fields.

    Raises:
        ConfigurationError: the configuration is invalid; the message contains all errors.
    """
    if not args:
        return
    location = path or plugin
    if plugin in ARGUMENTS:
        _raise_if_invalid(ARGUMENTS[plugin](location, args))
        if values:
            _raise_if_invalid(_RULES[plugin](location, args))


def _raise_if_invalid(faults: Iterable[FieldError | str]) -> None:
    messages = list(dict.fromkeys(map(str, faults)))
    if messages:
        raise ConfigurationError("; ".join(messages))


def _range_faults(
    path: str, owner: Object, name: str, lowest: int, highest: int, detail: str = ""
) -> Iterator[FieldError]:
    value = owner.get(name)
    if value is not None and not lowest <= value <= highest:
        text = detail or f"not in valid range [{lowest}-{highest}]"
        yield invalid(f"{path}{name}", value, text)


def _configuration_faults(config: Object) -> Iterator[FieldError]:
    for name, detail in (
        ("parallelism", "should be an integer value greater than zero"),
        ("podInitialBackoffSeconds", "must be greater than 0"),
    ):
        yield from _range_faults("", config, name, 1, 2**31, detail)
    yield from _range_faults("", config, "percentageOfNodesToScore", 0, 100)
    initial, longest = (
        default if config.get(name) is None else config[name]
        for name, default in (("podInitialBackoffSeconds", 1), ("podMaxBackoffSeconds", 10))
    )
    if longest < initial:
        detail = "must be greater than or equal to PodInitialBackoffSeconds"
        yield invalid("podMaxBackoffSeconds", longest, detail)
    if (burst := field(config, "clientConnection", "burst") or 0) < 0:
        yield invalid("clientConnection.burst", burst, "must be non-negative")
    yield from _election_faults(config.get("leaderElection") or {})
    profiles: Sequence[Object] = config.get("profiles") or ()
    extenders: Sequence[Object] = config.get("extenders") or ()
    ignores_resources = any(
        resource.get("ignoredByScheduler")
        for extender in extenders
        for resource in extender.get("managedResources") or ()
    )
    for index, profile in enumerate(profiles):
        path, scheduler = f"profiles[{index}].", profile.get("schedulerName")
        if not scheduler and (scheduler is not None or len(profiles) > 1):
            yield required(f"{path}schedulerName")
        if _queue_sort(profile) != _queue_sort(profiles[0]):
            yield forbidden(f"{path}plugins.queueSort", "must be the same for all profiles")
        has_fit = _enables_fit(profile) or FIT in _plugin_names(profile, "pluginConfig")
        if ignores_resources and not has_fit:
            yield required(f"{path}pluginConfig", f"ignoredByScheduler of an extender needs {FIT}")
        yield from _profile_faults(path, profile)
    yield from _extender_faults(extenders)


def _plugin_names(owner: Object, *path: str) -> list[str]:
    """Return the names in the list of plugins at a path."""
    return [entry.get("name") for entry in field(owner, *path) or ()]


def _enables_fit(profile: Object) -> bool:
    """Return whether a profile enables NodeResourcesFit anywhere."""
    plugins = profile.get("plugins") or {}
    is_default = {FIT, "*"}.isdisjoint(_plugin_names(plugins, "multiPoint", "disabled"))
    return is_default or any(FIT in _plugin_names(plugins, point, "enabled") for point in plugins)


def _profile_faults(path: str, profile: Object) -> Iterator[FieldError]:
    yield from _range_faults(path, profile, "percentageOfNodesToScore", 0, 100)
    for point, chosen in (profile.get("plugins") or {}).items():
        for kind in ("enabled", "disabled"):
            for index, plugin in enumerate((chosen or {}).get(kind) or ()):
                plugin_path = f"{path}plugins.{point}.{kind}[{index}]."
                if not plugin.get("name"):
                    yield required(f"{plugin_path}name")
    yield from _plugin_faults(f"{path}plugins", profile.get("plugins") or {})
    yield from _plugin_config_faults(f"{path}pluginConfig", profile)


def _plugin_faults(path: str, plugins: Object) -> Iterator[FieldError]:
    for point in plugins:
        names = _plugin_names(plugins, point, "enabled")
        for name in dict.fromkeys(names):
            if names.count(name) > 1:
                yield duplicate(f"{path}.{point}.enabled", name)
            if (point, name) == ("preScore", "DynamicResources"):
                yield invalid(f"{path}.{point}.enabled", name, "does not implement that")


def _plugin_config_faults(path: str, profile: Object) -> Iterator[FieldError]:
    for index, entry in enumerate(profile.get("pluginConfig") or ()):
        plugin, args = entry.get("name"), entry.get("args") or {}
        if not plugin:
            yield required(f"{path}[{index}].name")
        if plugin in _REMOVED:
            yield invalid(f"{path}[{index}]", plugin, "was removed: leave it out")
        for name, wanted in (("apiVersion", API_VERSION), ("kind", f"{plugin}Args")):
            if plugin in ARGUMENTS and (args.get(name) or wanted) != wanted:
                yield not_supported(f"{path}[{index}].args.{name}", args[name], (wanted,))
        scoring = args.get("scoringStrategy") if plugin == FIT and _enables_fit(profile) else None
        if isinstance(scoring, Mapping) and not scoring.get("type"):
            yield required(f"{path}[{index}].args.scoringStrategy.type")


def _queue_sort(profile: Object) -> object:
    """Return what upstream compares of the profiles' ``queueSort``."""
    point = field(profile, "plugins", "queueSort") or {}
    weights = [plugin.get("weight") or 0 for plugin in field(point, "enabled") or ()]
    return _plugin_names(point, "enabled"), weights, _plugin_names(point, "disabled")


def _election_faults(election: Object) -> Iterator[FieldError]:
    if election.get("leaderElect") is False:
        return
    times = {
        name: (duration_or_none(election.get(name) or "0s") or 0) / 1e9 or default
        for name, default in (("leaseDuration", 15), ("renewDeadline", 10), ("retryPeriod", 2))
    }
    for name, seconds in times.items():
        if seconds < 0:
            yield invalid(f"leaderElection.{name}", election[name], "must be greater than zero")
    if times["leaseDuration"] <= times["renewDeadline"]:
        lease = f"{times['leaseDuration']:g}s"
        yield invalid("leaderElection.leaseDuration", lease, "must be greater than renewDeadline")
    if (lock := election.get("resourceLock") or "leases") != "leases":
        yield not_supported("leaderElection.resourceLock", lock, ("leases",))


def _extender_faults(extenders: Sequence[Object]) -> Iterator[FieldError]:
    managed: dict[str, None] = {}
    for index, extender in enumerate(extenders):
        path = f"extenders[{index}]"
        if not extender.get("urlPrefix"):
            yield required(f"{path}.urlPrefix")
        if extender.get("prioritizeVerb") and (extender.get("weight") or 0) <= 0:
            detail = "must have a positive weight applied to it"
            yield invalid(f"{path}.weight", extender.get("weight") or 0, detail)
        for position, resource in enumerate(extender.get("managedResources") or ()):
            name_path, name = (
                f"{path}.managedResources[{position}].name",
                resource.get("name") or "",
            )
            if problems := is_qualified_name(name):
                yield invalid(name_path, name, "; ".join(problems))
            elif not is_extended(name):
                yield invalid(name_path, name, "is an invalid extended resource name")
            if name in managed:
                yield invalid(name_path, name, "duplicate extender managed resource name")
            managed[name] = None
    binders = sum(1 for extender in extenders if extender.get("bindVerb"))
    if binders > 1:
        found_text = f"found {binders} extenders implementing bind"
        yield invalid("extenders", found_text, "only one extender can implement bind")


# -- arguments of plugins ------------------------------------------------------------------
def _preemption_faults(path: str, args: Object) -> Iterator[FieldError]:
    yield from _range_faults(f"{path}.", args, "minCandidateNodesPercentage", 0, 100)
    absolute = "minCandidateNodesAbsolute"
    yield from _range_faults(f"{path}.", args, absolute, 0, 2**31, "not in valid range [0, inf)")
    if args.get("minCandidateNodesPercentage") == 0 and args.get(absolute) == 0:
        yield invalid(f"{path}.{absolute}", 0, "cannot be zero at the same time as the percentage")


def _pod_affinity_faults(path: str, args: Object) -> Iterator[FieldError]:
    yield from _range_faults(f"{path}.", args, "hardPodAffinityWeight", 0, 100)


def _node_affinity_faults(path: str, args: Object) -> Iterator[FieldError]:
    added: Object = args.get("addedAffinity") or {}
    affinity_path = f"{path}.addedAffinity"
    as_pod = {"spec": {"affinity": {"nodeAffinity": added}}}
    required = RequiredNodeAffinity.of_pod(as_pod).selector
    errors = [term.error for term in required.terms] if required else []
    if error := next(filter(None, errors), PreferredSchedulingTerms.of_pod(as_pod).error):
        yield invalid(affinity_path, added, error)


def _balance_faults(path: str, args: Object) -> Iterator[FieldError]:
    seen: dict[str, None] = {}
    for index, resource in enumerate(args.get("resources") or ()):
        resource_path = f"{path}.resources[{index}]"
        if resource.get("name") in seen:
            yield duplicate(f"{resource_path}.name", resource["name"])
        seen[resource.get("name", "")] = None
        if (resource.get("weight") or 1) != 1:
            yield invalid(f"{resource_path}.weight", resource["weight"], "must be 1")


def _fit_faults(path: str, args: Object) -> Iterator[FieldError]:
    for index, name in enumerate(args.get("ignoredResources") or ()):
        if problems := is_qualified_name(name):
            yield invalid(f"{path}.ignoredResources[{index}]", name, "; ".join(problems))
    for index, name in enumerate(args.get("ignoredResourceGroups") or ()):
        group_path = f"{path}.ignoredResourceGroups[{index}]"
        if "/" in name:
            yield invalid(group_path, name, "resource group name can't contain '/'")
        elif problems := is_qualified_name(name):
            yield invalid(group_path, name, "; ".join(problems))
    scoring = args.get("scoringStrategy")
    if scoring is None:
        return
    group_path, kind = f"{path}.scoringStrategy", scoring.get("type") or "LeastAllocated"
    if kind not in _STRATEGIES:
        yield not_supported(f"{group_path}.type", kind, _STRATEGIES)
    for index, resource in enumerate(scoring.get("resources") or ()):
        weight = 1 if resource.get("weight") in {None, 0} else resource["weight"]
        if not 0 < weight <= 100:
            detail = f"resource weight of {resource.get('name')} not in valid range (0, 100]"
            yield invalid(f"{group_path}.resources[{index}].weight", weight, detail)
    ratio = scoring.get("requestedToCapacityRatio")
    if ratio is not None or kind == "RequestedToCapacityRatio":
        yield from _shape_faults(f"{group_path}.shape", (ratio or {}).get("shape") or ())


def _shape_faults(path: str, points: Sequence[Object]) -> Iterator[FieldError]:
    if not points:
        yield required(path, "at least one point must be specified")
    before = -1
    for index, point in enumerate(points):
        at = point.get("utilization") or 0
        if at <= before:
            detail = "utilization values must be sorted in increasing order"
            yield invalid(f"{path}[{index}].utilization", at, detail)
        before = at
        for name, most in (("utilization", 100), ("score", 10)):
            detail = f"not in valid range [0, {most}]"
            yield from _range_faults(f"{path}[{index}].", point, name, 0, most, detail)


def _spread_faults(path: str, args: Object) -> Iterator[FieldError]:
    constraints: Sequence[Object] = args.get("defaultConstraints") or ()
    kind = args.get("defaultingType") or "System"
    if kind not in {"System", "List"}:
        yield not_supported(f"{path}.defaultingType", kind, ("System", "List"))
    elif kind == "System" and constraints:
        detail = "when .defaultConstraints are not empty"
        yield invalid(f"{path}.defaultingType", kind, detail)
    seen: dict[tuple[Any, Any], None] = {}
    for index, constraint in enumerate(constraints):
        constraint_path = f"{path}.defaultConstraints[{index}]"
        if (constraint.get("maxSkew") or 0) <= 0:
            yield invalid(
                f"{constraint_path}.maxSkew",
                constraint.get("maxSkew") or 0,
                "must be greater than zero",
            )
        key, action = constraint.get("topologyKey"), constraint.get("whenUnsatisfiable")
        if not key:
            yield required(f"{constraint_path}.topologyKey", "can not be empty")
        elif problems := is_qualified_name(key):
            yield invalid(f"{constraint_path}.topologyKey", key, "; ".join(problems))
        if not action:
            yield required(f"{constraint_path}.whenUnsatisfiable", "can not be empty")
        elif action not in {"DoNotSchedule", "ScheduleAnyway"}:
            choices = ("DoNotSchedule", "ScheduleAnyway")
            yield not_supported(f"{constraint_path}.whenUnsatisfiable", action, choices)
        if constraint.get("labelSelector") is not None:
            detail = "constraint must not define a selector, as they deduced for each pod"
            yield forbidden(f"{constraint_path}.labelSelector", detail)
        if (key, action) in seen:
            yield duplicate(constraint_path, f"{{{key}, {action}}}")
        seen[key, action] = None


def _volume_binding_faults(path: str, args: Object) -> Iterator[FieldError]:
    detail = "invalid BindTimeoutSeconds, should not be a negative value"
    yield from _range_faults(f"{path}.", args, "bindTimeoutSeconds", 0, 2**31, detail)
    if args.get("shape"):
        yield from _shape_faults(f"{path}.shape", args["shape"])


def _device_faults(path: str, args: Object) -> Iterator[FieldError]:
    for name in ("filterTimeout", "bindingTimeout"):
        text = args.get(name)
        if text is not None and (duration_or_none(text) or 0) < 0:
            yield invalid(f"{path}.{name}", text, "must be zero or positive")


_RULES: Final[Mapping[str, Callable[[str, Object], Iterator[FieldError]]]] = {
    "DefaultPreemption": _preemption_faults,
    "DynamicResources": _device_faults,
    "InterPodAffinity": _pod_affinity_faults,
    "NodeAffinity": _node_affinity_faults,
    "NodeResourcesBalancedAllocation": _balance_faults,
    "NodeResourcesFit": _fit_faults,
    "PodTopologySpread": _spread_faults,
    "VolumeBinding": _volume_binding_faults,
}
