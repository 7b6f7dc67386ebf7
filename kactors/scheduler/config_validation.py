"""Validation of a scheduler's configuration, with upstream's error messages.

Sources: kubernetes pkg/scheduler/apis/config/validation/validation.go,
validation_pluginargs.go.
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
from kactors.scheduler.errors import ConfigurationError

API_VERSION: Final = "kubescheduler.config.k8s.io/v1"

# The fields of a ``KubeSchedulerConfiguration``, and the types of their values.
#
# A file is read as strictly as upstream reads it: an unknown field, a quoted number or a number
# where text belongs is an error with its path, and never an effect that was not meant.
#
# Source: kubernetes staging/src/k8s.io/kube-scheduler/config/v1/types.go, types_pluginargs.go.


Check = Callable[[str, Any], Iterator[str]]
"""Yields the errors of the value at a path; null counts as missing."""


def _type_check(words: str, holds: Callable[[Any], bool]) -> Check:
    def check_type(path: str, value: Any) -> Iterator[str]:
        if not holds(value):
            yield f"{path} is {value!r}: write {words}"

    return check_type


_text: Final = _type_check("text", lambda value: isinstance(value, str))
_truth: Final = _type_check("true or false", lambda value: isinstance(value, bool))
_integer: Final = _type_check(
    "an integer, without quotes", lambda value: type(value) is int and abs(value) < 2**31
)
_number: Final = _type_check(
    "a number, without quotes", lambda value: type(value) is int or type(value) is float
)
_duration: Final = _type_check(
    "a duration such as 30s",
    lambda value: isinstance(value, str) and duration_or_none(value) is not None,
)
_anything: Final = _type_check("a mapping", lambda value: isinstance(value, Mapping))


def _mapping_check(fields: Mapping[str, Check]) -> Check:
    def check_mapping(path: str, value: Any) -> Iterator[str]:
        if not isinstance(value, Mapping):
            yield f"{path or 'the configuration'} is {value!r}: write a mapping of fields"
            return
        start = f"{path}." if path else ""
        for name, field_value in value.items():
            if name not in fields:
                yield f'unknown field "{start}{name}": use {", ".join(sorted(fields)) or "none"}'
            elif field_value is not None:
                yield from fields[name](f"{start}{name}", field_value)

    return check_mapping


def _list_check(item: Check) -> Check:
    def check_list(path: str, value: Any) -> Iterator[str]:
        if not isinstance(value, list | tuple):
            yield f"{path} is {value!r}: write a list"
            return
        for index, element in enumerate(value):
            yield from item(f"{path}[{index}]", element)

    return check_list


_PLUGIN: Final = _mapping_check({"name": _text, "weight": _integer})
_POINT: Final = _mapping_check({"enabled": _list_check(_PLUGIN), "disabled": _list_check(_PLUGIN)})
_POINTS: Final = (
    "preEnqueue", "queueSort", "preFilter", "filter", "postFilter", "preScore", "score", "reserve",
    "permit", "preBind", "bind", "postBind", "multiPoint",
)  # fmt: skip
#: The extension points for pod groups, which have fixed rules here.
GROUP_POINTS: Final = ("placementGenerate", "placementScore", "podGroupPostFilter")
_PROFILE: Final = _mapping_check(
    {
        "schedulerName": _text,
        "percentageOfNodesToScore": _integer,
        "plugins": _mapping_check(dict.fromkeys(_POINTS + GROUP_POINTS, _POINT)),
        "pluginConfig": _list_check(_mapping_check({"name": _text, "args": _anything})),
    }
)
_EXTENDER: Final = _mapping_check(
    {
        **dict.fromkeys(
            ("urlPrefix", "filterVerb", "preemptVerb", "prioritizeVerb", "bindVerb"), _text
        ),
        "weight": _integer,
        "enableHTTPS": _truth,
        "tlsConfig": _mapping_check(
            {
                "insecure": _truth,
                **dict.fromkeys(
                    ("serverName", "certFile", "keyFile", "caFile", "certData", "keyData",
                     "caData"), _text,
                ),
            }
        ),
        "httpTimeout": _duration,
        "nodeCacheCapable": _truth,
        "managedResources": _list_check(_mapping_check({"name": _text,
            "ignoredByScheduler": _truth})),
        "ignorable": _truth,
    }
)  # fmt: skip


#: The whole file.
CONFIGURATION: Final = _mapping_check(
    {
        "apiVersion": _text,
        "kind": _text,
        "parallelism": _integer,
        "leaderElection": _mapping_check(
            {
                "leaderElect": _truth,
                **dict.fromkeys(("leaseDuration", "renewDeadline", "retryPeriod"), _duration),
                **dict.fromkeys(("resourceLock", "resourceName", "resourceNamespace"), _text),
            }
        ),
        "clientConnection": _mapping_check(
            {
                **dict.fromkeys(("kubeconfig", "acceptContentTypes", "contentType"), _text),
                "qps": _number,
                "burst": _integer,
            }
        ),
        "enableProfiling": _truth,
        "enableContentionProfiling": _truth,
        "percentageOfNodesToScore": _integer,
        "podInitialBackoffSeconds": _integer,
        "podMaxBackoffSeconds": _integer,
        "profiles": _list_check(_PROFILE),
        "extenders": _list_check(_EXTENDER),
        "delayCacheUntilActive": _truth,
    }
)


_RESOURCES: Final = _list_check(_mapping_check({"name": _text, "weight": _integer}))
_SHAPE: Final = _list_check(_mapping_check({"utilization": _integer, "score": _integer}))
_CONSTRAINT: Final = _mapping_check(
    {
        "maxSkew": _integer,
        "topologyKey": _text,
        "whenUnsatisfiable": _text,
        "labelSelector": _anything,
        "minDomains": _integer,
        "nodeAffinityPolicy": _text,
        "nodeTaintsPolicy": _text,
        "matchLabelKeys": _list_check(_text),
    }
)
_EXPRESSIONS: Final = _list_check(
    _mapping_check({"key": _text, "operator": _text, "values": _list_check(_text)})
)
_TERM: Final = _mapping_check({"matchExpressions": _EXPRESSIONS, "matchFields": _EXPRESSIONS})
_NODE_AFFINITY: Final = _mapping_check(
    {
        "requiredDuringSchedulingIgnoredDuringExecution": _mapping_check(
            {"nodeSelectorTerms": _list_check(_TERM)}
        ),
        "preferredDuringSchedulingIgnoredDuringExecution": _list_check(
            _mapping_check({"weight": _integer, "preference": _TERM})
        ),
    }
)


def _plugin_args_check(**fields: Check) -> Check:
    return _mapping_check({"apiVersion": _text, "kind": _text, **fields})


#: The arguments of the default plugins that take any.
ARGUMENTS: Final[Mapping[str, Check]] = {
    "DefaultPreemption": _plugin_args_check(
        minCandidateNodesPercentage=_integer, minCandidateNodesAbsolute=_integer
    ),
    "DynamicResources": _plugin_args_check(filterTimeout=_duration, bindingTimeout=_duration),
    "InterPodAffinity": _plugin_args_check(
        hardPodAffinityWeight=_integer, ignorePreferredTermsOfExistingPods=_truth
    ),
    "NodeAffinity": _plugin_args_check(addedAffinity=_NODE_AFFINITY),
    "NodeResourcesBalancedAllocation": _plugin_args_check(resources=_RESOURCES),
    "NodeResourcesFit": _plugin_args_check(
        ignoredResources=_list_check(_text),
        ignoredResourceGroups=_list_check(_text),
        scoringStrategy=_mapping_check(
            {
                "type": _text,
                "resources": _RESOURCES,
                "requestedToCapacityRatio": _mapping_check({"shape": _SHAPE}),
            }
        ),
    ),
    "PodTopologySpread": _plugin_args_check(
        defaultConstraints=_list_check(_CONSTRAINT), defaultingType=_text
    ),
    "VolumeBinding": _plugin_args_check(bindTimeoutSeconds=_integer, shape=_SHAPE),
}


FIT: Final = "NodeResourcesFit"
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
            values = entry["name"] != FIT or enables_fit(profile)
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
    for index, profile in enumerate(config.get("profiles") or ()):
        yield from _profile_faults(f"profiles[{index}].", profile)
    yield from _extender_faults(config.get("extenders") or ())


def plugin_names(owner: Object, *path: str) -> list[str]:
    """Return the names in the list of plugins at a path."""
    return [entry.get("name") for entry in field(owner, *path) or ()]


def enables_fit(profile: Object) -> bool:
    """Return whether a profile enables NodeResourcesFit anywhere."""
    plugins = profile.get("plugins") or {}
    is_default = {FIT, "*"}.isdisjoint(plugin_names(plugins, "multiPoint", "disabled"))
    return is_default or any(FIT in plugin_names(plugins, point, "enabled") for point in plugins)


def _profile_faults(path: str, profile: Object) -> Iterator[FieldError]:
    yield from _range_faults(path, profile, "percentageOfNodesToScore", 0, 100)
    for index, entry in enumerate(profile.get("pluginConfig") or ()):
        if not entry.get("name"):
            yield required(f"{path}pluginConfig[{index}].name")
    for point, chosen in (profile.get("plugins") or {}).items():
        for kind in ("enabled", "disabled"):
            for index, plugin in enumerate((chosen or {}).get(kind) or ()):
                plugin_path = f"{path}plugins.{point}.{kind}[{index}]."
                if not plugin.get("name"):
                    yield required(f"{plugin_path}name")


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
