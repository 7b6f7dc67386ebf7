"""Invalid configurations get an error or a warning, with the field and the reason."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scheduler.config import Profile, SchedulerConfig
from kactors.scheduler.config_validation import check_arguments
from kactors.scheduler.config_warnings import as_kube_scheduler_runs
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.errors import ConfigurationError

VERSION = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}


def shape(*points: tuple[int, int]) -> Object:
    """Return a scoring strategy with these points."""
    made = [{"utilization": at, "score": score} for at, score in points]
    ratio = {"type": "RequestedToCapacityRatio", "requestedToCapacityRatio": {"shape": made}}
    return {"scoringStrategy": ratio}


def resources(*pairs: tuple[str, int]) -> list[Object]:
    """Return resources with weights."""
    return [{"name": name, "weight": weight} for name, weight in pairs]


def constraint(**fields: Any) -> Object:
    """Return arguments with one default constraint."""
    made = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway", **fields}
    return {"defaultingType": "List", "defaultConstraints": [made]}


def enabling(point: str, *names: str) -> Object:
    return {"profiles": [{"plugins": {point: {"enabled": [{"name": name} for name in names]}}}]}


def with_args(plugin: str, **args: Any) -> Object:
    return {"profiles": [{"pluginConfig": [{"name": plugin, "args": args}]}]}


WITHOUT_FIT = {"plugins": {"multiPoint": {"disabled": [{"name": "NodeResourcesFit"}]}}}
IGNORING = {
    "urlPrefix": "http://a",
    "managedResources": [{"name": "a/b", "ignoredByScheduler": True}],
}
CONFIGURATIONS: list[tuple[Object, str]] = [
    ({"podMaxBackoffSeconds": "20"}, "podMaxBackoffSeconds is '20': write an integer"),
    ({"podInitialBackoffSeconds": True}, "podInitialBackoffSeconds is True"),
    ({"podInitialBackoffSeconds": 0}, "must be greater than 0"),
    ({"podInitialBackoffSeconds": 20}, "must be greater than or equal to PodInitialBackoffSeconds"),
    ({"podMaxBackoffSeconds": 0}, "must be greater than or equal to PodInitialBackoffSeconds"),
    ({"parallelism": 0}, "should be an integer value greater than zero"),
    ({"percentageOfNodesToScore": -1}, "not in valid range [0-100]"),
    ({"percentageOfNodesToScore": "50"}, "percentageOfNodesToScore is '50'"),
    ({"profiles": {}}, "profiles is {}: write a list"),
    ({"profiles": [{"schedulerName": 7}]}, "profiles[0].schedulerName is 7: write text"),
    ({"profiles": [{"percentageOfNodesToScore": 101}]}, "profiles[0].percentageOfNodesToScore"),
    ({"profiles": [{"plugins": {"score": {"enabled": [{}]}}}]}, "enabled[0].name: Required value"),
    (
        {"profiles": [{"plugins": {"score": {"enabled": [{"name": "A", "weight": "9"}]}}}]},
        "weight is '9'",
    ),
    ({"profiles": [{"pluginConfig": [{"name": "A"}, {"name": "A"}]}]}, "a second one for A"),
    (
        {"profiles": [{"pluginConfig": [{"name": "NodeAffinity", "args": {"a": 1}}]}]},
        'unknown field "profiles[0].pluginConfig[0].args.a"',
    ),
    ({"leaderElection": {"leaseDuration": 15}}, "leaseDuration is 15: write a duration"),
    ({"clientConnection": {"qps": "50"}}, "clientConnection.qps is '50'"),
    ({"extenders": [{}]}, "extenders[0].urlPrefix: Required value"),
    ({"extenders": [{"urlPrefix": "http://a", "prioritizeVerb": "p"}]}, "have a positive weight"),
    (
        {"extenders": [{"urlPrefix": "http://a", "bindVerb": "b"}] * 2},
        "only one extender can implement bind",
    ),
    (
        {"extenders": [{"urlPrefix": "http://a", "managedResources": [{"name": "a b"}]}]},
        "managedResources[0].name",
    ),
    ({"profiles": [{"schedulerName": "a"}, {}]}, "profiles[1].schedulerName: Required value"),
    ({"profiles": [{"schedulerName": ""}]}, "profiles[0].schedulerName: Required value"),
    (
        {"profiles": [{"schedulerName": "a"}, *enabling("queueSort", "PrioritySort")["profiles"]]},
        "must be the same for all profiles",
    ),
    ({"profiles": [WITHOUT_FIT], "extenders": [IGNORING]}, "needs NodeResourcesFit"),
    ({"extenders": [{**IGNORING, "managedResources": [{"name": "cpu"}]}]}, "invalid extended"),
    (with_args("NodeResourcesFit", scoringStrategy={}), "type: Required value"),
    ({"clientConnection": {"burst": -1}}, "must be non-negative"),
    ({"leaderElection": {"retryPeriod": "-1s"}}, "must be greater than zero"),
    ({"leaderElection": {"leaseDuration": "10s"}}, "must be greater than renewDeadline"),
    ({"leaderElection": {"resourceLock": "endpoints"}}, 'Unsupported value: "endpoints"'),
    ({"profiles": [{"pluginConfig": [{"name": "EBSLimits"}]}]}, "was removed"),
    (with_args("NodeResourcesFit", kind="NodeResourcesFit"), '"NodeResourcesFitArgs"'),
    (with_args("VolumeBinding", apiVersion="v1beta3"), "Unsupported value"),
    (enabling("preScore", "DynamicResources"), "does not implement"),
    (enabling("score", "ImageLocality", "ImageLocality"), "score.enabled: Duplicate"),
    (enabling("multiPoint", "NodeName", "NodeName"), "multiPoint.enabled: Duplicate"),
    (with_args("NodeResourcesFit", scoringStrategy="Most"), "write a mapping of fields"),
    ({"profiles": [{"pluginConfig": [{}]}]}, "pluginConfig[0].name: Required value"),
]


@pytest.mark.parametrize(("fields", "message"), CONFIGURATIONS)
def test_configurations_that_are_refused(fields: Object, message: str) -> None:
    """The path and the reason are named."""
    with pytest.raises(ConfigurationError) as caught:
        SchedulerConfig.from_object({**VERSION, **fields})
    assert message in str(caught.value)


def test_a_missing_preparation_is_refused_in_a_file_although_upstream_starts_with_it() -> None:
    config = {**VERSION, "profiles": [{"plugins": {"preScore": {"disabled": [{"name": "*"}]}}}]}

    assert SchedulerCore(SchedulerConfig.from_object(config)).frameworks
    with pytest.raises(ConfigurationError, match=r"enable \w+ at preScore"):
        as_kube_scheduler_runs(config)


def test_a_binder_that_upstream_never_reaches_is_refused_in_a_file() -> None:
    config = {**VERSION, **enabling("bind", "Mine", "DefaultBinder")}

    with pytest.raises(ConfigurationError, match="never run Mine"):
        as_kube_scheduler_runs(config)
    config["profiles"][0]["plugins"]["bind"]["disabled"] = [{"name": "DefaultBinder"}]
    assert as_kube_scheduler_runs(config).profiles


ARGUMENTS: list[tuple[str, Object, str]] = [
    ("DefaultPreemption", {"minCandidateNodesPercentage": 101}, "not in valid range [0-100]"),
    ("DefaultPreemption", {"minCandidateNodesAbsolute": -1}, "not in valid range [0, inf)"),
    (
        "DefaultPreemption",
        {"minCandidateNodesPercentage": 0, "minCandidateNodesAbsolute": 0},
        "cannot be zero at the same time",
    ),
    ("InterPodAffinity", {"hardPodAffinityWeight": 101}, "not in valid range [0-100]"),
    ("InterPodAffinity", {"hardPodAffinityWeight": "5"}, "hardPodAffinityWeight is '5'"),
    ("InterPodAffinity", {"ignorePreferredTermsOfExistingPods": 1}, "write true or false"),
    ("NodeAffinity", {"addedAffinity": {"nodeAffinity": {}}}, "unknown field"),
    (
        "NodeAffinity",
        {
            "addedAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": {
                    "nodeSelectorTerms": [{"matchExpressions": [{"key": "a", "operator": "Is"}]}]
                }
            }
        },
        "not a valid node selector operator",
    ),
    ("NodeResourcesBalancedAllocation", {"resources": resources(("cpu", 2))}, "must be 1"),
    (
        "NodeResourcesBalancedAllocation",
        {"resources": resources(("cpu", 1), ("cpu", 1))},
        'Duplicate value: "cpu"',
    ),
    ("NodeResourcesFit", {"ignoredResourceGroups": ["a/b"]}, "can't contain '/'"),
    ("NodeResourcesFit", {"ignoredResources": ["a b"]}, "ignoredResources[0]: Invalid value"),
    ("NodeResourcesFit", {"scoringStrategy": {"type": "Best"}}, 'Unsupported value: "Best"'),
    (
        "NodeResourcesFit",
        {"scoringStrategy": {"resources": resources(("cpu", 101))}},
        "resource weight of cpu not in valid range (0, 100]",
    ),
    ("NodeResourcesFit", shape(), "at least one point must be specified"),
    ("NodeResourcesFit", shape((50, 1), (50, 2)), "sorted in increasing order"),
    ("NodeResourcesFit", shape((0, 11)), "not in valid range [0, 10]"),
    ("NodeResourcesFit", shape((0, 1), (101, 2)), "not in valid range [0, 100]"),
    ("PodTopologySpread", {"defaultingType": "Some"}, 'Unsupported value: "Some"'),
    (
        "PodTopologySpread",
        {**constraint(), "defaultingType": "System"},
        "when .defaultConstraints are not empty",
    ),
    ("PodTopologySpread", constraint(maxSkew=0), "must be greater than zero"),
    ("PodTopologySpread", constraint(topologyKey=""), "can not be empty"),
    ("PodTopologySpread", constraint(whenUnsatisfiable="Never"), "Unsupported value"),
    ("PodTopologySpread", constraint(labelSelector={}), "must not define a selector"),
    ("VolumeBinding", {"bindTimeoutSeconds": -1}, "should not be a negative value"),
    ("DynamicResources", {"filterTimeout": "-1s"}, "must be zero or positive"),
    ("DynamicResources", {"filterTimeout": "soon"}, "write a duration"),
]


@pytest.mark.parametrize(("plugin", "args", "message"), ARGUMENTS)
def test_arguments_that_are_refused(plugin: str, args: Object, message: str) -> None:
    """Upstream's rules hold for the arguments of each default plugin."""
    with pytest.raises(ConfigurationError) as caught:
        check_arguments(plugin, args)
    assert message in str(caught.value)


