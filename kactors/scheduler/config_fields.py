"""The fields of a ``KubeSchedulerConfiguration``, and the types of their values.

A file is read as strictly as upstream reads it: an unknown field, a quoted number or a number
where text belongs is an error with its path, and never an effect that was not meant.

Source: kubernetes staging/src/k8s.io/kube-scheduler/config/v1/types.go, types_pluginargs.go.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from kactors.api.times import duration_or_none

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