@pytest.mark.parametrize(
    ("plugin", "args"),
    [
        ("NodeResourcesFit", shape((0, 0), (100, 10))),
        ("NodeResourcesFit", {"kind": "NodeResourcesFitArgs", "scoringStrategy": None}),
        ("PodTopologySpread", constraint()),
        ("DefaultPreemption", {"minCandidateNodesPercentage": 0}),
        ("DynamicResources", {"filterTimeout": "1m30s"}),
        ("NodeAffinity", {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {}}}),
        ("NodeName", {"a": 1}),
        ("Mine", {"anything": "goes"}),
    ],
)
def test_arguments_that_are_good(plugin: str, args: Object) -> None:
    """What upstream takes is taken, and plugins of users judge their own arguments."""
    check_arguments(plugin, args)


def test_arguments_given_in_a_program() -> None:
    """A profile that no file has checked is checked when its plugins are made."""
    profile = Profile(plugin_args={"InterPodAffinity": {"hardPodAffinityWeight": 500}})

    with pytest.raises(ConfigurationError, match="not in valid range"):
        SchedulerCore(SchedulerConfig(profiles=(profile,)))


def test_the_ignored_resources_of_extenders_replace_those_of_a_profile() -> None:
    profile = {
        "pluginConfig": [{"name": "NodeResourcesFit", "args": {"ignoredResources": ["c/d"]}}]
    }
    config = SchedulerConfig.from_object(
        {**VERSION, "profiles": [profile], "extenders": [IGNORING]}
    )

    fit: Any = SchedulerCore(config).frameworks["default-scheduler"].plugins.get("NodeResourcesFit")

    assert fit.ignored == {"a/b"}


def test_every_fault_is_named() -> None:
    with pytest.raises(ConfigurationError) as caught:
        SchedulerConfig.from_object({**VERSION, "parallelism": 0, "percentageOfNodesToScore": 101})

    assert "parallelism" in str(caught.value)
    assert "percentageOfNodesToScore" in str(caught.value)
